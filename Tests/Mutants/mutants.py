#!/usr/bin/env python3
"""Mutation testing for the simulator: mutants.py [MUTANT...] [options]

Each NN-name.mutant in this directory introduces one bug into Martlet. The script builds the `simulate` executable once,
in release mode, from a copy of the source tree. For each mutant, it recompiles only the mutated modules, links them
with the other modules of that base build, and runs seeds from 1 upward until a seed catches the mutant through an
invariant violation or a crash. Mutants run with the clusters, workload and faults of `make simulate`. Finally, the
unmodified tree runs all the seeds that were needed, and must pass.

With `--swarm`, the script ignores the header `Seeds`, and runs every mutant with the swarm seeds of the release check.

MUTANT is a substring of a mutant's name. By default, all mutants run. Results are cached in .build/mutants/found.json,
keyed by the sources and the mutant, so the next run resumes a run that was interrupted or reached its `--minutes` limit.
The exit code is 1 if a mutant survives or is not finished, if a mutant does not match the sources or does not build, if
a mutant changes a declaration or inlinable code, or if the unmodified tree fails.
"""

import argparse
import difflib
import fcntl
import hashlib
import json
import os
import queue
import re
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "Runner"))

import build_plan
import mutant_files
import release_check
from build_plan import value_of, without_inputs_and_outputs

HERE = Path(__file__).resolve().parent
TOP = HERE.parent.parent
WORK = TOP / ".build" / "mutants"
TREE = WORK / "tree"
BUILD = WORK / "build"
# The mutated sources and the objects of the mutant that is being built.
MUTATED = WORK / "mutated"
FOUND = WORK / "found.json"
CATALOG = HERE / "catalog.md"
# The interval at which a mutant's progress is printed and saved.
REPORT_SECONDS = 20
# The simulator's memory grows with each seed, so a longer range is split into several processes.
SEEDS_PER_PROCESS = 200
# Line tables are enough for the backtraces that `trap` reads.
BASE_FLAGS = ["-c", "release", "--static-swift-stdlib", "-Xswiftc", "-use-ld=lld", "-Xswiftc", "-gline-tables-only"]
# Optimizing a mutated module takes longer than it saves in the seeds. `assert` stays disabled, as in the base build.
MUTANT_FLAGS = ["-Onone", "-assert-config", "Release"]
# The base build emits the .swiftmodule file of a mutated module with these flags.
INTERFACE_FLAGS = ["-emit-module", "-Xfrontend", "-experimental-skip-non-inlinable-function-bodies-without-types"]


class Failure(Exception):
    """The mutant could not be built or run."""


class TimeLimitReached(Exception):
    """The time limit was reached. The next run resumes from the saved progress."""


class Mutant:
    """A mutant and its results. Without a file, it stands for the unmodified tree."""

    def __init__(self, file=None):
        self.file = file
        self.name = file.stem if file else "unmodified tree"
        self.binary = WORK / "binaries" / (file.stem if file else "tree")
        self.headers = {}
        # The simulator's options that select another kind of seed than the default mix.
        self.kind = []
        self.first_seed = 1
        # The text of each source file that the mutant changes, by its path in the repository.
        self.mutated_texts = {}
        self.seed = None
        self.rule = ""
        # All seeds up to and including this one have passed.
        self.passed = 0
        self.seconds = 0.0
        self.failure = None

    def load(self, sources):
        """Reads the mutant's file and applies its edits in memory. An error is recorded in `failure`."""
        try:
            definition = mutant_files.parse(self.file.read_text())
            self.headers = definition.headers
            self.kind = self.headers.get("Seeds", "").split()
            self.mutated_texts = sources.mutate(definition.edits)
        except mutant_files.InvalidMutant as error:
            self.failure = str(error)

    def use_swarm_seeds(self):
        """Replaces the mutant's own kind of seed by the swarm seeds of the release check."""
        self.kind, self.first_seed = [], release_check.FIRST_SEED

    def is_done(self, last):
        return self.seed is not None or self.passed >= last

    @property
    def modules(self):
        """The folders of the modules that the mutant changes, such as `Sources/Server/Replicas`."""
        return sorted({Path(*path.parts[:3]) for path in self.mutated_texts})


