"""Runs records through the converters, transforms and predicates of Kafka Connect and of Martlet, and compares them.

MARTLET_CONNECT_SEEDS=FIRST:END selects the random cases. MARTLET_CONNECT_RECORD=1 also replaces the recorded cases,
which ConnectFormatsTests replays without Kafka. MARTLET_SWIFT_TEST replaces the command that runs the Swift side.
"""

import collections
import json
import os
import shlex
import subprocess
import tempfile
import unittest

import connect_cases
import distribution

ROOT = os.path.join(distribution.HERE, "..", "..")
RECORDED = os.path.join(ROOT, "Tests", "Unit", "Connect", "kafka-plugin-results.jsonl")
RECORDED_BYTES_PER_KIND = 14_000
RECORDED_CASE_BYTES = 2_500
# `make debug-build` has built the tests. Building here would use other flags, and would recompile every module.
SWIFT_TEST = "swift test --skip-build --filter KafkaComparisonTests"
TIMEOUT = 3600


def record(lines):
    """Saves the fixed cases, and small random cases of each kind."""
    sizes = collections.Counter()
    with open(RECORDED, "w", encoding="utf-8") as file:
        for line in lines:
            case = json.loads(line)
            if "seed" in case:
                if len(line) > RECORDED_CASE_BYTES or sizes[case["kind"]] > RECORDED_BYTES_PER_KIND:
                    continue
                sizes[case["kind"]] += len(line)
            file.write(line)


class ConnectPlugins(unittest.TestCase):
    def test_converters_and_transforms_return_the_same_results_as_kafka_connect(self):
        seeds = range(*map(int, os.environ.get("MARTLET_CONNECT_SEEDS", "0:4000").split(":")))
        cases = [*connect_cases.fixed_cases(), *map(connect_cases.random_case, seeds)]
        with tempfile.TemporaryDirectory() as directory:
            results = os.path.join(directory, "results.jsonl")
            subprocess.run(
                [*distribution.program("ConnectPipeline", log_level="OFF"), results],
                text=True,
                check=True,
                input="".join(json.dumps(case) + "\n" for case in cases),
                timeout=TIMEOUT,
            )
            with open(results, encoding="utf-8") as file:
                lines = file.readlines()
            self.assertEqual(len(lines), len(cases))
            command = shlex.split(os.environ.get("MARTLET_SWIFT_TEST", SWIFT_TEST))
            swift = subprocess.run(
                command,
                cwd=ROOT,
                env={**os.environ, "MARTLET_CONNECT_CASES": results},
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=TIMEOUT,
            )
            self.assertEqual(swift.returncode, 0, swift.stdout[-20_000:])
            self.assertRegex(swift.stdout, r"Test run with 2 tests .*passed")
            if os.environ.get("MARTLET_CONNECT_RECORD"):
                record(lines)
