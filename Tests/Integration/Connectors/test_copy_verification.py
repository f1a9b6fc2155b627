"""Tests `martlet copy --verify` with PostgreSQL and MariaDB."""

import contextlib
import shutil
import subprocess

from support.connect.databases import eventually
from support.iceberg.catalogs import PathCatalog
from support.iceberg.copy_case import MariaDBCopyTestCase, PostgreSQLCopyTestCase
from support.iceberg.table_check import data_files, delete_files

SHOP = """
    CREATE TABLE orders (id int PRIMARY KEY, customer varchar(20), total decimal(10, 2), placed date);
    INSERT INTO orders VALUES (1, 'ann', 12.50, '2024-02-29'), (2, 'bob', 7.25, NULL), (3, NULL, 99.00, '1969-12-31');
    CREATE TABLE visits (page varchar(20), seconds int);
    INSERT INTO visits VALUES ('home', 1), ('home', 1), ('cart', 2);
    CREATE TABLE refunds (id int PRIMARY KEY, reason varchar(20));
"""


class Verifications:
    """The tests for all databases."""

    def verify(self, *flags, code=0):
        """Returns the lines of the output, without the schema in the names of the tables."""
        return self.run_copy("--verify", *flags, code=code).replace(f"{self.schema}.", "").splitlines()

    def assert_reports(self, lines, *expected):
        self.assertEqual([line for line in expected if line not in lines], [], "\n".join(lines))

    def table(self, name):
        return PathCatalog(f"{self.lake}/{self.schema}").load(name)

    @contextlib.contextmanager
    def writes(self, transaction):
        """Repeats a transaction without a pause while the body runs."""
        source = subprocess.Popen(["yes", transaction], stdout=subprocess.PIPE)
        client = subprocess.Popen(self.server.client(self.name), stdin=source.stdout, stdout=subprocess.DEVNULL)
        try:
            yield
            self.assertIsNone(client.poll(), "the writes have failed")
        finally:
            for process in client, source:
                process.kill()
                process.communicate()

    def test_verify_names_a_changed_value_a_missing_row_and_an_extra_row_of_a_stopped_copy(self):
        self.sql(SHOP)
        self.assertIn("There is no copy of this database", self.verify(code=1)[0])
        self.assertEqual([*self.home.iterdir(), *self.directory.glob("lake")], [])
        self.run_copy("--once")
        self.assertEqual(
            self.verify(),
            [
                "orders: equal (3 rows)",
                "refunds: equal (0 rows)",
                "visits: equal (3 rows)",
                "The copy equals the database in 3 of 3 tables.",
            ],
        )
        self.sql("""
            UPDATE orders SET total = 12.51 WHERE id = 1; DELETE FROM orders WHERE id = 2;
            INSERT INTO orders (id) VALUES (4); INSERT INTO visits VALUES ('home', 1)
        """)
        self.assert_reports(
            self.verify(code=1),
            "orders: different (3 rows, 1 missing, 1 extra, 1 changed)",
            "  id=1 differs in total",
            "  id=2 is only in the copy",
            "  id=4 is missing from the copy",
            "refunds: equal (0 rows)",
            "visits: different (4 rows, 1 missing)",
            '  page="home", seconds=1 is missing from the copy',
            "The copy differs from the database in 2 of 3 tables.",
        )
        self.run_copy("--once")
        self.verify()

    def test_verify_names_missing_extra_and_retyped_columns_and_ignores_a_dropped_table(self):
        self.sql(SHOP)
        self.run_copy("--once")
        self.sql(f"""
            ALTER TABLE orders ADD note text; ALTER TABLE orders DROP COLUMN placed; DROP TABLE refunds;
            ALTER TABLE visits {self.RETYPE.format("seconds", "varchar(10)")}
        """)
        self.assert_reports(
            self.verify(code=1),
            "  The copy lacks the column note.",
            "  The column placed is only in the copy.",
            "  The column seconds has the type int in the copy, which does not correspond to string.",
            "The copy differs from the database in 2 of 2 tables.",
        )
        self.run_copy("--once")
        self.verify()

    def test_verify_reports_equality_while_a_running_copy_follows_writes_to_a_hot_row(self):
        self.sql(f"{SHOP} {self.FULL_IDENTITY}")
        self.follow()
        transaction = f"""BEGIN; UPDATE orders SET total = total + 0.01 WHERE id = 1;
            UPDATE visits SET seconds = seconds + 1 WHERE page = 'cart'; COMMIT; SELECT {self.SLEEP}(0.005);"""
        with self.writes(transaction):
            for _ in range(3):
                before = self.sql("SELECT total FROM orders WHERE id = 1")
                self.verify()
                self.assertNotEqual(self.sql("SELECT total FROM orders WHERE id = 1"), before)
        # An idle database has the same position twice.
        self.verify()
        self.verify()

    def test_verify_waits_for_the_copy_that_a_migration_has_just_caused(self):
        self.sql(SHOP)
        self.follow()
        self.sql(f"ALTER TABLE visits {self.RETYPE.format('seconds', 'varchar(10)')}; UPDATE visits SET seconds = 'a'")
        self.verify()

    def test_verify_reads_the_data_files_and_the_delete_files_of_the_copy(self):
        self.sql(f"{SHOP} INSERT INTO orders (id) SELECT seq + 10 FROM {self.numbers(500)}")
        self.run_copy("--once")
        self.sql("DELETE FROM orders WHERE id = 2")
        self.run_copy("--once")
        self.assertTrue(delete_files(self.table("orders")))
        self.verify()
        (file,) = data_files(self.table("visits"))
        with open(file.file_path.removeprefix("file://"), "r+b") as stream:
            stream.truncate(20)
        shutil.rmtree(self.lake / self.schema / "refunds")
        lines = self.verify(code=1)
        self.assert_reports(lines, "orders: equal (502 rows)", "refunds: not compared", "visits: not compared")

    def test_verify_applies_the_flags_that_exclude_and_mask_as_the_copy_does(self):
        self.sql(SHOP)
        flags = "--mask-column", "orders.customer", "--exclude-column", "orders.total", "--exclude-table", "visits"
        self.run_copy("--once", *flags)
        self.sql("UPDATE orders SET total = 1, customer = 'eve' WHERE id = 1; DELETE FROM visits")
        self.verify(*flags)
        self.assert_reports(
            self.verify(code=1),
            "  The copy lacks the column total.",
            "  id=1 differs in customer",
            "visits: not compared",
        )

    def test_verify_notices_the_smallest_change_of_a_value_of_each_type(self):
        columns = [f"c{number}" for number in range(len(self.SAMPLES))]
        definitions = ", ".join(f"{column} {kind}" for column, (kind, _, _) in zip(columns, self.SAMPLES, strict=True))
        self.sql(f"""
            CREATE TABLE samples (id int PRIMARY KEY, {definitions}); INSERT INTO samples (id) VALUES (0);
            INSERT INTO samples VALUES (1, {", ".join(value for _, value, _ in self.SAMPLES)})
        """)
        self.run_copy("--once")
        self.verify()
        changes = [f"{column} = {changed}" for column, (_, _, changed) in zip(columns, self.SAMPLES, strict=True)]
        self.sql(f"UPDATE samples SET {', '.join(changes)} WHERE id = 1")
        self.assert_reports(self.verify(code=1), f"  id=1 differs in {', '.join(columns)}")
        self.run_copy("--once")
        self.verify()


