"""Tests the data and the actions of the web console's API against real nodes."""

import base64
import csv
import http.server
import io
import json
import os
import random
import signal
import struct
import tempfile
import threading
import time
import unittest
import urllib.parse
import urllib.request

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.clients.raw_client import RawClient, string
from support.cluster import PORT_BASE, Cluster, run
from support.connect.databases import eventually
from support.connect.standalone_worker import StandaloneWorker
from support.console.console_client import ConsoleClient, code, start_console
from support.console.console_data import produce

SMALL_INTERNAL_TOPICS = {
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
}


def values(page):
    return [record["value"]["text"] for record in page["records"]]


class SingleNodeCase(unittest.TestCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, **SMALL_INTERNAL_TOPICS, **cls.settings)).start(120)
        cls.console = ConsoleClient(cls.cluster.http_port(1))

    def producer(self, **settings):
        return Producer({"bootstrap.servers": self.cluster.bootstrap, **settings})

    def fill(self, topic, count, partitions=1, value=str, first_time=1_700_000_000_000, **settings):
        """Creates a topic. Record `i` goes to partition `i % partitions` at `first_time + i`."""
        self.console.create_topic(topic, partitions, configs={"retention.ms": "-1"})
        producer = self.producer(**settings)
        for i in range(count):
            producer.produce(
                topic,
                value(i),
                f"key-{i}",
                i % partitions,
                timestamp=first_time + i,
                headers={"parity": "odd" if i % 2 else "even"},
            )
        self.assertEqual(producer.flush(90), 0)

    def commit(self, group, topic, offsets):
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, *pair) for pair in enumerate(offsets)], asynchronous=False)
        consumer.close()


class LagLookUps(SingleNodeCase):
    def fetches(self):
        return sum(
            float(line.split()[-1])
            for line in self.cluster.nodes[1].metrics().splitlines()
            if line.startswith("kafka_network_requestmetrics_requests_total{") and '"Fetch"' in line
        )

    def test_the_console_reports_the_lag_in_seconds_of_every_group_although_its_fetches_are_rate_limited(self):
        groups, partitions = 120, 8
        self.fill("behind", groups * partitions, partitions)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        for number in range(groups):
            offsets = [TopicPartition("behind", partition, number) for partition in range(partitions)]
            for future in admin.alter_consumer_group_offsets(
                [ConsumerGroupTopicPartitions(f"group-{number}", offsets)]
            ).values():
                future.result(60)
        before, began = self.fetches(), time.monotonic()
        self.console.wait("groups", lambda found: sum(bool(group["lagSeconds"]) for group in found["groups"]) == groups)
        eventually(lambda: self.fetches() - before > 150, "look-ups after the first sample")
        # The console may fetch 100 records for its first lag sample, and 20 records per second afterwards.
        self.assertLessEqual(self.fetches() - before, 100 + 20 * (time.monotonic() - began))


