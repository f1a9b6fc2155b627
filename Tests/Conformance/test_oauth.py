"""Tests OAUTHBEARER with an identity provider that serves its JWKS and its token endpoint over HTTPS."""

import base64
import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
import time
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "Integration"))

from certificates import Certificates  # noqa: E402
from cluster import BINARY, Cluster  # noqa: E402
from logins import PACKAGE, TokenIssuer, sasl_exchange  # noqa: E402

ALLOWED = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.server.key_requests += 1
        with open(self.server.issuer.keys, "rb") as file:
            self.reply(200, file.read())

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        client, secret = base64.b64decode(self.headers["Authorization"].split()[1]).decode().split(":")
        self.server.token_requests.append(client)
        if client == "unlucky" and self.server.token_requests.count(client) < 3:
            self.reply(503, b"")
        elif secret != f"{client}-secret" or body != b"grant_type=client_credentials&scope=a+b":
            self.reply(401, b'{"error": "invalid_client"}')
        else:
            self.reply(200, json.dumps({"access_token": self.server.issuer.token(client, life=10)}).encode())

    def log_message(self, *_):
        pass


class IdentityProvider(http.server.ThreadingHTTPServer):
    """Issues tokens that last ten seconds. The secret of the client NAME is NAME-secret."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = TokenIssuer(directory)
        self.key_requests, self.token_requests = 0, []
        self.certificates = Certificates(os.path.join(directory, "certificates"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificates.make("provider"))
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.keys_url, self.token_url = (f"https://localhost:{self.server_port}/{path}" for path in ("keys", "token"))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """Ignores clients that reject the certificate or exit."""

    def jaas(self, client, secret=None, trusted=True):
        trust = f' ssl.truststore.type="PEM" ssl.truststore.location="{self.certificates.authority}"'
        return (
            f'{PACKAGE}.oauthbearer.OAuthBearerLoginModule required clientId="{client}" scope="a b" '
            f'clientSecret="{secret or client + "-secret"}"{trust if trusted else ""};'
        )


class OAuthEndpoints(unittest.TestCase):
    """Tests on two nodes that also authenticate to each other with tokens from the provider."""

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
    def topics(cls, jaas, *arguments, options=None):
        path = os.path.join(cls.cluster.directory, "client.properties")
        with open(path, "w") as file:
            file.write("\n".join(cls.settings(jaas)))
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


if __name__ == "__main__":
    unittest.main(verbosity=2)
