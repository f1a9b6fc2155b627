"""Tests one node with 20,000 partitions. The benchmark measures time and memory at a similar size."""

import subprocess
import tempfile
import unittest
import unittest.mock

from support.clients.raw_client import RawClient, batch, record, until
from support.cluster import Cluster

TOPICS = [f"many-{number}" for number in range(20)]
PARTITIONS = range(1_000)
TIMEOUT = 300
# A batch header has 61 bytes.
FIRST_RECORD = 61


def record_of(topic, partition):
    return record(f"{topic}/{partition}".encode())


class ManyPartitions(unittest.TestCase):
    def setUp(self):
        """Puts the cluster's files in memory. Deleting them from a disk takes minutes and delays other tests."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        mount = ["mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", directory]
        if subprocess.run(mount, capture_output=True).returncode != 0:
            self.skipTest("Mounting a tmpfs needs CAP_SYS_ADMIN.")
        self.addCleanup(subprocess.run, ["umount", "--lazy", directory], check=True)
        self.enterContext(unittest.mock.patch.object(tempfile, "tempdir", directory))

    def fetch(self, client, topic):
        """Returns the encoded records of each partition, or None while any partition reports an error or is empty.

        After a kill, the high watermark advances only when the broker has synced the recovered records.
        """
        wanted = [{"Partition": number, "FetchOffset": 0, "PartitionMaxBytes": 1024} for number in PARTITIONS]
        partitions = client.call("Fetch", 4, Topics=[{"Topic": topic, "Partitions": wanted}])["Responses"][0][
            "Partitions"
        ]
        if any(partition["ErrorCode"] or not partition["Records"] for partition in partitions):
            return None
        return {partition["PartitionIndex"]: partition["Records"][FIRST_RECORD:] for partition in partitions}

    def test_each_of_20_000_partitions_accepts_a_record_and_returns_it_after_the_node_is_killed(self):
        cluster = self.enterContext(Cluster(1)).start(TIMEOUT)
        with RawClient(cluster.port(1), timeout=TIMEOUT) as client:
            for topic in TOPICS:
                client.create_topic(topic, len(PARTITIONS))
                results = client.produce(topic, [(number, batch(record_of(topic, number), 1)) for number in PARTITIONS])
                self.assertEqual([result["ErrorCode"] for result in results], [0] * len(PARTITIONS), topic)

        cluster.kill_and_restart(TIMEOUT)
        with RawClient(cluster.port(1), timeout=TIMEOUT) as client:
            for topic in TOPICS:
                stored = until(lambda: self.fetch(client, topic), f"every partition of {topic} has a record", TIMEOUT)
                self.assertEqual(stored, {number: record_of(topic, number) for number in PARTITIONS})
