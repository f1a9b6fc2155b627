"""Tests the readers and the catalog of the Iceberg tests on tables of other engines, and shows that the check can fail."""

import concurrent.futures
import datetime
import decimal
import json
import tempfile
import threading
import unittest
import urllib.parse
import uuid

from pyiceberg import types
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.conversions import to_bytes
from pyiceberg.io.pyarrow import _dataframe_to_data_files
from pyiceberg.schema import Schema

from support.cluster import PORT_BASE
from support.iceberg import other_engines
from support.iceberg.catalogs import OAuth, RESTCatalog
from support.iceberg.readers import reader, s3_properties
from support.iceberg.table_check import (
    READERS,
    assert_reader_returns,
    assert_same_rows,
    assert_snapshots_are_readable,
    assert_statistics_hold,
    assert_table_has,
    delete_files,
)
from support.storage.object_store import BUCKET, Endpoint, SeaweedFS, exchange, needs_seaweedfs

NUMBERS = Schema(types.NestedField(1, "id", types.LongType()), types.NestedField(2, "size", types.IntegerType()))
INSTANT = datetime.datetime(1969, 12, 31, 23, 59, 58, 123456)
COLUMNS = {
    "flag": (types.BooleanType(), True),
    "small": (types.IntegerType(), -5),
    "single": (types.FloatType(), 1.5),
    "wide": (types.DoubleType(), -0.1),
    "text": (types.StringType(), "é'😀" * 20),
    "data": (types.BinaryType(), b"\xff\0"),
    "price": (types.DecimalType(38, 2), decimal.Decimal("-1.28")),
    "day": (types.DateType(), INSTANT.date()),
    "clock": (types.TimeType(), INSTANT.time()),
    "local": (types.TimestampType(), INSTANT),
    "instant": (types.TimestamptzType(), INSTANT.replace(tzinfo=datetime.UTC)),
    "token": (types.UUIDType(), uuid.UUID(int=2**127 + 5)),
    "address": (types.StructType(types.NestedField(100, "city", types.StringType())), {"city": "Oslo"}),
    "tags": (types.ListType(101, types.LongType(), False), [1, None]),
    "counts": (types.MapType(102, types.StringType(), 103, types.LongType(), False), {"a": 1}),
}


def numbers(ids):
    return [{"id": number, "size": number} for number in ids]


