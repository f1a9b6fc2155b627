"""Tests `martlet copy` with unusual kinds of tables, keys, columns and values."""

from support.connect.databases import eventually
from support.iceberg.catalogs import PathCatalog
from support.iceberg.copy_case import SHOP, MariaDBCopyTestCase, PostgreSQLCopyTestCase
from support.iceberg.readers import DuckDB, reader

READINGS = """
    CREATE TABLE readings (id int) PARTITION BY RANGE (id);
    CREATE TABLE readings_low PARTITION OF readings FOR VALUES FROM (0) TO (10);
    CREATE TABLE readings_high PARTITION OF readings DEFAULT; INSERT INTO readings VALUES (1), (11)
"""


class Tables:
    """The tests for all databases."""

    def test_a_column_that_was_dropped_after_unread_changes_leaves_the_copy(self):
        self.sql(SHOP)
        self.run_copy("--once")
        self.sql(f"""INSERT INTO orders (id) SELECT seq + 3 FROM {self.numbers(5000)};
            ALTER TABLE orders DROP COLUMN customer""")
        self.run_copy("--once")
        self.assert_copied("orders")

    def test_a_unique_index_with_nulls_does_not_stop_its_table(self):
        self.sql("CREATE TABLE codes (code int UNIQUE, n int); INSERT INTO codes VALUES (NULL, 1), (NULL, 1), (1, 2)")
        self.run_copy("--once")
        self.sql("UPDATE codes SET n = n + 1; INSERT INTO codes VALUES (NULL, 2)")
        self.run_copy("--once")
        self.assert_copied("codes")

    def test_generated_columns_follow_their_tables_with_and_without_a_key(self):
        columns = "n int, twice int GENERATED ALWAYS AS (2 * n) STORED, note varchar(9)"
        self.sql(f"CREATE TABLE keyed (id int PRIMARY KEY, {columns}); CREATE TABLE keyless (id int, {columns})")
        copy = self.follow()
        for change in (
            f"INSERT INTO {{}} (id, n) SELECT seq, seq FROM {self.numbers(600)}",
            "UPDATE {0} SET n = n + 1; UPDATE {0} SET id = -id WHERE id < 9; DELETE FROM {0} WHERE id % 3 = 0",
        ):
            self.sql(f"{change.format('keyed')}; {change.format('keyless')}")
            self.wait_until_copied(copy, "keyed", "keyless")
        self.assertNotIn("Warning", copy.output)
        self.assertEqual(copy.interrupt(), 0)
        self.run_copy("--verify")

    def test_a_column_becomes_text_when_its_iceberg_type_cannot_hold_a_value(self):
        columns = [f"c{number}" for number in range(len(self.ODD_VALUES))]
        kinds, usual, odd = (list(each) for each in zip(*self.ODD_VALUES, strict=True))
        definitions = ", ".join(map(" ".join, zip(columns, kinds, strict=True)))
        for table in "early", "late":
            self.sql(f"""CREATE TABLE {table} (id int PRIMARY KEY, {definitions});
                INSERT INTO {table} VALUES (1, {", ".join(usual)})""")
        self.sql(f"{self.LENIENT} INSERT INTO early VALUES (2, {', '.join(odd)})")
        copy = self.follow()
        self.sql(f"{self.LENIENT} INSERT INTO late VALUES (2, {', '.join(odd)})")
        for column in columns:
            copy.wait_for(f"late.{column}")
        self.assertRegex(copy.output, r"late\.c\d is stored as text")
        eventually(lambda: self.start("--verify").process.wait() == 0, lambda: copy.output)
        self.assertEqual(copy.interrupt(), 0)
        self.sql(f"{self.LENIENT} UPDATE late SET id = id + 2")
        self.run_copy("--once")
        self.assert_copied("early", "late")
        self.run_copy("--verify")

    def test_a_floating_point_key_and_a_first_table_with_one_row_follow(self):
        self.sql("CREATE TABLE a (id double precision PRIMARY KEY, n int); INSERT INTO a VALUES (0.5, 1);" + SHOP)
        self.assertIn("4 of 4 tables follow", self.run_copy("--once"))
        self.sql("INSERT INTO a VALUES (1.5, 1); UPDATE a SET n = 2; DELETE FROM a WHERE id = 0.5")
        self.run_copy("--once")
        self.assert_copied("a")
        self.run_copy("--verify")


