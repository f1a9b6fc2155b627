"""Pre-encoded Kafka requests, and a minimal connection that sends them."""

import socket
import struct
import time
from typing import NamedTuple

from cluster import batch, decode_binary_at

CLIENT = b"\0\5bench"


def frame(key, version, body, number=0):
    """Encodes a length-prefixed request with the non-flexible request header."""
    head = struct.pack(">hhi", key, version, number) + CLIENT
    return struct.pack(">i", len(head) + len(body)) + head + body


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def varint(number):
    out = bytearray()
    while number >= 0x80:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def compact(value):
    """Encodes a compact nullable string, as used by flexible versions."""
    return b"\0" if value is None else varint(len(value) + 1) + value.encode()


class Reader:
    """A decoder for responses in flexible versions."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, form):
        values = decode_binary_at(form, self.data, self.at)
        self.at += struct.calcsize(form)
        return values[0]

    def varint(self):
        number = shift = 0
        while True:
            byte = self.take("B")
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    def text(self):
        length = self.varint() - 1
        if length < 0:
            return None
        self.at += length
        return self.data[self.at - length : self.at].decode()

    def count(self):
        return self.varint() - 1


class ErrorResponse(Exception):
    pass


class Request(NamedTuple):
    frame: bytes
    # The byte position of the error code in the response, or None if the response has several error codes.
    error_at: int | None

    def check(self, response):
        error = 0 if self.error_at is None else decode_binary_at(">h", response, self.error_at)[0]
        if error != 0:
            raise ErrorResponse(f"the broker returned error {error}")


def records(count, size):
    """A batch of `count` records with values of `size` letters."""

    def signed(number):
        return varint(number << 1)

    encoded = b""
    for number in range(count):
        body = b"\0\0" + signed(number) + b"\1" + signed(size) + b"x" * size + b"\0"
        encoded += signed(len(body)) + body
    return batch(encoded, count)


def produce(topic, data, partition=0, acks=1):
    """Produce, version 7."""
    body = struct.pack(">hhi", -1, acks, 30_000) + struct.pack(">i", 1) + text(topic)
    body += struct.pack(">iii", 1, partition, len(data)) + data
    return Request(frame(0, 7, body), 4 + 4 + 2 + len(topic) + 4 + 4)


def fetch(topic, offset, most, partition=0):
    """Fetch, version 11, with a maximum wait time of zero."""
    body = struct.pack(">iiiibii", -1, 0, 0, most, 0, 0, -1) + struct.pack(">i", 1) + text(topic)
    body += struct.pack(">iiiqqi", 1, partition, -1, offset, -1, most) + struct.pack(">i", 0) + text("")
    return Request(frame(1, 11, body), 4 + 4 + 2 + 4 + 4 + 2 + len(topic) + 4 + 4)


def metadata(topic):
    """Metadata, version 7, for one existing topic."""
    return Request(frame(3, 7, struct.pack(">i", 1) + text(topic) + b"\0"), None)


def commit(group, topic, offset):
    """OffsetCommit, version 2, from a client that is not a group member."""
    body = text(group) + struct.pack(">i", -1) + text("") + struct.pack(">qi", -1, 1)
    body += text(topic) + struct.pack(">iiq", 1, 0, offset) + text("")
    return Request(frame(8, 2, body), -2)


def find_coordinator(group):
    """FindCoordinator, version 0."""
    return Request(frame(10, 0, text(group)), 4)


class Connection:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), 30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()

    def send(self, data):
        self.socket.sendall(data)

    def answer(self):
        """Returns the next response without its length prefix."""
        while len(self.buffer) < 4 or len(self.buffer) < 4 + decode_binary_at(">i", self.buffer)[0]:
            more = self.socket.recv(1 << 20)
            if not more:
                raise AssertionError("the connection was closed")
            self.buffer += more
        end = 4 + decode_binary_at(">i", self.buffer)[0]
        found = bytes(self.buffer[4:end])
        del self.buffer[:end]
        return found

    def ask(self, request):
        self.send(request.frame)
        response = self.answer()
        request.check(response)
        return response

    def retry(self, request, seconds=30):
        """Retries the request until it succeeds, for example while a new leader or coordinator is still loading."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                return self.ask(request)
            except ErrorResponse:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def close(self):
        self.socket.close()
