"""The web console's login, its use of the user's ACLs, and its read-only mode."""

from support.cluster import Cluster
from support.console.browser import BrowserTestCase
from support.console.console_client import ConsoleClient, code
from support.console.console_data import SINGLE_NODE, commit, produce
from support.schemas.schema_registry import Rest, record_schema, wait_until
from support.security.certificates import encrypt
from support.security.logins import PASSWORDS, LoginCluster

TOPIC_ACTIONS = "Delete", "Empty", "Protect", "Add partitions", "Produce", "Reassign partition 0"


class Login(BrowserTestCase):
    """Ann is a super user. Bob may only read the topic `public`."""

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
        for topic in "public", "secret":
            cls.cluster.tool("topics", "--create", "--topic", topic)
        cls.cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "Read", "--topic", "public")

    def setUp(self):
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})

    def log_in(self, user, password=None):
        self.browser.fill({"SASL mechanism": "PLAIN", "User name": user, "Password": password or PASSWORDS[user]})
        self.browser.click("Log in")

    def test_a_link_to_a_topic_page_shows_the_topics_data_only_while_the_user_is_logged_in(self):
        browser = self.browser
        self.open(self.cluster, "topics", "secret")
        self.log_in("ann", "wrong")
        browser.element("[role=alert]")
        self.log_in("ann")
        browser.row("partitions", {"Leader": "Broker 1"})
        browser.shows("ann", ".account")
        self.assertEqual(browser.script("return document.cookie"), "")
        browser.click("Log out")
        browser.shows("Log in to Martlet")
        self.assertEqual(browser.count("table"), 0)
        self.log_in("bob")
        browser.shows("You do not have permission")

    def test_a_user_logs_in_with_an_oauth_access_token(self):
        self.open(self.cluster)
        token = self.cluster.tokens.token("ann", life=600)
        self.browser.fill({"SASL mechanism": "OAUTHBEARER", "Access token": f"{token}\n"})
        self.browser.shows("ann", ".account")

    def test_the_console_returns_to_the_login_form_when_the_session_has_ended(self):
        self.open(self.cluster)
        self.log_in("ann")
        self.browser.shows("Broker 1")
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.browser.shows("Your session has ended")

    def offered(self, *names):
        return [name for name in names if self.browser.find(name)]

    def assert_no_warning(self):
        self.assertEqual(self.browser.text(".notice"), "")
        self.assertNotRegex(self.browser.text(), r"[A-Z]+_[A-Z]+_FAILED")

    def grant_bob(self, operation, *resource):
        rule = "--allow-principal", "User:bob", "--operation", operation, *resource
        self.cluster.tool("acls", "--add", *rule)
        self.addCleanup(self.cluster.tool, "acls", "--remove", "--force", *rule)

    def test_a_user_with_one_read_acl_sees_that_topic_without_warnings_and_is_offered_no_change(self):
        browser = self.browser
        self.open(self.cluster)
        self.log_in("bob")
        browser.shows("Broker 1", ".map")
        browser.shows("public", "[aria-label='Your topics']")
        browser.shows("None", "[aria-label='Your groups']")
        bob = ConsoleClient(self.cluster.http_port(1)).log_in("bob", PASSWORDS["bob"])
        self.assertEqual(bob.get("status")["problems"], [])
        self.assert_no_warning()
        self.assertEqual(self.offered("Elect preferred leaders", "Doctor", "ACLs", "Quotas", "Topics"), ["Topics"])
        browser.go("topics")
        browser.shows_column("topics", "Name", ["public"])
        self.assertEqual(self.offered("Create topic"), [])
        browser.click("public")
        browser.row("partitions", {"Leader": "Broker 1"})
        self.assertEqual(self.offered("Records", *TOPIC_ACTIONS, "Configuration", "Diagnosis"), ["Records"])
        self.assert_no_warning()
        for path in ["acls"], ["users"], ["doctor"], ["reassignments"], ["brokers", 1], ["topics", "secret"]:
            browser.go(*path)
            browser.shows("You do not have permission")
            self.assertNotRegex(browser.text(), r"[A-Z]+_[A-Z]+_FAILED")
            self.assertEqual(self.offered("Add ACL", "Add user", "Reassign a partition"), [])

    def test_an_action_appears_when_an_acl_allows_it(self):
        browser = self.browser
        reset = "--reset-offsets", "--group", "readers", "--topic", "public", "--to-earliest", "--execute"
        self.cluster.tool("consumer-groups", *reset)
        self.grant_bob("Describe", "--group", "readers")
        self.open(self.cluster)
        self.log_in("bob")
        browser.click("readers")
        browser.row("offsets", {"Topic": "public"})
        self.assertEqual(self.offered("Delete", "Reset offsets"), [])
        self.grant_bob("Read", "--group", "readers")
        browser.until("the reset", lambda: self.offered("Delete", "Reset offsets") == ["Reset offsets"])
        browser.go("topics", "public")
        for operation, actions in ("Write", ["Produce"]), ("Delete", ["Delete", "Empty", "Produce"]):
            self.grant_bob(operation, "--topic", "public")
            browser.until(actions, lambda actions=actions: self.offered(*TOPIC_ACTIONS) == actions)

    def test_a_user_can_add_and_delete_an_acl_on_the_acls_page(self):
        browser = self.browser
        self.open(self.cluster, "acls")
        self.log_in("ann")
        browser.click("Add ACL")
        browser.submit(
            "Add",
            {
                "Principal": "User:carol",
                "Resource type": "Group",
                "Resource name": "etl-",
                "Match": "Names with this prefix",
            },
        )
        browser.row("ACLs", {"Principal": "User:carol", "Operation": "Read", "Resource": "etl- Prefix"})
        self.assertIn("User:carol", self.cluster.tool("acls", "--list").stdout)
        browser.click("Delete the ACL: Allow User:carol the operation Read on Group prefix etl- from any host")
        browser.submit("Delete ACL")
        browser.shows_column("ACLs", "Principal", ["User:bob"])


