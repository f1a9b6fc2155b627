"""The operations of groups. Each generator prepares an operation, yields its step, and cleans up."""

import contextlib
import itertools
import struct
from collections.abc import Iterator

from apache_kafka import MARTLET
from operations.broker import Broker, Step, Topic, wait_for
from operations.connection import Connection, Fields, Request, decode, request
from operations.records import TOPIC_RESOURCE, cycle, history, set_config
from support.clients.raw_client import string

MEMBER_ID_REQUIRED = 79
GROUP_RESOURCE, ACCEPT = 32, 1
LEAVE_EPOCH = FINAL_SESSION_EPOCH = -1
# The groups subscribe to a topic with this many partitions.
PARTITIONS = 100


def commit_request(group: str, topic: Topic, offset: int = 1) -> Request:
    partitions = [{"PartitionIndex": index, "CommittedOffset": offset} for index in range(topic.partitions)]
    return request("OffsetCommit", GroupId=group, Topics=[{"Name": topic.name, "Partitions": partitions}])


def commit_offsets(broker: Broker, partitions: int) -> Iterator[Step]:
    topic = broker.topic(partitions)
    with broker.temporary_groups() as (group,):
        yield cycle(broker.connection, [commit_request(group, topic, offset) for offset in range(10)])


def commit_synced_offsets(broker: Broker, partitions: int) -> Iterator[Step]:
    """Martlet syncs each commit, which is its default. Kafka keeps its default too, and does not sync."""

    def set_durability(value: str) -> None:
        if broker.implementation == MARTLET:
            broker.connection.ask(set_config(TOPIC_RESOURCE, "__consumer_offsets", "flush.before.ack", value))

    with contextlib.contextmanager(commit_offsets)(broker, partitions) as step:
        set_durability("true")
        try:
            yield step
        finally:
            set_durability("false")


def fetch_offsets(broker: Broker, partitions: int) -> Iterator[Step]:
    topic = broker.topic(partitions)
    with broker.temporary_groups() as (group,):
        broker.connection.ask(commit_request(group, topic))
        entry = {"GroupId": group, "Topics": [{"Name": topic.name, "PartitionIndexes": list(range(partitions))}]}
        yield cycle(broker.connection, [request("OffsetFetch", Groups=[entry], RequireStable=True)])


def find_coordinators(broker: Broker, count: int) -> Iterator[Step]:
    with broker.temporary_groups(count) as groups:
        yield cycle(broker.connection, [request("FindCoordinator", CoordinatorKeys=groups)])


@contextlib.contextmanager
def groups_with_offsets(broker: Broker, count: int, topic: Topic) -> Iterator[list[str]]:
    with broker.temporary_groups(count) as groups:
        for group in groups:
            broker.connection.ask(commit_request(group, topic))
        yield groups


def list_groups(broker: Broker, count: int) -> Iterator[Step]:
    with groups_with_offsets(broker, count, broker.topic(1)):
        yield cycle(broker.connection, [request("ListGroups")])


class ClassicGroup:
    """A group of the classic protocol. Each member has its own connection, because a join blocks the connection."""

    def __init__(self, name: str, topic: Topic) -> None:
        self.name, self.topic, self.generation = name, topic, 0
        self.members: dict[str, Connection] = {}

    def add(self, connections: list[Connection]) -> None:
        for connection in connections:
            response = connection.query("JoinGroup", [MEMBER_ID_REQUIRED], **self._join_fields(""))
            self.members[response["MemberId"]] = connection
        self.rebalance()

    def _join_fields(self, member: str) -> Fields:
        # The user data differs in each generation, so the first join starts a rebalance whichever member sends it.
        subscription = struct.pack(">hi", 0, 1) + string(self.topic.name) + struct.pack(">ii", 4, self.generation)
        protocol = dict(ProtocolType="consumer", Protocols=[{"Name": "range", "Metadata": subscription}])
        return dict(GroupId=self.name, MemberId=member, SessionTimeoutMs=60_000, RebalanceTimeoutMs=60_000, **protocol)

    def identity(self, member: str) -> Fields:
        return dict(GroupId=self.name, GenerationId=self.generation, MemberId=member)

    def _assignment(self, position: int) -> bytes:
        owned = range(position, self.topic.partitions, len(self.members))
        partitions = struct.pack(f">i{len(owned)}i", len(owned), *owned)
        return struct.pack(">hi", 0, 1) + string(self.topic.name) + partitions + struct.pack(">i", -1)

    def rebalance(self) -> None:
        for member, connection in self.members.items():
            connection.send(request("JoinGroup", **self._join_fields(member)).frame)
        joined = decode("JoinGroup", [each.receive_checked("JoinGroup") for each in self.members.values()][-1])
        self.generation = joined["GenerationId"]
        protocol = {key: joined[key] for key in ("ProtocolType", "ProtocolName")}
        assignments = [{"MemberId": id, "Assignment": self._assignment(n)} for n, id in enumerate(self.members)]
        for member, connection in self.members.items():
            sent = assignments if member == joined["Leader"] else []
            connection.send(request("SyncGroup", **self.identity(member), **protocol, Assignments=sent).frame)
        for connection in self.members.values():
            connection.receive_checked("SyncGroup")


