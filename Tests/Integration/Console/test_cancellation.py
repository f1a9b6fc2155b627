"""The registry, the console and Connect stop parsing and decoding when their client disconnects
(docs/design/tools-and-console.md)."""

import base64
import contextlib
import http.client
import json
import os
import time

from confluent_kafka import Producer

from support.clients.raw_client import zigzag
from support.connect.databases import eventually
from support.connect.standalone_worker import StandaloneWorker
from support.console.child_process import ChildProcessTest
from support.schemas.schema_registry import registry_port

NULLS = json.dumps({"type": "array", "items": "null"})


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as file:
        user, system = file.read().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


class Disconnects(ChildProcessTest):
    def setUp(self):
        self.start()

    def assert_disconnecting_stops_the_work(self, pid, port, path, body=None, clients=1, cpu_seconds_max=2.5):
        """Sends requests that need many seconds of CPU time, and disconnects while process `pid` works on them."""
        with contextlib.ExitStack() as connections:
            started = cpu_seconds(pid)
            for _ in range(clients):
                connection = http.client.HTTPConnection("127.0.0.1", port, timeout=90)
                connections.callback(connection.close)
                connection.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"})
            eventually(lambda: cpu_seconds(pid) > started + 1, "the work on the requests", timeout=30)
        disconnected = previous = cpu_seconds(pid)
        while True:
            time.sleep(1)
            if (current := cpu_seconds(pid)) - previous < 0.1:
                break
            self.assertLess(
                current - disconnected, cpu_seconds_max, "The process still works on the abandoned requests."
            )
            previous = current

    def test_the_registry_stops_comparing_schemas_when_the_client_disconnects(self):
        def schema(version):
            return json.dumps({"type": "integer", "title": f"v{version}", "enum": list(range(5_000))})

        self.registry.ok("PUT", "/config/s", {"compatibility": "NONE"})
        for version in range(30):
            self.registry.ok("POST", "/subjects/s/versions", {"schemaType": "JSON", "schema": schema(version)})
        self.registry.ok("PUT", "/config/s", {"compatibility": "FULL_TRANSITIVE"})
        body = json.dumps({"schemaType": "JSON", "schema": schema("new")})
        path = "/compatibility/subjects/s/versions?verbose=true"
        self.assert_disconnecting_stops_the_work(self.node.child(), registry_port(1), path, body, clients=30)

    def test_the_console_stops_searching_records_when_the_client_disconnects(self):
        prefix = b"\0" + self.registry.register("t-value", NULLS).to_bytes(4, "big")
        self.cluster.create_topic("t")
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        for _ in range(2_000):
            producer.produce("t", prefix + zigzag(50_000) + b"\0")
        self.assertEqual(producer.flush(90), 0)
        path = "/api/records/export?topic=t&from=earliest&value=absent"
        self.assert_disconnecting_stops_the_work(self.node.child(), self.console.port, path, clients=2)

    def test_connect_stops_decoding_the_record_of_a_dry_run_when_the_client_disconnects(self):
        item = "boolean"
        for depth in range(7):
            item = {"type": "record", "name": f"R{depth}", "fields": [{"name": "f", "type": item}]}
        schema = json.dumps({"type": "array", "items": item})
        prefix = b"\0" + self.registry.register("t-value", schema).to_bytes(4, "big")
        worker = StandaloneWorker(self.cluster, self.cluster.directory, self.cluster.port_base + 70)
        self.addCleanup(worker.kill)
        worker.start()
        config = {
            "connector.class": "FileStreamSink",
            "name": "sink",
            "topics": "t",
            "value.converter": "io.confluent.connect.avro.AvroConverter",
            "value.converter.schema.registry.url": f"http://127.0.0.1:{registry_port(1)}",
        }
        # The array lacks its end marker, so the decoder does all the work of the request and then fails.
        value = base64.b64encode(prefix + zigzag(100_000) + bytes(100_000)).decode()
        body = json.dumps({"config": config, "record": {"encoding": "base64", "value": value}})
        # Parsing the bodies cannot be cancelled. Without cancellation, a debug build needs about 14 s for all requests.
        self.assert_disconnecting_stops_the_work(
            worker.process.pid, worker.port, "/dry-run", body, clients=30, cpu_seconds_max=5
        )
