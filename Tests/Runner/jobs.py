"""The commands that a test run consists of. Each command writes its output to .build/logs/NAME.log."""

import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import time

LOGS = ".build/logs"
SIMULATE = ".build/debug/simulate"
PYTHON = ".venv/bin/python"
WIRE_DUMP = ".build/wire-dump.txt"
# The integration tests use port offsets up to 907 and from 1,300 upwards. The conformance tests use those in between.
PORT_BASE = int(os.environ.get("MARTLET_TEST_PORT_BASE", 10000 + os.getpid() % 20 * 1000))
CONFORMANCE_PORT_OFFSET = 920
FAILURE_LINES_MAX = 60
# A command that runs longer than this is stuck. The runner stops the command and reports it as failed.
JOB_SECONDS_MAX = 60 * 60
STOP_SECONDS_MAX = 20
# Unoptimized simulations allocate heavily, and run faster with the mimalloc allocator. Other tests use the C library's
# allocator, as the shipped binary does.
SIMULATION_ENVIRONMENT = {"LD_PRELOAD": "libmimalloc.so"}
# Private network and process namespaces let jobs use the same ports, and end all processes of a job together with it.
# The shell is the first process of the namespace, so it reaps orphaned processes.
ISOLATION = [
    "unshare",
    "--net",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
    "sh",
    "-c",
    'ip link set lo up && "$@"; exit $?',
    "sh",
]


@functools.cache
def can_isolate():
    """Whether this user can create the namespaces. Creating them usually requires root."""
    try:
        return subprocess.run([*ISOLATION, "true"], capture_output=True, timeout=30).returncode == 0
    except FileNotFoundError:
        return False


class Job:
    """A command with a log file. `summary` matches the command's own summary line, and captures its count."""

    # Jobs with the same port range cannot run at the same time, unless they have their own network namespaces.
    port_range = None
    # A background job computes without waiting, and its result does not depend on timing. It runs at a lower
    # scheduling priority, so that it mainly uses the processor time that the other jobs leave.
    is_background = False
    # No deferrable job starts after the deadline of the run.
    is_deferrable = False

    def __init__(self, name, command, summary=None, unit=None, **environment):
        self.name, self.command, self.summary, self.unit, self.environment = name, command, summary, unit, environment
        self.log = f"{LOGS}/{name}.log"
        self.process = None
        # One of "ok", "FAILED", "FLAKY" (passed when rerun) and "NOT RUN".
        self.status = "NOT RUN"
        self.count = 0
        self.seconds = 0
        self.skipped = []
        self.not_run = []

    def start(self):
        os.makedirs(LOGS, exist_ok=True)
        self.started = time.monotonic()
        prefix = ["nice", "-n", "5"] * self.is_background + ISOLATION * bool(self.port_range and can_isolate())
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                prefix + self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "PYTHONUNBUFFERED": "1", **self.environment},
            )

    def has_ended(self):
        """Whether the command has ended. Stops a command that has exceeded its time limit."""
        if self.process.poll() is None and time.monotonic() - self.started > JOB_SECONDS_MAX:
            self.stop()
            with open(self.log, "a") as log:
                log.write(f"\nerror: The runner stopped this command, because it ran for {JOB_SECONDS_MAX} seconds.\n")
        return self.process.poll() is not None

    def stop(self):
        # Without namespaces, only the command itself can stop its servers, so it gets time to clean up.
        if not (self.port_range and can_isolate()):
            self.process.send_signal(signal.SIGINT if self.port_range else signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_SECONDS_MAX)
        self.process.kill()
        self.process.wait()

    def output(self):
        with open(self.log, errors="replace") as log:
            return log.read()

    def finish(self):
        """Evaluates the command after it has ended. Returns its summary."""
        self.seconds = time.monotonic() - self.started
        matches = list(re.finditer(self.summary, self.output(), re.MULTILINE)) if self.summary else []
        if matches:
            self.count = int(matches[-1]["count"])
        # A command that succeeds without running anything, for example because of a mistyped filter, has failed.
        self.status = "ok" if self.process.returncode == 0 and (self.count or not self.summary) else "FAILED"
        return " ".join(matches[-1][0].split()) if matches else ""

    def failure_details(self):
        return "\n".join(self.output().splitlines()[-FAILURE_LINES_MAX:])


