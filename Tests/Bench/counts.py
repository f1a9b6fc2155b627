"""Counts the broker's instructions (callgrind) and allocations (counted.c) per request.

usage: counts.py [--record]

The script sends six fixed requests repeatedly, one at a time. If a count exceeds the baseline in counts.tsv for the
build profile of MARTLET_BINARY by more than the tolerance, the script reports the request and exits with status 1. With
--record, the script writes the counts to counts.tsv.
"""

import argparse
import glob
import os
import platform
import signal
import statistics
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))
sys.path.insert(0, HERE)

import frames  # noqa: E402
from programs import build  # noqa: E402
from support.cluster import BINARY, Cluster  # noqa: E402
from usage import allocations  # noqa: E402

RECORDED = os.path.join(HERE, "counts.tsv")
RECORD_COMMAND = f"make counts RECORD=1 BINARY={os.path.relpath(BINARY)}"
HEAD = "build\trequest\tinstructions\tallocations"
# Tolerance factors for instructions and allocations, above the variation observed between runs of one build. In a debug
# build each wake-up also allocates, and the number of wake-ups depends on timing.
TOLERANCES = {"debug": (1.25, 2), "release": (1.15, 1.15)}
EACH, BEFORE = 100, 50


def requests(connection):
    """Creates the records and the group that the requests need, and returns the requests by name."""
    large, one = frames.records(64, 1000), frames.records(1, 100)
    connection.retry(frames.produce("written", one))
    for _ in range(20):
        connection.retry(frames.produce("read", large))
    connection.retry(frames.find_coordinator("group"))
    connection.retry(frames.commit("group", "read", 1))
    return {
        "produce 64 records of 1 kB": frames.produce("written", large),
        "produce one record of 100 B": frames.produce("written", one),
        "fetch 1 MB": frames.fetch("read", 0, 1_000_000),
        "fetch nothing new": frames.fetch("read", 64 * 20, 1_000_000),
        "metadata of a topic": frames.metadata("read"),
        "commit an offset": frames.commit("group", "read", 1),
    }


def idle_rate(counter):
    """Returns the count per second of an idle node. The minimum excludes work that the node does only after its start."""
    return min(counter.window(lambda: time.sleep(2)) for _ in range(3)) / 2


class Allocations:
    """Counts a node's allocations by preloading counted.c."""

    windows = 15
    summarize = staticmethod(statistics.median)
    # The offset commit keeps the default durability, so its count includes the journal.
    settings = {}

    def __init__(self, directory):
        self.binary = BINARY
        self.path = os.path.join(directory, "allocations")
        library = build(directory, "counted.so", "counted.c", "-shared", "-fPIC")
        self.prefix = ["env", f"LD_PRELOAD={library}", f"MARTLET_ALLOCATIONS={self.path}", "MARTLET_PROCESSORS=2"]
        # Allocations per second of an idle node. A request that waits for a slow disk must not be charged for them.
        self.idle = 0

    def begin(self, pid):
        self.idle = idle_rate(self)

    def window(self, work):
        before, began = allocations(self.path), time.monotonic()
        work()
        return allocations(self.path) - before - self.idle * (time.monotonic() - began)


class Instructions:
    """Counts a node's instructions by running it under callgrind, which dumps its counters on request."""

    windows = 5
    # Periodic work that happens to fall into a window can only raise that window's count.
    summarize = staticmethod(min)
    # The baseline has no instruction count for a commit through the journal, so the offsets topic does not sync.
    settings = {"log_flush_before_ack": "false"}

    def __init__(self, directory):
        # Valgrind does not understand Swift's debugging information.
        self.binary = os.path.join(directory, "martlet")
        subprocess.run(["strip", "--strip-debug", "-o", self.binary, BINARY], check=True)
        self.dumps = os.path.join(directory, "callgrind")
        self.prefix = Allocations(directory).prefix + [
            "valgrind",
            "--tool=callgrind",
            f"--callgrind-out-file={self.dumps}",
        ]
        # Instructions per second of an idle node.
        self.idle = 0

    def begin(self, pid):
        self.pid = pid
        self.idle = idle_rate(self)

    def _send_command(self, command):
        subprocess.run(["vgdb", f"--pid={self.pid}", command], check=True, capture_output=True, timeout=60)

    def window(self, work):
        self._send_command("zero")
        began = time.monotonic()
        work()
        seconds = time.monotonic() - began
        self._send_command("dump")
        newest = max(glob.glob(self.dumps + ".*"), key=lambda path: int(path.rsplit(".", 1)[1]))
        with open(newest) as file:
            total = next(int(line.split()[1]) for line in file if line.startswith("totals:"))
        return total - self.idle * seconds


