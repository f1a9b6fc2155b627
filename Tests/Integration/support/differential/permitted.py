"""The table of the known differences from Kafka. Any other difference fails the differential test.

Each entry cites its row in docs/differences-from-kafka.md. The predicate of an entry must be as narrow as its row.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass

from support.clients import schemas
from support.differential.history import RANDOM_ACTOR, Fault, Request

ABSENT, CLOSED = "<absent>", "connection closed"
UNKNOWN_SERVER_ERROR, TOPIC_AUTHORIZATION_FAILED, INVALID_RECORD, UNRELEASED_INSTANCE_ID = -1, 29, 87, 111
# These fields contain sentences for people.
PROSE_FIELDS = {"ErrorMessage", "AcknowledgeErrorMessage", "BatchIndexErrorMessage", "StatusDetail", "Documentation"}
# The rows for differences that observations do not contain: prose, the order of sets, and partial batches.
UNOBSERVED_ROWS = (
    "The text of error messages",
    "The order of the groups in ListGroups, and of the members in a group's description",
    "The records of a partition in a Fetch response",
)


class Scope(enum.Enum):
    """The part of a transcript that a difference excludes from the comparison."""

    VALUE = enum.auto()
    STEP = enum.auto()
    # The states of the two systems differ from this step on.
    HISTORY = enum.auto()


@dataclass(frozen=True)
class Entry:
    # The first cell of the row.
    row: str
    # A predicate on a `comparison.Difference`.
    matches: Callable
    scope: Scope = Scope.VALUE


# MARK: Predicates


def request_fields(difference):
    """Returns the names and values of the step's request, at any depth."""
    step = difference.step
    return list(schemas.walk(step.fields)) if isinstance(step, Request) else []


def values_of(difference, name):
    return [value for each, value in request_fields(difference) if each == name]


def follows(difference, predicate):
    """Returns true if a request between the creation of the topics and the difference satisfies `predicate`."""
    return any(isinstance(step, Request) and predicate(step) for step in difference.history.steps[1 : difference.index])


def is_addition(difference):
    if difference.api == "ApiVersions":
        return difference.kafka == ABSENT or (
            difference.field == "MaxVersion" and difference.martlet > difference.kafka
        )
    return difference.field == "Configs" and difference.kafka == ABSENT and difference.martlet["ConfigSource"] > 1


def has_shorter_interval(api):
    return lambda d: (d.api, d.field) == (api, "HeartbeatIntervalMs") and 0 < d.martlet < d.kafka


def is_fence_of_version_2(difference):
    def uses_version_2(step):
        return step.version >= {"Produce": 12, "TxnOffsetCommit": 5, "AddPartitionsToTxn": 4}.get(step.api, 99)

    is_epoch = (difference.api, difference.field) == ("InitProducerId", "ProducerEpoch")
    return is_epoch and difference.martlet == difference.kafka + 1 and follows(difference, uses_version_2)


def uses_newer_streams_feature(difference):
    fields = dict(request_fields(difference))
    features = (fields.get(name) is not None for name in ("InstanceId", "TaskOffsets", "TaskEndOffsets"))
    return (
        difference.api == "StreamsGroupHeartbeat"
        and difference.is_error(42)
        and (any(features) or fields.get("WarmupTasks"))
    )


def has_resent_endpoints(difference):
    is_endpoint = difference.field in ("EndpointInformationEpoch", "PartitionsByUserEndpoint")
    return is_endpoint and any(isinstance(step, Fault) for step in difference.history.steps[: difference.index])


def throws_in_kafka(difference, *apis):
    """Returns true if Kafka reacts to a request with an exception, and Martlet with a regular response."""
    response = difference.observations[0].get("Response")
    codes = schemas.error_codes(response) if isinstance(response, dict) else ()
    return difference.api in apis and (response == CLOSED or UNKNOWN_SERVER_ERROR in codes)


