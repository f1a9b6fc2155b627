"""Reads the committed offsets of a group whose coordinator may move."""

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from support.clients.raw_client import until

TIMEOUT = 90


def last_commit(consumer: Consumer, topic: str) -> TopicPartition:
    """Returns the group's commit in partition 0. librdkafka does not retry an OffsetFetch after NOT_COORDINATOR."""

    def fetch() -> list[TopicPartition]:
        try:
            return consumer.committed([TopicPartition(topic, 0)], timeout=TIMEOUT)
        except KafkaException as error:
            if error.args[0].code() != KafkaError.NOT_COORDINATOR:
                raise
            return []

    return until(fetch, "the group has a coordinator", TIMEOUT)[0]


def committed_offset(consumer: Consumer, topic: str) -> int:
    return last_commit(consumer, topic).offset
