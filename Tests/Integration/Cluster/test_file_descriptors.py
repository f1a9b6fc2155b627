"""Tests a node with a low open file limit. Neither logs nor connections may exhaust its file descriptors."""

import contextlib
import json
import os
import resource
import socket
import tempfile
import time
import unittest

from confluent_kafka import Consumer, Producer, TopicPartition

from support.checker import read_all
from support.clients.raw_client import RawClient, batch
from support.cluster import Cluster, many_descriptors, run

PARTITIONS = 300
# One file descriptor per log, plus some spare.
ENOUGH = 500
TOO_FEW = 250
DAY = 86_400_000


class FileDescriptors(unittest.TestCase):
    def start(self, descriptors, nodes=1, **properties):
        self.cluster = Cluster(nodes, **properties)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        for node in self.cluster.nodes.values():
            node.prefix = ["prlimit", f"--nofile={descriptors}"]
        self.cluster.start()
        self.cluster.create_topic("many", PARTITIONS, nodes)
        self.producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "enable.idempotence": True,
                "message.timeout.ms": 90_000,
                "batch.num.messages": 1,
                "log_level": 0,
            }
        )
        self.addCleanup(delattr, self, "producer")

    def send(self, records):
        """Produces the records, and asserts that all are acknowledged and that no node logs an error."""
        outcomes = []
        for record in records:
            self.producer.produce("many", **record, on_delivery=lambda error, _: outcomes.append(error))
        self.assertEqual(self.producer.flush(120), 0)
        self.assertEqual(set(outcomes), {None}, self.node.tail())
        self.assert_no_errors()

    def write(self, value):
        self.send({"value": value, "partition": partition} for partition in range(PARTITIONS))

    def lines(self, word):
        return [
            line for node in self.cluster.nodes.values() for line in node.tail(100_000).splitlines() if word in line
        ]

    def assert_no_errors(self):
        self.assertEqual(self.lines(" ERROR "), [])

    def assert_each_has(self, *values):
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "unused",
                "enable.auto.commit": False,
                "log_level": 0,
            }
        )
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("many", partition, 0) for partition in range(PARTITIONS)])
        found = [[] for _ in range(PARTITIONS)]

        def has_all():
            for record in consumer.consume(1000, 0.05):
                self.assertIsNone(record.error())
                found[record.partition()].append(record.value())
            return sum(map(len, found)) >= PARTITIONS * len(values)

        self.wait_for(has_all)
        self.assertEqual(found, [list(values)] * PARTITIONS)
        self.assert_no_errors()

    def wait_for(self, condition):
        deadline = time.monotonic() + 90
        while not condition():
            self.assertLess(time.monotonic(), deadline, self.node.tail())
            self.assert_no_errors()
            time.sleep(0.05)

    def has_checkpoint(self, offset):
        """Returns whether the checkpointed recovery point of every partition equals `offset`."""
        path = os.path.join(self.node.properties["log.dirs"], "recovery-point-offset-checkpoint")
        if not os.path.exists(path):
            return False
        with open(path) as file:
            return sum(line.split()[::2] == ["many", str(offset)] for line in file) == PARTITIONS

    def start_again(self):
        self.node.start()
        self.node.wait_ready(90)

    def assert_recovers_from_kill_and_stop(self):
        for value, end in ((b"first", self.node.kill), (b"second", self.node.terminate)):
            self.write(value)
            end()
            self.start_again()
        self.assert_each_has(b"first", b"second")

    def test_one_file_descriptor_per_log_is_sufficient(self):
        self.start(ENOUGH, log_flush_before_ack="false", log_flush_offset_checkpoint_interval_ms=1000)
        self.write(b"first")
        self.wait_for(lambda: self.has_checkpoint(1))
        self.assertEqual(self.lines("fileDescriptorsExhausted"), [])

    def test_broker_with_more_logs_than_file_descriptors_recovers_after_a_restart(self):
        self.start(TOO_FEW)
        self.assert_recovers_from_kill_and_stop()

    def test_broker_with_more_unflushed_logs_than_file_descriptors_recovers_after_a_restart(self):
        self.start(TOO_FEW, log_flush_before_ack="false")
        self.assert_recovers_from_kill_and_stop()

    def test_followers_replicate_all_logs_when_logs_outnumber_their_file_descriptors(self):
        self.start(TOO_FEW, nodes=3)
        self.write(b"first")
        self.write(b"second")
        self.assert_each_has(b"first", b"second")

    def write_segments(self):
        """Writes more segments than the node has file descriptors.

        Timestamps more than a week apart make each record roll a new segment.
        """
        values = [b"%d" % number for number in range(2 * TOO_FEW)]
        self.send({"value": value, "partition": 0, "timestamp": 8 * DAY * (int(value) + 1)} for value in values)
        return values

    def test_log_with_many_segments_moves_between_directories_under_a_low_open_file_limit(self):
        with tempfile.TemporaryDirectory() as top:
            directories = [os.path.join(top, name) for name in "ab"]
            self.start(TOO_FEW, log_dirs=",".join(directories))
            values = self.write_segments()
            target = next(path for path in directories if not os.path.exists(os.path.join(path, "many-0")))
            plan = os.path.join(top, "plan.json")
            with open(plan, "w") as file:
                json.dump(
                    {
                        "version": 1,
                        "partitions": [{"topic": "many", "partition": 0, "replicas": [1], "log_dirs": [target]}],
                    },
                    file,
                )
            run(
                "reassign-partitions",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--execute",
                "--reassignment-json-file",
                plan,
            )
            self.wait_for(lambda: os.path.exists(os.path.join(target, "many-0")))
            self.assertEqual([value for _, value in read_all(self.cluster.bootstrap, "many", 0)], values)
            self.assert_no_errors()
            self.node.kill()

    def test_rolling_a_segment_per_record_does_not_exhaust_file_descriptors(self):
        self.start(TOO_FEW)
        values = self.write_segments()
        names = os.listdir(os.path.join(self.node.properties["log.dirs"], "many-0"))
        self.assertEqual(sum(name.endswith(".log") for name in names), len(values))
        # Kill the node before it checkpoints the recovery point, so that it must recover every segment.
        self.node.kill()
        self.start_again()
        self.assertEqual([value for _, value in read_all(self.cluster.bootstrap, "many", 0)], values)
        self.assert_no_errors()

    def test_simultaneous_retention_on_all_logs_does_not_exhaust_file_descriptors(self):
        self.start(ENOUGH, log_retention_check_interval_ms=2000)
        self.send({"value": b"old", "partition": partition, "timestamp": DAY} for partition in range(PARTITIONS))
        self.wait_for(lambda: len(self.lines("segmentsDeleted")) == PARTITIONS)
        self.write(b"new")

    def test_produce_without_free_file_descriptors_gets_a_retriable_error_valid_for_its_version(self):
        self.start(ENOUGH)
        self.send([{"value": b"first", "partition": 0}])
        address, pid = ("127.0.0.1", self.node.port), self.node.process.pid
        client = self.enterContext(RawClient(self.node.port, timeout=30))

        def error_of_produce(version):
            return client.produce("many", [(0, batch(b"\x0c\0\0\0\1\1\0", 1))], version, acks=1)[0]["ErrorCode"]

        self.assertEqual(error_of_produce(3), 0)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (len(os.listdir(f"/proc/{pid}/fd")) + 8, ENOUGH))
        # The node notices the new limit when it accepts a connection.
        with socket.create_connection(address, timeout=30) as rejected:
            self.assertEqual(rejected.recv(1), b"")
        not_leader, storage_error = 6, 56
        self.assertEqual([error_of_produce(3), error_of_produce(4)], [not_leader, storage_error])
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (ENOUGH, ENOUGH))
        self.assertEqual(error_of_produce(3), 0)
        self.assertRegex(self.node.metrics(), r"\nmartlet_descriptor_refusals_total [1-9]")

    def test_connection_flood_does_not_affect_logs_or_connected_clients(self):
        self.start(ENOUGH, log_flush_offset_checkpoint_interval_ms=1000)
        self.write(b"first")
        with many_descriptors(), contextlib.ExitStack() as flood:
            for _ in range(2 * ENOUGH):
                flood.enter_context(socket.create_connection(("127.0.0.1", self.node.port), timeout=30))
            self.wait_for(lambda: self.lines("networkTrouble"))
            self.wait_for(lambda: self.has_checkpoint(1))
            self.write(b"second")
            self.wait_for(self.node.is_ready)
        self.assert_each_has(b"first", b"second")
