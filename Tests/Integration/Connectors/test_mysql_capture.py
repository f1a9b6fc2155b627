"""Tests that change data capture from MySQL and MariaDB loses nothing under concurrent writes, DDL and crashes."""

import itertools
import json
import math
import signal
import time

import pytest

from support.connect.binlog_capture import SIGNALS, BinlogTestCase, insert
from support.connect.change_capture import ITEMS
from support.connect.databases import PASSWORD, MariaDB, MySQL, eventually, needs_mysql
from support.connect.mysql_capture import ALL_ITEMS, PADDED, WITH_SCHEMAS, add_column, sink_config
from support.connect.standalone_worker import peak_mebibytes

SCHEMA_CHANGES = [
    "ALTER TABLE items ADD a int DEFAULT 1, ADD b int unsigned DEFAULT 4000000000",
    "ALTER TABLE items MODIFY b int unsigned AFTER version",
    "ALTER TABLE items CHANGE a b int, CHANGE b a int unsigned",
    "ALTER TABLE items RENAME COLUMN a TO `c, ``d`",
    "ALTER TABLE items DROP b, ADD e int DEFAULT -2",
    "ALTER TABLE items ADD (f enum('x','y)') DEFAULT 'y)', g varchar(5) CHARSET latin1 DEFAULT 'é'), ADD KEY (g)",
    "ALTER TABLE items MODIFY f enum('y)','z','x')",
    "ALTER TABLE items ADD t text CHARSET latin1; SET sql_log_bin = 0; UPDATE items SET t = 'é'",
    # This statement also widens TEXT to MEDIUMTEXT.
    "ALTER TABLE items CONVERT TO CHARACTER SET utf8mb4",
    "ALTER TABLE items MODIFY t text(50), ADD v int AS (id + 1) VIRTUAL, ADD w int DEFAULT 6 INVISIBLE",
    "ALTER TABLE items DEFAULT CHARSET latin1; ALTER TABLE items ADD h char(2) DEFAULT 'ü' FIRST",
    """SET sql_mode = 'ANSI_QUOTES'; ALTER TABLE "items" ADD "i" tinyint unsigned DEFAULT 200""",
    "/* comment */ ALTER TABLE items -- ADD wrong int\n /*!50100 DROP e, */ ADD j int DEFAULT 3 COMMENT 'DROP i'",
    "SET NAMES latin1; ALTER TABLE items ADD `é` int DEFAULT 4",
    "ALTER TABLE items PARTITION BY HASH (id) PARTITIONS 2",
    # This is how the tools for online schema changes replace a table.
    """CREATE TABLE shadow LIKE items; INSERT INTO shadow (id) VALUES (1); ALTER TABLE shadow DROP j,
       ADD k int DEFAULT 5; RENAME TABLE items TO old, shadow TO items; DROP TABLE old""",
    "CREATE TEMPORARY TABLE items (other int); ALTER TABLE items ADD more int; DROP TEMPORARY TABLE items",
    "DROP TABLE items; CREATE TABLE items (version int, id int PRIMARY KEY) SELECT 0 AS version, 1 AS id, 'l' AS l",
]


