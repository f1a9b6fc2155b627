"""Tests that an operation on one object does not do more work when the node has ten times as many other objects.

The tests count the allocations of a node. A debug build allocates in almost every iteration of a loop, so the count
reveals a loop over all objects. `make bench ONLY=growth` measures the CPU time of the same operations.
"""

import contextlib
import os
import sys
import tempfile
import time
import unittest

from support import ROOT

sys.path.insert(0, os.path.join(ROOT, "Tests", "Bench"))

from growth.comparison import RATIO_MAX, filled_brokers  # noqa: E402
from growth.dimensions import COMMON, DIMENSIONS  # noqa: E402
from operations.table import Operation  # noqa: E402
from programs import build  # noqa: E402
from usage import allocations  # noqa: E402

WINDOWS, STEPS = 4, 4


def wait_for_periodic_work(broker, size):
    yield lambda: time.sleep(1 / STEPS)


OPERATIONS = {each.name: each for each in (*COMMON, Operation("idle", wait_for_periodic_work))}


def counter_path(broker):
    return os.path.join(broker.node.directory, "allocations")


def count_allocations(broker, operation):
    """Returns the smallest count of several windows, because periodic work can only raise the count of a window."""
    counts = []
    with contextlib.contextmanager(operation.prepare)(broker, 1) as step:
        for _ in range(WINDOWS):
            before = allocations(counter_path(broker))
            for _ in range(STEPS):
                step()
            counts.append(allocations(counter_path(broker)) - before)
    return min(counts)


class Growth(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.library = build(directory, "counted.so", "counted.c", "-shared", "-fPIC")

    def preload_counter(self, broker):
        broker.node.prefix = ["env", f"LD_PRELOAD={self.library}", f"MARTLET_ALLOCATIONS={counter_path(broker)}"]

    def assert_constant_work(self, name, size, *common):
        """Checks the operations of the dimension `name`, and the operations of COMMON with the given names."""
        dimension = next(each for each in DIMENSIONS if each.name == name)
        with filled_brokers(dimension, size, self.preload_counter) as brokers:
            for operation in (*dimension.operations, *map(OPERATIONS.__getitem__, common)):
                with self.subTest(operation.name):
                    usual, large = (count_allocations(broker, operation) for broker in brokers)
                    self.assertLessEqual(large, RATIO_MAX * usual)

    def test_requests_for_one_partition_do_not_visit_other_partitions_or_topics(self):
        requests = ("create and delete a topic", "create, write and delete a topic", "DeleteRecords")
        self.assert_constant_work("topics", 300, *requests, "DescribeLogDirs of a partition")

    def test_topic_changes_and_periodic_checks_do_not_visit_other_groups(self):
        self.assert_constant_work("groups", 150, "create and delete a topic", "idle")

    def test_requests_of_a_consumer_do_not_visit_the_other_members(self):
        self.assert_constant_work("members", 50)

    def test_requests_of_a_share_consumer_do_not_visit_the_other_members(self):
        self.assert_constant_work("share members", 50)

    def test_acl_changes_and_authorization_do_not_visit_other_acls(self):
        self.assert_constant_work("ACLs", 300)
