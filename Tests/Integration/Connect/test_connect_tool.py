"""Tests `martlet connect` against a standalone worker."""

import json
import os
import signal
import subprocess
import threading

from confluent_kafka import Consumer, Producer

from support.cluster import BINARY, run
from support.connect.databases import eventually
from support.connect.file_connectors import STRINGS, lines_of
from support.connect.standalone_worker import WorkerTestCase

PLAIN_JSON = {
    "key.converter": "StringConverter",
    "value.converter": "JsonConverter",
    "value.converter.schemas.enable": "false",
}


class ConnectTool(WorkerTestCase):
    def command(self, *words):
        kafka = ["--bootstrap-server", self.cluster.bootstrap] if words[0] in ("replay", "dry-run") else []
        return ["connect", "--url", self.worker.url, *words, *kafka]

    def connect(self, *words):
        return run(*self.command(*words), timeout=180).stdout

    def document(self, *words):
        return json.loads(self.connect(*words, "--json"))

    def failure(self, *words):
        done = run(*self.command(*words), timeout=180, check=False)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def write(self, name, content):
        with open(path := os.path.join(self.directory, name), "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))
        return path

    def produce(self, topic, values, **options):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "queue.buffering.max.messages": 0})
        for value in values:
            producer.produce(topic, value, **options)
        self.assertEqual(producer.flush(120), 0)

    def values(self, topic):
        return [record.value().decode() for record in self.reader.read(topic)]

    def test_a_sink_has_a_warning_until_each_of_its_topics_has_a_record(self):
        self.produce("present", ["1"])
        sink = {"connector.class": "FileStreamSink", "file": os.path.join(self.directory, "waiting"), **STRINGS}
        self.create("created", {**sink, "topics": "present,late"})
        self.create("missing", {**sink, "topics": "late2", "consumer.override.allow.auto.create.topics": "false"})
        self.create("pattern", {**sink, "topics.regex": "late3"})
        expected = {"created": "topic late does not", "missing": "topic late2 does not", "pattern": "No topic matches"}
        for name, text in expected.items():
            eventually(lambda: text in self.worker.warnings(name), text)
        self.assertNotIn("present", self.worker.warnings("created"))
        for topic in "late", "late2", "late3":
            self.produce(topic, ["1"])
        eventually(lambda: not any(map(self.worker.warnings, expected)), "the warnings to disappear")

    def test_a_connector_can_be_created_changed_and_deleted_with_the_connect_command(self):
        name, lines = "a b/c", self.write("lines", "one\ntwo\n")
        settings = {"name": name, "connector.class": "FileStreamSource", "file": lines, "topic": "lines", **STRINGS}
        properties = self.write("a.properties", "".join(f"{key}={value}\n" for key, value in settings.items()))
        changed = self.write("a.json", {"name": name, "config": {**settings, "batch.size": 5}})
        self.assertEqual(self.connect("apply", properties, properties), f"{name}: created\n{name}: unchanged\n")
        eventually(lambda: self.worker.offset("a%20b%2Fc"), "an offset")
        self.assertEqual(self.document("apply", changed), {"connectors": [{"name": name, "result": "updated"}]})
        eventually(lambda: f"{name}  source  RUNNING  1/1" in self.connect("list"), "a running task")
        self.assertIn("RESTARTING", self.connect("restart", name))
        self.connect("restart", name, "--task", "0")
        for action, state in ("pause", "PAUSED"), ("resume", "RUNNING"):
            self.connect(action, name)
            eventually(lambda: [task["state"] for task in self.document("status", name)["tasks"]] == [state], state)

        offsets = self.document("offsets", "get", name)
        self.assertEqual(offsets["offsets"][0]["offset"], {"position": 8})
        offsets["offsets"][0]["offset"]["position"] = 4
        rewind = self.write("offsets.json", offsets)
        self.assertIn("STOPPED state", self.failure("offsets", "alter", name, rewind))
        self.connect("stop", name)
        self.connect("offsets", "alter", name, rewind)
        self.assertIn('{"position":4}', self.connect("offsets", "get", name))
        self.connect("offsets", "reset", name)
        self.assertEqual(self.document("offsets", "get", name), {"offsets": []})
        self.connect("delete", name)
        self.assertNotIn(name, [connector["name"] for connector in self.document("list")["connectors"]])

    def test_the_connect_command_prints_the_cause_of_a_failed_request(self):
        self.assertIn("absent", self.failure("status", "absent"))
        self.assertIn("usage: martlet connect pause NAME", self.failure("pause"))
        self.assertIn("only be used with replay", self.failure("list", "--to", "t"))
        self.assertIn("has no name", self.failure("apply", self.write("nameless", "topic=t")))
        self.assertIn("FileStreamSinkConnector", self.failure("apply", self.write("typo", "name=x\nconnector.class=F")))
        self.assertIn("Topic absent does not exist", self.failure("replay", "x", "--topic", "absent"))
        done = run("connect", "--url", f"127.0.0.1:{self.worker.port + 1}", "list", check=False)
        self.assertIn("Check --url", done.stderr)

    def test_the_connect_command_warns_about_a_misspelled_setting_in_a_connector_file(self):
        path = self.write(
            "misspelled.json",
            {
                "name": "misspelled",
                "connector.class": "FileStreamSink",
                "file": self.directory + "/misspelled",
                "topics": "misspelled",
                "errors.tolerence": "all",
                "consumer.override.fetch.min.bytes": "1",
                **PLAIN_JSON,
            },
        )
        warning = "The setting errors.tolerence is unknown and has no effect. Did you mean errors.tolerance?"
        self.assertEqual(self.document("dry-run", path)["warnings"], [warning])
        done = run(*self.command("apply", path), timeout=180)
        self.assertEqual((done.stdout, done.stderr), ("misspelled: created\n", f"misspelled: Warning: {warning}\n"))
        self.connect("delete", "misspelled")

    def test_resetting_the_offsets_of_a_sink_connector_waits_until_its_consumer_group_is_empty(self):
        self.produce("lingering", ["1"])
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "connect-lingering"})
        consumer.subscribe(["lingering"])
        eventually(lambda: (consumer.poll(0.1), consumer.assignment())[1], "an assignment")
        self.connect(
            "apply",
            self.write(
                "lingering.json",
                {
                    "name": "lingering",
                    "initial_state": "STOPPED",
                    "config": {
                        "connector.class": "FileStreamSink",
                        "file": self.directory + "/lingering",
                        "topics": "lingering",
                    },
                },
            ),
        )
        threading.Timer(2, consumer.close).start()
        self.assertIn("reset successfully", self.connect("offsets", "reset", "lingering"))
        self.connect("delete", "lingering")

    def test_the_connect_plugins_command_describes_the_plugins_that_the_worker_offers(self):
        self.assertRegex(self.connect("plugins"), r"predicate +org\S+TopicNameMatches")
        settings = {entry["name"]: entry for entry in self.document("plugins", "FileStreamSource")["settings"]}
        self.assertEqual((settings["topic"]["isRequired"], settings["tasks.max"]["defaultValue"]), (True, "1"))

    def test_a_dry_run_shows_the_record_after_each_transform_without_creating_the_connector(self):
        settings = {
            "name": "dry",
            "connector.class": "FileStreamSink",
            "file": self.directory + "/dry",
            "topics": "dry",
            **PLAIN_JSON,
            "transforms": "mask,route,drop,cast",
            "predicates": "secret",
            "transforms.mask.type": "MaskField$Value",
            "transforms.mask.fields": "card",
            "transforms.route.type": "RegexRouter",
            "transforms.route.regex": "(.*)",
            "transforms.route.replacement": "$1-clean",
            "transforms.drop.type": "Filter",
            "transforms.drop.predicate": "secret",
            "predicates.secret.type": "HasHeaderKey",
            "predicates.secret.name": "secret",
            "transforms.cast.type": "Cast$Value",
            "transforms.cast.spec": "id:int32",
        }
        path = self.write("dry.json", settings)
        self.produce("dry", ['{"id": "1", "card": "1234"}', '{"id": "7", "card": "5678"}', None], key="k")
        steps = self.document("dry-run", path, "--topic", "dry")["steps"]
        self.assertEqual(
            [(step["name"], step["outcome"], step["record"]["topic"], step["record"]["value"]) for step in steps],
            [
                ("input", "read", "dry", {"id": "7", "card": "5678"}),
                ("mask", "applied", "dry", {"id": "7", "card": ""}),
                ("route", "applied", "dry-clean", {"id": "7", "card": ""}),
                ("drop", "skipped", "dry-clean", {"id": "7", "card": ""}),
                ("cast", "applied", "dry-clean", {"id": 7, "card": ""}),
            ],
        )

        def sample(**record):
            return "dry-run", path, "--record", self.write("sample.json", record)

        self.assertRegex(
            self.connect(*sample(value={"id": "1"}, headers=[{"key": "secret", "value": 1}])),
            r'(?s)is valid.*topic: "dry-clean".*drop \(Filter\): dropped\n$',
        )
        self.assertIn("cast (Cast$Value): failed", self.failure(*sample(value={"id": "seven"})))
        schema = {"type": "struct", "fields": [{"field": "id", "type": "string"}]}
        steps = self.document(*sample(value={"schema": schema, "payload": {"id": "3"}}))["steps"]
        self.assertEqual(steps[-1]["record"]["valueSchema"]["fields"][0]["type"], "int32")
        schema["fields"] += [
            {"field": "tags", "type": "array", "items": {"type": "string"}, "optional": True},
            {"field": "source", "type": "struct", "name": "shop.Source", "fields": [], "optional": True},
        ]
        self.assertIn(
            "  valueSchema: {id: int32, tags: [string]?, source: Source?}\n",
            self.connect(*sample(value={"schema": schema, "payload": {"id": "3"}})),
        )
        self.produce("dry", ["{bad"])
        self.assertIn("input (JsonConverter): failed", self.failure("dry-run", path, "--topic", "dry"))
        self.write("dry.json", {**settings, "transforms.cast.spec": "id:huge"})
        self.assertIn("transforms.cast.spec: ", self.failure(*sample(value={})))
        self.assertEqual(self.worker.request("GET", "/connectors/dry")[0], 404)

    def test_replaying_a_dead_letter_topic_resends_each_record_exactly_once(self):
        output = self.directory + "/fixed"
        settings = {
            "connector.class": "FileStreamSink",
            "file": output,
            "topics": "orders",
            **PLAIN_JSON,
            "errors.tolerance": "all",
            "errors.deadletterqueue.topic.name": "dead",
            "errors.deadletterqueue.topic.replication.factor": "1",
            "errors.deadletterqueue.context.headers.enable": "true",
        }
        self.produce("orders", ["1", "{bad", "3"], key="k", headers={"own": "x"})
        self.create("fixed", settings)
        eventually(lambda: self.values("dead"), "a dead letter")
        self.produce("dead", ["foreign"], headers={"__connect.errors.connector.name": "other"})
        self.assertEqual(self.document("replay", "fixed"), {"replayed": 1, "skipped": 1, "isComplete": True})
        original, replayed = (self.reader.read("orders")[index] for index in (1, -1))
        self.assertEqual(
            *((record.key(), record.value(), record.headers(), record.timestamp()) for record in (original, replayed))
        )
        eventually(lambda: self.worker.offset("fixed").get("kafka_offset", 0) >= 4, "the second failure")

        self.worker.create("fixed", {**settings, **STRINGS})
        eventually(lambda: self.worker.log().count("taskStarting connector=fixed") == 2, self.worker.log)
        self.assertEqual([self.document("replay", "fixed")["replayed"] for _ in range(2)], [1, 0])
        eventually(lambda: lines_of(output) == ["1", "3", "{bad"], lambda: lines_of(output))

    def test_an_interrupted_dead_letter_replay_continues_without_duplicates(self):
        letters = [f"{number:01000}" for number in range(12_000)]
        self.produce("many", letters)
        self.assertIn("--to", self.failure("replay", "many", "--topic", "many"))
        self.cluster.create_topic("restored")
        words = "replay", "many", "--topic", "many", "--to", "restored"
        for fault in signal.SIGKILL, signal.SIGINT, signal.SIGKILL:
            before = self.reader.end("restored")
            with subprocess.Popen([BINARY, *self.command(*words)], stdout=subprocess.DEVNULL) as process:
                # A transaction marker takes one offset, so a larger increase shows that this replay has written
                # records.
                while process.poll() is None and self.reader.end("restored") <= before + 2:
                    pass
                process.send_signal(fault)
        self.connect(*words)
        self.assertEqual(self.document(*words)["replayed"], 0)
        self.assertTrue(self.values("restored") == letters, f"{len(self.values('restored'))} records")
