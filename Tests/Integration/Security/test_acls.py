"""Tests ACL management by third-party clients and the `acls` tool, and the errors that denied clients receive."""

import time

from support.clients.group_case import RECORDS, GroupCase
from support.clients.raw_client import RawClient
from support.cluster import run
from support.security.logins import OPEN_AUTHORIZER

# The principal of clients on a plaintext listener.
ANONYMOUS = "User:ANONYMOUS"


class Acls(GroupCase):
    PROPERTIES = GroupCase.PROPERTIES | OPEN_AUTHORIZER

    def tool(self, *arguments, check=True):
        return run("acls", "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check)

    def rule(self, *words):
        """Adds an ACL and removes it at the end of the test."""
        self.tool("--add", *words)
        self.addCleanup(self.tool, "--remove", "--force", *words)

    def deny(self, operation, *resource):
        self.rule("--deny-principal", ANONYMOUS, "--operation", operation, *resource)

    def eventually(self, check, seconds=20):
        """Polls `check` until it is true. Brokers receive ACLs shortly after the controller has accepted them."""
        deadline = time.monotonic() + seconds
        while not check():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)

    def test_librdkafka_creates_describes_and_deletes_acls(self):
        from confluent_kafka.admin import (
            AclBinding,
            AclBindingFilter,
            AclOperation,
            AclPermissionType,
            AdminClient,
            ResourcePatternType,
            ResourceType,
        )

        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})

        def rule(name, pattern, operation):
            return AclBinding(ResourceType.TOPIC, name, pattern, "User:ann", "*", operation, AclPermissionType.ALLOW)

        rules = [
            rule("rd-exact", ResourcePatternType.LITERAL, AclOperation.READ),
            rule("rd-", ResourcePatternType.PREFIXED, AclOperation.WRITE),
            rule("other", ResourcePatternType.LITERAL, AclOperation.WRITE),
        ]
        for future in admin.create_acls(rules).values():
            self.assertIsNone(future.result(10))
        matching = AclBindingFilter(
            ResourceType.TOPIC,
            "rd-exact",
            ResourcePatternType.MATCH,
            None,
            None,
            AclOperation.ANY,
            AclPermissionType.ANY,
        )
        self.eventually(lambda: set(admin.describe_acls(matching).result(10)) == set(rules[:2]))
        (removed,) = admin.delete_acls([matching]).values()
        self.assertEqual(set(removed.result(10)), set(rules[:2]))
        self.eventually(lambda: admin.describe_acls(matching).result(10) == [])
        for future in admin.delete_acls(
            [
                AclBindingFilter(
                    ResourceType.TOPIC,
                    "other",
                    ResourcePatternType.LITERAL,
                    None,
                    None,
                    AclOperation.ANY,
                    AclPermissionType.ANY,
                )
            ]
        ).values():
            self.assertEqual(future.result(10), rules[2:])
        # The request is rejected because the only valid name of the cluster resource is `kafka-cluster`.
        with self.assertRaisesRegex(Exception, "INVALID|nvalid"):
            wrong = AclBinding(
                ResourceType.BROKER,
                "elsewhere",
                ResourcePatternType.LITERAL,
                "User:ann",
                "*",
                AclOperation.ALTER,
                AclPermissionType.ALLOW,
            )
            for future in admin.create_acls([wrong]).values():
                future.result(10)

    def test_kafka_python_creates_describes_and_deletes_acls(self):
        from kafka.admin import (
            ACL,
            ACLFilter,
            ACLOperation,
            ACLPermissionType,
            ACLResourcePatternType,
            KafkaAdminClient,
            ResourcePattern,
            ResourcePatternFilter,
            ResourceType,
        )

        admin = KafkaAdminClient(bootstrap_servers=self.cluster.bootstrap)
        self.addCleanup(admin.close)
        rule = ACL(
            "User:bob",
            "10.0.0.1",
            ACLOperation.READ,
            ACLPermissionType.DENY,
            ResourcePattern(ResourceType.GROUP, "py-group"),
        )
        self.assertEqual(len(admin.create_acls([rule])["succeeded"]), 1)
        matching = ACLFilter(
            None,
            None,
            ACLOperation.ANY,
            ACLPermissionType.ANY,
            ResourcePatternFilter(ResourceType.GROUP, "py-group", ACLResourcePatternType.ANY),
        )
        self.eventually(lambda: [str(each) for each in admin.describe_acls(matching)[0]] == [str(rule)])
        self.assertEqual(len(admin.delete_acls([matching])[0][1]), 1)
        self.eventually(lambda: admin.describe_acls(matching)[0] == [])

    def test_kafka_python_alters_and_describes_scram_credentials(self):
        from kafka.admin import (
            KafkaAdminClient,
            ScramMechanism,
            UserScramCredentialDeletion,
            UserScramCredentialUpsertion,
        )

        admin = KafkaAdminClient(bootstrap_servers=self.cluster.bootstrap)
        self.addCleanup(admin.close)

        def alter(*changes):
            return admin.alter_user_scram_credentials(list(changes))

        def iterations():
            found = admin.describe_user_scram_credentials()
            return {user: [one["iterations"] for one in found[user]["credential_infos"]] for user in found}

        password = UserScramCredentialUpsertion("ann", ScramMechanism.SCRAM_SHA_256, "secret", iterations=8192)
        removal = UserScramCredentialDeletion("ann", ScramMechanism.SCRAM_SHA_256)
        self.assertEqual(alter(password), {"ann": None})
        self.eventually(lambda: iterations() == {"ann": [8192]})
        self.assertIn("altered twice", alter(password, removal)["ann"])
        self.assertEqual(alter(removal), {"ann": None})
        self.assertIn("does not exist", alter(removal)["ann"])
        self.eventually(lambda: iterations() == {})
        self.assertIn("does not exist", admin.describe_user_scram_credentials(["ann"])["ann"]["error"])
        many = [UserScramCredentialDeletion(f"user-{n}", ScramMechanism.SCRAM_SHA_256) for n in range(1001)]
        self.assertIn("1000 credentials at most", alter(*many)["user-7"])

    def test_producer_without_write_acl_gets_an_authorization_error(self):
        from confluent_kafka import KafkaError, Producer

        topic = self.filled_topic()
        # Once a topic has an ACL, every access that no ACL allows is denied.
        self.rule("--allow-principal", ANONYMOUS, "--topic", topic)
        self.deny("Write", "--topic", topic)

        def outcome():
            reported = []
            producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all"})
            producer.produce(topic, b"v", on_delivery=lambda error, _: reported.append(error and error.code()))
            self.assertEqual(producer.flush(20), 0)
            return reported

        self.eventually(lambda: outcome() == [KafkaError.TOPIC_AUTHORIZATION_FAILED])
        # The client can still read the topic.
        reader = self.librdkafka(topic, topic)
        self.addCleanup(reader.close)
        self.assertGreaterEqual(len(self.read([reader], RECORDS)), RECORDS)

    def test_produce_to_an_empty_topic_name_is_authorized_before_the_topic_is_looked_up(self):
        self.deny("Write", "--topic", "*")
        with RawClient(self.cluster.port(1)) as connection:
            self.eventually(lambda: connection.produce("", [(0, b"")])[0]["ErrorCode"] == 29)

    def test_create_topics_without_create_acl_gets_an_authorization_error(self):
        from confluent_kafka import KafkaError
        from confluent_kafka.admin import AdminClient, NewTopic

        self.deny("Create", "--topic", "never")
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})

        def outcome(**more):
            (future,) = admin.create_topics([NewTopic("never", 1, 3)], **more).values()
            error = future.exception(20)
            return error and error.args[0].code()

        # Denying Create on the topic is not enough, because the client still has Create on the cluster.
        self.assertIsNone(outcome(validate_only=True))
        self.rule("--allow-principal", ANONYMOUS, "--cluster")
        self.deny("Create", "--cluster")
        self.eventually(lambda: outcome(validate_only=True) == KafkaError.TOPIC_AUTHORIZATION_FAILED)

    def deletion_error(self, topic):
        """Requests the deletion of `topic`, and returns the name of the error, or None if the topic was deleted."""
        from confluent_kafka.admin import AdminClient

        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        error = admin.delete_topics([topic])[topic].exception(20)
        return error and error.args[0].name()

    def test_delete_acl_on_the_cluster_permits_the_deletion_of_every_topic(self):
        self.cluster.create_topic("guarded", 1, 3)
        # The active controller authorizes DeleteTopics, so each ACL applies as soon as the tool has returned.
        self.deny("Delete", "--topic", "guarded")
        # The cluster has no ACL yet, and `allow.everyone.if.no.acl.found` does not grant Delete on the cluster.
        self.assertEqual(self.deletion_error("guarded"), "TOPIC_AUTHORIZATION_FAILED")
        self.rule("--allow-principal", ANONYMOUS, "--operation", "All", "--cluster")
        self.assertIsNone(self.deletion_error("guarded"))

    def test_deletion_of_a_missing_topic_reports_its_absence_only_with_a_describe_acl(self):
        self.deny("Delete", "--topic", "absent")
        self.assertEqual(self.deletion_error("absent"), "TOPIC_AUTHORIZATION_FAILED")
        self.rule("--allow-principal", ANONYMOUS, "--operation", "Describe", "--topic", "absent")
        self.assertEqual(self.deletion_error("absent"), "UNKNOWN_TOPIC_OR_PART")

    def test_member_subscribed_to_an_unauthorized_topic_does_not_disrupt_its_group(self):
        from confluent_kafka import KafkaError

        for protocol in ("classic", "consumer"):
            with self.subTest(protocol):
                self.assert_group_unaffected(protocol, KafkaError.TOPIC_AUTHORIZATION_FAILED)

    def assert_group_unaffected(self, protocol, rejection):
        seen, hidden = f"seen-{protocol}", f"hidden-{protocol}"
        self.fill(seen)
        self.cluster.create_topic(hidden, 2, 3)
        self.deny("Describe", "--topic", hidden)
        self.eventually(
            lambda: hidden not in run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list").stdout.split()
        )
        more = {"group.protocol": protocol}
        if protocol == "consumer":
            more |= {"session.timeout.ms": None, "heartbeat.interval.ms": None}
        good = self.librdkafka(f"g-{protocol}", seen, **more)
        self.addCleanup(good.close)
        got = self.read([good], RECORDS // 2)
        wrong = self.librdkafka(f"g-{protocol}", hidden, **more)
        self.addCleanup(wrong.close)
        reported = set()
        deadline = time.monotonic() + 30
        while rejection not in reported:
            self.assertLess(time.monotonic(), deadline, f"received {reported}")
            message = wrong.poll(0.05)
            if message is not None:
                reported.add(message.error().code())
            message = good.poll(0.05)
            if message is not None:
                self.assertIsNone(message.error())
                got.append((message.partition(), message.offset(), message.value()))
        got += self.read([good], RECORDS - len(got))
        self.assertEqual({value for _, _, value in got}, {f"v{n}".encode() for n in range(RECORDS)})

    def test_regex_subscription_excludes_topics_without_describe_permission(self):
        self.fill("find-a")
        self.cluster.create_topic("find-b", 2, 3)
        self.deny("Describe", "--topic", "find-b")
        self.eventually(
            lambda: "find-b" not in run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list").stdout.split()
        )
        reader = self.librdkafka(
            "finders",
            "^find-.*",
            **{"group.protocol": "consumer", "session.timeout.ms": None, "heartbeat.interval.ms": None},
        )
        self.addCleanup(reader.close)
        self.read([reader], RECORDS)
        self.assertEqual({each.topic for each in reader.assignment()}, {"find-a"})

        def finds_both():
            reader.poll(0.05)
            return {each.topic for each in reader.assignment()} == {"find-a", "find-b"}

        # Removing the ACL changes no topic metadata, but the pattern must still be evaluated again.
        self.tool("--remove", "--force", "--deny-principal", ANONYMOUS, "--operation", "Describe", "--topic", "find-b")
        self.eventually(finds_both)

    def test_acls_tool_prints_the_acls_it_adds(self):
        added = self.tool(
            "--add",
            "--allow-principal",
            "User:ann",
            "--producer",
            "--topic",
            "printed",
            "--resource-pattern-type",
            "prefixed",
        ).stdout
        resource = "ResourcePattern(resourceType=TOPIC, name=printed, patternType=PREFIXED)"
        self.assertIn(f"Adding ACLs for resource `{resource}`: ", added)
        line = "(principal=User:ann, host=*, operation=WRITE, permissionType=ALLOW)"
        self.assertIn(line, added)
        self.eventually(
            lambda: line in self.tool("--list", "--topic", "printed-a", "--resource-pattern-type", "match").stdout
        )
        self.assertNotIn(line, self.tool("--list", "--topic", "printed-a").stdout)
        self.assertNotIn("Current ACLs", added)
        prefix = "--topic", "printed", "--resource-pattern-type", "prefixed"
        self.eventually(
            lambda: (
                self.tool("--add", "--allow-principal", "User:ann", "--operation", "Write", *prefix).stdout
                == f"Acl (pattern={resource}, entry={line}) already exists.\n"
            )
        )
        self.assertEqual(self.tool("--remove", "--force", *prefix).stdout, "")
        self.eventually(lambda: line not in self.tool("--list").stdout)
        rejected = self.tool("--add", "--allow-principal", "ann", "--topic", "t", check=False)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("User:ann", rejected.stderr)

    def test_share_group_state_requests_require_cluster_authorization(self):
        # The nodes connect from 127.0.0.1 and must keep their access.
        self.rule("--allow-principal", ANONYMOUS, "--allow-host", "127.0.0.1", "--operation", "All", "--cluster")
        self.rule(
            "--deny-principal", ANONYMOUS, "--deny-host", "127.0.0.2", "--operation", "ClusterAction", "--cluster"
        )
        connection = RawClient(self.cluster.port(1), source="127.0.0.2")
        self.addCleanup(connection.close)

        def errors(api):
            topics = [{"TopicId": bytes(15) + b"t", "Partitions": [{"Partition": 0}, {"Partition": 3}]}]
            response = connection.call(api, 0, GroupId="g", Topics=topics)
            return [part["ErrorCode"] for topic in response["Results"] for part in topic["Partitions"]]

        rejected = [31, 31]
        self.eventually(lambda: errors("InitializeShareGroupState") == rejected)
        for api in ("Read", "Write", "Delete"):
            self.assertEqual(errors(f"{api}ShareGroupState"), rejected)
        self.assertEqual(errors("ReadShareGroupStateSummary"), rejected)
        found = connection.call("FindCoordinator", 6, KeyType=2, CoordinatorKeys=["a", "b"])["Coordinators"]
        self.assertEqual([one["ErrorCode"] for one in found], rejected)


class NoAuthorizer(GroupCase):
    def test_acls_tool_fails_when_no_authorizer_is_configured(self):
        reported = run("acls", "--bootstrap-server", self.cluster.bootstrap, "--list", check=False)
        self.assertNotEqual(reported.returncode, 0)
        self.assertIn("No Authorizer is configured", reported.stdout + reported.stderr)
