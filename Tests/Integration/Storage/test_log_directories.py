"""Tests multiple log directories: replica placement, and the failure of one directory (KIP-112, KIP-858)."""

import concurrent.futures
import glob
import json
import os
import shutil
import subprocess
import threading
import time
import unittest

from confluent_kafka import Producer

from support.checker import check, read_all
from support.clients.raw_client import RawClient, batch, produce_fields, record
from support.cluster import run
from support.storage.compacted import KeyedLoad, newest_on_disk
from support.storage.log_directories import Directories
from support.storage.missing_segments import SIZE, remove_with_indexes
from support.storage.set_aside import MIB, read, restart, write
from support.storage.small_disk import SKIP_REASON


class Placement(Directories):
    def test_replicas_are_spread_evenly_across_log_directories(self):
        self.begin(1, ["a", "b", "c"])
        self.cluster.create_topic("orders", 7, 1)
        load = self.load("orders", 7)
        load.wait_acknowledged(70)
        load.stop()
        self.node.wait_for_write_back()
        found = self.log_dirs(1)
        self.assertEqual({place for place in found}, {(1, "a"), (1, "b"), (1, "c")})
        counts = [len(replicas) for error, replicas in found.values() if error is None]
        self.assertEqual(sorted(counts), [2, 2, 3])
        for (_, name), (_, replicas) in found.items():
            for replica, details in replicas.items():
                path = os.path.join(self.node.directory, name, replica)
                size = os.path.getsize(os.path.join(path, f"{0:020}.log"))
                self.assertGreater(details["size"], 0)
                self.assertLessEqual(details["size"], size)
        # After a restart, the node finds every replica. New partitions go to the directories with the fewest replicas.
        self.node.kill()
        self.node.start()
        self.node.wait_ready()
        check(self.cluster.bootstrap, [load])
        self.cluster.create_topic("fewest", 2, 1)
        counts = [len(replicas) for _, replicas in self.log_dirs(1).values()]
        self.assertLessEqual(max(counts) - min(counts), 1, counts)

    def test_log_dirs_tool_filters_by_topic_and_rejects_unknown_brokers(self):
        self.begin(1, ["a", "b"])
        self.cluster.create_topic("orders", 2, 1)
        self.cluster.create_topic("others", 2, 1)
        done = run("log-dirs", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--topic-list", "orders")
        shown = json.loads(done.stdout.splitlines()[2])["brokers"][0]["logDirs"]
        names = {p["partition"] for directory in shown for p in directory["partitions"]}
        self.assertEqual(names, {"orders-0", "orders-1"})
        wrong = run(
            "log-dirs", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--broker-list", "1,7", check=False
        )
        self.assertEqual(wrong.returncode, 1)
        self.assertIn("The given brokers do not exist from --broker-list: 7", wrong.stderr)


class Moves(Directories):
    """Tests AlterReplicaLogDirs, as used by `reassign-partitions` and other tools."""

    def places(self, topic):
        """Maps each partition to the directories of its current replica (key False) and future replica (key True)."""
        found = {}
        for (_, name), (_, replicas) in self.log_dirs(1).items():
            for replica, details in replicas.items():
                if replica.startswith(topic + "-"):
                    number = int(replica.rsplit("-", 1)[1])
                    found.setdefault(number, {})[bool(details["isFuture"])] = name
        return found

    def test_replicas_move_between_log_directories_under_load(self):
        self.begin(3, ["a", "b"])
        self.cluster.create_topic("orders", 6, 3, segment_bytes=1 << 20)
        load = self.load("orders", 6)
        load.wait_acknowledged(3000)
        before = {number: place[False] for number, place in self.places("orders").items()}
        wanted = {number: "b" if name == "a" else "a" for number, name in before.items()}
        for number, name in wanted.items():
            path = os.path.join(self.node.directory, name)
            self.assertEqual(self.alter(path, "orders", number), {number: 0})
        self.wait_until(
            "all replicas have moved",
            lambda: self.places("orders") == {number: {False: name} for number, name in wanted.items()},
        )
        load.wait_acknowledged(3000)
        self.wait_until(
            "all replicas are in sync",
            lambda: all(isr == {"1", "2", "3"} for _, _, isr in self.describe("orders").values()),
        )
        # The controller has recorded the new directories, so a restart finds the replicas there without conflicts.
        self.node.kill()
        self.node.start()
        self.node.wait_ready()
        self.assertEqual(self.places("orders"), {number: {False: name} for number, name in wanted.items()})
        self.wait_until(
            "all replicas are in sync",
            lambda: all(isr == {"1", "2", "3"} for _, _, isr in self.describe("orders").values()),
        )
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_producers_get_no_error_while_the_leader_moves_between_log_directories(self):
        self.begin(1, ["a", "b"])
        self.cluster.create_topic("orders", 1, 1)
        stopping = threading.Event()

        def produce():
            """Returns the error code of each request. With acks=1, a request is in flight at almost all times."""
            codes = []
            with RawClient(self.node.port, timeout=60) as client:
                while not stopping.is_set():
                    records = batch(record(b"value"), 1, producer=7, sequence=len(codes))
                    response = client.call("Produce", 8, **produce_fields("orders", [(0, records)], acks=1))
                    codes.append(response["Responses"][0]["PartitionResponses"][0]["ErrorCode"])
            return codes

        first = self.load("orders", 1)
        first.wait_acknowledged(1)
        first.stop()
        place = self.places("orders")[0][False]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            codes = pool.submit(produce)
            try:
                for _ in range(4):
                    place = "b" if place == "a" else "a"
                    self.assertEqual(self.alter(os.path.join(self.node.directory, place), "orders", 0), {0: 0})
                    self.wait_until("the replica has moved", lambda to=place: self.places("orders") == {0: {False: to}})
            finally:
                stopping.set()
            self.assertEqual(set(codes.result()), {0})

    def test_a_throttled_log_directory_move_completes_when_the_throttle_is_removed(self):
        self.begin(1, ["a", "b"])
        self.cluster.create_topic("orders", 1, 1)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        producer.produce("orders", os.urandom(100_000))
        self.assertEqual(producer.flush(30), 0)
        rate = "replica.alter.log.dirs.io.max.bytes.per.second"
        configs = ("configs", "--bootstrap-server", self.cluster.bootstrap, "--broker", "1")
        run(*configs, "--alter", "--add-config", f"{rate}=1")
        self.wait_until("the throttle applies", lambda: f"{rate}=1" in run(*configs, "--describe").stdout)
        origin = self.places("orders")[0][False]
        target = "b" if origin == "a" else "a"
        self.assertEqual(self.alter(os.path.join(self.node.directory, target), "orders", 0), {0: 0})
        copy = f"{self.node.directory}/{target}/orders-0.*-future/*.log"
        self.wait_until("the first chunk is copied", lambda: any(map(os.path.getsize, glob.glob(copy))))
        self.assertEqual(self.places("orders")[0], {False: origin, True: target})
        run(*configs, "--alter", "--delete-config", rate)
        self.wait_until("the replica has moved", lambda: self.places("orders")[0] == {False: target}, 60)

    def test_log_directory_move_resumes_after_the_broker_is_killed(self):
        self.check_that_a_move_resumes(lambda: self.node.kill())

    def test_log_directory_move_resumes_after_a_clean_stop(self):
        self.check_that_a_move_resumes(lambda: self.node.terminate())

    def check_that_a_move_resumes(self, stop):
        self.begin(1, ["a", "b"], replica_alter_log_dirs_io_max_bytes_per_second=2_000_000)
        self.cluster.create_topic("orders", 1, 1, segment_bytes=1 << 20, max_message_bytes=2_000_000)
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "acks": "all", "enable.idempotence": True})
        for number in range(120):
            producer.produce("orders", f"p:{number}:".encode() + os.urandom(100_000), partition=0)
            producer.poll(0)
        self.assertEqual(producer.flush(30), 0)
        origin = self.places("orders")[0][False]
        target = "b" if origin == "a" else "a"
        self.assertEqual(self.alter(os.path.join(self.node.directory, target), "orders", 0), {0: 0})

        def copied():
            paths = glob.glob(f"{self.node.directory}/{target}/orders-0.*-future/*.log")
            return sum(os.path.getsize(path) for path in paths)

        self.wait_until("a third is copied", lambda: copied() > 4_000_000)
        self.assertEqual(self.places("orders")[0], {False: origin, True: target})
        stop()
        left = copied()
        self.assertGreater(left, 4_000_000)
        self.node.start()
        self.node.wait_ready()
        self.wait_until("the move resumes", lambda: self.places("orders")[0].get(True) == target, 10)
        self.assertGreaterEqual(copied(), left, "the copy restarted from the beginning")
        self.wait_until("the replica has moved", lambda: self.places("orders")[0] == {False: target}, 60)
        found = read_all(self.cluster.bootstrap, "orders", 0)
        self.assertEqual([value.split(b":")[1] for _, value in found], [b"%d" % n for n in range(120)])
        producer.produce("orders", b"p:120:", partition=0)
        self.assertEqual(producer.flush(30), 0)
        # Also simulate a crash between the two renames that swap in the future replica.
        self.node.kill()
        place = os.path.join(self.node.directory, target, "orders-0")
        os.rename(place, f"{place}.{'0' * 32}-future")
        os.mkdir(os.path.join(self.node.directory, origin, f"orders-0.{'0' * 32}-delete"))
        self.node.start()
        self.node.wait_ready()
        self.assertIn("futureLogPromoted", self.node.tail(200))
        self.node.kill()
        # A power loss before the first sync of a future log leaves a directory without a topic ID.
        unsynced = f"{place}.{'1' * 32}-future"
        os.mkdir(unsynced)
        self.node.start()
        self.node.wait_ready()
        self.wait_until("the unsynced future log is removed", lambda: not os.path.exists(unsynced))
        self.assertEqual(len(read_all(self.cluster.bootstrap, "orders", 0)), 121)

    def test_compacted_log_moves_to_another_directory_and_back(self):
        self.begin(3, ["a", "b"], log_cleaner_backoff_ms=20, log_flush_offset_checkpoint_interval_ms=100)
        self.cluster.create_topic(
            "states",
            1,
            3,
            cleanup_policy="compact",
            segment_bytes=1 << 20,
            min_cleanable_dirty_ratio=0.01,
            file_delete_delay_ms=50,
        )
        load = KeyedLoad(self.cluster.bootstrap, "states")
        self.addCleanup(load.stopping.set)

        def compactions():
            return self.node.tail(100_000).count("logCompacted partition=states-0")

        self.wait_until("the log is compacted", lambda: compactions() > 0, 60)
        for turn in range(6):
            target = "b" if self.places("states")[0][False] == "a" else "a"
            before = load.count
            self.assertEqual(self.alter(os.path.join(self.node.directory, target), "states", 0), {0: 0})
            if turn == 3:
                self.node.kill()
                self.node.start()
                self.node.wait_ready()
            self.wait_until("the replica has moved", lambda: self.places("states")[0] == {False: target})
            self.wait_until("the producer makes progress", lambda: load.count > before + 500)
        self.wait_until("all replicas are in sync", lambda: self.describe("states")[0][2] == {"1", "2", "3"})
        # Compaction continues in the log's new directory.
        before = compactions()
        self.wait_until("the log is compacted again", lambda: compactions() > before, 60)
        load.stop()
        self.assertEqual(load.failed, [])
        self.assertNotIn("logDirectoryFailed", self.node.tail(100_000))
        for node in self.cluster.nodes.values():
            self.assertEqual(node.terminate(), 0)
        found, count = newest_on_disk(os.path.join(self.node.directory, target, "states-0"))
        load.check(found)
        self.assertLess(count, load.count)

    def test_a_move_waits_until_another_replica_has_checked_an_offset_gap(self):
        self.begin(3, ["a", "b"])
        bootstrap, other = self.cluster.bootstrap, self.cluster.nodes[2]
        topic = ("--topic", "orders", "--replica-assignment", "1:2", "--config", f"segment.bytes={MIB}")
        run("topics", "--bootstrap-server", bootstrap, "--create", *topic, "--config", "min.insync.replicas=1")
        write(bootstrap, "orders", range(40), SIZE)
        other.terminate()
        self.node.terminate()
        (log,) = glob.glob(os.path.join(self.node.directory, "[ab]", "orders-0"))
        os.remove(os.path.join(log, ".martlet_manifest.deleted"))
        remove_with_indexes(sorted(glob.glob(os.path.join(log, "*.log")))[1])
        restart(self.node)
        (target,) = set(self.node.properties["log.dirs"].split(",")) - {os.path.dirname(log)}
        self.wait_until("the move starts", lambda: self.alter(target, "orders", 0) == {0: 0})
        self.wait_until("the move waits", lambda: "replicaMoveAwaitsRepair" in self.node.tail(100_000))
        restart(other)
        self.wait_until("the move ends", lambda: os.path.isdir(os.path.join(target, "orders-0")), timeout=90)
        self.wait_until("the ISR is full", lambda: self.describe("orders")[0][2] == {"1", "2"})
        other.terminate()
        self.assertEqual(read(f"127.0.0.1:{self.node.port}", "orders"), list(range(40)))

    def test_alter_replica_log_dirs_rejects_unknown_directories_and_partitions(self):
        self.begin(1, ["a", "b"])
        self.cluster.create_topic("orders", 1, 1)
        here = os.path.join(self.node.directory, "a")
        self.assertEqual(self.alter("/nowhere", "orders", 0), {0: 57})
        self.assertEqual(self.alter(here, "orders", 7), {7: 9})
        self.assertEqual(self.alter(here, "others", 0), {0: 3})
        # A move to the current directory is a no-op. A log that was never written moves immediately.
        for name in ("a", "b", "a"):
            self.assertEqual(self.alter(os.path.join(self.node.directory, name), "orders", 0), {0: 0})
            self.wait_until("the replica is in place", lambda: self.places("orders")[0] == {False: name}, 5)


