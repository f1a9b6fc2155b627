"""Tests Martlet's balancer with a Kafka broker, and the rollback of its controller to Kafka."""

import json

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, wait_until


class MixedBalancing(InteropTest):
    def test_replicas_drain_to_a_kafka_broker_and_a_kafka_controller_reads_the_log(self):
        cluster = self.own(MixedCluster(brokers=2, controllers=1))
        cluster.start(MARTLET, KAFKA, MARTLET)
        cluster.tool(
            "topics",
            "--create",
            "--topic",
            "orders",
            "--replica-assignment",
            "1,1,1",
            "--config",
            "min.insync.replicas=1",
        )
        wait_until("the topic", lambda: len(cluster.partitions(cluster.nodes[2])) == 3)
        self.assertIn("Broker 1 is drained.", cluster.tool("cluster", "drain", "--id", "1").stdout)
        wait_until(
            "the Kafka broker to lead",
            lambda: [(partition.leader, partition.replicas) for _, partition in cluster.partitions()] == [(2, [2])] * 3,
        )
        # The tool may connect to the Kafka broker first, which would reject the request. Repeating covers that choice.
        for _ in range(8):
            cluster.tool("cluster", "drain", "--id", "1")
        self.assertTrue(json.loads(cluster.tool("cluster", "balancer-status", "--json").stdout)["hasSizes"])

        (controller,) = cluster.controllers
        controller.terminate()
        controller.restart_as(KAFKA)
        self.assertIn("needs an active controller", cluster.tool("cluster", "rebalance", check=False).stderr)
        self.assertIn("The drain is cancelled.", cluster.tool("cluster", "drain", "--id", "1", "--cancel").stdout)
        wait_until(
            "the request to be deleted",
            lambda: not json.loads(cluster.tool("cluster", "balancer-status", "--json").stdout)["drainedBrokers"],
        )
        cluster.assert_kafka_read_all_records()
