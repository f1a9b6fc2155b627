"""An OpenID Connect provider whose responses a test can falsify. It accepts a code any number of times."""

import base64
import hashlib
import http.server
import json
import secrets
import threading
import time
import urllib.parse

from support.security.logins import in_base64

CLIENT_ID, CLIENT_SECRET = "console", "secret:with+signs"


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status, body):
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        provider = self.server
        if provider.is_down:
            return
        if self.path == "/keys":
            with open(provider.tokens.keys) as file:
                return self.reply(200, json.load(file))
        paths = {"authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
        self.reply(200, {"issuer": provider.url} | {name: f"{provider.url}/{path}" for name, path in paths.items()})

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.server.is_down:
            return
        client = base64.b64decode(self.headers["Authorization"].split()[1]).decode().split(":")
        if [urllib.parse.unquote_plus(part) for part in client] != [CLIENT_ID, CLIENT_SECRET]:
            return self.reply(401, {"error": "invalid_client"})
        response = self.server.token_response(form)
        self.reply(200 if response else 400, response or {"error": "invalid_grant"})

    def log_message(self, *_):
        pass


class Grant:
    """The login of one user at the provider. `id_claims` and `response` override members of the token response."""

    def __init__(self, user, request, life=600, id_claims=None, response=None):
        self.user, self.request, self.life = user, request, life
        self.id_claims, self.response = id_claims or {}, response or {}
        self.code, self.refresh_token, self.refreshes = secrets.token_hex(), None, 0

    @property
    def redirect(self):
        """The query parameters with which the provider sends the browser back."""
        return {"code": self.code, "state": self.request["state"]}


class ScriptedProvider(http.server.ThreadingHTTPServer):
    """A provider that signs with the `TokenIssuer` `tokens`. While `is_down` is set, it closes every connection."""

    def __init__(self, tokens):
        super().__init__(("127.0.0.1", 0), Handler)
        self.tokens, self.grants, self.is_down = tokens, [], False
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def settings(self, redirect_url):
        return {
            "console.oidc.issuer.url": self.url,
            "console.oidc.client.id": CLIENT_ID,
            "console.oidc.client.secret": CLIENT_SECRET,
            "console.oidc.redirect.url": redirect_url,
        }

    def authorize(self, url, user, **script):
        """Logs a user in at the authorization URL, and returns the grant."""
        assert url.startswith(f"{self.url}/authorize?"), url
        grant = Grant(user, dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(url).query)), **script)
        self.grants.append(grant)
        return grant

    def token_response(self, form):
        """Returns the tokens for a valid request, or None. Each refresh token can be used once."""
        if form["grant_type"] == "refresh_token":
            grant = next((grant for grant in self.grants if grant.refresh_token == form["refresh_token"]), None)
            if grant:
                grant.refreshes += 1
            return grant and self.issue(grant)
        grant = next((grant for grant in self.grants if grant.code == form["code"]), None)
        proof = in_base64(hashlib.sha256(form["code_verifier"].encode()).digest()), form["redirect_uri"]
        return grant and proof == (grant.request["code_challenge"], grant.request["redirect_uri"]) and self.issue(grant)

    def issue(self, grant):
        now = int(time.time())
        claims = {"iss": self.url, "aud": CLIENT_ID, "sub": "pairwise-id", "iat": now, "exp": now + 600}
        grant.refresh_token = secrets.token_hex()
        return {
            "access_token": self.tokens.token(grant.user, grant.life),
            "id_token": self.tokens.sign(claims | {"nonce": grant.request["nonce"]} | grant.id_claims),
            "refresh_token": grant.refresh_token,
        } | grant.response
