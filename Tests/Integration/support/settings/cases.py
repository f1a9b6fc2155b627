"""The cases of the differential test of settings, and the file with Kafka's verdicts on them.

A case sets one value in one scope. A verdict is ACCEPTED, or otherwise says how the value was rejected: INVALID or
CONFLICT for a file, and the name of the error code for a request.
"""

import json
import os
from typing import NamedTuple

from support import ROOT

RECORDING = os.path.join(ROOT, "Tests", "Integration", "Differential", "kafka_settings.jsonl")
ACCEPTED = "accepted"
# The value has the wrong type or is out of range.
INVALID = "invalid"
# The value is in range, but the node does not start with it. Martlet's verdict on a rejected file is always INVALID.
CONFLICT = "conflict"
FILE = "file"


class Case(NamedTuple):
    # FILE, or a key of `verdicts.RESOURCES` or of `verdicts.QUOTA_ENTITIES`.
    scope: str
    name: str
    value: str
    # Further settings of the same file or request, as pairs of a name and a value.
    given: tuple = ()

    @property
    def settings(self):
        return {**dict(self.given), self.name: self.value}

    def __str__(self):
        return f"{self.scope}: " + " ".join(f"{name}={value!r}" for name, value in self.settings.items())


def load():
    """Returns Kafka's recorded verdict on each case."""
    verdicts = {}
    with open(RECORDING) as file:
        for name, given, scopes, values_by_verdict in map(json.loads, file):
            for verdict, values in values_by_verdict.items():
                cases = (Case(scope, name, value, tuple(given.items())) for scope in scopes for value in values)
                verdicts.update(dict.fromkeys(cases, verdict))
    return verdicts


def save(verdicts):
    """Writes one line for each setting and scope. Scopes with the same verdicts share a line."""
    subjects, lines = {}, {}
    for case, verdict in verdicts.items():
        subjects.setdefault((case.name, case.given, case.scope), {}).setdefault(verdict, []).append(case.value)
    for (name, given, scope), values_by_verdict in sorted(subjects.items()):
        lines.setdefault((name, given, json.dumps(values_by_verdict, sort_keys=True)), []).append(scope)
    with open(RECORDING, "w") as file:
        for (name, given, values), scopes in lines.items():
            print(json.dumps([name, dict(given), scopes, json.loads(values)], separators=(",", ":")), file=file)
