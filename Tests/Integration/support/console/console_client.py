"""A client of the web console's JSON API (docs/console-api.md), which keeps its cookie and CSRF token like a browser."""

import http.client
import json
import re
import subprocess
import urllib.parse

from support.cluster import BINARY
from support.connect.databases import eventually


class ConsoleClient:
    def __init__(self, port, context=None, source=None):
        """Creates a client. An SSLContext in `context` enables HTTPS. `source` is the client's loopback address."""
        self.port, self.context, self.source = port, context, (source, 0) if source else None
        self.cookie = self.token = None
        # The headers of the last response.
        self.headers = None

    def send(self, method, target, body=None, **headers):
        """Returns the status and the raw body. Header names use `_` for `-`, and None removes a default header."""
        options = {"timeout": 90, "source_address": self.source}
        connection = (
            http.client.HTTPSConnection("localhost", self.port, context=self.context, **options)
            if self.context
            else http.client.HTTPConnection("127.0.0.1", self.port, **options)
        )
        sent = {"Cookie": self.cookie}
        if method == "POST":
            sent |= {"Content-Type": "application/json", "X-CSRF-Token": self.token}
        sent |= {name.replace("_", "-"): value for name, value in headers.items()}
        try:
            connection.request(method, target, body, {name: value for name, value in sent.items() if value is not None})
            response = connection.getresponse()
            self.headers = response.headers
            if cookie := response.getheader("Set-Cookie"):
                self.cookie = cookie.split(";")[0]
            return response.status, response.read()
        finally:
            connection.close()

    def try_get(self, route, /, **query):
        status, body = self.send("GET", f"/api/{route}?{urllib.parse.urlencode(query)}")
        return status, json.loads(body)

    def try_post(self, route, headers=None, /, **body):
        if self.token is None:
            self.session()
        status, answer = self.send("POST", f"/api/{route}", json.dumps(body), **(headers or {}))
        return status, json.loads(answer)

    def get(self, route, /, **query):
        status, body = self.try_get(route, **query)
        assert status == 200, (route, status, body)
        return body

    def post(self, route, /, **body):
        status, answer = self.try_post(route, **body)
        assert status == 200, (route, status, answer)
        return answer

    def wait(self, route, condition, /, **query):
        """Polls a route until it succeeds and `condition` holds for its response. Returns the response."""
        last = [None]

        def check():
            last[0] = status, body = self.try_get(route, **query)
            return status == 200 and condition(body) and body

        return eventually(check, lambda: f"{route} {query}, which returned {str(last[0])[:3000]}", timeout=90)

    def wait_post(self, route, /, **body):
        """Repeats an idempotent POST request while it fails with `unavailable`. Returns the response."""
        status, answer = eventually(lambda: (result := self.try_post(route, **body))[0] != 503 and result, route)
        assert status == 200, (route, status, answer)
        return answer

    def session(self):
        session = self.get("session")
        self.token = session["csrfToken"]
        return session

    def log_in(self, username, password, **more):
        self.token = self.post("login", username=username, password=password, **more)["csrfToken"]
        return self

    def create_topic(self, name, partitions=1, **more):
        """Creates a topic, and waits until all its partitions can be read."""
        self.post("topics/create", name=name, partitions=partitions, **more)
        return self.wait("topic", lambda topic: all(p["endOffset"] is not None for p in topic["partitions"]), name=name)


def code(result):
    """Returns the error code of a (status, body) pair, or "ok"."""
    status, body = result
    return "ok" if status == 200 else body["error"]["code"]


def start_console(test, *arguments, host="127.0.0.1"):
    """Runs `martlet console` on a free port until the test ends, and returns the port."""
    process = subprocess.Popen(
        [BINARY, "console", "--listener", f"{host}:0", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
    )
    test.addCleanup(process.stdout.close)
    test.addCleanup(process.wait)
    test.addCleanup(process.kill)
    return int(re.fullmatch(r"The console is at https?://.*:(\d+)\n", process.stdout.readline())[1])
