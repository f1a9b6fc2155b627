"""Tests ShareFetch and ShareAcknowledge (KIP-932) with raw requests, for cases that clients do not expose."""

import base64
import re
import threading
import time
import unittest

from confluent_kafka import Producer

from support.clients.raw_client import RawClient
from support.cluster import Cluster, run

NONE, UNKNOWN_TOPIC, INVALID_REQUEST, UNKNOWN_TOPIC_ID = 0, 3, 42, 100
NOT_LEADER, TOPIC_DENIED, GROUP_DENIED = 6, 29, 30
WRONG_STATE, NO_SESSION, WRONG_EPOCH, TOO_MANY_SESSIONS = 121, 122, 123, 133
GAP, ACCEPT, RELEASE, RENEW = 0, 1, 2, 4


class IsolatedLeader(unittest.TestCase):
    def test_share_fetch_at_an_isolated_leader_fails_with_not_leader_or_follower(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.stop)
        cluster.start(120).create_topic("t")
        described = run("topics", "--bootstrap-server", cluster.bootstrap, "--describe", "--topic", "t").stdout
        topic = base64.urlsafe_b64decode(re.search(r"TopicId: (\S+)", described)[1] + "==")
        leader = int(re.search(r"Leader: (\d+)", described)[1])
        link = RawClient(cluster.port(leader))
        self.addCleanup(link.close)
        for node in cluster.nodes.values():
            if node.number != leader:
                node.pause()
        errors, deadline = None, time.monotonic() + 60
        while errors != [NOT_LEADER]:
            self.assertLess(time.monotonic(), deadline, errors)
            response = link.call(
                "ShareFetch",
                2,
                GroupId="g",
                MemberId="one",
                ShareSessionEpoch=0,
                MaxWaitMs=200,
                MinBytes=1,
                MaxBytes=1 << 20,
                MaxRecords=100,
                BatchSize=100,
                ShareAcquireMode=0,
                IsRenewAck=False,
                Topics=[{"TopicId": topic, "Partitions": [{"PartitionIndex": 0, "AcknowledgementBatches": []}]}],
                ForgottenTopicsData=[],
            )
            errors = [part["ErrorCode"] for entry in response["Responses"] for part in entry["Partitions"]]


