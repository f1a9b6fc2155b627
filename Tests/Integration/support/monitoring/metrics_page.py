"""Reads the Prometheus text format, and prepares records and offsets for the tests of consumer lag."""

import re
import time
import unittest

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

LINE = re.compile(r"(\w+)(?:\{(.*)\})? (\S+)")
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
TIMEOUT = 120


def parse(page):
    """Returns the samples of a page as tuples of name, labels and value."""
    samples = []
    for line in page.split("\n"):
        if line and not line.startswith("#"):
            name, labels, value = LINE.fullmatch(line).groups()
            samples.append((name, dict(LABEL.findall(labels or "")), float(value)))
    return samples


def select(samples, name, **labels):
    """Returns the values of the series that have this name and these labels."""
    wanted = {key: str(value) for key, value in labels.items()}.items()
    return [value for found, own, value in samples if found == name and wanted <= own.items()]


class MetricsTestCase(unittest.TestCase):
    """A base class for tests that scrape `self.cluster`."""

    def scrape(self, *numbers):
        """Returns the samples of the given nodes, or of all running nodes."""
        nodes = [self.cluster.nodes[number] for number in numbers] or self.cluster.nodes.values()
        return [sample for node in nodes if node.process.poll() is None for sample in parse(node.metrics())]

    def eventually(self, check):
        """Calls `check` until it raises no AssertionError, and returns its result."""
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                return check()
            except AssertionError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.2)

    def expect(self, values, name, nodes=(), **labels):
        """Waits until the matching series have these values, in any order."""
        self.eventually(lambda: self.assertCountEqual(select(self.scrape(*nodes), name, **labels), values, name))

    def produce(self, topic, partition, ages):
        """Writes one batch, whose records have timestamps that lie `ages` seconds in the past."""
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "linger.ms": 1000})
        producer.list_topics(topic, TIMEOUT)
        now, errors = time.time(), []
        for age in ages:
            producer.produce(
                topic,
                b"record",
                partition=partition,
                timestamp=int((now - age) * 1000),
                on_delivery=lambda error, _: errors.append(error),
            )
        producer.flush(TIMEOUT)
        self.assertEqual(errors, [None] * len(ages))

    def consumer(self, group, **settings):
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": group,
                "log_level": 0,
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
                **settings,
            }
        )
        self.addCleanup(consumer.close)
        return consumer

    def commit(self, group, topic, offsets):
        """Commits `offsets`, one for each partition, for a group without members."""
        consumer = self.consumer(group)
        positions = [TopicPartition(topic, partition, offset) for partition, offset in enumerate(offsets)]

        def find_coordinator():
            # The coordinator of a new __consumer_offsets partition may not know of its election yet.
            try:
                consumer.committed(positions[:1], TIMEOUT)
            except KafkaException as error:
                self.fail(str(error))

        self.eventually(find_coordinator)
        self.assertFalse([each for each in consumer.commit(offsets=positions, asynchronous=False) if each.error])
