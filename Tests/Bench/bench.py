"""Measures broker throughput, latency, memory, startup and failover on this machine and prints one table.

No figure is asserted. Each figure is the median of several runs, with the minimum and maximum. The floor is the minimum
cost that any broker has on this machine (floor.c). It is measured between the runs, because the machine's speed varies
from minute to minute. If a benchmark fails, the failure is reported, the others still run, and the exit status is 1.
"""

import argparse
import functools
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from dataclasses import replace

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))
sys.path.insert(0, HERE)

import apache_kafka  # noqa: E402
import backup  # noqa: E402
import batch_cost  # noqa: E402
import client_bench  # noqa: E402
import connector_cost  # noqa: E402
import console_bench  # noqa: E402
import copy_bench  # noqa: E402
import counts  # noqa: E402
import group_bench  # noqa: E402
import iceberg_bench  # noqa: E402
import library_floors  # noqa: E402
import lifecycle  # noqa: E402
import openmessaging  # noqa: E402
import ordered_queues  # noqa: E402
import peak  # noqa: E402
import planner  # noqa: E402
import registry  # noqa: E402
import replicated_operations  # noqa: E402
import rolling_restart  # noqa: E402
import streams  # noqa: E402
import tiered_storage  # noqa: E402
from cells import BASE, CELLS  # noqa: E402
from curves import curves  # noqa: E402
from growth import comparison as growth  # noqa: E402
from loads import ComparisonCluster, MartletCluster, count, measure_on_new_topic  # noqa: E402
from operations import comparison  # noqa: E402
from plot import picture  # noqa: E402
from programs import Programs  # noqa: E402
from report import Report  # noqa: E402
from scale import scale  # noqa: E402


def groups(table, _):
    group_bench.measure(table)


def requests(table, _):
    recorded = counts.read("release")
    for name, found in counts.measure().items():
        for what, now, before in zip(("instructions", "allocations"), found, recorded[name]):
            table.row(f"{name}: {what}", now, "", f"was {before:.0f}", digits=0)


# Each entry holds the function, its estimated fixed duration in seconds, and the estimated seconds per run.
PARTS = {
    "start": (lifecycle.start, 1, 0.5),
    "idle": (lifecycle.idle, 3, 6),
    "partitions": (lifecycle.partitions, 1, 10),
    "failover": (lifecycle.failover, 5, 20),
    "curves": (curves, 30, 5),
    "scale": (scale, 60, 10),
    "library-floors": (library_floors.measure, 1, 1),
    "batch-cost": (batch_cost.builds, 0, 90),
    "event-loops": (batch_cost.event_loops, 0, 80),
    "client": (client_bench.measure, 5, 20),
    "groups": (groups, 100, 0),
    "counts": (requests, 25, 0),
    "planner": (planner.measure, 0, 30),
    "backup": (backup.measure, 90, 10),
    "registry": (registry.lookups, 15, 2),
    "schema-validation": (registry.validation, 25, 0),
    "console": (console_bench.measure, 80, 150),
    "streams": (streams.compare, 260, 25),
    "streams-recovery": (streams.recover, 40, 2),
    "tiered": (tiered_storage.measure, 190, 130),
    "tiered-latency": (tiered_storage.measure_paced_latency, 25, 90),
    "tiered-read-ahead": (tiered_storage.measure_read_ahead, 150, 0),
}
QUICK = ("loads", "start", "idle")
WORKLOAD_SECONDS = (3, 4)


