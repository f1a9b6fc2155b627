"""The raw Kafka protocol client of all Python tests, benchmarks and fuzzers.

The client encodes any version of any request with the independent codec. Field names follow the message schemas in
`Definitions`, and omitted fields have their defaults. The module also builds record batches.
"""

import io
import os
import select
import socket
import struct
import sys
import time

from support import ROOT

sys.path.append(os.path.join(ROOT, "Tests", "Unit", "Formats", "WireMessagesTests"))

import independent_codec as codec  # noqa: E402

MESSAGES = codec.load()
API_NAMES = {
    message["key"]: name.removesuffix("Request") for name, message in MESSAGES.items() if message["kind"] == "request"
}
PRIVATE_APIS = {name for key, name in API_NAMES.items() if key >= 20_000}
# The fields of an ApiVersions v3 request whose response also lists the private APIs.
AS_MARTLET = dict(ClientSoftwareName="martlet", ClientSoftwareVersion="1")
CLIENT_ID, CORRELATION_ID = "raw", 7


def sized(data):
    """Prepends the four-byte length prefix of a frame."""
    return struct.pack(">i", len(data)) + data


def string(text):
    """Encodes a string as the non-flexible versions do."""
    return codec.encode_one(None, "string", text, 0, compact=False)


def compact_string(text):
    """Encodes a nullable string as the flexible versions do."""
    return codec.encode_one(None, "string", text, 0, compact=True)


def is_flexible(message, version):
    return message["flexible"] is not None and version >= message["flexible"]


def request_header(key, version, flexible, client_id=CLIENT_ID, correlation_id=CORRELATION_ID):
    fields = dict(RequestApiKey=key, RequestApiVersion=version, CorrelationId=correlation_id, ClientId=client_id)
    return codec.encode(MESSAGES["RequestHeader"], fields, 2 if flexible else 1)


def encode_request(api, version, fields, client_id=CLIENT_ID, correlation_id=CORRELATION_ID):
    """Encodes the header and the body of a request, without the length prefix."""
    message = MESSAGES[f"{api}Request"]
    header = request_header(message["key"], version, is_flexible(message, version), client_id, correlation_id)
    return header + codec.encode(message, fields, version)


def frame(api, version, client_id=CLIENT_ID, correlation_id=CORRELATION_ID, **fields):
    """Encodes a request with its length prefix."""
    return sized(encode_request(api, version, fields, client_id, correlation_id))


def decode(api, version, response, correlation_id=CORRELATION_ID):
    """Decodes a response that has no length prefix. Fails if the header is unexpected or if any bytes remain."""
    message = MESSAGES[f"{api}Response"]
    header_version = 1 if is_flexible(message, version) and api != "ApiVersions" else 0
    header = codec.encode(MESSAGES["ResponseHeader"], {"CorrelationId": correlation_id}, header_version)
    assert response.startswith(header), f"unexpected response header: {response[: len(header)]}"
    return codec.decode(message, response[len(header) :], version)


def read_frame(connection):
    """Reads exactly one frame from a socket, and returns the frame without its length prefix.

    Returns None if the peer has closed or reset the connection. This function is for tests that manage their own
    sockets, such as proxies and TLS clients.
    """

    def read(count):
        data = bytearray()
        while len(data) < count and (piece := connection.recv(min(count - len(data), 1 << 20))):
            data += piece
        return bytes(data) if len(data) == count else None

    try:
        prefix = read(4)
        return prefix and read(int.from_bytes(prefix))
    except ConnectionError:
        return None


def produce_fields(topic, batches, acks=-1, timeout_ms=30_000):
    """Returns the fields of a Produce request for pairs of a partition and a batch."""
    partitions = [{"Index": index, "Records": data} for index, data in batches]
    return dict(Acks=acks, TimeoutMs=timeout_ms, TopicData=[{"Name": topic, "PartitionData": partitions}])


def commit_fields(group, topic, offsets, metadata=""):
    """Returns the fields of an OffsetCommit request. `offsets` maps each partition to its offset."""
    partitions = [
        {"PartitionIndex": index, "CommittedOffset": offset, "CommittedMetadata": metadata}
        for index, offset in offsets.items()
    ]
    return dict(GroupId=group, Topics=[{"Name": topic, "Partitions": partitions}])


def zigzag(value):
    """Encodes a signed varint."""
    return codec.varint(value << 1 if value >= 0 else (-value << 1) - 1)


def record_field(data):
    """Prepends the varint length that records use. `data` may be None."""
    return zigzag(-1) if data is None else zigzag(len(data)) + data


def record(value, key=None, offset_delta=0, headers=()):
    """Encodes one record for `batch`. `headers` contains pairs of a name and a value."""
    body = b"\0\0" + zigzag(offset_delta) + record_field(key) + record_field(value) + zigzag(len(headers))
    return record_field(body + b"".join(record_field(name) + record_field(data) for name, data in headers))


