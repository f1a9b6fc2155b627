"""Tests that a tool which works on many groups or topics sends few requests."""

import collections
import json
import os
import re
import unittest

from support.clients.raw_client import RawClient, batch, commit_fields, record, until
from support.clients.schemas import error_codes
from support.cluster import Cluster, run
from support.console.console_data import SINGLE_NODE

# More groups than one request has.
GROUPS = [f"group-{number:03}" for number in range(120)]
RECORDS = 200
REQUESTS = re.compile(r'(?m)^kafka_network_requestmetrics_requests_total\{request="(\w+)".*\} (\S+)')


class RequestCounts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, log_flush_before_ack="false", **SINGLE_NODE))
        cls.cluster.start(timeout=120)
        cls.client = cls.enterClassContext(RawClient(cls.cluster.port(1), timeout=60))
        cls.client.create_topic("input")
        records = b"".join(record(b"value", offset_delta=number) for number in range(RECORDS))
        cls.client.produce("input", [(0, batch(records, RECORDS))])

    def requests(self):
        counts = collections.Counter()
        for api, count in REQUESTS.findall(self.cluster.nodes[1].metrics()):
            counts[api] += int(float(count))
        return counts

    def tool(self, name, *arguments, check=True):
        """Returns the tool's output, and the number of requests of each API that the node has received meanwhile."""
        before = self.requests()
        output = run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check).stdout
        return output, self.requests() - before

    def call_until_successful(self, api, version, **fields):
        until(lambda: not error_codes(self.client.call(api, version, **fields)), f"{api} succeeds")

    def test_consumer_groups_are_described_reset_and_deleted_in_batches(self):
        self.call_until_successful("FindCoordinator", 4, CoordinatorKeys=GROUPS)
        for offset, group in enumerate(GROUPS):
            self.call_until_successful("OffsetCommit", 8, **commit_fields(group, "input", {0: offset}))
        output, requests = self.tool("consumer-groups", "--describe", "--all-groups")
        rows = [line.split()[:6] for line in output.splitlines() if line.startswith("group-")]
        expected = [[group, "input", "0", str(n), str(RECORDS), str(RECORDS - n)] for n, group in enumerate(GROUPS)]
        self.assertEqual(rows, expected)
        for api in "DescribeGroups", "OffsetFetch", "ListOffsets", "FindCoordinator":
            self.assertIn(requests[api], range(1, 15), api)

        reset = "--reset-offsets", "--all-groups", "--topic=input", "--shift-by=100", "--export"
        output, requests = self.tool("consumer-groups", *reset)
        expected = [f"{group},input,0,{min(n + 100, RECORDS)}" for n, group in enumerate(GROUPS)]
        self.assertEqual([line for line in output.splitlines() if line.startswith("group-")], expected)
        for api in "DescribeGroups", "OffsetFetch", "ListOffsets", "FindCoordinator", "Metadata":
            self.assertIn(requests[api], range(1, 15), api)

        selection = [f"--group={group}" for group in [*GROUPS, "absent"]]
        output, requests = self.tool("consumer-groups", "--delete", *selection, check=False)
        self.assertIn("* Group 'absent' could not be deleted", output)
        self.assertIn(", ".join(f"'{group}'" for group in GROUPS), output)
        self.assertLessEqual(requests["DeleteGroups"], 3)
        self.assertEqual(self.tool("consumer-groups", "--list")[0], "")

    def test_share_groups_are_described_in_one_batch_beside_an_unknown_group(self):
        groups = [f"shared-{number}" for number in range(10)]
        self.call_until_successful("FindCoordinator", 4, CoordinatorKeys=groups)
        for group in groups:
            member = dict(GroupId=group, MemberId=f"member-of-{group}", SubscribedTopicNames=["input"])
            self.call_until_successful("ShareGroupHeartbeat", 1, **member)
        selection = [f"--group={group}" for group in [*groups, "absent"]]
        output, requests = self.tool("share-groups", "--describe", "--members", *selection, check=False)
        self.assertIn("Share group 'absent' does not exist.", output)
        members = [line.split()[:2] for line in output.splitlines() if line.startswith("shared-")]
        self.assertEqual(members, [[group, f"member-of-{group}"] for group in groups])
        self.assertEqual(requests["ShareGroupDescribe"], 2)

    def test_a_reassignment_clears_the_throttles_of_all_topics_with_one_request(self):
        topics = [f"moved-{number}" for number in range(10)]
        for topic in topics:
            self.client.create_topic(topic, leader_replication_throttled_replicas="0:1")
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [dict(topic=t, partition=0, replicas=[1]) for t in topics]}, file)
        _, requests = self.tool("reassign-partitions", "--verify", "--reassignment-json-file", plan)
        # One request is for the broker's throttle, and the node also counts each request that it has forwarded.
        self.assertLessEqual(requests["IncrementalAlterConfigs"], 4)
        until(lambda: "throttled" not in self.tool("topics", "--describe")[0], "the throttles are cleared")

    def test_topics_get_partitions_with_one_request_although_one_of_them_has_too_many(self):
        for number in range(10):
            self.client.create_topic(f"grown-{number}", partitions=1 if number else 3)
        _, requests = self.tool("topics", "--alter", "--topic", "grown-.*", "--partitions", "2", check=False)
        self.assertLessEqual(requests["CreatePartitions"], 2)
        described = "topics", "--describe", "--topic", "grown-.*"
        until(lambda: self.tool(*described)[0].count("PartitionCount: 2") == 9, "the other topics have grown")
