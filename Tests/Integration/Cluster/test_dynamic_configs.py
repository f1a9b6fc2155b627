"""Dynamic broker configs and request quotas, changed while a node runs."""

import os
import socket
import ssl
import time
import unittest

from support.clients.raw_client import RawClient, batch
from support.cluster import Cluster, port_is_free, run
from support.security.certificates import Certificates
from support.security.logins import NODE, LoginCluster, plain

NONE, MESSAGE_TOO_LARGE, INVALID_REQUEST = 0, 10, 42
BROKER, SET, DELETE = 4, 0, 1
# A record with the offset delta 0, no key and the value "v".
RECORD = b"\x0e\0\0\0\x01\x02v\0"
JAAS = "listener.name.extra.plain.sasl.jaas.config"
FILE_PROVIDER = {
    "config.providers": "file",
    "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
}


class NodeCase(unittest.TestCase):
    """A base class that starts a new node for each test."""

    def setUp(self):
        self.cluster = Cluster(1, quota_window_num=2)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.port = self.cluster.port_base + 50
        self.extra = f"127.0.0.1:{self.port}"
        self.cluster.start()
        self.connection = self.connect()

    def connect(self, address=None):
        connection = RawClient(address or self.cluster.bootstrap)
        connection.socket.settimeout(60)
        self.addCleanup(connection.close)
        return connection

    def restart(self):
        self.cluster.kill_and_restart(60)
        self.connection = self.connect()

    def eventually(self, condition):
        deadline = time.monotonic() + 60
        while not (result := condition()):
            self.assertLess(time.monotonic(), deadline, self.node.tail())
            time.sleep(0.01)
        return result

    def metric(self, prefix):
        return sum(float(line.split()[-1]) for line in self.node.metrics().splitlines() if line.startswith(prefix))

    def produce(self, count=1):
        return self.connection.call(
            "Produce",
            9,
            Acks=1,
            TimeoutMs=30_000,
            TopicData=[{"Name": "t", "PartitionData": [{"Index": 0, "Records": batch(RECORD * count, count)}]}],
        )


