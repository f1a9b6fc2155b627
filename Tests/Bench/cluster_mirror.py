"""Compares a cluster mirror with Apache Kafka's MirrorMaker 2, on a link with 50 ms of delay in each direction.

usage: cluster_mirror.py [SECONDS [WARM_UP_SECONDS [Kafka|Martlet]]]

Both copy a steady load from the same source, one after the other, into a Martlet cluster. The source is the Kafka
distribution in KAFKA_HOME, unless the last argument is Martlet. The CPU time includes both clusters and MirrorMaker's
worker, and therefore also the source's work for the producer. It excludes the proxy that delays the link,
and the JIT compilers, whose work ends in a long-running JVM.
"""

import contextlib
import os
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "Integration")]

from confluent_kafka import Consumer, TopicPartition  # noqa: E402

import usage  # noqa: E402
from apache_kafka import JVM_OPTIONS, distribution  # noqa: E402
from mixed_cluster import KAFKA, MARTLET, DefaultSettingsCluster, wait_until, write_properties  # noqa: E402
from programs import build  # noqa: E402
from report import Report  # noqa: E402
from support.cluster import PORT_BASE  # noqa: E402
from support.connect.mirror_maker import REPLICATED  # noqa: E402
from support.storage.mirrors import Mirror  # noqa: E402
from support.tcp_proxy import LatencyProxy  # noqa: E402

DELAY_SECONDS, RECORD_BYTES, RATE, PARTITIONS = 0.05, 1024, 10_000, 6
# The source's listener for the link, and the proxy's port, which that listener advertises.
LINK_PORT, PROXY_PORT = PORT_BASE + 50, PORT_BASE + 51
LINK = f"127.0.0.1:{PROXY_PORT}"
# The time limit of each wait. MirrorMaker needs minutes to start on a slow machine.
WAIT_SECONDS = 900


def cpu_without_compiler(process):
    return usage.cpu(process.pid) - usage.compiler_cpu(process.pid)


class Benchmark:
    def __init__(self, source, destination, directory):
        self.source, self.destination, self.directory = source, destination, directory
        self.client = build(directory, "client", "client.c", "-lrdkafka", "-lpthread")
        self.observer = Consumer({**destination.client, "group.id": "observer"})

    def copied(self, topic):
        """Returns the number of records in the destination's topic."""
        partitions = (TopicPartition(topic, index) for index in range(PARTITIONS))
        return sum(self.observer.get_watermark_offsets(partition, timeout=30)[1] for partition in partitions)

    def load(self, topic, seconds):
        settings = [f"topic={topic}", f"records={RATE * seconds}", f"size={RECORD_BYTES}", f"rate={RATE}"]
        command = [self.client, "produce", *settings, f"bootstrap.servers={self.source.bootstrap}"]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL)

    def cpu_per_gigabyte(self, topic, copy, seconds, worker=None):
        """Writes to `topic`, waits until `copy` has all records, and returns the CPU seconds per GB of each process."""
        processes = [self.source.nodes[1].process, self.destination.nodes[1].process, *([worker] if worker else [])]

        def wait(what, condition):
            def is_done():
                assert all(process.poll() is None for process in processes), f"A process exited before {what} arrived."
                return condition()

            wait_until(what, is_done, WAIT_SECONDS)

        wait(f"the topic {copy}", lambda: sum(name == copy for name, _ in self.destination.partitions()) == PARTITIONS)
        end = self.copied(copy) + RATE * seconds
        before = [cpu_without_compiler(process) for process in processes]
        assert self.load(topic, seconds).wait() == 0, "the load failed"
        wait(f"the records of {copy}", lambda: self.copied(copy) >= end)
        gigabytes = RATE * seconds * RECORD_BYTES / 1e9
        return [(cpu_without_compiler(process) - start) / gigabytes for process, start in zip(processes, before)]

    def measure_mirror(self, seconds, warm_up):
        """Returns the CPU seconds per GB, and samples of the cut's age in seconds."""
        self.source.create_topic("mirrored", PARTITIONS)
        mirror = Mirror(self.source, self.destination)
        # The mirror runs with its default settings.
        write_properties(mirror.file, {"bootstrap.servers": LINK})
        mirror.create().tool("--start", "--topics", "mirrored")
        self.cpu_per_gigabyte("mirrored", "mirrored", warm_up)
        cpu = self.cpu_per_gigabyte("mirrored", "mirrored", seconds)
        # The samples have their own load, so that they do not add to the CPU time.
        ages = []
        with self.load("mirrored", seconds) as load:
            while load.poll() is None:
                ages.append(mirror.describe()["cutAgeMs"] / 1000)
                time.sleep(0.1)
        assert load.returncode == 0, "the load failed"
        mirror.tool("--stop", "--topics", "mirrored")
        return cpu, ages

    def measure_mirror_maker(self, seconds, warm_up):
        """Returns the CPU seconds per GB. The worker runs at the destination's site, with its default settings."""
        self.source.create_topic("copied", PARTITIONS)
        settings = {
            "clusters": "A, B",
            "A.bootstrap.servers": LINK,
            "B.bootstrap.servers": self.destination.bootstrap,
            "A->B.enabled": "true",
            "topics": "copied",
            "replication.factor": 1,
            # With the default of ten minutes, MirrorMaker would not repeat a first attempt that has timed out.
            "refresh.topics.interval.seconds": 60,
            "B.plugin.discovery": "service_load",
            **{f"{topic}.replication.factor": 1 for topic in REPLICATED},
        }
        file = write_properties(os.path.join(self.directory, "mm2.properties"), settings)
        main_class = distribution.main_class("connect-mirror-maker")
        java, *arguments = distribution.java(main_class, default_flags=True, log_level="WARN")
        with subprocess.Popen(
            [java, *JVM_OPTIONS, *arguments, file, "--clusters", "B"], stdout=subprocess.DEVNULL
        ) as worker:
            try:
                self.cpu_per_gigabyte("copied", "A.copied", warm_up, worker)
                return self.cpu_per_gigabyte("copied", "A.copied", seconds, worker)
            finally:
                worker.kill()


