public import Model

/// A member of a proposed ISR, with the broker epoch of its last fetch (KIP-903).
public struct ISRMember: Equatable, Sendable {
    public let id: BrokerID
    /// The member's broker epoch. It is `.none` for brokers that send none, and for the leader, whose epoch is filled
    /// in when the request is sent.
    public let brokerEpoch: BrokerEpoch

    public init(id: BrokerID, brokerEpoch: BrokerEpoch) {
        self.id = id
        self.brokerEpoch = brokerEpoch
    }
}

/// An ISR change that the leader proposes to the controller with AlterPartition (KIP-497).
public struct ISRChange: Equatable, Sendable {
    public let leaderEpoch: LeaderEpoch
    /// The partition epoch on which the change is based. The controller rejects the change if this epoch is stale.
    public let partitionEpoch: PartitionEpoch
    /// The complete proposed ISR.
    public let members: [ISRMember]
    /// The proposed leader recovery state. False ends the recovery after an unclean leader election.
    public var isRecovering: Bool

    public init(
        leaderEpoch: LeaderEpoch, partitionEpoch: PartitionEpoch, members: [ISRMember],
        isRecovering: Bool
    ) {
        self.leaderEpoch = leaderEpoch
        self.partitionEpoch = partitionEpoch
        self.members = members
        self.isRecovering = isRecovering
    }
}

/// The result of processing a follower's fetch on the leader.
public enum FollowerFetchOutcome: Equatable, Sendable {
    /// The fetch was accepted. If `change` is set, the caller must propose it to the controller.
    case recorded(highWatermarkMoved: Bool, change: ISRChange?)
    /// The broker is not a replica of the partition.
    case unknownReplica
    /// The broker has already fetched with a newer broker epoch.
    case staleBroker
}

/// The part of the controller's partition state that replicas need.
public struct ReplicaAssignmentState: Equatable, Sendable {
    /// The partition leader, or `.none` if the partition has no leader.
    public let leader: BrokerID
    public let leaderEpoch: LeaderEpoch
    public let partitionEpoch: PartitionEpoch
    public let replicas: [BrokerID]
    public let inSyncReplicas: [BrokerID]
    public let isRecovering: Bool

    public init(
        leader: BrokerID, leaderEpoch: LeaderEpoch, partitionEpoch: PartitionEpoch,
        replicas: [BrokerID], inSyncReplicas: [BrokerID], isRecovering: Bool = false
    ) {
        self.leader = leader
        self.leaderEpoch = leaderEpoch
        self.partitionEpoch = partitionEpoch
        self.replicas = replicas
        self.inSyncReplicas = inSyncReplicas
        self.isRecovering = isRecovering
    }

    /// The placeholder state before any metadata has arrived.
    public static let unknown = ReplicaAssignmentState(
        leader: .none, leaderEpoch: .none, partitionEpoch: PartitionEpoch(-1), replicas: [],
        inSyncReplicas: [])

    /// Returns a copy of this partition state with a different replica list.
    public func with(replicas: [BrokerID]) -> ReplicaAssignmentState {
        ReplicaAssignmentState(
            leader: leader, leaderEpoch: leaderEpoch, partitionEpoch: partitionEpoch,
            replicas: replicas, inSyncReplicas: inSyncReplicas, isRecovering: isRecovering)
    }
}
