"""Compares the records per CPU-second of MartletClient and librdkafka, as producers and as consumers.

Both programs use their library's public API with the same settings. The CPU time is that of the whole client process,
including start-up.
"""

import os
import resource
import subprocess
import tempfile

from programs import build
from support.clients.swift_client import program
from support.cluster import Cluster, run

PARTITIONS, LIMIT = 6, 150
# The number of records for each value size. MARTLET_BENCH_SCALE shortens the runs of a debug build.
RECORDS = {100: 4_000_000, 1024: 600_000}
SCALE = float(os.environ.get("MARTLET_BENCH_SCALE", "1"))
SETTINGS = {
    "produce": ["acks=all", "enable.idempotence=true", "linger.ms=5", "batch.size=131072"],
    "fetch": ["check.crcs=true"],
}
TARGETS = {"produce": ">= 0.6", "fetch": ">= 1"}


def cpu_seconds(command):
    """Runs a program and returns its user and kernel CPU time."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT)
    if done.returncode != 0:
        raise AssertionError(f"{os.path.basename(command[0])}: {done.stderr.strip()[:500]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def rates(cluster, topic, size, librdkafka):
    """Returns the thousands of records per CPU-second of each operation and library, in one run."""
    count = int(RECORDS[size] * SCALE)
    commands = {
        "MartletClient": lambda way: [program("ClientBench", "release"), way, f"partitions={PARTITIONS}"],
        "librdkafka": lambda way: [librdkafka, way, "log_level=0"],
    }
    results = {}
    for library, command in commands.items():
        name = f"{topic}-{library}"
        cluster.create_topic(name, PARTITIONS, flush_before_ack="false")
        for way, settings in SETTINGS.items():
            workload = [f"bootstrap.servers={cluster.bootstrap}", f"topic={name}", f"records={count}", f"size={size}"]
            results[way, library] = count / 1e3 / cpu_seconds([*command(way), *workload, *settings])
        run("topics", "--bootstrap-server", cluster.bootstrap, "--delete", "--topic", name)
    return results


def measure(report, runs):
    """Adds the rates and their ratios to `report`."""
    with tempfile.TemporaryDirectory(prefix="martlet-bench-") as directory, Cluster(1) as cluster:
        librdkafka = build(directory, "client", "client.c", "-lrdkafka", "-lpthread")
        cluster.start()
        for size in RECORDS:
            results = [rates(cluster, f"client-{size}-{turn}", size, librdkafka) for turn in range(runs)]
            for way in SETTINGS:
                ours, theirs = (
                    [result[way, library] for result in results] for library in ("MartletClient", "librdkafka")
                )
                report.row(f"{way} {size} B: MartletClient", ours, "k/CPU-s", digits=0)
                report.row(f"{way} {size} B: librdkafka", theirs, "k/CPU-s", digits=0)
                report.row(f"{way} {size} B: ratio", [a / b for a, b in zip(ours, theirs)], "x", TARGETS[way])
