"""Starts Martlet on log directories that Apache Kafka wrote, without needing Kafka.

Tests/Interop/record_directories.py records each archive in KafkaDirectories, together with the state that Kafka itself
served from those files.
"""

import glob
import json
import os
import pathlib
import re
import tarfile
import unittest

from support.clients.raw_client import until
from support.cluster import Cluster, run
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

    def test_a_directory_that_cannot_be_used_is_blocked_by_the_check_and_stays_unchanged(self):
        def replace(old, new):
            return lambda file: file.write_text(re.sub(old, new, file.read_text()))

        def flip_bit(file):
            data = bytearray(file.read_bytes())
            data[70] ^= 1
            file.write_bytes(data)

        metadata = "data-0/__cluster_metadata-0"
        for pattern, damage, cause in [
            ("data-1/meta.properties", os.remove, "is not formatted"),
            ("data-1/meta.properties", replace("node.id=1", "node.id=2"), "belongs to node 2"),
            ("data-1/meta.properties", replace("cluster.id=", "cluster.id=x"), "would abandon the records"),
            ("data-*/meta.properties", replace("version=", f"directory.id={'x' * 21}A\nversion="), "same directory.id"),
            ("data-0/bootstrap.checkpoint", flip_bit, "bootstrap.checkpoint is corrupt"),
            (f"{metadata}/quorum-state", replace("leaderEpoch", '"'), "quorum-state is corrupt"),
            (f"{metadata}/*.checkpoint", flip_bit, "abandons all records"),
            (f"{metadata}/*.log", flip_bit, "valid records follow"),
        ]:
            with self.subTest(cause):
                node = self.extract(archive_of("3.6")).nodes[1]
                for file in pathlib.Path(node.directory).glob(pattern):
                    damage(file)
                before = fingerprint(node.directory)
                self.assertEqual(run("migrate", "check", "--config", node.config, check=False).returncode, 3)
                refused = run("server-start", node.config, check=False)
                self.assertEqual(refused.returncode, 1)
                self.assertIn(cause, refused.stderr)
                self.assertEqual(fingerprint(node.directory), before)
