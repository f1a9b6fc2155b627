"""The base class of the tests of change data capture from PostgreSQL."""

from support.connect.change_capture import ITEMS, ChangeCaptureTestCase
from support.connect.databases import PostgreSQL, eventually

SIGNALS = "CREATE TABLE signals (id serial PRIMARY KEY, type text, data text);"


class CaptureTestCase(ChangeCaptureTestCase):
    ON_CONFLICT = "ON CONFLICT (id) DO UPDATE SET"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.postgres = cls.start_database(PostgreSQL)

    def prepare(self, name, setup=ITEMS, rows=0, **settings):
        self.name, self.topic = name, f"{name}.public.items"
        self.postgres.sql(f"CREATE DATABASE {name}")
        self.sql(f"{setup} INSERT INTO items (id) SELECT generate_series(1, {rows})")
        self.configure({**self.postgres.debezium_settings(name), "status.update.interval.ms": "200"}, settings)

    def start_streaming(self):
        self.start()
        self.wait(lambda: self.worker.offset(self.name).keys() & {"lsn", "snapshot"} == {"lsn"}, "the stream")

    def slot(self, column):
        return self.sql(f"SELECT {column} FROM pg_replication_slots WHERE slot_name = '{self.name}'")[0][0]

    def stop_connector(self):
        self.worker.request("PUT", f"/connectors/{self.name}/stop")
        eventually(lambda: self.slot("active") == "f", "the slot to be released")
