"""Compares the PostgreSQL connector's events with those recorded from Debezium for the same database."""

import json

from support.connect import debezium_cases
from support.connect.databases import PostgreSQL
from support.connect.standalone_worker import WorkerTestCase


class RecordedEvents(WorkerTestCase):
    def test_postgres_change_events_equal_the_events_recorded_from_debezium(self):
        postgres = self.start_database(PostgreSQL, DateStyle="German", IntervalStyle="iso_8601", bytea_output="escape")
        with open(debezium_cases.RECORDED) as file:
            recorded = json.load(file)
        self.assertEqual(list(recorded), list(debezium_cases.CASES))
        for name, expected in recorded.items():
            with self.subTest(name):
                actual = debezium_cases.capture(name, self.worker, postgres, self.reader)
                differences = debezium_cases.unexpected_differences(expected, actual)
                self.assertEqual(len(differences), 0, "\n" + "\n".join(differences[:40]))
