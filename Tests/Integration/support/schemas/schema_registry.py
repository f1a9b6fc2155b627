"""Runs schema registry instances as real processes, and provides a plain HTTP client for them."""

import base64
import http.client
import json
import os
import signal
import subprocess
import time
import urllib.parse

from support.cluster import BINARY, PORT_BASE

LIMIT = 60
# Broker settings that make a group form immediately and that allow short session timeouts.
FAST_GROUPS = {
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "group.min.session.timeout.ms": 1000,
}


def registry_port(number):
    return PORT_BASE + 300 + number


def record_schema(name, *fields):
    """Returns an Avro record schema. Each field is either a complete definition or the name of a string field."""
    return json.dumps(
        {
            "type": "record",
            "name": name,
            "fields": [{"name": field, "type": "string"} if isinstance(field, str) else field for field in fields],
        }
    )


def wait_until(condition, what):
    deadline = time.monotonic() + LIMIT
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out while waiting for {what}"
        time.sleep(0.05)
    return result


class Rest:
    """A client of one registry instance. `user` has the form `name:password`, and `tls` is an SSLContext."""

    def __init__(self, port, user=None, tls=None):
        self.port, self.user, self.tls = port, user, tls
        self.url = f"{'https' if tls else 'http'}://localhost:{port}"

    def call(self, method, path, body=None, **headers):
        """Returns the status and the decoded body."""
        connection = (
            http.client.HTTPSConnection("localhost", self.port, timeout=LIMIT, context=self.tls)
            if self.tls
            else http.client.HTTPConnection("127.0.0.1", self.port, timeout=LIMIT)
        )
        headers = {
            "Content-Type": "application/vnd.schemaregistry.v1+json",
            **{name.replace("_", "-"): value for name, value in headers.items()},
        }
        if self.user:
            headers["Authorization"] = "Basic " + base64.b64encode(self.user.encode()).decode()
        try:
            connection.request(
                method, path, body if body is None or isinstance(body, bytes) else json.dumps(body), headers
            )
            response = connection.getresponse()
            data = response.read()
            return response.status, json.loads(data) if "json" in response.getheader(
                "Content-Type", ""
            ) and data else data
        finally:
            connection.close()

    def ok(self, method, path, body=None):
        status, result = self.call(method, path, body)
        assert status == 200, f"{method} {path}: {status} {result}"
        return result

    def error(self, method, path, body=None, **headers):
        """Returns the error code of a request that must fail."""
        status, result = self.call(method, path, body, **headers)
        assert status >= 400 and str(result["error_code"]).startswith(str(status)), (
            f"{method} {path}: {status} {result}"
        )
        return result["error_code"]

    def register(self, subject, schema, **members):
        path = f"/subjects/{urllib.parse.quote(subject, safe='')}/versions"
        return self.ok("POST", path, {"schema": schema, **members})["id"]

    def is_up(self):
        try:
            return self.call("GET", "/")[0] == 200
        except OSError:
            return False


class Registry(Rest):
    """A `martlet schema-registry-start` process."""

    def __init__(self, cluster, number=1, user=None, tls=None, **properties):
        super().__init__(registry_port(number), user, tls)
        self.file = os.path.join(cluster.directory, f"registry-{number}.properties")
        self.log = os.path.join(cluster.directory, f"registry-{number}.log")
        settings = {
            "listeners": self.url,
            "kafkastore.bootstrap.servers": cluster.bootstrap,
            **{name.replace("_", "."): value for name, value in properties.items()},
        }
        with open(self.file, "w") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())
        self.process = None

    def start(self):
        with open(self.log, "wb") as output:
            self.process = subprocess.Popen([BINARY, "schema-registry-start", self.file], stdout=output, stderr=output)
        wait_until(lambda: " started " in self.output() or self.process.poll() is not None, "the registry")
        assert self.process.poll() is None, self.output()
        return self

    def output(self):
        with open(self.log, errors="replace") as file:
            return file.read()

    def is_writer(self):
        return b"\nmartlet_schema_registry_writer 1\n" in self.call("GET", "/metrics")[1]

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        if self.process.poll() is None:
            self.signal(signal.SIGKILL)
        self.process.wait()

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, value, trace):
        self.kill()
        if kind is not None:
            print(f"--- end of {self.log}\n{self.output()[-3000:]}")
