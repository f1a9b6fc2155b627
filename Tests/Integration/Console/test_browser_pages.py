"""The web console in a browser: topics, records, groups and the administration pages, on a single node."""

import csv
import glob
import json
import os
import shutil
import tempfile
import time

from confluent_kafka import Producer

from support.cluster import Cluster, run
from support.console.browser import LIMIT, BrowserTestCase
from support.console.console_data import SINGLE_NODE, Member, client_settings, commit, committed, produce
from support.storage.tiering import TIMEOUT, TieredCluster, objects_in


class SingleNodeCase(BrowserTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.start(Cluster(1, **SINGLE_NODE))

    def tool(self, name, *arguments):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments).stdout


class Smoke(SingleNodeCase):
    def test_a_record_that_is_produced_to_a_new_topic_in_the_console_can_be_read_back(self):
        browser = self.browser
        self.open(self.cluster)
        browser.shows("Healthy", ".page-title")
        browser.shows("Broker 1", ".map")
        browser.click("Topics")
        browser.click("Create topic")
        browser.submit("Create", {"Name": "greetings"})
        browser.click("Records")
        browser.click("Produce")
        browser.submit("Produce", {"Key": "k", "Value": "<b>hello</b>"})
        browser.row("records", {"Offset": "0", "Key": "k", "Value": "<b>hello</b>"})


class TieredTopics(BrowserTestCase):
    def test_the_page_of_a_tiered_topic_shows_its_remote_size_and_a_failed_read(self):
        bucket = self.enterClassContext(tempfile.TemporaryDirectory(prefix="martlet-bucket-"))
        cluster = self.start(TieredCluster(1, f"file://{bucket}"))
        cluster.create_tiered_topic("orders")
        self.open(cluster, "topics", "orders")
        self.browser.row("partitions", {"Remote size": "3 MiB", "Upload lag": "0 B"})
        os.remove(objects_in(bucket, "orders", "log")[0])
        cluster.fetch("orders", 0)
        self.browser.shows("The latest read of a remote segment failed.")


class LostTieredStorageConfigs(BrowserTestCase):
    def test_the_page_of_a_topic_that_has_lost_its_tiered_storage_configs_shows_a_warning(self):
        bucket = self.enterClassContext(tempfile.TemporaryDirectory(prefix="martlet-bucket-"))
        cluster = self.start(TieredCluster(1, f"file://{bucket}"))
        node = cluster.nodes[1]
        metadata = os.path.join(node.properties["log.dirs"], "__cluster_metadata-0")
        old_metadata = os.path.join(cluster.directory, "old-metadata")
        cluster.create_topic("orders", segment_bytes=1 << 20)
        cluster.fill("orders", range(100))
        # The old metadata must contain __remote_log_metadata, which the first tiered topic creates.
        cluster.create_tiered_topic("other", 30)
        node.terminate(TIMEOUT)
        shutil.copytree(metadata, old_metadata)
        node.start()
        node.wait_ready(TIMEOUT)
        cluster.alter_topic("orders", "remote.storage.enable=true,local.retention.bytes=1")
        cluster.wait_until_tiered("orders")
        node.terminate(TIMEOUT)
        shutil.rmtree(metadata)
        shutil.copytree(old_metadata, metadata)
        node.start()
        node.wait_ready(TIMEOUT)
        self.open(cluster, "topics", "orders")
        self.browser.shows("Tiered storage is not enabled for this topic, so no segments are uploaded.")


