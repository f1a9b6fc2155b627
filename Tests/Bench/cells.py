"""The workloads of `make bench`: a baseline, and variants that change one aspect of it."""

from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Load:
    """The parameters of a workload. The defaults are the baseline."""

    # One of produce, fetch, catch-up (a follower replicates the whole log), or echo (end to end, from a producer to a
    # consumer at the log end).
    way: str = "produce"
    # One of martlet (Martlet's perf tools), librdkafka (client.c), java (java_load.py), or none (one prebuilt batch,
    # sent repeatedly).
    client: str = "martlet"
    records: int = 1_000_000
    size: int = 1024
    partitions: int = 6
    nodes: int = 1
    replication: int = 1
    # The value of the topic config flush.before.ack.
    durable: bool = False
    acks: str = "1"
    batch: int = 131_072
    linger: int = 5
    compression: str = "none"
    # Records per second, or 0 for no limit.
    rate: int = 0
    clients: int = 1
    # Whether each record has its own key, so that consecutive records go to different partitions.
    keyed: bool = False
    # If this is not 0, each record gets one of this many keys at random. Only Martlet's perf tools support this.
    random_keys: int = 0
    # Whether the log is evicted from the page cache first, so that fetches read from disk.
    cold: bool = False
    # Whether the client connects with TLS. Only Martlet's perf tools and the clusters of apache_kafka.py support this.
    tls: bool = False
    # The duration of each transaction in milliseconds, or 0 for none. Only Martlet's perf tools support this.
    transaction_ms: int = 0
    # More `name=value` arguments for client.c.
    arguments: tuple = ()

    @property
    def volume(self):
        """Gigabytes of values that one client writes or reads."""
        return self.records * self.size / 1e9


@dataclass(frozen=True)
class Cell:
    name: str
    load: Load
    # Whether the plot shows this cell's throughput over time. Latencies are plotted for every fixed-rate workload.
    is_drawn: bool = False


BASE = "1 KiB, 6 partitions, 1 node, acks=1"


def _cell(name, is_drawn=False, **changes):
    return Cell(name, replace(Load(), **changes), is_drawn)


def _one_at_a_time(name, **changes):
    return _cell(
        name, client="librdkafka", nodes=3, replication=3, acks="all", linger=0, rate=2000, records=10_000, **changes
    )


def _echo(rate):
    return _cell(
        f"producer to consumer, {rate:,}/s",
        way="echo",
        client="librdkafka",
        rate=rate,
        linger=1,
        records=min(3 * rate, 100_000),
    )


CELLS = [
    _cell(BASE, is_drawn=True),
    _cell("the same, librdkafka", client="librdkafka", is_drawn=True),
    _cell("batches of up to 1 MB", batch=1_000_000),
    _cell("batches made before", client="none"),
    _cell("records of 100 B", size=100, records=5_000_000),
    # A client that encodes this many records competes with the broker for CPUs and CPU caches.
    _cell("records of 100 B, made before", client="none", size=100, records=10_000_000),
    _cell("records of 64 KiB", size=65_536, records=15_000),
    _cell("lz4", compression="lz4", records=500_000),
    _cell("1 partition", partitions=1),
    _cell("100 partitions", partitions=100),
    _cell("1,000 partitions", partitions=1000),
    _cell("10 producers", client="librdkafka", clients=10),
    _cell("200 producers", client="librdkafka", clients=200),
    _cell("acks=all", acks="all"),
    _cell("durable", durable=True, is_drawn=True),
    _cell("3 nodes, replication 3, acks=1", nodes=3, replication=3),
    _cell("3 nodes, replication 3, acks=all", nodes=3, replication=3, acks="all"),
    _cell("3 nodes, replication 3, acks=all, durable", nodes=3, replication=3, acks="all", durable=True, is_drawn=True),
    _one_at_a_time("3 nodes, acks=all, 2,000/s one by one"),
    *(_one_at_a_time(f"the same one by one, {count:,} partitions", partitions=count) for count in (100, 1_000)),
    _one_at_a_time("3 nodes, acks=all, 2,000/s one by one, durable", durable=True),
    _cell("fetch", way="fetch"),
    _cell("fetch, librdkafka", way="fetch", client="librdkafka", is_drawn=True),
    _cell("fetch, 10 consumers", way="fetch", client="librdkafka", clients=10, records=200_000),
    _cell("fetch, from the disk", way="fetch", cold=True),
    _cell("a follower catches up", way="catch-up", nodes=3, replication=3),
    *map(_echo, (1_000, 5_000, 20_000, 50_000)),
]


def _replicated(name, **changes):
    return _cell(f"3 nodes, acks=all, {name}", nodes=3, replication=3, acks="all", **changes)


_STEADY_ECHO = {"way": "echo", "client": "librdkafka", "rate": 5_000, "records": 20_000}

# The workloads of the comparison with Apache Kafka.
KAFKA_CELLS = [
    _cell("produce, 1 KiB records"),
    _cell("produce, 100 B records", size=100, records=4_000_000),
    _cell("fetch", way="fetch"),
    _cell("produce over TLS", tls=True),
    _cell("fetch over TLS", way="fetch", tls=True),
    _replicated("not synced", records=400_000),
    _replicated("synced", records=400_000, durable=True),
    _replicated("transactions of 100 ms", records=400_000, transaction_ms=100),
    _replicated("end to end, not synced", **_STEADY_ECHO),
    _replicated("end to end, synced", durable=True, **_STEADY_ECHO),
]
