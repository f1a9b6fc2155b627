"""The protection of a bucket's objects, and the recovery of tiered topics from the bucket alone."""

import glob
import os
import pathlib
import re
import shutil

from support.clients.raw_client import RawClient
from support.cluster import PORT_BASE
from support.connect.databases import eventually
from support.storage.tiering import (
    EARLIEST,
    LATEST,
    RECORD_SIZE,
    TIERED_TOPIC,
    TIMEOUT,
    TieredCluster,
    TieredTestCase,
    aiven_settings,
    list_offset,
    local_segments,
    new_producer,
    objects_in,
    read_numbers,
    send,
    value,
)


class BucketTestCase(TieredTestCase):
    """A test with its own bucket and its own broker. Deleted segments stay in the bucket for an hour."""

    def setUp(self):
        self.bucket = self.new_bucket()
        self.cluster = self.new_cluster().start(TIMEOUT)
        self.node = self.cluster.nodes[1]
        self.data = self.node.properties["log.dirs"]

    def new_cluster(self, **settings):
        settings = {"remote_log_delete_delay_ms": 3_600_000, **settings}
        return self.enterContext(TieredCluster(1, f"file://{self.bucket}", **settings))

    def start(self):
        self.node.start()
        self.node.wait_ready(TIMEOUT)

    def remove_directories(self, *patterns):
        self.node.terminate(TIMEOUT)
        for pattern in patterns:
            for path in glob.glob(os.path.join(self.data, pattern)):
                shutil.rmtree(path)
        self.start()

    def command(self, *arguments, status=0):
        done = self.cluster.bucket_tool("tiered-storage", *arguments, check=False)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def token(self):
        return re.findall("token=.*", pathlib.Path(self.bucket, "martlet-cluster-id").read_text())

    def contents(self):
        return {path: path.stat().st_mtime_ns for path in pathlib.Path(self.bucket).rglob("*") if path.is_file()}

    def wait_for_marks(self, topic, count):
        eventually(lambda: len(objects_in(self.bucket, topic, "deleted")) == count, f"{count} deletion marks")


class AutomaticTakeOver(BucketTestCase):
    def owner(self):
        return pathlib.Path(self.bucket, "martlet-cluster-id").read_text()

    def start_copy(self, **settings):
        """Starts a copy of the stopped node's directory on other addresses, and makes the copy the current cluster."""
        self.cluster = self.new_cluster(port_base=PORT_BASE + 10)
        copy = self.cluster.nodes[1]
        shutil.copytree(self.data, copy.properties["log.dirs"], dirs_exist_ok=True)
        copy.write_config(**settings)
        copy.start()
        return copy

    def test_deletions_resume_after_a_reboot_without_a_command(self):
        self.cluster.create_tiered_topic("orders")
        self.node.kill()
        # A node cannot distinguish a start on a copy of its directory from a reboot.
        shutil.copytree(shutil.move(self.data, self.data + ".former"), self.data)
        self.start()
        self.cluster.delete_records("orders", 26)
        self.assertNotIn("DATA LOSS", self.cluster.tool("status", check=False).stdout)
        self.wait_for_marks("orders", 1)

    def test_uploads_resume_after_a_move_to_other_machines_and_addresses(self):
        self.cluster.create_tiered_topic("orders", 30)
        self.node.kill()
        self.start_copy().wait_ready(TIMEOUT)
        self.cluster.fill("orders", range(30, 100))
        self.cluster.wait_until_tiered("orders")

    def test_a_broker_that_changes_only_its_address_needs_no_claim(self):
        self.cluster.create_tiered_topic("orders", 30)
        self.node.terminate(TIMEOUT)
        self.node.write_config(
            advertised_listeners=f"PLAINTEXT://localhost:{self.node.port}",
            remote_log_storage_auto_take_over_enable="false",
        )
        self.start()
        eventually(lambda: "address=localhost:" in self.owner(), "the new address")

    def test_a_running_original_fences_a_copy_that_has_claimed_the_prefix(self):
        original = self.cluster
        original.create_tiered_topic("orders")
        self.node.kill()
        # With the shorter interval, the copy repeats its claim between any two checks of the original.
        self.start_copy(remote_log_manager_task_interval_ms=20).wait_ready(TIMEOUT)
        self.cluster.alter_topic("orders", "retention.bytes=1000")
        eventually(lambda: "claim=" in self.owner(), "the claim")
        token = self.token()
        self.start()
        eventually(lambda: self.token() != token and "claim=" not in self.owner(), "the rejection of the claim")
        self.assertIn(f"address={original.bootstrap}", self.owner())
        self.assertEqual(objects_in(self.bucket, "orders", "deleted"), [])


