"""Tests how DescribeConfigs reports the replication throttles of a broker."""

from support.cluster import run


def test_a_throttle_is_described_only_while_it_is_set(kafka_broker):
    command = ["configs", "--bootstrap-server", kafka_broker.bootstrap_servers, "--broker", "1"]
    before = run(*command, "--describe", "--all").stdout
    assert "throttled.rate" not in before, before
    run(*command, "--alter", "--add-config", "leader.replication.throttled.rate=1000")
    after = run(*command, "--describe", "--all").stdout
    assert "leader.replication.throttled.rate=1000" in after, after
