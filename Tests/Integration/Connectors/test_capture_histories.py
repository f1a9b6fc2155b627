"""Plays generated database histories, and compares the captured topics with the tables.

After a history, the status must show each table as verified if the table equals its topic, and otherwise with the exact
number of differing rows. After a repair, each table must equal its topic. The oracle is a plain SELECT and a replay of
the topic. MARTLET_HISTORIES=1-300 selects the seeds. The histories of a batch share a connector and its faults, so a
seed is reproduced by playing its whole batch. If MARTLET_HISTORY_RESULTS names a file, the test appends a line with the
result of each history to that file, and omits the batches that have already passed.
"""

import collections
import copy
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import time

from confluent_kafka.admin import AdminClient

from support.cluster import BINARY
from support.connect.change_capture import ChangeCaptureTestCase, ExactlyOnceCluster
from support.connect.databases import MariaDB, MySQL, PostgreSQL, eventually, needs_mysql
from support.connect.histories import BinlogHistory, PostgreSQLHistory

FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-10").split("-"))
# Starting a connector and restarting the servers cost more than a history, so a long run uses larger batches.
BATCH_SIZE, ROUNDS = 5 if LAST <= 10 else 25, 8
RESULTS = pathlib.Path(os.environ.get("MARTLET_HISTORY_RESULTS", os.devnull))
FLATTENED = {
    "transforms": "flat",
    "transforms_flat_type": "io.debezium.transforms.ExtractNewRecordState",
    "transforms_flat_delete_tombstone_handling_mode": "rewrite",
    "transforms_flat_replace_null_with_default": "false",
}
WITH_SCHEMAS = {"key_converter_schemas_enable": "true", "value_converter_schemas_enable": "true"}


def payload(data):
    document = data and json.loads(data)
    return document["payload"] if document and "payload" in document else document


def text(value):
    return "NULL" if value is None else str(value)


