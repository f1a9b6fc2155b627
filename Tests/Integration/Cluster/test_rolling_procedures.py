"""Runs the rolling procedures of the guides under load, with preferred elections, tiered storage and a backup.

MARTLET_PREVIOUS_BINARY is the other build of the upgrade test. If it is unset, both builds are the same binary.
"""

import json
import os
import pathlib
import types

from support.checker import Load, check
from support.cluster import BINARY, run
from support.security.certificates import Certificates
from support.security.logins import NODE, PASSWORDS, LoginCluster
from support.storage.backups import BackupTestCase
from support.storage.tiering import tiering_settings

LIMIT = 120
MECHANISM = "SCRAM-SHA-256"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": f"User:{NODE[0]};User:ann",
}


class RollingProcedures(BackupTestCase):
    def begin(self, is_tiered=True, mechanism=MECHANISM):
        self.bucket = os.path.join(self.scratch, "bucket")
        os.mkdir(self.bucket)
        self.tiering = {**tiering_settings(3), "remote.log.storage.url": f"file://{self.bucket}"}
        self.tiering |= {"remote.log.manager.task.interval.ms": 1000, "log.retention.check.interval.ms": 5000}
        self.cluster = LoginCluster(3, mechanism=mechanism, **AUTHORIZER, **(self.tiering if is_tiered else {}))
        self.addCleanup(self.cluster.stop)
        self.cluster.start(LIMIT)
        self.loads, self.backup, self.is_tiered = [], None, False
        self.servers, self.client_file = self.cluster.bootstrap, self.cluster.properties()
        self.client = {"security.protocol": "sasl_plaintext", "sasl.mechanism": "PLAIN", "sasl.username": "ann"}
        self.client["sasl.password"] = PASSWORDS["ann"]
        assignment = "--replica-assignment", "1:2:3,2:3:1,3:1:2"
        self.admin("topics", "--create", "--topic", "t", *assignment, "--config", "min.insync.replicas=2")
        if is_tiered:
            self.tier_topic()
        self.start_clients()

    def admin(self, name, *arguments, check=True):
        connection = "--bootstrap-server", self.servers, "--command-config", self.client_file
        return run(name, *connection, *arguments, timeout=2 * LIMIT, check=check)

    def tier_topic(self):
        self.admin("configs", "--alter", "--topic", "t", "--add-config", "remote.storage.enable=true,segment.ms=2000")
        self.is_tiered = True

    def start_clients(self):
        """Starts a producer and a backup with the current client settings, and stops their predecessors."""
        if self.loads:
            self.loads[-1].stop()
            self.backup.terminate()
            self.backup.wait(LIMIT)
        self.loads.append(Load(self.servers, "t", 3, f"load-{len(self.loads)}", rate=15, **self.client).start())
        self.addCleanup(self.loads[-1].abandon)
        servers = types.SimpleNamespace(bootstrap=self.servers)
        self.backup = self.start_backup(servers, "--command-config", self.client_file, interval_ms=1000)

    def uploaded(self, partition):
        return len(list(pathlib.Path(self.bucket).glob(f"t-*/{partition}/*.log")))

    def check_progress(self):
        """Checks that every partition accepts writes and uploads segments, and that the backup continues."""
        before = [self.uploaded(partition) for partition in range(3)]
        self.loads[-1].wait_each_partition(LIMIT)
        earlier = self.listing()["newest"]
        self.until("a restore point", lambda: self.listing()["newest"] > earlier)
        if self.is_tiered:
            self.until("an upload of each partition", lambda: all(self.uploaded(p) > before[p] for p in range(3)))

    def roll(self, settings):
        """Restarts each node as the upgrade guide describes. `settings` returns the new settings of a node."""
        for number, node in self.cluster.nodes.items():
            self.admin("safe-to-stop", "--node", str(number), "--wait", str(LIMIT))
            self.assertEqual(node.terminate(LIMIT), 0)
            node.write_config(**settings(node))
            node.start()
            node.wait_ready(LIMIT)
            self.admin("safe-to-stop", "--wait", str(LIMIT))
            self.admin(
                "leader-election", "--election-type", "preferred", "--topic", "t", "--partition", f"{number - 1}"
            )
            self.check_progress()

    def finish(self):
        self.loads[-1].stop()
        self.assertEqual([failure for load in self.loads for failure in load.failed], [])
        check(self.servers, self.loads, **self.client)
        self.next_point()
        self.assertIsNone(self.backup.poll())
        self.tool("backup", "verify", "--from", self.url)

    def test_tiered_storage_is_enabled_in_a_rolling_restart(self):
        self.begin(is_tiered=False)
        self.roll(lambda _: self.tiering)
        self.tier_topic()
        self.check_progress()
        self.finish()

    def test_the_nodes_are_rolled_back_and_upgraded_again(self):
        self.begin()
        for binary in os.environ.get("MARTLET_PREVIOUS_BINARY", BINARY), BINARY:
            for node in self.cluster.nodes.values():
                node.binary = binary
            self.roll(lambda _: {})
        self.finish()

    def test_a_voter_leaves_the_quorum_and_joins_it_again(self):
        self.begin()
        upgrade = "features", "upgrade", "--feature", "kraft.version=1"
        self.until("the dynamic quorum", lambda: self.admin(*upgrade, check=False).returncode == 0)

        def voters():
            status = self.admin("metadata-quorum", "describe", "--status").stdout
            (line,) = (line for line in status.splitlines() if line.startswith("CurrentVoters:"))
            return {voter["id"]: voter["directoryId"] for voter in json.loads(line.partition(":")[2])}

        remove = "remove-controller", "--controller-id", "3", "--controller-directory-id", voters()[3]
        self.admin("metadata-quorum", *remove)
        self.until("two voters", lambda: sorted(voters()) == [1, 2])
        self.check_progress()
        # The command reads the node's settings and the client's settings from one file.
        settings = pathlib.Path(self.scratch, "voter.properties")
        files = self.cluster.nodes[3].config, self.client_file
        settings.write_text("\n".join(pathlib.Path(name).read_text() for name in files))
        connection = "--bootstrap-server", self.servers, "--command-config", str(settings)
        run("metadata-quorum", *connection, "add-controller", timeout=LIMIT)
        self.until("three voters", lambda: sorted(voters()) == [1, 2, 3])
        self.roll(lambda _: {})
        self.finish()

    def test_the_nodes_change_to_a_second_scram_user(self):
        self.begin()
        self.roll(lambda _: {"super.users": AUTHORIZER["super.users"] + ";User:node-b"})
        users = "configs", "--alter", "--entity-type", "users", "--entity-name"
        self.admin(*users, "node-b", "--add-config", f"{MECHANISM}=[password=new-secret]")
        former, new = 'username="{}" password="{}"'.format(*NODE), 'username="node-b" password="new-secret"'
        self.roll(
            lambda node: {
                key: value.replace(former, new) for key, value in node.properties.items() if key.endswith("jaas.config")
            }
        )
        self.admin(*users, NODE[0], "--delete-config", MECHANISM)
        self.roll(lambda _: {})
        self.finish()

    def test_the_nodes_change_to_a_second_plain_user(self):
        self.begin(mechanism="PLAIN")

        def replace_in_logins(former, new):
            return lambda node: {
                key: value.replace(former, new) for key, value in node.properties.items() if key.endswith("jaas.config")
            }

        first_user = ' user_{}="{}"'.format(*NODE)
        add_second_user = replace_in_logins(first_user, first_user + ' user_nodeb="new-secret"')
        self.roll(lambda node: {**add_second_user(node), "super.users": AUTHORIZER["super.users"] + ";User:nodeb"})
        self.roll(
            replace_in_logins('username="{}" password="{}"'.format(*NODE), 'username="nodeb" password="new-secret"')
        )
        self.roll(replace_in_logins(first_user, ""))
        self.finish()

    def test_the_brokers_change_from_a_plaintext_listener_to_a_tls_listener_and_renew_their_certificates(self):
        self.begin()
        certificates = Certificates(os.path.join(self.scratch, "certificates"))

        def address(node):
            return f"127.0.0.1:{node.port + 50}"

        def add_listener(node):
            certificates.make(f"node-{node.number}")
            prefix = "listener.name.sasl."
            logins = {key: value for key, value in node.properties.items() if key.startswith(prefix)}
            return {
                "listeners": f"{node.properties['listeners']},SECURE://{address(node)}",
                "listener.security.protocol.map": "SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,SECURE:SASL_SSL",
                **{key.replace(prefix, "listener.name.secure."): value for key, value in logins.items()},
                **certificates.node(f"node-{node.number}"),
            }

        self.roll(add_listener)
        self.servers = ",".join(map(address, self.cluster.nodes.values()))
        self.client |= {"security.protocol": "sasl_ssl", "ssl.ca.location": certificates.authority}
        text = pathlib.Path(self.client_file).read_text().replace("SASL_PLAINTEXT", "SASL_SSL")
        self.client_file = os.path.join(self.scratch, "secure.properties")
        trust = f"ssl.truststore.type=PEM\nssl.truststore.location={certificates.authority}\n"
        pathlib.Path(self.client_file).write_text(text + trust)
        self.start_clients()
        self.roll(lambda _: {"inter.broker.listener.name": "SECURE"})
        for node in self.cluster.nodes.values():
            certificates.make(f"node-{node.number}")
            self.until("the reload", lambda node=node: "certificatesReloaded" in node.tail(1_000))
            self.check_progress()
        self.roll(lambda node: {"listeners": node.properties["listeners"].split(",", 1)[1]})
        self.finish()
