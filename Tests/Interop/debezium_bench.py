"""Measures the rows per CPU-second and the memory of Martlet's worker and of Debezium on Kafka Connect, in one run.

Both capture the same table of PostgreSQL or MySQL with JsonConverter. The first round warms up the JVM and is not
reported. CPU time is that of the worker process alone. Without KAFKA_HOME and DEBEZIUM_HOME, only Martlet is measured.
Martlet's worker also checks a table, and repairs 0.3 % of its rows. The script exits with 1 if the check costs more than
twice the CPU time of the snapshot, or the repair more than twice the CPU time of the check. `make bench` and
`make debezium-bench` run this script.
"""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile

from confluent_kafka import TopicPartition

import debezium
import distribution
from support.cluster import BINARY, Cluster, run
from support.connect.databases import MySQL, PostgreSQL, eventually
from support.connect.standalone_worker import StandaloneWorker, TopicReader, peak_mebibytes

TRANSACTION_ROWS = 100
COST_RATIO_MAX = 2


class PostgresWorkload:
    TOPIC = "{0}.public.orders"
    TABLE = """CREATE TABLE orders (id bigint PRIMARY KEY, customer int NOT NULL, status text NOT NULL, note text,
        total numeric(12,2), paid boolean, created timestamptz NOT NULL, reference uuid)"""
    ROWS = """INSERT INTO orders SELECT n, n % 1000, 'shipped', repeat(md5(n::text), 2), n / 7.0, n % 2 = 0,
        now() - n * interval '1.1 s', md5(n::text)::uuid FROM generate_series({}, {}) n;"""
    # A table that a publication lists by name cannot become unlogged.
    BEFORE_UNLOGGED_UPDATE = "CREATE PUBLICATION dbz_publication FOR ALL TABLES;"
    UNLOGGED_UPDATE = """ALTER TABLE orders SET UNLOGGED; UPDATE orders SET status = 'lost' WHERE id % 1000 < 3;
        ALTER TABLE orders SET LOGGED"""

    def __init__(self, cluster):
        self.server = PostgreSQL(cluster.port_base + 50)

    def settings(self, name):
        return self.server.debezium_settings(name)


class MySQLWorkload:
    TOPIC = "{0}.{0}.orders"
    TABLE = """CREATE TABLE orders (id bigint PRIMARY KEY, customer int NOT NULL, status varchar(20) NOT NULL,
        note text, total decimal(12,2), paid boolean, created timestamp(6) NOT NULL, reference char(36))"""
    ROWS = """INSERT INTO orders
        WITH RECURSIVE numbers (n) AS (SELECT {} UNION ALL SELECT n + 1 FROM numbers WHERE n < {})
        SELECT n, n % 1000, 'shipped', repeat(md5(n), 2), round(n / 7, 2), n % 2 = 0, now(6) - INTERVAL n * 1.1 SECOND,
        bin_to_uuid(unhex(md5(n))) FROM numbers;"""
    BEFORE_UNLOGGED_UPDATE = ""
    UNLOGGED_UPDATE = "SET sql_log_bin = 0; UPDATE orders SET status = 'lost' WHERE id % 1000 < 3"

    def __init__(self, cluster):
        options = (
            "--cte-max-recursion-depth=4000000000",
            "--innodb-buffer-pool-size=256M",
            "--innodb-redo-log-capacity=128M",
        )
        self.server, self.bootstrap = MySQL(cluster.port_base + 50, *options, binlog=True), cluster.bootstrap

    def settings(self, name):
        return self.server.debezium_settings(name, self.bootstrap)


WORKLOADS = {"postgres": PostgresWorkload, "mysql": MySQLWorkload}


def cpu_seconds(process):
    with open(f"/proc/{process.pid}/stat") as file:
        fields = file.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def wait_for_events(worker, name, workload, reader, total):
    """Waits for the events of a connector. Requests to the worker would add to its CPU time, so this reads offsets."""
    topic = workload.TOPIC.format(name)
    eventually(
        lambda: (
            reader.topics(topic)
            and reader.consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=60)[1] >= total
        ),
        lambda: f"{total} events: {worker.failure(name)}",
        timeout=900,
    )


