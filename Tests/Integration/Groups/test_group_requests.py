"""Tests the responses to consumer group requests that client libraries do not usually send."""

import time
import unittest

from support.clients.raw_client import RawClient, commit_fields, until
from support.clients.raw_request_case import (
    GROUP_DENIED,
    NONE,
    NOT_FOUND,
    TOPIC_DENIED,
    UNSUPPORTED_VERSION,
    RawRequestCase,
)
from support.cluster import PORT_BASE, Cluster, run

INCONSISTENT_GROUP_PROTOCOL, INVALID_GROUP_ID, UNKNOWN_MEMBER_ID, MEMBER_ID_REQUIRED = 23, 24, 25, 79
OFFSET_METADATA_TOO_LARGE, INVALID_SESSION_TIMEOUT, INVALID_REQUEST = 12, 26, 42


class ConsumerGroupRequests(RawRequestCase):
    def join_consumer_member(self, epoch=2, **subscription):
        fields = {"GroupId": self.name, "MemberId": "member", "RebalanceTimeoutMs": 60_000, "TopicPartitions": []}
        reply = self.ask("ConsumerGroupHeartbeat", 1, **fields, **subscription)
        self.assertEqual((reply["ErrorCode"], reply["MemberEpoch"]), (NONE, epoch), reply)

    def test_heartbeat_with_an_instance_id_that_no_member_has_is_rejected(self):
        self.join_consumer_member(SubscribedTopicNames=["orders"])
        fields = {"GroupId": self.name, "MemberId": "member", "MemberEpoch": 2, "InstanceId": "unknown"}
        self.assertEqual(self.ask("ConsumerGroupHeartbeat", 1, **fields)["ErrorCode"], UNKNOWN_MEMBER_ID)

    def test_describe_distinguishes_an_unknown_group_from_a_group_of_another_type(self):
        def error():
            (group,) = self.ask("ShareGroupDescribe", 1, GroupIds=[self.name])["Groups"]
            return group["ErrorCode"], group["ErrorMessage"]

        self.assertEqual(error(), (NOT_FOUND, f"Group {self.name} not found."))
        self.join_consumer_member(SubscribedTopicNames=["orders"])
        self.assertEqual(error(), (NOT_FOUND, f"Group {self.name} is not a share group."))

    def test_a_group_whose_commit_has_failed_is_listed_only_after_the_next_write_of_its_coordinator(self):
        def commit(group, metadata):
            response = client.call("OffsetCommit", 8, **commit_fields(group, "orders", {0: 1}, metadata))
            return response["Topics"][0]["Partitions"][0]["ErrorCode"]

        def groups():
            return sorted(each["GroupId"] for each in client.call("ListGroups", 0)["Groups"])

        options = dict(port_base=PORT_BASE + 10, offsets_topic_num_partitions=1)
        with Cluster(1, **options) as cluster, RawClient(cluster.start().port(1)) as client:
            client.create_topic("orders")
            client.call("FindCoordinator", 0, Key="other")
            until(lambda: commit("other", "") == NONE, "the coordinator is ready")
            self.assertEqual(commit("failed", "x" * 5000), OFFSET_METADATA_TOO_LARGE)
            self.assertEqual(groups(), ["other"])
            self.assertEqual(client.call("DescribeGroups", 0, Groups=["failed"])["Groups"][0]["GroupState"], "Dead")
            self.assertEqual(commit("other", ""), NONE)
            self.assertEqual(groups(), ["failed", "other"])

    def test_describe_rejects_an_empty_group_id(self):
        self.name = ""
        for api in ("ConsumerGroupDescribe", "ShareGroupDescribe", "StreamsGroupDescribe"):
            self.assertEqual(self.ask(api, 1, GroupIds=[""])["Groups"][0]["ErrorCode"], INVALID_GROUP_ID, api)

    def test_every_broker_rejects_an_invalid_request_of_the_classic_protocol(self):
        for node in self.cluster.nodes.values():
            with RawClient(node.port) as client:
                for api in ("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup"):
                    self.assertEqual(client.call(api, 2, GroupId="")["ErrorCode"], INVALID_GROUP_ID, api)
                reply = client.call("JoinGroup", 2, GroupId=self.name, MemberId="member", SessionTimeoutMs=-1)
                self.assertEqual((reply["ErrorCode"], reply["MemberId"]), (INVALID_SESSION_TIMEOUT, "member"))

    def test_a_missing_protocol_in_sync_group_takes_precedence_over_a_denial(self):
        def error(protocol_type):
            fields = dict(GroupId=self.name, ProtocolType=protocol_type, ProtocolName="range")
            return self.ask("SyncGroup", 5, **fields)["ErrorCode"]

        self.place = next(iter(self.cluster.nodes))
        self.deny("Read", "--group", self.name)
        self.until(lambda: error("consumer") == GROUP_DENIED, "the group is denied")
        self.assertEqual(error(None), INCONSISTENT_GROUP_PROTOCOL)

    def test_an_invalid_share_member_id_takes_precedence_over_a_denied_topic(self):
        def error(member):
            fields = dict(GroupId=self.name, MemberId=member, SubscribedTopicNames=[self.name])
            return self.ask("ShareGroupHeartbeat", 1, **fields)["ErrorCode"]

        self.deny("Describe", "--topic", self.name)
        self.until(lambda: error(36 * "m") == TOPIC_DENIED, "the topic is denied")
        self.assertEqual([error(""), error(37 * "m")], 2 * [INVALID_REQUEST])

    def test_member_joins_with_only_an_empty_regular_expression(self):
        self.join_consumer_member(epoch=1, SubscribedTopicRegex="")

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

    def test_requests_of_omitted_rebalance_protocols_are_unsupported_even_without_a_coordinator(self):
        cluster = self.start(group_coordinator_rebalance_protocols="classic")
        self.assert_describe_is_unsupported(cluster)
        with RawClient(cluster.port(1)) as connection:
            responses = [
                connection.call("ConsumerGroupHeartbeat", 1, GroupId="group"),
                connection.call("StreamsGroupHeartbeat", 0, GroupId="group"),
                connection.call("StreamsGroupDescribe", 0, GroupIds=["group"])["Groups"][0],
            ]
        self.assertEqual([response["ErrorCode"] for response in responses], [UNSUPPORTED_VERSION] * 3)

    def test_describe_is_unsupported_after_a_downgrade_of_group_version(self):
        cluster = self.start()
        run("features", "--bootstrap-server", cluster.bootstrap, "downgrade", "--feature", "group.version=0")
        self.assert_describe_is_unsupported(cluster)