class Services(BrowserTestCase):
    """The registry requires the user's password. Bob may read the topic `public`."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cluster = LoginCluster(
            1,
            **SINGLE_NODE,
            **{
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:node;User:ann",
            },
        )
        port = cluster.port_base + 70
        cluster.nodes[1].write_config(
            schema_registry_listeners=f"http://127.0.0.1:{port}", console_connect_urls="http://127.0.0.1:1"
        )
        cls.cluster = cls.start(cluster)
        registry = Rest(port, f"ann:{PASSWORDS['ann']}")
        wait_until(registry.is_up, "the registry")
        for topic in "public", "secret":
            cluster.tool("topics", "--create", "--topic", topic)
            registry.register(f"{topic}-value", record_schema(topic.title(), "item"))
        cluster.tool("acls", "--add", "--allow-principal", "User:bob", "--operation", "Read", "--topic", "public")

    def open_as(self, user, *path, **query):
        self.browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.open(self.cluster, *path, **query)
        self.browser.fill({"SASL mechanism": "PLAIN", "User name": user, "Password": PASSWORDS[user]})
        self.browser.click("Log in")

    def test_a_user_sees_schemas_and_decoded_records_of_the_topics_that_the_acls_allow(self):
        browser = self.browser
        self.open_as("ann", "schemas")
        browser.shows_column("subjects", "Subject", ["public-value", "secret-value"])
        browser.go("topics", "public", tab="records")
        browser.click("Produce")
        browser.submit("Produce", {"Value": '{"item": "tea"}', "Value format": "JSON, encoded with the schema"})

        self.open_as("bob", "schemas")
        browser.shows_column("subjects", "Subject", ["public-value"])
        browser.click("public-value")
        browser.shows('"Public"', "pre[aria-label=Schema]")
        browser.go("topics", "public", tab="records")
        browser.row("records", {"Value": '{ "item": "tea" }'})
        browser.go("schemas", "secret-value")
        browser.shows("You do not have permission")

    def test_changing_a_connector_in_the_console_requires_the_alter_permission(self):
        grant = ["--allow-principal", "User:bob", "--operation", "Describe", "--operation", "DescribeConfigs"]
        self.cluster.tool("acls", "--add", *grant, "--cluster")
        self.addCleanup(self.cluster.tool, "acls", "--remove", "--force", *grant, "--cluster")
        bob = ConsoleClient(self.cluster.http_port(1)).log_in("bob", PASSWORDS["bob"])
        bob.wait("connectors", bool)
        self.assertEqual(bob.get("balancer")["balancer"]["phase"], "idle")
        for route in "validate", "create", "configure":
            result = bob.try_post(f"connectors/{route}", name="c", action="create", confirm="c")
            self.assertEqual(code(result), "forbidden", route)


class ReadOnly(BrowserTestCase):
    def test_a_read_only_console_allows_only_actions_that_change_nothing_in_the_cluster(self):
        browser = self.browser
        cluster = self.start(Cluster(1, **SINGLE_NODE, console_allow_writes="false"))
        cluster.create_topic("t")
        produce(cluster, "t", [{"value": "x"}])
        commit(cluster, ["g"], "t", [1])
        self.open(cluster, "topics", "t", tab="records")
        browser.row("records", {"Value": "x"})
        browser.shows("configured to be read-only", ".read-only")
        self.assertEqual([name for name in ("Produce", "Add partitions", "Empty", "Delete") if browser.find(name)], [])
        browser.go("groups", "g")
        browser.click("Reset offsets")
        browser.click("Preview")
        browser.row("new offsets", {"Current": "1", "New": "0"})
        self.assertIsNone(browser.find("Reset offsets", "dialog button"))


class CertificateLogin(BrowserTestCase):
    def test_a_user_logs_in_with_a_certificate_and_a_key_in_separate_files(self):
        browser, cluster = self.browser, self.enterContext(Cluster(1))
        certificates = encrypt(cluster)
        self.open(cluster.start(120))
        browser.element("input[type=file]").send_keys(certificates.path("admin.crt"))
        browser.click("Log in")
        browser.shows("must contain a PEM certificate and its private key")
        browser.element("input[type=file]").send_keys(certificates.path("admin.key"))
        browser.click("Log in")
        browser.shows("CN=admin", ".account")

    def test_the_login_page_explains_what_to_do_if_a_private_key_would_be_sent_unencrypted(self):
        cluster = self.enterContext(Cluster(1))
        encrypt(cluster)
        cluster.nodes[1].write_config(http_listener=f"0.0.0.0:{cluster.http_port(1)}")
        self.open(cluster.start(120))
        self.browser.shows("Set console.ssl.keystore.location", ".login")
        self.assertEqual(self.browser.count("input, button"), 0)