class Topics(SingleNodeCase):
    def test_a_user_can_create_change_and_delete_a_topic_on_the_topic_pages(self):
        browser = self.browser
        self.open(self.cluster, "topics")
        browser.click("Create topic")
        browser.submit("Create", {"Name": "t", "Partitions": "2", "Configuration": "cleanup.policy=compact"})
        browser.click("Add partitions")
        browser.submit("Add partitions", {"New partition count": "3"})
        browser.row("partitions", {"Partition": "Partition 2", "Leader": "Broker 1"})

        browser.click("Configuration")
        browser.click("Edit retention.ms")
        browser.submit("Save", {"retention.ms": "3600000"})
        browser.shows("3600000 (1 h)", "table")
        browser.click("Restore the default of cleanup.policy")
        browser.submit("Restore")
        browser.until("the default", lambda: not browser.find("Restore the default of cleanup.policy"))
        description = self.tool("topics", "--describe", "--topic", "t")
        self.assertIn("retention.ms=3600000", description)
        self.assertNotIn("compact", description)

        browser.click("Delete")
        browser.fill({"Type t to confirm": "other"})
        self.assertIsNone(browser.find("Delete topic"))
        browser.submit("Delete topic", {"Type t to confirm": "t"})
        browser.shows("Topics", "h1")
        self.assertNotIn("t", self.tool("topics", "--list").split())

    def test_a_form_keeps_its_input_and_shows_the_error_message_when_the_server_rejects_it(self):
        browser = self.browser
        self.open(self.cluster, "topics")
        browser.click("Create topic")
        browser.fill({"Name": "wide", "Replication factor": "5"})
        browser.click("Create")
        self.assertRegex(browser.element("dialog [role=alert]").text, r"(?i)replication factor")
        self.assertEqual(browser.find("Name", "input").get_property("value"), "wide")

    def test_a_link_to_the_topic_list_restores_its_filter_and_sort_order(self):
        browser = self.browser
        for name, partitions in ("list-a", 1), ("list-b", 3), ("unrelated", 2):
            self.cluster.create_topic(name, partitions)
        produce(self.cluster, "list-a", [{"value": "x"}] * 7)
        commit(self.cluster, ["reader"], "list-a", [2])
        self.open(self.cluster, "topics")
        browser.row("topics", {"Name": "list-a", "Records": "7", "Read by": "reader"})
        browser.fill({"Filter topics": "list-"})
        browser.click("Partitions")
        browser.load(browser.origin, browser.script("return location.hash"))
        browser.shows_column("topics", "Name", ["list-b", "list-a"])
        browser.go("topics", "list-a", tab="groups")
        browser.row("groups", {"Group": "reader", "Lag": "5"})
        browser.click("Timeline")
        browser.shows("list-a", ".events")
        browser.click("Diagnosis")
        browser.shows("list-a", "section[aria-label=Diagnosis]")

    def test_a_link_to_a_resource_that_does_not_exist_shows_a_not_found_message(self):
        self.open(self.cluster)
        for path in ("topics", "missing"), ("groups", "missing"), ("brokers", 9), ("nowhere",):
            self.browser.go(*path)
            self.browser.shows("Not found", "main")


