"""Tests that the memory of a MartletStreams application does not grow with the output of one input record."""

import re

from support.streams.single_node_case import SingleNodeCase
from support.streams.streams_application import ApplicationCase, wait_for

RECORDS, RECORD_BYTES = 1000, 50_000
# The output is 50 MB. An instance that keeps half of it in memory exceeds this limit.
GROWTH_MAX = 25_000_000
LIMITS = {"buffer_memory": 1 << 20, "transaction_timeout_ms": 300_000}


def peak_memory(instance):
    """Returns the largest resident set size of the process so far, in bytes."""
    with open(f"/proc/{instance.process.pid}/status") as status:
        return int(re.search(r"VmHWM:\s*(\d+) kB", status.read())[1]) * 1024


class BackPressure(ApplicationCase, SingleNodeCase):
    def start_fan_out(self, **properties):
        self.create("in", "out", partitions=1)
        instance = self.start("fan-out", **{"test_size": RECORD_BYTES, **LIMITS, **properties})
        instance.wait_tasks(1)
        return instance, peak_memory(instance)

    def keys(self, count):
        return [int(record.key()) for record in self.read(count, partitions=1)]

    def assert_output_is_complete_and_memory_is_bounded(self, **properties):
        instance, before = self.start_fan_out(**properties)
        self.send(str(RECORDS))
        self.assertEqual(self.keys(RECORDS), list(range(RECORDS)))
        self.assertLess(peak_memory(instance) - before, GROWTH_MAX)

    def test_the_output_of_one_record_does_not_accumulate_in_memory_under_at_least_once(self):
        self.assert_output_is_complete_and_memory_is_bounded()

    def test_the_output_of_one_record_does_not_accumulate_in_memory_under_exactly_once(self):
        self.assert_output_is_complete_and_memory_is_bounded(processing_guarantee="exactly_once_v2")

    def test_the_output_of_a_punctuator_with_a_custom_partitioner_does_not_accumulate_in_memory(self):
        self.assert_output_is_complete_and_memory_is_bounded(test_punctuator="true", test_partitioner="true")

    def test_records_that_the_production_error_handler_skips_do_not_accumulate_in_memory(self):
        instance, before = self.start_fan_out(max_request_size=10_000, test_production_handler="resume")
        self.send(str(RECORDS))
        wait_for(lambda: instance.metric("dropped_records_total") == [RECORDS], lambda: instance.output)
        self.assertLess(peak_memory(instance) - before, GROWTH_MAX)

    def test_the_responses_of_a_foreign_key_join_do_not_accumulate_in_memory(self):
        self.create("orders", "customers", "out", partitions=1)
        self.send("small", topic="customers", key="customer")
        for order in range(RECORDS):
            self.producer.produce(f"{self.name}-orders", key=str(order), value="customer")
        self.producer.flush()
        # The instance also reads the responses, so its input buffers must be small too.
        instance = self.start("foreign-key-join", input_buffer_max_bytes=1 << 20, fetch_max_bytes=1 << 20, **LIMITS)
        self.read(RECORDS, partitions=1)
        before = peak_memory(instance)
        self.send("x" * RECORD_BYTES, topic="customers", key="customer")
        self.assertEqual(len(self.read(2 * RECORDS, partitions=1)[-1].value()), RECORD_BYTES)
        self.assertLess(peak_memory(instance) - before, GROWTH_MAX)

    def test_a_wait_for_unresponsive_brokers_ends_after_max_block_ms_and_the_record_is_processed_again(self):
        instance, before = self.start_fan_out(processing_guarantee="exactly_once_v2", max_block_ms=5000)
        # The first record gives the producer the metadata of the output topic.
        self.send("1")
        self.read(1, partitions=1)
        instance.pause()
        self.send(str(RECORDS))
        wait_for(lambda: sum(instance.metric("input_buffer_bytes")) > 0)
        self.cluster.nodes[1].pause()
        try:
            instance.ask("resume")
            instance.wait_line("The producer's buffer has been full for max.block.ms")
        finally:
            self.cluster.nodes[1].resume()
        self.assertEqual(self.keys(1 + RECORDS), [0, *range(RECORDS)])
        self.assertLess(peak_memory(instance) - before, GROWTH_MAX)
