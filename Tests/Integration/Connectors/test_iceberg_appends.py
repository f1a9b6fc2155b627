"""Tests how the Iceberg sink turns records into the rows of tables."""

import base64
import datetime
import decimal
import glob
import uuid

import pyarrow.parquet
from confluent_kafka import Producer
from pyiceberg import types
from pyiceberg.schema import Schema

from support.connect.connect_generator import EPOCH, LOGICAL, decimal_schema, struct, unscaled
from support.connect.databases import eventually
from support.iceberg import other_engines
from support.iceberg.readers import DuckDB, local_path, reader
from support.iceberg.sink_case import (
    INT32,
    INT64,
    JSON_KEYS,
    NO_MAINTENANCE,
    NUMBERED,
    PARTITION_BY,
    SCHEMAS,
    STRING,
    IcebergTestCase,
    change_event,
    column_types,
    numbered,
    optional,
    table_properties,
    with_schema,
)
from support.iceberg.table_check import assert_same_rows, data_files
from support.schemas.serde_scenarios import ORDER, ORDER_SCHEMAS, REGISTRY_URL, RegistryCase
from support.storage.tiering import RECORD_SIZE, TIERED_TOPIC, has_only_active_segment, tiering_settings

TIMESTAMP = {"type": "int64", "name": LOGICAL + "Timestamp", "version": 1}
DATE, TIME = ({"type": "int32", "name": LOGICAL + kind, "version": 1} for kind in ("Date", "Time"))
TRANSFORMS = "org.apache.iceberg.connect.transforms."
CREATE_AND_EVOLVE = {"iceberg.tables.auto-create-enabled": "true", "iceberg.tables.evolve-schema-enabled": "true"}
HOUR_MILLIS = 3_600_000


def instant(millis):
    return EPOCH + datetime.timedelta(milliseconds=millis)


def transform(kind, settings):
    return {"transforms": "t", "transforms.t.type": kind} | {f"transforms.t.{k}": v for k, v in settings.items()}


