"""Kills, pauses and restarts nodes under load. No acknowledged record may be lost, and writes must resume in time.

Recovery times are printed. The only assertion on them is a generous timeout that distinguishes slow recovery from none.
The failover times are in docs/performance.md, and `client_failover.py` measures them.
"""

import os
import time
import unittest

from support.checker import Load, check
from support.cluster import Cluster

# Writes that have not resumed after this many seconds count as stuck.
WAIT_LIMIT = 20
KEEP = bool(os.environ.get("MARTLET_TEST_KEEP"))


class Failover(unittest.TestCase):
    partitions = 6

    def setUp(self):
        self.cluster = Cluster(3, keep=KEEP)
        self.cluster.start()
        self.addCleanup(self.cluster.stop)
        self.cluster.create_topic("orders", self.partitions, 3)
        self.load = Load(self.cluster.bootstrap, "orders", self.partitions).start()
        self.addCleanup(self.load.abandon)
        self.load.wait_acknowledged(500)

    def finish(self, since):
        """Waits for writes to resume, stops the workload, and checks the log against the acknowledged records."""
        self.load.wait_acknowledged(1000, WAIT_LIMIT)
        self.load.wait_each_partition(WAIT_LIMIT)
        gap = self.load.longest_gap(since)
        self.load.stop()
        self.assertEqual(self.load.failed, [])
        counts = check(self.cluster.bootstrap, [self.load])
        print(f"\n{self.id().split('.')[-1]}: longest gap {gap:.3f} s, {dict(counts)}")
        self.assertLess(gap, WAIT_LIMIT)

    def inject_fault(self, number, action):
        since = time.monotonic()
        action(self.cluster.nodes[number])
        return since

    def test_no_acknowledged_record_is_lost_when_a_partition_leader_is_killed(self):
        controller = self.cluster.controller()
        victim = next(n for n in self.cluster.nodes if n != controller)
        since = self.inject_fault(victim, lambda node: node.kill())
        self.load.wait_acknowledged(1000, WAIT_LIMIT)
        self.load.wait_each_partition(WAIT_LIMIT)
        self.cluster.nodes[victim].start()
        self.cluster.nodes[victim].wait_ready()
        self.finish(since)

    def test_no_acknowledged_record_is_lost_when_the_active_controller_is_killed(self):
        victim = self.cluster.controller()
        since = self.inject_fault(victim, lambda node: node.kill())
        self.load.wait_acknowledged(1000, WAIT_LIMIT)
        self.load.wait_each_partition(WAIT_LIMIT)
        self.cluster.nodes[victim].start()
        self.cluster.nodes[victim].wait_ready()
        self.finish(since)

    def test_no_acknowledged_record_is_lost_when_a_leader_is_paused(self):
        controller = self.cluster.controller()
        victim = next(n for n in self.cluster.nodes if n != controller)
        since = self.inject_fault(victim, lambda node: node.pause())
        self.load.wait_acknowledged(1000, WAIT_LIMIT)
        self.load.wait_each_partition(WAIT_LIMIT)
        self.cluster.nodes[victim].resume()
        self.finish(since)

    def test_no_acknowledged_record_is_lost_when_the_active_controller_is_paused(self):
        victim = self.cluster.controller()
        since = self.inject_fault(victim, lambda node: node.pause())
        self.load.wait_acknowledged(1000, WAIT_LIMIT)
        self.load.wait_each_partition(WAIT_LIMIT)
        self.cluster.nodes[victim].resume()
        self.finish(since)

    def test_no_acknowledged_record_is_lost_when_all_nodes_are_killed_at_once(self):
        since = time.monotonic()
        self.cluster.kill_and_restart()
        self.finish(since)

    def test_no_acknowledged_record_is_lost_during_a_rolling_restart(self):
        since = time.monotonic()
        for node in self.cluster.nodes.values():
            self.assertEqual(node.terminate(), 0)
            self.load.wait_acknowledged(500, WAIT_LIMIT)
            node.start()
            node.wait_ready()
            self.load.wait_acknowledged(500, WAIT_LIMIT)
        self.finish(since)

    def test_no_acknowledged_record_is_lost_when_nodes_are_killed_one_after_another(self):
        since = time.monotonic()
        for _ in range(2):
            for node in self.cluster.nodes.values():
                node.kill()
                self.load.wait_acknowledged(300, WAIT_LIMIT)
                node.start()
                node.wait_ready()
        self.finish(since)
