"""The table of the known differences from Kafka. Any other difference fails the differential test.

Each entry cites its row in docs/differences-from-kafka.md. The predicate of an entry must be as narrow as its row.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass, replace

from support.clients import schemas
from support.differential.history import RANDOM_ACTOR, Batch, Cleanup, Fault, Request, repeats_partition

ABSENT, CLOSED, NO_RESPONSE = "<absent>", "connection closed", "no response"
WAIT_EXPIRED = "The wait for the response expired."
UNKNOWN_SERVER_ERROR, CORRUPT_MESSAGE, TOPIC_AUTHORIZATION_FAILED, INVALID_PRINCIPAL_TYPE = -1, 2, 29, 67
OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_RECORD, UNRELEASED_INSTANCE_ID, INVALID_REQUIRED_ACKS = 45, 87, 111, 21
UNKNOWN_MEMBER_ID, INVALID_TXN_STATE, THROTTLING_QUOTA_EXCEEDED, PRODUCER_FENCED = 25, 48, 89, 90
# The timestamps in ListOffsets that select the end of the log, and the record with the largest timestamp.
LATEST_TIMESTAMP, MAX_TIMESTAMP = -1, -3
# The number of bytes by which two compressors can differ for one of the small batches of a history.
GZIP_DIFFERENCE_MAX = 8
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


def earlier_responses(difference, predicate):
    """Returns Kafka's responses to the earlier requests that satisfy `predicate`."""
    steps = zip(difference.history.steps, difference.earlier)
    responses = (each.get("Response") for step, each in steps if isinstance(step, Request) and predicate(step))
    return [each for each in responses if isinstance(each, dict)]


def start_after_deletions(difference, topic, partition):
    """Returns the highest log start offset that Kafka has returned for the partition in DeleteRecords, or -1."""
    deletions = earlier_responses(difference, lambda step: step.api == "DeleteRecords")
    topics = ((each["Topics"] or {}).get(topic, {}) for each in deletions)
    results = ((each.get("Partitions") or {}).get(partition, {}) for each in topics)
    return max((each.get("LowWatermark", -1) for each in results), default=-1)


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


def throws_in_kafka(difference):
    """Returns true if Kafka reacts to a request with an unhandled exception, and Martlet with a specific result."""
    # The first key of the path selects the step's own response, or the response to a held request.
    responses = (each.get(difference.path[0]) for each in difference.observations)
    kafka, martlet = (
        isinstance(each, dict) and UNKNOWN_SERVER_ERROR in schemas.error_codes(each) for each in responses
    )
    return kafka and not martlet and difference.api in (*THROWING_WITHOUT_EFFECT, *THROWING_WITH_EFFECT)


def has_unknown_magic(difference):
    defects = [getattr(each, "defect", None) for each in values_of(difference, "Records")]
    return difference.is_error(CORRUPT_MESSAGE) and "magic" in defects


def is_unanswered(difference):
    is_random = isinstance(difference.step, Request) and difference.step.actor == RANDOM_ACTOR
    return is_random and (difference.kafka, difference.martlet) == (WAIT_EXPIRED, None)


def throws_at_malformed_member_data(difference):
    """Returns true if Kafka fails a join after a classic member has sent a malformed subscription or assignment."""
    requests = (step for step in difference.history.steps[: difference.index + 1] if isinstance(step, Request))
    fields = (field for step in requests for field in schemas.walk(step.fields))
    if not any(name in ("Metadata", "Assignment") and value == b"opaque" for name, value in fields):
        return False
    if difference.api == "JoinGroup":
        is_still_held = len(difference.path) == 1 and difference.kafka == ABSENT
        return is_still_held or (difference.kafka, difference.martlet) == (WAIT_EXPIRED, None)
    return difference.api == "ConsumerGroupHeartbeat" and difference.is_error(UNKNOWN_SERVER_ERROR)


