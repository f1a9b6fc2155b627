"""Tests MartletStreams applications with stale state, orphaned topics and quiet inputs, and their queries."""

import base64
import contextlib
import signal
import struct
import time

import kafka
from confluent_kafka import Producer

from support.cluster import run
from support.streams.single_node_case import SingleNodeCase, configure_group
from support.streams.streams_application import TIMEOUT, ApplicationCase, wait_for


class RecoveryCase(ApplicationCase, SingleNodeCase):
    def delete_topic(self, suffix):
        run("topics", "--bootstrap-server", self.cluster.bootstrap, "--delete", "--topic", f"{self.name}-{suffix}")
        wait_for(lambda: f"{self.name}-{suffix}" not in self.producer.list_topics(timeout=TIMEOUT).topics)

    def offset_client(self, group):
        # confluent-kafka is not used for offsets, because it reads and writes stray bytes after the metadata.
        return contextlib.closing(
            kafka.KafkaConsumer(bootstrap_servers=self.cluster.bootstrap, group_id=group, enable_auto_commit=False)
        )

    def commit_offset(self, group, offset, metadata=""):
        with self.offset_client(group) as consumer:
            consumer.commit({kafka.TopicPartition(f"{self.name}-in", 0): kafka.OffsetAndMetadata(offset, metadata, -1)})

    def open_transaction(self, suffix, count, **record):
        producer = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "transactional.id": self.name, "log_level": 0}
        )
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        for _ in range(count):
            producer.produce(f"{self.name}-{suffix}", **record)
        self.assertEqual(producer.flush(TIMEOUT), 0)
        return producer


