"""Tests that change data capture fails or warns whenever PostgreSQL no longer delivers every change."""

import json
import os
import shutil
import signal
import subprocess

import pytest

from support.connect.change_capture import ITEMS
from support.connect.databases import eventually
from support.connect.postgres_capture import SIGNALS, CaptureTestCase
from support.tcp_proxy import LatencyProxy

SNAPSHOT = """INSERT INTO signals (type, data) VALUES ('execute-snapshot', '{"data-collections": ["public.%s"]}')"""


class History(CaptureTestCase):
    """A copy of the stopped server's directory serves as a lagging standby with a slot, or as a disk snapshot."""

    def start_and_copy_server(self, name):
        self.prepare(name, rows=2)
        self.start_streaming()
        self.postgres.halt(signal.SIGINT)
        self.copy = f"{self.postgres.data}.{name}"
        subprocess.run(["cp", "-a", self.postgres.data, self.copy], check=True)
        self.postgres.start()

    def create_standby_signal(self):
        marker = os.path.join(self.postgres.data, "standby.signal")
        open(marker, "w").close()
        self.postgres.give(marker)

    def switch_to_copy(self, promotes):
        """Replaces the server with the copy, which then writes far beyond the connector's offset."""
        ((end,),) = self.sql("SELECT pg_current_wal_lsn() - '0/0'")
        self.wait(lambda: self.worker.offset(self.name)["lsn_commit"] >= int(end), "the offset")
        self.stop_connector()
        self.postgres.kill()
        shutil.rmtree(self.postgres.data)
        os.rename(self.copy, self.postgres.data)
        if promotes:
            self.create_standby_signal()
        self.postgres.start()
        if promotes:
            self.sql("SELECT pg_promote()")
        self.sql("".join(f"INSERT INTO items SELECT generate_series({n}, {n + 99});" for n in range(1000, 3000, 100)))
        self.resume_connector()

    def assert_fails_until_a_snapshot_is_allowed(self, cause):
        self.wait_for_status("FAILED", cause, "snapshot.mode=when_needed")
        self.worker.create(self.name, {**self.config, "snapshot.mode": "when_needed"})
        expected = {int(key) for (key,) in self.sql("SELECT id FROM items")}
        eventually(lambda: self.replayed().keys() >= expected, "all rows")
        self.wait_for_status("RUNNING", cause)

    def test_the_task_fails_if_a_postgresql_failover_loses_a_transaction_that_was_already_captured(self):
        self.start_and_copy_server("diverged")
        self.sql("INSERT INTO items SELECT generate_series(100, 400)")
        self.switch_to_copy(promotes=True)
        self.assert_fails_until_a_snapshot_is_allowed("which the server has lost")

    def test_capture_resumes_after_a_postgresql_failover_that_loses_no_captured_transaction(self):
        self.start_and_copy_server("rewound")
        self.postgres.sql("CREATE TABLE rewound AS SELECT generate_series(1, 300)")
        self.switch_to_copy(promotes=True)
        self.assert_converges()
        self.stop_connector()
        self.sql("INSERT INTO items VALUES (3)")
        self.resume_connector()
        self.assert_converges()
        self.assert_no_duplicates()
        self.assertNotIn("warnings", self.status())

    def test_the_task_waits_for_the_promotion_of_a_standby_without_failing(self):
        self.prepare("waiting", rows=2)
        self.start_streaming()
        log_start = len(self.worker.log())
        self.postgres.halt(signal.SIGINT)
        self.create_standby_signal()
        self.postgres.start()
        # A standby supports logical decoding from PostgreSQL 16 on.
        if int(self.sql("SHOW server_version_num")[0][0]) < 160_000:
            self.wait_for_status("RUNNING", "The server is a standby")
        self.sql("SELECT pg_promote()")
        self.sql("INSERT INTO items VALUES (3)")
        self.assert_converges()
        self.assertNotIn("taskFailed", self.worker.log()[log_start:])

    def test_a_table_without_a_replica_identity_stops_on_a_standby_and_the_other_tables_continue(self):
        if self.version() < 16:
            pytest.xfail("A standby supports logical decoding from PostgreSQL 16 on")
        self.prepare("replayed", ITEMS + "CREATE TABLE bare (n int);")
        self.start_streaming()
        self.postgres.halt(signal.SIGINT)
        self.create_standby_signal()
        self.postgres.start()
        try:
            self.wait_for_status("STOPPED", "A standby cannot show whether rows of public.bare are modified")
        finally:
            self.sql("SELECT pg_promote()")
        self.sql("INSERT INTO items VALUES (1)")
        self.assert_converges()

    def test_a_restart_soon_after_the_promotion_of_the_connected_standby_repeats_no_snapshot(self):
        # The long interval keeps the periodic check of the timeline from running before the connector stops.
        self.prepare("promoted", rows=2, snapshot_mode="when_needed", status_update_interval_ms=600_000)
        self.start_streaming()
        self.stop_connector()
        self.postgres.halt(signal.SIGINT)
        self.create_standby_signal()
        self.postgres.start()
        port = self.cluster.port_base + 70
        proxy = LatencyProxy({port: self.postgres.port}, held=b"START_REPLICATION")
        self.addCleanup(proxy.stop)
        self.worker.create(self.name, {**self.config, "database.port": str(port)})
        self.resume_connector()
        # The task has now read the standby's timeline, and its stream starts only after the promotion.
        eventually(proxy.holding.is_set, "the command START_REPLICATION")
        self.sql("SELECT pg_promote()")
        proxy.released.set()
        self.sql("INSERT INTO items VALUES (3)")
        self.assert_converges()
        self.stop_connector()
        self.resume_connector()
        eventually(lambda: self.slot("active") == "t", "the stream")
        self.sql("INSERT INTO items VALUES (4)")
        self.assert_converges()
        self.assertNotIn("warnings", self.status())
        self.assert_no_duplicates()

    def test_task_fails_if_postgresql_was_restored_from_a_backup_and_its_wal_differs_at_the_offset(self):
        self.start_and_copy_server("restored")
        self.sql("INSERT INTO items SELECT generate_series(100, 400)")
        self.switch_to_copy(promotes=False)
        self.assert_fails_until_a_snapshot_is_allowed("differs from the WAL that the connector has read")

    def test_the_task_fails_on_an_offset_from_another_postgresql_cluster_unless_it_is_set_to_trust_the_slot(self):
        self.prepare("foreign_system", rows=1)
        self.start_streaming()
        self.stop_connector()
        offset = {**self.worker.offset(self.name), "system_id": "7"}
        body = {"offsets": [{"partition": {"server": self.name}, "offset": offset}]}
        eventually(
            lambda: self.worker.request("PATCH", f"/connectors/{self.name}/offsets", body)[0] == 200, "the patch"
        )
        self.sql("INSERT INTO items VALUES (2)")
        self.resume_connector()
        self.wait_for_status("FAILED", "belongs to the database system 7")
        self.worker.create(self.name, {**self.config, "offset.mismatch.strategy": "trust_slot"})
        self.assert_converges()

    def test_restarted_connector_emits_no_duplicates_although_its_replication_slot_lags(self):
        self.prepare("lagging", rows=1, lsn_flush_mode="manual")
        self.start_streaming()
        for key in (2, 3, 4):
            self.sql(f"INSERT INTO items VALUES ({key})")
            self.assert_converges()
            self.stop_connector()
            self.resume_connector()
        self.assert_no_duplicates()