def has_repeated_element(difference):
    """Returns true if a request names a topic, a partition or an entity more than once in an array."""
    for array in (value for _, value in request_fields(difference) if isinstance(value, list)):
        keys = [repr(next(iter(each.values()), None) if isinstance(each, dict) else each) for each in array]
        if len(set(keys)) < len(keys):
            return True
    return False


def produces_twice(difference):
    return difference.api == "Produce" and repeats_partition(difference.step)


def follows_rejected_batch(difference):
    """Returns true if Kafka has rejected the latest transactional batch for one of the step's partitions."""

    def batches(step):
        values = schemas.walk(step.fields) if isinstance(step, Request) else ()
        return [value for _, value in values if isinstance(value, Batch)]

    def is_verified(step):
        return any(each.is_transactional and each.sequence in partitions for each in batches(step))

    partitions = {each.sequence for each in batches(difference.step)}
    return any(map(schemas.error_codes, earlier_responses(difference, is_verified)[-1:]))


def is_rejected_for_earlier_sequence(difference):
    """Returns true if only Kafka rejects a batch after a rejected one. With `acks=0`, Kafka closes the connection."""
    is_error = difference.is_error(OUT_OF_ORDER_SEQUENCE_NUMBER) and difference.martlet == 0
    is_closed = (difference.kafka, difference.martlet) == (CLOSED, NO_RESPONSE)
    return (is_error or is_closed) and follows_rejected_batch(difference)


def accepts_gap_after_older_protocol(difference):
    """Returns true if only Kafka accepts a KIP-890 producer's first batch although its sequence number is not 0."""
    return (
        (difference.api, difference.kafka, difference.martlet) == ("Produce", 0, OUT_OF_ORDER_SEQUENCE_NUMBER)
        and difference.step.version >= 12
        and any(getattr(each, "sequence_gap", 0) for each in values_of(difference, "Records"))
        and follows(difference, lambda step: step.api == "Produce" and step.version < 12)
        and follows_rejected_batch(difference)
    )


def has_invalid_acks_in_transaction(difference):
    is_transactional = any(getattr(each, "is_transactional", False) for each in values_of(difference, "Records"))
    return difference.is_error() and difference.martlet == INVALID_REQUIRED_ACKS and is_transactional


def changes_topology_of_empty_group(difference):
    is_accepted = difference.api == "StreamsGroupHeartbeat" and difference.is_error(42) and difference.martlet == 0
    topology = is_accepted and difference.step.fields.get("Topology")
    return (
        topology
        and follows(difference, lambda step: step.fields.get("Topology") not in (None, topology))
        and follows(difference, lambda step: step.api == difference.api and step.fields["MemberEpoch"] == -1)
    )


def is_epoch_after_reset(difference):
    is_epoch = difference.field in ("MemberEpoch", "GroupEpoch", "AssignmentEpoch") and difference.api.startswith(
        "Share"
    )
    is_higher = is_epoch and difference.martlet > difference.kafka
    return is_higher and follows(difference, lambda step: step.api == "AlterShareGroupOffsets")


def lists_unneeded_aborted_transactions(difference):
    """Returns true if the lists of aborted transactions agree on the transactions that start in the records."""
    if "AbortedTransactions" not in difference.path:
        return False
    depth = difference.path.index("AbortedTransactions")

    def needed(side):
        partition = difference.ancestor(side, depth)
        batches = (partition.get("Records") or partition.get("Batches") or {}).values()
        end = max((each["BaseOffset"] + each["LastOffsetDelta"] for each in batches), default=-1)
        listed = (partition["AbortedTransactions"] or {}).values()
        is_null = partition["AbortedTransactions"] is None and end >= 0
        return is_null, {(each["ProducerId"], each["FirstOffset"]) for each in listed if each["FirstOffset"] <= end}

    return needed(0) == needed(1)


