"""Tests the web console's logins with client certificates and tokens, and that revoking credentials ends a session."""

import os
import re
import ssl
import unittest

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code, start_console
from support.security.certificates import Certificates, encrypt
from support.security.logins import NODE, LoginCluster

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}


def pem(certificates, name, key=None):
    """Returns the JSON members of a request that logs in with a client certificate."""
    with (
        open(certificates.path(f"{name}.crt")) as certificate,
        open(certificates.path(f"{key or name}.key")) as private,
    ):
        return {"certificate": certificate.read(), "key": private.read()}


class ClientCertificates(unittest.TestCase):
    def start(self, **settings):
        self.cluster = self.enterContext(Cluster(1, **AUTHORIZER, super_users="User:node-1;User:admin"))
        self.certificates = encrypt(
            self.cluster, ssl_principal_mapping_rules="RULE:^CN=(.*?),O=Example$/$1/", **settings
        )
        self.port = self.cluster.start(120).http_port(1)

    def log_in(self, name, **options):
        return ConsoleClient(self.port, **options).log_in(None, None, **pem(self.certificates, name))

    def test_a_user_who_logs_in_with_a_certificate_acts_as_the_certificates_principal(self):
        self.start()
        visitor = ConsoleClient(self.port)
        self.assertEqual(visitor.session()["mechanisms"], ["CERTIFICATE"])
        self.assertEqual(code(visitor.try_get("topics")), "login_required")
        admin = self.log_in("admin")
        admin.create_topic("secret")
        self.certificates.make("ann")
        ann = self.log_in("ann")
        self.assertEqual((ann.session()["user"], ann.get("topics")["topics"]), ("ann", []))
        self.assertEqual(code(ann.try_post("topics/delete", name="secret", confirm="secret")), "forbidden")
        node = self.cluster.nodes[1]
        eventually(
            lambda: re.search("principal=User:ann .* target=secret outcome=forbidden", node.tail(1000)),
            "the audit line",
        )
        self.assertNotIn("PRIVATE KEY", node.tail(1000))

    def test_an_invalid_certificate_is_rejected_even_if_the_listener_admits_anonymous_clients(self):
        self.start(**{"listener.name.ssl.ssl.client.auth": "requested"})
        forger = Certificates(os.path.join(self.cluster.directory, "forger"))
        forger.make("admin")
        self.certificates.make("ann")
        self.certificates.make("expired", days=0)
        self.certificates.make("unmapped", subject="/O=Other/CN=admin")
        for name, body in [
            ("forged", pem(forger, "admin")),
            ("other key", pem(self.certificates, "admin", key="ann")),
            ("unmapped", pem(self.certificates, "unmapped")),
            ("empty", {}),
            ("expired", pem(self.certificates, "expired")),
            ("no key", pem(self.certificates, "admin") | {"key": ""}),
        ]:
            self.assertEqual(code(ConsoleClient(self.port).try_post("login", **body)), "login_failed", name)
        self.assertEqual(self.log_in("ann").session()["user"], "ann")

    def test_the_console_accepts_a_private_key_from_a_remote_browser_only_over_https(self):
        self.start()
        node = self.cluster.nodes[1]

        def restart(**settings):
            node.kill()
            node.write_config(**settings)
            node.start()
            node.wait_ready(120)

        restart(http_listener=f"0.0.0.0:{self.port}")
        visitor = ConsoleClient(self.port)
        self.assertRegex(visitor.session()["notice"], "console.ssl.keystore.location.*standalone console")
        self.assertEqual(code(visitor.try_post("login", **pem(self.certificates, "admin"))), "unavailable")
        own = "--bootstrap-server", self.cluster.bootstrap, "--command-config", self.certificates.properties("admin")
        self.assertIn("loopback", run("console", *own, "--listener", "0.0.0.0:0", check=False).stderr)
        ConsoleClient(start_console(self, *own)).get("topics")
        restart(console_ssl_keystore_type="PEM", console_ssl_keystore_location=self.certificates.make("console"))
        self.log_in("admin", context=ssl.create_default_context(cafile=self.certificates.authority)).get("topics")


