"""Tests that Apache Kafka refuses the directories of a killed Martlet node until `storage replay-journal` has run.

Kafka must then have the same records, leader epochs, producer state and transaction indexes as Martlet had.
"""

import pathlib

from confluent_kafka import Producer

from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster, wait_until
from support.clients.raw_client import RawClient
from support.storage.set_aside import GUARD

TOPIC = "orders"
READ_COMMITTED = 1


class GuardedRollback(InteropTest):
    def test_kafka_refuses_a_killed_node_and_has_its_whole_state_after_the_command(self):
        # Martlet writes no checkpoint during the test, so only the command can complete the files.
        settings = {"log.flush.offset.checkpoint.interval.ms": 3_600_000}
        self.cluster = cluster = self.own(MixedCluster(1, **settings)).start(MARTLET)
        self.node = node = cluster.nodes[1]
        cluster.create_topic(TOPIC, segment_bytes=1 << 20)
        self.write_transactions("first")
        # The second leader epoch starts in the middle of a segment, and that segment is then rolled.
        node.terminate()
        node.restart_as(MARTLET)
        self.write_transactions("second")
        self.write_transactions("third")
        # The coordinator writes the transaction markers after it has responded.
        wait_until("the last marker", lambda: self.fetch()["LastStableOffset"] == 12)
        expected = self.state()
        self.assertEqual([len(expected[key]) for key in ("epochs", "producers", "aborted")], [2, 3, 3])
        node.kill()

        files = self.files()
        node.implementation, node.replays_journal = KAFKA, False
        node.start()
        self.assertNotEqual(node.process.wait(TIMEOUT), 0)
        self.assertIn(GUARD, node.log_since_start())
        self.assertEqual(self.files(), files)

        node.replays_journal = True
        for implementation in KAFKA, MARTLET:
            node.restart_as(implementation)
            wait_until("the high watermark", lambda: self.fetch()["LastStableOffset"] == 12)
            self.assertEqual(self.state(), expected, implementation)
            node.kill()
        cluster.assert_kafka_read_all_records(ignoring="Error starting LogManager")

    def write_transactions(self, name):
        """Commits one record and aborts one record. Three calls fill more than one segment."""
        producer = Producer({**self.cluster.client, "transactional.id": name})
        producer.init_transactions(TIMEOUT)
        for end in producer.commit_transaction, producer.abort_transaction:
            producer.begin_transaction()
            producer.produce(TOPIC, name.encode().ljust(200_000), partition=0)
            self.assertEqual(producer.flush(TIMEOUT), 0)
            end(TIMEOUT)

    def files(self):
        return {path.name: path.read_bytes() for path in pathlib.Path(self.node.log_dirs[0], f"{TOPIC}-0").iterdir()}

    def call(self, api, version, **fields):
        with RawClient(self.node.port, timeout=TIMEOUT) as client:
            return client.call(api, version, **fields)

    def fetch(self, offset=0):
        partition = {"Partition": 0, "FetchOffset": offset, "PartitionMaxBytes": 1 << 22}
        topics = [{"Topic": TOPIC, "Partitions": [partition]}]
        response = self.call("Fetch", 11, ReplicaId=-1, MaxBytes=1 << 22, IsolationLevel=READ_COMMITTED, Topics=topics)
        return response["Responses"][0]["Partitions"][0]

    def end_of_epoch(self, epoch):
        topics = [{"Topic": TOPIC, "Partitions": [{"Partition": 0, "CurrentLeaderEpoch": -1, "LeaderEpoch": epoch}]}]
        (result,) = self.call("OffsetForLeaderEpoch", 3, ReplicaId=-1, Topics=topics)["Topics"][0]["Partitions"]
        return result["EndOffset"]

    def state(self):
        """Returns the partition's batches, and the state that the broker derives from them."""
        batches, aborted, offset = {}, set(), 0
        while offset < 12:
            response = self.fetch(offset)
            aborted |= {(entry["ProducerId"], entry["FirstOffset"]) for entry in response["AbortedTransactions"] or []}
            records = bytes(response["Records"])
            self.assertTrue(records, response)
            while records:
                size = 12 + int.from_bytes(records[8:12])
                # Each batch has one record. The first bytes of a batch include its leader epoch and its CRC.
                batches[offset], records, offset = records[:61], records[size:], offset + 1
        epochs = {int.from_bytes(header[12:16]) for header in batches.values()}
        topics = [{"Name": TOPIC, "PartitionIndexes": [0]}]
        producers = self.call("DescribeProducers", 0, Topics=topics)["Topics"][0]["Partitions"][0]["ActiveProducers"]
        return {
            "batches": batches,
            "aborted": aborted,
            "epochs": {epoch: self.end_of_epoch(epoch) for epoch in epochs},
            "producers": sorted(producers, key=lambda producer: producer["ProducerId"]),
        }