class Loads:
    """Runs the cells of cells.py, alternating between Martlet and the comparison cluster if there is one."""

    def __init__(self, report, options, programs):
        self.report, self.options, self.programs = report, options, programs

    def cell(self, cell):
        load = cell.load
        theirs = ComparisonCluster(self.options.against, self.options.against_pids) if self.options.against else None
        if theirs:
            # Use as many brokers as the comparison cluster has.
            brokers = len(theirs.servers.split(","))
            if brokers < load.replication or load.cold or load.way == "catch-up":
                print(f"{cell.name}: skipped, because the comparison cluster does not support it", flush=True)
                return
            load = replace(load, nodes=brokers)
        figures = {}
        with MartletCluster(load.nodes) as ours:
            for turn in range(self.options.runs):
                for side in filter(None, (ours, theirs)):
                    figures.setdefault(side.name, []).append(self._run(cell, load, side, turn))
        for run, more in zip(figures[ours.name], [count(load, self.programs)] if load.way != "catch-up" else []):
            run |= more
        for name, runs in figures.items():
            self.report.load(cell, name, runs)
        if theirs:
            self.report.ratio(cell.name, *figures.values())

    def _run(self, cell, load, side, turn):
        figures = measure_on_new_topic(side, load, f"bench-{os.getpid()}-{CELLS.index(cell)}-{turn}", self.programs)
        if load.way == "catch-up":
            return figures
        if load.rate == 0 and "s/GB" in figures:
            way = "replicas" if load.durable and load.replication > 1 else load.way
            figures["floor"] = figures["s/GB"] / self.programs.floor(way, 500)
            if way == "fetch" or cell.name == BASE:
                model = "polled" if way == "fetch" else "batched"
                figures["model"] = figures["s/GB"] / self.programs.floor(model, 500)
        elif load.durable:
            figures["sync p99"] = self.programs.floor("sync", 500)
        elif load.replication > 1 and "us/record" in figures:
            figures["floor"] = figures["us/record"] / self.programs.floor("record", 4000)
        return figures


def plan(options):
    """Returns the selected benchmarks as (name, estimated seconds, function)."""
    report, runs = options.report, options.runs
    loads = Loads(report, options, options.programs)
    first, more = WORKLOAD_SECONDS
    chosen = options.only or (QUICK if options.quick else ("loads", *PARTS))
    tasks = [
        (cell.name, first + more * runs, lambda cell=cell: loads.cell(cell))
        for cell in CELLS
        if "loads" in chosen and options.cell in cell.name
    ]
    if not options.against and not options.cell:
        arguments = {
            "batch-cost": [options.seconds, options.baseline],
            "event-loops": [options.seconds],
            "streams": [options.streams_scale],
            "streams-recovery": [options.state_mb],
            "tiered": [options.programs],
            "tiered-latency": [options.programs],
            "tiered-read-ahead": [options.programs],
        }
        tasks += [
            (name, first + more * runs, functools.partial(part, report, runs, *arguments.get(name, [])))
            for name, (part, first, more) in PARTS.items()
            if name in chosen
        ]
    if "kafka" in chosen:
        tasks += apache_kafka.plan(options) + replicated_operations.plan(options)
    if "growth" in chosen:
        tasks += growth.plan(options)
    if "operations" in chosen:
        tasks += comparison.plan(options)
    if "openmessaging" in chosen:
        tasks += openmessaging.plan(options)
    if "peak" in chosen:
        tasks += peak.plan(options)
    if "queues" in chosen:
        tasks += ordered_queues.plan(options)
    if "connectors" in chosen:
        tasks += connector_cost.plan(options)
    if "iceberg" in chosen:
        tasks += iceberg_bench.plan(options)
    if "copy" in chosen:
        tasks += copy_bench.plan(options)
    if "rolling-restart" in chosen:
        tasks.append(("rolling-restart", 240, functools.partial(rolling_restart.measure, report, options.replicas)))
    return tasks


def save(report, directory):
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "results.json"), "w") as file:
        json.dump(report.contents(), file, indent=1)
    with open(os.path.join(directory, "results.svg"), "w") as file:
        file.write(picture(report.rows))


def perform(tasks, report, output):
    """Runs the tasks. The results are saved to the directory `output` after each task, even if it was interrupted."""
    began, expected = time.monotonic(), sum(seconds for _, seconds, _ in tasks)
    print(f"parts: {len(tasks)}, estimated time: {max(1, round(expected / 60))} min", flush=True)
    done = 0
    for number, (name, seconds, task) in enumerate(tasks, 1):
        left = (expected - done) * (max(1, (time.monotonic() - began) / done) if done else 1)
        if sys.stderr.isatty():
            print(f"\r\033[K[{number}/{len(tasks)}, {left / 60:.0f} min left] {name}\r", end="", file=sys.stderr)
        try:
            task()
        except Exception as error:  # Continue with the remaining benchmarks after any error.
            report.failed(name, error)
        finally:
            if output:
                save(report, output)
        done += seconds
    report.explain()


