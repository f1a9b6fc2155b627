"""Tries every setting of Kafka against Kafka and Martlet, and rolls back to Kafka with extreme dynamic configs.

With MARTLET_REGENERATE=1, the test also records Kafka's verdicts, which Differential/test_settings.py replays.
"""

import functools
import json
import os
import re
import subprocess

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster
from support.clients.raw_client import until
from support.settings import cases, generator
from support.settings.cases import ACCEPTED, FILE
from support.settings.permitted import faults
from support.settings.verdicts import NODE_SETTINGS, RESOURCES, NodeVerdicts, file_text, file_verdict

# Kafka logs these messages instead of failing if it cannot use a stored config.
IGNORED_CONFIGS = re.compile(r"could not be applied|will be ignored: |contains invalid values|Error updating")
# The extreme values of these settings lock the test's client out, or need more memory than Kafka's heap has.
DISRUPTIVE = re.compile(r"max\.connection.*|listener.*|log\.cleaner\.(dedupe\.|io\.)buffer\..*")


class SettingsDifferential(InteropTest):
    def setUp(self):
        if distribution.release() != (4, 3):
            self.skipTest("Martlet has the settings of Kafka 4.3")

    def start(self, implementation):
        cluster = self.own(MixedCluster(1, **NODE_SETTINGS)).start(implementation)
        return cluster.nodes[1], self.enterContext(NodeVerdicts(cluster.port(1)))

    def test_martlet_and_kafka_give_the_same_verdicts(self):
        command = distribution.program("SettingsOracle", log_level="OFF")
        oracle = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        node, requests = self.start(KAFKA)

        @functools.cache
        def judge(case):
            if case.scope != FILE:
                return requests.verdict(case)
            print(json.dumps(file_text(case.settings)), file=oracle.stdin, flush=True)
            return oracle.stdout.readline().strip()

        kafka = generator.kafka_verdicts(json.loads(oracle.stdout.readline()), judge)
        if os.environ.get("MARTLET_REGENERATE"):
            cases.save(kafka)
        node.terminate()
        _, requests = self.start(MARTLET)
        martlet = {case: file_verdict(case) if case.scope == FILE else requests.verdict(case) for case in kafka}
        self.assertEqual(faults(kafka, martlet), [])

    def test_kafka_applies_the_lowest_values_that_martlet_stores(self):
        self.roll_back(is_descending=False)

    def test_kafka_applies_the_highest_values_that_martlet_stores(self):
        self.roll_back(is_descending=True)

    def roll_back(self, is_descending):
        """Stores the first value of each setting that Martlet accepts, whatever Kafka's verdict on the value is."""
        node, requests = self.start(MARTLET)
        stored = {scope: set() for scope in RESOURCES if scope != "listener"}
        for case in sorted(storable_cases(), key=numeric_value, reverse=is_descending):
            if case.scope not in stored or case.name in stored[case.scope]:
                continue
            if requests.alter(case.scope, {case.name: case.value}) == ACCEPTED:
                stored[case.scope].add(case.name)
                # The broker validates the next change against the configs that it has applied.
                until(lambda case=case: case.name in requests.describe(case.scope, [case.name]), f"{case} applies")
        before = {scope: requests.describe(scope) for scope in stored}

        node.terminate()
        node.restart_as(KAFKA)
        with NodeVerdicts(node.port, creates_topic=False) as kafka:
            for scope, configs in before.items():
                self.assertLessEqual(configs.keys(), kafka.describe(scope).keys(), scope)
            # Kafka validates all configs of a topic, a group or a subscription whenever one of them changes.
            for scope in before.keys() - {"cluster", "broker"}:
                self.assertEqual(kafka.alter(scope, before[scope], validate_only=True), ACCEPTED, scope)
        self.assertEqual([line for line in node.log_since_start().splitlines() if IGNORED_CONFIGS.search(line)], [])


def storable_cases():
    """Returns the recorded cases, without the disruptive cases and those that only Martlet is permitted to accept."""
    return [
        case
        for case, verdict in cases.load().items()
        if not DISRUPTIVE.fullmatch(case.name) and (verdict == ACCEPTED or faults({case: verdict}, {case: ACCEPTED}))
    ]


def numeric_value(case):
    """Returns a sort key that orders numbers by their value, and counts any other text as 0."""
    is_number = re.fullmatch(r"-?(\d+(\.\d+)?(e-?\d+)?|Infinity|inf)", case.value)
    return float(case.value) if is_number else 0
