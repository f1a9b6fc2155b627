"""Tests that nodes set records aside instead of destroying them, and that recovery continues after a corrupt batch."""

import glob
import json
import os
import pathlib
import re
import shutil
import struct
import urllib.request

from confluent_kafka import Producer

from support.checker import read_all
from support.cluster import PORT_BASE, Cluster, run
from support.console.browser import BrowserTestCase
from support.remedies import preloaded
from support.storage.corruption import flip
from support.storage.set_aside import (
    NO_CHECKPOINTS,
    STORE,
    SetAsideCase,
    batches,
    data,
    entries,
    exported,
    make_stray_log,
    read,
    restart,
    tool,
    value,
    wait,
    write,
)


def committed_entries(node):
    prefix = 'martlet_set_aside_entries{impact="committed"}'
    return next(float(line.split()[-1]) for line in node.metrics().splitlines() if line.startswith(prefix))


class Truncation(SetAsideCase):
    def test_an_unclean_election_after_kill_9_sets_the_acknowledged_records_aside(self):
        _, old, new = self.begin(3, controllers=1, **NO_CHECKPOINTS)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(5), 100_000)
        new.terminate()
        # The tail begins inside the first segment, and includes three whole segments.
        write(self.bootstrap, "orders", range(5, 35), 100_000)
        old.kill()
        restart(new)

        def is_elected():
            self.admin("leader-election", "--election-type", "unclean", "--all-topic-partitions", check=False)
            return "Leader: 3" in self.describe("orders")

        wait("the unclean election", is_elected)
        write(self.bootstrap, "orders", [100])
        restart(old)
        self.wait_for_isr("orders", 2)
        [entry] = entries(old, "orders")
        self.assertEqual(
            (entry["reason"], entry["impact"], entry["startOffset"], entry["endOffset"]),
            ("truncation", "committed", 5, 35),
        )
        self.assertEqual(exported(old, entry), list(range(5, 35)))
        self.assertEqual(exported(old, entry, "--from-offset", "33"), [33, 34])
        self.assertIn("baseOffset: 5", run("dump-log", "--files", f"{entry['path']}/{5:020}.log").stdout)
        wait("the metric", lambda: committed_entries(old) == 1)
        for name in "status", "doctor":
            report = self.admin(name, check=False)
            self.assertEqual(report.returncode, 2, report.stdout)
            self.assertIn("orders-0 offsets 5 to 34 (truncation)", report.stdout)
        tool(old, "restore", "--id", entry["id"], "--topic", "orders", "--bootstrap-server", self.bootstrap)
        self.assertEqual(read(self.bootstrap, "orders"), [*range(5), 100, *range(5, 35)])
        tool(old, "discard", "--id", entry["id"])
        wait("a healthy status", lambda: self.admin("status", check=False).returncode == 0)
        self.assertEqual(committed_entries(old), 0)

    def restart_leader_with_unreplicated_tail(self, stop):
        """Stops a leader whose follower lacks its last records. Returns the leader and its entry after a restart."""
        _, old, new = self.begin(3, controllers=1, broker_session_timeout_ms=6000)
        variables = preloaded(self.cluster, "slow_calls", MARTLET_SLOW_CALLS=old.directory)
        old.prefix = ["env", *map("=".join, variables.items())]
        old.terminate()
        restart(old)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(3))
        producer = Producer({"bootstrap.servers": self.bootstrap, "acks": 1, "log_level": 0})
        producer.produce("orders", value(3))
        self.assertEqual(producer.flush(60), 0)
        # A fetch that was waiting when the follower paused receives the first record, but not the second.
        new.pause()
        for number in 4, 5:
            producer.produce("orders", value(number) * 200_000)
            self.assertEqual(producer.flush(60), 0)
        # The firewall keeps the leader from truncating its log before it exits.
        firewall = pathlib.Path(old.directory, "firewall")
        firewall.write_text(str(new.port))
        stop(old)
        new.resume()
        old.process.wait(60)
        firewall.unlink()
        wait("the new leader", lambda: "Leader: 3" in self.describe("orders"))
        restart(old)
        self.wait_for_isr("orders", 2)
        [entry] = entries(old, "orders")
        return old, entry

    def test_the_unreplicated_tail_of_a_cleanly_stopped_leader_causes_no_note_in_status(self):
        def begin_shutdown(node):
            node.process.terminate()
            wait("the transfer of the leadership", lambda: "orders-0 to 3" in node.tail())

        old, entry = self.restart_leader_with_unreplicated_tail(begin_shutdown)
        self.assertEqual((entry["impact"], exported(old, entry)[-1]), ("no-loss", 5))
        wait("the note of doctor", lambda: "superseded" in self.admin("doctor", check=False).stdout)
        self.assertNotIn("[set-aside]", self.admin("status", check=False).stdout)

    def test_the_unacknowledged_tail_of_a_crashed_leader_is_kept_without_a_warning(self):
        old, entry = self.restart_leader_with_unreplicated_tail(lambda node: node.kill())
        self.assertEqual((entry["impact"], exported(old, entry)[-1]), ("possibly-committed", 5))
        wait("the note", lambda: "may have been acknowledged" in self.admin("status", check=False).stdout)
        self.assertEqual(self.admin("status", check=False).returncode, 0)


