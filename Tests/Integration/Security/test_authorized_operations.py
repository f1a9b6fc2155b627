"""Tests the bit fields of authorized operations in Metadata and Describe responses (KIP-430)."""

import unittest

from support.clients.raw_client import RawClient, commit_fields, until
from support.cluster import Cluster

TOPIC, GROUP, CLUSTER = 2, 3, 4
ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION = range(2, 10)
DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE = 10, 11, 12
DENY, ALLOW, LITERAL = 2, 3, 3
NOT_REQUESTED = -(2**31)


def bits(*operations):
    return sum(1 << operation for operation in operations)


class AuthorizedOperations(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(
            1,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            allow_everyone_if_no_acl_found="true",
            offsets_topic_num_partitions=1,
        )
        cls.enterClassContext(cluster).start(60)
        cls.client = cls.enterClassContext(RawClient(cluster.port(1), timeout=60))
        for topic in "open", "restricted":
            cls.client.create_topic(topic)
        until(lambda: cls.client.call("FindCoordinator", 0, Key="open")["ErrorCode"] == 0, "a coordinator exists")
        for group in "open", "restricted":
            fields = commit_fields(group, "open", {0: 0})
            until(
                lambda: cls.client.call("OffsetCommit", 2, **fields)["Topics"][0]["Partitions"][0]["ErrorCode"] == 0,
                f"the group {group} exists",
            )
        rules = [
            (CLUSTER, "kafka-cluster", ALL, ALLOW),
            (CLUSTER, "kafka-cluster", IDEMPOTENT_WRITE, DENY),
            (GROUP, "restricted", READ, ALLOW),
            (TOPIC, "restricted", WRITE, ALLOW),
            (TOPIC, "restricted", ALTER_CONFIGS, ALLOW),
        ]
        common = {"ResourcePatternType": LITERAL, "Principal": "User:ANONYMOUS", "Host": "*"}
        names = "ResourceType", "ResourceName", "Operation", "PermissionType"
        results = cls.client.call("CreateAcls", 2, Creations=[common | dict(zip(names, rule)) for rule in rules])
        assert not any(result["ErrorCode"] for result in results["Results"]), results
        any_acl = dict(
            ResourceTypeFilter=1,
            ResourceNameFilter=None,
            PatternTypeFilter=1,
            PrincipalFilter=None,
            HostFilter=None,
            Operation=1,
            PermissionType=1,
        )
        until(
            lambda: (
                sum(len(each["Acls"]) for each in cls.client.call("DescribeAcls", 2, **any_acl)["Resources"])
                == len(rules)
            ),
            "the broker has all ACLs",
        )

    def test_topic_responses_contain_the_operations_that_acls_allow_or_imply(self):
        expected = {
            "open": bits(READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS),
            "restricted": bits(WRITE, DESCRIBE, ALTER_CONFIGS, DESCRIBE_CONFIGS),
        }
        topics = [{"Name": name} for name in expected]
        for response in (
            self.client.call("Metadata", 12, Topics=topics, IncludeTopicAuthorizedOperations=True),
            self.client.call("DescribeTopicPartitions", 0, Topics=topics),
        ):
            self.assertEqual({each["Name"]: each["TopicAuthorizedOperations"] for each in response["Topics"]}, expected)

    def test_describe_groups_returns_the_operations_that_acls_allow_or_imply(self):
        expected = {
            "open": bits(READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS),
            "restricted": bits(READ, DESCRIBE),
        }
        groups = self.client.call("DescribeGroups", 5, Groups=list(expected), IncludeAuthorizedOperations=True)[
            "Groups"
        ]
        self.assertEqual({group["GroupId"]: group["AuthorizedOperations"] for group in groups}, expected)

    def test_cluster_responses_omit_an_operation_that_an_acl_denies(self):
        expected = bits(CREATE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS)
        for api, version in ("Metadata", 10), ("DescribeCluster", 1):
            response = self.client.call(api, version, IncludeClusterAuthorizedOperations=True)
            self.assertEqual(response["ClusterAuthorizedOperations"], expected, api)

    def test_responses_contain_no_operations_unless_the_request_asks_for_them(self):
        returned = [
            self.client.call("Metadata", 12, Topics=[{"Name": "open"}])["Topics"][0]["TopicAuthorizedOperations"],
            self.client.call("DescribeGroups", 5, Groups=["open"])["Groups"][0]["AuthorizedOperations"],
            self.client.call("DescribeCluster", 1)["ClusterAuthorizedOperations"],
        ]
        self.assertEqual(returned, [NOT_REQUESTED] * 3)
