"""Consumes a topic as a member of a group: consumer.py BOOTSTRAP GROUP TOPIC [COUNT].

Exits after COUNT records, or on Ctrl-C or SIGTERM. It leaves the group, so its partitions are reassigned immediately.
"""

import signal
import sys

from confluent_kafka import Consumer, KafkaException

if len(sys.argv) not in (4, 5):
    sys.exit("usage: consumer.py BOOTSTRAP GROUP TOPIC [COUNT]")
bootstrap, group, topic = sys.argv[1:4]
left = int(sys.argv[4]) if len(sys.argv) > 4 else -1


def stop(number, frame):
    global left
    left = 0


signal.signal(signal.SIGINT, stop)
signal.signal(signal.SIGTERM, stop)

consumer = Consumer({
    "bootstrap.servers": bootstrap,
    "group.id": group,
    "auto.offset.reset": "earliest",
    # Stored offsets are committed every 5 s and on close. An offset is stored after its record is processed.
    "enable.auto.offset.store": False,
    # The coordinator removes a member that sends no heartbeat for this long.
    "session.timeout.ms": 6000,
})
consumer.subscribe([topic])
while left != 0:
    record = consumer.poll(0.2)
    if record is None:
        continue
    if record.error() is not None:
        print(record.error(), file=sys.stderr)  # for example, a partition that is temporarily without a leader
        continue
    # Process the record here.
    print(
        record.partition(), record.offset(), record.key().decode(), record.value().decode(), sep="\t",
        flush=True)
    try:
        consumer.store_offsets(record)
    except KafkaException as error:
        print(error, file=sys.stderr)  # the partition was reassigned, and its new owner reads the record again
    left -= 1
# Commits the stored offsets and leaves the group.
consumer.close()
