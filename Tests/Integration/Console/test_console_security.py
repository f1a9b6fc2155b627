"""Tests each protection of the web console that docs/operations/console.md promises."""

import http.client
import json
import os
import random
import socket
import ssl
import threading
import time
import unittest

from confluent_kafka import Consumer, Producer

from support.cluster import Cluster, many_descriptors, run
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code, start_console
from support.security.certificates import Certificates
from support.security.logins import NODE, PASSWORDS, LoginCluster

ACL = {"principal": "User:x", "resourceType": "TOPIC", "resourceName": "t", "operation": "READ", "permission": "ALLOW"}
# Every route that changes something, with its request and the confirmation that it requires.
CHANGES = [
    ("topics/create", {"name": "t"}, None),
    ("records/produce", {"topic": "t"}, None),
    ("records/resend", {"topic": "t", "partition": 0, "offset": 0}, None),
    ("schemas/register", {"subject": "t-key"}, None),
    ("schemas/configure", {"subject": "t-key"}, "t-key"),
    ("schemas/delete", {"subject": "t-key"}, "t-key"),
    ("brokers/configure", {"id": "1"}, "1"),
    ("topics/empty", {"name": "t"}, "t"),
    ("cluster/elect-preferred", {}, "elect"),
    ("topics/configure", {"name": "t"}, "t"),
    ("topics/add-partitions", {"name": "t"}, "t"),
    ("topics/delete", {"name": "t"}, "t"),
    ("topics/undelete", {"name": "t"}, None),
    ("topics/purge", {"name": "t"}, "t"),
    ("groups/reset", {"id": "g"}, "g"),
    ("groups/delete", {"id": "g"}, "g"),
    ("transactions/abort", {"id": "x"}, "x"),
    ("acls/create", ACL, "User:x"),
    ("acls/delete", ACL, "User:x"),
    ("users/set", {"name": "u"}, "u"),
    ("users/delete", {"name": "u"}, "u"),
    ("quotas/set", {}, "quota"),
    ("reassignments/start", {"topic": "t"}, "t"),
    ("reassignments/cancel", {"topic": "t"}, "t"),
    ("connectors/action", {"name": "c", "action": "delete"}, "c"),
    ("connectors/validate", {"name": "c"}, None),
    ("connectors/create", {"name": "c"}, "c"),
    ("connectors/configure", {"name": "c"}, "c"),
]


