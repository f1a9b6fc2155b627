"""Tests the broker's responses to individual requests, which are encoded with kafka-python's message schemas."""

import time
import unittest
import uuid

import kafka.protocol.admin as admin
import kafka.protocol.consumer as consumer
import kafka.protocol.metadata as metadata
import kafka.protocol.producer as producing
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from kafka.record.memory_records import MemoryRecordsBuilder

from support.clients.raw_client import RawClient, batch, frame, produce_fields, record, sized, until
from support.clients.request_specs import RequestSpec
from support.cluster import Cluster, run

NONE, OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, UNSUPPORTED = 0, 1, 3, 6, 35
INVALID_REQUEST, SESSION_NOT_FOUND, SESSION_EPOCH, FENCED_EPOCH, UNKNOWN_EPOCH = 42, 70, 71, 74, 75
INVALID_TOPIC, OUT_OF_ORDER_SEQUENCE, LOG_DIR_NOT_FOUND = 17, 45, 57
INVALID_UPDATE_VERSION, NOT_ENOUGH_REPLICAS, NO_REASSIGNMENT = 95, 19, 85
UNACCEPTABLE_CREDENTIAL, INVALID_CONFIG, UNKNOWN_TOPIC_ID = 93, 40, 100
TRANSACTIONAL_ID_AUTHORIZATION_FAILED, INVALID_REQUIRED_ACKS, INVALID_RECORD = 53, 21, 87
TOPIC, BROKER, LOGGER = 2, 4, 8
NO_TOPIC = uuid.UUID(int=0)


