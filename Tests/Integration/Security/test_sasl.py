"""Tests SASL authentication of third-party clients with each mechanism, and the errors for invalid credentials."""

import re
import socket
import struct
import subprocess
import threading
import time
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.clients.raw_client import RawClient, frame, sized
from support.cluster import run
from support.security.logins import PASSWORDS, LoginCluster, plain, scram

MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]


class SaslAuthentication(unittest.TestCase):
    """Tests on one node whose SASL sessions expire after three seconds."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = LoginCluster(1, connections_max_reauth_ms=3000, connection_failed_authentication_delay_ms=300)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.tool("topics", "--create", "--topic", "open", "--partitions", "1")

    def metric(self, name):
        found = re.search(
            rf'kafka_server_socketservermetrics_{name}_total\{{listener="SASL"\}} (\d+)',
            self.cluster.nodes[1].metrics(),
        )
        return int(found[1])

    def settings(self, mechanism, password=None, user="ann"):
        return {
            "bootstrap.servers": self.cluster.bootstrap,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": mechanism,
            "sasl.username": user,
            "sasl.password": password or PASSWORDS[user],
        }

    def test_librdkafka_authenticates_with_every_sasl_mechanism(self):
        from confluent_kafka import Producer

        for mechanism in MECHANISMS:
            with self.subTest(mechanism=mechanism):
                producer = Producer(self.settings(mechanism))
                producer.produce("open", b"value")
                self.assertEqual(producer.flush(20), 0)

    def test_librdkafka_gets_an_authentication_error_for_a_wrong_password(self):
        from confluent_kafka import KafkaError, Producer

        for mechanism in MECHANISMS:
            with self.subTest(mechanism=mechanism):
                errors = []
                before = self.metric("failed_authentication")
                begun = time.monotonic()
                producer = Producer({**self.settings(mechanism, "wrong"), "error_cb": errors.append})
                while not errors:
                    producer.poll(0.1)
                    self.assertLess(time.monotonic(), begun + 20)
                self.assertEqual(errors[0].code(), KafkaError._AUTHENTICATION)
                self.assertGreater(time.monotonic() - begun, 0.3)
                self.assertGreater(self.metric("failed_authentication"), before)

    def test_librdkafka_authenticates_with_oauthbearer_only_with_a_valid_token(self):
        from confluent_kafka import KafkaError, Producer

        def login(token, errors):
            settings = {
                "bootstrap.servers": self.cluster.bootstrap,
                "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "OAUTHBEARER",
                "error_cb": errors.append,
                "oauth_cb": lambda _: (token, time.time() + 60),
            }
            producer = Producer(settings)
            producer.produce("open", b"value")
            return producer

        self.assertEqual(login(self.cluster.tokens.token("carl"), []).flush(20), 0)
        errors = []
        producer = login(self.cluster.tokens.token("carl", issuer="https://elsewhere"), errors)
        producer.flush(5)
        self.assertIn(KafkaError._AUTHENTICATION, [error.code() for error in errors])
        self.assertIn("invalid_token", str(errors))

    def test_kafka_python_authenticates_with_every_sasl_mechanism(self):
        from kafka import KafkaProducer
        from kafka.errors import KafkaError

        for mechanism in MECHANISMS:
            with self.subTest(mechanism=mechanism):
                settings = {
                    "bootstrap_servers": self.cluster.bootstrap,
                    "security_protocol": "SASL_PLAINTEXT",
                    "sasl_mechanism": mechanism,
                    "sasl_plain_username": "ann",
                }
                producer = KafkaProducer(**settings, sasl_plain_password=PASSWORDS["ann"])
                producer.send("open", b"value").get(20)
                producer.close()
                with self.assertRaises(KafkaError):
                    KafkaProducer(**settings, sasl_plain_password="wrong", bootstrap_timeout_ms=3000)

    def java(self, *settings, seconds=0):
        reason = java_client.missing_prerequisite()
        if reason:
            self.skipTest(reason)
        command = java_client.command(JAVA_PROGRAMS, "Login")
        command.insert(1, f"-Dseconds={seconds}")
        done = subprocess.run(
            [*command, self.cluster.bootstrap, "open", "security.protocol=SASL_PLAINTEXT", *settings],
            capture_output=True,
            text=True,
            timeout=120,
        )
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])
        return done.stdout.strip()

    def test_java_client_authenticates_with_every_sasl_mechanism(self):
        for mechanism in MECHANISMS:
            module = plain if mechanism == "PLAIN" else scram
            with self.subTest(mechanism=mechanism):
                self.assertEqual(
                    "done",
                    self.java(f"sasl.mechanism={mechanism}", f"sasl.jaas.config={module('ann', PASSWORDS['ann'])}"),
                )
                output = self.java(f"sasl.mechanism={mechanism}", f"sasl.jaas.config={module('ann', 'wrong')}")
                self.assertRegex(output, "^SaslAuthenticationException Authentication failed")

    def test_java_client_reauthenticates_before_its_sasl_session_expires(self):
        before = self.metric("successful_reauthentication")
        self.assertEqual(
            "done",
            self.java("sasl.mechanism=SCRAM-SHA-512", f"sasl.jaas.config={scram('ann', PASSWORDS['ann'])}", seconds=8),
        )
        self.assertGreaterEqual(self.metric("successful_reauthentication"), before + 2)
        self.assertEqual(self.metric("expired_connections_killed"), 0)

    def test_cli_tools_authenticate_with_sasl(self):
        for user, mechanism in [("ann", "SCRAM-SHA-256"), ("bob", "PLAIN")]:
            self.assertIn("open", self.cluster.tool("topics", "--list", user=user, mechanism=mechanism).stdout)
        rejected = self.cluster.tool("topics", "--list", password="wrong", check=False)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("Invalid username or password", rejected.stderr)
        begun = time.monotonic()
        rejected = self.cluster.tool(
            "console-producer",
            "--topic",
            "open",
            password="wrong",
            mechanism="SCRAM-SHA-512",
            check=False,
            input="value\n",
        )
        self.assertEqual(rejected.returncode, 1, rejected.stderr)
        self.assertIn("invalid credentials", rejected.stderr)
        self.assertLess(time.monotonic() - begun, 10)

    def test_cli_tools_reauthenticate_before_their_sasl_session_expires(self):
        before = self.metric("successful_reauthentication")
        self.cluster.tool(
            "producer-perf-test",
            "--topic",
            "open",
            "--num-records",
            "800",
            "--record-size",
            "100",
            "--throughput",
            "100",
            mechanism="SCRAM-SHA-256",
        )
        self.assertGreaterEqual(self.metric("successful_reauthentication"), before + 2)
        self.assertEqual(self.metric("expired_connections_killed"), 0)

    def test_connection_is_closed_when_a_client_sends_requests_before_authenticating(self):
        port = self.cluster.port(1)
        # Send a request before authentication, a frame above the size limit for unauthenticated clients, and bytes that
        # are not a Kafka request.
        for sent in [frame("Metadata", 0), struct.pack(">i", 1 << 20), b"GET / HTTP/1.1\r\n\r\n"]:
            with self.subTest(sent=sent), socket.create_connection(("127.0.0.1", port), 5) as connection:
                connection.sendall(sent)
                self.assertEqual(connection.recv(100), b"")
        rejected = run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list", check=False)
        self.assertEqual(rejected.returncode, 1)

    def test_sasl_handshake_v0_is_followed_by_raw_sasl_tokens(self):
        for password, is_accepted in [(PASSWORDS["ann"], True), ("wrong", False)]:
            with RawClient(self.cluster.port(1), timeout=5) as client:
                self.assertEqual(client.call("SaslHandshake", 0, Mechanism="PLAIN")["ErrorCode"], 0)
                client.send(sized(f"\0ann\0{password}".encode()))
                if not is_accepted:
                    self.assertEqual(client.socket.recv(4), b"")
                    continue
                self.assertEqual(client.receive(), b"")
                self.assertEqual(client.call("ApiVersions", 0)["ErrorCode"], 0)


class SaslOverTls(unittest.TestCase):
    """Tests SASL over TLS."""

    def test_sasl_authentication_works_over_tls(self):
        from confluent_kafka import Producer

        with LoginCluster(3, "SCRAM-SHA-256", encrypted=True) as cluster:
            cluster.start()
            cluster.tool("topics", "--create", "--topic", "open", "--partitions", "3", mechanism="SCRAM-SHA-512")
            producer = Producer(
                {
                    "bootstrap.servers": cluster.bootstrap,
                    **cluster.certificates.librdkafka(),
                    "security.protocol": "sasl_ssl",
                    "sasl.mechanism": "PLAIN",
                    "sasl.username": "ann",
                    "sasl.password": PASSWORDS["ann"],
                }
            )
            producer.produce("open", b"value")
            self.assertEqual(producer.flush(20), 0)


class PerUserAclsAndQuotas(unittest.TestCase):
    """Tests two users with different ACLs and quotas."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = LoginCluster(
            1,
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:node;User:bob",
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def test_acls_apply_per_authenticated_user(self):
        tool = self.cluster.tool
        tool("topics", "--create", "--topic", "ours", "--partitions", "1", user="bob")
        self.assertNotIn("ours", tool("topics", "--list", user="ann").stdout)
        denied = tool("topics", "--create", "--topic", "hers", "--partitions", "1", user="ann", check=False)
        self.assertIn("uthorization", denied.stdout + denied.stderr)
        tool("acls", "--add", "--allow-principal", "User:ann", "--operation", "Read", "--topic", "ours", user="bob")
        deadline = time.monotonic() + 20
        while "ours" not in tool("topics", "--list", user="ann").stdout:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)
        log = self.cluster.nodes[1].tail(200)
        self.assertRegex(log, "accessDenied.*User:ann")

    def test_quotas_apply_per_authenticated_user(self):
        tool = self.cluster.tool
        tool("topics", "--create", "--topic", "limits", "--partitions", "1", user="bob")
        tool("acls", "--add", "--allow-principal", "User:ann", "--operation", "Write", "--topic", "limits", user="bob")
        tool(
            "configs",
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "ann",
            "--add-config",
            "producer_byte_rate=20000",
            user="bob",
        )
        times = {}
        for user in "bob", "ann":
            begun = time.monotonic()
            tool(
                "producer-perf-test",
                "--topic",
                "limits",
                "--num-records",
                "400",
                "--record-size",
                "1000",
                "--throughput",
                "-1",
                user=user,
            )
            times[user] = time.monotonic() - begun
        self.assertGreater(times["ann"], times["bob"] + 2, times)