class Ownership(BucketTestCase):
    """Tests the protection of an original cluster that is down. That protection needs automatic take-over disabled."""

    def new_cluster(self, **settings):
        return super().new_cluster(remote_log_storage_auto_take_over_enable="false", **settings)

    def test_a_copy_of_the_cluster_on_other_addresses_deletes_nothing(self):
        self.cluster.create_tiered_topic("orders")
        self.node.kill()
        self.cluster = self.new_cluster(port_base=PORT_BASE + 10)
        copy = self.cluster.nodes[1]
        shutil.copytree(self.data, copy.properties["log.dirs"], dirs_exist_ok=True)
        before = self.contents()
        copy.write_config()
        copy.start()
        copy.wait_ready(TIMEOUT)
        self.cluster.alter_topic("orders", "retention.bytes=1000")
        self.cluster.fill("orders", range(100, 130))
        self.assert_doctor_reports("remote-upload", "has no broker at this broker's address")
        self.assert_reads("orders", range(130))
        self.assertEqual(self.contents(), before)

    def test_a_copy_on_the_same_addresses_deletes_nothing_while_the_original_is_down(self):
        self.cluster.create_tiered_topic("orders")
        self.cluster.create_tiered_topic("purged", 30)
        eventually(self.token, "the first token")
        self.node.kill()
        original = shutil.move(self.data, self.data + ".original")
        shutil.copytree(original, self.data)
        before = self.contents()
        self.node.write_config(remote_log_delete_delay_ms=0, deleted_topic_retention_ms=0)
        self.start()
        self.cluster.alter_topic("orders", "retention.bytes=1000")
        self.cluster.tool("topics", "--delete", "--topic", "purged")
        eventually(lambda: self.cluster.offset("orders", EARLIEST) > 0, "the retention in the copy")
        self.assert_doctor_reports("remote-delete", "may be a copy of another cluster")
        status = self.cluster.tool("status", check=False)
        self.assertNotEqual(status.returncode, 0)
        self.assertRegex(status.stdout, "(?s)may be a copy of another cluster.*martlet tiered-storage take-over")
        # The periodic tasks have run again when the segments of another topic are uploaded.
        self.cluster.create_tiered_topic("probe", 60)
        self.assertEqual({path: time for path, time in self.contents().items() if "/probe-" not in str(path)}, before)

        self.node.kill()
        shutil.rmtree(self.data)
        os.rename(original, self.data)
        self.node.write_config(remote_log_delete_delay_ms=3_600_000)
        self.start()
        self.assert_reads("orders", range(100))
        self.cluster.delete_records("orders", 26)
        self.wait_for_marks("orders", 1)

    def test_outdated_cluster_metadata_deletes_nothing_until_the_cluster_takes_over(self):
        self.cluster.create_tiered_topic("orders", 30)
        self.cluster.alter_topic("orders", "remote.storage.enable=false,remote.log.delete.on.disable=true")
        self.wait_for_marks("orders", 1)
        metadata, snapshot = os.path.join(self.data, "__cluster_metadata-0"), self.data + ".snapshot"
        self.node.terminate(TIMEOUT)
        shutil.copytree(metadata, snapshot)
        token = self.token()
        self.start()
        self.cluster.alter_topic("orders", "remote.storage.enable=true")
        self.cluster.fill("orders", range(30, 100))
        self.cluster.wait_until_tiered("orders")
        eventually(lambda: self.token() != token, "the renewal of the token")
        self.node.terminate(TIMEOUT)
        shutil.rmtree(metadata)
        shutil.copytree(snapshot, metadata)
        self.start()
        self.cluster.create_topic("probe", **TIERED_TOPIC)
        self.cluster.fill("probe", range(30))
        self.assert_doctor_reports("remote-upload", "has newer cluster metadata")
        self.assertIn("newer cluster metadata", self.cluster.bucket_tool("sweep", check=False).stderr)
        self.cluster.alter_topic("orders", "remote.storage.enable=true")
        self.command("take-over")
        self.cluster.wait_until_tiered("probe")
        self.assert_reads("orders", range(26, 100))


