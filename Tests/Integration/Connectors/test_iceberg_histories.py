"""Captures a randomly changing PostgreSQL table into an Iceberg table during faults, and compares the two tables.

MARTLET_HISTORIES=1-200 selects the seeds. A seed determines the statements, the settings and the order of the faults,
but not their timing. In every tenth history, Spark maintains and reads the table.

The sink's progress paces a history, so a slow machine makes it longer and not weaker. Each history prints the counts
of its faults and of the sink's work.
"""

import collections
import contextlib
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
    NO_MAINTENANCE,
    PARTITION_BY,
    TIMEOUT_SECONDS,
    UPSERTS,
    IcebergS3TestCase,
    format_version,
    table_properties,
)
from support.iceberg.table_activity import table_activity
from support.iceberg.table_check import assert_same_rows, delete_files
from support.schemas.serde_scenarios import REGISTRY_URL, start_registry
from support.storage.object_store import Endpoint, needs_seaweedfs

FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-3").split("-"))
ROUNDS, SPARK_PERIOD = 14, 10
COMMIT_FAULT_RATE, REQUEST_FAULT_RATE = 0.25, 0.004
# The share of the rounds that end only when the sink has caught up.
WAITING_ROUNDS = 0.6
# The injected faults, and the lost races against another worker's expiry.
EXPECTED_MAINTENANCE_FAILURES = "HTTP (409|50[03])|The request .* failed|does not exist|returned exactly the snapshots"
# The errors with which Spark loses a race against the sink's commit or the sink's expiry.
SPARK_CONFLICTS = "CommitFailedException", "ValidationException", "NotFoundException", "Cannot commit rewrite"


