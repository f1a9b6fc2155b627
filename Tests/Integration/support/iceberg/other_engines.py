"""PyIceberg and Spark as other engines that change the sink's tables."""

import json
import os
import select
import subprocess
import unittest
import unittest.mock

import pyarrow
import pyarrow.parquet
from pyiceberg.io.pyarrow import _dataframe_to_data_files
from pyiceberg.manifest import DataFile, DataFileContent, FileFormat, ManifestContent, ManifestWriterV2
from pyiceberg.typedef import Record

from support import ROOT
from support.iceberg.catalogs import NAMESPACE, RESTCatalog
from support.iceberg.readers import local_path

SPARK_PYTHON = os.path.join(ROOT, ".build", "spark-venv", "bin", "python")
SPARK_PROGRAM = os.path.join(ROOT, "Tests", "Integration", "Programs", "spark_sql.py")
SPARK_TIMEOUT_SECONDS = 600
HAS_SPARK = os.path.exists(SPARK_PYTHON)
needs_spark = unittest.skipUnless(HAS_SPARK, "Spark is not installed. Run `make spark`")


def arrow_rows(table, rows):
    return pyarrow.Table.from_pylist(rows, table.schema().as_arrow())


def append(table, rows):
    table.append(arrow_rows(table, rows))


def rewrite(table):
    """Replaces all files with new files that have the same rows. The commit fails if the table has changed."""
    # A retry would apply the rows of the old snapshot to a newer one. This property exists only in the local copy.
    table.metadata.properties["commit.retry.num-retries"] = "0"
    table.overwrite(table.scan().to_arrow().cast(table.schema().as_arrow()))


class DeleteManifestWriter(ManifestWriterV2):
    def content(self):
        return ManifestContent.DELETES

    @property
    def _meta(self):
        return super()._meta | {"content": "deletes"}


def delete_by_equality(table, row):
    """Commits an equality delete file for the `id` of a row, as Flink does. The table must have no partitions."""
    (written,) = _dataframe_to_data_files(table.metadata, arrow_rows(table, [row]), table.io)
    file = DataFile.from_args(
        content=DataFileContent.EQUALITY_DELETES,
        equality_ids=[table.schema().find_field("id").field_id],
        file_path=written.file_path,
        file_format=FileFormat.PARQUET,
        partition=Record(),
        record_count=1,
        file_size_in_bytes=written.file_size_in_bytes,
    )
    file.spec_id = table.spec().spec_id
    # PyIceberg has no API for delete files.
    with unittest.mock.patch("pyiceberg.manifest.ManifestWriterV2", DeleteManifestWriter):
        with table.transaction() as transaction, transaction.update_snapshot().overwrite() as snapshot:
            snapshot.append_data_file(file)


def expire_old_snapshots(table):
    """Expires every snapshot that no branch or tag names. PyIceberg deletes no file."""
    named = {reference.snapshot_id for reference in table.refs().values()}
    if old := [snapshot.snapshot_id for snapshot in table.snapshots() if snapshot.snapshot_id not in named]:
        table.maintenance.expire_snapshots().by_ids(old).commit()


def roll_back(table, snapshot_id):
    table.manage_snapshots().rollback_to_snapshot(snapshot_id).commit()


def tag(table, name):
    table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, name).commit()


class SparkError(Exception):
    """A statement has failed in Spark."""


class Spark:
    """A Spark process with Iceberg's reference implementation. It reads and writes only tables in local directories."""

    def __init__(self, directory, catalog_url):
        self.directory, self.log_path = directory, os.path.join(directory, "spark.log")
        with open(self.log_path, "w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = subprocess.Popen([SPARK_PYTHON, SPARK_PROGRAM, catalog_url], cwd=directory, **pipes)

    def stop(self):
        # The JVM exits when its parent closes their pipe.
        self.process.kill()
        self.process.communicate()

    def request(self, **fields):
        self.process.stdin.write(json.dumps(fields).encode() + b"\n")
        self.process.stdin.flush()
        assert select.select([self.process.stdout], [], [], SPARK_TIMEOUT_SECONDS)[0], f"Spark has stalled: {fields}"
        line = self.process.stdout.readline()
        assert line, f"Spark has exited.\n{open(self.log_path).read()[-3000:]}"
        if error := json.loads(line):
            raise SparkError(error)

    def sql(self, statement):
        self.request(statement=statement)

    def call(self, procedure, topic, arguments=""):
        name = f"{NAMESPACE}.{RESTCatalog.identifier(topic)[1]}"
        self.sql(f"CALL lake.system.{procedure}(table => '{name}'{arguments and ', ' + arguments})")

    def rewrite_data_files(self, topic):
        self.call("rewrite_data_files", topic, "options => map('rewrite-all', 'true')")

    def rewrite_manifests(self, topic):
        self.call("rewrite_manifests", topic)

    def expire_snapshots(self, topic):
        self.call("expire_snapshots", topic, "older_than => TIMESTAMP '2999-01-01 00:00:00', retain_last => 1")

    def rows(self, table):
        output = os.path.join(self.directory, "spark-rows")
        self.request(metadata=local_path(table.metadata_location), output=output)
        return pyarrow.parquet.read_table(output).to_pylist()
