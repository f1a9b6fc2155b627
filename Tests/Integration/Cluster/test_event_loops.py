"""Tests a cluster whose nodes have eight data loops, more than the processors of most test machines provide."""

import glob
import re
import time
import unittest
import uuid

import kafka.protocol.consumer as consumer
from confluent_kafka import Producer, TopicPartition

from support.checker import Load, check, read_all
from support.clients.group_case import RECORDS, GroupCase
from support.clients.raw_client import RawClient
from support.clients.request_specs import RequestSpec
from support.cluster import Cluster, run

LOOPS = 8
# Two partitions for each loop.
PARTITIONS = 2 * LOOPS


def data_loop_count(node):
    # A worker thread that is starting still has the name of the loop that created it, so names can repeat.
    names = set()
    for path in glob.glob(f"/proc/{node.process.pid}/task/*/comm"):
        try:
            with open(path) as file:
                names.add(file.read())
        except (FileNotFoundError, ProcessLookupError):
            # A worker thread has ended. The threads of the event loops never end.
            continue
    return sum(name.startswith("data-") for name in names)


class EightLoops(GroupCase):
    PROPERTIES = {
        **GroupCase.PROPERTIES,
        "num_event_loops": LOOPS,
        "offsets_topic_num_partitions": LOOPS,
        "transaction_state_log_num_partitions": LOOPS,
        "log_cleaner_threads": 2,
        "log_cleaner_backoff_ms": 200,
        "log_flush_offset_checkpoint_interval_ms": 500,
    }

    def wait(self, condition, what):
        self.until(lambda: condition() or time.sleep(0.1), what, seconds=60)

    def restart(self, node, loops):
        node.write_config(num_event_loops=loops)
        node.start()
        node.wait_ready(60)
        self.assertEqual(data_loop_count(node), loops)

    def is_fully_replicated(self):
        described = run(
            "topics", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--under-replicated-partitions"
        )
        return not described.stdout.strip()

    def test_each_node_starts_the_configured_number_of_loops(self):
        self.assertEqual([data_loop_count(node) for node in self.cluster.nodes.values()], [LOOPS] * 3)

    def test_no_record_is_lost_when_a_killed_leader_returns_with_another_number_of_loops(self):
        self.cluster.create_topic("orders", PARTITIONS, 3)
        load = Load(self.cluster.bootstrap, "orders", PARTITIONS, rate=100)
        load.start()
        self.addCleanup(load.abandon)
        load.wait_each_partition(60)
        node = self.cluster.nodes[self.cluster.leader("orders", 0)]
        for loops in (3, LOOPS):
            node.kill()
            load.wait_each_partition(60)
            self.restart(node, loops)
            self.wait(self.is_fully_replicated, "the restarted broker has not joined all ISRs")
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_a_group_reads_all_partitions_and_keeps_its_offsets(self):
        self.fill("clicks", PARTITIONS)
        partitions = [TopicPartition("clicks", number) for number in range(PARTITIONS)]
        for protocol in ("classic", "consumer"):
            with self.subTest(protocol):
                settings = {"group.protocol": protocol, "session.timeout.ms": None, "heartbeat.interval.ms": None}
                consumer = self.librdkafka(f"readers-{protocol}", "clicks", **settings)
                self.addCleanup(consumer.close)
                values = [value for _, _, value in self.read([consumer], RECORDS)]
                self.assertCountEqual(values, [b"v%d" % number for number in range(RECORDS)])
                self.until(lambda consumer=consumer: self.commits(consumer), "the offsets are not committed")
                self.assertEqual(sum(found.offset for found in consumer.committed(partitions, 30)), RECORDS)

    def test_transactions_over_the_partitions_of_all_loops_are_atomic(self):
        self.cluster.create_topic("payments", PARTITIONS, 3)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": "payer"})
        producer.init_transactions(60)
        for value in (b"first", b"aborted", b"last"):
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                producer.produce("payments", value, partition=partition)
            self.assertEqual(producer.flush(60), 0)
            (producer.abort_transaction if value == b"aborted" else producer.commit_transaction)(60)
        consumer = self.librdkafka("auditors", "payments", **{"isolation.level": "read_committed"})
        self.addCleanup(consumer.close)
        found = [(partition, value) for partition, _, value in self.read([consumer], 2 * PARTITIONS)]
        self.assertCountEqual(found, [(number, value) for number in range(PARTITIONS) for value in (b"first", b"last")])

    def test_the_logs_of_all_loops_are_compacted_on_every_replica(self):
        self.cluster.create_topic(
            "states", LOOPS, 3, cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0.01
        )
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True})
        versions = []

        def write_next_version():
            versions.append(b"%d" % len(versions))
            for partition in range(LOOPS):
                producer.produce("states", versions[-1], b"key", partition=partition)
            self.assertEqual(producer.flush(60), 0)

        def has_removed_first_version(node):
            # A compaction that includes the offset 1 removes the record at the offset 0.
            ends = re.findall(r"logCompacted partition=states-(\d+) .*upTo=(\d+)", node.tail(100_000))
            return len({partition for partition, end in ends if int(end) > 1}) == LOOPS

        def is_compacted():
            write_next_version()
            return all(map(has_removed_first_version, self.cluster.nodes.values()))

        self.wait(is_compacted, "not all replicas have been compacted")
        for partition in range(LOOPS):
            values = [value for _, value in read_all(self.cluster.bootstrap, "states", partition)]
            self.assertNotIn(versions[0], values)
            self.assertEqual(values[-1], versions[-1])


class FetchSessionLimits(unittest.TestCase):
    def open_session(self, connection):
        """Requests a consumer's fetch session, and returns its ID or 0."""
        partition = consumer.FetchRequest.FetchTopic.FetchPartition(
            partition=0,
            current_leader_epoch=-1,
            fetch_offset=0,
            last_fetched_epoch=-1,
            log_start_offset=-1,
            partition_max_bytes=1000,
        )
        topic = consumer.FetchRequest.FetchTopic(topic="orders", topic_id=uuid.UUID(int=0), partitions=[partition])
        request = consumer.FetchRequest(
            max_wait_ms=0,
            min_bytes=0,
            max_bytes=1000,
            isolation_level=0,
            session_id=0,
            session_epoch=0,
            topics=[topic],
            forgotten_topics_data=[],
            rack_id="",
        )
        spec = RequestSpec(consumer.FetchRequest, consumer.FetchResponse, lambda _: request, None)
        return connection.call_spec(spec, 12).session_id

    def test_consumers_get_all_configured_sessions_on_one_loop_while_followers_have_more_sessions(self):
        cluster = Cluster(2, num_event_loops=LOOPS, max_incremental_fetch_session_cache_slots=2)
        self.addCleanup(cluster.stop)
        cluster.start()
        assignment = ",".join(["1:2"] * PARTITIONS)
        topic = ["--topic", "orders", "--replica-assignment", assignment]
        run("topics", "--bootstrap-server", cluster.bootstrap, "--create", *topic)
        deadline = time.monotonic() + 60
        while f"numincrementalfetchsessions {LOOPS}\n" not in cluster.nodes[1].metrics():
            self.assertLess(time.monotonic(), deadline, "the follower has no session for each loop")
            time.sleep(0.1)
        connection = RawClient(cluster.port(1))
        self.addCleanup(connection.close)
        self.assertEqual([self.open_session(connection) != 0 for _ in range(3)], [True, True, False])
