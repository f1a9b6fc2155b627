"""The parts that the tests of change data capture share for all databases."""

import itertools
import json
import random
import subprocess
import threading

from support.cluster import run
from support.connect.databases import eventually
from support.connect.distributed import distributed_worker
from support.connect.standalone_worker import WorkerTestCase

ITEMS = "CREATE TABLE items (id int PRIMARY KEY, version int NOT NULL DEFAULT 0);"


class Writer(threading.Thread):
    """Runs random inserts, updates and deletes on `items` until it is stopped. Versions only ever increase."""

    def __init__(self, client, on_conflict, keys, pause):
        super().__init__()
        self.client, self.on_conflict, self.keys, self.pause = client, on_conflict, keys, pause
        self.random, self.stopping, self.rounds = random.Random(1), threading.Event(), 0
        self.versions = itertools.count(1)
        self.start()

    def statement(self):
        key = self.random.randrange(self.keys)
        if self.random.random() < 0.2:
            return f"DELETE FROM items WHERE id = {key};"
        version = next(self.versions)
        return f"INSERT INTO items (id, version) VALUES ({key}, {version}) {self.on_conflict} version = {version};"

    def run(self):
        while not self.stopping.wait(self.pause):
            # A failure is expected while a test has the server down.
            done = subprocess.run(
                self.client, text=True, capture_output=True, input="\n".join(self.statement() for _ in range(20))
            )
            self.rounds += done.returncode == 0

    def wait_for_rounds(self, count=3):
        target = self.rounds + count
        eventually(lambda: self.rounds >= target, "the writer")

    def stop(self):
        self.stopping.set()
        self.join()


class ExactlyOnceCluster:
    """A mixin that gives a test case three brokers, and distributed workers with exactly-once sources."""

    brokers = 3

    @classmethod
    def make_worker(cls, number=0):
        return distributed_worker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60 + number,
            "cluster",
            exactly_once_source_support="enabled",
            session_timeout_ms=6000,
            task_restart_backoff_ms=200,
            task_restart_backoff_max_ms=2000,
        )


class ChangeCaptureTestCase(WorkerTestCase):
    """A test case in which the connector `name` captures the table `items` into `topic`.

    The table is in the database `name` of `server`. A subclass sets these attributes and `ON_CONFLICT`, which is the
    clause that turns an INSERT statement into an upsert.
    """

    def configure(self, connection, settings):
        """Sets `config`, with background checks. The names in `settings` have underscores instead of dots."""
        self.config = {
            **connection,
            "verification.mode": "report",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "key.converter.schemas.enable": "false",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
            **{key.replace("_", "."): str(value) for key, value in settings.items()},
        }

    def start(self):
        self.create(self.name, self.config)

    def start_writer(self, keys, pause=0.02):
        writer = Writer(self.server.client(self.name), self.ON_CONFLICT, keys, pause)
        self.addCleanup(writer.stop)
        return writer

    def sql(self, statements):
        return self.server.sql(statements, self.name)

    def wait(self, condition, what):
        return self.worker.wait(self.name, condition, what)

    def status(self, name=None):
        return json.dumps(self.worker.request("GET", f"/connectors/{name or self.name}/status")[1])

    def wait_for_status(self, *texts, name=None):
        eventually(
            lambda: all(json.dumps(text)[1:-1] in self.status(name) for text in texts),
            lambda: f"{texts} in {self.status(name)}",
        )

    def tables(self):
        """Returns the verification status of each table, by the table's name."""
        tasks = json.loads(self.status()).get("tasks") or [{}]
        return {each["table"]: each for each in tasks[0].get("tables", [])}

    def wait_for_tables(self, states):
        eventually(lambda: {name: each["state"] for name, each in self.tables().items()} == states, self.status)

    def resume_connector(self):
        self.worker.request("PUT", f"/connectors/{self.name}/resume")

    def events(self):
        return [json.loads(record.value()) for record in self.reader.read(self.topic) if record.value()]

    def replayed(self):
        """Applies all events of the topic, and returns the resulting version of each row by its ID."""
        rows = {}
        for event in self.events():
            if event["after"]:
                rows[event["after"]["id"]] = event["after"]["version"]
            else:
                rows.pop(event["before"]["id"], None)
        return rows

    def assert_converges(self):
        expected = {int(key): int(version) for key, version in self.sql("SELECT id, version FROM items")}
        eventually(lambda: self.replayed() == expected, lambda: f"equal rows\n{self.worker.log()[-2000:]}", 180)

    def assert_versions_never_decrease(self):
        latest = {}
        for row in (event["after"] for event in self.events() if event["after"]):
            self.assertGreaterEqual(row["version"], latest.get(row["id"], 0), row)
            latest[row["id"]] = row["version"]

    def assert_incremental_snapshot_survives_a_restart(self, writer):
        """Restarts the connector after its first chunk, stops `writer`, and checks that no row was read twice."""
        self.wait(lambda: any(event["op"] == "r" for event in self.events()), "the first chunk")
        self.stop_connector()
        self.resume_connector()
        writer.wait_for_rounds(10)
        writer.stop()
        self.assert_converges()
        self.assert_versions_never_decrease()
        reads = [event for event in self.events() if event["op"] == "r"]
        self.assertEqual({event["source"]["snapshot"] for event in reads}, {"incremental"})
        self.assertEqual(len(reads), len({event["after"]["id"] for event in reads}))

    def assert_no_duplicates(self):
        rows = [(event["after"]["id"], event["after"]["version"]) for event in self.events() if event["after"]]
        self.assertEqual(len(rows), len(set(rows)))

    def verify_command(self, *options, name=None):
        return "connect", "verify", name or self.name, "--url", self.worker.url, *options

    def verify(self, *options, name=None):
        done = run(*self.verify_command("--json", *options, name=name), check=False)
        self.assertTrue(done.stdout, done.stderr)
        result = json.loads(done.stdout)
        self.assertEqual(done.returncode, 0 if result["outcome"] == "equal" else 1)
        return result

    def assert_findings(self, expected, *options, name=None):
        """Checks the examples of the only table, as a dictionary from each key to its finding and columns."""
        result = self.verify(*options, name=name)
        (table,) = result["tables"]
        actual = {each["key"]: " ".join([each["finding"], *each["columns"]]) for each in table["examples"]}
        self.assertEqual((actual, result["outcome"]), (expected, "different" if expected else "equal"), result)
        return table

    def assert_repairs(self, count, *options):
        result = self.verify("--repair", *options)
        self.assertEqual((result["outcome"], [each["repaired"] for each in result["tables"]]), ("equal", [count]))

    def assert_inconclusive(self, reason, *options):
        """Checks that a verification of the only table neither finds nor repairs a difference, for the given reason."""
        (table,) = self.verify(*options)["tables"]
        self.assertEqual((table["outcome"], table["repaired"]), ("incomplete", 0), table)
        self.assertIn(reason, table["skipCause"])

    def clear_warnings(self):
        run("connect", "clear-warnings", self.name, "--url", self.worker.url)

    def assert_verify_fails(self, text, *options, name=None):
        done = run(*self.verify_command(*options, name=name), check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(text, done.stdout + done.stderr)
