"""The edit build: updates the debug build after an edit, and recompiles only the modules that the edit affects.

SwiftPM needs many seconds to plan a build, and it recompiles all importers of a module after any new declaration.
This script runs the commands of SwiftPM's last plan itself, and `swift_declarations` decides which importers to
recompile. SwiftPM builds instead if that plan is missing or outdated. docs/design/build-and-tests.md states the limits.
"""

import argparse
import concurrent.futures
import functools
import hashlib
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import build_plan
import swift_declarations

MANIFEST = Path(".build/debug.yaml")
DIRECTORY = Path(".build/edit")
STATE = DIRECTORY / "state.json"
# The texts from which the modules were compiled, named by their digests.
TEXTS = DIRECTORY / "texts"
# The entry point of the test executable. SwiftPM's own entry point imports every test target.
TEST_MAIN = "import Testing\nawait __swiftPMEntryPoint() as Never\n"
COMPILER_ENVIRONMENT = {**os.environ, "LD_PRELOAD": "libmimalloc.so"}


class NeedsSwiftPM(Exception):
    """The reason why the edit build cannot produce the targets."""


class BuildFailure(Exception):
    """The failure of a compiler or generator, which has printed its errors."""


def modified(path):
    """Returns the modification time of a file in nanoseconds, or 0 if the file is missing."""
    try:
        return os.stat(path).st_mtime_ns
    except FileNotFoundError:
        return 0


def digest_of(value):
    return hashlib.sha256(value if isinstance(value, bytes) else json.dumps(value).encode()).hexdigest()[:24]


def input_times(generator):
    return digest_of(list(map(modified, generator["inputs"])))


def plan_digest(swiftpm):
    """Returns a digest of the inputs that only SwiftPM processes: the package, C code, generators and resources."""
    facts = [swiftpm, os.getcwd(), Path("Package.swift").read_text(), modified(shutil.which("swiftc") or "")]
    for root in "Sources", "Tests/Unit":
        for folder, _, names in sorted(os.walk(root)):
            for path in (f"{folder}/{name}" for name in sorted(names) if not name.endswith((".md", ".pyc"))):
                if path.startswith(("Sources/System/", "Sources/Generators/")):
                    facts.append([path, modified(path)])
                elif not path.endswith(".swift"):
                    # The edit build runs the generators, so only the names of their inputs are a part of the plan.
                    facts.append(path if root == "Sources" else [path, modified(path)])
    return digest_of(facts)


def run(command, description):
    started = time.monotonic()
    done = subprocess.run(command, env=COMPILER_ENVIRONMENT, capture_output=True, text=True)
    if done.returncode != 0:
        raise BuildFailure(f"{done.stdout}{done.stderr}{description} failed.")
    print(f"{done.stdout}{done.stderr}{description} took {time.monotonic() - started:.1f} s.", flush=True)


@functools.cache
def text_of(digest):
    return (TEXTS / digest).read_text()


@functools.cache
def files_with(word, texts):
    pattern = re.compile(r"\b" * word[0].isalnum() + rf"{re.escape(word)}\b")
    return [each for each in texts if word in text_of(each) and pattern.search(text_of(each))]


@functools.cache
def qualified_types(object_file):
    """Returns the types in the symbols of an object file, both as `Name` and as `Outer.Name`."""
    cache = DIRECTORY / f"{digest_of(object_file)}.types"
    if modified(cache) <= modified(object_file):
        symbols = subprocess.check_output(["nm", "--format=just-symbols", "--no-sort", object_file])
        text = subprocess.check_output(["swift-demangle", "--compact"], input=symbols).decode(errors="replace")
        # A private type is printed as `(Name in _DISCRIMINATOR)`.
        chains = set(re.findall(r"\w+(?:\.[A-Z]\w*)+", re.sub(r"\((\w+) in _\w+\)", r"\1", text)))
        pairs = {pair for chain in chains for pair in itertools.pairwise(chain.split("."))}
        cache.write_text("\n".join({name for outer, inner in pairs for name in (inner, f"{outer}.{inner}")}))
    return set(cache.read_text().split())


def uses_type(object_file, path):
    return ".".join(path[-2:]) in qualified_types(object_file)


@functools.cache
def change_between(old, new):
    return swift_declarations.compare(map(text_of, old - new), map(text_of, new - old))


