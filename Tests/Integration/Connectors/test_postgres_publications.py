"""Tests that the PostgreSQL connector's publications miss no change, and never make the application's writes fail."""

import re
import subprocess

import pytest

from support.connect.change_capture import ITEMS
from support.connect.databases import eventually
from support.connect.postgres_capture import CaptureTestCase

BARE = "CREATE TABLE bare (n int); INSERT INTO bare VALUES (1);"
GENERATED = "(id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) {})"


class PublicationTestCase(CaptureTestCase):
    def members(self, publication="dbz_publication"):
        query = f"SELECT tablename FROM pg_publication_tables WHERE pubname = '{publication}' ORDER BY 1"
        return [name for (name,) in self.sql(query)]


class ManagedPublication(PublicationTestCase):
    def test_the_application_can_update_and_delete_in_tables_that_have_no_usable_replica_identity(self):
        tables = {
            "bare": "(id int, n int)",
            "deferred": "(id int PRIMARY KEY DEFERRABLE, n int)",
            "unique_only": "(id int NOT NULL UNIQUE, n int)",
            "refusing": "(id int PRIMARY KEY, n int); ALTER TABLE refusing REPLICA IDENTITY NOTHING",
            "stored": GENERATED.format("STORED") + "; ALTER TABLE stored REPLICA IDENTITY FULL",
            "uncaptured": "(id int, n int)",
        }
        if self.version() >= 18:
            tables["computed"] = GENERATED.format("VIRTUAL") + "; ALTER TABLE computed REPLICA IDENTITY FULL"
        setup = ITEMS + "".join(f"CREATE TABLE {name} {definition};" for name, definition in tables.items())
        self.prepare_defaults("writable", setup, table_exclude_list="public.uncaptured")
        self.start_streaming()
        self.sql("CREATE TABLE later (id int, n int)")
        for name in [*tables, "later"]:
            self.sql(f"INSERT INTO {name} (id, n) VALUES (1, 1); UPDATE {name} SET n = 2; DELETE FROM {name}")
        stopped = {f"public.{name}" for name in [*tables, "later"] if name not in ("stored", "uncaptured")}
        eventually(lambda: self.stopped_tables().keys() == stopped, self.status)
        self.sql("INSERT INTO items VALUES (1)")
        self.assert_converges()
        self.assertEqual([event["op"] for event in self.events_of("stored", 3)], ["c", "u", "d"])
        self.assertEqual(self.events_of("stored")[1]["after"].get("twice"), 4 if self.version() >= 18 else None)

    def test_a_table_without_a_key_has_its_inserts_and_a_repair_resumes_it_after_an_update(self):
        self.prepare_defaults("appended", ITEMS + BARE)
        self.start_streaming()
        self.sql("INSERT INTO bare VALUES (2)")
        self.assertEqual([event["after"]["n"] for event in self.events_of("bare", 2)], [1, 2])
        self.sql("UPDATE bare SET n = 3 WHERE n = 1")
        self.wait_for_status("STOPPED", "Rows of public.bare were updated or deleted")
        self.sql("ALTER TABLE bare REPLICA IDENTITY FULL")
        self.assertEqual(self.verify("--repair")["outcome"], "equal")
        self.sql("DELETE FROM bare WHERE n = 2")
        self.assertEqual([event["op"] for event in self.events_of("bare", 5)], ["r", "c", "d", "r", "d"])

    def test_an_update_of_a_table_without_a_key_is_repaired_if_a_crash_has_reset_the_statistics(self):
        self.prepare_defaults("uncounted", ITEMS + BARE)
        self.start_streaming()
        self.wait(lambda: '"0":' in self.worker.offset(self.name).get("modified_rows", ""), "the time of the reset")
        self.stop_connector()
        self.sql("UPDATE bare SET n = 3")
        self.postgres.kill()
        self.postgres.start()
        self.resume_connector()
        changes = [(event["op"], (event["after"] or event["before"])["n"]) for event in self.events_of("bare", 3)]
        self.assertEqual(changes, [("r", 1), ("d", 1), ("r", 3)])

    def test_a_repair_replaces_the_keys_of_a_table_that_has_lost_its_key(self):
        self.prepare_defaults("bereft", ITEMS, rows=2, status_update_interval_ms=3000)
        self.start_streaming()
        self.sql("ALTER TABLE items DROP CONSTRAINT items_pkey")
        self.sql("UPDATE items SET version = 1 WHERE id = 1; INSERT INTO items VALUES (3)")
        self.wait_for_status("STOPPED", "set REPLICA IDENTITY FULL")
        self.sql("ALTER TABLE items REPLICA IDENTITY FULL")
        self.assertEqual(self.verify("--repair")["outcome"], "equal")
        self.sql("UPDATE items SET version = 2 WHERE id = 2")
        self.assert_converges()

    def test_an_update_succeeds_at_once_after_a_table_has_lost_its_key_while_the_connector_is_stopped(self):
        setup = """CREATE TABLE indexed (id int NOT NULL); CREATE UNIQUE INDEX by_id ON indexed (id);
            ALTER TABLE indexed REPLICA IDENTITY USING INDEX by_id;
            CREATE TABLE parent (id int, n int); CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
            CREATE TABLE parts (id int) PARTITION BY LIST (id); CREATE ROLE application;
            ALTER TABLE items OWNER TO application;"""
        self.prepare_defaults("unkeyed", ITEMS + setup, rows=1, publish_via_partition_root="true")
        self.start_streaming()
        self.stop_connector()
        self.sql("""SET ROLE application; BEGIN; ALTER TABLE items DROP CONSTRAINT items_pkey;
            UPDATE items SET version = 1; COMMIT; RESET ROLE;
            DROP INDEX by_id; DELETE FROM indexed; ALTER TABLE parent DROP id; DELETE FROM child;
            CREATE TABLE part PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (1); DELETE FROM parts""")
        self.resume_connector()
        eventually(lambda: self.stopped_tables().keys() == {"public.items", "public.parts"}, self.status)

    def test_a_new_table_has_all_its_rows_and_changes_even_if_the_connector_was_stopped(self):
        self.prepare_defaults("created", ITEMS, rows=2)
        self.start_streaming()
        self.stop_connector()
        self.sql("""CREATE TABLE later (id int, n int); ALTER TABLE later ADD PRIMARY KEY (id);
            INSERT INTO later VALUES (1, 1); UPDATE later SET n = 2; DELETE FROM later;
            CREATE TABLE copied AS SELECT id FROM items""")
        self.resume_connector()
        self.assertEqual([event["op"] for event in self.events_of("later", 3)], ["c", "u", "d"])
        self.assertEqual(sorted(event["after"]["id"] for event in self.events_of("copied", 2)), [1, 2])

    def test_a_column_that_is_added_under_the_name_of_a_dropped_column_loses_its_old_values(self):
        self.prepare_defaults("readded", ITEMS, rows=2)
        self.start_streaming()
        self.sql("ALTER TABLE items DROP version; UPDATE items SET id = id WHERE id = 2")
        self.wait_for_tables({"public.items": "VERIFIED"})
        self.sql("ALTER TABLE items ADD version int")
        rows = {event["after"]["id"]: event["after"] for event in self.events_of("items", 5)}
        self.assertEqual(rows, {key: {"id": key, "version": None} for key in (1, 2)})

    def test_an_update_of_a_table_without_a_key_stops_the_table_after_the_mode_has_changed_to_disabled(self):
        self.prepare_defaults("frozen", ITEMS + BARE)
        self.start_streaming()
        self.stop_connector()
        self.worker.create(self.name, self.config | {"publication.autocreate.mode": "disabled"})
        self.sql("UPDATE bare SET n = 2")
        self.resume_connector()
        self.wait_for_status("STOPPED", "Rows of public.bare were updated or deleted")

    def test_published_updates_do_not_stop_a_table_that_loses_its_key_later(self):
        self.prepare("relaxed", rows=1)
        self.sql("UPDATE items SET version = 1")
        self.start_streaming()
        self.sql("ALTER TABLE items DROP CONSTRAINT items_pkey")
        self.wait_for_status("have no replica identity: public.items.")
        # Only the task publishes an existing table, so the table shows that the task has read the statistics again.
        self.sql("CREATE TABLE later (id int PRIMARY KEY); ALTER PUBLICATION dbz_publication DROP TABLE later")
        eventually(lambda: self.members() == ["later"], self.members)
        self.sql("INSERT INTO items VALUES (2)")
        self.assert_converges()

    def test_a_partitioned_table_is_captured_if_the_filters_name_only_its_root(self):
        setup = ITEMS.replace(";", " PARTITION BY HASH (id);")
        setup += "CREATE TABLE part PARTITION OF items FOR VALUES WITH (MODULUS 1, REMAINDER 0);"
        self.prepare_defaults("rooted", setup, rows=2, table_include_list="public.items")
        self.start_streaming()
        self.sql("UPDATE items SET version = 1")
        self.assert_converges()

    def test_the_task_fails_before_its_slot_passes_a_change_that_is_older_than_its_publication(self):
        self.prepare_defaults("predated", ITEMS)
        self.start_streaming()
        self.stop_connector()
        self.sql("INSERT INTO items VALUES (1)")
        self.worker.create(self.name, self.config | {"publication.name": "renamed"})
        self.resume_connector()
        self.wait_for_status("FAILED", "from before the publication existed")
        self.worker.create(self.name, self.config)
        self.assert_converges()


