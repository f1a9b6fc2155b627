"""Tests change data capture with concurrent DDL, unusual keys and names, and publications that lack tables."""

import json
import subprocess

from support.connect.change_capture import ITEMS
from support.connect.databases import eventually
from support.connect.postgres_capture import SIGNALS, CaptureTestCase

SIGNAL = """INSERT INTO signals (type, data) VALUES ('execute-snapshot', '{"data-collections": ["public.%s"]}')"""


class EdgeCases(CaptureTestCase):
    def snapshot_during(self, ddl, tables="items", outlasts_wait=False):
        """Requests a snapshot, and commits `ddl` once the snapshot's transaction waits for its lock.

        With `outlasts_wait`, the commit happens only after the snapshot's first transaction has ended.
        """
        with subprocess.Popen(
            self.postgres.client(self.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as session:
            print(f"BEGIN; {ddl}; SELECT 'locked';", file=session.stdin, flush=True)
            self.assertEqual(session.stdout.readline(), "locked\n")
            self.sql(SIGNAL % tables)
            self.wait(lambda: self.sql("SELECT 1 FROM pg_locks WHERE NOT granted"), "the snapshot to wait")
            if outlasts_wait:
                waiter = "SELECT virtualtransaction FROM pg_locks WHERE NOT granted"
                first = self.sql(waiter)
                self.wait(lambda: self.sql(waiter) != first, "the snapshot to give up its wait")
            session.communicate("COMMIT;")

    def prepare_signals(self, name, setup=ITEMS, rows=30, **settings):
        self.prepare(
            name,
            setup=setup + SIGNALS,
            rows=rows,
            snapshot_mode="no_data",
            signal_data_collection="public.signals",
            **settings,
        )
        self.start_streaming()

    def wait_for_events(self, count):
        eventually(lambda: len(self.events()) >= count, lambda: self.worker.log()[-2000:], 60)
        return self.events()

    def test_snapshot_has_all_rows_of_a_table_that_is_rewritten_as_the_snapshot_starts(self):
        self.prepare_signals("rewrite")
        self.snapshot_during("ALTER TABLE items ALTER version TYPE bigint")
        self.assertEqual(len(self.wait_for_events(30)), 30)

    def test_snapshot_gives_up_a_long_wait_for_a_lock_and_completes_later(self):
        self.prepare_signals("long_lock")
        self.snapshot_during("LOCK TABLE items", outlasts_wait=True)
        self.assertEqual(len(self.wait_for_events(30)), 30)

    def assert_ddl_interrupts_a_slow_snapshot(self, name, pauses=False, **settings):
        # The snapshot reads slowly until the table has the column `done`. Padding makes the server flush each row.
        slow = """ALTER TABLE items ADD padding text DEFAULT repeat('x', 9000);
            CREATE FUNCTION slow() RETURNS bool LANGUAGE sql AS $$ SELECT count(pg_sleep(0.2)) >= 0
                WHERE NOT EXISTS (SELECT FROM pg_attribute WHERE attname = 'done') $$;"""
        self.prepare_signals(
            name, setup=ITEMS + slow, rows=500, database_initial_statements="SET enable_sort = off", **settings
        )
        self.sql("""INSERT INTO signals (type, data) VALUES ('execute-snapshot', '{"data-collections": ["public.items"],
            "additional-conditions": [{"data-collection": "public.items", "filter": "slow()"}]}')""")
        self.wait_for_events(1)
        if pauses:
            self.worker.request("PUT", f"/connectors/{name}/pause")
            self.wait_for_status("PAUSED")
        self.sql("SET lock_timeout = '20s'; ALTER TABLE items ADD done bool")
        self.resume_connector()
        self.assertEqual([event["after"]["id"] for event in self.wait_for_events(500)], list(range(1, 501)))

    def test_ddl_interrupts_an_incremental_snapshot(self):
        self.assert_ddl_interrupts_a_slow_snapshot("yields")

    def test_ddl_interrupts_the_incremental_snapshot_of_a_paused_connector(self):
        self.assert_ddl_interrupts_a_slow_snapshot("yields_paused", pauses=True)

    def test_ddl_interrupts_an_incremental_snapshot_while_a_query_of_the_task_waits_behind_the_ddl(self):
        self.assert_ddl_interrupts_a_slow_snapshot(
            "yields_waiting", heartbeat_interval_ms=1, heartbeat_action_query="SELECT FROM items LIMIT 0"
        )

    def test_snapshot_has_all_rows_of_a_partition_that_is_rewritten_as_the_snapshot_starts(self):
        self.prepare_signals(
            "rewrite_part",
            publish_via_partition_root="true",
            publication_name="roots",
            setup="""
            CREATE TABLE items (id int PRIMARY KEY, version int DEFAULT 0) PARTITION BY RANGE (id);
            CREATE TABLE part PARTITION OF items DEFAULT;""",
        )
        self.snapshot_during("ALTER TABLE items ALTER version TYPE bigint")
        self.assertEqual(len(self.wait_for_events(30)), 30)

    def test_snapshot_continues_if_a_table_or_a_column_is_dropped_as_the_snapshot_starts(self):
        self.prepare_signals("dropped", setup=ITEMS + "CREATE TABLE item_drafts (id int PRIMARY KEY);")
        self.snapshot_during("DROP TABLE item_drafts", tables="item.*")
        self.wait_for_events(30)
        self.snapshot_during("ALTER TABLE items DROP version")
        self.assertEqual(self.wait_for_events(60)[-1]["after"], {"id": 30})

    def test_resumed_snapshot_rereads_a_table_whose_primary_key_has_changed(self):
        self.prepare_signals("rekeyed")
        self.stop_connector()
        request = {
            "kind": "blocking",
            "signal": {"data-collections": ["public.items"]},
            "rows": 0,
            "next": ["public", "items", "20"],
            "next_columns": ["id:23"],
        }
        offset = {**self.worker.offset(self.name), "snapshot_requests": json.dumps([request])}
        self.sql("""ALTER TABLE items ADD rank int GENERATED BY DEFAULT AS IDENTITY (START 30 INCREMENT -1 MAXVALUE 30);
                    ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (rank)""")
        body = {"offsets": [{"partition": {"server": self.name}, "offset": offset}]}
        self.assertEqual(self.worker.request("PATCH", f"/connectors/{self.name}/offsets", body)[0], 200)
        self.resume_connector()
        self.assertEqual({event["after"]["id"] for event in self.wait_for_events(30)}, set(range(1, 31)))

    def test_changing_a_key_to_a_unicode_equivalent_string_emits_a_delete_event_for_the_old_key(self):
        self.prepare("normalize", setup="CREATE TABLE items (id text PRIMARY KEY);")
        self.start_streaming()
        self.sql(
            r"INSERT INTO items VALUES (U&'e\0301'); UPDATE items SET id = U&'\00e9'; INSERT INTO items VALUES (1)"
        )
        self.assertEqual([event["op"] for event in self.wait_for_events(3)][:3], ["c", "d", "c"])

    def test_connector_warns_if_the_replica_identity_of_a_table_with_a_quoted_name_lacks_a_key_column(self):
        table = '''"Odd; ""schema"."it's 表"'''
        self.prepare(
            "quoted",
            publication_autocreate_mode="filtered",
            setup=ITEMS
            + f"""
            CREATE SCHEMA "Odd; ""schema"; CREATE TABLE {table} ("a""b" int PRIMARY KEY, "é $1" int NOT NULL
            CONSTRAINT other UNIQUE); ALTER TABLE {table} REPLICA IDENTITY USING INDEX other;
            INSERT INTO {table} VALUES (1, 1);""",
        )
        self.topic = "quoted.Odd___schema.it_s__"
        self.start_streaming()
        self.sql(f"INSERT INTO {table} VALUES (2, 2)")
        self.assertEqual(
            [event["after"] for event in self.wait_for_events(2)], [{'a"b': 1, "é $1": 1}, {'a"b': 2, "é $1": 2}]
        )
        self.wait_for_status("replica identity lacks a column of the key")

    def test_a_second_connector_does_not_remove_tables_from_a_shared_publication(self):
        self.prepare(
            "shared", setup=ITEMS + SIGNALS, publication_autocreate_mode="filtered", table_include_list="public.items"
        )
        self.start_streaming()
        self.create(
            "second",
            {**self.config, "table.include.list": "public.signals", "slot.name": "second", "topic.prefix": "second"},
        )
        self.worker.wait("second", lambda: self.worker.offset("second"), "the second connector")
        self.sql("INSERT INTO items VALUES (1)")
        self.wait_for_events(1)

    def test_connector_warns_if_a_captured_table_is_missing_from_the_publication(self):
        self.prepare("lacking", setup=ITEMS + SIGNALS + "CREATE PUBLICATION dbz_publication FOR TABLE signals;")
        self.start_streaming()
        self.wait_for_status("dbz_publication lacks them: public.items.")

    def test_snapshot_includes_a_table_partition_that_is_published_without_its_root_table(self):
        self.prepare(
            "leaf",
            rows=3,
            publish_via_partition_root="true",
            publication_autocreate_mode="filtered",
            table_include_list="public.part",
            setup="""
            CREATE TABLE items (id int PRIMARY KEY) PARTITION BY RANGE (id);
            CREATE TABLE part PARTITION OF items DEFAULT;""",
        )
        self.topic = "leaf.public.part"
        self.start_streaming()
        self.sql("INSERT INTO items VALUES (4)")
        self.assertEqual([event["op"] for event in self.wait_for_events(4)], ["r", "r", "r", "c"])
