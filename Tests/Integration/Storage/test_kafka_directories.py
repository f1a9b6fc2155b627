"""Starts Martlet on log directories that Apache Kafka wrote, without needing Kafka.

Tests/Interop/record_directories.py records each archive in KafkaDirectories, together with the state that Kafka itself
served from those files.
"""

import glob
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile
import unittest

from support.clients.raw_client import until
from support.cluster import BINARY, Cluster, run
from support.cluster_state import (
    DESCRIPTIONS,
    RECORDED_SETTINGS,
    comparable_with_kafka_3,
    differences,
    read_recorded_state,
)
from support.storage.metadata_log import fingerprint

ARCHIVES = sorted(glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), "KafkaDirectories", "*.tar.xz")))


def archive_of(release, stop="stopped"):
    return next(path for path in ARCHIVES if re.fullmatch(rf"{release}\.\d+-static-{stop}.*", os.path.basename(path)))


def flip_bit(file):
    data = bytearray(file.read_bytes())
    data[70] ^= 1
    file.write_bytes(data)


def replace(old, new):
    return lambda file: file.write_text(re.sub(old, new, file.read_text()))


class RecordedDirectories(unittest.TestCase):
    maxDiff = None

    def extract(self, archive):
        cluster = Cluster(1, **RECORDED_SETTINGS)
        self.addCleanup(cluster.stop)
        node = cluster.nodes[1]
        with tarfile.open(archive) as files:
            files.extractall(node.directory)
        node.write_config(log_dirs=",".join(sorted(glob.glob(os.path.join(node.directory, "data-*")))))
        if "dynamic" in os.path.basename(archive):
            del node.properties["controller.quorum.voters"]
            node.write_config(controller_quorum_bootstrap_servers=f"127.0.0.1:{cluster.controller_port(1)}")
        return cluster

    def start(self, archive):
        cluster = self.extract(archive)
        cluster.nodes[1].start()
        cluster.nodes[1].wait_ready(120)
        return cluster


class KafkaDirectories(RecordedDirectories):
    def test_martlet_serves_the_same_state_as_kafka_from_kafkas_files(self):
        self.assertTrue(ARCHIVES)
        for archive in ARCHIVES:
            with self.subTest(os.path.basename(archive)):
                cluster = self.start(archive)
                with open(os.path.join(cluster.nodes[1].directory, "state.json")) as file:
                    expected = json.load(file)
                actual = read_recorded_state(cluster.bootstrap, [each for each in DESCRIPTIONS if each in expected])
                if os.path.basename(archive).startswith("3."):
                    expected, actual = map(comparable_with_kafka_3, (expected, actual))
                self.assertEqual(differences(expected, actual), [])
                self.check_leader_changes(cluster.nodes[1])
                cluster.nodes[1].kill()

    def check_leader_changes(self, node):
        """Kafka cannot start on a metadata log that contains version 1 of the LeaderChange record."""
        segments = glob.glob(os.path.join(node.directory, "data-0", "__cluster_metadata-0", "*.log"))
        dump = run("dump-log", "--cluster-metadata-decoder", "--files", ",".join(segments)).stdout
        # Kafka wrote the first record, and Martlet the second.
        self.assertEqual(re.findall(r'LeaderChange: \{"version":(\d+)', dump), ["0", "0"])


