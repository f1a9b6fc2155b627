"""Tables, records and settings for which jdbc_results.json has the results of Confluent's JDBC connectors.

The results come from version 10.10 with PostgreSQL's driver 42.7, MariaDB's driver 2.7 and MySQL's driver 9.1, in a JVM
whose time zone is UTC. The servers are those of databases.py, whose time zones are +05:30.
"""

import os

from support.connect.sql_connectors import field, struct

RECORDED = os.path.join(os.path.dirname(__file__), "jdbc_results.json")


def table(name, columns):
    """Returns the statements for a table whose first row has the given value of each type, and whose second is null."""
    types = ", ".join(f"c{index} {kind}" for index, (kind, _) in enumerate(columns))
    values = ", ".join(value for _, value in columns)
    return (
        f"CREATE TABLE {name} (id int NOT NULL, {types});"
        f"INSERT INTO {name} VALUES (1, {values}); INSERT INTO {name} (id) VALUES (2);"
    )


def events(timestamp_type):
    return f"""CREATE TABLE events (id int NOT NULL, at {timestamp_type} NOT NULL, local DATETIME NOT NULL, note text);
        INSERT INTO events VALUES (1, '2020-01-01 12:00:00.123456', '2020-07-01 12:00', 'a'),
            (2, '2020-01-02 12:00:00.654321', '2020-06-01 12:00', NULL);"""


DECIMALS = [
    *((f"decimal({digits},0)", "7") for digits in (2, 4, 9, 18, 20)),
    ("decimal(5,2)", "-1.5"),
    ("decimal(20,2)", "1.5"),
]
POSTGRES_SETUP = (
    "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN price AS numeric(5,2); CREATE DOMAIN datetime AS timestamp;"
    + table("decimals", [*DECIMALS, ("numeric(5,-2)", "100"), ("price", "1.5")])
    + table(
        "types",
        [
            *(("numeric", value) for value in ("1.5", "-7", "0")),
            *(("money", value) for value in ("12.34", "-0.05")),
            *((f"bit({len(bits)})", f"'{bits}'") for bits in ("1", "101", "101010101010")),
            *((kind, "5") for kind in ("smallint", "int", "bigint", "oid")),
            *((kind, "1.0/3") for kind in ("real", "double precision")),
            *((kind, "'ok'") for kind in ("text", "varchar(5)", "char(3)", "name", "mood", "bytea", "xml")),
            *((kind, "'{}'") for kind in ("json", "jsonb", "int[]")),
            ("boolean", "true"),
            ("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'"),
            ("varbit", "'101'"),
            ("interval", "'1 day'"),
            ("inet", "'::1'"),
            *(("timestamp", value) for value in ("'infinity'", "'-infinity'")),
        ],
    )
    + table(
        "times",
        [
            ("time", "'12:00:00.123456'"),
            ("timetz", "'12:00+02'"),
            *(("date", f"'{day}'") for day in ("2020-01-02", "0001-01-01", "1582-10-04", "0044-03-15 BC")),
            *(("timestamp", f"'{time}'") for time in ("0001-01-01", "1850-01-01", "1969-12-31 23:59:59.9995")),
            *(("timestamp", f"'{time}'") for time in ("2020-11-01 01:30", "2020-03-08 02:30")),
            *(("timestamptz", f"'{time}'") for time in ("1500-01-01 00:00+00", "2020-07-01 12:00+02")),
        ],
    )
    + table("instants", [("timestamp", "'2020-07-01 12:00:00.123456'"), ("timestamptz", "'9999-12-31 00:00+00'")])
    + events("timestamptz")
)
MARIADB_SETUP = (
    table("decimals", DECIMALS)
    + table(
        "types",
        [
            *((kind + sign, "5") for kind in ("tinyint", "smallint", "mediumint", "int") for sign in ("", " unsigned")),
            *((kind, "5") for kind in ("tinyint(1)", "bigint", "bigint unsigned", "bit(5)")),
            *((kind, "1.1") for kind in ("float", "double", "decimal(5,2) unsigned")),
            *((kind, "'ok'") for kind in ("text", "char(3)", "enum('ok')", "set('ok')", "binary(3)", "blob")),
            ("bit(1)", "1"),
            ("bit(8)", "200"),
            ("year", "2020"),
            ("json", "'{}'"),
        ],
    )
    + table(
        "times",
        [
            ("time(6)", "'12:00:00.123456'"),
            *(("date", f"'{day}'") for day in ("2020-01-02", "1000-01-01")),
            *((kind, "'2020-07-01 12:00:00.123456'") for kind in ("datetime(6)", "timestamp(6) NULL")),
        ],
    )
    + events("timestamp(6)")
)

