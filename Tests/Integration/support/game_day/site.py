"""The cluster of one round: its listeners, its identity provider, and the limits on its network and its processors."""

import contextlib
import functools
import http.server
import os
import subprocess
import threading
import time

from support.cluster import Cluster, NodeFailed, run
from support.game_day.clients import PARTITIONS, TOPIC
from support.security.certificates import Certificates
from support.security.identity_provider import ALLOWED
from support.security.logins import PACKAGE, TokenIssuer, plain
from support.tcp_proxy import LatencyProxy

PROTOCOLS = {"plaintext": "PLAINTEXT", "tls": "SSL", "password": "SASL_PLAINTEXT", "oauth": "SASL_PLAINTEXT"}
# The offsets of the listeners' ports from the port of the inter-broker listener. A proxy listens 5 ports further.
PORT_OFFSETS = {"CLIENTS": 10, "ADMIN": 20}
ONE_WAY_DELAY = 0.2
TIMEOUT = 120
# A node that a fault keeps from becoming ready must not stop the round.
RESTART_TIMEOUT = 10


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class CPULimit:
    """A control group that allows its processes a tenth of a core. Creating the group needs root."""

    def __init__(self, name):
        is_version_1 = os.path.isdir("/sys/fs/cgroup/cpu")
        self.directory = os.path.join("/sys/fs/cgroup", "cpu" if is_version_1 else "", name)
        os.makedirs(self.directory, exist_ok=True)
        self.members = os.path.join(self.directory, "cgroup.procs")
        control, value = ("cpu.cfs_quota_us", "10000") if is_version_1 else ("cpu.max", "10000 100000")
        with open(os.path.join(self.directory, control), "w") as file:
            file.write(value)
        # The words that run a command in this group.
        self.prefix = ["sh", "-c", f'echo 0 > {self.members} && exec "$@"', "sh"]

    def remove(self):
        """Removes the group as soon as its processes have ended."""
        deadline = time.monotonic() + TIMEOUT
        while os.path.exists(self.directory) and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                os.rmdir(self.directory)
            time.sleep(0.1)


