"""Runs one workload against a cluster, and collects the client's results and the brokers' resource usage."""

import contextlib
import json
import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from confluent_kafka.admin import AdminClient

import frames
from support.cluster import Cluster, run
from usage import (
    CpuMeter,
    allocations,
    cpu,
    machine_times,
    prefault_memory,
    read_from_disk,
    reset_peak,
    status,
    system_calls,
    value,
)

LIMIT = 150  # seconds for one load, in addition to the scheduled duration of a load with a rate
REQUESTS = "kafka_network_requestmetrics_requests_total"
# A page-cache fetch run is invalid if more than this fraction came from disk. It is tried at most ATTEMPTS times.
FROM_DISK_MAX, ATTEMPTS = 0.005, 3


def evict(log_directories, topic):
    """Evicts the topic's files from the page cache, so that fetches read from disk."""
    for directory in log_directories:
        for place, _, names in os.walk(directory):
            for name in names if os.path.basename(place).startswith(topic + "-") else []:
                with open(os.path.join(place, name), "rb") as file:
                    os.fsync(file.fileno())
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class MartletCluster:
    """A Martlet cluster of the build under test, created for one cell."""

    name = "martlet"
    tls_endpoint = None

    def __init__(self, nodes, counter=None, port_base=None):
        """`counter` is the path of counted.so. If it is given, every node counts its allocations."""
        self.cluster = Cluster(nodes, port_base, auto_leader_rebalance_enable="false")
        self.nodes = list(self.cluster.nodes.values())
        if counter:
            for node in self.nodes:
                node.prefix = ["env", f"LD_PRELOAD={counter}", f"MARTLET_ALLOCATIONS={self._counted(node)}"]
        self.servers = self.cluster.bootstrap

    def __enter__(self):
        self.cluster.__enter__().start()
        return self

    def __exit__(self, *reason):
        self.cluster.__exit__(*reason)

    @staticmethod
    def _counted(node):
        return os.path.join(node.directory, "allocations")

    @property
    def pids(self):
        return [node.process.pid for node in self.nodes]

    def create(self, topic, load):
        self.cluster.create_topic(topic, load.partitions, load.replication, flush_before_ack=str(load.durable).lower())

    def delete(self, topic):
        run("topics", "--bootstrap-server", self.servers, "--delete", "--topic", topic)

    def evict(self, topic):
        evict([os.path.join(node.directory, "data") for node in self.nodes], topic)

    def counts(self):
        """Returns the total numbers of requests and allocations so far."""
        return (
            sum(value(node, REQUESTS) for node in self.nodes),
            sum(allocations(self._counted(node)) for node in self.nodes),
        )


class ComparisonCluster:
    """An external cluster for comparison. Its resource usage is measured only if local process IDs are given."""

    cluster = None
    tls_endpoint = None

    def __init__(self, servers, pids):
        self.name, self.servers, self.pids = servers, servers, pids

    def __enter__(self):
        return self

    def __exit__(self, *reason):
        pass

    def create(self, topic, load):
        run(
            "topics",
            "--bootstrap-server",
            self.servers,
            "--create",
            "--topic",
            topic,
            "--partitions",
            str(load.partitions),
            "--replication-factor",
            str(load.replication),
        )

    delete = MartletCluster.delete


def send(load, servers, topic, programs, tls_endpoint=None):
    """Runs the workload's client. Returns the duration, latency percentiles, and throughput over time in MB/s.

    A TLS workload connects to `tls_endpoint`, which holds the bootstrap servers and the client's properties file.
    """
    if load.client == "librdkafka":
        return _by_librdkafka(load, servers, topic, programs)
    if load.client == "none":
        return _by_ready_batches(load, servers, topic)
    connection = ["--bootstrap-server", servers]
    if load.tls:
        connection = ["--bootstrap-server", tls_endpoint[0], "--command-config", tls_endpoint[1]]
    return (_by_swift_consumer if load.way == "fetch" else _by_swift_producer)(load, connection, topic)