class Rows(IcebergTestCase):
    def test_with_minimal_settings_each_topic_gets_a_table_that_duckdb_reads_by_its_directory(self):
        self.use(self.path)
        other = f"{self.topic}.other"
        self.write(numbered(range(5)))
        self.write([{"name": "ann"}], topic=other)
        self.sink({"topics": f"{self.topic},{other}"})
        table = self.assert_rows(numbered(range(5)))
        self.assertEqual((table.format_version, column_types(table)), (2, {"id": "long", "note": "string"}))
        self.assert_rows([{"name": "ann"}], other)
        self.wait(lambda: len(self.status()["tasks"][0].get("sink_tables", [])) == 2, "both tables in the status")

    def test_each_connect_type_becomes_its_iceberg_type_and_keeps_its_extreme_values(self):
        token, largest, day = uuid.UUID(int=2**127 + 1), 10**38 - 1, EPOCH.date()
        columns = {
            "flag": ({"type": "boolean"}, "boolean", [(False, False), (True, True)]),
            "tiny": ({"type": "int8"}, "int", [(-128, -128), (127, 127)]),
            "big": (INT64, "long", [(-(2**63), -(2**63)), (2**63 - 1, 2**63 - 1)]),
            "single": ({"type": "float"}, "float", [(-1.5, -1.5), (0.25, 0.25)]),
            "wide": ({"type": "double"}, "double", [(-1e300, -1e300), (0.1, 0.1)]),
            # A truncated upper bound must be incremented, which is impossible for the last code point.
            "text": (STRING, "string", [("", ""), ("é" + "\U0010ffff" * 40,) * 2]),
            "data": (
                {"type": "bytes"},
                "binary",
                [("AA==", b"\0"), (base64.b64encode(b"\xff" * 40).decode(), b"\xff" * 40)],
            ),
            "price": (
                decimal_schema(2),
                "decimal(38, 2)",
                [(unscaled(n), decimal.Decimal(f"{n}E-2")) for n in (-128, largest)],
            ),
            "day": (DATE, "date", [(n, day + datetime.timedelta(n)) for n in (-1, 20_000)]),
            "clock": (TIME, "time", [(n, instant(n).time()) for n in (0, 86_399_999)]),
            "instant": (TIMESTAMP, "timestamptz", [(n, instant(n)) for n in (-1, 1_700_000_000_123)]),
            "token": (STRING | {"name": "uuid"}, "uuid", [(str(n), n) for n in (uuid.UUID(int=1), token)]),
        }
        schema = struct(**{name: optional(column[0]) for name, column in columns.items()})
        written, read = (
            [{name: column[2][row][side] for name, column in columns.items()} for row in (0, 1)] + [{}]
            for side in (0, 1)
        )
        self.write(with_schema(schema, written))
        self.sink(SCHEMAS)
        self.assertEqual(column_types(self.assert_rows(read)), {name: column[1] for name, column in columns.items()})

    def test_nested_structs_lists_and_maps_keep_their_nulls_and_their_empty_values(self):
        line = struct(sku=STRING, sizes=optional({"type": "array", "items": optional(INT32)}))
        schema = struct(
            id=INT64,
            lines=optional({"type": "array", "items": optional(line)}),
            stock=optional({"type": "map", "keys": STRING, "values": optional(line)}),
        )
        lines = [{"sku": "a", "sizes": [1, None]}, None, {"sku": "b", "sizes": []}, {"sku": "c", "sizes": None}]
        rows = [
            {"id": 1, "lines": lines, "stock": {"x": lines[0], "y": None}},
            {"id": 2, "lines": [], "stock": {}},
            {"id": 3},
        ]
        self.write(with_schema(schema, rows))
        self.sink(SCHEMAS)
        self.assert_rows(rows)

    def test_schemaless_json_adds_columns_at_every_depth_but_none_for_a_null_or_an_empty_list(self):
        self.write([{"id": 1, "unknown": None, "empty": [], "address": {"city": "Oslo"}}])
        self.sink()
        self.catch_up()
        self.assertEqual(set(column_types(self.table())), {"id", "address"})
        self.write(later := [{"id": 2, "address": {"zip": 150}, "lines": [{"sku": "a"}, {"price": 1.5}]}, {"id": 3}])
        self.assert_rows([{"id": 1, "address": {"city": "Oslo"}}, *later])

    def test_old_and_new_records_all_arrive_if_they_alternate_while_columns_are_added_and_widened(self):
        """AutoMQ/automq 3006."""
        old = struct(id=INT32, ratio={"type": "float"}, name=STRING)
        new = struct(id=INT64, ratio={"type": "double"}, added=optional(STRING), never_set=optional(INT32))
        rows = [
            {"id": 2**40 + n, "ratio": 0.1, "added": "x"} if n % 2 else {"id": n, "ratio": 0.5, "name": "y"}
            for n in range(6)
        ]
        records = [{"schema": new if n % 2 else old, "payload": row} for n, row in enumerate(rows)]
        self.write(records[:1])
        self.sink(SCHEMAS)
        self.catch_up()
        self.write(records[1:])
        expected = {"id": "long", "ratio": "double", "name": "string", "added": "string", "never_set": "int"}
        self.assertEqual(column_types(self.assert_rows(rows)), expected)

    def test_a_null_stays_null_if_its_field_has_a_default(self):
        """apache/iceberg 17652."""
        rows = [{"id": 1, "note": None}, {"id": 2, "note": "set"}]
        self.write(with_schema(struct(id=INT64, note=optional(STRING) | {"default": "default"}), rows))
        self.sink(SCHEMAS)
        self.assert_rows(rows)

    def test_an_aborted_transaction_adds_no_row(self):
        self.create_topic()
        self.producer = Producer(self.client | {"transactional.id": self.topic})
        self.producer.init_transactions(60)
        for ids, end in ([1], "commit"), ([2], "abort"), ([3], "commit"):
            self.producer.begin_transaction()
            self.write(numbered(ids))
            getattr(self.producer, f"{end}_transaction")(60)
        self.sink()
        self.assert_rows(numbered([1, 3]))

    def test_an_interval_without_records_adds_no_snapshot(self):
        self.write(numbered([1]))
        self.sink()
        self.assert_rows(numbered([1]))
        self.commit([("key", None)])
        self.assertEqual(len(self.table().snapshots()), 1)


