"""The Metadata request of the Kafka protocol, so that this package does not depend on a client library."""

from __future__ import annotations

import socket
import ssl
import struct
from typing import BinaryIO

from .security import Security

# The API key and the version of each request.
_METADATA, _SASL_HANDSHAKE, _SASL_AUTHENTICATE = (3, 4), (17, 1), (36, 0)
_TIMEOUT_SECONDS = 5


def partition_leaders(address: tuple[str, int], topic: str, security: Security | None) -> dict[int, int]:
    """Returns the leader of each partition of `topic` according to one broker, or -1 if a partition has no leader.

    The result is empty if the broker does not know the topic. The request does not create the topic.
    Raises OSError if the broker does not respond.
    """
    with _connect(address, security) as connection, connection.makefile("rb") as response:
        if security and security.mechanism:
            _log_in(connection, response, security)
        _send(connection, _METADATA, struct.pack(">i", 1) + _string(topic) + struct.pack(">?", False))
        _, _, _, broker_count = _read(response, ">iiii")  # The size, the correlation ID and the throttle time.
        for _ in range(broker_count):
            _read(response, ">i")  # The node ID.
            _skip_string(response)  # The host.
            _read(response, ">i")  # The port.
            _skip_string(response)  # The rack.
        _skip_string(response)  # The cluster ID.
        _read(response, ">iih")  # The controller, the number of topics and the topic's error code.
        _skip_string(response)  # The topic's name.
        _, partition_count = _read(response, ">?i")
        leaders = {}
        for _ in range(partition_count):
            _, partition, leader = _read(response, ">hii")
            leaders[partition] = leader
            for _ in ("replicas", "in-sync replicas"):
                (count,) = _read(response, ">i")
                _read(response, f">{count}i")
        return leaders


def _connect(address: tuple[str, int], security: Security | None) -> socket.socket:
    connection = socket.create_connection(address, _TIMEOUT_SECONDS)
    if not (security and security.protocol.endswith("SSL")):
        return connection
    return ssl.create_default_context(cafile=security.ca_file).wrap_socket(connection, server_hostname=address[0])


def _log_in(connection: socket.socket, response: BinaryIO, security: Security) -> None:
    """Logs in with SASL/PLAIN, and raises PermissionError if the broker rejects the login."""
    token = f"\0{security.username}\0{security.password}".encode()
    requests = (_SASL_HANDSHAKE, _string("PLAIN")), (_SASL_AUTHENTICATE, struct.pack(">i", len(token)) + token)
    for api, body in requests:
        _send(connection, api, body)
        size, _, error = _read(response, ">iih")
        _read(response, f">{size - 6}s")
        if error:
            raise PermissionError(f"The broker rejected the SASL/PLAIN login with the error code {error}.")


def _send(connection: socket.socket, api: tuple[int, int], body: bytes) -> None:
    request = struct.pack(">hhi", *api, 0) + _string("martlet-fixture") + body
    connection.sendall(struct.pack(">i", len(request)) + request)


def _string(text: str) -> bytes:
    encoded = text.encode()
    return struct.pack(">h", len(encoded)) + encoded


def _read(stream: BinaryIO, layout: str) -> tuple:
    size = struct.calcsize(layout)
    data = stream.read(size)
    if len(data) < size:
        raise ConnectionResetError("The broker closed the connection before the end of its response.")
    return struct.unpack(layout, data)


def _skip_string(stream: BinaryIO) -> None:
    (length,) = _read(stream, ">h")
    _read(stream, f">{max(length, 0)}s")
