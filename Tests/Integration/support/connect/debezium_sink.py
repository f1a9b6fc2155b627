"""The base class of the tests of pipelines from the PostgreSQL connector into the SQL sink."""

from support.connect.change_capture import ITEMS
from support.connect.databases import eventually
from support.connect.postgres_capture import CaptureTestCase

DEBEZIUM_SINK = "io.debezium.connector.jdbc.JdbcSinkConnector"
LARGE = ITEMS + "ALTER TABLE items ADD body text NOT NULL DEFAULT repeat('x', 9000), ALTER body SET STORAGE EXTERNAL;"


class SinkTestCase(CaptureTestCase):
    def prepare_pipeline(self, name, setup=ITEMS, rows=0, target="", **settings):
        self.prepare(
            name, setup, rows, key_converter_schemas_enable="true", value_converter_schemas_enable="true", **settings
        )
        self.postgres.sql(f"CREATE DATABASE {name}_copy")
        self.target(target)

    def target(self, statements):
        return self.postgres.sql(statements, f"{self.name}_copy")

    def sink_config(self, connection=None, **settings):
        connection = connection or self.postgres.jdbc_settings(f"{self.name}_copy")
        connection["connection.username"] = connection.pop("connection.user")
        config = {
            "connector.class": DEBEZIUM_SINK,
            **connection,
            "topics": self.topic,
            "insert.mode": "upsert",
            "primary.key.mode": "record_key",
            "delete.enabled": "true",
            "schema.evolution": "basic",
            "table.name.format": "items",
            **{key.replace("_", "."): value for key, value in settings.items()},
        }
        return {key: value for key, value in config.items() if value is not None}

    def start_sink(self, connection=None, **settings):
        self.create(f"{self.name}-sink", self.sink_config(connection, **settings))

    def assert_target(self, query, expected, run=None):
        def rows():
            try:
                return (run or self.target)(query)
            except AssertionError as error:  # The sink may not have created the table yet.
                return str(error)

        eventually(lambda: rows() == expected, lambda: f"{expected}, not {rows()}\n{self.worker.log()[-2500:]}", 90)

    def assert_copied(self, query="SELECT * FROM items ORDER BY id"):
        self.assert_target(query, self.sql(query))
