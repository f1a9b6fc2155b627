"""The base class of the tests of change data capture from MySQL and MariaDB."""

import contextlib
import subprocess

from support.connect.change_capture import ITEMS, ChangeCaptureTestCase
from support.connect.databases import eventually
from support.tcp_proxy import StallingProxy

SIGNALS = "CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048));"


def insert(keys):
    return f"INSERT INTO items (id) VALUES {', '.join(f'({key})' for key in keys)};" if keys else ""


class BinlogTestCase(ChangeCaptureTestCase):
    """A test case whose tests share a server of the class `kind`, unless a test replaces `server`."""

    ON_CONFLICT = "ON DUPLICATE KEY UPDATE"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.start_database(cls.kind, binlog=True)

    def start_server(self, number, *options, kind=None, binlog=True):
        """Starts a server that only the current test uses."""
        server = (kind or self.kind)(self.cluster.port_base + 50 + number, *options, binlog=binlog)
        self.addCleanup(server.stop)
        return server

    def prepare(self, name, setup=ITEMS, rows=0, **settings):
        self.name, self.topic = name, f"{name}.{name}.items"
        self.server.sql(f"CREATE DATABASE {name}")
        self.sql(setup + insert(range(1, rows + 1)))
        self.configure(self.server.debezium_settings(name, self.cluster.bootstrap), settings)

    def connect_through_proxy(self):
        port = self.cluster.port_base + 59
        proxy = StallingProxy({port: self.server.port})
        self.addCleanup(proxy.stop)
        self.config["database.port"] = str(port)
        return proxy

    def set_global(self, variable, value):
        """Changes a server setting until the test ends."""
        ((old,),) = self.server.sql(f"SELECT @@global.{variable}")
        self.addCleanup(self.server.sql, f"SET GLOBAL {variable} = {old if old.isdigit() else repr(old)}")
        self.server.sql(f"SET GLOBAL {variable} = {value}")

    @contextlib.contextmanager
    def session(self, statements):
        """Runs statements, and keeps their session open with its locks and its transaction."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(self.server.client(self.name), text=True, **pipes) as client:
            print(f"{statements}; SELECT 'done';", file=client.stdin, flush=True)
            self.assertEqual(client.stdout.readline(), "done\n")
            yield client.stdin

    def start_streaming(self):
        self.start()
        self.wait(lambda: self.worker.offset(self.name).keys() & {"file", "snapshot"} == {"file"}, "the stream")

    def wait_until_committed(self):
        """Waits until the connector's committed offset covers the whole binlog."""
        end = self.server.binlog_position()
        self.wait(lambda: tuple(map(self.worker.offset(self.name).get, ("file", "pos"))) >= end, "the offset")

    def stop_connector(self):
        self.worker.request("PUT", f"/connectors/{self.name}/stop")
        eventually(lambda: '"tasks": []' in self.status(), self.status)

    def reconfigure(self, **settings):
        self.worker.create(self.name, self.config | {key.replace("_", "."): value for key, value in settings.items()})

    def signal(self, kind, data="NULL"):
        return f"INSERT INTO signals VALUES (uuid(), '{kind}-snapshot', {data});"

    def snapshot_signal(self, more=""):
        return self.signal("execute", f"""'{{"data-collections": ["{self.name}.items"]{more}}}'""")

    def changes(self):
        """Returns the operation and the row's ID of each event."""
        return [(event["op"], (event["after"] or event["before"])["id"]) for event in self.events()]

    def assert_changes(self, expected):
        self.wait(lambda: len(self.events()) >= len(expected), f"{len(expected)} events")
        self.assertEqual(self.changes(), expected)

    def assert_converges(self):
        """Waits until the topic reproduces the table, and fails early if the task fails."""
        expected = {int(key): int(version) for key, version in self.sql("SELECT id, version FROM items")}
        self.wait(lambda: self.replayed() == expected, "equal rows")

    def assert_fails(self, *texts):
        failure = eventually(lambda: self.worker.failure(self.name), lambda: f"a failure: {self.status()}")
        for text in texts:
            self.assertIn(text, failure)

    def wait_for_recovery(self):
        eventually(lambda: not self.worker.failure(self.name), self.status)

    def wait_for_warning(self, text):
        self.wait(lambda: text in self.worker.warnings(self.name), f"a warning with '{text}'")
