"""Tests MirrorMaker 2 with recreated and unusual topics, leader failover, outages and commonly used settings."""

import json
import os

from confluent_kafka import Producer

from support.checker import cluster_metadata
from support.cluster import PORT_BASE, Cluster
from support.connect.databases import eventually
from support.connect.mirror_maker import ONE_WAY, REPLICATED, MirrorMaker, Site, flow_settings
from support.connect.two_clusters import SMALL, ContinuousLoad, TwoClusters, listener
from support.security.certificates import encrypt
from support.security.logins import PASSWORDS, LoginCluster, scram

STATUS = "/A/B/connectors/MirrorSourceConnector/status"


def delete(site, topic):
    site.admin.delete_topics([topic])[topic].result(60)


class RecreatedTopics(TwoClusters):
    def recreate_source(self, numbers):
        delete(self.a, "orders")
        self.source.create_topic("orders")
        self.a.produce("orders", numbers)

    def wait_for_copies(self, mirror, numbers):
        mirror.wait("the last copy", lambda: numbers[-1] in self.b.numbers("A.orders"))
        self.assertEqual(self.b.numbers("A.orders"), list(numbers))

    def test_a_recreated_source_topic_is_mirrored_from_offset_zero_regardless_of_its_end_offset(self):
        self.source.create_topic("orders")
        self.a.produce("orders", range(5))
        mirror = self.start_mirror({"refresh.topics.enabled": "false"}, ONE_WAY)
        self.wait_for_copies(mirror, range(5))
        self.assertEqual(mirror.terminate(), 0)
        self.recreate_source(range(5, 15))
        self.wait_for_copies(mirror.start(), range(15))
        # The running task finds a topic that is longer, as long, and shorter.
        for numbers in range(15, 35), range(35, 55), range(55, 58):
            with mirror.suspended():
                self.recreate_source(numbers)
            self.wait_for_copies(mirror, range(numbers.stop))
        self.assertIn("sourceTopicRecreated", mirror.log())
        self.a.commit("billing", "orders", 3)
        self.assertEqual(mirror.terminate(), 0)
        mirror.start().wait("the group's offset", lambda: self.b.committed("billing", "A.orders") == 58)
        self.assertEqual(mirror.terminate(), 0)

        # The tasks first start with the stored settings. Only the new settings select this topic.
        self.source.create_topic("marker.replica")
        self.a.produce("marker.replica", [0])
        strict = self.start_mirror({"A.consumer.auto.offset.reset": "none", "topics.exclude": ""}, ONE_WAY)
        strict.wait("the new settings", lambda: self.b.numbers("A.marker.replica"))
        self.recreate_source(range(9))
        strict.wait_for_log("Topic orders was deleted and created again in cluster A")

    def test_a_deleted_source_topic_does_not_stall_the_other_topics_of_its_task(self):
        for topic in "orders", "gone":
            self.source.create_topic(topic)
            self.a.produce(topic, [0])
        mirror = self.start_mirror({"refresh.topics.enabled": "false"}, ONE_WAY)
        mirror.wait("the copy", lambda: self.b.numbers("A.gone"))
        delete(self.a, "gone")
        for number in 1, 2:
            self.a.produce("orders", [number])
            self.wait_for_copies(mirror, range(number + 1))

    def test_no_group_skips_records_after_the_target_topic_is_recreated(self):
        self.source.create_topic("orders")
        self.a.produce("orders", range(50))
        groups = {"current": 50, "behind": 30}
        for group, offset in groups.items():
            self.a.commit(group, "orders", offset)
        mirror = self.start_mirror({"offset.lag.max": 0}, ONE_WAY)
        mirror.wait("the offsets", lambda: all(self.b.committed(group, "A.orders") > 20 for group in groups))
        delete(self.b, "A.orders")
        mirror.wait("the new topic", lambda: "A.orders" in self.b.topics())
        for group, offset in groups.items():
            mirror.wait("the checkpoint", lambda: self.b.checkpoint(group, "A.orders") == (offset, 0))
            mirror.wait("the offset", lambda: self.b.committed(group, "A.orders") == 0)
        self.a.produce("orders", range(50, 150))
        self.wait_for_copies(mirror, range(50, 150))
        self.a.commit("current", "orders", 60)
        mirror.wait("the new offset", lambda: self.b.committed("current", "A.orders") > 0)
        # Older syncs are thinned out, so the group may repeat records. Its first unread record is at offset 10.
        self.assertLessEqual(self.b.committed("current", "A.orders"), 10)
        self.assertEqual(self.b.committed("behind", "A.orders"), 0)


