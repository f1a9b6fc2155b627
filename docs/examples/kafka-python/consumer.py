"""Consumes a topic as a member of a group: consumer.py BOOTSTRAP GROUP TOPIC [COUNT].

Exits after COUNT records, or on Ctrl-C or SIGTERM. It leaves the group, so its partitions are reassigned immediately.
"""

import signal
import sys

from kafka import KafkaConsumer
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata

if len(sys.argv) not in (4, 5):
    sys.exit("usage: consumer.py BOOTSTRAP GROUP TOPIC [COUNT]")
bootstrap, group, topic = sys.argv[1:4]
left = int(sys.argv[4]) if len(sys.argv) > 4 else -1


def stop(number, frame):
    global left
    left = 0


signal.signal(signal.SIGINT, stop)
signal.signal(signal.SIGTERM, stop)

consumer = KafkaConsumer(
    topic, bootstrap_servers=bootstrap.split(","), group_id=group, auto_offset_reset="earliest",
    # Offsets are committed manually, after the records have been processed.
    enable_auto_commit=False,
    # The coordinator removes a member that sends no heartbeat for this long.
    session_timeout_ms=6000, heartbeat_interval_ms=1000)
while left != 0:
    done = {}
    try:
        batches = consumer.poll(timeout_ms=200, max_records=max(left, 0) or 500)
    except KafkaError as error:
        if not error.retriable:
            raise
        print(error, file=sys.stderr)  # a broker is unavailable; the next poll uses another
        continue
    for partition, records in batches.items():
        for record in records:
            # Process the record here.
            print(
                record.partition, record.offset, record.key.decode(), record.value.decode(), sep="\t",
                flush=True)
            done[partition] = OffsetAndMetadata(record.offset + 1, "", -1)
            left -= 1
    if not done:
        continue
    try:
        consumer.commit(done)
    except KafkaError as error:
        print(error, file=sys.stderr)  # the partition was reassigned, and its new owner reads the records again
# Leaves the group.
consumer.close()
