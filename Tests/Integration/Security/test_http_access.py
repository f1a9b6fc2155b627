"""The access control that the console, the schema registry, Connect and the metrics share."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import unittest

from support.cluster import Cluster
from support.connect.standalone_worker import StandaloneWorker
from support.schemas.schema_registry import FAST_GROUPS, LIMIT, Registry, Rest, record_schema, registry_port, wait_until
from support.security.logins import NODE, PASSWORDS, LoginCluster

AUTHORIZED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:node",
}
BROWSER = {"User-Agent": "Mozilla/5.0", "Accept": "*/*", "Accept-Language": "en"}
ADMIN = {"user": NODE[0], "password": NODE[1]}


def send(port, method, path, body=None, user=None, source="127.0.0.1", **headers):
    """Returns the status, the headers and the text of a response. `source` is the client's address."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT, source_address=(source, 0))
    if user:
        headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()
    try:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def read_log(node):
    return node.tail(1_000_000)


class CrossSite(unittest.TestCase):
    """A registry in a broker and a worker listen on loopback. A second registry and a second worker listen on all addresses."""

    @classmethod
    def setUpClass(cls):
        rest = Rest(registry_port(1))
        cls.cluster = cls.enterClassContext(
            Cluster(1, schema_registry_listeners=rest.url, schema_registry_allowed_hosts="own.example", **FAST_GROUPS)
        ).start(120)
        wait_until(rest.is_up, "the registry")
        cls.enterClassContext(
            Registry(
                cls.cluster,
                2,
                listeners=f"http://0.0.0.0:{registry_port(2)}",
                host_name="localhost",
                allowed_hosts="own.example",
                access_control_allow_origin="https://ui",
            )
        )
        cls.ports = [cls.cluster.port_base + 60, cls.cluster.port_base + 61]
        for port, host in zip(cls.ports, ("127.0.0.1", "0.0.0.0")):
            worker = StandaloneWorker(
                cls.cluster,
                cls.cluster.directory,
                port,
                listeners=f"http://{host}:{port}",
                rest_allowed_hosts="own.example",
            )
            cls.addClassCleanup(worker.kill)
            worker.start()
        cls.loopback = [(registry_port(1), "/subjects"), (cls.ports[0], "/connectors")]
        cls.public = [(registry_port(2), "/subjects"), (cls.ports[1], "/connectors")]

    def test_a_cross_site_request_that_would_change_data_is_rejected(self):
        changes = [(registry_port(number), "/subjects/forged/versions", {"schema": '"int"'}) for number in (1, 2)]
        for port, path, body in changes + [(port, "/connectors/a/restart", None) for port in self.ports]:
            for headers in {"Origin": "http://evil.example"}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"}:
                self.assertEqual(send(port, "POST", path, body, **headers)[0], 403, (port, headers))
        self.assertNotIn("forged", send(registry_port(1), "GET", "/subjects")[2])

    def test_a_web_page_cannot_read_or_delete_through_the_rest_apis_after_dns_rebinding(self):
        for port, path in self.loopback + self.public:
            host = f"evil.example:{port}"
            for method, headers in [
                ("GET", {}),
                ("GET", BROWSER),
                ("GET", {**BROWSER, "User-Agent": "curl/8"}),
                ("DELETE", {"Origin": f"http://{host}", "User-Agent": "curl/8"}),
            ]:
                status, _, text = send(port, method, path + "/a" * (method == "DELETE"), Host=host, **headers)
                self.assertEqual(status, 403, (port, headers))
                self.assertIn("allowed.hosts", json.loads(text)["message"])

    def test_a_request_is_accepted_if_its_host_header_is_a_service_name_or_a_configured_host_name(self):
        for port, path in self.loopback + self.public:
            for host in "schema-registry", "connect.kafka.svc", "connect.kafka.svc.cluster.local", "own.example":
                self.assertEqual(send(port, "GET", path, Host=f"{host}:{port}", **BROWSER)[0], 200, (port, host))

    def test_a_non_browser_client_may_use_any_host_name_unless_the_listener_is_on_loopback(self):
        for targets, expected in (self.public, 200), (self.loopback, 403):
            for port, path in targets:
                for host in "registry.kafka", "registry.example.com":
                    self.assertEqual(send(port, "GET", path, Host=host, **{"User-Agent": "Java/21"})[0], expected)

    def test_the_registry_accepts_cross_origin_reads_from_an_allowed_origin(self):
        for method, expected in ("OPTIONS", 204), ("GET", 200):
            status, headers, _ = send(registry_port(2), method, "/subjects", Origin="https://ui", **BROWSER)
            self.assertEqual((status, headers["Access-Control-Allow-Origin"]), (expected, "https://ui"))
        self.assertEqual(send(registry_port(2), "DELETE", "/subjects/a", Origin="https://ui")[0], 403)

    def test_a_web_page_cannot_read_topic_names_from_the_metrics_after_dns_rebinding(self):
        self.cluster.create_topic("payroll")
        wait_until(lambda: "payroll" in self.cluster.nodes[1].metrics(), "the series of the topic")
        # After a request for the console, the console's server handles the connection.
        for paths in ["/api/session", "/metrics"], ["/metrics"]:
            with (
                self.subTest(paths),
                contextlib.closing(
                    http.client.HTTPConnection("127.0.0.1", self.cluster.http_port(1), timeout=LIMIT)
                ) as connection,
            ):
                for path in paths:
                    connection.request("GET", path, headers={"Host": "evil.example", **BROWSER})
                    page = connection.getresponse().read().decode()
                self.assertEqual(("payroll" in page, "kafka_server_" in page), (False, True))


