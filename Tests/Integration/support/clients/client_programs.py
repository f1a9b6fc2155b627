"""The tests that the Go, C and Java client programs have in common."""

import collections
import os
import shutil
import subprocess
import tempfile
import unittest

from support import TEST_PROGRAMS
from support.cluster import Cluster

GO_PATH = "/usr/share/gocode"


def has_go(package):
    """Returns a reason to skip the tests, or None if the program can be built."""
    if shutil.which("go") is None:
        return "Go is not installed"
    if not os.path.isdir(os.path.join(GO_PATH, "src", package)):
        return f"{package} is not installed"
    return None


def build_go(program, *sources):
    """Builds `program` offline, with the distribution's Go toolchain and source packages."""
    cache = os.path.join(os.path.dirname(program), "cache")
    environment = dict(os.environ, GOPATH=GO_PATH, GO111MODULE="off", GOFLAGS="", GOCACHE=cache)
    subprocess.run(["go", "build", "-o", program, *sources], env=environment, check=True, timeout=400)


class Programs:
    """A mixin with the tests for one program. A subclass defines how to build the program."""

    environment = {}

    @classmethod
    def setUpClass(cls):
        reason = cls.missing_prerequisite()
        if reason:
            raise unittest.SkipTest(reason)
        cls.directory = tempfile.mkdtemp(prefix="martlet-programs-")
        cls.addClassCleanup(shutil.rmtree, cls.directory, ignore_errors=True)
        cls.program = os.path.join(cls.directory, "main")
        cls.command = [cls.program]
        cls.build()
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    @classmethod
    def build_go(cls, folder):
        build_go(cls.program, os.path.join(TEST_PROGRAMS, folder, "main.go"))

    def start(self, what, topic, count=0, **environment):
        return subprocess.Popen(
            [*self.command, what, self.cluster.bootstrap, topic, str(count)],
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, **self.environment, **environment},
        )

    # The timeout allows for a machine ten times slower than usual, where each unbatched record takes 17 ms.
    def ended(self, process, timeout=240):
        """Waits for the program to exit, asserts that it succeeded, and returns its output lines."""
        try:
            output, errors = process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            process.kill()
            output, errors = process.communicate()
        self.assertEqual(process.returncode, 0, errors[-2000:])
        return output.splitlines()

    def topic(self, partitions, suffix="", **configs):
        name = self.id().split(".")[-1].replace("test_", "") + suffix
        self.cluster.create_topic(name, partitions, 3, **configs)
        return name

    def compare(self, written, read, count):
        """Asserts that each acknowledged record was read once at its acknowledged offset, and no other record was."""
        self.assertEqual(len(written), count)
        values = collections.Counter(line.split()[2] for line in read)
        self.assertEqual(values, collections.Counter(f"value-{n}" for n in range(count)))
        self.assertEqual(sorted(read), sorted(written))

    def test_client_consumes_the_records_it_produced(self):
        topic = self.topic(3)
        written = self.ended(self.start("produce", topic, 1000))
        self.compare(written, self.ended(self.start("consume", topic, 1000)), 1000)

    def test_client_keeps_producing_when_the_partition_leader_is_killed(self):
        topic, count = self.topic(1), 8000
        node = self.cluster.nodes[self.cluster.leader(topic, 0)]
        writing = self.start("produce", topic, count)
        self.addCleanup(writing.kill)
        first = os.read(writing.stdout.fileno(), 1 << 16).decode()
        node.kill()
        try:
            written = (first + "\n".join(self.ended(writing))).splitlines()
            read = self.ended(self.start("consume", topic, count))
        finally:
            node.start()
            node.wait_ready()
        self.compare(written, read, count)
