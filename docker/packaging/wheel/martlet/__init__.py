"""Temporary Martlet clusters for tests. `martlet.pytest_plugin` provides them as pytest fixtures."""

from .cluster import Cluster, ClusterError, Node
from .security import Security

__all__ = ["Cluster", "ClusterError", "Node", "Security"]
