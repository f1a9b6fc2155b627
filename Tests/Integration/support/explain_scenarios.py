"""The tests of `martlet explain` that run against both Martlet and Apache Kafka."""

import threading

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import run
from support.cluster_state import read_partition
from support.connect.databases import eventually
from support.json_output import document

SMALL = {
    "group_initial_rebalance_delay_ms": 0,
    "offsets_topic_num_partitions": 1,
    "transaction_state_log_num_partitions": 1,
    "transaction_state_log_replication_factor": 1,
    "transaction_state_log_min_isr": 1,
    "group_consumer_heartbeat_interval_ms": 500,
    "group_consumer_min_heartbeat_interval_ms": 500,
}
EXIT_CODES = {"healthy": 0, "unverified": 2, "degraded": 2, "lagging": 2, "rebalancing": 2, "unavailable": 3}


class Member:
    """A consumer with its own thread. While `is_blocked` is set, the application does not poll."""

    def __init__(self, test, group, topic, name, **settings):
        self.consumer = Consumer(
            {
                **test.client,
                "group.id": group,
                "client.id": name,
                "auto.offset.reset": "earliest",
                "auto.commit.interval.ms": 100,
                **(settings or {"heartbeat.interval.ms": 300}),
            }
        )
        self.partitions, self.is_blocked, self.is_waiting = set(), False, False
        self.records_per_poll = 1000
        self.consumer.subscribe(
            [topic],
            on_assign=lambda _, added: self.partitions.update(p.partition for p in added),
            on_revoke=lambda _, removed: self.partitions.difference_update(p.partition for p in removed),
        )
        test.addCleanup(self.consumer.close)
        test.repeat(self.poll)

    def poll(self):
        self.is_waiting = self.is_blocked
        if not self.is_waiting:
            self.consumer.consume(self.records_per_poll, 0)

    def block(self):
        self.is_blocked = True
        eventually(lambda: self.is_waiting, "the member to stop polling")


