"""Measures the web console with 10,000 partitions and 1,000 groups, and its cost to a produce workload."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cells import Load
from loads import MartletCluster, send
from support.cluster import PORT_BASE
from support.console.console_client import ConsoleClient
from usage import cpu, prefault_memory, resident

TOPICS, EACH, GROUPS = 100, 100, 1_000
# A run should last about as long as the console's sampling interval, which is 23 s for this cluster.
WORKLOADS = [Load(records=7_000_000), Load(records=50_000_000, size=100)]


class OpenPage(threading.Thread):
    """A thread that polls the console as an open cluster page does, for the duration of its `with` block."""

    def __init__(self, console):
        super().__init__()
        self.console, self.is_closed, self.failure = console, threading.Event(), None

    def run(self):
        version, polls = "", 0
        try:
            while not self.is_closed.wait(1 if version else 0):
                version = self.console.get("cluster", since=version)["version"]
                self.console.get("timeline", limit=4)
                if polls % 5 == 0:
                    self.console.get("balancer")
                polls += 1
        except (AssertionError, OSError) as error:
            self.failure = error

    def __enter__(self):
        self.start()

    def __exit__(self, *_):
        self.is_closed.set()
        self.join()
        assert not self.failure, self.failure


def populate(servers):
    from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
    from confluent_kafka.admin import AdminClient, NewTopic

    admin, producer = AdminClient({"bootstrap.servers": servers}), Producer({"bootstrap.servers": servers})
    for number in range(TOPICS):
        admin.create_topics([NewTopic(f"topic-{number}", EACH)])[f"topic-{number}"].result(120)
    for number in range(GROUPS):
        producer.produce(f"topic-{number % TOPICS}", "unread", partition=number // TOPICS)
    assert producer.flush(120) == 0
    for number in range(GROUPS):
        offsets = [TopicPartition(f"topic-{number % TOPICS}", partition, 0) for partition in range(10)]
        for future in admin.alter_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(f"group-{number}", offsets)]
        ).values():
            future.result(120)


def seconds(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


def produce(sides, load):
    """Runs the workload against all brokers at the same time, and returns each broker's CPU seconds."""
    before = [cpu(side.pids[0]) for side in sides]
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda side: send(load, side.servers, "workload", None), sides))
    return [cpu(side.pids[0]) - earlier for side, earlier in zip(sides, before)]


def added_cpu(watched, unwatched, load):
    """Returns the percentage by which an open page raises the CPU time of a broker over that of an identical broker.

    The CPU time of one broker varies by a factor of two between consecutive runs on a virtual machine, mostly in the
    page cache. Two brokers that run at the same time have the same conditions.
    """
    sides = [watched, unwatched]
    for side in sides:
        # Restarting the node stops the console's sampling from the previous run.
        side.cluster.kill_and_restart(300)
        side.create("workload", load)
    prefault_memory(2 * load.volume)
    # The page opens when the workload starts, so the result includes the console's first and most expensive sample.
    with OpenPage(ConsoleClient(watched.cluster.http_port(1))):
        with_page, without_page = produce(sides, load)
    for side in sides:
        side.delete("workload")
    return 100 * (with_page / without_page - 1)


def cost(table, runs, name, prepare):
    """Measures the broker CPU time that an open console page adds. The two brokers swap roles after each run."""
    with MartletCluster(1) as first, MartletCluster(1, port_base=PORT_BASE + 10) as second:
        sides = [first, second]
        for side in sides:
            prepare(side.servers)
        for load in WORKLOADS:
            added = [added_cpu(sides[run % 2], sides[1 - run % 2], load) for run in range(runs)]
            table.row(f"open console, {name}, {load.size} B: added CPU", added, "%", "<= 10", digits=1)


def pages(table, runs):
    with MartletCluster(1) as side:
        populate(side.servers)
        console, pid = ConsoleClient(side.cluster.http_port(1)), side.pids[0]
        memory = resident(pid)
        table.row("console, 10,000 partitions: first request", seconds(lambda: console.get("cluster")), "s", "~1")
        table.row(
            "console, 1,000 groups: until all lags are known",
            seconds(
                lambda: console.wait(
                    "groups", lambda found: sum(group["lag"] == 10 for group in found["groups"]) == GROUPS
                )
            ),
            "s",
        )
        for route, query in [
            ("cluster", {}),
            ("timeline", {}),
            ("topics", {}),
            ("groups", {}),
            ("topic", {"name": "topic-1"}),
            ("group", {"id": "group-1"}),
            ("records", {"topic": "topic-1"}),
        ]:
            # The pause lets the cached responses of the cluster expire.
            times = [time.sleep(1.1) or seconds(lambda: console.get(route, **query)) for _ in range(runs)]
            table.row(f"console, 10,000 partitions: /api/{route}", times, "s", "~1", digits=3)
        before = cpu(pid)
        with OpenPage(console):
            time.sleep(30)
        table.row(
            "console, 10,000 partitions: CPU with an open page", 100 * (cpu(pid) - before) / 30, "% core", digits=1
        )
        table.row("console, 10,000 partitions: added memory", resident(pid) - memory, "MB", digits=0)


def measure(table, runs):
    pages(table, runs)
    cost(table, runs, "6 partitions", lambda _: None)
    cost(table, runs, "10,000 partitions", populate)