class Kafka3Directories(RecordedDirectories):
    def tool(self, cluster, command):
        return run(*command.split(), "--bootstrap-server", cluster.bootstrap).stdout

    def test_the_ids_of_several_directories_are_stable_and_become_entries_only_after_an_upgrade(self):
        cluster = self.start(archive_of("3.6"))
        node = cluster.nodes[1]
        files = sorted(pathlib.Path(node.directory).glob("data-*/meta.properties"))

        def ids(prefix):
            return [each for file in files for each in re.findall(rf"(?m)^{prefix}directory.id=(.*)", file.read_text())]

        hidden = ids("#martlet.")
        self.assertEqual(len(set(hidden)), 2)
        node.kill()
        node.start()
        node.wait_ready(120)
        # Kafka 3.6 requires the same entries in all directories.
        self.assertEqual(ids(""), [])
        run("features", "--bootstrap-server", cluster.bootstrap, "upgrade", "--release-version", "3.7")
        until(lambda: ids("") == hidden, "the IDs are entries")

    def test_old_feature_levels_and_removed_configs_are_reported_once_and_the_printed_command_works(self):
        cluster = self.start(archive_of("3.6"))
        node = cluster.nodes[1]
        cluster.create_topic("more")
        (outdated,) = re.findall(r"WARN .*metadataVersionOutdated.*", node.tail(1000))
        self.assertRegex(outdated, r"3\.6-IV2.*consumer group protocol.*martlet features upgrade --release-version 4.3")
        self.assertNotIn("SCRAM", outdated)
        (ignored,) = re.findall(r"WARN .*storedConfigIgnored.*", node.tail(1000))
        self.assertRegex(ignored, r"message.timestamp.difference.max.ms.*recorded-appended.*removed in Kafka 4")

        run("features", "--bootstrap-server", cluster.bootstrap, "upgrade", "--release-version", "4.3")
        node.terminate()
        os.remove(node.log)
        node.start()
        node.wait_ready(120)
        self.assertNotIn("metadataVersionOutdated", node.tail(1000))

    def test_martlet_writes_only_directory_names_and_group_records_that_kafka_3_3_reads(self):
        cluster = self.start(archive_of("3.3"))
        node = cluster.nodes[1]
        self.tool(cluster, "consumer-groups --group g --topic recorded-records --reset-offsets --to-latest --execute")
        self.tool(cluster, "topics --delete --topic recorded-records")
        root = pathlib.Path(node.directory)
        until(lambda: list(root.glob("data-*/*set-aside*/*/recorded-records-0")), "the deleted log is set aside")
        self.assertEqual(node.terminate(), 0)
        for name in (path.name for path in root.glob("data-*/*") if path.is_dir()):
            self.assertRegex(name, r"^\S+-\d+(\.\S+-(delete|future))?$")
        segments = ",".join(map(str, root.glob("data-*/__consumer_offsets-*/*.log")))
        records = re.findall(
            r"key: (.*) payload: (.*)", run("dump-log", "--offsets-decoder", "--files", segments).stdout
        )
        self.assertIn('"group":"g"', str(records))
        self.assertEqual({json.loads(key)["type"] for key, _ in records}, {"1", "2"})
        self.assertEqual({json.loads(value)["version"] for _, value in records if value != "<DELETE>"}, {"3"})

    def test_a_clean_stop_leaves_no_stray_log_that_kafka_3_3_would_reject(self):
        node = self.start(archive_of("3.3")).nodes[1]
        root = pathlib.Path(node.directory)
        # The node does not know of this stray log, like one that is renamed after the last periodic scan.
        name = f"gone-0.{'0' * 32}-stray"
        shutil.copytree(root / "data-1/recorded-records-0", root / "gone")
        os.rename(root / "gone", root / "data-1" / name)
        self.assertEqual(node.terminate(), 0)
        self.assertEqual(list(root.glob("data-*/*-stray")), [])
        self.assertEqual(len(list(root.glob("data-1/*set-aside*/*/gone-0"))), 1)


