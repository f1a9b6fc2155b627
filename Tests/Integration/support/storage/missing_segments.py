"""The base class of the tests that delete segment files."""

import glob
import os

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from support.cluster import run
from support.storage.set_aside import SetAsideCase, data, restart, value, wait, write

SIZE = 100_000


def segments(node, topic="orders"):
    return sorted(glob.glob(os.path.join(data(node), f"{topic}-0", "*.log")))


def remove_with_indexes(path):
    for name in glob.glob(path.removesuffix("log") + "*"):
        os.remove(name)


class MissingSegmentsCase(SetAsideCase):
    def status(self):
        return self.admin("status", check=False).stdout

    def wait_until_healthy(self):
        wait("a healthy cluster", lambda: ": healthy" in self.status())

    def lead_with(self, number, topic="orders"):
        """Makes the preferred replica the leader."""

        def elect():
            arguments = ("--election-type", "preferred", "--topic", topic, "--partition", "0")
            self.admin("leader-election", *arguments, check=False)
            return self.cluster.leader(topic, 0) == number

        wait("the election", elect)

    def write_transactions(self):
        """Commits 0 to 4, aborts 5 to 14 and commits 15 to 39. The abort marker is in the second segment."""
        producer = Producer(
            {"bootstrap.servers": self.bootstrap, "transactional.id": "t", "batch.num.messages": 1, "log_level": 0}
        )
        producer.init_transactions(90)
        for numbers, is_commit in (range(5), True), (range(5, 15), False), (range(15, 40), True):
            producer.begin_transaction()
            for number in numbers:
                producer.produce("orders", value(number, SIZE), partition=0)
            self.assertEqual(producer.flush(90), 0)
            (producer.commit_transaction if is_commit else producer.abort_transaction)(90)
        write(self.bootstrap, "orders", [40])
        return [*range(5), *range(15, 41)]

    def read_until_error(self, isolation):
        """Returns the records that a consumer receives before CORRUPT_MESSAGE."""
        consumer = Consumer({"bootstrap.servers": self.bootstrap, "group.id": "g", "isolation.level": isolation})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("orders", 0, 0)])
        numbers = []
        while True:
            message = consumer.poll(90)
            self.assertIsNotNone(message, f"the consumer received {numbers}, and then no error")
            if message.error():
                self.assertEqual(message.error().code(), KafkaError.INVALID_MSG)
                return numbers
            numbers.append(int(message.value().split(b":")[0]))

    def remove_newest_metadata_segment(self, node):
        """Fills several segments of the metadata log, stops the node and deletes the last segment."""
        for number in range(8):
            self.cluster.create_topic(f"filler-{number}", 5)
        wait("three segments", lambda: len(segments(node, "__cluster_metadata")) >= 3)
        node.terminate()
        remove_with_indexes(segments(node, "__cluster_metadata")[-1])

    def accept_loss(self, node, partition="orders-0"):
        """Stops the node, accepts the loss of the partition's records, starts the node and returns the output."""
        node.terminate()
        done = run("storage", "accept-loss", "-c", node.config, "--partition", partition, "--yes")
        restart(node)
        return done.stdout
