"""Tests compaction of live logs: kills during compaction, the offsets topic, and the cleaner's I/O throttle."""

import glob
import os
import re
import time
import unittest

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from support.cluster import Cluster, run
from support.storage.compacted import KeyedLoad, newest_on_disk, wait_for_name


class Compaction(unittest.TestCase):
    def begin(self):
        self.cluster = Cluster(
            3,
            log_cleaner_backoff_ms=20,
            log_flush_offset_checkpoint_interval_ms=100,
            log_cleaner_io_max_bytes_per_second=20_000_000,
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.cluster.create_topic(
            "states",
            1,
            3,
            cleanup_policy="compact",
            segment_bytes=1 << 20,
            min_cleanable_dirty_ratio=0.01,
            file_delete_delay_ms=50,
        )
        self.load = KeyedLoad(self.cluster.bootstrap, "states")

    def test_a_closed_segment_is_compacted_without_a_periodic_checkpoint(self):
        self.cluster = Cluster(1, log_cleaner_backoff_ms=20, log_flush_offset_checkpoint_interval_ms=3_600_000)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.cluster.create_topic("states", 1, 1, cleanup_policy="compact", segment_bytes=1 << 20)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        for _ in range(3):
            producer.produce("states", bytes(400_000), b"key")
            self.assertEqual(producer.flush(60), 0)
        self.wait_on_all_replicas("the compaction", lambda number: self.cleaned_offset(number) == 2)

    def test_log_cleaner_respects_its_io_throttle_and_reports_metrics(self):
        rate = 1_500_000
        self.cluster = Cluster(
            1,
            log_cleaner_backoff_ms=20,
            log_flush_offset_checkpoint_interval_ms=100,
            log_cleaner_io_max_bytes_per_second=rate,
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        node = self.cluster.nodes[1]
        # The throttle applies to the whole node, whichever event loops own the two logs.
        for topic in ("one", "two"):
            self.cluster.create_topic(
                topic, 1, 1, cleanup_policy="compact", segment_bytes=1 << 20, min_cleanable_dirty_ratio=0.01
            )
        began = time.monotonic()
        producer = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "acks": "all", "enable.idempotence": True, "log_level": 0}
        )
        for number in range(60):
            for topic in ("one", "two"):
                producer.produce(topic, os.urandom(50_000), b"k%d" % (number % 50), partition=0)
        self.assertEqual(producer.flush(60), 0)
        line = re.compile(r"logCompacted partition=(one|two)-0 .*bytesRead=(\d+) bytesWritten=(\d+)")
        deadline = time.monotonic() + 90
        while True:
            found = line.findall(node.tail(10_000))
            size = sum(int(read) + int(written) for _, read, written in found)
            if size > 4_000_000 and {topic for topic, _, _ in found} == {"one", "two"}:
                break
            self.assertLess(time.monotonic(), deadline, "the logs are not compacted")
            time.sleep(0.05)
        seen = time.monotonic() - began
        # The throttle delays after the I/O, so allow for the last chunk of each log.
        self.assertGreater(seen, (size - 2 * (2 << 20)) / rate)
        print(f"{size / 1e6:.1f} MB in {seen:.1f} s ... ", end="", flush=True)
        reported = {}
        for row in node.metrics().splitlines():
            if row.startswith("kafka_log_logcleaner"):
                reported[row.split("{")[0].split()[0]] = float(row.split()[-1])
        self.assertEqual(reported["kafka_log_logcleanermanager_uncleanable_partitions_count"], 0)
        self.assertGreater(reported["kafka_log_logcleaner_cleaner_recopy_percent"], 0)
        self.assertLessEqual(reported["kafka_log_logcleaner_cleaner_recopy_percent"], 100)
        self.assertGreaterEqual(reported["kafka_log_logcleaner_max_clean_time_secs"], 1)
        self.assertIn("kafka_log_logcleanermanager_max_dirty_percent", reported)

    def test_committed_offsets_survive_compaction_of_the_offsets_topic(self):
        """Committed offsets survive compaction of `__consumer_offsets` during commits, and the loss of its leader."""
        self.cluster = Cluster(
            3,
            log_cleaner_backoff_ms=20,
            log_flush_offset_checkpoint_interval_ms=100,
            log_cleaner_min_cleanable_ratio=0.01,
            offsets_topic_num_partitions=1,
            offsets_topic_segment_bytes=1 << 20,
            log_segment_delete_delay_ms=50,
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.cluster.create_topic("orders", 100, 1)
        consumer = self.reader()
        last = 0

        def commit(times):
            nonlocal last
            for _ in range(times):
                last += 1
                self.commit(
                    consumer,
                    [
                        TopicPartition("orders", number, last * 1000 + number, metadata="x" * 100)
                        for number in range(100)
                    ],
                )

        def compactions(number):
            return self.cluster.nodes[number].tail(100_000).count("logCompacted partition=__consumer_offsets-0")

        deadline = time.monotonic() + 90
        while min(compactions(number) for number in self.cluster.nodes) < 2:
            self.assertLess(time.monotonic(), deadline, "not all replicas have compacted it")
            commit(20)
        leader = self.cluster.leader("__consumer_offsets", 0)
        self.cluster.nodes[leader].kill()
        commit(20)
        self.cluster.nodes[leader].start()
        self.cluster.nodes[leader].wait_ready()
        # A coordinator that loads the group from the compacted log finds the latest offset of each partition.
        wanted = {number: last * 1000 + number for number in range(100)}
        for victim in self.cluster.nodes:
            if self.cluster.leader("__consumer_offsets", 0) == victim:
                self.cluster.nodes[victim].kill()
                self.assertEqual(self.committed(consumer), wanted)
                self.cluster.nodes[victim].start()
                self.cluster.nodes[victim].wait_ready()
        self.assertEqual(self.committed(consumer), wanted)
        consumer.close()
        groups = ("consumer-groups", "--bootstrap-server", self.cluster.bootstrap, "--group", "readers")
        run(*groups, "--delete-offsets", "--topic", "orders:7")
        del wanted[7]
        found = {number: offset for number, offset in self.committed(self.reader()).items() if offset >= 0}
        self.assertEqual(found, wanted)
        run(*groups, "--delete")
        self.assertNotIn(
            "readers", run("consumer-groups", "--bootstrap-server", self.cluster.bootstrap, "--list").stdout
        )
        print(f"{last * 100} commits ... ", end="", flush=True)

    def reader(self):
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "readers",
                "enable.auto.commit": False,
                "log_level": 0,
            }
        )
        self.addCleanup(consumer.close)
        return consumer

    # Retriable errors that occur while the coordinator fails over or loads.
    MOVING = (
        KafkaError.NOT_COORDINATOR,
        KafkaError.COORDINATOR_NOT_AVAILABLE,
        KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
        KafkaError._TRANSPORT,
        KafkaError._TIMED_OUT,
        KafkaError._WAIT_COORD,
        KafkaError.REQUEST_TIMED_OUT,
        KafkaError.NOT_ENOUGH_REPLICAS,
        KafkaError._DESTROY_BROKER,
    )

    def again(self, send_request):
        deadline = time.monotonic() + 60
        while True:
            try:
                return send_request()
            except KafkaException as error:
                if error.args[0].code() not in self.MOVING or time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def commit(self, consumer, offsets):
        response = self.again(lambda: consumer.commit(offsets=offsets, asynchronous=False))
        self.assertEqual([each.error for each in response if each.error], [])

    def committed(self, consumer):
        requested = [TopicPartition("orders", number) for number in range(100)]
        response = self.again(lambda: consumer.committed(requested, timeout=10))
        self.assertEqual([each.error for each in response if each.error], [])
        return {each.partition: each.offset for each in response}

    def directory(self, number):
        return os.path.join(self.cluster.nodes[number].properties["log.dirs"], "states-0")

    def test_kill_during_compaction_loses_no_acknowledged_record(self):
        self.begin()
        for turn in range(9):
            number = turn % 3 + 1
            # The last three rounds kill all nodes at the same time.
            victims = [number] if turn < 6 else [1, 2, 3]
            name = "*.swap" if turn % 2 else "*.cleaned"
            wait_for_name(os.path.join(self.directory(number), name))
            for victim in victims:
                self.cluster.nodes[victim].kill()
            for victim in victims:
                self.cluster.nodes[victim].start()
            for victim in victims:
                self.cluster.nodes[victim].wait_ready()
            before = self.load.count
            deadline = time.monotonic() + 30
            while self.load.count < before + 200:
                self.assertLess(time.monotonic(), deadline, "acknowledgements have stopped")
                time.sleep(0.01)
        # The active segment is never compacted, so write until most records are in older segments.
        self.wait_on_all_replicas(
            "segment roll", lambda number: self.active_base_offset(number) > 0.6 * max(self.load.sent.values())
        )
        self.load.stop()
        self.assertEqual(self.load.failed, [])
        self.wait_until_in_sync()
        self.wait_on_all_replicas("compaction", lambda number: self.cleaned_offset(number) > 0.55 * self.load.count)
        for node in self.cluster.nodes.values():
            self.assertEqual(node.terminate(), 0)
        written = self.load.count
        for number, node in self.cluster.nodes.items():
            found, count = newest_on_disk(self.directory(number))
            self.load.check(found)
            self.assertLess(count, written / 2, f"node {number} compacted little")
            self.assertIn("logCompacted partition=states-0", node.tail(100_000))
        print(f"{written} records acknowledged, {count} left ... ", end="", flush=True)

    def active_base_offset(self, number):
        segments = glob.glob("*.log", root_dir=self.directory(number))
        return max((int(name.removesuffix(".log")) for name in segments), default=0)

    def cleaned_offset(self, number):
        """Returns the offset up to which a node has compacted its replica, according to its server log."""
        log = self.cluster.nodes[number].tail(100_000)
        return max(map(int, re.findall(r"logCompacted partition=states-0 .*\bupTo=(\d+)", log)), default=0)

    def wait_on_all_replicas(self, what, condition):
        deadline = time.monotonic() + 300
        while behind := [number for number in self.cluster.nodes if not condition(number)]:
            self.assertLess(time.monotonic(), deadline, f"timed out waiting for {what} on nodes {behind}")
            time.sleep(0.1)

    def wait_until_in_sync(self):
        from confluent_kafka.admin import AdminClient

        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        deadline = time.monotonic() + 30
        while True:
            partition = admin.list_topics("states", timeout=10).topics["states"].partitions[0]
            if len(partition.isrs) == 3:
                return
            self.assertLess(time.monotonic(), deadline, "a replica does not catch up")
            time.sleep(0.05)
