"""Tests dynamic SASL changes together with open sessions, JWKS endpoints and Kerberos, and missing libraries."""

import os
import socket
import subprocess
import time
import unittest

from support.clients.raw_client import RawClient, frame, read_frame, until
from support.cluster import BINARY, Cluster, decode_binary_at, many_descriptors
from support.security import kdc
from support.security.identity_provider import ALLOWED, IdentityProvider
from support.security.logins import plain, sasl_exchange

AUTHENTICATION_FAILED = 58
PREFIX = "listener.name.extra."
KERBEROS_QUEUE_MAX = 4096


def login_frames(mechanism, token):
    return frame("SaslHandshake", 1, Mechanism=mechanism) + frame("SaslAuthenticate", 1, AuthBytes=token)


def error_code(connection):
    """Reads the response to either SASL request, and returns its error code, or None if the connection is closed."""
    response = read_frame(connection)
    return response and decode_binary_at(">h", response, 4)[0]


class NodeCase(unittest.TestCase):
    """A node with a plaintext listener, to which a test adds the SASL listener EXTRA."""

    def setUp(self):
        self.cluster = Cluster(1, connection_failed_authentication_delay_ms=0)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.port = self.cluster.port_base + 50
        self.listener = {
            "listeners": f"{self.node.properties['listeners']},EXTRA://127.0.0.1:{self.port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:SASL_PLAINTEXT",
        }

    def start(self, *environment):
        self.node.prefix = ["env", *environment]
        self.cluster.start(60)
        self.client = RawClient(self.node.port, timeout=120)
        self.addCleanup(self.client.close)

    def try_alter(self, configs):
        return self.client.call(
            "IncrementalAlterConfigs",
            1,
            Resources=[
                {
                    "ResourceType": 4,
                    "ResourceName": "1",
                    "Configs": [
                        {"Name": name, "ConfigOperation": int(value is None), "Value": value}
                        for name, value in configs.items()
                    ],
                }
            ],
        )["Responses"][0]

    def alter(self, configs):
        """Changes the configs and waits until the broker has applied them."""
        marker = str(time.monotonic_ns())
        result = self.try_alter({**configs, "log.roll.ms": marker})
        self.assertEqual(result["ErrorCode"], 0, result)
        until(
            lambda: (
                self.client.call(
                    "DescribeConfigs",
                    4,
                    Resources=[{"ResourceType": 4, "ResourceName": "1", "ConfigurationKeys": ["log.roll.ms"]}],
                )["Results"][0]["Configs"][0]["Value"]
                == marker
            ),
            "the change is applied",
        )

    def connect(self):
        connection = socket.create_connection(("127.0.0.1", self.port), 60)
        self.addCleanup(connection.close)
        return connection

    def oauth(self, url, jaas):
        return {
            **self.listener,
            f"{PREFIX}sasl.enabled.mechanisms": "OAUTHBEARER",
            f"{PREFIX}oauthbearer.sasl.jaas.config": jaas,
            f"{PREFIX}sasl.oauthbearer.jwks.endpoint.url": url,
            f"{PREFIX}sasl.oauthbearer.expected.issuer": "https://id.example",
            f"{PREFIX}sasl.oauthbearer.expected.audience": "kafka",
        }

    def kerberos(self, jaas):
        return {**self.listener, f"{PREFIX}sasl.enabled.mechanisms": "GSSAPI", f"{PREFIX}gssapi.sasl.jaas.config": jaas}


class DynamicAuthentication(NodeCase):
    def test_open_connection_cannot_authenticate_or_reauthenticate_with_a_revoked_password(self):
        def settings(password):
            return {
                **self.listener,
                f"{PREFIX}sasl.enabled.mechanisms": "PLAIN",
                f"{PREFIX}connections.max.reauth.ms": "600000",
                f"{PREFIX}plain.sasl.jaas.config": plain("node", "x", f'user_ann="{password}"'),
            }

        def log_in(connection, password):
            connection.sendall(login_frames("PLAIN", f"\0ann\0{password}".encode()))
            self.assertEqual(error_code(connection), 0)
            return error_code(connection)

        self.start()
        self.alter(settings("old"))
        idle, revoked, rotated = self.connect(), self.connect(), self.connect()
        self.assertEqual([log_in(revoked, "old"), log_in(rotated, "old")], [0, 0])
        self.alter(settings("new"))
        self.assertEqual([log_in(idle, "old"), log_in(revoked, "old")], [AUTHENTICATION_FAILED] * 2)
        self.assertEqual(log_in(rotated, "new"), 0)

    def test_signing_keys_survive_a_change_while_the_identity_provider_is_down(self):
        provider = IdentityProvider(self.cluster.directory)
        self.addCleanup(provider.server_close)
        self.addCleanup(provider.shutdown)
        message = f"n,,\1auth=Bearer {provider.issuer.token('ann', life=600)}\1\1".encode()
        self.start(f"KAFKA_OPTS={ALLOWED}{provider.keys_url}")
        settings = self.oauth(provider.keys_url, provider.jaas("node"))
        disallowed = self.try_alter(self.oauth(provider.token_url, provider.jaas("node")))
        self.assertIn("is not allowed", disallowed["ErrorMessage"])
        self.alter(settings)
        self.assertEqual(sasl_exchange(self.port, "OAUTHBEARER", message), 0)
        with open(provider.issuer.keys, "w") as file:
            file.write("The service is unavailable.")
        self.alter({f"{PREFIX}connections.max.reauth.ms": "600000"})
        self.assertEqual(sasl_exchange(self.port, "OAUTHBEARER", message), 0)

    def test_custom_token_validator_is_rejected(self):
        self.start()
        result = self.try_alter(
            {
                **self.oauth("file:///keys.json", plain("node", "x")),
                f"{PREFIX}sasl.oauthbearer.jwt.validator.class": "com.example.Validator",
            }
        )
        self.assertIn("cannot load Java classes", result["ErrorMessage"])


