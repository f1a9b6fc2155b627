"""Settings, test records and a base class for the tests of tiered storage."""

import base64
import contextlib
import glob
import json
import os
import random
import re
import shutil
import struct
import subprocess
import tempfile
import time
import unittest

from confluent_kafka import Producer

from support.clients.raw_client import RawClient, compact_string
from support.cluster import Cluster, run
from support.cluster_state import read_partition
from support.connect.databases import eventually
from support.console.console_data import SINGLE_NODE
from support.json_output import document

TIMEOUT = 120
NOT_LEADER_OR_FOLLOWER = 6
# The special timestamps of ListOffsets.
LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = range(-1, -7, -1)
# A segment of 1 MiB, which is Kafka's minimum, holds 26 test records.
RECORD_SIZE = 40_000
# A broker deletes each closed segment of such a topic from its disk as soon as the segment is uploaded.
TIERED_TOPIC = {"remote_storage_enable": "true", "segment_bytes": 1 << 20, "local_retention_bytes": 1}
METADATA_TOPIC = "rlmm.config.remote.log.metadata.topic."


def tiering_settings(brokers):
    """Returns the broker settings that enable tiered storage with short intervals, apart from the back end."""
    return {
        "remote.log.storage.system.enable": "true",
        "remote.log.manager.task.interval.ms": 200,
        "log.retention.check.interval.ms": 200,
        "log.initial.task.delay.ms": 0,
        "log.segment.delete.delay.ms": 0,
        METADATA_TOPIC + "num.partitions": 2,
        METADATA_TOPIC + "replication.factor": min(brokers, 3),
        METADATA_TOPIC + "min.isr": min(brokers, 2),
    }


def aiven_settings():
    """Returns the settings of Aiven's plug-in, apart from the back end. Chunks are compressed, and split batches."""
    return {
        "remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager",
        "rsm.config.chunk.size": 100_000,
        "rsm.config.compression.enabled": "true",
    }


def encryption_settings(directory, pair="first"):
    """Creates an RSA key pair in `directory`, and returns the settings that encrypt objects with the pair."""
    private, public = (os.path.join(directory, f"{pair}-{kind}.pem") for kind in ("private", "public"))
    for command in (
        ["genpkey", "-algorithm", "RSA", "-out", private],
        ["pkey", "-in", private, "-pubout", "-out", public],
    ):
        subprocess.run(["openssl", *command], check=True, capture_output=True, timeout=TIMEOUT)
    return {
        "rsm.config.encryption.enabled": "true",
        "rsm.config.encryption.key.pair.id": pair,
        "rsm.config.encryption.key.pairs": pair,
        f"rsm.config.encryption.key.pairs.{pair}.private.key.file": private,
        f"rsm.config.encryption.key.pairs.{pair}.public.key.file": public,
    }


