"""Creates the records, groups and schemas that the console's browser tests and screenshots show."""

import json
import threading
import urllib.request

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from support.console.browser import LIMIT

# The settings of a single node that coordinates groups and transactions.
SINGLE_NODE = {
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "log.retention.ms": -1,
}


def client_settings(cluster, **more):
    return {
        "bootstrap.servers": cluster.bootstrap,
        "log_level": 0,
        **{name.replace("_", "."): value for name, value in more.items()},
    }


def produce(cluster, topic, records):
    """Writes records, each a dictionary of arguments for `Producer.produce`."""
    producer, errors = Producer(client_settings(cluster, enable_idempotence=True)), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, _: error and errors.append(error))
    assert producer.flush(LIMIT) == 0 and not errors, errors


def commit(cluster, groups, topic, offsets):
    """Commits `offsets[partition]` for each of `groups`, which have no members."""
    admin = AdminClient(client_settings(cluster))
    for group in groups:
        partitions = [TopicPartition(topic, partition, offset) for partition, offset in enumerate(offsets)]
        admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, partitions)])[group].result(LIMIT)


def committed(cluster, group):
    """Returns the group's committed offsets in the order of its partitions."""
    admin = AdminClient(client_settings(cluster))
    result = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(LIMIT)
    return [row.offset for row in sorted(result.topic_partitions, key=lambda row: row.partition)]


def register_schema(registry, subject, schema):
    """Registers an Avro schema and returns its ID."""
    request = urllib.request.Request(
        f"{registry}/subjects/{subject}/versions",
        json.dumps({"schema": json.dumps(schema)}).encode(),
        {"Content-Type": "application/vnd.schemaregistry.v1+json"},
    )
    with urllib.request.urlopen(request, timeout=LIMIT) as response:
        return json.load(response)["id"]


class Member:
    """A group member that consumes up to `records_per_poll` records five times a second until it is closed."""

    def __init__(self, cluster, group, topics, records_per_poll=1000, **settings):
        self.consumer = Consumer(
            client_settings(
                cluster, group_id=group, auto_offset_reset="earliest", auto_commit_interval_ms=500, **settings
            )
        )
        self.consumer.subscribe(topics)
        self.records_per_poll = records_per_poll
        self.closing = threading.Event()
        self.thread = threading.Thread(target=self.consume, daemon=True)
        self.thread.start()

    def consume(self):
        while not self.closing.wait(0.2):
            self.consumer.consume(self.records_per_poll, 0)
        self.consumer.close()

    def close(self):
        self.closing.set()
        self.thread.join(LIMIT)
