"""Measures a backup to a directory and its restore, each against a program that only moves the same bytes.

usage: backup.py [MEGABYTES [PARTITIONS]]
"""

import datetime
import glob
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

from programs import build  # noqa: E402
from report import Report  # noqa: E402
from support.cluster import BINARY, PORT_BASE, Cluster, run  # noqa: E402

RECORD_BYTES, STEADY_RATE, STEADY_SECONDS = 1024, 10_000, 20
# The age of the newest restore point at which the benchmark stops waiting for the next point.
AGE_SECONDS_MAX = 120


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

    def evict_backup(self):
        """Removes the backup's files from the page cache, so that the next reader gets them from the disk."""
        for path in glob.glob(os.path.join(self.path, "chain-*", "*")):
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def restore_ratio(self):
        """Returns the rate of a restore, relative to a durable copy of the backup's files."""
        self.evict_backup()
        copy = os.path.join(self.directory, "copy")
        copying = usage_of("sh", "-c", 'cp -r --reflink=never "$0" "$1" && sync "$1"/chain-*/*', self.path, copy)[0]
        shutil.rmtree(copy)
        self.evict_backup()
        with Cluster(1, PORT_BASE + 10) as target:
            return copying / usage_of(BINARY, "restore", "--from", self.url, "-c", target.nodes[1].config)[0]

    def newest_point(self):
        """Returns the time of the newest restore point, in seconds since the epoch."""
        newest = json.loads(run("backup", "list", "--from", self.url, "--json", "--quick").stdout)["newest"]
        return datetime.datetime.fromisoformat(newest).timestamp()

    def highest_age(self):
        """Returns the highest age in seconds that the newest restore point reaches under a steady load.

        Sampling continues until a point contains the whole load, so a backup that falls behind shows a high age."""
        subprocess.run(self.new_backup("steady", "--once"), check=True, capture_output=True)
        load = self.load("produce", "steady", STEADY_RATE * STEADY_SECONDS, f"rate={STEADY_RATE}")
        command = [BINARY, "backup", "run", "--bootstrap-server", self.cluster.bootstrap, "--to", self.url]
        highest, newest, last_write = 0, 0, time.time()
        with subprocess.Popen([*command, "--include", "steady"], stderr=subprocess.DEVNULL) as backup:
            try:
                with subprocess.Popen(load, stdout=subprocess.DEVNULL) as producer:
                    while newest < last_write and highest < AGE_SECONDS_MAX:
                        time.sleep(0.25)
                        newest = self.newest_point()
                        highest = max(highest, time.time() - newest)
                        if producer.poll() is None:
                            last_write = time.time()
            finally:
                backup.terminate()
        assert producer.returncode == 0, "the load failed"
        return highest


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
        table.row("backup: highest age of the newest restore point", benchmark.highest_age(), "s", "<= 60")
        cluster.create_topic("wide", partitions)
        usage_of(*benchmark.load("produce", "wide", records // 5, "sticky.partitioning.linger.ms=0"))
        memory = usage_of(*benchmark.new_backup("wide", "--once"))[2]
        listing = json.loads(run("backup", "list", "--from", benchmark.url, "--json", "--quick").stdout)
        assert listing["partitions"] == partitions, "the backup lacks partitions"
        table.row(f"backup: peak memory with {partitions:,} partitions", memory, "MB", "<= 500", digits=0)


if __name__ == "__main__":
    measure(Report(), 1, *map(int, sys.argv[1:]))