@unittest.skipIf(SKIP_REASON, SKIP_REASON)
class DirectoryFailure(Directories):
    def begin_with_leaders_on_the_disk(self, disks=("b",)):
        """Starts three nodes with two log directories each, where node 1 leads partitions in both of its directories.

        By default, node 1's directory `b` is on its own disk. Returns the workload, the partitions in `b`, and the
        partitions that node 1 leads.
        """
        self.begin(
            3,
            ["a", "b"],
            disks,
            replica_high_watermark_checkpoint_interval_ms=1000,
            auto_leader_rebalance_enable="false",
        )
        self.cluster.create_topic("orders", 12, 3)
        load = self.load("orders", 12)
        load.wait_acknowledged(240)

        def on_failed_disk():
            replicas = self.log_dirs(1)[(1, "b")][1]
            return {int(name.rsplit("-", 1)[1]) for name, details in replicas.items() if not details["isFuture"]}

        led = {p for p, (leader, _, _) in self.describe("orders").items() if leader == "1"}
        # Placement may have put all partitions that node 1 leads into the same directory.
        if not on_failed_disk() & led or not led - on_failed_disk():
            name = "a" if on_failed_disk() & led else "b"
            self.assertEqual(self.alter(os.path.join(self.node.directory, name), "orders", min(led)), {min(led): 0})
            self.wait_until("one replica has moved", lambda: on_failed_disk() & led and led - on_failed_disk())
        on_failed_disk = on_failed_disk()
        return load, on_failed_disk, led

    def assert_only_that_directory_is_offline(self, load, on_failed_disk, led, began):
        self.wait_until(
            "leaders have moved",
            lambda: all(
                leader != "1" and "1" not in isr
                for p, (leader, _, isr) in self.describe("orders").items()
                if p in on_failed_disk
            ),
        )
        load.wait_acknowledged(600)
        described = self.describe("orders")
        for partition in led - on_failed_disk:
            self.assertEqual(described[partition][0], "1", "a leader in a healthy directory moved")
        for partition in set(range(12)) - on_failed_disk:
            self.assertIn("1", described[partition][2], "a replica in a healthy directory left the ISR")
        found = self.log_dirs(1)
        self.assertEqual(found[(1, "b")], ("org.apache.kafka.common.errors.KafkaStorageException", {}))
        self.assertIsNone(found[(1, "a")][0])
        self.wait_until(
            "the metric reports the failure",
            lambda: "kafka_log_logmanager_offlinelogdirectorycount 1" in self.node.metrics(),
        )
        print(f"longest gap {load.longest_gap(began):.3f} s", flush=True)

    def test_disk_failure_takes_only_the_replicas_on_that_disk_offline(self):
        load, on_failed_disk, led = self.begin_with_leaders_on_the_disk()
        began = time.monotonic()
        self.disks["b"].fail()
        self.assert_only_that_directory_is_offline(load, on_failed_disk, led, began)
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_broker_starts_with_a_failed_disk_and_uses_it_again_after_repair(self):
        load, on_failed_disk, led = self.begin_with_leaders_on_the_disk()
        self.node.kill()
        self.disks["b"].fail()
        self.node.start()
        self.node.wait_ready()
        self.assertIn("logDirectoryFailed", self.node.tail(200))
        whole = set(range(12)) - on_failed_disk
        self.wait_until(
            "the healthy directory is in sync", lambda: all("1" in self.describe("orders")[p][2] for p in whole)
        )
        load.wait_acknowledged(600)
        described = self.describe("orders")
        for partition in on_failed_disk:
            self.assertNotIn("1", described[partition][2], "in sync without its disk")
        found = self.log_dirs(1)
        self.assertEqual(found[(1, "b")], ("org.apache.kafka.common.errors.KafkaStorageException", {}))
        # The node did not recreate the offline replicas in the other directory, because the disk may come back.
        numbers = {int(name.rsplit("-", 1)[1]) for name in found[(1, "a")][1] if name.startswith("orders")}
        self.assertEqual(numbers, whole)
        self.node.kill()
        self.disks["b"].repair()
        self.node.start()
        self.node.wait_ready()
        self.wait_until(
            "all replicas are in sync", lambda: all("1" in isr for _, _, isr in self.describe("orders").values())
        )
        numbers = {int(name.rsplit("-", 1)[1]) for name in self.log_dirs(1)[(1, "b")][1] if name.startswith("orders")}
        self.assertEqual(numbers, on_failed_disk)
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_log_directory_goes_offline_when_its_file_system_becomes_read_only(self):
        load, on_failed_disk, led = self.begin_with_leaders_on_the_disk()
        began = time.monotonic()
        self.disks["b"].turn_read_only()
        self.assert_only_that_directory_is_offline(load, on_failed_disk, led, began)
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_log_directory_goes_offline_when_its_disk_is_unmounted(self):
        load, on_failed_disk, led = self.begin_with_leaders_on_the_disk()
        began = time.monotonic()
        subprocess.run(["umount", "-l", self.disks["b"].directory], check=True)
        self.assert_only_that_directory_is_offline(load, on_failed_disk, led, began)
        load.stop()
        check(self.cluster.bootstrap, [load])

    def test_log_directory_goes_offline_when_it_is_deleted(self):
        load, on_failed_disk, led = self.begin_with_leaders_on_the_disk(disks=())
        # This topic's logs have no files yet. Their first records must not recreate the removed directory.
        self.cluster.create_topic("late", 12, 3)
        began = time.monotonic()
        # Writes to open files still succeed. The next checkpoint detects the failure.
        place = os.path.join(self.node.directory, "b")
        os.rename(place, place + ".gone")
        shutil.rmtree(place + ".gone")
        late = self.load("late", 12)
        self.assert_only_that_directory_is_offline(load, on_failed_disk, led, began)
        late.wait_acknowledged(240)
        late.stop()
        self.assertFalse(os.path.exists(place))
        check(self.cluster.bootstrap, [late])
        load.stop()
        check(self.cluster.bootstrap, [load])
