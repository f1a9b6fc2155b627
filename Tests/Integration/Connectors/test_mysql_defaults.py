"""Tests that capture from MySQL and MariaDB with default settings delivers exact rows, or stops only one table."""

import json

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import run
from support.connect.binlog_capture import SIGNALS, BinlogTestCase, insert
from support.connect.change_capture import ITEMS
from support.connect.databases import MariaDB, MySQL, eventually, needs_mysql

FAMILY = """CREATE TABLE owners (id int PRIMARY KEY, name text); INSERT INTO owners (id) VALUES (1), (2), (3);
    CREATE TABLE orders (id int PRIMARY KEY, owner int,
        FOREIGN KEY (owner) REFERENCES owners (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE items (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES orders (id) ON DELETE CASCADE);
    CREATE TABLE notes (id int, owner int, FOREIGN KEY (owner) REFERENCES owners (id) ON DELETE SET NULL);
    INSERT INTO orders VALUES (1, 1), (2, 2), (3, 3); INSERT INTO items VALUES (1, 1), (2, 2), (3, 3);
    INSERT INTO notes VALUES (1, 1), (3, 3);"""


class Defaults:
    def begin(self, name, setup=ITEMS, rows=0, **settings):
        self.set_global("binlog_row_metadata", "NO_LOG" if self.kind is MariaDB else "MINIMAL")
        self.prepare(name, setup, rows, **settings)
        del self.config["verification.mode"]
        self.start_streaming()

    def copy(self, table):
        """Returns the rows that a consumer has after it has applied a table's events. Each row has an `id`."""
        rows = {}
        for record in self.reader.read(f"{self.name}.{self.name}.{table}"):
            event = json.loads(record.value() or "{}")
            if event.get("op") == "t":
                rows.clear()
            if event.get("before"):
                rows.pop(event["before"]["id"], None)
            if event.get("after"):
                rows[event["after"]["id"]] = list(event["after"].values())
        return [rows[key] for key in sorted(rows)]

    def assert_copy(self, table, expected):
        eventually(lambda: self.copy(table) == expected, lambda: f"{table}: {self.copy(table)} {self.status()}", 90)

    def assert_stopped(self, table, *texts):
        def status():
            return self.tables().get(f"{self.name}.{table}", {})

        self.wait(lambda: status().get("state") == "STOPPED", f"{table} to stop")
        for text in texts:
            self.assertIn(text, status()["detail"])

    def check_cascades(self, name):
        self.begin(name, FAMILY, table_exclude_list=f"{name}.owners")
        self.sql("DELETE FROM owners WHERE id = 1; UPDATE owners SET id = 7 WHERE id = 2")
        self.assert_copy("orders", [[2, 7], [3, 3]])
        self.assert_copy("items", [[2, 2], [3, 3]])
        self.assert_copy("notes", [[1, None], [3, 3]])
        self.wait(lambda: not self.worker.warnings(name), "a status without warnings")

    def test_cascaded_deletes_and_updates_reach_a_consumer(self):
        self.check_cascades("cascades")

    def test_a_large_cascade_reaches_a_consumer_although_its_key_existed_only_while_the_connector_was_stopped(self):
        self.begin("brief", ITEMS + "CREATE TABLE owners (id int PRIMARY KEY); INSERT INTO owners VALUES (0);", 1100)
        self.stop_connector()
        self.sql("""ALTER TABLE items ADD CONSTRAINT owner FOREIGN KEY (version) REFERENCES owners (id) ON DELETE CASCADE;
            DELETE FROM owners; ALTER TABLE items DROP FOREIGN KEY owner""")
        self.assertEqual(len(self.copy("items")), 1100)
        self.resume_connector()
        self.assert_copy("items", [])

    def test_ddl_that_removes_or_changes_rows_reaches_a_consumer(self):
        statements = {
            "truncated": ("TRUNCATE truncated", []),
            "parted": ("ALTER TABLE parted DROP PARTITION low", [[2, 2.5]]),
            "recreated": ("DROP TABLE recreated; CREATE TABLE recreated (id int PRIMARY KEY)", []),
            "swapped": ("RENAME TABLE swapped TO old, other TO swapped", [[2, 2.5]]),
            "rounded": ("ALTER TABLE rounded MODIFY amount int", [[1, 1], [2, 2]]),
            "filled": ("ALTER TABLE filled ADD n int DEFAULT (3 + 4)", [[1, 1.25, 7], [2, 2.5, 7]]),
            "zeroed": ("ALTER TABLE zeroed ADD n int NOT NULL", [[1, 1.25, 0], [2, 2.5, 0]]),
            "replaced": ("ALTER TABLE replaced DROP amount, ADD amount double", [[1, None], [2, None]]),
            "readded": ("ALTER TABLE readded DROP amount; ALTER TABLE readded ADD amount int", [[1, None], [2, None]]),
        }
        setup = "".join(
            f"CREATE TABLE {name} (id int PRIMARY KEY, amount double); INSERT INTO {name} VALUES (1, 1.25), (2, 2.5);"
            for name in (*statements, "other")
        )
        setup += """DELETE FROM other WHERE id = 1; ALTER TABLE parted PARTITION BY RANGE (id)
            (PARTITION low VALUES LESS THAN (2), PARTITION high VALUES LESS THAN MAXVALUE);"""
        self.begin("ddl", setup)
        self.sql(";".join(statement for statement, _ in statements.values()))
        for table, (_, rows) in statements.items():
            self.assert_copy(table, rows)

    def test_ddl_that_changes_values_without_changing_their_type_reaches_a_consumer(self):
        cases = {
            "numbered": ("int", "0", "MODIFY v int AUTO_INCREMENT UNIQUE", 1),
            "converted": ("varchar(9) CHARSET utf8mb4", "'ж'", "CONVERT TO CHARACTER SET latin1", "?"),
            "cut": ("time(3)", "'00:00:01.25'", "MODIFY v time", 1_000_000),
        }
        create = "CREATE TABLE {0} (id int PRIMARY KEY, v {1}); INSERT INTO {0} VALUES (1, {2});".format
        self.begin("rewritten", "".join(create(name, *case) for name, case in cases.items()))
        self.sql("SET sql_mode = '';" + "".join(f"ALTER TABLE {name} {case[2]};" for name, case in cases.items()))
        for name, case in cases.items():
            self.assert_copy(name, [[1, case[3]]])

    def test_the_rows_of_a_table_have_new_events_after_a_column_is_renamed(self):
        self.begin("relabelled", rows=1)
        self.sql("ALTER TABLE items RENAME COLUMN version TO revision")
        self.wait(lambda: self.events()[-1]["after"] == {"id": 1, "revision": 0}, "the repair")

    def test_a_table_stops_if_a_cascade_may_have_deleted_rows_whose_records_have_expired(self):
        if self.kind is MySQL and self.server.version >= (9, 6):
            pytest.xfail("MySQL 9.6 logs cascades")
        self.begin("expired", FAMILY, table_include_list="expired.orders")
        # The consumer keeps the deleted row 1, because no repair can find its key.
        rows = [[1, 1], [2, 2], [3, 3]]
        self.assert_copy("orders", rows)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        (deletion,) = admin.delete_records([TopicPartition("expired.expired.orders", 0, 3)]).values()
        deletion.result(60)
        self.sql("DELETE FROM owners WHERE id = 1")
        self.assert_stopped("orders", "may have cascaded", "Kafka has deleted the topic's oldest records")
        self.sql("INSERT INTO orders VALUES (4, 3)")
        self.verify("--repair")
        self.assert_copy("orders", [*rows, [4, 3]])
        self.wait_for_tables({"expired.orders": "UNVERIFIED"})
        self.sql("INSERT INTO orders VALUES (5, 3)")
        self.assert_copy("orders", [*rows, [4, 3], [5, 3]])

    def test_a_column_that_is_renamed_into_the_include_list_stays_hidden_but_a_swapped_table_keeps_its_columns(self):
        setup = "CREATE TABLE items (id int PRIMARY KEY, tax text, city text); CREATE TABLE next LIKE items;"
        self.begin("listed", setup, column_include_list="listed.items.(id|note|city)")
        self.sql("""RENAME TABLE items TO old, next TO items; ALTER TABLE items RENAME COLUMN tax TO note;
            INSERT INTO items VALUES (1, 'private', 'Oslo')""")
        self.assert_copy("items", [[1, "Oslo"]])
        self.wait_for_status("lacks their former names: listed.items.note (")

    def test_the_rows_of_a_table_that_is_added_to_the_include_list_arrive_without_a_signal(self):
        self.begin("added", ITEMS + "CREATE TABLE first (id int PRIMARY KEY);", 2, table_include_list="added.first")
        self.wait(lambda: "added.first" in self.worker.offset("added").get("verified_tables", ""), "the table list")
        self.reconfigure(table_include_list="added.first,added.items")
        self.assert_copy("items", [[1, 0], [2, 0]])

    def test_values_that_debezium_changes_arrive_exactly(self):
        columns = """(id int PRIMARY KEY, a bigint unsigned, b real, c year, d date,
            e enum('😀', 'why?') CHARSET utf8mb4, f set('x', '😁') CHARSET utf8mb4)"""
        values = "18446744073709551615, 0.1, 0, '0044-03-15'"
        self.begin("exact", f"CREATE TABLE early {columns}; INSERT INTO early VALUES (0, {values}, 1, 3);")
        self.sql(f"""CREATE TABLE late {columns}; INSERT INTO late VALUES (0, {values}, 1, 3), (1, {values}, 2, 2);
            INSERT INTO early VALUES (1, {values}, 1, 2), (2, {values}, 2, 3)""")
        exact = [2**64 - 1, 0.1, 0, -703383]
        for table in "early", "late":
            self.assert_copy(
                table, [[int(key), *exact, e, f] for key, e, f in self.sql(f"SELECT id, e, f FROM {table}")]
            )

    def test_a_value_that_has_only_a_substitute_stops_its_table_in_the_snapshot_and_in_the_stream(self):
        values = {
            "zero": ("date", "'0000-00-00'"),
            "invalid": ("datetime NOT NULL", "'2021-02-30'"),
            "epoch": ("timestamp NULL", "0"),
            "undefined": ("varchar(3) CHARSET cp1250", "_cp1250 x'3F81'"),
            "surrogate": ("varchar(3) CHARSET ucs2", "_ucs2 x'D800'"),
            "unkeyed": ("int UNIQUE", "NULL"),
        }

        def create(prefix, types):
            return "SET sql_mode = 'ALLOW_INVALID_DATES';" + "".join(
                f"CREATE TABLE {prefix}_{name} (id int, a {kind}); INSERT INTO {prefix}_{name} VALUES (1, {value});"
                for name, (kind, value) in types.items()
            )

        question = "CREATE TABLE asked (id int, a text CHARSET cp1250); INSERT INTO asked VALUES (1, 'ł?');"
        self.begin("refused", ITEMS + question + create("early", values))
        streamed = values | {"flag": ("boolean", "2")}
        self.sql(create("late", streamed) + insert([1]) + "INSERT INTO asked VALUES (2, 'ł?')")
        self.assert_copy("items", [[1, 0]])
        self.assert_copy("asked", [[1, "ł?"], [2, "ł?"]])
        for table in [f"early_{name}" for name in values] + [f"late_{name}" for name in streamed]:
            self.assert_stopped(table, f"refused.{table}.a")
            self.assertEqual(self.copy(table), [])

    def test_a_table_that_a_partial_row_has_stopped_is_complete_after_it_is_resumed(self):
        self.begin("resumed", ITEMS + "CREATE TABLE other (id int PRIMARY KEY);", rows=2)
        self.sql(f"""SET binlog_row_image = MINIMAL; UPDATE items SET version = 1; SET binlog_row_image = FULL;
            {insert([3])} INSERT INTO other VALUES (1)""")
        self.assert_copy("other", [[1]])
        self.assert_stopped("items", "binlog_row_image")
        self.assertEqual(self.copy("items"), [[1, 0], [2, 0]])
        run(*self.verify_command("--repair"), check=False)
        self.sql(insert([4]))
        self.assert_copy("items", [[1, 1], [2, 1], [3, 0], [4, 0]])

    def test_a_connector_keeps_its_representation_of_bigint_unsigned_after_a_reset_of_its_offsets(self):
        table = "CREATE TABLE items (id bigint unsigned PRIMARY KEY);"
        self.begin("signed", table, rows=1, bigint_unsigned_handling_mode="long")
        self.stop_connector()
        self.worker.request("DELETE", "/connectors/signed/offsets")
        del self.config["bigint.unsigned.handling.mode"]
        self.reconfigure()
        self.resume_connector()
        self.assert_changes([("r", 1), ("r", 1)])
        self.sql(insert([2, 2**63]))
        self.assert_stopped("items", "signed.items.id", "bigint.unsigned.handling.mode=precise")
        self.assert_changes([("r", 1), ("r", 1), ("c", 2)])

    def test_an_excluded_or_masked_column_stays_hidden_after_it_or_its_table_is_renamed(self):
        setup = """CREATE TABLE items (id int PRIMARY KEY, tax text, card text, city text);
            INSERT INTO items VALUES (1, 'private', 'private', 'Oslo');"""
        settings = {"column_exclude_list": "hidden.items.tax", "column_mask_with_2_chars": "hidden.items.card"}
        self.begin("hidden", setup + SIGNALS, signal_data_collection="hidden.signals", **settings)
        row = "INSERT INTO {} VALUES ({}, 'private', 'private', 'Oslo');".format
        self.sql(f"""ALTER TABLE items RENAME COLUMN tax TO a, CHANGE card b varchar(9); {row("items", 2)}
            ALTER TABLE items CHANGE a c text; RENAME TABLE items TO people; {row("people", 3)}""")
        self.assert_copy("people", [[key, "**", "Oslo"] for key in (1, 2, 3)])
        self.stop_connector()
        self.sql(row("people", 4) + self.signal("execute", """'{"data-collections": ["hidden.people"]}'"""))
        self.resume_connector()
        self.wait_until_committed()
        self.wait(lambda: "snapshot_requests" not in self.worker.offset(self.name), "the end of the snapshot")
        self.stop_connector()
        self.worker.request("DELETE", "/connectors/hidden/offsets")
        self.sql(row("people", 5))
        self.resume_connector()
        self.assert_copy("people", [[key, "**", "Oslo"] for key in range(1, 6)])
        # A user who removed the entries because of this warning would expose the columns.
        self.assertNotIn("match nothing", self.worker.warnings(self.name))
        for topic in self.reader.topics("hidden."):
            self.assertNotIn("private", str([record.value() for record in self.reader.read(topic)]))

    def check_vectors(self, since):
        if self.server.version < since:
            pytest.xfail("The server has no type VECTOR")
        table = "CREATE TABLE {0} (id int PRIMARY KEY, v vector(2)); INSERT INTO {0} VALUES (1, x'0000C03F00000000');"
        self.begin("vectors", table.format("early"))
        self.sql(table.format("late") + "INSERT INTO early SELECT 2, v FROM late")
        self.assert_copy("early", [[1, [1.5, 0]], [2, [1.5, 0]]])
        self.assert_copy("late", [[1, [1.5, 0]]])


