"""Tests that the state which Martlet stores in configs is hidden from users, and survives a replacement of configs."""

import unittest

from support.clients.raw_client import RawClient, until
from support.cluster import Cluster, run

TOPIC, BROKER = 2, 4
CLUSTER_STATE = {
    "balancer.request.drain": "9",
    "quorum.recovery.offset": "0",
    "remote.log.storage.deleted.topics": "AAAAAAAAAAEAAAAAAAAAAg",
    "remote.log.storage.owner.tokens": "token",
}
TOPIC_STATE = {"restore.producer.id": "7"}


class StoredState(unittest.TestCase):
    def describe(self, kind, name, keys=None):
        resource = {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": keys}
        (result,) = self.client.call("DescribeConfigs", 4, Resources=[resource])["Results"]
        self.assertEqual(result["ErrorCode"], 0)
        return {config["Name"]: config["Value"] for config in result["Configs"]}

    def replace(self, kind, name, configs):
        """Sends AlterConfigs, and waits until the broker returns the new values."""
        # As in Kafka, a request must not remove the cluster's min.insync.replicas while ELR is enabled.
        entries = [{"Name": key, "Value": value} for key, value in {**configs, "min.insync.replicas": "1"}.items()]
        resource = {"ResourceType": kind, "ResourceName": name, "Configs": entries}
        (result,) = self.client.call("AlterConfigs", 2, Resources=[resource])["Responses"]
        self.assertEqual(result["ErrorCode"], 0, result)
        until(lambda: self.describe(kind, name, list(configs)) == configs, "the broker has the new configs")

    def test_stored_state_is_returned_only_by_name_and_survives_alter_configs(self):
        with Cluster(1).start() as cluster, RawClient(cluster.port(1)) as self.client:
            cluster.create_topic("orders")
            resources = (BROKER, "", CLUSTER_STATE, "log.retention.ms"), (TOPIC, "orders", TOPIC_STATE, "retention.ms")
            for kind, name, state, setting in resources:
                self.replace(kind, name, {**state, setting: "5000"})
                self.replace(kind, name, {setting: "6000"})
                self.assertEqual(self.describe(kind, name, list(state)), state)
                listed = self.describe(kind, name)
                self.assertEqual((listed[setting], listed.keys() & state.keys()), ("6000", set()))
            for command in (
                "configs --describe --entity-type brokers --entity-default",
                "configs --describe --all --entity-type brokers --entity-name 1",
                "configs --describe --all --entity-type topics --entity-name orders",
                "topics --describe --topic orders",
                "export",
            ):
                output = run(*command.split(), "--bootstrap-server", cluster.bootstrap).stdout
                self.assertIn("6000", output, command)
                self.assertNotRegex(output, r"balancer\.(request|state)|quorum\.recovery|restore\.", command)
                self.assertNotRegex(output, r"owner\.tokens|storage\.deleted\.topics", command)
