"""Compares the start time and the resident memory of a node for two builds, which run alternately.

Usage: compare_startup.py OLD_BINARY NEW_BINARY [ROUNDS]
"""

import os
import socket
import statistics
import sys
import time

os.environ["MARTLET_BINARY"] = os.path.abspath(sys.argv[1])
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "Integration"))

from support.cluster import Cluster  # noqa: E402

LABELS = "start to serving, ms", "CPU time until then, ms", "resident memory, MiB", "of which anonymous, MiB"


def measure(binary):
    with Cluster(1) as cluster:
        cluster.format()
        node = cluster.nodes[1]
        node.binary = binary
        began = time.monotonic()
        node.start()
        while True:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", node.port)) == 0 and node.is_ready():
                    break
            time.sleep(0.0005)
        elapsed, process = time.monotonic() - began, f"/proc/{node.process.pid}"
        nanoseconds = 0
        for thread in os.listdir(f"{process}/task"):
            with open(f"{process}/task/{thread}/schedstat") as file:
                nanoseconds += int(file.read().split()[0])
        with open(f"{process}/status") as file:
            status = dict(line.split()[:2] for line in file if line.startswith(("VmRSS", "RssAnon")))
        return elapsed * 1e3, nanoseconds / 1e6, int(status["VmRSS:"]) / 1024, int(status["RssAnon:"]) / 1024


def evict(path):
    """Removes a file from the page cache. A file that was just written is cached in larger units, which adds 3 MiB."""
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def main():
    binaries, rounds = [os.path.abspath(path) for path in sys.argv[1:3]], int(sys.argv[3]) if sys.argv[3:] else 25
    for binary in binaries:
        evict(binary)
    # The first round loads the binaries into the page cache, and is not reported.
    results = [[measure(binary) for binary in binaries] for _ in range(rounds + 1)][1:]
    old, new = ([statistics.median(values) for values in zip(*runs)] for runs in zip(*results))
    print(f"{'':28}{'old':>8}{'new':>8}{'change':>8}")
    for label, before, after in zip(LABELS, old, new):
        print(f"{label:28}{before:8.1f}{after:8.1f}{after / before - 1:+8.1%}")


if __name__ == "__main__":
    main()
