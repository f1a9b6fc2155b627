"""Measures `martlet copy` of a PostgreSQL database: the first copy, the memory, and the delay of a change.

No figure is asserted, but `--verify` checks each copy. The reference column has the limits that the command aims at.
"""

import contextlib
import functools
import os
import pathlib
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import copy_references
import usage
from connector_cost import TABLE, insertion
from support.cluster import BINARY, PORT_BASE, child_processes
from support.connect.databases import PASSWORD, PostgreSQL, eventually
from support.iceberg.copy_case import RunningCopy
from support.iceberg.readers import DuckDB, reader

# These rows take 1 GB in PostgreSQL.
FIRST_COPY_ROWS = 7_500_000
COMPARED_ROWS = 500_000
TABLES, ROWS_PER_TABLE = 200, 20_000
TRANSACTION_ROWS = 5_000_000
# The load replaces more than a tenth of the rows, so the sink must also compact the table.
CHANGED_TABLE_ROWS, CHANGES_PER_SECOND, LOAD_SECONDS = 1_000_000, 2_000, 70
SAMPLE_SECONDS, TIMEOUT_SECONDS = 0.1, 3_600


class Copy:
    """A running copy of the database `postgres`, whose memory and state directory a thread samples."""

    def __init__(self, server: PostgreSQL, directory: pathlib.Path) -> None:
        self.directory, self.lake, self.state = directory, directory / "lake", directory / "state"
        source = f"postgres://martlet@127.0.0.1:{server.port}/postgres"
        self.command = [BINARY, "copy", source, str(self.lake), "--dir", str(self.state), "--interval", "1s"]
        self.environment = os.environ | {"PGPASSWORD": PASSWORD}
        self.peak_mebibytes, self.peak_state_bytes = 0.0, 0
        self.running = RunningCopy(self.command, self.environment, directory)
        threading.Thread(target=self.sample, daemon=True).start()

    def pids(self) -> list[int]:
        return [self.running.process.pid, *child_processes(self.running.process.pid)]

    def cpu_seconds(self) -> float:
        return float(sum(map(usage.cpu, self.pids())))

    def sample(self) -> None:
        while self.running.process.poll() is None:
            # A file or a process can disappear during a sample.
            with contextlib.suppress(OSError, AssertionError):
                self.peak_mebibytes = max(self.peak_mebibytes, sum(map(usage.resident, self.pids())))
                size = sum(path.stat().st_blocks * 512 for path in self.state.rglob("*"))
                self.peak_state_bytes = max(self.peak_state_bytes, size)
            time.sleep(SAMPLE_SECONDS)

    def wait(self, condition: Callable[[], object]) -> None:
        def is_met() -> object:
            assert self.running.process.poll() is None, self.running.output
            return condition()

        eventually(is_met, lambda: self.running.output, TIMEOUT_SECONDS)

    def catch_up(self) -> None:
        self.wait(lambda: "delay at most" in self.running.output)

    def select(self, expression: str, clause: str = "") -> Any:
        query = f"SELECT {expression} FROM iceberg_scan('{self.lake}/public/orders') {clause}"
        return reader(DuckDB).database.execute(query).fetchone()[0]

    def verify(self) -> None:
        done = subprocess.run([*self.command, "--verify"], env=self.environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr


@contextlib.contextmanager
def copy_of(setup: Callable[[PostgreSQL], str]) -> Iterator[tuple[PostgreSQL, Copy]]:
    """Fills a new database, and yields a copy that has caught up. Afterwards the copy must equal the database."""
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="martlet-bench-")))
        server = PostgreSQL(PORT_BASE + 50)
        stack.callback(server.stop)
        server.sql(setup(server))
        copy = Copy(server, directory)
        stack.callback(copy.running.kill)
        copy.catch_up()
        yield server, copy
        copy.verify()
        copy.running.interrupt()