def read_options():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parts = ("loads", "kafka", "openmessaging", "peak", "queues", "connectors", "iceberg", "copy")
    parts += ("operations", "growth", "rolling-restart", *PARTS)
    parser.add_argument("--only", type=lambda text: text.split(","), help=f"parts: {', '.join(parts)}")
    parser.add_argument("--cell", default="", help="run only the workloads whose name contains this text")
    parser.add_argument("--runs", type=int, help="runs per workload (default: 3, or 1 with --quick)")
    parser.add_argument("--quick", action="store_true", help="run the workloads and the short benchmarks once")
    parser.add_argument("--against", help="HOST:PORT,…: all brokers of a cluster to compare with")
    parser.add_argument(
        "--against-pids",
        type=lambda text: [int(pid) for pid in text.split(",")],
        default=[],
        help="the process IDs of those brokers, if they run on this machine",
    )
    parser.add_argument("--streams-scale", type=float, default=1, help="factor for the input size of `streams`")
    parser.add_argument("--iceberg-scale", type=float, default=1, help="factor for the sizes of `iceberg` and `copy`")
    parser.add_argument("--state-mb", type=int, default=1000, help="megabytes of local state in `streams-recovery`")
    parser.add_argument("--warm-up", type=int, default=900, help="limit in seconds on the warm-up of a Kafka cluster")
    parser.add_argument("--seconds", type=int, help="duration of each run (the default depends on the part)")
    parser.add_argument(
        "--axis",
        type=lambda text: text.split(","),
        help="run only the shapes of `openmessaging` on these axes, such as `partitions`",
    )
    parser.add_argument(
        "--baseline",
        type=os.path.abspath,
        help="another Martlet binary for `batch-cost`, `connectors`, `copy` and `operations`",
    )
    parser.add_argument("--replicas", type=int, default=rolling_restart.REPLICAS, help="size of `rolling-restart`")
    parser.add_argument("--rate", type=int, help="records/s of the shapes in `openmessaging` that vary no rate")
    parser.add_argument("--kafka-scale", type=float, default=1, help="factor for the record counts of `kafka`")
    parser.add_argument("--trials", type=int, default=5, help="failover trials per fault in `kafka`, or 0 for none")
    parser.add_argument("--output", help="directory for results.json and results.svg")
    options = parser.parse_args()
    options.runs = options.runs or (1 if options.quick else 3)
    unknown = set(options.only or []) - set(parts)
    if unknown:
        parser.error(f"there is no part {', '.join(unknown)}; the parts are: {', '.join(parts)}")
    if options.baseline and not shutil.which(options.baseline):
        parser.error(f"the baseline {options.baseline} is not an executable file")
    if os.environ.get("KAFKA_HOME") and (reason := apache_kafka.distribution.missing_prerequisite()):
        parser.error(f"KAFKA_HOME is set, but Apache Kafka cannot run: {reason}")
    axes = {shape.axis for shape in openmessaging.SHAPES}
    if unknown := set(options.axis or []) - axes:
        parser.error(f"there is no axis {', '.join(unknown)}; the axes are: {', '.join(sorted(axes))}")
    if {"kafka", "peak"} & set(options.only or []) and (reason := apache_kafka.missing_prerequisite()):
        parser.error(f"the comparison with Apache Kafka cannot run: {reason}")
    return options


def main():
    # Turn SIGTERM into a normal exit, so that cleanup stops the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    options = read_options()
    options.report = report = Report()
    with tempfile.TemporaryDirectory(prefix="martlet-bench-") as directory:
        options.programs = Programs(directory)
        tasks = plan(options)
        if not tasks:
            sys.exit("The options select no workload. CELL must be a part of a name that a run without CELL prints.")
        perform(tasks, report, options.output)
    if options.output:
        print(f"\nresults.json and results.svg are in {options.output}")
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
