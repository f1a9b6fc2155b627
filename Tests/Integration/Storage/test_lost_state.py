"""Tests nodes that have lost the files which describe their logs, or that return with outdated files.

The cluster must neither lose records nor serve deleted records while another replica has the correct state.
"""

import json
import os
import shutil

from confluent_kafka import Producer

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
