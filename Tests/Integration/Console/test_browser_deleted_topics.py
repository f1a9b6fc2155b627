"""The web console's page and API for deleted and protected topics, under ACLs."""

from support.console.browser import BrowserTestCase
from support.console.console_client import ConsoleClient, code
from support.console.console_data import SINGLE_NODE
from support.security.logins import NODE, PASSWORDS, LoginCluster


class DeletedTopics(BrowserTestCase):
    """Ann is a super user. Bob has all permissions on the topics whose names start with `bob-`."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.start(
            LoginCluster(
                1,
                **SINGLE_NODE,
                **{
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                    "super.users": "User:node;User:ann",
                },
            )
        )
        cls.admin = ConsoleClient(cls.cluster.http_port(1)).log_in(*NODE)
        cls.allow_bob("All", "bob-", "--resource-pattern-type", "prefixed")

    @classmethod
    def allow_bob(cls, operation, topic, *more):
        cls.cluster.tool(
            "acls", "--add", "--allow-principal", "User:bob", "--operation", operation, "--topic", topic, *more
        )

    def create_and_delete(self, name):
        self.admin.create_topic(name)
        self.admin.post("records/produce", topic=name, value=f"a record of {name}")
        self.admin.post("topics/delete", name=name, confirm=name)

    def open_as(self, user, *path, **query):
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.open(self.cluster, *path, **query)
        self.browser.fill({"SASL mechanism": "PLAIN", "User name": user, "Password": PASSWORDS[user]})
        self.browser.click("Log in")

    def test_the_deleted_topics_page_lets_a_user_manage_only_the_topics_that_the_acls_allow(self):
        browser = self.browser
        self.create_and_delete("hidden")
        self.create_and_delete("bob-orders")
        self.open_as("bob", "topics")
        browser.click("Deleted topics")
        browser.row("deleted topics", {"Name": "bob-orders", "Status": "Retained"})
        self.assertNotIn("hidden", browser.text())
        browser.click("Undelete")
        browser.submit("Undelete", {"Name": "bob-restored"})
        browser.go("topics", "bob-restored", tab="records")
        browser.shows("a record of bob-orders")
        self.admin.post("topics/delete", name="bob-restored", confirm="bob-restored")
        browser.go("topics", deleted="true")
        browser.row("deleted topics", {"Name": "bob-restored"})
        browser.click("Purge")
        browser.submit("Purge topic", {"Type bob-restored to confirm": "bob-restored"})
        browser.shows("No deleted topics")

    def test_a_topic_cannot_be_deleted_after_a_user_enables_deletion_protection_on_its_page(self):
        browser = self.browser
        self.admin.create_topic("ledger")
        self.open_as("ann", "topics", "ledger")
        browser.click("Protect")
        browser.submit("Protect topic")
        browser.shows("Protected", ".page-title")
        self.assertEqual(code(self.admin.try_post("topics/delete", name="ledger", confirm="ledger")), "invalid_request")
        browser.click("Delete")
        browser.shows("This topic is protected from deletion", "dialog")
        browser.click("Cancel")
        browser.click("Unprotect")
        browser.submit("Remove protection")
        self.admin.post("topics/delete", name="ledger", confirm="ledger")

    def test_undeleting_a_topic_under_another_name_requires_the_permission_to_read_the_deleted_topic(self):
        self.create_and_delete("salaries")
        bob = ConsoleClient(self.cluster.http_port(1)).log_in("bob", PASSWORDS["bob"])

        def undelete(new_name):
            return code(bob.try_post("topics/undelete", name="salaries", newName=new_name))

        self.assertEqual(undelete("bob-salaries"), "not_found")
        self.allow_bob("Describe", "salaries")
        bob.wait("deleted-topics", lambda found: "salaries" in [topic["name"] for topic in found["topics"]])
        self.assertEqual(code(bob.try_post("topics/purge", name="salaries", confirm="salaries")), "forbidden")
        self.allow_bob("Delete", "salaries")
        self.assertEqual((undelete("bob-salaries"), undelete("salaries")), ("forbidden", "forbidden"))
        self.allow_bob("Read", "salaries")
        self.assertEqual((undelete("not-bobs"), undelete("bob-salaries")), ("forbidden", "ok"))