def described(counts):
    return ", ".join(f"{name} {count}" for name, count in sorted(counts.items()) if count)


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
        totals = collections.Counter()
        for seed in range(FIRST, LAST + 1):
            with self.subTest(seed=seed):
                started, self.counts = time.monotonic(), collections.Counter()
                try:
                    self.play(seed)
                except Exception:
                    # pytest reports the details only after the last history.
                    print(f"seed {seed} failed after {described(self.counts)}\n{traceback.format_exc()}")
                    raise
                print(f"seed {seed} passed in {time.monotonic() - started:.0f} s: {described(self.counts)}")
                totals += self.counts
            self.doCleanups()
        print(f"All histories that passed: {described(totals)}")

    def play(self, seed):
        self.random, self.database = random.Random(seed), f"history{seed}"
        self.topic, self.history = f"{self.database}.public.items", DatabaseHistory(random.Random(f"SQL {seed}"))
        self.has_spark, self.workers, self.late_commits = seed % SPARK_PERIOD == 0, [self.worker], []
        if self.has_spark:
            self.start_spark()
        catalogs = [self.path_in_s3, self.rest, self.path, self.rest_in_s3]
        self.use(self.rest if self.has_spark else catalogs[seed % len(catalogs)])
        # The first injector receives the commits. A local path catalog has no injector.
        self.injectors = [self.faults] if isinstance(self.catalog, RESTCatalog) else []
        self.injectors += [self.store_faults] if self.catalog.properties else []
        # Any eight consecutive seeds combine each catalog with each format version.
        self.version = 2 + (seed // 2 + seed // 4) % 2
        self.start_pipeline()
        self.wait_for_copy(self.workers)
        self.start_request_faults(random.Random(f"requests {seed}"))
        events = self.choose_events()
        schedule = dict(zip(self.random.sample(range(ROUNDS), len(events)), events, strict=True))
        print(f"seed {seed}: {self.description}; {', '.join(schedule[each].__name__ for each in sorted(schedule))}")
        for number in range(ROUNDS):
            schedule.get(number, self.write_to_database)()
            if self.random.random() < WAITING_ROUNDS:
                self.wait_for_copy(self.workers)
                self.resume_maintenance()
            if self.random.random() < 0.5:
                self.deliver_late_commits()
        self.finish()
        self.check()

    def finish(self):
        for injector in self.injectors:
            injector.clear()
        self.deliver_late_commits()
        self.wait_for_copy(self.workers)
        # A compaction follows almost every commit to so small a table, so the readers would rarely meet a delete file.
        if self.random.random() < 0.7:
            for worker in self.workers:
                config = worker.request("GET", f"/connectors/{self.topic}/config")[1]
                worker.create(self.topic, config | NO_MAINTENANCE)
            self.write_to_database()
            self.wait_for_copy(self.workers)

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
        if spec := self.random.choice([None, "region", "day(created_at)", "region,bucket(id,2)"]):
            settings[PARTITION_BY] = spec
        if self.random.random() < 0.7:
            settings |= table_properties(
                {"history.expire.max-snapshot-age-ms": 1500, "commit.manifest.min-count-to-merge": 4}
            )
        # The catalog empties old versions, whose names a frozen worker or a late commit must not take again.
        if not isinstance(self.catalog, RESTCatalog) and self.random.random() < 0.4:
            settings |= table_properties({"write.metadata.previous-versions-max": 3})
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

    def wait_for_copy(self, workers):
        """Waits until the topic has all changes of the database, and the workers have committed all records."""
        ((lsn,),) = self.sql("SELECT pg_current_wal_insert_lsn() - '0/0'; INSERT INTO marks DEFAULT VALUES")
        worker = self.capture_worker
        worker.wait(self.database, lambda: worker.offset(self.database)["lsn"] >= int(lsn), "the captured changes")
        partitions = [TopicPartition(self.topic, number) for number in range(self.partitions)]
        self.ends = {
            (self.topic, each.partition): self.reader.consumer.get_watermark_offsets(each, TIMEOUT_SECONDS)[1]
            for each in partitions
        }
        for worker in workers:
            self.catch_up(worker)

    def start_request_faults(self, source):
        def delay(request, forward):
            self.late_commits.append(lambda: forward(request))

        def random_fault(request, forward):
            is_commit = faults.is_commit(request) or faults.is_expiry(request)
            if source.random() >= (COMMIT_FAULT_RATE if is_commit else REQUEST_FAULT_RATE):
                return forward(request)
            if is_commit:
                fault = source.choice([*faults.TRANSIENT_FAULTS, delay, delay])
            else:
                fault = source.choice([faults.reject, faults.lose_request, faults.lose_response])
            self.counts[f"commits with {fault.__name__}" if is_commit else "other failed requests"] += 1
            return fault(request, forward)

        for injector in self.injectors:
            injector.always = random_fault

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
            status, _, _ = self.late_commits.pop()()
            self.counts["late commits applied" if status == 200 else "late commits rejected"] += 1

    def resume_maintenance(self):
        """Restarts the tasks after a fault has failed a step of their maintenance, which would pause for five minutes."""
        for worker in self.workers:
            if any(task.get("warnings") for task in self.status(worker)["tasks"]):
                self.counts["restarts after failed maintenance"] += 1
                worker.request("POST", f"/connectors/{self.topic}/restart?includeTasks=true")

    @contextlib.contextmanager
    def busy_sink(self):
        """Changes the database, and runs the body either after a random delay or while a commit is in flight."""
        hold = faults.Hold()
        is_holding = self.random.random() < 0.6 and self.injectors
        if is_holding:
            self.injectors[0].inject(hold)
        try:
            self.write_to_database()
            if is_holding:
                self.wait(hold.arrived.is_set, "a commit")
                self.counts["events during a commit"] += 1
            else:
                time.sleep(self.random.uniform(0, 0.4))
            yield
        finally:
            hold.released.set()

    def change_schema(self):
        self.sql(self.history.step() + self.history.change_schema())
        self.counts["schema changes"] += 1

    def kill_worker(self):
        with self.busy_sink():
            self.restart_worker()
            self.worker.create(self.topic, self.settings)
        self.counts["kills"] += 1

    def freeze_worker(self):
        """Freezes the first worker until the second worker has taken over and has committed further changes."""
        try:
            with self.busy_sink():
                self.worker.process.send_signal(signal.SIGSTOP)
            self.add_worker()
            self.wait_for_copy([self.second_worker])
        finally:
            self.worker.process.send_signal(signal.SIGCONT)
        self.counts["freezes"] += 1

    def add_worker(self):
        """Starts the connector on a second worker, which shares the partitions or competes in its own group."""
        self.write_to_database()
        if self.second_worker not in self.workers:
            group = self.random.choice([{}, {"consumer.override.group.id": f"{self.database}-competitor"}])
            self.addCleanup(self.second_worker.delete, self.topic)
            self.second_worker.create(self.topic, self.settings | group)
            self.workers.append(self.second_worker)
            self.counts["competing workers" if group else "sharing workers"] += 1

    def restart_tasks(self):
        with self.busy_sink():
            self.worker.request("POST", f"/connectors/{self.topic}/restart?includeTasks=true")
        self.counts["task restarts"] += 1

    def run_pyiceberg(self, operation):
        with self.busy_sink():
            table = self.table()
            head = table.current_snapshot().snapshot_id
            try:
                operation(table)
                self.counts[f"PyIceberg {operation.__name__}"] += 1
            except (CommitFailedException, ValidationException):
                self.counts["races lost by PyIceberg"] += 1
            except FileNotFoundError:
                if self.table().snapshot_by_id(head):
                    raise
                self.counts["races lost by PyIceberg"] += 1

    def rewrite_with_pyiceberg(self):
        self.run_pyiceberg(other_engines.rewrite)

    def expire_with_pyiceberg(self):
        self.run_pyiceberg(other_engines.expire_old_snapshots)

    def maintain_with_spark(self):
        spark = self.spark
        procedure = self.random.choice([spark.rewrite_data_files, spark.rewrite_manifests, spark.expire_snapshots])
        with self.busy_sink():
            try:
                procedure(self.topic)
                self.counts[f"Spark {procedure.__name__}"] += 1
            except other_engines.SparkError as error:
                if not any(conflict in str(error) for conflict in SPARK_CONFLICTS):
                    raise
                self.counts["races lost by Spark"] += 1

    def check(self):
        # The sink's expiry would delete the files that the readers are checking.
        for worker in self.workers:
            self.stop_sink(worker)
            # A worker restarts a failed task, so the status can miss a failure.
            log = worker.log()[self.log_starts[worker] :]
            self.assertEqual(re.findall(".*(?:taskFailed|keysRepartitioned|fieldsIgnored).*", log), [])
            # A step of the maintenance only warns, also if it finds that it has written wrong rows.
            for warning in re.findall(".*(?:maintenanceFailed|manifestsNotMerged).*", log):
                self.assertRegex(warning, EXPECTED_MAINTENANCE_FAILURES)
        rows = database_rows(self.server, self.database)
        table = self.assert_rows(rows)
        self.assertEqual(table.format_version, self.version)
        if self.has_spark:
            assert_same_rows(table, self.spark.rows(table), rows, "Spark's full scan")
        self.counts += table_activity(table)
        self.counts["final delete files"] = len(delete_files(table))
