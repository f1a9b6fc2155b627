"""The dashboard, the alert rules and the Prometheus configuration in docker/monitoring, with a real Prometheus."""

import os
import re
import subprocess
import tempfile
import unittest

from support.cluster import ROOT
from support.monitoring.metrics_page import TIMEOUT
from support.monitoring.prometheus import MONITORING, PrometheusTestCase, load, queries, rules, save, variable_queries

CONTROLLER, STATE = "kafka_controller_kafkacontroller_", "kafka_server_kafkaserver_brokerstate"
# The values of a healthy node, as series in promtool's notation.
HEALTHY = {
    "up": "1x60",
    STATE: "3x60",
    CONTROLLER + "activecontrollercount": "1x60",
    "process_open_fds": "70x60",
    "process_max_fds": "100x60",
    "kafka_network_socketserver_networkprocessoravgidle_percent": "0.3x60",
    "martlet_consumergroup_lag_seconds": "299x60",
    "martlet_mirror_cut_age_seconds": "59x60",
    **dict.fromkeys(
        [
            CONTROLLER + "metadataerrorcount",
            "kafka_controller_controllerstats_uncleanleaderelections_total",
            "kafka_server_brokermetadatametrics_metadata_apply_error_count",
            "martlet_balancer_blocked",
            "martlet_consumergroup_lag_unknown_partitions",
            "martlet_metrics_dropped_series",
            "martlet_backup_restore_point_age_seconds",
            "martlet_backup_verified_point_age_seconds",
            "martlet_backup_damaged",
            "martlet_backup_unread_partitions",
            "martlet_backup_missed_offsets_total",
            "kafka_connect_sink_table_commit_failing",
        ],
        "0x60",
    ),
}
# An alert, and the change to the healthy values for which only this alert must fire after 30 minutes.
FAULTS = [
    ("NodeDown", {"up": "1x5 0x55", STATE: "3x5 stale", "martlet_backup_restore_point_age_seconds": "_"}),
    ("Unavailable", {'martlet_health_check{check="leaderless"}': "3x60"}),
    ("Degraded", {'martlet_health_check{check="under-replicated"}': "2x60"}),
    (None, {'martlet_health_check{check="under-replicated"}': "0x25 2x35"}),
    ("RecordsSetAside", {'martlet_health_check{check="set-aside"}': "0x29 2x31"}),
    (None, {'martlet_health_check{check="set-aside"}': "1x60"}),
    ("NoActiveController", {CONTROLLER + "activecontrollercount": "0x60"}),
    ("NoActiveController", {CONTROLLER + "activecontrollercount": "1x5 stale"}),
    ("BalancerBlocked", {"martlet_balancer_blocked": "1x60"}),
    ("UncleanLeaderElection", {"kafka_controller_controllerstats_uncleanleaderelections_total": "0x25 1x35"}),
    ("MetadataErrors", {CONTROLLER + "metadataerrorcount": "1x60"}),
    ("MetadataErrors", {"kafka_server_brokermetadatametrics_metadata_apply_error_count": "1x60"}),
    ("RemoteUploadLag", {"kafka_server_brokertopicmetrics_remotecopylagbytes": "11e9x60"}),
    ("MirrorBehind", {"martlet_mirror_cut_age_seconds": "1x26 61+60x34"}),
    ("EventLoopsBusy", {"kafka_network_socketserver_networkprocessoravgidle_percent": "0.1x60"}),
    ("FileDescriptorsLow", {"process_open_fds": "80x60"}),
    ("ConsumerLag", {"martlet_consumergroup_lag_seconds": "0+60x60"}),
    ("ConsumerLagUnknown", {"martlet_consumergroup_lag_unknown_partitions": "1x60"}),
    ("SeriesDropped", {"martlet_metrics_dropped_series": "1x60"}),
    ("BackupDown", {"up": "1x5 0x55", STATE: "_", "martlet_backup_restore_point_age_seconds": "0x5 stale"}),
    ("BackupBehind", {"martlet_backup_restore_point_age_seconds": "0+60x60"}),
    ("BackupUnverified", {"martlet_backup_verified_point_age_seconds": "0+60x60"}),
    ("BackupDamaged", {"martlet_backup_damaged": "1x60"}),
    ("BackupUnreadPartitions", {"martlet_backup_unread_partitions": "1x60"}),
    ("BackupMissedRecords", {"martlet_backup_missed_offsets_total": "0x25 5x35"}),
    ("SinkCommitsFailing", {"kafka_connect_sink_table_commit_failing": "0x20 1x40"}),
    (None, {"kafka_connect_sink_table_commit_failing": "0x27 1x33"}),
    ("ConnectTaskFailing", {'kafka_connect_connector_task_metrics_status{status="failed"}': "1x60"}),
    ("ConnectTaskFailing", {"kafka_connect_connector_task_metrics_failure_total": "0+1x60"}),
    (None, {"kafka_connect_connector_task_metrics_failure_total": "0x26 1x34"}),
    (None, {'kafka_connect_connector_task_metrics_status{status="running"}': "1x60"}),
    (None, {}),
]


def series(name):
    """Adds the labels of the scrape target to a metric's name, which may already have labels."""
    return (name[:-1] + ", " if name.endswith("}") else name + "{") + 'job="martlet", instance="node"}'


