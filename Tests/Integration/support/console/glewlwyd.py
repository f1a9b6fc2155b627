"""Glewlwyd, a real OpenID Connect provider, and nginx as a reverse proxy in front of the console."""

import json
import os
import secrets
import shutil
import sqlite3
import subprocess
import urllib.request

from support.cluster import port_is_free
from support.connect.databases import eventually
from support.security.certificates import Certificates

SCHEMA = "/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"
PASSWORD = "correct horse"


class Service:
    """A server process that has its own directory, and runs until the `with` block ends."""

    def __init__(self, directory, port):
        self.directory, self.port, self.process = directory, port, None
        os.mkdir(directory)

    def write(self, name, text):
        with open(path := os.path.join(self.directory, name), "w") as file:
            file.write(text)
        return path

    def run(self, name, *arguments):
        program = shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
        assert program, f"{name} is not installed. Run `make deps`."
        with open(os.path.join(self.directory, "log"), "ab") as log:
            self.process = subprocess.Popen([program, *arguments], stdout=log, stderr=log)
        eventually(lambda: not port_is_free(self.port), f"{name} to listen")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process:
            self.process.kill()
            self.process.wait()


class ReverseProxy(Service):
    """nginx, which serves the console over HTTPS at `url`, below a path prefix."""

    def __init__(self, directory, port):
        super().__init__(directory, port)
        self.url = f"https://tools.localhost:{port}/kafka/"

    def start(self, console_port):
        certificate = Certificates(os.path.join(self.directory, "certificates")).make("proxy")
        paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        config = f"""
            daemon off; master_process off; pid pid; events {{}}
            http {{
              access_log off; {paths}
              server {{
                listen 127.0.0.1:{self.port} ssl; ssl_certificate {certificate}; ssl_certificate_key {certificate};
                location /kafka/ {{
                  proxy_pass http://127.0.0.1:{console_port}/;
                  proxy_http_version 1.1;
                  proxy_set_header Host $http_host;
                  proxy_cookie_path / /kafka/;
                }}
              }}
            }}"""
        self.run("nginx", "-p", self.directory, "-e", "stderr", "-c", self.write("nginx.conf", config))


class Glewlwyd(Service):
    """A provider whose access tokens have the user's name in the claim `username`, and the audience `openid kafka`."""

    def __init__(self, directory, port):
        super().__init__(directory, port)
        self.url = f"http://127.0.0.1:{port}"
        self.issuer = f"{self.url}/api/oidc"
        self.secret = secrets.token_hex()

    def start(self, redirect_url, users, token_seconds):
        database, pages = (os.path.join(self.directory, name) for name in ("database", "pages"))
        with open(SCHEMA) as schema, sqlite3.connect(database) as connection:
            connection.executescript(schema.read())
        connection.close()
        # Debian's package links the configuration of the login page to a directory instead of the file.
        shutil.copytree("/usr/share/glewlwyd/webapp", pages, ignore=shutil.ignore_patterns("config.json"))
        shutil.copy("/etc/glewlwyd/config-2.7.json/config.json", pages)
        types = {"html": "text/html", "css": "text/css", "js": "text/javascript", "json": "application/json"}
        listed = ",".join(f'{{extension=".{name}"; mime_type="{kind}"; compress=0}}' for name, kind in types.items())
        config = f"""
            port={self.port}; bind_address="127.0.0.1"; external_url="{self.url}"; login_url="login.html"
            api_prefix="api"; log_mode="console"; log_level="INFO"; cookie_secure=0; hash_algorithm="SHA512"
            session_key="SESSION"; admin_scope="g_admin"; profile_scope="g_profile"
            static_files_path="{pages}/"; static_files_mime_types=({listed})
            user_module_path="/usr/lib/glewlwyd/user"; client_module_path="/usr/lib/glewlwyd/client"
            user_auth_scheme_module_path="/usr/lib/glewlwyd/scheme"; plugin_module_path="/usr/lib/glewlwyd/plugin"
            user_middleware_module_path="{pages}/img"
            database={{type="sqlite3"; path="{database}"}}"""
        self.run("glewlwyd", "-c", self.write("glewlwyd.conf", config))
        admin = self.log_in("admin", "password")
        admin("POST", "scope/", {"name": "kafka", "display_name": "Kafka", "password_required": True, "scheme": {}})
        admin("POST", "mod/plugin/", {"module": "oidc", "name": "oidc", "parameters": self.plugin(token_seconds)})
        client = {"client_id": "console", "name": "Console", "confidential": True, "client_secret": self.secret}
        client |= {"redirect_uri": [redirect_url], "authorization_type": ["code", "refresh_token"], "scope": []}
        admin("POST", "client/", client | {"token_endpoint_auth_method": ["client_secret_basic"]})
        for user in users:
            admin("POST", "user/", {"username": user, "password": PASSWORD, "scope": ["openid", "kafka", "g_profile"]})
            self.log_in(user)("PUT", "auth/grant/console", {"scope": "openid kafka"})

    def plugin(self, token_seconds):
        private = subprocess.run(["openssl", "genrsa", "2048"], check=True, capture_output=True, text=True).stdout
        public = subprocess.run(
            ["openssl", "rsa", "-pubout"], input=private, check=True, capture_output=True, text=True
        )
        return {
            "iss": self.issuer,
            "jwt-type": "rsa",
            "jwt-key-size": "256",
            "key": private,
            "cert": public.stdout,
            "jwks-show": True,
            "access-token-duration": token_seconds,
            "refresh-token-duration": 3600,
            "refresh-token-one-use": "always",
            "code-duration": 600,
            "auth-type-code-enabled": True,
            "auth-type-refresh-enabled": True,
            "pkce-allowed": True,
            "pkce-required": True,
            "oauth-as-iss-id": True,
            "subject-type": "public",
            "allowed-scope": ["openid", "kafka"],
            "additional-parameters": [{"user-parameter": "username", "token-parameter": "username"}],
        }

    def log_in(self, user, password=PASSWORD):
        """Returns a function that calls the provider's API as this user."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

        def call(method, path, body=None):
            data = body and json.dumps(body).encode()
            request = urllib.request.Request(
                f"{self.url}/api/{path}", data, {"Content-Type": "application/json"}, method=method
            )
            with opener.open(request, timeout=90) as response:
                return response.read()

        call("POST", "auth/", {"username": user, "password": password})
        return call
