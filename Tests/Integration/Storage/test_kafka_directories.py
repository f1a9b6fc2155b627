"""Starts Martlet on log directories that Apache Kafka wrote, without needing Kafka.

Tests/Interop/record_directories.py records each archive in KafkaDirectories, together with the state that Kafka itself
served from those files.
"""

import glob
import json
import os
import re
import tarfile
import unittest

from support.cluster import Cluster, run
from support.cluster_state import RECORDED_SETTINGS, differences, read_recorded_state

ARCHIVES = sorted(glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), "KafkaDirectories", "*.tar.xz")))


class KafkaDirectories(unittest.TestCase):
    maxDiff = None

    def start(self, archive):
        cluster = Cluster(1, **RECORDED_SETTINGS)
        self.addCleanup(cluster.stop)
        node = cluster.nodes[1]
        with tarfile.open(archive) as files:
            files.extractall(node.directory)
        node.write_config(log_dirs=",".join(sorted(glob.glob(os.path.join(node.directory, "data-*")))))
        if "dynamic" in os.path.basename(archive):
            del node.properties["controller.quorum.voters"]
            node.write_config(controller_quorum_bootstrap_servers=f"127.0.0.1:{cluster.controller_port(1)}")
        node.start()
        node.wait_ready(120)
        return cluster

    def test_martlet_serves_the_same_state_as_kafka_from_kafkas_files(self):
        self.assertTrue(ARCHIVES)
        for archive in ARCHIVES:
            with self.subTest(os.path.basename(archive)):
                cluster = self.start(archive)
                with open(os.path.join(cluster.nodes[1].directory, "state.json")) as file:
                    expected = json.load(file)
                self.assertEqual(differences(expected, read_recorded_state(cluster.bootstrap)), [])
                self.check_leader_changes(cluster.nodes[1])
                cluster.nodes[1].kill()

    def check_leader_changes(self, node):
        """Kafka cannot start on a metadata log that contains version 1 of the LeaderChange record."""
        segments = glob.glob(os.path.join(node.directory, "data-0", "__cluster_metadata-0", "*.log"))
        dump = run("dump-log", "--cluster-metadata-decoder", "--files", ",".join(segments)).stdout
        # Kafka wrote the first record, and Martlet the second.
        self.assertEqual(re.findall(r'LeaderChange: \{"version":(\d+)', dump), ["0", "0"])