class Sessions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(LoginCluster(1, **AUTHORIZER, super_users="User:node")).start(120)
        cls.port = cls.cluster.http_port(1)
        cls.admin = ConsoleClient(cls.port).log_in(*NODE)

    def set_password(self, name, password):
        """Sets a user's password, and returns a session of that user."""
        self.admin.post("users/set", name=name, mechanism="SCRAM-SHA-512", password=password, confirm=name)
        self.admin.wait("users", lambda found: name in [user["name"] for user in found["users"]])
        client = ConsoleClient(self.port)
        eventually(lambda: code(client.try_post("login", username=name, password=password)) == "ok", "the login")
        return client

    def with_token(self, user, life=600):
        return ConsoleClient(self.port).log_in(None, self.cluster.tokens.token(user, life), mechanism="OAUTHBEARER")

    def test_a_console_session_ends_when_the_users_password_changes_or_the_user_is_deleted(self):
        changed, deleted = self.set_password("eve", "old"), self.set_password("mallory", "old")
        for session in changed, deleted:
            session.get("topics")
        current = self.set_password("eve", "new")
        self.admin.post("users/delete", name="mallory", mechanism="SCRAM-SHA-512", confirm="mallory")
        for session in changed, deleted:
            eventually(lambda: code(session.try_get("topics")) == "login_required", "the session to end", timeout=90)
        current.get("topics")

    def test_a_users_fifth_login_with_different_credentials_ends_the_users_oldest_console_session(self):
        sessions = [self.with_token("many", 600 + 10 * number) for number in range(5)]
        self.assertEqual([code(session.try_get("topics")) for session in sessions], ["login_required"] + ["ok"] * 4)

    def test_failed_logins_from_behind_a_shared_proxy_do_not_lock_out_a_known_browser_or_another_user(self):
        def client():
            return ConsoleClient(self.port, source="127.0.0.7")

        browser = client().log_in("ann", "ann-secret")
        cookies = [cookie.split(";")[0] for cookie in browser.headers.get_all("Set-Cookie")]
        attacker = client()
        eventually(
            lambda: (
                code(attacker.try_post("login", username="ann", password="guess", mechanism="PLAIN")) == "rate_limited"
            ),
            "the limit",
        )
        client().log_in(*NODE)
        self.assertEqual(
            code(client().try_post("login", {"Cookie": cookies[1]}, username="ann", password="ann-secret")), "ok"
        )

    def test_a_login_creates_a_new_session_id_even_if_the_browser_sends_an_existing_session_id(self):
        browser = ConsoleClient(self.port)
        browser.cookie = planted = f"martlet_session_{self.port}=planted"
        browser.log_in(*NODE)
        browser.cookie = planted
        self.assertEqual(code(browser.try_get("topics")), "login_required")

    def test_the_audit_log_shows_the_real_action_even_if_the_request_has_unused_or_very_long_parameters(self):
        filler = "\U0001f600" * 600
        acl = {
            "principal": "User:x",
            "resourceType": "TOPIC",
            "resourceName": "payroll",
            "operation": "ALL",
            "permission": "ALLOW",
        }
        self.admin.post("acls/create", name="harmless", id=filler, **acl, confirm="User:x")
        self.admin.create_topic("audited")
        self.admin.post(
            "topics/configure",
            name="audited",
            confirm="audited",
            configs={"segment.ms": " " * 2_000 + "60000", "retention.ms": "1"},
        )
        node = self.cluster.nodes[1]
        eventually(lambda: "action=topics/configure" in node.tail(1000), "the audit line")
        self.assertRegex(
            node.tail(1000), "acls/create target=User:x .*request.operation=ALL .*request.resourceName=payroll"
        )
        self.assertRegex(node.tail(1000), "topics/configure target=audited .*retention.ms")
        self.assertNotIn("harmless", node.tail(1000))
