"""The base classes of the tests for `martlet copy`."""

import itertools
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest

import duckdb
import pytest

from support.cluster import BINARY, PORT_BASE
from support.connect.databases import PASSWORD, MariaDB, MySQL, PostgreSQL, eventually
from support.iceberg.readers import DuckDB, reader

TIMEOUT_SECONDS = 240
SHOP = """
    CREATE TABLE orders (id int PRIMARY KEY, customer varchar(20), total decimal(10, 2));
    INSERT INTO orders VALUES (1, 'ann', 12.50), (2, 'bob', 7.25), (3, NULL, 99.00);
    CREATE TABLE visits (page varchar(20), seconds int);
    INSERT INTO visits VALUES ('home', 1), ('home', 1), ('cart', 2);
    CREATE TABLE refunds (id int PRIMARY KEY, reason varchar(20));
"""


class RunningCopy:
    """A `martlet copy` in its own process group, as in a terminal. A file receives both of its output streams."""

    def __init__(self, command, environment, directory):
        handle, self.path = tempfile.mkstemp(dir=directory, suffix=".out")
        self.process = subprocess.Popen(command, env=environment, stdout=handle, stderr=handle, start_new_session=True)
        os.close(handle)

    @property
    def output(self):
        return pathlib.Path(self.path).read_text(errors="replace")

    def wait_for(self, text):
        eventually(lambda: text in self.output or self.process.poll() is not None, lambda: self.output, TIMEOUT_SECONDS)
        assert text in self.output, self.output

    def interrupt(self):
        """Does what Ctrl-C does, and returns the exit code."""
        os.killpg(self.process.pid, signal.SIGINT)
        return self.process.wait(TIMEOUT_SECONDS)

    def kill(self):
        self.process.kill()
        self.process.wait()


class CopyTestCase(unittest.TestCase):
    """A test case with a new database `name`, which is copied to `lake`. The state is in the default directory."""

    counter = itertools.count(1)

    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-copy-")
        self.addCleanup(scratch.cleanup)
        self.directory = pathlib.Path(scratch.name).resolve()
        self.name, self.user = f"shop{next(self.counter)}", "martlet"
        self.lake, self.home = self.directory / "lake", self.directory / "home"
        self.home.mkdir()
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), self.PASSWORD_VARIABLE: PASSWORD}
        self.environment["AWS_EC2_METADATA_DISABLED"] = "true"
        self.server.sql(f"CREATE DATABASE {self.name}")

    @property
    def state(self):
        (directory,) = self.home.glob(".local/state/martlet/*")
        return directory

    def sql(self, statements):
        return self.server.sql(statements, self.name)

    def url(self):
        return f"{self.SCHEME}://{self.user}@127.0.0.1:{self.server.port}/{self.name}"

    def start(self, *flags, source=None):
        command = [BINARY, "copy", source or self.url(), str(self.lake), *map(str, flags)]
        copy = RunningCopy(command, self.environment, self.directory)
        self.addCleanup(copy.kill)
        return copy

    def follow(self, *flags):
        """Starts a copy, and returns it when it has caught up."""
        copy = self.start("--interval", "200ms", *flags)
        copy.wait_for("delay at most")
        return copy

    def run_copy(self, *flags, code=0, source=None):
        """Runs the command to its end, and returns its output."""
        copy = self.start(*flags, source=source)
        eventually(lambda: copy.process.poll() is not None, lambda: copy.output, TIMEOUT_SECONDS)
        self.assertEqual(copy.process.returncode, code, copy.output)
        return copy.output

    def query(self, table, columns="*"):
        """Returns the cursor of a query of a table's folder, which is relative to the namespace's folder."""
        path = os.path.normpath(f"{self.lake}/{self.schema}/{table}").replace("'", "''")
        return reader(DuckDB).database.execute(f"SELECT {columns} FROM iceberg_scan('{path}')")

    def copied(self, table):
        """Returns a table's column names and its sorted rows as text, or None if the table cannot be read."""
        try:
            cursor = self.query(table)
        except duckdb.Error:
            return None
        rows = sorted(["NULL" if value is None else str(value) for value in row] for row in cursor.fetchall())
        return [column[0] for column in cursor.description], rows

    def original(self, table):
        columns = self.sql(
            "SELECT column_name FROM information_schema.columns "
            f"WHERE table_schema = '{self.schema}' AND table_name = '{table}' ORDER BY ordinal_position"
        )
        return [name for (name,) in columns], sorted(self.sql(f"SELECT * FROM {table}"))

    def omissions(self):
        """Returns the state of each table that the published tag omits."""
        cut = json.loads((self.lake / "martlet-copy.json").read_text())
        return {each["source"].partition(".")[2]: each["state"] for each in cut["omitted"]}

    def assert_copied(self, *tables):
        for table in tables:
            self.assertEqual(self.copied(table), self.original(table), table)

    def wait_until_copied(self, copy, *tables):
        for table in tables:
            wanted = self.original(table)
            eventually(
                lambda table=table, wanted=wanted: self.copied(table) == wanted,
                lambda table=table: f"{table}, which has {str(self.copied(table))[:500]}\n{copy.output}",
            )


class PostgreSQLCopyTestCase(CopyTestCase):
    SCHEME, PASSWORD_VARIABLE, schema = "postgres", "PGPASSWORD", "public"

    @classmethod
    def setUpClass(cls):
        cls.server = PostgreSQL(PORT_BASE + 50)
        cls.addClassCleanup(cls.server.stop)

    def create_as_ordinary_user(self, statements):
        """Runs statements as a new user without superuser rights, with which the copy then logs in."""
        if self.sql("SELECT current_setting('server_version_num')::int >= 180000") == [["t"]]:
            pytest.xfail("PostgreSQL 18 requires the event trigger")
        self.user, self.environment["PGPASSWORD"] = f"user_{self.name}", "pw"
        self.sql(f"""CREATE USER {self.user} REPLICATION PASSWORD 'pw';
            GRANT CREATE ON DATABASE {self.name} TO {self.user}; GRANT CREATE ON SCHEMA public TO {self.user};
            SET ROLE {self.user}; {statements}""")

    @staticmethod
    def numbers(count):
        """Returns a table expression with the numbers from 1 to `count` in the column `seq`."""
        return f"generate_series(1, {count}) AS seq"


class MariaDBCopyTestCase(CopyTestCase):
    """With MARTLET_COPY_SERVER=mysql, the tests use MySQL instead of MariaDB."""

    SCHEME, PASSWORD_VARIABLE = "mysql", "MYSQL_PWD"

    @classmethod
    def setUpClass(cls):
        kind = MySQL if os.environ.get("MARTLET_COPY_SERVER") == "mysql" else MariaDB
        cls.server = kind(PORT_BASE + 50, "--max-allowed-packet=256M", binlog=True)
        cls.addClassCleanup(cls.server.stop)

    @property
    def schema(self):
        return self.name

    @staticmethod
    def numbers(count):
        digits = " UNION ".join(f"SELECT {digit} AS d" for digit in range(10))
        places = range(len(str(count)))
        tables = ", ".join(f"({digits}) t{place}" for place in places)
        value = " + ".join(f"{10**place} * t{place}.d" for place in places)
        return f"(SELECT {value} + 1 AS seq FROM {tables} WHERE {value} < {count}) numbers"
