"""The web console's keyboard use, accessible names, themes and live refresh."""

import time

from selenium.webdriver import ActionChains, Keys

from support.cluster import Cluster
from support.console.browser import BrowserTestCase
from support.console.console_data import SINGLE_NODE, commit, produce

# Returns the lowest WCAG contrast ratio among pairs of custom properties, with the pair's names.
LOWEST_CONTRAST = """
const style = getComputedStyle(document.documentElement);
const luminance = (name) => style.getPropertyValue(`--${name}`).match(/\\w\\w/g).map((hex) => parseInt(hex, 16) / 255)
  .map((value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4))
  .reduce((total, value, index) => total + value * [0.2126, 0.7152, 0.0722][index], 0.05);
return arguments[0].map((pair) => [Math.max(...pair.map(luminance)) / Math.min(...pair.map(luminance)), pair])
  .sort(([first], [second]) => first - second)[0];
"""

# Returns the elements that must be visible without scrolling sideways, but are not.
OUTSIDE_WINDOW = """
return [...document.querySelectorAll('.card, .segmented, [aria-current], .record td')].filter((element) => {
  const { left, right } = element.getBoundingClientRect();
  return left < 0 || right > innerWidth;
}).map((element) => element.innerText);
"""


class Interaction(BrowserTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.start(Cluster(1, **SINGLE_NODE))
        cls.cluster.create_topic("alpha", 2)
        cls.cluster.create_topic("beta", 3)
        produce(cls.cluster, "beta", [{"value": "x", "partition": 0}])
        commit(cls.cluster, ["readers"], "beta", [0])

    def tab_to(self, name):
        for _ in range(60):
            self.browser.press(Keys.TAB)
            if self.browser.focused() == name:
                return
        self.fail(f"The Tab key does not reach {name!r}.")

    def test_a_user_can_create_a_topic_in_the_console_with_only_the_keyboard(self):
        browser = self.browser
        self.open(self.cluster)
        browser.shows("Broker 1")
        browser.press("g", "t")
        browser.row("topics", {"Name": "alpha"})
        self.assertEqual(browser.focused(), "Topics")
        self.tab_to("Create topic")
        browser.press(Keys.ENTER, Keys.ESCAPE)
        browser.until("the dialog to close", lambda: browser.count("dialog") == 0)
        self.assertEqual(browser.focused(), "Create topic")
        # The letters g and t are text while a field has the focus.
        browser.press(Keys.ENTER, "typed-gt", Keys.ENTER)
        browser.shows("typed-gt", "h1")

    def test_closing_a_two_step_dialog_returns_the_focus_to_the_button_that_opened_it(self):
        browser = self.browser
        self.open(self.cluster, "groups", "readers")
        browser.row("offsets", {"Topic": "beta"})
        self.tab_to("Reset offsets")
        browser.press(Keys.ENTER)
        browser.click("Preview")
        browser.row("new offsets", {"Topic": "beta"})
        browser.press(Keys.ESCAPE)
        browser.until("the dialog to close", lambda: browser.count("dialog") == 0)
        self.assertEqual(browser.focused(), "Reset offsets")

    def test_every_console_page_is_usable_at_the_width_of_a_phone_screen(self):
        browser = self.browser
        browser.resize(390, 800)
        self.addCleanup(browser.resize, 1440, 900)
        for page in self.every_page():
            self.assertEqual(browser.script(OUTSIDE_WINDOW), [], page)

    def test_each_keyboard_shortcut_of_the_console_opens_its_dialog_or_focuses_its_field(self):
        browser = self.browser
        self.open(self.cluster, "topics")
        browser.row("topics", {"Name": "alpha"})
        browser.press("?")
        browser.shows("Keyboard shortcuts", "dialog")
        browser.press(Keys.ESCAPE)
        browser.until("the dialog to close", lambda: browser.count("dialog") == 0)
        browser.press("/", "bet")
        browser.shows_column("topics", "Name", ["beta"])
        ActionChains(browser.driver).key_down(Keys.CONTROL).send_keys("k").key_up(Keys.CONTROL).perform()
        browser.press("read")
        browser.shows("readers", "[role=option]")
        browser.press(Keys.ENTER)
        browser.shows("readers", "h1")

    def test_the_partition_map_can_be_navigated_with_the_keyboard(self):
        browser = self.browser
        self.open(self.cluster, topic="a")
        browser.until("the tiles", lambda: browser.element(".tiles").size["height"] > 0)
        self.tab_to(browser.element(".tiles").accessible_name)
        browser.press(Keys.HOME, Keys.RIGHT, Keys.DOWN)
        browser.shows("beta-1", "[aria-live] .map-tooltip")
        browser.press(Keys.ENTER)
        browser.shows("beta", "h1")

    def every_page(self):
        """Opens one page after the other, and yields the location of each once it has loaded."""
        browser = self.browser
        self.open(self.cluster)
        browser.shows("Broker 1")
        links = browser.script("return [...document.querySelectorAll('.sidebar nav a')].map((link) => link.hash)")
        pages = [([link[2:]], {}) for link in links] + [(["brokers", 1], {}), (["groups", "readers"], {})]
        pages += [(["topics", "beta"], {"tab": tab}) for tab in ("overview", "records", "configuration")]
        for path, query in pages:
            browser.go(*path, **query)
            browser.until("the page", lambda: browser.count("h1") == 1 and browser.count(".loading") == 0)
            yield path, query

    def test_every_control_on_every_page_has_an_accessible_name(self):
        for page in self.every_page():
            nodes = self.browser.driver.execute_cdp_cmd("Accessibility.getFullAXTree", {})["nodes"]
            roles = {"button", "link", "textbox", "searchbox", "combobox", "checkbox", "table", "image", "application"}
            names = [node["name"]["value"] for node in nodes if node.get("role", {}).get("value") in roles]
            self.assertGreater(len(names), self.browser.count(".sidebar nav a"))
            self.assertNotIn("", names, page)

    def test_an_automatic_page_refresh_preserves_the_users_input_focus_and_scroll_position(self):
        browser = self.browser
        for number in range(1, 25):
            self.cluster.create_topic(f"row-{number:02}")
        self.open(self.cluster, "topics", q="row")
        link = browser.until("the last row", lambda: browser.find("row-24"))
        browser.script("arguments[0].focus(); getSelection().selectAllChildren(arguments[0])", link)
        position = "return Math.round(document.activeElement.getBoundingClientRect().top)"
        before = browser.script(position)
        self.assertGreater(browser.script("return scrollY"), 0)
        self.cluster.create_topic("row-00")
        browser.row("topics", {"Name": "row-00"})
        self.assertEqual((browser.focused(), browser.script("return String(getSelection())")), ("row-24", "row-24"))
        self.assertAlmostEqual(browser.script(position), before, delta=1)

        browser.click("Create topic")
        browser.press("hlf", Keys.LEFT, Keys.LEFT)
        self.cluster.create_topic("row-25")
        browser.row("topics", {"Name": "row-25"})
        browser.press("a")
        self.assertEqual(browser.find("Name", "input").get_property("value"), "half")

    def test_the_console_stops_polling_while_its_browser_tab_is_hidden(self):
        browser = self.browser
        self.open(self.cluster)
        browser.shows("Broker 1")
        size = browser.driver.get_window_rect()
        browser.driver.minimize_window()
        try:
            browser.until("the tab to be hidden", lambda: browser.script("return document.hidden"))
            # A visible overview sends a request every second.
            browser.until("three seconds without a request", lambda: time.sleep(3) or not browser.requests())
        finally:
            browser.driver.set_window_rect(**size)
        browser.until("a request", browser.requests)

    def test_the_colour_theme_follows_the_system_until_the_user_selects_a_theme(self):
        browser = self.browser
        surfaces, tones = ("page", "surface", "surface-muted", "hover"), ("accent", "good", "warning", "bad")
        pairs = [(text, surface) for text in ("text", "text-muted", *tones) for surface in surfaces]
        pairs += [(tone, f"{tone}-soft") for tone in tones] + [("follower-text", "follower")]
        pairs += [("on-fill", fill) for fill in ("accent-fill", "bad-fill", "elected")]

        def theme():
            return browser.script("return getComputedStyle(document.documentElement).colorScheme")

        self.open(self.cluster)
        for preferred in "light", "dark":
            browser.prefer_theme(preferred)
            browser.until(f"the {preferred} theme", lambda: theme() == preferred)
            ratio, pair = browser.script(LOWEST_CONTRAST, pairs)
            self.assertGreaterEqual(ratio, 4.5, f"{pair} in the {preferred} theme")
        browser.click("Use the light theme")
        self.open(self.cluster)
        self.assertEqual(theme(), "light")
