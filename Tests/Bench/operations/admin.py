"""The operations on connections, metadata and security. Each generator prepares an operation and yields its step."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from operations.broker import PASSWORD, USER, Broker, Step, Topic
from operations.connection import Connection, Fields, request
from operations.records import TOPIC_RESOURCE, cycle, prepared_batch, produce_request, set_config
from support.security.logins import scram_exchange

API_VERSIONS = request("ApiVersions", ClientSoftwareName="bench", ClientSoftwareVersion="1")
PLAIN_LOGIN = [
    request("SaslHandshake", Mechanism="PLAIN"),
    request("SaslAuthenticate", AuthBytes=f"\0{USER}\0{PASSWORD}".encode()),
]
BROKER_RESOURCE = 4
# The codes of an ACL's pattern type, operation and permission.
ANY, LITERAL, PREFIXED, ALL, ALLOW = 1, 3, 4, 2, 3


def repeated(api: str, fields: Callable[[Broker, int], Fields]) -> Callable[[Broker, int], Iterator[Step]]:
    """Returns an operation that repeats one request. `fields` returns the request's fields for a size."""

    def prepare(broker: Broker, size: int) -> Iterator[Step]:
        encoded = request(api, **fields(broker, size))
        broker.connection.retry(encoded)
        yield cycle(broker.connection, [encoded])

    return prepare


def fixed(api: str, **fields: Any) -> Callable[[Broker, int], Iterator[Step]]:
    """Returns an operation that repeats a request which has no size."""
    return repeated(api, lambda *_: fields)


def names_of_one_topic(broker: Broker, partitions: int) -> Fields:
    return dict(Topics=[{"Name": broker.topic(partitions).name}])


def names_of_topics(broker: Broker, count: int) -> Fields:
    return dict(Topics=[{"Name": topic.name} for topic in broker.topics(count)])


def topic_configs(broker: Broker, count: int) -> Fields:
    resource = {"ResourceType": TOPIC_RESOURCE, "ConfigurationKeys": None}
    return dict(Resources=[resource | {"ResourceName": topic.name} for topic in broker.topics(count)])


def broker_configs(broker: Broker, _: int) -> Fields:
    resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": str(broker.node.number), "ConfigurationKeys": None}
    return dict(Resources=[resource])


def log_directories(broker: Broker, partitions: int) -> Fields:
    return dict(Topics=[{"Topic": broker.topic(partitions).name, "Partitions": list(range(partitions))}])


def producers(broker: Broker, partitions: int) -> Fields:
    return dict(Topics=[{"Name": broker.topic(partitions).name, "PartitionIndexes": list(range(partitions))}])


def leader_epochs(broker: Broker, partitions: int) -> Fields:
    entries = [{"Partition": index, "LeaderEpoch": 0} for index in range(partitions)]
    return dict(ReplicaId=-1, Topics=[{"Topic": broker.topic(partitions).name, "Partitions": entries}])


def connect(broker: Broker, _: int, tls: bool = False) -> Iterator[Step]:
    def step() -> None:
        with broker.connect(tls) as connection:
            connection.ask(API_VERSIONS)

    yield step


def log_in(broker: Broker, _: int, mechanism: str) -> Iterator[Step]:
    def step() -> None:
        with Connection(broker.sasl_port) as connection:
            connection.ask(API_VERSIONS)
            if mechanism == "PLAIN":
                for encoded in PLAIN_LOGIN:
                    connection.ask(encoded)
            else:
                assert scram_exchange(connection, mechanism, USER, PASSWORD), "the broker has rejected the login"

    yield step


def create_and_delete_topic(broker: Broker, partitions: int, adds_partitions: bool = False) -> Iterator[Step]:
    """Each step lasts until the files are gone, because both systems open and remove logs after their response."""

    def step() -> None:
        with broker.temporary_topic(1 if adds_partitions else partitions) as topic:
            if adds_partitions:
                entry = {"Name": topic.name, "Count": 1 + partitions, "Assignments": None}
                broker.connection.ask(request("CreatePartitions", Topics=[entry], TimeoutMs=60_000))
                broker.wait_for_leaders([Topic(topic.name, topic.id, 1 + partitions)])

    yield step


def alter_topic_config(broker: Broker, partitions: int) -> Iterator[Step]:
    name = broker.topic(partitions).name
    yield cycle(broker.connection, [set_config(TOPIC_RESOURCE, name, "retention.bytes", n << 40) for n in (1, 2)])


def acl(topic: str, pattern: int = LITERAL) -> Fields:
    resource = {"ResourceType": TOPIC_RESOURCE, "ResourceName": topic, "ResourcePatternType": pattern}
    return resource | {"Principal": f"User:{USER}", "Host": "*", "Operation": ALL, "PermissionType": ALLOW}


def acl_filter(topic: str | None) -> Fields:
    resource = {"ResourceTypeFilter": TOPIC_RESOURCE, "ResourceNameFilter": topic, "PatternTypeFilter": ANY}
    return resource | {"PrincipalFilter": None, "HostFilter": None, "Operation": ANY, "PermissionType": ANY}


@contextlib.contextmanager
def existing_acls(broker: Broker, count: int) -> Iterator[None]:
    """Creates `count` ACLs, of which one allows the user to access temporary topics."""
    creations = [acl("temporary", PREFIXED), *(acl(f"other-{number}") for number in range(1, count))]
    broker.connection.query("CreateAcls", Creations=creations)
    yield
    broker.connection.query("DeleteAcls", Filters=[acl_filter(None)])


def create_and_delete_acl(broker: Broker, count: int) -> Iterator[Step]:
    requests = [request("CreateAcls", Creations=[acl("new")]), request("DeleteAcls", Filters=[acl_filter("new")])]
    with existing_acls(broker, count):
        yield lambda: [broker.connection.ask(encoded) for encoded in requests]


def describe_acls(broker: Broker, count: int) -> Iterator[Step]:
    with existing_acls(broker, count):
        yield cycle(broker.connection, [request("DescribeAcls", **acl_filter(None))])


def produce_with_acls(broker: Broker, count: int) -> Iterator[Step]:
    batch = prepared_batch(broker, 1, "none")
    with existing_acls(broker, count), broker.temporary_topic(1) as topic, Connection(broker.sasl_port) as connection:
        for encoded in PLAIN_LOGIN:
            connection.ask(encoded)
        yield cycle(connection, [produce_request(topic, batch)])