TOKYO, NEW_YORK = {"db.timezone": "Asia/Tokyo"}, {"db.timezone": "America/New_York"}
PROLEPTIC = {"date.calendar.system": "PROLEPTIC_GREGORIAN"}
BY_ID = {"incrementing.column.name": "id"}

# Each source case is a table, which is None for a query, and the settings.
COMMON_SOURCES = {
    "types": ("types", {}),
    "decimals": ("decimals", {}),
    "best_fit": ("decimals", {"numeric.mapping": "best_fit"}),
    "times": ("times", {}),
    "times_east": ("times", TOKYO),
    "times_west": ("times", NEW_YORK),
    "times_proleptic": ("times", PROLEPTIC),
    "incrementing": ("events", {"mode": "incrementing", **BY_ID}),
    "timestamp": ("events", {"mode": "timestamp", "timestamp.column.name": "at"}),
    "timestamp_east": ("events", {"mode": "timestamp+incrementing", "timestamp.column.name": "at", **BY_ID, **TOKYO}),
    "local_west": ("events", {"mode": "timestamp", "timestamp.column.name": "local", **NEW_YORK}),
    "query": (None, {"query": "SELECT id, note, NULLIF(id, 1) AS other FROM events ORDER BY id"}),
    "query_incrementing": (None, {"query": "SELECT id, at, note FROM events", "mode": "incrementing", **BY_ID}),
}
SOURCES = {
    "postgresql": {
        **COMMON_SOURCES,
        "precision_only": ("decimals", {"numeric.mapping": "precision_only"}),
        "eager_double": ("decimals", {"numeric.mapping": "best_fit_eager_double"}),
        **{
            f"{unit}_{form}": ("instants", {"timestamp.granularity": f"{unit}_{form}", **NEW_YORK})
            for unit in ("micros", "nanos")
            for form in ("long", "string", "iso_datetime_string")
        },
    },
    "mariadb": COMMON_SOURCES,
    "mysql": {name: COMMON_SOURCES[name] for name in ("types", "times_east", "timestamp")},
}

TIME_FIELDS = [
    field("id", "int32"),
    field("day", "int32", logical="Date"),
    field("clock", "int32", logical="Time"),
    field("local", "int64", logical="Timestamp"),
    field("zoned", "int64", logical="Timestamp"),
]
MODERN = struct(TIME_FIELDS, 1, 18263, 3_723_450, 1593651845678, 1593651845678)
ANCIENT = struct(TIME_FIELDS, 2, -354280, 0, -30609792000000, None)
INFINITE = struct(TIME_FIELDS, 3, None, None, 9223372036825200000, -9223372036832400000)
SINK_COLUMNS = {
    "postgresql": "id int, day date, clock time, local timestamp, zoned timestamptz, record_value text",
    "mariadb": "id int, day date, clock time(3), local datetime(3), zoned timestamp(3) NULL, record_value text",
}

# Each sink case is the values of the records and the settings.
COMMON_SINKS = {
    "utc": ([MODERN, ANCIENT], {}),
    "east": ([MODERN, ANCIENT], TOKYO),
    "west": ([MODERN], NEW_YORK),
    "west_utc_dates": ([MODERN], {**NEW_YORK, "date.timezone": "UTC"}),
    "proleptic": ([MODERN, ANCIENT], PROLEPTIC),
    "string": (['{"schema": {"type": "string"}, "payload": "a"}'], {}),
}
SINKS = {"postgresql": {**COMMON_SINKS, "infinite": ([INFINITE], {})}, "mariadb": COMMON_SINKS}


def connection(database, driver):
    """Returns the connection settings with the URL scheme of a JDBC driver."""
    settings = database.jdbc_settings()
    return {**settings, "connection.url": settings["connection.url"].replace("mariadb", driver)}
