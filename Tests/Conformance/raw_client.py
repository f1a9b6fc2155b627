"""A client that encodes any request of any version from the schemas and returns the raw response bytes."""

import os
import socket
import struct
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "Formats", "WireMessagesTests"))
sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "Integration"))

import independent_codec as codec  # noqa: E402

MESSAGES = codec.load(("WireMessages",))
API_NAMES = {
    message["key"]: name.removesuffix("Request") for name, message in MESSAGES.items() if message["kind"] == "request"
}


def is_flexible(message, version):
    return message["flexible"] is not None and version >= message["flexible"]


def frame(api, version, **fields):
    """A request with its length prefix. Fields that are not given have their defaults."""
    message = MESSAGES[f"{api}Request"]
    header = struct.pack(">hhih3s", message["key"], version, 7, 3, b"raw")
    body = header + (b"\0" if is_flexible(message, version) else b"") + codec.encode(message, fields, version)
    return struct.pack(">i", len(body)) + body


def decode(api, version, response):
    message = MESSAGES[f"{api}Response"]
    return codec.decode(
        message, response[5 if is_flexible(message, version) and api != "ApiVersions" else 4 :], version
    )


def zigzag(value):
    return codec.varint(value << 1 if value >= 0 else (-value << 1) - 1)


def record(value):
    """One record without a key, for `cluster.batch`."""
    body = b"\0\0\0" + zigzag(-1) + zigzag(len(value)) + value + b"\0"
    return zigzag(len(body)) + body


def until(condition, what, seconds=60):
    """Polls `condition` and returns its first true result."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting until {what}")
        time.sleep(0.05)
    return result


class RawClient:
    """One connection. With `user`, it authenticates by SASL/PLAIN with the password `secret`."""

    def __init__(self, port, user=None, receive_buffer=None):
        self.socket = socket.socket()
        self.socket.settimeout(120)
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.connect(("127.0.0.1", port))
        if user:
            self.call("SaslHandshake", 1, Mechanism="PLAIN")
            result = self.call("SaslAuthenticate", 1, AuthBytes=f"\0{user}\0secret".encode())
            assert result["ErrorCode"] == 0, result

    def close(self):
        self.socket.close()

    def read(self, count):
        data = bytearray()
        while len(data) < count:
            try:
                piece = self.socket.recv(min(count - len(data), 1 << 20))
            except ConnectionResetError:
                piece = b""
            if not piece:
                return None
            data += piece
        return bytes(data)

    def receive(self):
        """The next response without its length prefix, or None if the server closed the connection."""
        size = self.read(4)
        return size and self.read(codec.decode_binary(">i", size)[0])

    def exchange(self, request):
        self.socket.sendall(request)
        return self.receive()

    def call(self, api, version, **fields):
        response = self.exchange(frame(api, version, **fields))
        assert response is not None, f"the server closed the connection instead of responding to {api}"
        return decode(api, version, response)

    def create_topic(self, name, partitions=1, **configs):
        """Creates a topic, waits until this broker leads all its partitions, and returns its id."""
        (result,) = self.call(
            "CreateTopics",
            7,
            TimeoutMs=30000,
            Topics=[
                {
                    "Name": name,
                    "NumPartitions": partitions,
                    "ReplicationFactor": 1,
                    "Configs": [{"Name": key.replace("_", "."), "Value": value} for key, value in configs.items()],
                }
            ],
        )["Topics"]
        assert result["ErrorCode"] == 0, result
        latest = [{"Name": name, "Partitions": [{"PartitionIndex": n, "Timestamp": -1} for n in range(partitions)]}]
        until(
            lambda: all(
                partition["ErrorCode"] == 0
                for partition in self.call("ListOffsets", 5, ReplicaId=-1, Topics=latest)["Topics"][0]["Partitions"]
            ),
            f"{name} has a leader",
        )
        return result["TopicId"]

    def produce(self, topic, batches):
        """Sends (partition, batch) pairs in one request and returns the partition responses."""
        return self.call(
            "Produce",
            8,
            Acks=-1,
            TimeoutMs=100000,
            TopicData=[
                {"Name": topic, "PartitionData": [{"Index": index, "Records": data} for index, data in batches]}
            ],
        )["Responses"][0]["PartitionResponses"]
