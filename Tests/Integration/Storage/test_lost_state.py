"""Tests nodes that have lost the files which describe their logs, or that return with outdated files.

The cluster must neither lose records nor serve deleted records while another replica has the correct state.
"""

import json
import os
import shutil

from confluent_kafka import Consumer, Producer, TopicPartition

from support.clients.group_offsets import committed_offset
from support.storage.corruption import flip
from support.storage.missing_segments import SIZE, MissingSegmentsCase, remove_with_indexes, segments
from support.storage.set_aside import batches, data, read, restart, value, wait, write


def remove_manifest(node, topic):
    os.remove(os.path.join(data(node), f"{topic}-0", ".martlet_manifest.deleted"))


def has_logged(node, text):
    return text in node.tail(100_000)


class Partitions(MissingSegmentsCase):
    def configure(self, topic, configs):
        self.admin("configs", "--alter", "--topic", topic, "--add-config", configs)

    def delete_records(self, topic, offset):
        path = os.path.join(self.cluster.directory, "offsets.json")
        with open(path, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": offset}]}, file)
        self.admin("delete-records", "--offset-json-file", path)

    def test_segments_that_are_lost_together_with_the_manifest_are_copied_from_another_replica(self):
        _, node, _ = self.begin(3, controllers=1)
        lost_segments = {"first": 0, "middle": 1, "compacted": 1}
        for topic in lost_segments:
            self.create(topic, "2:3")
        self.configure("compacted", "cleanup.policy=compact")
        producer = Producer({"bootstrap.servers": self.bootstrap, "batch.num.messages": 1, "log_level": 0})
        for topic in lost_segments:
            for number in range(35):
                producer.produce(topic, value(number, SIZE), b"%d" % number, partition=0)
        self.assertEqual(producer.flush(90), 0)
        node.kill()
        for topic, index in lost_segments.items():
            remove_manifest(node, topic)
            remove_with_indexes(segments(node, topic)[index])
        restart(node)
        for topic in lost_segments:
            wait("the report", lambda topic=topic: has_logged(node, f"recordsMissing partition={topic}-0"))
        self.wait_until_healthy()
        for topic in lost_segments:
            self.lead_with(2, topic)
            self.assertEqual(read(self.bootstrap, topic), list(range(35)))

    def test_an_intact_log_whose_journal_is_lost_is_reported_as_unconfirmed_at_every_start(self):
        _, node, other = self.begin(3, controllers=1)
        self.create("orders", "3:2")
        write(self.bootstrap, "orders", range(5))
        node.wait_for_write_back()
        node.kill()
        self.wait_for_isr("orders", 1)
        other.kill()
        os.remove(os.path.join(data(node), "martlet.journal"))
        for _ in range(2):
            restart(node)
            node.terminate()
        self.assertEqual(node.tail(100_000).count("logUnconfirmed partition=orders-0 cause=journalNotReplayed"), 2)
        self.assertFalse(has_logged(node, "logCorrupt"))

    def test_a_follower_keeps_the_first_segment_that_its_leader_has_lost_together_with_the_manifest(self):
        _, node, other = self.begin(3, controllers=1)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(25), SIZE)
        other.terminate()
        self.wait_for_isr("orders", 1)
        node.terminate()
        remove_manifest(node, "orders")
        remove_with_indexes(segments(node)[0])
        restart(node)
        wait("the election of the last known leader", lambda: self.cluster.leader("orders", 0) == 2)
        restart(other)
        wait("the repair", lambda: has_logged(node, "segmentRepaired partition=orders-0"))
        self.assertEqual(read(self.bootstrap, "orders"), list(range(25)))
        self.lead_with(2)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(25)))

    def test_a_compacted_segment_that_is_lost_before_the_next_checkpoint_is_copied_from_another_replica(self):
        _, node, _ = self.begin(
            3, controllers=1, log_cleaner_backoff_ms=100, log_flush_offset_checkpoint_interval_ms=3_600_000
        )
        self.create("orders", "2:3")
        producer = Producer({"bootstrap.servers": self.bootstrap, "batch.num.messages": 1, "log_level": 0})
        for number in range(45):
            producer.produce("orders", value(number, SIZE), b"%d" % number, partition=0)
        self.assertEqual(producer.flush(90), 0)
        # A clean stop checkpoints the recovery point, below which the cleaner may compact.
        node.terminate()
        restart(node)
        self.wait_for_isr("orders", 2)
        self.configure("orders", "cleanup.policy=compact")
        wait("the compaction", lambda: has_logged(node, "logCompacted partition=orders-0"))
        node.kill()
        for index in 2, 0:
            remove_with_indexes(segments(node)[index])
        restart(node)
        wait("the repair", lambda: has_logged(node, "segmentRepaired partition=orders-0"))
        self.lead_with(2)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(45)))

    def test_deleted_records_stay_deleted_after_a_lost_manifest_and_after_an_unclean_election(self):
        _, node, other = self.begin(3, controllers=1)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(10))
        self.delete_records("orders", 3)
        node.kill()
        other.kill()
        remove_manifest(node, "orders")
        restart(node)
        restart(other)
        self.wait_for_isr("orders", 2)
        self.lead_with(2)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(3, 10)))

        node.terminate()
        self.wait_for_isr("orders", 1)
        self.delete_records("orders", 6)
        other.terminate()
        restart(node)
        self.configure("orders", "unclean.leader.election.enable=true")
        self.admin(
            "leader-election", "--election-type", "unclean", "--topic", "orders", "--partition", "0", check=False
        )
        wait("the unclean election", lambda: self.cluster.leader("orders", 0) == 2)
        restart(other)
        self.wait_for_isr("orders", 2)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(6, 10)))

    def test_a_wrong_base_offset_in_the_page_cache_is_not_served_after_a_restart(self):
        _, node, _ = self.begin(3, controllers=1)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(25), SIZE)
        node.terminate()
        path, position = batches(node, "orders")[5]
        with open(path, "r+b") as file:
            file.seek(position + 7)
            file.write(bytes([5 ^ 2]))
        restart(node)
        self.lead_with(2)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(25)))
        wait("the repair", lambda: has_logged(node, "segmentRepaired"))

    def group(self):
        consumer = Consumer({"bootstrap.servers": self.bootstrap, "group.id": "g", "log_level": 0})
        self.addCleanup(consumer.close)
        return consumer

    def test_corruption_that_a_read_has_found_is_reported_after_a_restart_without_another_read(self):
        [node] = self.begin(1)
        self.create("orders", "1")
        write(self.bootstrap, "orders", range(25), SIZE)
        node.terminate()
        path, position = batches(node, "orders")[3]
        flip(path, position + 1_000)
        restart(node)
        consumer = self.group()
        consumer.assign([TopicPartition("orders", 0, 3)])
        self.assertIsNotNone(consumer.poll(90).error())
        consumer.unassign()
        for stop in node.kill, node.terminate:
            stop()
            restart(node)
            wait("the report", lambda: "corrupt-records" in self.admin("doctor", check=False).stdout)
        node.terminate()
        flip(path, position + 1_000)
        restart(node)
        self.assertEqual(read(self.bootstrap, "orders"), list(range(25)))
        self.wait_until_healthy()

    def test_a_group_coordinator_with_a_corrupt_offset_hands_over_instead_of_returning_that_offset(self):
        _, node, _ = self.begin(3, controllers=1, offsets_topic_num_partitions=1)
        self.create("orders", "2:3")
        self.create("later", "2:3")
        self.create("__consumer_offsets", "2:3")
        offset = 0x0102030405060708
        consumer = self.group()
        consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
        # A startup verifies the last batches of a log, so the corrupt batch must not be among them.
        for number in range(100):
            consumer.commit(offsets=[TopicPartition("later", 0, number)], asynchronous=False)
        node.terminate()
        [path] = segments(node, "__consumer_offsets")
        with open(path, "rb") as file:
            flip(path, file.read().index(offset.to_bytes(8, "big")) + 7)
        restart(node)
        self.wait_for_isr("__consumer_offsets", 2)
        election = "--election-type", "preferred", "--topic", "__consumer_offsets", "--partition", "0"
        self.admin("leader-election", *election)
        self.assertEqual(committed_offset(self.group(), "orders"), offset)
        wait("the repair", lambda: has_logged(node, "segmentRepaired partition=__consumer_offsets-0"))


