"""Runs a real Prometheus, and reads the queries of dashboards and alert rules."""

import json
import os
import re
import subprocess
import urllib.parse
import urllib.request

import yaml

from support.cluster import PORT_BASE, ROOT, Cluster
from support.monitoring.metrics_page import TIMEOUT, MetricsTestCase

MONITORING = os.path.join(ROOT, "docker", "monitoring")


def load(name):
    with open(os.path.join(MONITORING, name)) as file:
        return yaml.safe_load(file)


def save(path, value):
    with open(path, "w") as file:
        json.dump(value, file)
    return path


def rules(document):
    return [rule for group in document["groups"] for rule in group["rules"]]


def queries(value):
    """Returns the queries of all panels of a dashboard."""
    if isinstance(value, list):
        return [query for each in value for query in queries(each)]
    if not isinstance(value, dict):
        return []
    return ([value["expr"]] if "expr" in value else []) + queries(list(value.values()))


def variable_queries(dashboard):
    """Returns, for each variable of a dashboard, a query that has a result if the variable has a value."""
    found = []
    for variable in dashboard["templating"]["list"]:
        query = variable["query"]["query"] if isinstance(variable["query"], dict) else variable["query"]
        if match := re.fullmatch(r"label_values\((.*), *(\w+)\)", query):
            found.append(f"count by ({match[2]}) ({match[1]}) unless vector(0)")
        elif match := re.fullmatch(r"query_result\((.*)\)", query):
            found.append(match[1])
    return found


class PrometheusTestCase(MetricsTestCase):
    """Prometheus runs the shipped configuration, except for its targets, its intervals and the rules' `for`."""

    ADDRESS = f"127.0.0.1:{PORT_BASE + 90}"
    VARIABLES = {
        "__rate_interval": "1m",
        "job": "martlet",
        "instance": ".*",
        "topic": ".*",
        "group": ".*",
        "kubernetes_namespace": "kafka",
        "strimzi_cluster_name": "martlet",
        **dict.fromkeys(["consumergroup", "kafka_broker", "kraft_node", "kafka_topic", "kafka_partition"], ".*"),
    }

    def setUp(self):
        self.cluster = Cluster(3, offsets_topic_num_partitions=3, group_initial_rebalance_delay_ms=0)
        self.addCleanup(self.cluster.stop)
        self.cluster.start(TIMEOUT).create_topic("orders", 3)
        self.start_prometheus()
        self.produce("orders", 0, [0])
        self.reader = self.consumer("billing")
        self.reader.subscribe(["orders"])
        self.consume()

    def consume(self):
        self.assertIsNone(self.reader.poll(TIMEOUT).error())
        self.reader.commit(asynchronous=False)

    def start_prometheus(self):
        directory, configuration, alerts = self.cluster.directory, load("prometheus.yaml"), load("alerts.yaml")
        for rule in rules(alerts):
            rule.pop("for", None)
        save(os.path.join(directory, "alerts.yaml"), alerts)
        configuration["global"] = {"scrape_interval": "2s", "evaluation_interval": "1s"}
        # The labels that docs/operations/monitoring.md lists for Strimzi's dashboards.
        configuration["scrape_configs"][0]["static_configs"] = [
            {
                "targets": [f"127.0.0.1:{self.cluster.http_port(number)}"],
                "labels": {
                    "namespace": "kafka",
                    "container": "kafka",
                    "strimzi_io_cluster": "martlet",
                    "strimzi_io_name": "martlet-kafka",
                    "kubernetes_pod_name": f"martlet-{number}",
                },
            }
            for number in self.cluster.nodes
        ]
        with open(os.path.join(directory, "prometheus.log"), "wb") as log:
            process = subprocess.Popen(
                [
                    "prometheus",
                    "--config.file",
                    save(os.path.join(directory, "prometheus.yaml"), configuration),
                    "--storage.tsdb.path",
                    os.path.join(directory, "tsdb"),
                    "--web.listen-address",
                    self.ADDRESS,
                ],
                stdout=log,
                stderr=log,
            )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def query(self, query, **variables):
        """Returns the result of an instant query, after replacing Grafana's variables."""
        query = re.sub(r"\$(\w+)", lambda match: {**self.VARIABLES, **variables}[match[1]], query)
        try:
            with urllib.request.urlopen(
                f"http://{self.ADDRESS}/api/v1/query?{urllib.parse.urlencode({'query': query})}"
            ) as response:
                return json.load(response)["data"]["result"]
        except OSError as error:
            self.fail(f"{query}: {error}")

    def expect_data(self, all_queries, **variables):
        self.eventually(
            lambda: self.assertEqual([each for each in all_queries if not self.query(each, **variables)], [])
        )

    def expect_alerts(self, *names):
        # The disk and the load of the test machine may cause these.
        query = 'ALERTS{alertstate="firing", alertname!="MartletEventLoopsBusy", check!="disk-space"}'
        self.eventually(
            lambda: self.assertEqual(
                {each["metric"]["alertname"] for each in self.query(query)}, {f"Martlet{name}" for name in names}
            )
        )
