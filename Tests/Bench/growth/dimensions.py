"""The dimensions in which a cluster grows, and the operations that the benchmark measures in each dimension."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from operations import admin, groups, records
from operations.admin import fixed, repeated
from operations.broker import LATEST, Broker, Step, list_offsets_fields, new_topic
from operations.connection import Connection, Fields, request
from operations.records import TOPIC_RESOURCE, cycle, produce_request, producer_batch
from operations.table import Operation
from support.clients.raw_client import batch, record
from support.cluster import many_descriptors

CONSUMER, SHARE = "ConsumerGroupHeartbeat", "ShareGroupHeartbeat"
# The topic or the group that has all segments, producers or members.
LARGE = "large"
ONE_RECORD = batch(record(b"x" * 100), 1)
PARTITIONS_PER_REQUEST = ACLS_PER_REQUEST = 1_000
EARLIEST = -2
# The IDs of the existing producers start here, far above the IDs that the broker assigns.
FIRST_PRODUCER_ID = 10**9


@dataclass(frozen=True)
class Dimension:
    name: str
    usual_size: int
    # Creates that many objects. Objects that belong to this process are registered with the exit stack.
    fill: Callable[[Broker, int, contextlib.ExitStack], None]
    # The operations that are measured in addition to COMMON, because they involve one of the objects.
    operations: tuple[Operation, ...] = ()
    is_secure: bool = False


def chunks(count: int, length: int) -> Iterator[range]:
    return (range(start, min(start + length, count)) for start in range(0, count, length))


def fill_partitions(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    """Each partition gets a record, so that it has files. A write fails while the node lacks file descriptors."""
    for chunk in chunks(count, PARTITIONS_PER_REQUEST):
        broker.connection.retry(produce_request(broker.topic(len(chunk), f"wide-{chunk.start}"), ONE_RECORD))


def fill_topics(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    for chunk in chunks(count, PARTITIONS_PER_REQUEST):
        broker.create_topics([new_topic(f"team.events-{number}", 1) for number in chunk])


def fill_segments(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    """The timestamps of the records are a millisecond apart, so each segment gets two records."""
    topic = broker.topic(1, LARGE)
    broker.connection.ask(records.set_config(TOPIC_RESOURCE, LARGE, "segment.ms", 1))
    records.write(broker, topic, 2 * count, per_batch=1)
    broker.connection.ask(records.set_config(TOPIC_RESOURCE, LARGE, "segment.ms", 1 << 60))


def fill_groups(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    """Each group has a committed offset and a member."""
    topic, names = broker.topic(1, "consumed"), [f"existing-{number}" for number in range(count)]
    broker.connection.retry(request("FindCoordinator", CoordinatorKeys=names[:1]))
    for name in names:
        broker.connection.retry(groups.commit_request(name, topic))
        groups.Member(broker, CONSUMER, name, topic)


def fill_members(api: str, broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    broker.connection.retry(request("FindCoordinator", CoordinatorKeys=[LARGE]))
    broker.connection.retry(request("OffsetFetch", Groups=[{"GroupId": LARGE, "Topics": []}]))
    for _number in range(count):
        groups.Member(broker, api, LARGE, broker.topic(groups.PARTITIONS))


def fill_acls(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    """Other users have the ACLs. Every second ACL is for the topic that the benchmark's user may write, too."""
    for chunk in chunks(count, ACLS_PER_REQUEST):
        creations = [admin.acl(f"other-{n}" if n % 2 else LARGE) | {"Principal": f"User:other-{n}"} for n in chunk]
        broker.connection.query("CreateAcls", Creations=creations)
    broker.connection.query("CreateAcls", Creations=[admin.acl(LARGE)])


def fill_producers(broker: Broker, count: int, _: contextlib.ExitStack) -> None:
    """One partition has the state of `count` producers, and the node has as many transactional IDs."""
    topic = broker.topic(1, LARGE)
    for number in range(count):
        producer = {"ProducerId": FIRST_PRODUCER_ID + number, "ProducerEpoch": 0}
        broker.connection.ask(produce_request(topic, producer_batch(producer, 0)))
        broker.connection.retry(records.initialize_transactions(broker, f"existing-{number}"))


def fill_connections(broker: Broker, count: int, stack: contextlib.ExitStack) -> None:
    many_descriptors()
    for _ in range(count):
        stack.enter_context(broker.connect()).ask(admin.API_VERSIONS)


def create_and_delete_topic(broker: Broker, _: int, is_written: bool = False) -> Iterator[Step]:
    """The name has a dot, so the controller checks it for collisions. The step does not wait for the files' removal."""

    def step() -> None:
        (topic,) = broker.create_topics([new_topic(broker.unique("short.lived"), 1)])
        if is_written:
            broker.connection.ask(produce_request(topic, ONE_RECORD))
        broker.delete_topics([topic])

    yield step


def recent_offset(broker: Broker) -> int:
    """Returns an offset in the last sealed segment of the large topic."""
    (result,) = broker.connection.query("ListOffsets", **list_offsets_fields(broker.topic(1, LARGE), LATEST))["Topics"]
    return int(result["Partitions"][0]["Offset"]) - 3


def recent_records(broker: Broker, _: int) -> Fields:
    return records.fetch_fields(broker.topic(1, LARGE), recent_offset(broker), 1)


def recent_timestamp(broker: Broker, _: int) -> Fields:
    return list_offsets_fields(broker.topic(1, LARGE), records.FIRST_TIMESTAMP + recent_offset(broker))


def earliest_offset(broker: Broker, _: int) -> Fields:
    return list_offsets_fields(broker.topic(1, LARGE), EARLIEST)


