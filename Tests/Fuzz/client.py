"""A client that sends any API version, tracks unanswered requests and counts coverage."""

import collections
import time
from dataclasses import dataclass, field
from typing import NamedTuple

from support.clients import schemas
from support.clients.raw_client import RawClient, decode, encode_request, sized
from target import HANG_SECONDS, PASSWORD, Finding

# These requests wait for other group members, so a missing response is not a hang.
BARRIER_APIS = {"JoinGroup", "SyncGroup"}
IN_FLIGHT_MAX = 200
# Larger responses are received but not decoded, which would take Python seconds.
DECODED_BYTES_MAX = 1 << 20
JOURNAL_ENTRIES_MAX = 2_000
LOGIN_SECONDS = 10


class Route(NamedTuple):
    """A listener of a node, and the user to authenticate as. No SASL exchange takes place if `user` is None."""

    node: int
    is_controller: bool
    user: str | None


@dataclass
class ApiCoverage:
    sent: int = 0
    mutated: int = 0
    # Responses without any error code.
    accepted: int = 0
    mutated_accepted: int = 0
    # Counts by (is_controller, version).
    versions: collections.Counter = field(default_factory=collections.Counter)
    errors: set = field(default_factory=set)


def decode_response(api, version, frame):
    try:
        return decode(api, version, frame)
    except AssertionError as error:
        raise Finding(f"malformed response: {api} v{version}", f"{error}\n{frame[:400].hex()}") from None


def allowed_wait(api, value):
    """Seconds after which a request without a response counts as a hang."""
    if api in BARRIER_APIS:
        return float("inf")
    return HANG_SECONDS + max(0, value.get("TimeoutMs", 0), value.get("MaxWaitMs", 0)) / 1000


class Client:
    def __init__(self, target, coverage):
        self.target = target
        self.coverage = coverage
        self.connections = {}
        # Connections whose request got no prompt response, each with a deadline and the request.
        self.in_flight = collections.deque()
        self.journal = collections.deque(maxlen=JOURNAL_ENTRIES_MAX)

    def connect(self, route):
        port = self.target.controller_port if route.is_controller else self.target.port
        connection = RawClient(port(route.node), timeout=LOGIN_SECONDS)
        if self.target.is_secure and route.user is not None:
            token = f"\0{route.user}\0{PASSWORD}".encode()
            for api, value in ("SaslHandshake", {"Mechanism": "PLAIN"}), ("SaslAuthenticate", {"AuthBytes": token}):
                try:
                    connection.send(sized(encode_request(api, 1, value, "fuzz")))
                    if connection.poll(LOGIN_SECONDS) is None:
                        raise TimeoutError(f"no response to {api}")
                except OSError:
                    connection.close()
                    raise
        return connection

    def send(self, route, api, version, value, seconds, client_id="fuzz", is_mutated=False):
        """Returns the decoded response, or None if the connection closed or no response came within `seconds`."""
        entry = [
            f"{route} client.id={schemas.abbreviate(client_id)} {api} v{version} {schemas.abbreviate(value)}",
            "closed",
        ]
        self.journal.append(entry)
        counts = self.coverage[api]
        connection = self.connections.pop(route, None)
        try:
            connection = connection or self.connect(route)
            connection.send(sized(encode_request(api, version, value, client_id)))
            counts.sent += 1
            counts.mutated += is_mutated
            counts.versions[route.is_controller, version] += 1
            if api == "Produce" and value["Acks"] == 0:
                entry[1] = "no response expected"
                connection.close()
                return None
            frame = connection.poll(seconds)
        except OSError:
            if connection:
                connection.close()
            self.target.check()
            return None
        if frame is None:
            entry[1] = "in flight"
            self.in_flight.append((connection, time.monotonic() + allowed_wait(api, value), api, entry))
            self.target.check()
            return None
        self.connections[route] = connection
        if len(frame) > DECODED_BYTES_MAX:
            entry[1] = f"{len(frame)} bytes"
            # The response may have throttled the connection.
            self.disconnect(route)
            return None
        decoded = decode_response(api, version, frame)
        errors = schemas.error_codes(decoded)
        entry[1] = f"errors {sorted(errors)}" if errors else "ok"
        counts.errors |= errors
        counts.accepted += not errors
        counts.mutated_accepted += is_mutated and not errors
        if decoded.get("ThrottleTimeMs"):
            # The broker does not read from a throttled connection.
            self.disconnect(route)
        return decoded

    def check_in_flight(self):
        """Raises a Finding for an overdue response. Returns whether a response is due within the hang timeout."""
        waiting, self.in_flight = self.in_flight, collections.deque()
        overdue = None
        for index, (connection, deadline, api, entry) in enumerate(waiting):
            try:
                is_done = connection.poll(0) is not None
            except OSError:
                is_done = True
            if not is_done and time.monotonic() > deadline:
                overdue = Finding(f"hang: no response to {api}", entry[0])
            elif not is_done and len(waiting) - index <= IN_FLIGHT_MAX:
                self.in_flight.append((connection, deadline, api, entry))
                continue
            connection.close()
        if overdue:
            raise overdue
        return any(deadline - time.monotonic() < HANG_SECONDS for _, deadline, _, _ in self.in_flight)

    def disconnect(self, route):
        if route in self.connections:
            self.connections.pop(route).close()

    def close(self):
        for route in list(self.connections):
            self.disconnect(route)
        while self.in_flight:
            self.in_flight.pop()[0].close()
