"""Measures latency with the workload shapes of the OpenMessaging benchmark, at rates that fit a small machine.

Three nodes replicate keyed 1 KiB records with acks=all and linger.ms=1. Each node has its own loop-mounted file system.
Each shape runs on Martlet with and without syncs. If KAFKA_HOME is set, it also runs on Apache Kafka with its defaults
and with flush.messages=1. All latencies count from a record's scheduled send time.
Like the OpenMessaging benchmark, the shapes with a fixed rate use Kafka's Java client. The exception is the shape after
a bulk load, which uses librdkafka to send each record in its own request.
"""

import contextlib
import functools
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import NamedTuple

from apache_kafka import KAFKA, MARTLET, ComparedCluster, distribution, warm_up_kafka, window_seconds
from cells import Load
from java_load import JavaLoad
from loads import evict, send
from support.cluster import many_descriptors
from support.storage.small_disk import SKIP_REASON, SmallDisk
from usage import cpu, prefault_memory

WRITE_LIMIT_FILE = "/sys/fs/cgroup/blkio/blkio.throttle.write_iops_device"
DISK_MEBIBYTES = 8_192
BASE = Load(
    way="echo", client="java", partitions=100, nodes=3, replication=3, acks="all", linger=1, rate=2_000, keyed=True
)
# The workload that writes and reads a backlog.
BACKLOG = replace(BASE, way="produce", client="librdkafka", rate=0)
# Martlet's producer combines the partitions in one request, as the Java producer does, but needs less CPU time.
PEAK = replace(BASE, way="produce", client="martlet", rate=0)
# The workload that leaves many dirty pages in a topic without syncs, and the workload that directly follows it.
BULK = replace(PEAK, keyed=False, linger=5)
SINGLE_RECORDS = replace(BASE, way="produce", client="librdkafka", linger=0)
# The number of records that a workload without a rate sends for each second of the requested duration.
PEAK_RECORDS_PER_SECOND = 50_000
# A bulk load has at most this number of records, so that the runs of a shape fit on the disks.
BULK_RECORDS_MAX = 500_000
# The name of each system's configuration without and with syncs.
SYSTEMS = {MARTLET: ("martlet, not synced", "martlet"), KAFKA: ("kafka", "kafka, flush.messages=1")}
# The estimated seconds in which a topic is created, prepared and deleted.
SETUP_SECONDS = 10
# The default duration of a run, in seconds.
SECONDS = 10
WARM_UP_RATE = 5_000


@dataclass(frozen=True)
class Disk:
    file_system: str
    # The limit on the writes per second of each node's disk, or 0 for no limit.
    write_limit: int = 0

    @property
    def name(self):
        return f"{self.file_system}, " + (f"{self.write_limit:,} writes/s" if self.write_limit else "no limit")

    def missing_prerequisite(self):
        """Returns the reason why this disk cannot be created, or None if it can."""
        if not shutil.which(f"mkfs.{self.file_system}"):
            return f"mkfs.{self.file_system} is not installed"
        if self.write_limit and not os.path.exists(WRITE_LIMIT_FILE):
            return "the limit on writes needs the blkio controller of cgroup v1"
        return SKIP_REASON


class Shape(NamedTuple):
    # The parameter that differs from BASE, and its value.
    axis: str
    value: int
    load: Load
    # The number of records that a second consumer reads from disk while the load runs.
    backlog: int = 0
    # Whether a bulk load writes to the topic directly before each run.
    follows_bulk_load: bool = False
    # The topic without syncs that receives the bulk load instead. The runs with and without syncs then meet the same
    # dirty pages.
    bulk_topic: str | None = None

    @property
    def name(self):
        return f"{self.value:,} {self.axis.removesuffix('s') if self.value == 1 else self.axis}"

    def at_rate(self, rate):
        """Returns this shape at `rate` records per second. A shape that measures a rate keeps its own rate."""
        if not rate or not self.load.rate or self.axis == "records/s":
            return self
        return self._replace(load=replace(self.load, rate=rate))


