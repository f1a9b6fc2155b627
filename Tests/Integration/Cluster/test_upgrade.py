"""Tests a rolling upgrade and rollback under load, followed by a feature upgrade.

MARTLET_PREVIOUS_BINARY is the build to upgrade from (`make upgrade-drill FROM=…` builds one). If it is unset, both
builds are the same binary, and only metadata.version changes, from 4.2 to 4.3 at the end.
"""

import os
import time
import unittest

from confluent_kafka import Consumer, TopicPartition

from support.checker import Load, check
from support.cluster import BINARY, Cluster, run

PREVIOUS = os.environ.get("MARTLET_PREVIOUS_BINARY", BINARY)
PARTITIONS = 6
OLD_LEVEL, NEW_RELEASE, NEW_LEVEL = "4.2-IV1", "4.3", "4.3-IV0"


class Upgrade(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.stop)
        for node in self.cluster.nodes.values():
            node.binary = PREVIOUS
            run(
                "storage",
                "format",
                "-t",
                self.cluster.cluster_id,
                "-c",
                node.config,
                "--release-version",
                "4.2",
                binary=PREVIOUS,
            )
            node.start()
        for node in self.cluster.nodes.values():
            node.wait_ready()
        self.tool("topics", "--create", "--topic", "load", "--partitions", str(PARTITIONS))

    def tool(self, name, *arguments, binary=BINARY):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, binary=binary).stdout

    def level(self):
        (line,) = (line for line in self.tool("features", "describe").splitlines() if "metadata.version" in line)
        return line.split("FinalizedVersionLevel:")[1].split()[0]

    def wait_until(self, what, condition, limit=60):
        deadline = time.monotonic() + limit
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"not within {limit} s: {what}")
            time.sleep(0.1)

    def is_in_sync(self):
        return self.tool("topics", "--describe", "--under-replicated-partitions").strip() == ""

    def consumer(self):
        return Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "readers"})

    def commit(self, offset):
        consumer = self.consumer()
        consumer.commit(offsets=[TopicPartition("load", 0, offset)], asynchronous=False)
        consumer.close()

    def committed(self):
        consumer = self.consumer()
        (found,) = consumer.committed([TopicPartition("load", 0)], timeout=30)
        consumer.close()
        return found.offset

    def roll(self, binary, load, offset):
        """Restarts every node with `binary`, the active controller last, and checks that committed offsets survive."""
        self.commit(offset)
        active = self.cluster.controller()
        began = time.monotonic()
        for node in sorted(self.cluster.nodes.values(), key=lambda node: node.number == active):
            self.assertEqual(node.terminate(), 0, node.tail())
            # Write several batches to each partition while the node is down.
            load.wait_acknowledged(500)
            node.binary = binary
            node.start()
            node.wait_ready()
            self.wait_until(f"the full ISR with node {node.number}", self.is_in_sync)
        load.wait_acknowledged(500)
        self.assertEqual(self.committed(), offset)
        print(f"longest gap between acknowledged writes: {load.longest_gap(began):.3f} s", flush=True)

    def test_rolling_upgrade_and_rollback_under_load_lose_no_records(self):
        load = Load(self.cluster.bootstrap, "load", PARTITIONS).start()
        self.addCleanup(lambda: load.thread.is_alive() and load.abandon())
        load.wait_acknowledged(1000)
        for offset, binary in enumerate((BINARY, PREVIOUS, BINARY), start=1):
            self.roll(binary, load, offset)
            self.assertEqual(self.level(), OLD_LEVEL)
        upgrade = "features", "--bootstrap-server", self.cluster.bootstrap, "upgrade", "--release-version", NEW_RELEASE
        self.wait_until("the report of every voter", lambda: run(*upgrade, "--dry-run", check=False).returncode == 0)
        run(*upgrade)
        self.assertEqual(self.level(), NEW_LEVEL)
        # Topic creation and node restarts must work at the new metadata.version.
        self.tool("topics", "--create", "--topic", "after", "--partitions", "1")
        self.roll(BINARY, load, offset=4)
        self.assertEqual(self.level(), NEW_LEVEL)
        load.stop()
        self.assertEqual(load.failed, [])
        counts = check(self.cluster.bootstrap, [load])
        self.assertGreater(counts["acknowledged"], 8000)
        self.assertIn("agree", self.tool("verify"))
