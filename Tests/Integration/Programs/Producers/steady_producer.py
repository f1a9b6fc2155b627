"""The librdkafka producer of client_failover.py, which describes the arguments and the output."""

import sys
import time

from confluent_kafka import Producer

INTERVAL = 0.02


def report(error, message):
    print(message.partition(), error or "ok", flush=True)


def main():
    bootstrap, topic, partitions, *settings = sys.argv[1:]
    producer = Producer({"bootstrap.servers": bootstrap, **dict(s.split("=", 1) for s in settings)})
    while True:
        for partition in range(int(partitions)):
            producer.produce(topic, b"x", partition=partition, on_delivery=report)
        due = time.monotonic() + INTERVAL
        while (left := due - time.monotonic()) > 0:
            producer.poll(left)


if __name__ == "__main__":
    main()