def measure(worker, name, workload, reader, rows):
    """Returns the rows per CPU-second of the snapshot and of the stream."""
    topic, server = workload.TOPIC.format(name), workload.server

    def rate(action, total):
        start = cpu_seconds(worker.process)
        action()
        wait_for_events(worker, name, workload, reader, total)
        return rows / (cpu_seconds(worker.process) - start)

    server.sql(f"CREATE DATABASE {name}")
    server.sql(f"{workload.TABLE}; {workload.ROWS.format(1, rows)}", name)
    snapshot = rate(lambda: worker.create(name, workload.settings(name)), rows)
    changes = "\n".join(
        workload.ROWS.format(n + 1, n + TRANSACTION_ROWS) for n in range(rows, 2 * rows, TRANSACTION_ROWS)
    )
    stream = rate(lambda: server.sql(changes, name), 2 * rows)
    worker.delete(name)
    run("topics", "--bootstrap-server", reader.bootstrap, "--delete", "--topic", topic)
    return snapshot, stream


def measure_verification(worker, workload, reader, rows):
    """Prints the CPU time of a snapshot, of a check of the same table, and of a repair that includes its own check.
    Returns the larger of the two ratios."""
    name, server = "verified", workload.server

    def cost(action):
        start = cpu_seconds(worker.process)
        action()
        return cpu_seconds(worker.process) - start

    def snapshot():
        worker.create(name, workload.settings(name))
        wait_for_events(worker, name, workload, reader, rows)

    def verify(*options, repaired_rows=0):
        command = [BINARY, "connect", "verify", name, "--url", worker.url, "--json", *options]
        result = json.loads(subprocess.run(command, capture_output=True, timeout=3600).stdout)
        assert result["outcome"] == "equal", result
        assert [(each["rows"], each["repaired"]) for each in result["tables"]] == [(rows, repaired_rows)], result

    server.sql(f"CREATE DATABASE {name}")
    server.sql(f"{workload.TABLE}; {workload.ROWS.format(1, rows)} {workload.BEFORE_UNLOGGED_UPDATE}", name)
    reading, check = cost(snapshot), cost(verify)
    server.sql(workload.UNLOGGED_UPDATE, name)
    ((lost,),) = server.sql("SELECT count(*) FROM orders WHERE status = 'lost'", name)
    repair = cost(lambda: verify("--repair", "--yes", repaired_rows=int(lost)))
    print(f"{f'snapshot of {rows} rows, CPU-seconds':44}{reading:8.2f}")
    print(f"{'check, CPU-seconds':44}{check:8.2f}{check / reading:8.2f} times the snapshot")
    print(f"{'repair, CPU-seconds':44}{repair:8.2f}{repair / check:8.2f} times the check")
    return max(check / reading, repair / check)


def print_comparison(database, table):
    print(f"{database:34}{'Martlet':>10}{'Debezium':>10}{'ratio':>8}")
    labels = "snapshot rows per CPU-second", "streamed rows per CPU-second", "peak memory, MiB"
    for label, ours, *theirs in zip(labels, *table):
        print(f"{label:34}{ours:10.0f}", *(f"{other:9.0f}{ours / other:8.2f}" for other in theirs))
    if len(table) == 1:
        print("Debezium was not measured. Set KAFKA_HOME and DEBEZIUM_HOME to compare with it.")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--database", choices=WORKLOADS, default="postgres")
    parser.add_argument("--rows", type=int, default=300_000)
    parser.add_argument("--verified-rows", type=int, default=1_000_000, help="the rows of the check and the repair")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--schemas", choices=["true", "false"], default="false", help="JsonConverter's schemas.enable")
    options = parser.parse_args()
    settings = {
        "key_converter_schemas_enable": options.schemas,
        "value_converter_schemas_enable": options.schemas,
        "offset_flush_interval_ms": 10_000,
    }
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(1))
        cluster.start(timeout=120)
        workload, reader = WORKLOADS[options.database](cluster), TopicReader(cluster)
        stack.callback(workload.server.stop)
        stack.callback(reader.close)
        directories = [stack.enter_context(tempfile.TemporaryDirectory()) for _ in range(2)]
        workers = {"martlet": StandaloneWorker(cluster, directories[0], cluster.port_base + 60, **settings)}
        if debezium.HOME and distribution.HOME:
            workers["debezium"] = debezium.worker(cluster, directories[1], debezium.benchmark_command(), **settings)
        results = {name: [] for name in workers}
        for worker in workers.values():
            stack.callback(worker.kill)
            worker.start()
        for number in range(options.rounds + 1):
            for name, worker in workers.items():
                results[name].append(measure(worker, f"{name}{number}", workload, reader, options.rows))
        table = [
            [*map(statistics.median, zip(*results[name][1:])), peak_mebibytes(worker.process)]
            for name, worker in workers.items()
        ]
        print_comparison(options.database, table)
        ratio = measure_verification(workers["martlet"], workload, reader, options.verified_rows)
    if ratio > COST_RATIO_MAX:
        sys.exit(f"The check or the repair has cost more than {COST_RATIO_MAX} times the step before it.")


if __name__ == "__main__":
    main()
