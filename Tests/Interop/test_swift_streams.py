"""Runs the MartletStreams runtime against an Apache Kafka broker."""

import unittest

from mixed_cluster import KAFKA, MixedCluster
from support.streams.streams_application import SINGLE_NODE, Scenarios
from support.streams.streams_partitions import PartitionScenarios


class AgainstKafka(Scenarios, PartitionScenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = MixedCluster(1, **SINGLE_NODE)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(KAFKA)
