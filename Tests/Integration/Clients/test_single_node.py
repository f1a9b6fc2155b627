"""Behaviour of a single node that clients and their test suites rely on, as Apache Kafka shows it."""

import os
import time
import unittest

from confluent_kafka import Producer, ShareConsumer

from support.clients.raw_client import RawClient, batch, decode, frame
from support.cluster import Cluster, run

NONE, UNKNOWN_TOPIC, INVALID_REQUEST, SESSION_NOT_FOUND = 0, 3, 42, 70
BROKER, SET = 4, 0
# A record with the offset delta 0, no key and the value "v".
RECORD = b"\x0e\0\0\0\x01\x02v\0"


class SingleNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            1,
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
            share_coordinator_state_topic_num_partitions=2,
            offsets_topic_num_partitions=2,
            num_event_loops=3,
        )
        cls.addClassCleanup(cls.cluster.stop)
        node = cls.cluster.nodes[1]
        node.write_config(log_dirs=",".join(os.path.join(node.directory, name) for name in ("data", "other")))
        cls.cluster.start()

    def setUp(self):
        self.topic = self.id().split(".")[-1]
        self.connection = self.connect()

    def connect(self):
        connection = RawClient(self.cluster.bootstrap)
        self.addCleanup(connection.close)
        return connection

    def eventually(self, condition, limit=60):
        deadline = time.monotonic() + limit
        while not (found := condition()):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        return found

    def create(self, partitions=1):
        self.cluster.create_topic(self.topic, partitions)
        self.eventually(lambda: all(self.latest(number) == 0 for number in range(partitions)))

    def produce(self, partition=0, count=1):
        """Writes with acks=1 and returns the offset after the batch."""

        def attempt():
            response = self.connection.call(
                "Produce",
                9,
                Acks=1,
                TimeoutMs=30_000,
                TopicData=[
                    {
                        "Name": self.topic,
                        "PartitionData": [{"Index": partition, "Records": batch(RECORD * count, count)}],
                    }
                ],
            )
            result = response["Responses"][0]["PartitionResponses"][0]
            # On a busy machine the broker's lease can lapse, which is NOT_LEADER_OR_FOLLOWER.
            self.assertIn(result["ErrorCode"], (NONE, 6))
            return result["ErrorCode"] == NONE and result["BaseOffset"] + count

        return self.eventually(attempt)

    def latest(self, partition=0, connection=None):
        response = (connection or self.connection).call(
            "ListOffsets",
            7,
            ReplicaId=-1,
            Topics=[{"Name": self.topic, "Partitions": [{"PartitionIndex": partition, "Timestamp": -1}]}],
        )
        return response["Topics"][0]["Partitions"][0]["Offset"]

    def fetch(self, connection, offsets, session=0, epoch=-1, wait=0):
        partitions = [
            {"Partition": number, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20}
            for number, offset in offsets.items()
        ]
        return connection.call(
            "Fetch",
            12,
            MaxWaitMs=wait,
            MinBytes=1,
            SessionId=session,
            SessionEpoch=epoch,
            Topics=[{"Topic": self.topic, "Partitions": partitions}] if partitions else [],
        )

    def test_librdkafka_share_consumer_receives_records(self):
        self.create()
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            "workers",
            "--add-config",
            "share.auto.offset.reset=earliest",
        )
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        values = [b"one", b"two", b"three"]
        for value in values:
            producer.produce(self.topic, value)
        self.assertEqual(producer.flush(30), 0)
        consumer = ShareConsumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "workers"})
        self.addCleanup(consumer.close)
        consumer.subscribe([self.topic])
        received = []
        self.eventually(lambda: received.extend(m.value() for m in consumer.poll(0.5) or ()) or len(received) >= 3)
        self.assertEqual(received, values)

    def test_a_record_acknowledged_with_acks_1_is_visible_to_subsequent_reads(self):
        self.create(3)
        readers = [self.connect() for _ in range(3)]
        for turn in range(12):
            partition, reader = turn % 3, readers[turn // 4]
            end = self.produce(partition)
            self.assertEqual(self.latest(partition, reader), end)
            after = self.produce(partition)
            fetched = self.fetch(reader, {partition: end - 1})["Responses"][0]["Partitions"][0]
            self.assertEqual(fetched["HighWatermark"], after)
            self.assertEqual(len(fetched["Records"]), (after - end + 1) * len(batch(RECORD, 1)))
            end = self.produce(partition)
            deleted = reader.call(
                "DeleteRecords",
                2,
                TimeoutMs=30_000,
                Topics=[{"Name": self.topic, "Partitions": [{"PartitionIndex": partition, "Offset": end}]}],
            )
            result = deleted["Topics"][0]["Partitions"][0]
            self.assertEqual((result["ErrorCode"], result["LowWatermark"]), (NONE, end))

    def test_a_fetch_session_is_continued_and_closed_from_any_connection(self):
        self.create(3)
        connections = [self.connect() for _ in range(6)]
        for opener, closer in zip(connections[:3], connections[1:]):
            session = self.fetch(opener, {n: self.latest(n) for n in range(3)}, epoch=0)["SessionId"]
            self.assertGreater(session, 0)
            changed_offsets = {}
            for epoch, connection in enumerate(connections, 1):
                end = self.produce(epoch % 3)
                response = self.fetch(connection, changed_offsets, session, epoch, wait=8000)
                self.assertEqual((response["ErrorCode"], response["SessionId"]), (NONE, session))
                self.assertEqual(
                    [
                        (part["PartitionIndex"], part["HighWatermark"])
                        for part in response["Responses"][0]["Partitions"]
                    ],
                    [(epoch % 3, end)],
                )
                changed_offsets = {epoch % 3: end}
            self.assertEqual(self.fetch(closer, {}, session, -1)["ErrorCode"], NONE)
            self.eventually(lambda: self.fetch(opener, {}, session, 99)["ErrorCode"] == SESSION_NOT_FOUND)

    def test_waiting_fetch_completes_early_on_a_new_request_even_if_its_session_began_on_another_connection(self):
        self.create()
        session = self.fetch(self.connection, {0: 0}, epoch=0)["SessionId"]
        for epoch in range(1, 4):
            connection = self.connect()
            fetch = frame(
                "Fetch",
                7,
                correlation_id=1,
                MaxWaitMs=600_000,
                MinBytes=1,
                MaxBytes=1 << 20,
                SessionId=session,
                SessionEpoch=epoch,
            )
            response = decode("Fetch", 7, connection.exchange(fetch + frame("ApiVersions", 0)), correlation_id=1)
            self.assertEqual(
                (response["ThrottleTimeMs"], response["ErrorCode"], response["SessionId"]), (0, NONE, session)
            )

    def test_a_batch_whose_offset_deltas_are_all_0_is_stored_with_consecutive_offsets(self):
        self.create()
        self.assertEqual(self.produce(count=3), 3)
        stored = self.fetch(self.connection, {0: 0})["Responses"][0]["Partitions"][0]["Records"]
        self.assertEqual(list(stored[61 + 3 :: len(RECORD)]), [0, 2, 4], "the deltas 0, 1, 2 as varints")

    def test_metadata_request_that_auto_creates_a_topic_returns_unknown_topic(self):
        def error(creates):
            response = self.connection.call(
                "Metadata", 12, Topics=[{"Name": self.topic}], AllowAutoTopicCreation=creates
            )
            return response["Topics"][0]["ErrorCode"]

        self.assertEqual(error(True), UNKNOWN_TOPIC)
        self.eventually(lambda: error(True) == NONE)

    def test_broker_configs_are_altered_and_described_as_in_kafka(self):
        def alter(name, value):
            return self.connection.call(
                "IncrementalAlterConfigs",
                1,
                Resources=[
                    {
                        "ResourceType": BROKER,
                        "ResourceName": "1",
                        "Configs": [{"Name": name, "ConfigOperation": SET, "Value": value}],
                    }
                ],
            )["Responses"][0]["ErrorCode"]

        def described():
            response = self.connection.call(
                "DescribeConfigs",
                4,
                IncludeSynonyms=True,
                Resources=[{"ResourceType": BROKER, "ResourceName": "1", "ConfigurationKeys": []}],
            )
            return {entry["Name"]: entry for entry in response["Results"][0]["Configs"]}

        self.assertEqual(alter("log.retention.ms", "soon"), INVALID_REQUEST)
        self.assertEqual(alter("plugin.secret", "s3cret"), NONE)
        entry = self.eventually(lambda: described().get("plugin.secret"))
        self.assertEqual((entry["IsSensitive"], entry["ConfigSource"], entry["ConfigType"]), (True, 2, 0))
        self.assertNotIn("s3cret", str(entry))
        self.assertEqual(described()["broker.id"]["Value"], "1")

    def test_a_dynamic_connection_limit_applies_to_new_connections(self):
        def limit(count):
            self.connection.call(
                "IncrementalAlterConfigs",
                1,
                Resources=[
                    {
                        "ResourceType": BROKER,
                        "ResourceName": "",
                        "Configs": [
                            {
                                "Name": "max.connections.per.ip.overrides",
                                "ConfigOperation": SET,
                                "Value": f"127.0.0.9:{count}",
                            }
                        ],
                    }
                ],
            )

        def is_accepted():
            connection = RawClient(self.cluster.bootstrap, source="127.0.0.9")
            try:
                return bool(connection.versions())
            except (AssertionError, OSError):
                return False
            finally:
                connection.close()

        self.assertTrue(is_accepted())
        limit(0)
        self.eventually(lambda: not is_accepted())
        limit(100)
        self.eventually(is_accepted)

    def test_a_new_replica_is_created_in_the_log_directory_that_was_requested_in_advance(self):
        path = os.path.join(self.cluster.nodes[1].directory, "other")
        self.connection.call(
            "AlterReplicaLogDirs",
            2,
            Dirs=[{"Path": path, "Topics": [{"Name": self.topic, "Partitions": list(range(6))}]}],
        )
        self.create(6)
        response = self.connection.call(
            "DescribeLogDirs", 2, Topics=[{"Topic": self.topic, "Partitions": list(range(6))}]
        )
        counts = {
            result["LogDir"]: sum(len(topic["Partitions"]) for topic in result["Topics"])
            for result in response["Results"]
        }
        self.assertEqual(counts[path], 6)
