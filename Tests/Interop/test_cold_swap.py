"""Stops a node, starts the other implementation on its log directories, and compares all state. Then swaps back."""

import pathlib
import re

from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient

from mixed_cluster import KAFKA, MARTLET, TIMEOUT, InteropTest, MixedNode, other, wait_until
from sample_data import SampleData, SingleNode
from support.cluster_state import differences, read_partition, read_state


class ColdSwap(InteropTest):
    def test_kafka_to_martlet_and_back_after_clean_stops(self):
        self.swap_and_swap_back(KAFKA, MixedNode.terminate)

    def test_kafka_to_martlet_and_back_after_kill_9(self):
        self.swap_and_swap_back(KAFKA, MixedNode.kill)

    def test_martlet_to_kafka_and_back_after_clean_stops(self):
        self.swap_and_swap_back(MARTLET, MixedNode.terminate)

    def test_martlet_to_kafka_and_back_after_kill_9_with_a_dynamic_quorum(self):
        self.swap_and_swap_back(MARTLET, MixedNode.kill, dynamic_quorum=True)

    def test_kafka_to_martlet_and_back_with_the_record_versions_of_an_older_release(self):
        self.swap_and_swap_back(
            KAFKA,
            MixedNode.terminate,
            "--release-version=3.7",
            "--feature=group.version=1",
            "--feature=share.version=1",
        )

    def swap_and_swap_back(self, first, stop, *format_arguments, **options):
        self.cluster = self.own(SingleNode(**options))
        self.cluster.format_arguments += format_arguments
        self.cluster.start(first)
        node = self.cluster.node
        for name in "first", "second":
            data = SampleData(self.cluster, name)
            before = self.state(data)
            self.assertIn("Ongoing", str(before[f"transactions describe --transactional-id {data.transactions}"]))
            if node.implementation == KAFKA and stop is MixedNode.kill:
                self.wait_for_start_offset_checkpoint(data.records)
            stop(node)
            node.restart_as(other(node.implementation))
            self.cluster.wait_in_sync()
            self.assertEqual(differences(before, self.state(data)), [], f"after the swap to {node.implementation}")
            self.check_that_producers_continue(data)
            self.check_login_and_acls(data)
        self.cluster.assert_kafka_read_all_records()

    def wait_for_start_offset_checkpoint(self, topic):
        """A killed Kafka broker forgets DeleteRecords until its first checkpoint, 30 s after it has started."""
        files = [pathlib.Path(directory, "log-start-offset-checkpoint") for directory in self.cluster.node.log_dirs]
        wait_until("the checkpoint", lambda: any(file.exists() and topic in file.read_text() for file in files))

    def state(self, data):
        """Reads the state with Kafka's tools, whichever implementation runs."""

        def tool(*arguments):
            return self.cluster.tool(*arguments, implementation=KAFKA).stdout

        def without_duration(line):
            return " ".join(word for column, word in enumerate(line.split()) if column != 7)

        describe = f"transactions describe --transactional-id {data.transactions}"
        state = read_state(
            self.cluster.client,
            tool,
            [
                describe,
                "transactions list",
                "features describe",
                "cluster cluster-id",
                *(
                    f"transactions describe-producers --topic {topic} --partition 0"
                    for topic in (data.appended, data.transactions)
                ),
            ],
        )
        state[describe] = list(map(without_duration, state[describe]))
        # A feature's supported range belongs to the implementation, and its epoch is a metadata offset.
        levels = re.findall(r"Feature: (\S+) .*?FinalizedVersionLevel: (\S+)", " ".join(state["features describe"]))
        state["features describe"] = [f"{name}={level}" for name, level in levels if level != "0"]
        return state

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