class Records(SingleNodeCase):
    START = 1_700_000_000_000

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.create_topic("numbers")
        produce(
            cls.cluster,
            "numbers",
            [
                {
                    "key": f"key-{n}",
                    "value": json.dumps({"square": n * n}),
                    "headers": {"mod": str(n % 100)},
                    "timestamp": cls.START + 1000 * n,
                }
                for n in range(120)
            ],
        )

    def shows_offsets(self, offsets):
        self.browser.shows_column("records", "Offset", [str(offset) for offset in offsets])

    def test_the_record_browser_starts_at_the_position_that_the_user_selects(self):
        browser = self.browser
        self.open(self.cluster, "topics", "numbers", tab="records")
        self.shows_offsets(range(119, 69, -1))
        browser.fill({"Start at": "Earliest"})
        self.shows_offsets(range(50))
        browser.click("Load more")
        self.shows_offsets(range(100))
        browser.fill({"Start at": "Offset", "Offset": "117\n"})
        self.shows_offsets([117, 118, 119])
        browser.go("topics", "numbers", tab="records", **{"from": "time", "time": self.START + 115_000})
        self.shows_offsets(range(115, 120))
        # Submitting the form converts the time to local time and back.
        browser.fill({"Value": "square\n"})
        browser.shows("searched 5", ".record-status")

    def test_the_record_browser_can_search_for_records_by_key_by_header_or_by_value(self):
        self.open(self.cluster, "topics", "numbers", tab="records")
        for field, text, offsets in ("Key", "key-42", [42]), ("Header", "mod=17", [117, 17]), ("Value", "9801", [99]):
            self.browser.fill({"Key": "", "Header": "", "Value": ""})
            self.browser.fill({field: f"{text}\n"})
            self.shows_offsets(offsets)
        self.browser.fill({"Value": "", "Header": "mod=17\n"})
        self.browser.click("Search the whole topic")
        self.shows_offsets([17, 117])
        self.browser.fill({"Value": "absent\n"})
        self.browser.shows("No record matches")

    def test_a_cancelled_record_search_sends_no_more_requests_until_the_user_continues_it(self):
        browser = self.browser
        self.open(self.cluster, "topics", "numbers", tab="records", **{"from": "earliest"})
        self.shows_offsets(range(50))
        # The paused node keeps the search in flight.
        self.cluster.nodes[1].pause()
        try:
            browser.fill({"Key": "key-42\n"})
            browser.click("Cancel search")
        finally:
            self.cluster.nodes[1].resume()
        browser.requests()
        browser.until("the next refresh", lambda: self.requests_without_records())
        browser.shows("No match so far")
        browser.click("Continue searching")
        self.shows_offsets([42])

    def requests_without_records(self):
        urls = self.browser.requests()
        self.assertEqual([url for url in urls if "/api/records" in url], [])
        return urls

    def test_the_record_browser_shows_each_produced_record_in_a_format_that_suits_its_data(self):
        browser = self.browser
        self.cluster.create_topic("formats")
        self.open(self.cluster, "topics", "formats", tab="records")
        browser.shows("No records")
        for values in (
            {"Value": '{"id":12345678901234567890}', "Headers": "trace=abc"},
            {"Value": "ff00fe", "Value format": "Hex"},
            {"Key": "gone", "Value format": "Null (tombstone)"},
        ):
            browser.click("Produce")
            browser.submit("Produce", values)
        browser.shows_column("records", "Value", ["null", "Binary ff 00 fe", '{ "id": 12345678901234567890 }'])
        browser.element(".record:last-child").click()
        browser.load(browser.origin, browser.element(".record-link").get_dom_attribute("href"))
        browser.shows('{\n  "id": 12345678901234567890\n}', "pre")
        browser.shows("trace\nabc", ".record-details")
        browser.click("Text")
        browser.shows('{"id":12345678901234567890}', "pre")
        browser.click("Hex")
        browser.shows("00000000  7b 22 69 64", "pre")

    def test_following_a_topic_shows_new_records_even_after_the_user_has_paused_and_resumed(self):
        browser = self.browser
        self.cluster.create_topic("live")
        self.open(self.cluster, "topics", "live", tab="records", follow="true")
        browser.shows("Waiting for records")
        produce(self.cluster, "live", [{"value": "one"}])
        browser.shows_column("records", "Value", ["one"])
        browser.click("Pause")
        produce(self.cluster, "live", [{"value": "two"}])
        browser.click("Follow")
        browser.shows_column("records", "Value", ["two", "one"])

    def test_a_record_export_downloads_the_records_that_match_the_search(self):
        browser = self.browser
        self.open(self.cluster, "topics", "numbers", tab="records", header="mod=17", **{"from": "earliest"})
        for label, extension, parse in (
            ("JSON Lines", "jsonl", lambda file: map(json.loads, file)),
            ("CSV", "csv", csv.DictReader),
        ):
            browser.click("Export")
            browser.submit("Export", {"Format": label})
            pattern = os.path.join(browser.downloads.name, f"*.{extension}")
            with open(browser.until("the download", lambda: glob.glob(pattern))[0]) as file:
                self.assertEqual([int(record["offset"]) for record in parse(file)], [17, 117])