def copy_tree():
    """Updates the copy of the source tree. Unchanged files are not touched, so that they are not recompiled."""
    listed = (
        subprocess.run(
            [
                "git",
                "ls-files",
                "-z",
                "--cached",
                "--others",
                "--exclude-standard",
                "Package.swift",
                "Sources",
                "Tests",
                "docs/examples/streams",
                "docs/examples/connect-worker/CounterWorker",
            ],
            cwd=TOP,
            capture_output=True,
            check=True,
        )
        .stdout.decode()
        .split("\0")
    )
    wanted = {name for name in listed if name and (TOP / name).is_file()}
    for path in [p for p in TREE.rglob("*") if p.is_file()]:
        if str(path.relative_to(TREE)) not in wanted:
            path.unlink()
    for name in wanted:
        target = TREE / name
        content = (TOP / name).read_bytes()
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)


class Builder:
    """Builds the unmodified tree with SwiftPM, and builds each mutant from that base build.

    A mutant's build only reads the base build and its sources, so no mutant's code can reach a later binary.
    """

    def __init__(self, prefix, mutants=()):
        """`mutants` are all mutants, so that the base build does not depend on which mutants a run selects."""
        self.prefix = prefix
        modules = {folder.name for mutant in mutants for folder in mutant.modules}
        # Package.swift disables cross-module optimization for these modules.
        self.environment = dict(os.environ, MARTLET_MUTATED_MODULES=",".join(sorted(modules)))
        self.commands = None

    def run(self, *command):
        done = subprocess.run([*self.prefix, *command], capture_output=True, text=True, env=self.environment)
        if done.returncode != 0:
            errors = [line for line in done.stdout.splitlines() + done.stderr.splitlines() if "error:" in line]
            raise Failure("it does not build:\n" + "\n".join(errors[:10] or done.stderr.splitlines()[-10:]))

    def build_base(self):
        """Updates the base build, and reads its compile and link commands from SwiftPM's build manifest."""
        paths = ["--package-path", TREE, "--scratch-path", BUILD]
        self.run("swift", "build", "--product", "simulate", *paths, *BASE_FLAGS)
        self.commands = [command["args"] for command in build_plan.commands(BUILD / "release.yaml")]

    def base_command(self, option, pattern):
        """Returns the command of the base build in which the value of `option` matches a regular expression."""
        for command in self.commands:
            if option in command and re.fullmatch(pattern, value_of(option, command)):
                return list(command)
        raise Failure(f"SwiftPM's build manifest has no command with {option} {pattern}")

    def build(self, mutant):
        if self.commands is None:
            self.build_base()
        shutil.rmtree(MUTATED, ignore_errors=True)
        for folder in mutant.modules:
            shutil.copytree(TREE / folder, MUTATED / folder)
        for path, text in mutant.mutated_texts.items():
            (MUTATED / path).write_text(text)
        link = self.base_command("-o", ".*/release/simulate")
        response_file = next(argument for argument in link if argument.startswith("@"))
        objects = read_response_file(response_file)
        for folder in mutant.modules:
            # Package.swift adds a prefix to the names of internal modules.
            command = self.base_command("-module-name", f"(_Martlet_?)?{folder.name}")
            base_objects = Path(value_of("-output-file-map", command)).parent
            objects = [path for path in objects if Path(path).parent != base_objects]
            objects.append(self.compile(command))
        mutant.binary.parent.mkdir(exist_ok=True)
        link[link.index("-o") + 1] = mutant.binary
        position = link.index(response_file)
        self.run(*link[:position], *objects, *link[position + 1 :])

    def compile(self, base_command):
        """Compiles the mutated sources of a module, and returns the path of the object file.

        The other modules were compiled against the module's .swiftmodule file in the base build. Their objects are
        valid for the mutant only if the mutated sources produce the same file, so any difference is a `Failure`.
        """
        sources = [path.replace(str(TREE), str(MUTATED)) for path in read_response_file(value_of("-c", base_command))]
        command = [*without_inputs_and_outputs(base_command), *sources]
        base_interface = Path(value_of("-emit-module-path", base_command))
        interface = MUTATED / base_interface.name
        self.run(*command, *INTERFACE_FLAGS, "-emit-module-path", interface)
        if interface.read_bytes() != base_interface.read_bytes():
            raise Failure(
                f"the mutant changes a declaration or inlinable code of {interface.stem}.\n"
                "The modules that import it are not recompiled. Change only the bodies of non-inlinable functions."
            )
        self.run(*command, *MUTANT_FLAGS, "-c", "-o", interface.with_suffix(".o"))
        return interface.with_suffix(".o")


def read_response_file(argument):
    """Returns the arguments in the file that a compiler argument of the form `@path` names."""
    return shlex.split(Path(argument.removeprefix("@")).read_text())


