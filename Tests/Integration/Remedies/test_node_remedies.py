"""Follows the remedies for brokers, controllers and replicas."""

import asyncio
import base64
import json
import os
import pathlib
import shutil
import uuid
from unittest import mock

from confluent_kafka import Producer

from support.clients.raw_client import RawClient
from support.cluster import Cluster, Node, run
from support.explain_scenarios import SMALL
from support.quorum import Quorum
from support.remedies import RECORDS, TIMEOUT, RemedyCase, ends, poll, preloaded
from support.security.certificates import encrypt
from support.security.logins import PASSWORDS, LoginCluster
from support.storage.set_aside import entries
from support.tcp_proxy import StallingProxy


def configure(cluster, **settings):
    for node in cluster.nodes.values():
        node.write_config(**{**SMALL, **settings})
    return cluster


class Replicated(RemedyCase):
    """Three brokers, and three dedicated controllers in a dynamic quorum."""

    @classmethod
    def make_cluster(cls):
        cluster = configure(Quorum(brokers=3), replica_fetch_max_bytes=10_000)
        variables = preloaded(cluster, "slow_calls", MARTLET_SLOW_CALLS=cluster.directory)
        for number in 3, *cluster.first:
            own = {**variables, "MARTLET_SLOW_CALLS": cluster.nodes[number].directory}
            cluster.nodes[number].prefix = ["env", *map("=".join, own.items())]
        return cluster

    def inject(self, number, fault, value):
        """Starts a fault of slow_calls.c in a node, and returns the function that ends the fault."""
        file = pathlib.Path(self.nodes[number].directory, fault)
        file.write_text(str(value))
        return file.unlink

    def add_broker(self, number, node_id):
        """Starts a further broker, which the cluster forgets when the test ends."""
        listeners = f"PLAINTEXT://127.0.0.1:{self.cluster.port(number)}"
        own = {**self.cluster.common(number), "listeners": listeners, "node.id": node_id}
        node = Node(self.cluster, number, {**self.nodes[1].properties, **own})
        run("storage", "format", "-t", self.cluster.cluster_id, "-c", node.config)
        node.start()
        self.addCleanup(node.kill)
        return node

    def follower_controller(self):
        return min(set(self.cluster.first) - {self.cluster.leader()})


