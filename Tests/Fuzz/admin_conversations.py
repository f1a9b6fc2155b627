"""Conversations of administrators: topics, configs, quotas, ACLs, credentials and authentication."""

import base64
import json

import configs
import group_conversations
import log_conversations
import mutation
from client import Route
from session import Topic, require
from support.clients import schemas

DELETE = 1
LITERAL, PREFIXED = 3, 4
QUOTA_KEYS = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"]

# The topic of each coordinator, with a conversation that writes to it.
COORDINATED = [
    *(("__consumer_offsets", conversation) for conversation in group_conversations.CONVERSATIONS[:4]),
    ("__transaction_state", log_conversations.transaction),
    ("__share_group_state", group_conversations.share_group),
]


def topics(s):
    name, nodes = s.name("created"), list(s.target.nodes)
    topic_configs = [dict(Name=key, Value=value) for key, value in configs.sample(s.rng, configs.TOPIC, 1).items()]
    s.call(
        "CreateTopics",
        TimeoutMs=2_000,
        Topics=[
            dict(Name=name, NumPartitions=1, ReplicationFactor=1, Configs=topic_configs),
            dict(
                Name=f"assigned-{s.label}", NumPartitions=-1, ReplicationFactor=-1, Assignments=[dict(BrokerIds=nodes)]
            ),
        ],
    )
    topic = s.topic()
    s.call(
        "CreatePartitions",
        TimeoutMs=2_000,
        Topics=[dict(Name=topic.name, Count=3, Assignments=s.rng.choice([None, [dict(BrokerIds=nodes)]]))],
    )
    s.call("Metadata", Topics=[dict(Name=topic.name), dict(Name=name)], AllowAutoTopicCreation=s.rng.random() < 0.3)
    s.call(
        "DescribeTopicPartitions",
        Topics=[dict(Name=topic.name)],
        ResponsePartitionLimit=2,
        Cursor=s.rng.choice([None, dict(TopicName=topic.name, PartitionIndex=1)]),
    )
    names = [name, f"assigned-{s.label}"]
    s.call("DeleteTopics", TimeoutMs=2_000, TopicNames=names, Topics=[dict(Name=each) for each in names])


def replicas(s):
    topic, nodes = s.topic(), list(s.target.nodes)
    log_conversations.produce(s, topic)
    s.call(
        "AlterReplicaLogDirs",
        Dirs=[
            dict(Path=s.rng.choice(s.target.log_directories(s.node)), Topics=[dict(Name=topic.name, Partitions=[0, 1])])
        ],
    )
    s.call("DescribeLogDirs", Topics=[dict(Topic=topic.name, Partitions=[0, 1])])
    for target in s.rng.sample(nodes, s.rng.randint(1, len(nodes))), s.rng.choice([None, nodes]):
        s.call(
            "AlterPartitionReassignments",
            TimeoutMs=2_000,
            Topics=[dict(Name=topic.name, Partitions=[dict(Replicas=target)])],
        )
        s.call("ListPartitionReassignments", TimeoutMs=2_000, Topics=[dict(Name=topic.name, PartitionIndexes=[0])])
    s.call(
        "ElectLeaders",
        ElectionType=s.rng.randrange(2),
        TimeoutMs=2_000,
        TopicPartitions=[dict(Topic=topic.name, Partitions=[0, 1])],
    )
    log_conversations.produce(s, topic)


def config_apis(s):
    kind = s.rng.choice([configs.TOPIC, configs.GROUP, configs.CLIENT_METRICS])
    resource = dict(ResourceType=kind, ResourceName=s.topic().name if kind == configs.TOPIC else s.name("resource"))
    for _ in range(3):
        entries = [dict(Name=name, Value=value) for name, value in configs.sample(s.rng, kind, 1).items()]
        s.call("AlterConfigs", Resources=[dict(resource, Configs=entries)])
        s.call(
            "IncrementalAlterConfigs",
            Resources=[
                dict(
                    resource,
                    Configs=[dict(entry, ConfigOperation=s.rng.choice([0, 0, 1, 2, 2, 3])) for entry in entries],
                )
            ],
        )
        s.call("DescribeConfigs", IncludeSynonyms=True, Resources=[dict(resource, ConfigurationKeys=None)])
    s.call("ListConfigResources", ResourceTypes=[kind])
    s.call(
        "DescribeConfigs",
        Resources=[dict(ResourceType=configs.BROKER_LOGGER, ResourceName=str(s.node), ConfigurationKeys=None)],
    )


def broker_configs(s):
    """Runs another conversation under extreme broker configs. They are reverted, because they may stop all traffic."""
    resource = dict(ResourceType=configs.BROKER, ResourceName=s.rng.choice(["", str(s.node)]))
    entries = configs.sample(s.rng, configs.BROKER, 8)
    try:
        for name, value in entries.items():
            s.admin("IncrementalAlterConfigs", Resources=[dict(resource, Configs=[dict(Name=name, Value=value)])])
        s.call("DescribeConfigs", IncludeSynonyms=True, Resources=[dict(resource, ConfigurationKeys=list(entries))])
        s.rng.choice(log_conversations.CONVERSATIONS + group_conversations.CONVERSATIONS + [replicas])(s)
    finally:
        for name in entries:
            s.admin(
                "IncrementalAlterConfigs",
                s.controller(),
                True,
                Resources=[dict(resource, Configs=[dict(Name=name, ConfigOperation=DELETE)])],
            )


