public import Model

/// The output of the planner: the partitions to reassign, the resulting load, and the goals that cannot be met.
public struct BalancingPlan: Equatable, Sendable {
    /// The load of one broker.
    public struct Load: Equatable, Sendable {
        public var replicas = 0
        /// The number of partitions whose preferred leader is the broker.
        public var leaders = 0
        public var bytes: Int64 = 0
    }

    /// The load of one broker before and after the plan. Reassignments in progress count as complete.
    public struct BrokerLoad: Equatable, Sendable {
        public let id: BrokerID
        public let before: Load
        public let after: Load
    }

    /// The moves, at most one per partition, in the order of the layout's partitions.
    public internal(set) var moves: [PartitionMove] = []
    /// The load of every broker, sorted by broker ID.
    public internal(set) var loads: [BrokerLoad] = []
    /// The reasons why goals are not fully met after the plan. There is at most one entry per cause.
    public internal(set) var obstacles: [BalancingObstacle] = []
    /// The number of partitions that span fewer racks after the plan, although their replication factor allows more
    /// racks. This happens only if a rack has too few brokers left that can receive replicas.
    public internal(set) var rackRegressions = 0
    /// The brokers that hold a replica before the plan. A replica that a reassignment is removing also counts.
    public internal(set) var occupiedBrokers: Set<BrokerID> = []
    /// The topics of `BalancingGoals.replicationFactors` that have not reached their replication factor.
    public internal(set) var unfinishedTopics: Set<TopicID> = []

    /// The number of replicas that the plan copies.
    public var copiedReplicas: Int { moves.reduce(0) { $0 + $1.addedReplicas.count } }
    /// The number of bytes that the plan copies.
    public var copiedBytes: Int64 { moves.reduce(0) { $0 + $1.copiedBytes } }
}

/// A change of one partition's replicas or preferred leader. If `from` equals `to`, the move is only a preferred leader
/// election.
public struct PartitionMove: Equatable, Sendable {
    /// The goal that a move serves. The balancer cancels a move when its goal is withdrawn.
    public enum Reason: String, Sendable {
        case drain, replicationFactor, rebuild, balance
    }

    public let key: PartitionKey
    public let reason: Reason
    /// The replicas before the move, with the preferred leader first.
    public var from: [BrokerID]
    /// The replicas after the move, with the preferred leader first.
    public let to: [BrokerID]
    /// The size of one replica in bytes.
    public let bytes: Int64

    public init(_ key: PartitionKey, reason: Reason, from: [BrokerID], to: [BrokerID], bytes: Int64)
    {
        self.key = key
        self.reason = reason
        self.from = from
        self.to = to
        self.bytes = bytes
    }

    public var addedReplicas: [BrokerID] { to.filter { !from.contains($0) } }
    public var removedReplicas: [BrokerID] { from.filter { !to.contains($0) } }
    public var copiedBytes: Int64 { bytes * Int64(to.count { !from.contains($0) }) }
}

/// A reason why a plan cannot meet a goal for some partitions.
public struct BalancingObstacle: Equatable, Sendable, CustomStringConvertible {
    public enum Cause: Equatable, Sendable {
        case tooFewBrokers(needed: Int, available: Int)
        case noDiskSpace
        case belowMinInSyncReplicas(factor: Int, minimum: Int)
        case noLeader
        /// The partition's only replica is offline, so no other broker has the partition's records.
        case onlyReplicaOffline(BrokerID)
        case brokerOffline(BrokerID)
        case reassignmentInProgress
    }

    public let cause: Cause
    /// The first affected partition.
    public let partition: TopicPartition
    /// The number of affected partitions.
    public internal(set) var count = 1

    /// True if the obstacle can disappear without an operator's action.
    public var isTransient: Bool {
        switch cause {
        case .tooFewBrokers, .noDiskSpace, .belowMinInSyncReplicas, .noLeader, .onlyReplicaOffline:
            false
        case .brokerOffline, .reassignmentInProgress: true
        }
    }

    /// The cause and its remedy, as sentences for an operator.
    public var description: String {
        let subject = "\(partition)" + (count > 1 ? " (and \(count - 1) more)" : "")
        return switch cause {
        case .tooFewBrokers(let needed, let available):
            "Partition \(subject) needs \(needed) brokers, but only \(available) can hold its "
                + "replicas. Add a broker, or choose a lower replication factor."
        case .noDiskSpace:
            "No broker has enough free disk space for partition \(subject). Add disks or brokers."
        case .belowMinInSyncReplicas(let factor, let minimum):
            "A replication factor of \(factor) is below min.insync.replicas=\(minimum) of topic "
                + "\(partition.topic). Lower min.insync.replicas first."
        case .noLeader:
            "Partition \(subject) has no leader to copy from. Start one of its replicas."
        case .onlyReplicaOffline(let broker):
            "The only replica of partition \(subject) is offline on broker \(broker.rawValue). Start "
                + "that broker, so that the replica can be copied. If its data is lost, delete the topic, or "
                + "recreate the partition empty: reassign it to a running broker, then "
                + "request an unclean leader election."
        case .brokerOffline(let broker):
            "Broker \(broker.rawValue) is offline, and the placement of partition \(subject) "
                + "depends on it. Start the broker, or decommission it if it will not return."
        case .reassignmentInProgress:
            "Partition \(subject) is being reassigned. It is planned again when that reassignment ends."
        }
    }
}
