"""Measures a backup to a directory and its restore, each against a program that only moves the same bytes.

usage: backup.py [MEGABYTES [PARTITIONS]]
"""

import datetime
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))
sys.path.insert(0, HERE)

from cluster import BINARY, PORT_BASE, Cluster, run  # noqa: E402
from programs import build  # noqa: E402
from report import Report  # noqa: E402

RECORD_BYTES, STEADY_RATE, STEADY_SECONDS = 1024, 10_000, 15


def usage_of(*command):
    """Runs a program, and returns its wall seconds, CPU seconds and peak resident megabytes."""
    start = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, f"{command} failed"
    return time.monotonic() - start, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1000


class Benchmark:
    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.client = build(directory, "client", "client.c", "-lrdkafka", "-lpthread")
        self.path = os.path.join(directory, "backup")
        self.url = "file://" + self.path

    def load(self, way, topic, records, *more):
        settings = [f"topic={topic}", f"records={records}", f"size={RECORD_BYTES}", *more]
        return [self.client, way, *settings, f"bootstrap.servers={self.cluster.bootstrap}"]

    def new_backup(self, topic, *more):
        shutil.rmtree(self.path, ignore_errors=True)
        arguments = ["--bootstrap-server", self.cluster.bootstrap, "--to", self.url, "--include", topic]
        return [BINARY, "backup", "run", *arguments, *more]

    def restore_ratio(self):
        """Returns the rate of a restore, relative to a durable copy of the backup's files."""
        copy = os.path.join(self.directory, "copy")
        copying = usage_of("sh", "-c", 'cp -r --reflink=never "$0" "$1" && sync "$1"/chain-*/*', self.path, copy)[0]
        shutil.rmtree(copy)
        with Cluster(1, PORT_BASE + 10) as target:
            return copying / usage_of(BINARY, "restore", "--from", self.url, "-c", target.nodes[1].config)[0]

    def ages(self):
        """Returns samples of the newest restore point's age in seconds, under a steady load."""
        subprocess.run(self.new_backup("steady", "--once"), check=True, capture_output=True)
        load = self.load("produce", "steady", STEADY_RATE * STEADY_SECONDS, f"rate={STEADY_RATE}")
        command = [BINARY, "backup", "run", "--bootstrap-server", self.cluster.bootstrap, "--to", self.url]
        ages = []
        with subprocess.Popen([*command, "--include", "steady"], stderr=subprocess.DEVNULL) as backup:
            try:
                with subprocess.Popen(load, stdout=subprocess.DEVNULL) as producer:
                    while producer.poll() is None:
                        newest = json.loads(run("backup", "list", "--from", self.url, "--json").stdout)["newest"]
                        ages.append(time.time() - datetime.datetime.fromisoformat(newest).timestamp())
                        time.sleep(0.5)
            finally:
                backup.terminate()
        assert producer.returncode == 0, "the load failed"
        return ages


def measure(table, runs, megabytes=1000, partitions=10_000):
    records = megabytes * 10**6 // RECORD_BYTES
    with Cluster(1) as cluster, tempfile.TemporaryDirectory(prefix="martlet-bench-") as directory:
        cluster.start()
        benchmark = Benchmark(cluster, directory)
        for topic, count in (("bulk", 6), ("steady", 6)):
            cluster.create_topic(topic, count)
        usage_of(*benchmark.load("produce", "bulk", records))
        cpu_ratios, restore_ratios = [], []
        for _ in range(runs):
            consuming = usage_of(*benchmark.load("fetch", "bulk", records))[1]
            cpu_ratios.append(usage_of(*benchmark.new_backup("bulk", "--once"))[1] / consuming)
            restore_ratios.append(benchmark.restore_ratio())
        table.row("backup: CPU per GB, against a librdkafka consumer", cpu_ratios, "x", "<= 1.5")
        table.row("backup: restore rate, against copying the files", restore_ratios, "x", ">= 0.5")
        table.row("backup: age of the newest restore point", benchmark.ages(), "s", "<= 60")
        cluster.create_topic("wide", partitions)
        usage_of(*benchmark.load("produce", "wide", records // 5, "sticky.partitioning.linger.ms=0"))
        memory = usage_of(*benchmark.new_backup("wide", "--once"))[2]
        table.row(f"backup: peak memory with {partitions:,} partitions", memory, "MB", "<= 500", digits=0)


if __name__ == "__main__":
    measure(Report(), 1, *map(int, sys.argv[1:]))