class BrokerConfigs(NodeCase):
    def try_alter(self, configs, broker="1", connection=None):
        """Sets the configs, and deletes those whose value is None. Returns the result of the resource."""
        return (connection or self.connection).call(
            "IncrementalAlterConfigs",
            1,
            Resources=[
                {
                    "ResourceType": BROKER,
                    "ResourceName": broker,
                    "Configs": [
                        {"Name": name, "ConfigOperation": DELETE if value is None else SET, "Value": value}
                        for name, value in configs.items()
                    ],
                }
            ],
        )["Responses"][0]

    def alter(self, configs, broker="1", connection=None):
        """Changes the configs and waits until the broker has applied them."""
        marker = str(time.monotonic_ns())
        result = self.try_alter({**configs, "log.roll.ms": marker}, broker, connection)
        self.assertEqual(result["ErrorCode"], NONE, result)
        self.eventually(lambda: self.dynamic(broker).get("log.roll.ms") == marker)

    def dynamic(self, broker="1"):
        response = self.connection.call(
            "DescribeConfigs",
            4,
            Resources=[{"ResourceType": BROKER, "ResourceName": broker, "ConfigurationKeys": None}],
        )
        source = 2 if broker else 3
        return {c["Name"]: c["Value"] for c in response["Results"][0]["Configs"] if c["ConfigSource"] == source}

    def listener(self, protocol, port=None):
        return {
            "listeners": f"{self.node.properties['listeners']},EXTRA://127.0.0.1:{port or self.port}",
            "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:{protocol}",
        }

    def sasl_listener(self, password):
        return {
            **self.listener("SASL_PLAINTEXT"),
            "listener.name.extra.sasl.enabled.mechanisms": "PLAIN",
            JAAS: plain("node", "x", f'user_ann="{password}"'),
        }

    def can_log_in(self, password, mechanism="PLAIN"):
        path = os.path.join(self.cluster.directory, "client.properties")
        jaas = plain("ann", password)
        if mechanism != "PLAIN":
            jaas = jaas.replace("plain.PlainLoginModule", "scram.ScramLoginModule")
        with open(path, "w") as file:
            file.write(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={jaas}\n")
        return (
            run("topics", "--bootstrap-server", self.extra, "--command-config", path, "--list", check=False).returncode
            == 0
        )

    def is_served(self, connection):
        try:
            return bool(connection.versions())
        except (AssertionError, OSError):
            connection.close()
            return False

    def advertised_ports(self, address):
        return [b["Port"] for b in self.connect(address).call("Metadata", 12, Topics=[])["Brokers"]]

    def test_a_listener_is_added_moved_and_removed_with_its_connections(self):
        self.alter(self.listener("PLAINTEXT"))
        self.eventually(lambda: self.advertised_ports(self.extra) == [self.port])
        client = self.connect(self.extra)
        self.assertTrue(self.is_served(client))
        self.alter(self.listener("PLAINTEXT", self.port + 1))
        self.eventually(lambda: self.advertised_ports(f"127.0.0.1:{self.port + 1}") == [self.port + 1])
        self.assertTrue(port_is_free(self.port) and self.is_served(client))
        self.alter({"listeners": None})
        self.assertTrue(port_is_free(self.port + 1))
        self.assertFalse(self.is_served(client))

    def test_sasl_passwords_and_mechanisms_change_and_survive_a_restart(self):
        self.alter(self.sasl_listener("one"))
        self.eventually(lambda: self.can_log_in("one"))
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "ann",
            "--add-config",
            "SCRAM-SHA-256=[password=three]",
        )
        self.alter({**self.sasl_listener("two"), "listener.name.extra.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256"})
        for is_restarted in (False, True):
            if is_restarted:
                self.restart()
            self.eventually(lambda: self.can_log_in("two"))
            self.assertTrue(self.can_log_in("three", "SCRAM-SHA-256"))
            self.assertFalse(self.can_log_in("one"))

    def test_a_tls_listener_is_added_and_then_limited_to_tls_1_3(self):
        certificates = Certificates(os.path.join(self.cluster.directory, "certificates"))
        certificates.make("node")
        stores = {f"listener.name.extra.{name}": value for name, value in certificates.node("node").items()}
        self.alter({**self.listener("SSL"), **stores})

        def accepts(version):
            context = ssl.create_default_context(cafile=certificates.authority)
            context.maximum_version = version
            try:
                with socket.create_connection(("127.0.0.1", self.port), 60) as raw:
                    context.wrap_socket(raw, server_hostname="localhost").close()
                return True
            except OSError:
                return False

        self.assertTrue(accepts(ssl.TLSVersion.TLSv1_2))
        self.alter({"listener.name.extra.ssl.enabled.protocols": "TLSv1.3"})
        self.eventually(lambda: not accepts(ssl.TLSVersion.TLSv1_2))
        self.assertTrue(accepts(ssl.TLSVersion.TLSv1_3))

    def test_an_invalid_change_is_rejected_and_stores_nothing(self):
        taken = socket.create_server(("127.0.0.1", self.port + 1))
        self.addCleanup(taken.close)
        for configs, text in [
            ({"num.io.threads": "17"}, "double the current value"),
            ({"ssl.keystore.location": "/k"}, "listener.name.<listener>"),
            ({"listeners": "NONSENSE"}, "listeners"),
            ({"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"}, "cannot change"),
            (self.listener("SSL"), "ssl.keystore.location"),
            (self.listener("PLAINTEXT", self.port + 1), "cannot be bound"),
            ({**FILE_PROVIDER, "log.retention.ms": "${file:/no/such/file:key}"}, "readable file"),
        ]:
            with self.subTest(text):
                result = self.try_alter({**configs, "log.segment.delete.delay.ms": "5"})
                self.assertEqual(result["ErrorCode"], INVALID_REQUEST)
                self.assertIn(text, result["ErrorMessage"])
        legacy = self.connection.call(
            "AlterConfigs",
            2,
            Resources=[
                {"ResourceType": BROKER, "ResourceName": "1", "Configs": [{"Name": "num.io.threads", "Value": "17"}]}
            ],
        )
        self.assertEqual(legacy["Responses"][0]["ErrorCode"], INVALID_REQUEST)
        self.alter({"num.io.threads": "16"})
        self.assertEqual(set(self.dynamic()), {"num.io.threads", "log.roll.ms"})
        self.assertTrue(port_is_free(self.port))

    def test_a_conflict_is_rejected_even_if_the_request_bypasses_the_broker(self):
        controller = self.connect(f"127.0.0.1:{self.cluster.controller_port(1)}")
        for configs in {"log.roll.ms": "-1"}, {"log.local.retention.ms": "-1"}, {"max.connections.per.ip": "0"}:
            for broker in "", "1":
                result = self.try_alter(configs, broker, controller)
                self.assertEqual(result["ErrorCode"], INVALID_REQUEST, configs)
        result = self.try_alter({"log.local.retention.ms": "-1"}, broker="2")
        self.assertIn("Send the request to that broker", result["ErrorMessage"])

    def test_stored_invalid_listeners_are_ignored_and_the_other_configs_apply(self):
        # A controller stores the configs without a broker's validation.
        controller = self.connect(f"127.0.0.1:{self.cluster.controller_port(1)}")
        self.alter(self.listener("SSL"), connection=controller)
        self.restart()
        self.assertIn("log.roll.ms", self.dynamic())
        self.assertTrue(port_is_free(self.port))
        self.eventually(lambda: "listenerConfigsIgnored" in self.node.tail(1000))

    def test_config_provider_variables_are_resolved_and_not_revealed(self):
        path = os.path.join(self.cluster.directory, "secrets.properties")
        with open(path, "w") as file:
            file.write("password=hunter2\nlimit=200\n")
        self.cluster.create_topic("t")
        limit = f"${{file:{path}:limit}}"
        self.alter({**FILE_PROVIDER, "message.max.bytes": limit}, broker="")
        self.alter(self.sasl_listener(f"${{file:{path}:password}}"))
        for is_restarted in (False, True):
            if is_restarted:
                self.restart()
            self.eventually(lambda: self.can_log_in("hunter2"))
            self.eventually(
                lambda: self.produce(50)["Responses"][0]["PartitionResponses"][0]["ErrorCode"] == MESSAGE_TOO_LARGE
            )
            self.assertEqual(self.dynamic("")["message.max.bytes"], limit)

    def test_the_inter_broker_listener_is_exempt_from_max_connections_once_a_second_listener_exists(self):
        earlier = [self.connect() for _ in range(3)]
        self.assertTrue(all(map(self.is_served, earlier)))
        self.alter({**self.listener("PLAINTEXT"), "max.connections": "3"})
        self.eventually(lambda: not self.is_served(self.connect(self.extra)))
        self.assertTrue(all(map(self.is_served, [self.connect() for _ in range(5)])))
        # The connections that the limit admitted before the exemption still release their places.
        for connection in earlier:
            connection.close()
        self.eventually(lambda: self.is_served(self.connect(self.extra)))

    def test_a_listener_has_its_own_connection_count_and_rate(self):
        self.alter({**self.listener("PLAINTEXT"), "listener.name.extra.max.connections": "1"})
        first = self.connect(self.extra)
        self.assertTrue(self.is_served(first))
        self.assertFalse(self.is_served(self.connect(self.extra)))
        self.assertTrue(self.is_served(self.connect()))
        first.close()
        self.eventually(lambda: self.is_served(self.connect(self.extra)))
        self.alter(
            {"listener.name.extra.max.connections": None, "listener.name.extra.max.connection.creation.rate": "10"}
        )
        # Connections over the rate wait, and none is closed.
        self.assertTrue(all(map(self.is_served, [self.connect(self.extra) for _ in range(25)])))
        delays = "martlet_connection_accept_throttle_milliseconds_total"
        self.assertGreater(self.metric(delays + '{listener="EXTRA"}'), 0)
        self.assertEqual(self.metric(delays + '{listener="PLAINTEXT"}'), 0)

    def test_status_reports_a_listener_whose_connections_keep_waiting_for_the_creation_rate(self):
        self.alter({**self.listener("PLAINTEXT"), "listener.name.extra.max.connection.creation.rate": "1"})
        self.eventually(lambda: self.is_served(self.connect(self.extra)))
        for _ in range(14):
            self.assertTrue(self.is_served(self.connect(self.extra)))
        done = run("status", "--bootstrap-server", self.cluster.bootstrap, check=False)
        self.assertIn("max.connection.creation.rate", done.stdout)
        self.assertNotEqual(done.returncode, 0)


