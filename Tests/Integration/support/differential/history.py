"""Histories, their steps, and the symbolic values in their requests."""

import hashlib
from dataclasses import dataclass

# Every resource name starts with this placeholder. Each execution replaces it with its own prefix, so that many
# histories can share a cluster.
NAMESPACE = "@"
# The placeholder for the name of the execution's restricted user, who has only the permissions of the history's ACLs.
USER = "<user>"
# The actor that sends the requests that are generated from the schemas.
RANDOM_ACTOR = "x"
# A time in the year 2100. Records with this timestamp do not expire, and are the same in every execution.
RECORD_TIME = 4_102_444_800_000
# A batch starts a new segment if its timestamp is this much later than the first batch of the active segment.
SEGMENT_INTERVAL_MS = 30 * 86_400_000

# MARK: Symbolic values


@dataclass(frozen=True)
class Learned:
    """A value that an actor has learned from its responses, such as its member ID or its producer epoch."""

    actor: str
    name: str
    # The value before the actor has learned one.
    default: object
    # The number of changes to look back. An age of 1 is the value before the current one.
    age: int = 0


@dataclass(frozen=True)
class TopicId:
    """The ID that the topic with this name has, or had before it was deleted."""

    name: str


@dataclass(frozen=True)
class LeaderEpoch:
    """The current leader epoch of a partition, plus `delta`."""

    topic: str
    partition: int
    delta: int = 0


@dataclass(frozen=True)
class Batch:
    """A record batch."""

    # Pairs of a key and a value.
    records: tuple
    timestamp: int = RECORD_TIME
    is_compressed: bool = False
    # The actor whose producer ID, epoch and sequence number the batch has, or None for a batch without idempotence.
    producer: str | None = None
    # The name under which the producer learns its next sequence number for the partition.
    sequence: str = ""
    sequence_gap: int = 0
    is_transactional: bool = False
    # One of `batches.DEFECTS`, or None for a valid batch.
    defect: str | None = None


@dataclass(frozen=True)
class Embedded:
    """A message of the consumer protocol in a field of bytes."""

    message: str
    version: int
    fields: dict


# MARK: Steps


@dataclass(frozen=True)
class Request:
    """A request of an actor. An actor is a simulated client, which has its own connections and learned values."""

    actor: str
    api: str
    version: int
    # The fields of any version. The execution omits those that `version` does not have.
    fields: dict
    is_restricted: bool = False
    # True if the request goes to another node than the partition's leader or the coordinator.
    is_misrouted: bool = False
    # True if the actor does not learn from the response. The response is still compared.
    loses_response: bool = False

    def __str__(self):
        flags = [name for name in ("is_restricted", "is_misrouted", "loses_response") if getattr(self, name)]
        return " ".join([f"{self.actor}: {self.api} v{self.version} {self.fields}", *flags])


def repeats_partition(produce):
    """Returns true if a Produce request lists a partition more than once."""
    partitions = [
        (topic.get("Name") or topic.get("TopicId"), each["Index"])
        for topic in produce.fields["TopicData"]
        for each in topic["PartitionData"]
    ]
    return len(set(partitions)) < len(partitions)


@dataclass(frozen=True)
class Disconnect:
    """Closes the connections of an actor."""

    actor: str


@dataclass(frozen=True)
class Consume:
    """Fetches a partition from its log start offset to its end."""

    topic: str
    partition: int
    is_read_committed: bool


@dataclass(frozen=True)
class Cleanup:
    """Closes the active segment of a topic's only partition, and waits for its compaction or retention."""

    topic: str
    # Either "compact" or "delete".
    policy: str
    # A timestamp that is late enough to start a new segment. A compaction also uses the next segment interval.
    timestamp: int


@dataclass(frozen=True)
class Rebalance:
    """Changes the members of a group, and repeats their heartbeats until the group is stable.

    The step observes the sizes of the assignments and the number of moved partitions, but not the partitions.
    """

    changes: tuple
    heartbeats: tuple
    describe: Request


@dataclass(frozen=True)
class Expire:
    """Starts a short timeout, and waits for its effect. The step observes only the error codes of `trigger`."""

    trigger: Request
    # The execution repeats this request until the sorted values of `field` in the response are `values`.
    probe: Request
    field: str
    values: tuple


@dataclass(frozen=True)
class Fault:
    """An action on a node, which affects all histories on the cluster."""

    # One of "stop", "kill" and "start".
    action: str
    node: int


@dataclass(frozen=True)
class Profile:
    """A cluster size and a sequence of faults. All histories of a profile have these faults, at different steps."""

    name: str
    nodes: int
    faults: tuple = ()


def outages(*pairs):
    """Returns the faults that end each node with the given action and then start it again."""
    return tuple(fault for action, node in pairs for fault in (Fault(action, node), Fault("start", node)))


STEADY = Profile("steady", 1)
RESTARTS = Profile("restarts", 1, outages(("stop", 1), ("kill", 1), ("stop", 1)))
FAILOVERS = Profile("failovers", 3, outages(("stop", 1), ("kill", 2), ("kill", 1), ("stop", 3)))
PROFILES = (STEADY, RESTARTS, FAILOVERS)


@dataclass(frozen=True)
class History:
    """A sequence of steps for a cluster. A history is plain data, and does not depend on any response."""

    seed: int
    profile: Profile
    steps: tuple

    @property
    def fingerprint(self):
        return hashlib.sha256(repr(self).encode()).hexdigest()[:12]

    def __str__(self):
        return "\n".join(f"{index:4} {step}" for index, step in enumerate(self.steps))
