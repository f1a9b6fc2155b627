"""Tests the creation, use, renewal and expiry of delegation tokens (KIP-48, KIP-373)."""

import subprocess
import time
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster, run
from support.security.logins import PASSWORDS, LoginCluster, plain, scram


class TokenCluster(LoginCluster):
    """A cluster whose users authenticate with PLAIN, so that tokens are the only SCRAM credentials."""

    format = Cluster.format


class Tokens(unittest.TestCase):
    """User ann may access only one topic, and bob is a super user. Tokens expire after an hour unless renewed."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = TokenCluster(
            3,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:node;User:bob",
            delegation_token_secret_key="between nodes",
            delegation_token_expiry_time_ms=3_600_000,
            delegation_token_expiry_check_interval_ms=500,
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.tool("topics", "--create", "--topic", "open", "--partitions", "1", user="bob")
        cls.cluster.tool(
            "acls", "--add", "--allow-principal", "User:ann", "--operation", "All", "--topic", "open", user="bob"
        )

    def eventually(self, check, seconds=20):
        """Polls `check` until it is true. Brokers receive tokens shortly after the controller has issued them."""
        deadline = time.monotonic() + seconds
        while not check():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)

    # Kafka's Java client

    def java(self, program, *words, module=None):
        reason = java_client.missing_prerequisite()
        if reason:
            self.skipTest(reason)
        done = subprocess.run(
            [
                *java_client.command(JAVA_PROGRAMS, program),
                *words,
                "security.protocol=SASL_PLAINTEXT",
                "bootstrap.servers=" + self.cluster.bootstrap,
                "sasl.mechanism=" + ("SCRAM-SHA-512" if "Scram" in module else "PLAIN"),
                "sasl.jaas.config=" + module,
            ],
            capture_output=True,
            text=True,
            timeout=120,
        )
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])
        return done.stdout.strip()

    def admin(self, action, word="", user="ann", module=None):
        return self.java("Tokens", action, word, module=module or plain(user, PASSWORDS[user]))

    def login(self, token, hmac):
        return self.java("Login", self.cluster.bootstrap, "open", module=scram(token, hmac, 'tokenauth="true"'))

    def test_java_client_authenticates_with_a_delegation_token_until_it_expires(self):
        token, hmac = self.admin("issue").split()
        self.eventually(lambda: "User:ann User:ann" in self.admin("look"))
        self.assertEqual(self.login(token, hmac), "done")
        self.assertRegex(self.login(token, hmac[:-4] + "AA=="), "^SaslAuthenticationException")
        self.assertRegex(
            self.java("Login", self.cluster.bootstrap, "open", module=scram(token, hmac)),
            "^SaslAuthenticationException",
        )
        # A client that authenticated with a token cannot create or manage tokens.
        by_token = scram(token, hmac, 'tokenauth="true"')
        for action, word in [("issue", ""), ("look", ""), ("renew", hmac), ("expire", hmac)]:
            self.assertEqual(self.admin(action, word, module=by_token), "UnsupportedByAuthenticationException")
        self.assertEqual(self.admin("renew", hmac), "done")
        self.assertEqual(self.admin("renew", hmac, user="bob"), "DelegationTokenOwnerMismatchException")
        self.assertEqual(self.admin("renew", "AAAA"), "DelegationTokenNotFoundException")
        self.assertEqual(self.admin("expire", hmac), "done")
        self.eventually(lambda: self.login(token, hmac).startswith("SaslAuthenticationException"))

    def test_creating_a_delegation_token_for_another_user_requires_the_create_tokens_acl(self):
        self.assertEqual(self.admin("issue", "User:carl"), "DelegationTokenAuthorizationException")
        self.cluster.tool(
            "acls",
            "--add",
            "--allow-principal",
            "User:ann",
            "--operation",
            "CreateTokens",
            "--user-principal",
            "User:carl",
            user="bob",
        )
        self.eventually(lambda: " " in self.admin("issue", "User:carl"))
        self.eventually(lambda: "User:carl User:ann" in self.admin("look"))

    # The `delegation-tokens` tool

    def tool(self, *words, user="ann", **more):
        return self.cluster.tool("delegation-tokens", *words, user=user, **more)

    def test_delegation_tokens_tool_creates_describes_and_expires_tokens(self):
        output = self.tool(
            "--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob"
        ).stdout.splitlines()
        self.assertEqual(
            output[0], "Calling create token operation with renewers :[User:bob] , max-life-time-period :-1"
        )
        token = output[1].removeprefix("Created delegation token with tokenId : ")
        self.assertEqual(
            output[3].split(),
            ["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"],
        )
        row = output[5].split()
        self.assertEqual([row[0], *row[2:5]], [token, "User:ann", "User:ann", "[User:bob]"])
        self.eventually(lambda: token in self.tool("--describe").stdout)
        self.assertNotIn(token, self.tool("--describe", "--owner-principal", "User:carl").stdout)
        # A renewer can describe the token. As a super user, bob could do so anyway.
        self.assertIn(token, self.tool("--describe", "--owner-principal", "User:ann", user="bob").stdout)
        by_token = self.cluster.properties(token, row[1], "SCRAM-SHA-256")
        with open(by_token) as file:
            text = file.read().replace(";", ' tokenauth="true";')
        with open(by_token, "w") as file:
            file.write(text)
        listed = run("topics", "--bootstrap-server", self.cluster.bootstrap, "--command-config", by_token, "--list")
        self.assertEqual(listed.stdout.split(), ["open"])
        renewed = self.tool("--renew", "--hmac", row[1], "--renew-time-period", "60000", user="bob").stdout
        self.assertRegex(renewed, r"Completed renew operation. New expiry date : \d{4}-\d\d-\d\dT\d\d:\d\d\n$")
        # The check for expired tokens runs every 500 ms.
        self.tool("--expire", "--hmac", row[1], "--expiry-time-period", "10")
        self.eventually(lambda: token not in self.tool("--describe").stdout)
        gone = self.tool("--expire", "--hmac", row[1], "--expiry-time-period", "-1", check=False)
        self.assertEqual(gone.returncode, 1)
        self.assertIn("DELEGATION_TOKEN_", gone.stderr)