class Records(SingleNodeCase):
    def pages(self, **query):
        page = self.console.get("records", **query)
        yield page
        while not page["done"]:
            yield (page := self.console.get("records", **query, cursor=page["cursor"]))

    def test_paging_through_a_topic_returns_every_record_once_in_timestamp_order(self):
        self.fill("paged", 100, partitions=3, **{"compression.type": "zstd"})
        pages = list(self.pages(topic="paged", limit=7, **{"from": "earliest"}))
        self.assertEqual([value for page in pages for value in values(page)], [str(i) for i in range(100)])
        self.assertEqual(pages[0]["remaining"], 93)
        for query, expected in [
            ({"limit": 3}, [97, 98, 99]),
            ({"from": "time", "time": 1_700_000_000_098}, [98, 99]),
            ({"from": "offset", "offset": 32, "partition": 0}, [96, 99]),
            ({"from": "end"}, []),
            ({"from": "offset", "offset": 2**63 - 1}, []),
            ({"from": "time", "time": 2**62}, []),
            ({"from": "earliest", "key": "key-9", "header": "parity=even"}, [90, 92, 94, 96, 98]),
            ({"value": "7", "limit": 2}, [87, 97]),
        ]:
            self.assertEqual(values(self.console.get("records", topic="paged", **query)), [*map(str, expected)], query)

    def test_a_record_search_that_reaches_its_scan_limit_continues_from_the_returned_cursor(self):
        self.fill("large", 200, value=lambda i: "a" * 100_000 + ("aab" if i == 199 else ""))
        pages = list(self.pages(topic="large", value="aaab", **{"from": "earliest"}))
        self.assertEqual(pages[0]["records"], [])
        self.assertLess(max(page["scannedBytes"] for page in pages), 18 << 20)
        self.assertEqual(sum(page["scanned"] for page in pages), 200)
        [found] = pages[-1]["records"]
        self.assertEqual((found["offset"], found["value"]["size"], found["value"]["truncated"]), (199, 100_003, True))

    def test_the_console_api_returns_new_records_as_text_json_or_base64_when_a_client_follows_a_topic(self):
        self.console.create_topic("live")
        cursor = self.console.get("records", topic="live", **{"from": "end"})["cursor"]
        self.console.post(
            "records/produce",
            topic="live",
            key="ff00",
            keyEncoding="hex",
            value='{"id":12345678901234567890}',
            headers=[{"name": "<b>", "value": None}],
        )
        [record] = self.console.get("records", topic="live", cursor=cursor, follow="true")["records"]
        self.assertEqual((record["key"]["text"], base64.b64decode(record["key"]["base64"])), (None, b"\xff\x00"))
        self.assertEqual(record["value"]["json"], '{\n  "id": 12345678901234567890\n}')
        self.assertEqual(record["headers"], [{"name": "<b>", "value": None}])
        self.assertEqual(code(self.console.try_post("records/produce", topic="mistyped", value="x")), "not_found")

    def test_the_console_api_returns_an_integer_as_a_string_if_javascript_would_round_it(self):
        self.console.create_topic("future", configs={"message.timestamp.after.max.ms": str(2**63 - 1)})
        producer = self.producer()
        producer.produce("future", "x", timestamp=2**53 + 1)
        producer.flush(90)
        self.assertEqual(self.console.get("records", topic="future")["records"][0]["timestamp"], str(2**53 + 1))

    def test_the_console_returns_a_deeply_nested_json_record_without_indentation(self):
        nested = "[" * 23 + "0," * 1000 + "0" + "]" * 23
        self.fill("nested", 1, value=lambda _: nested)
        self.assertTrue(self.console.get("records", topic="nested")["records"][0]["value"]["json"] == nested)

    def test_the_record_browser_skips_a_record_with_a_warning_if_the_record_has_too_many_headers(self):
        self.fill("headers", 1)
        producer = self.producer()
        producer.produce("headers", "many", headers=[("h", None)] * 10_001)
        self.assertEqual(producer.flush(90), 0)
        page = self.console.get("records", topic="headers")
        self.assertEqual((values(page), page["done"]), (["0"], True))
        self.assertIn("10001 headers", page["warnings"][0])

    def test_a_record_export_contains_untruncated_records_and_escapes_spreadsheet_formulas(self):
        texts = ["=1+1", 'a,"b"\r\nc', "x" * 70_000, ' @a;"=b\n+c-d']
        self.fill("exported", 4, value=texts.__getitem__)
        target = "/api/records/export?topic=exported&from=earliest&format="
        lines = self.console.send("GET", target + "jsonl")[1].splitlines()
        self.assertEqual([json.loads(line)["value"] for line in lines], texts)
        self.assertIn("attachment", self.console.headers["Content-Disposition"])
        rows = csv.DictReader(io.StringIO(self.console.send("GET", target + "csv")[1].decode(), newline=""))
        self.assertEqual([row["value"] for row in rows], ["'=1+1", *texts[1:3], " '@a;\"'=b\n'+c-d"])

    def test_a_transaction_that_is_aborted_through_the_console_api_is_hidden_from_read_committed_consumers(self):
        self.fill("ledger", 1)
        producer = self.producer(**{"transactional.id": "stuck", "log_level": 0})
        producer.init_transactions(90)
        producer.begin_transaction()
        producer.produce("ledger", "aborted")
        producer.flush(90)
        [listed] = self.console.get("transactions")["transactions"]
        self.assertEqual((listed["state"], listed["partitions"]), ("Ongoing", [{"topic": "ledger", "partition": 0}]))
        self.console.post("transactions/abort", id="stuck", confirm="stuck")
        self.console.post("records/produce", topic="ledger", value="after")
        self.console.wait(
            "records", lambda page: values(page) == ["0", "after"], topic="ledger", isolation="read_committed"
        )
        self.assertEqual(values(self.console.get("records", topic="ledger")), ["0", "aborted", "after"])


