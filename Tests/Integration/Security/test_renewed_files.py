"""Tests that a running node loads renewed certificates and secret files, and keeps the old contents of invalid files."""

import os
import pathlib
import shutil
import socket
import ssl
import time
import unittest
from unittest import mock

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.security.certificates import encrypt

LIMIT = 120
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"


class RenewedFiles(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.directory = pathlib.Path(self.node.config).parent

    def wait_for_event(self, event, count=1):
        eventually(lambda: pathlib.Path(self.node.log).read_text().count(event) >= count, event)

    def mount_secret(self, version, **options):
        """Writes a new certificate as the kubelet does, by switching a symbolic link, and returns the certificate."""
        self.certificates.make("node-1", **options)
        secret = self.directory / "secret"
        (secret / version).mkdir(parents=True)
        for suffix in "key", "crt":
            shutil.copy(self.certificates.path(f"node-1.{suffix}"), secret / version / f"tls.{suffix}")
            if not (secret / f"tls.{suffix}").is_symlink():
                os.symlink(f"..data/tls.{suffix}", secret / f"tls.{suffix}")
        os.symlink(version, secret / "..next")
        os.replace(secret / "..next", secret / "..data")
        return ssl.PEM_cert_to_DER_cert((secret / "tls.crt").read_text())

    def presented(self):
        """Returns the certificates that the broker's listener and the console present to new connections."""
        context = ssl.create_default_context(cafile=self.certificates.authority)
        found = set()
        for port in self.cluster.port(1), self.cluster.http_port(1):
            plain = socket.create_connection(("127.0.0.1", port), timeout=LIMIT)
            with context.wrap_socket(plain, server_hostname="localhost") as stream:
                found.add(stream.getpeercert(binary_form=True))
        return found

    def test_the_listener_and_the_console_load_a_renewed_kubernetes_secret_and_reject_an_invalid_secret(self):
        self.certificates = encrypt(self.cluster, ssl_client_auth="none")
        first = self.mount_secret("first")
        secret = str(self.directory / "secret")
        self.node.write_config(
            ssl_keystore_location=secret, console_ssl_keystore_location=secret, console_ssl_keystore_type="PEM"
        )
        self.cluster.start(LIMIT)
        self.assertEqual(self.presented(), {first})

        second = self.mount_secret("second")
        eventually(lambda: self.presented() == {second}, "the renewed certificate")

        shutil.copy(self.directory / "secret/first/tls.key", self.directory / "secret/second/tls.key")
        self.wait_for_event("certificateReloadFailed listener=SSL")
        self.wait_for_event("certificateReloadFailed listener=HTTPS")
        self.assertEqual(self.presented(), {second})

        self.mount_secret("expired", days=0)
        self.wait_for_event("the new certificate has expired or is not valid yet")
        self.assertEqual(self.presented(), {second})

        self.mount_secret("for-clients", usage="clientAuth")
        self.wait_for_event('listener=SSL cause="ssl.keystore: a trial handshake failed')
        self.wait_for_event('listener=HTTPS cause="ssl.keystore: peers would reject the key usage')
        self.assertEqual(self.presented(), {second})

        third = self.mount_secret("third")
        eventually(lambda: self.presented() == {third}, "the corrected certificate")

    def logs_in(self, password):
        client = self.directory / "client.properties"
        login = f'sasl.jaas.config={PLAIN} username="ann" password="{password}";'
        client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{login}\n")
        arguments = "--bootstrap-server", self.cluster.bootstrap, "--command-config", str(client), "--list"
        return run("topics", *arguments, check=False, timeout=LIMIT).returncode == 0

    def start_with_password_file(self):
        """Starts the node with the password `first` for Ann, and returns the path of the file with that password."""
        password = self.directory / "ann"
        password.write_text("first")
        # A value that is empty from the start must not prevent the renewal of other values.
        (self.directory / "unused").write_text("")
        users = f'username="node" password="node" user_node="node" user_ann="${{dir:{self.directory}:ann}}";'
        self.node.write_config(
            **{
                "config.providers": "dir",
                "config.providers.dir.class": "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
                "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                "sasl.enabled.mechanisms": "PLAIN",
                "sasl.mechanism.inter.broker.protocol": "PLAIN",
                "ssl.key.password": f"${{dir:{self.directory}:unused}}",
                "listener.name.plaintext.plain.sasl.jaas.config": f"{PLAIN} {users}",
            }
        )
        self.cluster.start(LIMIT)
        self.assertTrue(self.logs_in("first"))
        return password

    def test_a_password_file_is_not_loaded_while_it_is_being_written(self):
        password = self.start_with_password_file()
        # The writing lasts for three checks, each of which finds a valid part of the password.
        whole = "x" * 60
        with open(password, "w") as file:
            for character in whole:
                file.write(character)
                file.flush()
                time.sleep(0.1)
        eventually(lambda: self.logs_in(whole), "a login with the new password")
        self.assertEqual(pathlib.Path(self.node.log).read_text().count("secretFilesReloaded"), 1)

    def test_a_password_from_a_config_provider_follows_its_file_unless_the_file_is_invalid(self):
        password = self.start_with_password_file()
        password.write_text("second")
        eventually(lambda: self.logs_in("second"), "a login with the new password")
        self.assertFalse(self.logs_in("first"))

        for content, cause in ("", "a path that has a value for ann"), ('broken"secret', "secret file are invalid"):
            password.write_text(content)
            self.wait_for_event(cause)
            self.assertTrue(self.logs_in("second"))
        self.assertNotIn("broken", pathlib.Path(self.node.log).read_text())

    def test_an_empty_jaas_file_does_not_restore_a_revoked_password(self):
        jaas = self.directory / "jaas.conf"
        section = f'KafkaServer {{ {PLAIN} username="node" password="node" user_node="node" user_ann="%s"; }};'
        jaas.write_text(section % "first")
        self.node.write_config(
            listener_security_protocol_map="PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            sasl_enabled_mechanisms="PLAIN",
            sasl_mechanism_inter_broker_protocol="PLAIN",
        )
        with mock.patch.dict(os.environ, KAFKA_OPTS=f"-Djava.security.auth.login.config={jaas}"):
            self.cluster.start(LIMIT)
        jaas.write_text(section % "second")
        eventually(lambda: self.logs_in("second"), "a login with the new password")

        jaas.write_text("")
        self.wait_for_event("a login module in the JAAS file")
        self.assertEqual((self.logs_in("first"), self.logs_in("second")), (False, True))
        self.assertRegex(self.node.metrics(), r'martlet_health_check\{check="task-failing"\} [23]')
