"""Compacted and transactional topics with several leader epochs, and the readers that must consume them.

A *reader* is a command with the arguments BOOTSTRAP TOPIC ISOLATION START... For each start offset, it consumes
partition 0 up to the record with the key `end`, and prints "START OFFSET KEY VALUE" for each record. ISOLATION is
`read_committed` or `read_uncommitted`, and the VALUE of a tombstone is `null`.
"""

import collections
import itertools
import subprocess
import time

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from support.clients.raw_client import RawClient, until
from support.cluster import decode_binary_at

TIMEOUT = 120
ISOLATION_LEVELS = "read_committed", "read_uncommitted"
BROKER_SETTINGS = {
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.backoff.ms": 100,
    # Martlet compacts only the segments below the checkpointed recovery point.
    "log.flush.offset.checkpoint.interval.ms": 200,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
}
COMPACTED = {"cleanup_policy": "compact", "segment_ms": 1, "min_cleanable_dirty_ratio": 0}
TOPICS = {
    "plain": COMPACTED,
    "codecs": COMPACTED,
    "transactions": COMPACTED,
    # Compaction also removes the tombstones and the transaction markers of this topic.
    "expired": {**COMPACTED, "delete_retention_ms": 1},
    "uncompacted": {},
}
# The topics that are written without a producer ID. Many clients need a plug-in for the codecs other than gzip.
CODECS = {"plain": ["none", "gzip"], "codecs": ["snappy", "lz4", "zstd"]}
TRANSACTIONAL = [topic for topic in TOPICS if topic not in CODECS]
# The keys of each batch of each leader epoch. A minus sign marks a tombstone. Compaction removes every `price` but the
# last, so it removes whole epochs, whole batches, and the first, middle and last records of a batch.
EPOCHS = [
    ["name price gone", "price a price b price"],
    ["price"],
    ["price price"],
    ["price", "price c price d price", "-gone e price"],
    ["price price", "f price"],
]
# Removing a marker takes one compaction for its records, one to set its delete horizon, and one for the marker.
FINAL_COMPACTIONS = 3

Record = collections.namedtuple("Record", "offset key value is_aborted")
Batch = collections.namedtuple("Batch", "base_offset last_offset records codec is_control")


def partition_metadata(cluster):
    topics = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0}).list_topics(timeout=TIMEOUT).topics
    return {name: topic.partitions[0] for name, topic in topics.items() if topic.partitions}


def wait_for_full_isrs(cluster):
    def are_full():
        partitions = partition_metadata(cluster).values()
        return all(p.leader > 0 and set(p.isrs) == set(p.replicas) for p in partitions)

    until(are_full, "every partition has a leader and a full ISR", TIMEOUT)


def fetch(port, topic, offset):
    """Returns the partition response to a consumer's Fetch request, once the broker leads the partition."""
    partitions = [{"Partition": 0, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20}]

    def attempt():
        with RawClient(port, timeout=TIMEOUT) as client:
            response = client.call("Fetch", 12, Topics=[{"Topic": topic, "Partitions": partitions}])
        (result,) = response["Responses"][0]["Partitions"]
        return result["ErrorCode"] == 0 and result

    return until(attempt, f"{topic} can be fetched", TIMEOUT)


def split_batches(data):
    """Yields the header fields and the bytes of each batch in `data`."""
    while data:
        base, size, attributes, last_delta, count = decode_binary_at(">qi9xhi30xi", data)
        yield Batch(base, base + last_delta, count, attributes & 7, bool(attributes & 32)), data[: 12 + size]
        data = data[12 + size :]


def consumed_batches(port, topic):
    """Returns the batches that a consumer receives from the leader at `port`."""
    batches = []
    while data := fetch(port, topic, batches[-1].last_offset + 1 if batches else 0)["Records"]:
        batches += [batch for batch, _ in split_batches(data)]
    return batches


