"""Tests how DescribeConfigs reports the replication throttles of a broker."""

import unittest

import pytest

from support.cluster import Cluster, run

pytestmark = pytest.mark.core


class Throttles(unittest.TestCase):
    def test_a_throttle_is_described_only_while_it_is_set(self):
        with Cluster(1) as cluster:
            cluster.start()
            command = ["configs", "--bootstrap-server", cluster.bootstrap, "--broker", "1"]
            self.assertNotIn("throttled.rate", run(*command, "--describe", "--all").stdout)
            run(*command, "--alter", "--add-config", "leader.replication.throttled.rate=1000")
            self.assertIn("leader.replication.throttled.rate=1000", run(*command, "--describe", "--all").stdout)
