"""The scenarios of producers, transactions, consumers of partitions, compaction and retention."""

from support.differential.bindings import UNKNOWN_PRODUCER_ID
from support.differential.history import (
    RECORD_TIME,
    SEGMENT_INTERVAL_MS,
    Batch,
    Cleanup,
    Consume,
    LeaderEpoch,
    Learned,
    TopicId,
)
from support.differential.scenario import Block, Scenario
from support.differential.testbed import HOUR_MS

# The API versions of a producer by its transaction version. Version 2 (KIP-890) adds partitions implicitly.
PRODUCER_VERSIONS = {
    1: {"Produce": range(3, 12), "EndTxn": range(0, 5), "TxnOffsetCommit": range(0, 5)},
    2: {"Produce": range(12, 14), "EndTxn": range(5, 6), "TxnOffsetCommit": range(5, 6)},
}


def identity(actor):
    return dict(
        ProducerId=Learned(actor, "ProducerId", UNKNOWN_PRODUCER_ID), ProducerEpoch=Learned(actor, "ProducerEpoch", 0)
    )


class ProducerScenario(Scenario):
    """The requests that the scenarios of this module share."""

    def __init__(self, rng, partition_counts):
        super().__init__(rng, partition_counts)
        self.timestamp = RECORD_TIME
        self.transaction_version = {actor: rng.choice([1, 2]) for actor in "pq"}
        # If both producers have the same transactional ID, each fences the other.
        self.transactional_id = {"p": "@tx", "q": rng.choice(["@tx", "@tx2", "@tx2"])}

    def produce(self, actor, topic, partition, is_idempotent=False, is_transactional=False):
        keys = self.rng.choices([b"k1", b"k2", b"k3"], k=self.rng.choice([1, 1, 2, 3]))
        records = tuple((key, None if self.chance(0.1) else b"%d" % self.rng.randrange(100)) for key in keys)
        has_producer = is_idempotent or is_transactional
        batch = Batch(
            records,
            self.timestamp + self.rng.randrange(10),
            is_compressed=self.chance(0.2),
            producer=actor if has_producer else None,
            sequence=f"Sequence of {topic}-{partition}",
            sequence_gap=self.rng.choice([-1, 1]) if has_producer and self.chance(0.05) else 0,
            is_transactional=is_transactional,
        )
        data = {"Name": topic, "TopicId": TopicId(topic), "PartitionData": [{"Index": partition, "Records": batch}]}
        return self.request(
            actor,
            "Produce",
            self.versions(actor, "Produce") if is_transactional else None,
            TransactionalId=self.transactional_id[actor] if is_transactional else None,
            Acks=-1 if has_producer else self.rng.choice([-1, -1, 1]),
            TimeoutMs=60_000,
            TopicData=[data],
        )

    def versions(self, actor, api):
        return PRODUCER_VERSIONS[self.transaction_version[actor]][api]

    def initialize(self, actor, bumps_epoch=False):
        values = dict(TransactionalId=self.transactional_id.get(actor), TransactionTimeoutMs=HOUR_MS)
        if bumps_epoch:
            return self.request(actor, "InitProducerId", range(3, 6), **values, **identity(actor))
        return self.request(actor, "InitProducerId", **values)

    def write_in_transaction(self, actor, topic, partition):
        if self.transaction_version[actor] == 1 and self.chance(0.95):
            values = dict(TransactionalId=self.transactional_id[actor], **identity(actor))
            values["Topics"] = [{"Name": topic, "Partitions": [partition]}]
            yield self.request(actor, "AddPartitionsToTxn", range(4), **{f"V3AndBelow{k}": values[k] for k in values})
        yield self.produce(actor, topic, partition, is_transactional=True)

    def end_transaction(self, actor):
        values = dict(TransactionalId=self.transactional_id[actor], Committed=self.chance(0.5), **identity(actor))
        return self.request(actor, "EndTxn", self.versions(actor, "EndTxn"), **values)

    def inspect(self, topic, partition):
        """Returns a step that reads a partition or its state."""
        epoch = LeaderEpoch(topic, partition, self.rng.choice([0, 0, 0, 0, -1, 1]))
        match self.choose(consume=3, fetch=2, offsets=3, epochs=1, producers=2, metadata=1):
            case "consume":
                return Consume(topic, partition, self.chance(0.5))
            case "fetch":
                return self.fetch(topic, partition, CurrentLeaderEpoch=epoch)
            case "offsets":
                time = self.rng.choice([-1, -1, -2, -3, self.timestamp + self.rng.randrange(12)])
                entry = {"PartitionIndex": partition, "Timestamp": time, "CurrentLeaderEpoch": epoch}
                values = dict(ReplicaId=-1, IsolationLevel=self.rng.randrange(2), TimeoutMs=60_000)
                return self.request("r", "ListOffsets", **values, Topics=[{"Name": topic, "Partitions": [entry]}])
            case "epochs":
                entry = {"Partition": partition, "CurrentLeaderEpoch": epoch, "LeaderEpoch": self.rng.randrange(5)}
                topics = [{"Topic": topic, "Partitions": [entry]}]
                return self.request("r", "OffsetForLeaderEpoch", ReplicaId=-1, Topics=topics)
            case "producers":
                return self.request("r", "DescribeProducers", Topics=[{"Name": topic, "PartitionIndexes": [partition]}])
        return self.request("r", "Metadata", Topics=[{"Name": topic}])

    def fetch(self, topic, partition, versions=None, session=None, **entry):
        entry |= {"Partition": partition, "FetchOffset": self.rng.randrange(5), "PartitionMaxBytes": 1 << 20}
        topics = [{"Topic": topic, "TopicId": TopicId(topic), "Partitions": [entry]}]
        return self.request(
            "r", "Fetch", versions, IsolationLevel=self.rng.randrange(2), Topics=topics, **session or {}
        )

    def delete_records(self, topic, partition):
        entry = {"PartitionIndex": partition, "Offset": self.rng.choice([-1, 1, 2, 3, 5])}
        return self.request("r", "DeleteRecords", Topics=[{"Name": topic, "Partitions": [entry]}], TimeoutMs=60_000)


