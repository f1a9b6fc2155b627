"""Follows the remedies for connections, transactions and groups."""

import contextlib
import itertools
import re
import socket

from confluent_kafka import AcknowledgeType, Consumer, KafkaException, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.clients.raw_client import RawClient, batch, commit_fields, produce_fields, record
from support.cluster import Cluster
from support.explain_scenarios import SMALL, Member
from support.remedies import RECORDS, TIMEOUT, RemedyCase, ends, poll, preloaded

TRANSACTIONAL = 0x10


def explain(kind, name):
    return "explain", kind, name, "--observe", "1"


class Requests(RemedyCase):
    @classmethod
    def make_cluster(cls):
        return Cluster(
            1,
            **{**SMALL, "transaction_state_log_replication_factor": 3},
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
            transaction_max_timeout_ms=1_000,
            transaction_abort_timed_out_transaction_cleanup_interval_ms=1_000,
            transaction_partition_verification_enable="false",
        )

    def set_broker_config(self, config):
        self.tool("configs", "--alter", "--broker", "1", "--add-config", config)

    @ends("connections-rejected")
    def test_raising_the_connection_limit_admits_the_rejected_clients(self):
        self.set_broker_config("max.connections.per.ip=30")

        def connect():
            return socket.create_connection(("127.0.0.1", self.cluster.port(1)), TIMEOUT, ("127.0.0.2", 0))

        for _ in range(30):
            self.enterContext(connect())
        self.repeat(lambda: connect().close())
        found = self.follow("raise max.connections", by=lambda: self.set_broker_config("max.connections.per.ip=100"))
        self.assertEqual(found["connections-rejected"]["severity"], "warning", "the other hosts can still connect")

    @ends("requests-failing")
    def test_lowering_a_timeout_that_the_broker_rejects_ends_the_failures_of_an_api(self):
        timeout = {"SessionTimeoutMs": 2**30}

        def join():
            protocols = [{"Name": "range", "Metadata": b""}]
            with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
                client.call("FindCoordinator", 0, Key="impatient")
                client.call("JoinGroup", 4, GroupId="impatient", ProtocolType="x", Protocols=protocols, **timeout)

        self.repeat(join)
        found = self.follow("correct the cause", by=lambda: timeout.update(SessionTimeoutMs=6_000))
        self.assertIn("INVALID_SESSION_TIMEOUT", found["requests-failing"]["evidence"])

    @ends("task-failing")
    def test_freeing_the_port_of_a_dynamic_listener_and_changing_a_config_opens_the_listener(self):
        listeners = f"{self.nodes[1].properties['listeners']},EXTRA://127.0.0.1:{self.cluster.port(9)}"
        protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT"
        self.set_broker_config(f"listeners=[{listeners}],listener.security.protocol.map=[{protocols}]")
        self.nodes[1].terminate(TIMEOUT)
        occupant = self.enterContext(socket.create_server(("127.0.0.1", self.cluster.port(9))))
        self.start(1)
        self.follow(
            "opens the listener again", by=lambda: (occupant.close(), self.set_broker_config("log.roll.ms=9999999"))
        )
        socket.create_connection(("127.0.0.1", self.cluster.port(9)), TIMEOUT).close()
        self.keeps_cluster = False

    def set_quota(self, rate):
        self.tool("configs", "--alter", "--client", "raw", "--add-config", f"producer_byte_rate={rate}")

    @ends("client-throttled")
    def test_raising_the_quota_of_the_client_that_the_log_names_lets_the_client_write(self):
        self.create("limited", "1")
        self.set_quota(100)
        value = b"x" * 50_000

        def produce():
            with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
                fields = produce_fields("limited", [(0, batch(record(value), 1))])
                return client.call("Produce", 8, **fields)["ThrottleTimeMs"]

        self.assertGreater(produce(), 400_000)
        poll(lambda: re.search("clientThrottled .*client=raw .*producer_byte_rate", self.nodes[1].tail()), "the line")
        self.follow("raise the quota", by=lambda: self.set_quota(10**9))
        self.assertEqual(produce(), 0)
        self.assert_records("limited", [value] * 2)

    @ends("coordinator-failing", "replication-factor")
    def test_lowering_the_replication_factor_of_an_internal_topic_gives_clients_a_coordinator(self):
        producer = Producer({**self.client, "transactional.id": "waiting", "transaction.timeout.ms": 1_000})
        with contextlib.suppress(KafkaException):
            producer.init_transactions(0.1)
        self.follow(
            "lower that setting|set transaction.state.log.replication.factor to at most 1",
            by=lambda: self.restart(1, transaction_state_log_replication_factor=1),
        )
        producer.init_transactions(TIMEOUT)

    @ends("hanging-transaction")
    def test_aborting_a_hanging_transaction_makes_the_later_records_readable(self):
        self.create("blocked", "1")
        # No coordinator knows this producer, so nothing will end its transaction.
        orphan = batch(record(b"orphan"), 1, TRANSACTIONAL, producer=7_000_000, sequence=0)
        with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
            response = client.call("Produce", 8, TransactionalId="orphan", **produce_fields("blocked", [(0, orphan)]))
        self.assertEqual(response["Responses"][0]["PartitionResponses"][0]["ErrorCode"], 0)
        self.write("blocked")
        self.follow(
            "only if the transaction hangs", examine={"whether the transaction hangs": "7000000"}, discards=True
        )
        self.assert_records("blocked")


