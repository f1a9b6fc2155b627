"""An OAuth identity provider that serves its JWKS and issues tokens."""

import base64
import http.server
import json
import os
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.parse

from support.security.certificates import Certificates
from support.security.logins import PACKAGE, TokenIssuer

ALLOWED = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="
JWT_BEARER = "urn:ietf:params:oauth:grant-type:jwt-bearer"
PASSPHRASE = "key-secret"


def openssl(*arguments, data=None):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, timeout=120)


def from_base64(text):
    return base64.urlsafe_b64decode(text + "==")


def der_signature(raw):
    """Converts an ES256 signature to the DER sequence that OpenSSL verifies."""
    numbers = [int.from_bytes(part, "big") for part in (raw[:32], raw[32:])]
    digits = [number.to_bytes(number.bit_length() // 8 + 1, "big") for number in numbers]
    body = b"".join(bytes([2, len(part)]) + part for part in digits)
    return bytes([0x30, len(body)]) + body


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.server.key_requests.append(time.monotonic())
        if not self.server.serves_keys:
            return self.reply(503, b"")
        with open(self.server.issuer.keys, "rb") as file:
            self.reply(200, file.read())

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if "Authorization" not in self.headers:
            return self.reply_to_assertion(dict(urllib.parse.parse_qsl(body.decode())))
        client, secret = base64.b64decode(self.headers["Authorization"].split()[1]).decode().split(":")
        self.server.token_requests.append(client)
        if client == "unlucky" and self.server.token_requests.count(client) < 3:
            self.reply(503, b"")
        elif secret != f"{client}-secret" or body != b"grant_type=client_credentials&scope=a+b":
            self.reply(401, b'{"error": "invalid_client"}')
        else:
            self.reply(200, json.dumps({"access_token": self.server.issuer.token(client, life=10)}).encode())

    def reply_to_assertion(self, form):
        if form["grant_type"] == JWT_BEARER:
            claims = self.server.verified_claims(form["assertion"])
        else:
            assert form["client_assertion_type"] == "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
            claims = self.server.verified_claims(form["client_assertion"])
        if claims is None:
            return self.reply(401, b'{"error": "invalid_client"}')
        self.server.token_requests.append(claims["iss"])
        self.server.assertions[claims["iss"]] = form, claims
        self.reply(200, json.dumps({"access_token": self.server.issuer.token(claims["iss"], life=10)}).encode())

    def log_message(self, *_):
        pass


class IdentityProvider(http.server.ThreadingHTTPServer):
    """Issues tokens that last ten seconds. The secret of the client NAME is NAME-secret."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = TokenIssuer(directory)
        # The times of the requests for the JWKS, and the clients that have requested tokens.
        self.key_requests, self.token_requests = [], []
        self.serves_keys = True
        # The latest request and claims of each client that has sent a valid assertion.
        self.assertions = {}
        self.client_keys = {name: os.path.join(directory, f"{name}.pem") for name in ("RS256", "ES256")}
        for name, kind in ("RS256", ["RSA"]), ("ES256", ["EC", "-pkeyopt", "ec_paramgen_curve:P-256"]):
            protection = ["-aes256", "-pass", f"pass:{PASSPHRASE}"]
            openssl("genpkey", "-algorithm", *kind, *protection, "-out", self.client_keys[name]).check_returncode()
        self.certificates = Certificates(os.path.join(directory, "certificates"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificates.make("provider"))
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.keys_url, self.token_url = (f"https://localhost:{self.server_port}/{path}" for path in ("keys", "token"))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """Ignores clients that reject the certificate or exit."""

    def verified_claims(self, assertion):
        """Returns the claims of an assertion, or None if it has expired or no client key has signed it."""
        content, _, encoded = assertion.rpartition(".")
        header, claims = (json.loads(from_base64(part)) for part in content.split("."))
        signature = from_base64(encoded)
        with tempfile.NamedTemporaryFile() as file:
            file.write(der_signature(signature) if header["alg"] == "ES256" else signature)
            file.flush()
            key = ["-prverify", self.client_keys[header["alg"]], "-passin", f"pass:{PASSPHRASE}"]
            verified = openssl("dgst", "-sha256", *key, "-signature", file.name, data=content.encode())
        return claims if verified.returncode == 0 and claims["nbf"] <= time.time() < claims["exp"] else None

    def assertion_settings(self, client, algorithm="RS256"):
        return {
            "sasl.oauthbearer.assertion.claim.iss": client,
            "sasl.oauthbearer.assertion.algorithm": algorithm,
            "sasl.oauthbearer.assertion.private.key.file": self.client_keys[algorithm],
            "sasl.oauthbearer.assertion.private.key.passphrase": PASSPHRASE,
        }

    def jaas(self, client, secret=None, trusted=True):
        trust = f' ssl.truststore.type="PEM" ssl.truststore.location="{self.certificates.authority}"'
        return (
            f'{PACKAGE}.oauthbearer.OAuthBearerLoginModule required clientId="{client}" scope="a b" '
            f'clientSecret="{secret or client + "-secret"}"{trust if trusted else ""};'
        )
