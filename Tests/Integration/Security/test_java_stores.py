"""Tests key stores and trust stores that `keytool` writes in the JKS and JCEKS formats."""

import os
import shutil
import socket
import ssl
import subprocess
import time
import unittest

from support import TEST_PROGRAMS
from support.cluster import Cluster, run
from support.security.certificates import encrypt

STORE_PASSWORD, KEY_PASSWORD = "store-secret", "key-secret"
PROGRAM = os.path.join(TEST_PROGRAMS, "ChangeKeyPassword.java")


def keytool(*arguments):
    subprocess.run(
        ["keytool", "-J-XX:TieredStopAtLevel=1", "-J-Xmx64m", "-noprompt", *arguments],
        check=True,
        capture_output=True,
        timeout=120,
    )


@unittest.skipUnless(shutil.which("keytool"), "keytool is not installed")
class JavaStores(unittest.TestCase):
    """Tests on one node with mutual TLS. Its JKS key store is also its trust store."""

    @classmethod
    def store(cls, name, kind, path):
        """Writes a store with the key of `name` and the certificate of the authority."""
        certificates = cls.certificates
        source = certificates.path("source.p12")
        certificates.openssl(
            "pkcs12",
            "-export",
            "-in",
            certificates.path(f"{name}.pem"),
            "-name",
            "own",
            "-certfile",
            certificates.authority,
            "-passout",
            "pass:secret",
            "-out",
            source,
        )
        keytool(
            "-importkeystore",
            "-srckeystore",
            source,
            "-srcstorepass",
            "secret",
            "-srcalias",
            "own",
            "-destkeystore",
            path,
            "-deststoretype",
            kind,
            "-deststorepass",
            STORE_PASSWORD,
            "-destkeypass",
            STORE_PASSWORD if kind == "PKCS12" else KEY_PASSWORD,
        )
        keytool(
            "-importcert",
            "-alias",
            "ca",
            "-file",
            certificates.authority,
            "-keystore",
            path,
            "-storetype",
            kind,
            "-storepass",
            STORE_PASSWORD,
        )
        return path

    @classmethod
    def settings(cls, path, kind="JKS"):
        return {
            "ssl.keystore.type": kind,
            "ssl.keystore.location": path,
            "ssl.keystore.password": STORE_PASSWORD,
            "ssl.key.password": KEY_PASSWORD,
            "ssl.truststore.type": kind,
            "ssl.truststore.location": path,
        }

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.addClassCleanup(cls.cluster.stop)
        cls.certificates = encrypt(
            cls.cluster,
            ssl_principal_mapping_rules="RULE:^CN=(?!node)(?<user>[^,]+).*$/${user}/U,DEFAULT",
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:ADMIN;User:CN=node-1,O=Example",
        )
        cls.jks = cls.store("node-1", "JKS", cls.certificates.path("node.jks"))
        cls.cluster.nodes[1].write_config(**cls.settings(cls.jks))
        cls.cluster.start(120)

    def tool(self, name, *arguments, settings):
        path = self.certificates.properties(**settings)
        return run(
            name, "--bootstrap-server", self.cluster.bootstrap, "--command-config", path, *arguments, check=False
        )

    def error(self, **changes):
        done = self.tool("topics", "--list", settings=self.settings(self.jks) | changes)
        self.assertEqual(done.returncode, 1)
        return done.stderr

    def served_certificate(self):
        context = ssl.create_default_context(cafile=self.certificates.authority)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(self.certificates.path("admin.pem"))
        with socket.create_connection(("127.0.0.1", self.cluster.port(1)), timeout=30) as plain:
            with context.wrap_socket(plain, server_hostname="localhost") as connection:
                return connection.getpeercert(binary_form=True)

    def test_jceks_client_is_mapped_to_a_user_by_a_rule_with_look_ahead(self):
        path = self.store("admin", "JCEKS", self.certificates.path("admin.jceks"))
        done = self.tool("topics", "--create", "--topic", "t", settings=self.settings(path, "JCEKS"))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("Check ssl.key.password", self.error(**self.settings(path) | {"ssl.key.password": "wrong"}))

    @unittest.skipUnless(shutil.which("javac"), "the JDK is not installed")
    def test_pkcs12_key_with_its_own_password_is_decrypted(self):
        path = self.store("admin", "PKCS12", self.certificates.path("admin.p12"))
        subprocess.run(
            ["java", "-XX:TieredStopAtLevel=1", "-Xmx128m", PROGRAM, path, STORE_PASSWORD, KEY_PASSWORD],
            check=True,
            timeout=120,
        )
        settings = self.settings(path, "PKCS12") | {"ssl.truststore.password": STORE_PASSWORD}
        done = self.tool("topics", "--list", settings=settings)
        self.assertEqual(done.returncode, 0, done.stderr)
        for name in "ssl.key.password", "ssl.keystore.password":
            self.assertIn("Check the password", self.error(**settings | {name: "wrong"}))

    def test_wrong_passwords_are_named_in_the_error(self):
        self.assertIn("the password is incorrect", self.error(**{"ssl.keystore.password": "wrong"}))
        self.assertIn("ssl.truststore.location", self.error(**{"ssl.truststore.password": "wrong"}))
        self.assertIn("'own' cannot be decrypted", self.error(**{"ssl.key.password": "wrong"}))

    def test_truncated_and_corrupt_stores_are_rejected(self):
        with open(self.jks, "rb") as file:
            whole = file.read()
        path = self.certificates.path("corrupt.jks")
        flipped = [whole[:at] + bytes([whole[at] ^ 0xFF]) + whole[at + 1 :] for at in (7, 8, 15, 16, 31, 200, 900)]
        for data in [whole[:length] for length in (4, 12, 40, 500, len(whole) - 1)] + flipped:
            with open(path, "wb") as file:
                file.write(data)
            self.assertIn("corrupt", self.error(**{"ssl.keystore.location": path}))

    def test_key_store_with_several_keys_is_reloaded_dynamically(self):
        before = self.served_certificate()
        self.certificates.make("node-1")
        path = self.store("node-1", "JKS", self.certificates.path("renewed.jks"))
        keytool(
            "-changealias",
            "-alias",
            "own",
            "-destalias",
            "first",
            "-keystore",
            path,
            "-storepass",
            STORE_PASSWORD,
            "-keypass",
            KEY_PASSWORD,
        )
        self.certificates.make("node-1")
        os.replace(path, path + ".old")
        self.store("node-1", "JKS", path)
        keytool(
            "-importkeystore",
            "-srckeystore",
            path + ".old",
            "-srcstorepass",
            STORE_PASSWORD,
            "-srcalias",
            "first",
            "-srckeypass",
            KEY_PASSWORD,
            "-destkeystore",
            path,
            "-deststorepass",
            STORE_PASSWORD,
        )
        done = self.tool(
            "configs",
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-name",
            "1",
            "--add-config",
            f"listener.name.ssl.ssl.keystore.location={path}",
            settings=self.settings(self.jks),
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        deadline = time.monotonic() + 60
        while self.served_certificate() == before:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)
