"""Reads the output of `swift build` and replaces its step lines with a progress line every 20 seconds.

usage: swift build OPTION... | build_progress.py OPTION...

SwiftPM's step counter does not measure progress: its total grows during the build, and a step can take a millisecond
or a minute. This script estimates the work of each module from SwiftPM's build description instead.
"""

import argparse
import glob
import json
import os
import re
import select
import sys
import time
import typing

INTERVAL_SECONDS = 20
STEP = re.compile(r"\[\d+/\d+\] (?:Compiling (?P<module>\S+))?|Building for ")
# The compiler prints these notices for every module of the debug build.
WHOLE_MODULE_NOTICE = re.compile(
    r"warning: ignoring '-enable-batch-mode' because|remark: Incremental compilation has been disabled"
)
# The unit of work is one byte of source code that is compiled without optimization.
WORK_PER_MODULE = 20_000
OPTIMIZED_WORK_PER_BYTE = 4
# The first few modules are too small a sample of the machine's speed.
FRACTION_BEFORE_ESTIMATE = 0.03


class Module(typing.NamedTuple):
    sources: list
    is_optimized: bool
    # The names of the direct and indirect dependencies.
    dependencies: list

    def work(self):
        """Returns the estimated work. A generated source file counts only once it exists."""
        size = sum(os.path.getsize(path) for path in self.sources if os.path.exists(path))
        return WORK_PER_MODULE + size * (OPTIMIZED_WORK_PER_BYTE if self.is_optimized else 1)


def modules_of(description, product):
    """Returns the Swift modules of a product by name. If the product is None, returns all modules of the package."""
    dependencies = description["targetDependencyMap"]
    needed = {product, *dependencies[product]} if product in dependencies else set(dependencies)
    modules = {}
    for command in description["swiftCommands"].values():
        name = command["moduleName"]
        if name in needed:
            # The compiler uses the last optimization flag.
            levels = [flag for flag in command["otherArguments"] if flag in ("-O", "-Osize", "-Onone")]
            modules[name] = Module(command["sources"], levels[-1:] in (["-O"], ["-Osize"]), dependencies[name])
    return modules


def read_modules(options):
    """Returns the modules of the build that has these `swift build` options, or no modules before it is planned."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("-c", dest="configuration", default="debug")
    parser.add_argument("--package-path", default=".")
    parser.add_argument("--scratch-path")
    parser.add_argument("--product")
    build, _ = parser.parse_known_args(options)
    scratch = build.scratch_path or os.path.join(build.package_path, ".build")
    for path in glob.glob(os.path.join(glob.escape(scratch), "*-linux-*", build.configuration, "description.json")):
        try:
            with open(path) as file:
                return modules_of(json.load(file), build.product)
        except (OSError, ValueError, KeyError):
            # SwiftPM is writing the file, or its format has changed. The progress line then shows only the time.
            pass
    return {}


class Progress:
    """The completed fraction of a build, which never decreases, and the estimate of its remaining time."""

    def __init__(self):
        self.compiled = set()
        self.percent = 0

    def consume(self, line):
        """Records a line of SwiftPM's output. Returns false if it is not a step line, so the user must see it."""
        step = STEP.match(line)
        if step and step["module"]:
            self.compiled.add(step["module"])
        return step is not None

    def describe(self, modules, elapsed_seconds):
        """Returns the progress line."""
        elapsed = f"{int(elapsed_seconds) // 60}:{int(elapsed_seconds) % 60:02} elapsed"
        if not modules:
            return f"{elapsed}, planning the build"
        work = {name: module.work() for name, module in modules.items()}
        compiled = self.compiled & set(modules)
        # SwiftPM prints nothing for a module that is up to date. Such a module is complete if a dependent is complete.
        complete = compiled.union(*(modules[name].dependencies for name in compiled))
        total = sum(work.values())
        remaining = sum(work[name] for name in modules if name not in complete)
        # Linking follows the last module.
        self.percent = max(self.percent, min(100 * (total - remaining) // total, 99))
        line = f"{elapsed}, {self.percent} % done"
        measured = sum(work[name] for name in compiled)
        if measured < FRACTION_BEFORE_ESTIMATE * total:
            return line
        minutes = round(elapsed_seconds * remaining / measured / 60)
        return f"{line}, about {minutes} min left" if minutes else f"{line}, less than a minute left"


def main():
    progress, started = Progress(), time.monotonic()
    next_report, incomplete_line = started + INTERVAL_SECONDS, b""
    while True:
        if select.select([sys.stdin], [], [], max(next_report - time.monotonic(), 0))[0]:
            data = os.read(sys.stdin.fileno(), 65536)
            if not data:
                print(incomplete_line.decode(errors="replace"), end="")
                return
            *lines, incomplete_line = (incomplete_line + data).split(b"\n")
            for line in (line.decode(errors="replace") for line in lines):
                if not progress.consume(line) and not WHOLE_MODULE_NOTICE.match(line):
                    print(line, flush=True)
        if time.monotonic() >= next_report:
            print(progress.describe(read_modules(sys.argv[1:]), time.monotonic() - started), flush=True)
            next_report = time.monotonic() + INTERVAL_SECONDS


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
