"""Follows the remedies for disks and for damaged logs. The tests use single brokers, which no replica can repair."""

import json
import os
import pathlib
import shutil
import subprocess
import unittest

from confluent_kafka import Consumer, TopicPartition

from support.clients.raw_client import RawClient
from support.cluster import BINARY, PORT_BASE, Cluster, Node, run
from support.explain_scenarios import SMALL
from support.quorum import Quorum
from support.remedies import RECORDS, TIMEOUT, RemedyCase, ends, poll, preloaded
from support.storage import rebuilds
from support.storage.corruption import flip
from support.storage.log_directories import FailingDisk
from support.storage.missing_segments import segments
from support.storage.set_aside import entries
from support.storage.small_disk import MIB, SKIP_REASON

# These records fill three segments of 1 MiB.
LARGE_RECORDS = [record.ljust(140_000, b".") for record in RECORDS]


class OneBroker(RemedyCase):
    @classmethod
    def make_cluster(cls):
        # The journal would repair the damage that the tests cause.
        return Cluster(1, **SMALL, log_journal_bytes=0, metadata_max_idle_interval_ms=0)

    def damage_second_segment(self, topic, damage):
        """Creates a topic and damages its second segment. Returns the segment's path and the path of a backup."""
        self.create(topic, "1", f"segment.bytes={MIB}")
        for record in LARGE_RECORDS:
            self.write(topic, [record])
        self.nodes[1].terminate(TIMEOUT)
        path = segments(self.nodes[1], topic)[1]
        backup = shutil.copy(path, self.cluster.directory)
        damage(path)
        self.start(1)
        return path, backup

    def keep_reading(self, topic):
        consumer = Consumer({**self.client, "group.id": topic, "enable.auto.commit": False})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(topic, 0, 0)])
        self.repeat(lambda: consumer.consume(100, 0))

    def restore(self, backup, path):
        self.nodes[1].terminate(TIMEOUT)
        shutil.copy(backup, path)
        self.start(1)

    @ends("missing-records", "reads-failing")
    def test_restoring_a_deleted_segment_file_restores_its_records(self):
        path, backup = self.damage_second_segment("deleted", os.remove)
        self.keep_reading("deleted")

        def restore(explanation):
            self.assertIn("restore the segment files", explanation)
            self.restore(backup, path)

        self.follow("restore the segment files|fix the other findings of the broker", then=restore)
        self.assert_records("deleted", LARGE_RECORDS)

    @ends("corrupt-records")
    def test_restoring_a_corrupt_segment_file_restores_its_records(self):
        path, backup = self.damage_second_segment("corrupt", flip)
        self.restart(1, log_scrub_interval_ms=500, log_scrub_io_max_bytes_per_second=100 * MIB)
        self.follow("restore the segment files", by=lambda: self.restore(backup, path))
        self.assert_records("corrupt", LARGE_RECORDS)
        self.keeps_cluster = False

    @ends("missing-records")
    def test_accepting_the_loss_of_a_segment_keeps_the_other_records(self):
        path, _ = self.damage_second_segment("accepted", os.remove)
        node = self.nodes[1]
        first_missing = int(pathlib.Path(path).stem)
        first_remaining = int(pathlib.Path(segments(node, "accepted")[-1]).stem)

        def confirm(output):
            self.assertIn("add --yes", output)
            run("storage", "accept-loss", "-c", node.config, "--partition", "accepted-0", "--yes")
            self.start(1)

        self.follow("accept the loss", by=node.terminate, then=confirm, discards=True, FILE=node.config)
        self.assert_records("accepted", LARGE_RECORDS[:first_missing] + LARGE_RECORDS[first_remaining:])
        self.keeps_cluster = False

    @ends("lost-records")
    def test_a_lost_log_is_reported_until_its_entry_is_discarded(self):
        self.create("lost", "1")
        self.write("lost")
        node = self.nodes[1]
        node.terminate(TIMEOUT)
        shutil.rmtree(os.path.join(node.properties["log.dirs"], "lost-0"))
        self.start(1)
        [entry] = poll(lambda: entries(node, "lost"), "the entry of the lost log")
        self.follow("end the report", discards=True, FILE=node.config, ID=entry["id"])

    @ends("recovery-unconfirmed")
    def test_confirming_a_recovery_ends_the_deletion_hold(self):
        self.nodes[1].terminate(TIMEOUT)
        run("storage", "recover-quorum", "-c", self.nodes[1].config, "--yes")
        self.start(1)
        self.follow(
            "let the brokers resume their deletions",
            examine={"repeat the recent changes": "configs for topic ledger"},
            discards=True,
        )
        self.keeps_cluster = False

    @ends("broker-not-ready")
    def test_a_broker_serves_again_when_its_stalled_disk_responds(self):
        variables = preloaded(self.cluster, "slow_calls", MARTLET_SLOW_CALLS=self.cluster.directory)
        self.nodes[1].prefix = ["env", *map("=".join, variables.items())]
        self.restart(1, log_flush_stall_ms=2_000)
        self.create("busy", "1")
        self.write("busy")
        delay = pathlib.Path(self.cluster.directory, "sync")
        delay.write_text("600000")
        self.keep_writing("busy")
        self.follow("check its disks", by=delay.unlink)
        self.keeps_cluster = False

    @ends("no-broker")
    def test_starting_the_broker_ends_the_report_that_no_broker_is_reachable(self):
        self.nodes[1].terminate(TIMEOUT)
        self.follow("start the brokers", by=lambda: self.start(1), view=("watch",))

    def findings(self, view=("doctor",)):
        """Adds the view `watch`. Unlike `doctor`, `status --watch` keeps running if no broker is reachable."""
        if view != ("watch",):
            return super().findings(view)
        command = [BINARY, "status", "--watch", "--json", "--bootstrap-server", self.servers]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            self.output = process.stdout.readline()
            process.kill()
        return json.loads(self.output)["problems"]

    def start_second_cluster(self, cluster_id=None):
        """Starts another cluster with the single node 2, and adds that node to the bootstrap servers of the tools."""
        other = Cluster(2, PORT_BASE + 10, **SMALL, metadata_max_idle_interval_ms=0, default_replication_factor=1)
        self.addCleanup(other.stop)
        del other.nodes[1]
        other.nodes[2].write_config(controller_quorum_voters=f"2@127.0.0.1:{other.controller_port(2)}")
        other.cluster_id = cluster_id or other.cluster_id
        self.servers += "," + other.start(TIMEOUT).bootstrap
        return other

    @ends("cluster-id-mismatch")
    def test_correcting_the_bootstrap_servers_ends_a_mismatch_of_cluster_ids(self):
        self.start_second_cluster()
        self.follow("correct the list of bootstrap", by=lambda: setattr(self, "servers", self.cluster.bootstrap))

    @ends("quorum-disagreement", "metadata-divergence")
    def test_stopping_a_second_quorum_with_the_same_cluster_id_ends_the_disagreement(self):
        other = self.start_second_cluster(self.cluster.cluster_id)

        def high_watermark(cluster):
            described = run("metadata-quorum", "--bootstrap-server", cluster.bootstrap, "describe", "--status").stdout
            return int(described.partition("HighWatermark:")[2].split()[0])

        # The tools can compare the metadata of two nodes only at the same offset. Each quota adds one record.
        with RawClient(other.port(2), timeout=TIMEOUT) as client:
            for number in range(high_watermark(self.cluster) - high_watermark(other)):
                entity = [{"EntityType": "client-id", "EntityName": f"client-{number}"}]
                operations = [{"Key": "producer_byte_rate", "Value": 1.0}]
                client.call("AlterClientQuotas", 1, Entries=[{"Entity": entity, "Ops": operations}])
        self.follow("stop the quorum that lacks your topics|stop the nodes on which", by=other.nodes[2].kill)


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class SmallDisks(RemedyCase):
    """A broker with two log directories, and a dedicated controller. Each directory has a small file system."""

    @classmethod
    def make_cluster(cls):
        cluster = Quorum(brokers=1, controllers=1)
        broker, controller = cluster.nodes[1], cluster.nodes[11]
        paths = [os.path.join(broker.directory, name) for name in ("data", "second")]
        broker.write_config(**SMALL, log_dirs=",".join(paths), log_segment_delete_delay_ms=0)
        cls.disks = [FailingDisk(path, inodes=256) for path in [*paths, controller.properties["log.dirs"]]]
        return cluster

    @classmethod
    def stop_cluster(cls):
        if cls.cluster:
            for node in cls.cluster.nodes.values():
                node.kill()
            for disk in cls.disks:
                disk.unmount()
        super().stop_cluster()

    @ends("disk-space")
    def test_removing_the_files_of_other_programs_frees_a_full_disk(self):
        self.create("obsolete", "1")
        self.write("obsolete")
        self.tool("topics", "--delete", "--topic", "obsolete")
        self.disks[0].fill()
        finding = self.follow(
            "remove files that do not belong", by=self.disks[0].free_space, examine={"find the deleted": "obsolete"}
        )["disk-space"]
        self.assertEqual(finding["severity"], "error")
        self.assertEqual([each["discardsData"] for each in finding["remedies"]], [False, False, True, True])

    @ends("disk-space")
    def test_the_nearly_full_disk_of_a_dedicated_controller_is_reported_until_it_is_freed(self):
        self.disks[2].fill(leave=4 * MIB)
        finding = self.follow("remove files that do not belong", by=self.disks[2].free_space)["disk-space"]
        self.assertEqual((finding["what"], len(finding["remedies"])), ("A disk of node 11 is nearly full.", 1))

    @ends("disk-inodes")
    def test_removing_the_files_of_other_programs_frees_the_inodes_of_a_broker_and_of_a_controller(self):
        for disk in self.disks[0], self.disks[2]:
            clutter = pathlib.Path(disk.directory, "lost+found", "clutter")
            clutter.mkdir()
            for number in range(os.statvfs(disk.directory).f_ffree - 12):
                (clutter / str(number)).touch()
            self.follow("remove files that do not belong", "disk-inodes", by=lambda path=clutter: shutil.rmtree(path))

    @ends("failed-directory")
    def test_repairing_a_read_only_file_system_restores_its_partitions(self):
        self.create("spread", "1,1")
        self.write("spread")
        self.disks[1].turn_read_only()

        def repair():
            self.nodes[1].kill()
            self.disks[1].repair()
            self.start(1)

        self.follow("repair or mount the disk", by=repair)
        self.assert_records("spread")

    @ends("disk-space")
    def test_a_rebalance_moves_replicas_from_a_nearly_full_disk_to_a_new_broker(self):
        self.create("large", ",".join(["1"] * 8), "file.delete.delay.ms=0")
        for partition in range(8):
            self.produce("large", 20_000, partition)
        for disk in self.disks[:2]:
            disk.fill(leave=5 * MIB)

        def add_broker():
            own = {**self.cluster.common(2), "listeners": f"PLAINTEXT://127.0.0.1:{self.cluster.port(2)}"}
            self.nodes[2] = Node(self.cluster, 2, {**self.nodes[1].properties, **own})
            run("storage", "format", "-t", self.cluster.cluster_id, "-c", self.nodes[2].config)
            self.start(2)

        self.follow("add a broker or a disk", by=add_broker)
        self.assertEqual(self.tool("get-offsets", "--topic", "large").stdout.count(":20000\n"), 8)
        self.keeps_cluster = False


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class SmallFollowerDisk(RemedyCase):
    """Three nodes, of which node 2 has a small file system."""

    @classmethod
    def make_cluster(cls):
        cluster = Cluster(3, **{**SMALL, **rebuilds.SETTINGS}, log_journal_bytes=0)
        follower = cluster.nodes[2]
        follower.write_config(metadata_log_dir=os.path.join(follower.directory, "metadata"))
        cls.disk = FailingDisk(follower.properties["log.dirs"])
        return cluster

    @classmethod
    def stop_cluster(cls):
        if cls.cluster:
            for node in cls.cluster.nodes.values():
                node.kill()
            cls.disk.unmount()
        super().stop_cluster()

    @ends("outdated-replica")
    def test_a_follower_without_space_for_a_copy_joins_the_isr_and_is_rebuilt_when_space_is_freed(self):
        topic = rebuilds.CompactedTopic(self.cluster)
        topic.stop_follower()
        topic.delete_and_compact()
        self.disk.fill(leave=5 * MIB)
        topic.start_follower()
        topic.wait_for(leader=1, isr={1, 2})
        topic.write({b"later": b"value"})
        self.assertEqual(topic.directories(), ["table-0"])
        finding = self.follow("free twice the log's size", by=self.disk.free_space)["outdated-replica"]
        self.assertIn("table-0 (the log directory has no space", str(finding))
        topic.wait_for_event("replicaRebuilt")
        topic.elect_follower()
        self.assertEqual(topic.keys(), {*rebuilds.KEYS, b"later"})
        self.start(1)