class ResultCache:
    """A persistent cache of each mutant's results, keyed by a hash of the sources and the mutant's file."""

    def __init__(self, is_fresh):
        self.lock = threading.Lock()
        digest = hashlib.sha256()
        for path in sorted([TREE / "Package.swift", *(TREE / "Sources").rglob("*")]):
            # The architecture tests ensure that the simulator does not depend on the command-line tools.
            if path.is_file() and not path.is_relative_to(TREE / "Sources" / "Tools"):
                digest.update(str(path.relative_to(TREE)).encode() + b"\0" + path.read_bytes())
        self.sources = digest.hexdigest()
        self.known = {}
        if FOUND.exists() and not is_fresh:
            self.known = json.loads(FOUND.read_text())

    def key(self, mutant):
        content = mutant.file.read_bytes() if mutant.file else " ".join(mutant.kind).encode()
        return hashlib.sha256(f"{self.sources} {mutant.first_seed} ".encode() + content).hexdigest()

    def restore(self, mutant):
        note = self.known.get(self.key(mutant), {})
        mutant.seed, mutant.rule = note.get("seed"), note.get("rule", "")
        mutant.passed, mutant.seconds = note.get("passed", mutant.first_seed - 1), note.get("seconds", 0.0)

    def keep(self, mutant):
        with self.lock:
            self.known[self.key(mutant)] = {
                "mutant": mutant.name,
                "seed": mutant.seed,
                "rule": mutant.rule,
                "passed": mutant.passed,
                "seconds": mutant.seconds,
            }
            FOUND.write_text(json.dumps(self.known, indent=1))


class Clock:
    """The deadline and the progress of a run."""

    def __init__(self, minutes, count):
        self.began = time.monotonic()
        self.end = self.began + 60 * minutes if minutes else None
        self.count = count
        self.done = 0

    @property
    def is_over(self):
        return self.end is not None and time.monotonic() > self.end

    def progress(self):
        elapsed = time.monotonic() - self.began
        left = elapsed / self.done * (self.count - self.done) if self.done else None
        rest = f", about {left / 60:.0f} min left" if left is not None else ""
        return f"{self.done} of {self.count} in {elapsed / 60:.1f} min{rest}"


def run_seeds(mutant, last, prefix, notes, clock):
    """Runs seeds until one fails, starting after the last seed that is known to pass."""
    while not mutant.is_done(last):
        end = min(last, mutant.passed + SEEDS_PER_PROCESS)
        run_process(mutant, end, prefix, notes, clock)
        if not mutant.is_done(end):
            raise Failure(f"the simulator has ended without a result for seed {mutant.passed + 1}")


def run_process(mutant, last, prefix, notes, clock):
    """Runs the seeds up to `last` in one process, until one fails."""
    began = reported_at = time.monotonic()
    environment = dict(os.environ, SWIFT_BACKTRACE="enable=yes,color=no,interactive=no,limit=16,threads=crashed")
    command = [*prefix, str(mutant.binary), "--until-failure", *mutant.kind, f"{mutant.passed + 1}-{last}"]
    with open(WORK / f"{mutant.binary.name}.err", "w+") as errors:
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=errors, text=True, env=environment, start_new_session=True
        )
        seed, lines = None, []
        try:
            for line in process.stdout:
                head = re.match(r"seed (\d+): (\w+)?", line)
                if head:
                    seed, lines = int(head[1]), []
                    if head[2] == "ok":
                        mutant.passed = seed
                lines.append(line.strip())
                if time.monotonic() - reported_at > REPORT_SECONDS:
                    reported_at = time.monotonic()
                    log(f"  {mutant.name}: seed {mutant.passed} passed; {clock.progress()}")
                    notes.keep(mutant)
                if clock.is_over:
                    raise TimeLimitReached
            process.wait()
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            mutant.seconds += time.monotonic() - began
            errors.seek(0)
            report = errors.read()
            if process.returncode not in (0, -signal.SIGKILL):
                if seed is None or seed <= mutant.passed:
                    raise Failure(f"no result for seed {mutant.passed + 1}: {report[:300]}")
                mutant.seed = seed
                ends = "the seed timed out" if process.returncode == -signal.SIGALRM else None
                mutant.rule = violated_rule(lines) or ends or trap(report) or f"exit code {process.returncode}"
            notes.keep(mutant)


def violated_rule(lines):
    for index, line in enumerate(lines):
        if "FAILED" in line:
            return lines[index + 1] if index + 1 < len(lines) else line
    return None


def trap(report):
    """Describes a crash by its fatal error message, or else by the first Martlet frame in Swift's backtrace."""
    fatal = re.search(r"Fatal error: (.*)", report)
    if fatal:
        return "trap: " + fatal.group(1)
    for frame in re.findall(r"^\d+ (?:\[[^\]]*\] )*0x\w+ (.*) in \S+ at (\S+)", report, re.MULTILINE):
        if "/Sources/" in frame[1]:
            return f"trap: {frame[0].split(' + ')[0]} at {Path(frame[1]).name}"
    found = re.search(r"(Program crashed|Crash): ?(.*)", report)
    return "trap: " + found.group(2) if found else None


