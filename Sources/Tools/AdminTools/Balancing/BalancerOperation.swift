internal import Balancing
internal import ClientRuntime
internal import Model

/// An operation that a tool requests from the controller's balancer.
enum BalancerOperation {
    case drain(Set<BrokerID>)
    case decommission(Set<BrokerID>)
    case rebalance(id: String)
    /// A new replication factor for topics. The factor is nil if the change is to be cancelled.
    case replicationFactor(Set<TopicID>, factor: Int?)

    private typealias Key = BalancerRequests.Key

    /// The name of the operation in messages.
    var name: String {
        switch self {
        case .drain: "drain"
        case .decommission: "decommission"
        case .rebalance: "rebalance"
        case .replicationFactor: "replication factor change"
        }
    }

    /// The brokers that the operation empties.
    var brokers: Set<BrokerID> {
        switch self {
        case .drain(let brokers), .decommission(let brokers): brokers
        case .rebalance, .replicationFactor: []
        }
    }

    /// Returns this operation's plan, taking into account the brokers that are already drained.
    func plan(_ layout: ClusterLayout, _ configs: BalancerClient.Snapshot) -> BalancingPlan {
        var (layout, goals) = (layout, BalancingGoals())
        goals.drainedBrokers = configs.requests.drainedBrokers.union(brokers)
        switch self {
        case .drain, .decommission: break
        case .rebalance:
            goals.balance = .always
            goals.thresholdPercent = configs.thresholdPercent ?? goals.thresholdPercent
        case .replicationFactor(let topics, let factor):
            for topic in topics { goals.replicationFactors[topic] = factor }
            // Drained brokers receive no replicas, but the moves of a drain in progress are not part of this plan.
            for index in layout.brokers.indices
            where goals.drainedBrokers.contains(layout.brokers[index].id) {
                layout.brokers[index].isCordoned = true
            }
            goals.drainedBrokers = []
        }
        return ReplicaPlanner.plan(layout, goals: goals)
    }

    /// Returns true if the operation must be rejected because of an obstacle in its plan.
    func isPrevented(by obstacle: BalancingObstacle) -> Bool {
        if case .brokerOffline = obstacle.cause { return true }
        // The other obstacles in the plan of a rebalance belong to earlier drains.
        if case .rebalance = self { return false }
        return !obstacle.isTransient
    }

    /// Returns true if `requests` contain this operation.
    func isRequested(in requests: BalancerRequests) -> Bool {
        switch self {
        case .drain(let brokers): brokers.isSubset(of: requests.drainedBrokers)
        case .decommission(let brokers): brokers.isSubset(of: requests.decommissionedBrokers)
        case .rebalance(let id): requests.rebalanceID == id
        case .replicationFactor(let topics, let factor):
            topics.contains { requests.replicationFactors[$0] == factor }
        }
    }

    /// Returns true if a move of the balancer belongs to this operation.
    func includes(_ move: PartitionMove) -> Bool {
        switch self {
        case .drain(let brokers), .decommission(let brokers):
            move.reason == .drain && move.removedReplicas.contains(where: brokers.contains)
        case .rebalance: move.reason == .balance
        case .replicationFactor(let topics, _):
            move.reason == .replicationFactor && topics.contains(move.key.topicID)
        }
    }

    /// The config changes that request the operation.
    var requestChanges: [ConfigChange] {
        switch self {
        case .drain(let brokers): [.append(Key.drain, Self.list(brokers))]
        case .decommission(let brokers): [.append(Key.decommission, Self.list(brokers))]
        case .rebalance(let id): [.set(Key.rebalance, id)]
        case .replicationFactor(let topics, let factor):
            Self.factorChanges(topics, ConfigChange.append) { _ in factor }
        }
    }

    /// Returns the config changes that withdraw the operation. The result is empty if it is not among `requests`.
    func cancelChanges(_ requests: BalancerRequests) -> [ConfigChange] {
        switch self {
        case .drain(let brokers), .decommission(let brokers):
            brokers.isDisjoint(with: requests.drainedBrokers)
                ? [] : [Key.drain, Key.decommission].map { .subtract($0, Self.list(brokers)) }
        case .rebalance: requests.rebalanceID == nil ? [] : [.delete(Key.rebalance)]
        case .replicationFactor(let topics, let factor):
            // A request for the same factor stays, so that a repeated command does not restart its moves.
            Self.factorChanges(topics, ConfigChange.subtract) {
                requests.replicationFactors[$0] == factor ? nil : requests.replicationFactors[$0]
            }
        }
    }

    private static func factorChanges(
        _ topics: Set<TopicID>, _ change: (String, String) -> ConfigChange,
        factor: (TopicID) -> Int?
    ) -> [ConfigChange] {
        var factors: [TopicID: Int] = [:]
        for topic in topics { factors[topic] = factor(topic) }
        guard !factors.isEmpty else { return [] }
        return [
            change(Key.replicationFactors, BalancerRequests.text(ofReplicationFactors: factors))
        ]
    }

    /// Returns broker IDs as a sorted, comma-separated list.
    static func list(_ brokers: Set<BrokerID>) -> String {
        brokers.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
    }
}
