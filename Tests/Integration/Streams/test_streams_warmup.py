"""Tests how a MartletStreams application scales out, and what the broker records about the application."""

from support.cluster import run
from support.streams.single_node_case import SingleNodeCase, configure_group
from support.streams.streams_application import TIMEOUT, ApplicationCase, wait_for

WORDS = "abcdefgh"


class GroupToolCase(ApplicationCase, SingleNodeCase):
    def describe(self, flag, check=True):
        arguments = "--bootstrap-server", self.cluster.bootstrap, "--describe", "--group", self.name, flag
        return run("streams-groups", *arguments, check=check)


class WarmupTasks(GroupToolCase):
    def test_the_old_owner_keeps_committing_while_the_new_owner_restores(self):
        self.create("in", "out")
        old = self.start("count", processing_guarantee="exactly_once_v2")
        self.send(" ".join(WORDS))
        self.assert_exact_counts(dict.fromkeys(WORDS, 1))
        # The new instance's state updater blocks after its first batch of changelog records.
        new = self.start("count", processing_guarantee="exactly_once_v2", test_hold_updater="true")
        new.wait_line("updater held")
        new.wait_line("0_1 (active), 1_1 (warmup)")
        self.assertRegex(self.describe("--members").stdout, r"ACTIVE: 0:\[1\]; WARMUP: 1:\[1\];")
        for count in 2, 3:
            self.send(" ".join(WORDS), partition=1)
            self.assert_exact_counts(dict.fromkeys(WORDS, count))
        self.assertEqual(old.ask("range counts a"), "ok " + " ".join(f"{word}=3" for word in WORDS))
        # The new instance's processing thread has split both lines, although its restoration is blocked.
        wait_for(lambda: new.metric("processed_records_total") == [2], lambda: new.output)
        self.assertNotIn("1_1 (active)", new.output)

        self.assertEqual(new.ask("release-updater"), "ok")
        new.wait_line("0_1 (active), 1_1 (active)")
        new.wait_tasks(2)
        old.wait_tasks(2)
        self.send(" ".join(WORDS))
        self.assert_exact_counts(dict.fromkeys(WORDS, 4))
        self.assertIn("restored 1_1 counts 0", new.lines)

    def test_a_table_that_is_restored_from_its_source_topic_warms_up_before_it_moves(self):
        self.create("in", "out")
        configure_group(self, "streams.acceptable.recovery.lag=0")
        old = self.start("source-table", processing_guarantee="exactly_once_v2")
        for partition in 0, 1:
            self.send("x", key=str(partition), partition=partition)
        old.wait_response("get counts x", "ok 2")
        new = self.start("source-table", processing_guarantee="exactly_once_v2")
        new.wait_line("0_1 (warmup)")
        new.wait_line("restored 0_1 rows")
        new.wait_tasks(2)
        self.assertIn("restored 0_1 rows 0", new.lines)
        self.send("y", key="1", partition=1)
        wait_for(lambda: "ok 1" in (old.ask("get counts y"), new.ask("get counts y")))
        wait_for(lambda: "ok 1" in (old.ask("get counts x"), new.ask("get counts x")))


class TopologyDescription(GroupToolCase):
    def test_the_tool_prints_the_topology_of_a_stopped_application_after_a_broker_restart(self):
        self.create("in", "other", "out", "global")
        instance = self.start("merge")
        wait_for(lambda: self.describe("--topology", check=False).returncode == 0, lambda: instance.output)
        instance.stop()
        self.cluster.kill_and_restart(TIMEOUT)
        self.assertEqual(
            self.describe("--topology").stdout.replace(self.name, "app"),
            """Topologies:
   Sub-topology: 1
    Source: in (topics: [app-in])
      --> name
    Source: other (topics: [app-other])
      --> name
    Processor: name (stores: [])
      --> named
      <-- in, other
    Sink: named (topic: app-out)
      <-- name

   Sub-topology: 1 for global store (will not generate tasks)
    Source: global-source (topics: [app-global])
      --> global-update
    Processor: global-update (stores: [names])
      --> none
      <-- global-source


""",
        )

    def test_an_application_can_withhold_its_topology_description(self):
        self.create("in", "out")
        self.start("count", topology_description_push_enabled="false").wait_tasks(4)
        result = self.describe("--topology", check=False)
        self.assertEqual(result.returncode, 1)
        self.assertIn(f"No topology description is stored for streams group '{self.name}'.", result.stdout)
