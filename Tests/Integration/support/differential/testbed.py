"""A cluster of Kafka or of Martlet nodes that is set up for histories."""

import functools
import itertools
import threading
import time

from support.clients import schemas
from support.clients.raw_client import RawClient
from support.cluster import NodeFailed
from support.differential.history import RECORD_TIME

ADMIN = "admin"
# The number of restricted users, and so the number of histories that can run together.
USERS = 100
# The limits of a wait for a node and of a wait for a response, in seconds. A JVM starts slowly on a busy machine.
NODE_TIMEOUT, RESPONSE_TIMEOUT = 300, 60
GROUP_TOPIC, TRANSACTION_TOPIC, SHARE_TOPIC = "__consumer_offsets", "__transaction_state", "__share_group_state"
INTERNAL_TOPICS = (GROUP_TOPIC, TRANSACTION_TOPIC, SHARE_TOPIC)
# The number of partitions of each internal topic on one node.
INTERNAL_PARTITIONS = 3
# The groups for which a transaction can commit offsets, without their prefix.
TRANSACTIONAL_GROUPS = ("group", "other", "missing")
HOUR_MS = 3_600_000
# The timeout that an Expire step waits for.
SHORT_TIMEOUT_MS = 100

# The result of a history must not depend on time. These settings end each delay at once, or put it out of reach.
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "controller.quorum.append.linger.ms": 0,
    "group.initial.rebalance.delay.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
    **{f"group.{kind}.assignment.interval.ms": 0 for kind in ("consumer", "share", "streams")},
    **{f"group.{kind}.assignor.offload.enable": "false" for kind in ("consumer", "share", "streams")},
    **{f"group.{kind}.session.timeout.ms": HOUR_MS for kind in ("consumer", "share", "streams")},
    **{f"group.{kind}.max.session.timeout.ms": HOUR_MS for kind in ("consumer", "share", "streams")},
    "group.share.record.lock.duration.ms": HOUR_MS,
    "group.share.max.record.lock.duration.ms": HOUR_MS,
    "transaction.max.timeout.ms": HOUR_MS,
    "offsets.retention.check.interval.ms": 24 * HOUR_MS,
    "offsets.commit.timeout.ms": 60_000,
    "share.coordinator.write.timeout.ms": 60_000,
    "replica.lag.time.max.ms": HOUR_MS,
    # An Expire step can choose a short timeout, which then takes effect promptly.
    "group.min.session.timeout.ms": SHORT_TIMEOUT_MS,
    **{f"group.{kind}.min.session.timeout.ms": SHORT_TIMEOUT_MS for kind in ("consumer", "share", "streams")},
    **{f"group.{kind}.min.heartbeat.interval.ms": 1 for kind in ("consumer", "share", "streams")},
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    # The result of the uniform assignor depends on the random topic IDs, so it must not be the default.
    "group.consumer.assignors": "range,uniform",
    # Only a Cleanup step makes a log eligible for compaction or retention, which then starts promptly.
    "log.message.timestamp.after.max.ms": RECORD_TIME,
    "log.cleaner.min.compaction.lag.ms": RECORD_TIME,
    "log.retention.ms": -1,
    "log.cleaner.backoff.ms": 300,
    "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 0,
    "log.flush.offset.checkpoint.interval.ms": 500,
    "log.flush.start.offset.checkpoint.interval.ms": 1000,
    # Only a Fault step moves leadership, even on a busy machine.
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 15_000,
    "controller.quorum.fetch.timeout.ms": 5000,
    "broker.unreachable.timeout.ms": -1,
    "leader.isolation.timeout.ms": -1,
    "replica.slow.threshold.ms": -1,
    "log.flush.stall.ms": HOUR_MS,
    "replica.fetch.wait.max.ms": 100,
    "replica.fetch.backoff.ms": 100,
    # With one thread of each kind, Kafka handles the requests of different connections in the order of their arrival.
    "num.network.threads": 1,
    "num.io.threads": 1,
    # The range of a dynamic config can depend on these settings, which the tests lower for Kafka.
    "background.threads": 2,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    # DescribeConfigs shows these settings, so both systems need them in their files.
    "log.index.size.max.bytes": 1 << 16,
    "min.insync.replicas": 1,
    "delegation.token.secret.key": "secret",
    "client.telemetry.enable": "true",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": f"User:{ADMIN};User:ANONYMOUS",
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name": "PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule"
    f' required username="{ADMIN}" password="secret" user_{ADMIN}="secret" '
    + " ".join(f'user_user{number:03}="secret"' for number in range(USERS))
    + ";",
}