def value(number):
    """Returns the test record with this number. Half of the record is compressible."""
    return (b"%d:" % number + random.Random(number).randbytes(RECORD_SIZE // 2)).ljust(RECORD_SIZE, b".")


def send(producer, topic, numbers, partition=0, timestamp=lambda number: 0):
    """Writes one batch for each of the numbered test records, and waits for the acknowledgements."""
    errors = []
    for number in numbers:
        producer.produce(
            topic,
            value(number),
            partition=partition,
            timestamp=timestamp(number),
            on_delivery=lambda error, _: errors.append(error),
        )
        if not errors:
            # librdkafka can lose its first batch in a leader change if a second batch is queued (decision 0490).
            producer.flush(TIMEOUT)
    producer.flush(TIMEOUT)
    assert errors == [None] * len(numbers), errors


def new_producer(client, **settings):
    return Producer({**client, "enable.idempotence": True, "batch.num.messages": 1, **settings})


def read_numbers(client, topic, partition=0, isolation="read_committed"):
    """Reads a whole partition, checks the bytes of each record, and returns the records' numbers by offset."""
    numbers = []
    for message in read_partition({**client, "auto.offset.reset": "error"}, topic, partition, isolation):
        number = int(message.value().partition(b":")[0])
        assert message.value() == value(number), f"{topic}-{partition} has wrong bytes at offset {message.offset()}"
        numbers.append((message.offset(), number))
    assert numbers == sorted(dict(numbers).items()), f"{topic}-{partition} repeats or reorders offsets: {numbers}"
    return dict(numbers)


def list_offset(port, topic, timestamp, partition=0):
    """Returns the partition's entry of a ListOffsets response from the broker at `port`."""
    partitions = [{"PartitionIndex": partition, "Timestamp": timestamp}]
    with RawClient(port, timeout=TIMEOUT) as client:
        response = client.call(
            "ListOffsets", 11, ReplicaId=-1, TimeoutMs=30_000, Topics=[{"Name": topic, "Partitions": partitions}]
        )
    return response["Topics"][0]["Partitions"][0]


def finished_segment_records(topic, topic_id, offset, segment_id, epoch=0, custom_metadata=None):
    """Returns the two values of `__remote_log_metadata` that describe an uploaded segment with one offset."""
    partition = compact_string(topic) + base64.urlsafe_b64decode(topic_id + "==") + struct.pack(">ib", 0, 0)
    segment = partition + segment_id + b"\0"
    # The offsets, the broker, two times, one leader epoch, the size, no custom metadata, and the state.
    started = struct.pack(">qqiqqbiqbibbb", offset, offset, 1, 1, 1, 2, epoch, offset, 0, 1000, 0, 0, 0)
    custom = b"\0" if custom_metadata is None else bytes([len(custom_metadata) + 1]) + custom_metadata
    finished = struct.pack(">iq", 1, 1) + custom + b"\1\0"
    return b"\1\0\0" + segment + started, b"\1\1\0" + segment + finished


def local_segments(node, topic, partition=0):
    """Returns the base offsets of the segments on a node's disk, in ascending order."""
    pattern = os.path.join(node.properties["log.dirs"], f"{topic}-{partition}", "*.log")
    return sorted(int(os.path.basename(path).removesuffix(".log")) for path in glob.glob(pattern))


def has_only_active_segment(node, topic, partition=0):
    """Whether the node has deleted at least one segment, and all closed segments, from its disk."""
    segments = local_segments(node, topic, partition)
    return len(segments) == 1 and segments[0] > 0


def objects_in(bucket, topic, suffix="*", partition="*"):
    """Returns the paths of a topic's objects in a directory back end, in the order of their offsets."""
    return sorted(glob.glob(os.path.join(bucket, f"{topic}-{'?' * 22}", str(partition), f"*.{suffix}")))


class TieredCluster(Cluster):
    """A cluster with tiered storage at `url`. If `url` is None, `settings` must select the back end."""

    def __init__(self, nodes, url, **settings):
        location = {"remote.log.storage.url": url} if url else {}
        super().__init__(nodes, **{**SINGLE_NODE, **tiering_settings(nodes), **location, **settings})
        self.client = {"bootstrap.servers": self.bootstrap, "log_level": 0}

    def tool(self, name, *arguments, check=True):
        return run(name, "--bootstrap-server", self.bootstrap, *arguments, check=check, timeout=TIMEOUT)

    def bucket_tool(self, name, *arguments, check=True):
        """Runs a tool that reads the bucket with the settings of node 1."""
        return self.tool(name, "--config", self.nodes[1].config, *arguments, check=check)

    def fill(self, topic, numbers, **options):
        send(new_producer(self.client), topic, numbers, **options)

    def wait_until_tiered(self, topic, partition=0, nodes=None):
        """Waits until the closed segments exist only in the bucket. The default of `nodes` is all nodes."""
        for node in nodes or self.nodes.values():
            eventually(
                lambda node=node: has_only_active_segment(node, topic, partition),
                lambda node=node: (
                    f"node {node.number} to delete {local_segments(node, topic, partition)}\n{node.tail()}"
                ),
            )

    def create_tiered_topic(self, topic, count=100, **configs):
        """Creates a partition with `count` records on all nodes, and waits until its closed segments are tiered."""
        self.create_topic(topic, **{**TIERED_TOPIC, **configs})
        self.fill(topic, range(count))
        self.wait_until_tiered(topic)

    def create_transactional_topic(self, topic):
        """Commits the records 0 to 4, and aborts the records 5 to 59. Only the active segment has the abort marker."""
        self.create_topic(topic, **TIERED_TOPIC)
        producer = new_producer(self.client, **{"transactional.id": topic})
        producer.init_transactions(TIMEOUT)
        for numbers, end in (range(5), producer.commit_transaction), (range(5, 60), producer.abort_transaction):
            producer.begin_transaction()
            send(producer, topic, numbers)
            end(TIMEOUT)
        self.wait_until_tiered(topic)

    def alter_topic(self, topic, configs, check=True):
        return self.tool("configs", "--alter", "--topic", topic, "--add-config", configs, check=check)

    def delete_records(self, topic, offset):
        plan = os.path.join(self.directory, "offsets.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": offset}]}, file)
        deleted = self.tool("delete-records", "--offset-json-file", plan).stdout
        assert f"low_watermark: {offset}" in deleted, deleted

    @contextlib.contextmanager
    def broker_config(self, name, setting):
        """Temporarily sets a dynamic config for all brokers, and waits until each broker has the config."""
        brokers = ["--entity-type", "brokers"]
        self.tool("configs", "--alter", *brokers, "--entity-default", "--add-config", f"{name}={setting}")
        try:
            for number in self.nodes:
                describe = ["configs", "--describe", "--all", *brokers, "--entity-name", str(number)]
                eventually(lambda words=describe: f"  {name}={setting} " in self.tool(*words).stdout, name)
            yield
        finally:
            self.tool("configs", "--alter", *brokers, "--entity-default", "--delete-config", name)

    def offset(self, topic, timestamp, partition=0):
        """Returns the leader's result for a ListOffsets request, and repeats the request after an error."""

        def listed():
            leader = self.leader(topic, partition)
            entry = leader and list_offset(self.port(leader), topic, timestamp, partition)
            return entry and entry["ErrorCode"] == 0 and entry

        return eventually(listed, f"the offset {timestamp} of {topic}")["Offset"]

    def fetch(self, topic, offset, partitions=(0,)):
        """Sends one Fetch request to the leader of the first partition, and returns the partitions' responses."""
        wanted = [{"Partition": index, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20} for index in partitions]
        with RawClient(self.port(self.leader(topic, partitions[0])), timeout=TIMEOUT) as client:
            response = client.call(
                "Fetch", 12, MaxWaitMs=500, MinBytes=1, Topics=[{"Topic": topic, "Partitions": wanted}]
            )
        return response["Responses"][0]["Partitions"]

    def describe(self, topic):
        return document(self.tool("topics", "--describe", "--topic", topic, "--json"))["topics"][0]

    def remote_log(self, topic):
        """Returns the status of tiered storage that `topics --describe --json` reports for partition 0, or None."""
        return self.describe(topic)["partitions"][0]["remoteLog"]

    def findings(self, check):
        """Returns the findings of `martlet doctor` that have this identifier."""
        report = json.loads(self.tool("doctor", "--json", check=False).stdout)
        return [finding for finding in report["findings"] if finding["check"] == check]


