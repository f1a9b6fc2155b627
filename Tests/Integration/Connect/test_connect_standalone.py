"""Tests a standalone Connect worker and its REST API, with the file connectors."""

import base64
import os
import re
import socket
import ssl
import subprocess

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from support.cluster import run
from support.connect.databases import eventually
from support.connect.file_connectors import STRINGS, append, fetch, lines_of, make_certificate, states
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase


class StandaloneWorkerTests(WorkerTestCase):
    @classmethod
    def make_worker(cls):
        return StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            file_connector_directories=cls.directory,
            config_providers="file",
            task_restart_backoff_ms=200,
            task_restart_backoff_max_ms=500,
            config_providers_file_class="org.apache.kafka.common.config.provider.FileConfigProvider",
            connector_client_config_override_policy="Allowlist",
            task_shutdown_graceful_timeout_ms=30000,
            connector_client_config_override_allowlist="max.request.size",
        )

    def path(self, name):
        return os.path.join(self.directory, name)

    def source(self, name, **more):
        return {
            "connector.class": "FileStreamSource",
            "file": self.path(f"{name}.in"),
            "topic": name,
            **STRINGS,
            **more,
        }

    def sink(self, topic, **more):
        return {
            "connector.class": "FileStreamSink",
            "file": self.path(f"{topic}.out"),
            "topics": topic,
            **STRINGS,
            **more,
        }

    def produce(self, topic, values):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        for value in values:
            producer.produce(topic, value)
        self.assertEqual(producer.flush(120), 0)

    def expect(self, status, method, path, body=None):
        actual, response = self.worker.request(method, path, body)
        self.assertEqual(actual, status, response)
        return response

    def wait_for(self, expected, read):
        eventually(lambda: read() == expected, lambda: f"{expected}, not {read()}\n{self.worker.log()[-3000:]}")

    def metrics(self, connector):
        """Returns the metrics of a connector with one task, without the prefix of their names."""
        samples = re.findall(
            rf'(?m)^kafka_connect_(\w+){{connector="{connector}".*}} (\S+)$', fetch(self.worker.url + "/metrics")[2]
        )
        return {name: float(value) for name, value in samples}

    def texts(self, topic):
        return [record.value().decode() for record in self.reader.read(topic)]

    def test_file_connectors_continue_from_their_stored_offsets_after_a_worker_restart(self):
        lines = [f"line {number}" for number in range(6000)]
        connectors = {"in": self.source("pipe"), "out": self.sink("pipe")}
        append(self.path("pipe.in"), lines[:3000])
        for name, config in connectors.items():
            self.create(name, config)
        self.wait_for(3000, lambda: len(lines_of(self.path("pipe.out"))))
        self.wait_for({"out": {"topics": ["pipe"]}}, lambda: self.expect(200, "GET", "/connectors/out/topics"))
        self.assertIn(
            'source_record_write_total{connector="in",task="0"} 3000\n',
            fetch(f"http://127.0.0.1:{self.worker.port}/metrics")[2],
        )
        self.assertEqual(self.worker.terminate(), 0)
        append(self.path("pipe.in"), lines[3000:])
        self.worker.start()
        for name, config in connectors.items():
            self.worker.create(name, config)
        self.wait_for(6000, lambda: len(lines_of(self.path("pipe.out"))))
        self.assertEqual(lines_of(self.path("pipe.out")), lines)

    def test_a_connector_can_be_created_changed_and_deleted_through_the_rest_api(self):
        name, path = "a/b c", "/connectors/a%2Fb%20c"
        request = {"name": name, "config": self.source("crud", extra="x"), "initial_state": "STOPPED"}
        self.assertEqual(self.expect(201, "POST", "/connectors", request)["type"], "source")
        self.expect(409, "POST", "/connectors", request)
        self.wait_for(["STOPPED"], lambda: states(self.worker, "a%2Fb%20c"))
        for action, expected in ("resume", "RUNNING"), ("pause", "PAUSED"):
            self.expect(202, "PUT", f"{path}/{action}")
            self.wait_for([expected] * 2, lambda: states(self.worker, "a%2Fb%20c"))
        append(self.path("crud.in"), ["one"])
        config = self.expect(200, "PATCH", f"{path}/config", {"extra": None, "topic": "crud2"})["config"]
        self.assertEqual(config, {**self.source("crud", topic="crud2"), "name": name})
        self.assertEqual(self.texts("crud"), [])
        self.expect(202, "PUT", f"{path}/resume")
        eventually(lambda: self.expect(200, "GET", f"{path}/tasks")[0]["config"]["topic"] == "crud2", "new tasks")
        self.assertEqual(
            self.expect(202, "POST", f"{path}/restart?includeTasks=true")["tasks"][0]["state"], "RESTARTING"
        )
        self.expect(204, "POST", f"{path}/tasks/0/restart")
        self.expect(404, "POST", f"{path}/tasks/1/restart")
        self.assertEqual(
            set(self.expect(200, "GET", "/connectors?expand=info&expand=status")[name]), {"info", "status"}
        )
        self.expect(204, "DELETE", path)
        self.assertEqual(self.expect(404, "GET", path), {"error_code": 404, "message": f"Connector {name} not found"})

    def test_the_offsets_of_a_connector_can_be_modified_only_while_it_is_stopped(self):
        append(self.path("moved.in"), ["aa", "bb"])
        self.create("moved", self.source("moved"))
        self.create("copy", self.sink("moved"))
        self.wait_for({"position": 6}, lambda: self.worker.offset("moved"))
        self.wait_for({"kafka_offset": 2}, lambda: self.worker.offset("copy"))
        self.expect(400, "DELETE", "/connectors/moved/offsets")
        for name, offset, repeats in ("moved", {"position": 3}, 2), ("copy", {"kafka_offset": 1}, 4):
            self.expect(204, "PUT", f"/connectors/{name}/stop")
            body = self.expect(200, "GET", f"/connectors/{name}/offsets")
            misspelled = {"partition": body["offsets"][0]["partition"], "ofset": offset}
            self.expect(400, "PATCH", f"/connectors/{name}/offsets", {"offsets": [misspelled]})
            body["offsets"][0]["offset"] = offset
            self.expect(200, "PATCH", f"/connectors/{name}/offsets", body)
            self.expect(202, "PUT", f"/connectors/{name}/resume")
            self.wait_for(["aa"] + ["bb"] * repeats, lambda: lines_of(self.path("moved.out")))
        for name in "moved", "copy":
            self.expect(204, "PUT", f"/connectors/{name}/stop")
            self.expect(200, "DELETE", f"/connectors/{name}/offsets")
            self.assertEqual(self.expect(200, "GET", f"/connectors/{name}/offsets"), {"offsets": []})

    def test_connector_validation_reports_an_error_for_each_invalid_setting(self):
        invalid = {
            "tasks.max": "0",
            "value.converter": "Thrift",
            "topics.regex": ".*",
            "consumer.override.group.id": "g",
        }
        for key, value in invalid.items():
            result = self.expect(
                200,
                "PUT",
                "/connector-plugins/FileStreamSink/config/validate",
                self.sink("t", name="n", **{key: value}),
            )
            self.assertIn(key, [entry["value"]["name"] for entry in result["configs"] if entry["value"]["errors"]])
        transform = {"transforms": "r", "transforms.r.type": "RegexRouter"}
        self.assertIn(
            "transforms.r.regex",
            self.expect(400, "PUT", "/connectors/n/config", self.sink("t", **transform))["message"],
        )
        negated = {"transforms": "f", "transforms.f.type": "Filter", "transforms.f.negate": "true"}
        self.assertIn(
            "no predicate to negate",
            self.expect(400, "PUT", "/connectors/n/config", self.sink("t", **negated))["message"],
        )
        unknown = self.expect(400, "PUT", "/connectors/n/config", {"connector.class": "com.example.Missing"})
        self.assertIn("FileStreamSinkConnector", unknown["message"])
        huge = {"name": "n", "config": self.sink("t", **{str(number): "" for number in range(100_000)})}
        for body in [], {"name": "n"}, {"name": "", "config": self.sink("t")}, {"name": "n", "config": {"a": {}}}, huge:
            self.expect(400, "POST", "/connectors", body)
        self.assertEqual(self.expect(200, "GET", "/connectors"), [])

    def test_an_invalid_record_fails_the_sink_unless_a_dead_letter_topic_is_configured(self):
        self.produce("poison", ["1", "{bad", "3"])
        config = self.sink("poison", **{"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"})
        self.create("poison", config)
        self.assertIn("offset 1 of poison-0", eventually(lambda: self.worker.failure("poison"), "the failure"))
        self.worker.create(
            "poison",
            {
                **config,
                "errors.tolerance": "all",
                "errors.deadletterqueue.topic.name": "dead",
                "errors.deadletterqueue.topic.replication.factor": "1",
                "errors.deadletterqueue.context.headers.enable": "true",
            },
        )
        self.wait_for({"kafka_offset": 3}, lambda: self.worker.offset("poison"))
        self.assertEqual(lines_of(self.path("poison.out")), ["1", "3"])
        [letter] = self.reader.read("dead")
        headers = dict(letter.headers())
        self.assertEqual(
            (letter.value(), headers["__connect.errors.offset"], headers["__connect.errors.stage"]),
            (b"{bad", b"1", b"VALUE_CONVERTER"),
        )
        expected = {
            "task_error_metrics_total_record_errors": 2,
            "task_error_metrics_total_records_skipped": 1,
            "task_error_metrics_deadletterqueue_produce_requests": 1,
            "connector_task_metrics_failure_total": 1,
            "sink_task_metrics_partition_count": 1,
            "sink_task_metrics_sink_record_active_count": 0,
            "connect_worker_metrics_connector_running_task_count": 1,
            "connect_worker_metrics_connector_failed_task_count": 0,
        }
        self.wait_for(expected, lambda: {name: self.metrics("poison").get(name) for name in expected})
        for name in (
            "sink_task_metrics_sink_record_read_rate",
            "sink_task_metrics_put_batch_max_time_ms",
            "connector_task_metrics_offset_commit_avg_time_ms",
            "connector_task_metrics_running_ratio",
            "connector_task_metrics_offset_commit_success_percentage",
            "connector_task_metrics_batch_size_avg",
            "task_error_metrics_last_error_timestamp",
            "connector_metrics_info",
        ):
            self.assertGreater(self.metrics("poison")[name], 0, name)

    def test_a_source_does_not_commit_an_offset_beyond_a_record_that_kafka_rejects(self):
        append(self.path("large.in"), ["x" * 2000, "small"])
        config = self.source("large", **{"producer.override.max.request.size": "1000"})
        self.create("large", config)
        self.assertIn("max.request.size", eventually(lambda: self.worker.failure("large"), "the failure"))
        self.assertEqual(self.worker.offset("large"), {})
        self.worker.create("large", {**config, "errors.tolerance": "all"})
        self.wait_for({"position": 2007}, lambda: self.worker.offset("large"))
        self.assertEqual(self.texts("large"), ["small"])

    def test_the_worker_creates_the_topic_to_which_a_transform_routes_a_source_record(self):
        append(self.path("routed.in"), ["one"])
        self.create(
            "routed",
            self.source(
                "routed",
                **{
                    "transforms": "never,route",
                    "transforms.route.type": "RegexRouter",
                    "transforms.route.regex": "(.*)",
                    "transforms.route.replacement": "wide-$1",
                    "transforms.never.type": "Filter",
                    "predicates": "p",
                    "transforms.never.predicate": "p",
                    "predicates.p.type": "RecordIsTombstone",
                    "topic.creation.default.partitions": "1",
                    "topic.creation.default.replication.factor": "1",
                    "topic.creation.groups": "wide",
                    "topic.creation.wide.include": "wide-.*",
                    "topic.creation.wide.partitions": "4",
                },
            ),
        )
        self.wait_for({"position": 4}, lambda: self.worker.offset("routed"))
        topics = AdminClient({"bootstrap.servers": self.cluster.bootstrap}).list_topics(timeout=60).topics
        self.assertEqual(len(topics["wide-routed"].partitions), 4)
        self.expect(202, "PUT", "/connectors/routed/topics/reset")
        self.assertEqual(self.expect(200, "GET", "/connectors/routed/topics"), {"routed": {"topics": []}})

    def test_config_provider_variables_are_stored_unresolved_and_are_resolved_each_time_a_task_starts(self):
        secrets = self.path("secrets")
        variable = f"${{file:{secrets}:topic}}"
        append(secrets, ["topic=hunter2"])
        self.create("secret", self.source("secret", topic=variable))
        self.wait_for(["RUNNING"] * 2, lambda: states(self.worker, "secret"))
        self.assertEqual(self.expect(200, "GET", "/connectors/secret/tasks")[0]["config"]["topic"], variable)
        rejected = self.expect(400, "PUT", "/connectors/other/config", self.source("other", **{"tasks.max": variable}))
        self.assertNotIn("hunter2", rejected["message"])
        os.rename(secrets, secrets + ".away")
        self.expect(204, "POST", "/connectors/secret/tasks/0/restart")
        self.wait_for(["RUNNING", "FAILED"], lambda: states(self.worker, "secret"))
        os.rename(secrets + ".away", secrets)
        append(self.path("secret.in"), ["one"])
        self.wait_for(["one"], lambda: self.texts("hunter2"))

    def test_the_rest_endpoints_that_describe_the_worker_return_its_current_state(self):
        info = self.expect(200, "GET", "/")
        self.assertEqual(info["kafka_cluster_id"], self.cluster.cluster_id)
        self.assertIn(f"(Kafka {info['version']})", run("version").stdout)
        self.assertEqual(
            {plugin["type"] for plugin in self.expect(200, "GET", "/connector-plugins")}, {"source", "sink"}
        )
        self.assertLess(
            {"topics", "config.action.reload", "connector.plugin.version"},
            {key["name"] for key in self.expect(200, "GET", "/connector-plugins/FileStreamSink/config")},
        )
        changed = self.expect(200, "PUT", "/admin/loggers/org.apache.kafka.connect.file", {"level": "debug"})
        self.assertEqual(changed[0], "org.apache.kafka.connect.file")
        self.assertEqual({self.expect(200, "GET", f"/admin/loggers/{name}")["level"] for name in changed}, {"DEBUG"})
        self.assertEqual(self.expect(200, "PUT", f"/admin/loggers/{changed[1]}", {"level": "debug"}), [])
        self.expect(405, "DELETE", "/connectors")

    def test_a_secured_rest_listener_requires_both_a_client_certificate_and_a_password(self):
        directory, port = self.path("secure"), self.cluster.port_base + 61
        os.mkdir(directory)
        for name in "trusted", "stranger":
            make_certificate(directory, name)
        append(f"{directory}/users", ["ann=open:sesame"])
        tls = {
            "keystore.type": "PEM",
            "keystore.location": f"{directory}/trusted.pem",
            "client.auth": "required",
            "truststore.type": "PEM",
            "truststore.location": f"{directory}/trusted.crt",
        }
        worker = StandaloneWorker(
            self.cluster,
            directory,
            port,
            listeners=f"https://127.0.0.1:{port}",
            rest_basic_auth_file=f"{directory}/users",
            admin_listeners=f"http://127.0.0.1:{port + 1}",
            access_control_allow_origin="https://ui",
            response_http_headers_config="add X-Frame-Options: DENY",
            **{f"listeners.https.ssl.{k}": v for k, v in tls.items()},
        )
        worker.is_ready = lambda: " started " in worker.log() or self.assertIsNone(worker.process.poll(), worker.log())
        self.addCleanup(worker.kill)
        worker.start()

        def get(path, certificate="trusted", password="open:sesame", base=f"https://127.0.0.1:{port}"):
            context = ssl.create_default_context(cafile=f"{directory}/trusted.crt")
            if certificate:
                context.load_cert_chain(f"{directory}/{certificate}.pem")
            credentials = base64.b64encode(f"ann:{password}".encode()).decode()
            return fetch(base + path, context, Authorization=f"Basic {credentials}", Origin="https://ui")

        status, headers, _ = get("/connectors")
        self.assertEqual(
            (status, headers["X-Frame-Options"], headers["Access-Control-Allow-Origin"]), (200, "DENY", "https://ui")
        )
        self.assertEqual([get("/", None)[0], get("/", "stranger")[0], get("/", password="open")[0]], [403, 403, 401])
        self.assertEqual(
            [get("/admin/loggers")[0], get("/admin/loggers", base=f"http://127.0.0.1:{port + 1}")[0]], [404, 200]
        )

    def test_the_metrics_listener_serves_only_the_metrics_and_needs_no_password(self):
        directory, port = self.path("metrics"), self.cluster.port_base + 64
        os.mkdir(directory)
        append(f"{directory}/users", ["ann=secret"])
        worker = StandaloneWorker(
            self.cluster,
            directory,
            port,
            rest_basic_auth_file=f"{directory}/users",
            metrics_listener=f"127.0.0.1:{port + 1}",
        )
        worker.is_ready = lambda: " started " in worker.log() or self.assertIsNone(worker.process.poll(), worker.log())
        self.addCleanup(worker.kill)
        worker.start()
        status, _, text = fetch(f"http://127.0.0.1:{port + 1}/metrics")
        self.assertEqual(status, 200)
        self.assertIn("kafka_connect_connect_worker_metrics_connector_count", text)
        self.assertEqual(fetch(f"http://127.0.0.1:{port}/metrics")[0], 401)
        login = "Basic " + base64.b64encode(b"ann:secret").decode()
        for path in "/", "/connectors", "/admin/loggers", "/metrics/../connectors":
            self.assertEqual(fetch(f"http://127.0.0.1:{port + 1}{path}", Authorization=login)[0], 404, path)

    def test_a_standalone_worker_starts_a_connector_from_the_command_line_unless_the_offsets_file_is_corrupt(self):
        directory = self.path("files")
        os.mkdir(directory)
        worker = StandaloneWorker(
            self.cluster, directory, self.cluster.port_base + 63, file_connector_directories=self.directory
        )
        self.addCleanup(worker.kill)
        append(
            f"{directory}/c.properties",
            [f"{key}={value}" for key, value in self.source("loaded").items()] + ["name=loaded"],
        )
        # The worker's own file must come first, so it becomes part of the command.
        worker.command, worker.config = [*worker.command, worker.config], f"{directory}/c.properties"
        self.assertEqual(worker.start().request("GET", "/connectors")[1], ["loaded"])
        with socket.create_connection(("127.0.0.1", worker.port)) as connection:
            connection.sendall(b"PUT /connectors HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999999\r\n\r\n")
            self.assertIn(b" 413 ", connection.recv(100))
        self.assertEqual(worker.terminate(), 0)
        os.truncate(f"{directory}/offsets", 20)
        done = subprocess.run(worker.command, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, 1)
        self.assertIn("offsets is corrupt", done.stderr)
