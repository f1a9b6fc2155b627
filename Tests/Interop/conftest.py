"""Checks the Apache Kafka distribution in KAFKA_HOME before the interoperability tests start."""

import os
import sys

import pytest

sys.path.append(os.path.dirname(os.path.abspath(__file__)))

import distribution  # noqa: E402


def pytest_configure(config):
    if not config.option.collectonly and (reason := distribution.missing_prerequisite()):
        raise pytest.UsageError(f"The interoperability tests DID NOT RUN: {reason}.")


def pytest_terminal_summary(terminalreporter):
    if distribution.version() and terminalreporter.stats.keys() & {"passed", "failed"}:
        terminalreporter.write_line(f"The interoperability tests ran against Apache Kafka {distribution.version()}.")


@pytest.fixture(scope="module", autouse=True)
def tool_server():
    """The JVM of Kafka's tools is ended together with the other processes of a module, so each module starts its own."""
    yield
    distribution.tool_server.cache_clear()