class WithoutAuthentication(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, console_allowed_hosts="Console.Example")).start(120)
        cls.port = cls.cluster.http_port(1)
        cls.console = ConsoleClient(cls.port)
        cls.console.create_topic("t")

    def test_a_request_with_an_unknown_host_header_is_rejected_to_prevent_dns_rebinding(self):
        for host, status in [
            ("evil.example", 403),
            ("localhost.evil.example", 403),
            ("127.0.0.1.evil.example", 403),
            ("", 403),
            ("[evil]", 403),
            ("localhost", 200),
            ("10.1.2.3", 200),
            ("[::1]", 200),
            ("console.example", 200),
        ]:
            for target in "/", "/api/session":
                self.assertEqual(self.console.send("GET", target, Host=f"{host}:{self.port}")[0], status, host)
        self.assertEqual(self.console.send("GET", "/ready", Host="evil.example")[0], 200)

    def test_a_request_from_another_site_or_without_the_csrf_token_changes_nothing(self):
        for headers in [
            {"X_CSRF_Token": None},
            {"X_CSRF_Token": "guess"},
            {"Content_Type": "text/plain"},
            {"Origin": "http://evil.example"},
            {"Origin": "null"},
            {"Origin": "http://127.0.0.1:1"},
            {"Sec_Fetch_Site": "same-site"},
            {"Sec_Fetch_Site": "cross-site"},
        ]:
            self.assertEqual(
                code(self.console.try_post("topics/delete", headers, name="t", confirm="t")), "csrf", headers
            )
        self.assertEqual(self.console.send("GET", "/api/session", Sec_Fetch_Site="cross-site")[0], 403)
        self.assertEqual(code(self.console.try_get("topics/delete", name="t", confirm="t")), "method_not_allowed")
        own = {"Origin": f"http://127.0.0.1:{self.port}"}
        self.assertEqual(code(self.console.try_post("records/produce", own, topic="t")), "ok")

    def test_every_console_response_has_headers_that_prevent_script_injection(self):
        self.console.post("records/produce", topic="t", value="<script>alert(1)</script>")
        for target, kind in [
            ("/", "text/html"),
            ("/assets/vendor/chart.js", "text/javascript"),
            ("/api/records?topic=t", "application/json"),
            ("/api/topic?name=<b>", "application/json"),
            ("/assets/<b>.html", "application/json"),
            ("/api/records/export?topic=t", "application/octet-stream"),
        ]:
            self.console.send("GET", target)
            headers = self.console.headers
            self.assertEqual((headers.get_content_type(), headers["X-Content-Type-Options"]), (kind, "nosniff"))
            for rule in "default-src 'none'", "script-src 'self';", "frame-ancestors 'none'", "trusted-types 'none'":
                self.assertIn(rule, headers["Content-Security-Policy"])
        self.assertEqual(headers["Cache-Control"], "no-store")
        self.console.send("GET", "/")
        self.assertEqual(self.console.send("GET", "/", If_None_Match=self.console.headers["ETag"]), (304, b""))

    def test_a_destructive_action_is_rejected_without_the_confirmation_parameter(self):
        for route, body, expected in (change for change in CHANGES if change[2]):
            for confirmation in {}, {"confirm": "other"}:
                status, answer = self.console.try_post(route, **body, **confirmation)
                self.assertEqual((status, answer["error"]["expected"]), (428, expected), route)

    def test_a_console_that_other_machines_can_reach_is_read_only_unless_writes_are_enabled(self):
        def console(host, *flags):
            return ConsoleClient(start_console(self, "--bootstrap-server", self.cluster.bootstrap, *flags, host=host))

        for client in console("0.0.0.0"), console("127.0.0.1", "--read-only"):
            self.assertTrue(client.session()["readOnly"])
            client.get("records", topic="t")
            for route, body, expected in CHANGES:
                self.assertEqual(code(client.try_post(route, **body, confirm=expected)), "read_only", route)
        console("0.0.0.0", "--allow-writes").post("records/produce", topic="t")

    def test_a_health_probe_gets_a_response_on_a_connection_that_has_already_served_a_console_request(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)
        self.addCleanup(connection.close)
        for target, text in ("/api/session", b"csrfToken"), ("/ready", b"ready"), ("/metrics", b"kafka_server"):
            connection.request("GET", target)
            self.assertIn(text, connection.getresponse().read())
        with socket.create_connection(("127.0.0.1", self.port), 90) as slow:
            slow.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for byte in b"GET /api/session HTTP/1.1\r\nHost: localhost\r\n\r\n":
                slow.sendall(bytes([byte]))
                time.sleep(0.002)
            self.assertIn(b"200 OK", slow.recv(100))

    def test_the_health_endpoint_parses_an_http_request_that_arrives_in_several_parts(self):
        for parts, status in [
            ([b"GET /ready?a=b HTTP/1.1\r\nHost: h\r\n\r", b"\n"], 200),
            ([b"HEAD /live HTTP/1.0\n", b"\n"], 200),
            ([b"PUT /ready HTTP/1.1\r\n", b"\r\nbody"], 405),
            ([b"GET /other HTTP/1.1\r\n\r\n"], 404),
            ([b"GET /%zz HTTP/1.1\r\n\r\n"], 400),
            ([b"GET /ready HTTP/1.1\r\n", b"x" * 8192], 431),
        ]:
            with socket.create_connection(("127.0.0.1", self.port), 90) as connection:
                for part in parts:
                    connection.sendall(part)
                    time.sleep(0.02)
                self.assertEqual(connection.recv(12), b"HTTP/1.1 %d" % status, parts[0])

    def test_the_server_closes_a_connection_at_once_if_the_client_disconnects_in_the_middle_of_a_request(self):
        for request in b"GET /ready HTTP/1.1\r\nHo", b"GET /api/session HTTP/1.1\r\nHo":
            # The socket's timeout is shorter than the server's request timeout of 30 seconds.
            with socket.create_connection(("127.0.0.1", self.port), 20) as connection:
                # TCP_CORK makes the request and the end of the stream arrive in one packet.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
                connection.sendall(request)
                connection.shutdown(socket.SHUT_WR)
                self.assertEqual(connection.recv(12), b"")

    def test_malformed_slow_or_huge_http_requests_do_not_affect_kafka_clients_or_health_probes(self):
        node, failures, is_done = self.cluster.nodes[1], [], threading.Event()
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "retries": 0, "error_cb": failures.append})

        def produce():
            while not is_done.wait(0.02):
                producer.produce("t", "x", on_delivery=lambda error, _: error and failures.append(error))
                producer.poll(0)

        def status(request):
            with socket.create_connection(("127.0.0.1", self.port), 90) as connection:
                try:
                    connection.sendall(request)
                    connection.shutdown(socket.SHUT_WR)
                    return connection.recv(12)[9:]
                except OSError:
                    return b""

        def descriptors():
            return sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in (node.process.pid, child))

        self.console.get("session")
        child = node.child()
        thread = threading.Thread(target=produce)
        thread.start()
        self.addCleanup(is_done.set)
        post = b"POST /api/topics/create HTTP/1.1\r\nHost: localhost\r\n"
        generator = random.Random(36)
        for request in [
            b"GET /api/" + b"a" * 2**20,
            post + b"X: " + b"a" * 2**20,
            post + b"Content-Length: -1\r\n\r\n",
            post + b"Content-Length: 99999999999999999999\r\n\r\n",
            b"GET /api/%ff HTTP/1.1\r\n\r\n",
            post + b"Transfer-Encoding: chunked\r\n\r\n" + (b"10000\r\n" + b"a" * 2**16 + b"\r\n") * 200,
            b"\x16\x03\x01" + bytes(200),
            b"GET /api/session HTTP/9.9\r\n\r\n",
            *(b"GET /api/" + generator.randbytes(300) + b"\r\n\r\n" for _ in range(50)),
        ]:
            self.assertNotEqual(status(request), b"200")
        self.assertEqual(self.console.send("POST", "/api/topics/create", Content_Length=str(2**30))[0], 413)
        self.assertEqual(self.console.send("POST", "/api/topics/create", "[" * 2**20)[0], 400)

        before = descriptors()
        with many_descriptors():
            stalled = [socket.create_connection(("127.0.0.1", self.port), 90) for _ in range(600)]
            for number, connection in enumerate(stalled):
                try:
                    connection.sendall([b"GET /api/cluster HTTP/1.1\r\nHo", b"GET /metr", b""][number % 3])
                except OSError:
                    pass  # The node has closed this connection for a newer one.
            eventually(node.is_ready, "a probe next to the stalled connections")
            self.assertIn("kafka_server", node.metrics())
            # Console connections, health probes and connections that have sent nothing are each limited to 128.
            self.assertLess(descriptors() - before, 3 * 128)
            run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list")
            for connection in stalled:
                connection.close()
        is_done.set()
        thread.join()
        self.assertEqual((producer.flush(90), failures), (0, []))
        eventually(lambda: descriptors() - before < 20, "the stalled connections to close")
        self.console.get("cluster")


