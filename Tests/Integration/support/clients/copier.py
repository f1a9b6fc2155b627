"""A process that copies one topic to another exactly once. The tests restart it when it fails.

usage: copier.py CLIENT BOOTSTRAP SOURCE TARGET

Each transaction contains copied records and their source offsets. CLIENT is librdkafka, kafka-python or aiokafka. The
process exits if its client raises an error or if a transaction takes too long. The time limit is needed because
kafka-python 3.0 loses a request whose coordinator has failed, and then waits forever. The next process fences the
previous one and resumes from the last commit.
"""

import asyncio
import signal
import sys

PARTITIONS = 3
# The maximum number of records in a transaction.
BATCH = 200
# The request timeout and the transaction timeout, in milliseconds.
REQUEST, TRANSACTION = 3_000, 10_000
# The time limit for one transaction in seconds, including the client's retries.
TIMEOUT = 10


def next_turn():
    """Restarts the watchdog timer. If the process hangs, SIGALRM terminates it."""
    signal.alarm(TIMEOUT)
    return True


def librdkafka(bootstrap, source, target):
    from confluent_kafka import Consumer, Producer, TopicPartition

    common = {"bootstrap.servers": bootstrap, "socket.timeout.ms": REQUEST}
    producer = Producer({**common, "transactional.id": target, "transaction.timeout.ms": TRANSACTION, "linger.ms": 0})
    # This must come first: it completes the previous process's transaction, so the committed offsets are final.
    producer.init_transactions(TIMEOUT)
    consumer = Consumer(
        {
            **common,
            "group.id": target,
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
    )
    consumer.assign(consumer.committed([TopicPartition(source, n) for n in range(PARTITIONS)], TIMEOUT))
    while next_turn():
        batch = [message for message in consumer.consume(BATCH, 0.1) if not message.error()]
        if not batch:
            continue
        producer.begin_transaction()
        for message in batch:
            producer.produce(target, message.value(), partition=message.partition())
        ends = {message.partition(): message.offset() + 1 for message in batch}
        producer.send_offsets_to_transaction(
            [TopicPartition(source, *end) for end in ends.items()], consumer.consumer_group_metadata(), TIMEOUT
        )
        producer.commit_transaction(TIMEOUT)


def kafka_python(bootstrap, source, target):
    from kafka import KafkaConsumer, KafkaProducer, TopicPartition
    from kafka.structs import OffsetAndMetadata

    common = {"bootstrap_servers": bootstrap.split(","), "request_timeout_ms": REQUEST}
    producer = KafkaProducer(
        **common, transactional_id=target, transaction_timeout_ms=TRANSACTION, acks="all", max_block_ms=TIMEOUT * 1000
    )
    producer.init_transactions()
    consumer = KafkaConsumer(
        **common,
        group_id=target,
        isolation_level="read_committed",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
    )
    consumer.assign([TopicPartition(source, n) for n in range(PARTITIONS)])
    while next_turn():
        batches = consumer.poll(100, max_records=BATCH)
        if not batches:
            continue
        producer.begin_transaction()
        for records in batches.values():
            for record in records:
                producer.send(target, record.value, partition=record.partition)
        ends = {place: OffsetAndMetadata(records[-1].offset + 1, "", -1) for place, records in batches.items()}
        producer.send_offsets_to_transaction(ends, consumer.group_metadata())
        producer.commit_transaction()


async def copy_with_aiokafka(bootstrap, source, target):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

    common = {"bootstrap_servers": bootstrap, "request_timeout_ms": REQUEST}
    producer = AIOKafkaProducer(**common, transactional_id=target, transaction_timeout_ms=TRANSACTION)
    await producer.start()
    consumer = AIOKafkaConsumer(
        **common,
        group_id=target,
        isolation_level="read_committed",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
    )
    consumer.assign([TopicPartition(source, n) for n in range(PARTITIONS)])
    await consumer.start()
    while next_turn():
        batches = await consumer.getmany(timeout_ms=100, max_records=BATCH)
        if not batches:
            continue
        async with producer.transaction():
            for records in batches.values():
                for record in records:
                    await producer.send(target, record.value, partition=record.partition)
            ends = {place: records[-1].offset + 1 for place, records in batches.items()}
            await producer.send_offsets_to_transaction(ends, target)


CLIENTS = {
    "librdkafka": librdkafka,
    "kafka-python": kafka_python,
    "aiokafka": lambda *arguments: asyncio.run(copy_with_aiokafka(*arguments)),
}


if __name__ == "__main__":
    next_turn()
    CLIENTS[sys.argv[1]](*sys.argv[2:])