@contextlib.contextmanager
def classic_group(broker: Broker, size: int) -> Iterator[ClassicGroup]:
    with broker.temporary_groups() as (name,), contextlib.ExitStack() as stack:
        connections = [stack.enter_context(broker.connect()) for _ in range(size)]
        group = ClassicGroup(name, broker.topic(PARTITIONS))
        # The first rebalance of a group does not wait for the members that have only received their IDs.
        group.add(connections[:1])
        group.add(connections[1:])
        yield group
        broker.connection.query("LeaveGroup", GroupId=name, Members=[{"MemberId": id} for id in group.members])


def rebalance_classic_group(broker: Broker, size: int) -> Iterator[Step]:
    with classic_group(broker, size) as group:
        yield group.rebalance


def send_classic_heartbeats(broker: Broker, size: int) -> Iterator[Step]:
    with classic_group(broker, size) as group:
        yield cycle(broker.connection, [request("Heartbeat", **group.identity(member)) for member in group.members])


def describe_classic_group(broker: Broker, size: int) -> Iterator[Step]:
    with classic_group(broker, size) as group:
        yield cycle(broker.connection, [request("DescribeGroups", Groups=[group.name])])


class Member:
    """A member of a consumer group (KIP-848) or a share group (KIP-932), which accepts each assignment at once."""

    def __init__(self, broker: Broker, api: str, group: str, topic: Topic) -> None:
        """Joins the group. `api` is ConsumerGroupHeartbeat or ShareGroupHeartbeat."""
        self.connection, self.api = broker.connection, api
        self.identity = dict(GroupId=group, MemberId=broker.unique("member"))
        self.is_consumer, self.is_assigned = api == "ConsumerGroupHeartbeat", False
        more = dict(RebalanceTimeoutMs=60_000, TopicPartitions=[]) if self.is_consumer else {}
        self._next = request(api, **self.identity, SubscribedTopicNames=[topic.name], **more)
        self._previous_response = b""
        self.send_heartbeat()

    def send_heartbeat(self) -> None:
        response = self.connection.ask(self._next)
        if response != self._previous_response:
            self._previous_response, decoded = response, decode(self.api, response)
            assignment = decoded["Assignment"] or {}
            self.is_assigned |= bool(assignment.get("TopicPartitions"))
            owned = assignment if self.is_consumer else {}
            self._next = request(self.api, **self.identity, MemberEpoch=decoded["MemberEpoch"], **owned)

    def leave(self) -> None:
        self.connection.ask(request(self.api, **self.identity, MemberEpoch=LEAVE_EPOCH))


@contextlib.contextmanager
def members_of(broker: Broker, api: str, group: str, topic: Topic, size: int) -> Iterator[list[Member]]:
    """Yields the members of a new group when each of them has an assignment."""
    members = [Member(broker, api, group, topic) for _ in range(size)]

    def have_assignments() -> bool:
        for member in members:
            member.send_heartbeat()
        return all(member.is_assigned for member in members)

    wait_for("the assignments", have_assignments)
    yield members
    for member in members:
        member.leave()


def send_heartbeats(broker: Broker, size: int, api: str) -> Iterator[Step]:
    topic = broker.topic(PARTITIONS)
    with broker.temporary_groups() as (group,), members_of(broker, api, group, topic, size) as members:
        following = itertools.cycle(members)
        yield lambda: next(following).send_heartbeat()


def join_and_leave(broker: Broker, size: int) -> Iterator[Step]:
    api, topic = "ConsumerGroupHeartbeat", broker.topic(PARTITIONS)
    with broker.temporary_groups() as (group,), members_of(broker, api, group, topic, size):
        yield lambda: Member(broker, api, group, topic).leave()


def describe_consumer_group(broker: Broker, size: int) -> Iterator[Step]:
    api, topic = "ConsumerGroupHeartbeat", broker.topic(PARTITIONS)
    with broker.temporary_groups() as (group,), members_of(broker, api, group, topic, size):
        yield cycle(broker.connection, [request("ConsumerGroupDescribe", GroupIds=[group])])


def fetch_shared(broker: Broker, count: int) -> Iterator[Step]:
    """Each step accepts the records of the previous step, and acquires `count` records."""
    topic, epochs = history(broker, 10), itertools.count()
    with broker.temporary_groups() as (group,), broker.connect() as connection:
        broker.connection.ask(set_config(GROUP_RESOURCE, group, "share.auto.offset.reset", "earliest"))
        with members_of(broker, "ShareGroupHeartbeat", group, topic, 1) as (member,):
            limits = dict(MaxWaitMs=500, MinBytes=1, MaxRecords=count, BatchSize=count)
            acquired: list[Fields] = []

            def exchange(epoch: int) -> bool:
                accepted = [
                    {"FirstOffset": each["FirstOffset"], "LastOffset": each["LastOffset"], "AcknowledgeTypes": [ACCEPT]}
                    for each in acquired
                ]
                topics = [{"TopicId": topic.id, "Partitions": [{"AcknowledgementBatches": accepted}]}]
                fields = dict(ShareSessionEpoch=epoch, Topics=topics, **member.identity, **limits)
                partitions = [p for t in connection.query("ShareFetch", **fields)["Responses"] for p in t["Partitions"]]
                acquired[:] = [each for partition in partitions for each in partition["AcquiredRecords"]]
                return bool(acquired)

            def step() -> None:
                assert exchange(next(epochs)), "a share fetch has acquired no records"

            wait_for("the first records", lambda: exchange(next(epochs)))
            yield step
            exchange(FINAL_SESSION_EPOCH)
