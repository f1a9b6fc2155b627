"""Tests upgrades and rollbacks under load, with a backup and a mirror, followed by a feature upgrade.

MARTLET_PREVIOUS_BINARY is the build to upgrade from (`make upgrade-drill FROM=…` builds one). If it is unset, both
builds are the same binary, and only metadata.version changes, from 4.2 to 4.3 at the end. Each test then restarts the
nodes only once, and the mirror's destination has one node.
"""

import contextlib
import os
import re
import time
from signal import SIGKILL, SIGTERM

from confluent_kafka import Consumer, TopicPartition

from support.cluster import BINARY, run
from support.console.console_data import commit, committed
from support.storage.backups import LIMIT, cluster_settings
from support.storage.frozen_formats import DISCARDED_FILE_EVENTS
from support.storage.mirrors import Mirror, MirrorTestCase, new_cluster, write
from support.storage.tiering import TieredCluster, read_numbers
from support.storage.upgrade_workload import COPIED_TOPICS, RECORDS_PER_UPLOAD, UpgradeWorkload, read, read_contents

PREVIOUS = os.environ.get("MARTLET_PREVIOUS_BINARY", BINARY)
HAS_TWO_BUILDS = PREVIOUS != BINARY
OLD_LEVEL, NEW_RELEASE, NEW_LEVEL = "4.2-IV1", "4.3", "4.3-IV0"
TOPICS = ",".join(COPIED_TOPICS)