class HarnessTestCase(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-iceberg-"))
        self.catalog = RESTCatalog(self.directory, f"file://{self.directory}")
        self.endpoint = Endpoint(self.catalog.respond)
        self.addCleanup(self.endpoint.stop)


class TableCheck(HarnessTestCase):
    def plant(self, change):
        """Returns a table with the files that `change` returns for a correct data file."""
        table = self.catalog.create("planted", NUMBERS)
        rows = other_engines.arrow_rows(table, numbers(range(5)))
        (file,) = _dataframe_to_data_files(table.metadata, rows, table.io)
        with table.transaction() as transaction, transaction.update_snapshot().fast_append() as snapshot:
            for each in change(file):
                snapshot.append_data_file(each)
        return table

    def test_the_check_accepts_every_type_that_pyiceberg_writes(self):
        fields = [types.NestedField(index + 1, name, COLUMNS[name][0]) for index, name in enumerate(COLUMNS)]
        table = self.catalog.create("types", Schema(*fields))
        rows = [{name: value for name, (_, value) in COLUMNS.items()}, {}]
        other_engines.append(table, rows)
        assert_table_has(table, rows)
        self.assertRaisesRegex(AssertionError, "lacks 1 rows", assert_table_has, table, [*rows, {"small": 1}])

    def test_the_check_accepts_a_table_after_schema_changes_a_rollback_a_rewrite_and_an_expiry(self):
        table = self.catalog.create("changed", NUMBERS)
        other_engines.append(table, numbers(range(3)))
        other_engines.tag(table, "first")
        other_engines.append(table, numbers([9]))
        other_engines.roll_back(table, table.refs()["first"].snapshot_id)
        with table.update_schema() as update:
            update.update_column("size", types.LongType()).add_column("note", types.StringType())
        rows = [*numbers(range(3)), {"id": 3, "size": 2**40, "note": "new"}]
        other_engines.append(table, rows[3:])
        assert_table_has(table, rows)
        other_engines.rewrite(table)
        other_engines.expire_old_snapshots(table)
        assert_table_has(table, rows)

    def test_the_filters_of_each_reader_find_a_wrong_bound(self):
        def lower_the_upper_bound(file):
            file.upper_bounds[2] = to_bytes(types.IntegerType(), 3)
            return [file]

        table = self.plant(lower_the_upper_bound)
        for kind in READERS:
            with self.assertRaisesRegex(AssertionError, "filter on size = 4"):
                assert_reader_returns(reader(kind), table, numbers(range(5)))
        self.assertRaisesRegex(AssertionError, "hides rows", assert_statistics_hold, table)

    def test_the_check_finds_a_file_that_is_referenced_twice(self):
        table = self.plant(lambda file: [file, file])
        self.assertRaisesRegex(AssertionError, "too many: 5 rows", assert_table_has, table, numbers(range(5)))
        self.assertRaisesRegex(AssertionError, "twice", assert_snapshots_are_readable, table)

    def test_the_check_finds_a_missing_file_of_an_old_snapshot(self):
        table = self.catalog.create("damaged", NUMBERS)
        other_engines.append(table, numbers(range(3)))
        (task,) = table.scan().plan_files()
        other_engines.rewrite(table)
        table.io.delete(task.file.file_path)
        self.assertRaisesRegex(Exception, task.file.file_path[-40:], assert_snapshots_are_readable, table)

    @needs_seaweedfs
    def test_the_check_reads_a_table_in_s3(self):
        store = SeaweedFS(PORT_BASE + 50)
        self.addCleanup(store.stop)
        store.wait_until_ready()
        catalog = RESTCatalog(self.directory, f"s3://{BUCKET}/lake", s3_properties(f"http://127.0.0.1:{store.port}"))
        table = catalog.create("remote", NUMBERS)
        other_engines.append(table, numbers(range(3)))
        assert_table_has(table, numbers(range(3)))


class Catalog(HarnessTestCase):
    def test_exactly_one_of_several_concurrent_commits_on_the_same_parent_succeeds(self):
        writers = range(8)
        self.catalog.create("raced", NUMBERS, properties={"format-version": "3"})
        # Every commit passes its requirements before the first commit replaces the metadata location.
        barrier, write = threading.Barrier(len(writers), timeout=60), self.catalog.sql._write_metadata
        self.catalog.sql._write_metadata = lambda **arguments: (barrier.wait(), write(**arguments))

        def commit(number):
            snapshot = {"snapshot-id": number + 1, "sequence-number": 1, "first-row-id": 0, "added-rows": 2}
            body = {
                "requirements": [{"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": None}],
                "updates": [
                    {"action": "add-snapshot", "snapshot": snapshot | {"manifest-list": "unused"}},
                    {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": number + 1},
                ],
            }
            path = "/v1/namespaces/default/tables/raced"
            return exchange(urllib.parse.urlsplit(self.endpoint.url).port, "POST", path, json.dumps(body))[0]

        with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool:
            statuses = list(pool.map(commit, writers))
        self.assertEqual(sorted(statuses), [200] + [409] * 7)
        metadata = self.catalog.load("raced").metadata
        self.assertEqual((metadata.current_snapshot_id, metadata.next_row_id), (statuses.index(200) + 1, 2))

    def test_the_rest_client_of_pyiceberg_creates_and_fills_a_table_with_oauth_and_a_prefix(self):
        self.catalog.prefix, self.catalog.authorize = "lake", OAuth(lifetime_seconds=600)
        self.assertRaisesRegex(Exception, "token is not valid", RestCatalog, "client", uri=self.endpoint.url)
        login = {"credential": f"{OAuth.CLIENT}:{OAuth.SECRET}", "scope": OAuth.SCOPE}
        client = RestCatalog("client", uri=self.endpoint.url, **login)
        client.create_namespace("default")
        other_engines.append(client.create_table("default.filled", NUMBERS), numbers(range(3)))
        assert_table_has(self.catalog.load("filled"), numbers(range(3)))


@other_engines.needs_spark
class WithSpark(HarnessTestCase):
    def test_the_check_accepts_a_table_after_position_deletes_and_each_maintenance_procedure(self):
        spark = other_engines.Spark(self.directory, self.endpoint.url)
        self.addCleanup(spark.stop)
        self.catalog.create("items", NUMBERS, properties={"write.delete.mode": "merge-on-read"})
        spark.sql("INSERT INTO lake.default.items SELECT id, int(id) FROM range(10)")
        rows = numbers(range(10))
        for procedure in spark.rewrite_manifests, spark.rewrite_data_files, spark.expire_snapshots, None:
            spark.sql(f"DELETE FROM lake.default.items WHERE id = {rows.pop()['id']}")
            self.assertTrue(delete_files(table := self.catalog.load("items")))
            if procedure:
                procedure("items")
            else:
                other_engines.rewrite(table)
            assert_table_has(self.catalog.load("items"), rows)
        assert_same_rows(table, spark.rows(table), rows, "Spark's full scan")
