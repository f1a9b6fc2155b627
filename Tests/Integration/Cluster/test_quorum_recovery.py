"""Tests controllers that lose their disks, and `storage recover-quorum` after a majority of the controllers is lost."""

import glob
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

from confluent_kafka import Producer

from support.checker import read_all
from support.cluster import BINARY, Cluster, run
from support.quorum import Quorum, poll_until
from support.storage.tiering import TieredCluster, objects_in

# The timeout in seconds for any single step.
LIMIT = 120
METADATA = "__cluster_metadata-0"
OVERRIDE = "controller.quorum.wait.for.all.voters"


def data(node):
    return node.properties["log.dirs"]


def contents(directory):
    """Returns the checksum of every file below a directory, by relative path."""
    found = {}
    for parent, _, names in os.walk(directory):
        for name in set(names) - {".lock"}:
            with open(os.path.join(parent, name), "rb") as file:
                found[os.path.relpath(file.name, directory)] = hashlib.sha256(file.read()).hexdigest()
    return found


class Combined(Cluster):
    """Three combined nodes, with a static or a dynamic quorum."""

    def __init__(self, dynamic=False):
        super().__init__(3, min_insync_replicas=1)
        self.flags = []
        if dynamic:
            addresses = {n: f"127.0.0.1:{self.controller_port(n)}" for n in self.nodes}
            self.flags = [
                "--initial-controllers",
                ",".join(
                    f"{n}@{address}:{run('storage', 'random-uuid').stdout.strip()}" for n, address in addresses.items()
                ),
            ]
            for node in self.nodes.values():
                del node.properties["controller.quorum.voters"]
                node.write_config(controller_quorum_bootstrap_servers=",".join(addresses.values()))

    def format(self):
        for node in self.nodes.values():
            run("storage", "format", "-t", self.cluster_id, "-c", node.config, "--ignore-formatted", *self.flags)


class QuorumTest(unittest.TestCase):
    def begin(self, cluster):
        """Starts the cluster, and writes ten records to the topic `orders`, which every broker replicates."""
        self.cluster = self.enterContext(cluster)
        cluster.start(LIMIT)
        self.records = {}
        self.create("orders")
        return list(cluster.nodes.values())

    def create(self, topic):
        self.cluster.create_topic(topic)
        self.produce(topic)

    def produce(self, topic):
        """Writes ten records with a new idempotent producer."""
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
        records, errors = self.records.setdefault(topic, []), []
        for _ in range(10):
            records.append(f"record {len(records)}".encode())
            producer.produce(topic, records[-1], b"key", on_delivery=lambda error, _: errors.append(error))
        self.assertEqual(producer.flush(LIMIT), 0)
        self.assertEqual(errors, [None] * 10)

    def assert_records_are_served(self):
        """Checks that every topic accepts more records, and returns all records that were written."""
        for topic, records in self.records.items():
            self.produce(topic)
            found = read_all(self.cluster.bootstrap, topic, 0, LIMIT, log_level=0)
            self.assertEqual([value for _, value in found], records)

    def start(self, *nodes):
        for node in nodes:
            node.start()

    def serve(self, *nodes):
        self.start(*nodes)
        for node in nodes:
            node.wait_ready(LIMIT)

    def kill(self, *nodes):
        """Kills the nodes at the same moment, so that no node records the failure of another node."""
        for node in nodes:
            node.pause()
        for node in nodes:
            node.kill()

    def wipe(self, *nodes):
        """Deletes the directories of stopped nodes and formats them again."""
        for node in nodes:
            shutil.rmtree(data(node))
            os.remove(node.log)
        self.cluster.format()

    def logged(self, node, text):
        """Waits for a log line that contains `text`, and returns that line."""
        return poll_until(
            f"node {node.number} logs {text!r}",
            lambda: next((line for line in node.tail(100_000).splitlines() if text in line), None),
            LIMIT,
        )

    def recover(self, node, *flags, check=True):
        return run("storage", "recover-quorum", "-c", node.config, *flags, check=check, input="", timeout=LIMIT)

    def wait_for_isr(self, topic, size):
        def isr():
            shown = run(
                "topics", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--topic", topic, check=False
            ).stdout
            return "".join(re.findall(r"Isr: ([\d,]+)", shown)).split(",")

        poll_until(f"{size} in-sync replicas", lambda: len(isr()) == size, LIMIT)


