"""Conversations that impersonate brokers and controllers.

They may legitimately make the cluster unavailable, for example by fencing a broker or by starting a Raft epoch
with a false leader. They run at the end of a round, after which the nodes only have to stay alive and to restart.
"""

import re

import independent_codec as codec

from session import require
from support.clients import schemas
from support.clients.raw_client import encode_request

METADATA_TOPIC = "__cluster_metadata"
METADATA_TOPIC_ID = bytes(15) + b"\1"
UNUSED_LISTENER = dict(Name="CONTROLLER", Host="127.0.0.1", Port=1)
ENVELOPED_APIS = [
    "CreateTopics",
    "DeleteTopics",
    "CreateAcls",
    "AlterClientQuotas",
    "CreateDelegationToken",
    "DescribeQuorum",
]


def controller_call(s):
    """A function that calls the active controller. These conversations are rare, so they mutate more."""
    node, s.mutation_rate = s.controller(), 0.85
    return lambda api, since=0, **fields: s.call(api, since, node=node, is_controller=True, **fields)


def supported_features(s):
    return [
        dict(Name=feature["Name"], MinSupportedVersion=feature["MinVersion"], MaxSupportedVersion=feature["MaxVersion"])
        for feature in require(s.admin("ApiVersions", ClientSoftwareName="fuzz", ClientSoftwareVersion="1"))[
            "SupportedFeatures"
        ]
    ]


def broker_lifecycle(s):
    call, directories = controller_call(s), [s.uuid(), s.uuid()]
    broker = s.sometimes("int32", s.rng.randrange(100, 1_000))
    registered = require(
        call(
            "BrokerRegistration",
            2,
            BrokerId=broker,
            ClusterId=s.target.cluster_id,
            IncarnationId=s.uuid(),
            Rack=s.name("rack"),
            Listeners=[dict(UNUSED_LISTENER, Name="CLIENT")],
            Features=supported_features(s),
            LogDirs=directories,
        )
    )
    identity = dict(BrokerId=broker, BrokerEpoch=registered["BrokerEpoch"])
    call("BrokerHeartbeat", CurrentMetadataOffset=registered["BrokerEpoch"] + 1, **identity)
    call("AllocateProducerIds", **identity)
    name = f"led-{s.label}"
    created = require(
        call(
            "CreateTopics",
            7,
            TimeoutMs=2_000,
            Topics=[
                dict(Name=name, NumPartitions=-1, ReplicationFactor=-1, Assignments=[dict(BrokerIds=[broker, s.node])])
            ],
        )
    )
    # The response may belong to a mutated request without topics.
    topic_id = require(created["Topics"][0] if created["Topics"] else {})["TopicId"]
    for epoch, isr in enumerate([[broker], [broker, s.node]]):
        call(
            "AlterPartition",
            **identity,
            Topics=[
                dict(
                    TopicId=topic_id,
                    Partitions=[
                        dict(NewIsr=isr, NewIsrWithEpochs=[dict(BrokerId=each) for each in isr], PartitionEpoch=epoch)
                    ],
                )
            ],
        )
    call(
        "AssignReplicasToDirs",
        **identity,
        Directories=[dict(Id=directories[0], Topics=[dict(TopicId=topic_id, Partitions=[{}])])],
    )
    s.call("Metadata", Topics=[dict(Name=name)])
    s.call("DescribeCluster", IncludeFencedBrokers=True)
    call(
        "BrokerHeartbeat",
        CurrentMetadataOffset=registered["BrokerEpoch"] + 1,
        WantShutDown=s.rng.random() < 0.5,
        OfflineLogDirs=directories[:1],
        **identity,
    )
    call("UnregisterBroker", BrokerId=broker)


def envelope(s):
    call = controller_call(s)
    for api in s.rng.sample(ENVELOPED_APIS, 3):
        message, version = schemas.request(api), s.version(api, is_controller=True)
        principal = dict(Type=s.sometimes("string", "User"), Name=s.sometimes("string", "admin"))
        call(
            "Envelope",
            ClientHostAddress=bytes([127, 0, 0, 1]),
            RequestData=encode_request(api, version, s.mutator.struct(message, message["fields"], version), "fuzz"),
            RequestPrincipal=bytes(2) + codec.encode(schemas.MESSAGES["DefaultPrincipalData"], principal, 0),
        )


