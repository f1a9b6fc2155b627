"""Tests exactly-once consume-transform-produce loops of unmodified clients while coordinators are killed and paused.

The copy of each input record must be read exactly once.
"""

import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter

from support.clients.copier import CLIENTS, PARTITIONS, REQUEST
from support.clients.group_case import GroupCase
from support.cluster import run

SOURCE = "source"
# The time in seconds after which a client that makes no progress is considered stuck.
WAIT_LIMIT = 60


class Copier:
    """A supervisor that runs copier.py and restarts it when it exits."""

    def __init__(self, test, client):
        self.test, self.client, self.lives = test, client, 0
        self.ends = []
        self.errors = tempfile.TemporaryFile()
        test.addCleanup(self.kill)
        self.start()

    def start(self):
        self.lives += 1
        self.began = time.monotonic()
        self.process = subprocess.Popen(
            [sys.executable, "-m", "support.clients.copier", self.client, self.test.servers(), SOURCE, self.client],
            stderr=self.errors,
        )

    def restart_if_exited(self):
        if self.process.poll() is not None:
            self.ends.append(f"after {time.monotonic() - self.began:.1f} s by {self.process.returncode}")
            self.start()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.errors.close()

    def tail(self):
        self.errors.seek(0)
        return self.errors.read().decode(errors="replace")[-2_000:]


class ExactlyOnce(GroupCase):
    # With one partition per internal topic, all clients share the same coordinators.
    PROPERTIES = {**GroupCase.PROPERTIES, "transaction_state_log_num_partitions": 1, "offsets_topic_num_partitions": 1}

    def setUp(self):
        from confluent_kafka import Consumer, TopicPartition

        for topic in (SOURCE, *CLIENTS):
            self.cluster.create_topic(topic, PARTITIONS, 3)
        self.written = []
        self.frozen = None
        self.stopping = threading.Event()
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()
        self.addCleanup(self.end_writing)
        self.copiers = [Copier(self, client) for client in CLIENTS]
        self.seen = {client: Counter() for client in CLIENTS}
        self.reader = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "unused",
                "isolation.level": "read_committed",
                "enable.auto.commit": False,
                "socket.timeout.ms": REQUEST,
            }
        )
        self.addCleanup(self.reader.close)
        self.reader.assign([TopicPartition(client, n, 0) for client in CLIENTS for n in range(PARTITIONS)])

    def servers(self):
        """Returns the bootstrap servers without the paused node.

        kafka-python 3.0 picks a bootstrap server at random and would wait ten seconds for the paused one.
        """
        return ",".join(f"127.0.0.1:{node.port}" for node in self.cluster.nodes.values() if node is not self.frozen)

    def end_writing(self):
        self.stopping.set()
        self.writer.join(WAIT_LIMIT)

    def write(self):
        """Produces records until the test stops it, and stores the acknowledged values."""
        from confluent_kafka import Producer

        producer = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True, "socket.timeout.ms": REQUEST}
        )

        def delivered(error, message):
            if error is None:
                self.written.append(message.value())

        number = 0
        while not self.stopping.wait(0.02):
            number += 1
            producer.produce(SOURCE, b"%d" % number, partition=number % PARTITIONS, on_delivery=delivered)
            producer.poll(0)
        producer.flush(WAIT_LIMIT)

    def poll_reader(self):
        for message in self.reader.consume(1_000, 0.05):
            if not message.error():
                self.seen[message.topic()][message.value()] += 1
        for copier in self.copiers:
            copier.restart_if_exited()

    def catch_up(self):
        """Waits until every client has copied all records written so far. Returns the elapsed seconds."""
        since = time.monotonic()
        count = len(self.written)
        self.until(lambda: len(self.written) > count + PARTITIONS or self.stopping.is_set(), "more records are written")
        goal = list(self.written)
        while behind := [one for one in self.copiers if not all(v in self.seen[one.client] for v in goal)]:
            if time.monotonic() - since > WAIT_LIMIT:
                self.fail(
                    "\n".join(
                        f"{one.client} has copied {len(self.seen[one.client])} of {len(goal)} in {one.lives} lives, "
                        f"which ended {', '.join(one.ends)}: {one.tail()}"
                        for one in behind
                    )
                )
            self.poll_reader()
        return time.monotonic() - since

    def common_coordinator(self):
        """Returns the node that coordinates the transactions of all clients."""
        shown = run("transactions", "--bootstrap-server", self.cluster.bootstrap, "list").stdout
        return self.cluster.nodes[int(shown.splitlines()[1].split()[1])]

    def test_transactional_copy_is_exactly_once_when_coordinators_are_killed_or_paused(self):
        took = [self.catch_up()]
        victim = self.common_coordinator()
        victim.kill()
        took.append(self.catch_up())
        victim.start()
        victim.wait_ready()
        self.frozen = self.common_coordinator()
        self.frozen.pause()
        took.append(self.catch_up())
        self.frozen.resume()
        self.end_writing()
        took.append(self.catch_up())
        print(
            "\nat the start, after a kill, after a pause and at the end all was copied in "
            + ", ".join(f"{seconds:.1f}" for seconds in took)
            + f" s; lives: {[one.lives for one in self.copiers]}"
        )
        for client, seen in self.seen.items():
            self.assertEqual({value: count for value, count in seen.items() if count != 1}, {}, client)
            self.assertLessEqual(set(self.written), set(seen), client)
