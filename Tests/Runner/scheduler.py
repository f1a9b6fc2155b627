"""Runs jobs concurrently, and prints their results. pytest schedules the modules of the process tests itself."""

import os
import sys
import time

from admission import PROCESSORS

PROGRESS_SECONDS = 1 if sys.stdout.isatty() else 120
# The complete failures appear at the end of a run. An excerpt appears immediately, because the run may be interrupted.
FAILURE_EXCERPT_LINES = 6
FAILURE_EXCERPT_COLUMNS = 300


def say(text):
    """Prints a line. On a terminal, the line replaces the progress indicator."""
    print("\r\033[K" * sys.stdout.isatty() + text, flush=True)


def duration(seconds):
    return f"{int(seconds) // 60} min {int(seconds) % 60} s" if seconds >= 60 else f"{int(seconds)} s"


def may_start(job, running, processors=PROCESSORS):
    """Decides whether `job` can start in addition to the `running` jobs."""
    if job.prerequisite and job.prerequisite.status != "ok":
        return False
    if job.is_background:
        # Background jobs that shared the spare time among too many processes would reach their time limits.
        limit = max(1, processors // 2) if any(not other.is_background for other in running) else processors
        return sum(other.is_background for other in running) < limit
    return sum(not other.is_background for other in running) < processors


def show_progress(jobs, running, started):
    done = sum(job.status != "pending" for job in jobs)
    text = f"{done} of {len(jobs)} jobs done after {duration(time.monotonic() - started)}; running "
    text += ", ".join(job.name for job in running)
    if sys.stdout.isatty():
        print(f"\r\033[K{text[: os.get_terminal_size().columns - 1]}", end="", flush=True)
    else:
        say(text)


def failure_excerpt(details):
    lines = details.rstrip().splitlines()[-FAILURE_EXCERPT_LINES:]
    return "\n".join(f"        {line[:FAILURE_EXCERPT_COLUMNS]}" for line in lines)


def run(jobs):
    """Starts the jobs in the given order, and waits for them."""
    waiting, running = list(jobs), []
    started = time.monotonic()
    next_progress = started + PROGRESS_SECONDS
    try:
        while waiting or running:
            for job in list(waiting):
                first = job.prerequisite
                if first and first.status != "ok" and first not in waiting + running:
                    job.status = "BLOCKED"
                    waiting.remove(job)
                elif may_start(job, running):
                    job.start()
                    waiting.remove(job)
                    running.append(job)
            time.sleep(0.1)
            ended = [job for job in running if job.has_ended()]
            for line in [line for job in running if job.is_streamed for line in job.new_lines()]:
                say(line)
            for job in ended:
                running.remove(job)
                summary = job.finish()
                times = f"{job.seconds:5.0f} s, {job.processor_seconds:4.0f} processor s"
                say(f"{job.status:7} {job.name:52} {times}{', ' * bool(summary)}{summary}")
                if job.status == "FAILED" and not job.is_streamed:
                    say(failure_excerpt(job.failure_details()))
            if running and time.monotonic() > next_progress:
                show_progress(jobs, running, started)
                next_progress = time.monotonic() + PROGRESS_SECONDS
    finally:
        for job in running:
            job.stop()
