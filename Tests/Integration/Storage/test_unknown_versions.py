"""Tests that a node loses no records because of a file that is damaged or that a newer version wrote."""

import json
import pathlib
import shutil
import struct
import tarfile
import unittest

from support.clients.raw_client import crc32c
from support.storage.frozen_formats import ARCHIVES, new_cluster, records, tool
from support.storage.set_aside import STORE, entries, restart, wait

OTHER_TOPIC_ID = "SetAsideSetAsideSetAsA"


def with_journal_version(journal, version):
    """Returns the bytes of a journal with another format version in both copies of its header."""
    changed = bytearray(journal)
    for start in 0, 512:
        changed[start + 12] = version
        struct.pack_into(">I", changed, start, crc32c(bytes(changed[start + 4 : start + 512])))
    return changed


class UnknownVersions(unittest.TestCase):
    def begin(self, state):
        """Gives a stopped node the files that version 0.1.0 left in the state `stopped` or `killed`."""
        self.cluster = new_cluster()
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        files = pathlib.Path(self.cluster.directory, "archive")
        with tarfile.open(ARCHIVES / "0.1.0.tar.xz") as contents:
            contents.extractall(files)
        for name in "data", "bucket":
            (files / state / name).rename(pathlib.Path(self.node.directory, name))
        self.expected = json.loads((files / "expected.json").read_text())
        self.data = pathlib.Path(self.node.directory, "data")
        (self.entry,) = (self.data / STORE).glob("*-deleted-topic-*")

    def copy_entry(self, time_ms):
        return shutil.copytree(self.entry, self.entry.with_name(f"{time_ms}-{self.entry.name.partition('-')[2]}"))

    def start_and_wait_for_sweep(self):
        """Starts the node with an additional log of an unknown topic, which is the last log that a sweep releases."""
        newest = self.copy_entry(int(self.entry.name.partition("-")[0]) + 1)
        (newest / "entry.properties").write_text(f"version=0\ntopic.id={OTHER_TOPIC_ID}\n")
        restart(self.node)
        wait("the first sweep", lambda: not newest.exists())

    def check_undeletion(self, change):
        self.begin("stopped")
        description = self.entry / "entry.properties"
        description.write_text(change(description.read_text()))
        self.start_and_wait_for_sweep()
        self.assertTrue(self.entry.exists())
        tool(self.cluster, "topics", "--undelete", "--topic", "deleted")
        self.assertEqual(records(self.cluster, "deleted"), self.expected["deleted"])

    def test_a_topic_is_undeleted_if_its_entry_properties_has_a_newer_version(self):
        self.check_undeletion(lambda text: text.replace("version=0", "version=1"))

    def test_a_topic_is_undeleted_if_its_entry_properties_is_empty(self):
        self.check_undeletion(lambda text: "")

    def test_deleted_logs_with_unknown_topic_ids_are_kept_until_their_retention_ends(self):
        self.begin("stopped")
        (self.entry / "entry.properties").unlink()
        # An unfinished undeletion leaves the ID of the new topic in partition.metadata.
        metadata = ["", "version: 1\n", f"version: 0\ntopic_id: {OTHER_TOPIC_ID}"]
        copies = [self.copy_entry(time_ms) for time_ms in range(len(metadata))]
        for copy, text in zip(copies, metadata, strict=True):
            (copy / "deleted-0" / "partition.metadata").write_text(text)
        self.start_and_wait_for_sweep()
        self.assertEqual([copy for copy in copies if not copy.exists()], [])
        self.node.terminate()
        self.node.write_config(deleted_topic_retention_ms=86_400_000)
        restart(self.node)
        wait("the release of the expired logs", lambda: not any(copy.exists() for copy in copies))

    def test_following_the_advice_about_a_journal_with_a_newer_version_reports_no_loss(self):
        self.begin("killed")
        journal = self.data / "martlet.journal"
        original = journal.read_bytes()
        journal.write_bytes(with_journal_version(original, 1))
        self.node.start()
        self.assertNotEqual(self.node.process.wait(90), 0)
        self.assertIn(
            "Start the node with that version, stop the node with SIGTERM, and then remove the file", self.node.tail()
        )
        # With the original header, this binary takes the role of the version that wrote the journal.
        journal.write_bytes(original)
        restart(self.node)
        self.assertEqual(self.node.terminate(), 0)
        journal.unlink()
        restart(self.node)
        self.assertEqual(records(self.cluster, "orders"), self.expected["orders after kill"])
        self.assertNotIn("journalIncomplete", self.node.tail(100_000))
        self.assertEqual(entries(self.node, "orders"), [])
