"""Runs every kind of test on the release profile, in parts, and prints one table. `make release-check` calls this script.

The result of each part is stored in Tests/release-check.json together with a fingerprint of the part's command and of
the files that can affect the part. A later run skips the parts that have passed with the same fingerprint. An interrupted
run therefore resumes, and a fix repeats only the parts that it can affect. Git tracks the results, so the check can
continue on another machine. The exit status is 0 only if all parts have passed.
"""

import argparse
import fcntl
import fnmatch
import glob
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import typing

import thread_sanitizer
import tiers
from scheduler import duration, say
from stages import DEBEZIUM_SINK_TEST

RESULTS = "Tests/release-check.json"
LOGS = ".build/release-check"
BINARY = ".build/release/martlet"
# Each release gets a new range of seeds. The range does not change during a release, so that the check repeats a failed
# seed after its fix.
FIRST_SEED = 5_003_001
SEEDS_PER_PART = 500
SEED_PARTS = 4
PROGRESS_SECONDS = 60
# The files that decide how every part is built and run.
BUILD_FILES = ("Makefile", "Package.swift", "Tests/Runner/swift-build")
# The comment lines of a Swift source file are a separate input, whose name is the file's path with this suffix.
COMMENTS = "#comments"
# Process tests search the text of these Swift files, so their comments count as code.
SEARCHED_SOURCES = ("Sources/Console/WebConsole/Routes/", "Sources/StateMachines/Health/Findings/HealthCheck.swift")
# These inputs affect only the parts that check the whole repository. This script is among these inputs because the
# fingerprint of each part contains the part's command.
REPOSITORY_INPUTS = (f"*{COMMENTS}", ".github/*", "Tests/Runner/release_check.py")
# The suites that have their own parts, and whose files no other suite reads.
SEPARATE_SUITES = ("Tests/Distribution", "Tests/Docker", "Tests/Kubernetes")
# This product's tests read the other tests and all pages.
REPOSITORY_PRODUCT = "repository"
# Only the tests of the repository read these pages and their data. Some of these pages record the results of a check.
MAINTAINER_PAGES = (
    "Tests/Bench/published*.tsv",
    "docs/decisions/*",
    "docs/design/*",
    "docs/images/*",
    "docs/CONTRIBUTING.md",
    "docs/performance.md",
    "docs/releasing.md",
    "docs/test-results.md",
    "docs/testing.md",
)
# Only the tests in these folders read the top-level README, whose measurements are updated for a release.
README_READERS = ("Tests/Docker", "Tests/Integration/Documentation", "Tests/Integration/Streams")


class Inputs(typing.NamedTuple):
    """The files that can affect a part, as patterns of `fnmatch`, in which `*` also matches a slash."""

    included: tuple = ("*",)
    excluded: tuple = ()

    def contains(self, path):
        def matches(patterns):
            return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns)

        return matches(self.included) and not matches(self.excluded)


class Part(typing.NamedTuple):
    name: str
    command: list
    # Returns the reason why this machine cannot run the part, or None if the machine can run it.
    obstacle: typing.Callable = lambda: None
    inputs: Inputs = Inputs()
    # False if the part does not run the release binary, and builds whatever else it needs.
    needs_binary: bool = True

    def fingerprint(self, digests):
        """Returns a hash of the command and the inputs. `digests` is the result of `file_digests`."""
        # The path of the Python interpreter differs between machines.
        command = [word for word in self.command if word != sys.executable]
        inputs = [f"{path} {digest}" for path, digest in sorted(digests.items()) if self.inputs.contains(path)]
        return hashlib.sha256("\n".join(command + inputs).encode()).hexdigest()


def needs_root():
    return None if os.geteuid() == 0 else "needs root"


def needs_container_engine():
    is_running = shutil.which("docker") and subprocess.run(["docker", "info"], capture_output=True).returncode == 0
    return None if is_running else "needs a running container engine"


def needs_kafka():
    return None if os.environ.get("KAFKA_HOME") else "needs an Apache Kafka distribution in KAFKA_HOME"


def needs_debezium_sink():
    home = os.environ.get("DEBEZIUM_HOME")
    has_sink = home and glob.glob("**/debezium-connector-jdbc*.jar", root_dir=home, recursive=True)
    return needs_kafka() or (None if has_sink else "needs Debezium's JDBC sink in DEBEZIUM_HOME")


