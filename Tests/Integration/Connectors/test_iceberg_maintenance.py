"""Tests the Iceberg sink's maintenance, and the sink beside other engines that maintain its tables."""

import json
import os
import pathlib

import fastavro

from support.iceberg import faults, other_engines
from support.iceberg.readers import DuckDB, local_path, reader
from support.iceberg.sink_case import (
    EAGER_MAINTENANCE,
    NO_MAINTENANCE,
    NUMBERED,
    UPSERTS,
    IcebergTestCase,
    format_version,
    keyed,
    numbered,
    table_properties,
    tombstones,
)
from support.iceberg.table_check import assert_same_rows, data_files, delete_files, live_files
from support.storage.object_store import Endpoint

COMMITS, FEW_COMMITS = 30, 8


class MaintenanceTestCase(IcebergTestCase):
    def append_in_commits(self, ids):
        for number in ids:
            self.commit(numbered([number]))

    def assert_final_rows(self, rows):
        """Stops the sink first, because its expiry would delete the files that the readers are checking."""
        self.catch_up()
        self.stop_sink()
        return self.assert_rows(rows)


class OwnMaintenance(MaintenanceTestCase):
    def setUp(self):
        super().setUp()
        self.create_topic()

    def test_many_appends_leave_few_files_manifests_and_snapshots_and_no_foreign_file_is_deleted(self):
        self.use(self.path)
        self.sink(EAGER_MAINTENANCE)
        self.append_in_commits([0])
        directory = pathlib.Path(local_path(self.table().location()))
        (orphan := directory / "data" / "orphan.bin").write_bytes(b"not the sink's")
        self.append_in_commits(range(1, COMMITS))
        table = self.assert_final_rows(numbered(range(COMMITS)))
        self.assertLess(len(data_files(table)), COMMITS * 2 / 3)
        self.assertLess(len(table.current_snapshot().manifests(table.io)), COMMITS / 3)
        self.assertLess(len(table.snapshots()), COMMITS / 3)
        self.assertLess(len(list(directory.glob("metadata/snap-*"))), COMMITS / 3)
        self.assertTrue(orphan.exists())
        versions = sorted(int(path.name.split(".")[0][1:]) for path in directory.glob("metadata/v*.metadata.json"))
        self.assertEqual(versions, list(range(1, len(versions) + 1)), "The name of a version must never be freed.")

    def assert_upserts_keep_the_files_bounded(self, version):
        rows = {row["id"]: row for row in numbered(range(2 * COMMITS))}
        self.sink(UPSERTS, EAGER_MAINTENANCE, format_version(version))
        self.commit(keyed(rows.values()))
        for number in range(COMMITS):
            (rows[number],) = numbered([number], "new")
            del rows[COMMITS + number]
            self.commit([*keyed([rows[number]]), *tombstones([COMMITS + number])])
        self.assertLess(len(live_files(self.assert_final_rows(list(rows.values())))), COMMITS * 2 / 3)

    def test_compaction_keeps_the_files_of_upserts_bounded_in_version_2(self):
        """apache/iceberg 6330."""
        self.assert_upserts_keep_the_files_bounded(2)

    def test_compaction_keeps_the_files_of_upserts_bounded_in_version_3(self):
        self.assert_upserts_keep_the_files_bounded(3)

    def test_expiry_keeps_a_tagged_snapshot_and_the_files_of_other_engines(self):
        self.sink(EAGER_MAINTENANCE)
        self.append_in_commits([0])
        self.stop_sink()
        other_engines.tag(self.table(), "kept")
        other_engines.append(self.table(), numbered([100]))
        foreign = self.table().current_snapshot()
        self.resume_sink()
        self.append_in_commits(range(1, FEW_COMMITS))
        self.wait(lambda: not self.table().snapshot_by_id(foreign.snapshot_id), "the expiry")
        table = self.assert_final_rows(numbered([*range(FEW_COMMITS), 100]))
        tagged = reader(DuckDB).rows_of_snapshot(table, table.refs()["kept"].snapshot_id)
        assert_same_rows(table, tagged, numbered([0]), "The tagged snapshot")
        self.assertTrue(os.path.exists(local_path(foreign.manifest_list)))

    def test_a_maximum_age_that_is_set_later_expires_the_snapshots_and_deletes_exactly_the_unreached_files(self):
        self.sink(UPSERTS)
        self.commit(keyed(numbered(range(2 * COMMITS))))
        for number in range(FEW_COMMITS):
            self.commit(keyed(numbered([number], "new")))
        self.stop_sink()
        before = self.table()
        self.assertGreater(len(before.snapshots()), FEW_COMMITS)
        before.transaction().set_properties({"history.expire.max-snapshot-age-ms": "0"}).commit_transaction()
        self.resume_sink()
        self.commit(tombstones(range(FEW_COMMITS, 2 * COMMITS)))
        table = self.assert_final_rows(numbered(range(FEW_COMMITS), "new"))
        self.assertEqual(len(table.snapshots()), 1)
        head, directory = table.current_snapshot(), pathlib.Path(local_path(table.location()))
        reached = [head.manifest_list, *(manifest.manifest_path for manifest in head.manifests(table.io))]
        reached += [file.file_path for file in live_files(table)]
        stored = [str(path) for path in directory.rglob("*") if path.suffix in (".avro", ".parquet")]
        self.assertCountEqual(stored, map(local_path, reached))

    def assert_deletes_no_file(self):
        """Commits several times, and checks that every file of the first snapshot still exists."""
        self.append_in_commits([0])
        first = self.table()
        self.append_in_commits(range(1, FEW_COMMITS))
        table = self.assert_final_rows(numbered(range(FEW_COMMITS)))
        assert_same_rows(first, reader(DuckDB).rows(first), numbered([0]), "The first snapshot")
        return [snapshot.summary.operation.value for snapshot in table.snapshots()]

    def test_one_setting_turns_maintenance_off(self):
        self.sink(EAGER_MAINTENANCE, NO_MAINTENANCE)
        self.assertEqual(self.assert_deletes_no_file(), ["append"] * FEW_COMMITS)

    def test_the_sink_does_not_maintain_a_table_that_it_has_not_created(self):
        self.catalog.create(self.topic, NUMBERED, properties={"history.expire.max-snapshot-age-ms": "1"})
        self.sink()
        self.assertEqual(self.assert_deletes_no_file(), ["append"] * FEW_COMMITS)

    def test_the_sink_deletes_no_file_if_garbage_collection_is_disabled(self):
        self.sink(EAGER_MAINTENANCE, table_properties({"gc.enabled": "false"}))
        self.assert_deletes_no_file()

    def test_the_sink_deletes_no_file_if_the_catalog_claims_an_expiry_that_it_has_not_applied(self):
        def drop_expiry(request, forward):
            if b"remove-snapshots" in request.body:
                body = json.loads(request.body)
                updates = [update for update in body["updates"] if update["action"] != "remove-snapshots"]
                request.body = json.dumps(body | {"updates": updates}).encode()
                dropped.append(request)
            return forward(request)

        self.faults.always, dropped = drop_expiry, []
        self.sink(EAGER_MAINTENANCE)
        self.assert_deletes_no_file()
        self.assertTrue(dropped)


