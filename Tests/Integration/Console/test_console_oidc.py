"""Tests the web console's login with OpenID Connect against a provider that sends forged and invalid responses."""

import json
import os
import pathlib
import re
import time
import unittest

from support.cluster import Cluster, run
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient, code, start_console
from support.console.scripted_provider import CLIENT_SECRET, ScriptedProvider
from support.security.logins import NODE, LoginCluster, TokenIssuer, in_base64

REDIRECT_URL = "https://tools.example/kafka/"


class ProviderCase(unittest.TestCase):
    """Ann is a super user, and Bob has no permissions."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            LoginCluster(
                1,
                authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                super_users="User:node;User:ann",
                connections_max_reauth_ms=3_600_000,
                console_oidc_scopes="kafka,offline_access",
                console_oidc_authorization_parameters="audience=urn:kafka",
            )
        )
        cls.provider = cls.enterClassContext(ScriptedProvider(cls.cluster.tokens))
        cls.node = cls.cluster.nodes[1]
        cls.node.write_config(**cls.provider.settings(REDIRECT_URL))
        cls.port = cls.cluster.start(120).http_port(1)

    def authorize(self, user="ann", port=None, **script):
        """Starts a login in a new browser. Returns the browser, and the provider's grant."""
        browser = ConsoleClient(port or self.port)
        return browser, self.provider.authorize(browser.wait_post("oidc/begin")["url"], user, **script)

    def log_in(self, user="ann", **script):
        browser, grant = self.authorize(user, **script)
        browser.token = browser.post("oidc/complete", **grant.redirect)["csrfToken"]
        return browser, grant

    def assert_rejected(self, browser, response, cause):
        status, body = browser.try_post("oidc/complete", **response)
        self.assertEqual(code((status, body)), "login_failed", cause)
        self.assertIn(cause, body["error"]["message"])
        self.assertIsNone(browser.session()["user"])


class AccountNames(unittest.TestCase):
    """The provider has accounts with the names of the super users `admin` and `node`."""

    def start(self, claim):
        self.cluster = self.enterContext(
            LoginCluster(
                1,
                authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                super_users="User:node;User:admin",
                sasl_oauthbearer_sub_claim_name=claim,
            )
        )
        self.provider = self.enterContext(ScriptedProvider(self.cluster.tokens))
        self.cluster.nodes[1].write_config(**self.provider.settings(REDIRECT_URL))
        self.cluster.start(120)

    def log_in(self, account):
        """Returns the browser, and the response to the login of an account whose claims derive from its name."""
        now = int(time.time())
        names = {"sub": account, "preferred_username": account, "email": f"{account}@example.com"}
        token = self.cluster.tokens.sign(
            names | {"iss": "https://id.example", "aud": "kafka", "iat": now, "exp": now + 600}
        )
        browser = ConsoleClient(self.cluster.http_port(1))
        grant = self.provider.authorize(
            browser.wait_post("oidc/begin")["url"], account, response={"access_token": token}
        )
        return browser, browser.try_post("oidc/complete", **grant.redirect)

    def test_the_documented_claim_gives_an_account_with_the_name_of_a_super_user_no_permission(self):
        page = pathlib.Path(__file__).parents[3] / "docs/operations/console-login.md"
        (claim,) = re.findall(r"^sasl\.oauthbearer\.sub\.claim\.name=(.*)$", page.read_text(), re.MULTILINE)
        self.start(claim)
        for account in "admin", "node":
            browser, response = self.log_in(account)
            self.assertEqual((code(response), code(browser.try_get("acls"))), ("ok", "forbidden"))

    def test_single_sign_on_rejects_a_login_name_that_belongs_to_a_super_user(self):
        self.start("preferred_username")
        for account in "admin", "node":
            browser, (_, body) = self.log_in(account)
            self.assertIn("the name of a super user", body["error"]["message"])
            self.assertIsNone(browser.session()["user"])
        self.assertEqual(self.log_in("bob")[0].session()["user"], "bob")


