"""Measures the peak rate of a Java producer with keyed 1 KiB records over 1,000 partitions with three replicas.

Martlet has its default durability, so it syncs every replica before an acknowledgement. Kafka has its defaults too, so
it does not sync. The clusters run one after the other, so that Kafka's dirty pages and compiler cannot disturb Martlet.
"""

import os
import statistics
from dataclasses import replace

from apache_kafka import KAFKA, MARTLET, running_cluster
from cells import Load
from java_load import JavaLoad
from support.cluster import many_descriptors
from usage import compiler_cpu, cpu

LOAD = Load(partitions=1_000, nodes=3, replication=3, acks="all", keyed=True)
# The default duration of a run, in seconds.
SECONDS = 30
# Martlet compiles nothing at run time. Its warm-up only fills the journal and the write-back queue.
MARTLET_WARM_UP_SECONDS = 10


def measure_system(implementation, name, warm_up_seconds, client, options):
    """Reports the figures of one system, and returns its median rate."""
    rates, costs, compiler_shares = [], [], []
    with running_cluster(implementation, LOAD.nodes) as side:
        side.create("peak", replace(LOAD, durable=implementation == MARTLET))
        client.run("fill", LOAD, side.servers, "peak")
        client.run("peak", LOAD, side.servers, "peak", warm_up_seconds)
        samples = []

        def sample():
            samples.append((sum(map(cpu, side.pids)), sum(map(compiler_cpu, side.pids))))

        for _ in range(options.runs):
            done = client.run("peak", LOAD, side.servers, "peak", options.seconds or SECONDS, on_start=sample)
            sample()
            used, compiling = (now - then for then, now in zip(*samples[-2:]))
            rates.append(done["records"] / done["seconds"])
            costs.append(used * 1e6 / done["records"])
            compiler_shares.append(100 * compiling / used)
    options.report.row(f"{name}: peak rate", rates, "records/s", digits=0)
    options.report.row(f"{name}: broker CPU", costs, "us/record", digits=0)
    if implementation == KAFKA:
        options.report.row(f"{name}: JIT compiler's share", compiler_shares, "% of CPU", digits=1)
    os.sync()
    return statistics.median(rates)


def measure(options):
    # Kafka runs first, so that its warm-up also warms up the client.
    with many_descriptors(), JavaLoad() as client:
        theirs = measure_system(KAFKA, "kafka, not synced", options.warm_up, client, options)
        ours = measure_system(
            MARTLET, "martlet, synced", min(options.warm_up, MARTLET_WARM_UP_SECONDS), client, options
        )
    options.report.row("peak rate: martlet / kafka", ours / theirs, "")


def plan(options):
    """Returns the benchmark as (name, estimated seconds, function)."""
    seconds = 60 + options.warm_up + 2 * options.runs * (options.seconds or SECONDS)
    return [("peak", seconds, lambda: measure(options))]
