"""Tests SASL/GSSAPI against a real KDC: between nodes, and with the Java client, librdkafka and Martlet's tools."""

import json
import os
import re
import subprocess
import time
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import BINARY, Cluster
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code
from support.security import kdc
from support.security.logins import sasl_exchange

BROKER = "kafka/localhost"
RULES = r"RULE:[2:$1-$2](app-.*)s/^app-(?!admin)(\\w+)$/$1/U,DEFAULT"


class KerberosCluster(Cluster):
    """A cluster whose listeners all require GSSAPI. Node 1 reads a JAAS file, and the others `sasl.jaas.config`."""

    def __init__(self, nodes, **properties):
        super().__init__(
            nodes,
            **{
                "listener.security.protocol.map": "SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
                "inter.broker.listener.name": "SASL",
                "sasl.kerberos.service.name": "kafka",
                "sasl.kerberos.principal.to.local.rules": RULES,
                **properties,
            },
        )
        self.kdc = kdc.KDC(os.path.join(self.directory, "kdc"), self.port_base + 300)
        self.kdc.add(BROKER)
        self.options = f"-Djava.security.krb5.conf={self.kdc.config}"
        jaas_file = self.kdc.path("server.jaas")
        with open(jaas_file, "w") as file:
            file.write(f"KafkaServer {{ {self.kdc.jaas(BROKER)} }};")
        for number, node in self.nodes.items():
            node.write_config(listeners=node.properties["listeners"].replace("PLAINTEXT://", "SASL://"))
            options = self.options
            if number == 1:
                options += f" -Djava.security.auth.login.config={jaas_file}"
            else:
                node.write_config(
                    **{
                        f"listener.name.{name}.gssapi.sasl.jaas.config": self.kdc.jaas(BROKER)
                        for name in ("sasl", "controller")
                    }
                )
            node.prefix = ["env", f"KAFKA_OPTS={options}", f"KRB5RCACHEDIR={node.directory}"]

    def host(self, number):
        return "localhost"

    def format(self):
        for node in self.nodes.values():
            subprocess.run(
                [*node.prefix, BINARY, "storage", "format", "-t", self.cluster_id, "-c", node.config],
                check=True,
                capture_output=True,
                timeout=60,
            )

    def stop(self):
        self.kdc.stop()
        super().stop()

    def command(self, jaas, tool, *arguments):
        settings = ["security.protocol=SASL_PLAINTEXT", "sasl.kerberos.service.name=kafka", f"sasl.jaas.config={jaas}"]
        path = self.kdc.path(f"{abs(hash(jaas))}.properties")
        with open(path, "w") as file:
            file.write("\n".join(settings))
        return [
            "env",
            f"KAFKA_OPTS={self.options}",
            BINARY,
            tool,
            "--bootstrap-server",
            self.bootstrap,
            "--command-config",
            path,
            *arguments,
        ]

    def tool(self, jaas, tool, *arguments, input=None):
        return subprocess.run(
            self.command(jaas, tool, *arguments), capture_output=True, text=True, timeout=120, input=input
        )


