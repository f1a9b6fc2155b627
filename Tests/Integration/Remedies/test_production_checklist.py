"""Runs the commands that the production checklist of `martlet doctor` prints for a cluster with default settings."""

import os
import re
import subprocess
import unittest

from support.cluster import BINARY, Cluster, run
from support.json_output import document
from support.remedies import TIMEOUT, paste, poll

REQUIREMENTS = ["encryption", "authentication", "authorizer", "racks", "replication", "backup", "monitoring"]


class ProductionChecklist(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, default_replication_factor=1, min_insync_replicas=1)
        self.addCleanup(self.cluster.stop)
        self.cluster.start(TIMEOUT)

    def doctor(self, *arguments):
        return run("doctor", "--bootstrap-server", self.cluster.bootstrap, *arguments, check=False)

    def wait_for_gaps(self, requirements):
        """Waits until the cluster is healthy and lacks exactly these requirements. Returns the gaps by requirement."""

        def reported():
            done = self.doctor("--json")
            gaps = {gap["requirement"]: gap for gap in document(done)["productionGaps"]} if done.returncode == 0 else {}
            return list(gaps) == requirements and gaps

        return poll(reported, lambda: f"{requirements} in {self.doctor().stdout}")

    def commands(self, gap, **placeholders):
        commands = [step["command"] for step in gap["steps"]]
        return [re.sub(r"\b[A-Z_]{3,}\b", lambda word: placeholders.get(word[0], word[0]), each) for each in commands]

    def test_a_healthy_cluster_lacks_every_requirement_until_the_printed_commands_have_run(self):
        gaps = self.wait_for_gaps(REQUIREMENTS)
        self.assertEqual([gap["state"] for gap in gaps.values()][:-1], ["missing"] * 5 + ["unverified"])
        self.assertIn("  racks: missing (node 1, 2, 3: broker.rack is not set)\n", self.doctor().stdout)

        paste(self.cluster, *self.commands(gaps["encryption"], HOST="localhost"))
        self.assertTrue(os.path.exists(os.path.join(self.cluster.directory, "node.csr")))
        self.assertIn("Completed", paste(self.cluster, *self.commands(gaps["authentication"], USER="ann")))
        defaults, minimum = self.commands(gaps["replication"])
        self.assertIn("Completed", paste(self.cluster, minimum))
        backup_address = f"127.0.0.1:{self.cluster.http_port(9)}"
        for number, node in self.cluster.nodes.items():
            node.metrics_port = self.cluster.http_port(number + 3)
            node.write_config(console_backup_url=f"http://{backup_address}")
            values = {"FILE": node.config, "ZONE": f"zone-{number}", "NODE_USER": "ANONYMOUS"}
            for name in "authorizer", "racks", "monitoring":
                (command,) = self.commands(gaps[name], **values)
                paste(self.cluster, command.replace("HOST:9404", f"127.0.0.1:{node.metrics_port}"))
            paste(self.cluster, defaults.replace("FILE", node.config))
            node.terminate(TIMEOUT)
            node.start()
            node.wait_ready(TIMEOUT)

        # A setting alone does not show that a backup runs, or that the nodes are scraped.
        remaining = self.wait_for_gaps(["encryption", "authentication", "authorizer", "backup", "monitoring"])
        self.assertEqual(remaining["authorizer"]["evidence"], "node 1, 2, 3: super.users contains User:ANONYMOUS")
        (command,) = self.commands(gaps["backup"], URL=f"file://{self.cluster.directory}/backup")
        arguments = command.replace("HOST:9700", backup_address).split()[1:]
        backup = subprocess.Popen([BINARY, *arguments, "--bootstrap-server", self.cluster.bootstrap])
        self.addCleanup(backup.wait)
        self.addCleanup(backup.kill)
        for node in self.cluster.nodes.values():
            node.metrics()
        self.wait_for_gaps(["encryption", "authentication", "authorizer"])
