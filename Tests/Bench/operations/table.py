"""The operations and the tools that the benchmark measures, each with a small and a large input."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from operations import admin, groups, records, tools
from operations.admin import fixed, repeated
from operations.broker import Broker, Step

CODECS = ("gzip", "snappy", "lz4", "zstd")
# By default, a cleaner looks for work only every 15 seconds.
EAGER_CLEANER = (("log.cleaner.backoff.ms", 200),)


@dataclass(frozen=True)
class Operation:
    """Work for which the benchmark measures the broker's CPU time."""

    # The name, with `{}` in place of the size.
    name: str
    prepare: Callable[[Broker, int], Iterator[Step]]
    sizes: tuple[int, ...] = (1,)
    # A run ends early when the sizes of its steps add up to this number, which bounds the data that it needs.
    total_size: int = 10**9
    # Whether the operation needs a node with an authorizer and a SASL listener.
    is_secure: bool = False
    # The broker settings that would disturb other operations, as pairs of a name and a value.
    settings: tuple[tuple[str, Any], ...] = ()
    # Whether a second step is possible. An unmeasured step then precedes each run.
    is_repeatable: bool = True


@dataclass(frozen=True)
class Tool:
    """A command for which the benchmark measures the tool's own CPU time."""

    name: str
    prepare: Callable[[Broker, int], Iterator[tools.Command]]
    sizes: tuple[int, ...]


def produce(name: str, sizes: tuple[int, ...] = (10, 2_000), **options: Any) -> Operation:
    """A record has about 200 bytes, so a run writes at most 200 MB."""
    return Operation(f"Produce, {name}: {{}} records", partial(records.produce, **options), sizes, 1_000_000)