class Histories:
    """The test for all databases. A subclass provides the server, the histories and the failover."""

    is_exactly_once = False

    def test_the_status_shows_each_difference_between_a_table_and_its_topic_and_a_repair_removes_it(self):
        earlier_results = set(RESULTS.read_text().splitlines() if RESULTS.exists() else [])
        for batch in range((FIRST - 1) // BATCH_SIZE, (LAST - 1) // BATCH_SIZE + 1):
            seeds = range(batch * BATCH_SIZE + 1, (batch + 1) * BATCH_SIZE + 1)
            names = [f"{self.server.__class__.__name__} {seed}" for seed in seeds]
            if {f"{name} passed" for name in names} <= earlier_results:
                continue
            result = "failed"
            with self.subTest(seeds=f"{seeds[0]}-{seeds[-1]}"):
                self.addCleanup(self.delete_topics)
                self.play(batch, seeds)
                result = "passed"
            with RESULTS.open("a") as file:
                file.write("".join(f"{name} {result}\n" for name in names))
            self.doCleanups()

    def delete_topics(self):
        """Deletes the topics of a batch, which would otherwise slow down each metadata request of the later batches."""
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        if topics := self.reader.topics(f"{self.name}."):
            for deletion in admin.delete_topics(topics).values():
                deletion.result(120)
        self.reader.records.clear()

    def play(self, batch, seeds):
        self.name, self.random = f"batch{batch}", random.Random(f"batch {batch}")
        self.has_replayed_events = self.has_lost_transactions = False
        repairs_itself = batch % 2 == 1
        connection = self.prepare(seeds)
        self.sql("".join(history.setup() for history in self.histories))
        first, schemas = self.histories[0], "|".join(history.schema for history in self.histories)
        signals = "CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32), data varchar(2048))"
        self.sql(first.script([signals, *first.publish("signals")]))
        self.keyed_tables = rf"({schemas})[.](items|parts|children|late[0-9]+)"
        record_format = self.random.choice([{}, {"skipped_operations": "none"}, FLATTENED, WITH_SCHEMAS])
        # A flattened update does not identify the old row of a table without a key, so such a table cannot be replayed.
        self.captures_notes = record_format is not FLATTENED
        settings = {
            "table_include_list": self.keyed_tables + f",({schemas})[.]notes" * self.captures_notes,
            "signal_data_collection": f"{first.schema}.signals",
            "incremental_snapshot_chunk_size": 7,
            "binary_handling_mode": "hex",
            "decimal_handling_mode": "string",
            "snapshot_mode": "when_needed",
            "verification_mode": "repair" if repairs_itself else "report",
            "value_converter_replace_null_with_default": "false",
            "max_batch_size": self.random.choice([7, 2048]),
            **record_format,
        }
        self.configure(connection, settings)
        log_start = len(self.worker.log())
        self.start()
        self.wait_until_status_is_correct()

        faults = [self.kill_worker, self.kill_database, self.fail_over, self.lose_transactions, self.stop_connector]
        schedule = dict(zip(self.random.sample(range(ROUNDS), 2), self.random.sample(faults, 2), strict=True))
        snapshot_round = self.random.randrange(2 * ROUNDS)
        for number in range(ROUNDS):
            if number == snapshot_round:
                self.request_incremental_snapshot()
            schedule.get(number, self.write)()
        differing = self.wait_until_status_is_correct(allows_differences=not repairs_itself)
        if not repairs_itself:
            self.repair_during_writes()
            self.wait_until_status_is_correct()
        found = self.check_log(self.worker.log()[log_start:], differing)
        names = ", ".join(fault.__name__ for fault in schedule.values())
        print(f"seeds {seeds[0]}-{seeds[-1]} ({names}): the checks found differences in {len(found)} tables")
        if batch == 0:
            self.assert_oracle_finds_unnoticed_changes()

    def check_log(self, log, differing):
        """Checks the events that the status shows only briefly, and returns the tables in which a check has found
        differences. `differing` has tables that are known to have differed."""
        # The worker restarts a failed task, so the status can miss a failure.
        self.assertEqual(re.findall(".*taskFailed.*", log), [])
        found = set(re.findall(r"tableChecked .*tables=(\S+) outcome=different", log))
        self.assertLessEqual(differing, found)
        harmless = {history.schema for history in self.histories if history.is_harmless}
        for schema, table in (name.split(".") for name in found if not self.has_lost_transactions):
            # Events that are delivered twice add copies of the rows of a table without a key.
            if table != "notes" or not self.has_replayed_events:
                self.assertNotIn(schema, harmless, f"a check has found differences in {schema}.{table}")
        return found

    def assert_oracle_finds_unnoticed_changes(self):
        """Shows that the oracle can fail. The oracle must report the changes that a stopped connector has not seen."""
        self.worker.request("PUT", f"/connectors/{self.name}/stop")
        eventually(lambda: not json.loads(self.status())["tasks"], "the task to stop")
        expected = {}
        for history in self.histories:
            statements = [*history.upsert("items"), *history.insert_notes() * history.writes_notes]
            self.sql(history.script(statements))
            expected[f"{history.schema}.items"] = True
            if history.writes_notes and self.captures_notes:
                expected[f"{history.schema}.notes"] = True
        self.assertEqual({table: True for table, rows in self.differences().items() if rows}, expected)

    def request_incremental_snapshot(self):
        data = json.dumps({"data-collections": [self.keyed_tables]})
        self.sql(self.histories[0].script([f"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{data}')"]))

    def write(self, only_writes=False):
        self.sql("".join(history.step(only_writes) for history in self.histories))
        # The pauses let the checks and repairs of earlier steps overlap with the next step at varying points.
        time.sleep(self.random.choice([0, 0.2, 0.8]))

    def repair_during_writes(self):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen([BINARY, *self.verify_command("--repair")], text=True, **pipes) as command:
            for _ in range(4):
                self.write(only_writes=True)
            report = command.communicate(timeout=600)[0]
        # If the writes have prevented a decision or a correction, a repetition without writes must succeed.
        if "The tables and the topics are equal." not in report:
            self.assertRegex(report, r"changed during the verification|[.]notes:")
            self.assertEqual(self.verify("--repair")["outcome"], "equal", report)

    def kill_worker(self):
        self.write()
        self.worker.kill()
        self.write()
        self.worker.start()
        if not self.is_exactly_once:
            self.has_replayed_events = True
            self.start()

    def stop_connector(self):
        self.worker.request("PUT", f"/connectors/{self.name}/stop")
        self.write()
        self.write()
        self.resume_connector()

    def kill_database(self):
        self.write()
        self.server.kill()
        self.server.start()

    def fail_over(self):
        self.write()
        self.server.halt(self.SHUTDOWN)
        self.promote()

    def lose_transactions(self):
        """Fails over to a copy of the server that lacks the latest transactions."""
        self.server.halt(self.SHUTDOWN)
        subprocess.run(["cp", "-a", self.server.data, saved := f"{self.server.data}.saved"], check=True)
        self.server.start()
        histories = copy.deepcopy(self.histories)
        self.write()
        self.wait_until_status_is_correct(allows_differences=True)
        self.server.kill()
        shutil.rmtree(self.server.data)
        os.rename(saved, self.server.data)
        self.histories, self.has_lost_transactions = histories, True
        self.promote()

    def wait_until_status_is_correct(self, allows_differences=False):
        """Waits until the status agrees with the oracle, and returns the names of the tables that differ."""
        mismatches = {}

        def compare():
            shown = {name: (each["state"], each.get("differing_rows")) for name, each in self.tables().items()}
            mismatches["status"] = shown
            if not shown or any(state == "CHECKING" for state, _ in shown.values()):
                return None
            mismatches.clear()
            differences = self.differences()
            for table, keys in differences.items():
                expected = ("DIFFERS", len(keys)) if keys and allows_differences else ("VERIFIED", None)
                if shown.get(table) != expected or (keys and not allows_differences):
                    mismatches[table] = (shown.get(table), keys)
            if mismatches:
                time.sleep(1)
            return not mismatches and [{table for table, keys in differences.items() if keys}]

        try:
            return self.worker.wait(self.name, compare, "a correct status", timeout=60 + 10 * BATCH_SIZE)[0]
        except AssertionError as error:
            raise AssertionError(f"{mismatches}\n{self.status()}\n{error}") from None

    def differences(self):
        """Returns, for each table, a collection with one element for each row that differs from the topic."""
        tables, queries = {}, ""
        for history in self.histories:
            notes = {"notes": ["version", "note"]} if history.writes_notes and self.captures_notes else {}
            for table, columns in (history.columns | notes).items():
                name = f"{history.schema}.{table}"
                tables[name] = (history.keys.get(table), columns)
                expressions = ", ".join(history.expression(table, column) for column in columns)
                queries += f"SELECT '{name}', {expressions}, 0 FROM {name};"
        rows, result = self.sql(queries), {}
        for name, (key, columns) in tables.items():
            in_table = [dict(zip(columns, row[1:-1], strict=True)) for row in rows if row[0] == name]
            if not key:
                expected = collections.Counter(tuple(row.values()) for row in in_table)
                actual = self.replay_without_key(f"{self.name}.{name}", columns)
                result[name] = list(((expected - actual) + (actual - expected)).elements())
                continue
            expected = {tuple(row[column] for column in key): row for row in in_table}
            actual = {
                identity: {column: text(row.get(column)) for column in columns}
                for identity, row in self.replay(f"{self.name}.{name}", key).items()
            }
            pairs = {each: (expected.get(each), actual.get(each)) for each in expected.keys() | actual.keys()}
            result[name] = {each: pair for each, pair in pairs.items() if pair[0] != pair[1]}
        return result

    def replay_without_key(self, topic, columns):
        """Returns the number of copies of each row that the topic of a table without a key describes."""
        rows = collections.Counter()
        for event in filter(None, (payload(record.value()) for record in self.reader.read(topic))):
            if event["op"] == "t":
                rows.clear()
            if event["before"]:
                rows -= collections.Counter([tuple(text(event["before"][column]) for column in columns)])
            if event["after"]:
                rows[tuple(text(event["after"][column]) for column in columns)] += 1
        return rows

    def replay(self, topic, key_columns):
        """Returns the rows that a topic describes, and checks that no event takes a row back to an older version."""
        rows, versions = {}, {}
        for record in self.reader.read(topic):
            key, value = payload(record.key()), payload(record.value())
            if value and value.get("op") == "t":
                rows.clear()
                continue
            identity = tuple(str(key[column]) for column in key_columns)
            if value and value.get("op") == "d":
                self.assertEqual(({column: value["before"][column] for column in key}, value["after"]), (key, None))
            row = value and value.get("after", value)
            if not row or row.get("__deleted") == "true":
                rows.pop(identity, None)
                continue
            if not (self.has_replayed_events or self.has_lost_transactions):
                self.assertGreaterEqual(row["version"], versions.get(identity, 0), f"{topic} at {record.offset()}")
            rows[identity], versions[identity] = row, row["version"]
        return rows


class ExactlyOnce(ExactlyOnceCluster):
    brokers, is_exactly_once = 1, True


class WithPostgreSQL(ExactlyOnce, Histories, ChangeCaptureTestCase):
    SHUTDOWN = signal.SIGINT

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.start_database(PostgreSQL)

    def prepare(self, seeds):
        lists_tables = self.random.random() < 0.5
        self.histories = [PostgreSQLHistory(seed, lists_tables) for seed in seeds]
        self.server.sql(f"CREATE DATABASE {self.name}")
        self.addCleanup(self.drop_database)
        tables = "" if lists_tables else "FOR ALL TABLES"
        self.sql(f"CREATE PUBLICATION dbz_publication {tables} WITH (publish_via_partition_root)")
        return self.server.debezium_settings(self.name) | {"status.update.interval.ms": "200"}

    def drop_database(self):
        eventually(lambda: not self.server.sql("SELECT 1 FROM pg_replication_slots WHERE active"), "an inactive slot")
        self.server.sql(f"DROP DATABASE {self.name} WITH (FORCE)")

    def promote(self):
        pathlib.Path(marker := os.path.join(self.server.data, "standby.signal")).touch()
        self.server.give(marker)
        self.server.start()
        self.sql("SELECT pg_promote()")


class BinlogHistories(Histories):
    SHUTDOWN = signal.SIGTERM

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # These options save processor time. A killed server cannot tear a page, because the page cache survives.
        options = ["--innodb-buffer-pool-size=128M", "--innodb-doublewrite=0", "--innodb-sync-spin-loops=0"]
        cls.server = cls.start_database(cls.kind, *options, binlog=True)
        # The user has only the documented privileges, with which a server hides parts of its catalog.
        cls.server.sql("""REVOKE ALL ON *.* FROM martlet;
            GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO martlet""")

    def sql(self, statements):
        return self.server.sql(statements)

    def prepare(self, seeds):
        self.histories = [BinlogHistory(seed) for seed in seeds]
        self.addCleanup(self.sql, "".join(f"DROP DATABASE IF EXISTS {history.schema};" for history in self.histories))
        databases = ",".join(history.schema for history in self.histories)
        return self.server.debezium_settings(self.name, self.cluster.bootstrap) | {"database.include.list": databases}

    def promote(self):
        """Starts the server under a new identity, as which it has the same transactions as a replica would have."""
        pathlib.Path(self.server.data, "auto.cnf").unlink(missing_ok=True)
        self.server.options.append(f"--server-id={len(self.server.options)}")
        self.server.start()


@needs_mysql
class WithMySQL(ExactlyOnce, BinlogHistories, ChangeCaptureTestCase):
    kind = MySQL


class WithMariaDB(BinlogHistories, ChangeCaptureTestCase):
    kind = MariaDB
