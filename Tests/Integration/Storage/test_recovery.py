"""Tests log recovery after a kill: parallel loading, progress reporting, and skipping data below the recovery point."""

import http.client
import re
import shutil
import struct
import subprocess
import time
import unittest
import urllib.error
import urllib.request
from datetime import datetime

from confluent_kafka import Producer

from support import cluster as nodes
from support.cluster import Cluster
from support.connect.databases import eventually

LOGS = 24
PAUSE = 0.1


def tracing_skip_reason():
    """Returns the reason why strace cannot delay system calls on this machine, or None if it can."""
    if shutil.which("strace") is None:
        return "strace is not installed"
    tried = subprocess.run(["strace", "-o", "/dev/null", "true"], capture_output=True)
    return None if tried.returncode == 0 else "strace may not trace here"


SKIP_REASON = tracing_skip_reason()


def http_get(node, path):
    """Returns the status and body of an HTTP probe, or None if the node does not respond."""
    url = f"http://127.0.0.1:{node.cluster.http_port(node.number)}{path}"
    try:
        with urllib.request.urlopen(url, timeout=1) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except (OSError, http.client.HTTPException):
        return None


class Recovery(unittest.TestCase):
    def begin(self, partitions, size, **settings):
        self.cluster = Cluster(1, **settings)
        self.addCleanup(self.cluster.stop)
        self.node = self.cluster.nodes[1]
        self.cluster.start()
        self.cluster.create_topic("orders", partitions, 1)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all", "linger.ms": 5})
        errors = []
        for number in range(size // 10_000):
            producer.produce(
                "orders",
                bytes(10_000),
                partition=number % partitions,
                on_delivery=lambda error, _: errors.append(error and str(error)),
            )
            producer.poll(0)
        self.assertEqual(producer.flush(60), 0)
        self.assertEqual([e for e in errors if e], [])

    def start_with_slow_directories(self):
        """Starts the node under strace, which delays every directory listing to simulate a busy disk."""
        output = open(self.node.log, "ab")
        self.node.process = subprocess.Popen(
            [
                "strace",
                "-D",
                "-f",
                "-o",
                "/dev/null",
                "-e",
                "trace=getdents64",
                "-e",
                f"inject=getdents64:delay_enter={int(PAUSE * 1_000_000)}:when=1+2",
                nodes.BINARY,
                "server-start",
                self.node.config,
            ],
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        output.close()

    def event_time(self, event):
        lines = [line for line in self.node.tail(10_000).splitlines() if f" {event} " in line]
        return datetime.fromisoformat(lines[-1].split()[0].replace("Z", "+00:00")), lines[-1]

    def reopen(self, threads):
        """Kills and restarts the node. Returns the recovery time in seconds and the probe responses during startup."""
        self.node.kill()
        self.node.write_config(**{"num.recovery.threads.per.data.dir": threads})
        self.start_with_slow_directories()
        responses = []
        deadline = time.monotonic() + 60
        while not responses or responses[-1][1] != (200, "ready\n"):
            self.assertLess(time.monotonic(), deadline, self.node.tail())
            responses.append(
                (http_get(self.node, "/live"), http_get(self.node, "/ready"), http_get(self.node, "/metrics"))
            )
            time.sleep(0.02)
        began, _ = self.event_time("logsFound")
        ended, line = self.event_time("logsRecovered")
        self.assertIn(f"checked={LOGS}", line)
        return (ended - began).total_seconds(), responses

    @unittest.skipIf(SKIP_REASON, SKIP_REASON)
    def test_logs_are_recovered_in_parallel_while_health_probes_are_served(self):
        self.begin(LOGS, LOGS * 20_000)
        alone, responses = self.reopen(1)
        waiting = [ready for live, ready, _ in responses if live and ready and ready[0] == 503 and live[0] == 200]
        left = [
            int(re.search(r"opening logs, (\d+) left", text).group(1)) for _, text in waiting if "opening logs" in text
        ]
        self.assertGreater(len(set(left)), 3, f"the remaining log count did not decrease: {waiting}")
        self.assertEqual(left, sorted(left, reverse=True))
        gauge = "kafka_log_logmanager_remaininglogstorecover{"
        shown = [
            line for _, _, metrics in responses if metrics for line in metrics[1].splitlines() if line.startswith(gauge)
        ]
        self.assertTrue(any(float(line.split()[-1]) > 0 for line in shown), shown[:3])
        # The node updates the gauge every 100 ms, so it may become ready first.
        eventually(lambda: re.search(rf"(?m)^{re.escape(gauge)}.* 0$", self.node.metrics()), "no remaining logs")
        self.assertIn(" logsRemaining ", self.node.tail(200))
        together, _ = self.reopen(4)
        print(f"{LOGS} logs: one thread {alone:.2f} s, four {together:.2f} s", flush=True)
        self.assertGreater(alone, LOGS * PAUSE)
        self.assertLess(together, alone / 2)

    def test_log_with_an_old_message_format_stays_offline_without_affecting_other_logs(self):
        self.begin(2, 20_000)
        self.node.terminate()
        # A message in format v1, which Kafka used before 0.11, with key `k` and value `v`.
        old = struct.pack(">qiIbbqi1si1s", 0, 24, 0, 1, 0, 1_500_000_000_000, 1, b"k", 1, b"v")
        path = f"{self.node.directory}/data/orders-0/{0:020}.log"
        with open(path, "wb") as file:
            file.write(old)
        for stop in (self.node.kill, self.node.terminate):
            self.node.start()
            self.node.wait_ready()
            self.assertIn(" ERROR logOpenFailed partition=orders-0 ", self.node.tail(200))
            responses = []
            producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "message.timeout.ms": 2_000})
            for partition in range(2):
                producer.produce(
                    "orders",
                    b"v",
                    partition=partition,
                    on_delivery=lambda error, message: responses.append((message.partition(), error is None)),
                )
            producer.flush(10)
            self.assertEqual(sorted(responses), [(0, False), (1, True)])
            stop()
            with open(path, "rb") as file:
                self.assertEqual(file.read(), old)

    def test_recovery_does_not_reread_data_below_the_recovery_point(self):
        self.begin(4, 60_000_000, log_flush_offset_checkpoint_interval_ms=1000)
        point = f"{self.node.directory}/data/recovery-point-offset-checkpoint"
        deadline = time.monotonic() + 30

        def points():
            try:
                with open(point) as file:
                    return [int(line.split()[2]) for line in file if line.startswith("orders ")]
            except FileNotFoundError:
                return []

        while points() != [1500] * 4:
            self.assertLess(time.monotonic(), deadline, f"recovery points {points()}")
            time.sleep(0.1)
        self.node.kill()
        self.node.start()
        self.node.wait_ready()
        with open(f"/proc/{self.node.process.pid}/io") as file:
            read = int(re.search(r"rchar: (\d+)", file.read()).group(1))
        print(f"read {read / 1e6:.1f} MB of 60", flush=True)
        # Without the recovery point, the node reads 70 MB. With it, each log's index and producer snapshot may lag the
        # recovery point by 1 MiB, and another 0.25 MiB is read to find the producers' last batches: at most 10 MB in
        # total.
        self.assertLess(read, 20_000_000)
