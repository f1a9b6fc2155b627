"""Compares Martlet's verdicts on every setting of Kafka with Kafka's recorded verdicts.

Tests/Interop/test_settings_differential.py generates the cases, and records the verdicts in kafka_settings.jsonl.
"""

import pathlib
import unittest

from support import ROOT
from support.cluster import Cluster
from support.settings import cases
from support.settings.cases import FILE
from support.settings.permitted import PERMITTED, differences, faults
from support.settings.verdicts import NODE_SETTINGS, NodeVerdicts, file_verdicts


class RecordedVerdicts(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.kafka = cases.load()
        cls.files = file_verdicts({case: verdict for case, verdict in cls.kafka.items() if case.scope == FILE})
        with Cluster(1, **NODE_SETTINGS) as cluster, NodeVerdicts(cluster.start().port(1)) as node:
            cls.requests = {case: node.verdict(case) for case in cls.kafka if case.scope != FILE}

    def test_martlet_accepts_the_same_files_as_kafka(self):
        self.assertEqual(faults(self.kafka, self.files), [])

    def test_martlet_accepts_the_same_dynamic_configs_and_quotas_as_kafka(self):
        self.assertEqual(faults(self.kafka, self.requests), [])

    def test_each_permitted_difference_occurs_and_has_its_row_in_the_documentation(self):
        page = pathlib.Path(ROOT, "docs", "differences-from-kafka.md").read_text()
        found = differences(self.kafka, self.files | self.requests)
        for entry in PERMITTED:
            with self.subTest(entry.row):
                self.assertTrue(f"\n| {entry.row} |" in page, "the page has no such row")
                self.assertTrue(any(map(entry.matches, found)), "the entry is obsolete")
