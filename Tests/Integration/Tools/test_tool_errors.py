"""Tests how the tools reject unknown names and invalid values on a healthy cluster.

Each tool must print a one-sentence error, exit with status 1 within the timeout, and change nothing.
"""

import json
import os
import re
import time
import unittest

from support.cluster import Cluster, run

LONG = "x" * 250
# Each entry is (tool, arguments, expected message). Arguments such as NO-TOPIC and BEYOND stand for JSON files that
# `setUpClass` creates.
INVALID_COMMANDS = [
    ("topics", ["--describe", "--topic", "nope"], "Topic 'nope' does not exist"),
    ("topics", ["--delete", "--topic", "nope"], "Topic 'nope' does not exist"),
    ("topics", ["--alter", "--topic", "nope", "--partitions", "3"], "Topic 'nope' does not exist"),
    ("topics", ["--alter", "--topic", "t", "--partitions", "1"], "already has 1 partition"),
    ("topics", ["--create", "--topic", "t"], "already exists"),
    ("topics", ["--create", "--topic", "a b"], "Topic name is invalid"),
    ("topics", ["--create", "--topic", LONG], "longer than the max allowed length 249"),
    ("topics", ["--create", "--topic", "x", "--partitions", "0"], "partitions"),
    ("topics", ["--create", "--topic", "x", "--partitions", "99999999999"], "partitions"),
    ("topics", ["--create", "--topic", "x", "--replication-factor", "5"], "replication factor of 5"),
    ("topics", ["--create", "--topic", "x", "--config", "retention.ms=soon"], "Invalid value soon"),
    ("topics", ["--create", "--topic", "x", "--config", "nope=1"], "Unknown topic config name: nope"),
    ("configs", ["--alter", "--topic", "nope", "--add-config", "retention.ms=1"], "'nope' doesn't exist"),
    ("configs", ["--alter", "--topic", "t", "--add-config", "retention.ms=-7"], "Invalid value -7"),
    ("configs", ["--describe", "--broker", "one"], "must be a valid integer broker id, found: one"),
    (
        "configs",
        ["--describe", "--entity-type", "brokers", "--entity-name", "one"],
        "must be a valid integer broker id, found: one",
    ),
    ("configs", ["--describe", "--all", "--broker", "9"], "Broker 9 is not running"),
    ("configs", ["--alter", "--broker-logger", "1", "--add-config", "network=LOUD"], "LOUD"),
    ("configs", ["--alter", "--broker-logger", "1", "--add-config", "nope=INFO"], "Logger nope does not exist"),
    ("configs", ["--alter", "--user", "ann", "--add-config", "SCRAM-SHA-256=[iterations=1,password=x]"], "4096 to"),
    ("configs", ["--alter", "--user", "ann", "--delete-config", "SCRAM-SHA-256"], "credential that does not exist"),
    ("configs", ["--alter", "--user-defaults", "--add-config", "SCRAM-SHA-256=[password=x]"], "require a user name"),
    ("configs", ["--alter", "--user", "ann", "--add-config", "nope=1"], "Invalid configuration key nope"),
    ("configs", ["--alter", "--client", "c", "--add-config", "producer_byte_rate=-1"], "must be greater than 0"),
    ("configs", ["--alter", "--ip", "10.0.0.1", "--add-config", "producer_byte_rate=1"], "Invalid configuration key"),
    ("client-metrics", ["--delete", "--name", "nope"], "'nope' doesn't exist"),
    ("cluster", ["unregister-controller", "--id", "1"], "is the active controller"),
    ("configs", ["--alter", "--broker", "1", "--add-config", "node.id=4"], "node.id"),
    ("console-producer", ["--topic", "a b"], "INVALID_TOPIC_EXCEPTION"),
    ("console-consumer", ["--topic", "nope", "--timeout-ms", "5000"], "Topic 'nope' does not exist"),
    ("console-consumer", ["--topic", "t", "--partition", "9", "--offset", "earliest"], "Partition t-9 does not exist"),
    ("console-consumer", ["--topic", "a b", "--group", "g"], "INVALID_TOPIC_EXCEPTION"),
    ("console-consumer", ["--topic", "nope", "--group", "g"], "Topic 'nope' does not exist"),
    ("console-producer", ["--topic", "nope"], "Topic 'nope' does not exist"),
    (
        "producer-perf-test",
        ["--topic", "nope", "--num-records", "1", "--record-size", "1", "--throughput", "-1"],
        "Topic 'nope' does not exist",
    ),
    ("verifiable-producer", ["--topic", "nope", "--max-messages", "2"], "Topic 'nope' does not exist"),
    ("verifiable-consumer", ["--topic", "nope", "--group-id", "g"], "Topic 'nope' does not exist"),
    ("console-consumer", ["--topic", "t", "--formatter", "com.example.Pretty"], "Unknown formatter com.example.Pretty"),
    ("verifiable-producer", ["--topic", "a b", "--max-messages", "2"], "INVALID_TOPIC_EXCEPTION"),
    ("verifiable-consumer", ["--topic", "a b", "--group-id", "g"], "INVALID_TOPIC_EXCEPTION"),
    ("metadata-quorum", ["--command-config", "nowhere", "describe", "--status"], "nowhere"),
    ("features", ["upgrade", "--feature", "nope=1"], "nope"),
    ("features", ["upgrade", "--feature", "metadata.version=99"], "only supports versions"),
    ("get-offsets", ["--topic", "nope"], "Could not match any topic-partitions"),
    ("get-offsets", ["--topic-partitions", "t:7"], "Could not match any topic-partitions"),
    ("leader-election", ["--election-type", "preferred", "--topic", "nope", "--partition", "0"], "nope-0"),
    (
        "consumer-groups",
        ["--group", "g", "--topic", "nope", "--reset-offsets", "--to-earliest", "--execute"],
        "do not exist",
    ),
    (
        "producer-perf-test",
        ["--topic", "t", "--num-records", "3", "--record-size", "2000000", "--throughput", "-1"],
        "exceeds max.request.size",
    ),
    ("consumer-perf-test", ["--topic", "nope", "--num-records", "1"], "Topic 'nope' does not exist"),
    ("log-dirs", ["--describe", "--broker-list", "9"], "do not exist"),
    ("reassign-partitions", ["--execute", "--reassignment-json-file", "NO-TOPIC"], "nope"),
    ("reassign-partitions", ["--execute", "--reassignment-json-file", "TWICE"], "duplicate entries"),
    ("reassign-partitions", ["--execute", "--reassignment-json-file", "NO-BROKER"], "Unknown broker id 9"),
    ("reassign-partitions", ["--execute", "--reassignment-json-file", "NO-JSON"], "not JSON"),
    ("cluster", ["unregister", "--id", "9"], "not currently registered"),
    (
        "e2e-latency",
        ["--topic", "a b", "--num-records", "1", "--producer-acks", "1", "--record-size", "1"],
        "INVALID_TOPIC_EXCEPTION",
    ),
    ("verify", ["--topic", "nope"], "'nope' does not exist"),
]
# Like Kafka's tools, these commands print the error as their result, and exit with 0.
REPORTED_ERRORS = [
    ("configs", ["--describe", "--topic", "nope"], "'nope' doesn't exist"),
    ("consumer-groups", ["--describe", "--group", "nope"], "'nope' does not exist"),
    ("consumer-groups", ["--delete", "--group", "nope"], "group id does not exist"),
    ("delete-records", ["--offset-json-file", "BEYOND"], "OFFSET_OUT_OF_RANGE"),
    ("delete-records", ["--offset-json-file", "NO-TOPIC"], "does not host this topic-partition"),
    ("configs", ["--describe", "--broker", "9"], "The broker '9' doesn't exist"),
]
PLANS = {"NO-TOPIC": ("nope", [1]), "TWICE": ("t", [1, 1]), "NO-BROKER": ("t", [9])}
LIMIT = 30


