"""Starts Martlet on the KRaft directories of the release in KAFKA3_HOME, and then starts that release again."""

import subprocess

import kafka3
from kafka3 import Kafka3Cluster, Kafka3SampleData, Kafka3SingleNode, needs_kafka3
from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedNode, wait_until
from support.cluster import BINARY, run
from support.cluster_state import REMOVED_CONFIG, comparable_with_kafka_3, differences, read_partition, read_state
from support.json_output import document
from support.storage.metadata_log import fingerprint
from swap_checks import SwapTest


def findings(process, severity):
    return {each["check"]: str(each) for each in document(process)["findings"] if each["severity"] == severity}


@needs_kafka3
class OneNode(SwapTest):
    def test_kafka_3_to_martlet_and_back_after_clean_stops(self):
        self.swap_and_swap_back(MixedNode.terminate)

    def test_kafka_3_to_martlet_and_back_after_kill_9(self):
        self.swap_and_swap_back(MixedNode.kill)

    def swap_and_swap_back(self, stop):
        # A stored cluster ID of Kafka 3.6 and earlier differs from this ID in its last character.
        self.cluster = self.own(Kafka3SingleNode())
        self.cluster.cluster_id = "4L6g3nShT-eMCtK--X86sz"
        self.cluster.start(KAFKA)
        node = self.cluster.node
        first = Kafka3SampleData(self.cluster, "first")
        first.write_removed_config()
        checked = self.cluster.tool("migrate", "check", "--json", "--config", node.config, check=False)
        self.assertEqual(findings(checked, "error"), {})
        self.assertIn("message.timestamp.before.max.ms", findings(checked, "warning")["ignored-setting"])
        if stop is MixedNode.kill:
            self.wait_for_start_offset_checkpoint(first.records)
        self.swap(first, stop, MARTLET)
        run("storage", "format", "--ignore-formatted", "-t", self.cluster.cluster_id, "-c", node.config)

        self.swap(Kafka3SampleData(self.cluster, "second"), stop, KAFKA)
        self.assertIn(REMOVED_CONFIG, self.cluster.tool("topics", "--describe", "--topic", first.appended).stdout)
        self.cluster.assert_kafka_read_all_records()

        before = self.state()
        stop(node)
        node.restart_as(MARTLET)
        self.cluster.tool("features", "upgrade", "--release-version", "4.3")
        stop(node)
        node.restart_as(MARTLET)
        self.cluster.wait_in_sync()
        # As in Kafka, enabling eligible leader replicas stores a cluster-wide min.insync.replicas (KIP-966).
        (added,) = differences(before, self.state())
        self.assertIn("unexpected: min.insync.replicas=1", added)
        self.assertNotIn("metadataVersionOutdated", node.log_since_start())

    def swap(self, data, stop, implementation):
        before = self.state()
        stop(self.cluster.node)
        self.cluster.node.restart_as(implementation)
        self.cluster.wait_in_sync()
        self.assertEqual(differences(before, self.state()), [], f"after the swap to {implementation}")
        self.check_that_producers_continue(data)
        if kafka3.has_scram():
            self.check_login_and_acls(data)

    def state(self):
        def tool(*arguments):
            return self.cluster.tool(*arguments).stdout

        more = ["transactions list", "cluster cluster-id"]
        return comparable_with_kafka_3(read_state(self.cluster.client, tool, more, kafka3.descriptions()))


@needs_kafka3
class ThreeNodes(InteropTest):
    def test_a_rolling_replacement_is_blocked_and_the_replacement_of_all_nodes_works(self):
        cluster = self.own(Kafka3Cluster(3)).start(KAFKA)
        cluster.create_topic("t")
        self.produce(cluster, "Kafka")
        checked = cluster.tool("migrate", "check", "--json", check=False)
        self.assertEqual(checked.returncode, 3)
        self.assertIn("stop Kafka on all nodes", findings(checked, "error")["kafka-version"])

        node = cluster.nodes[3]
        node.terminate()
        before = fingerprint(node.log_dirs[0])
        refused = subprocess.run([BINARY, "server-start", node.config], capture_output=True, text=True, timeout=TIMEOUT)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stderr, "runs Kafka 3.*stop Kafka on all nodes.*No file was changed")
        self.assertEqual(fingerprint(node.log_dirs[0]), before)

        self.replace_all(cluster, MARTLET)
        self.produce(cluster, "Martlet")
        self.replace_all(cluster, KAFKA)
        self.assertEqual([each.value() for each in read_partition(cluster.client, "t", 0)], [b"Kafka", b"Martlet"])
        cluster.assert_kafka_read_all_records()

    def test_a_node_that_started_before_a_kafka_3_controller_names_that_cause(self):
        cluster = self.own(Kafka3Cluster(3))
        cluster.format()
        martlet = cluster.nodes[1]
        martlet.implementation = MARTLET
        martlet.start()
        wait_until("the first report", lambda: "quorumUnavailable" in martlet.tail())
        cluster.nodes[2].start()
        wait_until("the diagnosis", lambda: "runs Kafka 3" in martlet.tail())

    @staticmethod
    def produce(cluster, value):
        run("console-producer", "--bootstrap-server", cluster.bootstrap, "--topic", "t", input=f"{value}\n")

    @staticmethod
    def replace_all(cluster, implementation):
        running = [node for node in cluster.nodes.values() if node.is_running]
        # All nodes get the signal at once, because a controlled shutdown needs a quorum.
        for node in running:
            node.process.terminate()
        for node in running:
            node.terminate(TIMEOUT)
        for node in cluster.nodes.values():
            node.implementation = implementation
            node.start()
        for node in cluster.nodes.values():
            node.wait_ready()
        cluster.wait_in_sync()
