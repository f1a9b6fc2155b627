"""Well-formed requests with extreme values that used to crash a node or to leave it with unusable state."""

import collections
import json
import os
import sys
import unittest

from support.clients import schemas
from support.cluster import ROOT, run
from support.security.logins import in_base64

sys.path += [os.path.join(ROOT, "Tests", "Fuzz"), os.path.join(ROOT, "Tests", "Unit", "Formats", "WireMessagesTests")]

from client import ApiCoverage, Client, Route  # noqa: E402
from target import HANG_SECONDS, Target  # noqa: E402

UNKNOWN_SERVER_ERROR, CLUSTER_AUTHORIZATION_FAILED, INVALID_CONFIG, THROTTLING_QUOTA_EXCEEDED = -1, 31, 40, 89
UNKNOWN_TOPIC = 3
INVALID_TOPIC = 17
INVALID_PRINCIPAL_TYPE = 67
INVALID_BYTES = "\udcff" * 10_923
LONG_NAME = "x" * 32_767


class BoundaryValues(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.target = Target(1, is_secure=False)
        cls.addClassCleanup(cls.target.stop)
        cls.target.start(HANG_SECONDS)
        cls.target.create_topic("orders", 50)

    def setUp(self):
        self.client = Client(self.target, collections.defaultdict(ApiCoverage))
        self.addCleanup(self.client.close)
        self.call("FindCoordinator", 0, Key="group")
        self.wait_for_coordinators()

    def tearDown(self):
        self.wait_for_coordinators()
        self.target.check()

    def wait_for_coordinators(self):
        self.target.wait_until(
            lambda: self.errors("OffsetFetch", 8, Groups=[dict(GroupId="a"), dict(GroupId="b")]) == set(),
            "the group coordinators are not available",
        )

    def call(self, api, version, client_id="test", **fields):
        """The response, or None if the node closed the connection."""
        value = schemas.project(schemas.request(api), fields, version)
        return self.client.send(Route(1, False, None), api, version, value, HANG_SECONDS, client_id)

    def errors(self, api, version, **fields):
        response = self.call(api, version, **fields)
        self.assertIsNotNone(response, f"no response to {api}")
        return schemas.error_codes(response)

    def commit(self, group, partitions):
        return self.errors(
            "OffsetCommit",
            8,
            GroupId=group,
            Topics=[
                dict(Name="orders", Partitions=[dict(PartitionIndex=index, CommittedOffset=7) for index in partitions])
            ],
        )

    def committed(self, group):
        topics = self.call("OffsetFetch", 7, GroupId=group, Topics=None)["Topics"]
        return [partition["PartitionIndex"] for topic in topics for partition in topic["Partitions"]]

    def alter_topic(self, topic, name, value, operation=0):
        return self.errors(
            "IncrementalAlterConfigs",
            1,
            Resources=[
                dict(
                    ResourceType=2,
                    ResourceName=topic,
                    Configs=[dict(Name=name, ConfigOperation=operation, Value=value)],
                )
            ],
        )

    def join(self, group, client_id="test"):
        return self.call(
            "JoinGroup",
            3,
            client_id,
            GroupId=group,
            SessionTimeoutMs=60_000,
            RebalanceTimeoutMs=60_000,
            ProtocolType="test",
            Protocols=[dict(Name="range")],
        )

    def test_fetch_with_an_oversized_invalid_utf8_topic_name_closes_the_connection(self):
        self.assertIsNone(self.call("Fetch", 4, Topics=[dict(Topic=INVALID_BYTES, Partitions=[{}])]))

    def test_oversized_invalid_utf8_group_id_does_not_break_list_groups(self):
        self.join(INVALID_BYTES)
        self.assertEqual(self.errors("ListGroups", 4), set())

    def test_leave_group_reason_of_maximum_length_is_truncated_in_the_rebalance_history(self):
        # The node deletes an empty group within a second unless the group has a committed offset.
        self.assertEqual(self.commit("leaving", [0]), set())
        member = self.join("leaving")["MemberId"]
        self.assertEqual(self.errors("SyncGroup", 3, GroupId="leaving", GenerationId=1, MemberId=member), set())
        self.assertEqual(
            self.errors("LeaveGroup", 5, GroupId="leaving", Members=[dict(MemberId=member, Reason=LONG_NAME)]), set()
        )
        shown = run(
            "consumer-groups",
            "--bootstrap-server",
            self.target.bootstrap,
            "--describe",
            "--history",
            "--group",
            "leaving",
        )
        self.assertIn("a member left: " + "x" * 255, shown.stdout)
        self.assertNotIn("x" * 256, shown.stdout)

    def test_client_with_a_maximum_length_client_id_can_join_a_group(self):
        joined = self.join("long-client-id", LONG_NAME)
        self.assertEqual((joined["ErrorCode"], len(joined["MemberId"])), (0, len(LONG_NAME)))

    def test_offset_commit_above_the_maximum_batch_size_fails_and_commits_nothing(self):
        group = "e" * 32_000
        self.assertEqual(self.commit(group, [0] * 70_000), {UNKNOWN_SERVER_ERROR})
        self.assertEqual(self.committed(group), [])
        self.assertEqual(self.commit(group, [0]), set())
        self.assertEqual(self.committed(group), [0])

    def test_large_offset_commit_succeeds_if_max_message_bytes_of_the_offsets_topic_allows_it(self):
        group = "l" * 32_000
        self.assertEqual(self.alter_topic("__consumer_offsets", "max.message.bytes", str(2**31 - 1)), set())
        self.addCleanup(self.alter_topic, "__consumer_offsets", "max.message.bytes", None, operation=1)
        self.target.wait_until(lambda: self.commit(group, [0] * 150) == set(), "a batch of 5 MB is rejected")
        self.assertEqual(self.commit(group, [1] * 70_000), {UNKNOWN_SERVER_ERROR})
        self.assertEqual(self.committed(group), [0])

    def test_group_deletion_succeeds_when_its_tombstones_do_not_fit_in_one_batch(self):
        group = "d" * 32_000
        for first in 0, 25:
            self.assertEqual(self.commit(group, range(first, first + 25)), set())
        self.assertEqual(self.errors("DeleteGroups", 2, GroupsNames=[group]), set())
        self.assertEqual(self.committed(group), [])

    def test_near_zero_controller_mutation_quota_throttles_create_topics(self):
        self.assertEqual(
            self.errors(
                "AlterClientQuotas",
                1,
                Entries=[
                    dict(
                        Entity=[dict(EntityType="client-id", EntityName="limited")],
                        Ops=[dict(Key="controller_mutation_rate", Value=1e-16)],
                    )
                ],
            ),
            set(),
        )
        responses = [
            self.call(
                "CreateTopics",
                7,
                "limited",
                TimeoutMs=30_000,
                Topics=[dict(Name=name, NumPartitions=1, ReplicationFactor=1)],
            )
            for name in ("first", "second")
        ]
        self.assertEqual([schemas.error_codes(each) for each in responses], [set(), {THROTTLING_QUOTA_EXCEEDED}])
        # As in Kafka, the request that exhausts the quota is not throttled.
        self.assertEqual([each["ThrottleTimeMs"] for each in responses], [0, 2**31 - 1])

    def test_altering_an_unknown_topic_with_a_maximum_length_name_returns_an_error_response(self):
        self.assertEqual(self.alter_topic(LONG_NAME, "retention.ms", "1"), {INVALID_TOPIC})
        self.assertEqual(self.alter_topic("x" * 249, "retention.ms", "1"), {UNKNOWN_TOPIC})

    def test_config_append_is_rejected_when_the_value_would_exceed_the_maximum_length(self):
        name, append = "leader.replication.throttled.replicas", 2
        first, second = (",".join(f"{partition}:{broker}" for partition in range(3_000)) for broker in (1, 2))
        self.assertEqual(self.alter_topic("orders", name, first, append), set())
        self.assertEqual(self.alter_topic("orders", name, second, append), {INVALID_CONFIG})


class Authenticated(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.target = Target(1, is_secure=True)
        cls.addClassCleanup(cls.target.stop)
        cls.target.start(HANG_SECONDS)

    def setUp(self):
        self.client = Client(self.target, collections.defaultdict(ApiCoverage))
        self.addCleanup(self.client.close)

    def tearDown(self):
        self.assertIsNotNone(self.call("admin", "ApiVersions", 0))
        self.target.check()

    def call(self, user, api, version, **fields):
        value = schemas.project(schemas.request(api), fields, version)
        return self.client.send(Route(1, False, user), api, version, value, HANG_SECONDS)

    def test_unauthorized_elect_leaders_v0_reports_the_error_for_each_partition(self):
        response = self.call("mallory", "ElectLeaders", 0, TopicPartitions=[dict(Topic="orders", Partitions=[0])])
        self.assertEqual(schemas.error_codes(response), {CLUSTER_AUTHORIZATION_FAILED})

    def test_delegation_token_owner_type_with_a_colon_fails_with_invalid_principal_type(self):
        response = self.call(
            "admin", "CreateDelegationToken", 3, OwnerPrincipalType="User:", OwnerPrincipalName=LONG_NAME
        )
        self.assertEqual((response["ErrorCode"], response["PrincipalType"]), (INVALID_PRINCIPAL_TYPE, "User:"))

    def test_connection_is_closed_when_its_principal_is_too_long_to_forward_to_the_controller(self):
        parts = [{"alg": "none"}, {"sub": LONG_NAME + "x", "exp": 4e9}]
        token = "".join(in_base64(json.dumps(part).encode()) + "." for part in parts)
        self.call(None, "SaslHandshake", 1, Mechanism="OAUTHBEARER")
        response = self.call(None, "SaslAuthenticate", 1, AuthBytes=f"n,,\x01auth=Bearer {token}\x01\x01".encode())
        self.assertEqual(response["ErrorCode"], 0)
        self.assertIsNone(self.call(None, "CreateTopics", 7))
