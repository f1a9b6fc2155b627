"""Writes the same change events with Debezium's JDBC sink and with Martlet's sink, and compares the tables.

These tests need DEBEZIUM_HOME to contain Debezium's JDBC connector.
"""

import glob
import itertools
import os
import unittest

import debezium
import debezium_cases
from databases import PostgreSQL, eventually
from debezium_cases import CASES
from standalone_worker import WorkerTestCase

HAS_SINK = debezium.HOME and glob.glob(os.path.join(debezium.HOME, "**", "debezium-connector-jdbc*.jar"), recursive=True)
COLUMNS = """
    SELECT attname, format_type(atttypid, atttypmod), attnotnull, pg_get_expr(adbin, adrelid),
        attnum = ANY (SELECT unnest(indkey) FROM pg_index WHERE indrelid = attrelid AND indisprimary)
    FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
    WHERE attrelid = to_regclass('{}') AND attnum > 0"""


@unittest.skipUnless(HAS_SINK, "DEBEZIUM_HOME has no JDBC connector")
class Tables(WorkerTestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.postgres = cls.start_database(PostgreSQL)
        cls.java = debezium.worker(cls.cluster, cls.enterClassContext(__import__("tempfile").TemporaryDirectory()))
        cls.addClassCleanup(cls.java.kill)
        cls.java.start()
        cls.numbers = itertools.count()
        for database in "java", "martlet":
            cls.postgres.sql(f"CREATE DATABASE {database}")
            cls.postgres.sql(debezium_cases.TYPE_DEFINITIONS, database)

    def write(self, worker, database, topic, table, settings):
        """Runs a sink until it has committed the whole topic. Returns None, or the error of the failed task."""
        name, connection = f"{database}-{table}", self.postgres.jdbc_settings(database)
        connection["connection.username"] = connection.pop("connection.user")
        worker.create(
            name,
            {
                "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
                **connection,
                "topics": topic,
                "collection.name.format": table,
                "insert.mode": "upsert",
                "primary.key.mode": "record_key",
                "delete.enabled": "true",
                "schema.evolution": "basic",
                "flush.max.retries": "0",
                **{key.replace("_", "."): value for key, value in settings.items()},
            },
        )
        end = {"kafka_offset": self.reader.end(topic)}
        try:
            eventually(lambda: worker.failure(name) or worker.offset(name) == end, worker.log, timeout=300)
            return worker.failure(name)
        finally:
            worker.delete(name)

    def read(self, database, table):
        """Returns the definition and the values of each column, in the order of the rows' text."""
        columns = {}
        for name, *definition in self.postgres.sql(COLUMNS.format(table), database):
            values = self.postgres.sql(f'SELECT to_json("{name}"::text) FROM {table} t ORDER BY t::text', database)
            columns[name] = {"definition": " ".join(definition), "values": [value for (value,) in values]}
        return columns