class WithoutSuperuser(PublicationTestCase):
    """The connector's user owns the tables, but may not create an event trigger."""

    def prepare_owner(self, name, setup=ITEMS, **settings):
        owner = f"""CREATE ROLE {name} LOGIN REPLICATION PASSWORD 'pw'; GRANT CREATE ON DATABASE {name} TO {name};
            GRANT CREATE ON SCHEMA public TO {name}; SET ROLE {name};"""
        self.prepare_defaults(name, owner + setup, 1, database_user=name, database_password="pw", **settings)

    def skip_if_the_trigger_is_required(self):
        if self.version() >= 18:
            pytest.xfail("The task does not start without the trigger")

    def test_an_update_succeeds_after_a_table_has_lost_its_key_while_the_connector_is_stopped(self):
        self.prepare_owner("unguarded")
        if self.version() >= 18:
            self.start()
            failure = eventually(lambda: self.worker.failure(self.name), "the task to fail")
            self.assertEqual(self.members(), [])
            self.sql(re.search(r"CREATE SCHEMA.*ENABLE ALWAYS;", failure, re.DOTALL)[0])
            self.worker.request("DELETE", f"/connectors/{self.name}")
        self.start_streaming()
        self.stop_connector()
        self.sql("ALTER TABLE items DROP CONSTRAINT items_pkey; UPDATE items SET version = 1")
        self.assertEqual(self.sql("SELECT version FROM items"), [["1"]])

    def test_the_table_of_another_owner_stays_writable_after_it_is_published_and_loses_its_key(self):
        self.skip_if_the_trigger_is_required()
        self.prepare_owner("foreigner")
        self.start_streaming()
        self.sql("""CREATE TABLE advised (id int PRIMARY KEY, n int); CREATE TABLE plain (id int PRIMARY KEY, n int);
            GRANT SELECT ON advised, plain TO foreigner""")
        eventually(lambda: len(self.stopped_tables()) == 2, self.status)
        self.sql(re.search(r"ALTER TABLE.*ADD TABLE.*\"", self.stopped_tables()["public.advised"])[0])
        self.sql("""ALTER TABLE advised DROP CONSTRAINT advised_pkey; UPDATE advised SET n = 1;
            ALTER PUBLICATION dbz_publication ADD TABLE plain; ALTER TABLE plain DROP CONSTRAINT plain_pkey""")
        eventually(lambda: self.members() == ["advised", "items"], self.members)
        self.sql("UPDATE plain SET n = 1")

    def test_the_failure_for_a_table_of_another_owner_has_the_statement_that_corrects_it(self):
        theirs = "CREATE ROLE keeper; CREATE TABLE theirs (id int PRIMARY KEY); ALTER TABLE theirs OWNER TO keeper;"
        self.prepare_owner("disowned", "RESET ROLE;" + ITEMS + theirs)
        self.start()
        failure = eventually(lambda: self.worker.failure(self.name), "the task to fail")
        self.assertIn('needs GRANT "keeper" TO "disowned"; ALTER TABLE "public"."items" OWNER TO "disowned".', failure)

    def test_a_partitioned_table_stays_writable_and_is_stopped_until_a_superuser_installs_the_trigger(self):
        self.skip_if_the_trigger_is_required()
        setup = """CREATE TABLE ev (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
            CREATE TABLE ev1 PARTITION OF ev FOR VALUES IN (1); INSERT INTO ev VALUES (1, 0);"""
        self.prepare_owner("parted", ITEMS + setup, table_include_list="public.items,public.ev")
        self.start_streaming()
        self.wait_for_status("STOPPED", "public.ev is not published", "ENABLE ALWAYS")
        self.sql("""BEGIN; CREATE TABLE ev2 PARTITION OF ev FOR VALUES IN (2); INSERT INTO ev VALUES (2, 0);
            ALTER TABLE ev DROP CONSTRAINT ev_pkey; UPDATE ev SET n = 1; ALTER TABLE ev ADD PRIMARY KEY (id); COMMIT;
            ALTER PUBLICATION dbz_publication ADD TABLE ev""")
        eventually(lambda: self.members() == ["items"], self.members)
        self.sql(re.search(r"CREATE SCHEMA.*ENABLE ALWAYS;", self.worker.warnings(self.name), re.DOTALL)[0])
        eventually(lambda: "ENABLE ALWAYS" not in self.status(), self.status)
        self.verify("--repair")
        eventually(lambda: self.members() == ["ev", "items"], self.members)
        self.assertEqual({(e["after"]["id"], e["after"]["n"]) for e in self.events_of("ev", 2)}, {(1, 1), (2, 1)})
        self.sql("UPDATE ev SET n = 2 WHERE id = 2")
        eventually(lambda: self.events_of("ev")[-1]["after"] == {"id": 2, "n": 2}, self.status)

    def test_the_filtered_mode_follows_new_tables_and_lost_keys_and_changes_no_replica_identity(self):
        self.prepare_owner("owned", publication_autocreate_mode="filtered")
        self.start_streaming()
        self.sql("""CREATE TABLE others (id int PRIMARY KEY); SET ROLE owned;
            BEGIN; CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1); COMMIT;
            ALTER TABLE items DROP CONSTRAINT items_pkey""")
        eventually(lambda: self.members() == ["later"], self.members)
        self.sql("UPDATE items SET version = 1")
        self.assertEqual(self.events_of("later", 1)[0]["after"], {"id": 1})
        self.wait_for_status("STOPPED", "public.others cannot be published")

    def test_a_new_table_stops_if_a_writer_holds_its_lock_through_all_attempts_to_publish_it(self):
        self.prepare_owner("busy", publication_autocreate_mode="filtered")
        self.start_streaming()
        self.stop_connector()
        self.sql("SET ROLE busy; CREATE TABLE later (id int PRIMARY KEY)")
        with subprocess.Popen(self.server.client(self.name), text=True, stdin=subprocess.PIPE) as writer:
            print("BEGIN; INSERT INTO later VALUES (1);", file=writer.stdin, flush=True)
            eventually(lambda: self.sql("SELECT 1 FROM pg_locks WHERE relation = 'later'::regclass"), "the lock")
            self.resume_connector()
            self.wait_for_status("STOPPED", "public.later cannot be published", "lock timeout")
            print("COMMIT;", file=writer.stdin)
        self.verify("--repair")
        eventually(lambda: self.members() == ["items", "later"], self.members)
        self.assertEqual(self.events_of("later", 1)[0]["after"], {"id": 1})