def internal_topic_configs(s):
    """Runs a conversation with a coordinator whose topic has extreme configs."""
    name, conversation = s.rng.choice(COORDINATED)
    resource = dict(ResourceType=configs.TOPIC, ResourceName=name)
    entries = {"max.message.bytes": s.rng.choice(["200", str(2**31 - 1)]), **configs.sample(s.rng, configs.TOPIC, 4)}
    described = require(s.admin("DescribeConfigs", Resources=[dict(resource, ConfigurationKeys=list(entries))]))
    before = {entry["Name"]: entry["Value"] for entry in described["Results"][0]["Configs"]}
    try:
        for key, value in entries.items():
            s.admin("IncrementalAlterConfigs", Resources=[dict(resource, Configs=[dict(Name=key, Value=value)])])
        conversation(s)
    finally:
        s.admin(
            "IncrementalAlterConfigs",
            Resources=[dict(resource, Configs=[dict(Name=key, Value=value) for key, value in before.items()])],
        )


def internal_topic_changes(s):
    """Deletes, grows or moves the topic of a coordinator during a conversation with that coordinator."""
    name, conversation = s.rng.choice(COORDINATED)
    s.topics += [Topic(name, bytes(16))] * 3
    s.disturbance_rate = 0.2
    conversation(s)


def quotas(s):
    entity = [dict(EntityType="client-id", EntityName=s.client_id)]
    if s.target.is_secure and s.rng.random() < 0.5:
        entity.append(dict(EntityType="user", EntityName=s.user))
    for key in QUOTA_KEYS:
        for _ in range(2):
            s.call(
                "AlterClientQuotas",
                Entries=[dict(Entity=entity, Ops=[dict(Key=key, Value=s.rng.choice(mutation.FLOATS))])],
            )
    s.call(
        "AlterClientQuotas",
        Entries=[
            dict(
                Entity=[dict(EntityType="ip", EntityName="127.0.0.2")],
                Ops=[dict(Key="connection_creation_rate", Value=s.rng.choice(mutation.FLOATS))],
            )
        ],
    )
    s.call("DescribeClientQuotas", Components=[dict(EntityType="client-id", MatchType=0, Match=s.client_id)])
    try:
        topics(s)
        log_conversations.produce_and_fetch(s)
    finally:
        # A mutated request may have set a default quota, which would throttle all later conversations.
        default_ip = dict(
            Entity=[dict(EntityType="ip", EntityName=None)], Ops=[dict(Key="connection_creation_rate", Remove=True)]
        )
        s.admin("AlterClientQuotas", s.controller(), True, Entries=[default_ip])
        described = s.admin("DescribeClientQuotas")
        s.admin(
            "AlterClientQuotas",
            Entries=[
                dict(Entity=entry["Entity"], Ops=[dict(Key=value["Key"], Remove=True) for value in entry["Values"]])
                for entry in described.get("Entries") or []
                if any(part["EntityName"] is None for part in entry["Entity"])
            ],
        )


def acls(s):
    acl = dict(
        ResourceType=s.rng.choice([2, 3, 5]), Operation=s.rng.randrange(2, 13), PermissionType=s.rng.choice([2, 3])
    )
    name, principal, pattern = (
        s.name("resource"),
        s.rng.choice(["User:alice", "User:bob"]),
        s.rng.choice([LITERAL, PREFIXED]),
    )
    host = s.rng.choice(["*", "127.0.0.1", "10.0.0.0/8", "::/0", "::1/129", "1.2.3.4/-1"])
    s.call(
        "CreateAcls",
        Creations=[dict(acl, ResourceName=name, ResourcePatternType=pattern, Principal=principal, Host=host)],
    )
    matching = dict(
        ResourceTypeFilter=acl["ResourceType"],
        ResourceNameFilter=name,
        PatternTypeFilter=s.rng.choice([1, 2, pattern]),
        PrincipalFilter=principal,
        HostFilter=None,
        Operation=acl["Operation"],
        PermissionType=1,
    )
    s.call("DescribeAcls", **matching)
    s.call("Metadata", Topics=[dict(Name=name)], AllowAutoTopicCreation=False, IncludeTopicAuthorizedOperations=True)
    s.call("DeleteAcls", Filters=[matching])
    grant_acls(s)


def enable_dead_letters(s):
    """Upgrades to the feature levels of Kafka 4.4, which dead-letter topics need."""
    for feature, level in ("metadata.version", 33), ("share.version", 2):
        s.admin("UpdateFeatures", FeatureUpdates=[dict(Feature=feature, MaxVersionLevel=level, UpgradeType=1)])