class Login(ProviderCase):
    def test_a_user_who_logs_in_at_the_provider_acts_under_the_acls_of_the_access_token(self):
        ann, grant = self.log_in("ann")
        expected = {"scope": "openid kafka offline_access", "audience": "urn:kafka", "code_challenge_method": "S256"}
        self.assertLessEqual(expected.items(), grant.request.items())
        ann.create_topic("secret")
        bob, _ = self.log_in("bob")
        self.assertEqual((bob.session()["user"], bob.get("topics")["topics"]), ("bob", []))
        self.assertEqual(code(bob.try_post("topics/empty", name="secret", confirm="secret")), "forbidden")
        eventually(lambda: "consoleLogin principal=User:bob" in self.node.tail(1000), "the audit line")
        visible = self.node.tail(1000) + json.dumps([ann.session(), ann.get("broker", id=1)])
        for secret in grant.code, grant.refresh_token, CLIENT_SECRET, in_base64(b'{"alg": "'):
            self.assertNotIn(secret, visible)

    def test_a_code_that_was_already_used_is_rejected_even_if_the_provider_accepts_it_again(self):
        browser, grant = self.authorize()
        thief = ConsoleClient(self.port)
        thief.cookie = browser.cookie
        browser.post("oidc/complete", **grant.redirect)
        self.assert_rejected(thief, grant.redirect, "already used")

    def test_a_stolen_code_cannot_complete_the_login_of_another_browser(self):
        _, stolen = self.authorize("ann")
        thief, own = self.authorize("bob")
        self.assert_rejected(thief, own.redirect | {"code": stolen.code}, "invalid_grant")

    def test_a_response_for_another_browser_is_rejected_to_prevent_login_csrf(self):
        _, attack = self.authorize("bob")
        self.assert_rejected(ConsoleClient(self.port), attack.redirect, "another browser")
        victim, own = self.authorize("ann")
        for response in attack.redirect, {"code": own.code}, {"state": "x", "error": "Call this number"}:
            self.assert_rejected(victim, response, "another browser")
        for route in "oidc/begin", "oidc/complete":
            for headers in {"Sec_Fetch_Site": "cross-site"}, {"X_CSRF_Token": None}:
                self.assertEqual(code(victim.try_post(route, headers, **own.redirect)), "csrf")
        self.assertEqual(victim.post("oidc/complete", **own.redirect)["user"], "ann")

    def test_an_id_token_with_a_wrong_claim_is_rejected(self):
        for claims, cause in [
            ({"iss": "https://evil.example"}, "not issued by"),
            ({"aud": "other"}, "audience"),
            ({"aud": ["console", "other"]}, "another client"),
            ({"azp": "other"}, "another client"),
            ({"nonce": "other"}, "nonce"),
            ({"nonce": None}, "nonce"),
            ({"exp": int(time.time()) - 600}, "expired"),
        ]:
            browser, grant = self.authorize(id_claims=claims)
            self.assert_rejected(browser, grant.redirect, cause)

    def test_a_token_response_with_a_forged_or_unusable_token_is_rejected(self):
        os.mkdir(directory := os.path.join(self.cluster.directory, "forger"))
        forged = TokenIssuer(directory).token("ann")
        unsigned = f"""{in_base64(b'{"alg":"none"}')}.{forged.split(".")[1]}."""
        for response, cause in [
            ({"id_token": forged}, "signature"),
            ({"id_token": unsigned}, "algorithm"),
            ({"id_token": None}, "missing"),
            ({"access_token": "opaque"}, "not a JWT"),
            ({"access_token": forged}, "brokers rejected"),
        ]:
            browser, grant = self.authorize(response=response)
            self.assert_rejected(browser, grant.redirect, cause)

    def test_an_error_response_or_a_response_of_another_issuer_starts_no_session(self):
        browser, grant = self.authorize()
        self.assert_rejected(browser, {"state": grant.request["state"], "error": "access_denied"}, "access_denied")
        self.assert_rejected(browser, grant.redirect | {"iss": "https://evil.example"}, "another issuer")

    def test_a_request_cannot_change_the_address_to_which_the_provider_redirects(self):
        evil = "https://evil.example/"
        headers = {"Host": "tools.example", "X_Forwarded_Host": "evil.example", "X_Forwarded_Prefix": "//evil.example"}
        status, body = ConsoleClient(self.port).try_post("oidc/begin", headers, redirect_uri=evil, next=evil)
        self.assertEqual(
            (status, self.provider.authorize(body["url"], "ann").request["redirect_uri"]), (200, REDIRECT_URL)
        )
        self.assertNotIn("evil", body["url"])

    def test_an_unreachable_provider_is_reported_and_does_not_prevent_other_logins(self):
        browser, grant = self.authorize()
        self.addCleanup(setattr, self.provider, "is_down", False)
        self.provider.is_down = True
        self.assertEqual(code(browser.try_post("oidc/complete", **grant.redirect)), "unavailable")
        visitor = ConsoleClient(self.port)
        eventually(lambda: "provider did not respond" in str(visitor.try_post("oidc/begin")), "the error")
        visitor.log_in(*NODE).get("topics")
        self.provider.is_down = False
        self.log_in()


