"""Tests clusters in which every connection uses TLS and nodes authenticate each other by certificate."""

import hashlib
import socket
import ssl
import subprocess
import time
import unittest

from support.checker import Load, check
from support.clients.raw_client import batch, decode, frame, produce_fields, read_frame, record
from support.cluster import BINARY, Cluster, many_descriptors, run
from support.security.certificates import Certificates, encrypt

WAIT_LIMIT = 20


class TlsCase(unittest.TestCase):
    """A base class with three nodes that use mutual TLS, and an admin client certificate."""

    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.certificates = encrypt(cls.cluster, **cls.settings)
        cls.admin = cls.certificates.properties("admin")
        cls.cluster.start()

    def tool(self, name, *arguments, properties=None, **more):
        return run(
            name,
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--command-config",
            properties or self.admin,
            *arguments,
            **more,
        )

    def topic(self, partitions=3):
        name = self.id().split(".")[-1]
        self.tool("topics", "--create", "--topic", name, "--partitions", str(partitions), "--replication-factor", "3")
        return name

    def load(self, topic, **more):
        load = Load(self.cluster.bootstrap, topic, 3, **self.certificates.librdkafka("admin"), **more).start()
        self.addCleanup(load.abandon)
        load.wait_acknowledged(500)
        return load

    def finish(self, load):
        load.wait_acknowledged(500, WAIT_LIMIT)
        load.stop()
        self.assertEqual(load.failed, [])
        return check(self.cluster.bootstrap, [load], **self.certificates.librdkafka("admin"))

    def log(self, number=1):
        with open(self.cluster.nodes[number].log, errors="replace") as file:
            return file.read()

    def wait_for(self, condition, what):
        deadline = time.monotonic() + WAIT_LIMIT
        while not condition():
            self.assertLess(time.monotonic(), deadline, what)
            time.sleep(0.02)


