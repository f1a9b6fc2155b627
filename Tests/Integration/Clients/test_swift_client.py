"""Tests MartletClient against real nodes."""

import tempfile
import unittest

from support.clients.swift_client import SETTINGS, Scenarios, run_scenario
from support.cluster import Cluster
from support.security.logins import PASSWORDS, LoginCluster, scram


class PublicAPI(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, **SETTINGS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def test_a_swift_client_call_to_an_unreachable_cluster_ends_when_it_is_cancelled_or_times_out(self):
        run_scenario("unreachable", self.cluster)

    def test_the_swift_client_leaves_no_signal_handler_thread_or_socket_in_its_host_process(self):
        run_scenario("hostProcess", self.cluster)

    def test_the_swift_client_resolves_the_variables_of_config_providers(self):
        with tempfile.NamedTemporaryFile("w") as file:
            print(f"servers={self.cluster.bootstrap}", file=file, flush=True)
            run_scenario(
                "roundTrip",
                self.cluster,
                bootstrap_servers=f"${{file:{file.name}:servers}}",
                config_providers="file",
                config_providers_file_class="org.apache.kafka.common.config.provider.FileConfigProvider",
            )


class Security(unittest.TestCase):
    def test_the_swift_client_logs_in_with_sasl_over_tls_with_either_form_of_configuration(self):
        with LoginCluster(1, encrypted=True, **SETTINGS) as cluster:
            cluster.start()
            tls = {"ssl.truststore.type": "PEM", "ssl.truststore.location": cluster.certificates.authority}
            run_scenario("security", cluster, test_password=PASSWORDS["ann"], **tls)
            run_scenario(
                "hostProcess",
                cluster,
                security_protocol="SASL_SSL",
                sasl_mechanism="SCRAM-SHA-256",
                sasl_jaas_config=scram("ann", PASSWORDS["ann"]),
                **tls,
            )


class Operations(unittest.TestCase):
    def test_the_swift_admin_client_applies_cluster_operations_such_as_acl_changes(self):
        authorizer = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
        }
        with Cluster(1, **SETTINGS, **authorizer) as cluster:
            cluster.start()
            run_scenario("operations", cluster)