def fills_space_of_partial_batch(difference):
    """Returns true if only Martlet returns a batch, because another partition of Kafka's response has used the bytes.

    The other partition has more records than the response, so Kafka has cut them at the limit of the request.
    """
    if (difference.api, difference.field, difference.kafka) != ("Fetch", "Records", ABSENT):
        return False

    def is_cut(partition):
        ends = [each["BaseOffset"] + each["LastOffsetDelta"] + 1 for each in (partition["Records"] or {}).values()]
        return bool(ends) and max(ends) < partition["HighWatermark"]

    own = difference.ancestor(0, len(difference.path) - 2)
    topics = difference.observations[0]["Response"]["Responses"].values()
    others = (each for topic in topics for each in topic["Partitions"].values() if each is not own)
    return difference.step.fields.get("MaxBytes", 1 << 20) < 1 << 20 and any(map(is_cut, others))


def is_assignment_after_downgrade(difference):
    """Returns true if an assignment differs after a member has left a group that also has had a classic member."""
    return (
        difference.api in ("ConsumerGroupHeartbeat", "ConsumerGroupDescribe", "DescribeGroups")
        and any(key in ("Assignment", "MemberAssignment") for key in difference.path)
        and follows(difference, lambda step: step.api == "SyncGroup" and step.actor != RANDOM_ACTOR)
        and follows(difference, lambda step: step.api == "ConsumerGroupHeartbeat" and step.fields["MemberEpoch"] == -1)
    )


def finds_deleted_record(difference):
    """Returns true if Kafka's record with the largest timestamp can be a deleted one."""
    if difference.api != "ListOffsets" or difference.field not in ("LeaderEpoch", "Offset", "Timestamp"):
        return False
    kafka, martlet = (difference.ancestor(side, len(difference.path) - 1)["Offset"] for side in (0, 1))
    is_skipped = kafka >= 0 and (martlet == -1 or martlet > kafka)
    is_largest = MAX_TIMESTAMP in values_of(difference, "Timestamp")
    return is_largest and is_skipped and follows(difference, lambda step: step.api == "DeleteRecords")


def is_size_after_recompression(difference):
    """Returns true if a compacted partition's size differs by no more than its rewritten gzip batches can."""
    if (difference.api, difference.field) != ("DescribeLogDirs", "PartitionSize"):
        return False
    steps = difference.history.steps[: difference.index]
    cleanups = (step for step in steps if isinstance(step, Cleanup) and step.policy == "compact")
    is_compacted = any(f"[{step.topic}]" in difference.path for step in cleanups)
    fields = (value for step in steps if isinstance(step, Request) for _, value in schemas.walk(step.fields))
    compressed = sum(isinstance(each, Batch) and each.is_compressed for each in fields)
    return is_compacted and abs(difference.martlet - difference.kafka) <= GZIP_DIFFERENCE_MAX * compressed


def keeps_producer_after_restart(difference):
    """Returns true if only Martlet lists a producer, and a fault has followed a deletion of the partition's records."""
    if (difference.api, difference.field, difference.kafka) != ("DescribeProducers", "ActiveProducers", ABSENT):
        return False
    _, _, topic, _, partition, *_ = difference.path
    steps = difference.history.steps[: difference.index]
    faults = [index for index, step in enumerate(steps) if isinstance(step, Fault)]
    before_last_fault = replace(difference, earlier=difference.earlier[: max(faults, default=0)])
    return start_after_deletions(before_last_fault, topic, partition) > 0


def is_stable_offset_below_log_start(difference):
    """Returns true if Kafka's last stable offset is below the log start offset, and Martlet's equals that offset."""
    if difference.field != "LastStableOffset":
        return False
    start = difference.ancestor(0, len(difference.path) - 1).get("LogStartOffset", -1)
    return 0 <= difference.kafka < start == difference.martlet


def lists_stable_offset_below_log_start(difference):
    """Returns true if Kafka's latest `read_committed` offset is below the log start offset, and Martlet's equals it."""
    if (difference.api, difference.field) != ("ListOffsets", "Offset") or 1 not in values_of(
        difference, "IsolationLevel"
    ):
        return False
    _, _, topic, _, partition, _ = difference.path
    start = start_after_deletions(difference, topic, partition)
    return (
        LATEST_TIMESTAMP in values_of(difference, "Timestamp") and 0 <= difference.kafka < start == difference.martlet
    )


