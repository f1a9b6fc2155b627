"""Tests that the console consumer reports recreated topics, lost records and the loss of its group membership."""

import contextlib
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import BINARY, Cluster, run
from support.streams.streams_application import wait_for


class ConsoleConsumerNotices(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        settings = {
            "group.initial.rebalance.delay.ms": 0,
            "group.min.session.timeout.ms": 1000,
            "offsets.topic.num.partitions": 1,
            "auto.create.topics.enable": "false",
        }
        cls.cluster = cls.enterClassContext(Cluster(nodes=1, **settings)).start()
        cls.admin = AdminClient({"bootstrap.servers": cls.cluster.bootstrap, "log_level": 0})

    def create(self, topic, values):
        self.cluster.create_topic(topic)
        lines = "".join(f"{value}\n" for value in values)
        run("console-producer", "--bootstrap-server", self.cluster.bootstrap, "--topic", topic, input=lines)

    def consume(self, topic, *flags):
        """Starts a console consumer, and returns its process and the files of its output and its errors."""
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        output, errors = directory / "output", directory / "errors"
        command = [BINARY, "console-consumer", "--bootstrap-server", self.cluster.bootstrap, "--topic", topic, *flags]
        with output.open("w") as stdout, errors.open("w") as stderr:
            process = subprocess.Popen(command, stdout=stdout, stderr=stderr)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process, output, errors

    @contextlib.contextmanager
    def suspended(self, process):
        process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)

    def test_a_recreated_topic_that_has_grown_past_the_position_is_printed_from_its_start(self):
        self.create("recreated", range(50))
        process, output, errors = self.consume("recreated", "--from-beginning")
        wait_for(lambda: "49" in output.read_text().split())
        with self.suspended(process):
            self.admin.delete_topics(["recreated"])["recreated"].result(60)
            self.create("recreated", range(50, 130))
        wait_for(lambda: "129" in output.read_text().split(), errors.read_text)
        self.assertEqual(output.read_text().split(), [str(number) for number in range(130)])
        self.assertIn("Topic recreated was deleted and created again", errors.read_text())

    def test_records_that_were_deleted_before_they_were_read_cause_a_warning(self):
        self.create("expired", range(10))
        for result in self.admin.delete_records([TopicPartition("expired", 0, 7)]).values():
            result.result(60)
        _, _, errors = self.consume("expired", "--partition", "0", "--offset", "2")
        wait_for(lambda: "Offsets 2 to 9 of expired-0 were skipped" in errors.read_text(), errors.read_text)

    def test_an_expired_group_session_causes_a_warning(self):
        self.create("session", [1])
        settings = "group.protocol=classic", "session.timeout.ms=2000", "heartbeat.interval.ms=300"
        flags = [word for setting in settings for word in ("--command-property", setting)]
        process, output, errors = self.consume("session", "--group", "slow", "--from-beginning", *flags)
        wait_for(output.read_text, errors.read_text)
        with self.suspended(process):
            wait_for(lambda: not self.admin.describe_consumer_groups(["slow"])["slow"].result(60).members)
        wait_for(lambda: "The consumer has left group slow" in errors.read_text(), errors.read_text)
