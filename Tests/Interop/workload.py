"""Idempotent, transactional and group load, and the checks for loss, duplicates, order and fatal errors."""

import collections
import os
import subprocess
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, ShareConsumer, TopicPartition

import distribution
from mixed_cluster import TIMEOUT, progress, wait_until
from support import checker
from support.cluster_state import read_partition

PARTITIONS = 3


class Client:
    """A client in a thread of its own. An exception or a fatal error ends up in `problems`."""

    def __init__(self, name):
        self.name = name
        self.problems = []
        # The errors that a client recovers from are not problems, but they can explain a timeout.
        self.latest_errors = collections.deque(maxlen=10)
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run_and_report, daemon=True)

    def on_error(self, error):
        self.latest_errors.append(f"{time.strftime('%H:%M:%S')} {error}")
        if error.fatal():
            self.problems.append(f"{self.name}: fatal error: {error}")

    def run_and_report(self):
        try:
            self.run()
        except Exception as error:
            self.problems.append(f"{self.name}: {error!r}")

    def stop(self):
        self.stopping.set()
        self.thread.join(TIMEOUT)
        assert not self.thread.is_alive(), f"{self.name} did not stop"


class Transactions(Client):
    """A librdkafka producer whose transaction n writes n to each partition. Every fourth transaction is aborted.

    It commits no offsets, because that call can hang after the group coordinator has left the cluster's metadata
    (https://github.com/confluentinc/librdkafka/issues/5511). The Java producer commits offsets.
    """

    def __init__(self, cluster, topic):
        super().__init__(topic)
        self.cluster = cluster
        self.committed = []

    def run(self):
        producer = Producer(
            {
                **self.cluster.client,
                "transactional.id": self.name,
                "error_cb": self.on_error,
                "transaction.timeout.ms": 300_000,
            }
        )
        self.retry(producer.init_transactions)
        number = 0
        while not self.stopping.wait(0.2):
            if self.transact(producer, number):
                self.committed.append(number)
            number += 1

    def transact(self, producer, number):
        producer.begin_transaction()
        try:
            for partition in range(PARTITIONS):
                producer.produce(self.name, str(number), partition=partition)
            if number % 4 != 3:
                self.retry(producer.commit_transaction)
                return True
            producer.flush(TIMEOUT)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort() and error.args[0].code() != KafkaError._STATE:
                raise
            progress(f"{self.name} aborts transaction {number}: {error}")
        self.retry(producer.abort_transaction)
        return False

    @staticmethod
    def retry(call):
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                return call(60)
            except KafkaException as error:
                if not error.args[0].retriable() or time.monotonic() > deadline:
                    raise


class JavaTransactions(Client):
    """The driver of Programs/TransactionalLoad.java."""

    def __init__(self, cluster, topic):
        super().__init__(topic)
        self.committed = []
        self.log = os.path.join(cluster.directory, f"{topic}.log")
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [
                    *distribution.program("TransactionalLoad"),
                    cluster.bootstrap,
                    cluster.client_properties,
                    topic,
                    str(PARTITIONS),
                ],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                bufsize=0,
            )

    def run(self):
        with self.process:
            for outcome, number in map(bytes.split, self.process.stdout):
                if outcome == b"committed":
                    self.committed.append(int(number))
        if self.process.returncode != 0:
            with open(self.log) as log:
                self.problems.append(f"{self.name} exited {self.process.returncode}\n{log.read()[-4000:]}")

    def stop(self):
        if self.process.poll() is None:
            self.process.stdin.write(b"\n")
        super().stop()


