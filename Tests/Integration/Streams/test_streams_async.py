"""Tests the asynchronous processors of MartletStreams in real processes."""

import signal
import time

from support.streams.single_node_case import SingleNodeCase, configure_group
from support.streams.streams_application import TIMEOUT, ApplicationCase

KEYS = 7


class AsyncProcessors(ApplicationCase, SingleNodeCase):
    def start_with_input(self, count, **properties):
        self.create("in", "out", partitions=1)
        for number in range(count):
            self.producer.produce(f"{self.name}-in", key=str(number % KEYS), value=str(number))
        self.assertEqual(self.producer.flush(TIMEOUT), 0)
        return self.start("async-enrichment", processing_guarantee="exactly_once_v2", **properties)

    def assert_exact_output(self, count):
        """Checks that each record has one result, in input order, and that both stores counted each record once."""
        expected = [f"{number} {number // KEYS + 1} {number // KEYS + 1}" for number in range(count)]
        self.assertEqual(self.values(count, partitions=1), expected)

    def test_each_result_is_committed_once_and_in_order_when_the_process_is_killed_during_calls(self):
        instance = self.start_with_input(2000, test_hang=500, commit_interval_ms=10)
        for hanging, following in (500, 1000), (1000, 1500), (1500, "none"):
            instance.wait_line(f"call {hanging} hangs")
            # A commit is due every 10 ms, so the instance has attempted a commit when this read ends.
            self.assertLessEqual(len(self.read(0, partitions=1)), hanging)
            instance.kill()
            instance.start(test_hang=following)
        self.assert_exact_output(2000)

    def test_a_call_that_times_out_is_cancelled_and_stops_the_instance_with_the_position_of_its_record(self):
        instance = self.start_with_input(1, test_hang=0, test_timeout_ms=100)
        self.assert_fails(instance, f"processor lookup at topic {self.name}-in, partition 0, offset 0", "within 100 ms")
        instance.start(test_uncaught="replace")
        instance.wait_line("call 0 was cancelled")

    def test_a_call_does_not_time_out_because_the_process_was_suspended(self):
        instance = self.start_with_input(10, test_slow=5, test_timeout_ms=5000)
        instance.wait_line("call 5 is slow")
        instance.process.send_signal(signal.SIGSTOP)
        time.sleep(6.5)
        instance.process.send_signal(signal.SIGCONT)
        time.sleep(0.5)  # An expired timer would fail the call at once.
        self.assertNotIn("did not return", instance.output)
        instance.ask("release-call")
        self.assert_exact_output(10)

    def test_the_calls_of_a_fenced_instance_are_cancelled_and_their_results_are_discarded(self):
        configure_group(self, "streams.session.timeout.ms=6000")
        zombie = self.start_with_input(100, test_hang=50)
        zombie.wait_line("call 50 hangs")
        zombie.process.send_signal(signal.SIGSTOP)
        self.start("async-enrichment", processing_guarantee="exactly_once_v2")
        self.assert_exact_output(100)
        zombie.process.send_signal(signal.SIGCONT)
        zombie.wait_line("call 50 was cancelled")
        zombie.stop()
        self.assert_exact_output(100)
