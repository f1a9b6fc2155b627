"""A standalone Connect worker, either Martlet's or Apache Kafka's, and a reader for the topics that it writes."""

import json
import os
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request

from confluent_kafka import Consumer, TopicPartition

from support.checker import cluster_metadata
from support.cluster import BINARY, Cluster
from support.connect.databases import eventually

MARTLET = [os.environ.get("MARTLET_CONNECT_BINARY", BINARY), "connect-standalone"]


def peak_mebibytes(process):
    with open(f"/proc/{process.pid}/status") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmHWM")) / 1024


class StandaloneWorker:
    def __init__(self, cluster, directory, port, command=None, **properties):
        self.command, self.port, self.process = command or MARTLET, port, None
        self.url, self.context, self.headers = f"http://127.0.0.1:{port}", None, {"Content-Type": "application/json"}
        self.config = os.path.join(directory, f"worker-{port}.properties")
        self.log_path = os.path.join(directory, f"worker-{port}.log")
        converter = "org.apache.kafka.connect.json.JsonConverter"
        settings = {
            "bootstrap.servers": cluster.bootstrap,
            "listeners": f"http://127.0.0.1:{port}",
            "key.converter": converter,
            "value.converter": converter,
            "offset.flush.interval.ms": 300,
            "offset.storage.file.filename": os.path.join(directory, "offsets"),
            **{name.replace("_", "."): value for name, value in properties.items()},
        }
        with open(self.config, "w") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items() if value is not None)

    def start(self):
        with open(self.log_path, "a") as log:
            self.process = subprocess.Popen([*self.command, self.config], stdout=log, stderr=log)
        eventually(self.is_ready, "the worker to start", timeout=600)
        return self

    def is_ready(self):
        try:
            return self.request("GET", "/health")[0] == 200
        except (OSError, ValueError):
            return False

    def log(self):
        with open(self.log_path, errors="replace") as file:
            return file.read()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def terminate(self):
        self.process.terminate()
        try:
            return self.process.wait(120)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"The worker did not stop. Its log ends with:\n{self.log()[-8000:]}") from None

    def request(self, method, path, body=None):
        """Returns the status and the parsed body of the response."""
        request = urllib.request.Request(
            self.url + path,
            method=method,
            headers=self.headers,
            data=None if body is None else json.dumps(body).encode(),
        )
        handlers = [urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.context)]
        try:
            response = urllib.request.build_opener(*handlers).open(request, timeout=180)
        except urllib.error.HTTPError as error:
            response = error
        except OSError:
            assert self.process.poll() is None, f"the worker exited\n{self.log()[-6000:]}"
            raise
        with response:
            return response.status, json.loads(response.read() or "null")

    def create(self, name, config):
        status, body = self.request("PUT", f"/connectors/{name}/config", config)
        assert status in (200, 201), body

    def delete(self, name):
        self.request("DELETE", f"/connectors/{name}")

    def offset(self, name):
        """Returns the committed offset of the connector's first source partition, or an empty dictionary."""
        listed = self.request("GET", f"/connectors/{name}/offsets")[1].get("offsets", [])
        # A Java worker also lists the internal partitions that Martlet's connectors have stored.
        offsets = [each for each in listed if "internal" not in each["partition"]]
        return offsets[0]["offset"] if offsets else {}

    def failure(self, name):
        """Returns the error of the connector or its first failed task, or None."""
        status = self.request("GET", f"/connectors/{name}/status")[1]
        parts = [status.get("connector", {}), *status.get("tasks", [])]
        return next((part["trace"] for part in parts if part.get("state") == "FAILED"), None)

    def warnings(self, name):
        """Returns the warnings of the connector and its tasks as one text."""
        status = self.request("GET", f"/connectors/{name}/status")[1]
        parts = [status.get("connector", {}), *status.get("tasks", [])]
        return "\n".join(warning for part in parts for warning in part.get("warnings", []))

    def metrics(self):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.url + "/metrics") as response:
            return response.read().decode()

    def wait(self, name, condition, what, timeout=180):
        """Waits for a condition, and fails early if the connector fails."""

        def check():
            result = condition()
            failure = None if result else self.failure(name)
            assert not failure, failure[:3000]
            return result

        return eventually(check, lambda: f"{what}\n{self.log()[-2000:]}", timeout)


class TopicReader:
    """Reads partition 0 of topics from the beginning, and keeps the committed records in `records` by topic."""

    def __init__(self, cluster):
        self.consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "reader",
                "enable.auto.commit": False,
                "fetch.wait.max.ms": 50,
                "log_level": 0,
            }
        )
        self.bootstrap, self.records = cluster.bootstrap, {}

    def close(self):
        self.consumer.close()

    def topics(self, prefix):
        return sorted(name for name in cluster_metadata(self.consumer).topics if name.startswith(prefix))

    def end(self, topic):
        return self.consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=60)[1]

    def read(self, topic):
        """Returns all records that the topic has now."""
        records = self.records.setdefault(topic, [])
        if topic not in self.topics(topic):
            return records
        position = records[-1].offset() + 1 if records else 0
        end = self.end(topic)
        if position < end:
            self.consumer.assign([TopicPartition(topic, 0, position)])
            deadline = time.monotonic() + 120
            while self.consumer.position([TopicPartition(topic, 0)])[0].offset < end:
                assert time.monotonic() < deadline, f"cannot read {topic} up to offset {end}"
                records += [record for record in self.consumer.consume(10_000, 0.05) if not record.error()]
            self.consumer.unassign()
        return records

    def payloads(self, topic):
        """Returns the values without their schemas. A tombstone is None."""
        return [record.value() and json.loads(record.value())["payload"] for record in self.read(topic)]


class WorkerTestCase(unittest.TestCase):
    """A test case whose tests share the brokers, one worker and a directory for files."""

    brokers = 1

    @classmethod
    def broker_settings(cls):
        return {}

    @classmethod
    def setUpClass(cls):
        cls.directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="martlet-connect-"))
        cls.cluster = Cluster(
            cls.brokers,
            group_initial_rebalance_delay_ms=0,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_min_isr=min(cls.brokers, 2),
            transaction_state_log_replication_factor=cls.brokers,
            **cls.broker_settings(),
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(timeout=120)
        cls.reader = TopicReader(cls.cluster)
        cls.addClassCleanup(cls.reader.close)
        cls.worker = cls.make_worker()
        cls.addClassCleanup(cls.worker.kill)
        cls.worker.start()

    @classmethod
    def make_worker(cls):
        return StandaloneWorker(
            cls.cluster, cls.directory, cls.cluster.port_base + 60, file_connector_directories=cls.directory
        )

    @classmethod
    def start_database(cls, kind, *options, **settings):
        server = kind(cls.cluster.port_base + 50, *options, **settings)
        cls.addClassCleanup(server.stop)
        return server

    def create(self, name, config):
        self.addCleanup(self.worker.delete, name)
        self.worker.create(name, config)

    def restart_worker(self):
        self.worker.kill()
        self.worker.start()
