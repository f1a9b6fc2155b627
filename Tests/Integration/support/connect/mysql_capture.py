"""The tables and connector settings that the tests of change data capture from MySQL share."""

from support.connect.change_capture import ITEMS

# The server sends about 1 kB for each row, so a proxy can stall a snapshot or a transaction near a given row.
PADDED = ITEMS + f"ALTER TABLE items ADD padding varchar(1000) DEFAULT '{'x' * 1000}';"
WITH_SCHEMAS = {"key_converter_schemas_enable": "true", "value_converter_schemas_enable": "true"}
ALL_ITEMS = "SELECT * FROM items ORDER BY id"


def add_column(number):
    return f"ALTER TABLE items ADD extra{number} int; UPDATE items SET extra{number} = id WHERE id % 3 = 0"


def sink_config(server, topic):
    """Returns the settings of a sink that applies change events to the table `test.items`."""
    return {
        "connector.class": "JdbcSink",
        **server.jdbc_settings(),
        "topics": topic,
        "table.name.format": "items",
        "insert.mode": "upsert",
        "pk.mode": "record_key",
        "max.retries": "100",
        "delete.enabled": "true",
        "auto.evolve": "true",
        "retry.backoff.ms": "200",
        "transforms": "t",
        "transforms.t.type": "io.debezium.transforms.ExtractNewRecordState",
        "consumer.override.isolation.level": "read_committed",
    }
