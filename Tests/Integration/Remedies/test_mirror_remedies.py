"""Follows the remedies for cluster mirrors, and compares the lags that `status`, the console and the metrics show."""

import json
import os

from confluent_kafka import Consumer

from support.cluster import run
from support.console.console_client import ConsoleClient
from support.console.console_data import client_settings, commit
from support.monitoring.metrics_page import parse, select
from support.remedies import RECORDS, TIMEOUT, RemedyCase, ends, poll
from support.storage.mirrors import Mirror, new_cluster, write

METRICS = "lag_records", "lag_seconds", "cut_age_seconds"


class Mirrors(RemedyCase):
    """The cluster of each test is the destination of a new mirror, which has a topic of the same name."""

    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(new_cluster(1)).start(TIMEOUT)

    @classmethod
    def make_cluster(cls):
        return new_cluster(0)

    def setUp(self):
        super().setUp()
        self.mirror = Mirror(self.source, self.cluster, mirror_acl_enable="false").create()
        self.topic = self.mirror.name
        self.source.create_topic(self.topic, 1)
        write(self.source, self.topic, RECORDS)
        self.mirror.tool("--start", "--topics", f"{self.topic}(-later)?")
        self.addCleanup(self.mirror.tool, "--delete", check=False)
        self.addCleanup(self.mirror.tool, "--stop", "--topics", ".*", check=False)
        self.wait_for_cut(len(RECORDS))

    def wait_for_cut(self, offset):
        poll(lambda: self.mirror.cut(self.topic) == [offset], self.mirror.describe)

    def start_source(self):
        self.source.nodes[1].start()
        self.source.nodes[1].wait_ready(TIMEOUT)

    def on_source(self, tool, *arguments):
        run(tool, "--bootstrap-server", self.source.bootstrap, *arguments)

    def shown(self):
        """Returns the lag in records, the lag in seconds and the age of the cut, as each of the views shows them."""
        page = parse(self.nodes[1].metrics())
        series = [select(page, f"martlet_mirror_{name}", mirror=self.mirror.name) for name in METRICS]
        views = [[values[0] if values else None for values in series]]
        status = json.loads(self.tool("status", "--json", check=False).stdout)
        for document in status, ConsoleClient(self.cluster.http_port(1)).get("mirrors"):
            mirror = next((each for each in document["mirrors"] if each["name"] == self.mirror.name), {})
            times = [mirror.get(name) for name in ("lagMs", "cutAgeMs")]
            views.append([mirror.get("lag"), *(time and time / 1000 for time in times)])
        return views

    def expect_in_all_views(self, condition):
        poll(lambda: all(condition(*view) for view in self.shown()), self.shown)

    @ends("mirror-source")
    def test_the_copy_continues_when_the_source_is_started_again(self):
        def check_views_and_start_source():
            self.expect_in_all_views(lambda lag, seconds, age: lag is None and min(seconds or 0, age or 0) >= 3)
            self.start_source()

        self.source.nodes[1].kill()
        self.follow("start the source cluster", by=check_views_and_start_source)
        write(self.source, self.topic, [b"new"])
        self.wait_for_cut(len(RECORDS) + 1)
        self.expect_in_all_views(lambda lag, seconds, age: lag == 0 and max(seconds, age) < 3)

    @ends("mirror-source")
    def test_a_failover_from_a_frozen_source_ends_the_finding_and_the_series(self):
        self.addCleanup(self.source.nodes[1].resume)
        self.source.nodes[1].pause()
        self.follow("fail over", discards=True)
        self.write(self.topic)
        self.assert_records(self.topic, RECORDS * 2)
        self.expect_in_all_views(lambda *values: values == (None, None, None))

    @ends("mirror-failed")
    def test_a_failed_topic_is_resumed_when_the_source_grants_access_again(self):
        acl = "--force", "--deny-principal", "User:*", "--operation", "All", "--topic", self.topic
        self.on_source("acls", "--add", *acl)
        self.follow("continue the copy", by=lambda: self.on_source("acls", "--remove", *acl))
        write(self.source, self.topic, [b"new"])
        self.wait_for_cut(len(RECORDS) + 1)

    @ends("mirror-failed")
    def test_a_topic_that_the_source_has_recreated_is_copied_again(self):
        self.on_source("topics", "--delete", "--topic", self.topic)
        self.source.create_topic(self.topic, 1)
        write(self.source, self.topic, [b"new"])
        self.follow("copies it again", discards=True)
        self.wait_for_cut(1)
        self.assert_records(self.topic, [b"new"])

    @ends("mirror-stalled")
    def test_a_throttled_mirror_catches_up_when_its_throttle_is_raised(self):
        def set_throttle(rate):
            with open(self.mirror.file, "a") as file:
                file.write(f"mirror.replication.throttled.rate={rate}\n")

        def check_views_and_raise_throttle():
            self.expect_in_all_views(lambda lag, seconds, age: lag == 2 and min(seconds, age) >= 3)
            set_throttle(1 << 30)

        self.mirror.tool("--pause", "--topics", self.topic)
        set_throttle(1024)
        self.mirror.tool("--alter", "--mirror-config", self.mirror.file)
        # The first batch uses the bandwidth of several minutes.
        write(self.source, self.topic, [os.urandom(500_000), b"second", b"third"])
        self.mirror.tool("--resume", "--topics", self.topic)
        self.follow("raise mirror.replication", by=check_views_and_raise_throttle, MIRROR_FILE=self.mirror.file)
        self.wait_for_cut(len(RECORDS) + 3)

    @ends("mirror-diverged")
    def test_a_source_that_takes_writes_after_a_failover_is_mirrored_again(self):
        self.mirror.tool("--stop", "--topics", self.topic)
        write(self.source, self.topic, [b"new"])
        self.follow("mirror it again")
        self.wait_for_cut(len(RECORDS) + 1)

    @ends("mirror-fence")
    def test_a_topic_that_a_lost_destination_has_made_read_only_is_made_writable_again(self):
        self.create("fenced", "1", "max.message.bytes=78", "compression.type=gzip")
        self.follow("make each topic writable")
        self.write("fenced")

    @ends("mirror-paused")
    def test_a_paused_topic_is_resumed(self):
        self.mirror.tool("--pause", "--topics", self.topic)
        self.assertEqual(self.tool("status", check=False).returncode, 2)
        write(self.source, self.topic, [b"new"])
        self.follow("resume the paused")
        self.wait_for_cut(len(RECORDS) + 1)

    @ends("mirror-stalled")
    def test_a_selected_topic_with_other_data_in_this_cluster_is_mirrored_once_it_is_deleted_here(self):
        topic = f"{self.topic}-later"
        self.cluster.create_topic(topic, 1)
        write(self.cluster, topic, [b"local"])
        self.source.create_topic(topic, 1)
        found = self.follow("correct the cause", by=lambda: self.tool("topics", "--delete", "--topic", topic))
        self.assertIn(f"Topic {topic} is", found["mirror-stalled"]["evidence"])

    @ends("mirror-limitation")
    def test_a_group_follows_the_source_again_when_its_members_leave_this_cluster(self):
        member = Consumer(client_settings(self.cluster, group_id=self.topic, auto_offset_reset="earliest"))
        member.subscribe([self.topic])
        poll(lambda: member.poll(0.1) is not None, member.assignment)
        commit(self.source, [self.topic], self.topic, [1])
        found = self.follow("correct the cause", by=member.close)
        self.assertIn("has members in this cluster", found["mirror-limitation"]["evidence"])
