"""Restarts three nodes with 100,000 replicas one after the other, while a producer writes to one of the topics.

The benchmark fails if the controller fences a running broker, if the quorum has a term that no restart of its leader
explains, or if an acknowledged record is lost. Every partition contains a record. The log directories are in memory,
because creating and deleting their files on a disk takes much longer than the restarts.
"""

import collections
import contextlib
import math
import os
import re
import subprocess
import tempfile
import time
import unittest.mock
import urllib.request

from support.checker import Load, check
from support.clients.raw_client import RawClient, batch, decode, frame, produce_fields, record
from support.cluster import Cluster, many_descriptors, run

REPLICAS = 100_000
PARTITIONS_PER_TOPIC = 1_000
LOAD_PARTITIONS, LOAD_RATE = 24, 1_000
# The limit of every wait, in seconds.
TIMEOUT = 300
# A batch header has 61 bytes.
FIRST_RECORD = 61
# The controller and the fenced broker both log this event. Only the controller's event has the field `broker`.
FENCING = re.compile(r" brokerFenced\b(?: broker=(\d+))?")


def wait_until(condition, what):
    """Polls `condition`, and retries after a network error. A node that lacks file descriptors closes connections."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        cause = ""
        try:
            if condition():
                return
        except OSError as error:
            cause = f": {error}"
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {TIMEOUT} s while waiting until {what}{cause}")
        time.sleep(0.5)


@contextlib.contextmanager
def temporary_files_in_memory():
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8g,nr_inodes=0", "tmpfs", directory], check=True)
        try:
            with unittest.mock.patch.object(tempfile, "tempdir", directory):
                yield
        finally:
            subprocess.run(["umount", "--lazy", directory], check=True)


def call(cluster, number, api, version, **fields):
    with RawClient(cluster.port(number), timeout=TIMEOUT) as client:
        client.send(frame(api, version, **fields))
        return decode(api, version, client.poll())


def partitions_by_leader(cluster, topic):
    """Returns the indexes of a topic's partitions by leader. The result is empty while a partition has no leader."""
    (described,) = call(cluster, 1, "Metadata", 7, Topics=[{"Name": topic}], AllowAutoTopicCreation=False)["Topics"]
    leaders = collections.defaultdict(list)
    for partition in described["Partitions"]:
        leaders[partition["LeaderId"]].append(partition["PartitionIndex"])
    return {} if -1 in leaders else leaders


def fill(cluster, topic):
    """Writes the topic's name to each of its partitions. Returns whether all partitions have acknowledged it."""
    data, leaders, errors = batch(record(topic.encode()), 1), partitions_by_leader(cluster, topic), []
    for leader, indexes in leaders.items():
        fields = produce_fields(topic, [(index, data) for index in indexes])
        (response,) = call(cluster, leader, "Produce", 8, **fields)["Responses"]
        errors += [result["ErrorCode"] for result in response["PartitionResponses"]]
    return leaders and not any(errors)


def is_filled(cluster, topic, count):
    """Returns whether all `count` partitions of the topic start with the record that `fill` has written."""
    found = 0
    for leader, indexes in partitions_by_leader(cluster, topic).items():
        wanted = [{"Partition": index, "FetchOffset": 0, "PartitionMaxBytes": 1024} for index in indexes]
        (response,) = call(cluster, leader, "Fetch", 4, Topics=[{"Topic": topic, "Partitions": wanted}])["Responses"]
        logs = [(partition["Records"] or b"")[FIRST_RECORD:] for partition in response["Partitions"]]
        found += sum(log.startswith(record(topic.encode())) for log in logs)
    return found == count


def has_caught_up(node):
    """Returns whether the node is ready, which includes that its replicas have joined their ISRs."""
    url = f"http://127.0.0.1:{node.cluster.http_port(node.number)}/ready"
    with urllib.request.urlopen(url, timeout=30) as response:
        return response.status == 200


def is_fully_replicated(cluster):
    arguments = ["--bootstrap-server", cluster.bootstrap, "--describe", "--under-replicated-partitions"]
    return not run("topics", *arguments, timeout=TIMEOUT).stdout.strip()


def quorum_state(cluster):
    """Returns the ID and the term of the quorum's leader."""
    status = run("metadata-quorum", "--bootstrap-server", cluster.bootstrap, "describe", "--status", timeout=TIMEOUT)
    return tuple(int(re.search(rf"{name}:\s+(\d+)", status.stdout)[1]) for name in ("LeaderId", "LeaderEpoch"))


