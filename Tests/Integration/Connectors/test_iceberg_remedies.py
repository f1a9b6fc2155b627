"""Tests that the remedy of each stop of the Iceberg sink works, and tests when the sink commits its batches."""

import time

from confluent_kafka.admin import NewPartitions

from support.connect.databases import eventually
from support.iceberg import faults, other_engines
from support.iceberg.sink_case import (
    INT64,
    INTERVAL,
    NUMBERED,
    SCHEMAS,
    UPSERTS,
    IcebergTestCase,
    change_event,
    keyed,
    numbered,
)

ONE_HOUR = {INTERVAL: "3600000"}


class StartedSink(IcebergTestCase):
    def start(self, records, *settings):
        self.write(records)
        self.sink(*settings)
        self.catch_up()

    def change_offsets(self, offset=None):
        """Sets the offset of partition 0 or resets all offsets, and returns the status and the message."""
        self.stop_sink()
        entry = {"partition": {"kafka_topic": self.topic, "kafka_partition": 0}, "offset": {"kafka_offset": offset}}
        method, body = ("DELETE", None) if offset is None else ("PATCH", {"offsets": [entry]})
        status, response = self.worker.request(method, f"/connectors/{self.topic}/offsets", body)
        return status, response["message"]


class Remedies(StartedSink):
    def position_property(self):
        return f"martlet.position.main.{self.topic}"

    def test_a_renamed_connector_continues_after_its_offsets_are_set(self):
        self.write(numbered(range(3)))
        self.create("earlier", self.config())
        self.worker.wait("earlier", lambda: self.worker.offset("earlier").get("kafka_offset") == 3, "the commit")
        self.worker.delete("earlier")
        self.write(numbered([3]))
        self.sink()
        self.assert_stops("connector earlier")
        self.move_to(3)
        self.assert_rows(numbered(range(4)))

    def test_a_dropped_table_is_filled_again_after_a_reset(self):
        self.start(numbered(range(3)))
        self.catalog.sql.drop_table(self.catalog.identifier(self.topic))
        self.write(numbered([3]))
        self.assert_stops("dropped")
        status, message = self.change_offsets(3)
        self.assertEqual(status, 400)
        self.assertIn("does not exist yet", message)
        self.set_offsets(self.topic)
        self.assert_rows(numbered(range(4)))

    def test_a_reset_finds_the_tables_of_a_topic_pattern_and_duplicates_their_rows(self):
        self.start(numbered(range(2)), {"topics": "", "topics.regex": f"{self.topic}|none"})
        self.set_offsets(self.topic)
        self.assert_rows(numbered([0, 0, 1, 1]))

    def test_a_rolled_back_table_of_dynamic_routing_continues_after_it_was_named_for_the_request(self):
        names = [f"{self.topic}_{letter}" for letter in "ab"]
        rows = [{"id": number, "target": f"default.{names[number % 2]}"} for number in range(5)]
        routing = {
            "iceberg.tables.dynamic-enabled": "true",
            "iceberg.tables.route-field": "target",
            "iceberg.tables.auto-create-enabled": "true",
        }
        self.start(rows[:2], routing)
        snapshot = self.table(names[0]).current_snapshot()
        self.commit(rows[2:4])
        other_engines.roll_back(self.table(names[0]), snapshot.snapshot_id)
        self.write(rows[4:])
        self.assert_stops("rolled back", "name only this table")
        offset = int(snapshot.summary["martlet.next-offsets"].removeprefix(f"{self.topic}-0="))
        for request in offset, None:
            status, message = self.change_offsets(request)
            self.assertEqual(status, 400)
            self.assertIn("name the tables in iceberg.tables", message)
        self.sink({"iceberg.tables": f"default.{names[0]}"})
        self.assertEqual(self.change_offsets(offset)[0], 200)
        self.sink(routing)
        self.resume_sink()
        for remainder, name in enumerate(names):
            self.assert_rows(rows[remainder::2], name)

    def test_a_malformed_position_is_replaced_after_its_property_was_removed(self):
        self.start(numbered(range(2)))
        self.table().transaction().set_properties({self.position_property(): "{"}).commit_transaction()
        self.write(numbered([2]))
        self.assert_stops("not a valid position")
        self.table().transaction().remove_properties(self.position_property()).commit_transaction()
        self.move_to(2)
        self.assert_rows(numbered(range(3)))

    def test_a_table_whose_older_metadata_was_registered_continues_after_the_offsets_are_set(self):
        self.start(numbered(range(2)))
        older = self.table().metadata_location
        self.commit(numbered([2]))
        self.catalog.sql.drop_table(identifier := self.catalog.identifier(self.topic))
        self.catalog.sql.register_table(identifier, older)
        self.write(numbered([3]))
        self.assert_stops("older position")
        self.move_to(2)
        self.assert_rows(numbered(range(4)))

    def test_a_new_key_is_accepted_after_the_offsets_are_set_to_their_current_values(self):
        self.start(keyed(numbered(range(2))), UPSERTS)
        self.stop_sink()
        self.sink(UPSERTS, {"iceberg.tables.default-id-columns": "note"})
        self.write([update := {"id": 7, "note": "row 1"}])
        self.resume_sink()
        self.assert_stops("key now has")
        self.move_to(2)
        self.assert_rows([*numbered([0]), update])

    def test_upserts_start_after_the_table_was_upgraded_to_version_2(self):
        self.catalog.create(self.topic, NUMBERED, properties={"format-version": "1"})
        self.write(keyed(numbered([1])))
        self.sink(UPSERTS)
        self.assert_stops("format version 1")
        self.table().transaction().upgrade_table_version(2).commit_transaction()
        self.worker.request("POST", f"/connectors/{self.topic}/tasks/0/restart")
        eventually(lambda: not self.worker.failure(self.topic), "the restart")
        self.assert_rows(numbered([1]))

    def test_the_sink_continues_behind_a_truncate_event_that_another_engine_has_applied(self):
        columns = {"id": INT64}
        self.create_topic(partitions=2)
        self.start([change_event(columns, "c", after={"id": 1})], UPSERTS, SCHEMAS)
        self.write([change_event(columns, "t"), change_event(columns, "c", after={"id": 2})])
        self.assert_stops(f"set the offset of {self.topic}-0 to 2")
        self.table().delete()
        self.move_to(2)
        self.assert_rows([{"id": 2}])

    def test_added_partitions_cause_a_warning_about_upserts_until_the_offsets_are_set(self):
        self.start(keyed(numbered([0])), UPSERTS, {"tasks.max": "2"})
        self.assertEqual(len(self.status()["tasks"]), 1)
        self.wait(lambda: "upserts run in one task" in self.worker.warnings(self.topic), "the warning about tasks")
        self.stop_sink()
        self.admin.create_partitions([NewPartitions(self.topic, 2)])[self.topic].result(30)
        self.resume_sink()
        self.commit(keyed(numbered([1])))
        self.wait(lambda: "wrong order" in self.worker.warnings(self.topic), "the warning")
        self.move_to(2)
        self.commit(keyed(numbered([2])))
        self.assertNotIn("wrong order", self.worker.warnings(self.topic))


