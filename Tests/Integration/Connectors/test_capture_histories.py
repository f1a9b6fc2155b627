"""Plays generated database histories, and compares the captured topics with the tables.

After a history, the status must show each table as verified if the table equals its topic, and otherwise with the exact
number of differing rows. After a repair, each table must equal its topic. The oracle is a plain SELECT and a replay of
the topic. MARTLET_HISTORIES=1-300 selects the seeds. The histories of a batch share a connector and its faults, so a
seed is reproduced by playing its whole batch.
"""

import copy
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import time

from support.cluster import BINARY
from support.connect.change_capture import ChangeCaptureTestCase, ExactlyOnceCluster
from support.connect.databases import MariaDB, MySQL, PostgreSQL, eventually, needs_mysql
from support.connect.histories import BinlogHistory, PostgreSQLHistory

BATCH_SIZE, ROUNDS = 5, 8
FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-10").split("-"))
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


class Histories:
    """The test for all databases. A subclass provides the server, the histories and the failover."""

    is_exactly_once = False

    def test_the_status_shows_each_difference_between_a_table_and_its_topic_and_a_repair_removes_it(self):
        for batch in range((FIRST - 1) // BATCH_SIZE, (LAST - 1) // BATCH_SIZE + 1):
            seeds = range(batch * BATCH_SIZE + 1, (batch + 1) * BATCH_SIZE + 1)
            with self.subTest(seeds=f"{seeds[0]}-{seeds[-1]}"):
                self.play(batch, seeds)
            self.doCleanups()

    def play(self, batch, seeds):
        self.name, self.random = f"batch{batch}", random.Random(f"batch {batch}")
        self.has_replayed_events = self.has_lost_transactions = False
        repairs_itself = batch % 2 == 1
        connection = self.prepare(seeds)
        self.sql("".join(history.setup() for history in self.histories))
        schemas = "|".join(history.schema for history in self.histories)
        settings = {
            "table_include_list": rf"({schemas})\.(items|parts|children|late\d+)",
            "snapshot_mode": "when_needed",
            "verification_mode": "repair" if repairs_itself else "report",
            "value_converter_replace_null_with_default": "false",
            "max_batch_size": self.random.choice([7, 2048]),
            **self.random.choice([{}, {"skipped_operations": "none"}, FLATTENED, WITH_SCHEMAS]),
        }
        self.configure(connection, settings)
        self.start()
        self.wait_until_status_is_correct()

        faults = [self.kill_worker, self.kill_database, self.fail_over, self.lose_transactions, self.stop_connector]
        schedule = dict(zip(self.random.sample(range(ROUNDS), 2), self.random.sample(faults, 2), strict=True))
        for number in range(ROUNDS):
            schedule.get(number, self.write)()
        differences = self.wait_until_status_is_correct(allows_differences=not repairs_itself)
        print(f"seeds {seeds[0]}-{seeds[-1]}: {[fault.__name__ for fault in schedule.values()]}, {differences} differ")
        if not repairs_itself:
            self.repair_during_writes()
            self.wait_until_status_is_correct()
        for history in self.histories:
            if history.is_harmless and not self.has_lost_transactions:
                self.assertNotRegex(
                    self.worker.log(), rf"tableChecked .*tables={history.schema}\.\S+ outcome=different"
                )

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
        self.assertIn("The tables and the topics are equal.", report)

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
        """Waits until the status agrees with the oracle, and returns the number of tables that differ."""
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
            return not mismatches and [sum(map(bool, differences.values()))]

        try:
            return self.worker.wait(self.name, compare, "a correct status", timeout=90)[0]
        except AssertionError as error:
            raise AssertionError(f"{mismatches}\n{self.status()}\n{error}") from None

    def differences(self):
        """Returns, for each table, the rows of the table and of the topic for each key that differs."""
        tables = {
            f"{history.schema}.{table}": (history.keys[table], columns)
            for history in self.histories
            for table, columns in history.columns.items()
        }
        queries = "".join(
            f"SELECT '{name}', {', '.join(columns)}, 0 FROM {name};" for name, (_, columns) in tables.items()
        )
        rows, result = self.sql(queries), {}
        for name, (key, columns) in tables.items():
            in_table = [dict(zip(columns, row[1:-1], strict=True)) for row in rows if row[0] == name]
            expected = {tuple(row[column] for column in key): row for row in in_table}
            actual = {
                identity: {column: "NULL" if row.get(column) is None else str(row[column]) for column in columns}
                for identity, row in self.replay(f"{self.name}.{name}", key).items()
            }
            pairs = {each: (expected.get(each), actual.get(each)) for each in expected.keys() | actual.keys()}
            result[name] = {each: pair for each, pair in pairs.items() if pair[0] != pair[1]}
        return result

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
        cls.server = cls.start_database(cls.kind, binlog=True)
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
