"""Tests client telemetry (KIP-714): clients push metrics, and the broker exports them on /metrics."""

import re
import subprocess
import unittest

from confluent_kafka import Producer

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.clients.raw_client import RawClient, until
from support.cluster import Cluster, run

GET_SUBSCRIPTIONS, PUSH = 71, 72
INVALID_REQUEST, INVALID_RECORD, THROTTLED, TOO_LARGE = 42, 87, 89, 118


def advertised_apis(cluster):
    client = RawClient(cluster.port(1), timeout=120)
    try:
        return {entry["ApiKey"] for entry in client.call("ApiVersions", 2)["ApiKeys"]}
    finally:
        client.close()


class Disabled(unittest.TestCase):
    def test_telemetry_apis_are_not_advertised_by_default(self):
        with Cluster(1) as cluster:
            cluster.start()
            self.assertFalse({GET_SUBSCRIPTIONS, PUSH} & advertised_apis(cluster))


class Enabled(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, client_telemetry_enable="true", telemetry_max_bytes=100000)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.create_topic("orders")
        cls.subscribe("java", "org.apache.kafka.producer.", "client_software_name=apache-kafka-java")
        cls.subscribe("c", "*", "client_id=c-.*")
        cls.subscribe("raw", "a.", "client_id=raw", interval=60000)
        until(lambda: cls.get()[1]["RequestedMetrics"] == ["a."], "the subscriptions are applied")

    @classmethod
    def subscribe(cls, name, metrics, match, interval=200, **more):
        return run(
            "client-metrics",
            "--bootstrap-server",
            cls.cluster.bootstrap,
            "--alter",
            "--name",
            name,
            "--metrics",
            metrics,
            "--match",
            match,
            "--interval",
            str(interval),
            **more,
        )

    @classmethod
    def get(cls):
        """Returns a new connection and its subscription."""
        client = RawClient(cls.cluster.port(1), timeout=120)
        cls.addClassCleanup(client.close)
        return client, client.call("GetTelemetrySubscriptions", 0, ClientInstanceId=bytes(16))

    def values(self, pattern):
        """Returns the values of the exported series that match the pattern."""
        return [float(value) for value in re.findall(rf"^{pattern} (\S+)$", self.cluster.nodes[1].metrics(), re.M)]

    def test_librdkafka_metrics_are_exported_and_follow_a_changed_subscription(self):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "client.id": "c-app"})
        producer.produce("orders", b"value")
        self.assertEqual(producer.flush(30), 0)
        connections = r'kafka_client_producer_connection_creation_total\{client_id="c-app",.*\}'
        until(lambda: any(value >= 1 for value in self.values(connections)), "librdkafka has pushed")
        self.subscribe("c", "org.apache.kafka.producer.node.request.latency", "client_id=c-.*")
        until(lambda: not self.values(connections), "the new subscription applies")
        self.assertTrue(self.values(r'kafka_client_producer_node_request_latency_max\{client_id="c-app",.*\}'))

    def test_java_producer_metrics_are_exported_with_its_instance_id(self):
        if reason := java_client.missing_prerequisite():
            self.skipTest(reason)
        command = [*java_client.command(JAVA_PROGRAMS, "Telemetry"), self.cluster.bootstrap, "orders"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as producer:
            instance = producer.stdout.readline().strip()
            sent = rf'kafka_client_producer_record_send_total\{{client_id="java-app",client_instance_id="{instance}"\}}'
            until(lambda: self.values(sent) == [7], "the producer has pushed its record count")
        self.assertEqual(producer.returncode, 0)
        series = [line.rsplit(" ", 1)[0] for line in self.cluster.nodes[1].metrics().splitlines() if line[0] != "#"]
        self.assertEqual(len(series), len(set(series)))
        self.assertIn("martlet_client_telemetry_dropped_points_total", series)

    def test_invalid_and_early_pushes_are_rejected(self):
        for payload, codec, expected in [
            (b"\x0a\x7f", 0, INVALID_RECORD),
            (b"not zstd", 4, INVALID_RECORD),
            (bytes(100001), 0, TOO_LARGE),
            (b"\x0a\x00", 0, 0),
        ]:
            client, subscription = self.get()
            push = {
                "ClientInstanceId": subscription["ClientInstanceId"],
                "CompressionType": codec,
                "SubscriptionId": subscription["SubscriptionId"],
                "Metrics": payload,
            }
            self.assertEqual(client.call("PushTelemetry", 0, **push)["ErrorCode"], expected)
            self.assertEqual(client.call("PushTelemetry", 0, **push)["ErrorCode"], THROTTLED)
        self.assertEqual(client.call("PushTelemetry", 0, ClientInstanceId=bytes(16))["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.values("kafka_server_clientmetrics_plugin_error_count"), [2])

    def test_invalid_subscriptions_are_rejected(self):
        self.assertIn("Illegal client matching pattern", self.subscribe("bad", "*", "client_id=(", check=False).stderr)
        self.assertIn("between 100 and", self.subscribe("bad", "*", "client_id=a", interval=99, check=False).stderr)
