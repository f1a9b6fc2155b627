"""Tests that hostile requests, settings and records neither crash a Connect worker nor reveal its secrets."""

import json
import socket
from urllib.parse import quote

from confluent_kafka import Producer

from support.connect.databases import eventually
from support.connect.distributed import distributed_worker
from support.connect.file_connectors import STRINGS, append, lines_of
from support.connect.sink_test_case import SinkTestCase
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase

# This text exceeds the maximum length of a string in the Kafka protocol.
HUGE = "x" * 70_000


def transforms(*steps):
    """Returns the settings of a chain of transforms, each of which is a class name and a dictionary."""
    settings = {"transforms": ",".join(f"t{number}" for number in range(len(steps)))}
    for number, (name, own) in enumerate(steps):
        settings |= {f"transforms.t{number}.{key}": value for key, value in {"type": name, **own}.items()}
    return settings


class BadInput(SinkTestCase):
    @classmethod
    def make_worker(cls):
        return StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            file_connector_directories=cls.directory,
            config_providers="directory",
            config_providers_directory_class="org.apache.kafka.common.config.provider.DirectoryConfigProvider",
        )

    def sink(self, **more):
        return {"connector.class": "FileStreamSink", "file": f"{self.directory}/out", "topics": "t", **more}

    def source(self, name, **more):
        return {
            "connector.class": "FileStreamSource",
            "file": f"{self.directory}/{name}",
            "topic": name,
            **STRINGS,
            **more,
        }

    def dry_run(self, record, **settings):
        status, body = self.worker.request(
            "POST", "/dry-run", {"config": self.sink(name="dry", **settings), "record": record}
        )
        self.assertEqual(status, 200, body)
        return body["steps"]

    def test_a_rest_request_that_contains_an_invalid_topic_name_is_rejected(self):
        for name in HUGE, "a b", "..":
            for config in (
                self.sink(topics=f"t,{name}"),
                self.sink(**{"errors.deadletterqueue.topic.name": name}),
                self.source("in", **{"offsets.storage.topic": name}),
            ):
                self.assert_rejected(config, "A topic name has 1 to 249")
        self.addCleanup(self.worker.delete, "stopped")
        self.worker.request(
            "POST", "/connectors", {"name": "stopped", "config": self.sink(), "initial_state": "STOPPED"}
        )
        # The two names have different bytes, but are equal as Swift strings.
        offsets = [
            {"partition": {"kafka_topic": topic, "kafka_partition": 0}, "offset": {"kafka_offset": 1}}
            for topic in ("\u00e9", "e\u0301")
        ]
        self.assertEqual(self.worker.request("PATCH", "/connectors/stopped/offsets", {"offsets": offsets})[0], 400)

    def test_a_source_record_with_an_invalid_topic_fails_the_task_unless_errors_are_tolerated(self):
        append(f"{self.directory}/routed", ["line"])
        config = self.source("routed", **transforms(("RegexRouter", {"regex": ".*", "replacement": "a b"})))
        self.create("strict", config)
        self.assertIn("The topic name 'a b' is invalid", self.failure("strict"))
        self.create("tolerant", {**config, "errors.tolerance": "all"})
        self.worker.wait("tolerant", lambda: self.worker.offset("tolerant") == {"position": 5}, "the offset")

    def test_a_chain_of_transforms_cannot_grow_a_record_without_limit(self):
        doubling = transforms(*[("RegexRouter", {"regex": ".*", "replacement": "$0$0"})] * 20)
        self.assertIn("topic name of 1024 bytes", self.dry_run({"value": 1}, **doubling)[-1]["error"] or "")
        copies = {"fields": ",".join("a" * 200), "headers": ",".join("h" * 200), "operation": "copy"}
        steps = self.dry_run({"value": {"a": "x" * 100_000}}, **transforms(("HeaderFrom$Value", copies)))
        self.assertIn("Use a smaller sample", steps[-1]["error"] or "")
        self.assert_rejected(
            self.sink(**transforms(("TimestampRouter", {"topic.format": "${topic}" * 200}))), "at most 1000 bytes"
        )

    def test_a_topic_regex_with_catastrophic_backtracking_does_not_stall_other_connectors(self):
        self.produce("w" * 100, ["unused"])
        self.produce("match-1", ["one"])
        self.create("backtracking", self.sink(topics="", **{"topics.regex": r"(\w+\.?)*\d"}))
        self.assertIn("Simplify the regular expression", self.failure("backtracking"))
        output = f"{self.directory}/matches"
        self.create(
            "matching",
            self.sink(
                topics="",
                file=output,
                **STRINGS,
                **{"topics.regex": r"match-\p{Digit}", "consumer.override.metadata.max.age.ms": "200"},
            ),
        )
        eventually(lambda: lines_of(output) == ["one"], self.worker.log)
        self.produce("match-x", ["unused"])
        self.produce("match-2", ["two"])
        eventually(lambda: lines_of(output) == ["one", "two"], self.worker.log)

    def test_a_connector_or_task_configuration_above_the_size_limit_is_rejected(self):
        self.assert_rejected(self.sink(padding="x" * 1_000_000), "at most 1000000 bytes")
        self.create("wide", self.sink(padding="x" * 900_000, **{"tasks.max": "40"}))
        self.assertIn("Shorten the configuration", self.failure("wide"))
        self.assertEqual(self.worker.request("PATCH", "/connectors/wide/config", {"more": "x" * 900_000})[0], 400)

    def test_a_connector_with_too_many_tasks_fails_before_any_task_starts(self):
        self.create("many", self.sink(**{"tasks.max": "10000"}))
        self.assertIn("connector.tasks.limit", self.failure("many"))
        self.assertEqual(self.worker.request("GET", "/connectors/many/tasks")[1], [])

    def test_connectors_whose_names_contain_special_characters_are_not_confused_with_each_other(self):
        names = ["a", "a-0", "a b", "a/b", "a%2Fb", "a?b#c", "..", "x:connector-y", "\u00e9"]
        for name in names:
            self.addCleanup(self.worker.delete, quote(name, safe=""))
            self.worker.request("POST", "/connectors", {"name": name, "config": self.sink(), "initial_state": "PAUSED"})
        self.assertEqual(
            [self.worker.request("GET", f"/connectors/{quote(name, safe='')}")[1].get("name") for name in names], names
        )
        # This name and the last name in the list have different bytes, but are equal as Swift strings.
        path = "/connectors/" + quote("e\u0301")
        self.assertEqual(self.worker.request("PUT", path + "/config", self.sink())[0], 409)
        self.assertEqual(self.worker.request("DELETE", path)[0], 404)

    def test_a_secret_from_a_config_provider_is_masked_even_if_it_is_trimmed_or_is_only_part_of_a_setting(self):
        append(f"{self.directory}/secret", ["hunter2("])
        variable = f"${{directory:{self.directory}:secret}}"
        for patterns in variable, f"a,{variable}":
            config = {
                "connector.class": "JdbcSource",
                "connection.url": "jdbc:postgresql://127.0.0.1:1/db",
                "mode": "bulk",
                "table.include.list": patterns,
            }
            message = self.worker.request("PUT", "/connectors/leak/config", config)[1]["message"]
            self.assertIn("'[hidden]' is invalid", message)
            self.assertNotIn("hunter2", message)

    def test_a_jaas_syntax_error_reveals_no_part_of_a_wrongly_escaped_password(self):
        login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="a"hunter2";'
        status, body = self.worker.request(
            "PUT",
            "/connectors/jaas/config",
            self.sink(
                **{
                    "consumer.override.security.protocol": "SASL_PLAINTEXT",
                    "consumer.override.sasl.mechanism": "PLAIN",
                    "consumer.override.sasl.jaas.config": login,
                }
            ),
        )
        self.assertEqual(status, 400)
        self.create(
            "url",
            {
                "connector.class": "JdbcSource",
                "mode": "bulk",
                "connection.url": "jdbc:postgresql://127.0.0.1:1/db?password=a&hunter2&unknown=1",
            },
        )
        eventually(lambda: "urlParametersIgnored" in self.worker.log(), "the warning")
        self.assertNotIn("hunter2", body["message"] + self.worker.log())

    def test_a_dry_run_does_not_reveal_a_config_provider_secret_that_is_used_as_a_schema_default(self):
        with open(f"{self.directory}/token", "w") as file:
            file.write("hunter2")
        schema = {"type": "string", "default": f"${{directory:{self.directory}:token}}"}
        steps = self.dry_run(
            {"encoding": "base64", "value": "bnVsbA=="},
            **{"value.converter": "JsonConverter", "value.converter.schema.content": json.dumps(schema)},
        )
        self.assertEqual(steps[0]["record"]["value"], schema["default"])

    def test_a_web_page_cannot_create_a_connector_without_a_preflight_request(self):
        body = json.dumps({"name": "forged", "config": self.sink()})
        with socket.create_connection(("127.0.0.1", self.worker.port), timeout=120) as connection:
            connection.sendall(
                (
                    "POST /connectors HTTP/1.1\r\nHost: localhost\r\nOrigin: https://example.com\r\n"
                    f"Content-Length: {len(body)}\r\n\r\n{body}"
                ).encode()
            )
            self.assertIn(b" 403 ", connection.recv(100))

    def test_a_record_key_cannot_redirect_the_http_sink_to_a_parent_path(self):
        endpoint = self.endpoint(lambda _: (200, {}, b""))
        self.produce("dots", [None], key="..")
        self.create(
            "dots",
            {
                "connector.class": "HttpSink",
                "topics": "dots",
                "behavior.on.null.values": "delete",
                "http.api.url": endpoint.url + "/items/${key}",
                **STRINGS,
            },
        )
        self.assertIn("would form the path segment", self.failure("dots"))
        self.assertEqual(endpoint.requests, [])


