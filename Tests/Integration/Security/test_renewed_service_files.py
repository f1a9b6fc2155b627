"""Tests that Connect, the schema registry, the backup, a mirror and the console load renewed certificates."""

import os
import pathlib
import shutil
import socket
import ssl
import subprocess

from support.cluster import BINARY, run
from support.connect.standalone_worker import StandaloneWorker
from support.console.console_client import ConsoleClient
from support.schemas.schema_registry import Registry, record_schema
from support.security.certificates import Certificates, encrypt
from support.storage.backups import LIMIT
from support.storage.mirrors import Mirror, MirrorTestCase, new_cluster

CLIENTS = "backup", "mirror", "console", "registry", "connect"
LISTENERS = "registry-https", "connect-https"


def prefixed(prefix, settings):
    return {prefix + name: value for name, value in settings.items()}


class Services(MirrorTestCase):
    """A broker that requires client certificates, and services whose first certificates are from a former authority."""

    def setUp(self):
        super().setUp()
        self.source = self.enterContext(new_cluster(0))
        self.certificates = encrypt(self.source)
        self.former = Certificates(os.path.join(self.scratch, "former"))
        for name in CLIENTS:
            shutil.copy(self.former.make(name), self.certificates.path(f"{name}.pem"))
        for name in LISTENERS:
            self.certificates.make(name)
        both = pathlib.Path(self.scratch, "authorities.pem")
        both.write_text("".join(pathlib.Path(each.authority).read_text() for each in (self.certificates, self.former)))
        self.source.nodes[1].write_config(ssl_truststore_location=both)
        self.source.start(LIMIT)
        self.logs = {}
        self.start_registry()
        self.start_connect()
        self.start_console()
        self.backup = self.start_backup(self.source, "--command-config", self.certificates.properties("backup"))
        self.logs["backup"] = self.backup.log
        destination = self.enterContext(new_cluster(1)).start(LIMIT)
        self.mirror = Mirror(self.source, destination, **self.client("mirror")).create()
        self.logs["mirror"] = destination.nodes[1].log

    def client(self, name):
        return {"security.protocol": "SSL", **self.certificates.node(name)}

    def https_context(self):
        return ssl.create_default_context(cafile=self.certificates.authority)

    def start_registry(self):
        settings = self.certificates.node("registry-https") | prefixed("kafkastore.", self.client("registry"))
        self.registry = Registry(self.source, tls=self.https_context(), **settings).start()
        self.addCleanup(self.registry.kill)
        self.logs["registry"] = self.registry.log

    def start_connect(self):
        port = self.source.port_base + 60
        settings = self.client("connect") | prefixed("producer.", self.client("connect"))
        settings |= prefixed("listeners.https.", self.certificates.node("connect-https"))
        settings |= {"listeners": f"https://127.0.0.1:{port}", "file.connector.directories": self.scratch}
        self.worker = StandaloneWorker(self.source, self.scratch, port, **settings)
        self.worker.url, self.worker.context = settings["listeners"], self.https_context()
        self.addCleanup(self.worker.kill)
        self.logs["connect"] = self.worker.start().log_path

    def start_console(self):
        port, self.logs["console"] = self.source.port_base + 61, os.path.join(self.scratch, "console.log")
        options = "--bootstrap-server", self.source.bootstrap, "--listener", f"127.0.0.1:{port}"
        command = BINARY, "console", *options, "--command-config", self.certificates.properties("console")
        with open(self.logs["console"], "w") as log:
            process = self.enterContext(subprocess.Popen(command, stdout=log, stderr=log))
        self.addCleanup(process.kill)
        self.wait_for_line("console", "The console is at")
        self.console = ConsoleClient(port)

    def wait_for_line(self, name, text):
        self.until(f"'{text}' in the log of {name}", lambda: text in pathlib.Path(self.logs[name]).read_text())

    def presented(self):
        """Returns the certificates that the HTTPS listeners present to new connections, in the order of LISTENERS."""
        found = []
        for port in self.registry.port, self.worker.port:
            plain = socket.create_connection(("127.0.0.1", port), timeout=LIMIT)
            with self.https_context().wrap_socket(plain, server_hostname="localhost") as stream:
                found.append(stream.getpeercert(binary_form=True))
        return found

    def issued(self):
        paths = (pathlib.Path(self.certificates.path(f"{name}.crt")) for name in LISTENERS)
        return [ssl.PEM_cert_to_DER_cert(path.read_text()) for path in paths]

    def restart_broker(self, **settings):
        """Restarts the broker, so that every client needs a new TLS handshake."""
        node = self.source.nodes[1]
        node.terminate(LIMIT)
        node.write_config(**settings)
        node.start()
        node.wait_ready(LIMIT)

    def assert_services_work(self, topic):
        """Checks that a new connector writes a record to a new topic, and that the other services reach the broker."""
        admin = "--bootstrap-server", self.source.bootstrap, "--command-config", self.certificates.properties("admin")
        run("topics", *admin, "--create", "--topic", topic)
        path = pathlib.Path(self.scratch, f"{topic}.txt")
        path.write_text("line\n")
        self.worker.create(topic, {"connector.class": "FileStreamSource", "file": str(path), "topic": topic})
        self.worker.wait(topic, lambda: self.worker.offset(topic), "the connector's record")
        self.console.wait("topic", lambda found: found["partitions"][0]["endOffset"] == 1, name=topic)
        request = "POST", f"/subjects/{topic}/versions", {"schema": record_schema(topic, "id")}
        self.until("a new schema", lambda: self.registry.call(*request)[0] == 200)
        self.mirror.tool("--start", "--topics", topic)
        self.wait_for_cut(self.mirror, topic, [1])
        self.next_point()

    def test_each_service_reports_an_invalid_key_store_keeps_the_previous_store_and_loads_a_renewed_store(self):
        self.assert_services_work("initial")
        first = self.issued()
        self.assertEqual(self.presented(), first)

        for name in CLIENTS + LISTENERS:
            os.truncate(self.certificates.path(f"{name}.pem"), 300)
        for name in CLIENTS:
            self.wait_for_line(name, "The client keeps its previous key store and trust store")
        for name in "registry", "connect":
            self.wait_for_line(name, "certificateReloadFailed listener=HTTPS")
        self.restart_broker()
        self.assert_services_work("invalid")
        self.assertEqual(self.presented(), first)

        for name in CLIENTS + LISTENERS:
            self.certificates.make(name)
        self.until("the renewed certificates", lambda: self.presented() == self.issued())
        # The broker now rejects the first certificates of the clients.
        self.restart_broker(ssl_truststore_location=self.certificates.authority)
        self.assert_services_work("renewed")
