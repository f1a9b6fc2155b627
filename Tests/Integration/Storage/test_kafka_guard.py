"""Tests the guard that keeps Apache Kafka from starting on unfinished log directories, and copies of such directories.

`Tests/Interop/test_rollback_guard.py` tests the guard with Kafka itself.
"""

import os
import pathlib
import shutil
import unittest

from support.cluster import Cluster, run
from support.storage.missing_segments import SIZE, MissingSegmentsCase, remove_with_indexes, segments
from support.storage.set_aside import GUARD, data, entries, read, restart, tool, wait, write

JOURNAL = "martlet.journal"


def replay_journal(node, *flags):
    return run("storage", "replay-journal", "-c", node.config, *flags, check=False)


def is_guarded(directory):
    return os.path.isdir(os.path.join(directory, GUARD))


def remove_hidden_files(node):
    """Has the effect of `cp -a old/* new/` on a node's log directory."""
    for path in pathlib.Path(data(node)).glob(".*"):
        path.unlink()


class SingleNode(MissingSegmentsCase):
    def setUp(self):
        (self.node,) = self.begin(1)
        self.directory = pathlib.Path(data(self.node))
        self.create("orders", "1")

    def kill_with_a_record_only_in_the_journal(self):
        """Writes the records 0 to 2, kills the node, and removes the last record from its segment."""
        write(self.bootstrap, "orders", range(2))
        self.node.wait_for_write_back()
        (segment,) = segments(self.node)
        size = os.path.getsize(segment)
        write(self.bootstrap, "orders", [2])
        self.node.kill()
        os.truncate(segment, size)

    def test_the_guard_exists_from_the_start_until_a_clean_stop_or_the_command(self):
        self.assertIn("replay-journal", (self.directory / GUARD / "README.txt").read_text())
        self.node.terminate()
        self.assertFalse(is_guarded(self.directory))
        self.assertIn("already ready for Kafka", replay_journal(self.node).stdout)
        restart(self.node)
        self.kill_with_a_record_only_in_the_journal()
        self.assertTrue(is_guarded(self.directory))
        self.assertIn("ready for Kafka, restored records in 1 partitions", replay_journal(self.node).stdout)
        self.assertFalse(is_guarded(self.directory))
        self.assertTrue((self.directory / "orders-0" / f"{3:020}.snapshot").exists())
        restart(self.node)
        self.assertEqual(read(self.bootstrap, "orders"), [0, 1, 2])
        self.assertNotRegex(self.node.tail(100_000), "directoryIgnored|guardKept|logUnconfirmed")

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a directory")
    def test_the_command_refuses_to_run_as_root_if_the_node_ran_as_another_user(self):
        self.kill_with_a_record_only_in_the_journal()
        os.chown(self.directory / GUARD, 65534, 65534)
        files = sorted(self.directory.rglob("*"))
        refused = replay_journal(self.node)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("as the user with ID 65534", refused.stderr)
        self.assertEqual(sorted(self.directory.rglob("*")), files)

    def test_a_copy_without_hidden_files_keeps_the_records_of_the_journal(self):
        self.kill_with_a_record_only_in_the_journal()
        remove_hidden_files(self.node)
        restart(self.node)
        self.assertEqual(read(self.bootstrap, "orders"), [0, 1, 2])
        self.wait_until_healthy()

    def test_a_missing_journal_is_reported_until_an_operator_discards_the_report(self):
        self.kill_with_a_record_only_in_the_journal()
        remove_hidden_files(self.node)
        (self.directory / JOURNAL).unlink()
        refused = replay_journal(self.node)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("orders-0 may lack acknowledged records", refused.stderr)
        for _ in range(2):
            restart(self.node)
            wait("the report", lambda: "orders-0 (missing-journal)" in self.status())
            self.node.terminate()
        (entry,) = entries(self.node, "orders")
        tool(self.node, "discard", "--id", entry["id"])
        restart(self.node)
        self.wait_until_healthy()

    def test_a_copy_of_only_the_partition_directories_is_not_ready(self):
        self.kill_with_a_record_only_in_the_journal()
        shutil.rmtree(self.directory / GUARD)
        for path in self.directory.iterdir():
            if path.is_file() and path.name != "meta.properties":
                path.unlink()
        refused = replay_journal(self.node)
        self.assertEqual(refused.returncode, 1, refused.stdout)
        self.assertIn("orders-0 may lack acknowledged records", refused.stderr)
        self.assertTrue(is_guarded(self.directory))

    def test_offline_tools_report_a_killed_node_until_its_journal_is_replayed(self):
        def reports():
            checked = run("migrate", "check", "--config", self.node.config, check=False)
            dumped = run("dump-log", "--files", segments(self.node)[0])
            return ["replay-journal" in text for text in (checked.stdout, dumped.stderr)]

        write(self.bootstrap, "orders", range(2))
        self.node.wait_for_write_back()
        self.assertEqual(reports(), [False, False])
        self.node.kill()
        self.assertEqual(reports(), [True, True])
        self.assertEqual(replay_journal(self.node).returncode, 0)
        self.assertEqual(reports(), [False, False])

    def test_a_journal_that_is_missing_after_a_clean_stop_is_not_a_loss(self):
        write(self.bootstrap, "orders", range(3))
        self.node.terminate()
        (self.directory / JOURNAL).unlink()
        restart(self.node)
        self.assertEqual(read(self.bootstrap, "orders"), [0, 1, 2])
        self.assertNotRegex(self.node.tail(100_000), "logUnconfirmed|journalIncomplete")

    def test_a_damaged_log_keeps_the_guard_until_an_operator_accepts_the_loss(self):
        write(self.bootstrap, "orders", range(25), SIZE)
        self.node.terminate()
        remove_with_indexes(segments(self.node)[1])
        restart(self.node)
        self.node.terminate()
        self.assertRegex(self.node.tail(100_000), "guardKept .*orders-0 has missing or corrupt records")
        self.assertEqual(replay_journal(self.node).returncode, 1)
        self.assertTrue(is_guarded(self.directory))
        self.assertIn("Accepted: orders-0", replay_journal(self.node, "--accept-loss").stdout)
        self.assertFalse(is_guarded(self.directory))
        restart(self.node)
        self.assertEqual(read(self.bootstrap, "orders"), [*range(10), *range(20, 25)])


class SeveralDirectories(MissingSegmentsCase):
    def test_the_command_makes_an_intact_directory_ready_although_another_disk_has_failed(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        node = cluster.nodes[1]
        intact, failed = (os.path.join(node.directory, name) for name in ("a", "b"))
        node.write_config(log_dirs=f"{intact},{failed}")
        cluster.start()
        node.kill()
        shutil.rmtree(failed)
        pathlib.Path(failed).touch()
        done = replay_journal(node)
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"{intact}: ready for Kafka", done.stdout)
        self.assertIn(f"{failed}: not ready for Kafka", done.stdout)
        self.assertFalse(is_guarded(intact))


class Quorum(MissingSegmentsCase):
    def test_a_copy_without_hidden_files_keeps_a_voter_that_has_lost_records_from_voting(self):
        first, *others = self.begin(3)
        for node in first, *others:
            node.kill()
        pathlib.Path(data(first), "martlet_forgotten").touch()
        for count in 1, 2:
            first.start()
            wait("the report", lambda count=count: first.tail(100_000).count("metadataLogDataLost") >= count)
            first.kill()
            remove_hidden_files(first)
        self.assertTrue(pathlib.Path(data(first), "martlet_forgotten").exists())
