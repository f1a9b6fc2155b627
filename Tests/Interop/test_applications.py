"""Runs Kafka Streams, Connect and MirrorMaker 2 from the distribution against Martlet, and kills them and a broker."""

import collections
import json
import os
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, other, wait_until, write_properties
from sample_data import SampleData
from support.cluster import PORT_BASE
from support.cluster_state import read_partition


class ApplicationTest(InteropTest):
    def launch(self, command):
        self.log = os.path.join(self.cluster.directory, "application.log")
        self.application = self.spawn(command, self.log)

    def restart_application(self):
        self.application.kill()
        self.application.wait()
        self.launch(self.application.args)

    def wait(self, what, condition):
        """Waits for `condition` while the application runs. A failure includes the end of the application's log."""
        try:
            wait_until(what, lambda: condition() or self.assertIsNone(self.application.poll(), "it exited"))
        except AssertionError as error:
            with open(self.log, errors="replace") as log:
                raise AssertionError(f"{error}\n{log.read()[-6000:]}") from None

    def kill_and_restart_broker(self):
        node = self.cluster.active_controller()
        node.kill()
        node.restart_as(MARTLET)


class Streams(ApplicationTest):
    def test_exactly_once_word_count_with_the_classic_protocol(self):
        self.count_words("classic", MixedCluster(), MARTLET, [self.kill_and_restart_broker, self.restart_application])

    def test_exactly_once_word_count_with_the_streams_protocol(self):
        cluster = MixedCluster(group_streams_session_timeout_ms=10000, group_streams_min_session_timeout_ms=10000)
        self.count_words("streams", cluster, MARTLET, [self.kill_and_restart_broker, self.restart_application])

    def test_a_streams_group_keeps_running_while_its_broker_becomes_martlet_and_kafka_again(self):
        self.count_words("streams", MixedCluster(1), KAFKA, [self.swap_broker] * 2)
        self.cluster.assert_kafka_read_all_records()

    def swap_broker(self):
        node = self.cluster.nodes[1]
        node.terminate()
        node.restart_as(other(node.implementation))

    def count_words(self, protocol, cluster, implementation, faults):
        self.cluster = self.own(cluster)
        if protocol == "streams" and distribution.release() < (4, 2):
            self.skipTest("The streams protocol needs Kafka 4.2.")
        cluster.start(implementation)
        self.cluster.create_topic("words", 3)
        self.cluster.create_topic("counts")
        self.launch([*distribution.program("WordCount"), self.cluster.bootstrap, protocol, self.cluster.directory])
        producer = Producer({**self.cluster.client, "enable.idempotence": True})
        total = 0
        for fault in None, *faults:
            SampleData.send(producer, "words", [{"partition": n % 3, "value": f"word-{n % 10}"} for n in range(300)])
            total += 300
            if fault:
                fault()
            self.wait(f"{total} counts", lambda: len(read_partition(self.cluster.client, "counts", 0)) >= total)
        counts = collections.defaultdict(list)
        for message in read_partition(self.cluster.client, "counts", 0):
            counts[message.key().decode()].append(int(message.value()))
        self.assertEqual(counts, {f"word-{n}": list(range(1, total // 10 + 1)) for n in range(10)})
        groups = self.cluster.tool("groups", "--list", implementation=KAFKA).stdout
        self.assertRegex(groups, rf"word-count\s+{protocol.capitalize()}")


class Connect(ApplicationTest):
    def test_exactly_once_source_and_sink_copy_a_file_across_restarts(self):
        self.cluster = self.own(MixedCluster()).start(MARTLET)
        self.cluster.create_topic("lines")
        source, sink = (os.path.join(self.cluster.directory, name) for name in ("source.txt", "sink.txt"))
        open(sink, "w").close()
        self.launch([*distribution.java(distribution.main_class("connect-distributed")), self.worker_properties()])
        self.create_connector("source", {"connector.class": "FileStreamSource", "file": source, "topic": "lines"})
        self.create_connector(
            "sink",
            {
                "connector.class": "FileStreamSink",
                "file": sink,
                "topics": "lines",
                "consumer.override.isolation.level": "read_committed",
            },
        )
        lines = []
        for fault in None, self.kill_and_restart_broker, self.restart_application:
            with open(source, "a") as file:
                for _ in range(100):
                    lines.append(f"line {len(lines)}")
                    print(lines[-1], file=file)
            if fault:
                fault()
            # The sink writes at least once.
            self.wait(f"{len(lines)} lines in the sink", lambda: self.distinct_lines(sink) == lines)
        self.assertEqual([m.value().decode() for m in read_partition(self.cluster.client, "lines", 0)], lines)

    @staticmethod
    def distinct_lines(path):
        with open(path) as file:
            return list(dict.fromkeys(file.read().splitlines()))

    def worker_properties(self):
        self.url = f"http://127.0.0.1:{self.cluster.http_port(50)}"
        converter = "org.apache.kafka.connect.storage.StringConverter"
        return write_properties(
            os.path.join(self.cluster.directory, "worker.properties"),
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "connect",
                "listeners": self.url,
                "key.converter": converter,
                "value.converter": converter,
                "plugin.discovery": "service_load",
                "exactly.once.source.support": "enabled",
                "scheduled.rebalance.max.delay.ms": 0,
                "offset.flush.interval.ms": 1000,
                "consumer.session.timeout.ms": 10000,
                "offset.storage.partitions": 1,
                "status.storage.partitions": 1,
                **{f"{kind}.storage.topic": f"connect-{kind}" for kind in ("config", "offset", "status")},
            },
        )

    def create_connector(self, name, config):
        def is_created():
            request = urllib.request.Request(
                f"{self.url}/connectors/{name}/config",
                json.dumps(config).encode(),
                {"Content-Type": "application/json"},
                method="PUT",
            )
            try:
                with urllib.request.urlopen(request, timeout=60):
                    return True
            except OSError:
                # The worker is starting or rebalancing.
                return False

        self.wait(f"the creation of the {name} connector", is_created)


class MirrorMaker(ApplicationTest):
    def test_records_topic_configs_and_group_offsets_are_mirrored_in_both_directions(self):
        self.cluster = self.own(MixedCluster(1)).start(MARTLET)
        clusters = {"martlet": self.cluster, "kafka": self.own(MixedCluster(1, port_base=PORT_BASE + 10)).start(KAFKA)}
        for cluster in clusters.values():
            cluster.create_topic("orders", 2, max_message_bytes=500000)
            SampleData.send(
                Producer(cluster.client),
                "orders",
                [
                    {"partition": n % 2, "key": str(n), "value": f"order {n}", "headers": {"n": str(n)}}
                    for n in range(100)
                ],
            )
            consumer = Consumer({**cluster.client, "group.id": "billing"})
            consumer.commit(offsets=[TopicPartition("orders", 0, 50)], asynchronous=False)
            consumer.close()
        self.launch(
            [
                *distribution.java(distribution.main_class("connect-mirror-maker"), heap="384m"),
                self.mirror_properties(clusters),
            ]
        )
        for source, target in ("kafka", "martlet"), ("martlet", "kafka"):
            self.check_mirror(clusters[source], clusters[target], f"{source}.orders")

    def mirror_properties(self, clusters):
        topics = "checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage"
        return write_properties(
            os.path.join(self.cluster.directory, "mirror.properties"),
            {
                "clusters": ",".join(clusters),
                "kafka->martlet.enabled": "true",
                "martlet->kafka.enabled": "true",
                **{f"{name}.bootstrap.servers": cluster.bootstrap for name, cluster in clusters.items()},
                **{f"{topic}.replication.factor": 1 for topic in (*topics, "config.storage")},
                "replication.factor": 1,
                "topics": "orders",
                "plugin.discovery": "service_load",
                "offset.lag.max": 0,
                "offset.storage.partitions": 1,
                "status.storage.partitions": 1,
                "sync.group.offsets.enabled": "true",
                **{
                    f"{task}.interval.seconds": 2
                    for task in (
                        "sync.group.offsets",
                        "emit.checkpoints",
                        "refresh.groups",
                        "refresh.topics",
                        "sync.topic.configs",
                    )
                },
            },
        )

    def check_mirror(self, source, target, topic):
        def contents(cluster, name):
            return [
                (partition, m.key(), m.value(), m.headers(), m.timestamp())
                for partition in range(2)
                for m in read_partition(cluster.client, name, partition)
            ]

        self.wait(f"the topic {topic}", lambda: any(name == topic for name, _ in target.partitions()))
        expected = contents(source, "orders")
        self.wait(f"the records of {topic}", lambda: contents(target, topic) == expected)
        self.wait(
            f"the configs of {topic}",
            lambda: "max.message.bytes=500000" in target.tool("topics", "--describe", "--topic", topic).stdout,
        )
        self.wait(
            f"the group offset in {topic}",
            lambda: (
                [topic, "0", "50"]
                in (
                    line.split()[1:4]
                    for line in target.tool(
                        "consumer-groups", "--describe", "--group", "billing", check=False
                    ).stdout.splitlines()
                )
            ),
        )
