"""A rolling restart under load leaves no finding behind."""

import json
import unittest

from confluent_kafka import Producer

from support.cluster import Cluster, run
from support.explain_scenarios import Explaining
from support.remedies import TIMEOUT, poll


class CleanRestart(Explaining, unittest.TestCase):
    def test_a_rolling_restart_under_load_leaves_no_note_about_records_that_may_have_been_acknowledged(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.stop)
        self.cluster.start(TIMEOUT).create_topic("orders", 6)
        servers = "--bootstrap-server", self.cluster.bootstrap
        producers = [Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": acks}) for acks in ("1", "all")]

        def write():
            for producer in producers:
                for partition in range(6):
                    producer.produce("orders", b"x", partition=partition)
                producer.poll(0)

        for producer in producers:
            self.addCleanup(producer.purge)
        self.repeat(write)
        for node in [*self.cluster.nodes.values()] * 2:
            run("safe-to-stop", *servers, "--node", str(node.number), "--wait", str(TIMEOUT), timeout=2 * TIMEOUT)
            self.assertEqual(node.terminate(TIMEOUT), 0)
            node.start()
            node.wait_ready(TIMEOUT)
        poll(lambda: run("status", *servers, check=False).returncode == 0, "the verdict healthy")
        findings = json.loads(run("doctor", *servers, "--json", check=False).stdout)["findings"]
        self.assertEqual([each for each in findings if "may have been acknowledged" in each["what"]], [])
