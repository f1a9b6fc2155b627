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
from support.storage.tiering import TIMEOUT, TieredCluster, TieredTestCase, objects_in

pytestmark = pytest.mark.deferrable

RECORDS = [b"%d" % number for number in range(20)]


class Replicas(unittest.TestCase):
    """Three brokers, and three dedicated controllers in a dynamic quorum."""

    def setUp(self):
        self.cluster = Quorum(brokers=3)
        self.addCleanup(self.cluster.stop)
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
class Disks(TieredTestCase):
    def test_a_full_disk_is_freed_by_deleting_only_the_local_copies_of_uploaded_segments(self):
        bucket = self.new_bucket()
        self.cluster = TieredCluster(1, f"file://{bucket}")
        self.addCleanup(self.cluster.stop)
        node = self.cluster.nodes[1]
        disk = SmallDisk(os.path.join(node.directory, "data"))
        self.addCleanup(disk.unmount)
        self.cluster.start(TIMEOUT)
        self.addCleanup(node.kill)
        self.cluster.create_topic("orders", remote_storage_enable="true", segment_bytes=1 << 20)
        self.cluster.fill("orders", range(400))
        eventually(lambda: len(objects_in(bucket, "orders", "rsm-manifest")) == 15, "the uploads")
        disk.fill()
        eventually(lambda: self.cluster.tool("status", check=False).returncode == 3, "the verdict unavailable")
        finding = follow(self.cluster, "disk-space")
        self.assertNotIn("lower retention", finding["remedy"])
        self.cluster.fill("orders", range(400, 410))
        self.assert_reads("orders", range(410))
