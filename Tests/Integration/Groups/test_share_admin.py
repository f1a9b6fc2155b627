"""Tests share groups (KIP-932) with Kafka's Admin client and a KafkaShareConsumer as the member."""

import subprocess
import unittest

import pytest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster, run

pytestmark = pytest.mark.deferrable


class ShareAdministration(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        reason = java_client.missing_prerequisite()
        if reason:
            raise unittest.SkipTest(reason)
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def run_java(self, program, *arguments):
        command = java_client.command(JAVA_PROGRAMS, program)
        done = subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def test_java_admin_describes_share_group_members_and_alters_offsets(self):
        self.cluster.create_topic("shared", 3, 3)
        self.run_java("ShareAdministration", self.cluster.bootstrap, "shared", "sharing")

    def test_share_group_starts_at_the_configured_or_altered_offset(self):
        self.cluster.create_topic("again", 3, 3)
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            "readers",
            "--add-config",
            "share.auto.offset.reset=earliest",
        )
        self.run_java("ShareOffsets", self.cluster.bootstrap, "again", "readers")
