"""Draws the plots of docs/performance.md from the measurements in published.tsv, and writes them to docs/images.

With the path of a results.json of `make bench ONLY=openmessaging`, the script first replaces the measurements in
published_latency.tsv, from which it draws the latency curves.

The bar charts have a transparent background and use only mid-tone colours, so they suit light and dark themes.
"""

import argparse
import csv
import json
import os
from html import escape

from plot import Panel, draw

HERE = os.path.dirname(os.path.abspath(__file__))
IMAGES = os.path.join(HERE, "..", "..", "docs", "images")

TITLES = {
    "cpu": "Broker CPU-seconds per GB (lower is better)",
    "failover": "Seconds until a producer resumes after its leader fails (lower is better)",
}
TEXT_COLOUR = "#737b85"
SERIES_COLOURS = ("#2f81d6", "#c9782a")
# All dimensions are in pixels. The left margin holds the row labels, and the right margin the longest bar's value.
WIDTH, LEFT, RIGHT, TOP = 720, 230, 50, 62
BAR_HEIGHT, BAR_PITCH, ROW_GAP = 13, 15, 10
LEGEND_PITCH = 110

LATENCIES = os.path.join(HERE, "published_latency.tsv")
LATENCY_TITLES = {
    "ack p50": "Time to an acknowledgement in ms, median",
    "ack p99": "Time to an acknowledgement in ms, p99",
    "e2e p99": "End-to-end latency in ms, p99",
}
# A system that achieves a smaller fraction of the scheduled rate has a growing queue, and thus no steady latency.
SUSTAINED_MIN = 0.9


def read_plots():
    """Returns the values as {plot: {row: {series: value}}}, in file order. Values stay text to keep their precision."""
    plots = {}
    with open(os.path.join(HERE, "published.tsv"), newline="") as file:
        for line in csv.DictReader(file, delimiter="\t"):
            plots.setdefault(line["plot"], {}).setdefault(line["row"], {})[line["series"]] = line["value"]
    return plots


def text(x, y, content, attributes=""):
    return f'<text x="{x:.1f}" y="{y:.1f}"{attributes}>{escape(content)}</text>'


def bar(x, y, width, colour):
    return f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{BAR_HEIGHT}" fill="{colour}"/>'


def bar_chart(title, rows):
    """Returns an SVG document with one group of horizontal bars per row, on a linear scale that starts at zero."""
    colours = dict(zip(next(iter(rows.values())), SERIES_COLOURS, strict=True))
    maximum = max(float(value) for values in rows.values() for value in values.values())
    elements = [text(0, 18, title, ' font-size="15" font-weight="bold"')]
    for index, (series, colour) in enumerate(colours.items()):
        x = LEFT + index * LEGEND_PITCH
        elements += [bar(x, 34, BAR_HEIGHT, colour), text(x + BAR_HEIGHT + 6, 45, series)]
    y = TOP
    for label, values in rows.items():
        elements.append(text(LEFT - 10, y + len(values) * BAR_PITCH / 2 + 4, label, ' text-anchor="end"'))
        for series, value in values.items():
            width = float(value) / maximum * (WIDTH - LEFT - RIGHT)
            elements += [bar(LEFT, y, width, colours[series]), text(LEFT + width + 6, y + 11, value)]
            y += BAR_PITCH
        y += ROW_GAP
    header = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}" '
        f'font-family="sans-serif" font-size="13" fill="{TEXT_COLOUR}">'
    )
    return "\n".join([header, f"<title>{escape(title)}</title>", *elements, "</svg>"]) + "\n"


def record_latencies(results):
    """Writes the latencies of a benchmark's results to published_latency.tsv, and prints them as a Markdown table."""
    with open(results) as file:
        rows = [row for row in json.load(file)["rows"] if "point" in row and row["median"]["sustained"]]
    if not rows:
        raise SystemExit(f"{results} contains no latencies.")
    columns = ["records/s", "sustained", *LATENCY_TITLES]
    header = ["disk", "axis", "value", "system", *columns]
    lines = [
        [*map(str, row["point"]), row["side"], *(f"{row['median'][name]:.2f}" for name in columns)] for row in rows
    ]
    with open(LATENCIES, "w", newline="") as file:
        csv.writer(file, delimiter="\t", lineterminator="\n").writerows([header, *lines])
    for line in (header, ["---"] * len(header), *lines):
        print(f"| {' | '.join(line)} |")


def latency_curves():
    """Returns an SVG document with a panel for each disk, axis and latency, without the rates not sustained."""
    panels = {}
    with open(LATENCIES, newline="") as file:
        for line in csv.DictReader(file, delimiter="\t"):
            for column, title in LATENCY_TITLES.items() if float(line["sustained"]) >= SUSTAINED_MIN else ():
                series = panels.setdefault((f"{title} ({line['disk']})", line["axis"]), {})
                series.setdefault(line["system"], []).append((int(line["value"]), float(line[column])))
    return draw(Panel(title, axis, list(series.items()), logarithmic="xy") for (title, axis), series in panels.items())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", nargs="?", help="the results.json with new latencies")
    if results := parser.parse_args().results:
        record_latencies(results)
    if os.path.exists(LATENCIES):
        with open(os.path.join(IMAGES, "latency.svg"), "w") as file:
            file.write(latency_curves())
    for name, rows in read_plots().items():
        with open(os.path.join(IMAGES, f"{name}.svg"), "w") as file:
            file.write(bar_chart(TITLES[name], rows))


if __name__ == "__main__":
    main()
