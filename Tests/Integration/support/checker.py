"""A producer workload, and a checker that verifies that no acknowledged record is lost, duplicated or reordered.

Each producer writes numbered records to every partition, and stores the offset and time of each acknowledgement. The
checker then reads every partition from the beginning.
"""

import collections
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition


def longest_gap(times, since, until):
    """Returns the longest interval between `since` and `until` that contains none of the ascending `times`."""
    moments = [since, *(t for t in times if since <= t <= until), until]
    return max(b - a for a, b in zip(moments, moments[1:]))


class Load:
    """An idempotent acks=all producer in a thread of its own.

    The producer sends its second record to a partition only after the delivery report of its first record. librdkafka
    can otherwise lose the first batch in a leader change, with Kafka as with Martlet (decision 0490).
    """

    def __init__(self, bootstrap, topic, partitions, name="p", rate=2000, **settings):
        self.topic = topic
        self.partitions = partitions
        self.name = name
        self.interval = 1.0 / rate
        self.acknowledged = collections.defaultdict(dict)  # partition -> {number: offset}
        self.times = []  # monotonic times of acknowledgements
        self.partition_times = collections.defaultdict(list)  # the same by partition
        self.failed = []
        self.reported = set()  # the partitions that have had a delivery report
        self.sent = collections.Counter()
        self.producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "enable.idempotence": True,
                "acks": "all",
                "linger.ms": 2,
                "message.timeout.ms": 60000,
                **settings,
            }
        )
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)

    def start(self):
        self.thread.start()
        return self

    def _delivered(self, error, message):
        number = int(message.value().split(b":")[1])
        self.reported.add(message.partition())
        if error is not None:
            self.failed.append((message.partition(), number, str(error)))
            return
        self.acknowledged[message.partition()][number] = message.offset()
        now = time.monotonic()
        self.partition_times[message.partition()].append(now)
        self.times.append(now)

    def _run(self):
        following = time.monotonic()
        turn = 0
        while not self.stopping.is_set():
            partition = turn % self.partitions
            turn += 1
            number = self.sent[partition]
            if number == 1 and partition not in self.reported:
                self.producer.poll(self.interval)
                following = time.monotonic()
                continue
            value = f"{self.name}:{number}".encode()
            try:
                self.producer.produce(self.topic, value, partition=partition, on_delivery=self._delivered)
                self.sent[partition] += 1
            except BufferError:
                self.producer.poll(0.01)
                continue
            following += self.interval
            self.producer.poll(max(0, following - time.monotonic()))

    def wait_acknowledged(self, count, timeout=30):
        """Waits until `count` more records are acknowledged."""
        target = len(self.times) + count
        deadline = time.monotonic() + timeout
        while len(self.times) < target:
            if time.monotonic() > deadline:
                raise AssertionError(f"{len(self.times)} of {target} records acknowledged after {timeout} s")
            time.sleep(0.005)

    def wait_each_partition(self, timeout=30):
        """Waits until every partition has acknowledged a record that was sent after this call."""
        waiting = {partition: self.sent[partition] + 1 for partition in range(self.partitions)}
        deadline = time.monotonic() + timeout
        while waiting := {p: number for p, number in waiting.items() if number not in self.acknowledged[p]}:
            if time.monotonic() > deadline:
                raise AssertionError(f"partitions {sorted(waiting)} acknowledged no new record within {timeout} s")
            time.sleep(0.005)

    def longest_gap(self, since):
        """Returns the longest time after `since` in which one partition acknowledged nothing.

        A partition that has not recovered counts until the last acknowledgement of any partition.
        """
        if not self.times or self.times[-1] < since:
            return float("inf")
        until = self.times[-1]
        return max(longest_gap(self.partition_times[p], since, until) for p in range(self.partitions))

    def abandon(self):
        """Stops the thread after a failed test, and drops the records that are still queued."""
        self.stopping.set()
        self.thread.join()
        self.producer.purge()

    def stop(self, timeout=60):
        self.stopping.set()
        self.thread.join()
        left = self.producer.flush(timeout)
        assert left == 0, f"{left} records neither acknowledged nor failed after {timeout} s"


# Retriable errors. A newly elected leader does not know the high watermark yet (KIP-207), and librdkafka destroys its
# broker handle when metadata changes the broker's name.
RETRIABLE_ERRORS = (
    KafkaError.OFFSET_NOT_AVAILABLE,
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError._DESTROY_BROKER,
    KafkaError._TIMED_OUT,
)


