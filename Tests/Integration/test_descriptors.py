"""A node that may open few files: one for each log is enough, and connections do not take what logs need."""

import contextlib
import os
import socket
import time
import unittest

from confluent_kafka import Producer

from checker import read_all
from cluster import Cluster, many_descriptors

PARTITIONS = 300
DESCRIPTORS = PARTITIONS + 150


class Descriptors(unittest.TestCase):
    def start(self, descriptors=DESCRIPTORS, **properties):
        self.cluster = Cluster(1, **properties)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.limit(descriptors)
        self.cluster.start()
        self.cluster.create_topic("many", PARTITIONS, 1)
        self.producer = Producer({
            "bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True, "message.timeout.ms": 30_000,
            "log_level": 0})
        self.addCleanup(delattr, self, "producer")
        self.write(b"first")

    def limit(self, descriptors):
        self.node.prefix = ["prlimit", f"--nofile={descriptors}"]

    def write(self, value):
        """One record to each partition."""
        producer = self.producer
        outcomes = []
        for partition in range(PARTITIONS):
            producer.produce("many", value, partition=partition, on_delivery=lambda error, _: outcomes.append(error))
        producer.flush(60)
        self.assertEqual(set(outcomes), {None}, self.node.tail())
        self.assertEqual(len(outcomes), PARTITIONS)

    def has_both(self):
        for partition in (0, PARTITIONS - 1):
            found = read_all(self.cluster.bootstrap, "many", partition)
            self.assertEqual([value for _, value in found], [b"first", b"second"])

    def restart(self):
        self.node.start()
        self.node.wait_ready()

    def wait_for_checkpoint(self, offset):
        deadline = time.monotonic() + 60
        while self.recovery_points(offset) < PARTITIONS:
            self.assertTrue(self.node.is_ready() and time.monotonic() < deadline, self.node.tail())
            time.sleep(0.05)

    def recovery_points(self, offset):
        """How many logs the checkpoint file knows to be synced up to there."""
        path = os.path.join(self.node.properties["log.dirs"], "recovery-point-offset-checkpoint")
        if not os.path.exists(path):
            return 0
        with open(path) as file:
            return sum(line.split()[::2] == ["many", str(offset)] for line in file)

    def test_it_comes_back_after_a_kill(self):
        self.start()
        self.node.kill()
        self.restart()
        self.write(b"second")
        self.has_both()

    def test_it_comes_back_after_an_orderly_stop(self):
        # Hundreds of logs are closed together, each with its indexes.
        self.start(descriptors=2_000)
        self.assertEqual(self.node.terminate(), 0)
        self.limit(DESCRIPTORS)
        self.restart()
        self.write(b"second")
        self.has_both()

    def test_logs_that_were_never_synced_get_their_checkpoint(self):
        self.start(log_flush_before_ack="false", log_flush_offset_checkpoint_interval_ms=1000)
        self.wait_for_checkpoint(1)
        self.write(b"second")
        self.has_both()

    def test_a_flood_of_connections_harms_no_log_and_no_client_that_is_there(self):
        # Logs that rest let go of their files, and want them back during the flood.
        self.start(descriptors=8 * DESCRIPTORS, log_flush_offset_checkpoint_interval_ms=1000)
        with many_descriptors(), contextlib.ExitStack() as flood:
            for _ in range(8 * DESCRIPTORS):
                last = flood.enter_context(socket.create_connection(("127.0.0.1", self.node.port), timeout=30))
            self.assertEqual(last.recv(1), b"")
            self.wait_for_checkpoint(1)
            self.write(b"second")
            self.wait_for_checkpoint(2)
        self.has_both()
        self.assertIn("raise the process's limit", self.node.tail(1000))


if __name__ == "__main__":
    unittest.main()
