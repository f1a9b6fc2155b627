"""The shared fixture of the group tests: a running cluster, a topic with records, consumers and polling helpers."""

import time
import unittest

from support.clients.raw_client import RawClient
from support.cluster import Cluster

RECORDS = 200


class GroupCase(unittest.TestCase):
    """A base class for tests that share one cluster of three nodes."""

    PROPERTIES = {"group_initial_rebalance_delay_ms": 200}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, **cls.PROPERTIES)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def filled_topic(self, partitions=4):
        """Creates a topic with RECORDS records, named after the test, and returns its name."""
        name = self.id().split(".")[-1].replace("test_", "")
        self.fill(name, partitions)
        return name

    def fill(self, name, partitions=4):
        """Creates a topic with RECORDS records."""
        from confluent_kafka import Producer

        self.cluster.create_topic(name, partitions, 3)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all"})
        for n in range(RECORDS):
            producer.produce(name, f"v{n}".encode(), f"k{n}".encode(), partition=n % partitions)
        self.assertEqual(producer.flush(30), 0)

    def librdkafka(self, group, topic, **more):
        from confluent_kafka import Consumer

        wanted = {
            "bootstrap.servers": self.cluster.bootstrap,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 500,
            **more,
        }
        # A value of None removes a setting, because some settings apply to only one group protocol.
        consumer = Consumer({name: value for name, value in wanted.items() if value is not None})
        consumer.subscribe([topic])
        return consumer

    def read(self, consumers, count, seconds=40):
        """Polls the consumers until they have received `count` records, and returns the records."""
        got = []
        deadline = time.monotonic() + seconds
        while len(got) < count:
            self.assertLess(time.monotonic(), deadline, f"only {len(got)} of {count} records were received")
            for consumer in consumers:
                message = consumer.poll(0.05)
                if message is not None:
                    self.assertIsNone(message.error())
                    got.append((message.partition(), message.offset(), message.value()))
        return got

    def until(self, condition, what, seconds=40):
        deadline = time.monotonic() + seconds
        while not condition():
            self.assertLess(time.monotonic(), deadline, what)

    def coordinator(self, group):
        """Returns the node id of the group's coordinator."""
        with RawClient(self.live_port()) as client:
            response = client.call("FindCoordinator", 0, Key=group)
        self.assertEqual(response["ErrorCode"], 0)
        return response["NodeId"]

    def live_port(self):
        for node in self.cluster.nodes.values():
            if node.process.poll() is None:
                return node.port
        self.fail("no node is running")

    @staticmethod
    def commits(consumer):
        from confluent_kafka import KafkaException

        consumer.poll(0.1)
        try:
            consumer.commit(asynchronous=False)
            return True
        except KafkaException:
            return False
