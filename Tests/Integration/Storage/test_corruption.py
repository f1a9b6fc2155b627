"""Tests on-disk corruption.

A node must detect it and repair it from an intact replica, or else report it once and clearly.
"""

import glob
import os
import re
import struct
import time
import unittest

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.checker import read_all
from support.clients.raw_client import crc32c
from support.cluster import Cluster, decode_binary, run
from support.connect.databases import eventually
from support.storage.corruption import flip
from support.storage.set_aside import batches

MIB = 1 << 20


def forge(path):
    """Changes the last value of a file's first batch, and recomputes the checksum so that the batch looks valid."""
    with open(path, "r+b") as file:
        head = file.read(12)
        batch = bytearray(head + file.read(decode_binary(">i", head[8:])[0]))
        batch[-2] ^= 1
        batch[17:21] = struct.pack(">I", crc32c(batch[21:]))
        file.seek(0)
        file.write(batch)


class Corruption(unittest.TestCase):
    def begin(self, nodes=3, **settings):
        self.cluster = Cluster(nodes, log_flush_offset_checkpoint_interval_ms=200, file_delete_delay_ms=100, **settings)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()

    def write(self, topic, count=60, first=0, key=None):
        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "acks": "all",
                "linger.ms": 0,
                "batch.num.messages": 1,
                "enable.idempotence": True,
                "log_level": 0,
            }
        )
        failed = []
        for number in range(first, first + count):
            producer.produce(
                topic,
                b"%d:" % number + bytes(100_000),
                key,
                partition=0,
                on_delivery=lambda error, _: failed.append(error) if error else None,
            )
            if number == first:
                # librdkafka can lose its first batch in a leader change if a second batch is queued (decision 0490).
                producer.flush(60)
        self.assertEqual(producer.flush(60), 0)
        self.assertEqual(failed, [])

    def numbers(self, topic):
        records = read_all(self.cluster.bootstrap, topic, 0)
        return [int(value.split(b":")[0]) for _, value in records]

    def file(self, number, topic, kind, base=0):
        return os.path.join(self.cluster.nodes[number].properties["log.dirs"], f"{topic}-0", f"{base:020}.{kind}")

    def contents(self, number, topic, kind, base=0):
        with open(self.file(number, topic, kind, base), "rb") as file:
            return file.read()

    def wait_for(self, number, word, count=1, timeout=30):
        node = self.cluster.nodes[number]
        deadline = time.monotonic() + timeout
        while node.tail(100_000).count(word) < count:
            self.assertLess(time.monotonic(), deadline, f"no {word} in the log of node {number}:\n{node.tail()}")
            time.sleep(0.05)

    def metric(self, number, name):
        for line in self.cluster.nodes[number].metrics().splitlines():
            if line.startswith(name):
                return float(line.split()[-1])
        self.fail(f"no metric {name}")

    def test_corrupt_segments_on_leader_and_followers_are_repaired_from_other_replicas(self):
        self.begin(log_scrub_interval_ms=500, log_scrub_io_max_bytes_per_second=100 * MIB)
        self.cluster.create_topic("orders", 1, 3, segment_bytes=MIB)
        self.write("orders")
        # The last entry is the active segment, whose index is not on disk yet.
        places = [("log", 0), ("index", 0), ("timeindex", 0), ("log", 50)]
        whole = {place: self.contents(self.cluster.leader("orders", 0), "orders", *place) for place in places}
        repairs = dict.fromkeys(self.cluster.nodes, 0)
        # Corrupt each log and index file, first on the leader and then on a follower.
        for kind, base in places:
            for is_leader in (True, False):
                leader = self.cluster.leader("orders", 0)
                number = leader if is_leader else next(n for n in self.cluster.nodes if n != leader)
                flip(self.file(number, "orders", kind, base))
                repairs[number] += 1
                self.wait_for(number, "segmentRepaired partition=orders-0", count=repairs[number])
                for place, bytes_ in whole.items():
                    self.assertEqual(self.contents(number, "orders", *place), bytes_, f"{place} of {number}")
                self.assertEqual(self.metric(number, "martlet_log_damaged_segments"), 0)
                if kind == "log" and is_leader:
                    self.wait_for_another_leader(leader)
                else:
                    self.assertEqual(self.cluster.leader("orders", 0), leader)
        self.assertEqual(self.numbers("orders"), list(range(60)))
        self.write("orders", 10, first=60)
        leader = self.cluster.leader("orders", 0)
        self.cluster.nodes[leader].kill()
        self.wait_for_another_leader(leader)
        self.assertEqual(self.numbers("orders"), list(range(70)))

    def test_consumers_read_all_records_when_the_leader_has_a_corrupt_range(self):
        self.begin(log_scrub_interval_ms=200, log_scrub_io_max_bytes_per_second=100 * MIB)
        self.cluster.create_topic("orders", 1, 3, segment_bytes=32 * MIB)
        self.write("orders", 300)
        leader = self.cluster.leader("orders", 0)
        path = self.file(leader, "orders", "log")
        flip(path)
        self.wait_for(leader, "segmentCorrupt partition=orders-0", timeout=60)
        # The consumer does not verify checksums, which is librdkafka's default.
        deadline = time.monotonic() + 60
        is_filled = False
        while not is_filled:
            is_filled = "segmentRepaired" in self.cluster.nodes[leader].tail(100_000)
            for number, (_, value) in enumerate(read_all(self.cluster.bootstrap, "orders", 0)):
                self.assertEqual(value, b"%d:" % number + bytes(100_000))
            self.assertEqual(number, 299)
            self.assertLess(time.monotonic(), deadline, "the corrupt range is not repaired")
        self.wait_for_another_leader(leader)
        self.wait_until_in_sync("orders")

    def begin_cold(self):
        """Corrupts a segment on the leader a few batches after its start, and evicts it from the page cache.

        Returns the leader and the segment's original contents.
        """
        self.begin(log_scrub_interval_ms=-1)
        self.cluster.create_topic("orders", 1, 3, segment_bytes=MIB)
        self.write("orders", 60)
        leader = self.cluster.leader("orders", 0)
        path = self.file(leader, "orders", "log", 30)
        whole = self.contents(leader, "orders", "log", 30)
        flip(path, len(whole) // 2 + 50_000)
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return leader, whole

    def test_corruption_is_detected_when_a_fetch_reads_from_disk(self):
        # Fetch one megabyte at a time, and then one batch at a time. In the second case, kernel readahead loads the
        # corrupt batch into the page cache before it is fetched.
        for settings in ({}, {"max.partition.fetch.bytes": 1_000}):
            with self.subTest(settings):
                leader, whole = self.begin_cold()
                # The client does not verify checksums, so the broker must not send the corrupt batch.
                records = read_all(self.cluster.bootstrap, "orders", 0, timeout=60, **settings)
                self.assertEqual(
                    [value for _, value in records], [b"%d:" % number + bytes(100_000) for number in range(60)]
                )
                self.wait_for(leader, "segmentRepaired partition=orders-0")
                self.assertEqual(self.contents(leader, "orders", "log", 30), whole)
                self.wait_for_another_leader(leader)
                self.cluster.stop()

    def test_verify_accepts_the_gaps_of_a_formerly_compacted_topic_and_finds_a_changed_record(self):
        self.begin(log_cleaner_backoff_ms=20)
        # Only the leader compacts.
        for number in (2, 3):
            node = self.cluster.nodes[number]
            self.assertEqual(node.terminate(), 0)
            node.write_config(log_cleaner_enable="false")
            node.start()
            node.wait_ready()
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--topic",
            "orders",
            "--replica-assignment",
            "1:2:3",
            "--config",
            f"segment.bytes={MIB}",
            "--config",
            "cleanup.policy=compact",
            "--config",
            "min.cleanable.dirty.ratio=0.01",
        )
        self.write("orders", 30, key=b"one")
        self.wait_for(1, "logCompacted partition=orders-0")
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "topics",
            "--entity-name",
            "orders",
            "--add-config",
            "cleanup.policy=delete",
        )
        self.write("orders", 30, first=30)
        self.assertIn("agree on offsets 0 to 59, except for records that an earlier compaction", self.verify(0))
        # Segment 40 was written after the change of the policy.
        self.change_stopped_replica(2, lambda: forge(self.file(2, "orders", "log", 40)))
        self.assertRegex(self.verify(1), "orders-0: offset 40: replica 2 has a record with timestamp")

    def test_verify_finds_a_changed_batch_that_has_a_valid_checksum(self):
        self.begin()
        self.cluster.create_topic("orders", 1, 3, segment_bytes=MIB)
        self.write("orders", 30)
        self.assertIn("agree on offsets 0 to 29\n", self.verify(0))
        self.change_stopped_replica(2, lambda: forge(self.file(2, "orders", "log")))
        self.assertRegex(self.verify(1), "orders-0: offset 0: .*replica 2 has a batch of offsets 0 to 0")

    def test_verify_does_not_mistake_lost_records_for_compacted_records(self):
        self.begin()
        # Compaction would have kept the latest value of a key, and a compacted topic rejects records without a key.
        findings = {
            "keyed": "offset 4: replica [13] returns this record as the latest value",
            "keyless": "offset 4: replica 2 lacks data",
        }
        for topic, key in ("keyed", b"unique"), ("keyless", None):
            self.cluster.create_topic(topic, 1, 3, segment_bytes=MIB)
            self.write(topic, 4, key=b"other")
            self.write(topic, 1, first=4, key=key)
            self.write(topic, 7, first=5, key=b"other")

        def lose_records():
            for topic in findings:
                path = self.file(2, topic, "log")
                flip(path, os.path.getsize(path) * 45 // 100)
                run("storage", "accept-loss", "-c", self.cluster.nodes[2].config, "--partition", f"{topic}-0", "--yes")

        self.change_stopped_replica(2, lose_records)
        for topic, finding in findings.items():
            self.assertRegex(self.verify(1, topic), finding)

    def verify(self, exit_code, topic="orders"):
        done = run("verify", "--bootstrap-server", self.cluster.bootstrap, "--topic", topic, check=False)
        self.assertEqual(done.returncode, exit_code, done.stdout + done.stderr)
        return done.stdout

    def change_stopped_replica(self, number, change):
        node = self.cluster.nodes[number]
        self.assertEqual(node.terminate(), 0)
        change()
        node.start()
        node.wait_ready()

    def wait_for_rounds(self, number):
        """Waits until the scrubber has completed a few more passes over all logs."""
        read = self.metric(number, "martlet_log_scrubbed_bytes_total")
        deadline = time.monotonic() + 30
        while self.metric(number, "martlet_log_scrubbed_bytes_total") < read + 20 * MIB:
            self.assertLess(time.monotonic(), deadline, "the scrubber makes no progress")
            time.sleep(0.1)

    def test_unrepairable_corruption_is_logged_once(self):
        self.begin(
            1,
            log_scrub_interval_ms=200,
            log_scrub_io_max_bytes_per_second=100 * MIB,
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
        )
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB)
        self.write("alone")
        path = self.file(1, "alone", "log")
        # Corrupt a record rather than the batch header, so that the following batches remain readable.
        flip(path, os.path.getsize(path) // 2 + 50_000)
        self.wait_for(1, "segmentRepairFailed partition=alone-0")
        self.wait_for_rounds(1)
        text = self.cluster.nodes[1].tail(100_000)
        self.assertEqual(text.count("segmentCorrupt"), 1)
        self.assertEqual(text.count("segmentRepairFailed"), 1)
        self.assertIn(f"file={path}", text)
        self.assertEqual(self.metric(1, "martlet_log_damaged_segments"), 1)
        # Fetches of the corrupt batch return an error. Other fetches and writes still succeed.
        self.write("alone", 5, first=60)
        hole = int(re.search(r"segmentRepairFailed .*from=(\d+)", text).group(1))
        for first, last in ((0, hole - 1), (hole + 1, 64)):
            consumer = self.reader(first)
            for number in range(first, last + 1):
                message = consumer.poll(30)
                self.assertIsNotNone(message, f"nothing at {number}")
                self.assertIsNone(message.error(), f"{number}, with corruption at {hole}")
                self.assertEqual((message.offset(), message.value()), (number, b"%d:" % number + bytes(100_000)))
        message = self.reader(hole).poll(30)
        self.assertIsNotNone(message, "a consumer of the corrupt range hangs")
        self.assertEqual(message.error().code(), KafkaError.INVALID_MSG)
        # A share consumer cannot seek past the corrupt batch, so the broker skips it automatically.
        place = ["--bootstrap-server", self.cluster.bootstrap]
        run(
            "configs",
            *place,
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            "sharers",
            "--add-config",
            "share.auto.offset.reset=earliest",
        )
        read = run(
            "console-share-consumer",
            *place,
            "--topic",
            "alone",
            "--group",
            "sharers",
            "--max-messages",
            "64",
            "--timeout-ms",
            "20000",
        ).stdout
        self.assertEqual([int(line.split(":")[0]) for line in read.splitlines()], [n for n in range(65) if n != hole])
        self.wait_for(1, "shareRecordsLost")

    def test_deleting_the_records_up_to_a_corrupt_header_makes_the_rest_of_the_segment_readable(self):
        self.begin(1, log_scrub_interval_ms=200, log_scrub_io_max_bytes_per_second=100 * MIB)
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB)
        self.write("alone", 12)
        with open(self.file(1, "alone", "log"), "r+b") as file:
            file.write(bytes(100))
        self.wait_for(1, "segmentRepairFailed partition=alone-0")
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        for result in admin.delete_records([TopicPartition("alone", 0, 1)]).values():
            result.result(30)
        for is_restarted in (False, True):
            if is_restarted:
                self.cluster.nodes[1].kill()
                self.cluster.nodes[1].start()
                self.cluster.nodes[1].wait_ready()
            self.wait_for_rounds(1)
            eventually(lambda: "corrupt" not in self.status(), "the end of the finding", 30)
            self.assertEqual(self.numbers("alone"), list(range(1, 12)))

    def test_compaction_resumes_after_the_records_up_to_a_corrupt_batch_are_deleted(self):
        self.begin(1, log_scrub_interval_ms=-1, log_cleaner_backoff_ms=20)
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB, min_cleanable_dirty_ratio=0.01)
        self.write("alone", 25, key=b"one")
        flip(self.file(1, "alone", "log"), 150_000)
        topic = ["--bootstrap-server", self.cluster.bootstrap, "--entity-type", "topics", "--entity-name", "alone"]
        run("configs", *topic, "--alter", "--add-config", "cleanup.policy=[compact,delete]")
        self.wait_for(1, "segmentRepairFailed partition=alone-0")
        self.assertNotIn("logCompacted partition=alone-0", self.cluster.nodes[1].tail(100_000))
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        for result in admin.delete_records([TopicPartition("alone", 0, 2)]).values():
            result.result(30)
        self.wait_for(1, "logCompacted partition=alone-0")
        self.assertEqual(self.numbers("alone"), list(range(19, 25)))

    def test_a_fetch_in_the_offset_gap_before_a_corrupt_batch_fails(self):
        self.begin(1, log_scrub_interval_ms=1000, log_cleaner_backoff_ms=20)
        configs = dict(segment_bytes=MIB, cleanup_policy="compact", min_cleanable_dirty_ratio=0.01)
        self.cluster.create_topic("alone", 1, 1, **configs)
        # Compaction keeps only offset 0 of the first segment, and the offsets 10 and 19 of the second segment.
        for first, count, key in (0, 1, b"first"), (1, 10, b"repeated"), (11, 10, b"last"):
            self.write("alone", count, first, key)
        self.wait_for(1, "upTo=20")
        flip(self.file(1, "alone", "log", base=10), 1000)
        self.wait_for(1, "segmentRepairFailed partition=alone-0")
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "g", "log_level": 0})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("alone", 0, 1)])
        self.assertEqual(consumer.poll(30).error().code(), KafkaError.INVALID_MSG)

    def test_the_rebuild_of_a_damaged_compacted_log_does_not_declare_the_old_log_expendable(self):
        self.begin(log_scrub_interval_ms=1000)
        self.cluster.create_topic("orders", 1, 3, segment_bytes=MIB, cleanup_policy="compact")
        self.write("orders", 5, key=b"one")
        self.change_stopped_replica(2, lambda: flip(self.file(2, "orders", "log"), 150_000))
        self.wait_for(2, "recordsSetAside partition=orders-0")
        self.assertIn("impact=possibly-committed", self.cluster.nodes[2].tail(100_000))

    def test_two_wrong_batch_lengths_are_reported_and_their_repair_loses_no_record(self):
        self.begin(1, log_scrub_interval_ms=-1)
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB)
        self.write("alone", 25)
        node = self.cluster.nodes[1]
        starts = [start for _, start in batches(node, "alone")]

        def change_lengths():
            # The first length points beyond the segment, and the second one points into the next batch.
            with open(self.file(1, "alone", "log"), "r+b") as file:
                for index, length in (2, 50 * MIB), (7, 150_000):
                    file.seek(starts[index] + 8)
                    file.write(struct.pack(">i", length))

        self.change_stopped_replica(1, change_lengths)
        self.verify(1, "alone")
        self.wait_for(1, "segmentRepairFailed partition=alone-0")
        accept_loss = ("storage", "accept-loss", "-c", node.config, "--partition", "alone-0", "--yes")
        self.change_stopped_replica(1, lambda: run(*accept_loss))
        self.assertEqual(self.numbers("alone"), list(range(25)))

    def test_a_shorter_scrub_interval_applies_without_a_restart(self):
        self.begin(1)
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB)
        self.write("alone", 12)
        flip(self.file(1, "alone", "log"), 150_000)
        broker = ["--bootstrap-server", self.cluster.bootstrap, "--entity-type", "brokers", "--entity-default"]
        run("configs", *broker, "--alter", "--add-config", "log.scrub.interval.ms=1000")
        self.wait_for(1, "segmentRepairFailed partition=alone-0")

    def status(self):
        return run("status", "--bootstrap-server", self.cluster.bootstrap, check=False).stdout

    def test_consumer_of_a_newly_damaged_segment_gets_its_error_before_the_periodic_checkpoint(self):
        self.cluster = Cluster(1, log_flush_offset_checkpoint_interval_ms=3_600_000)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.cluster.create_topic("alone", 1, 1, segment_bytes=MIB)
        self.write("alone", 12)
        with open(self.file(1, "alone", "log"), "r+b") as file:
            file.write(bytes(100))
            file.flush()
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        message = self.reader(0).poll(30)
        self.assertIsNotNone(message, "the consumer received only retriable errors")
        self.assertEqual(message.error().code(), KafkaError.INVALID_MSG)

    def reader(self, offset):
        consumer = Consumer(
            {"bootstrap.servers": self.cluster.bootstrap, "group.id": "reader", "enable.auto.commit": False}
        )
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("alone", 0, offset)])
        return consumer

    def test_corrupt_checkpoint_files_are_rebuilt_or_rejected_with_a_clear_error(self):
        self.begin(log_cleaner_backoff_ms=20)
        self.cluster.create_topic("orders", 1, 3, segment_bytes=MIB, cleanup_policy="delete")
        self.write("orders", 30)
        self.cluster.create_topic(
            "states", 1, 3, segment_bytes=MIB, cleanup_policy="compact", min_cleanable_dirty_ratio=0.01
        )
        self.write("states", 30, key=b"one")
        self.wait_for(1, "logCompacted partition=states-0")
        node = self.cluster.nodes[1]
        data = node.properties["log.dirs"]
        patterns = [
            "orders-0/*.index",
            "orders-0/*.timeindex",
            "orders-0/*.snapshot",
            "orders-0/leader-epoch-checkpoint",
            "orders-0/partition.metadata",
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
            "log-start-offset-checkpoint",
            "cleaner-offset-checkpoint",
            "states-0/*.index",
            "states-0/*.snapshot",
        ]
        tried = 0
        for way in ("terminate", "kill"):
            for pattern in patterns:
                getattr(node, way)()
                for path in glob.glob(os.path.join(data, pattern)):
                    if os.path.getsize(path) > 0:
                        flip(path)
                        tried += 1
                node.start()
                node.wait_ready()
        self.assertGreater(tried, 20)
        self.wait_until_in_sync("orders")
        self.wait_until_in_sync("states")
        self.cluster.nodes[2].kill()
        self.assertEqual(self.numbers("orders"), list(range(30)))
        # The records of the single key that survive compaction end with its latest value.
        self.assertEqual(self.numbers("states")[-1], 29)
        self.cluster.nodes[2].start()
        self.cluster.nodes[2].wait_ready()
        # The node refuses to start rather than guess its identity or its vote.
        for name in ("meta.properties", "__cluster_metadata-0/quorum-state"):
            node.terminate()
            path = os.path.join(data, name)
            with open(path, "rb") as file:
                before = file.read()
            damaged = bytearray(before)
            # Corrupt the name of the version field.
            damaged[before.index(b"ersion")] ^= 4
            with open(path, "wb") as file:
                file.write(damaged)
            node.start()
            self.assertNotEqual(node.process.wait(20), 0, f"a corrupt {name} was accepted")
            self.assertIn(path, node.tail(5))
            with open(path, "wb") as file:
                file.write(before)
            node.start()
            node.wait_ready()

    def test_corrupt_metadata_snapshot_is_rejected_and_fetched_again(self):
        self.begin(metadata_log_max_snapshot_interval_ms=200)
        self.cluster.create_topic("orders", 1, 3)
        self.write("orders", 5)
        node = self.cluster.nodes[1]
        directory = os.path.join(node.properties["log.dirs"], "__cluster_metadata-0")
        snapshots = os.path.join(directory, "*.checkpoint")
        deadline = time.monotonic() + 30
        while not glob.glob(snapshots):
            self.assertLess(time.monotonic(), deadline, "no snapshot is written")
            time.sleep(0.05)
        node.terminate()
        path = sorted(glob.glob(snapshots))[-1]
        with open(path, "rb") as file:
            whole = file.read()
        # Corrupt the header, a checksum, the records and the footer in turn.
        for place in (5, 18, len(whole) // 2, len(whole) - 1):
            flip(path, place)
            node.start()
            self.assertNotEqual(node.process.wait(20), 0, f"a bit flip at {place} was not detected")
            self.assertIn(f"{path} is corrupt", node.tail(5))
            with open(path, "wb") as file:
                file.write(whole)
        with open(path, "wb") as file:
            file.write(whole[:-20])
        node.start()
        self.assertNotEqual(node.process.wait(20), 0, "a truncated snapshot was accepted")
        self.assertIn(f"{path} is corrupt", node.tail(5))
        # Follow the advice in the error message. The node then copies the metadata from the intact voters.
        self.assertIn("move the directory away", node.tail(5))
        os.rename(directory, os.path.join(self.cluster.directory, "away"))
        node.start()
        node.wait_ready()
        self.wait_until_in_sync("orders")
        self.cluster.nodes[2].kill()
        self.write("orders", 5, first=5)
        self.assertEqual(self.numbers("orders"), list(range(10)))

    def test_single_controller_does_not_start_with_a_corrupt_metadata_log(self):
        self.begin(1)
        for name in ("orders", "states"):
            self.cluster.create_topic(name, 1, 1)
        node = self.cluster.nodes[1]
        directory = os.path.join(node.properties["log.dirs"], "__cluster_metadata-0")
        path = os.path.join(directory, "0" * 20 + ".log")
        self.assertEqual(node.terminate(), 0)
        with open(path, "rb") as file:
            whole = file.read()
        flip(path, whole.index(b"orders"))
        for _ in range(2):
            node.start()
            self.assertEqual(node.process.wait(20), 1)
            self.assertIn(f"{path} is corrupt at byte", node.tail(5))
            self.assertEqual(os.path.getsize(path), len(whole))
        command = (
            re.search(r"martlet (storage recover-quorum .*-loss)", node.tail(5))
            .group(1)
            .replace("FILE", node.config)
            .split()
        )
        topics = ("topics", "--bootstrap-server", self.cluster.bootstrap, "--list")
        # Restore a backup whose last write is torn. The present manifest shows that this write was synced.
        manifest = os.path.join(directory, ".martlet_manifest.deleted")
        with open(path, "wb") as file:
            file.write(whole[:-1])
        node.start()
        self.assertEqual(node.process.wait(20), 1)
        os.remove(manifest)
        node.start()
        node.wait_ready()
        self.assertEqual(run(*topics).stdout.split(), ["orders", "states"])
        self.assertEqual(node.terminate(), 0)
        # Without a backup, follow the instructions of the error message.
        flip(path, whole.index(b"states"))
        self.assertIn("The rest of the metadata log", run(*command, "--yes").stdout)
        node.start()
        node.wait_ready()
        self.assertEqual(run(*topics).stdout.split(), ["orders"])

    def wait_for_another_leader(self, former):
        deadline = time.monotonic() + 20
        while self.cluster.leader("orders", 0) in (None, former):
            self.assertLess(time.monotonic(), deadline, "no other replica became leader")
            time.sleep(0.05)

    def wait_until_in_sync(self, topic):
        from confluent_kafka.admin import AdminClient

        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        deadline = time.monotonic() + 30
        while len(admin.list_topics(topic, timeout=10).topics[topic].partitions[0].isrs) < 3:
            self.assertLess(time.monotonic(), deadline, "a replica does not catch up")
            time.sleep(0.05)

    def test_follower_with_a_corrupt_compacted_log_copies_the_whole_log_from_the_leader(self):
        """A follower with a corrupt compacted log replaces the whole log with a copy of the leader's.

        The follower cannot know which records the corrupt range held. Copying only that range from the leader would
        resurrect deleted keys, because the follower has already removed their tombstones.
        """
        self.cluster = Cluster(
            2,
            log_cleaner_backoff_ms=100,
            log_flush_offset_checkpoint_interval_ms=100,
            log_scrub_interval_ms=500,
            log_scrub_io_max_bytes_per_second=100 * MIB,
        )
        self.addCleanup(self.cluster.stop)
        # The leader does not compact, so it keeps every record.
        self.cluster.nodes[1].write_config(log_cleaner_enable="false")
        self.cluster.start()
        configs = {
            "cleanup.policy": "compact",
            "segment.bytes": MIB,
            "min.cleanable.dirty.ratio": 0.01,
            "delete.retention.ms": 100,
            "file.delete.delay.ms": 100,
        }
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--topic",
            "states",
            "--replica-assignment",
            "1:2",
            *(word for item in configs.items() for word in ("--config", "%s=%s" % item)),
        )
        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "acks": "all",
                "linger.ms": 0,
                "batch.num.messages": 1,
                "log_level": 0,
            }
        )

        def fill():
            for number in range(25):
                producer.produce("states", os.urandom(100_000), b"k%d" % (number % 5), partition=0)
            self.assertEqual(producer.flush(30), 0)

        def kept():
            """Returns the follower's log contents once compaction is idle.

            A segment briefly has no file while it is being replaced.
            """
            directory = os.path.dirname(self.file(2, "states", "log"))
            seen, since = None, 0
            while not seen or time.monotonic() - since < 1:
                try:
                    with os.scandir(directory) as entries:
                        found = sorted((entry.name, entry.inode()) for entry in entries)
                except FileNotFoundError:
                    found = None  # The directory itself is being replaced.
                if found != seen:
                    seen, since = found, time.monotonic()
                time.sleep(0.05)
            data = b""
            for path in sorted(glob.glob(directory + "/*.log")):
                with open(path, "rb") as file:
                    data += file.read()
            return data

        def compact_until(is_done):
            deadline = time.monotonic() + 60
            while not is_done(kept()):
                self.assertLess(time.monotonic(), deadline, self.cluster.nodes[2].tail())
                fill()

        for key, value in ((b"one", b"1"), (b"two", b"2"), (b"gone", b"deleted"), (b"three", b"3")):
            producer.produce("states", value, key, partition=0)
        fill()
        producer.produce("states", None, b"gone", partition=0)
        compact_until(lambda data: b"gone" not in data)
        # Overwrite the start of the second batch, including its length field.
        path = self.file(2, "states", "log")
        with open(path, "r+b") as file:
            size = decode_binary(">i", file.read(12)[8:])[0]
            file.seek(12 + size)
            file.write(bytes(40))
            file.flush()
            os.fsync(file.fileno())
        self.wait_for(2, "replicaRebuilt partition=states-0", timeout=60)
        self.assertEqual(self.metric(2, "martlet_log_damaged_segments"), 0)
        # The deleted key either arrives with the leader's tombstone or is absent, so compaction removes it again.
        compact_until(lambda data: b"gone" not in data)
        data = kept()
        self.assertEqual([key for key in (b"one", b"two", b"three") if key not in data], [])
