"""Adds an empty node of one implementation to a cluster of the other, and moves data and the quorum to it."""

import glob
import json
import os

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, other, wait_until
from sample_data import SampleData
from support.cluster import run
from support.cluster_state import differences, read_state


class NewNode(InteropTest):
    def test_an_empty_martlet_node_takes_over_from_a_kafka_node(self):
        self.take_over_from(KAFKA)

    def test_an_empty_kafka_node_takes_over_from_a_martlet_node(self):
        self.take_over_from(MARTLET)

    def take_over_from(self, implementation):
        self.cluster = cluster = self.own(
            MixedCluster(
                2,
                dynamic_quorum=True,
                **{
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                    "super.users": "User:ANONYMOUS",
                    "log.retention.ms": -1,
                    "log.cleaner.backoff.ms": 200,
                    "log.flush.offset.checkpoint.interval.ms": 1000,
                    "min.insync.replicas": 1,
                    "transaction.state.log.min.isr": 1,
                    "share.coordinator.state.topic.min.isr": 1,
                    **{
                        f"{topics}.replication.factor": 1
                        for topics in (
                            "default",
                            "offsets.topic",
                            "transaction.state.log",
                            "share.coordinator.state.topic",
                        )
                    },
                    # Frequent no-op records cause further segments and snapshots after the sample data is written.
                    "metadata.max.idle.interval.ms": 500,
                    "metadata.log.segment.ms": 2000,
                    "metadata.max.retention.ms": 1,
                },
            )
        )
        old, new = cluster.nodes.values()
        self.start(old, implementation, "--standalone")
        SampleData(cluster, "a")
        before = self.state()
        wait_until(
            "the deletion of the first metadata segment, so that the new node must fetch a snapshot",
            lambda: not glob.glob(os.path.join(old.log_dirs[0], "__cluster_metadata-0", "0" * 20 + ".log")),
        )
        self.start(new, other(implementation), "--no-initial-controllers")
        self.move_all_replicas_to(new)
        self.move_quorum(old, new)
        old.terminate()
        self.assertIs(cluster.active_controller(), new)
        cluster.tool("cluster", "unregister", "--id", str(old.number))
        self.assertEqual(differences(before, self.state()), [])
        cluster.create_topic("afterwards")
        cluster.assert_kafka_read_all_records()

    def start(self, node, implementation, quorum_flag):
        (distribution.tool if implementation == KAFKA else run)(
            "storage", "format", f"--cluster-id={self.cluster.cluster_id}", "--config", node.config, quorum_flag
        )
        node.restart_as(implementation)

    def state(self):
        """Returns the state without the placement of replicas."""
        state = read_state(self.cluster.client, lambda *arguments: self.cluster.tool(*arguments).stdout)
        return {key: [line for line in lines if "Leader:" not in line] for key, lines in state.items()}

    def move_all_replicas_to(self, node):
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump(
                {
                    "version": 1,
                    "partitions": [
                        {"topic": topic, "partition": partition.id, "replicas": [node.number]}
                        for topic, partition in self.cluster.partitions()
                    ],
                },
                file,
            )
        self.cluster.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        wait_until(
            "the reassignment",
            lambda: (
                {(node.number, node.number)}
                == {(partition.leader, *partition.replicas) for _, partition in self.cluster.partitions()}
            ),
        )

    def move_quorum(self, old, new):
        connection = "--bootstrap-server", self.cluster.bootstrap
        wait_until(
            f"{new} to become a voter",
            lambda: (
                run(
                    "metadata-quorum", *connection, "--command-config", new.config, "add-controller", check=False
                ).returncode
                == 0
            ),
        )
        with open(os.path.join(old.log_dirs[0], "meta.properties")) as file:
            (directory_id,) = (line.strip().split("=")[1] for line in file if line.startswith("directory.id="))
        self.cluster.tool(
            "metadata-quorum",
            "remove-controller",
            "--controller-id",
            str(old.number),
            f"--controller-directory-id={directory_id}",
        )
        wait_until(f"{new} to lead the quorum", lambda: self.cluster.active_controller() is new)