class NodeSettings(unittest.TestCase):
    def test_a_node_that_listens_on_all_interfaces_starts_a_read_only_console_on_first_use(self):
        cluster = self.enterContext(Cluster(1))
        node, console = cluster.nodes[1], ConsoleClient(cluster.http_port(1))
        node.write_config(http_listener=f"0.0.0.0:{console.port}")
        cluster.start(120)
        node.metrics()
        self.assertIsNone(node.child())
        self.assertEqual(code(console.try_post("topics/create", name="t")), "read_only")
        self.assertIsNotNone(node.child())
        for settings, check in [
            ({"console.allow.writes": "true"}, lambda: ConsoleClient(console.port).create_topic("t")),
            ({"console.enable": "false"}, lambda: self.assertEqual(console.send("GET", "/")[0], 404)),
        ]:
            node.kill()
            node.write_config(**settings)
            node.start()
            node.wait_ready(120)
            check()

    def test_the_console_uses_https_while_health_probes_stay_on_plain_http(self):
        cluster = self.enterContext(LoginCluster(1, encrypted=True, console_session_timeout_ms=3_000))
        certificates = Certificates(os.path.join(cluster.directory, "console"))
        cluster.nodes[1].write_config(
            console_ssl_keystore_type="PEM", console_ssl_keystore_location=certificates.make("console")
        )
        port = cluster.start(120).http_port(1)
        console = ConsoleClient(port, ssl.create_default_context(cafile=certificates.authority))
        console.log_in("ann", PASSWORDS["ann"])
        self.assertRegex(console.headers["Set-Cookie"], "^__Host-.*; HttpOnly; SameSite=Strict; Secure$")
        self.assertEqual(console.send("GET", "/ready"), (200, b"ready\n"))
        plain = ConsoleClient(port)
        self.assertEqual([plain.send("GET", target)[0] for target in ("/", "/api/session", "/ready")], [503, 404, 200])
        time.sleep(3.1)
        self.assertEqual(code(console.try_get("topics")), "login_required")


