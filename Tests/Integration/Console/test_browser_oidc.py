"""The web console's single sign-on in Chromium, against Glewlwyd and behind nginx with HTTPS and a path prefix."""

import os
import signal
import time
import urllib.parse

from support.console.browser import BrowserTestCase, fragment
from support.console.glewlwyd import PASSWORD, Glewlwyd, ReverseProxy
from support.security.identity_provider import ALLOWED
from support.security.logins import NODE, LoginCluster

TOKEN_SECONDS = 20


class SingleSignOn(BrowserTestCase):
    """Ann has ACLs for everything. The provider and the console are different sites, so SameSite rules apply."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.browser.driver.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
        cls.cluster = cluster = cls.enterClassContext(LoginCluster(1))
        cls.proxy = cls.enterClassContext(
            ReverseProxy(os.path.join(cluster.directory, "proxy"), cluster.port_base + 60)
        )
        cls.provider = cls.enterClassContext(
            Glewlwyd(os.path.join(cluster.directory, "provider"), cluster.port_base + 61)
        )
        cls.proxy.start(cluster.http_port(1))
        cls.provider.start(cls.proxy.url, ["ann", "bob"], TOKEN_SECONDS)
        keys = f"{cls.provider.issuer}/jwks"
        cluster.nodes[1].prefix = ["env", f"KAFKA_OPTS={ALLOWED}{keys}"]
        cluster.nodes[1].write_config(
            authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            super_users="User:node",
            connections_max_reauth_ms=3_600_000,
            sasl_oauthbearer_jwks_endpoint_url=keys,
            sasl_oauthbearer_expected_issuer=cls.provider.issuer,
            sasl_oauthbearer_expected_audience="openid kafka",
            sasl_oauthbearer_sub_claim_name="username",
            sasl_oauthbearer_clock_skew_seconds=1,
            console_oidc_issuer_url=cls.provider.issuer,
            console_oidc_client_id="console",
            console_oidc_client_secret=cls.provider.secret,
            console_oidc_redirect_url=cls.proxy.url,
            console_oidc_scopes="kafka",
        )
        grant = "--allow-principal", "User:ann", "--operation", "All", "--topic", "*", "--cluster"
        cluster.start(120).tool("acls", "--add", *grant, user=NODE[0], password=NODE[1])
        cluster.tool("topics", "--create", "--topic", "secret", user=NODE[0], password=NODE[1])

    def setUp(self):
        self.clear_cookies()

    def tearDown(self):
        """Checks only the console's pages, because the provider's pages log errors of their own."""
        self.browser.driver.get("about:blank")
        self.assertEqual([error for error in self.browser.errors() if not error.startswith(self.provider.url)], [])

    def clear_cookies(self):
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})

    def visit(self, location=""):
        self.browser.load(self.proxy.url.rstrip("/"), location)

    def log_in(self, user):
        """Logs in at the provider. Returns the query with which the provider has sent the browser back."""
        browser = self.browser
        browser.click("Log in with single sign-on")
        browser.element("#username").send_keys(user)
        browser.element("#password").send_keys(PASSWORD, "\n")
        browser.click("Continue")
        browser.shows(user, ".account")
        responses = [url for url in browser.requests() if url.startswith(f"{self.proxy.url}?")]
        return "?" + urllib.parse.urlsplit(responses[-1]).query

    def test_a_shared_link_opens_after_the_login_and_shows_only_what_the_acls_allow(self):
        browser, page = self.browser, fragment("topics", "secret", tab="configuration")
        self.visit(page)
        self.log_in("ann")
        browser.shows("cleanup.policy")
        self.assertEqual(browser.driver.current_url, self.proxy.url + page)
        cookies = {(c["path"], c["secure"], c["httpOnly"], c["sameSite"]) for c in browser.driver.get_cookies()}
        self.assertEqual(cookies, {("/kafka/", True, True, "Strict")})
        browser.click("Log out")
        browser.shows("Log in to Martlet")
        self.clear_cookies()
        self.log_in("bob")
        browser.shows("You do not have permission")

    def test_a_session_outlives_its_access_token(self):
        browser = self.browser
        self.visit(fragment("topics"))
        self.log_in("bob")
        rejected_from = time.monotonic() + TOKEN_SECONDS + 15
        browser.until("the first token to expire", lambda: time.monotonic() > rejected_from)
        self.visit(fragment("topics"))
        browser.shows("No topics")

    def test_a_replayed_or_foreign_response_neither_starts_nor_ends_a_session(self):
        browser = self.browser
        self.visit()
        response = self.log_in("bob")
        browser.click("Log out")
        browser.shows("Log in to Martlet")
        self.visit(response)
        browser.shows("already used", "[role=alert]")
        self.clear_cookies()
        self.visit(response)
        browser.shows("another browser", "[role=alert]")
        self.log_in("ann")
        self.visit(response)
        browser.shows("ann", ".account")

    def test_a_crafted_link_cannot_lead_to_another_site_after_the_login(self):
        self.visit("?next=https://evil.example/&redirect_uri=https://evil.example/#//evil.example")
        self.log_in("ann")
        self.assertEqual(self.browser.driver.current_url, f"{self.proxy.url}#//evil.example")

    def test_a_user_can_log_in_with_kafka_credentials_while_the_provider_does_not_respond(self):
        browser = self.browser
        self.addCleanup(self.provider.process.send_signal, signal.SIGCONT)
        self.provider.process.send_signal(signal.SIGSTOP)
        frozen = time.monotonic()
        self.visit()
        browser.until("the discovery document to expire", lambda: time.monotonic() > frozen + 3)
        browser.click("Log in with single sign-on")
        browser.shows("The identity provider did not respond", "[role=alert]")
        browser.click("Use Kafka credentials")
        browser.fill({"SASL mechanism": "PLAIN", "User name": "ann", "Password": "ann-secret"})
        browser.click("Log in")
        browser.shows("ann", ".account")
