"""Runs test stages against the existing build. `make test` and the related targets call this script.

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
from jobs import SIMULATION_ENVIRONMENT, WIRE_DUMP, Counts, Job, ProcessTests, Seeds, SwiftTests
from scheduler import duration, say

SEEDS = (
    "1-10",
    "5-6 --restores",
    "11 --restores",
    "1-2 --wiped",
    "2-4 --balancer",
    "3-6 --registry",
    "1-6 --connect",
    "1-4 --backup",
    "2-4 --tiered",
    "1-15 --tiered-targeted",
)
# Further samples of the same kinds of seed. A time budget may defer them.
DEFERRABLE_SEEDS = ("regressions", "11-20", "21-30")
# The Swift tests that simulate whole clusters. They take most of the time of the Swift tests.
SIMULATING_TESTS = r"^(Simulation|StreamsRuntime|ConnectCore|Registry)Tests\."
# More failures than this are not caused by timing, so the runner does not spend time on rerunning them.
RERUNS_MAX = 25


def process_tests(options):
    """Returns a list with the job that runs the selected tiers of the process tests, if any tier is selected."""
    selections = {("core",): ["-m", "core"], ("extended",): ["-m", "not core"], ("core", "extended"): []}
    tiers = tuple(tier for tier in ("core", "extended") if tier in options.stages)
    if not tiers:
        return []
    return [ProcessTests("processes", options.binary, [*selections[tiers], f"--deadline={options.deadline}"])]


def phases(options):
    """Yields lists of jobs. The jobs of one list run concurrently, after the previous list has ended."""
    concurrent = []
    if options.filter:
        yield [SwiftTests("unit", ["--filter", options.filter])]
    elif "unit" in options.stages:
        # Some of these tests use real sockets and timers, so they do not compete with other jobs.
        yield [SwiftTests("unit", ["--skip", SIMULATING_TESTS])]
        concurrent.append(SwiftTests("unit-simulation", ["--filter", SIMULATING_TESTS], **SIMULATION_ENVIRONMENT))
        concurrent[-1].is_background = True
    if "codec" in options.stages:
        command = ["python3", "Tests/Formats/WireMessagesTests/independent_codec.py", "check", WIRE_DUMP]
        concurrent.append(Job("codec", command, r"^(?P<count>\d+) messages compared.*", "codec comparisons"))
    if "seeds" in options.stages:
        concurrent += map(Seeds, SEEDS)
        concurrent += [Seeds(selection, is_deferrable=True) for selection in DEFERRABLE_SEEDS]
    if "counts" in options.stages:
        # On a busy machine, the requests take longer, and the node's timers add more instructions to each count.
        yield [Counts(options.binary, "release" if "/release/" in options.binary else "debug")]
    # The process tests start before the background jobs, so that the scheduler limits the number of background jobs.
    background = [job for job in concurrent if job.is_background]
    yield [job for job in concurrent if not job.is_background] + process_tests(options) + background
    if "interop" in options.stages:
        yield [ProcessTests("interop", options.binary, ["Tests/Interop"])]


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
    parser.add_argument(
        "stages", nargs="+", choices=("unit", "codec", "core", "counts", "seeds", "extended", "interop")
    )
    parser.add_argument("--binary", default=".build/debug/martlet", help="the binary that the process tests run")
    parser.add_argument("--filter", help="run only the Swift tests that match this regular expression")
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no deferrable test after this time")
    parser.add_argument("--rerun", action="store_true", help="rerun a failed process test once, and report it as flaky")
    options = parser.parse_args()
    options.deadline = time.time() + 60 * options.minutes
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
    # Jobs are stopped with SIGINT, which they would ignore if a shell had started this script in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if "unit" in options.stages:
        with contextlib.suppress(FileNotFoundError):
            os.remove(WIRE_DUMP)

    started = time.monotonic()
    finished = []
    for jobs in phases(options):
        scheduler.run(jobs, options.deadline)
        finished += jobs
    if options.rerun:
        rerun_failures(finished)
    return report(finished, time.monotonic() - started, skips_fail=bool(os.environ.get("CI")))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
