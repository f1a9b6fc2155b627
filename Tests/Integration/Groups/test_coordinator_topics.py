"""Tests that groups keep their offsets when an operator tries to change the partition count of the offsets topic."""

import unittest

from support.clients.raw_client import RawClient, commit_fields, until
from support.cluster import Cluster, run

GROUPS = [f"service-{number}" for number in range(10)]


class OffsetsTopicPartitionCount(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, offsets_topic_num_partitions=5)).start()
        with RawClient(self.cluster.port(1)) as client:
            client.create_topic("orders")
            client.call("FindCoordinator", 0, Key=GROUPS[0])

            def commits(group):
                response = client.call("OffsetCommit", 7, **commit_fields(group, "orders", {0: 7}))
                return response["Topics"][0]["Partitions"][0]["ErrorCode"] == 0

            until(lambda: all(map(commits, GROUPS)), "the offsets are committed")

    def assert_groups_have_their_offsets(self):
        with RawClient(self.cluster.port(1)) as client:

            def fetch(group):
                response = client.call(
                    "OffsetFetch", 5, GroupId=group, Topics=[{"Name": "orders", "PartitionIndexes": [0]}]
                )
                return response["ErrorCode"] == 0 and response["Topics"][0]["Partitions"][0]

            offsets = [until(lambda group=group: fetch(group), "the group is loaded") for group in GROUPS]
        self.assertEqual([offset["CommittedOffset"] for offset in offsets], [7] * len(GROUPS))

    def test_a_pattern_that_matches_all_topics_adds_no_partitions_to_the_offsets_topic(self):
        arguments = "--bootstrap-server", self.cluster.bootstrap, "--alter", "--topic", ".*", "--partitions", "6"
        rejected = run("topics", *arguments, check=False)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("Partitions cannot be added to __consumer_offsets", rejected.stdout + rejected.stderr)
        self.assert_groups_have_their_offsets()

    def test_the_existing_topic_takes_precedence_over_offsets_topic_num_partitions(self):
        self.cluster.nodes[1].write_config(offsets_topic_num_partitions=6)
        self.cluster.kill_and_restart()
        self.assert_groups_have_their_offsets()
