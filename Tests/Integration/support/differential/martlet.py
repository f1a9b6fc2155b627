"""Starts the Martlet side of the differential test."""

import contextlib

from support.cluster import PORT_BASE, Cluster
from support.differential.testbed import NODE_TIMEOUT, Testbed, settings

# Kafka's nodes use the first ports of the test's range.
PORT_OFFSET = 10


@contextlib.contextmanager
def martlet_testbed(profile, event_loops):
    """Yields a testbed of Martlet nodes.

    With one event loop, a node handles requests and metadata in one order, so the waits of an execution are exact.
    """
    options = dict(port_base=PORT_BASE + PORT_OFFSET, num_event_loops=event_loops)
    with Cluster(profile.nodes, **options, **settings(profile)) as cluster:
        yield Testbed(cluster.start(NODE_TIMEOUT))
