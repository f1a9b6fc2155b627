"""Measures each operation on a node of the usual size and on a node of ten times that size, and prints the ratios."""

import argparse
import contextlib
import functools
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from apache_kafka import MARTLET, PORT_BASES
from growth.dimensions import COMMON, DIMENSIONS, Dimension
from operations.broker import Broker, Step
from operations.table import Operation
from report import short
from usage import cpu

FACTOR = 10
# An operation on one object may cost this many times as much on the larger node.
RATIO_MAX = 1.5
SESSION_TIMEOUT_MS = 3_600_000
SETTINGS = {
    # With more loops, a request would cost more on the node where another loop happens to own its partition.
    "num.event.loops": 1,
    # These are the defaults, which the part `operations` changes.
    "log.cleaner.backoff.ms": 15_000,
    "deleted.topic.retention.ms": 86_400_000,
    # The existing members send no heartbeats.
    "group.share.max.size": 1_000,
    **{
        f"group.{protocol}.{setting}.timeout.ms": SESSION_TIMEOUT_MS
        for protocol in ("consumer", "share")
        for setting in ("session", "max.session")
    },
}
# The seconds of one run of an operation, and of the measurement of the idle nodes. The full measurement of the idle
# nodes includes the periodic flush of all logs.
RUN_SECONDS, QUICK_RUN_SECONDS = 1.0, 0.2
IDLE_SECONDS, QUICK_IDLE_SECONDS = 60, 15
NAME_WIDTH, COLUMN_WIDTH = 62, 12


class Costs(NamedTuple):
    """The CPU seconds of one step of an operation, or of one idle second."""

    usual: float
    large: float

    @property
    def ratio(self) -> float:
        return self.large / self.usual


@contextlib.contextmanager
def filled_brokers(
    dimension: Dimension, usual_size: int, before_start: Callable[[Broker], None] = lambda _: None
) -> Iterator[list[Broker]]:
    """Yields a node with `usual_size` objects, and a node with FACTOR times as many."""
    with contextlib.ExitStack() as stack:
        brokers = []
        for index, size in enumerate((usual_size, FACTOR * usual_size)):
            broker = Broker(MARTLET, PORT_BASES[MARTLET] + 20 * index, is_secure=dimension.is_secure, **SETTINGS)
            before_start(broker)
            dimension.fill(stack.enter_context(broker), size, stack)
            brokers.append(broker)
        yield brokers


def measure(brokers: list[Broker], work: Callable[[], float]) -> Costs:
    """Returns the CPU seconds that each node uses during `work`, divided by the result of `work`."""
    pids = [broker.node.process.pid for broker in brokers]
    before = [cpu(pid) for pid in pids]
    amount = work()
    return Costs(*((cpu(pid) - start) / amount for pid, start in zip(pids, before)))


def sleep(seconds: float) -> float:
    time.sleep(seconds)
    return seconds


def alternate(steps: list[Step], seconds: float, count_max: int) -> int:
    """Performs the steps in turn, so that the speed of the machine is the same for each. Returns the repetitions."""
    count, end = 0, time.monotonic() + seconds
    while count == 0 or (count < count_max and time.monotonic() < end):
        for step in steps:
            step()
        count += 1
    return count


def measure_operation(brokers: list[Broker], operation: Operation, seconds: float, runs: int) -> Costs:
    """Returns the costs of one step in the run that has the median ratio. They include the nodes' periodic work."""
    with contextlib.ExitStack() as stack:
        steps = [stack.enter_context(contextlib.contextmanager(operation.prepare)(each, 1)) for each in brokers]
        alternate(steps, 0, 1)
        run = functools.partial(alternate, steps, seconds, operation.total_size // runs)
        return sorted((measure(brokers, run) for _ in range(runs)), key=lambda costs: costs.ratio)[runs // 2]


def print_table(title: str, unit: float, rows: dict[str, Costs]) -> None:
    def print_row(name: str, cells: list[str]) -> None:
        print(name.ljust(NAME_WIDTH) + "".join(cell.rjust(COLUMN_WIDTH) for cell in cells), flush=True)

    print()
    print_row(title, ["usual", f"{FACTOR} times", "ratio"])
    for name, costs in sorted(rows.items(), key=lambda row: -row[1].ratio):
        print_row(name, [short(costs.usual / unit), short(costs.large / unit), short(costs.ratio)])


def compare(selection: dict[Dimension, list[Operation]], options: argparse.Namespace) -> None:
    seconds = options.seconds or (QUICK_RUN_SECONDS if options.quick else RUN_SECONDS)
    idle, results = {}, {}
    for dimension, operations in selection.items():
        with filled_brokers(dimension, dimension.usual_size) as brokers:
            # The first flush of new logs belongs to their creation.
            idle_seconds = QUICK_IDLE_SECONDS if options.quick else IDLE_SECONDS
            time.sleep(idle_seconds)
            idle[f"{dimension.usual_size:,} {dimension.name}"] = measure(
                brokers, functools.partial(sleep, idle_seconds)
            )
            for operation in operations:
                name = f"{dimension.name}: {operation.name}"
                try:
                    results[name] = measure_operation(brokers, operation, seconds, max(options.runs, 3))
                except Exception as error:  # The remaining operations still run, on new connections.
                    options.report.failed(name, error)
                    for broker in brokers:
                        broker.reconnect()
    print_table("CPU microseconds of one operation", 1e-6, results)
    print(f"{sum(costs.ratio > RATIO_MAX for costs in results.values())} of {len(results)} ratios exceed {RATIO_MAX}")
    print_table("CPU milliseconds per second of an idle node", 1e-3, idle)
    for kind, rows in (("growth", results), ("growth, idle", idle)):
        options.report.rows += [{"what": f"{kind}: {name}", "cpu_seconds": c._asdict()} for name, c in rows.items()]


def plan(options: argparse.Namespace) -> list[tuple[str, float, Callable[[], None]]]:
    """Returns the selected operations as one task of the form (name, estimated seconds, function)."""
    selection = {}
    for dimension in DIMENSIONS:
        candidates = (*dimension.operations, *COMMON)
        if chosen := [each for each in candidates if options.cell.lower() in f"{dimension.name}: {each.name}".lower()]:
            selection[dimension] = chosen
    idle, run = (QUICK_IDLE_SECONDS, QUICK_RUN_SECONDS) if options.quick else (IDLE_SECONDS, RUN_SECONDS)
    seconds = sum(10 + 2 * idle + max(options.runs, 3) * run * len(chosen) for chosen in selection.values())
    return [("growth", seconds, functools.partial(compare, selection, options))] if selection else []