class Files(unittest.TestCase):
    def promtool(self, *arguments):
        done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, timeout=TIMEOUT)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_promtool_accepts_the_configuration_and_the_rules(self):
        self.promtool("check", "config", "--lint-fatal", os.path.join(MONITORING, "prometheus.yaml"))

    def test_each_alert_fires_for_its_fault_and_for_no_other(self):
        self.assertEqual(
            {rule["alert"] for rule in rules(load("alerts.yaml"))}, {f"Martlet{alert}" for alert, _ in FAULTS if alert}
        )
        tests = [
            {
                "interval": "1m",
                "name": f"{alert} for {change}",
                "input_series": [
                    {"series": series(name), "values": values} for name, values in {**HEALTHY, **change}.items()
                ],
                "promql_expr_test": [
                    {
                        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                        "eval_time": "30m",
                        "exp_samples": [{"labels": f'{{alertname="Martlet{alert}"}}', "value": 1}] if alert else [],
                    }
                ],
            }
            for alert, change in FAULTS
        ]
        with tempfile.TemporaryDirectory() as directory:
            self.promtool(
                "test",
                "rules",
                save(
                    os.path.join(directory, "tests.json"),
                    {"rule_files": [os.path.join(MONITORING, "alerts.yaml")], "tests": tests},
                ),
            )

    def test_the_panels_of_the_dashboard_are_described_and_do_not_overlap(self):
        panels, cells = load("dashboard.json")["panels"], []
        self.assertEqual(len({panel["id"] for panel in panels}), len(panels))
        for panel in panels:
            self.assertTrue(panel["type"] == "row" or panel["description"], panel["title"])
            place = panel["gridPos"]
            cells += [(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])]
        self.assertCountEqual(cells, [(x, y) for x in range(24) for y in range(len(cells) // 24)])

    def test_the_compose_profile_mounts_every_file_and_scrapes_every_node(self):
        services = load("../compose.yaml")["services"]
        profile = [service for service in services.values() if service.get("profiles") == ["monitoring"]]
        mounts = dict(volume.split(":")[:2] for service in profile for volume in service["volumes"] if volume[0] == ".")
        self.assertCountEqual(mounts, [f"./monitoring/{name}" for name in os.listdir(MONITORING)])
        configuration = load("prometheus.yaml")
        self.assertEqual(
            configuration["scrape_configs"][0]["static_configs"][0]["targets"],
            [f"{name}:9644" for name in services if re.fullmatch(r"kafka-\d", name)],
        )
        self.assertEqual(mounts["./monitoring/alerts.yaml"], "/etc/prometheus/" + configuration["rule_files"][0])
        self.assertEqual(
            os.path.dirname(mounts["./monitoring/dashboard.json"]),
            load("grafana-dashboards.yaml")["providers"][0]["options"]["path"],
        )


class WithPrometheus(PrometheusTestCase):
    def test_every_query_of_the_dashboard_and_every_metric_of_the_alerts_returns_data(self):
        dashboard = load("dashboard.json")
        self.expect_data(queries(dashboard) + variable_queries(dashboard))
        self.expect_data(
            {
                name
                for rule in rules(load("alerts.yaml"))
                for name in re.findall(r"\b(?:kafka|martlet|process)_\w+", rule["expr"])
                # A backup is a process of its own. test_backup.py checks that it exports these metrics.
                if not name.startswith("martlet_backup_")
                # test_iceberg_findings.py checks the metrics that only a Connect worker exports.
                if not name.startswith("kafka_connect_")
                # test_mirror_remedies.py checks the metrics that exist only for mirrors.
                if not name.startswith("martlet_mirror_")
                # test_tiered_tools checks the metrics that exist only for tiered topics.
                if "_remote" not in name
            }
        )
        with open(os.path.join(ROOT, "docs", "operations", "monitoring.md")) as file:
            self.expect_data(set(re.findall(r"`((?:kafka|martlet)_\w+)`", file.read())))
        # A sum over the cluster counts each partition once, under the single instance that kafka_exporter has.
        self.expect_data(
            [
                'sum(kafka_topic_partition_current_offset{instance="martlet", topic="orders"}) == 1',
                'count(kafka_consumergroup_lag{instance="martlet"}) == 1',
                "sum(kafka_brokers) == 3",
            ]
        )

    def test_alerts_fire_for_a_stuck_consumer_and_for_dead_nodes(self):
        self.expect_data(["count(up == 1) == 3", "martlet_consumergroup_lag_seconds == 0"])
        self.expect_alerts()
        self.produce("orders", 0, [600])
        self.expect_alerts("ConsumerLag")
        self.consume()
        self.expect_alerts()
        self.reader.close()
        self.cluster.create_topic("unreplicated", 3, replication=1)
        self.cluster.create_topic("strict", 1, min_insync_replicas=3)
        self.cluster.nodes[3].kill()
        self.expect_alerts("NodeDown", "Degraded", "Unavailable")
        checks = "fenced-broker", "quorum-majority", "under-replicated", "below-min-isr", "leaderless"
        self.expect_data([f'ALERTS{{check="{check}"}}' for check in checks])
        self.cluster.nodes[3].start()
        self.expect_alerts()
        self.cluster.nodes[1].kill()
        self.cluster.nodes[2].kill()
        self.expect_data(['ALERTS{alertname="MartletNoActiveController", alertstate="firing"}'])