def log(text):
    print(text, flush=True)


def print_result(mutant, last):
    if mutant.failure:
        log(f"{mutant.name}: {mutant.failure}")
    elif mutant.seed is not None:
        log(f"{mutant.name}: seed {mutant.seed}, {mutant.seconds:.0f} s: {mutant.rule}")
    elif mutant.passed < last:
        log(f"{mutant.name}: not done, the seeds up to {mutant.passed} of {last} passed")
    elif mutant.file:
        log(f"{mutant.name}: SURVIVES ({mutant.seconds:.0f} s)")
    else:
        log(f"{mutant.name}: passes {mutant.first_seed}-{last} ({mutant.seconds:.0f} s)")


def run_all(mutants, last, order, builder, notes, clock):
    """Builds and runs all mutants. Up to `order.jobs` mutants run at the same time, while the next mutant is built."""
    built = queue.Queue(maxsize=2)

    def run_worker():
        while (mutant := built.get()) is not None:
            try:
                if not mutant.failure and not clock.is_over:
                    run_seeds(mutant, last, builder.prefix, notes, clock)
                    clock.done += 1
            except TimeLimitReached:
                pass
            except Failure as failure:
                mutant.failure = str(failure)
            finally:
                mutant.binary.unlink(missing_ok=True)
            print_result(mutant, last)
            built.task_done()

    threads = [threading.Thread(target=run_worker) for _ in range(order.jobs)]
    for thread in threads:
        thread.start()
    try:
        for mutant in mutants:
            if clock.is_over:
                break
            try:
                if not mutant.failure:
                    builder.build(mutant)
            except Failure as failure:
                mutant.failure = str(failure)
            built.put(mutant)
            if order.jobs == 1:
                built.join()
    finally:
        for _ in threads:
            built.put(None)
        for thread in threads:
            thread.join()


def check_tree(mutants, last, builder, notes, clock):
    """Returns whether the unmodified tree passes all the seeds that the mutants needed."""
    kinds = sorted({tuple(mutant.kind) for mutant in mutants})
    return all(
        [check_tree_with([m for m in mutants if tuple(m.kind) == kind], last, builder, notes, clock) for kind in kinds]
    )


def check_tree_with(mutants, last, builder, notes, clock):
    """Checks the unchanged tree with the seeds of mutants that all use the same kind of seed."""
    needed = max(mutant.seed or last for mutant in mutants)
    tree = Mutant()
    tree.kind, tree.first_seed = mutants[0].kind, mutants[0].first_seed
    tree.name = " ".join([tree.name, *tree.kind])
    notes.restore(tree)
    try:
        if not tree.is_done(needed):
            builder.build(tree)
            run_seeds(tree, needed, builder.prefix, notes, clock)
    except Failure as failure:
        tree.failure = str(failure)
    except TimeLimitReached:
        pass
    print_result(tree, needed)
    return tree.failure is None and tree.seed is None and tree.passed >= needed


def table(mutants):
    lines = ["| Mutant | First seed | Seconds | Caught by |", "|---|---|---|---|"]
    for mutant in mutants:
        seed = f"none of {mutant.passed - mutant.first_seed + 1}" if mutant.seed is None else str(mutant.seed)
        caught = mutant.failure.splitlines()[0] if mutant.failure else mutant.rule.replace("|", "/")
        lines.append(f"| {mutant.name} | {seed} | {mutant.seconds:.0f} | {caught} |")
    return "\n".join(lines)


def load_all(root):
    """Returns all mutants in the order of their numbers, applied in memory to the sources below `root`."""
    sources = mutant_files.Sources.read(root)
    mutants = [Mutant(file) for file in sorted(HERE.glob("*.mutant"), key=lambda f: (int(f.stem.split("-")[0]), f))]
    for mutant in mutants:
        mutant.load(sources)
    return mutants


def catalog(mutants):
    """Returns the text of catalog.md."""
    lines = [
        "# Catalog of the mutants",
        "",
        "This page is generated from the headers of the [mutants](README.md). Do not edit it.",
        "",
        "| Mutant | Bug | Seeds | Caught by |",
        "|---|---|---|---|",
    ]
    for mutant in mutants:
        link = f"[{mutant.name.split('-')[0]}]({mutant.file.name})"
        seeds = f"`{' '.join(mutant.kind)}`" if mutant.kind else "default"
        if "Tests" in mutant.headers:
            seeds = f"none; `{mutant.headers['Tests']}` detects the bug"
        cells = [link, mutant.headers["Breaks"], seeds, mutant.headers["Caught by"]]
        lines.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    return "\n".join(lines) + "\n"


