"""Starts the Kafka side of the differential test, and reads the options of a run from the environment."""

import contextlib
import os
import re

from mixed_cluster import KAFKA, MixedCluster
from support.clients import schemas
from support.differential import fields
from support.differential.recordings import TranscriptCache
from support.differential.testbed import Testbed, settings, wait_until


def seed_range(text):
    """Parses `7` or `1-100`. An empty range is an error, because a run without histories would pass."""
    match = re.fullmatch(r"(\d+)(?:-(\d+))?", text)
    if not match or not (seeds := range(int(match[1]), int(match[2] or match[1]) + 1)):
        raise ValueError(f"The seeds must be one number or an ascending range, such as 2001-2200, but are {text!r}.")
    return seeds


SEEDS = seed_range(os.environ.get("MARTLET_HISTORIES", "1001-1030"))
CACHE = TranscriptCache(directory) if (directory := os.environ.get("MARTLET_TRANSCRIPTS")) else None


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

    def assert_versions_are_covered(self):
        advertised = self.admin.call(None, "ApiVersions", 3, ClientSoftwareName="a", ClientSoftwareVersion="1")
        latest = {each["ApiKey"]: each["MaxVersion"] for each in advertised["ApiKeys"]}
        for api in fields.CLIENT_APIS:
            generated = fields.versions(api)[-1]
            # Kafka serves the telemetry APIs without advertising them.
            served = latest.get(schemas.request(api)["key"], generated)
            assert served == generated, f"Kafka serves {api} up to v{served}. Change KAFKA_VERSIONS in fields.py."


@contextlib.contextmanager
def kafka_testbed(profile):
    with MixedCluster(profile.nodes, **settings(profile)) as cluster:
        testbed = KafkaTestbed(cluster.start(KAFKA))
        testbed.assert_versions_are_covered()
        yield testbed
