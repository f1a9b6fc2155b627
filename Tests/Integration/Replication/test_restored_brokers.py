"""Tests brokers that return from old volume snapshots, and second brokers that use the ID of a running broker."""

import json
import os
import re
import shutil
import time
import unittest

from confluent_kafka import Producer

from support.clients.plain_records import consume, produce
from support.cluster import Cluster, Node, run
from support.quorum import poll_until

CONTROLLER = 9
# The tests of the wait itself must not depend on how quickly a loaded machine restarts the other brokers.
LONG_TIMEOUT = {"election.log.comparison.timeout.ms": 600_000}


def metric(node, name):
    return float(re.search(rf"(?m)^{name} (\S+)", node.metrics())[1])


def log_of(node):
    with open(node.log, errors="replace") as file:
        return file.read()


class DedicatedControllerTest(unittest.TestCase):
    """A base class for tests with one dedicated controller and several brokers."""

    def start_cluster(self, brokers, directories=1, broker_settings=None, **settings):
        self.cluster = Cluster(0)
        self.addCleanup(self.cluster.stop)
        self.controller = self.add_node(CONTROLLER, **settings)
        self.brokers = [
            self.add_node(number, directories, **(broker_settings or {})) for number in range(1, brokers + 1)
        ]
        self.cluster.start(timeout=60)

    def add_node(self, number, directories=1, **settings):
        cluster, is_controller = self.cluster, number == CONTROLLER
        address = f"127.0.0.1:{cluster.controller_port(CONTROLLER)}"
        data = os.path.join(cluster.directory, f"node-{number}", "data")
        cluster.nodes[number] = Node(
            cluster,
            number,
            {
                "node.id": number,
                "process.roles": "controller" if is_controller else "broker",
                "listeners": f"CONTROLLER://{address}" if is_controller else f"PLAINTEXT://{self.address(number)}",
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.voters": f"{CONTROLLER}@{address}",
                "log.dirs": ",".join(f"{data}/{index}" for index in range(directories)),
                "http.listener": f"127.0.0.1:{cluster.http_port(number)}",
                "offsets.topic.replication.factor": 1,
                **settings,
            },
        )
        return cluster.nodes[number]

    def address(self, number):
        return f"127.0.0.1:{self.cluster.port(number)}"

    def tool(self, name, *arguments, through=1, check=True):
        return run(name, "--bootstrap-server", self.address(through), *arguments, check=check).stdout

    def partition(self, through=1):
        described = self.tool("topics", "--describe", "--topic", "t", "--json", through=through)
        return json.loads(described)["topics"][0]["partitions"][0]

    def restart(self, node, clean=False):
        node.terminate() if clean else node.kill()
        node.start()
        node.wait_ready(60)


