"""Tests the Iceberg sink's upserts, with position delete files and with deletion vectors."""

import datetime

from support.connect.connect_generator import EPOCH, LOGICAL, struct
from support.iceberg import faults, other_engines
from support.iceberg.sink_case import (
    INT32,
    INT64,
    NO_MAINTENANCE,
    NUMBERED,
    PARTITION_BY,
    PLACEHOLDER,
    SCHEMAS,
    STRING,
    UPSERTS,
    IcebergTestCase,
    change_event,
    format_version,
    keyed,
    numbered,
    optional,
    tombstones,
    with_schema,
)
from support.iceberg.table_check import delete_files

COLUMNS = {"id": INT64, "note": optional(STRING), "document": optional(STRING)}


def event(operation, number, note=None, document=None):
    if operation == "d":
        return change_event(COLUMNS, operation, before={"id": number})
    return change_event(COLUMNS, operation, after={"id": number, "note": note, "document": document})


class Upserts:
    """The tests for both format versions. A subclass sets `VERSION` and `DELETE_FORMAT`."""

    def start(self, records, *settings):
        self.write(records)
        self.sink(UPSERTS, format_version(self.VERSION), NO_MAINTENANCE, *settings)
        self.catch_up()

    def test_updates_and_tombstones_leave_one_delete_file_for_a_data_file_in_overwrite_snapshots(self):
        self.start(keyed(numbered(range(6))))
        self.commit(keyed(numbered([1], "new")))
        self.commit(tombstones([2, 99]))
        table = self.assert_rows([*numbered([0, 3, 4, 5]), *numbered([1], "new")])
        self.assertEqual(table.format_version, self.VERSION)
        self.assertEqual([each.summary.operation.value for each in table.snapshots()[-2:]], ["overwrite"] * 2)
        files = [(file.file_format.name, file.record_count) for file in delete_files(table)]
        self.assertEqual(files, [(self.DELETE_FORMAT, 2)])

    def test_only_the_last_change_of_a_key_remains_if_a_failed_commit_is_followed_by_more_changes(self):
        """apache/iceberg 11008."""
        self.start(keyed(numbered(range(3))))
        self.faults.inject(faults.reject)
        self.faults.inject(faults.lose_response)
        self.write([*keyed(numbered([0, 1, 5], "first")), *tombstones([0, 1]), *keyed(numbered([1, 5], "second"))])
        self.write(keyed(numbered([5], "third")))
        self.assert_rows([*numbered([2]), *numbered([1], "second"), *numbered([5], "third")])

    def test_an_update_moves_a_row_to_another_partition_and_a_delete_needs_only_the_key(self):
        """memiiso/debezium-server-iceberg 248 and databricks/iceberg-kafka-connect 318."""
        columns = {"id": INT64, "created_at": optional({"type": "int64", "name": LOGICAL + "Timestamp", "version": 1})}

        def on_day(operation, number, day):
            return change_event(columns, operation, after={"id": number, "created_at": day * 86_400_000})

        self.start(
            [on_day("c", number, number // 2) for number in range(4)], SCHEMAS, {PARTITION_BY: "day(created_at)"}
        )
        self.write([on_day("u", 0, 9), change_event(columns, "d", before={"id": 2}), *tombstones([2])])
        days = {0: 9, 1: 0, 3: 1}
        self.assert_rows(
            [{"id": number, "created_at": EPOCH + datetime.timedelta(day)} for number, day in days.items()]
        )

    def test_an_unchanged_toast_value_comes_from_the_replaced_row_or_from_the_batch(self):
        """memiiso/debezium-server-iceberg 196."""
        self.start([event("c", 1, "old", "stored"), event("c", 2, "old", "stored")], SCHEMAS)
        self.write(
            [event("u", 1, "new", PLACEHOLDER), event("u", 2, "old", "changed"), event("u", 2, "new", PLACEHOLDER)]
        )
        self.assert_rows(
            [{"id": 1, "note": "new", "document": "stored"}, {"id": 2, "note": "new", "document": "changed"}]
        )

    def test_a_truncate_event_removes_the_earlier_rows_and_a_second_snapshot_adds_no_duplicate(self):
        self.start([event("r", number, "old") for number in range(3)], SCHEMAS)
        self.commit([event("u", 0, "new"), change_event(COLUMNS, "t"), event("c", 1, "new"), event("c", 2, "new")])
        self.write([event("r", 1, "again")])
        self.assert_rows([{"id": 1, "note": "again"}, {"id": 2, "note": "new"}])


class PositionDeletes(Upserts, IcebergTestCase):
    VERSION, DELETE_FORMAT = 2, "PARQUET"

    def test_a_placeholder_without_a_source_and_a_record_without_a_key_are_dead_letters(self):
        self.start([event("c", 1, "old", "stored")], SCHEMAS, self.dead_letter_settings())
        without_key = (None, None)
        self.write([event("u", 2, "new", PLACEHOLDER), event("d", 1), event("u", 1, "new", PLACEHOLDER), without_key])
        self.write([event("c", 4)])
        self.assert_rows([{"id": 4}])
        self.assertEqual(self.dead_letter_offsets(), {1, 3, 4})

    def test_named_id_columns_replace_the_key_of_the_record(self):
        rows = [{"region": region, "number": 1, "note": "old"} for region in ("north", "south")]
        self.start(rows, {"iceberg.tables.default-id-columns": "region,number"})
        self.write([update := rows[0] | {"note": "new"}])
        self.assert_rows([update, rows[1]])

    def test_keys_that_differ_only_in_their_unicode_normalization_are_different_rows(self):
        composed, decomposed = "\u00e9", "e\u0301"
        self.start(keyed([{"id": composed, "note": "old"}, kept := {"id": decomposed, "note": "old"}]))
        self.write(keyed([update := {"id": composed, "note": "new"}]))
        self.assert_rows([update, kept])

    def test_a_key_still_matches_its_row_after_its_column_was_widened(self):
        def records(kind, rows):
            return [({"id": each["payload"]["id"]}, each) for each in with_schema(struct(id=kind, note=STRING), rows)]

        self.start(records(INT32, numbered([-1, 2])), SCHEMAS)
        self.write(records(INT64, later := numbered([-1, 2**40], "new")))
        self.assert_rows([*numbered([2]), *later])

    def test_an_update_replaces_all_rows_with_its_key_in_the_files_of_another_engine(self):
        self.start(keyed(numbered([0])))
        other_engines.append(self.table(), numbered([0, 1, 1, 2], "foreign"))
        self.write(keyed(numbered([0, 1], "new")))
        self.assert_rows([*numbered([0, 1], "new"), *numbered([2], "foreign")])

    def test_a_retry_takes_its_deletes_and_toast_values_from_the_files_that_have_won_the_conflict(self):
        def replace_rows():
            table = self.table()
            table.overwrite(other_engines.arrow_rows(table, [{"id": 2}, {"id": 1, "document": "foreign"}]))

        self.start([event("c", 1, "old", "stored"), event("c", 2)], SCHEMAS)
        self.faults.inject(faults.after(replace_rows))
        self.write([event("u", 1, "new", PLACEHOLDER)])
        self.assert_rows([{"id": 1, "note": "new", "document": "foreign"}, {"id": 2}])

    def test_a_truncate_event_stops_the_task_if_several_partitions_feed_the_table(self):
        self.create_topic(partitions=2)
        self.write([event("c", 1)], partition=1)
        self.start([event("c", 2)], SCHEMAS)
        self.write([change_event(COLUMNS, "t")])
        self.assert_stops("truncate", "partition")
        self.assert_scan([{"id": 1}, {"id": 2}])

    def test_upserts_into_a_table_of_version_1_stop_the_task_and_do_not_upgrade_the_table(self):
        self.catalog.create(self.topic, NUMBERED, properties={"format-version": "1"})
        self.write(keyed(numbered([1])))
        self.sink(UPSERTS)
        self.assert_stops("version")
        self.assertEqual((self.table().format_version, self.table().snapshots()), (1, []))


class DeletionVectors(Upserts, IcebergTestCase):
    VERSION, DELETE_FORMAT = 3, "PUFFIN"
