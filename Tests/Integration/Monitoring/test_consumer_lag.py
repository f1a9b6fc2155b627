"""Consumer lag and the series of partitions, as the brokers of a real cluster export them."""

import collections
import os
import time

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from support.clients.raw_client import RawClient, commit_fields, frame
from support.cluster import Cluster, run
from support.monitoring.consumer_lag import DROPPED, LAG, SECONDS, LagTestCase
from support.monitoring.metrics_page import TIMEOUT, select

SETTINGS = {
    "offsets_topic_num_partitions": 3,
    "transaction_state_log_num_partitions": 1,
    "group_initial_rebalance_delay_ms": 0,
}


def duplicates(samples):
    """Returns the series of kafka_exporter, and the lag in seconds, that occur more than once."""
    counts = collections.Counter(
        (name, *labels.items())
        for name, labels, _ in samples
        if name.startswith(("kafka_broker", "kafka_topic_", "kafka_consumergroup_", SECONDS))
    )
    return [series for series, count in counts.items() if count > 1]


class Lag(LagTestCase):
    """Each topic has a leader on every broker, so a coordinator needs both local and remote lookups."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, **SETTINGS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(TIMEOUT)

    def test_the_lag_of_a_stuck_consumer_grows_in_seconds_and_returns_to_zero_when_it_catches_up(self):
        self.cluster.create_topic("orders", 3)
        for partition in range(3):
            self.produce("orders", partition, [0] * 2)
        consumer = self.consumer("billing", **{"group.protocol": "consumer"})
        consumer.subscribe(["orders"])

        def consume(count):
            self.assertEqual([each.error() for each in consumer.consume(count, TIMEOUT)], [None] * count)
            consumer.commit(asynchronous=False)

        consume(6)
        self.expect([0, 0, 0], LAG, consumergroup="billing")
        self.expect([0, 0, 0], SECONDS, consumergroup="billing")
        self.expect([1], "kafka_consumergroup_members", consumergroup="billing")
        began = time.time()
        for partition in range(3):
            self.produce("orders", partition, [0] * (partition + 1))
        self.expect([1, 2, 3], LAG, consumergroup="billing")
        self.expect([6], "kafka_consumergroup_lag_sum", consumergroup="billing", topic="orders")
        self.expect([6], "kafka_consumergroup_current_offset_sum", consumergroup="billing", topic="orders")
        first = self.expect_age(0.001, TIMEOUT, consumergroup="billing", partition=0)
        later = self.expect_age(first + 1, 2 * TIMEOUT, consumergroup="billing", partition=0)
        self.assertLessEqual(later, time.time() - began + 0.01)
        consume(6)
        self.expect([0, 0, 0], SECONDS, consumergroup="billing")

    def test_lag_in_seconds_is_the_age_of_the_first_unconsumed_record(self):
        self.cluster.create_topic("ages", 3)
        for partition in range(3):
            self.produce("ages", partition, [50_000, 40_000, 30_000])
            self.produce("ages", partition, [-3_000])
        # The committed offset, the lag in records and the lag in seconds. Offset 3 has a timestamp in the future.
        cases = [(0, 4, 50_000), (1, 3, 40_000), (2, 2, 30_000), (3, 1, 0), (4, 0, 0), (2**63 - 1, 0, 0)]
        for offset, _, _ in cases:
            self.commit(f"at-{offset}", "ages", [offset] * 3)
        for offset, records, seconds in cases:
            self.expect([records] * 3, LAG, consumergroup=f"at-{offset}")
            for partition in range(3):
                self.expect_age(seconds, seconds * 1.05, consumergroup=f"at-{offset}", partition=partition)
        request = os.path.join(self.cluster.directory, "delete.json")
        with open(request, "w") as file:
            file.write('{"version": 1, "partitions": [{"topic": "ages", "partition": 0, "offset": 2}]}')
        run("delete-records", "--bootstrap-server", self.cluster.bootstrap, "--offset-json-file", request)
        self.expect_age(30_000, 31_000, consumergroup="at-0", partition=0)
        self.expect([2], "kafka_topic_partition_oldest_offset", topic="ages", partition=0)
        run("topics", "--bootstrap-server", self.cluster.bootstrap, "--delete", "--topic", "ages")
        self.expect([], LAG, topic="ages")
        self.expect([], "kafka_log_log_logendoffset", topic="ages")

    def test_a_transaction_marker_counts_as_a_record_of_lag_but_not_as_seconds(self):
        self.cluster.create_topic("payments", 3)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": "payer", "log_level": 0})
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        for partition in range(3):
            producer.produce("payments", b"payment", partition=partition)
        producer.commit_transaction(TIMEOUT)
        self.commit("audit", "payments", [1, 1, 1])
        self.expect([1, 1, 1], LAG, consumergroup="audit")
        self.expect([0, 0, 0], SECONDS, consumergroup="audit")

    def test_a_timestamp_lookup_with_extreme_or_too_many_offsets_gets_a_bounded_response(self):
        self.cluster.create_topic("probed", 1)
        self.produce("probed", 0, [0])

        def request(**field):
            partition = {"PartitionIndex": 0, "Timestamp": -1, **field}
            return dict(ReplicaId=-1, Topics=[{"Name": "probed", "Partitions": [partition]}])

        def look_up(offsets):
            response = client.call("ListOffsets", 6, **request(FirstRecordOffsets=offsets))
            return response["Topics"][0]["Partitions"][0]["FirstRecordTimestamps"]

        with RawClient(self.cluster.port(self.cluster.leader("probed", 0)), timeout=TIMEOUT) as client:
            below, first, beyond = look_up([-(2**63), 0, 2**63 - 1])
            self.assertEqual((below, beyond), (first, -2))
            self.assertAlmostEqual(first / 1000, time.time(), delta=TIMEOUT)
            self.assertEqual(len(look_up([0] * 2**18)), 20_000)
            # A list that ends inside an offset makes the request malformed.
            self.assertIsNone(client.exchange(frame("ListOffsets", 6, **request(_unknown=[(0x4D54, bytes(11))]))))

    def test_each_series_of_kafka_exporter_comes_from_one_broker(self):
        self.cluster.create_topic("single", 3)
        self.produce("single", 1, [0] * 5)
        self.commit('a "quoted"\\group\n', "single", [0, 2, 0])
        self.expect([0, 3, 0], LAG, topic="single")
        self.expect([3], "kafka_brokers")
        self.expect([1, 1, 1], "kafka_broker_info")
        for name, values in {
            "kafka_topic_partitions": [3],
            "kafka_topic_partition_current_offset": [0, 5, 0],
            "kafka_topic_partition_leader": [1, 2, 3],
            "kafka_topic_partition_replicas": [3] * 3,
            "kafka_topic_partition_in_sync_replica": [3] * 3,
            "kafka_topic_partition_leader_is_preferred": [1] * 3,
            "kafka_topic_partition_under_replicated_partition": [0] * 3,
            "kafka_cluster_partition_replicascount": [3, 0, 0] * 3,
            "kafka_cluster_partition_atminisr": [0] * 9,
            "kafka_log_log_logendoffset": [0, 5, 0] * 3,
            "kafka_log_log_logstartoffset": [0] * 9,
        }.items():
            self.expect(values, name, topic="single")
        self.assertEqual(duplicates(self.scrape()), [])

    def test_the_quorum_and_the_event_loops_report_measured_values(self):
        self.cluster.create_topic("measured", 3)

        def check():
            leader = self.cluster.controller()
            self.assertIsNotNone(leader)
            own, other = self.scrape(leader), self.scrape(leader % 3 + 1)
            self.assertEqual(select(own, "kafka_server_raftmetrics_current_state", current_state="leader"), [1])
            self.assertEqual(select(own, "kafka_server_raftmetrics_current_vote"), [leader])
            for samples, names in (
                (own, ["raftmetrics_append_records_rate", "raftmetrics_commit_latency_avg"]),
                (
                    other,
                    [
                        "raftmetrics_fetch_records_rate",
                        "raftchannelmetrics_request_total",
                        "raftchannelmetrics_response_total",
                        "raftchannelmetrics_incoming_byte_total",
                        "raftchannelmetrics_outgoing_byte_total",
                        "socket_server_metrics_connection_count",
                    ],
                ),
            ):
                for name in names:
                    self.assertGreater(sum(select(samples, "kafka_server_" + name)), 0, name)
            (idle,) = select(own, "kafka_network_socketserver_networkprocessoravgidle_percent")
            self.assertTrue(0 < idle < 1, idle)

        self.eventually(check)


class Faults(LagTestCase):
    def start(self, nodes, **properties):
        self.cluster = Cluster(nodes, **SETTINGS, **properties)
        self.addCleanup(self.cluster.stop)
        self.cluster.start(TIMEOUT)

    def test_lag_survives_the_loss_of_the_coordinator_and_offline_partitions_are_reported(self):
        self.start(3)
        self.cluster.create_topic("kept", 3)
        self.cluster.create_topic("unreplicated", 3, replication=1)
        for partition in range(3):
            self.produce("kept", partition, [5_000])
        self.commit("readers", "kept", [0] * 3)
        self.commit("readers", "unreplicated", [0] * 3)
        self.expect([1, 1, 1], LAG, topic="kept")
        (coordinator,) = [number for number in self.cluster.nodes if select(self.scrape(number), LAG)]
        others = [number for number in self.cluster.nodes if number != coordinator]
        self.cluster.nodes[coordinator].pause()
        self.expect([1, 1, 1], LAG, others, topic="kept")
        self.expect([0, 0], LAG, others, topic="unreplicated")
        self.expect([], "kafka_consumergroup_lag_sum", others, topic="unreplicated")
        self.expect([1, 0], "martlet_consumergroup_lag_unknown_partitions", others)
        self.expect([-1, *others], "kafka_topic_partition_leader", others, topic="unreplicated")
        self.expect([1, 1, 1], "kafka_topic_partition_under_replicated_partition", others, topic="kept")
        self.expect([1, 0] * 3, "kafka_cluster_partition_atminisr", others, topic="kept")
        self.expect([2], "kafka_brokers", others)
        ages = select(self.scrape(*others), SECONDS, topic="kept")
        self.assertEqual([5_000 < age < 6_000 for age in ages], [True] * 3, ages)

        # The former coordinator resumes alone, so it cannot learn that it has been replaced.
        for number in others:
            self.cluster.nodes[number].pause()
        self.cluster.nodes[coordinator].resume()
        self.expect([], "kafka_consumergroup_current_offset", [coordinator])
        self.expect([], "kafka_topic_partition_leader", [coordinator])
        self.expect([0] * 3, "kafka_log_log_logstartoffset", [coordinator], topic="kept")
        for number in others:
            self.cluster.nodes[number].resume()
        self.expect([0, 0, 0], LAG, topic="unreplicated")
        self.eventually(lambda: self.assertEqual(duplicates(self.scrape()), []))

    def test_the_series_limits_drop_whole_groups_and_topics_and_prefer_groups_with_members(self):
        self.start(1)
        self.cluster.create_topic("t", 2)
        for group in ("a", "b", "z"):
            self.commit(group, "t", [0, 0])
        self.consumer("z").subscribe(["t"])
        self.expect([1], "kafka_consumergroup_members", consumergroup="z")
        # A group has 9 series here. The topics __consumer_offsets and t have 43 and 29.
        self.configure("--add-config", "metrics.consumer.lag.max.series=26,metrics.partition.max.series=42")
        self.expect([9], DROPPED, limit="metrics.consumer.lag.max.series")
        self.expect([43], DROPPED, limit="metrics.partition.max.series")
        samples = self.scrape()
        lag = [labels["consumergroup"] for _, labels, _ in samples if "consumergroup" in labels]
        self.assertEqual(collections.Counter(lag), {"a": 9, "z": 9})
        self.assertEqual(select(samples, "kafka_topic_partitions"), [2])
        self.configure("--add-config", "metrics.consumer.lag.max.series=0,metrics.partition.max.series=0")
        self.expect([], DROPPED)
        self.expect([], LAG)

    def test_brokers_need_only_cluster_action_to_look_up_lag(self):
        self.cluster = Cluster(
            3,
            **SETTINGS,
            **{
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "allow.everyone.if.no.acl.found": "true",
            },
        )
        self.addCleanup(self.cluster.stop)
        for node in self.cluster.nodes.values():
            # A node with an authorizer serves the series with names only on its metrics listener.
            node.metrics_port = self.cluster.http_port(node.number) + 10
            node.write_config(super_users="User:ANONYMOUS", metrics_listener=f"127.0.0.1:{node.metrics_port}")
        self.cluster.start(TIMEOUT).create_topic("secret", 3)
        self.commit("readers", "secret", [0] * 3)
        run(
            "acls",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--add",
            "--deny-principal",
            "User:ANONYMOUS",
            "--operation",
            "All",
            "--topic",
            "secret",
        )
        for node in self.cluster.nodes.values():
            node.terminate(TIMEOUT)
            node.write_config(super_users="User:other")
            node.start()
            node.wait_ready(TIMEOUT)
        self.assertNotIn("secret", run("topics", "--bootstrap-server", self.cluster.bootstrap, "--list").stdout)
        self.expect([0, 0, 0], LAG, topic="secret")


class Scale(LagTestCase):
    GROUPS = int(os.environ.get("MARTLET_LAG_GROUPS", "100"))

    def commit_to_coordinator(self, group, topic, connections):
        """Commits offset 0 for ten partitions with OffsetCommit v2. A client for each group would be too slow."""
        fields = commit_fields(group, topic, dict.fromkeys(range(10), 0))
        responses = [connection.call("OffsetCommit", 2, **fields) for connection in connections]
        self.assertIn(0, [response["Topics"][0]["Partitions"][-1]["ErrorCode"] for response in responses])

    def test_every_group_is_reported_when_each_lags_in_ten_partitions_of_its_own(self):
        self.cluster = Cluster(3, **SETTINGS, log_flush_before_ack="false")
        self.addCleanup(self.cluster.stop)
        self.cluster.start(TIMEOUT)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        topics = [f"topic-{number}" for number in range(self.GROUPS)]
        for first in range(0, len(topics), 50):
            for created in admin.create_topics([NewTopic(name, 10, 1) for name in topics[first : first + 50]]).values():
                created.result()
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        for topic in topics:
            for partition in range(10):
                producer.produce(topic, b"record", partition=partition)
        self.assertEqual(producer.flush(5 * TIMEOUT), 0)
        self.commit("first", topics[0], [0])
        connections = [RawClient(node.port, timeout=TIMEOUT) for node in self.cluster.nodes.values()]
        for connection in connections:
            self.addCleanup(connection.close)
        for topic in topics:
            self.eventually(lambda: self.commit_to_coordinator(f"group-of-{topic}", topic, connections))

        def check():
            samples = self.scrape()
            self.assertEqual(sum(select(samples, LAG)), 10 * self.GROUPS + 1)
            self.assertEqual(sum(age > 0 for age in select(samples, SECONDS)), 10 * self.GROUPS + 1)
            self.assertEqual(sum(select(samples, DROPPED)), 0)
            self.assertEqual(duplicates(samples), [])

        self.eventually(check)
