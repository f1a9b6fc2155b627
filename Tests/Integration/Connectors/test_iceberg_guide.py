"""Runs the examples of the Iceberg sink's guide, and checks the guide's statements about converters."""

import datetime
import json
import os
import subprocess

from support.cluster import BINARY
from support.connect.connect_generator import struct
from support.connect.documented_worker import example
from support.iceberg import other_engines
from support.iceberg.catalogs import OAuth, PathCatalog
from support.iceberg.sink_case import (
    INT64,
    NUMBERED,
    PARTITION_BY,
    SCHEMAS,
    STRING,
    IcebergTestCase,
    column_types,
    numbered,
    optional,
    with_schema,
)
from support.pages import blocks
from support.schemas.serde_scenarios import REGISTRY_URL, RegistryCase

PAGE = "connectors/iceberg.md"
TIME = datetime.datetime(2026, 3, 1, 9, 30, 0, 123456, datetime.UTC)
TIME_IN_MILLISECONDS = TIME.replace(microsecond=123000)


class Examples(IcebergTestCase):
    def wait_for_warning(self, text):
        self.wait(lambda: text in self.worker.warnings(self.topic), text)

    def test_the_first_example_creates_a_table_in_a_directory_without_a_warning(self):
        settings = example(PAGE, "name=events")
        warehouse = settings["iceberg.catalog.warehouse"].replace("/tmp/connect", self.directory)
        self.topic = settings["name"]
        self.use(PathCatalog(warehouse))
        self.write(numbered(range(2)))
        self.create(self.topic, settings | self.catalog_settings)
        self.assert_rows(numbered(range(2)))
        self.assertEqual(self.worker.warnings(self.topic), "")

    def test_the_rest_and_partitioning_examples_create_a_partitioned_table(self):
        self.catalog.authorize = OAuth(lifetime_seconds=3600)
        self.addCleanup(setattr, self.catalog, "authorize", lambda request: None)
        local = {
            "iceberg.catalog.uri": self.proxy.url,
            "iceberg.catalog.credential": f"{OAuth.CLIENT}:{OAuth.SECRET}",
            "iceberg.catalog.scope": OAuth.SCOPE,
        }
        placed = INT64 | {"name": "org.apache.kafka.connect.data.Timestamp"}
        self.write(with_schema(struct(id=INT64, placed=placed), [{"id": 1, "placed": 0}]))
        self.sink(SCHEMAS, example(PAGE, "type=rest"), example(PAGE, PARTITION_BY), local)
        self.catch_up()
        self.assertEqual([str(field.transform) for field in self.table().spec().fields], ["day", "bucket[16]"])

    def test_a_table_whose_columns_do_not_fit_the_partitioning_has_no_partitions_and_causes_a_warning(self):
        self.write(rows := [{"id": 1, "placed": TIME.isoformat()}])
        self.sink(example(PAGE, PARTITION_BY))
        self.assertEqual(self.assert_rows(rows).spec().fields, ())
        self.wait_for_warning("was created without partitions")

    def test_transforms_give_schemaless_json_a_partition_by_time_and_a_double_column(self):
        placed = TIME.replace(microsecond=0)
        rows = [{"id": 1, "placed": placed, "price": 12}, {"id": 2, "placed": placed, "price": 12.5}]
        self.write([row | {"placed": "2026-03-01T09:30:00Z"} for row in rows])
        cast = {
            "transforms": "time,cast",
            "transforms.cast.type": "Cast$Value",
            "transforms.cast.spec": "price:float64",
        }
        self.sink(example(PAGE, PARTITION_BY), example(PAGE, "transforms=time"), cast)
        self.assertEqual(
            [str(field.transform) for field in self.assert_rows(rows).spec().fields], ["day", "bucket[16]"]
        )

    def test_without_evolution_a_field_that_has_no_column_causes_a_warning(self):
        self.catalog.create(self.topic, NUMBERED)
        self.write([{"id": 1, "extra": True}])
        self.sink({"iceberg.tables": f"default.{self.topic}"})
        self.wait_for_warning("were not stored: extra")

    def test_a_null_stays_null_without_a_setting_of_the_converter(self):
        schema = struct(id=INT64, note=optional(STRING) | {"default": "default"})
        self.write(with_schema(schema, rows := [{"id": 1, "note": None}]))
        self.sink({"value.converter.schemas.enable": "true"})
        self.assert_rows(rows)

    def test_a_schemaless_number_that_the_converter_would_alter_is_a_dead_letter(self):
        self.write(
            [{"id": 2**64 + 1}, b'{"id": 2, "price": 12345678901234567.89}', row := {"id": 3, "price": 0.1 + 0.2}]
        )
        self.sink(self.dead_letter_settings())
        self.assert_rows([row])
        self.assertEqual(self.dead_letter_offsets(), {0, 1})

    def test_a_number_that_does_not_fit_its_integer_schema_is_a_dead_letter(self):
        self.write(with_schema(struct(id={"type": "int32"}), [{"id": 1.5}, {"id": 2**31}, {"id": 2.0}]))
        self.sink(SCHEMAS, self.dead_letter_settings())
        self.assert_rows([{"id": 2}])
        self.assertEqual(self.dead_letter_offsets(), {0, 1})

    def test_a_record_without_a_route_causes_a_warning(self):
        self.write(numbered([1]))
        self.sink({"iceberg.tables.dynamic-enabled": "true", "iceberg.tables.route-field": "misspelled"})
        self.wait_for_warning("were skipped, because their route field is missing")

    def test_a_table_that_was_created_under_another_address_causes_a_warning(self):
        self.catalog.create(self.topic, NUMBERED, properties={"martlet.maintenance.owner": "http://old"})
        self.write(numbered([1]))
        self.sink()
        self.wait_for_warning("set its property martlet.maintenance.owner")

    def test_the_commands_that_change_the_offsets_take_over_a_table_of_another_writer(self):
        other_engines.append(self.catalog.create(self.topic, NUMBERED), numbered(range(2)))
        self.write(numbered(range(3)))
        self.sink()
        self.assert_stops("rows but no position")
        entry = {"partition": {"kafka_topic": self.topic, "kafka_partition": 0}, "offset": {"kafka_offset": 2}}
        with open(os.path.join(self.directory, "offsets.json"), "w") as file:
            json.dump({"offsets": [entry]}, file)
        ((script,),) = blocks("docs/connectors/iceberg.md").values()
        script = script.replace("events", self.topic)
        script = script.replace("martlet connect", f"{BINARY} connect --url {self.worker.url}")
        subprocess.run(["sh", "-ec", script], cwd=self.directory, check=True, timeout=120)
        self.assert_rows(numbered(range(3)))


