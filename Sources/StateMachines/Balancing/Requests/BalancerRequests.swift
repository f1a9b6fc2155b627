public import Model

/// The balancer operations that an operator has requested. The requests are stored as cluster-wide dynamic broker
/// configs, so they survive the failure of a controller or of the tool that wrote them. Deleting a request's config
/// cancels the operation.
public struct BalancerRequests: Equatable, Sendable {
    /// The names of the configs that store the requests.
    public enum Key {
        public static let drain = "balancer.request.drain"
        public static let decommission = "balancer.request.decommission"
        public static let rebalance = "balancer.request.rebalance"
        public static let replicationFactors = "balancer.request.replication.factors"
        public static let throttle = "balancer.request.throttle"

        public static let all = [drain, decommission, rebalance, replicationFactors, throttle]
    }

    /// The maximum length of a rebalance ID in bytes. A longer ID is truncated.
    private static let rebalanceIDLengthMax = 64

    /// The brokers that must hold no replicas, including the brokers that are being decommissioned.
    public let drainedBrokers: Set<BrokerID>
    /// The brokers to unregister once they are empty and have stopped.
    public let decommissionedBrokers: Set<BrokerID>
    /// The ID of the requested rebalance, or nil if there is none.
    public let rebalanceID: String?
    public let replicationFactors: [TopicID: Int]
    /// The replication throttle for these operations in bytes per second. -1 disables throttling, and nil selects the
    /// default throttle.
    public let throttle: Int64?

    /// Parses the configs that `config` returns. Malformed list entries are ignored. If a topic has several
    /// replication factors, the last entry applies.
    public init(config: (String) -> String?) {
        decommissionedBrokers = Self.brokers(in: config(Key.decommission))
        drainedBrokers = Self.drainedBrokers(config: config)
        rebalanceID = config(Key.rebalance).map { $0.truncated(toBytes: Self.rebalanceIDLengthMax) }
        throttle = Self.entries(of: config(Key.throttle)).first.flatMap { Int64($0) }
        var factors: [TopicID: Int] = [:]
        for entry in Self.entries(of: config(Key.replicationFactors)) {
            let parts = entry.split(separator: ":")
            guard parts.count == 2, let id = UUID(String(parts[0])), let factor = Int16(parts[1]),
                factor > 0
            else { continue }
            factors[TopicID(id)] = Int(factor)
        }
        replicationFactors = factors
    }

    /// Returns true if the config `name` holds a request, a setting or the state of the balancer.
    public static func isBalancerConfig(_ name: String) -> Bool { name.hasPrefix("balancer.") }

    /// Returns the value of `drainedBrokers` without parsing the other requests.
    public static func drainedBrokers(config: (String) -> String?) -> Set<BrokerID> {
        brokers(in: config(Key.drain)).union(brokers(in: config(Key.decommission)))
    }

    /// Parses a list of broker IDs, ignoring malformed entries.
    public static func brokers(in list: String?) -> Set<BrokerID> {
        Set(entries(of: list).compactMap { Int32($0) }.map { BrokerID($0) })
    }

    private static func entries(of list: String?) -> [Substring] {
        (list ?? "").split { $0 == "," || $0.isWhitespace }
    }

    /// The required goals that these requests express.
    public var goals: BalancingGoals {
        var goals = BalancingGoals()
        goals.drainedBrokers = drainedBrokers
        goals.replicationFactors = replicationFactors
        return goals
    }

    /// Returns the entries of `balancer.request.replication.factors` for `factors`, as a sorted list.
    public static func text(ofReplicationFactors factors: [TopicID: Int]) -> String {
        factors.map { "\($0.key):\($0.value)" }.sorted().joined(separator: ",")
    }
}
