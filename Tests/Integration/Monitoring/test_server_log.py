"""Tests the server log: its summaries, the lines about failing clients, the JSON format and the audit log."""

import collections
import json
import pathlib
import time
import unittest

from confluent_kafka import Consumer, Producer

from support.clients.raw_client import RawClient, batch, record, request_header, sized, until
from support.cluster import Cluster, run


def events(node, name=None):
    """Returns the fields of a node's log events. Fails if a line is not a JSON object."""
    with open(node.log) as log:
        lines = [json.loads(line) for line in log if line.endswith("\n")]
    return [{"event": line["event"], **line["fields"]} for line in lines if name in (None, line["event"])]


class ServerLog(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, audit_log_enable="true")
        cls.addClassCleanup(cls.cluster.stop)
        for node in cls.cluster.nodes.values():
            node.prefix = ["env", "MARTLET_LOG_FORMAT=json"]
        cls.cluster.start()

    def logged(self, name):
        return [event for node in self.cluster.nodes.values() for event in events(node, name)]

    def tool(self, name, *arguments, check=True):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check)

    def test_killed_broker_causes_few_lines_and_is_logged_as_a_lost_connection(self):
        self.cluster.create_topic("wide", 60)
        victim = next(node for node in self.cluster.nodes.values() if node.number != self.cluster.controller())
        before = collections.Counter(event["event"] for event in self.logged(None))
        victim.kill()
        until(lambda: self.logged("brokerFenced"), "the broker is fenced")
        self.assertIn("lost its connection", self.logged("brokerFenced")[0]["cause"])
        victim.start()
        victim.wait_ready()

        def rejoined():
            changes = self.logged("isrChangeProposed")
            return sum(int(change["partitions"]) for change in changes if change.get("add") == str(victim.number))

        until(lambda: rejoined() >= 60, "the broker rejoins all ISRs")
        added = collections.Counter(event["event"] for event in self.logged(None)) - before
        self.assertLess(added.total(), 40, added)

    def test_lasting_errors_and_blocked_consumers_are_logged_with_their_causes(self):
        self.cluster.create_topic("small", max_message_bytes=100)
        self.cluster.create_topic("payments")
        settings = {"bootstrap.servers": self.cluster.bootstrap, "log_level": 0}
        producer = Producer({**settings, "transactional.id": "stuck", "transaction.timeout.ms": 300_000})
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("payments", b"open")
        self.assertEqual(producer.flush(60), 0)
        self.addCleanup(producer.abort_transaction, 60)
        consumer = Consumer({**settings, "group.id": "g", "client.id": "billing", "auto.offset.reset": "earliest"})
        self.addCleanup(consumer.close)
        consumer.subscribe(["payments"])

        def found(name, resource):
            return [event for event in self.logged(name) if event.get("resource") == resource]

        deadline = time.monotonic() + 120
        with RawClient(self.cluster.port(self.cluster.leader("small", 0))) as connection:
            while not found("consumerBlocked", "payments-0@0"):
                self.assertLess(time.monotonic(), deadline)
                connection.produce("small", [(0, batch(record(b"x" * 200), 1))])
                self.assertIsNone(consumer.poll(0.5))
        (blocked,) = found("consumerBlocked", "payments-0@0")
        self.assertEqual(blocked["client"], "billing")
        self.assertIn("transaction", blocked["cause"])
        failing = found("clientRequestsFailing", "small-0")
        self.assertIn(len(failing), (1, 2))
        self.assertEqual(
            [failing[0][name] for name in ("request", "error", "client")], ["Produce", "MESSAGE_TOO_LARGE", "raw"]
        )

    def test_refused_api_version_is_logged_with_the_client_and_the_supported_range(self):
        with RawClient(self.cluster.port(1)) as connection:
            connection.versions()
            connection.send(sized(request_header(1, 2, flexible=False, client_id="legacy")))
            (rejected,) = until(lambda: self.logged("requestRejected"), "the request is logged")
        self.assertEqual((rejected["client"], rejected["software"]), ("legacy", "raw 1"))
        self.assertIn("does not support Fetch v2. It supports v4 to v18. Upgrade the client", rejected["cause"])

    def test_audit_log_has_each_action_with_its_result_and_no_secret(self):
        self.cluster.create_topic("audited", retention_ms=1000)
        self.tool("topics", "--create", "--topic", "too-wide", "--replication-factor", "9", check=False)
        secret = "listener.name.other.ssl.key.password=hunter2"
        self.tool("configs", "--alter", "--broker", "1", "--add-config", secret, check=False)
        self.tool("configs", "--alter", "--user", "ann", "--add-config", "SCRAM-SHA-256=[password=hunter2]")
        self.tool("configs", "--alter", "--broker-logger", "1", "--add-config", "root=ERROR")
        self.tool("configs", "--alter", "--broker-logger", "1", "--add-config", "root=INFO")
        self.tool("topics", "--delete", "--topic", "audited")
        self.tool("topics", "--undelete", "--topic", "audited", "--as", "not a name", check=False)
        properties = pathlib.Path(self.cluster.directory, "mirror.properties")
        properties.write_text("bootstrap.servers=127.0.0.1:1\nssl.key.password=hunter2\n")
        for flags in ["--alter", "--mirror-config", str(properties)], ["--stop", "--topics", "a.*"], ["--describe"]:
            self.tool("cluster-mirrors", "--mirror", "absent", *flags, check=False)
        audited = {event["action"]: event for event in self.logged("adminRequest")}
        expected = {
            "create topic audited with partitions=1, replication.factor=3, retention.ms=1000": "ok",
            "create topic too-wide": "failed",
            "set listener.name.other.ssl.key.password=[hidden] of broker 1": "ok",
            "set a SCRAM credential of ann": "ok",
            "set root=ERROR of the loggers of node 1": "ok",
            "set root=INFO of the loggers of node 1": "ok",
            "delete topic audited": "ok",
            "undelete the deleted topic": "failed",
            "alter mirror absent; properties bootstrap.servers,ssl.key.password": "failed",
            "stop mirror absent; topics a.*": "failed",
        }
        for start, result in expected.items():
            event = next((event for action, event in audited.items() if action.startswith(start)), None)
            self.assertIsNotNone(event, f"{start} is not in {list(audited)}")
            self.assertEqual((event["result"], event["principal"]), (result, "User:ANONYMOUS"), event)
            self.assertTrue(event["peer"].startswith("127.0.0.1:"))
        self.assertIn("too-wide: INVALID_REPLICATION_FACTOR", [event.get("errors") for event in audited.values()])
        self.assertEqual(sum("mirror" in action for action in audited), 2)
        self.assertNotIn("hunter2", str(self.logged(None)))

    def test_invalid_log_format_stops_the_start(self):
        node = self.cluster.nodes[1]
        result = run("server-start", node.config, check=False, variables={"MARTLET_LOG_FORMAT": "xml"})
        self.assertEqual(result.returncode, 1)
        self.assertIn("MARTLET_LOG_FORMAT has the invalid value xml. Set it to text or json.", result.stderr)
