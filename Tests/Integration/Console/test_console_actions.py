"""Tests the console's routes that empty a topic, change a broker's configs, and delete or configure a schema."""

import unittest

from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code
from support.schemas.schema_registry import record_schema
from support.security.logins import NODE, PASSWORDS, LoginCluster


class Actions(unittest.TestCase):
    """Bob may read and write every topic, and has no other permission."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            LoginCluster(
                1,
                authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                super_users="User:node",
            )
        )
        cls.cluster.nodes[1].write_config(schema_registry_listeners=f"http://127.0.0.1:{cls.cluster.port_base + 70}")
        port = cls.cluster.start(120).http_port(1)
        cls.admin = ConsoleClient(port).log_in(*NODE)
        grant = "--allow-principal", "User:bob", "--operation", "Read", "--operation", "Write", "--topic", "*"
        cls.cluster.tool("acls", "--add", *grant, user=NODE[0], password=NODE[1])
        cls.bob = ConsoleClient(port).log_in("bob", PASSWORDS["bob"], mechanism="PLAIN")

    def fill(self, name, **configs):
        self.admin.create_topic(name, 2, configs=configs)
        for partition in 0, 0, 1:
            self.admin.post("records/produce", topic=name, partition=partition, key="k", value="v")
        self.wait_for_offsets(name, [(0, 2), (0, 1)])

    def wait_for_offsets(self, name, expected):
        self.admin.wait(
            "topic", lambda t: [(p["startOffset"], p["endOffset"]) for p in t["partitions"]] == expected, name=name
        )

    def subject_with_two_versions(self, topic):
        subject = f"{topic}-value"
        self.admin.create_topic(topic)
        self.admin.wait("schemas", bool)
        for fields in ("a", "b"), ("a",):
            self.admin.wait_post("schemas/register", subject=subject, schema=record_schema("Order", *fields))
        self.bob.wait("schema", lambda schema: schema["versions"] == [1, 2], subject=subject)
        return subject

    def wait_for_config(self, name, value, source):
        expected = {"name": name, "value": value, "source": source}.items()
        self.admin.wait("broker", lambda broker: any(expected <= config.items() for config in broker["configs"]), id=1)

    def test_emptying_a_topic_deletes_the_records_of_all_partitions_and_keeps_the_offsets(self):
        self.fill("logs")
        self.assertEqual(code(self.bob.try_post("topics/empty", name="logs", confirm="logs")), "forbidden")
        self.admin.post("topics/empty", name="logs", confirm="logs")
        self.wait_for_offsets("logs", [(2, 2), (1, 1)])
        self.assertEqual(code(self.admin.try_post("topics/empty", name="missing", confirm="missing")), "not_found")

    def test_a_compacted_or_protected_topic_is_not_emptied(self):
        for name, configs in ("table", {"cleanup.policy": "compact"}), ("kept", {"deletion.protection.enable": "true"}):
            self.fill(name, **configs)
            self.assertEqual(code(self.admin.try_post("topics/empty", name=name, confirm=name)), "invalid_request")
            self.wait_for_offsets(name, [(0, 2), (0, 1)])

    def test_a_broker_config_can_be_set_for_all_brokers_overridden_for_one_broker_and_restored(self):
        name = "message.max.bytes"
        for broker, value, expected in [
            ("all", "2000000", ("2000000", "DYNAMIC_DEFAULT_BROKER_CONFIG")),
            ("1", "3000000", ("3000000", "DYNAMIC_BROKER_CONFIG")),
            ("1", None, ("2000000", "DYNAMIC_DEFAULT_BROKER_CONFIG")),
        ]:
            self.admin.post("brokers/configure", id=broker, settings={name: value}, confirm=broker)
            self.wait_for_config(name, *expected)
        for client, settings, expected in [
            (self.bob, {name: "1"}, "forbidden"),
            (self.admin, {name: "many"}, "invalid_request"),
            (self.admin, {"node.id": "2"}, "invalid_request"),
        ]:
            self.assertEqual(
                code(client.try_post("brokers/configure", id="1", settings=settings, confirm="1")), expected
            )

    def test_the_audit_log_hides_the_value_of_a_secret_broker_config(self):
        settings = {"listener.name.sasl.ssl.key.password": "hunter2", "plugin.token": "hunter2", "num.io.threads": "7"}
        self.bob.try_post("brokers/configure", id="1", settings=settings, confirm="1")
        node = self.cluster.nodes[1]
        line = eventually(
            lambda: [line for line in node.tail(1000).splitlines() if "plugin.token" in line], "the audit line"
        )[0]
        self.assertRegex(line, r"action=brokers/configure target=1 outcome=forbidden .*num.io.threads\W+7")
        self.assertNotIn("hunter2", node.tail(1000))

    def test_a_schema_version_or_a_whole_subject_can_be_deleted(self):
        subject = self.subject_with_two_versions("orders")
        status, body = self.bob.try_post("schemas/delete", subject=subject, confirm=subject)
        self.assertEqual((status, "Delete permission" in body["error"]["message"]), (403, True))
        self.admin.post("schemas/delete", subject=subject, version=1, confirm=subject)
        self.admin.wait("schema", lambda schema: schema["versions"] == [2], subject=subject)
        self.admin.post("schemas/delete", subject=subject, confirm=subject)
        self.admin.wait("schemas", lambda found: subject not in found["subjects"])

    def test_the_compatibility_level_of_a_subject_can_be_set_but_not_by_a_producer(self):
        subject = self.subject_with_two_versions("payments")
        change = {"subject": subject, "confirm": subject}
        status, body = self.bob.try_post("schemas/configure", **change, compatibility="NONE")
        self.assertEqual((status, "AlterConfigs permission" in body["error"]["message"]), (403, True))
        self.assertEqual(code(self.admin.try_post("schemas/configure", **change, compatibility="X")), "invalid_request")
        self.admin.post("schemas/configure", **change, compatibility="NONE")
        self.admin.wait("schema", lambda schema: schema["compatibility"] == "NONE", subject=subject)
        self.assertEqual(self.admin.get("schemas")["compatibility"], "BACKWARD")
