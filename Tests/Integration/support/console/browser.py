"""Drives the web console in headless Chromium, finding controls by their labels as a user does."""

import json
import shutil
import tempfile
import time
import unittest
import urllib.parse

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.support.select import Select

LIMIT = 90
# The command in /usr/bin is a script that runs this program as its child. The driver would end only the script.
CHROMIUM = "/usr/lib/chromium/chromium-headless-shell"

# Finds an enabled control by its accessible name. While a dialog is open, only its controls can be used.
FIND_CONTROL = """
const [selector, name] = arguments;
const nameOf = (element) => element.getAttribute('aria-label')
  ?? (element.closest('label')?.querySelector('.field-label') ?? element.closest('label') ?? element).textContent;
const dialog = document.querySelector('dialog[open]');
const scopes = dialog ? [dialog] : [document.querySelector('main'), document];
return scopes.flatMap((scope) => [...scope?.querySelectorAll(selector) ?? []])
  .find((element) => !element.disabled && nameOf(element).trim() === name);
"""

READ_TABLE = """
const table = [...document.querySelectorAll('table')].find((table) => table.ariaLabel === arguments[0]);
const texts = (row) => [...row.cells].map((cell) => cell.innerText.replace(/\\s+/g, ' ').trim());
return table ? [...table.rows].map(texts) : [[]];
"""


def fragment(*path, **query):
    """Returns the location of a page, such as `#/topics/orders?tab=records`."""
    location = "#/" + "/".join(urllib.parse.quote(str(segment), safe="") for segment in path)
    return f"{location}?{urllib.parse.urlencode(query)}" if query else location


class Browser:
    """One Chromium process. Every action waits for its control to appear."""

    def __init__(self, width=1440, height=900, scale=1):
        self.downloads = tempfile.TemporaryDirectory(prefix="martlet-downloads-")
        shell, driver = shutil.which(CHROMIUM), shutil.which("chromedriver")
        assert shell and driver, "Chromium or its driver is not installed. Run `make deps`."
        options = webdriver.ChromeOptions()
        options.binary_location = shell
        # The sandbox cannot start as root, which is how containers run the tests.
        for flag in "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server", "--lang=en-US":
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        options.add_experimental_option("perfLoggingPrefs", {"enablePage": False})
        self.driver = webdriver.Chrome(options, webdriver.ChromeService(driver))
        self.origin = None
        self.resize(width, height, scale)
        self.driver.execute_cdp_cmd(
            "Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": self.downloads.name}
        )

    def close(self):
        self.driver.quit()
        self.downloads.cleanup()

    def resize(self, width, height, scale=1):
        self.driver.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False},
        )

    def prefer_theme(self, theme):
        """Sets the operating system's colour scheme."""
        self.driver.execute_cdp_cmd(
            "Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": theme}]}
        )

    def load(self, origin, location=""):
        """Loads a new document, as when a user follows a shared link."""
        self.origin = origin
        self.driver.get("about:blank")
        self.driver.get(f"{origin}/{location}")

    def go(self, *path, **query):
        """Opens a page in the current document, and waits until the console has reacted."""
        self.driver.execute_async_script(
            """
            const [target, done] = arguments;
            if (location.hash === target) return done();
            addEventListener('hashchange', () => setTimeout(done), { once: true });
            location.hash = target;""",
            fragment(*path, **query),
        )

    def script(self, source, *arguments):
        return self.driver.execute_script(source, *arguments)

    def until(self, what, condition):
        """Returns the first true result of `condition`."""
        deadline = time.monotonic() + LIMIT
        while True:
            try:
                if result := condition():
                    return result
            except StaleElementReferenceException:
                pass  # The page replaced the element between two commands.
            assert time.monotonic() < deadline, (
                f"Timed out waiting for {what}. The page shows:\n{self.text('body')[:3000]}\n{self.errors()}"
            )
            time.sleep(0.1)

    def text(self, selector="main"):
        return self.script(
            "return [...document.querySelectorAll(arguments[0])].map((node) => node.innerText).join('\\n')", selector
        )

    def shows(self, text, selector="body"):
        self.until(f"{text!r} in {selector}", lambda: text in self.text(selector))

    def count(self, selector):
        return self.script("return document.querySelectorAll(arguments[0]).length", selector)

    def element(self, selector):
        return self.until(selector, lambda: self.script("return document.querySelector(arguments[0])", selector))

    def find(self, name, selector="a, button, summary, [type=checkbox]"):
        """Returns the enabled control with this label, or None."""
        return self.script(FIND_CONTROL, selector, name)

    def click(self, name):
        self.until(f"the control {name!r}", lambda: (control := self.find(name)) and control.click() is None)

    def fill(self, values):
        """Types into fields and selects options. `values` maps labels to text."""
        for name, value in values.items():
            field = self.until(f"the field {name!r}", lambda: self.find(name, "input, textarea, select"))
            if field.tag_name == "select":
                Select(field).select_by_visible_text(value)
            else:
                field.send_keys(webdriver.Keys.CONTROL, "a", webdriver.Keys.NULL, webdriver.Keys.DELETE, value)

    def submit(self, action, values=None):
        """Fills in the open dialog, presses its button and waits until it closes."""
        self.fill(values or {})
        self.click(action)
        self.until("the dialog to close", lambda: self.count("dialog") == 0)

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def focused(self):
        """Returns the accessible name of the element that has the focus."""
        return self.driver.switch_to.active_element.accessible_name

    def rows(self, table):
        """Returns the visible rows of the table with this label, as dictionaries by column heading."""
        headings, *rows = self.script(READ_TABLE, table)
        return [dict(zip(headings, row)) for row in rows]

    def row(self, table, cells):
        """Waits for a row that has the given cells, and returns it."""
        return self.until(
            f"{cells} in the table of {table}",
            lambda: next((row for row in self.rows(table) if cells.items() <= row.items()), None),
        )

    def shows_column(self, table, heading, values):
        self.until(f"{values} as {heading}", lambda: [row.get(heading) for row in self.rows(table)] == values)

    def errors(self):
        """Returns the exceptions, policy violations and missing assets since the previous call.

        Chromium also logs every API response with an error status. The pages handle those, so they are left out.
        """
        return [
            entry["message"]
            for entry in self.driver.get_log("browser")
            if entry["level"] in ("SEVERE", "WARNING")
            and not (entry["source"] == "network" and "/api/" in entry["message"])
        ]

    def requests(self):
        """Returns the URLs of the requests since the previous call."""
        events = (json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance"))
        return [event["params"]["request"]["url"] for event in events if event["method"] == "Network.requestWillBeSent"]


class BrowserTestCase(unittest.TestCase):
    """Tests that share one browser. A test fails if a page logs an error or sends a request to another host."""

    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    @classmethod
    def start(cls, cluster):
        """Starts a cluster for all tests of the class."""
        cls.addClassCleanup(cluster.stop)
        return cluster.start()

    def open(self, cluster, *path, node=1, **query):
        self.browser.load(f"http://{cluster.host(node)}:{cluster.http_port(node)}", fragment(*path, **query))

    def tearDown(self):
        self.browser.driver.get("about:blank")
        self.assertEqual(self.browser.errors(), [])
        own = (f"{self.browser.origin}/", f"blob:{self.browser.origin}/", "data:")
        self.assertEqual([url for url in self.browser.requests() if not url.startswith(own)], [])
