"""Histories in which a failover or a failback could leave a partial transaction, a deleted key or skipped input."""

import json
import os

from confluent_kafka import Consumer, Producer, TopicPartition

from support.console.console_data import client_settings, commit, committed
from support.storage.backups import LIMIT, read
from support.storage.mirrors import MirrorTestCase, delete_records, new_cluster, write

COMPACTED = {"cleanup_policy": "compact", "segment_ms": 100, "min_cleanable_dirty_ratio": 0.01}


class Consistency(MirrorTestCase):
    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(new_cluster(0, nodes=2)).start(LIMIT)
        cls.destination = cls.enterClassContext(new_cluster(1)).start(LIMIT)

    def mirror(self, topics):
        mirror = self.start_mirror(self.source, self.destination, topics)
        self.addCleanup(mirror.tool, "--stop", "--topics", ".*", "--exact", check=False)
        return mirror

    def configure(self, topic, config):
        self.admin(self.source, "configs", "--alter", "--topic", topic, "--add-config", config)

    def compact(self, topic, offset):
        """Writes records with new keys until the source's compaction has removed the record at `offset`."""

        def is_removed():
            write(self.source, topic, ["filler"], key=os.urandom(8))
            return offset not in [record[0] for record in read(self.source, topic)]

        self.until("the compaction", is_removed)

    def test_only_a_tombstone_that_was_really_missed_fails_a_compacted_topic(self):
        for topic in ("table-deleted", "table-replaced"):
            self.source.create_topic(topic, 1, replication=1, **COMPACTED)
            write(self.source, topic, ["old"], key="key")
        aborting = Producer(client_settings(self.source, transactional_id="aborting"))
        aborting.init_transactions(LIMIT)
        aborting.begin_transaction()
        aborting.produce("table-replaced", "aborted", "only-aborted")
        aborting.flush(LIMIT)
        aborting.abort_transaction(LIMIT)
        mirror = self.mirror("table-.*")
        self.wait_for_cut(mirror, "table-deleted", [1])
        self.wait_for_cut(mirror, "table-replaced", [3])
        # The mirror never sees the low value of delete.retention.ms.
        mirror.tool("--pause", "--topics", "table-.*")
        for topic, values, offset in (("table-deleted", [None], 1), ("table-replaced", ["missed", "new"], 3)):
            self.configure(topic, "delete.retention.ms=1")
            write(self.source, topic, values, key="key")
            self.compact(topic, offset)
            self.configure(topic, "delete.retention.ms=86400000")
        self.until("a lag of two seconds", lambda: mirror.topic("table-deleted")["cutAgeMs"] > 2000)
        mirror.tool("--resume", "--topics", "table-.*", check=False)
        self.assertIn("removed the tombstone", self.wait_for_failure(mirror, "table-deleted"))
        again = mirror.tool("--resume", "--topics", "table-deleted", check=False)
        self.assertRegex(again.stderr, "has failed|has not confirmed")
        newest = read(self.source, "table-replaced")[-1]
        self.wait_for_cut(mirror, "table-replaced", [newest[0] + 1])

    def test_a_failed_topic_with_transactions_stops_the_cuts_but_not_the_deletion_of_old_records(self):
        for topic in ("bank-credit", "bank-debit"):
            self.source.create_topic(topic, 1, replication=1)
            write(self.source, topic, "ab")
        mirror = self.mirror("bank-.*")
        for topic in ("bank-credit", "bank-debit"):
            self.wait_for_cut(mirror, topic, [2])
        # The mirror has not copied any transaction when the topic fails.
        mirror.tool("--pause", "--topics", "bank-.*")
        write(self.source, "bank-debit", "cd")
        delete_records(self.source, "bank-debit", 3)
        delete_records(self.source, "bank-credit", 1)
        producer = Producer(client_settings(self.source, transactional_id="transferring"))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        for topic in ("bank-credit", "bank-debit"):
            producer.produce(topic, "transfer")
        producer.commit_transaction(LIMIT)
        mirror.tool("--resume", "--topics", "bank-.*", check=False)
        self.until("the problem", lambda: "takes part in transactions" in str(mirror.describe()["problems"]))
        self.until("the deletion", lambda: read(self.destination, "bank-credit") == [(1, None, b"b")])

        mirror.tool("--pause", "--topics", "bank-debit")
        self.wait_for_cut(mirror, "bank-credit", [4])
        self.assertIn("Topic bank-debit is incomplete", mirror.error_of("--stop", "--topics", "bank-.*"))

    def test_a_failback_ends_with_the_same_records_whichever_site_has_deleted_records(self):
        topics = {"deleted-here": self.source, "deleted-there": self.destination}
        for topic in topics:
            self.source.create_topic(topic, 1, replication=1)
            write(self.source, topic, "abc")
        mirror = self.mirror("deleted-.*")
        for topic in topics:
            self.wait_for_cut(mirror, topic, [3])
        mirror.tool("--stop", "--topics", ".*")
        for (topic, cluster), start in zip(topics.items(), (2, 4)):
            write(self.destination, topic, "de")
            delete_records(cluster, topic, start)
        self.start_mirror(self.destination, self.source, "deleted-.*").tool("--switch", "--topics", ".*")
        for topic in topics:
            self.until("the records", lambda topic=topic: read(self.source, topic) == read(self.destination, topic))

    def test_a_new_coordinator_does_not_move_a_group_back_while_it_reads_the_offsets_topic(self):
        self.source.create_topic("consumed", 1, replication=1)
        write(self.source, "consumed", "abc")
        commit(self.source, ["billing"], "consumed", [1])
        # With the limit of 3 MiB, the commits need more than one fetch.
        self.source.create_topic("wide", 20, replication=1)
        consumer = Consumer(client_settings(self.source, group_id="billing"))
        self.addCleanup(consumer.close)
        for _ in range(50):
            offsets = [TopicPartition("wide", index, 0, "m" * 4000) for index in range(20)]
            consumer.commit(offsets=offsets, asynchronous=False)
        commit(self.source, ["billing"], "consumed", [3])
        mirror = self.start_mirror(self.source, self.destination, "consumed", mirror_cut_interval_ms=3600000)
        self.wait_for_cut(mirror, "consumed", [3])
        self.until("the group's offset", lambda: committed(self.destination, "billing") == [3])
        # A switch does not wait for the cut interval.
        mirror.tool("--switch", "--topics", "consumed")

    def test_a_failback_undoes_copied_compaction_and_the_offsets_of_the_divergent_history(self):
        self.source.create_topic("state", 1, replication=1, **COMPACTED)
        write(self.source, "state", ["shared"], key="key")
        mirror = self.mirror("state")
        self.wait_for_cut(mirror, "state", [1])
        mirror.tool("--stop", "--topics", "state")
        write(self.source, "state", ["divergent"], key="key")
        self.compact("state", 0)
        commit(self.source, ["divergent", "local"], "state", [2])
        # The new replica copies the compacted log, and does not compact that log itself.
        self.configure("state", "min.compaction.lag.ms=3600000")
        other = 3 - self.source.leader("state", 0)
        plan = os.path.join(self.scratch, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "state", "partition": 0, "replicas": [other]}]}, file)
        self.admin(self.source, "reassign-partitions", "--execute", "--reassignment-json-file", plan)
        self.until("the reassignment", lambda: self.source.leader("state", 0) == other)

        back = self.fail_back(self.destination, self.source, "state", mirror_groups_exclude="local")
        back.tool("--switch", "--topics", "state")
        self.assertEqual(read(self.source, "state"), [(0, b"key", b"shared")])
        self.assertEqual([committed(self.source, group) for group in ("divergent", "local")], [[0], [1]])