class Protocol(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def connect(self, node):
        connection = RawClient(self.cluster.port(node))
        self.addCleanup(connection.close)
        return connection

    def call(self, connection, request, response, version):
        return connection.call_spec(RequestSpec(type(request), response, lambda _: request, None), version)

    def topic(self, partitions=1, **configs):
        name = self.id().split(".")[-1].replace("test_", "")
        self.cluster.create_topic(name, partitions, 3, **configs)
        # Each broker receives the topic's metadata shortly after the controller has responded.
        for number in self.cluster.nodes:
            connection = self.connect(number)
            self.eventually(lambda: self.is_led(name, partitions, connection))
        return name

    def is_led(self, topic, partitions, connection):
        """Returns True if the connected node knows a leader for every partition."""
        described = self.described(topic, connection)
        return len(described.partitions) == partitions and all(part.leader_id >= 0 for part in described.partitions)

    def write(self, topic, count, size=10, partition=0, timestamp=None):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "linger.ms": 0})
        for number in range(count):
            more = {} if timestamp is None else {"timestamp": timestamp(number)}
            producer.produce(topic, b"x" * size, partition=partition, **more)
            # Flush so that each record is in its own batch.
            self.assertEqual(producer.flush(10), 0)

    def described(self, topic, connection=None):
        """Returns the topic's entry in a Metadata response."""
        request = metadata.MetadataRequest(
            topics=[metadata.MetadataRequest.MetadataRequestTopic(name=topic, topic_id=NO_TOPIC)],
            allow_auto_topic_creation=False,
        )
        reply = self.call(connection or self.connect(1), request, metadata.MetadataResponse, 12)
        return reply.topics[0]

    def leader(self, topic, partition=0):
        """Returns the partition's leader and leader epoch.

        Retries, because the queried node may receive a new topic's metadata later than the node that created it.
        """

        def led():
            return next(
                (
                    part
                    for part in self.described(topic).partitions
                    if part.partition_index == partition and part.leader_id >= 0
                ),
                None,
            )

        found = self.eventually(led)
        return found.leader_id, found.leader_epoch

    def down(self, number):
        """Shuts a node down cleanly and restarts it at the end of the test."""
        node = self.cluster.nodes[number]
        self.assertEqual(node.terminate(), 0)
        self.addCleanup(node.wait_ready)
        self.addCleanup(node.start)

    def eventually(self, condition, limit=20):
        deadline = time.monotonic() + limit
        while not (found := condition()):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)
        return found

    # Produce

    def produce(self, connection, topic, acks, value=b"v", version=8, producer=None):
        """Produces one record. `producer` is the producer id and base sequence of an idempotent producer."""
        builder = MemoryRecordsBuilder(magic=2, compression_type=0, batch_size=1 << 20)
        if producer:
            builder.set_producer_state(producer[0], 0, producer[1], False)
        builder.append(timestamp=1, key=None, value=value)
        builder.close()
        data = producing.ProduceRequest.TopicProduceData
        request = producing.ProduceRequest(
            transactional_id=None,
            acks=acks,
            timeout_ms=5000,
            topic_data=[
                data(
                    name=topic,
                    topic_id=NO_TOPIC,
                    partition_data=[data.PartitionProduceData(index=0, records=bytes(builder.buffer()))],
                )
            ],
        )
        if acks == 0:
            request.API_VERSION = version
            # The next response must not have this correlation ID, because the broker does not respond to this request.
            request.with_header(9, connection.client_id)
            connection.send(sized(request.encode(header=True)))
            return None
        reply = self.call(connection, request, producing.ProduceResponse, version)
        return reply, reply.responses[0].partition_responses[0]

    def test_only_acks_all_fails_when_the_isr_is_below_min_insync_replicas(self):
        topic = self.topic(min_insync_replicas=3)
        leader, _ = self.leader(topic)
        connection = self.connect(leader)
        for acks in (1, -1):
            self.assertEqual(self.produce(connection, topic, acks)[1].error_code, NONE)
        self.down(next(n for n in self.cluster.nodes if n != leader))
        self.eventually(lambda: len(self.described(topic, connection).partitions[0].isr_nodes) == 2)
        self.assertEqual(self.produce(connection, topic, -1)[1].error_code, NOT_ENOUGH_REPLICAS)
        self.assertEqual(self.produce(connection, topic, 1)[1].error_code, NONE)
        # An acks=0 request has no response, so the next response belongs to the next request.
        self.produce(connection, topic, 0)
        self.assertEqual(self.offsets(connection, topic, -1).error_code, NONE)

    def test_produce_to_a_follower_returns_not_leader_with_the_leader_endpoint(self):
        topic = self.topic()
        leader, epoch = self.leader(topic)
        follower = next(n for n in self.cluster.nodes if n != leader)
        reply, part = self.produce(self.connect(follower), topic, -1, version=10)
        self.assertEqual(part.error_code, NOT_LEADER)
        self.assertEqual((part.current_leader.leader_id, part.current_leader.leader_epoch), (leader, epoch))
        self.assertEqual(
            [(node.node_id, node.host, node.port) for node in reply.node_endpoints],
            [(leader, "127.0.0.1", self.cluster.port(leader))],
        )

    def test_duplicate_batch_returns_the_original_offset_and_log_append_time(self):
        topic = self.topic(message_timestamp_type="LogAppendTime")
        connection = self.connect(self.leader(topic)[0])
        first, again = (self.produce(connection, topic, -1, producer=(4_711, 0))[1] for _ in range(2))
        self.assertEqual((again.error_code, again.base_offset), (NONE, first.base_offset))
        self.assertGreater(first.log_append_time_ms, 0)
        self.assertEqual(again.log_append_time_ms, first.log_append_time_ms)

    def test_producer_whose_first_batch_was_rejected_must_retry_it_before_later_batches(self):
        topic = "first_batch"
        connections = {node: self.connect(node) for node in self.cluster.nodes}

        def sent(connection, producer, sequence):
            return self.produce(connection, topic, -1, producer=(producer, sequence))[1].error_code

        # Producer 7002 continues after a deletion of the topic, so its first batch does not have sequence 0.
        for connection in connections.values():
            self.assertEqual([sent(connection, 7_001, 0), sent(connection, 7_002, 500)], [UNKNOWN_TOPIC] * 2)
        self.cluster.create_topic(topic, 1, 3)
        self.write(topic, 1)
        leader = self.leader(topic)[0]
        connection = connections[leader]
        # The second batch of each producer arrives after the topic exists.
        self.assertEqual([sent(connection, 7_001, n) for n in (1, 0, 1, 0, 2)], [NOT_LEADER] + [NONE] * 4)
        self.assertEqual([sent(connection, 7_002, n) for n in (501, 500, 501)], [NOT_LEADER] + [NONE] * 2)
        self.assertEqual(self.offsets(connection, topic, -1).offset, 6)

    def test_new_leader_accepts_any_sequence_number_from_an_unknown_producer(self):
        """The state of the producer may have expired. KafkaJS loses records if a healthy leader returns an error."""
        topic = self.topic()
        self.write(topic, 1)
        former_leader = self.leader(topic)[0]
        self.down(former_leader)
        connections = [self.connect(node) for node in self.cluster.nodes if node != former_leader]

        def sent(connection, producer, sequence):
            return self.produce(connection, topic, -1, producer=(producer, sequence))[1].error_code

        leader = self.eventually(lambda: next((each for each in connections if sent(each, 7_004, 0) == NONE), None))
        self.assertEqual(self.produce(leader, "missing", -1, producer=(7_005, 4))[1].error_code, UNKNOWN_TOPIC)
        self.assertEqual([sent(leader, 7_005, n) for n in (5, 6)], [NONE] * 2)
        self.assertEqual(self.offsets(leader, topic, -1).offset, 4)

    def test_batches_pipelined_after_a_retriable_error_get_the_same_error(self):
        """After a sequence error, librdkafka would duplicate records that other leaders could not acknowledge."""
        topic = self.topic(min_insync_replicas=3)
        leader, _ = self.leader(topic)
        connection = self.connect(leader)

        def sent(sequence, producer=7_003):
            return self.produce(connection, topic, -1, producer=(producer, sequence))[1].error_code

        self.assertEqual(sent(0), NONE)
        self.down(next(n for n in self.cluster.nodes if n != leader))
        self.eventually(lambda: len(self.described(topic, connection).partitions[0].isr_nodes) == 2)
        # The partition has no state for the producers 7006 and 7007.
        self.assertEqual([sent(1), sent(0, 7_006), sent(40, 7_007)], [NOT_ENOUGH_REPLICAS] * 3)
        run(
            "configs",
            "--bootstrap-server",
            f"127.0.0.1:{self.cluster.port(leader)}",
            "--alter",
            "--entity-type",
            "topics",
            "--entity-name",
            topic,
            "--add-config",
            "min.insync.replicas=2",
        )
        # A batch without a sequence number succeeds as soon as the leader has applied the new setting.
        self.eventually(lambda: self.produce(connection, topic, -1)[1].error_code == NONE)
        self.assertEqual([sent(n) for n in (2, 3, 1, 2, 3)], [NOT_ENOUGH_REPLICAS] * 2 + [NONE] * 3)
        self.assertEqual(sent(5), OUT_OF_ORDER_SEQUENCE)
        self.assertEqual([sent(n, 7_006) for n in (1, 2, 0, 1, 2)], [NOT_ENOUGH_REPLICAS] * 2 + [NONE] * 3)
        self.assertEqual([sent(n, 7_007) for n in (40, 41)], [NONE] * 2)

    # Fetch

    def fetch(self, connection, topic, partitions, version=12, **more):
        request = self.fetching(topic, partitions, **more)
        return self.call(connection, request, consumer.FetchResponse, version)

    def fetching(self, topic, partitions, session=(0, -1), forget=(), **more):
        """Builds a Fetch request. `partitions` maps each partition to the fields that override the defaults."""
        parts = consumer.FetchRequest.FetchTopic.FetchPartition
        requested = [
            parts(
                **{
                    "partition": number,
                    "current_leader_epoch": -1,
                    "fetch_offset": 0,
                    "last_fetched_epoch": -1,
                    "log_start_offset": -1,
                    "partition_max_bytes": 1 << 20,
                    **fields,
                }
            )
            for number, fields in partitions.items()
        ]
        topics = (
            [
                consumer.FetchRequest.FetchTopic(
                    topic=topic, topic_id=self.ids.get(topic, NO_TOPIC), partitions=requested
                )
            ]
            if requested
            else []
        )
        forgotten = (
            [consumer.FetchRequest.ForgottenTopic(topic=topic, topic_id=NO_TOPIC, partitions=list(forget))]
            if forget
            else []
        )
        return consumer.FetchRequest(
            **{
                "max_wait_ms": 0,
                "min_bytes": 0,
                "max_bytes": 1 << 20,
                "isolation_level": 0,
                "session_id": session[0],
                "session_epoch": session[1],
                "topics": topics,
                "forgotten_topics_data": forgotten,
                "rack_id": "",
                **more,
            }
        )

    ids = {}

    @staticmethod
    def parts(reply):
        return {part.partition_index: part for topic in reply.responses for part in topic.partitions}

    def test_fetch_respects_max_bytes_across_all_partitions(self):
        topic = self.topic(3)
        # One request fetches all partitions that have the same leader as partition 0.
        leaders = [self.leader(topic, number)[0] for number in range(3)]
        for number in range(3):
            for _ in range(4):
                self.write(topic, 1, size=1000, partition=number)
        led = [number for number in range(3) if leaders[number] == leaders[0]]
        connection = self.connect(leaders[0])
        for limit, most in ((2500, 2500), (4000, 4000), (1, 1200)):
            reply = self.fetch(connection, topic, {number: {} for number in led}, max_bytes=limit)
            sizes = {n: len(part.records or b"") for n, part in self.parts(reply).items()}
            # The first batch is returned in full even if it exceeds the limit (KIP-74).
            self.assertGreater(sum(sizes.values()), 1000, sizes)
            self.assertLessEqual(sum(sizes.values()), most, sizes)

    def test_fetch_returns_immediately_when_max_bytes_is_reached_before_min_bytes(self):
        topic = self.topic()
        self.write(topic, 4, size=1000)
        connection = self.connect(self.leader(topic)[0])
        began = time.monotonic()
        reply = self.fetch(connection, topic, {0: {}}, max_bytes=2500, min_bytes=1 << 20, max_wait_ms=10_000)
        self.assertGreater(len(self.parts(reply)[0].records), 2000)
        self.assertLess(time.monotonic() - began, 5)

    def test_fetch_session_rotates_its_partition_order_when_max_bytes_is_reached(self):
        name = "turns"
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--topic",
            name,
            "--replica-assignment",
            "1:2:3,1:2:3,1:2:3",
        )
        for number in range(3):
            self.write(name, 1, size=1000, partition=number)
        connection = self.connect(1)
        reply = self.fetch(connection, name, {number: {} for number in range(3)}, session=(0, 0), max_bytes=1100)
        self.assertNotEqual(reply.session_id, 0)
        sizes = [len(self.parts(reply)[n].records or b"") for n in range(3)]
        self.assertGreater(sizes[0], 1000)
        # The response must not contain a partial batch, which makes Java and Python consumers fail.
        self.assertEqual(sizes[1:], [0, 0])
        # A partition that returned data moves to the end of the session's order, so that no partition starves.
        served = {0}
        for epoch in (1, 2):
            reply = self.fetch(connection, name, {}, session=(reply.session_id, epoch), max_bytes=1100)
            parts = self.parts(reply)
            served |= {n for n, part in parts.items() if len(part.records or b"") > 1000}
        self.assertEqual(served, {0, 1, 2})

    def test_fetch_session_is_closed_when_its_last_partition_is_removed(self):
        topic = self.topic()
        connection = self.connect(self.leader(topic)[0])
        opened = self.fetch(connection, topic, {0: {}}, session=(0, 0))
        self.assertNotEqual(opened.session_id, 0)
        began = time.monotonic()
        emptied = self.fetch(
            connection, topic, {}, session=(opened.session_id, 1), forget=[0], max_wait_ms=5000, min_bytes=1
        )
        self.assertEqual((emptied.error_code, emptied.session_id), (NONE, 0))
        self.assertLess(time.monotonic() - began, 2)
        again = self.fetch(connection, topic, {0: {}}, session=(opened.session_id, 2))
        self.assertEqual(again.error_code, SESSION_NOT_FOUND)

    def test_fetch_session_rejects_a_wrong_session_epoch(self):
        topic = self.topic()
        connection = self.connect(self.leader(topic)[0])
        opened = self.fetch(connection, topic, {0: {}}, session=(0, 0))
        reply = self.fetch(connection, topic, {}, session=(opened.session_id, 7))
        self.assertEqual(reply.error_code, SESSION_EPOCH)

    def test_waiting_fetch_completes_early_when_another_request_arrives_on_its_connection(self):
        topic = self.topic()
        connection = self.connect(self.leader(topic)[0])
        session = self.fetch(connection, topic, {0: {}}, session=(0, 0)).session_id

        def fetch(epoch, wait):
            request = self.fetching(topic, {}, session=(session, epoch), max_wait_ms=wait, min_bytes=1)
            return RequestSpec(consumer.FetchRequest, consumer.FetchResponse, lambda _: request, None)

        versions = RequestSpec(
            metadata.ApiVersionsRequest, metadata.ApiVersionsResponse, lambda _: metadata.ApiVersionsRequest(), None
        )
        # The session's next fetch does not complete a parked fetch early. Otherwise a client with several fetches in
        # flight would busy-loop.
        for first, second, is_ended in (
            (fetch(1, 60_000), versions, True),
            (fetch(2, 300), fetch(3, 0), False),
            (fetch(4, 60_000), fetch(-1, 60_000), True),
        ):
            began = time.monotonic()
            for spec in (first, second):
                connection.send_spec(spec, 0 if spec is versions else 12)
            self.assertEqual(connection.receive_spec(first, 12).error_code, NONE)
            connection.receive_spec(second, 0 if second is versions else 12)
            if is_ended:
                self.assertLess(time.monotonic() - began, 5)
            else:
                self.assertGreater(time.monotonic() - began, 0.29)

    def test_out_of_range_fetch_returns_the_error_without_watermarks(self):
        topic = self.topic()
        self.write(topic, 2)
        connection = self.connect(self.leader(topic)[0])
        part = self.parts(self.fetch(connection, topic, {0: {"fetch_offset": 77}}))[0]
        self.assertEqual(part.error_code, OFFSET_OUT_OF_RANGE)
        self.assertEqual((part.high_watermark, part.last_stable_offset, part.log_start_offset), (-1, -1, -1))

    def test_requests_with_a_stale_or_future_leader_epoch_are_rejected(self):
        topic = self.topic()
        self.write(topic, 1)
        leader, epoch = self.leader(topic)
        # Stop the leader, so that the election increases the leader epoch.
        self.down(leader)
        survivor = self.connect(next(n for n in self.cluster.nodes if n != leader))

        def successor():
            part = self.described(topic, survivor).partitions[0]
            return part if part.leader_id not in (-1, leader) else None

        found = self.eventually(successor)
        self.assertGreater(found.leader_epoch, epoch)
        connection = self.connect(found.leader_id)
        for requested, error in (
            (found.leader_epoch, NONE),
            (epoch, FENCED_EPOCH),
            (found.leader_epoch + 1, UNKNOWN_EPOCH),
        ):
            part = self.parts(self.fetch(connection, topic, {0: {"current_leader_epoch": requested}}))[0]
            self.assertEqual(part.error_code, error)
            listed = self.offsets(connection, topic, -1, current_leader_epoch=requested)
            self.assertEqual(listed.error_code, error)
            ended = self.epoch_end(connection, topic, epoch, current_leader_epoch=requested)
            self.assertEqual(ended.error_code, error)

    def test_the_latest_offset_for_a_debugging_tool_is_the_log_end_offset(self):
        topic = self.topic()
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "transactional.id": topic, "log_level": 0})
        producer.init_transactions(60)
        producer.begin_transaction()
        self.addCleanup(producer.abort_transaction, 60)
        producer.produce(topic, b"value", partition=0)
        self.assertEqual(producer.flush(60), 0)
        connection = self.connect(self.leader(topic)[0])

        def latest(replica):
            topics = [{"Name": topic, "Partitions": [{"PartitionIndex": 0, "Timestamp": -1}]}]
            response = connection.call("ListOffsets", 2, ReplicaId=replica, IsolationLevel=1, Topics=topics)
            return response["Topics"][0]["Partitions"][0]["Offset"]

        self.assertEqual([latest(-1), latest(-2)], [0, 1])

    def test_follower_serves_fetches_of_tools_and_consumers(self):
        topic = self.topic()
        self.write(topic, 3)
        leader, _ = self.leader(topic)
        self.ids[topic] = self.described(topic).topic_id
        number = next(n for n in self.cluster.nodes if n != leader)
        follower = self.connect(number)

        def fetched(**fields):
            return self.parts(
                self.fetch(follower, topic, {0: fields}, version=11, max_wait_ms=500, min_bytes=1, replica_id=-2)
            )[0]

        # The follower's high watermark lags slightly behind the leader's.
        self.eventually(lambda: fetched().high_watermark == 3)
        found = fetched()
        self.assertEqual((found.error_code, found.preferred_read_replica), (NONE, -1))
        self.assertGreater(len(found.records), 0)
        self.assertEqual(fetched(fetch_offset=3).error_code, NONE)
        self.assertEqual(fetched(fetch_offset=4).error_code, OFFSET_OUT_OF_RANGE)
        # As in Kafka, a follower also serves consumers from v11 on, even without replica.selector.class.
        self.assertEqual(self.parts(self.fetch(follower, topic, {0: {}}, version=10))[0].error_code, NOT_LEADER)
        for version in (11, 16):
            served = self.parts(self.fetch(follower, topic, {0: {}}, version=version))[0]
            self.assertEqual((served.error_code, served.records), (NONE, found.records))

    def test_broker_without_a_replica_returns_not_leader_with_the_leader_endpoint(self):
        topic = self.id().split(".")[-1]
        self.cluster.create_topic(topic, 1, 2)
        self.write(topic, 1)
        leader, epoch = self.leader(topic)
        described = self.described(topic)
        self.ids[topic] = described.topic_id
        stranger = next(n for n in self.cluster.nodes if n not in described.partitions[0].replica_nodes)
        reply = self.fetch(self.connect(stranger), topic, {0: {}}, version=16)
        part = self.parts(reply)[0]
        self.assertEqual(part.error_code, NOT_LEADER)
        self.assertEqual((part.current_leader.leader_id, part.current_leader.leader_epoch), (leader, epoch))
        self.assertEqual(
            [(node.node_id, node.host, node.port) for node in reply.node_endpoints],
            [(leader, "127.0.0.1", self.cluster.port(leader))],
        )

    def test_fetch_before_v16_does_not_name_the_current_leader(self):
        # These versions cannot return the leader's endpoint, and kafka-python stalls on a leader without an endpoint.
        topic = self.id().split(".")[-1]
        self.cluster.create_topic(topic, 1, 2)
        self.write(topic, 1)
        described = self.described(topic)
        self.ids[topic] = described.topic_id
        stranger = next(n for n in self.cluster.nodes if n not in described.partitions[0].replica_nodes)
        connection = self.connect(stranger)
        for version in (12, 15):
            part = self.parts(self.fetch(connection, topic, {0: {}}, version=version))[0]
            self.assertEqual(part.error_code, NOT_LEADER)
            self.assertIsNone(part.current_leader)

    def test_fetch_from_a_diverged_log_returns_the_diverging_epoch(self):
        topic = self.topic()
        self.write(topic, 3)
        leader, epoch = self.leader(topic)
        part = self.parts(
            self.fetch(self.connect(leader), topic, {0: {"fetch_offset": 9, "last_fetched_epoch": epoch}})
        )[0]
        self.assertEqual(part.error_code, NONE)
        self.assertEqual((part.diverging_epoch.epoch, part.diverging_epoch.end_offset), (epoch, 3))

    # Offsets

    def offsets(self, connection, topic, timestamp, version=8, replica_id=-1, **fields):
        parts = consumer.ListOffsetsRequest.ListOffsetsTopic
        request = consumer.ListOffsetsRequest(
            replica_id=replica_id,
            isolation_level=0,
            topics=[
                parts(
                    name=topic,
                    partitions=[
                        parts.ListOffsetsPartition(
                            **{"partition_index": 0, "current_leader_epoch": -1, "timestamp": timestamp, **fields}
                        )
                    ],
                )
            ],
        )
        reply = self.call(connection, request, consumer.ListOffsetsResponse, version)
        return reply.topics[0].partitions[0]

    def test_list_offsets_resolves_earliest_latest_and_max_timestamp(self):
        topic = self.topic()
        times = [1_000, 9_000, 5_000, 9_000, 2_000]
        self.write(topic, 5, timestamp=lambda number: times[number])
        leader, epoch = self.leader(topic)
        connection = self.connect(leader)
        # The special timestamps are -1 (latest), -2 (earliest), -3 (first record with the maximum timestamp), -4
        # (earliest local), -5 (latest tiered) and -6 (earliest pending upload).
        expected = {
            -1: (5, -1),
            -2: (0, -1),
            -3: (1, 9_000),
            -4: (0, -1),
            6_000: (1, 9_000),
            1_000: (0, 1_000),
            9_001: (-1, -1),
        }
        for position, (offset, timestamp) in expected.items():
            with self.subTest(position=position):
                found = self.offsets(connection, topic, position)
                self.assertEqual((found.error_code, found.offset, found.timestamp), (NONE, offset, timestamp))
        # Without tiered storage, the latest tiered and earliest pending upload offsets are -1.
        for position, version in ((-5, 9), (-6, 11)):
            found = self.offsets(connection, topic, position, version=version)
            self.assertEqual((found.error_code, found.offset, found.leader_epoch), (NONE, -1, -1))

    def test_follower_serves_list_offsets_only_for_the_debugging_replica_id(self):
        topic = self.topic()
        leader, _ = self.leader(topic)
        connection = self.connect(next(number for number in self.cluster.nodes if number != leader))
        errors = [self.offsets(connection, topic, -1, replica_id=id).error_code for id in (-1, leader, -2)]
        self.assertEqual(errors, [NOT_LEADER, NOT_LEADER, NONE])

    def test_list_offsets_succeeds_on_an_empty_partition(self):
        topic = self.topic()
        connection = self.connect(self.leader(topic)[0])
        for position, offset in {-1: 0, -2: 0, -3: -1, -4: 0, 6_000: -1}.items():
            with self.subTest(position=position):
                found = self.offsets(connection, topic, position)
                self.assertEqual((found.error_code, found.offset), (NONE, offset))

    # Epochs

    def epoch_end(self, connection, topic, epoch, version=4, **fields):
        parts = consumer.OffsetForLeaderEpochRequest.OffsetForLeaderTopic
        request = consumer.OffsetForLeaderEpochRequest(
            replica_id=-1,
            topics=[
                parts(
                    topic=topic,
                    partitions=[
                        parts.OffsetForLeaderPartition(
                            **{"partition": 0, "current_leader_epoch": -1, "leader_epoch": epoch, **fields}
                        )
                    ],
                )
            ],
        )
        reply = self.call(connection, request, consumer.OffsetForLeaderEpochResponse, version)
        return reply.topics[0].partitions[0]

    def test_offset_for_leader_epoch_returns_the_end_offset_of_the_epoch(self):
        topic = self.topic()
        self.write(topic, 4)
        leader, epoch = self.leader(topic)
        connection = self.connect(leader)
        for requested, reported in ((epoch, (epoch, 4)), (epoch + 1, (-1, -1)), (epoch - 1, (-1, -1))):
            found = self.epoch_end(connection, topic, requested)
            self.assertEqual((found.error_code, found.leader_epoch, found.end_offset), (NONE, *reported))
        follower = next(n for n in self.cluster.nodes if n != leader)
        found = self.epoch_end(self.connect(follower), topic, epoch)
        self.assertEqual(found.error_code, NOT_LEADER)
        found = self.epoch_end(connection, "nowhere", epoch)
        self.assertEqual(found.error_code, UNKNOWN_TOPIC)

    # Duplicate entries in a request

    def test_metadata_returns_a_topic_once_when_it_is_requested_twice(self):
        topic = self.topic()
        named = metadata.MetadataRequest.MetadataRequestTopic
        reply = self.call(
            self.connect(1),
            metadata.MetadataRequest(topics=[named(name=topic, topic_id=NO_TOPIC)] * 2),
            metadata.MetadataResponse,
            12,
        )
        self.assertEqual([found.name for found in reply.topics], [topic])

    def test_create_topics_returns_one_error_for_a_duplicate_topic_name(self):
        wanted = admin.CreateTopicsRequest.CreatableTopic(
            name="twice", num_partitions=1, replication_factor=1, assignments=[], configs=[]
        )
        other = admin.CreateTopicsRequest.CreatableTopic(
            name="once", num_partitions=1, replication_factor=1, assignments=[], configs=[]
        )
        reply = self.call(
            self.connect(1),
            admin.CreateTopicsRequest(topics=[wanted, other, wanted], timeout_ms=10_000, validate_only=False),
            admin.CreateTopicsResponse,
            7,
        )
        self.assertEqual(
            sorted((found.name, found.error_code) for found in reply.topics),
            [("once", NONE), ("twice", INVALID_REQUEST)],
        )

    # Administration

    def test_describe_producers_is_served_by_every_replica(self):
        topic = self.topic()
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True})
        for _ in range(3):
            producer.produce(topic, b"v", partition=0)
        self.assertEqual(producer.flush(10), 0)
        requested = admin.DescribeProducersRequest.TopicRequest
        for node in self.cluster.nodes:
            reply = self.call(
                self.connect(node),
                admin.DescribeProducersRequest(topics=[requested(name=topic, partition_indexes=[0, 7])]),
                admin.DescribeProducersResponse,
                0,
            )
            first, other = reply.topics[0].partitions
            self.assertEqual((first.error_code, other.error_code), (NONE, UNKNOWN_TOPIC))
            states = first.active_producers
            self.assertEqual([state.last_sequence for state in states], [2])
            self.assertEqual(states[0].current_txn_start_offset, -1)

    def test_describe_producers_distinguishes_an_invalid_topic_name_from_a_missing_topic(self):
        requested = admin.DescribeProducersRequest.TopicRequest
        topics = [requested(name=name, partition_indexes=[0]) for name in ("not valid", "missing")]
        request = admin.DescribeProducersRequest(topics=topics)
        reply = self.call(self.connect(1), request, admin.DescribeProducersResponse, 0)
        self.assertEqual([topic.partitions[0].error_code for topic in reply.topics], [INVALID_TOPIC, UNKNOWN_TOPIC])

    def test_alter_replica_log_dirs_reports_an_unknown_directory_before_a_missing_topic(self):
        topics = [{"Name": "missing", "Partitions": [0]}]
        for path, error in (
            ("/unknown", LOG_DIR_NOT_FOUND),
            (self.cluster.nodes[1].properties["log.dirs"], UNKNOWN_TOPIC),
        ):
            reply = self.connect(1).call("AlterReplicaLogDirs", 2, Dirs=[{"Path": path, "Topics": topics}])
            self.assertEqual(reply["Results"][0]["Partitions"][0]["ErrorCode"], error)

    def test_alter_replica_log_dirs_rejects_a_topic_whose_name_does_not_fit_in_a_directory_name(self):
        # The name of a future log's directory has 255 bytes, and its suffix needs 42 bytes for partition 0.
        topics = [{"Name": "t" * length, "Partitions": [0]} for length in (213, 214)]
        directory = {"Path": self.cluster.nodes[1].properties["log.dirs"], "Topics": topics}
        results = self.connect(1).call("AlterReplicaLogDirs", 2, Dirs=[directory])["Results"]
        self.assertEqual([result["Partitions"][0]["ErrorCode"] for result in results], [UNKNOWN_TOPIC, INVALID_TOPIC])

    def test_repeated_scram_deletion_for_an_empty_user_name_is_an_unacceptable_credential(self):
        deletions = [{"Name": "", "Mechanism": 1}] * 2
        (result,) = self.connect(1).call("AlterUserScramCredentials", 0, Deletions=deletions)["Results"]
        self.assertEqual(result["ErrorCode"], UNACCEPTABLE_CREDENTIAL)

    def test_removing_the_root_log_level_or_appending_to_any_logger_is_an_invalid_request(self):
        delete, append = 1, 2
        for name, operation in ("root", delete), ("kafka.network.SocketServer", append):
            configs = [{"Name": name, "ConfigOperation": operation, "Value": "INFO"}]
            resources = [{"ResourceType": 8, "ResourceName": "1", "Configs": configs}]
            (result,) = self.connect(1).call("IncrementalAlterConfigs", 1, Resources=resources)["Responses"]
            self.assertEqual(result["ErrorCode"], INVALID_REQUEST, name)

    def alter_configs(self, *changes, api="IncrementalAlterConfigs", address=None):
        """Sets one config of each resource, and returns the type and the error code of each result."""
        resources = [
            {"ResourceType": kind, "ResourceName": name, "Configs": [{"Name": key, "Value": value}]}
            for kind, name, key, value in changes
        ]
        with RawClient(address or self.cluster.port(1)) as connection:
            results = connection.call(api, 1, Resources=resources)["Responses"]
        return [(result["ResourceType"], result["ErrorCode"]) for result in results]

    def described_config(self, kind, name, key):
        resources = [{"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": [key]}]
        (result,) = self.connect(1).call("DescribeConfigs", 4, Resources=resources)["Results"]
        return next((config["Value"] for config in result["Configs"] if config["Name"] == key), None)

    def test_an_invalid_broker_config_does_not_fail_the_other_resources(self):
        topic = self.topic()
        for api, value in ("AlterConfigs", "1001"), ("IncrementalAlterConfigs", "1002"):
            changes = (
                (BROKER, "2", "num.io.threads", "8"),
                (TOPIC, topic, "retention.ms", value),
                (BROKER, "", "num.io.threads", "17"),
                (BROKER, "1", "log.cleaner.backoff.ms", value),
            )
            self.assertEqual(
                self.alter_configs(*changes, api=api),
                [(BROKER, INVALID_REQUEST), (TOPIC, NONE), (BROKER, INVALID_REQUEST), (BROKER, NONE)],
            )
            self.eventually(lambda: self.described_config(TOPIC, topic, "retention.ms") == value)
            self.eventually(lambda: self.described_config(BROKER, "1", "log.cleaner.backoff.ms") == value)
            self.assertIsNone(self.described_config(BROKER, "", "num.io.threads"))

    def test_one_request_changes_a_log_level_and_a_topic(self):
        topic = self.topic()
        active = self.cluster.controller()
        for node, port, value in (1, self.cluster.port(1), "1001"), (active, self.cluster.controller_port(active), "2"):
            changes = (
                (LOGGER, str(node), "root", "INFO"),
                (TOPIC, topic, "retention.ms", value),
                (BROKER, "", "log.roll.ms", "-1"),
            )
            self.assertEqual(
                self.alter_configs(*changes, address=port), [(LOGGER, NONE), (TOPIC, NONE), (BROKER, INVALID_REQUEST)]
            )
            self.eventually(lambda: self.described_config(TOPIC, topic, "retention.ms") == value)

    def test_a_log_level_must_be_one_of_kafkas_names_in_upper_case(self):
        for level in "OFF", "info":
            self.assertEqual(self.alter_configs((LOGGER, "1", "root", level)), [(LOGGER, INVALID_CONFIG)])

    def test_an_empty_config_key_is_an_unknown_key(self):
        changes = (TOPIC, self.topic(), "", "1"), (BROKER, "1", "", "1")
        self.assertEqual(self.alter_configs(*changes), [(TOPIC, INVALID_CONFIG), (BROKER, NONE)])

    def test_fetch_response_keeps_the_order_of_the_request_but_lists_an_unknown_topic_last(self):
        topic = self.topic(3)
        wanted = [(topic, [2]), ("missing", [0]), (topic, [0, 1])]
        topics = [{"Topic": name, "Partitions": [{"Partition": each} for each in numbers]} for name, numbers in wanted]
        entries = self.connect(1).call("Fetch", 12, Topics=topics)["Responses"]
        found = [(entry["Topic"], [each["PartitionIndex"] for each in entry["Partitions"]]) for entry in entries]
        self.assertEqual(found, [(topic, [2, 0, 1]), ("missing", [0])])

    def test_offset_fetch_lists_a_topic_with_an_error_last(self):
        connection = self.connect(1)
        (topic,) = connection.call("Metadata", 12, Topics=[{"Name": self.topic()}])["Topics"]
        topics = [{"TopicId": each, "PartitionIndexes": [0]} for each in (b"u" * 16, topic["TopicId"])]

        def error_codes():
            connection.call("FindCoordinator", 0, Key="order")
            for node in self.cluster.nodes:
                with RawClient(self.cluster.port(node)) as other:
                    (group,) = other.call("OffsetFetch", 10, Groups=[{"GroupId": "order", "Topics": topics}])["Groups"]
                if group["ErrorCode"] == NONE:
                    return [entry["Partitions"][0]["ErrorCode"] for entry in group["Topics"]]

        self.assertEqual(until(error_codes, "the coordinator responds"), [NONE, UNKNOWN_TOPIC_ID])

    def test_a_marker_for_a_partition_of_another_broker_fails_as_an_unknown_partition(self):
        self.cluster.create_topic("one-replica", 1, 1)
        connection = self.connect(self.cluster.leader("one-replica", 0) % 3 + 1)
        self.eventually(lambda: self.is_led("one-replica", 1, connection))
        markers = [{"ProducerId": 7, "Topics": [{"Name": "one-replica", "PartitionIndexes": [0]}]}]
        (marker,) = connection.call("WriteTxnMarkers", 1, Markers=markers)["Markers"]
        self.assertEqual(marker["Topics"][0]["Partitions"][0]["ErrorCode"], UNKNOWN_TOPIC)

    def test_a_transactional_batch_without_a_transactional_id_fails_all_partitions(self):
        transactional = batch(record(b"v"), 1, attributes=0x10, producer=7, sequence=0)
        fields = produce_fields(self.topic(2), [(0, batch(record(b"v"), 1)), (1, transactional)])
        (topic,) = self.connect(1).call("Produce", 9, **fields)["Responses"]
        codes = [each["ErrorCode"] for each in topic["PartitionResponses"]]
        self.assertEqual(codes, [TRANSACTIONAL_ID_AUTHORIZATION_FAILED] * 2)

    def test_only_a_wide_produce_request_pauses_the_reads_of_its_connection(self):
        topic = self.topic(64)
        leader, _ = self.leader(topic)
        connection = self.connect(leader)

        def pauses():
            lines = self.cluster.nodes[leader].metrics().splitlines()
            return sum(float(line.split()[-1]) for line in lines if line.startswith("martlet_reads_paused_total"))

        def pauses_of_request(partitions):
            before = pauses()
            fields = produce_fields(topic, [(index, batch(record(b"v"), 1)) for index in range(partitions)])
            (response,) = connection.call("Produce", 9, **fields)["Responses"]
            self.assertEqual(response["PartitionResponses"][0]["ErrorCode"], NONE)
            return pauses() - before

        self.assertEqual([pauses_of_request(count) for count in (63, 64, 64, 1)], [0, 1, 1, 0])
        before = pauses()
        fields = produce_fields(topic, [(index, batch(record(b"v"), 1)) for index in range(64)], acks=0)
        connection.send(frame("Produce", 9, **fields))
        # Other brokers lead some of the partitions, so this broker closes the connection.
        self.assertIsNone(connection.receive())
        self.assertEqual(pauses(), before)

    def test_invalid_acks_take_precedence_over_a_batch_without_records_but_not_over_two_batches(self):
        topic, connection = self.topic(2), self.connect(1)
        self.eventually(lambda: self.is_led(topic, 2, connection))
        fields = produce_fields(topic, [(0, batch(b"", 0)), (1, 2 * batch(record(b"v"), 1))], acks=2)
        (response,) = connection.call("Produce", 9, **fields)["Responses"]
        codes = [each["ErrorCode"] for each in response["PartitionResponses"]]
        self.assertEqual(codes, [INVALID_REQUIRED_ACKS, INVALID_RECORD])

    def test_the_error_message_of_a_success_is_null_or_empty_as_in_kafka(self):
        call = self.connect(1).call
        for api in "AlterPartitionReassignments", "ListPartitionReassignments":
            self.assertIsNone(call(api, 0, TimeoutMs=30_000, Topics=[])["ErrorMessage"], api)
        updated = call("UpdateFeatures", 1, FeatureUpdates=[{"Feature": "group.version", "MaxVersionLevel": 1}])
        self.assertEqual((updated["ErrorMessage"], updated["Results"][0]["ErrorMessage"]), (None, "NONE"))
        (described,) = call("DescribeConfigs", 4, Resources=[{"ResourceType": BROKER, "ResourceName": "1"}])["Results"]
        self.assertEqual(described["ErrorMessage"], "")
        until(lambda: call("FindCoordinator", 3, Key="g")["ErrorMessage"] == "NONE", "version 3 succeeds")
        self.assertEqual(call("FindCoordinator", 4, CoordinatorKeys=["g"])["Coordinators"][0]["ErrorMessage"], "")

    def test_a_batch_above_ten_seconds_of_the_fetch_quota_is_delivered_with_a_throttle_time(self):
        topic = self.topic()
        self.write(topic, 1, size=20_000)
        limit = "--alter", "--client", "limited", "--add-config", "consumer_byte_rate=1000"
        run("configs", "--bootstrap-server", self.cluster.bootstrap, *limit)
        topics = [{"Topic": topic, "Partitions": [{"Partition": 0, "PartitionMaxBytes": 1 << 20}]}]

        def throttled_fetch():
            with RawClient(self.cluster.port(self.cluster.leader(topic, 0)), client_id="limited") as connection:
                response = connection.call("Fetch", 12, Topics=topics)
            return response["ThrottleTimeMs"] > 0 and response["Responses"]

        (entry,) = until(throttled_fetch, "the quota applies")
        self.assertGreater(len(entry["Partitions"][0]["Records"]), 20_000)

    def test_list_config_resources_filters_by_resource_type(self):
        topic = self.topic()
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--group",
            "g",
            "--add-config",
            "consumer.session.timeout.ms=50000",
        )
        connection = self.connect(1)

        def listed(version, *types):
            reply = self.call(
                connection,
                admin.ListConfigResourcesRequest(resource_types=list(types)),
                admin.ListConfigResourcesResponse,
                version,
            )
            return reply.error_code, {(found.resource_type, found.resource_name) for found in reply.config_resources}

        self.eventually(lambda: (32, "g") in listed(1)[1])
        error, found = listed(1)
        self.assertEqual(error, NONE)
        self.assertLessEqual({(2, topic), (4, "1"), (4, "3"), (8, "2"), (32, "g")}, found)
        self.assertEqual(listed(1, 32), (NONE, {(32, "g")}))
        self.assertEqual(listed(0), (NONE, set()))
        self.assertEqual(listed(1, 99)[0], UNSUPPORTED)

    def test_describe_topic_partitions_paginates_and_includes_eligible_leader_replicas(self):
        topic = self.topic(5, min_insync_replicas=3)
        self.down(3)
        connection = self.connect(1)
        requested = admin.DescribeTopicPartitionsRequest

        def page(first, limit):
            cursor = requested.Cursor(topic_name=topic, partition_index=first) if first else None
            return self.call(
                connection,
                requested(topics=[requested.TopicRequest(name=topic)], response_partition_limit=limit, cursor=cursor),
                admin.DescribeTopicPartitionsResponse,
                0,
            )

        self.eventually(
            lambda: all(list(part.eligible_leader_replicas or []) == [3] for part in page(0, 100).topics[0].partitions)
        )
        numbers, first = [], 0
        while True:
            reply = page(first, 2)
            numbers.append([part.partition_index for part in reply.topics[0].partitions])
            if reply.next_cursor is None:
                break
            self.assertEqual(reply.next_cursor.topic_name, topic)
            first = reply.next_cursor.partition_index
        self.assertEqual(numbers, [[0, 1], [2, 3], [4]])

    def test_alter_partition_reassignments_moves_replicas(self):
        topic = "moved"
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--create",
            "--topic",
            topic,
            "--replica-assignment",
            "1:2",
        )
        self.write(topic, 5)
        connection = self.connect(2)

        def reassign(*replicas):
            topic_type = admin.AlterPartitionReassignmentsRequest.ReassignableTopic
            reply = self.call(
                connection,
                admin.AlterPartitionReassignmentsRequest(
                    timeout_ms=10_000,
                    topics=[
                        topic_type(
                            name=topic,
                            partitions=[
                                topic_type.ReassignablePartition(partition_index=0, replicas=list(replicas) or None)
                            ],
                        )
                    ],
                ),
                admin.AlterPartitionReassignmentsResponse,
                0,
            )
            self.assertEqual(reply.error_code, NONE)
            return reply.responses[0].partitions[0].error_code

        self.assertEqual(reassign(), NO_REASSIGNMENT)
        self.assertEqual(reassign(3, 2), NONE)

        def state():
            part = self.described(topic, connection).partitions[0]
            return list(part.replica_nodes), sorted(part.isr_nodes)

        self.eventually(lambda: state() == ([3, 2], [2, 3]))
        listed = self.call(
            connection,
            admin.ListPartitionReassignmentsRequest(timeout_ms=10_000, topics=None),
            admin.ListPartitionReassignmentsResponse,
            0,
        )
        self.assertEqual((listed.error_code, list(listed.topics)), (NONE, []))
        leader = self.described(topic, connection).partitions[0].leader_id
        self.assertIn(leader, (2, 3))
        self.eventually(lambda: self.offsets(self.connect(leader), topic, -1).offset == 5)
        # The broker whose replica was removed returns NOT_LEADER_OR_FOLLOWER.
        self.eventually(lambda: self.offsets(self.connect(1), topic, -1).error_code == NOT_LEADER)
        self.write(topic, 1)

    def test_describe_configs_includes_documentation_on_request(self):
        topic = self.topic()
        resource = admin.DescribeConfigsRequest.DescribeConfigsResource
        for wanted in (True, False):
            reply = self.call(
                self.connect(1),
                admin.DescribeConfigsRequest(
                    resources=[resource(resource_type=2, resource_name=topic, configuration_keys=["retention.ms"])],
                    include_synonyms=True,
                    include_documentation=wanted,
                ),
                admin.DescribeConfigsResponse,
                4,
            )
            found = reply.results[0].configs
            self.assertEqual([entry.name for entry in found], ["retention.ms"])
            self.assertEqual(bool(found[0].documentation), wanted)
            # 5 is LONG. Kafka lists no synonyms while log.retention.ms is not set.
            self.assertEqual(found[0].config_type, 5)
            self.assertEqual((found[0].value, list(found[0].synonyms)), ("604800000", []))

    def test_describe_cluster_lists_controllers_and_fenced_brokers_on_request(self):
        def brokers(connection, version=2, **fields):
            reply = self.call(
                connection,
                admin.DescribeClusterRequest(**{"endpoint_type": 1, **fields}),
                admin.DescribeClusterResponse,
                version,
            )
            self.assertEqual(reply.error_code, NONE)
            return {(node.broker_id, node.port, node.is_fenced) for node in reply.brokers}

        ports = {number: self.cluster.port(number) for number in (1, 2, 3)}
        connection = self.connect(1)
        self.assertEqual(brokers(connection), {(n, ports[n], False) for n in ports})
        controllers = RawClient(self.cluster.controller_port(1))
        self.addCleanup(controllers.close)
        self.assertEqual(
            brokers(controllers, endpoint_type=2), {(n, self.cluster.controller_port(n), False) for n in ports}
        )
        mismatch = self.call(
            connection, admin.DescribeClusterRequest(endpoint_type=2), admin.DescribeClusterResponse, 2
        )
        self.assertEqual(
            mismatch.error_message,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
        )
        self.down(3)
        self.eventually(lambda: brokers(connection) == {(n, ports[n], False) for n in (1, 2)})
        self.assertEqual(brokers(connection, include_fenced_brokers=True), {(n, ports[n], n == 3) for n in ports})

    def test_update_features_upgrades_and_downgrades_a_feature_level(self):
        keys = admin.UpdateFeaturesRequest.FeatureUpdateKey

        def update(version, level, kind):
            fields = {"upgrade_type": kind} if version > 0 else {"allow_downgrade": kind != 1}
            request = admin.UpdateFeaturesRequest(
                timeout_ms=10_000,
                validate_only=False,
                feature_updates=[keys(feature="eligible.leader.replicas.version", max_version_level=level, **fields)],
            )
            return self.call(self.connect(1), request, admin.UpdateFeaturesResponse, version)

        for version in (0, 1, 2):
            with self.subTest(version=version):
                self.assertEqual(update(version, 0, 1).error_code, INVALID_UPDATE_VERSION)
                self.assertEqual(update(version, 0, 2).error_code, NONE)
                self.assertEqual(update(version, 1, 1).error_code, NONE)


class ReplicaSessions(unittest.TestCase):
    def test_followers_log_no_error_when_the_leader_closes_their_empty_fetch_session(self):
        with Cluster(2) as cluster:
            cluster.start()
            client = AdminClient({"bootstrap.servers": cluster.bootstrap})
            producer = Producer({"bootstrap.servers": cluster.bootstrap})
            for name in (f"short-lived-{number}" for number in range(20)):
                client.create_topics([NewTopic(name, 2, 2)])[name].result(30)
                producer.produce(name, b"v")
                self.assertEqual(producer.flush(30), 0)
                client.delete_topics([name])[name].result(30)
            for node in cluster.nodes.values():
                self.assertNotIn("FETCH_SESSION_ID_NOT_FOUND", node.tail(10_000))
