"""What processes cost, as the kernel counts it: processor time, memory, system calls, allocations."""

import contextlib
import mmap
import os
import shutil
import signal
import struct
import subprocess
import time


def cpu(pid):
    """Processor seconds of a process, user and kernel, to the nanosecond."""
    return time.clock_gettime(~pid << 3 | 2)


def machine_times():
    """Ticks of all processors until now: those that the host took from this machine, and all."""
    with open("/proc/stat") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    return ticks[7], sum(ticks)


def status(pid, field):
    """Megabytes that /proc/PID/status tells: VmRSS, or VmHWM, the most since `forget_peak`."""
    with open(f"/proc/{pid}/status") as file:
        for line in file:
            if line.startswith(field):
                return int(line.split()[1]) / 1024
    raise AssertionError(f"no {field}")


def resident(pid):
    return status(pid, "VmRSS")


def read_from_disk(pid):
    """Gigabytes that a process has had from a disk."""
    with open(f"/proc/{pid}/io") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("read_bytes")) / 1e9


def forget_peak(pid):
    with open(f"/proc/{pid}/clear_refs", "w") as file:
        file.write("5")


def take_memory(gigabytes):
    """Has the host give this machine so much memory, which is free again then.

    Hosts take back what is free for two seconds (free page reporting), and giving it again costs up to 1 s/GB, charged
    to whoever writes a log next. A broker whose files fill the memory, as they do after a while, never pays that."""
    with open("/proc/meminfo") as file:
        free = next(int(line.split()[1]) * 1024 for line in file if line.startswith("MemFree"))
    # Others take some of it, and not all that is used next is what was given last.
    size = int(min((1 + 2 * gigabytes) * 1e9, free * 0.9))
    mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE).close()


def value(node, name):
    """Sum of a metric's series."""
    return sum(float(line.split()[-1]) for line in node.metrics().splitlines()
               if line.startswith(name + "{") or line.startswith(name + " "))


def allocations(path):
    """What counted.c has counted."""
    with open(path, "rb") as file:
        return struct.unpack("Q", file.read(8))[0]


@contextlib.contextmanager
def system_calls(pids):
    """Counts into the list that it gives; none where `perf` is missing or may not count. Nothing is slowed
    down by it, as a tracer would: how much one read finds is a matter of time."""
    counted = []
    if not shutil.which("perf"):
        yield counted
        return
    ask, asked = os.pipe()
    answer, answered = os.pipe()
    perf = subprocess.Popen(
        ["perf", "stat", "-x", ",", "-e", "raw_syscalls:sys_enter", "--delay=-1",
         "--control", f"fd:{ask},{answered}", "-p", ",".join(map(str, pids))],
        pass_fds=(ask, answered), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    os.close(ask)
    os.close(answered)
    try:
        with contextlib.suppress(BrokenPipeError):
            os.write(asked, b"enable\n")
        os.read(answer, 16)
        yield counted
    finally:
        with contextlib.suppress(ProcessLookupError):
            perf.send_signal(signal.SIGINT)
        told = perf.communicate(timeout=30)[1]
        os.close(asked)
        os.close(answer)
    counted += [int(line.split(",")[0]) for line in told.splitlines() if line.split(",")[0].isdigit()]
