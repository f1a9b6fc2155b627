"""Runs every kind of test on the release profile, in parts, and prints one table. `make release-check` calls this script.

A result belongs to the commit on which its part ran. A later run skips the parts that have passed on the current commit,
so an interrupted run resumes. The exit status is 0 only if all selected parts have passed on the current commit.
"""

import argparse
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import typing

import tiers
from scheduler import duration, say

DIRECTORY = ".build/release-check"
BINARY = ".build/release/martlet"
# Each release gets new ranges of seeds for the simulator and for the differential test. The ranges do not change during
# a release, so that the check repeats a failed seed after its fix.
FIRST_SEED = 23_000_001
FIRST_HISTORY = 24_000_001
SEEDS_PER_PART = 500
SEED_PARTS = 6
PROGRESS_SECONDS = 60
COMMIT_ADVICE = "Commit or discard the changes, and run the check again."


class Part(typing.NamedTuple):
    name: str
    command: list
    # Returns the reason why this machine cannot run the part, or None if the machine can run it.
    obstacle: typing.Callable = lambda: None
    # False if the part does not run the release binary, and builds whatever else it needs.
    needs_binary: bool = True


def needs_root():
    return None if os.geteuid() == 0 else "needs root"


def needs_container_engine():
    is_running = shutil.which("docker") and subprocess.run(["docker", "info"], capture_output=True).returncode == 0
    return None if is_running else "needs a running container engine"


def needs_kafka():
    return None if os.environ.get("KAFKA_HOME") else "needs an Apache Kafka distribution in KAFKA_HOME"


def all_parts(products):
    """Returns the parts in the order in which they run."""
    stages = [sys.executable, "Tests/Runner/stages.py", "--binary", BINARY, "--stage"]

    def suite(name, target, obstacle):
        return Part(name, ["make", target, f"BINARY={BINARY}"], obstacle)

    def without_binary(name, command, **options):
        return Part(name, command, needs_binary=False, **options)

    seed_ranges = [
        f"SEEDS={FIRST_SEED + index * SEEDS_PER_PART}-{FIRST_SEED + (index + 1) * SEEDS_PER_PART - 1}"
        for index in range(SEED_PARTS)
    ]
    differential = ["make", "differential", f"SEEDS={FIRST_HISTORY}-{FIRST_HISTORY + 999}", f"BINARY={BINARY}"]
    return [
        Part("build", ["make", "deps", "build"]),
        # The part `unit` includes the architecture tests, for which `make lint` would relink the test executable.
        without_binary("lint", ["make", "lint-sources"]),
        without_binary("unit", ["make", "unit"]),
        without_binary("fixed-seeds", [*stages, "seeds"]),
        Part("counts", [*stages, "counts"]),
        *(Part(product, [*stages, "processes", "--product", product], needs_root) for product in products),
        suite("packages", "dist-test", needs_root),
        suite("containers", "docker-test", needs_container_engine),
        suite("kubernetes", "kubernetes-test", lambda: needs_root() or needs_container_engine()),
        Part("interop", [*stages, "interop"], needs_kafka),
        Part("differential", differential, needs_kafka),
        without_binary("thread-sanitizer", ["make", "thread-sanitizer"], obstacle=needs_root),
        Part("rolling-restart", ["make", "bench", "ONLY=rolling-restart", f"BINARY={BINARY}"], needs_root),
        Part("fuzz", ["Tests/Fuzz/run", BINARY, "--minutes", "20"]),
        *(without_binary(f"seeds-{index + 1}", ["make", "simulate", seeds]) for index, seeds in enumerate(seed_ranges)),
        without_binary("mutants", ["make", "simulate-mutants"]),
        without_binary("docs", ["make", "docs"]),
    ]


def current_commit():
    """Returns the abbreviated ID of the commit that is checked out, or None if the files differ from that commit."""
    if subprocess.check_output(["git", "status", "--porcelain"]):
        return None
    return subprocess.check_output(["git", "rev-parse", "--short=12", "HEAD"], text=True).strip()


