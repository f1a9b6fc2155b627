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

from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402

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
PACED_RATE = 20_000_000
PACED_PRODUCER = replace(STEADY, records=7_500, rate=1_500, size=8_192)
# The consumer reads for 6.5 seconds, which is slightly longer than the producer writes.
PACED_ARCHIVE = replace(ARCHIVE, records=int(PACED_RATE * 6.5) // ARCHIVE.size)
CONSUMERS, REMOTE_SEGMENTS = 200, 1_000_000
SEGMENT_BYTES, CACHE_BYTES = 64 << 20, 256 << 20
BROKER_SETTINGS = {
    "log_flush_before_ack": "false",
    "remote_log_reader_cache_bytes": CACHE_BYTES,
    "deleted_topic_retention_ms": 0,
}
METADATA_COUNT = "kafka_server_brokertopicmetrics_remotelogmetadatacount"
REMOTE_BYTES = [f"kafka_server_brokertopicmetrics_remote{kind}bytes_total" for kind in ("copy", "fetch")]
# The warm-up rounds after which the JIT compiler has optimized Kafka's read path.
KAFKA_WARM_UP_READS = 5


class DelayingRelay:
    """A TCP relay that delays each GET request. The kernel copies the responses, so the relay limits no transfer."""

    def __init__(self, target_port):
        self.target_port, self.listener = target_port, socket.create_server(("127.0.0.1", 0), backlog=256)
        self.port = self.listener.getsockname()[1]
        # The size in bytes of each piece of the responses so far.
        self.response_sizes = []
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

    def copy_responses(self, server, client):
        output, input = os.pipe()
        with contextlib.suppress(OSError), open(output), open(input, "w"):
            while count := os.splice(server.fileno(), input, 1 << 20):
                self.response_sizes.append(count)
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


@contextlib.contextmanager
def steady_topic(cluster, **configs):
    topic = f"steady-{time.monotonic_ns()}"
    cluster.create_topic(topic, segment_bytes=SEGMENT_BYTES // 4, **configs)
    yield topic
    cluster.tool("topics", "--delete", "--topic", topic)


def produce_p99(cluster, load, programs):
    with steady_topic(cluster) as topic:
        return send(load, cluster.bootstrap, topic, programs)["percentiles"]["99"]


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
        cluster = stack.enter_context(TieredCluster(1, url, **BROKER_SETTINGS))
        create_archive(cluster.start(), archive, programs)
        yield cluster, store, relay


def idle_seconds():
    with open("/proc/stat") as file:
        return sum(map(int, file.readline().split()[4:6])) / os.sysconf("SC_CLK_TCK")


def measure_phase(cluster, load, programs, **configs):
    """Runs the producer. Returns its p99 in ms, the idle time of the cores in percent, and the rate in MB/s at which
    the broker has uploaded segments and served remote records meanwhile."""

    def counters():
        return time.monotonic(), idle_seconds(), sum(value(cluster.nodes[1], name) for name in REMOTE_BYTES)

    with steady_topic(cluster, **configs) as topic:
        # The writeback of the previous phase must not delay the producer.
        os.sync()
        before = counters()
        p99 = send(load, cluster.bootstrap, topic, programs)["percentiles"]["99"]
        seconds, idle, remote_bytes = (end - start for start, end in zip(before, counters()))
    return p99, 100 * idle / seconds / os.cpu_count(), remote_bytes / 1e6 / seconds


def download_at_paced_rate(port, key):
    """Downloads one range of an object without the broker, and waits until the range is due at `PACED_RATE`."""
    due = time.monotonic() + DOWNLOAD_RANGE / PACED_RATE
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", f"/{BUCKET}/{key}", headers={"Range": f"bytes=0-{DOWNLOAD_RANGE - 1}"})
        assert len(connection.getresponse().read()) == DOWNLOAD_RANGE
    time.sleep(max(0, due - time.monotonic()))


@contextlib.contextmanager
def cluster_on_directory(archive, programs):
    """Starts one broker whose store is a directory, and uploads the archive."""
    with tempfile.TemporaryDirectory(prefix="martlet-bucket-") as bucket:
        with TieredCluster(1, f"file://{bucket}", **BROKER_SETTINGS) as cluster:
            create_archive(cluster.start(), archive, programs)
            yield cluster


def measure_phases(table, runs, cluster, programs, store_name, **other_readers):
    """Measures the produce latency alone, during uploads, during remote reads and during each of `other_readers`."""
    readers = {"remote reads": partial(read_archive, cluster, PACED_ARCHIVE, programs), **other_readers}
    with cluster.broker_config("remote.log.manager.fetch.max.bytes.per.second", PACED_RATE):
        for name, is_synced in ("synced", "true"), ("not synced", "false"):
            measure = partial(measure_phase, cluster, PACED_PRODUCER, programs, flush_before_ack=is_synced)
            results = {phase: [] for phase in ("alone", "uploads", *readers)}
            for _ in range(runs):
                # A restart empties the broker's cache.
                cluster.kill_and_restart()
                results["alone"].append(measure())
                results["uploads"].append(measure(remote_storage_enable="true"))
                for phase, read_once in readers.items():
                    with reading_repeatedly(read_once, os.SCHED_IDLE):
                        results[phase].append(measure())
            print_phases(table, f"{store_name}, {name}", results)


def measure_paced_latency(table, runs, programs):
    """Measures the produce latency during uploads and remote reads, at rates that leave the cores half idle.

    A directory needs no server, so its results show the effect of the broker alone. On S3, a control downloads at the
    same rate without the broker. It shows how much the store delays the producer merely because they share the cores.
    """
    with cluster_on_directory(PACED_ARCHIVE, programs) as cluster:
        measure_phases(table, runs, cluster, programs, "directory")
    if not WEED:
        print("Tiered storage was not measured on S3, because SeaweedFS is not installed.", flush=True)
        return
    with cluster_on_s3(PACED_ARCHIVE, programs) as (cluster, store, relay):
        # In production, the store and the consumer have their own machines, and do not compete with the producer.
        lower_priority_of_store(store.process.pid)
        key = min(key for key in store.keys("bench") if key.endswith(".log"))
        measure_phases(table, runs, cluster, programs, "S3", control=partial(download_at_paced_rate, relay.port, key))


def print_phases(table, name, results):
    alone = [p99 for p99, _, _ in results["alone"]]
    for phase, figures in results.items():
        p99, idle, remote_rate = map(list, zip(*figures))
        table.row(f"tiered p99: {name}, {phase}", p99, "ms")
        table.row("  idle time of the cores", idle, "%", digits=0)
        if phase != "alone":
            table.row("  uploads and remote reads of the broker", remote_rate, "MB/s", digits=0)
            table.row("  p99 / p99 alone", [a / b for a, b in zip(p99, alone)], "x")


def measure_read_ahead(table, _, programs):
    """Measures the bytes that the broker downloads for each byte that it delivers. A slow consumer stops early, so its
    result includes the records that were read ahead in vain."""
    record_bytes, seconds = 100_000, 20
    with cluster_on_s3(replace(ARCHIVE, records=1_000), programs) as (cluster, _, relay):
        node = cluster.nodes[1]
        for partitions, records in (1, 1_000), (200, 3_000):
            topic, producer = f"read-{partitions}", Producer({**cluster.client, "batch.num.messages": 1})
            cluster.create_topic(topic, partitions, remote_storage_enable="true")
            for number in range(records):
                producer.produce(topic, bytes(record_bytes), partition=number % partitions)
            assert producer.flush(600) == 0
            cluster.alter_topic(topic, "local.retention.ms=1")
            for partition in range(partitions):
                segments = partial(local_segments, node, topic, partition)
                eventually(lambda: segments() == [records // partitions], "the uploads", timeout=600)  # noqa: B023
            for rate in 300_000, 3_000_000, None:
                # A restart empties the broker's cache.
                cluster.kill_and_restart()
                relay.response_sizes.clear()
                count = min(records, rate * seconds // record_bytes) if rate else records
                consume(cluster, topic, partitions, count, rate and record_bytes / rate)
                delivered = value(node, REMOTE_BYTES[1])
                speed = f"{rate / 1e6:g} MB/s" if rate else "full speed"
                name = f"tiered: downloads, {partitions} partitions, {speed}"
                table.row(name, sum(relay.response_sizes) / delivered, "x", f"{delivered / 1e6:.0f} MB")


def consume(cluster, topic, partitions, count, pause):
    """Reads `count` records with a small prefetch, and waits `pause` seconds after each record."""
    settings = {"group.id": "paced", "enable.auto.commit": False, "queued.max.messages.kbytes": 1_024}
    with contextlib.closing(Consumer({**cluster.client, **settings, "fetch.queue.backoff.ms": 10})) as consumer:
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
        for _ in range(count):
            record = consumer.poll(120)
            assert record is not None and not record.error(), record and record.error()
            time.sleep(pause or 0)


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
