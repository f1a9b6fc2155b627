"""Clusters in which each node runs either Kafka or Martlet, on the same configuration file and log directories."""

import os
import re
import subprocess
import time
import unittest

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

import distribution
from support.cluster import Cluster, Node, NodeFailed, run
from support.security.certificates import Certificates
from support.security.logins import scram
from support.storage.set_aside import GUARD

KAFKA, MARTLET = "Kafka", "Martlet"
# The limit of every wait, in seconds. A JVM can take a minute to start on a busy machine.
TIMEOUT = 240
# These settings keep Kafka small. Timeouts keep the defaults of each implementation, as in a real migration.
SETTINGS = {
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    "log.index.size.max.bytes": 1 << 16,
    "num.network.threads": 1,
    "num.io.threads": 2,
    "background.threads": 2,
    "group.coordinator.threads": 1,
    "auto.create.topics.enable": "false",
    # Frequent snapshots make each implementation load the snapshots of the other.
    "metadata.log.max.record.bytes.between.snapshots": 4096,
}
LOADING_ERROR = re.compile(
    r"Encountered .* fault|Failed to load metadata|Error loading transactions|Replaying record .* failed"
    r"|Unknown (record|message) type|Error loading offsets|Found a corrupted|Failed to load producer snapshot"
)


def other(implementation):
    return MARTLET if implementation == KAFKA else KAFKA


