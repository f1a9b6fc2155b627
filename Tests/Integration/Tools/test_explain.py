"""Tests `martlet explain` on real brokers and clients, with one test for each cause that it reports."""

import itertools
import os
import re
import subprocess
import threading
import unittest

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from cluster import BINARY, Cluster, run
from databases import eventually
from json_output import document
from logins import PASSWORDS, LoginCluster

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

    def test_the_open_transaction_that_blocks_readers_is_named_and_its_remedy_works(self):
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
        self.assertNotIn("open-transaction", self.explain("group", "impatient", "lagging", "no-members"))
        self.tool(*finding["remedy"].split("martlet ")[1].split())
        self.explain("partition", "payments:0", "healthy")
        del producer

    def test_explain_reports_an_empty_group_whose_unread_records_were_deleted(self):
        self.cluster.create_topic("events")
        self.produce("events", 20)
        self.commit("archiver", "events", 2)
        admin = AdminClient(self.client)
        for future in admin.delete_records([TopicPartition("events", 0, 10)]).values():
            future.result(60)
        found = self.explain("group", "archiver", "lagging", "no-members", "offset-out-of-range")
        self.assertEqual(
            found["offset-out-of-range"]["evidence"], "events-0 starts at offset 10, but the group is at 2"
        )
        text = self.tool("explain", "group", "archiver", "--observe", "1", check=False).stdout
        self.assertIn("\nwarning: The group has no members. [no-members]\n    evidence: 18 unread records", text)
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