class PostgreSQLVerifications(Verifications, PostgreSQLCopyTestCase):
    RETYPE, SLEEP, FULL_IDENTITY = "ALTER {} TYPE {}", "pg_sleep", "ALTER TABLE visits REPLICA IDENTITY FULL"
    SAMPLES = [
        ("boolean", "false", "NULL"),
        ("smallint", "-32768", "-32767"),
        ("bigint", "9223372036854775807", "9223372036854775806"),
        ("real", "0", "'-0'"),
        ("double precision", "0.1", "0.10000000000000002"),
        ("double precision", "'NaN'", "'Infinity'"),
        ("numeric(38, 10)", "1000000000000000000000000000.1", "1000000000000000000000000000.1000000001"),
        ("numeric", "100.50", "100.5000000000000000001"),
        ("numeric(60, 2)", "1e50", "1e50 + 0.01"),
        ("money", "12.34", "12.35"),
        ("text", "U&'\\00E9'", "U&'e\\0301'"),
        ("text", "''", "NULL"),
        ("bytea", "'\\x00'", "'\\x0000'"),
        ("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12'"),
        ("jsonb", "'[1, 2]'", "'[2, 1]'"),
        ("date", "'0044-03-15 BC'", "'0044-03-15'"),
        ("time", "'23:59:59.999999'", "'23:59:59.999998'"),
        ("timetz", "'12:00+02'", "'11:00+01'"),
        ("timestamp(3)", "'1969-12-31 23:59:59.999'", "'1969-12-31 23:59:59.998'"),
        ("timestamptz", "'2024-01-01 00:00:00.000001+05'", "'2024-01-01 00:00:00.000002+05'"),
        ("interval", "'1 month'", "'30 days'"),
        ("int[]", "'{1,NULL}'", "'{NULL,1}'"),
        ("numeric[]", "'{1.5}'", "'{1.51}'"),
        ("timestamptz[]", "'{2024-01-01}'", "'{}'"),
        ("point", "'(1,2)'", "'(1,2.5)'"),
        ("bit(3)", "'101'", "'100'"),
    ]

    def test_verify_names_the_process_whose_open_transaction_it_waits_for(self):
        self.sql(SHOP)
        self.follow()
        with subprocess.Popen(
            self.server.client(self.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as client:
            print("BEGIN; DELETE FROM orders; SELECT pg_backend_pid();", file=client.stdin, flush=True)
            process, verification = client.stdout.readline().strip(), self.start("--verify")
            verification.wait_for(f"database processes: {process}")
        self.assertEqual(verification.process.wait(), 0, verification.output)

    def test_verify_reports_a_stopped_table(self):
        self.create_as_ordinary_user(SHOP)
        copy = self.follow()
        self.sql(f"CREATE TABLE scratch (id int PRIMARY KEY); GRANT SELECT ON scratch TO {self.user}")
        copy.wait_for("stopped")
        output = "\n".join(self.verify(code=1))
        self.assertRegex(output, "scratch: .*\n  The table has the state stopped.* cannot be published")
        self.assertIn("visits: equal", output)
        eventually(
            lambda: (
                self.sql("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()") == [["1"]]
            ),
            "the end of the temporary slot",
        )


class MariaDBVerifications(Verifications, MariaDBCopyTestCase):
    RETYPE, SLEEP, FULL_IDENTITY = "MODIFY {} {}", "sleep", ""
    SAMPLES = [
        ("boolean", "1", "0"),
        ("int unsigned", "4294967295", "4294967294"),
        ("bigint unsigned", "18446744073709551615", "18446744073709551614"),
        ("float", "1.0000001", "1.0000002"),
        ("double", "0.1", "0.10000000000000002"),
        ("decimal(65, 30)", "1.5", "1.500000000000000000000000000001"),
        ("varchar(5)", "'a'", "'A'"),
        ("varchar(5)", "'a'", "'a '"),
        ("varchar(5) CHARACTER SET latin1", "'é'", "'è'"),
        ("varbinary(5)", "x'00'", "x'0000'"),
        ("enum('a', 'b')", "'a'", "'b'"),
        ("json", "'[1, 2]'", "'[2, 1]'"),
        ("year", "2024", "2025"),
        ("date", "'1000-01-01'", "'1000-01-02'"),
        ("time(6)", "'23:59:59.999999'", "'23:59:59.999998'"),
        ("datetime", "'1969-12-31 23:59:59'", "'1969-12-31 23:59:58'"),
        ("timestamp(6) NULL", "'2024-01-01 00:00:00.000001'", "'2024-01-01 00:00:00.000002'"),
        ("point", "point(1, 2)", "point(1, 2.5)"),
        ("bit(3)", "b'101'", "b'100'"),
    ]

    def test_verify_finds_a_change_that_the_running_copy_has_missed_among_concurrent_writes(self):
        self.sql(SHOP)
        copy = self.follow()
        self.sql("SET sql_log_bin = 0; UPDATE orders SET customer = 'eve' WHERE id = 2")
        with self.writes("UPDATE orders SET total = total + 0.01 WHERE id = 1; DO sleep(0.005);"):
            lines = self.verify(code=1)
        self.assert_reports(lines, "orders: different (3 rows, 1 changed)", "  id=2 differs in customer")
        self.assertEqual(lines[-2], "The copy differs from the database in 1 of 3 tables.", copy.output)

    def test_verify_fails_if_the_privileges_of_its_user_may_hide_a_table(self):
        self.sql(SHOP)
        self.run_copy("--once")
        self.user = "auditor"
        self.sql("CREATE USER auditor IDENTIFIED BY 'pw'; GRANT SELECT ON orders TO auditor")
        self.environment[self.PASSWORD_VARIABLE] = "pw"
        self.assertIn("The user may not read all tables.", "".join(self.verify(code=1)))
