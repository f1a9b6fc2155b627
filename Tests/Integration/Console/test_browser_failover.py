"""The web console while brokers fail, recover and exchange replicas."""

import time

from support.cluster import Cluster, run
from support.console.browser import BrowserTestCase
from support.console.console_data import produce

# Whether a canvas has a pixel in the colour of a custom property. Chromium warns about repeated reads from one canvas,
# so the script reads a copy.
HAS_COLOR = """
const [canvas, name] = arguments;
if (canvas.height === 0) return false;
const color = getComputedStyle(canvas).getPropertyValue(`--${name}`).match(/\\w\\w/g).map((hex) => parseInt(hex, 16));
const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext('2d');
copy.drawImage(canvas, 0, 0);
const { data } = copy.getImageData(0, 0, canvas.width, canvas.height);
return data.some((_, index) => index % 4 === 0 && [...color, 255].every((value, part) => data[index + part] === value));
"""


class Failover(BrowserTestCase):
    def setUp(self):
        self.cluster = Cluster(3, auto_leader_rebalance_enable="false")
        self.addCleanup(self.cluster.stop)
        self.cluster.start()

    def tool(self, name, *arguments):
        return run(name, *arguments, "--bootstrap-server", self.cluster.bootstrap).stdout

    def create_topic(self, name, assignment):
        self.tool("topics", "--create", "--topic", name, "--replica-assignment", assignment)

    def broker_shows(self, number, text):
        self.browser.shows(text, f"article[aria-label='Broker {number}']")

    def has_tile(self, number, color):
        canvas = self.browser.element(f"article[aria-label='Broker {number}'] canvas")
        return self.browser.script(HAS_COLOR, canvas, color)

    def test_the_partition_map_shows_the_failover_and_the_recovery_when_a_broker_is_killed(self):
        browser = self.browser
        self.create_topic("orders", "1:2:3,2:3:1,3:1:2")
        self.open(self.cluster)
        browser.shows("Healthy", ".page-title")
        self.broker_shows(2, "1 leader")
        browser.until("a leader's tile", lambda: self.has_tile(2, "accent-fill"))
        # The navigation's link has another URL than the start page.
        browser.go("cluster")
        browser.until("a leader's tile", lambda: self.has_tile(2, "accent-fill"))

        self.cluster.nodes[2].kill()
        browser.until("the leader's path", lambda: browser.count(".move") == 1)
        browser.until("the new leader's tile", lambda: self.has_tile(3, "elected"))
        self.broker_shows(2, "Down")
        self.assertFalse(self.has_tile(2, "accent-fill"))
        self.broker_shows(3, "2 leaders")
        browser.shows("Degraded", ".page-title")
        browser.shows("Broker 2 is fenced")
        browser.row("partitions", {"Partition": "1", "Status": "Under-replicated", "Leader": "Broker 3"})

        browser.go("timeline", kind="election")
        self.assertRegex(browser.element(".events p").text, r"[Bb]roker 2")
        browser.element("summary").click()
        browser.row("affected partitions", {"Topic": "orders", "Partition": "1", "Leader": "2 → 3"})
        browser.go("brokers")
        browser.row("quorum members", {"Node": "Node 2", "Role": "Follower Not fetching"})
        browser.go("doctor")
        browser.shows("2", ".finding h2")

        browser.go("cluster")
        self.cluster.nodes[2].start()
        self.broker_shows(2, "3 of 3 in sync")
        browser.shows("Healthy", ".page-title")
        browser.click("Elect preferred leaders")
        browser.submit("Elect leaders")
        self.broker_shows(2, "1 leader")

    def test_the_console_page_reports_a_lost_connection_until_its_node_has_restarted(self):
        browser = self.browser
        self.create_topic("orders", "1:2:3")
        self.open(self.cluster)
        browser.shows("Healthy", ".page-title")
        self.cluster.nodes[1].kill()
        browser.shows("Disconnected", "[role=alert]")
        browser.shows("Health unknown", ".page-title")
        self.cluster.nodes[1].start()
        browser.shows("Healthy", ".page-title")
        self.assertEqual(browser.count("[role=alert]"), 0)
        # The restart has invalidated the page's CSRF token.
        browser.click("Elect preferred leaders")
        browser.submit("Elect leaders")
        self.broker_shows(1, "1 leader")

    def test_the_console_page_warns_within_seconds_when_the_node_that_serves_it_freezes(self):
        self.open(self.cluster)
        self.browser.shows("Healthy", ".page-title")
        frozen_at = time.monotonic()
        self.cluster.nodes[1].pause()
        self.browser.element("[role=alert]")
        self.assertLess(time.monotonic() - frozen_at, 12)
        self.assertNotIn("Healthy", self.browser.text(".page-title"))
        self.cluster.nodes[1].resume()
        self.browser.shows("Healthy", ".page-title")

    def test_killed_brokers_are_not_shown_as_up_while_the_quorum_cannot_fence_them(self):
        self.create_topic("orders", "1:2:3,2:3:1,3:1:2")
        self.open(self.cluster)
        self.browser.shows("Healthy", ".page-title")
        for number in (2, 3):
            self.cluster.nodes[number].pause()
        for number in (2, 3):
            self.cluster.nodes[number].kill()
        self.browser.shows("The metadata is", "[role=alert]")
        for number in (2, 3):
            self.broker_shows(number, "Unreachable")
            self.broker_shows(number, "0 of 3 in sync")
        self.browser.shows("Offline\n2", ".figures")
        self.broker_shows(1, "Unconfirmed")

    def test_a_partition_without_a_leader_is_shown_as_offline(self):
        self.create_topic("single", "3")
        self.open(self.cluster)
        self.cluster.nodes[3].kill()
        self.browser.shows("Unavailable", ".page-title")
        self.browser.shows("1 partition has no leader")
        self.browser.until("the offline tile", lambda: self.has_tile(3, "bad-fill"))
        self.browser.row("partitions", {"Topic": "single", "Status": "Offline"})

    def test_a_partition_below_min_isr_is_listed_above_other_under_replicated_partitions(self):
        for name, assignment in ("available", "1:2:3"), ("blocked", "1:3"):
            self.tool(
                "topics",
                "--create",
                "--topic",
                name,
                "--replica-assignment",
                assignment,
                "--config",
                "min.insync.replicas=2",
            )
        self.open(self.cluster)
        self.cluster.nodes[3].kill()
        self.browser.shows("Unavailable", ".page-title")
        self.browser.shows("1 partition rejects writes with acks=all")
        self.browser.row("partitions", {"Topic": "blocked", "Status": "Under min ISR: rejects acks=all"})
        self.browser.row("partitions", {"Topic": "available", "Status": "Under-replicated"})
        self.browser.shows("blocked", "tbody tr:first-child")

    def test_a_user_can_cancel_a_reassignment_that_was_started_in_the_console(self):
        browser = self.browser
        self.create_topic("moving", "1:2")
        produce(self.cluster, "moving", [{"value": "x"}])
        # The reassignment cannot complete while its target is down.
        self.cluster.nodes[3].kill()
        self.open(self.cluster, "topics", "moving")
        browser.click("Reassign partition 0")
        browser.submit("Start reassignment", {"Brokers": "1, 3"})
        browser.go("reassignments")
        browser.row(
            "reassignments", {"Topic": "moving", "From brokers": "1, 2", "To brokers": "1, 3", "Reason": "Manual"}
        )
        browser.click("Cancel")
        browser.submit("Cancel the reassignment")
        browser.shows("No replicas are moving")
        self.assertRegex(self.tool("topics", "--describe", "--topic", "moving"), r"Replicas: 1,2\s")

    def test_the_console_shows_the_progress_of_an_operation_that_the_balancer_is_running(self):
        browser = self.browser
        self.create_topic("large", "3")
        produce(self.cluster, "large", [{"value": bytes(500_000)}] * 40)
        self.open(self.cluster, "reassignments")
        browser.shows("Balancer\nIdle\nSelf-balancing\nOff", ".figures")
        self.tool("cluster", "drain", "--id", "3", "--throttle", "1024", "--no-wait")
        browser.row("operations", {"Operation": "Drain", "Applies to": "Broker 3", "Status": "Replicas left: 1"})
        browser.row("reassignments", {"Topic": "large", "From brokers": "3", "Reason": "Drain"})
        browser.shows("1 KiB/s", ".figures")
        browser.go("cluster")
        self.broker_shows(3, "Draining")
        self.tool("cluster", "drain", "--id", "3", "--throttle", "-1", "--no-wait")
        self.broker_shows(3, "Drained")
        self.tool("cluster", "decommission", "--id", "3", "--no-wait")
        self.broker_shows(3, "Decommissioning")

        browser.go("reassignments")
        browser.until("the moves to end", lambda: browser.count("table") == 1)
        command = browser.row("operations", {"Operation": "Decommission"})["To cancel"]
        self.tool(*command.split()[1:])
        self.tool(
            "configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", "balancer.enable=true"
        )
        browser.shows("Self-balancing\nOn", ".figures")
        self.assertEqual(browser.rows("operations"), [])