class MetadataRollback(SetAsideCase):
    def test_brokers_keep_their_logs_and_metadata_when_the_controller_returns_from_a_backup(self):
        controller, first, second = self.begin(3, controllers=1)
        self.create("moved", "2")
        controller.terminate()
        shutil.copytree(data(controller), data(controller) + ".backup")
        restart(controller)
        self.create("created", "3")
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [3]}]}, file)
        self.admin("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        wait("the reassignment", lambda: "Replicas: 3\t" in self.describe("moved"))
        for topic in "moved", "created":
            write(self.bootstrap, topic, range(10))
        for node in controller, first, second:
            node.kill()
        shutil.rmtree(data(controller))
        os.rename(data(controller) + ".backup", data(controller))
        # The brokers reject a leader from an earlier term, and each restart starts a new term.
        for _ in range(2):
            restart(controller)
            controller.terminate()
        for node in controller, first, second:
            restart(node)
        for topic in "moved", "created":
            [entry] = wait(f"the entry of {topic}", lambda: entries(second, topic))
            self.assertEqual((entry["reason"], exported(second, entry)), ("stray-log", list(range(10))))
        [entry] = entries(second, "__cluster_metadata")
        files = ",".join(glob.glob(os.path.join(entry["path"], "*.log")))
        self.assertIn('"name":"created"', run("dump-log", "--cluster-metadata-decoder", "--files", files).stdout)
        refused = tool(second, "restore", "--id", entry["id"], "--topic", "moved", check=False)
        self.assertIn("contains cluster metadata", refused.stderr)


# The journal would restore the damaged batches before recovery reads them.
NO_JOURNAL = {**NO_CHECKPOINTS, "log_journal_bytes": 0}


class Recovery(SetAsideCase):
    def follow_advice(self, node, event, topics):
        """Stops the node, runs the command that the log `event` names for each topic, and starts the node again."""
        commands = []
        for topic in topics:
            advice = rf"{event} partition={topic}-0 .*martlet (storage accept-loss -c FILE --partition {topic}-0)"
            commands.append(wait(f"{event} of {topic}", lambda: re.search(advice, node.tail(1_000_000))).group(1))
        self.assertEqual(node.terminate(), 0)
        output = "".join(run(*command.replace("FILE", node.config).split(), "--yes").stdout for command in commands)
        restart(node)
        return output

    def test_the_advised_command_restores_a_flipped_bit_in_any_header_field_with_one_replica(self):
        [node] = self.begin(1, **NO_JOURNAL)
        # The byte positions are in the base offset, length, leader epoch, magic, CRC, attributes, last offset delta,
        # timestamp, producer ID and record count.
        cases = {
            f"byte-{byte}-batch-{index}": (byte, index)
            for byte in (0, 6, 8, 11, 13, 16, 18, 22, 26, 30, 45, 60)
            for index in (10, 29)
        }
        for topic in cases:
            self.create(topic, "1")
            write(self.bootstrap, topic, range(30), 50_000)
        node.kill()
        for topic, (byte, index) in cases.items():
            path, position = batches(node, topic)[index]
            flip(path, position + byte)
        restart(node)
        for topic in cases:
            write(self.bootstrap, topic, [30])
        wait("the finding", lambda: "[corrupt-records]" in self.admin("status", check=False).stdout)
        self.assertNotIn("Accepted the loss", self.follow_advice(node, "corruptBatchKept", cases))
        for topic in cases:
            with self.subTest(topic):
                self.assertEqual(read(self.bootstrap, topic), list(range(31)))
        wait("a healthy status", lambda: self.admin("status", check=False).returncode == 0)

    def test_a_destroyed_header_or_a_flipped_record_bit_costs_only_that_batch_with_one_replica(self):
        [node] = self.begin(1, **NO_JOURNAL)
        for topic in "header", "record":
            self.create(topic, "1")
            write(self.bootstrap, topic, range(300), 10_000)
        node.kill()
        path, position = batches(node, "record")[10]
        flip(path, position + 5000)
        path, position = batches(node, "header")[10]
        with open(path, "r+b") as file:
            file.seek(position)
            file.write(b"\xa5" * 61)
        restart(node)
        self.assertEqual(entries(node, "header") + entries(node, "record"), [])
        output = self.follow_advice(node, "corruptBatchKept", ["header", "record"])
        self.assertIn("Accepted the loss of offsets 10 to 10 of header-0.", output)
        for _ in range(2):
            for topic in "header", "record":
                self.assertEqual(read(self.bootstrap, topic), [n for n in range(300) if n != 10])
                [entry] = entries(node, topic)
                self.assertEqual((entry["impact"], entry["startOffset"], entry["endOffset"]), ("committed", 10, 11))
            node.kill()
            restart(node)

    def test_a_replica_fetches_a_corrupt_batch_from_the_new_leader_before_it_rejoins_the_isr(self):
        _, damaged, intact = self.begin(3, controllers=1, **NO_JOURNAL)
        self.create("orders", "2:3")
        write(self.bootstrap, "orders", range(30), 1000)
        damaged.kill()
        wait("the new leader", lambda: "Leader: 3" in self.describe("orders"))
        path, position = batches(damaged, "orders")[10]
        flip(path, position + 500)
        restart(damaged)
        self.wait_for_isr("orders", 2)
        intact.terminate()
        self.assertEqual(read(self.bootstrap, "orders"), list(range(30)))
        self.assertRegex(damaged.tail(1000), "(?s)corruptBatchKept.*segmentRepaired")

    def test_corrupt_fields_outside_the_checksum_in_the_last_batches_cost_no_record(self):
        _, damaged, intact = self.begin(3, controllers=1, **NO_JOURNAL)
        # Each case is a byte position in the base offset or in the leader epoch, and the bits to flip there.
        cases = {"offset": (7, 0x02), "high-epoch": (13, 0x01), "low-epoch": (15, 0x20)}
        topics = {
            f"{name}-on-{len(replicas)}": (replicas, case) for name, case in cases.items() for replicas in ("2", "3:2")
        }
        for topic, (replicas, _) in topics.items():
            self.create(topic, replicas)
            write(self.bootstrap, topic, range(10))
        damaged.kill()
        for topic, (_, (byte, bits)) in topics.items():
            for path, position in batches(damaged, topic)[-2:]:
                with open(path, "r+b") as file:
                    [old] = os.pread(file.fileno(), 1, position + byte)
                    os.pwrite(file.fileno(), bytes([old ^ bits]), position + byte)
        restart(damaged)
        for topic, (replicas, _) in topics.items():
            self.wait_for_isr(topic, replicas.count(":") + 1)
        self.follow_advice(damaged, "corruptBatchKept", [f"{name}-on-1" for name in cases])
        for topic, (replicas, _) in topics.items():
            self.wait_for_isr(topic, replicas.count(":") + 1)
        intact.terminate()
        for topic in topics:
            with self.subTest(topic):
                write(self.bootstrap, topic, [10])
                found = read_all(self.bootstrap, topic, 0, timeout=90)
                self.assertEqual(found, [(number, value(number)) for number in range(11)])

    def test_the_advised_command_restores_a_header_that_a_read_has_found_corrupt_with_one_replica(self):
        [node] = self.begin(1)
        self.create("orders", "1")
        write(self.bootstrap, "orders", range(30), 100_000)
        node.terminate()
        path, position = batches(node, "orders")[3]
        flip(path, position + 13)
        # The broker verifies only the data that it reads from the disk.
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        restart(node)
        done = self.admin("console-consumer", "--topic", "orders", "--from-beginning", check=False)
        self.assertIn("CORRUPT_MESSAGE", done.stderr)
        self.assertIn("correcting offsets 3 to 3", self.follow_advice(node, "segmentRepairFailed", ["orders"]))
        self.assertEqual(read(self.bootstrap, "orders"), list(range(30)))


class ObservedHealth(SetAsideCase):
    def status(self):
        return self.admin("status", check=False).stdout

    def test_a_removed_log_is_reported_as_lost_only_if_no_other_replica_has_it(self):
        _, node, _ = self.begin(3, controllers=1)
        for topic, replicas in ("single", "2"), ("replicated", "2:3"):
            self.create(topic, replicas)
            write(self.bootstrap, topic, range(10))
        node.terminate()
        for topic in "single", "replicated":
            shutil.rmtree(os.path.join(data(node), f"{topic}-0"))
        for _ in range(2):
            restart(node)
            self.wait_for_isr("replicated", 2)
            wait("the report", lambda: "single-0 offsets 0 to 9 (missing-files)" in self.status())
            self.assertIn("[lost-records]", self.admin("doctor", check=False).stdout)
            self.assertIn('martlet_set_aside_entries{impact="lost"} 1', node.metrics())
            self.assertEqual(entries(node, "replicated"), [])
            node.kill()
        self.assertRegex(tool(node, "list").stdout, r"single-0 +0-9 +0 +lost +\d{4}-\S+Z")
        tool(node, "discard", "--id", entries(node, "single")[0]["id"])
        restart(node)
        wait("a healthy cluster", lambda: ": healthy" in self.status())

    def test_a_leader_without_a_usable_log_counts_as_offline(self):
        [node] = self.begin(1)
        self.create("orders", "1")
        write(self.bootstrap, "orders", range(10))
        node.terminate()
        path, position = batches(node, "orders")[-1]
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), struct.pack(">i", 77), position + 12)
        with open(os.path.join(data(node), "orders-0", "leader-epoch-checkpoint"), "w") as file:
            file.write("0\n2\n0 0\n77 9\n")
        # The manifest records the original epoch, so recovery would treat epoch 77 as corruption and discard it.
        os.remove(os.path.join(data(node), "orders-0", ".martlet_manifest.deleted"))
        restart(node)
        wait("the report", lambda: "orders-0 (its log has leader epoch 77" in self.status())
        self.assertIn("1 offline", self.status())
        self.assertIn("no usable log", self.admin("doctor", check=False).stdout)
        self.assertIn("martlet_unusable_leader_logs 1", node.metrics())
        with urllib.request.urlopen(f"http://127.0.0.1:{self.cluster.http_port(1)}/api/cluster") as response:
            overview = json.load(response)
        self.assertEqual((overview["totals"]["offline"], overview["brokers"][0]["state"]), (1, "not-ready"))


