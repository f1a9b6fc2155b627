"""Tests the responses to consumer group requests that client libraries do not usually send."""

import time
import unittest

import pytest

from support.clients.raw_client import RawClient
from support.clients.raw_request_case import NONE, UNSUPPORTED_VERSION, RawRequestCase
from support.cluster import Cluster, run

pytestmark = pytest.mark.core

INCONSISTENT_GROUP_PROTOCOL, MEMBER_ID_REQUIRED = 23, 79


class ConsumerGroupRequests(RawRequestCase):
    def join_consumer_member(self, **subscription):
        fields = {"GroupId": self.name, "MemberId": "member", "RebalanceTimeoutMs": 60_000, "TopicPartitions": []}
        reply = self.ask("ConsumerGroupHeartbeat", 1, **fields, **subscription)
        self.assertEqual(reply["ErrorCode"], NONE, reply)

    def test_member_joins_with_only_an_empty_regular_expression(self):
        self.join_consumer_member(SubscribedTopicRegex="")

    def test_member_without_a_regular_expression_is_described_with_an_empty_string(self):
        self.join_consumer_member(SubscribedTopicNames=["orders"])
        (group,) = self.ask("ConsumerGroupDescribe", 1, GroupIds=[self.name])["Groups"]
        self.assertEqual([member["SubscribedTopicRegex"] for member in group["Members"]], [""])

    def test_classic_member_receives_its_id_before_its_subscription_is_decoded(self):
        self.join_consumer_member(SubscribedTopicNames=["orders"])
        fields = {
            "GroupId": self.name,
            "SessionTimeoutMs": 30_000,
            "RebalanceTimeoutMs": 30_000,
            "ProtocolType": "consumer",
            "Protocols": [{"Name": "range", "Metadata": b""}],
        }
        first = self.ask("JoinGroup", 9, **fields)
        second = self.ask("JoinGroup", 9, **fields, MemberId=first["MemberId"])
        self.assertEqual((first["ErrorCode"], second["ErrorCode"]), (MEMBER_ID_REQUIRED, INCONSISTENT_GROUP_PROTOCOL))


class DisabledConsumerProtocol(unittest.TestCase):
    def assert_describe_is_unsupported(self, cluster):
        def error():
            with RawClient(cluster.port(1)) as connection:
                return connection.call("ConsumerGroupDescribe", 1, GroupIds=["group"])["Groups"][0]["ErrorCode"]

        deadline = time.monotonic() + 20
        while (found := error()) != UNSUPPORTED_VERSION:
            self.assertLess(time.monotonic(), deadline, f"The last error code was {found}.")
            time.sleep(0.05)

    def start(self, **properties):
        cluster = Cluster(1, **properties)
        self.addCleanup(cluster.stop)
        cluster.start()
        return cluster

    def test_describe_is_unsupported_if_the_rebalance_protocols_omit_consumer(self):
        self.assert_describe_is_unsupported(self.start(group_coordinator_rebalance_protocols="classic"))

    def test_describe_is_unsupported_after_a_downgrade_of_group_version(self):
        cluster = self.start()
        run("features", "--bootstrap-server", cluster.bootstrap, "downgrade", "--feature", "group.version=0")
        self.assert_describe_is_unsupported(cluster)
