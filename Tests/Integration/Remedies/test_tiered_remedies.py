"""Follows the remedies for tiered storage."""

import glob
import os
import pathlib
import shutil
import tempfile
import threading
import unittest
from unittest import mock

from support.cluster import PORT_BASE, run
from support.remedies import TIMEOUT, RemedyCase, ends, poll
from support.storage.object_store import BUCKET, CREDENTIALS, Endpoint, SeaweedFS, needs_seaweedfs
from support.storage.set_aside import entries
from support.storage.small_disk import MIB, SKIP_REASON, SmallDisk
from support.storage.tiering import TIERED_TOPIC, TieredCluster, objects_in, read_numbers

METADATA_SERVERS = "rlmm.config.remote.log.metadata.common.client.bootstrap.servers"


class TieredCase(RemedyCase):
    brokers = 1

    @classmethod
    def make_cluster(cls):
        directory = tempfile.mkdtemp(prefix="martlet-bucket-")
        cls.addClassCleanup(shutil.rmtree, directory)
        cls.bucket = os.path.join(directory, "bucket")
        os.mkdir(cls.bucket)
        # The journal would restore the files that the tests remove.
        return TieredCluster(cls.brokers, f"file://{cls.bucket}", log_journal_bytes=0, remote_log_delete_delay_ms=0)

    def setUp(self):
        super().setUp()
        self.data = self.nodes[1].properties["log.dirs"]

    def unmount_store(self):
        os.rename(self.bucket, self.bucket + ".away")

    def mount_store(self):
        os.rename(self.bucket + ".away", self.bucket)

    def assert_reads(self, topic, numbers):
        self.assertEqual(list(read_numbers(self.client, topic).values()), list(numbers))

    def fail_to_read(self, topic):
        poll(lambda: self.cluster.fetch(topic, 0)[0]["ErrorCode"], f"a failed read of {topic}")

    def remove_files(self, pattern):
        for path in glob.glob(os.path.join(self.data, pattern)):
            shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)


