"""Tests that a running node loads renewed certificates and secret files, and keeps the old contents of invalid files."""

import os
import pathlib
import re
import shutil
import socket
import ssl
import time
import unittest
from unittest import mock

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.security.certificates import Certificates, encrypt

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


class RenewedChains(unittest.TestCase):
    """Renews the certificates of client listeners. Each renewal has a listener of its own, so that all run at once."""

    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.certificates = Certificates(os.path.join(self.cluster.directory, "certificates"))
        for root in "root", "other-root":
            self.issue(root, None)
        for name, issuer in ("first", "root"), ("second", "root"), ("lower", "first"), ("other", "other-root"):
            self.issue(name, issuer)
        self.leaf("old", "first")

    def file(self, name):
        return pathlib.Path(self.certificates.path(name))

    def issue(self, name, issuer, *extensions, subject=None, curve="prime256v1"):
        """Generates a key and a certificate, which is self-signed if `issuer` is None, and by default that of a CA."""
        self.certificates.openssl(
            *f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes -subj /CN={subject or name}".split(),
            *(["-CA", self.file(f"{issuer}.crt"), "-CAkey", self.file(f"{issuer}.key")] if issuer else []),
            *(word for extension in extensions for word in ("-addext", extension)),
            *["-keyout", self.file(f"{name}.key"), "-out", self.file(f"{name}.crt")],
        )

    def leaf(self, name, issuer, *extensions, **options):
        extensions = "subjectAltName=DNS:localhost", "basicConstraints=CA:FALSE", *extensions
        self.issue(name, issuer, *extensions, subject="node", **options)

    def write(self, target, chain, has_key=True):
        """Replaces a file with the certificates that `chain` names, and with the key of the first certificate."""
        names = chain.split()
        parts = [f"{names[0]}.key"] * has_key + [f"{name}.crt" for name in names]
        self.file("next").write_text("".join(self.file(part).read_text() for part in parts))
        return os.fspath(self.file("next").replace(self.file(target)))

    def renew(self, renewals):
        """Starts a listener with the old chain of each renewal, and then writes the new chains.

        A renewal is a tuple of the old chain, the new chain, the listener's trust store and the expected log text.
        """
        self.ports = {name: self.cluster.port(2 + index) for index, name in enumerate(renewals)}
        listeners = [f"{name}://127.0.0.1:{port}" for name, port in self.ports.items()]
        protocols = ["PLAINTEXT:PLAINTEXT", "CONTROLLER:PLAINTEXT", *(f"{name}:SSL" for name in renewals)]
        settings = {"ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM"}
        for name, (old, _, trusted, _) in renewals.items():
            prefix = f"listener.name.{name.lower()}.ssl"
            settings[f"{prefix}.keystore.location"] = self.write(f"{name}.pem", old)
            if trusted:
                settings[f"{prefix}.truststore.location"] = self.write(f"{name}.trusted", trusted, has_key=False)
        self.node.write_config(
            listeners=",".join([self.node.properties["listeners"], *listeners]),
            listener_security_protocol_map=",".join(protocols),
            **settings,
        )
        self.cluster.start(LIMIT)
        for name, (_, new, _, _) in renewals.items():
            self.write(f"{name}.pem", new)
        for name, (_, _, _, expected) in renewals.items():
            pattern = rf"(certificatesReloaded|certificateReloadFailed) listener={name}\b.*"
            event = eventually(lambda p=pattern: re.search(p, pathlib.Path(self.node.log).read_text()), name)
            self.assertIn(expected, event[0])

    def assert_presents(self, listener, chain, trusted):
        """Checks that a client that trusts only the certificates `trusted` connects, and receives the chain's leaf."""
        context = ssl.create_default_context(cafile=self.write("client.trusted", trusted, has_key=False))
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        plain = socket.create_connection(("127.0.0.1", self.ports[listener]), timeout=LIMIT)
        with context.wrap_socket(plain, server_hostname="localhost") as stream:
            leaf = ssl.PEM_cert_to_DER_cert(self.file(f"{chain.split()[0]}.crt").read_text())
            self.assertEqual(stream.getpeercert(binary_form=True), leaf, listener)

    def test_a_listener_keeps_its_certificate_if_clients_could_not_connect_with_the_renewed_chain(self):
        self.issue("for-clients", "root", "extendedKeyUsage=clientAuth")
        for issuer in "first", "second", "lower", "for-clients":
            self.leaf(f"by-{issuer}", issuer)
        self.leaf("koblitz", "first", curve="secp256k1")
        self.leaf("critical", "first", "1.2.3.4=critical,DER:05:00")
        incomplete, unusable = "lacks an intermediate certificate", "a trial handshake with a client failed"
        renewals = {
            "MISSING": ("old first", "by-first", "root", incomplete),
            "MISSINGNEW": ("old first", "by-second", None, incomplete),
            "MISSINGTRUSTED": ("old first", "by-first", "root first", incomplete),
            "MISSINGUPPER": ("by-lower lower first", "by-lower lower", "root", incomplete),
            "WRONG": ("old first", "by-first second", "root", incomplete),
            "USAGE": ("old first", "by-for-clients for-clients", "root", unusable),
            "CURVE": ("old first", "koblitz first", "root", unusable),
            "EXTENSION": ("old first", "critical first", "root", unusable),
        }
        self.renew(renewals)
        for listener, (old, *_) in renewals.items():
            self.assert_presents(listener, old, "root")
        failing = r'martlet_health_check\{check="task-failing"\} [23]'
        eventually(lambda: re.search(failing, self.node.metrics()), "the finding of the health model")

    def test_a_listener_loads_a_renewed_chain_from_another_issuer(self):
        for issuer in "first", "second", "other", "root", "other-root":
            self.leaf(f"by-{issuer}", issuer)
        self.leaf("self-signed", None)
        loaded = "certificatesReloaded"
        renewals = {
            "INTERMEDIATE": ("old first", "by-second second", "root", loaded),
            "AUTHORITY": ("old first", "by-other other", "root", loaded),
            "WITHOUTROOT": ("old first root", "by-first first", None, loaded),
            "SELFSIGNED": ("old first", "self-signed", "root", loaded),
            "ALONE": ("by-root", "by-other-root", None, loaded),
            "SAMEROOT": ("old first", "by-root", None, loaded),
            "TRUSTEDROOT": ("old first", "by-other-root", "other-root", loaded),
            "APPENDEDROOT": ("old first", "by-other-root other-root", None, loaded),
        }
        self.renew(renewals)
        for listener, (_, new, *_) in renewals.items():
            self.assert_presents(listener, new, "root other-root self-signed")