class UnusableDirectories(RecordedDirectories):
    METADATA = "data-0/__cluster_metadata-0"
    CORRUPT_METADATA = (
        ("data-0/bootstrap.checkpoint", flip_bit, "bootstrap.checkpoint is corrupt"),
        (f"{METADATA}/quorum-state", replace("leaderEpoch", '"'), "quorum-state is corrupt"),
        (f"{METADATA}/*.checkpoint", flip_bit, "abandons all records"),
        (f"{METADATA}/*.log", flip_bit, "valid records follow"),
    )

    def damage(self, node, pattern, damage):
        files = list(pathlib.Path(node.directory).glob(pattern))
        self.assertTrue(files)
        for file in files:
            damage(file)

    def run_as(self, node, *arguments):
        return subprocess.run([*node.prefix, BINARY, *arguments], capture_output=True, text=True, timeout=60)

    def assert_rejected(self, node, cause, is_unchanged=True):
        before = fingerprint(node.directory)
        checked = self.run_as(node, "migrate", "check", "--config", node.config)
        self.assertEqual(checked.returncode, 3, checked.stdout)
        rejected = self.run_as(node, "server-start", node.config)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn(cause, rejected.stderr)
        if is_unchanged:
            self.assertEqual(fingerprint(node.directory), before)

    def test_a_directory_that_cannot_be_used_is_blocked_by_the_check_and_stays_unchanged(self):
        def copy_to_first_directory(log):
            shutil.copytree(log, log.parent.parent / "data-0" / log.name)

        for pattern, damage, cause in [
            ("data-1/meta.properties", os.remove, "is not formatted"),
            ("data-1/meta.properties", replace("node.id=1", "node.id=2"), "belongs to node 2"),
            ("data-1/meta.properties", replace("cluster.id=", "cluster.id=x"), "would abandon the records"),
            ("data-*/meta.properties", replace("version=", f"directory.id={'x' * 21}A\nversion="), "same directory.id"),
            ("data-1/recorded-records-0", copy_to_first_directory, "has duplicate logs"),
            (self.METADATA, shutil.rmtree, "is the only controller"),
            *self.CORRUPT_METADATA,
        ]:
            with self.subTest(cause):
                node = self.extract(archive_of("3.6")).nodes[1]
                self.damage(node, pattern, damage)
                self.assert_rejected(node, cause)

    def test_corrupt_metadata_is_blocked_by_the_check_after_martlet_has_used_the_directory(self):
        for pattern, damage, cause in self.CORRUPT_METADATA:
            with self.subTest(cause):
                node = self.start(archive_of("3.6")).nodes[1]
                self.assertEqual(node.terminate(), 0)
                self.damage(node, pattern, damage)
                # A normal restart finds a corrupt snapshot or batch only after it has opened the log.
                self.assert_rejected(node, cause, is_unchanged="*" not in pattern)

    def test_reordered_log_directories_are_rejected_with_a_setting_that_lets_the_node_start(self):
        node = self.extract(archive_of("3.6")).nodes[1]
        first, second = node.properties["log.dirs"].split(",")
        node.write_config(log_dirs=f"{second},{first}")
        self.assert_rejected(node, f"set metadata.log.dir={first}")
        node.write_config(metadata_log_dir=first)
        node.start()
        node.wait_ready(120)

    def test_the_error_for_a_directory_in_use_states_that_another_directory_abandons_the_records(self):
        node = self.start(archive_of("3.6")).nodes[1]
        self.assertRegex(self.run_as(node, "server-start", node.config).stderr, "in use.*would abandon the records")

    def test_the_parent_of_formatted_log_directories_is_not_formatted(self):
        cluster = self.extract(archive_of("3.9", "killed"))
        node = cluster.nodes[1]
        directories = node.properties["log.dirs"]
        node.write_config(log_dirs=node.directory)
        before = fingerprint(node.directory)
        rejected = self.run_as(node, "storage", "format", "-t", cluster.cluster_id, "-c", node.config)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn(f"(KAFKA_LOG_DIRS in a container) to {directories}.", rejected.stderr)
        self.assertEqual(fingerprint(node.directory), before)

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a file")
    def test_replay_journal_names_the_owner_of_a_directory_that_it_may_not_write(self):
        node = self.extract_for_another_user("data-*/**/*")
        rejected = self.run_as(node, "storage", "replay-journal", "-c", node.config)
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("docker run --user 0", rejected.stderr)

    def extract_for_another_user(self, foreign):
        """Returns a node that runs as a user who owns all files except those that match the pattern `foreign`."""
        cluster = self.extract(archive_of("3.6"))
        node = cluster.nodes[1]
        subprocess.run(["chown", "-R", "65534", cluster.directory], check=True)
        self.damage(node, foreign, lambda file: os.chown(file, 0, 0))
        node.prefix = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        return node

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a file")
    def test_a_partly_foreign_owned_directory_is_blocked_by_the_check_and_stays_unchanged(self):
        for foreign in [
            "data-0",
            "data-0/.lock",
            self.METADATA,
            f"{self.METADATA}/*.log",
            f"{self.METADATA}/*.checkpoint",
            "data-0/recorded-records-1",
            "data-0/recorded-records-1/*.log",
        ]:
            with self.subTest(foreign):
                self.assert_rejected(self.extract_for_another_user(foreign), "its owner is UID 0")

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a file")
    def test_a_foreign_owned_second_directory_causes_a_warning_and_the_node_starts_without_it(self):
        node = self.extract_for_another_user("data-1/.lock")
        checked = self.run_as(node, "migrate", "check", "--config", node.config)
        self.assertEqual(checked.returncode, 2)
        self.assertIn("takes this directory offline", checked.stdout)
        node.start()
        node.wait_ready(120)
        self.assertIn("logDirectoryFailed", node.tail(1000))
