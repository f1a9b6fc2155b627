"""Tests share groups (KIP-932) with Kafka's Admin client and a KafkaShareConsumer as the member."""

import subprocess

import pytest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import run


@pytest.fixture
def bootstrap(kafka_cluster):
    """The addresses of a new cluster that has the topic `orders` with three partitions and three replicas."""
    if reason := java_client.missing_prerequisite():
        pytest.skip(reason)
    creation = ["--create", "--topic", "orders", "--partitions", "3", "--replication-factor", "3"]
    run("topics", "--bootstrap-server", kafka_cluster.bootstrap_servers, *creation)
    return kafka_cluster.bootstrap_servers


def run_java(program, *arguments):
    command = java_client.command(JAVA_PROGRAMS, program)
    done = subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr[-3000:]


def test_java_admin_describes_share_group_members_and_alters_offsets(bootstrap):
    run_java("ShareAdministration", bootstrap, "orders", "sharing")


def test_share_group_starts_at_the_configured_or_altered_offset(bootstrap):
    group = ["--entity-type", "groups", "--entity-name", "readers"]
    run(
        "configs",
        "--bootstrap-server",
        bootstrap,
        "--alter",
        *group,
        "--add-config",
        "share.auto.offset.reset=earliest",
    )
    run_java("ShareOffsets", bootstrap, "orders", "readers")
