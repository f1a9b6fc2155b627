"""Deleted topics: their retention, their undeletion after faults, and the protection against deletion."""

import errno
import glob
import json
import os
import shutil
import subprocess
import time
import unittest

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import BINARY, Cluster, run
from support.console.console_data import SINGLE_NODE, client_settings, commit, committed, produce
from support.storage.log_directories import FailingDisk
from support.storage.small_disk import MIB, SKIP_REASON, SmallDisk

LIMIT = 90
INTERNAL_TOPICS = "__consumer_offsets", "__transaction_state"


class UndeleteTestCase(unittest.TestCase):
    def start(self, nodes, **settings):
        self.cluster = self.enterContext(Cluster(nodes, **{**SINGLE_NODE, **settings}))
        self.nodes = self.cluster.nodes
        self.cluster.start(LIMIT)

    def topics(self, *arguments, check=True):
        return run("topics", "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check, timeout=2 * LIMIT)

    def until(self, what, condition):
        deadline = time.monotonic() + LIMIT
        while not (result := condition()):
            self.assertLess(time.monotonic(), deadline, f"timed out waiting for {what}")
            time.sleep(0.1)
        return result

    def fill(self, topic, count=20, partitions=(0,), prefix="v"):
        """Produces `count` records to each partition, and returns the values."""
        values = [f"{prefix}{number}".encode() for number in range(count)]
        produce(self.cluster, topic, [{"value": value, "partition": p} for p in partitions for value in values])
        return values

    def read(self, topic, partition=0):
        """Returns the committed records of a partition as (offset, value) pairs."""
        consumer = Consumer(
            client_settings(self.cluster, group_id="unused", enable_auto_commit=False, enable_partition_eof=True)
        )
        try:
            consumer.assign([TopicPartition(topic, partition, -2)])
            records, deadline = [], time.monotonic() + LIMIT
            while time.monotonic() < deadline:
                message = consumer.poll(0.5)
                if message is not None and message.error() is None:
                    records.append((message.offset(), message.value()))
                elif message is not None and message.error().code() == KafkaError._PARTITION_EOF:
                    return records
            self.fail(f"{topic}-{partition} could not be read to its end")
        finally:
            consumer.close()

    def assert_values(self, topic, expected, partition=0):
        self.until(f"{len(expected)} records in {topic}", lambda: len(self.read(topic, partition)) >= len(expected))
        self.assertEqual([value for _, value in self.read(topic, partition)], expected)

    def deleted(self):
        return json.loads(self.topics("--list", "--deleted", "--json").stdout)["topics"]

    def delete(self, topic):
        self.topics("--delete", "--topic", topic)

    def undelete(self, topic, *more):
        return self.topics("--undelete", "--topic", topic, *more).stdout

    def assert_refused(self, text, *arguments):
        done = self.topics(*arguments, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(text, done.stdout)

    def segments(self, node, topic):
        """Returns the paths of all segments of a topic on a node, wherever they are."""
        return glob.glob(os.path.join(self.nodes[node].directory, "**", f"{topic}-[0-9]*", "*.log"), recursive=True)

    def stored(self, node, topic):
        """Waits until partition 0 of a deleted topic is in the node's store, and returns its directory."""
        pattern = os.path.join(self.nodes[node].directory, "data", "*set-aside*", "*", f"{topic}-0")
        return self.until(f"the stored log on node {node}", lambda: glob.glob(pattern))[0]

    def wait_for_isr(self, topic, expected):
        def matches():
            done = self.topics("--describe", "--topic", topic, "--json", check=False)
            return done.returncode == 0 and all(
                sorted(partition["isr"]) == expected for partition in json.loads(done.stdout)["topics"][0]["partitions"]
            )

        self.until(f"the ISR {expected} of {topic}", matches)

    def restart(self, node):
        self.nodes[node].start()
        self.nodes[node].wait_ready(LIMIT)

    def log(self, node):
        return self.nodes[node].tail(100_000)


class OneBroker(UndeleteTestCase):
    def test_records_offsets_configs_and_group_offsets_return_after_a_crash(self):
        self.start(1, metadata_log_max_record_bytes_between_snapshots=512)
        self.cluster.create_topic("orders", 3, retention_ms=987654321)
        self.fill("orders", partitions=(0, 1))
        admin = AdminClient(client_settings(self.cluster))
        for future in admin.delete_records([TopicPartition("orders", 0, 5)]).values():
            future.result(LIMIT)
        commit(self.cluster, ["billing"], "orders", [7, 9])
        before = self.read("orders")
        self.delete("orders")
        self.cluster.kill_and_restart(LIMIT)
        self.assertEqual(self.topics("--list", "--deleted").stdout, "orders\n")
        self.assertNotIn("orders", self.topics("--list").stdout)
        self.assertEqual(committed(self.cluster, "billing"), [])
        self.stored(1, "orders")
        self.cluster.kill_and_restart(LIMIT)
        self.assertEqual(self.undelete("orders"), "Undeleted topic orders.\n")
        self.cluster.kill_and_restart(LIMIT)
        self.assertEqual((self.read("orders"), before[0][0]), (before, 5))
        self.assertEqual((len(self.read("orders", 1)), self.read("orders", 2)), (20, []))
        self.assertIn("retention.ms=987654321", self.topics("--describe", "--topic", "orders").stdout)
        self.assertEqual(committed(self.cluster, "billing"), [7, 9])
        self.fill("orders", 1, prefix="new")
        self.assertEqual(self.read("orders")[-1], (20, b"new0"))
        self.assertEqual(self.deleted(), [])
        self.assertNotIn("logMissing", self.log(1))

    def test_a_name_that_was_recreated_and_deleted_twice_is_restored_under_other_names(self):
        self.start(1)
        first = self.fill("orders", prefix="first")
        commit(self.cluster, ["billing"], "orders", [3])
        self.delete("orders")
        second = self.fill("orders", 5, prefix="second")
        self.assertEqual(committed(self.cluster, "billing"), [])
        self.assert_refused("--as", "--undelete", "--topic", "orders")
        self.assert_refused("invalid", "--undelete", "--topic", "orders", "--as", "../x")
        self.delete("orders")
        self.assertEqual([topic["name"] for topic in self.deleted()], ["orders", "orders"])
        self.topics("--undelete", "--topic-id=" + self.deleted()[1]["topicId"], "--as", "old")
        self.assert_values("old", first)
        self.assertEqual(committed(self.cluster, "billing"), [3])
        self.delete("old")
        self.undelete("old", "--as", "older")
        self.undelete("orders")
        self.assert_values("older", first)
        self.assert_values("orders", second)
        self.assert_refused("No deleted topic", "--undelete", "--topic", "orders")

    def test_the_files_are_released_on_request_at_expiry_and_for_a_topic_with_a_delete_delay(self):
        self.start(1)
        self.cluster.create_topic("scratch", file_delete_delay_ms=100)
        for topic in "scratch", "purged", "expired":
            self.fill(topic)
            self.delete(topic)
        self.assertEqual([topic["name"] for topic in self.deleted()], ["expired", "purged"])
        self.cluster.kill_and_restart(LIMIT)
        self.topics("--purge", "--topic", "purged")
        self.until("the release", lambda: not self.segments(1, "scratch") + self.segments(1, "purged"))
        self.assertTrue(self.segments(1, "expired"))
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-default",
            "--add-config",
            "deleted.topic.retention.ms=1",
        )
        self.until("the expiry", lambda: not self.segments(1, "expired"))
        self.assertEqual(self.deleted(), [])

    def test_a_topic_whose_only_copy_was_removed_is_not_restored_empty(self):
        self.start(1)
        self.fill("orders")
        self.delete("orders")
        shutil.rmtree(self.stored(1, "orders"))
        self.assert_refused("was not undeleted", "--undelete", "--topic", "orders")
        self.assertNotIn("orders", self.topics("--list").stdout)

    def test_a_compacted_topic_keeps_its_offsets(self):
        self.start(1, log_cleaner_backoff_ms=100, log_flush_offset_checkpoint_interval_ms=200)
        self.cluster.create_topic("state", cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0.01)

        def is_compacted():
            produce(self.cluster, "state", [{"key": str(n % 3), "value": str(n)} for n in range(30)])
            return self.read("state")[0][0] > 60

        self.until("compaction", is_compacted)
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--topic",
            "state",
            "--add-config",
            "min.compaction.lag.ms=86400000",
        )
        before = self.read("state")
        self.delete("state")
        self.cluster.kill_and_restart(LIMIT)
        self.undelete("state", "--as", "copy")
        self.cluster.kill_and_restart(LIMIT)
        after = self.read("copy")
        self.assertEqual(after[-30:], before[-30:])
        self.assertLessEqual(set(after), set(before))

    def test_transactions_that_were_open_at_the_deletion_end_with_their_real_outcome(self):
        self.start(1, auto_create_topics_enable="false")
        self.cluster.create_topic("orders")
        producers = {}
        for name in "committed", "aborted", "open":
            producers[name] = producer = Producer(
                client_settings(self.cluster, transactional_id=name, transaction_timeout_ms=600_000)
            )
            producer.init_transactions(LIMIT)
            producer.begin_transaction()
            producer.produce("orders", name.encode(), partition=0)
            self.assertEqual(producer.flush(LIMIT), 0)
        self.delete("orders")
        producers["committed"].commit_transaction(LIMIT)
        producers["aborted"].abort_transaction(LIMIT)
        self.until(
            "the completion",
            lambda: (
                "CompleteCommit" in run("transactions", "--bootstrap-server", self.cluster.bootstrap, "list").stdout
            ),
        )
        self.undelete("orders")
        self.fill("orders", 1)
        self.assert_values("orders", [b"committed", b"v0"])
        with self.assertRaises(KafkaException):
            producers["open"].commit_transaction(LIMIT)

    def test_a_protected_topic_rejects_its_deletion_and_the_deletion_of_records(self):
        self.start(1)
        self.cluster.create_topic("orders", deletion_protection_enable="true")
        values = self.fill("orders")
        self.assert_refused("deletion.protection.enable", "--delete", "--topic", "orders")
        admin = AdminClient(client_settings(self.cluster))
        with self.assertRaises(KafkaException) as raised:
            for future in admin.delete_records([TopicPartition("orders", 0, 5)]).values():
                future.result(LIMIT)
        self.assertEqual(raised.exception.args[0].code(), KafkaError.POLICY_VIOLATION)
        self.assert_values("orders", values)
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--topic",
            "orders",
            "--delete-config",
            "deletion.protection.enable",
        )
        self.delete("orders")