def has_only_plain_batches(difference):
    batches = values_of(difference, "Records")
    return bool(batches) and not any(getattr(each, "is_transactional", False) for each in batches)


def has_empty_array(difference):
    names = ("Partitions", "PartitionData", "PartitionIndexes", "Topics")
    is_entry = difference.path[-1].startswith("[") and ABSENT in (difference.kafka, difference.martlet)
    return is_entry and any(name in names and value == [] for name, value in request_fields(difference))


def has_repeated_element(difference):
    """Returns true if a random request names a topic, a partition or an entity type more than once."""
    fields = request_fields(difference)
    if not fields or difference.step.actor != RANDOM_ACTOR or difference.api.endswith("Acls"):
        return False
    arrays = [value for _, value in fields if isinstance(value, list)]
    # AlterReplicaLogDirs has one array of topics for each directory.
    arrays += [[each for name, value in fields if name == "Topics" and value for each in value]]
    for array in arrays:
        keys = [repr(next(iter(each.values()), None) if isinstance(each, dict) else each) for each in array]
        if len(set(keys)) < len(keys):
            return True
    return False


def is_changed_by_topics(difference):
    """Returns true if a group has advanced further in Martlet after a request has changed its topics."""
    is_epoch = difference.field in ("MemberEpoch", "GroupEpoch", "AssignmentEpoch", "GenerationId")
    is_ahead = (is_epoch and difference.martlet > difference.kafka) or difference.field == "GroupState"
    is_rejoin = difference.api in ("Heartbeat", "SyncGroup") and difference.martlet == 27
    return (is_ahead or is_rejoin) and follows(difference, lambda step: step.api in TOPIC_CHANGES)


def is_assigned_after_removal(difference):
    """Returns true if Martlet has already computed the target assignment that Kafka leaves to the next heartbeat."""
    if not difference.api.endswith("GroupDescribe") or difference.field != "AssignmentEpoch":
        return False
    group = difference.parent(0)
    # A member sends no heartbeats if it has left temporarily, or if the coordinator has chosen its ID in a JoinGroup.
    members = (group["Members"] or {}).values()
    has_no_heartbeats = all(each["MemberEpoch"] == -2 or not each["MemberId"].startswith("~") for each in members)
    return difference.martlet == group["GroupEpoch"] and (has_no_heartbeats or difference.api == "ShareGroupDescribe")


def has_initialized_share_state(difference):
    """Returns true for a higher epoch of a share group that has needed share state for more than its first topic."""

    def initializes(step):
        topics = step.fields.get("SubscribedTopicNames") or ["@b"]
        return step.api == "AlterShareGroupOffsets" or (step.api == "ShareGroupHeartbeat" and topics != ["@b"])

    is_epoch = difference.api.startswith("ShareGroup") and difference.field.endswith("Epoch")
    return is_epoch and difference.martlet > difference.kafka and follows(difference, initializes)


def is_group_without_offsets(difference):
    if difference.api == "ListGroups":
        return difference.martlet == ABSENT and difference.kafka.get("ProtocolType") == ""
    if difference.api == "DescribeGroups":
        return difference.parent(0).get("ProtocolType") == "" and difference.parent(1).get("GroupState") == "Dead"
    is_not_found = (
        difference.api in ("DeleteGroups", "OffsetDelete") and difference.is_error(0) and difference.martlet == 69
    )
    return is_not_found and follows(difference, lambda step: step.api.endswith("OffsetCommit"))


def is_redelivery(difference):
    """Returns true for a share fetch after many deliveries of a record, or after a move of the log start offset."""
    if difference.api != "ShareFetch":
        return False
    counts = [
        value for side in difference.observations for name, value in schemas.walk(side) if name == "DeliveryCount"
    ]
    return max(counts, default=0) > 3 or follows(difference, lambda step: step.api == "DeleteRecords")


