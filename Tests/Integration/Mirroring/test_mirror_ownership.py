"""The commands that change the direction of a mirror, and the topics that both clusters create."""

import re
import shlex

from confluent_kafka import KafkaError, Producer

from support.cluster import run
from support.console.console_data import client_settings, commit, committed
from support.storage.backups import LIMIT, read
from support.storage.mirrors import Mirror, MirrorTestCase, new_cluster, raw_batches, write


class Ownership(MirrorTestCase):
    @classmethod
    def setUpClass(cls):
        cls.source, cls.destination = (cls.enterClassContext(new_cluster(number)).start(LIMIT) for number in (0, 1))

    def mirror(self, topics):
        mirror = self.start_mirror(self.source, self.destination, topics)
        self.addCleanup(mirror.tool, "--stop", "--topics", ".*", "--exact", check=False)
        return mirror

    def values(self, cluster, topic):
        return b"".join(record[2] for record in read(cluster, topic))

    def test_a_drill_resumes_without_changing_the_source(self):
        self.source.create_topic("drill", 1)
        write(self.source, "drill", "ab")
        # The failover aborts this transaction in the destination, and the source commits it later.
        producer = Producer(client_settings(self.source, transactional_id="drilling"))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        producer.produce("drill", "c")
        producer.flush(LIMIT)
        mirror = self.mirror("drill")
        self.wait_for_cut(mirror, "drill", [3])
        mirror.tool("--stop", "--topics", "drill")
        producer.commit_transaction(LIMIT)
        commit(self.source, ["billing"], "drill", [3])

        # A failback would set aside the writes of the live source.
        reverse = Mirror(self.destination, self.source).create()
        self.assertRegex(reverse.error_of("--start", "--topics", "drill"), "(?s)Only this cluster.*billing")
        mirror.tool("--start", "--topics", "drill")
        self.wait_for_cut(mirror, "drill", [4])
        self.assertEqual(self.values(self.destination, "drill"), b"abc")

        mirror.tool("--stop", "--topics", "drill")
        write(self.destination, "drill", "xyz")
        commit(self.destination, ["billing"], "drill", [7])
        self.assertIsNone(write(self.source, "drill", "d"))
        self.assertIn("Both clusters have taken writes", mirror.error_of("--start", "--topics", "drill"))
        preview = mirror.tool("--start", "--topics", "drill", "--yes", "--dry-run").stdout
        self.assertIn("this cluster has written 3 offset(s), and the source has written 1.", preview)
        self.assertEqual(self.values(self.destination, "drill"), b"abcxyz")
        mirror.tool("--start", "--topics", "drill", "--yes")
        self.wait_for_cut(mirror, "drill", [5])
        self.assertEqual(*(raw_batches(cluster.nodes[1], "drill") for cluster in (self.source, self.destination)))
        self.until("the group offset", lambda: committed(self.destination, "billing") == [3])

    def test_the_dry_run_of_a_switch_prints_the_command_that_makes_the_source_writable(self):
        self.source.create_topic("staying", 1, max_message_bytes=400000)
        mirror = self.mirror("staying")
        preview = mirror.tool("--switch", "--topics", "staying", "--dry-run").stdout
        self.assertEqual(mirror.topic("staying")["state"], "MIRRORING")
        describe = "configs", "--describe", "--topic", "staying"
        before = self.admin(self.source, *describe)
        mirror.tool("--switch", "--topics", "staying")
        self.assertIsNotNone(write(self.source, "staying", "a"))
        (command,) = (line for line in preview.splitlines() if "martlet configs" in line)
        run(*shlex.split(command)[1:])
        self.until("the former configs", lambda: self.admin(self.source, *describe) == before)
        self.until("the warning", lambda: "Both clusters accept writes" in str(mirror.describe()["warnings"]))

    def test_export_and_apply_leave_the_fence_of_a_switched_source_alone(self):
        self.source.create_topic("declared", 1, max_message_bytes=400000, segment_ms=3600000)
        export = "export", "--bootstrap-server", self.source.bootstrap, "--only", "topics"
        before = self.until("the topic", lambda: "name: declared" in (text := run(*export).stdout) and text)
        self.mirror("declared").tool("--switch", "--topics", "declared")
        after = run(*export)
        (resource,) = (text for text in after.stdout.split("---") if "name: declared" in text)
        self.assertEqual(resource.split("config:")[1].split(), ["segment.ms:", "3600000"])
        self.assertIn("omits compression.type and max.message.bytes of topic declared", after.stderr)

        apply = "apply", "--bootstrap-server", self.source.bootstrap, "-f", "-", "--prune", "settings", "--yes"
        self.assertIn("Nothing to change.", run(*apply, input=after.stdout).stdout)
        done = run(*apply, input=before)
        self.assertIn("Nothing to change.", done.stdout)
        self.assertIn("max.message.bytes of topic declared is not applied", done.stderr)
        self.assertEqual(write(self.source, "declared", ["a"]).code(), KafkaError.MSG_SIZE_TOO_LARGE)

    def test_the_dry_runs_of_a_failover_and_of_a_switch_show_the_counts_and_the_groups(self):
        self.source.create_topic("previewed", 1)
        write(self.source, "previewed", "ab")
        commit(self.source, ["previewing"], "previewed", [1])
        mirror = self.mirror("previewed")
        self.wait_for_cut(mirror, "previewed", [2])
        self.until("the group offset", lambda: committed(self.destination, "previewing") == [1])
        for command in ("--stop", "--switch"):
            preview = mirror.tool(command, "--topics", "previewed", "--dry-run").stdout
            self.assertRegex(preview, r"(?s)BEYOND-CUT +NOT-COPIED\npreviewed +0 +2 .*groups continue .*: previewing")

    def test_the_source_reports_its_fence_only_until_the_switch_has_completed(self):
        def is_reported():
            report = run("doctor", "--bootstrap-server", self.source.bootstrap, check=False).stdout
            return re.search(r"has made .*completing.* read-only", report)

        self.source.create_topic("completing", 1)
        switch, producer = self.hold_switch(self.mirror("completing"), self.source, "completing")
        self.until("the finding", is_reported)
        producer.commit_transaction(LIMIT)
        self.assertIn("Point the clients at this cluster now.", switch.communicate(timeout=LIMIT)[0])
        self.until("the end of the finding", lambda: not is_reported())
        self.assertEqual(write(self.source, "completing", [""]).code(), KafkaError.MSG_SIZE_TOO_LARGE)

    def test_the_check_after_a_switch_finds_the_records_of_a_new_partition_of_the_source(self):
        self.source.create_topic("growing", 1)
        mirror = self.mirror("growing")
        self.wait_for_cut(mirror, "growing", [0])
        mirror.tool("--stop", "--topics", "growing")
        self.admin(self.source, "topics", "--alter", "--topic", "growing", "--partitions", "2")
        self.until("the write", lambda: write(self.source, "growing", "a", partition=1) is None)
        self.assertIn("from offset 0 on in growing-1", mirror.error_of("--switch", "--topics", "growing"))

    def test_a_failback_needs_consent_for_records_that_were_written_while_the_fence_was_removed(self):
        self.source.create_topic("unfenced", 1)
        write(self.source, "unfenced", "a")
        self.mirror("unfenced").tool("--switch", "--topics", "unfenced")
        alter = "configs", "--alter", "--topic", "unfenced", "--add-config"
        self.admin(self.source, *alter, "max.message.bytes=1000")
        self.until("a write", lambda: write(self.source, "unfenced", "x") is None)
        self.admin(self.source, *alter, "max.message.bytes=78")
        self.until("the fence", lambda: write(self.source, "unfenced", "x") is not None)
        back = Mirror(self.destination, self.source).create()
        self.assertRegex(back.error_of("--start", "--topics", "unfenced"), "records from offset 1 on.*--yes")
        back.tool("--stop", "--topics", "unfenced")
        self.assertEqual(self.values(self.source, "unfenced")[:2], b"ax")

    def test_a_topic_that_a_failback_leaves_behind_prevents_a_switch_and_fails_the_failover(self):
        self.source.create_topic("bank-debit", 1)
        mirror = self.mirror("bank-.*")
        self.wait_for_cut(mirror, "bank-debit", [0])
        mirror.tool("--stop", "--topics", "bank-.*")
        self.source.create_topic("bank-credit", 1)
        producer = self.open_transaction(self.source, "bank-credit", "half")
        producer.produce("bank-debit", "half")
        producer.commit_transaction(LIMIT)
        back = self.fail_back(self.destination, self.source, "bank-.*")
        self.wait_for_cut(back, "bank-debit", [0])
        self.assertIn("bank-credit is selected but not protected", back.error_of("--switch", "--topics", "bank-.*"))
        self.assertIn("bank-credit was selected but not protected", back.error_of("--stop", "--topics", "bank-.*"))

    def test_a_command_that_cannot_reach_the_source_changes_nothing(self):
        with new_cluster(2) as source:
            source.start(LIMIT)
            for topic in ("unreachable-copied", "unreachable-stopped"):
                source.create_topic(topic, 1)
            mirror = self.start_mirror(source, self.destination, "unreachable-.*")
            self.addCleanup(mirror.tool, "--stop", "--topics", ".*", check=False)
            self.wait_for_cut(mirror, "unreachable-stopped", [0])
            mirror.tool("--stop", "--topics", "unreachable-stopped")
        for command in ("--start", "--yes"), ("--switch",):
            self.assertIn("The source is unavailable", mirror.error_of(*command, "--topics", "unreachable-.*"))
        self.assertEqual([topic["state"] for topic in mirror.describe()["topics"]], ["MIRRORING", "STOPPED"])

    def test_the_description_lists_the_users_quotas_and_groups_that_a_failover_would_lack(self):
        def add_user(cluster):
            for config in "SCRAM-SHA-256=[password=secret]", "producer_byte_rate=1000000":
                self.admin(cluster, "configs", "--alter", "--user", "ann", "--add-config", config)

        def warnings():
            return " ".join(mirror.describe()["warnings"])

        self.source.create_topic("lacking", 1)
        add_user(self.source)
        commit(self.source, ["included", "left-out"], "lacking", [0])
        mirror = self.start_mirror(self.source, self.destination, "lacking", mirror_groups_exclude="left-.*")
        self.addCleanup(mirror.tool, "--stop", "--topics", ".*", check=False)
        for text in "lacks their credentials: ann.", "quotas of user=ann.", "not copied: left-out.":
            self.until(text, lambda text=text: text in warnings())
        add_user(self.destination)
        self.until("the end of the user's warnings", lambda: not re.search(r"\bann\b", warnings()))

    def test_an_empty_topic_is_adopted_and_a_topic_with_other_data_fails_the_failover(self):
        mirror = self.mirror("both-.*")
        for cluster in (self.destination, self.source):
            cluster.create_topic("both-empty", 1)
        write(self.source, "both-empty", "ab")
        self.wait_for_cut(mirror, "both-empty", [2])

        self.destination.create_topic("both-used", 1)
        write(self.destination, "both-used", "x")
        self.source.create_topic("both-used", 1)
        self.until("the problem", lambda: "both-used is selected but not" in str(mirror.describe()["problems"]))
        self.assertFalse(mirror.describe()["exactlyOnce"])
        self.assertIn("both-used was selected but not protected", mirror.error_of("--stop", "--topics", ".*"))
        self.assertEqual([self.values(self.destination, topic) for topic in ("both-empty", "both-used")], [b"ab", b"x"])
