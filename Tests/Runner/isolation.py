"""Keeps concurrent process tests apart. Each pytest worker gets private ports, and its leftover processes are ended."""

import contextlib
import ctypes
import functools
import os
import pathlib
import signal
import socket
import subprocess

# A command prefix that creates private network and process namespaces. All processes in the namespaces end together
# with the command. The shell is the first process of the namespace, so it reaps orphaned processes.
NAMESPACES = [
    *("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"),
    *("sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh"),
]
CLONE_NEWNET = 0x40000000
# The first port of each range. The tests use offsets below 1,500, and all ranges end below the ephemeral ports.
PORT_BASES = range(10000, 31001, 1500)
# The environment variable that identifies the processes that the tests of one worker have started.
OWNER = "MARTLET_TEST_OWNER"
# A process can start another process while it is being killed, so the search for leftover processes is repeated.
KILL_ROUNDS_MAX = 10


@functools.cache
def can_isolate():
    """Whether this user can create the namespaces. Creating them usually requires root."""
    try:
        return subprocess.run([*NAMESPACES, "true"], capture_output=True, timeout=30).returncode == 0
    except FileNotFoundError:
        return False


def enter_new_network_namespace():
    """Moves the calling thread to an empty network. Existing sockets and other threads remain in the old network."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "A network namespace cannot be created")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True, timeout=60)


@functools.cache
def shared_network_namespace():
    """Creates a network namespace on the first call, and returns its descriptor."""
    enter_new_network_namespace()
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def enter_shared_network_namespace():
    """Moves the calling thread to the same network on every call."""
    if ctypes.CDLL(None, use_errno=True).setns(shared_network_namespace(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "A network namespace cannot be entered")


@contextlib.contextmanager
def reserved_port_range():
    """Yields the first port of a range that no other test process in this network namespace has reserved."""
    for base in PORT_BASES:
        # The kernel releases an abstract socket address when its process ends, even after a crash.
        with socket.socket(socket.AF_UNIX) as reservation:
            try:
                reservation.bind(f"\0martlet-test-ports-{base}")
            except OSError:
                continue
            yield base
            return
    raise RuntimeError(f"Other test processes use all {len(PORT_BASES)} port ranges. Start fewer workers with -n.")


def has_owner(pid, owner):
    try:
        return f"{OWNER}={owner}".encode() in pathlib.Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except OSError:
        # The process has ended, or belongs to another user.
        return False


def end_processes(owner, has_namespaces=False):
    """Kills the processes of `owner`. If the caller has its own process namespace, it owns all processes there."""
    for _ in range(KILL_ROUNDS_MAX):
        others = {int(name) for name in os.listdir("/proc") if name.isdigit()} - {1, os.getpid()}
        leftovers = [pid for pid in others if has_namespaces or has_owner(pid, owner)]
        if not leftovers:
            return
        for pid in leftovers:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for pid in leftovers:
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)


def processor_seconds(has_namespaces):
    """Returns the processor time of this process and of its descendants that have ended."""
    seconds = sum(os.times()[:4])
    if has_namespaces:
        # The namespace's first process reaps the orphans. Fields 16 and 17 hold their time: see proc_pid_stat(5).
        fields = pathlib.Path("/proc/1/stat").read_text().rpartition(")")[2].split()
        seconds += (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
    return seconds