class Logs:
    """Reads the nodes' logs incrementally, and collects the lines about the fencing of running brokers."""

    def __init__(self, cluster):
        self.positions = dict.fromkeys(cluster.nodes.values(), 0)
        self.line_count, self.fencings, self.elections = 0, [], []

    def read(self, restarted=None):
        """Reads the new lines. In these lines, only the broker with the ID `restarted` may have been fenced."""
        for node, position in self.positions.items():
            with open(node.log, errors="replace") as file:
                file.seek(position)
                lines = file.read().splitlines()
                self.positions[node] = file.tell()
            self.line_count += len(lines)
            for line in lines:
                if (match := FENCING.search(line)) and int(match[1] or node.number) != restarted:
                    self.fencings.append(f"node {node.number}: {line}")
                if " quorumLeaderChanged " in line:
                    self.elections.append(f"node {node.number}: {line}")


def restart(cluster, node, logs):
    """Restarts a node, and returns the seconds until it has stopped, until it serves, and until it has caught up."""
    logs.read()
    began = time.monotonic()
    if status := node.terminate(TIMEOUT):
        raise AssertionError(f"node {node.number} exited with the status {status}")
    stopped = time.monotonic()
    node.start()
    wait_until(node.is_ready, f"node {node.number} serves clients")
    serving = time.monotonic()
    logs.read(restarted=node.number)
    wait_until(lambda: has_caught_up(node), f"node {node.number} has caught up")
    wait_until(lambda: is_fully_replicated(cluster), "all ISRs are full")
    return stopped - began, serving - stopped, time.monotonic() - serving


def create_topics(cluster, replicas):
    """Creates and fills the idle topics, and returns their numbers of partitions by name."""
    total = math.ceil(replicas / 3)
    starts = range(0, total, PARTITIONS_PER_TOPIC)
    topics = {f"idle-{start}": min(PARTITIONS_PER_TOPIC, total - start) for start in starts}
    for topic, count in topics.items():
        # The records have an old timestamp, so the topics must not have a retention time.
        cluster.create_topic(topic, count, retention_ms=-1)
        wait_until(lambda topic=topic: fill(cluster, topic), f"all partitions of {topic} have a record")
    return topics


def measure(report, replicas):
    with many_descriptors(), temporary_files_in_memory(), Cluster(3) as cluster, contextlib.ExitStack() as stack:
        cluster.start()
        logs, began, (_, planned_term) = Logs(cluster), time.monotonic(), quorum_state(cluster)
        cluster.create_topic("orders", LOAD_PARTITIONS)
        topics = create_topics(cluster, replicas)
        report.row(f"create and fill {replicas:,} replicas", time.monotonic() - began, "s", digits=1)
        settings = {"message.timeout.ms": TIMEOUT * 1000, "log_level": 0}
        load = Load(cluster.bootstrap, "orders", LOAD_PARTITIONS, rate=LOAD_RATE, **settings).start()
        stack.callback(load.abandon)
        load.wait_each_partition(TIMEOUT)
        logs.read()
        began, earlier_lines, durations = time.monotonic(), logs.line_count, []
        for node in cluster.nodes.values():
            planned_term += quorum_state(cluster)[0] == node.number
            durations.append(restart(cluster, node, logs))
            load.wait_each_partition(TIMEOUT)
        load.stop(TIMEOUT)
        unplanned = quorum_state(cluster)[1] - planned_term
        logs.read()
        for name, seconds in zip(("a node stops", "it serves again", "then all ISRs are full"), zip(*durations)):
            report.row(f"rolling restart: {name}", list(seconds), "s", digits=1)
        report.row("longest gap in a partition's acknowledgements", load.longest_gap(began), "s", digits=1)
        for name, count in (
            ("log lines of all nodes", logs.line_count - earlier_lines),
            ("open files of node 1", len(os.listdir(f"/proc/{cluster.nodes[1].process.pid}/fd"))),
            ("log lines about a fenced running broker", len(logs.fencings)),
            ("unplanned quorum terms", unplanned),
            ("records that the producer could not write", len(load.failed)),
        ):
            report.row(name, count, "", digits=0)
        acknowledged = check(cluster.bootstrap, [load])["acknowledged"]
        for topic, count in topics.items():
            wait_until(lambda topic=topic, count=count: is_filled(cluster, topic, count), f"{topic} has its records")
        report.row("acknowledged records, all read back", acknowledged + sum(topics.values()), "", digits=0)
        if logs.fencings or unplanned > 0 or load.failed:
            print(*logs.fencings, *logs.elections, *load.failed[:5], sep="\n")
            raise AssertionError("a running broker was fenced, the quorum had an unplanned term, or a record failed")
