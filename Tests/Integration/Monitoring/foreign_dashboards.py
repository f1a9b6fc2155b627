"""Runs the queries of Strimzi's or kafka_exporter's dashboards against a real Prometheus.

The dashboards are not part of this repository, so the test suite does not include this module. Run it with:

    MARTLET_FOREIGN_DASHBOARDS=DIRECTORY .venv/bin/pytest Tests/Integration/Monitoring/foreign_dashboards.py
"""

import glob
import json
import os
import re

from support.monitoring.prometheus import PrometheusTestCase, queries, variable_queries


class ForeignDashboards(PrometheusTestCase):
    def test_every_query_of_the_foreign_dashboards_that_is_not_about_the_jvm_or_kubernetes_returns_data(self):
        paths = sorted(glob.glob(os.path.join(os.environ["MARTLET_FOREIGN_DASHBOARDS"], "*.json")))
        self.assertTrue(paths)
        for path in paths:
            with open(path) as file:
                dashboard = json.load(file)
            ours = [query for query in queries(dashboard) if not re.search(r"\((jvm|container|kubelet)_", query)]
            self.expect_data(ours + variable_queries(dashboard), instance="martlet")
            print(f"{os.path.basename(path)}: {len(ours)} of {len(queries(dashboard))} queries return data")