class BesidePyIceberg(MaintenanceTestCase):
    def test_the_sink_resumes_at_its_position_after_another_engine_has_expired_all_its_snapshots(self):
        """apache/iceberg 5846. PyIceberg also removes the parent ID from the child of an expired snapshot."""
        self.write(numbered(range(3)))
        self.sink()
        self.catch_up()
        self.stop_sink()
        other_engines.rewrite(self.table())
        other_engines.expire_old_snapshots(self.table())
        self.write(numbered([3]))
        self.resume_sink()
        self.assert_rows(numbered(range(4)))

    def test_rows_that_another_engine_has_deleted_stay_deleted(self):
        self.write(numbered(range(3)))
        self.sink()
        self.catch_up()
        self.table().delete("id = 1")
        self.write(numbered([3]))
        self.assert_rows(numbered([0, 2, 3]))

    def test_upserts_stop_without_a_commit_if_another_engine_has_written_equality_deletes(self):
        self.write(keyed(numbered(range(3))))
        self.sink(UPSERTS)
        self.catch_up()
        other_engines.delete_by_equality(self.table(), {"id": 1})
        head = self.table().current_snapshot()
        self.write(keyed(numbered([2], "new")))
        self.assert_stops("has equality deletes")
        self.assertEqual(self.table().current_snapshot(), head)
        self.assert_scan(numbered([0, 2]))

    def test_appends_continue_without_compaction_if_another_engine_has_written_equality_deletes(self):
        """The delete would not apply to a rewritten file, so a compaction would restore the row."""
        self.create_topic()
        self.sink()
        self.commit(numbered([0, 1]))
        other_engines.delete_by_equality(self.table(), {"id": 1})
        self.append_in_commits(range(2, FEW_COMMITS))
        self.stop_sink()
        self.assertNotIn("replace", [snapshot.summary.operation.value for snapshot in self.table().snapshots()])
        self.assert_scan(numbered([0, *range(2, FEW_COMMITS)]))

    def test_the_sink_reads_a_manifest_list_by_field_ids_and_not_by_field_names(self):
        """redpanda-data/redpanda 24602."""
        self.write(numbered([0]))
        self.sink()
        self.catch_up()
        self.stop_sink()
        path = local_path(self.table().current_snapshot().manifest_list)
        with open(path, "rb") as file:
            source = fastavro.reader(file)
            schema, entries = json.loads(source.metadata["avro.schema"]), list(source)

        def old_name(name):
            return name.replace("_files_count", "_data_files_count")

        schema["fields"] = [field | {"name": old_name(field["name"])} for field in schema["fields"]]
        header = {name: value for name, value in source.metadata.items() if not name.startswith("avro.")}
        with open(path, "wb") as file:
            renamed = [{old_name(name): value for name, value in entry.items()} for entry in entries]
            fastavro.writer(file, schema, renamed, "deflate", metadata=header)
        self.write(numbered([1]))
        self.resume_sink()
        self.assert_rows(numbered([0, 1]))


