"""Plots benchmark results as SVG: latency by percentile, throughput over time, and request cost against broker size."""

import math
import statistics
from html import escape
from typing import NamedTuple

COLOURS = ["#1b6ca8", "#d1495b", "#2e933c", "#edae49", "#7b4b94", "#00798c", "#8d6a4f", "#5c677d"]
WIDTH, HEIGHT = 960, 320
# The right margin holds the legend.
LEFT, RIGHT, TOP, BOTTOM = 62, 320, 34, 44


class Panel(NamedTuple):
    title: str
    x: str
    # The name and the points of each line.
    lines: list
    # (value, label) pairs for the x axis. If the list is empty, numeric ticks are generated.
    ticks: list = []
    # The logarithmic axes: "x", "y" or "xy".
    logarithmic: str = ""


class Scale:
    """A mapping from values to coordinates on one axis. A logarithmic scale starts at a power of ten."""

    def __init__(self, values, start, end, is_logarithmic):
        self.is_logarithmic = is_logarithmic
        self.start, self.end = start, end
        most = max(values)
        if is_logarithmic:
            self.least = math.floor(math.log10(min(values)))
            self.most = max(math.ceil(math.log10(most)), self.least + 1)
            self.ticks = [10.0**n for n in range(self.least, self.most + 1)]
        else:
            step = 10 ** math.floor(math.log10(most or 1))
            step = next(s for s in (step / 5, step / 2, step, 2 * step) if most / s <= 6)
            self.least, self.most = 0, math.ceil(most / step) * step or 1
            self.ticks = [n * step for n in range(round(self.most / step) + 1)]

    def place(self, value):
        at = math.log10(value) if self.is_logarithmic else value
        return self.start + (at - self.least) / (self.most - self.least) * (self.end - self.start)


def _text(x, y, words, anchor="middle", more=""):
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" {more}>{escape(words)}</text>'


def _panel(panel):
    points = [point for _, line in panel.lines for point in line]
    x = Scale([p[0] for p in points], LEFT, WIDTH - RIGHT, "x" in panel.logarithmic)
    y = Scale([p[1] for p in points], HEIGHT - BOTTOM, TOP, "y" in panel.logarithmic)
    out = [
        _text(LEFT, 20, panel.title, "start", 'font-weight="bold"'),
        _text((LEFT + WIDTH - RIGHT) / 2, HEIGHT - 8, panel.x),
    ]
    for value in y.ticks:
        at = y.place(value)
        out.append(f'<path d="M{LEFT} {at:.1f}H{WIDTH - RIGHT}" stroke="#ddd"/>')
        out.append(_text(LEFT - 6, at + 4, f"{value:g}", "end"))
    for value, words in panel.ticks or [(v, f"{v:,.12g}") for v in x.ticks]:
        at = x.place(value)
        out.append(f'<path d="M{at:.1f} {HEIGHT - BOTTOM}v5" stroke="#555"/>')
        out.append(_text(at, HEIGHT - BOTTOM + 18, words))
    for number, (name, line) in enumerate(panel.lines):
        colour = COLOURS[number % len(COLOURS)]
        path = " ".join(f"{x.place(a):.1f},{y.place(b):.1f}" for a, b in line)
        out.append(f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>')
        out.append(_text(WIDTH - RIGHT + 24, TOP + 8 + 16 * number, name, "start", f'fill="{colour}"'))
    return out


def draw(panels):
    """Returns an SVG document with all non-empty panels stacked vertically."""
    panels = [panel for panel in panels if panel.lines]
    out = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{len(panels) * HEIGHT}" '
        'font-family="sans-serif" font-size="12"><rect width="100%" height="100%" fill="white"/>'
    ]
    for number, panel in enumerate(panels):
        out.append(f'<g transform="translate(0 {number * HEIGHT})">')
        out += _panel(panel) + ["</g>"]
    return "\n".join(out + ["</svg>"]) + "\n"


# The x position of each percentile p, which is 1 / (1 - p).
PERCENTILES = {
    "p50": 2,
    "p75": 4,
    "p90": 10,
    "p95": 20,
    "p99": 100,
    "p99.5": 200,
    "p99.9": 1e3,
    "p99.95": 2e3,
    "p99.99": 1e4,
}


def _latency_curves(rows):
    """Returns a panel for each disk, axis and kind of latency. Each system has a line for p50 and a line for p99.9."""
    panels = {}
    for row in (row for row in rows if "point" in row):
        disk, axis, value = row["point"]
        for kind, title in (("ack", "Publish latency"), ("e2e", "End-to-end latency")):
            if row["median"][f"{kind} p50"] is None:
                continue
            lines = panels.setdefault((f"{title}, ms: {disk}", axis), {})
            for percentile in ("p50", "p99.9"):
                latency = max(row["median"][f"{kind} {percentile}"], 0.01)
                lines.setdefault(f"{row['side']}, {percentile}", []).append((value, latency))
    return [
        Panel(title, axis, [line for line in lines.items() if len(line[1]) > 1], logarithmic="xy")
        for (title, axis), lines in panels.items()
    ]


def picture(rows):
    """Returns the SVG plot for the rows of a report."""
    ticks = [
        (rare, name[1:] + " %")
        for name, rare in PERCENTILES.items()
        if name in ("p50", "p90", "p99", "p99.9", "p99.99")
    ]
    latencies, speeds, curves = [], [], {"partitions": {}, "connections": {}}
    for row in rows:
        name = row["what"] if row.get("side") == "martlet" else f"{row['what']} ({row.get('side')})"
        runs = row.get("runs", [])
        if runs and row["is_steady"]:
            latencies.append(
                (
                    name,
                    [(rare, max(statistics.median(run[p] for run in runs), 0.01)) for p, rare in PERCENTILES.items()],
                )
            )
        elif runs and row["is_drawn"]:
            run = sorted(runs, key=lambda run: run["MB/s"])[len(runs) // 2]
            speeds.append((name, [(n / 10 + 0.1, speed) for n, speed in enumerate(run["timeline"])]))
        elif "held" in row:
            what, number, of = row["held"]
            curves[of].setdefault(what, []).append((number, row["median"]))
    return draw(
        [
            Panel("Latency of steady loads, ms", "of the records are faster", latencies, ticks, "xy"),
            Panel("Throughput, MB/s", "seconds", [line for line in speeds if len(line[1]) > 1]),
            *(
                Panel(
                    "Processor time of a request, us",
                    f"{of} that the broker holds",
                    list(lines.items()),
                    logarithmic="x",
                )
                for of, lines in curves.items()
            ),
            *_latency_curves(rows),
        ]
    )