def _by_ready_batches(load, servers, topic):
    """Sends a prebuilt batch over two connections, each with its own partition and five requests in flight."""
    batch, in_flight, connections = 1000, 5, 2
    count = load.records // batch // connections
    data = frames.records(batch, load.size)

    def write(partition):
        request = frames.produce(topic, data, partition)
        connection = frames.Connection(int(servers.rsplit(":", 1)[1]))
        connection.retry(request)
        for turn in range(1, count + in_flight):
            if turn < count:
                connection.send(request.frame)
            if turn > in_flight:
                request.check(connection.expect_response())
        connection.close()

    began = time.monotonic()
    with ThreadPoolExecutor() as threads:
        list(threads.map(write, range(connections)))
    return {"seconds": time.monotonic() - began, "percentiles": {}, "timeline": []}


def _by_librdkafka(load, servers, topic, programs):
    words = [
        f"bootstrap.servers={servers}",
        f"topic={topic}",
        f"records={load.records}",
        f"size={load.size}",
        f"clients={load.clients}",
        f"rate={load.rate}",
        f"keyed={int(load.keyed)}",
        "log_level=0",
        *load.arguments,
    ]
    if load.way != "fetch":
        words += [
            f"acks={load.acks}",
            f"linger.ms={load.linger}",
            f"batch.size={load.batch}",
            f"compression.type={load.compression}",
        ]
    limit = LIMIT + (load.records / load.rate if load.rate else 0)
    done = subprocess.run([programs.client, load.way, *words], capture_output=True, text=True, timeout=limit)
    if done.returncode != 0:
        raise AssertionError(done.stderr.strip()[-500:])
    return json.loads(done.stdout)


def _by_swift_producer(load, connection, topic):
    properties = {
        "acks": load.acks,
        "batch.size": load.batch,
        "linger.ms": load.linger,
        "compression.type": load.compression,
        "enable.idempotence": str(load.transaction_ms > 0).lower(),
    }
    transactions = ["--transactional-id", topic, "--transaction-duration-ms", str(load.transaction_ms)]
    done = run(
        "producer-perf-test",
        *connection,
        *(transactions if load.transaction_ms else []),
        *(["--record-key-range", str(load.records)] if load.keyed else []),
        *(["--record-key-range", str(load.random_keys), "--key-distribution", "random"] if load.random_keys else []),
        "--topic",
        topic,
        "--num-records",
        str(load.records),
        "--record-size",
        str(load.size),
        "--throughput",
        str(load.rate or -1),
        "--reporting-interval",
        "100",
        *(word for item in properties.items() for word in ("--command-property", "=".join(map(str, item)))),
        timeout=LIMIT,
    )
    *windows, last = done.stdout.strip().splitlines()
    return {
        "seconds": load.records / float(re.search(r"([0-9.]+) records/sec", last)[1]),
        "percentiles": {name: float(ms) for ms, name in re.findall(r"([0-9.]+) ms (50|95|99|99\.9)th", last)},
        "timeline": [float(mib) * 1.048576 for mib in re.findall(r"\(([0-9.]+) MB/sec\)", "\n".join(windows))],
    }


def _by_swift_consumer(load, connection, topic):
    done = run(
        "consumer-perf-test",
        *connection,
        "--topic",
        topic,
        "--num-records",
        str(load.records),
        "--hide-header",
        timeout=LIMIT,
    )
    _, _, megabytes, rate, records, *_ = done.stdout.strip().split(", ")
    if int(records) < load.records:
        raise AssertionError(f"{records} of {load.records} records were read")
    return {"seconds": float(megabytes) / float(rate), "percentiles": {}, "timeline": []}


@contextlib.contextmanager
def prepared_topic(side, load, topic, programs):
    """Creates the workload's topic, fills the topic if the workload fetches, and deletes the topic on exit."""
    side.create(topic, load)
    try:
        if load.way == "fetch":
            send(replace(load, way="produce", client="martlet", clients=1, tls=False), side.servers, topic, programs)
        if load.cold:
            side.evict(topic)
        yield
    finally:
        side.delete(topic)


