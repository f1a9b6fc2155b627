"""Tests `martlet storage convert-message-format` on the replicas of a cluster."""

import os
import pathlib
import unittest

from support.clients.raw_client import until
from support.cluster import Cluster, run
from support.storage import old_messages
from support.storage.metadata_log import fingerprint
from support.storage.old_messages import COMMITTED_OFFSET, FIRST_TIMESTAMP, MODIFIED_AT, TOPIC


def convert(node, *flags, check=True):
    return run("storage", "convert-message-format", "-c", node.config, *flags, check=check)


def segments(node):
    return sorted(pathlib.Path(node.properties["log.dirs"], f"{TOPIC}-0").glob("*.log"))


class MessageFormatConversion(unittest.TestCase):
    def test_replicas_that_are_converted_separately_serve_and_replicate_the_same_records(self):
        cluster = Cluster(3, offsets_topic_num_partitions=1)
        self.addCleanup(cluster.stop)
        old_messages.create_partitions(cluster.start(60))
        nodes = list(cluster.nodes.values())
        self.assertIn("in use by a running node", convert(nodes[0], "--yes", check=False).stderr)
        entries, records = old_messages.sample_log()
        logs = {TOPIC: entries, "__consumer_offsets": old_messages.offset_commits()}
        for node in reversed(nodes):
            node.terminate()
        for node in nodes:
            old_messages.replace_logs(node.properties["log.dirs"], logs, entries_per_segment=70 * node.number)

        self.assert_only_a_confirmed_conversion_changes_files(nodes[0])
        for node in nodes:
            convert(node, "--yes")
            self.assertEqual({path.stat().st_mtime for path in segments(node)}, {MODIFIED_AT})
        self.assertEqual(len({b"".join(path.read_bytes() for path in segments(node)) for node in nodes}), 1)
        self.assertIn("No log needs conversion", convert(nodes[0]).stdout)

        # The third replica lacks the newer segments, so it must fetch batches that have no leader epoch.
        for path in segments(nodes[2])[1:]:
            for file in path.parent.glob(f"{path.stem}.*"):
                file.unlink()
        cluster.start(60)
        expected = (records, COMMITTED_OFFSET, 601)
        self.assertEqual(old_messages.observe(cluster, FIRST_TIMESTAMP + 600), expected)
        old_messages.produce(cluster, b"appended")
        describe = ("topics", "--bootstrap-server", cluster.bootstrap, "--describe", "--under-replicated-partitions")
        until(lambda: not run(*describe).stdout.strip(), "all replicas are in sync")
        run("verify", "--bootstrap-server", cluster.bootstrap)
        cluster.kill_and_restart(60)
        self.assertEqual(old_messages.observe(cluster, FIRST_TIMESTAMP)[0][:-1], records)

    def assert_only_a_confirmed_conversion_changes_files(self, node):
        directory = node.properties["log.dirs"]
        before = fingerprint(directory)
        for command in ("server-start", node.config), ("migrate", "check", "--config", node.config):
            rejected = run(*command, check=False)
            self.assertNotEqual(rejected.returncode, 0)
            self.assertIn("martlet storage convert-message-format", rejected.stdout + rejected.stderr)
        self.assertIn("2 messages in 1 segments", convert(node, "--dry-run").stdout)
        self.assertIn("Add --yes", convert(node, check=False).stderr)
        self.assertEqual(fingerprint(directory), before)

        oldest = segments(node)[0]
        intact = oldest.read_bytes()
        oldest.write_bytes(intact[:40] + bytes([intact[40] ^ 1]) + intact[41:])
        before = fingerprint(directory)
        failed = convert(node, "--yes", "--partition", f"{TOPIC}-0", check=False)
        self.assertEqual(failed.returncode, 1)
        self.assertIn(f"{oldest}: at byte 0, the message fails its CRC check", failed.stderr)
        self.assertEqual(fingerprint(directory), before)
        oldest.write_bytes(intact)
        os.utime(oldest, (MODIFIED_AT, MODIFIED_AT))