class Deletions(BucketTestCase):
    def test_expired_records_can_be_undeleted_until_the_grace_period_ends(self):
        self.cluster.create_tiered_topic("orders")
        self.cluster.alter_topic("orders", "retention.bytes=1500000")
        self.wait_for_marks("orders", 2)
        self.assert_reads("orders", range(52, 100))
        self.command("undelete", "--topic", "orders", "--as", "expired")
        with self.cluster.broker_config("remote.log.delete.delay.ms", 0):
            eventually(lambda: len(objects_in(self.bucket, "orders")) == 3, "the removal of the objects")
        self.assert_reads("expired", range(52))
        self.assertIn("no deleted segment", self.command("undelete", "--topic", "orders", "--as", "late", status=1))

    def test_undelete_includes_the_end_of_a_transaction_and_stops_at_a_damaged_object(self):
        self.cluster.create_topic("orders", **TIERED_TOPIC)
        producer = new_producer(self.cluster.client, **{"transactional.id": "ordering"})
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        send(producer, "orders", range(60))
        producer.commit_transaction(TIMEOUT)
        self.cluster.fill("orders", range(61, 100))
        self.cluster.wait_until_tiered("orders")
        self.cluster.delete_records("orders", 52)
        self.wait_for_marks("orders", 2)
        self.command("undelete", "--topic", "orders", "--as", "complete")
        self.assertEqual(list(read_numbers(self.cluster.client, "complete"))[:60], list(range(60)))

        damaged = objects_in(self.bucket, "orders", "log")[0]
        os.truncate(damaged, 10)
        undelete = ["undelete", "--topic", "orders", "--as", "partial"]
        self.assertIn(f"{os.path.basename(damaged)} is corrupt", self.command(*undelete, status=1))
        self.assertIn("partial-0: offsets 26 to", self.command(*undelete, "--accept-loss"))

    def test_the_deletion_of_a_topic_continues_after_an_outage_of_the_store_and_a_restart(self):
        self.cluster.create_tiered_topic("orders", 30, file_delete_delay_ms=0)
        os.rename(self.bucket, self.bucket + ".away")
        try:
            self.cluster.tool("topics", "--delete", "--topic", "orders")
            self.cluster.kill_and_restart(TIMEOUT)
        finally:
            os.rename(self.bucket + ".away", self.bucket)
        self.wait_for_marks("orders", 1)

    def test_damaged_remote_segments_are_replaced_before_their_local_copies_are_deleted(self):
        self.cluster.create_topic("orders", **{**TIERED_TOPIC, "local_retention_bytes": -2})
        self.cluster.fill("orders", range(100))
        eventually(lambda: self.cluster.remote_log("orders")["remoteSegments"] == 3, "the uploads")
        _, missing, corrupt = map(pathlib.Path, objects_in(self.bucket, "orders", "log"))
        missing.unlink()
        content = bytearray(corrupt.read_bytes())
        content[100_000] ^= 1
        corrupt.write_bytes(content)
        self.cluster.alter_topic("orders", "local.retention.bytes=1")
        self.cluster.wait_until_tiered("orders")
        self.assert_reads("orders", range(100))
        self.wait_for_marks("orders", 2)
        self.cluster.bucket_tool("verify", "--topic", "orders")

        self.node.terminate(TIMEOUT)
        self.cluster = self.new_cluster(port_base=PORT_BASE + 10).start(TIMEOUT)
        self.command("attach", "--read-only")
        self.assert_reads("orders", range(78))


