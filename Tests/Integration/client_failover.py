"""Measures failover as real producers experience it: the longest gap between acknowledgements of the failed leader's partition.

Each trial starts a new three-node cluster and a producer, and then kills, freezes or cuts off a leader. Trials run side
by side. `make failover-bench` prints the table that docs/testing.md publishes.

The producers in Producers/ take the arguments BOOTSTRAP TOPIC PARTITIONS [SETTING=VALUE ...]. They send one record to
each partition every 20 ms and print "PARTITION ok" or "PARTITION ERROR" for each result.
"""

import argparse
import atexit
import collections
import concurrent.futures
import functools
import json
import os
import queue
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import bridged_cluster
import java_client
from checker import longest_gap
from cluster import PORT_BASE, Cluster

PRODUCERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "Producers")
GO_PATH = "/usr/share/gocode"
FAULTS = {"kill": "kill -9", "freeze": "SIGSTOP", "cut": "cut off from its peers"}
# Each client's program and settings. The first three use their defaults.
CLIENTS = {
    "librdkafka": ("librdkafka", []),
    "java": ("java", []),
    "sarama": ("sarama", []),
    "librdkafka-idempotent": ("librdkafka", ["enable.idempotence=true"]),
    "librdkafka-3s": ("librdkafka", ["socket.timeout.ms=3000"]),
    "java-3s": ("java", ["request.timeout.ms=3000"]),
    "sarama-3s": ("sarama", ["Net.ReadTimeout=3s"]),
}
# A cluster uses three ports in each of three blocks of a hundred.
PORTS_PER_JOB = 3
JOBS_MAX = 30
# A leader that is cut off still acknowledges acks=1 for a moment. Only acknowledgements after this time prove recovery.
SETTLED = 3.5
# A trial ends after this many seconds without recovery.
GAP_MAX = 90


def missing_prerequisite(fault, client):
    """Returns the reason why this machine cannot run the trial, or None if it can."""
    program = CLIENTS[client][0]
    if program == "sarama" and not (shutil.which("go") and os.path.isdir(f"{GO_PATH}/src/github.com/Shopify/sarama")):
        return "Go or Sarama is not installed"
    return (java_client.missing_prerequisite() if program == "java" else None) or (
        bridged_cluster.missing_prerequisite() if fault == "cut" else None
    )


@functools.cache
def build(program):
    """Builds a producer if necessary, and returns the command that starts it."""
    if program == "librdkafka":
        return [sys.executable, os.path.join(PRODUCERS, "steady_producer.py")]
    if program == "java":
        return java_client.command(PRODUCERS, "SteadyProducer")
    directory = tempfile.mkdtemp(prefix="martlet-sarama-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    subprocess.run(
        ["go", "build", "-o", f"{directory}/producer", os.path.join(PRODUCERS, "steady_producer.go")],
        check=True,
        env=dict(os.environ, GOPATH=GO_PATH, GO111MODULE="off", GOFLAGS="", GOCACHE=f"{directory}/cache"),
        timeout=400,
    )
    return [f"{directory}/producer"]


class ProducerProcess:
    """A running producer, with the time of each acknowledgement by partition."""

    def __init__(self, command, log):
        self.acknowledged = collections.defaultdict(list)
        self.errors = []
        with open(log, "w") as errors:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True)
        self.reader = threading.Thread(target=self._read)
        self.reader.start()

    def _read(self):
        for line in self.process.stdout:
            partition, _, result = line.rstrip().partition(" ")
            if result == "ok":
                self.acknowledged[int(partition)].append(time.monotonic())
            elif line.endswith("\n"):  # `stop` may cut the last line short.
                self.errors.append(result)

    def wait_for(self, partitions, after, deadline):
        """Returns True once every partition has an acknowledgement later than `after`, or False at the deadline."""
        while not all(self.acknowledged[p] and self.acknowledged[p][-1] > after for p in range(partitions)):
            assert self.process.poll() is None, f"the producer exited with code {self.process.returncode}"
            if time.monotonic() > deadline:
                return False
            time.sleep(0.05)
        return True

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()


