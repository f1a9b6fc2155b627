"""Captures a randomly changing PostgreSQL table into an Iceberg table during faults, and compares the two tables.

MARTLET_HISTORIES=1-200 selects the seeds. A seed determines the statements, the settings and the order of the faults,
but not their timing. In every tenth history, Spark maintains and reads the table.
"""

import os
import random
import re
import signal
import time
import traceback

from confluent_kafka import TopicPartition
from pyiceberg.exceptions import CommitFailedException, ValidationException

from support.connect.capture_pipelines import converters
from support.connect.databases import PostgreSQL, eventually
from support.iceberg import faults, other_engines
from support.iceberg.catalogs import RESTCatalog
from support.iceberg.database_history import DatabaseHistory, database_rows
from support.iceberg.sink_case import (
    INTERVAL,
    PARTITION_BY,
    TIMEOUT_SECONDS,
    UPSERTS,
    IcebergS3TestCase,
    format_version,
    table_properties,
)
from support.iceberg.table_check import assert_same_rows
from support.schemas.serde_scenarios import REGISTRY_URL, start_registry
from support.storage.object_store import Endpoint, needs_seaweedfs

FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-3").split("-"))
ROUNDS, SPARK_PERIOD = 14, 10
COMMIT_FAULT_RATE, REQUEST_FAULT_RATE = 0.25, 0.02
# The longer pause exceeds the session timeout.
FREEZE_SECONDS = 0.5, 3
# The errors with which Spark loses a race against the sink's commit or the sink's expiry.
SPARK_CONFLICTS = "CommitFailedException", "ValidationException", "NotFoundException", "Cannot commit rewrite"


