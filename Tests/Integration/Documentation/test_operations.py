"""Runs every command in the pages of docs/operations in order, and checks the output that the pages show.

production.md needs three machines, so Tests/Distribution/test_production_guide.py runs that page.
"""

import os
import re
import shutil
import time

from support.cluster import ROOT
from support.pages import BASE, on_our_ports
from support.runbooks import RunbookPage

# A broker exports these metrics only when it uses dead-letter topics or client telemetry. The conformance tests
# test_dead_letters and test_client_telemetry check them.
FEATURE_METRICS = {
    "martlet_share_dead_letters_dropped_total",
    "martlet_client_telemetry_dropped_points_total",
    "kafka_client_producer_record_send_total",
}


class Operations(RunbookPage):
    def test_commands_in_the_operations_overview_work(self):
        self.nodes()
        output = self.play("docs/operations/README.md")
        self.assertIn("0 errors", output["Troubleshooting"])
        self.assertRegex(output["Monitoring"], r"process_open_fds \d+")

    def test_every_metric_named_in_the_operations_overview_exists(self):
        self.nodes()
        now = time.time()
        # A node that does not lead the quorum exports the tolerated failures only for partitions.
        self.shell(self.path + on_our_ports("martlet topics --bootstrap-server localhost:9092 --create --topic orders"))
        wait = "until curl --silent localhost:9644/metrics | grep ^martlet_health_tolerated; do sleep 0.2; done"
        self.shell(on_our_ports(wait))
        metrics = self.shell(on_our_ports("curl --fail --silent --show-error localhost:9644/metrics"))
        with open(os.path.join(ROOT, "docs", "operations", "README.md")) as file:
            named = set(re.findall(r"`((?:kafka|martlet|process)_\w+)`", file.read()))
        self.assertGreater(len(named), 8)
        self.assertLessEqual(FEATURE_METRICS, named)
        for name in named - FEATURE_METRICS:
            self.assertRegex(metrics, rf"(?m)^{name}\b")
        # The metric must report the process start, not the time of the first scrape.
        began = re.search(r"(?m)^process_start_time_seconds (\S+)", metrics)
        self.assertLess(float(began[1]), now)

    def configs(self):
        """Copies `cluster-configs` into the test directory, with the ports and directories of this run."""
        configs = os.path.join(self.directory, "cluster-configs")
        shutil.copytree(os.path.join(ROOT, "cluster-configs"), configs)
        for name in os.listdir(configs):
            with open(os.path.join(configs, name)) as file:
                text = self.ours(file.read())
            with open(os.path.join(configs, name), "w") as file:
                file.write(text)

    def test_commands_in_the_security_guide_work(self):
        self.configs()
        output = self.play("docs/operations/security.md")
        self.assertIn("certificatesReloaded", output["Rotate a certificate"])

    def test_commands_in_the_authentication_guide_work(self):
        output = self.play("docs/operations/authentication.md")
        self.assertIn("User:ann", output["Clients"])

    def test_commands_in_the_guide_to_declared_resources_work(self):
        authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        self.up(BASE, "--override", authorizer, "--override", "super.users=User:ANONYMOUS")
        output = self.play("docs/operations/declared-resources.md")
        self.assertNotIn("example-secret", "".join(output.values()))

    def test_commands_in_the_reassignment_guide_work(self):
        self.nodes(4)
        output = self.play("docs/operations/reassign.md")
        self.assertNotRegex(output["Execute the plan"], r"Replicas: \S*1")
        self.assertIn('"partitions":[]', output["Decommission a broker"])

    def test_commands_in_the_balancing_guide_work(self):
        self.nodes(4)
        output = self.play("docs/operations/balance.md")
        self.assertIn("The drain is cancelled.", output["Drain a broker"])

    def test_commands_in_the_tiered_storage_guide_work(self):
        self.up(BASE, "--tiered", directory=os.path.join(self.directory, "martlet-data"))
        output = self.play("docs/operations/tiered-storage.md")
        self.assertRegex(output["Try it"], r"(?m)^10000$")

    def test_commands_in_the_upgrade_guide_work(self):
        self.nodes()
        output = self.play("docs/operations/upgrade.md")
        self.assertRegex(output["Rolling restart"], r"(?m)^3$")

    def test_commands_in_the_backup_guide_work(self):
        self.nodes()
        output = self.play("docs/operations/backup.md")
        for heading in ("Restore a topic", "Restore a cluster"):
            counts = re.findall(r"(?m)^orders\S*:\d:(\d+)$", output[heading])
            self.assertEqual(sum(map(int, counts)), 3, output[heading])

    def test_commands_in_the_disk_guide_work(self):
        self.nodes()
        output = self.play("docs/operations/disks.md")
        self.assertIn("orders-0", output["Failed disk"])

    def test_commands_in_the_quorum_resize_guide_work(self):
        self.nodes()
        output = self.play("docs/operations/resize-quorum.md")
        voters = re.findall(r"CurrentVoters: .*", "".join(output.values()))
        self.assertEqual([line.count("directoryId") for line in voters], [3, 4, 3, 3])

    def test_commands_in_the_tuning_guide_work(self):
        self.nodes()
        output = self.play("docs/operations/tuning.md")
        first = output["Tuning"] if "Tuning" in output else output[""]
        self.assertIn("50000 records sent", first)

    def test_commands_in_the_failure_drills_guide_work(self):
        self.nodes()
        self.play("docs/operations/drills.md")
