"""Consumers receive Kafka's batches from compacted topics that Martlet has cleaned, also after a return to Kafka."""

import pathlib
import struct

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, MixedNode, wait_until
from support.clients.compacted_topics import BROKER_SETTINGS, TOPICS, CompactedTopics, split_batches
from support.clients.raw_client import crc32c


def empty_batch(offset, epoch):
    body = struct.pack(">hiqqqhii", 0, 0, -1, 1, -1, -1, -1, 0)
    return struct.pack(">qiibI", offset, len(body) + 9, epoch, 2, crc32c(body)) + body


def insert_obsolete_batches(partition):
    """Inserts an obsolete batch at each compacted epoch start of a stopped node's partition. Returns the offsets."""
    lines = (partition / "leader-epoch-checkpoint").read_text().splitlines()[2:]
    segments = sorted(partition.glob("*.log"))
    inserted = []
    for epoch, start in (map(int, line.split()) for line in lines):
        segment = max(path for path in segments if int(path.stem) <= start)
        batches = {batch.base_offset: data for batch, data in split_batches(segment.read_bytes())}
        if start in batches or segment == segments[-1]:
            continue
        batches[start] = empty_batch(start, epoch)
        segment.write_bytes(b"".join(data for _, data in sorted(batches.items())))
        for suffix in ".index", ".timeindex":
            segment.with_suffix(suffix).unlink(missing_ok=True)
        inserted.append(start)
    return inserted


class CompactedRollback(InteropTest):
    def write_topics(self, implementation):
        cluster = self.own(MixedCluster(1, **BROKER_SETTINGS))
        return CompactedTopics(cluster.start(implementation)).write()

    def batches(self, topics):
        return {topic: topics.batches(topic) for topic in TOPICS}

    def test_martlet_serves_the_batches_of_kafka_and_so_does_kafka_after_a_rollback(self):
        reference = self.write_topics(KAFKA)
        expected = self.batches(reference)
        reference.cluster.nodes[1].terminate()
        topics = self.write_topics(MARTLET)
        node = topics.cluster.nodes[1]
        self.assertEqual(self.batches(topics), expected)
        node.terminate()
        node.restart_as(KAFKA)
        self.assertEqual(self.batches(topics), expected)
        topics.cluster.assert_kafka_read_all_records()

    def test_kafka_serves_no_obsolete_batch_after_martlet_has_stopped_before_its_first_compaction(self):
        topics, node, expected = self.start_martlet_on_obsolete_batches(log_cleaner_backoff_ms=3_600_000)
        self.assertTrue(self.stores_empty_batches(node))
        self.return_to_kafka(topics, MixedNode.terminate, expected)

    def test_kafka_serves_no_obsolete_batch_after_martlet_has_compacted_and_was_killed(self):
        topics, node, expected = self.start_martlet_on_obsolete_batches()
        wait_until("the removal of the obsolete batches", lambda: not self.stores_empty_batches(node))
        self.return_to_kafka(topics, MixedNode.kill, expected)

    def start_martlet_on_obsolete_batches(self, **settings):
        topics = self.write_topics(MARTLET)
        node, expected = topics.cluster.nodes[1], topics.batches("plain")
        node.terminate()
        # The files change while Kafka owns them, so that Martlet does not take the change for corruption.
        node.restart_as(KAFKA)
        node.terminate()
        inserted = insert_obsolete_batches(pathlib.Path(node.log_dirs[0], "plain-0"))
        self.assertEqual(len(inserted), 4)
        node.restart_as(KAFKA)
        self.assertEqual([batch.base_offset for batch in topics.batches("plain") if not batch.records], inserted)
        node.terminate()
        node.write_config(**settings)
        node.restart_as(MARTLET)
        self.assertEqual(topics.batches("plain"), expected)
        return topics, node, expected

    def stores_empty_batches(self, node):
        """Returns true if a segment has an empty batch, or if a compaction is replacing the segments."""
        partition = pathlib.Path(node.log_dirs[0], "plain-0")
        try:
            data = b"".join(path.read_bytes() for path in partition.glob("*.log"))
        except FileNotFoundError:
            return True
        return any(not batch.records for batch, _ in split_batches(data)) or any(partition.glob("*.swap"))

    def return_to_kafka(self, topics, stop, expected):
        node = topics.cluster.nodes[1]
        stop(node)
        # Kafka's own cleaner must not be the one that removes the batches.
        node.write_config(log_cleaner_enable="false")
        node.restart_as(KAFKA)
        self.assertEqual(topics.batches("plain"), expected)
