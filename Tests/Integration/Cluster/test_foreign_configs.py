"""Tests a node whose metadata log has configs that only Kafka's controller would write."""

import glob
import re

from support.clients.raw_client import RawClient, batch, compact_string, record, until
from support.cluster import run
from support.storage.metadata_log import CONFIG, NodeCase, append, metadata_record

TOPIC, BROKER, CLIENT_METRICS, GROUP = 2, 4, 16, 32
INVALID_CONFIG = 40


def config(kind, resource, name, value):
    return metadata_record(
        CONFIG, bytes([kind]) + compact_string(resource) + compact_string(name) + compact_string(value)
    )


class ForeignConfigs(NodeCase):
    def start_with(self, *records):
        """Restarts the node with `records` in its metadata log, and with one record in the topic `t`."""
        self.cluster.start(60)
        self.connect()
        # The record has a timestamp in 1970, so the default retention could delete it before the restart.
        self.client.create_topic("t", **{"retention.ms": "-1"})
        self.produce()
        # The checkpoint of a clean shutdown shows that Martlet was the last to use the directory.
        self.node.terminate()
        self.assert_starts()
        self.node.kill()
        append(max(glob.glob(f"{self.data}/__cluster_metadata-0/*.log")), *records)
        self.assert_starts()
        self.connect()

    def connect(self):
        self.client = RawClient(self.node.port, timeout=120)
        self.addCleanup(self.client.close)

    def produce(self):
        self.client.produce("t", [(0, batch(record(b"v"), 1))])

    def alter(self, kind, resource, configs):
        return self.client.call(
            "IncrementalAlterConfigs",
            1,
            Resources=[
                {
                    "ResourceType": kind,
                    "ResourceName": resource,
                    "Configs": [{"Name": name, "Value": value} for name, value in configs.items()],
                }
            ],
        )["Responses"][0]["ErrorCode"]

    def test_unknown_and_invalid_configs_are_ignored_and_do_not_block_other_changes(self):
        self.start_with(
            config(TOPIC, "t", "message.format.version", "3.0"),
            config(TOPIC, "t", "segment.bytes", "14"),
            config(TOPIC, "t", "internal.segment.bytes", "-1"),
            config(GROUP, "g", "future.setting", "1"),
            config(GROUP, "g", "share.renew.acknowledge.enable", " FALSE "),
            config(BROKER, "", "log.retention.ms", "soon"),
            config(BROKER, "", "log.message.timestamp.difference.max.ms", "5"),
            config(BROKER, "1", "listeners", "nonsense"),
            config(BROKER, "1", "listener.name.plaintext.max.connections", "${vault:a:b}"),
        )
        self.produce()
        self.assertEqual(
            re.findall(r"storedConfigIgnored config=(\S+)", self.node.tail(1000)),
            ["message.format.version", "log.message.timestamp.difference.max.ms"],
        )
        self.assertEqual(len(glob.glob(f"{self.data}/t-0/*.log")), 1)
        self.assertEqual(self.alter(TOPIC, "t", {"retention.ms": "1000000"}), 0)
        self.assertEqual(self.alter(GROUP, "g", {"share.isolation.level": "read_committed"}), 0)
        self.assertEqual(self.alter(TOPIC, "t", {"segment.bytes": "14"}), INVALID_CONFIG)
        described = self.client.call(
            "DescribeConfigs",
            4,
            Resources=[
                {"ResourceType": GROUP, "ResourceName": "g", "ConfigurationKeys": ["share.renew.acknowledge.enable"]}
            ],
        )
        self.assertEqual(described["Results"][0]["Configs"][0]["Value"], "false")

    def test_a_stored_default_that_kafka_rejects_is_ignored_and_reported_until_it_is_deleted(self):
        self.start_with(config(BROKER, "", "log.roll.ms", "-1"))
        self.produce()
        self.produce()
        self.assertEqual(len(glob.glob(f"{self.data}/t-0/*.log")), 1)
        server = "--bootstrap-server", self.cluster.bootstrap

        def is_reported():
            return "Invalid value -1 for configuration log.roll.ms" in run("status", *server, check=False).stdout

        until(is_reported, "the status names the value")
        run("configs", *server, "--alter", "--broker-defaults", "--delete-config", "log.roll.ms")
        until(lambda: not is_reported(), "the finding ends")

    def test_invalid_values_of_topics_groups_and_subscriptions_are_reported_until_they_are_corrected(self):
        self.start_with(
            config(TOPIC, "t", "segment.ms", "-1"),
            config(GROUP, "g", "share.isolation.level", "any"),
            config(CLIENT_METRICS, "s", "match", "client_id=(?P<name>a)"),
        )
        server = "--bootstrap-server", self.cluster.bootstrap
        labels = ["group g:", "subscription s:", "topic t:"]

        def reported():
            status = run("status", *server, "--json", check=False).stdout
            return [label for label in labels if label in status]

        until(lambda: reported() == labels, "the status names all three resources")
        # A change of the broker's own configs does not end the finding.
        self.assertEqual(self.alter(BROKER, "", {"log.retention.ms": "5000000"}), 0)
        self.assertEqual(self.alter(CLIENT_METRICS, "s", {"match": "client_id=(?<name>a)"}), 0)
        until(lambda: reported() == ["group g:", "topic t:"], "the subscription is no longer reported")
        self.assertEqual(self.alter(GROUP, "g", {"share.isolation.level": "read_committed"}), 0)
        run("configs", *server, "--alter", "--topic", "t", "--delete-config", "segment.ms")
        until(lambda: reported() == [], "the finding ends")

    def test_tiered_topic_keeps_its_whole_log_and_is_not_disabled_without_confirmation(self):
        self.node.write_config(log_retention_check_interval_ms=50)
        self.start_with(
            *(
                config(TOPIC, "t", name, value)
                for name, value in (
                    ("remote.storage.enable", "True"),
                    ("local.retention.ms", "1"),
                    ("internal.segment.bytes", "1"),
                    ("retention.ms", "-1"),
                )
            )
        )
        self.produce()
        # Retention has run once it has emptied another topic.
        self.client.create_topic("brief", **{"retention.ms": "1"})
        self.client.produce("brief", [(0, batch(record(b"v"), 1))])
        until(lambda: "brief:0:1" in self.earliest(), "retention has run")
        self.assertIn("t:0:0", self.earliest())
        self.assertIn("tieredTopicStoredLocally", self.node.tail(200))
        self.assertEqual(self.alter(TOPIC, "t", {"retention.bytes": "1000000"}), 0)
        disabling = {"remote.storage.enable": "false"}
        self.assertEqual(self.alter(TOPIC, "t", disabling), INVALID_CONFIG)
        self.assertEqual(self.alter(TOPIC, "t", {**disabling, "remote.log.delete.on.disable": "true"}), 0)

    def earliest(self):
        return run("get-offsets", "--bootstrap-server", self.cluster.bootstrap, "--time", "earliest").stdout.split()
