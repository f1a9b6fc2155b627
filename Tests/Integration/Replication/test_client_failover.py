"""Regression tests for failover as clients and operators see it. client_failover.py measures the exact times."""

import time
import unittest

from support.checker import longest_gap
from support.clients import client_failover
from support.cluster import Cluster
from support.log_format import offending_lines

# Shorter than every client's request timeout, so a client meets it only if the brokers redirect it.
REDIRECTED = 20


class ProducersFindTheNewLeader(unittest.TestCase):
    def assert_recovers(self, fault, client):
        if reason := client_failover.missing_prerequisite(fault, client):
            self.skipTest(reason)
        result = client_failover.trial(fault, client)
        print(f"\n{fault}, {client}: {result}")
        self.assertLess(result["gap"], REDIRECTED)
        self.assertEqual(result["errors"], [])

    def test_librdkafka_fails_over_from_a_frozen_leader(self):
        self.assert_recovers("freeze", "librdkafka")

    def test_idempotent_librdkafka_fails_over_from_a_network_partitioned_leader(self):
        self.assert_recovers("cut", "librdkafka-idempotent")

    def test_java_producer_fails_over_from_a_network_partitioned_leader(self):
        self.assert_recovers("cut", "java")


class BrokersDuringAFailure(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()

    def lines(self, number, event=""):
        with open(self.cluster.nodes[number].log) as log:
            return [line for line in log if f" {event}" in line]

    def wait_for_line(self, number, event, text=""):
        deadline = time.monotonic() + 60
        while not (found := [line for line in self.lines(number, event) if text in line]):
            self.assertLess(time.monotonic(), deadline, self.cluster.nodes[number].tail())
            time.sleep(0.1)
        return found[-1]

    def test_broker_logs_leader_changes_and_then_the_loss_of_quorum(self):
        self.cluster.create_topic("orders", 60, 3)
        survivor = self.cluster.controller()
        first, second = (number for number in self.cluster.nodes if number != survivor)
        self.cluster.nodes[first].kill()
        moved = self.wait_for_line(survivor, "leadersMoved", f"from={first} ")
        self.assertRegex(moved, r'partitions=\d+ moves="(orders-\d+ to \d(, )?){10} and \d+ more"')
        before = len(self.lines(survivor))
        self.cluster.nodes[second].kill()
        lost = self.wait_for_line(survivor, "quorumUnavailable", f"do not respond: {first}, {second}.")
        self.assertIn(f"start or resume nodes {first}, {second}", lost)
        # The node starts a pre-vote about twice a second during this time.
        time.sleep(3)
        outage = [line.split(" ", 1)[1] for line in self.lines(survivor)[before:] if " quorum" in line]
        self.assertEqual(len(outage), len(set(outage)), "".join(outage))
        self.assertNotIn("another leader", "".join(self.lines(survivor)))
        self.cluster.nodes[first].start()
        self.wait_for_line(survivor, "quorumAvailable")


class Harness(unittest.TestCase):
    def test_longest_gap_between_acks_includes_an_outage_that_lasts_until_the_end_of_the_test(self):
        self.assertEqual(longest_gap([1, 11, 14], since=10, until=15), 3)
        self.assertEqual(longest_gap([1, 11], since=10, until=70), 59)

    def test_log_format_check_detects_swift_type_names_and_floats(self):
        prefix = "2026-01-01T00:00:00.123Z INFO event "
        wrong = [
            prefix + fields
            for fields in (
                "cause=disconnected(Ports.CloseReason.closedByPeer)",
                "cause=_MartletPorts.CloseReason.closedByPeer",
                'took="0.0123 seconds"',
                "ratio=0.5",
                "id=Optional(1)",
            )
        ]
        right = [prefix + fields for fields in ("peer=127.0.0.1:9092", "took=12ms", "file=/data/00000.log")]
        self.assertEqual(offending_lines(wrong + right), wrong)
