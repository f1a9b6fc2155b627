"""Runs the Swift or Python tests of a given name, and builds only what they need. `make test ONLY=name` calls this script.

The name is one of the following:

- a Swift test target, such as RaftTests, or a Swift suite, such as QuorumStateTests;
- a Python test module or class, such as test_failover or Failover, or a pytest ID with a path;
- any part of the name of a Swift or Python test function;
- the name or the path of a module of the interoperability, package, container or Kubernetes tests.
"""

import argparse
import math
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
from jobs import PYTHON, SwiftTests

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROCESS_TESTS = pathlib.Path("Tests/Integration")
SWIFT_TEST_TARGETS = ("Tests/*Tests", "Tests/*/*Tests", "docs/examples/*/*Tests")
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
    targets = sorted(path for pattern in SWIFT_TEST_TARGETS for path in pathlib.Path().glob(pattern) if path.is_dir())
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
    modules = sorted(PROCESS_TESTS.rglob("test_*.py"))
    path = pathlib.Path(name.partition("::")[0])
    if found := [module for module in modules if path == module or path in module.parents]:
        return Selection(found, [name])
    if found := [module for module in modules if name in (module.stem, module.name)]:
        return Selection(found, list(map(str, found)))
    text = re.escape(name)
    if found := [module for module in modules if re.search(rf"(?m)^class {text}\(", module.read_text())]:
        return Selection(found, [f"{module}::{name}" for module in found])
    # A test method can be inherited from a class of the support package, so pytest selects the methods.
    found = [module for module in modules if re.search(rf"def (?=test_)\w*{text}", with_support_code([module]))]
    return Selection(found, [*map(str, found), "-k", name])


def suite_arguments(name):
    """Returns the arguments of `make` that run a module of another suite, or None if the name selects no such module.

    If a module of the process tests has the same name, only the path selects the module of the other suite.
    """
    is_ambiguous = any(module.stem == name for module in PROCESS_TESTS.rglob("test_*.py"))
    for folder, target in SUITE_TARGETS.items():
        for module in pathlib.Path(folder).glob("test_*.py"):
            if name == str(module) or name == module.stem and not is_ambiguous:
                return [target, f"TESTS={module.stem}"]
    return None


def with_support_code(modules):
    """Returns the text of the modules, and of all modules of the package `support` that they import."""
    read, pending = {}, list(modules)
    while pending:
        path = pending.pop()
        if path in read or not path.is_file():
            continue
        read[path] = path.read_text()
        for package, names in re.findall(r"(?m)^\s*from (support[\w.]*) import (\([^)]*\)|.*)", read[path]):
            folder = PROCESS_TESTS / package.replace(".", "/")
            pending += [folder.with_suffix(".py"), *(folder / f"{name}.py" for name in re.findall(r"\w+", names))]
    return "\n".join(read.values())


def products_for(modules):
    """Returns the executables that the Python modules can start."""
    executables = re.findall(r'executable\(\s*"(\w+)"', pathlib.Path("Package.swift").read_text())
    text = with_support_code(modules)
    return ["martlet", *(name for name in executables if name[0].isupper() and f'"{name}"' in text)]


def run_swift(selection, build):
    environment = {**os.environ, "MARTLET_TEST_TARGETS": ",".join(selection.units)}
    if subprocess.call([*build, "--product", "martletPackageTests"], env=environment) != 0:
        return 1
    job, started = SwiftTests("unit", selection.arguments), time.monotonic()
    scheduler.run([job], math.inf)
    return stages.report([job], time.monotonic() - started, skips_fail=False)


def run_python(selection, build):
    if any(subprocess.call([*build, "--product", product]) != 0 for product in products_for(selection.units)):
        return 1
    return subprocess.call([PYTHON, "-m", "pytest", *selection.arguments])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", required=True, type=shlex.split, help="the command that makes a debug build")
    parser.add_argument("name")
    options = parser.parse_args()
    os.chdir(ROOT)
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
