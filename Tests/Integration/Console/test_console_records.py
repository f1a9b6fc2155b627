"""Tests the web console's decoders, field filters, copies of records and schema registration, and their permissions."""

import json
import struct
import unittest

from support.cluster import PORT_BASE, Cluster, run
from support.console.browser import BrowserTestCase
from support.console.console_client import ConsoleClient, code
from support.console.console_data import SINGLE_NODE, commit, produce, register_schema
from support.security.logins import NODE, PASSWORDS, LoginCluster

REGISTRY = f"http://127.0.0.1:{PORT_BASE + 61}"
WITH_REGISTRY = {
    **SINGLE_NODE,
    "schema.registry.listeners": REGISTRY,
    "schema.registry.kafkastore.topic.replication.factor": 1,
}
TOTAL = {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}}


def order_schema(*fields):
    return {"type": "record", "name": "Order", "fields": [TOTAL, *fields]}


class Pages(BrowserTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.start(Cluster(1, **WITH_REGISTRY))
        cls.console = ConsoleClient(cls.cluster.http_port(1))
        cls.console.wait("schemas", lambda _: True)

    def test_the_record_browser_shows_and_filters_decimal_fields_as_numbers(self):
        self.console.create_topic("orders")
        prefix = struct.pack(">bi", 0, register_schema(REGISTRY, "orders-value", order_schema()))
        produce(
            self.cluster, "orders", [{"value": prefix + b"\x04" + struct.pack(">h", cents)} for cents in (12345, 999)]
        )
        self.open(self.cluster, "topics", "orders", tab="records")
        self.browser.shows_column("records", "Value", ['{ "total": 9.99 }', '{ "total": 123.45 }'])
        self.browser.fill({"Fields": "value.total > 10"})
        self.browser.click("Search")
        self.browser.shows_column("records", "Value", ['{ "total": 123.45 }'])
        self.browser.fill({"Fields": "total > 10"})
        self.browser.click("Search")
        self.browser.shows("needs a field that starts with key, value or headers", "[role=alert]")

    def test_an_integer_key_is_shown_as_bytes_until_the_user_selects_its_decoder(self):
        self.console.create_topic("numbered")
        produce(self.cluster, "numbered", [{"key": struct.pack(">i", 42), "value": "answer"}])
        self.open(self.cluster, "topics", "numbered", tab="records")
        self.browser.shows_column("records", "Key", ["Binary 00 00 00 2a"])
        self.browser.fill({"Key decoder": "Integer"})
        self.browser.shows_column("records", "Key", ["42"])

    def test_the_record_browser_decodes_an_offset_commit_record_from_the_offsets_topic(self):
        self.console.create_topic("consumed")
        commit(self.cluster, ["billing"], "consumed", [7])
        page = self.console.wait(
            "records",
            lambda page: page["records"],
            topic="__consumer_offsets",
            filter="key.group = billing and value.offset = 7",
        )
        self.assertEqual(json.loads(page["records"][0]["key"]["json"])["topic"], "consumed")

    def test_a_resent_record_has_the_same_bytes_as_the_original_record(self):
        for topic in "source", "target":
            self.console.create_topic(topic, 3)
        # The value is larger than the truncated prefix that the console sends to the page.
        produce(
            self.cluster,
            "source",
            [
                {
                    "partition": 2,
                    "key": b"\xff\0",
                    "value": bytes(range(256)) * 300,
                    "headers": [("h", None), ("h", b"\xfe")],
                }
            ],
        )
        self.open(self.cluster, "topics", "source", tab="records")
        self.browser.element(".record").click()
        self.browser.click("Send again")
        self.browser.submit("Send")
        self.browser.row("records", {"Partition": "2", "Offset": "1"})
        self.console.post("records/resend", topic="source", partition=2, offset=0, toTopic="target")
        exports = (self.console.send("GET", f"/api/records/export?topic={topic}")[1] for topic in ("source", "target"))
        original, *copies = (
            [json.loads(line)[part] for part in ("key", "value", "headers")] for line in b"".join(exports).splitlines()
        )
        self.assertEqual(copies, [original, original])
        for missing in {"offset": 9}, {"partition": 3}, {"toTopic": "misspelled"}, {"toPartition": 3}:
            request = {"topic": "source", "partition": 2, "offset": 0, **missing}
            self.assertEqual(code(self.console.try_post("records/resend", **request)), "not_found", missing)

    def test_a_user_can_register_a_schema_version_after_checking_its_compatibility(self):
        browser = self.browser
        self.open(self.cluster, "schemas")
        browser.click("Register a schema")
        browser.submit("Register", {"Subject": "prices-value", "Schema": json.dumps(order_schema())})
        browser.shows("Version 1")
        browser.click("New version")
        browser.fill({"Schema": json.dumps(order_schema({"name": "note", "type": "string"}))})
        browser.click("Check compatibility")
        browser.shows("The schema is not compatible", "dialog")
        browser.click("Register")
        browser.until("the registry's error", lambda: browser.count("dialog [role=alert]") == 2)
        browser.fill({"Schema": json.dumps(order_schema({"name": "note", "type": "string", "default": ""}))})
        browser.click("Check compatibility")
        browser.shows("The schema is compatible", "dialog")
        self.assertEqual(self.console.get("schema", subject="prices-value")["versions"], [1])
        browser.submit("Register")
        browser.shows('"note"', ".line.added")

    def test_the_partition_map_shows_a_topic_name_in_full_if_there_is_enough_space(self):
        self.open(self.cluster)
        self.browser.element("canvas.tiles")
        fits = self.browser.driver.execute_async_script("""
            const [done] = arguments;
            Promise.all(['layout', 'drawing'].map((name) => import(`./assets/pages/cluster/map-${name}.js`)))
              .then(([{ layOut }, { labelWidth }]) => done(['web.clickstream', 'analytics.web.clickstream'].map((name) => (
                layOut([{ name, partitions: [{}] }], [{ id: 1 }], 400).get(1).labels[0].width >= labelWidth(name)))));""")
        self.assertEqual(fits, [True, True])


class LagHistory(unittest.TestCase):
    def test_the_console_shows_a_groups_lag_as_unknown_while_one_of_its_partitions_is_offline(self):
        with Cluster(3, offsets_topic_num_partitions=1) as cluster:
            cluster.start(120)
            console = ConsoleClient(cluster.http_port(1))
            run(
                "topics",
                "--bootstrap-server",
                cluster.bootstrap,
                "--create",
                "--topic",
                "t",
                "--replica-assignment",
                "1,3",
            )
            commit(cluster, ["readers"], "t", [0, 0])
            console.wait("group", lambda group: group["history"]["lag"][-1:] == [0], id="readers")
            cluster.nodes[3].kill()
            console.wait("group", lambda group: group["history"]["lag"][-1] is None, id="readers")


class Permissions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # The registry has no authorization of its own, so only the console's checks protect it.
        registry = cls.enterClassContext(Cluster(1, port_base=PORT_BASE + 10, **WITH_REGISTRY)).start(120)
        cls.cluster = cls.enterClassContext(
            LoginCluster(
                1,
                **{
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                    "super.users": "User:node",
                    "console.schema.registry.url": REGISTRY,
                },
            )
        ).start(120)
        ConsoleClient(registry.http_port(1)).wait("schemas", lambda _: True)
        admin = ConsoleClient(cls.cluster.http_port(1)).log_in(*NODE)
        for topic in "shared", "secret":
            admin.create_topic(topic)
            admin.post("records/produce", topic=topic, value="data")
            admin.post("schemas/register", subject=f"{topic}-value", schema=json.dumps(order_schema()))
        for user, operation in ("ann", "WRITE"), ("bob", "READ"):
            admin.post(
                "acls/create",
                principal=f"User:{user}",
                resourceType="TOPIC",
                resourceName="shared",
                operation=operation,
                permission="ALLOW",
                confirm=f"User:{user}",
            )
        admin.wait("acls", lambda found: len(found["acls"]) == 2)
        cls.writer, cls.reader = (
            ConsoleClient(cls.cluster.http_port(1)).log_in(user, PASSWORDS[user]) for user in ("ann", "bob")
        )

    def test_resending_a_record_requires_read_access_to_the_source_topic_and_write_access_to_the_target(self):
        for user in self.writer, self.reader:
            self.assertEqual(code(user.try_post("records/resend", topic="shared", partition=0, offset=0)), "forbidden")

    def test_registering_a_schema_needs_the_write_permission_on_the_subjects_topic(self):
        for user, subject, expected in [
            (self.writer, "shared-key", "ok"),
            (self.reader, "shared-key", "forbidden"),
            (self.writer, "secret-key", "forbidden"),
            (self.writer, "other", "forbidden"),
        ]:
            self.assertEqual(
                code(user.try_post("schemas/register", subject=subject, schema='"int"')), expected, subject
            )

    def test_a_compatibility_check_does_not_reveal_the_schema_of_a_topic_that_the_user_may_not_describe(self):
        hidden = [{"name": "Order", "subject": "secret-value", "version": 1}]
        for request, expected in [
            ({"subject": "shared-value"}, "ok"),
            ({"subject": "secret-value"}, "forbidden"),
            ({"subject": "shared-value", "references": hidden}, "forbidden"),
        ]:
            self.assertEqual(code(self.reader.try_post("schemas/check", schema='"int"', **request)), expected, request)
