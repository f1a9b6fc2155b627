"""The tests of MartletStreams that run against both Martlet and Apache Kafka, and the process that they control.

The topologies and commands are in Tests/Programs/StreamsScenarios.
"""

import collections
import os
import queue
import re
import signal
import subprocess
import tempfile
import threading
import time
import zlib

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.clients.swift_client import program

TIMEOUT = 120
SETTINGS = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.streams.initial.rebalance.delay.ms": 0,
    "group.streams.assignment.interval.ms": 0,
    "group.streams.heartbeat.interval.ms": 500,
    "group.streams.min.heartbeat.interval.ms": 500,
    "group.streams.min.session.timeout.ms": 1000,
    "auto.create.topics.enable": "false",
    "log.retention.ms": -1,
}
SINGLE_NODE = {**SETTINGS, "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1}


def wait_for(condition, describe=lambda: ""):
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"The condition was not met within {TIMEOUT} s. {describe()}")
        time.sleep(0.1)
    return result


class Instance:
    """A process of StreamsScenarios, or of another `command` with the same interface."""

    def __init__(self, scenario, properties, command=None):
        self.scenario, self.properties = scenario, properties
        self.command = command or [program("StreamsScenarios")]
        self.start()

    def start(self, **changes):
        self.properties.update({key.replace("_", "."): value for key, value in changes.items()})
        self.lines, self.responses = [], queue.Queue()
        self.process = subprocess.Popen(
            [*self.command, self.scenario, *(f"{key}={value}" for key, value in self.properties.items())],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "SWIFT_BACKTRACE": "enable=no"},
        )
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith("response "):
                self.responses.put(line[len("response ") :].strip())
            else:
                self.lines.append(line.rstrip("\n"))

    @property
    def output(self):
        return "\n".join(self.lines)

    def ask(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
        return self.responses.get(timeout=TIMEOUT)

    def pause(self):
        """Suspends the processing of an instance that has one thread. The instance continues to fetch its input."""
        self.ask("pause")
        self.ask("remove-thread")  # The response shows that the control loop has handled the pause.

    def wait_response(self, command, expected):
        wait_for(lambda: self.ask(command) == expected, lambda: f"{command}: {self.ask(command)}\n{self.output}")

    def wait_line(self, text):
        wait_for(lambda: text in self.output or not self.reader.is_alive(), lambda: self.output)
        assert text in self.output, self.output

    def metric(self, name, label=""):
        """Returns the values of the series of a metric whose labels contain `label`."""
        return [
            float(line.split()[-1])
            for line in self.ask("metrics").split("|")
            if line.startswith(f"martlet_streams_{name}{{") and label in line
        ]

    def wait_tasks(self, count, role="active"):
        wait_for(
            lambda: self.metric("state", "running") and len(self.metric("task_processed_records_total", role)) == count,
            lambda: self.output,
        )

    def wait_exit(self):
        wait_for(lambda: self.process.poll() is not None, lambda: self.output)
        self.reader.join()
        self.process.stdin.close()
        self.process.stdout.close()
        return self.process.returncode

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.wait_exit() == 0, self.output

    def kill(self):
        self.process.kill()
        self.wait_exit()


class ApplicationCase:
    """A mixin for a test case that has a running `cluster`. Each test is an application with its own topics."""

    def setUp(self):
        # The checksum distinguishes tests whose names start with the same words.
        test_name = self.id().split(".")[-1]
        self.name = f"{test_name[5:36]}_{zlib.crc32(test_name.encode()):08x}"
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-streams-"))
        self.producer = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True, "log_level": 0}
        )
        self.count = 0

    def create(self, *suffixes, partitions=2):
        for suffix in suffixes:
            self.cluster.create_topic(f"{self.name}-{suffix}", partitions)

    def start(self, scenario, **properties):
        self.count += 1
        instance = Instance(
            scenario,
            {
                "application.id": self.name,
                "bootstrap.servers": self.cluster.bootstrap,
                "commit.interval.ms": 100,
                "state.dir": os.path.join(self.directory, str(self.count)),
                **{key.replace("_", "."): value for key, value in properties.items()},
            },
        )
        self.addCleanup(instance.kill)
        return instance

    def send(self, *values, topic="in", key="k", **more):
        for value in values:
            self.producer.produce(f"{self.name}-{topic}", key=key, value=value, **more)
        self.assertEqual(self.producer.flush(TIMEOUT), 0)

    def read(self, count, topic="out", partitions=2):
        """Returns the first `count` committed records of a topic, and any others that have arrived by then."""
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": "reader",
                "log_level": 0,
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
            }
        )
        records = []

        def has_all():
            records.extend(record for record in consumer.consume(10000, 0.2) if not record.error())
            return len(records) >= count

        try:
            consumer.assign([TopicPartition(f"{self.name}-{topic}", number, 0) for number in range(partitions)])
            wait_for(has_all, lambda: f"{len(records)} of {count} records arrived.")
            has_all()
        finally:
            consumer.close()
        return records

    def values(self, count, **more):
        return [record.value().decode() for record in self.read(count, **more)]

    def assert_exact_counts(self, expected):
        seen = collections.defaultdict(list)
        for record in self.read(sum(expected.values())):
            seen[record.key().decode()].append(int(record.value()))
        self.assertEqual(dict(seen), {word: list(range(1, count + 1)) for word, count in expected.items()})

    def assert_fails(self, instance, *texts):
        self.assertEqual(instance.wait_exit(), 1, instance.output)
        for text in texts:
            self.assertIn(text, ("\n" + instance.output).partition("\nfailed ")[2])


