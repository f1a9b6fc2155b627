"""Replaces a Kafka cluster with Martlet node by node under load, and rolls it back."""

import json

from confluent_kafka import Producer

from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster, SecureCluster, progress, wait_until
from workload import PARTITIONS, Workload


class RollingReplacement(InteropTest):
    def test_combined_nodes_with_a_static_quorum(self):
        self.replace_and_roll_back(MixedCluster())

    def test_separate_roles_with_a_dynamic_quorum_and_two_log_directories(self):
        self.replace_and_roll_back(MixedCluster(controllers=3, dynamic_quorum=True, directories=2))

    def test_tls_scram_and_acls_with_combined_nodes_and_a_dynamic_quorum(self):
        self.replace_and_roll_back(SecureCluster(dynamic_quorum=True))

    def replace_and_roll_back(self, cluster):
        self.cluster = self.own(cluster).start(KAFKA)
        self.workload = Workload(self, cluster)
        for node in cluster.nodes.values():
            self.assert_nothing_blocks_migration(node)
        for implementation in MARTLET, KAFKA:
            # Brokers go first and the active controller last. In the two directions together, each implementation
            # is therefore the active controller of the other's brokers and the leader of the other's voters.
            while remaining := [node for node in cluster.nodes.values() if node.implementation != implementation]:
                active = cluster.active_controller()
                node = min(remaining, key=lambda node: (not node.is_broker, node is active))
                progress(f"Replacing {node} with {implementation}. The active controller is {active}.")
                self.replace(node, implementation)
        self.wait_until_safe_to_stop()
        self.workload.verify()

    def replace(self, node, implementation):
        self.wait_until_safe_to_stop("--node", str(node.number))
        node.terminate()
        # The new process must catch up on records that were written while the node was down.
        self.workload.wait_for_progress()
        self.assert_peer_is_not_safe_to_stop(node)
        node.restart_as(implementation)
        self.cluster.wait_in_sync()
        self.write_to_new_topic(f"after-{node.number}-became-{implementation}")
        self.workload.wait_for_progress()

    def migrate(self, *arguments, exit_code=0):
        """Runs `martlet migrate`, checks its exit code, and returns its JSON document."""
        result = self.cluster.tool("migrate", *arguments, "--json", check=False)
        self.assertEqual(result.returncode, exit_code, result.stdout + result.stderr)
        return json.loads(result.stdout)

    def assert_nothing_blocks_migration(self, node):
        # The check warns about replicas and voters that are still catching up.
        self.cluster.wait_in_sync()
        report = self.migrate("check", "--config", node.config)
        self.assertEqual(report["examined"]["nodes"], len(self.cluster.nodes))

    def wait_until_safe_to_stop(self, *selection):
        """Runs `migrate status --wait`, and checks the roles and the implementation that it reports for each node."""
        status = self.migrate("status", *selection, "--wait", str(TIMEOUT // 2))
        self.assertEqual(
            {node["id"]: (",".join(node["roles"]), node["implementation"]) for node in status["nodes"]},
            {
                number: (node.properties["process.roles"], node.implementation.lower())
                for number, node in self.cluster.nodes.items()
            },
        )

    def assert_peer_is_not_safe_to_stop(self, stopped):
        """Checks that `migrate status` does not allow a second node with the same role to stop."""
        peers = self.cluster.brokers if stopped.is_broker else self.cluster.controllers
        peer = next(node for node in peers if node is not stopped)
        self.cluster.active_controller()
        self.assertFalse(self.migrate("status", "--node", str(peer.number), exit_code=2)["isSafeToStop"])

    def write_to_new_topic(self, topic):
        """Checks that every broker can create a replica and lead it, and deletes the topic again."""
        self.cluster.create_topic(topic, PARTITIONS, min_insync_replicas=3)
        producer = Producer({**self.cluster.client, "acks": "all", "message.timeout.ms": TIMEOUT * 1000})
        errors = []
        for partition in range(PARTITIONS):
            producer.produce(topic, b"value", partition=partition, on_delivery=lambda error, _: errors.append(error))
        producer.flush(TIMEOUT)
        self.assertEqual(errors, [None] * PARTITIONS)
        self.cluster.tool("topics", "--delete", "--topic", topic)
        # While this topic exists, `migrate status` reports that stopping any broker causes downtime.
        for broker in self.cluster.brokers:
            wait_until(f"{broker} to delete {topic}", lambda: topic not in dict(self.cluster.partitions(broker)))
