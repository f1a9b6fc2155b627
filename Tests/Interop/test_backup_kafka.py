"""Backs up Apache Kafka, and starts Apache Kafka on restored directories."""

from confluent_kafka import Consumer, TopicPartition

from backups import LIMIT, BackupTestCase, Bank, read
from cluster import PORT_BASE
from console_data import client_settings, committed, produce
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster


class BackupAndRestore(BackupTestCase, InteropTest):
    def move(self, source_implementation, *target_implementations):
        """Backs a cluster up under load, destroys it, and lets the applications continue on a restored cluster."""
        source = self.own(MixedCluster(1))
        source.start(source_implementation)
        for topic, partitions in (("ledger", Bank.PARTITIONS), ("audit", 1), ("orders", 1)):
            source.create_topic(topic, partitions)
        produce(source, "orders", [{"value": f"order-{number}"} for number in range(5)])
        # Unlike the admin client, a consumer retries its commit while Kafka loads the new `__consumer_offsets`.
        consumer = Consumer(client_settings(source, group_id="billing"))
        consumer.committed([TopicPartition("orders", 0)], LIMIT)
        consumer.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
        consumer.close()
        orders = read(source, "orders")
        bank = Bank(source)
        self.addCleanup(bank.stop)
        bank.start(bank.teller, bank.auditor)
        backup = self.start_backup(source)
        self.until("the load", lambda: bank.audited >= 40)
        time = self.next_point()
        backup.kill()
        bank.stop()
        source.nodes[1].kill()
        self.assertEqual(self.listing()["omissions"], [])

        target = self.own(MixedCluster(len(target_implementations), port_base=PORT_BASE + 10))
        self.restore(target, "--time", time, "--replication-factor", str(len(target_implementations)))
        for node, implementation in zip(target.nodes.values(), target_implementations):
            node.implementation = implementation
        self.start_restored(target)
        target.wait_in_sync()
        self.assertEqual(read(target, "orders"), orders)
        self.assertEqual(committed(target, "billing"), [3])
        arguments = ["--topic", "orders", "--group", "billing", "--max-messages", "2", "--timeout-ms", "60000"]
        consumed = target.tool("console-consumer", *arguments, implementation=KAFKA).stdout
        self.assertEqual([line for line in consumed.splitlines() if line.startswith("order-")], ["order-3", "order-4"])
        self.check_bank_continues(target)
        target.assert_kafka_read_all_records()

    def test_martlet_continues_from_a_backup_of_kafka(self):
        self.move(KAFKA, MARTLET)

    def test_kafka_continues_from_a_backup_of_martlet(self):
        self.move(MARTLET, KAFKA, KAFKA)
