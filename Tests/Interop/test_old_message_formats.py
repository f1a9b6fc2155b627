"""Kafka serves the same records before and after `martlet storage convert-message-format`, and so does Martlet."""

import pathlib
import subprocess

import distribution
from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedCluster
from support.cluster import run
from support.storage import old_messages
from support.storage.old_messages import COMMITTED_OFFSET, FIRST_TIMESTAMP, TOPIC


def read_with_java(cluster, count):
    """Returns the offsets, timestamps, keys and values that Kafka's console consumer prints."""
    printed = [f"--formatter-property=print.{field}=true" for field in ("offset", "timestamp", "key")]
    source = ["--bootstrap-server", cluster.bootstrap, "--topic", TOPIC, "--partition", "0", "--offset", "earliest"]
    consumer = distribution.java(distribution.main_class("kafka-console-consumer"), log_level="OFF")
    command = [*consumer, *source, *printed, "--max-messages", str(count)]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=True).stdout.splitlines()


class OldMessageFormats(InteropTest):
    def test_kafka_and_martlet_serve_the_same_records_after_the_conversion(self):
        cluster = self.own(MixedCluster(1, offsets_topic_num_partitions=1)).start(KAFKA)
        node = cluster.nodes[1]
        old_messages.create_partitions(cluster)
        node.terminate()
        entries, records = old_messages.sample_log()
        logs = {TOPIC: entries, "__consumer_offsets": old_messages.offset_commits()}
        old_messages.replace_logs(node.log_dirs[0], logs, entries_per_segment=100)
        expected = (records, COMMITTED_OFFSET, 601)

        node.restart_as(KAFKA)
        self.assertEqual(old_messages.observe(cluster, FIRST_TIMESTAMP + 600), expected)
        # Format v2 has no timestamp type for records without a timestamp.
        printed = [line.replace("NO_TIMESTAMP", "CreateTime:-1") for line in read_with_java(cluster, len(records))]
        self.assertEqual(len(printed), len(records))
        node.terminate()

        run("storage", "convert-message-format", "-c", node.config, "--yes")
        # Kafka must also complete a swap that a crash has interrupted.
        partition = pathlib.Path(node.log_dirs[0], f"{TOPIC}-0")
        for suffix in ".log", ".index", ".timeindex":
            (partition / f"{0:020}{suffix}").rename(partition / f"{0:020}{suffix}.swap")
        (partition / f"{0:020}.log").write_bytes(b"".join(entry for entry, _ in entries[:100]))
        for implementation in KAFKA, MARTLET:
            node.restart_as(implementation)
            self.assertEqual(old_messages.observe(cluster, FIRST_TIMESTAMP + 600), expected)
            self.assertEqual(read_with_java(cluster, len(records)), printed)
            node.terminate()
        cluster.assert_kafka_read_all_records()
