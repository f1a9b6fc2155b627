"""The commands that a test run consists of. Each command writes its output to .build/logs/NAME.log."""

import contextlib
import json
import os
import re
import resource
import signal
import subprocess
import time

from isolation import NAMESPACES, can_isolate

# Runs that must not replace each other's logs set this variable.
LOGS = os.environ.get("MARTLET_LOGS", ".build/logs")
SIMULATE = ".build/debug/simulate"
PYTHON = ".venv/bin/python"
SWIFT_TESTS = ".build/debug/martletPackageTests.xctest"
WIRE_DUMP = ".build/wire-dump.txt"
FAILURE_LINES_MAX = 60
STOP_SECONDS_MAX = 20
PYTEST_TESTS_FAILED = 1
# Unoptimized simulations allocate heavily, and run faster with the mimalloc allocator. Other tests use the C library's
# allocator, as the shipped binary does.
SIMULATION_ENVIRONMENT = {"LD_PRELOAD": "libmimalloc.so"}


def with_niceness(niceness):
    """Returns a command prefix that lowers the scheduling priority of a command which has its own session.

    Linux first divides the processor time among sessions (see "autogroup" in sched(7)), so the session gets the same
    niceness. The Swift tools reset their own priority if they are allowed to, so a command of root loses that capability.
    """
    script = f'{{ echo {niceness} > /proc/self/autogroup; }} 2>/dev/null; exec nice -n {niceness} "$@"'
    return ["sh", "-c", script, "sh", *(("setpriv", "--bounding-set=-sys_nice") if os.geteuid() == 0 else ())]


def children_processor_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Job:
    """A command with a log file. `summary` matches the command's own summary line, and captures its count."""

    # A command that runs longer than this is stuck. The runner stops the command and reports it as failed.
    seconds_max = 60 * 60
    # A Python command that starts servers is stopped with SIGINT, so that it can stop its servers.
    stop_signal = signal.SIGTERM
    # Whether the command gets private network and process namespaces, if this user can create them.
    wants_namespaces = False
    # Whether the runner prints the command's output while the command runs.
    is_streamed = False
    # A background job computes without waiting, and its result does not depend on timing. It runs at a lower
    # scheduling priority, so that it mainly uses the processor time that the other jobs leave.
    is_background = False
    # A simulation has a time limit for each seed, so the other jobs must not starve it.
    niceness = 5
    # Another job that must have succeeded before this job starts.
    prerequisite = None

    def __init__(self, name, command, summary=None, unit=None, **environment):
        self.name, self.command, self.summary, self.unit, self.environment = name, command, summary, unit, environment
        self.log = f"{LOGS}/{name}.log"
        self.process = None
        # One of "pending", "ok", "FAILED", "FLAKY" (passed when rerun) and "BLOCKED" (its prerequisite failed).
        self.status = "pending"
        self.count = 0
        self.seconds = self.processor_seconds = 0
        self.skipped = []
        self.streamed_bytes = 0

    def start(self):
        os.makedirs(LOGS, exist_ok=True)
        self.started = time.monotonic()
        prefix = with_niceness(self.niceness) * self.is_background + NAMESPACES * self.has_namespaces()
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                prefix + self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=self.is_background,
                env={**os.environ, "PYTHONUNBUFFERED": "1", **self.environment},
            )

    def has_namespaces(self):
        return self.wants_namespaces and can_isolate()

    def has_ended(self):
        """Whether the command has ended. Stops a command that has exceeded its time limit."""
        before = children_processor_seconds()
        if self.process.poll() is None and time.monotonic() - self.started > self.seconds_max:
            self.stop()
            with open(self.log, "a") as log:
                log.write(f"\nerror: The runner stopped this command, because it ran for {self.seconds_max} seconds.\n")
        has_ended = self.process.poll() is not None
        self.processor_seconds += children_processor_seconds() - before
        return has_ended

    def stop(self):
        # Without namespaces, only the command itself can stop its servers, so it gets time to clean up.
        if not self.has_namespaces():
            with contextlib.suppress(ProcessLookupError):
                (os.killpg if self.is_background else os.kill)(self.process.pid, self.stop_signal)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_SECONDS_MAX)
        self.process.kill()
        self.process.wait()

    def output(self):
        with open(self.log, errors="replace") as log:
            return log.read()

    def new_lines(self):
        """Returns the complete lines that the command has written since the last call."""
        with open(self.log, "rb") as log:
            log.seek(self.streamed_bytes)
            text, newline, _ = log.read().rpartition(b"\n")
        self.streamed_bytes += len(text + newline)
        return (text + newline).decode(errors="replace").splitlines()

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


class Make(Job):
    """A target of the Makefile that computes without waiting, such as a build."""

    # A background job advances slowly while the process tests run.
    seconds_max = 3 * 60 * 60
    # SwiftPM ends its compiler processes after SIGINT.
    stop_signal = signal.SIGINT
    is_background = True

    def __init__(self, target, is_streamed=False, niceness=19, **environment):
        self.is_streamed, self.niceness = is_streamed, niceness
        super().__init__(target, ["make", "--no-print-directory", target], **environment)


class SwiftTests(Job):
    """A run of the Swift tests that have been built. `arguments` select the tests."""

    def __init__(self, name, arguments, **environment):
        super().__init__(
            name,
            [os.path.abspath(SWIFT_TESTS), "--testing-library", "swift-testing", *arguments],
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

    def __init__(self, selection):
        super().__init__(
            f"seeds-{selection.replace(' ', '')}",
            [SIMULATE, *selection.split()],
            r"^\d+ of (?P<count>\d+) seeds failed.*",
            "seeds",
            **SIMULATION_ENVIRONMENT,
        )

    def failure_details(self):
        return "\n".join(re.findall(r"(?m)^seed \d+: (?!ok\b)\S.*", self.output())) or super().failure_details()


class Counts(Job):
    """The comparison of instructions and allocations per request with their baseline."""

    stop_signal = signal.SIGINT
    wants_namespaces = True

    def __init__(self, binary):
        super().__init__("counts", [PYTHON, "Tests/Bench/counts.py"], MARTLET_BINARY=os.path.abspath(binary))


class ProcessTests(Job):
    """A run of pytest, which distributes the modules to its own workers. `arguments` select the tests."""

    # Each test has its own time limit.
    seconds_max = 6 * 60 * 60
    stop_signal = signal.SIGINT
    is_streamed = True

    def __init__(self, name, binary, arguments, workers="auto"):
        self.binary, self.arguments = binary, arguments
        self.report = os.path.abspath(f"{LOGS}/{name}.json")
        self.failures = {}
        # A failure is rerun only if pytest has ended normally and no process has crashed.
        self.may_rerun = False
        options = ["--quiet", f"--numprocesses={workers}", f"--binary={binary}", f"--report={self.report}"]
        super().__init__(name, [PYTHON, "-m", "pytest", *options, *arguments], unit="process tests")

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
            self.status = "FAILED"
            return "pytest crashed or was stopped."
        self.count, self.failures, self.skipped = report["count"], report["failures"], report["skipped"]
        self.may_rerun = self.process.returncode == PYTEST_TESTS_FAILED and not report["has_crash"]
        notes = {"tests": self.count, "failed": len(self.failures), "skipped": len(self.skipped)}
        return ", ".join(f"{count} {what}" for what, count in notes.items() if count)

    def failure_details(self):
        """Names the failed tests. pytest has already printed their tracebacks."""
        return "\n".join(self.failures) or super().failure_details()
