"""Compares MartletStreams with Kafka Streams on one Martlet broker, and measures the recovery from kill -9.

Both applications read the same input topics and have the same settings. Each round is written while both processes are
stopped by SIGSTOP, so that neither can fetch ahead. They then process it one after the other. The first rounds warm up
the JVM, which has its default flags, and are not counted. The warm-up ends when the JIT compiler is almost idle, and the
compiler's CPU time never counts against Kafka Streams. Without KAFKA_HOME, only MartletStreams is measured.
"""

import contextlib
import os
import random
import signal
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

from confluent_kafka import Consumer, Producer, TopicPartition

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "Interop"))

import distribution  # noqa: E402
from support.clients.swift_client import program  # noqa: E402
from support.cluster import Cluster  # noqa: E402
from support.streams.streams_application import SINGLE_NODE, Instance  # noqa: E402
from usage import compiler_cpu, cpu, reset_peak, status  # noqa: E402

PARTITIONS = 4
WARM_UP_ROUNDS_MIN, WARM_UP_ROUNDS_MAX = 6, 12
# The JVM is warm when its JIT compiler has used less than this share of the CPU time of a round.
WARM_COMPILER_SHARE = 0.03
TIMEOUT = 900
KEYS = 10_000
VALUES = "a" * 100, "b" * 100
# The defaults of the two libraries differ, so the benchmark sets everything that affects batching.
SETTINGS = {
    "group.protocol": "streams",
    "processing.guarantee": "at_least_once",
    "num.stream.threads": 1,
    "commit.interval.ms": 1000,
    "statestore.cache.max.bytes": 10 << 20,
    "producer.linger.ms": 100,
    "producer.batch.size": 64 << 10,
    "consumer.fetch.max.bytes": 8 << 20,
    "consumer.fetch.max.wait.ms": 100,
    "max.poll.interval.ms": TIMEOUT * 1000,
    # A resumed process has outdated consumer lags. Without idling, it can read one join input first and miss matches.
    "max.task.idle.ms": TIMEOUT * 1000,
}
# Each line has ten words, which are drawn from a vocabulary of 10,000 words with a Zipf distribution.
WORDS = random.Random(1).choices([f"word{n}" for n in range(KEYS)], [1 / (n + 1) for n in range(KEYS)], k=100_000)
LINES = [" ".join(WORDS[start : start + 10]) for start in range(0, len(WORDS), 10)]


@dataclass(frozen=True)
class Workload:
    name: str
    records_per_round: int
    # Returns the topic suffix, the key number and the value of the nth record. Event time advances 1 ms per record.
    record: Callable[[int], tuple[str, int, str]]
    # True if there is one result for every two records. Otherwise, the number of results depends on cache flushes.
    halves_input: bool


