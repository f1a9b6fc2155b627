"""Tests cordoned log directories (KIP-1066) and the replacement of a disk."""

import json
import os
import shutil

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from support.checker import check
from support.cluster import run
from support.storage import log_directories

SETTING = "cordoned.log.dirs"


class Cordoning(log_directories.Directories):
    def tool(self, name, *arguments, **more):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, **more)

    def path(self, name):
        return os.path.join(self.node.directory, name)

    def cordoned(self):
        """Returns the names of node 1's cordoned directories."""
        (broker,) = json.loads(self.tool("log-dirs", "--describe", "--broker-list", "1", "--json").stdout)["brokers"]
        return [os.path.basename(entry["path"]) for entry in broker["logDirs"] if entry["isCordoned"]]

    def cordon(self, value):
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        entry = ConfigEntry(SETTING, value, incremental_operation=AlterConfigOpType.SET)
        (future,) = admin.incremental_alter_configs(
            [ConfigResource("broker", "1", incremental_configs=[entry])]
        ).values()
        future.result(30)

    def creation_error(self, **placement):
        """Returns the error code of a CreateTopics request that only validates, or None."""
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        try:
            admin.create_topics([NewTopic("trial", 1, **placement)], validate_only=True)["trial"].result(30)
        except KafkaException as failure:
            return failure.args[0].code()
        return None

    def test_cordoned_directory_receives_no_new_or_moved_replicas(self):
        self.begin(1, ["a", "b"])
        for invalid in (self.path("c"), f"*,{self.path('a')}"):
            with self.assertRaisesRegex(KafkaException, "INVALID_REQUEST.*entries of log.dirs"):
                self.cordon(invalid)
        self.cordon(self.path("a"))
        self.wait_until("a is cordoned", lambda: self.cordoned() == ["a"])
        self.wait_until("the metric", lambda: "cordonedlogdirectorycount 1\n" in self.node.metrics())
        self.cluster.create_topic("orders", 4, 1)
        self.wait_until("all replicas are in b", lambda: len(self.log_dirs(1)[(1, "b")][1]) == 4)
        self.assertEqual(self.alter(self.path("a"), "orders", 0), {0: KafkaError.INVALID_REPLICA_ASSIGNMENT})
        self.tool("configs", "--alter", "--broker", "1", "--delete-config", SETTING)
        self.wait_until("a is uncordoned", lambda: self.cordoned() == [])
        self.assertEqual(self.alter(self.path("a"), "orders", 0), {0: 0})

    def test_broker_with_all_directories_cordoned_is_drained_and_receives_no_replicas(self):
        self.begin(3, ["a", "b"])
        self.tool("topics", "--create", "--topic", "old", "--replica-assignment", "1:2")
        self.tool("configs", "--alter", "--broker", "1", "--add-config", f"{SETTING}=*")
        self.wait_until(
            "the controller knows",
            lambda: self.creation_error(replication_factor=3) == KafkaError.INVALID_REPLICATION_FACTOR,
        )
        self.assertEqual(self.creation_error(replica_assignment=[[2, 1]]), KafkaError.INVALID_REPLICA_ASSIGNMENT)
        self.cluster.create_topic("new", 6, 2)
        self.assertEqual({isr for _, _, members in self.describe("new").values() for isr in members}, {"2", "3"})
        self.assertIn("cordoned", self.reassign("new", [1, 2]).stderr)
        self.assertEqual(self.reassign("old", [2, 3]).returncode, 0)
        self.wait_until("node 1 is empty", lambda: not any(replicas for _, replicas in self.log_dirs(1).values()))

    def reassign(self, topic, replicas):
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": replicas}]}, file)
        return self.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan, check=False)

    def test_static_cordon_is_validated_and_applies_until_a_dynamic_value_overrides_it(self):
        self.begin(1, ["a", "b"], cordoned_log_dirs="*")
        self.assertEqual(self.creation_error(replication_factor=1), KafkaError.INVALID_REPLICATION_FACTOR)
        self.cordon(self.path("b"))
        self.wait_until("a is usable", lambda: self.creation_error(replication_factor=1) is None)
        self.node.terminate()
        self.node.write_config(cordoned_log_dirs="/elsewhere")
        self.assertIn("does not include /elsewhere", run("server-start", self.node.config, check=False).stderr)


class DiskReplacement(log_directories.Directories):
    def directory_id(self, path):
        with open(os.path.join(path, "meta.properties")) as file:
            return next(line for line in file if line.startswith("directory.id="))

    def test_replicas_of_a_replaced_disk_are_recreated_and_catch_up(self):
        self.begin(3, ["a", "b"])
        self.cluster.create_topic("orders", 6, 3)
        load = self.load("orders", 6)
        load.wait_acknowledged(300)
        self.assertEqual(len(self.log_dirs(1)[(1, "b")][1]), 3)
        disk = os.path.join(self.node.directory, "b")
        old_id = self.directory_id(disk)
        self.node.kill()
        shutil.rmtree(disk)
        self.cluster.format()
        self.assertNotEqual(self.directory_id(disk), old_id)
        self.node.start()
        self.node.wait_ready()
        self.wait_until("all replicas exist", lambda: sum(len(found) for _, found in self.log_dirs(1).values()) == 6)
        self.wait_until(
            "all replicas are in sync",
            lambda: all("1" in isr for _, _, isr in self.describe("orders").values()),
            timeout=60,
        )
        load.stop()
        # With node 1 as the leader, the check reads every acknowledged record from the recreated replicas.
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump(
                {"version": 1, "partitions": [{"topic": "orders", "partition": n, "replicas": [1]} for n in range(6)]},
                file,
            )
        run(
            "reassign-partitions",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--execute",
            "--reassignment-json-file",
            plan,
        )
        self.wait_until(
            "node 1 has the only replicas",
            lambda: all(state == ("1", "1", {"1"}) for state in self.describe("orders").values()),
        )
        check(self.cluster.bootstrap, [load])