class CommitTimes(StartedSink):
    def wait_for_open_batch(self):
        def has_rows():
            tasks = self.status()["tasks"]
            return any(table["uncommitted_rows"] for task in tasks for table in task.get("sink_tables", []))

        self.wait(has_rows, "an open batch")

    def test_without_an_interval_only_the_first_batch_of_a_table_is_committed_early(self):
        self.write(numbered([0]))
        self.create(self.topic, {name: value for name, value in self.config().items() if name != INTERVAL})
        self.catch_up()
        self.write(numbered([1]))
        self.wait_for_open_batch()
        time.sleep(4)
        self.assert_scan(numbered([0]))

    def test_a_stop_commits_the_open_batch_and_the_offsets_of_the_group(self):
        self.write(numbered(range(3)))
        self.sink(ONE_HOUR)
        self.wait_for_open_batch()
        self.stop_sink()
        self.catch_up()
        self.assert_scan(numbered(range(3)))

    def test_a_stop_does_not_wait_for_a_catalog_that_does_not_respond(self):
        self.write(numbered(range(3)))
        self.sink(ONE_HOUR)
        self.wait_for_open_batch()
        self.addCleanup((hold := faults.Hold()).released.set)
        self.faults.inject(hold)
        self.stop_sink()
        self.wait(lambda: "The time limit has passed" in self.worker.log(), "the end of the final commit")
        self.assertIn(self.group_offsets().get((self.topic, 0)), (None, 0))

    def test_a_rebalance_commits_the_open_batch(self):
        self.create_topic(partitions=2)
        self.write(numbered(range(3)))
        self.sink(ONE_HOUR)
        self.wait_for_open_batch()
        self.start_worker().create(self.topic, self.settings)
        eventually(lambda: self.table().current_snapshot(), "the commit")
        self.assert_scan(numbered(range(3)))
