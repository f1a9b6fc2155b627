"""Runs `martlet explain` against Apache Kafka, which reports no causes of rebalances."""

from mixed_cluster import KAFKA, InteropTest, MixedCluster
from support import explain_scenarios


class OnKafka(explain_scenarios.AnyBroker, InteropTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = MixedCluster(1, **explain_scenarios.SMALL)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(KAFKA)

    def test_a_classic_rebalance_is_reported_without_its_cause(self):
        self.blocked_rebalance("classic")
        found = self.explain("group", "classic", "rebalancing")
        self.assertIn("did not report the cause of the rebalance", found["unavailableEvidence"][0])