def crc32c(data):
    """The checksum of batches (CRC-32C)."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def batch(records, count, attributes=0, producer=-1, sequence=-1):
    """Builds a record batch with its checksum from `count` encoded records. `attributes` selects the codec."""
    body = struct.pack(">hiqqqhii", attributes, count - 1, 1, 1, producer, min(producer, 0), sequence, count)
    body += records
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def until(condition, what, seconds=60):
    """Polls `condition` and returns its first true result."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting until {what}")
        time.sleep(0.05)
    return result


class ConnectionClosed(ConnectionResetError):
    """The server closed the connection in an orderly way, without a TCP reset."""


class RawClient:
    """One connection to a listener."""

    def __init__(self, address, user=None, *, timeout=10, source=None, receive_buffer=None, client_id=CLIENT_ID):
        """Connects to `address`, which is either `host:port` or a port on the loopback interface.

        With `user`, the client authenticates by SASL/PLAIN with the password `secret`. `timeout` limits each socket
        operation, in seconds. `source` is the local IP address to bind.
        """
        host, _, port = str(address).rpartition(":")
        self.client_id, self.buffer = client_id, bytearray()
        self.socket = socket.socket()
        try:
            self.socket.settimeout(timeout)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if receive_buffer:
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
            if source:
                self.socket.bind((source, 0))
            self.socket.connect((host or "127.0.0.1", int(port)))
        except OSError:
            self.close()
            raise
        if user:
            self.log_in(user, "secret")

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.close()

    # Frames

    def send(self, data):
        self.socket.sendall(data)

    def receive(self):
        """Returns the next response without its length prefix, or None if the server closed the connection."""
        try:
            return self.poll()
        except ConnectionResetError:
            return None

    def poll(self, seconds=None):
        """Returns the next response without its length prefix. Raises ConnectionResetError if the server closes first.

        With `seconds`, returns None if the response is still incomplete after that time. A later call continues to
        read the same response.
        """
        deadline = None if seconds is None else time.monotonic() + seconds
        while len(self.buffer) < (end := 4 + int.from_bytes(self.buffer[:4])):
            if deadline is not None:
                poller = select.poll()
                poller.register(self.socket, select.POLLIN)
                if not poller.poll(max(0, deadline - time.monotonic()) * 1000):
                    return None
            if not (data := self.socket.recv(1 << 20)):
                raise ConnectionClosed("the server closed the connection")
            self.buffer += data
        response = bytes(self.buffer[4:end])
        del self.buffer[:end]
        return response

    def expect_response(self):
        """Returns the next response without its length prefix. Fails the test if the server closes the connection."""
        try:
            return self.poll()
        except ConnectionClosed:
            raise AssertionError("the server closed the connection instead of responding") from None

    def exchange(self, request):
        self.send(request)
        return self.receive()

    def call(self, api, version, **fields):
        """Sends a request and returns the decoded response."""
        self.send(frame(api, version, self.client_id, **fields))
        return decode(api, version, self.expect_response())

    # Requests that kafka-python encodes, as a check that does not depend on Martlet's schemas. Each `spec` is a
    # `RequestSpec` of the conformance tests.

    def send_spec(self, spec, version):
        request = spec.make(version)
        request.API_VERSION = version
        request.with_header(CORRELATION_ID, self.client_id)
        self.send(sized(request.encode(header=True)))

    def receive_spec(self, spec, version):
        """Reads and decodes a response. Fails if any bytes remain after decoding."""
        response = self.expect_response()
        header = io.BytesIO(response)
        spec.response.parse_header(header, version=version)
        flexible = spec.response.flexible_version_q(version)
        decode_body = spec.response._struct.compiled_decode_from(
            version, compact=flexible, tagged=flexible, data_class=spec.response[None]
        )
        decoded, end = decode_body(memoryview(response), header.tell())
        assert end == len(response), f"{len(response) - end} bytes after {decoded}"
        return decoded

    def call_spec(self, spec, version):
        self.send_spec(spec, version)
        return self.receive_spec(spec, version)

    # Common requests

    def log_in(self, user, password):
        """Authenticates by SASL/PLAIN."""
        for api, fields in (
            ("SaslHandshake", {"Mechanism": "PLAIN"}),
            ("SaslAuthenticate", {"AuthBytes": f"\0{user}\0{password}".encode()}),
        ):
            result = self.call(api, 1, **fields)
            assert result["ErrorCode"] == 0, result

    def versions(self):
        """Returns the range of versions that the server supports for each API key."""
        apis = self.call("ApiVersions", 3, ClientSoftwareName="raw", ClientSoftwareVersion="1")["ApiKeys"]
        return {api["ApiKey"]: range(api["MinVersion"], api["MaxVersion"] + 1) for api in apis}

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

    def produce(self, topic, batches, version=8, acks=-1, timeout_ms=100_000):
        """Sends (partition, batch) pairs in one request and returns the partition responses."""
        response = self.call("Produce", version, **produce_fields(topic, batches, acks, timeout_ms))
        return response["Responses"][0]["PartitionResponses"]
