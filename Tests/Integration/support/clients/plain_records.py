"""Produces records to a topic, and consumes them."""

from confluent_kafka import Consumer, Producer, TopicPartition


def produce(bootstrap, topic, values, **more):
    """Writes to partition 0, with timestamps 1, 2, 3 …"""
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all", **more})
    errors = []
    for number, value in enumerate(values):
        producer.produce(
            topic,
            value,
            partition=0,
            timestamp=number + 1,
            on_delivery=lambda error, _: errors.append(error and str(error)),
        )
    producer.flush(20)
    return errors


def consume(bootstrap, topic, count):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused"})
    consumer.assign([TopicPartition(topic, 0, 0)])
    values = []
    while len(values) < count:
        message = consumer.poll(20)
        if message is None or message.error():
            break
        values.append(message.value())
    consumer.close()
    return values