class Scenarios(ApplicationCase):
    def test_word_counts_continue_after_a_restart_with_or_without_local_state(self):
        self.create("in", "out")
        self.send("a b a")
        instance = self.start("count")
        instance.wait_response("get counts a", "ok 2")
        self.assertEqual(instance.ask("cancel"), "ok")
        self.assertEqual(instance.wait_exit(), 0, instance.output)
        self.send("a c")
        instance.start(test_clean="true")
        self.assert_exact_counts({"a": 3, "b": 1, "c": 1})
        self.assertEqual(instance.ask("range counts b"), "ok b=1 c=1")
        wait_for(lambda: instance.metric("restored_records_total") == [3])
        instance.stop()
        self.assertNotIn("warning", instance.output)

    def test_a_metrics_recorder_receives_the_counters_of_the_application_and_of_each_client(self):
        self.create("in", "out")
        self.send("a b", "c")
        instance = self.start("count", test_metrics="true", main_consumer_client_id="in", producer_client_id="out")
        self.assert_exact_counts({"a": 1, "b": 1, "c": 1})
        instance.stop()
        totals = collections.Counter()
        for line in instance.lines:
            if line.startswith("counter "):
                _, name, client_id, amount = line.split()
                totals[name, client_id] += float(amount)
        self.assertGreaterEqual(totals["martlet_streams_processed_records_total", "-"], 2, totals)
        self.assertGreaterEqual(totals["martlet_client_fetched_records_total", "in-1-consumer"], 2, totals)
        self.assertGreaterEqual(totals["martlet_client_produced_records_total", "out-1-producer"], 3, totals)

    def test_a_killed_exactly_once_instance_regains_its_tasks_at_once(self):
        self.create("in", "out")
        instance = self.start("count", processing_guarantee="exactly_once_v2")
        for round in 1, 2:
            self.send(*["a b c d"] * 100)
            instance.wait_response("get counts d", f"ok {100 * round}")
            self.send("e")
            instance.kill()
            instance.start()
        self.assert_exact_counts({"a": 200, "b": 200, "c": 200, "d": 200, "e": 2})

    def test_tasks_are_reassigned_whenever_the_number_of_threads_in_the_group_changes(self):
        self.create("in", "out")
        first = self.start("count", processing_guarantee="exactly_once_v2", application_server="first:1")
        first.wait_tasks(4)
        self.send("a b c d")
        self.assertEqual(first.ask("add-thread"), "ok 2")
        wait_for(lambda: re.search(r"thread 2: The assigned tasks are \[\d", first.output), lambda: first.output)
        self.send("a b c d")
        self.assertEqual(first.ask("remove-thread"), "ok 2")
        second = self.start("count", processing_guarantee="exactly_once_v2", application_server="second:2")
        first.wait_tasks(2)
        second.wait_tasks(2)
        self.send("a b c d")
        self.assert_exact_counts(dict.fromkeys("abcd", 3))
        for word in "abcd":
            hosts = {"first:1": (first, second), "second:2": (second, first)}

            def is_routed():
                owner, other = hosts.get(first.ask(f"locate counts {word}").split()[2], (None, None))
                return (
                    owner
                    and owner.ask(f"get counts {word}") == "ok 3"
                    and other.ask(f"get counts {word}").startswith("error notPresent")
                )

            wait_for(is_routed)
        second.stop()
        first.wait_tasks(4)

    def test_an_application_runs_when_its_topology_has_only_a_global_store(self):
        self.create("global")
        self.send("Ada", topic="global")
        instance = self.start("merge", test_global_only="true")
        instance.wait_line("state running")
        self.assertEqual(instance.metric("processed_records_total"), [1])

    def test_one_input_record_can_produce_more_output_than_the_in_flight_record_limit(self):
        self.create("in", "out")
        self.send("a " * 140_000)
        self.start("count", processing_guarantee="exactly_once_v2", transaction_timeout_ms=60_000).wait_response(
            "get counts a", "ok 140000"
        )

    def test_a_source_pattern_follows_topics_that_are_created_while_the_application_runs(self):
        self.create("in1", "out")
        properties = {
            "test_pattern": f"{self.name}-in.*",
            "metadata_max_age_ms": 1000,
            "processing_guarantee": "exactly_once_v2",
        }
        first = self.start("count", **properties)
        first.wait_tasks(4)
        self.create("in2")
        self.create("in3", partitions=3)
        for partition in 0, 1:
            self.send("a", topic="in2", partition=partition)
        self.assert_exact_counts({"a": 2})
        first.wait_line(f"Topic {self.name}-in3 matches a source pattern but is not read, because it has 3 partitions")
        # An instance that joins later continues at the committed offsets of the new topic.
        second = self.start("count", **properties)
        second.wait_tasks(2)
        first.stop()
        for partition in 0, 1:
            self.send("a", topic="in2", partition=partition)
        self.assert_exact_counts({"a": 4})
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        admin.delete_topics([f"{self.name}-in2"])[f"{self.name}-in2"].result(TIMEOUT)
        self.send("b", topic="in1")
        self.assert_exact_counts({"a": 4, "b": 1})

    def test_missing_source_topics_stop_the_instance(self):
        self.assert_fails(self.start("count", missing_topic_timeout_ms=1000), f"{self.name}-in", "Create the topics")

    def test_copartitioned_topics_with_different_partition_counts_stop_the_instance(self):
        self.create("in", "global")
        self.create("other", partitions=3)
        self.assert_fails(self.start("merge"), f"{self.name}-other", "Repartition one of the inputs")
