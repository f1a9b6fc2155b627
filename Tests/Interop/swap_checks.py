"""The checks of the sample data after a node has changed its implementation."""

import pathlib

from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient

from mixed_cluster import TIMEOUT, InteropTest, wait_until
from support.cluster_state import read_partition


class SwapTest(InteropTest):
    """A base class for tests that store a `SingleNode` in `self.cluster`."""

    def wait_for_start_offset_checkpoint(self, topic):
        """A killed Kafka broker forgets DeleteRecords until its first checkpoint, 30 s after it has started."""
        files = [pathlib.Path(directory, "log-start-offset-checkpoint") for directory in self.cluster.node.log_dirs]
        wait_until("the checkpoint", lambda: any(file.exists() and topic in file.read_text() for file in files))

    def check_that_producers_continue(self, data):
        """The producers from before the swap keep their sequences, and the open transaction commits."""
        client = self.cluster.client
        data.send(data.idempotent, data.appended, [{"value": "after"}])
        producers = self.cluster.tool(
            "transactions", "describe-producers", "--topic", data.appended, "--partition", "0"
        ).stdout
        # An epoch bump would show that the broker had rejected the producer's next sequence number.
        self.assertEqual([(row[1], row[3]) for row in map(str.split, producers.splitlines()[1:])], [("0", "3")])
        data.transactional.commit_transaction(TIMEOUT)
        for partition in range(2):
            wait_until(
                "the records of the open transaction",
                lambda: (
                    [b"committed", b"committed", b"open"]
                    == [message.value() for message in read_partition(client, data.transactions, partition)]
                ),
            )
        wait_until(
            "the offset of the open transaction",
            lambda: (
                [data.records, "0", "3"]
                in (
                    line.split()[1:4]
                    for line in self.cluster.tool(
                        "consumer-groups", "--describe", "--group", data.transactions
                    ).stdout.splitlines()
                )
            ),
        )

    def check_login_and_acls(self, data):
        login = {
            "bootstrap.servers": self.cluster.sasl_address,
            "security.protocol": "SASL_PLAINTEXT",
            "log_level": 0,
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": data.name,
            "sasl.password": f"{data.name}-secret",
        }
        admin = AdminClient(login)
        self.assertEqual(
            set(admin.list_topics(timeout=TIMEOUT).topics), {data.records, data.appended, f"{data.name}-compacted"}
        )
        errors = []
        intruder = AdminClient({**login, "sasl.password": "wrong", "error_cb": errors.append})
        wait_until(
            "the rejection of a wrong password",
            lambda: (
                intruder.poll(0.1) is not None and any(error.code() == KafkaError._AUTHENTICATION for error in errors)
            ),
        )