class Rebuilding(BucketTestCase):
    def test_repair_rebuilds_a_lost_index_and_names_the_damaged_objects(self):
        self.cluster.create_tiered_topic("orders")
        self.cluster.create_transactional_topic("payments")
        self.remove_directories("__remote_log_metadata-*")
        self.assert_doctor_reports("remote-upload", "martlet tiered-storage repair")
        damaged = objects_in(self.bucket, "orders", "indexes")[1]
        os.rename(damaged, self.data + ".object")
        self.assertIn("payments-0: would index 2 segments", self.command("repair", "--dry-run", status=1))
        output = self.command("repair", status=1)
        self.assertIn(f"{os.path.relpath(damaged, self.bucket)} is corrupt: it is missing", output)
        self.assertIn("orders-0: the bucket has no intact segment for the offsets 26 to 51", output)
        self.assert_reads("payments", range(5))
        os.rename(self.data + ".object", damaged)
        self.assertIn("orders-0: indexed 1 segment\n", self.command("repair"))
        self.cluster.fill("orders", range(100, 140))
        self.cluster.wait_until_tiered("orders")
        self.assert_reads("orders", range(140))

    def test_a_leader_that_has_lost_its_log_and_the_index_continues_after_the_segments_in_the_bucket(self):
        self.cluster.create_tiered_topic("orders")
        self.remove_directories("__remote_log_metadata-*", "orders-0")
        self.cluster.fill("orders", range(78, 90))
        self.assert_reads("orders", range(90))

    def test_a_new_cluster_attaches_the_bucket_read_only_and_then_takes_it_over(self):
        former = self.cluster
        former.create_tiered_topic("orders")
        former.delete_records("orders", 26)
        self.wait_for_marks("orders", 1)
        former.create_tiered_topic("damaged")
        self.node.terminate(TIMEOUT)
        manifest = pathlib.Path(objects_in(self.bucket, "damaged", "rsm-manifest")[1])
        manifest.write_text("{")
        pathlib.Path(self.bucket, "notes.txt").write_text("notes")
        before = self.contents()

        self.cluster = self.new_cluster(port_base=PORT_BASE + 10).start(TIMEOUT)
        output = self.command("attach", "--as-owner", status=1)
        for text in f"{manifest.name} is corrupt", "damaged-0: The bucket has no intact segment", "notes.txt":
            self.assertIn(text, output)
        too_many_replicas = ("--topic", "orders", "--replication-factor", "2")
        self.assertIn("has not taken it over", self.command("attach", "--as-owner", *too_many_replicas, status=1))
        self.assertIn("orders-0: offsets 26 to 77", self.command("attach", "--read-only", "--accept-loss"))
        self.assert_reads("orders", range(26, 78))
        self.assertIn(value(52), eventually(lambda: self.cluster.fetch("damaged", 52)[0]["Records"], "records"))
        self.cluster.fill("orders", range(78, 110))
        self.cluster.alter_topic("orders", "local.retention.ms=1")
        self.assert_doctor_reports("remote-upload", "remote.log.storage.read.only")
        self.assertEqual(self.contents(), before)

        self.command("take-over")
        eventually(lambda: local_segments(self.cluster.nodes[1], "orders") == [110], "the upload")
        self.assert_reads("orders", range(26, 110))
        self.assertEqual(self.cluster.offset("orders", EARLIEST), 26)
        self.cluster = former
        self.start()
        self.assert_doctor_reports("remote-upload", "The cluster .* owns")

    def test_attach_names_a_missing_first_manifest_and_a_damaged_last_segment(self):
        self.cluster.create_tiered_topic("orders", 60)
        self.node.terminate(TIMEOUT)
        self.cluster = self.new_cluster(port_base=PORT_BASE + 10).start(TIMEOUT)
        first, last = map(pathlib.Path, objects_in(self.bucket, "orders", "rsm-manifest"))
        indexes = last.with_suffix(".indexes")
        damages = {
            first: None,
            last: re.sub(rb'("endOffset": ?)51', rb"\g<1>%d" % (2**63 - 2), last.read_bytes()),
            indexes: b"x" * indexes.stat().st_size,
        }
        for path, damaged in damages.items():
            intact = path.read_bytes()
            path.write_bytes(damaged) if damaged else path.unlink()
            output = self.command("attach", "--as-owner", status=1)
            self.assertRegex(output, f"(?s){re.escape(path.stem)}.*has damaged or missing segments")
            path.write_bytes(intact)

        last.write_bytes(re.sub(rb'("endOffset": ?)51', rb"\g<1>50", last.read_bytes()))
        self.assertIn("last batch of the segment ends at offset 51", self.command("attach", "--read-only", status=1))
        self.command("attach", "--read-only", "--accept-loss")
        self.cluster.fill("orders", range(52, 54))
        self.assert_reads("orders", range(54))

    def test_the_segments_of_a_former_owner_never_replace_the_records_of_the_new_owner(self):
        self.cluster.create_tiered_topic("orders", 30)
        self.node.terminate(TIMEOUT)
        # Both clusters continue at offset 26 with the same leader epoch.
        first = self.cluster = self.new_cluster(port_base=PORT_BASE + 10).start(TIMEOUT)
        self.command("attach", "--read-only")
        first.fill("orders", range(26, 30))
        second = self.cluster = self.new_cluster(port_base=PORT_BASE + 20).start(TIMEOUT)
        self.command("attach", "--as-owner")
        second.fill("orders", range(1_000, 1_010))
        second.alter_topic("orders", "local.retention.ms=1")
        eventually(lambda: local_segments(second.nodes[1], "orders") == [36], "the upload")
        second.fill("orders", range(1_010, 1_012))

        self.cluster = first
        self.assertRegex(self.command("take-over"), "ignores .* of another cluster with the offsets 26 to")
        first.kill_and_restart(TIMEOUT)
        self.assert_reads("orders", range(30))
        first.alter_topic("orders", "local.retention.ms=1")
        eventually(lambda: local_segments(first.nodes[1], "orders") == [30], "the upload")
        for cluster in first, second:
            cluster.kill_and_restart(TIMEOUT)
        self.assert_reads("orders", range(30))
        self.assertEqual(list(read_numbers(second.client, "orders").values())[26:], list(range(1_000, 1_012)))


