"""Tests `martlet connect check` on folders of configurations and on a running worker."""

import json
import os
import tempfile
import unittest

from support.cluster import run
from support.connect.check_tool import check
from support.connect.standalone_worker import WorkerTestCase
from support.storage.object_store import Endpoint

DATAGEN = {"connector.class": "DatagenConnector", "kafka.topic": "t", "quickstart": "users", "iterations": "1"}
SEARCH = {"connector.class": "ElasticsearchSink", "topics": "t", "connection.url": "http://127.0.0.1:1"}
POSTGRES = {
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "database.hostname": "127.0.0.1",
    "database.port": "1",
    "database.user": "u",
    "database.dbname": "d",
    "topic.prefix": "p",
}


class Folders(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-check-"))

    def write(self, name, content, adds_name=True):
        """Writes a file. By default, a connector without a name gets the name of the file."""
        if adds_name and isinstance(content, dict) and "connector.class" in content:
            content = {"name": name, **content}
        path = os.path.join(self.folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        if name.endswith(".properties"):
            content = "".join(f"{key}={value}\n" for key, value in content.items())
        with open(path, "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))
        return path

    def worker_file(self, **settings):
        required = {"bootstrap.servers": "127.0.0.1:1", "offset.storage.file.filename": f"{self.folder}/offsets"}
        return self.write("worker.properties", required | {k.replace("_", "."): v for k, v in settings.items()})

    def test_the_connect_check_command_rates_each_connector_file_in_a_folder_by_its_most_severe_problem(self):
        self.write("a.properties", {"name": "runs", **DATAGEN})
        self.write("sub/b.json", {"name": "ignored", "config": {**SEARCH, "linger.ms": 5}})
        self.write("slot.json", POSTGRES)
        self.write("rejected.json", {**SEARCH, "connection.username": "u"})
        self.write("mongo.json", {"connector.class": "com.mongodb.kafka.connect.MongoSourceConnector"})
        self.write("transform.json", {**DATAGEN, "transforms": "x", "transforms.x.type": "com.example.X", "a": "b"})
        self.write("broken.json", '{"connector.class": ')
        self.write("resource.yaml", "kind: KafkaConnector")
        self.write("package.json", {"name": "unrelated"})
        expected = {
            "runs": ["runs"],
            "ignored": ["differs", "ignored-setting"],
            "slot.json": ["differs", "replication-slot"],
            "rejected.json": ["rejected", "invalid-setting"],
            "mongo.json": ["missing", "missing-plugin"],
            "transform.json": ["missing", "missing-plugin", "ignored-setting"],
            "broken.json": ["unchecked", "not-checked"],
            "resource.yaml": ["unchecked", "not-checked"],
        }
        self.assertEqual(check(self.folder), (3, expected))
        self.assertIn(
            "Connectors: 1 would run, 2 would differ, 2 not fully checked, "
            "1 would be rejected, 2 with a missing plug-in.",
            run("connect", "check", self.folder, check=False).stdout,
        )

    def test_the_connect_check_command_rates_the_settings_of_the_mysql_and_mariadb_connectors(self):
        common = {"database.hostname": "127.0.0.1", "database.port": "1", "database.user": "u", "topic.prefix": "p"}
        variants = {
            "plain": ({}, ["runs"]),
            "tuned": ({"binlog.buffer.size": "100"}, ["differs", "ignored-setting"]),
            "custom": ({"snapshot.mode": "custom"}, ["rejected", "invalid-setting"]),
        }
        expected = {}
        for connector in "mysql.MySqlConnector", "mariadb.MariaDbConnector":
            for variant, (settings, outcome) in variants.items():
                name = f"{connector}-{variant}.json"
                self.write(name, {"connector.class": f"io.debezium.connector.{connector}", **common, **settings})
                expected[name] = outcome
        self.assertEqual(check(self.folder), (3, expected))

    def test_the_connect_check_command_rejects_the_files_that_apply_rejects(self):
        self.write("unnamed.properties", DATAGEN, adds_name=False)
        self.write("a.json", {"name": "two-names", "config": {"name": "other", **DATAGEN}})
        self.write("b.json", {"name": "state", "config": DATAGEN, "initial_state": "ASLEEP"})
        expected = dict.fromkeys(["unnamed.properties", "two-names", "state"], ["rejected", "invalid-file"])
        self.assertEqual(check(self.folder), (3, expected))

    def test_the_connect_check_command_rejects_a_sink_whose_converter_would_fail_every_record(self):
        formats = "io.confluent.connect.s3.format."
        s3 = {"connector.class": "S3Sink", "topics": "t", "s3.bucket.name": "b", "flush.size": "1"}
        parquet = {**s3, "format.class": formats + "parquet.ParquetFormat"}
        sql = {"connector.class": "JdbcSink", "topics": "t", "connection.url": "jdbc:postgresql://127.0.0.1:1/d"}
        keyed = {**sql, "pk.mode": "record_key", "value.converter": "JsonConverter"}
        schemaless = {"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
        hoist = {"transforms": "t", "transforms.t.type": "HoistField$Value", "transforms.t.field": "line"}
        rejected = {
            "parquet-schemaless": {**parquet, **schemaless},
            "parquet-strings": parquet,
            "bytes-strings": {**s3, "format.class": formats + "bytearray.ByteArrayFormat"},
            "sql-schemaless": {**sql, **schemaless},
            "debezium-strings": {**sql, "connector.class": "DebeziumJdbcSink"},
            "sql-string-keys": {**keyed, "transforms": "t", "transforms.t.type": "ExtractNewRecordState"},
        }
        accepted = {
            "parquet-schemas": {**parquet, "value.converter": "JsonConverter"},
            "parquet-hoisted": {**parquet, **hoist},
            "avro-schemaless": {**s3, "format.class": formats + "avro.AvroFormat", **schemaless},
            "sql-strings": sql,
            "sql-key-column": {**keyed, "pk.fields": "id"},
        }
        for name, config in (rejected | accepted).items():
            self.write(f"{name}.json", {"name": name, **config})
        worker = self.worker_file(key_converter="StringConverter", value_converter="StringConverter")
        expected = dict.fromkeys(rejected, ["rejected", "invalid-setting"]) | dict.fromkeys(accepted, ["runs"])
        self.assertEqual(check(self.folder, "--worker-config", worker), (3, expected))

    def test_the_connect_check_command_uses_only_the_config_providers_that_the_worker_properties_list(self):
        secrets = self.write("secrets.properties", {"count": "3"})
        connector = self.write("a.json", {**DATAGEN, "iterations": f"${{file:{secrets}:count}}"})
        self.assertEqual(check(connector), (2, {"a.json": ["unchecked", "not-checked"]}))
        provider = "org.apache.kafka.common.config.provider.FileConfigProvider"
        worker = self.worker_file(config_providers="file", config_providers_file_class=provider)
        self.assertEqual(check(connector, "--worker-config", worker), (0, {"a.json": ["runs"]}))
        self.assertFalse(os.path.exists(f"{self.folder}/offsets"))

    def test_the_connect_check_command_fails_if_the_worker_properties_file_is_invalid(self):
        connector = self.write("a.json", DATAGEN)
        worker = self.worker_file(value_converter="com.example.Converter")
        self.assertEqual(check(connector, "--worker-config", worker), (3, {"a.json": ["missing", "missing-plugin"]}))
        worker = self.worker_file(rest_extension_classes="com.example.Extension")
        done = run("connect", "check", connector, "--worker-config", worker, check=False)
        self.assertEqual(done.returncode, 3)
        self.assertIn("would refuse to start", done.stdout)

    def test_the_connect_check_command_fails_if_it_finds_no_connector_configuration(self):
        other_server = Endpoint(lambda _: (200, {}, b"{}"))
        self.addCleanup(other_server.stop)
        for operand, cause in (self.folder, "contains no connector"), (other_server.url, "list of connectors"):
            done = run("connect", "check", operand, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn(cause, done.stderr)


class RunningWorker(WorkerTestCase):
    def test_the_connect_check_command_reads_the_connectors_of_a_running_worker_from_its_rest_url(self):
        self.create("first", DATAGEN)
        self.create("second", {**DATAGEN, "max.intervall": "5"})
        expected = 2, {"first": ["runs"], "second": ["differs", "ignored-setting"]}
        self.assertEqual(check(self.worker.url), expected)
        self.assertEqual(check("--url", self.worker.url), expected)