class Results:
    """The latest result of each part, with the commit on which the part ran.

    `directory` receives the results and the output of the parts. Several runs can share the directory, so every
    method reads the stored results again. New results belong to `commit`.
    """

    def __init__(self, directory, commit):
        self.directory, self.commit = directory, commit
        self.path = os.path.join(directory, "results.json")
        os.makedirs(directory, exist_ok=True)

    def read(self):
        if not os.path.exists(self.path):
            return {}
        with open(self.path) as file:
            return json.load(file)

    def has_passed(self, name):
        result = self.read().get(name, {})
        return result.get("status") == "passed" and result["commit"] == self.commit

    def record(self, name, status, seconds, detail):
        result = {"commit": self.commit, "status": status, "seconds": seconds, "detail": detail}
        with open(os.path.join(self.directory, "results.lock"), "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            results = {**self.read(), name: result}
            with open(f"{self.path}.new", "w") as file:
                print(json.dumps(results, indent=2, sort_keys=True), file=file)
            os.replace(f"{self.path}.new", self.path)

    def table(self, parts):
        lines, results = ["| Part | Result | Commit | Time | Detail |", "|---|---|---|--:|---|"], self.read()
        for part in parts:
            result = results.get(part.name, {"status": "not run", "commit": "", "seconds": 0, "detail": ""})
            seconds = duration(result["seconds"]) if result["seconds"] else ""
            lines.append(f"| {part.name} | {result['status']} | {result['commit']} | {seconds} | {result['detail']} |")
        return "\n".join(lines)


def last_line(log):
    """Returns the last line of a part's output, apart from make's own messages. That line is usually a summary."""
    with open(log, errors="replace") as file:
        lines = [line.strip() for line in file if line.strip() and not line.startswith(("make:", "make["))]
    return lines[-1].replace("|", "/")[:160] if lines else ""


def run_part(part, results):
    if obstacle := part.obstacle():
        results.record(part.name, "not run", 0, obstacle)
        return
    log, started = os.path.join(results.directory, f"{part.name}.log"), time.monotonic()
    say(f"{part.name}: {' '.join(part.command)} (output: {log})")
    results.record(part.name, "not run", 0, "is running or was interrupted")
    # With CI set, a test that skips itself fails its part.
    environment = {**os.environ, "CI": "true", "MARTLET_LOGS": os.path.join(results.directory, part.name)}
    with open(log, "w") as output:
        process = subprocess.Popen(
            part.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment
        )
    while process.poll() is None:
        try:
            process.wait(PROGRESS_SECONDS)
        except subprocess.TimeoutExpired:
            say(f"{part.name}, {duration(time.monotonic() - started)}: {last_line(log)}")
    seconds = round(time.monotonic() - started)
    if current_commit() != results.commit:
        results.record(part.name, "not run", 0, "the files changed during the part")
        sys.exit(f"The files changed during the part {part.name}, so its result belongs to no commit. {COMMIT_ADVICE}")
    results.record(part.name, "FAILED" if process.returncode else "passed", seconds, last_line(log))


def check(parts, selected, results):
    """Runs the selected parts that have not passed on the current commit.

    The first part builds the release binary. That part runs whenever another part needs the binary, because another
    command can have replaced the binary.
    """
    build = parts[0]
    pending = [part for part in parts if part.name in selected and not results.has_passed(part.name)]
    if any(part.needs_binary for part in pending):
        run_part(build, results)
        if not results.has_passed(build.name):
            return
    for part in pending:
        if part is not build and not results.has_passed(part.name):
            run_part(part, results)


def main():
    os.chdir(tiers.ROOT)
    parts = all_parts(tiers.checked_table().products)
    names = [part.name for part in parts]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"one of {', '.join(names)}; the default is all parts")
    parser.add_argument("--status", action="store_true", help="print the table without running a part")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(names):
        parser.error(f"There is no part named {', '.join(sorted(unknown))}. The parts are {', '.join(names)}.")
    results, selected = Results(DIRECTORY, current_commit()), options.parts or names
    if not results.commit and not options.status:
        sys.exit(f"The working tree has uncommitted changes, but a result must belong to a commit. {COMMIT_ADVICE}")
    # A shell that starts this script in the background makes it ignore SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        check(parts, [] if options.status else selected, results)
    except KeyboardInterrupt:
        say("The check was interrupted. The same command resumes it.")
    passed = sum(map(results.has_passed, names))
    say(f"\n{results.table(parts)}\n\n{passed} of {len(names)} parts have passed on the current files.")
    return 0 if all(map(results.has_passed, selected)) else 1


if __name__ == "__main__":
    sys.exit(main())
