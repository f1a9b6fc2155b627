"""Tests the Iceberg sink after a restart between related records, and while its tables are idle."""

import pathlib
import shutil

from support.iceberg.readers import local_path
from support.iceberg.sink_case import (
    INT64,
    NO_MAINTENANCE,
    SCHEMAS,
    STRING,
    UPSERTS,
    IcebergTestCase,
    change_event,
    numbered,
    tombstones,
)
from support.iceberg.table_check import data_files

COLUMNS = {"id": INT64, "note": STRING}
UNCHANGED_TOPIC = {
    "transforms": "route",
    "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
    "transforms.route.regex": "(.*)",
    "transforms.route.replacement": "$1",
}


class TombstoneAfterRestart(IcebergTestCase):
    def assert_continues_after_a_delete_event(self, settings, table=None):
        rows = numbered(range(3))
        self.write([change_event(COLUMNS, "c", after=row) for row in rows[:2]])
        self.sink(UPSERTS, SCHEMAS, settings)
        self.commit([change_event(COLUMNS, "d", before=rows[0])])
        self.stop_sink()
        self.write([*tombstones([0]), change_event(COLUMNS, "c", after=rows[2])])
        self.resume_sink()
        self.assert_rows(rows[1:], table)

    def test_the_tombstone_of_a_delete_event_needs_no_id_column(self):
        self.assert_continues_after_a_delete_event({"iceberg.tables.default-id-columns": "note"})

    def test_the_tombstone_of_a_delete_event_needs_no_route_field(self):
        routing = {
            "iceberg.tables.dynamic-enabled": "true",
            "iceberg.tables.route-field": "source.table",
            "iceberg.tables.auto-create-enabled": "true",
        }
        self.assert_continues_after_a_delete_event(routing, "items")

    def test_a_tombstone_without_a_delete_event_and_without_the_id_column_stops_the_task(self):
        self.write([change_event(COLUMNS, "c", after=row) for row in numbered(range(3))])
        self.sink(UPSERTS, SCHEMAS, {"iceberg.tables.default-id-columns": "note"})
        self.catch_up()
        self.stop_sink()
        self.write(tombstones([0]))
        self.resume_sink()
        self.assert_stops("offset 3 ", "RecordIsTombstone")
        self.assertEqual(self.group_offsets(), {(self.topic, 0): 3})

    def test_a_key_that_is_not_the_id_column_deletes_no_row_until_the_offsets_are_set(self):
        rows = numbered([1, 2])
        self.write([("2", rows[0]), ("7", rows[1])])
        self.sink({"iceberg.tables.upsert-mode-enabled": "true", "iceberg.tables.default-id-columns": "id"})
        self.catch_up()
        self.stop_sink()
        self.write([("2", None)])
        self.resume_sink()
        self.assert_stops("not values of that column", "set its offsets")
        self.assert_scan(rows)
        self.move_to(2)
        self.assert_rows(rows[:1])


class StartAtTheOffsetOfTheGroup(IcebergTestCase):
    def setUp(self):
        super().setUp()
        self.write(numbered(range(2)))
        self.sink(UNCHANGED_TOPIC)
        self.catch_up()

    def resume_with_a_record(self):
        self.write(numbered([9]))
        self.resume_sink()
        self.catch_up()

    def test_a_plain_restart_causes_no_warning(self):
        self.stop_sink()
        self.resume_with_a_record()
        self.assertNotIn("may lack", self.worker.warnings(self.topic))

    def test_a_table_that_was_dropped_during_a_stop_causes_a_warning(self):
        self.stop_sink()
        self.catalog.sql.drop_table(self.catalog.identifier(self.topic))
        self.resume_with_a_record()
        self.assertIn(f"default.{self.topic} (offsets 0 to 1 of {self.topic}-0)", self.worker.warnings(self.topic))

    def test_a_table_that_is_behind_the_group_causes_a_warning(self):
        older = self.table().metadata_location
        self.commit(numbered([2]))
        self.stop_sink()
        self.catalog.sql.drop_table(identifier := self.catalog.identifier(self.topic))
        self.catalog.sql.register_table(identifier, older)
        self.resume_with_a_record()
        self.assertIn(f"default.{self.topic} (offsets 2 to 2 of {self.topic}-0)", self.worker.warnings(self.topic))

    def test_a_dropped_table_with_dots_in_the_path_catalog_is_filled_again_without_the_transforms(self):
        self.use(self.path)
        self.topic, self.ends = f"shop.public.{self.topic}", {}
        self.write(numbered(range(2)))
        self.sink(UNCHANGED_TOPIC)
        self.catch_up()
        self.stop_sink()
        shutil.rmtree(local_path(self.table().location()))
        self.resume_with_a_record()
        self.stop_sink()
        _, response = self.worker.request("DELETE", f"/connectors/{self.topic}/offsets")
        self.assertIn("remove the transforms", response["message"])
        self.sink()
        self.assertEqual(self.worker.request("DELETE", f"/connectors/{self.topic}/offsets")[0], 200)
        self.sink(UNCHANGED_TOPIC)
        self.resume_sink()
        self.assert_rows(numbered([0, 1, 9, 9]))


class IdleTables(IcebergTestCase):
    def test_an_idle_table_that_was_dropped_causes_a_warning_and_only_its_next_record_stops_the_task(self):
        self.write(numbered([0]))
        self.sink()
        self.catch_up()
        self.catalog.sql.drop_table(self.catalog.identifier(self.topic))
        self.wait(lambda: "was dropped" in self.worker.warnings(self.topic), "the warning")
        self.write(numbered([1]))
        self.assert_stops("dropped")

    def test_an_idle_table_is_compacted_and_its_stale_hint_is_repaired(self):
        self.use(self.path)
        self.create_topic()
        self.sink(NO_MAINTENANCE)
        for number in range(8):
            self.commit(numbered([number]))
        self.stop_sink()
        self.sink()
        self.resume_sink()
        self.wait(lambda: any(task.get("sink_tables") for task in self.status()["tasks"]), "the start")
        hint = pathlib.Path(local_path(self.table().location())) / "metadata" / "version-hint.text"
        hint.write_text("2")
        self.wait(lambda: hint.read_text() != "2", "the repair of the hint")
        self.wait(lambda: len(data_files(self.table())) < 8, "the compaction")
        self.assert_rows(numbered(range(8)))

    def test_a_task_that_stops_repairs_a_stale_hint(self):
        self.use(self.path)
        self.create_topic()
        self.sink(NO_MAINTENANCE)
        for number in range(3):
            self.commit(numbered([number]))
        hint = pathlib.Path(local_path(self.table().location())) / "metadata" / "version-hint.text"
        hint.write_text("2")
        self.stop_sink()
        # The status omits a task as soon as the task begins to stop.
        self.wait(lambda: hint.read_text() != "2", "the repair of the hint")
        self.assert_rows(numbered(range(3)))