class Explaining:
    """The helpers of the test cases, which have the attribute `cluster`."""

    @property
    def client(self):
        return {"bootstrap.servers": self.cluster.bootstrap, "log_level": 0}

    def tool(self, *arguments, **more):
        return run(*arguments, "--bootstrap-server", self.cluster.bootstrap, timeout=180, **more)

    def explain(self, kind, name, state, *checks, **more):
        """Waits for an explanation with this state and these checks. Returns it, with its findings by check."""
        latest = []

        def attempt():
            done = self.tool("explain", kind, name, "--json", "--observe", "2", check=False, **more)
            latest[:] = [done.stdout + done.stderr]
            if done.returncode == 1:
                return None
            found = document(done)
            self.assertEqual(done.returncode, EXIT_CODES[found["state"]])
            found.update({finding["check"]: finding for finding in found["findings"]})
            return found if found["state"] == state and all(check in found for check in checks) else None

        return eventually(attempt, lambda: f"{state} with {checks}, not {latest[0]}")

    def repeat(self, action):
        """Calls `action` every 20 ms on another thread, until the test ends."""
        stopping = threading.Event()

        def loop():
            while not stopping.wait(0.02):
                action()

        thread = threading.Thread(target=loop)
        thread.start()
        self.addCleanup(lambda: (stopping.set(), thread.join()))

    def produce(self, topic, count, partition=0, producer=None):
        producer = producer or Producer(self.client)
        for _ in range(count):
            producer.produce(topic, b"x" * 100, partition=partition)
        self.assertEqual(producer.flush(120), 0)

    def commit(self, group, topic, offset):
        consumer = Consumer({**self.client, "group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        consumer.close()

    def open_transaction(self, topic, name):
        producer = Producer({**self.client, "transactional.id": name, "transaction.timeout.ms": 600000})
        producer.init_transactions(120)
        producer.begin_transaction()
        self.produce(topic, 3, producer=producer)
        return producer

    def blocked_rebalance(self, topic, **settings):
        """Starts a rebalance that waits for the member `stuck`, and returns that member."""
        self.cluster.create_topic(topic, 2)
        stuck = Member(self, topic, topic, "stuck", **settings)
        eventually(lambda: len(stuck.partitions) == 2, "the first assignment")
        stuck.block()
        Member(self, topic, topic, "newcomer", **settings)
        return stuck


class AnyBroker(Explaining):
    """The cases that need only standard requests. Tests/Interop also runs them against Apache Kafka."""

    def test_the_member_that_stopped_consuming_is_named(self):
        self.cluster.create_topic("orders", 2)
        fast, slow = (Member(self, "billing", "orders", name) for name in ("fast", "slow"))
        eventually(lambda: len(fast.partitions) == len(slow.partitions) == 1, "the assignment")
        for partition in range(2):
            self.produce("orders", 10, partition)
        eventually(lambda: str(self.explain("group", "billing", "healthy")).count("committed 10") == 2, "the commits")
        slow.block()
        for partition in range(2):
            self.produce("orders", 500, partition)
        found = self.explain("group", "billing", "lagging", "slow-member")
        self.assertRegex(
            found["summary"],
            r"^Group billing is lagging. Member \S+ \(client slow on 127.0.0.1\) has "
            r"committed no progress.$",
        )
        self.assertRegex(
            found["slow-member"]["evidence"],
            rf"^500 unread records in orders-{min(slow.partitions)}, "
            r"the oldest written .* that lag: 1, that keep up: 1$",
        )
        self.assertEqual(
            self.explain("topic", "orders", "healthy", "lagging-groups")["lagging-groups"]["evidence"],
            "billing: 500 records",
        )
        slow.is_blocked = False
        self.explain("group", "billing", "healthy")

    def test_the_open_transaction_that_blocks_readers_is_named_and_both_remedies_work(self):
        self.cluster.create_topic("payments")
        self.produce("payments", 5)
        self.commit("ledger", "payments", 5)
        self.commit("impatient", "payments", 7)
        producer = self.open_transaction("payments", "checkout-7")
        self.produce("payments", 10)
        for kind, name in ("topic", "payments"), ("partition", "payments-0"), ("group", "ledger"):
            finding = self.explain(kind, name, "lagging", "open-transaction")["open-transaction"]
            self.assertEqual(finding["what"], "The open transaction 'checkout-7' blocks read_committed consumers.")
            self.assertIn("payments-0 is readable up to offset 5, with 13 records after it", finding["evidence"])
        self.assertNotIn("open-transaction", self.explain("group", "impatient", "unverified", "self-assigned"))
        keeping, discarding = finding["remedies"]
        self.assertEqual((keeping["discardsData"], discarding["discardsData"]), (False, True))
        self.tool(*discarding["command"].split()[1:])
        self.explain("partition", "payments:0", "healthy")
        producer = self.open_transaction("payments", "checkout-8")
        self.explain("topic", "payments", "lagging", "open-transaction")
        producer.commit_transaction(120)
        self.explain("topic", "payments", "healthy")
        self.assertEqual(len(read_partition(self.client, "payments", 0, "read_committed")), 5 + 10 + 3)

    def test_explain_reports_an_empty_group_whose_unread_records_were_deleted(self):
        self.cluster.create_topic("events")
        self.produce("events", 20)
        self.commit("archiver", "events", 2)
        admin = AdminClient(self.client)
        for future in admin.delete_records([TopicPartition("events", 0, 10)]).values():
            future.result(60)
        found = self.explain("group", "archiver", "lagging", "self-assigned", "offset-out-of-range")
        self.assertEqual(
            found["offset-out-of-range"]["evidence"], "events-0 starts at offset 10, but the group is at 2"
        )
        text = self.tool("explain", "group", "archiver", "--observe", "1", check=False).stdout
        self.assertIn("whether they are running. [self-assigned]\n    evidence: 18 unread records", text)
        self.assertNotIn("delete the group", text)
        self.assertIn("\nObserved:\n    classic group: Empty, 0 members, coordinator 1\n    events-0: leader 1", text)

    def test_the_member_of_a_consumer_protocol_group_that_does_not_release_its_partitions_is_named(self):
        stuck = self.blocked_rebalance("modern", **{"group.protocol": "consumer"})
        self.assertRegex(
            self.explain("group", "modern", "rebalancing")["summary"],
            r"waits for member \S+ \(client stuck on 127.0.0.1\), which has not ",
        )
        stuck.is_blocked = False
        self.explain("group", "modern", "healthy")

    def test_unknown_and_malformed_names_are_errors(self):
        self.cluster.create_topic("known", 2)
        self.commit("readers", "known", 0)
        for arguments, message in [
            (["topic", "knwon"], "Topic 'knwon' does not exist. Did you mean 'known'?"),
            (["topic", "no such/name"], "Topic 'no such/name' does not exist."),
            (["partition", "known-2"], "Partition known-2 does not exist. The topic has 2 partitions."),
            (["group", "reader"], "Group 'reader' does not exist. Did you mean 'readers'?"),
            (["partition", "known"], "such as orders-0"),
            (["partition", "known-99999999999"], "such as orders-0"),
            (["group", "g" * 40000], "The name of a group"),
            (["topic"], "The name of a topic"),
        ]:
            with self.subTest(message):
                done = self.tool("explain", *arguments, check=False)
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                self.assertIn(message, done.stderr)
