"""The base class and the workload of the tests that run MirrorMaker between two clusters."""

import threading
import unittest

from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

from support.cluster import PORT_BASE, Cluster, run
from support.connect.mirror_maker import MirrorMaker, Site, flow_settings

SMALL = {
    "group_initial_rebalance_delay_ms": 0,
    "offsets_topic_num_partitions": 1,
    "transaction_state_log_num_partitions": 1,
    "transaction_state_log_replication_factor": 1,
    "transaction_state_log_min_isr": 1,
    "auto_create_topics_enable": "false",
}


def listener(number):
    return {"dedicated.mode.enable.internal.rest": "true", "listeners": f"http://127.0.0.1:{PORT_BASE + 60 + number}"}


class TwoClusters(unittest.TestCase):
    def setUp(self):
        self.source, self.target = (self.make_cluster(PORT_BASE + offset) for offset in (0, 10))
        for cluster in self.source, self.target:
            self.addCleanup(cluster.stop)
            cluster.start(timeout=120)
        self.a, self.b = self.make_site(self.source), self.make_site(self.target)

    def make_cluster(self, port_base):
        return Cluster(1, port_base=port_base, **SMALL)

    def make_site(self, cluster):
        return Site(cluster.bootstrap)

    def start_mirror(self, settings=(), arguments=()):
        settings = {**flow_settings(self.source.bootstrap, self.target.bootstrap), **dict(settings)}
        return MirrorMaker(self, settings, arguments).start()

    @staticmethod
    def tool(cluster, *arguments):
        return run(*arguments, "--bootstrap-server", cluster.bootstrap, timeout=120).stdout

    def overrides(self, topic):
        return self.tool(self.target, "configs", "--describe", "--topic", topic)


class ContinuousLoad(TwoClusters):
    def produce_continuously(self, partitions):
        """Writes 0, 1, 2 and so on to each partition. Returns a function that stops it and returns the numbers."""
        self.a.admin.create_topics([NewTopic("orders", partitions)])["orders"].result(60)
        stopping, sent = threading.Event(), []

        def write():
            producer = Producer({**self.a.client, "enable.idempotence": True})
            while not stopping.wait(0.01) and len(sent) < 30000:
                for partition in range(partitions):
                    producer.produce("orders", str(len(sent)), partition=partition)
                sent.append(len(sent))
            producer.flush(120)

        thread = threading.Thread(target=write)
        thread.start()

        def stop():
            stopping.set()
            thread.join()
            return sent

        self.addCleanup(stop)
        return stop

    def wait_for_progress(self, mirror, partitions=2):
        for partition in range(partitions):
            before = max(self.b.numbers("A.orders", partition), default=0)
            mirror.wait("progress", lambda: max(self.b.numbers("A.orders", partition), default=0) > before + 100)