@unittest.skipIf(kdc.missing_prerequisite(), kdc.missing_prerequisite())
class DynamicKerberos(NodeCase):
    def setUp(self):
        super().setUp()
        self.enterContext(many_descriptors())
        self.kdc = kdc.KDC(os.path.join(self.cluster.directory, "kdc"), self.cluster.port_base + 300)
        self.addCleanup(self.kdc.stop)
        for principal in "kafka/127.0.0.1", "ann":
            self.kdc.add(principal)
        self.kdc.start()
        self.keytab = self.kdc.keytab("kafka/127.0.0.1")
        self.start(f"KRB5_CONFIG={self.kdc.config}", f"KRB5RCACHEDIR={self.node.directory}")
        self.alter(self.kerberos(self.kdc.jaas("kafka/127.0.0.1")))

    def can_log_in(self):
        path = self.kdc.path("client.properties")
        with open(path, "w") as file:
            file.write(
                "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"
                f"sasl.jaas.config={self.kdc.jaas('ann')}\n"
            )
        return (
            subprocess.run(
                [BINARY, "topics", "--bootstrap-server", f"127.0.0.1:{self.port}", "--command-config", path, "--list"],
                capture_output=True,
                timeout=120,
                env=self.kdc.environment,
            ).returncode
            == 0
        )

    def test_changed_mapping_rules_apply_to_new_connections(self):
        self.assertTrue(self.can_log_in())
        self.alter({f"{PREFIX}sasl.kerberos.principal.to.local.rules": "RULE:[1:$1](bob)"})
        self.assertFalse(self.can_log_in())

    def test_full_queue_disconnects_clients_and_the_listener_can_be_removed_meanwhile(self):
        # Opening a named pipe blocks the Kerberos threads, as an unresponsive file server would.
        os.rename(self.keytab, self.keytab + ".real")
        os.mkfifo(self.keytab)
        for _ in range(KERBEROS_QUEUE_MAX):
            connection = self.connect()
            connection.sendall(login_frames("GSSAPI", b"token"))
            self.assertEqual(error_code(connection), 0)
        excess = self.connect()
        excess.sendall(login_frames("GSSAPI", b"token"))
        self.assertEqual([error_code(excess), error_code(excess)], [0, None])
        self.alter({"listeners": None})
        self.assertIsNone(error_code(connection))
        pipe = os.open(self.keytab, os.O_RDWR)
        os.replace(self.keytab + ".real", self.keytab)
        os.close(pipe)
        self.alter(self.listener)
        until(self.can_log_in, "the queue has drained")


class MissingLibraries(NodeCase):
    def test_libcurl_and_kerberos_are_needed_only_by_the_listeners_that_use_them(self):
        # The dynamic loader fails on these empty files as it does on missing libraries.
        for name in "libcurl.so.4", "libgssapi_krb5.so.2":
            open(os.path.join(self.cluster.directory, name), "w").close()
        url = "https://id.example/keys"
        paths = ":".join(filter(None, [self.cluster.directory, os.environ.get("LD_LIBRARY_PATH")]))
        self.start(f"LD_LIBRARY_PATH={paths}", f"KAFKA_OPTS={ALLOWED}{url}")
        cases = {
            "libcurl4": self.oauth(url, plain("node", "x")),
            "libgssapi-krb5-2": self.kerberos("a.Krb5LoginModule required useKeyTab=true;"),
        }
        for package, settings in cases.items():
            self.assertIn(package, self.try_alter(settings)["ErrorMessage"])
        self.node.terminate()
        for package, settings in cases.items():
            self.node.write_config(**settings)
            for command, code in (["server-start"], 1), (["migrate", "check", "--config"], 3):
                done = subprocess.run(
                    [*self.node.prefix, BINARY, *command, self.node.config], capture_output=True, text=True, timeout=60
                )
                self.assertEqual(done.returncode, code)
                self.assertIn(package, done.stdout + done.stderr)
