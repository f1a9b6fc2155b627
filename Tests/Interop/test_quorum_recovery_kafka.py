"""Tests wiped Martlet voters next to a Kafka voter, and Kafka on a directory that `recover-quorum` has changed."""

import shutil

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, wait_until
from support.cluster import run


class QuorumRecovery(InteropTest):
    def begin(self, *implementations):
        """Starts three nodes, creates a topic that every node knows, and kills all nodes."""
        self.cluster = cluster = self.own(MixedCluster(3))
        cluster.start(*implementations)
        cluster.create_topic("orders")
        nodes = list(cluster.nodes.values())
        for node in nodes:
            self.wait_for_topic(node)
        for node in nodes:
            node.pause()
        for node in nodes:
            node.kill()
        return nodes

    def wait_for_topic(self, node):
        wait_until(
            f"{node} to name a leader of the topic",
            lambda: any(
                topic == "orders" and partition.leader > 0 for topic, partition in self.cluster.partitions(node)
            ),
        )

    def test_kafka_starts_as_the_only_voter_of_a_recovered_quorum(self):
        survivor, *_ = self.begin(MARTLET)
        run("storage", "recover-quorum", "-c", survivor.config, "--yes")
        survivor.restart_as(KAFKA)
        self.wait_for_topic(survivor)

    def test_wiped_martlet_voters_fetch_the_metadata_of_a_kafka_voter_that_starts_last(self):
        intact, *wiped = self.begin(KAFKA, MARTLET, MARTLET)
        for node in wiped:
            shutil.rmtree(node.log_dirs[0])
            run("storage", "format", "-t", self.cluster.cluster_id, "-c", node.config)
            node.start()
        for node in wiped:
            wait_until(f"{node} to wait", lambda: "is waiting for voter 1." in node.log_since_start())
        intact.restart_as(KAFKA)
        for node in wiped:
            wait_until(f"{node} to know the topic", lambda: "orders" in dict(self.cluster.partitions(node)))
