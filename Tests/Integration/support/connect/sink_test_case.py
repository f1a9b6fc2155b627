"""The base class of the tests for the S3, HTTP and file connectors."""

import json

from confluent_kafka import Producer

from support.connect.databases import eventually
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase
from support.storage.object_store import ACCESS_KEY, BUCKET, SECRET_KEY, Endpoint, SeaweedFS

STRINGS = {"key.converter": "StringConverter", "value.converter": "StringConverter"}
PLAIN_JSON = {
    "key.converter": "StringConverter",
    "value.converter": "JsonConverter",
    "value.converter.schemas.enable": "false",
}
PARQUET = {
    "format_class": "io.confluent.connect.s3.format.parquet.ParquetFormat",
    "value_converter_schemas_enable": "true",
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


class S3TestCase(SinkTestCase):
    """A test case with SeaweedFS. Sinks reach it through `self.proxy`, which records requests and can inject faults."""

    @classmethod
    def start_store(cls):
        return cls.start_database(SeaweedFS)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.store = cls.start_store()
        cls.store.wait_until_ready()

    def setUp(self):
        self.proxy = self.endpoint(self.forward)

    def forward(self, request):
        return self.store.forward(request)

    def config(self, name, **settings):
        return {
            "connector.class": "io.confluent.connect.s3.S3SinkConnector",
            "topics": name,
            **PLAIN_JSON,
            "store.url": self.proxy.url,
            "s3.bucket.name": BUCKET,
            "aws.access.key.id": ACCESS_KEY,
            "aws.secret.access.key": SECRET_KEY,
            "flush.size": "3",
            "s3.retry.backoff.ms": "20",
            "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
            **dotted(settings),
        }

    def sink(self, name, **settings):
        self.create(name, self.config(name, **settings))
