"""Plays generated database histories, and compares the tables with the copies of a consumer.

The oracle is a plain SELECT, and a consumer that has applied every record, including the records that have expired
since. The status may show a table as VERIFIED only if the consumer's copy equals the table and the consumer has missed
no event, and as DIFFERS only if the copy is wrong. The history must justify each warning. A repair must not make a copy
worse. If the configuration allows a conclusive comparison, the status must have the exact number of differing rows, and
a repair must make the copy equal to the table.

MARTLET_HISTORIES=1-300 selects the seeds. The histories of a batch share a connector, its settings and its faults, so a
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
import traceback

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import BINARY
from support.connect.capture_pipelines import PIPELINES, converters, route
from support.connect.change_capture import ChangeCaptureTestCase, ExactlyOnceCluster
from support.connect.databases import MariaDB, MySQL, PostgreSQL, eventually, needs_mysql
from support.connect.histories import BinlogHistory, PostgreSQLHistory
from support.schemas.serde_scenarios import REGISTRY_URL, start_registry

FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-10").split("-"))
BATCH_SIZE, ROUNDS = 5, 8
POLL_SECONDS = 0.7
RESULTS = pathlib.Path(os.environ.get("MARTLET_HISTORY_RESULTS", os.devnull))
# The rows that a connector of another database writes to a shared topic.
SHARD_ROWS = {(str(key),): {"id": str(key), "version": "1", "note": "shard"} for key in range(1000, 1005)}


def text(value):
    return "NULL" if value is None else str(value)


def numbered_copies(counts):
    return {(row, number): row for row, count in counts.items() for number in range(count)}


class Histories:
    """The test for all databases. A subclass provides the server, the histories and the failover."""

    is_exactly_once = False

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        registry = start_registry(cls, cls.cluster)
        # The histories drop and rename columns.
        registry.set_compatibility(level="NONE")
        cls.converters = converters(registry, REGISTRY_URL)

    def test_the_status_agrees_with_the_copy_of_a_consumer_and_no_repair_makes_the_copy_worse(self):
        earlier_results = set(RESULTS.read_text().splitlines() if RESULTS.exists() else [])
        for batch in range((FIRST - 1) // BATCH_SIZE, (LAST - 1) // BATCH_SIZE + 1):
            seeds = range(batch * BATCH_SIZE + 1, (batch + 1) * BATCH_SIZE + 1)
            names = [f"{self.server.__class__.__name__} {seed}" for seed in seeds]
            if {f"{name} passed" for name in names} <= earlier_results:
                continue
            result = "failed"
            with self.subTest(seeds=f"{seeds[0]}-{seeds[-1]}"):
                self.addCleanup(self.delete_topics)
                try:
                    self.play(batch, seeds)
                except Exception:
                    # pytest reports the details only after the last batch, which may be an hour later.
                    print(traceback.format_exc())
                    raise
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
        self.name, self.random = f"batch{batch}", random.Random(f"{type(self).__name__} {batch}")
        self.has_replayed_events = self.has_lost_transactions = self.is_acknowledged = False
        self.shard_has_same_prefix = batch % 4 < 2
        self.expired_tables, self.rolled_back_tables, self.outbox_events = set(), set(), 0
        self.decoded = collections.defaultdict(list)
        self.repairs_itself = batch % 2 == 1
        self.choose_settings()
        connection = self.prepare(seeds)
        self.create_tables()
        self.configure_connector(connection, "repair" if self.repairs_itself else "report")
        if self.has_shard:
            self.capture_shard()
        log_start = len(self.worker.log())
        self.start()
        self.wait_until_status_is_correct()

        faults = [self.kill_worker, self.kill_database, self.fail_over, self.stop_connector]
        # Without a new snapshot, the task fails if the database has lost transactions that the task has streamed.
        faults += [self.lose_transactions] * self.reads_existing_rows
        chosen = self.random.sample(faults, 2) + [self.expire_records] * self.has_retention
        schedule = dict(zip(self.random.sample(range(ROUNDS), len(chosen)), chosen, strict=True))
        names = ", ".join(fault.__name__ for fault in chosen)
        print(f"seeds {seeds[0]}-{seeds[-1]}: {self.description}; {names}")
        snapshot_round = self.random.randrange(2 * ROUNDS)
        for number in range(ROUNDS):
            if number == snapshot_round:
                self.request_incremental_snapshot()
            schedule.get(number, self.write)()
        # The status can list this table only after the task has seen the effects of all earlier steps.
        self.sql(self.histories[0].script(self.histories[0].add_empty_table()))
        differing = self.wait_until_status_is_correct(allows_differences=not self.repairs_itself)
        states = {"after the history": self.count_states()}
        if not self.repairs_itself:
            self.random.choice([self.repair_during_writes, self.repair_without_writes])()
            self.wait_until_status_is_correct()
        self.clear_warnings()
        self.is_acknowledged = True
        self.wait_until_status_is_correct()
        self.assert_outbox_has_only_its_events()
        states["after the repair and clear-warnings"] = self.count_states()
        log = self.worker.log()[log_start:]
        found = self.check_log(log, differing)
        repaired = [int(rows) for rows in re.findall(r"tableChecked .*repairedRows=([1-9]\d*)", log)]
        totals = {"tables that differed": len(found), "repairs": len(repaired), "repaired rows": sum(repaired)}
        print(json.dumps(states | totals))
        if batch == 0:
            self.assert_oracle_finds_unnoticed_changes()

    def count_states(self):
        return collections.Counter(each["state"] for each in self.tables().values())

    def choose_settings(self):
        self.pipeline, self.converter = self.random.choice(PIPELINES), self.random.choice(self.converters)
        self.reads_existing_rows = self.random.random() < 0.75
        self.has_retention, self.has_outbox, self.has_shard = (self.random.random() < 0.35 for _ in range(3))
        options = {
            "no initial snapshot": not self.reads_existing_rows,
            "outbox": self.has_outbox,
            "shared topic": self.has_shard,
        }
        self.description = ", ".join([self.pipeline.name, self.converter.name, *filter(options.get, options)])

    def create_tables(self):
        first = self.histories[0]
        self.sql("".join(history.setup() for history in self.histories))
        shard_rows = ", ".join(f"({key}, 1, 'shard')" for (key,) in SHARD_ROWS)
        statements = [
            "CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32), data varchar(2048))",
            "CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype varchar(9), aggregateid varchar(9), payload text)",
            "CREATE TABLE shard (id int PRIMARY KEY, version int NOT NULL, note varchar(40))",
            f"INSERT INTO shard VALUES {shard_rows}",
        ]
        self.sql(first.script([*statements, *first.publish("signals, outbox")]))
        self.outbox, self.shared_table = f"{first.schema}.outbox", f"{first.schema}.parts"

    def configure_connector(self, connection, verification_mode):
        first, schemas = self.histories[0], "|".join(history.schema for history in self.histories)
        self.keyed_tables = rf"({schemas})[.](items|parts|children|late[0-9]+)"
        # A flattened update does not identify the old row of a table without a key, so such a table cannot be replayed.
        tables = [self.keyed_tables, *[f"({schemas})[.]notes"] * self.pipeline.has_envelope]
        settings = {
            "table_include_list": ",".join(tables + [self.outbox] * self.has_outbox),
            "signal_data_collection": f"{first.schema}.signals",
            "incremental_snapshot_chunk_size": 7,
            "binary_handling_mode": "hex",
            "decimal_handling_mode": "string",
            "snapshot_mode": "when_needed" if self.reads_existing_rows else "no_data",
            "verification_mode": verification_mode,
            "max_batch_size": self.random.choice([7, 2048]),
        }
        self.configure(connection, settings)
        self.config = {name: value for name, value in self.config.items() if "converter" not in name}
        self.config |= self.converter.config()
        if not self.has_outbox:
            self.config |= self.pipeline.config()
            return
        router = {
            "type": "io.debezium.transforms.outbox.EventRouter",
            "route.topic.replacement": self.name + ".outbox.${routedByValue}",
            "predicate": "outbox",
        }
        self.config |= self.pipeline.config(before=[router], conditions={"predicate": "outbox", "negate": "true"})
        self.config |= {
            "predicates": "outbox",
            "predicates.outbox.type": "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
            "predicates.outbox.pattern": ".*outbox.*",
        }

    def topic_of(self, table):
        return f"{self.name}.{table}{self.pipeline.topic_suffix}"

    def capture_shard(self):
        """Lets another connector write its rows to the topic of a captured table, as the connector of a shard does."""
        name, topic = f"{self.name}shard", self.topic_of(self.shared_table)
        reroute = route(".*[.]shard.*", topic)
        config = self.config | self.pipeline.config(after=[reroute]) | self.identity_settings(name)
        config = {key: value for key, value in config.items() if not re.search("predicate|negate|signal", key)}
        config |= {"table.include.list": f"{self.histories[0].schema}.shard", "snapshot.mode": "initial"}
        config |= {"topic.prefix": self.name} if self.shard_has_same_prefix else {}
        self.worker.create(name, config | {"verification.mode": "off"})
        try:
            self.worker.wait(name, lambda: len(self.reader.read(topic)) == len(SHARD_ROWS), "the rows of the shard")
        finally:
            self.worker.delete(name)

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
            has_copies = table == "notes" and self.has_replayed_events
            # A repair that the task has requested also writes the rows whose records have expired.
            is_refilled = self.repairs_itself and f"{schema}.{table}" in self.expired_tables
            if not (has_copies or is_refilled):
                self.assertNotIn(schema, harmless, f"a check has found differences in {schema}.{table}\n{log}")
        return found

    def assert_oracle_finds_unnoticed_changes(self):
        """Shows that the oracle can fail. The oracle must report the changes that a stopped connector has not seen."""
        self.worker.request("PUT", f"/connectors/{self.name}/stop")
        eventually(lambda: not json.loads(self.status())["tasks"], "the task to stop")
        expected, before = {}, self.differences()
        for history in self.histories:
            statements = [*history.upsert("items"), *history.insert_notes() * history.writes_notes]
            self.sql(history.script(statements))
            expected[f"{history.schema}.items"] = True
            if history.writes_notes and self.pipeline.has_envelope:
                expected[f"{history.schema}.notes"] = True
        self.assertEqual({table: True for table, rows in self.differences().items() if rows != before[table]}, expected)

    def request_incremental_snapshot(self):
        data = json.dumps({"data-collections": [self.keyed_tables]})
        self.sql(self.histories[0].script([f"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{data}')"]))

    def write(self, only_writes=False):
        self.sql("".join(history.step(only_writes) for history in self.histories))
        if self.has_outbox:
            self.outbox_events += 1
            insert = f"INSERT INTO {self.outbox} VALUES ({self.outbox_events}, 'order', '1', '{self.outbox_events}')"
            # Delete the row of the previous event only now, as a scheduled job that empties the outbox would.
            self.sql(f"DELETE FROM {self.outbox}; {insert};")
        # The pauses let the checks and repairs of earlier steps overlap with the next step at varying points.
        time.sleep(self.random.choice([0, 0.2, 0.8]))

    def repair_during_writes(self):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen([BINARY, *self.verify_command("--repair")], text=True, **pipes) as command:
            for _ in range(4):
                self.write(only_writes=True)
            report = command.communicate(timeout=600)[0]
        # If the writes have prevented a decision or a correction, a repetition without writes must succeed.
        if command.returncode != 0 and not re.search(r"^No difference remains", report, re.MULTILINE):
            self.assertRegex(report, r"changed during the verification|[.]notes:")
        self.assertNotEqual(self.verify("--repair")["outcome"], "different", report)

    def repair_without_writes(self):
        self.verify()
        before = self.differences()
        self.assertNotEqual(self.verify("--repair")["outcome"], "different")
        for table, rows in self.differences().items():
            self.assertLessEqual(rows.items(), before[table].items(), f"the repair has made the copy of {table} worse")

    def assert_outbox_has_only_its_events(self):
        if self.has_outbox and not (self.has_replayed_events or self.has_lost_transactions):
            records = self.reader.read(f"{self.name}.outbox.order")
            payloads = [self.converter.decode(record.value()) for record in records]
            self.assertEqual(payloads, [str(number + 1) for number in range(self.outbox_events)])

    def expire_records(self):
        """Deletes the records of some topics after the consumer has read them, as retention does."""
        self.write()
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        for table in self.table_definitions():
            if self.random.random() < 0.5 and (records := self.reader.read(self.topic_of(table))):
                partition = TopicPartition(self.topic_of(table), 0, records[-1].offset() + 1)
                admin.delete_records([partition])[partition].result(120)
                self.expired_tables.add(table)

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
        self.rolled_back_tables = set(self.table_definitions())
        self.promote()

    def wait_until_status_is_correct(self, allows_differences=False):
        """Waits until the status agrees with the oracle, and returns the tables that the status shows as different."""
        mismatches, checked_again = {}, set()

        def compare():
            time.sleep(POLL_SECONDS)
            mismatches["status"] = shown = self.tables()
            if not shown or any(each["state"] == "CHECKING" for each in shown.values()):
                return None
            mismatches.clear()
            warnings = self.worker.warnings(self.name)
            for table, rows in self.differences().items():
                status = shown.get(table, {"state": None})
                # The status has a limited number of warnings.
                has_warning = bool(re.search(f"table {table} (differs|may be)", warnings))
                has_warning = None if not has_warning and "The status omits" in warnings else has_warning
                is_correct = self.is_status_correct(table, status, rows, has_warning)
                if not is_correct or (status["state"] == "DIFFERS" and not allows_differences):
                    mismatches[table] = (status, has_warning, rows)
                # The count dates from the last check, and later writes may have corrected some rows of the copy.
                is_outdated = status["state"] == "DIFFERS" and status["differing_rows"] > len(rows)
                if is_outdated and allows_differences and not self.repairs_itself and table not in checked_again:
                    checked_again.add(table)
                    print(f"checking {table} again, because it has fewer differences than at its last check")
                    self.verify("--table", table)
            # The topic of an outbox is not a copy of its table.
            if self.has_outbox and shown.get(self.outbox, {}).get("state") != "UNVERIFIED":
                mismatches[self.outbox] = shown.get(self.outbox)
            return not mismatches and [{table for table, each in shown.items() if each["state"] == "DIFFERS"}]

        try:
            return self.worker.wait(self.name, compare, "a correct status", timeout=60 + 10 * BATCH_SIZE)[0]
        except AssertionError as error:
            raise AssertionError(f"{self.description}\n{mismatches}\n{self.status()}\n{error}") from None

    def is_status_correct(self, table, status, rows, has_warning):
        """`rows` has the row in the table and the row in the consumer's copy for each key in which they differ.
        `has_warning` is None if the status may have omitted the table's warning."""
        wrong = [
            (in_table, in_copy)
            for in_table, in_copy in rows.values()
            if (in_copy or self.reads_existing_rows) and (in_table or not self.pipeline.discards_deletes)
        ]
        has_missed, may_have_missed, is_altered = self.incidents(table)
        warns, is_silent = has_warning is not False, has_warning is not True
        if status["state"] == "VERIFIED":
            return not rows and not has_missed and is_silent
        if status["state"] == "DIFFERS":
            count = status["differing_rows"]
            return warns and (count == len(wrong) if self.is_conclusive(table) else 0 < count <= len(wrong))
        if status["state"] != "UNVERIFIED":
            return False
        reports_loss = "may have missed" in status["detail"]
        if reports_loss or self.is_conclusive(table):
            return reports_loss and may_have_missed and warns and not rows
        # Events that are delivered twice add copies of the rows of a table without a key, with or without a warning.
        has_extra_copies = table.endswith(".notes") and self.has_replayed_events
        if self.is_acknowledged:
            return is_silent
        if has_missed or (wrong and not has_extra_copies):
            return warns
        return is_silent or may_have_missed or is_altered or has_extra_copies

    def incidents(self, table):
        """Returns whether the consumer has missed an event of a table, whether the connector has reason to assume a
        missed event, and whether DDL has changed the table. Missed events do not count after `clear-warnings`."""
        history, name = self.table_definitions()[table][0], table.split(".")[1]
        has_missed = name in history.missed or table in self.rolled_back_tables
        if name == "items" and history.versions_in_doubt:
            rows = (self.pipeline.row(value) for _, value, _ in self.decoded_records(self.topic_of(table)) if value)
            has_missed |= not history.versions_in_doubt <= {row["version"] for row in rows if row}
        # Lost transactions and a statement that is logged as text can concern any table.
        affects_all = self.has_lost_transactions or any(each.has_logged_statement for each in self.histories)
        may_have_missed = has_missed or affects_all or name in history.unprovable
        is_open = not self.is_acknowledged
        return has_missed and is_open, may_have_missed and is_open, name in history.altered

    def is_conclusive(self, table):
        """Returns whether the connector's settings and the topic allow a comparison that finds every difference."""
        # An outbox router could write the events of one table to the topic of another table.
        shows_origin = self.pipeline.origin == "table" or (self.pipeline.origin == "connector" and not self.has_outbox)
        is_shared = self.has_shard and table == self.shared_table
        is_complete = self.reads_existing_rows and not self.pipeline.discards_deletes
        return shows_origin and is_complete and not is_shared and table not in self.expired_tables

    def table_definitions(self):
        """Returns the history, the key columns and all columns of each captured table, by the table's name."""
        tables = {}
        for history in self.histories:
            notes = {"notes": ["version", "note"]} if history.writes_notes and self.pipeline.has_envelope else {}
            for table, columns in (history.columns | notes).items():
                tables[f"{history.schema}.{table}"] = (history, history.keys.get(table), columns)
        return tables

    def differences(self):
        """Returns, for each table, the pair of the table's row and the consumer's row for each key that differs.

        In a table without a key, the key of a row consists of the row's values and the number of the copy.
        """
        tables, queries = self.table_definitions(), ""
        for name, (history, _, columns) in tables.items():
            expressions = ", ".join(history.expression(name.split(".")[1], column) for column in columns)
            queries += f"SELECT '{name}', {expressions}, 0 FROM {name};"
        rows, result = self.sql(queries), {}
        for name, (_, key, columns) in tables.items():
            in_table = [dict(zip(columns, row[1:-1], strict=True)) for row in rows if row[0] == name]
            if key:
                expected = {tuple(row[column] for column in key): row for row in in_table}
                actual = {
                    identity: {column: text(row.get(column)) for column in columns}
                    for identity, row in self.replay(self.topic_of(name), key).items()
                }
            else:
                expected = numbered_copies(collections.Counter(tuple(row.values()) for row in in_table))
                actual = numbered_copies(self.replay_without_key(self.topic_of(name), columns))
            if self.has_shard and name == self.shared_table:
                self.remove_shard_rows(actual)
            pairs = {each: (expected.get(each), actual.get(each)) for each in expected.keys() | actual.keys()}
            result[name] = {each: pair for each, pair in pairs.items() if pair[0] != pair[1]}
        return result

    def remove_shard_rows(self, replayed):
        """Checks that no repair has deleted or changed the rows of the other connector."""
        rows = {key: replayed.pop(key) for key in SHARD_ROWS if key in replayed}
        # A truncate event deletes all rows of a consumer's copy.
        if rows or "skipped.operations" not in self.pipeline.settings:
            self.assertEqual(rows, SHARD_ROWS)

    def decoded_records(self, topic):
        """Returns the key, the value and the offset of each record that the consumer has ever read from a topic."""
        decode, decoded = self.converter.decode, self.decoded[topic]
        decoded += [
            (record.key() and decode(record.key()), record.value() and decode(record.value()), record.offset())
            for record in self.reader.read(topic)[len(decoded) :]
        ]
        return decoded

    def replay_without_key(self, topic, columns):
        """Returns the number of copies of each row that the topic of a table without a key describes."""
        rows = collections.Counter()
        for event in (value for _, value, _ in self.decoded_records(topic) if value):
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
        for key, value, offset in self.decoded_records(topic):
            if value and value.get("op") == "t":
                rows.clear()
                continue
            identity = tuple(str(key[column]) for column in key_columns)
            if value and value.get("op") == "d":
                self.assertEqual(({column: value["before"][column] for column in key}, value["after"]), (key, None))
            row = value and self.pipeline.row(value)
            if not row:
                rows.pop(identity, None)
                continue
            if not (self.has_replayed_events or self.has_lost_transactions):
                self.assertGreaterEqual(row["version"], versions.get(identity, 0), f"{topic} at {offset}")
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

    def identity_settings(self, name):
        return {"topic.prefix": name, "slot.name": name}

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
        # These options save processor time. The doublewrite buffer stays on, because SIGKILL can interrupt a write.
        options = ["--innodb-buffer-pool-size=128M", "--innodb-sync-spin-loops=0"]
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

    def identity_settings(self, name):
        settings = self.server.debezium_settings(name, self.cluster.bootstrap)
        return settings | {"database.include.list": self.histories[0].schema}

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
