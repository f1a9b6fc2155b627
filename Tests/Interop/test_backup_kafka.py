"""Backs up Apache Kafka, starts Apache Kafka on restored directories, and lets Java applications continue."""

import collections
import itertools
import os
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import distribution
from kafka3 import needs_kafka3
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster
from support.cluster import PORT_BASE
from support.console.console_data import client_settings, committed, produce
from support.storage.backups import LIMIT, BackupTestCase, Bank, read
from support.storage.object_store import needs_seaweedfs
from zookeeper_cluster import ZooKeeperCluster


def is_coordinator_ready(consumer):
    """Returns False while Kafka is still loading the new `__consumer_offsets` topic."""
    try:
        consumer.committed([TopicPartition("orders", 0)], LIMIT)
    except KafkaException as error:
        if error.args[0].code() not in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_LOAD_IN_PROGRESS):
            raise
        return False
    return True


class BackupAndRestore(BackupTestCase, InteropTest):
    def move(self, source, *target_implementations, **target_settings):
        """Backs a cluster up under load, destroys it, and lets the applications continue on a restored cluster."""
        for topic, partitions in (("ledger", Bank.PARTITIONS), ("audit", 1), ("orders", 1)):
            source.create_topic(topic, partitions)
        produce(source, "orders", [{"value": f"order-{number}"} for number in range(5)])
        consumer = Consumer(client_settings(source, group_id="billing"))
        self.until("the group coordinator", lambda: is_coordinator_ready(consumer))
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

        target = self.own(MixedCluster(len(target_implementations), port_base=PORT_BASE + 10, **target_settings))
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
        # A Kafka broker may begin to load a coordinator partition just before its registration changes the leader.
        target.assert_kafka_read_all_records(ignoring="is no longer the leader")
        return target

    def test_martlet_continues_from_a_backup_of_kafka(self):
        self.move(self.own(MixedCluster(1)).start(KAFKA), MARTLET)

    def test_kafka_continues_from_a_backup_of_martlet(self):
        self.move(self.own(MixedCluster(1)).start(MARTLET), KAFKA, KAFKA)

    def test_a_topic_that_is_restored_into_kafka_has_translated_group_offsets(self):
        cluster = self.own(MixedCluster(1)).start(KAFKA)
        cluster.create_topic("orders", 1)
        produce(cluster, "orders", [{"value": f"order-{number}"} for number in range(5)])
        consumer = Consumer(client_settings(cluster, group_id="billing"))
        self.until("the group coordinator", lambda: is_coordinator_ready(consumer))
        consumer.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
        consumer.close()
        client = AdminClient(client_settings(cluster))
        for result in client.delete_records([TopicPartition("orders", 0, 2)]).values():
            result.result(LIMIT)
        self.back_up(cluster)
        arguments = ["--from", self.url, "--bootstrap-server", cluster.bootstrap, "--topic", "orders", "--as", "copy"]
        self.assertIn("The group billing continues in copy-0 at 1.", self.tool("restore", *arguments).stdout)
        self.assertEqual(read(cluster, "copy")[1], (1, None, b"order-3"))

    @needs_kafka3
    def test_martlet_continues_from_a_backup_of_a_zookeeper_cluster_with_its_configs_acls_and_quotas(self):
        allow = {"allow.everyone.if.no.acl.found": "true"}
        source = self.own(ZooKeeperCluster(authorizer_class_name="kafka.security.authorizer.AclAuthorizer", **allow))
        source.start().create_topic("prices", 1, cleanup_policy="compact")
        source.tool("acls", "--add", "--allow-principal=User:ada", "--operation=Write", "--transactional-id=secret")
        source.tool(
            "configs", "--alter", "--entity-type=clients", "--entity-name=c", "--add-config=producer_byte_rate=12345"
        )
        authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        target = self.move(source, MARTLET, authorizer_class_name=authorizer, **allow)
        self.assertIn("cleanup.policy=compact", target.tool("topics", "--describe", "--topic=prices").stdout)
        self.assertIn("User:ada", target.tool("acls", "--list").stdout)
        self.assertIn("12345", target.tool("configs", "--describe", "--entity-type=clients").stdout)

    @needs_kafka3
    def test_martlet_continues_from_a_backup_of_a_zookeeper_cluster_without_topic_ids(self):
        settings = {"inter.broker.protocol.version": "2.7", "log.message.format.version": "2.7"}
        self.move(self.own(ZooKeeperCluster(**settings)).start(), MARTLET)


@needs_seaweedfs
class JavaApplications(BackupTestCase, InteropTest):
    def start_word_count(self, cluster):
        """Starts the application with an empty state directory."""
        command = [*distribution.program("WordCount"), cluster.bootstrap, "classic", cluster.directory]
        return self.spawn(command, os.path.join(cluster.directory, "application.log"))

    def consume_orders(self, cluster):
        """Reads three records with a Java consumer, which commits its offset for the group `billing`."""
        arguments = ["--topic", "orders", "--group", "billing", "--from-beginning", "--max-messages", "3"]
        output = cluster.tool("console-consumer", *arguments, "--timeout-ms", "120000", implementation=KAFKA).stdout
        return [line for line in output.splitlines() if line.startswith("order-")]

    def write_words(self, cluster, stop):
        producer = Producer(client_settings(cluster, enable_idempotence=True))
        for number in itertools.count():
            if stop.wait(0.02):
                return
            producer.produce("words", f"word-{number % 10}", partition=number % 3)
            producer.poll(0)

    def test_a_consumer_group_and_kafka_streams_continue_after_the_cluster_was_destroyed_under_load(self):
        self.start_seaweedfs()
        source = self.own(MixedCluster()).start(MARTLET)
        for topic, partitions in (("words", 3), ("counts", 1), ("orders", 1)):
            source.create_topic(topic, partitions)
        produce(source, "orders", [{"value": f"order-{number}"} for number in range(6)])
        self.assertEqual(self.consume_orders(source), ["order-0", "order-1", "order-2"])
        application, backup, stop = self.start_word_count(source), self.start_backup(source), threading.Event()
        self.addCleanup(stop.set)
        threading.Thread(target=self.write_words, args=(source, stop), daemon=True).start()
        self.until("the first counts", lambda: len(read(source, "counts", records_max=100)) == 100)
        self.next_point()
        for process in (*source.nodes.values(), application, backup):
            process.kill()
        stop.set()

        target = self.own(MixedCluster(2, port_base=PORT_BASE + 10))
        self.restore(target, "--time", self.listing()["newest"])
        for node in target.nodes.values():
            node.implementation = MARTLET
        self.start_restored(target)
        target.wait_in_sync()
        self.assertEqual(self.consume_orders(target), ["order-3", "order-4", "order-5"])
        self.assertGreaterEqual(len(read(target, "counts")), 100)
        produce(target, "words", [{"value": f"word-{number}"} for number in range(10)])
        words = collections.Counter(record[2] for number in range(3) for record in read(target, "words", number))
        self.start_word_count(target)
        self.until("all counts", lambda: len(read(target, "counts")) >= words.total())
        counts = collections.defaultdict(list)
        for _, word, count in read(target, "counts"):
            counts[word].append(int(count))
        self.assertEqual(counts, {word: list(range(1, count + 1)) for word, count in words.items()})
