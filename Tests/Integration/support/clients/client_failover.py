"""Measures failover as real producers experience it: the longest gap between acknowledgements of the failed leader's partition.

Each fault has its own three-node cluster, and the clusters run side by side. A trial starts one producer per client,
and then kills, freezes, shuts down or cuts off a leader. The node rejoins the cluster before the next trial. If
KAFKA_HOME is set, the same trials also run against Apache Kafka. `make failover-bench` prints the table that
docs/performance.md publishes.

The producers in Programs/Producers take the arguments BOOTSTRAP TOPIC PARTITIONS [SETTING=VALUE ...]. They send one
record to each partition every 20 ms and print "PARTITION ok" or "PARTITION ERROR" for each result.
"""

import argparse
import atexit
import collections
import concurrent.futures
import contextlib
import functools
import json
import os
import queue
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from confluent_kafka.admin import AdminClient

from support import ROOT, TEST_PROGRAMS

sys.path.append(os.path.join(ROOT, "Tests", "Interop"))

import distribution  # noqa: E402
from mixed_cluster import KAFKA, MARTLET, DefaultSettingsCluster, wait_until  # noqa: E402
from support import bridged_cluster  # noqa: E402
from support.checker import longest_gap  # noqa: E402
from support.clients import java_client  # noqa: E402
from support.cluster import PORT_BASE, Cluster  # noqa: E402

PRODUCERS = os.path.join(TEST_PROGRAMS, "Producers")
GO_PATH = "/usr/share/gocode"
FAULTS = {"kill": "kill -9", "freeze": "SIGSTOP", "shutdown": "controlled shutdown", "cut": "cut off from its peers"}
# The faults that also run against Kafka. Only Martlet nodes can run in the network namespaces that "cut" needs.
# The slowest fault is first, so that its trials start first.
KAFKA_FAULTS = ("freeze", "kill", "shutdown")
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
# The default clients of a comparison with Kafka.
KAFKA_CLIENTS = ("librdkafka", "java")
# A cluster uses three ports in each of three blocks of a hundred.
PORTS_PER_JOB = 3
JOBS_MAX = 30
# A leader that is cut off still acknowledges acks=1 for a moment. Only acknowledgements after this time prove recovery.
SETTLED = 3.5
# A trial ends after this many seconds without recovery.
GAP_MAX = 90
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
# The child processes that run a series of trials. An interrupted benchmark terminates them.
RUNNING_SERIES = set()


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


def make_cluster(implementation, fault, port_base):
    if implementation == KAFKA:
        cluster = DefaultSettingsCluster(KAFKA, port_base=port_base)
        for node in cluster.nodes.values():
            # Each JVM restarts often and handles little load, so it starts quickly and has Kafka's default heap limit.
            node.jvm_options = [*distribution.JVM_OPTIONS, "-Xmx1G"]
        return cluster
    return (bridged_cluster.BridgedCluster if fault == "cut" else Cluster)(port_base=port_base)


def inject_fault(cluster, fault, victim):
    node = cluster.nodes[victim]
    if fault == "cut":
        cluster.cut_off(victim)
    else:
        {"kill": node.kill, "freeze": node.pause, "shutdown": node.terminate}[fault]()


def revert_fault(cluster, fault, victim, topic):
    """Brings the failed node back, and waits until the node has rejoined every ISR of `topic`."""
    node = cluster.nodes[victim]
    if fault == "cut":
        cluster.reconnect(victim)
    elif fault == "freeze":
        node.resume()
    else:
        node.start()
    node.wait_ready()
    # The failed node may still have its old metadata, in which it is in sync.
    survivor = next(number for number in cluster.nodes if number != victim)
    admin = AdminClient({"bootstrap.servers": f"{cluster.host(survivor)}:{cluster.port(survivor)}", "log_level": 0})

    def is_in_sync():
        partitions = admin.list_topics(topic, timeout=10).topics[topic].partitions.values()
        return all(len(partition.isrs) == cluster.size for partition in partitions)

    wait_until(f"node {victim} to rejoin the ISRs of {topic}", is_in_sync)


