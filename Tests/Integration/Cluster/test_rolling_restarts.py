"""Tests the checks that show an operator or an orchestrator when the next node may stop."""

import itertools
import time
import unittest
import urllib.error
import urllib.request

from confluent_kafka import Producer

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.security.logins import NODE, LoginCluster
from support.storage.backups import read

TIMEOUT = 120


def readiness(node):
    """Returns the status and the body of `/ready`."""
    try:
        response = urllib.request.urlopen(f"http://127.0.0.1:{node.cluster.http_port(node.number)}/ready", timeout=30)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()


class Restarts(unittest.TestCase):
    def start(self, **settings):
        self.cluster = Cluster(3, **settings)
        self.addCleanup(self.cluster.stop)
        return self.cluster.start(TIMEOUT).nodes

    def tool(self, name, *arguments, **options):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, timeout=2 * TIMEOUT, **options)

    def safe_to_stop(self, *arguments):
        return self.tool("safe-to-stop", *arguments, check=False)

    def throttle_node_3(self, rate):
        setting = f"follower.replication.throttled.rate={rate}"
        self.tool("configs", "--alter", "--entity-type", "brokers", "--entity-name", "3", "--add-config", setting)

    def test_a_restarted_broker_is_ready_and_the_others_are_safe_to_stop_only_after_it_has_caught_up(self):
        nodes = self.start(replica_fetch_max_bytes=10_000)
        self.cluster.create_topic("orders", follower_replication_throttled_replicas="*")
        self.throttle_node_3(100)
        nodes[3].terminate(TIMEOUT)
        self.tool("console-producer", "--topic", "orders", input=("x" * 20_000 + "\n") * 50)
        nodes[3].start()
        nodes[3].wait_ready(TIMEOUT)
        self.assertEqual(readiness(nodes[3]), (503, "catching up with the leaders of 1 partition\n"))
        self.assertEqual(readiness(nodes[1]), (200, "ready\n"))
        refused = self.safe_to_stop("--node", "1")
        self.assertEqual(refused.returncode, 2)
        self.assertIn("until broker 3 is in sync: orders-0", refused.stdout)

        self.throttle_node_3(100_000_000)
        eventually(lambda: readiness(nodes[3])[0] == 200, "status 200 from /ready")
        self.assertRegex(self.tool("topics", "--describe", "--topic", "orders").stdout, r"Isr: \d,\d,\d")
        accepted = self.safe_to_stop("--node", "1", "--wait", str(TIMEOUT))
        self.assertEqual((accepted.returncode, accepted.stdout), (0, "It is safe to stop node 1 now.\n"))

    def test_a_dead_node_does_not_block_the_restart_of_another_node(self):
        nodes = self.start()
        self.cluster.create_topic("orders")
        nodes[3].kill()
        self.assertEqual(self.safe_to_stop("--node", "2").returncode, 2)
        lost = "--node", "2", "--lost-node", "3", "--wait", str(TIMEOUT)
        refused = self.safe_to_stop(*lost)
        self.assertEqual(refused.returncode, 3)
        self.assertIn("no majority without this node and the lost node 3.", refused.stdout)
        self.assertEqual(self.safe_to_stop(*lost, "--accept-downtime").returncode, 0)
        nodes[2].kill()
        nodes[2].start()
        nodes[2].wait_ready(TIMEOUT)
        eventually(lambda: readiness(nodes[2])[0] == 200, "status 200 from /ready")


class NewCluster(unittest.TestCase):
    def test_the_nodes_wait_for_a_late_voter_beyond_the_registration_timeout(self):
        with Cluster(3, initial_broker_registration_timeout_ms=5000) as cluster:
            cluster.format()
            *early, late = cluster.nodes.values()
            for node in early:
                node.start()
            # A registration attempt without a controller fails after 5 s.
            deadline = time.monotonic() + 12
            while time.monotonic() < deadline:
                self.assertEqual([node.is_ready() for node in early], [False, False])
                time.sleep(0.2)
            late.start()
            for node in cluster.nodes.values():
                node.wait_ready(TIMEOUT)


class Handover(unittest.TestCase):
    def test_clean_restarts_keep_the_records_that_were_acknowledged_with_acks_1(self):
        # An election of the preferred leader can still lose such records, as in Kafka.
        with Cluster(3, auto_leader_rebalance_enable="false") as cluster:
            cluster.start(TIMEOUT)
            cluster.create_topic("orders", partitions=6)
            producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": 1, "linger.ms": 0})
            acknowledged, numbers = set(), itertools.count()

            def delivered(error, record):
                if not error:
                    acknowledged.add(record.value())

            def write_until(condition):
                deadline = time.monotonic() + TIMEOUT
                while not condition():
                    self.assertLess(time.monotonic(), deadline)
                    value = b"%d" % next(numbers)
                    producer.produce("orders", value, value, on_delivery=delivered)
                    producer.poll(0)
                    time.sleep(0.001)

            for node in cluster.nodes.values():
                target = len(acknowledged) + 500
                write_until(lambda: len(acknowledged) > target)
                node.process.terminate()
                write_until(lambda: node.process.poll() is not None)
                self.assertEqual(producer.flush(TIMEOUT), 0)
                node.start()
                node.wait_ready(TIMEOUT)
                run(
                    "safe-to-stop", "--bootstrap-server", cluster.bootstrap, "--wait", str(TIMEOUT), timeout=2 * TIMEOUT
                )
            stored = {value for partition in range(6) for _, _, value in read(cluster, "orders", partition)}
            self.assertEqual(acknowledged - stored, set())


class PasswordRotation(unittest.TestCase):
    def test_every_partition_accepts_writes_after_each_step_of_the_documented_rotation(self):
        with LoginCluster(3, mechanism="SCRAM-SHA-256") as cluster:
            cluster.start(TIMEOUT)
            cluster.tool("topics", "--create", "--topic", "orders", "--replica-assignment", "1:2:3,2:3:1,3:1:2")

            def change_user(name, *change):
                cluster.tool("configs", "--alter", "--entity-type", "users", "--entity-name", name, *change)

            def elect_preferred_leaders_and_write():
                cluster.tool("safe-to-stop", "--wait", str(TIMEOUT), timeout=2 * TIMEOUT)
                # The followers must open new connections to the new leaders.
                cluster.tool("leader-election", "--election-type", "preferred", "--all-topic-partitions")
                keyed = "--topic", "orders", "--reader-property", "parse.key=true"
                cluster.tool("console-producer", *keyed, input="".join(f"{key}\tx\n" for key in range(30)))
                self.assertEqual(cluster.tool("topics", "--describe", "--under-replicated-partitions").stdout, "")

            change_user("node-b", "--add-config", "SCRAM-SHA-256=[password=new-secret]")
            former, new = 'username="{}" password="{}"'.format(*NODE), 'username="node-b" password="new-secret"'
            for node in cluster.nodes.values():
                node.terminate(TIMEOUT)
                logins = {key: value for key, value in node.properties.items() if key.endswith("jaas.config")}
                node.write_config(**{key: value.replace(former, new) for key, value in logins.items()})
                node.start()
                node.wait_ready(TIMEOUT)
                elect_preferred_leaders_and_write()
            change_user(NODE[0], "--delete-config", "SCRAM-SHA-256")
            cluster.nodes[1].terminate(TIMEOUT)
            cluster.nodes[1].start()
            elect_preferred_leaders_and_write()
