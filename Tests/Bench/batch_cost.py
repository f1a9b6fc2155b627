"""Measures the CPU time that three brokers together need for one batch with three replicas and the default durability.

The client sends prebuilt requests, so the number of batches is exact and the client needs almost no CPU time. Each run
has a new cluster, and starts when the load has run for a few seconds. A run therefore includes the write-back.
"""

import contextlib
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import frames
from support.clients.raw_client import frame, produce_fields, until
from support.cluster import BINARY, Cluster, decode_binary_at, many_descriptors, run
from usage import cpu, prefault_memory, thread_times

TOPIC = "batches"
LOOP_COUNTS = (2, 8, 32)
# The default duration of a run, in seconds.
SECONDS = 15
# The duration of the unmeasured load before a run, in which the write-back begins.
RAMP_SECONDS = 4
RECORD_BYTES = 1024
# The layout of a Produce response of version 7: the position of the first error code, and the size of a partition.
FIRST_ERROR, PARTITION_BYTES = 4 + 4 + 2 + len(TOPIC) + 4 + 4, 30


class Workload(NamedTuple):
    name: str
    records_per_batch: int
    partitions: int
    # Each connection has one request in flight, which has one batch for each of the connection's partitions.
    connections_per_node: int
    # A run ends early after this volume, which limits the disk space.
    gigabytes_max: float = 1


SMALL = Workload("one record", 1, 1_000, 4)
LARGE = Workload("128 KiB", 128, 6, 2)


class MeasuredCluster:
    """A running cluster whose topic has its leaders spread evenly over the nodes."""

    def __init__(self, stack, workload, binary=BINARY, **settings):
        self.workload = workload
        cluster = stack.enter_context(Cluster(3, **settings))
        self.nodes = list(cluster.nodes.values())
        for node in self.nodes:
            node.binary = binary
            run("storage", "format", "-t", cluster.cluster_id, "-c", node.config, binary=binary)
            node.start()
        for node in self.nodes:
            node.wait_ready(60)
        assignment = ",".join(("1:2:3", "2:3:1", "3:1:2")[number % 3] for number in range(workload.partitions))
        # The prebuilt batch has an old timestamp, so the topic must not have a retention time.
        topic = ["--topic", TOPIC, "--replica-assignment", assignment, "--config", "retention.ms=-1"]
        run("topics", "--bootstrap-server", cluster.bootstrap, "--create", *topic)
        data = frames.records(workload.records_per_batch, RECORD_BYTES)
        count = 3 * workload.connections_per_node
        self.writers = []
        for first in range(count):
            batches = [(number, data) for number in range(first, workload.partitions, count)]
            connection = stack.enter_context(frames.Connection(self.nodes[first % 3].port))
            writer = (connection, frame("Produce", 7, frames.CLIENT_ID, **produce_fields(TOPIC, batches)), len(batches))
            until(lambda writer=writer: not self._produce(*writer), "all partitions accept a batch")
            self.writers.append(writer)

    @staticmethod
    def _produce(connection, request, count):
        """Sends a request for `count` partitions, and returns the error codes of its partitions."""
        connection.send(request)
        response = connection.expect_response()
        return {decode_binary_at(">h", response, FIRST_ERROR + n * PARTITION_BYTES)[0] for n in range(count)} - {0}

    def _write(self, writer, deadline):
        """Repeats the writer's request until the deadline, and returns the number of batches."""
        batch_bytes = self.workload.records_per_batch * RECORD_BYTES
        batches, batches_max = 0, self.workload.gigabytes_max * 1e9 / batch_bytes / len(self.writers)
        while time.monotonic() < deadline and batches < batches_max:
            if errors := self._produce(*writer):
                raise AssertionError(f"a broker returned the errors {errors}")
            batches += writer[2]
        return batches

    def _load(self, seconds):
        deadline = time.monotonic() + seconds
        with ThreadPoolExecutor(len(self.writers)) as threads:
            return sum(threads.map(lambda writer: self._write(writer, deadline), self.writers))

    def run(self, seconds):
        """Returns the CPU microseconds for each batch, and the highest share of one thread in its node's CPU time."""
        pids = [node.process.pid for node in self.nodes]
        prefault_memory(self.workload.gigabytes_max)
        self._load(min(seconds, RAMP_SECONDS))
        before = [(cpu(pid), thread_times(pid)) for pid in pids]
        batches = self._load(seconds)
        total, shares = 0, []
        for pid, (process_start, thread_starts) in zip(pids, before):
            used = cpu(pid) - process_start
            total += used
            shares.append(max(now - thread_starts.get(thread, 0) for thread, now in thread_times(pid).items()) / used)
        return total * 1e6 / batches, 100 * max(shares)


def compare(report, runs, seconds, workload, variants):
    """Measures each entry of `variants`, which maps a name to the arguments of `MeasuredCluster`."""
    results = {name: [] for name in variants}
    for turn in range(runs):
        # The order changes in each round, so that a drift in the machine's speed affects all variants alike.
        for name in reversed(variants) if turn % 2 else variants:
            with many_descriptors(), contextlib.ExitStack() as stack:
                results[name].append(MeasuredCluster(stack, workload, **variants[name]).run(seconds or SECONDS))
    reference_name = next(iter(variants))
    for name, figures in results.items():
        costs, shares = map(list, zip(*figures))
        report.row(f"{workload.name}, {name}: broker CPU", costs, "us/batch", digits=1)
        report.row(f"{workload.name}, {name}: busiest thread", shares, "% of node", digits=0)
        if name != reference_name:
            reference = statistics.median(cost for cost, _ in results[reference_name])
            report.row(f"{workload.name}: CPU, {name} / {reference_name}", statistics.median(costs) / reference, "")


def event_loops(report, runs, seconds):
    compare(report, runs, seconds, SMALL, {f"{count} loops": {"num_event_loops": count} for count in LOOP_COUNTS})


def builds(report, runs, seconds, baseline):
    """Measures small and large batches. `baseline` is the path of another build for comparison, or None."""
    variants = ({"baseline": {"binary": baseline}} if baseline else {}) | {"this build": {}}
    for workload in (SMALL, LARGE):
        compare(report, runs, seconds, workload, variants)
