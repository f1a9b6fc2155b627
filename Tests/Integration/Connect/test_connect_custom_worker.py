"""Tests workers that are built with MartletConnect: the example, and Tests/Programs/ConnectScenarios."""

import re

from confluent_kafka import Consumer, Producer

from support.clients.swift_client import program
from support.cluster import run
from support.connect.databases import eventually
from support.connect.distributed import distributed_worker
from support.connect.file_connectors import STRINGS, fetch, lines_of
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

    def test_an_offset_storing_sink_looks_up_records_reports_failing_commits_and_alters_its_offsets(self):
        def task():
            return next(iter(self.worker.request("GET", "/connectors/rows/status")[1]["tasks"]), {})

        def table():
            return task().get("sink_tables", [{}])[0]

        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": "rows"})
        producer.init_transactions(120)

        def produce(value, end_transaction):
            producer.begin_transaction()
            producer.produce("rows", value)
            self.assertEqual(producer.flush(120), 0)
            end_transaction(120)

        produce("aborted", producer.abort_transaction)
        produce("fail", producer.commit_transaction)
        config = {"connector.class": "TableSink", "topics": "rows", "consumer.override.auto.offset.reset": "earliest"}
        self.create("rows", {**config, **STRINGS})
        self.worker.wait("rows", lambda: table().get("lag") == 1, "the uncommitted row")
        self.assertEqual(table()["failure"], "The catalog is down.")
        self.assertIn("db.rows", task()["retrying"])
        self.assertIn("The catalog is down.", task()["warnings"][0])
        self.assertIn(
            'commit_failing{connector="rows",task="0",table="db.rows"} 1', fetch(self.worker.url + "/metrics")[2]
        )
        shown = run("connect", "status", "rows", "--url", self.worker.url, check=False).stdout
        self.assertRegex(shown, r"(?s)RETRYING.*FAILING-SINCE\ndb.rows")

        produce("good", producer.commit_transaction)
        self.worker.wait("rows", lambda: table().get("lag") == 0, "the commit")
        self.assertEqual(table()["snapshot_id"], str(2**63 - 1))
        self.assertFalse({"retrying", "warnings"} & task().keys())
        self.assertEqual(
            re.findall(r"recordReceived .*value=(.*)", self.worker.log()),
            [f"{value} lookups=same/different/gone hasTopicID=true reset=earliest" for value in ("fail", "good")],
        )

        self.worker.request("PUT", "/connectors/rows/stop")
        eventually(lambda: not task(), "the stop")
        member = Consumer(
            {"bootstrap.servers": self.cluster.bootstrap, "group.id": "connect-rows", "enable.auto.commit": False}
        )
        member.subscribe(["rows"])
        eventually(lambda: member.poll(0.1) or member.assignment(), "the assignment")
        self.assertIn("still has members", self.worker.request("DELETE", "/connectors/rows/offsets")[1]["message"])
        member.close()
        change = {"partition": {"kafka_topic": "rows", "kafka_partition": 0}, "offset": {"kafka_offset": 2}}
        self.assertEqual(self.worker.request("PATCH", "/connectors/rows/offsets", {"offsets": [change]})[0], 200)
        # The first reset deletes the group, so the second reset finds no group.
        for _ in range(2):
            self.assertEqual(self.worker.request("DELETE", "/connectors/rows/offsets")[0], 200)
        self.assertEqual(
            re.findall(r"offsetsAltered .*isReset=(\w+) offsets=(\S+)", self.worker.log()),
            [("false", "0..<6@5"), ("true", "0..<6@2"), ("true", "0..<6@-1")],
        )