class HostileContent(SingleNodeCase):
    MARKUP = '<img src=x onerror="alert(1)"><script>alert(2)</script><a href="javascript:alert(3)">x</a>'

    def assert_shown_as_text(self, occurrences=1):
        self.browser.until("the markup", lambda: self.browser.text().count(self.MARKUP) >= occurrences)
        self.assertEqual(self.browser.count("main :is(img, script, [onerror], a:not([href^='#/']))"), 0)

    def test_html_markup_in_records_is_shown_as_plain_text(self):
        self.cluster.create_topic("markup", message_timestamp_after_max_ms=2**63 - 1)
        produce(
            self.cluster,
            "markup",
            [
                {"key": self.MARKUP, "value": self.MARKUP, "headers": {self.MARKUP: self.MARKUP}},
                {"value": json.dumps({self.MARKUP: self.MARKUP}), "timestamp": 2**62},
                {"key": b"\xff\xfe", "value": "[" * 500_000, "headers": {"null": None}},
            ],
        )
        self.open(self.cluster, "topics", "markup", tab="records", value=self.MARKUP[:9], **{"from": "earliest"})
        self.browser.element(".record").click()
        self.assert_shown_as_text(occurrences=6)
        self.browser.row("records", {"Time": str(2**62)})
        self.browser.fill({"Value": "[[\n"})
        self.browser.shows_column("records", "Offset", ["2"])
        self.browser.element(".record").click()
        self.browser.shows("Only the first 64 KiB are shown")

    def test_a_group_name_that_contains_html_or_url_syntax_is_shown_as_text_with_a_working_link(self):
        self.cluster.create_topic("names")
        names = [self.MARKUP, "..", "a/b?tab=c#d%zz&e+f", "__proto__"]
        commit(self.cluster, names, "names", [0])
        self.open(self.cluster)
        for name in names:
            self.browser.go("groups")
            self.browser.click(name)
            self.browser.row("offsets", {"Topic": "names"})
            self.assertEqual(self.browser.text("h1"), name)
        member = Member(self.cluster, "clients", ["names"], client_id=self.MARKUP)
        self.addCleanup(member.close)
        self.browser.go("groups", "clients", tab="members")
        self.assert_shown_as_text()
        self.browser.go("groups", self.MARKUP + "missing")
        self.browser.shows("Not found")
        self.assert_shown_as_text()


