"""Measures whether the cost of a request grows with a broker's number of partitions or connections."""

import frames
from support.cluster import Cluster, many_descriptors
from usage import cpu

STEPS = (10, 100, 1_000, 10_000)
# The maximum number of partitions that one request creates.
TOPIC = 1_000
REQUESTS, IN_FLIGHT = 10_000, 10


def curves(table, runs):
    """Measures CPU time per request with ten in flight. Each request produces one record, or fetches no data."""
    with many_descriptors():
        _partitions(table, runs)
        _connections(table, runs)


def _partitions(table, runs):
    """Adds partitions to one cluster step by step. Every partition contains a record."""
    with Cluster(1) as cluster:
        cluster.start()
        connections = [frames.Connection(cluster.nodes[1].port)]
        _create(cluster, connections[0], "active", IN_FLIGHT)
        have = IN_FLIGHT
        for step in STEPS:
            while have < step:
                more = min(step - have, TOPIC)
                _create(cluster, connections[0], f"held-{have}", more)
                have += more
            _measure(table, cluster.nodes[1], connections, step, "partitions", runs)


def _connections(table, runs):
    """Adds connections step by step, and sends the requests round-robin over all of them."""
    with Cluster(1) as cluster:
        cluster.start()
        connections = [frames.Connection(cluster.nodes[1].port)]
        _create(cluster, connections[0], "active", IN_FLIGHT)
        for step in STEPS:
            connections += [frames.Connection(cluster.nodes[1].port) for _ in range(step - len(connections))]
            _measure(table, cluster.nodes[1], connections, step, "connections", runs)


def _create(cluster, connection, topic, count):
    cluster.create_topic(topic, count)
    data = frames.records(1, 100)
    for partition in range(count):
        connection.retry(frames.produce(topic, data, partition))


def _measure(table, node, connections, held, of, runs):
    data = frames.records(1, 100)
    for what, requests in (
        ("write", [frames.produce("active", data, p) for p in range(IN_FLIGHT)]),
        ("read", [frames.fetch("active", 0, 1, p) for p in range(IN_FLIGHT)]),
    ):
        # Warm up each connection and partition before measuring.
        _drive(connections, requests, len(connections))
        figures = []
        for _ in range(runs):
            before = cpu(node.process.pid)
            _drive(connections, requests, REQUESTS)
            figures.append((cpu(node.process.pid) - before) / REQUESTS * 1e6)
        requested = "" if held == STEPS[0] else f"as with {STEPS[0]}"
        table.row(f"{what}, {held:,} {of} held", figures, "us/request", requested, digits=1, held=(what, held, of))


def _drive(connections, requests, count):
    """Sends `count` requests in rounds. A round starts when all in-flight requests have their responses."""
    for first in range(0, count, IN_FLIGHT):
        used = [connections[(first + n) % len(connections)] for n in range(IN_FLIGHT)]
        for connection, request in zip(used, requests):
            connection.send(request.frame)
        for connection, request in zip(used, requests):
            request.check(connection.expect_response())
