"""The base class of the tests of the child process that runs the web console and the schema registry."""

import unittest

from confluent_kafka import Producer

from support.cluster import Cluster
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient
from support.schemas.schema_registry import FAST_GROUPS, Rest, record_schema, registry_port


class ChildProcessTest(unittest.TestCase):
    def prepare(self, **settings):
        self.cluster = self.enterContext(
            Cluster(
                1,
                **{
                    "schema.registry.listeners": f"http://127.0.0.1:{registry_port(1)}",
                    **FAST_GROUPS,
                    "schema.registry.kafkagroup.session.timeout.ms": 3_000,
                    "transaction.state.log.num.partitions": 1,
                    "transaction.state.log.replication.factor": 1,
                    "transaction.state.log.min.isr": 1,
                    **settings,
                },
            )
        )
        self.node, self.registry = self.cluster.nodes[1], Rest(registry_port(1))
        self.console = ConsoleClient(self.cluster.http_port(1))

    def start(self, **settings):
        self.prepare(**settings)
        self.cluster.start(120)

    def metric(self, name):
        """Returns the value of a series, or None if the node does not export the series."""
        values = [line.split()[-1] for line in self.node.metrics().splitlines() if line.startswith(name + " ")]
        return float(values[0]) if values else None

    def restarts(self, cause):
        return self.metric(f'martlet_child_process_restarts_total{{cause="{cause}"}}')

    def running_child(self, replacing=None):
        """Waits until a child process other than `replacing` serves the console, and returns its process ID."""
        if replacing:
            eventually(lambda: self.node.child() not in (None, replacing), "a new child process")
        eventually(lambda: self.console.send("GET", "/")[0] == 200, "the console")
        return self.node.child()

    def assert_probes_work(self):
        for path in "/ready", "/live", "/metrics":
            self.assertEqual(ConsoleClient(self.console.port).send("GET", path)[0], 200, path)

    def produce(self, topic, value):
        """Returns the error code with which the broker rejects the record, or None."""
        errors, producer = [], Producer({"bootstrap.servers": self.cluster.bootstrap})
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error and error.code()))
        self.assertEqual(producer.flush(90), 0)
        return errors[0]

    def register(self, subject, name):
        """Registers a schema, and returns the prefix of the records that use it."""
        return b"\0" + self.registry.register(subject, record_schema(name)).to_bytes(4, "big")
