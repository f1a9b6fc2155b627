"""Runs `martlet apply` and `martlet export` against Apache Kafka, with SCRAM and ACLs."""

from mixed_cluster import KAFKA, InteropTest, SecureCluster
from support import declared_resources


class OnKafka(declared_resources.AnyBroker, InteropTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = SecureCluster(brokers=2)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(KAFKA)
        cls.admin_properties = cls.cluster.client_properties
