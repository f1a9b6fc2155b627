"""Measures the operations of `table` on one node of each system in turn, and prints the ratios of their CPU times."""

import argparse
import contextlib
import functools
import os
import statistics
import tempfile
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import distribution
from apache_kafka import KAFKA, MARTLET, PORT_BASES, warm_up_kafka
from operations import tools
from operations.broker import Broker
from operations.table import OPERATIONS, RECORDS, TOOLS, Operation, Tool
from report import short
from usage import CpuMeter, prefault_memory

# The names of the columns. Martlet's cost is divided by each other column.
OURS, THEIRS, BASELINE, KCAT = "martlet", "kafka", "baseline", "kcat"
BASELINE_PORT_BASE = PORT_BASES[MARTLET] + 20
# The seconds of one run of an operation.
RUN_SECONDS, QUICK_RUN_SECONDS = 1.0, 0.25
# The limit on each warm-up of Kafka with `--quick`, in seconds.
QUICK_WARM_UP = 60
# A node with other settings runs few operations, so it gets only a part of the time for its warm-up.
DEFAULT_SETUP, SPECIAL_WARM_UP_DIVISOR = (False, ()), 4
WRITTEN_GIGABYTES_MAX = 0.2
FLOOR_SYNCS, FLOOR_WRITE_BYTES = 300, 128
NAME_WIDTH, COLUMN_WIDTH = 58, 12

# The CPU seconds of one step or one run of a tool, by column.
Costs = dict[str, float]


class Case(NamedTuple):
    """An operation or a tool with one of its sizes."""

    entry: Operation | Tool
    size: int

    @property
    def name(self) -> str:
        return self.entry.name.format(f"{self.size:,}")

    @property
    def setup(self) -> tuple[bool, tuple[tuple[str, Any], ...]]:
        """Whether the case needs a secure node, and its further settings. Cases with the same setup share a node."""
        return (self.entry.is_secure, self.entry.settings) if isinstance(self.entry, Operation) else DEFAULT_SETUP


def measure_operation(broker: Broker, operation: Operation, size: int, seconds: float) -> float:
    """Repeats the operation for `seconds`, and returns the broker's CPU seconds for one step, without JIT compilers."""
    with contextlib.contextmanager(operation.prepare)(broker, size) as step:
        limit = operation.total_size // size if operation.is_repeatable else 1
        if operation.is_repeatable:
            step()
        if operation in RECORDS:
            prefault_memory(WRITTEN_GIGABYTES_MAX)
        meter, steps, end = CpuMeter(broker.side.pids), 0, time.monotonic() + seconds
        while steps == 0 or (steps < limit and time.monotonic() < end):
            step()
            steps += 1
        used, compiler_share = meter.read()
    return used * (1 - compiler_share) / steps


def measure_case(case: Case, brokers: dict[str, Broker], seconds: float) -> Costs:
    """Runs a case once on each broker."""
    for broker in brokers.values():
        # The broker may have closed an idle connection, and a failed case may have left unread responses.
        broker.reconnect()
    if isinstance(case.entry, Operation):
        return {name: measure_operation(broker, case.entry, case.size, seconds) for name, broker in brokers.items()}
    costs = {}
    for name, broker in brokers.items():
        with contextlib.contextmanager(case.entry.prepare)(broker, case.size) as command:
            costs[name] = tools.run_own_tool(broker, command)
            if name == OURS and command.kcat:
                costs[KCAT] = tools.run_kcat(broker, command)
    return costs


def warm_up(kafka: Broker, cases: list[Case], seconds: float, options: argparse.Namespace) -> None:
    # An operation that cannot be repeated runs only with its small size, because its preparation is slow.
    operations = [
        (entry, size)
        for entry, size in cases
        if isinstance(entry, Operation) and (entry.is_repeatable or size == entry.sizes[0])
    ]

    def run_round() -> None:
        for operation, size in operations:
            measure_operation(kafka, operation, size, seconds)

    if operations:
        limit = min(options.warm_up, QUICK_WARM_UP) if options.quick else options.warm_up
        if cases[0].setup != DEFAULT_SETUP:
            limit //= SPECIAL_WARM_UP_DIVISOR
        warm_up_kafka(kafka.side, "operations", run_round, argparse.Namespace(report=options.report, warm_up=limit))


