"""Attacks the web console's memory and connections. Both must stay bounded without a restart of the console."""

import contextlib
import json
import os
import random
import re
import socket
import unittest
import urllib.parse
import urllib.request

from confluent_kafka import Producer

from support.clients.raw_client import zigzag
from support.cluster import PORT_BASE, ROOT, Cluster, many_descriptors
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code

MIB = 2**20
REGISTRY = f"http://127.0.0.1:{PORT_BASE + 61}"
# Unicode normalization of this text takes quadratic time, because its combining marks are in the wrong order.
MARKS = "a" + "\u0301" * 9_000 + "\u0316" * 9_000


class Limits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            Cluster(
                1,
                **{
                    "schema.registry.listeners": REGISTRY,
                    "schema.registry.kafkastore.topic.replication.factor": 1,
                    "schema.registry.authentication.method": "NONE",
                    "offsets.topic.num.partitions": 1,
                    "transaction.state.log.num.partitions": 1,
                    "transaction.state.log.replication.factor": 1,
                    "transaction.state.log.min.isr": 1,
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                    "super.users": "User:ANONYMOUS",
                    "console.connect.urls": "http://127.0.0.1:1",
                },
            )
        ).start(120)
        cls.port = cls.cluster.http_port(1)
        cls.console = ConsoleClient(cls.port)

    def tearDown(self):
        # The node restarts a crashed console so quickly that a test's next request might not notice the crash.
        self.assertNotIn("childProcessRestarting", self.cluster.nodes[1].tail(10_000))

    def fill(self, topic, values, partitions=1):
        self.console.create_topic(topic, partitions)
        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "compression.type": "zstd",
                "linger.ms": 200,
                "message.max.bytes": 64 * MIB,
                "queue.buffering.max.messages": 0,
            }
        )
        for number, value in enumerate(values):
            producer.produce(topic, value, partition=number % partitions)
        self.assertEqual(producer.flush(120), 0)

    def register(self, subject, kind, text):
        """Registers a schema, and returns the prefix of the records that use it."""
        request = urllib.request.Request(
            f"{REGISTRY}/subjects/{subject}/versions",
            headers={"Content-Type": "application/json"},
            data=json.dumps({"schemaType": kind, "schema": text}).encode(),
        )
        with urllib.request.urlopen(request, timeout=90) as response:
            return b"\0" + json.load(response)["id"].to_bytes(4, "big")

    @contextlib.contextmanager
    def bounded_memory(self, mebibytes=400):
        """Fails if the peak resident memory of the node and its child process grows by more than the limit."""
        node = self.cluster.nodes[1]
        self.console.get("session")
        processes = node.process.pid, node.child()

        def peak():
            total = 0
            for pid in processes:
                with open(f"/proc/{pid}/status") as status:
                    total += int(re.search(r"VmHWM:\s*(\d+)", status.read())[1])
            return total // 1024

        for pid in processes:
            with open(f"/proc/{pid}/clear_refs", "w") as reset:
                reset.write("5")
        before = peak()
        yield
        self.assertLess(peak() - before, mebibytes)

    def connect(self, request):
        connection = self.enterContext(socket.socket())
        connection.settimeout(90)
        connection.connect(("127.0.0.1", self.port))
        with contextlib.suppress(ConnectionError):  # The node may close this connection for a newer one.
            connection.sendall(request)
        return connection

    def export(self, topic, **query):
        query = urllib.parse.urlencode({"topic": topic, "from": "earliest", "limit": 100_000} | query)
        status, body = self.console.send("GET", f"/api/records/export?{query}")
        self.assertEqual(status, 200)
        return body, self.console.headers["X-Export-Complete"] == "true"

    def test_the_console_uses_bounded_memory_when_small_records_decode_to_large_values(self):
        item = {"type": "record", "name": "R", "fields": [{"name": "n" * 1_000, "type": "null"}]}
        prefix = self.register("names-value", "AVRO", json.dumps({"type": "array", "items": item}))
        # Each record has at most 9 bytes, but decodes to 3 MB or 50 MB.
        self.fill("names", [prefix + zigzag(count) + b"\0" for count in [3_000] * 300 + [50_000] * 3])
        with self.bounded_memory():
            page = self.console.get("records", topic="names", limit=500)
            self.assertEqual((len(page["records"]), len(page["warnings"])), (303, 1))
            self.assertLess(
                self.console.get("records", topic="names", value="nnn", **{"from": "earliest"})["scanned"], 10
            )
            self.assertFalse(self.export("names")[1])
            self.assertIn(
                "too large", self.console.get("records", topic="names", limit=1)["records"][0]["value"]["schemaError"]
            )

    def test_the_console_uses_bounded_memory_when_one_record_decodes_to_millions_of_values(self):
        fields = "".join(f"int32 f{number} = {number};" for number in range(1, 100))
        for topic, kind, schema, payload in [
            ("nested", "JSON", "{}", b"[" + b"0," * 10 * MIB + b"0]"),
            (
                "defaults",
                "PROTOBUF",
                f'syntax = "proto3"; message R {{ repeated E e = 1; }} message E {{ {fields} }}',
                b"\0" + b"\x0a\0" * 120_000,
            ),
        ]:
            self.fill(topic, [self.register(f"{topic}-value", kind, schema) + payload])
            with self.subTest(kind), self.bounded_memory():
                self.assertTrue(self.console.get("records", topic=topic)["records"][0]["value"]["schemaError"])

    def test_a_record_export_uses_bounded_memory_even_if_decompression_and_escaping_enlarge_the_records(self):
        self.fill("escaped", [b"\1" * 30 * MIB, b'"' * 7 * MIB] * 4)
        for query in {"format": "csv"}, {"from": "newest"}:
            with self.subTest(query), self.bounded_memory():
                self.assertFalse(self.export("escaped", **query)[1])

    def test_a_record_export_uses_bounded_memory_for_many_empty_records_in_many_partitions(self):
        self.fill("empty", [None] * 800_000, partitions=10)
        with self.bounded_memory(200):
            self.assertEqual(self.export("empty")[0].count(b"\n"), 100_000)

    def test_stalled_console_requests_of_one_user_do_not_block_the_requests_of_other_users(self):
        post = b"POST /api/login HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n" % (2 * MIB)
        for size in [2 * MIB - 1] * 8 + [1] * 8:
            self.connect(post + bytes(size))
        self.console.create_topic("stalled")
        with many_descriptors():
            for _ in range(200):
                self.connect(b"GET /api/cluster HTTP/1.1\r\nHo")
                self.console.get("session")

    def test_a_request_with_a_long_run_of_unicode_combining_marks_is_rejected(self):
        for line, header in [
            ("/", f"Host: {MARKS}"),
            ("/", f"Host: localhost\r\n{MARKS}: 1"),
            ("/api/session", f"Host: localhost\r\nCookie: {MARKS}"),
            (f"/api/{urllib.parse.quote(MARKS)}", "Host: localhost"),
            (f"/api/schema?subject={urllib.parse.quote(MARKS)}", "Host: localhost"),
        ]:
            with self.subTest(line[:20], header=header[:20]):
                response = self.connect(f"GET {line} HTTP/1.1\r\n{header}\r\n\r\n".encode()).recv(12)
                self.assertEqual(response, b"HTTP/1.1 400")

    def test_no_console_api_request_crashes_the_node_or_disturbs_a_producer(self):
        directory = os.path.join(ROOT, "Sources", "Console", "WebConsole", "Routes")
        source = ""
        for name in sorted(os.listdir(directory)):
            with open(os.path.join(directory, name)) as file:
                source += file.read()
        reads = re.findall(r'(?:addGetRoute\(|"GET", )"(?:/api/)?([a-z/-]+)"', source)
        writes = re.findall(r'(?:addPostRoute\(\s*|"POST", )"(?:/api/)?([a-z/-]+)"', source)
        names = sorted(set(re.findall(r'(?:parameters|header|entry)\.\w+\(\s*"(\w+)"', source)))
        self.assertTrue(len(reads) > 15 and len(writes) > 15 and len(names) > 30)
        scalars = [
            None,
            "",
            "fuzzed",
            "fuzzed-0",
            "-",
            "..",
            -1,
            0,
            1,
            2**15,
            2**31 - 1,
            2**31,
            2**63 - 1,
            -(2**63),
            1 - 2**63,
            1e308,
            -0.0,
            "NaN",
            "x" * 32_767,
            "x" * 32_768,
            "\0",
            "\ud800",
            "e\u0301\u202e",
            "\U0001f1e9" * 500,
            "zzzzzzzzzzzz._.",
            True,
            *"shift time offset hex base64 schema csv group partition CLUSTER".split(),
        ]
        generator = random.Random(36)

        def hostile():
            value = generator.choice(scalars)
            key = generator.choice(
                ["", "user", "ip", "retention.ms", "segment.bytes", "request_percentage", "x" * 40_000]
            )
            entry = {"topic": "fuzzed", "partition": 0, "target": 1, "name": "n"}
            return generator.choice(
                [value] * 4 + [[value], {key: value}, [entry | {generator.choice(list(entry)): value}]]
            )

        valid = {
            "id": "fuzzed",
            "topic": "fuzzed",
            "name": "fuzzed",
            "to": "shift",
            "value": "1",
            "partition": 0,
            "kind": "topic",
            "subject": "fuzzed-value",
            "principal": "User:x",
            "resourceType": "TOPIC",
            "count": 2,
            "resourceName": "t",
            "operation": "READ",
            "permission": "ALLOW",
            "mechanism": "SCRAM-SHA-256",
            "password": "p",
            "entity": {"user": "x"},
            "limits": {"producer_byte_rate": 1},
            "replicas": [1],
            "offsets": [{"topic": "fuzzed", "partition": 0, "target": 0}],
            "cluster": "http://127.0.0.1:1",
            "action": "pause",
        }
        self.register("fuzzed-value", "AVRO", '"int"')
        self.console.create_topic("traffic")
        failures = []
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "retries": 0, "error_cb": failures.append})
        for route in reads + writes:
            self.console.try_post("topics/create", name="fuzzed")
            for _ in range(int(os.environ.get("MARTLET_FUZZ_REQUESTS", 8))):
                producer.produce("traffic", "x", on_delivery=lambda error, _: error and failures.append(error))
                body = valid | {name: hostile() for name in generator.sample(names, 6)}
                if route in reads:
                    query = urllib.parse.urlencode(body, errors="surrogatepass")
                    status = self.console.send("GET", f"/api/{route}?{query}")[0]
                else:
                    status, response = self.console.send("POST", f"/api/{route}", json.dumps(body))
                    if status == 428:
                        text = json.dumps(body | {"confirm": json.loads(response)["error"]["expected"]})
                        cut = generator.randrange(len(text))
                        self.console.send(
                            "POST", f"/api/{route}", text[:cut] + generator.choice('"{[\\,e-') + text[cut + 1 :]
                        )
                        status = self.console.send("POST", f"/api/{route}", text)[0]
                self.assertIn(status, (200, 400, 403, 404, 409, 414, 431, 503), (route, str(body)[:500]))
        self.assertEqual((producer.flush(90), failures), (0, []))
        eventually(lambda: code(self.console.try_get("cluster")) == "ok", "the cluster page")