class Build:
    """SwiftPM's plan, and the version of the sources from which each module was compiled.

    A version is the digest of the list of a module's texts. The record of a module has the module's version, the
    versions of its imports at that time, its object files, and the modification times that identify these outputs.
    A stamp identifies the inputs from which a generator or the linker has produced a file.
    """

    def __init__(self, swiftpm):
        self.swiftpm, self.digest = swiftpm, plan_digest(swiftpm)
        state = json.loads(STATE.read_text()) if STATE.exists() else {}
        TEXTS.mkdir(parents=True, exist_ok=True)
        # A concurrent build can have deleted texts to which the state refers.
        has_texts = set(os.listdir(TEXTS)) >= set().union(*state.get("versions", {}).values())
        if state.get("digest") != self.digest or not has_texts:
            state = {}
        self.modules, self.records = state.get("modules", {}), state.get("records", {})
        self.versions, self.stamps = state.get("versions", {}), state.get("stamps", {})

    def save(self):
        used = {version for record in self.records.values() for version in record["versions"].values()}
        versions = {version: texts for version, texts in self.versions.items() if version in used}
        state = {"modules": self.modules, "records": self.records, "versions": versions, "stamps": self.stamps}
        (partial := STATE.with_suffix(".partial")).write_text(json.dumps({"digest": self.digest, **state}))
        partial.replace(STATE)
        for name in set(os.listdir(TEXTS)).difference(*versions.values()):
            (TEXTS / name).unlink()

    def sources(self, name):
        module = self.modules[name]
        return sorted(map(str, Path(module["folder"]).rglob("*.swift"))) + module["derived_sources"]

    def read_version(self, name):
        """Stores the current texts of a module, and returns their version."""
        digests = []
        for path in self.sources(name):
            digests.append(digest_of(text := Path(path).read_bytes()))
            if not (TEXTS / digests[-1]).exists():
                (TEXTS / digests[-1]).write_bytes(text)
        self.versions[version := digest_of([self.sources(name), digests])] = digests
        return version

    def texts(self, version):
        return frozenset(self.versions[version])

    def closure(self, names):
        """Returns the modules and all their imports. Each module follows its imports."""
        ordered = {}

        def visit(name):
            if name not in self.modules:
                raise NeedsSwiftPM(f"{name} has not been built with the current package, C code and resources")
            if name not in ordered:
                for each in self.modules[name]["imports"]:
                    visit(each)
                ordered[name] = None

        for name in names:
            visit(name)
        return list(ordered)

    def record(self, name, objects, versions):
        times = [modified(self.modules[name]["interface"]), modified(objects[0])]
        visible = {each: versions[each] for each in self.closure([name])}
        self.records[name] = {"objects": objects, "times": times, "versions": visible}

    def last_edit(self, name):
        module = self.modules[name]
        # The first input of a generator is its executable.
        paths = {*self.sources(name), *(path for each in module["generators"] for path in each["inputs"][1:])}
        return max(map(modified, paths.difference(module["derived_sources"])))

    def build_with_swiftpm(self, builds_tests, environment=None):
        """Runs SwiftPM, and records its plan and the modules that it has built. Returns true if the build succeeds."""
        started = time.time_ns()
        if subprocess.call([*self.swiftpm, *["--build-tests"] * builds_tests], env=environment) != 0:
            return False
        self.modules |= (planned := build_plan.swift_modules(MANIFEST))
        versions = {}
        for name in self.closure(planned):
            module = self.modules[name]
            # SwiftPM also plans the test targets that it does not build, and a file can change during the build.
            is_built = (builds_tests or not module["is_test"]) and self.last_edit(name) < started
            if is_built and all(each in versions for each in module["imports"]):
                versions[name] = self.read_version(name)
                self.record(name, module["objects"], versions)
                self.stamps |= {each["outputs"][0]: input_times(each) for each in module["generators"]}
        self.save()
        return True

    def is_outdated(self, name, versions):
        module, record = self.modules[name], self.records.get(name)
        if not record or record["times"] != [modified(module["interface"]), modified(record["objects"][0])]:
            return True
        changed = {each: old for each, old in record["versions"].items() if old != versions[each]}
        if name in changed:
            return True
        changes = [change_between(self.texts(old), self.texts(versions[each])) for each, old in changed.items()]
        return any(self.is_affected(name, change, versions) for change in changes)

    def is_affected(self, name, change, versions):
        """Returns true if the object file of a module can depend on a change to one of the module's imports."""
        if change.affects_all:
            return True
        is_test, object_file = self.modules[name]["is_test"], self.records[name]["objects"][0]
        own_texts = self.texts(versions[name])
        for *owner, member in change.names(is_test):
            if files_with(member, own_texts) and (not owner or uses_type(object_file, owner)):
                return True
        visible_texts = [self.texts(versions[each]) for each in self.closure([name])]

        def mentions(word):
            return [text_of(each) for texts in visible_texts for each in files_with(word, texts)]

        if any(uses_type(object_file, path) for path in change.types):
            return True
        containers = swift_declarations.containing_types(change.types, mentions)
        if any(uses_type(object_file, each.path) for each in containers):
            return True
        # Code that reaches an object only through the stored properties of other objects has no symbol of its class.
        accessed = {
            owner.path
            for owner in filter(swift_declarations.is_class, containers)
            if any(files_with(f".{each}", own_texts) for each in swift_declarations.visible_properties(owner, is_test))
        }
        holders = swift_declarations.containing_types(accessed, mentions, follows_references=True)
        return any(uses_type(object_file, each.path) for each in holders)

    def generate(self, name):
        module = self.modules[name]
        for generator in module["generators"]:
            key, times = generator["outputs"][0], input_times(generator)
            if self.stamps.get(key) != times or not all(map(modified, generator["outputs"])):
                run(generator["args"], f"Generating the sources of {name}")
                self.stamps[key] = times
        if not all(map(modified, module["derived_sources"] + module["c_objects"])):
            raise NeedsSwiftPM(f"{name} needs resources or C code that have not been built")

    def compile(self, name, versions):
        module, output = self.modules[name], str((DIRECTORY / f"{name}.o").absolute())
        self.records.pop(name, None)
        outputs = ["-emit-module", "-emit-module-path", module["interface"], "-c", "-o", output]
        run([*module["compile"], *self.sources(name), *outputs], f"Compiling {name}")
        self.record(name, [output], versions)

    def compile_outdated(self, names):
        """Compiles the outdated modules among `names` in parallel, each after its imports."""
        for name in names:
            self.generate(name)
        versions = {name: self.read_version(name) for name in names}
        waiting = {name: set(self.closure([name])) - {name} for name in names if self.is_outdated(name, versions)}
        # The next build then compares only the later edits.
        for name in set(names) - set(waiting):
            self.record(name, self.records[name]["objects"], versions)
        running, processors = {}, len(os.sched_getaffinity(0))
        with concurrent.futures.ThreadPoolExecutor(processors) as pool:
            while waiting or running:
                unfinished = {*waiting, *running.values()}
                ready = [name for name, imports in waiting.items() if imports.isdisjoint(unfinished)]
                for name in ready[: processors - len(running)]:
                    del waiting[name]
                    running[pool.submit(self.compile, name, versions)] = name
                for finished in concurrent.futures.wait(running, return_when="FIRST_COMPLETED").done:
                    del running[finished]
                    finished.result()

    def test_main(self):
        source, output = DIRECTORY / "main.swift", DIRECTORY / "main.o"
        if self.stamps.get(str(output)) != TEST_MAIN or not output.exists():
            source.write_text(TEST_MAIN)
            run(["swiftc", "-c", source, "-o", output], "Compiling the test entry point")
            self.stamps[str(output)] = TEST_MAIN
        return str(output)

    def link(self, names, more_objects=()):
        """Links one executable, or one test executable with the given test targets."""
        modules = self.closure(names)
        objects = [path for name in modules for path in self.records[name]["objects"] + self.modules[name]["c_objects"]]
        objects = list(dict.fromkeys([*objects, *more_objects]))
        command, *others = (self.modules[name]["link"] for name in names)
        output, inputs = build_plan.value_of("-o", command), [objects, list(map(modified, objects))]
        if self.stamps.get(output) == digest_of([inputs, modified(output)]):
            return
        (listing := DIRECTORY / "objects.txt").write_text("\n".join(map(shlex.quote, objects)))
        libraries = [argument for other in others for argument in other if argument.startswith("-l")]
        command = [f"@{listing}" if argument.startswith("@") else argument for argument in command] + libraries
        try:
            run(command, f"Linking {Path(output).name}")
        except BuildFailure as failure:
            raise NeedsSwiftPM(f"the linker has failed: {str(failure).splitlines()[0]}") from failure
        self.stamps[output] = digest_of([inputs, modified(output)])

    def build(self, targets):
        """Builds executables and test targets. Returns true if the build succeeds."""
        tests = [name for name in targets if name.endswith("Tests")]
        try:
            self.compile_outdated(self.closure(targets))
            for name in (name for name in targets if name not in tests):
                self.link([name])
            if tests:
                self.link(tests, [self.test_main()])
            return True
        except BuildFailure as failure:
            print(failure, file=sys.stderr)
            return False
        except NeedsSwiftPM as reason:
            print(f"SwiftPM builds the targets, because {reason}.", flush=True)
        finally:
            self.save()
        environment = {**os.environ, "MARTLET_TARGETS": ",".join(targets)}
        return self.build_with_swiftpm(bool(tests), environment)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swiftpm", required=True, type=shlex.split, help="the command that makes a debug build")
    parser.add_argument("--build-tests", action="store_true", help="without targets, also build the Swift tests")
    parser.add_argument(
        "targets", nargs="*", help="executables and test targets; without any, SwiftPM builds everything"
    )
    options = parser.parse_args()
    build = Build(options.swiftpm)
    if options.targets:
        return 0 if build.build(options.targets) else 1
    return 0 if build.build_with_swiftpm(options.build_tests) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