class Snapshots:
    def test_concurrent_writes_are_captured_exactly_once_when_the_snapshot_switches_to_streaming(self):
        self.prepare("handover", rows=2000)
        writer = self.start_writer(2500)
        writer.wait_for_rounds()
        self.start_streaming()
        writer.wait_for_rounds()
        writer.stop()
        self.assert_converges()
        self.assert_no_duplicates()
        self.assertEqual({event["op"] for event in self.events()}, {"r", "c", "u", "d"})

    def test_a_transaction_that_is_open_at_the_start_of_the_snapshot_is_captured_from_the_binlog(self):
        self.prepare("unfinished", rows=1)
        with self.session("BEGIN; INSERT INTO items VALUES (2, 0)") as session:
            self.start_streaming()
            print("COMMIT;", file=session)
        self.assert_changes([("r", 1), ("c", 2)])

    def test_a_user_without_the_reload_privilege_takes_a_consistent_snapshot(self):
        self.prepare("unprivileged", rows=200, database_user="reader", database_password="pw")
        self.sql(f"""CREATE USER reader IDENTIFIED BY 'pw';
            GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader;
            GRANT {self.SNAPSHOT_PRIVILEGES} ON unprivileged.* TO reader""")
        writer = self.start_writer(300)
        self.start_streaming()
        writer.wait_for_rounds()
        writer.stop()
        self.assert_converges()
        self.assert_no_duplicates()

    def test_only_the_extended_locking_mode_blocks_writes_while_the_snapshot_reads_rows(self):
        for mode in "minimal", "none", "extended":
            with self.subTest(mode):
                self.prepare(f"locking_{mode}", PADDED, rows=400, snapshot_locking_mode=mode, max_batch_size=50)
                proxy = self.connect_through_proxy()
                proxy.limit = 200_000
                self.start()
                self.wait(self.events, "the first rows")
                write = "SET lock_wait_timeout = 1; UPDATE items SET version = 1 WHERE id = 400"
                if mode == "extended":
                    self.assertRaisesRegex(AssertionError, "Lock wait timeout", self.sql, write)
                else:
                    self.sql(write)
                proxy.limit = math.inf
                self.sql(insert([401]))
                self.assert_converges()
            self.doCleanups()

    def test_the_initial_only_snapshot_mode_reads_the_rows_without_the_privilege_to_read_the_binlog(self):
        self.prepare("finite", rows=2, snapshot_mode="initial_only", database_user="finite", database_password="pw")
        self.sql("CREATE USER finite IDENTIFIED BY 'pw'; GRANT SELECT, RELOAD, REPLICATION CLIENT ON *.* TO finite")
        self.start_streaming()
        self.assert_changes([("r", 1), ("r", 2)])

    def test_the_initial_snapshot_resumes_at_its_key_after_a_crash_and_a_schema_change(self):
        self.prepare("resumed", PADDED, rows=1000, max_batch_size=50)
        proxy = self.connect_through_proxy()
        proxy.limit = 400_000
        self.start()

        def committed_rows():
            return json.loads(self.worker.offset(self.name).get("snapshot_requests", '[{"rows": 0}]'))[0]["rows"]

        # The worker commits offsets only between two polls, so the proxy releases one batch in each flush interval.
        while committed_rows() <= 300:
            self.assertLess(proxy.limit, 900_000, "the worker commits no offsets during the snapshot")
            self.wait(lambda: len(self.events()) > proxy.limit // 1100 - 75, "the released rows")
            time.sleep(0.5)
            proxy.limit += 55_000
        self.assertIn("initial snapshot of resumed.items", self.status())
        self.worker.kill()
        proxy.limit = math.inf
        self.sql("""DELETE FROM items WHERE id IN (1, 900); UPDATE items SET version = 1 WHERE id IN (2, 901);
            ALTER TABLE items DROP padding; UPDATE items SET version = 2 WHERE id = 901;
            INSERT INTO items VALUES (0, 0)""")
        self.worker.start()
        self.start()
        self.assert_converges()
        self.assertEqual([key for op, key in self.changes() if op == "r" and key <= 300], list(range(1, 301)))
        self.assert_versions_never_decrease()

    def test_an_incremental_snapshot_completes_during_streaming_despite_a_restart(self):
        self.prepare(
            "chunks",
            ITEMS + SIGNALS,
            rows=1500,
            snapshot_mode="no_data",
            signal_data_collection="chunks.signals",
            incremental_snapshot_chunk_size=20,
        )
        self.start_streaming()
        writer = self.start_writer(1500)
        self.sql(self.signal("execute", "'not JSON'") + self.snapshot_signal())
        self.assert_incremental_snapshot_survives_a_restart(writer)

    def test_an_incremental_snapshot_applies_its_filter_after_it_is_paused_and_resumed(self):
        self.prepare("paused", ITEMS + SIGNALS, 50, snapshot_mode="no_data", signal_data_collection="paused.signals")
        self.start_streaming()
        condition = ', "additional-conditions": [{"data-collection": "paused.items", "filter": "id <= 3"}]'
        self.sql(f"BEGIN; {self.snapshot_signal(condition)} {self.signal('pause')} COMMIT; {insert([99])}")
        self.assert_changes([("c", 99)])
        self.sql(self.signal("resume"))
        self.assert_changes([("c", 99), ("r", 1), ("r", 2), ("r", 3)])

    def test_an_incremental_snapshot_reads_each_row_once_if_the_key_has_collations_enums_and_binary_columns(self):
        table = """CREATE TABLE items (id int, name varchar(9) CHARSET latin1, size enum('z','a','m'), code binary(2),
            at timestamp(3), PRIMARY KEY (size, name, code, at));"""
        settings = {"signal_data_collection": "ordered.signals", "incremental_snapshot_chunk_size": 1}
        self.prepare("ordered", table + SIGNALS, snapshot_mode="no_data", **settings)
        rows = [
            f"'{name}', '{size}', {code}, '2020-01-01 00:00:00.{n}'"
            for size in "zam"
            for name in ("a\\\\''", "B", "é")
            for code, n in (("0x00", 1), ("0x00", 2), ("0xff27", 1))
        ]
        self.sql("INSERT INTO items VALUES " + ", ".join(f"({key}, {row})" for key, row in enumerate(rows)))
        self.start_streaming()
        self.sql(self.snapshot_signal())
        self.wait_until_committed()
        self.wait(lambda: "snapshot_requests" not in self.worker.offset(self.name), "the end of the snapshot")
        self.assertEqual(sorted(self.changes()), [("r", key) for key in range(len(rows))])

    def test_an_incremental_snapshot_reads_each_row_once_if_different_keys_have_the_same_text(self):
        keys = {
            "japanese": ("varchar(3) CHARSET cp932 COLLATE cp932_bin", "0x81E0 0x8790 0x8791 0xED40 0xED41 0xFA5C"),
            "faces": ("enum('😀','😁','😂','😃','😄','😅') CHARSET utf8mb4", "1 2 3 4 5 6"),
        }
        for name, (column, values) in keys.items():
            with self.subTest(column):
                settings = {"signal_data_collection": f"{name}.signals", "incremental_snapshot_chunk_size": 1}
                # In strict mode, MariaDB rejects these labels, because it stores each emoji as a question mark.
                table = f"SET NAMES utf8mb4, sql_mode = ''; CREATE TABLE items (id int, k {column} PRIMARY KEY);"
                self.prepare(name, table + SIGNALS, snapshot_mode="no_data", **settings)
                self.sql("INSERT INTO items VALUES " + ", ".join(f"({n}, {k})" for n, k in enumerate(values.split())))
                self.start_streaming()
                self.sql(self.snapshot_signal())
                self.assert_changes([("r", key) for key in range(6)])
            self.doCleanups()

    def test_an_incremental_snapshot_and_verify_read_every_row_if_the_server_may_sort_the_keys_inexactly(self):
        # Only MariaDB allows a unique key that is longer than an index entry. It stores a hash of such a key.
        long_key = "UNIQUE (k)" if self.kind is MariaDB else "PRIMARY KEY (k(2000))"
        long_values = "concat(repeat('x', {}), id * 7 % 20)".format
        tables = {
            "texts": ("text CHARSET latin1", long_key, long_values(1100)),
            "blobs": ("blob", long_key, long_values(1100)),
            "wide": ("varchar(9000) CHARSET latin1", long_key, long_values(1100)),
            "weighted": ("varchar(1024) COLLATE utf8mb4_unicode_ci", "PRIMARY KEY (k(760))", long_values(750)),
        }
        if self.kind is MariaDB:
            # The server sorts these values as if they were padded with spaces, but compares them without padding.
            tables["padded"] = ("char(20) COLLATE latin1_nopad_bin", "PRIMARY KEY (k)", "repeat(char(9), id)")
        setup = SIGNALS + ITEMS + insert(range(20))
        for table, (column, key, value) in tables.items():
            setup += f"CREATE TABLE {table} (id int, k {column} NOT NULL, {key}) SELECT id, {value} AS k FROM items;"
        setup += "DROP TABLE items;"
        settings = {"signal_data_collection": "prefixes.signals", "incremental_snapshot_chunk_size": 3}
        self.prepare("prefixes", setup, snapshot_mode="no_data", **settings)
        self.start_streaming()
        self.sql(self.signal("execute", f"""'{{"data-collections": ["prefixes.({"|".join(tables)})"]}}'"""))
        self.wait_until_committed()
        self.wait(lambda: "snapshot_requests" not in self.worker.offset(self.name), "the end of the snapshot")
        for table in tables:
            self.topic = f"prefixes.prefixes.{table}"
            self.assertEqual(sorted(self.changes()), [("r", key) for key in range(20)], table)
        self.assertEqual({(each["outcome"], each["rows"]) for each in self.verify()["tables"]}, {("equal", 20)})

    def test_connect_verify_reports_an_incomplete_result_if_events_replace_a_date_with_null_or_another_day(self):
        dates = {
            "nulled": ("date", "2020-00-10"),
            "epoch": ("datetime NOT NULL", "0000-00-00"),
            "overflowed": ("date", "2021-02-29"),
            "adjusted": ("date", "0044-03-15"),
            "valid": ("date", "2020-12-31"),
        }
        setup = "SET sql_mode = 'ALLOW_INVALID_DATES';"
        for table, (column, date) in dates.items():
            setup += (
                f"CREATE TABLE {table} (id int PRIMARY KEY, day {column}); INSERT INTO {table} VALUES (1, '{date}');"
            )
        self.prepare("dates", setup, event_converting_failure_handling_mode="warn", enable_time_adjuster="true")
        self.start_streaming()
        outcomes = {each["tables"][0]: each["outcome"] for each in self.verify()["tables"]}
        self.assertEqual(outcomes, {f"dates.{name}": "equal" if name == "valid" else "incomplete" for name in dates})

    def test_connect_verify_reports_and_repairs_the_rows_that_changed_without_a_binlog_event(self):
        self.prepare("gaps", ITEMS + SIGNALS, rows=100, signal_data_collection="gaps.signals")
        self.start_streaming()
        writer = self.start_writer(50, pause=0.4)
        writer.wait_for_rounds(1)
        self.assert_findings({}, "--table", "gaps.items")
        writer.stop()
        self.sql("""SET sql_log_bin = 0; UPDATE items SET version = 5 WHERE id = 60; INSERT INTO items VALUES (200, 0);
            DELETE FROM items WHERE id = 70""")
        findings = {"id=60": "different version", "id=70": "onlyInTopic", "id=200": "onlyInTable"}
        self.assert_findings(findings, "--table", "gaps.items")
        self.assert_repairs(3, "--table", "gaps.items")
        self.assert_converges()


class Streaming:
    def test_changes_are_captured_exactly_once_across_database_restarts_and_binlog_rotations(self):
        self.prepare("restarts", rows=10)
        self.start_streaming()
        writer = self.start_writer(100)
        for shutdown in (signal.SIGKILL, signal.SIGTERM):
            writer.wait_for_rounds()
            self.sql("FLUSH BINARY LOGS")
            writer.wait_for_rounds()
            self.server.halt(shutdown)
            self.wait_for_status("retrying")
            self.server.start()
            self.wait(lambda: "retrying" not in self.status(), "the connector to reconnect")
        writer.wait_for_rounds()
        writer.stop()
        self.assert_converges()
        self.assert_no_duplicates()

    def test_the_offset_advances_so_that_the_binlog_can_be_purged_even_if_no_captured_table_changes(self):
        self.prepare("quiet")
        self.start_streaming()
        self.server.sql("FLUSH BINARY LOGS; CREATE TABLE busy (id int)")
        self.server.purge_binlog()
        self.server.sql("INSERT INTO busy VALUES (1)")
        self.wait_until_committed()
        self.stop_connector()
        self.sql(insert([1]))
        self.resume_connector()
        self.assert_changes([("c", 1)])

    def test_each_event_has_the_columns_that_its_table_had_if_it_is_altered_while_the_connector_is_stopped(self):
        for metadata in "MINIMAL", "FULL":
            with self.subTest(metadata):
                self.set_global("binlog_row_metadata", metadata)
                self.prepare(f"altered_{metadata.lower()}", rows=1)
                self.start_streaming()
                self.stop_connector()
                expected = [
                    self.alter_and_update(statements) for statements in SCHEMA_CHANGES + self.OWN_SCHEMA_CHANGES
                ]
                self.resume_connector()
                self.wait_until_committed()
                # After a restart, the table's definition comes from the schema history.
                self.stop_connector()
                expected.append(self.alter_and_update("DO 0"))
                self.resume_connector()
                self.wait_until_committed()
                updates = [event["after"] for event in self.events() if event["op"] == "u"]
                self.assertEqual([[(name, str(value)) for name, value in row.items()] for row in updates], expected)

    def check_rows_after_ddl(self, name, cases):
        """Runs each case's statements, which must insert one row into `items`, and compares the row's event."""
        self.set_global("binlog_row_metadata", "NO_LOG" if self.kind is MariaDB else "MINIMAL")
        self.prepare(name, f"ALTER DATABASE {name} CHARSET utf8mb4; {ITEMS}")
        self.start_streaming()
        for count, (statements, row) in enumerate(cases, start=1):
            self.sql(f"SET NAMES utf8mb4; DROP TABLE items; {statements}")
            self.wait(lambda: len(self.events()) == count, statements)
            self.assertEqual(self.events()[-1]["after"], row, statements)

    def test_a_label_that_is_given_as_bytes_is_decoded_in_the_character_set_of_its_column(self):
        create = "CREATE TABLE items (e enum({}, 'b') CHARSET latin1); INSERT INTO items VALUES (1)"
        statements = create.format("x'C3A9'"), "SET NAMES binary; " + create.format("'é'")
        self.check_rows_after_ddl("labels", [(each, {"e": "Ã©"}) for each in statements])

    def alter_and_update(self, statements):
        """Runs DDL, updates the table's only row, and returns the row as pairs of a column's name and its value."""
        self.sql(statements)
        names = [column[0] for column in self.sql("SHOW COLUMNS FROM items")]
        columns = ", ".join(f"`{name.replace('`', '``')}`" for name in names)
        (row,) = self.sql(f"UPDATE items SET version = version + 1; SELECT {columns} FROM items")
        return [(name, value.replace("NULL", "None")) for name, value in zip(names, row)]

    def test_the_transactions_of_a_filtered_gtid_source_have_no_events_before_or_after_a_restart(self):
        # This test has a separate server, because the GTIDs of the second source would affect the other tests.
        self.server = self.start_server(1)
        numbers = itertools.count(1)
        filters = {
            "excluded": ({"gtid_source_excludes": self.SECOND_GTID_SOURCE}, [2, 4]),
            "included": ({"gtid_source_includes": self.first_gtid_source()}, [2, 4]),
            "unfiltered": (
                {"gtid_source_excludes": self.SECOND_GTID_SOURCE, "gtid_source_filter_dml_events": "false"},
                [1, 2, 3, 4],
            ),
        }
        for name, (settings, expected) in filters.items():
            self.prepare(name, **settings)
            self.start_streaming()
            self.sql(self.use_second_gtid_source(next(numbers)) + insert([1]))
            self.sql(insert([2]))
            self.wait_until_committed()
            self.stop_connector()
            self.sql(self.use_second_gtid_source(next(numbers)) + insert([3]))
            self.sql(insert([4]))
            self.resume_connector()
            self.wait(lambda: ("c", 4) in self.changes(), "the last row")
            self.assertEqual(self.changes(), [("c", key) for key in expected], name)
            self.stop_connector()

    def test_an_xa_transaction_has_events_only_when_it_commits_even_if_the_connector_restarts_meanwhile(self):
        def prepare_transaction(key):
            self.sql(f"XA START 'x{key}'; {insert([key])} XA END 'x{key}'; XA PREPARE 'x{key}'")

        self.prepare("xa")
        self.start_streaming()
        prepare_transaction(1)
        prepare_transaction(2)
        self.sql(f"XA START 'x3'; {insert([3])} XA END 'x3'; XA COMMIT 'x3' ONE PHASE; {insert([4])}")
        self.assert_changes([("c", 3), ("c", 4)])
        self.stop_connector()
        self.resume_connector()
        self.sql(f"XA ROLLBACK 'x1'; XA COMMIT 'x2'; {insert([5])}")
        self.assert_changes([("c", 3), ("c", 4), ("c", 2), ("c", 5)])

    def test_an_xa_transaction_that_was_prepared_before_the_snapshot_is_captured_when_it_commits(self):
        self.prepare("xa_before", rows=1)
        self.sql(f"XA START 'before'; {insert([2])} XA END 'before'; XA PREPARE 'before'")
        self.start_streaming()
        self.sql(f"XA COMMIT 'before'; {insert([3])}")
        self.assert_changes([("r", 1), ("c", 2), ("c", 3)])

    def test_a_connector_resumes_inside_a_transaction_without_duplicates(self):
        self.prepare("interrupted", PADDED, max_batch_size=50)
        proxy = self.connect_through_proxy()
        self.start_streaming()
        proxy.limit = 300_000
        self.sql(f"BEGIN; {insert(range(200))} {insert(range(200, 600))} COMMIT")
        self.wait(lambda: len(self.events()) > 200, "a part of the transaction")
        self.stop_connector()
        self.assertLess(len(self.events()), 600)
        proxy.limit = math.inf
        self.resume_connector()
        self.assert_changes([("c", key) for key in range(600)])

    def test_a_transaction_of_200_mb_is_streamed_with_bounded_memory_whether_or_not_it_is_compressed(self):
        # Later tests are faster if they need not search a large file.
        self.addCleanup(self.server.sql, "FLUSH BINARY LOGS")
        setup = ITEMS + "ALTER TABLE items ADD large mediumblob;"
        self.prepare("huge", setup, rows=10, column_exclude_list="huge.items.large")
        self.sql("UPDATE items SET large = repeat('x', 500000)")
        self.restart_worker()
        self.start_streaming()
        before = peak_mebibytes(self.worker.process)
        transaction = f"BEGIN; {'UPDATE items SET version = version + 1;' * 20} COMMIT;"
        self.sql(transaction)
        self.enable_compression()
        self.sql(transaction)
        self.assert_converges()
        self.assertEqual(len(self.events()), 410)
        self.assertLess(peak_mebibytes(self.worker.process) - before, 100)

    def test_compressed_binlog_events_are_captured(self):
        self.prepare("compressed", PADDED)
        self.start_streaming()
        self.enable_compression()
        self.sql(f"""FLUSH BINARY LOGS; BEGIN; {insert([1, 2])} UPDATE items SET version = 1 WHERE id = 2; COMMIT;
            ALTER TABLE items ADD added int DEFAULT 7 COMMENT '{"x" * 500}'; DELETE FROM items WHERE id = 1""")
        listing = self.sql(f"SHOW BINLOG EVENTS IN '{self.server.binlog_position()[0]}'")
        self.assertRegex(str(listing), "Transaction_payload|Write_rows_compressed")
        self.assert_changes([("c", 1), ("c", 2), ("u", 2), ("d", 1)])
        self.assertEqual(self.events()[-1]["before"], {"id": 1, "version": 0, "padding": "x" * 1000, "added": 7})

    def test_a_row_that_exceeds_the_16_mib_of_a_protocol_packet_is_captured(self):
        # Later tests are faster if they need not search a large file.
        self.addCleanup(self.server.sql, "FLUSH BINARY LOGS")
        setup = "CREATE TABLE items (id int PRIMARY KEY, large longblob, version int);"
        self.set_global("max_allowed_packet", 64 << 20)
        self.prepare("packets", setup, column_exclude_list="packets.items.large")
        self.start_streaming()
        self.sql("INSERT INTO items VALUES (1, repeat('x', 17000000), 2)")
        self.assert_converges()

    def start_debezium_sink(self, name, setup, user="martlet"):
        """Captures a table with one row, and waits until a sink has created a copy in the database `NAME_copy`."""
        self.prepare(name, setup, rows=1, **WITH_SCHEMAS)
        self.server.sql(f"CREATE DATABASE {name}_copy")
        self.start_streaming()
        sink = {
            "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
            "connection.url": self.server.jdbc_settings(f"{name}_copy")["connection.url"],
            "connection.username": user,
            "connection.password": PASSWORD,
            "topics": self.topic,
            "insert.mode": "upsert",
            "primary.key.mode": "record_key",
            "schema.evolution": "basic",
            "table.name.format": "items",
        }
        self.create(f"{name}-sink", sink)

        def is_copied():
            return self.server.sql("SHOW TABLES", f"{name}_copy") and self.server.sql(ALL_ITEMS, f"{name}_copy")

        self.worker.wait(f"{name}-sink", is_copied, "the copy")

    def test_the_sql_sink_creates_columns_without_the_defaults_of_the_source(self):
        columns = "ALTER TABLE items ADD status enum('new', 'paid') DEFAULT 'new', ADD note varchar(9) DEFAULT 'none';"
        self.start_debezium_sink("defaults", ITEMS + columns)
        self.server.sql("INSERT INTO items (id) VALUES (2)", "defaults_copy")
        rows = self.server.sql("SELECT status, note FROM items", "defaults_copy")
        self.assertEqual([list(row) for row in rows], [["new", "none"], ["NULL", "NULL"]])

    def test_connect_verify_names_the_privilege_that_the_user_of_a_sink_lacks(self):
        self.server.sql(f"""CREATE USER copier IDENTIFIED BY "{PASSWORD}";
            GRANT SELECT, INSERT, UPDATE, CREATE, ALTER ON restricted_copy.* TO copier""")
        self.start_debezium_sink("restricted", ITEMS, user="copier")
        self.assert_verify_fails("CREATE TEMPORARY TABLES", name="restricted-sink")

    def test_the_target_table_matches_the_source_table_after_the_worker_broker_and_database_are_killed(self):
        columns = """ALTER TABLE items ADD day date DEFAULT '2020-02-29', ADD at datetime(6) DEFAULT now(6),
            ADD amount decimal(9, 2) DEFAULT 1.25, ADD size enum('s', 'm') DEFAULT 'm', ADD large text;"""
        self.prepare("origin", ITEMS + columns, rows=200, **WITH_SCHEMAS)
        self.sql("UPDATE items SET large = repeat('é', id)")
        self.server.sql(ITEMS + columns)
        sink = sink_config(self.server, self.topic) | {"consumer.override.session.timeout.ms": "6000"}
        self.start_streaming()
        self.create("mirror", sink)
        writer = self.start_writer(300, pause=0.1)

        def restart_worker():
            self.restart_worker()
            self.start()
            self.create("mirror", sink)

        def restart_database():
            self.server.kill()
            self.server.start()

        for number, fault in enumerate((restart_worker, restart_database, self.cluster.kill_and_restart) * 2):
            writer.wait_for_rounds(4)
            self.sql(add_column(number))
            fault()
        writer.wait_for_rounds()
        writer.stop()
        expected = self.sql(ALL_ITEMS)
        eventually(lambda: self.server.sql(ALL_ITEMS) == expected, lambda: self.status() + self.status("mirror"), 240)


@needs_mysql
class WithMySQL(Snapshots, Streaming, BinlogTestCase):
    kind, SNAPSHOT_PRIVILEGES = MySQL, "SELECT, LOCK TABLES"
    SECOND_GTID_SOURCE = "02020202-0202-0202-0202-020202020202"
    OWN_SCHEMA_CHANGES = [
        # The server stores the index's expression in a hidden column.
        "CREATE INDEX doubled ON items ((version * 2))",
        "ALTER TABLE items ADD m int DEFAULT 8, ALGORITHM = INSTANT",
        """DROP TABLE items; SET sql_generate_invisible_primary_key = ON; CREATE TABLE items (id int, version int);
           INSERT INTO items VALUES (1, 0)""",
    ]

    def enable_compression(self):
        self.set_global("binlog_transaction_compression", "ON")

    def first_gtid_source(self):
        return self.server.sql("SELECT @@server_uuid")[0][0]

    def use_second_gtid_source(self, number):
        return f"SET gtid_next = '{self.SECOND_GTID_SOURCE}:{number}';"

    def test_a_connector_resumes_after_a_transaction_with_a_tagged_gtid(self):
        if self.server.version < (8, 3):
            pytest.xfail("Tagged GTIDs need MySQL 8.3")
        self.server = self.start_server(1)
        self.prepare("tagged")
        self.start_streaming()
        self.sql(f"SET gtid_next = 'AUTOMATIC:batch'; {insert([1])}")
        self.wait_until_committed()
        self.stop_connector()
        self.sql(f"{insert([2])} FLUSH BINARY LOGS; SET gtid_next = 'AUTOMATIC:batch'; {insert([3])}")
        self.resume_connector()
        self.assert_changes([("c", 1), ("c", 2), ("c", 3)])
        self.assertRegex(self.events()[-1]["source"]["gtid"], ":batch:2$")
        self.assertTrue(any(event["source"]["ts_us"] % 1_000_000 for event in self.events()[::2]))


class WithMariaDB(Snapshots, Streaming, BinlogTestCase):
    kind, SNAPSHOT_PRIVILEGES = MariaDB, "SELECT"
    SECOND_GTID_SOURCE = "7"
    OWN_SCHEMA_CHANGES = [
        # The server stores the hash of a long unique key in a hidden column.
        "ALTER TABLE items ADD m text DEFAULT 'm', ADD UNIQUE (m)",
        "SET STATEMENT lock_wait_timeout = 9 FOR ALTER TABLE items ADD IF NOT EXISTS m int, DROP IF EXISTS absent",
        """ALTER TABLE items ADD n inet6 DEFAULT '1::2', ADD o uuid DEFAULT '123e4567-e89b-12d3-a456-426655440000',
           ADD p inet4 DEFAULT '10.0.0.0', ADD q varchar(500) COMPRESSED DEFAULT repeat('q', 400)""",
        "CREATE OR REPLACE TABLE items (id int PRIMARY KEY, version int) SELECT 1 AS id, 0 AS version",
    ]

    def enable_compression(self):
        self.set_global("log_bin_compress", "ON")

    def first_gtid_source(self):
        return "0"

    def use_second_gtid_source(self, number):
        return f"SET gtid_domain_id = {self.SECOND_GTID_SOURCE}, gtid_seq_no = {number};"

    def test_a_connector_resumes_after_transactions_in_several_gtid_domains(self):
        self.prepare("domains")
        self.start_streaming()
        self.sql(f"{insert([1])} SET gtid_domain_id = 7; {insert([2])}")
        self.wait_until_committed()
        self.stop_connector()
        self.sql("".join(f"SET gtid_domain_id = {domain}; {insert([10 + domain])}" for domain in (8, 0, 7)))
        self.resume_connector()
        self.assert_changes([("c", key) for key in (1, 2, 18, 10, 17)])

    def test_a_connector_resumes_before_and_after_gtids_that_are_out_of_order(self):
        self.server = self.start_server(1)
        self.prepare("unordered")
        self.start_streaming()
        self.sql(insert([0]))
        for key, variables in enumerate(("gtid_seq_no = 2", "server_id = 77, gtid_seq_no = 1", "@unused = 0"), start=1):
            self.wait_until_committed()
            self.stop_connector()
            self.sql(f"SET {variables}; {insert([key])}")
            self.resume_connector()
        self.assert_changes([("c", key) for key in range(4)])

    def test_text_has_the_right_character_set_after_each_form_of_conversion(self):
        cases = [
            ("t text", "CONVERT TO CHARACTER SET DEFAULT"),
            ("x int", "CHARSET = DEFAULT; ALTER TABLE items ADD t text, DROP x"),
            ("t text", "CONVERT TO CHARSET utf8mb4, DEFAULT CHARSET latin1"),
            ("t json", "CONVERT TO CHARSET latin1"),
        ]
        script = """CREATE TABLE items ({}) CHARSET latin1; ALTER TABLE items {}; INSERT INTO items VALUES ('"é"')"""
        self.check_rows_after_ddl("converted", [(script.format(*case), {"t": '"é"'}) for case in cases])

    def test_values_stay_in_their_columns_after_statements_that_only_seem_to_keep_or_swap_the_columns(self):
        create, fill = "CREATE TABLE items (a int, b int);", "INSERT INTO items (a, b) VALUES (1, 2)"
        replaced = "CREATE OR REPLACE DATABASE swapped; USE swapped; CREATE TABLE IF NOT EXISTS items (b int, a int);"
        shadowed = """SET binlog_format = MIXED; CREATE TEMPORARY TABLE items (a int, b int);
            ALTER TABLE items CHANGE a b int, CHANGE b a int; DROP TEMPORARY TABLE items; SET binlog_format = ROW;"""
        cases = [(create + statements + fill, {"a": 1, "b": 2}) for statements in (replaced, shadowed)]
        # MariaDB lets a clause name a column that an earlier clause of the statement has added.
        chained = """CREATE TABLE items (a int, b int, c int);
            ALTER TABLE items ADD d int FIRST, MODIFY d int AFTER b, CHANGE a b int, CHANGE b a int;
            INSERT INTO items (a, b, c, d) VALUES (1, 2, 3, 4)"""
        row = {"a": 1, "b": 2, "c": 3, "d": 4}
        self.check_rows_after_ddl("swapped", [*cases, (chained, row)])
