"""A node with the console and the schema registry, a Connect worker, and an HTTP client that reports their faults."""

import base64
import collections
import glob
import http.client
import json
import os
import shutil
import subprocess

from confluent_kafka import Producer

import documents
from client import JOURNAL_ENTRIES_MAX
from support.cluster import run
from support.connect.distributed import distributed_worker
from support.schemas.schema_registry import registry_port
from support.security.logins import plain
from target import (
    BACKTRACE,
    CRASH,
    HANG_SECONDS,
    PASSWORD,
    RESIDENT_MB_MAX,
    USERS,
    Finding,
    Target,
    crash,
    peak_resident_mb,
)

CONNECT_GROUP = "connect"
# A Connect worker ends a request after 90 s by itself.
RESPONSE_SECONDS = 2 * HANG_SECONDS
# The user of the conversations in a round that requires authentication. ACLs allow this user everything.
USER = "alice"
ADMIN_LOGIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.jaas.config": plain("admin", PASSWORD),
}
BASIC_AUTH_PACKAGE = "org.apache.kafka.connect.rest.basic.auth.extension"


def basic_authorization(user):
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


class Worker:
    """A Connect worker with the attributes of a `Node` that the checks use."""

    number = "connect"

    def __init__(self, target):
        settings, variables = {}, [BACKTRACE]
        if target.is_secure:
            prefixes = "", "producer.", "consumer.", "admin."
            settings = {prefix + name: value for prefix in prefixes for name, value in ADMIN_LOGIN.items()}
            settings["rest.extension.classes"] = f"{BASIC_AUTH_PACKAGE}.BasicAuthSecurityRestExtension"
            users = target.write_properties("connect-users", dict.fromkeys(USERS, PASSWORD))
            jaas = os.path.join(target.directory, "connect.jaas")
            with open(jaas, "w") as file:
                file.write(f'KafkaConnect {{ {BASIC_AUTH_PACKAGE}.PropertyFileLoginModule required file="{users}"; }};')
            variables.append(f"KAFKA_OPTS=-Djava.security.auth.login.config={jaas}")
        worker = distributed_worker(
            target,
            target.directory,
            target.port_base + 60,
            CONNECT_GROUP,
            session_timeout_ms=6_000,
            scheduled_rebalance_max_delay_ms=0,
            **settings,
        )
        self.command = ["env", *variables, *worker.command, worker.config]
        self.port, self.url, self.log, self.process = worker.port, worker.url, worker.log_path, None

    def start(self):
        with open(self.log, "ab") as output:
            self.process = subprocess.Popen(self.command, stdout=output, stderr=output)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def tail(self, lines):
        with open(self.log, errors="replace") as file:
            return "".join(file.readlines()[-lines:])


