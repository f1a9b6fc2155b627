"""Tests the share coordinator (KIP-932) with the requests that other brokers send to it."""

import base64
import os
import re
import time

from support.clients.group_case import GroupCase
from support.clients.raw_client import RawClient
from support.cluster import run

NONE, UNKNOWN_TOPIC, LOADING, NOT_AVAILABLE, NOT_COORDINATOR = 0, 3, 14, 15, 16
INVALID_REQUEST, FENCED_LEADER, FENCED_STATE = 42, 74, 124
RETRIABLE_ERRORS = (LOADING, NOT_AVAILABLE, NOT_COORDINATOR)
GROUP = "share: one"
STATE_TOPIC = "__share_group_state"


class ShareState(GroupCase):
    PROPERTIES = {
        "share_coordinator_state_topic_num_partitions": 3,
        "share_coordinator_state_topic_prune_interval_ms": 500,
        "share_coordinator_cold_partition_snapshot_interval_ms": 500,
        "share_coordinator_snapshot_update_records_per_snapshot": 5,
        # The coordinators keep the state of a topic for as long as the topic can be undeleted.
        "deleted_topic_retention_ms": 1000,
    }

    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        self.cluster.create_topic(self.name, 4, 3)
        shown = run("topics", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--topic", self.name)
        text = re.search(r"TopicId: (\S+)", shown.stdout)[1]
        self.topic = base64.urlsafe_b64decode(text + "==")
        self.key = f"{GROUP}:{text}"

    def tearDown(self):
        self.delete()

    def delete(self):
        run("topics", "--bootstrap-server", self.cluster.bootstrap, "--delete", "--if-exists", "--topic", self.name)

    def call(self, node, api, version, **fields):
        connection = RawClient(self.cluster.port(node))
        try:
            return connection.call(api, version, **fields)
        finally:
            connection.close()

    def found(self, partition, node=None, key=None, version=6, kind=2):
        """Returns the FindCoordinator result for a share partition."""
        node = node or next(n for n in self.cluster.nodes if self.cluster.nodes[n].process.poll() is None)
        keys = [key or f"{self.key}:{partition}"]
        return self.call(node, "FindCoordinator", version, KeyType=kind, CoordinatorKeys=keys)["Coordinators"][0]

    def ask(self, api, partition=0, version=0, at=None, **fields):
        """Sends a request for one partition and returns its result. Retries while the coordinator moves."""
        deadline = time.monotonic() + 30
        while True:
            place = {"NodeId": at} if at else self.found(partition)
            if place["NodeId"] >= 0:
                try:
                    response = self.call(
                        place["NodeId"],
                        api,
                        version,
                        GroupId=GROUP,
                        Topics=[{"TopicId": self.topic, "Partitions": [{"Partition": partition, **fields}]}],
                    )
                    (result,) = response["Results"]
                    self.assertEqual(result["TopicId"], self.topic)
                    (result,) = result["Partitions"]
                    self.assertEqual(result["Partition"], partition)
                    # A broker may receive the topic's metadata later than the broker that created the topic.
                    if at or result["ErrorCode"] not in (*RETRIABLE_ERRORS, UNKNOWN_TOPIC):
                        return result
                except (OSError, AssertionError):
                    # The coordinator was killed, and the other brokers have not detected that yet.
                    if at:
                        raise
            self.assertLess(time.monotonic(), deadline, f"{api} did not succeed")

    def initialize(self, partition=0, epoch=1, start=-1):
        return self.ask("InitializeShareGroupState", partition, StateEpoch=epoch, StartOffset=start)["ErrorCode"]

    def read(self, leader, partition=0):
        result = self.ask("ReadShareGroupState", partition, LeaderEpoch=leader)
        batches = [
            tuple(batch[name] for name in ("FirstOffset", "LastOffset", "DeliveryState", "DeliveryCount"))
            for batch in result["StateBatches"]
        ]
        return result["ErrorCode"], result["StateEpoch"], result["StartOffset"], batches

    def write(self, leader, start, *batches, partition=0, epoch=1, complete=0):
        names = ("FirstOffset", "LastOffset", "DeliveryState", "DeliveryCount")
        return self.ask(
            "WriteShareGroupState",
            partition,
            1,
            StateEpoch=epoch,
            LeaderEpoch=leader,
            StartOffset=start,
            DeliveryCompleteCount=complete,
            StateBatches=[dict(zip(names, batch)) for batch in batches],
        )["ErrorCode"]

    def summary(self, partition=0):
        result = self.ask("ReadShareGroupStateSummary", partition, 1, LeaderEpoch=-1)
        return tuple(
            result[name] for name in ("ErrorCode", "StateEpoch", "LeaderEpoch", "StartOffset", "DeliveryCompleteCount")
        )

    def test_share_partition_state_survives_coordinator_failover(self):
        self.assertEqual(self.read(1), (INVALID_REQUEST, 0, 0, []))
        for partition in range(4):
            self.assertEqual(self.initialize(partition), NONE)
            self.assertEqual(self.read(1, partition), (NONE, 1, -1, []))
            self.assertEqual(self.write(1, 10, (12, 13, 2, 1), (14, 20, 0, 1), partition=partition, complete=2), NONE)
        killed = self.found(0)["NodeId"]
        other = next(n for n in self.cluster.nodes if n != killed)
        requested = self.ask("ReadShareGroupState", at=other, LeaderEpoch=1)
        self.assertEqual(requested["ErrorCode"], NOT_COORDINATOR)
        self.cluster.nodes[killed].kill()
        kept = (NONE, 1, 10, [(12, 13, 2, 1), (14, 20, 0, 1)])
        for partition in range(4):
            self.assertEqual(self.read(2, partition), kept)
            self.assertEqual(self.write(1, 30, partition=partition), FENCED_LEADER)
            self.assertEqual(self.write(2, 15, (16, 16, 0, 2), partition=partition, complete=0), NONE)
        self.cluster.nodes[killed].start()
        self.cluster.nodes[killed].wait_ready()
        for partition in range(4):
            self.assertEqual(self.summary(partition), (NONE, 1, 2, 15, 0))
        self.assertEqual(self.initialize(epoch=0), FENCED_STATE)
        self.assertEqual(self.initialize(epoch=2, start=3), NONE)
        self.assertEqual(self.write(2, 40), FENCED_STATE)
        self.assertEqual(self.summary(), (NONE, 2, 2, 3, 0))
        self.assertEqual(self.ask("DeleteShareGroupState")["ErrorCode"], NONE)
        self.assertEqual(self.summary(), (NONE, 0, 0, -1, -1))

    def test_share_state_log_is_pruned_without_losing_state(self):
        for partition in range(4):
            self.assertEqual(self.initialize(partition), NONE)
        for offset in range(40):
            self.assertEqual(self.write(0, offset, (offset + 5, offset + 5, 2, 1)), NONE)
        self.until(lambda: sum(self.starts().values()) > 30, "the log is pruned")
        self.cluster.kill_and_restart()
        self.assertEqual(self.read(0), (NONE, 1, 39, [(39, 44, 2, 1)]))
        for partition in range(1, 4):
            self.assertEqual(self.read(0, partition), (NONE, 1, -1, []))
        self.assertRegex(self.dump(), r'(?s)"type":"0".*"groupId":"share: one".*"startOffset":39')
        self.delete()
        self.until(lambda: self.states() == 0, "the state of a deleted topic is removed")

    def starts(self):
        """Returns the log start offset of each partition of the share state topic."""
        shown = run("get-offsets", "--bootstrap-server", self.cluster.bootstrap, "--topic", STATE_TOPIC, "--time", "-2")
        return {line.split(":")[1]: int(line.split(":")[2]) for line in shown.stdout.split()}

    def dump(self):
        """Returns the `dump-log` output for the share state records on node 1."""
        self.cluster.nodes[1].wait_for_write_back()
        data = self.cluster.nodes[1].properties["log.dirs"]
        files = [
            os.path.join(data, f"{STATE_TOPIC}-{n}", name)
            for n in range(3)
            for name in sorted(os.listdir(os.path.join(data, f"{STATE_TOPIC}-{n}")))
            if name.endswith(".log")
        ]
        return run("dump-log", "--share-group-state-decoder", "--files", ",".join(files)).stdout

    def states(self):
        """Returns the number of share partitions for which the coordinators hold state."""
        return sum(
            float(line.split()[-1])
            for node in self.cluster.nodes.values()
            for line in node.metrics().splitlines()
            if line.startswith("martlet_share_states")
        )

    def test_find_coordinator_accepts_only_valid_share_partition_keys(self):
        self.assertEqual(self.found(0, key="group")["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.found(0, version=5)["ErrorCode"], INVALID_REQUEST)
        self.assertEqual(self.found(0, kind=3)["ErrorCode"], INVALID_REQUEST)
        places = {self.found(0, node)["NodeId"] for node in self.cluster.nodes}
        self.assertEqual(len(places), 1)
        response = self.ask("InitializeShareGroupState", 7, at=self.found(7)["NodeId"], StateEpoch=1, StartOffset=0)
        self.assertEqual(response["ErrorCode"], UNKNOWN_TOPIC)
        self.assertEqual(self.ask("DeleteShareGroupState", 7)["ErrorCode"], NONE)