class RecreatedInput(RecoveryCase):
    """Each recreated topic is longer than the deleted topic, so the old offsets are not out of range."""

    def recreate(self, values, topic="in", **record):
        self.delete_topic(topic)
        self.create(topic, partitions=1)
        self.send(*values, topic=topic, **record)

    def recreate_during_sigstop(self, instance, values, **more):
        instance.process.send_signal(signal.SIGSTOP)
        try:
            self.recreate(values, **more)
        finally:
            instance.process.send_signal(signal.SIGCONT)

    def committed(self):
        with self.offset_client(self.name) as consumer:
            offset = consumer.committed(kafka.TopicPartition(f"{self.name}-in", 0), metadata=True)
            return offset or kafka.OffsetAndMetadata(-1, "", -1)

    def start_and_count_old_records(self, **properties):
        self.create("in", "out", partitions=1)
        self.send(*["old"] * 50)
        instance = self.start("count", **properties)
        instance.wait_response("get counts old", "ok 50")
        return instance

    def test_a_source_topic_that_is_recreated_while_the_process_is_stopped_is_read_from_its_start(self):
        instance = self.start_and_count_old_records(processing_guarantee="exactly_once_v2")
        self.recreate_during_sigstop(instance, ["new"] * 80)
        self.assert_exact_counts({"old": 50, "new": 80})
        instance.wait_line("was deleted and created again")
        instance.wait_line(
            f"[inputTopicRecreated application={self.name} partition=0 task=0_0 thread=1 topic={self.name}-in]"
        )
        wait_for(lambda: self.committed().offset == 80)

    def assert_standby_discards_the_rows_of_a_deleted_source_topic(self, new_row_count, **properties):
        self.create("in", "out", partitions=1)
        configure_group(self, "streams.num.standby.replicas=1")
        self.send("old", "old")
        instances = [self.start("source-table", test_events="true", **properties) for _ in range(2)]
        update = "event standbyUpdated rows 2 0"
        standby = wait_for(lambda: [instance for instance in instances if update in instance.lines])[0]
        self.assertEqual(standby.ask("text rows k stale"), "ok old")
        for instance in instances:
            instance.process.send_signal(signal.SIGSTOP)
        self.delete_topic("in")
        self.create("in", partitions=1)
        self.send(*["new"] * new_row_count, key="other")
        for instance in instances:
            instance.process.send_signal(signal.SIGCONT)
        standby.wait_response("text rows other stale", "ok new")
        self.assertEqual(standby.ask("text rows k stale"), "ok none")
        self.assertRegex(standby.output, r"has been deleted and created again.*\[stateInvalid .*store=rows task=0_0")

    def test_a_standby_that_has_nothing_to_fetch_discards_the_rows_of_a_deleted_source_topic(self):
        self.assert_standby_discards_the_rows_of_a_deleted_source_topic(2, metadata_max_age_ms=1000)

    def test_a_standby_does_not_add_the_rows_of_a_recreated_source_topic_to_the_rows_of_the_deleted_topic(self):
        self.assert_standby_discards_the_rows_of_a_deleted_source_topic(5)

    def test_a_running_instance_reads_a_recreated_topic_from_its_start_although_the_reset_policy_is_latest(self):
        self.create("in", "out", partitions=1)
        self.commit_offset(self.name, 0)
        self.send(*["old"] * 50)
        instance = self.start("count", auto_offset_reset="latest", missing_topic_timeout_ms=TIMEOUT * 1000)
        instance.wait_response("get counts old", "ok 50")
        wait_for(lambda: self.committed().offset == 50)
        self.delete_topic("in")
        # The coordinator revokes the tasks while the topic is missing.
        instance.wait_line("The application is waiting for the topics to be created")
        instance.process.send_signal(signal.SIGSTOP)
        self.create("in", partitions=1)
        self.send(*["new"] * 80)
        instance.process.send_signal(signal.SIGCONT)
        instance.wait_response("get counts new", "ok 80")

    def test_buffered_records_of_a_deleted_topic_do_not_move_the_position_in_the_recreated_topic(self):
        instance = self.start_and_count_old_records(processing_guarantee="exactly_once_v2")
        instance.pause()
        self.send(*["buffered"] * 10)
        wait_for(lambda: sum(instance.metric("input_buffer_bytes")) > 0)
        self.recreate_during_sigstop(instance, ["new"] * 80)
        instance.wait_line("was deleted and created again")
        instance.ask("resume")
        self.assert_exact_counts({"old": 50, "new": 80})

    def test_an_offset_of_the_deleted_topic_that_is_committed_to_the_recreated_topic_is_not_used(self):
        instance = self.start_and_count_old_records()
        instance.stop()
        stale = self.committed()
        self.recreate(["new"] * 80)
        # A commit that was in flight during the recreation has the same effect, because commits name their topic.
        self.commit_offset(self.name, stale.offset, stale.metadata)
        self.assertEqual(self.committed().metadata, stale.metadata)
        instance.start(auto_offset_reset="none")
        self.assert_fails(instance, "was deleted and created again", "Reset the application's offsets")
        instance.start(auto_offset_reset="latest")
        self.assert_exact_counts({"old": 50, "new": 80})

    def test_stream_time_does_not_go_back_when_the_source_topic_is_recreated(self):
        self.create("in", "out", partitions=1)
        self.send("old", timestamp=9000)
        instance = self.start("count")
        wait_for(lambda: self.committed().offset == 1)
        self.recreate_during_sigstop(instance, ["new"] * 2, timestamp=1000)
        wait_for(lambda: self.committed().offset == 2)
        # The partition time follows the version byte of the metadata.
        self.assertEqual(int.from_bytes(base64.b64decode(self.committed().metadata)[1:9]), 9000)

    def test_a_running_instance_rebuilds_a_global_store_whose_topic_is_recreated(self):
        self.create("in", "other", "out", "global", partitions=1)
        self.send("Ada", topic="global", key="deleted")
        instance = self.start("merge")
        instance.wait_tasks(1)
        self.recreate_during_sigstop(instance, ["Grace"] * 2, topic="global")
        instance.wait_line("has been deleted and created again")
        self.send("1", key="deleted")
        self.send("2")
        self.assertEqual(self.values(2, partitions=1), ["1 ?", "2 Grace"])