def cost(options: Any) -> None:
    """Compares the CPU time of a first copy, including the start of its processes, with that of other tools."""
    report, rows = options.report, int(COMPARED_ROWS * options.iceberg_scale)
    with copy_of(lambda server: TABLE + insertion(server, 1, rows)) as (server, copy):
        seconds = copy.cpu_seconds()
        report.row(f"copy: CPU per row, {rows:,} rows", seconds * 1e6 / rows, "us")

        def compare(name: str, theirs: float, limit: str) -> None:
            report.row(f"  {name}", theirs * 1e6 / rows, "us")
            report.row("    copy / this", seconds / theirs, "times", limit)

        compare("DuckDB, CSV to Parquet", copy_references.duckdb_export(server, copy.directory), "aim: 3")
        if options.baseline:
            theirs = copy_references.connect_pipeline(options.baseline, server, copy.directory, rows)
            compare("broker, capture and sink of the baseline", theirs, "<= 0.5")
        else:
            report.warn("The copy was not compared with a broker and a worker. Set BASELINE to a Martlet binary.")
        if copy_references.has_debezium():
            snapshots = copy_references.debezium_snapshots(server, copy.directory, rows)
            compare("Debezium and Kafka, default JSON", snapshots[True], "<= 0.5")
            compare("Debezium and Kafka, JSON without schemas", snapshots[False], "")
        else:
            report.warn("The copy was not compared with Debezium. Set KAFKA_HOME and DEBEZIUM_HOME.")


def first_copy(options: Any) -> None:
    report, rows = options.report, int(FIRST_COPY_ROWS * options.iceberg_scale)
    with copy_of(lambda server: TABLE + insertion(server, 1, rows)) as (server, copy):
        seconds = copy.cpu_seconds()
        size = int(server.sql("SELECT pg_table_size('orders')")[0][0])
        report.row("copy: size of the table", size / 1e6, "MB", digits=0)
        report.row("copy: CPU per row of the first copy", seconds * 1e6 / rows, "us")
        report.row("copy: peak state / size of the table", copy.peak_state_bytes / size, "x", "< 1")
        report.row("copy: peak memory, first copy", copy.peak_mebibytes, "MiB", "< 512", digits=0)


def many_tables(options: Any) -> None:
    report, scale = options.report, options.iceberg_scale

    def setup(server: PostgreSQL) -> str:
        table = TABLE + insertion(server, 1, max(int(ROWS_PER_TABLE * scale), 1))
        return "".join(table.replace("orders", f"orders{number}") for number in range(TABLES))

    with copy_of(setup) as (_, copy):
        report.row(f"copy: peak memory, {TABLES} tables", copy.peak_mebibytes, "MiB", "< 512", digits=0)


def large_transaction(options: Any) -> None:
    report, rows = options.report, int(TRANSACTION_ROWS * options.iceberg_scale)
    with copy_of(lambda _: TABLE) as (server, copy):
        server.sql(insertion(server, 1, rows))
        copy.wait(lambda: copy.select("count(*)") == rows)
        report.row("copy: CPU per streamed row", copy.cpu_seconds() * 1e6 / rows, "us")
        report.row(f"copy: peak memory, transaction of {rows:,} rows", copy.peak_mebibytes, "MiB", "< 512", digits=0)


def delay(options: Any) -> None:
    """Updates random rows ten times a second, and measures when DuckDB reads the further changes of one row."""
    report, scale = options.report, options.iceberg_scale
    rows, batch = int(CHANGED_TABLE_ROWS * scale), max(int(CHANGES_PER_SECOND * scale) // 10, 1)
    load = f"""DO $$ DECLARE start timestamptz = clock_timestamp(); BEGIN FOR step IN 1..{LOAD_SECONDS * 10} LOOP
        UPDATE orders SET total = total + 1
            WHERE id = ANY (ARRAY(SELECT 2 + floor(random() * {rows - 1})::bigint FROM generate_series(1, {batch})));
        COMMIT;
        PERFORM pg_sleep_until(start + step * interval '100 ms');
    END LOOP; END $$"""
    with copy_of(lambda server: TABLE + insertion(server, 1, rows)) as (server, copy):
        writer = subprocess.Popen([*server.client("postgres"), "-c", load])
        delays: list[float] = []
        start_seconds = copy.cpu_seconds()
        while writer.poll() is None:
            start = time.monotonic()
            server.sql(f"UPDATE orders SET customer = {-1 - len(delays)} WHERE id = 1")
            copy.wait(lambda: copy.select("customer", "WHERE id = 1") == -1 - len(delays))
            delays.append(time.monotonic() - start)
        assert writer.returncode == 0, "the load has failed"
        report.row(f"copy: delay at {batch * 10:,} changes/s", delays, "s", "<= 5")
        report.row("copy: CPU at that rate", (copy.cpu_seconds() - start_seconds) / LOAD_SECONDS, "cores")


def plan(options: Any) -> list[tuple[str, float, Callable[[], None]]]:
    """Returns the selected benchmarks as (name, estimated seconds, function)."""
    cells = {"cost": cost, "first": first_copy, "tables": many_tables, "transaction": large_transaction, "delay": delay}
    return [
        (f"copy {name}", 300, functools.partial(cell, options)) for name, cell in cells.items() if options.cell in name
    ]
