"""Measures tiered storage: its effect on produce latency, and the rate, CPU time and memory of remote reads."""

import contextlib
import http.client
import os
import socket
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from unittest import mock

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "Interop"))

from confluent_kafka import Producer  # noqa: E402

import aiven  # noqa: E402
import distribution  # noqa: E402
from apache_kafka import JVM_OPTIONS  # noqa: E402
from cells import Load  # noqa: E402
from loads import send  # noqa: E402
from mixed_cluster import KAFKA, MARTLET, DefaultSettingsCluster  # noqa: E402
from support.cluster import PORT_BASE  # noqa: E402
from support.connect.databases import eventually  # noqa: E402
from support.storage.object_store import BUCKET, CREDENTIALS, WEED, SeaweedFS  # noqa: E402
from support.storage.tiering import METADATA_TOPIC, TieredCluster, finished_segment_records, local_segments  # noqa: E402
from usage import cpu, reset_peak, resident, status, value  # noqa: E402

# The time that is added to each request to the S3 server, which is typical of a cloud's object store.
DELAY = 0.030
# The plain download uses the defaults of the AWS command-line tool.
DOWNLOAD_CONNECTIONS, DOWNLOAD_RANGE = 10, 8 << 20
ARCHIVE = Load(client="librdkafka", records=1_000_000, partitions=1)
STEADY = Load(client="librdkafka", records=200_000, partitions=1, rate=10_000, linger=0)
# The rate of the paced remote reads in bytes per second, which leaves about half of two cores idle.
PACED_RATE = 50_000_000
CONSUMERS, REMOTE_SEGMENTS = 200, 1_000_000
SEGMENT_BYTES, CACHE_BYTES = 64 << 20, 256 << 20
METADATA_COUNT = "kafka_server_brokertopicmetrics_remotelogmetadatacount"
# The warm-up rounds after which the JIT compiler has optimized Kafka's read path.
KAFKA_WARM_UP_READS = 5


class DelayingRelay:
    """A TCP relay that delays each GET request. The kernel copies the responses, so the relay limits no transfer."""

    def __init__(self, target_port):
        self.target_port, self.listener = target_port, socket.create_server(("127.0.0.1", 0), backlog=256)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        # The loop ends when `close` has shut the listener down.
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, client):
        with client, socket.create_connection(("127.0.0.1", self.target_port)) as server:
            for each in client, server:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = threading.Thread(target=self.copy_responses, args=(server, client), daemon=True)
            responses.start()
            with contextlib.suppress(OSError):
                while data := client.recv(1 << 20):
                    if data.startswith(b"GET /"):
                        time.sleep(DELAY)
                    server.sendall(data)
                server.shutdown(socket.SHUT_WR)
            responses.join()

    @staticmethod
    def copy_responses(server, client):
        output, input = os.pipe()
        with contextlib.suppress(OSError), open(output), open(input, "w"):
            while count := os.splice(server.fileno(), input, 1 << 20):
                while count:
                    count -= os.splice(output, client.fileno(), count)
            client.shutdown(socket.SHUT_WR)


def create_archive(cluster, load, programs):
    """Creates the topic `archive`, and waits until all its records exist only in the bucket."""
    cluster.create_topic("archive", remote_storage_enable="true", segment_bytes=SEGMENT_BYTES, local_retention_ms=1000)
    send(load, cluster.bootstrap, "archive", programs)
    segments = lambda: local_segments(cluster.nodes[1], "archive")  # noqa: E731
    eventually(lambda: segments() == [load.records], "the upload of the archive", timeout=600)


def read_archive(cluster, load, programs, topic="archive"):
    """Reads the archive with each of the load's clients, and returns the duration in seconds."""
    return send(replace(load, way="fetch"), cluster.bootstrap, topic, programs)["seconds"]