def settings(profile):
    """Returns the settings of both systems for a profile.

    On three nodes, each internal topic has one partition. The coordinator of a name then does not depend on its prefix.
    """
    partitions = INTERNAL_PARTITIONS if profile.nodes == 1 else 1
    own = dict(SETTINGS)
    for topic in "offsets.topic", "transaction.state.log", "share.coordinator.state.topic":
        own |= {f"{topic}.num.partitions": partitions, f"{topic}.replication.factor": profile.nodes}
    return own | {"transaction.state.log.min.isr": 1, "share.coordinator.state.topic.min.isr": 1}


def offsets_partition(group):
    """Returns a group's partition of the offsets topic on one node, which depends on Java's hash code of the name."""
    code = functools.reduce(lambda code, character: (31 * code + ord(character)) % 2**32, group, 0)
    return min(code, 2**32 - code) % INTERNAL_PARTITIONS


def prefixes():
    """Yields the name prefixes under which each of the `TRANSACTIONAL_GROUPS` has its own partition.

    AddOffsetsToTxn adds a whole partition to the transaction. Without this selection, the prefix would decide whether
    the transaction can also commit offsets for another group.
    """
    for prefix in (f"h{number:05}-" for number in range(1, 100_000)):
        if len({offsets_partition(prefix + group) for group in TRANSACTIONAL_GROUPS}) == len(TRANSACTIONAL_GROUPS):
            yield prefix


class WaitExpired(Exception):
    """The cluster did not reach an expected state in time."""


class Disturbed(Exception):
    """Leadership has moved without a fault, as it does if the machine stalls for longer than a broker's session."""


def wait_until(what, condition, seconds=RESPONSE_TIMEOUT):
    """Polls `condition` at growing intervals, and returns its first true result."""
    deadline, interval = time.monotonic() + seconds, 0.002
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise WaitExpired(f"The wait for {what} expired.")
        time.sleep(interval)
        interval = min(2 * interval, 0.25)
    return result


class Admin:
    """A super user's connections to the running nodes. One thread uses an instance to prepare and to wait."""

    markers = itertools.count(1)

    def __init__(self, testbed):
        self.testbed = testbed
        self.connections = {}

    def call(self, node, api, version, **fields):
        """Sends a request to `node`, or to any running node if `node` is None."""
        node = node or self.testbed.running[0]
        if node not in self.connections:
            self.connections[node] = self.testbed.connect(node, ADMIN)
        return self.connections[node].call(api, version, **fields)

    def close(self):
        while self.connections:
            self.connections.popitem()[1].close()

    def topics(self, names=None):
        topics = None if names is None else [{"Name": name} for name in names]
        return self.call(None, "Metadata", 12, Topics=topics, AllowAutoTopicCreation=False)["Topics"]

    def await_metadata(self):
        """Waits until every running broker has applied all metadata records that are committed.

        The method writes a quota, and waits until each broker describes it. A broker can describe a record before all
        of its components have applied the batch of that record, so the method writes a second quota afterwards.
        """
        name = f"h00000-{threading.current_thread().name}"
        entity = [{"EntityType": "client-id", "EntityName": name}]
        component = {"EntityType": "client-id", "MatchType": 0, "Match": name}
        for marker in next(self.markers), next(self.markers):
            entry = {"Entity": entity, "Ops": [{"Key": "producer_byte_rate", "Value": marker}]}

            def is_written():
                return not schemas.error_codes(self.call(None, "AlterClientQuotas", 1, Entries=[entry]))

            def is_applied(node):
                entries = self.call(node, "DescribeClientQuotas", 1, Components=[component])["Entries"]
                return entries and entries[0]["Values"][0]["Value"] == marker

            wait_until("the controller", is_written)
            for node in self.testbed.running:
                wait_until("the metadata", lambda: is_applied(node))

    def await_high_watermarks(self, topics):
        """Waits until the leaders of the topics of a Metadata response have committed all their records."""
        for node in self.testbed.running:
            led = [
                {"Name": topic["Name"], "Partitions": partitions}
                for topic in topics
                if (
                    partitions := [
                        {"PartitionIndex": each["PartitionIndex"], "Timestamp": -1}
                        for each in topic["Partitions"]
                        if each["LeaderId"] == node
                    ]
                )
            ]

            def is_committed():
                # A consumer receives the high watermarks, and a debugging client receives the log end offsets.
                ends, committed = (self.call(node, "ListOffsets", 1, ReplicaId=id, Topics=led) for id in (-2, -1))
                return not schemas.error_codes(ends) and offsets(ends) == offsets(committed)

            if led:
                wait_until("the high watermarks", is_committed)


