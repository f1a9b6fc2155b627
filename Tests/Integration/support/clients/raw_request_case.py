"""The shared fixture of tests that send raw requests to a group coordinator, for cases that clients do not expose."""

from support.clients.group_case import GroupCase
from support.clients.raw_client import RawClient
from support.cluster import run
from support.security.logins import OPEN_AUTHORIZER

NONE, LOADING, NOT_AVAILABLE, NOT_COORDINATOR, UNSUPPORTED_VERSION = 0, 14, 15, 16, 35
TOPIC_DENIED, GROUP_DENIED, NOT_FOUND = 29, 30, 69
ANONYMOUS = "User:ANONYMOUS"


class RawRequestCase(GroupCase):
    PROPERTIES = GroupCase.PROPERTIES | OPEN_AUTHORIZER

    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        # The coordinator's node id, if a test pins it. FindCoordinator fails once an ACL denies Describe on the group.
        self.place = None

    def tool(self, name, *arguments):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments)

    def ask(self, api, version, **fields):
        """Sends a request to the group's coordinator and returns the response. Retries while the coordinator moves."""
        found = {}

        def is_successful():
            try:
                place = self.place or self.coordinator(self.name)
                connection = RawClient(self.cluster.port(place))
            except (OSError, AssertionError, KeyError):
                return False
            try:
                found["answer"] = connection.call(api, version, **fields)
            except OSError:
                return False
            finally:
                connection.close()
            response = found["answer"]
            reported = response["Groups"][0] if "Groups" in response else response
            return reported["ErrorCode"] not in (LOADING, NOT_AVAILABLE, NOT_COORDINATOR)

        self.until(is_successful, f"{api} succeeds")
        return found["answer"]

    def deny(self, operation, *resource):
        rule = ["--deny-principal", ANONYMOUS, "--operation", operation, *resource]
        self.tool("acls", "--add", *rule)
        self.addCleanup(self.tool, "acls", "--remove", "--force", *rule)
