"""Tests the executable on a machine without the libraries that it loads on first use."""

import os
import tempfile
import unittest

from support.cluster import BINARY, Cluster, port_is_free, run
from support.connect.databases import eventually
from support.connect.standalone_worker import StandaloneWorker
from support.console.console_client import ConsoleClient

OPTIONAL = [
    "libpq.so.5",
    "libmariadb.so.3",
    "libsqlite3.so.0",
    "libcurl.so.4",
    "libmicrohttpd.so.12",
    "libgssapi_krb5.so.2",
    "libedit.so.2",
    "libyaml-0.so.2",
]


class WithoutOptionalLibraries(unittest.TestCase):
    def hiding(self, libraries):
        """Returns a command prefix under which the dynamic loader finds an empty file for each library, and fails."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        for name in libraries:
            open(os.path.join(directory, name), "w").close()
        return ["env", f"LD_LIBRARY_PATH={directory}:{os.environ.get('LD_LIBRARY_PATH', '')}".rstrip(":")]

    def test_the_probes_the_metrics_and_the_console_need_only_libmicrohttpd(self):
        cluster = self.enterContext(Cluster(1))
        cluster.nodes[1].prefix = self.hiding(name for name in OPTIONAL if name != "libmicrohttpd.so.12")
        cluster.start(timeout=120)
        self.assertIn("kafka_server", cluster.nodes[1].metrics())
        self.assertEqual(ConsoleClient(cluster.http_port(1)).send("GET", "/api/cluster")[0], 200)

    def test_a_broker_serves_records_and_connect_names_the_missing_library(self):
        cluster, prefix = self.enterContext(Cluster(1)), self.hiding(OPTIONAL)
        cluster.nodes[1].prefix = prefix
        cluster.format()
        cluster.nodes[1].start()
        eventually(lambda: " started " in cluster.nodes[1].tail(), "the start of the node")

        def tool(*words, **options):
            return run(*prefix[1:], BINARY, *words, binary="env", **options)

        topic = "--bootstrap-server", cluster.bootstrap, "--topic", "t"
        tool("console-producer", *topic, input="hello\n")
        self.assertEqual(
            tool("console-consumer", *topic, "--partition", "0", "--offset", "0", "--max-messages", "1").stdout,
            "hello\n",
        )
        self.assertRegex(cluster.nodes[1].tail(1_000), "WARN metricsListenerDisabled .*Install libmicrohttpd12")
        self.assertTrue(port_is_free(cluster.http_port(1)))
        self.assertIn("libcurl", tool("connect", "list", check=False).stderr)
        self.assertIn("Install libyaml-0-2", tool("apply", "-f", "-", input="", check=False).stderr)

        directory = self.enterContext(tempfile.TemporaryDirectory())
        worker = StandaloneWorker(cluster, directory, cluster.port_base + 60, [*prefix, BINARY, "connect-standalone"])
        self.addCleanup(worker.kill)
        self.assertRaisesRegex(AssertionError, "libmicrohttpd", worker.start)
        worker.command[:2] = self.hiding(["libpq.so.5"])
        status, body = worker.start().request(
            "PUT",
            "/connectors/sink/config",
            {"connector.class": "JdbcSink", "topics": "t", "connection.url": "jdbc:postgresql://127.0.0.1:1/shop"},
        )
        self.assertEqual(status, 400)
        self.assertIn("libpq", body["message"])
