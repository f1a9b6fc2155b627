"""Tests the Datagen source in a standalone worker."""

import json
import os

from support.connect.databases import eventually
from support.connect.sink_test_case import PLAIN_JSON, SinkTestCase, dotted


class DatagenSource(SinkTestCase):
    def config(self, topic, **settings):
        return {
            "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
            "kafka.topic": topic,
            **PLAIN_JSON,
            **dotted(settings),
        }

    def generate(self, name, count, **settings):
        """Runs the connector until it has stored the offset of its last record, and returns all records."""
        self.create(name, self.config(name, iterations=count, **settings))
        self.worker.wait(name, lambda: self.worker.offset(name).get("current.iteration") == count, "the last record")
        return self.reader.read(name)

    def test_a_restarted_datagen_task_continues_its_seeded_record_sequence_where_it_stopped(self):
        settings = {"quickstart": "ORDERS", "random_seed": 5}
        whole = self.generate("whole", 6, max_interval=0, **settings)
        self.generate("resumed", 3, max_interval=5, **settings)
        resumed = self.generate("resumed", 6, max_interval=5, **settings)
        self.assertEqual([record.value() for record in resumed], [record.value() for record in whole])
        self.assertEqual([record.key() for record in whole], [str(number).encode() for number in range(6)])
        self.assertEqual(
            list(json.loads(whole[0].value())), ["ordertime", "orderid", "itemid", "orderunits", "address"]
        )
        self.assertEqual(
            dict(resumed[3].headers()), {"task.generation": b"1", "task.id": b"0", "current.iteration": b"3"}
        )

        def task():
            return self.worker.request("GET", "/connectors/whole/status")[1]["tasks"][0]

        eventually(lambda: task().get("progress"), "the report of the completion")
        self.assertEqual((task()["state"], task()["progress"]["completed"]), ("RUNNING", 6))

    def test_datagen_reads_a_schema_file_only_if_the_file_is_in_an_allowed_directory(self):
        field = {"name": "n", "type": {"type": "int", "arg.properties": {"iteration": {"start": 7}}}}
        os.makedirs(f"{self.directory}/files", exist_ok=True)
        allowed, forbidden = f"{self.directory}/files/a.avsc", f"{self.directory}/a.avsc"
        for path in allowed, forbidden:
            with open(path, "w") as file:
                json.dump({"type": "record", "name": "r", "fields": [field]}, file)
        records = self.generate("custom", 2, schema_filename=allowed, max_interval=0)
        self.assertEqual(
            [(record.key(), record.value()) for record in records], [(None, b'{"n":7}'), (None, b'{"n":8}')]
        )
        self.assert_rejected(self.config("t", schema_filename=forbidden), "file.connector.directories")

    def test_datagen_validation_requires_exactly_one_schema_and_an_existing_key_field(self):
        self.assert_rejected(self.config("t"), "Set exactly one of")
        self.assert_rejected(self.config("t", quickstart="users", schema_string="{}"), "Set exactly one of")
        self.assert_rejected(
            self.config("t", schema_filename="users_schema.avro", schema_keyfield="id"), "one of: registertime, userid"
        )
