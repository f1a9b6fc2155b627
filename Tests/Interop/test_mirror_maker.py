"""Replaces Kafka's MirrorMaker with Martlet's and back, and has Kafka's classes read what Martlet's has written."""

import subprocess

from confluent_kafka import TopicPartition

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster
from support.cluster import PORT_BASE, run
from support.connect.mirror_maker import MirrorMaker, Site, flow_settings

FORMATTERS = "org.apache.kafka.connect.mirror.formatters."


class Takeover(InteropTest):
    def setUp(self):
        super().setUp()
        self.source = self.cluster = self.own(MixedCluster(1)).start(KAFKA)
        self.target = self.own(MixedCluster(1, port_base=PORT_BASE + 10)).start(MARTLET)
        self.a, self.b = Site(self.source.bootstrap), Site(self.target.bootstrap)
        self.settings = {
            **flow_settings(self.source.bootstrap, self.target.bootstrap),
            "topics": "orders",
            "A.plugin.discovery": "service_load",
            "B.plugin.discovery": "service_load",
        }
        self.source.create_topic("orders", 1)
        # The deleted records make the offsets of the two clusters differ by 1,000.
        self.a.produce("orders", [-1] * 1000)
        for future in self.a.admin.delete_records([TopicPartition("orders", 0, 1000)]).values():
            future.result(60)
        self.count = 0

    def kafka_node(self, settings):
        return MirrorMaker(
            self, settings, command=distribution.java(distribution.main_class("connect-mirror-maker"), heap="384m")
        )

    def mirror_more(self, node):
        """Writes 300 records, and waits until their copies and the offset of a group that has read them arrive."""
        self.a.produce("orders", range(self.count, self.count + 300))
        self.count += 300
        self.a.commit("billing", "orders", 1000 + self.count)
        node.wait("the copies", lambda: self.count - 1 in self.b.numbers("A.orders"))
        self.assertEqual(self.b.numbers("A.orders"), list(range(self.count)))
        node.wait("the group's offset", lambda: self.b.committed("billing", "A.orders") == self.count)

    def test_java_and_martlet_mirror_makers_continue_from_each_others_offsets(self):
        kafka, martlet = self.kafka_node(self.settings), MirrorMaker(self, self.settings)
        self.mirror_more(kafka.start())
        kafka.terminate()
        connectors = self.connector_records()
        self.mirror_more(martlet.start())
        self.assertEqual(martlet.terminate(), 0)
        self.assertEqual(self.connector_records(), connectors, "both derive the same settings from the file")

        translated = subprocess.run(
            [*distribution.program("TranslateOffsets", log_level="OFF"), self.target.bootstrap, "A", "billing"],
            capture_output=True,
            text=True,
            timeout=300,
        )
        self.assertEqual(translated.stdout, "hops 1\nA.orders-0 600\n", translated.stderr)
        self.compare_formatters()
        self.mirror_more(kafka.start())

    def connector_records(self):
        return [m.key() for m in self.b.read("mm2-configs.A.internal") if m.key().startswith(b"connector-")]

    def compare_formatters(self):
        for site, topic, formatter in (
            (self.a, "mm2-offset-syncs.B.internal", "OffsetSyncFormatter"),
            (self.b, "A.checkpoints.internal", "CheckpointFormatter"),
            (self.b, "heartbeats", "HeartbeatFormatter"),
        ):
            count = len(site.read(topic))
            arguments = [
                "--bootstrap-server",
                site.client["bootstrap.servers"],
                "--topic",
                topic,
                "--partition",
                "0",
                "--offset",
                "0",
                "--max-messages",
                str(count),
                "--formatter",
                FORMATTERS + formatter,
            ]
            printed = subprocess.run(
                [*distribution.java(distribution.main_class("kafka-console-consumer"), log_level="OFF"), *arguments],
                capture_output=True,
                text=True,
                timeout=300,
            ).stdout
            self.assertEqual(len(printed.splitlines()), count)
            self.assertEqual(run("console-consumer", *arguments).stdout, printed)

    def test_replacing_a_java_mirror_maker_node_with_a_martlet_node_preserves_exactly_once_delivery(self):
        def settings(number):
            return {
                **self.settings,
                "B.exactly.once.source.support": "enabled",
                "tasks.max": 2,
                "B->A.emit.heartbeats.enabled": "false",
                "A.consumer.isolation.level": "read_committed",
                "B.scheduled.rebalance.max.delay.ms": 0,
                "dedicated.mode.enable.internal.rest": "true",
                "listeners": f"http://127.0.0.1:{PORT_BASE + 60 + number}",
            }

        def mirror(node):
            self.a.produce("orders", range(self.count, self.count + 300))
            self.count += 300
            node.wait("the copies", lambda: self.count - 1 in self.b.numbers("A.orders"))
            self.assertEqual(self.b.numbers("A.orders"), list(range(self.count)))

        kafka, martlet = self.kafka_node(settings(0)), MirrorMaker(self, settings(1))
        mirror(kafka.start())
        martlet.start().wait_for_log("connectorStarting")
        # A new group and a new partition make a connector on Martlet's node send its tasks to Kafka's leader.
        self.a.commit("billing", "orders", 1300)
        self.source.tool("topics", "--alter", "--topic", "orders", "--partitions", "2")
        self.a.produce("orders", [5], partition=1)
        martlet.wait("the new partition", lambda: self.b.numbers("A.orders", 1) == [5])
        martlet.wait("the group's offset", lambda: self.b.committed("billing", "A.orders") > 0)
        mirror(martlet)
        kafka.kill()
        mirror(martlet)