def measure(fault, command, settings, partitions, port_base):
    """Runs one trial in this process."""
    with (bridged_cluster.BridgedCluster if fault == "cut" else Cluster)(port_base=port_base) as cluster:
        cluster.start()
        cluster.create_topic("failover", partitions, 3)
        producer = ProducerProcess(
            [*command, cluster.bootstrap, "failover", str(partitions), *settings],
            os.path.join(cluster.directory, "producer.log"),
        )
        try:
            assert producer.wait_for(partitions, 0, time.monotonic() + GAP_MAX), "the producer did not start"
            # librdkafka has a one-second timer. The fault must not be in phase with it.
            time.sleep(1 + random.random())
            leaders = [cluster.leader("failover", partition) for partition in range(partitions)]
            victim = random.choice(leaders)
            was_controller = cluster.controller() == victim
            began = time.monotonic()
            if fault == "cut":
                cluster.cut_off(victim)
            elif fault == "freeze":
                cluster.nodes[victim].pause()
            else:
                cluster.nodes[victim].kill()
            producer.wait_for(partitions, began + SETTLED, began + GAP_MAX)
            ended = time.monotonic()
        finally:
            producer.stop()
    gaps = [(leader, longest_gap(producer.acknowledged[p], began, ended)) for p, leader in enumerate(leaders)]
    return {
        "gap": max(gap for leader, gap in gaps if leader == victim),
        "others": max((gap for leader, gap in gaps if leader != victim), default=0),
        "failed": len(producer.errors),
        "errors": sorted(set(producer.errors)),
        "was_controller": was_controller,
    }


def trial(fault, client, partitions=3, port_base=PORT_BASE):
    """Runs one trial in a child process, which has its own namespaces if the fault needs them."""
    program, settings = CLIENTS[client]
    arguments = json.dumps([fault, build(program), settings, partitions, port_base])
    done = subprocess.run(
        [*(bridged_cluster.ISOLATED if fault == "cut" else []), sys.executable, __file__, "--measure", arguments],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, f"the trial of {fault} with {client} failed:\n{done.stdout}{done.stderr}"
    return json.loads(done.stdout)


def print_table(results):
    def seconds(gap):
        return f"> {GAP_MAX}" if gap >= GAP_MAX - SETTLED else f"{gap:.1f}"

    print("| Fault of the leader | Client | Median | Worst | Other partitions, worst | Failed records | Trials |")
    print("|---|---|---|---|---|---|---|")
    for (fault, client), trials in results.items():
        gaps = [t["gap"] for t in trials]
        print(
            f"| {FAULTS[fault]} | {client} | {seconds(statistics.median(gaps))} | {seconds(max(gaps))} "
            f"| {seconds(max(t['others'] for t in trials))} | {sum(t['failed'] for t in trials)} | {len(gaps)} |"
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--trials", type=int, default=10, help="trials for each fault and client")
    parser.add_argument(
        "--jobs",
        type=int,
        default=5,
        choices=range(1, JOBS_MAX + 1),
        metavar="N",
        help="clusters that run side by side",
    )
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--clients", nargs="+", choices=CLIENTS, default=list(CLIENTS)[:3])
    parser.add_argument("--partitions", type=int, default=3, help="partitions that the producer writes to")
    parser.add_argument("--measure", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.measure:
        print(json.dumps(measure(*json.loads(options.measure))))
        return
    cells = [(fault, client) for fault in options.faults for client in options.clients]
    for fault, client in cells:
        if reason := missing_prerequisite(fault, client):
            sys.exit(f"Cannot measure {fault} with {client}: {reason}. Select others with --faults and --clients.")
        build(CLIENTS[client][0])
    ports = queue.SimpleQueue()
    for job in range(options.jobs):
        ports.put(PORT_BASE + job * PORTS_PER_JOB)

    def run(cell):
        port_base = ports.get()
        try:
            result = trial(*cell, options.partitions, port_base)
        finally:
            ports.put(port_base)
        print(*cell, json.dumps(result), file=sys.stderr, flush=True)
        return result

    # The cells alternate, so that trials which mostly wait overlap with trials which start processes.
    planned = cells * options.trials
    results = {cell: [] for cell in cells}
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for cell, result in zip(planned, pool.map(run, planned)):
            results[cell].append(result)
    print_table(results)


if __name__ == "__main__":
    main()
