"""Tests drain, decommission, rebalance, replication factor changes and self-balancing on real processes."""

import collections
import concurrent.futures
import json
import os
import re
import subprocess
import time
import unittest

from confluent_kafka import Producer

from support.checker import Load, check
from support.clients.raw_client import RawClient
from support.cluster import BINARY, Cluster, run
from support.security.logins import LoginCluster

TIMEOUT = 180


class BalancerTest(unittest.TestCase):
    def begin(self, nodes, racks=None, running=None, **settings):
        """Starts the first `running` nodes. Nodes 1 to 3 are the controllers."""
        self.cluster = cluster = Cluster(nodes, **settings)
        self.addCleanup(cluster.stop)
        voters = ",".join(f"{n}@{cluster.host(n)}:{cluster.controller_port(n)}" for n in (1, 2, 3))
        for number, node in cluster.nodes.items():
            node.write_config(controller_quorum_voters=voters, **({"broker_rack": racks[number - 1]} if racks else {}))
            if number > 3:
                node.write_config(process_roles="broker", listeners=f"PLAINTEXT://{cluster.host(number)}:{node.port}")
        cluster.format()
        self.start(*range(1, (running or nodes) + 1))

    def start(self, *numbers):
        for number in numbers:
            self.cluster.nodes[number].start()
        for number in numbers:
            self.cluster.nodes[number].wait_ready(TIMEOUT)

    def tool(self, name, *arguments, check=True):
        return run(name, *arguments, "--bootstrap-server", self.cluster.bootstrap, timeout=TIMEOUT, check=check)

    def json(self, name, *arguments):
        return json.loads(self.tool(name, *arguments, "--json").stdout)

    def rejection(self, name, *arguments):
        done = self.tool(name, *arguments, check=False)
        self.assertEqual(done.returncode, 1, done.stdout)
        return done.stdout + done.stderr

    def status(self):
        return self.json("cluster", "balancer-status")

    def create(self, topic, assignment):
        text = ",".join(":".join(map(str, brokers)) for brokers in assignment)
        self.tool("topics", "--create", "--topic", topic, "--replica-assignment", text)

    def partitions(self, topic):
        return self.json("topics", "--describe", "--topic", topic)["topics"][0]["partitions"]

    def replicas(self, topic):
        return [partition["replicas"] for partition in self.partitions(topic)]

    def counts(self, topic):
        return collections.Counter(broker for replicas in self.replicas(topic) for broker in replicas)

    def fill(self, topic, partitions, megabytes):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all"})
        for partition in partitions:
            for _ in range(megabytes * 10):
                producer.produce(topic, os.urandom(100_000), partition=partition)
        self.assertEqual(producer.flush(TIMEOUT), 0)

    def load(self, topic, partitions):
        load = Load(self.cluster.bootstrap, topic, partitions, rate=200).start()
        self.addCleanup(lambda: load.thread.is_alive() and load.abandon())
        load.wait_acknowledged(200, TIMEOUT)
        return load

    def wait_until(self, what, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"not within {TIMEOUT} s: {what}")
            time.sleep(0.3)

    def restart_controller(self):
        self.wait_until("a controller is active", self.cluster.controller)
        number = self.cluster.controller() or 1
        self.cluster.nodes[number].kill()
        self.start(number)

    def assert_no_throttles(self):
        for entity in (["--entity-type", "brokers", "--entity-default"], ["--entity-type", "topics"]):
            self.wait_until(
                "the throttles are removed",
                lambda: "replication.throttled" not in self.tool("configs", "--describe", *entity).stdout,
            )
        self.wait_until("the requested throttle is removed", lambda: not self.has_requested_throttle())

    def has_requested_throttle(self):
        """Requests the config by name, because DescribeConfigs does not list stored state."""
        node = next(node for node in self.cluster.nodes.values() if node.process and node.process.poll() is None)
        resource = {"ResourceType": 4, "ResourceName": "", "ConfigurationKeys": ["balancer.request.throttle"]}
        with RawClient(node.port) as client:
            (result,) = client.call("DescribeConfigs", 4, Resources=[resource])["Results"]
        self.assertEqual(result["ErrorCode"], 0)
        return bool(result["Configs"])