class DamagedHeaders(DedicatedControllerTest):
    """A flipped bit in a field without a checksum makes the log of a stale replica look longer than the intact logs."""

    def check_that_an_intact_replica_leads(self, flipped_byte, batches):
        # The journal would repair the flipped bits.
        self.start_cluster(3, broker_settings={"log.journal.bytes": 0}, **LONG_TIMEOUT)
        self.tool("topics", "--create", "--topic", "t", "--replica-assignment", "1:2:3")
        self.tool("configs", "--alter", "--topic", "t", "--add-config", "min.insync.replicas=2")
        values = [b"%02d" % number for number in range(40)]
        for value in values:
            if value == b"10":
                self.brokers[2].kill()
                poll_until("a smaller ISR", lambda: len(self.partition()["isr"]) == 2)
            self.assertEqual(produce(self.address(1), "t", [value]), [None])
        for node in self.controller, *self.brokers[:2]:
            node.kill()
        with open(os.path.join(self.brokers[2].directory, "data", "0", "t-0", f"{0:020}.log"), "r+b") as file:
            segment = bytearray(file.read())
            for batch in batches:
                segment[len(segment) // 10 * batch + flipped_byte] ^= 1
            file.seek(0)
            file.write(segment)
        self.cluster.start(timeout=60)
        poll_until("the intact replicas in the ISR", lambda: {1, 2} <= set(self.partition()["isr"]))
        self.assertIn(self.partition()["leader"], (1, 2))
        read = self.tool("console-consumer", "--topic", "t", "--from-beginning", "--max-messages", "40")
        self.assertEqual(read.encode().split(), values)

    def test_a_raised_base_offset_in_the_last_batch_does_not_win_the_election(self):
        self.check_that_an_intact_replica_leads(flipped_byte=5, batches=[9])

    def test_a_raised_leader_epoch_in_two_batches_does_not_win_the_election(self):
        self.check_that_an_intact_replica_leads(flipped_byte=13, batches=[5, 6])


class CompactionGaps(DedicatedControllerTest):
    """An offset gap that a replica has copied from a compacted log looks like a flipped bit in a base offset."""

    def offsets(self):
        options = ("--from-beginning", "--timeout-ms", "3000", "--property", "print.offset=true")
        read = self.tool("console-consumer", "--topic", "t", *options, check=False)
        return [int(offset) for offset in re.findall(r"Offset:(\d+)", read)]

    def write(self, *keys):
        producer = Producer({"bootstrap.servers": self.address(1), "acks": "all"})
        errors = []
        for key in keys:
            producer.produce("t", b"v", key, partition=0, on_delivery=lambda error, _: errors.append(error))
            self.assertEqual(producer.flush(30), 0)
        self.assertEqual(errors, [None] * len(keys))

    def test_a_killed_replica_with_a_copied_gap_wins_the_election_against_a_stale_replica(self):
        fast_compaction = {"log.cleaner.backoff.ms": 100, "log.flush.offset.checkpoint.interval.ms": 200}
        self.start_cluster(3, broker_settings=fast_compaction, **LONG_TIMEOUT)
        _, intact, stale = self.brokers
        settings = ("cleanup.policy=compact", "segment.ms=3000", "min.cleanable.dirty.ratio=0.01")
        options = [word for setting in settings for word in ("--config", setting)]
        self.tool("topics", "--create", "--topic", "t", "--replica-assignment", "1", *options)
        self.write(b"a", b"b", b"c", b"c")
        # The next record rolls the segment, so that compaction can remove offset 2.
        time.sleep(3.1)
        self.write(b"z")
        poll_until("the compaction", lambda: self.offsets() == [0, 1, 3, 4])
        self.tool("configs", "--alter", "--topic", "t", "--add-config", "segment.ms=86400000")
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [2, 3]}]}, file)
        self.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        poll_until("the reassignment", lambda: sorted(self.partition()["isr"]) == [2, 3])
        stale.terminate()
        poll_until("a smaller ISR", lambda: self.partition()["isr"] == [2])
        self.write(*(b"%d" % number for number in range(20)))
        intact.kill()
        poll_until("an offline partition", lambda: self.partition()["leader"] in (None, -1))
        for broker in stale, intact:
            broker.start()
            broker.wait_ready(60)
        poll_until("a full ISR", lambda: len(self.partition()["isr"]) == 2)
        self.assertEqual(self.partition()["leader"], 2)
        poll_until("all records", lambda: self.offsets() == [0, 1, *range(3, 25)])


