"""Tests that the Iceberg sink commits whole transactions of a capture connector, and tags common positions."""

import concurrent.futures
import contextlib
import glob
import json
import os
import threading

from support.connect.databases import MariaDB, PostgreSQL, eventually
from support.connect.standalone_worker import StandaloneWorker
from support.iceberg import faults
from support.iceberg.readers import DuckDB, local_path, reader
from support.iceberg.sink_case import INTERVAL, NO_MAINTENANCE, IcebergTestCase
from support.iceberg.table_check import assert_table_has, live_files

ACCOUNTS = 6
TABLES = "accounts", "counter", "ledger"


class Transactions:
    """The tests for all databases. A subclass defines `sql`, `capture_settings`, and the constants.

    Transfer N moves money between two accounts, sets the counter to N, and adds two rows to a ledger without a key.
    """

    @classmethod
    def make_worker(cls):
        # The offsets lag behind the topics, so a killed worker repeats events.
        return StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            file_connector_directories=cls.directory,
            offset_flush_interval_ms=60_000,
            consumer_session_timeout_ms=2500,
            consumer_heartbeat_interval_ms=300,
        )

    def setUp(self):
        super().setUp()
        self.use(self.path)
        self.server.sql(f"CREATE DATABASE {self.topic}")
        self.transfers, self.sink_settings = 0, {}
        self.sql(f"""CREATE TABLE accounts (id int PRIMARY KEY, balance int, step int);
            CREATE TABLE counter (id int PRIMARY KEY, step int); CREATE TABLE ledger (step int);
            INSERT INTO accounts VALUES {", ".join(f"({number}, 0, 0)" for number in range(ACCOUNTS))};
            INSERT INTO counter VALUES (1, 0); INSERT INTO ledger VALUES (0), (0); {self.PREPARATION}""")

    def sql(self, statements):
        return self.server.sql(statements, self.topic)

    def start(self, tables=TABLES):
        self.create("capture", self.capture_settings() | {"max.batch.size": "7"})
        sink = {
            "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
            "topics.regex": rf"{self.topic}\..+\..+",
            "iceberg.tables.upsert-mode-enabled": "true",
            INTERVAL: "100",
        }
        self.create(self.topic, sink | self.catalog_settings | self.sink_settings)
        self.wait_for_tag(lambda cut: set(tables) <= self.names(cut["tables"]))

    def transfer(self, step):
        source, target = step % ACCOUNTS, (step + 1) % ACCOUNTS
        return f"""UPDATE accounts SET balance = balance - {step}, step = {step} WHERE id = {source};
            INSERT INTO ledger VALUES ({step}); UPDATE counter SET step = {step}; INSERT INTO ledger VALUES ({step});
            UPDATE accounts SET balance = balance + {step}, step = {step} WHERE id = {target};"""

    @contextlib.contextmanager
    def concurrent_transfers(self):
        has_ended, errors = threading.Event(), []

        def run():
            try:
                while not has_ended.wait(0.1):
                    steps = range(self.transfers + 1, self.transfers + 6)
                    self.sql("".join(f"BEGIN; {self.transfer(step)} COMMIT;" for step in steps))
                    self.transfers = steps[-1]
            except AssertionError as error:
                errors.append(error)

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()
        self.assertEqual(errors, [])

    def published_file(self, suffix):
        return f"{local_path(self.path.warehouse)}/martlet-{self.topic}.{suffix}"

    def published(self):
        with contextlib.suppress(FileNotFoundError), open(self.published_file("json")) as file:
            return json.load(file)
        return {"number": 0, "tables": [], "omitted": []}

    @staticmethod
    def names(entries):
        return {each["source"].split(".")[1] for each in entries if "source" in each}

    def wait_for_tag(self, condition):
        return eventually(
            lambda: condition(cut := self.published()) and cut,
            lambda: f"a tag instead of {self.published()}: {self.status()}\n{self.worker.log()[-3000:]}",
        )

    def wait_for_next_tag(self):
        """Returns a newer tag that includes all tables."""
        number = self.published()["number"]
        return self.wait_for_tag(lambda cut: cut["number"] > number and set(TABLES) <= self.names(cut["tables"]))

    def copy_of(self, name):
        return self.table(f"{self.topic}.{self.SCHEMA or self.topic}.{name}")

    def rows_at_tag(self, name, cut):
        table = self.copy_of(name)
        return reader(DuckDB).rows_of_snapshot(table, table.refs()[cut["tag"]].snapshot_id)

    def history(self, name):
        """Returns the rows of each snapshot, from the oldest to the newest."""
        table = self.copy_of(name)
        return [reader(DuckDB).rows_of_snapshot(table, each.snapshot_id) for each in table.snapshots()]

    def assert_whole_transfers(self, accounts=None, ledger=None):
        """Checks the rows of one table, and returns the number of the last transfer that they have."""
        step = max(row["step"] for row in accounts or ledger)
        if accounts:
            self.assertEqual((len(accounts), sum(row["balance"] for row in accounts)), (ACCOUNTS, 0))
        else:
            self.assertEqual(sorted(row["step"] for row in ledger), sorted([*range(step + 1)] * 2))
        return step

    def assert_consistent(self, cut):
        (counter,) = self.rows_at_tag("counter", cut)
        for name in "accounts", "ledger":
            self.assertEqual(self.assert_whole_transfers(**{name: self.rows_at_tag(name, cut)}), counter["step"])
        return counter["step"]

    def assert_histories_advance(self):
        self.wait_for_tag(
            lambda cut: set(TABLES) <= self.names(cut["tables"]) and self.assert_consistent(cut) == self.transfers
        )
        self.stop_sink()
        for steps in (
            [rows[0]["step"] for rows in self.history("counter")],
            [self.assert_whole_transfers(accounts=rows) for rows in self.history("accounts")],
            [self.assert_whole_transfers(ledger=rows) for rows in self.history("ledger")],
        ):
            self.assertEqual(steps, sorted(steps))
            self.assertEqual(steps[-1], self.transfers)

    def test_a_join_of_the_published_views_is_consistent_under_concurrent_transfers(self):
        with self.concurrent_transfers():
            self.start()
            for _ in range(4):
                self.assert_consistent(self.wait_for_next_tag())
                with open(self.published_file("sql")) as file:
                    database = reader(DuckDB).database.execute(file.read())
                query = """SELECT step, (SELECT max(step) FROM accounts), (SELECT count(*) // 2 - 1 FROM ledger)
                    FROM counter"""
                self.assertEqual(len(set(database.execute(query).fetchone())), 1)
        self.assert_histories_advance()

    def test_no_table_returns_to_an_earlier_state_after_the_worker_is_killed(self):
        self.start()
        with self.concurrent_transfers():
            for _ in range(2):
                self.assert_consistent(self.wait_for_next_tag())
                tags = {name: ref.snapshot_id for name, ref in self.copy_of("counter").refs().items()}
                # Without a sink, the capture task stores no offset for a minute.
                self.stop_sink()
                start, topic = self.transfers, f"{self.topic}.{self.SCHEMA or self.topic}.counter"
                eventually(lambda: self.reader.end(topic) > start + 100, "further events")  # noqa: B023
                self.restart_worker()
                self.resume_sink()
                self.assert_consistent(self.wait_for_next_tag())
                del tags["main"]
                self.assertEqual({name: self.copy_of("counter").refs()[name].snapshot_id for name in tags}, tags)
        self.assert_histories_advance()


