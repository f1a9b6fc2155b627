"""Starts the Martlet side of the differential test."""

import contextlib
import pathlib

from support.cluster import PORT_BASE, Cluster
from support.differential.testbed import NODE_TIMEOUT, Testbed, settings

# Kafka's nodes use the first ports of the test's range.
PORT_OFFSET = 10


class MartletTestbed(Testbed):
    def is_compactable(self, node, topic, end):
        # Martlet compacts only below the recovery point in the checkpoint file.
        directory = self.cluster.nodes[node].properties["log.dirs"]
        path = pathlib.Path(directory, "recovery-point-offset-checkpoint")
        lines = path.read_text().splitlines() if path.exists() else []
        return any(words[:2] == [topic, "0"] and int(words[2]) >= end for words in map(str.split, lines))


@contextlib.contextmanager
def martlet_testbed(profile, event_loops):
    """Yields a testbed of Martlet nodes.

    With one event loop, a node handles requests and metadata in one order, so the waits of an execution are exact.
    """
    options = dict(port_base=PORT_BASE + PORT_OFFSET, num_event_loops=event_loops)
    with Cluster(profile.nodes, **options, **settings(profile)) as cluster:
        yield MartletTestbed(cluster.start(NODE_TIMEOUT))
