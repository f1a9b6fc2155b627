"""Measures the Iceberg sink: appends, a backfill, scans after upserts, and the cost of a commit of upserts.

No figure is asserted, but DuckDB checks the rows of each table. All records use Avro, whose converter is cheap and
therefore hides little of a sink's own cost. Each measurement has a new worker.
"""

import contextlib
import functools
import hashlib
import io
import itertools
import json
import random
import tempfile
import time
from typing import NamedTuple

import fastavro
from confluent_kafka import Consumer, Producer, TopicPartition

import usage
from support.cluster import Cluster
from support.connect.standalone_worker import StandaloneWorker
from support.iceberg.catalogs import PathCatalog
from support.iceberg.readers import REGION, DuckDB, s3_properties
from support.schemas.schema_registry import FAST_GROUPS, Registry, record_schema
from support.storage.object_store import ACCESS_KEY, BUCKET, SECRET_KEY, SeaweedFS

APPENDED_ROWS, S3_OBJECTS = 6_000_000, 16
BACKFILL_BYTES, BACKFILL_NOTE_WORDS = 5e9, 135
SCANNED_ROWS, COMMITS, UPSERTS_PER_COMMIT = 1_000_000, 1_000, 1_000
TABLE_ROWS, LARGE_COMMIT_UPSERTS = (1_000_000, 10_000_000), 10_000
TIMEOUT_SECONDS = 3_600

INTERVAL = "iceberg.control.commit.interval-ms"
# Without this setting, the last batch of a load would wait for five minutes.
SHORT_INTERVAL = {INTERVAL: "10000"}
NO_MAINTENANCE = {"iceberg.maintenance.enabled": "false"}
ID_COLUMN = {"iceberg.tables.default-id-columns": "id"}
# The fields after `id`.
FIELDS = [
    {"name": "store", "type": "int"},
    {"name": "customer", "type": "long"},
    {"name": "status", "type": "string"},
    {"name": "price", "type": "double"},
    {"name": "created", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "email", "type": "string"},
    {"name": "note", "type": ["null", "string"]},
]
STORES, DISTINCT_ROWS = 1_000, 100_000


def avro_long(number):
    """Encodes a number that is not negative. A call of fastavro for each key would dominate the loads."""
    number, encoded = number << 1, bytearray()
    while number > 127:
        encoded.append(number & 127 | 128)
        number >>= 7
    return bytes(encoded) + bytes([number])


def avro_uuid(number):
    """Encodes a random-looking UUID that depends only on the number."""
    text = hashlib.md5(b"%d" % number).hexdigest()
    return f"\x48{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}".encode()


class KeyType(NamedTuple):
    name: str
    avro_type: object
    encode: object


INTEGER = KeyType("integer", "long", avro_long)
# This is Debezium's schema for a UUID, which becomes a string column.
UUID = KeyType("UUID", {"type": "string", "connect.name": "io.debezium.data.Uuid"}, avro_uuid)


@functools.cache
def encoded_fields(note_words=5):
    """Returns random values of `FIELDS`. Longer loads repeat these values."""
    generator, schema, values = random.Random(0), fastavro.parse_schema(json.loads(record_schema("Row", *FIELDS))), []
    words = ["".join(generator.choices("etaoinshrdlu", k=generator.randint(3, 9))) for _ in range(500)]
    for number in range(DISTINCT_ROWS):
        customer = generator.randrange(1_000_000)
        row = {
            "store": number % STORES,
            "customer": customer,
            "status": generator.choice(["new", "paid", "shipped", "returned"]),
            "price": generator.randrange(100_000) / 100,
            "created": 1_700_000_000_000 + generator.randrange(10**9),
            "email": f"{generator.choice(words)}{customer}@example.com",
            "note": " ".join(generator.choices(words, k=note_words)),
        }
        fastavro.schemaless_writer(output := io.BytesIO(), schema, row)
        values.append(output.getvalue())
    return values


