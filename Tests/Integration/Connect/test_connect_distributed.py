"""Tests a cluster of Connect workers: forwarding, rebalancing, failover and exactly-once sources."""

import unittest

from support.connect.distributed import DistributedWorkerScenarios


class DistributedWorkerTests(DistributedWorkerScenarios, unittest.TestCase):
    """Runs the scenarios with Martlet as the broker."""
