"""Runs jobs concurrently. Most process tests wait rather than compute, so several of them fit on each processor."""

import os
import sys
import time

from jobs import can_isolate

PROCESSORS = len(os.sched_getaffinity(0))
JOBS_PER_PROCESSOR_MAX = 3
# The scheduler starts another job only while the running jobs use less than this share of the processors. The rest
# is headroom for tests that depend on timeouts.
UTILIZATION_MAX = 0.75
# The period over which the scheduler measures the utilization. At most one additional job starts in each period.
SAMPLE_SECONDS = 2
PROGRESS_SECONDS = 1 if sys.stdout.isatty() else 120
# The complete failures appear at the end of a run. An excerpt appears immediately, because the run may be interrupted.
FAILURE_EXCERPT_LINES = 6
FAILURE_EXCERPT_COLUMNS = 300


def say(text):
    """Prints a line. On a terminal, the line replaces the progress indicator."""
    print("\r\033[K" * sys.stdout.isatty() + text, flush=True)


def duration(seconds):
    return f"{int(seconds) // 60} min {int(seconds) % 60} s" if seconds >= 60 else f"{int(seconds)} s"


class Utilization:
    """The share of the processors' time that is in use, without the time of background jobs."""

    def __init__(self):
        self.previous = self.read()

    @staticmethod
    def read():
        with open("/proc/stat") as file:
            rows = [line.split() for line in file]
        ours = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        ticks = [sum(int(row[column]) for row in rows if row[0] in ours) for column in range(1, 9)]
        _, nice, _, idle, iowait = ticks[:5]
        return sum(ticks) - nice - idle - iowait, sum(ticks)

    def since_last_call(self):
        (busy_before, total_before), self.previous = self.previous, self.read()
        busy, total = self.previous
        return (busy - busy_before) / max(1, total - total_before)


def may_start(job, running, has_spare_capacity, is_isolated, processors=PROCESSORS):
    """Decides whether `job` can start in addition to the `running` jobs."""
    if job.is_background:
        # Background jobs that shared the spare time among too many processes would reach their time limits.
        limit = max(1, processors // 2) if any(not other.is_background for other in running) else processors
        return sum(other.is_background for other in running) < limit
    foreground = [other for other in running if not other.is_background]
    if job.port_range and not is_isolated and any(other.port_range == job.port_range for other in foreground):
        return False
    return len(foreground) < processors or has_spare_capacity and len(foreground) < JOBS_PER_PROCESSOR_MAX * processors


def show_progress(jobs, running, started):
    done = sum(job.status != "NOT RUN" for job in jobs)
    text = f"{done} of {len(jobs)} jobs done after {duration(time.monotonic() - started)}; running "
    text += ", ".join(job.name for job in running)
    if sys.stdout.isatty():
        print(f"\r\033[K{text[: os.get_terminal_size().columns - 1]}", end="", flush=True)
    else:
        say(text)


def show_failure_excerpt(job):
    for line in job.failure_details().rstrip().splitlines()[-FAILURE_EXCERPT_LINES:]:
        say(f"        {line[:FAILURE_EXCERPT_COLUMNS]}")


def run(jobs, deadline):
    """Starts the jobs in the given order, and waits for them. No deferrable job starts after the Unix time `deadline`."""
    waiting, running, utilization = list(jobs), [], Utilization()
    started = time.monotonic()
    next_sample, next_progress = started + SAMPLE_SECONDS, started + PROGRESS_SECONDS
    try:
        while waiting or running:
            has_spare_capacity = False
            if time.monotonic() > next_sample:
                has_spare_capacity = utilization.since_last_call() < UTILIZATION_MAX
                next_sample = time.monotonic() + SAMPLE_SECONDS
            waiting = [job for job in waiting if not (job.is_deferrable and time.time() > deadline)]
            for job in list(waiting):
                if may_start(job, running, has_spare_capacity, can_isolate()):
                    job.start()
                    waiting.remove(job)
                    running.append(job)
                    has_spare_capacity = has_spare_capacity and job.is_background
            time.sleep(0.1)
            # Process tests end by themselves at the deadline, between two tests.
            for job in [job for job in running if job.is_deferrable and job.is_background and time.time() > deadline]:
                running.remove(job)
                job.defer_remainder()
            for job in [job for job in running if job.has_ended()]:
                running.remove(job)
                summary = job.finish()
                say(f"{job.status:7} {job.name:44} {duration(job.seconds):>11}  {summary}".rstrip())
                if job.status == "FAILED":
                    show_failure_excerpt(job)
            if running and time.monotonic() > next_progress:
                show_progress(jobs, running, started)
                next_progress = time.monotonic() + PROGRESS_SECONDS
    finally:
        for job in running:
            job.stop()
