"""Measures the replica planner on 100 brokers with 100,000 partitions, alone and inside a running controller.

The controller is a real process. Its brokers are impersonated by this module, which sends their heartbeats and
measures how long the controller takes to respond while it plans and starts a rebalance.
"""

import collections
import json
import os
import subprocess
import time

from support.clients.raw_client import RawClient
from support.clients.swift_client import program
from support.cluster import Cluster, run

BROKERS, NEW_BROKERS, TOPICS, PARTITIONS_PER_TOPIC = 100, 10, 100, 1000
LIMIT = 300


class Brokers:
    """Brokers that register with a controller and send heartbeats, but hold no data."""

    def __init__(self, cluster, address):
        self.cluster = cluster
        self.connection = RawClient(address)
        self.epochs = {}
        described = run("features", "--bootstrap-controller", address, "describe", "--json")
        # Without Martlet's own features, the brokers get the longer session timeout of Apache Kafka.
        self.features = [
            dict(
                Name=feature["name"],
                MinSupportedVersion=feature["supportedMinLevel"],
                MaxSupportedVersion=feature["supportedMaxLevel"],
            )
            for feature in json.loads(described.stdout)["features"]
            if not feature["name"].startswith("martlet")
        ]

    def register(self, number):
        response = self.connection.call(
            "BrokerRegistration",
            4,
            BrokerId=number,
            ClusterId=self.cluster.cluster_id,
            IncarnationId=os.urandom(16),
            Rack=f"rack-{number % 3}",
            Listeners=[dict(Name="PLAINTEXT", Host="127.0.0.1", Port=1)],
            Features=self.features,
            LogDirs=[os.urandom(16)],
        )
        assert response["ErrorCode"] == 0, response
        self.epochs[number] = response["BrokerEpoch"]

    def heartbeat(self):
        """Sends a heartbeat for each broker, and returns the longest response time in milliseconds."""
        longest = 0
        for number, epoch in self.epochs.items():
            began = time.monotonic()
            response = self.connection.call(
                "BrokerHeartbeat", 1, BrokerId=number, BrokerEpoch=epoch, CurrentMetadataOffset=2**40
            )
            longest = max(longest, time.monotonic() - began)
            assert response["ErrorCode"] == 0 and not response["IsFenced"], response
        return longest * 1000


def in_controller():
    """Returns the seconds from the request to the first moves, and the slowest heartbeat in that time."""
    with Cluster(1, process_roles="controller") as cluster:
        node, address = cluster.nodes[1], f"{cluster.host(1)}:{cluster.controller_port(1)}"
        node.write_config(listeners=f"CONTROLLER://{address}")
        cluster.start()
        brokers = Brokers(cluster, address)
        for number in range(BROKERS - NEW_BROKERS):
            brokers.register(100 + number)
        for topic in range(TOPICS):
            brokers.heartbeat()
            response = brokers.connection.call(
                "CreateTopics",
                7,
                TimeoutMs=30_000,
                Topics=[dict(Name=f"topic-{topic}", NumPartitions=PARTITIONS_PER_TOPIC, ReplicationFactor=3)],
            )
            assert response["Topics"][0]["ErrorCode"] == 0, response
        for number in range(BROKERS - NEW_BROKERS, BROKERS):
            brokers.register(100 + number)
        # The controller recounts its partitions for its metrics a second after a change.
        settled = time.monotonic() + 3
        while time.monotonic() < settled:
            brokers.heartbeat()
        run(
            "configs",
            "--bootstrap-controller",
            address,
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-default",
            "--add-config",
            "balancer.request.rebalance=bench",
        )
        began, slowest = time.monotonic(), 0
        while "balancerMoves" not in node.tail(5):
            assert time.monotonic() - began < LIMIT, f"no move started within {LIMIT} s"
            slowest = max(slowest, brokers.heartbeat())
        return time.monotonic() - began, slowest


def measure(report, runs):
    """Adds the planning times, the moves relative to their lower bound, and the heartbeat latency to `report`."""
    seconds, ratios = collections.defaultdict(list), {}
    for _ in range(runs):
        done = subprocess.run(
            [program("PlannerBench", "release")], capture_output=True, text=True, timeout=LIMIT, check=True
        )
        for name, elapsed, copies, lower_bound in (line.split("\t") for line in done.stdout.splitlines()):
            seconds[name].append(float(elapsed))
            ratios[name] = int(copies) / int(lower_bound)
    for name, values in seconds.items():
        report.row(f"plan: {name}", values, "s", "< 5")
        report.row("  copies per lower bound", ratios[name], "x")
    waits, heartbeats = zip(*(in_controller() for _ in range(runs)))
    report.row("controller: request to first move", list(waits), "s")
    report.row("controller: slowest heartbeat", list(heartbeats), "ms", digits=0)
