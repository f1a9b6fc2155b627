"""Compares Martlet with the Apache Kafka distribution in KAFKA_HOME: broker CPU, throughput, latency, memory, failover.

The benchmark starts one node of each system, and later three nodes of each system. Kafka first runs the workloads for
the warm-up time, so that the JIT compiler has optimized the broker. The measured runs then alternate between the two
systems, which receive the same requests from the same client.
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


def missing_prerequisite():
    """Returns the reason why the comparison cannot run, or None if it can."""
    return distribution.missing_prerequisite() or client_failover.missing_prerequisite("kill", "java")


class ComparedCluster:
    """A cluster of one of the two systems, with a plaintext listener and a TLS listener on each node."""

    def __init__(self, implementation, nodes):
        self.name = implementation.lower()
        self.cluster = DefaultSettingsCluster(implementation, nodes, port_base=PORT_BASES[implementation], **SETTINGS)
        self.nodes = list(self.cluster.nodes.values())
        self.servers = self.cluster.bootstrap
        certificates = Certificates(os.path.join(self.cluster.directory, "certificates"))
        certificates.make("node")
        tls_addresses = [f"127.0.0.1:{node.port + TLS_PORT_OFFSET}" for node in self.nodes]
        self.tls_endpoint = (",".join(tls_addresses), certificates.properties())
        for node, address in zip(self.nodes, tls_addresses):
            node.jvm_options = JVM_OPTIONS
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
def running_cluster(implementation, nodes):
    side = ComparedCluster(implementation, nodes)
    with side.cluster:
        side.cluster.start()
        yield side


def warm_up(side, loads, seconds, programs):
    """Runs the workloads in turn until `seconds` have passed and every workload has run at least once."""
    began = time.monotonic()
    for count, load in enumerate(itertools.cycle(loads)):
        if count >= len(loads) and time.monotonic() - began >= seconds:
            break
        topic = f"warm-up-{count}"
        with prepared_topic(side, load, topic, programs):
            send(load, side.servers, topic, programs, side.tls_endpoint)
    print(f"{side.name} was warmed up with {count} runs in {time.monotonic() - began:.0f} s", flush=True)


def scaled(load, factor):
    return replace(load, records=max(int(load.records * factor), 1_000))


def compare_workloads(cells, options):
    """Measures `cells`, which all need the same number of nodes, on both systems."""
    report, programs = options.report, options.programs
    loads = [scaled(cell.load, options.kafka_scale) for cell in cells]
    nodes = loads[0].nodes
    with running_cluster(KAFKA, nodes) as kafka, running_cluster(MARTLET, nodes) as martlet:
        warm_up(kafka, loads, options.warm_up, programs)
        # Martlet compiles nothing at run time. One short round creates its internal topics.
        warm_up(martlet, [scaled(load, 0.1) for load in loads], 0, programs)
        for index, (cell, load) in enumerate(zip(cells, loads)):
            runs = {martlet: [], kafka: []}
            for turn in range(options.runs):
                # The order changes in each round, so that neither system always follows the other.
                for side in (martlet, kafka) if turn % 2 == 0 else (kafka, martlet):
                    runs[side].append(measure_on_new_topic(side, load, f"run-{index}-{turn}", programs))
            for side, figures in runs.items():
                report.load(cell, side.name, figures)
            report.ratio(cell.name, runs[martlet], runs[kafka])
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
