"""Tests the batches and the leader epochs of a compacted log whose leader has changed several times."""

import json
import os
import struct
import unittest

from confluent_kafka import Producer

from support.clients.raw_client import RawClient, until
from support.cluster import Cluster, run


class CompactedEpochs(unittest.TestCase):
    def call(self, node, api, version, **fields):
        with RawClient(node.port) as client:
            return client.call(api, version, **fields)

    def produce(self, key):
        """Writes one batch without a producer ID, so that compaction can remove the whole batch."""
        producer, errors = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0}), []
        producer.produce("table", b"value", key, partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(90)
        self.assertEqual(errors, [None])

    def consumed_batches(self, node):
        """Returns the base offset and the record count of each batch that a consumer receives."""
        found, offset = [], 0
        while True:
            topic = {
                "Topic": "table",
                "Partitions": [{"Partition": 0, "FetchOffset": offset, "PartitionMaxBytes": 9999}],
            }
            (result,) = self.call(node, "Fetch", 12, Topics=[topic])["Responses"][0]["Partitions"]
            records = result["Records"]
            if not records:
                return found
            while records:
                base, size, last_delta, count = struct.unpack_from(">qi11xi30xi", records)
                found.append((base, count))
                offset, records = base + last_delta + 1, records[12 + size :]

    def epoch_starts(self, node, epochs):
        """Returns the end offset of each epoch, which is the start offset of the next epoch."""
        starts = []
        for epoch in epochs:
            topic = {"Topic": "table", "Partitions": [{"Partition": 0, "LeaderEpoch": epoch}]}
            response = self.call(node, "OffsetForLeaderEpoch", 4, ReplicaId=-1, Topics=[topic])
            starts.append(response["Topics"][0]["Partitions"][0]["EndOffset"])
        return starts

    def reassign(self, broker):
        path = os.path.join(self.cluster.directory, "plan.json")
        with open(path, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "table", "partition": 0, "replicas": [broker]}]}, file)
        bootstrap = self.cluster.bootstrap
        run("reassign-partitions", "--bootstrap-server", bootstrap, "--execute", "--reassignment-json-file", path)
        until(lambda: self.cluster.leader("table", 0) == broker, "the new replica leads")
        return self.cluster.nodes[broker]

    def test_compaction_leaves_no_empty_batch_and_a_new_replica_learns_the_epoch_starts(self):
        self.cluster = Cluster(2, log_cleaner_backoff_ms=20, log_flush_offset_checkpoint_interval_ms=100)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        self.cluster.create_topic("table", 1, 1)
        node = self.cluster.nodes[self.cluster.leader("table", 0)]
        self.produce(b"name")
        for _ in range(3):
            node = self.reassign(3 - node.number)
            self.produce(b"price")
        epochs = range(12)
        starts = [start for start in self.epoch_starts(node, epochs) if 0 < start < 4]
        self.assertEqual(sorted(set(starts)), [1, 2, 3])
        configs = "cleanup.policy=compact,max.compaction.lag.ms=1,min.cleanable.dirty.ratio=0"
        bootstrap = self.cluster.bootstrap
        run("configs", "--bootstrap-server", bootstrap, "--alter", "--topic", "table", "--add-config", configs)
        self.produce(b"other")
        self.produce(b"last")
        until(lambda: (2, 1) not in self.consumed_batches(node), "the log is compacted")
        self.assertEqual(self.consumed_batches(node), [(0, 1), (3, 1), (4, 1), (5, 1)])
        node = self.reassign(3 - node.number)
        until(lambda: self.epoch_starts(node, epochs[: len(starts)]) == starts, "the new leader has the same epochs")
