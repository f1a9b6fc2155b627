"""The commands and the checks that the tests of cluster mirrors share."""

import glob
import itertools
import json
import os
import struct
import subprocess

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import BINARY, PORT_BASE, Cluster, run
from support.console.console_data import client_settings
from support.storage.backups import LIMIT, BackupTestCase, cluster_settings

MIRROR_SETTINGS = {"mirror.cut.interval.ms": 200, "mirror.metadata.refresh.interval.ms": 500}
NAMES = (f"mirror-{number}" for number in itertools.count())


def new_cluster(number, nodes=1, **more):
    """Returns the cluster with this number, which has not been started. Each number has its own ports."""
    replicated = {"transaction.state.log.replication.factor": nodes, "transaction.state.log.min.isr": min(nodes, 2)}
    return Cluster(nodes, PORT_BASE + 10 * number, **{**cluster_settings(nodes), **replicated, **more})


def raw_batches(node, topic, partition=0):
    """Returns the bytes of each batch in the segment files of a replica, by base offset."""
    node.wait_for_write_back()
    found = {}
    for path in glob.glob(os.path.join(node.properties["log.dirs"], f"{topic}-{partition}", "*.log")):
        with open(path, "rb") as file:
            contents, position = file.read(), 0
        while position + 12 <= len(contents):
            offset, length = struct.unpack_from(">qi", contents, position)
            found[offset] = contents[position : position + 12 + length]
            position += 12 + length
    return found


def write(cluster, topic, values, partition=0, key=None):
    """Writes one batch for each value, and returns the error of the last write, or None."""
    producer, errors = Producer(client_settings(cluster, linger_ms=0, message_timeout_ms=LIMIT * 1000)), []
    for value in values:
        producer.produce(topic, value, key, partition, on_delivery=lambda error, _: errors.append(error))
        producer.flush(LIMIT)
    return errors[-1]


def delete_records(cluster, topic, offset, partition=0):
    client = AdminClient(client_settings(cluster))
    for result in client.delete_records([TopicPartition(topic, partition, offset)]).values():
        result.result(LIMIT)


class Mirror:
    """A mirror of `source` on `destination`, and the tool that manages that mirror."""

    # The build of the tool. The upgrade test replaces it with another build.
    binary = BINARY

    def __init__(self, source, destination, *flags, **properties):
        self.destination, self.name, self.flags = destination, next(NAMES), flags
        self.file = os.path.join(destination.directory, f"{self.name}.properties")
        settings = {"bootstrap.servers": source.bootstrap, **MIRROR_SETTINGS}
        settings.update({name.replace("_", "."): value for name, value in properties.items()})
        with open(self.file, "w") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())

    @property
    def command(self):
        return ["cluster-mirrors", "--bootstrap-server", self.destination.bootstrap, "--mirror", self.name, *self.flags]

    def tool(self, *arguments, check=True):
        return run(*self.command, *arguments, check=check, timeout=2 * LIMIT, binary=self.binary)

    def spawn(self, *arguments):
        """Starts the tool. The standard output of the returned process also has the error messages."""
        command = [self.binary, *self.command, *arguments]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def error_of(self, *arguments):
        """Runs a command that must fail, and returns its error message."""
        done = self.tool(*arguments, check=False)
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stderr

    def create(self):
        self.tool("--create", "--mirror-config", self.file)
        return self

    def describe(self):
        return json.loads(self.tool("--describe", "--json").stdout)["mirrors"][0]

    def topic(self, name):
        return next((topic for topic in self.describe()["topics"] if topic["name"] == name), None)

    def cut(self, name):
        """Returns the end offsets of a topic's newest cut, or None if the topic has no cut."""
        topic = self.topic(name)
        return topic and topic["cutTimeMs"] and [partition["cutOffset"] for partition in topic["partitions"]]


class MirrorTestCase(BackupTestCase):
    def start_mirror(self, source, destination, topics, **properties):
        mirror = Mirror(source, destination, **properties).create()
        mirror.tool("--start", "--topics", topics)
        return mirror

    def fail_back(self, active, former, topics, **properties):
        """Starts a mirror of `active` on `former`, and agrees that the mirror sets aside the divergent records."""
        mirror = Mirror(active, former, **properties).create()
        mirror.tool("--start", "--topics", topics, "--yes")
        return mirror

    def open_transaction(self, cluster, topic, value):
        """Returns a new producer whose open transaction has written one record."""
        producer = Producer(client_settings(cluster, transactional_id=os.urandom(4).hex()))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush(LIMIT)
        return producer

    def hold_switch(self, mirror, source, topic):
        """Starts a switch that makes the source read-only, and that then waits for a transaction.

        Returns the tool's process, and the producer of that transaction, which has written the record `last`.
        """
        first = self.open_transaction(source, topic, "first")
        switch = mirror.spawn("--switch", "--topics", topic)
        self.addCleanup(switch.kill)
        self.until("the wait", lambda: "before it blocks the producers" in str(mirror.describe()["problems"]))
        second = self.open_transaction(source, topic, "last")
        first.commit_transaction(LIMIT)
        return switch, second

    def admin(self, cluster, tool, *arguments):
        return self.tool(tool, "--bootstrap-server", cluster.bootstrap, *arguments).stdout

    def wait_for_cut(self, mirror, topic, ends):
        try:
            self.until(f"the cut of {topic} at {ends}", lambda: mirror.cut(topic) == ends)
        except AssertionError:
            print(mirror.tool("--describe").stdout)
            raise

    def wait_for_failure(self, mirror, topic):
        """Waits until a topic is in the state FAILED, and returns the cause."""
        return self.until(f"the failure of {topic}", lambda: mirror.topic(topic)["failure"])
