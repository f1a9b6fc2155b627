"""Compares Martlet with the Apache Kafka distribution in KAFKA_HOME: broker CPU, throughput, latency, memory, failover.

The benchmark starts one node of each system, and later three nodes of each system. Both systems receive the same
requests from the same client. Only one cluster runs at a time, because even an idle cluster uses the cores. Kafka first
runs the workloads until its JIT compiler has optimized the broker.
"""

import contextlib
import functools
import itertools
import os
import sys
import time
from dataclasses import replace

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "Interop"))

import distribution  # noqa: E402
from cells import KAFKA_CELLS  # noqa: E402
from loads import measure_on_new_topic, prepared_topic, send  # noqa: E402
from mixed_cluster import KAFKA, MARTLET, DefaultSettingsCluster, wait_until  # noqa: E402
from support.clients import client_failover  # noqa: E402
from support.cluster import PORT_BASE  # noqa: E402
from support.security.certificates import Certificates  # noqa: E402
from usage import CpuMeter  # noqa: E402

# The options with which kafka-server-start.sh starts a broker.
JVM_OPTIONS = [
    "-Xms1G",
    "-Xmx1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
]
# The settings that differ from the defaults on both systems.
SETTINGS = {
    # A consumer must not wait for other group members during a measured run.
    "group.initial.rebalance.delay.ms": 0,
    # The files of a deleted topic must be gone before the next run, so that the kernel does not write them to disk.
    "log.segment.delete.delay.ms": 200,
    "deleted.topic.retention.ms": 0,
    # By default, Kafka removes no files in its first 30 seconds, and the warm-up would be idle for that time.
    "log.initial.task.delay.ms": 1000,
    # Kafka does not sync its internal topics and ignores this setting. A synced workload overrides it on its topic.
    "log.flush.before.ack": "false",
}
# The topic config with which each system syncs every replica to disk before it acknowledges a write.
SYNC_CONFIGS = {MARTLET: {"flush_before_ack": "true"}, KAFKA: {"flush_messages": 1}}
PORT_BASES = {MARTLET: PORT_BASE, KAFKA: PORT_BASE + 10}
TLS_PORT_OFFSET = 50
# A controller limits the partitions that one request creates. A larger topic has a multiple of this number.
PARTITIONS_PER_REQUEST = 1_000
# The estimated seconds of one run of a workload on both systems, and of one failover trial.
RUN_SECONDS, TRIAL_SECONDS = 12, 70
# Kafka is warm when its JIT compiler has used less than this share of the brokers' CPU time during one window.
WARM_COMPILER_SHARE = 0.02
# The minimum duration of a window. The compiler works in bursts, so a shorter window could end the warm-up too early.
WINDOW_SECONDS = 30


def missing_prerequisite():
    """Returns the reason why the comparison cannot run, or None if it can."""
    return distribution.missing_prerequisite() or client_failover.missing_prerequisite("kill", "java")


class ComparedCluster:
    """A cluster of one of the two systems, with a plaintext listener and a TLS listener on each node."""

    def __init__(self, implementation, nodes, port_base=None, **settings):
        self.name = implementation.lower()
        settings = SETTINGS | settings
        port_base = port_base or PORT_BASES[implementation]
        self.cluster = DefaultSettingsCluster(implementation, nodes, port_base=port_base, **settings)
        self.nodes = list(self.cluster.nodes.values())
        self.servers = self.cluster.bootstrap
        certificates = Certificates(os.path.join(self.cluster.directory, "certificates"))
        certificates.make("node")
        tls_addresses = [f"127.0.0.1:{node.port + TLS_PORT_OFFSET}" for node in self.nodes]
        self.tls_endpoint = (",".join(tls_addresses), certificates.properties())
        for node, address in zip(self.nodes, tls_addresses):
            # The JVM must keep its idle compiler threads, because the CPU time of a thread that has ended is unknown.
            node.jvm_options = [*JVM_OPTIONS, "-XX:-UseDynamicNumberOfCompilerThreads"]
            listeners = f"{node.properties['listeners']},SSL://{address}"
            node.write_config(
                listeners=listeners,
                advertised_listeners=listeners,
                listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
                **certificates.node("node"),
            )

    @property
    def pids(self):
        return [node.process.pid for node in self.nodes]

    def create(self, topic, load):
        configs = SYNC_CONFIGS[self.cluster.implementation] if load.durable else {}
        self.cluster.create_topic(topic, min(load.partitions, PARTITIONS_PER_REQUEST), **configs)
        for count in range(2 * PARTITIONS_PER_REQUEST, load.partitions + 1, PARTITIONS_PER_REQUEST):
            self.cluster.tool("topics", "--alter", "--topic", topic, "--partitions", str(count))
        wait_until(
            f"all partitions of {topic}",
            lambda: all(
                sum(name == topic and partition.leader > 0 for name, partition in self.cluster.partitions(node))
                == load.partitions
                for node in self.nodes
            ),
        )

    def make_durable(self, topic):
        """Lets an existing topic sync every replica before an acknowledgement."""
        ((name, value),) = SYNC_CONFIGS[self.cluster.implementation].items()
        self.cluster.tool("configs", "--alter", "--topic", topic, "--add-config", f"{name.replace('_', '.')}={value}")

    def delete(self, topic):
        """Deletes the topic, and waits until its files are gone, so that their removal cannot disturb a run."""
        self.cluster.tool("topics", "--delete", "--topic", topic)
        directories = [directory for node in self.nodes for directory in node.log_dirs]
        wait_until(
            f"{self.name} to remove the files of {topic}",
            lambda: not any(name.startswith(f"{topic}-") for path in directories for name in os.listdir(path)),
        )


