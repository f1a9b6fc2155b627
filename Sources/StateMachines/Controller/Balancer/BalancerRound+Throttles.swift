internal import Balancing
internal import Configuration
internal import InternalRecords
internal import Metadata
internal import Model

/// The replication throttles of the balancer's moves (KIP-73). The balancer removes only the throttles that it has set.
extension BalancerRound {
    private static let rateKeys = [
        "leader.replication.throttled.rate", "follower.replication.throttled.rate",
    ]

    mutating func updateThrottles() {
        let rate = requests.throttle ?? settings.throttle
        let isThrottled = rate > 0 && (state.phase == .moving || !state.moves.isEmpty)
        updateRate(to: isThrottled ? rate : nil)
        let wanted = Dictionary(grouping: isThrottled ? state.moves : [], by: \.key.topicID)
        let ended = Dictionary(grouping: endedMoves, by: \.key.topicID)
        let topics = Set(wanted.keys).union(ended.keys).compactMap { draft.image.topic($0) }
        for topic in topics.sorted(by: { $0.name < $1.name }) {
            let (adding, removing) = (wanted[topic.id] ?? [], ended[topic.id] ?? [])
            updateList(
                "leader.replication.throttled.replicas", of: topic.name,
                adding: Self.entries(adding, \.from), removing: Self.entries(removing, \.from))
            updateList(
                "follower.replication.throttled.replicas", of: topic.name,
                adding: Self.entries(adding, \.addedReplicas),
                removing: Self.entries(removing, \.addedReplicas))
        }
    }

    /// Sets the cluster-wide throttle rates, unless an operator has set either rate. A rate that is configured for an
    /// individual broker always overrides the cluster-wide rate.
    private mutating func updateRate(to rate: Int64?) {
        let own = state.throttle.map { String($0) }
        let isOperators = Self.rateKeys.contains {
            ![nil, own].contains(draft.image.clusterConfig($0))
        }
        state.throttle = isOperators ? nil : rate
        for key in Self.rateKeys where !isOperators || draft.image.clusterConfig(key) == own {
            setClusterConfig(key, to: state.throttle.map { String($0) })
        }
    }

    private static func entries(_ moves: [PartitionMove], _ brokers: (PartitionMove) -> [BrokerID])
        -> [String]
    {
        moves.flatMap { move in brokers(move).map { "\(move.key.partition):\($0.rawValue)" } }
    }

    private mutating func updateList(
        _ key: String, of topic: Identifier, adding: [String], removing: [String]
    ) {
        let present = SettingKind.entries(
            draft.image.config(key, of: ConfigResource(.topic, topic)) ?? "")
        guard present != ["*"] else { return }
        let removed = Set(removing).subtracting(adding).union(adding.isEmpty ? [] : ["none"])
        let kept = present.filter { !removed.contains($0) }
        let existing = Set(kept)
        let list = kept + adding.filter { !existing.contains($0) }
        let text = list.joined(separator: ",")
        // The list can exceed a config's size limit only because of an operator's entries. The topic's moves then run
        // without a throttle.
        guard list != present, text.utf8.count <= Int16.max else { return }
        draft.append(.config(ConfigRecord(.topic, topic, key, list.isEmpty ? nil : text)))
    }
}