def offsets(response):
    return {
        (topic["Name"], each["PartitionIndex"]): each["Offset"]
        for topic in response["Topics"]
        for each in topic["Partitions"]
    }


class Testbed:
    """A started cluster with the `settings` of a profile, on which histories can run one group after another."""

    # This is not a class of tests, although its name starts like one.
    __test__ = False

    def __init__(self, cluster):
        self.cluster = cluster
        self.running = sorted(cluster.nodes)
        self.prefixes = prefixes()
        self.admin = Admin(self)
        self.create_internal_topics()
        # Error responses contain the producer ID 0 as a default, so no history may own that ID.
        for node in self.running:
            wait_until(
                "a producer ID",
                lambda: not self.admin.call(node, "InitProducerId", 0, TransactionalId=None)["ErrorCode"],
            )

    def connect(self, node, user, client_id="admin"):
        return RawClient(self.cluster.port(node), user, timeout=RESPONSE_TIMEOUT, client_id=client_id)

    def create_internal_topics(self):
        """Creates the topics of the coordinators. On three nodes, each node becomes the preferred leader of one."""
        for key_type, (topic, key) in enumerate(zip(INTERNAL_TOPICS, ("g", "t", "g:AAAAAAAAAAAAAAAAAAAAAQ:0"))):

            def exists():
                response = self.admin.call(None, "FindCoordinator", 6, KeyType=key_type, CoordinatorKeys=[key])
                return not schemas.error_codes(response)

            wait_until(topic, exists, NODE_TIMEOUT)
            if len(self.running) > 1:
                partition = {"PartitionIndex": 0, "Replicas": self.running[key_type:] + self.running[:key_type]}
                topics = [{"Name": topic, "Partitions": [partition]}]
                self.admin.call(None, "AlterPartitionReassignments", 0, Topics=topics)
        self.await_stable_state()

    def coordinator_placement(self):
        """Returns the leader epoch and the ISR of each partition of the internal topics."""
        return {
            (topic["Name"], each["PartitionIndex"]): (each["LeaderEpoch"], sorted(each["IsrNodes"]))
            for topic in self.admin.topics(INTERNAL_TOPICS)
            for each in topic["Partitions"]
        }

    def check_nodes(self):
        """Raises an exception if a node has exited, or has lost its session since the latest fault."""
        for node in (self.cluster.nodes[number] for number in self.running):
            if node.process.poll() is not None:
                raise NodeFailed(f"Node {node.number} exited with {node.process.returncode}.\n{node.tail()}")
        # The broker may have closed the connections as idle.
        self.admin.close()
        if self.running and self.coordinator_placement() != self.placement:
            raise Disturbed("A leader or an ISR of an internal topic has changed without a fault.")

    def is_compactable(self, node, topic, end):
        """Returns true if the node's cleaner may compact all closed segments of partition 0, which ends at `end`."""
        return True

    def inject(self, fault):
        node = self.cluster.nodes[fault.node]
        self.admin.close()
        if fault.action == "start":
            node.start()
            node.wait_ready(NODE_TIMEOUT)
            self.running = sorted([*self.running, fault.node])
        else:
            node.kill() if fault.action == "kill" else node.terminate(NODE_TIMEOUT)
            self.running.remove(fault.node)
        if self.running:
            self.await_stable_state()

    def await_stable_state(self):
        """Waits until exactly the running replicas are in sync, the first of them leads, and coordinators are ready."""

        def has_expected_leaders():
            self.admin.await_metadata()
            partitions = [each for topic in self.admin.topics() for each in topic["Partitions"]]
            for each in partitions:
                live = set(each["ReplicaNodes"]) & set(self.running)
                if live and (set(each["IsrNodes"]) != live or each["LeaderId"] not in live):
                    return False
            if all(each["ReplicaNodes"][0] not in set(self.running) - {each["LeaderId"]} for each in partitions):
                return True
            self.admin.call(None, "ElectLeaders", 2, TopicPartitions=None)
            return False

        def has_loaded(node):
            responses = self.admin.call(node, "ListGroups", 0), self.admin.call(node, "ListTransactions", 0)
            return not any(map(schemas.error_codes, responses))

        wait_until("the leaders", has_expected_leaders, NODE_TIMEOUT)
        self.admin.await_metadata()
        self.admin.await_high_watermarks(self.admin.topics())
        for node in self.running:
            wait_until("the coordinators", lambda: has_loaded(node), NODE_TIMEOUT)
        self.placement = self.coordinator_placement()
