"""Mirrors Apache Kafka, and lets Apache Kafka take over the destination's directories after a failover."""

from confluent_kafka import KafkaError

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster
from support.cluster import PORT_BASE
from support.storage.backups import Bank, read
from support.storage.mirrors import MirrorTestCase, raw_batches, write


class KafkaMirror(MirrorTestCase, InteropTest):
    def test_an_exactly_once_application_moves_from_kafka_to_martlet_and_to_kafka(self):
        source, destination = self.own(MixedCluster(1)), self.own(MixedCluster(1, port_base=PORT_BASE + 10))
        source.start(KAFKA)
        destination.start(MARTLET)
        for topic, partitions in (("ledger", Bank.PARTITIONS), ("audit", 1), ("moving", 1)):
            source.create_topic(topic, partitions)
        mirror = self.start_mirror(source, destination, ".*")

        # The fence of a switch rejects the smallest batch, but lets an open transaction end.
        switch, producer = self.hold_switch(mirror, source, "moving")
        self.until(
            "the fence",
            lambda: (error := write(source, "moving", [""])) and error.code() == KafkaError.MSG_SIZE_TOO_LARGE,
        )
        producer.commit_transaction()
        self.assertIn("Point the clients at this cluster now", switch.communicate()[0])
        self.assertEqual(raw_batches(destination.nodes[1], "moving"), raw_batches(source.nodes[1], "moving"))
        self.assertEqual([record[2] for record in read(destination, "moving")[:2]], [b"first", b"last"])

        # The auditor does not recover if it starts while Kafka is loading the new `__consumer_offsets` topic.
        lookup = ["consumer-groups", "--describe", "--group", "auditor"]
        self.until("the group coordinator", lambda: "does not exist" in str(source.tool(*lookup, check=False)))
        bank = Bank(source)
        self.addCleanup(bank.stop)
        bank.start(bank.teller, bank.auditor)
        self.until("a cut", lambda: (mirror.cut("audit") or [0])[0] >= 60)
        self.assertTrue(mirror.describe()["exactlyOnce"])
        source.nodes[1].kill()
        bank.stop()
        for partition in range(Bank.PARTITIONS):
            copied, original = (raw_batches(each.nodes[1], "ledger", partition) for each in (destination, source))
            self.assertEqual(copied, {offset: batch for offset, batch in original.items() if offset <= max(copied)})
        mirror.tool("--stop", "--topics", "ledger,audit")
        destination.nodes[1].terminate()
        destination.nodes[1].restart_as(KAFKA)
        self.check_bank_continues(destination)
        destination.assert_kafka_read_all_records()