def features(s):
    call, supported = controller_call(s), supported_features(s)
    call(
        "ControllerRegistration",
        ControllerId=s.rng.randrange(100, 1_000),
        IncarnationId=s.uuid(),
        Features=supported,
        Listeners=[UNUSED_LISTENER],
    )
    for feature in s.rng.sample(supported, 2):
        level = s.rng.randint(feature["MinSupportedVersion"], feature["MaxSupportedVersion"])
        call(
            "UpdateFeatures",
            TimeoutMs=2_000,
            FeatureUpdates=[
                dict(
                    Feature=feature["Name"], MaxVersionLevel=level, AllowDowngrade=True, UpgradeType=s.rng.randint(1, 3)
                )
            ],
        )


def quorum_state(s):
    described = require(
        s.admin("DescribeQuorum", s.controller(), True, Topics=[dict(TopicName=METADATA_TOPIC, Partitions=[{}])])
    )
    return described["Topics"][0]["Partitions"][0]


def metadata_fetch(s):
    call, state, replica = controller_call(s), quorum_state(s), s.rng.choice([1, 2, 3, 77])
    epoch, directory = state["LeaderEpoch"], s.uuid()
    for offset in 0, state["HighWatermark"]:
        call(
            "Fetch",
            12,
            ClusterId=s.target.cluster_id,
            ReplicaId=replica,
            ReplicaState=dict(ReplicaId=replica),
            MaxWaitMs=10,
            MaxBytes=10_000,
            Topics=[
                dict(
                    Topic=METADATA_TOPIC,
                    TopicId=METADATA_TOPIC_ID,
                    Partitions=[
                        dict(
                            CurrentLeaderEpoch=epoch,
                            FetchOffset=offset,
                            LastFetchedEpoch=epoch if offset else 0,
                            PartitionMaxBytes=10_000,
                            ReplicaDirectoryId=directory,
                        )
                    ],
                )
            ],
        )
    snapshots = [re.fullmatch(r"(\d+)-(\d+)\.checkpoint", name) for name in s.target.metadata_files(state["LeaderId"])]
    for snapshot in [dict(EndOffset=int(match[1]), Epoch=int(match[2])) for match in snapshots if match][-2:] or [{}]:
        call(
            "FetchSnapshot",
            ClusterId=s.target.cluster_id,
            ReplicaId=replica,
            MaxBytes=1_000,
            Topics=[dict(Name=METADATA_TOPIC, Partitions=[dict(CurrentLeaderEpoch=epoch, SnapshotId=snapshot)])],
        )


def voters(s):
    call, state = controller_call(s), quorum_state(s)
    voter = s.rng.choice(state["CurrentVoters"] + [dict(ReplicaId=77, ReplicaDirectoryId=s.uuid())] * 2)
    identity = dict(
        ClusterId=s.target.cluster_id, VoterId=voter["ReplicaId"], VoterDirectoryId=voter["ReplicaDirectoryId"]
    )
    call("AddRaftVoter", TimeoutMs=100, Listeners=[UNUSED_LISTENER], **identity)
    call(
        "UpdateRaftVoter",
        CurrentLeaderEpoch=state["LeaderEpoch"],
        Listeners=[UNUSED_LISTENER],
        KRaftVersionFeature=dict(MaxSupportedVersion=1),
        **identity,
    )
    call("RemoveRaftVoter", **identity)


def election(s):
    state, s.mutation_rate = quorum_state(s), 0.85
    epoch, peer = s.sometimes("int32", state["LeaderEpoch"] + s.rng.randrange(2)), s.rng.choice([1, 2, 3])

    def call(api, partition, **fields):
        s.call(
            api,
            is_controller=True,
            ClusterId=s.target.cluster_id,
            **fields,
            Topics=[dict(TopicName=METADATA_TOPIC, Partitions=[partition])],
        )

    for is_pre_vote in True, False:
        call(
            "Vote",
            dict(
                ReplicaEpoch=epoch,
                ReplicaId=peer,
                LastOffsetEpoch=state["LeaderEpoch"],
                LastOffset=state["HighWatermark"],
                PreVote=is_pre_vote,
            ),
            VoterId=s.node,
        )
    call("BeginQuorumEpoch", dict(LeaderId=peer, LeaderEpoch=epoch), VoterId=s.node, LeaderEndpoints=[UNUSED_LISTENER])
    call(
        "EndQuorumEpoch",
        dict(
            LeaderId=peer,
            LeaderEpoch=epoch,
            PreferredSuccessors=[s.node],
            PreferredCandidates=[dict(CandidateId=s.node)],
        ),
        LeaderEndpoints=[UNUSED_LISTENER],
    )


# In the order of increasing damage.
CONVERSATIONS = [
    envelope,
    broker_lifecycle,
    broker_lifecycle,
    metadata_fetch,
    metadata_fetch,
    features,
    voters,
    voters,
    election,
    election,
]
