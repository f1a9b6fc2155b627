"""Replaces Kafka's Connect workers with Martlet's and back, and checks that connectors continue from their offsets."""

import json
import os
import tempfile
import unittest
import urllib.parse

from confluent_kafka import Producer

import distribution
from mixed_cluster import KAFKA, MixedCluster
from support.cluster import Cluster, run
from support.connect import distributed
from support.connect.check_tool import check
from support.connect.databases import eventually
from support.connect.distributed import distributed_worker
from support.connect.file_connectors import STRINGS, append, lines_of, states
from support.connect.standalone_worker import StandaloneWorker, TopicReader


def kafka_worker(script):
    return distribution.java(distribution.main_class(script))


class WorkerTakeover(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(
            1,
            group_initial_rebalance_delay_ms=0,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start(timeout=120)
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-connect-"))
        self.reader = TopicReader(self.cluster)
        self.addCleanup(self.reader.close)
        self.input, self.output, self.lines = f"{self.directory}/in", f"{self.directory}/out", []
        self.source = {"connector.class": "FileStreamSource", "file": self.input, "topic": "lines", **STRINGS}

    def start(self, worker):
        self.addCleanup(worker.kill)
        return worker.start()

    def copy_a_line(self, worker):
        """Appends a line, and checks that the topic has each line once."""
        self.lines.append(f"line {len(self.lines)}")
        append(self.input, self.lines[-1:])
        eventually(lambda: worker.offset("in") == {"position": os.path.getsize(self.input)}, worker.log, timeout=300)
        self.assertEqual([record.value().decode() for record in self.reader.read("lines")], self.lines)

    def test_java_and_martlet_standalone_workers_read_each_others_offsets_file(self):
        for command in kafka_worker("connect-standalone"), None, kafka_worker("connect-standalone"):
            worker = self.start(
                StandaloneWorker(
                    self.cluster,
                    self.directory,
                    self.cluster.port_base + 60,
                    command,
                    file_connector_directories=self.directory,
                    plugin_discovery="service_load",
                )
            )
            worker.create("in", self.source)
            self.copy_a_line(worker)
            worker.terminate()

    def test_the_connect_command_works_with_a_java_worker_whose_status_topic_has_martlet_fields(self):
        worker = self.start(
            distributed_worker(
                self.cluster,
                self.directory,
                self.cluster.port_base + 60,
                "g",
                kafka_worker("connect-distributed"),
                plugin_discovery="service_load",
            )
        )

        def connect(*words):
            return run("connect", "--url", worker.url, *words, timeout=300).stdout

        append(self.input + ".json", [json.dumps({"name": "in", "config": self.source})])
        self.assertEqual(connect("apply", *[self.input + ".json"] * 2), "in: created\nin: unchanged\n")
        self.copy_a_line(worker)
        self.assertRegex(connect("list"), r"in +source +RUNNING +1/1")
        self.assertIn('{"position":7}', connect("offsets", "get", "in"))
        self.assertIn("FileStreamSinkConnector", connect("plugins"))
        self.assertIn("is valid", connect("dry-run", self.input + ".json"))

        status = {
            "state": "RUNNING",
            "trace": None,
            "worker_id": "other:1",
            "generation": 99,
            "version": "1",
            "retrying": "The database is down.",
            "progress": {"activity": "snapshot", "completed": 1},
        }
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "partitioner": "murmur2"})
        producer.produce("g-status", json.dumps(status), "status-task-in-0")
        self.assertEqual(producer.flush(120), 0)
        eventually(lambda: "other:1" in connect("status", "in"), worker.log)
        for words in ["restart", "in"], ["stop", "in"], ["offsets", "reset", "in"], ["delete", "in"]:
            connect(*words)

    def test_connect_check_predicts_which_connectors_of_a_java_worker_run_on_a_martlet_worker(self):
        settings = {
            "config_providers": "file",
            "config_providers_file_class": "org.apache.kafka.common.config.provider.FileConfigProvider",
            "plugin_discovery": "service_load",
            "scheduled_rebalance_max_delay_ms": 0,
        }
        kafka, martlet = (
            distributed_worker(self.cluster, self.directory, self.cluster.port_base + 60, "g", command, **settings)
            for command in (kafka_worker("connect-distributed"), None)
        )
        append(self.input, ["line"])
        append(f"{self.directory}/secrets", ["topic=lines"])
        connectors = {
            "plain": self.source,
            "stopped": self.source,
            "a b/ü%2F+?": self.source,
            "provider": {**self.source, "topic": f"${{file:{self.directory}/secrets:topic}}"},
            "misspelled": {**self.source, "batch.sice": "1"},
            "outside": {**self.source, "file": os.path.join(distribution.HERE, "log4j2.properties")},
        }
        self.start(kafka)
        for name, config in connectors.items():
            status, body = kafka.request("POST", "/connectors", {"name": name, "config": config})
            self.assertEqual(status, 201, body)
        kafka.request("PUT", "/connectors/stopped/stop")
        eventually(lambda: states(kafka, "stopped") == ["STOPPED"], kafka.log)

        expected = {name: ["runs"] for name in connectors} | {
            "misspelled": ["differs", "ignored-setting"],
            "outside": ["rejected", "invalid-setting"],
        }
        self.assertEqual(check(kafka.url, "--worker-config", kafka.config), (3, expected))
        self.assertEqual(check(kafka.url)[1]["provider"], ["unchecked", "not-checked"])
        rejected = run("connect", "--url", kafka.url, "status", "a b/ü%2F+?", check=False)
        self.assertIn("A Java worker cannot address", rejected.stderr)

        kafka.terminate()
        self.start(martlet).request("PUT", "/connectors/stopped/resume")
        for name, (outcome, *_) in expected.items():
            path = urllib.parse.quote(name, safe="")
            if outcome in ("runs", "differs"):
                eventually(lambda: states(martlet, path) == ["RUNNING"] * 2, martlet.log)
            else:
                eventually(lambda: martlet.failure(path), martlet.log)

    def test_java_and_martlet_workers_take_over_each_others_tasks_with_the_sessioned_protocol(self):
        self.take_over("sessioned")

    def test_java_and_martlet_workers_take_over_each_others_tasks_with_the_compatible_protocol(self):
        self.take_over("compatible")

    def test_java_and_martlet_workers_take_over_each_others_tasks_with_the_eager_protocol(self):
        self.take_over("eager")

    def take_over(self, protocol):
        settings = {
            "exactly_once_source_support": "enabled",
            "plugin_discovery": "service_load",
            "scheduled_rebalance_max_delay_ms": 0,
            "connect_protocol": protocol,
        }
        kafka, martlet = (
            distributed_worker(
                self.cluster, self.directory, self.cluster.port_base + 60 + number, "g", command, **settings
            )
            for number, command in enumerate([kafka_worker("connect-distributed"), None])
        )
        self.start(kafka).create("in", self.source)
        self.copy_a_line(kafka)
        # Each implementation is the leader once, while the other implementation joins, forwards a request and runs a
        # connector.
        for leader, follower, sink in (kafka, martlet, "first"), (martlet, kafka, "second"):
            self.start(follower)
            config = {
                "connector.class": "FileStreamSink",
                "file": self.output + sink,
                "topics": "lines",
                **STRINGS,
                "consumer.override.isolation.level": "read_committed",
            }
            eventually(
                lambda: follower.request("PUT", f"/connectors/{sink}/config", config)[0] in (200, 201), follower.log
            )
            eventually(
                lambda: lines_of(self.output + sink) == self.lines, lambda: leader.log() + follower.log(), timeout=300
            )
            eventually(
                lambda: (
                    len(
                        {
                            status["status"]["connector"]["worker_id"]
                            for status in leader.request("GET", "/connectors?expand=status")[1].values()
                        }
                    )
                    == 2
                ),
                "a rebalance",
            )
            leader.terminate()
            self.copy_a_line(follower)
            eventually(lambda: states(follower, sink) == ["RUNNING"] * 2, follower.log)


class WorkersWithKafkaAsTheBroker(distributed.DistributedWorkerScenarios, unittest.TestCase):
    def start_cluster(self, **settings):
        return self.enterContext(MixedCluster(1, auto_create_topics_enable="true", **settings)).start(KAFKA)


if __name__ == "__main__":
    unittest.main()