def measure_cases(cases: list[Case], options: argparse.Namespace) -> dict[Case, Costs]:
    """Starts one node of each system, and returns the median costs of each case that did not fail."""
    seconds = options.seconds or (QUICK_RUN_SECONDS if options.quick else RUN_SECONDS)
    systems = {OURS: (MARTLET, PORT_BASES[MARTLET], None)}
    if distribution.HOME:
        systems[THEIRS] = (KAFKA, PORT_BASES[KAFKA], None)
    if options.baseline:
        systems[BASELINE] = (MARTLET, BASELINE_PORT_BASE, options.baseline)
    is_secure, settings = cases[0].setup
    results = {}
    with contextlib.ExitStack() as stack:
        brokers = {
            name: stack.enter_context(Broker(*system, is_secure, **dict(settings))) for name, system in systems.items()
        }
        if THEIRS in brokers:
            warm_up(brokers[THEIRS], cases, seconds, options)
        for case in cases:
            try:
                runs = [measure_case(case, brokers, seconds) for _ in range(options.runs)]
            except Exception as error:  # The remaining cases still run.
                options.report.failed(case.name, error)
            else:
                results[case] = {column: statistics.median(run[column] for run in runs) for column in runs[0]}
    return results


def sync_floor() -> float:
    """Returns the CPU seconds of a small write to a preallocated file and of its sync, which no broker can avoid."""
    with tempfile.TemporaryFile(buffering=0) as file:
        file.write(bytes(FLOOR_SYNCS * FLOOR_WRITE_BYTES))
        os.fsync(file.fileno())
        began = time.thread_time()
        for number in range(FLOOR_SYNCS):
            os.pwrite(file.fileno(), b"x" * FLOOR_WRITE_BYTES, number * FLOOR_WRITE_BYTES)
            os.fdatasync(file.fileno())
        return (time.thread_time() - began) / FLOOR_SYNCS


def print_table(title: str, results: dict[str, Costs]) -> None:
    """Prints the costs in microseconds and Martlet's ratios. The row with the worst first ratio is the first row."""
    others = [column for column in (THEIRS, KCAT, BASELINE) if any(column in costs for costs in results.values())]
    ratios = {
        name: {column: costs[OURS] / costs[column] for column in others if column in costs}
        for name, costs in results.items()
    }

    def print_row(name: str, cells: list[str]) -> None:
        print(name.ljust(NAME_WIDTH) + "".join(cell.rjust(COLUMN_WIDTH) for cell in cells), flush=True)

    print_row(f"\n{title}".ljust(NAME_WIDTH + 1), [OURS, *others, *(f"/ {column}" for column in others)])
    for name in sorted(results, key=lambda name: -next(iter(ratios[name].values()), 0)):
        costs = [results[name][column] * 1e6 if column in results[name] else None for column in (OURS, *others)]
        print_row(name, [*map(short, costs), *(short(ratios[name].get(column)) for column in others)])
    if others:
        medians = [statistics.median(row[column] for row in ratios.values() if column in row) for column in others]
        print_row("median", [*[""] * (1 + len(others)), *map(short, medians)])


def compare(cases: list[Case], options: argparse.Namespace) -> None:
    results: dict[Case, Costs] = {}
    for setup in dict.fromkeys(case.setup for case in cases):
        results |= measure_cases([case for case in cases if case.setup == setup], options)
    for kind, title in ((Operation, "CPU microseconds of the broker"), (Tool, "CPU microseconds of the tool")):
        if rows := {case.name: costs for case, costs in results.items() if isinstance(case.entry, kind)}:
            print_table(title, rows)
            options.report.rows += [{"what": name, "cpu_seconds": costs} for name, costs in rows.items()]
    options.report.row("floor: CPU time of one small write and its sync", sync_floor() * 1e6, "us", digits=0)


def plan(options: argparse.Namespace) -> list[tuple[str, float, Callable[[], None]]]:
    """Returns the selected cases as one task of the form (name, estimated seconds, function)."""
    entries: list[Operation | Tool] = [*OPERATIONS, *TOOLS]
    cases = [Case(entry, size) for entry in entries for size in entry.sizes]
    cases = [case for case in cases if options.cell.lower() in case.name.lower()]
    systems = 1 + bool(distribution.HOME) + bool(options.baseline)
    seconds = len(cases) * systems * options.runs * (0.7 if options.quick else 1.5)
    if distribution.HOME:
        seconds += QUICK_WARM_UP if options.quick else options.warm_up
    return [("operations", seconds, functools.partial(compare, cases, options))] if cases else []