class ShareFetch(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            1,
            group_share_max_share_sessions=2,
            group_share_max_size=2,
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            allow_everyone_if_no_acl_found="true",
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        self.tool("topics", "--create", "--topic", self.name, "--partitions", "3")
        shown = self.tool("topics", "--describe", "--topic", self.name).stdout
        text = re.search(r"TopicId: (\S+)", shown)[1]
        self.text = text
        self.topic = base64.urlsafe_b64decode(text + "==")
        self.link = RawClient(self.cluster.bootstrap)
        self.addCleanup(self.link.close)
        self.set_up(text)

    def tool(self, name, *arguments, **more):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, **more)

    def set_up(self, text, epoch=0, start=0, partitions=(0, 1, 2)):
        """Initializes the share state, as the group coordinator does before members fetch."""
        errors, deadline = None, time.monotonic() + 20
        while errors != {NONE}:
            self.assertLess(time.monotonic(), deadline, errors)
            # The first FindCoordinator request creates the share state topic.
            self.link.call("FindCoordinator", 6, KeyType=2, CoordinatorKeys=[f"{self.name}:{text}:0"])
            response = self.link.call(
                "InitializeShareGroupState",
                0,
                GroupId=self.name,
                Topics=[
                    {
                        "TopicId": self.topic,
                        "Partitions": [{"Partition": n, "StateEpoch": epoch, "StartOffset": start} for n in partitions],
                    }
                ],
            )
            errors = {part["ErrorCode"] for part in response["Results"][0]["Partitions"]}

    def write(self, *values):
        self.tool("console-producer", "--topic", self.name, input="".join(f"{value}\n" for value in values))

    def fetch(self, member, epoch, output=None, link=None, partitions=(0, 1, 2), topic=None, **more):
        """Sends ShareFetch. `output` maps partitions to acknowledgement batches: (first offset, last offset, types)."""
        output = output or {}
        named = [
            {"PartitionIndex": n, "AcknowledgementBatches": self.batches(output.get(n, []))}
            for n in (partitions if epoch == 0 else output)
        ]
        fields = {
            "GroupId": self.name,
            "MemberId": member,
            "ShareSessionEpoch": epoch,
            "MaxWaitMs": 0,
            "MinBytes": 1,
            "MaxBytes": 1 << 20,
            "MaxRecords": 100,
            "BatchSize": 100,
            "ShareAcquireMode": 0,
            "IsRenewAck": False,
            "Topics": [{"TopicId": topic or self.topic, "Partitions": named}] if named else [],
            "ForgottenTopicsData": [],
            **more,
        }
        return (link or self.link).call("ShareFetch", 2, **fields)

    def acknowledge(self, member, epoch, output, link=None, **more):
        response = (link or self.link).call(
            "ShareAcknowledge",
            2,
            **{
                "GroupId": self.name,
                "MemberId": member,
                "ShareSessionEpoch": epoch,
                "IsRenewAck": False,
                "Topics": [
                    {
                        "TopicId": self.topic,
                        "Partitions": [
                            {"PartitionIndex": n, "AcknowledgementBatches": self.batches(some)}
                            for n, some in output.items()
                        ],
                    }
                ],
                **more,
            },
        )
        if response["ErrorCode"]:
            return response["ErrorCode"]
        return {
            part["PartitionIndex"]: part["ErrorCode"] for topic in response["Responses"] for part in topic["Partitions"]
        }

    @staticmethod
    def batches(some):
        return [{"FirstOffset": first, "LastOffset": last, "AcknowledgeTypes": types} for first, last, types in some]

    def acquired_ranges(self, response):
        """Returns the acquired ranges of each partition as (first offset, last offset, delivery count)."""
        self.assertEqual(response["ErrorCode"], NONE)
        return {
            part["PartitionIndex"]: [
                (some["FirstOffset"], some["LastOffset"], some["DeliveryCount"]) for some in part["AcquiredRecords"]
            ]
            for topic in response["Responses"]
            for part in topic["Partitions"]
            if part["AcquiredRecords"]
        }

    def all(self, member, count, link=None):
        """Opens a session and acquires `count` records. Returns the next session epoch and the acquired ranges."""
        found, epoch = {}, 0
        deadline = time.monotonic() + 20
        while sum(last - first + 1 for some in found.values() for first, last, _ in some) < count:
            self.assertLess(time.monotonic(), deadline, f"only {found}")
            for partition, some in self.acquired_ranges(self.fetch(member, epoch, link=link, MaxWaitMs=500)).items():
                found.setdefault(partition, []).extend(some)
            epoch += 1
        return epoch, found

    def test_a_member_acquires_transaction_markers_but_no_aborted_records(self):
        isolation = "--add-config=share.isolation.level=read_committed"
        self.tool("configs", "--alter", "--entity-type=groups", f"--entity-name={self.name}", isolation)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": self.name})
        producer.init_transactions(60)
        for end in producer.commit_transaction, producer.abort_transaction, producer.commit_transaction:
            producer.begin_transaction()
            producer.produce(self.name, b"value", partition=0)
            self.assertEqual(producer.flush(60), 0)
            end(60)
        epoch, found = self.all("one", 5)
        # The markers have the odd offsets, and the aborted record has offset 2.
        self.assertEqual([offset for first, last, _ in found[0] for offset in range(first, last + 1)], [0, 1, 3, 4, 5])
        acknowledgements = {0: [(0, 1, [ACCEPT, GAP]), (3, 5, [GAP, ACCEPT, GAP])]}
        self.assertEqual(self.acknowledge("one", epoch, acknowledgements), {0: NONE})

    def test_share_session_epoch_is_validated_on_each_request(self):
        self.assertEqual(self.fetch("one", 1)["ErrorCode"], NO_SESSION)
        self.assertEqual(self.acknowledge("one", 1, {}), NO_SESSION)
        self.assertEqual(self.acknowledge("one", 0, {}), WRONG_EPOCH)
        self.assertEqual(self.fetch("one", 0, {0: [(0, 0, [ACCEPT])]})["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.fetch("one", 0)["ErrorCode"], NONE)
        self.assertEqual(self.fetch("one", 2)["ErrorCode"], WRONG_EPOCH)
        self.assertEqual(self.fetch("one", 1)["ErrorCode"], NONE)
        self.assertEqual(self.acknowledge("one", 1, {}), WRONG_EPOCH)
        self.assertEqual(self.acknowledge("one", 2, {}), {})
        self.assertEqual(self.fetch("one", -1)["ErrorCode"], NONE)
        self.assertEqual(self.fetch("one", -1)["ErrorCode"], NO_SESSION)

    def test_new_share_session_is_rejected_at_the_session_limit(self):
        for member in ["one", "two"]:
            self.assertEqual(self.fetch(member, 0)["ErrorCode"], NONE)
        begin = time.monotonic()
        self.assertEqual(self.fetch("three", 0, MaxWaitMs=300)["ErrorCode"], TOO_MANY_SESSIONS)
        self.assertGreaterEqual(time.monotonic() - begin, 0.3)
        self.assertEqual(self.fetch("two", 0)["ErrorCode"], NONE)
        self.assertEqual(self.fetch("two", -1)["ErrorCode"], NONE)
        self.assertEqual(self.fetch("three", 0)["ErrorCode"], NONE)

    def test_invalid_share_fetch_and_share_acknowledge_requests_are_rejected(self):
        self.assertEqual(self.fetch(None, 0)["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.fetch("m" * 37, 0)["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.fetch("one", 0, GroupId=None)["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.fetch("one", 0, IsRenewAck=True)["ErrorCode"], INVALID_REQUEST)
        response = self.fetch(
            "one", 0, partitions=[7], MaxRecords=-5, MaxBytes=-5, MinBytes=-5, BatchSize=-5, MaxWaitMs=-5
        )
        self.assertEqual(response["Responses"][0]["Partitions"][0]["ErrorCode"], UNKNOWN_TOPIC)
        response = self.fetch("one", 0, topic=bytes(16))
        self.assertEqual(response["Responses"][0]["Partitions"][0]["ErrorCode"], UNKNOWN_TOPIC_ID)
        self.write("a", "b", "c", "d")
        epoch, found = self.all("one", 4)
        partition, (some, *_) = next(iter(found.items()))
        for batch, error in [
            ((some[0], some[1], []), INVALID_REQUEST),
            ((5, 4, [ACCEPT]), INVALID_REQUEST),
            ((0, 1 << 62, [ACCEPT]), INVALID_REQUEST),
            ((-1, 0, [ACCEPT]), INVALID_REQUEST),
            ((some[0], some[1], [9]), INVALID_REQUEST),
            ((some[0], some[1], [RENEW]), INVALID_REQUEST),
            ((some[0], (1 << 63) - 1, [ACCEPT]), INVALID_REQUEST),
        ]:
            with self.subTest(batch=batch):
                self.assertEqual(self.acknowledge("one", epoch, {partition: [batch]}), {partition: error})
                epoch += 1
        self.assertEqual(
            self.acknowledge("one", epoch, {partition: [(some[0], some[1], [RENEW])]}, IsRenewAck=True),
            {partition: NONE},
        )

    def test_waiting_share_fetch_completes_when_a_record_arrives(self):
        self.fetch("one", 0)
        self.fetch("one", 1)
        threading.Timer(1, self.write, ["late"]).start()
        begin = time.monotonic()
        self.assertEqual(len(self.acquired_ranges(self.fetch("one", 2, MaxWaitMs=20_000))), 1)
        self.assertLess(time.monotonic() - begin, 10)
        begin = time.monotonic()
        self.assertEqual(self.acquired_ranges(self.fetch("one", 3, MaxWaitMs=300)), {})
        self.assertGreaterEqual(time.monotonic() - begin, 0.3)

    def test_share_fetch_waits_for_min_bytes_until_max_wait(self):
        self.fetch("one", 0)
        self.write("little")
        begin = time.monotonic()
        # When MaxWaitMs expires, the broker returns the available records even if they are below MinBytes.
        self.assertEqual(len(self.acquired_ranges(self.fetch("one", 1, MaxWaitMs=500, MinBytes=500))), 1)
        self.assertGreaterEqual(time.monotonic() - begin, 0.5)
        threading.Timer(0.5, self.write, ["much" * 500]).start()
        self.assertEqual(len(self.acquired_ranges(self.fetch("one", 2, MaxWaitMs=20_000, MinBytes=500))), 1)

    def test_acquired_records_are_released_when_the_connection_closes(self):
        self.write("a", "b", "c")
        link = RawClient(self.cluster.bootstrap)
        _, found = self.all("one", 3, link)
        self.assertEqual({some[2] for records in found.values() for some in records}, {1})
        link.close()
        _, again = self.all("two", 3)
        self.assertEqual({some[2] for records in again.values() for some in records}, {2})

    def test_share_fetch_applies_piggybacked_acknowledgements(self):
        self.write("a", "b", "c")
        epoch, found = self.all("one", 3)
        output = {
            partition: [(some[0], some[1], [RELEASE]) for some in records] for partition, records in found.items()
        }
        response = self.fetch("one", epoch, output)
        reported = {
            part["PartitionIndex"]: part["AcknowledgeErrorCode"]
            for topic in response["Responses"]
            for part in topic["Partitions"]
        }
        self.assertEqual(reported, {partition: NONE for partition in found})
        # Released records can be acquired again, even by the request that released them.
        again, deadline = self.acquired_ranges(response), time.monotonic() + 20
        while again.keys() != found.keys():
            self.assertLess(time.monotonic(), deadline, again)
            epoch += 1
            again.update(self.acquired_ranges(self.fetch("one", epoch)))
        self.assertEqual(
            again, {partition: [(*some[:2], 2) for some in records] for partition, records in found.items()}
        )
        self.fetch("two", 0)
        response = self.fetch("two", 1, output)
        reported = {part["AcknowledgeErrorCode"] for topic in response["Responses"] for part in topic["Partitions"]}
        self.assertEqual(reported, {WRONG_STATE})

    def test_reinitialized_share_partition_state_takes_effect_immediately(self):
        self.write("a", "b", "c")
        frozen = RawClient(self.cluster.bootstrap)
        self.addCleanup(frozen.close)
        epoch, found = self.all("frozen", 3, frozen)
        output = {n: [(first, last, [ACCEPT]) for first, last, _ in some] for n, some in found.items()}
        self.assertEqual(set(self.acknowledge("frozen", epoch, output, frozen).values()), {NONE})
        # Simulate a group that was recreated or whose offsets were altered, while an old session is still open.
        self.set_up(self.text, epoch=1)
        _, again = self.all("new", 3)
        self.assertEqual(again, found)

    def test_share_start_offset_beyond_the_log_end_is_reset_and_skips_no_records(self):
        self.set_up(self.text, epoch=1, start=2**63 - 1)
        self.fetch("one", 0)
        starts, deadline = set(), time.monotonic() + 20
        while starts != {0}:
            self.assertLess(time.monotonic(), deadline, starts)
            response = self.link.call(
                "ReadShareGroupStateSummary",
                1,
                GroupId=self.name,
                Topics=[{"TopicId": self.topic, "Partitions": [{"Partition": n, "LeaderEpoch": -1} for n in range(3)]}],
            )
            starts = {part["StartOffset"] for part in response["Results"][0]["Partitions"]}
        self.write(*"abcdef")
        epoch, found = self.all("one", 6)
        partition, (some, *_) = next(iter(found.items()))
        self.assertEqual(self.acknowledge("one", epoch, {partition: [(some[0], some[0], [ACCEPT])]}), {partition: NONE})
        self.assertEqual(self.fetch("one", -1)["ErrorCode"], NONE)
        _, rest = self.all("two", 5)
        self.assertEqual(sum(last - first + 1 for some in rest.values() for first, last, _ in some), 5)

    def test_waiting_share_fetch_acquires_no_records_after_its_session_is_closed(self):
        other = RawClient(self.cluster.bootstrap)
        self.addCleanup(other.close)

        def move():
            self.fetch("one", 0, link=other)
            self.fetch("one", -1, link=other)
            self.write("late")

        self.fetch("one", 0)
        timer = threading.Timer(1, move)
        timer.start()
        self.assertEqual(self.acquired_ranges(self.fetch("one", 1, MaxWaitMs=20_000)), {})
        timer.join()
        _, found = self.all("two", 1, other)
        self.assertEqual({some[2] for records in found.values() for some in records}, {1})

    def test_share_session_fetches_from_a_partition_created_after_it_opened(self):
        response = self.fetch("one", 0, partitions=[3])
        self.assertEqual(response["Responses"][0]["Partitions"][0]["ErrorCode"], UNKNOWN_TOPIC)
        self.tool("topics", "--alter", "--topic", self.name, "--partitions", "4")
        self.set_up(self.text, partitions=[3])
        epoch, found, deadline = 1, {}, time.monotonic() + 30
        while not found:
            self.assertLess(time.monotonic(), deadline)
            # Each write can go to a different partition, so repeat until one reaches the new partition.
            self.write("a")
            found = self.acquired_ranges(self.fetch("one", epoch, MaxWaitMs=100))
            epoch += 1
        self.assertEqual(set(found), {3})

    def test_share_fetch_of_a_deleted_topic_returns_unknown_topic_id(self):
        self.write("a")
        epoch, found = self.all("one", 1)
        self.tool("topics", "--delete", "--topic", self.name)
        deadline = time.monotonic() + 10
        errors = set()
        while errors != {UNKNOWN_TOPIC_ID}:
            self.assertLess(time.monotonic(), deadline, errors)
            response = self.fetch("one", epoch)
            errors = {part["ErrorCode"] for topic in response["Responses"] for part in topic["Partitions"]}
            epoch += 1
        ((partition, (some, *_)),) = found.items()
        self.assertEqual(
            self.acknowledge("one", epoch, {partition: [(some[0], some[1], [ACCEPT])]}), {partition: UNKNOWN_TOPIC_ID}
        )

    def test_share_fetch_requires_topic_and_group_read_acls(self):
        self.assertEqual(self.fetch("one", 0)["ErrorCode"], NONE)
        for kind, error in [("--topic", TOPIC_DENIED), ("--group", GROUP_DENIED)]:
            self.tool("acls", "--add", "--allow-principal", "User:nobody", "--operation", "Read", kind, self.name)
            deadline = time.monotonic() + 10
            errors = set()
            while errors != {error}:
                self.assertLess(time.monotonic(), deadline, errors)
                response = self.fetch("one", 0)
                errors = {response["ErrorCode"]} - {NONE} | {
                    part["ErrorCode"] for topic in response["Responses"] for part in topic["Partitions"]
                }
