"""The web console with 10,000 partitions and 1,000 groups.

The test asserts that the size of each page is bounded. It prints the load times, which depend on the machine.
"""

import statistics
import sys

from confluent_kafka.admin import AdminClient, NewTopic

from support.cluster import Cluster, many_descriptors
from support.console.browser import BrowserTestCase
from support.console.console_data import SINGLE_NODE, client_settings, commit

ELEMENTS_MAX = 2500

# Returns the milliseconds from the start of the navigation to the first frame in which the selector matches.
TIME_UNTIL = """
const [selector, done] = arguments;
const check = () => (document.querySelector(selector) ? done(performance.now()) : requestAnimationFrame(check));
check();
"""


class Scale(BrowserTestCase):
    def test_console_pages_render_a_bounded_number_of_elements_for_10000_partitions_and_1000_groups(self):
        browser = self.browser
        self.enterContext(many_descriptors())
        cluster = self.start(Cluster(1, **SINGLE_NODE))
        admin = AdminClient(client_settings(cluster))
        topics = [NewTopic(f"topic-{number:03}", 18, 1) for number in range(500)] + [NewTopic("wide", 1000, 1)]
        for first in range(0, len(topics), 50):
            for future in admin.create_topics(topics[first : first + 50], request_timeout=300).values():
                future.result()
        commit(cluster, [f"group-{number:03}" for number in range(1000)], "topic-000", [0] * 18)
        self.open(cluster, "groups", q="group-999")
        browser.row("groups", {"Group": "group-999", "Lag": "0"})

        for path, selector in (
            ("cluster", ".tiles:not([height='0'])[height]"),
            ("topics", "tbody tr"),
            ("topics/wide", "tbody tr"),
            ("groups", "tbody tr"),
            ("groups/group-500", "tbody tr"),
        ):
            times = []
            for _ in range(5):
                self.open(cluster, *path.split("/"))
                times.append(browser.driver.execute_async_script(TIME_UNTIL, selector))
            print(f"\n{path}: usable after {statistics.median(times):.0f} ms (median of 5)", end="", file=sys.stderr)
            self.assertLess(browser.count("*"), ELEMENTS_MAX, path)

        browser.go("cluster")
        browser.shows("10,001", ".figures")
        browser.go("topics", page=10)
        browser.click("Next page")
        browser.shows_column("topics", "Name", ["wide"])
