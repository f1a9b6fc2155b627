"""Decides when a pytest worker may start its next test module.

Most process tests wait rather than compute, so several modules fit on each processor. On an overloaded machine,
however, the tests fail on timeouts. The workers coordinate through file locks, which a crashed worker releases too.
"""

import contextlib
import fcntl
import glob
import os
import time

PROCESSORS = len(os.sched_getaffinity(0))
# More modules than processors run only while the processors are less busy than this. The rest is headroom for tests
# that depend on timeouts.
UTILIZATION_MAX = 0.75
# The period over which a worker measures the utilization. At most one additional module starts in each period.
SAMPLE_SECONDS = 2


class Utilization:
    """The share of the processors' time that is in use, without the time of niced processes."""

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


def count_running(directory):
    """Returns the number of workers that are running a module."""
    count = 0
    for path in glob.glob(os.path.join(directory, "running-*")):
        with open(path) as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                count += 1
    return count


@contextlib.contextmanager
def admitted(directory, worker, processors=PROCESSORS):
    """Waits until `worker` may start a module, and counts the worker as running until the context ends.

    The wait is bounded, because every running test has a time limit.
    """
    with open(os.path.join(directory, f"running-{worker}"), "w") as running:
        with open(os.path.join(directory, "admission"), "w") as queue:
            fcntl.flock(queue, fcntl.LOCK_EX)
            utilization, next_sample = Utilization(), time.monotonic() + SAMPLE_SECONDS
            while count_running(directory) >= processors:
                if time.monotonic() > next_sample:
                    if utilization.since_last_call() < UTILIZATION_MAX:
                        break
                    next_sample = time.monotonic() + SAMPLE_SECONDS
                time.sleep(0.1)
            fcntl.flock(running, fcntl.LOCK_EX)
        yield
