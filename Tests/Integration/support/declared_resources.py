"""Helpers for the tests of `martlet apply` and `martlet export`, and the tests that every Kafka broker must pass."""

import json
import os
import tempfile

from support.cluster import run
from support.connect.databases import eventually
from support.security.logins import scram

PASSWORD = "a password, with = signs"


def resource(kind, name, spec, **metadata):
    return {
        "apiVersion": "kafka.strimzi.io/v1beta2",
        "kind": kind,
        "metadata": {"name": name, **metadata},
        "spec": spec,
    }


def topic(name, **spec):
    return resource("KafkaTopic", name, spec)


def user(name, topic_name, *operations, **spec):
    """Returns a user with a SCRAM login, and with these rights on the topics that start with `topic_name`."""
    rule = {"resource": {"type": "topic", "name": topic_name, "patternType": "prefix"}, "operations": operations}
    access = {"authentication": {"type": "scram-sha-512"}, "authorization": {"type": "simple", "acls": [rule]}}
    return resource("KafkaUser", name, access | spec)


class ResourceFiles:
    """A mixin for a test case with a `cluster` that has SCRAM and ACLs, and with a super user's `admin_properties`."""

    def write(self, text):
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "resources.yaml")
        with open(path, "w") as file:
            file.write(text)
        return path

    def file(self, *resources):
        """Writes a file in which resource number n, from 0, is on line 2n + 1."""
        return self.write("\n---\n".join(map(json.dumps, resources)))

    def command(self, name, *arguments, properties=None):
        connection = (
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--command-config",
            properties or self.admin_properties,
        )
        return [name, *connection, *arguments]

    def tool(self, name, *arguments, properties=None, **options):
        return run(*self.command(name, *arguments, properties=properties), timeout=300, **options)

    def apply(self, path, *flags, code=0, **options):
        """Runs `martlet apply`, checks its exit code, and returns all of its output."""
        done = self.tool("apply", "-f", path, *flags, check=False, **options)
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, output)
        self.assertNotIn(PASSWORD, output)
        return output

    def login(self, name):
        """Returns the path of the client properties of a user whose password is PASSWORD."""
        with open(self.admin_properties) as file:
            properties = file.read()
        return self.write(f"{properties}\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={scram(name, PASSWORD)}\n")

    def converge(self, path, *flags):
        """Waits until every broker has the metadata of the last change, which `apply` verifies on only one broker."""
        for server in self.cluster.bootstrap.split(","):
            arguments = "--bootstrap-server", server, "--command-config", self.admin_properties, "-f", path, *flags
            eventually(lambda: run("apply", *arguments, "--dry-run", check=False).returncode == 0, "an empty plan")  # noqa: B023

    def throttles(self, name):
        """Returns the lines that describe the replication throttles of the brokers and of one topic."""
        brokers = self.tool("configs", "--describe", "--entity-type", "brokers").stdout
        own = self.tool("configs", "--describe", "--topic", name).stdout
        return [line for line in (brokers + own).splitlines() if "throttled" in line]


class AnyBroker(ResourceFiles):
    """The main path of both tools. The cluster needs at least two brokers."""

    # Apache Kafka cannot compare a provided password with the stored password.
    compares_passwords = True

    def test_topics_and_users_are_created_changed_exported_and_pruned(self):
        configs = {"retention.ms": 7200000, "min.cleanable.dirty.ratio": "0.10", "min.insync.replicas": 1}
        orders = topic("shop-orders", partitions=2, replicas=1, config=configs)
        clerk = user("shop-clerk", "shop-", "Read", "Write", quotas={"producerByteRate": 1048576})
        path = self.file(orders, topic("shop-old"), topic("unrelated"), clerk)
        secret = {"variables": {"MARTLET_SECRET_SHOP_CLERK_PASSWORD": PASSWORD}}
        self.assertIn("create topic shop-orders", self.apply(path, "--dry-run", code=2, **secret))
        self.assertNotIn("shop-orders", self.tool("topics", "--list").stdout)
        self.assertIn("Applied changes: 7.", self.apply(path, **secret))
        self.converge(path)
        expected, code = ("Nothing to change.", 0) if self.compares_passwords else ("set the password of user", 2)
        self.assertIn(expected, self.apply(path, "--dry-run", code=code, **secret))
        listed = self.tool("topics", "--list", properties=self.login("shop-clerk")).stdout
        self.assertEqual(listed.split(), ["shop-old", "shop-orders"])

        orders["spec"] |= {"partitions": 3, "replicas": 2, "config": configs | {"retention.ms": 3600000}}
        path = self.file(orders, user("shop-clerk", "shop-", "Read"))
        self.assertEqual(self.apply(path, code=1).count("needs consent"), 2)
        self.assertIn("Applied changes: 4.", self.apply(path, "--yes"))
        self.converge(path)
        described = self.tool("topics", "--describe", "--topic", "shop-orders").stdout
        self.assertRegex(described, r"PartitionCount: 3\s+ReplicationFactor: 2.*retention.ms=3600000")
        self.assertEqual(self.throttles("shop-orders"), [])

        exported = self.tool("export", "--with-cluster-id").stdout
        for text in "name: shop-old", "operations: [Read]", "producerByteRate: 1048576", self.cluster.cluster_id:
            self.assertIn(text, exported)
        self.assertNotIn(PASSWORD, exported)
        everything = "--prune", "topics:*", "--prune", "users:*", "--prune", "settings"
        self.assertIn("Nothing to change.", self.apply(self.write(exported), *everything))
        foreign = self.write(exported.replace(self.cluster.cluster_id, "another"))
        self.assertIn("The files are for the cluster another", self.apply(foreign, code=1))

        scope = "--prune", "topics:shop-", "--prune", "settings"
        self.apply(path, *scope, code=1)
        self.assertIn("Applied changes: 2.", self.apply(path, *scope, "--yes"))
        self.converge(path, *scope)
        exported = self.tool("export").stdout
        self.assertIn("name: unrelated", exported)
        for text in "shop-old", "producerByteRate":
            self.assertNotIn(text, exported)

        path = self.file(user("shop-clerk", "shop-", "Read", authentication={"type": "tls-external"}))
        self.assertIn("delete the credentials of user shop-clerk", self.apply(path, "--dry-run", code=2))
        self.apply(path, "--yes")
        self.converge(path)
        self.assertEqual(self.tool("topics", "--list", properties=self.login("shop-clerk"), check=False).returncode, 1)
