"""Tests that librdkafka writes no duplicates, although it renumbers its batches after a sequence error."""

import os
import time
import unittest

from confluent_kafka import Producer

from support.checker import read_all
from support.cluster import Cluster, run


class Idempotence(unittest.TestCase):
    def setUp(self):
        # The long session timeout keeps a paused node from being fenced. Nodes 1 to 3 are voters, and node 4 is only a
        # broker.
        self.cluster = Cluster(4, broker_session_timeout_ms=20_000)
        self.addCleanup(self.cluster.stop)
        voters = ",".join(f"{n}@127.0.0.1:{self.cluster.controller_port(n)}" for n in (1, 2, 3))
        for node in self.cluster.nodes.values():
            node.properties["controller.quorum.voters"] = voters
        self.cluster.nodes[4].properties["process.roles"] = "broker"
        self.cluster.nodes[4].properties["listeners"] = f"PLAINTEXT://127.0.0.1:{self.cluster.port(4)}"
        for node in self.cluster.nodes.values():
            node.write_config()
        self.cluster.start()

    def eventually(self, condition, limit=30):
        deadline = time.monotonic() + limit
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)

    def size(self, node, topic):
        """Returns the size in bytes of the topic's first segment on the node."""
        return os.path.getsize(os.path.join(node.directory, "data", f"{topic}-0", f"{0:020}.log"))

    def refusals(self, node, topic):
        """Returns the node's count of failed produce requests for the topic."""
        name = f'kafka_server_brokertopicmetrics_failedproducerequests_total{{topic="{topic}"}}'
        return sum(float(line.split()[-1]) for line in node.metrics().splitlines() if line.startswith(name))

    def accepts_record(self, node, topic):
        """Returns whether the node accepts a record from a non-idempotent producer."""
        # Store a Boolean. Comparing this client's error object with None by `==` leaves a pending exception.
        outcome = []
        producer = Producer(
            {
                "bootstrap.servers": f"127.0.0.1:{self.cluster.port(node.number)}",
                "acks": "all",
                "message.timeout.ms": 1000,
            }
        )
        producer.produce(topic, b"other", on_delivery=lambda error, _: outcome.append(error is None))
        producer.flush(5)
        return outcome == [True]

    def test_retriable_error_on_one_partition_causes_no_duplicate_on_another(self):
        """A retriable error on one partition must not cause a duplicate on another.

        Node `leader` rejects one batch and receives the next before the client gets either response. Meanwhile, a batch
        that `dying` appended but never acknowledged is waiting to be retried.
        """
        leader = self.cluster.nodes[self.cluster.controller()]
        dying, sleeping = (self.cluster.nodes[n] for n in (1, 2, 3) if n != leader.number)
        away = self.cluster.nodes[4]
        for topic, replicas in (
            ("waiting", (leader, sleeping)),
            ("refused", (leader, away)),
            ("bystander", (dying, leader, sleeping)),
        ):
            run(
                "topics",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--create",
                "--topic",
                topic,
                "--replica-assignment",
                ":".join(str(node.number) for node in replicas),
            )
        failed = []

        def delivered(error, message):
            if error is not None:
                failed.append((message.topic(), message.value(), str(error)))

        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "enable.idempotence": True,
                "linger.ms": 0,
                # The backoff is long enough for any renumbering to happen before the retry.
                "retry.backoff.ms": 1000,
            }
        )

        def send(topic, value):
            producer.produce(topic, value, on_delivery=delivered)

        for topic in ("waiting", "refused", "bystander"):
            send(topic, b"0")
        self.assertEqual(producer.flush(20), 0)

        leader.wait_for_write_back()
        away.kill()
        self.eventually(lambda: not self.accepts_record(leader, "refused"))
        # A request that needs the paused node blocks, and so do all later responses on the same connection.
        sleeping.pause()
        for topic in ("bystander", "waiting"):
            before = self.size(leader, topic)
            send(topic, b"1")
            self.eventually(lambda: self.size(leader, topic) > before)
        before = self.refusals(leader, "refused")
        send("refused", b"1")
        self.eventually(lambda: self.refusals(leader, "refused") > before)
        away.start()
        self.eventually(lambda: self.accepts_record(leader, "refused"))
        before = self.refusals(leader, "refused")
        send("refused", b"2")
        self.eventually(lambda: self.refusals(leader, "refused") > before)
        dying.kill()
        sleeping.resume()

        self.assertEqual(producer.flush(30), 0)
        self.assertEqual(failed, [])
        for topic, sent in (("bystander", [b"0", b"1"]), ("refused", [b"0", b"1", b"2"])):
            found = [value for _, value in read_all(self.cluster.bootstrap, topic, 0) if value != b"other"]
            self.assertEqual(found, sent, topic)
