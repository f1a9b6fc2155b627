"""Fills a cluster with every kind of durable state, for the cold swaps, the tool comparison and the recorded files."""

import json
import os

from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition

from mixed_cluster import TIMEOUT, MixedCluster, wait_until
from support.cluster_state import read_partition
from support.security.logins import scram

TIMESTAMP = 1_700_000_000_000


class SingleNode(MixedCluster):
    """One node with two log directories and ACLs. A second listener accepts SCRAM logins."""

    def __init__(self, **properties):
        super().__init__(
            1,
            directories=2,
            **{
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT",
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:ANONYMOUS",
                "sasl.enabled.mechanisms": "SCRAM-SHA-256",
                "listener.name.sasl.scram-sha-256.sasl.jaas.config": scram("unused", "unused"),
                "log.retention.ms": -1,
                "log.cleaner.backoff.ms": 200,
                # Martlet compacts only the segments below the checkpointed recovery point.
                "log.flush.offset.checkpoint.interval.ms": 1000,
                "log.flush.start.offset.checkpoint.interval.ms": 1000,
                **properties,
            },
        )
        self.node = self.nodes[1]
        self.sasl_address = f"{self.host(1)}:{self.port(2)}"
        listeners = f"{self.node.properties['listeners']},SASL://{self.sasl_address}"
        self.node.write_config(listeners=listeners, advertised_listeners=listeners)


class SampleData:
    """Topics, groups, users and settings whose names start with `name`. One transaction stays open."""

    group_protocols = ("classic", "consumer")

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        self.records, self.transactions = f"{name}-records", f"{name}-transactions"
        self.appended = f"{name}-appended"
        self.write_records()
        self.write_with_idempotent_producer()
        self.write_compacted_topic()
        self.write_groups()
        self.write_share_group()
        self.write_transactions()
        self.write_metadata()

    def producer(self, **settings):
        return Producer({**self.cluster.client, "enable.idempotence": True, **settings})

    @staticmethod
    def send(producer, topic, records):
        """Sends records, each a dictionary of the arguments of `produce`, and waits for their acknowledgements."""
        errors = []
        for record in records:
            producer.produce(topic, **{"partition": 0, **record}, on_delivery=lambda error, _: errors.append(error))
        producer.flush(TIMEOUT)
        assert errors == [None] * len(records), errors

    def write_records(self):
        self.cluster.create_topic(self.records, 2, segment_ms=2000)
        for index, codec in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
            self.send(
                self.producer(**{"compression.type": codec, "linger.ms": 100}),
                self.records,
                [
                    {
                        "partition": n % 2,
                        "key": f"key-{n}" if n else None,
                        "value": f"{codec} " * 12 if n != 2 else None,
                        "headers": {"n": str(n), "empty": None},
                        "timestamp": TIMESTAMP + 1000 * index + n,
                    }
                    for n in range(6)
                ],
            )
        offsets = os.path.join(self.cluster.directory, "delete-records.json")
        with open(offsets, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": self.records, "partition": 1, "offset": 4}]}, file)
        self.cluster.tool("delete-records", "--offset-json-file", offsets)

    def write_with_idempotent_producer(self):
        # A producer's state expires by the timestamp of its last batch, so the broker sets the timestamps.
        self.cluster.create_topic(self.appended, message_timestamp_type="LogAppendTime")
        self.idempotent = self.producer()
        self.send(self.idempotent, self.appended, [{"value": str(n)} for n in range(3)])

    def write_compacted_topic(self):
        topic = f"{self.name}-compacted"
        self.cluster.create_topic(
            topic, cleanup_policy="compact", segment_ms=1000, min_cleanable_dirty_ratio=0, delete_retention_ms=1 << 50
        )
        producer = self.producer()
        self.send(
            producer,
            topic,
            [
                {"key": key, "value": str(n) if key != "d" else None, "timestamp": TIMESTAMP + n}
                for n, key in enumerate("abacbd")
            ],
        )
        # The later timestamp rolls the segment.
        self.send(producer, topic, [{"key": "e", "value": "last", "timestamp": TIMESTAMP + 5000}])
        wait_until(f"the compaction of {topic}", lambda: len(read_partition(self.cluster.client, topic, 0)) == 5)

    def write_groups(self):
        for protocol in self.group_protocols:
            consumer = Consumer(
                {
                    **self.cluster.client,
                    "group.id": f"{self.name}-{protocol}",
                    "group.protocol": protocol,
                    "auto.offset.reset": "earliest",
                    "enable.auto.commit": False,
                }
            )
            consumer.subscribe([self.records])
            wait_until(f"a record for a {protocol} group", lambda: consumer.poll(0.5) is not None)
            offsets = [TopicPartition(self.records, n, 5 + n, "note") for n in range(2)]
            consumer.commit(offsets=offsets, asynchronous=False)
            consumer.close()

    def write_share_group(self):
        group = f"{self.name}-share"
        self.cluster.tool("configs", "--alter", "--group", group, "--add-config", "share.auto.offset.reset=earliest")
        consumer = ShareConsumer({**self.cluster.client, "group.id": group})
        consumer.subscribe([self.records])
        received = set()

        def has_received_all():
            received.update((message.partition(), message.offset()) for message in consumer.poll(0.5))
            return len(received) == 26

        wait_until("the records of the share group", has_received_all)
        consumer.commit_sync(TIMEOUT)
        consumer.close()

    def write_transactions(self):
        self.cluster.create_topic(self.transactions, 2)
        consumer = Consumer({**self.cluster.client, "group.id": self.transactions})
        group = consumer.consumer_group_metadata()
        consumer.close()
        self.transactional = self.producer(**{"transactional.id": self.transactions, "transaction.timeout.ms": 900_000})
        self.transactional.init_transactions(TIMEOUT)
        for number, outcome in enumerate(["committed", "aborted", "committed", "open"]):
            self.transactional.begin_transaction()
            self.send(self.transactional, self.transactions, [{"partition": n, "value": outcome} for n in range(2)])
            self.transactional.send_offsets_to_transaction([TopicPartition(self.records, 0, number)], group, TIMEOUT)
            if outcome == "committed":
                self.transactional.commit_transaction(TIMEOUT)
            elif outcome == "aborted":
                self.transactional.abort_transaction(TIMEOUT)

    def write_metadata(self):
        for command in self.metadata_commands():
            self.cluster.tool(*command.split())

    def metadata_commands(self):
        name = self.name
        return [
            f"topics --create --topic {name}-deleted --partitions 1",
            f"topics --delete --topic {name}-deleted",
            f"acls --add --allow-principal User:{name} --operation Read --topic {name}- "
            "--resource-pattern-type prefixed",
            f"acls --add --deny-principal User:{name} --deny-host 127.0.0.1 --topic {self.transactions}",
            f"acls --add --allow-principal User:{name} --group reader --group removed",
            f"acls --remove --force --allow-principal User:{name} --group removed",
            f"configs --alter --user {name} --add-config SCRAM-SHA-256=[iterations=4096,password={name}-secret]",
            f"configs --alter --user {name} --add-config producer_byte_rate=1000000,consumer_byte_rate=2000000",
            f"configs --alter --client {name} --add-config controller_mutation_rate=12.5",
            f"configs --alter --ip 192.0.2.{len(name)} --add-config connection_creation_rate=30",
            f"configs --alter --broker-defaults --add-config max.connections={1000 + len(name)}",
            f"client-metrics --alter --name {name} --metrics org.apache.kafka.producer. --interval 60000",
        ]
