"""Tests streams groups (KIP-1071) with Kafka's Java client and the `streams-groups` tool.

The members are built from the client classes that Kafka Streams uses. Kafka's Admin client inspects the group.
"""

import re
import subprocess
import threading
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster, run
from support.json_output import document

LIMIT = 60
INPUT = {f"0_{n}" for n in range(4)}
COUNTS = {f"1_{n}" for n in range(3)}


class Member:
    """A Java process that runs one group member. A thread parses its output as it arrives."""

    def __init__(self, test, name, place, mode):
        self.name = name
        self.active, self.standby, self.counted, self.lines = set(), set(), set(), []
        # The latest group status and the latest partition counts by host that the member received.
        self.status, self.hosts = "", ""
        self.process = subprocess.Popen(
            [*java_client.command(JAVA_PROGRAMS, "StreamsMember"), *place, name, *mode],
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.reader = threading.Thread(target=self.read, args=[test.changed])
        self.reader.start()
        for cleanup in (self.process.stderr.close, self.reader.join, self.process.wait, self.process.kill):
            test.addCleanup(cleanup)

    def read(self, changed):
        for line in self.process.stdout:
            with changed:
                self.lines.append(line)
                kind, _, rest = line.strip().partition(" ")
                if kind == "ASSIGNED":
                    reported = dict(word.split("=") for word in rest.split())
                    self.active = {task for task in reported["active"].split(",") if task}
                    self.standby = {task for task in reported["standby"].split(",") if task}
                elif kind == "LOST":
                    self.active, self.standby = set(), set()
                elif kind == "COUNTED":
                    self.counted.add(rest)
                elif kind == "STATUS":
                    self.status = rest
                elif kind == "HOSTS":
                    self.hosts = rest
                changed.notify_all()
        self.process.stdout.close()

    def leave(self):
        self.process.stdin.close()
        return self.process.wait(LIMIT)


class StreamsMembers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        reason = java_client.missing_prerequisite()
        if reason:
            raise unittest.SkipTest(reason)
        # A short session timeout lets the coordinator detect a killed member quickly.
        cls.cluster = Cluster(
            3,
            group_streams_min_session_timeout_ms=3000,
            group_streams_session_timeout_ms=3000,
            group_streams_min_heartbeat_interval_ms=500,
            group_streams_heartbeat_interval_ms=500,
            group_streams_initial_rebalance_delay_ms=500,
            group_streams_num_standby_replicas=1,
            transaction_abort_timed_out_transaction_cleanup_interval_ms=500,
        )
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def setUp(self):
        self.changed = threading.Condition()
        self.group = self.id().split(".")[-1].replace("_", "-")
        self.input, self.table = f"{self.group}-lines", f"{self.group}-table"
        self.cluster.create_topic(self.input, 4, 3)
        self.cluster.create_topic(self.table, 3, 3)

    def member(self, name, *mode):
        return Member(self, name, [self.cluster.bootstrap, self.group, self.input, self.table], mode)

    def wait(self, condition, members):
        with self.changed:
            if not self.changed.wait_for(condition, LIMIT):
                self.fail("\n".join(f"{it.name}: {''.join(it.lines[-5:])}" for it in members))

    def wait_for_tasks(self, *members):
        """Waits until each task is active on one member and, with several members, each stateful task has a standby."""

        def shared():
            active = sorted(task for member in members for task in member.active)
            standby = sorted(task for member in members for task in member.standby)
            return (
                active == sorted(INPUT | COUNTS)
                and standby == (sorted(COUNTS) if len(members) > 1 else [])
                and not any(member.active & member.standby for member in members)
            )

        self.wait(shared, members)

    def write(self, first, count):
        run(
            "verifiable-producer",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            self.input,
            "--max-messages",
            str(count),
            "--value-prefix",
            str(first),
            "--repeating-keys",
            "50",
        )

    def wait_for_words(self, wanted, *members):
        self.wait(lambda: set().union(*(member.counted for member in members)) == wanted, members)

    def administration(self, part):
        done = subprocess.run(
            [
                *java_client.command(JAVA_PROGRAMS, "StreamsAdministration"),
                part,
                self.cluster.bootstrap,
                self.group,
                self.input,
                self.table,
            ],
            capture_output=True,
            text=True,
            timeout=120,
        )
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def test_streams_tasks_are_reassigned_without_data_loss_when_a_member_is_killed(self):
        members = [self.member(f"zone-{n}") for n in range(3)]
        self.wait_for_tasks(*members)
        self.administration("members")
        self.write(1, 200)
        words = {f"1.{n}" for n in range(200)}
        self.wait_for_words(words, *members)
        members[0].process.kill()
        self.wait_for_tasks(*members[1:])
        self.write(2, 200)
        self.wait_for_words(words | {f"2.{n}" for n in range(200)}, *members)
        self.assertEqual(members[1].leave(), 0)
        self.wait_for_tasks(members[2])
        self.assertEqual(members[2].leave(), 0)
        self.administration("empty")

    def test_streams_members_keep_their_tasks_after_coordinator_failover(self):
        members = [self.member(f"zone-{n}") for n in range(2)]
        self.wait_for_tasks(*members)
        settled = [len(member.lines) for member in members]
        for _ in range(2):
            coordinator = self.described("--state")[1][2]
            node = self.cluster.nodes[int(coordinator.strip("()"))]
            node.kill()
            self.write(1, 100)
            self.wait_for_words({f"1.{n}" for n in range(100)}, *members)
            node.start()
            node.wait_ready()
        self.wait_for_tasks(*members)
        # No member lost or revoked a task during the failovers.
        for member, begin in zip(members, settled):
            taken = [line for line in member.lines[begin:] if re.match(r"LOST|REVOKED \S", line)]
            self.assertEqual(taken, [])

    def test_exactly_once_streams_application_outputs_each_record_once_when_a_member_is_killed(self):
        members = [self.member(f"zone-{n}", "exactly_once") for n in range(2)]
        self.wait_for_tasks(*members)
        self.write(1, 200)
        # Wait for the first count, so that the kill is likely to interrupt a transaction.
        self.wait(lambda: any(member.counted for member in members), members)
        members[0].process.kill()
        self.write(2, 200)
        words = {f"{first}.{n}" for first in (1, 2) for n in range(200)}
        self.wait_for_tasks(members[1])
        self.wait_for_words(words, *members)
        # The killed member's open transaction is aborted long before the consumer times out.
        read = run(
            "console-consumer",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            f"{self.group}-words-repartition",
            "--from-beginning",
            "--isolation-level",
            "read_committed",
            "--timeout-ms",
            "10000",
        ).stdout.split()
        self.assertEqual(sorted(read), sorted(words))

    def test_streams_members_receive_endpoint_metadata_and_shutdown_requests(self):
        members = [self.member(f"zone-{n}") for n in range(2)]
        self.wait_for_tasks(*members)

        # The counting tasks read three repartition and three table partitions, and also have standbys. The input adds
        # four partitions, which gives ten active and six standby partitions.
        def known(member):
            reported = dict(word.split("=") for word in member.hosts.split())
            counts = [int(n) for word in reported.values() for n in word.split("+")]
            return set(reported) == {"zone-0", "zone-1"} and sum(counts[::2]) == 10 and sum(counts[1::2]) == 6

        self.wait(lambda: all(known(member) for member in members), members)
        members[0].process.stdin.write("end\n")
        members[0].process.stdin.flush()
        self.wait(lambda: members[1].status.startswith("4 "), members)

    def test_streams_group_is_not_ready_until_its_missing_source_topic_is_created(self):
        run("topics", "--bootstrap-server", self.cluster.bootstrap, "--delete", "--topic", self.table)
        member = self.member("zone-a")
        self.wait(lambda: "1 " in member.status, [member])
        self.assertEqual(self.described("--state")[1][-2:], ["NotReady", "1"])
        self.cluster.create_topic(self.table, 3, 3)
        self.wait_for_tasks(member)

    def tool(self, *arguments, check=True):
        return run("streams-groups", "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check)

    def described(self, *arguments):
        return [line.split() for line in self.tool("--describe", "--group", self.group, *arguments).stdout.splitlines()]

    def test_streams_groups_tool_describes_resets_and_deletes_groups(self):
        self.write(1, 100)
        member = self.member("zone-a")
        self.wait_for_tasks(member)
        self.wait_for_words({f"1.{n}" for n in range(100)}, member)
        self.assertIn(
            [self.group, "Stable"],
            [line.split() for line in self.tool("--list", "--state", "stable").stdout.splitlines()],
        )
        header, row = self.described("--members")
        self.assertEqual(header, ["GROUP", "MEMBER", "PROCESS", "CLIENT-ID", "ASSIGNMENTS"])
        self.assertEqual(row[3:], ["zone-a", "ACTIVE:", "0:[0,1,2,3];", "1:[0,1,2];"])
        self.assertEqual(self.described("--state")[1][-2:], ["Stable", "1"])
        describe = ["--describe", "--group", self.group, "--json"]
        self.assertIn(self.group, [one["groupId"] for one in document(self.tool("--list", "--json"))["groups"]])
        self.assertEqual(document(self.tool(*describe, "--state"))["groups"][0]["state"], "Stable")
        self.assertEqual(
            document(self.tool(*describe, "--members"))["groups"][0]["members"][0]["assignment"]["activeTasks"],
            [{"subtopologyId": "0", "partitions": [0, 1, 2, 3]}, {"subtopologyId": "1", "partitions": [0, 1, 2]}],
        )
        offsets = document(self.tool(*describe))["groups"][0]["offsets"]
        self.assertEqual([row["partition"] for row in offsets if row["topic"] == self.input], [0, 1, 2, 3])
        rejected = self.tool("--delete", "--group", self.group, check=False)
        self.assertIn(f"Streams group '{self.group}' is not EMPTY.", rejected.stdout)
        rejected = self.tool(
            "--reset-offsets", "--group", self.group, "--to-earliest", "--all-input-topics", "--execute", check=False
        )
        self.assertIn("is inactive, but the current state is Stable.", rejected.stdout)
        self.assertEqual(member.leave(), 0)

        # Like Kafka's tool, the tool prints no table for a group without members.
        self.assertEqual(self.described(), [])

        def group_offsets():
            offsets = document(self.tool(*describe))["groups"][0]["offsets"]
            return {(row["topic"], row["partition"]): row["lag"] for row in offsets}

        self.assertEqual(sum(group_offsets().values()), 0)
        reset = ["--reset-offsets", "--group", self.group]
        shown = self.tool(*reset, "--to-offset", "1", "--input-topic", f"{self.input}:0", "--dry-run").stdout
        self.assertEqual(shown.split()[4:], [self.group, self.input, "0", "1"])
        self.assertEqual(sum(group_offsets().values()), 0)
        foreign = self.tool(
            *reset,
            "--to-earliest",
            "--execute",
            "--input-topic",
            self.input,
            "--delete-internal-topic",
            self.table,
            check=False,
        )
        self.assertIn(f"The internal topic '{self.table}' is not inferred as internal", foreign.stdout)
        self.assertEqual(sum(group_offsets().values()), 100)
        deleted = self.tool("--delete-offsets", "--group", self.group, "--input-topic", f"{self.input}:1").stdout
        self.assertEqual(deleted.split()[-3:], [self.input, "1", "Successful"])
        self.assertNotIn((self.input, 1), group_offsets())
        gone = self.tool("--delete", "--group", self.group, "--delete-all-internal-topics").stdout
        self.assertEqual(
            gone.splitlines(),
            [
                f"Deletion of requested streams groups ('{self.group}') was successful.",
                f"Deletion of associated internal topics of the streams groups ('{self.group}') was successful.",
            ],
        )
        topics = run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list").stdout.split()
        self.assertEqual([topic for topic in topics if topic.startswith(self.group)], [self.input, self.table])
        missing = self.tool("--describe", "--group", self.group, check=False)
        self.assertEqual(
            (missing.returncode, missing.stdout), (1, f"\nError: Streams group '{self.group}' does not exist.\n")
        )
