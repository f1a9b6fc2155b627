"""Causes each fault with its recovery drill, and then runs the steps of its runbook."""

import glob
import os
import re
import unittest

from support.cluster import ROOT
from support.pages import blocks
from support.runbooks import RunbookPage

INDEX = "docs/operations/runbooks/README.md"
DRILLS = "docs/operations/recovery-drills.md"


class Runbooks(RunbookPage):
    def setUp(self):
        super().setUp()
        self.functions = "\n".join([*blocks(INDEX)["Prepare your shell"], *blocks(DRILLS)["Prepare the drills"], ""])
        self.nodes()

    def rehearse(self, runbook):
        """Runs the drill that has the runbook's title, and then the runbook. Returns the output of its last section."""
        with open(os.path.join(ROOT, runbook)) as file:
            title = file.readline().removeprefix("# ").strip()
        self.play(DRILLS, title, self.functions)
        return self.play(runbook, prelude=self.functions)["Verify"]

    def test_a_partition_whose_broker_returns_from_a_snapshot_keeps_all_records(self):
        self.assertIn("ledger:0:100\n", self.rehearse("docs/operations/runbooks/no-leader.md"))

    def test_a_lost_quorum_is_recovered_and_confirmed(self):
        self.assertIn("a\nb\nc\n", self.rehearse("docs/operations/runbooks/lost-quorum.md"))
        self.play("docs/operations/runbooks/unconfirmed-recovery.md", prelude=self.functions)

    def test_a_controller_with_a_new_disk_votes_again(self):
        self.assertIn("3 of 3 voters", self.rehearse("docs/operations/runbooks/replaced-voter.md"))

    def test_a_duplicate_broker_is_stopped(self):
        self.rehearse("docs/operations/runbooks/duplicate-broker-id.md")

    def test_set_aside_records_are_restored(self):
        self.assertIn("1 2 3 4 5 6", self.rehearse("docs/operations/runbooks/set-aside-records.md"))

    def test_a_missing_segment_is_restored_from_a_backup(self):
        self.assertRegex(self.rehearse("docs/operations/runbooks/missing-records.md"), r"(?m)^3000$")

    def test_a_deleted_topic_is_undeleted_and_can_be_protected_and_purged(self):
        self.rehearse("docs/operations/runbooks/deleted-topic.md")
        self.play("docs/operations/deleted-topics.md")


class Structure(unittest.TestCase):
    def test_every_runbook_has_the_same_sections_and_no_command_that_causes_a_fault(self):
        for page in set(glob.glob("docs/operations/runbooks/*.md", root_dir=ROOT)) - {INDEX}:
            with self.subTest(page), open(os.path.join(ROOT, page)) as file:
                text = file.read()
                sections = re.findall(r"(?m)^## (.*)", text)
                self.assertEqual(sections, ["Recognize", "What is at risk", "Steps", "Verify"])
                commands = "".join(re.findall(r"(?s)```sh\n(.*?)```", text))
                self.assertNotRegex(commands, r"\b(rm|p?kill|crash_node)\b")
