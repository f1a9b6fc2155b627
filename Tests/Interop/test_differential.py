"""Runs generated histories on Kafka and on Martlet, and reduces each kind of difference to a short history.

MARTLET_HISTORIES selects the seeds, as `7` or `1-100`. docs/testing.md describes the differential test.
"""

import collections
import os
import unittest

from mixed_cluster import KAFKA, MixedCluster, progress
from support.clients import schemas
from support.differential import execution, fields
from support.differential.comparison import first_difference
from support.differential.generator import generate
from support.differential.history import PROFILES
from support.differential.martlet import martlet_testbed
from support.differential.permitted import PERMITTED
from support.differential.reduction import reduce
from support.differential.testbed import Testbed, settings

FIRST_SEED, _, LAST_SEED = os.environ.get("MARTLET_HISTORIES", "1001-1030").partition("-")
SEEDS = range(int(FIRST_SEED), int(LAST_SEED or FIRST_SEED) + 1)
# The number of kinds of differences that the test reduces for each profile.
REDUCTIONS_MAX = int(os.environ.get("MARTLET_REDUCTIONS", "3"))
# The number of further executions of a history that has shown a difference.
CONFIRMATIONS = 2
# The test fails if more histories than this share have no reproducible result, because it would then prove little.
UNSTABLE_SHARE_MAX = 0.05


class Histories(unittest.TestCase):
    def test_martlet_responds_like_kafka(self):
        for profile in PROFILES:
            histories = [history for history in map(generate, SEEDS) if history.profile == profile]
            if histories:
                with self.subTest(profile.name), MixedCluster(profile.nodes, **settings(profile)) as cluster:
                    with martlet_testbed(profile, event_loops=2) as martlet:
                        self.kafka, self.martlet = Testbed(cluster.start(KAFKA)), martlet
                        self.assert_versions_are_covered()
                        self.assert_no_difference(profile, histories)

    def assert_versions_are_covered(self):
        advertised = self.kafka.admin.call(None, "ApiVersions", 3, ClientSoftwareName="a", ClientSoftwareVersion="1")
        latest = {each["ApiKey"]: each["MaxVersion"] for each in advertised["ApiKeys"]}
        for api in fields.CLIENT_APIS:
            generated = fields.versions(api)[-1]
            # Kafka serves the telemetry APIs without advertising them.
            self.assertEqual(latest.get(schemas.request(api)["key"], generated), generated, f"KAFKA_VERSIONS of {api}")

    def compare(self, histories, tally=None):
        expected = execution.run(self.kafka, histories)
        transcripts = execution.run(self.martlet, histories, expected)
        return [first_difference(*each, tally) for each in zip(histories, expected, transcripts)]

    def assert_no_difference(self, profile, histories):
        tally = collections.Counter()
        differences = first = [each for each in self.compare(histories, tally) if each]
        # Kafka's result is sometimes random, for example because of the order of random member IDs in a hash table.
        for _ in range(CONFIRMATIONS):
            differences = [each for each in self.compare([each.history for each in differences]) if each]
        unstable = [each for each in first if all(each.history is not other.history for other in differences)]
        progress(f"{profile.name}: {len(histories)} histories, {len(differences)} differ, {len(unstable)} are unstable")
        for difference in unstable:
            progress(f"This difference did not occur in every execution. {difference}")
        for entry, count in tally.most_common():
            progress(f"{count:7} {'permitted' if entry in PERMITTED else 'UNRESOLVED'}: {entry.row}")
        reports = []
        for index, difference in enumerate({each.signature: each for each in differences}.values()):
            seeds = [each.history.seed for each in differences if each.signature == difference.signature]
            reduced = reduce(difference, self.compare) if index < REDUCTIONS_MAX else None
            reports.append(f"{difference.signature}, in the seeds {seeds}\n{reduced or difference}")
            reports += [f"The reduced history:\n{reduced.history}"] if reduced else []
        # A run takes long, so the reports of a profile appear before the next profile starts.
        print(*reports, sep="\n\n", flush=True)
        self.assertFalse(bool(reports), "\n\n".join(reports))
        self.assertLessEqual(len(unstable), 1 + UNSTABLE_SHARE_MAX * len(histories))
