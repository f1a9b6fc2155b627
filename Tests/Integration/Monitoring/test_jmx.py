"""Tests kafka-jmx against a running node, and the messages for Kafka scripts that require Java."""

import os
import socket
import subprocess
import tempfile
import unittest

from support.cluster import BINARY, PORT_BASE, Cluster, run

TOPICS = "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec"
REPLICAS = "kafka.server:type=ReplicaManager,name="


class Jmx(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.create_topic("letters", 3)
        cls.url = f"http://127.0.0.1:{cls.cluster.http_port(1)}/metrics"

    def jmx(self, *arguments, check=True):
        return run("jmx", "--jmx-url", self.url, *arguments, check=check)

    def write(self, topic, count):
        run(
            "verifiable-producer",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            topic,
            "--max-messages",
            str(count),
        )

    def started(self, *arguments):
        process = subprocess.Popen(
            [BINARY, "jmx", "--jmx-url", self.url, *arguments],
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        for cleanup in (process.stderr.close, process.stdout.close, process.wait, process.kill):
            self.addCleanup(cleanup)
        return process

    def test_jmx_tool_reports_metrics_under_kafka_mbean_names(self):
        header, values = self.jmx(
            "--one-time", "--object-name", f"{REPLICAS}*", "--attributes", "Value"
        ).stdout.splitlines()
        reported = dict(zip(header.strip('"').split('","'), values.split(",")))
        self.assertGreaterEqual(int(reported[f"{REPLICAS}LeaderCount:Value"]), 3)
        self.assertEqual(reported[f"{REPLICAS}UnderReplicatedPartitions:Value"], "0")
        lines = self.jmx(
            "--reporting-interval",
            "-1",
            "--report-format",
            "csv",
            "--date-format",
            "yyyy",
            "--object-name",
            "kafka.log:type=Log,name=Size,topic=letters,partition=?",
        ).stdout.splitlines()
        self.assertRegex(lines[0], r'^time,"20\d\d"$')
        self.assertEqual(
            lines[1:], [f'kafka.log:type=Log,name=Size,topic=letters,partition={n}:Value,"0"' for n in range(3)]
        )

    def test_jmx_tool_waits_for_an_mbean_and_reports_its_rate(self):
        process = self.started(
            "--wait",
            "--object-name",
            f"{TOPICS},topic=late",
            "--attributes",
            "Count,OneMinuteRate",
            "--reporting-interval",
            "100",
        )
        self.cluster.create_topic("late")
        self.write("late", 50)
        self.assertEqual(
            process.stdout.readline(), f'"time","{TOPICS},topic=late:Count","{TOPICS},topic=late:OneMinuteRate"\n'
        )
        self.write("late", 50)
        for line in process.stdout:
            _, count, rate = line.split(",")
            if count == "100":
                break
        self.assertGreater(float(rate), 0)

    def test_jmx_tool_reports_invalid_arguments_in_a_one_line_error(self):
        for words, output in (
            (
                ["--object-name", f"{REPLICAS}Nothing"],
                f"No matched attributes for the queried objects [{REPLICAS}Nothing].",
            ),
            (["--jmx-url", f"{self.url}/x"], f"{self.url}/x: the HTTP status is 404"),
            (["--jmx-url", "service:jmx:rmi:///jndi/rmi://:9999/jmxrmi"], "does not support JMX"),
        ):
            with self.subTest(words):
                done = run(
                    "jmx", "--one-time", *([] if "--jmx-url" in words else ["--jmx-url", self.url]), *words, check=False
                )
                self.assertEqual((done.returncode, done.stdout, done.stderr.count("\n")), (1, "", 1), done.stderr)
                self.assertIn(output, done.stderr)

    def test_jmx_tool_reports_an_unreachable_node_in_a_one_line_error(self):
        with socket.socket() as closed:
            # Bind without listening, so that no other process takes the port and connections are refused.
            closed.bind(("127.0.0.1", PORT_BASE + 290))
            url = f"http://127.0.0.1:{PORT_BASE + 290}/metrics"
            done = run("jmx", "--one-time", "--jmx-url", url, check=False)
            self.assertEqual((done.returncode, done.stdout, done.stderr.count("\n")), (1, "", 1))
            self.assertIn(f"Could not connect to JMX url {url} after 10000 ms: ", done.stderr)

    def test_java_only_scripts_fail_and_name_the_kafka_script_to_run_instead(self):
        with tempfile.TemporaryDirectory() as directory:
            for name in ("connect-plugin-path.sh", "trogdor.sh"):
                link = os.path.join(directory, name)
                os.symlink(os.path.abspath(BINARY), link)
                done = run("worker.properties", "--any", check=False, binary=link)
                self.assertEqual((done.returncode, done.stdout, done.stderr.count("\n")), (1, "", 1))
                self.assertIn(f"/opt/kafka/bin/{name} ", done.stderr)