WORKLOADS = [
    Workload("filter", 1_000_000, lambda n: ("in", n // 2 % KEYS, VALUES[n % 2]), True),
    Workload("word-count", 60_000, lambda n: ("in", n % KEYS, LINES[n % len(LINES)]), False),
    Workload("windowed-count", 500_000, lambda n: ("in", n % KEYS, VALUES[0]), False),
    # A key recurs after 20 s, which is outside the window.
    Workload("join", 150_000, lambda n: (("in", "other")[n % 2], n // 2 % KEYS, VALUES[n % 2]), True),
]


def write(cluster, records):
    """Writes (topic, key number, value, timestamp) tuples, and waits for their acknowledgements."""
    errors = []
    producer = Producer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "enable.idempotence": True,
            "linger.ms": 50,
            "batch.size": 64 << 10,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: errors.append(error),
            "log_level": 0,
        }
    )
    for count, (topic, key, value, timestamp) in enumerate(records, 1):
        producer.produce(topic, value, str(key), key % PARTITIONS, timestamp=timestamp)
        # The producer's queue holds 100,000 records.
        if count % 50_000 == 0:
            producer.flush(TIMEOUT)
    if producer.flush(TIMEOUT) or errors:
        raise AssertionError(f"Writing the input failed: {errors[:1]}")


@dataclass(frozen=True)
class Round:
    """The resources that an application used for one round."""

    # The CPU time, without the time of the JIT compiler.
    seconds: float
    compiler_share: float
    peak_megabytes: float


class Application:
    """A running application, and a client that reads the offsets of its group."""

    def __init__(self, cleanup, cluster, name, workload, properties, command=None):
        command = command or [program("StreamsScenarios", "release")]
        self.name, self.input = name, properties["test.input"]
        cluster.create_topic(f"{name}-out", PARTITIONS)
        self.client = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": name,
                "log_level": 0,
                "enable.auto.commit": False,
                "fetch.wait.max.ms": 10,
            }
        )
        cleanup.callback(self.client.close)
        self.instance = Instance(
            workload,
            {
                "application.id": name,
                "bootstrap.servers": cluster.bootstrap,
                "state.dir": os.path.join(cluster.directory, name),
                **properties,
            },
            command,
        )
        cleanup.callback(self.instance.kill)
        self.instance.wait_line("state running")

    def end_offset(self, partition):
        return self.client.get_watermark_offsets(partition, TIMEOUT)[1]

    def wait(self, what, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            if self.instance.process.poll() is not None or time.monotonic() > deadline:
                raise AssertionError(f"{self.name} did not {what}: {self.instance.output[-250:]}")
            time.sleep(0.05)

    def wait_for_commit(self):
        """Waits until the application has committed all records of its input and repartition topics."""
        topics = self.client.list_topics(timeout=TIMEOUT).topics
        inputs = [topic for topic in topics if topic in (f"{self.input}-in", f"{self.input}-other")]
        # A repartition topic is complete only after the inputs are committed.
        for topic in inputs + [t for t in topics if t.startswith(self.name) and t.endswith("-repartition")]:
            partitions = [TopicPartition(topic, number) for number in range(PARTITIONS)]
            # In a join, each partition's last record waits for the other input, which arrives in the next round.
            ends = [self.end_offset(partition) - topic.endswith("-other") for partition in partitions]
            self.wait(
                f"commit {topic}",
                lambda: ends == [max(partition.offset, 0) for partition in self.client.committed(partitions, TIMEOUT)],
            )

    def process_round(self):
        """Lets the application process the pending input, and returns a `Round`."""
        pid = self.instance.process.pid
        reset_peak(pid)
        before, compiler_before = cpu(pid), compiler_cpu(pid)
        self.instance.process.send_signal(signal.SIGCONT)
        self.wait_for_commit()
        self.suspend()
        seconds, compiling = cpu(pid) - before, max(compiler_cpu(pid) - compiler_before, 0)
        return Round(seconds - compiling, compiling / seconds, status(pid, "VmHWM"))

    def suspend(self):
        self.instance.process.send_signal(signal.SIGSTOP)

    def result_count(self):
        return sum(self.end_offset(TopicPartition(f"{self.name}-out", number)) for number in range(PARTITIONS))


@contextlib.contextmanager
def broker():
    """Yields a running cluster, and a stack of actions that run before the cluster stops."""
    # The long session timeout keeps a process in its group while SIGSTOP suspends the process.
    sessions = {f"group.streams.{name}.timeout.ms": TIMEOUT * 1000 for name in ("session", "max.session")}
    with Cluster(1, **SINGLE_NODE, **sessions, flush_before_ack="false") as cluster, contextlib.ExitStack() as cleanup:
        cluster.start()
        yield cluster, cleanup


def measure_workload(workload, commands, runs, scale):
    """Returns the number of records per round, and the `Round`s of each implementation after the warm-up."""
    count = max(1, round(workload.records_per_round * scale / 2)) * 2
    start = int(time.time() * 1000) - count * (WARM_UP_ROUNDS_MAX + runs)
    with broker() as (cluster, cleanup):
        for suffix in {workload.record(n)[0] for n in range(2)}:
            cluster.create_topic(f"bench-{suffix}", PARTITIONS)
        applications = {
            side: Application(cleanup, cluster, side, workload.name, {**SETTINGS, "test.input": "bench"}, command)
            for side, command in commands.items()
        }
        for application in applications.values():
            application.suspend()
        total = 0

        def run_round():
            nonlocal total
            records = ((n, *workload.record(n)) for n in range(total, total + count))
            write(cluster, ((f"bench-{suffix}", key, value, start + n) for n, suffix, key, value in records))
            total += count
            return {side: application.process_round() for side, application in applications.items()}

        for number in range(1, WARM_UP_ROUNDS_MAX + 1):
            share = max(result.compiler_share for result in run_round().values())
            if number >= WARM_UP_ROUNDS_MIN and share < WARM_COMPILER_SHARE:
                break
        print(f"streams {workload.name}: {number} warm-up rounds, the last with {share:.1%} JIT time", flush=True)
        rounds = [run_round() for _ in range(runs)]
        for side, application in applications.items():
            results = application.result_count()
            waiting = PARTITIONS if workload.name == "join" else 0
            if results == 0 or workload.halves_input and results != total // 2 - waiting:
                raise AssertionError(f"{side} wrote {results} results for {total} records of {workload.name}.")
    return count, {side: [results[side] for results in rounds] for side in commands}


def compare(report, runs, scale):
    """Reports all workloads. `scale` multiplies the number of records per round."""
    commands = {"swift": None}
    if reason := distribution.missing_prerequisite():
        print(f"streams: Kafka Streams is not measured, because {reason}", flush=True)
    else:
        commands["java"] = distribution.program("StreamsWorkloads", log_level="WARN", default_flags=True)
    for workload in WORKLOADS:
        count, rounds = measure_workload(workload, commands, runs, scale)
        figures = {
            side: ([count / result.seconds for result in results], [result.peak_megabytes for result in results])
            for side, results in rounds.items()
        }
        for index, (what, unit, target) in enumerate([("speed", "rec/CPU-s", ">= 2"), ("memory", "MB", "<= 0.5")]):
            name, ours = f"streams {workload.name}, {what}", figures["swift"][index]
            report.row(f"{name}: Martlet", ours, unit, digits=0)
            if "java" in figures:
                theirs = figures["java"][index]
                report.row(f"{name}: Kafka", theirs, unit, digits=0)
                report.row(f"{name}: ratio", [a / b for a, b in zip(ours, theirs)], "x", target)


def recover(report, runs, megabytes):
    """Reports the time from a restart after kill -9 until every task has committed a new result, under exactly-once."""
    rows = max(megabytes * 1000, 1000)
    generator = random.Random(2)

    def records(keys, size=1000):
        # Random values cannot be compressed, so the local files have the stated size.
        return (("bench-in", key, generator.randbytes(size), 0) for key in keys)

    seconds, restored = [], []
    with broker() as (cluster, cleanup):
        cluster.create_topic("bench-in", PARTITIONS)
        application = Application(
            cleanup, cluster, "recovery", "table", {"processing.guarantee": "exactly_once_v2", "test.input": "bench"}
        )
        write(cluster, records(range(rows)))
        application.wait_for_commit()
        for _ in range(runs):
            # These updates leave a transaction open when the process is killed.
            write(cluster, records(generator.sample(range(rows), 1000)))
            application.instance.kill()
            write(cluster, records(range(PARTITIONS)))
            began = time.monotonic()
            application.instance.start()
            application.wait_for_commit()
            seconds.append(time.monotonic() - began)
            application.instance.wait_line("state running")
            restored.append(
                sum(int(line.split()[-1]) for line in application.instance.lines if line.startswith("restored "))
            )
    report.row(f"streams: resume after kill -9, {megabytes} MB of state", seconds, "s", "2")
    report.row("streams: changelog records restored", restored, "", f"of {rows}", digits=0)
