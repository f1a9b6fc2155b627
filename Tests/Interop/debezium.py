"""Runs Debezium's PostgreSQL connector, MySQL connector and JDBC sink in Apache Kafka's standalone worker.

DEBEZIUM_HOME is a directory for `plugin.path` that contains these connectors. As a script, this module records
Debezium's events for test_postgres_events.py and test_mysql_events.py in Tests/Integration.
"""

import functools
import json
import os
import tempfile
import unittest

import distribution
from support.cluster import Cluster
from support.connect import debezium_cases, mysql_cases
from support.connect.databases import MySQL, PostgreSQL
from support.connect.standalone_worker import StandaloneWorker, TopicReader

HOME = os.environ.get("DEBEZIUM_HOME", "")
MAIN_CLASS = "org.apache.kafka.connect.cli.ConnectStandalone"
SERVERS = {debezium_cases: PostgreSQL, mysql_cases: functools.partial(MySQL, binlog=True)}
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


def benchmark_command() -> list[str]:
    """Returns the worker's command with the options of connect-standalone.sh that affect speed and memory."""
    java, *arguments = distribution.java(MAIN_CLASS, log_level="WARN", default_flags=True)
    options = ["-Xms256m", "-Xmx2g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]
    # The JVM must keep its idle compiler threads, because the CPU time of a thread that has ended is unknown.
    return [java, *options, "-XX:-UseDynamicNumberOfCompilerThreads", *arguments]


def capture_all(cases):
    """Returns Debezium's events for all cases of the module `cases`."""
    with Cluster(1) as cluster, tempfile.TemporaryDirectory() as directory:
        cluster.start(timeout=120)
        server, java, reader = SERVERS[cases](cluster.port_base + 50), worker(cluster, directory), TopicReader(cluster)
        try:
            java.start()
            return {name: cases.capture(name, java, server, reader) for name in cases.CASES}
        finally:
            reader.close()
            java.kill()
            server.stop()


if __name__ == "__main__":
    for cases in SERVERS:
        # One line per event keeps the differences between two recordings readable.
        text = json.dumps(capture_all(cases), separators=(",", ":"), ensure_ascii=False)
        with open(cases.RECORDED, "w") as file:
            file.write(text.replace('{"headers":', '\n{"headers":') + "\n")
