"""Measures the peak rate of a Java producer with keyed 1 KiB records over 1,000 partitions with three replicas.

Martlet has its default durability, so it syncs every replica before an acknowledgement. Kafka has its defaults too, so
it does not sync. The clusters run one after the other, so that Kafka's dirty pages and compiler cannot disturb Martlet.
"""

import statistics
from dataclasses import replace

from apache_kafka import KAFKA, MARTLET, running_cluster, warm_up_kafka, window_seconds
from cells import Load
from java_load import JavaLoad
from support.cluster import many_descriptors

LOAD = Load(partitions=1_000, nodes=3, replication=3, acks="all", keyed=True)
# The default duration of a run, in seconds.
SECONDS = 30
# Martlet compiles nothing at run time. Its warm-up only fills the journal and the write-back queue.
MARTLET_WARM_UP_SECONDS = 10
# A long warm-up would fill the disk, so it replaces the topic after this number of records.
TOPIC_RECORDS_MAX = 3_000_000


class PeakTopic:
    """The topic of the benchmark in a running cluster."""

    def __init__(self, side, client):
        self.side, self.client = side, client
        self._create()

    def _create(self):
        self.side.create("peak", replace(LOAD, durable=self.side.cluster.implementation == MARTLET))
        self.client.run("fill", LOAD, self.side.servers, "peak")
        self.records = 0

    def warm_up(self, seconds):
        if self.records > TOPIC_RECORDS_MAX:
            self.side.delete("peak")
            self._create()
        self.records += self.client.run("peak", LOAD, self.side.servers, "peak", seconds)["records"]


def measure_system(implementation, name, client, options):
    """Reports the figures of one system, and returns its median rate."""
    rates, costs, compiler_shares = [], [], []
    with running_cluster(implementation, LOAD.nodes) as side:
        topic = PeakTopic(side, client)
        if implementation == KAFKA:
            warm_up_kafka(side, "peak", lambda: topic.warm_up(window_seconds(options)), options)
        else:
            topic.warm_up(min(window_seconds(options), MARTLET_WARM_UP_SECONDS))
        for _ in range(options.runs):
            done = client.run_metered("peak", LOAD, side, "peak", options.seconds or SECONDS)
            rates.append(done["records"] / done["seconds"])
            costs.append(done["cpu"] * 1e6 / done["records"])
            compiler_shares.append(100 * done["compiler share"])
    options.report.row(f"{name}: peak rate", rates, "records/s", digits=0)
    options.report.row(f"{name}: broker CPU", costs, "us/record", digits=0)
    if implementation == KAFKA:
        options.report.row(f"{name}: JIT compiler's share", compiler_shares, "% of CPU", digits=1)
    return statistics.median(rates)


def measure(options):
    # Kafka runs first, so that its warm-up also warms up the client.
    with many_descriptors(), JavaLoad() as client:
        theirs = measure_system(KAFKA, "kafka, not synced", client, options)
        ours = measure_system(MARTLET, "martlet, synced", client, options)
    options.report.row("peak rate: martlet / kafka", ours / theirs, "")


def plan(options):
    """Returns the benchmark as (name, estimated seconds, function)."""
    seconds = 60 + options.warm_up + 2 * options.runs * (options.seconds or SECONDS)
    return [("peak", seconds, lambda: measure(options))]
