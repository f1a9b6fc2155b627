public import Model

/// The goals of a plan. Draining, rebuilding and replication factors are required goals. Balance is optional.
public struct BalancingGoals: Equatable, Sendable {
    /// The conditions under which a plan moves replicas and leaders only to even out the brokers.
    public enum Balance: Sendable {
        case never
        /// The plan balances only if the imbalance exceeds `thresholdPercent` or a partition can span more racks.
        case whenImbalanced
        /// The plan makes every possible improvement, and also returns leadership to the preferred replicas.
        case always
    }

    /// The `diskImbalanceMinBytes` of a rebalance that an operator requests.
    public static let requestedDiskImbalanceMinBytes: Int64 = 1 << 20

    /// The brokers that must hold no replicas.
    public var drainedBrokers: Set<BrokerID> = []
    /// The required replication factor of topics.
    public var replicationFactors: [TopicID: Int] = [:]
    /// True if the replicas of dead brokers are replaced.
    public var rebuildsDeadBrokers = false
    public var balance = Balance.never
    /// The tolerated imbalance, as a percentage of the average per broker.
    public var thresholdPercent = 10
    /// The difference in disk use between two brokers that is always tolerated, even above `thresholdPercent`.
    public var diskImbalanceMinBytes = requestedDiskImbalanceMinBytes

    public init() {}
}
