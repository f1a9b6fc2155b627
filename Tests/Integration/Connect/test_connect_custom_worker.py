"""Tests workers that are built with MartletConnect: the example, and Tests/Programs/ConnectScenarios."""

import re

from confluent_kafka import Producer

from support.clients.swift_client import program
from support.connect.databases import eventually
from support.connect.distributed import distributed_worker
from support.connect.file_connectors import STRINGS, lines_of
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase


class CustomWorkers(WorkerTestCase):
    @classmethod
    def make_worker(cls):
        return distributed_worker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            "custom",
            [program("ConnectScenarios"), "connect-distributed"],
            exactly_once_source_support="enabled",
        )

    def test_the_example_connector_continues_from_its_offset_after_a_restart(self):
        worker = StandaloneWorker(
            self.cluster, self.directory, self.cluster.port_base + 61, [program("CounterWorker"), "connect-standalone"]
        )
        self.addCleanup(worker.kill)
        for count in 3, 5:
            worker.start().create("counter", {"connector.class": "Counter", "topic": "counted", "count": count})
            worker.wait("counter", lambda: worker.offset("counter") == {"last": count}, "the offset")
            self.assertEqual(worker.terminate(), 0)
        self.assertEqual(self.reader.payloads("counted"), [1, 2, 3, 4, 5])

    def test_a_source_connector_that_defines_transaction_boundaries_decides_which_records_are_committed(self):
        self.create("numbers", {"connector.class": "BoundarySource", "transaction.boundary": "connector"})
        self.worker.wait("numbers", lambda: "number=9 " in self.worker.log(), "the last commitRecord")
        self.assertEqual(self.worker.offset("numbers"), {"last": 9})
        self.assertEqual(self.reader.payloads("numbers"), [1, 2, 3, 7, 8, 9])
        self.assertEqual(
            re.findall(r"recordCommitted .*isStored=(\w+)", self.worker.log()),
            ["true"] * 3 + ["false"] * 3 + ["true"] * 3,
        )

    def test_a_sink_that_stores_its_offsets_with_the_data_receives_each_record_once(self):
        path, producer = f"{self.directory}/ledger", Producer({"bootstrap.servers": self.cluster.bootstrap})
        self.create("ledger", {"connector.class": "LedgerSink", "topics": "ledger", "file": path, **STRINGS})
        for offset, value in enumerate("abc"):
            producer.produce("ledger", value)
            self.assertEqual(producer.flush(120), 0)
            self.worker.wait("ledger", lambda: f"{offset} {value}" in lines_of(path), "the record")
            self.worker.request("POST", "/connectors/ledger/tasks/0/restart")
            eventually(lambda: self.worker.log().count("taskStarting connector=ledger") == offset + 2, "the restart")
        self.assertEqual((lines_of(path), self.worker.offset("ledger")), (["0 a", "1 b", "2 c"], {}))
