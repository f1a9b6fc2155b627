"""Tests that each change in MySQL or MariaDB has exactly one event although processes are killed."""

import math
import os
import random

from support.connect.binlog_capture import BinlogTestCase, insert
from support.connect.change_capture import ITEMS, ExactlyOnceCluster
from support.connect.databases import MariaDB, MySQL, eventually, needs_mysql
from support.connect.mysql_capture import ALL_ITEMS, PADDED, WITH_SCHEMAS, add_column, sink_config


class ExactlyOnce(ExactlyOnceCluster):
    """Tests capture on a cluster of three brokers and two workers with exactly-once sources."""

    def test_no_change_event_is_duplicated_when_the_worker_is_killed_during_a_snapshot_or_a_transaction(self):
        self.prepare("once", PADDED, rows=600, exactly_once_support="required", max_batch_size=50)
        proxy = self.connect_through_proxy()
        proxy.limit = 400_000
        self.start()
        for earlier_events in (0, 600):
            self.wait(lambda: len(self.events()) > earlier_events, "the first events")
            self.worker.kill()
            self.assertLess(len(self.events()), earlier_events + 600)
            proxy.limit = math.inf
            self.worker.start()
            self.assert_converges()
            if earlier_events == 0:
                proxy.limit = 800_000
                self.sql("UPDATE items SET version = 1")
        self.assertEqual(self.changes(), [(op, key) for op in "ru" for key in range(1, 601)])

    def test_a_table_is_replicated_exactly_once_although_workers_brokers_and_databases_are_killed(self):
        def logs():
            return "\n".join(worker.log()[-3000:] for worker in workers)

        workers = [self.worker, self.make_worker(1)]
        self.addCleanup(workers[1].kill)
        workers[1].start()
        self.prepare("origin", rows=200, exactly_once_support="required", **WITH_SCHEMAS)
        target = self.start_server(1, kind=MariaDB, binlog=False)
        target.sql(ITEMS)
        self.start_streaming()
        self.create("mirror", sink_config(target, self.topic))
        writer = self.start_writer(300, pause=0.2)
        victims = [*workers, *self.cluster.nodes.values(), self.server, target]
        random.Random(int(os.environ.get("SEED", 1))).shuffle(victims)
        for number, victim in enumerate(victims):
            self.sql(add_column(number))
            # The test injects each fault only after the pipeline has recovered from the previous fault.
            eventually(lambda: target.sql(f"SHOW COLUMNS FROM items LIKE 'extra{number}'"), logs, 240)
            victim.kill()
            if victim is not self.server:
                writer.wait_for_rounds()
            victim.start()
            for node in self.cluster.nodes.values():
                node.wait_ready(120)
        writer.wait_for_rounds()
        writer.stop()
        self.sql(insert([-1]))
        expected = self.sql(ALL_ITEMS)
        eventually(lambda: target.sql(ALL_ITEMS) == expected, logs, 240)
        changes = [
            (event["source"]["gtid"], (event["after"] or event["before"])["id"])
            for event in self.reader.payloads(self.topic)
            if event
        ]
        self.assertEqual(changes[-1][1], -1)
        self.assertEqual(len(changes), len(set(changes)))


@needs_mysql
class WithMySQL(ExactlyOnce, BinlogTestCase):
    kind = MySQL


class WithMariaDB(ExactlyOnce, BinlogTestCase):
    kind = MariaDB