class Publications(CaptureTestCase):
    def prepare_publication(self, name, publication, setup=""):
        statement = f"CREATE PUBLICATION dbz_publication {publication};"
        self.prepare(name, rows=3, setup=ITEMS + SIGNALS + setup + statement, signal_data_collection="public.signals")

    def while_stopped(self, statements):
        self.stop_connector()
        self.sql(statements)
        self.resume_connector()

    def test_connector_warns_about_each_kind_of_change_that_its_publication_omits(self):
        self.prepare_publication(
            "omitting",
            "FOR TABLE items (id) WHERE (id > 1) WITH (publish = 'insert')",
            setup="CREATE UNLOGGED TABLE scratch (id int);",
        )
        self.start_streaming()
        self.wait_for_status(
            "omits them: update, delete, truncate.",
            "has a row filter for them: public.items.",
            "dbz_publication: public.items.version.",
            "write no WAL: public.scratch.",
            "receives no signals",
        )

    def test_warnings_about_past_changes_survive_restarts_until_a_signal_clears_them(self):
        setup = (
            "CREATE TABLE prices (id int PRIMARY KEY, price numeric(5, 2)); CREATE TABLE dropped (id int PRIMARY KEY);"
        )
        self.prepare_publication("lasting", "FOR ALL TABLES", setup)
        self.config["event.converting.failure.handling.mode"] = "warn"
        self.start_streaming()
        self.sql("INSERT INTO prices VALUES (1, 'NaN'); DROP TABLE dropped")
        texts = "in public.prices.price", "public.dropped was dropped"
        self.wait(
            lambda: all(text in self.worker.offset(self.name).get("warnings", "") for text in texts), "the offset"
        )
        self.while_stopped("ALTER TABLE prices REPLICA IDENTITY FULL")
        self.wait_for_status(*texts, "public.prices may be incomplete", "clear-warnings")
        self.sql("INSERT INTO signals (type) VALUES ('clear-warnings')")
        self.wait(lambda: "warnings" not in self.worker.offset(self.name), "the offset without warnings")
        eventually(lambda: "warnings" not in self.status(), self.status)

    def test_connector_warns_that_it_cannot_capture_foreign_partitions_and_generated_columns(self):
        self.prepare_publication(
            "remote",
            "FOR ALL TABLES",
            setup="""CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;
            CREATE TABLE parts (id int) PARTITION BY RANGE (id);
            CREATE FOREIGN TABLE far PARTITION OF parts DEFAULT SERVER nowhere;
            ALTER TABLE items ADD twice int GENERATED ALWAYS AS (id * 2) STORED;""",
        )
        self.start_streaming()
        self.wait_for_status("write no WAL: public.far.", "dbz_publication: public.items.twice.")

    def test_the_status_shows_the_rows_that_were_deleted_while_the_publication_excluded_deletes(self):
        self.prepare_publication("toggled", "FOR ALL TABLES")
        self.start_streaming()
        self.sql("""BEGIN; ALTER PUBLICATION dbz_publication SET (publish = 'insert'); DELETE FROM items;
            ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, delete, truncate'); COMMIT""")
        self.wait_for_status("public.items differs from its topic in 3 rows")

    def test_connector_warns_about_keys_that_do_not_identify_a_row(self):
        self.prepare_publication(
            "ambiguous",
            "FOR ALL TABLES WITH (publish_via_partition_root = true)",
            setup="""CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE); CREATE TABLE nullable (id int UNIQUE);
            CREATE TABLE parts (id int PRIMARY KEY, code int NOT NULL) PARTITION BY LIST (id);
            CREATE TABLE part PARTITION OF parts DEFAULT; CREATE UNIQUE INDEX codes ON part (code);
            ALTER TABLE part REPLICA IDENTITY USING INDEX codes;""",
        )
        self.start_streaming()
        self.wait_for_status(
            "public.nullable can have the same key, because its unique constraint allows NULL",
            "have no replica identity: public.deferred, public.nullable.",
            "is not the primary key: public.part.",
        )
        self.assertRegex(self.worker.log(), "public.deferred can have the same key.* is deferrable")

    def test_the_warning_about_a_wrong_key_remains_after_the_replica_identity_is_corrected(self):
        self.prepare_publication(
            "identity",
            "FOR ALL TABLES",
            setup="ALTER TABLE items ADD code serial; CREATE UNIQUE INDEX c ON items (code);",
        )
        self.config["event.converting.failure.handling.mode"] = "warn"
        self.start_streaming()
        self.sql("""ALTER TABLE items REPLICA IDENTITY USING INDEX c; DELETE FROM items WHERE id = 1;
            ALTER TABLE items REPLICA IDENTITY DEFAULT; INSERT INTO items VALUES (4)""")
        self.wait(lambda: 4 in self.replayed(), "the last event")
        self.wait_for_status("public.items have a wrong key")

    def test_connector_warns_about_uncaptured_child_tables_and_tables_that_share_a_topic(self):
        self.prepare_publication(
            "family",
            "FOR ALL TABLES",
            setup="""CREATE TABLE child () INHERITS (items); CREATE TABLE excluded () INHERITS (items);
            CREATE TABLE "a b" (id int PRIMARY KEY); CREATE TABLE a_b (id int PRIMARY KEY);""",
        )
        self.config |= {"table.include.list": "public.items,public.a.b", "table.exclude.list": "public.excluded"}
        self.start_streaming()
        self.wait_for_status("their rows are not captured: public.child.", "their names: public.a b, public.a_b.")

    def test_connector_warns_about_each_table_or_column_pattern_that_matches_nothing(self):
        self.prepare_publication("patterns", "FOR ALL TABLES")
        self.config |= {
            "table.exclude.list": "t1",
            "snapshot.include.collection.list": "public.items,t2",
            "snapshot.select.statement.overrides": "t3",
            "replica.identity.autoset.values": "t4:FULL",
            "message.key.columns": "t5:id;public.items:id,c1",
            "column.exclude.list": "items.version,public.items.vers.*",
            "column.mask.with.5.chars": "c2",
        }
        self.start_streaming()
        entries = "t1", "t2", "t3", "t4", "t5", "c1", "items.version", "c2"
        self.wait_for_status(*(f"have no effect: {entry}. " for entry in entries))

    def test_table_maintenance_and_new_tables_cause_no_warning_about_missing_change_events(self):
        self.prepare_publication("routine", "FOR TABLE items, signals")
        self.config["skipped.operations"] = "none"
        self.start_streaming()
        self.sql("""VACUUM FULL items; CREATE INDEX ON items (version); ALTER TABLE items ADD note text;
            VACUUM FULL signals; CREATE ROLE new_owner; ALTER TABLE items OWNER TO new_owner;
            GRANT SELECT ON items TO PUBLIC; VACUUM FULL pg_publication, pg_publication_rel;
            BEGIN; CREATE TABLE fresh (id int PRIMARY KEY); ALTER PUBLICATION dbz_publication ADD TABLE fresh; COMMIT;
            INSERT INTO fresh VALUES (1)""")
        self.wait_for_tables({"public.fresh": "VERIFIED", "public.items": "VERIFIED"})
        self.assertNotIn("warnings", self.status())

    def test_no_comparison_verifies_a_table_with_a_toast_table_that_was_unlogged_while_the_task_was_stopped(self):
        setup = (
            "CREATE TABLE loaded (id int PRIMARY KEY, note text); CREATE TABLE vacuumed (LIKE loaded INCLUDING ALL);"
        )
        self.prepare_publication("unlogged", "FOR ALL TABLES", setup)
        self.start_streaming()
        verified = {f"public.{table}": "VERIFIED" for table in ("items", "loaded", "vacuumed")}
        self.wait_for_tables(verified)
        self.while_stopped("""ALTER TABLE loaded SET UNLOGGED; INSERT INTO loaded VALUES (1); DELETE FROM loaded;
            ALTER TABLE loaded SET LOGGED; VACUUM FULL vacuumed; TRUNCATE vacuumed;
            ALTER TABLE items SET UNLOGGED; DELETE FROM items WHERE id = 1; ALTER TABLE items SET LOGGED""")
        # The table `items` has no TOAST table, so only the comparison of its rows shows the loss.
        self.wait_for_tables(verified | {"public.loaded": "UNVERIFIED", "public.items": "DIFFERS"})
        self.wait_for_status("public.loaded may be incomplete. The table was rewritten, and may have been unlogged")