class NewCluster(QuorumTest):
    def test_new_voters_wait_for_the_last_voter_and_name_it(self):
        self.cluster = self.enterContext(Combined())
        first, second, last = self.cluster.nodes.values()
        self.cluster.format()
        self.start(first, second)
        self.assertIn(f"--override {OVERRIDE}=false", self.logged(first, "is waiting for voter 3."))
        self.assertFalse(first.is_ready() or second.is_ready())
        self.serve(last)

    def test_a_cluster_is_healthy_as_soon_as_a_late_voter_has_joined(self):
        self.cluster = self.enterContext(Combined(dynamic=True))
        first, second, last = self.cluster.nodes.values()
        self.cluster.format()
        self.start(first, second)
        for node in first, second:
            self.logged(node, "is waiting for voter")
        # The waiting nodes keep fetching from each other. The health model reports failures that last ten seconds.
        time.sleep(10)
        self.serve(last)
        poll_until("three ready nodes", lambda: first.is_ready() and second.is_ready(), LIMIT)
        status = run("status", "--bootstrap-server", self.cluster.bootstrap, check=False).stdout
        self.assertIn("Quorum: leader", status)
        self.assertNotIn("requests-failing", status)
        self.assertNotIn("clientRequestsFailing", first.tail(100_000) + second.tail(100_000))

    def test_a_majority_forms_a_cluster_with_the_override(self):
        self.cluster = self.enterContext(Combined())
        first, second, last = self.cluster.nodes.values()
        self.cluster.format()
        # The first attempt leaves a marker file, which the override must also disable.
        self.start(first)
        self.logged(first, "is waiting for voter 2 and voter 3.")
        first.kill()
        for node in first, second:
            node.write_config(**{OVERRIDE: "false"})
        self.serve(first, second)
        self.serve(last)


class WipedVoters(QuorumTest):
    def rejoin_a_voter_that_starts_last(self, dynamic):
        intact, *wiped = self.begin(Combined(dynamic))
        self.kill(intact, *wiped)
        self.wipe(*wiped)
        self.start(*wiped)
        for node in wiped:
            self.logged(node, "is waiting for voter 1.")
            self.assertFalse(node.is_ready())
        self.serve(intact)
        self.assert_records_are_served()
        self.wait_for_isr("orders", 3)

    def test_wiped_static_voters_rejoin_an_intact_voter_that_starts_last(self):
        self.rejoin_a_voter_that_starts_last(dynamic=False)

    def test_wiped_dynamic_voters_rejoin_an_intact_voter_that_starts_last(self):
        self.rejoin_a_voter_that_starts_last(dynamic=True)

    def test_wiped_voters_rejoin_an_intact_voter_that_keeps_running(self):
        intact, *wiped = self.begin(Combined())
        self.kill(*wiped)
        self.wipe(*wiped)
        self.serve(*wiped)
        self.assert_records_are_served()
        self.wait_for_isr("orders", 3)

    def test_a_wiped_voter_that_is_formatted_as_standalone_joins_the_running_quorum(self):
        wiped, *others = self.begin(Combined(dynamic=True))
        self.kill(wiped)
        self.cluster.flags = ["--standalone"]
        self.wipe(wiped)
        self.serve(wiped)
        self.assertNotIn("to=leader", wiped.tail(100_000))
        self.wait_for_isr("orders", 3)

    def test_voters_with_partitions_but_no_metadata_wait_for_a_recovery(self):
        intact, *wiped = self.begin(Combined())
        self.kill(intact, *wiped)
        for node in wiped:
            shutil.rmtree(os.path.join(data(node), METADATA))
        self.start(intact, *wiped)
        for node in wiped:
            self.assertIn("recover-quorum", self.logged(node, "has partition logs but no metadata log"))
        intact.kill()
        self.assertIn("2 (running), 3 (running)", self.recover(intact, "--yes").stdout)
        self.serve(intact)
        self.assert_records_are_served()
        self.wait_for_isr("orders", 3)

    def test_wiped_controllers_wait_while_a_running_broker_has_the_metadata(self):
        *controllers, broker, other = self.begin(Quorum(static=True))
        self.kill(*controllers)
        self.wipe(*controllers)
        self.start(*controllers)
        self.assertIn("recover-quorum", self.logged(controllers[0], "has newer metadata than every voter"))
        self.assertFalse(any("to=leader" in node.tail(100_000) for node in controllers))
        self.kill(controllers[0], broker)
        self.assertIn("is not a controller", self.recover(broker, "--yes", check=False).stderr)
        self.assertRegex(self.recover(broker, "--dry-run").stdout, r"Position: +epoch \d+, offset \d+")
        # The other broker may have received one more no-op record.
        self.recover(controllers[0], "--from", data(broker), "--yes", "--allow-older-metadata")
        self.serve(controllers[0], broker)
        self.assert_records_are_served()

    def test_a_broker_keeps_its_metadata_when_wiped_controllers_have_formed_a_new_cluster(self):
        *controllers, broker = self.begin(Quorum(brokers=1))
        self.kill(broker, *controllers)
        self.wipe(*controllers)
        self.serve(*controllers)
        segment = os.path.join(METADATA, "0" * 20 + ".log")
        before = contents(data(broker))[segment]
        broker.start()
        self.assertNotEqual(broker.process.wait(LIMIT), 0)
        self.logged(broker, "has a different metadata log")
        self.assertEqual(contents(data(broker))[segment], before)
        self.kill(*controllers)
        self.recover(controllers[0], "--from", data(broker), "--yes")
        # Until the recovered controller leads, the other two controllers can elect a leader with their own log.
        self.serve(*controllers)
        self.serve(broker)
        self.assert_records_are_served()


