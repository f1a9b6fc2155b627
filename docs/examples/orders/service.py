"""Shared code of the confluent-kafka services: reading a partition's keys, a reliable producer and the poll loop."""

import signal
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition


# Retriable errors that occur during a leader election.
RETRIABLE_ERRORS = (
    KafkaError.OFFSET_NOT_AVAILABLE, KafkaError.NOT_LEADER_FOR_PARTITION, KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError._TRANSPORT, KafkaError._TIMED_OUT)


def keys(bootstrap, topic, partition):
    """Returns the keys of all records that are currently in a partition."""
    place = TopicPartition(topic, partition, 0)
    reader = Consumer({
        "bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False,
        "auto.offset.reset": "earliest"})
    try:
        # Gets the end offset from the leader. Reading until no more records arrive would be wrong: just after an
        # election, the new leader's high watermark can lag behind the committed records.
        following, end = bounds(reader, place)
        found = set()
        reader.assign([place])
        while following < end:
            record = reader.poll(1)
            if record is not None and record.error() is None:
                found.add(record.key())
                following = record.offset() + 1
        return found
    finally:
        reader.close()


def bounds(reader, place):
    """Returns the start and end offset of a partition."""
    while True:
        try:
            return reader.get_watermark_offsets(place, timeout=5)
        except KafkaException as error:
            if error.args[0].code() not in RETRIABLE_ERRORS:
                raise
            # Refreshes the metadata. Otherwise librdkafka keeps using the old leader.
            reader.list_topics(place.topic, timeout=30)


class Writer:
    """An idempotent producer that detects every failed delivery."""

    def __init__(self, bootstrap):
        self.failures = []
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})

    def write(self, topic, partition, key, value):
        while True:
            try:
                self.producer.produce(topic, value, key, partition, on_delivery=self.delivered)
                return
            except BufferError:
                self.producer.poll(0.1)

    def delivered(self, error, record):
        if error is not None:
            self.failures.append(error)

    def finish(self):
        """Waits for all deliveries. A failed delivery is fatal, so that no offset is committed."""
        self.producer.flush()
        if self.failures:
            raise KafkaException(self.failures[0])


def commit(consumer, offsets):
    """Commits offsets. If the commit fails, the records are redelivered and deduplicated."""
    try:
        if offsets:
            consumer.commit(offsets=offsets, asynchronous=False)
    except KafkaException as error:
        print(error, file=sys.stderr)


def run(consumer, take, finish, batch=500):
    """Consumes until Ctrl-C or SIGTERM. Calls `finish` when a poll is empty or enough records are in flight."""
    reported = []
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: reported.append(True))
    taken = 0
    while not reported:
        record = consumer.poll(0 if taken else 0.2)
        if record is not None and record.error() is not None:
            print(record.error(), file=sys.stderr)
        elif record is not None:
            take(record)
            taken += 1
        if taken and (record is None or taken == batch):
            finish()
            taken = 0
    consumer.close()
