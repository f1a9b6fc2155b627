"""Parses the --json output of a tool and checks it against the rules in docs/json-output.md."""

import json
import os
import re

from support.cluster import ROOT

with open(os.path.join(ROOT, "docs", "json-output.md")) as page:
    DOCUMENTED = set(re.findall(r"\w+", " ".join(re.findall(r"`([^`\n]+)`", page.read()))))


def checked_object(members):
    keys = [key for key, _ in members]
    assert len(set(keys)) == len(keys), f"duplicate key in {keys}"
    for key in keys:
        assert re.fullmatch(r"[a-z]+([A-Z][a-z]+)*", key), f"{key} is not camelCase"
        assert key in DOCUMENTED, f"{key} is missing from docs/json-output.md"
    return dict(members)


def document(process):
    """The single JSON object on the standard output of a completed process."""
    assert process.stdout.count("\n") == 1, process.stdout + process.stderr
    parsed = json.loads(process.stdout, object_pairs_hook=checked_object)
    assert isinstance(parsed, dict), process.stdout
    return parsed
