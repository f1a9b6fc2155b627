"""Turns a seed into a history."""

import dataclasses
import functools
import random

from support.differential import fields
from support.differential.group_scenarios import ClassicGroup, ConsumerGroup, ShareGroup, StreamsGroup
from support.differential.history import FAILOVERS, RESTARTS, STEADY, USER, Consume, Disconnect, History, Request
from support.differential.log_scenarios import Cleanups, Producers, Transactions
from support.differential.scenario import Block, Scenario
from support.differential.settling_scenarios import Assignments, ClassicSessionTimeout, TransactionTimeout
from support.settings import cases

LOG_SCENARIOS = (Producers, Transactions, Cleanups)
GROUP_SCENARIOS = (ClassicGroup, ConsumerGroup, ConsumerGroup, ShareGroup, StreamsGroup)
SETTLING_SCENARIOS = (Assignments, Assignments, Assignments, ClassicSessionTimeout, TransactionTimeout)
# The result of these requests does not depend on where the controller places replicas, or on which nodes are running.
APIS_DURING_FAULTS = (
    *("Metadata", "DescribeTopicPartitions", "DescribeConfigs", "DescribeProducers", "ListOffsets", "Fetch", "Produce"),
    *("OffsetCommit", "OffsetFetch", "CreateAcls", "DescribeAcls", "AlterClientQuotas", "DescribeClientQuotas"),
)
LOSS_RATE, UNUSUAL_RATE, DISCONNECT_RATE, MISROUTING_RATE = 0.15, 0.06, 0.03, 0.05


def profile_of(seed):
    """Of ten consecutive seeds, one has three nodes, and one has a single node that restarts."""
    return {0: FAILOVERS, 5: RESTARTS}.get(seed % 10, STEADY)


@functools.cache
def invalid_cluster_defaults():
    """Returns the recorded cases with a number beyond the range of a broker setting that is dynamic."""
    verdicts = {case: verdict for case, verdict in cases.load().items() if case.scope == "cluster" and not case.given}
    dynamic = {case.name for case, verdict in verdicts.items() if verdict == cases.ACCEPTED}
    invalid = (case for case, verdict in verdicts.items() if verdict != cases.ACCEPTED and case.name in dynamic)
    return sorted(case for case in invalid if case.value.removeprefix("-").isdigit())


def generate(seed):
    return Generator(seed).history()


