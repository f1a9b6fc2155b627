"""Tests the implementations of the object store interface: S3 against SeaweedFS, and a directory."""

import base64
import json
import os
import pathlib
import random
import subprocess
import tempfile
import time
import unittest

from support.clients.swift_client import program
from support.cluster import PORT_BASE
from support.storage.object_store import ACCESS_KEY, BUCKET, SECRET_KEY, SeaweedFS, exchange, needs_seaweedfs

# The test program uploads parts of 5 MiB.
PART = 5 << 20


class StoreClient:
    """A client of the program Tests/Programs/ObjectStoreScenarios, which uses the store at a URL."""

    def __init__(self, test, url, **variables):
        self.folder = test.enterContext(tempfile.TemporaryDirectory())
        environment = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, **variables}
        command = [program("ObjectStoreScenarios"), url]
        self.process = test.enterContext(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True)
        )

    def call(self, operation, **arguments):
        print(json.dumps({"operation": operation, **arguments}), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def write(self, key, content, **options):
        """Returns the kind of the error, or None."""
        path = pathlib.Path(self.folder, "content")
        path.write_bytes(content)
        return self.call("write", key=key, file=str(path), **options).get("error")

    def read(self, key, **bounds):
        """Returns the bytes, or the kind of the error."""
        response = self.call("read", key=key, **bounds)
        return response.get("error") or base64.b64decode(response["bytes"])

    def keys(self, prefix=""):
        """Returns the keys, or the kind of the error."""
        response = self.call("list", prefix=prefix)
        return response.get("error") or [key for key, _, _ in response["objects"]]


class Contract:
    """The behavior that every store has. A subclass provides `store`, which is empty, and `missing_url`."""

    def test_a_range_is_short_only_at_the_end_of_the_object(self):
        self.assertIsNone(self.store.write("a/b", b"0123456789"))
        self.assertIsNone(self.store.write("empty", b""))
        ranges = [(0, 10), (3, 5), (8, 100), (10, 11), (50, 60)]
        found = [self.store.read("a/b", start=start, end=end) for start, end in ranges]
        self.assertEqual(found, [b"0123456789", b"34", b"89", b"", b""])
        self.assertEqual(self.store.read("empty"), b"")

    def test_a_deleted_object_is_missing_and_can_be_deleted_again(self):
        self.assertIsNone(self.store.write("a/b/c", b"x"))
        self.assertEqual([self.store.call("delete", key="a/b/c") for _ in range(2)], [{}, {}])
        self.assertEqual((self.store.read("a/b/c"), self.store.keys()), ("noSuchKey", []))

    def test_only_overwrite_mode_replaces_an_object(self):
        for size in (10, PART + 1):
            first, second, key = b"1" * size, b"2" * size, f"object-{size}"
            self.assertIsNone(self.store.write(key, first, createOnly=True))
            self.assertEqual(self.store.write(key, second, createOnly=True), "alreadyExists")
            self.assertEqual(self.store.read(key, start=size - 1), b"1")
            self.assertIsNone(self.store.write(key, second))
            self.assertEqual(self.store.read(key, start=size - 1), b"2")

    def test_large_content_keeps_its_bytes_across_part_boundaries(self):
        content = random.Random(1).randbytes(2 * PART + 17)
        self.assertIsNone(self.store.write("large", content))
        for start in (0, PART - 500, 2 * PART - 500):
            self.assertEqual(self.store.read("large", start=start, end=start + 1000), content[start : start + 1000])

    def test_an_upload_whose_content_fails_leaves_nothing(self):
        self.assertEqual(self.store.write("large", bytes(2 * PART), failsAt=PART + (2 << 20)), "unreadableContent")
        self.assertEqual((self.store.keys(), self.unfinished_uploads()), ([], []))

    def test_a_listing_has_the_keys_sizes_and_times_of_its_prefix(self):
        keys = ["p/a &<+%é", "p/b/c", "p/c", "q"]
        for key in keys:
            self.assertIsNone(self.store.write(key, b"12345"))
        self.assertEqual(
            [self.store.keys(prefix) for prefix in ("", "p/", "p/b", "x")], [keys, keys[:3], ["p/b/c"], []]
        )
        ((_, size, modified),) = self.store.call("list", prefix="q")["objects"]
        self.assertEqual((size, self.store.read(keys[0])), (5, b"12345"))
        self.assertAlmostEqual(modified / 1000, time.time(), delta=600)

    def test_a_listing_continues_after_its_first_page(self):
        keys = [f"many/{number // 600}/{number:04}" for number in range(1100)]
        for key in keys:
            self.create_directly(key)
        self.assertEqual(self.store.keys("many/"), keys)

    def test_a_missing_bucket_is_not_reported_as_a_missing_object(self):
        store = StoreClient(self, self.missing_url)
        self.assertEqual((store.read("a"), store.keys()), ("noSuchBucket",) * 2)

    def test_a_key_cannot_leave_the_store(self):
        self.assertEqual((self.store.write("../a", b"x"), self.store.read("a/../../b")), ("rejected",) * 2)


class Directory(Contract, unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.store, self.missing_url = StoreClient(self, f"file://{self.root}"), f"file://{self.root}/missing"

    def unfinished_uploads(self):
        return os.listdir(self.root / ".martlet-uploads")

    def create_directly(self, key):
        (self.root / key).parent.mkdir(parents=True, exist_ok=True)
        (self.root / key).write_bytes(b"x")

    def test_only_old_temporary_files_are_removed_and_none_is_listed(self):
        for name in ("old", "recent"):
            self.create_directly(f".martlet-uploads/{name}")
        os.utime(self.root / ".martlet-uploads/old", (0, 0))
        self.assertIsNone(self.store.write("a", b"x"))
        self.assertEqual((self.unfinished_uploads(), self.store.keys()), (["recent"], ["a"]))

    def test_a_large_folder_is_listed_completely_before_and_after_it_changes(self):
        keys = [f"flat/{number:04}" for number in range(2100)]
        for key in keys:
            self.create_directly(key)
        # The store reuses the names of a folder for later pages only if the folder has not changed recently.
        os.utime(self.root / "flat", (0, 0))
        self.assertEqual(self.store.keys("flat/"), keys)
        # A listing that ends before its last page leaves the names in the cache.
        self.assertEqual(self.store.call("list", prefix="flat/", countLimit=1)["error"], "rejected")
        self.create_directly("flat/1500x")
        self.assertEqual(self.store.keys("flat/"), sorted([*keys, "flat/1500x"]))

    def test_libcurl_is_loaded_only_for_s3(self):
        s3 = StoreClient(self, "s3://bucket?endpoint=http://127.0.0.1:1")
        for store, is_loaded in ((self.store, False), (s3, True)):
            store.read("a")
            self.assertEqual("libcurl" in pathlib.Path(f"/proc/{store.process.pid}/maps").read_text(), is_loaded)

    def test_a_missing_root_is_not_created(self):
        store = StoreClient(self, self.missing_url)
        self.assertEqual((store.write("a/b", b"x"), store.call("delete", key="a")["error"]), ("noSuchBucket",) * 2)
        self.assertEqual(os.listdir(self.root), [])

    def test_a_deletion_removes_empty_folders_but_not_the_root(self):
        self.create_directly("a/b/c")
        self.assertEqual((self.store.call("delete", key="a/b/c"), os.listdir(self.root)), ({}, []))


@needs_seaweedfs
class S3(Contract, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = SeaweedFS(PORT_BASE + 60)
        cls.addClassCleanup(cls.server.stop)
        cls.server.wait_until_ready()
        cls.endpoint = f"http://127.0.0.1:{cls.server.port}"
        cls.missing_url = f"s3://missing?endpoint={cls.endpoint}"

    def setUp(self):
        self.url = f"s3://{BUCKET}/{self._testMethodName}"
        self.store = StoreClient(self, self.url, AWS_ENDPOINT_URL=self.endpoint)

    def unfinished_uploads(self):
        return self.server.keys(".uploads")

    def create_directly(self, key):
        exchange(self.server.filer_port, "PUT", f"/buckets/{BUCKET}/{self._testMethodName}/{key}", b"x")

    def test_a_wrong_secret_is_reported_as_access_denied(self):
        store = StoreClient(self, self.url, AWS_ENDPOINT_URL=self.endpoint, AWS_SECRET_ACCESS_KEY="wrong")
        self.assertEqual((store.read("a"), store.write("a", b"x")), ("accessDenied",) * 2)

    def test_an_unreachable_store_is_unavailable(self):
        self.assertEqual(StoreClient(self, f"{self.url}?endpoint=http://127.0.0.1:1").read("a"), "unavailable")

    def test_uploads_also_succeed_with_signed_bodies(self):
        store = StoreClient(self, f"{self.url}?endpoint={self.endpoint}&checksum=sha256")
        for size in (1, PART + 1):
            self.assertEqual((store.write("a", b"1" * size), store.read("a", start=size - 1)), (None, b"1"))
