"""Records the log directories that Tests/Integration/Storage/test_kafka_directories.py opens.

    make interop KAFKA_HOME=DIRECTORY TESTS=record_directories [KAFKA3_HOME=DIRECTORY]

Kafka writes the sample data and stops. Each archive holds the files at that moment, and the state that Kafka serves
from them after a restart.
"""

import io
import json
import os
import tarfile

import distribution
import kafka3
from mixed_cluster import KAFKA, InteropTest, MixedNode
from sample_data import SampleData, SingleNode
from support.cluster import ROOT
from support.cluster_state import DESCRIPTIONS, RECORDED_SETTINGS, read_recorded_state


def without_owner(entry):
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


class Record(InteropTest):
    def test_static_quorum_after_a_clean_stop(self):
        self.record("static-stopped", MixedNode.terminate)

    def test_dynamic_quorum_after_kill_9(self):
        self.record("dynamic-killed", MixedNode.kill, dynamic_quorum=True)

    @kafka3.needs_kafka3
    def test_kafka_3_after_a_clean_stop(self):
        self.record_kafka_3("static-stopped", MixedNode.terminate)

    @kafka3.needs_kafka3
    def test_kafka_3_after_kill_9(self):
        self.record_kafka_3("static-killed", MixedNode.kill)

    def record(self, name, stop, **options):
        cluster = self.own(SingleNode(**RECORDED_SETTINGS, **options)).start(KAFKA)
        SampleData(cluster, "recorded")
        self.write_archive(cluster, f"{distribution.version()}-{name}", stop, DESCRIPTIONS)

    def record_kafka_3(self, name, stop):
        cluster = self.own(kafka3.Kafka3SingleNode(**RECORDED_SETTINGS)).start(KAFKA)
        kafka3.Kafka3SampleData(cluster, "recorded").write_removed_config()
        self.write_archive(cluster, f"{kafka3.version()}-{name}", stop, kafka3.descriptions())

    def write_archive(self, cluster, name, stop, descriptions):
        stop(cluster.node)
        directory = os.path.join(ROOT, "Tests", "Integration", "Storage", "KafkaDirectories")
        os.makedirs(directory, exist_ok=True)
        with tarfile.open(os.path.join(directory, f"{name}.tar.xz"), "w:xz") as archive:
            for path in cluster.node.log_dirs:
                archive.add(path, os.path.basename(path), filter=without_owner)
            cluster.node.restart_as(KAFKA)
            cluster.wait_in_sync()
            state = json.dumps(read_recorded_state(cluster.bootstrap, descriptions), indent=1).encode()
            entry = tarfile.TarInfo("state.json")
            entry.size = len(state)
            archive.addfile(entry, io.BytesIO(state))