class Brokers(Replicated):
    @ends("fenced-broker", "under-replicated", "leaderless", "below-min-isr", "writes-failing")
    def test_starting_a_killed_broker_restores_its_partitions(self):
        self.create("alone", "3")
        self.write("alone")
        self.create("strict", "1:3", "min.insync.replicas=2")
        self.nodes[3].kill()
        self.keep_writing("strict")

        def start(explanation):
            self.assertIn("start broker 3", explanation)
            self.start(3)

        found = self.follow("start broker 3|fix the other findings of the broker", then=start)
        # No other broker could take the replicas of the topic `ledger`.
        self.assertNotIn("decommission", found["fenced-broker"]["remedy"])
        self.assert_records("alone")
        self.tool("topics", "--delete", "--topic", "alone")

    @ends("fenced-broker")
    def test_decommissioning_a_lost_broker_moves_its_replicas(self):
        lost = self.add_broker(4, node_id=4)
        lost.wait_ready(TIMEOUT)
        self.create("moved", "4:1")
        self.write("moved")
        lost.kill()
        self.follow("copy its replicas to the other brokers")
        self.assert_records("moved")

    @ends("duplicate-broker-id")
    def test_stopping_the_second_process_ends_a_duplicate_id(self):
        self.follow("stop the second process", by=self.add_broker(5, node_id=2).kill)

    @ends("advertised-listener")
    def test_correcting_an_advertised_listener_makes_the_broker_reachable(self):
        self.restart(2, advertised_listeners=f"PLAINTEXT://127.0.0.1:{self.cluster.port(9)}")
        correct = self.nodes[2].properties["listeners"]
        self.follow("set advertised.listeners of broker 2", by=lambda: self.restart(2, advertised_listeners=correct))

    @ends("slow-replica")
    def test_repairing_a_slow_disk_returns_its_replicas_to_the_isr(self):
        self.create("busy", "1:2:3", "min.insync.replicas=2")
        self.keep_writing("busy")
        self.follow("check the disk's health", by=self.inject(3, "sync", 500))

    @ends("peer-unreachable")
    def test_opening_the_firewall_lets_a_broker_connect_to_another_broker(self):
        open_firewall = self.inject(3, "firewall", self.cluster.port(2))
        found = self.follow("its firewall rules", by=open_firewall)
        self.assertIn("Broker 3 cannot connect to broker 2", found["peer-unreachable"]["what"])

    @ends("single-rack")
    def test_a_rebalance_spreads_a_partition_that_is_older_than_the_racks(self):
        self.keeps_cluster = False
        self.create("confined", "1:2")
        self.write("confined")
        for number, rack in (1, "a"), (2, "a"), (3, "b"):
            self.restart(number, broker_rack=rack)
        poll(lambda: self.tool("status", check=False).returncode == 0, "full ISRs")
        self.assertIn("confined-0", self.follow("spread the replicas over the racks")["single-rack"]["evidence"])
        self.assert_records("confined")

    @ends("replication-factor", "min-insync-replicas", "unclean-election")
    def test_the_commands_for_risky_topic_settings_end_their_findings(self):
        self.tool("topics", "--delete", "--if-exists", "--topic", "strict|busy")
        self.create("risky", "1")
        self.write("risky")
        self.follow("add replicas to each", "replication-factor")
        self.tool("configs", "--alter", "--topic", "risky", "--add-config", "min.insync.replicas=3")
        self.follow("lower min.insync.replicas", "min-insync-replicas")
        self.tool("configs", "--alter", "--topic", "risky", "--add-config", "unclean.leader.election.enable=true")
        self.follow("turn the setting off", "unclean-election")
        self.assert_records("risky")

    @ends("leaderless", "set-aside")
    def test_the_records_that_an_unclean_election_discards_can_be_restored(self):
        self.create("payments", "3:2")
        self.write("payments", RECORDS[:10])
        self.nodes[2].terminate(TIMEOUT)
        self.write("payments", RECORDS[10:])
        self.nodes[3].terminate(TIMEOUT)
        self.start(2)
        self.follow("elect another replica", "leaderless", discards=True)
        self.start(3)
        [entry] = poll(lambda: entries(self.nodes[3], "payments"), "the set-aside entry")
        selection = ["-c", self.nodes[3].config, "--id", entry["id"]]

        def restore(listing):
            self.assertIn(entry["id"], listing)
            self.tool("set-aside", "restore", *selection, "--topic", "payments")
            run("set-aside", "discard", *selection)

        self.follow("list the entries on the machine", then=restore, FILE=self.nodes[3].config)
        self.assert_records("payments")

    def set_throttle(self, rate):
        rates = f"leader.replication.throttled.rate={rate},follower.replication.throttled.rate={rate}"
        for broker in "123":
            self.tool("configs", "--alter", "--broker", broker, "--add-config", rates)

    @ends("follower-behind", "reassignment")
    def test_raising_the_throttle_lets_followers_catch_up(self):
        throttles = "leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*"
        self.create("throttled", "1:3,1:2", *throttles)
        self.set_throttle(1_000)
        self.nodes[3].terminate(TIMEOUT)
        for partition in 0, 1:
            self.produce("throttled", 10_000, partition, Producer({**self.client, "batch.num.messages": 50}))
        self.start(3)
        plan = pathlib.Path(self.cluster.directory, "plan.json")
        move = {"topic": "throttled", "partition": 1, "replicas": [1, 3]}
        plan.write_text(json.dumps({"version": 1, "partitions": [move]}))
        self.tool("reassign-partitions", "--execute", "--reassignment-json-file", str(plan))
        view = "explain", "topic", "throttled", "--observe", "1"
        self.follow("raise leader.replication.throttled.rate", by=lambda: self.set_throttle(10**9), view=view)

    @ends("clock-skew")
    def test_synchronizing_the_clocks_ends_a_clock_skew(self):
        self.variables = preloaded(self.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT="60")
        self.follow("synchronize both clocks", by=lambda: setattr(self, "variables", None))