class Timestamps(RegistryCase, IcebergTestCase):
    AVRO = {
        "type": "record",
        "name": "Times",
        "fields": [
            {"name": name, "type": {"type": "long", "logicalType": logical_type}}
            for name, logical_type in [
                ("millis", "timestamp-millis"),
                ("micros", "timestamp-micros"),
                ("wall", "local-timestamp-micros"),
                ("of_day", "time-micros"),
            ]
        ],
    }
    PROTOBUF = """syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Times { google.protobuf.Timestamp placed = 1; }"""

    def start(self, kind, converter, schema, value, *settings):
        schema_id = self.register(f"{self.topic}-value", kind, schema)
        self.write([self.python_write(kind, self.topic, schema_id, value)])
        self.sink({"value.converter": converter, "value.converter.schema.registry.url": REGISTRY_URL}, *settings)

    def test_avro_times_keep_their_microseconds(self):
        row = {"millis": TIME_IN_MILLISECONDS, "micros": TIME, "wall": TIME.replace(tzinfo=None), "of_day": TIME.time()}
        self.start("avro", "AvroConverter", self.AVRO, row)
        expected = {"millis": "timestamptz", "micros": "timestamptz", "wall": "timestamp", "of_day": "time"}
        self.assertEqual(column_types(self.assert_rows([row])), expected)

    def test_a_protobuf_timestamp_keeps_its_microseconds(self):
        self.start("protobuf", "ProtobufConverter", self.PROTOBUF, {"placed": "2026-03-01T09:30:00.123456Z"})
        self.assertEqual(column_types(self.assert_rows([{"placed": TIME}])), {"placed": "timestamptz"})

    def test_a_protobuf_timestamp_with_nanoseconds_stops_the_task(self):
        self.start("protobuf", "ProtobufConverter", self.PROTOBUF, {"placed": "2026-03-01T09:30:00.123456789Z"})
        self.assert_stops("fraction of a microsecond")

    def test_a_setting_of_the_converter_overrides_the_default_of_the_sink(self):
        inexact = {"value.converter.exact.values": "false"}
        self.start(
            "protobuf", "ProtobufConverter", self.PROTOBUF, {"placed": "2026-03-01T09:30:00.123456789Z"}, inexact
        )
        self.assert_rows([{"placed": TIME_IN_MILLISECONDS}])
