"""Tests that `martlet safe-to-stop` observes what the remaining nodes need, and what the tools print during a stop."""

import contextlib
import json
import pathlib
import time
import unittest

from support.cluster import Cluster, run
from support.quorum import Quorum
from support.remedies import TIMEOUT, poll, preloaded
from support.security.logins import LoginCluster


class StopCase(unittest.TestCase):
    """The base class of the tests that share the cluster of `make_cluster`."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.make_cluster()
        cls.addClassCleanup(cls.cluster.stop)
        for node in cls.cluster.nodes.values():
            variables = preloaded(cls.cluster, "slow_calls", MARTLET_SLOW_CALLS=node.directory)
            node.prefix = ["env", *map("=".join, variables.items())]
        cls.cluster.start(TIMEOUT)
        run(
            "topics",
            "--bootstrap-server",
            cls.cluster.bootstrap,
            "--create",
            "--topic",
            "orders",
            "--replica-assignment",
            "1:2:3",
        )

    def setUp(self):
        poll(lambda: self.tool("status").returncode == 0, "the verdict healthy")

    def tool(self, name, *arguments):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, check=False, timeout=TIMEOUT)

    def obstacles(self):
        """Returns the checks that forbid the stop of each node."""
        nodes = json.loads(self.tool("safe-to-stop", "--json").stdout)["nodes"]
        return {node["id"]: [each["check"] for each in node["obstacles"]] for node in nodes}

    @contextlib.contextmanager
    def firewall(self, source, port):
        """Rejects the new connections from a node to a port. The open connections keep working."""
        file = pathlib.Path(self.cluster.nodes[source].directory, "firewall")
        file.write_text(str(port))
        # A node reuses the result of a link probe for 200 ms.
        time.sleep(0.25)
        try:
            yield
        finally:
            file.unlink()


class CombinedNodes(StopCase):
    @classmethod
    def make_cluster(cls):
        return Cluster(3)

    def test_a_link_that_has_just_failed_in_one_direction_forbids_only_the_stop_of_the_third_node(self):
        for port, check in (
            (self.cluster.controller_port(3), "quorum-majority"),
            (self.cluster.port(3), "peer-unreachable"),
        ):
            with self.subTest(check=check):
                with self.firewall(2, port):
                    self.assertEqual(self.obstacles(), {1: [check], 2: [], 3: []})
                poll(lambda: self.obstacles() == {1: [], 2: [], 3: []}, "no obstacle")

    def test_status_is_not_healthy_when_a_link_has_just_failed(self):
        with self.firewall(2, self.cluster.controller_port(3)):
            self.assertIn("node 2 cannot connect to node 3", self.tool("status").stdout)

    def test_no_tool_advises_replacing_a_node_that_has_shut_down_cleanly(self):
        node = self.cluster.nodes[3]
        node.terminate(TIMEOUT)
        self.addCleanup(node.start)
        # A node that has fetched within the last 1.5 s could be starting, which would also suppress the advice.
        time.sleep(2)
        self.assertIn("start broker 3", self.tool("status").stdout)
        for words in ["status"], ["doctor"], ["topics", "--describe"], ["safe-to-stop", "--node", "1"]:
            done = self.tool(*words)
            self.assertNotRegex(done.stdout + done.stderr, "permanently lost|will not return")


class DedicatedControllers(StopCase):
    @classmethod
    def make_cluster(cls):
        return Quorum(brokers=3)

    def test_the_quorum_leader_is_not_safe_to_stop_while_a_broker_cannot_connect_to_a_standby(self):
        self.assertEqual(self.tool("safe-to-stop").returncode, 0)
        leader = self.cluster.leader()
        standby = min(set(self.cluster.first) - {leader})
        # Broker 1 relays the health data of the controllers, so its failure would have another finding.
        with self.firewall(3, self.cluster.controller_port(standby)):
            obstacles = self.obstacles()
        self.assertEqual((obstacles[leader], obstacles[standby], obstacles[3]), (["peer-unreachable"], [], []))


class Permissions(unittest.TestCase):
    def test_a_node_is_not_safe_to_stop_if_the_user_may_not_describe_every_topic(self):
        authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        with LoginCluster(1, super_users="User:node;User:ann", authorizer_class_name=authorizer) as cluster:
            cluster.start(TIMEOUT)
            cluster.tool("topics", "--create", "--topic", "orders")
            grant = (
                "--add",
                "--allow-principal",
                "User:bob",
                "--operation",
                "Describe",
                "--operation",
                "DescribeConfigs",
            )
            cluster.tool("acls", *grant, "--cluster")
            refused = cluster.tool("safe-to-stop", "--accept-downtime", user="bob", check=False)
            self.assertEqual(refused.returncode, 2)
            self.assertIn("1 topic could not be examined", refused.stdout)
            cluster.tool("acls", *grant, "--topic", "*")
            cluster.tool("safe-to-stop", "--accept-downtime", "--wait", "30", user="bob")