class Groups(SingleNodeCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.create_topic("work", 2)
        three_hours_ago = int(time.time() - 3 * 3600) * 1000
        produce(
            cls.cluster, "work", [{"value": "x", "partition": n % 2, "timestamp": three_hours_ago} for n in range(20)]
        )

    def test_the_group_page_shows_consumer_lag_in_records_and_in_seconds(self):
        browser = self.browser
        commit(self.cluster, ["slow"], "work", [4, 10])
        self.open(self.cluster, "groups")
        self.assertRegex(browser.row("groups", {"Group": "slow", "State": "Empty", "Lag": "6"})["Time behind"], "^3 h")
        browser.click("slow")
        browser.row("offsets", {"Partition": "0", "Committed": "4", "End offset": "10", "Lag": "6"})
        browser.element("canvas[aria-label^='Lag in records'][aria-label*='latest value is 6']")
        browser.element("canvas[aria-label^='Lag in time'][aria-label*='latest value is 3 h']")
        browser.click("Diagnosis")
        browser.shows("slow", "section[aria-label=Diagnosis]")

    def test_an_offset_reset_takes_effect_only_after_the_user_confirms_the_preview(self):
        browser = self.browser
        commit(self.cluster, ["rewound"], "work", [5, 9])
        self.open(self.cluster, "groups", "rewound")
        browser.click("Reset offsets")
        browser.fill({"Move to": "The current offset, shifted", "Records": "-2", "Topic": "work", "Partitions": "1"})
        browser.click("Preview")
        browser.row("new offsets", {"Partition": "1", "Current": "9", "New": "7", "Lag afterwards": "3"})
        self.assertEqual(committed(self.cluster, "rewound"), [5, 9])
        browser.submit("Reset offsets")
        self.assertEqual(committed(self.cluster, "rewound"), [5, 7])
        browser.click("Delete")
        browser.submit("Delete group", {"Type rewound to confirm": "rewound"})
        self.assertNotIn("rewound", self.tool("consumer-groups", "--list"))

    def test_the_group_page_does_not_allow_an_offset_reset_while_the_group_has_members(self):
        browser = self.browser
        member = Member(self.cluster, "active", ["work"], client_id="worker-1")
        self.addCleanup(member.close)
        self.open(self.cluster, "groups", "active", tab="members")
        browser.row("members", {"Client": "worker-1", "Assignment": "work 0, 1"})
        browser.click("Rebalances")
        self.assertIn("join", browser.row("rebalances", {"Members": "1"})["Cause"])
        browser.click("Reset offsets")
        browser.click("Preview")
        browser.shows("The group has active members", "dialog")
        self.assertIsNone(browser.find("Reset offsets", "dialog button"))
        browser.go("timeline", kind="rebalance")
        browser.shows("active", ".events")


class Administration(SingleNodeCase):
    def test_a_user_can_abort_an_open_transaction_on_the_transactions_page(self):
        browser = self.browser
        self.cluster.create_topic("ledger")
        producer = Producer(client_settings(self.cluster, transactional_id="stuck", transaction_timeout_ms=600_000))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        producer.produce("ledger", "uncommitted")
        self.assertEqual(producer.flush(LIMIT), 0)
        self.open(self.cluster, "transactions")
        browser.row("transactions", {"Transactional ID": "stuck", "State": "Ongoing", "Partitions": "ledger 0"})
        browser.click("Abort")
        browser.submit("Abort transaction")
        browser.until("the abort", lambda: not browser.find("Abort"))
        browser.go("topics", "ledger", tab="records")
        browser.row("records", {"Value": "uncommitted"})
        browser.fill({"Transactions": "Committed only"})
        browser.shows("No records")

    def test_a_user_can_create_change_and_delete_a_scram_user_on_the_users_page(self):
        browser = self.browser
        self.open(self.cluster, "users")
        browser.click("Add user")
        browser.submit("Save", {"Name": "carol", "Password": "first"})
        browser.click("Change the SCRAM-SHA-512 password of carol")
        browser.submit("Save", {"Password": "second"})
        self.assertIn("SCRAM-SHA-512", self.tool("configs", "--describe", "--entity-type", "users"))
        browser.click("Delete the SCRAM-SHA-512 credential of carol")
        browser.submit("Delete credential", {"Type carol to confirm": "carol"})
        browser.shows("No users")

    def test_a_user_can_create_change_and_delete_a_client_quota_on_the_quotas_page(self):
        browser = self.browser
        self.open(self.cluster, "quotas")
        browser.click("Add quota")
        browser.submit("Save", {"Applies to": "Client ID", "Client ID": "batch", "Produce": "1048576"})
        browser.row("quotas", {"Applies to": "Client ID batch", "Produce": "1 MiB/s"})
        browser.click("Edit the quota of Client ID batch")
        browser.submit("Save", {"Produce": "", "Fetch": "2048"})
        browser.row("quotas", {"Produce": "–", "Fetch": "2 KiB/s"})
        self.assertIn("consumer_byte_rate=2048", self.tool("configs", "--describe", "--entity-type", "clients"))
        browser.click("Delete the quota of Client ID batch")
        browser.submit("Delete quota")
        browser.shows("No quotas")

    def test_the_broker_page_shows_the_log_directory_and_configuration_of_a_running_broker(self):
        self.open(self.cluster, "brokers")
        self.browser.row("quorum members", {"Node": "Node 1", "Role": "Active controller"})
        self.browser.click("Broker 1")
        self.browser.row("log directories", {"Path": self.cluster.nodes[1].properties["log.dirs"], "Status": "Online"})
        self.browser.fill({"Filter settings": "process.roles"})
        self.browser.shows_column("settings", "Value", ["broker,controller"])

    def test_the_console_page_of_a_feature_that_is_not_in_use_explains_how_to_enable_the_feature(self):
        self.open(self.cluster)
        for page, text in (
            ("acls", "authorizer.class.name"),
            ("connectors", "console.connect.urls"),
            ("schemas", "console.schema.registry.url"),
            ("streams", "group.protocol=streams"),
            ("reassignments", "No replicas are moving"),
        ):
            self.browser.go(page)
            self.browser.shows(text, ".empty")