class Site:
    """A cluster whose clients use the listener CLIENTS. The operator uses that listener or the listener ADMIN."""

    def __init__(self, plan, port_base, stack):
        self.plan, self.stack = plan, stack
        # True if the fault has destroyed the only replica of acknowledged records.
        self.has_lost_records = False
        self.has_restarted = False
        # True if the fault has changed a setting of only some of the nodes.
        self.has_differing_settings = False
        names = ["tool", *range(1, plan.nodes + 1)] if plan.is_starved else []
        self.limits = {name: CPULimit(f"martlet-game-day-{port_base}-{name}") for name in names}
        for limit in self.limits.values():
            stack.callback(limit.remove)
        replicas = {"replication_factor": plan.nodes, "min_isr": min(plan.nodes, 2)}
        self.cluster = Cluster(
            plan.nodes,
            port_base,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            group_initial_rebalance_delay_ms=0,
            auto_create_topics_enable="false",
            num_event_loops=1,
            **{f"transaction_state_log_{name}": value for name, value in replicas.items()},
            **{f"share_coordinator_state_topic_{name}": value for name, value in replicas.items()},
        )
        stack.callback(self.cluster.stop)
        self.nodes = list(self.cluster.nodes.values())
        self.operator_listener = "CLIENTS" if plan.shares_listener else "ADMIN"
        self.proxied = {self.operator_listener} if plan.is_distant or plan.shares_listener else set()
        self.proxies, self.variables = {}, {node.number: {} for node in self.nodes}
        for node in self.nodes:
            self.configure_listeners(node)
        self.client_settings = {"bootstrap.servers": self.bootstrap("CLIENTS")}
        # The settings of a client that has made the typical mistake, and the options of the tools on CLIENTS.
        self.mistake, self.tool_options = {"security.protocol": "ssl"}, []
        if plan.security != "plaintext":
            getattr(self, f"configure_{plan.security}")()

    def bound_port(self, node, listener):
        return node.port + PORT_OFFSETS[listener]

    def advertised_port(self, node, listener):
        return self.bound_port(node, listener) + (5 if listener in self.proxied else 0)

    def bootstrap(self, listener):
        return ",".join(f"127.0.0.1:{self.advertised_port(node, listener)}" for node in self.nodes)

    def configure_listeners(self, node):
        def addresses(port):
            return "".join(f",{name}://127.0.0.1:{port(node, name)}" for name in PORT_OFFSETS)

        node.write_config(
            listeners=node.properties["listeners"] + addresses(self.bound_port),
            advertised_listeners=f"PLAINTEXT://127.0.0.1:{node.port}" + addresses(self.advertised_port),
            listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ADMIN:PLAINTEXT,"
            f"CLIENTS:{PROTOCOLS[self.plan.security]}",
        )
        for name in self.proxied:
            targets = {self.advertised_port(node, name): self.bound_port(node, name)}
            self.proxies[node.number] = LatencyProxy(targets, ONE_WAY_DELAY if self.plan.is_distant else 0)

    def configure_clients_listener(self, nodes, settings):
        for node in nodes:
            node.write_config(**{f"listener.name.clients.{name}": value for name, value in settings.items()})

    def configure_tls(self):
        self.certificates = Certificates(os.path.join(self.cluster.directory, "certificates"))
        self.other_authority = Certificates(os.path.join(self.cluster.directory, "other-authority"))
        for name in "node", "client":
            self.certificates.make(name)
        self.configure_clients_listener(self.nodes, {**self.certificates.node("node"), "ssl.client.auth": "required"})
        self.client_settings |= self.certificates.librdkafka("client")
        self.mistake = {"ssl.ca.location": self.other_authority.authority}
        self.tool_options = ["--command-config", self.certificates.properties("client")]

    def set_password(self, nodes, password):
        jaas = plain("app", password, f'user_app="{password}"')
        self.configure_clients_listener(nodes, {"sasl.enabled.mechanisms": "PLAIN", "plain.sasl.jaas.config": jaas})

    def configure_password(self):
        self.set_password(self.nodes, "secret")
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        self.client_settings |= {**login, "sasl.username": "app", "sasl.password": "secret"}
        self.mistake = {"sasl.password": "wrong"}
        path = os.path.join(self.cluster.directory, "operator.properties")
        with open(path, "w") as file:
            settings = {**login, "sasl.jaas.config": plain("app", "secret")}
            file.writelines(f"{name}={value}\n" for name, value in settings.items())
        self.tool_options = ["--command-config", path]

    def configure_oauth(self):
        self.issuer = TokenIssuer(self.cluster.directory)
        handler = functools.partial(QuietFiles, directory=self.cluster.directory)
        provider = http.server.ThreadingHTTPServer(("127.0.0.1", self.cluster.port_base + 50), handler)
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{provider.server_port}/{os.path.basename(self.issuer.keys)}"
        settings = {
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "oauthbearer.sasl.jaas.config": f"{PACKAGE}.oauthbearer.OAuthBearerLoginModule required;",
        }
        self.configure_clients_listener(self.nodes, settings)
        for node in self.nodes:
            self.variables[node.number]["KAFKA_OPTS"] = ALLOWED + url
            node.write_config(
                sasl_oauthbearer_jwks_endpoint_url=url,
                sasl_oauthbearer_expected_issuer="https://id.example",
                sasl_oauthbearer_expected_audience="kafka",
            )

        def login_with(token):
            return {"oauth_cb": lambda _: (token, time.time() + 3_000)}

        self.client_settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
        self.client_settings |= login_with(self.issuer.token("app", life=3_600))
        self.mistake = login_with(self.issuer.token("app", life=-3_600))

    def launch(self, node):
        limit = self.limits[node.number].prefix if self.limits else []
        node.prefix = [*limit, "env", *(f"{name}={value}" for name, value in self.variables[node.number].items())]
        node.start()

    def start(self):
        self.cluster.format()
        for node in self.nodes:
            self.launch(node)
        for node in self.nodes:
            node.wait_ready(TIMEOUT)
        self.cluster.create_topic(TOPIC, len(PARTITIONS))

    def restart(self, nodes, while_stopped=lambda node: None):
        """Stops the nodes and starts them again. A node that rejects its new configuration stays down."""
        self.has_restarted = True
        for node in nodes:
            node.kill() if len(nodes) > 1 else node.terminate(TIMEOUT)
        for node in nodes:
            while_stopped(node)
            self.launch(node)
        for node in nodes:
            with contextlib.suppress(NodeFailed):
                node.wait_ready(RESTART_TIMEOUT)

    def alter_config(self, entity, setting):
        """Sets a dynamic config. Returns false if the cluster rejects the value."""
        arguments = ["--bootstrap-server", self.cluster.bootstrap, "--alter", *entity, "--add-config", setting]
        return run("configs", *arguments, check=False).returncode == 0

    def elect_preferred_leaders(self):
        """Tries to return each partition to its preferred leader. The fault can make the election fail."""
        election = "--election-type", "preferred", "--all-topic-partitions"
        with contextlib.suppress(subprocess.TimeoutExpired):
            run("leader-election", "--bootstrap-server", self.cluster.bootstrap, *election, check=False, timeout=20)

    def status(self):
        return self.operate("status")

    def operate(self, *words):
        """Runs a tool with `--json` as the operator, and returns its completed process."""
        options = self.tool_options if self.plan.shares_listener else []
        command = [self.nodes[0].binary, *words, "--json", "--bootstrap-server", self.bootstrap(self.operator_listener)]
        first, *rest = [*(self.limits["tool"].prefix if self.limits else []), *command, *options]
        return run(*rest, binary=first, check=False, timeout=TIMEOUT)
