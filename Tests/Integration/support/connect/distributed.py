"""Distributed Connect workers, and the tests that run with both Martlet and Apache Kafka as the broker."""

import base64
import json
import os
import signal
import ssl
import tempfile

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.connect.file_connectors import STRINGS, append, fetch, lines_of, make_certificate, states
from support.connect.standalone_worker import MARTLET, StandaloneWorker, TopicReader


def distributed_worker(cluster, directory, port, group, command=None, **properties):
    """Returns a worker of the Connect cluster `group`, which has not started yet."""
    topics = {
        f"{kind}.storage.{key}": value
        for kind in ("config", "offset", "status")
        for key, value in (("topic", f"{group}-{kind}"), ("replication.factor", min(cluster.size, 3)))
    }
    return StandaloneWorker(
        cluster,
        directory,
        port,
        command or [MARTLET[0], "connect-distributed"],
        group_id=group,
        **topics,
        offset_storage_file_filename=None,
        offset_storage_partitions=2,
        status_storage_partitions=2,
        heartbeat_interval_ms=500,
        file_connector_directories=directory,
        task_shutdown_graceful_timeout_ms=30000,
        **properties,
    )


class DistributedWorkerScenarios:
    """The tests that run with Martlet and with Apache Kafka as the broker."""

    def start_cluster(self, **settings):
        return self.enterContext(Cluster(1, **settings)).start(timeout=120)

    def setUp(self):
        self.cluster = self.start_cluster(
            group_initial_rebalance_delay_ms=0,
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
        )
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-connect-"))
        self.reader = TopicReader(self.cluster)
        self.addCleanup(self.reader.close)
        self.workers = []

    def start_workers(self, count, **properties):
        for number in range(count):
            worker = distributed_worker(
                self.cluster, self.directory, self.cluster.port_base + 60 + number, "g", **properties
            )
            self.addCleanup(worker.kill)
            self.workers.append(worker.start())
        return self.workers

    def wait_for(self, expected, read):
        def logs():
            return "\n".join(worker.log()[-2500:] for worker in self.workers)

        eventually(lambda: read() == expected, lambda: f"{expected}, not {read()}\n{logs()}")

    def source(self, name, /, **more):
        return {
            "connector.class": "FileStreamSource",
            "file": f"{self.directory}/{name}.in",
            "topic": name,
            **STRINGS,
            **more,
        }

    def owner(self, name, via):
        """Returns the worker on which the connector's first task is running, or None."""
        tasks = via.request("GET", f"/connectors/{name}/status")[1].get("tasks")
        running = tasks[0]["worker_id"] if tasks and tasks[0]["state"] == "RUNNING" else None
        return next((worker for worker in self.workers if running == f"127.0.0.1:{worker.port}"), None)

    def test_a_follower_worker_serves_requests_before_and_after_the_leader_is_killed(self):
        leader, follower = self.start_workers(2)
        path, output = f"{self.directory}/t.in", f"{self.directory}/t.out"
        append(path, ["one"])
        follower.create("in", self.source("t"))
        follower.create("out", {"connector.class": "FileStreamSink", "file": output, "topics": "t", **STRINGS})
        self.assertEqual(follower.request("GET", "/connectors")[1], ["in", "out"])
        self.assertEqual(follower.request("DELETE", "/connectors/in?forward=false")[0], 409)
        self.wait_for({leader, follower}, lambda: {self.owner(name, leader) for name in ("in", "out")})
        for name in "in", "out":
            self.assertEqual(follower.request("POST", f"/connectors/{name}/tasks/0/restart")[0], 204)
        self.assertEqual(leader.request("POST", "/connectors/in/tasks", [{"file": "/etc/passwd"}])[0], 400)
        self.assertEqual(leader.request("PUT", "/admin/loggers/root?scope=cluster", {"level": "DEBUG"})[0], 204)
        self.wait_for("DEBUG", lambda: follower.request("GET", "/admin/loggers/root")[1]["level"])
        self.wait_for([{"position": 4}, {"kafka_offset": 1}], lambda: [leader.offset("in"), leader.offset("out")])

        leader.kill()
        self.wait_for({follower}, lambda: {self.owner(name, follower) for name in ("in", "out")})
        append(path, ["two"])
        self.wait_for(["one", "two"], lambda: lines_of(output))

        self.assertEqual(follower.request("PUT", "/connectors/out/pause")[0], 202)
        self.assertEqual(follower.terminate(), 0)
        leader.start()
        self.wait_for([["RUNNING"] * 2, ["PAUSED"] * 2], lambda: [states(leader, "in"), states(leader, "out")])
        append(path, ["three"])
        self.wait_for([b"one", b"two", b"three"], lambda: [record.value() for record in self.reader.read("t")])

    def test_an_exactly_once_source_writes_no_duplicate_when_workers_die_or_freeze(self):
        workers = self.start_workers(2, exactly_once_source_support="enabled", session_timeout_ms=6000)
        path, written = f"{self.directory}/once.in", []

        def write_more():
            lines = [str(len(written) + number) for number in range(20000)]
            written.extend(lines)
            append(path, lines)

        settings = {"exactly.once.support": "required", "batch.size": "200", "offsets.storage.topic": "own-offsets"}
        settings["transaction.boundary.interval.ms"] = "100"
        for fault, boundary in (signal.SIGKILL, "poll"), (signal.SIGSTOP, "interval"):
            workers[1].create("once", self.source("once", **settings, **{"transaction.boundary": boundary}))
            victim = eventually(lambda: self.owner("once", workers[0]), "a running task")
            other = workers[1 - workers.index(victim)]
            before = len(self.reader.read("once"))
            write_more()
            eventually(lambda: len(self.reader.read("once")) > before, "the first records")
            victim.process.send_signal(fault)
            write_more()
            self.wait_for(other, lambda: self.owner("once", other))
            if fault == signal.SIGKILL:
                victim.process.wait()
                victim.start()
            else:
                victim.process.send_signal(signal.SIGCONT)
            self.wait_for({"position": os.path.getsize(path)}, lambda: other.offset("once"))
        self.assertEqual([record.value().decode() for record in self.reader.read("once")], written)
        self.assertEqual(workers[0].request("PUT", "/connectors/once/stop")[0], 204)
        self.assertEqual(workers[1].request("DELETE", "/connectors/once/offsets")[0], 200)
        self.assertEqual(workers[0].offset("once"), {})

    def test_a_source_task_writes_no_records_or_offsets_after_its_frozen_worker_has_lost_its_group_session(self):
        workers = self.start_workers(2, session_timeout_ms=6000, **{"task.shutdown.graceful.timeout.ms": 1})
        path, values = f"{self.directory}/t.in", lambda: [record.value() for record in self.reader.read("t")]
        append(path, ["one"])
        workers[0].create("in", self.source("t"))
        self.wait_for({"position": 4}, lambda: workers[0].offset("in"))
        zombie = eventually(lambda: self.owner("in", workers[0]), "a running task")
        other = workers[1 - workers.index(zombie)]
        zombie.process.send_signal(signal.SIGSTOP)
        self.wait_for(other, lambda: self.owner("in", other))
        append(path, ["two"])
        self.wait_for({"position": 8}, lambda: other.offset("in"))
        zombie.process.send_signal(signal.SIGCONT)
        self.wait_for(True, lambda: "groupJoined" in zombie.log().partition("groupSessionExpired")[2])
        self.assertEqual((values(), other.offset("in")), ([b"one", b"two"], {"position": 8}))

    def test_a_deleted_internal_topic_makes_the_worker_unhealthy_without_stopping_its_sinks(self):
        for number, kind in enumerate(["config", "offset", "status"]):
            worker = distributed_worker(self.cluster, self.directory, self.cluster.port_base + 60 + number, kind)
            self.addCleanup(worker.kill)
            self.workers.append(worker.start())
            worker.create(
                kind,
                {"connector.class": "FileStreamSink", "file": f"{self.directory}/{kind}.out", "topics": "t", **STRINGS},
            )
            self.wait_for(["RUNNING"] * 2, lambda: states(worker, kind))
            run("topics", "--bootstrap-server", self.cluster.bootstrap, "--delete", "--topic", f"{kind}-{kind}")
        self.cluster.create_topic("config-config", partitions=1, cleanup_policy="compact")
        for worker in self.workers:
            self.wait_for(True, lambda: "was deleted" in worker.request("GET", "/health")[1]["message"])
        append(f"{self.directory}/t.in", ["one"])
        configs, offsets, statuses = self.workers
        self.assertIn(
            "config-config was deleted", configs.request("PUT", "/connectors/in/config", self.source("t"))[1]["message"]
        )
        self.assertEqual(configs.request("GET", "/connectors/config/config")[1]["topics"], "t")
        offsets.create("in", self.source("t"))
        self.assertIn("offset-offset was deleted", eventually(lambda: offsets.failure("in"), offsets.log))
        statuses.create("in", self.source("t"))
        for kind in "config", "offset", "status":
            self.wait_for(["one"], lambda: lines_of(f"{self.directory}/{kind}.out"))
        self.assertEqual([worker.terminate() for worker in self.workers], [0] * 3)

    def test_a_worker_starts_even_if_its_properties_list_an_unavailable_config_provider(self):
        [worker] = self.start_workers(
            1,
            config_providers="secrets,env",
            config_providers_secrets_class="io.strimzi.kafka.KubernetesSecretConfigProvider",
            config_providers_env_class="org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        )
        self.wait_for(True, lambda: "Connectors that use this config provider will fail" in worker.log())
        worker.create("plain", self.source("t", note="${env:HOME}"))
        status, body = worker.request("PUT", "/connectors/secret/config", self.source("t", note="${secrets:a/b:c}"))
        self.assertEqual((status, "KubernetesSecretConfigProvider" in body["message"]), (400, True))

    def test_workers_forward_requests_over_https_with_the_credentials_of_a_jaas_file(self):
        pem, certificate = make_certificate(self.directory, "worker")
        append(f"{self.directory}/users", ["ann=secret"])
        append(
            f"{self.directory}/jaas",
            [
                "KafkaConnect { org.apache.kafka.connect.rest.basic.auth.extension."
                f'PropertyFileLoginModule required file="{self.directory}/users"; }};'
            ],
        )
        tls = {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": pem,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": certificate,
        }
        for port in self.cluster.port_base + 60, self.cluster.port_base + 61:
            worker = distributed_worker(
                self.cluster,
                self.directory,
                port,
                "g",
                listeners=f"https://127.0.0.1:{port}",
                rest_extension_classes="org.apache.kafka.connect.rest.basic.auth.extension."
                "BasicAuthSecurityRestExtension",
                **{f"listeners.https.{key}": value for key, value in {**tls, "ssl.client.auth": "required"}.items()},
            )
            self.addCleanup(worker.kill)
            worker.url, worker.context = f"https://127.0.0.1:{port}", ssl.create_default_context(cafile=certificate)
            worker.context.load_cert_chain(pem)
            worker.headers["Authorization"] = "Basic " + base64.b64encode(b"ann:secret").decode()
            self.assertRaisesRegex(AssertionError, "KAFKA_OPTS", worker.start)
            worker.command[:0] = "env", f"KAFKA_OPTS=-Djava.security.auth.login.config={self.directory}/jaas"
            self.workers.append(worker.start())
        append(f"{self.directory}/client", [f"{key}={value}" for key, value in tls.items()])
        tool = "connect", "--url", self.workers[1].url, "--rest-config", f"{self.directory}/client"
        self.assertIn("valid user name", run(*tool, "--user", "ann:wrong", "list", check=False).stderr)
        self.assertIn("--rest-config", run(*tool[:3], "--user", "ann:secret", "list", check=False).stderr)
        # The follower forwards the user's request, and then sends the leader the tasks of its own connector.
        for name in "a", "b":
            append(f"{self.directory}/{name}.in", [name])
            append(f"{self.directory}/{name}.json", [json.dumps(self.source(name, name=name))])
            run(*tool, "--user", "ann:secret", "apply", f"{self.directory}/{name}.json")
        self.wait_for([1, 1], lambda: [len(self.reader.read(name)) for name in "ab"])
        statuses = json.loads(run(*tool, "--user", "ann:secret", "list", "--json").stdout)["connectors"]
        self.assertEqual(len({status["workerId"] for status in statuses}), 2)

    def test_requests_between_workers_need_a_signature_even_with_the_eager_or_compatible_rebalance_protocol(self):
        for number, protocol in enumerate(["compatible", "eager"]):
            worker = distributed_worker(
                self.cluster, self.directory, self.cluster.port_base + 60 + number, "g", connect_protocol=protocol
            )
            self.addCleanup(worker.kill)
            self.workers.append(worker.start())
            self.wait_for(True, lambda: f"protocol={protocol}" in worker.log())
        append(f"{self.directory}/t.in", ["one"])
        worker.create("in", self.source("t"))
        self.wait_for(1, lambda: len(self.reader.read("t")))
        self.assertEqual(self.workers[0].request("POST", "/connectors/in/tasks", [{"file": "/etc/passwd"}])[0], 400)
        metrics = fetch(worker.url + "/metrics")[2]
        self.assertIn(f'rebalance_metrics_leader_name{{leader_name="{self.workers[0].url}/"}} 1', metrics)
        self.assertRegex(metrics, r"rebalance_metrics_time_since_last_rebalance_ms \d+")

    def test_a_worker_with_topic_creation_disabled_starts_after_the_cli_has_created_its_internal_topics(self):
        worker = distributed_worker(
            self.cluster,
            self.directory,
            self.cluster.port_base + 60,
            "g",
            internal_topics_automatic_creation_enable="false",
            status_storage_retention_ms=1234,
        )
        self.addCleanup(worker.kill)
        for line in "Created internal topic", "Internal topic already exists":
            self.assertEqual(
                run("connect-internal-topics", "create", "--worker-config", worker.config).stdout,
                "".join(f"{line}: g-{kind}\n" for kind in ("offset", "config", "status")),
            )
        self.assertRegex(
            run("topics", "--bootstrap-server", self.cluster.bootstrap, "--describe").stdout,
            r"g-status.*PartitionCount: 2.*retention.ms=1234",
        )
        worker.start()
        self.assertEqual(
            run("connect-internal-topics", "create", "--worker-config", "absent", check=False).returncode, 2
        )

    def test_a_source_task_shows_an_error_in_its_status_while_kafka_acknowledges_no_records(self):
        [worker] = self.start_workers(1)
        append(f"{self.directory}/t.in", ["one"])
        worker.create("in", self.source("t", **{"producer.override.bootstrap.servers": "127.0.0.1:1"}))
        self.wait_for(
            True,
            lambda: (
                "task 0 is retrying: Kafka has acknowledged no record"
                in run("connect", "--url", worker.url, "status", "in").stdout
            ),
        )

    def test_a_worker_refuses_to_start_if_its_internal_topics_are_misconfigured(self):
        worker = distributed_worker(
            self.cluster,
            self.directory,
            self.cluster.port_base + 60,
            "g",
            internal_topics_automatic_creation_enable="false",
        )
        self.addCleanup(worker.kill)
        self.assertRaisesRegex(AssertionError, "g-offset does not exist", worker.start)
        for kind in "offset", "status", "config":
            self.cluster.create_topic(f"g-{kind}", partitions=2, cleanup_policy="compact")
        self.assertRaisesRegex(AssertionError, "g-config has 2 partitions", worker.start)
