"""Tests that each client of a MartletStreams application uses the properties with its own prefix."""

from support.streams.single_node_case import SingleNodeCase
from support.streams.streams_application import ApplicationCase, wait_for

UNREACHABLE, OTHER_UNREACHABLE = "127.0.0.1:1", "127.0.0.1:2"


class ClientProperties(ApplicationCase, SingleNodeCase):
    def start_with_producer_address(self, address):
        """Starts an instance with one input record. Only the prefixed properties name a reachable broker."""
        self.create("in", "out", partitions=1)
        self.send("1")
        return self.start(
            "fan-out",
            bootstrap_servers=UNREACHABLE,
            consumer_bootstrap_servers=self.cluster.bootstrap,
            admin_bootstrap_servers=self.cluster.bootstrap,
            producer_bootstrap_servers=address,
        )

    def test_prefixed_bootstrap_servers_override_the_property_without_a_prefix(self):
        self.start_with_producer_address(self.cluster.bootstrap)
        self.assertEqual([record.key() for record in self.read(1, partitions=1)], [b"0"])

    def test_the_bootstrap_servers_of_the_producer_do_not_affect_the_other_clients(self):
        instance = self.start_with_producer_address(OTHER_UNREACHABLE)
        instance.wait_line(f"The connection to {OTHER_UNREACHABLE} failed")
        wait_for(lambda: instance.metric("task_processed_records_total") == [1], lambda: instance.output)
        self.assertNotIn(f"The connection to {UNREACHABLE} failed", instance.output)
