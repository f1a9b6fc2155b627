"""Tests consumer groups whose members join, leave, are killed and are paused while brokers are killed.

Two invariants must hold: some member reads every acknowledged record, and the group's committed offsets never decrease.
"""

import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.clients.group_member import HEARTBEAT
from support.cluster import BINARY, Cluster, run

PARTITIONS = 6
# The timeout of every wait, in seconds.
WAIT_LIMIT = 60


def console_consumer(bootstrap, group, topic, protocol, session):
    properties = ["auto.commit.interval.ms=200", f"group.protocol={protocol}"]
    if protocol == "classic":
        properties += [
            f"session.timeout.ms={session}",
            f"heartbeat.interval.ms={HEARTBEAT}",
            "partition.assignment.strategy=range",
        ]
    return [
        BINARY,
        "console-consumer",
        "--bootstrap-server",
        bootstrap,
        "--topic",
        topic,
        "--group",
        group,
        "--from-beginning",
        *(
            word
            for name in ("partition=true", "offset=true", "value=false")
            for word in ("--formatter-property", f"print.{name}")
        ),
        *(word for each in properties for word in ("--command-property", each)),
    ]


class Member:
    """A consumer process in a group, and the file to which it reports the records that it has read."""

    def __init__(self, test, group, client, instance=None):
        self.path = os.path.join(test.directory, f"{group.name}-{client}-{time.monotonic_ns()}")
        bootstrap = test.cluster.bootstrap
        if client == "martlet":
            command = console_consumer(bootstrap, group.name, test.topic, group.protocol, test.SESSION)
        else:
            program = [sys.executable, "-m", "support.clients.group_member", client]
            if client == "java":
                program = java_client.command(JAVA_PROGRAMS, "Member")
            command = [
                *program,
                bootstrap,
                group.name,
                test.topic,
                group.protocol,
                str(test.SESSION),
                *([instance] if instance else []),
            ]
        with open(self.path, "w") as output:
            self.process = subprocess.Popen(command, stdout=output, stderr=subprocess.DEVNULL)
        test.addCleanup(self.kill)

    def seen(self):
        """Returns the (partition, offset) pairs that the member has read."""
        with open(self.path) as file:
            lines = file.read().split("\n")[:-1]
        words = [line.replace("Partition:", "").replace("Offset:", "").split() for line in lines]
        return {(int(partition), int(offset)) for partition, offset in words}

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()

    def leave(self):
        self.process.terminate()
        self.process.wait(WAIT_LIMIT)


class Group:
    """A consumer group, its members and the committed offsets observed so far."""

    def __init__(self, test, name, protocol):
        self.test, self.name, self.protocol = test, name, protocol
        self.members = []
        self.committed = {}
        self.went_back = []

    def join(self, client, instance=None):
        self.members.append(Member(self.test, self, client, instance))
        return self.members[-1]

    def seen(self):
        return set().union(*(member.seen() for member in self.members))

    def watch_commits(self):
        """Records any committed offset that has decreased. Sees no offsets while the coordinator is unavailable."""
        for line in self.describe("--offsets", "--timeout", "3000").splitlines():
            words = line.split()
            if not line.startswith(self.name) or not words[3].isdigit():
                continue
            partition, offset = int(words[2]), int(words[3])
            before = self.committed.get(partition, -1)
            if offset < before:
                self.went_back.append((partition, before, offset))
            self.committed[partition] = max(offset, before)

    def describe(self, *options):
        return run(
            "consumer-groups",
            "--bootstrap-server",
            self.test.cluster.bootstrap,
            "--describe",
            "--group",
            self.name,
            *options,
            check=False,
        ).stdout

    def coordinator(self):
        """Returns the node that coordinates the group."""
        shown = self.describe("--state")
        return self.test.cluster.nodes[int(shown.split("(")[2].split(")")[0])]

    def state(self):
        """Returns the group's state as `consumer-groups --list` prints it."""
        shown = run(
            "consumer-groups", "--bootstrap-server", self.test.cluster.bootstrap, "--list", "--state", check=False
        ).stdout
        states = [line.split() for line in shown.splitlines() if line.startswith(self.name)]
        return states[0][1] if states else None

    def owners(self):
        """Returns the member id and the partitions of each static member, keyed by instance id."""
        rows = [
            line.split() for line in self.describe("--members", "--verbose").splitlines() if line.startswith(self.name)
        ]
        return {row[2]: (row[1], row[-1]) for row in rows}


