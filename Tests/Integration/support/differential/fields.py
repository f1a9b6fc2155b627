"""Generates requests from the message schemas, and replaces fields of other requests with invalid values."""

import copy
import dataclasses
from typing import NamedTuple

from support.clients import schemas
from support.clients.raw_client import API_NAMES, PRIVATE_APIS, codec
from support.differential import batches
from support.differential.bindings import UNKNOWN_PRODUCER_ID
from support.differential.history import (
    RANDOM_ACTOR,
    RECORD_TIME,
    USER,
    Batch,
    Embedded,
    Learned,
    Request,
    TopicId,
    repeats_partition,
)
from support.differential.testbed import HOUR_MS

# Only nodes send these requests, or they change the membership of the cluster.
NODE_APIS = {
    *("Vote", "BeginQuorumEpoch", "EndQuorumEpoch", "FetchSnapshot", "AddRaftVoter", "RemoveRaftVoter"),
    *("UpdateRaftVoter", "AlterPartition", "Envelope", "BrokerRegistration", "BrokerHeartbeat", "UnregisterBroker"),
    *("AllocateProducerIds", "ControllerRegistration", "UnregisterController", "AssignReplicasToDirs"),
    *("InitializeShareGroupState", "ReadShareGroupState", "WriteShareGroupState", "DeleteShareGroupState"),
    "ReadShareGroupStateSummary",
}
# The versions of Kafka 4.3, where they differ from the versions of the schemas.
KAFKA_VERSIONS = {
    "ApiVersions": range(0, 5),
    "DeleteGroups": range(0, 3),
    "InitProducerId": range(0, 6),
    "OffsetCommit": range(2, 11),
    "StreamsGroupDescribe": range(0, 1),
    "StreamsGroupHeartbeat": range(0, 1),
    "StreamsGroupTopologyDescriptionUpdate": range(0),
    "TxnOffsetCommit": range(0, 6),
}


def versions(api):
    low, high = schemas.request(api)["versions"]
    return KAFKA_VERSIONS.get(api, range(low, high + 1))


CLIENT_APIS = sorted(api for api in API_NAMES.values() if api not in NODE_APIS | PRIVATE_APIS and versions(api))


class Pool(NamedTuple):
    """The candidate values of a field. No value may affect another history, or start a timer that a history reaches."""

    usual: list
    # Invalid values, boundary values and the names of missing resources.
    unusual: list = []


def config(name, *values):
    return [{"Name": name, "Value": value} for value in values]


def subscription(version, *topics):
    return Embedded("ConsumerProtocolSubscription", version, {"Topics": list(topics)})


INT32_MAX, INT64_MAX = 2**31 - 1, 2**63 - 1
RECORDS = ((b"key", b"value"),)
TOPIC = Pool(["@a", "@a", "@b"], ["@new", "@new", "", "@not valid!", "@" + "x" * 250])
GROUP = Pool(["@group", "@group", "@other"], ["@missing", ""])
TRANSACTIONAL_ID = Pool(["@tx"], ["@missing", ""])
PARTITION = Pool([0, 0, 1], [-1, 7, INT32_MAX])
OFFSET = Pool([0, 1, 2], [-1, -2, 1000, INT64_MAX])
EPOCH = Pool([-1, 0], [-2, 1, INT32_MAX])
BROKER = Pool([1], [-1, 9])
PRINCIPAL = Pool([f"User:{USER}"], ["", "no type"])
RESOURCE = Pool(["@a", "@group", "@tx", "@"], ["", "kafka-cluster"])
CONFIG_RESOURCE = Pool(["@a", "@b"], ["@group", "@new", "@not valid!"])
CONFIGS = Pool(
    [
        *config("max.message.bytes", "100", "100000"),
        *config("message.timestamp.type", "LogAppendTime"),
        *config("compression.type", "gzip", "uncompressed"),
        *config("cleanup.policy", "compact"),
    ],
    [*config("max.message.bytes", "-1", "many", None), *config("unknown", "1"), *config("cleanup.policy", "never")],
)
QUOTA_ENTITY = Pool(["client-id", "user"], ["unknown", ""])