def grant_acls(s):
    """Allows `alice` everything and `bob` the usual names, so that mutated requests are partly authorized."""
    grants = [("alice", kind, "kafka-cluster" if kind == 4 else "*", LITERAL) for kind in range(2, 8)]
    grants += [("bob", kind, name, PREFIXED) for kind, name in [(2, "topic-"), (3, "group-"), (5, "transaction-")]]
    s.admin(
        "CreateAcls",
        Creations=[
            dict(
                ResourceType=kind,
                ResourceName=name,
                ResourcePatternType=pattern,
                Principal=f"User:{user}",
                Host="*",
                Operation=2,
                PermissionType=3,
            )
            for user, kind, name, pattern in grants
        ],
    )


def credentials(s):
    user = s.name("user")
    s.call(
        "AlterUserScramCredentials",
        Upsertions=[dict(Name=user, Mechanism=1, Iterations=4_096, Salt=b"salt", SaltedPassword=bytes(32))],
    )
    s.call("DescribeUserScramCredentials", Users=s.rng.choice([None, [dict(Name=user)]]))
    authenticate(s, user)
    s.call("AlterUserScramCredentials", Deletions=[dict(Name=user, Mechanism=1)])
    owner = dict(PrincipalType="User", PrincipalName=s.name("owner"))
    token = s.call(
        "CreateDelegationToken",
        OwnerPrincipalType="User",
        OwnerPrincipalName=s.user,
        Renewers=[owner],
        MaxLifetimeMs=s.sometimes("int64", -1, rate=0.5),
    )
    s.call("DescribeDelegationToken", Owners=s.rng.choice([None, [owner]]))
    s.call("RenewDelegationToken", Hmac=token.get("Hmac", b""), RenewPeriodMs=s.sometimes("int64", 1_000, rate=0.5))
    authenticate(s, token.get("TokenId", ""), ",tokenauth=true")
    s.call("ExpireDelegationToken", Hmac=token.get("Hmac", b""), ExpiryTimePeriodMs=s.sometimes("int64", -1, rate=0.5))


def bearer_token(s):
    """The client's OAUTHBEARER message with an unsigned token. The client chooses its own principal and times."""
    claims = dict(
        sub=s.sometimes("string", "alice") * s.rng.choice([1, 2]),
        iat=0,
        exp=s.rng.choice([4e9, 4e9, 9.9e13, *mutation.FLOATS[:4], 1e300]),
    )
    payload = s.rng.choice([json.dumps(claims)] * 5 + ["[" * 100_000])
    parts = [base64.urlsafe_b64encode(part.encode()).decode().rstrip("=") for part in ('{"alg":"none"}', payload, "")]
    return f"n,,\x01auth=Bearer {'.'.join(parts)}\x01\x01"


def authenticate(s, user, extensions=""):
    """Runs SASL exchanges on new connections and on authenticated ones, and then sends a request that is forwarded."""
    previous, nonce = s.user, s.sometimes("string", "nonce")
    exchanges = {
        "PLAIN": [f"\0{user}\0{nonce}"],
        "SCRAM-SHA-256": [
            f"n,,n={user},r={nonce}{extensions}",
            f"c=biws,r={nonce},p={base64.b64encode(bytes(32)).decode()}",
        ],
        "OAUTHBEARER": [bearer_token(s)],
    }
    for s.user in None, None, previous:
        route = Route(s.node, False, s.user)
        for mechanism, tokens in exchanges.items():
            s.client.disconnect(route)
            # A failed step closes the connection, so each is sent once, either unchanged or mutated.
            steps = [("SaslHandshake", dict(Mechanism=mechanism))]
            steps += [("SaslAuthenticate", dict(AuthBytes=each.encode(errors="surrogateescape"))) for each in tokens]
            for api, fields in steps + [("CreateDelegationToken", {})]:
                if s.rng.random() < 0.2:
                    s.send_mutated(route, api, s.version(api), fields)
                else:
                    version = s.version(api, since=1)
                    s.client.send(route, api, version, schemas.project(schemas.request(api), fields, version), 1)
        s.client.disconnect(route)


def cluster_information(s):
    for is_controller in False, True:
        node = s.controller() if is_controller else s.node
        s.call("DescribeCluster", node=node, is_controller=is_controller, EndpointType=1 + is_controller)
        s.call(
            "DescribeQuorum",
            node=node,
            is_controller=is_controller,
            Topics=[dict(TopicName="__cluster_metadata", Partitions=[{}])],
        )
        s.call(
            "ApiVersions", node=node, is_controller=is_controller, ClientSoftwareName="fuzz", ClientSoftwareVersion="1"
        )
    s.call("Metadata", Topics=None)
    s.call("DescribeLogDirs", Topics=None)
    require(s.call("ListTransactions", TransactionalIdPattern="transaction-.*", DurationFilter=0))


CONVERSATIONS = [
    topics,
    replicas,
    config_apis,
    broker_configs,
    broker_configs,
    internal_topic_configs,
    quotas,
    acls,
    credentials,
    cluster_information,
]