def progress(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def wait_until(what, condition, timeout=TIMEOUT):
    """Polls `condition` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"Timed out after {timeout} s while waiting for {what}.")
        time.sleep(0.5)
    return result


def write_properties(path, settings):
    with open(path, "w") as file:
        file.writelines(f"{key}={value}\n" for key, value in settings.items())
    return path


class MixedNode(Node):
    """A node whose `implementation` can change while it is stopped. Both implementations append to one server log."""

    def __init__(self, cluster, number, properties):
        super().__init__(cluster, number, properties)
        self.implementation = KAFKA
        self.log_start = 0
        # If this is true, `storage replay-journal` runs before Kafka starts on a guarded log directory.
        self.replays_journal = True
        # If this list is not empty, it replaces the options that make Kafka's JVM small and quick to start.
        self.jvm_options = []
        self.new_archive = os.path.join(self.directory, "classes.jsa")

    def __str__(self):
        return f"node {self.number} ({self.implementation})"

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    @property
    def log_dirs(self):
        return self.properties["log.dirs"].split(",")

    def start(self):
        self.log_start = os.path.getsize(self.log) if os.path.exists(self.log) else 0
        if self.implementation == MARTLET:
            return super().start()
        assert not self.is_running, "the node is already running"
        if self.replays_journal and any(os.path.exists(os.path.join(path, GUARD)) for path in self.log_dirs):
            run("storage", "replay-journal", "-c", self.config, timeout=TIMEOUT)
        with open(self.log, "ab") as output:
            self.process = subprocess.Popen(
                [*self.prefix, *self.kafka_command(), self.config], stdout=output, stderr=output, start_new_session=True
            )

    def kafka_command(self):
        if self.jvm_options:
            java, *arguments = distribution.java("kafka.Kafka", default_flags=True)
            return [java, *self.jvm_options, *arguments]
        writes_archive = self.number == 1 and not os.path.exists(distribution.class_archive())
        return distribution.java("kafka.Kafka", archive_to=self.new_archive if writes_archive else None)

    def log_since_start(self):
        with open(self.log, "rb") as file:
            file.seek(self.log_start)
            return file.read().decode(errors="replace")

    def is_ready(self):
        if self.implementation == MARTLET:
            return super().is_ready()
        if not self.is_running:
            raise NodeFailed(f"{self} exited {self.process.returncode}\n{self.tail()}")
        return "Kafka Server started" in self.log_since_start()

    def wait_ready(self, timeout=TIMEOUT):
        wait_until(f"{self} to start", self.is_ready, timeout)

    def wait_for_write_back(self, timeout=TIMEOUT):
        # Kafka writes each batch to its segment file before it acknowledges the batch.
        if self.implementation == MARTLET:
            super().wait_for_write_back(timeout)

    def terminate(self, timeout=TIMEOUT):
        status = super().terminate(timeout)
        # A JVM that has handled SIGTERM exits with 128 + 15.
        assert status == (0 if self.implementation == MARTLET else 143), f"{self} exited {status}\n{self.tail()}"
        if os.path.exists(self.new_archive):
            subprocess.run(["mv", "-f", self.new_archive, distribution.class_archive()], check=True)
        return status

    def restart_as(self, implementation):
        """Starts the stopped node with `implementation`, and waits until it is ready."""
        self.implementation = implementation
        self.start()
        self.wait_ready()


class MixedCluster(Cluster):
    """Brokers 1 to `brokers`. They are also the controllers, unless `controllers` adds dedicated ones after them."""

    base_settings = SETTINGS
    node_class = MixedNode

    def __init__(self, brokers=3, controllers=0, dynamic_quorum=False, directories=1, **properties):
        replicas = min(brokers, 3)
        super().__init__(
            brokers + controllers,
            **{
                **self.base_settings,
                "default.replication.factor": replicas,
                "min.insync.replicas": min(replicas, 2),
                "offsets.topic.replication.factor": replicas,
                "transaction.state.log.replication.factor": replicas,
                "transaction.state.log.min.isr": min(replicas, 2),
                "share.coordinator.state.topic.min.isr": min(replicas, 2),
                "share.coordinator.state.topic.replication.factor": replicas,
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
                **properties,
            },
        )
        self.size = brokers
        self.dynamic_quorum = dynamic_quorum
        self.nodes = {number: self.node_class(self, number, node.properties) for number, node in self.nodes.items()}
        self.brokers = list(self.nodes.values())[:brokers]
        self.controllers = list(self.nodes.values())[brokers:] or self.brokers
        for node in self.nodes.values():
            self.configure(node, directories)
        self.format_arguments = []
        # The settings of librdkafka clients, and the properties file of Java clients and of both sets of tools.
        self.client = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        self.client_properties = write_properties(os.path.join(self.directory, "client.properties"), {})

    def configure(self, node, directories):
        roles = {"broker": node in self.brokers, "controller": node in self.controllers}
        listeners = node.properties["listeners"].split(",")
        own_listeners = ",".join(listener for listener, has_role in zip(listeners, roles.values()) if has_role)
        del node.properties["controller.quorum.voters"]
        if self.dynamic_quorum:
            quorum = {"controller.quorum.bootstrap.servers": ",".join(map(self.controller_address, self.controllers))}
        else:
            quorum = {
                "controller.quorum.voters": ",".join(
                    f"{voter.number}@{self.controller_address(voter)}" for voter in self.controllers
                )
            }
        paths = [os.path.join(node.directory, f"data-{n}") for n in range(directories if roles["broker"] else 1)]
        node.write_config(
            **quorum,
            **{
                "process.roles": ",".join(role for role in roles if roles[role]),
                "listeners": own_listeners,
                "advertised.listeners": own_listeners,
                "log.dirs": ",".join(paths),
            },
        )

    def controller_address(self, node):
        return f"{self.host(node.number)}:{self.controller_port(node.number)}"

    @property
    def bootstrap(self):
        return ",".join(f"{self.host(node.number)}:{node.port}" for node in self.brokers)

    def format(self):
        """Formats each node with the storage tool of its implementation."""
        voters = ",".join(
            f"{node.number}@{self.controller_address(node)}:{run('storage', 'random-uuid').stdout.strip()}"
            for node in self.controllers
        )
        for node in self.nodes.values():
            quorum = ["--initial-controllers", voters] if node in self.controllers else ["--no-initial-controllers"]
            (distribution.tool if node.implementation == KAFKA else run)(
                "storage",
                "format",
                f"--cluster-id={self.cluster_id}",
                "--config",
                node.config,
                *(quorum if self.dynamic_quorum else []),
                *self.format_arguments,
            )

    def start(self, *implementations):
        """Formats and starts all nodes. Pass one implementation for all nodes, or one for each node."""
        for index, node in enumerate(self.nodes.values()):
            node.implementation = implementations[index % len(implementations)]
        return super().start(TIMEOUT)

    def tool(self, name, *arguments, implementation=MARTLET, check=True):
        """Runs a tool of `implementation` against this cluster, and returns its completed process."""
        connection = ["--bootstrap-server", self.bootstrap, "--command-config", self.client_properties]
        # These tools take their connection flags after the subcommand.
        arguments = [*arguments, *connection] if name in ("cluster", "migrate") else [*connection, *arguments]
        if implementation == KAFKA:
            return distribution.tool(name, *arguments, check=check)
        return run(name, *arguments, check=check, timeout=TIMEOUT)

    def create_topic(self, name, partitions=1, **configs):
        options = [f"--config={key.replace('_', '.')}={value}" for key, value in configs.items()]
        self.tool("topics", "--create", "--topic", name, "--partitions", str(partitions), *options)
        wait_until(
            f"the leaders of {name}",
            lambda: sum(topic == name and partition.leader > 0 for topic, partition in self.partitions()) == partitions,
        )

    def partitions(self, broker=None):
        """Returns (topic name, metadata) for all partitions, or nothing if `broker` (default: any) does not respond."""
        address = f"{self.host(broker.number)}:{broker.port}" if broker else self.bootstrap
        admin = AdminClient({**self.client, "bootstrap.servers": address})
        try:
            topics = admin.list_topics(timeout=10).topics
        except KafkaException:
            return []
        return [(name, partition) for name, topic in topics.items() for partition in topic.partitions.values()]

    def active_controller(self):
        """Waits for a running quorum leader, and returns that node."""

        def leader():
            status = self.tool("metadata-quorum", "describe", "--status", check=False).stdout
            match = re.search(r"LeaderId:\s+(\d+)", status)
            return match and self.nodes[int(match[1])].is_running and self.nodes[int(match[1])]

        return wait_until("an active controller", leader)

    def wait_in_sync(self):
        """Waits until every replica is in sync and every preferred replica leads, so that every broker has work."""

        def is_in_sync():
            partitions = [partition for _, partition in self.partitions()]
            if not partitions or any(set(p.isrs) != set(p.replicas) for p in partitions):
                return False
            if all(p.leader == p.replicas[0] for p in partitions):
                return True
            self.tool("leader-election", "--election-type", "preferred", "--all-topic-partitions", check=False)
            return False

        wait_until("full ISRs and preferred leaders", is_in_sync)
        wait_until("all voters to catch up", self.voters_have_caught_up)

    def assert_kafka_read_all_records(self, ignoring=None):
        """Kafka keeps running after some errors in loading metadata or coordinator state, and only logs them.

        Lines that contain the text `ignoring` are expected.
        """
        for node in self.nodes.values():
            with open(node.log, errors="replace") as log:
                errors = [line for line in log if LOADING_ERROR.search(line) and not (ignoring and ignoring in line)]
            assert not errors, f"Kafka logged on node {node.number}:\n{''.join(errors[:5])}"

    def voters_have_caught_up(self):
        table = self.tool("metadata-quorum", "describe", "--replication", check=False).stdout
        rows = [line.split() for line in table.splitlines()[1:]]
        return sum(row[3] == "0" and row[-1] in ("Leader", "Follower") for row in rows) == len(self.controllers)


class DefaultSettingsCluster(MixedCluster):
    """A cluster for benchmarks, whose nodes run one implementation with its default threads, buffers and timeouts."""

    base_settings = {}

    def __init__(self, implementation, brokers=3, **properties):
        super().__init__(brokers, **properties)
        self.implementation = implementation

    def start(self):
        return super().start(self.implementation)

    def controller(self):
        return self.active_controller().number


class SecureCluster(MixedCluster):
    """A cluster with SCRAM over TLS for brokers and clients, mutual TLS for controllers, JKS stores and ACLs.

    librdkafka clients authenticate as a user who needs ACLs. Nodes, tools and Java clients are a super user.
    """

    def __init__(self, **options):
        super().__init__(**options)
        certificates = Certificates(os.path.join(self.directory, "certificates"))
        certificates.make("node")
        keys, trusted = (self.convert_to_jks(store) for store in certificates.stores("node"))
        trust = {"ssl.truststore.location": trusted, "ssl.truststore.password": "secret"}
        login = scram("node", "node-secret")
        for node in self.nodes.values():
            listeners = node.properties["listeners"].replace("PLAINTEXT://", "SASL://")
            node.write_config(
                **trust,
                **{
                    "listeners": listeners,
                    "advertised.listeners": listeners,
                    "inter.broker.listener.name": "SASL",
                    "listener.security.protocol.map": "SASL:SASL_SSL,CONTROLLER:SSL",
                    "ssl.keystore.location": keys,
                    "ssl.keystore.password": "secret",
                    "listener.name.controller.ssl.client.auth": "required",
                    "ssl.principal.mapping.rules": "RULE:^CN=([^,]+),.*$/$1/,DEFAULT",
                    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
                    "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
                    "listener.name.sasl.scram-sha-512.sasl.jaas.config": login,
                    "super.users": "User:node",
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                },
            )
        for user in "node", "ann":
            self.format_arguments += ["--add-scram", f"SCRAM-SHA-512=[name={user},password={user}-secret]"]
        sasl = {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512"}
        self.client |= {
            **sasl,
            "ssl.ca.location": certificates.authority,
            "sasl.username": "ann",
            "sasl.password": "ann-secret",
        }
        write_properties(self.client_properties, {**sasl, **trust, "sasl.jaas.config": login})

    @staticmethod
    def convert_to_jks(store):
        """Returns the path of a copy of a PKCS12 store in Kafka's default format."""
        subprocess.run(
            [
                "keytool",
                "-importkeystore",
                "-srckeystore",
                store,
                "-srcstorepass",
                "secret",
                "-deststoretype",
                "JKS",
                "-destkeystore",
                f"{store}.jks",
                "-deststorepass",
                "secret",
            ],
            check=True,
            capture_output=True,
            timeout=120,
        )
        return f"{store}.jks"

    def start(self, *implementations):
        super().start(*implementations)
        self.tool(
            "acls",
            "--add",
            "--allow-principal",
            "User:ann",
            "--operation",
            "Read",
            "--operation",
            "Write",
            "--topic",
            "*",
        )
        self.tool(
            "acls",
            "--add",
            "--allow-principal",
            "User:ann",
            "--operation",
            "All",
            "--group",
            "*",
            "--transactional-id",
            "*",
        )
        return self


class InteropTest(unittest.TestCase):
    """A base class for tests that own clusters and JVMs. MARTLET_TEST_KEEP=1 keeps their files and logs."""

    maxDiff = None

    def own(self, cluster):
        """Stops `cluster` when the test ends, and returns it."""
        self.addCleanup(cluster.stop)
        if cluster.keep:
            progress(f"The cluster's files are in {cluster.directory}.")
        return cluster

    def spawn(self, command, log):
        """Starts a process that appends its output to the file `log`, and kills it when the test ends."""
        with open(log, "ab") as output:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process
