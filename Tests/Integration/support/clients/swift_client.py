"""The tests of MartletClient's public API that run against both Martlet and Apache Kafka.

The scenarios and their assertions are in Tests/Programs/ClientScenarios.
"""

import os
import subprocess

from support.cluster import ROOT, run

TIMEOUT = 240
# The settings of a single node that can run every scenario.
SETTINGS = {
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "group.share.heartbeat.interval.ms": 500,
    "group.share.min.heartbeat.interval.ms": 500,
    "group.consumer.heartbeat.interval.ms": 500,
    "group.consumer.min.heartbeat.interval.ms": 500,
}


def program(name, profile="debug"):
    """Returns the path of a test program. The tests use the debug build, and the benchmarks use the release build."""
    path = os.path.join(ROOT, ".build", profile, name)
    if not os.path.exists(path):
        raise AssertionError(f"{path} has not been built. Run: make {'executables' if profile == 'debug' else 'bench'}")
    return path


def run_scenario(name, cluster, **properties):
    settings = {"bootstrap.servers": cluster.bootstrap, **properties}
    done = subprocess.run(
        [program("ClientScenarios"), name, *(f"{key.replace('_', '.')}={value}" for key, value in settings.items())],
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        env={**os.environ, "SWIFT_BACKTRACE": "enable=no"},
    )
    if done.returncode != 0 or done.stdout != f"{name} passed\n" or done.stderr:
        raise AssertionError(f"The scenario {name} exited {done.returncode}\n{done.stdout}{done.stderr[:3000]}")


class Scenarios:
    """A mixin for a test case that has a running `cluster`."""

    def test_a_swift_consumer_reads_typed_records_exactly_as_they_were_produced(self):
        run_scenario("roundTrip", self.cluster)

    def test_a_full_producer_buffer_suspends_senders_without_reordering_records(self):
        run_scenario("backpressure", self.cluster)

    def test_a_consumer_commits_only_the_offsets_of_processed_records(self):
        for protocol in "classic", "consumer":
            run_scenario("commits", self.cluster, group_protocol=protocol)

    def test_a_slow_consumer_commits_offsets_before_it_has_processed_a_whole_fetch_response(self):
        run_scenario("slowConsumer", self.cluster)

    def test_a_consumer_reads_a_recreated_topic_from_its_start_with_a_warning(self):
        for protocol in "classic", "consumer":
            run_scenario("recreatedTopic", self.cluster, group_protocol=protocol)

    def test_a_consumer_that_exceeds_the_poll_interval_receives_a_warning(self):
        for protocol in "classic", "consumer":
            run_scenario("pollIntervalExceeded", self.cluster, group_protocol=protocol)

    def test_the_swift_client_reports_log_events_and_metrics(self):
        run_scenario("monitoring", self.cluster)

    def test_interceptors_change_and_reject_records_and_observe_their_outcomes(self):
        run_scenario("interceptors", self.cluster)

    def test_a_rebalance_listener_receives_the_assignment(self):
        run_scenario("rebalances", self.cluster)

    def test_only_the_records_of_committed_transactions_are_visible_to_consumers(self):
        for protocol in "classic", "consumer":
            run_scenario("transactions", self.cluster, group_protocol=protocol)

    def test_a_share_group_redelivers_only_released_records(self):
        run_scenario("shareGroup", self.cluster)

    def test_calling_stop_on_a_closing_consumer_does_not_interrupt_its_final_commit(self):
        run_scenario("repeatedStop", self.cluster)

    def test_the_swift_admin_client_applies_changes_to_topics_and_groups(self):
        run_scenario("admin", self.cluster)

    def test_the_swift_client_throws_a_specific_error_for_each_kind_of_invalid_input(self):
        run_scenario("badInput", self.cluster)

    def test_cancelled_clients_shut_down_gracefully(self):
        run_scenario("cancellation", self.cluster)

    def test_swift_client_transactions_are_atomic_when_the_cluster_uses_transaction_version_1(self):
        self.set_transaction_version("downgrade", 1)
        self.addCleanup(self.set_transaction_version, "upgrade", 2)
        run_scenario("transactions", self.cluster)

    def set_transaction_version(self, direction, level):
        run(
            "features",
            "--bootstrap-server",
            self.cluster.bootstrap,
            direction,
            "--feature",
            f"transaction.version={level}",
        )