class Group(Client):
    """Two members of a consumer group that commit what they have read.

    A member may receive a record again after a rebalance, but never one below an acknowledged commit.
    """

    def __init__(self, cluster, topic, protocol):
        super().__init__(f"{protocol}-group")
        self.topic = topic
        self.settings = {
            **cluster.client,
            "group.id": self.name,
            "group.protocol": protocol,
            "error_cb": self.on_error,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
        # By partition: the offset after the highest one that was read, and the highest acknowledged commit.
        self.read = collections.Counter()
        self.committed = collections.Counter()

    def run(self):
        members = [Consumer(self.settings) for _ in range(2)]
        try:
            for member in members:
                member.subscribe([self.topic])
            while not self.stopping.wait(0.2):
                for member in members:
                    self.consume(member)
        finally:
            for member in members:
                member.close()

    def consume(self, member):
        positions = {}
        for message in member.consume(1000, 0.05):
            if message.error():
                self.on_error(message.error())
                continue
            partition, offset = message.partition(), message.offset()
            if not self.committed[partition] <= offset <= self.read[partition]:
                raise AssertionError(
                    f"received offset {offset} of partition {partition} after reading up to {self.read[partition]} "
                    f"and committing {self.committed[partition]}"
                )
            self.read[partition] = max(self.read[partition], offset + 1)
            positions[partition] = offset + 1
        if not positions:
            return
        try:
            results = member.commit(
                offsets=[TopicPartition(self.topic, *position) for position in positions.items()], asynchronous=False
            )
        except KafkaException as error:
            # A commit can fail during a rebalance or a failover. The next commit covers its records.
            self.on_error(error.args[0])
            return
        for result in results:
            if result.error is None:
                self.committed[result.partition] = max(self.committed[result.partition], result.offset)

    def wait_until_read(self, end_offsets):
        """Waits until the group has read up to `end_offsets`, which is a Counter by partition, or has a problem."""
        try:
            wait_until(f"{self.name} to read all records", lambda: self.problems or self.read == end_offsets)
        except AssertionError as error:
            error.add_note(
                f"End offsets: {dict(end_offsets)}. Read: {dict(self.read)}. Committed: {dict(self.committed)}. "
                f"Latest errors: {list(self.latest_errors)}."
            )
            raise


class ShareGroup(Client):
    """A member of a share group, which must receive every record at least once."""

    def __init__(self, cluster, topic):
        super().__init__("share-group")
        self.cluster = cluster
        self.topic = topic
        self.received = set()
        cluster.tool(
            "configs",
            "--alter",
            "--group",
            self.name,
            "--add-config",
            "share.auto.offset.reset=earliest,share.record.lock.duration.ms=15000",
        )

    def run(self):
        member = ShareConsumer({**self.cluster.client, "group.id": self.name})
        try:
            member.subscribe([self.topic])
            while not self.stopping.wait(0.2):
                try:
                    self.received.update((m.partition(), m.offset()) for m in member.poll(0.1) if not m.error())
                except KafkaException as error:
                    self.on_error(error.args[0])
        finally:
            member.close()


class Workload:
    """All kinds of load at a low rate. It runs from its creation until `verify` or the end of `test`."""

    def __init__(self, test, cluster):
        self.test = test
        self.cluster = cluster
        for topic in "idempotent", "transactions", "java-transactions":
            cluster.create_topic(topic, PARTITIONS)
        self.fatal_errors = []
        self.idempotent = checker.Load(
            cluster.bootstrap,
            "idempotent",
            PARTITIONS,
            rate=60,
            **cluster.client,
            **{
                "message.timeout.ms": 600_000,
                "linger.ms": 50,
                "error_cb": lambda error: error.fatal() and self.fatal_errors.append(str(error)),
            },
        ).start()
        self.java = JavaTransactions(cluster, "java-transactions")
        self.transactions = [Transactions(cluster, "transactions"), self.java]
        self.groups = [Group(cluster, "idempotent", protocol) for protocol in ("classic", "consumer")]
        self.share_groups = [ShareGroup(cluster, "idempotent")] if distribution.release() >= (4, 2) else []
        self.clients = self.transactions + self.groups + self.share_groups
        for client in self.clients:
            client.thread.start()
            # A client that outlives a failed test would connect to the next test's cluster.
            test.addCleanup(client.thread.join, 30)
        for client in self.clients:
            test.addCleanup(client.stopping.set)
        test.addCleanup(self.java.process.kill)
        test.addCleanup(self.idempotent.abandon)
        self.wait_for_progress()

    def assert_no_client_failed(self):
        problems = [problem for client in self.clients for problem in client.problems]
        self.test.assertEqual(problems + self.fatal_errors + self.idempotent.failed, [])

    def wait_for_progress(self):
        """Waits until every client has completed new work on every partition."""

        def wait(what, condition):
            wait_until(what, lambda: self.assert_no_client_failed() or condition())

        self.idempotent.wait_each_partition(TIMEOUT)
        commits = {client: len(client.committed) + 2 for client in self.transactions}
        sent = dict(self.idempotent.sent)
        for client, count in commits.items():
            wait(f"commits of {client.name}", lambda: len(client.committed) >= count)
        for group in self.groups:
            wait(f"commits of {group.name}", lambda: all(group.committed[p] >= sent[p] for p in range(PARTITIONS)))
        for group in self.share_groups:
            wait(f"records for {group.name}", lambda: all((p, sent[p]) in group.received for p in range(PARTITIONS)))

    def verify(self):
        """Stops the load, and compares what the clients were told with what the cluster stores."""
        self.wait_for_progress()
        self.idempotent.stop(TIMEOUT)
        self.assert_no_client_failed()
        # The log is checked before the groups, so that a lost or duplicated record is not reported as a stalled group.
        counts = checker.check(self.cluster.bootstrap, [self.idempotent], TIMEOUT, **self.cluster.client)
        for group in self.groups:
            group.wait_until_read(self.idempotent.sent)
        for group in self.share_groups:
            wait_until(
                f"{group.name} to receive all records",
                lambda: group.problems or len(group.received) == self.idempotent.sent.total(),
            )
        for client in self.clients:
            client.stop()
        self.assert_no_client_failed()
        for client in self.transactions:
            for partition in range(PARTITIONS):
                records = read_partition(self.cluster.client, client.name, partition, "read_uncommitted")
                self.test.assertGreater(len(records), len(client.committed), "no aborted record is in the log")
                wait_until(
                    f"the last marker of {client.name}",
                    lambda: (
                        str(client.committed[-1]).encode()
                        in (record.value() for record in read_partition(self.cluster.client, client.name, partition))
                    ),
                )
                records = read_partition(self.cluster.client, client.name, partition)
                self.test.assertEqual([int(record.value()) for record in records], client.committed, client.name)
        self.test.assertEqual(self.group_offsets(self.java.name, self.java.name)[0], self.java.committed[-1])
        for group in self.groups:
            for partition, offset in enumerate(self.group_offsets(group.name, group.topic)):
                self.test.assertGreaterEqual(offset, group.committed[partition], group.name)
        self.cluster.assert_kafka_read_all_records()
        wait_until("identical replicas", lambda: self.cluster.tool("verify", check=False).returncode == 0)
        progress(
            f"Verified {counts['acknowledged']} idempotent records and "
            f"{sum(len(client.committed) for client in self.transactions)} committed transactions."
        )

    def group_offsets(self, group, topic):
        consumer = Consumer({**self.cluster.client, "group.id": group})
        try:
            partitions = [TopicPartition(topic, n) for n in range(PARTITIONS)]
            return [partition.offset for partition in consumer.committed(partitions, TIMEOUT)]
        finally:
            consumer.close()
