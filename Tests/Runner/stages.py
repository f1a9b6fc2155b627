"""Runs test stages against the existing executables. `make test` and the related targets call this script.

The script prints one line per job and per module of process tests, then the failures, then a summary. The
full output is in .build/logs.
"""

import argparse
import collections
import contextlib
import math
import os
import signal
import sys
import time

import scheduler
from jobs import SIMULATION_ENVIRONMENT, WIRE_DUMP, Counts, Job, Make, ProcessTests, Seeds, SwiftTests
from scheduler import duration, say

STAGES = ("lint", "unit", "swarm", "core", "scenarios", "counts", "seeds", "extended", "quick", "interop")
# The swarm seeds that `make test` plays.
SWARM_SEEDS = ("1-3", "4-6")
SEEDS = (
    "1-2 --restores",
    "1-2 --wiped",
    "1-10 --health",
    "2-4 --balancer",
    "3-6 --registry",
    "1-6 --connect",
    "1-3 --backup",
    "1 --mirror",
    "1-2 --tiered",
    "1-15 --tiered-targeted",
)
# Further samples of the same kinds of seed. A time budget may defer them.
DEFERRABLE_SEEDS = ("regressions", "10-17", "3-4 --groups", "3-4 --shares")
# The Swift tests that simulate whole clusters. They take most of the time of the Swift tests, so they have their own
# stage, `scenarios`, which `make test` omits.
SIMULATING_TESTS = r"^(Simulation|StreamsRuntime|ConnectCore|Registry)Tests\."
QUICK_BINARY = ".build/quick/martlet"
QUICK_TESTS = [
    f"Tests/Integration/Documentation/test_readme.py::{name}" for name in ("Readme", "Quickstart", "BuildProfile")
]
# The process tests may use this share of a time budget, because much of the background work remains when they end.
PROCESS_TESTS_SHARE = 0.65
# More failures than this are not caused by timing, so the runner does not spend time on rerunning them.
RERUNS_MAX = 25


def process_tests(options):
    """Returns a list with the job that runs the selected tiers of the process tests, if any tier is selected."""
    selections = {("core",): ["-m", "core"], ("extended",): ["-m", "not core"], ("core", "extended"): []}
    tiers = tuple(tier for tier in ("core", "extended") if tier in options.stages)
    if not tiers:
        return []
    deadline = time.time() + 60 * options.minutes * PROCESS_TESTS_SHARE
    name = tiers[0] if len(tiers) == 1 else "processes"
    return [ProcessTests(name, options.binary, [*selections[tiers], f"--deadline={deadline}"])]


def after(prerequisite, job):
    job.prerequisite = prerequisite
    return job


def plan(options):
    """Returns the jobs that run concurrently, and the jobs that then run one at a time on the idle machine.

    The process tests mostly wait. The builds, the linters and the simulations use the processor time that remains.
    """
    builds, computations, exclusive = [], [], []
    if {"unit", "scenarios"} & set(options.stages):
        builds.append(build := Make("debug-build", is_streamed="extended" not in options.stages))
    if "scenarios" in options.stages:
        simulation = SwiftTests("unit-simulation", ["--filter", SIMULATING_TESTS], **SIMULATION_ENVIRONMENT)
        simulation.is_background = True
        computations.append(after(build, simulation))
    if "unit" in options.stages:
        # Some of the other Swift tests use real sockets and timers.
        exclusive.append(unit := after(build, SwiftTests("unit", ["--skip", SIMULATING_TESTS])))
        command = ["python3", "Tests/Formats/WireMessagesTests/independent_codec.py", "check", WIRE_DUMP]
        codec = Job("codec", command, r"^(?P<count>\d+) messages compared.*", "codec comparisons")
        exclusive.append(after(unit, codec))
    if "quick" in options.stages:
        computations.append(build := Make("quick", is_streamed=options.stages == ["quick"], is_deferrable=True))
        exclusive.append(after(build, ProcessTests("quick-test", QUICK_BINARY, QUICK_TESTS, workers=1)))
    if "lint" in options.stages:
        builds.insert(0, Make("lint-sources"))
    if "swarm" in options.stages:
        computations += map(Seeds, SWARM_SEEDS)
    if "seeds" in options.stages:
        computations += map(Seeds, SEEDS)
        computations += [Seeds(selection, is_deferrable=True) for selection in DEFERRABLE_SEEDS]
    if "counts" in options.stages:
        # On a busy machine, the requests take longer, and the node's timers add more instructions to each count.
        exclusive.append(Counts(options.binary))
    if "interop" in options.stages:
        exclusive.append(ProcessTests("interop", options.binary, ["Tests/Interop"]))
    # The process tests start before the background jobs, so that the scheduler limits the number of background jobs.
    return process_tests(options) + builds + sorted(computations, key=lambda job: job.is_deferrable), exclusive