class OneBroker(TieredCase):
    def setUp(self):
        super().setUp()
        # An outage of the store would also cause findings for the topics of earlier tests. A failed read remains a
        # finding until a client reads that partition again.
        self.keeps_cluster = False

    @ends("remote-upload", "remote-read", "remote-delete")
    def test_mounting_the_store_again_resumes_uploads_reads_and_deletions(self):
        for topic in "growing", "expiring":
            self.cluster.create_tiered_topic(topic)
        self.unmount_store()
        self.cluster.fill("growing", range(100, 110))
        self.fail_to_read("growing")
        self.cluster.delete_records("expiring", 26)
        self.follow("mount the directory", by=self.mount_store, then=lambda _: self.assert_reads("growing", range(110)))
        self.assert_reads("expiring", range(26, 100))

    @ends("remote-read")
    def test_restoring_the_objects_that_verify_names_restores_their_records(self):
        self.cluster.create_tiered_topic("damaged")
        path = objects_in(self.bucket, "damaged", "log")[0]
        backup = shutil.move(path, self.cluster.directory)
        self.fail_to_read("damaged")

        def restore(verification):
            self.assertIn(os.path.basename(path), verification)
            shutil.move(backup, path)
            self.assert_reads("damaged", range(100))

        self.follow("restore their objects", then=restore, FILE=self.nodes[1].config)

    @ends("remote-upload")
    def test_the_repair_command_rebuilds_the_lost_list_of_remote_segments(self):
        self.cluster.create_tiered_topic("unlisted")
        self.cluster.alter_topic("__remote_log_metadata", "deletion.protection.enable=false")
        self.tool("topics", "--delete", "--topic", "__remote_log_metadata")
        self.restart(1)
        self.follow("rebuild the list of remote segments", FILE=self.nodes[1].config)
        self.assert_reads("unlisted", range(100))

    @ends("remote-metadata")
    def test_a_broker_loads_the_remote_metadata_when_it_can_reach_the_metadata_topic(self):
        self.cluster.create_tiered_topic("loading", 30)
        self.restart(1, **{METADATA_SERVERS: "127.0.0.1:1"})
        self.follow(
            "such as rlmm.config.remote.log.metadata.common.client.bootstrap.servers",
            by=lambda: self.restart(1, **{METADATA_SERVERS: self.cluster.bootstrap}),
        )
        self.assert_reads("loading", range(30))

    @ends("remote-lead")
    def test_a_leader_without_local_segments_starts_when_the_store_is_mounted(self):
        self.cluster.create_tiered_topic("emptied", 79)
        self.nodes[1].kill()
        self.remove_files("emptied-0/*.log")
        self.unmount_store()
        self.start(1)
        self.follow("mount the directory", by=self.mount_store)
        self.assert_reads("emptied", range(78))
        self.discard_reports_of_removed_files()

    def discard_reports_of_removed_files(self):
        for entry in entries(self.nodes[1], "emptied"):
            run("set-aside", "discard", "-c", self.nodes[1].config, "--id", entry["id"])

    @ends("remote-restore")
    def test_a_broker_restores_its_producer_snapshots_when_the_store_is_mounted(self):
        self.cluster.create_transactional_topic("payments")
        self.nodes[1].terminate(TIMEOUT)
        for pattern in "payments-0/*.snapshot", "payments-0/*.txnindex":
            self.remove_files(pattern)
        self.unmount_store()
        self.start(1)
        self.follow("mount the directory", by=self.mount_store)
        self.assert_reads("payments", range(5))

    @ends("remote-configure")
    def test_configuring_the_store_again_makes_the_remote_records_readable(self):
        self.cluster.create_tiered_topic("forgotten", 30)
        names = "remote.log.storage.url", "remote.log.storage.system.enable"
        removed = {name: self.nodes[1].properties.pop(name) for name in names}
        self.restart(1)
        self.follow("remote.log.storage.url", by=lambda: self.restart(1, **removed))
        self.assert_reads("forgotten", range(30))

    @ends("remote-enable", "remote-upload")
    def test_a_cluster_with_old_metadata_enables_tiered_storage_again_and_takes_its_prefix_over(self):
        metadata = os.path.join(self.data, "__cluster_metadata-0")
        # The old metadata must already contain the topic __remote_log_metadata.
        self.cluster.create_tiered_topic("earlier", 30)
        self.cluster.create_topic("reverted", segment_bytes=MIB)
        self.cluster.fill("reverted", range(100))
        self.nodes[1].terminate(TIMEOUT)
        snapshot = shutil.copytree(metadata, os.path.join(self.cluster.directory, "snapshot"))
        self.start(1)
        self.cluster.alter_topic("reverted", "remote.storage.enable=true,local.retention.bytes=1")
        self.cluster.wait_until_tiered("reverted")
        self.nodes[1].terminate(TIMEOUT)
        shutil.rmtree(metadata)
        shutil.move(snapshot, metadata)
        owner = pathlib.Path(self.bucket, "martlet-cluster-id")
        owner.write_text(owner.read_text().replace(self.cluster.cluster_id, "AnotherClusterAnotherA"))
        self.start(1)
        self.follow("enable tiered storage again", "remote-enable")
        self.cluster.fill("reverted", range(100, 130))
        self.follow("take the prefix over", "remote-upload", discards=True, FILE=self.nodes[1].config)
        self.assert_reads("reverted", range(130))


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class OnOwnDisk(TieredCase):
    @classmethod
    def make_cluster(cls):
        cluster = super().make_cluster()
        # On a smaller disk, the broker would release the segments itself before a finding appears. The image is sparse.
        cls.disk = SmallDisk(cluster.nodes[1].properties["log.dirs"], mebibytes=64 << 10, inodes=4_096)
        return cluster

    @classmethod
    def stop_cluster(cls):
        if cls.cluster:
            cls.cluster.nodes[1].kill()
            cls.disk.unmount()
        super().stop_cluster()

    @ends("disk-space")
    def test_releasing_the_uploaded_segments_frees_a_nearly_full_disk_and_keeps_their_records(self):
        self.cluster.create_topic("uploaded", remote_storage_enable="true", segment_bytes=MIB)
        self.cluster.fill("uploaded", range(260))
        poll(lambda: len(objects_in(self.bucket, "uploaded", "log")) >= 9, "the uploads")
        usage = os.statvfs(self.disk.directory)
        self.disk.fill(leave=usage.f_blocks * usage.f_frsize // 10 - 4 * MIB)
        finding = self.follow("delete the local copies")["disk-space"]
        self.assertNotIn("lower retention", finding["remedy"])
        self.assert_reads("uploaded", range(260))


class TwoBrokers(TieredCase):
    brokers = 2

    @classmethod
    def make_cluster(cls):
        cluster = super().make_cluster()
        for node in cluster.nodes.values():
            node.write_config(remote_log_storage_auto_take_over_enable="false")
        return cluster

    def move_to_another_disk(self, *numbers):
        """Restarts the nodes on copies of their directories. To a node, a reboot has the same effect."""
        for number in numbers:
            self.nodes[number].kill()
            data = self.nodes[number].properties["log.dirs"]
            former = shutil.move(data, tempfile.mkdtemp(dir=self.cluster.directory))
            shutil.copytree(former, data)
        for number in numbers:
            self.nodes[number].start()
        for number in numbers:
            self.nodes[number].wait_ready(TIMEOUT)

    @ends("remote-delete")
    def test_deletions_need_a_confirmation_only_if_all_brokers_have_moved_at_once(self):
        def wait_for_segments(count):
            poll(lambda: len(objects_in(self.bucket, "moved", "log")) == count, f"{count} remote segments")

        self.cluster.create_tiered_topic("moved")
        for number in 1, 2:
            self.move_to_another_disk(number)
            inode = os.stat(self.nodes[number].properties["log.dirs"]).st_ino
            owner = pathlib.Path(self.bucket, "martlet-cluster-id")
            poll(lambda inode=inode, owner=owner: f"/{inode}\n" in owner.read_text(), "the new location")
        self.cluster.delete_records("moved", 26)
        wait_for_segments(2)
        self.move_to_another_disk(1, 2)
        self.cluster.delete_records("moved", 52)
        self.follow("confirm that it owns the prefix", discards=True, FILE=self.nodes[1].config)
        wait_for_segments(1)

    @ends("remote-delete")
    def test_a_copy_of_a_cluster_that_is_made_read_only_deletes_no_object(self):
        self.keeps_cluster = False
        self.cluster.create_tiered_topic("copied")
        objects = objects_in(self.bucket, "copied")
        self.move_to_another_disk(1, 2)
        self.cluster.delete_records("copied", 26)
        self.follow("make it read-only")
        self.assertEqual(objects_in(self.bucket, "copied"), objects)
        self.assert_reads("copied", range(26, 100))

    @ends("remote-follow")
    def test_correcting_the_location_of_the_store_lets_a_follower_start(self):
        self.cluster.create_tiered_topic("orders")
        follower = self.nodes[3 - self.cluster.leader("orders", 0)]
        follower.terminate(TIMEOUT)
        shutil.rmtree(os.path.join(follower.properties["log.dirs"], "orders-0"))
        self.start(follower.number, remote_log_storage_url=f"file://{self.bucket}/missing")
        correct = f"file://{self.bucket}"
        self.follow("correct the location", by=lambda: self.restart(follower.number, remote_log_storage_url=correct))
        self.assert_reads("orders", range(100))


@needs_seaweedfs
class OnS3(TieredCase):
    @classmethod
    def setUpClass(cls):
        cls.store = SeaweedFS(PORT_BASE + 50)
        cls.addClassCleanup(cls.store.stop)
        cls.store.wait_until_ready()
        cls.proxy = Endpoint(cls.store.forward)
        cls.addClassCleanup(cls.proxy.stop)
        cls.enterClassContext(mock.patch.dict(os.environ, CREDENTIALS))

    @classmethod
    def make_cluster(cls):
        return TieredCluster(1, f"s3://{BUCKET}/{os.urandom(4).hex()}?endpoint={cls.proxy.url}&path-style=true")

    def restart_with(self, **variables):
        self.nodes[1].prefix = ["env", *map("=".join, variables.items())]
        self.restart(1)

    @ends("remote-upload")
    def test_correcting_the_credentials_resumes_uploads(self):
        self.restart_with(AWS_SECRET_ACCESS_KEY="wrong")
        self.cluster.create_topic("denied", **TIERED_TOPIC)
        self.cluster.fill("denied", range(30))
        finding = self.follow("correct the broker's credentials", by=self.restart_with)["remote-upload"]
        self.assertEqual(finding["severity"], "error")
        self.cluster.wait_until_tiered("denied")
        self.assert_reads("denied", range(30))

    @ends("remote-upload")
    def test_a_hung_upload_completes_when_the_store_responds_again(self):
        responding = threading.Event()
        self.addCleanup(responding.set)

        def hold_segments(request):
            if request.command == "PUT" and "/hung-" in request.path:
                responding.wait(TIMEOUT)
            return self.store.forward(request)

        self.proxy.respond = hold_segments
        self.cluster.create_topic("hung", **TIERED_TOPIC)
        self.cluster.fill("hung", range(30))
        self.follow("check the object store", by=responding.set)
        self.cluster.wait_until_tiered("hung")
        self.assert_reads("hung", range(30))