class ThreeBrokers(UndeleteTestCase):
    def begin(self):
        """Starts a cluster with a topic whose preferred leader is broker 1, and returns the values of its records."""
        self.start(3)
        self.topics("--create", "--topic", "orders", "--replica-assignment", "1:2:3")
        return self.fill("orders")

    def assert_restored_everywhere(self, topic, values):
        values = values + self.fill(topic, 2, prefix="new")
        self.assert_values(topic, values)
        self.wait_for_isr(topic, [1, 2, 3])
        contents = set()
        for node in self.nodes:
            self.nodes[node].wait_for_write_back()
            with open(os.path.join(self.nodes[node].directory, "data", f"{topic}-0", "0" * 20 + ".log"), "rb") as file:
                contents.add(file.read())
            self.assertNotIn("truncatedBelowHighWatermark", self.log(node))
        self.assertEqual(len(contents), 1)

    def test_a_preferred_leader_that_lost_its_copy_does_not_lead(self):
        values = self.begin()
        self.delete("orders")
        shutil.rmtree(self.stored(1, "orders"))
        self.undelete("orders")
        self.assert_restored_everywhere("orders", values)

    def test_a_preferred_leader_with_a_corrupt_copy_does_not_lead_and_sets_the_corrupt_records_aside(self):
        values = self.begin() + self.fill("orders", prefix="later")
        self.delete("orders")
        with open(os.path.join(self.stored(1, "orders"), "0" * 20 + ".log"), "r+b") as file:
            file.seek(70)
            file.write(b"\xff\xff\xff")
        self.undelete("orders")
        self.assert_restored_everywhere("orders", values)
        self.assertTrue(
            glob.glob(os.path.join(self.nodes[1].directory, "data", "*set-aside*", "*corruption*", "*", "*"))
        )

    def test_a_replica_that_missed_records_and_the_deletion_does_not_lead(self):
        values = self.begin()
        self.nodes[1].kill()
        self.wait_for_isr("orders", [2, 3])
        values += self.fill("orders", prefix="missed")
        self.delete("orders")
        self.restart(1)
        self.undelete("orders")
        self.assert_restored_everywhere("orders", values)

    def test_a_broker_that_missed_the_deletion_and_the_undeletion_reuses_its_copy(self):
        values = self.begin()
        self.nodes[1].kill()
        self.wait_for_isr("orders", [2, 3])
        self.delete("orders")
        self.undelete("orders", "--as", "restored")
        self.assert_values("restored", values)
        self.restart(1)
        self.assert_restored_everywhere("restored", values)
        self.assertIn("replicaRestored", self.log(1))
        self.assertEqual(self.segments(1, "orders"), [])

    def test_the_undeletion_is_refused_while_the_only_complete_copy_is_down(self):
        self.start(3)
        self.topics("--create", "--topic", "orders", "--replica-assignment", "1,2", "--config", "min.insync.replicas=1")
        values = self.fill("orders", partitions=(0, 1))
        self.delete("orders")
        self.nodes[1].kill()
        self.assert_refused("Start the brokers that may have a complete copy (1)", "--undelete", "--topic", "orders")
        self.restart(1)
        self.undelete("orders")
        for partition in 0, 1:
            self.assert_values("orders", values, partition)

    def test_only_allow_data_loss_restores_a_topic_from_an_incomplete_copy(self):
        values = self.begin()
        self.nodes[1].kill()
        self.wait_for_isr("orders", [2, 3])
        self.fill("orders", prefix="lost")
        self.delete("orders")
        self.restart(1)
        for node in 2, 3:
            shutil.rmtree(self.stored(node, "orders"))
        self.assert_refused("--allow-data-loss", "--undelete", "--topic", "orders")
        self.until("the listing", lambda: self.deleted()[0]["incompletePartitions"] == [0])
        self.undelete("orders", "--allow-data-loss")
        self.assert_restored_everywhere("orders", values)

    def test_offsets_return_and_a_transaction_aborts_if_the_coordinators_cannot_write_during_the_undeletion(self):
        self.start(3, **{"transaction.state.log.replication.factor": 3})
        self.topics("--create", "--topic", "orders", "--replica-assignment", "1:2:3")
        values = self.fill("orders")
        commit(self.cluster, ["billing"], "orders", [4])
        producer = Producer(client_settings(self.cluster, transactional_id="open", transaction_timeout_ms=600_000))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        producer.produce("orders", b"uncommitted", partition=0)
        self.assertEqual(producer.flush(LIMIT), 0)
        self.delete("orders")
        self.until("the retention of the offset", lambda: committed(self.cluster, "billing") == [])
        self.stop_a_follower_of_the_internal_topics()
        self.undelete("orders", "--as", "restored")
        for event in "groupWriteFailed", "transactionWriteFailed":
            self.until(event, lambda event=event: any(event in self.log(node) for node in self.nodes))
        self.set_min_isr_of_internal_topics(1)
        self.until("the group's offset", lambda: committed(self.cluster, "billing") == [4])
        with self.assertRaises(KafkaException) as raised:
            producer.commit_transaction(LIMIT)
        self.assertTrue(raised.exception.args[0].fatal() or raised.exception.args[0].txn_requires_abort())
        self.assert_values("restored", values)

    def set_min_isr_of_internal_topics(self, size):
        for topic in INTERNAL_TOPICS:
            config = "--alter", "--topic", topic, "--add-config", f"min.insync.replicas={size}"
            run("configs", "--bootstrap-server", self.cluster.bootstrap, *config)

    def stop_a_follower_of_the_internal_topics(self):
        """Makes every write of the coordinators fail with NOT_ENOUGH_REPLICAS."""
        self.set_min_isr_of_internal_topics(3)
        described = [
            json.loads(self.topics("--describe", "--topic", name, "--json").stdout) for name in INTERNAL_TOPICS
        ]
        leaders = {each["topics"][0]["partitions"][0]["leader"] for each in described}
        follower = max(set(self.nodes) - leaders)
        self.nodes[follower].terminate(LIMIT)
        for topic in INTERNAL_TOPICS:
            self.wait_for_isr(topic, sorted(set(self.nodes) - {follower}))

    def test_an_undeletion_completes_after_all_nodes_and_the_tool_are_killed_half_way(self):
        self.start(3)
        self.cluster.create_topic("orders", 12)
        values = self.fill("orders", partitions=range(12))
        commit(self.cluster, ["billing"], "orders", [4])
        self.delete("orders")
        tool = subprocess.Popen(
            [
                BINARY,
                "topics",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--undelete",
                "--topic",
                "orders",
                "--as",
                "restored",
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.addCleanup(tool.wait)
        self.addCleanup(tool.kill)
        deadline = time.monotonic() + LIMIT
        while not glob.glob(os.path.join(self.cluster.directory, "*", "data", "restored-*")):
            self.assertLess(time.monotonic(), deadline, "no log was put in place")
            time.sleep(0.002)
        tool.kill()
        self.cluster.kill_and_restart(LIMIT)
        self.wait_for_isr("restored", [1, 2, 3])
        for partition in range(12):
            self.assert_values("restored", values, partition)
        self.until("the group's offset", lambda: committed(self.cluster, "billing") == [4])


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class PowerLoss(UndeleteTestCase):
    def test_a_log_whose_manifest_has_the_offsets_of_an_earlier_deletion_counts_as_complete(self):
        self.cluster = Cluster(1, **SINGLE_NODE)
        self.nodes = self.cluster.nodes
        self.addCleanup(self.cluster.stop)
        disk = FailingDisk(os.path.join(self.nodes[1].directory, "data"))
        self.addCleanup(disk.unmount)
        self.cluster.start(LIMIT)
        self.addCleanup(self.nodes[1].kill)
        values = self.fill("orders")
        self.delete("orders")
        self.undelete("orders")
        values += self.fill("orders", prefix="later")
        self.delete("orders")
        self.stored(1, "orders")
        self.until("the report of the log's end", lambda: self.deleted()[0]["size"] > 0)
        disk.fail()
        self.nodes[1].kill()
        disk.repair()
        self.restart(1)
        # The broker reports its retained logs again after the restart, and then reports the log of this topic.
        self.fill("other")
        self.delete("other")
        self.until("the next report", lambda: all(topic["size"] > 0 for topic in self.deleted()))
        self.undelete("orders")
        self.assert_values("orders", values)


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class LowDisk(UndeleteTestCase):
    def setUp(self):
        self.cluster = Cluster(1, **SINGLE_NODE)
        self.nodes = self.cluster.nodes
        self.addCleanup(self.cluster.stop)
        self.disk = disk = SmallDisk(os.path.join(self.nodes[1].directory, "data"))
        self.addCleanup(disk.unmount)
        self.cluster.start(LIMIT)
        self.addCleanup(self.nodes[1].kill)
        produce(self.cluster, "older", [{"value": os.urandom(MIB // 2)} for _ in range(24)])

    def test_deleting_a_topic_frees_a_full_disk(self):
        self.cluster.create_topic("other")
        self.disk.fill()
        producer = Producer(client_settings(self.cluster))
        producer.produce("other", os.urandom(MIB // 2))
        self.until("the full disk", lambda: "diskFull" in self.log(1))
        self.delete("older")
        self.assertEqual(producer.flush(LIMIT), 0)
        self.assertEqual(len(self.read("other")), 1)

    def test_deleting_a_topic_frees_a_disk_that_has_no_space_for_the_new_name_of_the_log(self):
        ballast = self.disk.ballast
        self.disk.fill()
        # Hard links fill the directory's blocks, and need no other space.
        with self.assertRaises(OSError) as failure:
            for number in range(60_000):
                os.link(ballast, f"{ballast}{number}")
        self.assertEqual(failure.exception.errno, errno.ENOSPC)
        self.delete("older")
        self.until("the free space", lambda: shutil.disk_usage(self.disk.directory).free > 8 * MIB)

    def test_the_oldest_deleted_topic_is_released_when_the_disk_runs_low(self):
        self.delete("older")
        values = self.fill("newer")
        self.delete("newer")
        self.stored(1, "newer")
        self.disk.fill(leave=2 * MIB)
        self.until("the release", lambda: [topic["name"] for topic in self.deleted()] == ["newer"])
        self.assertEqual(self.segments(1, "older"), [])
        self.undelete("newer")
        self.assert_values("newer", values)
