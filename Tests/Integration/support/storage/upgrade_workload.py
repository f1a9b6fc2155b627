"""The workload of the upgrade drill, which covers plain, transactional, compacted and tiered topics, and its checks."""

import collections
import contextlib
import pathlib

from support.checker import Load, compare, read_topic
from support.cluster_state import read_partition
from support.connect.databases import eventually
from support.console.console_data import client_settings, commit, committed
from support.storage.backups import LIMIT, Bank
from support.storage.compacted import KeyedLoad, newest_in
from support.storage.mirrors import raw_batches, write
from support.storage.tiering import TIERED_TOPIC, value

# The partition counts of the topics that the backup and the mirror copy.
COPIED_TOPICS = {"load": 6, "ledger": Bank.PARTITIONS, "audit": 1, "table": 1, "archive": 1}
COMPACTED = {"cleanup_policy": "compact", "segment_ms": 2000, "min_cleanable_dirty_ratio": 0.01}
# More records than one segment of the tiered topic holds.
RECORDS_PER_UPLOAD = 30


def read(cluster, topic, partition=0):
    """Returns the committed records of a partition as (offset, key, value)."""
    messages = read_partition(client_settings(cluster), topic, partition)
    return [(message.offset(), message.key(), message.value()) for message in messages]


def live_keys(records):
    """Returns the latest value of each key that no tombstone has deleted."""
    latest = {key: data for _, key, data in records}
    return {key: data for key, data in latest.items() if data is not None}


def read_contents(cluster):
    """Returns the committed records of each copied topic by partition, and the offsets of two groups.

    Each cluster compacts by itself, so the compacted topic is reduced to its live keys.
    """
    contents = {group: committed(cluster, group) for group in ("readers", "auditor")}
    contents["table"] = live_keys(read(cluster, "table"))
    contents["load"] = read_topic(cluster.bootstrap, "load", COPIED_TOPICS["load"], LIMIT)
    for topic in ("ledger", "audit", "archive"):
        contents[topic] = [read(cluster, topic, partition) for partition in range(COPIED_TOPICS[topic])]
    return contents


def check_audit(contents):
    """Checks that the auditor has copied exactly the entries below its committed offsets, and each of them once."""
    partitions = enumerate(zip(contents["ledger"], contents["auditor"], strict=True))
    expected = [
        f"{partition}:{offset}".encode()
        for partition, (entries, committed_offset) in partitions
        for offset, _, _ in entries
        if offset < committed_offset
    ]
    assert sorted(entry for _, _, entry in contents["audit"][0]) == sorted(expected)


