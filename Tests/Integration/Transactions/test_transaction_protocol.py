"""Tests the guarantees of `transaction.version` 2 (KIP-890) with requests encoded by kafka-python's message schemas."""

import re
import select
import time

import kafka.protocol.admin as administering
import kafka.protocol.consumer as consuming
import kafka.protocol.metadata as metadata
import kafka.protocol.producer as producing
from kafka.record.memory_records import MemoryRecordsBuilder

from support.clients.group_case import GroupCase
from support.clients.raw_client import RawClient, produce_fields
from support.clients.request_specs import NO_TOPIC_ID, RequestSpec

NONE, NOT_LEADER, LOADING, NOT_COORDINATOR, NOT_ENOUGH_REPLICAS = 0, 6, 14, 16, 19
TOPIC_DENIED, INVALID_REQUEST = 29, 42
OUT_OF_ORDER, BAD_EPOCH, BAD_STATE, BAD_PRODUCER, CONCURRENT = 45, 47, 48, 49, 51
NO_TRANSACTIONAL_ID, FENCED, ABORTABLE = 53, 90, 120
RETRIABLE_ERRORS = (15, NOT_LEADER, LOADING, NOT_COORDINATOR, NOT_ENOUGH_REPLICAS, CONCURRENT)
# The time for which the coordinator delays a request while the markers of the previous transaction are written.
MARKER_TIMEOUT_SECONDS = 0.2


