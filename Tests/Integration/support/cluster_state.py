"""Reads everything that a cluster stores for its clients, in a form that can be compared and saved as JSON."""

import re
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from support.cluster import run

TIMEOUT = 120
# The commands whose requests Kafka 3 lacks, and the command that needs Kafka 3.5.
KAFKA_4_DESCRIPTIONS = [
    "groups --list",
    "share-groups --describe --all-groups",
    "configs --describe --entity-type groups",
    "client-metrics --describe",
]
SCRAM_DESCRIPTION = "configs --describe --entity-type users"
DESCRIPTIONS = [
    "topics --describe --exclude-internal",
    "get-offsets --exclude-internal-topics --time earliest",
    "get-offsets --exclude-internal-topics --time latest",
    "get-offsets --topic .*-records --time max-timestamp",
    "get-offsets --topic .*-records --time 1700000002500",
    "consumer-groups --describe --all-groups",
    "acls --list",
    "configs --describe --entity-type clients",
    "configs --describe --entity-type ips",
    "configs --describe --entity-type brokers --entity-default",
    SCRAM_DESCRIPTION,
    *KAFKA_4_DESCRIPTIONS,
]
# A topic config that Kafka 3 stores and Kafka 4 has removed.
REMOVED_CONFIG = "message.timestamp.difference.max.ms=86400000"
# The settings of a node that serves recorded log directories. Nothing may expire, however old the recording is.
RECORDED_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "log.retention.ms": -1,
    "offsets.retention.minutes": 2**31 - 1,
    "log.index.size.max.bytes": 1 << 16,
}


def read_partition(client, topic, partition, isolation="read_committed"):
    """Returns all messages of a partition that are visible at the isolation level. `client` has librdkafka settings."""
    consumer = Consumer(
        {
            **client,
            "group.id": "reader",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": isolation,
            "check.crcs": True,
            "fetch.wait.max.ms": 10,
        }
    )
    try:
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
        messages = []
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            message = consumer.poll(0.5)
            if message is None:
                continue
            if message.error() is None:
                messages.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                return messages
            else:
                raise AssertionError(f"Reading {topic}-{partition} failed: {message.error()}")
        raise AssertionError(f"The end of {topic}-{partition} was not reached within {TIMEOUT} s.")
    finally:
        consumer.close()


def read_state(client, tool, more_descriptions=(), descriptions=DESCRIPTIONS):
    """Maps each partition and each description to its lines. `tool(name, *arguments)` returns a tool's output."""
    state = {}
    for command in [*descriptions, *more_descriptions]:
        state[command] = sorted(" ".join(line.split()) for line in tool(*command.split()).splitlines() if line.strip())
    for line in state["get-offsets --exclude-internal-topics --time latest"]:
        topic, partition, _ = line.split(":")
        for isolation in ["read_committed", *(["read_uncommitted"] if "transactions" in topic else [])]:
            state[f"{topic}-{partition} {isolation}"] = [
                f"{m.offset()} {m.leader_epoch()} {m.timestamp()} {m.key()} {m.value()} {m.headers()}"
                for m in read_partition(client, topic, int(partition), isolation)
            ]
    return state


def read_recorded_state(bootstrap, descriptions=DESCRIPTIONS):
    """Returns the state of a node that runs on recorded log directories, after aborting their open transaction."""
    client = {"bootstrap.servers": bootstrap, "log_level": 0}
    Producer({**client, "transactional.id": "recorded-transactions"}).init_transactions(TIMEOUT)
    return read_state(
        client,
        lambda name, *arguments: run(name, "--bootstrap-server", bootstrap, *arguments, timeout=TIMEOUT).stdout,
        descriptions=descriptions,
    )


def comparable_with_kafka_3(state):
    """Returns a state without the parts of the topic descriptions that differ between Kafka 3 and Kafka 4.

    Kafka 4 adds eligible leader replicas, and does not describe the configs that it has removed.
    """
    key = "topics --describe --exclude-internal"
    return {**state, key: [re.sub(rf" Elr:.*|{REMOVED_CONFIG},?", "", line) for line in state[key]]}


def differences(expected, actual):
    """Returns a line for each line that only one of two states has."""
    lines = []
    for key in sorted(expected.keys() | actual.keys()):
        before, after = expected.get(key, []), actual.get(key, [])
        changed = [f"{key}: missing: {line}" for line in before if line not in after]
        changed += [f"{key}: unexpected: {line}" for line in after if line not in before]
        lines += changed or ([f"{key}: the order differs, or lines are repeated"] if before != after else [])
    return lines