class GroupFaultCase(unittest.TestCase):
    """A base class that provides a cluster, a background producer and one group for each group protocol."""

    # The session timeout of the members, in milliseconds.
    SESSION = 3000

    def setUp(self):
        self.cluster = Cluster(
            3,
            group_initial_rebalance_delay_ms=200,
            group_min_session_timeout_ms=1000,
            group_consumer_min_session_timeout_ms=1000,
            group_consumer_session_timeout_ms=self.SESSION,
            group_consumer_min_heartbeat_interval_ms=100,
            group_consumer_heartbeat_interval_ms=HEARTBEAT,
            offsets_topic_num_partitions=3,
        )
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name
        self.topic = "orders"
        self.cluster.create_topic(self.topic, PARTITIONS, 3)
        self.groups = [Group(self, f"{protocol}-group", protocol) for protocol in ("classic", "consumer")]
        self.written = {}
        self.stopping = threading.Event()
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()
        self.addCleanup(self.end_writing)

    def end_writing(self):
        self.stopping.set()
        self.writer.join(WAIT_LIMIT)

    def write(self):
        """Produces records until the test stops it, and stores the acknowledged offsets of each partition."""
        from confluent_kafka import Producer

        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all"})

        def delivered(error, message):
            if error is None:
                self.written.setdefault(message.partition(), []).append(message.offset())

        number = 0
        while not self.stopping.wait(0.05):
            for partition in range(PARTITIONS):
                number += 1
                producer.produce(self.topic, str(number).encode(), partition=partition, on_delivery=delivered)
            producer.poll(0)
        producer.flush(WAIT_LIMIT)

    def until(self, condition, what, missing=lambda: ""):
        deadline = time.monotonic() + WAIT_LIMIT
        while not condition():
            if time.monotonic() > deadline:
                # During a rebalance, only the member list shows which member the group is waiting for.
                reported = (
                    group.describe(*view) for group in self.groups for view in ((), ("--members",), ("--history",))
                )
                self.fail(f"{what} {missing()}\n" + "".join(reported))
            for group in self.groups:
                group.watch_commits()

    def catch_up(self):
        """Waits until each group has read newly acknowledged records in all partitions. Returns the elapsed seconds."""
        since = time.monotonic()
        before = {partition: len(self.written.get(partition, [])) for partition in range(PARTITIONS)}
        self.until(
            lambda: all(len(self.written.get(p, [])) > n for p, n in before.items()), "more records are acknowledged"
        )
        goal = {(partition, offsets[-1]) for partition, offsets in list(self.written.items())}
        self.until(lambda: all(goal <= group.seen() for group in self.groups), "the groups resume consuming")
        return time.monotonic() - since

    def finish(self):
        self.end_writing()
        everything = {(p, offset) for p, offsets in self.written.items() for offset in offsets}
        for group in self.groups:
            self.until(
                lambda: everything <= group.seen(),
                f"{group.name} reads every record; missing:",
                lambda: sorted(everything - group.seen())[:50],
            )
            self.until(lambda: group.state() == "Stable", f"{group.name} is stable")
            self.assertEqual(group.went_back, [])
            self.assertEqual(len(group.committed), PARTITIONS)


class GroupFaults(GroupFaultCase):
    def test_groups_resume_consuming_after_members_and_brokers_are_killed(self):
        """Injects one fault at a time. Both groups must resume consuming after each fault."""
        classic, consumer = self.groups
        java = [] if java_client.missing_prerequisite() else ["java"]
        for client in ("librdkafka", "kafka-python", "aiokafka", "martlet", *java):
            classic.join(client)
        for client in ("librdkafka", *(java or ["librdkafka"]), "martlet"):
            consumer.join(client)
        took = [self.catch_up()]
        victim = classic.coordinator()
        victim.kill()
        took.append(self.catch_up())
        for group in self.groups:
            group.members[0].kill()
            group.members[1].pause()
            group.join("librdkafka")
        took.append(self.catch_up())
        victim.start()
        for group in self.groups:
            group.members[1].resume()
            group.members[-1].leave()
        victim.wait_ready(WAIT_LIMIT)
        took.append(self.catch_up())
        consumer.coordinator().kill()
        took.append(self.catch_up())
        since = time.monotonic()
        self.finish()
        took.append(time.monotonic() - since)
        print(
            "\nat the start, after each fault and at the end all was read in "
            + ", ".join(f"{seconds:.1f}" for seconds in took)
            + " s"
        )


class StaticMembers(GroupFaultCase):
    # The session timeout is longer than any outage in this test.
    SESSION = 45000

    def test_static_members_keep_their_assignment_after_a_full_cluster_restart(self):
        for group in self.groups:
            for instance in ("one", "two"):
                group.join("librdkafka", instance)
        self.catch_up()
        for group in self.groups:
            self.until(
                lambda: sorted(group.owners()) == ["one", "two"] and group.state() == "Stable",
                f"{group.name} has both instances",
            )
        before = [group.owners() for group in self.groups]
        self.cluster.kill_and_restart(WAIT_LIMIT)
        self.catch_up()
        after = [group.owners() for group in self.groups]
        self.assertEqual(after, before, "".join(group.describe("--history") for group in self.groups))
        # A new process with the same instance id replaces a killed member and takes over its partitions.
        classic = self.groups[0]
        classic.members[0].kill()
        classic.join("librdkafka", "one")
        self.until(lambda: classic.owners()["one"][0] != before[0]["one"][0], "the member has rejoined")
        self.catch_up()
        self.assertEqual(
            {name: owns for name, (_, owns) in classic.owners().items()},
            {name: owns for name, (_, owns) in before[0].items()},
        )
        self.finish()