@other_engines.needs_spark
class BesideSpark(MaintenanceTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        endpoint = Endpoint(cls.rest.respond)
        cls.addClassCleanup(endpoint.stop)
        cls.spark = other_engines.Spark(cls.directory, endpoint.url)
        cls.addClassCleanup(cls.spark.stop)

    def start(self, *settings):
        self.write(keyed(numbered(range(6))))
        self.sink(UPSERTS, NO_MAINTENANCE, *settings)
        self.catch_up()

    def assert_rows(self, rows):
        table = super().assert_rows(rows)
        assert_same_rows(table, self.spark.rows(table), rows, "Spark's full scan")

    def test_upserts_continue_after_each_maintenance_procedure(self):
        self.start()
        for number, procedure in enumerate(["rewrite_manifests", "rewrite_data_files", "expire_snapshots"]):
            self.commit(keyed(numbered([number], "new")))
            getattr(self.spark, procedure)(self.topic)
        self.write(tombstones([0, 5]))
        self.assert_rows([*numbered([1, 2], "new"), *numbered([3, 4])])

    def test_no_old_row_returns_if_a_compaction_wins_against_a_commit(self):
        """apache/iceberg 6330."""
        self.start()
        # Spark must have started, so that the commit does not time out while it waits for the compaction.
        self.spark.sql("SELECT 1")
        self.faults.inject(faults.after(lambda: self.spark.rewrite_data_files(self.topic)))
        self.write([*keyed(numbered([0], "new")), *tombstones([1])])
        self.assert_rows([*numbered([0], "new"), *numbered(range(2, 6))])
        self.assertIn("replace", [snapshot.summary.operation.value for snapshot in self.table().snapshots()])

    def test_a_delete_file_for_several_data_files_keeps_its_effect_after_an_upsert(self):
        self.start(table_properties({"write.delete.mode": "merge-on-read", "write.delete.granularity": "partition"}))
        self.commit(keyed(numbered([6, 7])))
        # Spark cannot write position deletes to a table that has identifier fields (apache/iceberg 11709).
        self.spark.sql(f"ALTER TABLE lake.default.{self.topic} DROP IDENTIFIER FIELDS id")
        self.spark.sql(f"DELETE FROM lake.default.{self.topic} WHERE id IN (0, 6)")
        self.assertEqual([file.record_count for file in delete_files(self.table())], [2])
        self.write(tombstones([1]))
        self.assert_rows(numbered([2, 3, 4, 5, 7]))

    def test_spark_reads_deletion_vectors(self):
        self.start(format_version(3))
        self.commit(tombstones([0]))
        self.write(keyed(numbered([1], "new")))
        self.assert_rows([*numbered([1], "new"), *numbered(range(2, 6))])
