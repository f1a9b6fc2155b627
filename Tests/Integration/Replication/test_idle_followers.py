"""Tests the cost of idle followers' fetch requests on their leaders."""

import os
import re
import time
import unittest

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from support.checker import read_all
from support.cluster import Cluster, run

PARTITIONS = 240


class IdleFollowers(unittest.TestCase):
    def setUp(self):
        # The leader rereads idle partitions every sixth of replica.lag.time.max.ms, which is 20 s here.
        self.cluster = Cluster(3, replica_lag_time_max_ms=120_000)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()

    def total(self, pattern):
        """Returns the sum, over all nodes, of the metric series whose line starts with `pattern`."""
        return sum(
            float(line.split()[-1])
            for node in self.cluster.nodes.values()
            for line in node.metrics().splitlines()
            if re.match(pattern, line)
        )

    def counts(self):
        return (
            self.total("martlet_fetch_partitions_read_total"),
            self.total(r'kafka_network_requestmetrics_requests_total\{.*request="(?i:fetch)"'),
        )

    def wait_for(self, condition, what):
        deadline = time.monotonic() + 60
        while not condition():
            self.assertLess(time.monotonic(), deadline, what)
            time.sleep(0.05)

    def test_leader_does_not_scan_partitions_for_fetches_of_an_idle_follower(self):
        self.cluster.create_topic("many", PARTITIONS, 3)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})

        def is_in_sync():
            found = admin.list_topics("many", timeout=10).topics["many"].partitions
            return len(found) == PARTITIONS and all(len(p.isrs) == 3 for p in found.values())

        self.wait_for(is_in_sync, "not all replicas are in sync")
        # Each partition belongs to two fetch sessions. If sessions did not skip idle partitions, every fetch would read
        # all of its partitions.
        self.wait_for(lambda: self.partitions_read_per_fetch(60) < 1, "fetches still scan partitions")
        # A write to an idle partition is still replicated promptly.
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all", "linger.ms": 0})
        for number in range(3):
            began = time.monotonic()
            producer.produce("many", b"%d" % number, partition=7)
            self.assertEqual(producer.flush(15), 0)
            self.assertLess(time.monotonic() - began, 10)
        self.assertEqual([value for _, value in read_all(self.cluster.bootstrap, "many", 7)], [b"0", b"1", b"2"])
        # DeleteRecords completes only when all followers have the new log start offset.
        began = time.monotonic()
        path = os.path.join(self.cluster.directory, "offsets.json")
        with open(path, "w") as file:
            file.write('{"partitions": [{"topic": "many", "partition": 7, "offset": 2}], "version": 1}')
        response = run("delete-records", "--bootstrap-server", self.cluster.bootstrap, "--offset-json-file", path)
        self.assertIn("low_watermark: 2", response.stdout)
        self.assertLess(time.monotonic() - began, 10)
        self.wait_for(lambda: self.partitions_read_per_fetch(60) < 1, "fetches do not become idle again")

    def partitions_read_per_fetch(self, fetches):
        """Returns the mean number of partitions read per fetch request, over the next `fetches` requests."""
        looks, begun = self.counts()
        self.wait_for(lambda: self.counts()[1] >= begun + fetches, "no follower is fetching")
        now = self.counts()
        return (now[0] - looks) / (now[1] - begun)
