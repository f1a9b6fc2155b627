"""A sync fails because a thin-provisioned volume is out of space, and the node then restarts without a reboot.

Linux keeps the pages of a failed sync in the page cache and marks them clean. The restarted node can read these pages,
but they reach the disk only if the node writes them again.
"""

import os
import signal
import subprocess
import unittest

from support.clients.plain_records import produce
from support.clients.raw_client import RawClient, batch, frame, produce_fields, record
from support.cluster import Cluster, run
from support.cluster_state import read_partition
from support.connect.databases import eventually
from support.storage.log_directories import FailingDisk
from support.storage.small_disk import MIB, SKIP_REASON

DISK_MEBIBYTES = 64
HOUR_MS = 3_600_000


class ThinDisk(FailingDisk):
    """A file system whose free blocks have no storage until they are written. The storage comes from `pool`."""

    def __init__(self, directory, pool):
        self.pool = pool
        os.makedirs(pool)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MEBIBYTES + 1}m", "none", pool], check=True)
        super().__init__(directory, DISK_MEBIBYTES, image=os.path.join(pool, "image"), block_size=4096)

    def exhaust_pool(self):
        """Makes every write to a free block fail at the device. The file system's metadata stays writable."""
        subprocess.run(["sync", "-f", self.directory], check=True)
        subprocess.run(["fallocate", "-l", str(DISK_MEBIBYTES * MIB), self.image], check=True)
        subprocess.run(["fstrim", self.directory], check=True)
        usage = os.statvfs(self.pool)
        subprocess.run(["fallocate", "-l", str(usage.f_bavail * usage.f_frsize), f"{self.pool}/filler"], check=True)

    def extend_pool(self):
        os.remove(f"{self.pool}/filler")

    def unmount(self):
        super().unmount()
        subprocess.run(["umount", "-l", self.pool], check=False)


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class FailedSync(unittest.TestCase):
    def begin(self, nodes, thin_setting):
        """Starts a cluster in which the directory that `thin_setting` names is on a `ThinDisk`."""
        self.cluster = Cluster(
            nodes,
            replica_high_watermark_checkpoint_interval_ms=HOUR_MS,
            log_flush_offset_checkpoint_interval_ms=HOUR_MS,
        )
        self.addCleanup(self.cluster.stop)
        self.disks = []
        for node in self.cluster.nodes.values():
            node.write_config(metadata_log_dir=os.path.join(node.directory, "metadata"))
            self.disks.append(ThinDisk(node.properties[thin_setting], os.path.join(node.directory, "pool")))
            self.addCleanup(self.disks[-1].unmount)
        self.cluster.start()

    def stop_nodes(self):
        """Stops the nodes with SIGTERM. A node may already have exited because of its failed directory."""
        for node in self.cluster.nodes.values():
            node.process.send_signal(signal.SIGTERM)
        for node in self.cluster.nodes.values():
            node.process.wait(90)

    def restart_without_reboot(self):
        for disk in self.disks:
            disk.extend_pool()
        self.stop_nodes()
        self.cluster.start(90)

    def reboot(self):
        self.stop_nodes()
        for disk in self.disks:
            disk.repair()
        self.cluster.start(90)

    def wait_for_failed_segment_sync(self):
        def has_failed(node):
            return any("DirectoryFailed" in line and "0.log" in line for line in node.tail(1000).splitlines())

        nodes = self.cluster.nodes.values()
        eventually(lambda: any(map(has_failed, nodes)), lambda: "a failed sync:\n" + self.cluster.nodes[1].tail(), 60)

    def values(self):
        messages = read_partition({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0}, "orders", 0)
        return [message.value() for message in messages]

    def assert_records_survive_reboot(self, nodes):
        self.begin(nodes, "log.dirs")
        self.cluster.create_topic("orders")
        self.assertEqual(produce(self.cluster.bootstrap, "orders", [b"first"], log_level=0), [None])
        for disk in self.disks:
            disk.exhaust_pool()
        # This batch is too large for the journal, so the brokers sync it in its segment.
        large = b"x" * 200_000
        with RawClient(self.cluster.port(self.cluster.leader("orders", 0))) as client:
            client.send(frame("Produce", 8, **produce_fields("orders", [(0, batch(record(large), 1))])))
            self.wait_for_failed_segment_sync()
        self.restart_without_reboot()
        self.assertEqual(produce(self.cluster.bootstrap, "orders", [b"last"], log_level=0), [None])
        self.assertTrue(self.values() == [b"first", large, b"last"], "recovery keeps the batch of the failed sync")
        self.reboot()
        self.assertTrue(self.values() == [b"first", large, b"last"], "the records differ after the reboot")
        for node in self.cluster.nodes.values():
            self.assertNotRegex(node.tail(1_000_000), r"logCorrupt|segmentCorrupt|corruptBatch")

    def test_a_single_broker_keeps_the_records_of_a_failed_sync_after_a_reboot(self):
        self.assert_records_survive_reboot(nodes=1)

    def test_three_replicas_keep_the_records_of_a_failed_sync_after_a_reboot(self):
        self.assert_records_survive_reboot(nodes=3)

    def test_a_controller_keeps_the_metadata_of_a_failed_sync_after_a_reboot(self):
        self.begin(1, "metadata.log.dir")
        self.disks[0].exhaust_pool()
        # The records of this topic exceed 64 KiB, because ext4 puts smaller files into blocks that fstrim skips.
        command = ["topics", "--bootstrap-server", self.cluster.bootstrap]
        with subprocess.Popen(
            [self.cluster.nodes[1].binary, *command, "--create", "--topic", "orders", "--partitions", "1500"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as creation:
            try:
                self.wait_for_failed_segment_sync()
            finally:
                creation.kill()
        self.restart_without_reboot()
        self.assertIn("orders", run(*command, "--list").stdout.split())
        self.reboot()
        self.assertIn("orders", run(*command, "--list").stdout.split())
