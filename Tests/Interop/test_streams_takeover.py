"""Replaces a Kafka Streams application with its Swift version and back, with one application ID and state directory."""

import collections
import time

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster
from support.cluster_state import read_partition
from support.streams.streams_application import SINGLE_NODE, ApplicationCase, Instance, wait_for

JAVA, SWIFT = "Java", "Swift"
PHASES = JAVA, SWIFT, JAVA, SWIFT
SESSION_TIMEOUT_MS = 6000


class Takeover(ApplicationCase):
    """A mixin for a test case that sets `broker`. Each test's name states the Java application's group protocol."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = MixedCluster(1, **SINGLE_NODE, group_streams_session_timeout_ms=SESSION_TIMEOUT_MS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(cls.broker)

    def phases(self, workload, protocol, **settings):
        """Alternates between the Java and Swift applications, and yields each phase's number while it runs."""
        if distribution.release() < (4, 2):
            self.skipTest("The streams protocol needs Kafka 4.2.")
        properties = {
            "application.id": self.name,
            "bootstrap.servers": self.cluster.bootstrap,
            "state.dir": self.directory,
            "processing.guarantee": "exactly_once_v2",
            "statestore.cache.max.bytes": 0,
            **{key.replace("_", "."): value for key, value in settings.items()},
        }
        java = {"group.protocol": protocol}
        if protocol == "classic":
            java |= {"consumer.session.timeout.ms": SESSION_TIMEOUT_MS, "consumer.heartbeat.interval.ms": 500}
        internal_topics = None
        for phase, language in enumerate(PHASES):
            self.instance = (
                Instance(workload, properties)
                if language == SWIFT
                else Instance(workload, properties | java, distribution.program("StreamsWorkloads", log_level="WARN"))
            )
            self.addCleanup(self.instance.kill)
            self.instance.wait_line("state running")
            yield phase
            self.instance.stop()
            wait_for(self.group_is_empty)
            topics = {topic for topic, _ in self.cluster.partitions() if topic.startswith(self.name)}
            internal_topics = internal_topics or topics
            self.assertEqual(topics, internal_topics)

    def group_is_empty(self):
        return any(
            [self.name, "Empty"] == line.split()[:2]
            for tool in ("consumer-groups", "streams-groups")
            for line in self.cluster.tool(tool, "--list", "--state").stdout.splitlines()
        )

    def results(self):
        return [
            (record.key().decode(), record.value().decode())
            for partition in range(2)
            for record in read_partition(self.cluster.client, f"{self.name}-out", partition)
        ]

    def count_words(self, protocol):
        self.create("in", "out")
        lines = ["to be or not to be", "that is the question"] * 10
        totals = collections.Counter()

        def send():
            for number, line in enumerate(lines):
                self.send(line, partition=number % 2)
                totals.update(line.split())

        for _ in self.phases("word-count", protocol):
            send()
            self.assert_exact_counts(totals)
            # The application stops with these records in flight, some of them in the repartition topic.
            send()

    def join_streams(self, protocol):
        """Phases are 8 s apart in event time, and the window is 10 s. Each result needs state of the previous phase."""
        self.create("in", "other", "out")
        start = int(time.time() - 3600) * 1000
        expected = []

        def send(topic, key, timestamp):
            for partition in range(2):
                self.send(topic, topic=topic, key=f"{key}/{partition}", partition=partition, timestamp=timestamp)

        def expect(results):
            expected.extend((f"{key}/{partition}", value) for key, value in results.items() for partition in range(2))
            wait_for(lambda: len(self.results()) >= len(expected), lambda: f"{self.results()}\n{self.instance.output}")
            self.assertCountEqual(self.results(), expected)

        for phase in self.phases("join", protocol, test_join="left"):
            now = start + 8000 * phase
            if phase > 0:
                # The first record advances stream time, which closes the window of the restored unmatched record.
                send("other", f"left-first-{phase - 1}", now)
                expect({f"left-first-{phase - 1}": "in+other", f"unmatched-{phase - 1}": "in+null"})
                send("in", f"right-first-{phase - 1}", now)
                expect({f"right-first-{phase - 1}": "in+other"})
            send("in", f"unmatched-{phase}", now - 4000)
            send("in", f"left-first-{phase}", now)
            send("other", f"right-first-{phase}", now)
            # This result shows that the application has processed the records above.
            send("in", f"last-{phase}", now)
            send("other", f"last-{phase}", now)
            expect({f"last-{phase}": "in+other"})

    def test_word_counts_stay_exact_across_takeovers_from_kafka_streams_with_the_classic_protocol(self):
        self.count_words("classic")

    def test_word_counts_stay_exact_across_takeovers_from_kafka_streams_with_the_streams_protocol(self):
        self.count_words("streams")

    def test_a_left_join_matches_records_across_takeovers_from_kafka_streams_with_the_classic_protocol(self):
        self.join_streams("classic")

    def test_a_left_join_matches_records_across_takeovers_from_kafka_streams_with_the_streams_protocol(self):
        self.join_streams("streams")


class OnMartlet(Takeover, InteropTest):
    broker = MARTLET


class OnKafka(Takeover, InteropTest):
    broker = KAFKA
