"""Tests that a node rejects directories and clusters that it cannot serve, and changes no file when it does.

Most tests kill a node and tear its last write, so that a start that reached recovery would change the directory.
"""

import glob
import os
import socket
import struct
import threading

from support.clients.raw_client import (
    MESSAGES,
    RawClient,
    batch,
    codec,
    compact_string,
    read_frame,
    record,
    sized,
    until,
)
from support.cluster import decode_binary_at, run
from support.storage.metadata_log import (
    CONFIG,
    FEATURE_LEVEL,
    REMOVE_TOPIC,
    TOPIC,
    ZK_MIGRATION,
    NodeCase,
    append,
    metadata_record,
    read_batches,
)

CONTROL, KRAFT_VERSION = 0x20, 5
TOPIC_ID = bytes(range(1, 17))


def keyed_record(key, value):
    return record(value, key)


def feature(name, level):
    return metadata_record(FEATURE_LEVEL, compact_string(name) + struct.pack(">h", level))


def tiering(topic, value):
    return metadata_record(
        CONFIG, b"\2" + compact_string(topic) + compact_string("remote.storage.enable") + compact_string(value)
    )


class UnsupportedDirectories(NodeCase):
    def setUp(self):
        super().setUp()
        self.cluster.start(60)
        client = RawClient(self.node.port, timeout=120)
        self.addCleanup(client.close)
        client.create_topic("orders")
        client.produce("orders", [(0, batch(record(b"v"), 1))])
        until(lambda: self.commit(client) == 0, "the offset is committed")
        self.node.wait_for_write_back()
        self.node.kill()
        os.remove(f"{self.data}/.lock")
        self.metadata_log = max(glob.glob(f"{self.data}/__cluster_metadata-0/*.log"))
        self.orders, self.offsets = (f"{self.data}/{name}-0/{0:020}.log" for name in ("orders", "__consumer_offsets"))
        append(self.orders, tail=b"torn")

    @staticmethod
    def commit(client):
        client.call("FindCoordinator", 3, Key="group", KeyType=0)
        return client.call(
            "OffsetCommit",
            8,
            GroupId="group",
            GenerationIdOrMemberEpoch=-1,
            Topics=[{"Name": "orders", "Partitions": [{"PartitionIndex": 0, "CommittedOffset": 1}]}],
        )["Topics"][0]["Partitions"][0]["ErrorCode"]

    def mark_as_used_by_kafka(self):
        """Writes the recovery point checkpoint as Kafka does, without a checksum."""
        with open(f"{self.data}/recovery-point-offset-checkpoint", "w") as file:
            file.write("0\n1\norders 0 0\n")

    def test_unsupported_metadata_in_the_log_is_rejected(self):
        self.mark_as_used_by_kafka()
        original = b"".join(read_batches(self.metadata_log))
        kraft_version = keyed_record(struct.pack(">hh", 0, KRAFT_VERSION), struct.pack(">hhb", 0, 2, 0))
        for one, attributes, *words in (
            (feature("metadata.version", 34), 0, "newer version", "metadata.version is 34", "supports up to 33"),
            (feature("metadata.version", 6), 0, "older than 3.3-IV3", "kafka-features.sh upgrade"),
            (feature("transaction.version", 3), 0, "transaction.version is 3", "upgrade Martlet"),
            (feature("future.version", 1), 0, "future.version is 1", "lacks that feature"),
            (kraft_version, CONTROL, "kraft.version is 2"),
            (metadata_record(99, b""), 0, "unknown type or version", "type 99"),
            (metadata_record(TOPIC, compact_string("t") + TOPIC_ID, version=7), 0, "unknown type or version", "7"),
            (metadata_record(ZK_MIGRATION, b"\1"), 0, "migrating from ZooKeeper", "Kafka 3.9"),
            (tiering("orders", "true"), 0, "tiered topics (orders)", "remote.log.storage.system.enable"),
        ):
            with self.subTest(words[0]):
                with open(self.metadata_log, "wb") as file:
                    file.write(original)
                append(self.metadata_log, one, attributes=attributes, tail=b"torn")
                self.assert_rejected(self.data, *words)

    def test_metadata_of_a_cluster_that_has_never_stored_a_metadata_version_is_rejected(self):
        os.remove(f"{self.data}/bootstrap.checkpoint")
        with open(self.metadata_log, "wb") as file:
            file.write(batch(metadata_record(TOPIC, compact_string("t") + TOPIC_ID), 1))
        self.assert_rejected("older than 3.3-IV3")

    def test_newer_metadata_version_in_a_snapshot_is_rejected(self):
        with open(f"{self.data}/__cluster_metadata-0/{1000:020}-{1:010}.checkpoint", "wb") as file:
            file.write(batch(feature("metadata.version", 34), 1))
        self.assert_rejected("metadata.version is 34")

    def test_conditions_that_have_ended_do_not_prevent_the_start(self):
        self.mark_as_used_by_kafka()
        append(
            self.metadata_log,
            feature("future.version", 1),
            feature("future.version", 0),
            metadata_record(ZK_MIGRATION, b"\1"),
            metadata_record(ZK_MIGRATION, b"\3"),
            tiering("orders", "true"),
            tiering("orders", "false"),
            metadata_record(TOPIC, compact_string("gone") + TOPIC_ID),
            tiering("gone", "true"),
            metadata_record(REMOVE_TOPIC, TOPIC_ID),
        )
        self.assert_starts()

    def test_checkpoint_files_of_zero_length_are_not_reported_as_corrupt(self):
        for name in "recovery-point", "replication", "log-start", "cleaner":
            open(f"{self.data}/{name}-offset-checkpoint", "w").close()
        self.assert_starts()
        self.assertNotIn("checkpointCorrupt", self.node.tail(200))
        self.assertEqual(len(read_batches(self.orders)), 1)

    def test_old_message_format_in_a_directory_from_kafka_is_rejected(self):
        self.mark_as_used_by_kafka()
        with open(self.orders, "wb") as file:
            file.write(struct.pack(">qiIbbqi1si1s", 0, 24, 0, 1, 0, 1_500_000_000_000, 1, b"k", 1, b"v"))
        self.assert_rejected("orders-0", "message format v0 or v1")

    def test_coordinator_record_of_a_newer_version_is_rejected(self):
        self.mark_as_used_by_kafka()
        append(self.offsets, keyed_record(struct.pack(">hh1sh1si", 1, 1, b"g", 1, b"t", 0), struct.pack(">h", 77)))
        self.assert_rejected("__consumer_offsets-0", "type 1", "unknown version 77")

    def test_coordinator_record_of_an_unknown_type_is_skipped_and_retained(self):
        self.mark_as_used_by_kafka()
        unknown = keyed_record(struct.pack(">h", 999) + b"future", b"\0\0value")
        append(self.offsets, unknown)
        self.assert_starts()
        client = RawClient(self.node.port, timeout=120)
        self.addCleanup(client.close)
        until(lambda: self.commit(client) == 0, "the coordinator has loaded the partition")
        self.assertIn(unknown, b"".join(read_batches(self.offsets)))

    def test_meta_properties_version_0_is_rejected_unless_the_broker_has_migrated(self):
        path = f"{self.data}/meta.properties"
        with open(path) as file:
            text = file.read().replace("version=1", "version=0").replace("node.id", "broker.id")
        with open(path, "w") as file:
            file.write(text)
        inside, outside = f"{self.data}/__cluster_metadata-0", f"{self.node.directory}/aside"
        os.rename(inside, outside)
        self.assert_rejected(self.data, "ZooKeeper mode", "Kafka 3.9")
        os.rename(outside, inside)
        self.assert_starts()


