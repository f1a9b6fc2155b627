"""Tests consumer groups of unmodified clients on one running cluster."""

import asyncio
import shutil
import subprocess
import time
import unittest

from support.clients.group_case import RECORDS, GroupCase
from support.clients.group_offsets import last_commit
from support.clients.raw_client import RawClient, commit_fields
from support.clients.request_specs import RequestSpec


class Groups(GroupCase):
    PROPERTIES = {**GroupCase.PROPERTIES, "offsets_retention_check_interval_ms": 500}

    # librdkafka, with eager and cooperative rebalancing

    def share(self, strategy):
        topic = self.filled_topic()
        options = {"partition.assignment.strategy": strategy}
        first = self.librdkafka(topic, topic, **options)
        second = self.librdkafka(topic, topic, **options)
        self.until(
            lambda: (
                (first.poll(0.05), second.poll(0.05))
                and first.assignment()
                and second.assignment()
                and len(first.assignment() + second.assignment()) == 4
            ),
            "the members share the partitions",
        )
        parts = [{p.partition for p in c.assignment()} for c in (first, second)]
        self.assertEqual(parts[0] | parts[1], {0, 1, 2, 3})
        self.assertEqual(parts[0] & parts[1], set())
        first.close()
        self.until(
            lambda: second.poll(0.05) is not None or len(second.assignment()) == 4,
            "the remaining member owns all partitions",
        )
        self.until(
            lambda: second.poll(0.05) is None and len(second.assignment()) == 4, "all four partitions are assigned"
        )
        second.close()

    def test_librdkafka_members_split_partitions_with_the_range_assignor(self):
        self.share("range")

    def test_librdkafka_members_split_partitions_with_the_round_robin_assignor(self):
        self.share("roundrobin")

    def test_librdkafka_members_split_partitions_with_the_cooperative_sticky_assignor(self):
        self.share("cooperative-sticky")

    def test_librdkafka_resumes_from_committed_offsets(self):
        topic = self.filled_topic()
        consumer = self.librdkafka(topic, topic)
        got = self.read([consumer], RECORDS)
        self.assertEqual(len({(p, o) for p, o, _ in got}), RECORDS)
        consumer.commit(asynchronous=False)
        consumer.close()
        again = self.librdkafka(topic, topic)
        self.until(lambda: again.poll(0.1) is None and len(again.assignment()) == 4, "joined")
        self.assertIsNone(again.poll(1))
        committed = again.committed(again.assignment(), timeout=10)
        self.assertEqual([p.offset for p in committed], [RECORDS // 4] * 4)
        again.close()

    def test_committed_offsets_survive_coordinator_failover_and_a_full_cluster_restart(self):
        from confluent_kafka import Consumer, TopicPartition

        topic = self.filled_topic(1)
        consumer = self.librdkafka(topic, topic)
        self.read([consumer], RECORDS)
        consumer.commit(offsets=[TopicPartition(topic, 0, 77, "here")], asynchronous=False)
        consumer.close()
        options = {"bootstrap.servers": self.cluster.bootstrap, "group.id": topic}

        def committed():
            probe = Consumer(options)
            try:
                found = last_commit(probe, topic)
            finally:
                probe.close()
            return found.offset, found.metadata

        node = self.cluster.nodes[self.coordinator(topic)]
        node.kill()
        self.assertEqual(committed(), (77, "here"))
        node.start()
        node.wait_ready()
        for other in self.cluster.nodes.values():
            other.kill()
        for other in self.cluster.nodes.values():
            other.start()
        for other in self.cluster.nodes.values():
            other.wait_ready()
        self.assertEqual(committed(), (77, "here"))

    def test_member_keeps_its_assignment_and_commits_after_coordinator_failover(self):
        topic = self.filled_topic()
        consumer = self.librdkafka(topic, topic)
        self.read([consumer], RECORDS)
        node = self.cluster.nodes[self.coordinator(topic)]
        node.kill()
        try:
            self.until(lambda: self.commits(consumer), "the new coordinator accepts a commit")
            self.assertEqual(len(consumer.assignment()), 4)
        finally:
            node.start()
            node.wait_ready()
        consumer.close()

    def test_admin_client_lists_describes_and_deletes_consumer_groups(self):
        from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
        from confluent_kafka.admin import AdminClient

        topic = self.filled_topic()
        consumer = self.librdkafka(topic, topic, **{"client.id": "reader"})
        self.read([consumer], RECORDS)
        consumer.commit(asynchronous=False)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        listed = admin.list_consumer_groups().result().valid
        self.assertIn((topic, "STABLE"), [(g.group_id, g.state.name) for g in listed])
        described = admin.describe_consumer_groups([topic])[topic].result()
        self.assertEqual(described.state.name, "STABLE")
        self.assertEqual([m.client_id for m in described.members], ["reader"])
        self.assertEqual(len(described.members[0].assignment.topic_partitions), 4)
        with self.assertRaises(KafkaException) as rejected:
            admin.delete_consumer_groups([topic])[topic].result()
        self.assertEqual(rejected.exception.args[0].name(), "NON_EMPTY_GROUP")
        consumer.close()
        requested = [ConsumerGroupTopicPartitions(topic, [TopicPartition(topic, 1)])]
        found = admin.list_consumer_group_offsets(requested)[topic].result().topic_partitions
        self.assertEqual([p.offset for p in found], [RECORDS // 4])
        moved = ConsumerGroupTopicPartitions(topic, [TopicPartition(topic, 1, 3)])
        admin.alter_consumer_group_offsets([moved])[topic].result()
        found = admin.list_consumer_group_offsets(requested)[topic].result().topic_partitions
        self.assertEqual([p.offset for p in found], [3])
        admin.delete_consumer_groups([topic])[topic].result()
        listed = admin.list_consumer_groups().result().valid
        self.assertNotIn(topic, [g.group_id for g in listed])

    # Other clients

    def test_kafka_python_group_consumer_resumes_from_committed_offsets(self):
        from kafka import KafkaConsumer

        topic = self.filled_topic()
        options = {
            "bootstrap_servers": self.cluster.bootstrap.split(","),
            "group_id": topic,
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
            "session_timeout_ms": 6000,
            "heartbeat_interval_ms": 500,
            "consumer_timeout_ms": 5000,
        }
        consumer = KafkaConsumer(topic, **options)
        got = {(r.partition, r.offset) for r in consumer}
        self.assertEqual(len(got), RECORDS)
        consumer.commit()
        consumer.close()
        again = KafkaConsumer(topic, **options)
        self.assertEqual(list(again), [])
        again.close()

    def test_aiokafka_resumes_from_committed_offsets(self):
        from aiokafka import AIOKafkaConsumer

        topic = self.filled_topic()

        async def read(count):
            consumer = AIOKafkaConsumer(
                topic,
                bootstrap_servers=self.cluster.bootstrap,
                group_id=topic,
                auto_offset_reset="earliest",
                enable_auto_commit=False,
            )
            await consumer.start()
            try:
                got = []
                while len(got) < count:
                    for records in (await consumer.getmany(timeout_ms=1000)).values():
                        got += records
                if not count:
                    for records in (await consumer.getmany(timeout_ms=2000)).values():
                        got += records
                await consumer.commit()
                return len(got)
            finally:
                await consumer.stop()

        self.assertEqual(asyncio.run(asyncio.wait_for(read(RECORDS), 60)), RECORDS)
        self.assertEqual(asyncio.run(asyncio.wait_for(read(0), 60)), 0)

    @unittest.skipUnless(shutil.which("kcat"), "kcat is not installed")
    def test_kcat_group_consumer_resumes_from_committed_offsets(self):
        topic = self.filled_topic()
        command = [
            "kcat",
            "-b",
            self.cluster.bootstrap,
            "-G",
            topic,
            "-e",
            "-q",
            "-X",
            "auto.offset.reset=earliest",
            topic,
        ]
        first = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertEqual(len(first.stdout.split()), RECORDS, first.stderr)
        second = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertEqual(second.stdout, "", second.stderr)

    def test_offset_commit_v0_and_v1_store_offsets(self):
        from confluent_kafka import Consumer

        topic = self.filled_topic(1)
        self.assertEqual(self.coordinator(topic) > 0, True)
        for version, offset in ((0, 11), (1, 12)):
            self.assertEqual(self.commit(topic, topic, "m", version=version, offset=offset), 0)
            probe = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": topic})
            found = last_commit(probe, topic)
            probe.close()
            self.assertEqual(found.offset, offset)

    def test_expired_offsets_do_not_reappear_after_coordinator_failover(self):
        from confluent_kafka import Consumer, TopicPartition

        topic = self.filled_topic(1)
        node = self.cluster.nodes[self.coordinator(topic)]

        def commits(group, kept):
            """Commits with OffsetCommit v2, which carries a retention time. `kept` is that time in milliseconds."""
            return self.commit(group, topic, "m", offset=7, retention_ms=kept) == 0

        self.until(lambda: commits(topic, 1000), "the coordinator accepts the commit")
        self.until(lambda: commits(topic + "-kept", 3_600_000), "the other group's commit is accepted")

        probes = {}
        for group in (topic, topic + "-kept"):
            probes[group] = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": group})
            self.addCleanup(probes[group].close)

        def offset(group):
            return probes[group].committed([TopicPartition(topic, 0)], timeout=20)[0].offset

        self.until(lambda: offset(topic) < 0, "the offset expires")
        node.kill()
        try:
            # The new coordinator loads the expired offset's tombstone and still has the other group's offset.
            self.assertLess(offset(topic), 0)
            self.assertEqual(offset(topic + "-kept"), 7)
        finally:
            node.start()
            node.wait_ready()

    def test_offset_fetch_returns_offsets_of_multiple_groups_in_one_request(self):
        import kafka.protocol.consumer as consumer
        import kafka.protocol.metadata as metadata

        topic = self.filled_topic(2)
        groups = [f"{topic}-{n}" for n in range(3)]
        for group in groups[:2]:
            self.until(lambda: self.commit(group, topic, "m") == 0, "the coordinator accepts a commit")
        connection = RawClient(self.live_port())
        self.addCleanup(connection.close)

        def send_request(request, response, version):
            return connection.call_spec(RequestSpec(type(request), response, lambda _: request, None), version)

        # KIP-699: the response has one entry for each key.
        found = send_request(
            metadata.FindCoordinatorRequest(key_type=0, coordinator_keys=groups), metadata.FindCoordinatorResponse, 4
        ).coordinators
        self.assertEqual([each.key for each in found], groups)
        nodes = {each.key: each.node_id for each in found}
        self.assertEqual(nodes, {group: self.coordinator(group) for group in groups})
        # KIP-709: the response has one entry for each group, with or without offsets. The entry has the error
        # NOT_COORDINATOR if another broker coordinates the group.
        wanted = consumer.OffsetFetchRequest.OffsetFetchRequestGroup
        topics = [wanted.OffsetFetchRequestTopics(name=topic, partition_indexes=[0, 1])]
        for node in self.cluster.nodes.values():
            connection = RawClient(node.port)
            self.addCleanup(connection.close)
            reply = send_request(
                consumer.OffsetFetchRequest(
                    groups=[wanted(group_id=group, topics=topics) for group in groups], require_stable=True
                ),
                consumer.OffsetFetchResponse,
                8,
            )
            self.assertEqual([each.group_id for each in reply.groups], groups)
            for each in reply.groups:
                if nodes[each.group_id] != node.number:
                    self.assertEqual(each.error_code, 16)
                    continue
                self.assertEqual(each.error_code, 0)
                offsets = [p.committed_offset for p in each.topics[0].partitions]
                self.assertEqual(offsets, [-1, -1] if each.group_id == groups[2] else [5, -1])

    # Bad input

    def call_coordinator(self, api, version, **fields):
        """Sends a request to the coordinator of the request's group, and returns the response."""
        with RawClient(self.cluster.port(self.coordinator(fields["GroupId"]))) as client:
            return client.call(api, version, **fields)

    def join(self, group, assignor, session=10000):
        """Sends JoinGroup v1 as a new member and returns the error code."""
        return self.call_coordinator(
            "JoinGroup",
            1,
            GroupId=group,
            SessionTimeoutMs=session,
            RebalanceTimeoutMs=10000,
            ProtocolType="consumer",
            Protocols=[{"Name": assignor}],
        )["ErrorCode"]

    def heartbeat(self, group, generation, member):
        response = self.call_coordinator("Heartbeat", 0, GroupId=group, GenerationId=generation, MemberId=member)
        return response["ErrorCode"]

    def commit(self, group, topic, metadata, generation=-1, member="", version=2, offset=5, retention_ms=-1):
        """Sends OffsetCommit for partition 0 and returns the error code."""
        response = self.call_coordinator(
            "OffsetCommit",
            version,
            GenerationIdOrMemberEpoch=generation,
            MemberId=member,
            RetentionTimeMs=retention_ms,
            **commit_fields(group, topic, {0: offset}, metadata),
        )
        return response["Topics"][0]["Partitions"][0]["ErrorCode"]

    def consumer_heartbeat(self, group, epoch, assignor):
        """Sends ConsumerGroupHeartbeat v1 and returns the error code."""
        return self.call_coordinator(
            "ConsumerGroupHeartbeat",
            1,
            GroupId=group,
            MemberId="a-member",
            MemberEpoch=epoch,
            RebalanceTimeoutMs=60_000,
            SubscribedTopicNames=["t"],
            ServerAssignor=assignor,
            TopicPartitions=[],
        )["ErrorCode"]

    def test_invalid_group_requests_are_rejected_without_disrupting_the_group(self):
        topic = self.filled_topic()
        members = [self.librdkafka(topic, topic, **{"partition.assignment.strategy": "range"}) for _ in range(2)]

        def parts():
            for member in members:
                member.poll(0.05)
            return [sorted(p.partition for p in member.assignment()) for member in members]

        self.until(lambda: sorted(map(len, parts())) == [2, 2], "both members have an assignment")
        before = parts()
        # UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION
        self.assertEqual(self.heartbeat(topic, 1, "a-stranger"), 25)
        self.assertEqual(self.commit(topic, topic, "m", 1, "a-stranger"), 25)
        known = members[0].memberid()
        self.assertEqual(self.heartbeat(topic, 10_000, known), 22)
        self.assertEqual(self.commit(topic, topic, "m", 0, known), 22)
        # A non-member cannot commit offsets for a group that has members.
        self.assertEqual(self.commit(topic, topic, "m"), 25)
        # OFFSET_METADATA_TOO_LARGE
        self.until(lambda: self.commit(topic + "-simple", topic, "m") == 0, "a group without members")
        self.assertEqual(self.commit(topic + "-simple", topic, "m" * 5000), 12)
        # INCONSISTENT_GROUP_PROTOCOL, INVALID_SESSION_TIMEOUT
        self.assertEqual(self.join(topic, "nobody-shares-this"), 23)
        self.assertEqual(self.join(topic, "range", session=1), 26)
        # UNSUPPORTED_ASSIGNOR, then GROUP_ID_NOT_FOUND for a nonzero member epoch without a consumer group
        self.assertEqual(self.consumer_heartbeat(topic + "-simple", 0, "mine"), 112)
        self.assertEqual(self.consumer_heartbeat(topic + "-simple", 7, "uniform"), 69)
        self.assertEqual(parts(), before)
        for member in members:
            self.assertTrue(self.commits(member))
            member.close()


class StalledCoordinator(GroupCase):
    # The session timeout is long enough that the paused coordinator is not replaced.
    PROPERTIES = {**GroupCase.PROPERTIES, "broker_session_timeout_ms": 30_000}

    def test_pending_group_request_succeeds_when_a_paused_coordinator_resumes(self):
        """A coordinator that resumes with an expired lease must not fail the request.

        librdkafka would report any error in the response to the application.
        """
        import kafka.protocol.consumer as consumer

        groups = [f"group-{n}" for n in range(40)]
        controller = self.cluster.controller()
        group = next(each for each in groups if self.coordinator(each) != controller)
        node = self.cluster.nodes[self.coordinator(group)]
        connection = RawClient(node.port)
        self.addCleanup(connection.close)
        wanted = consumer.OffsetFetchRequest.OffsetFetchRequestGroup
        spec = RequestSpec(
            consumer.OffsetFetchRequest,
            consumer.OffsetFetchResponse,
            lambda _: consumer.OffsetFetchRequest(groups=[wanted(group_id=group, topics=None)], require_stable=False),
            None,
        )
        # The node that handled FindCoordinator may have received the metadata before the coordinator did.
        self.until(lambda: connection.call_spec(spec, 8).groups[0].error_code == 0, "the coordinator is available")
        node.pause()
        try:
            connection.send_spec(spec, 8)
            # Pause for longer than any lease lasts.
            time.sleep(3)
        finally:
            node.resume()
        self.assertEqual(connection.receive_spec(spec, 8).groups[0].error_code, 0)
