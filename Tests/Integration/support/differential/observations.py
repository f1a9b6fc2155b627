"""Turns responses into observations.

An observation is a response as JSON data, without the values that differ between two executions on Kafka: chosen
identifiers, times, addresses, the order of sets, and the resources of other histories. This module must not remove a
value that Kafka reproduces. Such a value is either compared or listed in permitted.py.
"""

import json
import re
import time

from support.clients import schemas
from support.clients.raw_client import MESSAGES, codec
from support.differential import batches
from support.differential.history import RECORD_TIME
from support.differential.permitted import PROSE_FIELDS

# The names that belong to other executions or to the cluster. The execution's own names have already been replaced.
FOREIGN_NAME = re.compile(r"h\d{5}-|user\d{3}|^__(consumer_offsets|transaction_state|share_group_state)$")
# A member ID that the coordinator has generated, but has not yet returned to the member.
GENERATED_MEMBER_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$|^[\w-]{22}$")
IDENTIFIER_KINDS = {
    "MemberId": "member",
    "Leader": "member",
    "ProducerId": "producer",
    "TopicId": "topic",
    "SessionId": "session",
    "TokenId": "token",
    "Hmac": "hmac",
    "ClientInstanceId": "instance",
    "SubscriptionId": "subscription",
}
# These values are random, or depend on the machine or on the age of the cluster. Only their presence is compared.
ENVIRONMENT_FIELDS = {
    *("ClusterId", "Port", "LogDir", "TotalBytes", "UsableBytes", "CoordinatorEpoch", "FinalizedFeaturesEpoch"),
    *("ReplicaDirectoryId", "LogEndOffset", "ControllerId"),
}
QUORUM_FIELDS = {"LeaderEpoch", "HighWatermark"}
# An array of structs becomes a dictionary by the first of these fields that the structs have.
KEY_FIELDS = (
    *("Name", "Topic", "TopicName", "TopicId", "GroupId", "TransactionalId", "MemberId", "User", "Feature"),
    *("PartitionIndex", "Partition", "PartitionId", "Index", "NodeId", "BrokerId", "ApiKey", "ResourceName"),
    *("SubtopologyId", "TokenId", "BaseOffset", "Offset", "ProducerId", "Key"),
)
# The arrays whose order has a meaning.
SEQUENCES = {"ReplicaNodes", "Replicas", "Results", "FilterResults", "AcquiredRecords", "Synonyms"}
YEAR_MS = 365 * 86_400_000


def observe(api, version, response, bindings):
    """Returns the observation of a decoded response."""
    projected = schemas.project(schemas.response(api), response, version)
    return Observer(api, bindings).struct(projected)


class Observer:
    """Converts the values of one API's response."""

    def __init__(self, api, bindings):
        self.api, self.bindings = api, bindings

    def struct(self, fields):
        return {name: self.value(name, value) for name, value in fields.items() if name not in PROSE_FIELDS}

    def value(self, name, value):
        if isinstance(value, dict):
            return self.struct(value)
        if isinstance(value, list):
            return self.array(name, value)
        if value is None:
            return None
        if label := self.bindings.labels[IDENTIFIER_KINDS.get(name)].get(value):
            return label
        if name in ENVIRONMENT_FIELDS or (self.api == "DescribeQuorum" and name in QUORUM_FIELDS):
            is_present = value >= (name == "Port") if isinstance(value, int) else any(value)
            if is_present:
                return "<present>"
        if isinstance(value, bytes):
            return self.data(name, value)
        if isinstance(value, str):
            text = self.bindings.symbolic(value)
            return GENERATED_MEMBER_ID.sub("<generated>", text) if IDENTIFIER_KINDS.get(name) == "member" else text
        if "Time" in name and abs(value - time.time() * 1000) < YEAR_MS < abs(value - RECORD_TIME):
            return "<wall-clock time>"
        return value

    def data(self, name, data):
        if name == "Records":
            return self.array(name, batches.decode(data))
        if name == "TopicId" and self.api == "CreateTopics" and any(data):
            # A request that only validates a topic returns an ID that no topic will have.
            return "<unused ID>"
        embedded = {"Assignment": "Assignment", "MemberAssignment": "Assignment"}.get(name, "Subscription")
        if name.endswith(("Metadata", "Assignment")) and data.startswith(b"\0"):
            message, version = MESSAGES[f"ConsumerProtocol{embedded}"], int.from_bytes(data[:2])
            return self.struct({"Version": version, **codec.decode(message, data[2:], version)})
        return self.bindings.symbolic(data.decode("latin-1"))

    def array(self, name, elements):
        if elements and isinstance(elements[0], dict):
            elements = [each for each in elements if not self.is_foreign(each)]
        values = [self.value(name, each) for each in elements]
        key = next((key for key in KEY_FIELDS if values and isinstance(values[0], dict) and key in values[0]), None)
        if name not in SEQUENCES or key:
            values.sort(key=lambda value: json.dumps(value, sort_keys=True))
        if not key:
            return values
        keyed = {}
        for value in values:
            label = f"[{value[key]}]"
            while label in keyed:
                label += "+"
            keyed[label] = value
        return keyed

    def is_foreign(self, element):
        """Returns true for an element of a list that describes a resource of another execution."""
        if "TokenId" in element:
            return element["TokenId"] not in self.bindings.labels["token"]
        if nested := element.get("Entity") or element.get("Acls"):
            if (any if "Entity" in element else all)(map(self.is_foreign, nested)):
                return True
        texts = (value for name, value in element.items() if isinstance(value, str) and name not in PROSE_FIELDS)
        return any(FOREIGN_NAME.search(self.bindings.symbolic(text)) for text in texts)
