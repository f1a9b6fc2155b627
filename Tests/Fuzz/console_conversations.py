"""Request sequences that the fuzzer sends to the console, and malformed HTTP requests for all services."""

import functools
import os
import re
import socket

import documents
from service_session import ENVELOPE
from support.cluster import ROOT

FILTERS = ["value.a >= 1e999 and key exists", 'value.f0 = 1.5 and headers."h" contains a', "value.0.a.b != null"]
DECODERS = ["auto", "raw", "integer", "float", "uuid"]


@functools.cache
def console_routes():
    """Returns the method, the path and the parameter names of each route in the console's documentation."""
    with open(os.path.join(ROOT, "docs", "console-api.md")) as file:
        page = file.read()
    record_parameters = re.findall(r"`(\w+)`", " ".join(re.findall(r"^\| (`[^|]*) \|", page, re.MULTILINE)))
    routes = {}
    for method, path, rest in re.findall(r"\b(GET|POST) (/api/[\w/-]+)(\?\S*| \{[^\n]*)?", page):
        names = routes.setdefault((method, path), set())
        names.update(re.findall(r"[?&](\w+)=", rest) if method == "GET" else re.findall(r"[{,] ?(\w+)", rest))
        names.update(record_parameters if method == "GET" and path.startswith("/api/records") else [])
    # A fuzzed default quota would throttle the services for the rest of the round.
    return [(method, path, sorted(names)) for (method, path), names in routes.items() if path != "/api/quotas/set"]


def console_api(s):
    """Sends a request to each route of the console."""
    _, values = s.framed_records(2)
    s.target.produce(s.name, [(None, value) for value in values])
    usual = {
        "topic": s.name,
        "name": s.name,
        "id": s.name,
        "group": s.name,
        "subject": s.subject,
        "partition": 0,
        "partitions": 1,
        "replicationFactor": 1,
        "count": 2,
        "replicas": [1],
        "version": 1,
        "against": 1,
        "limit": 5,
        "offset": 0,
        "time": 0,
        "from": "earliest",
        "to": "shift",
        "kind": "topic",
        "value": "1",
        "key": "k",
        "cursor": "0",
        "filter": FILTERS[0],
        "keyDecoder": "integer",
        "valueDecoder": "auto",
        "toPartition": 0,
        "type": "AVRO",
        "schema": '"int"',
        "references": [],
        "incomplete": "restore",
        "follow": "false",
        "isolation": "read_committed",
        "format": "csv",
        "valueEncoding": "schema",
        "configs": {"retention.ms": 100_000},
        "config": s.sink(),
        "action": "pause",
        "mechanism": "SCRAM-SHA-256",
        "offsets": [{"topic": s.name, "partition": 0, "target": 0}],
        "headers": [{"name": "h", "value": "v"}],
        "principal": "User:a",
        "host": "*",
        "cluster": s.target.worker.url,
        "class": "FileStreamSink",
    }
    session = s.read("console", "/api/session")
    for method, path, names in s.rng.sample(console_routes(), 25):
        values = {name: usual.get(name, s.name) for name in names if s.rng.random() < 0.9}
        if method == "GET":
            s.client.send("console", method, path + s.query(values, 0.8), kind="API GET")
        else:
            s.call(
                "console",
                method,
                path,
                {**values, "confirm": s.name},
                "API POST",
                {"X-CSRF-Token": session["csrfToken"]},
            )


def record_browser(s):
    """Shows, searches and exports mutated records that have a schema."""
    _, values = s.framed_records(20)
    records = [(s.rng.choice(values), value, [("h", s.mutated_json(ENVELOPE))]) for value in values]
    s.target.produce(s.name, records + [(None, value[5:], [("__value_schema_id", value[:6])]) for value in values[:2]])
    for path in "records?", "records?value=a&", "records/export?format=csv&":
        s.client.send("console", "GET", f"/api/{path}topic={s.name}&from=earliest", kind="records")
    for _ in range(4):
        condition = s.rng.choice(FILTERS)
        condition = documents.splice(s.rng, condition, documents.TOKENS) if s.rng.random() < 0.5 else condition
        options = s.query(
            {"filter": condition, "keyDecoder": s.rng.choice(DECODERS), "valueDecoder": s.rng.choice(DECODERS)}
        )
        s.client.send("console", "GET", f"/api/records{options}&topic={s.name}&from=earliest", kind="records")


def malformed_http(s):
    """Sends requests that may be invalid HTTP. The only requirement is that the servers keep running."""
    pieces = documents.BYTES + [b"\r\n", b"%", b"%ff", b"/../", b"Content-Length: 9223372036854775808\r\n", b"-1"]
    for service, path in ("console", "/api/login"), ("registry", "/subjects/a"), ("connect", "/dry-run"):
        body = s.rng.choice(["Content-Length: 2\r\n\r\n{}", "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"])
        request = (
            f"POST {path}?a=b HTTP/1.1\r\nHost: 127.0.0.1\r\nOrigin: http://127.0.0.1\r\nCookie: a=b; c\r\n"
            f"Accept: */*;q=0.5\r\nAuthorization: Basic YTpi\r\nContent-Type: application/json\r\n{body}"
        )
        for _ in range(15):
            data = documents.splice(s.rng, request.encode(), pieces)
            s.client.journal.append([f"{service} {data[:20_000]!r}", "not awaited"])
            try:
                with socket.create_connection(("127.0.0.1", s.target.ports[service]), timeout=0.1) as connection:
                    connection.sendall(data)
                    outcome = "response" if connection.recv(1_000) else "closed"
            except OSError as error:
                outcome = "waiting" if isinstance(error, TimeoutError) else "closed"
            s.client.statuses[f"{service}: malformed HTTP"][outcome] += 1


CONVERSATIONS = [record_browser, record_browser, console_api, malformed_http]