@needs_seaweedfs
class Histories(IcebergS3TestCase):
    spark = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = PostgreSQL(cls.cluster.port_base + 40)
        cls.addClassCleanup(cls.server.stop)
        registry = start_registry(cls, cls.cluster)
        registry.set_compatibility(level="NONE")
        # Schemaless JSON has neither decimals nor times.
        cls.converters = [each for each in converters(registry, REGISTRY_URL) if each.name != "JSON"]
        cls.second_worker, cls.capture_worker = cls.make_worker(1), cls.make_worker(2)
        for worker in cls.second_worker, cls.capture_worker:
            cls.addClassCleanup(worker.kill)
            worker.start()

    @classmethod
    def start_spark(cls):
        if not cls.spark:
            assert other_engines.HAS_SPARK, "Spark is not installed. Run `make spark`"
            endpoint = Endpoint(cls.rest.respond)
            cls.addClassCleanup(endpoint.stop)
            cls.spark = other_engines.Spark(cls.directory, endpoint.url)
            cls.addClassCleanup(cls.spark.stop)

    def test_every_reader_returns_the_rows_of_the_database_after_a_history_with_faults(self):
        for seed in range(FIRST, LAST + 1):
            with self.subTest(seed=seed):
                started = time.monotonic()
                try:
                    self.play(seed)
                except Exception:
                    # pytest reports the details only after the last history.
                    print(f"seed {seed} failed\n{traceback.format_exc()}")
                    raise
                print(f"seed {seed} passed in {time.monotonic() - started:.0f} s")
            self.doCleanups()

    def play(self, seed):
        self.random, self.database = random.Random(seed), f"history{seed}"
        self.topic, self.history = f"{self.database}.public.items", DatabaseHistory(random.Random(f"SQL {seed}"))
        self.has_spark, self.workers, self.late_commits = seed % SPARK_PERIOD == 0, [self.worker], []
        self.foreign_commits = 0
        if self.has_spark:
            self.start_spark()
        catalogs = [self.path_in_s3, self.rest, self.path, self.rest_in_s3]
        self.use(self.rest if self.has_spark else catalogs[seed % len(catalogs)])
        # Any eight consecutive seeds combine each catalog with each format version.
        self.version = 2 + (seed // 2 + seed // 4) % 2
        self.start_pipeline()
        self.wait_for_copy()
        injectors = self.start_request_faults(random.Random(f"requests {seed}"))
        events = self.choose_events()
        schedule = dict(zip(self.random.sample(range(ROUNDS), len(events)), events, strict=True))
        print(f"seed {seed}: {self.description}; {', '.join(schedule[each].__name__ for each in sorted(schedule))}")
        for number in range(ROUNDS):
            self.write_to_database()
            schedule.get(number, self.deliver_late_commits)()
        for injector in injectors:
            injector.clear()
        self.deliver_late_commits()
        self.wait_for_copy()
        self.check()
        print(f"seed {seed}: {len(self.table().snapshots())} snapshots, {self.foreign_commits} foreign operations")

    def start_pipeline(self):
        self.partitions = self.random.choice([1, 3])
        converter = self.random.choice(self.converters)
        self.create_topic(self.partitions)
        self.server.sql(f"CREATE DATABASE {self.database}")
        self.addCleanup(self.remove_database_and_topics)
        self.sql(self.history.setup())
        capture = self.server.debezium_settings(self.database) | converter.config() | {"verification.mode": "off"}
        self.addCleanup(self.capture_worker.delete, self.database)
        self.capture_worker.create(self.database, capture)
        self.capture_worker.wait(self.database, lambda: self.capture_worker.offset(self.database), "the snapshot")
        settings = format_version(self.version) | {INTERVAL: str(self.random.choice([100, 300]))}
        settings |= {"tasks.max": str(self.random.choice([1, self.partitions]))}
        if spec := self.random.choice([None, "region", "day(created_at)", "region,bucket(id,2)"]):
            settings[PARTITION_BY] = spec
        if self.random.random() < 0.7:
            settings |= table_properties(
                {"history.expire.max-snapshot-age-ms": 1500, "commit.manifest.min-count-to-merge": 4}
            )
        self.description = f"{self.catalog.warehouse}, {converter.name}, {self.partitions} partitions, {settings}"
        self.log_starts = {worker: len(worker.log()) for worker in (self.worker, self.second_worker)}
        self.sink(UPSERTS, converter.config(), settings)

    def remove_database_and_topics(self):
        eventually(lambda: not self.server.sql("SELECT 1 FROM pg_replication_slots WHERE active"), "an inactive slot")
        self.server.sql(f"DROP DATABASE {self.database} WITH (FORCE)")
        for deletion in self.admin.delete_topics(self.reader.topics(f"{self.database}.")).values():
            deletion.result(TIMEOUT_SECONDS)

    def sql(self, statements):
        return self.server.sql(statements, self.database)

    def write_to_database(self):
        self.sql(self.history.step())
        time.sleep(self.random.choice([0, 0.15, 0.4]))

    def wait_for_copy(self):
        """Waits until the topic has all changes of the database, and the sink has committed all records."""
        ((lsn,),) = self.sql("SELECT pg_current_wal_insert_lsn() - '0/0'; INSERT INTO marks DEFAULT VALUES")
        worker = self.capture_worker
        worker.wait(self.database, lambda: worker.offset(self.database)["lsn"] >= int(lsn), "the captured changes")
        partitions = [TopicPartition(self.topic, number) for number in range(self.partitions)]
        self.ends = {
            (self.topic, each.partition): self.reader.consumer.get_watermark_offsets(each, TIMEOUT_SECONDS)[1]
            for each in partitions
        }
        for worker in self.workers:
            self.catch_up(worker)

    def start_request_faults(self, source):
        def random_fault(request, forward):
            is_commit = faults.is_commit(request)
            if source.random() >= (COMMIT_FAULT_RATE if is_commit else REQUEST_FAULT_RATE):
                return forward(request)
            if not is_commit:
                return source.choice([faults.reject, faults.lose_request, faults.lose_response])(request, forward)
            if fault := source.choice([*faults.TRANSIENT_FAULTS, None, None]):
                return fault(request, forward)
            self.late_commits.append(lambda: forward(request))
            return None

        injectors = [self.faults] if isinstance(self.catalog, RESTCatalog) else []
        injectors += [self.store_faults] if self.catalog.properties else []
        for injector in injectors:
            injector.always = random_fault
        return injectors

    def choose_events(self):
        events = [self.change_schema] * self.random.randint(1, 4)
        events += self.random.sample([self.kill_worker, self.freeze_worker, self.add_worker, self.restart_tasks], 3)
        # Other engines may only read a table of the path catalog.
        if isinstance(self.catalog, RESTCatalog):
            events += [self.expire_with_pyiceberg]
            # Neither engine writes the row lineage of version 3.
            if self.version == 2:
                events += [self.maintain_with_spark if self.has_spark else self.rewrite_with_pyiceberg] * 3
        return events

    def deliver_late_commits(self):
        while self.late_commits:
            self.late_commits.pop()()

    def change_schema(self):
        self.sql(self.history.change_schema())

    def kill_worker(self):
        self.restart_worker()
        self.worker.create(self.topic, self.settings)

    def freeze_worker(self):
        self.worker.process.send_signal(signal.SIGSTOP)
        try:
            self.write_to_database()
            time.sleep(self.random.choice(FREEZE_SECONDS))
        finally:
            self.worker.process.send_signal(signal.SIGCONT)

    def add_worker(self):
        """Starts the connector on a second worker, which shares the partitions or competes in its own group."""
        group = self.random.choice([{}, {"consumer.override.group.id": f"{self.database}-competitor"}])
        self.addCleanup(self.second_worker.delete, self.topic)
        self.second_worker.create(self.topic, self.settings | group)
        self.workers.append(self.second_worker)

    def restart_tasks(self):
        self.worker.request("POST", f"/connectors/{self.topic}/restart?includeTasks=true")

    def run_pyiceberg(self, operation):
        try:
            operation(self.table())
            self.foreign_commits += 1
        except (CommitFailedException, ValidationException, FileNotFoundError) as error:
            print(f"PyIceberg has lost a race against the sink: {error}")

    def rewrite_with_pyiceberg(self):
        self.run_pyiceberg(other_engines.rewrite)

    def expire_with_pyiceberg(self):
        self.run_pyiceberg(other_engines.expire_old_snapshots)

    def maintain_with_spark(self):
        spark = self.spark
        try:
            self.random.choice([spark.rewrite_data_files, spark.rewrite_manifests, spark.expire_snapshots])(self.topic)
            self.foreign_commits += 1
        except other_engines.SparkError as error:
            if not any(conflict in str(error) for conflict in SPARK_CONFLICTS):
                raise
            print(f"Spark has lost a race against the sink: {str(error)[:300]}")

    def check(self):
        # The sink's expiry would delete the files that the readers are checking.
        for worker in self.workers:
            self.stop_sink(worker)
            # A worker restarts a failed task, so the status can miss a failure.
            self.assertEqual(re.findall(".*taskFailed.*", worker.log()[self.log_starts[worker] :]), [])
        rows = database_rows(self.server, self.database)
        table = self.assert_rows(rows)
        self.assertEqual(table.format_version, self.version)
        if self.has_spark:
            assert_same_rows(table, self.spark.rows(table), rows, "Spark's full scan")
