"""The web console's pages for connectors, streams groups, share groups and schemas."""

import os
import struct
import subprocess

from support.clients.swift_client import SETTINGS as CLIENT_SETTINGS
from support.cluster import BINARY, Cluster, run
from support.connect.standalone_worker import StandaloneWorker
from support.console.browser import BrowserTestCase
from support.console.console_data import SINGLE_NODE, produce, register_schema
from support.streams.streams_application import SETTINGS, Instance


class Platform(BrowserTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cluster = Cluster(1, **{**CLIENT_SETTINGS, **SETTINGS, **SINGLE_NODE})
        cls.worker = StandaloneWorker(
            cluster, cluster.directory, cluster.port_base + 60, file_connector_directories=cluster.directory
        )
        cls.registry = f"http://127.0.0.1:{cluster.port_base + 70}"
        cluster.nodes[1].write_config(
            console_connect_urls=f"http://127.0.0.1:{cls.worker.port}", schema_registry_listeners=cls.registry
        )
        cls.cluster = cls.start(cluster)

    def test_the_connector_page_shows_each_state_change_of_a_connector_and_its_tasks(self):
        browser = self.browser
        self.open(self.cluster, "connectors")
        browser.element(".card [role=alert]")
        self.addCleanup(self.worker.kill)
        self.worker.start()
        self.cluster.create_topic("lines")
        self.worker.create(
            "to-file",
            {
                "connector.class": "FileStreamSink",
                "topics": "lines",
                "file": os.path.join(self.cluster.directory, "out"),
            },
        )
        browser.row("connectors", {"Name": "to-file", "State": "Running", "Tasks": "1 of 1 running"})
        browser.click("to-file")
        for action, state in ("Pause", "Paused"), ("Resume", "Running"):
            browser.click(action)
            browser.row("tasks", {"State": state})
        produce(self.cluster, "lines", [{"value": "not JSON"}])
        browser.shows("JSON", "pre[aria-label='Why task 0 failed']")
        browser.shows("1 task failed", ".page-title")
        browser.click("Restart")
        browser.shows("The request to restart to-file was accepted")
        browser.click("Stop")
        browser.submit("Stop connector")
        browser.shows("Stopped", ".page-title")
        browser.click("Delete")
        browser.submit("Delete connector", {"Type to-file to confirm": "to-file"})
        browser.shows("No connectors")

    def test_the_page_of_a_streams_group_shows_its_topology_and_tasks(self):
        browser = self.browser
        for topic in "words-in", "words-out":
            self.cluster.create_topic(topic, 2)
        instance = Instance(
            "count",
            {
                "application.id": "words",
                "bootstrap.servers": self.cluster.bootstrap,
                "state.dir": os.path.join(self.cluster.directory, "state"),
            },
        )
        self.addCleanup(instance.kill)
        self.open(self.cluster, "streams")
        browser.click("words")
        browser.row("tasks", {"Active": "0_0 0_1 1_0 1_1"})
        browser.element("path[aria-label='words-in to Subtopology 0']")
        browser.element("path[aria-label$='repartition to Subtopology 1']")
        browser.element("path[aria-label='Subtopology 1 to counts-changelog']")
        browser.click("Rebalances")
        browser.row("rebalances", {"Members": "1"})
        browser.go("timeline", kind="rebalance")
        browser.shows("words rebalanced to 1 member", ".events")

    def test_the_console_shows_a_share_group_from_the_time_its_first_member_joins_until_it_is_deleted(self):
        browser, common = self.browser, ["--bootstrap-server", self.cluster.bootstrap]
        self.cluster.create_topic("jobs")
        produce(self.cluster, "jobs", [{"value": "x"}] * 3)
        run("configs", *common, "--alter", "--group", "workers", "--add-config", "share.auto.offset.reset=earliest")
        command = [BINARY, "console-share-consumer", *common, "--topic", "jobs", "--group", "workers"]
        consumers = [subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for _ in range(2)]
        for consumer in consumers:
            self.addCleanup(consumer.wait)
            self.addCleanup(consumer.kill)
        self.open(self.cluster, "groups")
        browser.row("groups", {"Group": "workers", "Type": "Share", "Members": "2", "Topics": "jobs"})
        browser.click("workers")
        self.assertNotIn("Member", browser.row("offsets", {"Start offset": "3", "Lag": "0"}))
        browser.go("groups", "workers", tab="members")
        browser.shows_column("members", "Assignment", ["jobs 0", "jobs 0"])
        browser.click("Rebalances")
        browser.row("rebalances", {"Members": "2"})
        browser.go("timeline", kind="rebalance")
        browser.shows("workers rebalanced to 2 members", ".events")
        browser.go("groups", "workers", tab="members")

        for consumer in consumers:
            consumer.terminate()
        browser.shows("Empty", ".page-title")
        browser.click("Lag")
        browser.click("Reset offsets")
        browser.click("Preview")
        browser.row("new offsets", {"Current": "3", "New": "0"})
        browser.submit("Reset offsets")
        browser.row("offsets", {"Start offset": "0", "Lag": "3"})
        browser.click("Delete")
        browser.submit("Delete group", {"Type workers to confirm": "workers"})
        self.assertNotIn("workers", run("share-groups", *common, "--list").stdout)

    def test_the_console_uses_registered_schema_versions_to_show_and_produce_records(self):
        browser = self.browser
        fields = [{"name": "item", "type": "string"}, {"name": "note", "type": "string", "default": "<img src=x>"}]
        first, _ = (
            register_schema(self.registry, "orders-value", {"type": "record", "name": "Order", "fields": part})
            for part in (fields[:1], fields)
        )
        self.cluster.create_topic("orders")
        produce(self.cluster, "orders", [{"value": struct.pack(">bi", 0, first) + b"\x06tea"}])
        self.open(self.cluster, "schemas")
        browser.click("orders-value")
        browser.shows('"default": "<img src=x>"', ".line.added")
        browser.click("Version 1")
        browser.shows('"item"', "pre[aria-label=Schema]")
        self.assertNotIn("note", browser.text("pre"))

        browser.go("topics", "orders", tab="records")
        browser.row("records", {"Value": '{ "item": "tea" }'})
        browser.element(".record").click()
        browser.shows(f"ID {first}", ".record-details")
        browser.click("Produce")
        browser.submit(
            "Produce", {"Value": '{"item": "jam", "note": "red"}', "Value format": "JSON, encoded with the schema"}
        )
        browser.row("records", {"Value": '{ "item": "jam", "note": "red" }'})
