"""Compares transactions, offset commits, compaction and the copy of a new replica with Apache Kafka.

Each system has three nodes and its default durability, so only Martlet syncs. Only one cluster runs at a time.
"""

import glob
import json
import os
import statistics
import time
from dataclasses import replace

from apache_kafka import KAFKA, MARTLET, running_cluster, scaled, warm_up_kafka
from cells import Load
from java_load import JavaLoad
from loads import LIMIT, prepared_topic, send, wait_for_isr_size
from usage import CpuMeter, prefault_memory

SYSTEMS = {KAFKA: "kafka, not synced", MARTLET: "martlet, synced"}
SETTINGS = {
    # This restores Martlet's default, also for its internal topics.
    "log.flush.before.ack": "true",
    # By default, a cleaner looks for work only every 15 seconds.
    "log.cleaner.backoff.ms": 50,
}
TOPIC = "operations"
COORDINATOR_LOAD = Load(nodes=3, replication=3, clients=8)
COMPACTED_LOG = Load(partitions=1, records=500_000)
COPIED_LOGS = Load(records=500_000)
RECORDS_PER_KEY = 10
SEGMENTS = 32
# The default duration of a run of transactions or offset commits, in seconds.
SECONDS = 5
# The estimated seconds of one run of an operation on both systems, and of the start of both clusters.
RUN_SECONDS, START_SECONDS = 15, 40
# The name and the unit of the figure that only Kafka has.
COMPILER_SHARE = ("JIT compiler", "% of CPU")


