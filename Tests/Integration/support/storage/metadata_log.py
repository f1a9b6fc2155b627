"""Appends records to the metadata log of a stopped node, and provides a base class for tests that do so."""

import hashlib
import json
import os
import struct
import subprocess
import unittest

from support.clients.raw_client import batch, record
from support.cluster import BINARY, Cluster, decode_binary_at, run

TOPIC, REMOVE_TOPIC, CONFIG, FEATURE_LEVEL, ZK_MIGRATION = 2, 9, 4, 12, 21


def fingerprint(directory):
    """Returns the modification time of each file and directory in a tree, and the SHA-256 hash of each file."""
    found = {}
    for parent, _, names in os.walk(directory):
        found[parent] = os.stat(parent).st_mtime_ns
        for path in (os.path.join(parent, name) for name in names):
            with open(path, "rb") as file:
                found[path] = (os.stat(path).st_mtime_ns, hashlib.sha256(file.read()).hexdigest())
    return found


def metadata_record(kind, body, version=0):
    return record(bytes([1, kind, version]) + body + b"\0")


def read_batches(path):
    """Returns the complete batches of a segment or snapshot."""
    with open(path, "rb") as file:
        data = file.read()
    batches = []
    while len(data) >= 61 and 61 <= (size := 12 + decode_binary_at(">i", data, 8)[0]) <= len(data):
        batches.append(data[:size])
        data = data[size:]
    return batches


def append(path, *records, attributes=0, tail=b""):
    """Appends one batch per record to a segment, with the next offsets and the last epoch, and then `tail`."""
    batches = read_batches(path)
    for one in records:
        last = batches[-1]
        offset = decode_binary_at(">q", last, 0)[0] + decode_binary_at(">i", last, 23)[0] + 1
        built = batch(one, 1, attributes)
        batches.append(struct.pack(">q", offset) + built[8:12] + last[12:16] + built[16:])
    with open(path, "wb") as file:
        file.write(b"".join(batches) + tail)


class NodeCase(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1, offsets_topic_num_partitions=1)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.data = self.node.properties["log.dirs"]

    def assert_rejected(self, *words, is_predicted=True):
        """`is_predicted` is false if `migrate check` needs the running cluster to find the cause."""
        before = fingerprint(self.data)
        if is_predicted:
            checked = run("migrate", "check", "--json", "--config", self.node.config, check=False)
            self.assertEqual(checked.returncode, 3, checked.stdout + checked.stderr)
            # The check `journal` fails for every node that was killed.
            errors = {
                found["check"] for found in json.loads(checked.stdout)["findings"] if found["severity"] == "error"
            }
            self.assertTrue(errors - {"journal"}, checked.stdout)
        done = subprocess.run([BINARY, "server-start", self.node.config], capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 1, done.stderr)
        for word in (*words, "No file was changed."):
            self.assertIn(word, done.stderr)
        self.assertEqual(fingerprint(self.data), before)

    def assert_starts(self):
        self.node.start()
        self.node.wait_ready(60)
