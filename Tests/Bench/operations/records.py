"""The operations that write and read records. Each generator prepares an operation, yields its step, and cleans up."""

import contextlib
import functools
import glob
import itertools
import json
import os
import random
from collections.abc import Iterator
from typing import Any

from confluent_kafka import Producer
from kafka.record.util import calc_crc32c

from operations.broker import LATEST, Broker, Step, Topic, list_offsets_fields, wait_for
from operations.connection import Connection, Fields, Request, decode, request
from replicated_operations import file_size
from support.clients.raw_client import record
from support.cluster import decode_binary_at, run
from support.differential.batches import HEADER, LENGTH_END, PREFIX, TRANSACTIONAL

# The number of records in a topic of `history`, and the timestamp of its first record. Each record adds a millisecond.
HISTORY_RECORDS, FIRST_TIMESTAMP = 100_000, 1_700_000_000_000
# The number of different requests of an operation that reads at random positions.
RANDOM_REQUESTS = 500
RECORDS_PER_KEY = 10
CONFIG_SET, TOPIC_RESOURCE = 0, 2


@functools.cache
def values() -> list[bytes]:
    """Returns 2,000 JSON documents of about 200 bytes, which compress to between a quarter and a half."""
    generator = random.Random(1)
    words = ["".join(generator.choices("abcdefghijklmnopqrstuvwxyz", k=generator.randint(3, 9))) for _ in range(500)]
    return [
        json.dumps(
            {
                "id": f"{generator.getrandbits(64):016x}",
                "customer": generator.randrange(1_000_000),
                "amount": round(generator.uniform(1, 500), 2),
                "status": generator.choice(["created", "paid", "shipped"]),
                "note": " ".join(generator.choices(words, k=15)),
            }
        ).encode()
        for _ in range(2_000)
    ]


