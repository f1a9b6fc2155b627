"""The default bootstrap server, usage errors and --json output of the tools."""

import os
import subprocess
import tempfile
import time
import unittest

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import BINARY, Cluster, run
from support.json_output import document
from support.security.logins import LoginCluster

TIMEOUT = 60


class UsageErrors(unittest.TestCase):
    def test_tools_print_a_suggestion_instead_of_the_usage_for_a_command_line_typo(self):
        for words, suggestion in [
            (["topics", "--boostrap-server", "h:1", "--list"], "--bootstrap-server"),
            (["topcs", "--list"], "topics"),
            (["help", "topcs"], "topics"),
            (["features", "descibe", "--json"], "describe"),
            (["storage", "fromat"], "format"),
            (["cluster", "list-endpoint"], "list-endpoints"),
            (["transactions", "lsit"], "list"),
            (["metadata-quorum", "describ"], "describe"),
            (["reference", "name"], "names"),
        ]:
            with self.subTest(words=words):
                done = run(*words, check=False)
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                _, second, third = done.stderr.splitlines()
                self.assertEqual(second, f"Did you mean {suggestion}?")
                self.assertIn("martlet help", third)

    def test_json_flag_is_rejected_for_actions_without_json_output(self):
        done = run("topics", "--create", "--topic", "t", "--json", check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("--json can only be used with --list, --describe or --alter", done.stderr)


class RunningCluster(unittest.TestCase):
    """Every command finds the cluster through MARTLET_BOOTSTRAP_SERVER."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            2,
            group_initial_rebalance_delay_ms=0,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
            share_coordinator_state_topic_num_partitions=1,
            share_coordinator_state_topic_replication_factor=1,
            share_coordinator_state_topic_min_isr=1,
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def tool(self, *words, code=0, input="", program=BINARY, server=None):
        environment = {**os.environ, "MARTLET_BOOTSTRAP_SERVER": server or self.cluster.bootstrap}
        done = subprocess.run(
            [program, *words], env=environment, input=input, capture_output=True, text=True, timeout=TIMEOUT
        )
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def json(self, *words):
        return document(self.tool(*words, "--json"))

    def eventually(self, probe):
        deadline = time.monotonic() + TIMEOUT
        while not (value := probe()):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)
        return value

    def topic(self, records=0):
        name = self.id().split(".")[-1]
        self.tool("topics", "--create", "--topic", name, "--replica-assignment", "1", "--config", "retention.ms=999999")
        self.tool("console-producer", "--topic", name, input="x\n" * records)
        self.eventually(
            lambda: all(
                name in run("topics", "--list", "--bootstrap-server", server).stdout.split()
                for server in self.cluster.bootstrap.split(",")
            )
        )
        return name

    def test_flags_and_properties_override_the_bootstrap_server_environment_variable(self):
        topic = self.topic()
        self.assertIn("MARTLET_BOOTSTRAP_SERVER", self.tool("topics", "--list", server="a:b", code=1).stderr)
        with tempfile.TemporaryDirectory() as directory:
            script, config = os.path.join(directory, "kafka-console-producer.sh"), os.path.join(directory, "config")
            os.symlink(BINARY, script)
            with open(config, "w") as file:
                file.write(f"bootstrap.servers={self.cluster.bootstrap}\n")
            for words in (
                ["--broker-list", self.cluster.bootstrap],
                ["--producer.config", config],
                ["--command-property", f"bootstrap.servers={self.cluster.bootstrap}"],
            ):
                self.tool(*words, "--topic", topic, program=script, input="x\n", server="a:b")
        self.assertEqual(self.tool("get-offsets", "--topic", topic).stdout, f"{topic}:0:3\n")
        controller = f"127.0.0.1:{self.cluster.controller_port(1)}"
        nodes = self.json("cluster", "list-endpoints", "--bootstrap-controller", controller)["nodes"]
        self.assertEqual({node["endpointType"] for node in nodes}, {"controller"})

    def test_topics_offsets_and_log_dirs_tools_print_json(self):
        topic = self.topic(3)
        self.assertIn(topic, [one["name"] for one in self.json("topics", "--list")["topics"]])
        describe = ["topics", "--describe", "--topic", topic]
        (described,) = self.json(*describe)["topics"]
        self.assertEqual((described["partitionCount"], described["replicationFactor"]), (1, 1))
        self.assertIn(("retention.ms", "999999"), [(one["name"], one["value"]) for one in described["configs"]])
        (partition,) = described["partitions"]
        self.assertEqual((partition["leader"], partition["isr"], partition["addingReplicas"]), (1, [1], None))
        self.assertEqual(self.json(*describe, "--under-replicated-partitions"), {"topics": []})
        self.assertEqual(self.json(*describe, "--at-min-isr-partitions")["topics"], [described])
        self.assertEqual(self.json("topics", "--describe", "--topic", "missing", "--if-exists"), {"topics": []})
        (offset,) = self.json("get-offsets", "--topic", topic)["offsets"]
        self.assertEqual((offset["topic"], offset["offset"], offset["timestamp"]), (topic, 3, None))
        self.assertIsNone(self.json("get-offsets", "--topic", topic, "--time", str(2**62))["offsets"][0]["offset"])
        (broker,) = self.json("log-dirs", "--describe", "--broker-list", "1", "--topic-list", topic)["brokers"]
        (replica,) = broker["logDirs"][0]["partitions"]
        self.assertGreater(replica["sizeBytes"], 0)
        self.assertEqual(self.json("reassign-partitions", "--list"), {"reassignments": []})

    def test_tools_print_errors_to_standard_error(self):
        for words in (
            ["topics", "--describe", "--topic", "missing"],
            ["configs", "--describe", "--topic", "missing"],
            ["acls", "--list"],
            ["client-metrics", "--describe", "--name", "missing"],
        ):
            done = self.tool(*words, "--json", code=1)
            self.assertEqual(done.stdout, "")
            self.assertNotEqual(done.stderr, "")
        for tool in "consumer-groups", "share-groups", "streams-groups":
            self.assertIn("groups", self.json(tool, "--list"))
            done = self.tool(tool, "--describe", "--group", "missing", "--json", code=1)
            self.assertEqual(document(done), {"groups": []})
            self.assertIn("'missing' does not exist", done.stderr)

    def test_configs_quotas_and_client_metrics_are_described_as_json(self):
        (entity,) = self.json("configs", "--describe", "--topic", self.topic())["entities"]
        self.assertEqual(
            [(one["name"], one["source"]) for one in entity["configs"]], [("retention.ms", "DYNAMIC_TOPIC_CONFIG")]
        )
        brokers = self.json("configs", "--describe", "--entity-type", "brokers", "--all")["entities"]
        self.assertEqual([one["entityName"] for one in brokers], ["1", "2", None])
        self.tool("configs", "--alter", "--user", "ann", "--add-config", "producer_byte_rate=1000")
        self.tool("configs", "--alter", "--user", "ann", "--add-config", "SCRAM-SHA-256=[password=secret]")
        self.eventually(
            lambda: (
                self.json("configs", "--describe", "--entity-type", "users")
                == {
                    "quotas": [
                        {
                            "entity": [{"entityType": "users", "entityName": "ann"}],
                            "configs": [{"name": "producer_byte_rate", "value": 1000}],
                        }
                    ],
                    "scramCredentials": [
                        {"user": "ann", "credentials": [{"mechanism": "SCRAM-SHA-256", "iterations": 4096}]}
                    ],
                }
            )
        )
        self.tool("client-metrics", "--alter", "--name", "all", "--interval", "5000")
        self.eventually(lambda: self.json("client-metrics", "--list") == {"subscriptions": [{"name": "all"}]})
        (subscription,) = self.eventually(lambda: self.json("client-metrics", "--describe")["subscriptions"])
        self.assertEqual(subscription["configs"][0]["value"], "5000")
        described = "Client metrics configs for all are:\n  interval.ms=5000\n  match=\n  metrics=\n"
        self.eventually(lambda: self.tool("client-metrics", "--describe").stdout == described)
        self.assertEqual(
            self.tool("client-metrics", "--describe", "--name", "missing").stdout,
            "The client metric resource missing doesn't exist and doesn't have dynamic config.\n",
        )
        self.assertEqual(
            self.tool("configs", "--describe", "--client-metrics", "missing").stdout,
            "The client-metric 'missing' doesn't exist and doesn't have dynamic config.\n",
        )
        # Deleting a config that is not set succeeds, so that a script can be repeated.
        self.tool("configs", "--alter", "--client-metrics", "all", "--delete-config", "match")

    def test_consumer_groups_tool_prints_json(self):
        topic, group = self.topic(3), 'quote" backslash\\ newline\n é'
        consumer = Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": group,
                "client.id": "reader",
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
            }
        )
        self.addCleanup(consumer.close)
        consumer.subscribe([topic])
        consumer.commit(consumer.poll(TIMEOUT), asynchronous=False)
        listing = {"groupId": group, "type": "Classic", "state": "Stable", "protocolType": "consumer"}
        for tool in "consumer-groups", "groups":
            self.assertIn(listing, self.json(tool, "--list")["groups"])

        def view(*words):
            return self.json("consumer-groups", "--describe", "--group", group, *words)["groups"][0]

        (row,) = view("--offsets")["offsets"]
        self.assertEqual((row["currentOffset"], row["logEndOffset"], row["lag"], row["clientId"]), (1, 3, 2, "reader"))
        self.assertGreaterEqual(view("--lag-time")["offsets"][0]["lagSeconds"], 0)
        self.assertEqual(view("--members")["members"][0]["assignment"], [{"topic": topic, "partition": 0}])
        self.assertEqual(view("--state")["memberCount"], 1)
        self.assertEqual(view("--history")["history"][-1]["memberCount"], 1)

    def test_json_output_keeps_offsets_above_2_to_the_53_exact(self):
        topic, offset = self.topic(), 2**62 + 1
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        request = ConsumerGroupTopicPartitions("large", [TopicPartition(topic, 0, offset)])
        admin.alter_consumer_group_offsets([request])["large"].result(TIMEOUT)
        (row,) = self.json("consumer-groups", "--describe", "--group", "large")["groups"][0]["offsets"]
        self.assertEqual((row["currentOffset"], row["memberId"]), (offset, None))

    def test_share_groups_tool_prints_json(self):
        topic = self.topic(2)
        self.tool("configs", "--alter", "--group", "shared", "--add-config", "share.auto.offset.reset=earliest")
        self.tool("console-share-consumer", "--topic", topic, "--group", "shared", "--max-messages", "2")
        self.assertEqual([one["groupId"] for one in self.json("share-groups", "--list")["groups"]], ["shared"])

        def view(*words):
            return self.json("share-groups", "--describe", "--group", "shared", *words)["groups"][0]

        self.eventually(lambda: [(row["startOffset"], row["lag"]) for row in view()["offsets"]] == [(2, 0)])
        self.eventually(lambda: view("--members")["members"] == [])
        self.assertEqual((view("--state")["type"], view("--state")["state"]), ("Share", "Empty"))

    def test_transactions_tool_prints_json(self):
        topic = self.topic()
        producer = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, "transactional.id": "open", "transaction.timeout.ms": 600_000}
        )
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        producer.produce(topic, b"x")
        self.assertEqual(producer.flush(TIMEOUT), 0)
        (listed,) = self.json("transactions", "list")["transactions"]
        self.assertEqual((listed["transactionalId"], listed["state"]), ("open", "Ongoing"))
        (described,) = self.json("transactions", "describe", "--transactional-id", "open")["transactions"]
        self.assertEqual(described["partitions"], [{"topic": topic, "partition": 0}])
        (active,) = self.json("transactions", "describe-producers", "--topic", topic, "--partition", "0")["producers"]
        self.assertEqual((active["producerId"], active["transactionStartOffset"]), (listed["producerId"], 0))
        self.assertEqual(self.json("transactions", "find-hanging", "--topic", topic), {"transactions": []})
        producer.abort_transaction(TIMEOUT)

    def test_cluster_quorum_features_and_storage_tools_print_json(self):
        self.assertEqual(self.json("cluster", "cluster-id"), {"clusterId": self.cluster.cluster_id})
        self.assertEqual(
            [(node["id"], node["port"]) for node in self.json("cluster", "list-endpoints")["nodes"]],
            [(number, self.cluster.port(number)) for number in (1, 2)],
        )
        for words in ["broker-api-versions"], ["cluster", "api-versions"]:
            api = self.json(*words)["nodes"][0]["apis"][0]
            self.assertEqual((api["apiKey"], api["name"]), (0, "Produce"))
        for view in ["--status"], ["--replication"], []:
            quorum = self.json("metadata-quorum", "describe", *view)
            self.assertEqual({voter["id"]: voter["lag"] for voter in quorum["voters"]}[quorum["leaderId"]], 0)
        features = {one["name"]: one for one in self.json("features", "describe")["features"]}
        for tool in "features", "storage":
            newest = self.json(tool, "version-mapping")["features"][0]
            self.assertEqual(newest["release"], features["metadata.version"]["release"])
            (feature,) = self.json(tool, "feature-dependencies", "--feature", "eligible.leader.replicas.version=1")[
                "features"
            ]
            self.assertEqual([one["name"] for one in feature["dependencies"]], ["metadata.version"])
        info = self.json("storage", "info", "--config", self.cluster.nodes[2].config)
        self.assertEqual(([one["nodeId"] for one in info["logDirs"]], info["problems"]), ([2], []))


class SecuredCluster(unittest.TestCase):
    def test_acls_and_delegation_tokens_tools_print_json(self):
        cluster = LoginCluster(
            1,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:node;User:ann",
            delegation_token_secret_key="secret",
        )
        self.addCleanup(cluster.stop)
        cluster.start()

        def listed(key, *words):
            deadline = time.monotonic() + TIMEOUT
            while not (found := document(cluster.tool(*words, "--json"))[key]):
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.1)
            return found

        cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "Read", "--topic", "t")
        self.assertEqual(
            listed("acls", "acls", "--list"),
            [
                {
                    "resourceType": "TOPIC",
                    "resourceName": "t",
                    "patternType": "LITERAL",
                    "principal": "User:bob",
                    "host": "*",
                    "operation": "READ",
                    "permissionType": "ALLOW",
                }
            ],
        )
        self.assertEqual(document(cluster.tool("acls", "--list", "--principal", "User:eve", "--json")), {"acls": []})
        cluster.tool("delegation-tokens", "--create", "--max-life-time-period", "600000")
        (token,) = listed("tokens", "delegation-tokens", "--describe")
        self.assertEqual((token["owner"], token["maxTimestamp"] - token["issueTimestamp"]), ("User:ann", 600_000))
