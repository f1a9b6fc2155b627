"""The exit code of a failover after the loss of the source, which depends on when each topic last caught up."""

import os
import time

from support.storage.backups import LIMIT
from support.storage.mirrors import MirrorTestCase, new_cluster, write

STOP = "--stop", "--topics", "orders"


class Completeness(MirrorTestCase):
    def setUp(self):
        super().setUp()
        self.source, self.destination = (self.enterContext(new_cluster(number)).start(LIMIT) for number in (0, 1))
        self.source.create_topic("orders", 1)
        write(self.source, "orders", "ab")
        self.mirror = self.start_mirror(self.source, self.destination, "orders")
        self.wait_for_cut(self.mirror, "orders", [2])

    def lose_source_after_a_write(self):
        write(self.source, "orders", "c")
        self.source.nodes[1].kill()

    def test_a_topic_that_was_resumed_after_the_loss_of_the_source_is_incomplete(self):
        self.mirror.tool("--pause", "--topics", "orders")
        self.lose_source_after_a_write()
        self.mirror.tool("--resume", "--topics", "orders")
        for _ in range(2):
            self.assertIn("last caught up with the source at", self.mirror.error_of(*STOP))

    def test_a_repeated_failover_reports_the_writes_and_the_loss_of_the_source_during_a_drill(self):
        for _ in range(2):
            self.mirror.tool(*STOP)
        write(self.source, "orders", "c")
        self.assertIn("records from offset 2 on in orders-0", self.mirror.error_of(*STOP))
        self.source.nodes[1].kill()
        self.destination.nodes[1].terminate()
        self.destination.start(LIMIT)
        self.assertIn("has not been copied since an earlier failover", self.mirror.error_of(*STOP))

    def test_a_failover_is_unverified_if_the_connections_to_the_source_have_timed_out_for_long(self):
        self.source.nodes[1].pause()
        self.addCleanup(self.source.nodes[1].resume)
        self.until("an old copy", lambda: self.mirror.topic("orders")["partitions"][0]["lagMs"] > 7_000)
        for _ in range(2):
            self.assertRegex(self.mirror.error_of(*STOP), "Unverified: .* may still be running")

    def test_a_failover_is_incomplete_if_the_source_is_lost_just_after_it_has_reported_further_records(self):
        with open(self.mirror.file, "a") as file:
            file.write("mirror.replication.throttled.rate=100000\n")
        self.mirror.tool("--alter", "--mirror-config", self.mirror.file)
        write(self.source, "orders", [os.urandom(50_000) for _ in range(40)])
        self.until("a backlog", lambda: self.mirror.topic("orders")["partitions"][0]["lag"])
        self.source.nodes[1].kill()
        self.assertIn("last caught up with the source at", self.mirror.error_of(*STOP))

    def test_a_failover_is_incomplete_if_the_source_was_lost_while_the_destination_was_down(self):
        self.destination.nodes[1].terminate()
        self.lose_source_after_a_write()
        self.destination.start(LIMIT)
        self.assertIn("last caught up with the source at", self.mirror.error_of(*STOP))

    def test_a_failover_is_complete_if_the_destination_has_restarted_after_the_loss_of_the_source(self):
        self.source.nodes[1].kill()
        lost = time.monotonic()
        # The copy becomes older than the five seconds that a failover tolerates while the source responds.
        self.until("an old copy", lambda: time.monotonic() - lost > 6)
        self.destination.nodes[1].terminate()
        self.destination.start(LIMIT)
        for _ in range(2):
            self.assertIn("Point the clients at this cluster.", self.mirror.tool(*STOP).stdout)