class ServiceTarget(Target):
    """One node that serves the console and the registry, and one distributed worker.

    If the target is secure, the node and all three HTTP services require a login.
    """

    def __init__(self, is_secure):
        super().__init__(1, is_secure)
        self.worker = Worker(self)
        self.ports = {"console": self.http_port(1), "registry": registry_port(1), "connect": self.worker.port}
        self.registry_url = f"http://127.0.0.1:{self.ports['registry']}"
        self.nodes[1].write_config(schema_registry_listeners=self.registry_url, console_connect_urls=self.worker.url)
        self.log_positions[self.worker.number] = 0
        # The processes that the node has started since its own start. They must not exit.
        self.children = set()
        settings = {"bootstrap.servers": self.bootstrap, "log_level": 0, "linger.ms": 0}
        if is_secure:
            settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
            settings |= {"sasl.username": "admin", "sasl.password": PASSWORD}
        self.producer = Producer(settings)
        self.authorization = {"Authorization": basic_authorization(USER)} if is_secure else {}

    def write_properties(self, name, properties):
        path = os.path.join(self.directory, name)
        with open(path, "w") as file:
            file.writelines(f"{key}={value}\n" for key, value in properties.items())
        return path

    def start(self, timeout):
        super().start(timeout)
        if self.is_secure:
            admin = (
                "--bootstrap-server",
                self.bootstrap,
                "--command-config",
                self.write_properties("admin", ADMIN_LOGIN),
            )
            resources = "--cluster", "--topic", "*", "--group", "*", "--transactional-id", "*"
            run("acls", *admin, "--add", "--allow-principal", f"User:{USER}", "--operation", "All", *resources)
        self.start_worker()

    def start_worker(self):
        self.worker.start()
        self.wait_until(lambda: self.is_serving("connect", "/health"), "the Connect worker does not become healthy")

    def stop(self):
        # A producer that outlives its round would create its topics in the next round's cluster.
        self.producer.purge()
        self.producer = None
        self.worker.kill()
        super().stop()

    def offending_log_lines(self):
        """The audit log repeats the fuzzed parameters, which can look like a raw float or a Swift type name."""
        return []

    def restart(self, path="/ready"):
        """Kills and starts the node and the worker, which replay their internal topics."""
        self.worker.kill()
        self.read_log(self.worker, self.log_positions[self.worker.number])
        self.children = set()
        super().restart(path)
        try:
            self.start_worker()
            self.check_serving()
        except Finding as finding:
            raise Finding(f"restart: {finding.summary}", finding.details) from None

    def is_serving(self, service, path):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[service], timeout=10)
        try:
            connection.request("GET", path, headers=self.authorization)
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def check_serving(self):
        self.check()
        for service, path in ("registry", "/subjects?limit=1"), ("console", "/api/session"), ("connect", "/connectors"):
            self.wait_until(lambda: self.is_serving(service, path), f"hang: {service} does not serve {path}")

    def check(self):
        """Raises a Finding if the node, a child process or the worker has crashed or uses too much memory."""
        if not self.finding:
            self.finding = self.fault(self.nodes[1]) or (self.worker.process and self.fault(self.worker))
        if self.finding:
            raise self.finding

    def fault(self, server):
        start = self.log_positions[server.number]
        has_crashed = CRASH.search(self.read_log(server, start)) or server.process.poll() is not None
        children = set() if server is self.worker else self.children
        if server is not self.worker and not has_crashed:
            children |= child_processes(server.process.pid)
        if has_crashed or not all(os.path.exists(f"/proc/{pid}") for pid in children):
            # The runtime needs time to print the backtrace. A node outlives the crash of its child process.
            try:
                server.process.wait(HANG_SECONDS / 2)
            except subprocess.TimeoutExpired:
                if not has_crashed:
                    return Finding("crash: a child process of the node has exited", server.tail(40))
            return crash(server, self.read_log(server, start))
        peak = max(map(peak_resident_mb, [server.process.pid, *children]))
        self.peak_mb = max(self.peak_mb, peak)
        if peak > RESIDENT_MB_MAX:
            name = "the Connect worker" if server is self.worker else "the node or its child process"
            return Finding(f"memory: {name} exceeded {RESIDENT_MB_MAX} MB", f"It used {peak} MB.")
        return None

    def produce(self, topic, records):
        """Writes records, which are tuples of a key, a value and optionally headers."""
        for key, value, *headers in records:
            self.producer.produce(topic, value, key, headers=headers[0] if headers else None)
        self.wait_until(lambda: self.producer.flush(0.2) == 0, "hang: the node does not acknowledge records")

    def save_logs(self, directory):
        super().save_logs(directory)
        if os.path.exists(self.worker.log):
            shutil.copy(self.worker.log, os.path.join(directory, "worker.log"))


def child_processes(pid):
    children = set()
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        try:
            with open(path) as file:
                children.update(map(int, file.read().split()))
        except (FileNotFoundError, ProcessLookupError):
            # The thread has exited since the directory was listed.
            continue
    return children