class TieredTestCase(unittest.TestCase):
    # REPLICA_NOT_AVAILABLE, KAFKA_STORAGE_ERROR and REQUEST_TIMED_OUT, after which a consumer repeats its fetch.
    RETRIABLE_ERRORS = (9, 56, 7)

    @classmethod
    def new_bucket(cls):
        """Returns an empty directory, which is removed after the tests of the class."""
        bucket = tempfile.mkdtemp(prefix="martlet-bucket-")
        cls.addClassCleanup(shutil.rmtree, bucket)
        return bucket

    def assert_reads(self, topic, numbers, partition=0):
        """Checks that the partition has exactly these records, each at the offset that equals its number."""
        self.assertEqual(read_numbers(self.cluster.client, topic, partition), {number: number for number in numbers})

    def assert_fetch_fails_retriably(self, topic, offset):
        """Fetches until the broker returns an error. No response may contain records or another kind of error."""

        def error():
            (response,) = self.cluster.fetch(topic, offset)
            self.assertFalse(response["Records"], "the broker returned records")
            # After a restart, the broker returns NOT_LEADER_OR_FOLLOWER until it has checked its log.
            return response["ErrorCode"] != NOT_LEADER_OR_FOLLOWER and response["ErrorCode"]

        self.assertIn(eventually(error, "a fetch to fail"), self.RETRIABLE_ERRORS)

    def assert_doctor_reports(self, check, pattern):
        """Waits until `martlet doctor` has a finding with this identifier whose text matches the pattern."""
        eventually(
            lambda: any(
                re.search(pattern, "{what} {evidence} {remedy}".format(**each)) for each in self.cluster.findings(check)
            ),
            lambda: f"{check} with {pattern} in\n{self.cluster.tool('doctor', check=False).stdout}",
        )


class OneBrokerTestCase(TieredTestCase):
    @classmethod
    def setUpClass(cls):
        cls.bucket = cls.new_bucket()
        cls.cluster = TieredCluster(1, f"file://{cls.bucket}")
        cls.addClassCleanup(cls.cluster.stop)
        cls.node = cls.cluster.start(TIMEOUT).nodes[1]

    def wait_for_uploads(self, topic, count):
        eventually(lambda: len(objects_in(self.bucket, topic, "rsm-manifest")) == count, f"{count} uploads of {topic}")

    def let_tasks_run(self):
        """Returns after the broker has uploaded and deleted the segments of another topic.

        A test that checks that the broker does not upload or delete something calls this method first.
        """
        self.cluster.create_tiered_topic(f"probe-{time.monotonic_ns()}", 60)
