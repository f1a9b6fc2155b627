"""The tools that connect to a cluster, with valid arguments for each tool."""

import os

from support.cluster import ROOT

TIERED_BROKER = os.path.join(ROOT, "Tests", "Integration", "support", "tiered-broker.properties")
DECLARED_TOPIC = os.path.join(ROOT, "Tests", "Integration", "support", "declared-topic.yaml")
# The tools that connect to a cluster, each with its minimal arguments.
CLUSTER_TOOLS = {
    "cluster-mirrors": ["--list"],
    "topics": ["--list"],
    "apply": ["-f", DECLARED_TOPIC],
    "export": [],
    "configs": ["--describe", "--topic", "t"],
    "console-producer": ["--topic", "t"],
    "console-consumer": ["--topic", "t", "--max-messages", "1"],
    "avro-console-producer": ["--topic", "t", "--reader-property", "value.schema.id=1"],
    "protobuf-console-producer": ["--topic", "t", "--reader-property", "value.schema.id=1"],
    "json-schema-console-producer": ["--topic", "t", "--reader-property", "value.schema.id=1"],
    "avro-console-consumer": ["--topic", "t", "--max-messages", "1"],
    "protobuf-console-consumer": ["--topic", "t", "--max-messages", "1"],
    "json-schema-console-consumer": ["--topic", "t", "--max-messages", "1"],
    "metadata-quorum": ["describe", "--status"],
    "features": ["describe"],
    "broker-api-versions": [],
    "get-offsets": ["--topic", "t"],
    "leader-election": ["--election-type", "preferred", "--all-topic-partitions"],
    "consumer-groups": ["--list"],
    "groups": ["--list"],
    "share-groups": ["--list"],
    "streams-groups": ["--list"],
    "console-share-consumer": ["--topic", "t", "--max-messages", "1"],
    "share-consumer-perf-test": ["--topic", "t", "--num-records", "1"],
    "verifiable-share-consumer": ["--topic", "t", "--group-id", "g", "--max-messages", "1"],
    "streams-application-reset": ["--application-id", "a", "--input-topics", "t", "--force"],
    "client-metrics": ["--list"],
    "acls": ["--list"],
    "delegation-tokens": ["--describe"],
    "producer-perf-test": ["--topic", "t", "--num-records", "1", "--throughput", "-1", "--record-size", "1"],
    "consumer-perf-test": ["--topic", "t", "--num-records", "1"],
    "log-dirs": ["--describe"],
    "reassign-partitions": ["--list"],
    "delete-records": ["--offset-json-file", "OFFSETS"],
    "cluster": ["cluster-id"],
    "verifiable-producer": ["--topic", "t", "--max-messages", "1"],
    "verifiable-consumer": ["--topic", "t", "--group-id", "g", "--max-messages", "1"],
    "e2e-latency": ["--topic", "t", "--num-records", "1", "--producer-acks", "1", "--record-size", "1"],
    "transactions": ["list"],
    "verify": [],
    "doctor": [],
    "explain": ["topic", "t"],
    "status": [],
    "migrate": ["status"],
    "safe-to-stop": [],
    "sweep": ["--config", TIERED_BROKER],
    "tiered-storage": ["take-over", "--config", TIERED_BROKER],
}
