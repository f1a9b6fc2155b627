"""Tests share groups (KIP-932) with Kafka's KafkaShareConsumer."""

import subprocess
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster, run


class ShareConsumers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        reason = java_client.missing_prerequisite()
        if reason:
            raise unittest.SkipTest(reason)
        # Allow short record locks, so that a test can wait for one to expire.
        cls.cluster = Cluster(3, group_share_min_record_lock_duration_ms=1000)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def begin(self, scenario, *arguments, **settings):
        """Creates a topic and a group that starts at the earliest offset. Returns the topic and the Java command."""
        topic, group = f"{scenario}-records", f"{scenario}-members"
        self.cluster.create_topic(topic, 1, 3)
        settings["share_auto_offset_reset"] = "earliest"
        reported = ",".join(f"{name.replace('_', '.')}={value}" for name, value in settings.items())
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            group,
            "--add-config",
            reported,
        )
        command = java_client.command(JAVA_PROGRAMS, "ShareConsumers")
        return topic, [*command, scenario, self.cluster.bootstrap, topic, group, *arguments]

    def run_scenario(self, scenario, **settings):
        _, command = self.begin(scenario, **settings)
        done = subprocess.run(command, capture_output=True, text=True, timeout=180)
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def test_share_consumer_with_implicit_acknowledgement_receives_each_record_once(self):
        self.run_scenario("implicit")

    def test_share_consumer_accepts_releases_rejects_and_renews_records(self):
        self.run_scenario("explicit")

    def test_records_are_redelivered_to_another_member_when_the_acquisition_lock_expires(self):
        self.run_scenario("late", share_record_lock_duration_ms=2000)

    def test_two_share_consumers_consume_from_one_partition(self):
        self.run_scenario("two")

    def test_share_consumer_record_limit_and_delivery_count_limit_are_enforced(self):
        self.run_scenario("limit", share_delivery_count_limit=2)

    def test_read_committed_share_group_skips_aborted_records(self):
        self.run_scenario("committed", share_isolation_level="read_committed")

    def test_share_consumer_loses_no_record_when_the_leader_is_killed(self):
        count = 3000
        topic, command = self.begin("work", str(count))
        worker = subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(worker.kill)
        writer = subprocess.Popen(
            [*java_client.command(JAVA_PROGRAMS, "Main"), "produce", self.cluster.bootstrap, topic, str(count)],
            text=True,
            stdout=subprocess.DEVNULL,
        )
        self.addCleanup(writer.kill)
        self.assertEqual(worker.stdout.readline(), "READY\n")
        for _ in range(2):
            leader = self.cluster.nodes[self.cluster.leader(topic, 0)]
            leader.kill()
            leader.start()
            leader.wait_ready()
        self.assertEqual(writer.wait(120), 0)
        _, errors = worker.communicate(timeout=180)
        self.assertEqual(worker.returncode, 0, errors[-3000:])