def problems(mutants):
    """Returns a message for each mutant that is invalid or would not run, and for an outdated catalog."""
    found = [f"{mutant.file}: {mutant.failure}" for mutant in mutants if mutant.failure]
    if not found and CATALOG.read_text() != catalog(mutants):
        found.append(f"{CATALOG} is out of date. Run MARTLET_REGENERATE=1 Tests/Mutants/mutants.py --check.")
    for file in sorted(HERE.glob("[0-9]*")):
        if file.suffix != ".mutant":
            found.append(f"{file} would never run, because it is not a .mutant file. README.md describes the format.")
    return found


def check(mutants):
    if "MARTLET_REGENERATE" in os.environ and not any(mutant.failure for mutant in mutants):
        CATALOG.write_text(catalog(mutants))
    found = problems(mutants)
    for problem in found:
        log(problem)
    return 1 if found else 0


def print_diffs(mutants):
    for mutant in mutants:
        log(f"{mutant.name}: {mutant.failure or mutant.headers['Breaks']}")
        for path, text in mutant.mutated_texts.items():
            old, new = (TOP / path).read_text().splitlines(True), text.splitlines(True)
            log("".join(difflib.unified_diff(old, new, f"a/{path}", f"b/{path}")))
    return 1 if any(mutant.failure for mutant in mutants) else 0


def options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mutants", nargs="*", metavar="MUTANT")
    parser.add_argument("--seeds", type=int, default=1000, help="the number of seeds for each mutant (default: 1000)")
    parser.add_argument("--swarm", action="store_true", help="use the release check's swarm seeds for all mutants")
    parser.add_argument("--minutes", type=float, help="stop after this time; the next run resumes from there")
    parser.add_argument("--again", action="store_true", help="ignore cached results")
    parser.add_argument("--jobs", type=int, choices=(1, 2), default=2, help="1: do not build while seeds are running")
    parser.add_argument("--check", action="store_true", help="only check that the mutants match the sources")
    parser.add_argument("--diff", action="store_true", help="only print the change that each mutant makes")
    parser.add_argument("--without-tree", action="store_true", help="do not run the unmodified tree")
    parser.add_argument("--prefix", default="", help="a prefix for every command, such as 'nice -n 19'")
    return parser.parse_args()


def lock_work_directory():
    """Exits if another run uses the work directory, because concurrent runs would link each other's mutated code."""
    descriptor = os.open(WORK / "lock", os.O_WRONLY | os.O_CREAT, 0o644)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"Another run of the mutants is using {WORK}. Wait until that run has ended, or stop it.")


def main():
    order = options()
    if order.check:
        return check(load_all(TOP))
    if not order.diff:
        TREE.mkdir(parents=True, exist_ok=True)
        lock_work_directory()
        copy_tree()
    all_mutants = load_all(TOP if order.diff else TREE)
    mutants = [m for m in all_mutants if not order.mutants or any(part in m.name for part in order.mutants)]
    if not mutants:
        log("no such mutant")
        return 1
    if order.diff:
        return print_diffs(mutants)
    # A unit test detects these bugs, so they need no seeds.
    mutants = [mutant for mutant in mutants if "Tests" not in mutant.headers]
    builder = Builder(shlex.split(order.prefix), all_mutants)
    notes = ResultCache(order.again)
    for mutant in mutants:
        if order.swarm:
            mutant.use_swarm_seeds()
        notes.restore(mutant)
    last = (release_check.FIRST_SEED if order.swarm else 1) + order.seeds - 1
    missing = [mutant for mutant in mutants if not mutant.is_done(last)]
    if len(missing) < len(mutants):
        log(f"{len(mutants) - len(missing)} of {len(mutants)} results are cached from earlier runs")
    clock = Clock(order.minutes, len(missing))
    run_all(missing, last, order, builder, notes, clock)
    is_good = all(mutant.seed is not None for mutant in mutants)
    if not order.without_tree and not clock.is_over:
        is_good = check_tree(mutants, last, builder, notes, clock) and is_good
    log("")
    log(table(mutants))
    log("")
    log(f"{len(mutants) - sum(m.seed is None for m in mutants)} of {len(mutants)} mutants are caught")
    if clock.is_over:
        log("the time limit was reached; the next run resumes from here")
    return 0 if is_good and not clock.is_over else 1


if __name__ == "__main__":
    sys.exit(main())
