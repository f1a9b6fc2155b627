"""The confirmation service: joins the three results for an order into one record of order-confirmations.

A member of the group confirmations, on confluent-kafka-python. Members share the work: the range assignor gives
the same partition of all three topics to the same member, and an order's results have the same partition number.

Incomplete joins are kept only in memory. The committed offset therefore never passes the first result of an
incomplete order, and the partition's next owner reads those results again. Orders that are already in
order-confirmations are skipped. The group's lag includes the results of incomplete orders.

BOOTSTRAP sets the bootstrap servers.
"""

import json
import os
import sys

from confluent_kafka import Consumer, TopicPartition

import service

STATUSES = ("inventory-status", "payment-status", "shipping-status")
CONFIRMED = "order-confirmations"


def verdict(key, responses):
    """Confirmed if all three accept."""
    reasons = [
        f"{topic.removesuffix('-status')}: {responses[topic]['reason']}"
        for topic in STATUSES if responses[topic]["status"] != "accepted"]
    return {"order": key.decode(), "verdict": "refused" if reasons else "confirmed", "reasons": reasons}


class Join:
    """The orders of one partition."""

    def __init__(self, confirmed):
        self.confirmed = confirmed
        self.waiting = {}  # key -> {topic: (offset, answer)}
        self.next = {}  # topic -> offset to read next

    def add(self, record):
        """Adds a result. Returns all three results by topic once the order is complete."""
        key, topic = record.key(), record.topic()
        self.next[topic] = record.offset() + 1
        if key in self.confirmed:
            return None
        responses = self.waiting.setdefault(key, {})
        # The first result wins, so a duplicate from a service has no effect.
        responses.setdefault(topic, (record.offset(), json.loads(record.value())))
        if len(responses) < len(STATUSES):
            return None
        del self.waiting[key]
        self.confirmed.add(key)
        return {topic: response for topic, (_, response) in responses.items()}

    def committable(self):
        """Returns the offset that is safe to commit for each topic."""
        return {
            topic: min(
                (responses[topic][0] for responses in self.waiting.values() if topic in responses),
                default=following)
            for topic, following in self.next.items()}


class Confirmations:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.joins = {}  # by partition
        self.writer = service.Writer(bootstrap)
        self.consumer = Consumer({
            "bootstrap.servers": bootstrap, "group.id": "confirmations",
            "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 6000,
            "partition.assignment.strategy": "range"})

    def assigned(self, consumer, partitions):
        for number in {each.partition for each in partitions}:
            if sum(each.partition == number for each in partitions) < len(STATUSES):
                sys.exit("the three topics must have the same partition count")
            self.joins[number] = Join(service.keys(self.bootstrap, CONFIRMED, number))

    def revoked(self, consumer, partitions):
        # The confirmations must be written before the next owner loads them.
        self.finish()
        self.lost(consumer, partitions)

    def lost(self, consumer, partitions):
        for each in partitions:
            self.joins.pop(each.partition, None)

    def take(self, record):
        partition = record.partition()
        if partition not in self.joins:
            return  # the partition has been reassigned
        responses = self.joins[partition].add(record)
        if responses is not None:
            value = json.dumps(verdict(record.key(), responses))
            self.writer.write(CONFIRMED, partition, record.key(), value)

    def finish(self):
        self.writer.finish()
        service.commit(self.consumer, [
            TopicPartition(topic, partition, offset)
            for partition, join in self.joins.items()
            for topic, offset in join.committable().items()])

    def run(self):
        self.consumer.subscribe(
            list(STATUSES), on_assign=self.assigned, on_revoke=self.revoked, on_lost=self.lost)
        service.run(self.consumer, self.take, self.finish)


if __name__ == "__main__":
    Confirmations(os.environ["BOOTSTRAP"]).run()