@unittest.skipIf(kdc.missing_prerequisite(), kdc.missing_prerequisite())
class Kerberos(unittest.TestCase):
    """Tests on two nodes whose sessions expire after three seconds. Only `ann` and `ORDERS` may use the topic."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = KerberosCluster(
            2,
            connections_max_reauth_ms=3000,
            super_users="User:kafka;User:ann;User:ORDERS;User:brief;User:cached",
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.kdc = cls.cluster.kdc
        for principal in "ann", "bob", "app/orders", "app/admin":
            cls.kdc.add(principal)
        cls.kdc.start()
        cls.cluster.start(120)
        created = cls.cluster.tool(
            cls.kdc.jaas("ann"),
            "topics",
            "--create",
            "--topic",
            "open",
            "--partitions",
            "1",
            "--config",
            "min.insync.replicas=2",
        )
        assert created.returncode == 0, created.stderr

    def metric(self, name):
        pattern = rf'kafka_server_socketservermetrics_{name}_total\{{listener="SASL"\}} (\d+)'
        return sum(int(re.search(pattern, node.metrics())[1]) for node in self.cluster.nodes.values())

    def topics(self, jaas):
        done = self.cluster.tool(jaas, "topics", "--list")
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.split()

    def produce_until(self, jaas, condition):
        """Keeps one console producer running until `condition` holds, and checks that it delivers all records."""
        producer = subprocess.Popen(
            self.cluster.command(jaas, "console-producer", "--topic", "open"),
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(producer.kill)
        deadline = time.monotonic() + 120
        while not condition() and producer.poll() is None:
            self.assertLess(time.monotonic(), deadline)
            print("record", file=producer.stdin, flush=True)
            time.sleep(0.2)
        errors = producer.communicate(timeout=60)[1]
        self.assertEqual(producer.returncode, 0, errors)

    def test_java_client_authenticates_and_reauthenticates(self):
        if reason := java_client.missing_prerequisite():
            self.skipTest(reason)
        command = java_client.command(JAVA_PROGRAMS, "Login")
        command[1:1] = ["-Dseconds=7", self.cluster.options]
        before = self.metric("failed_reauthentication"), self.metric("expired_connections_killed")
        done = subprocess.run(
            [
                *command,
                self.cluster.bootstrap,
                "open",
                "security.protocol=SASL_PLAINTEXT",
                "sasl.kerberos.service.name=kafka",
                f"sasl.jaas.config={self.kdc.jaas('ann')}",
            ],
            capture_output=True,
            text=True,
            timeout=180,
        )
        self.assertEqual(done.stdout.strip(), "done", done.stderr[-3000:])
        self.assertEqual((self.metric("failed_reauthentication"), self.metric("expired_connections_killed")), before)

    def test_librdkafka_authenticates_with_a_ticket_cache(self):
        self.kdc.run("kinit", "-k", "-t", self.kdc.keytab("ann"), "ann")
        listed = self.kdc.run(
            "kcat",
            "-b",
            self.cluster.bootstrap,
            "-L",
            "-m",
            "50",
            "-X",
            "security.protocol=SASL_PLAINTEXT",
            "-X",
            "sasl.kerberos.service.name=kafka",
            "-X",
            "sasl.kerberos.kinit.cmd=true",
        )
        self.assertIn('topic "open"', listed.stdout)

    def test_principal_to_local_rules_determine_the_user_for_acls(self):
        self.assertIn("open", self.topics(self.kdc.jaas("app/orders")))
        self.assertEqual(self.topics(self.kdc.jaas("app/admin")), [])
        self.assertEqual(self.topics(self.kdc.jaas("bob")), [])

    def test_tool_reports_a_keytab_without_the_principal(self):
        done = self.cluster.tool(self.kdc.jaas("ann", keytab_of="bob"), "topics", "--list")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "Kerberos: .*ann@")

    def test_client_with_a_keytab_replaces_its_ticket_before_it_expires(self):
        self.kdc.add("brief", lifetime="8 seconds")
        # The producer re-authenticates until well after its first ticket has expired.
        end = time.monotonic() + 15
        self.produce_until(self.kdc.jaas("brief"), lambda: time.monotonic() > end)
        self.assertGreater(self.kdc.tickets_issued("brief"), 1)

    def test_nodes_share_one_ticket_among_their_connections(self):
        self.assertLessEqual(self.kdc.tickets_issued(BROKER), len(self.cluster.nodes))

    def test_client_renews_the_ticket_in_its_ticket_cache(self):
        self.kdc.add("cached", lifetime="15 seconds")
        cache = self.kdc.path("cached.cache")
        self.kdc.run("kinit", "-k", "-t", self.kdc.keytab("cached"), "-r", "1h", "-c", cache, "cached")
        jaas = f'com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache="{cache}";'
        self.produce_until(jaas, lambda: self.kdc.tickets_issued("cached", "TGS_REQ") >= 1)
        self.assertIn("open", self.topics(jaas))

    def test_broker_accepts_tickets_for_a_key_added_to_its_keytab(self):
        self.kdc.rotate_key(BROKER)
        self.assertIn("open", self.topics(self.kdc.jaas("ann")))

    def test_brokers_authenticate_clients_while_the_kdc_is_down(self):
        cache = self.kdc.path("offline.cache")
        self.kdc.run("kinit", "-k", "-t", self.kdc.keytab("ann"), "-c", cache, "ann")
        jaas = f'com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache="{cache}";'
        # This stores the service ticket in the cache.
        self.topics(jaas)
        self.kdc.stop()
        self.addCleanup(self.kdc.start)
        self.assertIn("open", self.topics(jaas))
        self.assertIn("Cannot contact any KDC", self.cluster.tool(self.kdc.jaas("bob"), "topics", "--list").stderr)

    def test_malformed_gssapi_tokens_fail_authentication(self):
        for token in b"", b"\x60", b"\x60\x84\xff\xff\xff\xff", bytes(range(256)) * 100:
            self.assertEqual(sasl_exchange(self.cluster.port(1), "GSSAPI", token), 58)

    def test_node_does_not_start_if_its_keytab_lacks_its_principal(self):
        with Cluster(1, port_base=self.cluster.port_base + 20) as other:
            node = other.nodes[1]
            node.write_config(
                **{
                    "listeners": node.properties["listeners"] + f",SASL_PLAINTEXT://127.0.0.1:{other.port(2)}",
                    "sasl.jaas.config": self.kdc.jaas(BROKER, keytab_of="bob"),
                }
            )
            other.format()
            done = subprocess.run(
                [BINARY, "server-start", node.config],
                capture_output=True,
                text=True,
                timeout=60,
                env=self.kdc.environment,
            )
            self.assertEqual(done.returncode, 1)
            self.assertIn("Check keyTab and principal", done.stderr)


@unittest.skipIf(kdc.missing_prerequisite(), kdc.missing_prerequisite())
class WebConsole(unittest.TestCase):
    def test_the_console_explains_how_to_enable_delegation_tokens_and_then_logs_their_owner_in(self):
        cluster = self.enterContext(
            KerberosCluster(
                1,
                super_users="User:kafka;User:ann",
                authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            )
        )
        cluster.kdc.add("ann")
        cluster.kdc.start()
        node, console = cluster.start(120).nodes[1], ConsoleClient(cluster.http_port(1))
        self.assertRegex(console.session()["notice"], "only Kerberos.*SCRAM-SHA-512.*delegation.token.secret.key")
        self.assertEqual(code(console.try_get("topics")), "unavailable")

        node.kill()
        node.write_config(
            **{
                "listener.name.sasl.sasl.enabled.mechanisms": "GSSAPI,SCRAM-SHA-512",
                "delegation.token.secret.key": "secret",
            }
        )
        node.start()
        node.wait_ready(120)
        self.assertEqual(console.session()["mechanisms"], ["DELEGATION_TOKEN", "SCRAM-SHA-512"])

        def tokens(*arguments):
            done = cluster.tool(cluster.kdc.jaas("ann"), "delegation-tokens", *arguments)
            self.assertEqual(done.returncode, 0, done.stderr)
            return done.stdout

        tokens("--create", "--max-life-time-period", "-1")
        [token] = eventually(lambda: json.loads(tokens("--describe", "--json"))["tokens"], "the token")
        login = {"mechanism": "DELEGATION_TOKEN", "username": token["tokenId"]}
        self.assertEqual(code(console.try_post("login", **login, password="guess")), "login_failed")
        console.log_in(**login, password=token["hmac"]).create_topic("t")
        self.assertEqual(console.session()["user"], "ann")
        tokens("--expire", "--expiry-time-period", "-1", "--hmac", token["hmac"])
        eventually(lambda: code(console.try_get("topics")) == "login_required", "the session to end", timeout=90)
