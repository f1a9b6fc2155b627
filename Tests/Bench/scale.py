"""Measures memory, file descriptors, mappings and failover time with 10,000 partitions on each of three nodes."""

import os
import time

from failover_bench import rebalance
from lifecycle import restart_node, shown, wait_in_sync, write_everywhere
from support.cluster import Cluster
from usage import cpu, resident

TOPICS = [f"many-{number}" for number in range(10)]
EACH = 1_000
PARTITIONS = len(TOPICS) * EACH


def descriptors(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


def maps(pid):
    with open(f"/proc/{pid}/maps") as file:
        return sum(1 for _ in file)


def scale(table, runs):
    from confluent_kafka.admin import AdminClient, NewTopic

    with Cluster(3, auto_leader_rebalance_enable="false") as cluster:
        cluster.start()
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        began = time.monotonic()
        # Node 1 leads every partition, so killing it moves all leaders.
        assignment = [[1, 2, 3]] * EACH
        for name in TOPICS:
            admin.create_topics([NewTopic(name, EACH, replica_assignment=assignment)])[name].result(60)
        wait_in_sync(admin, TOPICS, PARTITIONS)
        table.row("create 10,000 partitions x 3, all in sync", time.monotonic() - began, "s")
        held(table, cluster, "never written")
        took = write_everywhere(cluster, TOPICS, EACH, linger=20)
        table.row("first acks=all record on each of them", took, "s")
        time.sleep(2)
        held(table, cluster, "a record in each")
        moves(table, cluster, runs)
        held(table, cluster, "after the moves")


def moves(table, cluster, runs):
    """Repeatedly kills node 1, restarts it, and moves leadership back to it."""
    from confluent_kafka.admin import AdminClient

    others = [cluster.nodes[2], cluster.nodes[3]]
    watcher = AdminClient({"bootstrap.servers": ",".join(f"127.0.0.1:{n.port}" for n in others)})
    watcher.list_topics(timeout=30)
    gone, back, given = [], [], []
    for _ in range(runs):
        cluster.nodes[1].kill()
        gone.append(until(lambda: all(p.leader in (2, 3) for p in shown(watcher, TOPICS))))
        back.append(restart_node(cluster.nodes[1]))
        wait_in_sync(watcher, TOPICS, PARTITIONS)
        began = time.monotonic()
        rebalance(cluster)
        until(lambda: all(p.leader == 1 for p in shown(watcher, TOPICS)))
        given.append(time.monotonic() - began)
    table.row("10,000 leaders of a killed node have moved", gone, "s", "< 3")
    table.row("the killed node serves again", back, "s")
    table.row("leader-election gives it 10,000 leaders back", given, "s")


def until(condition):
    """Polls until the condition is true, and returns the elapsed seconds."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > 60:
            raise AssertionError("leaders do not move")
    return time.monotonic() - began


def held(table, cluster, when):
    pids = [node.process.pid for node in cluster.nodes.values()]
    before = [cpu(pid) for pid in pids]
    time.sleep(5)
    used = [(cpu(pid) - start) * 20 for pid, start in zip(pids, before)]
    name = f"10,000 partitions, {when}: "
    table.row(name + "memory", [resident(pid) for pid in pids], "MB", "< 250", digits=0)
    table.row(name + "files", [descriptors(pid) for pid in pids], "", digits=0)
    table.row(name + "maps", [maps(pid) for pid in pids], "", digits=0)
    table.row(name + "CPU", used, "%", digits=1)