class UnusualTopics(TwoClusters):
    def test_group_offsets_are_translated_across_the_offset_gaps_of_a_compacted_topic(self):
        self.source.nodes[1].write_config(log_cleaner_backoff_ms=100)
        self.source.kill_and_restart(120)
        self.source.create_topic("orders", cleanup_policy="compact", segment_ms=1, min_cleanable_dirty_ratio=0)
        producer = Producer(self.a.client)
        for number in range(40):
            producer.produce("orders", str(number), key=str(number if number % 4 == 0 else -1))
            producer.flush(60)
        eventually(lambda: 30 not in self.a.numbers("orders"), "the compaction")
        self.a.commit("billing", "orders", 18)
        mirror = self.start_mirror({"config.properties.exclude": ".*"}, ONE_WAY)
        mirror.wait("the copies", lambda: 39 in self.b.numbers("A.orders"))
        copies = self.b.numbers("A.orders")
        self.assertEqual([number for number in copies if number % 4 == 0], list(range(0, 40, 4)))
        mirror.wait("the group's offset", lambda: self.b.committed("billing", "A.orders") == copies.index(20))
        self.assertNotIn("sourceOffsetReset", mirror.log())

    def test_mirror_maker_skips_no_record_if_the_target_topic_has_a_lower_size_limit(self):
        self.source.create_topic("orders")
        self.target.create_topic("A.orders", max_message_bytes=2000)
        self.a.produce("orders", [*range(2000), "0" * 3000 + "2000", 2001])
        mirror = self.start_mirror({"sync.topic.configs.enabled": "false", **listener(0)}, ONE_WAY)
        mirror.wait("the failure", lambda: "the topic's settings" in mirror.get(STATUS)[1])
        self.assertEqual(self.b.numbers("A.orders")[:2000], list(range(2000)))
        self.assertEqual(mirror.terminate(), 0)
        self.tool(self.target, "configs", "--alter", "--topic", "A.orders", "--delete-config", "max.message.bytes")
        mirror.start().wait("all records", lambda: set(self.b.numbers("A.orders")) == set(range(2002)))

    def test_cluster_aliases_that_contain_the_separator_cause_no_replication_cycle(self):
        self.source.create_topic("orders")
        settings = flow_settings(self.source.bootstrap, self.target.bootstrap)
        settings = {name.replace("A", "eu.1").replace("B", "us.1"): value for name, value in settings.items()}
        mirror = MirrorMaker(self, {**settings, "clusters": "eu.1, us.1", "us.1->eu.1.enabled": "true"}).start()
        mirror.wait("the copy", lambda: "eu.1.orders" in self.b.topics())
        self.target.create_topic("last")
        mirror.wait("a refresh", lambda: "us.1.last" in self.a.topics())
        self.assertNotIn("us.1.eu.1.orders", self.a.topics())


class Outages(TwoClusters):
    def test_the_connector_status_names_the_source_cluster_whenever_that_cluster_is_unreachable(self):
        self.source.create_topic("orders")
        self.source.nodes[1].kill()
        mirror = self.start_mirror({"admin.timeout.ms": 3000, **listener(0)}, ONE_WAY)

        def describe(part):
            status, text = mirror.get(STATUS)
            return json.dumps(json.loads(text)[part]) if status == 200 else ""

        mirror.wait("the connector's error", lambda: "in cluster A" in describe("connector"))
        for number in range(2):
            self.source.start(timeout=120)
            self.a.produce("orders", [number])
            mirror.wait("the copy", lambda: number in self.b.numbers("A.orders"))
            mirror.wait("the error to disappear", lambda: "cluster A" not in describe("tasks"))
            self.source.nodes[1].kill()
            mirror.wait("the task's error", lambda: "cluster A" in describe("tasks"))


