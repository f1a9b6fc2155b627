"""Names that are equivalent in Unicode but differ in their bytes are different names, as in Kafka."""

import unittest

from support.clients.raw_client import RawClient
from support.clients.raw_request_case import RawRequestCase
from support.security.logins import LoginCluster

# U+212A KELVIN SIGN is canonically equivalent to K.
KELVIN = "\u212a"
UNKNOWN_TOPIC_OR_PARTITION = 3
TOPIC = 2


class EquivalentNames(RawRequestCase):
    """One coordinator holds all groups and transactions, so equivalent ids meet in the same table."""

    PROPERTIES = RawRequestCase.PROPERTIES | {
        "offsets_topic_num_partitions": 1,
        "transaction_state_log_num_partitions": 1,
    }

    def commit(self, group, topic, offset):
        def is_committed():
            response = self.ask_all_brokers(
                "OffsetCommit",
                8,
                GroupId=group,
                Topics=[{"Name": topic, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": offset}]}],
            )
            return any(one["Topics"][0]["Partitions"][0]["ErrorCode"] == 0 for one in response)

        self.until(is_committed, "the offset is committed")

    def committed(self, group, topic):
        response = self.ask(
            "OffsetFetch", 8, Groups=[{"GroupId": group, "Topics": [{"Name": topic, "PartitionIndexes": [0]}]}]
        )
        return response["Groups"][0]["Topics"][0]["Partitions"][0]["CommittedOffset"]

    def ask_all_brokers(self, api, version, **fields):
        """The responses of all brokers to the same request."""
        responses = []
        for number in self.cluster.nodes:
            connection = RawClient(self.cluster.port(number))
            self.addCleanup(connection.close)
            responses.append(connection.call(api, version, **fields))
        return responses

    def test_unicode_equivalent_topic_name_does_not_bypass_a_deny_acl(self):
        self.cluster.create_topic("Keys")
        self.deny("All", "--topic", "Ke", "--resource-pattern-type", "prefixed")
        for response in self.ask_all_brokers(
            "ListOffsets",
            6,
            ReplicaId=-1,
            Topics=[{"Name": f"{KELVIN}eys", "Partitions": [{"PartitionIndex": 0, "Timestamp": -1}]}],
        ):
            self.assertEqual(response["Topics"][0]["Partitions"][0]["ErrorCode"], UNKNOWN_TOPIC_OR_PARTITION)
        for response in self.ask_all_brokers(
            "DescribeConfigs",
            4,
            Resources=[{"ResourceType": TOPIC, "ResourceName": f"{KELVIN}eys", "ConfigurationKeys": None}],
        ):
            self.assertEqual(response["Results"][0]["Configs"], [])

    def test_unicode_equivalent_group_ids_have_separate_offsets(self):
        self.cluster.create_topic("offsets")
        self.until(
            lambda: any(
                one["Coordinators"][0]["ErrorCode"] == 0
                for one in self.ask_all_brokers("FindCoordinator", 4, KeyType=0, CoordinatorKeys=["Kim"])
            ),
            "a group coordinator exists",
        )
        offsets = {"Kim": 1, f"{KELVIN}im": 2, "caf\u00e9": 3, "cafe\u0301": 4}
        for group, offset in offsets.items():
            self.commit(group, "offsets", offset)
        self.assertEqual({group: self.committed(group, "offsets") for group in offsets}, offsets)

    def test_unicode_equivalent_transactional_ids_do_not_fence_each_other(self):
        from confluent_kafka import Producer

        self.cluster.create_topic("transactions")
        producers = [
            Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": name})
            for name in ("Key", f"{KELVIN}ey")
        ]
        for producer in producers:
            producer.init_transactions(30)
        for producer in producers:
            producer.begin_transaction()
            producer.produce("transactions", b"value")
            producer.commit_transaction(30)


class EquivalentUsers(unittest.TestCase):
    def test_user_with_a_unicode_equivalent_name_is_not_a_super_user(self):
        from confluent_kafka.admin import AdminClient

        with LoginCluster(
            1,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:node;User:bob;User:Kim",
        ) as cluster:
            cluster.start()
            cluster.tool("topics", "--create", "--topic", "secret", "--partitions", "1", user="bob")
            users = ("Kim", f"{KELVIN}im")
            for index, user in enumerate(users):
                cluster.tool(
                    "configs",
                    "--alter",
                    "--entity-type",
                    "users",
                    "--entity-name",
                    user,
                    "--add-config",
                    f"SCRAM-SHA-256=[password=password-{index}]",
                    user="bob",
                )
            visible = []
            for index, user in enumerate(users):
                admin = AdminClient(
                    {
                        "bootstrap.servers": cluster.bootstrap,
                        "security.protocol": "SASL_PLAINTEXT",
                        "sasl.mechanism": "SCRAM-SHA-256",
                        "sasl.username": user,
                        "sasl.password": f"password-{index}",
                    }
                )
                visible.append(list(admin.list_topics(timeout=30).topics))
            self.assertEqual(visible, [["secret"], []])
