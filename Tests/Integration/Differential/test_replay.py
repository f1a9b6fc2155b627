"""Martlet returns what Apache Kafka returned for the recorded seeds of the differential test."""

import unittest

from support.differential import execution, recordings
from support.differential.comparison import first_difference
from support.differential.history import FAILOVERS, RESTARTS, STEADY
from support.differential.martlet import martlet_testbed


class Replay(unittest.TestCase):
    def replay(self, profile):
        histories, expected = recordings.load(profile)
        with martlet_testbed(profile, event_loops=1) as testbed:
            transcripts = execution.run(testbed, histories, expected)
        if differences := [each for each in map(first_difference, histories, expected, transcripts) if each]:
            seed = differences[0].history.seed
            remedy = f"`make differential KAFKA_HOME=DIRECTORY SEEDS={seed}` reduces the first history."
            self.fail("\n".join([*map(str, differences), remedy]))

    def test_one_node_responds_like_kafka(self):
        self.replay(STEADY)

    def test_one_node_responds_like_kafka_across_restarts_and_kills(self):
        self.replay(RESTARTS)

    def test_three_nodes_respond_like_kafka_across_failovers_and_leader_moves(self):
        self.replay(FAILOVERS)
