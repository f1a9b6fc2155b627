"""Measures the schema registry's look-ups by ID, and the cost of schema ID validation in a Produce request.

usage: registry.py [lookups | validation]

Two registries, with 100 and with 100,000 schemas, run at the same time and receive the same number of look-ups in turns.
The figure is the CPU time of the registry's process, so the speed of the Python client does not matter.
"""

import http.client
import json
import os
import random
import statistics
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))
sys.path.insert(0, HERE)

from confluent_kafka import Producer  # noqa: E402

import counts  # noqa: E402
import frames  # noqa: E402
from programs import build  # noqa: E402
from report import Report  # noqa: E402
from support.clients.raw_client import batch, record  # noqa: E402
from support.cluster import Cluster  # noqa: E402
from support.schemas.schema_registry import FAST_GROUPS, Registry, record_schema  # noqa: E402

SIZES, LOOKUPS = (100, 100_000), 2_000
RATIO_MAX, OVERHEAD_PERCENT_MAX = 2, 15


def fill(cluster, topic, subjects):
    """Writes one schema for each subject directly to a schemas topic. The IDs count from 1."""
    cluster.create_topic(topic, cleanup_policy="compact")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "queue.buffering.max.messages": 0})
    for number, subject in enumerate(subjects, 1):
        place = {"subject": subject, "version": 1}
        value = {**place, "id": number, "schema": record_schema(f"Record{number:06}", "a", "b", "c"), "deleted": False}
        producer.produce(topic, json.dumps(value), json.dumps({"keytype": "SCHEMA", **place, "magic": 1}))
    assert producer.flush(300) == 0


def cpu_microseconds(pid):
    total = 0
    for thread in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{thread}/schedstat") as file:
            total += int(file.read().split()[0])
    return total / 1000


def look_up(registry, size):
    """Returns the CPU time of one look-up of a random ID, in microseconds."""
    connection = http.client.HTTPConnection("127.0.0.1", registry.port, timeout=60)
    before = cpu_microseconds(registry.process.pid)
    for _ in range(LOOKUPS):
        connection.request("GET", f"/schemas/ids/{random.randint(1, size)}")
        response = connection.getresponse()
        assert response.read() and response.status == 200
    connection.close()
    return (cpu_microseconds(registry.process.pid) - before) / LOOKUPS


def lookups(table, runs):
    with Cluster(1, **FAST_GROUPS) as cluster:
        cluster.start()
        for size in SIZES:
            fill(cluster, f"schemas-{size}", (f"subject-{n}" for n in range(size)))
        small, large = (
            Registry(cluster, n, kafkastore_topic=f"schemas-{size}", schema_registry_group_id=size)
            for n, size in enumerate(SIZES)
        )
        with small, large:
            times = [(look_up(small, SIZES[0]), look_up(large, SIZES[1])) for _ in range(max(runs, 3))]
    for size, figures in zip(SIZES, zip(*times)):
        table.row(f"registry: CPU per look-up, {size:,} schemas", list(figures), "us", digits=0)
    ratios = [large / small for small, large in times]
    table.row("registry: ratio of the two", ratios, "x", f"<= {RATIO_MAX}")
    assert statistics.median(ratios) <= RATIO_MAX, "look-ups get slower with the number of schemas"


def framed_records(count, size, in_header):
    """Returns a batch of records whose values have the schema ID 1."""
    identifier = b"\0\0\0\0\1"
    value = b"x" * size if in_header else identifier + b"x" * (size - len(identifier))
    headers = [(b"__value_schema_id", identifier)] if in_header else []
    return batch(b"".join(record(value, offset_delta=number, headers=headers) for number in range(count)), count)


def validation(table, _):
    """Counts the broker's instructions for the same requests to one topic, with validation off and on."""
    batches = {
        "1 record of 100 B": framed_records(1, 100, False),
        "64 records of 1 kB": framed_records(64, 1000, False),
        "150 records of 100 B": framed_records(150, 100, False),
        "64 records of 1 kB, header": framed_records(64, 1000, True),
    }
    with (
        tempfile.TemporaryDirectory(prefix="martlet-counts-") as directory,
        Cluster(1, broker_session_timeout_ms=120_000, broker_heartbeat_interval_ms=20_000) as cluster,
    ):
        counter, node = counts.Instructions(directory), cluster.nodes[1]
        # The node's child process reads the schemas.
        library = build(directory, "spawn.so", "spawn_under_valgrind.c", "-shared", "-fPIC")
        node.binary = counter.binary
        node.prefix = [f"{word}:{library}" if word.startswith("LD_PRELOAD=") else word for word in counter.prefix]
        cluster.start(timeout=120)
        fill(cluster, "_schemas", ["checked-value"])
        cluster.create_topic("checked", flush_before_ack="false", confluent_value_schema_validation="true")
        cluster.create_topic("trusted", flush_before_ack="false")
        # A request costs more if another event loop owns the partition, so each loop receives half of the requests.
        connections = [frames.Connection(node.port) for _ in range(2)]
        for topic in "checked", "trusted":
            connections[0].retry(frames.produce(topic, framed_records(1, 100, False)))
        counter.begin(node.process.pid)

        def cost(request):
            def send():
                for turn in range(counts.EACH):
                    connections[turn % 2].ask(request)

            send()
            return statistics.median(counter.window(send) for _ in range(counter.windows))

        overheads = {
            name: 100 * (cost(frames.produce("checked", data)) / cost(frames.produce("trusted", data)) - 1)
            for name, data in batches.items()
        }
    for name, percent in overheads.items():
        table.row(f"schema validation: {name}", percent, "% instr.", f"<= {OVERHEAD_PERCENT_MAX}", digits=1)
    assert max(overheads.values()) <= OVERHEAD_PERCENT_MAX, "schema ID validation costs too many instructions"


if __name__ == "__main__":
    for part in sys.argv[1:] or ["lookups", "validation"]:
        {"lookups": lookups, "validation": validation}[part](Report(), 3)
