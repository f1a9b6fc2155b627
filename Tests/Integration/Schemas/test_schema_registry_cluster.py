"""Tests several schema registry instances, an existing schemas topic, security, and the ways to start a registry."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import signal
import socket
import ssl
import subprocess
import unittest

from confluent_kafka import Consumer, Producer, TopicPartition

from support.cluster import BINARY, Cluster, run
from support.pages import BASE, Page, on_our_ports, play
from support.runbooks import masked
from support.schemas.schema_registry import FAST_GROUPS, LIMIT, Registry, Rest, record_schema, registry_port, wait_until
from support.security.logins import NODE, PASSWORDS, LoginCluster, scram


def read_topic(cluster):
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader"})
    consumer.assign([TopicPartition("_schemas", 0, 0)])
    end, records = consumer.get_watermark_offsets(TopicPartition("_schemas", 0), LIMIT)[1], []
    while len(records) < end:
        message = consumer.poll(LIMIT)
        records.append((message.key(), message.value()))
    consumer.close()
    return records


class Failover(unittest.TestCase):
    def test_no_schema_id_is_assigned_twice_when_the_registry_writer_is_paused_and_killed(self):
        with Cluster(1, **FAST_GROUPS) as cluster, contextlib.ExitStack() as stack:
            cluster.start()
            instances = [
                stack.enter_context(Registry(cluster, n, kafkagroup_session_timeout_ms=3000)) for n in (1, 2, 3)
            ]
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(12))
            futures = {}

            def register(through):
                names = [f"S{len(futures) + n}" for n in range(6)]
                for n, name in enumerate(names):
                    futures[name] = pool.submit(through[n % len(through)].register, name, record_schema(name, "a"))
                return [futures[name] for name in names]

            for fault in signal.SIGSTOP, signal.SIGKILL:
                concurrent.futures.wait(register(instances))
                writer = wait_until(lambda: next((i for i in instances if i.is_writer()), None), "a writer")
                others = [instance for instance in instances if instance is not writer]
                pending = register(others)
                writer.signal(fault)
                concurrent.futures.wait(pending + register(others))
                writer.signal(signal.SIGCONT) if fault == signal.SIGSTOP else (writer.kill(), writer.start())
            ids = {name: future.result() for name, future in futures.items()}
            self.assertEqual(len(set(ids.values())), len(ids))
            for instance in instances:
                self.assertEqual({entry["subject"]: entry["id"] for entry in instance.ok("GET", "/schemas")}, ids)
            instances[0].signal(signal.SIGTERM)
            self.assertEqual(instances[0].process.wait(LIMIT), 0)

    def test_new_schemas_get_distinct_ids_while_the_leader_of_the_schemas_topic_is_killed(self):
        instances = {n: Rest(registry_port(n)) for n in (1, 2, 3)}
        with (
            Cluster(3, schema_registry_kafkagroup_session_timeout_ms=3000, **FAST_GROUPS) as cluster,
            concurrent.futures.ThreadPoolExecutor(9) as pool,
        ):
            for n, instance in instances.items():
                cluster.nodes[n].write_config(**{"schema.registry.listeners": instance.url})
            cluster.start()
            wait_until(lambda: all(instance.is_up() for instance in instances.values()), "the registries")

            def register(number):
                for attempt in range(9):
                    with contextlib.suppress(OSError, http.client.HTTPException):
                        status, body = instances[1 + (number + attempt) % 3].call(
                            "POST", f"/subjects/s{number}/versions", {"schema": record_schema(f"S{number}")}
                        )
                        if status < 500:
                            return body["id"]
                self.fail(f"Schema {number} was not registered.")

            futures = {f"s{number}": pool.submit(register, number) for number in range(150)}
            futures["s20"].result()
            topics = Producer({"bootstrap.servers": cluster.bootstrap}).list_topics("_schemas", LIMIT).topics
            leader = topics["_schemas"].partitions[0].leader
            futures.update({f"s{number}": pool.submit(register, number) for number in range(150, 300)})
            cluster.nodes[leader].kill()
            ids = {subject: future.result() for subject, future in futures.items()}
            self.assertEqual(sorted(ids.values()), list(range(1, 301)))
            for n in instances.keys() - {leader}:
                self.assertEqual({entry["subject"]: entry["id"] for entry in instances[n].ok("GET", "/schemas")}, ids)

    def test_the_registry_serves_reads_while_the_brokers_are_down(self):
        with Cluster(1, **FAST_GROUPS) as cluster, Registry(cluster.start()) as registry:
            known = registry.register("s", '"int"')
            cluster.nodes[1].kill()
            self.assertEqual(registry.ok("GET", f"/schemas/ids/{known}")["schema"], '"int"')
            self.assertEqual(registry.register("s", '"int"'), known)
            cluster.nodes[1].start()
            self.assertEqual(registry.register("s", '"long"'), known + 1)

    def test_the_registry_writes_nothing_while_another_registry_implementation_is_in_its_election_group(self):
        with Cluster(1, **FAST_GROUPS) as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
            cluster.start().create_topic("t")
            foreign = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "schema-registry"})
            foreign.subscribe(["t"])
            wait_until(lambda: foreign.poll(0.1) or foreign.assignment(), "the foreign member")
            with Registry(cluster) as registry:
                pending = pool.submit(registry.register, "s", '"int"')
                wait_until(lambda: "Another registry implementation is active" in registry.output(), "the warning")
                self.assertEqual((registry.ok("GET", "/subjects"), read_topic(cluster)), ([], []))
                foreign.close()
                self.assertEqual(pending.result(), 1)


class ExistingTopic(unittest.TestCase):
    def test_the_registry_keeps_the_existing_schema_ids_even_if_the_schemas_topic_has_corrupt_records(self):
        def schema(subject, version, number, text, magic=1, **more):
            return (
                {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": magic},
                {"subject": subject, "version": version, "id": number, "schema": text, "deleted": False, **more},
            )

        proto = 'syntax="proto3"; message A { string a=1; }'
        records = [
            ({"keytype": "NOOP", "magic": 0}, None),
            schema("a", 1, 7, '"int"', magic=0, future="member"),
            (b"not json", b"{}"),
            (schema("b", 1, 0, "")[0], b"\xff"),
            ({"keytype": "ASSOC"}, {}),
            schema("conflict", 1, 7, '"long"'),
            schema("p", 1, 8, proto, schemaType="PROTOBUF"),
            schema("soft", 1, 9, '"bytes"'),
            ({"keytype": "DELETE_SUBJECT", "subject": "soft", "magic": 0}, {"version": 1}),
            schema("hard", 1, 20, '"null"'),
            (schema("hard", 1, 20, "")[0], None),
            ({"keytype": "CONFIG", "subject": None, "magic": 0}, {"compatibilityLevel": "FULL"}),
        ]
        with Cluster(1, **FAST_GROUPS) as cluster:
            cluster.start().create_topic("_schemas", cleanup_policy="compact")
            producer = Producer({"bootstrap.servers": cluster.bootstrap})
            for record in records:
                key, value = (json.dumps(part) if isinstance(part, dict) else part for part in record)
                producer.produce("_schemas", value, key)
            self.assertEqual(producer.flush(LIMIT), 0)
            with Registry(cluster) as registry:
                self.assertEqual(registry.ok("GET", "/subjects"), ["a", "p"])
                self.assertEqual(
                    [registry.ok("GET", f"/schemas/ids/{n}")["schema"] for n in (7, 9)], ['"int"', '"bytes"']
                )
                self.assertEqual(registry.ok("GET", "/config"), {"compatibilityLevel": "FULL"})
                self.assertEqual(registry.register("p", proto.replace(";", " ;\n"), schemaType="PROTOBUF"), 8)
                self.assertEqual(registry.register("new", '"string"'), 21)
                registry.ok("PUT", "/config", {"compatibility": "NONE"})
                registry.ok("DELETE", "/subjects/new")
                self.assertIn(b"skipped_records_total 3\n", registry.call("GET", "/metrics")[1])
            written = [record for record in read_topic(cluster)[len(records) :] if b'"NOOP"' not in record[0]]
            self.assertEqual(
                written,
                [
                    (
                        b'{"keytype":"SCHEMA","subject":"new","version":1,"magic":1}',
                        b'{"subject":"new","version":1,"id":21,"schema":"\\"string\\"","deleted":false}',
                    ),
                    (b'{"keytype":"CONFIG","subject":null,"magic":0}', b'{"compatibilityLevel":"NONE"}'),
                    (b'{"keytype":"DELETE_SUBJECT","subject":"new","magic":0}', b'{"subject":"new","version":1}'),
                ],
            )

    def test_schemas_can_still_be_registered_after_forged_records_were_written_to_the_schemas_topic(self):
        def claim(token):
            return '{"keytype":"NOOP","magic":0}', json.dumps({"token": token, "nonce": 1})

        corrupt = '{"keytype":"SCHEMA","subject":"x","version":1,"magic":1}', json.dumps({"id": 2**31 - 1})
        # The forged claims contain the highest token, an epoch below the broker's epoch, the last epoch of a producer
        # ID (which the broker then drops as a duplicate), and tokens of fenced producer IDs.
        forged = [
            claim(2**40 - 1),
            claim(30_000),
            claim(5),
            claim(32_766),
            claim(32_766),
            claim(0),
            claim(2**40 - 2),
            claim(2**40 - 2),
            corrupt,
        ]
        with Cluster(1, **FAST_GROUPS) as cluster, Registry(cluster.start()) as registry:
            producer = Producer({"bootstrap.servers": cluster.bootstrap})
            self.assertEqual(registry.register("s", record_schema("First")), 1)
            for number, (key, value) in enumerate(forged, 2):
                producer.produce("_schemas", value, key)
                self.assertEqual(producer.flush(LIMIT), 0)
                self.assertEqual(registry.register(f"s{number}", record_schema(f"S{number}")), number, value)
            self.assertLess(len(read_topic(cluster)), 5 * len(forged))

    def test_the_registry_assigns_unique_ids_after_forged_ids_were_written_to_the_schemas_topic(self):
        highest = '{"keytype":"NOOP","subject":":.:","magic":0}'
        schema = '{"keytype":"SCHEMA","subject":"x","version":1,"magic":1}'
        forged = [(highest, json.dumps({"maxId": number})) for number in (2**31 - 1, 2**31 - 2, 1, -1)] + [
            (highest, None),
            ('{"keytype":"NOOP","magic":0}', json.dumps({"maxId": 2**31 - 1})),
            (schema, json.dumps({"id": 2**31 - 1, "schema": '"null"'})),
            (schema, None),
        ]
        with Cluster(1, **FAST_GROUPS) as cluster, Registry(cluster.start()) as registry:
            producer = Producer({"bootstrap.servers": cluster.bootstrap})
            self.assertEqual(registry.register("s", record_schema("First")), 1)
            for number, (key, value) in enumerate(forged, 2):
                producer.produce("_schemas", value, key)
                self.assertEqual(producer.flush(LIMIT), 0)
                self.assertEqual(registry.register(f"s{number}", record_schema(f"S{number}")), number, value)
            registry.kill()
            self.assertEqual(registry.start().register("last", record_schema("Last")), len(forged) + 2)

    def test_the_registry_does_not_start_if_its_topic_or_its_settings_are_unsafe(self):
        with Cluster(1) as cluster:
            cluster.start().create_topic("_schemas")
            for settings, message in [
                ({}, "Set cleanup.policy=compact"),
                ({"authentication.roles": "admin"}, "not supported"),
                ({"authentication.method": "BASIC"}, "no broker listener with SASL"),
            ]:
                done = run("schema-registry-start", Registry(cluster, **settings).file, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertIn(message, done.stderr)


class Lists(unittest.TestCase):
    def test_the_schemas_command_reads_all_pages_if_the_registry_paginates_the_schema_list(self):
        with (
            Cluster(1, **FAST_GROUPS) as cluster,
            Registry(cluster.start(), schema_search_default_limit=2, schema_search_max_limit=3) as registry,
        ):
            for subject in "abcde":
                registry.register(subject, '"int"')
            for query, expected in ("", "ab"), ("?limit=-1", "ab"), ("?limit=9", "abc"), ("?limit=3&offset=3", "de"):
                self.assertEqual([entry["subject"] for entry in registry.ok("GET", "/schemas" + query)], list(expected))
            listed = json.loads(run("schemas", "list", "--json", "--url", registry.url).stdout)["schemas"]
            self.assertEqual([entry["subject"] for entry in listed], list("abcde"))


class Security(unittest.TestCase):
    def test_the_registry_enforces_topic_acls_even_for_requests_that_are_forwarded_over_tls(self):
        settings = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:node",
            **FAST_GROUPS,
        }
        with LoginCluster(1, encrypted=True, **settings) as cluster:
            stores = cluster.certificates.node("node-1")
            cluster.nodes[1].write_config(
                **{"schema.registry.listeners": f"https://localhost:{registry_port(1)}"},
                **{"schema.registry." + name: value for name, value in stores.items()},
            )
            cluster.start()
            tls = ssl.create_default_context(cafile=cluster.certificates.authority)
            admin = Rest(registry_port(1), ":".join(NODE), tls)
            wait_until(admin.is_up, "the registry")
            described = cluster.tool("configs", "--describe", "--broker", "1", "--all", user=NODE[0], password=NODE[1])
            self.assertNotRegex(described.stdout, r"schema\.registry\.ssl\S*=[^n]", "the settings may hold secrets")
            secret = admin.register("secret-value", '"long"')
            cluster.tool(
                "acls",
                "--add",
                "--allow-principal",
                "User:ann",
                "--operation",
                "Write",
                "--topic",
                "orders",
                user=NODE[0],
                password=NODE[1],
            )
            store = {
                "security.protocol": "SASL_SSL",
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.jaas.config": scram(*NODE),
                **stores,
            }
            with Registry(
                cluster,
                2,
                tls=tls,
                authentication_method="BASIC",
                leader_eligibility="false",
                **stores,
                **{"kafkastore." + name: value for name, value in store.items()},
            ):
                for port in registry_port(2), registry_port(1):
                    ann, bob = (Rest(port, f"{user}:{PASSWORDS[user]}", tls) for user in ("ann", "bob"))
                    for client in Rest(port, tls=tls), Rest(port, "ann:wrong", tls):
                        self.assertEqual(client.error("GET", "/subjects", X_Forward="true"), 401)
                    own = ann.register("orders-value", '"int"', metadata={"properties": {"port": str(port)}})
                    self.assertEqual((ann.ok("GET", "/subjects"), bob.ok("GET", "/subjects")), (["orders-value"], []))
                    ann.ok("GET", f"/schemas/ids/{own}")
                    reference = [{"name": "x", "subject": "secret-value", "version": 1}]
                    for request in [
                        ("GET", f"/schemas/ids/{secret}"),
                        ("POST", "/subjects/secret-value/versions", {"schema": '"int"'}),
                        ("POST", "/subjects/orders-key/versions", {"schema": '"int"', "references": reference}),
                        ("DELETE", "/subjects/orders-value"),
                        ("PUT", "/config/orders-value", {"compatibility": "NONE"}),
                        ("PUT", "/mode", {"mode": "READONLY"}),
                    ]:
                        self.assertEqual(ann.error(*request, X_Forward="true"), 40301, request)


class Starting(Page):
    def test_the_commands_in_the_registry_guide_work_against_a_cluster_started_by_martlet_up(self):
        self.up(BASE, "--nodes", "1", directory="data")
        rest = Rest(BASE + 551)
        with open(os.path.join(self.directory, "output")) as file:
            self.assertIn(f"Schema registry: {rest.url}\n", file.read())
        self.assertEqual(rest.ok("GET", "/subjects"), [])
        self.assertNotIn("_schemas", run("topics", "--list", "--bootstrap-server", f"localhost:{BASE}").stdout)
        for block in play("docs/schema-registry.md"):
            output = self.shell(f"exec 2>&1\n{self.path}{on_our_ports(block.script)}")
            for line in block.output:
                self.assertRegex(output, masked(line))

    def test_the_martlet_up_command_starts_a_cluster_even_if_the_registry_port_is_in_use(self):
        with socket.create_server(("127.0.0.1", BASE + 551)):
            self.up(BASE, "--nodes", "1", directory="data")
        with open(os.path.join(self.directory, "output")) as file:
            self.assertIn("The schema registry is off.", file.read())

    def test_the_container_entry_point_configures_a_registry_from_confluents_environment_variables(self):
        with Cluster(1, **FAST_GROUPS) as cluster:
            rest = Rest(registry_port(1))
            variables = {
                "HOST_NAME": "localhost",
                "LISTENERS": rest.url,
                "SCHEMA_COMPATIBILITY_LEVEL": "full",
                "KAFKASTORE_BOOTSTRAP_SERVERS": f"PLAINTEXT://{cluster.start().bootstrap}",
                "OPTS": "-Xmx1g",
            }
            with subprocess.Popen(
                [BINARY, "container-start", "--config-dir", self.directory],
                stderr=subprocess.PIPE,
                text=True,
                env={"SCHEMA_REGISTRY_" + name: value for name, value in variables.items()},
            ) as process:
                try:
                    wait_until(rest.is_up, "the registry")
                    self.assertEqual(
                        (rest.register("s", '"int"'), rest.ok("GET", "/config")), (1, {"compatibilityLevel": "FULL"})
                    )
                finally:
                    process.terminate()
                self.assertNotIn("configurationWarning", process.stderr.read())
            with open(os.path.join(self.directory, "schema-registry.properties")) as file:
                self.assertIn("host.name=localhost\n", file.read())