@contextlib.contextmanager
def running_cluster(implementation, nodes, **settings):
    side = ComparedCluster(implementation, nodes, **settings)
    with side.cluster:
        side.cluster.start()
        yield side
    # The kernel must not write this cluster's dirty pages during the next measurement.
    os.sync()


def window_seconds(options):
    return max(min(WINDOW_SECONDS, options.warm_up), 1)


def warm_up_kafka(side, name, run_round, options):
    """Calls `run_round` until Kafka is warm. No window begins after the time limit `options.warm_up`.

    A round runs every workload of the measurement `name` once, and a window consists of whole rounds.
    """
    began = time.monotonic()
    while True:
        meter, window_end = CpuMeter(side.pids), time.monotonic() + window_seconds(options)
        while time.monotonic() < window_end:
            run_round()
        (_, share), seconds = meter.read(), time.monotonic() - began
        print(f"{name}: after {seconds:.0f} s of warm-up, Kafka's JIT compiler uses {share:.1%} of its CPU", flush=True)
        if share < WARM_COMPILER_SHARE:
            return
        if seconds >= options.warm_up:
            options.report.warn(
                f"Kafka is NOT WARM in '{name}', so the comparison favours Martlet. The warm-up reached its limit of "
                f"{options.warm_up} s while the JIT compiler still used {share:.1%} of Kafka's CPU time, which is not "
                f"below {WARM_COMPILER_SHARE:.0%}. Raise WARM_UP, and omit QUICK."
            )
            return


def run_unmeasured(side, loads, programs):
    for index, load in enumerate(loads):
        topic = f"warm-up-{index}"
        with prepared_topic(side, load, topic, programs):
            send(load, side.servers, topic, programs, side.tls_endpoint)


def scaled(load, factor):
    return replace(load, records=max(int(load.records * factor), 1_000))


def measure_workloads(implementation, loads, options):
    """Measures `loads` on a new cluster of one system, and returns the figures of the runs of each load."""
    programs, nodes = options.programs, loads[0].nodes
    with running_cluster(implementation, nodes) as side:
        if implementation == KAFKA:
            warm_up_kafka(side, f"nodes: {nodes}", lambda: run_unmeasured(side, loads, programs), options)
        else:
            # Martlet compiles nothing at run time. One short round creates its internal topics.
            run_unmeasured(side, [scaled(load, 0.1) for load in loads], programs)
        return [
            [measure_on_new_topic(side, load, f"run-{index}-{turn}", programs) for turn in range(options.runs)]
            for index, load in enumerate(loads)
        ]


def compare_workloads(cells, options):
    """Measures `cells`, which all need the same number of nodes, on both systems."""
    report, nodes = options.report, cells[0].load.nodes
    loads = [scaled(cell.load, options.kafka_scale) for cell in cells]
    # Martlet runs directly after Kafka's measured runs, so that the machine's speed has little time to change.
    kafka, martlet = (measure_workloads(implementation, loads, options) for implementation in (KAFKA, MARTLET))
    for cell, ours, theirs in zip(cells, martlet, kafka):
        report.load(cell, "martlet", ours)
        report.load(cell, "kafka", theirs)
        report.ratio(cell.name, ours, theirs)
    report.row(f"load average after the workloads, nodes: {nodes}", os.getloadavg()[0], "")


def compare_failover(options):
    """Measures failover on both systems with their default settings. Three clusters run side by side."""
    series = list(itertools.product((MARTLET, KAFKA), client_failover.KAFKA_FAULTS))
    results = client_failover.run_all_series(series, client_failover.KAFKA_CLIENTS, options.trials, jobs=3)
    for (fault, client, implementation), trials in results.items():
        name = f"{client_failover.FAULTS[fault]}, {client}: {implementation}"
        options.report.row(name, [trial["gap"] for trial in trials], "s", trials=trials)
    options.report.row("five-minute load average after the failovers", os.getloadavg()[1], "")
    print()
    client_failover.print_table(results)


def plan(options):
    """Returns the parts of the comparison as (name, estimated seconds, function)."""
    selected = [cell for cell in KAFKA_CELLS if options.cell in cell.name]
    tasks = []
    for nodes in sorted({cell.load.nodes for cell in selected}):
        cells = [cell for cell in selected if cell.load.nodes == nodes]
        seconds = options.warm_up + RUN_SECONDS * options.runs * len(cells)
        tasks.append((f"Kafka, nodes: {nodes}", seconds, functools.partial(compare_workloads, cells, options)))
    if options.trials and not options.cell:
        tasks.append(("Kafka, failover", TRIAL_SECONDS * options.trials, functools.partial(compare_failover, options)))
    return tasks
