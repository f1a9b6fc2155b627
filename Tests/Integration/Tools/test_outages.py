"""What the tools print on standard error while the cluster is broken, and `martlet status`."""

import contextlib
import json
import os
import socket
import subprocess
import tempfile
import time
import unittest

from support.cluster import BINARY, PORT_BASE, Cluster, run
from support.cluster_tools import CLUSTER_TOOLS

LIMIT = 60
NO_QUORUM = "The metadata quorum has no leader"


class RunningTool:
    """A tool in the background whose standard input stays open."""

    def __init__(self, test, *words):
        self.test = test
        self.errors = tempfile.TemporaryFile("a+")
        self.output = tempfile.TemporaryFile("a+")
        self.process = subprocess.Popen([BINARY, *words], stdin=subprocess.PIPE, stdout=self.output, stderr=self.errors)
        test.addCleanup(self.stop)

    def stop(self):
        self.process.kill()
        self.process.wait()
        for file in self.process.stdin, self.errors, self.output:
            file.close()

    @property
    def stderr(self):
        return os.pread(self.errors.fileno(), 1 << 20, 0).decode()

    @property
    def stdout(self):
        return os.pread(self.output.fileno(), 1 << 20, 0).decode()

    def wait_for(self, text, stream="stderr"):
        deadline = time.monotonic() + LIMIT
        while True:
            has_exited = self.process.poll() is not None
            if text in getattr(self, stream):
                return
            self.test.assertFalse(
                has_exited or time.monotonic() > deadline,
                f"no {text!r} from {self.process.args}:\n{self.stdout}{self.stderr}",
            )
            time.sleep(0.02)