class UpgradeDrill(MirrorTestCase):
    """A source cluster with its workload, a backup and a mirror, which all start with the previous build."""

    def setUp(self):
        super().setUp()
        self.binary = PREVIOUS
        bucket = os.path.join(self.scratch, "bucket")
        os.mkdir(bucket)
        replicated = {"transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2}
        self.source = self.start(TieredCluster(3, f"file://{bucket}", **{**cluster_settings(3), **replicated}))
        self.destination = self.start(new_cluster(1, nodes=3 if HAS_TWO_BUILDS else 1))
        self.workload = UpgradeWorkload(self.source)
        self.mirror = Mirror(self.source, self.destination, mirror_cut_interval_ms=1000)
        self.mirror.binary = PREVIOUS
        self.mirror.create().tool("--start", "--topics", TOPICS)
        self.backup = self.start_backup(self.source, "--exclude", "expiring", interval_ms=1000)

    def start(self, cluster):
        self.enterContext(cluster)
        for node in cluster.nodes.values():
            node.binary = PREVIOUS
            self.tool("storage", "format", "-t", cluster.cluster_id, "-c", node.config, "--release-version", "4.2")
        self.start_restored(cluster)
        return cluster

    def level(self):
        lines = self.admin(self.source, "features", "describe").splitlines()
        (line,) = (line for line in lines if "metadata.version" in line)
        return line.split("FinalizedVersionLevel:")[1].split()[0]

    def first_point(self):
        """Runs the workload with the previous build, and returns a restore point with its contents."""
        with self.workload.running():
            self.workload.delete_key_and_fill_segment()
        contents = self.workload.check()
        return self.next_point(), contents

    def stop_backup(self):
        self.assertIsNone(self.backup.poll(), "the backup has exited")
        self.backup.terminate()
        self.assertEqual(self.backup.wait(LIMIT), 0)

    def wait_for_full_isr(self, cluster):
        self.until(
            "the full ISR",
            lambda: not self.admin(cluster, "topics", "--describe", "--under-replicated-partitions").strip(),
        )

    def wait_for_later_cut(self):
        earlier = self.until("a cut", lambda: self.mirror.cut("ledger"))
        self.until("a later cut", lambda: (self.mirror.cut("ledger") or earlier) > earlier)

    def upgrade_features(self):
        self.assertEqual(self.level(), OLD_LEVEL)
        upgrade = "features", "upgrade", "--release-version", NEW_RELEASE
        self.until(
            "the report of every voter", lambda: self.source.tool(*upgrade, "--dry-run", check=False).returncode == 0
        )
        self.source.tool(*upgrade)
        self.assertEqual(self.level(), NEW_LEVEL)

    def assert_contents(self, cluster, expected, what):
        found = read_contents(cluster)
        self.assertEqual([name for name in expected if found[name] != expected[name]], [], f"{what} differs")

    def check_restore(self, point, expected):
        with new_cluster(2) as restored:
            restored.nodes[1].binary = self.binary
            self.restore(restored, "--time", point)
            self.start_restored(restored)
            self.assert_contents(restored, expected, f"the restore point of {point}")

    def check_failover(self, expected):
        """Fails over, checks the destination, and starts the mirror again."""
        ends = {topic: [None] * partitions for topic, partitions in COPIED_TOPICS.items()}
        for line in self.admin(self.source, "get-offsets", "--topic", "|".join(ends)).split():
            topic, partition, end = line.split(":")
            ends[topic][int(partition)] = int(end)
        for topic in ends:
            self.wait_for_cut(self.mirror, topic, ends[topic])
        self.mirror.tool("--stop", "--topics", TOPICS)
        self.assert_contents(self.destination, expected, "the mirror's destination")
        self.assertIsNone(write(self.destination, "load", ["written after the failover"]))
        self.mirror.tool("--start", "--topics", TOPICS, "--yes")

    def check_all(self, earlier_point):
        """Checks the source, the backup and the mirror. Returns a new restore point with its contents."""
        contents = self.workload.check()
        self.assertIn("agree", self.admin(self.source, "verify"))
        point = self.next_point(), contents
        self.assertEqual(len(self.listing()["chains"]), 1, "the backup has not continued its chain")
        self.assertIn("is intact", self.tool("backup", "verify", "--from", self.url).stdout)
        self.check_restore(*earlier_point)
        self.check_restore(*point)
        self.check_failover(contents)
        records = sum(map(len, contents["load"]))
        transactions = sum(bank.transfers for bank in self.workload.banks)
        audited = len(contents["audit"][0])
        print(f"checked {records} records, {transactions} transfers and {audited} audit entries with {self.binary}")
        return point


class RollingUpgrade(UpgradeDrill):
    def roll(self, cluster, binary):
        """Restarts every node with `binary`, the active controller last."""
        active = self.until("the active controller", cluster.controller)
        began = time.monotonic()
        if cluster is self.source:
            self.workload.add_expiring_key()
        for index, node in enumerate(sorted(cluster.nodes.values(), key=lambda node: node.number == active)):
            self.assertEqual(node.terminate(), 0, node.tail())
            self.workload.wait_for_progress()
            if cluster is self.source:
                self.workload.delete_key_and_fill_segment()
                # The first node misses a tombstone, and must then rebuild its log from a leader of the other version.
                if index == 0:
                    self.workload.expire_tombstone()
            node.binary = binary
            node.start()
            node.wait_ready(LIMIT)
            self.wait_for_full_isr(cluster)
            if index == 0 and HAS_TWO_BUILDS:
                self.check_mixed_cluster(cluster)
        gap = self.workload.loads[-1].longest_gap(began)
        print(f"longest gap between acknowledged writes: {gap:.3f} s", flush=True)

    def check_mixed_cluster(self, cluster):
        """Checks that the tools of both versions work with a cluster of both versions, and that the copies advance."""
        for binary in (PREVIOUS, BINARY):
            run("safe-to-stop", "--bootstrap-server", cluster.bootstrap, "--wait", binary=binary, timeout=2 * LIMIT)
            self.mirror.binary = binary
            self.wait_for_later_cut()
        self.mirror.binary = self.binary
        self.next_point()

    def install(self, binary):
        """Replaces the binary of the source's nodes, then of the tools and the backup, and then of the destination."""
        self.roll(self.source, binary)
        self.stop_backup()
        self.binary = self.mirror.binary = binary
        self.backup = self.start_backup(self.source, "--exclude", "expiring", interval_ms=1000)
        self.wait_for_later_cut()
        self.roll(self.destination, binary)

    def test_rolling_upgrade_and_rollback_under_load_lose_no_records(self):
        point = self.first_point()
        for binary in (BINARY, PREVIOUS, BINARY) if HAS_TWO_BUILDS else ():
            with self.workload.running():
                self.install(binary)
            self.assertEqual(self.level(), OLD_LEVEL)
            point = self.check_all(point)
        with self.workload.running():
            self.upgrade_features()
            # Topic creation and node restarts must work at the new metadata.version.
            self.source.create_topic("after")
            self.install(BINARY)
        self.assertEqual(self.level(), NEW_LEVEL)
        self.check_all(point)


class StopAllUpgrade(UpgradeDrill):
    """The procedure for two builds that cannot run in one cluster. Only stored data passes between the builds."""

    def setUp(self):
        super().setUp()
        self.source.create_topic("pending")
        self.idle_mirror = Mirror(self.source, self.destination)
        self.idle_mirror.binary = PREVIOUS
        self.idle_mirror.create()
        for topic, action in (("failed-over", "--stop"), ("paused", "--pause")):
            self.source.create_topic(topic)
            self.assertIsNone(write(self.source, topic, ["copied"]))
            self.idle_mirror.tool("--start", "--topics", topic)
            self.wait_for_cut(self.idle_mirror, topic, [1])
            self.idle_mirror.tool(action, "--topics", topic)
            self.assertIsNone(write(self.source, topic, ["not copied"]))

    def check_idle_mirror(self):
        self.idle_mirror.binary = self.binary
        states = {topic["name"]: topic["state"] for topic in self.idle_mirror.describe()["topics"]}
        self.assertEqual(states, {"failed-over": "STOPPED", "paused": "PAUSED"})
        for topic in states:
            self.assertEqual(read(self.destination, topic), [(0, None, b"copied")])

    @contextlib.contextmanager
    def deleted_topic(self, topic):
        """Deletes a tiered topic that has a group offset. Afterwards, undeletes the topic and checks its contents."""
        self.source.create_tiered_topic(topic, RECORDS_PER_UPLOAD)
        commit(self.source, [topic], topic, [7])
        self.admin(self.source, "topics", "--delete", "--topic", topic)
        self.until("the deleted topic", lambda: topic in self.admin(self.source, "topics", "--list", "--deleted"))
        yield
        self.admin(self.source, "topics", "--undelete", "--topic", topic)
        self.assertEqual(read_numbers(self.source.client, topic), {n: n for n in range(RECORDS_PER_UPLOAD)})
        self.assertEqual(committed(self.source, topic), [7])

    @contextlib.contextmanager
    def pending_transaction(self, step):
        """Opens a transaction with a record and a group offset. Afterwards, commits it and checks both."""
        producer = self.open_transaction(self.source, "pending", str(step))
        with contextlib.closing(Consumer({**self.source.client, "group.id": "pending"})) as consumer:
            group = consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction([TopicPartition("pending", 0, step)], group, LIMIT)
        yield
        producer.commit_transaction(LIMIT)
        self.until("the offset of the transaction", lambda: committed(self.source, "pending") == [step])
        self.assertEqual([int(value) for _, _, value in read(self.source, "pending")], list(range(step + 1)))

    def stop_all(self, cluster, stop):
        for node in cluster.nodes.values():
            node.process.send_signal(stop)
        for node in cluster.nodes.values():
            self.assertEqual(node.process.wait(LIMIT), -stop if stop == SIGKILL else 0, node.tail())

    def start_all(self, cluster, binary):
        for node in cluster.nodes.values():
            node.binary = binary
        self.start_restored(cluster)
        self.wait_for_full_isr(cluster)

    def install_on_source(self, binary, stop):
        """Stops the backup and the source with the signal `stop`, and starts them with `binary`."""
        self.workload.add_expiring_key()
        self.workload.delete_key_and_fill_segment()
        if stop == SIGKILL:
            self.assertIsNone(self.backup.poll(), "the backup has exited")
            self.backup.kill()
        else:
            self.stop_backup()
        self.stop_all(self.source, stop)
        if stop == SIGKILL:
            self.assertTrue(self.workload.has_record_only_in_journal(), "the segments have all acknowledged records")
        self.binary = binary
        self.start_all(self.source, binary)
        self.backup = self.start_backup(self.source, "--exclude", "expiring", interval_ms=1000)

    def install_on_destination(self, binary, stop):
        """Checks that the mirror copies from the other build, and then replaces the destination's binary."""
        self.wait_for_later_cut()
        self.stop_all(self.destination, stop)
        self.mirror.binary = binary
        self.start_all(self.destination, binary)
        self.wait_for_later_cut()
        self.check_idle_mirror()

    def test_upgrade_and_rollback_after_all_nodes_were_stopped_or_killed_lose_no_records(self):
        point = self.first_point()
        steps = [(binary, stop) for stop in (SIGTERM, SIGKILL) for binary in (BINARY, PREVIOUS) if HAS_TWO_BUILDS]
        steps.append((BINARY, SIGKILL))
        for step, (binary, stop) in enumerate(steps):
            print(f"{stop.name} for all nodes, which then start with {binary}", flush=True)
            with self.workload.running():
                with self.deleted_topic(f"deleted-{step}"), self.pending_transaction(step):
                    self.install_on_source(binary, stop)
                self.workload.wait_for_progress()
                self.workload.delete_key_and_fill_segment()
                self.workload.expire_tombstone()
                self.install_on_destination(binary, stop)
                if step == len(steps) - 1:
                    self.upgrade_features()
            point = self.check_all(point)
            for node in (*self.source.nodes.values(), *self.destination.nodes.values()):
                self.assertEqual(re.findall(f".*(?:{DISCARDED_FILE_EVENTS}).*", node.tail(1_000_000)), [])
