"""KRaft clusters and sample data for the Apache Kafka 3.x distribution in KAFKA3_HOME."""

import glob
import os
import re
import subprocess
import unittest

from confluent_kafka import Consumer, TopicPartition

import distribution
from mixed_cluster import TIMEOUT, MixedCluster, MixedNode
from sample_data import SampleData, SingleNode
from support.cluster_state import DESCRIPTIONS, KAFKA_4_DESCRIPTIONS, REMOVED_CONFIG, SCRAM_DESCRIPTION

HOME = os.environ.get("KAFKA3_HOME", "")
needs_kafka3 = unittest.skipUnless(HOME, "KAFKA3_HOME does not name an Apache Kafka 3.x distribution")


def version():
    """Returns the distribution's version, such as "3.6.2"."""
    return re.search(r"-(3\.\d+\.\d+)", os.path.basename(min(glob.glob(f"{HOME}/libs/kafka_*.jar"))))[1]


def has_scram():
    """A KRaft cluster stores SCRAM credentials from Kafka 3.5 on."""
    return int(version().split(".")[1]) >= 5


def descriptions():
    """Returns the tool commands whose requests the distribution supports."""
    unsupported = [*KAFKA_4_DESCRIPTIONS, *([] if has_scram() else [SCRAM_DESCRIPTION])]
    return [command for command in DESCRIPTIONS if command not in unsupported]


def java(main_class):
    logging = f"-Dlog4j.configuration=file:{distribution.HERE}/log4j.properties"
    return ["java", *distribution.JVM_OPTIONS, logging, "-Xmx256m", "-cp", os.path.join(HOME, "libs", "*"), main_class]


class Kafka3Node(MixedNode):
    def kafka_command(self):
        return java("kafka.Kafka")


class Kafka3Cluster(MixedCluster):
    """A cluster that Kafka 3 formats, and whose nodes run either Kafka 3 or Martlet."""

    node_class = Kafka3Node

    def format(self):
        for node in self.nodes.values():
            # Kafka 3.8 and earlier reject an advertised controller listener.
            node.write_config(advertised_listeners=re.sub(r",CONTROLLER:[^,]*", "", node.properties["listeners"]))
            command = [*java("kafka.tools.StorageTool"), "format", f"--cluster-id={self.cluster_id}", "-c", node.config]
            done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT)
            assert done.returncode == 0, done.stdout + done.stderr


class Kafka3SingleNode(Kafka3Cluster, SingleNode):
    pass


class Kafka3SampleData(SampleData):
    """The part of the sample data that Kafka 3 supports, and the committed offset of a deleted topic."""

    group_protocols = ("classic",)

    def write_share_group(self):
        """Kafka 3 has no share groups."""

    def metadata_commands(self):
        unsupported = ["client-metrics", *([] if has_scram() else ["SCRAM"])]
        return [command for command in super().metadata_commands() if not any(word in command for word in unsupported)]

    def write_metadata(self):
        super().write_metadata()
        topic = f"{self.name}-consumed"
        self.cluster.create_topic(topic)
        self.send(self.idempotent, topic, [{"value": "consumed"}])
        consumer = Consumer({**self.cluster.client, "group.id": f"{self.name}-classic"})
        consumer.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)
        consumer.close()
        self.cluster.tool("topics", "--delete", "--topic", topic)

    def write_removed_config(self):
        """Stores a topic config that Kafka 4 has removed. Only Kafka 3 accepts the request."""
        self.cluster.tool("configs", "--alter", "--topic", self.appended, "--add-config", REMOVED_CONFIG)
