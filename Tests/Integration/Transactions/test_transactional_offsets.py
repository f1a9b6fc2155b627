"""Tests transactional offset commits (KIP-447) and the markers that complete them.

The requests are encoded with kafka-python's message schemas, in every version. No transaction coordinator is involved.
"""

import os
import zlib

import kafka.protocol.consumer as consuming
import kafka.protocol.metadata as metadata
import kafka.protocol.producer as producing

from support.clients.group_case import GroupCase
from support.clients.raw_client import RawClient
from support.clients.request_specs import RequestSpec

NONE, UNKNOWN_TOPIC, NOT_LEADER, NOT_COORDINATOR, ILLEGAL_GENERATION = 0, 3, 6, 16, 22
UNKNOWN_MEMBER, METADATA_TOO_LARGE, UNSTABLE, BAD_EPOCH, FENCED_COORDINATOR = 25, 12, 88, 47, 52
LOADING = 14
OFFSETS = "__consumer_offsets"
TEXT = 30_000


class TransactionalOffsets(GroupCase):
    # A few commits fill a segment, and the cleaner compacts it as early as possible.
    PROPERTIES = {
        **GroupCase.PROPERTIES,
        "offsets_topic_num_partitions": 1,
        "offsets_topic_segment_bytes": 1 << 20,
        "offset_metadata_max_bytes": TEXT,
        "log_cleaner_backoff_ms": 100,
        "log_cleaner_min_cleanable_ratio": 0.01,
        "log_flush_offset_checkpoint_interval_ms": 200,
        # These tests never add the offsets to a transaction at the transaction coordinator.
        "transaction_partition_verification_enable": "false",
    }

    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        self.cluster.create_topic(self.name, 2, 3)
        self.producer = 1_000_000 + zlib.crc32(self.name.encode()) % 1_000_000

    def connect(self, node):
        connection = RawClient(self.cluster.port(node))
        self.addCleanup(connection.close)
        return connection

    def call(self, node, request, response, version):
        return self.connect(node).call_spec(RequestSpec(type(request), response, lambda _: request, None), version)

    def leader(self):
        """Waits for a running group coordinator and returns its node id. One node coordinates all groups."""
        found = []

        def is_ready_now():
            for node in [n for n, one in self.cluster.nodes.items() if one.process.poll() is None]:
                request = metadata.FindCoordinatorRequest(key=self.name, key_type=0)
                reply = self.call(node, request, metadata.FindCoordinatorResponse, 3)
                if reply.error_code == NONE:
                    found[:] = [reply.node_id]
                    return self.cluster.nodes[reply.node_id].process.poll() is None
            return False

        self.until(is_ready_now, "a coordinator")
        return found[0]

    def call_coordinator(self, send_request, *retriable):
        """Calls `send_request` with the coordinator and returns the result. Retries while it moves or loads."""
        responses = []

        def is_ready_now():
            responses[:] = [send_request(self.leader())]
            return responses[0] not in (NOT_COORDINATOR, NOT_LEADER, LOADING, *retriable)

        self.until(is_ready_now, "the response is not a retriable error")
        return responses[0]

    # Request helpers

    def commit(
        self,
        offset,
        version=3,
        group=None,
        topic=None,
        epoch=0,
        text="m",
        generation=-1,
        member="",
        instance=None,
        partition=0,
    ):
        """Sends TxnOffsetCommit and returns the partition's error code."""
        form = producing.TxnOffsetCommitRequest
        place = form.TxnOffsetCommitRequestTopic

        def send_request(node):
            request = form(
                transactional_id="t",
                group_id=group or self.name,
                producer_id=self.producer,
                producer_epoch=epoch,
                generation_id=generation,
                member_id=member,
                group_instance_id=instance,
                topics=[
                    place(
                        name=topic or self.name,
                        partitions=[
                            place.TxnOffsetCommitRequestPartition(
                                partition_index=partition,
                                committed_offset=offset,
                                committed_leader_epoch=-1,
                                committed_metadata=text,
                            )
                        ],
                    )
                ],
            )
            reply = self.call(node, request, producing.TxnOffsetCommitResponse, version)
            return reply.topics[0].partitions[0].error_code

        return self.call_coordinator(send_request)

    def end(
        self, commit=True, epoch=0, coordinator_epoch=0, topic=OFFSETS, partition=0, node=None, version=1, producer=None
    ):
        """Sends WriteTxnMarkers and returns the partition's error code."""
        form = producing.WriteTxnMarkersRequest
        marker = form.WritableTxnMarker

        def send_request(node):
            request = form(
                markers=[
                    marker(
                        producer_id=self.producer if producer is None else producer,
                        producer_epoch=epoch,
                        transaction_result=commit,
                        coordinator_epoch=coordinator_epoch,
                        topics=[marker.WritableTxnMarkerTopic(name=topic, partition_indexes=[partition])],
                    )
                ]
            )
            reply = self.call(node, request, producing.WriteTxnMarkersResponse, version)
            return reply.markers[0].topics[0].partitions[0].error_code

        return send_request(node) if node else self.call_coordinator(send_request)

    def fetched(self, stable=True, version=7):
        """Sends OffsetFetch and returns the error code and the offset of partition 0."""
        form = consuming.OffsetFetchRequest

        def send_request(node):
            if version < 8:
                request = form(
                    group_id=self.name,
                    topics=[form.OffsetFetchRequestTopic(name=self.name, partition_indexes=[0])],
                    require_stable=stable,
                )
                reply = self.call(node, request, consuming.OffsetFetchResponse, version)
                whole = reply
            else:
                groups = form.OffsetFetchRequestGroup
                request = form(
                    groups=[
                        groups(
                            group_id=self.name,
                            member_id=None,
                            member_epoch=-1,
                            topics=[groups.OffsetFetchRequestTopics(name=self.name, partition_indexes=[0])],
                        )
                    ],
                    require_stable=stable,
                )
                whole = self.call(node, request, consuming.OffsetFetchResponse, version).groups[0]
            if whole.error_code != NONE:
                return whole.error_code
            part = whole.topics[0].partitions[0]
            return part.error_code, part.committed_offset

        return self.call_coordinator(send_request)

    # Transactions

    def test_transactional_offsets_become_visible_only_after_commit(self):
        for version in (7, 8, 9):
            self.assertEqual(self.fetched(version=version), (NONE, -1))
        self.assertEqual(self.commit(5), NONE)
        for version in (7, 8, 9):
            self.assertEqual(self.fetched(version=version), (UNSTABLE, -1))
            self.assertEqual(self.fetched(stable=False, version=version), (NONE, -1))
        self.assertEqual(self.end(), NONE)
        for version in (7, 8, 9):
            self.assertEqual(self.fetched(version=version), (NONE, 5))
        self.assertEqual(self.commit(6), NONE)
        self.assertEqual(self.end(commit=False), NONE)
        self.assertEqual(self.fetched(), (NONE, 5))

    def test_every_version_of_txn_offset_commit_and_write_txn_markers_is_supported(self):
        connection = self.connect(1)
        versions = connection.versions()
        commits, markers = versions[28], versions[27]
        self.assertEqual([commits.start, commits.stop], [0, 7])
        self.assertEqual([markers.start, markers.stop], [1, 3])
        # Skip v5 and later, where the group coordinator adds the partition at the transaction coordinator.
        ours = [v for v in commits if v <= min(4, producing.TxnOffsetCommitRequest.max_version)]
        for offset, version in enumerate(ours, 1):
            self.assertEqual(self.commit(offset, version), NONE, version)
            marker = min(1 + version % 2, producing.WriteTxnMarkersRequest.max_version)
            self.assertEqual(self.end(version=marker), NONE, version)
            self.assertEqual(self.fetched(), (NONE, offset))

    def test_pending_transactional_offsets_survive_coordinator_failovers(self):
        """The transaction stays open across three coordinator failovers, and the last coordinator completes it."""
        self.assertEqual(self.commit(5), NONE)
        self.assertEqual(self.end(), NONE)
        self.assertEqual(self.commit(9), NONE)
        for _ in range(3):
            leader = self.leader()
            self.cluster.nodes[leader].kill()
            self.until(lambda: self.leader() != leader, "another coordinator")
            self.assertEqual(self.fetched(), (UNSTABLE, -1))
            self.assertEqual(self.fetched(stable=False), (NONE, 5))
            self.cluster.nodes[leader].start()
            self.cluster.nodes[leader].wait_ready()
        self.assertEqual(self.end(), NONE)
        self.assertEqual(self.fetched(), (NONE, 9))
        self.cluster.nodes[self.leader()].kill()
        self.assertEqual(self.fetched(), (NONE, 9))
        for node in self.cluster.nodes.values():
            if node.process.poll() is not None:
                node.start()
                node.wait_ready()

    def test_stale_producer_epochs_and_coordinator_epochs_are_rejected(self):
        self.assertEqual(self.commit(5, epoch=4), NONE)
        self.assertEqual(self.commit(6, epoch=3), BAD_EPOCH)
        self.assertEqual(self.end(epoch=3), BAD_EPOCH)
        self.assertEqual(self.fetched(), (UNSTABLE, -1))
        self.assertEqual(self.end(epoch=4, coordinator_epoch=7), NONE)
        self.assertEqual(self.end(epoch=4, coordinator_epoch=6), FENCED_COORDINATOR)
        # A duplicate marker has no effect.
        self.assertEqual(self.end(epoch=4, coordinator_epoch=7), NONE)
        self.assertEqual(self.fetched(), (NONE, 5))

    def test_invalid_txn_offset_commit_is_rejected_and_stores_no_offset(self):
        self.assertEqual(self.commit(5, topic="nowhere"), UNKNOWN_TOPIC)
        self.assertEqual(self.commit(5, partition=77), UNKNOWN_TOPIC)
        self.assertEqual(self.commit(5, generation=3, member="m"), ILLEGAL_GENERATION)
        self.assertEqual(self.commit(5, text="x" * (TEXT + 1)), METADATA_TOO_LARGE)
        # As in Kafka, the previous request has created the group.
        self.assertEqual(self.commit(5, generation=3, member="m"), UNKNOWN_MEMBER)
        self.assertEqual(self.fetched(), (NONE, -1))
        self.assertEqual(self.end(topic="nowhere"), UNKNOWN_TOPIC)
        self.assertEqual(self.end(partition=77), UNKNOWN_TOPIC)
        self.assertEqual(self.end(producer=-1), 49)
        other = next(n for n in self.cluster.nodes if n != self.leader())
        self.assertEqual(self.end(node=other), NOT_LEADER)

    def test_txn_offset_commit_from_an_unknown_member_is_rejected(self):
        member = self.librdkafka(self.name, self.name)
        self.until(lambda: member.poll(0.05) is None and member.assignment(), "the member has joined")
        self.assertEqual(self.commit(5, generation=99, member="m"), UNKNOWN_MEMBER)
        self.assertEqual(self.commit(5), NONE)
        self.assertEqual(self.end(), NONE)
        self.assertEqual(self.fetched(), (NONE, 5))
        member.close()

    def test_compaction_preserves_the_offsets_of_an_open_transaction(self):
        """Compaction preserves a transaction's offsets while it is open and after it has committed.

        In both phases the segments roll and are compacted, and a new coordinator loads the remaining records.
        """
        self.assertEqual(self.commit(5), NONE)
        own = self.producer
        for what in ((UNSTABLE, -1), (NONE, 5)):
            self.producer = own + 1
            for number in range(100):
                self.assertEqual(self.commit(number, text="x" * TEXT, group="filler"), NONE)
                self.assertEqual(self.end(), NONE)
            self.producer = own
            if what[0] == NONE:
                for node in self.cluster.nodes.values():
                    node.wait_for_write_back()
                # Compaction reduces six segments to the last record of each key.
                self.until(lambda: all(map(self.is_compact, self.cluster.nodes)), "all logs are compacted")
            leader = self.leader()
            self.cluster.nodes[leader].kill()
            self.until(lambda: self.leader() != leader, "another coordinator")
            self.assertEqual(self.fetched(), what)
            if what[0] == UNSTABLE:
                self.assertEqual(self.end(), NONE)
            self.cluster.nodes[leader].start()
            self.cluster.nodes[leader].wait_ready()

    def is_compact(self, node):
        directory = f"{self.cluster.nodes[node].properties['log.dirs']}/{OFFSETS}-0"
        with os.scandir(directory) as files:
            try:
                return sum(file.stat().st_size for file in files if file.name.endswith(".log")) < 100 * TEXT
            except FileNotFoundError:
                # The cleaner has just replaced the segment.
                return False
