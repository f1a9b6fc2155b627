"""Small requests cost a node bounded memory, and other clients are served meanwhile (docs/design/requests.md)."""

import re
import select
import struct
import unittest

from support.clients.raw_client import RawClient, batch, decode, frame, record, until, zigzag
from support.cluster import Cluster

MEMORY_MAX = 600 << 20
ZSTD, INVALID_REQUEST, POLICY_VIOLATION = 4, 42, 44


def bomb(size):
    """A zstd batch with one record of `size` zero bytes, which is a multiple of 128 KiB."""

    def block(kind, count, data, is_last=False):
        return struct.pack("<I", count << 3 | kind << 1 | is_last)[:3] + data

    head = b"\0\0\0" + zigzag(-1) + zigzag(size)
    head = zigzag(len(head) + size + 1) + head
    return batch(
        b"\x28\xb5\x2f\xfd\x00\x38"
        + block(0, len(head), head)
        + block(1, 1 << 17, b"\0") * (size >> 17)
        + block(0, 1, b"\0", True),
        1,
        ZSTD,
    )


class RequestLimits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, group_initial_rebalance_delay_ms=0, offsets_topic_num_partitions=2)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.node = cls.cluster.nodes[1]

    def setUp(self):
        self.name = self.id().split(".")[-1]
        self.client = self.connect()

    def tearDown(self):
        with open(f"/proc/{self.node.process.pid}/status") as status:
            peak = int(re.search(r"VmHWM:\s+(\d+)", status.read())[1]) << 10
        self.assertLess(peak, MEMORY_MAX)

    def connect(self, **options):
        client = RawClient(self.cluster.port(1), timeout=120, **options)
        self.addCleanup(client.close)
        return client

    def metric(self, name):
        return float(re.search(rf"^{re.escape(name)} (\S+)", self.node.metrics(), re.MULTILINE)[1])

    def reached(self, limit):
        return self.metric(f'martlet_request_limit_reached_total{{limit="{limit}"}}')

    def large_group(self):
        """Creates a stable classic group whose only member has 500 KB of metadata."""
        self.client.call("FindCoordinator", 1, Key=self.name)
        member = until(
            lambda: (
                (
                    response := self.client.call(
                        "JoinGroup",
                        3,
                        GroupId=self.name,
                        SessionTimeoutMs=300000,
                        RebalanceTimeoutMs=60000,
                        ProtocolType="raw",
                        Protocols=[{"Name": "raw", "Metadata": bytes(500_000)}],
                    )
                )["ErrorCode"]
                == 0
                and response
            ),
            "the member has joined",
        )
        synced = self.client.call(
            "SyncGroup", 2, GroupId=self.name, GenerationId=member["GenerationId"], MemberId=member["MemberId"]
        )
        self.assertEqual(synced["ErrorCode"], 0)

    def test_describe_groups_caps_the_entries_for_a_group_id_repeated_5000_times(self):
        self.large_group()
        groups = self.client.call("DescribeGroups", 0, Groups=[self.name] * 5000)["Groups"]
        self.assertEqual([len(group["Members"][0]["MemberMetadata"]) for group in groups], [500_000] * 4)
        self.assertGreater(self.reached("repeated_entries"), 0)

    def test_a_response_above_the_size_limit_closes_the_connection(self):
        self.client.create_topic(self.name)
        until(
            lambda: (
                self.client.call("FindCoordinator", 1, Key=self.name)["ErrorCode"] == 0
                and self.client.call(
                    "OffsetCommit",
                    8,
                    GroupId=self.name,
                    Topics=[{"Name": self.name, "Partitions": [{"CommittedMetadata": "m" * 4000}]}],
                )["Topics"][0]["Partitions"][0]["ErrorCode"]
                == 0
            ),
            "the commit succeeds",
        )
        self.assertIsNone(
            self.client.exchange(
                frame(
                    "OffsetFetch", 6, GroupId=self.name, Topics=[{"Name": self.name, "PartitionIndexes": [0] * 30_000}]
                )
            )
        )
        self.assertEqual(self.reached("response_size"), 1)

    def test_clients_that_never_read_responses_are_disconnected_and_others_are_served(self):
        self.large_group()
        request = frame("DescribeGroups", 0, Groups=[self.name] * 4)
        for _ in range(60):
            self.connect(receive_buffer=4096).send(request * 40)
        until(lambda: self.reached("slow_reader") > 0, "a client is closed")
        self.assertEqual(len(self.client.call("Metadata", 4, Topics=[])["Brokers"]), 1)
        self.assertEqual(len(decode("DescribeGroups", 0, self.client.exchange(request))["Groups"]), 4)
        self.doCleanups()
        until(lambda: self.metric("martlet_response_memory_bytes") == 0, "the memory is released")

    def test_fetches_of_slow_consumers_are_served_from_files_instead_of_memory(self):
        count, data = 300, batch(record(bytes(15_000)), 1)
        self.client.create_topic(self.name, count)
        self.assertEqual(
            {p["ErrorCode"] for p in self.client.produce(self.name, [(n, data) for n in range(count)])}, {0}
        )
        # Each partition is named twice, and is returned once.
        request = frame(
            "Fetch",
            4,
            MaxBytes=50 << 20,
            MinBytes=1,
            Topics=[
                {
                    "Topic": self.name,
                    "Partitions": [{"Partition": n % count, "PartitionMaxBytes": 1 << 20} for n in range(2 * count)],
                }
            ],
        )
        consumers = [self.connect(receive_buffer=4096) for _ in range(60)]
        for consumer in consumers:
            consumer.send(request)
            select.select([consumer.socket], [], [], 60)
        # Copies of all records would take 270 MB.
        used = until(lambda: self.metric("martlet_response_memory_bytes"), "the responses are charged")
        self.assertLess(used, 64 << 20)
        self.assertGreater(self.reached("fetch_copy"), 0)
        partitions = decode("Fetch", 4, consumers[-1].receive())["Responses"][0]["Partitions"]
        self.assertEqual([partition["Records"][16:] for partition in partitions], [data[16:]] * count)

    def test_many_compressed_batches_are_appended_in_order_over_several_event_loop_iterations(self):
        self.client.create_topic(self.name, 2)
        responses = self.client.produce(self.name, [(n % 2, bomb(3 << 20)) for n in range(200)])
        self.assertEqual([response["BaseOffset"] for response in responses], [n // 2 for n in range(200)])
        self.assertGreater(self.reached("append_work"), 0)

    def test_large_batches_are_decompressed_one_at_a_time(self):
        self.client.create_topic(self.name, 4)
        responses = self.client.produce(self.name, [(n, bomb((250 + n * 20) << 20)) for n in (0, 1)])
        self.assertEqual([response["ErrorCode"] == 0 for response in responses], [True, False])
        self.client.produce(self.name, [(n, bomb(200 << 20)) for n in (1, 2, 3)])
        partitions = self.client.call(
            "ListOffsets",
            7,
            ReplicaId=-1,
            Topics=[
                {
                    "Name": self.name,
                    "Partitions": [
                        {"PartitionIndex": n, "Timestamp": time}
                        for n, time in [(0, 0), (1, 1), (2, -3), (3, 0), (3, 0)]
                    ],
                }
            ],
        )["Topics"][0]["Partitions"]
        self.assertEqual(
            [(partition["ErrorCode"], partition["Offset"]) for partition in partitions],
            [(0, 0)] * 3 + [(INVALID_REQUEST, -1)],
        )

    def test_metadata_returns_the_partitions_of_a_topic_at_most_once(self):
        self.client.create_topic(self.name)

        def described(topic_ids):
            topics = [{"Name": self.name, "TopicId": topic_id} for topic_id in topic_ids]
            return [topic for topic in self.client.call("Metadata", 12, Topics=topics)["Topics"] if topic["Partitions"]]

        (topic,) = described([bytes(16)] * 100)
        self.assertEqual(len(described([topic["TopicId"]] * 100)), 1)
        # As in Kafka, topic IDs take precedence over names.
        self.assertEqual(described([n.to_bytes(16, "big") for n in range(100)]), [])

    def test_create_topics_rejects_excessive_partition_counts_before_replica_placement(self):
        topics = [{"Name": f"t{n}", "NumPartitions": 20_000, "ReplicationFactor": 1} for n in range(2000)]
        results = self.client.call(
            "CreateTopics",
            7,
            TimeoutMs=30000,
            ValidateOnly=True,
            Topics=[*topics, {"Name": "small", "NumPartitions": 1, "ReplicationFactor": 1}],
        )["Topics"]
        self.assertEqual([result["ErrorCode"] for result in results], [POLICY_VIOLATION] * 2000 + [0])

    def test_a_fetch_session_limits_the_number_of_unknown_partitions_it_caches(self):
        def session(count):
            return self.client.call(
                "Fetch",
                7,
                SessionEpoch=0,
                Topics=[{"Topic": "absent", "Partitions": [{"Partition": n} for n in range(count)]}],
            )["SessionId"]

        self.assertNotEqual(session(1000), 0)
        self.assertEqual(session(1001), 0)
        self.assertEqual(self.reached("fetch_session"), 1)

    def test_a_request_with_too_many_entries_closes_the_connection(self):
        self.assertIsNone(self.client.exchange(frame("DescribeGroups", 0, Groups=[""] * 100_001)))
        self.assertEqual(self.reached("request_entries"), 1)
