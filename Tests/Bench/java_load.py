"""Runs workloads with Kafka's Java client (LoadClient.java).

The Java producer combines the batches of all partitions in one request. librdkafka sends one request for each
partition, and a Kafka broker handles only one request of a connection at a time, so librdkafka limits Kafka's rate.
"""

import json
import os
import subprocess
import threading

from loads import LIMIT
from support.clients import java_client
from usage import CpuMeter

HERE = os.path.dirname(os.path.abspath(__file__))


class JavaLoad:
    """One JVM for all runs, so that the client's code is already compiled. A failed run replaces the JVM."""

    def __init__(self):
        self.process = None

    def __enter__(self):
        return self

    def __exit__(self, *reason):
        self._stop()

    def _stop(self):
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def run(self, way, load, servers, topic, seconds=0, on_start=lambda: None):
        """Performs a run of the kind `fill`, `peak`, `echo`, `transactions` or `offset-commits`.

        Calls `on_start` when the measured part begins.
        """
        if not self.process:
            options = ["-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-Dslf4j.internal.verbosity=ERROR"]
            command = ["java", *options, "-cp", f"{java_client.JARS}/*:{java_client.classes(HERE)}", "LoadClient"]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        timer = threading.Timer(seconds + LIMIT, self.process.kill)
        timer.start()
        try:
            words = (way, servers, topic, seconds, load.rate, load.clients, load.size, load.linger)
            print(*words, file=self.process.stdin, flush=True)
            self._read_line("started")
            on_start()
            return json.loads(self._read_line("{"))
        finally:
            timer.cancel()

    def run_metered(self, way, load, side, topic, seconds):
        """Performs a run, and adds the brokers' CPU seconds and their JIT compilers' share to its result."""
        meters = []
        done = self.run(way, load, side.servers, topic, seconds, on_start=lambda: meters.append(CpuMeter(side.pids)))
        used, compiler_share = meters[0].read()
        return done | {"cpu": used, "compiler share": compiler_share}

    def _read_line(self, prefix):
        line = self.process.stdout.readline()
        if not line.startswith(prefix):
            self._stop()
            raise AssertionError(
                f"the Java client failed: {line or f'it was not done {LIMIT} s after the planned end'}"
            )
        return line
