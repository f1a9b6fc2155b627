"""Tests what the tools, the broker's log and the console report while records are missing or corrupt."""

import os

from support.cluster import run
from support.console.browser import BrowserTestCase
from support.console.console_client import ConsoleClient
from support.json_output import document
from support.storage.corruption import flip
from support.storage.missing_segments import SIZE, MissingSegmentsCase, segments
from support.storage.set_aside import NO_CHECKPOINTS, batches, restart, wait, write


class RecordLossCase(MissingSegmentsCase):
    def lose_records(self, *topics):
        """Starts one node that lacks the offsets 10 to 19 of each topic, and that has the complete topic `intact`."""
        [node] = self.begin(1, **NO_CHECKPOINTS)
        self.create("intact", "1")
        for topic in topics:
            self.create(topic, "1")
            write(self.bootstrap, topic, range(25), SIZE)
        node.terminate()
        for topic in topics:
            os.remove(segments(node, topic)[1])
        restart(node)
        for topic in topics:
            wait("the report", lambda: f"recordsMissing partition={topic}-0" in node.tail(100_000))
        return node


class Tools(RecordLossCase):
    def wait_for_explanation(self, kind, name, state, exit_code):
        def attempt():
            done = self.admin("explain", kind, name, "--json", check=False)
            return done.returncode == exit_code and document(done)["state"] == state and document(done)

        return wait(f"the state {state} of {name}", attempt)

    def test_the_tools_report_missing_records_until_the_command_accepts_the_loss(self):
        node = self.lose_records("orders")
        for kind, name in ("topic", "orders"), ("partition", "orders-0"):
            self.assertIn("lacks records", self.wait_for_explanation(kind, name, "unavailable", 3)["summary"])
        self.wait_for_explanation("topic", "intact", "healthy", 0)
        report = ConsoleClient(self.cluster.http_port(1)).wait("status", lambda body: body["recordLosses"])
        self.assertEqual(report["recordLosses"], [{"topic": "orders", "partition": 0, "check": "missing-records"}])

        consume = ("console-consumer", "--topic", "orders", "--from-beginning", "--timeout-ms", "4000")
        done = self.admin(*consume, check=False)
        self.assertIn("orders-0 at offset 10 cannot be read: CORRUPT_MESSAGE", done.stderr)
        self.assertEqual(done.returncode, 1)
        done = self.admin("verify", "--topic", "orders", check=False)
        self.assertIn("Verification failed for 1 of 1 partitions.", done.stdout)

        self.assertIn("martlet storage accept-loss -c FILE --partition orders-0", node.tail(100_000))
        command = ("storage", "accept-loss", "-c", node.config, "--partition", "orders-0")
        self.assertIn("in use by a running node", run(*command, "--yes", check=False).stderr)
        node.terminate()
        self.assertIn("add --yes", run(*command, check=False).stderr)
        self.assertIn("only once", run(*command, "--partition", "orders-1", "--yes", check=False).stderr)
        restart(node)
        self.assertIn("Accepted the loss of offsets 10 to 19 of orders-0.", self.accept_loss(node))
        self.wait_for_explanation("topic", "orders", "healthy", 0)
        self.assertIn("Processed a total of 15 messages", self.admin(*consume, "--max-messages", "15").stderr)
        self.assertNotRegex(node.tail(100_000), "segmentCorrupt|segmentRepaired")

    def test_the_tools_report_a_corrupt_batch_until_it_is_deleted_with_its_records_or_its_topic(self):
        [node] = self.begin(1, log_scrub_interval_ms=200, log_flush_offset_checkpoint_interval_ms=200)
        self.create("intact", "1")
        for topic in "orders", "payments":
            self.create(topic, "1")
            write(self.bootstrap, topic, range(25), SIZE)
            path, position = batches(node, topic)[4]
            flip(path, position + SIZE // 2)
        wait("the report", lambda: "orders-0 offsets 4 to 4, payments-0 offsets 4 to 4" in self.status())
        self.assertIn(": unavailable", self.status())
        self.assertIn("[corrupt-records]", self.admin("doctor", check=False).stdout)
        self.assertIn("corrupt records", self.wait_for_explanation("topic", "orders", "unavailable", 3)["summary"])
        self.wait_for_explanation("topic", "intact", "healthy", 0)
        report = ConsoleClient(self.cluster.http_port(1)).wait("status", lambda body: body["recordLosses"])
        self.assertIn({"topic": "orders", "partition": 0, "check": "corrupt-records"}, report["recordLosses"])

        offsets = os.path.join(os.path.dirname(node.config), "offsets.json")
        with open(offsets, "w") as file:
            file.write('{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}')
        self.admin("delete-records", "--offset-json-file", offsets)
        self.wait_for_explanation("topic", "orders", "healthy", 0)
        self.assertIn("payments-0 offsets 4 to 4", self.status())
        self.admin("topics", "--delete", "--topic", "payments")
        self.wait_until_healthy()

    def test_explain_does_not_report_a_topic_as_healthy_if_the_broker_lists_only_other_affected_topics(self):
        self.lose_records(*"abcdef")
        self.assertNotIn("f-0 offsets", self.status())
        self.assertIn("may be affected", self.wait_for_explanation("topic", "f", "degraded", 2)["summary"])


class Console(BrowserTestCase, RecordLossCase):
    def test_the_topic_pages_show_which_topic_and_partition_lack_records(self):
        self.lose_records("orders")
        self.open(self.cluster, "topics")
        self.browser.row("topics", {"Name": "orders", "Status": "Records missing"})
        self.browser.row("topics", {"Name": "intact", "Status": "In sync"})
        self.browser.go("topics", "orders")
        self.browser.shows("Records missing", ".page-title")
        self.browser.row("partitions", {"Partition": "Partition 0", "Status": "Records missing"})
        self.browser.shows("Start any stopped replicas")
        # Only the doctor page lists the remedies that discard data.
        self.browser.go("doctor")
        self.browser.shows("storage accept-loss")
