"""Tests the child process in which a node runs the web console and the schema registry."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import threading

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from support.cluster import BINARY, child_processes, run
from support.connect.databases import eventually
from support.console.child_process import ChildProcessTest
from support.console.console_client import ConsoleClient
from support.schemas.schema_registry import record_schema
from support.security.certificates import Certificates

MIB = 2**20
SECRET = "planted-secret-7f3a"


def has_exited(pid):
    """Whether all threads of a process have exited. An orphan can stay a zombie if no init process reaps it."""
    try:
        with open(f"/proc/{pid}/stat") as file:
            return file.read().rpartition(")")[2].split()[0] == "Z" and len(os.listdir(f"/proc/{pid}/task")) == 1
    except (FileNotFoundError, ProcessLookupError):
        return True


def freeze(pid):
    """Stops a process, and waits until all its threads have stopped. Until then, a thread can accept a connection."""

    def is_stopped(thread):
        try:
            with open(f"/proc/{pid}/task/{thread}/stat") as file:
                return file.read().rpartition(")")[2].split()[0] == "T"
        except (FileNotFoundError, ProcessLookupError):
            return True

    os.kill(pid, signal.SIGSTOP)
    eventually(lambda: all(map(is_stopped, os.listdir(f"/proc/{pid}/task"))), "the stop of all threads")


class Traffic:
    """A producer and a consumer that run in the background, and that fail the test after any error or lost record."""

    def __init__(self, test, topic, prefix):
        self.test, self.topic, self.prefix = test, topic, prefix
        self.errors, self.sent, self.received, self.is_done = [], 0, [], threading.Event()
        settings = {"bootstrap.servers": test.cluster.bootstrap, "error_cb": self.errors.append}
        self.producer = Producer({**settings, "retries": 0, "acks": "all"})
        self.consumer = Consumer({**settings, "group.id": "traffic", "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(topic, 0, 0)])
        self.thread = threading.Thread(target=self.produce)

    def produce(self):
        while not self.is_done.wait(0.02):
            self.producer.produce(
                self.topic,
                self.prefix + b"%d" % self.sent,
                on_delivery=lambda error, _: error and self.errors.append(error),
            )
            self.sent += 1
            self.producer.poll(0)
            self.consume()

    def consume(self):
        for message in self.consumer.consume(1_000, 0):
            self.received.append(message.error() or message.value())
        return len(self.received)

    def __enter__(self):
        self.thread.start()
        eventually(lambda: self.received, "the first record")
        return self

    def __exit__(self, kind, value, trace):
        self.is_done.set()
        self.thread.join()
        with contextlib.closing(self.consumer):
            if kind is None:
                self.test.assertEqual((self.producer.flush(90), self.errors), (0, []))
                eventually(lambda: self.consume() >= self.sent, "all records")
                self.test.assertEqual(self.received, [self.prefix + b"%d" % n for n in range(self.sent)])


class Faults(ChildProcessTest):
    def exhaust_memory(self):
        """Makes the console fetch a batch that exceeds its memory limit, until the node kills the child process."""
        self.registry.register("large-value", record_schema("Large"))
        self.cluster.create_topic("large", max_message_bytes=40 * MIB)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "message.max.bytes": 40 * MIB})
        producer.produce("large", bytes(30 * MIB))
        self.assertEqual(producer.flush(90), 0)

        def browse(_):
            with contextlib.suppress(OSError, http.client.HTTPException):
                ConsoleClient(self.console.port).send("GET", "/api/records?topic=large&from=earliest")

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            eventually(lambda: list(pool.map(browse, range(8))) and self.restarts("memory"), "the memory limit")

    def test_kafka_clients_are_unaffected_when_the_child_process_is_killed_frozen_or_out_of_memory(self):
        self.start(child_process_memory_max_bytes=20 * MIB)
        self.cluster.create_topic("checked", confluent_value_schema_validation="true")
        with Traffic(self, "checked", self.register("checked-value", "Checked")):
            child = self.running_child()
            for number in signal.SIGKILL, signal.SIGSEGV:
                os.kill(child, number)
                self.assert_probes_work()
                child = self.running_child(replacing=child)
            self.assertEqual(self.restarts("exited"), 2)

            freeze(child)
            self.assert_probes_work()
            status, body = self.console.send("GET", "/api/cluster")
            self.assertEqual((status, self.console.headers["Retry-After"]), (503, "5"))
            self.assertIn(b"The broker is not affected", body)
            child = self.running_child(replacing=child)
            self.assertEqual(self.restarts("unresponsive"), 1)

            self.exhaust_memory()
            self.assertIn("raise child.process.memory.max.bytes", self.node.tail(1_000))
            self.running_child(replacing=child)
            self.assertEqual(self.registry.ok("GET", "/subjects"), ["checked-value", "large-value"])
        self.assertIsNone(self.node.process.poll())

    def test_a_child_process_limited_to_32_mib_can_browse_search_and_export_large_records(self):
        self.start(child_process_memory_max_bytes=32 * MIB)
        item = {"type": "record", "name": "R", "fields": [{"name": "n" * 1_000, "type": "null"}]}
        schema = self.registry.register("expanding-value", json.dumps({"type": "array", "items": item}))
        values = {
            "escaped": [b"\1" * 60_000] * 400,
            "documents": [b"[" + b"0," * 400_000 + b"0]"] * 8,
            "compressed": [bytes(25 * MIB)],
            # Each record is an array of 50,000 items, and decodes to 50 MB.
            "expanding": [b"\0" + schema.to_bytes(4, "big") + b"\xa0\x8d\x06\0"] * 4,
        }
        settings = {"compression.type": "zstd", "message.max.bytes": 30 * MIB}
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, **settings})
        for topic in values:
            self.cluster.create_topic(topic)
            for value in values[topic]:
                producer.produce(topic, value)
        self.assertEqual(producer.flush(90), 0)
        child = self.running_child()

        def try_to_read(target):
            # Two of these responses exceed the limit of unread responses, so the server can drop the older one.
            with contextlib.suppress(http.client.IncompleteRead):
                return (status := ConsoleClient(self.console.port).send("GET", target)[0]) != 429 and status

        def read(target):
            return eventually(lambda: try_to_read(target), "a free slot and a complete response")

        routes = "records?limit=500", "records?from=earliest&filter=value.0%3D1", "records/export?from=earliest"
        targets = [f"/api/{route}&topic={topic}" for topic in values for route in routes for _ in range(3)]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            self.assertEqual(set(pool.map(read, targets)), {200})
        self.assertEqual(self.node.child(), child)
        self.assertTrue(self.console.get("records", topic="escaped", limit=500)["records"])
        self.assertIn("was skipped", self.console.get("records", topic="compressed")["warnings"][0])

    def test_a_child_process_that_keeps_crashing_is_restarted_with_backoff_while_clients_receive_503(self):
        self.start()
        self.running_child()

        def kill_until_long_backoff():
            with contextlib.suppress(ProcessLookupError):
                if child := self.node.child():
                    os.kill(child, signal.SIGKILL)
            return "backoff=5000ms" in self.node.tail()

        eventually(kill_until_long_backoff, "the longest backoff")
        self.assertEqual(self.registry.error("GET", "/subjects"), 503)
        self.assertEqual(self.console.send("GET", "/")[0], 503)
        self.assertEqual((self.restarts("exited"), self.metric("martlet_child_process_running")), (7, 0))
        self.running_child()
        self.assertEqual(self.registry.ok("GET", "/subjects"), [])

    def test_a_pending_connection_is_served_by_the_new_child_process_after_the_old_child_process_is_killed(self):
        self.start()
        child = self.running_child()
        freeze(child)
        connection = http.client.HTTPConnection("127.0.0.1", self.registry.port, timeout=90)
        self.addCleanup(connection.close)
        connection.request("GET", "/subjects")
        os.kill(child, signal.SIGKILL)
        self.assertEqual(connection.getresponse().status, 200)

    def test_schema_id_validation_sees_new_and_deleted_schemas_after_the_child_process_restarts(self):
        self.start()
        self.cluster.create_topic("checked", confluent_value_schema_validation="true")
        first = self.register("checked-value", "First")
        self.assertIsNone(self.produce("checked", first))
        child = self.running_child()
        os.kill(child, signal.SIGKILL)
        self.running_child(replacing=child)
        for query in "", "?permanent=true":
            self.registry.ok("DELETE", f"/subjects/checked-value{query}")
        eventually(lambda: self.produce("checked", first) == KafkaError.INVALID_RECORD, "the deletion")
        self.assertIsNone(self.produce("checked", self.register("checked-value", "Second")))

    def test_the_node_itself_responds_to_https_requests_while_the_child_process_is_frozen(self):
        self.prepare()
        certificates = Certificates(os.path.join(self.cluster.directory, "console"))
        self.node.write_config(
            console_ssl_keystore_type="PEM", console_ssl_keystore_location=certificates.make("console")
        )
        self.cluster.start(120)
        self.console.context = ssl.create_default_context(cafile=certificates.authority)
        freeze(self.running_child())
        self.assertEqual(self.console.send("GET", "/")[0], 503)
        self.assertEqual(self.console.send("GET", "/ready"), (200, b"ready\n"))


class Lifecycle(ChildProcessTest):
    def test_the_child_process_starts_on_first_use_and_inherits_no_files_or_secrets(self):
        self.start(delegation_token_secret_key=SECRET)
        self.cluster.create_topic("t")
        self.assert_probes_work()
        socket.create_connection(("127.0.0.1", self.registry.port)).close()
        self.assertIsNone(self.node.child())
        self.assertEqual(self.registry.ok("GET", "/subjects"), [])
        process = f"/proc/{self.node.child()}"
        for name in "cmdline", "environ":
            with open(f"{process}/{name}") as file:
                self.assertNotIn(SECRET, file.read())
        with open(f"{process}/oom_score_adj") as file:
            self.assertEqual(file.read(), "1000\n")
        files = set()
        for descriptor in os.listdir(f"{process}/fd"):
            with contextlib.suppress(FileNotFoundError):
                files.add(os.readlink(f"{process}/fd/{descriptor}"))
        self.assertEqual({path for path in files if path.startswith(self.cluster.directory)}, {self.node.log})

    def test_the_node_reports_the_metrics_of_the_child_process_and_sets_its_log_levels(self):
        self.start()
        self.registry.ok("GET", "/subjects")
        eventually(lambda: self.metric('martlet_schema_registry_responses_total{status="200"}') == 1, "the counter")
        self.assertEqual(self.metric("martlet_child_process_running"), 1)
        self.assertTrue(
            0
            < self.metric("martlet_child_process_memory_bytes")
            < self.metric("martlet_child_process_memory_max_bytes")
        )

        def set_level(level):
            run(
                "configs",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--alter",
                "--broker-logger",
                "1",
                "--add-config",
                f"console={level}",
            )

        set_level("ERROR")
        child = self.node.child()
        os.kill(child, signal.SIGKILL)
        self.running_child(replacing=child)
        self.assertEqual(self.console.send("GET", "/api/%ff")[0], 400)
        set_level("WARN")
        other = ConsoleClient(self.console.port, source="127.0.0.2")
        eventually(
            lambda: (
                other.send("POST", "/api/login", Content_Length=str(2**30))[0] == 413
                and "The request body exceeds" in self.node.tail()
            ),
            "the log line of the second rejection",
        )
        self.assertNotIn("malformed", self.node.tail(1_000))

    def test_killing_a_node_also_ends_its_frozen_child_process_so_that_the_node_can_restart_at_once(self):
        self.start()
        self.register("s", "S")
        child = self.running_child()
        freeze(child)
        self.node.kill()
        self.node.start()
        eventually(lambda: has_exited(child), "the exit of the child process")
        self.node.wait_ready(120)
        self.assertEqual(self.registry.ok("GET", "/subjects"), ["s"])

    def test_a_controlled_shutdown_ends_a_frozen_child_process_and_does_not_restart_it(self):
        self.start()
        for is_frozen in False, True:
            self.register("s", "S")
            child = self.running_child()
            if is_frozen:
                freeze(child)
            # A terminal sends Ctrl-C to the whole process group.
            os.killpg(self.node.process.pid, signal.SIGINT)
            self.assertEqual(self.node.process.wait(90), 0)
            self.assertTrue(has_exited(child))
            self.assertNotIn("childProcessRestarting", self.node.tail(1_000))
            self.node.start()
            self.node.wait_ready(120)

    def test_the_child_process_can_start_after_the_binary_was_replaced_on_disk(self):
        self.prepare()
        self.node.binary = os.path.join(self.cluster.directory, "martlet")
        shutil.copy(BINARY, self.node.binary)
        self.cluster.start(120)
        os.remove(self.node.binary)
        shutil.copy("/bin/false", self.node.binary)
        self.assertEqual(self.console.send("GET", "/")[0], 200)

    def test_a_node_that_runs_as_pid_1_restarts_its_child_process_and_leaves_no_zombie_process(self):
        prefix = ["unshare", "--pid", "--kill-child", "--mount-proc"]
        if subprocess.run([*prefix, "true"], capture_output=True).returncode != 0:
            self.skipTest("needs permission to create a PID namespace")
        self.prepare()
        self.node.prefix = prefix
        self.cluster.start(120)
        self.assertEqual(self.console.send("GET", "/")[0], 200)
        [node] = child_processes(self.node.process.pid)
        [child] = child_processes(node)
        os.kill(child, signal.SIGKILL)
        eventually(lambda: self.restarts("exited") == 1 and self.console.send("GET", "/")[0] == 200, "the restart")
        self.assertEqual([has_exited(pid) for pid in child_processes(node)], [False])
        os.kill(node, signal.SIGTERM)
        self.assertEqual(self.node.process.wait(90), 0)
