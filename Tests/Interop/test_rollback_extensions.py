"""Tests that Apache Kafka takes over directories and metadata that contain state which only Martlet writes."""

import glob
import json
import os
import pathlib

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, MixedNode, wait_until
from support.cluster_state import read_partition
from support.console.console_data import commit, committed, produce
from support.storage.set_aside import STORE, entries, exported, make_stray_log

VALUES = [b"%d:" % number for number in range(5)]
# The type of the records in __consumer_offsets that retain the committed offsets of a deleted topic.
RETAINED_OFFSET_TYPE = 0x4D32
MANIFESTS = "*/.martlet_manifest.deleted"


def contents(node, pattern):
    """Returns the bytes of each file that matches `pattern` in the node's log directory, by path."""
    paths = map(pathlib.Path, glob.glob(os.path.join(node.log_dirs[0], pattern), recursive=True))
    return {path: path.read_bytes() for path in paths if path.is_file()}


class RollbackTest(InteropTest):
    def fill(self, topic, **configs):
        """Creates a topic with VALUES. A group with the topic's name commits offset 3."""
        self.cluster.create_topic(topic, **configs)
        produce(self.cluster, topic, [{"value": value} for value in VALUES])
        commit(self.cluster, [topic], topic, [3])

    def values(self, topic):
        return [message.value() for message in read_partition(self.cluster.client, topic, 0)]

    def topics(self, *arguments):
        return self.cluster.tool("topics", *arguments).stdout.split()


class RetainedData(RollbackTest):
    def test_kafka_skips_retained_data_in_metadata_snapshots_after_a_clean_stop(self):
        self.roll_back_and_return(MixedNode.terminate, bytes_between_snapshots=512)

    def test_kafka_skips_retained_data_in_the_metadata_log_after_kill_9(self):
        self.roll_back_and_return(MixedNode.kill, bytes_between_snapshots=1 << 30)

    def roll_back_and_return(self, stop, bytes_between_snapshots):
        settings = {"metadata.log.max.record.bytes.between.snapshots": bytes_between_snapshots}
        self.cluster = cluster = self.own(MixedCluster(1, **settings)).start(MARTLET)
        node = cluster.nodes[1]
        self.create_retained_data(node)
        stop(node)
        store = contents(node, f"{STORE}/**")
        node.restart_as(KAFKA)
        cluster.wait_in_sync()
        self.assertEqual(self.topics("--list", "--exclude-internal"), ["protected", "renamed", "stray", "undeleted"])
        for topic, group in ("protected", "protected"), ("undeleted", "undeleted"), ("renamed", "original"):
            self.assertEqual((self.values(topic), committed(cluster, group)), (VALUES, [3]), topic)
        self.assertIn(f"Unknown record type {RETAINED_OFFSET_TYPE}", node.log_since_start())

        # Kafka reuses the name of the retained topic, and changes both topics that Martlet has restored.
        cluster.create_topic("deleted")
        self.assertEqual((self.values("deleted"), committed(cluster, "deleted")), ([], []))
        produce(cluster, "deleted", [{"value": b"new"}])
        commit(cluster, ["undeleted"], "undeleted", [4])
        self.topics("--delete", "--topic", "renamed")
        stop(node)
        self.assertEqual(contents(node, f"{STORE}/**"), store)
        # Kafka logs a warning for each retained offset. It must have no other complaint.
        cluster.assert_kafka_read_all_records(ignoring=f"Unknown record type {RETAINED_OFFSET_TYPE}")

        node.restart_as(MARTLET)
        cluster.wait_in_sync()
        self.assertEqual(self.topics("--list", "--exclude-internal"), ["deleted", "protected", "stray", "undeleted"])
        self.assertEqual((self.values("deleted"), committed(cluster, "deleted")), ([b"new"], []))
        self.assertEqual((self.values("undeleted"), committed(cluster, "undeleted")), (VALUES, [4]))
        self.assertEqual([exported(node, entry) for entry in entries(node, "stray")], [[0, 1, 2, 3, 4]])

    def create_retained_data(self, node):
        """Creates a set-aside entry, a protected topic, two undeleted topics and a retained deleted topic."""
        for topic in "stray", "deleted", "undeleted", "original":
            self.fill(topic)
        self.fill("protected", deletion_protection_enable="true")
        make_stray_log(node, "stray")
        node.restart_as(MARTLET)
        wait_until("the set-aside entry", lambda: entries(node, "stray"))
        for topic in "deleted", "undeleted", "original":
            self.topics("--delete", "--topic", topic)
            wait_until(f"the retained log of {topic}", lambda: contents(node, f"{STORE}/*/{topic}-0/*.log"))
        self.topics("--undelete", "--topic", "undeleted")
        self.topics("--undelete", "--topic", "original", "--as", "renamed")
        for group in "undeleted", "original":
            wait_until(f"the restored offset of {group}", lambda: committed(self.cluster, group) == [3])


