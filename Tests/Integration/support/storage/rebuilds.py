"""A compacted topic whose follower, node 2, is absent while its leader, node 1, compacts."""

import glob
import os
import re

from confluent_kafka import Producer

from support.cluster import run
from support.cluster_state import read_partition
from support.connect.databases import eventually

LIMIT = 120
SETTINGS = {
    "log_cleaner_backoff_ms": 100,
    "log_flush_offset_checkpoint_interval_ms": 200,
    "auto_leader_rebalance_enable": "false",
    "transaction_state_log_num_partitions": 1,
    "transaction_state_log_replication_factor": 1,
    "transaction_state_log_min_isr": 1,
}
COMPACTED = "cleanup.policy=compact", "delete.retention.ms=100", "segment.ms=200", "min.cleanable.dirty.ratio=0"
# The values need about 3 MB, so a copy of the log takes several fetches.
KEYS = {b"key-%d" % number for number in range(30)}
VALUE = bytes(100_000)


def wait(what, condition):
    return eventually(condition, what, LIMIT)


def count_events(node, event):
    return node.tail(1_000_000).count(f" {event} ")


class CompactedTopic:
    """A topic with one partition, which has the `KEYS` and the key `deleted`. Node 3 must be running."""

    def __init__(self, cluster, name="table"):
        self.cluster, self.name = cluster, name
        self.leader, self.follower = cluster.nodes[1], cluster.nodes[2]
        self.servers = f"127.0.0.1:{cluster.port(3)}"
        self.client = {"bootstrap.servers": self.servers, "log_level": 0}
        options = [f"--config={config}" for config in (*COMPACTED, "min.insync.replicas=1")]
        self.tool("topics", "--create", "--topic", name, "--replica-assignment", "1:2", *options)
        self.wait_for(leader=1, isr={1, 2})
        self.write({b"deleted": b"personal data", **dict.fromkeys(KEYS, VALUE)})

    def tool(self, name, *arguments):
        return run(name, "--bootstrap-server", self.servers, *arguments, timeout=LIMIT).stdout

    def write(self, records):
        producer, errors = Producer({**self.client, "enable.idempotence": True, "linger.ms": 0}), []
        for key, value in records.items():
            producer.produce(self.name, value, key, 0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(LIMIT)
        assert errors == [None] * len(records), errors

    def keys(self, isolation="read_committed"):
        """Returns the keys of all records that a consumer receives, including tombstones but without the fillers."""
        return {message.key() for message in read_partition(self.client, self.name, 0, isolation)} - {b"filler"}

    def state(self):
        """Returns the leader, or None, and the set of the in-sync replicas."""
        text = self.tool("topics", "--describe", "--topic", self.name)
        leader, isr = re.search(r"Leader: (\S+).*Isr: ([\d,]*)", text).groups()
        return int(leader) if leader.isdigit() else None, {int(number) for number in isr.split(",") if number}

    def wait_for(self, leader, isr):
        wait(f"the leader {leader} and the ISR {isr}", lambda: self.state() == (leader, isr))

    def stop_follower(self):
        self.follower.terminate(LIMIT)
        self.wait_for(leader=1, isr={1})

    def delete_and_compact(self, *other_removed_keys):
        """Deletes the key `deleted`, and waits until the leader has removed its tombstone and the other keys."""
        self.write({b"deleted": None})

        def is_compacted():
            # An append rolls the segment, and makes the log dirty enough for another compaction.
            self.write({b"filler": b"filler"})
            return not self.keys("read_uncommitted") & {b"deleted", *other_removed_keys}

        wait("the compaction", is_compacted)

    def start_follower(self):
        self.follower.start()
        self.follower.wait_ready(LIMIT)

    def throttle_copies(self, is_throttled):
        """Sets or removes a throttle at which the follower's copy stops after its first fetch."""
        name = "replica.alter.log.dirs.io.max.bytes.per.second"
        change = f"--add-config={name}=1000" if is_throttled else f"--delete-config={name}"
        self.tool("configs", "--alter", "--entity-type", "brokers", "--entity-name", "2", change)

    def wait_for_event(self, event, count=1):
        wait(f"{event} on the follower", lambda: count_events(self.follower, event) >= count)

    def directories(self):
        """Returns the names of the follower's directories for the partition."""
        pattern = os.path.join(self.follower.properties["log.dirs"], f"{self.name}-0*")
        return sorted(map(os.path.basename, glob.glob(pattern)))

    def elect_follower(self):
        """Stops the leader cleanly, so that the follower becomes the leader once the follower is in the ISR."""
        self.wait_for(leader=1, isr={1, 2})
        self.leader.terminate(LIMIT)
        self.wait_for(leader=2, isr={2})
