"""Injects faults under load while a cluster is mixed, with either implementation as the active controller."""

import functools
import os
import subprocess
import sys
import unittest

from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster, other, progress, wait_until
from support.bridged_cluster import ISOLATED, BridgedCluster, missing_prerequisite
from workload import Workload


class BridgedMixedCluster(BridgedCluster, MixedCluster):
    """A mixed cluster whose nodes can be cut off from each other."""


def in_namespaces(test):
    """Runs a test in a child process that has network and mount namespaces of its own."""

    @functools.wraps(test)
    def wrapper(self):
        if os.environ.get("MARTLET_TEST_ISOLATED"):
            return test(self)
        if reason := missing_prerequisite():
            self.skipTest(reason)
        child = subprocess.run(
            [*ISOLATED, sys.executable, os.path.abspath(__file__), f"{type(self).__name__}.{test.__name__}"],
            env={**os.environ, "MARTLET_TEST_ISOLATED": "1"},
            stderr=subprocess.PIPE,
            text=True,
        )
        self.assertEqual(child.returncode, 0, child.stderr)

    return wrapper


class MixedFaults(InteropTest):
    def test_kill_9_with_a_kafka_controller(self):
        self.kill_nodes(KAFKA)

    def test_kill_9_with_a_martlet_controller(self):
        self.kill_nodes(MARTLET)

    def test_failed_directories_with_a_kafka_controller(self):
        self.fail_directories(KAFKA)

    def test_failed_directories_with_a_martlet_controller(self):
        self.fail_directories(MARTLET)

    @in_namespaces
    def test_network_partitions_with_a_kafka_controller(self):
        self.cut_off_nodes(KAFKA)

    @in_namespaces
    def test_network_partitions_with_a_martlet_controller(self):
        self.cut_off_nodes(MARTLET)

    def begin(self, cluster, controller):
        """Starts nodes 1 and 2 with the implementation `controller`, and node 3 with the other one."""
        self.cluster = self.own(cluster).start(controller, controller, other(controller))
        self.workload = Workload(self, cluster)

    def victims(self):
        """Yields node 3 and then the active controller. Before each, the cluster recovers and node 1 or 2 is active."""
        minority = self.cluster.nodes[3]
        for is_controller in False, True:
            self.cluster.wait_in_sync()
            while (active := self.cluster.active_controller()) is minority:
                minority.terminate()
                self.cluster.active_controller()
                minority.restart_as(minority.implementation)
                self.cluster.wait_in_sync()
            self.workload.wait_for_progress()
            victim = active if is_controller else minority
            progress(f"Injecting a fault into {victim}. The active controller is {active}.")
            yield victim
        self.cluster.wait_in_sync()

    def kill_nodes(self, controller):
        self.begin(MixedCluster(), controller)
        for node in self.victims():
            node.kill()
            self.workload.wait_for_progress()
            # The other implementation recovers the logs. Node 3 returns to its own, so that the cluster stays mixed.
            node.restart_as(node.implementation if node.number == 3 else other(node.implementation))
        self.workload.verify()

    def fail_directories(self, controller):
        # A new segment needs a new file, so both implementations soon notice that the directory is gone.
        self.begin(MixedCluster(directories=2, log_roll_ms=5000, replica_lag_time_max_ms=10_000), controller)
        for node in self.victims():
            # The first directory holds the metadata log.
            directory = node.log_dirs[1]
            replicas = {
                name
                for name in os.listdir(directory)
                if name.rsplit("-", 1)[0] in ("idempotent", "transactions", "java-transactions")
            }
            self.assertTrue(replicas, f"{directory} has no replica under load")
            os.rename(directory, f"{directory}.failed")
            open(directory, "w").close()
            wait_until(
                f"{node} to leave the ISRs of {replicas}",
                lambda: (
                    replicas
                    <= {
                        f"{topic}-{partition.id}"
                        for topic, partition in self.cluster.partitions()
                        if node.number not in partition.isrs
                    }
                ),
            )
            # A Kafka leader holds its high watermark for a replica that has just left the ISR on a live broker, and
            # advances it only after the next write. A transaction coordinator can therefore stall until the restart.
            self.workload.idempotent.wait_each_partition(TIMEOUT)
            self.assertTrue(node.is_running, node.tail())
            node.terminate()
            os.remove(directory)
            os.rename(f"{directory}.failed", directory)
            node.restart_as(node.implementation)
        self.workload.verify()

    def cut_off_nodes(self, controller):
        # Clients still reach the isolated node. Its requests to its peers must time out before it redirects them.
        self.begin(BridgedMixedCluster(), controller)
        for node in self.victims():
            self.cluster.cut_off(node.number)
            peer = next(peer for peer in self.cluster.brokers if peer is not node)
            wait_until(f"{node} to be fenced", lambda: self.is_fenced(node, according_to=peer))
            # A client of the isolated node that gets no error, such as a share consumer, can stay there until the end.
            self.workload.idempotent.wait_each_partition(TIMEOUT)
            self.cluster.reconnect(node.number)
        self.workload.verify()

    def is_fenced(self, node, according_to):
        partitions = self.cluster.partitions(according_to)
        return partitions and all(node.number not in partition.isrs for _, partition in partitions)


if __name__ == "__main__":
    unittest.main()
