"""Produces each KEY:VALUE line of standard input and prints its offset: producer.py BOOTSTRAP TOPIC."""

import sys

from kafka import KafkaProducer

if len(sys.argv) != 3:
    sys.exit("usage: producer.py BOOTSTRAP TOPIC")
bootstrap, topic = sys.argv[1:]

# Idempotence implies acks=all, and prevents duplicates and reordering when batches are retried.
producer = KafkaProducer(bootstrap_servers=bootstrap.split(","), enable_idempotence=True, linger_ms=5)
written = []
for line in sys.stdin:
    key, colon, value = line.rstrip("\n").partition(":")
    if not colon:
        sys.exit(f"not KEY:VALUE: {line}")
    written.append((key, value, producer.send(topic, key=key.encode(), value=value.encode())))
for key, value, response in written:
    where = response.get(timeout=60)  # raises on failure
    print(where.partition, where.offset, key, value, sep="\t")
producer.close()
