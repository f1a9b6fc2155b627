"""Runs the commands in documentation pages verbatim, except for ports and directories."""

import contextlib
import glob
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import typing
import unittest

from support.cluster import BINARY, PORT_BASE, ROOT

# The base port for pages. It avoids the ports of `Cluster` and allows for the port offsets of `martlet up`.
BASE = PORT_BASE + 300
LIMIT = 60


# Marks the following code block as one that tests cannot run, and gives the reason.
NOT_RUN = re.compile(r"<!-- not run: (.{10,}) -->")


class Block(typing.NamedTuple):
    """A fenced block of shell commands, and the expected output that follows it on the page."""

    heading: str
    script: str
    output: list


def play(page):
    """Returns the command blocks of a page in order, except those marked as not run."""
    found, fence, kind, heading, before = [], None, "", "", ""
    with open(os.path.join(ROOT, page)) as file:
        for line in file.read().splitlines():
            if fence is not None:
                if line != "```":
                    fence.append(line)
                    continue
                if kind == "```sh" and not NOT_RUN.fullmatch(before):
                    found.append(Block(heading, "\n".join(fence), []))
                elif kind == "```" and found and before == "":
                    found[-1].output.extend(fence)
                fence = None
            elif line.startswith("```"):
                fence, kind = [], line
            else:
                before = line
                heading = line[3:] if line.startswith("## ") else heading
    return found


def blocks(page):
    """Returns the runnable scripts of a page, grouped by heading."""
    found = {}
    for block in play(page):
        found.setdefault(block.heading, []).append(block.script)
    return found


def on_our_ports(text):
    """Shifts the ports in `text` into this test run's range, keeping their relative offsets."""
    text = re.sub(r"\b8080\b", str(BASE + 95), text)
    text = re.sub(r"\b8081\b", str(BASE + 551), text)
    return re.sub(r"\b(9[0-6]\d\d|1009\d)\b", lambda port: str(BASE + int(port[0]) - 9092), text)


def group_is_running(group):
    """Whether a process group has a thread that has not exited. Unlike signal 0, this ignores zombies."""
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(OSError, IndexError), open(path, errors="replace") as file:
            # The fields after the command name: see proc_pid_stat(5).
            fields = file.read().rpartition(")")[2].split()
            state, process_group, threads = fields[0], int(fields[2]), int(fields[17])
            if process_group == group and (state != "Z" or threads > 1):
                return True
    return False


class Page(unittest.TestCase):
    """A base class for tests that run a page's commands in a temporary directory."""

    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-readme-")
        self.addCleanup(scratch.cleanup)
        self.directory = scratch.name
        # Imitate a clone of the repository, so that `export PATH=$PWD/.build/quick:$PWD/.venv/bin:$PATH` finds the
        # binary under test and this interpreter.
        os.makedirs(os.path.join(self.directory, ".build", "quick"))
        os.symlink(BINARY, os.path.join(self.directory, ".build", "quick", "martlet"))
        os.symlink(sys.prefix, os.path.join(self.directory, ".venv"))
        os.symlink(os.path.join(ROOT, "docs"), os.path.join(self.directory, "docs"))
        self.path = "export PATH=$PWD/.build/quick:$PATH\n"

    def background(self, arguments, **more):
        """Starts a process group that is killed when the test ends. Returns the process and its output file's path."""
        output = os.path.join(self.directory, "output")
        with open(output, "wb") as file:
            process = subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                cwd=self.directory,
                start_new_session=True,
                **more,
            )

        def end():
            # The group may still have members after its first process has exited.
            try:
                os.killpg(process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            process.wait()
            # The nodes of `martlet up` can outlive it, and keep their ports until their last thread has exited.
            deadline = time.monotonic() + LIMIT
            while group_is_running(process.pid):
                self.assertLess(time.monotonic(), deadline, f"process group {process.pid} survived SIGKILL")
                time.sleep(0.01)

        self.addCleanup(end)
        return process, output

    def wait_for(self, what, process, output, condition):
        deadline = time.monotonic() + LIMIT
        while not condition():
            with open(output, errors="replace") as file:
                so_far = file.read()
            self.assertIsNone(process.poll(), f"ended before {what}:\n{so_far}")
            self.assertLess(time.monotonic(), deadline, f"no {what} after {LIMIT} s:\n{so_far}")
            time.sleep(0.02)

    def shell(self, script, timeout=LIMIT, **more):
        # Run the script from a file. On the command line, its text would match the pgrep commands in the pages.
        path = os.path.join(self.directory, "commands")
        with open(path, "w") as file:
            file.write(script)
        done = subprocess.run(
            ["bash", "-euo", "pipefail", path],
            cwd=self.directory,
            capture_output=True,
            text=True,
            timeout=timeout,
            stdin=subprocess.DEVNULL,
            **more,
        )
        self.assertEqual(done.returncode, 0, f"{script}\n{done.stdout}{done.stderr}")
        return done.stdout

    def up(self, base, *more, directory=None):
        """Runs `martlet up` and returns its process once the cluster is ready."""
        directory = directory or os.path.join(self.directory, f"up-{base}")
        process, output = self.background([BINARY, "up", "--base-port", str(base), "--dir", directory, *more])

        def serves():
            with open(output, errors="replace") as file:
                return "started in" in file.read()

        self.wait_for("bootstrap line", process, output, serves)
        return process
