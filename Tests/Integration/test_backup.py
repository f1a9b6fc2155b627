"""Continuous backup and point-in-time restore, with real servers."""

import base64
import contextlib
import datetime
import glob
import json
import os
import re
import shutil
import signal
import struct
import time
import types
import unittest
import urllib.request

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from backups import LIMIT, BackupTestCase, Bank, read
from cluster import PORT_BASE, Cluster
from console_data import SINGLE_NODE, client_settings, commit, committed, produce
from object_store import ACCESS_KEY, BUCKET, SECRET_KEY, SeaweedFS, needs_seaweedfs
from pages import BASE, Page
from raw_client import crc32c
from test_disk import MIB, SKIP_REASON, SmallDisk

SETTINGS = {
    **SINGLE_NODE,
    "log.cleaner.backoff.ms": 200,
    "log.flush.offset.checkpoint.interval.ms": 500,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


class OneBroker(BackupTestCase):
    def setUp(self):
        super().setUp()
        self.source = self.cluster(1)
        self.source.start(LIMIT)
        self.source.create_topic("orders", 2)
        self.fill("orders", "a")

    def cluster(self, nodes):
        """Returns a new cluster. A restored cluster has other ports than the source cluster."""
        port_base = PORT_BASE + (10 if hasattr(self, "source") else 0)
        return self.enterContext(Cluster(nodes, port_base, **SETTINGS))

    def admin(self, tool, *arguments, cluster=None):
        return self.tool(tool, "--bootstrap-server", (cluster or self.source).bootstrap, *arguments).stdout

    def fill(self, topic, prefix, count=10, size=1):
        produce(self.source, topic, [{"value": f"{prefix}{n}" * size, "partition": 0} for n in range(count)])

    def replace_source(self, *more, nodes=1):
        """Stops the source cluster, and returns a running cluster that was restored from its backup."""
        self.source.nodes[1].kill()
        target = self.cluster(nodes)
        self.restore(target, *more)
        self.start_restored(target)
        return target

    def objects(self):
        return sorted(glob.glob(os.path.join(self.path, "chain-*", "*")))

    def refused(self, *arguments):
        done = self.tool(*arguments, check=False)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stderr


class Contents(OneBroker):
    def test_three_brokers_start_with_the_records_offsets_and_settings_of_one_broker(self):
        compaction = {"cleanup.policy": "compact", "segment.ms": "1"}
        self.source.create_topic("empty", 1)
        self.source.create_topic("prices", 1, **compaction)
        self.source.create_topic("purged", 1)
        for number in range(6):
            produce(self.source, "prices", [{"key": f"k{min(number, 1)}", "value": str(number)}])
        self.until("compaction", lambda: len(read(self.source, "prices")) < 6)
        self.fill("purged", "p")
        client = AdminClient(client_settings(self.source))
        for result in client.delete_records([TopicPartition("orders", 0, 3), TopicPartition("purged", 0, 10)]).values():
            result.result(LIMIT)
        commit(self.source, ["billing"], "orders", [7, 1000])
        self.admin(
            "configs", "--alter", "--entity-type=clients", "--entity-name=c", "--add-config=producer_byte_rate=12345"
        )
        self.admin("acls", "--add", "--allow-principal=User:ada", "--operation=Read", "--topic=secret")
        unfinished = Producer(client_settings(self.source, transactional_id="unfinished"))
        unfinished.init_transactions(LIMIT)
        unfinished.begin_transaction()
        unfinished.produce("orders", "never committed", partition=0)
        unfinished.flush(LIMIT)
        orders = read(self.source, "orders")
        self.back_up(self.source)
        self.assertIn("is intact", self.tool("backup", "verify", "--from", self.url).stdout)

        target = self.replace_source("--replication-factor", "3", nodes=3)
        for topic in ("orders", "purged", "empty"):
            produce(target, topic, [{"value": "new", "partition": 0}])
        # The open transaction and its abort marker have the offsets 10 and 11.
        self.assertEqual(read(target, "orders"), orders + [(12, None, b"new")])
        self.assertEqual(orders[0][0], 3)
        self.assertEqual(read(target, "purged"), [(10, None, b"new")])
        self.assertEqual(read(target, "empty"), [(0, None, b"new")])
        prices = read(target, "prices")
        self.assertEqual((prices[0], prices[-1]), ((0, b"k0", b"0"), (5, b"k1", b"5")))
        self.assertLess(len(prices), 6)
        self.assertEqual(committed(target, "billing"), [7, 0])
        self.assertIn("cleanup.policy=compact", self.admin("topics", "--describe", "--topic=prices", cluster=target))
        self.assertIn("12345", self.admin("configs", "--describe", "--entity-type=clients", cluster=target))
        self.assertIn("User:ada", self.admin("acls", "--list", cluster=target))
        self.until(
            "all replicas",
            lambda: not self.admin("topics", "--describe", "--under-replicated-partitions", cluster=target),
        )
        self.assertIn("agree", self.admin("verify", cluster=target))

    def test_group_configs_are_restored_and_are_not_applied_to_a_topic_of_the_same_name(self):
        config = "consumer.session.timeout.ms=51000"
        groups = [["--entity-type=groups", f"--entity-name={name}"] for name in ("billing", "orders")]
        for group in groups:
            self.admin("configs", "--alter", *group, f"--add-config={config}")
        self.until("the configs", lambda: config in self.admin("configs", "--describe", *groups[-1]))
        self.back_up(self.source)
        self.admin("restore", "--from", self.url, "--topic", "orders", "--as", "copy")
        target = self.replace_source()
        for group in groups:
            self.assertIn(config, self.admin("configs", "--describe", *group, cluster=target))

    def test_a_time_selects_the_state_before_a_bad_deployment(self):
        backup = self.start_backup(self.source)
        good = self.next_point()
        expected = read(self.source, "orders")
        self.fill("orders", "bad")
        self.admin("topics", "--delete", "--topic=orders")
        self.source.create_topic("orders", 1)
        self.fill("orders", "recreated", 2)
        self.next_point()
        backup.terminate()
        self.assertEqual(backup.wait(LIMIT), 0)

        topic = ["restore", "--from", self.url, "--bootstrap-server", self.source.bootstrap, "--topic", "orders"]
        self.tool(*topic, "--as", "newest")
        self.assertEqual([record[2] for record in read(self.source, "newest")], [b"recreated0", b"recreated1"])
        self.assertIn("already exists", self.refused(*topic, "--as", "newest"))
        # Simulate an interrupted restore with a topic that has only the first four records.
        milliseconds = round(datetime.datetime.fromisoformat(good).timestamp() * 1000)
        self.source.create_topic("resumed", 2, max_message_bytes=64 * MIB + milliseconds % 1_000_000)
        self.fill("resumed", "a", 4)
        self.tool(*topic, "--as", "resumed", "--time", good, "--resume")
        self.assertEqual(read(self.source, "resumed"), expected)
        self.assertIn("cannot be resumed", self.refused(*topic, "--as", "resumed", "--time", good, "--resume"))
        self.assertEqual(read(self.replace_source("--time", good), "orders"), expected)

    def test_a_repeated_restore_reads_only_the_new_objects(self):
        self.fill("orders", "large", size=50_000)
        self.back_up(self.source)
        target = self.cluster(1)
        self.assertRegex(self.restore(target, "--dry-run"), r"needs 2\.9 MiB")
        self.assertFalse(os.path.exists(target.nodes[1].properties["log.dirs"]))
        self.assertRegex(self.restore(target), r"from 2\.9 MiB")
        self.admin("topics", "--alter", "--topic=orders", "--partitions=3")
        self.fill("orders", "b")
        expected = read(self.source, "orders")
        self.back_up(self.source)
        self.source.nodes[1].kill()
        self.assertRegex(self.restore(target), r"Restored 3 partitions on node 1 from [\d.]+ (B|KiB)")
        self.start_restored(target)
        self.assertEqual(read(target, "orders"), expected)
        self.assertIn("holds the backup of cluster", self.back_up(target, check=False).stderr)
        self.assertEqual(target.nodes[1].terminate(), 0)
        self.assertIn("is not empty", self.refused("restore", "--from", self.url, "-c", target.nodes[1].config))

    def test_a_repeated_restore_moves_the_logs_after_a_log_directory_was_added(self):
        self.back_up(self.source)
        target = self.cluster(1)
        self.restore(target)
        node = target.nodes[1]
        node.write_config(log_dirs=f"{node.properties['log.dirs']},{node.directory}/more")
        self.restore(target)
        self.start_restored(target)
        self.assertEqual(read(target, "orders"), read(self.source, "orders"))

    def test_the_backup_reports_what_it_could_not_copy(self):
        for topic in ("secret", "skipped"):
            self.source.create_topic(topic, 1)
            self.fill(topic, "s")
        commit(self.source, ["billing"], "orders", [7, 0])
        self.back_up(self.source, "--include", "orders")
        self.assertEqual(self.listing()["topics"], 1)
        self.fill("orders", "b")
        client = AdminClient(client_settings(self.source))
        list(client.delete_records([TopicPartition("orders", 0, 15)]).values())[0].result(LIMIT)
        topics = ["--topic=secret", "--topic=__consumer_offsets"]
        self.admin("acls", "--add", "--allow-principal=User:ANONYMOUS", "--operation=Describe", *topics)
        self.admin(
            "configs", "--alter", "--entity-type=users", "--entity-name=ada", "--add-config=SCRAM-SHA-256=[password=p]"
        )
        self.assertIn("Offsets 10 to 14 of orders-0", self.back_up(self.source, "--exclude", "skip.*").stderr)
        listing = self.listing()
        self.assertEqual((listing["topics"], listing["groups"]), (1, 1))
        for omission in ("credentials of ada", "topics secret", "cannot read __consumer_offsets"):
            self.assertIn(omission, " ".join(listing["omissions"]))
        self.assertIn("Offsets 10 to 14 of orders-0", self.tool("backup", "verify", "--from", self.url).stdout)
        target = self.replace_source()
        self.assertEqual([record[0] for record in read(target, "orders")], list(range(15, 20)))
        self.assertEqual(committed(target, "billing"), [7, 0])


class ChangedHistory(OneBroker):
    def reuse_offsets(self, back_up, while_away=contextlib.nullcontext):
        """Lets the broker return from a snapshot, and write other records at offsets that `back_up` has copied."""
        node, snapshot = self.source.nodes[1], os.path.join(self.scratch, "snapshot")
        directory = node.properties["log.dirs"]
        node.terminate()
        shutil.copytree(directory, snapshot)
        self.start_restored(self.source)
        self.fill("orders", "lost", 3)
        back_up()
        with while_away():
            node.kill()
            shutil.rmtree(directory)
            shutil.copytree(snapshot, directory)
            self.start_restored(self.source)
            self.fill("orders", "new", 3)
            self.fill("orders", "newer", 3)
        back_up()
        expected = read(self.source, "orders")
        self.assertEqual(expected[10], (10, None, b"new0"))
        self.assertEqual(read(self.replace_source("--time", self.listing()["newest"]), "orders"), expected)

    def test_a_resumed_backup_detects_a_broker_that_has_returned_from_a_snapshot(self):
        self.reuse_offsets(lambda: self.back_up(self.source))

    def test_a_running_backup_detects_a_broker_that_has_returned_from_a_snapshot(self):
        backup = self.start_backup(self.source)

        @contextlib.contextmanager
        def suspended():
            # The backup must not see the log while the log is shorter than the copy.
            backup.send_signal(signal.SIGSTOP)
            yield
            backup.send_signal(signal.SIGCONT)

        self.reuse_offsets(self.next_point, suspended)

    def test_an_abort_and_a_tombstone_take_effect_although_compaction_removed_them_while_the_backup_was_stopped(self):
        compaction = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
        self.source.create_topic("prices", 1, **compaction)
        produce(self.source, "prices", [{"key": "deleted", "value": "1"}])
        producer = Producer(client_settings(self.source, transactional_id="pricing"))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        producer.produce("prices", "aborted", "x")
        producer.flush(LIMIT)
        # This batch survives compaction, so only the gap after it shows that the log has changed.
        produce(self.source, "prices", [{"key": "kept", "value": "1"}])
        self.back_up(self.source)

        producer.abort_transaction(LIMIT)
        produce(self.source, "prices", [{"key": "deleted", "value": None}])
        alter = ["configs", "--alter", "--entity-type=topics", "--entity-name=prices"]
        self.admin(*alter, "--add-config=delete.retention.ms=100")
        producer.begin_transaction()
        producer.produce("prices", "committed", "y")
        producer.commit_transaction(LIMIT)

        def is_purged():
            produce(self.source, "prices", [{"key": "filler", "value": "1"}])
            return b"deleted" not in [record[1] for record in read(self.source, "prices")]

        self.until("compaction to remove the tombstone", is_purged)
        self.admin(*alter, "--delete-config=delete.retention.ms")
        self.assertIn("prices-0 is copied again", self.back_up(self.source).stderr)
        restored = [record[1:] for record in read(self.replace_source(), "prices") if record[1] != b"filler"]
        self.assertEqual(restored, [(b"kept", b"1"), (b"y", b"committed")])


class LocalCopy(OneBroker, Page):
    def test_up_starts_a_cluster_from_a_backup(self):
        self.back_up(self.source)
        expected = read(self.source, "orders")
        self.source.nodes[1].kill()
        self.up(BASE, "--nodes", "2", "--restore", self.url)
        self.assertEqual(read(types.SimpleNamespace(bootstrap=f"localhost:{BASE}"), "orders"), expected)
        occupied = os.path.join(self.directory, f"up-{BASE}")
        message = self.refused("up", "--nodes", "2", "--base-port", str(BASE), "--dir", occupied, "--restore", self.url)
        self.assertIn("another --dir and another --base-port", message)


class Running(OneBroker):
    def test_only_one_of_two_backups_to_the_same_location_continues(self):
        backups = [self.start_backup(self.source) for _ in range(2)]
        loser = self.until("a backup to stop", lambda: [backup for backup in backups if backup.poll() is not None])
        with open(loser[0].log) as log:
            self.assertIn("Another backup has written", log.read())
        self.next_point()
        self.tool("backup", "verify", "--from", self.url)

    def test_retention_deletes_a_chain_only_after_its_successor_covers_the_period(self):
        backup = self.start_backup(self.source, "--retention", "PT1S")
        self.until("the first chain to expire", lambda: (self.listing()["chains"] or [{"chain": 0}])[0]["chain"] > 1)
        backup.kill()
        backup.wait()
        self.assertLessEqual(len(self.listing()["chains"]), 3)
        expected = read(self.source, "orders")
        self.assertEqual(read(self.replace_source(), "orders"), expected)

    def test_a_backup_covers_more_partitions_than_fit_into_one_fetch_request(self):
        self.source.create_topic("wide", 3_100)
        produce(self.source, "wide", [{"value": "last", "partition": 3_099}])
        self.assertNotIn("returns no records", self.back_up(self.source).stderr)
        self.assertEqual(self.listing()["partitions"], 3_102)
        self.assertIn("is intact", self.tool("backup", "verify", "--from", self.url).stdout)

    def test_the_rate_limit_slows_the_copy(self):
        for number in range(4):
            self.fill("orders", str(number), count=1, size=25_000)
        start = time.monotonic()
        self.back_up(self.source, "--rate-limit", "50000")
        self.assertGreater(time.monotonic() - start, 3)

    def test_the_metrics_and_the_console_show_the_age_of_the_newest_point(self):
        def get(address):
            with urllib.request.urlopen(f"http://127.0.0.1:{address}", timeout=LIMIT) as response:
                return response.read().decode()

        port, node = PORT_BASE + 90, self.source.nodes[1]
        node.terminate()
        node.write_config(console_backup_url=f"http://127.0.0.1:{port}")
        self.start_restored(self.source)
        self.start_backup(self.source, "--http-listener", f"127.0.0.1:{port}")
        self.next_point()
        self.assertEqual(json.loads(get(f"{self.source.http_port(1)}/api/backup"))["backup"]["partitions"], 2)
        self.assertIn("\nmartlet_backup_missed_offsets_total 0\n", get(f"{port}/metrics"))
        node.kill()
        age = r"(?m)^martlet_backup_restore_point_age_seconds (\d+)"
        self.until("the point to age", lambda: int(re.search(age, get(f"{port}/metrics"))[1]) >= 2)


class BadInput(OneBroker):
    def two_points(self):
        """Writes two points, and returns the first point's time and the arguments of a restore."""
        self.back_up(self.source)
        first = self.listing()["newest"]
        self.fill("orders", "b")
        self.back_up(self.source)
        self.source.nodes[1].kill()
        self.node = self.cluster(1).nodes[1]
        return first, ["restore", "--from", self.url, "-c", self.node.config]

    def change(self, path, edit):
        with open(path, "rb") as file:
            content = bytearray(file.read())
        edit(content)
        with open(path, "wb") as file:
            file.write(content)

    def test_an_encrypted_backup_needs_its_key(self):
        keys = [os.path.join(self.scratch, name) for name in ("right", "wrong")]
        for key in keys:
            with open(key, "wb") as file:
                file.write(base64.b64encode(os.urandom(32)) + b"\n")
        self.back_up(self.source, "--key-file", keys[0])
        with open(self.objects()[0], "rb") as file:
            self.assertNotRegex(file.read(), b"orders")
        self.assertIn("is encrypted", self.refused("backup", "list", "--from", self.url))
        self.assertIn("does not decrypt", self.refused("backup", "verify", "--from", self.url, "--key-file", keys[1]))
        self.assertIn("does not decrypt", self.back_up(self.source, "--key-file", keys[1], check=False).stderr)
        expected = read(self.source, "orders")
        self.assertEqual(read(self.replace_source("--key-file", keys[0]), "orders"), expected)

    def test_a_time_outside_the_backup_is_rejected_and_the_error_names_the_nearest_point(self):
        first, restore = self.two_points()
        self.assertRegex(self.refused(*restore, "--time", "2001-01-01T00:00:00Z"), f"before the start.*{first}")
        newest = self.listing()["newest"]
        self.assertRegex(self.refused(*restore, "--time", "2999-01-01T00:00:00Z"), f"after the end.*{newest}")

    def test_a_node_does_not_start_on_a_restore_that_a_corrupt_object_has_stopped(self):
        first, restore = self.two_points()
        self.change(self.objects()[-1], lambda content: content.__setitem__(-1, content[-1] ^ 1))
        self.assertRegex(self.refused("backup", "verify", "--from", self.url), f"is corrupt.*{first}")
        self.assertRegex(self.refused(*restore), f"is corrupt.*{first}")
        self.assertIn("a restore has not finished", self.refused("server-start", self.node.config))
        self.assertIn(
            "a restore has not finished", self.refused("storage", "format", "-t", "id", "-c", self.node.config)
        )
        self.tool(*restore, "--time", first)
        self.start_restored(self.node.cluster)
        self.assertEqual(len(read(self.node.cluster, "orders")), 10)

    def test_a_missing_object_is_rejected_and_the_error_names_the_nearest_point(self):
        first, restore = self.two_points()
        last = self.objects()[-1]
        shutil.move(last, last[:-1] + "2")
        for command in (restore, ["backup", "verify", "--from", self.url]):
            self.assertRegex(self.refused(*command), f"000000000001 is missing.*{first}")

    def test_a_backup_in_a_newer_format_is_rejected(self):
        def raise_version(content):
            content[5] += 1
            content[27:31] = struct.pack(">I", crc32c(bytes(content[:27])))

        _, restore = self.two_points()
        self.change(self.objects()[-1], raise_version)
        self.assertIn("has backup format 3", self.refused(*restore))

    @unittest.skipIf(SKIP_REASON, SKIP_REASON)
    def test_a_restore_continues_after_the_disk_was_full(self):
        self.fill("orders", "large", size=100_000)
        _, restore = self.two_points()
        disk = SmallDisk(os.path.join(self.scratch, "disk"))
        self.node.write_config(log_dirs=os.path.join(disk.directory, "data"))
        self.addCleanup(disk.unmount)
        disk.fill(leave=2 * MIB)
        self.assertIn("Free some space", self.refused(*restore))
        disk.free_space()
        self.tool(*restore)
        self.start_restored(self.node.cluster)
        self.addCleanup(self.node.kill)
        self.assertEqual(len(read(self.node.cluster, "orders")), 30)


@needs_seaweedfs
class Disaster(BackupTestCase):
    def test_an_exactly_once_application_continues_after_its_cluster_was_destroyed_under_load(self):
        store = SeaweedFS(PORT_BASE + 50)
        self.addCleanup(store.stop)
        self.url = f"s3://{BUCKET}/bank?endpoint=http://127.0.0.1:{store.port}&path-style=true"
        self.variables = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        source = self.enterContext(Cluster(3, **SINGLE_NODE))
        source.start(LIMIT)
        source.create_topic("ledger", Bank.PARTITIONS)
        source.create_topic("audit", 1)
        store.wait_until_ready()
        bank = Bank(source)
        self.addCleanup(bank.stop)
        bank.start(bank.teller, bank.auditor)
        killed = self.start_backup(source)
        self.next_point()
        killed.kill()
        backup = self.start_backup(source)
        self.until("the load", lambda: bank.audited >= 40)
        self.next_point()
        backup.kill()
        # The backup has ended under load. The clients stop before the nodes, because they cannot close without them.
        bank.stop()
        for node in source.nodes.values():
            node.kill()
        self.tool("backup", "verify", "--from", self.url)
        target = self.enterContext(Cluster(2, port_base=PORT_BASE + 10, **SINGLE_NODE))
        self.restore(target, "--time", self.listing()["newest"])
        self.start_restored(target)
        self.check_bank_continues(target)