def write(broker: Broker, topic: Topic, count: int, per_batch: int, codec: str = "none") -> None:
    """Writes `count` records to partition 0 with librdkafka, in batches of `per_batch` records."""
    errors: list[object] = []
    settings = {"batch.num.messages": per_batch, "compression.type": codec, "queue.buffering.max.messages": count}
    reports = {"delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(error)}
    producer = Producer({"bootstrap.servers": broker.side.servers, "linger.ms": 10_000, **settings, **reports})
    producer.list_topics(topic.name, timeout=60)
    for number, value in zip(range(count), itertools.cycle(values())):
        producer.produce(topic.name, value, partition=0, timestamp=FIRST_TIMESTAMP + number)
    assert producer.flush(120) == 0 and not errors, f"records were not written: {errors[:1]}"


def history(broker: Broker, per_batch: int, codec: str = "none") -> Topic:
    """Returns a topic with one partition of HISTORY_RECORDS records."""
    name = f"history-{per_batch}-{codec}"
    return broker.topic(1, name, lambda topic: write(broker, topic, HISTORY_RECORDS, per_batch, codec))


def fetch_fields(topic: Topic, offset: int, limit: int) -> Fields:
    partitions = [
        {"Partition": index, "FetchOffset": offset, "PartitionMaxBytes": limit} for index in range(topic.partitions)
    ]
    return dict(MaxBytes=50 << 20, Topics=[{"TopicId": topic.id, "Partitions": partitions}])


_BATCHES: dict[tuple[int, str], bytes] = {}


def prepared_batch(broker: Broker, count: int, codec: str) -> bytes:
    """Returns a batch that librdkafka has encoded. All brokers receive the same bytes."""
    if (count, codec) not in _BATCHES:
        with broker.temporary_topic(1) as topic:
            write(broker, topic, count, count, codec)
            response = broker.connection.query("Fetch", **fetch_fields(topic, 0, 1 << 20))
        data = response["Responses"][0]["Partitions"][0]["Records"]
        assert decode_binary_at(HEADER.format, data, PREFIX.size)[-1] == count, "librdkafka has split the batch"
        _BATCHES[count, codec] = data
    return _BATCHES[count, codec]


def producer_batch(producer: Fields, sequence: int, attributes: int = 0) -> bytes:
    """Returns a batch of one record. `producer` is a response that has a producer ID and an epoch."""
    identity = producer["ProducerId"], producer["ProducerEpoch"], sequence
    body = HEADER.pack(attributes, 0, FIRST_TIMESTAMP, FIRST_TIMESTAMP, *identity, 1) + record(b"x" * 100)
    return PREFIX.pack(0, PREFIX.size - LENGTH_END + len(body), -1, 2, calc_crc32c(body)) + body


def produce_request(topic: Topic, batch: bytes, **fields: Any) -> Request:
    """Returns a request that writes `batch` to every partition."""
    partitions = [{"Index": index, "Records": batch} for index in range(topic.partitions)]
    data = [{"TopicId": topic.id, "PartitionData": partitions}]
    return request("Produce", Acks=-1, TimeoutMs=30_000, TopicData=data, **fields)


def cycle(connection: Connection, requests: list[Request]) -> Step:
    """Returns a step that sends the next of `requests`, and starts again after the last one."""
    following = itertools.cycle(requests)
    return lambda: connection.ask(next(following))


def produce(
    broker: Broker, count: int, codec: str = "none", partitions: int = 1, tls: bool = False, **configs: str
) -> Iterator[Step]:
    batch = prepared_batch(broker, count, codec)
    with broker.temporary_topic(partitions, **configs) as topic, broker.connect(tls) as connection:
        yield cycle(connection, [produce_request(topic, batch)])


def produce_to_partitions(broker: Broker, partitions: int) -> Iterator[Step]:
    return produce(broker, 1, partitions=partitions)


def produce_idempotently(broker: Broker, partitions: int) -> Iterator[Step]:
    producer = decode("InitProducerId", broker.connection.retry(request("InitProducerId", TransactionalId=None)))
    sequences = itertools.count()
    with broker.temporary_topic(partitions) as topic:
        yield lambda: broker.connection.ask(produce_request(topic, producer_batch(producer, next(sequences))))


def transact(broker: Broker, partitions: int, commits_offset: bool = False) -> Iterator[Step]:
    """Each step writes one record to each partition, and commits, as in version 2 of the protocol (KIP-890)."""
    connection, name = broker.connection, broker.unique("transaction")
    producer = decode("InitProducerId", connection.retry(initialize_transactions(broker, name)))
    with broker.temporary_topic(partitions) as topic, broker.temporary_groups() as (group,):
        offsets = [{"Name": topic.name, "Partitions": [{"CommittedOffset": 1}]}]

        def step() -> None:
            nonlocal producer
            identity: Fields = {key: producer[key] for key in ("ProducerId", "ProducerEpoch")} | {
                "TransactionalId": name
            }
            # The markers of the previous transaction may still be in flight, which is a retriable error.
            connection.retry(produce_request(topic, producer_batch(producer, 0, TRANSACTIONAL), TransactionalId=name))
            if commits_offset:
                connection.retry(request("TxnOffsetCommit", GroupId=group, Topics=offsets, **identity))
            producer = connection.query("EndTxn", Committed=True, **identity)

        yield step
        # This request succeeds when the last markers have been written.
        connection.retry(initialize_transactions(broker, name))


def initialize_transactions(broker: Broker, name: str) -> Request:
    """Waits until the transactional ID has a coordinator, and returns its InitProducerId request."""
    broker.connection.retry(request("FindCoordinator", KeyType=1, CoordinatorKeys=[name]))
    return request("InitProducerId", TransactionalId=name, TransactionTimeoutMs=60_000)


def allocate_producer_id(broker: Broker, _: int) -> Iterator[Step]:
    encoded = request("InitProducerId", TransactionalId=None)
    # A broker returns a retriable error while it waits for its next block of IDs.
    yield lambda: broker.connection.retry(encoded)


def bump_producer_epoch(broker: Broker, _: int) -> Iterator[Step]:
    encoded = initialize_transactions(broker, broker.unique("transaction"))
    broker.connection.retry(encoded)
    yield cycle(broker.connection, [encoded])


def random_offsets(end: int = HISTORY_RECORDS) -> list[int]:
    return random.Random(2).sample(range(end), RANDOM_REQUESTS)


def fetch(broker: Broker, limit: int, tls: bool = False) -> Iterator[Step]:
    """Each step reads `limit` bytes from a random offset."""
    topic = history(broker, 10)
    offsets = random_offsets(HISTORY_RECORDS - limit // 100)
    with broker.connect(tls) as connection:
        yield cycle(connection, [request("Fetch", **fetch_fields(topic, offset, limit)) for offset in offsets])


def fetch_nothing(broker: Broker, partitions: int, wait_ms: int = 0) -> Iterator[Step]:
    """Each step is an incremental fetch in a session whose partitions have no new records."""
    connection = broker.connection
    session = connection.query("Fetch", SessionEpoch=0, **fetch_fields(broker.topic(partitions), 0, 1 << 20))
    assert session["SessionId"], "the broker has not created a fetch session"
    epochs, fields = itertools.count(1), dict(SessionId=session["SessionId"], MinBytes=1, MaxWaitMs=wait_ms)
    yield lambda: connection.ask(request("Fetch", SessionEpoch=next(epochs), **fields))
    connection.query("Fetch", SessionId=session["SessionId"])


def deliver(broker: Broker, consumers: int) -> Iterator[Step]:
    """Each step writes one record, for which each consumer waits at the end of the log."""
    batch, offsets = prepared_batch(broker, 1, "none"), itertools.count()
    with broker.temporary_topic(1) as topic, contextlib.ExitStack() as stack:
        connections = [stack.enter_context(broker.connect()) for _ in range(consumers)]
        written = produce_request(topic, batch)

        def step() -> None:
            waiting = request("Fetch", MaxWaitMs=30_000, MinBytes=1, **fetch_fields(topic, next(offsets), 1 << 20))
            for connection in connections:
                connection.send(waiting.frame)
            broker.connection.ask(written)
            for connection in connections:
                assert len(connection.receive_checked("Fetch")) > len(batch), "a fetch has returned no record"

        yield step


def list_latest_offsets(broker: Broker, partitions: int) -> Iterator[Step]:
    yield cycle(broker.connection, [request("ListOffsets", **list_offsets_fields(broker.topic(partitions), LATEST))])


def list_offsets_by_timestamp(broker: Broker, per_batch: int, codec: str = "none") -> Iterator[Step]:
    topic, offsets = history(broker, per_batch, codec), random_offsets()
    requests = [request("ListOffsets", **list_offsets_fields(topic, FIRST_TIMESTAMP + offset)) for offset in offsets]
    found = decode("ListOffsets", broker.connection.ask(requests[0]))["Topics"][0]["Partitions"][0]["Offset"]
    assert found == offsets[0], f"the broker has found offset {found} instead of {offsets[0]}"
    yield cycle(broker.connection, requests)


def delete_records(broker: Broker, partitions: int) -> Iterator[Step]:
    """Each step advances the start of each log by one record. The logs have 2,000 records."""
    batch, offsets = prepared_batch(broker, 2_000, "zstd"), itertools.count(1)
    with broker.temporary_topic(partitions) as topic:
        broker.connection.ask(produce_request(topic, batch))

        def step() -> None:
            offset = next(offsets)
            entries = [{"PartitionIndex": index, "Offset": offset} for index in range(partitions)]
            topics = [{"Name": topic.name, "Partitions": entries}]
            broker.connection.ask(request("DeleteRecords", Topics=topics, TimeoutMs=30_000))

        yield step


def set_config(resource_type: int, name: str, key: str, value: object) -> Request:
    configs = [{"Name": key, "ConfigOperation": CONFIG_SET, "Value": str(value)}]
    resource = {"ResourceType": resource_type, "ResourceName": name, "Configs": configs}
    return request("IncrementalAlterConfigs", Resources=[resource])


def compact(broker: Broker, count: int) -> Iterator[Step]:
    """The only step enables compaction for a log of small records, and waits until all sealed segments are clean."""
    # Kafka's minimum segment size is 1 MiB.
    with broker.temporary_topic(1, segment_bytes=max(count * 4, 1 << 20)) as topic:
        keys = ["--record-key-range", str(count // RECORDS_PER_KEY), "--key-distribution", "random"]
        amount = ["--num-records", str(count), "--record-size", "50", "--throughput", "-1"]
        run("producer-perf-test", "--bootstrap-server", broker.side.servers, "--topic", topic.name, *keys, *amount)
        paths = sorted(glob.glob(os.path.join(broker.node.log_dirs[0], f"{topic.name}-0", "*.log")))
        sealed = {path: file_size(path) for path in paths[:-1]}
        assert sealed, "the log has no sealed segment"

        def step() -> None:
            broker.connection.ask(set_config(TOPIC_RESOURCE, topic.name, "cleanup.policy", "compact"))
            # Every segment repeats some keys, so the cleaner changes the size of every segment.
            wait_for("the compaction", lambda: all(file_size(path) != size for path, size in sealed.items()))

        yield step
