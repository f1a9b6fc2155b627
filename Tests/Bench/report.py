"""The benchmark results table.

Rows are printed as they arrive and kept for the JSON output. Each figure is a median, with the minimum and maximum.
"""

import os
import statistics

# The name and description of each workload column.
COLUMNS = {
    "MB/s": "payload",
    "p50": "milliseconds from a record's scheduled send time until it is acknowledged or consumed",
    "p99": "",
    "p99.9": "",
    "s/GB": "CPU seconds of all brokers per 10^9 bytes of payload",
    "us/record": "CPU microseconds of all brokers per record",
    "floor": "CPU time relative to floor.c, which is measured between the runs",
    "model": "CPU time relative to a minimal server with six logs, batches and one wake-up per request",
    "RSS MB": "peak resident memory of a broker during the run",
    "calls": "system calls per request of any type, measured in a separate short run",
    "allocs": "allocations per request, measured in the same short run",
}
# The name and description of each column of a latency row.
LATENCY_COLUMNS = {
    "records/s": "the achieved rate",
    "sustained": "the achieved rate relative to the scheduled rate; a lower figure than 1 means that a queue remained",
    "ack p50": "milliseconds from a record's scheduled send time until it is acknowledged",
    "ack p99": "",
    "ack p99.9": "",
    "e2e p50": "milliseconds from a record's scheduled send time until a consumer receives it",
    "e2e p99": "",
    "e2e p99.9": "",
    "us/record": "CPU microseconds of all brokers per record",
    "written": "bytes that all disks have written during the run, per byte of payload",
    "read MB/s": "the rate of the consumer that reads the backlog",
}
WIDE, NARROW = 50, 11
# The fraction of CPU steal time above which the hypervisor's pauses distort the latency percentiles.
STOLEN_MAX = 0.02


def short(number):
    """Formats a number with about three significant digits."""
    if number is None:
        return "-"
    digits = 0 if number >= 100 else 1 if number >= 10 else 2 if number >= 0.2 else 3
    return f"{number:.{digits}f}"


def median(values):
    return statistics.median(values) if values else None


class Report:
    def __init__(self):
        self.rows = []
        self.failures = []
        self.warnings = []
        self._headed = None

    def _head(self, kind, columns):
        if self._headed != kind:
            print("\n" + "what".ljust(WIDE) + "".join(name.rjust(NARROW) for name in columns), flush=True)
        self._headed = kind

    def load(self, cell, side, runs):
        """Prints a line of medians and a line of ranges. Each element of `runs` maps column names to figures."""
        self._head("load", COLUMNS)
        found = {name: [run[name] for run in runs if run.get(name) is not None] for name in COLUMNS}
        middle = {name: median(values) for name, values in found.items()}
        name = cell.name if side == "martlet" else f"  {side}"
        print(name.ljust(WIDE) + "".join(short(middle[c]).rjust(NARROW) for c in COLUMNS))
        if len(runs) > 1:
            spread = [f"{short(min(v))}-{short(max(v))}" if len(v) > 1 else "" for v in found.values()]
            print("".ljust(WIDE) + "".join(text.rjust(NARROW) for text in spread))
        stolen = median([run.get("stolen", 0) for run in runs])
        if stolen > STOLEN_MAX:
            print(f"  CPU steal time was {stolen:.0%} during the run")
        if compiler_share := median([run.get("compiler share", 0) for run in runs]):
            print(f"  the JIT compiler used {compiler_share:.1%} of the brokers' CPU time")
        sync = median([run["sync p99"] for run in runs if "sync p99" in run])
        if sync is not None:
            print(f"  the p99 latency of fdatasync was {short(sync)} ms")
        row = {
            "what": cell.name,
            "side": side,
            "median": middle,
            "runs": runs,
            "is_drawn": cell.is_drawn,
            "is_steady": cell.load.rate > 0,
        }
        self.rows.append(row)

    def latencies(self, name, system, runs, point):
        """Prints the medians of `runs`. `point` is the row's place in the plot: its disk, its axis and its value."""
        self._head("latencies", LATENCY_COLUMNS)
        middle = {column: median([run[column] for run in runs if column in run]) for column in LATENCY_COLUMNS}
        if not self.rows or self.rows[-1]["what"] != name:
            print(name)
        print(f"  {system}".ljust(WIDE) + "".join(short(value).rjust(NARROW) for value in middle.values()), flush=True)
        self.rows.append({"what": name, "side": system, "median": middle, "latency_runs": runs, "point": point})

    def ratio(self, name, ours, theirs):
        """Prints the ratio of Martlet's figures to those of the comparison cluster."""
        pairs = {
            c: (
                median([r[c] for r in ours if r.get(c) is not None]),
                median([r[c] for r in theirs if r.get(c) is not None]),
            )
            for c in COLUMNS
        }
        ratios = {c: a / b if a is not None and b else None for c, (a, b) in pairs.items()}
        print(
            "  ours / theirs".ljust(WIDE)
            + "".join((f"x {short(r)}" if r is not None else "-").rjust(NARROW) for r in ratios.values()),
            flush=True,
        )
        self.rows.append({"what": name, "side": "ratio", "median": ratios})

    def row(self, name, values, unit, target="", digits=2, **more):
        """Prints a single figure that does not belong to a workload. `more` holds extra data for the plot."""
        self._head("row", ["median", "min", "max", "unit", "reference"])
        values = values if isinstance(values, list) else [values]
        figures = [statistics.median(values), min(values), max(values)]
        text = "".join(f"{figure:{NARROW}.{digits}f}" for figure in figures)
        print(f"{name:{WIDE}}{text}{unit:>{NARROW}}{target:>{NARROW}}", flush=True)
        self.rows.append(
            {
                "what": name,
                "median": figures[0],
                "least": figures[1],
                "most": figures[2],
                "values": values,
                "unit": unit,
                "asked": target,
                **more,
            }
        )

    def failed(self, name, error):
        reason = " ".join(str(error).split())[:300] or type(error).__name__
        print(f"{name}: failed: {reason}", flush=True)
        self.failures.append({"what": name, "reason": reason})

    def warn(self, text):
        """Prints a reason to distrust some figures. `explain` repeats the warning."""
        print(f"WARNING: {text}", flush=True)
        self.warnings.append(text)

    def explain(self):
        """Prints the legend of the workload columns and all warnings, once at the end."""
        for key, columns in (("runs", COLUMNS), ("latency_runs", LATENCY_COLUMNS)):
            if not any(key in row for row in self.rows):
                continue
            print()
            for name, meaning in columns.items():
                if meaning:
                    print(f"{name:>10}  {meaning}")
        for text in self.warnings:
            print(f"\nWARNING: {text}")

    def contents(self):
        return {"processors": os.cpu_count(), "rows": self.rows, "failures": self.failures, "warnings": self.warnings}
