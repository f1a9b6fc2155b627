public import Model

/// A partition as the metadata log describes it: who holds it, who is in sync, who leads.
///
/// Invariants (raft.md R1, R10), checked by `violations`: the leader is in the ISR; ISR and eligible leader
/// replicas are disjoint subsets of the replicas; every replica has a directory.
public struct PartitionImage: Hashable, Sendable {
    /// Brokers that hold the partition; the first is the preferred leader.
    public var replicas: [BrokerID]
    /// Where each replica lies, in the order of `replicas` (KIP-858).
    public var directories: [DirectoryID]
    /// The in-sync replicas: those the leader counts on.
    public var isr: [BrokerID]
    /// Outside the ISR but known to hold everything acknowledged (KIP-966).
    public var eligibleLeaderReplicas: [BrokerID] = []
    /// What fell out of the ISR when neither it nor the eligible replicas could hold it (KIP-966).
    public var lastKnownELR: [BrokerID] = []
    /// Replicas a reassignment adds; they are in `replicas` already.
    public var addingReplicas: [BrokerID] = []
    /// Replicas a reassignment removes; they are still in `replicas`.
    public var removingReplicas: [BrokerID] = []
    /// Nil while there is none.
    public var leader: BrokerID?
    public var leaderEpoch: LeaderEpoch = .zero
    public var partitionEpoch: PartitionEpoch = .zero
    /// Whether the leader came from outside the ISR and has not yet finished to recover (KIP-704).
    public var recoveryState: LeaderRecoveryState = .recovered

    public init(
        replicas: [BrokerID], directories: [DirectoryID], isr: [BrokerID], leader: BrokerID?
    ) {
        self.replicas = replicas
        self.directories = directories
        self.isr = isr
        self.leader = leader
    }

    /// The replica that leads when all is well.
    public var preferredLeader: BrokerID? { replicas.first }

    /// Whether a reassignment is under way.
    public var isReassigning: Bool { !addingReplicas.isEmpty || !removingReplicas.isEmpty }

    /// Whether `broker` may be made leader for what it holds: it is in sync, eligible, or the last one known (KIP-966).
    public func counts(on broker: BrokerID) -> Bool {
        isr.contains(broker) || eligibleLeaderReplicas.contains(broker)
            || lastKnownELR.contains(broker)
    }

    /// Where the replica on `broker` lies; nil if it has none there.
    public func directory(on broker: BrokerID) -> DirectoryID? {
        guard let index = replicas.firstIndex(of: broker) else { return nil }
        return directories[index]
    }
}

/// Whether a leader holds everything that was acknowledged, or is still finding out (KIP-704).
public enum LeaderRecoveryState: Int8, Sendable {
    case recovered = 0
    case recovering = 1
}