class WithPostgreSQL(Transactions, IcebergTestCase):
    SCHEMA, PREPARATION = "public", "ALTER TABLE ledger REPLICA IDENTITY FULL"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.start_database(PostgreSQL)

    def capture_settings(self):
        return self.server.debezium_settings(self.topic)

    def test_a_transaction_beyond_the_buffer_becomes_one_snapshot_and_leaves_no_other_files(self):
        self.sql("CREATE TABLE big (id int PRIMARY KEY, n int); INSERT INTO big SELECT generate_series(1, 300), 0")
        self.sink_settings = {"iceberg.buffer.bytes.max": "20000"} | NO_MAINTENANCE
        self.start(["big"])
        self.sql("""BEGIN; UPDATE big SET n = 1 WHERE id > 50; DELETE FROM big WHERE id % 2 = 0; ALTER TABLE big ADD m int;
            INSERT INTO big SELECT generate_series(301, 400), 2, 3; UPDATE big SET n = 4 WHERE id > 390; COMMIT""")
        self.wait_for_tag(lambda cut: "big" in self.names(cut["tables"]) and len(self.rows_at_tag("big", cut)) != 300)
        self.stop_sink()
        rows = self.sql("SELECT row_to_json(big) FROM big")
        assert_table_has(table := self.copy_of("big"), [json.loads(text) for (text,) in rows])
        self.assertEqual([len(rows) for rows in self.history("big")], [300, 250])
        reached = set()
        for snapshot in table.snapshots():
            for manifest in snapshot.manifests(table.io):
                entries = manifest.fetch_manifest_entry(table.io)
                reached |= {manifest.manifest_path, *(each.data_file.file_path for each in entries)}
            reached.add(snapshot.manifest_list)
        directory = local_path(table.location())
        files = glob.glob(f"{directory}/data/*") + glob.glob(f"{directory}/metadata/*.avro")
        self.assertEqual(set(map(os.path.basename, files)), set(map(os.path.basename, reached)))
        self.assertGreater(len(live_files(table)), 3)

    def test_deferred_commits_to_a_rest_catalog_survive_lost_responses_with_several_partitions(self):
        self.use(self.rest)
        self.create_topic(3, f"{self.topic}.public.accounts")
        self.sink_settings = {"iceberg.buffer.bytes.max": "5000", "iceberg.cuts.location": self.path.warehouse}
        self.start()
        with self.concurrent_transfers():
            for fault in faults.lose_response, faults.lose_request, faults.lose_response:
                for _ in range(2):
                    self.faults.inject(fault)
                self.assert_consistent(self.wait_for_next_tag())
        self.assert_histories_advance()

    def test_no_snapshot_has_a_large_value_that_a_later_transaction_has_written(self):
        self.sql("""CREATE TABLE documents (id int PRIMARY KEY, step int, body text);
            ALTER TABLE documents ALTER body SET STORAGE EXTERNAL; INSERT INTO documents VALUES (1, 0, repeat('0 ', 2000))""")
        # Only every third transaction writes the value. The connector reads it from the table for the others.
        self.transfer = lambda step: (
            f"UPDATE documents SET step = {step}" + (f", body = repeat('{step} ', 2000);" if step % 3 == 0 else ";")
        )
        self.start()
        with self.concurrent_transfers():
            self.worker.request("PUT", "/connectors/capture/pause")
            eventually(lambda: self.transfers > 100, "a backlog")
            self.worker.request("PUT", "/connectors/capture/resume")
            for _ in range(4):
                self.wait_for_next_tag()
        self.wait_for_tag(lambda cut: self.rows_at_tag("documents", cut)[0]["step"] == self.transfers)
        self.stop_sink()
        for (row,) in self.history("documents"):
            self.assertEqual(int(row["body"].split()[0]), row["step"] - row["step"] % 3)

    def test_a_tag_follows_although_every_batch_reads_a_large_value_of_a_changing_row(self):
        self.sql("""CREATE TABLE documents (id int PRIMARY KEY, step int, body text);
            ALTER TABLE documents ALTER body SET STORAGE EXTERNAL; INSERT INTO documents VALUES (1, 0, repeat('0 ', 2000))""")
        self.start([*TABLES, "documents"])
        # The exception clause is a savepoint, so the row's xmin is never the ID of the streamed transaction.
        load = """DO $$ BEGIN FOR n IN {}..{} LOOP
                BEGIN UPDATE documents SET step = n; EXCEPTION WHEN division_by_zero THEN NULL; END;
                IF n % 3 = 0 THEN UPDATE documents SET body = repeat(n || ' ', 2000); END IF; COMMIT;
            END LOOP; END $$"""
        has_ended = threading.Event()

        def keep_stream_behind():
            step = 0
            while not has_ended.wait(0.02):
                if step * 4 // 3 - self.reader.end(f"{self.topic}.public.documents") < 1500:
                    self.sql(load.format(step + 1, step := step + 600))

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(keep_stream_behind)
            try:
                self.wait_for_tag(
                    lambda cut: (
                        "documents" in self.names(cut["tables"]) and self.rows_at_tag("documents", cut)[0]["step"] > 0
                    )
                )
            finally:
                has_ended.set()
            writer.result()
        self.stop_sink()
        for (row,) in self.history("documents"):
            self.assertEqual(int(row["body"].split()[0]), row["step"] - row["step"] % 3)

    def test_no_tag_has_the_rows_from_before_a_migration_beside_later_rows_of_another_table(self):
        self.sql("CREATE TABLE prices (id int PRIMARY KEY, step int); INSERT INTO prices VALUES (1, 0)")
        self.start([*TABLES, "prices"])
        for step in 1, 2, 3:
            self.sql(f"BEGIN; ALTER TABLE prices ALTER step TYPE int USING {step}; {self.transfer(step)} COMMIT")
            self.wait_for_tag(
                lambda cut, step=step: "prices" in self.names(cut["tables"]) and self.assert_consistent(cut) == step
            )
        for tag in self.copy_of("prices").refs().keys() & self.copy_of("counter").refs().keys() - {"main"}:
            self.assertEqual(*(self.rows_at_tag(name, {"tag": tag}) for name in ("prices", "counter")))

    def without_cuts(self):
        return {"producer.override.bootstrap.servers": self.cluster.bootstrap}

    def wait_for_counter(self, step):
        eventually(lambda: self.history("counter")[-1][0]["step"] == step, lambda: f"step {step}: {self.status()}")

    def test_the_sink_commits_the_records_of_a_producer_that_replaces_a_stopped_capture_connector(self):
        self.start()
        self.worker.request("PUT", "/connectors/capture/stop")
        eventually(lambda: not self.worker.request("GET", "/connectors/capture/status")[1]["tasks"], "the stop")
        self.create("successor", self.capture_settings() | self.without_cuts())
        self.sql(f"BEGIN; {self.transfer(1)} COMMIT")
        self.wait_for_counter(1)

    def test_the_sink_commits_after_the_capture_connector_gets_its_own_bootstrap_servers(self):
        self.start()
        query = f"SELECT active_pid FROM pg_replication_slots WHERE slot_name = '{self.topic}' AND active"
        old = self.sql(query)
        self.worker.create("capture", self.capture_settings() | self.without_cuts())
        eventually(lambda: (new := self.sql(query)) and new != old, "the new task")
        self.sql(f"BEGIN; {self.transfer(1)} COMMIT")
        self.wait_for_counter(1)

    def test_a_stopped_table_is_omitted_and_the_other_tables_get_further_tags(self):
        self.sql("CREATE TABLE events (id int PRIMARY KEY, day date); INSERT INTO events VALUES (1, '2020-01-01')")
        self.start([*TABLES, "events"])
        self.sql("INSERT INTO events VALUES (2, '2020-01-02'), (3, 'infinity')")
        self.wait_for_tag(lambda cut: [each["state"] for each in cut["omitted"]] == ["stopped"])
        with self.concurrent_transfers():
            self.wait_for_next_tag()
            self.assert_consistent(cut := self.wait_for_next_tag())
        self.assertEqual((self.names(cut["omitted"]), self.names(cut["tables"])), ({"events"}, set(TABLES)))
        self.assertNotIn(cut["tag"], self.copy_of("events").refs())
        self.assertEqual([len(rows) for rows in self.history("events")], [1])
        with open(self.published_file("sql")) as file:
            self.assertIn('DROP VIEW IF EXISTS "events"', file.read())

    def test_a_table_that_the_source_stops_inside_a_transaction_gets_no_part_of_it(self):
        self.sql("""CREATE TABLE posts (id int PRIMARY KEY, title text, body text);
            ALTER TABLE posts ALTER body SET STORAGE EXTERNAL; INSERT INTO posts VALUES (1, 'a', repeat('x', 4000))""")
        self.start([*TABLES, "posts"])
        self.sql("""BEGIN; INSERT INTO posts VALUES (2, 'a', ''); UPDATE posts SET title = 'b' WHERE id = 1;
            ALTER TABLE posts DROP body; COMMIT""")
        self.wait_for_tag(lambda cut: [each["state"] for each in cut["omitted"]] == ["stopped"])
        with self.concurrent_transfers():
            self.assert_consistent(self.wait_for_next_tag())
        self.assertEqual([len(rows) for rows in self.history("posts")], [1])

    def test_the_position_advances_without_a_new_tag_while_no_table_changes(self):
        self.start()
        number, versions = self.published()["number"], [self.copy_of(name).metadata_location for name in TABLES]
        ((position,),) = self.sql("CREATE SEQUENCE unrelated; SELECT pg_current_wal_flush_lsn()")
        self.wait_for_tag(
            lambda cut: self.sql(f"SELECT 1 WHERE '{cut['sources'][0]['position']}'::pg_lsn >= '{position}'")
        )
        self.assertEqual(self.published()["number"], number)
        self.assertEqual([self.copy_of(name).metadata_location for name in TABLES], versions)


class WithMariaDB(Transactions, IcebergTestCase):
    SCHEMA, PREPARATION = None, "DO 0"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.start_database(MariaDB, binlog=True)

    def capture_settings(self):
        return self.server.debezium_settings(self.topic, self.cluster.bootstrap)
