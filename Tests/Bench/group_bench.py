"""Benchmarks consumer protocol groups (KIP-848) on one broker.

It measures the CPU cost of a heartbeat with 10,000 members; the time until a new member gets its assignment, with 100
groups of 10 members and 900 partitions each; and how long computing the target assignment for 1,000 members and 10,000
partitions blocks the event loop. Each part is bounded in count and time.

usage: group_bench.py [--members N] [--groups N] [--only heartbeats,newcomers,stall]

Members are simulated objects rather than processes. Their requests are pipelined over a few connections.
"""

import argparse
import contextlib
import os
import struct
import sys
import time
import uuid

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "Integration"))

from frames import CLIENT_ID, Connection, find_coordinator  # noqa: E402
from report import Report  # noqa: E402
from support.clients.raw_client import codec, compact_string, request_header, sized  # noqa: E402
from support.cluster import Cluster, run  # noqa: E402
from usage import cpu  # noqa: E402

PARTITIONS = 900
MEMBERS = 10
LOADING, NOT_COORDINATOR = 14, 16
HUGE_MEMBERS = 1_000
HUGE_PARTITIONS = 10_000
HEARTBEAT_HEADER = request_header(68, 1, flexible=True, client_id=CLIENT_ID)
PARTS = ("newcomers", "heartbeats", "stall")


def read_string(reader):
    return codec.decode_one(None, "string", 1, True, reader)


class Member:
    """A simulated consumer that revokes and accepts partitions as soon as the coordinator requests it.

    The member encodes and decodes ConsumerGroupHeartbeat v1 field by field, because the time that the schema-driven
    codec takes would distort the measured response times.
    """

    def __init__(self, group, topic):
        self.group, self.topic = group, topic
        self.id = str(uuid.uuid4())
        self.epoch = 0
        self.owned = {}
        self.has_update = True

    @property
    def count(self):
        return sum(map(len, self.owned.values()))

    def request(self):
        first = self.epoch == 0
        body = HEARTBEAT_HEADER
        body += compact_string(self.group) + compact_string(self.id) + struct.pack(">i", self.epoch)
        body += compact_string(None) + compact_string(None) + struct.pack(">i", 60_000 if first else -1)
        body += codec.varint(2) + compact_string(self.topic) if first else b"\0"
        body += compact_string(None) + compact_string(None)
        if first or self.has_update:
            owned = {} if first else self.owned
            body += codec.varint(len(owned) + 1)
            for topic, partitions in owned.items():
                body += topic + codec.varint(len(partitions) + 1)
                body += struct.pack(f">{len(partitions)}i", *partitions) + b"\0"
        else:
            body += b"\0"
        self.has_update = False
        body += b"\0"
        return sized(body)

    def on_response(self, reader):
        reader.number(">i")
        error = reader.number(">h")
        message = read_string(reader)
        if error in (LOADING, NOT_COORDINATOR):
            # The next heartbeat retries and reports the owned partitions again.
            self.has_update = True
            return
        assert error == 0, f"{self.group}: error {error}: {message}"
        read_string(reader)
        epoch = reader.number(">i")
        self.has_update = self.has_update or epoch != self.epoch
        self.epoch = epoch
        reader.number(">i")
        if reader.number("b") < 0:
            return
        owned = {}
        for _ in range(reader.varint() - 1):
            topic = reader.take(16)
            owned[topic] = [reader.number(">i") for _ in range(reader.varint() - 1)]
            reader.varint()
        if owned != self.owned:
            self.owned, self.has_update = owned, True


class PipelinedConnection(Connection):
    """A connection with many requests in flight."""

    def beat(self, members, window=100):
        """Sends one heartbeat for each member, and returns the longest response time in seconds."""
        longest = 0
        for start in range(0, len(members), window):
            part = members[start : start + window]
            began = time.monotonic()
            self.send(b"".join(member.request() for member in part))
            for member in part:
                member.on_response(self.answer())
            longest = max(longest, time.monotonic() - began)
        return longest

    def answer(self):
        """Returns a reader positioned after the header of the next response."""
        reader = codec.Reader(self.expect_response())
        reader.number(">i")
        reader.varint()
        return reader


def settle(line, members, partitions, seconds=120):
    """Sends heartbeats until every assignment is complete and balanced, and no member has a change to report."""
    groups = {}
    for member in members:
        groups.setdefault(member.group, []).append(member)
    deadline = time.monotonic() + seconds
    while not all(is_settled(each, partitions) for each in groups.values()):
        assert time.monotonic() < deadline, "the groups did not stabilize"
        line.beat(members)


def is_settled(members, partitions):
    counts = [member.count for member in members]
    return (
        sum(counts) == partitions
        and max(counts) - min(counts) <= 1
        and len({member.epoch for member in members}) == 1
        and not any(member.has_update for member in members)
    )


