"""Tests the results of the requests for which a broker reuses earlier reads and lookups."""

import itertools
import random
import unittest

from kafka.record.util import calc_crc32c

from support.clients.raw_client import RawClient, record, until
from support.cluster import Cluster
from support.differential import batches

TOPIC, BROKER = 2, 4
SOURCE_TOPIC, SOURCE_DYNAMIC_BROKER, SOURCE_DEFAULT = 1, 2, 5
LEADER_NOT_AVAILABLE, INVALID_REQUEST, UNKNOWN_TOPIC_OR_PARTITION = 5, 42, 3
# Each batch has an index entry, so each index has several blocks of 512 entries.
BATCHES = 2_200


def batch(timestamp):
    body = batches.HEADER.pack(0, 0, timestamp, timestamp, -1, -1, -1, 1) + record(b"x" * 100)
    return batches.PREFIX.pack(0, batches.PREFIX.size - batches.LENGTH_END + len(body), -1, 2, calc_crc32c(body)) + body


class OneBroker(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, log_flush_before_ack="false", log_retention_ms=-1))
        cls.cluster.start(timeout=120)
        cls.client = cls.enterClassContext(RawClient(cls.cluster.port(1), timeout=60))
        cls.client.create_topic("indexed", index_interval_bytes="1")
        for offset in range(BATCHES):
            cls.client.produce("indexed", [(0, batch(1_000 + 10 * offset))])
        edges = [block * 512 + distance for block in range(1, 5) for distance in range(-2, 4)]
        cls.offsets = [0, 1, BATCHES - 1, *edges, *random.Random(1).sample(range(BATCHES), 170)]
        random.Random(2).shuffle(cls.offsets)

    def reads_per_call(self, call):
        """Calls `call` for each offset, and returns the mean number of the broker's read system calls."""

        def count():
            with open(f"/proc/{self.cluster.nodes[1].process.pid}/io") as file:
                return next(int(line.split()[1]) for line in file if line.startswith("syscr"))

        before = count()
        for offset in self.offsets:
            call(offset)
        return (count() - before) / len(self.offsets)

    def list_offsets(self, *topics):
        entries = [
            {"Name": name, "Partitions": [{"PartitionIndex": index, "Timestamp": time} for index, time in partitions]}
            for name, partitions in topics
        ]
        response = self.client.call("ListOffsets", 7, ReplicaId=-1, Topics=entries)
        return [
            (
                topic["Name"],
                [(each["PartitionIndex"], each["ErrorCode"], each["Offset"]) for each in topic["Partitions"]],
            )
            for topic in response["Topics"]
        ]

    def test_a_small_fetch_at_a_random_offset_returns_that_offset_with_few_reads(self):
        def fetch(offset):
            topics = [{"Topic": "indexed", "Partitions": [{"FetchOffset": offset, "PartitionMaxBytes": 600}]}]
            data = self.client.call("Fetch", 11, Topics=topics)["Responses"][0]["Partitions"][0]["Records"]
            found = [each["BaseOffset"] for each in batches.decode(data)]
            self.assertEqual(found, list(range(offset, min(offset + 3, BATCHES))))

        # A fetch reads one block of the index, the batch headers and the records.
        self.assertLess(self.reads_per_call(fetch), 4)

    def test_a_lookup_by_timestamp_returns_the_first_later_record_with_few_reads(self):
        def look_up(offset):
            timestamp = 1_000 + 10 * offset - offset % 2 * 5
            self.assertEqual(self.list_offsets(("indexed", [(0, timestamp)])), [("indexed", [(0, 0, offset)])])

        # A lookup reads one block of each index, and the batches.
        self.assertLess(self.reads_per_call(look_up), 4)

    def test_list_offsets_rejects_only_a_repeated_partition_and_omits_a_topic_without_partitions(self):
        self.client.create_topic("wide", partitions=4)
        found = self.list_offsets(("wide", [(3, -1), (9, -1), (0, -1)]), ("absent", []), ("indexed", [(0, -1)]))
        wide = [(3, 0, 0), (9, UNKNOWN_TOPIC_OR_PARTITION, -1), (0, 0, 0)]
        self.assertEqual(found, [("wide", wide), ("indexed", [(0, 0, BATCHES)])])
        repeated = [("wide", [(1, INVALID_REQUEST, -1), (2, 0, 0)])]
        self.assertEqual(self.list_offsets(("wide", [(1, -1), (2, -1), (1, -1)])), repeated)
        self.assertEqual(self.list_offsets(("wide", [(1, -1), (2, -1)]), ("wide", [(1, -1)])), repeated)

    def config(self, kind, resource, name, synonyms=False):
        """Returns the value of a config, its source and its number of synonyms."""
        resources = [{"ResourceType": kind, "ResourceName": resource, "ConfigurationKeys": None}]
        (result,) = self.client.call("DescribeConfigs", 4, Resources=resources, IncludeSynonyms=synonyms)["Results"]
        (entry,) = (each for each in result["Configs"] if each["Name"] == name)
        return entry["Value"], entry["ConfigSource"], len(entry["Synonyms"])

    def test_described_configs_follow_overrides_the_request_format_and_a_change_of_the_broker(self):
        self.client.create_topic("limited", retention_bytes="7000000")
        self.assertEqual(self.config(TOPIC, "limited", "retention.bytes"), ("7000000", SOURCE_TOPIC, 0))
        self.assertEqual(self.config(TOPIC, "indexed", "retention.bytes"), ("-1", SOURCE_DEFAULT, 0))
        self.assertEqual(self.config(TOPIC, "indexed", "retention.bytes", synonyms=True), ("-1", SOURCE_DEFAULT, 1))
        self.assertEqual(self.config(BROKER, "1", "log.retention.bytes"), ("-1", SOURCE_DEFAULT, 0))
        change = {"Name": "log.retention.bytes", "Value": "9000000"}
        resources = [{"ResourceType": BROKER, "ResourceName": "1", "Configs": [change]}]
        self.client.call("IncrementalAlterConfigs", 1, Resources=resources)
        changed = ("9000000", SOURCE_DYNAMIC_BROKER, 0)
        until(lambda: self.config(BROKER, "1", "log.retention.bytes") == changed, "the broker's config changes", 20)
        self.assertEqual(self.config(TOPIC, "indexed", "retention.bytes"), changed)
        self.assertEqual(self.config(TOPIC, "limited", "retention.bytes"), ("7000000", SOURCE_TOPIC, 0))


