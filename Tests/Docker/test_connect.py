"""Connect workers in the image. The tests of the examples pull PostgreSQL and SeaweedFS."""

import json
import os

from engine import ROOT, ComposeTest

OBJECT = "http://s3:8888/buckets/archive/topics/shop.public.orders/partition=0/shop.public.orders+0+0000000000.json"
METADATA = "http://s3:8888/buckets/lake/tables/shop.public.orders/metadata"


class PostgresToS3(ComposeTest):
    def test_the_postgres_to_s3_example_copies_table_rows_to_the_bucket(self):
        self.up(os.path.join(ROOT, "docs", "examples", "postgres-to-s3", "compose.yaml"))
        self.wait_until("exited 0", "setup")
        self.wait_for(
            "the first object",
            lambda: '"customer":"bob"' in self.execute("connect", f"curl -s '{OBJECT}'", check=False).stdout,
        )
        self.assertEqual(self.execute("connect", "martlet connect list").stdout.count("1/1"), 2)


class PostgresToIceberg(ComposeTest):
    def summary(self):
        """Returns the summary of the table's newest snapshot, or an empty dictionary before the first commit."""
        script = f"curl -fs {METADATA}/v$(curl -fs {METADATA}/version-hint.text).metadata.json"
        snapshots = json.loads(self.execute("connect", script, check=False).stdout or "{}").get("snapshots")
        return max(snapshots, key=lambda snapshot: snapshot["sequence-number"])["summary"] if snapshots else {}

    def row_count(self):
        summary = self.summary()
        return int(summary.get("total-records", 0)) - int(summary.get("total-position-deletes", 0))

    def test_the_postgres_to_iceberg_example_applies_a_delete_to_the_table_in_the_bucket(self):
        self.up(os.path.join(ROOT, "docs", "examples", "postgres-to-iceberg", "compose.yaml"))
        self.wait_until("exited 0", "setup")
        self.wait_for("the first rows", lambda: self.row_count() == 2)
        self.execute("postgres", "psql -U martlet shop -c 'DELETE FROM orders WHERE id = 2'")
        self.wait_for("the delete", lambda: self.row_count() == 1)
        self.assertEqual(self.execute("connect", "martlet connect list").stdout.count("1/1"), 2)


class WorkerVariables(ComposeTest):
    def test_the_variables_of_other_connect_images_start_a_worker_that_is_healthy_only_while_it_serves(self):
        self.up("connect-workers.yaml", "kafka")
        self.wait_until("healthy", "kafka")
        self.execute("kafka", "kafka-console-producer.sh --bootstrap-server kafka:9092 --topic t", input="hello\n")
        self.compose("up", "-d")
        sink = {
            "connector.class": "FileStreamSink",
            "topics": "t",
            "file": "/tmp/records",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        }
        for worker in "confluent", "debezium":
            self.wait_until("healthy", worker)
            self.assertNotEqual(self.execute(worker, "nc -z localhost 9092", check=False).returncode, 0)
            # The request comes from another container. The sink's consumer group needs the offsets topic, which must
            # have one replica on the only broker.
            url = f"http://{worker}:8083/connectors/{worker}/config"
            self.execute("kafka", f"curl -fsS -X PUT --json @- {url}", input=json.dumps(sink))
            self.wait_for(
                "the record", lambda: self.execute(worker, "cat /tmp/records", check=False).stdout == "hello\n"
            )

        self.compose("kill", "kafka")
        self.wait_until("unhealthy", "confluent", "debezium")