# An ordinary cloud volume allows 3,000 writes per second.
DISKS = [Disk(file_system, limit) for file_system in ("ext4", "xfs") for limit in (0, 3_000)]
SHAPES = [
    *(Shape("partitions", count, replace(BASE, partitions=count)) for count in (1, 6, 100, 1_000, 10_000)),
    *(Shape("busy partitions", count, replace(BASE, partitions=count, rate=5_000)) for count in (6, 100, 1_000)),
    *(
        Shape("partitions after a bulk load", count, replace(SINGLE_RECORDS, partitions=count), follows_bulk_load=True)
        for count in (6, 100, 1_000)
    ),
    *(
        Shape(
            "partitions after an unsynced bulk load",
            count,
            replace(SINGLE_RECORDS, partitions=count),
            follows_bulk_load=True,
            bulk_topic="bulk",
        )
        for count in (6, 100, 1_000)
    ),
    *(Shape("producers", count, replace(BASE, clients=count)) for count in (1, 10, 100)),
    *(Shape("records/s", rate, replace(BASE, rate=rate, clients=4)) for rate in (1_000, 5_000, 10_000, 20_000)),
    *(Shape("partitions at the peak rate", count, replace(PEAK, partitions=count)) for count in (6, 100, 1_000)),
    Shape("MB of cold backlog", 512, replace(BASE, partitions=16), backlog=500_000),
]


