"""The pytest fixtures, such as `kafka_broker` and `kafka_cluster`. Installing the wheel registers this plug-in."""

from collections.abc import Iterator

import pytest

from .cluster import Cluster


@pytest.fixture(scope="session")
def kafka_options() -> dict:
    """The arguments of `martlet.Cluster` for the other fixtures. Override this fixture to set `sasl`, for example."""
    return {}


@pytest.fixture(scope="session")
def kafka_session_broker(kafka_options: dict) -> Iterator[Cluster]:
    """One Martlet node that all tests share. Its topics and groups last for the whole test run."""
    with Cluster(**{"nodes": 1, **kafka_options}) as cluster:
        yield cluster


@pytest.fixture
def kafka_broker(kafka_options: dict) -> Iterator[Cluster]:
    """A new Martlet node for one test, with `bootstrap_servers` and `schema_registry_url`."""
    with Cluster(**{"nodes": 1, **kafka_options}) as cluster:
        yield cluster


@pytest.fixture
def kafka_cluster(kafka_options: dict) -> Iterator[Cluster]:
    """Three new Martlet nodes for one test, with `bootstrap_servers`, `leader_of`, `kill`, `restart` and `freeze`."""
    with Cluster(**{"nodes": 3, **kafka_options}) as cluster:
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