def simulator_folders():
    """Returns the folders of the modules that the simulator consists of."""
    with tempfile.TemporaryDirectory() as scratch:
        command = ["swift", "package", "--scratch-path", scratch, "dump-package"]
        manifest = subprocess.check_output(command, env={**os.environ, "MARTLET_TARGETS": "simulate"})
    return [target["path"] for target in json.loads(manifest)["targets"]]


def binary_inputs(table, folders=()):
    """Returns the inputs of a part that tests the release binary with the Python modules in `folders`.

    Such tests read many kinds of files, so every file is an input unless it is known to be irrelevant.
    """
    all_folders = {"Tests/Interop", *(str(module.parent) for module in table.modules.values())}
    excluded = [f"{folder}/test_*.py" for folder in sorted(all_folders - set(folders))]
    excluded += [f"{folder}/*" for folder in SEPARATE_SUITES if folder not in folders]
    excluded += ["Sources/Simulation/*", "Sources/Executables/simulate/*", "Tests/Mutants/*", *MAINTAINER_PAGES]
    if not set(folders) & set(README_READERS):
        excluded.append("README.md")
    # The interoperability tests start some of the Swift tests, but no test of the simulator.
    excluded.append("Tests/Unit/Simulation/*")
    if "Tests/Interop" not in folders:
        excluded += [f"{target}/*.swift" for target in table.targets.values()]
    return Inputs(excluded=(*excluded, *REPOSITORY_INPUTS))


def process_part(table, product, stages):
    """Returns the part that runs the process tests of a product."""
    folders = {str(module.parent) for module in table.select(tiers.TIERS, [product]).modules}
    inputs = Inputs() if product == REPOSITORY_PRODUCT else binary_inputs(table, folders)
    return Part(product, [*stages, "processes", "--product", product], needs_root, inputs)


def all_parts(table, simulator_sources):
    """Returns the parts in the order in which they run."""
    stages = [sys.executable, "Tests/Runner/stages.py", "--binary", BINARY, "--stage"]

    def simulator(*files):
        sources = [f"{folder}/*" for folder in simulator_sources]
        return Inputs((*BUILD_FILES, *sources, *files), excluded=("*.md", *REPOSITORY_INPUTS))

    def suite(name, target, obstacle, folder):
        return Part(name, ["make", target, f"BINARY={BINARY}"], obstacle, binary_inputs(table, [folder]))

    def without_binary(name, command, **options):
        return Part(name, command, needs_binary=False, **options)

    seed_ranges = [
        f"SEEDS={FIRST_SEED + index * SEEDS_PER_PART}-{FIRST_SEED + (index + 1) * SEEDS_PER_PART - 1}"
        for index in range(SEED_PARTS)
    ]
    sanitized_folders = {f"{tiers.PROCESS_TESTS}/{test.partition('/')[0]}" for test in thread_sanitizer.TESTS}
    sanitizer_inputs = binary_inputs(table, sanitized_folders)
    rolling_restart = ["make", "bench", "ONLY=rolling-restart", f"BINARY={BINARY}"]
    debezium_sink = ["make", "interop", f"TESTS={DEBEZIUM_SINK_TEST}", f"BINARY={BINARY}"]
    interop_inputs = binary_inputs(table, ["Tests/Interop"])
    return [
        Part("build", ["make", "deps", "build"], inputs=binary_inputs(table)),
        # The part `unit` includes the architecture tests, for which `make lint` would relink the test executable.
        without_binary("lint", ["make", "lint-sources"]),
        without_binary("unit", ["make", "unit"]),
        without_binary("fixed-seeds", [*stages, "seeds"], inputs=simulator(tiers.TABLE, "Tests/Runner/*")),
        Part("counts", [*stages, "counts"], inputs=binary_inputs(table)),
        *(process_part(table, product, stages) for product in table.products),
        suite("packages", "dist-test", needs_root, "Tests/Distribution"),
        suite("containers", "docker-test", needs_container_engine, "Tests/Docker"),
        suite("kubernetes", "kubernetes-test", lambda: needs_root() or needs_container_engine(), "Tests/Kubernetes"),
        Part("interop", [*stages, "interop"], needs_kafka, interop_inputs),
        Part("debezium-sink", debezium_sink, needs_debezium_sink, interop_inputs),
        without_binary("thread-sanitizer", ["make", "thread-sanitizer"], obstacle=needs_root, inputs=sanitizer_inputs),
        Part("rolling-restart", rolling_restart, needs_root, binary_inputs(table)),
        Part("fuzz", ["Tests/Fuzz/run", BINARY, "--minutes", "20"], inputs=binary_inputs(table)),
        *(
            without_binary(f"seeds-{index + 1}", ["make", "simulate", seeds], inputs=simulator())
            for index, seeds in enumerate(seed_ranges)
        ),
        without_binary("mutants", ["make", "simulate-mutants"], inputs=simulator("Tests/Mutants/*")),
        without_binary("docs", ["make", "docs"]),
    ]