class SharedAddress(ProviderCase):
    def test_the_failed_logins_of_other_visitors_do_not_prevent_single_sign_on(self):
        self.log_in("bob")
        visitor = ConsoleClient(self.port)
        guess = {"mechanism": "OAUTHBEARER", "password": "a.b.c"}
        eventually(lambda: code(visitor.try_post("login", **guess)) == "rate_limited", "the limit on failed logins")
        ann, _ = self.log_in("ann")
        self.assertEqual(ann.session()["user"], "ann")


class Sessions(ProviderCase):
    LIFE = 12

    def wait_for_end(self, browser):
        eventually(lambda: browser.session()["user"] is None, "the end of the session")
        self.assertEqual(code(browser.try_get("topics")), "login_required")

    def test_a_session_outlives_its_first_access_token_until_the_provider_revokes_the_grant(self):
        browser, grant = self.log_in(life=self.LIFE)
        # The brokers tolerate a clock skew of 30 s.
        rejected_from = time.monotonic() + self.LIFE + 30
        eventually(lambda: browser.get("topics") and time.monotonic() > rejected_from, "the first token to expire")
        browser.create_topic("later")
        self.provider.grants.remove(grant)
        self.wait_for_end(browser)
        eventually(lambda: "invalid_grant" in self.node.tail(1000), "the cause in the log")

    def test_a_session_without_a_refresh_token_ends_when_its_access_token_expires(self):
        self.wait_for_end(self.log_in(life=self.LIFE, response={"refresh_token": None})[0])

    def test_a_session_ends_if_a_refreshed_token_names_another_user(self):
        browser, grant = self.log_in("bob", life=self.LIFE)
        grant.user = "ann"
        self.wait_for_end(browser)

    def test_a_session_survives_a_failed_refresh_and_ends_if_the_provider_stays_unreachable(self):
        browser, grant = self.log_in(life=40)
        self.addCleanup(setattr, self.provider, "is_down", False)
        self.provider.is_down = True
        eventually(lambda: "consoleTokenRefreshFailed" in self.node.tail(1000), "a failed refresh")
        refreshes, grant.life, self.provider.is_down = grant.refreshes, self.LIFE, False
        eventually(lambda: grant.refreshes > refreshes, "the next refresh")
        browser.get("topics")
        self.provider.is_down = True
        self.wait_for_end(browser)


class Settings(ProviderCase):
    def standalone_arguments(self, **settings):
        path = os.path.join(self.cluster.directory, "console.properties")
        with open(path, "w") as file:
            file.writelines(
                f"{key}={value}\n" for key, value in (self.provider.settings(REDIRECT_URL) | settings).items()
            )
        return "--bootstrap-server", self.cluster.bootstrap, "--command-config", path

    def standalone(self, **settings):
        return start_console(self, *self.standalone_arguments(**{"security.protocol": "SASL_PLAINTEXT"} | settings))

    def test_a_standalone_console_reads_the_consoles_settings_from_its_client_properties(self):
        browser, _ = self.log_in(port=self.standalone(**{"console.allow.writes": "false"}))
        self.assertEqual((browser.session()["user"], browser.session()["readOnly"]), ("ann", True))

    def test_a_provider_whose_discovery_document_names_another_issuer_is_not_used(self):
        port = self.standalone(**{"console.oidc.issuer.url": f"{self.provider.url}/"})
        self.assertIn("Correct console.oidc.issuer.url", str(ConsoleClient(port).try_post("oidc/begin")))

    def test_an_incomplete_registration_stops_the_start(self):
        for name in "issuer.url", "client.id", "redirect.url":
            arguments = self.standalone_arguments(**{f"console.oidc.{name}": ""})
            self.assertIn(f"console.oidc.{name}", run("console", *arguments, check=False).stderr)

    def test_a_console_with_a_provider_admits_no_visitor_if_the_cluster_has_no_authentication(self):
        settings = self.provider.settings(REDIRECT_URL)
        cluster = self.enterContext(Cluster(1, port_base=self.cluster.port_base + 10, **settings)).start(120)
        visitor = ConsoleClient(cluster.http_port(1))
        self.assertIn("OAUTHBEARER", visitor.session()["notice"])
        self.assertEqual(code(visitor.try_get("topics")), "unavailable")
