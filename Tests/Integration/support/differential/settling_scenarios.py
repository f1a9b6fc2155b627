"""The scenarios whose requests have no reproducible responses: assignors, regular expressions and timeouts.

Kafka's assignors choose partitions in hash order, a regular expression is resolved in the background, and a timeout
takes real time. These scenarios therefore compare only the state in which a group or a transaction settles. They use
their own topic, groups and transactional ID, which no other step changes.
"""

from support.differential.fields import subscription
from support.differential.history import Consume, Expire, Learned, Rebalance
from support.differential.log_scenarios import ProducerScenario, identity
from support.differential.scenario import Scenario
from support.differential.testbed import HOUR_MS, SHORT_TIMEOUT_MS

TOPIC = "@wide"
# One, two and three members get equal shares, so the sizes of their assignments do not depend on an assignor's choice.
PARTITIONS = 6


def create_topic(scenario):
    replicas = [{"PartitionIndex": index, "BrokerIds": [1]} for index in range(PARTITIONS)]
    topics = [{"Name": TOPIC, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": replicas}]
    return scenario.request("admin", "CreateTopics", range(2, 5), Topics=topics)


class Assignments(Scenario):
    """Members of a consumer, share or streams group with several partitions that join, leave and expire."""

    group = "@balanced"

    def steps(self):
        self.kind = self.rng.choice(["Consumer", "Consumer", "Share", "Streams"])
        self.uses_regex = self.chance(0.5)
        members = ["m"]
        yield create_topic(self)
        yield self.rebalance([self.join("m")], members)
        for _ in range(self.rng.randint(3, 6)):
            absent = [actor for actor in "mno" if actor not in members]
            actor = self.rng.choice(members)
            match self.choose(join=3 * len(absent), leave=len(members) - 1, expire=len(members) - 1):
                case "join":
                    joining = self.rng.sample(absent, self.rng.randint(1, len(absent)))
                    members = members + joining
                    yield self.rebalance(map(self.join, joining), members)
                case "leave":
                    members = [each for each in members if each != actor]
                    yield self.rebalance([self.heartbeat(actor, MemberEpoch=-1)], members)
                case "expire":
                    members = [each for each in members if each != actor]
                    yield self.configure_session(operation=0)
                    remaining = tuple(f"~{each}" for each in sorted(members))
                    yield Expire(self.heartbeat(actor), self.describe(), "MemberId", remaining)
                    yield self.configure_session(operation=1)
                    yield self.rebalance([], members)

    def rebalance(self, changes, members):
        return Rebalance(tuple(changes), tuple(map(self.heartbeat, members)), self.describe())

    def describe(self):
        return self.request("admin", f"{self.kind}GroupDescribe", GroupIds=[self.group])

    def configure_session(self, operation):
        values = {"session.timeout.ms": SHORT_TIMEOUT_MS, "heartbeat.interval.ms": SHORT_TIMEOUT_MS // 2}
        configs = [
            {"Name": f"{self.kind.lower()}.{name}", "ConfigOperation": operation, "Value": str(value)}
            for name, value in values.items()
        ]
        resources = [{"ResourceType": 32, "ResourceName": self.group, "Configs": configs}]
        return self.request("admin", "IncrementalAlterConfigs", Resources=resources)

    def join(self, actor):
        values = dict(SubscribedTopicNames=[TOPIC])
        if self.kind == "Consumer":
            values = dict(SubscribedTopicRegex="@wi.*") if self.uses_regex else values
            values |= dict(RebalanceTimeoutMs=HOUR_MS, ServerAssignor="uniform", TopicPartitions=[])
        elif self.kind == "Streams":
            topology = {"Epoch": 0, "Subtopologies": [{"SubtopologyId": "0", "SourceTopics": [TOPIC]}]}
            values = dict(RebalanceTimeoutMs=HOUR_MS, ProcessId=f"process-{actor}", ClientTags=[], Topology=topology)
            values |= dict(ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])
        return self.heartbeat(actor, MemberEpoch=0, **values)

    def heartbeat(self, actor, **changes):
        owned = {"Consumer": ["TopicPartitions"], "Streams": ["ActiveTasks", "StandbyTasks", "WarmupTasks"]}
        values = dict(GroupId=self.group, MemberId=f"~{actor}", MemberEpoch=Learned(actor, "MemberEpoch", 0))
        values |= {name: Learned(actor, name, []) for name in owned.get(self.kind, [])}
        versions = range(1, 2) if self.kind == "Consumer" else None
        return self.request(actor, f"{self.kind}GroupHeartbeat", versions, **values | changes)


class ClassicSessionTimeout(Scenario):
    """A member of a classic group whose session expires, and that then tries to continue."""

    group = "@expiring"

    def steps(self):
        describe = self.request("admin", "DescribeGroups", Groups=[self.group])
        yield Expire(self.join(SHORT_TIMEOUT_MS), describe, "GroupState", ("Empty",))
        yield describe
        member = dict(MemberId=Learned("m", "MemberId", ""), GenerationId=Learned("m", "GenerationId", -1))
        yield self.request("m", self.rng.choice(["Heartbeat", "SyncGroup"]), GroupId=self.group, **member)
        yield self.join(HOUR_MS // 2)

    def join(self, session_timeout):
        values = dict(SessionTimeoutMs=session_timeout, RebalanceTimeoutMs=HOUR_MS, ProtocolType="consumer")
        protocols = [{"Name": "range", "Metadata": subscription(0, TOPIC)}]
        return self.request("m", "JoinGroup", range(4), GroupId=self.group, MemberId="", Protocols=protocols, **values)


class TransactionTimeout(ProducerScenario):
    """A producer whose transaction times out, and that then tries to continue."""

    def steps(self):
        self.transactional_id["t"], self.transaction_version["t"] = "@expiring", self.rng.choice([1, 2])
        values = dict(TransactionalId="@expiring", **identity("t"))
        describe = self.request("admin", "DescribeTransactions", TransactionalIds=["@expiring"])
        yield create_topic(self)
        yield self.request("t", "InitProducerId", TransactionalId="@expiring", TransactionTimeoutMs=SHORT_TIMEOUT_MS)
        # The transaction has no records, because a Produce request would race with the timeout.
        values["Topics"] = [{"Name": TOPIC, "Partitions": [0]}]
        add = self.request("t", "AddPartitionsToTxn", range(4), **{f"V3AndBelow{k}": values[k] for k in values})
        yield Expire(add, describe, "TransactionState", ("CompleteAbort",))
        yield from (describe, Consume(TOPIC, 0, True))
        attempts = [add, self.produce("t", TOPIC, 0, is_transactional=True), self.end_transaction("t")]
        yield from self.rng.sample(attempts, self.rng.randint(0, 3))
        yield from (self.initialize("t", bumps_epoch=self.chance(0.7)), describe)
