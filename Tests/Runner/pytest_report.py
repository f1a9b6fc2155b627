"""The part of the pytest plug-in that shows failures immediately, prints the times, and writes `--report`."""

import collections
import json
import os
import re

import pytest

from scheduler import failure_excerpt

# Matches Swift's fatal error message, and exits caused by SIGILL, SIGTRAP, SIGABRT or SIGSEGV.
CRASH = re.compile(r"Fatal error|exited -(?:4|5|6|11)\b")
SLOWEST_TESTS = 20


class Report:
    """The results of a run. With `shows_modules`, one line for each module replaces pytest's dots."""

    def __init__(self, config, shows_modules):
        self.config, self.shows_modules = config, shows_modules
        # The failure messages by the ID that reruns the failed test or class.
        self.failures = collections.defaultdict(str)
        # Whether a server or a worker has crashed, or a module cannot be imported. A rerun must not hide that.
        self.has_crash = False
        self.skipped = {}
        # The tests that have called `pytest.xfail`, because they do not apply to the version of the database server.
        self.inapplicable = set()
        self.test_seconds = collections.Counter()
        # The wall seconds and the processor seconds of each module.
        self.module_seconds = {}

    def say(self, line):
        self.config.pluginmanager.get_plugin("terminalreporter").write_line(line)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_report_teststatus(self, report):
        category, letter, word = yield
        if self.shows_modules and self.config.option.verbose <= 0:
            return category, "", word if report.failed else ""
        return category, letter, word

    def pytest_collectreport(self, report):
        if report.failed:
            self.failures[report.nodeid] = report.longreprtext
            self.has_crash = True
        elif report.skipped:
            self.skipped[report.nodeid] = report.longrepr[2]

    def pytest_runtest_logreport(self, report):
        if hasattr(report, "wasxfail"):
            self.inapplicable.add(report.nodeid)
        elif report.skipped:
            self.skipped[report.nodeid] = report.longrepr[2].removeprefix("Skipped: ")
        elif report.failed:
            self.record_failure(report)
        self.test_seconds[report.nodeid] += report.duration
        if seconds := getattr(report, "module_seconds", None):
            self.record_module(report.nodeid.partition("::")[0], *seconds)

    def record_failure(self, report):
        # unittest runs `setUp` and `tearDown` in the call phase, so the other phases belong to the whole class.
        name = report.nodeid.rpartition("::")[0] if report.when in ("setup", "teardown") else report.nodeid
        if name not in self.failures:
            self.say(f"FAILED  {name}\n{failure_excerpt(report.longreprtext)}")
        self.failures[name] += report.longreprtext + "\n"
        # pytest-xdist reports the end of a worker outside the three phases.
        has_worker_ended = report.when not in ("setup", "call", "teardown")
        self.has_crash |= has_worker_ended or bool(CRASH.search(report.longreprtext))

    def record_module(self, module, wall, processor):
        self.module_seconds[module] = wall, processor
        if self.shows_modules:
            status = "FAILED" if any(name.startswith(module) for name in self.failures) else "ok"
            count = sum(name.startswith(module) for name in self.test_seconds)
            name = module.removeprefix("Tests/").removeprefix("Integration/")
            self.say(f"{status:7} {name:52} {wall:5.0f} s, {processor:4.0f} processor s, {count} tests")

    def pytest_terminal_summary(self, terminalreporter):
        if len(self.module_seconds) < 2:
            return
        terminalreporter.section("seconds by module, including child processes")
        self.say(f"{'wall':>8} {'processor':>10}")
        for module, (wall, processor) in sorted(self.module_seconds.items(), key=lambda entry: -entry[1][1]):
            self.say(f"{wall:8.1f} {processor:10.1f}  {module}")
        wall, processor = map(sum, zip(*self.module_seconds.values()))
        self.say(f"{wall:8.1f} {processor:10.1f}  total")
        terminalreporter.section("wall seconds of the slowest tests")
        for name, seconds in self.test_seconds.most_common(SLOWEST_TESTS):
            self.say(f"{seconds:8.1f}  {name}")

    def pytest_sessionfinish(self):
        if not self.config.option.report:
            return
        results = {
            "count": len(self.test_seconds.keys() - self.skipped.keys() - self.inapplicable),
            "failures": self.failures,
            "has_crash": self.has_crash,
            "skipped": [f"{name}: {reason}" for name, reason in self.skipped.items()],
        }
        durations = {module: round(wall) for module, (wall, _) in sorted(self.module_seconds.items())}
        stem = os.path.splitext(self.config.option.report)[0]
        for path, content in (self.config.option.report, results), (f"{stem}-durations.json", durations):
            with open(path, "w") as file:
                print(json.dumps(content, indent=2), file=file)
