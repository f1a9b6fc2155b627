"""The scenarios of classic, consumer, share and streams groups.

A member ID that a client chooses starts with `~`, so that it sorts after every ID that a coordinator generates. The
range assignor then gives the same result in every execution, unless the group has several generated IDs. The ID that a
consumer group generates is random from its first character on.
"""

from support.differential.fields import subscription
from support.differential.history import Embedded, Learned, TopicId
from support.differential.log_scenarios import ProducerScenario
from support.differential.scenario import Block, Scenario
from support.differential.testbed import HOUR_MS


class GroupScenario(Scenario):
    """The requests that the scenarios of this module share."""

    group = "@group"

    def administer(self, describe_api):
        """Returns a request of an administrator for the group."""
        match self.choose(describe=8, classic=1, list=1, offsets=2, delete=1, delete_offsets=1):
            case "describe" if describe_api != "DescribeGroups":
                return self.request("admin", describe_api, GroupIds=[self.group])
            case "describe" | "classic":
                return self.request("admin", "DescribeGroups", Groups=[self.group])
            case "list":
                return self.request("admin", "ListGroups")
            case "offsets":
                return self.fetch_offsets("admin", self.group)
            case "delete":
                return self.request("admin", "DeleteGroups", GroupsNames=[self.group])
        topic, partition = self.partition()
        topics = [{"Name": topic, "Partitions": [{"PartitionIndex": partition}]}]
        return self.request("admin", "OffsetDelete", GroupId=self.group, Topics=topics)

    def commit(self, actor, member_id, epoch_name, versions=None, **values):
        epoch = Learned(actor, epoch_name, -1, age=self.chance(0.2))
        values |= dict(GroupId=self.group, MemberId=member_id, GenerationIdOrMemberEpoch=epoch, Topics=self.offsets())
        return self.request(actor, "OffsetCommit", versions, **values)


