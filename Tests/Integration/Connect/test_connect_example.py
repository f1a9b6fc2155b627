"""Runs the files of docs/examples/postgres-to-s3 with plain processes. Tests/Docker runs them with Compose."""

import json
import os
import re
import subprocess

from support.cluster import BINARY, ROOT, run
from support.connect.databases import PASSWORD, PostgreSQL, eventually
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase
from support.storage.object_store import ACCESS_KEY, SECRET_KEY, SeaweedFS, needs_seaweedfs

EXAMPLE = os.path.join(ROOT, "docs", "examples", "postgres-to-s3")


def read(name):
    with open(os.path.join(EXAMPLE, name)) as file:
        return file.read()


@needs_seaweedfs
class PostgresToS3(WorkerTestCase):
    @classmethod
    def copy(cls, name):
        """Copies a file of the example with the addresses of this test, and returns the copy's path."""
        base, text = cls.cluster.port_base, read(name)
        for address, local in (
            ("kafka:9092", cls.cluster.bootstrap),
            ("0.0.0.0:8083", f"127.0.0.1:{base + 60}"),
            ("=postgres\n", "=127.0.0.1\n"),
            ("=5432", f"={base + 50}"),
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

    def test_the_example_pipeline_copies_existing_and_new_postgres_rows_to_an_s3_bucket(self):
        store = SeaweedFS(self.cluster.port_base + 70)
        self.addCleanup(store.stop)
        postgres = self.start_database(PostgreSQL)
        postgres.sql("CREATE DATABASE shop")
        postgres.sql(read("shop.sql"), "shop")
        create_bucket = re.search(r"curl --fail .*\n.*", read("compose.yaml"))[0]
        subprocess.run(
            create_bucket.replace("s3:8888", f"127.0.0.1:{store.filer_port}"),
            shell=True,
            check=True,
            capture_output=True,
            env={**os.environ, "no_proxy": "*"},
        )
        run(
            "connect",
            "--url",
            self.worker.url,
            "apply",
            self.copy("capture.properties"),
            self.copy("archive.properties"),
            timeout=180,
        )

        def lines(count):
            objects = store.objects("topics/shop.public.orders")
            found = [line for body in objects.values() for line in body.decode().splitlines()]
            return len(found) >= count and found

        for line in eventually(lambda: lines(2), self.worker.log):
            self.assertIn(line, read("README.md"))
        self.assertIn(store.keys("topics/shop.public.orders")[0], read("README.md"))
        postgres.sql("UPDATE orders SET total = 20 WHERE id = 1; DELETE FROM orders WHERE id = 2", "shop")
        rows = map(json.loads, eventually(lambda: lines(4), self.worker.log))
        self.assertEqual(
            [(row["__op"], row["customer"], row["total"]) for row in rows],
            [("r", "ann", "12.50"), ("r", "bob", "7.25"), ("u", "ann", "20.00"), ("d", "bob", "7.25")],
        )