class RestoredSnapshots(DedicatedControllerTest):
    """Broker 1 leads partition t-0. A snapshot has the first 10 of its 100 acknowledged records."""

    def prepare(self, restored=1, min_isr=2, directories=1, settings=LONG_TIMEOUT, stops_for_snapshot=False):
        self.start_cluster(3, directories, **settings)
        self.tool(
            "topics",
            "--create",
            "--topic",
            "t",
            "--replica-assignment",
            "1:2:3",
            "--config",
            f"min.insync.replicas={min_isr}",
        )
        self.restored = self.cluster.nodes[restored]
        self.others = [broker for broker in self.brokers if broker is not self.restored]
        self.data = os.path.join(self.restored.directory, "data")
        self.write(range(10))
        self.restored.terminate() if stops_for_snapshot else self.restored.pause()
        shutil.copytree(self.data, self.data + ".snapshot")
        self.restored.start() if stops_for_snapshot else self.restored.resume()
        self.restored.wait_ready(60)
        self.wait_for_full_isr()
        self.write(range(10, 100))

    def write(self, numbers):
        errors = produce(self.address(2), "t", [b"%d" % n for n in numbers], **{"enable.idempotence": True})
        self.assertEqual(errors, [None] * len(numbers))

    def wait_for_full_isr(self):
        poll_until("a full ISR", lambda: len(self.partition()["isr"]) == 3)

    def stop_brokers(self, clean=False):
        """Stops the intact brokers and then kills the other broker, which is therefore the last ISR member."""
        number = self.restored.number
        for broker in self.others:
            broker.terminate() if clean else broker.kill()
            poll_until("a smaller ISR", lambda: broker.number not in self.partition(number)["isr"])
        self.restored.kill()

    def restore(self, subdirectory=""):
        shutil.rmtree(os.path.join(self.data, subdirectory))
        shutil.copytree(os.path.join(self.data + ".snapshot", subdirectory), os.path.join(self.data, subdirectory))

    def start_restored_broker(self):
        self.restored.start()
        self.restored.wait_ready(60)
        self.assert_election_waits()

    def assert_election_waits(self):
        poll_until(
            "a waiting election", lambda: metric(self.controller, "martlet_controller_pending_log_comparisons") == 1
        )
        self.assertIn(self.partition(self.restored.number)["leader"], (None, -1))

    def assert_records_survive(self):
        for broker in self.others:
            broker.start()
        for broker in self.brokers:
            broker.wait_ready(60)
        self.wait_for_full_isr()
        self.assertEqual(consume(self.address(1), "t", 100), [b"%d" % n for n in range(100)])
        for broker in self.brokers:
            self.assertNotIn("truncatedBelowHighWatermark", log_of(broker))

    def test_a_restored_leader_waits_for_replicas_that_stopped_cleanly(self):
        self.prepare()
        self.stop_brokers(clean=True)
        self.restore()
        self.start_restored_broker()
        self.assertIn("wait for broker 2, 3", self.tool("doctor", check=False))
        self.assertIn("electionWaitsForReplicas", log_of(self.controller))
        self.assert_records_survive()

    def test_a_restored_follower_waits_for_killed_replicas_across_restarts_of_the_controller_and_of_itself(self):
        self.prepare(restored=3)
        self.stop_brokers()
        self.restore()
        self.start_restored_broker()
        self.restart(self.restored, clean=True)
        self.restart(self.controller)
        self.assert_election_waits()
        self.assert_records_survive()

    def test_a_restored_last_isr_member_loses_to_replicas_that_are_not_eligible(self):
        self.prepare(min_isr=1)
        self.stop_brokers()
        self.restore()
        self.start_restored_broker()
        self.assert_records_survive()

    def test_a_snapshot_with_an_old_clean_shutdown_marker_is_not_trusted(self):
        self.prepare(min_isr=1, stops_for_snapshot=True)
        self.stop_brokers()
        self.restore()
        self.start_restored_broker()
        self.assert_records_survive()

    def test_a_broker_is_not_trusted_if_only_one_of_its_log_directories_is_restored(self):
        self.prepare(directories=2)
        self.stop_brokers()
        self.restore(next(name for name in "01" if os.path.isdir(os.path.join(self.data, name, "t-0"))))
        self.start_restored_broker()
        self.assert_records_survive()

    def test_a_last_isr_member_whose_partition_directory_was_removed_does_not_lead(self):
        self.prepare(min_isr=1)
        self.stop_brokers(clean=True)
        shutil.rmtree(os.path.join(self.data, "0", "t-0"))
        self.start_restored_broker()
        self.assert_records_survive()

    def test_a_killed_replica_leads_alone_after_the_timeout_is_lowered_at_run_time(self):
        self.prepare()
        self.stop_brokers()
        self.start_restored_broker()
        self.tool(
            "configs",
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-default",
            "--add-config",
            "election.log.comparison.timeout.ms=1000",
        )
        poll_until("a leader", lambda: self.partition()["leader"] == 1)
        self.assertEqual(metric(self.controller, "martlet_controller_log_comparison_timeouts_total"), 1)
        self.assertIn("electedWithoutAllReplicas", log_of(self.controller))


class DuplicateIDs(DedicatedControllerTest):
    def start_duplicate(self, is_clone, **settings):
        self.start_cluster(2)
        self.original = self.brokers[1]
        self.tool("topics", "--create", "--topic", "t", "--replica-assignment", "2")
        self.assertEqual(produce(self.address(1), "t", [b"kept"]), [None])
        duplicate = self.add_node(7, **{"node.id": 2, "initial.broker.registration.timeout.ms": 600_000, **settings})
        if is_clone:
            self.original.pause()
            shutil.copytree(os.path.join(self.original.directory, "data"), os.path.join(duplicate.directory, "data"))
            self.original.resume()
        else:
            run("storage", "format", "-t", self.cluster.cluster_id, "-c", duplicate.config)
        duplicate.start()
        poll_until("the duplicate's report", lambda: "duplicateBrokerID" in log_of(duplicate))
        return duplicate

    def assert_original_serves(self):
        self.original.wait_ready(60)
        self.assertEqual(consume(self.address(1), "t", 1), [b"kept"])
        self.assertRegex(self.tool("cluster", "list-endpoints"), rf"(?m)^2 .* {self.original.port}\b")

    def tool(self, name, *arguments, **more):
        if name != "cluster":
            return super().tool(name, *arguments, **more)
        return run(name, *arguments, "--bootstrap-server", self.address(1)).stdout

    def check_that_duplicate_never_takes_over(self, is_clone):
        duplicate = self.start_duplicate(is_clone)
        for node in (self.original, duplicate):
            poll_until("the conflict metric", lambda: metric(node, "martlet_broker_id_conflict") == 1)
        self.assertRegex(log_of(self.original), rf"duplicateBrokerID .*{self.address(7)}")
        poll_until("the doctor's report", lambda: "[duplicate-broker-id]" in self.tool("doctor", check=False))
        self.original.pause()
        poll_until("the fencing", lambda: self.partition()["leader"] != 2)
        # The duplicate attempts to register once a second. Give it the opportunity to succeed.
        time.sleep(2.5)
        self.original.resume()
        self.assert_original_serves()
        for node in (self.controller, self.original):
            self.restart(node)
            self.assert_original_serves()
        self.assertNotIn("brokerRegistered", log_of(duplicate))
        poll_until("the conflict metric", lambda: metric(self.original, "martlet_broker_id_conflict") == 1)
        duplicate.kill()
        poll_until("the end of the conflict", lambda: metric(self.original, "martlet_broker_id_conflict") == 0)

    def test_a_newly_formatted_duplicate_never_takes_over(self):
        self.check_that_duplicate_never_takes_over(is_clone=False)

    def test_a_cloned_duplicate_never_takes_over(self):
        self.check_that_duplicate_never_takes_over(is_clone=True)

    def test_a_clone_with_the_same_advertised_address_does_not_replace_a_paused_broker(self):
        self.start_cluster(2)
        original = self.brokers[1]
        clone = self.add_node(7, **{"node.id": 2, "advertised.listeners": f"PLAINTEXT://{self.address(2)}"})
        original.pause()
        shutil.copytree(os.path.join(original.directory, "data"), os.path.join(clone.directory, "data"))
        poll_until("the fencing", lambda: "brokerFenced" in log_of(self.controller))
        clone.start()
        poll_until("the rejection", lambda: "DUPLICATE_BROKER_REGISTRATION" in log_of(clone))
        original.resume()
        poll_until("the clone's report", lambda: "duplicateBrokerID" in log_of(clone))
        self.assertNotIn("brokerRegistered", log_of(clone))

    def test_a_duplicate_exits_with_an_explanation_when_its_registration_times_out(self):
        duplicate = self.start_duplicate(False, **{"initial.broker.registration.timeout.ms": 8000})
        self.assertNotEqual(duplicate.process.wait(60), 0)
        self.assertIn("Another running broker has the same node.id", duplicate.tail(3))