class Generator(Scenario):
    """Interleaves scenarios with random requests, disturbs their steps, and adds the faults of the profile."""

    def __init__(self, seed):
        rng = random.Random(seed)
        super().__init__(rng, {"@a": rng.randint(2, 4), "@b": 1, "@table": 1})
        self.seed, self.profile = seed, profile_of(seed)
        self.has_acls = self.chance(0.25)
        # The assigned replicas of each partition. With two replicas, a failover has only one candidate.
        nodes = range(1, self.profile.nodes + 1)
        self.replicas = {
            (topic, index): rng.sample(nodes, min(2, len(nodes)))
            for topic, count in self.partition_counts.items()
            for index in range(count)
        }

    def history(self):
        group_scenario, log_scenario = self.rng.choice(GROUP_SCENARIOS), self.rng.choice(LOG_SCENARIOS)
        # Share groups and transactions would meet in the topic @b, where an open transaction stalls a share fetch.
        if group_scenario is ShareGroup and log_scenario is Transactions:
            log_scenario = Producers
        sources = [list(each(self.rng, self.partition_counts).steps()) for each in (group_scenario, log_scenario)]
        create_topics = self.create_topics()
        blocks = [block for item in self.interleave(sources) for block in self.disturb(item)]
        if self.profile.nodes > 1:
            for _ in range(3):
                blocks.insert(self.rng.randrange(len(blocks)), None)
            blocks = [block or self.move_leader() for block in blocks]
        # Most random requests come last, because they can remove what the scenarios need.
        early, late = self.random_requests(4), self.random_requests(24 if self.profile == STEADY else 4)
        if group_scenario in (ShareGroup, StreamsGroup):
            # With more than one partition, Kafka's choice of each member's partitions depends on the random topic IDs.
            early = [each for each in early if each.steps[0].api != "CreatePartitions"]
        blocks = self.interleave([blocks, early]) + late
        steps = [create_topics, *self.create_acls(), *self.with_faults(blocks), *self.final_state()]
        if self.chance(0.4):
            steps += self.rng.choice(SETTLING_SCENARIOS)(self.rng, self.partition_counts).steps()
        steps += map(self.validate_cluster_default, self.rng.sample(invalid_cluster_defaults(), 2))
        return History(self.seed, self.profile, tuple(steps))

    def interleave(self, sources):
        order = [index for index, source in enumerate(sources) for _ in source]
        self.rng.shuffle(order)
        iterators = list(map(iter, sources))
        return [next(iterators[index]) for index in order]

    def create_topics(self):
        def topic(name, count):
            replicas = [{"PartitionIndex": index, "BrokerIds": self.replicas[name, index]} for index in range(count)]
            return {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": replicas}

        topics = [topic(name, count) for name, count in self.partition_counts.items()]
        return self.request("admin", "CreateTopics", range(2, 5), Topics=topics)

    def create_acls(self):
        """Returns a request that grants the restricted user a random part of the permissions, and denies some."""
        topic, group, cluster, transaction, literal, prefixed = 2, 3, 4, 5, 3, 4
        resources = [
            *((kind, "@", prefixed) for kind in (topic, topic, group, group, transaction)),
            *((topic, name, literal) for name in ("@a", "@b", "@new", "*")),
            *((group, "@group", literal), (transaction, "@tx", literal), (cluster, "kafka-cluster", literal)),
        ]
        creations = [
            dict(zip(("ResourceType", "ResourceName", "ResourcePatternType"), self.rng.choice(resources)))
            | dict(Principal=f"User:{USER}", Host=self.rng.choice(["*", "*", "*", "127.0.0.1", "10.0.0.1"]))
            | dict(Operation=self.rng.choice([2, 2, 3, 3, 4, *range(2, 13)]), PermissionType=3 - self.chance(0.15))
            for _ in range(self.rng.randint(3, 16))
        ]
        return [self.request("admin", "CreateAcls", Creations=creations)] if self.has_acls else []

    def validate_cluster_default(self, case):
        """Returns a request that only validates the config, because a stored value would affect all histories."""
        broker = 4
        configs = [{"Name": case.name, "ConfigOperation": 0, "Value": case.value}]
        resources = [{"ResourceType": broker, "ResourceName": "", "Configs": configs}]
        return self.request("admin", "IncrementalAlterConfigs", Resources=resources, ValidateOnly=True)

    def restrict(self, request):
        return dataclasses.replace(request, is_restricted=self.has_acls and self.chance(0.5))

    def disturb(self, item):
        """Yields the blocks that replace one step or block of a scenario."""
        if not isinstance(item, Request):
            yield item if isinstance(item, Block) else Block([item])
            return
        if item.api == "CreatePartitions" and self.profile.nodes > 1:
            # The controller would place the new replicas at random.
            return
        request = self.restrict(item)
        if self.chance(UNUSUAL_RATE):
            yield Block([fields.with_unusual_field(self.rng, request)])
        if self.profile.nodes > 1 and self.chance(MISROUTING_RATE):
            yield Block([dataclasses.replace(request, is_misrouted=True)])
        if self.chance(LOSS_RATE):
            yield Block([dataclasses.replace(request, loses_response=True), Disconnect(request.actor)])
        yield Block([request])
        if self.chance(DISCONNECT_RATE):
            yield Block([Disconnect(request.actor)])

    def random_requests(self, count):
        apis = fields.CLIENT_APIS if self.profile == STEADY else APIS_DURING_FAULTS
        # The weights give every version a similar chance, and keep a chance for the APIs with one version.
        apis = self.rng.choices(apis, [2 + len(fields.versions(api)) for api in apis], k=count)
        requests = [self.restrict(fields.random_request(self.rng, api)) for api in apis]
        # A SASL request can start a re-authentication, which the next request must not meet.
        return [Block([each, Disconnect(each.actor)] if each.api.startswith("Sasl") else [each]) for each in requests]

    def move_leader(self):
        """Returns a block that makes a partition's follower its leader, or that moves the leader's replica away."""
        topic, index = self.rng.choice(list(self.replicas))
        leader, follower = self.replicas[topic, index]
        (spare,) = set(range(1, self.profile.nodes + 1)) - {leader, follower}
        self.replicas = {**self.replicas, (topic, index): [follower, self.rng.choice([leader, spare])]}
        partitions = [{"PartitionIndex": index, "Replicas": self.replicas[topic, index]}]
        steps = [
            self.request("admin", "AlterPartitionReassignments", Topics=[{"Name": topic, "Partitions": partitions}]),
            self.request("admin", "ElectLeaders", TopicPartitions=[{"Topic": topic, "Partitions": [index]}]),
        ]
        return Block(steps, needs_all_nodes=True)

    def with_faults(self, blocks):
        """Yields the steps of the blocks with the profile's faults between them."""
        outages = list(zip(self.profile.faults[::2], self.profile.faults[1::2]))
        beginnings = dict(zip(sorted(self.rng.sample(range(len(blocks)), len(outages))), outages))
        start = None
        for index, block in enumerate(blocks):
            if start and (index in beginnings or block.needs_all_nodes or self.chance(0.1)):
                yield start
                start = None
            if index in beginnings:
                end, start = beginnings[index]
                yield end
                if block.needs_all_nodes or self.profile.nodes == 1:
                    yield start
                    start = None
            yield from block.steps
        if start:
            yield start

    def final_state(self):
        yield from (Consume(topic, index, self.chance(0.5)) for topic, index in self.replicas)
        yield self.fetch_offsets("admin", "@group")
        yield self.request("admin", "ListGroups", range(5, 6))
        yield self.request("admin", "ListTransactions")
