"""Tests that the values which the flags of `martlet copy` hide stay out of the copy, also after migrations."""

import pyarrow.parquet

from support.iceberg.copy_case import MariaDBCopyTestCase, PostgreSQLCopyTestCase


class Hiding:
    def assert_no_secret(self, *outputs):
        """Checks all data files, including those that no snapshot has any more."""
        files = list(self.lake.rglob("*.parquet"))
        self.assertTrue(files)
        for path in files:
            self.assertNotIn("secret", str(pyarrow.parquet.read_table(path).to_pylist()), path)
        for output in outputs:
            self.assertNotIn("secret", output)

    def test_a_run_without_an_earlier_mask_is_refused_until_the_user_confirms_it(self):
        self.sql("CREATE TABLE people (id int PRIMARY KEY, pin varchar(9)); INSERT INTO people VALUES (1, 'secret')")
        self.run_copy("--once", "--mask-column", "people.pin")
        self.assertIn("has excluded or masked people.pin", self.run_copy("--once", code=1))
        self.assert_no_secret()
        claim = self.lake / "martlet-copy.properties"
        claim.write_text("".join(line for line in claim.read_text().splitlines(True) if not line.startswith("hidden")))
        self.run_copy("--once")
        self.assert_copied("people")

    def test_a_migration_that_would_reveal_hidden_values_stops_only_its_table(self):
        for name in "vault", "people", "retyped", "orders":
            self.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, pin varchar(9) NOT NULL)")
        self.sql("""INSERT INTO vault VALUES (1, 'secret'); INSERT INTO people VALUES (1, 'secret1');
            INSERT INTO retyped VALUES (1, '7')""")
        flags = "--exclude-table", "vault", "--mask-column", "people.pin,retyped.pin"
        copy = self.follow(*flags)
        self.sql(f"""ALTER TABLE vault RENAME TO archive; INSERT INTO archive VALUES (2, 'secret');
            ALTER TABLE people {self.DROP_KEY}, ADD PRIMARY KEY (pin); INSERT INTO people VALUES (2, 'secret2');
            ALTER TABLE retyped {self.RETYPE}; INSERT INTO orders VALUES (1, 'open')""")
        copy.wait_for(f"come from the excluded table {self.schema}.vault")
        copy.wait_for("people.pin identifies the rows")
        self.wait_until_copied(copy, "orders")
        self.assertEqual(copy.interrupt(), 0)
        self.sql("INSERT INTO orders VALUES (2, 'open')")
        outputs = [self.run_copy(mode, *flags, code=1) for mode in ("--once", "--verify")]
        self.assert_copied("orders")
        self.assertEqual(self.copied("people")[1], [["1", "********"]])
        self.assertEqual(self.copied("retyped"), (["id"], [["1"]]))
        self.run_copy("--once", *flags, "--exclude-table", "archive,people")
        self.assert_no_secret(copy.output, *outputs)


class WithPostgreSQL(Hiding, PostgreSQLCopyTestCase):
    DROP_KEY, RETYPE = "DROP CONSTRAINT people_pkey", "ALTER pin TYPE int USING pin::int"

    def test_the_flags_of_a_table_apply_to_its_partitions_and_child_tables(self):
        for name in "vault", "people":
            self.sql(f"""CREATE TABLE {name} (id int PRIMARY KEY, pin text) PARTITION BY RANGE (id);
                CREATE TABLE {name}1 PARTITION OF {name} FOR VALUES FROM (0) TO (9);
                CREATE TABLE old_{name} (id int PRIMARY KEY, pin text);
                CREATE TABLE child_{name} (PRIMARY KEY (id)) INHERITS (old_{name});
                INSERT INTO {name} VALUES (1, 'secret'); INSERT INTO child_{name} VALUES (1, 'secret')""")
        self.assertIn("its rows belong to public.vault", self.run_copy("--exclude-table", "vault1", code=1))
        copy = self.follow("--exclude-table", "vault,old_vault", "--mask-column", "people.pin,old_people.pin")
        self.assertNotIn("Warning", copy.output)
        self.assertEqual(
            {path.name for path in (self.lake / "public").iterdir()}, {"people", "old_people", "child_people"}
        )
        self.sql("""INSERT INTO child_vault VALUES (2, 'secret'); INSERT INTO vault VALUES (2, 'secret');
            ALTER TABLE people DETACH PARTITION people1; ALTER TABLE vault DETACH PARTITION vault1""")
        copy.wait_for("public.people1: following")
        copy.wait_for("come from the excluded table public.vault")
        for name in "people1", "child_people":
            self.assertEqual(self.copied(name)[1], [["1", "********"]])
        self.assert_no_secret(copy.output)


class WithMariaDB(Hiding, MariaDBCopyTestCase):
    DROP_KEY, RETYPE = "DROP PRIMARY KEY", "MODIFY pin int"

    def test_a_mask_applies_to_the_shadow_table_of_an_online_migration(self):
        self.sql("CREATE TABLE people (id int PRIMARY KEY, pin varchar(9)); INSERT INTO people VALUES (1, 'secret')")
        copy = self.follow("--mask-column", "people.pin")
        self.sql("CREATE TABLE _people_new LIKE people; INSERT INTO _people_new SELECT * FROM people")
        copy.wait_for("_people_new: following")
        self.assertEqual(self.copied("_people_new")[1], [["1", "********"]])
