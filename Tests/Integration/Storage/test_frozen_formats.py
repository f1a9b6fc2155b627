"""Tests that this version reads the log directories, the bucket and the backups that each released version wrote.

FrozenFormats/record.py records one archive for each version. If a test fails, change the reader and never the archive.
"""

import json
import pathlib
import tarfile
import unittest

from confluent_kafka.admin import AdminClient

from support.cluster import run
from support.cluster_state import TIMEOUT, differences
from support.storage.frozen_formats import (
    ARCHIVES,
    DISCARDED_FILE_EVENTS,
    PASSWORD,
    USER,
    new_cluster,
    read_contents,
    records,
    sasl_address,
    tool,
)
from support.storage.set_aside import entries, exported, restart, write

# The bucket's owner object has the port of the node that wrote the archive, and the test's node may have another port.
MOVED_NODE = "remoteLogOperationFailed operation=confirmOwner .* has no broker at this broker's address"
DISCARDED_FILES = f"{DISCARDED_FILE_EVENTS}| ERROR (?!{MOVED_NODE})"


class FrozenFormats(unittest.TestCase):
    maxDiff = None

    def for_each_version(self, check):
        """Calls `check` with a stopped node, the directory of an extracted archive, and the expected data."""
        archives = sorted(ARCHIVES.glob("*.tar.xz"))
        self.assertTrue(archives)
        for archive in archives:
            with self.subTest(archive.name), new_cluster() as cluster:
                files = pathlib.Path(cluster.directory, "archive")
                with tarfile.open(archive) as contents:
                    contents.extractall(files)
                check(cluster, files, json.loads((files / "expected.json").read_text()))

    def check_node(self, cluster, files, contents, deleted):
        node = cluster.nodes[1]
        for name in "data", "bucket":
            (files / name).rename(pathlib.Path(node.directory, name))
        restart(node)
        self.assertEqual(differences(contents, read_contents(cluster)), [])
        login = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USER, "sasl.password": PASSWORD}
        user = AdminClient({"bootstrap.servers": sasl_address(cluster), "security.protocol": "SASL_PLAINTEXT", **login})
        self.assertEqual(list(user.list_topics(timeout=TIMEOUT).topics), ["orders"])
        del user
        (entry,) = entries(node, "stray")
        self.assertEqual((entry["endOffset"], exported(node, entry)), (3, [0, 1, 2]))
        (mirror,) = json.loads(tool(cluster, "cluster-mirrors", "--describe", "--json"))["mirrors"]
        (topic,) = mirror["topics"]
        self.assertEqual(
            (mirror["name"], topic["name"], topic["state"], topic["partitions"][0]["cutOffset"]),
            ("old-site", "mirrored", "STOPPED", 3),
        )
        tool(cluster, "topics", "--undelete", "--topic", "deleted")
        self.assertEqual(records(cluster, "deleted"), deleted)
        write(cluster.bootstrap, "orders", [100])
        self.assertEqual(records(cluster, "orders")[:-1], contents["orders"])
        self.assertNotRegex(node.tail(100_000), DISCARDED_FILES)

    def check_backup(self, cluster, location, contents, *flags):
        source = "--from", f"file://{location}", *flags
        run("backup", "verify", *source)
        node = cluster.nodes[1]
        pathlib.Path(node.directory, "bucket").mkdir()
        run("restore", *source, "-c", node.config)
        restart(node)
        self.assertEqual(differences(contents, read_contents(cluster)), [])

    def test_a_node_serves_a_directory_that_was_stopped_cleanly(self):
        def check(cluster, files, expected):
            self.check_node(cluster, files / "stopped", expected["contents"], expected["deleted"])

        self.for_each_version(check)

    def test_a_node_replays_the_journal_of_a_directory_that_was_killed(self):
        def check(cluster, files, expected):
            contents = {**expected["contents"], "orders": expected["orders after kill"]}
            self.check_node(cluster, files / "killed", contents, expected["deleted"])

        self.for_each_version(check)

    def test_a_backup_is_verified_and_restored(self):
        def check(cluster, files, expected):
            self.check_backup(cluster, files / "plain", expected["contents"])

        self.for_each_version(check)

    def test_an_encrypted_backup_is_verified_and_restored(self):
        def check(cluster, files, expected):
            key = str(files / "backup.key")
            self.check_backup(cluster, files / "encrypted", expected["contents"], "--key-file", key)

        self.for_each_version(check)
