"""The commands, the workload and the checks that the tests of backup and restore share."""

import glob
import json
import os
import subprocess
import tempfile
import threading
import time
import unittest

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from support.cluster import BINARY, PORT_BASE, Cluster, run
from support.console.console_data import SINGLE_NODE, client_settings, produce
from support.storage.object_store import BUCKET, CREDENTIALS, SeaweedFS

LIMIT = 90
SETTINGS = {
    **SINGLE_NODE,
    "log.cleaner.backoff.ms": 200,
    "log.flush.offset.checkpoint.interval.ms": 500,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


def cluster_settings(nodes):
    """Returns the settings of a cluster of this size. Several controllers form a quorum only as super users."""
    return SETTINGS if nodes == 1 else {**SETTINGS, "super.users": "User:ANONYMOUS"}


def read(cluster, topic, partition=0, records_max=None):
    """Returns the committed records of a partition as (offset, key, value). Fails if a transaction stays open.

    A consumer may never reach the end of a partition that is being written, so `records_max` can end the read."""
    consumer = Consumer(
        client_settings(cluster, group_id="unused", enable_auto_commit=False, enable_partition_eof=True)
    )
    try:
        consumer.assign([TopicPartition(topic, partition, -2)])
        records, deadline = [], time.monotonic() + LIMIT
        while time.monotonic() < deadline:
            message = consumer.poll(0.5)
            if message is not None and message.error() is None:
                records.append((message.offset(), message.key(), message.value()))
                if len(records) == records_max:
                    return records
            elif message is not None and message.error().code() == KafkaError._PARTITION_EOF:
                return records
        raise AssertionError(f"{topic}-{partition} could not be read to its end")
    finally:
        consumer.close()


class Bank:
    """A teller that moves money between the partitions of `ledger` in transactions, and an exactly-once auditor that
    copies the committed entries to `audit`. Both stop at their first failure."""

    PARTITIONS = 3

    def __init__(self, cluster, call_timeout=1):
        """The default timeout, in seconds, ends the threads quickly after a test has killed the cluster. librdkafka
        fails a transaction whose offset commit times out, so a bank that must survive restarts needs a longer one."""
        self.cluster, self.call_timeout, self.transfers, self.audited = cluster, call_timeout, 0, 0
        self.is_stopped = False
        self.threads = []

    def start(self, *roles):
        def work(role):
            try:
                role()
            except KafkaException as error:
                print(f"{role.__name__} has stopped: {error}")

        self.threads = [threading.Thread(target=work, args=(role,), daemon=True) for role in roles]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.is_stopped = True
        for thread in self.threads:
            thread.join(LIMIT)

    def producer(self, name, **settings):
        producer = Producer(client_settings(self.cluster, transactional_id=name, linger_ms=0, **settings))
        producer.init_transactions(LIMIT)
        return producer

    def finish(self, operation):
        """Retries a transactional call until it succeeds or the bank is stopped."""
        while not self.is_stopped:
            try:
                return operation(self.call_timeout)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise

    def teller(self):
        producer, name = self.producer("teller"), os.urandom(4).hex()
        while not self.is_stopped:
            producer.begin_transaction()
            for step, amount in enumerate((-7, 7)):
                partition = (self.transfers + step) % self.PARTITIONS
                producer.produce("ledger", str(amount), f"{name}/{self.transfers}", partition)
                # The abort of a transaction to which no partition was added yet fails with INVALID_TXN_STATE.
                producer.flush(self.call_timeout)
            self.finish(producer.abort_transaction if self.transfers % 5 == 4 else producer.commit_transaction)
            self.transfers += 1
            time.sleep(0.02)

    def auditor(self):
        # After its group coordinator has stopped, librdkafka blocks in send_offsets_to_transaction until one of its
        # connections opens or closes (librdkafka issues 5511 and 5456). The idle timeout closes a connection.
        producer = self.producer("auditor", connections_max_idle_ms=3000)
        consumer = Consumer(
            client_settings(self.cluster, group_id="auditor", enable_auto_commit=False, auto_offset_reset="earliest")
        )
        consumer.assign([TopicPartition("ledger", partition) for partition in range(self.PARTITIONS)])
        while not self.is_stopped:
            messages = [message for message in consumer.consume(50, 0.05) if message.error() is None]
            if not messages:
                continue
            producer.begin_transaction()
            for message in messages:
                producer.produce("audit", f"{message.partition()}:{message.offset()}", partition=0)
            # librdkafka can fail an assertion if the producer is destroyed while it adds a partition.
            producer.flush(self.call_timeout)
            ends = {message.partition(): message.offset() + 1 for message in messages}
            offsets = [TopicPartition("ledger", partition, end) for partition, end in ends.items()]
            group = consumer.consumer_group_metadata()
            self.finish(lambda limit: producer.send_offsets_to_transaction(offsets, group, limit))  # noqa: B023
            self.finish(producer.commit_transaction)
            self.audited += len(messages)


class BackupTestCase(unittest.TestCase):
    # The build of the tools and of the backup. The upgrade test replaces it with another build.
    binary = BINARY

    def setUp(self):
        super().setUp()
        self.scratch = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-backup-"))
        self.path = os.path.join(self.scratch, "backup")
        self.url = "file://" + self.path
        self.variables = {}

    def start_seaweedfs(self):
        """Starts an S3 server, makes it the backup's location, and returns the server."""
        store = SeaweedFS(PORT_BASE + 50)
        self.addCleanup(store.stop)
        self.use_s3(f"http://127.0.0.1:{store.port}")
        store.wait_until_ready()
        return store

    def use_s3(self, endpoint, prefix="backup"):
        self.url = f"s3://{BUCKET}/{prefix}?endpoint={endpoint}&path-style=true"
        self.variables = CREDENTIALS

    def tool(self, *arguments, check=True):
        return run(*arguments, check=check, timeout=2 * LIMIT, binary=self.binary, variables=self.variables)

    def until(self, what, condition):
        deadline = time.monotonic() + LIMIT
        while not (result := condition()):
            self.assertLess(time.monotonic(), deadline, f"timed out waiting for {what}")
            time.sleep(0.1)
        return result

    def back_up(self, cluster, *more, check=True):
        arguments = ["--bootstrap-server", cluster.bootstrap, "--to", self.url, "--once", *more]
        return self.tool("backup", "run", *arguments, check=check)

    def start_backup(self, cluster, *more, interval_ms=200):
        """Starts a continuous backup. Its `log` attribute is the path of its output."""
        descriptor, log = tempfile.mkstemp(dir=self.scratch)
        arguments = ["--bootstrap-server", cluster.bootstrap, "--to", self.url, f"--interval-ms={interval_ms}", *more]
        process = subprocess.Popen(
            [self.binary, "backup", "run", *arguments],
            stdout=descriptor,
            stderr=descriptor,
            env=os.environ | self.variables,
        )
        os.close(descriptor)
        process.log = log
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def listing(self, *more):
        """Returns the output of `backup list --quick`, or an empty listing if there is no restore point."""
        done = self.tool("backup", "list", "--from", self.url, "--json", "--quick", *more, check=False)
        return json.loads(done.stdout) if done.stdout else {"chains": [], "newest": ""}

    def next_point(self):
        """Waits for a restore point that contains everything written so far, and returns its time."""
        for _ in range(2):
            earlier = self.listing()["newest"]
            self.until("a restore point", lambda: self.listing()["newest"] > earlier)  # noqa: B023
        return self.listing()["newest"]

    def restore(self, cluster, *more):
        """Restores all nodes, and returns the output for the last node."""
        outputs = [
            self.tool("restore", "--from", self.url, "-c", node.config, *more) for node in cluster.nodes.values()
        ]
        return outputs[-1].stdout

    def start_restored(self, cluster):
        for node in cluster.nodes.values():
            node.start()
        for node in cluster.nodes.values():
            node.wait_ready(LIMIT)

    def check_bank_continues(self, cluster):
        """Checks that no transfer is partial, and that the auditor reads every entry exactly once after it resumes."""
        bank = Bank(cluster)
        bank.start(bank.teller)
        self.until("new transfers", lambda: bank.transfers >= 3)
        bank.stop()
        # A new producer aborts the transaction that the teller may have left open.
        bank.producer("teller")
        ledger = {partition: read(cluster, "ledger", partition) for partition in range(Bank.PARTITIONS)}
        amounts = {}
        for _, key, value in sum(ledger.values(), []):
            amounts.setdefault(key, []).append(int(value))
        self.assertGreater(len(amounts), 10)
        self.assertEqual({key: found for key, found in amounts.items() if sorted(found) != [-7, 7]}, {})
        expected = sorted(f"{number}:{record[0]}".encode() for number, records in ledger.items() for record in records)
        self.assertTrue(read(cluster, "audit"))
        bank = Bank(cluster)
        self.addCleanup(bank.stop)
        bank.start(bank.auditor)
        self.until("the auditor", lambda: {record[2] for record in read(cluster, "audit")} >= set(expected))
        bank.stop()
        self.assertEqual(sorted(record[2] for record in read(cluster, "audit")), expected)


class OneBroker(BackupTestCase):
    def setUp(self):
        super().setUp()
        self.source = self.cluster(1)
        self.source.start(LIMIT)
        self.source.create_topic("orders", 2)
        self.fill("orders", "a")

    def cluster(self, nodes):
        """Returns a new cluster. A restored cluster has other ports than the source cluster."""
        port_base = PORT_BASE + (10 if hasattr(self, "source") else 0)
        return self.enterContext(Cluster(nodes, port_base, **cluster_settings(nodes)))

    def admin(self, tool, *arguments, cluster=None):
        return self.tool(tool, "--bootstrap-server", (cluster or self.source).bootstrap, *arguments).stdout

    def fill(self, topic, prefix, count=10, size=1):
        produce(self.source, topic, [{"value": f"{prefix}{n}" * size, "partition": 0} for n in range(count)])

    def replace_source(self, *more, nodes=1):
        """Stops the source cluster, and returns a running cluster that was restored from its backup."""
        self.source.nodes[1].kill()
        target = self.cluster(nodes)
        self.restore(target, *more)
        self.start_restored(target)
        return target

    def objects(self):
        return sorted(glob.glob(os.path.join(self.path, "chain-*", "*")))

    def refused(self, *arguments):
        done = self.tool(*arguments, check=False)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stderr