def fails_sync_of_removed_member(difference):
    """Returns true if only Martlet responds to the held SyncGroup request of a member that the step has removed."""
    if difference.api != "SyncGroup" or len(difference.path) > 1 or difference.kafka != ABSENT:
        return False
    is_leave = isinstance(difference.step, Request) and difference.step.api == "LeaveGroup"
    return is_leave and difference.martlet != CLOSED and difference.martlet["ErrorCode"] == UNKNOWN_MEMBER_ID


def follows_repeated_protocol(difference):
    def repeats_protocol(step):
        names = [each["Name"] for each in step.fields["Protocols"]] if step.api == "JoinGroup" else []
        return len(set(names)) < len(names)

    return difference.api == "JoinGroup" and difference.is_error(23) and follows(difference, repeats_protocol)


def ends_transaction_of_successor(difference, kafka_code):
    def is_successor(step):
        return step.api == "EndTxn" and step.version < 5 and step.actor != difference.step.actor

    is_fenced = difference.api == "EndTxn" and difference.is_error(kafka_code) and difference.martlet == PRODUCER_FENCED
    return is_fenced and difference.step.version >= 5 and follows(difference, is_successor)


def is_throttled_redelivery(difference):
    """Returns true if both systems deliver records for the fourth time or later, in a second share session."""
    counts = [[n for name, n in schemas.walk(side) if name == "DeliveryCount"] for side in difference.observations]
    is_throttled = difference.api == "ShareFetch" and all(each and min(each) > 3 for each in counts)
    return is_throttled and follows(difference, lambda step: step.fields.get("ShareSessionEpoch") == -1)


def skips_deleted_records_again(difference):
    """Returns true if only Martlet's first fetch of a share session is empty, after an empty fetch of a closed session."""
    if (difference.api, difference.field, difference.martlet) != ("ShareFetch", "AcquiredRecords", []):
        return False
    is_deleted = is_skipped = is_closed = False
    for step, observation in zip(difference.history.steps, difference.earlier):
        if not isinstance(step, Request):
            continue
        is_deleted |= step.api == "DeleteRecords"
        if step.fields.get("ShareSessionEpoch") == -1:
            is_closed = True
        elif acquired := [value for name, value in schemas.walk(observation) if name == "AcquiredRecords"]:
            is_skipped, is_closed = is_deleted and not any(acquired), False
    return is_skipped and is_closed and difference.step.fields["ShareSessionEpoch"] == 0


def follows_fault_in_static_rebalance(difference):
    """Returns true if a fault has interrupted a rebalance between a static member's join and the assignment."""
    is_rebalancing = False
    for step, observation in zip(difference.history.steps, difference.earlier):
        if isinstance(step, Fault) and is_rebalancing:
            return difference.api in CLASSIC_GROUP_APIS
        is_rebalancing |= (
            isinstance(step, Request) and step.api == "JoinGroup" and bool(step.fields.get("GroupInstanceId"))
        )
        syncs = (each for name, each in observation.items() if name.startswith("SyncGroup") and each != CLOSED)
        is_rebalancing &= all(each["ErrorCode"] for each in syncs)
    return False


def is_throttled_after_abandoned_request(difference):
    """Returns true if only Kafka throttles a client that has closed its first connection during a held request.

    Kafka does not read from a connection while it holds a request, so it has not noticed the close.
    """
    if "Telemetry" not in difference.api or not difference.is_error(THROTTLING_QUOTA_EXCEEDED):
        return False
    has_instance = False
    for step, observation in zip(difference.history.steps, difference.earlier):
        if isinstance(step, Request) and step.actor == difference.step.actor:
            is_held = "Response" not in observation and f"{step.api} of {step.actor}" not in observation
            if has_instance and is_held:
                return True
            has_instance |= "Telemetry" in step.api
    return False