class ToolErrors(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, auto_create_topics_enable="false")
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.create_topic("t")
        files = {
            name: json.dumps(
                {"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": replicas, "offset": 0}]}
            )
            for name, (topic, replicas) in PLANS.items()
        }
        files["BEYOND"] = json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": 0, "offset": 99}]})
        files["NO-JSON"] = "{"
        cls.files = {}
        for name, content in files.items():
            cls.files[name] = os.path.join(cls.cluster.directory, name)
            with open(cls.files[name], "w") as file:
                file.write(content)

        # The first group request creates the offsets topic, so send it before the test records the state.
        cls.tool("consumer-groups", ["--describe", "--group", "nope"])

    @classmethod
    def tool(cls, name, words, check=False):
        words = [cls.files.get(word, word) for word in words]
        return run(
            name, *words, "--bootstrap-server", cls.cluster.bootstrap, check=check, timeout=LIMIT, input="a line\n"
        )

    def state(self):
        # Remove the features epoch, which is the metadata offset and keeps advancing.
        return [
            re.sub(r"Epoch: \d+", "", self.tool(name, words, check=True).stdout)
            for name, words in (
                ("topics", ["--describe"]),
                ("configs", ["--describe", "--entity-type", "topics"]),
                ("configs", ["--describe", "--broker", "1"]),
                ("features", ["describe"]),
                ("get-offsets", []),
                ("consumer-groups", ["--list"]),
                ("cluster", ["list-endpoints"]),
            )
        ]

    def test_tools_reject_unknown_names_and_invalid_values_without_changing_the_cluster(self):
        before = self.state()
        for name, words, sentence in INVALID_COMMANDS + REPORTED_ERRORS:
            with self.subTest(tool=name, words=words):
                began = time.monotonic()
                done = self.tool(name, words)
                output = done.stdout + done.stderr
                self.assertEqual(done.returncode, 0 if (name, words, sentence) in REPORTED_ERRORS else 1, output)
                self.assertIn(sentence, output)
                self.assertNotIn("Fatal error", output)
                self.assertLess(time.monotonic() - began, LIMIT)
        self.assertEqual(before, self.state())
