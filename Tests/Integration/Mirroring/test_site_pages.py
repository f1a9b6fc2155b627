"""Runs the tutorial and the runbooks about two sites, and the Compose file's script that creates the mirror."""

import os
import pathlib
import shutil

import yaml

from support.cluster import ROOT, run
from support.console.console_data import SINGLE_NODE
from support.pages import BASE, blocks
from support.runbooks import RunbookPage
from support.security.logins import LoginCluster
from support.storage.backups import LIMIT
from support.storage.mirrors import new_cluster, write

DRILLS = "docs/operations/recovery-drills.md"
# The internal topics of `martlet up` have 50 partitions, which would take most of the tests' processor time.
SMALL = "--override", "offsets.topic.num.partitions=1"


class LocalSites(RunbookPage):
    def start_sites(self):
        return self.up(BASE, "--sites", "2", *SMALL, directory=os.path.join(self.directory, "martlet-data"))

    def test_the_tutorial_fails_over_and_a_later_start_keeps_the_topics_writable(self):
        supervisor = self.start_sites()
        output = self.play("docs/operations/two-sites.md")
        self.assertEqual(output["Kill site a"].splitlines(), [f"Node {number} is stopped." for number in (1, 2, 3)])
        self.assertNotIn("second", output["Fail over"])
        supervisor.terminate()
        self.assertEqual(supervisor.wait(LIMIT), 0)
        other_layout = run("up", "--base-port", str(BASE), "--dir", f"{self.directory}/martlet-data", check=False)
        self.assertIn("--sites 2: pass the same values", other_layout.stderr)
        self.start_sites()
        described = run("cluster-mirrors", "--bootstrap-server", f"localhost:{BASE + 3}", "--describe").stdout
        self.assertRegex(described, "orders .* STOPPED")

    def test_the_runbook_for_a_lost_site_fails_over_fails_back_and_mirrors_again(self):
        self.start_sites()
        index = blocks("docs/operations/runbooks/README.md")["Prepare your shell"]
        functions = "\n".join([*index, *blocks(DRILLS)["Prepare the drills"], ""])
        self.play(DRILLS, "A site is lost", functions)
        output = self.play("docs/operations/runbooks/lost-site.md", prelude=functions)
        self.assertIn("third\nfourth\n", output["Verify"])
        self.assertNotIn("second", output["Verify"])


class ManagedService(RunbookPage):
    def ours(self, text):
        text = text.replace("managed:9092", self.source.bootstrap)
        return text.replace("destination:9092", self.destination.bootstrap)

    def test_the_runbook_moves_records_and_offsets_from_a_source_that_grants_few_permissions(self):
        secured = {
            **SINGLE_NODE,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:node",
        }
        self.source = self.enterContext(LoginCluster(1, **secured)).start(LIMIT)
        self.destination = self.enterContext(new_cluster(1)).start(LIMIT)

        def as_provider(*arguments, **more):
            self.source.tool(*arguments, user="node", password="node-secret", **more)

        as_provider("topics", "--create", "--topic", "orders")
        as_provider("console-producer", "--topic", "orders", input="a\nb\nc\n")
        as_provider("console-consumer", "--topic=orders", "--group=billing", "--from-beginning", "--max-messages=2")
        allow = "acls", "--add", "--allow-principal", "User:ann"
        as_provider(*allow, "--operation", "Read", "--operation", "DescribeConfigs", "--topic", "orders")
        as_provider(*allow, "--operation", "Describe", "--group", "*")
        with open(shutil.copy(self.source.properties("ann"), f"{self.directory}/source.properties"), "a") as file:
            file.write(f"bootstrap.servers={self.source.bootstrap}\n")

        output = self.play("docs/operations/runbooks/leave-managed-service.md")
        self.assertIn("Stop all producers now", output["Steps"])
        self.assertEqual(output["Verify"].count("orders:0:3\n"), 2)
        self.assertRegex(output["Verify"], r"billing +orders +0 +2 +3 +1 ")
        self.assertIsNone(write(self.destination, "orders", ["d"]))


class ComposeFile(RunbookPage):
    def setUp(self):
        super().setUp()
        self.first, self.second = (
            yaml.safe_load(pathlib.Path(ROOT, "docker", name).read_text())["services"]
            for name in ("compose.yaml", "compose.sites.yaml")
        )

    def test_the_second_site_differs_from_the_first_site_only_in_its_names_ports_and_cluster_id(self):
        for number in 1, 2, 3:
            ports = f"127.0.0.1:{9091 + number}", f"127.0.0.1:{9094 + number}"
            expected = {
                name: value.replace("kafka-", "standby-").replace(*ports)
                for name, value in self.first[f"kafka-{number}"]["environment"].items()
            }
            service = self.second[f"standby-{number}"]
            found = dict(service["environment"])
            self.assertNotEqual(found.pop("CLUSTER_ID"), expected.pop("CLUSTER_ID"))
            self.assertEqual(found, expected)
            self.assertIn(f"{ports[1]}:19092", service["ports"])
        services = [*self.first.values(), *self.second.values()]
        published = [port.split(":")[1] for service in services for port in service.get("ports", [])]
        self.assertEqual(len(published), len(set(published)))

    def test_the_mirror_service_creates_the_mirror_and_does_not_restart_it_after_a_failover(self):
        source, destination = self.enterContext(new_cluster(0)), self.enterContext(new_cluster(1))
        for cluster, service in (source, self.first["kafka-1"]), (destination, self.second["standby-1"]):
            cluster.cluster_id = service["environment"]["CLUSTER_ID"]
            cluster.start(LIMIT)
        source.create_topic("orders", 1)
        script = self.second["mirror"]["command"][-1].replace("$$", "$")
        script = script.replace("kafka-1:9092,kafka-2:9092,kafka-3:9092", source.bootstrap)
        script = f"{self.path}export MARTLET_BOOTSTRAP_SERVER={destination.bootstrap} TMPDIR=$PWD\n{script}"
        self.assertIn("Started mirroring 1 topic(s)", self.shell(script))
        run("cluster-mirrors", "--bootstrap-server", destination.bootstrap, "--mirror=dr", "--stop", "--topics=.*")
        self.assertNotIn("Started", self.shell(script))
        self.assertIsNone(write(destination, "orders", ["new"]))
