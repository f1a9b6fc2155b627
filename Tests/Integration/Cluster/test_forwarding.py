"""Tests the Envelope responses that controllers return for forwarded requests (KIP-590)."""

import socket
import unittest

from support.clients.raw_client import MESSAGES, RawClient, codec, encode_request
from support.cluster import Cluster

NONE, NOT_CONTROLLER = 0, 41


class Envelopes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def envelope_error(self, number, forwarded):
        """Sends a request in an Envelope to a controller, and returns the error code of the Envelope."""
        principal = codec.encode(MESSAGES["DefaultPrincipalData"], {"Type": "User", "Name": "ANONYMOUS"}, 0)
        with RawClient(self.cluster.controller_port(number), timeout=30) as client:
            # The encoded principal starts with its two-byte version.
            return client.call(
                "Envelope",
                0,
                RequestData=forwarded,
                RequestPrincipal=bytes(2) + principal,
                ClientHostAddress=socket.inet_aton("127.0.0.1"),
            )["ErrorCode"]

    def assert_only_the_leader_accepts(self, forwarded):
        leader = self.cluster.controller()
        self.assertEqual(
            {number: self.envelope_error(number, forwarded) for number in self.cluster.nodes},
            {number: NONE if number == leader else NOT_CONTROLLER for number in self.cluster.nodes},
        )

    def test_followers_return_not_controller_on_the_envelope_of_describe_quorum(self):
        topics = [{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}]
        self.assert_only_the_leader_accepts(encode_request("DescribeQuorum", 0, {"Topics": topics}))

    def test_followers_return_not_controller_on_the_envelope_of_an_admin_request(self):
        self.assert_only_the_leader_accepts(
            encode_request("ListPartitionReassignments", 0, {"TimeoutMs": 10_000, "Topics": None})
        )