def accepted_heartbeats(difference):
    """Returns the fields of the heartbeats that Kafka has accepted in the step's group, up to this step."""
    group = difference.step.fields.get("GroupId")
    steps = zip(difference.history.steps, (*difference.earlier, difference.observations[0]))
    return [
        step.fields
        for step, observation in steps
        if isinstance(step, Request)
        and (step.api, step.fields.get("GroupId")) == (difference.api, group)
        and isinstance(response := observation.get("Response"), dict)
        and response.get("ErrorCode") == 0
    ]


def follows_change_of_instance_id(difference):
    """Returns true if Kafka withholds the partitions of a member with a new instance ID, or reserves the old ID."""
    if difference.api != "ConsumerGroupHeartbeat":
        return False
    instances, changed_members, old_instances = {}, set(), set()
    for join in (each for each in accepted_heartbeats(difference) if each.get("MemberEpoch") == 0):
        member, instance = join["MemberId"], join.get("InstanceId")
        if instance and instances.get(member, instance) != instance:
            changed_members.add(member)
            old_instances.add(instances[member])
        instances[member] = instance or instances.get(member)
    fields = difference.step.fields
    if difference.is_error():
        return fields.get("InstanceId") in old_instances - {None}
    is_withheld = "Assignment" in difference.path and difference.kafka == ABSENT
    return is_withheld and fields.get("MemberId") in changed_members


def breaks_tie_between_processes(difference):
    """Returns true if the active tasks differ in a group in which a process ID is not one of the scenario's IDs."""
    if difference.api != "StreamsGroupHeartbeat" or "ActiveTasks" not in difference.path:
        return False
    processes = {each.get("ProcessId") for each in accepted_heartbeats(difference)} - {None}
    return len(processes) > 1 and not all(each.startswith("process-") for each in processes)


