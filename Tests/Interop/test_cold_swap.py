"""Stops a node, starts the other implementation on its log directories, and compares all state. Then swaps back."""

import re

from mixed_cluster import KAFKA, MARTLET, MixedNode, other
from sample_data import SampleData, SingleNode
from support.cluster_state import differences, read_state
from swap_checks import SwapTest


class ColdSwap(SwapTest):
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