class DeletedRecords(SetAsideCase):
    def test_deleted_records_stay_deleted_after_kill_9_and_after_an_undeletion(self):
        nodes = self.begin(3)
        for topic in "kept", "undeleted":
            self.create(topic, "1:2:3")
            write(self.bootstrap, topic, range(10))
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            partitions = [{"topic": topic, "partition": 0, "offset": 4} for topic in ("kept", "undeleted")]
            json.dump({"version": 1, "partitions": partitions}, file)
        self.admin("delete-records", "--offset-json-file", plan)
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready(90)
        self.wait_for_isr("undeleted", 3)
        self.admin("topics", "--delete", "--topic", "undeleted")
        wait("the retained bytes", lambda: re.search(r"(?m)^martlet_deleted_topic_bytes [1-9]", node.metrics()))
        self.admin("topics", "--undelete", "--topic", "undeleted")
        for topic in "kept", "undeleted":
            self.assertEqual(read(self.bootstrap, topic), list(range(4, 10)))
        wait("no retained bytes", lambda: "martlet_deleted_topic_bytes 0" in node.metrics())


class Command(SetAsideCase):
    def stray_entry(self, node):
        make_stray_log(node, "orders")
        restart(node)
        return wait("the entry", lambda: entries(node, "orders"))[0]

    def test_export_omits_aborted_and_open_transactions(self):
        [node] = self.begin(
            1,
            transaction_state_log_replication_factor=1,
            transaction_state_log_min_isr=1,
            transaction_state_log_num_partitions=1,
        )
        self.create("orders", "1")
        producer = Producer({"bootstrap.servers": self.bootstrap, "transactional.id": "id", "log_level": 0})
        producer.init_transactions(60)
        for number, end in enumerate([producer.commit_transaction, producer.abort_transaction, producer.flush]):
            producer.begin_transaction()
            producer.produce("orders", value(number))
            producer.flush(60)
            end(60)
        entry = self.stray_entry(node)
        self.assertEqual(exported(node, entry), [0])
        self.assertEqual(exported(node, entry, "--include-open-transactions"), [0, 2])

    def test_restore_refuses_bad_input_before_it_appends_a_record(self):
        [node] = self.begin(1)
        self.create("orders", "1")
        write(self.bootstrap, "orders", range(5), 1000)
        node.wait_for_write_back()
        path, position = batches(node, "orders")[3]
        entry = self.stray_entry(node)
        other = Cluster(1, port_base=PORT_BASE + 10)
        self.addCleanup(other.stop)
        other.start(90).create_topic("orders")

        def restore(*flags, topic="orders", bootstrap=self.bootstrap, entry_id=entry["id"]):
            return tool(
                node,
                "restore",
                "--id",
                entry_id,
                "--topic",
                topic,
                "--bootstrap-server",
                bootstrap,
                *flags,
                check=False,
            )

        def assert_refused(message, result):
            self.assertEqual(result.returncode, 1)
            self.assertIn(message, result.stdout + result.stderr)

        assert_refused("belongs to cluster", restore(bootstrap=other.bootstrap))
        assert_refused("does not exist", restore(topic="missing"))
        assert_refused("no set-aside entry", restore(entry_id="../orders-0"))
        flip(os.path.join(entry["path"], os.path.basename(path)), position + 500)
        assert_refused("are corrupt", restore())
        self.assertEqual(read(self.bootstrap, "orders") + read(other.bootstrap, "orders"), [])
        self.assertEqual(restore("--skip-corrupt").returncode, 0)
        self.assertEqual(read(self.bootstrap, "orders"), [0, 1, 2, 4])
        node.write_config(node_id=1, log_dirs=f"{data(node)},{data(other.nodes[1])}")
        assert_refused("belongs to cluster", tool(node, "discard", "--id", entry["id"], check=False))
        self.assertTrue(os.path.exists(entry["path"]))

    def test_a_stray_log_outlives_the_retention_time_that_removes_other_entries(self):
        [node] = self.begin(1, log_set_aside_retention_ms=-1)
        self.create("orders", "1")
        write(self.bootstrap, "orders", range(5))
        entry = self.stray_entry(node)
        node.kill()
        restart(node)
        self.assertEqual(committed_entries(node), 1)
        node.kill()
        self.assertEqual(exported(node, entry), list(range(5)))
        # The name of an entry's directory contains the reason for the entry.
        store = os.path.join(data(node), STORE)
        stray = os.path.join(store, entry["id"])
        shutil.copytree(stray, stray.replace("-stray-log-", "-truncation-"))
        node.write_config(log_set_aside_retention_ms=1000)
        restart(node)
        wait("the expiry of the truncation", lambda: os.listdir(store) == [entry["id"]])
        wait("the metric", lambda: committed_entries(node) == 1)
        self.assertEqual([(left["id"], left["expires"]) for left in entries(node, "orders")], [(entry["id"], None)])


class Console(BrowserTestCase):
    def test_the_overview_and_the_doctor_page_report_committed_records_that_were_set_aside(self):
        cluster = self.start(Cluster(1))
        cluster.create_topic("orders")
        write(cluster.bootstrap, "orders", range(5))
        make_stray_log(cluster.nodes[1], "orders")
        restart(cluster.nodes[1])
        wait("the metric", lambda: committed_entries(cluster.nodes[1]) == 1)
        self.open(cluster)
        self.browser.shows("Degraded", ".page-title")
        self.browser.shows("orders-0 offsets 0 to 4 (stray-log)", ".notice")
        self.browser.go("doctor")
        self.browser.shows("Broker 1 has set aside committed records")