# After Kafka's exception in one of the first APIs, both systems still have the same state.
THROWING_WITHOUT_EFFECT = ("Fetch", "OffsetFetch", "DescribeShareGroupOffsets", "DescribeTopicPartitions")
THROWING_WITHOUT_EFFECT += ("WriteTxnMarkers", "CreateDelegationToken", "Metadata")
THROWING_WITH_EFFECT = ("JoinGroup", "AlterShareGroupOffsets", "ShareFetch", "ShareAcknowledge")
CLASSIC_GROUP_APIS = ("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "DescribeGroups", "ListGroups")
REPEATED_WRITE = "A topic or partition that Produce lists twice, or an entity that AlterClientQuotas lists twice"
FENCED_END_TXN = (
    "The EndTxn request of a fenced KIP-890 producer, after a successor with the older protocol has ended a transaction"
)
UNHANDLED_EXCEPTION = "A request at which Kafka throws an unhandled exception"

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
        "A member of a consumer group that joins again with its member ID and a new instance ID",
        follows_change_of_instance_id,
        Scope.HISTORY,
    ),
    Entry(
        "The choice between equally loaded processes for a task of a streams group",
        breaks_tie_between_processes,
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
    Entry(
        "InitProducerId of a fenced producer while its successor has an open transaction",
        lambda d: d.field == "AbortedTransaction" and d.martlet == ABSENT,
        Scope.HISTORY,
    ),
    Entry(UNHANDLED_EXCEPTION, lambda d: throws_in_kafka(d) and d.api in THROWING_WITHOUT_EFFECT, Scope.STEP),
    Entry(UNHANDLED_EXCEPTION, throws_in_kafka, Scope.HISTORY),
    Entry(UNHANDLED_EXCEPTION, throws_at_malformed_member_data, Scope.HISTORY),
    Entry(UNHANDLED_EXCEPTION, lambda d: has_unknown_magic(d) or is_unanswered(d), Scope.HISTORY),
    Entry(
        REPEATED_WRITE,
        lambda d: produces_twice(d) or (d.api == "AlterClientQuotas" and has_repeated_element(d)),
        Scope.HISTORY,
    ),
    Entry(REPEATED_WRITE, lambda d: d.api == "Produce" and has_repeated_element(d), Scope.STEP),
    Entry(
        "A transactional batch after a rejected batch with a lower sequence number",
        is_rejected_for_earlier_sequence,
        Scope.HISTORY,
    ),
    Entry(
        "The first batch of a KIP-890 producer, after a rejected batch of its predecessor with the older protocol",
        accepts_gap_after_older_protocol,
        Scope.HISTORY,
    ),
    Entry("A transactional Produce request with an invalid `acks`", has_invalid_acks_in_transaction, Scope.HISTORY),
    Entry(
        "A member with a changed topology that joins a streams group without members",
        changes_topology_of_empty_group,
        Scope.HISTORY,
    ),
    Entry("A waiting SyncGroup request of a member that LeaveGroup removes", fails_sync_of_removed_member),
    Entry("A JoinGroup request that lists a protocol twice", follows_repeated_protocol, Scope.HISTORY),
    Entry(
        "A topic that the principal may not describe",
        lambda d: (
            (d.api, d.field) == ("AlterShareGroupOffsets", "TopicId")
            and TOPIC_AUTHORIZATION_FAILED in schemas.error_codes(d.ancestor(0, 3))
        ),
    ),
    Entry(FENCED_END_TXN, lambda d: ends_transaction_of_successor(d, 0), Scope.HISTORY),
    Entry(FENCED_END_TXN, lambda d: ends_transaction_of_successor(d, INVALID_TXN_STATE)),
    Entry(
        "The size of a throttled redelivery after the last share session was closed",
        is_throttled_redelivery,
        Scope.HISTORY,
    ),
    Entry(
        "A share group whose start offset is below the log start offset, after the last share session was closed",
        skips_deleted_records_again,
        Scope.HISTORY,
    ),
    Entry("A static member that restarts during a rebalance", follows_fault_in_static_rebalance, Scope.HISTORY),
    Entry("The records of a partition in a Fetch response", fills_space_of_partial_batch),
    Entry("The aborted transactions in a Fetch response", lists_unneeded_aborted_transactions),
    Entry("The size of a gzip batch that the broker compresses", is_size_after_recompression),
    Entry("The assignments after a consumer group's downgrade", is_assignment_after_downgrade, Scope.HISTORY),
    Entry("ListOffsets for the largest timestamp, if DeleteRecords has removed that record", finds_deleted_record),
    Entry(
        "The last stable offset, if DeleteRecords has removed a part of an open transaction's batch",
        lambda d: is_stable_offset_below_log_start(d) or lists_stable_offset_below_log_start(d),
    ),
    Entry(
        "The state of a producer whose records DeleteRecords has removed, after a restart",
        keeps_producer_after_restart,
        Scope.HISTORY,
    ),
    Entry("The epoch of a share group after AlterShareGroupOffsets", is_epoch_after_reset),
    Entry(
        "The start offset in DescribeShareGroupOffsets",
        lambda d: (d.api, d.field) == ("DescribeShareGroupOffsets", "StartOffset") and d.martlet > d.kafka >= 0,
    ),
    Entry(
        "Delegation tokens",
        lambda d: (
            d.api == "CreateDelegationToken"
            and d.martlet == INVALID_PRINCIPAL_TYPE
            and "Group" in values_of(d, "OwnerPrincipalType")
        ),
        Scope.HISTORY,
    ),
    Entry(
        "Metrics that clients push (KIP-714)",
        lambda d: d.field == "DeltaTemporality" or (d.api == "PushTelemetry" and d.is_error(INVALID_RECORD)),
    ),
    Entry("Several requests on one connection", is_throttled_after_abandoned_request, Scope.STEP),
)


def entry_for(difference):
    return next((entry for entry in PERMITTED if entry.matches(difference)), None)
