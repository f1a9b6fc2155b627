"""Records Kafka's transcripts for Tests/Integration/Differential/test_replay.py."""

import unittest

import distribution
from kafka_testbed import kafka_testbed
from support.differential import execution, recordings
from support.differential.comparison import unequal_values
from support.differential.generator import generate
from support.differential.history import PROFILES


class Recording(unittest.TestCase):
    def test_kafka_reproduces_the_recorded_transcripts(self):
        """Executes each history twice, and records its transcript only if both executions agree."""
        stable, unstable = {}, []
        for profile in PROFILES:
            histories = [history for history in map(generate, recordings.SEEDS) if history.profile == profile]
            with kafka_testbed(profile) as testbed:
                transcripts = execution.run(testbed, 2 * histories)
            for history, first, second in zip(histories, transcripts, transcripts[len(histories) :]):
                if difference := next(unequal_values(first, second), None):
                    unstable.append(f"Seed {history.seed}: {difference}")
                else:
                    stable[history.seed] = history, first
        recordings.save(distribution.version(), stable.values())
        self.assertFalse(unstable, "These seeds were not recorded. Remove them from recordings.py.")