def heartbeats(node, table, count):
    """Measures the CPU time of one heartbeat with `count` members in groups of ten."""
    line = PipelinedConnection(node.port)
    members = [Member(f"idle-{n // MEMBERS}", "small") for n in range(count)]
    settle(line, members, MEMBERS)
    line.beat(members)
    figures = []
    for _ in range(5):
        began = cpu(node.process.pid)
        rounds = max(1, 50_000 // count)
        for _ in range(rounds):
            line.beat(members)
        figures.append((cpu(node.process.pid) - began) / (rounds * count) * 1e6)
    table.row(f"heartbeat, {count:,} members of groups: CPU", figures, "us")


def newcomers(node, table, groups):
    """Adds a member to one group after another, while members of the other groups continue to send heartbeats."""
    line = PipelinedConnection(node.port)
    members = [Member(f"busy-{n // MEMBERS}", "large") for n in range(groups * MEMBERS)]
    settle(line, members, PARTITIONS)
    # Otherwise the first new member waits until its group's last target assignment is one second old (KIP-1263).
    time.sleep(1)
    by_group = {}
    for member in members:
        by_group.setdefault(member.group, []).append(member)
    waits, longest, kept = [], 0, []
    for group in list(by_group)[:20]:
        old = by_group[group]
        before = {m.id: {(t, p) for t, ps in m.owned.items() for p in ps} for m in old}
        others = [m for m in members if m.group != group]
        new = Member(group, "large")
        fewest = PARTITIONS
        began = time.monotonic()
        while new.count < PARTITIONS // (MEMBERS + 1):
            line.beat([new] + old)
            for member in old:
                # The rebalance is incremental: members keep every partition that does not move to the new member.
                fewest = min(fewest, member.count)
            assert time.monotonic() < began + 30, "the new member is not served"
        waits.append(time.monotonic() - began)
        assert fewest >= PARTITIONS // (MEMBERS + 1), f"a member was down to {fewest}"
        longest = max(longest, line.beat(others[:100]))
        after = {m.id: {(t, p) for t, ps in m.owned.items() for p in ps} for m in old}
        kept.append(sum(len(before[i] & after[i]) for i in before) / PARTITIONS * 100)
    name = f"{groups} groups x {MEMBERS} x {PARTITIONS}: "
    table.row(name + "new member served", waits, "s", "< 5", 4)
    table.row(name + "partitions that did not move", kept, "%", "", 1)
    table.row(name + "100 heartbeats of others", longest, "s", "", 4)


def stall(node, table):
    """Measures how long a join to a very large group delays another group on the same coordinator partition.

    The target assignment is computed first on the event loop, and then on background threads.
    """
    for way in ("loop", "threads"):
        group = f"huge-{way}"
        offload = "true" if way == "threads" else "false"
        run(
            "configs",
            "--bootstrap-server",
            f"127.0.0.1:{node.port}",
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            group,
            "--add-config",
            f"consumer.assignor.offload.enable={offload},consumer.assignment.interval.ms=0",
        )
        line, other = PipelinedConnection(node.port), PipelinedConnection(node.port)
        neighbour = Member(f"neighbour-{way}", "small")
        settle(other, [neighbour], MEMBERS)
        members = [Member(group, "huge") for _ in range(HUGE_MEMBERS)]
        line.beat(members)
        settle(line, members, HUGE_PARTITIONS)
        calm, longest = [], []
        for _ in range(5):
            calm.append(max(other.beat([neighbour]) for _ in range(200)))
            new = Member(group, "huge")
            members.append(new)
            line.send(new.request())
            end = time.monotonic() + 0.5
            worst = 0
            while time.monotonic() < end:
                worst = max(worst, other.beat([neighbour]))
            longest.append(worst)
            new.on_response(line.answer())
            settle(line, members, HUGE_PARTITIONS)
        name = f"{HUGE_MEMBERS:,} members, target by {way}: heartbeats, "
        table.row(name + "a newcomer", longest, "s", "", 4)
        table.row(name + "calm", calm, "s", "", 4)


def measure(table, members=10_000, groups=100, only=PARTS):
    with single() as cluster:
        node = cluster.nodes[1]
        cluster.create_topic("large", PARTITIONS, 1)
        if "newcomers" in only:
            newcomers(node, table, groups)
        if "heartbeats" in only:
            heartbeats(node, table, members)
    if "stall" in only:
        # With a single offsets partition, all groups share one coordinator partition.
        with single(offsets_topic_num_partitions=1) as cluster:
            # A single request cannot create this many partitions.
            cluster.create_topic("huge", HUGE_PARTITIONS // 2, 1)
            run(
                "topics",
                "--bootstrap-server",
                cluster.bootstrap,
                "--alter",
                "--topic",
                "huge",
                "--partitions",
                str(HUGE_PARTITIONS),
            )
            time.sleep(3)
            stall(cluster.nodes[1], table)


@contextlib.contextmanager
def single(**settings):
    """Starts one node that coordinates all groups, with a session timeout that outlasts the benchmark."""
    cluster = Cluster(
        1, group_consumer_max_session_timeout_ms=600_000, group_consumer_session_timeout_ms=600_000, **settings
    )
    try:
        cluster.start()
        cluster.create_topic("small", MEMBERS, 1)
        Connection(cluster.nodes[1].port).retry(find_coordinator("idle-0"))
        time.sleep(1)
        yield cluster
    finally:
        cluster.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--members", type=int, default=10_000)
    parser.add_argument("--groups", type=int, default=100)
    parser.add_argument("--only", default=",".join(PARTS))
    options = parser.parse_args()
    measure(Report(), options.members, options.groups, options.only.split(","))


if __name__ == "__main__":
    main()
