"""The pytest fixtures `kafka_broker` and `kafka_cluster`. Installing the wheel registers this plug-in."""

from collections.abc import Iterator

import pytest

from .cluster import Cluster


@pytest.fixture
def kafka_broker() -> Iterator[Cluster]:
    """A new Martlet node for one test, with `bootstrap_servers` and `schema_registry_url`."""
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def kafka_cluster() -> Iterator[Cluster]:
    """Three new Martlet nodes for one test, with `bootstrap_servers`, `leader_of`, `kill`, `restart` and `freeze`."""
    with Cluster(nodes=3) as cluster:
        yield cluster


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    """Adds the logs of all running clusters to the report of a failed test."""
    report = (yield).get_result()
    if not report.failed:
        return
    for cluster in Cluster.running:
        for node, log in cluster.logs().items():
            report.sections.append((f"Martlet node {node} on port {cluster.nodes[node].port}", log))
