"""Tests the persistent state of a MartletStreams application after kill -9, corruption and a full disk."""

import glob
import os
import subprocess

from support.streams.single_node_case import SingleNodeCase
from support.streams.streams_application import ApplicationCase, wait_for


class PersistentState(ApplicationCase, SingleNodeCase):
    def start_counting(self, **properties):
        self.create("in", "out", partitions=1)
        return self.start("count", processing_guarantee="exactly_once_v2", **properties)

    def test_a_restart_after_sigkill_reuses_committed_local_state_instead_of_restoring_it(self):
        instance = self.start_counting()
        self.send(*["a b"] * 50)
        instance.wait_response("get counts b", "ok 50")
        self.assertEqual(instance.metric("backend_open_databases"), [1])
        instance.kill()
        instance.start()
        self.send("a")
        self.assert_exact_counts({"a": 51, "b": 50})
        instance.wait_line("restored 1_0 counts 0")

    def test_a_combined_count_in_a_supplied_store_keeps_its_local_state_after_sigkill(self):
        self.create("in", "out", partitions=1)
        instance = self.start("combined-count", processing_guarantee="exactly_once_v2")
        self.send(*["a b"] * 50)
        instance.wait_response("get counts b", "ok 50")
        [directory] = glob.glob(f"{instance.properties['state.dir']}/*/1_0")
        instance.wait_line(f"supplied counts {directory}")
        instance.kill()
        instance.start()
        self.send("a")
        instance.wait_response("get counts a", "ok 51")
        instance.wait_line("restored 1_0 counts 0")

    def test_the_metrics_report_the_operations_and_rates_of_each_store(self):
        instance = self.start_counting()
        instance.wait_line("state running")
        self.send("a b a")
        label = 'task="1_0",store="counts"'
        wait_for(lambda: instance.metric("store_backend_writes_total", label) >= [2])
        for name in "store_gets_total", "store_puts_total":
            self.assertEqual(instance.metric(name, label), [3])
        self.assertEqual(len(instance.metric("store_backend_bytes", label)), 1)
        for name in "store_read_rate", "store_write_rate", "process_rate", "commit_rate":
            self.assertGreater(instance.metric(name)[0], 0, name)

    def test_a_store_with_corrupt_rocksdb_files_is_restored_from_its_changelog(self):
        instance = self.start_counting()
        self.send("a")
        for count, pattern in enumerate(["*.sst", "MANIFEST-*"], 1):
            instance.wait_response("get counts a", f"ok {count}")
            instance.stop()
            for path in glob.glob(f"{instance.properties['state.dir']}/*/1_0/martlet-rocksdb/{pattern}"):
                with open(path, "r+b") as file:
                    file.write(b"corrupt")
            instance.start()
            self.send("a")
            instance.wait_line(f"restored 1_0 counts {count}")
            self.assertIn("corrupt", instance.output)
        self.assert_exact_counts({"a": 3})

    def test_a_full_disk_stops_the_instance_without_losing_a_count(self):
        mount = ["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", self.directory]
        if subprocess.run(mount, capture_output=True).returncode != 0:
            self.skipTest("Mounting a tmpfs needs CAP_SYS_ADMIN.")
        self.addCleanup(subprocess.run, ["umount", self.directory], check=True)
        instance = self.start_counting()
        self.send("a")
        instance.wait_response("get counts a", "ok 1")
        filler = os.path.join(self.directory, "filler")
        with self.assertRaises(OSError), open(filler, "wb") as file:
            file.write(bytes(1 << 20))
        # The word is larger than the free space in the last page of the write-ahead log.
        word = "b" * 10_000
        self.send(f"a {word}")
        self.assert_fails(instance, "Task 1_0", "The disk is full", self.directory)
        os.remove(filler)
        instance.start()
        self.send("a")
        self.assert_exact_counts({"a": 3, word: 1})
        wait_for(lambda: instance.metric("restored_records_total") == [2])

    def test_a_rocksdb_memory_limit_below_the_minimum_is_rejected(self):
        self.assert_fails(self.start("count", statestore_memory_max_bytes=1000), "statestore.memory.max.bytes")
