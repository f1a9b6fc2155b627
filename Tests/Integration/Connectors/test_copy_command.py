"""Tests `martlet copy` with PostgreSQL and MariaDB. DuckDB reads the copies."""

import contextlib
import os
import pathlib
import re
import shutil
import stat
import urllib.parse

from support.cluster import PORT_BASE, Cluster, child_processes, run
from support.connect.databases import PASSWORD, PostgreSQL, eventually
from support.iceberg.catalogs import PathCatalog
from support.iceberg.copy_case import SHOP, MariaDBCopyTestCase, PostgreSQLCopyTestCase
from support.iceberg.readers import DuckDB, reader

TABLES = "orders", "visits", "refunds"
CHANGES = """
    DELETE FROM orders WHERE id = 2; UPDATE orders SET total = 20 WHERE id = 1; INSERT INTO refunds VALUES (1, 'late');
    UPDATE visits SET seconds = 5 WHERE page = 'cart'; INSERT INTO visits VALUES ('home', 1)
"""


def has_ended(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    return True


def statements_in(output):
    """Returns the script that a failed check has printed."""
    return output.partition("statements:\n")[2]


class Copies:
    """The tests for all databases."""

    def test_once_copies_keyed_keyless_and_empty_tables_and_then_their_changes(self):
        self.sql(SHOP)
        output = self.run_copy("--once")
        self.assert_copied(*TABLES)
        self.assertIn("3 of 3 tables follow the database, delay at most", output)
        self.assertNotIn("Warning", output)
        query = re.search(r"SELECT .*;", output)[0]
        self.assertEqual(len(reader(DuckDB).database.execute(query).fetchall()), 3)
        self.sql(f"{CHANGES}; ALTER TABLE orders ADD note text; CREATE TABLE later (id int PRIMARY KEY)")
        self.assertNotIn("Warning", self.run_copy("--once"))
        self.assert_copied(*TABLES, "later")

    def test_a_running_copy_follows_changes_and_new_tables_until_it_is_interrupted(self):
        self.sql(SHOP)
        copy = self.follow()
        (node,) = child_processes(copy.process.pid)
        self.sql(f"{CHANGES}; CREATE TABLE later (id int PRIMARY KEY); CREATE TABLE archive AS SELECT * FROM orders")
        self.wait_until_copied(copy, *TABLES, "later", "archive")
        self.sql("INSERT INTO later VALUES (1); DROP TABLE archive; ALTER TABLE orders RENAME COLUMN customer TO buyer")
        self.wait_until_copied(copy, "later", "orders")
        copy.wait_for("archive: dropped or excluded")
        eventually(lambda: self.omissions() == {"archive": "incomplete"}, self.omissions)
        self.assertEqual(copy.interrupt(), 0, copy.output)
        self.assertTrue(has_ended(node))
        self.assertEqual(len(self.copied("archive")[1]), 2)

    def test_a_running_copy_reports_an_outage_of_the_database_and_continues_after_it(self):
        self.sql(SHOP)
        copy = self.follow()
        self.server.kill()
        try:
            copy.wait_for("Warning: ")
        finally:
            self.server.start()
        self.sql(CHANGES)
        self.wait_until_copied(copy, *TABLES)
        self.assertEqual(copy.interrupt(), 0, copy.output)

    def test_a_killed_copy_leaves_no_process_and_resumes(self):
        self.sql(f"{SHOP} INSERT INTO orders SELECT seq + 3, 'x', seq FROM {self.numbers(5000)}")
        for step, sign in enumerate(["Copying", "orders: ", "delay at most"]):
            copy = self.start("--interval", "200ms")
            copy.wait_for(sign)
            nodes = eventually(lambda copy=copy: child_processes(copy.process.pid), "the node")
            self.sql(f"DELETE FROM orders WHERE id % 7 = {step}; INSERT INTO visits VALUES ('step', {step})")
            copy.kill()
            eventually(lambda nodes=nodes: all(map(has_ended, nodes)), "the end of the node")
        self.run_copy("--once")
        self.assert_copied(*TABLES)
        self.assertNotRegex((self.state / "copy" / "node.log").read_text(), "session timed out|sessionExpired")

    def test_a_state_without_an_offset_causes_a_new_copy(self):
        self.sql(SHOP)
        self.run_copy("--once")
        # A kill between the first records and the first offset leaves such a file.
        (self.state / "copy" / "offsets").write_bytes(b"")
        self.sql(CHANGES)
        self.assertIn("each table is copied again", self.run_copy("--once"))
        self.assert_copied(*TABLES)

    def test_a_lost_state_directory_causes_a_new_copy_without_the_deleted_rows(self):
        self.sql(f"{SHOP} CREATE TABLE emptied (id int PRIMARY KEY); INSERT INTO emptied VALUES (1)")
        self.run_copy("--once")
        shutil.move(self.state, self.directory / "earlier")
        self.sql(f"{CHANGES}; DELETE FROM emptied")
        self.assertIn("each table is copied again", self.run_copy("--once"))
        self.assert_copied(*TABLES, "emptied")
        # The earlier state is complete, but no longer describes the tables.
        self.sql("DELETE FROM orders WHERE id = 1")
        self.assertIn("each table is copied again", self.run_copy("--once", "--dir", self.directory / "earlier"))
        self.assert_copied(*TABLES, "emptied")

    def test_hidden_columns_and_tables_never_reach_the_destination(self):
        self.sql(SHOP)
        for flag, name, reason in (
            ("--mask-column", "orders.costumer", "matches nothing"),
            ("--exclude-table", "vists", "matches nothing"),
            ("--mask-column", "orders.total", "is not text"),
            ("--exclude-column", "orders.id", "identifies the rows"),
        ):
            self.assertIn(reason, self.run_copy("--once", flag, name, code=1))
        self.assertEqual([*self.home.iterdir(), *self.directory.glob("lake")], [])
        flags = "--once", "--table", "*s", "--exclude-table", "visits,refunds", "--mask-column", "*.customer"
        self.run_copy(*flags)
        self.assertEqual([path.name for path in (self.lake / self.schema).iterdir()], ["orders"])
        self.assertEqual({row[1] for row in self.copied("orders")[1]} - {"NULL"}, {"********"})
        self.run_copy(*flags, "--exclude-column", f"{self.schema}.orders.total")
        self.assertEqual(self.copied("orders")[0], ["id", "customer"])

    def test_a_missing_database_and_a_missing_password_are_named(self):
        self.assertIn("does not exist", self.run_copy("--once", code=1, source=self.url() + "x"))
        del self.environment[self.PASSWORD_VARIABLE]
        self.assertIn(self.PASSWORD_VARIABLE, self.run_copy("--once", code=1))

    def test_hidden_columns_stay_hidden_and_verified_after_renames(self):
        self.sql("""CREATE TABLE people (id int PRIMARY KEY, email varchar(20), pin varchar(20), n int);
            INSERT INTO people VALUES (1, 'secret', 'secret', 0)""")
        flags = "--mask-column", "people.email", "--exclude-column", "people.pin"
        copy = self.follow(*flags)
        self.sql("ALTER TABLE people RENAME COLUMN email TO mail; INSERT INTO people VALUES (2, 'secret', 'secret', 0)")
        eventually(lambda: self.copied("people")[0] == ["id", "mail", "n"], lambda: copy.output)
        self.run_copy("--verify", *flags)
        self.assertEqual(copy.interrupt(), 0)
        self.sql("""ALTER TABLE people RENAME COLUMN pin TO code; UPDATE people SET n = 1;
            ALTER TABLE people RENAME TO users; INSERT INTO users VALUES (3, 'secret', 'secret', 0)""")
        self.run_copy("--once", *flags)
        self.run_copy("--verify", *flags)
        self.assertEqual(self.copied("users")[0], ["id", "mail", "n"])
        for name in "people", "users":
            table = PathCatalog(f"{self.lake}/{self.schema}").load(name)
            for snapshot in table.snapshots():
                self.assertNotIn("secret", str(reader(DuckDB).rows_of_snapshot(table, snapshot.snapshot_id)))

    def test_the_longest_non_latin_names_are_copied(self):
        quoted = self.QUOTE + self.LONG_NAME + self.QUOTE
        self.sql(f"CREATE TABLE {quoted} (id int PRIMARY KEY); INSERT INTO {quoted} VALUES (1)")
        self.run_copy("--once")
        self.assertEqual(self.copied(self.LONG_NAME), (["id"], [["1"]]))

    def test_a_url_can_require_a_verified_certificate(self):
        server = self.server = self.start_server_with_tls()
        self.addCleanup(server.stop)
        server.sql(f"CREATE DATABASE {self.name}")
        self.sql(SHOP)
        other = server.make_certificate("other", self.directory)
        output = self.run_copy("--once", code=1, source=f"{self.url()}?{self.VERIFY_TLS}{other}")
        self.assertRegex(output, "(?i)certificate")
        source = f"{self.url()}?{self.VERIFY_TLS}{self.certificate}"
        for change in "SELECT 1", CHANGES:
            self.sql(change)
            self.run_copy("--once", source=source)
        self.assert_copied(*TABLES)
        self.run_copy("--verify", source=source)

    def test_the_printed_statements_give_a_new_user_all_that_the_copy_needs(self):
        self.sql(f"{SHOP} {self.PARTITIONED}")
        self.user = f"user_{self.name}"
        self.sql(self.CREATE_USER.format(self.user))
        del self.environment[self.PASSWORD_VARIABLE]
        self.write_password_file("from-a-file")
        self.sql(statements_in(self.run_copy("--once", code=1)))
        self.run_copy("--once")
        self.assert_copied(*TABLES, "readings")
        self.assertEqual(len(list((self.lake / self.schema).iterdir())), 4)


class WithPostgreSQL(Copies, PostgreSQLCopyTestCase):
    CREATE_USER = "CREATE USER {} PASSWORD 'from-a-file'"
    QUOTE, LONG_NAME, VERIFY_TLS = '"', "注" * 21, "sslmode=verify-full&sslrootcert="
    PARTITIONED = """
        CREATE TABLE readings (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE readings_low PARTITION OF readings FOR VALUES FROM (0) TO (10);
        CREATE TABLE readings_high PARTITION OF readings DEFAULT; INSERT INTO readings VALUES (1), (11)
    """

    def write_password_file(self, password):
        (self.home / ".pgpass").write_text(f"127.0.0.1:*:*:{self.user}:{password}\n")
        (self.home / ".pgpass").chmod(0o600)

    def start_server_with_tls(self):
        """Returns a server that rejects TCP connections without TLS."""
        server = PostgreSQL(PORT_BASE + 51)
        self.certificate = server.make_certificate("server", server.data)
        pathlib.Path(server.data, "pg_hba.conf").write_text("local all all trust\nhostssl all all all scram-sha-256\n")
        server.kill()
        server.settings["ssl"] = "on"
        server.start()
        return server

    def identities(self):
        return dict(self.sql("SELECT relname, relreplident FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p')"))

    def test_a_table_that_the_sink_has_stopped_gets_a_limited_backlog_and_a_new_copy_after_a_restart(self):
        self.sql(SHOP)
        copy = self.follow()
        data = self.lake / "public" / "orders" / "data"
        moved = data.rename(self.directory / "moved")
        data.touch()
        self.sql(f"INSERT INTO orders (id) SELECT seq + 3 FROM {self.numbers(101_000)}")
        copy.wait_for("changes are no longer read")
        self.sql("DELETE FROM orders WHERE id > 9; INSERT INTO refunds VALUES (1, 'late')")
        self.wait_until_copied(copy, "refunds")
        self.assertEqual(copy.interrupt(), 0)
        data.unlink()
        moved.rename(data)
        self.run_copy("--once")
        self.assert_copied(*TABLES)

    def test_remove_restores_the_replica_identities_that_no_other_publication_needs(self):
        self.sql(f"""{SHOP} {self.PARTITIONED.replace("PRIMARY KEY", "")};
            CREATE TABLE own (n int); ALTER TABLE own REPLICA IDENTITY FULL; CREATE TABLE shared (n int);
            CREATE TABLE nothing (n int PRIMARY KEY); ALTER TABLE nothing REPLICA IDENTITY NOTHING""")
        before = self.identities()
        self.run_copy("--once")
        self.assertEqual({name for name, kind in self.identities().items() if kind != "f"}, {"orders", "refunds"})
        self.sql("CREATE PUBLICATION other FOR TABLE shared")
        shutil.rmtree(self.state)
        self.assertIn("run: ALTER TABLE ONLY public.shared REPLICA IDENTITY DEFAULT;", self.run_copy("--remove"))
        self.assertEqual(self.identities(), before | {"shared": "f"})

    def test_different_names_have_different_folders(self):
        folders = {
            'public."Order Lines"': "Order Lines",
            'public."注文"': "注文",
            'public."顧客"': "顧客",
            'public."../a#b"': "~2e.~2fa~23b",
            "a.b_c": "../a/b_c",
            "a_b.c": "../a_b/c",
        }
        self.sql("CREATE SCHEMA a; CREATE SCHEMA a_b")
        for number, name in enumerate(folders):
            self.sql(f"CREATE TABLE {name} (id int PRIMARY KEY); INSERT INTO {name} VALUES ({number})")
        self.run_copy("--once")
        for number, folder in enumerate(folders.values()):
            self.assertEqual(self.copied(folder), (["id"], [[str(number)]]), folder)

    def test_once_fails_while_a_table_is_stopped_but_copies_the_other_tables(self):
        self.create_as_ordinary_user(SHOP)
        self.run_copy("--once")
        self.sql(f"{CHANGES}; CREATE TABLE foreign_one AS SELECT 1 AS id; GRANT SELECT ON foreign_one TO {self.user}")
        output = self.run_copy("--once", code=1)
        self.assertIn("these tables are stopped: public.foreign_one.", output)
        self.assert_copied(*TABLES)
        self.sql(re.search(r"administrator run (.*?)\. After", output)[1])
        self.run_copy("--once")
        self.assert_copied("foreign_one")

    def test_a_moved_destination_is_rejected(self):
        self.sql(SHOP)
        self.run_copy("--once")
        original, self.lake = self.lake, self.lake.rename(self.directory / "moved")
        for flag in "--once", "--remove":
            self.assertIn(f"made in {original}, and cannot be moved", self.run_copy(flag, code=1))

    def test_a_lost_slot_causes_a_new_copy_and_remove_leaves_nothing_in_the_database(self):
        self.sql(SHOP)
        slot = re.search(r"replication slot (martlet\w+) keeps \d.*--remove", self.run_copy("--once"))[1]
        self.sql(f"SELECT pg_drop_replication_slot('{slot}'); {CHANGES}")
        self.run_copy("--once")
        self.assert_copied(*TABLES)
        self.run_copy("--remove")
        left = self.sql(
            f"""SELECT slot_name FROM pg_replication_slots WHERE database = '{self.name}'
            UNION SELECT pubname FROM pg_publication UNION SELECT evtname FROM pg_event_trigger
            UNION SELECT nspname FROM pg_namespace WHERE nspname LIKE 'martlet%'"""
        )
        self.assertEqual(left, [])
        self.assertEqual([path.name for path in self.state.rglob("*") if path.is_file()], [".lock"])
        self.assert_copied(*TABLES)

    def test_remove_finds_the_slot_without_any_files_and_fails_if_there_is_no_copy(self):
        self.sql(SHOP)
        self.run_copy("--once")
        for directory in self.state, self.lake:
            shutil.rmtree(directory)
        self.assertIn("Removed the replication slot", self.run_copy("--remove"))
        self.assertIn("There is no copy", self.run_copy("--remove", code=1))
        self.assertFalse(self.lake.exists())

    def test_a_table_whose_folder_was_deleted_is_copied_again(self):
        self.sql(f"{SHOP} CREATE TABLE busy AS SELECT 1 AS id; ALTER TABLE busy ADD PRIMARY KEY (id)")
        self.run_copy("--once")
        for table in "orders", "busy":
            shutil.rmtree(self.lake / "public" / table)
        self.sql("INSERT INTO busy VALUES (2)")
        self.run_copy("--once")
        self.assert_copied("orders", "busy")

    def test_a_second_copy_into_the_destination_is_rejected(self):
        self.sql(SHOP)
        copy = self.follow()
        self.assertIn("Another martlet copy is running", self.run_copy("--once", code=1))
        for flag in "--once", "--remove":
            output = self.run_copy(flag, "--dir", self.directory / "other", code=1)
            self.assertIn("Another martlet copy is writing", output)
        self.sql(CHANGES)
        self.wait_until_copied(copy, *TABLES)
        self.assertEqual(copy.interrupt(), 0)
        other = self.url().replace(self.name, "postgres")
        self.assertIn("holds the copy of postgres://", self.run_copy("--once", code=1, source=other))

    def test_the_node_needs_a_login_and_no_file_or_output_has_the_password(self):
        self.sql(SHOP)
        del self.environment["PGPASSWORD"]
        source = self.url().replace("@", f":{urllib.parse.quote(PASSWORD, safe='')}@")
        copy = self.start(source=source)
        copy.wait_for("delay at most")
        self.assertEqual(stat.S_IMODE((self.state / "copy").stat().st_mode), 0o700)
        settings = (self.state / "copy" / "node.properties").read_text().replace("\\", "")
        broker, controller = re.search(r"(?m)^listeners=BROKER://(.*),CONTROLLER://(.*)", settings).groups()
        pids = copy.process.pid, *child_processes(copy.process.pid)
        self.assertEqual(self.listening_addresses(pids), {broker, controller})
        for flag, address in ("--bootstrap-server", broker), ("--bootstrap-controller", controller):
            self.assertNotEqual(
                run(
                    "metadata-quorum", flag, address, "--timeout-ms", "1500", "describe", "--status", check=False
                ).returncode,
                0,
            )
        self.assertEqual(copy.interrupt(), 0)
        self.assertIn("authentication failed", self.run_copy(code=1, source=source.replace("s3cret", "s3cret-")))
        for path in self.directory.rglob("*"):
            self.assertFalse(path.is_file() and b"s3cret" in path.read_bytes(), path)

    @staticmethod
    def listening_addresses(pids):
        sockets = set()
        for pid in pids:
            for path in pathlib.Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    sockets.add(os.readlink(path))
        tables = [path for path in map(pathlib.Path, ("/proc/net/tcp", "/proc/net/tcp6")) if path.exists()]
        rows = [line.split() for table in tables for line in table.read_text().splitlines()[1:]]
        found = [row[1].split(":") for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]
        return {f"{host.replace('0100007F', '127.0.0.1')}:{int(port, 16)}" for host, port in found}

    def test_an_existing_cluster_holds_trimmed_topics_until_remove(self):
        self.sql(SHOP)
        with Cluster(1) as cluster:
            cluster.start()
            flags = "--bootstrap-server", cluster.bootstrap
            self.run_copy("--once", *flags)
            self.assertFalse((self.state / "copy" / "node").exists())
            first, end = (
                run("get-offsets", *flags, "--topic", "martlet_copy.*orders", "--time", time).stdout
                for time in ("earliest", "latest")
            )
            self.assertEqual((first, end.strip()[-2:]), (end, ":3"))
            shutil.rmtree(self.state)
            self.sql(CHANGES)
            self.run_copy("--once", *flags)
            self.assert_copied(*TABLES)
            # Another machine has neither the state nor the files, but uses the same paths.
            own = self.lake.rename(self.directory / "own")
            self.assertIn("of another copy", self.run_copy("--once", "--dir", self.directory / "other", *flags, code=1))
            shutil.rmtree(self.lake)
            own.rename(self.lake)
            self.assertIn("Add its --bootstrap-server", self.run_copy("--remove", code=1))
            self.run_copy("--remove", *flags)
            self.assertNotIn("martlet_copy", run("topics", *flags, "--list").stdout)

    def test_the_check_names_a_missing_server_setting_and_the_url_can_require_tls(self):
        self.server = PostgreSQL(PORT_BASE + 51, wal_level="replica")
        self.addCleanup(self.server.stop)
        self.name = "postgres"
        self.assertIn("\nALTER SYSTEM SET wal_level = logical;\n", self.run_copy(code=1))
        self.assertIn("server does not support SSL", self.run_copy(code=1, source=self.url() + "?sslmode=require"))


class WithMariaDB(Copies, MariaDBCopyTestCase):
    CREATE_USER = "CREATE USER {} IDENTIFIED BY 'from-a-file'"
    # The server's own file names allow no more.
    QUOTE, LONG_NAME, VERIFY_TLS = "`", "注" * 48, "ssl-mode=VERIFY_IDENTITY&ssl-ca="
    PARTITIONED = """
        CREATE TABLE readings (id int PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2;
        INSERT INTO readings VALUES (1), (2)
    """

    def write_password_file(self, password):
        (self.home / ".my.cnf").write_text(f'[mysqld]\npassword=other\n[client]\npassword = "{password}"\n')

    def start_server_with_tls(self):
        """Returns a server that rejects TCP connections without TLS."""
        self.certificate = self.server.make_certificate("tls", self.server.directory)
        files = f"--ssl-cert={self.certificate}", f"--ssl-key={self.server.directory}/tls.key"
        return type(self.server)(PORT_BASE + 51, *files, "--require-secure-transport=ON", binlog=True)

    def test_a_cascade_and_a_purged_binlog_cause_new_copies(self):
        self.sql(
            f"""{SHOP} CREATE TABLE items (id int PRIMARY KEY, parent int,
                FOREIGN KEY (parent) REFERENCES orders (id) ON DELETE CASCADE);
            INSERT INTO items VALUES (1, 1), (2, 2), (3, 3)"""
        )
        self.run_copy("--once")
        self.sql("DELETE FROM orders WHERE id = 3")
        self.run_copy("--once")
        self.assert_copied("orders", "items")
        self.sql(CHANGES)
        self.server.purge_binlog()
        self.run_copy("--once")
        self.assert_copied(*TABLES, "items")