class Producers(ProducerScenario):
    """Plain and idempotent producers, and a reader with and without a fetch session."""

    def steps(self):
        yield self.initialize("i")
        for _ in range(self.rng.randint(15, 30)):
            topic, partition = self.partition()
            match self.choose(plain=5, idempotent=8, inspect=8, session=1, delete=1, initialize=1):
                case "plain":
                    yield self.produce("w", topic, partition)
                case "idempotent":
                    yield self.produce("i", topic, partition, is_idempotent=True)
                case "inspect":
                    yield self.inspect(topic, partition)
                case "session":
                    yield Block(list(self.fetch_session(topic, partition)))
                case "delete":
                    yield self.delete_records(topic, partition)
                case "initialize":
                    yield self.initialize("i", bumps_epoch=self.chance(0.5))

    def fetch_session(self, topic, partition):
        versions = self.rng.choice([range(7, 13), range(13, 19)])
        yield self.fetch(topic, partition, versions, dict(SessionEpoch=0))
        for epoch in 1, 2, self.rng.choice([2, 3]), -1:
            if self.chance(0.5):
                yield self.produce("w", topic, partition)
            session = dict(SessionId=Learned("r", "SessionId", 0), SessionEpoch=epoch)
            yield self.fetch(topic, partition, versions, session)


class Transactions(ProducerScenario):
    """Two transactional producers that write records and offsets."""

    def steps(self):
        yield from map(self.initialize, "qp")
        for _ in range(self.rng.randint(20, 35)):
            actor = self.rng.choice("ppq")
            match self.choose(write=8, offsets=3, end=6, initialize=2, inspect=4, describe=3, group=2):
                case "write":
                    yield from self.write_in_transaction(actor, *self.partition())
                case "offsets":
                    yield from self.commit_offsets(actor)
                case "end":
                    yield self.end_transaction(actor)
                case "initialize":
                    yield self.initialize(actor, bumps_epoch=self.chance(0.5))
                case "inspect":
                    yield self.inspect(*self.partition())
                case "describe":
                    yield self.request("r", "DescribeTransactions", TransactionalIds=["@tx", "@tx2"])
                case "group":
                    yield self.fetch_offsets("r", "@group")

    def commit_offsets(self, actor):
        values = dict(TransactionalId=self.transactional_id[actor], GroupId="@group", **identity(actor))
        if self.transaction_version[actor] == 1:
            yield self.request(actor, "AddOffsetsToTxn", **values)
        versions = self.versions(actor, "TxnOffsetCommit")
        yield self.request(actor, "TxnOffsetCommit", versions, **values, Topics=self.offsets())


class Cleanups(ProducerScenario):
    """Producers that overwrite a few keys in many segments, and a reader after each compaction or retention."""

    def steps(self):
        yield from map(self.initialize, "ip")
        weights = dict(plain=6, idempotent=self.rng.choice([0, 2]), transaction=self.rng.choice([0, 3]), roll=1)
        for _ in range(self.rng.randint(1, 2)):
            for _ in range(self.rng.randint(8, 20)):
                match self.choose(**weights):
                    case "plain":
                        yield self.produce("w", "@table", 0)
                    case "idempotent":
                        yield self.produce("i", "@table", 0, is_idempotent=True)
                    case "transaction":
                        yield from self.write_in_transaction("p", "@table", 0)
                        yield self.end_transaction("p")
                    case "roll":
                        self.timestamp += SEGMENT_INTERVAL_MS
            self.timestamp += SEGMENT_INTERVAL_MS
            cleanup = Cleanup("@table", self.choose(compact=4, delete=1), self.timestamp)
            yield Block([cleanup, Consume("@table", 0, False), Consume("@table", 0, True)], needs_all_nodes=True)
            self.timestamp += SEGMENT_INTERVAL_MS
            yield from (self.inspect("@table", 0) for _ in range(3))
