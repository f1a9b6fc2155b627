public import Model

/// The state of one partition: its replicas, ISR and leader. Kafka's counterpart is `PartitionRegistration`.
///
/// Invariants, checked by `violation`: the leader is in the ISR; the ISR and ELR are disjoint subsets of the replicas;
/// every replica has a directory.
public struct PartitionImage: Hashable, Sendable {
    /// Brokers that hold the partition; the first is the preferred leader.
    public var replicas: [BrokerID]
    /// The log directory of each replica, in the order of `replicas` (KIP-858).
    public var directories: [DirectoryID]
    /// The in-sync replicas.
    public var isr: [BrokerID]
    /// The ELR: replicas outside the ISR that are known to have all committed records (KIP-966).
    public var eligibleLeaderReplicas: [BrokerID] = []
    /// The last known leader, recorded when the ISR becomes empty. It is elected if the ELR is empty too (KIP-966).
    public var lastKnownELR: [BrokerID] = []
    /// The replicas that the ongoing reassignment is adding. They are already listed in `replicas`.
    public var addingReplicas: [BrokerID] = []
    /// The replicas that the ongoing reassignment is removing. They are still listed in `replicas`.
    public var removingReplicas: [BrokerID] = []
    /// The leader, or nil if the partition has none.
    public var leader: BrokerID?
    public var leaderEpoch: LeaderEpoch = .zero
    public var partitionEpoch: PartitionEpoch = .zero
    /// Whether the leader was elected uncleanly and is still recovering (KIP-704).
    public var recoveryState: LeaderRecoveryState = .recovered

    public init(
        replicas: [BrokerID], directories: [DirectoryID], isr: [BrokerID], leader: BrokerID?
    ) {
        self.replicas = replicas
        self.directories = directories
        self.isr = isr
        self.leader = leader
    }

    /// The preferred leader, which is the first replica.
    public var preferredLeader: BrokerID? { replicas.first }

    /// Whether a reassignment is in progress.
    public var isReassigning: Bool { !addingReplicas.isEmpty || !removingReplicas.isEmpty }

    /// Returns whether `broker` is in the ISR or ELR or is the last known leader, so that an election may rely on its
    /// data (KIP-966).
    public func reliesOnData(of broker: BrokerID) -> Bool {
        isr.contains(broker) || eligibleLeaderReplicas.contains(broker)
            || lastKnownELR.contains(broker)
    }

    /// Returns the log directory of the replica on `broker`, or nil if the broker has no replica.
    public func directory(on broker: BrokerID) -> DirectoryID? {
        guard let index = replicas.firstIndex(of: broker) else { return nil }
        return directories[index]
    }
}

/// Whether a partition's leader is still recovering from an unclean election (KIP-704).
public enum LeaderRecoveryState: Int8, Sendable {
    case recovered = 0
    case recovering = 1
}