class TwoHistories(BucketTestCase):
    """The original cluster and a writable copy continue the same log with the same leader epoch."""

    OWN_RECORDS = [*range(30), *range(1_000, 1_004)]

    def setUp(self):
        super().setUp()
        self.cluster.create_tiered_topic("orders", 30)
        self.node.terminate(TIMEOUT)
        self.original, self.copy = self.cluster, self.new_cluster(port_base=PORT_BASE + 10)
        node = self.copy.nodes[1]
        shutil.copytree(self.data, node.properties["log.dirs"], dirs_exist_ok=True)
        node.write_config()
        node.start()
        self.start()
        node.wait_ready(TIMEOUT)
        self.copy.fill("orders", range(1_000, 1_004))
        self.original.fill("orders", range(30, 110))
        eventually(lambda: local_segments(self.node, "orders") == [104], "the uploads of the original")
        self.node.terminate(TIMEOUT)
        self.cluster, self.node, self.data = self.copy, node, node.properties["log.dirs"]
        self.objects_of_original = objects_in(self.bucket, "orders", "log")[1:]

    def assert_copy_has(self, numbers):
        # After a kill, the high watermark reaches the log end only when the leader has synced its log. Until then,
        # ListOffsets fails (KIP-207), and a consumer would stop at the checkpointed high watermark.
        eventually(lambda: list_offset(self.copy.port(1), "orders", LATEST)["ErrorCode"] == 0, "the latest offset")
        self.assertEqual(list(read_numbers(self.copy.client, "orders").values()), numbers)

    def test_a_copy_keeps_its_records_and_the_tools_name_the_conflicting_objects(self):
        conflicting = os.path.relpath(self.objects_of_original[0], self.bucket)
        self.copy.kill_and_restart(TIMEOUT)
        self.assert_copy_has(self.OWN_RECORDS)
        self.assertIn(
            f"{conflicting} has other records than this log at offset 33", pathlib.Path(self.node.log).read_text()
        )

        self.command("take-over")
        self.copy.fill("orders", range(1_004, 1_030))
        eventually(lambda: local_segments(self.node, "orders") == [52], "the upload of the copy")
        self.copy.kill_and_restart(TIMEOUT)
        self.assert_copy_has([*self.OWN_RECORDS, *range(1_004, 1_030)])

        self.remove_directories("__remote_log_metadata-*")
        report = rf"orders \(.*{re.escape(conflicting)}.* different records"
        self.assertRegex(self.command("repair", status=1), report)
        self.assert_fetch_fails_retriably("orders", 30)
        self.cluster = self.new_cluster(port_base=PORT_BASE + 20).start(TIMEOUT)
        self.assertRegex(self.command("attach", "--read-only", "--accept-loss", status=1), report)

        self.cluster = self.copy
        for path in self.objects_of_original:
            os.remove(path.removesuffix("log") + "rsm-manifest")
        self.command("repair")
        self.assert_copy_has([*self.OWN_RECORDS, *range(1_004, 1_030)])

    def test_a_copy_keeps_its_records_if_its_index_lists_the_segments_of_the_original(self):
        self.node.terminate(TIMEOUT)
        for path in glob.glob(os.path.join(self.original.nodes[1].properties["log.dirs"], "__remote_log_metadata-*")):
            target = os.path.join(self.data, os.path.basename(path))
            shutil.rmtree(target)
            shutil.copytree(path, target)
        self.start()
        self.assert_copy_has(self.OWN_RECORDS)

    def test_a_copy_keeps_its_records_if_the_overlapping_segment_has_expired(self):
        for path in glob.glob(self.objects_of_original[0].removesuffix("log") + "*"):
            os.remove(path)
        self.copy.kill_and_restart(TIMEOUT)
        self.assert_copy_has(self.OWN_RECORDS)