def watermarks(consumer, partition, timeout):
    """Returns the low and high watermarks, retrying on retriable errors."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return consumer.get_watermark_offsets(partition, timeout=min(timeout, 2))
        except KafkaException as error:
            if error.args[0].code() not in RETRIABLE_ERRORS or time.monotonic() > deadline:
                raise
            consumer.poll(0.05)
            refresh_metadata(consumer, partition.topic)


def cluster_metadata(client, timeout=60):
    """Returns the metadata of all topics, retrying on retriable errors. `client` is any librdkafka client.

    librdkafka can keep a Metadata request queued for a broker that has just died, and does not send the request to
    another broker. Each attempt therefore has a short timeout.
    """
    deadline = time.monotonic() + timeout
    while True:
        try:
            return client.list_topics(timeout=min(timeout, 5))
        except KafkaException as error:
            if error.args[0].code() not in RETRIABLE_ERRORS + (KafkaError._TRANSPORT,) or time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def refresh_metadata(consumer, topic):
    """Forces a metadata refresh. Without an assignment, librdkafka keeps using a leader that has died."""
    try:
        consumer.list_topics(topic, timeout=5)
    except KafkaException as error:
        if error.args[0].code() not in RETRIABLE_ERRORS + (KafkaError._TRANSPORT,):
            raise


def read_all(bootstrap, topic, partition, timeout=30, **settings):
    """Returns (offset, value) for all records up to the high watermark. `settings` are extra consumer configs."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "checker",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
            "enable.partition.eof": False,
            **settings,
        }
    )
    try:
        assigned = TopicPartition(topic, partition, 0)
        low, high = watermarks(consumer, assigned, timeout)
        consumer.assign([TopicPartition(topic, partition, low)])
        records = []
        deadline = time.monotonic() + timeout
        while high > low and (not records or records[-1][0] < high - 1):
            message = consumer.poll(0.5)
            if message is not None and message.error() is None:
                records.append((message.offset(), message.value()))
            if time.monotonic() > deadline:
                raise AssertionError(f"read {len(records)} records of {topic}-{partition} up to {high}, then no more")
        return records
    finally:
        consumer.close()


def read_topic(bootstrap, topic, partitions, timeout):
    """Returns the result of `read_all` for each partition. One consumer reads them all, which suits a large topic."""
    settings = {"group.id": "checker", "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": bootstrap, **settings})
    try:
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
        records, unfinished = [[] for _ in range(partitions)], set(range(partitions))
        deadline = time.monotonic() + timeout
        while unfinished:
            assert time.monotonic() < deadline, f"{len(unfinished)} partitions were not read within {timeout} s"
            for message in consumer.consume(1000, 0.5):
                if message.error() is None:
                    records[message.partition()].append((message.offset(), message.value()))
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(message.partition())
                else:
                    raise KafkaException(message.error())
        return records
    finally:
        consumer.close()


def check(bootstrap, loads, timeout=60, **settings):
    """Compares the acknowledged records with the topic's contents, and raises AssertionError if they differ.

    `settings` are extra consumer configs.
    """
    topic, partitions = loads[0].topic, range(loads[0].partitions)
    return compare(loads, (read_all(bootstrap, topic, partition, timeout, **settings) for partition in partitions))


def compare(loads, contents):
    """Does the comparison of `check`. `contents` has the (offset, value) pairs of each partition, in order."""
    problems = []
    counts = collections.Counter()
    topic = loads[0].topic
    for partition, records in enumerate(contents):
        by_offset = dict(records)
        again = [after for (before, _), (after, _) in zip(records, records[1:]) if after <= before]
        if again:
            problems.append(f"{topic}-{partition}: read again from {again[0]} on, after {len(records)} records in all")
        numbers = collections.defaultdict(list)
        for _, value in records:
            name, number = value.decode().split(":")
            numbers[name].append(int(number))
        for load in loads:
            seen = numbers[load.name]
            present = set(seen)
            for number, offset in load.acknowledged[partition].items():
                if offset is None:
                    # If librdkafka misses a batch's response, it infers success from a later batch. The record is in
                    # the log, but the client does not know its offset.
                    counts["acknowledged without an offset"] += 1
                    if number not in present:
                        problems.append(f"{topic}-{partition}: {load.name}:{number} was acknowledged and is lost")
                elif by_offset.get(offset) != f"{load.name}:{number}".encode():
                    problems.append(
                        f"{topic}-{partition}: {load.name}:{number} was acknowledged at {offset}, "
                        f"where {by_offset.get(offset)} is"
                    )
            if len(seen) != len(set(seen)):
                duplicates = [n for n, c in collections.Counter(seen).items() if c > 1]
                problems.append(
                    f"{topic}-{partition}: {load.name} has {len(duplicates)} duplicates, such as {duplicates[:5]}"
                )
            if seen != sorted(seen):
                problems.append(f"{topic}-{partition}: {load.name} is out of order")
            counts["acknowledged"] += len(load.acknowledged[partition])
        counts["read"] += len(records)
    if problems:
        raise AssertionError("\n".join(problems[:20]) + f"\n({len(problems)} problems)")
    return counts