class Controllers(Replicated):
    @ends("quorum-majority")
    def test_starting_a_killed_controller_restores_the_redundancy_of_the_quorum(self):
        number = self.follower_controller()
        self.nodes[number].kill()
        self.follow(f"start or resume node {number}", by=lambda: self.start(number))

    @ends("quorum-majority")
    def test_opening_the_firewall_between_two_followers_restores_the_redundancy_of_the_quorum(self):
        source, target = set(self.cluster.first) - {self.cluster.leader()}
        open_firewall = self.inject(source, "firewall", self.cluster.controller_port(target))
        found = self.follow("network path from the other controllers", by=open_firewall)
        self.assertIn("One more failure can stop the quorum.", found["quorum-majority"]["what"])

    @ends("controller-not-ready", "quorum-majority")
    def test_a_controller_whose_metadata_disk_is_frozen_votes_again_when_the_disk_responds(self):
        number = self.follower_controller()
        thaw = self.inject(number, "metadata", 600_000)

        def read_log_and_thaw():
            poll(lambda: "eventLoopBlocked" in self.nodes[number].tail(), "the line about the blocked loop")
            thaw()

        found = self.follow(f"read the log of node {number}|node {number} is running", by=read_log_and_thaw)
        self.assertIn(self.nodes[number].properties["log.dirs"], found["controller-not-ready"]["evidence"])
        self.assertNotIn("start", found["quorum-majority"]["remedy"])

    @ends("quorum-majority", "broker-down", "leader-unreachable", "stalled-follower")
    def test_starting_the_nodes_that_are_down_restores_a_lost_quorum(self):
        self.create("orders", "3:1")
        self.write("orders")
        for number in 11, 12, 13, 3:
            self.nodes[number].kill()

        def start_all():
            for number in 11, 12, 13, 3:
                self.nodes[number].start()

        self.follow(
            "start or resume nodes 3, 11, 12, 13|start broker 3",
            by=start_all,
            examine={"plan a recovery": "Nothing was changed"},
            FILE=self.nodes[11].config,
        )
        self.assert_records("orders")

    @ends("voter-replaced")
    def test_a_controller_with_a_new_disk_becomes_a_voter_again(self):
        node = self.nodes[13]
        node.kill()
        shutil.rmtree(node.properties["log.dirs"])
        self.cluster.start_new_voter(13)
        found = self.follow("remove the old voter and add the node again", FILE=node.config)
        self.assertIn("One more failure will stop the quorum.", found["voter-replaced"]["what"])

    @ends("quorum-size")
    def test_adding_a_removed_controller_again_ends_the_warning_about_two_voters(self):
        number = self.follower_controller()
        self.cluster.remove(number)
        found = self.follow("add it as a voter", FILE=self.nodes[number].config)
        self.assertEqual(found["quorum-size"]["severity"], "warning")

    @ends("voter-behind")
    def test_a_voter_that_does_not_catch_up_is_reported_until_it_is_repaired(self):
        number, status = self.follower_controller(), self.cluster.status()
        directory = uuid.UUID(bytes=base64.urlsafe_b64decode(self.cluster.voters()[number] + "=="))
        self.nodes[number].kill()
        # The test takes the place of a controller that fetches the same offset again and again.
        client = self.enterContext(RawClient(self.cluster.controller_port(int(status["LeaderId"])), timeout=TIMEOUT))
        epoch = int(status["LeaderEpoch"])
        partition = {
            "Partition": 0,
            "CurrentLeaderEpoch": epoch,
            "FetchOffset": int(status["HighWatermark"]),
            "LastFetchedEpoch": epoch,
            "PartitionMaxBytes": 1,
            "ReplicaDirectoryId": directory.bytes,
        }
        topics = [{"TopicId": uuid.UUID(int=1).bytes, "Partitions": [partition]}]
        is_stuck = [True]
        self.repeat(lambda: is_stuck and client.call("Fetch", 17, ReplicaState={"ReplicaId": number}, Topics=topics))
        self.create("later", "1:2")
        self.follow(f"read the log of node {number}", by=lambda: (is_stuck.clear(), self.start(number)))


class OnlyBroker(RemedyCase):
    """A single node, whose advertised address no other broker can probe."""

    @classmethod
    def make_cluster(cls):
        return Cluster(1, **SMALL)

    def advertise(self, port):
        self.restart(1, advertised_listeners=f"PLAINTEXT://127.0.0.1:{port}")

    @ends("advertised-listener")
    def test_all_views_report_the_wrong_advertised_address_of_the_only_broker(self):
        self.advertise(self.cluster.port(9))
        self.follow("set advertised.listeners of broker 1", by=lambda: self.advertise(self.cluster.port(1)))

    @ends()
    def test_a_client_proves_an_advertised_address_that_the_broker_itself_cannot_reach(self):
        self.advertise(self.cluster.port(9))
        poll(lambda: self.exported_severity("advertised-listener") == 3, "the finding in the metrics")
        # The request arrives at the bound port, as it does through a port that a container publishes on its host.
        with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
            client.call("Fetch", 12, ReplicaId=-1, Topics=[])
        poll(lambda: self.exported_severity("advertised-listener") == 0, "the end of the finding")
        self.advertise(self.cluster.port(1))