@needs_mysql
class WithMySQL(Defaults, BinlogTestCase):
    kind = MySQL

    def test_a_vector_is_an_array_of_numbers(self):
        self.check_vectors(since=(9, 0))

    def test_cascades_reach_a_consumer_if_the_server_leaves_them_to_innodb(self):
        if self.server.version < (9, 6):
            pytest.xfail("The option needs MySQL 9.6")
        self.server = self.start_server(1, "--innodb-native-foreign-keys=ON")
        self.check_cascades("native")

    def test_a_generated_primary_key_is_the_record_key_although_the_catalog_hides_it(self):
        self.set_global("sql_generate_invisible_primary_key", "ON")
        self.set_global("show_gipk_in_create_table_and_information_schema", "OFF")
        table = "CREATE TABLE {0} (id int); INSERT INTO {0} VALUES (7);"
        self.begin("keyed", table.format("early"), bigint_unsigned_handling_mode="long")
        self.sql(table.format("late") + "INSERT INTO early VALUES (8); INSERT INTO late VALUES (8)")
        for name in "early", "late":
            self.assert_copy(name, [[1, 7], [2, 8]])
            keys = [json.loads(record.key()) for record in self.reader.read(f"keyed.keyed.{name}")]
            self.assertEqual(keys, [{"my_row_id": 1}, {"my_row_id": 2}])


class WithMariaDB(Defaults, BinlogTestCase):
    kind = MariaDB

    def test_a_vector_is_an_array_of_numbers(self):
        self.check_vectors(since=(11, 7))

    def test_an_unsupported_table_stops_in_the_snapshot_and_in_the_stream_while_the_others_continue(self):
        table = "CREATE TABLE {0} (id int PRIMARY KEY) WITH SYSTEM VERSIONING; INSERT INTO {0} VALUES (1);"
        self.begin("versioned", ITEMS + table.format("early"), rows=1)
        self.sql(table.format("late") + insert([2]))
        self.assert_copy("items", [[1, 0], [2, 0]])
        for name in "early", "late":
            self.assert_stopped(name, "system versioning")