class InterNodeCredentials(unittest.TestCase):
    def test_a_restarted_node_rejoins_with_controller_credentials_that_only_the_dynamic_configs_have(self):
        with LoginCluster(3) as cluster:
            cluster.start(60)
            path = os.path.join(cluster.directory, "admin.properties")
            with open(path, "w") as file:
                file.write(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={plain(*NODE)}\n")
            # Add the new user everywhere, switch to it, and then remove the old user.
            both = (f'user_{NODE[0]}="{NODE[1]}"', 'user_next="new"')
            for jaas in (plain(*NODE, *both), plain("next", "new", *both), plain("next", "new", both[1])):
                for number in cluster.nodes:
                    run(
                        "configs",
                        "--bootstrap-server",
                        cluster.bootstrap,
                        "--command-config",
                        path,
                        "--alter",
                        "--entity-type",
                        "brokers",
                        "--entity-name",
                        str(number),
                        "--add-config",
                        f"listener.name.controller.plain.sasl.jaas.config=[{jaas}]",
                    )
            cluster.nodes[3].kill()
            cluster.nodes[3].start()
            cluster.nodes[3].wait_ready(60)


class RequestQuotas(NodeCase):
    def set_quota(self, *arguments):
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "clients",
            "--entity-name",
            "raw",
            *arguments,
        )

    def fetch(self, replica):
        return self.connection.call("Fetch", 12, ReplicaId=replica, MaxWaitMs=0, SessionEpoch=-1, Topics=[])

    def metadata(self):
        return self.connection.call("Metadata", 12, Topics=[])

    def test_a_client_over_its_quota_is_throttled_and_muted_except_for_follower_fetches(self):
        self.cluster.create_topic("t")
        self.set_quota("--add-config", "request_percentage=0.00001")
        self.eventually(lambda: self.metadata()["ThrottleTimeMs"] > 0)
        self.assertEqual(self.fetch(replica=2)["ThrottleTimeMs"], 0)
        sent = time.monotonic()
        throttle = self.produce()["ThrottleTimeMs"]
        self.assertTrue(0 < throttle <= 1000, throttle)
        forwarded = self.connection.call("ListPartitionReassignments", 0, TimeoutMs=30_000, Topics=None)
        # The broker did not start the request until the throttle time had passed.
        self.assertGreater(time.monotonic() - sent, throttle / 1000 * 0.5)
        self.assertGreater(forwarded["ThrottleTimeMs"], 0)
        self.assertGreater(self.fetch(replica=-1)["ThrottleTimeMs"], 0)
        for name in ("used_microseconds", "throttle_milliseconds"):
            self.assertGreater(self.metric(f'martlet_request_quota_{name}_total{{user="",client_id="raw"}}'), 0)
        self.assertGreater(self.metric("martlet_request_quota_exempt_microseconds_total"), 0)
        self.set_quota("--delete-config", "request_percentage")
        self.eventually(lambda: self.metadata()["ThrottleTimeMs"] == 0)