class DuplicateControllers(unittest.TestCase):
    def test_two_dedicated_controllers_with_the_same_id_report_the_conflict(self):
        with Cluster(3) as cluster:
            for number, node in cluster.nodes.items():
                listener = f"CONTROLLER://127.0.0.1:{cluster.controller_port(number)}"
                node.properties.pop("advertised.listeners", None)
                node.write_config(process_roles="controller", listeners=listener)
            cluster.start(timeout=60)
            active = poll_until("an active controller", cluster.controller)
            original = next(node for node in cluster.nodes.values() if node.number != active)
            settings = {
                "log.dirs": os.path.join(cluster.directory, "duplicate"),
                "listeners": f"CONTROLLER://127.0.0.1:{cluster.controller_port(7)}",
                "http.listener": f"127.0.0.1:{cluster.http_port(7)}",
            }
            duplicate = cluster.nodes[7] = Node(cluster, 7, {**original.properties, **settings})
            run("storage", "format", "-t", cluster.cluster_id, "-c", duplicate.config)
            duplicate.start()
            for node in original, duplicate:
                poll_until("the report", lambda: "duplicateControllerID" in log_of(node))
            self.assertEqual(metric(original, "martlet_broker_id_conflict"), 1)
            duplicate.kill()
            poll_until("the end of the conflict", lambda: metric(original, "martlet_broker_id_conflict") == 0)


class DuplicateCombinedNodes(unittest.TestCase):
    def test_a_clone_of_a_combined_node_leaves_the_quorum_and_is_reported_after_a_failover(self):
        with Cluster(3) as cluster:
            cluster.start(timeout=60)
            nodes = list(cluster.nodes.values())
            leader = cluster.nodes[poll_until("a controller", cluster.controller)]
            original = next(node for node in nodes if node is not leader)
            clone = cluster.nodes[7] = Node(
                cluster,
                7,
                {
                    **original.properties,
                    "log.dirs": os.path.join(cluster.directory, "clone"),
                    "listeners": f"PLAINTEXT://127.0.0.1:{cluster.port(7)},"
                    f"CONTROLLER://127.0.0.1:{cluster.controller_port(7)}",
                    "http.listener": f"127.0.0.1:{cluster.http_port(7)}",
                    "initial.broker.registration.timeout.ms": 600_000,
                },
            )
            original.pause()
            shutil.copytree(original.properties["log.dirs"], clone.properties["log.dirs"])
            original.resume()
            clone.start()
            poll_until("the original's report", lambda: "duplicateBrokerID" in log_of(original))
            poll_until("the clone's report", lambda: "duplicateBrokerID" in log_of(clone))
            leader.kill()
            poll_until("a report through the new controller", lambda: log_of(original).count("duplicateBrokerID") > 1)
            self.assertNotIn("quorumRoleChanged", log_of(clone).partition("duplicateBrokerID")[2])
