"""Tests DSL operators on several partitions."""

from streams_partitions import PartitionScenarios
from test_streams_application import SingleNodeCase


class SeveralPartitions(PartitionScenarios, SingleNodeCase):
    pass
