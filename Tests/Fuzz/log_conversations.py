"""Conversations of producers, transactions and consumers with partition leaders."""

import time

import batches
import configs
from session import TRANSACTION_KEY, require

READ_COMMITTED = 1


def produce(s, topic, transactional_id=None, since=0, until=None, **batch):
    for is_mutated in [True] * (s.rng.random() < s.mutation_rate) + [False]:
        s.call(
            "Produce",
            since,
            until,
            TransactionalId=transactional_id,
            Acks=s.rng.choice([-1, -1, 1]),
            TimeoutMs=2_000,
            TopicData=[
                dict(
                    Name=topic.name,
                    TopicId=topic.id,
                    PartitionData=[
                        dict(Index=index, Records=batches.build(s.rng, is_mutated=is_mutated, **batch))
                        for index in (0, 1)
                    ],
                )
            ],
        )


def fetch(s, topic, offset=0, since=0, **fields):
    partitions = [dict(Partition=index, FetchOffset=offset, PartitionMaxBytes=100_000) for index in (0, 1)]
    return s.call(
        "Fetch",
        since,
        **{
            "MaxWaitMs": 10,
            "MinBytes": 1,
            "MaxBytes": 500_000,
            "IsolationLevel": s.rng.randrange(2),
            "Topics": [dict(Topic=topic.name, TopicId=topic.id, Partitions=partitions)],
            **fields,
        },
    )


def inspect_log(s, topic):
    for timestamp in s.rng.sample([-1, -2, -3, -4, -5, -6, 0, int(time.time() * 1000), 2**63 - 1], 2):
        s.call(
            "ListOffsets",
            ReplicaId=-1,
            IsolationLevel=s.rng.randrange(2),
            TimeoutMs=1_000,
            Topics=[dict(Name=topic.name, Partitions=[dict(PartitionIndex=0, Timestamp=timestamp)])],
        )
    s.call("OffsetForLeaderEpoch", ReplicaId=-1, Topics=[dict(Topic=topic.name, Partitions=[dict(LeaderEpoch=0)])])
    s.call("DescribeProducers", Topics=[dict(Name=topic.name, PartitionIndexes=[0, 1])])


def produce_and_fetch(s, topic=None):
    topic = topic or s.topic(
        **s.rng.choice(
            [
                {},
                {"message.timestamp.after.max.ms": str(2**63 - 1), "segment.ms": "1", "index.interval.bytes": "0"},
                {
                    "message.timestamp.after.max.ms": str(2**63 - 1),
                    "segment.ms": "1",
                    "cleanup.policy": "compact,delete",
                    "min.cleanable.dirty.ratio": "0",
                    "delete.retention.ms": s.rng.choice(["0", str(2**63 - 1)]),
                },
                {"compression.type": s.rng.choice(["gzip", "zstd", "uncompressed"])},
                {"message.timestamp.type": "LogAppendTime"},
            ]
        )
    )
    for _ in range(3):
        produce(s, topic)
    fetch(s, topic)
    inspect_log(s, topic)
    s.call(
        "DeleteRecords", TimeoutMs=500, Topics=[dict(Name=topic.name, Partitions=[dict(PartitionIndex=0, Offset=2)])]
    )
    fetch(s, topic, offset=2)


def topic_configs(s):
    topic = s.topic()
    for _ in range(2):
        for name, value in configs.sample(s.rng, configs.TOPIC, 5).items():
            s.admin(
                "IncrementalAlterConfigs",
                Resources=[
                    dict(ResourceType=configs.TOPIC, ResourceName=topic.name, Configs=[dict(Name=name, Value=value)])
                ],
            )
        produce_and_fetch(s, topic)


def fetch_session(s):
    topic = s.topic()
    version = s.version("Fetch", since=7)
    produce(s, topic)
    session_id = require(fetch(s, topic, since=version, until=version, SessionEpoch=0))["SessionId"]
    forgotten = [dict(Topic=topic.name, TopicId=topic.id, Partitions=[1])]
    epoch = 1
    for change in [{}, {"Topics": []}, {"Topics": [], "ForgottenTopicsData": forgotten}, {}]:
        for _ in range(4):
            response = fetch(s, topic, 3, version, until=version, SessionId=session_id, SessionEpoch=epoch, **change)
            epoch += 1
            # INVALID_FETCH_SESSION_EPOCH means that a mutated request has used this epoch.
            if response.get("ErrorCode") != 71:
                break
        produce(s, topic)
    fetch(s, topic, since=version, until=version, SessionId=session_id, SessionEpoch=-1)


