"""An exactly-once Streams application on a cluster that was restored from a backup."""

import collections
import itertools
import threading

from confluent_kafka import Producer

from support.cluster import PORT_BASE, Cluster
from support.console.console_data import client_settings
from support.storage.backups import LIMIT, BackupTestCase, read
from support.streams.streams_application import SINGLE_NODE, ApplicationCase


class RestoredApplication(BackupTestCase, ApplicationCase):
    def write_words(self, stop):
        producer = Producer(client_settings(self.cluster, enable_idempotence=True))
        for number in itertools.count():
            if stop.wait(0.02):
                return
            producer.produce(f"{self.name}-in", "a b c d", "k", number % 2)
            producer.poll(0)

    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, **SINGLE_NODE))
        self.cluster.start(LIMIT)
        BackupTestCase.setUp(self)
        ApplicationCase.setUp(self)

    def test_word_counts_are_exact_after_the_cluster_was_destroyed_under_load(self):
        self.create("in", "out")
        instance = self.start("count", processing_guarantee="exactly_once_v2")
        stop = threading.Event()
        writer = threading.Thread(target=self.write_words, args=(stop,), daemon=True)
        self.addCleanup(stop.set)
        writer.start()
        backup = self.start_backup(self.cluster)
        self.read(200)
        time = self.next_point()
        backup.kill()
        self.cluster.nodes[1].kill()
        instance.kill()
        stop.set()
        writer.join(LIMIT)

        self.cluster = self.enterContext(Cluster(2, PORT_BASE + 10, **SINGLE_NODE))
        self.restore(self.cluster, "--time", time)
        self.start_restored(self.cluster)
        # The restored output shows that the application continues, instead of starting again.
        self.assertGreaterEqual(sum(len(read(self.cluster, f"{self.name}-out", number)) for number in range(2)), 200)
        self.producer = Producer(client_settings(self.cluster, enable_idempotence=True))
        self.send("a b c d e")
        lines = [record[2] for number in range(2) for record in read(self.cluster, f"{self.name}-in", number)]
        self.start("count", processing_guarantee="exactly_once_v2")
        self.assert_exact_counts(collections.Counter(b" ".join(lines).decode().split()))
