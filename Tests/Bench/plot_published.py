"""Draws the plots of docs/performance.md from the measurements in published.tsv, and writes them to docs/images.

The bar charts have a transparent background and use only mid-tone colours, so they suit light and dark themes.
"""

import csv
import os
from html import escape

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


def main():
    for name, rows in read_plots().items():
        with open(os.path.join(IMAGES, f"{name}.svg"), "w") as file:
            file.write(bar_chart(TITLES[name], rows))


if __name__ == "__main__":
    main()