def produce_to_large_topic(broker: Broker, _: int) -> Iterator[Step]:
    yield cycle(broker.connection, [produce_request(broker.topic(1, LARGE), ONE_RECORD)])


def produce_idempotently_to_large_topic(broker: Broker, _: int) -> Iterator[Step]:
    topic, sequences = broker.topic(1, LARGE), itertools.count()
    producer = broker.connection.query("InitProducerId", TransactionalId=None)
    yield lambda: broker.connection.ask(produce_request(topic, producer_batch(producer, next(sequences))))


def join_and_leave_large_group(api: str, broker: Broker, _: int) -> Iterator[Step]:
    topic = broker.topic(groups.PARTITIONS)
    yield lambda: groups.Member(broker, api, LARGE, topic).leave()


def send_heartbeats_to_large_group(api: str, broker: Broker, _: int) -> Iterator[Step]:
    member = groups.Member(broker, api, LARGE, broker.topic(groups.PARTITIONS))
    yield member.send_heartbeat
    member.leave()


def create_and_delete_acl(broker: Broker, _: int) -> Iterator[Step]:
    user = "User:new"
    creation = request("CreateAcls", Creations=[admin.acl(LARGE) | {"Principal": user}])
    deletion = request("DeleteAcls", Filters=[admin.acl_filter(LARGE) | {"PrincipalFilter": user}])
    yield lambda: [broker.connection.ask(encoded) for encoded in (creation, deletion)]


def as_user(api: str, broker: Broker, _: int) -> Iterator[Step]:
    """Repeats a Produce or an InitProducerId request as the user whom the ACLs restrict."""
    written = produce_request(broker.topic(1, LARGE), ONE_RECORD)
    with Connection(broker.sasl_port) as connection:
        for encoded in admin.PLAIN_LOGIN:
            connection.ask(encoded)
        yield cycle(connection, [written if api == "Produce" else request(api, TransactionalId=None)])


def group_operations(api: str) -> tuple[Operation, ...]:
    return (
        Operation("join and leave the large group", partial(join_and_leave_large_group, api)),
        Operation("heartbeat in the large group", partial(send_heartbeats_to_large_group, api)),
    )


# Each of these operations uses its own topic or group, of size 1.
COMMON = (
    Operation("Produce", records.produce),
    Operation("Produce and waiting Fetch", records.deliver),
    Operation("Fetch, idle session", records.fetch_nothing),
    Operation("ListOffsets", records.list_latest_offsets),
    Operation("DeleteRecords", records.delete_records, total_size=1_900),
    Operation("InitProducerId", fixed("InitProducerId", TransactionalId=None)),
    Operation("transaction with an offset", partial(records.transact, commits_offset=True)),
    Operation("FindCoordinator", groups.find_coordinators),
    Operation("OffsetCommit", groups.commit_offsets),
    Operation("OffsetFetch", groups.fetch_offsets),
    Operation("classic group, heartbeat", groups.send_classic_heartbeats),
    Operation("classic group, rebalance", groups.rebalance_classic_group),
    Operation("consumer group, heartbeat", partial(groups.send_heartbeats, api=CONSUMER)),
    Operation("consumer group, join and leave", groups.join_and_leave),
    Operation("consumer group, describe", groups.describe_consumer_group),
    Operation("connect", admin.connect),
    Operation("Metadata of a topic", repeated("Metadata", admin.names_of_one_topic)),
    Operation("DescribeCluster", fixed("DescribeCluster")),
    Operation("DescribeConfigs of a topic", repeated("DescribeConfigs", admin.topic_configs)),
    Operation("DescribeLogDirs of a partition", repeated("DescribeLogDirs", admin.log_directories)),
    Operation("alter a topic config", admin.alter_topic_config),
    Operation("create and delete a topic", create_and_delete_topic),
    Operation("create, write and delete a topic", partial(create_and_delete_topic, is_written=True)),
)
SEGMENT_OPERATIONS = (
    Operation("Fetch from the large log", repeated("Fetch", recent_records)),
    Operation("ListOffsets, earliest, of the large log", repeated("ListOffsets", earliest_offset)),
    Operation("ListOffsets by timestamp in the large log", repeated("ListOffsets", recent_timestamp)),
    Operation("Produce to the large log", produce_to_large_topic),
)
ACL_OPERATIONS = (
    Operation("create and delete an ACL", create_and_delete_acl),
    Operation("DescribeAcls of a topic", fixed("DescribeAcls", **admin.acl_filter("other-1"))),
    Operation("Produce, authorized", partial(as_user, "Produce")),
    Operation("InitProducerId, authorized", partial(as_user, "InitProducerId")),
)
PRODUCER_OPERATIONS = (
    Operation("Produce, idempotent, among the producers", produce_idempotently_to_large_topic),
    Operation("Fetch among the producers", repeated("Fetch", recent_records)),
)
DIMENSIONS = (
    Dimension("partitions", 3_000, fill_partitions),
    Dimension("topics", 1_000, fill_topics),
    Dimension("segments", 300, fill_segments, SEGMENT_OPERATIONS),
    Dimension("groups", 1_000, fill_groups),
    Dimension("members", 200, partial(fill_members, CONSUMER), group_operations(CONSUMER)),
    # A share group has at most 1,000 members.
    Dimension("share members", 90, partial(fill_members, SHARE), group_operations(SHARE)),
    Dimension("ACLs", 2_000, fill_acls, ACL_OPERATIONS, is_secure=True),
    Dimension("producers", 1_000, fill_producers, PRODUCER_OPERATIONS),
    Dimension("connections", 500, fill_connections),
)