class ThreeNewBrokers(BucketTestCase):
    def test_every_replica_of_an_attached_topic_can_lead(self):
        self.cluster.create_topic("orders", 2, **TIERED_TOPIC)
        self.cluster.fill("orders", range(60), partition=1)
        self.cluster.wait_until_tiered("orders", 1)
        self.node.terminate(TIMEOUT)
        self.cluster = self.enterContext(TieredCluster(3, f"file://{self.bucket}", port_base=PORT_BASE + 10))
        self.cluster.start(TIMEOUT)
        self.command("attach", "--as-owner")
        self.cluster.fill("orders", range(52, 55), partition=1)
        self.cluster.nodes[self.cluster.leader("orders", 1)].terminate(TIMEOUT)
        self.assertEqual(list(read_numbers(self.cluster.client, "orders", 1)), list(range(55)))


class ReadAhead(TieredTestCase):
    def create_partitions(self, **settings):
        self.bucket = self.new_bucket()
        self.cluster = self.enterContext(TieredCluster(1, f"file://{self.bucket}", **settings)).start(TIMEOUT)
        partitions = range(12)
        self.cluster.create_topic("orders", len(partitions), **TIERED_TOPIC)
        for partition in partitions:
            self.cluster.fill("orders", range(80), partition=partition)
        for partition in partitions:
            self.cluster.wait_until_tiered("orders", partition)
        return partitions

    def bytes_read(self):
        return int(pathlib.Path(f"/proc/{self.cluster.nodes[1].process.pid}/io").read_text().split()[1])

    def test_compressed_chunks_that_do_not_fit_into_the_cache_together_are_downloaded_about_once(self):
        settings = {**aiven_settings(), "rsm.config.chunk.size": 300_000, "remote.log.reader.cache.bytes": 2 << 20}
        offsets = dict.fromkeys(self.create_partitions(**settings), 0)
        before = self.bytes_read()
        with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
            while offsets:
                wanted = [{"Partition": n, "FetchOffset": at, "PartitionMaxBytes": 50_000} for n, at in offsets.items()]
                topics = [{"Topic": "orders", "Partitions": wanted}]
                response = client.call("Fetch", 12, MaxWaitMs=60_000, MinBytes=1, MaxBytes=1 << 20, Topics=topics)
                for entry in response["Responses"][0]["Partitions"]:
                    self.assertEqual(entry["ErrorCode"], 0)
                    # As in a fetch session, a partition that has returned records moves to the end of the request.
                    if entry["Records"] and (offset := offsets.pop(entry["PartitionIndex"]) + 1) < 78:
                        offsets[entry["PartitionIndex"]] = offset
        stored = sum(map(os.path.getsize, objects_in(self.bucket, "orders", "log")))
        self.assertLess(self.bytes_read() - before, 1.3 * stored)

    def test_a_consumer_of_many_partitions_makes_the_broker_download_each_byte_about_once(self):
        partitions = self.create_partitions(remote_log_reader_cache_bytes=8 << 20)
        before, delivered = self.bytes_read(), 0
        # The consumer stops in the middle of the remote records, so that an excessive read-ahead is wasted.
        with RawClient(self.cluster.port(1), timeout=TIMEOUT) as client:
            for offset in range(52):
                for partition in partitions:
                    wanted = [{"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": 1}]
                    topics = [{"Topic": "orders", "Partitions": wanted}]
                    response = client.call("Fetch", 12, MaxWaitMs=60_000, MinBytes=1, Topics=topics)
                    delivered += len(response["Responses"][0]["Partitions"][0]["Records"])
        self.assertGreater(delivered, 52 * len(partitions) * RECORD_SIZE)
        self.assertLess(self.bytes_read() - before, 1.3 * delivered)
