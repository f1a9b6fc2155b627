"""Builds and runs the C helper programs in this directory."""

import json
import os
import subprocess

from usage import prefault_memory

HERE = os.path.dirname(os.path.abspath(__file__))
CHECKSUMS = os.path.join(HERE, "..", "..", "Sources", "System", "CCRC")


def build(directory, name, source, *more):
    path = os.path.join(directory, name)
    subprocess.run(["cc", "-O3", os.path.join(HERE, source), *more, "-o", path], check=True)
    return path


class Programs:
    def __init__(self, directory):
        self.directory = directory
        self.client = build(directory, "client", "client.c", "-lrdkafka", "-lpthread")
        self.counted = build(directory, "counted.so", "counted.c", "-shared", "-fPIC")
        self._floor = build(
            directory,
            "floor",
            "floor.c",
            "-I",
            os.path.join(CHECKSUMS, "include"),
            os.path.join(CHECKSUMS, "crc32c.c"),
            "-lpthread",
        )

    def floor(self, what, amount):
        """Runs floor.c, which measures the machine's minimum cost of an operation.

        Returns CPU seconds per gigabyte (produce, batched, fetch, polled, replicas), microseconds per record (record),
        or the p99 latency of a disk sync in milliseconds (sync).
        """
        if what in ("produce", "batched", "replicas"):
            prefault_memory(amount / 1e3 * (3 if what == "replicas" else 1))
        done = subprocess.run(
            [self._floor, what, self.directory, str(amount)], check=True, timeout=120, capture_output=True, text=True
        )
        return json.loads(done.stdout)["p99" if what == "sync" else "cpu"]
