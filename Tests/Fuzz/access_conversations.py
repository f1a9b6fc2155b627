"""Conversations with the logins and the access checks of the HTTP services, in rounds that require authentication."""

import base64
import json

import documents
from console_conversations import console_routes
from service_target import basic_authorization
from target import PASSWORD, Finding

PROTECTED_PATHS = {"console": "/api/topics", "registry": "/subjects", "connect": "/connectors"}
# No piece contains a line break, which the HTTP client does not send in a header.
HEADER_PIECES = [b" ", b"\t", b":", b";", b",", b"=", b"%", b"\xff", b"\xcc\x81" * 50, b"A" * 5_000, b"Basic "]


def new_address(s):
    """Returns a loopback address, so that the limit on failed logins per address does not hide the code behind it."""
    return f"127.1.{s.rng.randrange(256)}.{s.rng.randrange(1, 255)}"


def unsigned_token(s):
    claims = {"sub": "mallory", "iat": 1, "exp": 4_000_000_000, "scope": ["a"]}
    parts = s.mutated_json({"alg": "none"}) if s.rng.random() < 0.2 else b'{"alg":"none"}', s.mutated_json(claims), b""
    return ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


def console_logins(s):
    """Sends mutated login requests for each mechanism, and uses and ends the sessions that the console grants."""
    pem = "-----BEGIN {0}-----\nMIIBszCCAVmgAwIBAgIU\n-----END {0}-----\n"
    for _ in range(20):
        body = s.rng.choice(
            [
                {"username": "mallory", "password": PASSWORD},
                {"username": s.name, "password": "wrong", "mechanism": s.rng.choice(["PLAIN", "SCRAM-SHA-512"])},
                {"username": "AAAAAAAAAAAAAAAAAAAAAg", "password": "AAAA", "mechanism": "DELEGATION_TOKEN"},
                {"password": unsigned_token(s), "mechanism": "OAUTHBEARER"},
                {
                    "certificate": pem.format("CERTIFICATE"),
                    "key": pem.format("PRIVATE KEY"),
                    "mechanism": "CERTIFICATE",
                },
            ]
        )
        body = documents.mutated(s.rng, body) if s.rng.random() < 0.6 else body
        if headers := s.client.log_in(body, new_address(s)):
            s.client.send("console", "GET", "/api/topics", kind="new session", headers=headers)
            s.client.send("console", "POST", "/api/logout", {}, "logout", headers)
            expect_rejection(s, "console", "GET", "/api/topics", None, "ended session", headers)


def invalid_credentials(s):
    """Sends requests with mutated copies of wrong credentials, which every service must reject."""
    for service, path in PROTECTED_PATHS.items():
        for _ in range(15):
            login = documents.splice(s.rng, f"{s.rng.choice(['admin', s.name])}:wrong".encode(), documents.BYTES)
            cookie = f"martlet_session_{s.target.ports['console']}={'A' * 43}; martlet_device_0=a".encode()
            headers = {"Authorization": b"Basic " + base64.b64encode(login[:10_000]), "Cookie": cookie}
            for name in s.rng.sample(list(headers), s.rng.randrange(3)):
                headers[name] = documents.splice(s.rng, headers[name], HEADER_PIECES)[:10_000].replace(b"\n", b"")
                headers[name] = headers[name].replace(b"\r", b"").strip()
            expect_rejection(s, service, "GET", path, None, "invalid credentials", headers)
    for method, path, _ in s.rng.sample(console_routes(), 15):
        if path not in ("/api/session", "/api/login"):
            expect_rejection(s, "console", method, path, {} if method == "POST" else None, "no login", {"Cookie": ""})


def user_without_acls(s):
    """Requests another user's records and schemas as a user who has no ACLs."""
    _, values = s.framed_records(1)
    s.target.produce(s.name, [(None, values[0])])
    headers = {**s.client.console_session("mallory"), "Authorization": basic_authorization("mallory")}
    requests = [
        ("console", "GET", f"/api/records?topic={s.name}&from=earliest", None),
        ("console", "GET", f"/api/records/export?topic={s.name}", None),
        ("console", "POST", "/api/topics/delete", {"name": s.name, "confirm": s.name}),
        ("registry", "GET", f"/subjects/{s.subject}/versions/{s.sometimes(1)}{s.query({'deleted': 'true'})}", None),
        ("registry", "POST", f"/subjects/{s.subject}/versions", {"schema": json.dumps("int")}),
        ("registry", "PUT", f"/config/{s.subject}", {"compatibility": "NONE"}),
        ("registry", "DELETE", f"/subjects/{s.subject}{s.query({'permanent': 'true'})}", None),
    ]
    for service, method, path, body in requests:
        expect_rejection(s, service, method, path, body, "no ACLs", headers)


def expect_rejection(s, service, method, path, body, kind, headers):
    status, _ = s.client.send(service, method, path, body, kind, headers, new_address(s))
    if status < 400:
        raise Finding(f"unauthorized access: {service} accepted a request with {kind}", f"{method} {path} {headers}")


CONVERSATIONS = [console_logins, invalid_credentials, user_without_acls]