def run_trial(cluster, fault, commands, topic, partitions, prefers_controller):
    """Fails one leader of a new topic. Returns the number of the failed node and the result of each client.

    `commands` maps each client to its command and its settings. `prefers_controller` selects whether the failed leader
    is also the active controller, if the topic has such a leader.
    """
    cluster.create_topic(topic, partitions)
    with contextlib.ExitStack() as running:
        producers = {}
        for client, (command, settings) in commands.items():
            producers[client] = ProducerProcess(
                [*command, cluster.bootstrap, topic, str(partitions), *settings],
                os.path.join(cluster.directory, f"{client}.log"),
            )
            running.callback(producers[client].stop)
        for client, producer in producers.items():
            assert producer.wait_for(partitions, 0, time.monotonic() + GAP_MAX), f"{client} did not start"
        # librdkafka has a one-second timer. The fault must not be in phase with it.
        time.sleep(1 + random.random())
        leaders = [cluster.leader(topic, partition) for partition in range(partitions)]
        controller = cluster.controller()
        victim = random.choice([node for node in leaders if (node == controller) == prefers_controller] or leaders)
        began = time.monotonic()
        inject_fault(cluster, fault, victim)
        # A controlled shutdown may take longer than SETTLED.
        settled = max(began + SETTLED, time.monotonic())
        for producer in producers.values():
            producer.wait_for(partitions, settled, began + GAP_MAX)
        ended = time.monotonic()
    results = {}
    for client, producer in producers.items():
        gaps = [(leader, longest_gap(producer.acknowledged[p], began, ended)) for p, leader in enumerate(leaders)]
        results[client] = {
            "gap": max(gap for leader, gap in gaps if leader == victim),
            "others": max((gap for leader, gap in gaps if leader != victim), default=0),
            "failed": len(producer.errors),
            "errors": sorted(set(producer.errors)),
            "was_controller": victim == controller,
        }
    return victim, results


def measure(implementation, fault, commands, trials, partitions, port_base):
    """Runs the trials of one fault on one cluster in this process. Prints one line of JSON after each trial."""

    def exit_once(number, _):
        # A second signal must not interrupt the cleanup, which kills the nodes.
        for name in STOP_SIGNALS:
            signal.signal(name, signal.SIG_IGN)
        sys.exit(128 + number)

    for name in STOP_SIGNALS:
        signal.signal(name, exit_once)
    # The active controller fails in every third trial. Only a single trial selects its leader at random, so that
    # two series of trials are comparable.
    first_controller_trial = random.randrange(3) if trials == 1 else 1
    results = sys.stdout
    with contextlib.redirect_stdout(sys.stderr), make_cluster(implementation, fault, port_base) as cluster:
        cluster.start()
        for index in range(trials):
            topic = f"failover-{index}"
            victim, found = run_trial(cluster, fault, commands, topic, partitions, index % 3 == first_controller_trial)
            print(json.dumps(found), file=results, flush=True)
            if index + 1 < trials:
                revert_fault(cluster, fault, victim, topic)


def run_series(implementation, fault, clients, trials, partitions=3, port_base=PORT_BASE):
    """Runs `measure` in a child process, which has its own namespaces if the fault needs them.

    Yields the result of each client after each trial.
    """
    commands = {client: (build(CLIENTS[client][0]), CLIENTS[client][1]) for client in clients}
    arguments = json.dumps([implementation, fault, commands, trials, partitions, port_base])
    command = [*(bridged_cluster.ISOLATED if fault == "cut" else []), sys.executable, __file__, "--measure", arguments]
    environment = {**os.environ, "PYTHONPATH": os.path.join(ROOT, "Tests", "Integration")}
    with tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True, env=environment) as process:
            RUNNING_SERIES.add(process)
            try:
                yield from map(json.loads, process.stdout)
                process.wait()
            finally:
                RUNNING_SERIES.remove(process)
                process.terminate()
        errors.seek(0)
        assert process.returncode == 0, f"the trials of {fault} with {implementation} failed:\n{errors.read()}"