class EarlierPublication(PublicationTestCase):
    """Version 0.1.0 created publications that contain tables without a key, and stored offsets without a stage."""

    def start_as_earlier_version(self, name, tables, **settings):
        setup = f"{ITEMS} {BARE} CREATE TABLE other (n int); CREATE PUBLICATION dbz_publication {tables};"
        self.prepare_defaults(name, setup, rows=50, table_exclude_list="public.other", **settings)
        self.create(name, self.config | {"publication.autocreate.mode": "disabled"})
        self.wait(lambda: self.worker.offset(name).keys() & {"lsn", "snapshot"} == {"lsn"}, "the stream")
        self.stop_connector()
        offset = self.worker.offset(name)
        del offset["publication_stage"]
        body = {"offsets": [{"partition": {"server": name}, "offset": offset}]}
        eventually(lambda: self.worker.request("PATCH", f"/connectors/{name}/offsets", body)[0] == 200, "the patch")
        self.worker.create(name, self.config)

    def assert_converted_without_loss(self):
        writer = self.start_writer(100)
        self.resume_connector()
        count = 1
        while self.worker.offset(self.name).get("publication_stage") != "managed":
            self.assertLess(count, 2000, self.status())
            self.sql(f"INSERT INTO bare VALUES ({(count := count + 1)}); SELECT pg_sleep(0.05)")
        writer.wait_for_rounds()
        writer.stop()
        self.sql(f"UPDATE other SET n = 1; INSERT INTO bare VALUES ({count + 1})")
        self.assert_converges()
        self.assert_no_duplicates()
        rows = [event["after"]["n"] for event in self.events_of("bare", count + 1)]
        self.assertEqual(rows, list(range(1, count + 2)))
        self.assertEqual((self.members(), self.members("dbz_publication_inserts")), (["items"], ["bare"]))
        self.assertNotIn("incomplete", self.status())

    def test_a_publication_for_all_tables_is_converted_without_losing_a_change(self):
        self.start_as_earlier_version("everything", "FOR ALL TABLES")
        self.assert_converted_without_loss()

    def test_a_filtered_publication_is_converted_without_losing_a_change(self):
        self.start_as_earlier_version("listed", "FOR TABLE items, bare", publication_autocreate_mode="filtered")
        self.assert_converted_without_loss()

    def test_a_publication_keeps_its_tables_while_another_slot_may_depend_on_it(self):
        self.start_as_earlier_version("shared", "FOR ALL TABLES")
        self.sql("SELECT pg_create_logical_replication_slot('neighbour', 'pgoutput')")
        self.resume_connector()
        self.wait_for_status("may depend on it: neighbour.")
        self.assertEqual(self.members(), ["bare", "items", "other"])
        self.sql("SELECT pg_drop_replication_slot('neighbour')")
        eventually(lambda: self.members() == ["items"], self.status)