class LostMajority(QuorumTest):
    def recover_and_grow(self, dynamic):
        survivor, *lost = self.begin(Combined(dynamic))
        self.kill(survivor, *lost)
        before = contents(os.path.join(data(survivor), METADATA))
        shown = self.recover(survivor, "--yes").stdout
        self.assertIn("martlet storage format --no-initial-controllers", shown)
        self.assertEqual(contents(re.search(r"are kept in (\S+)\.", shown)[1]), before)
        self.serve(survivor)
        self.assert_records_are_served()
        self.cluster.flags = ["--no-initial-controllers"]
        self.wipe(*lost)
        self.serve(*lost)
        for node in lost:
            poll_until(
                f"node {node.number} is a voter",
                lambda: (
                    run(
                        "metadata-quorum",
                        "--bootstrap-server",
                        self.cluster.bootstrap,
                        "--command-config",
                        node.config,
                        "add-controller",
                        check=False,
                    ).returncode
                    == 0
                ),
                LIMIT,
            )
        self.wait_for_isr("orders", 3)
        survivor.kill()
        self.create_after_failover("payments")
        self.assert_records_are_served()

    def create_after_failover(self, topic):
        poll_until("a new active controller", self.cluster.controller, LIMIT)
        self.cluster.create_topic(topic, replication=2)
        self.produce(topic)

    def test_the_survivor_of_a_static_quorum_serves_its_records_and_accepts_new_voters(self):
        self.recover_and_grow(dynamic=False)

    def test_the_survivor_of_a_dynamic_quorum_serves_its_records_and_accepts_new_voters(self):
        self.recover_and_grow(dynamic=True)

    def test_a_survivor_that_left_the_isr_in_its_own_shutdown_serves_its_records(self):
        nodes = self.begin(Combined())
        survivor = self.cluster.nodes[poll_until("an active controller", self.cluster.controller, LIMIT)]
        lost = [node for node in nodes if node is not survivor]
        for node in lost:
            node.pause()
        # The survivor appends its controlled shutdown to the metadata log, but cannot commit those records.
        survivor.terminate(LIMIT)
        self.kill(*lost)
        self.recover(survivor, "--yes")
        self.serve(survivor)
        self.assert_records_are_served()

    def test_partitions_elect_the_survivor_at_once_while_wiped_voters_are_running(self):
        for stops_cleanly in False, True:
            with self.subTest(stops_cleanly=stops_cleanly), Combined(dynamic=True) as cluster:
                self.cluster, self.records = cluster.start(LIMIT), {}
                self.create("orders")
                survivor = cluster.nodes[poll_until("an active controller", cluster.controller, LIMIT)]
                lost = [node for node in cluster.nodes.values() if node is not survivor]
                for node in lost:
                    node.pause()
                survivor.terminate(LIMIT) if stops_cleanly else survivor.kill()
                self.kill(*lost)
                cluster.flags = ["--no-initial-controllers"]
                self.wipe(*lost)
                self.start(*lost)
                for node in lost:
                    self.assertIn("recover-quorum", self.logged(node, "quorumUnavailable"))
                advice = run("doctor", "--bootstrap-server", cluster.bootstrap, check=False, timeout=LIMIT)
                self.assertIn("quorumUnavailable", advice.stdout + advice.stderr)
                self.recover(survivor, "--yes")
                self.serve(survivor)
                self.assert_records_are_served()
                self.assertNotIn("electedWithoutAllReplicas", survivor.tail(100_000))

    def test_former_voters_that_elected_a_leader_among_themselves_join_the_recovered_cluster(self):
        survivor, *former = self.begin(Combined())
        self.kill(survivor, *former)
        self.recover(survivor, "--yes")
        self.serve(survivor)
        self.cluster.create_topic("afterwards", replication=1)
        self.produce("afterwards")
        self.produce("orders")
        self.assertEqual(survivor.terminate(), 0)
        self.serve(*former)
        self.serve(survivor)
        for node in former:
            self.logged(node, "snapshotInstalled")
        self.assertEqual(self.cluster.controller(), survivor.number)
        self.wait_for_isr("orders", 3)
        self.assert_records_are_served()

    def test_running_brokers_with_newer_metadata_rejoin_without_reusing_epochs_or_producer_ids(self):
        survivor, *lost, first, second = self.begin(Quorum())
        survivor.kill()
        # The survivor misses new broker epochs, leader epochs and blocks of producer IDs.
        for broker in first, second, first:
            self.assertEqual(broker.terminate(), 0)
            self.serve(broker)
            self.wait_for_isr("orders", 2)
            self.produce("orders")
        self.kill(*lost)
        doctor = run("doctor", "--bootstrap-server", self.cluster.bootstrap, check=False, timeout=LIMIT)
        self.assertIn("martlet storage recover-quorum", doctor.stdout)
        self.recover(survivor, "--yes", "--allow-older-metadata")
        self.serve(survivor)
        for broker in first, second:
            self.logged(broker, "snapshotInstalled offset=1000000")
        self.wait_for_isr("orders", 2)
        for broker in first, second:
            self.assertEqual(broker.terminate(), 0)
            self.serve(broker)
            self.wait_for_isr("orders", 2)
        self.assert_records_are_served()
        first.wait_for_write_back()
        dump = run("dump-log", "--files", os.path.join(data(first), "orders-0", "0" * 20 + ".log")).stdout
        producer_id, epoch = re.findall(r"producerId: (\d+).*partitionLeaderEpoch: (\d+)", dump)[-1]
        self.assertGreaterEqual(int(producer_id), 1_000_000_000)
        self.assertGreaterEqual(int(epoch), 100_000)

    def assert_refused(self, node, message, *flags):
        before = contents(data(node))
        done = self.recover(node, *flags, check=False)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertIn(message, done.stderr)
        self.assertEqual(contents(data(node)), before)

    def test_recovery_changes_nothing_unless_it_is_safe_and_confirmed(self):
        node, *others = self.begin(Combined())
        self.assertIn("in use by a running node", self.recover(node, "--yes", check=False).stderr)
        node.kill()
        poll_until("a new active controller", self.cluster.controller, LIMIT)
        self.assert_refused(node, "The quorum is working", "--yes")
        self.assert_refused(node, "in use by a running node", "--yes", "--from", data(others[0]))
        self.kill(*others)
        before = contents(data(node))
        self.assertIn("What may be lost", self.recover(node, "--dry-run", "--yes").stdout)
        self.assertEqual(contents(data(node)), before)
        self.assert_refused(node, "Add --yes")
        self.assert_refused(node, "belongs to cluster", "--yes", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAw")
        self.cluster.cluster_id, own_id = "AAAAAAAAAAAAAAAAAAAAAw", self.cluster.cluster_id
        shutil.rmtree(data(others[0]))
        run("storage", "format", "-t", self.cluster.cluster_id, "-c", others[0].config)
        self.assert_refused(node, f"not to {own_id}", "--yes", "--from", data(others[0]))
        self.assert_refused(others[0], "contains no cluster metadata", "--yes")

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a file")
    def test_recovery_refuses_to_run_as_root_if_the_node_ran_as_another_user(self):
        node, *others = self.begin(Combined())
        self.kill(node, *others)
        subprocess.run(["chown", "-R", "65534", data(node)], check=True)
        self.assert_refused(node, "as the user with ID 65534", "--yes")
        self.wipe(node)
        subprocess.run(["chown", "-R", "65534", data(node)], check=True)
        files = sorted(os.listdir(data(node)))
        self.assert_refused(node, "as the user with ID 65534", "--yes", "--from", data(others[0]))
        self.assertEqual(sorted(os.listdir(data(node))), files)

    def test_recovery_refuses_a_corrupt_log_but_accepts_a_torn_last_write(self):
        (node,) = self.begin(Cluster(1))
        node.kill()
        path = os.path.join(data(node), METADATA, "0" * 20 + ".log")
        with open(path, "rb") as file:
            intact = file.read()
        # The positions are in the first batch's offset and length, in the middle of the log, and in the last batch.
        for position in 7, 9, len(intact) // 2, len(intact) - 1:
            with open(path, "wb") as file:
                file.write(intact[:position] + bytes([intact[position] ^ 0x40]) + intact[position + 1 :])
            self.assert_refused(node, "is corrupt or unreadable", "--yes")
        with open(path, "wb") as file:
            file.write(intact[:-3])
        for _ in range(2):
            self.assertIn("An incomplete write", self.recover(node, "--yes").stdout)
        self.serve(node)
        self.assert_records_are_served()

    def test_recovery_refuses_a_log_that_was_cut_in_half(self):
        (node,) = self.begin(Cluster(1))
        path = os.path.join(data(node), METADATA, "0" * 20 + ".log")
        node.terminate()
        os.truncate(path, os.path.getsize(path) // 2)
        for flag in "--dry-run", "--yes":
            self.assert_refused(node, "is corrupt: it ends at offset", flag)
        self.assertIn("What may be lost", self.recover(node, "--dry-run", "--allow-data-loss").stdout)

    def test_recovery_refuses_to_run_beside_a_working_quorum_that_requires_sasl(self):
        cluster = Combined()
        login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="{}" {};'
        jaas = "listener.name.controller.plain.sasl.jaas.config"
        for node in cluster.nodes.values():
            node.properties[jaas] = login.format("secret", 'user_node="secret"')
            node.write_config(
                listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
                sasl_enabled_mechanisms="PLAIN",
                sasl_mechanism_controller_protocol="PLAIN",
            )
        node, *_ = self.begin(cluster)
        node.kill()
        poll_until("a new active controller", cluster.controller, LIMIT)
        self.assert_refused(node, "The quorum is working", "--yes")
        node.properties[jaas] = login.format("wrong", 'user_node="wrong"')
        node.write_config()
        self.assert_refused(node, "cannot check whether it has a leader", "--yes")

    def test_a_recovery_that_is_killed_at_any_step_can_be_repeated(self):
        (node,) = self.begin(Cluster(1))
        node.kill()
        log = os.path.join(data(node), METADATA)
        before = contents(log)
        for step in "incomplete-backup", "before-recovery-*", "*.checkpoint.part", "*.checkpoint":
            known = set(glob.glob(os.path.join(log, step)))
            process = subprocess.Popen(
                [BINARY, "storage", "recover-quorum", "-c", node.config, "--yes"], stdout=subprocess.DEVNULL
            )
            while process.poll() is None and set(glob.glob(os.path.join(log, step))) <= known:
                os.sched_yield()
            process.kill()
            self.assertIn(process.wait(), (0, -signal.SIGKILL))
            self.assertLessEqual(before.items(), contents(log).items())
        self.recover(node, "--yes")
        self.serve(node)
        self.assert_records_are_served()


class OutdatedMetadata(QuorumTest):
    """Recoveries on a controller that has missed metadata changes."""

    # With these settings, a broker deletes whatever it may delete within a fraction of a second.
    EAGER = {
        "log.retention.check.interval.ms": 100,
        "log.cleaner.backoff.ms": 100,
        "log.flush.offset.checkpoint.interval.ms": 500,
        "log.segment.delete.delay.ms": 0,
        "log.set.aside.retention.ms": 0,
    }
    # The time in seconds after which a test concludes that a broker has not deleted something.
    GRACE = 3

    def begin_with_eager_deletion(self):
        cluster = Quorum()
        for node in cluster.nodes.values():
            node.write_config(**self.EAGER)
        self.survivor, *self.lost, first, second = self.begin(cluster)
        return first, second

    def tool(self, name, *arguments, check=True):
        return run(name, "--bootstrap-server", self.cluster.bootstrap, *arguments, check=check, timeout=LIMIT)

    def confirm(self, *flags, check=True):
        return self.tool("metadata-quorum", "confirm-recovery", *flags, check=check)

    def stop_survivor(self, topic):
        """Stops the controller that will be recovered, as soon as its metadata contains `topic`."""
        log = os.path.join(data(self.survivor), METADATA, "0" * 20 + ".log")
        poll_until(
            f"the survivor knows {topic}",
            lambda: topic in run("dump-log", "--files", log, "--cluster-metadata-decoder").stdout,
            LIMIT,
        )
        self.assertEqual(self.survivor.terminate(LIMIT), 0)

    def move_while_survivor_is_down(self):
        """Moves the topic `moved` from broker 1 to broker 2, which then has the only copy of 20 records."""
        self.tool("topics", "--create", "--topic", "moved", "--replica-assignment", "1")
        self.produce("moved")
        self.stop_survivor("moved")
        plan = os.path.join(self.cluster.directory, "plan.json")
        with open(plan, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [2]}]}, file)
        self.tool("reassign-partitions", "--execute", "--reassignment-json-file", plan)
        old_log = os.path.join(data(self.cluster.nodes[1]), "moved-0")
        poll_until("the reassignment completes", lambda: not os.path.exists(old_log), LIMIT)
        self.produce("moved")

    def wait_for_status(self, *texts):
        """Waits until `status` prints all `texts`, and checks that it does not report a healthy cluster."""

        def shown():
            done = self.tool("status", check=False)
            return done if all(text in done.stdout for text in texts) else None

        self.assertNotEqual(poll_until(f"status prints {texts}", shown, LIMIT).returncode, 0)

    def set_aside(self, node, partition):
        """Returns the ID and the record values of the node's set-aside entry for a partition."""
        rows = [line.split() for line in run("set-aside", "list", "-c", node.config).stdout.splitlines()]
        (entry,) = [row[0] for row in rows if partition in row]
        exported = run("set-aside", "export", "-c", node.config, "--id", entry).stdout
        return entry, [json.loads(line)["value"].encode() for line in exported.splitlines()]

    def values(self, topic):
        return [value for _, value in read_all(self.cluster.bootstrap, topic, 0, LIMIT, log_level=0)]

    def start_offset(self, topic):
        return int(self.tool("get-offsets", "--topic", topic, "--time", "earliest").stdout.split(":")[-1])

    def test_recovery_names_a_broker_with_newer_metadata_and_keeps_all_records_with_that_metadata(self):
        self.begin_with_eager_deletion()
        self.move_while_survivor_is_down()
        self.kill(*self.lost)
        before = contents(data(self.survivor))
        refused = self.recover(self.survivor, "--yes", check=False)
        self.assertEqual((refused.returncode, contents(data(self.survivor))), (1, before))
        newest = self.cluster.nodes[int(re.search(r"Broker (\d) has newer metadata", refused.stderr)[1])]
        newest.kill()
        self.recover(self.survivor, "--yes", "--from", data(newest))
        self.serve(self.survivor, newest)
        self.assert_records_are_served()
        self.wait_for_status("recovery-unconfirmed", "brokers: 1, 2")

    def test_a_moved_replica_stays_set_aside_across_restarts_until_the_operator_confirms_the_recovery(self):
        _, second = self.begin_with_eager_deletion()
        self.move_while_survivor_is_down()
        self.kill(*self.lost)
        self.recover(self.survivor, "--yes", "--allow-older-metadata")
        self.serve(self.survivor)
        self.wait_for_status("recovery-unconfirmed", "broker 2 has moved-0 offsets 0 to 19", "confirm-recovery")
        self.kill(self.survivor, second)
        self.serve(self.survivor, second)
        time.sleep(self.GRACE)
        self.wait_for_status("brokers: 1, 2", "moved-0")
        self.assertIn("broker 2 has moved-0", self.confirm(check=False).stderr)
        entry, values = self.set_aside(second, "moved-0")
        self.assertEqual(values, self.records["moved"])
        where = ["-c", second.config, "--id", entry]
        run("set-aside", "restore", *where, "--topic", "moved", "--bootstrap-server", self.cluster.bootstrap)
        run("set-aside", "discard", *where)
        poll_until("the confirmation", lambda: self.confirm(check=False).returncode == 0, LIMIT)
        poll_until("a healthy cluster", lambda: self.tool("status", check=False).returncode == 0, LIMIT)
        self.assertEqual(self.values("moved"), self.records["moved"])
        self.assertIn("No running broker is waiting", self.confirm().stdout)

    def test_outdated_retention_and_cleanup_configs_delete_nothing_until_the_recovery_is_confirmed(self):
        self.begin_with_eager_deletion()
        # Each topic has an outdated config that deletes records, and a lost config that keeps them.
        configs = {
            "aged": ("retention.ms", "1", "-1"),
            "sized": ("retention.bytes", "0", "-1"),
            "compacted": ("cleanup.policy", "compact", "delete"),
            "corrected": ("retention.ms", "1", "-1"),
        }
        for topic, (name, outdated, _) in configs.items():
            self.cluster.create_topic(topic, segment_ms=1, min_cleanable_dirty_ratio=0, **{name: outdated})
        self.stop_survivor("corrected")
        for topic, (name, _, current) in configs.items():
            self.tool("configs", "--alter", "--topic", topic, "--add-config", f"{name}={current}")
        self.create("later")
        for topic in [*configs, *configs]:
            self.produce(topic)
        self.kill(*self.lost)
        self.recover(self.survivor, "--yes", "--allow-older-metadata")
        self.serve(self.survivor)
        self.wait_for_status("brokers: 1, 2", "later-0")
        time.sleep(self.GRACE)
        for topic in configs:
            self.assertEqual(self.values(topic), self.records[topic])
        self.tool("configs", "--alter", "--topic", "corrected", "--add-config", "retention.ms=-1")
        self.confirm("--allow-data-loss")
        # Retention can delete the records while a consumer reads them, so the test compares the log start offset.
        for topic in "aged", "sized":
            poll_until(f"{topic} loses records", lambda topic=topic: self.start_offset(topic) > 0, LIMIT)
        poll_until("compacted loses records", lambda: len(self.values("compacted")) < 20, LIMIT)
        self.assertEqual(self.values("corrected"), self.records["corrected"])

    def test_a_broker_that_returns_after_the_confirmation_keeps_its_records_until_a_second_confirmation(self):
        first, second = self.begin_with_eager_deletion()
        self.create("expired")
        self.create("aligned")
        self.move_while_survivor_is_down()
        # The recovered ISRs still contain the first broker, which misses the records from offset 10 on.
        self.assertEqual(first.terminate(LIMIT), 0)
        for topic in "orders", "expired", "expired", "aligned":
            self.produce(topic)
        expired_records = {topic: list(self.records[topic]) for topic in ("expired", "aligned")}
        self.kill(second, *self.lost)
        self.assertIn("2 (not checked)", self.recover(self.survivor, "--yes").stdout)
        self.serve(self.survivor, first)
        self.wait_for_status("recovery-unconfirmed")
        self.assertRegex(self.confirm().stdout, r"resume deleting records: 1\.\n.* were not examined.*: 2\.")
        self.assertEqual(self.values("orders"), self.records["orders"][:10])
        # The leader of `expired` reuses the offsets 10 to 19, and its retention then deletes all its records. The
        # leader therefore reports a divergence at offset 20, and the second broker must set its whole log aside.
        # The second broker's log of `aligned` ends exactly at offset 20, so that leader reports no divergence.
        for topic in expired_records:
            self.produce(topic)
            self.tool("configs", "--alter", "--topic", topic, "--add-config", "retention.ms=1")
        earliest = ("get-offsets", "--topic", "expired|aligned", "--time", "earliest")
        poll_until("both logs start at offset 20", lambda: self.tool(*earliest).stdout.count(":0:20") == 2, LIMIT)
        self.serve(second)
        # The leader of `orders` still has the shared records, so the second broker sets only the later records aside.
        self.wait_for_status(
            "brokers: 2;", "moved-0 offsets 0 to 19", "orders-0 offsets 10 to 19", "expired-0 offsets 0 to 29"
        )
        time.sleep(self.GRACE)
        self.assertEqual(self.set_aside(second, "moved-0")[1], self.records["moved"])
        for topic, records in expired_records.items():
            self.assertEqual(self.set_aside(second, f"{topic}-0")[1], records)
        self.assertEqual(self.values("orders") + self.set_aside(second, "orders-0")[1], self.records["orders"])
        self.confirm("--allow-data-loss")
        poll_until(
            "the truncated records expire",
            lambda: not re.search("orders-0|expired-0|aligned-0", run("set-aside", "list", "-c", second.config).stdout),
        )
        # A stray log never expires, as in Kafka.
        self.assertEqual(self.set_aside(second, "moved-0")[1], self.records["moved"])

    def test_the_log_of_a_topic_whose_undeletion_was_lost_is_set_aside_and_blocks_the_confirmation(self):
        _, second = self.begin_with_eager_deletion()
        self.create("revived")
        self.tool("topics", "--delete", "--topic", "revived")
        self.cluster.create_topic("afterwards")
        self.stop_survivor("afterwards")
        self.tool("topics", "--undelete", "--topic", "revived")
        self.produce("revived")
        self.kill(*self.lost)
        self.recover(self.survivor, "--yes", "--allow-older-metadata")
        self.serve(self.survivor)
        self.wait_for_status("broker 2 has revived-0 offsets 0 to 19")
        self.assertIn("revived-0", self.confirm(check=False).stderr)
        self.assertEqual(self.set_aside(second, "revived-0")[1], self.records["revived"])

    def test_remote_segments_and_deleted_topics_stay_until_the_recovery_is_confirmed(self):
        bucket = self.enterContext(tempfile.TemporaryDirectory())
        self.cluster = cluster = self.enterContext(TieredCluster(1, f"file://{bucket}", deleted_topic_retention_ms=0))
        node = cluster.start(LIMIT).nodes[1]
        topics = "expired", "disabled", "deleted"
        for topic in topics:
            cluster.create_tiered_topic(topic, 60)
        node.kill()
        self.recover(node, "--yes")
        self.serve(node)
        objects = [objects_in(bucket, topic) for topic in topics]
        cluster.alter_topic("expired", "retention.bytes=1")
        cluster.alter_topic("disabled", "remote.storage.enable=false,remote.log.delete.on.disable=true")
        self.tool("topics", "--delete", "--topic", "deleted")
        time.sleep(self.GRACE)
        self.assertEqual([objects_in(bucket, topic) for topic in topics], objects)
        self.wait_for_status("broker 1 has deleted-0")
        self.confirm("--allow-data-loss")
        for topic in topics:
            poll_until(f"{topic} loses its objects", lambda topic=topic: not objects_in(bucket, topic), LIMIT)