def count(counter):
    """Returns the count per request, keyed by request name."""
    found = {}
    # An instrumented node is slow. Long timeouts keep the controller from fencing it.
    timeouts = {"broker_session_timeout_ms": 120_000, "broker_heartbeat_interval_ms": 20_000}
    with Cluster(1, **timeouts, **counter.settings) as cluster:
        node = cluster.nodes[1]
        node.binary, node.prefix = counter.binary, counter.prefix
        cluster.start(timeout=120)
        for topic in ("written", "read"):
            # Waiting for a disk sync would cause a varying number of wake-ups.
            cluster.create_topic(topic, flush_before_ack="false")
        # Open one connection on each of the two event loops. A request costs more if another loop owns the partition.
        connections = [frames.Connection(node.port) for _ in range(2)]
        by_name = requests(connections[0])
        counter.begin(node.process.pid)
        for name, request in by_name.items():

            def send(times):
                for turn in range(times):
                    connections[turn % 2].ask(request)

            send(BEFORE)
            found[name] = counter.summarize(counter.window(lambda: send(EACH)) for _ in range(counter.windows)) / EACH
    return found


def measure():
    """Instructions and allocations of each request."""
    with tempfile.TemporaryDirectory(prefix="martlet-counts-") as directory:
        instructions, allocated = [count(counter(directory)) for counter in (Instructions, Allocations)]
    return {name: (instructions[name], allocated[name]) for name in instructions}


def read(profile):
    """Returns the baseline in counts.tsv for a build profile."""
    with open(RECORDED) as file:
        rows = [line.rstrip("\n").split("\t") for line in file][1:]
    return {name: (float(i), float(a)) for build, name, i, a in rows if build == profile}


def record(profile, found):
    with open(RECORDED) as file:
        kept = [line.rstrip("\n") for line in file if line.split("\t")[0] not in ("build", profile)]
    kept += [f"{profile}\t{name}\t{i:.0f}\t{a:.0f}" for name, (i, a) in found.items()]
    with open(RECORDED, "w") as file:
        file.write("\n".join([HEAD, *sorted(kept)]) + "\n")


def compare(profile, found):
    """Prints the counts next to the baseline, and returns the names of the requests that exceed the tolerance."""
    recorded, (more_instructions, more_allocations) = read(profile), TOLERANCES[profile]
    worse, better = [], []
    print(f"{'cost per request':30} {'instructions':>13} {'recorded':>10} {'allocations':>12} {'recorded':>10}")
    for name, now in found.items():
        before = recorded.get(name, (float("nan"), float("nan")))
        print(f"{name:30} {now[0]:13.0f} {before[0]:10.0f} {now[1]:12.0f} {before[1]:10.0f}")
        # Allow one extra allocation, which would exceed the relative tolerance when the count is small.
        if now[0] > before[0] * more_instructions or now[1] > before[1] * more_allocations + 1:
            worse.append(name)
        elif now[0] * more_instructions < before[0]:
            better.append(name)
    if better:
        print(f"Improved: {', '.join(better)}. Update the baseline with: {RECORD_COMMAND}")
    return worse


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--record", action="store_true", help="write the counts to counts.tsv")
    options = parser.parse_args()
    # Turn SIGTERM into a normal exit, so that cleanup stops the node.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if platform.machine() != "x86_64":
        print("The baseline is for x86-64 only, so the comparison is skipped.")
        return 0
    profile = subprocess.check_output([BINARY, "version"], text=True).split()[-2]
    if profile not in TOLERANCES:
        sys.exit(f"{BINARY} has the {profile} profile, which has no baseline. Use a debug or a release build.")
    found = measure()
    worse = compare(profile, found)
    if options.record:
        record(profile, found)
    elif worse:
        print(f"Regressed: {', '.join(worse)}. If this is intended, run: {RECORD_COMMAND}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
