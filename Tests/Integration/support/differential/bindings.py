"""The values that the symbolic values of a history have in one execution."""

import collections
import struct

from support.clients import schemas
from support.clients.raw_client import MESSAGES, codec
from support.differential import batches
from support.differential.history import NAMESPACE, USER, Batch, Embedded, LeaderEpoch, Learned, TopicId

UNKNOWN_MEMBER_ID, MEMBER_ID_REQUIRED, FENCED_MEMBER_EPOCH = 25, 79, 110
UNKNOWN_TOPIC_ID = b"no topic has it."
UNKNOWN_PRODUCER_ID = 1 << 40
TASK_FIELDS = ("ActiveTasks", "StandbyTasks", "WarmupTasks")
# From a ShareFetch response, an actor learns the acknowledgements that give all acquired records one of these outcomes.
ACKNOWLEDGE_TYPES = {"Accepted": 1, "Released": 2, "Rejected": 3}
# The fields that an actor learns from a response without an error.
LEARNED_FIELDS = {
    "JoinGroup": ("MemberId", "GenerationId"),
    "ConsumerGroupHeartbeat": ("MemberId", "MemberEpoch"),
    "ShareGroupHeartbeat": ("MemberEpoch",),
    "StreamsGroupHeartbeat": ("MemberEpoch", "EndpointInformationEpoch", *TASK_FIELDS),
    "InitProducerId": ("ProducerId", "ProducerEpoch"),
    "EndTxn": ("ProducerId", "ProducerEpoch"),
    "Fetch": ("SessionId",),
    "CreateDelegationToken": ("Hmac",),
    "GetTelemetrySubscriptions": ("ClientInstanceId", "SubscriptionId"),
}
# The fields in which a server returns an identifier that it has chosen, and the kind of that identifier.
CHOSEN_IDENTIFIERS = {
    "JoinGroup": {"MemberId": "member"},
    "ConsumerGroupHeartbeat": {"MemberId": "member"},
    "InitProducerId": {"ProducerId": "producer"},
    "Fetch": {"SessionId": "session"},
    "CreateDelegationToken": {"TokenId": "token", "Hmac": "hmac"},
    "GetTelemetrySubscriptions": {"ClientInstanceId": "instance", "SubscriptionId": "subscription"},
}


class Bindings:
    """The names of one execution, the values that its actors have learned, and the labels of chosen identifiers.

    A label, such as `<producer 2>`, stands for an identifier that a server has chosen. Labels are numbered in the order
    in which the identifiers appear, so they are equal on both systems.
    """

    def __init__(self, prefix, user):
        self.prefix, self.user = prefix, user
        # All values of each (actor, name), from the oldest to the current one.
        self.learned = collections.defaultdict(list)
        # The label of each identifier, by kind.
        self.labels = collections.defaultdict(dict)
        self.topic_ids = {}
        # The partitions of the latest Metadata response, by symbolic topic name and index.
        self.partitions = {}

    def resolve(self, value):
        """Returns a copy of `value` without placeholders and symbolic values."""
        match value:
            case str():
                return value.replace(NAMESPACE, self.prefix).replace(USER, self.user)
            case list():
                return [self.resolve(each) for each in value]
            case dict():
                return {name: self.resolve(each) for name, each in value.items()}
            case Learned(actor, name, default, age):
                values = self.learned[actor, name]
                return values[-1 - age] if age < len(values) else self.resolve(default)
            case TopicId(name):
                return self.topic_ids.get(name, UNKNOWN_TOPIC_ID)
            case LeaderEpoch(topic, partition, delta):
                return self.partitions.get((topic, partition), {"LeaderEpoch": 0})["LeaderEpoch"] + delta
            case Embedded(message, version, fields):
                return struct.pack(">h", version) + codec.encode(MESSAGES[message], self.resolve(fields), version)
            case Batch(producer=None):
                return batches.encode(value)
            case Batch(producer=actor):
                producer_id = self.resolve(Learned(actor, "ProducerId", UNKNOWN_PRODUCER_ID))
                epoch = self.resolve(Learned(actor, "ProducerEpoch", 0))
                return batches.encode(value, producer_id, epoch, self.sequence(value))
        return value

    def sequence(self, batch):
        return max(0, self.resolve(Learned(batch.producer, batch.sequence, 0)) + batch.sequence_gap)

    def symbolic(self, text):
        return text.replace(self.prefix, NAMESPACE).replace(self.user, USER)

    def label(self, kind, identifier):
        labels = self.labels[kind]
        labels.setdefault(identifier, f"<{kind} {len(labels) + 1}>")

    def update_topics(self, topics):
        """Takes the topic IDs and the partitions from the topics of a Metadata response."""
        self.partitions = {}
        for topic in sorted(topics, key=lambda topic: topic["Name"]):
            name = self.symbolic(topic["Name"])
            self.partitions |= {(name, each["PartitionIndex"]): each for each in topic["Partitions"]}
            if topic["Partitions"] and name.startswith(NAMESPACE):
                self.topic_ids[name] = topic["TopicId"]
                self.labels["topic"].setdefault(topic["TopicId"], f"<ID of {name}>")

    def label_identifiers(self, request, response):
        """Labels the identifiers that the server has chosen in a response."""
        if response.get("ErrorCode") not in (0, MEMBER_ID_REQUIRED):
            return
        for name, kind in CHOSEN_IDENTIFIERS.get(request.api, {}).items():
            value = response[name]
            is_given = value == request.fields.get(name) or (isinstance(value, str) and value.startswith("~"))
            if (value or kind == "producer") and not is_given:
                self.label(kind, value)

    def learn(self, request, response):
        """Updates the values of the request's actor as a client would."""
        actor, error = request.actor, response.get("ErrorCode", 0)
        values = {}
        if error == 0 and not (request.api == "EndTxn" and request.version < 5):
            values = {name: response[name] for name in LEARNED_FIELDS.get(request.api, ())}
            if response.get("Assignment") and request.api == "ConsumerGroupHeartbeat":
                values["TopicPartitions"] = response["Assignment"]["TopicPartitions"]
        elif request.api == "JoinGroup" and error in (MEMBER_ID_REQUIRED, UNKNOWN_MEMBER_ID):
            values = {"MemberId": response["MemberId"] if error == MEMBER_ID_REQUIRED else ""}
        if request.api.endswith("GroupHeartbeat"):
            if error in (UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH) or response["MemberEpoch"] < 0:
                values = {"MemberEpoch": 0, "TopicPartitions": [], **dict.fromkeys(TASK_FIELDS, [])}
        if "ProducerEpoch" in values and any(self.learned[actor, name][-1:] != [values[name]] for name in values):
            values |= {name: 0 for owner, name in self.learned if owner == actor and name.startswith("Sequence")}
        if request.api == "Produce" and not schemas.error_codes(response):
            produced = [value for _, value in schemas.walk(request.fields) if isinstance(value, Batch)]
            values = {each.sequence: self.sequence(each) + len(each.records) for each in produced if each.producer}
        if request.api == "ShareFetch":
            acquired = [each for name, value in schemas.walk(response) if name == "AcquiredRecords" for each in value]
            ranges = [{name: each[name] for name in ("FirstOffset", "LastOffset")} for each in acquired]
            for name, code in ACKNOWLEDGE_TYPES.items():
                values[name] = [{**each, "AcknowledgeTypes": [code]} for each in ranges]
        for name, value in values.items():
            if value is not None and self.learned[actor, name][-1:] != [value]:
                self.learned[actor, name].append(value)
