"""Runs Debezium's PostgreSQL connector and JDBC sink in Apache Kafka's standalone worker.

DEBEZIUM_HOME is a directory for `plugin.path` that contains both connectors. As a script, this module records
Debezium's events for Tests/Integration/test_postgres_events.py.
"""

import json
import os
import tempfile
import unittest

import debezium_cases
import distribution
from cluster import Cluster
from databases import PostgreSQL
from standalone_worker import StandaloneWorker, TopicReader

HOME = os.environ.get("DEBEZIUM_HOME", "")
MAIN_CLASS = "org.apache.kafka.connect.cli.ConnectStandalone"
required = unittest.skipUnless(HOME, "DEBEZIUM_HOME is not set")


def worker(cluster, directory, command=None, **properties):
    return StandaloneWorker(
        cluster,
        directory,
        cluster.port_base + 61,
        command or distribution.java(MAIN_CLASS, log_level="WARN"),
        plugin_path=HOME,
        plugin_discovery="service_load",
        **properties,
    )


def capture_all():
    """Returns Debezium's events for all cases."""
    with Cluster(1) as cluster, tempfile.TemporaryDirectory() as directory:
        cluster.start(timeout=120)
        postgres, java, reader = PostgreSQL(cluster.port_base + 50), worker(cluster, directory), TopicReader(cluster)
        try:
            java.start()
            return {name: debezium_cases.capture(name, java, postgres, reader) for name in debezium_cases.CASES}
        finally:
            reader.close()
            java.kill()
            postgres.stop()


if __name__ == "__main__":
    # One line per event keeps the differences between two recordings readable.
    text = json.dumps(capture_all(), separators=(",", ":"), ensure_ascii=False)
    with open(debezium_cases.RECORDED, "w") as file:
        file.write(text.replace('{"headers":', '\n{"headers":') + "\n")
