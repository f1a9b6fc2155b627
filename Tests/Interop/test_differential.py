"""Runs generated histories on Kafka and on Martlet, and reduces each kind of difference to a short history.

MARTLET_HISTORIES selects the seeds, as `7` or `1-100`. MARTLET_TRANSCRIPTS names a directory that caches Kafka's
transcripts. docs/testing.md describes the differential test.
"""

import os
import time
import unittest

from kafka_testbed import CACHE, SEEDS, kafka_testbed
from mixed_cluster import progress
from support.differential.campaign import Campaign, System
from support.differential.generator import generate
from support.differential.history import PROFILES
from support.differential.martlet import martlet_testbed
from support.differential.permitted import Scope
from support.differential.reduction import reduce

# The number of kinds of differences that the test reduces for each profile.
REDUCTIONS_MAX = int(os.environ.get("MARTLET_REDUCTIONS", "3"))
# The test fails if more histories than this share have no reproducible result, because it would then prove little.
UNSTABLE_SHARE_MAX = 0.05


class Histories(unittest.TestCase):
    def test_martlet_responds_like_kafka(self):
        all_histories = list(map(generate, SEEDS))
        for profile in PROFILES:
            if histories := [history for history in all_histories if history.profile == profile]:
                with self.subTest(profile.name):
                    self.run_profile(profile, histories)

    def run_profile(self, profile, histories):
        def report(text):
            progress(f"{profile.name}: {text}")

        def cpu_seconds():
            return sum(os.times()[:4])

        start, cpu_start = time.monotonic(), cpu_seconds()
        with (
            System("Kafka", lambda: kafka_testbed(profile), report) as kafka,
            System("Martlet", lambda: martlet_testbed(profile, event_loops=2), report) as martlet,
        ):
            campaign = Campaign(kafka, martlet, report, CACHE)
            campaign.run(histories)
            reports = self.describe(campaign, histories, report)
        # The CPU time of the nodes counts only after they have ended.
        wall, cpu = ((total / len(histories)) for total in (time.monotonic() - start, cpu_seconds() - cpu_start))
        report(f"With cluster starts and repetitions, a history took {wall:.2f} s, and {cpu:.2f} s of CPU time")
        self.assertFalse(bool(reports), "\n\n".join(reports))
        self.assertEqual(martlet.failures, [])
        self.assertLessEqual(len(campaign.unstable), 1 + UNSTABLE_SHARE_MAX * len(histories))

    def describe(self, campaign, histories, report):
        """Prints the result of a campaign, and returns the description of each kind of difference."""
        differences, unstable = campaign.confirmed, campaign.unstable
        cut = sum(count for entry, count in campaign.tally.items() if entry.scope is Scope.HISTORY)
        report(
            f"Of {len(histories)} histories, {len(differences)} differ, {len(unstable)} are unstable,"
            f" and {cut} were compared only up to a permitted difference"
        )
        for difference in unstable:
            report(f"This difference did not occur in every execution. {difference}")
        for entry, count in campaign.tally.most_common():
            report(f"{count:7} permitted for a {entry.scope.name.lower()}: {entry.row}")
        reports = []
        for index, difference in enumerate({each.signature: each for each in differences}.values()):
            seeds = [each.history.seed for each in differences if each.signature == difference.signature]
            reduced = reduce(difference, campaign.compare) if index < REDUCTIONS_MAX else None
            reports.append(f"{difference.signature}, in the seeds {seeds}\n{reduced or difference}")
            reports[-1] += f"\nThe reduced history:\n{reduced.history}" if reduced else ""
            # A run takes long, so each report appears at once.
            report(reports[-1])
        return reports