class Nodes(TlsCase):
    def test_console_tools_produce_and_consume_over_tls(self):
        topic = self.topic()
        lines = [f"{number} {'x' * 100_000}" for number in range(40)]
        self.tool("console-producer", "--topic", topic, input="\n".join(lines))
        read = self.tool("console-consumer", "--topic", topic, "--from-beginning", "--max-messages", "40").stdout
        self.assertEqual(sorted(read.splitlines()), sorted(lines))
        # The older options `--consumer.config` and `--consumer-property` also work.
        old = run(
            "console-consumer",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            topic,
            "--from-beginning",
            "--max-messages",
            "1",
            "--consumer.config",
            self.admin,
            "--consumer-property",
            "client.id=old",
        )
        self.assertIn(old.stdout.strip(), lines)
        self.assertIn("0 errors", self.tool("doctor").stdout)

    def test_tls_cluster_loses_no_record_when_a_leader_is_killed_under_load(self):
        topic = self.topic()
        load = self.load(topic)
        since = time.monotonic()
        for number in (2, 3):
            node = self.cluster.nodes[number]
            node.kill()
            load.wait_acknowledged(500, WAIT_LIMIT)
            node.start()
            node.wait_ready()
            load.wait_acknowledged(500, WAIT_LIMIT)
        gap = load.longest_gap(since)
        print(f"\nkill -9 with TLS everywhere: longest gap {gap:.3f} s, {dict(self.finish(load))}")
        self.assertLess(gap, WAIT_LIMIT)

    def shown(self, number):
        """Returns the SHA-256 fingerprint of the certificate that a node presents to a new connection."""
        context = ssl.create_default_context(cafile=self.certificates.authority)
        context.load_cert_chain(self.certificates.path("admin.pem"))
        with socket.create_connection(("127.0.0.1", self.cluster.port(number)), timeout=10) as plain:
            with context.wrap_socket(plain, server_hostname="localhost") as stream:
                return hashlib.sha256(stream.getpeercert(binary_form=True)).hexdigest()

    def test_certificate_is_rotated_under_load_without_a_restart(self):
        load = self.load(self.topic())
        name = "listener.name.ssl.ssl.keystore.location"
        alter = [
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-name",
            "1",
            "--add-config",
            f"{name}={self.certificates.path('node-1.pem')}",
        ]
        self.tool("configs", *alter)
        for _ in range(2):
            before = self.shown(1)
            self.certificates.make("node-1")
            # Setting the same path again makes the node reload the keystore at once.
            self.tool("configs", *alter)
            self.wait_for(lambda: self.shown(1) != before, "another certificate")
        kept = self.shown(1)
        self.certificates.make("node-1", subject="/CN=somebody")
        rejected = self.tool("configs", *alter, check=False)
        self.assertNotEqual(rejected.returncode, 0)
        self.assertIn("ssl.allow.dn.changes", rejected.stdout + rejected.stderr)
        self.certificates.make("node-1", usage="serverAuth")
        rejected = self.tool("configs", *alter, check=False)
        self.assertIn("trial handshake failed", rejected.stdout + rejected.stderr)
        with open(self.certificates.path("node-1.pem"), "w") as file:
            file.write("nothing")
        self.assertNotEqual(self.tool("configs", *alter, check=False).returncode, 0)
        self.assertEqual(self.shown(1), kept)
        self.certificates.make("node-1")
        self.finish(load)

    def test_untrusted_certificates_are_rejected_with_a_clear_error(self):
        def rejected(*words, servers=None, **more):
            done = run(
                "topics",
                "--bootstrap-server",
                servers or self.cluster.bootstrap,
                "--list",
                "--command-config",
                self.certificates.properties(**more),
                check=False,
            )
            self.assertEqual(done.returncode, 1, done.stdout)
            for word in words:
                self.assertIn(word, done.stderr)

        rejected("certificate required")
        self.certificates.make("old", days=-1)
        rejected("certificate expired", name="old")
        stranger = Certificates(self.certificates.path("stranger"))
        rejected("ssl.truststore", name="admin", ssl_truststore_location=stranger.authority)
        rejected(
            "password",
            name="admin",
            ssl_keystore_location=self.certificates.path("none.p12"),
            ssl_keystore_type="PKCS12",
        )
        self.assertIn("tlsHandshakeFailed", self.log() + self.log(2) + self.log(3))

    def test_plaintext_client_on_a_tls_listener_gets_an_error_naming_security_protocol(self):
        for tool, *more in (["topics", "--list"], ["doctor"]):
            done = run(tool, "--bootstrap-server", f"127.0.0.1:{self.cluster.port(1)}", *more, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("security.protocol", done.stderr + done.stdout)
        self.wait_for(lambda: "security.protocol must be SSL" in self.log(), "a line of the log")

    def metric(self, name):
        """Returns the sum of a metric over all nodes."""
        lines = [line for node in self.cluster.nodes.values() for line in node.metrics().splitlines()]
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name))

    def test_perf_tools_produce_and_consume_200_megabytes_without_loss(self):
        topic = self.id().split(".")[-1]
        self.tool("topics", "--create", "--topic", topic, "--partitions", "3", "--replication-factor", "1")
        count, size = 200_000, 1000
        records = ["--topic", topic, "--num-records", str(count)]
        self.tool(
            "producer-perf-test",
            *records,
            "--record-size",
            str(size),
            "--throughput",
            "-1",
            "--command-property",
            "acks=1",
            timeout=120,
        )
        end_offsets = self.tool("get-offsets", "--topic", topic).stdout.split()
        self.assertEqual(sum(int(line.split(":")[-1]) for line in end_offsets), count)
        header, values = self.tool("consumer-perf-test", *records, timeout=120).stdout.splitlines()[-2:]
        consumed = dict(zip(header.split(", "), values.split(", ")))
        self.assertEqual(int(consumed["data.consumed.in.nMsg"]), count)
        self.assertAlmostEqual(float(consumed["data.consumed.in.MB"]), count * size / (1 << 20), places=2)

    @many_descriptors()
    def test_a_thousand_idle_tls_connections_use_bounded_memory_and_stay_usable(self):
        context = ssl.create_default_context(cafile=self.certificates.authority)
        context.load_cert_chain(self.certificates.path("admin.pem"))
        before = self.metric("process_resident_memory_bytes")
        streams = []
        for _ in range(1000):
            plain = socket.create_connection(("127.0.0.1", self.cluster.port(1)), timeout=10)
            streams.append(context.wrap_socket(plain, server_hostname="localhost"))
            self.addCleanup(streams[-1].close)
        # An idle connection takes about 30 kB.
        self.assertLess((self.metric("process_resident_memory_bytes") - before) / len(streams), 100_000)
        self.tool("topics", "--list")
        for correlation_id, stream in enumerate(streams):
            stream.sendall(frame("ApiVersions", 0, client_id=None, correlation_id=correlation_id))
            self.assertEqual(decode("ApiVersions", 0, read_frame(stream), correlation_id)["ErrorCode"], 0)

    def test_wide_requests_are_stored_after_the_producer_has_closed(self):
        topic = self.id().split(".")[-1]
        self.tool("topics", "--create", "--topic", topic, "--replica-assignment", ",".join(["1"] * 64))
        self.tool("get-offsets", "--topic", topic)
        context = ssl.create_default_context(cafile=self.certificates.authority)
        context.load_cert_chain(self.certificates.path("admin.pem"))
        plain = socket.create_connection(("127.0.0.1", self.cluster.port(1)), timeout=10)
        fields = produce_fields(topic, [(index, batch(record(b"v"), 1)) for index in range(64)], acks=1)
        with context.wrap_socket(plain, server_hostname="localhost") as stream:
            # The broker receives the requests and the end of the stream in one read.
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            stream.sendall(3 * frame("Produce", 9, **fields))
            stream.shutdown(socket.SHUT_WR)
            while stream.recv(4096):
                pass

        def end_offsets():
            return {line.split(":")[-1] for line in self.tool("get-offsets", "--topic", topic).stdout.split()}

        self.wait_for(lambda: end_offsets() == {"3"}, "every partition has the records of all three requests")


