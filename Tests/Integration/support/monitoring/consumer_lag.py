"""The base class of the tests of the consumer lag metrics."""

from support.cluster import run
from support.monitoring.metrics_page import MetricsTestCase, select

LAG, SECONDS, DROPPED = "kafka_consumergroup_lag", "martlet_consumergroup_lag_seconds", "martlet_metrics_dropped_series"


class LagTestCase(MetricsTestCase):
    def expect_age(self, low, high, **labels):
        def check():
            ages = select(self.scrape(), SECONDS, **labels)
            self.assertEqual(len(ages), 1)
            self.assertTrue(low <= ages[0] <= high, ages)
            return ages[0]

        return self.eventually(check)

    def configure(self, *arguments):
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-default",
            *arguments,
        )
