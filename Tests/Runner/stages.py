"""Builds and runs the tests of some tiers and products. `make test` and the related targets call this script.

The script prints one line per job and per module of process tests, then the failures, then a summary. The
full output is in .build/logs.
"""

import argparse
import collections
import contextlib
import os
import signal
import sys
import time

import scheduler
import tiers
from jobs import SIMULATION_ENVIRONMENT, WIRE_DUMP, Counts, Job, Make, ProcessTests, Seeds, SwiftTests
from scheduler import duration, say

# Each stage is one kind of test.
DEFAULT_STAGES = ("unit", "processes", "seeds", *tiers.CHECKS)
# The interoperability tests need a Kafka distribution, so they belong to no tier and run only on request.
STAGES = (*DEFAULT_STAGES, "interop")
DEBUG_BINARY = ".build/debug/martlet"
# This test needs a plug-in that the other interoperability tests do not need, so the stage `interop` omits it.
DEBEZIUM_SINK_TEST = "test_debezium_jdbc"
# The Swift test targets that simulate whole clusters. They take most of the time of the Swift tests, and they do not
# depend on timing, so they run as a background job.
SIMULATING_TARGETS = ("SimulationTests", "StreamsRuntimeTests", "ConnectCoreTests", "RegistryTests")
# This Swift test target writes the messages that the independent codec checks.
CODEC_TARGET = "WireMessagesTests"
QUICK_BINARY = ".build/quick/martlet"
QUICK_TESTS = [
    f"Tests/Integration/Documentation/test_readme.py::{name}" for name in ("Readme", "Quickstart", "BuildProfile")
]
# More failures than this are not caused by timing, so the runner does not spend time on rerunning them.
RERUNS_MAX = 25


def after(prerequisite, job):
    job.prerequisite = prerequisite
    return job


def selection_of(table, options):
    """Returns the tests that have one of the selected tiers, products and stages."""
    selection = table.select(options.tier, options.product)
    return tiers.Selection(
        swift_targets=selection.swift_targets if "unit" in options.stage else {},
        modules=selection.modules if "processes" in options.stage else [],
        seeds=selection.seeds if "seeds" in options.stage else [],
        checks=[check for check in selection.checks if check in options.stage],
    )


def executables_of(selection, binary):
    """Returns the executables of the debug build that the selected tests start."""
    needs_martlet = binary == DEBUG_BINARY and (selection.modules or "counts" in selection.checks)
    names = ["martlet"] if needs_martlet else []
    return names + ["simulate"] * bool(selection.seeds) + tiers.programs_of(selection.modules)


def swift_tests(name, selection, targets, **environment):
    return SwiftTests(name, ["--filter", "|".join(selection.swift_targets[each] for each in targets)], **environment)


def plan(selection, options):
    """Returns the phases of a run. The jobs of a phase run concurrently, and each phase waits for the previous phase.

    The first phase builds the executables. The second phase runs the process tests, which mostly wait. The other
    builds, the linters and the simulations use the processor time that remains. Each later phase has one job that
    needs an idle machine.
    """
    executables = ",".join(executables_of(selection, options.binary))
    programs = Make("executables", is_streamed=True, niceness=0, MARTLET_TARGETS=executables) if executables else None
    concurrent, exclusive = [], []
    if selection.modules:
        # The process tests start before the background jobs, so that the scheduler limits the number of background jobs.
        arguments = [f"--tier={','.join(options.tier)}", f"--product={','.join(options.product)}"]
        concurrent.append(after(programs, ProcessTests("processes", options.binary, arguments)))
    if selection.swift_targets:
        build = Make(
            "debug-build", is_streamed=not selection.modules, MARTLET_TARGETS=",".join(selection.swift_targets)
        )
        concurrent.append(after(programs, build))
    if "lint" in selection.checks:
        concurrent.append(Make("lint-sources"))
    if simulating := [name for name in selection.swift_targets if name in SIMULATING_TARGETS]:
        simulation = swift_tests("unit-simulation", selection, simulating, **SIMULATION_ENVIRONMENT)
        simulation.is_background = True
        concurrent.append(after(build, simulation))
    # Some of the other Swift tests use real sockets and timers.
    if others := [name for name in selection.swift_targets if name not in SIMULATING_TARGETS]:
        exclusive.append(unit := after(build, swift_tests("unit", selection, others)))
    if CODEC_TARGET in others:
        command = ["python3", f"Tests/Unit/Formats/{CODEC_TARGET}/independent_codec.py", "check", WIRE_DUMP]
        codec = Job("codec", command, r"^(?P<count>\d+) messages compared.*", "codec comparisons")
        exclusive.append(after(unit, codec))
    if "quick" in selection.checks:
        concurrent.append(quick := Make("quick", is_streamed=options.stage == ["quick"]))
        exclusive.append(after(quick, ProcessTests("quick-test", QUICK_BINARY, QUICK_TESTS, workers=1)))
    concurrent += [after(programs, Seeds(arguments)) for arguments in selection.seeds]
    if "counts" in selection.checks:
        # On a busy machine, the requests take longer, and the node's timers add more instructions to each count.
        exclusive.append(after(programs, Counts(options.binary)))
    if "interop" in options.stage:
        # The interoperability tests start some of the Swift tests, so they need the complete debug build.
        complete = Make("debug-build")
        arguments = [f"--ignore=Tests/Interop/{DEBEZIUM_SINK_TEST}.py", "Tests/Interop"]
        exclusive += [complete, after(complete, ProcessTests("interop", options.binary, arguments))]
    phases = [[programs] if programs else [], concurrent, *([job] for job in exclusive)]
    return [phase for phase in phases if phase]


