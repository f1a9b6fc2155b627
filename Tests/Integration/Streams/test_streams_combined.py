"""Tests asynchronous processors, back pressure, warm-up tasks, small caches and queries together, under faults."""

import collections
import random
import signal
import time
import unittest

from confluent_kafka import Consumer, TopicPartition

from support.cluster import Cluster
from support.streams.single_node_case import SingleNodeCase, configure_group
from support.streams.streams_application import SETTINGS, ApplicationCase, wait_for

WORDS = [f"w{number}" for number in range(30)]
# The copies of a long line exceed the producer's buffer and backlog, so the processor must wait for the brokers.
COPY_BYTES, LONG_LINE_WORDS = 10_000, 250
PROPERTIES = {
    "processing_guarantee": "exactly_once_v2",
    "test_size": COPY_BYTES,
    "buffer_memory": 1 << 19,
    "transaction_timeout_ms": 30_000,
    # The cache holds about ten entries, so it constantly flushes and evicts.
    "statestore_cache_max_bytes": 4000,
    "restore_consumer_max_partition_fetch_bytes": 2000,
}


class PipelineCase(ApplicationCase):
    """A mixin that sends random input to the scenario `pipeline`, and computes the output that it must produce."""

    seed = 49

    def setUp(self):
        super().setUp()
        self.generator = random.Random(self.seed)
        self.line_count = 0
        # The records that must appear exactly once, and the last value of each count.
        self.expected_records, self.expected_counts = collections.Counter(), collections.Counter()
        self.create("in", "other", "out")
        self.instances = []

    def add_instance(self, **properties):
        self.instances.append(self.start("pipeline", **{**PROPERTIES, **properties}))
        return self.instances[-1]

    def send_lines(self, count=20):
        """Sends `count` lines, of which the first is long, and two records to join with each line."""
        for index in range(count):
            self.line_count += 1
            key, time_ms = f"line{self.line_count}", 10_000 + self.line_count * 100
            words = self.generator.choices(WORDS, k=3 if index else LONG_LINE_WORDS)
            line = " ".join(words)
            self.producer.produce(f"{self.name}-in", key=key, value=line, timestamp=time_ms)
            for delay in 1000, 1001:
                self.producer.produce(f"{self.name}-other", key=key, value=str(delay), timestamp=time_ms + delay)
            self.expected_records[f"pair/{key}", f"{line}+1000"] += 1
            for word in words:
                self.expected_records[f"copy/{key}", word] += 1
                self.expected_counts.update(
                    [f"count/{word}", f"combined/{word}", f"window/{word}@{time_ms // 1000 * 1000}"]
                )
        self.producer.poll(0)

    def wait_for_processing(self, instance):
        """Sends lines, and returns while `instance` is likely to be processing them."""
        wait_for(lambda: instance.metric("state", "running"), lambda: instance.output)
        self.send_lines()
        time.sleep(0.1 + self.generator.random() / 2)

    def assert_queries_never_overcount(self):
        for instance in self.instances:
            word = self.generator.choice(WORDS)
            response = instance.ask(f"get counts {word} stale")
            if response.startswith("ok"):
                self.assertLessEqual(int(response[3:]), self.expected_counts[f"count/{word}"])
            else:
                self.assertRegex(response, "^error (notPresent|notRunning|restoring)")

    def assert_exact_output(self):
        self.send()
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "reader",
                "log_level": 0,
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
            }
        )
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(f"{self.name}-out", number, 0) for number in range(2)])
        records, counts = collections.Counter(), collections.Counter()

        def is_complete():
            for record in consumer.consume(1000, 0.2):
                if record.error():
                    continue
                key, value = record.key().decode(), record.value().decode().rstrip("x ")
                if key.startswith(("copy/", "pair/")):
                    records[key, value] += 1
                    self.assertLessEqual(records[key, value], self.expected_records[key, value], key)
                else:
                    self.assertTrue(counts[key] < int(value) <= self.expected_counts[key], (key, counts[key], value))
                    counts[key] = int(value)
            return (records, counts) == (self.expected_records, self.expected_counts)

        def describe():
            missing = [*(self.expected_records - records), *(self.expected_counts - counts)]
            return "\n".join([f"Missing: {missing[:10]}", *(instance.output for instance in self.instances)])

        wait_for(is_complete, describe)
        for instance in self.instances:
            instance.stop()
        self.assertTrue(is_complete())


class InstanceFaults(PipelineCase, SingleNodeCase):
    def test_the_output_is_exact_when_instances_are_killed_while_tasks_warm_up_move_and_restore(self):
        configure_group(self, "streams.session.timeout.ms=6000", "streams.acceptable.recovery.lag=50")
        first = self.add_instance()
        self.wait_for_processing(first)
        self.wait_for_processing(first)
        wait_for(lambda: first.ask("get counts w0") != "ok 0", lambda: first.output)
        # The state updater of the second instance blocks, so its tasks are still warming up during the first kill.
        second = self.add_instance(test_hold_updater="true", num_stream_threads=2)
        wait_for(lambda: self.send_lines(2) or "updater held" in second.output or time.sleep(1), lambda: second.output)
        for instance, is_clean in (second, False), (first, False), (second, True), (first, True):
            self.wait_for_processing(instance)
            instance.kill()
            self.send_lines()
            instance.start(test_hold_updater="false", test_clean=str(is_clean).lower())
            for _ in range(10):
                self.assert_queries_never_overcount()
                time.sleep(0.05)
        self.assert_exact_output()

    def test_the_output_is_exact_when_fenced_instances_reopen_their_tasks(self):
        configure_group(self, "streams.session.timeout.ms=4000", "streams.num.standby.replicas=1")
        for is_in_memory in True, False:
            self.add_instance(test_memory=str(is_in_memory).lower(), transaction_timeout_ms=8000)
        for frozen, other in self.instances, reversed(self.instances):
            wait_for(lambda: frozen.metric("task_processed_records_total", "active"), lambda: frozen.output)
            self.wait_for_processing(frozen)
            frozen.process.send_signal(signal.SIGSTOP)
            try:
                self.send_lines()
                other.wait_tasks(6)
                self.wait_for_processing(other)
            finally:
                frozen.process.send_signal(signal.SIGCONT)
            frozen.wait_line("[memberFenced ")
            self.assert_queries_never_overcount()
        self.send_lines()
        self.assert_exact_output()


class BrokerFaults(PipelineCase, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, **SETTINGS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(120)

    def test_the_output_is_exact_when_brokers_are_killed_while_tasks_move_and_restore(self):
        configure_group(self, "streams.session.timeout.ms=6000", "streams.acceptable.recovery.lag=50")
        first = self.add_instance()
        self.wait_for_processing(first)
        for number, node in sorted(self.cluster.nodes.items()):
            self.wait_for_processing(first)
            if number == 1:
                second = self.add_instance()
            else:
                second.kill()
                second.start(test_clean="true")
            second.wait_line("[tasksAssigned ")
            self.send_lines()
            time.sleep(self.generator.random() / 2)
            node.kill()
            self.send_lines()
            self.assert_queries_never_overcount()
            node.start()
            node.wait_ready(120)
        self.assert_exact_output()