class ServiceClient:
    """Sends HTTP requests, keeps a journal of them, and counts their statuses."""

    def __init__(self, target, statuses):
        """`statuses` maps the name of each kind of request to a Counter of the statuses of its responses."""
        self.target, self.statuses = target, statuses
        self.journal = collections.deque(maxlen=JOURNAL_ENTRIES_MAX)
        # The headers of each user's console session.
        self.sessions = {}
        self.last_cookies = []

    def log_in(self, body, address=None):
        """Sends a login request to the console. Returns the headers of the new session, or None if the login fails."""
        _, anonymous = self.send("console", "GET", "/api/session", kind="read", headers={"Cookie": ""})
        headers = {"Cookie": "", "X-CSRF-Token": anonymous["csrfToken"]}
        status, session = self.send("console", "POST", "/api/login", body, "login", headers, address)
        return {"Cookie": "; ".join(self.last_cookies), "X-CSRF-Token": session["csrfToken"]} if status == 200 else None

    def console_session(self, user):
        """Returns the headers of a user's console session, and logs the user in if necessary."""
        if not self.sessions.get(user):
            self.sessions[user] = self.log_in({"username": user, "password": PASSWORD})
        if not self.sessions[user]:
            raise Finding(f"login: the console rejects the correct password of {user}", str(self.journal[-1]))
        return self.sessions[user]

    def send(self, service, method, path, body=None, kind=None, headers=None, address=None):
        """Returns the status and the body of the response. A JSON body is parsed, unless it is very large.

        If the target is secure, the request comes from `USER`, unless `headers` has a cookie or other credentials.
        `address` is the source address of the connection.
        """
        headers = headers or {}
        if not self.target.is_secure or headers.keys() & {"Cookie", "Authorization"}:
            return self.exchange(service, method, path, body, kind, headers, address)
        credentials = self.console_session(USER) if service == "console" else self.target.authorization
        status, content = self.exchange(service, method, path, body, kind, headers | credentials, address)
        # A fuzzed request can end the session or replace it.
        if service == "console" and path in ("/api/login", "/api/logout"):
            self.sessions.pop(USER)
        return status, content

    def exchange(self, service, method, path, body, kind, headers, address):
        data = body if body is None or isinstance(body, bytes) else documents.to_bytes(documents.encode(body))
        entry = [f"{service} {method} {path[:2_000]} {(data or b'')[:20_000]!r}", "no response"]
        self.journal.append(entry)
        name = f"{service}: {kind or method}"
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.target.ports[service], RESPONSE_SECONDS, address and (address, 0)
        )
        try:
            connection.request(method, path, data, {"Content-Type": "application/json", **headers})
            response = connection.getresponse()
            content = response.read()
        except TimeoutError:
            self.target.check()
            raise Finding(f"hang: {name} has no response", entry[0]) from None
        except (OSError, http.client.HTTPException) as error:
            # A process that has crashed closes its connections before it can be seen to exit.
            self.target.check_serving()
            # The server may close the connection while the client is still sending a URL that is too long.
            if len(path) > 8_000:
                return 414, None
            raise Finding(f"dropped connection: {name}", f"{error!r}\n{entry[0]}") from None
        finally:
            connection.close()
        self.last_cookies = [cookie.split(";")[0] for cookie in response.headers.get_all("Set-Cookie", [])]
        entry[1] = f"{response.status} {content[:200]!r}"
        self.statuses[name][response.status] += 1
        # The endpoints that end in /schema return the text of a schema, which need not be JSON.
        is_json = "json" in response.getheader("Content-Type", "") and not path.split("?")[0].endswith("/schema")
        if not is_json or not 0 < len(content) <= 1 << 20:
            return response.status, None
        try:
            return response.status, json.loads(content, parse_int=lambda text: int(text) if len(text) < 100 else text)
        except ValueError as error:
            raise Finding(f"malformed response: {name}", f"{error}\n{entry[0]}\n{content[:2_000]!r}") from None
