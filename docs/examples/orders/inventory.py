"""The inventory service: writes a result to inventory-status for each record of order-events.

A member of the group inventory, on confluent-kafka-python. Nothing is reserved twice: the offset of an order is
committed after its result is written. An order may be redelivered if this service or a broker fails in between.
To detect that, the service loads the existing results from inventory-status whenever it is assigned a partition.

BOOTSTRAP sets the bootstrap servers.
"""

import json
import os

from confluent_kafka import Consumer, TopicPartition

import service

REQUESTS, RESULTS = "order-events", "inventory-status"
LARGEST = 10


def reserve(order):
    """A real service would query its database here."""
    if order["quantity"] > LARGEST:
        return {"order": order["order"], "status": "refused", "reason": "not so many in stock"}
    return {"order": order["order"], "status": "accepted"}


class Inventory:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.processed = {}  # partition -> keys of orders that have a result
        self.next = {}  # partition -> offset to commit
        self.writer = service.Writer(bootstrap)
        self.consumer = Consumer({
            "bootstrap.servers": bootstrap, "group.id": "inventory", "auto.offset.reset": "earliest",
            "enable.auto.commit": False, "session.timeout.ms": 6000})

    def assigned(self, consumer, partitions):
        for each in partitions:
            self.processed[each.partition] = service.keys(self.bootstrap, RESULTS, each.partition)

    def revoked(self, consumer, partitions):
        # The results must be written before the next owner loads them.
        self.finish()
        self.lost(consumer, partitions)

    def lost(self, consumer, partitions):
        for each in partitions:
            self.processed.pop(each.partition, None)
            self.next.pop(each.partition, None)

    def take(self, record):
        partition = record.partition()
        if partition not in self.processed:
            return  # the partition has been reassigned
        if record.key() not in self.processed[partition]:
            response = json.dumps(reserve(json.loads(record.value())))
            # Uses the order's partition number, so that the result topics are co-partitioned for the join.
            self.writer.write(RESULTS, partition, record.key(), response)
            self.processed[partition].add(record.key())
        self.next[partition] = record.offset() + 1

    def finish(self):
        self.writer.finish()
        service.commit(
            self.consumer, [TopicPartition(REQUESTS, p, offset) for p, offset in self.next.items()])
        self.next.clear()

    def run(self):
        self.consumer.subscribe(
            [REQUESTS], on_assign=self.assigned, on_revoke=self.revoked, on_lost=self.lost)
        service.run(self.consumer, self.take, self.finish)


if __name__ == "__main__":
    Inventory(os.environ["BOOTSTRAP"]).run()
