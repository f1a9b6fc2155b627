"""Measures the CPU time of other ways to copy the table `orders` of the database `postgres`, for copy_bench.py.

Each function returns the seconds of all its processes, without those of the database.
"""

import contextlib
import os
import pathlib
import subprocess
import time

from confluent_kafka import Consumer, TopicPartition

import usage
from apache_kafka import KAFKA, running_cluster
from support.cluster import Cluster, run
from support.connect.databases import PostgreSQL, eventually
from support.connect.standalone_worker import StandaloneWorker, TopicReader
from support.iceberg.readers import DuckDB, reader

# apache_kafka.py has added the folder of these modules to the path.
import debezium  # isort: skip
import distribution  # isort: skip

TIMEOUT_SECONDS = 3_600


def duckdb_export(server: PostgreSQL, directory: pathlib.Path) -> float:
    """Converts the output of PostgreSQL's COPY to Parquet, on one thread."""
    text = directory / "orders.csv"
    with text.open("w") as file:
        statement = "COPY orders TO STDOUT (FORMAT csv, HEADER)"
        subprocess.run([*server.client("postgres"), "-c", statement], stdout=file, check=True)
    database, start = reader(DuckDB).database, time.thread_time()
    database.execute(f"COPY (FROM '{text}') TO '{directory}/orders.parquet' (COMPRESSION zstd)")
    return time.thread_time() - start


def has_debezium() -> bool:
    return bool(debezium.HOME and distribution.HOME)


def debezium_snapshots(server: PostgreSQL, directory: pathlib.Path, rows: int) -> dict[bool, float]:
    """Fills a topic with Debezium and one Kafka broker, for each value of JsonConverter's `schemas.enable`.

    One snapshot of each kind first warms up the JVMs. The time of their JIT compilers is not counted.
    """
    seconds = {}
    with contextlib.ExitStack() as stack:
        kafka = stack.enter_context(running_cluster(KAFKA, 1))
        topics = stack.enter_context(contextlib.closing(TopicReader(kafka.cluster)))
        worker = debezium.worker(kafka.cluster, directory, debezium.benchmark_command(), offset_flush_interval_ms=None)
        stack.callback(worker.kill)
        worker.start()
        for number, has_schemas in enumerate([True, False, True, False]):
            name, topic = f"run{number}", f"run{number}.public.orders"
            settings = server.debezium_settings("postgres") | {"topic.prefix": name, "slot.name": name}
            for side in "key", "value":
                settings[f"{side}.converter"] = "org.apache.kafka.connect.json.JsonConverter"
                settings[f"{side}.converter.schemas.enable"] = str(has_schemas).lower()
            meter = usage.CpuMeter([worker.process.pid, *kafka.pids])
            worker.create(name, settings)
            while not (topics.topics(topic) and topics.end(topic) >= rows):
                assert not worker.failure(name), worker.failure(name)
                time.sleep(1)
            used, compiler_share = meter.read()
            seconds[has_schemas] = used * (1 - compiler_share)
            worker.delete(name)
            kafka.delete(topic)
    return seconds


def connect_pipeline(binary: str, server: PostgreSQL, directory: pathlib.Path, rows: int) -> float:
    """Fills an Iceberg table with a broker and a standalone worker of `binary`, which both have default settings.

    The connectors have the settings of the tutorial that preceded `martlet copy`.
    """
    capture = server.debezium_settings("postgres") | {
        "table.include.list": "public.orders",
        "publication.name": "pipeline",
        "publication.autocreate.mode": "filtered",
        "skipped.operations": "none",
    }
    topic = "postgres.public.orders"
    sink = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": topic,
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": f"{directory}/pipeline",
        "iceberg.tables.upsert-mode-enabled": "true",
        "iceberg.control.commit.interval-ms": "5000",
    }
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(1))
        (node,) = cluster.nodes.values()
        node.binary = binary
        run("storage", "format", "-t", cluster.cluster_id, "-c", node.config, binary=binary)
        node.start()
        node.wait_ready()
        settings = {
            "file_connector_directories": os.fspath(directory),
            "value_converter_replace_null_with_default": "false",
            "offset_flush_interval_ms": None,
        }
        worker = StandaloneWorker(
            cluster, directory, cluster.port_base + 60, [binary, "connect-standalone"], **settings
        )
        stack.callback(worker.kill)
        worker.start()
        worker.create("capture", capture)
        worker.create("lake", sink)
        group = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "connect-lake", "log_level": 0})
        stack.callback(group.close)
        eventually(
            lambda: group.committed([TopicPartition(topic, 0)], timeout=120)[0].offset >= rows,
            worker.log,
            TIMEOUT_SECONDS,
        )
        return float(usage.cpu(worker.process.pid) + usage.cpu(node.process.pid))
