"""Tests that the transactions of unmodified clients are atomic, also while brokers are killed."""

import os
import time

import kafka.protocol.metadata as metadata

from support.clients.group_case import GroupCase
from support.clients.raw_client import RawClient
from support.clients.request_specs import RequestSpec
from support.cluster import run

PARTITIONS = 3


class Transactions(GroupCase):
    # The coordinator checks for timed-out transactions frequently.
    PROPERTIES = {
        **GroupCase.PROPERTIES,
        "transaction_abort_timed_out_transaction_cleanup_interval_ms": 200,
        "transaction_state_log_num_partitions": 5,
        "offsets_topic_num_partitions": 5,
        "replica_high_watermark_checkpoint_interval_ms": 200,
    }

    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        self.cluster.create_topic(self.name, PARTITIONS, 3)

    def producer(self, name=None, **more):
        from confluent_kafka import Producer

        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "transactional.id": name or self.name,
                "transaction.timeout.ms": 30_000,
                "linger.ms": 0,
                **more,
            }
        )
        producer.init_transactions(30)
        return producer

    def write(self, producer, values, topic=None):
        for number, value in enumerate(values):
            producer.produce(topic or self.name, value.encode(), partition=number % PARTITIONS)
        producer.flush(30)

    def everything(self, isolation="read_committed", topic=None):
        """Returns all values that a consumer with this isolation level can read, sorted."""
        from confluent_kafka import Consumer, TopicPartition

        topic = topic or self.name
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "unused",
                "isolation.level": isolation,
                "enable.auto.commit": False,
                "enable.partition.eof": True,
            }
        )
        consumer.assign([TopicPartition(topic, n, 0) for n in range(PARTITIONS)])
        found, ended = [], set()
        deadline = time.monotonic() + 40
        while len(ended) < PARTITIONS:
            self.assertLess(time.monotonic(), deadline, f"partitions {ended} ended")
            message = consumer.poll(0.2)
            if message is None:
                continue
            if message.error():
                self.assertEqual(message.error().name(), "_PARTITION_EOF")
                ended.add(message.partition())
            else:
                found.append(message.value().decode())
        consumer.close()
        return sorted(found)

    def settled(self, expected, topic=None):
        """Waits until the `expected` values are readable. The markers are written after the commit response."""
        found = []

        def is_ready_now():
            found[:] = self.everything(topic=topic)
            return found == sorted(expected) or len(found) > len(expected)

        self.until(is_ready_now, f"{expected} is read")
        self.assertEqual(found, sorted(expected))

    # librdkafka

    def test_read_committed_consumer_sees_committed_but_not_aborted_transactions(self):
        producer = self.producer()
        kept, dropped = [f"kept-{n}" for n in range(30)], [f"dropped-{n}" for n in range(30)]
        for start in range(0, 30, 10):
            producer.begin_transaction()
            self.write(producer, dropped[start : start + 10])
            producer.abort_transaction(30)
            producer.begin_transaction()
            self.write(producer, kept[start : start + 10])
            producer.commit_transaction(30)
        self.settled(kept)
        self.assertEqual(self.everything("read_uncommitted"), sorted(kept + dropped))

    def test_read_committed_consumer_does_not_see_an_open_transaction(self):
        producer = self.producer()
        producer.begin_transaction()
        self.write(producer, ["one", "two", "three"])
        self.assertEqual(self.everything(), [])
        self.assertEqual(self.everything("read_uncommitted"), ["one", "three", "two"])
        producer.commit_transaction(30)
        self.settled(["one", "two", "three"])

    def test_offsets_commit_atomically_with_the_transaction(self):
        """Each input record is copied exactly once, although every third transaction is aborted."""
        from confluent_kafka import Producer, TopicPartition

        source, target = self.name, self.name + "-doubled"
        self.cluster.create_topic(target, PARTITIONS, 3)
        wanted = sorted(f"v{n}" for n in range(200))
        self.write(Producer({"bootstrap.servers": self.cluster.bootstrap}), wanted)
        consumer = self.librdkafka(self.name, source, **{"isolation.level": "read_committed"})
        producer = self.producer()
        done, turn = 0, 0
        while done < len(wanted):
            batch = [m for m in consumer.consume(20, 1.0) if not m.error()]
            if not batch:
                continue
            turn += 1
            producer.begin_transaction()
            for message in batch:
                producer.produce(target, message.value(), partition=message.partition())
            producer.send_offsets_to_transaction(
                consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), 30
            )
            if turn % 3 == 0:
                producer.abort_transaction(30)
                for place in consumer.committed(consumer.assignment(), 30):
                    consumer.seek(TopicPartition(source, place.partition, max(place.offset, 0)))
            else:
                producer.commit_transaction(30)
                done += len(batch)
        consumer.close()
        self.assertGreater(turn, 3)
        self.settled(wanted, target)

    def test_zombie_producer_is_fenced_by_a_new_producer_with_the_same_transactional_id(self):
        from confluent_kafka import KafkaException

        first = self.producer()
        first.begin_transaction()
        self.write(first, ["lost"])
        second = self.producer()
        second.begin_transaction()
        self.write(second, ["kept"])
        with self.assertRaises(KafkaException) as rejected:
            first.commit_transaction(30)
        self.assertTrue(rejected.exception.args[0].fatal())
        second.commit_transaction(30)
        self.settled(["kept"])

    def test_transaction_is_aborted_after_the_transaction_timeout(self):
        from confluent_kafka import KafkaException

        producer = self.producer(**{"transaction.timeout.ms": 1_000, "message.timeout.ms": 1_000})
        producer.begin_transaction()
        self.write(producer, ["late"])
        other = self.producer(self.name + "-other")
        other.begin_transaction()
        self.write(other, ["kept"])
        other.commit_transaction(30)
        self.settled(["kept"])
        with self.assertRaises(KafkaException):
            producer.commit_transaction(30)
        self.settled(["kept"])

    # The `transactions` tool

    def tool(self, *words):
        """Runs `transactions` and returns its rows as dictionaries keyed by column name."""
        lines = run("transactions", "--bootstrap-server", self.cluster.bootstrap, *words).stdout.splitlines()
        rows = [[cell.strip() for cell in line.split("\t")] for line in lines]
        return [dict(zip(rows[0], row)) for row in rows[1:]]

    def test_transactions_tool_lists_describes_and_aborts_transactions(self):
        producer = self.producer()
        producer.begin_transaction()
        producer.produce(self.name, b"open", partition=1)
        producer.flush(30)
        listed = [row for row in self.tool("list") if row["TransactionalId"] == self.name]
        self.assertEqual([row["TransactionState"] for row in listed], ["Ongoing"])
        self.assertEqual([row for row in self.tool("list", "--duration-filter", "3600000")], [])
        self.assertEqual(
            [row["TransactionalId"] for row in self.tool("list", "--transactional-id-pattern", self.name[:20] + ".*")],
            [self.name],
        )
        (described,) = self.tool("describe", "--transactional-id", self.name)
        self.assertEqual(described["TopicPartitions"], f"{self.name}-1")
        self.assertEqual(described["ProducerId"], listed[0]["ProducerId"])
        place = ["--topic", self.name, "--partition", "1"]
        (held,) = self.tool("describe-producers", *place)
        self.assertEqual((held["ProducerId"], held["CurrentTransactionStartOffset"]), (described["ProducerId"], "0"))
        # The transaction is not hanging, because its coordinator still tracks it.
        self.assertEqual(self.tool("find-hanging", "--max-transaction-timeout", "0", *place), [])
        run("transactions", "--bootstrap-server", self.cluster.bootstrap, "abort", *place, "--start-offset", "0")
        (held,) = self.tool("describe-producers", *place)
        self.assertEqual(held["CurrentTransactionStartOffset"], "None")
        self.assertEqual(self.everything(), [])

    # kafka-python

    def test_kafka_python_commits_and_aborts_transactions(self):
        from kafka import KafkaProducer

        producer = KafkaProducer(bootstrap_servers=self.cluster.bootstrap, transactional_id=self.name, acks="all")
        producer.init_transactions()
        for value, ends in [(b"a", True), (b"b", False), (b"c", True)]:
            producer.begin_transaction()
            producer.send(self.name, value, partition=0)
            producer.commit_transaction() if ends else producer.abort_transaction()
        producer.close()
        self.settled(["a", "c"])

    # Faults

    def coordinator_of(self, name):
        """Waits until a running node coordinates the transactional id, and returns its node id."""
        found = []

        def is_ready_now():
            connection = RawClient(self.live_port())
            try:
                request = metadata.FindCoordinatorRequest(key=name, key_type=1)
                response = connection.call_spec(
                    RequestSpec(type(request), metadata.FindCoordinatorResponse, lambda _: request, None), 3
                )
            finally:
                connection.close()
            found[:] = [response.node_id]
            return response.error_code == 0 and self.cluster.nodes[response.node_id].process.poll() is None

        self.until(is_ready_now, "a coordinator")
        return found[0]

    def run_with_kills(self, victim):
        """Runs transactions and kills the node `victim()` during some. Each committed record must be read once."""
        producer = self.producer()
        kept = []
        for turn in range(12):
            producer.begin_transaction()
            values = [f"{turn}-{n}" for n in range(6)]
            self.write(producer, values)
            if turn % 4 == 1:
                killed = self.cluster.nodes[victim()]
                killed.kill()
            if turn % 4 == 2:
                producer.abort_transaction(60)
            else:
                producer.commit_transaction(60)
                kept += values
            if turn % 4 == 3:
                killed.start()
                killed.wait_ready()
        self.settled(kept)

    def test_transactions_stay_atomic_when_coordinators_are_killed(self):
        self.run_with_kills(lambda: self.coordinator_of(self.name))

    def test_committed_transaction_is_readable_after_all_nodes_are_killed_and_restarted(self):
        """No records are written after the restart, so no write advances the high watermarks."""
        producer = self.producer()
        values = [f"v{n}" for n in range(10 * PARTITIONS)]
        producer.begin_transaction()
        self.write(producer, values)
        producer.commit_transaction(30)
        self.settled(values)
        # Each partition has ten records and one commit marker.
        rows = {f"{self.name} {partition} 11" for partition in range(PARTITIONS)}

        def saved(node):
            with open(os.path.join(node.properties["log.dirs"], "replication-offset-checkpoint")) as file:
                return rows <= {row.strip() for row in file}

        self.until(lambda: all(map(saved, self.cluster.nodes.values())), "the high watermarks are on the disks")
        self.cluster.kill_and_restart()
        self.settled(values)

    def test_transactions_stay_atomic_when_partition_leaders_are_killed(self):
        self.run_with_kills(lambda: self.cluster.leader(self.name, 0))
