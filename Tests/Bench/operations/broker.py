"""One running node of Martlet or Kafka, with the topics and groups that the operations share."""

import contextlib
import itertools
import os
import ssl
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from apache_kafka import TLS_PORT_OFFSET, ComparedCluster
from operations.connection import TIMEOUT_SECONDS, Connection, Fields, request
from support.security.logins import plain, scram

SASL_PORT_OFFSET = 55
USER, PASSWORD = "bench", "secret"
SETTINGS = {
    # Some batches have old timestamps.
    "log.retention.ms": -1
}
# The plaintext listeners have the anonymous user, so only the clients of the SASL listener need ACLs.
SECURE_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
    "listener.name.sasl.plain.sasl.jaas.config": plain(USER, PASSWORD, f'user_{USER}="{PASSWORD}"'),
    "listener.name.sasl.scram-sha-512.sasl.jaas.config": scram(USER, PASSWORD),
}
GROUP_ID_NOT_FOUND = 69
LATEST = -1

# A function that performs an operation once.
Step = Callable[[], object]


class Topic(NamedTuple):
    name: str
    id: bytes
    partitions: int


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {TIMEOUT_SECONDS} s while waiting for {what}"
        time.sleep(0.02)


def list_offsets_fields(topic: Topic, timestamp: int) -> Fields:
    partitions = [{"PartitionIndex": index, "Timestamp": timestamp} for index in range(topic.partitions)]
    return dict(ReplicaId=-1, TimeoutMs=30_000, Topics=[{"Name": topic.name, "Partitions": partitions}])


def new_topic(name: str, partitions: int, **configs: object) -> Fields:
    entries = [{"Name": key.replace("_", "."), "Value": str(value)} for key, value in configs.items()]
    return {"Name": name, "NumPartitions": partitions, "ReplicationFactor": 1, "Configs": entries}


class Broker:
    """A cluster of one node. The context manager starts and stops the node."""

    def __init__(
        self, implementation: str, port_base: int, binary: str | None = None, is_secure: bool = False, **settings: Any
    ) -> None:
        """`binary` is another Martlet build. A secure node has an authorizer and a SASL listener."""
        self.implementation = implementation
        settings = SETTINGS | (SECURE_SETTINGS if is_secure else {}) | settings
        self.side = ComparedCluster(implementation, 1, port_base=port_base, **settings)
        self.node = self.side.nodes[0]
        self.node.binary = binary or self.node.binary
        self.port, self.sasl_port = self.node.port, self.node.port + SASL_PORT_OFFSET
        self._tls = ssl.create_default_context(cafile=self.node.properties["ssl.truststore.location"])
        self._numbers = itertools.count()
        self._topics: dict[str, Topic] = {}
        if is_secure:
            self._add_sasl_listener()

    def _add_sasl_listener(self) -> None:
        properties = self.node.properties
        listeners = f"{properties['listeners']},SASL://127.0.0.1:{self.sasl_port}"
        protocols = f"{properties['listener.security.protocol.map']},SASL:SASL_PLAINTEXT"
        self.node.write_config(
            listeners=listeners, advertised_listeners=listeners, listener_security_protocol_map=protocols
        )
        self.side.cluster.format_arguments += ["--add-scram", f"SCRAM-SHA-512=[name={USER},password={PASSWORD}]"]

    def __enter__(self) -> "Broker":
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.side.cluster).start()
            # The connection for preparations, and for the operations that need only one connection.
            self.connection = self.connect()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *reason: Any) -> None:
        self.connection.close()
        self._stack.__exit__(*reason)

    def reconnect(self) -> None:
        self.connection.close()
        self.connection = self.connect()

    def connect(self, tls: bool = False) -> Connection:
        return Connection(self.port + TLS_PORT_OFFSET, self._tls) if tls else Connection(self.port)

    def unique(self, prefix: str) -> str:
        """Returns a new name. All names with one prefix have the same length."""
        return f"{prefix}-{next(self._numbers):07}"

    def create_topics(self, topics: list[Fields]) -> list[Topic]:
        """Creates topics from the results of `new_topic`, and waits until the node leads all their partitions."""
        results = self.connection.query("CreateTopics", Topics=topics)["Topics"]
        created = [Topic(result["Name"], result["TopicId"], result["NumPartitions"]) for result in results]
        self.wait_for_leaders(created)
        return sorted(created)

    def wait_for_leaders(self, topics: list[Topic]) -> None:
        entries = [list_offsets_fields(topic, LATEST)["Topics"][0] for topic in topics]
        self.connection.retry(request("ListOffsets", ReplicaId=-1, Topics=entries))

    def delete_topics(self, topics: list[Topic]) -> None:
        self.connection.ask(
            request("DeleteTopics", Topics=[{"TopicId": topic.id} for topic in topics], TimeoutMs=60_000)
        )

    def wait_for_removal(self, prefix: str) -> None:
        """Waits until the log directory has no partition whose name starts with `prefix`."""
        directory = self.node.log_dirs[0]
        wait_for(f"the removal of {prefix}", lambda: not any(n.startswith(prefix) for n in os.listdir(directory)))

    def topic(self, partitions: int, name: str = "", fill: Callable[[Topic], None] | None = None) -> Topic:
        """Returns a topic that stays until the node stops. The first call creates the topic and calls `fill`."""
        name = name or f"empty-{partitions}"
        if name not in self._topics:
            (topic,) = self.create_topics([new_topic(name, partitions)])
            if fill:
                fill(topic)
            self._topics[name] = topic
        return self._topics[name]

    def topics(self, count: int) -> list[Topic]:
        """Returns topics that have one partition each, and that stay until the node stops."""
        names = [f"many-{number:05}" for number in range(count)]
        if missing := [new_topic(name, 1) for name in names if name not in self._topics]:
            self._topics |= {topic.name: topic for topic in self.create_topics(missing)}
        return [self._topics[name] for name in names]

    @contextlib.contextmanager
    def temporary_topic(self, partitions: int, **configs: object) -> Iterator[Topic]:
        """Yields a new topic. Its files are gone on exit, so that their removal cannot disturb the next run."""
        (topic,) = self.create_topics([new_topic(self.unique("temporary"), partitions, **configs)])
        yield topic
        self.delete_topics([topic])
        self.wait_for_removal(topic.name)

    @contextlib.contextmanager
    def temporary_groups(self, count: int = 1) -> Iterator[list[str]]:
        """Yields the names of new groups whose coordinators are ready. The groups must have no members on exit."""
        names = [self.unique("group") for _ in range(count)]
        self.connection.retry(request("FindCoordinator", CoordinatorKeys=names))
        self.connection.retry(request("OffsetFetch", Groups=[{"GroupId": name, "Topics": []} for name in names]))
        yield names
        self.connection.query("DeleteGroups", [GROUP_ID_NOT_FOUND], GroupsNames=names)