class Outages(unittest.TestCase):
    def start(self, cluster):
        self.addCleanup(cluster.stop)
        self.cluster = cluster.start()
        self.server = ["--bootstrap-server", f"127.0.0.1:{cluster.port(1)}"]

    def tool(self, name, *words):
        return RunningTool(self, name, *self.server, *words)

    def status(self, health):
        """Waits until `status` reports this health; returns its JSON object and its exit code."""
        deadline = time.monotonic() + LIMIT
        while True:
            done = run("status", *self.server, "--json", check=False)
            if json.loads(done.stdout or "{}").get("health") == health:
                return json.loads(done.stdout), done.returncode
            self.assertLess(time.monotonic(), deadline, done.stdout + done.stderr)

    def test_every_tool_reports_a_lost_quorum(self):
        self.start(Cluster(3))
        self.cluster.create_topic("t", 3, 3)
        waiting = self.tool("console-consumer", "--topic", "t")
        for number in 2, 3:
            self.cluster.nodes[number].kill()
        waiting.wait_for(NO_QUORUM)

        offsets = os.path.join(self.cluster.directory, "offsets.json")
        with open(offsets, "w") as file:
            file.write('{"partitions":[{"topic":"t","partition":0,"offset":0}],"version":1}')
        tools = {
            name: RunningTool(
                self,
                name,
                *[offsets if word == "OFFSETS" else word for word in words],
                *self.server,
                "--command-config",
                os.devnull,
            )
            for name, words in CLUSTER_TOOLS.items()
        }
        # These tools do not run the health check. They list the unreadable quorum as a reason not to stop a node.
        for tool in tools.pop("migrate"), tools.pop("safe-to-stop"):
            tool.wait_for("The state of the controller quorum could not be read", "stdout")
            self.assertEqual(tool.process.wait(LIMIT), 2, tool.stdout)
        for name, tool in tools.items():
            with self.subTest(tool=name):
                is_report = name in ("doctor", "explain", "status")
                tool.wait_for("start or resume nodes 2, 3", "stdout" if is_report else "stderr")
                self.assertEqual(NO_QUORUM in tool.stdout, is_report)
                self.assertNotIn("advertised.listeners", tool.stdout + tool.stderr)
                tool.stop()

        described = run("topics", *self.server, "--describe", check=False)
        self.assertEqual(described.returncode, 1)
        self.assertEqual(described.stdout.count("\tLeader: "), 3)
        self.assertIn("This metadata is stale", described.stderr)
        controller = RunningTool(
            self,
            "metadata-quorum",
            "--bootstrap-controller",
            f"127.0.0.1:{self.cluster.controller_port(1)}",
            "describe",
            "--status",
        )
        controller.wait_for(NO_QUORUM)
        listed = subprocess.run(
            [BINARY, "topics", *self.server, "--list"],
            capture_output=True,
            text=True,
            timeout=LIMIT,
            env={**os.environ, "MARTLET_HEALTH_CHECK": "off"},
        )
        self.assertEqual((listed.returncode, listed.stderr), (0, ""))

        for number in 2, 3:
            self.cluster.nodes[number].start()
        waiting.wait_for("The cluster has recovered.")
        self.assertEqual(waiting.stdout, "")

    def test_console_producer_stops_flushing_after_a_timeout_on_sigterm_and_reports_unacknowledged_records(self):
        self.start(Cluster(1))
        self.cluster.create_topic("t")
        producer = self.tool("console-producer", "--topic", "t")
        os.write(producer.process.stdin.fileno(), b"first\n")
        self.tool(
            "console-consumer", "--topic", "t", "--partition", "0", "--offset", "earliest", "--max-messages", "1"
        ).wait_for("first", "stdout")
        self.cluster.nodes[1].kill()
        os.write(producer.process.stdin.fileno(), b"second\nthird\n")
        producer.wait_for("No broker is reachable.")
        producer.process.terminate()
        self.assertEqual(producer.process.wait(20), 130)
        # The broker may have been killed before it acknowledged the first record.
        self.assertRegex(producer.stderr, "[23] records were not acknowledged")

    def test_status_tool_reports_a_healthy_cluster_and_detects_a_frozen_node_and_its_partitions(self):
        self.start(Cluster(3))
        create = ["topics", *self.server, "--create", "--topic"]
        run(*create, "single", "--replica-assignment", "3", "--config", "min.insync.replicas=1")
        run(*create, "pair", "--replica-assignment", "1:3")
        run(*create, "safe", "--replica-assignment", "1:2:3")
        run("console-producer", *self.server, "--topic", "safe", input="a\nb\nc\n")
        run(
            "consumer-groups",
            *self.server,
            "--reset-offsets",
            "--group",
            "g",
            "--topic",
            "safe",
            "--to-offset",
            "1",
            "--execute",
        )
        healthy, code = self.status("healthy")
        self.assertEqual((code, [node["state"] for node in healthy["nodes"]]), (0, ["up"] * 3))
        self.assertEqual([(group["group"], group["lag"]) for group in healthy["laggingGroups"]], [("g", 2)])
        watch = self.tool("status", "--watch", "1")
        idle = run("console-consumer", *self.server, "--topic", "safe", "--timeout-ms", "3500")
        self.assertNotIn("warning", idle.stderr)
        watch.wait_for(": healthy", "stdout")

        producer = self.tool("console-producer", "--topic", "pair")
        self.cluster.nodes[3].pause()
        frozen = RunningTool(self, "topics", "--list", "--bootstrap-server", f"127.0.0.1:{self.cluster.port(3)}")
        producer.wait_for("pair-0: fewer replicas in sync than min.insync.replicas")
        self.assertIn("Broker 3 is fenced", producer.stderr)
        self.assertNotIn("single-0", producer.stderr)
        self.tool("console-consumer", "--topic", "single").wait_for("single-0 wait for broker 3")
        frozen.wait_for("No broker has responded in time")
        watch.wait_for(": unavailable", "stdout")
        broken, code = self.status("unavailable")
        states = {entry["topic"]: entry["state"] for entry in broken["underReplicatedPartitions"]}
        self.assertEqual(
            (code, states["single"], states["pair"], states["safe"]),
            (3, "offline", "under-min-isr", "under-replicated"),
        )
        run("topics", *self.server, "--delete", "--topic", "single,pair")
        self.assertEqual(self.status("degraded")[1], 2)

    def test_an_unreachable_advertised_address_and_a_missing_broker_are_reported(self):
        closed = f"127.0.0.1:{PORT_BASE + 293}"
        with contextlib.closing(socket.socket()) as reserved:
            reserved.bind(("127.0.0.1", PORT_BASE + 293))
            missing = RunningTool(self, "topics", "--list", "--bootstrap-server", closed)
            self.start(Cluster(1, advertised_listeners=f"PLAINTEXT://{closed}"))
            self.tool("log-dirs", "--describe").wait_for("set advertised.listeners of broker 1")
            missing.wait_for("No broker is reachable.")
            missing.wait_for("list the other brokers in --bootstrap-server or MARTLET_BOOTSTRAP_SERVER")
            self.assertIn("advertised-listener", run("doctor", *self.server, check=False).stdout)

    def test_a_group_consumer_reports_an_offsets_topic_that_cannot_be_created(self):
        self.start(Cluster(1, offsets_topic_replication_factor=3))
        self.cluster.create_topic("t")
        consumer = self.tool("console-consumer", "--topic", "t", "--group", "g")
        consumer.wait_for("set offsets.topic.replication.factor to at most 1")
