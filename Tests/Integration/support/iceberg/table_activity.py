"""Counts the commits and the maintenance that a table's metadata log shows."""

import collections
import itertools
import json

from support.iceberg.catalogs import read_file


def table_activity(table):
    """Returns counts by name. They include other engines' expiries, and omit the versions that have left the log."""
    locations = [entry.metadata_file for entry in table.metadata.metadata_log] + [table.metadata_location]
    versions = [
        {each["snapshot-id"]: each for each in json.loads(read_file(table.io, location)).get("snapshots", [])}
        for location in locations
    ]
    counts = collections.Counter()
    counts["expiries"] = sum(bool(old.keys() - new.keys()) for old, new in itertools.pairwise(versions))
    for snapshot_id, snapshot in collections.ChainMap(*versions).items():
        summary = snapshot["summary"]
        if any(name.startswith("martlet.") for name in summary):
            counts["data commits"] += 1
        elif summary["operation"] == "replace" and "app-id" not in summary:
            counts["compactions"] += 1
        if snapshot_id not in versions[-1] and not table.io.new_input(snapshot["manifest-list"]).exists():
            counts["deleted manifest lists"] += 1
    return counts
