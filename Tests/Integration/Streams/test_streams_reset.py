"""Tests `streams-application-reset`, with a plain consumer group in place of a Streams application."""

import os
import signal
import subprocess
import unittest

from support.cluster import BINARY, Cluster, run

LIMIT = 60


class StreamsReset(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def setUp(self):
        """Creates a group for this test that has consumed all 60 records of a two-partition input topic."""
        self.application = self.id().split(".")[-1]
        self.input = f"{self.application}-input"
        self.cluster.create_topic(self.input, 2)
        for _ in range(2):
            self.tool("verifiable-producer", "--topic", self.input, "--max-messages", "30", "--repeating-keys", "2")
        self.tool("verifiable-consumer", "--topic", self.input, "--group-id", self.application, "--max-messages", "60")

    def tool(self, *arguments, check=True, **more):
        return run(*arguments, "--bootstrap-server", self.cluster.bootstrap, check=check, **more)

    def reset(self, *arguments, check=True, topics=None):
        return self.tool(
            "streams-application-reset",
            "--application-id",
            self.application,
            "--input-topics",
            topics or self.input,
            *arguments,
            check=check,
        )

    def offsets(self):
        """Returns the group's committed offsets by partition."""
        lines = self.tool("consumer-groups", "--describe", "--group", self.application).stdout.splitlines()[2:]
        return {int(cells[2]): int(cells[3]) for cells in (line.split() for line in lines)}

    def ends(self):
        lines = self.tool("get-offsets", "--topic", self.input).stdout.splitlines()
        return {int(line.split(":")[1]): int(line.split(":")[2]) for line in lines}

    def offset_lines(self, offsets):
        return "".join(
            f"Topic: {self.input} Partition: {partition} Offset: {offset}\n"
            for partition, offset in sorted(offsets.items())
        )

    def expected(self, offsets, deleted="[]", note=""):
        return (
            f"Reset-offsets for input topics [{self.input}]\n"
            f"Following input topics offsets will be reset to (for consumer group {self.application})\n"
            f"{note}{self.offset_lines(offsets)}Done.\nDeleting inferred internal topics {deleted}\nDone.\n"
        )

    def test_streams_reset_returns_an_application_to_its_initial_state(self):
        made = [f"{self.application}-counts-changelog", f"{self.application}-KSTREAM-1-repartition"]
        for topic in (*made, f"{self.application}-output"):
            self.cluster.create_topic(topic)
        ends, listed = self.ends(), f"[{', '.join(sorted(made))}]"
        self.assertEqual(self.offsets(), ends)
        self.assertEqual(
            self.reset("--dry-run").stdout,
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----\n"
            + self.expected({0: 0, 1: 0}, listed),
        )
        self.assertEqual(self.offsets(), ends)
        self.assertEqual(self.reset().stdout, self.expected({0: 0, 1: 0}, listed))
        self.assertEqual(self.offsets(), {0: 0, 1: 0})
        left = self.tool("topics", "--list").stdout.split()
        self.assertIn(f"{self.application}-output", left)
        self.assertEqual([topic for topic in made if topic in left], [])

    def test_streams_reset_moves_input_offsets_to_the_position_that_each_option_selects(self):
        ends = self.ends()
        plan = os.path.join(self.cluster.directory, "plan.csv")
        with open(plan, "w") as file:
            file.write(f"{self.input},0,3\n{self.input},1,4\n")
        high = "".join(
            f"New offset (1000) is higher than latest offset. Value will be set to {ends[p]}\n" for p in (0, 1)
        )
        empty = "".join(
            f"Partition {p} from topic {self.input} is empty, without a committed record. "
            "Falling back to latest known offset.\n"
            for p in (0, 1)
        )
        for words, offsets, note in (
            (["--to-offset", "7"], {0: 7, 1: 7}, ""),
            (["--shift-by", "-2"], {0: 5, 1: 5}, ""),
            (["--from-file", plan], {0: 3, 1: 4}, ""),
            (["--by-duration", "PT1H"], {0: 0, 1: 0}, ""),
            (["--to-datetime", "2099-01-01T00:00:00.000"], ends, empty),
            (["--to-earliest"], {0: 0, 1: 0}, ""),
            (["--to-latest"], ends, ""),
            (["--to-offset", "1000"], ends, high),
        ):
            with self.subTest(words):
                self.assertEqual(self.reset(*words).stdout, self.expected(offsets, note=note))
                self.assertEqual(self.offsets(), offsets)

    def test_streams_reset_seeks_intermediate_topics_to_the_end(self):
        output = self.tool(
            "streams-application-reset", "--application-id", self.application, "--intermediate-topics", self.input
        ).stdout
        self.assertIn(f"Seek-to-end for intermediate topics [{self.input}]\n", output)
        self.assertEqual(self.offsets(), self.ends())

    def test_streams_reset_fails_with_active_members_unless_forced(self):
        process = subprocess.Popen(
            [
                BINARY,
                "verifiable-consumer",
                "--topic",
                self.input,
                "--group-id",
                self.application,
                "--bootstrap-server",
                self.cluster.bootstrap,
            ],
            text=True,
            stdout=subprocess.PIPE,
        )
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        while "partitions_assigned" not in process.stdout.readline():
            self.assertIsNone(process.poll())
        # Pause the consumer. It remains a group member until its session expires.
        process.send_signal(signal.SIGSTOP)
        rejected = self.reset(check=False)
        self.assertEqual((rejected.returncode, rejected.stdout), (1, ""))
        self.assertIn(f"ERROR: Consumer group '{self.application}' is still active", rejected.stderr)
        forced = self.reset("--force").stdout
        self.assertTrue(
            forced.startswith(f"Force deleting all active members in the group: {self.application}\n"), forced
        )
        self.assertEqual(self.offsets(), {0: 0, 1: 0})

    def test_streams_reset_reports_an_error_for_invalid_arguments(self):
        missing = self.reset(topics="nowhere", check=False)
        self.assertEqual(missing.returncode, 1)
        self.assertIn("Following input topics are not found, skipping them\nTopic: nowhere\n", missing.stdout)
        for words in (
            ["--internal-topics", self.input],
            ["--from-file", "/nowhere"],
            ["--to-datetime", "soon"],
            ["--by-duration", "long"],
        ):
            with self.subTest(words):
                rejected = self.reset(*words, check=False)
                self.assertEqual((rejected.returncode, rejected.stderr.count("\n")), (1, 1), rejected.stderr)
        self.assertEqual(self.offsets(), self.ends())
        both = self.reset("--to-earliest", "--to-latest", check=False)
        self.assertEqual(both.returncode, 1)
        self.assertIn("can't be used with option", both.stderr)