class ClusterOnDisks:
    """A running cluster of one system whose log directories are on disks of one kind."""

    def __init__(self, stack, implementation, disk):
        self.disk = disk
        self.side = ComparedCluster(implementation, BASE.nodes)
        stack.enter_context(self.side.cluster)
        images = os.path.join(self.side.cluster.directory, "images")
        os.mkdir(images)
        if disk.write_limit:
            # The images are in memory, so that the limit is the only delay.
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100%", "none", images], check=True)
            stack.callback(subprocess.run, ["umount", "-l", images], check=False)
        self.mounts = []
        for node in self.side.nodes:
            image = os.path.join(images, str(node.number))
            self.mounts.append(SmallDisk(node.log_dirs[0], DISK_MEBIBYTES, disk.file_system, image))
            stack.callback(self.mounts[-1].unmount)
            # Kafka does not start if a log directory contains a directory that is not a log.
            shutil.rmtree(os.path.join(node.log_dirs[0], "lost+found"), ignore_errors=True)
        self.side.cluster.start()

    @contextlib.contextmanager
    def write_limit(self):
        """Limits the writes of the disks. Topics are created, filled and deleted without the limit."""
        self._set_write_limit(self.disk.write_limit)
        try:
            yield
        finally:
            self._set_write_limit(0)

    def _set_write_limit(self, limit):
        for mount in self.mounts if self.disk.write_limit else []:
            device = os.stat(mount.directory).st_dev
            with open(WRITE_LIMIT_FILE, "w") as file:
                file.write(f"{os.major(device)}:{os.minor(device)} {limit}")

    def settle(self):
        """Writes the dirty data of the preparation, so that it does not disturb the measurement."""
        subprocess.run(["sync", "--file-system", *(mount.directory for mount in self.mounts)], check=True)

    def usage(self):
        """Returns the CPU seconds of all brokers, and the bytes that all disks have written."""
        written = 0
        for mount in self.mounts:
            device = os.stat(mount.directory).st_dev
            with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat") as file:
                written += int(file.read().split()[6]) * 512
        return sum(map(cpu, self.side.pids)), written

    def evict(self, topic):
        """Evicts the topic's files and the disks' images from the page cache."""
        evict([mount.directory for mount in self.mounts], topic)
        for mount in self.mounts:
            with open(mount.image, "rb") as image:
                os.posix_fadvise(image.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def measure_run(cluster, shape, topic, client, options):
    """Runs one shape once, and returns its figures."""
    servers, programs, seconds = cluster.side.servers, options.programs, options.seconds or SECONDS
    load = replace(shape.load, records=(shape.load.rate or PEAK_RECORDS_PER_SECOND) * seconds)
    reader = replace(BACKLOG, way="fetch", records=shape.backlog)
    cluster.settle()
    if shape.backlog:
        cluster.evict(topic)
    if shape.follows_bulk_load:
        bulk = replace(BULK, records=min(PEAK_RECORDS_PER_SECOND * seconds, BULK_RECORDS_MAX))
        send(bulk, servers, shape.bulk_topic or topic, programs)
    if not load.rate:
        prefault_memory(load.volume * load.replication)
    before = reading = None
    with cluster.write_limit(), ThreadPoolExecutor(1) as thread:

        def start():
            nonlocal before, reading
            before = cluster.usage()
            reading = thread.submit(send, reader, servers, topic, programs) if shape.backlog else None

        if load.client == "java":
            done = client.run("echo", load, servers, topic, seconds, on_start=start)
        else:
            start()
            done = send(load, servers, topic, programs)
        figures = {"records/s": load.records / done["seconds"]}
        used, written = (now - then for now, then in zip(cluster.usage(), before))
        figures |= {"us/record": used * 1e6 / load.records, "written": written / 1e9 / load.volume}
        if reading:
            figures["read MB/s"] = reader.volume * 1e3 / reading.result()["seconds"]
    # At the peak rate, latency only shows the length of the producer's queue.
    if load.rate:
        figures |= {f"ack p{name}": ms for name, ms in done["publish_percentiles"].items()}
        figures["sustained"] = figures["records/s"] / load.rate
    if load.way == "echo":
        figures |= {f"e2e p{name}": ms for name, ms in done["percentiles"].items()}
    return figures


def measure_shape(cluster, shape, topic, client, options):
    """Measures one shape on a new topic, first without syncs and then with syncs."""
    side, disk = cluster.side, cluster.disk
    side.create(topic, shape.load)
    if shape.bulk_topic:
        side.create(shape.bulk_topic, shape.load)
    if shape.backlog:
        send(replace(BACKLOG, records=shape.backlog), side.servers, topic, options.programs)
    for is_durable, system in zip((False, True), SYSTEMS[side.cluster.implementation]):
        if is_durable:
            side.make_durable(topic)
            cluster.settle()
        # A log's first write and its first sync create files, which a long-running broker has already done.
        client.run("fill", BASE, side.servers, topic)
        runs = [measure_run(cluster, shape, topic, client, options) for _ in range(options.runs)]
        options.report.latencies(f"{disk.name}: {shape.name}", system, runs, point=(disk.name, shape.axis, shape.value))


def warm_up(side, client, options):
    """Runs a workload, so that the JIT compilers of the brokers and of the client optimize their code."""

    def run_round():
        # Each round has a new topic, so that a long warm-up does not fill the disks.
        side.create("warm-up", BASE)
        client.run("echo", replace(BASE, rate=WARM_UP_RATE), side.servers, "warm-up", window_seconds(options))
        side.delete("warm-up")

    if side.cluster.implementation == KAFKA:
        warm_up_kafka(side, "openmessaging", run_round, options)
    else:
        # Martlet compiles nothing at run time, so its warm-up serves only the client.
        run_round()


def measure(implementation, disk, shapes, options):
    """Measures the shapes on one system and one kind of disk. A shape that fails does not stop the other shapes."""
    with many_descriptors(), contextlib.ExitStack() as stack:
        cluster = ClusterOnDisks(stack, implementation, disk)
        client = stack.enter_context(JavaLoad())
        warm_up(cluster.side, client, options)
        for index, shape in enumerate(shapes):
            try:
                measure_shape(cluster, shape, f"shape-{index}", client, options)
            except (AssertionError, subprocess.TimeoutExpired) as error:
                options.report.failed(f"{disk.name}: {shape.name} ({cluster.side.name})", error)
            # The last topic disappears with the disks.
            if index + 1 < len(shapes):
                cluster.side.delete(f"shape-{index}")
                if shape.bulk_topic:
                    cluster.side.delete(shape.bulk_topic)


def plan(options):
    """Returns the parts of the benchmark as (name, estimated seconds, function)."""
    implementations = [MARTLET, KAFKA] if distribution.HOME else [MARTLET]
    tasks = []
    for disk in DISKS:
        shapes = [shape.at_rate(options.rate) for shape in SHAPES if options.cell in f"{disk.name}: {shape.name}"]
        shapes = [shape for shape in shapes if not options.axis or shape.axis in options.axis]
        if not shapes:
            continue
        if reason := disk.missing_prerequisite():
            options.report.failed(disk.name, reason)
            continue
        for implementation in implementations:
            seconds = 2 * len(shapes) * (SETUP_SECONDS + options.runs * (options.seconds or SECONDS))
            seconds += options.warm_up if implementation == KAFKA else window_seconds(options)
            task = functools.partial(measure, implementation, disk, shapes, options)
            tasks.append((f"{implementation} on {disk.name}", seconds, task))
    return tasks
