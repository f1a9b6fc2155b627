"""The Metadata request of the Kafka protocol, so that this package does not depend on a client library."""

import socket
import struct
from typing import BinaryIO

_API_KEY, _VERSION = 3, 4
_TIMEOUT_SECONDS = 5


def partition_leaders(address: tuple[str, int], topic: str) -> dict[int, int]:
    """Returns the leader of each partition of `topic` according to one broker, or -1 if a partition has no leader.

    The result is empty if the broker does not know the topic. The request does not create the topic.
    Raises OSError if the broker does not respond.
    """
    header = struct.pack(">hhi", _API_KEY, _VERSION, 0) + _string("martlet-fixture")
    request = header + struct.pack(">i", 1) + _string(topic) + struct.pack(">?", False)
    with socket.create_connection(address, _TIMEOUT_SECONDS) as connection, connection.makefile("rb") as response:
        connection.sendall(struct.pack(">i", len(request)) + request)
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
