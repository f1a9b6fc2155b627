"""A dedicated MirrorMaker process, either Martlet's or Apache Kafka's, and the clients that its tests use."""

import contextlib
import os
import signal
import struct
import subprocess
import tempfile
import urllib.error
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.checker import cluster_metadata
from support.cluster import BINARY, decode_binary_at
from support.cluster_state import read_partition
from support.connect.databases import eventually

ONE_WAY = ["--clusters", "B"]
REPLICATED = (
    "checkpoints.topic",
    "heartbeats.topic",
    "offset-syncs.topic",
    "offset.storage",
    "status.storage",
    "config.storage",
)
PERIODIC = (
    "sync.group.offsets",
    "emit.checkpoints",
    "refresh.groups",
    "refresh.topics",
    "sync.topic.configs",
    "sync.topic.acls",
)


def flow_settings(a, b):
    """Returns the settings of a fast flow from A to B, for two clusters with one broker each."""
    worker = {"offset.flush.interval.ms": 300, "heartbeat.interval.ms": 500, "session.timeout.ms": 6000}
    return {
        "clusters": "A, B",
        "A.bootstrap.servers": a,
        "B.bootstrap.servers": b,
        "A->B.enabled": "true",
        "replication.factor": 1,
        "offset.storage.partitions": 1,
        "status.storage.partitions": 1,
        "sync.group.offsets.enabled": "true",
        "task.shutdown.graceful.timeout.ms": 30000,
        **{f"{topic}.replication.factor": 1 for topic in REPLICATED},
        **{f"{work}.interval.seconds": 1 for work in PERIODIC},
        **{f"{alias}.{name}": value for alias in "AB" for name, value in worker.items()},
    }


class MirrorMaker:
    """One node. The test case kills it at the end. A setting whose value is None is left out."""

    def __init__(self, test, settings, arguments=(), command=(BINARY, "connect-mirror-maker")):
        directory = test.enterContext(tempfile.TemporaryDirectory(prefix="martlet-mirror-"))
        path, self.log_path = os.path.join(directory, "mm2.properties"), os.path.join(directory, "log")
        with open(path, "w") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items() if value is not None)
        self.command, self.settings, self.process = [*command, path, *arguments], settings, None
        test.addCleanup(self.kill)

    def start(self):
        with open(self.log_path, "a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)
        return self

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def terminate(self):
        self.process.terminate()
        return self.process.wait(180)

    @contextlib.contextmanager
    def suspended(self):
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def log(self):
        with open(self.log_path, errors="replace") as file:
            return file.read()

    def wait(self, what, condition):
        """Waits for a condition while the process runs, and returns its result."""

        def check():
            assert self.process.poll() is None, f"MirrorMaker exited\n{self.log()[-5000:]}"
            return condition()

        return eventually(check, lambda: f"{what}\n{self.log()[-5000:]}")

    def wait_for_log(self, text):
        self.wait(f"{text} in the log", lambda: text in self.log())

    def get(self, path):
        """Returns the status and the text of a response from the node's listener."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            response = opener.open(self.settings["listeners"] + path, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        except OSError as error:
            return None, str(error)
        with response:
            return response.status, response.read().decode()


class Site:
    """The clients of one cluster. `more` has additional librdkafka settings."""

    def __init__(self, bootstrap, **more):
        self.client = {"bootstrap.servers": bootstrap, "log_level": 0, **more}
        self.admin = AdminClient(self.client)

    def topics(self):
        """Returns the partition count of each topic."""
        return {name: len(topic.partitions) for name, topic in cluster_metadata(self.admin).topics.items()}

    def produce(self, topic, numbers, partition=0):
        producer = Producer({**self.client, "enable.idempotence": True})
        for number in numbers:
            producer.produce(topic, str(number), partition=partition)
        assert producer.flush(120) == 0

    def read(self, topic, partition=0):
        return read_partition(self.client, topic, partition) if self.topics().get(topic, 0) > partition else []

    def numbers(self, topic, partition=0):
        return [int(message.value()) for message in self.read(topic, partition)]

    def commit(self, group, topic, offset):
        consumer = Consumer({**self.client, "group.id": group})
        try:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        finally:
            consumer.close()

    def committed(self, group, topic):
        """Returns the group's offset in partition 0, which is negative if there is none."""
        consumer = Consumer({**self.client, "group.id": group})
        try:
            return consumer.committed([TopicPartition(topic, 0)], timeout=60)[0].offset
        finally:
            consumer.close()

    def checkpoint(self, group, topic, source="A"):
        """Returns the upstream and downstream offsets in the last checkpoint of partition 0, or None."""
        key = b"".join(struct.pack(">h", len(text)) + text for text in (group.encode(), topic.encode())) + bytes(4)
        values = [m.value() for m in self.read(f"{source}.checkpoints.internal") if m.key() == key]
        return decode_binary_at(">qq", values[-1], 2) if values else None
