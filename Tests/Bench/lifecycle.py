"""Benchmarks other than workloads: startup, an idle node, creating 1,000 partitions, and leader failover."""

import socket
import time

from failover_bench import KINDS, rebalance, trial
from support.cluster import Cluster, many_descriptors
from usage import cpu, resident


def start(table, runs):
    """Measures the time from process start until the node is ready, with an empty log directory."""
    starts = []
    for _ in range(max(runs, 3)):
        with Cluster(1) as cluster:
            cluster.format()
            node = cluster.nodes[1]
            began = time.monotonic()
            node.start()
            while True:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", node.port)) == 0 and node.is_ready():
                        break
            starts.append((time.monotonic() - began) * 1000)
    table.row("process start to serving, one node", starts, "ms", "< 50", digits=0)


def idle(table, runs):
    """Measures the memory and CPU time of a node that only has idle connections."""
    with many_descriptors() as hard:
        for count, most in ((100, "<= 30"), (10_000, "<= 150")):
            # A node reserves an eighth of its file descriptors for uses other than client connections.
            if count + 200 > hard * 7 / 8:
                raise AssertionError(f"{count} connections need more open files than {hard}")
            with Cluster(1) as cluster:
                cluster.start()
                _hold(table, cluster.nodes[1], count, most, runs)


def _hold(table, node, count, most, runs):
    held = [socket.create_connection(("127.0.0.1", node.port)) for _ in range(count)]
    shares, sizes = [], []
    for _ in range(runs):
        before = cpu(node.process.pid)
        time.sleep(3)
        shares.append((cpu(node.process.pid) - before) / 3 * 100)
        sizes.append(resident(node.process.pid))
    table.row(f"idle node, {count:,} connections: memory", sizes, "MB", most, digits=1)
    table.row(f"idle node, {count:,} connections: CPU", shares, "%")
    for connection in held:
        connection.close()


def partitions(table, runs):
    """Measures a cold start of three nodes, the creation of 1,000 partitions, and the first write to each."""
    from confluent_kafka.admin import AdminClient, NewTopic

    cold, created, first, again = [], [], [], []
    for _ in range(runs):
        # ext4 avoids reusing inodes freed in the last five seconds, and searches slowly for others. The previous run
        # has just deleted thousands of files, which would distort this measurement.
        time.sleep(6)
        with Cluster(3) as cluster:
            cluster.format()
            began = time.monotonic()
            for node in cluster.nodes.values():
                node.start()
            for node in cluster.nodes.values():
                node.wait_ready()
            cold.append(time.monotonic() - began)
            admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
            admin.list_topics(timeout=10)
            began = time.monotonic()
            admin.create_topics([NewTopic("many", 1000, 3)])["many"].result(30)
            wait_in_sync(admin, ["many"], 1000)
            created.append(time.monotonic() - began)
            first.append(write_everywhere(cluster, ["many"], 1000, linger=0))
            cluster.nodes[1].kill()
            again.append(restart_node(cluster.nodes[1]))
    table.row("three nodes cold to serving", cold, "s", "< 2")
    table.row("create 1,000 partitions x 3, all in sync", created, "s", "< 0.1", digits=3)
    table.row("first acks=all record on each of them", first, "s", "< 1")
    table.row("killed node with 1,000 partitions serves", again, "s", "<= 1")


def restart_node(node):
    """Restarts a killed node, and returns the seconds until it is ready."""
    began = time.monotonic()
    node.start()
    node.wait_ready(120)
    return time.monotonic() - began


def shown(admin, topics):
    """Returns all partitions of the topics from a Metadata response."""
    found = admin.list_topics(timeout=30).topics
    return [p for name in topics if name in found for p in found[name].partitions.values()]


def wait_in_sync(admin, topics, count):
    """Waits until all `count` partitions have three in-sync replicas."""
    deadline = time.monotonic() + 120
    while True:
        found = shown(admin, topics)
        if len(found) == count and all(len(p.isrs) == 3 for p in found):
            return
        if time.monotonic() > deadline:
            raise AssertionError("not all replicas are in sync after 120 s")


def write_everywhere(cluster, topics, each, linger):
    """Writes one record with acks=all to each partition, and returns the elapsed seconds."""
    from confluent_kafka import Producer

    producer = Producer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "acks": "all",
            "linger.ms": linger,
            "message.timeout.ms": 120_000,
            "log_level": 0,
        }
    )
    producer.list_topics(topics[0], timeout=10)
    failed = []
    began = time.monotonic()
    for topic in topics:
        for partition in range(each):
            producer.produce(
                topic,
                b"x" * 100,
                partition=partition,
                on_delivery=lambda error, _: failed.append(error) if error else None,
            )
            producer.poll(0)
    left = producer.flush(120)
    if left or failed:
        raise AssertionError(f"{left} left, failed: {failed[:3]}")
    return time.monotonic() - began


def failover(table, runs):
    """Measures librdkafka's longest gap between acknowledged writes, and the time of a preferred leader election."""
    from confluent_kafka.admin import AdminClient

    promised = {"kill": "<= 1", "pause": "<= 5", "terminate": "<= 0.2"}
    with Cluster(3, auto_leader_rebalance_enable="false") as cluster:
        cluster.start()
        cluster.create_topic("bench", 3, 3)
        for kind, (_, action) in KINDS.items():
            gaps = [trial(cluster, kind)[0] for _ in range(runs)]
            table.row(f"gap in writes: {kind}", gaps, "s", promised[action], digits=3)
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        moves = [_move(cluster, admin) for _ in range(runs)]
        table.row("leader-election moves a leader", moves, "s", digits=3)


def _move(cluster, admin):
    """Restarts the preferred leader, and returns the seconds that a preferred leader election takes to restore it."""
    wait_in_sync(admin, ["bench"], 3)
    preferred = shown(admin, ["bench"])[0].replicas[0]
    node = cluster.nodes[preferred]
    node.terminate()
    node.start()
    node.wait_ready()
    wait_in_sync(admin, ["bench"], 3)
    began = time.monotonic()
    rebalance(cluster)
    while shown(admin, ["bench"])[0].leader != preferred:
        if time.monotonic() - began > 30:
            raise AssertionError("leadership did not return")
    return time.monotonic() - began
