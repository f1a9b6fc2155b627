"""The size of the kernel's receive buffer follows the requests of a connection, unless the configuration sets it."""

import re
import subprocess
import unittest

from support.clients.raw_client import RawClient, batch, frame, produce_fields, record, until
from support.cluster import Cluster

# The kernel doubles the size that a process requests.
FIXED_BYTES = 2 * 102_400
WIDE = 64
SMALL_BATCH = batch(record(b"v"), 1)


class ReceiveBuffers(unittest.TestCase):
    def start(self, **properties):
        cluster = Cluster(1, log_flush_before_ack="false", **properties)
        self.addCleanup(cluster.stop)
        cluster.start()
        cluster.create_topic("t", WIDE)
        self.client = RawClient(cluster.port(1), timeout=60)
        self.addCleanup(self.client.close)
        self.bulk_request = frame("Produce", 9, **produce_fields("t", [(0, batch(record(bytes(1_000_000)), 1))]))

    def buffer_bytes(self):
        """Returns the size of the receive buffer at the broker's end of the client's connection."""
        (_, own_port), (_, broker_port) = self.client.socket.getsockname(), self.client.socket.getpeername()
        command = ["ss", "-tmn", f"sport = :{broker_port} and dport = :{own_port}"]
        return int(re.search(r",rb(\d+),", subprocess.check_output(command, text=True))[1])

    def produce_wide(self):
        fields = produce_fields("t", [(index, SMALL_BATCH) for index in range(WIDE)])

        def is_accepted():
            (topic,) = self.client.call("Produce", 9, **fields)["Responses"]
            return not any(partition["ErrorCode"] for partition in topic["PartitionResponses"])

        until(is_accepted, "all partitions accept a batch")

    def produce_bulk(self, megabytes):
        for _ in range(megabytes):
            self.client.send(self.bulk_request)
            self.assertIsNotNone(self.client.receive())

    def test_a_wide_request_limits_the_buffer_until_64_mib_of_other_requests_have_arrived(self):
        self.start()
        self.produce_bulk(10)
        self.assertGreater(self.buffer_bytes(), FIXED_BYTES)
        self.produce_wide()
        self.assertEqual(self.buffer_bytes(), FIXED_BYTES)
        self.produce_bulk(60)
        self.assertEqual(self.buffer_bytes(), FIXED_BYTES)
        self.produce_bulk(20)
        self.assertGreater(self.buffer_bytes(), FIXED_BYTES)

    def test_an_explicit_size_applies_to_all_requests(self):
        self.start(socket_receive_buffer_bytes=102_400)
        self.produce_bulk(10)
        self.assertEqual(self.buffer_bytes(), FIXED_BYTES)

    def test_explicit_automatic_tuning_also_applies_to_wide_requests(self):
        self.start(socket_receive_buffer_bytes=-1)
        self.produce_bulk(10)
        self.produce_wide()
        self.assertGreater(self.buffer_bytes(), FIXED_BYTES)
