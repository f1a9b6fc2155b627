"""Compares the final results of DSL operators on several partitions with the test driver's single-partition results."""

import collections
import random
import subprocess
import time

from confluent_kafka import Producer

from support.clients.swift_client import program
from support.streams.streams_application import TIMEOUT, ApplicationCase, wait_for

CUSTOMERS = [f"c{number}" for number in range(8)]
# The first timestamp must be recent, or the retention of the window changelogs would delete the records.
START_MS = (int(time.time()) - 60) * 1000


def generate(generator, count):
    """Returns records as (topic, timestamp, key, value). Table updates include deletions and changed foreign keys."""
    records = []
    for _ in range(count):
        topic, customer = generator.choice(["orders", "customers", "in", "other"]), generator.choice(CUSTOMERS)
        key, value = {
            "orders": (f"o{generator.randrange(20)}", customer),
            "customers": (customer, generator.choice(["north", "south", "east"])),
        }.get(topic, (f"e{generator.getrandbits(32)}", customer))
        is_deletion = topic in ("orders", "customers") and generator.random() < 0.2
        records.append((topic, START_MS + generator.randrange(1, 6000), key, None if is_deletion else value))
    return records


def without_short_lived_rows(records, earlier):
    """Removes each deletion of a row that `records` have created. `earlier` are the records that precede `records`.

    As in Kafka Streams, a record cache forwards nothing for a row that is created and deleted between two flushes. A
    join that has read the row in the meantime keeps its result, so the result would depend on timing.
    """
    latest = {(topic, key): value for topic, _, key, value in earlier}
    created, kept = set(), []
    for record in records:
        topic, _, key, value = record
        if value is None and (topic, key) in created:
            continue
        if value is not None and latest.get((topic, key)) is None:
            created.add((topic, key))
        latest[topic, key] = value
        kept.append(record)
    return kept


class PartitionScenarios(ApplicationCase):
    """A mixin that runs against both Martlet and Apache Kafka."""

    def expected_rows(self, records):
        lines = [f"{self.name}-{topic} {time_ms} {key} {value or ''}\n" for topic, time_ms, key, value in records]
        done = subprocess.run(
            [
                program("StreamsScenarios"),
                "partitioned",
                f"application.id={self.name}",
                "test.driver=true",
                f"test.start={START_MS}",
            ],
            input="".join(lines),
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return dict(line.split() for line in done.stdout.splitlines())

    def rows(self):
        latest = {record.key().decode(): record.value() for record in self.read(1)}
        return {key: value.decode() for key, value in latest.items() if value is not None}

    def test_dsl_operators_give_the_same_results_on_several_partitions_as_in_the_test_driver(self):
        self.create("out", "customers")
        self.create("orders", "in", "other", "windows", partitions=3)
        self.create("reference", partitions=3)
        self.producer = Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "enable.idempotence": True,
                "partitioner": "murmur2_random",
                "log_level": 0,
            }
        )
        generator, records = random.Random(34), []
        # The second instance has no local state. Only that instance has a cache, which combines updates.
        for cache_bytes in 0, 1 << 20:
            added = generate(generator, 150)
            if cache_bytes:
                added = without_short_lived_rows(added, records)
            for topic, time_ms, key, value in added:
                self.producer.produce(f"{self.name}-{topic}", key=key, value=value, timestamp=time_ms)
            self.send()
            records += added
            instance = self.start(
                "partitioned",
                processing_guarantee="exactly_once_v2",
                num_stream_threads=2,
                statestore_cache_max_bytes=cache_bytes,
                transaction_timeout_ms=60_000,
                test_start=START_MS,
            )
            expected = self.expected_rows(records)
            self.assertEqual(len({key.split("/")[0] for key in expected}), 9)
            instance.wait_line("state running")
            wait_for(
                lambda: self.rows() == expected,
                lambda: f"{sorted(self.rows().items() ^ expected.items())}\n{instance.output}",
            )
            instance.stop()

        # A sink must send a windowed key to the partition that the Java client selects for the key without its window.
        for customer in CUSTOMERS:
            self.send("", topic="reference", key=customer)
        partitions = collections.defaultdict(set)
        for record in self.read(1, "windows", partitions=3):
            partitions[record.key()[:-8]].add(record.partition())
        self.assertEqual(
            partitions,
            {record.key(): {record.partition()} for record in self.read(len(CUSTOMERS), "reference", partitions=3)},
        )