class StaleState(RecoveryCase):
    def test_a_store_is_rebuilt_from_a_recreated_changelog_even_if_the_changelog_is_longer_than_before(self):
        self.create("in", "out", partitions=1)
        self.send("a a")
        first = self.start("count")
        first.wait_response("get counts a", "ok 2")
        first.stop()
        self.delete_topic("counts-changelog")
        self.send("b c c c")
        second = self.start("count")
        second.wait_response("get counts c", "ok 3")
        second.stop()
        first.start()
        first.wait_response("get counts c", "ok 3")
        self.assertEqual(first.ask("range counts a"), "ok b=1 c=3")
        self.assertIn("has been deleted and created again", first.output)

    def test_a_global_store_is_rebuilt_if_its_topic_was_recreated(self):
        self.create("in", "other", "out", "global", partitions=1)
        self.send("Ada", topic="global")
        instance = self.start("merge")
        instance.wait_tasks(1)
        instance.stop()
        self.delete_topic("global")
        self.create("global", partitions=1)
        self.send("Grace", topic="global")
        self.send("1")
        instance.start()
        self.assertEqual(self.values(1, partitions=1), ["1 Grace"])

    def test_a_source_table_is_rebuilt_after_an_offset_reset(self):
        self.create("in", "out", partitions=1)
        self.send("x", "y")
        instance = self.start("source-table", processing_guarantee="exactly_once_v2")
        instance.wait_response("get counts y", "ok 1")
        instance.stop()
        self.commit_offset(self.name, 1)
        instance.start()
        instance.wait_line("state running")
        self.assertIn("beyond the group's committed offset", instance.output)
        self.assertIn("restored 0_0 rows 1", instance.lines)

    def test_the_maximum_timestamp_in_a_sliding_window_changelog_does_not_crash_the_instance(self):
        self.create("in", "out", partitions=1)
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--partitions",
            "1",
            "--topic",
            f"{self.name}-counts-changelog",
            "--config",
            f"message.timestamp.after.max.ms={2**63 - 1}",
        )
        self.send(
            struct.pack(">q", 1), topic="counts-changelog", key=b"k" + struct.pack(">qi", 1000, 0), timestamp=2**63 - 1
        )
        self.send("", timestamp=2500)
        instance = self.start("sliding")
        wait_for(lambda: instance.process.poll() is not None or self.read(0, partitions=1))
        instance.stop()
        self.assertIn("restored 0_0 counts 1", instance.lines)


class OrphanedTopics(RecoveryCase):
    def test_an_instance_without_local_state_detects_a_renamed_store_from_its_internal_topics(self):
        self.create("in", "out")
        first = self.start("count")
        first.wait_tasks(4)
        first.stop()
        fresh = self.start("count", test_store="totals")
        self.assert_fails(fresh, f"- {self.name}-counts-changelog\n+ {self.name}-totals-changelog")
        # The rejected topology has changed neither the saved summary nor the group.
        fresh.start(test_store="counts")
        fresh.wait_line("state running")
        fresh.stop()
        fresh.start(test_store="totals", allow_orphaned_state="true")
        fresh.wait_tasks(4)
        fresh.stop()
        self.start("count", test_store="totals").wait_line("state running")

    def test_the_orphaned_topic_check_ignores_topics_of_another_application_with_a_longer_id(self):
        self.create("in", "out", "old-changelog", "v2-counts-changelog")
        for group in self.name, f"{self.name}-v2":
            self.commit_offset(group, 0)
        instance = self.start("count")
        self.assert_fails(instance, f"topics:\n- {self.name}-old-changelog\n+ ")
        self.delete_topic("old-changelog")
        instance.start()
        instance.wait_line("state running")

    def test_a_new_application_starts_although_other_topics_have_its_id_as_a_prefix(self):
        self.create("in", "out", "v2-counts-changelog")
        self.start("count").wait_line("state running")


