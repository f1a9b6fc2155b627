"""Tests the effect of settings that protect data or restrict access, if no test of their subsystem sets them."""

import glob
import itertools
import os
import re
import socket
import ssl
import time
import unittest

from support.clients.raw_client import RawClient, frame, until
from support.cluster import Cluster, port_is_free, run
from support.security.certificates import encrypt
from support.security.identity_provider import ALLOWED, IdentityProvider
from support.security.logins import NODE, PASSWORDS, LoginCluster, TokenIssuer, sasl_exchange

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
CLUSTER_AUTHORIZATION_FAILED, SASL_AUTHENTICATION_FAILED, GROUP_MAX_SIZE_REACHED = 31, 58, 81
TRANSACTIONAL_ID_NOT_FOUND = 105


class SettingsCase(unittest.TestCase):
    def start(self, cluster):
        return self.enterContext(cluster).start(120)

    def connect(self, port, **options):
        return self.enterContext(RawClient(port, timeout=60, **options))


def responds(port):
    try:
        with RawClient(port, timeout=3) as client:
            return bool(client.versions())
    except OSError:
        return False


class Authentication(SettingsCase):
    def test_sasl_server_max_receive_size_limits_requests_only_until_the_client_has_authenticated(self):
        port = self.start(LoginCluster(1, **{"sasl.server.max.receive.size": 500})).port(1)

        def request(size):
            return frame("ApiVersions", 3, ClientSoftwareName="a" * size, ClientSoftwareVersion="1")

        def is_served(client, size):
            client.send(request(size))
            return client.receive() is not None

        largest = max(size for size in range(400, 500) if len(request(size)) - 4 <= 500)
        self.assertTrue(is_served(self.connect(port), largest))
        self.assertFalse(is_served(self.connect(port), largest + 1))
        client = self.connect(port)
        client.log_in("ann", PASSWORDS["ann"])
        self.assertTrue(is_served(client, 5000))

    def test_a_re_authentication_with_another_mechanism_closes_the_connection(self):
        client = self.connect(self.start(LoginCluster(1, **{"connections.max.reauth.ms": 600_000})).port(1))
        client.log_in("ann", PASSWORDS["ann"])
        self.assertEqual(client.call("SaslHandshake", 1, Mechanism="SCRAM-SHA-256")["ErrorCode"], 0)
        client.send(frame("SaslAuthenticate", 1, AuthBytes=b"n,,n=ann,r=nonce"))
        self.assertIsNone(client.receive())

    def test_ssl_cipher_suites_and_ssl_enabled_protocols_exclude_other_clients(self):
        cluster = Cluster(1)
        suite = "TLS_ECDHE_{}_WITH_AES_256_GCM_SHA384"
        suites = ",".join(map(suite.format, ("RSA", "ECDSA")))
        certificates = encrypt(
            cluster, ssl_client_auth="none", ssl_enabled_protocols="TLSv1.2", ssl_cipher_suites=suites
        )
        self.start(cluster)

        def connects(ciphers, oldest=ssl.TLSVersion.TLSv1_2):
            context = ssl.create_default_context(cafile=certificates.authority)
            context.set_ciphers(ciphers)
            context.minimum_version = oldest
            with socket.create_connection(("127.0.0.1", cluster.port(1)), 60) as connection:
                try:
                    context.wrap_socket(connection, server_hostname="localhost").close()
                except OSError:
                    return False
            return True

        self.assertTrue(connects("ECDHE+AES256+AESGCM"))
        self.assertFalse(connects("ECDHE+AES128"))
        self.assertFalse(connects("ECDHE+AES256+AESGCM", ssl.TLSVersion.TLSv1_3))


class SigningKeys(SettingsCase):
    def begin(self, **intervals):
        cluster = LoginCluster(1)
        directory = os.path.join(cluster.directory, "provider")
        os.makedirs(directory)
        self.provider = provider = IdentityProvider(directory)
        self.addCleanup(provider.shutdown)
        node = cluster.nodes[1]
        node.prefix = ["env", f"KAFKA_OPTS={ALLOWED}{provider.keys_url}"]
        node.write_config(
            **{"listener.name.sasl.oauthbearer.sasl.jaas.config": provider.jaas("node")},
            **{f"sasl.oauthbearer.jwks.endpoint.{name}": value for name, value in intervals.items()},
            sasl_oauthbearer_jwks_endpoint_url=provider.keys_url,
        )
        self.cluster = cluster

    def authenticate(self, token):
        return sasl_exchange(self.cluster.port(1), "OAUTHBEARER", f"n,,\1auth=Bearer {token}\1\1".encode())

    def test_a_withdrawn_key_is_rejected_after_the_refresh_interval(self):
        self.begin(refresh_ms=1000)
        self.start(self.cluster)
        token = self.provider.issuer.token("ann", life=600)
        self.assertEqual(self.authenticate(token), 0)
        # No client names the new key, so only the periodic refresh can replace the old key.
        self.provider.issuer = TokenIssuer(self.cluster.directory, key_id="two")
        until(lambda: self.authenticate(token) == SASL_AUTHENTICATION_FAILED, "the old key is rejected", 30)

    def test_the_retries_of_a_failed_refresh_back_off_up_to_the_maximum(self):
        self.begin(retry_backoff_ms=500, retry_backoff_max_ms=1000)
        self.provider.serves_keys = False
        self.start(self.cluster)
        # Without the maximum, ten requests would take more than four minutes.
        until(lambda: len(self.provider.key_requests) >= 10, "the node has retried")
        gaps = [later - earlier for earlier, later in itertools.pairwise(self.provider.key_requests)]
        self.assertGreater(gaps[0], 0.45)
        self.assertGreater(min(gaps[1:]), 0.95)