class CorruptInternalTopics(WorkerTestCase):
    @classmethod
    def make_worker(cls):
        return distributed_worker(cls.cluster, cls.directory, cls.cluster.port_base + 60, "g")

    def test_connectors_still_start_if_every_internal_topic_contains_malformed_records(self):
        source = {"connector.class": "FileStreamSource", "file": f"{self.directory}/in", "topic": "in", **STRINGS}
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        for topic, key, last in [
            ("config", f"connector-{HUGE}", {"properties": source}),
            ("config", f"task-in-{2**63 - 1}", {"properties": {}}),
            ("config", "tasks-fencing-in", {"task-count": 2**63 - 1}),
            ("config", "commit-in", {"tasks": 3}),
            ("status", "status-task-in-0", {"state": "FAILED", "generation": 2**63 - 1, "worker_id": ""}),
            ("offset", '["in",null]', {"a": []}),
        ]:
            for value in None, b"", b"\xff", "null", "[" * 5000, json.dumps(last):
                producer.produce(f"g-{topic}", value, key, partition=0)
        self.assertEqual(producer.flush(120), 0)
        append(source["file"], ["line"])
        self.create("in", source)
        eventually(lambda: len(self.reader.read("in")) == 1, self.worker.log)
        status, body = self.worker.request(
            "PUT", "/connectors/in/config", {**source, "offsets.storage.topic": "g-config"}
        )
        self.assertEqual(status, 400, body)

    def test_a_sink_connector_is_rejected_if_its_consumer_group_has_the_group_id_of_the_workers(self):
        sink = {"connector.class": "FileStreamSink", "topics": "t", "consumer.override.group.id": "g"}
        self.assertIn(
            "is the group of the workers", self.worker.request("PUT", "/connectors/s/config", sink)[1]["message"]
        )