class InterBrokerSasl(unittest.TestCase):
    """Tests three nodes that authenticate to each other with SASL."""

    def run_scenario(self, mechanism):
        from confluent_kafka import Producer

        with LoginCluster(3, mechanism, connections_max_reauth_ms=2000) as cluster:
            cluster.start()
            cluster.tool("topics", "--create", "--topic", "kept", "--partitions", "3", "--replication-factor", "3")
            producer = Producer(
                {
                    "bootstrap.servers": cluster.bootstrap,
                    "security.protocol": "SASL_PLAINTEXT",
                    "enable.idempotence": True,
                    "sasl.mechanism": "SCRAM-SHA-256",
                    "sasl.username": "ann",
                    "sasl.password": PASSWORDS["ann"],
                }
            )
            rejected, count, stopped = [], [0], threading.Event()

            def write():
                while not stopped.is_set():
                    producer.produce("kept", b"value", on_delivery=lambda error, _: error and rejected.append(error))
                    count[0] += 1
                    producer.poll(0.002)

            writer = threading.Thread(target=write)
            writer.start()
            # The SASL sessions of the client and the nodes expire several times during this loop.
            active = cluster.controller()
            for victim in [active, *(n for n in cluster.nodes if n != active)][:2]:
                before = count[0]
                cluster.nodes[victim].kill()
                while count[0] < before + 1000:
                    time.sleep(0.05)
                cluster.nodes[victim].start()
                cluster.nodes[victim].wait_ready()
            stopped.set()
            writer.join()
            self.assertEqual(producer.flush(30), 0)
            self.assertEqual(rejected, [])
            cluster.kill_and_restart()
            output = cluster.tool("get-offsets", "--topic", "kept").stdout
            self.assertEqual(sum(int(line.split(":")[2]) for line in output.split()), count[0])

    def test_cluster_with_inter_broker_sasl_plain_survives_a_node_failure(self):
        self.run_scenario("PLAIN")

    def test_cluster_with_inter_broker_scram_survives_a_node_failure(self):
        self.run_scenario("SCRAM-SHA-512")