class LeaderFailover(ContinuousLoad):
    """The source cluster requires SCRAM over TLS, and the target cluster requires a client certificate."""

    def make_cluster(self, port_base):
        settings = {**SMALL, "transaction_state_log_replication_factor": 3, "transaction_state_log_min_isr": 2}
        if port_base == PORT_BASE:
            return LoginCluster(3, encrypted=True, port_base=port_base, **settings)
        cluster = Cluster(3, port_base=port_base, **settings)
        cluster.certificates = encrypt(cluster)
        return cluster

    def make_site(self, cluster):
        if cluster is self.target:
            return Site(cluster.bootstrap, **cluster.certificates.librdkafka("admin"))
        return Site(
            cluster.bootstrap,
            **{
                **cluster.certificates.librdkafka(),
                "security.protocol": "SASL_SSL",
                "sasl.mechanism": "PLAIN",
                "sasl.username": "ann",
                "sasl.password": PASSWORDS["ann"],
            },
        )

    def security(self):
        """Returns the settings of both clusters. The password comes from a config provider."""
        secrets = os.path.join(self.source.directory, "secrets.properties")
        with open(secrets, "w") as file:
            file.write(f"password={PASSWORDS['ann']}\n")
        return {
            "config.providers": "file",
            "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
            "A.security.protocol": "SASL_SSL",
            "A.sasl.mechanism": "SCRAM-SHA-512",
            "A.sasl.jaas.config": scram("ann", f"${{file:{secrets}:password}}"),
            "A.ssl.truststore.type": "PEM",
            "A.ssl.truststore.location": self.source.certificates.authority,
            "B.security.protocol": "SSL",
            **{f"B.{name}": value for name, value in self.target.certificates.node("admin").items()},
        }

    def test_each_record_is_copied_once_while_the_leaders_of_both_secured_clusters_are_killed(self):
        stop = self.produce_continuously(2)
        mirror = self.start_mirror(
            {
                **self.security(),
                **{f"{topic}.replication.factor": 3 for topic in REPLICATED},
                "replication.factor": 3,
                "B.exactly.once.source.support": "enabled",
                "A.consumer.isolation.level": "read_committed",
            },
            ONE_WAY,
        )
        for cluster, site, topic in (self.source, self.a, "orders"), (self.target, self.b, "A.orders"):
            self.wait_for_progress(mirror)
            leader = cluster.nodes[cluster_metadata(site.admin).topics[topic].partitions[0].leader]
            leader.kill()
            self.wait_for_progress(mirror)
            leader.start()
            leader.wait_ready(120)
        sent = stop()
        for partition in range(2):
            mirror.wait("the last record", lambda: sent[-1] in self.b.numbers("A.orders", partition))
            self.assertEqual(self.b.numbers("A.orders", partition), sent)
        self.a.commit("billing", "orders", len(sent))
        end = self.b.read("A.orders")[-1].offset() + 1
        mirror.wait("the group's offset", lambda: self.b.committed("billing", "A.orders") == end)
        self.assertNotIn("has no effect", mirror.log())
        configs = b"".join(message.value() or b"" for message in self.b.read("mm2-configs.A.internal"))
        self.assertNotIn(PASSWORDS["ann"].encode(), configs)

        wrong_authority = {"B.ssl.truststore.location": self.source.certificates.authority}
        untrusting = self.start_mirror({**self.security(), **wrong_authority})
        eventually(lambda: "certificate" in untrusting.log(), untrusting.log)


class CommonFiles(TwoClusters):
    def test_selected_topics_are_mirrored_under_their_original_names_if_the_cluster_aliases_are_empty(self):
        for topic in "orders", "B.orders", "app-internal":
            self.source.create_topic(topic)
            self.a.produce(topic, [1])
        self.a.commit("billing", "orders", 1)
        mirror = self.start_mirror(
            {
                "replication.policy.separator": "",
                "source.cluster.alias": "",
                "target.cluster.alias": "",
                "A->B.topics": r"^((?!B\\.).*)$",
                "topics.exclude": r".*[\\-\\.]internal, .*\\.replica, __.*",
                "B->A.enabled": "false",
                "B->A.topics": "",
                "groups.exclude": "",
                "A.consumer.max.poll.records": 500,
                "B.producer.compression.type": "gzip",
                "tasks.max": 10,
            }
        )
        mirror.wait("the group's offset", lambda: self.b.committed("billing", "orders") == 1)
        self.assertFalse({"B.orders", "app-internal"} & set(self.b.topics()))
