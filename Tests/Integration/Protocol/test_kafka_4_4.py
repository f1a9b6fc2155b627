"""Tests the API versions and metadata versions that Kafka 4.4 added, with raw requests."""

import unittest

from support.clients.raw_client import RawClient, until
from support.cluster import Cluster, run

NONE, ILLEGAL_GENERATION, TOPIC_DENIED, UNSUPPORTED_VERSION, INVALID_CONFIG, INVALID_REQUEST = 0, 22, 29, 35, 40, 42
GROUP_NOT_FOUND, UNKNOWN_TOPIC_ID, STALE_MEMBER_EPOCH, REBOOTSTRAP_REQUIRED = 69, 100, 113, 129
COORDINATOR_RETRIABLE = (14, 15, 16)
UNKNOWN_MEMBER_ID, GROUP_DENIED, DESCRIPTION_UPDATE_FAILED = 25, 30, 135
MISSING_CLIENT_TAGS, DESCRIPTION_NOT_STORED, DESCRIPTION_AVAILABLE = 6, 1, 3


class SingleNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            1,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
            group_streams_initial_rebalance_delay_ms=0,
            allow_everyone_if_no_acl_found="true",
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(60)

    def setUp(self):
        self.name = self.id().split(".")[-1]
        self.client = RawClient(self.cluster.port(1), timeout=120)
        self.addCleanup(self.client.close)
        until(lambda: self.client.call("FindCoordinator", 3, Key=self.name)["ErrorCode"] == NONE, "a coordinator")
        until(lambda: self.delete_group()["ErrorCode"] not in COORDINATOR_RETRIABLE, "the coordinator has loaded")

    def tool(self, name, *arguments, check=True):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check)

    def delete_group(self):
        return self.client.call("DeleteGroups", 3, GroupsNames=[self.name])["Results"][0]

    def test_api_versions_v5_detects_a_misrouted_connection(self):
        def error(client, cluster, node):
            return client.call(
                "ApiVersions", 5, ClientSoftwareName="test", ClientSoftwareVersion="1", ClusterId=cluster, NodeId=node
            )["ErrorCode"]

        ours = self.cluster.cluster_id
        for cluster, node, expected in (
            (ours, 1, NONE),
            (None, -1, NONE),
            (ours, 2, REBOOTSTRAP_REQUIRED),
            ("other", 1, REBOOTSTRAP_REQUIRED),
            (ours, -1, INVALID_REQUEST),
            (None, 1, INVALID_REQUEST),
        ):
            self.assertEqual(error(self.client, cluster, node), expected, (cluster, node))
        controller = RawClient(self.cluster.controller_port(1), timeout=120)
        self.addCleanup(controller.close)
        self.assertEqual(error(controller, "other", 2), NONE)

    def test_delete_groups_v3_has_an_error_message_field(self):
        result = self.delete_group()
        self.assertEqual((result["GroupId"], result["ErrorCode"]), (self.name, GROUP_NOT_FOUND))
        self.assertIn("ErrorMessage", result)

    def init_producer(self):
        def attempt():
            self.client.call("FindCoordinator", 3, Key=self.name, KeyType=1)
            response = self.client.call("InitProducerId", 5, TransactionalId=self.name, TransactionTimeoutMs=60000)
            return response if response["ErrorCode"] == NONE else None

        response = until(attempt, "the producer has an ID")
        self.producer = {
            "TransactionalId": self.name,
            "ProducerId": response["ProducerId"],
            "ProducerEpoch": response["ProducerEpoch"],
        }

    def commit(self, version, topic_id, **member):
        """Commits offset 7 in the transaction and returns the error code."""
        identity = {"TopicId": topic_id} if version >= 6 else {"Name": self.name}
        (topic,) = self.client.call(
            "TxnOffsetCommit",
            version,
            GroupId=self.name,
            **self.producer,
            **member,
            Topics=[{**identity, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": 7}]}],
        )["Topics"]
        self.assertLessEqual(identity.items(), topic.items())
        return topic["Partitions"][0]["ErrorCode"]

    def test_txn_offset_commit_v6_identifies_and_authorizes_topics_by_id(self):
        topic_id = self.client.create_topic(self.name)
        deleted_id = self.client.create_topic(f"{self.name}-deleted")
        self.tool("topics", "--delete", "--topic", f"{self.name}-deleted")
        self.init_producer()
        until(lambda: self.commit(6, deleted_id) == UNKNOWN_TOPIC_ID, "the topic is unknown")
        self.assertEqual(self.commit(6, topic_id), NONE)
        self.tool("acls", "--add", "--deny-principal", "User:ANONYMOUS", "--operation", "Read", "--topic", self.name)
        until(lambda: self.commit(6, topic_id) == TOPIC_DENIED, "the ACL applies")
        self.tool("acls", "--remove", "--force", "--topic", self.name)
        self.assertEqual(self.client.call("EndTxn", 5, Committed=True, **self.producer)["ErrorCode"], NONE)

        def committed():
            topics = self.client.call("OffsetFetch", 7, GroupId=self.name, Topics=None)["Topics"]
            return [(topic["Name"], topic["Partitions"][0]["CommittedOffset"]) for topic in topics]

        until(lambda: committed() == [(self.name, 7)], "the offset is visible")

    def test_txn_offset_commit_v6_returns_the_errors_that_v5_maps_to_illegal_generation(self):
        topic_id = self.client.create_topic(self.name)
        self.init_producer()
        member = {"MemberId": "one", "GenerationIdOrMemberEpoch": 99}
        self.assertEqual([self.commit(v, topic_id, **member) for v in (5, 6)], [ILLEGAL_GENERATION, GROUP_NOT_FOUND])
        joined = self.client.call(
            "ConsumerGroupHeartbeat",
            1,
            GroupId=self.name,
            MemberId="one",
            MemberEpoch=0,
            RebalanceTimeoutMs=60000,
            SubscribedTopicNames=[self.name],
            TopicPartitions=[],
        )
        self.assertEqual(joined["ErrorCode"], NONE)
        self.assertEqual([self.commit(v, topic_id, **member) for v in (5, 6)], [ILLEGAL_GENERATION, STALE_MEMBER_EPOCH])

    def join_streams(self, version, **fields):
        return self.client.call(
            "StreamsGroupHeartbeat",
            version,
            GroupId=self.name,
            MemberId="one",
            MemberEpoch=0,
            ProcessId="process",
            RebalanceTimeoutMs=60000,
            ActiveTasks=[],
            StandbyTasks=[],
            WarmupTasks=[],
            **fields,
            Topology={"Epoch": 0, "Subtopologies": [{"SubtopologyId": "0", "SourceTopics": [self.name]}]},
        )

    def test_streams_heartbeat_v1_reports_missing_tags_and_a_64_bit_recovery_lag(self):
        self.client.create_topic(self.name)
        self.tool(
            "configs",
            "--alter",
            "--group",
            self.name,
            "--add-config",
            f"streams.rack.aware.assignment.tags=zone,streams.acceptable.recovery.lag={1 << 40}",
        )
        until(lambda: self.join_streams(1)["AcceptableRecoveryLag"] == 1 << 40, "the settings apply")

        def has_status(version, tags):
            statuses = self.join_streams(version, ClientTags=tags)["Status"]
            return MISSING_CLIENT_TAGS in [status["StatusCode"] for status in statuses]

        self.assertTrue(has_status(1, []))
        self.assertFalse(has_status(0, []))
        self.assertFalse(has_status(1, [{"Key": "zone", "Value": "a"}]))

    def test_streams_describe_v1_returns_task_offsets_and_the_assignor(self):
        self.client.create_topic(self.name)
        known, unknown = ({"SubtopologyId": "0", "Partition": partition, "Offset": 5} for partition in (0, 1))
        self.assertEqual(self.join_streams(1, TaskOffsets=[known, known])["ErrorCode"], INVALID_REQUEST)
        end = {**known, "Offset": 9}
        self.assertEqual(self.join_streams(1, TaskOffsets=[known, unknown], TaskEndOffsets=[end])["ErrorCode"], NONE)
        for includes, status in ((False, 0), (True, DESCRIPTION_NOT_STORED)):
            (group,) = self.client.call(
                "StreamsGroupDescribe", 1, GroupIds=[self.name], IncludeTopologyDescription=includes
            )["Groups"]
            self.assertEqual((group["AssignorName"], group["TopologyDescriptionStatus"]), ("sticky", status))
        (member,) = group["Members"]
        self.assertEqual((member["TaskOffsets"], member["TaskEndOffsets"]), ([known], [end]))

    def send_description(self, *nodes, member="one"):
        return self.client.call(
            "StreamsGroupTopologyDescriptionUpdate",
            0,
            GroupId=self.name,
            MemberId=member,
            TopologyDescription={"Subtopologies": [{"SubtopologyId": "0", "Nodes": list(nodes)}], "GlobalStores": []},
        )["ErrorCode"]

    def describe_streams(self, includes_description=True):
        return self.client.call(
            "StreamsGroupDescribe", 1, GroupIds=[self.name], IncludeTopologyDescription=includes_description
        )["Groups"][0]

    def test_a_topology_description_is_stored_only_if_it_is_valid_and_within_the_size_limit(self):
        self.client.create_topic(self.name)
        self.assertTrue(self.join_streams(1)["TopologyDescriptionRequired"])
        node = {"Name": "n" * 1000, "NodeType": 2, "Stores": ["store"]}
        self.assertEqual(self.send_description(node, member="other"), UNKNOWN_MEMBER_ID)
        self.assertEqual(self.send_description({**node, "NodeType": 4}), INVALID_REQUEST)
        self.assertEqual(self.send_description(*[node] * 530), DESCRIPTION_UPDATE_FAILED)
        self.assertEqual(self.send_description(*[node] * 510), NONE)
        group = self.describe_streams()
        self.assertEqual(group["TopologyDescriptionStatus"], DESCRIPTION_AVAILABLE)
        nodes = group["TopologyDescription"]["Subtopologies"][0]["Nodes"]
        self.assertEqual([found["Stores"] for found in nodes], [["store"]] * 510)

    def test_a_topology_description_needs_read_on_the_group_and_describe_on_its_topics(self):
        self.client.create_topic(self.name)
        self.join_streams(1)
        sink = {"Name": "sink", "NodeType": 3, "SinkTopic": "hidden-output"}
        self.assertEqual(self.send_description(sink), NONE)
        deny = "acls", "--add", "--deny-principal", "User:ANONYMOUS"
        self.tool(*deny, "--topic", "hidden-output")
        until(lambda: self.describe_streams()["ErrorCode"] == TOPIC_DENIED, "the topic's ACL applies")
        self.assertEqual(self.describe_streams(includes_description=False)["ErrorCode"], NONE)
        self.tool(*deny, "--group", self.name, "--operation", "Read")
        until(lambda: self.send_description(sink) == GROUP_DENIED, "the group's ACL applies")

    def test_new_cluster_stays_at_a_metadata_version_that_kafka_4_3_supports(self):
        self.assertRegex(
            self.tool("features", "describe").stdout, r"MaxVersion: 4.4-IV2 +FinalizedVersionLevel: 4.3-IV0"
        )
        self.assertEqual(
            self.tool("cluster", "unregister-controller", "--id", "2").stdout,
            "The target cluster does not support the controller unregistration API.\n",
        )

    def test_topic_cannot_be_tiered_if_the_cluster_has_no_tiered_storage(self):
        (result,) = self.client.call(
            "CreateTopics",
            7,
            TimeoutMs=30000,
            Topics=[
                {
                    "Name": self.name,
                    "NumPartitions": 1,
                    "ReplicationFactor": 1,
                    "Configs": [{"Name": "remote.storage.enable", "Value": "TRUE"}],
                }
            ],
        )["Topics"]
        self.assertEqual(result["ErrorCode"], INVALID_CONFIG)


class ControllerUnregistration(unittest.TestCase):
    def test_stopped_controller_is_unregistered_and_running_controller_registers_again(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.stop)
        identities = {n: run("storage", "random-uuid").stdout.strip() for n in cluster.nodes}
        voters = ",".join(f"{n}@127.0.0.1:{cluster.controller_port(n)}:{identities[n]}" for n in cluster.nodes)
        for node in cluster.nodes.values():
            del node.properties["controller.quorum.voters"]
            node.write_config(
                controller_quorum_bootstrap_servers=",".join(
                    f"127.0.0.1:{cluster.controller_port(n)}" for n in cluster.nodes
                )
            )
            run(
                "storage",
                "format",
                "-t",
                cluster.cluster_id,
                "-c",
                node.config,
                "--release-version",
                "4.4",
                "--initial-controllers",
                voters,
            )
            node.start()
        for node in cluster.nodes.values():
            node.wait_ready(60)
        active = until(cluster.controller, "a controller is active")
        other = min(set(cluster.nodes) - {active})

        def tool(name, *arguments, check=True):
            return run(name, "--bootstrap-server", f"127.0.0.1:{cluster.port(active)}", *arguments, check=check)

        def registered():
            client = RawClient(cluster.controller_port(active), timeout=120)
            try:
                return {node["BrokerId"] for node in client.call("DescribeCluster", 1, EndpointType=2)["Brokers"]}
            finally:
                client.close()

        def failure(number):
            done = tool("cluster", "unregister-controller", "--id", str(number), check=False)
            self.assertEqual(done.returncode, 1)
            return done.stdout + done.stderr

        until(lambda: registered() == {1, 2, 3}, "all controllers are registered")
        self.assertIn("active controller", failure(active))
        self.assertIn("not currently registered", failure(9))
        self.assertEqual(
            tool("cluster", "unregister-controller", "--id", str(other)).stdout,
            f"Controller {other} is no longer registered.\n",
        )
        until(lambda: other in registered(), "the running controller has registered again")
        self.assertEqual(cluster.nodes[other].terminate(), 0)
        removal = ["remove-controller", "-i", str(other), "-d", identities[other], "--unregister"]
        self.assertIn("DRY RUN of unregistering", tool("metadata-quorum", *removal, "--dry-run").stdout)
        self.assertIn(f"Unregistered KRaft controller {other}\n", tool("metadata-quorum", *removal).stdout)
        until(lambda: other not in registered(), "the registration is removed")
        again = tool("metadata-quorum", *removal, check=False)
        self.assertIn("cluster unregister-controller --id", again.stdout + again.stderr)
