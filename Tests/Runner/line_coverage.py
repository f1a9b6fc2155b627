"""Runs the Swift tests of an instrumented build, and prints the line coverage of each module as a Markdown table.

`make coverage` calls this script. The table counts the executable lines of the hand-written Swift files in Sources.
"""

import argparse
import collections
import json
import os
import pathlib
import subprocess
import sys

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"
# These layers contain C code and programs that run only during the build.
OMITTED_LAYERS = ("System", "Generators")


def toolchain_program(name):
    """Returns the path of an LLVM program of the Swift toolchain. Other LLVM versions cannot read the profiles."""
    target = json.loads(subprocess.run(["swiftc", "-print-target-info"], stdout=subprocess.PIPE, check=True).stdout)
    return pathlib.Path(target["paths"]["runtimeResourcePath"]).parents[1] / "bin" / name


def run_tests(executable, profiles):
    """Runs the tests, which write their execution counts to the directory `profiles`. Returns true if they pass."""
    profiles.mkdir(exist_ok=True)
    for earlier in profiles.iterdir():
        earlier.unlink()
    environment = {**os.environ, "LLVM_PROFILE_FILE": str(profiles / "%p.profraw")}
    command = [executable, "--testing-library", "swift-testing"]
    return subprocess.run(command, env=environment, stdout=sys.stderr).returncode == 0


def lines_by_module(executable, profiles):
    """Returns the numbers of executable lines and covered lines for each pair of layer and module."""
    merged = profiles / "merged.profdata"
    subprocess.run(
        [toolchain_program("llvm-profdata"), "merge", "-sparse", "-o", merged, *profiles.glob("*.profraw")], check=True
    )
    export = [toolchain_program("llvm-cov"), "export", "-summary-only", f"-instr-profile={merged}", executable]
    totals = collections.defaultdict(collections.Counter)
    for file in json.loads(subprocess.run(export, stdout=subprocess.PIPE, check=True).stdout)["data"][0]["files"]:
        path, lines = pathlib.Path(file["filename"]), file["summary"]["lines"]
        if path.suffix == ".swift" and path.is_relative_to(SOURCES):
            layer, module = path.relative_to(SOURCES).parts[:2]
            if layer not in OMITTED_LAYERS:
                totals[layer, module].update(executable=lines["count"], covered=lines["covered"])
    return totals


def percentage(lines):
    return f"{100 * lines['covered'] // max(1, lines['executable'])} %"


def print_table(totals):
    print("| Layer | Covered | Modules |\n|---|---:|---|")
    for layer in sorted({layer for layer, _ in totals}):
        modules = {module: lines for (owner, module), lines in sorted(totals.items()) if owner == layer}
        listed = ", ".join(f"{module} {percentage(lines)}" for module, lines in modules.items())
        print(f"| {layer} | {percentage(sum(modules.values(), collections.Counter()))} | {listed} |")
    print(f"| All | {percentage(sum(totals.values(), collections.Counter()))} | |")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="the directory of the instrumented build")
    parser.add_argument("--report-only", action="store_true", help="print the table for the previous run")
    options = parser.parse_args()
    executable, profiles = options.build / "debug/martletPackageTests.xctest", options.build.resolve() / "profiles"
    has_passed = options.report_only or run_tests(executable, profiles)
    print_table(lines_by_module(executable, profiles))
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
