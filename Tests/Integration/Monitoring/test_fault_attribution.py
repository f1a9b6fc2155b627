"""Tests that a node's fault is a finding, and that a similar fault of one client is not a finding."""

import json
import os
import pathlib
import time
import unittest

from confluent_kafka import Producer

from support.clients.raw_client import RawClient, commit_fields, frame
from support.cluster import Cluster, run
from support.explain_scenarios import SMALL, Explaining
from support.remedies import TIMEOUT, poll, preloaded
from support.security.certificates import Certificates
from support.storage.backups import BackupTestCase


class Attribution(Explaining, unittest.TestCase):
    def make_node(self, **settings):
        self.cluster = Cluster(1, **{**SMALL, **settings})
        self.addCleanup(self.cluster.stop)
        return self.cluster.nodes[1]

    def problems(self):
        """Returns the evidence of each warning and error that `status` prints, by check."""
        done = run("status", "--json", "--bootstrap-server", self.cluster.bootstrap, check=False)
        return {each["check"]: each["evidence"] for each in json.loads(done.stdout)["problems"]}

    def connect(self):
        return self.enterContext(RawClient(self.cluster.port(1), timeout=TIMEOUT))

    def join(self, client, group):
        """Sends a JoinGroup request, and returns without waiting for the response."""
        protocols = [{"Name": "range", "Metadata": b""}]
        timeouts = {"SessionTimeoutMs": 100_000, "RebalanceTimeoutMs": 100_000}
        client.send(frame("JoinGroup", 3, GroupId=group, ProtocolType="x", Protocols=protocols, **timeouts))

    def wait_for_coordinator(self):
        client = self.connect()
        poll(lambda: client.call("FindCoordinator", 0, Key="g")["ErrorCode"] == 0, "the coordinator")
        poll(lambda: client.call("OffsetFetch", 2, GroupId="g", Topics=None)["ErrorCode"] == 0, "the loaded groups")

    def test_a_wrong_truststore_is_no_finding_until_the_node_loads_a_certificate_that_no_client_accepts(self):
        node = self.make_node()
        right, other = (Certificates(os.path.join(self.cluster.directory, name)) for name in ("right", "other"))
        keystore, address = right.make("node"), f"127.0.0.1:{self.cluster.port(9)}"
        node.write_config(listeners=f"{node.properties['listeners']},SSL://{address}", **right.node("node"))
        self.cluster.start(TIMEOUT).create_topic("orders")
        settings = {"bootstrap.servers": address, "log_level": 0, "reconnect.backoff.max.ms": 1_000}
        deliveries = []

        def keep_writing(authority):
            producer = Producer({**settings, **authority.librdkafka(), "linger.ms": 500})
            self.addCleanup(producer.purge)
            self.repeat(lambda: producer.produce("orders", b"x", on_delivery=lambda error, _: deliveries.append(error)))
            self.repeat(lambda: producer.poll(0))

        keep_writing(right)
        poll(lambda: deliveries, "a delivery")
        keep_writing(other)
        poll(lambda: node.tail().count("tlsHandshakeFailed") >= 3, "failed handshakes that last for 20 s")
        self.assertEqual(self.problems(), {})

        os.replace(Certificates(os.path.join(self.cluster.directory, "third")).make("node"), keystore)
        poll(lambda: "unknown ca" in self.problems().get("connections-rejected", ""), "the finding")
        deliveries.clear()
        poll(lambda: None in deliveries, "a delivery through the connection that is older than the certificate")
        self.assertIn("connections-rejected", self.problems())

    def test_a_rebalance_that_waits_for_the_coordinator_is_a_finding(self):
        self.make_node(group_initial_rebalance_delay_ms=600_000)
        self.cluster.start(TIMEOUT)
        self.wait_for_coordinator()
        self.join(self.connect(), "secret-name")
        evidence = poll(lambda: self.problems().get("requests-failing"), "the finding")
        self.assertIn("the coordinator delays their assignment", evidence)
        self.assertNotIn("secret-name", evidence)
        self.assertIn("group=secret-name", self.cluster.nodes[1].tail())

    def test_a_rebalance_that_waits_for_a_member_is_no_finding(self):
        self.make_node(group_initial_rebalance_delay_ms=0)
        self.cluster.start(TIMEOUT)
        self.wait_for_coordinator()

        def state():
            return self.connect().call("DescribeGroups", 0, Groups=["g"])["Groups"][0]["GroupState"]

        self.join(self.connect(), "g")
        poll(lambda: state() == "CompletingRebalance", "the first generation")
        self.join(self.connect(), "g")
        time.sleep(25)
        self.assertEqual((state(), self.problems()), ("PreparingRebalance", {}))

    def test_a_request_without_a_response_is_a_finding(self):
        node = self.make_node(offsets_commit_timeout_ms=600_000, log_flush_stall_ms=600_000)
        variables = preloaded(self.cluster, "slow_calls", MARTLET_SLOW_CALLS=node.directory)
        node.prefix = ["env", *(f"{name}={value}" for name, value in variables.items())]
        self.cluster.start(TIMEOUT).create_topic("orders")
        self.wait_for_coordinator()
        pathlib.Path(node.directory, "sync").write_text("600000")
        self.connect().send(frame("OffsetCommit", 2, **commit_fields("g", "orders", {0: 0})))
        poll(lambda: "requestStalled request=OffsetCommit" in node.tail(), "the log event")
        self.assertIn("has had no response", self.problems().get("requests-failing", ""))


class OwnTools(BackupTestCase):
    def test_a_backup_and_the_diagnostic_tools_cause_no_warning_in_the_log_of_a_node(self):
        cluster = Cluster(1, **SMALL)
        self.addCleanup(cluster.stop)
        cluster.start(TIMEOUT).create_topic("orders")
        backup = self.start_backup(cluster, interval_ms=1_000)
        # The backup reads the settings every 30 s, and a node warns about the third failure of a request.
        end = time.monotonic() + 70
        while time.monotonic() < end:
            for words in ["status"], ["doctor"], ["safe-to-stop", "--accept-downtime"], ["export"]:
                run(*words, "--bootstrap-server", cluster.bootstrap)
            time.sleep(4)
        self.assertIsNone(backup.poll())
        self.assertNotRegex(cluster.nodes[1].tail(1_000), "clientRequestsFailing|requestStalled|ERROR")


class Pauses(unittest.TestCase):
    def test_short_pauses_of_all_nodes_leave_no_warning_about_failing_heartbeats(self):
        with Cluster(3) as cluster:
            cluster.start(TIMEOUT)
            for _ in range(4):
                for node in cluster.nodes.values():
                    node.pause()
                time.sleep(3)
                for node in cluster.nodes.values():
                    node.resume()
                time.sleep(4)
                status = run("status", "--bootstrap-server", cluster.bootstrap, check=False)
                self.assertNotIn("keep failing", status.stdout)
