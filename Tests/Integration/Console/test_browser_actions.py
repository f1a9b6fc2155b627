"""The web console's dialogs that empty a topic, change a broker's configs, and delete or configure a schema."""

from support.cluster import Cluster
from support.console.browser import BrowserTestCase
from support.console.console_data import SINGLE_NODE, produce
from support.schemas.schema_registry import Rest, record_schema, wait_until


class Actions(BrowserTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cluster = Cluster(1, **SINGLE_NODE)
        cls.registry = Rest(cluster.port_base + 70)
        cluster.nodes[1].write_config(schema_registry_listeners=f"http://127.0.0.1:{cls.registry.port}")
        cls.cluster = cls.start(cluster)

    def test_a_topic_is_emptied_only_after_its_name_is_typed(self):
        browser = self.browser
        self.cluster.create_topic("logs")
        produce(self.cluster, "logs", [{"value": "x"}] * 3)
        self.open(self.cluster, "topics", "logs")
        browser.row("partitions", {"Start offset": "0", "End offset": "3"})
        browser.click("Empty")
        browser.shows("cannot be undeleted", "dialog")
        self.assertIsNone(browser.find("Empty topic", "button"))
        browser.submit("Empty topic", {"Type logs to confirm": "logs"})
        browser.row("partitions", {"Start offset": "3", "End offset": "3"})

    def test_a_broker_config_is_changed_for_all_brokers_and_then_restored(self):
        browser, name = self.browser, "log.retention.bytes"
        self.open(self.cluster, "brokers", 1, q=name)
        browser.click(f"Edit {name}")
        browser.shows("can make the brokers delete records", "dialog")
        browser.submit("Save", {name: "999", "Applies to": "All brokers", "Type all to confirm": "all"})
        browser.row("settings", {"Value": "999", "Source": "Dynamic default broker"})
        browser.click(f"Remove the override of {name}")
        browser.submit("Remove", {"Type all to confirm": "all"})
        browser.row("settings", {"Value": "-1", "Source": "Default"})

    def test_a_subject_gets_a_compatibility_level_and_is_deleted_version_by_version(self):
        browser, confirmation = self.browser, {"Type orders-value to confirm": "orders-value"}
        wait_until(self.registry.is_up, "the registry")
        for fields in ("a", "b"), ("a",):
            self.registry.register("orders-value", record_schema("Order", *fields))
        self.open(self.cluster, "schemas", "orders-value")
        browser.click("Set compatibility")
        browser.submit("Save", {"Compatibility level": "Full transitive"})
        browser.shows("Compatibility: Full transitive")
        browser.click("Delete this version")
        browser.submit("Delete version 2", confirmation)
        browser.until("version 1 to be the latest", lambda: browser.count(".versions a") == 1)
        browser.click("Delete")
        browser.submit("Delete subject", confirmation)
        browser.shows("No subjects")