class ManifestsAndJournal(RollbackTest):
    TOPICS = "unchanged", "appended", "compacted", "trimmed", "recreated", "deleted"

    def test_martlet_accepts_the_changes_that_kafka_made_after_a_clean_stop(self):
        self.change_logs_with_kafka(MixedNode.terminate)

    def test_martlet_accepts_the_changes_that_kafka_made_after_kill_9(self):
        self.change_logs_with_kafka(MixedNode.kill)

    def change_logs_with_kafka(self, stop):
        settings = {"log.cleaner.backoff.ms": 200, "log.initial.task.delay.ms": 0, "log.segment.delete.delay.ms": 0}
        self.cluster = cluster = self.own(MixedCluster(1, **settings)).start(MARTLET)
        node = cluster.nodes[1]
        for topic in self.TOPICS:
            cluster.create_topic(topic)
        # The first commit of a log is never journaled, so each record is a commit of its own.
        for value in VALUES:
            for topic in self.TOPICS:
                produce(cluster, topic, [{"key": "key", "value": value}])
        stop(node)
        self.assertLessEqual(
            {f"{topic}-0" for topic in self.TOPICS}, {p.parent.name for p in contents(node, MANIFESTS)}
        )
        self.assertIn(VALUES[-1], b"".join(contents(node, "martlet.journal").values()))

        node.restart_as(KAFKA)
        cluster.wait_in_sync()
        self.assertEqual(list(contents(node, MANIFESTS)), [])
        self.assertEqual([self.values(topic) for topic in self.TOPICS], [VALUES] * len(self.TOPICS))
        expected = self.change_topics()
        node.terminate()
        cluster.assert_kafka_read_all_records()

        node.restart_as(MARTLET)
        cluster.wait_in_sync()
        self.assertEqual(self.topics("--list", "--exclude-internal"), sorted(expected))
        self.assertEqual({topic: self.values(topic) for topic in expected}, expected)
        self.assertEqual([entries(node, topic) for topic in self.TOPICS], [[]] * len(self.TOPICS))
        self.assertNotRegex(node.log_since_start(), r"ERROR|journalIncomplete")

    def change_topics(self):
        """Changes each log in another way, and returns the values that each remaining topic must have."""
        cluster = self.cluster
        produce(cluster, "appended", [{"value": b"new"}])
        configs = "cleanup.policy=compact,min.cleanable.dirty.ratio=0,segment.ms=1"
        cluster.tool("configs", "--alter", "--topic", "compacted", "--add-config", configs, implementation=KAFKA)

        def is_compacted():
            # An append rolls the segment as soon as the broker has applied the new configs.
            produce(cluster, "compacted", [{"key": "key", "value": b"new"}])
            return not set(VALUES) & set(self.values("compacted"))

        wait_until("the compaction", is_compacted)
        cluster.tool("configs", "--alter", "--topic", "compacted", "--add-config", "cleanup.policy=delete")
        offsets = pathlib.Path(cluster.directory, "offsets.json")
        offsets.write_text(
            json.dumps({"version": 1, "partitions": [{"topic": "trimmed", "partition": 0, "offset": 3}]})
        )
        cluster.tool("delete-records", "--offset-json-file", str(offsets))
        for topic in "recreated", "deleted":
            self.topics("--delete", "--topic", topic)
        cluster.create_topic("recreated")
        produce(cluster, "recreated", [{"value": b"new"}])
        return {
            "unchanged": VALUES,
            "appended": [*VALUES, b"new"],
            "compacted": self.values("compacted"),
            "trimmed": VALUES[3:],
            "recreated": [b"new"],
        }


class RegistrationFeatures(RollbackTest):
    def test_kafka_accepts_registrations_with_a_memory_limit_and_the_mark_of_an_unclean_restart(self):
        prefix = self.create_cgroup(128 << 20)
        self.cluster = cluster = self.own(MixedCluster(brokers=2, controllers=1))
        limited, kafka_broker, controller = cluster.nodes.values()
        limited.prefix = prefix
        cluster.start(MARTLET, KAFKA, MARTLET)
        self.fill("orders")
        limited.kill()
        limited.restart_as(MARTLET)
        cluster.wait_in_sync()
        metadata = b"".join(contents(kafka_broker, "__cluster_metadata-0/*.log").values())
        for feature in b"martlet.unverified", b"martlet.memory.limit":
            self.assertIn(feature, metadata)

        # The Kafka controller replays both features, and then receives a new registration with the memory limit.
        controller.terminate()
        controller.restart_as(KAFKA)
        limited.kill()
        limited.restart_as(MARTLET)
        cluster.wait_in_sync()
        for change, level in ("downgrade", 0), ("upgrade", 1):
            cluster.tool("features", change, "--feature", f"share.version={level}", implementation=KAFKA)
        self.fill("payments")
        self.assertEqual((self.values("orders"), self.values("payments")), (VALUES, VALUES))
        cluster.assert_kafka_read_all_records()

    def create_cgroup(self, limit):
        """Creates a cgroup with a memory limit in bytes, and returns the command prefix that enters the cgroup."""
        is_v1 = os.path.isdir("/sys/fs/cgroup/memory")
        group = pathlib.Path("/sys/fs/cgroup", "memory" if is_v1 else "", f"martlet-interop-{os.getpid()}")
        try:
            group.mkdir()
            self.addCleanup(group.rmdir)
            self.addCleanup(wait_until, "an empty cgroup", lambda: not (group / "cgroup.procs").read_text())
            (group / ("memory.limit_in_bytes" if is_v1 else "memory.max")).write_text(str(limit))
        except OSError as error:
            self.skipTest(f"This test needs root and the cgroup memory controller: {error}")
        return ["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "sh"]