def without_comment_lines(source):
    """Returns Swift source code without the lines that contain only a `//` comment."""
    # Inside a multiline string literal or a block comment, a line that starts with `//` is not a line comment.
    if b'"""' in source or b"/*" in source:
        return source
    return re.sub(rb"(?m)^ *//.*\n", b"", source)


def file_digests():
    """Returns the hash of each file that git tracks or could track, apart from the results of this check."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    digests = {}
    for path in filter(os.path.isfile, subprocess.check_output(command, text=True).split("\0")):
        with open(path, "rb") as file:
            content = file.read()
        if fnmatch.fnmatchcase(path, "Sources/*.swift") and not path.startswith(SEARCHED_SOURCES):
            digests[path + COMMENTS] = hashlib.sha256(content).hexdigest()
            content = without_comment_lines(content)
        digests[path] = hashlib.sha256(content).hexdigest()
    digests.pop(RESULTS, None)
    return digests


class Results:
    """The results of the parts. A stored result counts only while the inputs of its part have not changed.

    Several runs can share the file at `path`, so every method reads the stored results again. `directory` receives the
    output of the parts.
    """

    def __init__(self, path, directory, parts, digests):
        self.path = path
        self.directory = directory
        self.fingerprints = {part.name: part.fingerprint(digests) for part in parts}
        os.makedirs(directory, exist_ok=True)

    def read(self):
        """Returns the stored result of each part by name, including the outdated results."""
        if not os.path.exists(self.path):
            return {}
        with open(self.path) as file:
            return json.load(file)

    def current(self, name):
        """Returns the result of a part, which is empty if the part has not run with its current inputs."""
        result = self.read().get(name, {})
        return result if result.get("fingerprint") == self.fingerprints[name] else {}

    def status(self, name):
        return self.current(name).get("status", "not run")

    def record(self, name, status, seconds, detail):
        result = {"fingerprint": self.fingerprints[name], "status": status, "seconds": seconds, "detail": detail}
        temporary = os.path.join(self.directory, "results.new")
        with open(os.path.join(self.directory, "results.lock"), "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            results = {**self.read(), name: result}
            with open(temporary, "w") as file:
                print(json.dumps(results, indent=2, sort_keys=True), file=file)
            shutil.move(temporary, self.path)

    def table(self, parts):
        lines = ["| Part | Result | Time | Detail |", "|---|---|--:|---|"]
        for part in parts:
            result = self.current(part.name)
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
    results.record(part.name, "FAILED" if process.returncode else "passed", seconds, last_line(log))


def check(parts, selected, results):
    """Runs the selected parts that have not passed yet.

    The first part builds the release binary. That part runs whenever another part needs the binary, because the stored
    result of the build can be from another machine.
    """
    build = parts[0]
    pending = [part for part in parts if part.name in selected and results.status(part.name) != "passed"]
    if any(part.needs_binary for part in pending):
        run_part(build, results)
        if results.status(build.name) != "passed":
            return
    for part in pending:
        if part is not build and results.status(part.name) != "passed":
            run_part(part, results)


def main():
    os.chdir(tiers.ROOT)
    digests = file_digests()
    parts = all_parts(tiers.checked_table(), simulator_folders())
    names = [part.name for part in parts]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"one of {', '.join(names)}; the default is all parts")
    parser.add_argument("--status", action="store_true", help="print the table without running a part")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(names):
        parser.error(f"There is no part named {', '.join(sorted(unknown))}. The parts are {', '.join(names)}.")
    # A shell that starts this script in the background makes it ignore SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    results = Results(RESULTS, LOGS, parts, digests)
    try:
        check(parts, [] if options.status else options.parts or names, results)
    except KeyboardInterrupt:
        say("The check was interrupted. The same command resumes it.")
    say("\n" + results.table(parts))
    return 0 if all(results.status(name) == "passed" for name in names) else 1


if __name__ == "__main__":
    sys.exit(main())