RECORDS = [
    produce("uncompressed", (1, 2_000)),
    *(produce(codec, codec=codec) for codec in CODECS),
    *(produce(f"the broker compresses with {codec}", compression_type=codec) for codec in ("lz4", "zstd")),
    produce("TLS", (1, 2_000), tls=True),
    Operation("Produce: {} partitions", records.produce_to_partitions, (10, 200), 500_000),
    Operation("Produce, idempotent: {} partitions", records.produce_idempotently, (1, 50)),
    Operation("Fetch at random offsets: {} bytes", records.fetch, (4_096, 1_000_000), 2 * 10**9),
    Operation("Fetch, TLS: {} bytes", partial(records.fetch, tls=True), (4_096, 1_000_000)),
    Operation("Fetch, idle session: {} partitions", records.fetch_nothing, (1, 1_000)),
    Operation("Fetch, idle session that waits: {} partitions", partial(records.fetch_nothing, wait_ms=1), (1, 1_000)),
    Operation("Produce and waiting Fetch: {} consumers", records.deliver, (1, 20)),
    Operation("ListOffsets, latest: {} partitions", records.list_latest_offsets, (1, 1_000)),
    Operation("ListOffsets by timestamp: batches of {}", records.list_offsets_by_timestamp, (10, 1_000)),
    Operation(
        "ListOffsets by timestamp, lz4: batches of {}",
        partial(records.list_offsets_by_timestamp, codec="lz4"),
        (1_000,),
    ),
    Operation("OffsetForLeaderEpoch: {} partitions", repeated("OffsetForLeaderEpoch", admin.leader_epochs), (1, 1_000)),
    Operation("DeleteRecords: {} partitions", records.delete_records, (1, 20), 1_900),
    Operation(
        "compaction: {} records", records.compact, (100_000, 3_000_000), settings=EAGER_CLEANER, is_repeatable=False
    ),
]
TRANSACTIONS = [
    Operation("InitProducerId, idempotent", records.allocate_producer_id),
    Operation("InitProducerId, transactional", records.bump_producer_epoch),
    Operation("transaction: {} partitions", records.transact, (1, 50)),
    Operation("transaction with an offset", partial(records.transact, commits_offset=True)),
    Operation("DescribeProducers: {} partitions", repeated("DescribeProducers", admin.producers), (1, 1_000)),
]
GROUPS = [
    Operation("FindCoordinator: {} groups", groups.find_coordinators, (1, 100)),
    Operation("OffsetCommit: {} partitions", groups.commit_offsets, (1, 100), 500_000),
    Operation("OffsetCommit, synced only by Martlet: {} partitions", groups.commit_synced_offsets),
    Operation("OffsetFetch: {} partitions", groups.fetch_offsets, (1, 1_000)),
    Operation("classic group, heartbeat: {} members", groups.send_classic_heartbeats, (1, 50)),
    Operation("classic group, rebalance: {} members", groups.rebalance_classic_group, (1, 50)),
    Operation("classic group, describe: {} members", groups.describe_classic_group, (1, 50)),
    Operation(
        "consumer group, heartbeat: {} members", partial(groups.send_heartbeats, api="ConsumerGroupHeartbeat"), (1, 50)
    ),
    Operation("consumer group, join and leave: {} members", groups.join_and_leave, (1, 50)),
    Operation("consumer group, describe: {} members", groups.describe_consumer_group, (1, 50)),
    Operation(
        "share group, heartbeat: {} members", partial(groups.send_heartbeats, api="ShareGroupHeartbeat"), (1, 50)
    ),
    Operation("share group, fetch and accept: {} records", groups.fetch_shared, (10, 500), 90_000),
    Operation("ListGroups: {} groups", groups.list_groups, (10, 1_000)),
]
QUORUM = [{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}]
ADMIN = [
    Operation("ApiVersions", fixed("ApiVersions", ClientSoftwareName="bench", ClientSoftwareVersion="1")),
    Operation("connect", admin.connect),
    Operation("connect, TLS", partial(admin.connect, tls=True)),
    Operation("Metadata: {} partitions", repeated("Metadata", admin.names_of_one_topic), (1, 2_000)),
    Operation("Metadata: {} topics", repeated("Metadata", admin.names_of_topics), (10, 300)),
    Operation(
        "DescribeTopicPartitions: {} partitions",
        repeated("DescribeTopicPartitions", admin.names_of_one_topic),
        (1, 2_000),
    ),
    Operation("DescribeCluster", fixed("DescribeCluster")),
    Operation("DescribeQuorum", fixed("DescribeQuorum", Topics=QUORUM)),
    Operation("ListPartitionReassignments", fixed("ListPartitionReassignments")),
    Operation("DescribeConfigs: {} topics", repeated("DescribeConfigs", admin.topic_configs), (1, 300)),
    Operation("DescribeConfigs: a broker", repeated("DescribeConfigs", admin.broker_configs)),
    Operation("IncrementalAlterConfigs: {} partitions", admin.alter_topic_config, (1, 1_000)),
    Operation("DescribeLogDirs: {} partitions", repeated("DescribeLogDirs", admin.log_directories), (1, 1_000)),
    Operation("create and delete a topic: {} partitions", admin.create_and_delete_topic, (1, 100)),
    Operation(
        "create, extend and delete a topic: {} partitions",
        partial(admin.create_and_delete_topic, adds_partitions=True),
        (1, 100),
    ),
]
SECURITY = [
    Operation("SASL login, PLAIN", partial(admin.log_in, mechanism="PLAIN"), is_secure=True),
    Operation("SASL login, SCRAM", partial(admin.log_in, mechanism="SCRAM-SHA-512"), is_secure=True),
    Operation("create and delete an ACL: {} ACLs", admin.create_and_delete_acl, (10, 1_000), is_secure=True),
    Operation("DescribeAcls: {} ACLs", admin.describe_acls, (10, 1_000), is_secure=True),
    Operation("Produce, authorized: {} ACLs", admin.produce_with_acls, (10, 1_000), is_secure=True),
]
OPERATIONS = RECORDS + TRANSACTIONS + GROUPS + ADMIN + SECURITY

TOOLS = [
    Tool("tool topics --describe: {} topics", tools.on_topics("topics", "--describe", "--topic"), (1, 300)),
    Tool(
        "tool configs --describe: {} partitions", tools.on_partitions("configs", "--describe", "--all", "--topic"), (1,)
    ),
    Tool("tool get-offsets: {} partitions", tools.on_partitions("get-offsets", "--topic"), (1, 1_000)),
    Tool("tool log-dirs: {} partitions", tools.on_partitions("log-dirs", "--describe", "--topic-list"), (1, 1_000)),
    Tool("tool consumer-groups --describe: {} groups", tools.describe_groups, (1, 200)),
    Tool("tool console-producer: {} records", tools.produce_lines, (1, 500_000)),
    Tool("tool console-consumer: {} records", tools.consume_lines, (1, records.HISTORY_RECORDS)),
]
