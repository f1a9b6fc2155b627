"""The schemas and the fixture that the tests of the SQL connectors share."""

import json

from confluent_kafka import Producer

from support.connect.databases import eventually

SPECIAL_TEXT = 'it\'s "é" \\ ? $1 😀'


def field(name, kind, optional=True, logical=None, **members):
    named = {"name": f"org.apache.kafka.connect.data.{logical}", "version": 1} if logical else {}
    return {"field": name, "type": kind, "optional": optional, **named, **members}


def struct(fields, *values):
    return json.dumps(
        {
            "schema": {"type": "struct", "optional": False, "fields": fields},
            "payload": {f["field"]: value for f, value in zip(fields, values)},
        }
    )


KEY = [field("id", "int32", False)]
ROW = [*KEY, field("name", "string")]


class SQLConnectorFixture:
    """Methods that create SQL connectors for the test case's `database` and check their results."""

    def produce(self, topic, *records):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        for key, value in records:
            producer.produce(topic, value, key, partition=0)
        self.assertEqual(producer.flush(120), 0)

    def connector(self, name, kind, settings):
        self.create(
            name,
            {
                "connector.class": f"io.confluent.connect.jdbc.Jdbc{kind}Connector",
                **self.database.jdbc_settings(),
                **{key.replace("_", "."): str(value) for key, value in settings.items()},
            },
        )

    def sink(self, name, **settings):
        self.connector(name, "Sink", {"topics": name, "retry_backoff_ms": 200, "max_retries": 500, **settings})

    def source(self, name, **settings):
        tables = {} if "query" in settings else {"table_whitelist": name}
        self.connector(name, "Source", {"topic_prefix": "from-", "poll_interval_ms": 100, **tables, **settings})

    def assert_rows(self, query, expected):
        def rows():
            try:
                return self.database.sql(query)
            except AssertionError as error:  # The sink may not have created the table or the column yet.
                return str(error)

        expected = [[str(value) for value in row] for row in expected]
        eventually(lambda: rows() == expected, lambda: f"{expected}, not {rows()}\n{self.worker.log()[-1500:]}")

    def assert_ids(self, name, expected):
        def ids():
            return [row["id"] for row in self.reader.payloads(f"from-{name}")]

        eventually(lambda: len(ids()) >= len(expected), lambda: f"{expected}\n{self.worker.log()[-1500:]}")
        self.assertEqual(ids(), expected)

    def wait_for_status(self, name, *texts):
        def status():
            return json.dumps(self.worker.request("GET", f"/connectors/{name}/status")[1])

        eventually(lambda: all(json.dumps(text)[1:-1] in status() for text in texts), lambda: f"{texts} in {status()}")