def follower_fetch(s):
    topic = s.topic()
    produce(s, topic)
    follower = s.rng.choice([1, 2, 3])
    for offset in 0, 3, s.sometimes("int64", 3, rate=1):
        fetch(
            s,
            topic,
            ReplicaId=follower,
            ReplicaState=dict(ReplicaId=follower),
            Topics=[
                dict(
                    Topic=topic.name,
                    TopicId=topic.id,
                    Partitions=[
                        dict(
                            CurrentLeaderEpoch=0,
                            FetchOffset=offset,
                            LastFetchedEpoch=s.rng.choice([-1, 0]),
                            LogStartOffset=0,
                            PartitionMaxBytes=100_000,
                        )
                    ],
                )
            ],
        )
    produce(s, topic)


def idempotent_producer(s):
    topic = s.topic()
    producer = require(s.call("InitProducerId", TransactionalId=None, TransactionTimeoutMs=60_000))
    identity = s.sometimes("int64", producer["ProducerId"]), s.sometimes("int16", producer["ProducerEpoch"])
    first = s.rng.choice([0, 0, 2**31 - 4, 2**31 - 2, 2**31 - 1])
    for step in 0, 3, 3, 6:
        produce(s, topic, producer=identity, sequence=(first + step) % 2**31)
    s.call("InitProducerId", 3, TransactionalId=None, ProducerId=identity[0], ProducerEpoch=identity[1])
    s.call(
        "WriteTxnMarkers",
        Markers=[
            dict(
                ProducerId=identity[0], ProducerEpoch=identity[1], Topics=[dict(Name=topic.name, PartitionIndexes=[0])]
            )
        ],
    )
    inspect_log(s, topic)


def transaction(s):
    topic, transactional_id, group = s.topic(), s.name("transaction"), s.name("group")
    node, group_node = s.coordinator(transactional_id, TRANSACTION_KEY), s.coordinator(group)
    # Transaction version 2 (KIP-890) adds partitions implicitly and bumps the epoch with every transaction.
    is_version_2 = s.rng.random() < 0.5
    producer = require(
        s.call(
            "InitProducerId",
            node=node,
            TransactionalId=transactional_id,
            TransactionTimeoutMs=s.rng.choice([100, 60_000, 60_000]),
        )
    )
    for sequence in 0, 0 if is_version_2 else 3:
        identity = dict(
            TransactionalId=transactional_id, ProducerId=producer["ProducerId"], ProducerEpoch=producer["ProducerEpoch"]
        )
        topics = [dict(Name=topic.name, Partitions=[0, 1])]
        s.call(
            "AddPartitionsToTxn",
            node=node,
            Transactions=[dict(identity, Topics=topics)],
            V3AndBelowTopics=topics,
            **{f"V3AndBelow{name}": value for name, value in identity.items()},
        )
        produce(
            s,
            topic,
            transactional_id,
            *((12, None) if is_version_2 else (0, 11)),
            sequence=sequence,
            producer=(producer["ProducerId"], producer["ProducerEpoch"]),
            attributes=batches.TRANSACTIONAL,
        )
        s.call("AddOffsetsToTxn", node=node, GroupId=group, **identity)
        s.call(
            "TxnOffsetCommit",
            *((5, None) if is_version_2 else (0, 4)),
            node=group_node,
            GroupId=group,
            **identity,
            Topics=[
                dict(Name=topic.name, TopicId=topic.id, Partitions=[dict(CommittedOffset=1, CommittedMetadata="text")])
            ],
        )
        s.call("DescribeTransactions", node=node, TransactionalIds=[transactional_id])
        s.call("ListTransactions", node=node, StateFilters=["Ongoing"], ProducerIdFilters=[producer["ProducerId"]])
        ending = s.rng.random()
        if ending < 0.15:
            s.call(
                "WriteTxnMarkers",
                Markers=[
                    dict(
                        ProducerId=producer["ProducerId"],
                        ProducerEpoch=producer["ProducerEpoch"],
                        TransactionResult=True,
                        Topics=[
                            dict(Name=name, PartitionIndexes=[0, 1]) for name in (topic.name, "__consumer_offsets")
                        ],
                    )
                ],
            )
        if ending < 0.8:
            ended = s.call(
                "EndTxn", *((5, None) if is_version_2 else (0, 4)), node=node, Committed=ending < 0.5, **identity
            )
        else:
            ended = s.call("InitProducerId", 3, node=node, TransactionTimeoutMs=60_000, **identity)
        if ended.get("ProducerId", -1) >= 0:
            producer = ended
    fetch(s, topic, IsolationLevel=READ_COMMITTED)
    inspect_log(s, topic)


CONVERSATIONS = [produce_and_fetch, topic_configs, fetch_session, follower_fetch, idempotent_producer, transaction]