class ClassicMembers(GroupScenario):
    """The requests of members of the classic protocol."""

    def __init__(self, rng, partition_counts):
        super().__init__(rng, partition_counts)
        self.static = {actor for actor in "abc" if self.chance(0.3)}

    def member(self, actor):
        instance = f"instance-{actor}" if actor in self.static else None
        return dict(MemberId=Learned(actor, "MemberId", ""), GroupInstanceId=instance)

    def classic_request(self, actor, api, first_static_version, last_version, **values):
        versions = range(first_static_version if actor in self.static else 0, last_version + 1)
        return self.request(actor, api, versions, **{"GroupId": self.group, **self.member(actor), **values})

    def join(self, actor, is_new=False):
        metadata = subscription(self.rng.choice([3, 3, 3, 3, 0]), "@a")
        values = dict(SessionTimeoutMs=HOUR_MS // 2, RebalanceTimeoutMs=HOUR_MS, ProtocolType="consumer")
        values["Protocols"] = [{"Name": "range", "Metadata": metadata}]
        if not is_new:
            yield self.classic_request(actor, "JoinGroup", 5, 9, **values)
            return
        yield (first := self.classic_request(actor, "JoinGroup", 5, 9, **values, MemberId=""))
        # Since v4, the first request of a dynamic member only returns its member ID (KIP-394).
        if first.version >= 4 and actor not in self.static:
            yield from self.join(actor)

    def sync(self, actor, members):
        def assignment(index):
            partitions = [{"Topic": "@a", "Partitions": [index]}]
            return Embedded("ConsumerProtocolAssignment", 0, {"AssignedPartitions": partitions})

        # The coordinator ignores the assignments of every member except the leader.
        assignments = [
            {"MemberId": Learned(each, "MemberId", ""), "Assignment": assignment(index)}
            for index, each in enumerate(members)
        ]
        values = dict(ProtocolType="consumer", ProtocolName="range", Assignments=assignments)
        return self.classic_request(actor, "SyncGroup", 3, 5, GenerationId=Learned(actor, "GenerationId", -1), **values)

    def classic_heartbeat(self, actor):
        generation = Learned(actor, "GenerationId", -1, age=self.chance(0.1))
        return self.classic_request(actor, "Heartbeat", 3, 4, GenerationId=generation)

    def leave(self, actors):
        members = list(map(self.member, actors))
        versions = range(3 if len(actors) > 1 else 0, 6)
        values = dict(GroupId=self.group, MemberId=members[0]["MemberId"], Members=members)
        return self.request(actors[0], "LeaveGroup", versions, **values)


class ClassicGroup(ClassicMembers):
    """Members of a classic group that join, rebalance and leave, often at the same time."""

    def steps(self):
        # Kafka replaces a departed leader with an arbitrary member. The first of three members therefore never leaves.
        actors = self.rng.choice(["ab", "abc"])
        members = ["a"]
        yield from self.join("a", is_new=True)
        for _ in range(self.rng.randint(12, 20)):
            absent = [actor for actor in actors if actor not in members]
            departing = [actor for actor in members if actor != "a" or len(actors) == 2]
            actor = self.rng.choice(members or actors)
            match self.choose(join=4, rebalance=3, leave=2, restart=1, heartbeat=3, commit=3, administer=4):
                case "join" if absent:
                    joining = self.rng.sample(absent, self.rng.randint(1, len(absent)))
                    for each in joining:
                        yield from self.join(each, is_new=True)
                    yield from self.rebalance(members, members + joining)
                    members = members + joining
                case "leave" if departing:
                    leaving = self.rng.sample(departing, self.rng.randint(1, len(departing)))
                    yield self.leave(leaving)
                    members = [each for each in members if each not in leaving]
                    yield from self.rebalance(members, members)
                case "restart" if actor in self.static:
                    yield from self.join(actor, is_new=True)
                    yield self.sync(actor, members)
                case "rebalance":
                    yield from self.rebalance(members, members)
                case "heartbeat":
                    yield self.classic_heartbeat(actor)
                case "commit":
                    member = self.member(actor)
                    yield self.commit(actor, member.pop("MemberId"), "GenerationId", **member)
                case _:
                    yield self.administer("DescribeGroups")

    def rebalance(self, rejoining, members):
        """Yields the joins and the syncs of a rebalance. Other steps sometimes interrupt the rebalance."""
        for actor in self.rng.sample(rejoining, len(rejoining)):
            if self.chance(0.95):
                yield from self.join(actor)
        for actor in self.rng.sample(members, len(members)):
            if self.chance(0.9):
                yield self.sync(actor, members)


class ConsumerGroup(ClassicMembers):
    """Members of the consumer protocol (KIP-848), and sometimes a classic member that makes the group migrate."""

    def steps(self):
        self.topics = {actor: ["@a"] for actor in "abc"}
        self.incarnations = dict.fromkeys("abc", 0)
        members, has_classic_member = [], self.chance(0.25)
        if has_classic_member:
            yield from self.join("d", is_new=True)
            yield self.sync("d", ["d"])
        for _ in range(self.rng.randint(25, 45)):
            actor = self.rng.choice("abc")
            action = self.choose(heartbeat=12, subscribe=2, leave=2, commit=2, administer=3, classic=4, grow=0.3)
            match action if actor in members else "join":
                case "join":
                    members.append(actor)
                    self.incarnations[actor] += self.chance(0.5)
                    yield self.heartbeat(actor, MemberEpoch=0, TopicPartitions=[])
                case "subscribe":
                    self.topics[actor] = self.rng.choice([["@a"], ["@b"], ["@a", "@b"], ["@a", "@new"]])
                    yield self.heartbeat(actor)
                case "leave":
                    members.remove(actor)
                    yield self.heartbeat(actor, MemberEpoch=-2 if actor in self.static and self.chance(0.7) else -1)
                case "commit":
                    yield self.commit(actor, self.member_id(actor), "MemberEpoch", range(8, 11))
                case "administer":
                    yield self.administer("ConsumerGroupDescribe")
                case "classic" if has_classic_member:
                    yield from self.rng.choice(
                        [[self.classic_heartbeat("d")], [*self.join("d"), self.sync("d", ["d"])]]
                    )
                case "grow":
                    topics = [{"Name": "@a", "Count": 5, "Assignments": None}]
                    yield self.request("admin", "CreatePartitions", Topics=topics, TimeoutMs=60_000, ValidateOnly=False)
                case _:
                    # A client omits the fields that have not changed.
                    unchanged = dict(RebalanceTimeoutMs=-1, SubscribedTopicNames=None)
                    unchanged = self.rng.choice([{}, {}, unchanged, {**unchanged, "TopicPartitions": None}])
                    yield self.heartbeat(actor, **unchanged)

    def member_id(self, actor):
        return f"~{actor}{self.incarnations[actor]}"

    def heartbeat(self, actor, **changes):
        values = dict(
            GroupId=self.group,
            MemberId=self.member_id(actor),
            MemberEpoch=Learned(actor, "MemberEpoch", 0),
            InstanceId=self.member(actor)["GroupInstanceId"],
            RebalanceTimeoutMs=HOUR_MS,
            SubscribedTopicNames=self.topics[actor],
            TopicPartitions=Learned(actor, "TopicPartitions", []),
        )
        return self.request(actor, "ConsumerGroupHeartbeat", **values | changes)


class ShareGroup(GroupScenario, ProducerScenario):
    """Members of a share group (KIP-932) that acquire and acknowledge the records of one partition.

    With several partitions, the result of Kafka's assignor would depend on the random topic IDs.
    """

    group = "@share"

    def steps(self):
        config = {"Name": "share.auto.offset.reset", "Value": "earliest"}
        resources = [{"ResourceType": 32, "ResourceName": self.group, "Configs": [config]}]
        yield Block([self.request("admin", "IncrementalAlterConfigs", Resources=resources)])
        yield Block([self.heartbeat("a", MemberEpoch=0), self.heartbeat("a")])
        for _ in range(self.rng.randint(12, 24)):
            actor = self.rng.choice("ab")
            match self.choose(heartbeat=5, leave=2, session=3, administer=2, offsets=2):
                case "heartbeat":
                    yield self.heartbeat(actor, **self.rng.choice([{}, {}, {"SubscribedTopicNames": None}]))
                case "leave":
                    yield self.heartbeat(actor, MemberEpoch=-1)
                case "session":
                    yield Block(list(self.session(actor)))
                case "administer":
                    yield self.request("admin", "ShareGroupDescribe", GroupIds=[self.group])
                case "offsets":
                    groups = [{"GroupId": self.group, "Topics": [{"TopicName": "@b", "Partitions": [0]}]}]
                    yield self.request("admin", "DescribeShareGroupOffsets", Groups=groups)

    def heartbeat(self, actor, **changes):
        values = dict(GroupId=self.group, MemberId=f"~{actor}", MemberEpoch=Learned(actor, "MemberEpoch", 0))
        return self.request(actor, "ShareGroupHeartbeat", **values | {"SubscribedTopicNames": ["@b"]} | changes)

    def session(self, actor):
        """Yields a share session that acknowledges all its records, so that closing the session releases none."""

        def request(api, epoch, acknowledgements, **values):
            partitions = [{"PartitionIndex": 0, "AcknowledgementBatches": acknowledgements}]
            topics = [{"TopicId": TopicId("@b"), "Partitions": partitions}]
            values |= dict(GroupId=self.group, MemberId=f"~{actor}", ShareSessionEpoch=epoch, Topics=topics)
            return self.request(actor, api, **values)

        rounds = self.rng.randint(1, 3)
        for index in range(rounds):
            # The fetch always finds a new record, so it does not wait for its timeout.
            yield self.produce("w", "@b", 0)
            yield request("ShareFetch", 2 * index, [], MaxWaitMs=10_000, MinBytes=1, MaxRecords=500, BatchSize=500)
            outcome = self.rng.choice(["Accepted", "Accepted", "Released", "Released", "Rejected"])
            yield request("ShareAcknowledge", 2 * index + 1, Learned(actor, outcome, []))
        yield request("ShareAcknowledge", self.rng.choice([1, 99]), [])
        yield request("ShareAcknowledge", -1, [])


class StreamsGroup(GroupScenario):
    """Members of a streams group (KIP-1071) with one task, whose owner does not depend on the assignor's choices."""

    def steps(self):
        members = []
        self.source = self.rng.choice(["@b", "@b", "@b", "@new"])
        for _ in range(self.rng.randint(20, 30)):
            actor = self.rng.choice("ab")
            action = self.choose(heartbeat=10, keep_alive=3, leave=3, commit=2, administer=3, shutdown=0.3)
            match action if actor in members else "join":
                case "join":
                    members.append(actor)
                    yield self.join(actor)
                case "heartbeat":
                    tasks = {name: Learned(actor, name, []) for name in ("ActiveTasks", "StandbyTasks", "WarmupTasks")}
                    yield self.heartbeat(actor, **tasks)
                case "keep_alive":
                    yield self.heartbeat(actor)
                case "leave":
                    members.remove(actor)
                    yield self.heartbeat(actor, MemberEpoch=-1)
                case "commit":
                    yield self.commit(actor, f"~{actor}", "MemberEpoch", range(8, 11))
                case "administer":
                    yield self.administer("StreamsGroupDescribe")
                case "shutdown":
                    yield self.heartbeat(actor, ShutdownApplication=True)

    def join(self, actor):
        topology = {"Epoch": 0, "Subtopologies": [{"SubtopologyId": "0", "SourceTopics": [self.source]}]}
        tasks = dict(ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])
        values = dict(RebalanceTimeoutMs=HOUR_MS, ProcessId=f"process-{actor}", ClientTags=[], Topology=topology)
        return self.heartbeat(actor, MemberEpoch=0, **tasks, **values)

    def heartbeat(self, actor, **changes):
        values = dict(GroupId=self.group, MemberId=f"~{actor}", MemberEpoch=Learned(actor, "MemberEpoch", 0))
        values["EndpointInformationEpoch"] = Learned(actor, "EndpointInformationEpoch", 0)
        return self.request(actor, "StreamsGroupHeartbeat", **values | changes)
