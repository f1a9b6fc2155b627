"""Runs `martlet apply` and `martlet export` against Apache Kafka, with SCRAM and ACLs."""

import json

from mixed_cluster import KAFKA, InteropTest, SecureCluster
from support import declared_resources
from support.connect.databases import eventually
from support.declared_resources import user
from support.security.logins import scram


class OnKafka(declared_resources.AnyBroker, InteropTest):
    compares_passwords = False

    @classmethod
    def setUpClass(cls):
        cls.cluster = SecureCluster(brokers=2)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(KAFKA)
        cls.admin_properties = cls.cluster.client_properties


class AllowedByDefault(declared_resources.ResourceFiles, InteropTest):
    """Kafka reveals that `allow.everyone.if.no.acl.found` is set, but not its value."""

    def test_the_plan_finds_an_opened_topic_and_the_principal_of_a_delegation_token(self):
        self.cluster = SecureCluster(brokers=1)
        self.addCleanup(self.cluster.stop)
        for node in self.cluster.nodes.values():
            node.write_config(allow_everyone_if_no_acl_found="true", delegation_token_secret_key="key")
        self.cluster.start(KAFKA)
        self.admin_properties = self.cluster.client_properties
        # The only ACLs on topics are those of ann.
        output = self.apply(self.file(user("ann", "shop-", "Read")), code=1)
        self.assertIn("opens topic * to every user", output)

        def tokens():
            return json.loads(self.tool("delegation-tokens", "--describe", "--json").stdout)["tokens"]

        self.tool("delegation-tokens", "--create", "--max-life-time-period=-1")
        eventually(tokens, "the token")
        (token,) = tokens()
        with open(self.admin_properties) as file:
            login = scram(token["tokenId"], token["hmac"], 'tokenauth="true"')
            properties = self.write(f"{file.read()}\nsasl.jaas.config={login}\n")
        clerk = user("clerk", "shop-", "Read")
        clerk["spec"]["authorization"]["acls"].append({"resource": {"type": "cluster"}, "operations": ["Describe"]})
        output = self.apply(self.file(clerk), code=1, properties=properties)
        self.assertIn("this command logs in as User:node, which loses", output)
        self.assertIn("the nodes may log in as a user without ACLs", output)
