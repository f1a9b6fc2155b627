"""Tests full disks on loop-mounted 64 MiB file systems, filled by the workload or by a ballast file."""

import os
import time
import unittest

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.console.console_data import commit, committed, produce
from support.storage.small_disk import MIB, SKIP_REASON, SmallDisk


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class FullDisk(unittest.TestCase):
    def begin(self, nodes=1, inodes=None, **settings):
        self.cluster = Cluster(nodes, **settings)
        self.addCleanup(self.cluster.stop)
        self.disks = []
        for node in self.cluster.nodes.values():
            self.disks.append(SmallDisk(os.path.join(node.directory, "data"), inodes=inodes))
            self.addCleanup(self.disks[-1].unmount)
        self.node, self.disk = self.cluster.nodes[1], self.disks[0]
        self.addCleanup(self.end)
        self.cluster.start()

    def end(self):
        for node in self.cluster.nodes.values():
            if node.process.poll() is None:
                node.kill()

    def producer(self, **settings):
        return Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "acks": "all",
                "log_level": 0,
                "message.timeout.ms": 60_000,
                "retry.backoff.ms": 50,
                **settings,
            }
        )

    def write(self, producer, topic, count, size=100_000):
        """Produces `count` records. Returns the offsets of acknowledged records by number, and the others' errors."""
        done, failed = {}, []

        def delivered(error, message):
            number = int(message.value().split(b":")[0])
            if error is None:
                done[number] = message.offset()
            else:
                failed.append(error)

        for number in range(count):
            producer.produce(topic, f"{number}:".encode() + os.urandom(size), partition=0, on_delivery=delivered)
            producer.poll(0)
        producer.flush(90)
        return done, failed

    def read(self, topic, count, timeout=30):
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "r", "enable.auto.commit": False})
        try:
            consumer.assign([TopicPartition(topic, 0, 0)])
            found = {}
            deadline = time.monotonic() + timeout
            while len(found) < count and time.monotonic() < deadline:
                message = consumer.poll(0.5)
                if message is not None and message.error() is None:
                    found[message.offset()] = int(message.value().split(b":")[0])
            return found
        finally:
            consumer.close()

    def wait_for(self, word, timeout=30):
        deadline = time.monotonic() + timeout
        while word not in self.node.tail(10_000):
            self.assertLess(time.monotonic(), deadline, f"no {word} in the log:\n{self.node.tail()}")
            time.sleep(0.05)

    def test_full_disk_fails_writes_but_serves_reads_and_recovers_when_space_is_freed(self):
        self.begin()
        self.cluster.create_topic("orders", 1, 1)
        producer = self.producer()
        before, failed = self.write(producer, "orders", 20)
        self.assertEqual(failed, [])
        self.disk.fill()
        short_timeout = self.producer(**{"message.timeout.ms": 2000})
        done, failed = self.write(short_timeout, "orders", 100)
        self.assertTrue(failed, "no write failed on a full disk")
        self.wait_for("diskFull")
        # Acknowledged records are readable while the disk is full.
        found = self.read("orders", len(before) + len(done))
        self.assertLessEqual(set(before.values()) | set(done.values()), set(found))
        # The metadata log uses its reserved space, so topics can still be created.
        self.cluster.create_topic("born-on-a-full-disk", 1, 1)
        self.disk.free_space()
        self.wait_for("diskSpaceAvailable")
        after, failed = self.write(producer, "orders", 20)
        self.assertEqual(failed, [])
        self.assertEqual(len(after), 20)
        # All acknowledged records survive a restart.
        self.node.kill()
        self.node.start()
        self.node.wait_ready()
        acknowledged = set(before.values()) | set(done.values()) | set(after.values())
        self.assertLessEqual(acknowledged, set(self.read("orders", len(acknowledged) + 1, 10)))

    def test_a_segment_frees_its_preallocated_blocks_when_space_is_low(self):
        self.begin()
        self.cluster.create_topic("t", 1, 1, flush_before_ack="false")
        producer = self.producer()
        count = len(self.write(producer, "t", 50)[0])
        segment = os.path.join(self.disk.directory, "t-0", f"{0:020}.log")

        def preallocated():
            status = os.stat(segment)
            return status.st_blocks * 512 - status.st_size

        # The segment preallocates more space only after the records have filled the previous allocation.
        while preallocated() < 2 * MIB and count < 100:
            count += len(self.write(producer, "t", 5)[0])
        self.assertGreaterEqual(preallocated(), 2 * MIB)
        self.disk.fill(leave=4 * MIB)
        eventually(lambda: preallocated() < MIB // 2, lambda: f"{preallocated()} bytes are preallocated")
        done, failed = self.write(producer, "t", 10)
        self.assertEqual((len(done), failed), (10, []))
        self.assertLess(preallocated(), MIB // 2)
        self.assertEqual(len(self.read("t", count + 10)), count + 10)

    def test_retrying_producer_loses_no_record_while_the_disk_is_full(self):
        self.begin()
        self.cluster.create_topic("orders", 1, 1)
        self.disk.fill(leave=8 * MIB)
        producer = self.producer(**{"enable.idempotence": True})
        done = []
        for number in range(150):
            producer.produce(
                "orders",
                f"{number}:".encode() + bytes(100_000),
                partition=0,
                on_delivery=lambda error, message: done.append((error, message.offset())),
            )
        producer.poll(0)
        self.wait_for("diskFull")
        self.disk.free_space()
        self.assertEqual(producer.flush(60), 0)
        self.assertEqual([error for error, _ in done if error], [])
        found = self.read("orders", 150)
        self.assertEqual([found[offset] for offset in sorted(found)], list(range(150)))

    def test_retention_frees_space_on_a_full_disk(self):
        self.begin(log_retention_check_interval_ms=1000)
        self.cluster.create_topic("orders", 1, 1, segment_bytes=1 * MIB, retention_bytes=-1)
        producer = self.producer()
        done, failed = self.write(producer, "orders", 100)
        self.assertEqual(failed, [])
        self.disk.fill()
        short_timeout = self.producer(**{"message.timeout.ms": 2000})
        _, failed = self.write(short_timeout, "orders", 60)
        self.assertTrue(failed)
        self.wait_for("diskFull")
        # Setting the retention limit needs a write to the metadata log. Retention then frees space for all logs.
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
            f"retention.bytes={2 * MIB}",
        )
        self.wait_for("diskSpaceAvailable")
        after, failed = self.write(producer, "orders", 20)
        self.assertEqual(failed, [])
        self.assertEqual(len(after), 20)

    def test_records_stay_readable_and_offsets_can_be_committed_after_a_restart_on_full_disks(self):
        # No periodic checkpoint stores the high watermark, so the new leader needs a follower to restore it.
        self.begin(
            3,
            min_insync_replicas=2,
            offsets_topic_num_partitions=1,
            replica_high_watermark_checkpoint_interval_ms=600_000,
        )
        self.cluster.create_topic("orders")
        acknowledged, failed = self.write(self.producer(), "orders", 20)
        self.assertEqual(failed, [])
        commit(self.cluster, ["billing"], "orders", [1])
        # The followers' disks fill up first, so the leader has records that no follower has.
        leader = self.cluster.leader("orders", 0)
        for number, disk in enumerate(self.disks, 1):
            if number != leader:
                disk.fill()
        self.write(self.producer(acks="1"), "orders", 12)
        for node in self.cluster.nodes.values():
            node.pause()
        self.disks[leader - 1].fill()
        self.cluster.kill_and_restart()
        self.assertLessEqual(set(acknowledged.values()), set(self.read("orders", 32)))
        commit(self.cluster, ["billing"], "orders", [20])
        self.assertEqual(committed(self.cluster, "billing"), [20])
        _, failed = self.write(self.producer(**{"message.timeout.ms": 1000}), "orders", 1)
        self.assertTrue(failed, "an ordinary write used the reserved space")

    def test_a_node_restarts_and_serves_its_records_after_another_program_has_used_all_inodes(self):
        self.begin(inodes=512)
        self.cluster.create_topic("orders")
        acknowledged, _ = self.write(self.producer(), "orders", 5)
        self.node.kill()
        with self.assertRaises(OSError):
            for number in range(512):
                open(os.path.join(self.node.properties["log.dirs"], f"filler-{number}"), "x").close()
        self.node.start()
        self.node.wait_ready(90)
        self.assertEqual(set(self.read("orders", 5)), set(acknowledged.values()))

    def test_deleted_topics_yield_before_the_inodes_run_out(self):
        self.begin(inodes=512)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        # Without retention, the files of a deleted topic wait only for file.delete.delay.ms.
        for retention_ms in (86_400_000, 0):
            run(
                *("configs", "--bootstrap-server", self.cluster.bootstrap, "--alter", "--broker-defaults"),
                *("--add-config", f"deleted.topic.retention.ms={retention_ms}"),
            )
            for number in range(12):
                topic = f"short-lived-{retention_ms}-{number}"
                admin.create_topics([NewTopic(topic, 15, 1)])[topic].result(30)
                began = time.monotonic()
                produce(self.cluster, topic, [{"value": b"x", "partition": p} for p in range(15)])
                self.assertLess(time.monotonic() - began, 30, "the write waited for file.delete.delay.ms")
                admin.delete_topics([topic])[topic].result(30)
        self.wait_for("deletedTopicReleased")
