"""Three independent readers of Iceberg tables. Each test process loads a reader only once.

Each reader takes a PyIceberg table, and opens the same metadata file itself. A condition is a pair of a top-level field
and a value. It selects the rows that have this value, or the rows that have a null if the value is None.
"""

import atexit
import functools
import importlib.resources
import os
import pickle
import select
import subprocess
import sys
import warnings

import duckdb
from pyiceberg.expressions import AlwaysTrue, EqualTo, IsNull

from support import ROOT
from support.storage.object_store import ACCESS_KEY, SECRET_KEY

REGION = "us-east-1"
CHDB_PROGRAM = os.path.join(ROOT, "Tests", "Integration", "Programs", "chdb_sql.py")
CHDB_TIMEOUT_SECONDS, CHDB_ATTEMPTS = 30, 3


def s3_properties(endpoint):
    return {
        "s3.endpoint": endpoint,
        "s3.region": REGION,
        "s3.access-key-id": ACCESS_KEY,
        "s3.secret-access-key": SECRET_KEY,
    }


def local_path(location):
    return location.removeprefix("file://")


class Reader:
    has_null_containers = True
    # The types whose values the reader cannot compare in a filter.
    incomparable_types = ()


class PyIceberg(Reader):
    # PyIceberg reads a null list of structs as an empty list.
    has_null_containers = False
    # Arrow has no comparison for its UUID type.
    incomparable_types = ("uuid",)

    def rows(self, table, condition=None):
        selection = AlwaysTrue()
        if condition:
            field, value = condition
            selection = IsNull(field.name) if value is None else EqualTo(field.name, value)
        return table.scan(selection).to_arrow().to_pylist()

    def count(self, table):
        return table.scan().count()


class DuckDB(Reader):
    def __init__(self):
        self.database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        for name in "httpfs", "avro", "iceberg":
            directory = importlib.resources.files(f"duckdb_extension_{name}") / "extensions" / f"v{duckdb.__version__}"
            self.database.load_extension(str(directory / f"{name}.duckdb_extension"))
        # The sink replaces the version hint, so a cached copy would be stale.
        self.database.execute("SET TimeZone = 'UTC'; SET enable_external_file_cache = false")
        self.endpoint = None

    def source(self, table, location=None, options=""):
        endpoint = table.io.properties.get("s3.endpoint")
        if endpoint and endpoint != self.endpoint:
            self.endpoint = endpoint
            self.database.execute(f"""CREATE OR REPLACE SECRET store (TYPE s3, KEY_ID '{ACCESS_KEY}',
                SECRET '{SECRET_KEY}', ENDPOINT '{endpoint.removeprefix("http://")}', URL_STYLE 'path', USE_SSL false)""")
        return f"iceberg_scan('{local_path(location or table.metadata_location)}'{options})"

    def select(self, source, clause="", parameters=()):
        return self.database.execute(f"SELECT * FROM {source} {clause}", parameters).to_arrow_table().to_pylist()

    def rows(self, table, condition=None):
        if not condition:
            return self.select(self.source(table))
        field, value = condition
        if value is None:
            return self.select(self.source(table), f'WHERE "{field.name}" IS NULL')
        cast = "::FLOAT" if str(field.field_type) == "float" else ""
        return self.select(self.source(table), f'WHERE "{field.name}" = ?{cast}', [value])

    def rows_of_directory(self, table):
        """Reads a table of the path catalog as a user does, through its version hint."""
        return self.select(self.source(table, table.location()))

    def rows_of_snapshot(self, table, snapshot_id):
        return self.select(self.source(table, options=f", snapshot_from_id = {snapshot_id}"))

    def count(self, table):
        return self.database.execute(f"SELECT count(*) FROM {self.source(table)}").fetchone()[0]


class ChDB(Reader):
    """The embedded database of the package chdb. It runs in a child process, because a query on S3 can hang in it."""

    # chDB reads a null struct, list or map as an empty one.
    has_null_containers = False

    def __init__(self):
        self.start()
        atexit.register(self.stop)

    def start(self):
        self.process = subprocess.Popen([sys.executable, CHDB_PROGRAM], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def stop(self):
        self.process.kill()
        self.process.communicate()

    def execute(self, sql):
        """Returns the rows of a query. Only a query that does not end is repeated, in a new process."""
        # The test runner ends all child processes after each test class.
        if self.process.poll() is not None:
            self.stop()
            self.start()
        for _ in range(CHDB_ATTEMPTS):
            pickle.dump(sql, self.process.stdin)
            self.process.stdin.flush()
            if select.select([self.process.stdout], [], [], CHDB_TIMEOUT_SECONDS)[0]:
                result = pickle.load(self.process.stdout)
                if isinstance(result, Exception):
                    raise result
                return result
            warnings.warn(f"chDB did not finish a query within {CHDB_TIMEOUT_SECONDS} seconds.", stacklevel=1)
            self.stop()
            self.start()
        raise TimeoutError(f"chDB did not finish this query in {CHDB_ATTEMPTS} attempts: {sql}")

    def query(self, table, columns, clause=""):
        location = table.location()
        settings = f"SETTINGS iceberg_metadata_file_path = '{table.metadata_location.removeprefix(location + '/')}'"
        if location.startswith("s3://"):
            url = f"{table.io.properties['s3.endpoint']}/{location.removeprefix('s3://')}/"
            source = f"icebergS3('{url}', '{ACCESS_KEY}', '{SECRET_KEY}', {settings})"
        else:
            source = f"icebergLocal('{local_path(location)}/', {settings})"
        return self.execute(f"SELECT {columns} FROM {source} {clause}")

    @staticmethod
    def literal(kind, value):
        match kind.partition("(")[0].partition("[")[0]:
            case "string" | "binary" | "fixed":
                data = value.encode() if kind == "string" else value
                return "'" + "".join(f"\\x{byte:02x}" for byte in data) + "'"
            case "timestamp" | "timestamptz":
                return f"toDateTime64('{value.replace(tzinfo=None)}', 6, 'UTC')"
            case "time":
                return ((value.hour * 60 + value.minute) * 60 + value.second) * 10**6 + value.microsecond
            case "decimal":
                return f"CAST('{value:f}' AS {kind})"
            case "float":
                return f"toFloat32({value!r})"
            case "date" | "uuid":
                return f"'{value}'"
        return repr(value)

    def rows(self, table, condition=None):
        if not condition:
            return self.query(table, "*")
        field, value = condition
        test = "IS NULL" if value is None else f"= {self.literal(str(field.field_type), value)}"
        return self.query(table, "*", f"WHERE `{field.name}` {test}")

    def count(self, table):
        return self.query(table, "count(*) AS total")[0]["total"]


@functools.cache
def reader(kind):
    """Returns this process's only instance of a reader class."""
    return kind()