class SwiftTests(Job):
    """A run of the Swift tests. `arguments` select the tests."""

    def __init__(self, name, arguments, **environment):
        super().__init__(
            name,
            ["swift", "test", "--skip-build", *arguments],
            r"Test run with (?P<count>\d+) tests?\b.*",
            "Swift tests",
            MARTLET_WIRE_DUMP=os.path.abspath(WIRE_DUMP),
            **environment,
        )

    def finish(self):
        self.skipped = re.findall(r"(?m)^➜ (?:Test|Suite) (.* skipped\b.*)", self.output())
        return super().finish()

    def failure_details(self):
        lines = re.findall(r"(?m)^✘.*(?:\n(?:↳|  ).*)*|^.*(?:Fatal error|Program crashed|^error:).*", self.output())
        if not lines:
            return super().failure_details()
        return "\n".join(line[:500] for line in "\n".join(lines).splitlines()[:FAILURE_LINES_MAX])


class Seeds(Job):
    """A run of the simulator. `selection` contains its arguments."""

    is_background = True

    def __init__(self, selection, is_deferrable=False):
        self.is_deferrable = is_deferrable
        super().__init__(
            f"seeds-{selection.replace(' ', '')}",
            [SIMULATE, *selection.split()],
            r"^\d+ of (?P<count>\d+) seeds failed.*",
            "seeds",
            **SIMULATION_ENVIRONMENT,
        )

    def failed_seeds(self):
        return re.findall(r"(?m)^seed \d+: (?!ok\b)\S.*", self.output())

    def defer_remainder(self):
        """Stops the simulator at the deadline. The seeds that have already failed still fail the run."""
        self.stop()
        self.status = "FAILED" if self.failed_seeds() else "NOT RUN"

    def failure_details(self):
        return "\n".join(self.failed_seeds()) or super().failure_details()


class Counts(Job):
    """The comparison of instructions and allocations per request with their baseline."""

    port_range = "integration"

    def __init__(self, binary, profile):
        super().__init__(
            "counts",
            [PYTHON, "Tests/Bench/counts.py", profile],
            MARTLET_BINARY=os.path.abspath(binary),
            MARTLET_TEST_PORT_BASE=str(PORT_BASE),
        )


def suite_command(suite, binary):
    """Returns the command that runs the integration, conformance or interoperability tests against `binary`."""
    commands = {
        "integration": ["Tests/Integration/run", binary],
        "conformance": ["Tests/Conformance/run", binary, PYTHON],
        "interop": ["Tests/Interop/run", binary],
    }
    return commands[suite]


class ProcessTests(Job):
    """A run of Tests/Runner/suite.py, usually for one module. `arguments` select the tests."""

    def __init__(self, suite, binary, name, arguments):
        self.suite, self.binary, self.port_range = suite, binary, suite
        self.report = os.path.abspath(f"{LOGS}/{name}.json")
        self.failures = {}
        super().__init__(
            name,
            [*suite_command(suite, binary), "--report", self.report, *arguments],
            r"^Ran (?P<count>\d+) tests? in .*\n\n.*",
            f"{suite} tests",
            MARTLET_TEST_PORT_BASE=str(PORT_BASE + CONFORMANCE_PORT_OFFSET * (suite == "conformance")),
        )
        if suite == "interop":
            # These tests use the ports of the integration tests.
            self.port_range = "integration"

    def start(self):
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.report)
        super().start()

    def finish(self):
        super().finish()
        try:
            with open(self.report) as file:
                report = json.load(file)
        except FileNotFoundError:
            return "The test process crashed or was stopped."
        self.failures, self.skipped, self.not_run = report["failures"], report["skipped"], report["not_run"]
        # A class that skips itself runs no test. The runner reports the class as skipped instead of as failed.
        if self.process.returncode == 0 and self.skipped:
            self.status = "ok"
        notes = {"tests": self.count, "failed": len(self.failures), "skipped": len(self.skipped)}
        return ", ".join(f"{count} {what}" for what, count in notes.items() if count)

    def failure_details(self):
        return "\n".join(f"{name}\n{trace}" for name, trace in self.failures.items()) or super().failure_details()
