"""Starts the Kafka side of the differential test."""

import contextlib
import os

from mixed_cluster import KAFKA, MixedCluster
from support.differential.testbed import Testbed, settings, wait_until


class KafkaTestbed(Testbed):
    def inject(self, fault):
        if fault.action == "kill":
            # Kafka stores the result of DeleteRecords only with a periodic checkpoint. The first checkpoint that this
            # loop sees may have started before the latest step.
            (directory,) = self.cluster.nodes[fault.node].log_dirs
            path = os.path.join(directory, "log-start-offset-checkpoint")
            for _ in range(2):
                previous = os.stat(path).st_mtime_ns
                wait_until("the checkpoint", lambda: os.stat(path).st_mtime_ns != previous)
        super().inject(fault)


@contextlib.contextmanager
def kafka_testbed(profile):
    with MixedCluster(profile.nodes, **settings(profile)) as cluster:
        yield KafkaTestbed(cluster.start(KAFKA))
