"""Runs the Swift or Python tests of a given name, and builds only what they need. `make test ONLY=name` calls this script.

The name is one of the following:

- a Swift test target, such as RaftTests, or a Swift suite, such as QuorumStateTests;
- a Python test module or class, such as test_failover or Failover, or a pytest ID with a path;
- any part of the name of a Swift or Python test function;
- the name or the path of a module of the interoperability, package, container or Kubernetes tests.
"""

import argparse
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time
import typing

import scheduler
import stages
import tiers
from jobs import PYTHON, SwiftTests

# These suites need more than a debug build, so each suite has a make target that prepares and runs its tests.
SUITE_TARGETS = {
    "Tests/Interop": "interop",
    "Tests/Distribution": "dist-test",
    "Tests/Docker": "docker-test",
    "Tests/Kubernetes": "kubernetes-test",
}


class Selection(typing.NamedTuple):
    """The tests of one language that have the name."""

    # The names of the Swift test targets, or the paths of the Python modules.
    units: list
    # The arguments that select the tests in these units.
    arguments: list


def texts(directory, pattern):
    return (path.read_text() for path in directory.rglob(pattern))


def swift_tests(name):
    targets = tiers.swift_targets()
    if name in [target.name for target in targets]:
        return Selection([name], ["--filter", rf"^{name}\."])
    text = re.escape(name).replace(r"\ ", " ")
    suite, function = rf"\b(?:struct|class|enum) {text}\b(?<=Tests)", rf"\bfunc\s+`[^`\n]*{text}[^`\n]*`"
    for declaration, test_id in (suite, rf"[./]{text}/"), (function, text):
        pattern = re.compile(declaration)
        if found := [target.name for target in targets if any(map(pattern.search, texts(target, "*.swift")))]:
            return Selection(found, ["--filter", test_id])
    return Selection([], [])


def python_tests(name):
    modules = tiers.process_modules()
    path = pathlib.Path(name.partition("::")[0])
    if found := [module for module in modules if path == module or path in module.parents]:
        return Selection(found, [name])
    if found := [module for module in modules if name in (module.stem, module.name)]:
        return Selection(found, list(map(str, found)))
    text = re.escape(name)
    if found := [module for module in modules if re.search(rf"(?m)^class {text}\(", module.read_text())]:
        return Selection(found, [f"{module}::{name}" for module in found])
    # A test method can be inherited from a class of the support package, so pytest selects the methods.
    method = re.compile(rf"def (?=test_)\w*{text}")
    found = [module for module in modules if method.search(tiers.with_support_code([module]))]
    return Selection(found, [*map(str, found), "-k", name])


def suite_arguments(name):
    """Returns the arguments of `make` that run a module of another suite, or None if the name selects no such module.

    If a module of the process tests has the same name, only the path selects the module of the other suite.
    """
    is_ambiguous = any(module.stem == name for module in tiers.process_modules())
    for folder, target in SUITE_TARGETS.items():
        for module in pathlib.Path(folder).glob("test_*.py"):
            if name == str(module) or name == module.stem and not is_ambiguous:
                return [target, f"TESTS={module.stem}"]
    return None


def builds(command, targets):
    """Builds the targets and their dependencies. Returns true if the build succeeds."""
    return subprocess.call([*command, *targets]) == 0


def run_swift(selection, build):
    if not builds(build, selection.units):
        return 1
    job, started = SwiftTests("unit", selection.arguments), time.monotonic()
    scheduler.run([job])
    return stages.report([job], time.monotonic() - started, skips_fail=False)


def run_python(selection, build):
    if not builds(build, ["martlet", *tiers.programs_of(selection.units)]):
        return 1
    return subprocess.call([PYTHON, "-m", "pytest", *selection.arguments])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", required=True, type=shlex.split, help="the command that makes an edit build")
    parser.add_argument("name")
    options = parser.parse_args()
    os.chdir(tiers.ROOT)
    if arguments := suite_arguments(options.name):
        return subprocess.call(["make", "--no-print-directory", *arguments])
    swift = swift_tests(options.name)
    # The names of Python tests contain no spaces, and the names of Swift targets and suites end with "Tests".
    is_swift = " " in options.name or options.name.endswith("Tests") and swift.units
    python = Selection([], []) if is_swift else python_tests(options.name)
    if python.units:
        return run_python(python, options.build)
    if swift.units:
        return run_swift(swift, options.build)
    sys.exit(f"No test has the name '{options.name}'.\n\n{__doc__.partition(os.linesep * 2)[2]}")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