class Authorization(SettingsCase):
    def test_a_controller_listener_that_does_not_start_early_waits_for_the_acls(self):
        cluster = self.enterContext(Cluster(2, **AUTHORIZER, super_users="User:ANONYMOUS"))
        first, late = cluster.nodes[1], cluster.controller_port(9)
        first.write_config(
            listeners=first.properties["listeners"] + f",LATE://127.0.0.1:{late}",
            listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LATE:PLAINTEXT",
            controller_listener_names="CONTROLLER,LATE",
            early_start_listeners="CONTROLLER",
        )
        cluster.format()
        first.start()
        until(lambda: responds(cluster.controller_port(1)), "the early listener responds")
        self.assertFalse(responds(late))
        cluster.nodes[2].start()
        until(lambda: responds(late), "the other listener responds once the quorum has formed")

    def test_the_first_acl_on_an_open_cluster_revokes_cluster_action_from_other_principals(self):
        cluster = LoginCluster(1, **AUTHORIZER, allow_everyone_if_no_acl_found="true", super_users="User:node")
        client = self.connect(self.start(cluster).port(1))
        client.log_in("bob", PASSWORDS["bob"])

        def error():
            return client.call("FindCoordinator", 6, KeyType=2, CoordinatorKeys=["a"])["Coordinators"][0]["ErrorCode"]

        self.assertNotEqual(error(), CLUSTER_AUTHORIZATION_FAILED)
        cluster.tool("acls", "--add", "--allow-principal", "User:ann", "--operation", "All", "--cluster")
        until(lambda: error() == CLUSTER_AUTHORIZATION_FAILED, "the ACL applies")

    def test_an_open_controller_accepts_only_super_users_until_it_has_loaded_the_acls(self):
        cluster = LoginCluster(2, **AUTHORIZER, allow_everyone_if_no_acl_found="true", super_users="User:node")
        self.enterContext(cluster).format()
        cluster.nodes[1].start()
        until(lambda: responds(cluster.controller_port(1)), "the controller responds")

        def vote_error(*login):
            client = self.connect(cluster.controller_port(1))
            client.log_in(*login)
            return client.call("Vote", 0, ClusterId=None, Topics=[])["ErrorCode"]

        self.assertEqual(vote_error("ann", PASSWORDS["ann"]), CLUSTER_AUTHORIZATION_FAILED)
        self.assertNotEqual(vote_error(*NODE), CLUSTER_AUTHORIZATION_FAILED)
        cluster.nodes[2].start()
        until(lambda: vote_error("ann", PASSWORDS["ann"]) != CLUSTER_AUTHORIZATION_FAILED, "the ACLs are loaded")

    def test_a_node_whose_certificate_is_not_a_super_user_starts_with_a_warning(self):
        cluster = self.enterContext(Cluster(1, **AUTHORIZER, super_users="User:ann"))
        encrypt(cluster)
        cluster.format()
        cluster.nodes[1].start()
        warning = "super.users does not include User:CN=node-1,O=Example"
        until(lambda: warning in cluster.nodes[1].tail(200), "the node logs the warning")
        until(lambda: not port_is_free(cluster.controller_port(1)), "the controller listens")

    def test_a_broker_that_is_not_a_super_user_works_with_an_acl_for_cluster_action(self):
        cluster = self.enterContext(LoginCluster(2, **AUTHORIZER, super_users="User:node;User:ann"))
        first, second = cluster.nodes.values()
        voter = first.properties["controller.quorum.voters"].split(",")[0]
        first.write_config(controller_quorum_voters=voter)
        second.write_config(
            **{
                name: value.replace('"node" password="node-secret"', f'"bob" password="{PASSWORDS["bob"]}"')
                for name, value in second.properties.items()
                if name.endswith("jaas.config")
            },
            process_roles="broker",
            listeners=second.properties["listeners"].split(",")[0],
            controller_quorum_voters=voter,
        )
        cluster.format()
        first.start()
        first.wait_ready(120)
        cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "ClusterAction", "--cluster")
        second.start()
        second.wait_ready(120)
        cluster.tool("topics", "--create", "--topic", "t", "--replica-assignment=1:2", "--config=min.insync.replicas=2")
        producer = "console-producer", "--topic", "t", "--sync", "--request-required-acks=-1"
        cluster.tool(*producer, input="value\n")