class Kafka44Format(NodeCase):
    def test_bootstrap_records_are_read_from_the_snapshot_at_offset_zero(self):
        run("storage", "format", "-t", self.cluster.cluster_id, "-c", self.node.config, "--release-version", "4.4")
        # Kafka 4.4 writes the same batches as a snapshot, in epoch 0, and no bootstrap.checkpoint (KIP-1170).
        batches = read_batches(f"{self.data}/bootstrap.checkpoint")
        os.remove(f"{self.data}/bootstrap.checkpoint")
        os.makedirs(f"{self.data}/__cluster_metadata-0", exist_ok=True)
        with open(f"{self.data}/__cluster_metadata-0/{0:020}-{0:010}.checkpoint", "wb") as file:
            file.write(b"".join(one[:12] + bytes(4) + one[16:] for one in batches))
        self.assert_starts()
        features = run("features", "--bootstrap-server", self.cluster.bootstrap, "describe").stdout
        self.assertRegex(features, r"metadata.version .* FinalizedVersionLevel: 4.4-IV2")
        self.assertRegex(features, r"transaction.version .* FinalizedVersionLevel: 2")


class UnsupportedClusters(NodeCase):
    """Runs a broker whose only controller is a socket that responds to ApiVersions with given feature levels."""

    def setUp(self):
        super().setUp()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(self.listener.close)
        self.node.write_config(
            process_roles="broker",
            listeners=f"PLAINTEXT://127.0.0.1:{self.node.port}",
            controller_quorum_voters=f"9@127.0.0.1:{self.listener.getsockname()[1]}",
        )
        self.cluster.format()

    def respond_once(self, levels):
        def respond():
            connection, _ = self.listener.accept()
            with connection:
                version, correlation = decode_binary_at(">hi", read_frame(connection), 2)
                body = struct.pack(">i", correlation) + codec.encode(
                    MESSAGES["ApiVersionsResponse"],
                    {
                        "ApiKeys": [{"ApiKey": 18, "MinVersion": 0, "MaxVersion": 4}],
                        "FinalizedFeaturesEpoch": 1,
                        "FinalizedFeatures": [
                            {"Name": name, "MinVersionLevel": level, "MaxVersionLevel": level}
                            for name, level in levels.items()
                        ],
                    },
                    version,
                )
                connection.sendall(sized(body))
                connection.recv(4096)

        threading.Thread(target=respond, daemon=True).start()

    def assert_passes_the_check(self):
        self.node.start()
        until(lambda: os.path.exists(f"{self.data}/.lock") or self.node.process.poll() is not None, "the check ends")
        self.assertIsNone(self.node.process.poll(), self.node.tail())

    def test_cluster_with_unsupported_finalized_levels_is_rejected(self):
        for name, level in (("metadata.version", 34), ("group.version", 2), ("future.version", 1)):
            with self.subTest(name):
                self.respond_once({"metadata.version": 33, name: level})
                self.assert_rejected("runs a newer version", f"{name} is {level}", is_predicted=False)

    def test_cluster_with_the_levels_of_kafka_4_4_is_accepted(self):
        self.respond_once({"metadata.version": 33, "share.version": 2, "kraft.version": 1})
        self.assert_passes_the_check()

    def test_controller_that_never_responds_does_not_block_the_start(self):
        self.assert_passes_the_check()
