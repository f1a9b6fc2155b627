"""The base class of the tests for the S3, HTTP and file connectors."""

import json

from confluent_kafka import Producer

from databases import eventually
from object_store import Endpoint
from standalone_worker import StandaloneWorker, WorkerTestCase

STRINGS = {"key.converter": "StringConverter", "value.converter": "StringConverter"}
PLAIN_JSON = {
    "key.converter": "StringConverter",
    "value.converter": "JsonConverter",
    "value.converter.schemas.enable": "false",
}
DEAD_LETTERS = {"errors.tolerance": "all", "errors.deadletterqueue.topic.replication.factor": "1"}


def dotted(settings):
    return {name.replace("_", "."): str(value) for name, value in settings.items()}


class SinkTestCase(WorkerTestCase):
    @classmethod
    def make_worker(cls):
        # The session timeout determines how long a killed worker keeps its partitions.
        return StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            file_connector_directories=f"{cls.directory}/files",
            consumer_session_timeout_ms=6000,
            consumer_heartbeat_interval_ms=1000,
        )

    def produce(self, topic, values, key=None, timestamps=None):
        """Produces to partition 0. A dictionary is written as JSON."""
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0, "enable.idempotence": True})
        for index, value in enumerate(values):
            producer.produce(
                topic,
                json.dumps(value) if isinstance(value, dict) else value,
                key,
                partition=0,
                timestamp=timestamps[index] if timestamps else 0,
            )
        self.assertEqual(producer.flush(120), 0)

    def endpoint(self, respond):
        endpoint = Endpoint(respond)
        self.addCleanup(endpoint.stop)
        return endpoint

    def wait_for_commit(self, name, offset):
        self.worker.wait(name, lambda: self.worker.offset(name).get("kafka_offset") == offset, f"the offset {offset}")

    def failure(self, name):
        return eventually(lambda: self.worker.failure(name), f"{name} to fail")

    def assert_rejected(self, config, text):
        status, body = self.worker.request("PUT", "/connectors/rejected/config", config)
        self.assertEqual(status, 400, body)
        self.assertIn(text, body["message"])

    def set_offsets(self, name, offsets=None):
        """Stops the connector, replaces or resets its offsets, and resumes it."""
        self.worker.request("PUT", f"/connectors/{name}/stop")
        change = (
            ("PATCH", f"/connectors/{name}/offsets", {"offsets": offsets})
            if offsets
            else ("DELETE", f"/connectors/{name}/offsets")
        )
        eventually(lambda: self.worker.request(*change)[0] == 200, "the offsets to change")
        self.worker.request("PUT", f"/connectors/{name}/resume")