class Resources(SingleNodeCase):
    def test_a_topic_can_be_created_changed_and_deleted_through_the_console_api(self):
        console = self.console
        console.create_topic("orders", 2, configs={"retention.ms": "60000"})
        self.assertEqual(code(console.try_post("topics/create", name="orders")), "conflict")
        self.assertEqual(code(console.try_post("topics/create", name="a b")), "invalid_request")
        console.post(
            "topics/configure",
            name="orders",
            confirm="orders",
            configs={"retention.ms": None, "cleanup.policy": "compact"},
        )
        console.post("topics/add-partitions", name="orders", count=3, confirm="orders")
        topic = console.wait("topic", lambda topic: len(topic["partitions"]) == 3, name="orders")
        self.assertEqual(
            {c["name"]: c["value"] for c in topic["configs"] if not c["isDefault"]}, {"cleanup.policy": "compact"}
        )
        console.post("topics/delete", name="orders", confirm="orders")
        eventually(lambda: code(console.try_get("topic", name="orders")) == "not_found", "the deletion")
        self.assertEqual(
            [event["summary"] for event in console.get("timeline", topic="orders")["events"]],
            ["Topic orders was deleted", "Topic orders was created"],
        )

    def test_an_offset_reset_of_a_lagging_group_commits_the_previewed_offsets(self):
        console, group = self.console, "../a group?"
        self.fill("lagging", 20, partitions=2, first_time=int(time.time() * 1000) - 3_600_000)
        self.commit(group, "lagging", [4, 10])
        for found in (
            console.wait("group", lambda found: found["history"]["lag"][-1:] == [6], id=group),
            next(listed for listed in console.get("groups")["groups"] if listed["id"] == group),
        ):
            self.assertEqual(found["lag"], 6)
            self.assertAlmostEqual(found["lagSeconds"], 3_600, delta=300)
        console.post("records/produce", topic="lagging", partition=1, value="x" * 1000)
        # The size and the rate of one record can belong to different samples.
        topic = console.wait(
            "topic", lambda topic: topic["size"] > 1000 and any(topic["history"]["recordsPerSecond"]), name="lagging"
        )
        self.assertEqual((topic["records"], [reader["id"] for reader in topic["groups"]]), (21, [group]))
        for request, targets in [
            ({"to": "earliest"}, [0, 0]),
            ({"to": "latest"}, [10, 11]),
            ({"to": "time", "value": 2**62}, [10, 11]),
            ({"to": "offset", "value": 99}, [10, 11]),
            ({"to": "shift", "value": str(2**63 - 1)}, [10, 11]),
            ({"to": "shift", "value": -5}, [0, 5]),
        ]:
            preview = console.post("groups/preview-reset", id=group, **request)["offsets"]
            self.assertEqual([(row["current"], row["target"]) for row in preview], [*zip([4, 10], targets)], request)
        console.post("groups/reset", id=group, offsets=preview, confirm=group)
        self.assertEqual([row["committed"] for row in console.get("group", id=group)["offsets"]], [0, 5])
        console.post("groups/delete", id=group, confirm=group)
        self.assertEqual(code(console.try_get("group", id=group)), "not_found")

    def test_the_console_api_rejects_an_offset_reset_while_the_group_has_members(self):
        self.fill("read", 2, partitions=2)
        for protocol in "classic", "consumer":
            consumer = Consumer(
                {
                    "bootstrap.servers": self.cluster.bootstrap,
                    "group.id": protocol,
                    "group.protocol": protocol,
                    "client.id": "reader",
                }
            )
            self.addCleanup(consumer.close)
            consumer.subscribe(["read"])
            eventually(lambda: consumer.poll(0.1) or consumer.assignment(), "the assignment")
            group = self.console.wait("group", lambda group: group["rebalances"], id=protocol)
            self.assertEqual(
                [(member["clientId"], member["partitions"]) for member in group["members"]],
                [("reader", [{"topic": "read", "partitions": [0, 1]}])],
            )
            offsets = [{"topic": "read", "partition": 0, "target": 0}]
            self.assertEqual(
                code(self.console.try_post("groups/reset", id=protocol, offsets=offsets, confirm=protocol)), "conflict"
            )
        [event, *_] = self.console.wait("timeline", lambda found: found["events"], group="classic")["events"]
        self.assertEqual(event["kind"], "rebalance")
        self.assertIn("join", event["cause"])

    def test_the_console_omits_nonexistent_partitions_from_a_groups_offsets_even_if_they_are_assigned(self):
        self.fill("forged", 1)
        self.commit("forged", "forged", [0])
        client = self.enterContext(RawClient(self.cluster.port(1), timeout=90))
        # This client is the group's only member, so it becomes the leader and can write the assignment.
        joined = client.call(
            "JoinGroup",
            0,
            GroupId="forged",
            SessionTimeoutMs=10_000,
            ProtocolType="consumer",
            Protocols=[{"Name": "r", "Metadata": bytes(10)}],
        )
        numbers = struct.pack(">4i", 3, -1, 0, 1)
        assignment = struct.pack(">hi", 0, 2) + string("forged") + numbers + string("x" * 250) + numbers + bytes(4)
        synced = client.call(
            "SyncGroup",
            0,
            GroupId="forged",
            GenerationId=joined["GenerationId"],
            MemberId=joined["MemberId"],
            Assignments=[{"MemberId": joined["MemberId"], "Assignment": assignment}],
        )
        self.assertEqual(synced["ErrorCode"], 0)
        group = self.console.wait("group", lambda group: group["members"], id="forged")
        self.assertEqual([entry["topic"] for entry in group["members"][0]["partitions"]], ["forged"])
        self.assertEqual([(entry["topic"], entry["partition"]) for entry in group["offsets"]], [("forged", 0)])

    def test_the_administration_endpoints_of_the_console_api_return_the_current_state_of_the_cluster(self):
        console = self.console
        console.post("users/set", name="ann", mechanism="SCRAM-SHA-256", password="secret", confirm="ann")
        console.wait("users", lambda found: [user["name"] for user in found["users"]] == ["ann"])
        console.post("users/delete", name="ann", mechanism="SCRAM-SHA-256", confirm="ann")
        console.wait("users", lambda found: not found["users"])
        quota = {"entity": {"user": None}, "limits": {"producer_byte_rate": 10**9}}
        console.post("quotas/set", **quota, confirm="quota")
        console.wait("quotas", lambda found: found["quotas"] == [quota])
        self.assertFalse(console.get("acls")["enabled"])
        self.assertIn("quorum-size", [finding["check"] for finding in console.get("doctor")["findings"]])
        self.assertIn("node.id", [config["name"] for config in console.get("broker", id=1)["configs"]])
        self.assertEqual(code(console.try_get("connectors")), "not_configured")

    def test_the_cluster_endpoint_omits_the_topic_list_if_the_client_already_has_the_current_list(self):
        self.console.create_topic("mapped")
        full = self.console.get("cluster")
        self.assertIn({"name": "mapped", "internal": False, "partitions": [[1, 0, [1], [1]]]}, full["topics"])
        self.assertIsNone(self.console.get("cluster", since=full["version"])["topics"])
        self.console.create_topic("mapped-too")
        self.assertIsNotNone(self.console.get("cluster", since=full["version"])["topics"])

    def test_no_value_of_an_api_parameter_crashes_the_console(self):
        self.fill("fuzzed", 3)
        self.commit("fuzzed", "fuzzed", [1])
        names = (
            "name id topic partition partitions count replicationFactor offset time from to value cursor limit key "
            "header headers configs offsets replicas entity limits kind group version subject action"
        ).split()
        hostile = [
            None,
            "",
            "fuzzed",
            "fuzzed",
            "fuzzed",
            -1,
            0,
            2**31,
            2**63 - 1,
            -(2**63),
            1e308,
            [],
            [-1],
            [{}],
            {"": []},
            "x" * 40_000,
            "\0",
            "shift",
            "time",
            "offset",
            "zzzzzzzzzzzz._.",
            "é́",
            True,
        ]
        reads = "records records/export topic group broker timeline explain cluster".split()
        writes = "groups/preview-reset groups/reset records/produce quotas/set reassignments/start acls/create".split()
        generator = random.Random(36)
        for _ in range(400):
            body = {"id": "fuzzed", "topic": "fuzzed", "name": "fuzzed", "confirm": "fuzzed", "to": "shift", "value": 1}
            body |= {name: generator.choice(hostile) for name in generator.sample(names, 3)}
            route = generator.choice(reads + writes)
            if route in reads:
                status = self.console.send("GET", f"/api/{route}?{urllib.parse.urlencode(body)}")[0]
            else:
                status = self.console.try_post(route, **body)[0]
            self.assertIn(status, (200, 400, 404, 409, 414, 428, 431), (route, str(body)[:500]))


