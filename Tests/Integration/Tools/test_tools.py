"""Tests the tools against a running cluster, an unreachable cluster and an unresponsive cluster."""

import concurrent.futures
import contextlib
import json
import os
import pty
import re
import select
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest

from support.clients.raw_client import frame, read_frame, sized
from support.cluster import BINARY, PORT_BASE, ROOT, Cluster, run
from support.cluster_tools import CLUSTER_TOOLS

LIMIT = 60


def events(text):
    return [json.loads(line) for line in text.splitlines()]


class OnACluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # Limit a client's burst to one second's worth of its quota.
        cls.cluster = Cluster(3, quota_window_num="2")
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def topic(self, partitions=1, **configs):
        name = self.id().split(".")[-1]
        self.cluster.create_topic(name, partitions, 3, **configs)
        return name

    def tool(self, *arguments, **more):
        return run(*arguments, "--bootstrap-server", self.cluster.bootstrap, **more)

    def started(self, *arguments):
        process = subprocess.Popen(
            [BINARY, *arguments, "--bootstrap-server", self.cluster.bootstrap],
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.addCleanup(process.stderr.close)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def next_event(self, process, name):
        for line in process.stdout:
            event = json.loads(line)
            if event["name"] == name:
                return event
        self.fail(f"no {name}: {process.stderr.read()}")

    # Quotas

    def produce_seconds(self, topic, client):
        began = time.monotonic()
        self.tool(
            "producer-perf-test",
            "--topic",
            topic,
            "--num-records",
            "600",
            "--record-size",
            "1000",
            "--throughput",
            "-1",
            "--command-property",
            f"client.id={client}",
            check=True,
        )
        return time.monotonic() - began

    def test_client_quota_throttles_only_the_matching_client_id(self):
        topic = self.topic()
        limits = "producer_byte_rate=200000,consumer_byte_rate=200000"
        self.tool("configs", "--alter", "--client", "slow", "--add-config", limits, check=True)
        self.assertEqual(
            self.tool("configs", "--describe", "--entity-type", "clients", check=True).stdout,
            "Quota configs for client-id 'slow' are consumer_byte_rate=200000.0, producer_byte_rate=200000.0\n",
        )
        self.assertGreater(self.produce_seconds(topic, "slow"), 1.8)
        self.assertLess(self.produce_seconds(topic, "fast"), 1.8)
        began = time.monotonic()
        self.tool(
            "consumer-perf-test",
            "--topic",
            topic,
            "--num-records",
            "1200",
            "--fetch-size",
            "100000",
            "--command-property",
            "client.id=slow",
            check=True,
        )
        self.assertGreater(time.monotonic() - began, 4)
        self.tool(
            "configs",
            "--alter",
            "--client",
            "slow",
            "--delete-config",
            "producer_byte_rate,consumer_byte_rate",
            check=True,
        )
        self.assertEqual(self.tool("configs", "--describe", "--client", "slow", check=True).stdout, "")
        self.assertLess(self.produce_seconds(topic, "slow"), 1.8)

    def test_configs_tool_manages_scram_credentials_and_quotas_of_a_user(self):
        def alter(*words, check=True):
            return self.tool("configs", "--alter", *words, check=check)

        both = "SCRAM-SHA-256=[iterations=8192,password=a,b],SCRAM-SHA-512=[password=secret]"
        self.assertIn("cannot be altered twice", alter("--user", "ann", "--add-config", both, check=False).stderr)
        for credential in "SCRAM-SHA-256=[iterations=8192,password=a,b]", "SCRAM-SHA-512=[password=secret]":
            done = alter("--user", "ann", "--add-config", credential)
            self.assertEqual(done.stdout, "Completed updating config for user ann.\n")
        alter("--user", "ann", "--add-config", "producer_byte_rate=1000000")
        alter("--user", "ben", "--add-config", "SCRAM-SHA-256=[password=x]")
        ann = (
            "SCRAM credential configs for user-principal 'ann' are "
            "SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=4096\n"
        )
        self.assertEqual(
            self.tool("configs", "--describe", "--entity-type", "users", check=True).stdout,
            "Quota configs for user-principal 'ann' are producer_byte_rate=1000000.0\n"
            + ann
            + "SCRAM credential configs for user-principal 'ben' are SCRAM-SHA-256=iterations=4096\n",
        )
        for words in (
            ["--user", "ann", "--add-config", "SCRAM-SHA-256=[password=x],producer_byte_rate=1"],
            ["--user", "ann", "--add-config", "SCRAM-SHA-256=[iterations=1,password=x]"],
            ["--user", "cy", "--delete-config", "SCRAM-SHA-256"],
            ["--user-defaults", "--add-config", "SCRAM-SHA-256=[password=x]"],
            ["--client", "c", "--add-config", "SCRAM-SHA-256=[password=x]"],
        ):
            with self.subTest(words):
                rejected = alter(*words, check=False)
                self.assertEqual((rejected.returncode, rejected.stdout), (1, ""))
        alter("--user", "ann", "--delete-config", "SCRAM-SHA-512")
        alter("--user", "ann", "--delete-config", "producer_byte_rate")
        alter("--user", "ben", "--delete-config", "SCRAM-SHA-256")
        self.assertEqual(
            self.tool("configs", "--describe", "--entity-type", "users", check=True).stdout,
            "SCRAM credential configs for user-principal 'ann' are SCRAM-SHA-256=iterations=8192\n",
        )

    def test_configs_tool_accepts_a_misspelled_broker_setting_with_a_warning(self):
        alter = "configs", "--bootstrap-server", self.cluster.bootstrap, "--alter", "--broker-defaults"
        for change in ("--add-config", "log.retenion.ms=1"), ("--delete-config", "log.retenion.ms"):
            done = run(*alter, *change)
            self.assertEqual(done.stdout, "Completed updating default config for brokers in the cluster.\n")
            self.assertEqual(
                done.stderr,
                "warning: log.retenion.ms is not a known broker setting, so Martlet ignores "
                "it (did you mean log.retention.ms?).\n",
            )
        for change in ("--add-config", "num.io.threads=8"), ("--delete-config", "num.io.threads"):
            self.assertIn("num.io.threads has no effect", run(*alter, *change).stderr)

    def test_connection_creation_rate_quota_limits_connections_per_ip(self):
        self.tool("configs", "--alter", "--ip", "127.0.0.2", "--add-config", "connection_creation_rate=3", check=True)
        counts = {"127.0.0.2": 0, "127.0.0.3": 0}
        for address in counts:
            for _ in range(9):
                with socket.create_connection(("127.0.0.1", self.cluster.nodes[1].port), LIMIT, (address, 0)) as peer:
                    # The broker closes a connection over the limit at its first request, unless that is a broker's.
                    with contextlib.suppress(ConnectionResetError, BrokenPipeError):
                        peer.sendall(frame("ApiVersions", 0, client_id=None))
                        counts[address] += len(peer.recv(1))
                time.sleep(0.05)
        self.assertEqual(counts["127.0.0.3"], 9)
        self.assertLess(counts["127.0.0.2"], 8)
        self.assertGreater(counts["127.0.0.2"], 2)

    def test_producer_perf_test_writes_records_in_transactions(self):
        topic = self.topic(2)
        output = self.tool(
            "producer-perf-test",
            "--topic",
            topic,
            "--num-records",
            "900",
            "--record-size",
            "10",
            "--throughput",
            "600",
            "--transactional-id",
            topic,
            "--transaction-duration-ms",
            "300",
            check=True,
        ).stdout
        self.assertIn("900 records sent", output)
        described = self.tool("transactions", "describe", "--transactional-id", topic, check=True).stdout
        self.assertIn("CompleteCommit", described)
        read = self.tool(
            "console-consumer",
            "--topic",
            topic,
            "--from-beginning",
            "--isolation-level",
            "read_committed",
            "--max-messages",
            "900",
            "--timeout-ms",
            "20000",
            check=True,
        ).stdout
        self.assertEqual(len(read.splitlines()), 900)
        # Each commit writes a marker to every partition in the transaction.
        ends = self.tool("get-offsets", "--topic", topic, check=True).stdout
        self.assertGreater(sum(int(line.split(":")[2]) for line in ends.splitlines()), 903)
        self.tool("transactions", "forceTerminateTransaction", "--transactionalId", topic, check=True)
        rejected = self.tool("transactions", "forceTerminateTransaction", "--transactionalId", "nope", check=False)
        self.assertEqual(
            (rejected.returncode, rejected.stderr),
            (1, "Failed to force terminate transactionalId `nope`: TRANSACTIONAL_ID_NOT_FOUND\n"),
        )

    # Verifiable clients

    def test_verifiable_producer_reports_every_acknowledged_record(self):
        topic = self.topic(2)
        reported = events(
            self.tool(
                "verifiable-producer",
                "--topic",
                topic,
                "--max-messages",
                "300",
                "--value-prefix",
                "7",
                "--repeating-keys",
                "5",
            ).stdout
        )
        self.assertEqual(reported[0]["name"], "startup_complete")
        self.assertEqual([event["name"] for event in reported[-2:]], ["shutdown_complete", "tool_data"])
        sent = reported[1:-2]
        self.assertEqual({event["name"] for event in sent}, {"producer_send_success"})
        self.assertEqual(sorted(event["value"] for event in sent), sorted(f"7.{n}" for n in range(300)))
        self.assertEqual({event["key"] for event in sent}, set("01234"))
        total = reported[-1]
        self.assertEqual((total["sent"], total["acked"], total["target_throughput"]), (300, 300, -1))

    def test_verifiable_producer_flushes_and_exits_cleanly_on_sigterm(self):
        process = self.started("verifiable-producer", "--topic", self.topic(), "--throughput", "200")
        for _ in range(5):
            self.next_event(process, "producer_send_success")
        process.send_signal(signal.SIGTERM)
        total = self.next_event(process, "tool_data")
        self.assertEqual(process.wait(LIMIT), 0)
        self.assertEqual(total["sent"], total["acked"])
        self.assertEqual(total["target_throughput"], 200)

    def test_verifiable_consumer_reports_assignments_records_and_commits(self):
        topic = self.topic()
        self.tool("verifiable-producer", "--topic", topic, "--max-messages", "100")
        for protocol in "classic", "consumer":
            with self.subTest(protocol=protocol):
                reported = events(
                    self.tool(
                        "verifiable-consumer",
                        "--topic",
                        topic,
                        "--group-id",
                        f"{topic}-{protocol}",
                        "--group-protocol",
                        protocol,
                        "--max-messages",
                        "100",
                        "--verbose",
                    ).stdout
                )
                names = [event["name"] for event in reported]
                self.assertEqual((names[0], names[-1]), ("startup_complete", "shutdown_complete"))
                self.assertEqual(
                    reported[names.index("partitions_assigned")]["partitions"], [{"topic": topic, "partition": 0}]
                )
                records = [event for event in reported if event["name"] == "record_data"]
                self.assertEqual([event["value"] for event in records], [str(n) for n in range(100)])
                consumed = [event for event in reported if event["name"] == "records_consumed"]
                self.assertEqual(sum(event["count"] for event in consumed), 100)
                commits = [event for event in reported if event["name"] == "offsets_committed"]
                self.assertTrue(all(event["success"] for event in commits))
                self.assertEqual(commits[-1]["offsets"], [{"topic": topic, "partition": 0, "offset": 100}])

    def left(self, group):
        """Returns whether the group has no active members."""
        output = self.tool("consumer-groups", "--describe", "--group", group, "--members", check=False)
        return "has no active members" in output.stdout + output.stderr

    def test_verifiable_consumer_leaves_its_group_on_sigterm(self):
        topic = self.topic()
        for turn in range(5):
            group = f"{topic}-{turn}"
            process = self.started("verifiable-consumer", "--topic", topic, "--group-id", group)
            self.next_event(process, "partitions_assigned")
            process.send_signal(signal.SIGTERM)
            self.next_event(process, "shutdown_complete")
            self.assertEqual(process.wait(LIMIT), 0)
            self.assertTrue(self.left(group))

    def test_console_consumer_leaves_its_group_on_sigint(self):
        topic = self.topic()
        self.tool("verifiable-producer", "--topic", topic, "--max-messages", "1")
        for turn in range(5):
            group = f"{topic}-{turn}"
            process = self.started("console-consumer", "--topic", topic, "--group", group, "--from-beginning")
            self.assertEqual(process.stdout.readline(), "0\n")
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(LIMIT), 130)
            self.assertTrue(self.left(group))

    def test_console_consumer_commits_only_the_records_it_printed(self):
        topic = self.topic()
        self.tool("verifiable-producer", "--topic", topic, "--max-messages", "12")
        printed = [
            self.tool(
                "console-consumer", "--topic", topic, "--group", topic, "--from-beginning", "--max-messages", "3"
            ).stdout.split()
            for _ in range(2)
        ]
        self.assertEqual(printed, [["0", "1", "2"], ["3", "4", "5"]])
        for first in 6, 9:
            reported = events(
                self.tool(
                    "verifiable-consumer",
                    "--topic",
                    topic,
                    "--group-id",
                    topic,
                    "--enable-autocommit",
                    "--verbose",
                    "--max-messages",
                    "3",
                ).stdout
            )
            self.assertEqual(
                [event["value"] for event in reported if event["name"] == "record_data"],
                [str(first + index) for index in range(3)],
            )

    def test_console_consumer_with_a_pattern_reads_topics_created_later(self):
        name = self.id().split(".")[-1]
        process = self.started(
            "console-consumer",
            "--include",
            f"{name}.*",
            "--from-beginning",
            "--timeout-ms",
            "-1",
            "--command-property",
            "metadata.max.age.ms=100",
            "--max-messages",
            "2",
        )
        for topic in name, f"{name}-2":
            self.cluster.create_topic(topic)
            self.tool("console-producer", "--topic", topic, input=f"{topic}\n", check=True)
            self.assertEqual(process.stdout.readline(), f"{topic}\n")
        self.assertEqual(process.wait(LIMIT), 0)

    def test_console_producer_sends_the_lines_before_an_invalid_line(self):
        topic = self.topic()
        done = self.tool(
            "console-producer",
            "--topic",
            topic,
            "--reader-property",
            "parse.key=true",
            check=False,
            input="a\t1\nb\t2\nbad\nc\t3\n",
        )
        self.assertEqual(done.returncode, 1)
        self.assertIn("line number 3", done.stderr)
        self.assertEqual(self.tool("get-offsets", "--topic", topic).stdout, f"{topic}:0:2\n")

    def test_console_tools_preserve_a_bulk_load_whose_batches_exceed_the_limit_of_the_topic(self):
        lines = "".join(f"{number}\t{'x' * (number % 200)}\n" for number in range(20_000))
        for acks in "all", "0":
            topic = f"console-bulk-{acks}"
            self.cluster.create_topic(topic, max_message_bytes=20_000)
            options = ["--reader-property", "parse.key=true", "--request-required-acks", acks]
            self.tool("console-producer", "--topic", topic, *options, input=lines, check=True)
            options = ["--from-beginning", "--max-messages", "20000", "--formatter-property", "print.key=true"]
            self.assertTrue(self.tool("console-consumer", "--topic", topic, *options).stdout == lines, acks)

    def test_console_producer_flushes_buffered_records_on_sigint(self):
        topic = self.topic()
        intake, typing = os.pipe()
        process = subprocess.Popen(
            [
                BINARY,
                "console-producer",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--topic",
                topic,
                "--timeout",
                "600000",
            ],
            stdin=intake,
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.addCleanup(os.close, typing)
        # The producer reads the unfinished third line only after it has buffered the records of the first two lines.
        deadline = time.monotonic() + LIMIT
        for text in b"one\ntwo\n", b"thr":
            os.write(typing, text)
            while select.select([intake], [], [], 0)[0]:
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.01)
        os.close(intake)
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(LIMIT), 130)
        self.assertEqual(self.tool("get-offsets", "--topic", topic).stdout, f"{topic}:0:2\n")

    def test_console_consumer_exits_when_its_output_pipe_closes(self):
        topic = self.topic()
        self.tool("console-producer", "--topic", topic, input="1\n2\n3\n4\n", check=True)
        command = (
            f"{BINARY} console-consumer --bootstrap-server {self.cluster.bootstrap} --topic {topic} --from-beginning"
        )
        done = subprocess.run(["bash", "-c", f"{command} | head -n 2"], capture_output=True, text=True, timeout=LIMIT)
        self.assertEqual(done.stdout, "1\n2\n")

    def test_e2e_latency_tool_reports_latency(self):
        topic = self.topic(2)
        for name in "e2e-latency", "end-to-end-latency":
            output = self.tool(
                name,
                "--topic",
                topic,
                "--num-records",
                "20",
                "--producer-acks",
                "all",
                "--record-size",
                "10",
                "--record-key-size",
                "4",
                "--num-headers",
                "2",
                "--record-header-key-size",
                "3",
                "--record-header-size",
                "-1",
            ).stdout
            self.assertRegex(
                output,
                r"\A0\t[\d.]+\nAvg latency: \d+\.\d{4} ms\n"
                r"Percentiles: 50th = \d+, 99th = \d+, 99.9th = \d+\n\Z",
            )
        older = run("e2e-latency", self.cluster.bootstrap, topic + "-made", "5", "1", "10")
        self.assertIn("Will create topic with 1 partition(s)", older.stdout)
        self.assertIn("deprecated", older.stderr)

    # Verify

    def test_verify_tool_reports_that_identical_replicas_match(self):
        topic = self.topic(3)
        self.tool("verifiable-producer", "--topic", topic, "--max-messages", "500")
        compacted = topic + "-compacted"
        self.cluster.create_topic(compacted, 1, 3, cleanup_policy="compact")
        self.tool("verifiable-producer", "--topic", compacted, "--max-messages", "200", "--repeating-keys", "7")
        done = self.tool("verify", "--topics-include", re.escape(topic) + ".*", "--fetch-size", "700")
        self.assertIn(f"{compacted}-0: replicas", done.stdout)
        self.assertIn("agree on offsets 0 to 199", done.stdout)
        self.assertIn("The replicas of all 4 partitions agree.", done.stdout)

    def test_verify_tool_fails_for_an_unknown_topic(self):
        done = self.tool("verify", "--topic", "nowhere", check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("'nowhere'", done.stderr)

    # Doctor

    def findings(self, *arguments, **more):
        done = run("doctor", "--json", *arguments, check=False, **more)
        self.assertNotEqual(done.returncode, 1, done.stderr)
        return json.loads(done.stdout)["findings"], done.returncode

    def test_doctor_tool_finds_no_problem_on_a_healthy_node(self):
        node = self.cluster.nodes[1]
        found, _ = self.findings("--config", node.config)
        self.assertEqual([f for f in found if f["check"] != "file-limit"], [])

    def test_doctor_tool_detects_a_cluster_id_mismatch_and_ports_in_use(self):
        with tempfile.TemporaryDirectory(prefix="martlet-doctor-") as directory:
            node = self.cluster.nodes[1]
            properties = dict(node.properties)
            properties["log.dirs"] = os.path.join(directory, "data")
            config = os.path.join(directory, "server.properties")
            with open(config, "w") as file:
                for key, value in properties.items():
                    file.write(f"{key}={value}\n")
            found, code = self.findings("--config", config)
            self.assertIn(("error", "directory"), [(f["severity"], f["check"]) for f in found])
            self.assertEqual(code, 3)
            run("storage", "format", "-t", run("storage", "random-uuid").stdout.strip(), "-c", config)
            found, code = self.findings("--config", config)
            checks = {f["check"] for f in found if f["severity"] == "error"}
            self.assertEqual((checks, code), ({"port", "other-cluster"}, 3))
            with open(config, "a") as file:
                file.write("num.partitions=none\n")
            found, code = self.findings("--config", config)
            self.assertEqual([f["check"] for f in found], ["configuration"])
            self.assertIn("none", found[0]["evidence"])


class DroppingProxy(threading.Thread):
    """A proxy for one node that drops the first response for one API key and closes that connection."""

    def __init__(self, port, behind, api):
        super().__init__(daemon=True)
        self.behind, self.api = behind, api
        self.lost = 0
        self.socket = socket.create_server(("127.0.0.1", port))

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.socket.accept()
                threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def end(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.join()
        self.socket.close()

    def serve(self, client):
        """Forwards one request at a time, which is how the tools send them."""
        with client, socket.create_connection(("127.0.0.1", self.behind)) as node, contextlib.suppress(OSError):
            while request := read_frame(client):
                node.sendall(sized(request))
                if (response := read_frame(node)) is None:
                    return
                if int.from_bytes(request[:2], "big") == self.api and not self.lost:
                    self.lost += 1
                    return
                client.sendall(sized(response))


class LostResponse(unittest.TestCase):
    def begin(self, api):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        proxy = DroppingProxy(PORT_BASE + 50, cluster.port(1), api)
        proxy.start()
        self.addCleanup(proxy.end)
        cluster.nodes[1].write_config(advertised_listeners=f"PLAINTEXT://127.0.0.1:{PORT_BASE + 50}")
        cluster.start()
        self.topics = ("topics", "--bootstrap-server", cluster.bootstrap)
        return proxy

    def test_topic_deletion_succeeds_when_the_first_response_is_lost(self):
        proxy = self.begin(api=20)
        run(*self.topics, "--create", "--topic", "gone")
        run(*self.topics, "--delete", "--topic", "gone")
        self.assertEqual(proxy.lost, 1)
        again = run(*self.topics, "--delete", "--topic", "gone", check=False)
        self.assertEqual(again.returncode, 1)

    def test_topic_creation_succeeds_when_the_first_response_is_lost(self):
        proxy = self.begin(api=19)
        create = (*self.topics, "--create", "--topic", "made", "--partitions", "3")
        self.assertEqual(run(*create).stdout, "Created topic made.\n")
        self.assertEqual(proxy.lost, 1)
        again = run(*create, check=False)
        self.assertEqual((again.returncode, "already exists" in again.stdout + again.stderr), (1, True))
        # A retry still fails if the existing topic differs from the requested one.
        proxy.lost = 0
        other = run(*self.topics, "--create", "--topic", "made", "--partitions", "4", check=False)
        self.assertEqual((other.returncode, proxy.lost), (1, 1))


class NodeDown(unittest.TestCase):
    def test_doctor_and_verify_tools_report_a_node_that_is_down(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.stop)
        cluster.start()
        cluster.create_topic("orders", 3, 3)
        cluster.create_topic("alone", 1, 1)
        well = json.loads(run("doctor", "--json", "--bootstrap-server", cluster.bootstrap, check=False).stdout)
        self.assertEqual([f["check"] for f in well["findings"] if f["severity"] == "error"], [])
        self.assertEqual(well["examined"], {"brokers": 3, "topics": 2, "partitions": 4})
        away = cluster.nodes[cluster.leader("alone", 0)]
        away.kill()
        others = ",".join(f"127.0.0.1:{cluster.port(n)}" for n in cluster.nodes if n != away.number)
        wanted = {"fenced-broker", "leaderless", "under-replicated", "quorum-majority"}
        deadline = time.monotonic() + LIMIT
        while True:
            done = run("doctor", "--json", "--bootstrap-server", others, check=False)
            checks = {f["check"] for f in json.loads(done.stdout)["findings"]}
            if wanted <= checks:
                break
            self.assertLess(time.monotonic(), deadline, done.stdout)
        self.assertEqual(done.returncode, 3)
        output = run("doctor", "--bootstrap-server", others, check=False).stdout
        self.assertIn(f"because broker {away.number} is down or starting", output)
        self.assertIn(f"alone-0 wait for broker {away.number}", output)
        done = run("verify", "--bootstrap-server", others, "--topic", "orders", check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"replica {away.number} cannot be read", done.stdout)
        self.check_the_doctor_without_a_quorum(cluster, away)

    def check_the_doctor_without_a_quorum(self, cluster, away):
        """With one of three nodes left, the quorum has no leader. `doctor` must still report its findings."""
        second = next(node for node in cluster.nodes.values() if node is not away)
        second.kill()
        left = next(n for n in cluster.nodes if n not in (away.number, second.number))
        deadline = time.monotonic() + LIMIT
        while True:
            done = run(
                "doctor",
                "--json",
                "--bootstrap-server",
                f"127.0.0.1:{cluster.port(left)}",
                "--timeout-ms",
                "3000",
                check=False,
            )
            found = {f["check"]: f for f in json.loads(done.stdout or '{"findings": []}')["findings"]}
            if "quorum-majority" in found and "has no leader" in found["quorum-majority"]["what"]:
                break
            self.assertLess(time.monotonic(), deadline, done.stdout + done.stderr)
        self.assertEqual(done.returncode, 3)
        self.assertEqual(next(iter(found)), "quorum-majority", "the cause comes first")
        self.assertIn("broker-down", found)
        self.assertNotIn("advertised.listeners", done.stdout)
        self.assertFalse(cluster.nodes[left].is_ready(), "the node reports no quorum leader")
        while "kafka_server_raftmetrics_current_leader -1" not in cluster.nodes[left].metrics():
            self.assertLess(time.monotonic(), deadline)
        for node in (away, second):
            node.start()
        for node in (away, second):
            node.wait_ready()


# The tools that need no cluster connection, and the commands that start a server.
OFFLINE_TOOLS = {
    "backup",
    "restore",
    "dump-log",
    "jmx",
    "metadata-shell",
    "server-stop",
    "storage",
    "up",
    "container-start",
    "reference",
    "server-start",
    "schemas",
    "schema-registry-start",
    "set-aside",
    "connect",
    "connect-standalone",
    "connect-distributed",
    "connect-internal-topics",
    "connect-mirror-maker",
    "console",
    "copy",
    "version",
    "help",
}
# Contradictory or invalid arguments for each tool.
WRONG = {
    "backup": ["list", "--from", "ftp://host/path"],
    "restore": ["--from", "file:///backup"],
    "sweep": [],
    "tiered-storage": ["attach", "--config", "server.properties"],
    "topics": ["--list", "--create"],
    "apply": ["--dry-run"],
    "export": ["surplus"],
    "configs": ["--describe", "--alter", "--topic", "t"],
    "console": ["--allow-writes", "--read-only"],
    "copy": ["ftp://host/shop", "lake"],
    "console-producer": [],
    "console-consumer": ["--topic", "t", "--include", "u"],
    "avro-console-producer": ["--topic", "t"],
    "protobuf-console-producer": ["--topic", "t"],
    "json-schema-console-producer": ["--topic", "t"],
    "avro-console-consumer": ["--topic", "t", "--include", "u"],
    "protobuf-console-consumer": ["--topic", "t", "--include", "u"],
    "json-schema-console-consumer": ["--topic", "t", "--include", "u"],
    "metadata-quorum": ["describe"],
    "cluster-mirrors": ["--list", "--delete"],
    "features": ["raise"],
    "acls": ["--list", "--add"],
    "delegation-tokens": ["--create", "--describe"],
    "broker-api-versions": ["surplus"],
    "get-offsets": ["--time", "yesterday"],
    "leader-election": ["--election-type", "clean", "--all-topic-partitions"],
    "consumer-groups": ["--list", "--delete"],
    "groups": ["--describe"],
    "share-groups": ["--list", "--delete"],
    "streams-groups": ["--reset-offsets", "--group", "g", "--to-earliest", "--all-input-topics"],
    "jmx": ["--object-name", "MessagesInPerSec"],
    "console-share-consumer": [],
    "share-consumer-perf-test": ["--topic", "t"],
    "verifiable-share-consumer": ["--topic", "t"],
    "streams-application-reset": ["--input-topics", "t"],
    "client-metrics": ["--list", "--interval", "1000"],
    "producer-perf-test": ["--topic", "t", "--num-records", "0", "--throughput", "-1"],
    "consumer-perf-test": ["--topic", "t"],
    "log-dirs": ["--describe", "--broker-list", "one"],
    "reassign-partitions": ["--list", "--cancel"],
    "delete-records": [],
    "cluster": ["unregister"],
    "verifiable-producer": ["--topic", "t", "--acks", "2"],
    "verifiable-consumer": ["--topic", "t", "--group-id", "g", "--group-remote-assignor", "range"],
    "e2e-latency": ["--topic", "t", "--num-records", "1", "--producer-acks", "0", "--record-size", "1"],
    "transactions": ["describe"],
    "verify": ["--topic", "t", "--topics-include", "u"],
    "doctor": ["--config", "f"],
    "explain": ["broker", "1"],
    "status": ["--watch", "0"],
    "migrate": ["check", "--wait"],
    "safe-to-stop": ["--lost-node", "x"],
    "schemas": ["register"],
    "schema-registry-start": [],
    "connect": ["pause"],
    "connect-standalone": [],
    "connect-distributed": [],
    "connect-mirror-maker": [],
    "connect-internal-topics": ["create"],
    "dump-log": [],
    "metadata-shell": ["ls"],
    "server-start": [],
    "server-stop": ["--process-role", "observer"],
    "set-aside": ["list"],
    "storage": ["format"],
    "reference": ["completion", "tcsh"],
    "up": ["--nodes", "0"],
}


class ServerStop(unittest.TestCase):
    def test_server_stop_stops_only_the_selected_nodes(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        # Use a unique node ID, so that `server-stop` does not stop the nodes of other tests.
        node = cluster.nodes[1]
        identity = 1_000_000 + PORT_BASE
        node.write_config(
            node_id=identity, controller_quorum_voters=(f"{identity}@127.0.0.1:{cluster.controller_port(1)}")
        )
        cluster.start()
        nobody = run("server-stop", "--node-id", str(identity + 1), check=False)
        self.assertEqual(nobody.returncode, 1)
        self.assertIn("No kafka server to stop\n", nobody.stderr)
        run("server-stop", "--node-id", str(identity))
        self.assertEqual(node.process.wait(LIMIT), 0)


class Installed(unittest.TestCase):
    """Tests the files that `make install` installs for the binary under test."""

    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-install-")
        cls.addClassCleanup(scratch.cleanup)
        cls.prefix = scratch.name
        own = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        subprocess.run(
            ["make", "--silent", "install-files", f"INSTALLED={BINARY}", f"PREFIX={cls.prefix}"],
            cwd=ROOT,
            env=own,
            check=True,
            timeout=LIMIT,
            capture_output=True,
        )

    def path(self, *names):
        return os.path.join(self.prefix, *names)

    def test_install_provides_the_tools_under_kafka_script_names(self):
        names = set(os.listdir(self.path("bin")))
        self.assertLessEqual({"martlet", "kafka-topics.sh", "kafka-e2e-latency.sh", "kafka-server-start.sh"}, names)
        self.assertNotIn("kafka-doctor.sh", names)
        done = subprocess.run(
            [self.path("bin", "kafka-storage.sh"), "random-uuid"], capture_output=True, text=True, timeout=LIMIT
        )
        self.assertEqual((done.returncode, len(done.stdout.strip())), (0, 22))

    def completed(self, *words):
        script = (
            'source "$1"; shift; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _martlet; printf "%s\\n" "${COMPREPLY[@]}"'
        )
        done = subprocess.run(
            ["bash", "-c", script, "bash", self.path("share", "bash-completion", "completions", "martlet"), *words],
            capture_output=True,
            text=True,
            timeout=LIMIT,
            cwd=self.prefix,
        )
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout.split()

    def test_bash_completion_completes_tools_options_and_files(self):
        self.assertEqual(self.completed("martlet", "consumer-g"), ["consumer-groups"])
        self.assertEqual(self.completed("martlet", "topics", "--unav"), ["--unavailable-partitions"])
        self.assertEqual(self.completed("/x/kafka-cluster.sh", "unreg"), ["unregister", "unregister-controller"])
        self.assertEqual(self.completed("martlet", "dump-log", "--files", "bi"), ["bin"])

    def test_every_tool_has_a_manual_page(self):
        pages = set(os.listdir(self.path("share", "man", "man1")))
        output = run("help").stdout
        for name in set(re.findall(r"^  ([a-z][a-z0-9-]*) +\S", output, re.MULTILINE)):
            if name not in ("help", "version"):
                self.assertIn(f"martlet-{name}.1", pages)
        with open(self.path("share", "man", "man1", "martlet-topics.1")) as file:
            self.assertIn("\\-\\-bootstrap\\-server", file.read())


class MetadataShell(unittest.TestCase):
    """Tests the metadata shell on the bootstrap snapshot, with piped input and on a terminal."""

    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-shell-")
        cls.addClassCleanup(scratch.cleanup)
        config = os.path.join(scratch.name, "server.properties")
        data = os.path.join(scratch.name, "data")
        with open(config, "w") as file:
            file.write(
                "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"
                "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n"
                f"controller.quorum.voters=1@localhost:9093\nlog.dirs={data}\n"
            )
        run("storage", "format", "-t", run("storage", "random-uuid").stdout.strip(), "-c", config)
        cls.snapshot = os.path.join(data, "bootstrap.checkpoint")

    def test_metadata_shell_runs_commands_from_standard_input(self):
        done = run(
            "metadata-shell",
            "--snapshot",
            self.snapshot,
            input="cd /image/features\nls\ncat metadata.version\nexit\nls /\n",
        )
        self.assertIn("metadata.version\n", done.stdout)
        self.assertIn("30 (4.3-IV0)\n", done.stdout)
        self.assertNotIn("local", done.stdout)

    def test_metadata_shell_runs_a_command_given_as_arguments(self):
        found = run("metadata-shell", "--snapshot", self.snapshot, "ls", "/")
        self.assertEqual(found.stdout, "image\nlocal\n")
        lost = run("metadata-shell", "-s", self.snapshot, "cat", "/nowhere", check=False)
        self.assertEqual((lost.returncode, lost.stdout), (1, ""))
        self.assertEqual(lost.stderr, "cat: /nowhere: no such file or directory.\n")

    def test_metadata_shell_rejects_a_file_that_is_not_a_snapshot(self):
        for content in b"", b"hello, " * 100:
            with tempfile.NamedTemporaryFile(suffix=".checkpoint") as file:
                file.write(content)
                file.flush()
                done = run("metadata-shell", "-s", file.name, "ls", check=False)
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                self.assertIn("snapshot", done.stderr)

    def test_metadata_shell_completes_paths_with_tab_in_a_terminal(self):
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        # On a dumb terminal, libedit redraws the whole line instead of moving the cursor.
        process = subprocess.Popen(
            [BINARY, "metadata-shell", "--snapshot", self.snapshot],
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            start_new_session=True,
            env={**os.environ, "TERM": "dumb"},
        )
        os.close(theirs)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        seen = ""

        def until(text):
            nonlocal seen
            deadline = time.monotonic() + LIMIT
            while text not in seen:
                self.assertLess(time.monotonic(), deadline, repr(seen))
                if select.select([ours], [], [], 1)[0]:
                    seen += os.read(ours, 4096).decode()

        until(">> ")
        os.write(ours, b"cat /im\tfea\tmeta\t")
        until("cat /image/features/metadata.version")
        os.write(ours, b"\r")
        until("30 (4.3-IV0)")
        os.write(ours, b"exit\r")
        self.assertEqual(process.wait(LIMIT), 0)


class WithoutACluster(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-tools-")
        self.addCleanup(scratch.cleanup)
        self.offsets = os.path.join(scratch.name, "offsets.json")
        with open(self.offsets, "w") as file:
            file.write('{"partitions":[{"topic":"t","partition":0,"offset":1}],"version":1}')
        self.timeout_config = os.path.join(scratch.name, "client.properties")
        with open(self.timeout_config, "w") as file:
            file.write("default.api.timeout.ms=700\nrequest.timeout.ms=500\n")

    def test_every_tool_listed_by_help_has_test_cases(self):
        output = run("help").stdout
        names = set(re.findall(r"^  ([a-z][a-z0-9-]*) +\S", output, re.MULTILINE))
        self.assertEqual(names, set(CLUSTER_TOOLS) | OFFLINE_TOOLS)
        self.assertEqual(set(WRONG), (set(CLUSTER_TOOLS) | OFFLINE_TOOLS) - {"container-start", "version", "help"})

    def all(self, table, server):
        """Runs every command in `table`, four at a time. Returns (name, completed process, seconds) for each."""

        def one(item):
            name, words = item
            words = [self.offsets if word == "OFFSETS" else word for word in words]
            start = time.monotonic()
            done = subprocess.run(
                [BINARY, name, *words, *server], capture_output=True, text=True, timeout=LIMIT, stdin=subprocess.DEVNULL
            )
            return name, done, time.monotonic() - start

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            return list(pool.map(one, table.items()))

    def check_errors(self, server, sentence):
        for name, done, seconds in self.all(
            CLUSTER_TOOLS, ["--bootstrap-server", server, "--command-config", self.timeout_config]
        ):
            with self.subTest(tool=name):
                self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
                self.assertEqual(done.stdout, "")
                self.assertIn(sentence, done.stderr)
                # A tool that waits for more than 2 s first prints the health monitor's finding.
                error = re.sub(r"\Awarning: No broker .*\n +evidence: .*\n( +remedy: .*\n)+", "", done.stderr)
                self.assertEqual(len(error.strip().splitlines()), 1, done.stderr)
                self.assertIn("To fix this", error)
                self.assertLess(seconds, 20)

    def test_tools_report_an_unreachable_cluster_in_a_one_line_error(self):
        with socket.socket() as closed:
            # Bind without listening, so that no other process takes the port and connections are refused.
            closed.bind(("127.0.0.1", PORT_BASE + 290))
            self.check_errors(f"127.0.0.1:{PORT_BASE + 290}", "could not connect to")

    def test_tools_report_an_unresponsive_cluster_in_a_one_line_error(self):
        with socket.socket() as unresponsive:
            unresponsive.bind(("127.0.0.1", PORT_BASE + 291))
            unresponsive.listen(200)
            self.check_errors(f"127.0.0.1:{PORT_BASE + 291}", "but received no response within")

    def test_invalid_command_lines_are_rejected_before_connecting(self):
        nobody = ["--bootstrap-server", f"127.0.0.1:{PORT_BASE + 292}"]
        cluster_tools = {name: words for name, words in WRONG.items() if name in CLUSTER_TOOLS}
        offline_tools = {name: words for name, words in WRONG.items() if name not in CLUSTER_TOOLS}
        unknown = {name: ["--no-such-flag"] for name in WRONG}
        for table, server in (cluster_tools, nobody), (offline_tools, []), (unknown, []):
            for name, done, _seconds in self.all(table, server):
                with self.subTest(tool=name, words=table[name]):
                    self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
                    self.assertEqual(done.stdout, "")
                    self.assertNotIn("could not connect to", done.stderr)
                    self.assertNotEqual(done.stderr.strip(), "")

    def test_storage_format_also_formats_a_separate_metadata_log_directory(self):
        directory = os.path.dirname(self.offsets)
        config = os.path.join(directory, "server.properties")
        with open(config, "w") as file:
            file.write(
                "process.roles=broker\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:9092\n"
                "controller.listener.names=CONTROLLER\ncontroller.quorum.voters=2@127.0.0.1:9093\n"
                f"log.dirs={directory}/data\nmetadata.log.dir={directory}/metadata\n"
            )
        self.assertEqual(run("storage", "info", "-c", config, check=False).returncode, 1)
        shown = run("storage", "format", "-t", "abc", "-c", config).stdout
        self.assertIn(f"Formatting data directory {directory}/data with", shown)
        self.assertIn(f"Formatting metadata directory {directory}/metadata with", shown)
        shown = run("storage", "info", "-c", config).stdout
        self.assertIn(f"Found log directories:\n  {directory}/data\n  {directory}/metadata\n", shown)

    def test_every_tool_supports_help_and_version_flags(self):
        for words in ["--help"], ["--version"]:
            table = {name: words for name in WRONG}
            for name, done, _ in self.all(table, []):
                with self.subTest(tool=name, words=words):
                    self.assertIn(done.returncode, (0, 1))
                    self.assertNotEqual(done.stdout, "")
                    self.assertEqual(done.stderr, "")
