"""Tests `transactions forceTerminateTransaction` on an open transaction (KIP-939)."""

import unittest

from confluent_kafka import KafkaError, KafkaException, Producer

from support.clients.raw_client import RawClient, until
from support.cluster import Cluster, run

TIMEOUT = 60
SETTINGS = {
    "offsets_topic_num_partitions": 1,
    "transaction_state_log_num_partitions": 1,
    "transaction_state_log_replication_factor": 1,
    "transaction_state_log_min_isr": 1,
}


class ForcedTermination(unittest.TestCase):
    def test_forced_termination_aborts_the_open_transaction_and_fences_its_producer(self):
        cluster = self.enterContext(Cluster(1, **SETTINGS)).start(TIMEOUT)
        cluster.create_topic("orders")
        server = "--bootstrap-server", cluster.bootstrap
        # The transaction cannot time out during the test.
        settings = {"transactional.id": "stuck", "transaction.timeout.ms": 900_000, "log_level": 0}
        producer = Producer({"bootstrap.servers": cluster.bootstrap, **settings})
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        producer.produce("orders", b"aborted")
        self.assertEqual(producer.flush(TIMEOUT), 0)
        run("console-producer", *server, "--topic", "orders", input="visible\n")
        client = self.enterContext(RawClient(cluster.port(1), timeout=TIMEOUT))

        def last_stable_offset():
            topics = [{"Name": "orders", "Partitions": [{"PartitionIndex": 0, "Timestamp": -1}]}]
            response = client.call("ListOffsets", 5, ReplicaId=-1, IsolationLevel=1, Topics=topics)
            return response["Topics"][0]["Partitions"][0]["Offset"]

        self.assertEqual(last_stable_offset(), 0)
        run("transactions", *server, "forceTerminateTransaction", "--transactionalId", "stuck")
        until(lambda: last_stable_offset() == 3, "the last stable offset passes both records and the marker")

        options = "--from-beginning", "--isolation-level", "read_committed", "--max-messages", "1"
        self.assertEqual(run("console-consumer", *server, "--topic", "orders", *options).stdout, "visible\n")
        with self.assertRaises(KafkaException) as raised:
            producer.commit_transaction(TIMEOUT)
        self.assertEqual(raised.exception.args[0].code(), KafkaError._FENCED)