class Services(SingleNodeCase):
    settings = {
        "console.connect.urls": f"http://127.0.0.1:{PORT_BASE + 60},http://127.0.0.1:1",
        "schema.registry.listeners": f"http://127.0.0.1:{PORT_BASE + 61}",
        "schema.registry.kafkastore.topic.replication.factor": 1,
    }

    def register(self, subject, kind, text):
        request = urllib.request.Request(
            f"http://127.0.0.1:{PORT_BASE + 61}/subjects/{subject}/versions",
            headers={"Content-Type": "application/json"},
            data=json.dumps({"schemaType": kind, "schema": text}).encode(),
        )
        with urllib.request.urlopen(request, timeout=90) as response:
            return json.load(response)["id"]

    def test_the_console_api_decodes_records_of_every_schema_type_to_json(self):
        for kind, text, payload in [
            ("AVRO", '{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}', b"\x54"),
            ("PROTOBUF", 'syntax = "proto3"; message R { int32 n = 1; }', b"\x00\x08\x2a"),
            ("JSON", '{"type":"object","properties":{"n":{"type":"integer"}}}', b'{"n":42}'),
        ]:
            self.console.create_topic(kind)
            schema = self.register(f"{kind}-value", kind, text)
            framed = b"\0" + schema.to_bytes(4, "big") + payload
            self.console.post("records/produce", topic=kind, value='{"n": 42}', valueEncoding="schema")
            for value in framed, b"\0\x7f\0\0\0", framed[:5] + b"\xff":
                self.console.post("records/produce", topic=kind, value=value.hex(), valueEncoding="hex")
            encoded, foreign, unknown, corrupt = (
                r["value"] for r in self.console.get("records", topic=kind)["records"]
            )
            self.assertEqual(encoded, foreign)
            self.assertEqual((json.loads(foreign["json"]), foreign["schema"]["id"]), ({"n": 42}, schema))
            self.assertTrue(unknown["schemaError"] and corrupt["schemaError"])
            self.assertEqual(len(self.console.get("records", topic=kind, value='"n":42')["records"]), 2)
            mismatch = self.console.try_post("records/produce", topic=kind, value='{"n": "x"}', valueEncoding="schema")
            self.assertEqual(code(mismatch), "invalid_request")

    def test_the_schema_endpoint_of_the_console_returns_the_differences_from_the_previous_schema_version(self):
        for symbols in ["A", "C"], ["A", "B", "C"]:
            self.register("history", "AVRO", json.dumps({"type": "enum", "name": "E", "symbols": symbols}))
        self.assertIn("history", self.console.get("schemas")["subjects"])
        latest = self.console.get("schema", subject="history")
        self.assertEqual((latest["versions"], latest["against"], latest["compatibility"]), ([1, 2], 1, "BACKWARD"))
        self.assertEqual([line for line in latest["diff"] if line["op"] != " "], [{"op": "+", "text": '    "B",'}])
        self.assertIsNone(self.console.get("schema", subject="history", version=1)["diff"])
        self.assertEqual(code(self.console.try_get("schema", subject="missing")), "not_found")

    def test_the_console_api_does_not_reveal_the_secrets_of_a_connector_that_it_manages(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        worker = StandaloneWorker(self.cluster, directory, PORT_BASE + 60, file_connector_directories=directory)
        self.addCleanup(worker.kill)
        worker.start().create(
            "sink",
            {
                "connector.class": "FileStreamSink",
                "topics": "t",
                "file": os.path.join(directory, "out"),
                "connection.password": "hunter2",
                "other.url": "https://ann:hunter2@example/",
            },
        )
        selected = {"cluster": worker.url, "name": "sink"}
        shown = self.console.wait("connector", lambda found: found["tasks"], **selected)
        self.assertNotIn("hunter2", json.dumps(shown))
        self.assertEqual(shown["config"]["topics"], "t")
        self.console.post("connectors/action", **selected, action="pause")
        listed = self.console.wait(
            "connectors", lambda found: found["clusters"][0]["connectors"][0]["state"] == "PAUSED"
        )
        self.assertIn("did not respond", listed["clusters"][1]["error"])
        elsewhere = f"http://127.0.0.1:{self.cluster.http_port(1)}"
        self.assertEqual(code(self.console.try_get("connector", cluster=elsewhere, name="sink")), "not_found")
        self.assertEqual(
            code(self.console.try_post("connectors/action", **selected, action="delete")), "confirmation_required"
        )
        self.console.post("connectors/action", **selected, action="delete", confirm="sink")
        self.assertEqual(worker.request("GET", "/connectors")[1], [])

    def test_secrets_that_appear_in_a_connectors_status_message_are_masked(self):
        config = {"connector.class": "Jdbc", "url": "jdbc:db://host/shop?password=hunter2", "pin": "hunter3"}
        message = f"No driver for {config['url']} and hunter3"
        task = {"id": 0, "state": "FAILED", "trace": message, "retrying": message, "warnings": [message]}
        task["sink_tables"] = [{"table": "db.t", "uncommitted_rows": 1, "failure": message, "failing_since": 1}]
        status = {"connector": {"state": "FAILED", "trace": message}, "tasks": [task]}
        responses = {
            "/connectors": {"c": {"status": status, "info": {"config": config}}},
            "/connectors/c/status": status,
            "/connectors/c/config": config,
            "/connectors/c/topics": {},
            "/connector-plugins/Jdbc/config": [{"name": "pin", "type": "PASSWORD"}],
        }

        class Worker(http.server.BaseHTTPRequestHandler):
            """A fake Connect worker with a third-party plug-in whose errors quote the connector's configuration."""

            def do_GET(self):
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(json.dumps(responses[self.path.split("?")[0]]).encode())

        worker = self.enterContext(http.server.HTTPServer(("127.0.0.1", PORT_BASE + 60), Worker))
        threading.Thread(target=worker.serve_forever, daemon=True).start()
        self.addCleanup(worker.shutdown)
        [listed] = self.console.get("connectors")["clusters"][0]["connectors"]
        for shown in listed, self.console.get("connector", name="c"):
            [task] = shown["tasks"]
            self.assertEqual(
                [shown["trace"], task["trace"], task["retrying"], *task["warnings"], task["sinkTables"][0]["failure"]],
                ["No driver for [hidden] and [hidden]"] * 5,
            )
            self.assertRegex(shown["findings"][0]["evidence"], r"No driver for \[hidden] and \[hidden]$")

    def test_saving_a_connector_reveals_no_secret_in_responses_or_the_audit_log(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        worker = StandaloneWorker(self.cluster, directory, PORT_BASE + 60, file_connector_directories=directory)
        self.addCleanup(worker.kill)
        worker.start()
        config = {
            "connector.class": "FileStreamSink",
            "topics": "t",
            "file": os.path.join(directory, "out"),
            "connection.password": "hunter2",
            "other.url": "https://ann:hunter2@example/",
        }

        def rejected(action, name, settings):
            result = self.console.post("connectors/validate", action=action, name=name, config=settings)
            self.assertNotIn("hunter2", json.dumps(result))
            return [error["name"] for error in result["errors"]]

        def save(action, name, settings):
            return code(self.console.try_post(f"connectors/{action}", name=name, config=settings, confirm=name))

        self.assertEqual(rejected("create", "c", config), [])
        self.assertEqual(rejected("create", "c", {}), ["connector.class"])
        self.assertEqual(
            [save(action, "c", config) for action in ("configure", "create", "create")], ["not_found", "ok", "conflict"]
        )
        self.assertEqual(rejected("create", "c", config), ["name"])
        for name, value in (
            ("tasks.max", "0"),
            ("name", "d"),
            ("connector.class", "FileStreamSource"),
            ("copy.password", "[hidden]"),
        ):
            self.assertEqual(rejected("configure", "c", {name: value}), [name])
            self.assertEqual(save("configure", "c", {name: value}), "invalid_request")
        # A client may send the whole configuration back, including the placeholders of the masked secrets.
        shown = self.console.wait("connector", bool, name="c")["config"]
        self.assertEqual(save("configure", "c", shown | {"topics": "u"}), "ok")
        stored = config | {"name": "c", "topics": "u"}
        self.assertEqual(worker.request("PUT", "/connectors/c/config?onlyIfChanged=true", stored)[0], 204)
        log = self.cluster.nodes[1].tail(10_000)
        self.assertRegex(log, r"action=connectors/create target=c outcome=ok .*connection\.password")
        self.assertNotIn("hunter2", log)


class Failover(unittest.TestCase):
    def test_no_total_omits_the_partition_of_a_leader_that_does_not_respond(self):
        patient = {"broker_session_timeout_ms": 120_000, "replica_lag_time_max_ms": 120_000}
        cluster = self.enterContext(Cluster(3, **patient)).start(120)
        run(
            "topics",
            "--bootstrap-server",
            cluster.bootstrap,
            "--create",
            "--topic",
            "t",
            "--replica-assignment",
            "1,2,3",
        )
        produce(cluster, "t", [{"value": "x", "partition": partition} for partition in range(3)])
        active = eventually(cluster.controller, "a controller")
        console, frozen = ConsoleClient(cluster.http_port(active)), active % 3 + 1

        def totals(listed):
            (topic,) = (topic for topic in listed["topics"] if topic["name"] == "t")
            return [topic[name] for name in ("records", "size", "recordsPerSecond")]

        console.wait("topics", lambda listed: totals(listed)[0] == 3 and None not in totals(listed))
        cluster.nodes[frozen].process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster.nodes[frozen].process.send_signal, signal.SIGCONT)
        console.wait("topics", lambda listed: listed["sampledAt"] and totals(listed) == [None] * 3)
        self.assertIsNone(console.wait("topic", bool, name="t")["records"])
        self.assertIsNone(console.wait("cluster", bool)["history"]["recordsPerSecond"][-1])
        self.assertEqual(console.wait("groups", bool)["silentBrokers"], [frozen])

    def test_the_timeline_explains_a_failover_that_happened_before_the_console_was_opened(self):
        cluster = self.enterContext(Cluster(3, auto_leader_rebalance_enable="false")).start(120)
        cluster.create_topic("t", 6)
        victim = eventually(cluster.controller, "a controller")
        survivor = victim % 3 + 1
        polling = ConsoleClient(start_console(self, "--bootstrap-server", cluster.bootstrap))
        polling.wait("cluster", lambda found: found["totals"]["partitions"] == 6 and found["controllerId"])
        cluster.nodes[victim].kill()
        polling.wait("cluster", lambda found: found["totals"]["underReplicated"] == 6 and found["controllerId"])

        console = ConsoleClient(cluster.http_port(survivor))
        state = console.wait("cluster", lambda found: found["controllerId"] not in (None, victim))
        self.assertEqual({broker["id"] for broker in state["brokers"] if broker["state"] == "down"}, {victim})
        self.assertEqual({(row["broker"], row["lag"]) for row in console.get("catch-up")["replicas"]}, {(victim, None)})
        self.assertIn(f"roker {victim}", json.dumps(console.get("explain", kind="partition", name="t-0")["findings"]))
        fenced = f"Broker {victim} was fenced, because its heartbeats stopped."
        expected = {
            (f"2 partitions elected a new leader in place of broker {victim}", fenced),
            (f"4 partitions removed broker {victim} from the ISR", fenced),
        }

        def explained(timeline):
            return {(event["summary"], event["cause"]) for event in timeline["events"]}

        for client in console, polling:
            timeline = client.wait("timeline", lambda found: expected <= explained(found))
            self.assertIn(f"Controller {state['controllerId']} became active", str(explained(timeline)))

        console.post("reassignments/start", topic="t", partition=0, replicas=[victim], confirm="t")
        console.wait("reassignments", lambda found: [move["partition"] for move in found["reassignments"]] == [0])
        console.post("reassignments/cancel", topic="t", partition=0, confirm="t")
        cluster.nodes[victim].start()
        console.wait("cluster", lambda found: found["totals"]["underReplicated"] == 0)
        self.assertGreater(console.post("cluster/elect-preferred", confirm="elect")["elected"], 0)
        console.wait("timeline", lambda found: "Preferred leader election" in str(explained(found)))
        cluster.nodes[victim].terminate(90)
        causes = {
            event["cause"]
            for event in console.wait("timeline", lambda found: f"Broker {victim} stopped" in str(explained(found)))[
                "events"
            ]
        }
        self.assertLessEqual({"The follower caught up with the leader.", f"Broker {victim} is shutting down."}, causes)

    def test_the_cluster_endpoint_of_the_console_keeps_responding_during_broker_and_quorum_outages(self):
        cluster = self.enterContext(Cluster(3)).start(120)
        cluster.create_topic("t", 3)
        console = ConsoleClient(cluster.http_port(1))
        console.wait("topics", lambda found: found["sampledAt"])
        cluster.nodes[2].pause()
        console.wait("cluster", lambda found: [broker["state"] for broker in found["brokers"]] == ["up", "down", "up"])
        console.post("records/produce", topic="t", value="x")
        console.wait("records", lambda page: values(page) == ["x"], topic="t")
        cluster.nodes[3].kill()
        console.wait("cluster", lambda found: found["controllerId"] is None and found["topics"])
        console.wait("doctor", lambda found: "quorum" in found["findings"][0]["check"])
        self.assertIn("Broker 2 is down", json.dumps(console.get("timeline")))


class Deployments(unittest.TestCase):
    def test_the_console_of_a_controller_only_node_reads_its_data_from_the_brokers(self):
        cluster = self.enterContext(Cluster(2))
        controller, broker = cluster.nodes[1], cluster.nodes[2]
        for node, role, listener in (controller, "controller", 1), (broker, "broker", 0):
            node.write_config(
                process_roles=role,
                listeners=node.properties["listeners"].split(",")[listener],
                controller_quorum_voters=f"1@127.0.0.1:{cluster.controller_port(1)}",
            )
        cluster.format()
        controller.start()
        controller.wait_ready(120)
        console = ConsoleClient(cluster.http_port(1))
        self.assertIn("no broker has registered", console.session()["notice"])
        broker.start()
        console.wait("cluster", lambda found: [(b["id"], b["state"]) for b in found["brokers"]] == [(2, "up")])

    def test_the_console_reaches_its_own_node_although_the_advertised_address_is_unreachable(self):
        cluster = self.enterContext(Cluster(1, advertised_listeners="PLAINTEXT://127.0.0.1:1")).start(120)
        console = ConsoleClient(cluster.http_port(1))
        console.create_topic("t")
        console.post("records/produce", topic="t", value="hello")
        self.assertEqual(values(console.get("records", topic="t")), ["hello"])

    def test_a_standalone_console_serves_its_pages_even_if_the_cluster_is_unreachable(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        os.mkdir(assets := os.path.join(directory, "assets"))
        for path in os.path.join(assets, "index.html"), os.path.join(directory, "secret.js"):
            with open(path, "w") as file:
                file.write("edited")
        console = ConsoleClient(start_console(self, "--bootstrap-server", "127.0.0.1:1", "--assets", assets))
        self.assertEqual(console.send("GET", "/"), (200, b"edited"))
        self.assertEqual(console.send("GET", "/assets/..%2Fsecret.js")[0], 404)
        self.assertEqual(code(console.try_get("cluster")), "unavailable")
        self.assertIn("host:port", run("console", "--listener", "x", check=False).stderr)
