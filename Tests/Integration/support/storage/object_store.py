"""A real S3 server (SeaweedFS), and a programmable HTTP endpoint that can also inject faults in front of it."""

import contextlib
import fcntl
import http.client
import http.server
import json
import os
import shutil
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

from support import ROOT
from support.connect.databases import eventually

INSTALLED = os.path.join(ROOT, ".build", "seaweedfs", "bin")
WEED = shutil.which("weed") or shutil.which("weed", path=INSTALLED)
ACCESS_KEY, SECRET_KEY, BUCKET = "martlet", "s3cret/+key", "archive"
CREDENTIALS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
STOP_POLL_SECONDS = 0.05
needs_seaweedfs = unittest.skipUnless(
    WEED, "SeaweedFS is not installed. Put `weed` on the PATH, or run `make deps` with micromamba"
)


def exchange(port, method, path, body=None, headers=None):
    """Performs a request on loopback, and returns the status, the headers and the body."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, dict(response.getheaders()), response.read()
    finally:
        connection.close()


def reserve_grpc_ports():
    """Returns a lock file, and the first of four ports that are reserved until that file is closed.

    SeaweedFS creates Unix sockets in /tmp and names them after its gRPC ports. Two servers with the same gRPC ports
    would therefore receive each other's requests, even if they run in separate network namespaces.
    """
    # The range lies between the ports of the interoperability tests and the ephemeral ports.
    for port in range(32500, 32764, 4):
        lock = open(f"/tmp/martlet-seaweedfs-{port}.lock", "w")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return lock, port
        except BlockingIOError:
            lock.close()
    raise RuntimeError("All gRPC ports for SeaweedFS are reserved by other tests.")


class SeaweedFS:
    """An S3 server that verifies signatures. Tests read its objects through its file API, which needs none."""

    def __init__(self, port, identities=(), arguments=(), is_admin=False):
        """`identities` are further users, and `arguments` are further options of the server."""
        assert WEED, "SeaweedFS is not installed. `make deps` installs it if micromamba is on the PATH"
        self.port, self.filer_port = port, port + 2
        self.directory = tempfile.mkdtemp(prefix="martlet-s3-")
        identity = {
            "name": "test",
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
            "actions": ["Read", "Write", "List", *["Admin"] * is_admin],
        }
        with open(os.path.join(self.directory, "s3.json"), "w") as file:
            json.dump({"identities": [identity, *identities]}, file)
        self.port_lock, grpc_port = reserve_grpc_ports()
        ports = []
        for index, name in enumerate(["s3", "filer", "master", "volume"]):
            ports += [f"-{name}.port={port + 2 * index}", f"-{name}.port.grpc={grpc_port + index}"]
        with open(os.path.join(self.directory, "log"), "w") as log:
            self.process = subprocess.Popen(
                [
                    WEED,
                    "server",
                    "-s3",
                    "-dir=.",
                    "-ip=127.0.0.1",
                    "-ip.bind=127.0.0.1",
                    "-s3.config=s3.json",
                    "-s3.port.iceberg=0",
                    "-master.volumeSizeLimitMB=64",
                    "-volume.max=50",
                    "-volume.minFreeSpace=0",
                    "-master.telemetry=false",
                    "-s3.localSocket=s3.sock",
                    "-filer.localSocket=filer.sock",
                    *ports,
                    *arguments,
                ],
                cwd=self.directory,
                stdout=log,
                stderr=log,
            )

    def wait_until_ready(self):
        def is_ready():
            assert self.process.poll() is None, open(os.path.join(self.directory, "log")).read()[-3000:]
            try:
                return (
                    exchange(self.filer_port, "PUT", f"/buckets/{BUCKET}/ready", b"x")[0] == 201
                    and exchange(self.port, "GET", "/")[0] < 500
                )
            except OSError:
                return False

        eventually(is_ready, "SeaweedFS to start", timeout=300)

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.port_lock.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def forward(self, request):
        """Passes a request that an `Endpoint` has received to the S3 server, and returns the response."""
        return exchange(self.port, request.command, request.path, request.body, dict(request.headers))

    def get(self, key, query=""):
        path = urllib.parse.quote(f"/buckets/{BUCKET}/{key}") + query
        status, _, body = exchange(self.filer_port, "GET", path, headers={"Accept": "application/json"})
        return body if status == 200 else None

    def put(self, key, body):
        status, _, _ = exchange(self.filer_port, "PUT", urllib.parse.quote(f"/buckets/{BUCKET}/{key}"), body)
        assert status in (200, 201), status

    def keys(self, directory):
        found = []
        for entry in json.loads(self.get(directory + "/", "?limit=100000") or "{}").get("Entries") or []:
            key = entry["FullPath"].removeprefix(f"/buckets/{BUCKET}/")
            found += self.keys(key) if entry["Mode"] >> 31 else [key]
        return sorted(found)

    def objects(self, directory):
        """Returns the contents of the objects below a directory, by their names relative to it."""
        return {key.removeprefix(directory + "/"): self.get(key) for key in self.keys(directory)}


class Endpoint:
    """An HTTP server that records requests. `respond(request)` returns a status, headers and a body, or None to close
    the connection."""

    def __init__(self, respond):
        self.respond, self.requests = respond, []
        endpoint = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def handle_request(self):
                self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                endpoint.requests.append(self)
                if response := endpoint.respond(self):
                    status, headers, body = response
                    self.send_response(status)
                    for name in {"ETag", "Etag", "Retry-After", "Location", "Content-Range"} & headers.keys():
                        self.send_header(name, headers[name])
                    for name in (name for name in headers if name.lower().startswith("x-amz-meta-")):
                        self.send_header(name, headers[name])
                    is_head = self.command == "HEAD"
                    self.send_header("Content-Length", headers.get("Content-Length", 0) if is_head else len(body))
                    self.end_headers()
                    self.wfile.write(b"" if is_head else body)

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_request

            def handle(self):
                # Tests kill clients that are waiting for a response.
                with contextlib.suppress(BrokenPipeError):
                    super().handle()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=[STOP_POLL_SECONDS], daemon=True).start()

    def stop(self):
        self.server.shutdown()
        self.server.server_close()
