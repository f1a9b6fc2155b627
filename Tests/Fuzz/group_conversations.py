"""Conversations of classic, consumer, share and streams groups."""

import base64

import independent_codec as codec

import configs
from log_conversations import produce
from session import SHARE_KEY, require
from support.clients import schemas

MEMBER_ID_REQUIRED = 79
# The tagged field with which DescribeGroups and ConsumerGroupDescribe request the rebalance history.


def embedded(s, name, **fields):
    """A version-prefixed message of the consumer protocol, which the coordinator parses."""
    message, version = schemas.MESSAGES[name], s.rng.randrange(4)
    value = schemas.project(message, fields, version)
    if s.rng.random() < 0.25:
        s.mutator.mutate(message, value, version)
    return version.to_bytes(2, "big") + codec.encode(message, value, version)


def open_group(s, **group_configs):
    """Returns a new group id and its coordinator. Some groups get configs with boundary values."""
    group = s.name("group")
    if s.rng.random() < 0.4:
        group_configs.update(configs.sample(s.rng, configs.GROUP, 8))
    for name, value in group_configs.items():
        s.admin(
            "IncrementalAlterConfigs",
            Resources=[dict(ResourceType=configs.GROUP, ResourceName=group, Configs=[dict(Name=name, Value=value)])],
        )
    return group, s.coordinator(group)


def commit_offsets(s, group, node, topic, member="", epoch=-1, since=0):
    partitions = [dict(PartitionIndex=index, CommittedOffset=1, CommittedMetadata="metadata") for index in (0, 1)]
    s.call(
        "OffsetCommit",
        since,
        node=node,
        GroupId=group,
        GenerationIdOrMemberEpoch=epoch,
        MemberId=member,
        Topics=[dict(Name=topic.name, TopicId=topic.id, Partitions=partitions)],
    )
    is_all = s.rng.random() < 0.4
    s.call(
        "OffsetFetch",
        node=node,
        GroupId=group,
        Topics=None if is_all else [dict(Name=topic.name, PartitionIndexes=[0, 1])],
        Groups=[
            dict(
                GroupId=group,
                Topics=None if is_all else [dict(Name=topic.name, TopicId=topic.id, PartitionIndexes=[0, 1])],
            )
        ],
    )


def describe(s, group, node):
    s.call("DescribeGroups", node=node, Groups=[group], IncludeAuthorizedOperations=True)
    s.admin("DescribeGroups", node=node, Groups=[group], IncludeHistory=True)
    s.call("ConsumerGroupDescribe", node=node, GroupIds=[group], IncludeHistory=True)
    s.call("ListGroups", node=node, StatesFilter=["Stable", "Empty"])


def close_group(s, group, node, topic):
    describe(s, group, node)
    if s.rng.random() < 0.5:
        s.call("OffsetDelete", node=node, GroupId=group, Topics=[dict(Name=topic.name, Partitions=[{}])])
        s.call("DeleteGroups", node=node, GroupsNames=[group])


def join_classic(s, group, node, topic, member="", instance=None):
    """Joins and syncs. Returns the member id and the generation."""
    subscription = embedded(
        s,
        "ConsumerProtocolSubscription",
        Topics=[topic.name],
        RackId="rack",
        OwnedPartitions=[dict(Topic=topic.name, Partitions=[0])][: s.rng.randrange(2)],
    )
    for _ in range(2):
        joined = s.call(
            "JoinGroup",
            5 if instance else 0,
            node=node,
            GroupId=group,
            SessionTimeoutMs=s.rng.choice([200, 10_000, 10_000]),
            RebalanceTimeoutMs=50,
            MemberId=member,
            GroupInstanceId=instance,
            ProtocolType="consumer",
            Protocols=[dict(Name="range", Metadata=subscription)],
            Reason=s.sometimes("string", "join"),
        )
        member = joined.get("MemberId") or member
        if joined.get("ErrorCode") != MEMBER_ID_REQUIRED:
            break
    s.known["string"].append(member)
    identity = dict(
        GroupId=group, GenerationId=joined.get("GenerationId", 1), MemberId=member, GroupInstanceId=instance
    )
    assignment = embedded(
        s, "ConsumerProtocolAssignment", AssignedPartitions=[dict(Topic=topic.name, Partitions=[0, 1])]
    )
    s.call(
        "SyncGroup",
        node=node,
        ProtocolType="consumer",
        ProtocolName="range",
        Assignments=[dict(MemberId=member, Assignment=assignment)],
        **identity,
    )
    s.call("Heartbeat", node=node, **identity)
    return member, identity["GenerationId"]


def leave_classic(s, group, node, member, instance=None):
    s.call(
        "LeaveGroup",
        s.rng.choice([0, 5]),
        node=node,
        GroupId=group,
        MemberId=member,
        Members=[dict(MemberId=member, GroupInstanceId=instance, Reason=s.sometimes("string", "leave", rate=0.5))],
    )


