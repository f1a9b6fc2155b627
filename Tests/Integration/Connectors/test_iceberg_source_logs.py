"""Tests the Iceberg sink on logs with gaps in their offsets, and on logs that have lost their end."""

from confluent_kafka import Producer

from support.checker import read_all
from support.cluster import run
from support.connect.databases import eventually
from support.iceberg.sink_case import TIMEOUT_SECONDS, UPSERTS, IcebergTestCase, keyed, numbered, tombstones


class SourceLogCase(IcebergTestCase):
    def transactional_producer(self):
        producer = Producer(self.client | {"transactional.id": self.topic})
        producer.init_transactions(TIMEOUT_SECONDS)
        return producer

    def write_transaction(self, producer, records, commits=True):
        plain, self.producer = self.producer, producer
        producer.begin_transaction()
        self.write(records)
        (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT_SECONDS)
        self.producer = plain


class CompactedTopic(SourceLogCase):
    @classmethod
    def broker_settings(cls):
        return super().broker_settings() | {
            "log.cleaner.backoff.ms": 50,
            "log.flush.offset.checkpoint.interval.ms": 100,
        }

    def setUp(self):
        super().setUp()
        self.create_topic(cleanup_policy="compact", segment_ms=1, min_cleanable_dirty_ratio=0)
        self.transactions = self.transactional_producer()

    def wait_until_compacted(self, offsets):
        """Waits until the cleaner has removed the records at the offsets, including aborted records."""

        def is_compacted():
            settings = {"isolation.level": "read_uncommitted"}
            records = read_all(self.cluster.bootstrap, self.topic, 0, timeout=TIMEOUT_SECONDS, **settings)
            return not set(offsets) & {offset for offset, _ in records}

        eventually(is_compacted, "the compaction", TIMEOUT_SECONDS)

    def test_a_new_table_gets_the_records_that_compaction_and_aborted_transactions_have_left(self):
        self.write(keyed(numbered([0, 1, 2], "old")))
        self.write_transaction(self.transactions, keyed(numbered([1, 7], "aborted")), commits=False)
        self.write_transaction(self.transactions, keyed(numbered([0, 2], "new")))
        self.write(keyed(numbered([3])))
        self.wait_until_compacted([0, 2, 3, 4])
        self.sink()
        self.assert_rows(numbered([1], "old") + numbered([0, 2], "new") + numbered([3]))
        self.assertEqual(self.worker.warnings(self.topic), "")

    def test_upserts_continue_after_compaction_has_removed_the_records_around_the_position(self):
        self.write(keyed(numbered([0, 1, 2], "old")))
        self.sink(UPSERTS)
        self.catch_up()
        self.stop_sink()
        self.write(keyed(numbered([2], "replaced")))
        self.write_transaction(self.transactions, keyed(numbered([1, 7], "aborted")), commits=False)
        self.write_transaction(self.transactions, keyed(numbered([2], "new")) + tombstones([0]))
        self.write(keyed(numbered([3])))
        self.wait_until_compacted([0, 2, 3, 4, 5])
        self.resume_sink()
        self.assert_rows(numbered([1], "old") + numbered([2], "new") + numbered([3]))
        self.assertEqual(self.worker.warnings(self.topic), "")


class UncleanElection(SourceLogCase):
    """The topic has replicas on the nodes 2 and 3. Both have the rows 0 to 2, and afterwards only one node runs."""

    brokers = 3
    # A rebalance would make the task compare its position with the log, and so hide a missing comparison.
    LONG_SESSION = {"consumer.override.session.timeout.ms": "60000"}

    def setUp(self):
        super().setUp()
        self.transactions = self.transactional_producer()
        self.tool(
            "topics",
            "--create",
            "--replica-assignment",
            "2:3",
            "--config",
            "min.insync.replicas=1",
            "--config",
            "unclean.leader.election.enable=true",
        )
        self.write(numbered(range(3)))
        self.sink(self.LONG_SESSION)
        self.catch_up()
        self.leader, self.stopped = self.cluster.nodes[2], self.cluster.nodes[3]
        self.stopped.terminate()
        self.addCleanup(self.start_stopped_node)

    def tool(self, name, *arguments, check=True):
        address = f"127.0.0.1:{self.cluster.port(1)}"
        return run(name, "--bootstrap-server", address, "--topic", self.topic, *arguments, check=check)

    def start_stopped_node(self):
        self.stopped.start()
        self.stopped.wait_ready(TIMEOUT_SECONDS)

    def fail_over(self):
        """Replaces the leader by the stopped node, which lacks the records that were written without it."""
        self.leader.terminate()
        self.start_stopped_node()
        self.leader, self.stopped = self.stopped, self.leader

        def is_elected():
            self.tool("leader-election", "--election-type", "unclean", "--partition", "0", check=False)
            return f"Leader: {self.leader.number}" in self.tool("topics", "--describe", check=False).stdout

        eventually(is_elected, "the unclean election", TIMEOUT_SECONDS)
        self.producer, self.ends = Producer(self.client | {"enable.idempotence": True}), {}

    def assert_stops_until_the_offset_is_set(self, evidence, lost, new):
        """Checks that the table has only the shared and the lost rows, and that the remedy adds the new rows."""
        self.assert_stops("truncated", evidence, "first record that was written after the truncation")
        self.assert_scan(numbered([0, 1, 2, *lost]))
        self.move_to(3)
        self.assert_rows(numbered([0, 1, 2, *lost, *new]))

    def test_the_task_continues_if_the_table_has_none_of_the_lost_records(self):
        self.stop_sink()
        self.write(numbered([3, 4]))
        self.fail_over()
        self.write(numbered([10]))
        self.resume_sink()
        self.assert_rows(numbered([0, 1, 2, 10]))

    def test_a_running_task_stops_if_the_log_loses_records_that_the_table_has(self):
        self.commit(numbered([3, 4]))
        self.fail_over()
        self.write(numbered([10, 11, 12]))
        self.assert_stops_until_the_offset_is_set("offset 5", lost=[3, 4], new=[10, 11, 12])

    def test_a_starting_task_stops_if_the_log_ends_before_the_position(self):
        self.commit(numbered([3, 4]))
        self.stop_sink()
        self.fail_over()
        self.write(numbered([10]))
        self.resume_sink()
        self.assert_stops_until_the_offset_is_set("ends at offset 4", lost=[3, 4], new=[10])

    def test_a_starting_task_stops_if_a_transaction_marker_has_replaced_its_last_record(self):
        self.commit(numbered([3, 4]))
        self.stop_sink()
        self.fail_over()
        self.write_transaction(self.transactions, numbered([10]))
        self.write_transaction(self.transactions, numbered([11]))
        self.resume_sink()
        self.assert_stops_until_the_offset_is_set("another record at offset 4", lost=[3, 4], new=[10, 11])

    def test_a_task_that_has_fetched_nothing_since_its_start_stops_if_a_longer_log_replaces_its_log(self):
        self.stop_sink()
        self.write(numbered([10, 11, 12]))
        self.fail_over()
        self.resume_sink()
        self.commit(numbered([3, 4]))
        self.stop_sink()
        self.resume_sink()

        def has_started():
            tables = [table for task in self.status()["tasks"] for table in task.get("sink_tables", [])]
            return tables and tables[0].get("lag") == 0

        self.wait(has_started, "the first fetch")
        self.fail_over()
        self.write(numbered([13]))
        self.assert_stops_until_the_offset_is_set("another record at offset 4", lost=[3, 4], new=[10, 11, 12, 13])