# The pools by field name. A key with an API or a struct before the name takes precedence. The pool of an array is that
# of its elements, and a pool for a struct has complete structs.
POOLS = {
    **dict.fromkeys(["Name", "Topic", "TopicName", "TopicNames", "SubscribedTopicNames", "SourceTopics"], TOPIC),
    **dict.fromkeys(["GroupId", "GroupIds", "Groups", "GroupsNames"], GROUP),
    **dict.fromkeys(["TransactionalId", "TransactionalIds", "V3AndBelowTransactionalId"], TRANSACTIONAL_ID),
    **dict.fromkeys(["Index", "Partition", "Partitions", "PartitionIndex", "PartitionIndexes"], PARTITION),
    **dict.fromkeys(["Offset", "FetchOffset", "CommittedOffset", "StartOffset", "FirstOffset", "LastOffset"], OFFSET),
    **dict.fromkeys(["CurrentLeaderEpoch", "LeaderEpoch", "LastFetchedEpoch", "CommittedLeaderEpoch"], EPOCH),
    **dict.fromkeys(["GenerationId", "GenerationIdOrMemberEpoch"], Pool([-1, 1], [0, -2, 1000])),
    **dict.fromkeys(["ProducerEpoch", "V3AndBelowProducerEpoch"], Pool([Learned("p", "ProducerEpoch", 0)], [-1, 99])),
    **dict.fromkeys(
        ["ProducerId", "V3AndBelowProducerId", "ProducerIdFilters"],
        Pool([Learned("p", "ProducerId", UNKNOWN_PRODUCER_ID)], [-1, UNKNOWN_PRODUCER_ID + 1]),
    ),
    **dict.fromkeys(["BrokerIds", "Replicas"], BROKER),
    **dict.fromkeys(["Key", "CoordinatorKeys"], Pool(["@group", "@tx"], [""])),
    **dict.fromkeys(["InstanceId", "GroupInstanceId"], Pool([None], ["instance", ""])),
    **dict.fromkeys(["MaxBytes", "PartitionMaxBytes"], Pool([1 << 20], [0, 1, 150, -1])),
    **dict.fromkeys(["Principal", "PrincipalFilter"], PRINCIPAL),
    **dict.fromkeys(["ResourceName", "ResourceNameFilter"], RESOURCE),
    **dict.fromkeys(["ResourceType", "ResourceTypeFilter"], Pool([2, 2, 3, 5], [0, 1, 4, 6, 7, 99])),
    **dict.fromkeys(["ResourcePatternType", "PatternTypeFilter"], Pool([3, 4], [0, 1, 2, 99])),
    **dict.fromkeys(["Host", "HostFilter"], Pool(["*"], ["127.0.0.1", "10.0.0.1", ""])),
    **dict.fromkeys(["PrincipalType", "OwnerPrincipalType"], Pool(["User"], ["Group"])),
    **dict.fromkeys(["PrincipalName", "OwnerPrincipalName"], Pool([USER], ["@owner"])),
    **dict.fromkeys(["MaxLifetimeMs", "RenewPeriodMs", "ExpiryTimePeriodMs"], Pool([HOUR_MS], [-1])),
    **dict.fromkeys(["EntityName", "Match"], Pool(["@entity", "@other"])),
    **dict.fromkeys(["ClientSoftwareName", "ClientSoftwareVersion"], Pool(["client"], ["", "not valid!"])),
    **dict.fromkeys(["StatesFilter", "StateFilters"], Pool(["Stable", "Empty", "Ongoing"], ["empty", "unknown"])),
    **dict.fromkeys(["CreatableTopic.Configs", "AlterConfigs.Configs"], CONFIGS),
    **dict.fromkeys(["AlterConfigs.ResourceName", "IncrementalAlterConfigs.ResourceName"], CONFIG_RESOURCE),
    **dict.fromkeys(
        ["AlterConfigs.ResourceType", "IncrementalAlterConfigs.ResourceType", "DescribeConfigs.ResourceType"],
        Pool([2], [32, 99]),
    ),
    **dict.fromkeys(
        ["UserName.Name", "ScramCredentialDeletion.Name", "ScramCredentialUpsertion.Name"], Pool(["@ann", "@bob"], [""])
    ),
    # The offsets of the group with the empty ID would be shared by all histories.
    **dict.fromkeys(["OffsetCommit.GroupId", "TxnOffsetCommit.GroupId"], Pool(GROUP.usual, ["@missing"])),
    "TopicId": Pool([TopicId("@a"), TopicId("@a"), TopicId("@b")], [TopicId("@new"), bytes(16)]),
    "TimeoutMs": Pool([60_000]),
    "MaxWaitMs": Pool([0]),
    "MinBytes": Pool([0, 1], [-1, INT32_MAX]),
    "SessionTimeoutMs": Pool([HOUR_MS // 2], [-1, 0, INT32_MAX]),
    "RebalanceTimeoutMs": Pool([HOUR_MS]),
    "TransactionTimeoutMs": Pool([HOUR_MS], [-1, 0, INT32_MAX]),
    "Acks": Pool([-1, 1], [0, 2]),
    "Produce.TransactionalId": Pool([None], ["@tx"]),
    "Records": Pool(
        [Batch(RECORDS), Batch(RECORDS, is_compressed=True)],
        [b"", Batch(((None, None),)), Batch(()), *(Batch(RECORDS, defect=defect) for defect in batches.DEFECTS)],
    ),
    "IsolationLevel": Pool([0, 1]),
    "ReplicaId": Pool([-1]),
    "SessionId": Pool([0], [7]),
    "SessionEpoch": Pool([-1], [1, -2]),
    "Timestamp": Pool([-1, -2, -3, RECORD_TIME + 1], [0, -4, -5, -6, -7, INT64_MAX]),
    "AllowAutoTopicCreation": Pool([False, True]),
    "MemberId": Pool(["", "~x"], ["~unknown"]),
    "MemberEpoch": Pool([0, 0, -1], [1, -2, -3, 1000]),
    "RackId": Pool([None], ["rack", ""]),
    "CommittedMetadata": Pool(["", "metadata"], ["x" * 5000]),
    "KeyType": Pool([0, 1], [2, 99]),
    "ProtocolType": Pool(["consumer"], ["connect", ""]),
    "ProtocolName": Pool(["range"], ["other"]),
    "JoinGroupRequestProtocol.Name": Pool(["range"], ["other", ""]),
    "Metadata": Pool([subscription(0, "@a")], [b"", b"opaque"]),
    "Assignment": Pool([b""], [b"opaque"]),
    "Reason": Pool([None, "reason"]),
    "TypesFilter": Pool(["classic", "consumer", "share", "streams"], ["Classic", "unknown"]),
    "CreatableTopic.Name": Pool(["@new"], ["@a", *TOPIC.unusual]),
    "NumPartitions": Pool([1, 2, -1], [0, -2]),
    "ReplicationFactor": Pool([1, -1], [0, -2, 4]),
    "Count": Pool([3, 4], [-1, 0, 1]),
    "ValidateOnly": Pool([False, False, True]),
    "Operation": Pool(list(range(2, 13)), [0, 1, 13, 14, 99]),
    "PermissionType": Pool([3, 3, 2], [0, 1, 99]),
    "DescribeConfigs.ResourceName": CONFIG_RESOURCE,
    "ConfigurationKeys": Pool(["cleanup.policy", "max.message.bytes", "retention.ms"], ["unknown", ""]),
    "IncrementalAlterConfigs.Configs": Pool(
        [{**each, "ConfigOperation": operation} for each in CONFIGS.usual for operation in (0, 0, 1)],
        [{**each, "ConfigOperation": operation} for each in CONFIGS.unusual for operation in (0, 1, 2, 3)],
    ),
    "Path": Pool(["/missing"], ["", "relative"]),
    "Hmac": Pool([Learned(RANDOM_ACTOR, "Hmac", b"unknown")], [b""]),
    "ElectionType": Pool([0, 1]),
    "EntityType": QUOTA_ENTITY,
    "MatchType": Pool([0], [1, 2, 99]),
    "OpData.Key": Pool(["producer_byte_rate", "request_percentage"], ["connection_creation_rate", "unknown"]),
    "OpData.Value": Pool([1e6, 50.0], [0.0, -1.0, 1.5, 1e30]),
    "ScramCredentialDeletion.Mechanism": Pool([1, 2], [0, 99]),
    "ScramCredentialUpsertion.Mechanism": Pool([1, 2], [0, 99]),
    "Iterations": Pool([4096], [-1, 1, 20_000]),
    "SaslHandshake.Mechanism": Pool(["unknown"]),
    "DescribeQuorum.TopicName": Pool(["__cluster_metadata"], ["@a"]),
    "Feature": Pool(["group.version"], ["unknown", ""]),
    "MaxVersionLevel": Pool([1], [-1, 99]),
    "UpgradeType": Pool([1, 2], [0, 99]),
    "EndpointType": Pool([1], [0, 2, 99]),
    "DurationFilter": Pool([-1], [HOUR_MS]),
    "TransactionalIdPattern": Pool([None, "@t.*"], ["", "("]),
    # A coordinator resolves a valid regular expression in the background, with no visible end.
    "SubscribedTopicRegex": Pool([None], ["", "("]),
    "ServerAssignor": Pool([None, "range"], ["unknown", ""]),
    "ClientInstanceId": Pool([Learned(RANDOM_ACTOR, "ClientInstanceId", bytes(16))]),
    "SubscriptionId": Pool([Learned(RANDOM_ACTOR, "SubscriptionId", 0)], [1]),
    "ResourceTypes": Pool([2, 16, 32], [0, 4, 8, 99]),
    "ResponsePartitionLimit": Pool([2000, 1, 2], [0, -1]),
    "CoordinatorEpoch": Pool([0], [-1]),
    "TransactionVersion": Pool([0, 1, 2]),
    # Only the scenario of share groups opens share sessions, because they release records in the background.
    "ShareSessionEpoch": Pool([-1, 5], [-2]),
    "AcknowledgeTypes": Pool([1, 2, 3], [0, 4, 99]),
    "ProcessId": Pool(["process"], [""]),
    "SubtopologyId": Pool(["0"], ["unknown"]),
    "CopartitionGroup.SourceTopics": Pool([0], [-1, 5]),
}
POOLS_BY_TYPE = {
    "bool": Pool([False, True]),
    "string": Pool(["text"], [""]),
    "bytes": Pool([b"bytes"], [b""]),
    **dict.fromkeys(codec.NUMBERS, Pool([0, 1])),
}
# These fields keep their defaults. Only followers set the first ones, and the others create topics in the background.
DEFAULT_FIELDS = {
    *("ClusterId", "ReplicaState", "ReplicaDirectoryId", "HighWatermark", "LogStartOffset", "RetentionTimeMs"),
    *("StateChangelogTopics", "RepartitionSourceTopics", "RepartitionSinkTopics", "SourceTopicRegex"),
}
REQUIRED_FIELDS = {
    # A null or empty value in these fields would select the resources of other histories.
    *("PrincipalFilter", "EntityName", "DescribeTopicPartitions.Topics", "ElectLeaders.TopicPartitions"),
    # Kafka can fail to respond to a Produce request with null records.
    "Records",
}
# Kafka can fail to respond if one of these arrays is empty, or if two elements name the same partition.
SINGLETON_ARRAYS = {
    *("WriteTxnMarkers.Markers", "WriteTxnMarkers.Topics", "WriteTxnMarkers.PartitionIndexes"),
    "AddPartitionsToTxn.Transactions",
}


class FieldGenerator:
    """Chooses the values of the fields of one version of a request."""

    def __init__(self, rng, api, version, unusual_rate):
        self.rng, self.api, self.version, self.unusual_rate = rng, api, version, unusual_rate
        self.message = schemas.request(api)

    def fields_of(self, struct):
        fields = self.message["members"].get(struct, []) if struct else self.message["fields"]
        return [f for f in fields if codec.within(self.version, f["versions"]) and f["name"] not in DEFAULT_FIELDS]

    def struct(self, struct=None):
        return {field["name"]: self.field(struct, field) for field in self.fields_of(struct)}

    def field(self, struct, field):
        is_required = not REQUIRED_FIELDS.isdisjoint({field["name"], f"{self.api}.{field['name']}"})
        may_be_null = codec.within(self.version, field["nullable"]) and not is_required
        # Null is a usual value for an array or a struct, where it often means "all" or "unchanged".
        null_rate = 0.4 if field["array"] or field["type"][0].isupper() else self.unusual_rate / 2
        if may_be_null and self.rng.random() < null_rate:
            return None
        if not field["array"]:
            return self.element(struct, field)
        if f"{self.api}.{field['name']}" in SINGLETON_ARRAYS:
            return [self.element(struct, field)]
        count = self.rng.choice([0, 2, 3]) if self.rng.random() < self.unusual_rate else self.rng.choice([1, 1, 1, 2])
        if self.api == "CreateTopics" and field["name"] == "Assignments" and self.rng.random() < 0.8:
            count = 0
        elements = [self.element(struct, field) for _ in range(max(count, is_required))]
        return elements if self.rng.random() < self.unusual_rate else without_duplicates(elements)

    def pool(self, struct, field):
        """Returns the pool of a field, or None for a struct whose fields are chosen one by one."""
        specific = POOLS.get(f"{struct}.{field['name']}") or POOLS.get(f"{self.api}.{field['name']}")
        if specific or field["type"][0].isupper():
            return specific
        return POOLS.get(field["name"]) or POOLS_BY_TYPE[field["type"]]

    def element(self, struct, field):
        pool = self.pool(struct, field)
        if pool is None:
            return self.struct(field["type"])
        is_unusual = pool.unusual and self.rng.random() < self.unusual_rate
        return copy.deepcopy(self.rng.choice(pool.unusual if is_unusual else pool.usual))

    def places(self, value, struct=None):
        """Yields the dictionary, the struct name and the schema of each field of a request that has unusual values."""
        for field in self.fields_of(struct):
            pool, item = self.pool(struct, field), value.get(field["name"])
            if pool and pool.unusual:
                yield value, struct, field
            elif not pool:
                for each in item if isinstance(item, list) else [item]:
                    if isinstance(each, dict):
                        yield from self.places(each, field["type"])


def without_duplicates(elements):
    """Keeps the first of the elements that have the same first field, which usually names a resource."""
    keys = [next(iter(each.values()), None) if isinstance(each, dict) else each for each in elements]
    return [each for index, each in enumerate(elements) if keys[index] not in keys[:index]]


def random_request(rng, api):
    version = rng.choice(versions(api))
    request = Request(
        RANDOM_ACTOR, api, version, FieldGenerator(rng, api, version, rng.choice([0, 0.1, 0.25])).struct()
    )
    if api == "Produce" and request.fields["Acks"] == 0 and repeats_partition(request):
        # Kafka drops one of the batches. Without a response, only a later step would show that permitted difference.
        request.fields["Acks"] = 1
    return request


def with_unusual_field(rng, request):
    """Returns a copy of a request in which one field has an unusual value."""
    generator, fields = FieldGenerator(rng, request.api, request.version, 1), copy.deepcopy(request.fields)
    if places := list(generator.places(fields)):
        value, struct, field = rng.choice(places)
        element = generator.element(struct, field)
        value[field["name"]] = [element] if field["array"] else element
    return dataclasses.replace(request, fields=fields)