class ControllerProxy(StallingProxy):
    """A proxy that can close all new connections, and that can hold back the requests of broker 2."""

    is_refusing = is_isolating = False

    async def send(self, data, writer, sent):
        # Each request contains the client ID of its sender.
        while self.is_isolating and (b"broker-2" in data or b"raft-client-2" in data):
            await asyncio.sleep(0.05)
        await super().send(data, writer, sent)

    async def forward(self, reader, writer, port):
        if self.is_refusing:
            return writer.close()
        await super().forward(reader, writer, port)


class LongSessions(RemedyCase):
    """Two brokers that the controller does not fence for ten minutes. The controller is behind a proxy."""

    @classmethod
    def make_cluster(cls):
        cluster = configure(
            Quorum(brokers=2, controllers=1, static=True),
            broker_session_timeout_ms=600_000,
            replica_lag_time_max_ms=600_000,
            # The controller would otherwise move the leaderships of a frozen broker while the test compares the views.
            broker_unreachable_timeout_ms=-1,
            offsets_topic_replication_factor=1,
        )
        address = f"127.0.0.1:{cluster.controller_port(12)}"
        configure(cluster, controller_quorum_voters=f"11@{address}", controller_quorum_bootstrap_servers=address)
        cluster.nodes[11].write_config(advertised_listeners=f"CONTROLLER://{address}")
        cls.proxy = ControllerProxy({cluster.controller_port(12): cluster.controller_port(11)})
        return cluster

    @classmethod
    def stop_cluster(cls):
        if cls.cluster:
            cls.proxy.stop()
        super().stop_cluster()

    @ends("silent-broker", "leader-unreachable", "stalled-follower")
    def test_restarting_a_frozen_broker_restores_its_partitions(self):
        self.create("orders", "2:1")
        self.write("orders")
        self.nodes[2].pause()
        self.follow("check the process of broker 2", by=lambda: (self.nodes[2].kill(), self.start(2)))
        self.assert_records("orders")

    @ends("isolated-broker")
    def test_repairing_the_network_to_the_controller_ends_the_isolation_of_a_broker(self):
        self.proxy.is_isolating = True
        self.follow("check the network from broker 2", by=lambda: delattr(self.proxy, "is_isolating"))

    @ends("controller-unknown")
    def test_a_controller_that_accepts_no_new_connections_is_not_reported_as_healthy(self):
        self.proxy.is_refusing = True
        self.follow("open new connections to controller 11", by=lambda: delattr(self.proxy, "is_refusing"))

    @ends("topics-unknown")
    def test_a_network_that_drops_large_responses_hides_the_topics_until_it_is_repaired(self):
        self.create("wide", ",".join(["1"] * 150))
        proxy = StallingProxy({self.cluster.port(9): self.cluster.port(1)})
        self.addCleanup(proxy.stop)
        proxy.limit, self.servers = 3_000, f"127.0.0.1:{self.cluster.port(9)}"
        self.follow("check the network path to the brokers", by=lambda: delattr(proxy, "limit"))
        self.tool("topics", "--delete", "--topic", "wide")

    @ends("coordinator-unavailable")
    def test_restoring_the_leader_of_the_offsets_partition_restores_the_coordinator(self):
        self.commit("billing", "ledger", len(RECORDS))
        coordinator = Cluster.leader(self.cluster, "__consumer_offsets", 0)
        self.nodes[coordinator].terminate(TIMEOUT)
        view = "explain", "group", "billing", "--observe", "1"
        self.follow("restore the leader of __consumer_offsets-0", by=lambda: self.start(coordinator), view=view)


