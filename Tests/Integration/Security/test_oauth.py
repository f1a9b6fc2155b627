"""Tests OAUTHBEARER with an identity provider that serves its JWKS and its token endpoint over HTTPS."""

import os
import subprocess
import time
import unittest

from support.clients.swift_client import run_scenario
from support.cluster import BINARY, Cluster
from support.security.identity_provider import ALLOWED, JWT_BEARER, IdentityProvider
from support.security.logins import PACKAGE, TokenIssuer, sasl_exchange


class OAuthEndpoints(unittest.TestCase):
    """Tests on two nodes that also authenticate to each other with tokens from the provider.

    Node 1 requests its tokens with a client secret, and node 2 with a client assertion.
    """

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            2,
            **{
                "listener.security.protocol.map": "SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
                "inter.broker.listener.name": "SASL",
                "sasl.enabled.mechanisms": "OAUTHBEARER",
                "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
                "sasl.mechanism.controller.protocol": "OAUTHBEARER",
                "sasl.oauthbearer.expected.issuer": "https://id.example",
                "sasl.oauthbearer.expected.audience": "kafka",
            },
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.provider = provider = IdentityProvider(cls.cluster.directory)
        cls.addClassCleanup(provider.shutdown)
        cls.options = f"{ALLOWED}{provider.keys_url},{provider.token_url}"
        for number, node in cls.cluster.nodes.items():
            node.prefix = ["env", f"KAFKA_OPTS={cls.options}"]
            node.write_config(
                **{
                    "listeners": node.properties["listeners"].replace("PLAINTEXT://", "SASL://"),
                    "sasl.jaas.config": provider.jaas(f"node-{number}"),
                    "sasl.oauthbearer.jwks.endpoint.url": provider.keys_url,
                    "sasl.oauthbearer.token.endpoint.url": provider.token_url,
                    **(provider.assertion_settings("node-2") if number == 2 else {}),
                }
            )
        cls.cluster.start(120)
        created = cls.topics(provider.jaas("ann"), "--create", "--topic", "open", "--config", "min.insync.replicas=2")
        assert created.returncode == 0, created.stderr

    @classmethod
    def settings(cls, jaas):
        return [
            "security.protocol=SASL_PLAINTEXT",
            "sasl.mechanism=OAUTHBEARER",
            f"sasl.jaas.config={jaas}",
            f"sasl.oauthbearer.token.endpoint.url={cls.provider.token_url}",
        ]

    @classmethod
    def topics(cls, jaas, *arguments, options=None, settings=None):
        path = os.path.join(cls.cluster.directory, "client.properties")
        with open(path, "w") as file:
            file.write("\n".join(cls.settings(jaas) + [f"{key}={value}" for key, value in (settings or {}).items()]))
        return subprocess.run(
            [BINARY, "topics", "--bootstrap-server", cls.cluster.bootstrap, "--command-config", path, *arguments],
            capture_output=True,
            text=True,
            timeout=120,
            env={**os.environ, "KAFKA_OPTS": options or cls.options},
        )

    def authenticate(self, token):
        return sasl_exchange(self.cluster.port(1), "OAUTHBEARER", f"n,,\1auth=Bearer {token}\1\1".encode())

    def wait_for(self, condition):
        deadline = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.2)

    def test_librdkafka_authenticates_with_a_key_from_the_jwks_endpoint(self):
        from confluent_kafka import Producer

        producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "OAUTHBEARER",
                "oauth_cb": lambda _: (self.provider.issuer.token("carl"), time.time() + 60),
            }
        )
        errors = []
        producer.produce("open", b"value", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        self.assertEqual(errors, [None])

    def test_nodes_replace_their_tokens_before_they_expire(self):
        self.wait_for(lambda: all(self.provider.token_requests.count(f"node-{n}") >= 3 for n in self.cluster.nodes))
        self.assertEqual(self.topics(self.provider.jaas("ann"), "--create", "--topic", "later").returncode, 0)

    def test_a_node_requests_its_tokens_with_a_client_assertion(self):
        self.wait_for(lambda: "node-2" in self.provider.assertions)
        form, claims = self.provider.assertions["node-2"]
        self.assertEqual((form["grant_type"], form["client_id"]), ("client_credentials", "node-2"))
        self.assertEqual((claims["exp"] - claims["iat"], claims["iat"] - claims["nbf"]), (300, 60))

    def test_a_tool_sends_an_assertion_file_only_if_the_file_contains_a_jwt(self):
        jaas = self.provider.jaas("dora")
        self.assertIn("open", self.topics(jaas, "--list", settings=self.provider.assertion_settings("dora")).stdout)
        assertion = self.provider.assertions.pop("dora")[0]["client_assertion"]
        path = os.path.join(self.cluster.directory, "assertion")
        for text, expected in (assertion + "\n", "open"), ("root:x:0:0", "does not contain a signed JWT"):
            with open(path, "w") as file:
                file.write(text)
            done = self.topics(jaas, "--list", settings={"sasl.oauthbearer.assertion.file": path})
            self.assertIn(expected, done.stdout + done.stderr)
        self.assertEqual(self.provider.assertions["dora"][0]["client_assertion"], assertion)

    def test_an_unusable_assertion_key_causes_an_error_that_names_the_setting(self):
        for name, value in ("private.key.passphrase", "guessed"), ("algorithm", "ES256"):
            setting = f"sasl.oauthbearer.assertion.{name}"
            settings = {**self.provider.assertion_settings("erin"), setting: value}
            self.assertIn(setting, self.topics(self.provider.jaas("erin"), "--list", settings=settings).stderr)

    def test_the_swift_client_uses_the_jwt_bearer_grant_with_an_elliptic_curve_key(self):
        settings = dict(line.split("=", 1) for line in self.settings(self.provider.jaas("unused")))
        settings.update(self.provider.assertion_settings("fred", "ES256"))
        settings["sasl.oauthbearer.jwt.retriever.class"] = f"{PACKAGE}.oauthbearer.JwtBearerJwtRetriever"
        settings["sasl.oauthbearer.assertion.claim.jti.include"] = "true"
        run_scenario("backpressure", self.cluster, **settings)
        form, claims = self.provider.assertions["fred"]
        self.assertEqual((form["grant_type"], form["scope"]), (JWT_BEARER, "a b"))
        self.assertIn("jti", claims)

    def test_rotated_signing_key_is_fetched_on_first_use(self):
        old = self.provider.issuer.token("ann", life=600)
        directory = os.path.join(self.cluster.directory, "rotated")
        os.makedirs(directory)
        self.provider.issuer = TokenIssuer(directory, key_id="two")
        new = self.provider.issuer.token("ann", life=600)
        self.assertEqual(self.authenticate(new), 0)
        self.assertEqual(self.authenticate(old), 58)

    def test_token_request_is_retried_after_a_server_error_but_not_after_a_rejection(self):
        self.assertIn("open", self.topics(self.provider.jaas("unlucky"), "--list").stdout)
        rejected = self.topics(self.provider.jaas("mallory", secret="guessed"), "--list")
        self.assertIn("HTTP status 401: invalid_client", rejected.stderr)
        self.assertNotIn("guessed", rejected.stderr)
        self.assertEqual(self.provider.token_requests.count("mallory"), 1)

    def test_secret_is_not_sent_to_an_untrusted_or_disallowed_endpoint(self):
        self.assertIn("certificate", self.topics(self.provider.jaas("wary", trusted=False), "--list").stderr)
        self.assertIn("is not allowed", self.topics(self.provider.jaas("wary"), "--list", options=ALLOWED).stderr)
        self.assertNotIn("wary", self.provider.token_requests)

    def test_node_does_not_start_with_a_jwks_url_that_is_not_allowed(self):
        with Cluster(1, port_base=self.cluster.port_base + 20) as other:
            node = other.nodes[1]
            node.write_config(
                **{
                    "listeners": node.properties["listeners"] + f",SASL_PLAINTEXT://127.0.0.1:{other.port(2)}",
                    **{
                        key: value for key, value in self.cluster.nodes[1].properties.items() if key.startswith("sasl.")
                    },
                }
            )
            other.format()
            done = subprocess.run([BINARY, "server-start", node.config], capture_output=True, text=True, timeout=60)
            self.assertEqual(done.returncode, 1)
            self.assertIn(ALLOWED + self.provider.keys_url, done.stderr)