class Principals(TlsCase):
    """Tests ACLs for principals that are derived from client certificates."""

    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "ssl.principal.mapping.rules": "RULE:^CN=(.*?),O=Example$/$1/",
        "super.users": "User:node-1;User:node-2;User:node-3;User:admin",
    }

    def test_acls_apply_to_the_principal_of_the_client_certificate(self):
        topic = self.topic(1)
        self.certificates.make("ann")
        ann = self.certificates.properties("ann")
        rejected = self.tool("topics", "--delete", "--topic", topic, properties=ann, check=False)
        self.assertNotEqual(rejected.returncode, 0)
        for operation in ("delete", "describe"):
            self.tool("acls", "--add", "--allow-principal", "User:ann", "--operation", operation, "--topic", topic)

        def can_delete():
            return self.tool("topics", "--delete", "--topic", topic, properties=ann, check=False).returncode == 0

        self.wait_for(can_delete, "the Delete ACL")


class Migration(unittest.TestCase):
    def test_cluster_migrates_from_plaintext_to_tls_without_downtime(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.stop)
        cluster.start()
        cluster.create_topic("t", 3, 3)
        certificates = Certificates(f"{cluster.directory}/certificates")

        def roll(settings):
            for number, node in cluster.nodes.items():
                node.write_config(**settings(number))
                self.assertEqual(node.terminate(), 0)
                node.start()
                node.wait_ready()

        def secure(number):
            return f"SSL://127.0.0.1:{cluster.port(number) + 50}"

        def add_listener(number):
            certificates.make(f"node-{number}")
            return {
                "listeners": f"{cluster.nodes[number].properties['listeners']},{secure(number)}",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
                "inter.broker.listener.name": "PLAINTEXT",
                **certificates.node(f"node-{number}"),
            }

        old = Load(cluster.bootstrap, "t", 3, "old").start()
        self.addCleanup(old.abandon)
        roll(add_listener)
        servers = ",".join(secure(number).removeprefix("SSL://") for number in cluster.nodes)
        new = Load(servers, "t", 3, "new", **certificates.librdkafka()).start()
        self.addCleanup(new.abandon)
        new.wait_acknowledged(500)
        roll(lambda _: {"inter.broker.listener.name": "SSL"})
        old.stop()
        roll(lambda number: {"listeners": f"{secure(number)},CONTROLLER://127.0.0.1:{cluster.controller_port(number)}"})
        new.wait_acknowledged(500, WAIT_LIMIT)
        new.stop()
        self.assertEqual(old.failed + new.failed, [])
        print(f"\n{dict(check(servers, [old, new], **certificates.librdkafka()))}")


class OneNode(unittest.TestCase):
    def node(self, **settings):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        certificates = encrypt(cluster, **settings)
        return cluster, certificates

    def start_fails(self, cluster):
        cluster.format()
        done = subprocess.run(
            [BINARY, "server-start", cluster.nodes[1].config], capture_output=True, text=True, timeout=30
        )
        self.assertEqual(done.returncode, 1)
        return done.stderr

    def test_node_does_not_start_with_an_unusable_keystore(self):
        cluster, certificates = self.node()
        with open(certificates.path("old.jks"), "wb") as file:
            file.write(bytes.fromhex("feedfeed00000002"))
        node = cluster.nodes[1]
        node.write_config(
            ssl_keystore_type="JKS", ssl_keystore_location=certificates.path("old.jks"), ssl_keystore_password="secret"
        )
        self.assertIn("truncated or corrupt", self.start_fails(cluster))
        findings = run("doctor", "--config", node.config, check=False).stdout
        self.assertIn("truncated or corrupt", findings)

    def test_hostname_verification_rejects_a_certificate_for_another_host(self):
        cluster, certificates = self.node(ssl_client_auth="none")
        certificates.make("node-1", names="IP:127.0.0.1")
        cluster.start()
        server = ["topics", "--list", "--bootstrap-server", f"localhost:{cluster.port(1)}", "--command-config"]
        rejected = run(*server, certificates.properties(), check=False)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("hostname mismatch", rejected.stderr)
        run(*server, certificates.properties(ssl_endpoint_identification_algorithm=""))

    def test_java_keystores_and_per_listener_tls_configs_are_supported(self):
        cluster, certificates = self.node()
        keys, trusted = certificates.stores("node-1")
        node = cluster.nodes[1]
        inside, outside = cluster.port(1), cluster.port(1) + 50
        node.write_config(
            **{
                "listeners": node.properties["listeners"] + f",OUTSIDE://127.0.0.1:{outside}",
                "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL,OUTSIDE:SSL",
                "ssl.keystore.type": "JKS",
                "ssl.keystore.location": keys,
                "ssl.keystore.password": "secret",
                "ssl.truststore.type": "JKS",
                "ssl.truststore.location": trusted,
                "ssl.truststore.password": "secret",
                "listener.name.outside.ssl.client.auth": "none",
            }
        )
        cluster.start()
        nobody = certificates.properties()
        list_from = ["topics", "--list", "--command-config", nobody, "--bootstrap-server"]
        run(*list_from, f"127.0.0.1:{outside}")
        self.assertEqual(run(*list_from, f"127.0.0.1:{inside}", check=False).returncode, 1)
