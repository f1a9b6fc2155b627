"""Runs random topologies in Kafka Streams and in MartletStreams, and compares all results.

MARTLET_STREAMS_SEEDS=FIRST:END selects the cases. MARTLET_STREAMS_RECORD=1 also replaces the recorded cases, which
StreamsDSLTests replays without Kafka. MARTLET_SWIFT_TEST replaces the command that runs the Swift side.
"""

import json
import os
import shlex
import subprocess
import tempfile
import unittest

import distribution
import streams_cases

ROOT = os.path.join(distribution.HERE, "..", "..")
RECORDED = os.path.join(ROOT, "Tests", "Unit", "Streams", "kafka-results.jsonl")
RECORDED_BYTES = 700_000
# `make debug-build` has built the tests. Building here would use other flags, and would recompile every module.
SWIFT_TEST = "swift test --skip-build --filter DifferentialTests"
TIMEOUT = 3600


def variants(case):
    """Returns the combinations of operators and settings that a case exercises."""
    found = {(name, case[name]) for name in ("cache", "inMemory", "headers", "optimize", "throttle")}
    for operator in case["operators"]:
        name, windows, store = operator["op"], operator.get("windows", {}), operator.get("store", {})
        found |= {(name, field, operator.get(field)) for field in ("type", "function", "pattern", "nulls", "rekey")}
        found |= {
            (name, windows.get("kind"), windows.get("onClose")),
            (name, "versioned", "history" in store),
            (name, "grace", "grace" in operator),
            (name, "cache", case["cache"]),
            (name, "optimize", case["optimize"]),
            (name, "named", "name" in operator),
        }
    return found


def record(lines):
    """Saves the cases that cover the most new variants per byte, and then others up to the size limit."""
    cases = {line: json.loads(line) for line in lines}
    pending = {
        line: variants(case)
        for line, case in cases.items()
        if len(steps := case["expected"].get("steps", [])) == len(case["steps"]) and any(steps)
    }
    chosen, covered = [], set()
    while pending:
        line = max(pending, key=lambda line: len(pending[line] - covered) / len(line))
        covered |= pending.pop(line)
        if sum(map(len, chosen)) + len(line) > RECORDED_BYTES:
            break
        chosen.append(line)
    with open(RECORDED, "w") as file:
        file.writelines(sorted(chosen, key=lambda line: cases[line]["seed"]))


class StreamsDSL(unittest.TestCase):
    def test_random_topologies_give_the_same_results_as_in_kafka_streams(self):
        seeds = range(*map(int, os.environ.get("MARTLET_STREAMS_SEEDS", "0:600").split(":")))
        with tempfile.TemporaryDirectory() as directory:
            results = os.path.join(directory, "results.jsonl")
            cases = "".join(json.dumps(streams_cases.generate(seed)) + "\n" for seed in seeds)
            subprocess.run(
                [*distribution.program("StreamsInterpreter", log_level="OFF"), results, directory],
                input=cases,
                text=True,
                stdout=subprocess.DEVNULL,
                check=True,
                timeout=TIMEOUT,
            )
            with open(results) as file:
                lines = file.readlines()
            # Kafka rejects some topologies and fails on some inputs. Those cases are compared up to the failure.
            failed = [line for line in lines if {"buildError", "runError"} & json.loads(line)["expected"].keys()]
            self.assertEqual(len(lines), len(seeds))
            self.assertLess(len(failed), len(seeds) / 10)
            command = shlex.split(os.environ.get("MARTLET_SWIFT_TEST", SWIFT_TEST))
            swift = subprocess.run(
                command,
                cwd=ROOT,
                env={**os.environ, "MARTLET_STREAMS_CASES": results},
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=TIMEOUT,
            )
            self.assertEqual(swift.returncode, 0, swift.stdout[-20_000:])
            self.assertRegex(swift.stdout, r"Test run with 2 tests .*passed")
            if os.environ.get("MARTLET_STREAMS_RECORD"):
                record(lines)
