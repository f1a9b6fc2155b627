"""Tests log settings whose effects show only outside the protocol.

Covers disk syncs, preallocation, index sizes, file descriptors and producer ID expiration.
"""

import glob
import os
import time
import unittest

from confluent_kafka import Producer

from support.cluster import Cluster, run

MIB = 1 << 20


class LogSettings(unittest.TestCase):
    def begin(self, **settings):
        # Use a long checkpoint interval by default, so that no checkpoint syncs the logs during a test.
        self.cluster = Cluster(1, **{"log_flush_offset_checkpoint_interval_ms": 3_600_000, **settings})
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.node = self.cluster.nodes[1]

    def producer(self, **settings):
        return Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "acks": "all", "linger.ms": 0, "log_level": 0, **settings}
        )

    def write(self, topic, count, size=10, partitions=1, producer=None, **fields):
        """Produces one record per batch, and waits for each acknowledgement before sending the next."""
        producer = producer or self.producer()
        errors = []
        for number in range(count):
            producer.produce(
                topic,
                bytes(size),
                partition=number % partitions,
                **fields,
                on_delivery=lambda error, _: errors.append(error) if error else None,
            )
            self.assertEqual(producer.flush(30), 0)
        self.assertEqual(errors, [])

    def files(self, topic, kind, partition="*"):
        return sorted(glob.glob(f"{self.node.properties['log.dirs']}/{topic}-{partition}/*.{kind}"))

    def metric(self, name):
        rows = [row for row in self.node.metrics().splitlines() if row.split("{")[0].split()[0] == name]
        self.assertTrue(rows, f"no metric {name}")
        return sum(float(row.split()[-1]) for row in rows)

    def wait_until(self, what, condition, timeout=30):
        deadline = time.monotonic() + timeout
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"not within {timeout} s: {what}")
            time.sleep(0.05)

    def syncs(self):
        return self.metric("kafka_log_logflushstats_logflushrateandtimems_count")

    def test_log_is_flushed_according_to_flush_messages_and_flush_ms(self):
        self.begin(log_flush_before_ack="false")
        self.cluster.create_topic("count", 1, 1, flush_messages=10)
        self.cluster.create_topic("age", 1, 1, flush_ms=300)
        self.cluster.create_topic("never", 1, 1)
        producer = self.producer()
        before = self.syncs()
        self.write("never", 25, producer=producer)
        for turn in range(3):
            self.write("count", 10, producer=producer)
            self.wait_until("the tenth record is synced", lambda: self.syncs() == before + turn + 1)
        self.write("count", 9, producer=producer)
        self.assertEqual(self.syncs(), before + 3)
        self.write("age", 1, producer=producer)
        self.wait_until("the log is synced after flush.ms", lambda: self.syncs() == before + 4)

    def test_segments_are_preallocated_and_roll_when_the_index_is_full(self):
        self.begin()
        self.cluster.create_topic("reserved", 1, 1, preallocate="true", segment_bytes=8 * MIB)
        self.cluster.create_topic("plain", 1, 1, segment_bytes=8 * MIB)
        self.cluster.create_topic("indexed", 1, 1, segment_index_bytes=800)
        for topic in ("reserved", "plain"):
            self.write(topic, 1)
        self.node.wait_for_write_back()

        def held(topic):
            return os.stat(self.files(topic, "log")[0]).st_blocks * 512

        self.assertGreaterEqual(held("reserved"), 8 * MIB)
        self.assertLess(held("plain"), MIB)
        # Each batch adds an 8-byte entry, so 100 batches fill the offset index and roll the segment. The time index has
        # larger entries, but does not fill up because all records have the same timestamp.
        self.write("indexed", 230, size=5000, timestamp=int(time.time() * 1000))
        self.assertEqual(len(self.files("indexed", "log")), 3)
        for path in self.files("indexed", "index")[:2]:
            self.assertLessEqual(os.path.getsize(path), 800)

    def test_idle_logs_release_their_file_descriptors(self):
        self.begin(log_flush_offset_checkpoint_interval_ms=1000)
        self.cluster.create_topic("many", 300, 1)
        producer = self.producer(**{"linger.ms": 5})
        for _turn in range(3):
            for partition in range(300):
                producer.produce("many", b"x", partition=partition)
            self.assertEqual(producer.flush(30), 0)
        self.assertEqual(len(self.files("many", "log")), 300)
        directory = f"/proc/{self.node.process.pid}/fd"

        def opened():
            count = 0
            for name in os.listdir(directory):
                try:
                    count += "/many-" in os.readlink(os.path.join(directory, name))
                except FileNotFoundError:
                    # The descriptor was closed after the directory was listed.
                    continue
            return count

        self.wait_until("the descriptors are closed", lambda: opened() == 0)

    def test_idle_producer_state_expires_when_producer_id_expiration_ms_is_set_dynamically(self):
        self.begin(producer_id_expiration_check_interval_ms=100)
        self.cluster.create_topic("orders", 1, 1)
        self.write("orders", 1, producer=self.producer(**{"enable.idempotence": True}))
        name = "kafka_server_replicamanager_produceridcount"
        self.wait_until("the producer is counted", lambda: self.metric(name) == 1)
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--entity-type",
            "brokers",
            "--entity-default",
            "--alter",
            "--add-config",
            "producer.id.expiration.ms=500",
        )
        self.wait_until("the producer has expired", lambda: self.metric(name) == 0)
        self.assertEqual(self.node.process.poll(), None)
