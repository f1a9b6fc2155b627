"""Tests that `martlet copy` copies a table again after the changes that PostgreSQL's stream does not show."""

import os
import shutil
import subprocess

from support.connect.databases import PASSWORD
from support.iceberg.copy_case import PostgreSQLCopyTestCase

ITEMS = "CREATE TABLE items (id int PRIMARY KEY, name text); INSERT INTO items VALUES (1, 'a'), (2, 'b')"


class Recovery(PostgreSQLCopyTestCase):
    def test_a_table_is_copied_again_when_a_type_inside_a_column_changes(self):
        self.sql("""CREATE TYPE mood AS ENUM ('low'); CREATE TYPE pair AS (n int, m mood); CREATE TYPE crate AS (p pair);
            CREATE TABLE boxes (id int PRIMARY KEY, content crate); INSERT INTO boxes VALUES (1, ROW(ROW(1, 'low')))""")
        copy = self.follow()
        for migration in "ALTER TYPE pair ADD ATTRIBUTE z int", "ALTER TYPE mood RENAME VALUE 'low' TO 'sad'":
            self.sql(migration)
            self.wait_until_copied(copy, "boxes")

    def test_a_table_is_copied_again_when_a_partition_has_changed_while_it_was_detached(self):
        attach = "ALTER TABLE parts ATTACH PARTITION part1 FOR VALUES FROM (0) TO (9)"
        self.sql(f"""CREATE TABLE parts (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
            CREATE TABLE part1 (id int PRIMARY KEY, n int); {attach}; INSERT INTO parts VALUES (1, 1)""")
        self.run_copy("--once")
        self.sql(f"BEGIN; ALTER TABLE parts DETACH PARTITION part1; UPDATE part1 SET n = 7; {attach}; COMMIT")
        self.run_copy("--once")
        self.assert_copied("parts")

    def test_a_destination_from_a_backup_is_copied_again(self):
        self.sql(ITEMS)
        self.run_copy("--once")
        shutil.copytree(self.lake, self.directory / "backup")
        for statement in "", "UPDATE items SET name = 'z' WHERE id = 2":
            self.sql("UPDATE items SET name = name || 'x' WHERE id = 1")
            self.run_copy("--once")
            shutil.rmtree(self.lake)
            shutil.copytree(self.directory / "backup", self.lake)
            self.sql(statement)
            self.run_copy("--once")
            self.assert_copied("items")

    def test_a_database_from_a_dump_is_copied_again(self):
        self.sql(ITEMS)
        self.run_copy("--once")
        dump = subprocess.check_output(
            [f"{self.server.bin}/pg_dump", "--clean", "--if-exists", self.url()],
            env=os.environ | {"PGPASSWORD": PASSWORD},
            text=True,
        )
        self.sql("DELETE FROM items WHERE id = 1")
        self.run_copy("--once")
        self.sql(dump)
        self.run_copy("--once")
        self.assert_copied("items")

    def test_a_table_whose_new_copy_is_denied_stops_until_the_user_may_read_it(self):
        self.user = f"owner_of_{self.name}"
        password = PASSWORD.replace("'", "''")
        self.sql(f"""CREATE ROLE {self.user} LOGIN REPLICATION PASSWORD '{password}';
            ALTER DATABASE {self.name} OWNER TO {self.user}; SET ROLE {self.user}; {ITEMS}""")
        copy = self.follow()
        self.sql("""ALTER TABLE items ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
            CREATE POLICY first ON items USING (id = 1); ALTER TABLE items ALTER name TYPE varchar(9) USING name || 'x'""")
        copy.wait_for("public.items: stopped")
        self.assertEqual(copy.interrupt(), 0)
        self.run_copy("--once", code=1)
        self.sql(f"ALTER ROLE {self.user} BYPASSRLS")
        self.run_copy("--once")
        self.assert_copied("items")
