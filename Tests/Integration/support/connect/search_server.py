"""A real OpenSearch server."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest

from support import ROOT
from support.connect.databases import eventually
from support.storage.object_store import exchange

PREFIX = os.path.join(ROOT, ".build", "opensearch")
HOME = os.path.join(PREFIX, "libexec", "opensearch")
needs_opensearch = unittest.skipUnless(
    os.path.isdir(HOME), "OpenSearch is not installed. Run `make deps` with micromamba on the PATH"
)
# A small heap, a simple garbage collector and the fast compiler shorten the start.
JVM_OPTIONS = ["-Xms256m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.security.manager=allow"]
LOGGING = """appender.console.type=Console
appender.console.name=console
rootLogger.level=warn
rootLogger.appenderRef.console.ref=console
"""


class OpenSearch:
    """A single node without replicas. OpenSearch refuses to run as root, so root runs it in a user namespace."""

    def __init__(self, port):
        self.port, self.url = port, f"http://127.0.0.1:{port}"
        self.directory = tempfile.mkdtemp(prefix="martlet-opensearch-")
        settings = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": port,
            "transport.port": port + 1,
            "cluster.routing.allocation.disk.threshold_enabled": False,
        }
        files = {"opensearch.yml": json.dumps(settings), "log4j2.properties": LOGGING}
        # The server's home has only the module for HTTP, because loading the other modules takes several seconds.
        for name in "config", "logs", "modules", "plugins":
            os.mkdir(os.path.join(self.directory, name))
        for name in "lib", "modules/transport-netty4":
            shutil.copytree(os.path.join(HOME, name), os.path.join(self.directory, name))
        for name, text in files.items():
            with open(os.path.join(self.directory, "config", name), "w") as file:
                file.write(text)
        self.log_path = os.path.join(self.directory, "log")
        command = [
            *(["unshare", "--user", "--map-user=1000"] if os.getuid() == 0 else []),
            os.path.join(PREFIX, "bin", "java"),
            *JVM_OPTIONS,
            "-Dlog4j2.disable.jmx=true",
            "-Dlog4j.shutdownHookEnabled=false",
            f"-Dopensearch.path.home={self.directory}",
            f"-Dopensearch.path.conf={self.directory}/config",
            "-cp",
            f"{self.directory}/lib/*",
            "org.opensearch.bootstrap.OpenSearch",
        ]
        with open(self.log_path, "w") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)

    def wait_until_ready(self):
        def is_ready():
            if self.process.poll() is not None:
                with open(self.log_path) as log:
                    raise AssertionError(log.read()[-3000:])
            try:
                return exchange(self.port, "GET", "/_cluster/health")[0] == 200
            except OSError:
                return False

        eventually(is_ready, "OpenSearch to start", timeout=600)

    def stop(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def request(self, method, path, body=None):
        """Returns the parsed body of the response, which must be successful."""
        data = None if body is None else json.dumps(body)
        status, _, content = exchange(self.port, method, path, data, {"Content-Type": "application/json"})
        assert status < 300, content
        return json.loads(content)

    def documents(self, index):
        """Returns the sources of all documents by their IDs."""
        self.request("POST", f"/{index}/_refresh")
        hits = self.request("GET", f"/{index}/_search?size=10000")["hits"]["hits"]
        return {hit["_id"]: hit["_source"] for hit in hits}
