"""A cluster mirror between two clusters that require SASL and ACLs."""

import glob
import os

from support.cluster import PORT_BASE, run
from support.console.console_data import SINGLE_NODE
from support.security.logins import PASSWORDS, LoginCluster
from support.storage.backups import LIMIT
from support.storage.mirrors import Mirror, MirrorTestCase

SECURED = {
    **SINGLE_NODE,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:node",
}


def as_admin(cluster, *arguments, **more):
    return cluster.tool(*arguments, user="node", password="node-secret", **more).stdout


def allow(cluster, user, operation, *resource, action="--add"):
    as_admin(
        cluster, "acls", action, "--force", "--allow-principal", f"User:{user}", "--operation", operation, *resource
    )


def mirror_as_ann(source, destination, password=None):
    mirror = Mirror(source, destination, "--command-config", destination.properties("ann"))
    with open(source.properties("ann", password, "SCRAM-SHA-256")) as login, open(mirror.file, "a") as file:
        file.write(login.read())
    return mirror


class Security(MirrorTestCase):
    def test_missing_rights_are_reported_acls_follow_and_the_password_stays_hidden(self):
        source = self.enterContext(LoginCluster(1, encrypted=True, **SECURED)).start(LIMIT)
        destination = self.enterContext(LoginCluster(1, port_base=PORT_BASE + 10, **SECURED)).start(LIMIT)
        as_admin(source, "topics", "--create", "--topic", "orders")
        as_admin(source, "console-producer", "--topic", "orders", input="a\nb\n")

        mirror, wrong = mirror_as_ann(source, destination), mirror_as_ann(source, destination, "wrong")
        self.assertIn("ALTER permission", mirror.error_of("--create", "--mirror-config", mirror.file))
        self.assertIn("DESCRIBE permission", mirror.error_of("--describe"))
        allow(destination, "ann", "Alter", "--cluster")
        self.assertIn("uthentication", wrong.error_of("--create", "--mirror-config", wrong.file))
        mirror.create()
        for operation, cause in (
            ("Describe", "DESCRIBE on"),
            ("Read", "READ on"),
            ("DescribeConfigs", "DESCRIBE_CONFIGS"),
        ):
            self.assertIn(f"denies {cause}", mirror.error_of("--start", "--topics", "orders"))
            allow(source, "ann", operation, "--topic", "orders")
        mirror.tool("--start", "--topics", "orders")
        self.wait_for_cut(mirror, "orders", [2])
        self.until("the warnings", lambda: len(mirror.describe()["warnings"]) == 4)
        self.assertRegex(
            str(mirror.describe()["warnings"]), "ACLs are not copied.*users can log.*quotas.*at-least-once"
        )

        allow(source, "ann", "Describe", "--cluster")
        for user in ("carol", "bob"):
            allow(source, user, "Read", "--topic", "orders")
        self.until("the new ACL", lambda: "User:bob" in as_admin(destination, "acls", "--list"))
        self.until("the user without credentials", lambda: "carol" in str(mirror.describe()["warnings"]))
        allow(source, "bob", "Read", "--topic", "orders", action="--remove")
        self.until("the removal of the ACL", lambda: "User:bob" not in as_admin(destination, "acls", "--list"))
        denial = "--deny-principal", "User:erin", "--operation", "Read", "--resource-pattern-type", "prefixed"
        as_admin(source, "acls", "--add", "--force", *denial, "--topic", "pii-")
        allow(source, "erin", "Read", "--topic", "*")
        self.until("the DENY rule", lambda: "pii-" in as_admin(destination, "acls", "--list"))

        # Without ALTER_CONFIGS on the source, a switch waits until the topic is idle.
        done = mirror.tool("--switch", "--topics", "orders")
        self.assertIn("Stop all producers now", done.stderr)
        self.assertIn("Point the clients at this cluster now", done.stdout)

        node = destination.nodes[1]
        segments = glob.glob(os.path.join(node.properties["log.dirs"], "__cluster_metadata-0", "*.log"))
        dump = run("dump-log", "--cluster-metadata-decoder", "--files", ",".join(segments)).stdout
        self.assertIn('"name":"definition.0","value":"[hidden]"', dump)
        configs = as_admin(
            destination, "configs", "--describe", "--all", "--entity-type", "brokers", "--entity-name", "1"
        )
        self.assertNotIn(PASSWORDS["ann"], configs + node.tail(100_000) + mirror.tool("--describe", "--json").stdout)

        self.check_failback(destination, source)

    def check_failback(self, active, former):
        """Checks that a failback removes a revoked ACL, and that a switch fails if it cannot check its source."""
        allow(active, "carol", "Read", "--topic", "orders", action="--remove")
        allow(active, "ann", "AlterConfigs", "--topic", "orders")
        allow(former, "ann", "Alter", "--cluster")
        allow(former, "dave", "Read", "--topic", "orders")
        failback = mirror_as_ann(active, former).create()
        failback.tool("--start", "--topics", "orders")
        failback.tool("--switch", "--topics", "orders")
        acls = as_admin(former, "acls", "--list")
        self.assertEqual(["User:carol" in acls, "User:dave" in acls], [False, True])

        for operation in ("AlterConfigs", "DescribeConfigs"):
            allow(active, "ann", operation, "--topic", "orders", action="--remove")
        error = failback.error_of("--switch", "--topics", "orders")
        self.assertRegex(error, "the source cannot be checked.*denies DESCRIBE_CONFIGS")
