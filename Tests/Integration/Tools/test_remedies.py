"""Causes a finding, runs the command that `doctor` prints, and checks that the finding ends and the records remain.

test_explain.py follows the remedies of `explain`, and test_runbooks.py the remedies that have several steps.
"""

import os
import shutil
import unittest

import pytest

from support.clients.plain_records import consume, produce
from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.quorum import Quorum
from support.remedies import findings, follow
from support.security.certificates import encrypt
from support.storage.small_disk import SKIP_REASON, SmallDisk

pytestmark = pytest.mark.deferrable

TIMEOUT = 120
RECORDS = [b"%d" % number for number in range(20)]


class Replicas(unittest.TestCase):
    """Three brokers, and three dedicated controllers in a dynamic quorum."""

    def setUp(self):
        self.cluster = Quorum(brokers=3)
        self.addCleanup(self.cluster.stop)
        for number in 1, 2, 3:
            self.cluster.nodes[number].write_config(default_replication_factor=2, offsets_topic_replication_factor=2)
        self.cluster.start(TIMEOUT)

    def tool(self, *arguments, **more):
        return run(*arguments, "--bootstrap-server", self.cluster.bootstrap, **more)

    def create(self, assignment):
        self.tool("topics", "--create", "--topic", "orders", "--replica-assignment", assignment)
        self.assertEqual(produce(self.cluster.bootstrap, "orders", RECORDS), [None] * len(RECORDS))

    def assert_healthy_with_all_records(self):
        eventually(lambda: self.tool("status", check=False).returncode == 0, lambda: self.tool("status").stdout)
        self.assertEqual(consume(self.cluster.bootstrap, "orders", len(RECORDS)), RECORDS)

    def test_the_commands_for_risky_topic_settings_end_their_findings(self):
        self.create("1")
        follow(self.cluster, "replication-factor")
        for config, check in [
            ("min.insync.replicas=3", "min-insync-replicas"),
            ("unclean.leader.election.enable=true", "unclean-election"),
        ]:
            self.tool("configs", "--alter", "--topic", "orders", "--add-config", config)
            follow(self.cluster, check)
        self.assert_healthy_with_all_records()

    def test_decommission_is_recommended_only_if_it_can_succeed(self):
        self.create("3:1")
        self.cluster.create_topic("everywhere", 1, 3)
        self.cluster.nodes[3].kill()
        [finding] = eventually(lambda: findings(self.cluster, "fenced-broker"), "the fenced broker")
        self.assertNotIn("decommission", finding["remedy"])
        self.tool("topics", "--delete", "--topic", "everywhere")
        follow(self.cluster, "fenced-broker")
        self.assert_healthy_with_all_records()

    def test_a_controller_with_a_new_disk_becomes_a_voter_again(self):
        self.create("1:2:3")
        node = self.cluster.nodes[13]
        node.kill()
        shutil.rmtree(node.properties["log.dirs"])
        self.cluster.start_new_voter(13)
        finding = follow(self.cluster, "voter-replaced", FILE=node.config)
        self.assertIn("One more failure will stop the quorum.", finding["what"])
        self.assert_healthy_with_all_records()
        self.assertIn("3 of 3 voters active", self.tool("status").stdout)


class Certificates(unittest.TestCase):
    def test_a_certificate_that_expires_soon_is_reported_with_its_date_until_it_is_renewed(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        certificates = encrypt(cluster)
        keystore = certificates.make("node-1", days=3)
        node = cluster.start(TIMEOUT).nodes[1]
        eventually(lambda: 'martlet_health_check{check="certificate-expiry"} 2' in node.metrics(), node.metrics)
        finding = follow(
            cluster,
            "certificate-expiry",
            "--command-config",
            certificates.properties("admin"),
            before=lambda: certificates.make("node-1"),
            KEYSTORE=keystore,
        )
        self.assertEqual(finding["severity"], "warning")
        self.assertIsNotNone(finding["deadline"])


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class Disks(unittest.TestCase):
    def test_a_full_disk_is_reported_until_the_files_of_other_programs_are_removed(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        node = cluster.nodes[1]
        disk = SmallDisk(os.path.join(node.directory, "data"))
        self.addCleanup(disk.unmount)
        cluster.start(TIMEOUT)
        self.addCleanup(node.kill)
        cluster.create_topic("orders")
        self.assertEqual(produce(cluster.bootstrap, "orders", RECORDS), [None] * len(RECORDS))
        disk.fill()
        [finding] = eventually(lambda: findings(cluster, "disk-space"), "the full disk")
        self.assertEqual([each["discardsData"] for each in finding["remedies"]], [False, False, True, True])
        self.assertEqual(run("status", "--bootstrap-server", cluster.bootstrap, check=False).returncode, 3)
        disk.free_space()
        eventually(lambda: findings(cluster, "disk-space") == [], "the end of the finding")
        self.assertEqual(consume(cluster.bootstrap, "orders", len(RECORDS)), RECORDS)