def classic_group(s):
    topic, (group, node) = s.topic(), open_group(s)
    instance = s.rng.choice([None, s.name("instance")])
    commit_offsets(s, group, node, topic)
    member, generation = join_classic(s, group, node, topic, instance=instance)
    commit_offsets(s, group, node, topic, member, generation)
    describe(s, group, node)
    member, _ = join_classic(s, group, node, topic, s.rng.choice(["", member]), instance)
    leave_classic(s, group, node, member, instance)
    close_group(s, group, node, topic)


class Member:
    """A member of a group whose protocol consists of one heartbeat API."""

    def __init__(self, s, api, group, node):
        self.s, self.api, self.group, self.node = s, api, group, node
        self.id = s.name("member")
        self.epoch = 0

    def heartbeat(self, since=0, **fields):
        response = self.s.call(
            self.api,
            since,
            node=self.node,
            **{"GroupId": self.group, "MemberId": self.id, "MemberEpoch": self.epoch, **fields},
        )
        if response.get("ErrorCode") == 0:
            self.id, self.epoch = response["MemberId"] or self.id, response["MemberEpoch"]
        return response


def consumer_group(s):
    topic, (group, node) = s.topic(), open_group(s)
    # A classic member makes the coordinator upgrade the group, and downgrade it when the others leave.
    classic = join_classic(s, group, node, topic)[0] if s.rng.random() < 0.4 else None
    members = [Member(s, "ConsumerGroupHeartbeat", group, node) for _ in range(2)]
    instance = s.name("instance")
    members[0].heartbeat(
        RebalanceTimeoutMs=s.rng.choice([50, 10_000]),
        SubscribedTopicNames=[topic.name],
        TopicPartitions=[],
        RackId="rack",
        InstanceId=instance,
        ServerAssignor=s.rng.choice([None, "uniform", "range"]),
    )
    members[1].heartbeat(1, RebalanceTimeoutMs=10_000, SubscribedTopicRegex=topic.name + ".*", TopicPartitions=[])
    for member in members * 2:
        owned = [dict(TopicId=topic.id, Partitions=s.rng.choice([[], [0], [1], [0, 1]]))]
        member.heartbeat(TopicPartitions=owned)
    commit_offsets(s, group, node, topic, members[0].id, members[0].epoch, since=9)
    if s.rng.random() < 0.4:
        classic = join_classic(s, group, node, topic, classic or "")[0]
    describe(s, group, node)
    members[0].heartbeat(MemberEpoch=s.rng.choice([-1, -2]), InstanceId=instance)
    if s.rng.random() < 0.3:
        leave_classic(s, group, node, s.rng.choice([members[1].id, classic or ""]))
    members[1].heartbeat(MemberEpoch=-1)
    close_group(s, group, node, topic)


def streams_group(s):
    topic, (group, node) = s.topic(), open_group(s)
    repartition, changelog = f"{topic.name}-repartition", f"{topic.name}-changelog"
    topology = dict(
        Epoch=s.sometimes("int32", 1),
        Subtopologies=[
            dict(
                SubtopologyId="0",
                SourceTopics=[topic.name],
                RepartitionSinkTopics=[repartition],
                CopartitionGroups=[dict(SourceTopics=[0])],
            ),
            dict(
                SubtopologyId="1",
                RepartitionSourceTopics=[
                    dict(Name=repartition, Partitions=s.sometimes("int32", 0), ReplicationFactor=1)
                ],
                StateChangelogTopics=[dict(Name=changelog, TopicConfigs=[dict(Key="cleanup.policy", Value="compact")])],
                CopartitionGroups=[dict(RepartitionSourceTopics=[0])],
            ),
        ],
    )
    if s.rng.random() < 0.5:
        topology["Subtopologies"] = [dict(SubtopologyId="0", SourceTopics=[topic.name])]
    idle = dict(ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])
    members = [Member(s, "StreamsGroupHeartbeat", group, node) for _ in range(2)]
    for member in members:
        member.heartbeat(
            RebalanceTimeoutMs=10_000,
            Topology=topology,
            ProcessId=s.name("process"),
            RackId="rack",
            UserEndpoint=dict(Host="localhost", Port=1),
            ClientTags=[dict(Key="zone", Value="a")],
            **idle,
        )
    for member in members * 2:
        offsets = s.rng.choice([None, None, [dict(SubtopologyId="0", Partition=0, Offset=1)]])
        member.heartbeat(
            TaskOffsets=offsets,
            TaskEndOffsets=offsets,
            **{**idle, "ActiveTasks": [dict(SubtopologyId="0", Partitions=s.rng.choice([[], [0], [0, 1]]))]},
        )
    commit_offsets(s, group, node, topic, members[0].id, members[0].epoch, since=9)
    source = dict(Name="source", NodeType=1, SourceTopics=[topic.name], Successors=["update"])
    s.call(
        "StreamsGroupTopologyDescriptionUpdate",
        node=node,
        GroupId=group,
        MemberId=members[0].id,
        TopologyDescription=dict(
            Subtopologies=[dict(SubtopologyId="0", Nodes=[source])],
            GlobalStores=[dict(Source=source, Processor=dict(Name="update", NodeType=2, Stores=["store"]))],
        ),
    )
    s.call("StreamsGroupDescribe", node=node, GroupIds=[group], IncludeTopologyDescription=True)
    for member in members[: s.rng.choice([1, 2])]:
        member.heartbeat(MemberEpoch=-1, ShutdownApplication=s.rng.random() < 0.3)
    close_group(s, group, node, topic)