class WithPostgreSQL(Tables, PostgreSQLCopyTestCase):
    LENIENT = ""
    ODD_VALUES = [
        ("numeric(9, 2)", "1.5", "'NaN'"),
        ("time", "'01:02:03'", "'24:00'"),
        ("timestamp", "'2020-01-02'", "'-infinity'"),
        ("date", "'2020-01-02'", "'0044-03-15 BC'"),
        ("int[]", "'{1}'", "'{{1},{2}}'"),
    ]

    def test_a_partitioned_table_without_a_key_follows_its_updates_and_gets_tags(self):
        self.sql(READINGS)
        copy = self.follow()
        self.sql("UPDATE readings SET id = id + 9")
        self.wait_until_copied(copy, "readings")
        self.assertNotIn("copying again", copy.output)
        self.sql("""CREATE TABLE readings_new PARTITION OF readings FOR VALUES FROM (50) TO (60);
            INSERT INTO readings VALUES (50), (50); UPDATE readings SET id = id + 1""")
        self.wait_until_copied(copy, "readings")
        self.assertEqual(copy.interrupt(), 0)
        self.sql("DELETE FROM readings WHERE id = 11")
        self.run_copy("--once")
        self.assert_copied("readings")
        self.assertEqual(self.omissions(), {})

    def test_a_table_whose_updates_cannot_be_published_changes_only_by_copies_and_no_tag_includes_it(self):
        self.create_as_ordinary_user(SHOP + READINGS)
        copy = self.follow()
        self.sql("BEGIN; DELETE FROM readings WHERE id = 1; INSERT INTO readings VALUES (2); COMMIT")
        self.wait_until_copied(copy, "readings")
        self.run_copy("--verify")
        self.assertEqual(copy.interrupt(), 0)
        self.sql("UPDATE readings SET id = id + 1")
        self.run_copy("--once")
        self.assert_copied("readings")
        self.assertEqual(self.omissions(), {"readings": "following"})
        table = PathCatalog(f"{self.lake}/public").load("readings")
        counts = {len(reader(DuckDB).rows_of_snapshot(table, each.snapshot_id)) for each in table.snapshots()}
        self.assertEqual((counts, list(table.refs())), ({2}, ["main"]))

    def test_a_table_follows_although_a_large_column_was_renamed_before_its_update_was_read(self):
        self.sql("""CREATE TABLE posts (id int PRIMARY KEY, n int, body text);
            ALTER TABLE posts ALTER body SET STORAGE EXTERNAL; INSERT INTO posts VALUES (1, 0, repeat('x', 4000))""")
        self.run_copy("--once")
        self.sql("UPDATE posts SET n = 1; ALTER TABLE posts RENAME body TO content")
        self.run_copy("--once")
        self.assert_copied("posts")

    def test_an_unlogged_table_is_copied_again_after_a_change(self):
        self.sql("CREATE UNLOGGED TABLE scratch (id int PRIMARY KEY); INSERT INTO scratch VALUES (1)")
        copy = self.follow()
        self.sql("UPDATE scratch SET id = 2")
        self.wait_until_copied(copy, "scratch")
        self.assertEqual(copy.interrupt(), 0)
        self.sql("TRUNCATE scratch")
        self.assertNotIn("Warning", self.run_copy("--once"))
        self.assert_copied("scratch")
        self.assertEqual(self.omissions(), {"scratch": "following"})

    def test_a_deferrable_key_and_a_replica_identity_beside_the_key_need_no_further_copies(self):
        self.sql("""CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE, n int);
            CREATE TABLE indexed (id int PRIMARY KEY, n int NOT NULL UNIQUE);
            ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_n_key;
            INSERT INTO deferred VALUES (1, 1), (2, 2); INSERT INTO indexed VALUES (1, 1), (2, 2)""")
        copy = self.follow()
        self.sql("UPDATE deferred SET id = 3 - id; UPDATE indexed SET id = id + 5; DELETE FROM indexed WHERE n = 1")
        self.wait_until_copied(copy, "deferred", "indexed")
        self.assertNotRegex(copy.output, "stale|Warning")


class WithMariaDB(Tables, MariaDBCopyTestCase):
    LENIENT = "SET sql_mode = '';"
    ODD_VALUES = [
        ("date", "'2020-01-02'", "'2020-00-00'"),
        ("datetime(3) NOT NULL", "'2020-01-02 03:04:05.6'", "0"),
        ("timestamp NULL", "'2020-01-02 03:04:05'", "0"),
        ("time(1)", "'01:02:03'", "'-100:00:00.5'"),
    ]
