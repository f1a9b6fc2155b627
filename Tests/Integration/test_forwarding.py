"""Tests the Envelope responses that controllers return for forwarded requests (KIP-590)."""

import socket
import struct
import unittest

from cluster import Cluster

ENVELOPE, DESCRIBE_QUORUM, LIST_PARTITION_REASSIGNMENTS = 58, 55, 46
NONE, NOT_CONTROLLER = 0, 41
NO_TAGS, NULL_ARRAY, ONE_ELEMENT = b"\0", b"\0", b"\2"


def compact(data):
    """Encodes a compact string or byte array that is shorter than 127 bytes."""
    return bytes([len(data) + 1]) + data


def request(key, body):
    """Encodes version 0 of a flexible request, without the length prefix."""
    return struct.pack(">hhih4s", key, 0, 7, 4, b"test") + NO_TAGS + body + NO_TAGS


class Envelopes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def envelope_error(self, number, forwarded):
        """Sends a request in an Envelope to a controller, and returns the error code of the Envelope."""
        principal = struct.pack(">h", 0) + compact(b"User") + compact(b"ANONYMOUS") + b"\0" + NO_TAGS
        frame = request(ENVELOPE, compact(forwarded) + compact(principal) + compact(socket.inet_aton("127.0.0.1")))
        address = (self.cluster.host(number), self.cluster.controller_port(number))
        with socket.create_connection(address, timeout=30) as peer, peer.makefile("rb") as stream:
            peer.sendall(struct.pack(">i", len(frame)) + frame)
            response = stream.read(int.from_bytes(stream.read(4), "big"))
        # Only the empty tagged section follows the error code.
        return int.from_bytes(response[-3:-1], "big", signed=True)

    def assert_only_the_leader_accepts(self, forwarded):
        leader = self.cluster.controller()
        self.assertEqual(
            {number: self.envelope_error(number, forwarded) for number in self.cluster.nodes},
            {number: NONE if number == leader else NOT_CONTROLLER for number in self.cluster.nodes},
        )

    def test_followers_return_not_controller_on_the_envelope_of_describe_quorum(self):
        partitions = ONE_ELEMENT + struct.pack(">i", 0) + NO_TAGS
        topics = ONE_ELEMENT + compact(b"__cluster_metadata") + partitions + NO_TAGS
        self.assert_only_the_leader_accepts(request(DESCRIBE_QUORUM, topics))

    def test_followers_return_not_controller_on_the_envelope_of_an_admin_request(self):
        self.assert_only_the_leader_accepts(
            request(LIST_PARTITION_REASSIGNMENTS, struct.pack(">i", 10_000) + NULL_ARRAY)
        )


if __name__ == "__main__":
    unittest.main()
