"""The base of the scenarios."""

from typing import NamedTuple

from support.differential import fields
from support.differential.history import Request, TopicId


class Block(NamedTuple):
    """Steps that the generator neither changes nor separates, because their result would then depend on timing."""

    steps: list
    needs_all_nodes: bool = False


class Scenario:
    """A source of the steps of well-behaved clients of one feature. The generator then disturbs those steps.

    A scenario knows only what its actors have sent, so some of its requests fail. Those failures are compared too.
    """

    def __init__(self, rng, partition_counts):
        self.rng, self.partition_counts = rng, partition_counts

    def steps(self):
        """Yields steps and blocks."""
        raise NotImplementedError

    def request(self, actor, api, versions=None, **values):
        """Returns a request in a random version. `versions` narrows the choice."""
        return Request(actor, api, self.rng.choice(versions or fields.versions(api)), values)

    def chance(self, probability):
        return self.rng.random() < probability

    def choose(self, **weights):
        """Returns one of the keywords, with a probability in proportion to its value."""
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def partition(self):
        topic = self.rng.choice(["@a", "@a", "@b"])
        return topic, self.rng.randrange(self.partition_counts[topic])

    def offsets(self):
        """Returns the topics of an OffsetCommit or TxnOffsetCommit request."""
        topic, partition = self.partition()
        offset = {"PartitionIndex": partition, "CommittedOffset": self.rng.randrange(100), "CommittedMetadata": ""}
        return [{"Name": topic, "TopicId": TopicId(topic), "Partitions": [offset]}]

    def fetch_offsets(self, actor, group, **member):
        groups = [{"GroupId": group, "Topics": None, **member}]
        values = dict(GroupId=group, Topics=None, Groups=groups, RequireStable=self.chance(0.5))
        return self.request(actor, "OffsetFetch", range(2, 11), **values)
