"""Tests the share group tools on a running cluster, and on a cluster with share groups disabled."""

import json
import signal
import subprocess
import threading
import time
import unittest

from confluent_kafka import Producer

from support.cluster import BINARY, Cluster, run

LIMIT = 60


def events(text):
    return [json.loads(line) for line in text.splitlines()]


class ShareTools(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def tool(self, *arguments, check=True, **more):
        return run(*arguments, "--bootstrap-server", self.cluster.bootstrap, check=check, **more)

    def groups(self, *arguments, check=True):
        return self.tool("share-groups", *arguments, check=check)

    def started(self, *arguments):
        process = subprocess.Popen(
            [BINARY, *arguments, "--bootstrap-server", self.cluster.bootstrap],
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.addCleanup(process.stderr.close)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def topic(self, records=0, partitions=1):
        """Creates a topic named after the test, with numbered records.

        The share group of the same name starts at the earliest offset.
        """
        name = self.id().split(".")[-1]
        self.cluster.create_topic(name, partitions, 3)
        self.tool(
            "configs",
            "--alter",
            "--entity-type",
            "groups",
            "--entity-name",
            name,
            "--add-config",
            "share.auto.offset.reset=earliest",
        )
        if records:
            self.tool("verifiable-producer", "--topic", name, "--max-messages", str(records))
        return name

    def read(self, topic, count, *arguments, **more):
        """Runs the console share consumer, and returns the completed process."""
        return self.tool(
            "console-share-consumer",
            "--topic",
            topic,
            "--group",
            topic,
            "--max-messages",
            str(count),
            "--timeout-ms",
            "20000",
            *arguments,
            **more,
        )

    def start_offsets(self, group):
        """Maps (topic, partition) to the group's start offset and lag."""
        lines = self.groups("--describe", "--group", group).stdout.splitlines()
        self.assertEqual((lines[0], lines[1].split()), ("", ["GROUP", "TOPIC", "PARTITION", "START-OFFSET", "LAG"]))
        rows = [line.split() for line in lines[2:]]
        return {(row[1], int(row[2])): (row[3], row[4]) for row in rows}

    # Consuming

    def test_console_share_consumer_accepts_releases_and_rejects_records(self):
        topic = self.topic(30)
        delivery = ["--formatter-property", "print.delivery=true"]
        first = self.read(topic, 10, "--release", *delivery)
        self.assertEqual(first.stdout.splitlines(), [f"Delivery:1\t{n}" for n in range(10)])
        self.assertEqual(first.stderr, "Processed a total of 10 messages\n")
        again = self.read(topic, 10, "--reject", *delivery).stdout.splitlines()
        self.assertEqual(again, [f"Delivery:2\t{n}" for n in range(10)])
        rest = self.read(topic, 20).stdout.splitlines()
        self.assertEqual([int(line) for line in rest], list(range(10, 30)))
        self.assertEqual(self.start_offsets(topic), {(topic, 0): ("30", "0")})

    def test_verifiable_share_consumers_split_the_records_of_one_partition(self):
        topic = self.topic()
        members = [
            self.started(
                "verifiable-share-consumer",
                "--topic",
                topic,
                "--group-id",
                topic,
                "--acknowledgement-mode",
                mode,
                "--verbose",
                "--command-config",
                self.properties(topic),
            )
            for mode in ("sync", "async")
        ]
        for member in members:
            self.assertEqual(json.loads(member.stdout.readline())["name"], "startup_complete")
        # Drain the output continuously, because a member blocks when its pipe is full.
        outputs = [[] for _ in members]
        readers = [
            threading.Thread(target=lambda member=member, output=output: output.extend(member.stdout))
            for member, output in zip(members, outputs)
        ]
        for reader in readers:
            reader.start()
        self.wait_for_members(topic, 2)
        self.tool("verifiable-producer", "--topic", topic, "--max-messages", "400", "--throughput", "200")
        self.wait_until_read(topic, 400)
        seen, acknowledged = [], 0
        for member in members:
            member.send_signal(signal.SIGTERM)
        for member, reader, output in zip(members, readers, outputs):
            self.assertEqual(member.wait(LIMIT), 0, member.stderr.read())
            reader.join(LIMIT)
            reported = events("".join(output))
            self.assertEqual(reported[-1]["name"], "shutdown_complete")
            mine = [event["value"] for event in reported if event["name"] == "record_data"]
            self.assertGreater(len(mine), 0)
            seen += mine
            acknowledged += sum(
                event["count"] for event in reported if event["name"] == "offsets_acknowledged" and event["success"]
            )
        # Each record was delivered to exactly one member.
        self.assertEqual(sorted(seen, key=int), [str(n) for n in range(400)])
        self.assertEqual(acknowledged, 400)
        self.assertEqual(self.start_offsets(topic), {(topic, 0): ("400", "0")})

    def properties(self, topic):
        path = f"{self.cluster.directory}/{topic}.properties"
        with open(path, "w") as file:
            file.write("max.poll.records=5\nshare.acquire.mode=record_limit\n")
        return path

    def wait_for_members(self, group, count):
        """Waits until `count` members are assigned the topic's only partition."""
        for _ in range(300):
            rows = [
                line.split()
                for line in self.groups(
                    "--describe", "--group", group, "--members", "--verbose", check=False
                ).stdout.splitlines()[1:]
            ]
            if [row[-1] for row in rows[1:]] == [f"{group}:0"] * count:
                self.assertEqual(rows[0][-3:], ["#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT"])
                return
        self.fail(f"{group} does not have {count} members: {rows}")

    def wait_until_read(self, topic, end):
        deadline = time.monotonic() + LIMIT
        while (start_offsets := self.start_offsets(topic)) != {(topic, 0): (str(end), "0")}:
            self.assertLess(time.monotonic(), deadline, f"{start_offsets} instead of {end}")

    def test_verifiable_share_consumer_loses_no_record_when_the_leader_is_killed(self):
        topic = self.topic()
        member = self.started(
            "verifiable-share-consumer",
            "--topic",
            topic,
            "--group-id",
            topic,
            "--acknowledgement-mode",
            "sync",
            "--verbose",
        )
        self.wait_for_members(topic, 1)
        leader = self.cluster.nodes[self.cluster.leader(topic, 0)]
        writer = self.started("verifiable-producer", "--topic", topic, "--max-messages", "600", "--throughput", "200")
        reported = []
        while not reported or reported[-1].get("value") != "100":
            reported.append(json.loads(member.stdout.readline()))
        leader.kill()
        # Drain the output, so that the consumer does not block on a full pipe.
        rest = threading.Thread(target=lambda: reported.extend(events(member.stdout.read())))
        rest.start()
        writer.communicate(timeout=LIMIT)
        self.wait_until_read(topic, 600)
        leader.start()
        leader.wait_ready()
        member.send_signal(signal.SIGTERM)
        rest.join(LIMIT)
        self.assertEqual((member.wait(LIMIT), writer.returncode), (0, 0), member.stderr.read())
        # Records that were being acknowledged when the leader died may be redelivered.
        seen = {event["value"] for event in reported if event["name"] == "record_data"}
        self.assertEqual(seen, {str(n) for n in range(600)})

    def test_verifiable_share_consumer_acknowledges_according_to_ack_pattern(self):
        topic = self.topic(40)
        reported = events(
            self.tool(
                "verifiable-share-consumer",
                "--topic",
                topic,
                "--group-id",
                topic,
                "--acknowledgement-mode",
                "sync",
                "--ack-pattern",
                "accept,renew,reject,accept",
                "--max-messages",
                "50",
            ).stdout
        )
        counts = {}
        for event in reported:
            if event["name"] == "offsets_acknowledged":
                self.assertTrue(event["success"], event)
                for name, count in event["ackTypeCounts"].items():
                    counts[name] = counts.get(name, 0) + count
        # Renewed records are returned again, and are then rejected.
        self.assertEqual(counts, {"ACCEPT": 20, "REJECT": 20, "RENEW": 10})
        self.assertEqual(self.start_offsets(topic), {(topic, 0): ("40", "0")})

    def test_share_consumer_perf_test_reports_throughput(self):
        topic = self.topic(partitions=3)
        self.tool(
            "producer-perf-test",
            "--topic",
            topic,
            "--num-records",
            "30000",
            "--record-size",
            "100",
            "--throughput",
            "-1",
        )
        printed = self.tool(
            "share-consumer-perf-test",
            "--topic",
            topic,
            "--group",
            topic,
            "--num-records",
            "30000",
            "--threads",
            "3",
            "--show-consumer-stats",
        ).stdout.splitlines()
        self.assertEqual(
            printed[0],
            "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms",
        )
        self.assertEqual(len(printed), 5, printed)
        self.assertRegex(
            printed[1],
            r"^Share consumer 1 having client id perf-share-consumer-client-1 "
            r"consumption metrics- ",
        )
        self.assertEqual(printed[-1].split(", ")[5], "30000")

    def test_interrupted_console_share_consumer_leaves_its_group(self):
        topic = self.topic(3)
        process = self.started("console-share-consumer", "--topic", topic, "--group", topic)
        self.assertEqual([process.stdout.readline() for _ in range(3)], ["0\n", "1\n", "2\n"])
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(LIMIT), 130)
        printed = self.groups("--describe", "--group", topic, "--state")
        self.assertEqual(printed.stderr, f"\nShare group '{topic}' has no active members.\n")
        self.assertEqual(printed.stdout.split()[-1], "0")

    # Groups

    def test_an_empty_partition_has_no_start_offset_until_it_has_a_record_or_the_offset_is_reset(self):
        topic = self.topic(partitions=3)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})

        def write(partition):
            producer.produce(topic, b"value", partition=partition)
            self.assertEqual(producer.flush(60), 0)

        write(0)
        self.read(topic, 1)
        self.assertEqual([self.start_offsets(topic)[topic, n] for n in range(3)], [("1", "0"), ("-", "-"), ("-", "-")])
        write(1)
        self.groups("--reset-offsets", "--group", topic, "--topic", f"{topic}:2", "--to-offset", "0", "--execute")
        self.assertEqual([self.start_offsets(topic)[topic, n] for n in (1, 2)], [("0", "1"), ("0", "0")])

    def test_share_groups_tool_lists_resets_and_deletes_groups(self):
        topic = self.topic(20)
        self.read(topic, 20)
        self.assertIn(topic, self.groups("--list").stdout.split())
        states = dict(line.split() for line in self.groups("--list", "--state", "empty").stdout.splitlines())
        self.assertEqual((states["GROUP"], states[topic]), ("STATE", "Empty"))

        def reset(*arguments, check=True):
            return self.groups("--reset-offsets", "--group", topic, *arguments, check=check)

        table = (
            f"\n{'GROUP':{max(15, len(topic))}} {'TOPIC':{max(15, len(topic))}} PARTITION  NEW-OFFSET\n"
            f"{topic:15} {topic:15} 0          %d\n"
        )
        self.assertEqual(reset("--to-offset", "5", "--topic", topic, "--dry-run").stdout, table % 5)
        self.assertEqual(self.start_offsets(topic)[topic, 0][0], "20")
        self.assertEqual(reset("--to-offset", "5", "--topic", topic, "--execute").stdout, table % 5)
        self.assertEqual(self.start_offsets(topic)[topic, 0][0], "5")
        self.assertEqual(self.read(topic, 15).stdout.splitlines(), [str(n) for n in range(5, 20)])
        self.assertEqual(reset("--to-earliest", "--all-topics", "--execute", "--export").stdout, f"{topic},0,0\n")
        plan = f"{self.cluster.directory}/{topic}.csv"
        with open(plan, "w") as file:
            file.write(f"{topic},0,7\n")
        self.assertEqual(reset("--from-file", plan, "--execute").stdout, table % 7)
        self.assertEqual(reset("--to-current", "--all-topics", "--dry-run").stdout, table % 7)
        self.assertEqual(
            reset("--to-datetime", "2000-01-01T00:00:00.000", "--topic", f"{topic}:0", "--execute").stdout, table % 0
        )
        deleted = self.groups("--delete-offsets", "--group", topic, "--topic", topic).stdout
        self.assertEqual(deleted.split(), ["TOPIC", "STATUS", topic, "Successful"])
        self.assertEqual(self.start_offsets(topic), {})
        done = self.groups("--delete", "--group", topic)
        self.assertEqual(done.stdout, f"Deletion of requested share groups ('{topic}') was successful.\n")
        self.assertNotIn(topic, self.groups("--list").stdout.split())

    def test_share_groups_tool_reports_invalid_operations_with_a_clear_error(self):
        topic = self.topic(1)
        process = self.started("console-share-consumer", "--topic", topic, "--group", topic)
        self.assertEqual(process.stdout.readline(), "0\n")
        # The exit codes are those of Kafka's tool.
        for words, code, printed in (
            (["--delete", "--group", topic], 0, f"Share group '{topic}' is not EMPTY."),
            (["--delete", "--group", "nowhere"], 0, "Group 'nowhere' is not a share group."),
            (
                ["--reset-offsets", "--to-latest", "--all-topics", "--execute", "--group", topic],
                1,
                f"Share group '{topic}' is not empty.",
            ),
            (["--describe", "--group", "nowhere"], 0, "Share group 'nowhere' does not exist."),
            (["--describe", "--group", topic, "--members", "--state"], 1, "takes at most one of these options"),
            (["--reset-offsets", "--to-latest", "--all-topics", "--group", topic], 1, "[execute] or [dry-run]"),
            (["--delete-offsets", "--group", topic, "--topic", topic], 0, "Error: "),
        ):
            with self.subTest(words):
                done = self.groups(*words, check=False)
                self.assertEqual(done.returncode, code)
                self.assertIn(printed, done.stdout + done.stderr)


class WithoutShareGroups(unittest.TestCase):
    def test_share_tools_report_an_unreachable_cluster_in_a_one_line_error(self):
        for tool, *words in (
            ["share-groups", "--list", "--timeout", "500"],
            ["console-share-consumer", "--topic", "t", "--command-property", "default.api.timeout.ms=500"],
            [
                "share-consumer-perf-test",
                "--topic",
                "t",
                "--num-records",
                "1",
                "--command-property",
                "default.api.timeout.ms=500",
            ],
        ):
            with self.subTest(tool):
                done = run(tool, *words, "--bootstrap-server", "127.0.0.1:1", check=False)
                self.assertEqual((done.returncode, done.stdout, done.stderr.count("\n")), (1, "", 1), done.stderr)

    def test_share_tools_report_that_share_groups_are_disabled(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        cluster.start()
        run("features", "--bootstrap-server", cluster.bootstrap, "downgrade", "--feature", "share.version=0")
        cluster.create_topic("t")
        for words in (["share-groups", "--describe", "--group", "g"], ["console-share-consumer", "--topic", "t"]):
            with self.subTest(words):
                done = run(*words, "--bootstrap-server", cluster.bootstrap, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertIn("The cluster has share groups disabled: share.version is 0.\n", done.stderr)