def rerun_failures(jobs):
    """Reruns each failed process test once, while nothing else runs. A crash is never treated as flaky."""
    for job in jobs:
        if isinstance(job, ProcessTests) and job.may_rerun and 0 < len(job.failures) <= RERUNS_MAX:
            rerun = ProcessTests(f"{job.name}-rerun", job.binary, list(job.failures), workers=1)
            scheduler.run([rerun], math.inf)
            if rerun.status == "ok" and not rerun.skipped:
                job.status = "FLAKY"


def report(jobs, seconds, skips_fail):
    """Prints the failures, the skipped and the deferred tests, and the summary. Returns the exit status."""
    for job in jobs:
        if job.status in ("FAILED", "FLAKY"):
            note = " (these tests failed, and then passed when rerun alone)" * (job.status == "FLAKY")
            say(f"\n{job.status}: {job.name}{note}\n{job.failure_details().rstrip()}\nFull log: {job.log}\n")
    skipped = [name for job in jobs for name in job.skipped]
    if skipped:
        say("\n  ".join(["SKIPPED" + ", which is a failure in CI" * skips_fail + ":", *skipped]))
    deferred = [job.name for job in jobs if job.status == "NOT RUN"] + [name for job in jobs for name in job.not_run]
    if deferred:
        say("\n  ".join(["NOT RUN, because the time budget was exhausted:", *deferred]))

    counts = collections.Counter()
    for job in jobs:
        counts[job.unit] += job.count
    counts.update(
        {
            "skipped": len(skipped),
            "flaky": sum(len(job.failures) for job in jobs if job.status == "FLAKY"),
            "not run": len(deferred),
        }
    )
    failed = [job.name for job in jobs if job.status == "FAILED" or skips_fail and job.skipped]
    verdict = f"FAILED ({', '.join(failed)})" if failed else "INCOMPLETE" if deferred else "PASSED"
    totals = [f"{count} {unit}" for unit, count in counts.items() if count]
    say(f"{verdict} in {duration(seconds)}: {', '.join(totals) or 'no tests'}")
    return 1 if failed else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("stages", nargs="+", choices=STAGES)
    parser.add_argument("--binary", default=".build/debug/martlet", help="the binary that the process tests run")
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no deferrable test after this time")
    parser.add_argument("--rerun", action="store_true", help="rerun a failed process test once, and report it as flaky")
    options = parser.parse_args()
    deadline = time.time() + 60 * options.minutes
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
    # Jobs are stopped with SIGINT, which they would ignore if a shell had started this script in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if "unit" in options.stages:
        with contextlib.suppress(FileNotFoundError):
            os.remove(WIRE_DUMP)

    started = time.monotonic()
    concurrent, exclusive = plan(options)
    for jobs in [concurrent, *([job] for job in exclusive)]:
        scheduler.run(jobs, deadline)
    finished = concurrent + exclusive
    if options.rerun:
        rerun_failures(finished)
    return report(finished, time.monotonic() - started, skips_fail=bool(os.environ.get("CI")))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
