"""Runs the unittest suite in the working directory, and prints the duration of each module and test.

The suite's extended.txt lists the modules, classes and tests of the extended tier. All other tests are core tests.
"""

import argparse
import collections
import json
import math
import os
import re
import sys
import time
import unittest


def flatten(suite):
    for entry in suite:
        if isinstance(entry, unittest.TestSuite):
            yield from flatten(entry)
        else:
            yield entry


def contains(name, test_id):
    """Whether `name` is the test itself, its class or its module."""
    return f"{test_id}.".startswith(f"{name}.")


def load_tests_in_tier(names, tier):
    loader = unittest.TestLoader()
    tests = list(flatten(loader.loadTestsFromNames(names) if names else loader.discover(".")))
    if loader.errors:
        sys.exit("\n".join(loader.errors))
    if tier == "all":
        return tests
    with open("extended.txt") as file:
        extended = re.sub(r"#.*", "", file.read()).split()
    unknown = [name for name in extended if not any(contains(name, test.id()) for test in tests)]
    if unknown and not names:
        sys.exit(f"extended.txt lists tests that do not exist: {', '.join(unknown)}")
    return [test for test in tests if any(contains(name, test.id()) for name in extended) == (tier == "extended")]


class TimedResult(unittest.TextTestResult):
    """Records durations, and starts no test after `deadline`. A duration includes the preceding class setup."""

    deadline = math.inf

    def startTestRun(self):
        super().startTestRun()
        self.durations = {}
        self.previous_end = time.monotonic()

    def stopTest(self, test):
        super().stopTest(test)
        now = time.monotonic()
        self.durations[test.id()] = now - self.previous_end
        self.previous_end = now
        if time.time() > self.deadline:
            self.stop()

    def printErrors(self):
        modules = collections.Counter()
        for test_id, seconds in self.durations.items():
            modules[test_id.split(".")[0]] += seconds
        self.stream.writeln("\nDurations:")
        for module, total in modules.most_common():
            self.stream.writeln(f"{total:7.1f} s  {module}")
            for test_id, seconds in collections.Counter(self.durations).most_common():
                if contains(module, test_id):
                    self.stream.writeln(f"{seconds:11.1f} s  {test_id}")
        super().printErrors()


def failures(result):
    """Maps the loadable name of each failed test, class or module to its tracebacks."""
    traces = collections.defaultdict(str)
    for test, trace in result.failures + result.errors:
        # "setUpClass (module.Class)" stands for the whole class. A subtest's ID has parameters after the name.
        fixture = re.fullmatch(r"(?:setUp|tearDown)(?:Class|Module) \((.*)\)", test.id())
        traces[fixture[1] if fixture else test.id().split()[0]] += trace
    return traces


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="TEST", help="a module, class or test; the default is all")
    parser.add_argument("--tier", choices=("core", "extended", "all"), default="all")
    parser.add_argument("--deadline", type=float, default=math.inf, help="start no test after this Unix time")
    parser.add_argument("--report", metavar="FILE", help="write the results to this file as JSON")
    parser.add_argument("--list", action="store_true", help="print the selected tests instead of running them")
    options = parser.parse_args()

    # Only the suite may reference the tests: it releases each test, and thereby its clients, when the test ends.
    suite = unittest.TestSuite(load_tests_in_tier(options.names, options.tier))
    selected = [test.id() for test in suite]
    if options.list:
        print("\n".join(selected))
        return 0
    TimedResult.deadline = options.deadline
    result = unittest.TextTestRunner(descriptions=False, verbosity=2, resultclass=TimedResult).run(suite)
    if options.report:
        not_run = selected[selected.index(list(result.durations)[-1]) + 1 :] if result.shouldStop else []
        with open(options.report, "w") as file:
            skipped = [f"{test.id()}: {reason}" for test, reason in result.skipped]
            json.dump({"failures": failures(result), "skipped": skipped, "not_run": not_run}, file)
    return 0 if result.wasSuccessful() else 1


if __name__ == "__main__":
    # Import from the working directory, as `python -m unittest` does.
    sys.path[0] = os.getcwd()
    sys.exit(main())
