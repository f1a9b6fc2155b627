"""Tests rack-aware assignment (KIP-881, KIP-1101) by librdkafka, by Martlet's client and by the broker.

Each member must receive the partitions in its rack, also after replicas move to other racks.
"""

import json
import subprocess
import tempfile
import threading
import time

from support.clients.group_case import GroupCase
from support.cluster import BINARY, Cluster, run

# Each partition has one replica, so it is in one rack.
PLACES = [1, 2, 3, 1, 2, 3]


class SwiftMember:
    """A `verifiable-consumer` process, and the partitions that it reports as assigned."""

    def __init__(self, case, group, topic, rack, *more):
        self.owned = set()
        properties = tempfile.NamedTemporaryFile("w", suffix=".properties")
        case.addCleanup(properties.close)
        properties.write(f"client.rack=rack-{rack}\nmetadata.max.age.ms=500\n")
        properties.flush()
        self.process = subprocess.Popen(
            [
                BINARY,
                "verifiable-consumer",
                "--bootstrap-server",
                case.cluster.bootstrap,
                "--topic",
                topic,
                "--group-id",
                group,
                "--command-config",
                properties.name,
                *more,
            ],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        case.addCleanup(self.process.stdout.close)
        case.addCleanup(self.process.wait)
        case.addCleanup(self.process.kill)
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        for line in self.process.stdout:
            event = json.loads(line)
            if event["name"] not in ("partitions_assigned", "partitions_revoked"):
                continue
            named = {part["partition"] for part in event["partitions"]}
            self.owned = self.owned | named if event["name"] == "partitions_assigned" else self.owned - named


class GroupRacks(GroupCase):
    PROPERTIES = {
        **GroupCase.PROPERTIES,
        "group_consumer_min_heartbeat_interval_ms": 200,
        "group_consumer_heartbeat_interval_ms": 300,
    }

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, **cls.PROPERTIES)
        cls.addClassCleanup(cls.cluster.stop)
        for node in cls.cluster.nodes.values():
            node.write_config(**{"broker.rack": f"rack-{node.number}"})
        cls.cluster.start()

    def rack_topic(self):
        """Creates a topic with two partitions in each rack and returns its name."""
        name = self.id().split(".")[-1].replace("test_", "")
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--topic",
            name,
            "--replica-assignment",
            ",".join(map(str, PLACES)),
        )
        return name

    def exchange(self, topic):
        """Swaps the brokers of partitions 0 and 1."""
        with tempfile.NamedTemporaryFile("w", suffix=".json") as plan:
            json.dump(
                {
                    "version": 1,
                    "partitions": [
                        {"topic": topic, "partition": partition, "replicas": [PLACES[1 - partition]]}
                        for partition in (0, 1)
                    ],
                },
                plan,
            )
            plan.flush()
            run(
                "reassign-partitions",
                "--bootstrap-server",
                self.cluster.bootstrap,
                "--execute",
                "--reassignment-json-file",
                plan.name,
            )

    NEAR = [{0, 3}, {1, 4}, {2, 5}]
    EXCHANGED = [{1, 3}, {0, 4}, {2, 5}]

    def librdkafka_members(self, topic, **more):
        from confluent_kafka import Consumer

        members = []
        for rack in (1, 2, 3):
            members.append(
                Consumer(
                    {
                        "bootstrap.servers": self.cluster.bootstrap,
                        "group.id": topic,
                        "client.rack": f"rack-{rack}",
                        "topic.metadata.refresh.interval.ms": 500,
                        **more,
                    }
                )
            )
            members[-1].subscribe([topic])
            self.addCleanup(members[-1].close)

        def owned():
            for member in members:
                member.poll(0.02)
            return [{part.partition for part in member.assignment()} for member in members]

        return owned

    def check_swift_client(self, *more):
        topic = self.rack_topic()
        members = [SwiftMember(self, topic, topic, rack, *more) for rack in (1, 2, 3)]

        def owned():
            time.sleep(0.02)
            return [member.owned for member in members]

        self.check_rack_changes(topic, owned)

    def check_rack_changes(self, topic, owned):
        self.until(lambda: owned() == self.NEAR, "each member owns the partitions in its rack")
        self.exchange(topic)
        self.until(lambda: owned() == self.EXCHANGED, "the assignment follows the replicas")

    def test_librdkafka_range_assignor_assigns_partitions_by_rack(self):
        topic = self.rack_topic()
        owned = self.librdkafka_members(topic, **{"partition.assignment.strategy": "range"})
        self.until(lambda: owned() == self.NEAR, "each member owns the partitions in its rack")

    def test_server_side_uniform_assignor_is_rack_aware_for_librdkafka(self):
        topic = self.rack_topic()
        self.check_rack_changes(topic, self.librdkafka_members(topic, **{"group.protocol": "consumer"}))

    def test_server_side_range_assignor_is_rack_aware_for_librdkafka(self):
        topic = self.rack_topic()
        self.check_rack_changes(
            topic, self.librdkafka_members(topic, **{"group.protocol": "consumer", "group.remote.assignor": "range"})
        )

    def test_swift_client_gets_a_rack_aware_assignment_with_the_classic_protocol(self):
        self.check_swift_client("--assignment-strategy", "org.apache.kafka.clients.consumer.RangeAssignor")

    def test_swift_client_gets_a_rack_aware_assignment_with_the_consumer_protocol(self):
        self.check_swift_client("--group-protocol", "consumer")
