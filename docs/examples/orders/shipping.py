"""The shipping service: writes a result to shipping-status for each record of order-events.

A member of the group shipping, on kafka-python. No parcel is sent twice: the offset of an order is committed after
its result is written. An order may be redelivered if this service or a broker fails in between. To detect that,
the service loads the existing results from shipping-status whenever it is assigned a partition.

BOOTSTRAP sets the bootstrap servers.
"""

import json
import os
import signal
import sys

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError

REQUESTS, RESULTS = "order-events", "shipping-status"
COUNTRIES = {"CH", "DE", "FR", "IT"}


def send(order):
    """A real service would call a carrier here."""
    if order["country"] not in COUNTRIES:
        return {"order": order["order"], "status": "refused", "reason": "nobody goes there"}
    return {"order": order["order"], "status": "accepted"}


class Shipping(ConsumerRebalanceListener):
    def __init__(self, bootstrap):
        self.servers = bootstrap.split(",")
        self.processed = {}  # partition -> keys of orders that have a result
        self.producer = KafkaProducer(bootstrap_servers=self.servers, enable_idempotence=True)
        self.consumer = KafkaConsumer(
            bootstrap_servers=self.servers, group_id="shipping", auto_offset_reset="earliest",
            enable_auto_commit=False, session_timeout_ms=6000, heartbeat_interval_ms=1000)

    def on_partitions_assigned(self, assigned):
        for each in assigned:
            self.processed[each.partition] = self.past(each.partition)

    def on_partitions_revoked(self, revoked):
        # All consumed records are processed and committed before the next poll.
        for each in revoked:
            self.processed.pop(each.partition, None)

    def past(self, partition):
        """Returns the keys of all results in a partition."""
        responses = TopicPartition(RESULTS, partition)
        reader = KafkaConsumer(bootstrap_servers=self.servers, group_id=None)
        try:
            reader.assign([responses])
            reader.seek_to_beginning(responses)
            end = reader.end_offsets([responses])[responses]
            found = set()
            while reader.position(responses) < end:
                for records in reader.poll(timeout_ms=500).values():
                    found.update(record.key for record in records)
            return found
        finally:
            reader.close()

    def take(self, records):
        """Processes the orders, and returns once their results are acknowledged."""
        written = []
        for record in records:
            done = self.processed[record.partition]
            if record.key in done:
                continue
            response = json.dumps(send(json.loads(record.value))).encode()
            # Uses the order's partition number, so that the result topics are co-partitioned for the join.
            written.append(self.producer.send(
                RESULTS, key=record.key, value=response, partition=record.partition))
            done.add(record.key)
        for response in written:
            response.get(timeout=120)  # raises on failure, so that no offset is committed

    def run(self):
        reported = []
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: reported.append(True))
        self.consumer.subscribe([REQUESTS], listener=self)
        while not reported:
            try:
                batches = self.consumer.poll(timeout_ms=200)
            except KafkaError as error:
                if not error.retriable:
                    raise
                print(error, file=sys.stderr)  # a broker is unavailable; the next poll uses another
                continue
            for records in batches.values():
                self.take(records)
            if batches:
                try:
                    self.consumer.commit()
                except KafkaError as error:
                    print(error, file=sys.stderr)  # the orders are redelivered and deduplicated
        self.consumer.close()
        self.producer.close()


if __name__ == "__main__":
    Shipping(os.environ["BOOTSTRAP"]).run()