class Tables(IcebergTestCase):
    def test_the_manifests_have_the_partition_values_that_pyiceberg_computes_for_each_transform(self):
        """AutoMQ/automq 2669."""
        times = ["a", "b", "c", "d"]
        schema = struct(
            id=INT64, name=optional(STRING), size=INT32, kind=optional(STRING), **dict.fromkeys(times, TIMESTAMP)
        )
        samples = [
            (34, "iceberg", -1, "a/b c", HOUR_MILLIS - 1),
            (-7, "é😀xyz", 10, None, 0),
            (0, None, 19, "", 475_000 * HOUR_MILLIS),
        ]
        rows = [
            dict(zip(["id", "name", "size", "kind", *times], [*row, *row[-1:] * 3], strict=True)) for row in samples
        ]
        self.write(with_schema(schema, rows))
        spec = "year(a),month(b),day(c),hour(d),bucket(id,16),truncate(name,2),truncate(size,10),kind"
        self.sink(SCHEMAS, {PARTITION_BY: spec})
        self.assert_rows([row | {name: instant(row[name]) for name in times} for row in rows])
        # DuckDB 1.5 wrongly prunes the time partitions before 1970, so only the manifests are checked for this row.
        self.commit(with_schema(schema, [rows[0] | dict.fromkeys(times, -1)]))
        table = self.table()
        self.assertEqual(len(data_files(table)), 4)
        transforms = [str(field.transform) for field in table.spec().fields]
        self.assertEqual(transforms, "year month day hour bucket[16] truncate[2] truncate[10] identity".split())
        for file in data_files(table):
            (row,) = pyarrow.parquet.ParquetFile(local_path(file.file_path)).read().to_pylist()
            for index, field in enumerate(table.spec().fields):
                source = table.schema().find_field(field.source_id)
                self.assertEqual(file.partition[index], field.transform.transform(source.field_type)(row[source.name]))

    def test_the_sink_appends_to_existing_tables_of_each_format_version_with_their_column_types(self):
        # The field IDs differ from those that the sink would assign to the record's fields.
        schema = Schema(
            types.NestedField(1, "note", types.StringType()), types.NestedField(2, "id", types.IntegerType())
        )
        names = {version: f"{self.topic}_v{version}" for version in (1, 2, 3)}
        for version, name in names.items():
            self.catalog.create(name, schema, properties={"format-version": str(version)})
        self.write(numbered(range(3)))
        self.sink({"iceberg.tables": ",".join(f"default.{name}" for name in names.values())})
        self.catch_up()
        self.write(numbered(range(3, 5)))
        for version, name in names.items():
            table = self.assert_rows(numbered(range(5)), name)
            self.assertEqual((table.format_version, column_types(table)["id"]), (version, "int"))
        self.assertGreaterEqual(table.metadata.next_row_id, 5)

    def test_a_route_field_selects_the_tables_whose_patterns_match(self):
        patterns = {f"{self.topic}_low": "row [01]", f"{self.topic}_odd": "row [13]"}
        routes = {f"iceberg.table.default.{name}.route-regex": pattern for name, pattern in patterns.items()}
        tables = {
            "iceberg.tables": ",".join(f"default.{name}" for name in patterns),
            "iceberg.tables.route-field": "note",
        }
        self.write(numbered(range(4)))
        self.sink(tables, routes, CREATE_AND_EVOLVE)
        self.assert_rows(numbered([0, 1]), f"{self.topic}_low")
        self.assert_rows(numbered([1, 3]), f"{self.topic}_odd")

    def test_dynamic_routing_creates_the_table_that_each_record_names(self):
        rows = [{"id": number, "target": f"default.{self.topic}_{number % 2}"} for number in range(4)]
        self.write(rows)
        self.sink({"iceberg.tables.dynamic-enabled": "true", "iceberg.tables.route-field": "target"}, CREATE_AND_EVOLVE)
        for remainder in 0, 1:
            self.assert_rows(rows[remainder::2], f"{self.topic}_{remainder}")

    def test_two_topics_that_a_transform_renames_to_one_table_keep_separate_positions(self):
        other = f"{self.topic}-other"
        self.write(numbered(range(5)))
        self.write(numbered([10]), topic=other)
        self.sink(
            {"topics": f"{self.topic},{other}"}, transform("RegexRouter", {"regex": ".*", "replacement": self.topic})
        )
        self.catch_up()
        self.stop_sink()
        self.write(numbered([11]), topic=other)
        self.resume_sink()
        self.assert_rows(numbered([*range(5), 10, 11]))

    def test_a_commit_branch_receives_the_rows_and_leaves_the_main_branch_unchanged(self):
        # Unlike Java's catalogs, PyIceberg creates a branch only in a table that has a snapshot.
        other_engines.append(self.catalog.create(self.topic, NUMBERED), [])
        main = self.table().current_snapshot()
        self.write(numbered([1]))
        self.sink({"iceberg.tables.default-commit-branch": "audit"})
        self.catch_up()
        self.commit(numbered([2]))
        table = self.table()
        self.assertEqual(table.current_snapshot(), main)
        rows = table.scan(snapshot_id=table.refs()["audit"].snapshot_id).to_arrow().to_pylist()
        assert_same_rows(table, rows, numbered([1, 2]), "The branch")

    def test_a_new_table_has_the_configured_properties_and_a_setting_without_effect_causes_a_warning(self):
        self.write(numbered([1]))
        self.sink(table_properties({"owner": "ann"}), {"iceberg.control.topic": "control"}, NO_MAINTENANCE)
        self.catch_up()
        self.assertEqual(self.table().properties["owner"], "ann")
        self.wait(
            lambda: "iceberg.control.topic" in self.worker.warnings(self.topic) + self.worker.log(), "the warning"
        )

    def test_the_sink_continues_after_another_engine_has_added_a_column_and_changed_the_partitioning(self):
        self.write(numbered([1]))
        self.sink()
        self.catch_up()
        with self.table().update_schema() as update:
            update.add_column("foreign", types.LongType())
        with self.table().update_spec() as update:
            update.add_identity("note")
        other_engines.append(self.table(), foreign := [{"id": 2, "note": "other", "foreign": 7}])
        self.write(later := [{"id": 3, "note": "later", "foreign": 8, "own": True}])
        self.assert_rows([*numbered([1]), *foreign, *later])


