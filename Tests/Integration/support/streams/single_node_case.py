"""The base class of the tests that run a MartletStreams application against one node."""

import unittest

from support.cluster import Cluster, run
from support.streams.streams_application import SINGLE_NODE


def configure_group(case, *configs):
    run(
        "configs",
        "--bootstrap-server",
        case.cluster.bootstrap,
        "--alter",
        "--entity-type",
        "groups",
        "--entity-name",
        case.name,
        "--add-config",
        ",".join(configs),
    )


class SingleNodeCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, **SINGLE_NODE)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