class UpgradeWorkload:
    """Writes to a `TieredCluster` in several periods, and tracks what the cluster has acknowledged."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.loads, self.banks, self.keyed = [], [], None
        self.kept_keys = set()
        self.archived = 0
        configs = {"table": COMPACTED, "archive": TIERED_TOPIC}
        for topic, partitions in COPIED_TOPICS.items():
            cluster.create_topic(topic, partitions, **configs.get(topic, {}))
        cluster.create_topic("expiring", **{**COMPACTED, "segment_ms": 100, "delete_retention_ms": 1})

    @contextlib.contextmanager
    def running(self):
        """Runs the producers for one period. No transaction is open afterwards."""
        bootstrap, name = self.cluster.bootstrap, f"p{len(self.loads)}"
        commit(self.cluster, ["readers"], "load", [len(self.loads) + 1])
        with contextlib.ExitStack() as producers:
            load = Load(bootstrap, "load", COPIED_TOPICS["load"], name, rate=500, **{"linger.ms": 50}).start()
            producers.callback(load.stop)
            self.keyed = KeyedLoad(bootstrap, "table", keys=10, size=10, rate=10)
            producers.callback(self.keyed.stop)
            bank = Bank(self.cluster, call_timeout=LIMIT)
            producers.callback(bank.stop)
            bank.start(bank.teller, bank.auditor)
            self.loads.append(load)
            self.banks.append(bank)
            self.wait_for_progress()
            yield
            self.wait_for_progress()
        assert (load.failed, self.keyed.failed) == ([], [])
        # A new producer aborts the transaction that its predecessor may have left open.
        bank.producer("teller")
        bank.producer("auditor")

    def wait_for_progress(self):
        """Waits for further acknowledgements of each producer. One of five consecutive transfers is aborted."""
        bank = self.banks[-1]
        transfers, audited, updates = bank.transfers, bank.audited, self.keyed.count
        self.loads[-1].wait_acknowledged(500, LIMIT)
        eventually(lambda: bank.transfers >= transfers + 5, "further transactions")
        eventually(lambda: bank.audited > audited, "a further transactional offset commit")
        eventually(lambda: self.keyed.count >= updates + self.keyed.keys, "an update of each key")

    def write_key(self, topic, key, data):
        error = write(self.cluster, topic, [data], key=key)
        assert error is None, error

    def delete_key_and_fill_segment(self):
        """Deletes an earlier key of the compacted topic, adds two keys, and closes a segment of the tiered topic."""
        if self.kept_keys:
            key = min(self.kept_keys)
            self.write_key("table", key, None)
            self.kept_keys.remove(key)
        for suffix in "ab":
            key = f"once-{self.archived}{suffix}".encode()
            self.write_key("table", key, "0:")
            self.kept_keys.add(key)
        self.cluster.fill("archive", range(self.archived, self.archived + RECORDS_PER_UPLOAD))
        self.archived += RECORDS_PER_UPLOAD

    def add_expiring_key(self):
        self.write_key("expiring", b"deleted", "0:")

    def expire_tombstone(self):
        """Deletes the key of `add_expiring_key`, and waits until compaction has also removed the tombstone."""
        self.write_key("expiring", b"deleted", None)

        def is_removed():
            self.write_key("expiring", b"filler", "0:")
            return all(key != b"deleted" for _, key, _ in read(self.cluster, "expiring"))

        eventually(is_removed, "the removal of the tombstone")

    def is_expired_key_gone(self):
        """Whether no replica has the key of `expire_tombstone` in its segments. Each call lets a segment close."""
        self.write_key("expiring", b"filler", "0:")
        replicas = (raw_batches(node, "expiring") for node in self.cluster.nodes.values())
        return not any(b"deleted" in batch for batches in replicas for batch in batches.values())

    def has_record_only_in_journal(self):
        """Whether an acknowledged record of the plain topic is in no segment file of the stopped nodes."""
        load = self.loads[-1]

        def is_in_segment(partition):
            newest = f"{load.name}:{max(load.acknowledged[partition].copy())}".encode()
            segments = pathlib.Path(self.cluster.directory).glob(f"node-*/data/load-{partition}/*.log")
            return any(newest in segment.read_bytes() for segment in segments)

        return not all(map(is_in_segment, range(load.partitions)))

    def check(self):
        """Compares the cluster with the acknowledgements, and returns the result of `read_contents`."""
        self.cluster.wait_until_tiered("archive")
        eventually(lambda: read(self.cluster, "table")[0][0] > 0, "the compaction of the table")
        contents = read_contents(self.cluster)
        assert contents["readers"] == [len(self.loads)]
        compare(self.loads, contents["load"])
        self.check_transactions(contents["ledger"])
        check_audit(contents)
        self.keyed.check(newest_in(contents["table"].items()))
        assert {key for key in contents["table"] if key.startswith(b"once")} == self.kept_keys
        eventually(self.is_expired_key_gone, "each replica to remove the key whose tombstone has expired")
        is_complete = contents["archive"] == [[(number, None, value(number)) for number in range(self.archived)]]
        assert is_complete, f"the tiered topic differs from the {self.archived} acknowledged records"
        return contents

    def check_transactions(self, ledger):
        """Checks that exactly the committed transfers are visible, and each of them once."""
        tellers = collections.defaultdict(lambda: collections.defaultdict(list))
        for _, key, amount in sum(ledger, []):
            teller, number = key.split(b"/")
            tellers[teller][int(number)].append(int(amount))
        # The first transfer of each teller writes to partition 0, which therefore lists the tellers in order.
        for bank, transfers in zip(self.banks, tellers.values(), strict=True):
            expected = {number: [-7, 7] for number in range(bank.transfers) if number % 5 != 4}
            # A teller that is stopped may not finish its last transfer.
            if bank.transfers - 1 not in transfers:
                expected.pop(bank.transfers - 1, None)
            assert {number: sorted(amounts) for number, amounts in transfers.items()} == expected