class CompactedTopics:
    """Writes the topics, and knows from the acknowledgements which records a consumer must receive."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.written = {topic: [] for topic in TOPICS}
        self.codecs = {topic: itertools.cycle(codecs) for topic, codecs in CODECS.items()}
        self.ports = {}
        self.timestamp = 0

    def write(self):
        """Writes each epoch after a rolling restart, which uses SIGTERM and SIGKILL in turn, and awaits compaction."""
        for topic, configs in TOPICS.items():
            self.cluster.create_topic(topic, **configs)
        for epoch, batches in enumerate(EPOCHS):
            for node in self.cluster.nodes.values() if epoch else ():
                node.terminate() if epoch % 2 else node.kill()
                node.start()
                node.wait_ready(TIMEOUT)
                wait_for_full_isrs(self.cluster)
            self.find_leaders()
            self.write_epoch(batches)
        producer = self.producer("none")
        self.send(producer, TOPICS, "filler")
        self.send(producer, TOPICS, "filler")
        for key in ["filler"] * FINAL_COMPACTIONS + ["end"]:
            self.send(producer, TOPICS, key)
            self.wait_for_compaction()
        return self

    def find_leaders(self):
        wait_for_full_isrs(self.cluster)
        self.ports = {name: self.cluster.port(p.leader) for name, p in partition_metadata(self.cluster).items()}

    def producer(self, codec, transactional_id=None):
        # With this linger time, each flush sends exactly one batch for each topic.
        config = {"bootstrap.servers": self.cluster.bootstrap, "log_level": 0, "linger.ms": 10_000}
        transactional = {"transactional.id": transactional_id} if transactional_id else {}
        producer = Producer({**config, **transactional, "compression.type": codec})
        if transactional_id:
            producer.list_topics(timeout=TIMEOUT)
            producer.init_transactions(TIMEOUT)
        return producer

    def write_epoch(self, batches):
        """Writes each batch inside another producer's aborted transaction. The two producers swap roles."""
        committing, aborting = self.producer("gzip", "first"), self.producer("none", "second")
        for keys in batches:
            for topic, codecs in self.codecs.items():
                self.send(self.producer(next(codecs)), [topic], keys)
            aborting.begin_transaction()
            self.send(aborting, TRANSACTIONAL, "name never", is_aborted=True)
            committing.begin_transaction()
            self.send(committing, TRANSACTIONAL, keys)
            committing.commit_transaction(TIMEOUT)
            self.wait_for_markers(1)
            aborting.abort_transaction(TIMEOUT)
            self.wait_for_markers(2)
            committing, aborting = aborting, committing

    def send(self, producer, topics, keys, is_aborted=False):
        # A batch starts a new segment only if its timestamp is more than `segment.ms` after the segment's first batch.
        self.timestamp = max(int(time.time() * 1000), self.timestamp + COMPACTED["segment_ms"] + 1)
        deliveries = []
        options = {"timestamp": self.timestamp, "on_delivery": lambda *result: deliveries.append(result)}
        for topic, key in itertools.product(topics, keys.split()):
            # librdkafka compresses a batch only if the batch becomes smaller.
            value = None if key.startswith("-") else f"{len(self.written[topic])}-{'x' * 100}"
            producer.produce(topic, value, key.lstrip("-"), 0, **options)
        assert producer.flush(TIMEOUT) == 0, "the records were not acknowledged in time"
        for error, message in deliveries:
            assert error is None, error
            value = (message.value() or b"null").decode()
            self.written[message.topic()].append(Record(message.offset(), message.key().decode(), value, is_aborted))

    def wait_for_markers(self, count):
        """Waits for `count` markers after the last record, so that every run assigns the same offsets."""
        for topic in TRANSACTIONAL:
            end = self.written[topic][-1].offset + 1 + count
            until(lambda t=topic, e=end: fetch(self.ports[t], t, 0)["HighWatermark"] == e, "the marker", TIMEOUT)

    def wait_for_compaction(self):
        """Waits until compaction has removed the third last record. The last record is in the active segment."""
        for topic in TOPICS.keys() - {"uncompacted"}:
            offset = self.written[topic][-3].offset
            until(
                lambda t=topic, o=offset: all(b.base_offset != o for b in self.batches(t)),
                f"{topic} is compacted",
                TIMEOUT,
            )

    def batches(self, topic):
        return consumed_batches(self.ports[topic], topic)

    def expected(self, topic, isolation):
        """Returns the records that a consumer must receive from offset 0."""
        records = self.written[topic]
        committed = [record for record in records if not record.is_aborted]
        if topic == "uncompacted":
            return committed if isolation == "read_committed" else records
        latest = sorted({record.key: record for record in committed}.values())
        return [record for record in latest if topic != "expired" or record.value != "null"]

    def check(self, reader, topic, isolation):
        """Asserts that `reader` receives exactly the expected records from every offset, including those in gaps."""
        records = self.expected(topic, isolation)
        starts = range(records[-1].offset + 1)
        command = [*reader, self.cluster.bootstrap, topic, isolation, *map(str, starts)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=5 * TIMEOUT)
        assert done.returncode == 0, f"the reader failed after {done.stdout.splitlines()[-1:]}: {done.stderr}"
        expected = [f"{start} {r.offset} {r.key} {r.value}" for start in starts for r in records if r.offset >= start]
        for line, wanted in itertools.zip_longest(done.stdout.splitlines(), expected):
            assert line == wanted, f"the reader printed {line} instead of {wanted}"