class WithAuthentication(unittest.TestCase):
    """The user ann owns the topics that start with `ann`, and the subjects of the context `.ann`."""

    @classmethod
    def setUpClass(cls):
        cls.admin, cls.ann = Rest(registry_port(1), ":".join(NODE)), Rest(registry_port(1), f"ann:{PASSWORDS['ann']}")
        cls.metrics_port = registry_port(9)
        cls.cluster = cls.enterClassContext(
            LoginCluster(
                1,
                schema_registry_listeners=cls.admin.url,
                metrics_listener=f"127.0.0.1:{cls.metrics_port}",
                **AUTHORIZED,
                **FAST_GROUPS,
            )
        ).start(120)
        cls.node = cls.cluster.nodes[1]
        wait_until(cls.admin.is_up, "the registry")
        cls.cluster.tool(
            "acls",
            "--add",
            "--allow-principal",
            "User:ann",
            "--operation",
            "All",
            "--topic",
            "ann",
            "--topic",
            "_.ann_",
            "--resource-pattern-type",
            "prefixed",
            **ADMIN,
        )
        cls.secret = record_schema("Secret", "salary")
        cls.admin.register("secret-value", cls.secret)

    def refer(self, name, subject, type_name):
        return {
            "schema": record_schema(name, {"name": "inner", "type": type_name}),
            "references": [{"name": type_name, "subject": subject, "version": 1}],
        }

    def test_the_registry_blocks_password_guessing_from_one_address_and_serves_other_addresses(self):
        def status(password, source):
            return send(self.admin.port, "GET", "/subjects", user=f"bob:{password}", source=source)[0]

        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            self.assertEqual(set(pool.map(lambda _: status(PASSWORDS["bob"], "127.0.0.2"), range(60))), {200})
            statuses = list(pool.map(lambda guess: status(guess, "127.0.0.3"), range(60)))
        self.assertEqual((statuses.count(401), statuses.count(429)), (10, 50))
        self.assertEqual([status(PASSWORDS["bob"], source) for source in ("127.0.0.3", "127.0.0.2")], [429, 200])
        wait_until(
            lambda: read_log(self.node).count("registryLoginFailed user=bob peer=127.0.0.3") == 10, "the log lines"
        )

    def test_the_audit_log_records_schema_registrations_and_denied_registry_requests(self):
        self.ann.register("ann-audited-value", '"int"')
        self.ann.ok("POST", "/subjects/ann-audited-value", {"schema": '"int"'})
        self.ann.error("GET", "/subjects/not-audited-value/versions")
        wait_until(lambda: "not-audited-value" in read_log(self.node), "the log lines")
        self.assertEqual(
            re.findall(r"registryAction (.*audited.*)", read_log(self.node)),
            [
                "principal=User:ann peer=127.0.0.1 action=POST target=/subjects/ann-audited-value/versions outcome=ok",
                "principal=User:ann peer=127.0.0.1 action=GET target=/subjects/not-audited-value/versions outcome=403",
            ],
        )

    def test_metrics_that_contain_topic_group_or_user_names_are_served_only_on_the_metrics_listener(self):
        self.cluster.tool(
            "configs",
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "node",
            "--add-config",
            "request_percentage=10000",
            **ADMIN,
        )
        self.cluster.tool("topics", "--create", "--topic", "payroll", **ADMIN)
        self.cluster.tool("console-producer", "--topic", "payroll", input="a\n", **ADMIN)
        self.cluster.tool(
            "console-consumer",
            "--topic",
            "payroll",
            "--group",
            "auditors",
            "--from-beginning",
            "--max-messages",
            "1",
            **ADMIN,
        )
        names = ['"payroll"', '"auditors"', 'user="node"']
        wait_until(lambda: all(name in send(self.metrics_port, "GET", "/metrics")[2] for name in names), "the series")
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.http_port(1), timeout=LIMIT)
        self.addCleanup(connection.close)
        # The second scrape uses a connection that the console has taken over.
        connection.request("GET", "/api/session")
        connection.getresponse().read()
        connection.request("GET", "/metrics")
        for page in self.node.metrics(), connection.getresponse().read().decode():
            self.assertEqual([name for name in names + ["_schemas", "secret"] if name in page], [])
            self.assertIn("\nkafka_server_replicamanager_underreplicatedpartitions", page)
            self.assertIn("metrics.listener", page.splitlines()[0])
        self.assertEqual([send(self.metrics_port, "GET", path)[0] for path in ("/ready", "/api/session")], [200, 404])

    def test_a_password_never_appears_in_the_responses_logs_or_metrics_of_a_node(self):
        self.cluster.tool(
            "configs",
            "--alter",
            "--entity-type",
            "broker-loggers",
            "--entity-name",
            "1",
            "--add-config",
            "root=DEBUG",
            **ADMIN,
        )
        self.addCleanup(
            self.cluster.tool,
            "configs",
            "--alter",
            "--entity-type",
            "broker-loggers",
            "--entity-name",
            "1",
            "--add-config",
            "root=INFO",
            **ADMIN,
        )
        users = [":".join(NODE), "ann:guessed-secret"]
        texts = [send(self.admin.port, "PUT", "/config/logged", {}, user, source="127.0.0.4")[2] for user in users]
        texts += [
            self.cluster.tool("configs", "--describe", "--broker", "1", "--all", **ADMIN).stdout,
            send(self.metrics_port, "GET", "/metrics")[2],
        ]
        wait_until(lambda: "registryLoginFailed user=ann peer=127.0.0.4" in read_log(self.node), "the log line")
        secrets = [
            NODE[1],
            "guessed-secret",
            *PASSWORDS.values(),
            *(base64.b64encode(user.encode()).decode() for user in users),
        ]
        self.assertEqual([secret for secret in secrets for text in [*texts, read_log(self.node)] if secret in text], [])

    def test_a_schema_context_is_listed_only_if_the_user_may_describe_one_of_its_subjects(self):
        self.admin.register(":.merger:s", '"int"')
        self.ann.register(":.ann:s", '"int"')
        self.assertEqual(
            (self.ann.ok("GET", "/contexts"), self.admin.ok("GET", "/contexts")),
            ([".", ".ann"], [".", ".ann", ".merger"]),
        )
        for path in "/contexts/.merger/config", "/config/:.merger:", "/mode/:.merger:", "/contexts/.absent/mode":
            self.assertEqual(self.ann.error("GET", path), 40301, path)
        self.ann.ok("GET", "/config")
        self.ann.ok("GET", "/contexts/.ann/config")

    def test_a_referenced_schema_is_hidden_from_a_user_who_may_not_describe_it(self):
        outer = self.admin.ok(
            "POST", "/subjects/ann-outer-value/versions", self.refer("Outer", "secret-value", "Secret")
        )
        self.assertIn("salary", self.admin.ok("GET", f"/schemas/ids/{outer['id']}?format=resolved")["schema"])
        self.ann.ok("GET", f"/schemas/ids/{outer['id']}")
        indirect = self.refer("Indirect", "ann-outer-value", "Outer")
        other = {"schema": record_schema("Outer", {"name": "inner", "type": json.loads(record_schema("Secret", "b"))})}
        reads = [
            f"/schemas/ids/{outer['id']}",
            f"/schemas/ids/{outer['id']}/schema",
            f"/schemas/guids/{outer['guid']}",
            "/subjects/ann-outer-value/versions/1",
            "/subjects/ann-outer-value/versions/1/schema",
        ]
        for request in [("GET", path + "?format=resolved") for path in reads] + [
            ("POST", "/subjects/ann-indirect-value/versions?format=resolved", indirect),
            ("POST", "/subjects/ann-outer-value/versions", other),
            ("POST", "/compatibility/subjects/ann-outer-value/versions/1?verbose=true", other),
        ]:
            self.assertEqual(self.ann.error(*request), 40301, request)

    def test_the_registry_hides_the_id_and_guid_of_a_schema_from_a_user_who_may_not_describe_its_subject(self):
        self.ann.register("ann-shared-value", record_schema("Shared"))
        hidden = self.admin.ok(
            "POST", "/subjects/hidden-value/versions", self.refer("Hidden", "ann-shared-value", "Shared")
        )
        path = "/subjects/ann-shared-value/versions/1/referencedby"
        self.assertEqual((self.ann.ok("GET", path), self.admin.ok("GET", path)), ([], [hidden["id"]]))
        self.assertEqual(self.ann.error("GET", f"/schemas/guids/{hidden['guid']}"), 40403)

    def test_a_subject_alias_does_not_give_access_to_the_subject_of_another_user(self):
        self.admin.register("victim-value", '"int"')
        self.assertEqual(self.ann.error("PUT", "/config/ann-alias-value", {"alias": "victim-value"}), 40301)
        self.ann.ok("PUT", "/config/ann-alias-value", {"alias": "ann-other-value"})
        self.admin.ok("PUT", "/config/ann-alias-value", {"alias": "victim-value"})
        for path in "/subjects/ann-alias-value", "/subjects/ann-alias-value/versions/1":
            self.assertEqual(self.admin.error("DELETE", path), 40401)
        self.assertEqual(self.admin.ok("GET", "/subjects/ann-alias-value/versions"), [1])
        denied = Rest(self.admin.port, f"bob:{PASSWORDS['bob']}").call("GET", "/subjects/ann-alias-value/versions")
        self.assertEqual(denied[0], 403)
        self.assertNotIn("victim", denied[1]["message"])

    def test_the_broker_logs_or_counts_every_denied_operation(self):
        for name in [f"denied-{number}" for number in range(5)] + ["denied-again"] * 25:
            self.cluster.tool("topics", "--create", "--topic", name, user="bob", check=False)

        def counts():
            found = {}
            for name, repeated in re.findall(
                r"accessDenied principal=User:bob host=127.0.0.1 operation=create "
                r'resource="topic (denied-\w+)" request=CreateTopics(?: repeated=(\d+))?',
                read_log(self.node),
            ):
                found[name] = found.get(name, 0) + int(repeated or 1)
            return found

        wait_until(
            lambda: counts() == {**{f"denied-{number}": 1 for number in range(5)}, "denied-again": 25}, "the log lines"
        )


