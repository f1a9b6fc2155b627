"""`martlet restore --attach`, which leaves the uploaded records of tiered topics in the bucket."""

import glob
import os
import pathlib
import shutil

from support.cluster import PORT_BASE
from support.connect.databases import eventually
from support.storage.backups import LIMIT, BackupTestCase
from support.storage.tiering import TieredCluster, local_segments, objects_in, read_numbers


class AttachedRestore(BackupTestCase):
    """The restore point has the offsets 0 to 99 of `orders`, whose segments end at 26, 52, 78, 104 and 130."""

    def setUp(self):
        super().setUp()
        self.bucket = os.path.join(self.scratch, "bucket")
        os.mkdir(self.bucket)
        self.source = self.new_cluster(PORT_BASE).start(LIMIT)
        self.source.create_tiered_topic("orders")
        self.target = self.new_cluster(PORT_BASE + 10)
        self.node = self.target.nodes[1]

    def new_cluster(self, port_base):
        settings = {"remote_log_delete_delay_ms": 3_600_000, "port_base": port_base}
        return self.enterContext(TieredCluster(1, f"file://{self.bucket}", **settings))

    def contents(self, pattern="*"):
        return {path: path.stat().st_mtime_ns for path in pathlib.Path(self.bucket).rglob(pattern) if path.is_file()}

    def assert_reads(self, topic, numbers):
        self.assertEqual(read_numbers(self.target.client, topic), dict(enumerate(numbers)))

    def test_the_restored_cluster_reads_the_bucket_up_to_the_point_and_keeps_the_later_objects(self):
        self.source.create_transactional_topic("payments")
        self.back_up(self.source)
        self.source.fill("orders", range(100, 140))
        eventually(lambda: local_segments(self.source.nodes[1], "orders") == [130], "the later uploads")
        self.source.nodes[1].kill()
        before, segments = self.contents(), self.contents("0*")

        output = self.restore(self.target, "--attach")
        self.assertRegex(output, r"orders: The bucket keeps 78 offsets .*, and the disks receive 22 offsets\.")
        self.assertIn("The bucket also has 2 segments with records after this point", output)
        self.assertEqual([local_segments(self.node, topic) for topic in ("orders", "payments")], [[78], [53]])
        self.start_restored(self.target)
        self.assert_reads("payments", range(5))
        self.target.kill_and_restart(LIMIT)
        self.assert_reads("orders", range(100))
        self.target.fill("orders", range(200, 210))
        self.assertEqual(self.contents(), before)

        self.target.bucket_tool("tiered-storage", "take-over")
        eventually(lambda: local_segments(self.node, "orders") == [104], "the upload of the restored records")
        self.node.terminate(LIMIT)
        for pattern in "orders-0", "__remote_log_metadata-*":
            for path in glob.glob(os.path.join(self.node.properties["log.dirs"], pattern)):
                shutil.rmtree(path)
        self.start_restored(self.target)
        self.assert_reads("orders", [*range(100), *range(200, 204)])
        self.assertLessEqual(segments.items(), self.contents().items())

    def test_the_restored_cluster_keeps_its_records_whatever_other_clusters_do_in_the_bucket(self):
        self.back_up(self.source)
        other = self.new_cluster(PORT_BASE + 20)
        for cluster in self.target, other:
            self.restore(cluster, "--attach")
        self.source.delete_records("orders", 26)
        eventually(lambda: objects_in(self.bucket, "orders", "deleted"), "the deletion mark")
        self.source.nodes[1].kill()
        self.start_restored(self.target)
        self.target.fill("orders", range(200, 202))

        # The other restored cluster has the same leader epochs, and uploads other records with the same offsets.
        self.start_restored(other)
        other.bucket_tool("tiered-storage", "take-over")
        other.fill("orders", range(300, 340))
        eventually(lambda: local_segments(other.nodes[1], "orders") == [130], "the uploads of the other cluster")
        self.target.kill_and_restart(LIMIT)
        self.assert_reads("orders", [*range(100), 200, 201])

    def test_records_whose_segments_are_deleted_or_differ_from_the_backup_are_restored_to_the_disks(self):
        for topic in "expired", "changed":
            self.source.create_tiered_topic(topic, 60)
        self.back_up(self.source)
        self.source.delete_records("expired", 26)
        eventually(lambda: objects_in(self.bucket, "expired", "deleted"), "the deletion mark")
        self.source.nodes[1].kill()
        os.remove(objects_in(self.bucket, "orders", "log")[1])
        with open(objects_in(self.bucket, "changed", "log")[1], "r+b") as file:
            file.seek(-100, os.SEEK_END)
            file.write(b"another record")

        output = self.restore(self.target, "--attach")
        for topic, offset in ("orders", 26), ("expired", 0), ("changed", 0):
            self.assertIn(f"{topic}-0 is restored to the disks from offset {offset} on", output)
        self.start_restored(self.target)
        for topic, count in ("orders", 100), ("expired", 60), ("changed", 60):
            self.assert_reads(topic, range(count))