class Operations:
    """The operations on one running cluster. Each method performs one run, and returns its figures by name and unit."""

    def __init__(self, side, client, options):
        self.side, self.client, self.options = side, client, options

    def transactions(self):
        return self._load_coordinators("transactions")

    def offset_commits(self):
        return self._load_coordinators("offset-commits")

    def _load_coordinators(self, way):
        seconds = self.options.seconds or SECONDS
        with prepared_topic(self.side, COORDINATOR_LOAD, TOPIC, self.options.programs):
            done = self.client.run_metered(way, COORDINATOR_LOAD, self.side, TOPIC, seconds)
        return {
            ("rate", "commits/s"): done["operations"] / seconds,
            ("p50", "ms"): done["percentiles"]["50"],
            ("p99", "ms"): done["percentiles"]["99"],
            ("broker CPU", "us/commit"): done["cpu"] * 1e6 / done["operations"],
            COMPILER_SHARE: 100 * done["compiler share"],
        }

    def compaction(self):
        """Enables compaction for an existing log, and waits until the cleaner has rewritten all sealed segments."""
        load = scaled(COMPACTED_LOG, self.options.kafka_scale)
        load = replace(load, random_keys=load.records // RECORDS_PER_KEY)
        # Kafka's minimum segment size is 1 MiB.
        self._write_to_first_node(load, f"segment.bytes={max(load.records * load.size // SEGMENTS, 1 << 20)}")
        pattern = os.path.join(self.side.nodes[0].log_dirs[0], f"{TOPIC}-0", "*.log")
        sealed = {path: os.path.getsize(path) for path in sorted(glob.glob(pattern))[:-1]}
        assert sealed, "the log has no sealed segment"

        def compact():
            self.side.cluster.tool("configs", "--alter", "--topic", TOPIC, "--add-config", "cleanup.policy=compact")
            deadline = time.monotonic() + LIMIT
            # Every segment repeats some keys, so the cleaner changes the size of every segment.
            while any(file_size(path) == size for path, size in sealed.items()):
                assert time.monotonic() < deadline, f"the log was not compacted within {LIMIT} s"
                time.sleep(0.01)

        figures = self._measure_transfer(compact, sum(sealed.values()) / 1e9)
        remaining = sum(map(file_size, sealed)) / sum(sealed.values())
        assert remaining < 2 / RECORDS_PER_KEY, f"{remaining:.0%} of the log remained after the compaction"
        self.side.delete(TOPIC)
        return figures

    def replica_copy(self):
        """Adds a second replica to each partition, and waits until all new replicas are in the ISR."""
        load = scaled(COPIED_LOGS, self.options.kafka_scale)
        self._write_to_first_node(load)
        partitions = [{"topic": TOPIC, "partition": number, "replicas": [1, 2]} for number in range(load.partitions)]
        path = os.path.join(self.side.cluster.directory, "reassignment.json")
        with open(path, "w") as file:
            json.dump({"version": 1, "partitions": partitions}, file)

        def copy():
            self.side.cluster.tool("reassign-partitions", "--execute", "--reassignment-json-file", path)
            wait_for_isr_size(self.side.nodes[0], TOPIC, 2)

        figures = self._measure_transfer(copy, load.volume)
        self.side.delete(TOPIC)
        return figures

    def _write_to_first_node(self, load, *configs):
        """Creates the topic with all partitions only on node 1, and writes the records of `load` to the disk."""
        options = [f"--config={config}" for config in ("min.insync.replicas=1", *configs)]
        assignment = ",".join(["1"] * load.partitions)
        self.side.cluster.tool("topics", "--create", "--topic", TOPIC, "--replica-assignment", assignment, *options)
        wait_for_isr_size(self.side.nodes[0], TOPIC, 1)
        send(load, self.side.servers, TOPIC, self.options.programs)
        self.side.nodes[0].wait_for_write_back()
        os.sync()

    def _measure_transfer(self, action, gigabytes):
        prefault_memory(gigabytes)
        meter, began = CpuMeter(self.side.pids), time.monotonic()
        action()
        seconds, (used, compiler_share) = time.monotonic() - began, meter.read()
        return {
            ("rate", "MB/s"): gigabytes * 1e3 / seconds,
            ("broker CPU", "s/GB"): used / gigabytes,
            COMPILER_SHARE: 100 * compiler_share,
        }


OPERATIONS = {
    "transactions": Operations.transactions,
    "offset commits": Operations.offset_commits,
    "compaction": Operations.compaction,
    "replica copy": Operations.replica_copy,
}


def file_size(path):
    """Returns the size of a file, or 0 if the file does not exist."""
    try:
        return os.path.getsize(path)
    except FileNotFoundError:
        return 0


def measure_system(implementation, names, client, options):
    """Reports the figures of one system, and returns the median rate of each operation."""
    rates = {}
    with running_cluster(implementation, COORDINATOR_LOAD.nodes, **SETTINGS) as side:
        operations = Operations(side, client, options)
        if implementation == KAFKA:
            warm_up_kafka(side, "operations", lambda: [OPERATIONS[name](operations) for name in names], options)
        for name in names:
            runs = [OPERATIONS[name](operations) for _ in range(options.runs)]
            for figure, unit in runs[0]:
                values = [run[figure, unit] for run in runs]
                if implementation == KAFKA or (figure, unit) != COMPILER_SHARE:
                    options.report.row(f"{SYSTEMS[implementation]}: {name}: {figure}", values, unit, digits=1)
                if figure == "rate":
                    rates[name] = statistics.median(values)
    return rates


def compare(names, options):
    # Kafka runs first, so that its warm-up also warms up the client.
    with JavaLoad() as client:
        theirs, ours = (measure_system(implementation, names, client, options) for implementation in (KAFKA, MARTLET))
    for name in names:
        options.report.row(f"{name}: rate of martlet / kafka", ours[name] / theirs[name], "")


def plan(options):
    """Returns the selected operations as one task of the form (name, estimated seconds, function)."""
    names = [name for name in OPERATIONS if options.cell in f"operations: {name}"]
    seconds = START_SECONDS + options.warm_up + RUN_SECONDS * options.runs * len(names)
    return [("Kafka, operations", seconds, lambda: compare(names, options))] if names else []
