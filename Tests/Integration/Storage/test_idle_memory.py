"""Tests that a node returns the memory of its in-memory tails to the kernel when it has become idle."""

import pathlib
import re
import unittest

from confluent_kafka import Producer

from support.cluster import Cluster, run
from support.connect.databases import eventually

PARTITIONS = 200


def anonymous_bytes(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) << 10


class IdleMemory(unittest.TestCase):
    def test_an_idle_node_returns_the_memory_of_a_burst_of_small_batches(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        cluster.start(90)
        (node,) = cluster.nodes.values()
        topic = ["--topic", "orders", "--partitions", str(PARTITIONS)]
        run("topics", "--bootstrap-server", cluster.bootstrap, "--create", *topic)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "linger.ms": 0, "log_level": 0})
        errors = []

        def write_to_each_partition():
            for partition in range(PARTITIONS):
                producer.produce(
                    "orders", b"x" * 8000, partition=partition, on_delivery=lambda error, _: errors.append(error)
                )
            self.assertEqual(producer.flush(120), 0)

        write_to_each_partition()
        node.wait_for_write_back()
        limit = anonymous_bytes(node) + (16 << 20)
        for _ in range(40):
            write_to_each_partition()
        self.assertFalse(any(errors))
        eventually(lambda: anonymous_bytes(node) < limit, "the node to return the memory of its tails", 60)
