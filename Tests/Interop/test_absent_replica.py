"""Tests that a Martlet replica applies the removals that a Kafka leader made while the replica was down."""

import json
import pathlib

from confluent_kafka import Producer

from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster, wait_until
from support.cluster_state import read_partition
from support.console.console_data import produce

SETTINGS = {
    "log.cleaner.backoff.ms": 200,
    "min.insync.replicas": 1,
    "transaction.state.log.min.isr": 1,
    # Compaction keeps the last marker of each producer until that producer has expired.
    "producer.id.expiration.ms": 5_000,
    "producer.id.expiration.check.interval.ms": 500,
}
COMPACTED = "cleanup.policy=compact", "delete.retention.ms=500", "segment.ms=500", "min.cleanable.dirty.ratio=0.01"
EXPECTED = {"compacted": [b"kept", b"committed"], "trimmed": [b"3", b"4"]}


class AbsentReplica(InteropTest):
    def test_consumers_see_the_same_records_on_the_kafka_leader_and_on_a_returning_martlet_replica(self):
        self.cluster = cluster = self.own(MixedCluster(brokers=2, controllers=1, **SETTINGS))
        cluster.start(KAFKA, MARTLET, MARTLET)
        kafka, absent, _ = cluster.nodes.values()
        for topic, configs in ("compacted", COMPACTED), ("trimmed", ()):
            options = [f"--config={config}" for config in configs]
            cluster.tool("topics", "--create", "--topic", topic, "--replica-assignment", "2:1", *options)
        produce(cluster, "compacted", [{"key": name, "value": name} for name in ("deleted", "kept")])
        produce(cluster, "trimmed", [{"value": str(number)} for number in range(5)])
        aborting, committing = self.begin_transaction("aborted"), self.begin_transaction("committed")
        cluster.wait_in_sync()

        absent.kill()
        aborting.abort_transaction(TIMEOUT)
        committing.commit_transaction(TIMEOUT)
        self.remove_records(kafka)
        self.assertEqual(self.values(), EXPECTED)

        absent.restart_as(MARTLET)
        cluster.wait_in_sync()
        self.assertEqual(self.values(), EXPECTED)
        # A Kafka leader may have lost segments without noticing, so the follower keeps the log that it has replaced.
        set_aside = "recordsSetAside partition=compacted-0 reason=log-reset"
        wait_until("the rebuild", lambda: set_aside in absent.log_since_start())

        # The gaps in Kafka's own log are valid, so its successor must not report them as missing records.
        kafka.terminate()
        kafka.restart_as(MARTLET)
        cluster.wait_in_sync()
        absent.terminate()
        self.assertEqual(self.values(), EXPECTED)
        self.assertNotIn("ERROR", kafka.log_since_start())

    def begin_transaction(self, name):
        producer = Producer({**self.cluster.client, "transactional.id": name, "transaction.timeout.ms": 600_000})
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        producer.produce("compacted", key=name, value=name)
        self.assertEqual(producer.flush(TIMEOUT), 0)
        return producer

    def remove_records(self, leader):
        """Deletes a key and three records, and waits until the tombstone and the aborted record are gone."""
        produce(self.cluster, "compacted", [{"key": "deleted", "value": None}])
        offsets = pathlib.Path(self.cluster.directory, "offsets.json")
        offsets.write_text(
            json.dumps({"version": 1, "partitions": [{"topic": "trimmed", "partition": 0, "offset": 3}]})
        )
        self.cluster.tool("delete-records", "--offset-json-file", str(offsets))

        def is_compacted():
            # An append rolls the segment, and makes the log dirty enough for another compaction.
            produce(self.cluster, "compacted", [{"key": "filler", "value": "filler"}])
            messages = read_partition(self.cluster.client, "compacted", 0, "read_uncommitted")
            return not {b"deleted", b"aborted"} & {message.key() for message in messages}

        wait_until(f"the compaction on {leader}", is_compacted)

    def values(self):
        return {
            topic: [m.value() for m in read_partition(self.cluster.client, topic, 0) if m.key() != b"filler"]
            for topic in EXPECTED
        }