class WithAuthentication(unittest.TestCase):
    """Tests a console that requires logins.

    The console must not use the unauthenticated inter-broker listener, whose principal is a super user.
    """

    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = cls.enterClassContext(
            LoginCluster(
                1,
                **{
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                    "super.users": "User:node;User:ANONYMOUS",
                    "offsets.topic.num.partitions": 1,
                    "console.max.sessions": 6,
                    "console.connect.urls": "http://127.0.0.1:1",
                    "inter.broker.listener.name": "INTERNAL",
                    "listener.security.protocol.map": "SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,INTERNAL:PLAINTEXT",
                },
            )
        )
        node, internal = cluster.nodes[1], f"127.0.0.1:{cluster.port_base + 50}"
        cls.internal = internal
        node.write_config(listeners=f"INTERNAL://{internal},{node.properties['listeners']}")
        cls.port = cluster.start(120).http_port(1)
        cls.admin = ConsoleClient(cls.port).log_in(*NODE)
        for name in "shared", "secret", "secret-deleted":
            cls.admin.create_topic(name)
            cls.admin.post("records/produce", topic=name, value="private data")
            run(
                "consumer-groups",
                "--bootstrap-server",
                internal,
                "--group",
                f"{name}-readers",
                "--topic",
                name,
                "--reset-offsets",
                "--to-earliest",
                "--execute",
            )
        cls.admin.post("topics/delete", name="secret-deleted", confirm="secret-deleted")
        for user, operation in ("ann", "READ"), ("bob", "DESCRIBE"):
            cls.admin.post("acls/create", **cls.acl(user, operation, "shared"))
        cls.admin.wait("acls", lambda found: len(found["acls"]) >= 2)

    @staticmethod
    def acl(user, operation, topic):
        return ACL | {
            "principal": f"User:{user}",
            "operation": operation,
            "resourceName": topic,
            "confirm": f"User:{user}",
        }

    def user(self, name, **more):
        return ConsoleClient(self.port).log_in(name, PASSWORDS[name], **more)

    def log(self):
        return self.cluster.nodes[1].tail(10_000)

    def test_the_console_api_rejects_reads_and_writes_without_a_login_session(self):
        visitor = ConsoleClient(self.port)
        self.assertEqual((visitor.session()["loginRequired"], visitor.session()["user"]), (True, None))
        ann = self.user("ann")
        stolen = ann.cookie
        ann.post("logout")
        for visitor.cookie in None, stolen, stolen.split("=")[0] + "=":
            for route in (
                "cluster",
                "timeline",
                "topics",
                "records",
                "groups",
                "doctor",
                "acls",
                "connectors",
                "schemas",
            ):
                self.assertEqual(code(visitor.try_get(route, topic="shared")), "login_required", route)
            for route, body, expected in CHANGES:
                self.assertEqual(code(visitor.try_post(route, **body, confirm=expected)), "login_required", route)

    def test_the_console_hides_unauthorized_resource_names_even_if_they_were_cached_for_another_user(self):
        routes = "cluster", "timeline", "topics", "groups"
        for route in routes:
            self.admin.wait(route, lambda found: "secret" in json.dumps(found))
        ann = self.user("ann")
        ann.wait("topics", lambda found: found["sampledAt"])
        for route in *routes, "catch-up", "doctor", "status", "transactions":
            self.assertNotIn("secret", json.dumps(ann.get(route)), route)
        self.assertEqual(ann.get("topic", name="shared")["groups"], [])
        self.assertIn("Topic shared was created", json.dumps(ann.get("timeline")))
        for route, query in [
            ("topic", {"name": "secret"}),
            ("records", {"topic": "secret"}),
            ("acls", {}),
            ("users", {}),
            ("records/export", {"topic": "secret"}),
            ("group", {"id": "secret-readers"}),
            ("quotas", {}),
            ("broker", {"id": 1}),
            ("connectors", {}),
            ("reassignments", {}),
            ("mirrors", {}),
            ("explain", {"kind": "topic", "name": "secret"}),
        ]:
            self.assertEqual(code(ann.try_get(route, **query)), "forbidden", route)

    def test_a_group_page_reveals_no_more_about_an_unauthorized_topic_than_the_kafka_tools_do(self):
        consumer = Consumer(
            {"bootstrap.servers": self.internal, "group.id": "visible", "auto.offset.reset": "earliest"}
        )
        self.addCleanup(consumer.close)
        consumer.subscribe(["secret"])
        eventually(lambda: consumer.poll(1), "a record")
        consumer.commit(asynchronous=False)
        self.admin.post("acls/create", **self.acl("bob", "DESCRIBE", "visible") | {"resourceType": "GROUP"})
        self.admin.wait("group", lambda found: "secret" in json.dumps(found["members"]), id="visible")
        bob = self.user("bob", mechanism="PLAIN")
        bob.wait("groups", lambda found: any(group["members"] for group in found["groups"]))
        for route in "groups", "topics", "timeline":
            self.assertNotIn("secret", json.dumps(bob.get(route)), route)
        group = bob.get("group", id="visible")
        self.assertEqual((group["offsets"], group["lag"]), ([], None))
        # The brokers do not filter the assignments of a classic group.
        described = self.cluster.tool(
            "consumer-groups", "--describe", "--group", "visible", "--members", "--verbose", user="bob"
        )
        self.assertEqual(("secret" in json.dumps(group["members"]), "secret" in described.stdout), (True, True))

    def test_a_user_can_read_records_only_while_the_user_has_the_read_permission(self):
        bob = self.user("bob", mechanism="PLAIN")
        self.assertEqual(code(bob.try_get("records", topic="shared")), "forbidden")
        self.admin.post("acls/create", **self.acl("bob", "READ", "shared"))
        bob.wait("records", lambda page: page["records"], topic="shared")
        self.admin.post("acls/delete", **self.acl("bob", "READ", "shared"))
        eventually(lambda: code(bob.try_get("records", topic="shared")) == "forbidden", "the revocation")

    def test_the_console_hides_a_cached_resource_name_once_the_acl_that_allowed_access_is_removed(self):
        self.admin.create_topic("revoked")
        bob = self.user("bob", mechanism="PLAIN")
        self.admin.post("acls/create", **self.acl("bob", "DESCRIBE", "revoked"))
        bob.wait("topics", lambda found: "revoked" in json.dumps(found))
        self.admin.post("acls/delete", **self.acl("bob", "DESCRIBE", "revoked"))
        bob.wait("topics", lambda found: "revoked" not in json.dumps(found))

    def test_console_actions_are_authorized_and_audited_as_the_logged_in_user(self):
        ann = self.user("ann")
        self.assertEqual(code(ann.try_post("topics/delete", name="shared", confirm="shared")), "forbidden")
        self.assertEqual(code(ann.try_post("records/produce", topic="shared", value="x")), "forbidden")
        self.assertEqual(code(ann.try_post("acls/create", **self.acl("ann", "ALL", "secret"))), "forbidden")
        self.assertEqual(code(ann.try_post("connectors/action", cluster="", name="c", action="pause")), "forbidden")
        ann.try_post("groups/delete", id="a\nforged line", confirm="a\nforged line")
        self.admin.post("users/set", name="eve", mechanism="SCRAM-SHA-512", password="eve-password", confirm="eve")
        eventually(lambda: "action=users/set" in self.log(), "the audit line")
        self.assertRegex(
            self.log(), "principal=User:ann peer=127.0.0.1 action=topics/delete target=shared outcome=forbidden"
        )
        self.assertRegex(self.log(), "principal=User:node .*action=topics/delete target=secret-deleted outcome=ok")
        for secret in "eve-password", PASSWORDS["ann"], "private data", "\nforged":
            self.assertNotIn(secret, self.log())

    def test_a_csrf_token_is_valid_only_in_the_session_that_received_it(self):
        ann = self.user("ann")
        for token in self.admin.token, ConsoleClient(self.port).session()["csrfToken"]:
            self.assertEqual(code(ann.try_post("logout", {"X_CSRF_Token": token})), "csrf")

    def test_a_login_with_an_access_token_uses_the_subject_claim_instead_of_the_entered_name(self):
        client = ConsoleClient(self.port).log_in("node", self.cluster.tokens.token("ann", 600), mechanism="OAUTHBEARER")
        self.assertEqual(client.session()["user"], "ann")
        self.assertEqual([topic["name"] for topic in client.get("topics")["topics"]], ["shared"])

    def test_failed_logins_are_rate_limited_for_each_client_address(self):
        attacker = ConsoleClient(self.port, source="127.0.0.9")
        codes = [
            code(attacker.try_post("login", username="ann", password=f"guess-{i}", mechanism="PLAIN"))
            for i in range(10)
        ]
        self.assertEqual(set(codes), {"login_failed"})
        self.assertEqual(code(attacker.try_post("login", username="ann", password=PASSWORDS["ann"])), "rate_limited")
        self.assertLessEqual(int(attacker.headers["Retry-After"]), 60)
        self.user("ann")

    def test_a_user_who_exceeds_the_session_limit_does_not_evict_the_sessions_of_other_users(self):
        sessions = [self.user("bob", mechanism="PLAIN") for _ in range(7)]
        self.assertEqual([code(session.try_get("topics")) for session in sessions[::6]], ["login_required", "ok"])
        self.admin.get("topics")

    def test_a_standalone_console_requires_a_login_instead_of_using_the_configured_password(self):
        port = start_console(
            self, "--bootstrap-server", self.cluster.bootstrap, "--command-config", self.cluster.properties(*NODE)
        )
        self.assertEqual(code(ConsoleClient(port).try_get("topics")), "login_required")
        self.assertEqual(len(ConsoleClient(port).log_in("ann", PASSWORDS["ann"]).get("topics")["topics"]), 1)