def measure_on_new_topic(side, load, topic_prefix, programs):
    """Runs the workload on a new topic, and retries if a fetch that should hit the page cache read from disk.

    Some kernels evict cached pages within seconds even though memory is free (DAMON).
    """
    for attempt in range(ATTEMPTS):
        topic = f"{topic_prefix}-{attempt}"
        with prepared_topic(side, load, topic, programs):
            figures = catch_up(side, load, topic) if load.way == "catch-up" else measure(side, load, topic, programs)
        if load.way != "fetch" or load.cold or figures.get("from disk", 0) <= FROM_DISK_MAX:
            break
        then = "retrying" if attempt + 1 < ATTEMPTS else "keeping the result"
        print(f"{side.name}: {figures['from disk']:.1%} of a fetch run came from the disk; {then}", flush=True)
    return figures


def measure(side, load, topic, programs):
    """Runs the workload once, and returns the figures for one row of the table."""
    for pid in side.pids:
        reset_peak(pid)
    # Skip this for a fixed-rate workload. It writes little, and would still be running when the host reclaims the
    # memory, which pauses the virtual machine.
    if load.way != "fetch" and not load.rate:
        prefault_memory(load.volume * load.replication)
    # Create the partitions' files first, so that a fixed-rate workload does not measure their creation.
    if load.rate:
        send(replace(load, way="produce", records=1), side.servers, topic, programs, side.tls_endpoint)
    read = sum(map(read_from_disk, side.pids))
    meter, machine = CpuMeter(side.pids), machine_times()
    done = send(load, side.servers, topic, programs, side.tls_endpoint)
    used, compiler_share = meter.read()
    copies = load.clients if load.way == "fetch" else 1
    figures = {f"p{name}": ms for name, ms in done["percentiles"].items()}
    figures |= {"MB/s": load.volume * copies * 1e3 / done["seconds"], "timeline": done["timeline"]}
    stolen, ticks = (now - then for now, then in zip(machine_times(), machine))
    figures["stolen"] = stolen / max(ticks, 1)
    if side.pids:
        figures |= costs(load, used, copies) | {"compiler share": compiler_share}
        figures["from disk"] = (sum(map(read_from_disk, side.pids)) - read) / load.volume
        figures["RSS MB"] = max(status(pid, "VmHWM") for pid in side.pids)
    return figures


def costs(load, used, copies=1):
    return {"s/GB": used / load.volume / copies, "us/record": used * 1e6 / load.records / copies}


def wait_for_isr_size(node, topic, size):
    """Waits until `node` reports an ISR of `size` replicas for every partition of the topic."""
    admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{node.port}"})
    deadline = time.monotonic() + LIMIT
    while {len(p.isrs) for p in admin.list_topics(topic, timeout=10).topics[topic].partitions.values()} != {size}:
        if time.monotonic() > deadline:
            raise AssertionError(f"the ISRs of {topic} did not reach {size} replicas within {LIMIT} s")
        time.sleep(0.005)


def catch_up(side, load, topic):
    """Stops a node, writes the topic, and measures how fast the restarted node replicates all of it."""
    away = side.nodes[-1]
    away.terminate()
    send(replace(load, way="produce"), ",".join(f"127.0.0.1:{n.port}" for n in side.nodes[:-1]), topic, None)
    before, began = sum(cpu(node.process.pid) for node in side.nodes[:-1]), time.monotonic()
    away.start()
    wait_for_isr_size(side.nodes[0], topic, load.replication)
    seconds = time.monotonic() - began
    used = sum(cpu(pid) for pid in side.pids) - before
    return {
        "MB/s": load.volume * 1e3 / seconds,
        "RSS MB": max(status(pid, "VmHWM") for pid in side.pids),
        **costs(load, used),
    }


def count(load, programs):
    """Counts system calls and allocations per request in a separate short run."""
    load = replace(load, records=max(load.records // 10, 1_000))
    with MartletCluster(load.nodes, programs.counted) as side:
        side.create("counted", load)
        if load.way == "fetch":
            send(replace(load, way="produce", client="martlet"), side.servers, "counted", programs)
        requests, made = side.counts()
        with system_calls(side.pids) as calls:
            send(load, side.servers, "counted", programs)
        after = side.counts()
    requests = after[0] - requests
    return {"calls": sum(calls) / requests if calls else None, "allocs": (after[1] - made) / requests}