class Quorum(MissingSegmentsCase):
    def test_a_voter_with_an_old_metadata_directory_or_without_its_vote_does_not_complete_a_majority(self):
        first, second, third = self.begin(3)
        metadata = os.path.join(data(first), "__cluster_metadata-0")
        snapshot = os.path.join(self.cluster.directory, "snapshot")
        first.pause()
        shutil.copytree(metadata, snapshot)
        first.resume()
        # Only the first two voters have the topic.
        third.terminate()
        self.cluster.create_topic("orders", 1, 1)
        first.terminate()
        second.kill()
        shutil.rmtree(metadata)
        shutil.copytree(snapshot, metadata)
        first.start()
        third.start()
        wait("the report", lambda: has_logged(first, "metadataLogDataLost"))
        restart(second)
        first.wait_ready(90)
        wait("the recovery", lambda: has_logged(first, "metadataLogRecovered"))
        self.assertIn("orders", self.admin("topics", "--list").stdout)

        # The rules for new voters apply until the voter has caught up with a leader.
        marker = os.path.join(data(first), "martlet_new_voter")
        for node in first, second, third:
            node.kill()
        os.remove(os.path.join(metadata, "quorum-state"))
        first.start()
        third.start()
        wait("the marker", lambda: os.path.exists(marker))
        restart(second)
        first.wait_ready(90)
        wait("the removal of the marker", lambda: not os.path.exists(marker))