class Sessions(CaptureTestCase):
    def test_paused_connector_does_not_block_a_fast_shutdown_of_postgresql(self):
        self.prepare("paused", rows=1)
        self.start_streaming()
        self.worker.request("PUT", f"/connectors/{self.name}/pause")
        eventually(lambda: json.loads(self.status())["tasks"][0]["state"] == "PAUSED", "the pause")
        self.sql("INSERT INTO items VALUES (2)")
        self.postgres.halt(signal.SIGINT)
        self.postgres.start()
        self.resume_connector()
        self.assert_converges()
        self.assert_no_duplicates()

    def test_the_slot_failover_setting_applies_from_postgresql_17_and_causes_a_warning_on_older_servers(self):
        self.prepare("standbys", slot_failover="true")
        self.start_streaming()
        if int(self.sql("SHOW server_version_num")[0][0]) >= 170_000:
            self.assertEqual(self.slot("failover"), "t")
        else:
            self.wait_for_status("slot.failover is ignored")

    def test_the_task_warns_while_its_replication_slot_lags_by_more_than_the_wal_retention_limit(self):
        self.prepare("retained", lsn_flush_mode="manual")
        self.start_streaming()
        reset = "ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()"
        self.addCleanup(self.sql, reset)
        self.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'; SELECT pg_reload_conf()")
        self.sql("".join(f"INSERT INTO items VALUES ({key}); SELECT pg_switch_wal();" for key in range(3)))
        self.wait_for_status("lags by more than max_slot_wal_keep_size")
        self.sql(reset)
        eventually(lambda: "warnings" not in self.status(), self.status)

    def test_the_task_warns_that_it_ignores_the_surrogate_key_of_a_snapshot_signal(self):
        self.prepare("surrogate", ITEMS + SIGNALS, rows=1, signal_data_collection="public.signals")
        self.start_streaming()
        self.sql(SNAPSHOT.replace("]}", '], "surrogate-key": "version"}') % "items")
        self.wait_for_status("The surrogate-key of the signal 1 is ignored")
        self.wait(lambda: len(self.events()) == 2, "the snapshot")

    def test_connector_that_never_advances_its_slot_does_not_block_a_fast_shutdown_of_postgresql(self):
        self.prepare("manual", lsn_flush_mode="manual", status_update_interval_ms=600_000)
        self.start_streaming()
        self.postgres.halt(signal.SIGINT)
        self.postgres.start()

    def test_captured_values_are_the_same_whatever_the_postgresql_session_settings_are(self):
        formats = ("DateStyle = 'SQL, DMY'", "bytea_output = 'escape'", "extra_float_digits = -10")
        timeouts = ("wal_sender_timeout = 100", "idle_session_timeout = 300", "quote_all_identifiers = on")
        self.prepare(
            "defaults",
            rows=1,
            setup=ITEMS
            + """ALTER TABLE items ADD day date DEFAULT '2020-03-04', ADD data bytea DEFAULT 'ab',
            ADD ratio float8 DEFAULT 0.123456789012345;""",
            database_initial_statements=";".join(f"SET {setting}" for setting in formats),
        )
        self.sql("".join(f"ALTER DATABASE defaults SET {setting};" for setting in formats + timeouts))
        self.start_streaming()
        process = self.slot("active_pid")
        # The offset shows the new table after a periodic check, by which time the timeouts would have expired.
        self.sql("INSERT INTO items VALUES (2); CREATE TABLE later (id int PRIMARY KEY)")
        self.wait(lambda: "later" in self.worker.offset(self.name)["verified_tables"], "the check")
        row = {"version": 0, "day": 18325, "data": "YWI=", "ratio": 0.123456789012345}
        self.assertEqual([event["after"] for event in self.events()], [{"id": 1, **row}, {"id": 2, **row}])
        self.assertEqual(self.slot("active_pid"), process)