THROWING_READS = ("DescribeAcls", "DescribeShareGroupOffsets", "Fetch")
THROWING_WRITES = (
    *("CreateAcls", "DeleteAcls", "AlterUserScramCredentials", "CreateDelegationToken", "WriteTxnMarkers"),
    *("AlterShareGroupOffsets", "ShareFetch"),
)
TOPIC_CHANGES = ("CreateTopics", "CreatePartitions", "DeleteTopics")
# The APIs whose checks of an invalid request are in another order than in Kafka.
REORDERED_CHECKS = (
    "AlterConfigs",
    "IncrementalAlterConfigs",
    "ListOffsets",
    "WriteTxnMarkers",
    "JoinGroup",
    "ConsumerGroupHeartbeat",
)

# MARK: The table

# Each of these differences serves a guarantee, a measured gain or a limit, or is Kafka's behaviour in a later release.
PERMITTED = (
    Entry("Advertised API versions, feature levels and config names", is_addition),
    Entry(
        "A consumer group member that waits for other members to revoke partitions",
        lambda d: has_shorter_interval("ConsumerGroupHeartbeat")(d) or has_shorter_interval("StreamsGroupHeartbeat")(d),
    ),
    Entry("A share group member whose partitions are not initialized yet", has_shorter_interval("ShareGroupHeartbeat")),
    Entry(
        "A static member of a consumer group that joins again with its current member ID, without having left",
        lambda d: d.api == "ConsumerGroupHeartbeat" and d.is_error(UNRELEASED_INSTANCE_ID) and d.martlet == 0,
        Scope.HISTORY,
    ),
    Entry(
        "The epoch that fences a producer with an open transaction of version 2", is_fence_of_version_2, Scope.HISTORY
    ),
    Entry(
        "A StreamsGroupHeartbeat with task offsets or warm-up tasks",
        lambda d: d.field in ("AcceptableRecoveryLagLegacy", "TaskOffsetIntervalMs") and d.kafka == 0,
    ),
    Entry("A StreamsGroupHeartbeat with task offsets or warm-up tasks", uses_newer_streams_feature, Scope.HISTORY),
    Entry(
        "A StreamsGroupHeartbeat that reports other tasks than the member's assignment, or an earlier member epoch",
        lambda d: d.api == "StreamsGroupHeartbeat" and d.field.endswith("Tasks") and d.kafka is None,
    ),
    Entry("The endpoint information of a streams group after its coordinator has moved", has_resent_endpoints),
    Entry(
        "A topic that the principal may not describe",
        lambda d: d.api == "StreamsGroupHeartbeat" and d.is_error() and d.martlet == TOPIC_AUTHORIZATION_FAILED,
        Scope.HISTORY,
    ),
    Entry(
        "A topic that the principal may not describe",
        lambda d: d.field == "SubscribedTopicNames" and d.step.is_restricted and set(d.martlet) < set(d.kafka),
    ),
)

