"""Tests that failing commits of the Iceberg sink reach the console's findings and the metrics of the alerts."""

from support.cluster import PORT_BASE
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient
from support.iceberg import faults
from support.iceberg.catalogs import error_response
from support.iceberg.sink_case import TIMEOUT_SECONDS, IcebergTestCase, numbered


class FailingCommits(IcebergTestCase):
    @classmethod
    def broker_settings(cls):
        return super().broker_settings() | {"console.connect.urls": f"http://127.0.0.1:{PORT_BASE + 60}"}

    def findings(self):
        (connector,) = ConsoleClient(self.cluster.http_port(1)).get("connectors")["clusters"][0]["connectors"]
        return connector["findings"]

    def test_failing_commits_are_a_finding_with_the_cause_and_the_remedy_until_a_commit_succeeds(self):
        self.write(numbered([0]))
        self.sink()
        self.catch_up()
        self.assertEqual(self.findings(), [])
        self.faults.always = lambda request, forward: (
            faults.reject(request, forward) if faults.is_commit(request) else forward(request)
        )
        self.write(numbered([1]))
        (finding,) = self.wait(self.findings, "the finding")
        self.assertEqual((finding["check"], finding["severity"]), ("sink-commits-failing", "warning"))
        self.assertIn(f"connector {self.topic} cannot commit to the table default.{self.topic}", finding["problem"])
        self.assertRegex(finding["evidence"], "HTTP 503.*Check the catalog's health")
        self.assertIn("keeps retrying", finding["remedies"][0]["action"])
        self.assertRegex(self.worker.metrics(), r"(?m)^kafka_connect_sink_table_commit_failing\{.*\} 1$")
        self.faults.clear()
        self.wait(lambda: not self.findings(), "the end of the finding")
        self.assert_rows(numbered(range(2)))

    def test_a_commit_that_the_catalog_forbids_is_a_finding_about_the_failed_task(self):
        self.faults.always = lambda request, forward: (
            error_response(403, "The table is read-only.") if faults.is_commit(request) else forward(request)
        )
        self.write(numbered([0]))
        self.sink({"task.restart.max.attempts": "0"})
        (finding,) = eventually(self.findings, "the finding", TIMEOUT_SECONDS)
        self.assertEqual(finding["check"], "connector-task-failed")
        self.assertRegex(finding["evidence"], "HTTP 403.*grant it access")
        metrics = self.worker.metrics()
        self.assertRegex(metrics, r'(?m)^kafka_connect_connector_task_metrics_status\{.*status="(failed|restarting)"')
        self.assertRegex(metrics, r"(?m)^kafka_connect_connector_task_metrics_failure_total\{.*\} [1-9]")