class OneBroker(AnyBroker, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            1,
            **SMALL,
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
            share_coordinator_state_topic_num_partitions=1,
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(timeout=120)

    def test_a_classic_rebalance_has_its_cause_and_the_member_that_has_not_rejoined(self):
        stuck = self.blocked_rebalance("classic")
        found = self.explain("group", "classic", "rebalancing")
        self.assertRegex(found["summary"], r"member \S+ \(client stuck on 127.0.0.1\), which has not rejoined")
        self.assertRegex(
            found["rebalancing"]["evidence"], r"because a member joined: \S+ \(client newcomer .* times out in"
        )
        stuck.is_blocked = False
        self.explain("group", "classic", "healthy", "recent-rebalance")

    def test_explain_distinguishes_a_member_that_catches_up_from_a_member_that_falls_behind(self):
        self.cluster.create_topic("clicks")
        Member(self, "counter", "clicks", "slow").records_per_poll = 1
        self.produce("clicks", 20000)
        eventually(lambda: "is catching up" in self.explain("group", "counter", "lagging")["summary"], "progress")
        producer = Producer(self.client)
        self.repeat(lambda: self.produce("clicks", 20, producer=producer))
        eventually(lambda: "is falling behind" in self.explain("group", "counter", "lagging")["summary"], "more lag")

    def test_a_consumer_that_assigns_its_own_partitions_is_not_reported_as_missing(self):
        self.cluster.create_topic("manual")
        self.produce("manual", 20000)
        offsets = itertools.count()
        self.repeat(lambda: self.commit("manual", "manual", next(offsets)))
        self.assertNotIn("no-members", self.explain("group", "manual", "lagging", "group-lag"))

    def test_old_offsets_in_a_topic_that_no_member_reads_are_only_a_note(self):
        for topic in "former", "current":
            self.cluster.create_topic(topic)
        self.produce("former", 5)
        self.commit("migrated", "former", 1)
        member = Member(self, "migrated", "current", "only")
        eventually(lambda: member.partitions, "the assignment")
        self.explain("group", "migrated", "healthy", "unassigned-partitions")

    def test_members_that_keep_restarting_are_reported(self):
        self.cluster.create_topic("restarts")
        for _ in range(3):
            self.tool(
                "console-consumer", "--topic", "restarts", "--group", "restarts", "--timeout-ms", "1000", check=False
            )
        self.assertRegex(
            self.explain("group", "restarts", "degraded", "frequent-rebalances")["frequent-rebalances"]["evidence"],
            r"\d because a member joined",
        )

    def test_explain_reports_the_state_of_a_share_group(self):
        self.cluster.create_topic("jobs")
        self.tool("configs", "--alter", "--group", "workers", "--add-config", "share.auto.offset.reset=earliest")
        self.produce("jobs", 1)
        self.tool("console-share-consumer", "--topic", "jobs", "--group", "workers", "--max-messages", "1")
        self.produce("jobs", 9)
        found = self.explain("group", "workers", "lagging", "no-members")
        self.assertIn("share group: Empty", found["observations"][0])


class HostileNames(Explaining, unittest.TestCase):
    """Clients choose group and transactional IDs, and operators paste the remedies that contain them into a shell."""

    NAMES = ['it\'s $(touch injected); `touch injected` \\ "*" \u00e9', "--json"]

    def setUp(self):
        self.cluster = Cluster(1, **SMALL)
        self.addCleanup(self.cluster.stop)
        self.cluster.start(timeout=120)

    def paste(self, remedy):
        """Runs the last command of a remedy in a shell, and returns its output."""
        function = f'martlet() {{ tool=$1; shift; "{BINARY}" $tool --bootstrap-server {self.cluster.bootstrap} "$@"; }}'
        done = subprocess.run(
            ["sh", "-c", f"{function}; {remedy[remedy.rindex('martlet ') :]}"],
            text=True,
            capture_output=True,
            timeout=180,
            cwd=self.cluster.directory,
        )
        self.assertNotIn("injected", os.listdir(self.cluster.directory))
        return done.stdout + done.stderr

    def test_a_remedy_passes_a_name_to_its_command_unchanged(self):
        for number, name in enumerate(self.NAMES):
            with self.subTest(name):
                topic = f"topic{number}"
                self.cluster.create_topic(topic)
                self.produce(topic, 5)
                self.commit(name, topic, 1)
                producer = self.open_transaction(topic, name)
                found = self.explain("topic", topic, "lagging", "open-transaction", "lagging-groups")
                self.assertEqual(self.paste(found["open-transaction"]["remedy"]), "")
                self.explain("partition", f"{topic}-0", "healthy")
                self.assertIn(f"Group {name} is lagging.", self.paste(found["lagging-groups"]["remedy"]))
                del producer

    def test_a_group_id_cannot_send_control_characters_to_the_terminal(self):
        self.cluster.create_topic("events")
        self.produce("events", 5)
        self.commit("a\x1b[2J\nb", "events", 1)
        for command in ["status"], ["explain", "topic", "events", "--observe", "1"]:
            self.assertIn("a?[2J?b", self.tool(*command).stdout)


class FailedBrokers(Explaining, unittest.TestCase):
    def start(self, **settings):
        self.cluster = Cluster(3, **{**SMALL, **settings})
        self.addCleanup(self.cluster.stop)
        self.cluster.start(timeout=120)

    def create(self, topic, assignment, *configs):
        self.tool(
            "topics",
            "--create",
            "--topic",
            topic,
            "--replica-assignment",
            assignment,
            *(word for config in configs for word in ("--config", config)),
        )

    def test_a_dead_broker_explains_a_missing_leader_rejected_writes_and_a_missing_coordinator(self):
        self.start(offsets_topic_replication_factor=1, min_insync_replicas=1)
        self.create("other", "1")
        self.commit("billing", "other", 0)
        dead = self.cluster.leader("__consumer_offsets", 0)
        alive = dead % 3 + 1
        self.create("alone", f"{alive},{dead}")
        self.create("strict", f"{alive}:{dead}", "min.insync.replicas=2")
        self.cluster.nodes[dead].kill()
        found = self.explain("topic", "alone", "unavailable", "fenced-broker", "leaderless")
        self.assertEqual(found["leaderless"]["evidence"], f"alone-1 wait for broker {dead}")
        self.explain("partition", "alone-0", "healthy", "replication-factor")
        found = self.explain("topic", "strict", "unavailable", "fenced-broker", "below-min-isr")
        self.assertIn("if it is permanently lost", found["below-min-isr"]["remedy"])
        self.assertIn(f"ISR [{alive}], min.insync.replicas 2", found["observations"][0])
        found = self.explain("group", "billing", "unavailable", "leaderless", "coordinator-unavailable")
        self.assertIn(f"start broker {dead}", found["leaderless"]["remedy"])

    def test_an_offsets_topic_below_its_min_isr_is_reported_as_blocking_consumer_groups(self):
        self.start(offsets_topic_replication_factor=3, min_insync_replicas=3)
        self.create("other", "1")
        self.commit("billing", "other", 0)
        self.cluster.nodes[3].terminate()
        found = self.explain("topic", "__consumer_offsets", "unavailable", "below-min-isr")
        self.assertIn("Consumer groups", found["summary"])

    def test_a_frozen_broker_that_is_not_fenced_yet_is_named(self):
        self.start(broker_session_timeout_ms=600000, replica_lag_time_max_ms=600000)
        frozen = self.cluster.controller() % 3 + 1
        alive = frozen % 3 + 1
        self.create("orders", f"{frozen}:{alive},{alive}:{frozen}")
        self.cluster.nodes[frozen].pause()
        self.assertIn(
            f"Broker {frozen} leads 1 partition", self.explain("partition", "orders-0", "unavailable")["summary"]
        )
        self.explain("partition", "orders-1", "lagging", "stalled-follower")

    def test_a_throttled_follower_and_a_reassignment_are_reported_with_their_offsets(self):
        self.start(min_insync_replicas=1, replica_fetch_max_bytes=10000)
        throttles = "leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*"
        self.create("behind", "1:3", *throttles)
        self.create("moving", "1", *throttles)
        for broker in "123":
            self.tool(
                "configs",
                "--alter",
                "--broker",
                broker,
                "--add-config",
                "leader.replication.throttled.rate=1000,follower.replication.throttled.rate=1000",
            )
        self.cluster.nodes[3].terminate(120)
        for topic in "behind", "moving":
            self.produce(topic, 10000, producer=Producer({**self.client, "batch.num.messages": 50}))
        self.cluster.nodes[3].start()
        finding = self.explain("partition", "behind-0", "degraded", "follower-behind")["follower-behind"]
        self.assertEqual(finding["what"], "The follower on broker 3 is behind in 1 partition.")
        offset, lag = map(
            int,
            re.match(
                r"behind-0 is at offset (\d+), (\d+) records behind its leader, and advanced "
                r"by \d+ in .*; replication is throttled$",
                finding["evidence"],
            ).groups(),
        )
        self.assertEqual(offset + lag, 10000)

        plan = f"{self.cluster.directory}/plan.json"
        with open(plan, "w") as file:
            file.write('{"version":1,"partitions":[{"topic":"moving","partition":0,"replicas":[2]}]}')
        self.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        self.assertEqual(
            self.explain("topic", "moving", "degraded", "reassignment")["summary"],
            "Topic moving is degraded. A reassignment is still copying 1 partition to broker 2.",
        )


class MissingAcls(Explaining, unittest.TestCase):
    @property
    def client(self):
        return {
            **super().client,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.username": "ann",
            "sasl.password": PASSWORDS["ann"],
        }

    def tool(self, name, *arguments, **more):
        return self.cluster.tool(name, *arguments, timeout=180, **more)

    def test_a_missing_acl_fails_explain_only_if_it_hides_the_examined_topic_or_group(self):
        self.cluster = LoginCluster(
            1,
            super_users="User:node;User:ann",
            **SMALL,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start(timeout=120)
        self.tool("topics", "--create", "--topic", "payments")
        self.commit("ledger", "payments", 0)
        producer = self.open_transaction("payments", "secret-id")
        for kind, name in ("topic", "payments"), ("group", "ledger"):
            done = self.tool("explain", kind, name, user="bob", check=False)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn(f"This user may not describe {kind} '{name}'. Allow the operation Describe", done.stderr)

        self.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "Describe", "--topic", "payments")
        found = self.explain("topic", "payments", "lagging", "open-transaction", user="bob")
        self.assertIn(
            "The producers with open transactions could not be read: this user lacks an ACL "
            "(TOPIC_AUTHORIZATION_FAILED).",
            found["unavailableEvidence"],
        )
        self.assertNotIn("secret-id", str(found))
        producer.abort_transaction(60)
        self.explain("topic", "payments", "unverified", user="bob")
        self.explain("topic", "payments", "healthy")


if __name__ == "__main__":
    unittest.main()
