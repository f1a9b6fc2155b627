"""Tests the serdes of MartletSchemas and the registry client against Confluent's Python serializers."""

import base64
import importlib
import json
import os
import re
import signal
import ssl
import subprocess
import tempfile
import unittest
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

from confluent_kafka.schema_registry import header_schema_id_serializer

from support.clients.swift_client import program
from support.cluster import ROOT, run
from support.connect.databases import eventually
from support.connect.standalone_worker import TopicReader
from support.schemas.avro_generator import record
from support.schemas.serde_scenarios import (
    ORDER,
    ORDER_SCHEMAS,
    REGISTRY_URL,
    RegistryCase,
    Scenarios,
    as_text,
    encoded,
    forward,
)
from support.security.certificates import Certificates

ADDRESS = record(("city", "string"), name="Address", namespace="shop")
# The value of the Swift type `Payment`, as `Serde.json()` writes it.
PAYMENT = {
    "id": "AB010203-0405-0607-0809-0A0B0C0D0E0F",
    "token": "00112233-4455-6677-8899-AABBCCDDEEFF",
    "amount": -9.99,
    "fee": 0.5,
    "paidAt": "2026-11-21T09:00:00.123Z",
    "settledAt": "1969-12-31T23:59:59.000001Z",
    "dueOn": "1969-07-20T00:00:00Z",
    "receipt": "APv/",
    "link": "https://example.com/a?b=c",
}


def serde(kind, schema, model="order", url=REGISTRY_URL, **more):
    properties = {name.replace("_", "."): str(value) for name, value in more.pop("properties", {}).items()}
    return {
        "format": kind,
        "model": model,
        "schema": schema and as_text(schema),
        "properties": {"schema.registry.url": url, **properties},
        **more,
    }


