"""Tests `martlet migrate` against Martlet nodes. Tests/Interop runs it against Kafka and mixed clusters."""

import os
import struct
import subprocess
import unittest
import zlib

from support.cluster import BINARY, Cluster, run
from support.json_output import document
from support.storage.tiering import aiven_settings


def migrate(cluster, *arguments):
    return run("migrate", *arguments, "--bootstrap-server", cluster.bootstrap, check=False, timeout=120)


def findings(process):
    return {(finding["severity"], finding["check"]) for finding in document(process)["findings"]}


class Status(unittest.TestCase):
    def test_a_node_is_safe_to_stop_only_while_the_other_nodes_are_running_and_in_sync(self):
        with Cluster(3) as cluster:
            cluster.start()
            cluster.create_topic("t", partitions=3, **{"min.insync.replicas": 2})
            healthy = migrate(cluster, "status", "--wait", "60", "--json")
            self.assertEqual(healthy.returncode, 0, healthy.stdout + healthy.stderr)
            self.assertEqual([node["implementation"] for node in document(healthy)["nodes"]], ["martlet"] * 3)

            cluster.nodes[3].kill()
            refused = migrate(cluster, "status", "--node", "1")
            self.assertEqual(refused.returncode, 2, refused.stdout + refused.stderr)
            self.assertIn("It is not safe to stop node 1 now.", refused.stdout)
            # The failed node itself can be rolled back.
            self.assertEqual(migrate(cluster, "status", "--node", "3", "--wait", "60").returncode, 0)
            self.assertEqual(migrate(cluster, "status", "--node", "1", "--wait", "1").returncode, 2)

            with subprocess.Popen(
                [BINARY, "migrate", "status", "--bootstrap-server", cluster.bootstrap, "--node", "1", "--wait", "90"],
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
            ) as waiting:
                self.assertRegex(waiting.stderr.readline(), r"Waiting \(\d+ s\)\. Node 1: .*majority.*: 3\.")
                cluster.nodes[3].start()
                output, _ = waiting.communicate(timeout=120)
            self.assertEqual(waiting.returncode, 0)
            self.assertIn("It is safe to stop node 1 now.", output)


class SingleNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, **{"num.io.threads": 3, "metric.reporters": "com.example.Reporter"})
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        cls.cluster.create_topic("t", partitions=70)
        run(
            "console-producer",
            "--bootstrap-server",
            cls.cluster.bootstrap,
            "--topic",
            "t",
            "--reader-property",
            "parse.key=true",
            input="".join(f"{n}\t{'x' * 20_000}\n" for n in range(40)),
        )
        cls.node = cls.cluster.nodes[1]

    def config(self, name, **changes):
        path = os.path.join(self.cluster.directory, name)
        with open(path, "w") as file:
            file.writelines(f"{key}={value}\n" for key, value in {**self.node.properties, **changes}.items())
        return path

    def test_waiting_ends_at_once_if_stopping_always_causes_downtime(self):
        refused = migrate(self.cluster, "status", "--node", "1", "--wait")
        self.assertEqual(refused.returncode, 3)
        self.assertIn("--accept-downtime", refused.stdout)
        self.assertEqual(migrate(self.cluster, "status", "--node", "1", "--accept-downtime").returncode, 0)

    def test_an_unknown_node_and_misplaced_options_are_errors(self):
        for arguments, message in [
            (["status", "--node", "7", "--wait"], "Node 7 is not a broker or voter"),
            (["check", "--wait"], "cannot be used with check"),
            (["chek"], "check"),
            ([], "subcommand"),
        ]:
            failed = migrate(self.cluster, *arguments)
            self.assertEqual(failed.returncode, 1)
            self.assertIn(message, failed.stderr)

    def test_check_reports_downtime_plug_ins_and_ignored_settings(self):
        checked = migrate(self.cluster, "check", "--json", "--config", self.config("same"))
        self.assertEqual(checked.returncode, 2)
        self.assertEqual(
            findings(checked) - {("warning", "disk-space")},
            {
                ("warning", "downtime"),
                ("warning", "java-plug-in"),
                ("note", "ignored-setting"),
                ("note", "durability"),
                ("note", "monitoring"),
            },
        )

    def test_a_config_provider_that_cannot_be_used_does_not_hide_the_other_findings(self):
        for provider, check in [
            ("com.example.VaultProvider", "java-plug-in"),
            ("org.apache.kafka.common.config.provider.FileConfigProvider", "configuration"),
        ]:
            checked = run(
                "migrate",
                "check",
                "--json",
                "--config",
                self.config(
                    "provider",
                    **{
                        "config.providers": "p",
                        "config.providers.p.class": provider,
                        "num.partitions": "${p:/missing:n}",
                        "remote.log.storage.system.enable": "true",
                    },
                ),
                check=False,
            )
            self.assertEqual(checked.returncode, 3, checked.stderr)
            self.assertEqual(
                {found for severity, found in findings(checked) if severity == "error"}, {check, "tiered-storage"}
            )

    def test_check_rejects_files_that_martlet_cannot_start_from(self):
        for changes, check in [
            ({"zookeeper.connect": "zk:2181"}, "zookeeper"),
            ({"remote.log.storage.system.enable": "true"}, "tiered-storage"),
            ({"principal.builder.class": "com.example.Builder"}, "java-plug-in"),
            ({"log.dirs": os.path.join(self.cluster.directory, "missing")}, "directory"),
        ]:
            checked = run("migrate", "check", "--json", "--config", self.config(check, **changes), check=False)
            self.assertEqual(checked.returncode, 3)
            self.assertEqual({found for severity, found in findings(checked) if severity == "error"}, {check})

    def test_check_accepts_tiered_storage_only_with_a_supported_back_end(self):
        for back_end, errors in ("filesystem.FileSystemStorage", set()), ("gcs.GcsStorage", {"tiered-storage"}):
            settings = {
                **aiven_settings(),
                "remote.log.storage.system.enable": "true",
                "rsm.config.storage.backend.class": f"io.aiven.kafka.tieredstorage.storage.{back_end}",
                "rsm.config.storage.root": self.cluster.directory,
            }
            checked = run("migrate", "check", "--json", "--config", self.config("tiered", **settings), check=False)
            self.assertEqual({found for severity, found in findings(checked) if severity == "error"}, errors)

    def test_check_finds_a_segment_in_an_old_message_format(self):
        directory = os.path.join(self.cluster.directory, "old-logs")
        path = self.config("old", **{"log.dirs": directory})
        run("storage", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAw", "-c", path)
        body = struct.pack(">bbqii", 1, 0, 5, -1, 5) + b"value"
        os.mkdir(os.path.join(directory, "legacy-0"))
        with open(os.path.join(directory, "legacy-0", f"{0:020}.log"), "wb") as segment:
            segment.write(struct.pack(">qiI", 0, len(body) + 4, zlib.crc32(body)) + body)
        checked = migrate(self.cluster, "check", "--json", "--config", path)
        self.assertEqual(checked.returncode, 3)
        self.assertLessEqual({("error", "message-format"), ("error", "other-cluster")}, findings(checked))
        self.assertIn("legacy-0", checked.stdout)