class RecordTransforms(IcebergTestCase):
    def test_copy_value_and_kafka_metadata_add_columns(self):
        self.write(with_schema(struct(id=INT64), [{"id": 7}]))
        copy = transform(TRANSFORMS + "CopyValue", {"source.field": "id", "target.field": "copy"})
        self.sink(SCHEMAS, copy, {"transforms": "t,m", "transforms.m.type": TRANSFORMS + "KafkaMetadataTransform"})
        self.catch_up()
        (row,) = reader(DuckDB).rows(self.table())
        origin = [row[f"_kafka_metadata_{name}"] for name in ("topic", "partition", "offset")]
        self.assertEqual((row["copy"], origin), (7, [self.topic, 0, 0]))

    def test_json_to_map_stores_objects_of_any_shape_in_one_column(self):
        self.write([{"a": 1, "b": "text"}, {"c": True}])
        self.sink(
            {"value.converter": "StringConverter"}, transform(TRANSFORMS + "JsonToMapTransform", {"json.root": "true"})
        )
        self.assert_rows([{"payload": {"a": "1", "b": "text"}}, {"payload": {"c": "true"}}])

    def test_the_debezium_transform_appends_each_change_with_its_operation(self):
        columns = {"id": INT64}
        self.write([change_event(columns, "c", after={"id": 1}), change_event(columns, "d", before={"id": 1})])
        self.sink(SCHEMAS, JSON_KEYS, transform(TRANSFORMS + "DebeziumTransform", {}))
        self.catch_up()
        changes = [(row["_cdc"]["offset"], row["_cdc"]["op"], row["id"]) for row in reader(DuckDB).rows(self.table())]
        self.assertEqual(sorted(changes), [(0, "I", 1), (1, "D", 1)])