def rerun_failures(jobs):
    """Reruns each failed process test once, while nothing else runs. A crash is never treated as flaky."""
    for job in jobs:
        if isinstance(job, ProcessTests) and job.may_rerun and 0 < len(job.failures) <= RERUNS_MAX:
            # A failure can name a whole class, so the rerun keeps the options that select the tier.
            options = [argument for argument in job.arguments if argument.startswith("--")]
            rerun = ProcessTests(f"{job.name}-rerun", job.binary, [*options, *job.failures], workers=1)
            scheduler.run([rerun])
            job.processor_seconds += rerun.processor_seconds
            if rerun.status == "ok" and not rerun.skipped:
                job.status = "FLAKY"


def report(jobs, seconds, skips_fail):
    """Prints the failures, the skipped tests, the times and the summary. Returns the exit status."""
    for job in jobs:
        if job.status in ("FAILED", "FLAKY"):
            note = " (these tests failed, and then passed when rerun alone)" * (job.status == "FLAKY")
            say(f"\n{job.status}: {job.name}{note}\n{job.failure_details().rstrip()}\nFull log: {job.log}\n")
    skipped = [name for job in jobs for name in job.skipped]
    if skipped:
        say("\n  ".join(["SKIPPED" + ", which is a failure in CI" * skips_fail + ":", *skipped]))
    say(f"\n{'':7} {'seconds by job, including child processes':52} {'wall':>6} {'processor':>10}")
    for job in sorted(jobs, key=lambda job: -job.processor_seconds):
        say(f"{job.status:7} {job.name:52} {job.seconds:6.0f} {job.processor_seconds:10.0f}")

    counts = collections.Counter()
    for job in jobs:
        counts[job.unit] += job.count
    counts.update(skipped=len(skipped), flaky=sum(len(job.failures) for job in jobs if job.status == "FLAKY"))
    failed = [job.name for job in jobs if job.status == "FAILED" or skips_fail and job.skipped]
    verdict = f"FAILED ({', '.join(failed)})" if failed else "PASSED"
    times = f"{duration(seconds)} and {sum(job.processor_seconds for job in jobs):.0f} processor seconds"
    totals = [f"{count} {unit}" for unit, count in counts.items() if count]
    say(f"{verdict} in {times}: {', '.join(totals) or 'no tests'}")
    return 1 if failed else 0


def parse_options(table, arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    for option, choices, default in [
        ("--tier", tiers.TIERS, tiers.TIERS),
        ("--product", list(table.products), list(table.products)),
        ("--stage", STAGES, DEFAULT_STAGES),
    ]:
        description = f"a list of some of {', '.join(choices)}"
        parser.add_argument(option, type=tiers.names_of(choices), default=default, help=description)
    parser.add_argument("--binary", default=DEBUG_BINARY, help="the binary that the process tests run")
    parser.add_argument("--rerun", action="store_true", help="rerun a failed process test once, and report it as flaky")
    return parser.parse_args(arguments)


def main():
    table = tiers.checked_table()
    options = parse_options(table)
    os.chdir(tiers.ROOT)
    # Jobs are stopped with SIGINT, which they would ignore if a shell had started this script in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    selection = selection_of(table, options)
    if CODEC_TARGET in selection.swift_targets:
        with contextlib.suppress(FileNotFoundError):
            os.remove(WIRE_DUMP)
    phases = plan(selection, options)
    if not phases:
        sys.exit(f"No test has the selected tier, product and stage. {tiers.TABLE} lists the tests.")

    started = time.monotonic()
    for phase in phases:
        scheduler.run(phase)
    finished = [job for phase in phases for job in phase]
    if options.rerun:
        rerun_failures(finished)
    return report(finished, time.monotonic() - started, skips_fail=bool(os.environ.get("CI")))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