class ThreeBrokers(unittest.TestCase):
    def test_each_partition_is_described_with_its_own_replicas_leader_and_offline_replicas(self):
        cluster = self.enterContext(Cluster(3)).start(timeout=120)
        client = self.enterContext(RawClient(cluster.port(1), timeout=60))
        lists = {f"copies-{size}": [*map(list, itertools.permutations((1, 2, 3), size))] * 2 for size in (1, 2, 3)}
        for name, replicas in lists.items():
            assignments = [{"PartitionIndex": index, "BrokerIds": ids} for index, ids in enumerate(replicas)]
            topic = {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments}
            self.assertEqual(client.call("CreateTopics", 7, Topics=[topic])["Topics"][0]["ErrorCode"], 0)

        def described(api, version):
            topics = client.call(api, version, Topics=[{"Name": name} for name in lists])["Topics"]
            return [
                (each["ReplicaNodes"], each["LeaderId"], each["OfflineReplicas"], each["ErrorCode"])
                for topic in topics
                for each in topic["Partitions"]
            ]

        def expected(replicas, stopped):
            leader = next((id for id in replicas if id not in stopped), -1)
            offline = [id for id in replicas if id in stopped]
            return replicas, leader, offline, LEADER_NOT_AVAILABLE if leader < 0 else 0

        for stopped in [], [3]:
            for number in stopped:
                cluster.nodes[number].terminate()
            wanted = [expected(replicas, stopped) for topic in lists.values() for replicas in topic]
            until(lambda: described("Metadata", 12) == wanted, f"Metadata shows {stopped} as stopped")
            self.assertEqual(described("DescribeTopicPartitions", 0), wanted)
