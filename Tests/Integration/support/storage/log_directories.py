"""A disk that can fail, and the base class of the tests with multiple log directories."""

import fcntl
import json
import os
import struct
import subprocess
import time
import unittest

from support.checker import Load
from support.clients.raw_client import RawClient
from support.cluster import Cluster, run
from support.storage.small_disk import SmallDisk

# ext4's FS_IOC_SHUTDOWN ioctl. All later reads and writes fail, as if the disk had been removed.
SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = 2


class FailingDisk(SmallDisk):
    """A disk that can fail, and be repaired."""

    def fail(self):
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(descriptor)

    def turn_read_only(self):
        """Aborts the file system, as ext4 does when it detects a corrupt journal."""
        subprocess.run(["mount", "-o", "remount,abort", self.directory], check=False)

    def repair(self):
        subprocess.run(["umount", "-l", self.directory], check=True)
        subprocess.run(["mount", "-o", "loop", self.image, self.directory], check=True)


class Directories(unittest.TestCase):
    """A base class for tests with multiple log directories."""

    def begin(self, nodes, names, disks=(), **settings):
        """Starts nodes with the log directories `names`. On node 1, those in `disks` get their own file systems."""
        self.cluster = Cluster(nodes, **settings)
        self.addCleanup(self.cluster.stop)
        for node in self.cluster.nodes.values():
            paths = [os.path.join(node.directory, name) for name in names]
            node.properties["log.dirs"] = ",".join(paths)
            node.write_config()
        self.node = self.cluster.nodes[1]
        self.disks = {}
        for name in disks:
            disk = FailingDisk(os.path.join(self.node.directory, name))
            self.disks[name] = disk
            self.addCleanup(disk.unmount)
        self.addCleanup(self.end)
        self.cluster.start()

    def end(self):
        for node in self.cluster.nodes.values():
            if node.process and node.process.poll() is None:
                node.resume()
                node.kill()

    def load(self, topic, partitions, **settings):
        load = Load(self.cluster.bootstrap, topic, partitions, **settings).start()
        self.addCleanup(lambda: load.thread.is_alive() and load.abandon())
        return load

    def log_dirs(self, *brokers):
        """Maps (broker, directory name) to the directory's error and its replicas by name."""
        chosen = ["--broker-list", ",".join(map(str, brokers))] if brokers else []
        done = run("log-dirs", "--bootstrap-server", self.cluster.bootstrap, "--describe", *chosen)
        lines = done.stdout.splitlines()
        self.assertEqual(lines[0], "Querying brokers for log directories information")
        found = {}
        for broker in json.loads(lines[2])["brokers"]:
            for directory in broker["logDirs"]:
                place = (broker["broker"], os.path.basename(directory["logDir"]))
                replicas = {p["partition"]: p for p in directory["partitions"]}
                found[place] = (directory["error"], replicas)
        return found

    def describe(self, topic):
        """Maps each partition to its leader, replicas and ISR."""
        shown = run("topics", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--topic", topic)
        found = {}
        for line in shown.stdout.splitlines():
            words = line.split()
            if "Partition:" not in words:
                continue
            numbers = {key: words[words.index(key) + 1] for key in ("Partition:", "Leader:", "Replicas:", "Isr:")}
            found[int(numbers["Partition:"])] = (
                numbers["Leader:"],
                numbers["Replicas:"],
                set(numbers["Isr:"].split(",")),
            )
        return found

    def alter(self, path, topic, *partitions):
        """Sends AlterReplicaLogDirs to node 1, and returns the error code of each partition."""
        with RawClient(self.node.port, timeout=20) as client:
            directory = {"Path": path, "Topics": [{"Name": topic, "Partitions": partitions}]}
            (result,) = client.call("AlterReplicaLogDirs", 1, Dirs=[directory])["Results"]
        return {partition["PartitionIndex"]: partition["ErrorCode"] for partition in result["Partitions"]}

    def wait_until(self, what, condition, timeout=30):
        deadline = time.monotonic() + timeout
        while not condition():
            if time.monotonic() > deadline:
                self.fail(f"not within {timeout} s: {what}\n{self.node.tail()}")
            time.sleep(0.05)
