"""Runs the scenarios of MartletClient's public API against an Apache Kafka broker."""

import unittest

from mixed_cluster import KAFKA, MixedCluster
from support.clients.swift_client import SETTINGS, Scenarios


class AgainstKafka(Scenarios, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = MixedCluster(1, **SETTINGS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start(KAFKA)