def measure(table, seconds=40, warm_up=100, source_implementation=KAFKA):
    source = DefaultSettingsCluster(source_implementation, 1)
    node = source.nodes[1]
    node.jvm_options = JVM_OPTIONS
    node.write_config(
        listeners=f"{node.properties['listeners']},LINK://127.0.0.1:{LINK_PORT}",
        advertised_listeners=f"{node.properties['listeners']},LINK://{LINK}",
        listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LINK:PLAINTEXT",
    )
    with contextlib.ExitStack() as stack:
        stack.callback(LatencyProxy({PROXY_PORT: LINK_PORT}, DELAY_SECONDS).stop)
        destination = DefaultSettingsCluster(MARTLET, 1, port_base=PORT_BASE + 10)
        clusters = [stack.enter_context(cluster).start() for cluster in (source, destination)]
        benchmark = Benchmark(*clusters, stack.enter_context(tempfile.TemporaryDirectory(prefix="martlet-bench-")))
        stack.callback(benchmark.observer.close)
        # The mirror runs first, so MirrorMaker has the source whose JIT compiler has had more time.
        mirror, ages = benchmark.measure_mirror(seconds, warm_up)
        mirror_maker = benchmark.measure_mirror_maker(seconds, warm_up)
    for name, figures in (("mirror", mirror), ("MirrorMaker 2", mirror_maker)):
        for process, figure in zip(("source", "destination", "worker"), figures):
            table.row(f"{name}: CPU of the {process}", figure, "s/GB")
    table.row("mirror: CPU per GB, against MirrorMaker 2", sum(mirror) / sum(mirror_maker), "x", "<= 0.5")
    table.row(f"mirror: age of the cut at {RATE:,} records/s", ages, "s", "<= 5")


if __name__ == "__main__":
    if reason := distribution.missing_prerequisite():
        sys.exit(f"The comparison with MirrorMaker 2 did not run: {reason}.")
    measure(Report(), *map(int, sys.argv[1:3]), *sys.argv[3:4])