class TransactionProtocol(GroupCase):
    def setUp(self):
        self.name = self.id().split(".")[-1].replace("test_", "")
        self.cluster.create_topic(self.name, 1, 3)
        self.transaction = self.name
        self.producer, self.epoch, self.sequence = -1, -1, 0
        for node in self.cluster.nodes:
            self.until(lambda node=node: self.has_topic(node), "every node has the topic's metadata")
        # A node that an earlier test has killed or paused coordinates no transactions until a preferred election.
        self.restore_coordinators()

    def has_topic(self, node):
        """Returns True if the node has the topic in its metadata."""
        topic = metadata.MetadataRequest.MetadataRequestTopic(name=self.name, topic_id=NO_TOPIC_ID)
        request = metadata.MetadataRequest(topics=[topic], allow_auto_topic_creation=False)
        return self.call(node, request, metadata.MetadataResponse, 9).topics[0].error_code == NONE

    def call(self, node, request, response, version):
        connection = RawClient(self.cluster.port(node))
        try:
            return connection.call_spec(RequestSpec(type(request), response, lambda _: request, None), version)
        finally:
            connection.close()

    def call_coordinator(self, key, kind, send_request):
        """Calls `send_request` with the coordinator of `key`, with retries. Returns (error code, response)."""
        responses = []

        def is_ready_now():
            request = metadata.FindCoordinatorRequest(key=key, key_type=kind)
            found = self.call(1, request, metadata.FindCoordinatorResponse, 3)
            if found.error_code != NONE:
                return False
            responses[:] = [send_request(found.node_id)]
            return responses[0][0] not in RETRIABLE_ERRORS

        self.until(is_ready_now, "the response is not a retriable error")
        return responses[0]

    def begin(self):
        """Sends InitProducerId and stores the producer id and epoch."""

        def send_request(node):
            request = producing.InitProducerIdRequest(
                transactional_id=self.transaction, transaction_timeout_ms=60_000, producer_id=-1, producer_epoch=-1
            )
            reply = self.call(node, request, producing.InitProducerIdResponse, 5)
            return reply.error_code, reply

        error, reply = self.call_coordinator(self.transaction, 1, send_request)
        self.assertEqual(error, NONE)
        self.producer, self.epoch, self.sequence = reply.producer_id, reply.producer_epoch, 0

    def end_request(self, commit, epoch=None):
        return producing.EndTxnRequest(
            transactional_id=self.transaction,
            producer_id=self.producer,
            producer_epoch=self.epoch if epoch is None else epoch,
            committed=commit,
        )

    def end(self, commit=True, epoch=None, version=5):
        """Sends EndTxn and returns the error code. From v5, adopts the producer id and epoch in the response."""

        def send_request(node):
            reply = self.call(node, self.end_request(commit, epoch), producing.EndTxnResponse, version)
            return reply.error_code, reply

        error, reply = self.call_coordinator(self.transaction, 1, send_request)
        if error == NONE and version >= 5:
            self.producer, self.epoch, self.sequence = reply.producer_id, reply.producer_epoch, 0
        return error

    def one_record(self, value, epoch=None, sequence=None, name=True):
        """Builds a Produce request with one transactional record."""
        builder = MemoryRecordsBuilder(magic=2, compression_type=0, batch_size=1 << 20)
        builder.set_producer_state(
            self.producer, self.epoch if epoch is None else epoch, self.sequence if sequence is None else sequence, True
        )
        builder.append(timestamp=int(time.time() * 1000), key=None, value=value)
        builder.close()
        data = producing.ProduceRequest.TopicProduceData
        request = producing.ProduceRequest(
            transactional_id=self.transaction if name else None,
            acks=-1,
            timeout_ms=5000,
            topic_data=[
                data(
                    name=self.name,
                    topic_id=NO_TOPIC_ID,
                    partition_data=[data.PartitionProduceData(index=0, records=bytes(builder.buffer()))],
                )
            ],
        )
        return RequestSpec(type(request), producing.ProduceResponse, lambda _: request, None)

    @staticmethod
    def error_of(reply):
        return reply.responses[0].partition_responses[0].error_code

    def produce(self, value, version=12, epoch=None, sequence=None, name=True):
        """Produces one transactional record and returns the partition's error code."""
        responses = []

        def is_ready_now():
            spec = self.one_record(value, epoch, sequence, name)
            reply = self.call(self.cluster.leader(self.name, 0), spec.make(version), producing.ProduceResponse, version)
            responses[:] = [self.error_of(reply)]
            return responses[0] not in RETRIABLE_ERRORS

        self.until(is_ready_now, "the response is not a retriable error")
        if responses[0] == NONE:
            self.sequence += 1
        return responses[0]

    def read(self, count):
        """Returns the first `count` values that a read_committed consumer receives."""
        from confluent_kafka import Consumer, TopicPartition

        consumer = Consumer(
            {"bootstrap.servers": self.cluster.bootstrap, "group.id": "unused", "isolation.level": "read_committed"}
        )
        consumer.assign([TopicPartition(self.name, 0, 0)])
        found = [value for _, _, value in self.read_from(consumer, count)]
        consumer.close()
        return found

    def read_from(self, consumer, count):
        return super().read([consumer], count)

    def test_produce_adds_the_partition_to_the_transaction_and_end_txn_bumps_the_epoch(self):
        self.begin()
        for turn, commit in enumerate([True, False, True]):
            self.assertEqual(self.epoch, turn)
            self.assertEqual(self.produce(b"%d-a" % turn), NONE)
            self.assertEqual(self.produce(b"%d-b" % turn), NONE)
            self.assertEqual(self.end(commit), NONE)
        self.assertEqual(self.read(4), [b"0-a", b"0-b", b"2-a", b"2-b"])

    def test_a_leader_adds_all_partitions_of_a_produce_request_with_few_requests(self):
        def requests():
            pattern = r'kafka_network_requestmetrics_requests_total\{.*request="AddPartitionsToTxn".*\} (\d+)'
            return sum(map(int, re.findall(pattern, self.cluster.nodes[coordinator].metrics())))

        self.begin()
        coordinator, count = self.coordinator(), 40
        leader = next(node for node in self.cluster.nodes if node != coordinator)
        self.name += "-wide"
        data = self.one_record(b"value").make(12).topic_data[0].partition_data[0].records
        with RawClient(self.cluster.port(leader)) as client:
            replicas = [{"PartitionIndex": index, "BrokerIds": [leader]} for index in range(count)]
            topic = {"Name": self.name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": replicas}
            client.call("CreateTopics", 7, TimeoutMs=30_000, Topics=[topic])
            self.until(lambda: self.has_topic(leader) and self.has_topic(coordinator), "both nodes have the topic")
            before = requests()
            fields = produce_fields(self.name, [(index, data) for index in range(count)])
            (topic,) = client.call("Produce", 12, TransactionalId=self.transaction, **fields)["Responses"]
        self.assertEqual([each["ErrorCode"] for each in topic["PartitionResponses"]], count * [NONE])
        self.until(lambda: requests() > before, "the coordinator has counted the requests")
        self.assertLessEqual(requests() - before, count // 4)
        self.assertEqual(self.end(), NONE)

    def test_late_produce_with_an_old_epoch_does_not_join_the_next_transaction(self):
        self.begin()
        self.assertEqual(self.produce(b"in time"), NONE)
        self.assertEqual(self.end(), NONE)
        self.assertEqual(self.produce(b"next"), NONE)
        self.assertEqual(self.produce(b"late", epoch=0, sequence=1), BAD_EPOCH)
        self.assertEqual(self.end(epoch=0), FENCED)
        self.assertEqual(self.end(), NONE)
        self.assertEqual(self.read(2), [b"in time", b"next"])

    def test_end_txn_retry_is_idempotent(self):
        self.begin()
        self.assertEqual(self.produce(b"a"), NONE)
        self.assertEqual(self.end(), NONE)
        self.assertEqual((self.end(epoch=0), self.epoch), (NONE, 1))
        self.assertEqual(self.end(commit=False, epoch=0), BAD_STATE)
        self.assertEqual(self.end(commit=True), BAD_STATE)
        self.assertEqual((self.end(commit=False), self.epoch), (NONE, 2))

    def add_partitions_request(self, name=None):
        """Builds the AddPartitionsToTxn request of a producer that adds its partitions explicitly."""
        topic = producing.AddPartitionsToTxnRequest.AddPartitionsToTxnTopic
        request = producing.AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.transaction,
            v3_and_below_producer_id=self.producer,
            v3_and_below_producer_epoch=self.epoch,
            v3_and_below_topics=[topic(name=name or self.name, partitions=[0])],
        )
        return RequestSpec(type(request), producing.AddPartitionsToTxnResponse, lambda _: request, None)

    def add_partitions(self):
        """Adds the partition to the transaction at the current coordinator."""

        def send_request(node):
            try:
                reply = self.call(node, self.add_partitions_request().make(3), producing.AddPartitionsToTxnResponse, 3)
            except ConnectionRefusedError:
                return NOT_COORDINATOR, None
            return self.partition_error(reply), reply

        self.assertEqual(self.call_coordinator(self.transaction, 1, send_request)[0], NONE)

    def state(self, node):
        """Returns the transaction state that the node reports."""
        request = administering.DescribeTransactionsRequest(transactional_ids=[self.transaction])
        reply = self.call(node, request, administering.DescribeTransactionsResponse, 0)
        return reply.transaction_states[0].transaction_state

    def coordinator(self, *others):
        """Returns the transaction coordinator, after changing the transactional id until it is not in `others`."""
        while (node := self.call_coordinator(self.transaction, 1, lambda node: (NONE, node))[1]) in others:
            self.transaction += "-"
        return node

    def restore_coordinators(self):
        """Runs preferred leader elections until each partition of `__transaction_state` has its preferred leader."""
        from confluent_kafka import ElectionType
        from confluent_kafka.admin import AdminClient

        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})

        def has_preferred_leaders(node):
            topic = metadata.MetadataRequest.MetadataRequestTopic(name="__transaction_state", topic_id=NO_TOPIC_ID)
            request = metadata.MetadataRequest(topics=[topic], allow_auto_topic_creation=False)
            partitions = self.call(node, request, metadata.MetadataResponse, 9).topics[0].partitions
            return all(
                partition.leader_id == partition.replica_nodes[0] and len(partition.isr_nodes) == 3
                for partition in partitions
            )

        def is_restored():
            if all(map(has_preferred_leaders, self.cluster.nodes)):
                return True
            admin.elect_leaders(ElectionType.PREFERRED, None).result()
            return False

        self.until(is_restored, "every transaction coordinator is on its preferred node")

    def leader_add_partitions_request(self):
        """Builds the AddPartitionsToTxn request that a partition leader sends."""
        form = producing.AddPartitionsToTxnRequest
        mine = form.AddPartitionsToTxnTransaction(
            transactional_id=self.transaction,
            producer_id=self.producer,
            producer_epoch=self.epoch,
            verify_only=False,
            topics=[form.AddPartitionsToTxnTopic(name=self.name, partitions=[0])],
        )
        request = form(transactions=[mine])
        return RequestSpec(form, producing.AddPartitionsToTxnResponse, lambda _: request, None)

    def legacy_end_request(self, commit):
        """Builds an EndTxn request for the versions that do not bump the producer epoch."""
        request = self.end_request(commit)
        return RequestSpec(type(request), producing.EndTxnResponse, lambda _: request, None)

    @staticmethod
    def partition_error(reply):
        return reply.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code

    def test_request_pipelined_after_end_txn_waits_for_the_transaction_markers(self):
        """A request pipelined after EndTxn waits for the markers instead of failing with CONCURRENT_TRANSACTIONS.

        The wait has a limit, which a slow marker write can exceed. The error is valid only after the whole wait.
        """
        self.begin()
        coordinator = self.coordinator()
        connection = RawClient(self.cluster.port(coordinator))

        def is_partition_added():
            return self.partition_error(connection.call_spec(self.add_partitions_request(), 3)) == NONE

        self.assertTrue(is_partition_added())
        timeouts = 0
        for commit in (True, False) * 10:
            requests = [(self.legacy_end_request(commit), 4), (self.add_partitions_request(), 3)]
            started = time.monotonic()
            for spec, version in requests:
                connection.send_spec(spec, version)
            ended, begun = [connection.receive_spec(spec, version) for spec, version in requests]
            self.assertEqual(ended.error_code, NONE)
            if self.partition_error(begun) != NONE:
                self.assertEqual(self.partition_error(begun), CONCURRENT)
                self.assertGreaterEqual(time.monotonic() - started, MARKER_TIMEOUT_SECONDS)
                timeouts += 1
                self.until(is_partition_added, "the next transaction begins")
        self.assertLess(timeouts, 10, "most requests must succeed without a retry")
        connection.close()
        self.assertEqual(self.end(version=4), NONE)

    def test_concurrent_transactions_is_returned_when_markers_cannot_be_written(self):
        """The markers cannot be written, because the partition's ISR is smaller than min.insync.replicas."""
        self.name += "-strict"
        self.cluster.create_topic(self.name, 1, 3, min_insync_replicas="3")
        self.begin()
        coordinator = self.coordinator()
        leader = self.cluster.leader(self.name, 0)
        other = next(node for node in self.cluster.nodes if node not in (coordinator, leader))
        connection = RawClient(self.cluster.port(coordinator))
        self.assertEqual(self.partition_error(connection.call_spec(self.add_partitions_request(), 3)), NONE)
        self.cluster.nodes[other].kill()
        try:
            # The commit succeeds once the killed node has left the ISR of the coordinator's partition. By then it has
            # also left the ISR of the data partition.
            self.assertEqual(connection.call_spec(self.legacy_end_request(True), 4).error_code, NONE)
            connection.send_spec(self.add_partitions_request(), 3)
            # A leader's request fails immediately, because the requests of other producers share its connection.
            leaders = RawClient(self.cluster.port(coordinator))
            reported = (
                leaders.call_spec(self.leader_add_partitions_request(), 4).results_by_transaction[0].topic_results[0]
            )
            self.assertEqual(reported.results_by_partition[0].partition_error_code, CONCURRENT)
            self.assertEqual(select.select([connection.socket], [], [], 0)[0], [])
            leaders.close()
            self.assertEqual(
                self.partition_error(connection.receive_spec(self.add_partitions_request(), 3)), CONCURRENT
            )
        finally:
            self.cluster.nodes[other].start()
            self.cluster.nodes[other].wait_ready()
        connection.close()
        self.assertEqual(self.end(version=4), NONE)

    def test_transactional_produce_is_rejected_when_the_partition_was_not_added(self):
        """Older producers add partitions explicitly, and the leader verifies that they have done so."""
        self.begin()
        self.assertEqual(self.produce(b"x", version=8), BAD_STATE)
        self.assertEqual(self.produce(b"x", version=11), ABORTABLE)
        self.assertEqual(self.produce(b"x", version=11, name=False), NO_TRANSACTIONAL_ID)
        self.assertEqual(self.produce(b"x", version=11, epoch=7), BAD_EPOCH)
        self.producer += 1_000_000
        self.assertEqual(self.produce(b"x", version=11), BAD_PRODUCER)

    def test_fenced_producer_does_not_fail_the_concurrent_produce_of_its_successor(self):
        """A fenced producer and its successor write while the coordinator is paused. Each is verified separately."""
        leader = self.cluster.leader(self.name, 0)
        coordinator = self.coordinator(leader)
        self.begin()
        self.begin()
        former, present = [RawClient(self.cluster.port(leader)) for _ in range(2)]
        self.cluster.nodes[coordinator].pause()
        try:
            questions = [self.one_record(b"zombie", self.epoch - 1), self.one_record(b"kept")]
            former.send_spec(questions[0], 12)
            # Give the leader time to send its verification request for the first batch.
            time.sleep(0.2)
            present.send_spec(questions[1], 12)
            time.sleep(0.2)
        finally:
            self.cluster.nodes[coordinator].resume()
        self.assertEqual(self.error_of(former.receive_spec(questions[0], 12)), BAD_EPOCH)
        self.assertIn(self.error_of(present.receive_spec(questions[1], 12)), (NONE, *RETRIABLE_ERRORS))
        for connection in (former, present):
            connection.close()

    def test_stale_coordinator_does_not_report_end_txn_success_after_a_pause(self):
        """The replaced coordinator must not report success from its stale state of the previous transaction."""
        coordinator = self.coordinator(1)
        self.begin()
        self.add_partitions()
        self.assertEqual((self.produce(b"first", version=9), self.end(version=4)), (NONE, NONE))
        self.until(lambda: self.state(coordinator) == "CompleteCommit", "the transaction is complete")
        connection = RawClient(self.cluster.port(coordinator))
        self.cluster.nodes[coordinator].pause()
        try:
            self.until(lambda: self.coordinator() != coordinator, "another node is the coordinator")
            self.add_partitions()
            self.assertEqual(self.produce(b"second", version=9), NONE)
            connection.send_spec(self.legacy_end_request(True), 4)
        finally:
            self.cluster.nodes[coordinator].resume()
        self.assertIn(connection.receive_spec(self.legacy_end_request(True), 4).error_code, RETRIABLE_ERRORS)
        connection.close()
        self.assertEqual(self.end(version=4), NONE)
        self.assertEqual(self.read(2), [b"first", b"second"])

    def test_pipelined_batches_get_a_retriable_error_while_the_transaction_coordinator_is_down(self):
        """A producer that received OUT_OF_ORDER_SEQUENCE_NUMBER would abort its transaction."""
        leader = self.cluster.leader(self.name, 0)
        coordinator = self.coordinator(1, leader)
        # An earlier transaction creates the producer's state in the log.
        self.begin()
        self.add_partitions()
        self.assertEqual((self.produce(b"before", version=9), self.end(version=4)), (NONE, NONE))
        self.add_partitions()
        connection = RawClient(self.cluster.port(leader))
        first, second = self.one_record(b"first"), self.one_record(b"second", sequence=2)
        self.cluster.nodes[coordinator].kill()
        try:
            # The leader retries the verification for 100 ms, which is shorter than the coordinator failover.
            connection.send_spec(first, 9)
            rejection = self.error_of(connection.receive_spec(first, 9))
            self.assertIn(rejection, RETRIABLE_ERRORS)
            self.add_partitions()
            self.assertEqual(self.error_of(connection.call_spec(second, 9)), rejection)
            self.assertEqual([self.produce(value, version=9) for value in (b"first", b"second")], [NONE, NONE])
            self.assertEqual(self.end(version=4), NONE)
        finally:
            self.cluster.nodes[coordinator].start()
            self.cluster.nodes[coordinator].wait_ready()
        connection.close()

    def test_add_partitions_to_txn_rejects_internal_topics(self):
        self.begin()
        coordinator = self.coordinator()
        connection = RawClient(self.cluster.port(coordinator))
        reply = connection.call_spec(self.add_partitions_request("__transaction_state"), 3)
        self.assertEqual(self.partition_error(reply), TOPIC_DENIED)
        connection.close()

    def test_fetch_lists_only_the_aborted_transactions_in_the_returned_range(self):
        self.begin()
        for turn in range(20):
            self.assertEqual(self.produce(b"%d" % turn), NONE)
            self.assertEqual(self.end(commit=False), NONE)
        form = consuming.FetchRequest
        topic = form.FetchTopic

        def aborted(size):
            request = form(
                replica_id=-1,
                max_wait_ms=0,
                min_bytes=0,
                max_bytes=1 << 20,
                isolation_level=1,
                session_id=0,
                session_epoch=-1,
                forgotten_topics_data=[],
                rack_id="",
                topics=[
                    topic(
                        topic=self.name,
                        partitions=[
                            topic.FetchPartition(
                                partition=0,
                                current_leader_epoch=-1,
                                fetch_offset=0,
                                last_fetched_epoch=-1,
                                log_start_offset=-1,
                                partition_max_bytes=size,
                            )
                        ],
                    )
                ],
            )
            reply = self.call(self.cluster.leader(self.name, 0), request, consuming.FetchResponse, 12)
            return len(reply.responses[0].partitions[0].aborted_transactions)

        self.until(lambda: aborted(1 << 20) == 20, "all are aborted")
        self.assertEqual(aborted(1), 1)

    def test_first_transactional_batch_with_a_nonzero_sequence_is_rejected(self):
        self.begin()
        self.assertEqual(self.produce(b"x", sequence=3), OUT_OF_ORDER)
        self.assertEqual(self.end(commit=False), NONE)

    def test_txn_offset_commit_implicitly_adds_the_offsets_partition_to_the_transaction(self):
        self.begin()
        form = producing.TxnOffsetCommitRequest
        place = form.TxnOffsetCommitRequestTopic

        def send_request(node):
            request = form(
                transactional_id=self.name,
                group_id=self.name,
                producer_id=self.producer,
                producer_epoch=self.epoch,
                generation_id=-1,
                member_id="",
                group_instance_id=None,
                topics=[
                    place(
                        name=self.name,
                        partitions=[
                            place.TxnOffsetCommitRequestPartition(
                                partition_index=0, committed_offset=5, committed_leader_epoch=-1, committed_metadata=""
                            )
                        ],
                    )
                ],
            )
            reply = self.call(node, request, producing.TxnOffsetCommitResponse, 5)
            return reply.topics[0].partitions[0].error_code, reply

        def committed(node):
            groups = consuming.OffsetFetchRequest.OffsetFetchRequestGroup
            request = consuming.OffsetFetchRequest(
                groups=[
                    groups(
                        group_id=self.name,
                        member_id=None,
                        member_epoch=-1,
                        topics=[groups.OffsetFetchRequestTopics(name=self.name, partition_indexes=[0])],
                    )
                ],
                require_stable=True,
            )
            part = self.call(node, request, consuming.OffsetFetchResponse, 9).groups[0].topics[0].partitions[0]
            return part.error_code, part.committed_offset

        self.assertEqual(self.call_coordinator(self.name, 0, send_request)[0], NONE)
        self.assertEqual(self.end(), NONE)
        self.until(lambda: self.call_coordinator(self.name, 0, committed) == (NONE, 5), "the offset is committed")

    def test_describe_transactions_rejects_an_empty_transactional_id(self):
        request = administering.DescribeTransactionsRequest(transactional_ids=[""])
        reply = self.call(1, request, administering.DescribeTransactionsResponse, 0)
        self.assertEqual(reply.transaction_states[0].error_code, INVALID_REQUEST)