class Shutdown(SettingsCase):
    def test_only_a_broker_with_controlled_shutdown_enable_requests_a_controlled_shutdown(self):
        cluster = Cluster(3)
        cluster.nodes[1].write_config(controlled_shutdown_enable="false")
        self.start(cluster).create_topic("t", 3)
        for number in 2, 1:
            cluster.nodes[number].terminate(120)
            cluster.nodes[number].start()
            cluster.nodes[number].wait_ready(120)
        files = glob.glob(os.path.join(cluster.nodes[1].properties["log.dirs"], "__cluster_metadata-0", "*.log"))
        records = run("dump-log", "--cluster-metadata-decoder", "--files", ",".join(files)).stdout
        self.assertEqual(set(re.findall(r'"brokerId":(\d),[^}]*"inControlledShutdown":1', records)), {"2"})


class Retention(SettingsCase):
    def test_metadata_max_retention_ms_deletes_all_but_the_newest_snapshot(self):
        cluster = self.start(Cluster(1, metadata_log_max_record_bytes_between_snapshots=1))
        node = cluster.nodes[1]
        names = (f"t{number}" for number in itertools.count())

        def snapshots_after_a_change():
            cluster.create_topic(next(names))
            return set(glob.glob(os.path.join(node.properties["log.dirs"], "__cluster_metadata-0", "*-*.checkpoint")))

        kept = snapshots_after_a_change()
        until(lambda: len(snapshots_after_a_change() - kept) >= 3, "there are more snapshots")
        old = snapshots_after_a_change()
        self.assertLessEqual(kept, old)
        node.terminate()
        node.write_config(metadata_max_retention_ms=1)
        node.start()
        node.wait_ready(120)
        until(lambda: not snapshots_after_a_change() & old, "the old snapshots are deleted")
        cluster.kill_and_restart(120)
        self.assertIn("t0", run("topics", "--bootstrap-server", cluster.bootstrap, "--list").stdout.split())

    def test_an_unused_transactional_id_expires_after_transactional_id_expiration_ms(self):
        cluster = Cluster(
            1,
            transactional_id_expiration_ms=3000,
            transaction_remove_expired_transaction_cleanup_interval_ms=100,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
            transaction_state_log_num_partitions=1,
        )
        client = self.connect(self.start(cluster).port(1))
        until(lambda: client.call("FindCoordinator", 1, Key="id", KeyType=1)["ErrorCode"] == 0, "a coordinator exists")
        began = time.monotonic()
        request = {"TransactionalId": "id", "TransactionTimeoutMs": 1000}
        until(lambda: client.call("InitProducerId", 1, **request)["ErrorCode"] == 0, "the ID exists")

        def error():
            return client.call("DescribeTransactions", 0, TransactionalIds=["id"])["TransactionStates"][0]["ErrorCode"]

        until(lambda: error() == TRANSACTIONAL_ID_NOT_FOUND, "the ID expires")
        self.assertGreater(time.monotonic() - began, 2.9)


class GroupSizes(SettingsCase):
    def test_each_kind_of_group_rejects_members_beyond_its_maximum_size(self):
        cluster = Cluster(
            1,
            group_max_size=1,
            group_consumer_max_size=2,
            group_initial_rebalance_delay_ms=0,
            offsets_topic_num_partitions=1,
        )
        client = self.connect(self.start(cluster).port(1))
        until(lambda: client.call("FindCoordinator", 0, Key="g")["ErrorCode"] == 0, "a coordinator exists")

        def join_classic():
            fields = {"GroupId": "classic", "SessionTimeoutMs": 60_000, "ProtocolType": "other"}
            return client.call("JoinGroup", 0, **fields, Protocols=[{"Name": "p", "Metadata": b""}])["ErrorCode"]

        def join_consumer(member):
            fields = {"GroupId": "consumer", "MemberId": member, "RebalanceTimeoutMs": 60_000, "TopicPartitions": []}
            return client.call("ConsumerGroupHeartbeat", 1, **fields, SubscribedTopicNames=["t"])["ErrorCode"]

        until(lambda: join_classic() == 0, "the coordinator has loaded")
        self.assertEqual(join_classic(), GROUP_MAX_SIZE_REACHED)
        self.assertEqual([join_consumer(member) for member in "abc"], [0, 0, GROUP_MAX_SIZE_REACHED])
