"""Runs the files of the Connect examples in docs/examples with plain processes. Tests/Docker runs them with Compose."""

import json
import os
import re
import subprocess

from support.cluster import BINARY, ROOT, run
from support.connect.databases import PASSWORD, PostgreSQL, eventually
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase
from support.iceberg.duckdb_shell import duckdb_environment
from support.storage.object_store import ACCESS_KEY, SECRET_KEY, SeaweedFS, needs_seaweedfs


class ComposeExample(WorkerTestCase):
    """A test case with the worker of the folder `example` in docs/examples."""

    example = None

    @classmethod
    def read(cls, name):
        with open(os.path.join(ROOT, "docs", "examples", cls.example, name)) as file:
            return file.read()

    @classmethod
    def copy(cls, name):
        """Copies a file of the example with the addresses of this test, and returns the copy's path."""
        base, text = cls.cluster.port_base, cls.read(name)
        for address, local in (
            ("kafka:9092", cls.cluster.bootstrap),
            ("0.0.0.0:8083", f"127.0.0.1:{base + 60}"),
            ("=postgres\n", "=127.0.0.1\n"),
            ("=5432", f"={base + 50}"),
            ("example-secret", SECRET_KEY),
            ("127.0.0.1:8333", f"127.0.0.1:{base + 70}"),
            ("s3:8333", f"127.0.0.1:{base + 70}"),
        ):
            text = text.replace(address, local)
        with open(path := os.path.join(cls.directory, name), "w") as file:
            file.write(text)
        return path

    @classmethod
    def make_worker(cls):
        worker = StandaloneWorker(
            cls.cluster,
            cls.directory,
            cls.cluster.port_base + 60,
            [
                "env",
                f"DATABASE_PASSWORD={PASSWORD}",
                f"AWS_ACCESS_KEY_ID={ACCESS_KEY}",
                f"AWS_SECRET_ACCESS_KEY={SECRET_KEY}",
                BINARY,
                "connect-distributed",
            ],
        )
        worker.config = cls.copy("worker.properties")
        return worker

    def start_pipeline(self):
        """Starts the store and the database, and performs the steps of the service `setup`."""
        self.store = SeaweedFS(self.cluster.port_base + 70)
        self.addCleanup(self.store.stop)
        self.postgres = self.start_database(PostgreSQL)
        self.postgres.sql("CREATE DATABASE shop")
        self.postgres.sql(self.read("shop.sql"), "shop")
        create_bucket, apply = re.search(r"(curl --fail .*\n.*)\n(.*)", self.read("compose.yaml")).groups()
        subprocess.run(
            create_bucket.replace("s3:8888", f"127.0.0.1:{self.store.filer_port}"),
            shell=True,
            check=True,
            capture_output=True,
            env={**os.environ, "no_proxy": "*"},
        )
        connectors = map(self.copy, re.findall(r"\w+\.properties", apply))
        run("connect", "--url", self.worker.url, "apply", *connectors, timeout=180)


@needs_seaweedfs
class PostgresToS3(ComposeExample):
    example = "postgres-to-s3"

    def test_the_example_pipeline_copies_existing_and_new_postgres_rows_to_an_s3_bucket(self):
        self.start_pipeline()

        def lines(count):
            objects = self.store.objects("topics/shop.public.orders")
            found = [line for body in objects.values() for line in body.decode().splitlines()]
            return len(found) >= count and found

        for line in eventually(lambda: lines(2), self.worker.log):
            self.assertIn(line, self.read("README.md"))
        self.assertIn(self.store.keys("topics/shop.public.orders")[0], self.read("README.md"))
        self.postgres.sql("UPDATE orders SET total = 20 WHERE id = 1; DELETE FROM orders WHERE id = 2", "shop")
        rows = map(json.loads, eventually(lambda: lines(4), self.worker.log))
        self.assertEqual(
            [(row["__op"], row["customer"], row["total"]) for row in rows],
            [("r", "ann", "12.50"), ("r", "bob", "7.25"), ("u", "ann", "20.00"), ("d", "bob", "7.25")],
        )


@needs_seaweedfs
class PostgresToIceberg(ComposeExample):
    example = "postgres-to-iceberg"

    def test_duckdb_reads_the_rows_from_the_bucket_after_an_update_a_delete_and_a_truncation(self):
        self.start_pipeline()
        page, environment = self.read("README.md"), duckdb_environment(self.directory)
        self.copy("query.sql")
        query = re.search(r"(?m)^duckdb .*", page)[0].split()

        def output():
            return subprocess.run(
                query, cwd=self.directory, env=environment, capture_output=True, text=True, timeout=60
            ).stdout

        self.worker.wait("lake", lambda: "| 2  | bob      | 7.25  |" in output(), "the first rows")
        self.postgres.sql(re.search(r'psql .* -c "(.*)"', page)[1], "shop")
        expected = re.search(r"(?s)```text\n(.*?)```", page)[1]
        self.worker.wait("lake", lambda: output() == expected, "the update and the delete")
        self.postgres.sql("TRUNCATE orders; INSERT INTO orders VALUES (3, 'cyd', 1)", "shop")
        self.worker.wait("lake", lambda: re.findall("ann|bob|cyd", output()) == ["cyd"], "the truncation")
        self.assertEqual(self.worker.warnings("lake"), "")
