"""The readers of the Python clients: python_reader.py CLIENT BOOTSTRAP TOPIC ISOLATION START...

support/clients/compacted_topics.py defines the arguments and the output of a reader.
"""

import asyncio
import sys

TIMEOUT = 30


def show(start, offset, key, value):
    """Prints a record, and returns true if it is the last one."""
    print(start, offset, key.decode(), "null" if value is None else value.decode())
    return key == b"end"


def read_with_librdkafka(bootstrap, topic, isolation, starts):
    from confluent_kafka import Consumer, TopicPartition

    config = {"group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error", "fetch.wait.max.ms": 10}
    consumer = Consumer({"bootstrap.servers": bootstrap, "isolation.level": isolation, **config})
    for start in starts:
        consumer.assign([TopicPartition(topic, 0, start)])
        while True:
            record = consumer.poll(TIMEOUT)
            if record is None or record.error():
                sys.exit(record.error() if record is not None else "no record arrived")
            if show(start, record.offset(), record.key(), record.value()):
                break
    consumer.close()


def read_with_kafka_python(bootstrap, topic, isolation, starts):
    from kafka import KafkaConsumer, TopicPartition

    consumer = KafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        isolation_level=isolation,
        fetch_max_wait_ms=10,
        consumer_timeout_ms=TIMEOUT * 1000,
    )
    consumer.assign([TopicPartition(topic, 0)])
    for start in starts:
        consumer.seek(TopicPartition(topic, 0), start)
        if not any(show(start, record.offset, record.key, record.value) for record in consumer):
            sys.exit("no record arrived")
    consumer.close()


async def read_with_aiokafka(bootstrap, topic, isolation, starts):
    from aiokafka import AIOKafkaConsumer, TopicPartition

    async with AIOKafkaConsumer(bootstrap_servers=bootstrap, isolation_level=isolation, fetch_max_wait_ms=10) as client:
        client.assign([TopicPartition(topic, 0)])
        for start in starts:
            client.seek(TopicPartition(topic, 0), start)
            while True:
                record = await asyncio.wait_for(client.getone(), TIMEOUT)
                if show(start, record.offset, record.key, record.value):
                    break


if __name__ == "__main__":
    read = {
        "librdkafka": read_with_librdkafka,
        "kafka-python": read_with_kafka_python,
        "aiokafka": lambda *arguments: asyncio.run(read_with_aiokafka(*arguments)),
    }[sys.argv[1]]
    read(*sys.argv[2:5], [int(start) for start in sys.argv[5:]])
