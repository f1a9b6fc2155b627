"""The context of one conversation: its random generator, user, names, and the mutation of its requests."""

import random
import time

import mutation
from client import Route
from support.clients import schemas

# How long a conversation waits for a response before it continues and leaves the request in flight.
RESPONSE_SECONDS = 3
MUTATED_RESPONSE_SECONDS = 0.5
LONG_POLL_SECONDS = 0.15
LONG_POLL_APIS = {"JoinGroup", "SyncGroup", "Fetch", "ShareFetch"}
# UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, COORDINATOR_LOAD_IN_PROGRESS,
# COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR and UNKNOWN_TOPIC_ID are expected while metadata propagates.
RETRIABLE = {3, 5, 6, 14, 15, 16, 100}
RETRIES_MAX = 40
BURST_RATE, BURST_SIZE = 0.05, 25
GROUP_KEY, TRANSACTION_KEY, SHARE_KEY = 0, 1, 2


class Abandoned(Exception):
    """The conversation cannot continue, usually because a mutated request changed its state. Not a finding."""


class Session:
    def __init__(self, client, advertised, options, label):
        """`advertised` maps (is_controller, API name) to versions. `label` is unique within the cluster."""
        self.client = client
        self.target = client.target
        self.advertised = advertised
        self.rng = random.Random(f"{options.seed}/{label}")
        self.label = label
        self.known = {"string": [], "uuid": []}
        self.mutator = mutation.Mutator(self.rng, self.known, options.repeats_max)
        self.mutation_rate = self.rng.choice([0.2, 0.5, 0.8])
        self.user = self.rng.choice(["admin", "admin", "alice", "alice", "bob"])
        self.client_id = self.name("client")
        self.node = self.rng.choice(list(self.target.nodes))
        self.topics = []
        self.disturbance_rate = self.rng.choice([0, 0, 0.1])

    def name(self, prefix):
        """An identifier that all requests of the conversation use. It is sometimes close to the length limit."""
        name = f"{prefix}-{self.label}-{len(self.known['string'])}"
        if self.rng.random() < 0.07:
            name = mutation.long_string(self.rng, name)
        self.known["string"].append(name)
        return name

    def uuid(self):
        self.known["uuid"].append(self.rng.randbytes(16))
        return self.known["uuid"][-1]

    def sometimes(self, kind, usual, rate=0.2):
        """Usually `usual`, otherwise a boundary value."""
        if self.rng.random() >= rate:
            return usual
        return self.mutator.string(usual or "") if kind == "string" else mutation.integer(self.rng, kind, usual)

    def version(self, api, since=0, until=None, is_controller=False):
        versions = self.advertised[is_controller, api]
        return self.rng.choice([each for each in versions if since <= each and (until is None or each <= until)])

    def call(self, api, since=0, until=None, node=None, is_controller=False, **fields):
        """Sends a request at a random version in since...until, usually together with mutated copies.

        Returns the response to the last request that succeeded, else the response to the unchanged request, else {}.
        """
        version = self.version(api, since, until, is_controller)
        route = Route(node or self.node, is_controller, self.user)
        if self.topics and self.rng.random() < self.disturbance_rate:
            self.disturb(self.rng.choice(self.topics))
        accepted, response = None, None
        for _ in range(self.mutation_count()):
            response = self.send_mutated(route, api, version, fields)
            if response is not None and not schemas.error_codes(response):
                accepted = response
        # Sometimes the conversation builds on the state that a mutated request left behind.
        if accepted is not None and accepted is response and self.rng.random() < 0.3:
            return accepted
        value = schemas.project(schemas.request(api), fields, version)
        seconds = LONG_POLL_SECONDS if api in LONG_POLL_APIS else RESPONSE_SECONDS
        response = self.client.send(route, api, version, value, seconds, self.client_id)
        if response is None or schemas.error_codes(response):
            return accepted or response or {}
        return response

    def mutation_count(self):
        """Usually a few, which rarely derail the conversation. Sometimes many, to explore one state thoroughly."""
        if self.rng.random() < BURST_RATE:
            return BURST_SIZE
        return sum(self.rng.random() < self.mutation_rate for _ in range(3))

    def disturb(self, topic):
        """Deletes, grows or moves a topic while the conversation uses it, without waiting for the response."""
        replicas = self.rng.sample(list(self.target.nodes), self.rng.randint(1, len(self.target.nodes)))
        api, fields = self.rng.choice(
            [
                ("DeleteTopics", dict(Topics=[dict(Name=topic.name)])),
                (
                    "CreatePartitions",
                    dict(Topics=[dict(Name=topic.name, Count=self.rng.randint(3, 5), Assignments=None)]),
                ),
                (
                    "AlterPartitionReassignments",
                    dict(Topics=[dict(Name=topic.name, Partitions=[dict(Replicas=replicas)])]),
                ),
                ("DeleteRecords", dict(Topics=[dict(Name=topic.name, Partitions=[dict(Offset=-1)])])),
                (
                    "AlterReplicaLogDirs",
                    dict(
                        Dirs=[
                            dict(
                                Path=self.rng.choice(self.target.log_directories(self.node)),
                                Topics=[dict(Name=topic.name, Partitions=[0])],
                            )
                        ]
                    ),
                ),
            ]
        )
        version = self.advertised[False, api][-1]
        value = schemas.project(
            schemas.request(api), fields if api == "AlterReplicaLogDirs" else {**fields, "TimeoutMs": 1_000}, version
        )
        self.client.send(Route(self.node, False, "admin"), api, version, value, 0)

    def send_mutated(self, route, api, version, fields):
        message = schemas.request(api)
        value = schemas.project(message, fields, version)
        self.mutator.mutate(message, value, version)
        if self.rng.random() < 0.15:
            route = route._replace(user=self.rng.choice(["mallory", "mallory", "bob", "bob", None]))
        if self.rng.random() < 0.05 and version in self.advertised.get((not route.is_controller, api), []):
            route = route._replace(is_controller=not route.is_controller)
        if self.rng.random() < 0.05:
            route = route._replace(node=self.rng.choice(list(self.target.nodes)))
        client_id = self.client_id if self.rng.random() < 0.97 else self.rng.choice([None, self.mutator.string("")])
        seconds = LONG_POLL_SECONDS if api in LONG_POLL_APIS else MUTATED_RESPONSE_SECONDS
        return self.client.send(route, api, version, value, seconds, client_id, is_mutated=True)

    def admin(self, api, node=None, is_controller=False, **fields):
        """Sends an unchanged request at the latest version as the super user, and retries retriable errors."""
        version = self.advertised[is_controller, api][-1]
        value = schemas.project(schemas.request(api), fields, version)
        route = Route(node or self.node, is_controller, "admin")
        for _ in range(RETRIES_MAX):
            response = self.client.send(route, api, version, value, 3 * RESPONSE_SECONDS, "fuzz-admin")
            if response is None or not schemas.error_codes(response) & RETRIABLE:
                return response or {}
            time.sleep(0.02)
        return {}

    def coordinator(self, key, key_type=GROUP_KEY):
        """The id of the node that coordinates `key`."""
        self.call("FindCoordinator", Key=key, KeyType=key_type, CoordinatorKeys=[key])
        found = require(self.admin("FindCoordinator", KeyType=key_type, CoordinatorKeys=[key]))["Coordinators"][0]
        return found["NodeId"] if found["NodeId"] in self.target.nodes else self.node

    def controller(self):
        """The id of the active controller."""
        return self.target.controller() or self.node

    def topic(self, **configs):
        """Creates a topic of two partitions that `self.node` leads. The fuzzer deletes most topics afterwards."""
        name = f"topic-{self.label}-{len(self.topics)}"
        replicas = [self.node] + [number for number in self.target.nodes if number != self.node]
        created = require(
            self.admin(
                "CreateTopics",
                TimeoutMs=5_000,
                Topics=[
                    dict(
                        Name=name,
                        NumPartitions=-1,
                        ReplicationFactor=-1,
                        Assignments=[dict(PartitionIndex=index, BrokerIds=replicas) for index in (0, 1)],
                        Configs=[dict(Name=key, Value=value) for key, value in configs.items()],
                    )
                ],
            )
        )
        topic = Topic(name, created["Topics"][0]["TopicId"])
        self.topics.append(topic)
        self.known["string"].append(topic.name)
        self.known["uuid"].append(topic.id)
        self.admin("ListOffsets", ReplicaId=-1, Topics=[dict(Name=name, Partitions=[dict(Timestamp=-1)])])
        return topic


class Topic:
    def __init__(self, name, topic_id):
        self.name = name
        self.id = topic_id


def require(response):
    """Returns a successful response, and abandons the conversation otherwise."""
    if not response or schemas.error_codes(response):
        raise Abandoned()
    return response