class Topic:
    """A new topic with one partition. A row is a pair of its key's number and an element of `encoded_fields`."""

    def __init__(self, cluster, registry, name, key_type=INTEGER):
        self.name, self.key_type, self.end, self.bootstrap = name, key_type, 0, cluster.bootstrap
        cluster.create_topic(name, flush_before_ack="false", max_message_bytes=10**7)
        schema = record_schema("Order", {"name": "id", "type": key_type.avro_type}, *FIELDS)
        self.prefix = b"\0" + registry.register(f"{name}-value", schema).to_bytes(4)

    def write(self, rows, batch_records=1_000):
        """Writes batches of exactly `batch_records` records, except for the last batch."""
        producer = Producer(
            {
                "bootstrap.servers": self.bootstrap,
                "enable.idempotence": True,
                "compression.type": "lz4",
                "linger.ms": 60_000,
                "batch.num.messages": batch_records,
                "batch.size": 10**7,
                "message.max.bytes": 10**7,
            }
        )
        rows, encode = iter(rows), self.key_type.encode
        while chunk := list(itertools.islice(rows, 50 * batch_records)):
            for number, fields in chunk:
                producer.produce(self.name, self.prefix + encode(number) + fields, partition=0)
            assert producer.flush(TIMEOUT_SECONDS) == 0
            self.end += len(chunk)


class Sink:
    """A running connector, whose worker has no other connector."""

    def __init__(self, worker, name, topic, offsets):
        self.worker, self.name, self.topic, self.offsets = worker, name, topic, offsets

    def cpu(self):
        return usage.cpu(self.worker.process.pid)

    def peak_mebibytes(self):
        return usage.status(self.worker.process.pid, "VmHWM")

    def catch_up(self):
        """Waits for the group's offset. It asks the broker, because requests would add to the worker's CPU time."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        for turn in itertools.count(1):
            (committed,) = self.offsets.committed([TopicPartition(self.topic.name, 0)], timeout=120)
            if committed.offset == self.topic.end:
                break
            assert time.monotonic() < deadline, f"{self.name} has only reached the offset {committed.offset}"
            if turn % 50 == 0:
                assert not (failure := self.worker.failure(self.name)), failure
            time.sleep(0.1)
        assert not (warnings := self.worker.warnings(self.name)), warnings


class Benchmark:
    """A broker, a schema registry, and a path catalog in a local directory."""

    def __init__(self, cluster, registry, directory):
        self.cluster, self.registry, self.directory = cluster, registry, directory
        self.catalog, self.duckdb = PathCatalog(f"file://{directory}/warehouse"), DuckDB()

    @classmethod
    @contextlib.contextmanager
    def start(cls):
        with Cluster(1, **FAST_GROUPS) as cluster, tempfile.TemporaryDirectory(prefix="martlet-bench-") as directory:
            cluster.start()
            with Registry(cluster) as registry:
                yield cls(cluster, registry, directory)

    def topic(self, name, key_type=INTEGER):
        return Topic(self.cluster, self.registry, name, key_type)

    @contextlib.contextmanager
    def sink(self, name, topic, settings):
        """Runs a connector. It is an Iceberg sink for `catalog`, unless `settings` name a class."""
        worker = StandaloneWorker(
            self.cluster, self.directory, self.cluster.port_base + 60, file_connector_directories=self.directory
        )
        config = {
            "topics": topic.name,
            "key.converter": "StringConverter",
            "value.converter": "io.confluent.connect.avro.AvroConverter",
            "value.converter.schema.registry.url": self.registry.url,
        }
        if "connector.class" not in settings:
            config |= {"connector.class": "org.apache.iceberg.connect.IcebergSinkConnector", **self.catalog.settings}
        offsets = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": f"connect-{name}"})
        try:
            worker.start().create(name, config | settings)
            yield Sink(worker, name, topic, offsets)
            worker.terminate()
        finally:
            worker.kill()
            offsets.close()

    def load(self, topic, rows):
        """Appends rows to the topic's table."""
        topic.write(rows)
        with self.sink(topic.name, topic, ID_COLUMN | NO_MAINTENANCE | SHORT_INTERVAL) as sink:
            sink.catch_up()

    def upsert_sink(self, topic, upserts_per_commit, settings):
        """Runs a sink that commits after each poll, and whose polls return one record batch each."""
        each_poll = {INTERVAL: "1", "consumer.override.max.poll.records": str(upserts_per_commit)}
        return self.sink(
            topic.name, topic, {"iceberg.tables.upsert-mode-enabled": "true"} | ID_COLUMN | each_poll | settings
        )

    def checked_table(self, name, rows, catalog=None):
        table = (catalog or self.catalog).load(name)
        assert (count := self.duckdb.count(table)) == rows, f"the table {name} has {count} rows instead of {rows}"
        return table

    def scan(self, table, snapshot_id=None):
        """Reads all columns with one thread. Returns the CPU seconds, and the count and checksums of the rows."""
        source = self.duckdb.source(table, options=f", snapshot_from_id = {snapshot_id}" if snapshot_id else "")
        start = time.process_time()
        result = self.duckdb.database.execute(f"SELECT count(*), bit_xor(hash(COLUMNS(*))) FROM {source}").fetchone()
        return time.process_time() - start, result


