internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import ToolKit

/// A reason why a node must not be stopped.
struct StopObstacle: Hashable, Sendable {
    /// The identifier of the rule, for use in scripts.
    let check: String
    let reason: String
    /// True if the obstacle follows from the cluster's layout, so that waiting does not remove it.
    var isPermanent = false
}

/// The rules that decide whether a node can be stopped without making the quorum or a partition unavailable.
///
/// The rules count only nodes that are known to be running. The ISR and the quorum still list a node for some seconds
/// after it was killed, so membership alone is not enough.
struct StopSafety: Sendable {
    let snapshot: ClusterSnapshot
    /// The voters that have caught up with the quorum leader since the observation began.
    let caughtUpVoters: Set<BrokerID>
    let reassignments: Result<[OngoingReassignment], ClientError>

    /// The number of partitions that a reason lists by name.
    private static let examplesMax = 3

    /// Returns the reasons not to stop `node`. The result is empty if stopping it is safe.
    func obstacles(toStopping node: BrokerID) -> [StopObstacle] {
        let isBroker = snapshot.cluster.nodes.contains { $0.id == node }
        return quorumObstacles(node)
            + (isBroker ? partitionObstacles(node) + reassignmentObstacles(node) : [])
    }

    private func quorumObstacles(_ node: BrokerID) -> [StopObstacle] {
        let voters: [BrokerID]
        switch snapshot.quorum {
        case .success(let quorum): voters = quorum.voters.map(\.id)
        case .failure(let error): return [Self.unknown("the controller quorum", error)]
        }
        guard voters.contains(node) else { return [] }
        let majority = voters.count / 2 + 1
        let others = voters.filter { $0 != node }
        let behind = others.filter { !caughtUpVoters.contains($0) }.sorted()
        var obstacles: [StopObstacle] = []
        if others.count < majority {
            obstacles.append(
                StopObstacle(
                    check: "quorum-size",
                    reason: "A quorum of \(voters.count) has no majority without this node.",
                    isPermanent: true))
        }
        if others.count - behind.count < min(majority, others.count) {
            obstacles.append(
                StopObstacle(
                    check: "quorum",
                    reason: "The quorum would lose its majority. Voters that are down or behind: "
                        + "\(behind.map { "\($0.rawValue)" }.joined(separator: ", "))."))
        }
        return obstacles
    }

    private func partitionObstacles(_ node: BrokerID) -> [StopObstacle] {
        if let error = snapshot.topicsFailure { return [Self.unknown("the topics", error)] }
        var unreadable: [TopicPartition] = []
        var tooFewReplicas: [TopicPartition] = []
        var tooFewInSync: [TopicPartition] = []
        // A replica outside the ISR does not contribute to availability, so a failed node can always be rolled back.
        for (topic, partition) in snapshot.partitions where partition.inSyncReplicas.contains(node)
        {
            let name = TopicPartition(topic.description.name, partition.partition)
            guard let minInSync = topic.minInSync else {
                unreadable.append(name)
                continue
            }
            let otherReplicas = partition.replicas.count - 1
            // Brokers limit min.insync.replicas to the replication factor.
            let neededForWrites = min(minInSync, partition.replicas.count)
            if otherReplicas < neededForWrites { tooFewReplicas.append(name) }
            // Two copies remain where the replication factor allows it, even if min.insync.replicas is 1.
            let needed = min(max(neededForWrites, 2), otherReplicas)
            let remaining = partition.inSyncReplicas.count {
                $0 != node && snapshot.reachability[$0] == .reachable
            }
            if remaining < needed { tooFewInSync.append(name) }
        }
        return [
            Self.obstacle(
                "replication-factor", "cannot accept acks=all writes without this node",
                tooFewReplicas, isPermanent: true),
            Self.obstacle("isr", "would have too few running in-sync replicas", tooFewInSync),
            Self.obstacle(
                "unknown", "cannot be judged without the DescribeConfigs permission", unreadable),
        ].compactMap(\.self)
    }

    private func reassignmentObstacles(_ node: BrokerID) -> [StopObstacle] {
        switch reassignments {
        case .failure(let error): return [Self.unknown("the reassignments", error)]
        case .success(let ongoing):
            let affected = ongoing.filter { $0.replicas.contains(node) }.map(\.partition)
            return Self.obstacle("reassignment", "must finish a reassignment first", affected)
                .map { [$0] } ?? []
        }
    }

    private static func unknown(_ subject: String, _ error: ClientError) -> StopObstacle {
        StopObstacle(
            check: "unknown",
            reason: "The state of \(subject) could not be read: \(error.description).")
    }

    private static func obstacle(
        _ check: String, _ predicate: String, _ partitions: [TopicPartition],
        isPermanent: Bool = false
    ) -> StopObstacle? {
        guard !partitions.isEmpty else { return nil }
        let noun = partitions.count == 1 ? "partition" : "partitions"
        return StopObstacle(
            check: check,
            reason: "\(partitions.count) \(noun) \(predicate): \(examples(partitions.sorted())).",
            isPermanent: isPermanent)
    }

    /// Lists the first few of `items`.
    static func examples(_ items: [some CustomStringConvertible]) -> String {
        let more = items.count > examplesMax ? " and \(items.count - examplesMax) more" : ""
        return items.prefix(examplesMax).map(\.description).joined(separator: ", ") + more
    }
}