class Groups(RemedyCase):
    @classmethod
    def make_cluster(cls):
        return Cluster(1, **SMALL)

    def fill(self, topic):
        self.create(topic, "1")
        self.write(topic)

    def read_as_member(self, group, topic, count):
        """Joins the group, reads `count` records, commits and leaves. Returns the records."""
        options = ["--topic", topic, "--group", group, "--from-beginning", "--max-messages", str(count)]
        return self.tool("console-consumer", *options).stdout.encode().split()

    @ends("open-transaction")
    def test_letting_the_application_commit_keeps_the_records_of_an_open_transaction(self):
        self.create("payments", "1")
        producer = self.open_transaction("payments", "checkpoint-7")
        view = explain("topic", "payments")
        self.follow("let the application commit", by=lambda: producer.commit_transaction(TIMEOUT), view=view)
        self.assert_records("payments", [b"x" * 100] * 3)

    @ends("open-transaction")
    def test_terminating_an_abandoned_transaction_discards_only_its_own_records(self):
        self.create("abandoned", "1")
        self.open_transaction("abandoned", "gone")
        self.write("abandoned")
        self.follow("if the application will not return", discards=True, view=explain("topic", "abandoned"))
        self.assert_records("abandoned")

    @ends("rebalancing")
    def test_unblocking_a_member_completes_the_rebalance(self):
        stuck = self.blocked_rebalance("blocked")
        view = explain("group", "blocked")
        self.follow("unblock or restart", by=lambda: setattr(stuck, "is_blocked", False), view=view)

    def skip_ten_minutes(self, history):
        """Sets the clock of the tools ahead, so that the rebalances are no longer recent."""
        self.assertIn("a member joined", history)
        self.variables = preloaded(self.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT="601")

    @ends("recent-rebalance", "frequent-rebalances")
    def test_rebalances_are_listed_and_are_no_longer_reported_after_ten_quiet_minutes(self):
        self.fill("restarts")
        for check, restarts in ("recent-rebalance", 1), ("frequent-rebalances", 4):
            for _ in range(restarts):
                self.read_as_member("restarts", "restarts", 1)
            self.follow("list the rebalances", check, then=self.skip_ten_minutes, view=explain("group", "restarts"))
            self.variables = None

    @ends("no-members", "lagging-groups")
    def test_starting_the_consumers_of_an_empty_group_ends_its_lag(self):
        self.fill("invoices")
        self.assertEqual(self.read_as_member("billing", "invoices", 5), RECORDS[:5])

        def start_consumers(explanation):
            self.assertIn("[no-members]", explanation)
            self.follow(
                "start the group's consumers",
                "no-members",
                by=lambda: Member(self, "billing", "invoices", "returned"),
                view=explain("group", "billing"),
            )

        self.follow("examine a specific", "lagging-groups", then=start_consumers, view=explain("topic", "invoices"))

    @ends("slow-member")
    def test_unblocking_a_member_ends_its_lag(self):
        self.create("clicks", "1")
        member = Member(self, "counter", "clicks", "slow")
        poll(lambda: member.partitions, "the assignment")
        self.write("clicks")
        poll(lambda: member.consumer.committed([TopicPartition("clicks", 0)])[0].offset == len(RECORDS), "the commit")
        member.block()
        self.write("clicks")
        view = explain("group", "counter")
        self.follow("whether the member is blocked", by=lambda: setattr(member, "is_blocked", False), view=view)

    @ends("unassigned-partitions")
    def test_subscribing_again_resumes_a_topic_that_no_member_reads(self):
        self.fill("former")
        self.create("current", "1")
        self.commit("migrated", "former", 1)
        member = Member(self, "migrated", "current", "first")
        poll(lambda: member.partitions, "the assignment")
        view = explain("group", "migrated")
        self.follow("subscribe to these topics", by=lambda: Member(self, "migrated", "former", "second"), view=view)

    @ends("unassigned-partitions")
    def test_restarting_the_member_makes_the_group_take_an_added_partition(self):
        self.create("widened", "1")
        settings = {**self.client, "group.id": "narrow", "auto.offset.reset": "earliest"}
        consumer = Consumer(settings)
        consumer.subscribe(["widened"])
        poll(lambda: (consumer.poll(0.1), consumer.assignment())[1], "the assignment")
        self.tool("topics", "--alter", "--topic", "widened", "--partitions", "2")
        keyed = "".join(f"{key}\tx\n" for key in range(20))
        self.tool("console-producer", "--topic", "widened", "--reader-property", "parse.key=true", input=keyed)

        def restart():
            consumer.close()
            Member(self, "narrow", "widened", "restarted")

        found = self.follow("take the new partitions", by=restart, view=explain("group", "narrow"))
        self.assertRegex(found["unassigned-partitions"]["evidence"], r"widened-1 has \d+ unread records")

    @ends("offset-out-of-range")
    def test_a_running_group_continues_after_the_records_that_were_deleted(self):
        self.fill("expired")
        self.commit("archiver", "expired", 2)
        admin = AdminClient(self.client)
        for future in admin.delete_records([TopicPartition("expired", 0, 10)]).values():
            future.result(TIMEOUT)
        self.follow(
            "keep the group running",
            by=lambda: self.assertEqual(self.read_as_member("archiver", "expired", 10), RECORDS[10:]),
            view=explain("group", "archiver"),
        )

    @ends("offset-beyond-end")
    def test_a_group_that_is_beyond_the_end_of_the_log_skips_no_record_after_its_reset(self):
        self.fill("shortened")
        self.commit("ahead", "shortened", 50)
        self.follow("read the topics again", view=explain("group", "ahead"))
        self.assertEqual(self.read_as_member("ahead", "shortened", len(RECORDS)), RECORDS)

    @ends("group-lag")
    def test_skipping_a_failing_record_frees_its_key(self):
        self.create("charges", "1")
        configs = "share.auto.offset.reset=earliest,share.delivery.order=key,share.retry.backoff.ms=300000"
        self.tool("configs", "--alter", "--group", "payers", "--add-config", configs)
        keyed = "bad\t0\n" + "good\t1\n" * 20 + "bad\t2\n"
        self.tool("console-producer", "--topic", "charges", "--reader-property", "parse.key=true", input=keyed)
        consumer = ShareConsumer({**self.client, "group.id": "payers", "share.acknowledgement.mode": "explicit"})
        consumer.subscribe(["charges"])
        received = []

        def has_received(count):
            while records := list(consumer.poll(0.5)):
                for each in records:
                    consumer.acknowledge(each, AcknowledgeType.ACCEPT if each.offset() else AcknowledgeType.RELEASE)
                received.extend(records)
            return len(received) == count

        poll(lambda: has_received(21), "the other key's records")
        view = explain("group", "payers")
        (finding,) = [each for each in self.findings(view) if each["severity"] != "note"]
        self.assertEqual(finding["evidence"], "offset 0 of charges-0 had 1 attempt, and blocks 1 record")
        consumer.close()
        (idle,) = [each for each in self.findings(view) if each["check"] == "no-members"]
        self.assertRegex(idle["evidence"], "^2 unread records")
        self.assertNotIn("delete", str(idle["remedies"]))
        self.follow("skip the failing record", view=view, discards=True)

    @ends("self-assigned", "group-lag")
    def test_a_job_that_commits_only_at_checkpoints_is_observed_until_it_has_caught_up(self):
        self.create("events", "1")
        self.produce("events", 20_000)
        self.commit("job", "events", 0)
        consumer = Consumer({**self.client, "group.id": "job"})
        self.addCleanup(consumer.close)
        # The job commits the next offset of this sequence every 20 ms.
        positions = [itertools.repeat(0)]
        self.repeat(lambda: consumer.commit(offsets=[TopicPartition("events", 0, next(positions[0]))]))
        view = explain("group", "job")

        def commit_from_now_on(offsets):
            positions[0] = offsets

        def fall_behind(explanation):
            self.assertIn("Group job is healthy", explanation)
            self.produce("events", 20_000)
            commit_from_now_on(itertools.count(20_000))

        checkpoint = itertools.chain(itertools.repeat(0, 150), itertools.repeat(20_000))
        self.follow(
            "longer than the checkpoint interval",
            "self-assigned",
            by=lambda: commit_from_now_on(checkpoint),
            then=fall_behind,
            view=view,
        )
        self.follow("add consumers", "group-lag", by=lambda: commit_from_now_on(itertools.repeat(40_000)), view=view)

    @ends("unexamined-groups")
    def test_a_group_that_the_explanation_of_a_topic_omits_can_be_examined_by_name(self):
        groups = [f"reader-{number}" for number in range(201)]
        self.commit(groups[0], "ledger", len(RECORDS))
        with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
            for group in groups:
                fields = commit_fields(group, "ledger", {0: len(RECORDS)})
                client.call("OffsetCommit", 8, GenerationIdOrMemberEpoch=-1, **fields)

            def delete_groups(explanation):
                self.assertIn("Group reader-99 is healthy", explanation)
                client.call("DeleteGroups", 2, GroupsNames=groups)

            self.follow("examine a specific", then=delete_groups, view=explain("topic", "ledger"), NAME="reader-99")