class ReplicationFactor(BalancerTest):
    def test_replication_factor_rises_and_falls_across_racks_and_impossible_goals_are_rejected(self):
        self.begin(4, racks="aabc")
        self.create("orders", [(1, 3), (2, 4), (3, 1), (4, 2)])
        alter = ("topics", "--alter", "--topic", "orders", "--replication-factor")
        self.assertIn("needs 5 brokers, but only 4", self.rejection(*alter, "5"))
        self.assertIn("below min.insync.replicas=2", self.rejection(*alter, "1"))
        self.assertIn("Broker 9 is not registered", self.rejection("cluster", "drain", "--id", "9"))
        self.assertIn("needs 2 brokers, but only 1", self.rejection("cluster", "drain", "--id", "1,2,3"))
        plan = self.json(*alter, "3", "--dry-run")
        self.assertEqual((plan["status"], plan["copiedReplicas"], self.status()["phase"]), ("planned", 4, "idle"))

        self.assertIn("The replication factor change is complete.", self.tool(*alter, "3").stdout)
        self.wait_until(
            "the plan is executed",
            lambda: self.replicas("orders") == [partition["replicas"] for partition in plan["partitions"]],
        )
        self.assertEqual({"".join(sorted("aabc"[n - 1] for n in r)) for r in self.replicas("orders")}, {"abc"})
        self.assertIn("would span fewer racks", self.rejection("cluster", "drain", "--id", "4"))

        self.assertEqual(self.json(*alter, "2")["status"], "completed")
        self.wait_until("each broker has two replicas", lambda: set(self.counts("orders").values()) == {2})
        self.assert_no_throttles()


class SingleReplicas(BalancerTest):
    def test_a_running_broker_is_decommissioned_and_status_shows_each_stage(self):
        self.begin(4)
        self.create("solo", [(4,)])
        self.create("pair", [(4, 1)])
        for topic in "solo", "pair":
            self.fill(topic, [0], 3)
        started = self.tool("cluster", "decommission", "--id", "4", "--throttle", "1024", "--no-wait").stdout

        def status():
            return self.tool("status", check=False)

        # With min.insync.replicas=2, the second replica of solo-0 must be in sync from the moment that it is added.
        self.wait_until("the cause is named", lambda: "wait until the reassignment has copied" in status().stdout)
        self.tool(*re.search(r"run martlet (configs .*?),", started)[1].split())
        self.wait_until("the cluster is healthy", lambda: status().returncode == 0)
        self.assertRegex(status().stdout, r"(?s)\n4 \S* +\S+ +up, draining .* 0 under-replicated.* 2 reassigning")
        self.fill("solo", [0], 1)

        self.assertIn("Stop it now", self.tool("cluster", "decommission", "--id", "4", "--throttle", "-1").stdout)
        self.wait_until("broker 4 is drained", lambda: "up, drained" in status().stdout)
        self.assertEqual([node["isDrained"] for node in self.json("status")["nodes"]], [False, False, False, True])
        self.assertEqual(self.tool("get-offsets", "--topic", "solo").stdout, "solo:0:40\n")

    def test_a_dead_broker_is_decommissioned_after_its_lost_partitions_are_deleted_or_recreated(self):
        self.begin(4)
        self.create("kept", [(4,), (1,)])
        self.create("scratch", [(4,)])
        self.fill("kept", [0, 1], 1)
        self.cluster.nodes[4].kill()
        self.wait_until("broker 4 is fenced", lambda: not self.partitions("kept")[0]["isr"])
        self.assertRegex(
            self.rejection("cluster", "decommission", "--id", "4"),
            r"The only replica of partition \S+ \(and 1 more\) is offline on broker 4",
        )
        explanation = self.tool("explain", "topic", "kept", check=False).stdout
        self.assertRegex(explanation, r"kept-0 waits? for broker 4\n.*start broker 4")
        self.assertIn("if the only replica is permanently lost", explanation)
        self.assertNotIn("unclean", explanation)

        self.tool("topics", "--delete", "--topic", "scratch")
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "kept", "partition": 0, "replicas": [2]}]}, file)
        self.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        self.tool("leader-election", "--election-type", "unclean", "--topic", "kept", "--partition", "0")
        self.assertIn("is no longer registered", self.tool("cluster", "decommission", "--id", "4").stdout)
        self.fill("kept", [0], 2)
        self.assertEqual(self.tool("get-offsets", "--topic", "kept").stdout, "kept:0:20\nkept:1:10\n")


