"""Tests DSL operators on several partitions."""

from support.streams.single_node_case import SingleNodeCase
from support.streams.streams_partitions import PartitionScenarios


class SeveralPartitions(PartitionScenarios, SingleNodeCase):
    pass
