"""Tests share groups (KIP-932) with Kafka's KafkaShareConsumer."""

import os
import subprocess
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))

import java_client  # noqa: E402
from cluster import Cluster, run  # noqa: E402


class ShareConsumers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        reason = java_client.lack()
        if reason:
            raise unittest.SkipTest(reason)
        # Allow short record locks, so that a test can wait for one to expire.
        cls.cluster = Cluster(3, group_share_min_record_lock_duration_ms=1000)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def begin(self, play, *arguments, **settings):
        """Creates a topic and a group that starts at the earliest offset. Returns the topic and the Java command."""
        topic, group = f"{play}-records", f"{play}-members"
        self.cluster.create_topic(topic, 1, 3)
        settings["share_auto_offset_reset"] = "earliest"
        told = ",".join(f"{name.replace('_', '.')}={value}" for name, value in settings.items())
        run("configs", "--bootstrap-server", self.cluster.bootstrap, "--alter", "--entity-type", "groups",
            "--entity-name", group, "--add-config", told)
        command = java_client.command(os.path.join(HERE, "Programs", "java"), "ShareConsumers")
        return topic, [*command, play, self.cluster.bootstrap, topic, group, *arguments]

    def play(self, play, **settings):
        _, command = self.begin(play, **settings)
        done = subprocess.run(command, capture_output=True, text=True, timeout=180)
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def test_each_record_is_delivered_once(self):
        self.play("implicit")

    def test_records_are_accepted_released_rejected_and_renewed(self):
        self.play("explicit")

    def test_records_of_a_slow_member_go_to_another(self):
        self.play("late", share_record_lock_duration_ms=2000)

    def test_two_members_share_one_partition(self):
        self.play("two")

    def test_limits_hold_to_the_record(self):
        self.play("limit", share_delivery_count_limit=2)

    def test_aborted_records_are_given_to_nobody(self):
        self.play("committed", share_isolation_level="read_committed")

    def test_nothing_is_lost_with_a_leader(self):
        count = 3000
        topic, command = self.begin("work", str(count))
        worker = subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(worker.kill)
        writer = subprocess.Popen(
            [*java_client.command(os.path.join(HERE, "Programs", "java"), "Main"), "produce",
             self.cluster.bootstrap, topic, str(count)], text=True, stdout=subprocess.DEVNULL)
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


if __name__ == "__main__":
    unittest.main(verbosity=2)
