"""Reads the resource usage of processes: CPU time, memory, system calls and allocations."""

import contextlib
import glob
import mmap
import os
import shutil
import signal
import subprocess
import sys
import time


def cpu(pid):
    """Returns the user and kernel CPU time of a process in seconds, with nanosecond resolution."""
    return time.clock_gettime(~pid << 3 | 2)


def compiler_cpu(pid):
    """Returns the CPU seconds of the JIT compiler threads of a process. Only a JVM has such threads."""
    nanoseconds = 0
    for thread in glob.glob(f"/proc/{pid}/task/*"):
        # A thread can end after the listing.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            with open(f"{thread}/comm") as name, open(f"{thread}/schedstat") as statistics:
                if "CompilerThre" in name.read():
                    nanoseconds += int(statistics.read().split()[0])
    return nanoseconds / 1e9


class CpuMeter:
    """A measurement of the CPU time that some processes have used since the meter was created."""

    def __init__(self, pids):
        self.pids = pids
        self.start = self._totals()

    def _totals(self):
        return sum(map(cpu, self.pids)), sum(map(compiler_cpu, self.pids))

    def read(self):
        """Returns the CPU seconds, and the fraction of these seconds that JIT compilers have used."""
        used, compiling = (now - then for now, then in zip(self._totals(), self.start))
        return used, compiling / used if used else 0


def thread_times(pid):
    """Returns the CPU seconds of each thread of a process, by thread ID."""
    seconds = {}
    for thread in os.listdir(f"/proc/{pid}/task"):
        # A thread can end after the listing.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            with open(f"/proc/{pid}/task/{thread}/schedstat") as statistics:
                seconds[thread] = int(statistics.read().split()[0]) / 1e9
    return seconds


def machine_times():
    """Returns the steal ticks and the total ticks of all CPUs since boot."""
    with open("/proc/stat") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    return ticks[7], sum(ticks)


def status(pid, field):
    """Returns a field of /proc/PID/status in megabytes: VmRSS, or VmHWM (the peak since `reset_peak`)."""
    with open(f"/proc/{pid}/status") as file:
        for line in file:
            if line.startswith(field):
                return int(line.split()[1]) / 1024
    raise AssertionError(f"no {field}")


def resident(pid):
    return status(pid, "VmRSS")


def read_from_disk(pid):
    """Returns the gigabytes that a process has read from disk."""
    with open(f"/proc/{pid}/io") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("read_bytes")) / 1e9


def reset_peak(pid):
    with open(f"/proc/{pid}/clear_refs", "w") as file:
        file.write("5")


def prefault_memory(gigabytes):
    """Touches and frees memory, so that the hypervisor has backed it before the measurement starts.

    A hypervisor reclaims memory that has been free for two seconds (free page reporting). Faulting it back in costs up
    to 1 s/GB, which is charged to the next process that writes a log. A long-running broker never pays this cost,
    because its files fill the page cache.
    """
    with open("/proc/meminfo") as file:
        free = next(int(line.split()[1]) * 1024 for line in file if line.startswith("MemFree"))
    # Touch extra memory: other processes use some, and the kernel does not always reuse the pages freed last.
    size = int(min((1 + 2 * gigabytes) * 1e9, free * 0.9))
    mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE).close()


def value(node, name):
    """Returns the sum of all series of a metric."""
    return sum(
        float(line.split()[-1])
        for line in node.metrics().splitlines()
        if line.startswith(name + "{") or line.startswith(name + " ")
    )


def allocations(path):
    """Returns the allocation count that counted.c has written to `path`."""
    with open(path, "rb") as file:
        return int.from_bytes(file.read(8), sys.byteorder)


@contextlib.contextmanager
def system_calls(pids):
    """Counts system calls with `perf`, and appends the count to the yielded list on exit.

    The list stays empty if `perf` is missing or lacks permission. A tracer would slow the process down and change the
    count, because the amount of data that one read returns depends on timing.
    """
    counted = []
    if not shutil.which("perf"):
        yield counted
        return
    control, requested = os.pipe()
    response, answered = os.pipe()
    perf = subprocess.Popen(
        [
            "perf",
            "stat",
            "-x",
            ",",
            "-e",
            "raw_syscalls:sys_enter",
            "--delay=-1",
            "--control",
            f"fd:{control},{answered}",
            "-p",
            ",".join(map(str, pids)),
        ],
        pass_fds=(control, answered),
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )
    os.close(control)
    os.close(answered)
    try:
        with contextlib.suppress(BrokenPipeError):
            os.write(requested, b"enable\n")
        os.read(response, 16)
        yield counted
    finally:
        with contextlib.suppress(ProcessLookupError):
            perf.send_signal(signal.SIGINT)
        reported = perf.communicate(timeout=30)[1]
        os.close(requested)
        os.close(response)
    counted += [int(line.split(",")[0]) for line in reported.splitlines() if line.split(",")[0].isdigit()]
