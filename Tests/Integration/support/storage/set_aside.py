"""The workload, the commands and the base class of the tests in which a node sets records aside."""

import glob
import json
import os
import struct
import unittest

from confluent_kafka import Producer

from support.checker import read_all
from support.cluster import Cluster, run
from support.connect.databases import eventually

MIB = 1 << 20
STORE = "__cluster_metadata-1.set-aside-stray"
GUARD = "RUN_martlet_storage_replay-journal_BEFORE_STARTING_KAFKA"
# These settings leave a killed node's records above the recovery point, and only in their segments. The journal would
# repair the damage that a test causes.
NO_CHECKPOINTS = {
    "log_journal_bytes": 0,
    "replica_high_watermark_checkpoint_interval_ms": 3_600_000,
    "log_flush_offset_checkpoint_interval_ms": 3_600_000,
}


def value(number, size=0):
    return b"%d:" % number + b"x" * size


def write(bootstrap, topic, numbers, size=0):
    """Writes each record as a batch of its own, with acks=all."""
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "linger.ms": 0,
            "batch.num.messages": 1,
            "enable.idempotence": True,
            "log_level": 0,
        }
    )
    failed = []
    for number in numbers:
        producer.produce(topic, value(number, size), partition=0, on_delivery=lambda error, _: failed.append(error))
        if not failed:
            # librdkafka can lose its first batch in a leader change if a second batch is queued (decision 0490).
            producer.flush(120)
    assert producer.flush(120) == 0 and not any(failed), failed


def read(bootstrap, topic):
    records = read_all(bootstrap, topic, 0, timeout=90, **{"check.crcs": True})
    return [int(text.split(b":")[0]) for _, text in records]


def data(node):
    return node.properties["log.dirs"]


def batches(node, topic):
    """Returns the file and the byte position of each batch of a partition."""
    found = []
    for path in sorted(glob.glob(os.path.join(data(node), f"{topic}-0", "*.log"))):
        with open(path, "rb") as file:
            contents = file.read()
        position = 0
        while position < len(contents):
            found.append((path, position))
            position += 12 + struct.unpack_from(">i", contents, position + 8)[0]
    return found


def tool(node, *arguments, check=True):
    return run("set-aside", *arguments, "-c", node.config, check=check)


def entries(node, topic):
    return [entry for entry in json.loads(tool(node, "list", "--json").stdout)["entries"] if entry["topic"] == topic]


def exported(node, entry, *flags):
    lines = tool(node, "export", "--id", entry["id"], *flags).stdout.splitlines()
    return [int(json.loads(line)["value"].split(":")[0]) for line in lines]


def restart(node):
    node.start()
    node.wait_ready(90)


def wait(what, condition):
    return eventually(condition, what, 90)


def make_stray_log(node, topic):
    """Stops a node and gives one of its logs a topic ID that the metadata does not know."""
    node.terminate()
    with open(os.path.join(data(node), f"{topic}-0", "partition.metadata"), "w") as file:
        file.write("version: 0\ntopic_id: SetAsideSetAsideSetAsA")


class SetAsideCase(unittest.TestCase):
    def begin(self, nodes, controllers=None, **settings):
        """Starts a cluster. With `controllers=1`, node 1 is the only controller and hosts no replicas."""
        cluster = Cluster(nodes, **settings)
        self.addCleanup(cluster.stop)
        for node in cluster.nodes.values() if controllers else ():
            node.write_config(controller_quorum_voters=f"1@127.0.0.1:{cluster.controller_port(1)}")
            if node.number > 1:
                node.write_config(process_roles="broker", listeners=f"PLAINTEXT://127.0.0.1:{node.port}")
        self.cluster = cluster.start(90)
        self.bootstrap = f"127.0.0.1:{cluster.port(1)}"
        return cluster.nodes.values()

    def admin(self, name, *arguments, check=True):
        return run(name, "--bootstrap-server", self.bootstrap, *arguments, check=check)

    def create(self, topic, assignment):
        self.admin(
            "topics",
            "--create",
            "--topic",
            topic,
            "--replica-assignment",
            assignment,
            "--config",
            "min.insync.replicas=1",
            "--config",
            f"segment.bytes={MIB}",
        )

    def describe(self, topic):
        return self.admin("topics", "--describe", "--topic", topic, check=False).stdout

    def wait_for_isr(self, topic, count):
        wait(
            f"{count} in-sync replicas",
            lambda: self.describe(topic).partition("Isr: ")[2].split("\t")[0].count(",") == count - 1,
        )
