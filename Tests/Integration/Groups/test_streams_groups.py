"""Tests streams group membership (KIP-1071) with raw requests."""

import glob
import os
import re

from confluent_kafka import Consumer, Producer, TopicPartition

from support.clients.raw_request_case import (
    ANONYMOUS,
    GROUP_DENIED,
    NONE,
    NOT_FOUND,
    TOPIC_DENIED,
    UNSUPPORTED_VERSION,
    RawRequestCase,
    run,
)

INVALID_TOPOLOGY = 130
MISSING_INTERNAL_TOPICS = 3


def topic(name, **configs):
    return {
        "Name": name,
        "Partitions": 0,
        "ReplicationFactor": 0,
        "TopicConfigs": [{"Key": k.replace("_", "."), "Value": v} for k, v in configs.items()],
    }


def part(number, sources=(), sinks=(), repartitions=(), changelogs=()):
    return {
        "SubtopologyId": str(number),
        "SourceTopics": list(sources),
        "SourceTopicRegex": [],
        "StateChangelogTopics": list(changelogs),
        "RepartitionSinkTopics": list(sinks),
        "RepartitionSourceTopics": list(repartitions),
        "CopartitionGroups": [],
    }


class StreamsGroups(RawRequestCase):
    PROPERTIES = RawRequestCase.PROPERTIES | {"group_streams_initial_rebalance_delay_ms": 0}

    def setUp(self):
        super().setUp()
        self.cluster.create_topic(self.name, 4, 3)
        self.repartition, self.changelog = f"{self.name}-r", f"{self.name}-c"
        self.epoch = 0
        self.tasks = []
        self.status = []

    def topology(self):
        """Returns a topology that reads the topic, repartitions it by another key and counts the records."""
        return {
            "Epoch": 0,
            "Subtopologies": [
                part(0, sources=[self.name], sinks=[self.repartition]),
                part(
                    1,
                    repartitions=[topic(self.repartition)],
                    changelogs=[topic(self.changelog, cleanup_policy="compact")],
                ),
            ],
        }

    def beat(self, epoch=None, topology=None):
        """Sends a heartbeat as the group's only member and returns the error code."""
        epoch = self.epoch if epoch is None else epoch
        joins = epoch == 0
        response = self.ask(
            "StreamsGroupHeartbeat",
            0,
            GroupId=self.name,
            MemberId="one",
            MemberEpoch=epoch,
            EndpointInformationEpoch=-1,
            InstanceId=None,
            RackId=None,
            RebalanceTimeoutMs=60000 if joins else -1,
            Topology=(topology or self.topology()) if joins else None,
            ActiveTasks=[] if joins else None,
            StandbyTasks=[] if joins else None,
            WarmupTasks=[] if joins else None,
            ProcessId="process" if joins else None,
            UserEndpoint={"Host": "here", "Port": 1} if joins else None,
            ClientTags=[] if joins else None,
            TaskOffsets=None,
            TaskEndOffsets=None,
            ShutdownApplication=False,
        )
        if response["ErrorCode"] == NONE:
            self.epoch, self.status = response["MemberEpoch"], response["Status"]
            if response["ActiveTasks"] is not None:
                self.tasks = [
                    f"{ids['SubtopologyId']}_{n}" for ids in response["ActiveTasks"] for n in ids["Partitions"]
                ]
        return response["ErrorCode"]

    def join(self, count=8):
        self.until(lambda: self.beat() == NONE and len(self.tasks) == count, "the member has its tasks")

    def described(self):
        (group,) = self.ask("StreamsGroupDescribe", 0, GroupIds=[self.name], IncludeAuthorizedOperations=False)[
            "Groups"
        ]
        return group

    def test_streams_group_auto_creates_its_internal_topics(self):
        self.assertEqual(self.beat(), NONE)
        self.assertEqual([status["StatusCode"] for status in self.status], [MISSING_INTERNAL_TOPICS])
        self.join()
        self.assertEqual(self.status, [])
        shown = self.tool("topics", "--describe", "--topic", self.changelog).stdout
        self.assertIn("PartitionCount: 4", shown)
        self.assertIn("cleanup.policy=compact", shown)
        group = self.described()
        self.assertEqual(group["GroupState"], "Stable")
        (member,) = group["Members"]
        self.assertEqual((member["MemberId"], member["ProcessId"]), ("one", "process"))
        self.assertEqual(len(member["Assignment"]["ActiveTasks"]), 2)
        counted = group["Topology"]["Subtopologies"][1]
        self.assertEqual(counted["StateChangelogTopics"][0]["Partitions"], 4)
        self.assertRegex(self.tool("groups", "--list", "--streams").stdout, rf"{self.name} +Streams +streams")

    def test_explain_names_the_member_of_a_streams_group_that_makes_no_progress(self):
        self.join()
        self.assertEqual(self.beat(-1), NONE)
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": self.name})
        consumer.commit(offsets=[TopicPartition(self.name, 0, 0)], asynchronous=False)
        consumer.close()
        self.epoch, self.tasks = 0, []
        self.join()
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        producer.produce(self.name, b"unread", partition=0)
        self.assertEqual(producer.flush(60), 0)
        done = run(
            "explain", "group", self.name, "--observe", "1", "--bootstrap-server", self.cluster.bootstrap, check=False
        )
        self.assertRegex(done.stdout, r"is lagging. Member one \(client .*\) has committed no progress.")
        self.assertIn("streams group: Stable, 1 member", done.stdout)

    def test_streams_group_survives_a_full_cluster_restart(self):
        self.join()
        epoch = self.epoch
        self.cluster.kill_and_restart()
        self.assertEqual(self.beat(), NONE)
        self.assertEqual((self.epoch, len(self.tasks)), (epoch, 8))
        self.assertEqual(self.beat(-1), NONE)
        self.assertEqual(self.described()["GroupState"], "Empty")

    def test_streams_group_is_stored_with_the_same_record_types_as_in_kafka(self):
        self.join()
        files = glob.glob(os.path.join(self.cluster.directory, "node-1", "data", "__consumer_offsets-*", "*.log"))

        def kinds():
            dumped = run("dump-log", "--offsets-decoder", "--files", ",".join(files)).stdout
            return {
                int(kind)
                for kind, group in re.findall(r'key: {"type":"(\d+)","data":{"groupId":"([^"]+)"', dumped)
                if group == self.name
            }

        self.until(lambda: kinds() == {17, 19, 20, 21, 22, 23}, "a follower has all kinds of records")

    def test_streams_group_gets_new_tasks_when_source_partitions_are_added(self):
        simple = {"Epoch": 0, "Subtopologies": [part(0, sources=[self.name])]}
        self.assertEqual(self.beat(topology=simple), NONE)
        self.assertEqual(len(self.tasks), 4)
        self.tool("topics", "--alter", "--topic", self.name, "--partitions", "6")
        self.join(6)

    def allow(self, kind, *operations, name=None):
        rule = ["--allow-principal", ANONYMOUS, kind] + ([name] if name else [])
        for operation in operations:
            rule += ["--operation", operation]
        self.tool("acls", "--add", *rule)
        self.addCleanup(self.tool, "acls", "--remove", "--force", *rule)

    def test_streams_group_apis_enforce_topic_and_group_acls(self):
        self.place = self.coordinator(self.name)
        # Once a resource has an ACL, every access that no ACL allows is denied. The nodes still need ClusterAction.
        self.allow("--cluster", "Alter", "AlterConfigs", "ClusterAction")
        self.allow("--topic", "Describe", name=self.changelog)
        self.until(
            lambda: self.beat(0) == NONE and "Unauthorized to CREATE" in self.status[0]["StatusDetail"],
            "topic creation is denied",
        )
        self.assertNotIn(self.repartition, self.tool("topics", "--list").stdout)
        self.deny("Describe", "--topic", self.name)
        self.until(lambda: self.beat(0) == TOPIC_DENIED, "the topic is hidden")
        self.until(lambda: self.described()["ErrorCode"] == TOPIC_DENIED, "the members are hidden")
        self.deny("Read", "--group", self.name)
        self.until(lambda: self.beat(0) == GROUP_DENIED, "heartbeats are denied")

    def test_streams_group_heartbeat_rejects_an_invalid_topology(self):
        for wrong in ("__consumer_offsets", "a/b"):
            self.assertEqual(
                self.beat(topology={"Epoch": 0, "Subtopologies": [part(0, sources=[wrong])]}), INVALID_TOPOLOGY
            )
        lost = part(0, sources=[self.name]) | {
            "CopartitionGroups": [{"SourceTopics": [0, 7], "SourceTopicRegex": [], "RepartitionSourceTopics": []}]
        }
        self.assertEqual(self.beat(topology={"Epoch": 0, "Subtopologies": [lost]}), INVALID_TOPOLOGY)
        self.assertEqual(self.described()["ErrorCode"], NOT_FOUND)

    def test_streams_group_apis_are_unsupported_when_streams_version_is_0(self):
        self.tool("features", "downgrade", "--feature", "streams.version=0")
        upgrade = ["features", "upgrade", "--feature", "streams.version=1"]
        self.addCleanup(self.tool, *upgrade)
        self.until(lambda: self.beat() == UNSUPPORTED_VERSION, "streams groups are disabled")
        self.assertEqual(self.described()["ErrorCode"], UNSUPPORTED_VERSION)
        self.tool(*upgrade)
        self.join()
