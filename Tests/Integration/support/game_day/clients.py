"""The ordinary clients whose experience decides which verdicts are wrong, and the peers that only cause noise."""

import contextlib
import logging
import socket
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

TOPIC, PARTITIONS, VALUE = "orders", range(3), b"x" * 2_000
# The clients count as failing if one of their activities has had no success for this many seconds.
OUTAGE = 30
# The clients count as succeeding if, for CALM seconds, no activity has had an error or a gap of more than GAP_MAX.
CALM, GAP_MAX = 20, 9
# A new client needs many round trips, so a shorter limit would report a slow link as an outage.
ATTEMPT_TIMEOUT = 25
# The activities that need a group coordinator or a transaction coordinator.
COORDINATED = {"commit", "transaction", "new consumer"}
SILENT = logging.Logger("librdkafka", logging.CRITICAL + 1)


def repeat(action, interval):
    """Runs `action` on its own thread until the process ends, with a pause of `interval` seconds between the runs."""

    def run():
        while True:
            action()
            time.sleep(interval)

    threading.Thread(target=run, daemon=True).start()


def wait_until(condition, deadline):
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.5)
    return condition()


class Clients:
    """A producer, a consumer and a transactional producer that stay connected, and new clients every few seconds."""

    def __init__(self, settings):
        self.settings = {**settings, "logger": SILENT}
        names = [f"{kind} {TOPIC}-{number}" for kind in ("write to", "read from") for number in PARTITIONS]
        self.successes = {name: [] for name in [*names, "commit", "transaction", "new producer", "new consumer"]}
        self.errors = []
        self.producer, self.transactional = Producer(self.settings), None
        self.consumer = Consumer(
            {
                **self.settings,
                "group.id": "billing",
                "auto.commit.interval.ms": 3_000,
                "fetch.wait.max.ms": 2_000,
                "on_commit": lambda error, offsets: self.committed(error, offsets),
            }
        )
        self.consumer.subscribe([TOPIC])
        repeat(self.write, 2)
        repeat(self.read, 0.5)
        repeat(self.transact, 4)
        repeat(self.write_as_new_client, 4)
        repeat(self.read_as_new_client, 4)

    def record(self, activity, error=None):
        if error:
            self.errors.append((time.monotonic(), f"{activity}: {error}"))
        else:
            self.successes[activity].append(time.monotonic())

    def committed(self, error, offsets):
        self.record("commit", error or next((each.error for each in offsets if each.error), None))

    def write(self):
        for number in PARTITIONS:
            activity = f"write to {TOPIC}-{number}"
            try:
                self.producer.produce(
                    TOPIC, VALUE, partition=number, on_delivery=lambda error, _, name=activity: self.record(name, error)
                )
            except KafkaException as error:
                self.record(activity, error)
        self.producer.flush(0.5)

    def read(self):
        for message in self.consumer.consume(100, 0):
            self.record(f"read from {TOPIC}-{message.partition()}", message.error())

    def transact(self):
        try:
            if self.transactional is None:
                self.transactional = Producer({**self.settings, "transactional.id": "payments"})
                self.transactional.poll(0)
                self.transactional.init_transactions(ATTEMPT_TIMEOUT)
            self.transactional.begin_transaction()
            self.transactional.produce(TOPIC, VALUE, partition=0)
            self.transactional.commit_transaction(ATTEMPT_TIMEOUT)
            self.record("transaction")
        except KafkaException as error:
            self.transactional = None
            self.record("transaction", error)

    def write_as_new_client(self):
        producer, errors = Producer(self.settings), []
        for number in PARTITIONS:
            producer.produce(TOPIC, VALUE, partition=number, on_delivery=lambda error, _: errors.append(error))
        is_late = producer.flush(ATTEMPT_TIMEOUT) > 0
        self.record("new producer", "timed out" if is_late else next(filter(None, errors), None))
        producer.purge()

    def read_as_new_client(self):
        group = f"visitor-{time.monotonic_ns()}"
        consumer = Consumer(
            {**self.settings, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        )
        consumer.subscribe([TOPIC])
        message = consumer.poll(ATTEMPT_TIMEOUT)
        self.record("new consumer", "timed out" if message is None else message.error())
        # Closing waits for the coordinator, which must not delay the next client.
        threading.Thread(target=consumer.close, daemon=True).start()

    def have_all_succeeded(self):
        return all(self.successes.values())

    def failing(self, since):
        """Returns the activities that have had no success from OUTAGE seconds before `since` until now."""
        return self.without_success(self.successes, since - OUTAGE)

    def working(self):
        """Returns the activities that have succeeded within the last GAP_MAX seconds."""
        stalled = self.without_success(self.successes, time.monotonic() - GAP_MAX)
        return [name for name in self.successes if name not in stalled]

    def without_success(self, activities, since):
        return [name for name in activities if not self.successes[name] or self.successes[name][-1] < since]

    def are_succeeding(self, since):
        """Returns true if all activities have worked from CALM seconds before `since` until now."""
        start, now = since - CALM, time.monotonic()
        for times in self.successes.values():
            points = [start, *(each for each in times if each > start), now]
            if any(later - earlier > GAP_MAX for earlier, later in zip(points, points[1:], strict=False)):
                return False
        return not any(moment > start for moment, _ in self.errors)


def start_noise(ports, misconfigured):
    """Starts health checks and a port scanner on `ports`, and a producer with the settings `misconfigured`."""

    def probe():
        for port in ports:
            for request in b"", b"GET / HTTP/1.1\r\n\r\n", b"\x7f\x01\x02\x03 scanner":
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 5) as connection:
                    connection.sendall(request)

    repeat(probe, 2)
    producer = Producer({**misconfigured, "logger": SILENT, "reconnect.backoff.max.ms": 2_000})
    repeat(lambda: (producer.produce("missing", b"x"), producer.poll(0)), 2)