def download(port, keys):
    """Downloads the objects in parallel ranges, and returns the rate in MB/s. `keys` maps each key to its size."""
    local = threading.local()

    def read(key, start):
        if not hasattr(local, "connection"):
            local.connection, local.buffer = http.client.HTTPConnection("127.0.0.1", port), bytearray(DOWNLOAD_RANGE)
        local.connection.request(
            "GET", f"/{BUCKET}/{key}", headers={"Range": f"bytes={start}-{start + DOWNLOAD_RANGE - 1}"}
        )
        response = local.connection.getresponse()
        assert response.status == 206, response.read()
        return response.readinto(local.buffer)

    ranges = [(key, start) for key, size in keys.items() for start in range(0, size, DOWNLOAD_RANGE)]
    began = time.monotonic()
    with ThreadPoolExecutor(DOWNLOAD_CONNECTIONS) as threads:
        received = sum(threads.map(read, *zip(*ranges)))
    assert received == sum(keys.values()), f"{received} of {sum(keys.values())} bytes were downloaded"
    return received / 1e6 / (time.monotonic() - began)


def produce_p99(cluster, load, programs, is_tiered=False):
    topic = f"steady-{time.monotonic_ns()}"
    cluster.create_topic(topic, remote_storage_enable=str(is_tiered).lower(), segment_bytes=SEGMENT_BYTES // 4)
    p99 = send(load, cluster.bootstrap, topic, programs)["percentiles"]["99"]
    cluster.tool("topics", "--delete", "--topic", topic)
    return p99


@contextlib.contextmanager
def reading_repeatedly(read_once, policy):
    """Calls `read_once` repeatedly on a thread with this scheduling policy, which its child processes inherit."""
    is_done = threading.Event()

    def read():
        os.sched_setscheduler(0, policy, os.sched_param(0))
        while not is_done.is_set():
            read_once()

    with ThreadPoolExecutor(1) as thread:
        reader = thread.submit(read)
        try:
            yield
        finally:
            is_done.set()
        reader.result()


def for_each_thread(pid, change):
    for thread in os.listdir(f"/proc/{pid}/task"):
        # A thread may have ended since the listing.
        with contextlib.suppress(ProcessLookupError):
            change(int(thread))


def lower_priority_of_store(store):
    """Gives the store and the relay the lowest priority for good, because raising a priority needs privileges."""
    main_thread = threading.get_native_id()

    def lower_priority(thread):
        if thread != main_thread:
            os.sched_setscheduler(thread, os.SCHED_IDLE, os.sched_param(0))

    for pid in store, os.getpid():
        for_each_thread(pid, lower_priority)


@contextlib.contextmanager
def separate_cores(broker, store):
    """Gives the broker half of the cores, and runs the clients, the relay and the store on the other half.

    This models a broker that has its own machine. The relay and the store also get the lowest priority, so that they do
    not delay the producer.
    """
    cores = sorted(os.sched_getaffinity(0))
    half = len(cores) // 2

    def assign(broker_cores, other_cores):
        for pid, allowed in (broker, broker_cores), (store, other_cores), (os.getpid(), other_cores):
            for_each_thread(pid, lambda thread, allowed=allowed: os.sched_setaffinity(thread, allowed))

    lower_priority_of_store(store)
    assign(cores[:half] or cores, cores[half:])
    try:
        yield
    finally:
        assign(cores, cores)


def measure_latency(table, runs, cluster, loads, programs, *, has_separate_cores):
    """`loads` are the archive and the steady load. The local reads are a control: they show the effect of a consumer
    that reads at full speed without tiered storage."""
    archive, steady = loads
    layout, policy = ("separate cores", os.SCHED_IDLE) if has_separate_cores else ("shared cores", os.SCHED_OTHER)
    alone, reading = [], {"archive": [], "local": []}
    for _ in range(runs):
        alone.append(produce_p99(cluster, steady, programs))
        for topic, ratios in reading.items():
            with reading_repeatedly(partial(read_archive, cluster, archive, programs, topic), policy):
                ratios.append(produce_p99(cluster, steady, programs) / alone[-1])
    table.row(f"tiered, {layout}: produce p99 alone", alone, "ms")
    table.row(f"tiered, {layout}: p99 during remote reads", reading["archive"], "x")
    table.row(f"tiered, {layout}: p99 during local reads", reading["local"], "x")


def measure_consumer_memory(table, cluster, archive, programs):
    """Each consumer reads another part of the archive, so that together they need more blocks than the cache holds."""
    cluster.kill_and_restart()
    pid, share = cluster.nodes[1].process.pid, archive.records // CONSUMERS
    idle = resident(pid)
    reset_peak(pid)
    # Without a limit, each client would prefetch 64 MB.
    arguments = (f"stride={share}", "queued.max.messages.kbytes=4096")
    read_archive(cluster, replace(archive, clients=CONSUMERS, records=share, arguments=arguments), programs)
    table.row("tiered: memory before remote reads", idle, "MB", digits=0)
    table.row("tiered: remote.log.reader.cache.bytes", CACHE_BYTES >> 20, "MB", digits=0)
    table.row(f"tiered: peak memory with {CONSUMERS} remote consumers", status(pid, "VmHWM"), "MB", digits=0)


@contextlib.contextmanager
def cluster_on_s3(archive, programs):
    """Starts SeaweedFS, the relay and one broker, and uploads the archive."""
    with contextlib.ExitStack() as stack:
        store = SeaweedFS(PORT_BASE + 50, identities=[{"name": "anonymous", "actions": ["Read"]}])
        stack.callback(store.stop)
        store.wait_until_ready()
        relay = stack.enter_context(contextlib.closing(DelayingRelay(store.port)))
        stack.enter_context(mock.patch.dict(os.environ, CREDENTIALS))
        url = f"s3://{BUCKET}/bench?endpoint=http://127.0.0.1:{relay.port}&path-style=true"
        settings = {"log_flush_before_ack": "false", "remote_log_reader_cache_bytes": CACHE_BYTES}
        cluster = stack.enter_context(TieredCluster(1, url, deleted_topic_retention_ms=0, **settings))
        create_archive(cluster.start(), archive, programs)
        yield cluster, store, relay


def idle_seconds():
    with open("/proc/stat") as file:
        return sum(map(int, file.readline().split()[4:6])) / os.sysconf("SC_CLK_TCK")


def measure_paced_latency(table, runs, programs):
    """Measures the produce latency during uploads and remote reads, at rates that leave the cores half idle."""
    if not WEED:
        print("Tiered storage was not measured on S3, because SeaweedFS is not installed.", flush=True)
        return
    # The archive is larger than the cache, so each pass downloads the archive again.
    archive, steady = replace(ARCHIVE, records=320_000), replace(STEADY, records=24_000, rate=3_000, size=4_096)
    phases = ("alone", "while uploading", f"during remote reads at {PACED_RATE // 10**6} MB/s")
    p99, idle = ({phase: [] for phase in phases} for _ in range(2))

    def measure_phase(phase, **options):
        began, idle_before = time.monotonic(), idle_seconds()
        p99[phase].append(produce_p99(cluster, steady, programs, **options))
        idle[phase].append(100 * (idle_seconds() - idle_before) / (time.monotonic() - began) / os.cpu_count())

    with (
        cluster_on_s3(archive, programs) as (cluster, store, _),
        cluster.broker_config("remote.log.manager.fetch.max.bytes.per.second", PACED_RATE),
    ):
        # In production, the store and the consumer have their own machines, and do not compete with the producer.
        lower_priority_of_store(store.process.pid)
        for _ in range(runs):
            # The writeback of the previous phase must not delay the producer.
            os.sync()
            measure_phase(phases[0])
            with reading_repeatedly(partial(read_archive, cluster, archive, programs), os.SCHED_IDLE):
                measure_phase(phases[2])
            measure_phase(phases[1], is_tiered=True)
    for phase in phases:
        table.row(f"tiered: produce p99 {phase}", p99[phase], "ms")
        table.row("  idle time of the cores", idle[phase], "%", digits=0)
        if phase != phases[0]:
            table.row("  p99 / p99 alone", [a / b for a, b in zip(p99[phase], p99[phases[0]])], "x")


def measure_on_s3(table, runs, archive, steady, programs):
    with cluster_on_s3(archive, programs) as (cluster, store, relay):
        logs = {key: len(store.get(key)) for key in store.keys("bench") if key.endswith(".log")}
        plain, consumed = [], []
        for _ in range(runs):
            # A restart empties the broker's cache.
            cluster.kill_and_restart()
            plain.append(download(relay.port, logs))
            consumed.append(sum(logs.values()) / 1e6 / read_archive(cluster, archive, programs))
        table.row("tiered: parallel download, 30 ms per request", plain, "MB/s", digits=0)
        table.row("tiered: one consumer, 30 ms per request", consumed, "MB/s", digits=0)
        table.row("tiered: one consumer / parallel download", [a / b for a, b in zip(consumed, plain)], "x")
        cluster.create_topic("local")
        send(archive, cluster.bootstrap, "local", programs)
        # The writeback of the new topic must not delay the producer.
        os.sync()
        measure_latency(table, runs, cluster, (archive, steady), programs, has_separate_cores=False)
        with separate_cores(cluster.nodes[1].process.pid, store.process.pid):
            measure_latency(table, runs, cluster, (archive, steady), programs, has_separate_cores=True)
        measure_consumer_memory(table, cluster, archive, programs)


def cpu_per_gigabyte(implementation, runs, archive, programs):
    """Returns the broker's CPU seconds per gigabyte that a consumer reads from a directory back end, for each run."""
    with tempfile.TemporaryDirectory(prefix="martlet-bucket-") as bucket:
        chunks = {"rsm.config.chunk.size": 4 << 20, "rsm.config.compression.enabled": "false"}
        with DefaultSettingsCluster(implementation, 1, **{**aiven.broker_settings(bucket, 1), **chunks}) as cluster:
            node = cluster.nodes[1]
            node.jvm_options = JVM_OPTIONS
            create_archive(cluster.start(), archive, programs)
            figures = []
            for _ in range(runs + (KAFKA_WARM_UP_READS if implementation == KAFKA else 0)):
                before = cpu(node.process.pid)
                read_archive(cluster, archive, programs)
                figures.append((cpu(node.process.pid) - before) / archive.volume)
            return figures[-runs:]


def measure_cpu(table, runs, archive, programs):
    if reason := distribution.missing_prerequisite() or (not aiven.HOME and "AIVEN_TIERED_STORAGE_HOME is not set"):
        print(f"The CPU time of remote reads was not compared with Kafka's: {reason}.", flush=True)
        return
    ours, theirs = (cpu_per_gigabyte(each, runs, archive, programs) for each in (MARTLET, KAFKA))
    table.row("tiered: broker CPU of remote reads", ours, "s/GB")
    table.row("tiered: the same for Kafka with Aiven's plug-in", theirs, "s/GB")
    table.row("tiered: ours / theirs", [a / b for a, b in zip(ours, theirs)], "x")


def measure_metadata_memory(table, count):
    """Writes the metadata of `count` remote segments, which have no objects, and measures a restarted broker.

    The segments have a later leader epoch than the partition, so that the broker neither reads nor deletes them.
    """
    with tempfile.TemporaryDirectory(prefix="martlet-bucket-") as bucket:
        with TieredCluster(1, f"file://{bucket}", **{METADATA_TOPIC + "num.partitions": 1}) as cluster:
            cluster.start().create_tiered_topic("many", 30)
            topic_id, producer = cluster.describe("many")["topicId"], Producer(cluster.client)
            for number in range(count):
                for record in finished_segment_records("many", topic_id, 1000 + number, os.urandom(16), epoch=1000):
                    producer.produce("__remote_log_metadata", record)
                if number % 10_000 == 0:
                    producer.flush()
            assert producer.flush(600) == 0
            cluster.kill_and_restart()
            node = cluster.nodes[1]
            eventually(lambda: value(node, METADATA_COUNT) > count, "the replay of the metadata", 600)
            for name, field in ("memory", "VmRSS"), ("peak memory", "VmHWM"):
                table.row(f"tiered: {name} with {count:,} remote segments", status(node.process.pid, field), "MB")


def measure(table, runs, programs, scale=1):
    """`scale` multiplies the numbers of records and of remote segments."""
    archive, steady = (replace(load, records=int(load.records * scale)) for load in (ARCHIVE, STEADY))
    if WEED:
        measure_on_s3(table, runs, archive, steady, programs)
    else:
        print("Tiered storage was not measured on S3, because SeaweedFS is not installed.", flush=True)
    measure_cpu(table, runs, archive, programs)
    measure_metadata_memory(table, int(REMOTE_SEGMENTS * scale))