class BadInput(IcebergTestCase):
    def create_strict_table(self):
        columns = {"id": types.IntegerType(), "price": types.DecimalType(4, 2), "day": types.DateType()}
        fields = [types.NestedField(n, name, columns[name], required=name == "id") for n, name in enumerate(columns, 1)]
        self.catalog.create(self.topic, Schema(*fields))
        return {"iceberg.tables": f"default.{self.topic}"}

    def test_a_record_that_does_not_fit_is_a_dead_letter_and_is_never_rounded_or_truncated(self):
        bad = [{"id": 2**31}, {"id": 1.5}, {"id": "text"}, {"id": None}, {"id": {"nested": 1}}, [1], "7", "{"]
        bad += [{"id": 3, "price": 1.234}, {"id": 3, "price": 100}, {"id": 3, "day": "2023-02-30"}]
        self.write([{"id": 1, "price": 99.99}, *bad, {"id": 2}])
        self.sink(self.create_strict_table(), self.dead_letter_settings())
        self.assert_rows([{"id": 1, "price": decimal.Decimal("99.99")}, {"id": 2}])
        self.assertEqual(self.dead_letter_offsets(), set(range(1, len(bad) + 1)))

    def test_a_record_that_does_not_fit_stops_the_task_by_default_and_names_the_column(self):
        self.write([{"id": 1, "price": "expensive"}])
        self.sink(self.create_strict_table())
        self.assert_stops("price")
        self.assertIn(self.group_offsets().get((self.topic, 0)), (None, 0))

    def test_a_very_deeply_nested_record_is_a_dead_letter(self):
        self.write(['{"a":' * 5000 + "1" + "}" * 5000, {"id": 1}])
        self.sink(self.dead_letter_settings())
        self.assert_rows([{"id": 1}])
        self.assertEqual(self.dead_letter_offsets(), {0})

    def test_an_invalid_setting_is_rejected_with_its_name(self):
        for name, value in {
            "iceberg.catalog.type": "hive",
            PARTITION_BY: "fortnight(id)",
            "iceberg.control.commit.interval-ms": "-1",
        }.items():
            with self.subTest(name):
                self.assert_rejected(self.config({name: value}), name)

    def test_a_corrupt_manifest_list_is_reported_and_does_not_crash_the_worker(self):
        self.write(numbered([1]))
        self.sink()
        self.catch_up()
        self.stop_sink()
        before = self.table()
        (path,) = glob.glob(f"{local_path(before.location())}/metadata/snap-*.avro")
        with open(path, "r+b") as file:
            file.truncate(100)
        self.write(numbered([2]))
        self.resume_sink()
        eventually(lambda: path.rpartition("/")[2] in str(self.status()), self.status, 60)
        self.assertEqual(self.table().metadata_location, before.metadata_location)


class Converters(RegistryCase, IcebergTestCase):
    def assert_order_arrives(self, kind, converter, schema, order):
        schema_id = self.register(f"{self.topic}-value", kind, schema)
        self.write([self.python_write(kind, self.topic, schema_id, order)])
        self.sink(
            {
                "value.converter": f"io.confluent.connect.{converter}",
                "value.converter.schema.registry.url": REGISTRY_URL,
            }
        )
        self.assert_rows([order])

    def test_an_avro_record_becomes_a_row(self):
        self.assert_order_arrives("avro", "avro.AvroConverter", ORDER_SCHEMAS["avro"], ORDER)

    def test_a_protobuf_message_becomes_a_row(self):
        self.assert_order_arrives("protobuf", "protobuf.ProtobufConverter", ORDER_SCHEMAS["protobuf"], ORDER)

    def test_a_record_with_a_json_schema_becomes_a_row(self):
        # The field `counts` declares no properties, so it has no equivalent struct.
        order = {name: value for name, value in ORDER.items() if name != "counts"}
        schema = ORDER_SCHEMAS["json"] | {
            "properties": {name: ORDER_SCHEMAS["json"]["properties"][name] for name in order}
        }
        self.assert_order_arrives("json", "json.JsonSchemaConverter", schema, order)


class TieredStorage(IcebergTestCase):
    @classmethod
    def broker_settings(cls):
        return super().broker_settings() | tiering_settings(1) | {"remote.log.storage.url": f"file://{cls.directory}"}

    def test_a_new_table_starts_with_the_records_that_only_tiered_storage_has(self):
        self.create_topic(**TIERED_TOPIC)
        rows = numbered(range(40), note="x" * RECORD_SIZE)
        for row in rows:
            self.write([row])
        eventually(lambda: has_only_active_segment(self.cluster.nodes[1], self.topic), "the upload of a segment")
        self.sink()
        self.catch_up()
        self.assert_scan(rows)