class Authorization(unittest.TestCase):
    def test_the_balancers_configs_need_alter_as_well_as_alter_configs(self):
        cluster = LoginCluster(
            1,
            super_users="User:node;User:ann",
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        self.addCleanup(cluster.stop)
        cluster.start(timeout=120)
        cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "AlterConfigs", "--cluster")
        alter = "configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config"
        cluster.tool(*alter, "log.retention.ms=5000", user="bob")
        denied = cluster.tool(*alter, "balancer.enable=true", user="bob", check=False)
        self.assertIn("require both ALTER and ALTER_CONFIGS", denied.stderr)
        cluster.tool(*alter, "balancer.enable=true")


class Operations(BalancerTest):
    def test_drain_under_load_outlives_its_command_and_the_controller(self):
        self.begin(4, balancer_max_moves=2)
        self.create("orders", [(4, 1, 2), (2, 4, 3), (3, 1, 4)] * 2)
        self.create("bulk", [(4, 1), (2, 4), (4, 3)])
        self.fill("bulk", range(3), 4)
        load = self.load("orders", 6)
        command = subprocess.Popen(
            [
                BINARY,
                "cluster",
                "drain",
                "--id",
                "4",
                "--throttle",
                "300000",
                "--bootstrap-server",
                self.cluster.bootstrap,
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(command.stdout.close)
        self.addCleanup(command.kill)
        self.assertTrue(any("2 in progress" in line for line in command.stdout))
        command.kill()
        command.wait()
        self.assertEqual(self.status()["throttle"], 300000)
        self.assertIn(4, self.counts("bulk"))
        self.restart_controller()
        self.wait_until("broker 4 is empty", lambda: 4 not in self.counts("orders") + self.counts("bulk"))
        self.assert_no_throttles()
        self.cluster.create_topic("later", 8, 3)
        self.wait_until("the topic is known", lambda: "later" in self.tool("topics", "--list").stdout)
        self.assertNotIn(4, self.counts("later"))

        self.assertIn("Stop it now", self.tool("cluster", "decommission", "--id", "4").stdout)
        self.cluster.nodes[4].terminate()
        self.wait_until(
            "broker 4 is unregistered",
            lambda: (
                [1, 2, 3]
                == [node["id"] for node in self.json("cluster", "list-endpoints", "--include-fenced-brokers")["nodes"]]
            ),
        )
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_rebalance_can_be_cancelled_and_evens_out_replicas_leaders_and_disk_use(self):
        self.begin(4)
        before = [[1, 2]] * 4 + [[1, 3]] * 4
        self.create("orders", before)
        self.fill("orders", range(4), 3)
        self.assertEqual(self.json("cluster", "rebalance", "--throttle", "1024", "--no-wait")["status"], "started")
        self.wait_until("a replica is being copied", lambda: self.status()["moves"])
        self.assertIn("The rebalance is cancelled.", self.tool("cluster", "rebalance", "--cancel").stdout)
        self.assertEqual(self.tool("reassign-partitions", "--list").stdout, "No partition reassignments found.\n")
        self.assertTrue(all(set(now) == {1, 2} for now in self.replicas("orders")[:4]))
        self.assert_no_throttles()

        self.assertEqual(self.json("cluster", "rebalance")["status"], "completed")
        self.wait_until(
            "a second plan is empty", lambda: not self.json("cluster", "rebalance", "--dry-run")["partitions"]
        )
        loads = [broker["before"] for broker in self.json("cluster", "rebalance", "--dry-run")["brokers"]]
        self.assertEqual(
            [(load["replicas"], load["leaders"], round(load["bytes"] / 1e6)) for load in loads], [(4, 2, 6)] * 4
        )
        self.assertTrue(all(partition["leader"] == partition["replicas"][0] for partition in self.partitions("orders")))
        self.assert_no_throttles()

    def test_a_plan_does_not_count_the_extra_replicas_of_moves_that_are_ending(self):
        self.begin(4)
        self.create("orders", [(1, 2, 3)] * 400)
        self.tool("cluster", "rebalance", "--no-wait")
        # With four replicas, a partition would make the drain impossible.
        self.wait_until(
            "the rebalance is complete",
            lambda: (
                self.tool("cluster", "drain", "--id", "3", "--dry-run")
                and self.counts("orders") == dict.fromkeys((1, 2, 3, 4), 300)
            ),
        )

    def test_deleting_a_topic_ends_its_replication_factor_change(self):
        self.begin(3)
        self.create("orders", [(1, 2)])
        self.fill("orders", [0], 3)
        with concurrent.futures.ThreadPoolExecutor() as executor:
            output = executor.submit(
                self.rejection,
                "topics",
                "--alter",
                "--topic",
                "orders",
                "--replication-factor",
                "3",
                "--throttle",
                "1024",
            )
            self.wait_until("a replica is being copied", lambda: self.status()["moves"])
            self.tool("topics", "--delete", "--topic", "orders")
            self.assertIn("The topic was deleted during the replication factor change.", output.result())
        self.assert_no_throttles()

    def test_dead_broker_is_decommissioned(self):
        self.begin(4)
        self.create("orders", [(4, 1, 2), (2, 4, 3)])
        self.cluster.nodes[4].kill()
        self.wait_until("broker 4 is fenced", lambda: all(4 not in p["isr"] for p in self.partitions("orders")))
        self.assertIn("Broker 4 is offline", self.rejection("cluster", "rebalance"))
        self.assertIn("is no longer registered", self.tool("cluster", "decommission", "--id", "4").stdout)
        self.wait_until(
            "all replicas are in sync",
            lambda: all(sorted(partition["isr"]) == [1, 2, 3] for partition in self.partitions("orders")),
        )


class SelfBalancing(BalancerTest):
    def test_new_broker_gets_its_share_and_a_dead_one_is_replaced_without_losing_a_record(self):
        self.begin(4, running=3, balancer_interval_ms=1000)
        self.cluster.create_topic("orders", 8, 3)
        load = self.load("orders", 8)
        defaults = ("configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config")
        self.tool(*defaults, "balancer.enable=true")
        self.start(4)

        def is_balanced():
            return self.counts("orders") == {n: 6 for n in (1, 2, 3, 4)} and self.status()["phase"] == "idle"

        self.wait_until("broker 4 has its share", is_balanced)
        balanced = [sorted(replicas) for replicas in self.replicas("orders")]
        self.cluster.nodes[4].kill()
        self.wait_until("the balancer waits", lambda: "Broker 4 is offline" in (self.status()["detail"] or ""))
        self.start(4)
        self.wait_until("the cluster is idle", is_balanced)
        self.assertEqual([sorted(replicas) for replicas in self.replicas("orders")], balanced)

        self.cluster.nodes[4].kill()
        self.tool(*defaults, "balancer.dead.broker.timeout.ms=10000")
        self.restart_controller()
        self.wait_until(
            "the replicas of broker 4 are rebuilt",
            lambda: all(
                sorted(partition["replicas"]) == sorted(partition["isr"]) == [1, 2, 3]
                for partition in self.partitions("orders")
            ),
        )
        self.assert_no_throttles()
        load.wait_each_partition(TIMEOUT)
        load.stop()
        check(self.cluster.bootstrap, [load])
