"""Tests log directories that keep their logs but get a new directory id, because meta.properties was removed."""

import glob
import os
import shutil
import unittest

from confluent_kafka.admin import AdminClient

from support.clients.raw_client import until
from support.cluster import Cluster
from support.storage.set_aside import data, entries, read, write


class NewDirectoryID(unittest.TestCase):
    def begin(self, nodes, **settings):
        self.cluster = Cluster(nodes, replica_high_watermark_checkpoint_interval_ms=3_600_000, **settings)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.nodes = list(self.cluster.nodes.values())
        # Only partition 0 receives records, so the other partitions have no files.
        self.cluster.create_topic("orders", 4)
        write(self.cluster.bootstrap, "orders", range(3))

    def leaders(self):
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        partitions = admin.list_topics("orders", timeout=30).topics["orders"].partitions
        return [partition.leader for _, partition in sorted(partitions.items())]

    def assert_recovers_without_meta_properties(self):
        for node in self.nodes:
            os.remove(os.path.join(data(node), "meta.properties"))
        self.cluster.start(90)
        until(lambda: [leader > 0 for leader in self.leaders()] == [True] * 4, "all partitions have a leader")
        self.assertEqual(read(self.cluster.bootstrap, "orders"), [0, 1, 2])

    def test_all_partitions_of_three_stopped_nodes_get_a_leader(self):
        self.begin(3)
        for node in self.nodes:
            node.terminate()
        self.assert_recovers_without_meta_properties()

    def test_all_partitions_of_a_killed_node_get_a_leader(self):
        self.begin(1)
        (node,) = self.nodes

        def lists_last_partition():
            with open(os.path.join(data(node), "replication-offset-checkpoint")) as file:
                return "orders 3 0" in file.read()

        until(
            lambda: glob.glob(f"{data(node)}/replication-offset-checkpoint") and lists_last_partition(), "a checkpoint"
        )
        node.kill()
        self.assert_recovers_without_meta_properties()

    def reasons_after_a_kill(self, lost_files):
        """Returns the reasons of the set-aside entries of a killed node that has lost meta.properties and other files."""
        self.begin(1)
        (node,) = self.nodes
        node.kill()
        for name in "meta.properties", *lost_files:
            os.remove(os.path.join(data(node), name))
        self.cluster.start(90)
        write(self.cluster.bootstrap, "orders", [3])
        # A clean stop waits for the reports that the node is still writing.
        node.terminate()
        return [entry["reason"] for entry in entries(node, "orders")]

    def test_a_killed_node_that_still_has_its_journal_reports_no_loss(self):
        self.assertEqual(self.reasons_after_a_kill([]), [])
        self.cluster.start(90)
        self.assertEqual(read(self.cluster.bootstrap, "orders"), [0, 1, 2, 3])

    def test_a_killed_node_that_has_also_lost_its_journal_reports_the_loss(self):
        self.assertIn("missing-journal", self.reasons_after_a_kill(["martlet.journal"]))

    def test_a_killed_node_that_cannot_identify_its_journal_reports_a_possible_loss(self):
        self.assertIn("missing-journal", self.reasons_after_a_kill([".martlet_registration"]))

    def test_empty_logs_get_a_leader_after_another_directory_was_offline(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.stop)
        node = self.cluster.nodes[1]
        renewed, failing = data(node), data(node) + "-failing"
        node.write_config(**{"log.dirs": f"{renewed},{failing}", "metadata.log.dir": renewed + "-metadata"})
        self.cluster.start()
        self.cluster.create_topic("orders", 4)
        node.terminate()
        os.remove(os.path.join(renewed, "meta.properties"))
        self.cluster.format()
        # A file in the place of the directory makes the directory fail at startup.
        os.rename(failing, failing + "-saved")
        open(failing, "w").close()
        node.start()
        node.wait_ready()
        node.terminate()
        os.remove(failing)
        os.rename(failing + "-saved", failing)
        self.cluster.start()
        until(lambda: self.leaders() == [1] * 4, "all partitions have a leader")

    def test_a_wiped_directory_does_not_lead_with_empty_logs(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.stop)
        node = self.cluster.nodes[1]
        node.write_config(**{"metadata.log.dir": data(node) + "-metadata"})
        self.cluster.start()
        self.cluster.create_topic("orders", 4)
        write(self.cluster.bootstrap, "orders", range(3))
        node.terminate()
        # Like `rm -r *`, this leaves the hidden files.
        for path in glob.glob(f"{data(node)}/*"):
            (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
        self.cluster.start()
        self.cluster.create_topic("later")
        write(self.cluster.bootstrap, "later", [0])
        self.assertEqual(self.leaders(), [-1] * 4)