class ConnectWithSecrets(unittest.TestCase):
    # A parser may quote a whole value, one element of a list, or a value in another case.
    SECRETS = {
        "APP_PLAIN": "Plant3dPlain",
        "APP_LIST": "plant3dfirst,plant3dsecond",
        "APP_PATTERN": "plant3dopen(",
        "APP_URL": "jdbc:postgresql://plant3duser:plant3dword@127.0.0.1:1/plant3dbase",
        "APP_PAIR": "plant3dkey:plant3dtype",
        "ADMIN_APP_KEY": "plant3dadmin",
    }

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, **FAST_GROUPS)).start(120)
        cls.directory = cls.cluster.directory
        users = os.path.join(cls.directory, "users")
        with open(users, "w") as file:
            file.write("ann=plant3dlogin\nbob=plant3dother\n")
        cls.worker = StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            file_connector_directories=cls.directory,
            rest_basic_auth_file=users,
            config_providers="env",
            config_providers_env_param_allowlist_pattern="APP_.*",
            config_providers_env_class="org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        )
        cls.worker.command = ["env", *(f"{name}={value}" for name, value in cls.SECRETS.items()), *cls.worker.command]
        cls.worker.headers["Authorization"] = "Basic " + base64.b64encode(b"ann:plant3dlogin").decode()
        cls.addClassCleanup(cls.worker.kill)
        cls.worker.start()
        cls.sink = {"connector.class": "FileStreamSink", "topics": "t", "file": os.path.join(cls.directory, "out")}

    def request(self, method, path, body=None):
        """Sends a request, and checks that the response contains no secret."""
        status, _, text = send(self.worker.port, method, path, body, user="ann:plant3dlogin")
        self.assertEqual(re.findall(r"(?i).{0,80}plant3d.{0,40}", text), [], (method, path, body))
        return status, text

    def validate(self, config):
        plugin = config["connector.class"]
        return self.request("PUT", f"/connector-plugins/{plugin}/config/validate", {"name": "x", **config})[1]

    def test_a_secret_from_a_config_provider_never_appears_in_responses_logs_or_metrics(self):
        self.request("PUT", "/admin/loggers/root", {"level": "DEBUG"})
        variables = [f"${{env:{name}}}" for name in self.SECRETS]
        plugins = json.loads(self.request("GET", "/connector-plugins?connectorsOnly=false")[1])
        for plugin in plugins:
            names = [
                entry["name"]
                for entry in json.loads(self.request("GET", f"/connector-plugins/{plugin['class']}/config")[1])
            ]
            base, prefix = {
                "transformation": (
                    {**self.sink, "transforms": "a", "transforms.a.type": plugin["class"]},
                    "transforms.a.",
                ),
                "predicate": ({**self.sink, "predicates": "a", "predicates.a.type": plugin["class"]}, "predicates.a."),
                "converter": ({**self.sink, "value.converter": plugin["class"]}, "value.converter."),
                "header_converter": ({**self.sink, "header.converter": plugin["class"]}, "header.converter."),
            }.get(plugin["type"], ({"connector.class": plugin["class"]}, ""))
            for variable in variables:
                self.validate({**base, **{prefix + name: variable for name in names if name != "connector.class"}})
        for name in (
            "transforms",
            "predicates",
            "key.converter",
            "tasks.max",
            "topics.regex",
            "errors.tolerance",
            "file",
            "topics",
            "consumer.override.bootstrap.servers",
            "consumer.override.security.protocol",
            "consumer.override.sasl.jaas.config",
            "errors.deadletterqueue.topic.name",
        ):
            for variable in variables:
                config = {**self.sink, name: variable}
                self.validate(config)
                self.request("POST", "/dry-run", {"config": config, "record": {"value": "YQ==", "encoding": "base64"}})
                self.request("PUT", f"/connectors/{name}-{variables.index(variable)}/config", config)
        self.request(
            "PUT",
            "/connectors/source/config",
            {
                "connector.class": "JdbcSourceConnector",
                "connection.url": "${env:APP_URL}",
                "mode": "bulk",
                "topic.prefix": "p",
            },
        )
        wait_until(
            lambda: "UNASSIGNED" not in self.request("GET", "/connectors?expand=status&expand=info")[1], "the tasks"
        )
        for name in json.loads(self.request("GET", "/connectors")[1]):
            for resource in "config", "status", "tasks", "topics":
                self.request("GET", f"/connectors/{name}/{resource}")
        self.request("GET", "/metrics")
        for name in json.loads(self.request("GET", "/connectors")[1]):
            self.request("DELETE", f"/connectors/{name}")
        self.assertEqual(re.findall(r"(?i).*plant3d.*", self.worker.log()), [])

    def test_an_environment_variable_is_resolved_only_if_the_allowlist_matches_its_whole_name(self):
        counts = [
            json.loads(self.validate({**self.sink, "consumer.override.client.id": f"${{env:{name}}}"}))["error_count"]
            for name in ("APP_PLAIN", "ADMIN_APP_KEY")
        ]
        self.assertEqual(counts, [0, 1])

    def test_the_connect_metrics_endpoint_blocks_a_client_after_ten_wrong_passwords(self):
        responses = [
            send(self.worker.port, "GET", "/metrics", user=f"bob:{password}", source="127.0.0.2")
            for password in [*range(11), "plant3dother"]
        ]
        self.assertEqual([response[0] for response in responses], [401] * 10 + [429] * 2)
        self.assertIn(int(responses[-1][1]["Retry-After"]), range(1, 61))
        self.assertEqual(send(self.worker.port, "GET", "/metrics")[0], 401)

    def test_the_audit_log_records_which_user_changed_which_connector(self):
        self.request("POST", "/connectors", {"name": "audited", "config": self.sink})
        self.request("DELETE", "/connectors/audited")
        wait_until(lambda: "action=DELETE target=/connectors/audited" in self.worker.log(), "the log line")
        self.assertEqual(
            re.findall(r"connectAction (.*audited.*)", self.worker.log()),
            [
                "principal=User:ann peer=127.0.0.1 action=POST target=/connectors outcome=ok created=/connectors/audited",
                "principal=User:ann peer=127.0.0.1 action=DELETE target=/connectors/audited outcome=ok",
            ],
        )
