"""Runs every kind of test on the release profile, in parts, and prints one table. `make release-check` calls this script.

The result of each part is stored in .build/release-check together with a fingerprint of the source tree. A later run on
the same tree skips the parts that have passed, so an interrupted run resumes. The exit status is 0 only if all parts
have passed.
"""

import argparse
import fcntl
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import typing

from scheduler import duration, say

DIRECTORY = ".build/release-check"
BINARY = ".build/release/martlet"
SEEDS_PER_PART = 500
SEED_PARTS = 4
PROGRESS_SECONDS = 60


class Part(typing.NamedTuple):
    name: str
    command: list
    # Returns the reason why this machine cannot run the part, or None if the machine can run it.
    obstacle: typing.Callable = lambda: None


def needs_root():
    return None if os.geteuid() == 0 else "needs root"


def needs_container_engine():
    is_running = shutil.which("docker") and subprocess.run(["docker", "info"], capture_output=True).returncode == 0
    return None if is_running else "needs a running container engine"


def needs_kafka():
    return None if os.environ.get("KAFKA_HOME") else "needs an Apache Kafka distribution in KAFKA_HOME"


def all_parts(fingerprint):
    """Returns the parts in the order in which they run. Each source tree gets other simulator seeds."""
    stages = [sys.executable, "Tests/Runner/stages.py", "--binary", BINARY]
    first_seed = 1_000_000 + int(fingerprint[:6], 16) * SEEDS_PER_PART * SEED_PARTS
    seed_ranges = [
        f"SEEDS={first_seed + index * SEEDS_PER_PART}-{first_seed + (index + 1) * SEEDS_PER_PART - 1}"
        for index in range(SEED_PARTS)
    ]
    return [
        Part("build", ["make", "deps", "build", "debug-build"]),
        # The part `unit` includes the architecture tests, for which `make lint` would relink the test executable.
        Part("lint", ["make", "lint-sources"]),
        Part("unit", ["make", "unit"]),
        Part("fixed-seeds", [*stages, "swarm", "seeds"]),
        Part("counts", [*stages, "counts"]),
        Part("core", [*stages, "core"]),
        Part("extended", [*stages, "extended"], needs_root),
        Part("packages", ["make", "dist-test", f"BINARY={BINARY}"], needs_root),
        Part("containers", ["make", "docker-test", f"BINARY={BINARY}"], needs_container_engine),
        Part(
            "kubernetes",
            ["make", "kubernetes-test", f"BINARY={BINARY}"],
            lambda: needs_root() or needs_container_engine(),
        ),
        Part("interop", [*stages, "interop"], needs_kafka),
        Part("fuzz", ["Tests/Fuzz/run", BINARY, "--minutes", "20"]),
        *(Part(f"seeds-{index + 1}", ["make", "simulate", seeds]) for index, seeds in enumerate(seed_ranges)),
        Part("mutants", ["make", "simulate-mutants"]),
        Part("docs", ["make", "docs"]),
    ]


def tree_fingerprint():
    """Returns a hash of all files that git tracks or could track, including uncommitted changes."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    digest = hashlib.sha256()
    for path in sorted(filter(os.path.isfile, subprocess.check_output(command).split(b"\0"))):
        with open(path, "rb") as file:
            digest.update(path + b"\0" + hashlib.sha256(file.read()).digest())
    return digest.hexdigest()


class Results:
    """The results of the parts on one source tree. The results of another tree are discarded.

    Several runs can share the directory, so every method reads the stored results again.
    """

    def __init__(self, directory, fingerprint):
        self.directory, self.fingerprint = directory, fingerprint
        self.path = os.path.join(directory, "results.json")
        os.makedirs(directory, exist_ok=True)

    def read(self):
        """Returns the stored result of each part by name."""
        if not os.path.exists(self.path):
            return {}
        with open(self.path) as file:
            stored = json.load(file)
        return stored["parts"] if stored["fingerprint"] == self.fingerprint else {}

    def status(self, name):
        return self.read().get(name, {}).get("status", "not run")

    def record(self, name, status, seconds, detail):
        with open(self.path + ".lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            parts = {**self.read(), name: {"status": status, "seconds": seconds, "detail": detail}}
            with open(self.path + ".new", "w") as file:
                json.dump({"fingerprint": self.fingerprint, "parts": parts}, file, indent=1)
            os.replace(self.path + ".new", self.path)

    def table(self, parts):
        lines = ["| Part | Result | Time | Detail |", "|---|---|--:|---|"]
        for part in parts:
            result = self.read().get(part.name, {})
            seconds = duration(result["seconds"]) if result.get("seconds") else ""
            lines.append(f"| {part.name} | {self.status(part.name)} | {seconds} | {result.get('detail', '')} |")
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
    environment = {**os.environ, "CI": "true"}
    with open(log, "w") as output:
        process = subprocess.Popen(
            part.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment
        )
    while process.poll() is None:
        try:
            process.wait(PROGRESS_SECONDS)
        except subprocess.TimeoutExpired:
            say(f"{part.name}, {duration(time.monotonic() - started)}: {last_line(log)}")
    results.record(part.name, "FAILED" if process.returncode else "passed", time.monotonic() - started, last_line(log))


def check(parts, selected, results):
    """Runs the selected parts that have not passed yet. All other parts need the first part, which is the build."""
    build = parts[0]
    for part in parts:
        if results.status(part.name) != "passed" and (part.name in selected or part is build and selected):
            run_part(part, results)
        if results.status(build.name) != "passed":
            break


def main():
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
    fingerprint = tree_fingerprint()
    parts = all_parts(fingerprint)
    names = [part.name for part in parts]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"one of {', '.join(names)}; the default is all parts")
    parser.add_argument("--status", action="store_true", help="print the table without running a part")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(names):
        parser.error(f"There is no part named {', '.join(sorted(unknown))}. The parts are {', '.join(names)}.")
    # A shell that starts this script in the background makes it ignore SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    results = Results(DIRECTORY, fingerprint)
    try:
        check(parts, [] if options.status else options.parts or names, results)
    except KeyboardInterrupt:
        say("The check was interrupted. The same command resumes it.")
    say("\n" + results.table(parts))
    return 0 if all(results.status(name) == "passed" for name in names) else 1


if __name__ == "__main__":
    sys.exit(main())
