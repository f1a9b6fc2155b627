"""Tests the startup after a crash that has left a future log without a current log."""

import os
import shutil
import unittest

from support.storage.log_directories import Directories
from support.storage.set_aside import read, write
from support.storage.small_disk import SKIP_REASON

UNIQUE_ID = "7" * 32
NUMBERS = list(range(20))


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class InterruptedSwaps(Directories):
    def setUp(self):
        """Leaves a stopped node whose topic is in the log directory `a`. The disk of the directory `b` can fail."""
        self.begin(1, ["a", "b"], disks=["b"], file_delete_delay_ms=0, log_flush_offset_checkpoint_interval_ms=100)
        self.cluster.create_topic("orders", 1, 1)
        write(self.cluster.bootstrap, "orders", NUMBERS)
        self.assertEqual(self.alter(os.path.join(self.node.directory, "a"), "orders", 0), {0: 0})
        self.wait_until("the log is in a", lambda: os.path.exists(self.path("a")))
        self.node.terminate()

    def path(self, directory, suffix=None):
        name = f"orders-0.{UNIQUE_ID}-{suffix}" if suffix else "orders-0"
        return os.path.join(self.node.directory, directory, name)

    def interrupt_swap(self, destination):
        shutil.copytree(self.path("a"), self.path(destination, "future"))
        os.rename(self.path("a"), self.path("a", "delete"))
        os.sync()

    def start(self):
        self.node.start()
        self.node.wait_ready()

    def test_a_swap_within_one_directory_is_completed_although_another_directory_is_offline(self):
        self.interrupt_swap("a")
        self.disks["b"].fail()
        self.start()
        self.assertEqual(read(self.cluster.bootstrap, "orders"), NUMBERS)
        self.assertNotIn("logCorrupt", self.node.tail(1000))

    def test_the_old_log_is_kept_while_the_directory_of_its_replacement_is_offline(self):
        self.interrupt_swap("b")
        self.disks["b"].fail()
        self.start()
        self.cluster.create_topic("other", 1, 1)
        write(self.cluster.bootstrap, "other", NUMBERS)
        self.node.terminate()
        # The removal of this replaced log shows that the startup has finished its removals.
        replaced = os.path.join(self.node.directory, "a", f"other-0.{UNIQUE_ID}-delete")
        os.mkdir(replaced)
        self.start()
        self.wait_until("the removal of the replaced log", lambda: not os.path.exists(replaced))
        self.node.terminate()
        self.assertTrue(os.path.exists(self.path("a", "delete")))

    def test_a_future_log_whose_source_has_disappeared_is_promoted_as_an_incomplete_log(self):
        self.interrupt_swap("b")
        shutil.rmtree(self.path("a", "delete"))
        self.start()
        self.assertIn("logCorrupt partition=orders-0", self.node.tail(1000))
        self.assertEqual(read(self.cluster.bootstrap, "orders"), NUMBERS)
