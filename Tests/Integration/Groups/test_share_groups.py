"""Tests share group membership (KIP-932) with raw requests, for cases that clients do not expose."""

from support.clients.raw_request_case import (
    ANONYMOUS,
    GROUP_DENIED,
    NONE,
    NOT_FOUND,
    TOPIC_DENIED,
    UNSUPPORTED_VERSION,
    RawRequestCase,
)


class ShareGroups(RawRequestCase):
    def setUp(self):
        super().setUp()
        self.cluster.create_topic(self.name, 4, 3)
        self.epoch = 0
        self.assigned = 0
        self.interval = 0

    def beat(self, epoch=None):
        """Sends a heartbeat as the group's only member and returns the error code."""
        epoch = self.epoch if epoch is None else epoch
        response = self.ask(
            "ShareGroupHeartbeat",
            1,
            GroupId=self.name,
            MemberId="one",
            MemberEpoch=epoch,
            RackId=None,
            SubscribedTopicNames=None if epoch else [self.name],
        )
        if response["ErrorCode"] == NONE:
            self.epoch, self.interval = response["MemberEpoch"], response["HeartbeatIntervalMs"]
            if response["Assignment"] is not None:
                self.assigned = sum(len(topic["Partitions"]) for topic in response["Assignment"]["TopicPartitions"])
        return response["ErrorCode"]

    def join(self, partitions=4):
        self.until(lambda: self.beat() == NONE and self.assigned == partitions, "the member has its partitions")

    def described(self):
        (group,) = self.ask("ShareGroupDescribe", 1, GroupIds=[self.name], IncludeAuthorizedOperations=False)["Groups"]
        return group

    def offsets(self):
        (group,) = self.ask("DescribeShareGroupOffsets", 1, Groups=[{"GroupId": self.name, "Topics": None}])["Groups"]
        return group

    def test_share_group_survives_coordinator_failover_and_a_full_cluster_restart(self):
        self.join()
        epoch = self.epoch
        killed = self.cluster.nodes[self.coordinator(self.name)]
        killed.kill()
        self.assertEqual(self.beat(), NONE)
        self.assertEqual((self.epoch, self.assigned), (epoch, 4))
        killed.start()
        killed.wait_ready()
        self.cluster.kill_and_restart()
        self.assertEqual(self.beat(), NONE)
        self.assertEqual((self.epoch, self.assigned), (epoch, 4))
        self.assertEqual(self.beat(-1), NONE)
        self.assertEqual(self.described()["GroupState"], "Empty")

    def test_share_group_assignment_updates_when_partitions_are_added_or_the_topic_is_deleted(self):
        self.join()
        self.assertEqual(self.interval, 5000)
        self.tool("topics", "--alter", "--topic", self.name, "--partitions", "6")
        self.join(6)
        self.assertEqual(len(self.offsets()["Topics"][0]["Partitions"]), 6)
        self.tool("topics", "--delete", "--topic", self.name)
        self.join(0)
        self.assertEqual(self.offsets()["Topics"], [])

    def test_the_lag_of_a_share_group_is_negative_if_its_start_offset_is_beyond_the_log_end(self):
        self.join()
        self.assertEqual(self.beat(-1), NONE)
        for start in 3, 2**63 - 1:
            topics = [{"TopicName": self.name, "Partitions": [{"PartitionIndex": 0, "StartOffset": start}]}]
            self.assertEqual(self.ask("AlterShareGroupOffsets", 0, GroupId=self.name, Topics=topics)["ErrorCode"], NONE)
            lags = {each["PartitionIndex"]: each["Lag"] for each in self.offsets()["Topics"][0]["Partitions"]}
            self.assertEqual(lags[0], -start)

    def test_share_group_uses_its_group_level_heartbeat_interval(self):
        self.tool(
            "configs",
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            self.name,
            "--add-config",
            "share.heartbeat.interval.ms=7000",
        )
        self.join()
        self.until(lambda: self.beat() == NONE and self.interval == 7000, "the group has its own interval")

    def test_share_group_apis_enforce_topic_and_group_acls(self):
        self.join()
        self.place = self.coordinator(self.name)
        # Once a resource has an ACL, every access that no ACL allows is denied.
        self.tool("acls", "--add", "--allow-principal", ANONYMOUS, "--topic", self.name, "--group", self.name)
        self.deny("Describe", "--topic", self.name)
        self.until(lambda: self.beat(0) == TOPIC_DENIED, "the topic is hidden")
        self.until(lambda: self.described()["ErrorCode"] == TOPIC_DENIED, "the members are hidden")
        self.until(lambda: self.offsets()["Topics"] == [], "the offsets are hidden")
        self.deny("Describe", "--group", self.name)
        self.until(lambda: self.described()["ErrorCode"] == GROUP_DENIED, "the group is hidden")
        self.until(lambda: self.offsets()["ErrorCode"] == GROUP_DENIED, "the group's offsets are hidden")
        self.deny("Read", "--group", self.name)
        self.until(lambda: self.beat() == GROUP_DENIED, "heartbeats are denied")
        altered = self.ask("AlterShareGroupOffsets", 0, GroupId=self.name, Topics=[])
        self.assertEqual(altered["ErrorCode"], GROUP_DENIED)
        self.deny("Delete", "--group", self.name)
        self.until(
            lambda: self.ask("DeleteShareGroupOffsets", 0, GroupId=self.name, Topics=[])["ErrorCode"] == GROUP_DENIED,
            "offset deletion is denied",
        )

    def test_share_group_apis_are_unsupported_when_share_version_is_0(self):
        self.tool("features", "downgrade", "--feature", "share.version=0")
        upgrade = ["features", "upgrade", "--feature", "share.version=1"]
        self.addCleanup(self.tool, *upgrade)
        self.until(lambda: self.beat() == UNSUPPORTED_VERSION, "share groups are disabled")
        self.assertEqual(self.described()["ErrorCode"], UNSUPPORTED_VERSION)
        self.assertEqual(self.offsets()["ErrorCode"], UNSUPPORTED_VERSION)
        for api in ("AlterShareGroupOffsets", "DeleteShareGroupOffsets"):
            self.assertEqual(self.ask(api, 0, GroupId=self.name, Topics=[])["ErrorCode"], UNSUPPORTED_VERSION)
        self.tool(*upgrade)
        self.until(lambda: self.described()["ErrorCode"] == NOT_FOUND, "share groups are enabled")
        self.join()