class QuietInput(RecoveryCase):
    def test_a_window_stays_open_while_the_input_has_unread_records(self):
        self.create("in", "out", partitions=1)
        self.send("", timestamp=1000)
        transaction = self.open_transaction("in", 1, key="k", value="", timestamp=1001)
        instance = self.start("quiet", processing_guarantee="exactly_once_v2", quiet_input_timeout_ms=100)
        wait_for(lambda: instance.metric("processed_records_total") == [1])
        time.sleep(2)  # The window would close after one second of quiet input.
        transaction.commit_transaction(TIMEOUT)
        self.assertEqual(self.values(1, partitions=1), ["2"])


class Queries(RecoveryCase):
    def test_windowed_stores_can_be_queried_by_key_and_time_across_partitions(self):
        self.create("in", partitions=3)
        # The timestamps belong to different segments of the window and session stores.
        times = 1000, 50_000_000, 60_000_000
        for number, key in enumerate(["a", "b", "b\0", "bb", "c", "d"]):
            for time_ms in times:
                self.send(str(number), key=key, timestamp=time_ms, partition=number % 3)
        instance = self.start("stores")
        for store in "windows", "sessions":
            for first, last in (0, 2**63 - 1), (1000, 50_000_000), (1001, 59_999_999), (2000, 3000):
                rows = sorted(
                    f"{key}@{time_ms}={number}"
                    for number, key in enumerate(["b", "b\0", "bb", "c"], 1)
                    for time_ms in times
                    if first <= time_ms <= last
                )
                instance.wait_response(f"all-{store} {store} b,c,{first},{last}", " ".join(["ok", *rows]))
            self.assertEqual(instance.ask(f"all-{store} {store} c,b,0,60000000"), "ok")

    def test_a_restoring_store_serves_stale_queries_only_within_their_maximum_lag(self):
        self.create("in", "out", partitions=1)
        self.send("a a")
        instance = self.start("count", processing_guarantee="exactly_once_v2", test_memory="true", test_events="true")
        instance.wait_response("get counts a", "ok 2")
        instance.stop()
        # The open transaction makes the restoration stop five offsets before the end of the changelog.
        transaction = self.open_transaction("counts-changelog", 5, key="a", value=struct.pack(">q", 9))
        instance.start()
        instance.wait_response("get counts a lag=5", "ok 2")
        self.assertRegex(instance.ask("get counts a lag=4"), "^error notUpToBound")
        self.assertRegex(instance.ask("get counts a"), "^error restoring")
        instance.stop()
        self.assertIn("event restoreSuspended counts 2 5", instance.lines)
        instance.start()
        instance.wait_line("event restoreStarted counts")
        transaction.abort_transaction(TIMEOUT)
        instance.wait_line("state running")
        self.assertEqual(
            [line for line in instance.lines if line.startswith("event")][-2:],
            ["event batchRestored counts 2 0", "event restoreCompleted counts 2 0"],
        )

    def test_a_standby_task_follows_and_serves_only_stores_that_have_a_changelog(self):
        self.create("in", "out", partitions=1)
        configure_group(self, "streams.num.standby.replicas=1")
        instances = [self.start("count", test_events="true", test_unlogged="true") for _ in range(2)]
        for instance in instances:
            instance.wait_tasks(1)
        self.send("a a")
        update = "event standbyUpdated counts 2 0"
        standby = wait_for(lambda: [instance for instance in instances if update in instance.lines])[0]
        self.assertEqual(standby.ask("get counts a lag=0"), "ok 2")
        self.assertRegex(standby.ask("get unlogged a stale"), "^error notPresent")
        standby.stop()
        self.assertIn("event standbyStarted counts 0 -1", standby.lines)
        self.assertIn("event standbySuspended counts 2 0", standby.lines)

    def test_a_cancelled_query_returns_while_the_processing_thread_is_still_busy(self):
        self.create("in", "out", partitions=1)
        instance = self.start("count")
        instance.wait_tasks(2)
        self.assertEqual(instance.ask("cancel-query counts a"), "error CancellationError()")
