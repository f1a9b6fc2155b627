"""Replaces a Kafka cluster that has a tiered topic with Martlet, and rolls it back. This test needs Aiven's plug-in."""

import json
import os
import tempfile

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient

import aiven
from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster, progress, wait_until
from support.storage.tiering import (
    TIERED_TOPIC,
    encryption_settings,
    has_only_active_segment,
    new_producer,
    objects_in,
    read_numbers,
    send,
)

PARTITIONS = 3


@aiven.required
class TieredReplacement(InteropTest):
    def test_each_implementation_reads_the_compressed_and_encrypted_segments_that_the_other_has_uploaded(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-bucket-"))
        os.mkdir(bucket := os.path.join(directory, "bucket"))
        settings = {**aiven.broker_settings(bucket, brokers=3), **encryption_settings(directory)}
        self.cluster = cluster = self.own(MixedCluster(**settings)).start(KAFKA)
        cluster.create_topic("orders", PARTITIONS, **TIERED_TOPIC)
        self.start, self.count, self.committed = 0, 0, []
        self.write_and_tier()
        self.assert_every_offset_is_readable()
        for node in cluster.brokers:
            report = json.loads(cluster.tool("migrate", "check", "--json", "--config", node.config, check=False).stdout)
            self.assertEqual([each for each in report["findings"] if each["severity"] == "error"], [])
        self.verify_bucket()

        for implementation in MARTLET, KAFKA:
            for node in cluster.brokers:
                progress(f"Replacing {node} with {implementation}.")
                node.terminate()
                node.restart_as(implementation)
                # Each broker leads one partition, so each broker uploads segments and reads remote segments.
                cluster.wait_in_sync()
                self.delete_first_record()
                self.write_and_tier()
                self.assert_every_offset_is_readable()
            self.verify_bucket()
            if implementation == MARTLET:
                self.disable_and_enable_tiered_storage(os.path.join(bucket, "cluster"))
        send(new_producer(cluster.client), "events", range(30, 60))
        self.wait_until_tiered("events", partitions=1)
        self.assertEqual(read_numbers(cluster.client, "events"), {number: number for number in range(60)})
        cluster.assert_kafka_read_all_records()

    def disable_and_enable_tiered_storage(self, prefix):
        """A Martlet leader writes a withdrawal to the metadata topic, where Kafka must ignore the withdrawal."""
        self.cluster.create_topic("events", remote_storage_enable="true", segment_bytes=1 << 20)
        send(new_producer(self.cluster.client), "events", range(30))
        wait_until("the upload of a segment", lambda: objects_in(prefix, "events", "rsm-manifest"))
        alter = ["configs", "--alter", "--topic", "events", "--add-config"]
        self.cluster.tool(*alter, "remote.storage.enable=false,remote.log.delete.on.disable=true")
        wait_until("the deletion of the withdrawn segment", lambda: not objects_in(prefix, "events"))
        self.cluster.tool(*alter, "remote.storage.enable=true,local.retention.bytes=1")
        self.wait_until_tiered("events", partitions=1)

    def verify_bucket(self):
        verified = self.cluster.tool("verify", "--topic", "orders", "--config", self.cluster.brokers[0].config)
        self.assertEqual(verified.stdout.count(" intact, "), PARTITIONS, verified.stdout)

    def delete_first_record(self):
        """A Martlet leader writes the new log start offset to the metadata topic, where Kafka must ignore it."""
        self.start += 1
        admin = AdminClient(self.cluster.client)
        offsets = [TopicPartition("orders", each, self.start) for each in range(PARTITIONS)]

        def delete():
            deletions = admin.delete_records(offsets, request_timeout=TIMEOUT).values()
            try:
                return [deletion.result().low_watermark for deletion in deletions]
            except KafkaException as exception:
                # librdkafka does not retry DeleteRecords, and a broker may not have applied the last leader election.
                if exception.args[0].code() != KafkaError.NOT_LEADER_FOR_PARTITION:
                    raise
                return None

        self.assertEqual(wait_until("the leaders to delete the record", delete), [self.start] * PARTITIONS)

    def write_and_tier(self):
        """Writes a committed and an aborted transaction, and waits until no broker has a closed segment left."""
        producer = new_producer(self.cluster.client, **{"transactional.id": "orders"})
        producer.init_transactions(TIMEOUT)
        for is_committed in False, True:
            numbers = range(self.count, self.count + 20)
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                send(producer, "orders", numbers, partition)
            (producer.commit_transaction if is_committed else producer.abort_transaction)(TIMEOUT)
            self.count += len(numbers)
            self.committed += numbers if is_committed else []
        self.wait_until_tiered("orders", PARTITIONS)

    def wait_until_tiered(self, topic, partitions):
        for node in self.cluster.brokers:
            wait_until(
                f"{node} to delete its uploaded segments",
                lambda node=node: all(has_only_active_segment(node, topic, each) for each in range(partitions)),
            )

    def assert_every_offset_is_readable(self):
        visible = {"read_uncommitted": range(self.start, self.count), "read_committed": self.committed}
        for partition in range(PARTITIONS):
            for isolation, expected in visible.items():
                numbers = read_numbers(self.cluster.client, "orders", partition, isolation)
                self.assertEqual(list(numbers.values()), list(expected), f"orders-{partition}, {isolation}")