class Certificates(RemedyCase):
    """A broker and a dedicated controller that use mutual TLS."""

    @classmethod
    def make_cluster(cls):
        cluster = configure(Quorum(brokers=1, controllers=1))
        cls.certificates = encrypt(cluster)
        return cluster

    @property
    def options(self):
        return ["--command-config", self.certificates.properties("admin")]

    @property
    def client(self):
        return {**super().client, **self.certificates.librdkafka("admin")}

    @ends("certificate-expiry")
    def test_a_broker_loads_a_renewed_certificate_without_a_restart(self):
        self.make_expiring("node-1")
        self.restart(1)
        found = self.follow("key store of node 1,", by=lambda: self.certificates.make("node-1"))
        self.assertIsNone(found["certificate-expiry"]["chosen"]["command"])
        self.assertEqual(found["certificate-expiry"]["severity"], "warning")
        self.assertIsNotNone(found["certificate-expiry"]["deadline"])

    @ends("certificate-expiry")
    def test_a_certificate_that_is_not_valid_yet_is_an_error_until_it_is_replaced(self):
        with mock.patch.dict(os.environ, preloaded(self.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT="86400")):
            keystore = self.certificates.make("external")
        # A node does not start if the certificate of its inter-broker listener is invalid.
        settings = self.nodes[1].properties
        external = {
            "listeners": f"{settings['listeners']},EXTERNAL://127.0.0.1:{self.cluster.port(9)}",
            "listener.security.protocol.map": f"{settings['listener.security.protocol.map']},EXTERNAL:SSL",
            "listener.name.external.ssl.keystore.location": keystore,
        }
        self.restart(1, **external)
        found = self.follow("key store of node 1,", by=lambda: self.certificates.make("external"))
        self.assertIn("is not valid yet", found["certificate-expiry"]["what"])

    def make_expiring(self, name):
        """Writes a certificate that has one day left of its 30 days."""
        shifted = preloaded(self.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT=str(-29 * 86400))
        with mock.patch.dict(os.environ, shifted):
            self.certificates.make(name)

    def renew_controller(self):
        self.certificates.make("node-11")
        self.restart(11)

    @ends("certificate-expiry")
    def test_the_expiring_certificate_of_a_dedicated_controller_is_reported_until_it_is_renewed(self):
        self.make_expiring("node-11")
        self.restart(11)
        found = self.follow("key store of node 11,", by=lambda: self.certificates.make("node-11"))
        self.assertIsNotNone(found["certificate-expiry"]["deadline"])

    @ends("certificate-expiry")
    def test_the_expired_certificate_of_a_dedicated_controller_is_an_error_until_it_is_renewed(self):
        # A node does not start with an expired certificate, so this certificate is valid for 30 more seconds.
        yesterday = preloaded(self.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT=str(30 - 86_400))
        self.nodes[11].terminate(TIMEOUT)
        with mock.patch.dict(os.environ, yesterday):
            self.certificates.make("node-11", days=1)
        self.start(11)
        found = self.follow("renew the key stores", by=self.renew_controller)
        self.assertEqual(found["certificate-expiry"]["severity"], "error")


class Permissions(RemedyCase):
    """A cluster with ACLs, which the user `bob` examines."""

    user = "ann"

    @classmethod
    def make_cluster(cls):
        authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        return LoginCluster(1, **SMALL, super_users="User:node;User:ann", authorizer_class_name=authorizer)

    @property
    def options(self):
        return ["--command-config", self.cluster.properties(self.user)]

    @property
    def client(self):
        login = {"sasl.mechanism": "PLAIN", "sasl.username": "ann", "sasl.password": PASSWORDS["ann"]}
        return {**super().client, "security.protocol": "SASL_PLAINTEXT", **login}

    def allow(self, operation, *resource):
        self.cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", operation, *resource)

    @ends("open-transaction")
    def test_a_user_who_may_read_the_topic_identifies_its_open_transaction(self):
        self.create("payments", "1")
        producer = self.open_transaction("payments", "checkpoint-7")
        self.allow("Describe", "--topic", "payments")
        self.user = "bob"

        def commit(producers):
            self.assertIn("CurrentTransactionStartOffset", producers)
            producer.commit_transaction(TIMEOUT)

        view = "explain", "topic", "payments", "--observe", "1"
        self.follow("identify the transaction", by=lambda: setattr(self, "user", "ann"), then=commit, view=view)
        self.assert_records("payments", [b"x" * 100] * 3)

    @ends("quorum-unknown", "broker-unknown", "topics-unknown")
    def test_the_named_permissions_let_a_user_observe_the_whole_cluster(self):
        self.allow("Describe", "--topic", "*")
        self.user = "bob"
        self.follow(
            "Describe permission on the cluster",
            "quorum-unknown",
            "broker-unknown",
            by=lambda: self.allow("Describe", "--cluster"),
        )
        self.follow(
            "DescribeConfigs permission on the cluster and the topics",
            "topics-unknown",
            by=lambda: self.allow("DescribeConfigs", "--cluster", "--topic", "*"),
        )
        denial = "--deny-principal", "User:bob", "--operation", "Describe", "--topic", "ledger"
        self.cluster.tool("acls", "--add", *denial)
        self.follow(
            "Describe permission on all topics",
            "topics-unknown",
            by=lambda: self.cluster.tool("acls", "--remove", "--force", *denial),
        )