class Serdes(RegistryCase):
    def setUp(self):
        self.swift = Scenarios(self)

    def test_the_swift_serdes_exchange_records_with_confluents_python_serializers_in_every_format(self):
        for kind, schema in ORDER_SCHEMAS.items():
            for value in ORDER, {**ORDER, "note": "é"}:
                ours = self.swift.call("serialize", serde=serde(kind, schema), topic=kind, value=value)
                expected = {
                    "avro": {"note": None, **value},
                    "json": value,
                    "protobuf": {**value, "id": str(value["id"])},
                }
                self.assertEqual(self.python_read(kind, kind, ours), expected[kind])
                theirs = self.python_write(kind, f"python-{kind}", int.from_bytes(ours[1:5]), value)
                for reader in schema, None:
                    self.assertEqual(
                        self.swift.call("deserialize", serde=serde(kind, reader), topic=kind, payload=theirs), value
                    )
            self.assertEqual(self.registry.get_versions(f"{kind}-value"), [1])

    def test_a_serde_finds_the_schema_by_the_guid_in_a_record_header(self):
        for kind, schema in ORDER_SCHEMAS.items():
            schema_id, headers = self.register(f"source-{kind}", kind, schema), []
            data = self.python_write(
                kind, f"guid-{kind}", schema_id, ORDER, headers, **{"schema.id.serializer": header_schema_id_serializer}
            )
            self.assertEqual(
                self.swift.call(
                    "deserialize",
                    serde=serde(kind, schema),
                    topic="t",
                    payload=data,
                    header=dict(headers)["__value_schema_id"],
                ),
                ORDER,
            )

    def test_the_serdes_resolve_schema_references_in_every_format(self):
        avro, document = json.loads(json.dumps(ORDER_SCHEMAS["avro"])), json.loads(json.dumps(ORDER_SCHEMAS["json"]))
        avro["fields"][2]["type"], address = "shop.Address", document["properties"]["address"]
        document["properties"]["address"] = {"$ref": "address.json"}
        message = "message Address { string city = 1; }"
        proto = (
            ORDER_SCHEMAS["protobuf"]
            .replace(message, "")
            .replace("package shop;", 'package shop; import "address.proto";')
        )
        for kind, name, part, whole in [
            ("avro", "shop.Address", ADDRESS, avro),
            ("json", "address.json", address, document),
            ("protobuf", "address.proto", f'syntax = "proto3"; package shop; {message}', proto),
        ]:
            self.register(name, kind, part)
            writer = serde(kind, whole, references=[{"name": name, "subject": name}])
            data = self.swift.call("serialize", serde=writer, topic=f"references-{kind}", value=ORDER)
            self.assertEqual(self.python_read(kind, f"references-{kind}", data)["address"], ORDER["address"])
            self.assertEqual(self.swift.call("deserialize", serde=serde(kind, None), topic="t", payload=data), ORDER)

    def test_a_serde_converts_a_record_of_another_schema_version_to_the_applications_schema(self):
        readers = {
            "avro": (record(("channel", "string", {"default": "web"}), ("id", "long"), name="Order"), "web"),
            "protobuf": ('syntax = "proto3"; package shop; message Order { int64 id = 1; string channel = 9; }', ""),
        }
        for kind, (reader, channel) in readers.items():
            data = self.swift.call("serialize", serde=serde(kind, ORDER_SCHEMAS[kind]), topic=kind, value=ORDER)
            self.assertEqual(
                self.swift.call("deserialize", serde=serde(kind, reader, "summary"), topic=kind, payload=data),
                {"id": ORDER["id"], "channel": channel},
            )

    def test_avro_unions_decimals_and_recursion_map_to_swift_types(self):
        decimal = {"logicalType": "decimal", "precision": 9, "scale": 2}
        schema = record(
            ("choices", {"type": "array", "items": ["long", "string", ADDRESS]}),
            ("amount", {"type": "bytes", **decimal}),
            ("fee", {"type": "fixed", "name": "Fee", "size": 20, **decimal}),
            ("digest", {"type": "fixed", "name": "Digest", "size": 2}),
            ("children", {"type": "array", "items": "R"}),
        )
        leaf = {"choices": [], "amount": "1.28", "fee": "0.00", "digest": [0, 255], "children": []}
        value = {
            **leaf,
            "amount": "-1.28",
            "fee": "-0.05",
            "children": [leaf],
            "choices": [{"long": {"_0": 7}}, {"string": {"_0": "7"}}, {"address": {"_0": {"city": "Oslo"}}}],
        }
        shapes = serde("avro", schema, "shapes")
        data = self.swift.call("serialize", serde=shapes, topic="shapes", value=value)
        read = self.python_read("avro", "shapes", data)
        self.assertEqual(
            [read["choices"], read["amount"], read["fee"], read["children"][0]["amount"], read["digest"]],
            [[7, "7", {"city": "Oslo"}], Decimal("-1.28"), Decimal("-0.05"), Decimal("1.28"), b"\0\xff"],
        )
        self.assertEqual(self.swift.call("deserialize", serde=shapes, topic="shapes", payload=data), value)
        failure = self.swift.attempt("serialize", serde=shapes, topic="shapes", value={**value, "amount": "1.234"})
        self.assertRegex(failure["error"], "'amount'.*decimal")

    def exchange_payment(self, kind, schema, expected):
        """Checks that Python reads the payment as `expected`, and that Swift reads what Python writes for that."""
        payments, topic = serde(kind, schema, "payment"), f"payments-{kind}"
        ours = self.swift.call("serialize", serde=payments, topic=topic, value=PAYMENT)
        self.assertEqual(self.python_read(kind, topic, ours), expected)
        theirs = self.python_write(kind, f"python-{topic}", int.from_bytes(ours[1:5]), expected)
        self.assertEqual(self.swift.call("deserialize", serde=payments, topic=topic, payload=theirs), PAYMENT)

    def test_dates_decimals_uuids_and_data_map_to_avros_logical_types(self):
        decimal = {"logicalType": "decimal", "precision": 9, "scale": 2}
        fields = {
            "id": {"type": "string", "logicalType": "uuid"},
            "token": {"type": "fixed", "name": "Token", "size": 16},
            "amount": {"type": "bytes", **decimal},
            "fee": {"type": "fixed", "name": "Fee", "size": 8, **decimal},
            "paidAt": {"type": "long", "logicalType": "timestamp-millis"},
            "settledAt": ["null", {"type": "long", "logicalType": "timestamp-micros"}],
            "dueOn": {"type": "int", "logicalType": "date"},
            "receipt": "bytes",
            "link": "string",
        }
        expected = {
            "id": UUID(PAYMENT["id"]),
            "token": UUID(PAYMENT["token"]).bytes,
            "amount": Decimal("-9.99"),
            "fee": Decimal("0.50"),
            "paidAt": datetime(2026, 11, 21, 9, 0, 0, 123_000, UTC),
            "settledAt": datetime(1969, 12, 31, 23, 59, 59, 1, UTC),
            "dueOn": date(1969, 7, 20),
            "receipt": b"\0\xfb\xff",
            "link": PAYMENT["link"],
        }
        self.exchange_payment("avro", record(*fields.items()), expected)
        for topic, changed_fields, value, cause in [
            ("rounded", {}, {**PAYMENT, "amount": 1.234}, "'amount'.*7 digits before the decimal point and 2 after"),
            ("unitless", {"paidAt": "long"}, PAYMENT, "'paidAt'.*long"),
        ]:
            payments = serde("avro", record(*{**fields, **changed_fields}.items()), "payment")
            self.assertRegex(self.swift.attempt("serialize", serde=payments, topic=topic, value=value)["error"], cause)

    def test_dates_decimals_uuids_and_data_map_to_protobufs_published_types(self):
        # Importing the generated modules makes their files known to Python's Protobuf library.
        for module in (
            "google.protobuf.timestamp",
            "google.type.date",
            "confluent_kafka.schema_registry.confluent.types.decimal",
        ):
            importlib.import_module(f"{module}_pb2")
        schema = """syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/type/date.proto";
            import "confluent/types/decimal.proto";
            message Payment { string id = 1; bytes token = 2; confluent.type.Decimal amount = 3; string fee = 4;
              google.protobuf.Timestamp paidAt = 5; google.protobuf.Timestamp settledAt = 6;
              google.type.Date dueOn = 7; bytes receipt = 8; string link = 9; }"""
        expected = {
            **PAYMENT,
            "id": PAYMENT["id"].lower(),
            "token": encoded(UUID(PAYMENT["token"]).bytes),
            "amount": {"value": encoded((-999).to_bytes(2, signed=True)), "precision": 3, "scale": 2},
            "fee": "0.5",
            "dueOn": {"year": 1969, "month": 7, "day": 20},
        }
        self.exchange_payment("protobuf", schema, expected)

    def test_dates_decimals_uuids_and_data_have_the_formats_of_json_schema(self):
        schema = {
            "title": "Payment",
            "type": "object",
            "properties": {
                "id": {"type": "string", "format": "uuid"},
                "amount": {"type": "number"},
                "paidAt": {"type": "string", "format": "date-time"},
                "receipt": {"type": "string", "contentEncoding": "base64"},
            },
        }
        self.exchange_payment("json", schema, PAYMENT)

    def test_other_tasks_make_progress_while_a_producer_or_a_consumer_waits_for_a_slow_registry(self):
        bootstrap = "--bootstrap-server", self.cluster.bootstrap
        for topic in "numbers", "ticks":
            run("topics", *bootstrap, "--create", "--topic", topic, "--partitions", "1")
        run("configs", *bootstrap, "--alter", "--group", "queue", "--add-config", "share.auto.offset.reset=earliest")
        reader = TopicReader(self.cluster)
        self.addCleanup(reader.close)

        def respond_after_more_ticks(request):
            start = reader.end("ticks")
            eventually(lambda: reader.end("ticks") >= start + 3, "another task to make progress")
            return forward(request)

        slow = self.endpoint(respond_after_more_ticks)
        properties = {"bootstrap.servers": self.cluster.bootstrap, "auto.offset.reset": "earliest"}
        self.assertEqual(self.swift.call("slowRegistry", properties=properties, url=slow.url), [1, 2, 1, 2])
        self.assertEqual([request.command for request in slow.requests], ["POST", "POST", "GET", "GET"])

    def test_the_record_name_strategies_derive_the_subject_from_the_name_of_the_record_type(self):
        two_messages = ORDER_SCHEMAS["protobuf"].replace("package shop;", "package shop; message First {}")
        for kind, schema, strategy, subject in [
            ("avro", ORDER_SCHEMAS["avro"], "RecordNameStrategy", "shop.Order"),
            ("json", ORDER_SCHEMAS["json"], "TopicRecordNameStrategy", "named-Order"),
            ("protobuf", two_messages, "TopicRecordNameStrategy", "named-shop.Order"),
        ]:
            properties = {"value_subject_name_strategy": "io.confluent.kafka.serializers.subject." + strategy}
            data = self.swift.call(
                "serialize",
                serde=serde(kind, schema, message="shop.Order", properties=properties),
                topic="named",
                value=ORDER,
            )
            self.assertEqual(self.latest(subject).schema_id, int.from_bytes(data[1:5]))
            self.assertEqual(self.python_read(kind, "named", data, "shop.Order")["status"], "SHIPPED")
        self.swift.call("serialize", serde=serde("avro", ORDER_SCHEMAS["avro"]), topic="named", isKey=True, value=ORDER)
        self.assertEqual(self.registry.get_versions("named-key"), [1])

    def test_without_auto_registration_the_serde_looks_up_or_uses_a_registered_schema(self):
        def write(schema=ORDER_SCHEMAS["avro"], **properties):
            chosen = serde("avro", schema, properties={"auto_register_schemas": "false", **properties})
            response = self.swift.attempt("serialize", serde=chosen, topic="manual", value=ORDER)
            return response.get("error") or base64.b64decode(response["payload"])

        self.assertIn("40401", write())
        first = self.register("manual-value", "avro", ORDER_SCHEMAS["avro"])
        newer = {
            **ORDER_SCHEMAS["avro"],
            "fields": [{"name": "channel", "type": "string", "default": "web"}, *ORDER_SCHEMAS["avro"]["fields"]],
        }
        second = self.register("manual-value", "avro", newer)
        self.assertEqual(
            [int.from_bytes(data[1:5]) for data in (write(), write(use_schema_id=second), write(None))],
            [first, second, second],
        )
        self.assertEqual(self.python_read("avro", "manual", write(use_latest_version="true"))["channel"], "web")
        other = self.register("other", "avro", record(("x", "int")))
        self.assertIn("id.compatibility.strict", write(use_schema_id=other))

    def test_a_serde_names_the_cause_when_a_value_or_payload_does_not_match_its_schema(self):
        lacking = {**ORDER_SCHEMAS["avro"], "fields": ORDER_SCHEMAS["avro"]["fields"][1:]}
        for kind, schema, cause in [
            ("avro", lacking, "'id'.*no such field"),
            ("json", {"properties": {"id": {"maximum": 5}}}, "/id"),
            ("protobuf", ORDER_SCHEMAS["protobuf"].replace("int64 id", "int32 id"), "id is not a valid int32"),
        ]:
            failure = self.swift.attempt("serialize", serde=serde(kind, schema), topic=f"mismatch-{kind}", value=ORDER)
            self.assertEqual(failure["kind"], "SerializationError")
            self.assertRegex(failure["error"], cause)
        data = self.swift.call("serialize", serde=serde("avro", ORDER_SCHEMAS["avro"]), topic="avro", value=ORDER)
        for kind, payload, cause in [
            ("avro", b"plain", "magic byte"),
            ("avro", b"\0\x7f\0\0\0", "40403"),
            ("avro", data[:-3], "cannot be read"),
            ("protobuf", data, "type AVRO"),
        ]:
            self.assertIn(
                cause, self.swift.attempt("deserialize", serde=serde(kind, None), topic="t", payload=payload)["error"]
            )

    def serialize(self, url, topic="avro", **properties):
        chosen = serde("avro", ORDER_SCHEMAS["avro"], url=url, properties={"retries_wait_ms": 1, **properties})
        return self.swift.attempt("serialize", serde=chosen, topic=topic, value=ORDER)

    def test_the_registry_client_limits_its_requests_when_some_registry_urls_fail(self):
        broken, working = self.endpoint(lambda request: (503, {}, b"busy")), self.endpoint(forward)
        for topic in "avro", "avro", "second":
            self.assertIn("payload", self.serialize(f"http://127.0.0.1:1,{broken.url},{working.url}/", topic))
        self.assertEqual((len(broken.requests), len(working.requests)), (1, 2))
        self.assertEqual(self.serialize(broken.url, max_retries=2)["kind"], "unavailable")
        self.assertEqual(len(broken.requests), 4)
        for topic in "avro", "second", "avro":
            self.serialize(working.url, topic, max_schemas_per_subject=1)
        self.assertEqual(len(working.requests), 5)
        self.assertEqual(
            self.serialize(self.endpoint(lambda request: (200, {}, b"<html>")).url)["kind"], "invalidResponse"
        )

    def test_the_registry_client_sends_its_credentials_over_tls_without_revealing_them_in_errors(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates.make("registry"))
        expected = "Basic " + base64.b64encode(b"ann:p@ss").decode()
        endpoint = self.endpoint(
            lambda request: forward(request) if request.headers["Authorization"] == expected else (401, {}, b"")
        )
        accept = endpoint.server.get_request
        endpoint.server.get_request = lambda: (context.wrap_socket((pair := accept())[0], server_side=True), pair[1])
        url = endpoint.url.replace("http:", "https:")
        trust = {
            "schema_registry_ssl_truststore_type": "PEM",
            "schema_registry_ssl_truststore_location": certificates.authority,
        }
        self.assertIn("payload", self.serialize(url.replace("//", "//ann:p%40ss@"), **trust))
        self.assertIn(
            "payload",
            self.serialize(url, basic_auth_credentials_source="USER_INFO", basic_auth_user_info="ann:p@ss", **trust),
        )
        rejected = self.serialize(url.replace("//", "//ann:wrong@"), **trust)["error"]
        self.assertTrue("401" in rejected and "wrong" not in rejected, rejected)
        self.assertEqual(self.serialize(url)["kind"], "invalidConfiguration")

    def test_the_registry_client_stops_following_cyclic_or_endless_schema_references(self):
        def respond(request, following):
            reference = {"name": (name := following(request)), "subject": name, "version": 1}
            return (
                200,
                {},
                json.dumps(
                    {"subject": "s", "version": 1, "id": 1, "schema": '"Missing"', "references": [reference]}
                ).encode(),
            )

        for following in (lambda request: "same"), (lambda request: f"n{len(endpoint.requests)}"):
            endpoint = self.endpoint(lambda request: respond(request, following))
            failure = self.swift.attempt(
                "deserialize", serde=serde("avro", None, url=endpoint.url), topic="t", payload=bytes(6)
            )
            self.assertEqual(failure["kind"], "invalidSchema")
            self.assertLess(len(endpoint.requests), 110)

    def test_the_example_application_aggregates_orders_written_by_swift_and_by_python(self):
        for topic in "orders", "order-totals":
            run(
                "topics",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--create",
                "--topic",
                topic,
                "--partitions",
                "1",
            )
        older = self.register("orders-value", "avro", record(("item", "string"), name="Order", namespace="shop"))
        self.send("orders", self.python_write("avro", "orders", older, {"item": "tea"}), key="tea")
        state, reader = self.enterContext(tempfile.TemporaryDirectory()), TopicReader(self.cluster)
        self.addCleanup(reader.close)
        process = subprocess.Popen(
            [program("OrderTotals"), self.cluster.bootstrap, REGISTRY_URL, state], stderr=subprocess.DEVNULL
        )
        self.addCleanup(process.kill)
        eventually(
            lambda: (
                {"item": "tea", "quantity": 3, "note": None}
                in [self.python_read("avro", "order-totals", each.value()) for each in reader.read("order-totals")]
            ),
            "the total",
        )
        process.send_signal(signal.SIGTERM)
        self.assertEqual(process.wait(120), 0)
        self.assertIn("order-totals-totals-changelog-value", self.registry.get_subjects())


class Guide(unittest.TestCase):
    def test_every_swift_code_block_in_the_serdes_guide_is_an_excerpt_of_the_example_application(self):
        def text(path):
            with open(os.path.join(ROOT, path)) as file:
                return file.read()

        source = " ".join(
            "".join(
                text(f"docs/examples/streams/OrderTotals/{name}.swift") for name in ("Order", "OrderTotals")
            ).split()
        )
        blocks = re.findall(r"```swift\n(.*?)```", text("docs/schema-serdes.md"), re.DOTALL)
        self.assertGreater(len(blocks), 2)
        for block in blocks:
            self.assertIn(" ".join(block.split()), source)