def new_rows(count, fields=None):
    return zip(range(count), itertools.cycle(fields or encoded_fields()))


def random_updates(generator, count, table_rows):
    return [(generator.randrange(table_rows), generator.choice(encoded_fields())) for _ in range(count)]


def count_snapshots(table, operation):
    return sum(snapshot.summary.operation.value == operation for snapshot in table.snapshots())


def print_counts(table):
    head = table.current_snapshot()
    counts = {
        "data files": head.summary["total-data-files"],
        "delete files": head.summary["total-delete-files"],
        "deleted rows": head.summary["total-position-deletes"],
        "manifests": len(head.manifests(table.io)),
        "snapshots": len(table.snapshots()),
        "compactions": count_snapshots(table, "replace"),
        "kB of table metadata": len(table.io.new_input(table.metadata_location)) // 1_000,
    }
    print("  " + ", ".join(f"{int(count):,} {name}" for name, count in counts.items()), flush=True)


def s3_sink_settings(endpoint, directory, rows):
    return {
        "connector.class": "io.confluent.connect.s3.S3SinkConnector",
        "store.url": endpoint,
        "s3.bucket.name": BUCKET,
        "aws.access.key.id": ACCESS_KEY,
        "aws.secret.access.key": SECRET_KEY,
        "topics.dir": directory,
        "format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat",
        "parquet.codec": "zstd",
        "flush.size": str(rows // S3_OBJECTS),
    }


def appends(report, runs, scale):
    """Compares the worker's CPU time with that of the S3 sink. Both write Parquet with Zstandard to SeaweedFS."""
    rows, times = int(APPENDED_ROWS * scale) // S3_OBJECTS * S3_OBJECTS, {"S3": [], "Iceberg": []}
    with Benchmark.start() as bench, contextlib.ExitStack() as stack:
        store = SeaweedFS(bench.cluster.port_base + 70)
        stack.callback(store.stop)
        store.wait_until_ready()
        endpoint = f"http://127.0.0.1:{store.port}"
        access = s3_properties(endpoint) | {"s3.path-style-access": "true", "client.region": REGION}
        del access["s3.region"]
        topic = bench.topic("appends")
        topic.write(new_rows(rows))
        for run in range(runs):
            catalog = PathCatalog(f"s3://{BUCKET}/iceberg{run}", s3_properties(endpoint))
            iceberg = catalog.settings | {f"iceberg.catalog.{name}": value for name, value in access.items()}
            sides = {"S3": s3_sink_settings(endpoint, f"objects{run}", rows), "Iceberg": iceberg | SHORT_INTERVAL}
            for side, settings in sides.items():
                with bench.sink(f"{side}{run}", topic, settings) as sink:
                    sink.catch_up()
                    times[side].append(sink.cpu())
            table = bench.checked_table(topic.name, rows, catalog)
            keys = [f"s3://{BUCKET}/{key}" for key in store.keys(f"objects{run}") if key.endswith(".parquet")]
            (count,) = bench.duckdb.database.execute("SELECT count(*) FROM read_parquet(?)", [keys]).fetchone()
            assert count == rows, f"the S3 sink has written {count} rows instead of {rows}"
        for side, seconds in times.items():
            report.row(f"iceberg: CPU per record, {side} sink", [each * 1e6 / rows for each in seconds], "us")
        ratios = [ours / theirs for ours, theirs in zip(times["Iceberg"], times["S3"])]
        report.row(f"iceberg: ratio for {rows:,} appends", ratios, "x", "<= 2")
        print_counts(table)


def backfill(report, _, scale):
    """Measures the worker's memory while every batch has rows for all partitions of the table."""
    fields = encoded_fields(BACKFILL_NOTE_WORDS)
    rows = int(BACKFILL_BYTES * scale * len(fields) / sum(map(len, fields)))
    with Benchmark.start() as bench:
        topic = bench.topic("backfill")
        topic.write(new_rows(rows, fields))
        with bench.sink(topic.name, topic, {"iceberg.tables.default-partition-by": "store"} | SHORT_INTERVAL) as sink:
            sink.catch_up()
            memory, seconds = sink.peak_mebibytes(), sink.cpu()
        table = bench.checked_table(topic.name, rows)
        name = f"{BACKFILL_BYTES * scale / 1e9:g} GB to {STORES:,} partitions"
        report.row(f"iceberg: peak memory, {name}", memory, "MiB", "< 256", digits=0)
        report.row(f"iceberg: CPU, {name}", seconds, "s", digits=1)
        print_counts(table)


def scans(report, runs, scale):
    """Compares DuckDB's scan of a table after many commits of upserts with the scan of a new table with its rows."""
    commits, generator = max(1, int(COMMITS * scale)), random.Random(1)
    rows = dict(new_rows(int(SCANNED_ROWS * scale)))
    with Benchmark.start() as bench:
        topic = bench.topic("updated")
        bench.load(topic, rows.items())
        updates = random_updates(generator, commits * UPSERTS_PER_COMMIT, len(rows))
        topic.write(updates, UPSERTS_PER_COMMIT)
        with bench.upsert_sink(topic, UPSERTS_PER_COMMIT, {}) as sink:
            sink.catch_up()
            memory, seconds = sink.peak_mebibytes(), sink.cpu()
        bench.load(bench.topic("fresh"), (rows | dict(updates)).items())
        updated, fresh = (bench.checked_table(name, len(rows)) for name in ("updated", "fresh"))
        assert bench.scan(updated)[1] == bench.scan(fresh)[1], "the two tables have different rows"

        def ratio(snapshot_id=None):
            pairs = [(bench.scan(updated, snapshot_id)[0], bench.scan(fresh)[0]) for _ in range(max(runs, 3))]
            return min(pair[0] for pair in pairs) / min(pair[1] for pair in pairs)

        report.row("iceberg: scan of the new table", 1000 * min(bench.scan(fresh)[0] for _ in range(3)), "ms", digits=0)
        report.row(f"iceberg: scan after {len(updates) // UPSERTS_PER_COMMIT:,} commits, ratio", ratio(), "x", "<= 2")
        # The deleted rows accumulate between compactions, so the last snapshot alone could be a lucky one.
        earlier = [ratio(snapshot.snapshot_id) for snapshot in updated.snapshots()[-200::20]]
        report.row("iceberg: the same for recent snapshots", earlier, "x", "<= 2")
        report.row(
            "iceberg: CPU per commit, with maintenance",
            seconds * 1000 * UPSERTS_PER_COMMIT / len(updates),
            "ms",
            digits=0,
        )
        report.row("iceberg: peak memory during these commits", memory, "MiB", digits=0)
        print_counts(updated)
        print_counts(fresh)


def commit_cost(table_rows, key_type, report, runs, scale):
    """Measures single commits of upserts with random keys. Maintenance is off, because its work comes in bursts."""
    rows, generator, seconds = int(table_rows * scale), random.Random(2), []
    with Benchmark.start() as bench:
        topic = bench.topic("upserts", key_type)
        bench.load(topic, new_rows(rows))
        with bench.upsert_sink(topic, LARGE_COMMIT_UPSERTS, NO_MAINTENANCE) as sink:
            # The first commit includes the start of the task, and is not counted.
            for _ in range(1 + runs):
                start = sink.cpu()
                topic.write(random_updates(generator, LARGE_COMMIT_UPSERTS, rows), LARGE_COMMIT_UPSERTS)
                sink.catch_up()
                seconds.append(sink.cpu() - start)
            memory = sink.peak_mebibytes()
        table = bench.checked_table(topic.name, rows)
        assert count_snapshots(table, "overwrite") == 1 + runs, "the sink has split the upserts of a commit"
        name = f"{rows:,} {key_type.name} keys"
        report.row(f"iceberg: CPU per commit, {name}", seconds[1:], "s")
        report.row(f"iceberg: peak memory, {name}", memory, "MiB", digits=0)
        print_counts(table)


def plan(options):
    """Returns the selected benchmarks as (name, estimated seconds, function)."""
    cells = [("appends", 60 + 60 * options.runs, appends), ("backfill", 400, backfill), ("scans", 500, scans)]
    cells += [
        (
            f"commit: {rows // 10**6} million {key_type.name} keys",
            10 + rows // 10**5,
            functools.partial(commit_cost, rows, key_type),
        )
        for rows in TABLE_ROWS
        for key_type in (INTEGER, UUID)
    ]
    scale = options.iceberg_scale
    return [
        (f"iceberg {name}", seconds * scale, functools.partial(cell, options.report, options.runs, scale))
        for name, seconds, cell in cells
        if options.cell in name
    ]