def consume_shared(s, group, member, topic):
    epoch, acknowledgements = 0, []
    for api in ["ShareFetch", "ShareFetch", "ShareAcknowledge", "ShareFetch", "ShareFetch", "ShareAcknowledge"]:
        limits = (
            dict(MaxWaitMs=50, MinBytes=1, MaxBytes=100_000, MaxRecords=4, BatchSize=2) if api == "ShareFetch" else {}
        )
        for _ in range(4):
            response = s.call(
                api,
                GroupId=group,
                MemberId=member,
                ShareSessionEpoch=epoch,
                **limits,
                Topics=[
                    dict(TopicId=topic.id, Partitions=[dict(AcknowledgementBatches=acknowledgements if epoch else [])])
                ],
            )
            # SHARE_SESSION_NOT_FOUND requires a new session. INVALID_SHARE_SESSION_EPOCH means that a mutated request
            # has used this epoch.
            epoch = 0 if response.get("ErrorCode", 122) == 122 else epoch + 1
            if response.get("ErrorCode") != 123:
                break
        acknowledgements = [
            dict(
                FirstOffset=acquired["FirstOffset"],
                LastOffset=acquired["LastOffset"],
                AcknowledgeTypes=[s.rng.randrange(5)],
            )
            for name, ranges in schemas.walk(response)
            if name == "AcquiredRecords"
            for acquired in ranges
        ]
    s.call("ShareAcknowledge", GroupId=group, MemberId=member, ShareSessionEpoch=-1)


def share_group(s):
    overrides = {"share.auto.offset.reset": "earliest"}
    if s.rng.random() < 0.7:
        overrides["errors.deadletterqueue.topic.name"] = "dlq.fuzz"
        overrides["errors.deadletterqueue.copy.record.enable"] = s.rng.choice(["true", "false"])
    topic, (group, node) = s.topic(), open_group(s, **overrides)
    member = Member(s, "ShareGroupHeartbeat", group, node)
    member.id = base64.urlsafe_b64encode(s.uuid()).decode().rstrip("=")
    altered = [dict(TopicName=topic.name, Partitions=[dict(StartOffset=s.sometimes("int64", 0, rate=0.5))])]
    if s.rng.random() < 0.3:
        s.call("AlterShareGroupOffsets", node=node, GroupId=group, Topics=altered)
    member.heartbeat(SubscribedTopicNames=[topic.name], RackId="rack")
    for _ in range(3):
        produce(s, topic)
    member.heartbeat()
    consume_shared(s, group, member.id, topic)
    s.call("ShareGroupDescribe", node=node, GroupIds=[group])
    member.heartbeat(MemberEpoch=-1)
    s.call("AlterShareGroupOffsets", node=node, GroupId=group, Topics=altered)
    s.call(
        "DescribeShareGroupOffsets",
        node=node,
        Groups=[dict(GroupId=group, Topics=s.rng.choice([None, [dict(TopicName=topic.name, Partitions=[0, 1])]]))],
    )
    if s.rng.random() < 0.5:
        s.call("DeleteShareGroupOffsets", node=node, GroupId=group, Topics=[dict(TopicName=topic.name)])
    close_group(s, group, node, topic)


def share_state(s):
    """Writes share partition state directly, and then makes the partition leader load it."""
    topic, group = s.topic(), f"state-{s.label}"
    topic_id = base64.urlsafe_b64encode(topic.id).decode().rstrip("=")
    node = s.coordinator(f"{group}:{topic_id}:0", SHARE_KEY)

    def call(api, **partition):
        return s.call(api, node=node, GroupId=group, Topics=[dict(TopicId=topic.id, Partitions=[partition])])

    produce(s, topic)
    require(call("InitializeShareGroupState", StateEpoch=1, StartOffset=s.sometimes("int64", 0)))
    call("ReadShareGroupState")
    for first in 0, 1, 4:
        call(
            "WriteShareGroupState",
            StateEpoch=1,
            StartOffset=s.sometimes("int64", 0),
            DeliveryCompleteCount=s.sometimes("int32", 0),
            StateBatches=[
                dict(
                    FirstOffset=first,
                    LastOffset=s.sometimes("int64", first + 1),
                    DeliveryState=s.rng.choice([0, 2, 4]),
                    DeliveryCount=s.sometimes("int16", 1),
                )
            ],
        )
    call("ReadShareGroupStateSummary")
    consume_shared(s, group, topic_id, topic)
    s.call(
        "DescribeShareGroupOffsets",
        node=s.coordinator(group),
        Groups=[dict(GroupId=group, Topics=[dict(TopicName=topic.name, Partitions=[0])])],
    )
    if s.rng.random() < 0.5:
        call("DeleteShareGroupState")


CONVERSATIONS = [classic_group, consumer_group, streams_group, share_group, share_state]