# No such reason is known for these differences. The test reports how often they occur, and continues, so that they do
# not hide other differences. Remove an entry together with its difference, and add none.
UNRESOLVED = (
    Entry(
        "A malformed request at which Kafka throws an exception",
        lambda d: throws_in_kafka(d, *THROWING_READS),
        Scope.STEP,
    ),
    Entry(
        "A malformed request at which Kafka throws an exception",
        lambda d: throws_in_kafka(d, *THROWING_WRITES),
        Scope.HISTORY,
    ),
    Entry(
        "A malformed request at which Kafka throws an exception",
        lambda d: (
            d.kafka == "The wait for the response expired." and d.martlet is None and d.step.actor == RANDOM_ACTOR
        ),
        Scope.HISTORY,
    ),
    Entry(
        "A Produce request with a transactional ID but without a transactional batch",
        lambda d: d.is_error() and d.martlet == 53 and has_only_plain_batches(d),
        Scope.HISTORY,
    ),
    Entry("A group that never had a member, and has no offsets", is_group_without_offsets, Scope.STEP),
    Entry(
        "The epochs of a share group whose subscribed topics are created", has_initialized_share_state, Scope.HISTORY
    ),
    Entry(
        "AlterShareGroupOffsets with a negative start offset",
        lambda d: d.api == "AlterShareGroupOffsets" and d.is_error(0) and min(values_of(d, "StartOffset")) < 0,
        Scope.HISTORY,
    ),
    Entry("A topic without partitions in a request", has_empty_array),
    Entry(
        "A topic, partition or entity type that a request lists twice",
        lambda d: d.api == "Produce" and has_repeated_element(d),
        Scope.HISTORY,
    ),
    Entry("A topic, partition or entity type that a request lists twice", has_repeated_element, Scope.STEP),
    Entry(
        "A request to which several errors apply",
        lambda d: (
            d.api in REORDERED_CHECKS
            and d.is_error()
            and 0 not in (d.kafka, d.martlet)
            and d.step.actor == RANDOM_ACTOR
        ),
        Scope.STEP,
    ),
    Entry("The epochs of a group whose subscribed topics change", is_changed_by_topics, Scope.HISTORY),
    Entry("The target assignment after a member has left", is_assigned_after_removal, Scope.STEP),
    Entry(
        "The start offset in DescribeShareGroupOffsets",
        lambda d: (d.api, d.field) == ("DescribeShareGroupOffsets", "StartOffset") and d.martlet > d.kafka,
    ),
    Entry("The records that a share fetch delivers again", is_redelivery, Scope.HISTORY),
    Entry(
        "The last stable offset after DeleteRecords has removed the start of an open transaction",
        lambda d: d.field == "LastStableOffset" and d.kafka < d.martlet == d.parent(1).get("LogStartOffset"),
    ),
    Entry(
        "The timestamp type of a transaction marker",
        lambda d: d.field == "Attributes" and (d.kafka, d.martlet) == (0x38, 0x30),
    ),
    Entry(
        "An OffsetFetch request with an empty member ID",
        lambda d: d.api == "OffsetFetch" and d.is_error(25) and "" in values_of(d, "MemberId"),
        Scope.STEP,
    ),
    Entry(
        "A DescribeAcls filter with an unknown pattern type, operation or permission",
        lambda d: d.api == "DescribeAcls" and d.is_error(0) and any(value == 99 for _, value in request_fields(d)),
        Scope.STEP,
    ),
    Entry(
        "A DescribeConfigs request with an unknown resource type",
        lambda d: d.api == "DescribeConfigs" and d.is_error(42) and {0, 99} & set(values_of(d, "ResourceType")),
        Scope.STEP,
    ),
    Entry(
        "OffsetForLeaderEpoch for an epoch below -1",
        lambda d: d.api == "OffsetForLeaderEpoch" and -2 in values_of(d, "LeaderEpoch") and d.martlet == -1,
    ),
    Entry(
        "An ACL with an empty host",
        lambda d: d.api == "CreateAcls" and d.is_error(0) and "" in values_of(d, "Host"),
        Scope.HISTORY,
    ),
    Entry(
        "AddPartitionsToTxn that only verifies partitions, one of which the coordinator does not know yet",
        lambda d: d.api == "AddPartitionsToTxn" and d.is_error() and d.kafka in (3, 55) and d.step.version >= 4,
        Scope.STEP,
    ),
    Entry(
        "The voters of a static quorum in DescribeQuorum",
        lambda d: (d.api, d.field) == ("DescribeQuorum", "ReplicaDirectoryId"),
    ),
    Entry(
        "Metrics that clients push (KIP-714)",
        lambda d: d.field == "DeltaTemporality" or (d.api == "PushTelemetry" and d.is_error(INVALID_RECORD)),
    ),
)


def entry_for(difference):
    return next((entry for entry in PERMITTED + UNRESOLVED if entry.matches(difference)), None)