def trial(fault, client):
    """Runs one trial with one client against Martlet, and returns the result."""
    (results,) = run_series(MARTLET, fault, [client], 1)
    return results[client]


def run_all_series(series, clients, trials, jobs, partitions=3):
    """Runs the trials of each (implementation, fault) in `series`, on at most `jobs` clusters at a time.

    Returns the list of results for each (fault, client, implementation). Each trial is also printed to standard error
    when it ends, so that an interrupted run keeps its results.
    """
    for client in clients:
        build(CLIENTS[client][0])
    ports = queue.SimpleQueue()
    for job in range(jobs):
        ports.put(PORT_BASE + job * PORTS_PER_JOB)

    def run(implementation, fault):
        port_base = ports.get()
        finished = []
        try:
            for results in run_series(implementation, fault, clients, trials, partitions, port_base):
                progress = f"{time.strftime('%H:%M:%S')} {implementation} {fault} {json.dumps(results)}\n"
                print(progress, end="", file=sys.stderr, flush=True)
                finished.append(results)
        finally:
            ports.put(port_base)
        return finished

    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        futures = {pair: pool.submit(run, *pair) for pair in series}
        concurrent.futures.wait(futures.values())
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in list(RUNNING_SERIES):
            process.terminate()
    return {
        (fault, client, implementation): [results[client] for results in futures[implementation, fault].result()]
        for fault in FAULTS
        for client in clients
        for implementation in (MARTLET, KAFKA)
        if (implementation, fault) in futures
    }


def print_table(results):
    def seconds(gap):
        return f"> {GAP_MAX}" if gap >= GAP_MAX - SETTLED else f"{gap:.1f}"

    print(
        "| Fault of the leader | Client | Broker | Median | Worst | Other partitions, worst | Failed records | Trials |"
    )
    print("|---|---|---|---|---|---|---|---|")
    for (fault, client, implementation), trials in results.items():
        gaps = [t["gap"] for t in trials]
        print(
            f"| {FAULTS[fault]} | {client} | {implementation} "
            f"| {seconds(statistics.median(gaps))} | {seconds(max(gaps))} "
            f"| {seconds(max(t['others'] for t in trials))} | {sum(t['failed'] for t in trials)} | {len(gaps)} |"
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--trials", type=int, default=10, help="trials for each fault")
    parser.add_argument(
        "--jobs",
        type=int,
        default=len(FAULTS) + len(KAFKA_FAULTS),
        choices=range(1, JOBS_MAX + 1),
        metavar="N",
        help="clusters that run side by side",
    )
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument(
        "--clients",
        nargs="+",
        choices=CLIENTS,
        help="default: librdkafka, java and sarama, or only librdkafka and java if KAFKA_HOME is set",
    )
    parser.add_argument("--partitions", type=int, default=3, help="partitions that the producer writes to")
    parser.add_argument("--measure", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.measure:
        measure(*json.loads(options.measure))
        return
    # Turn SIGTERM into a normal exit, so that cleanup stops the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    series = [(MARTLET, fault) for fault in options.faults]
    if distribution.HOME:
        if reason := distribution.missing_prerequisite():
            sys.exit(f"Cannot measure Apache Kafka: {reason}. Set KAFKA_HOME to a Kafka 4.x distribution, or unset it.")
        series += [(KAFKA, fault) for fault in options.faults if fault in KAFKA_FAULTS]
    clients = options.clients or (KAFKA_CLIENTS if distribution.HOME else list(CLIENTS)[:3])
    for fault in options.faults:
        for client in clients:
            if reason := missing_prerequisite(fault, client):
                sys.exit(f"Cannot measure {fault} with {client}: {reason}. Select others with --faults and --clients.")
    print_table(run_all_series(series, clients, options.trials, options.jobs, options.partitions))


if __name__ == "__main__":
    main()
