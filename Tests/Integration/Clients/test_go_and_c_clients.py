"""Tests Go and C programs, built with Debian's client packages, against one running cluster.

Each program is built once from Programs/. It produces, consumes, creates topics, and keeps producing while the
partition leader is killed.
"""

import os
import shutil
import subprocess
import unittest

from support import TEST_PROGRAMS
from support.clients.client_programs import Programs, has_go

# The broker versions that Sarama 1.22 can be configured for. Each one changes the requests that Sarama sends.
SARAMA_VERSIONS = ["0.11.0.0", "1.0.0", "1.1.0", "2.0.0", "2.1.0", "2.2.0"]


class Sarama(Programs, unittest.TestCase):
    environment = {"SARAMA_VERSION": "2.2.0"}

    @classmethod
    def missing_prerequisite(cls):
        return has_go("github.com/Shopify/sarama")

    @classmethod
    def build(cls):
        cls.build_go("sarama")

    def test_sarama_creates_alters_and_deletes_topics(self):
        self.ended(self.start("admin", "made-by-sarama"))

    def test_sarama_produces_and_consumes_when_configured_for_older_kafka_versions(self):
        for version in SARAMA_VERSIONS:
            with self.subTest(version=version):
                topic = self.topic(2, f"-{version}")
                written = self.ended(self.start("produce", topic, 200, SARAMA_VERSION=version))
                read = self.ended(self.start("consume", topic, 200, SARAMA_VERSION=version))
                self.compare(written, read, 200)


class ConfluentGo(Programs, unittest.TestCase):
    @classmethod
    def missing_prerequisite(cls):
        return has_go("github.com/confluentinc/confluent-kafka-go")

    @classmethod
    def build(cls):
        cls.build_go("confluent")

    def test_confluent_kafka_go_creates_alters_and_deletes_topics(self):
        self.ended(self.start("admin", "made-by-confluent"))


class Librdkafka(Programs, unittest.TestCase):
    @classmethod
    def missing_prerequisite(cls):
        if shutil.which("cc") is None:
            return "no C compiler is installed"
        if not os.path.exists("/usr/include/librdkafka/rdkafka.h"):
            return "librdkafka-dev is not installed"
        return None

    @classmethod
    def build(cls):
        source = os.path.join(TEST_PROGRAMS, "librdkafka", "main.c")
        subprocess.run(
            ["cc", "-Wall", "-Wextra", "-Werror", "-O1", "-o", cls.program, source, "-lrdkafka"],
            check=True,
            timeout=120,
        )
