package import Model

/// A reason why a node must not be stopped.
package struct StopObstacle: Hashable, Sendable {
    /// The identifier of the rule, for use in scripts.
    package let check: String
    package let reason: String
    /// True if the reason follows from the cluster's layout, such as too few replicas, so that waiting does not help.
    package var isPermanent = false
}

/// The rules that decide whether a node can be stopped without making the quorum or a partition unavailable
/// (docs/design/health.md). `martlet safe-to-stop`, `martlet migrate` and the readiness probe all use these rules.
///
/// The rules count a replica or a voter as available only if its node is known to be running. Membership in the ISR or
/// in the quorum is not enough, because both still list a node for some seconds after the node was killed.
package struct StopSafety: Sendable {
    private let cluster: ClusterHealthData
    private let caughtUpVoters: Set<BrokerID>
    private let lostNodes: Set<BrokerID>
    /// The nodes that the operator has declared permanently lost and that show no sign of running. These nodes always
    /// count as safe to stop. The safety rules still apply to a node that was declared lost but is running, because
    /// that node may have the only in-sync replica of a partition.
    private let stoppedLostNodes: Set<BrokerID>
    private let runningBrokers: Set<BrokerID>

    /// Creates a checker that decides which nodes can be stopped safely, given the observed state of `cluster`.
    ///
    /// - Parameter caughtUpVoters: The voters that have caught up with the quorum leader since the check began.
    /// - Parameter lostNodes: The nodes that the operator has declared permanently lost. The checker does not wait for
    ///   these nodes to return.
    package init(
        _ cluster: ClusterHealthData, caughtUpVoters: Set<BrokerID> = [],
        lostNodes: Set<BrokerID> = []
    ) {
        (self.cluster, self.lostNodes) = (cluster, lostNodes)
        self.caughtUpVoters = caughtUpVoters.subtracting(lostNodes)
        // Determine which brokers are running. Normally, a broker must be both unfenced and reachable. A node's
        // readiness probe (`observingNode` is set) does not contact other brokers, so it counts every unfenced broker
        // as running.
        let running = cluster.brokers.filter {
            !$0.isFenced && ($0.reachability == .reachable || cluster.observingNode != nil)
        }
        runningBrokers = Set(running.map(\.id)).subtracting(lostNodes)
        stoppedLostNodes = lostNodes.subtracting(running.map(\.id)).subtracting(caughtUpVoters)
    }

    /// Returns the reasons not to stop `node`. The result is empty if stopping it is safe.
    package func obstacles(toStopping node: BrokerID) -> [StopObstacle] {
        quorumObstacles(node) + (cluster.broker(node) == nil ? [] : partitionObstacles(node))
    }

    /// Returns the partitions in which `broker` must rejoin the ISR before another broker is safe to stop.
    ///
    /// The result omits a partition in these cases:
    ///
    /// - The partition has no leader, or the replica's log directory has failed. The replica cannot catch up then.
    /// - A reassignment is still adding `broker` to the partition.
    package func partitions(awaiting broker: BrokerID) -> [TopicPartition] {
        cluster.partitions.filter { partition in
            partition.leader != .none && partition.replicas.contains(broker)
                && !partition.inSyncReplicas.contains(broker)
                && !partition.offlineReplicas.contains(broker)
                && !partition.addingReplicas.contains(broker)
                && partition.inSyncReplicas.contains { lacksInSyncReplicas(partition, without: $0) }
        }.map(\.name)
    }

    private func quorumObstacles(_ node: BrokerID) -> [StopObstacle] {
        let voters: [BrokerID]
        switch cluster.quorum {
        case .described(let quorum): voters = quorum.voters.map(\.id)
        case .noLeader: return [Self.unknown("the controller quorum", "it has no leader")]
        case .unknown(let reason): return [Self.unknown("the controller quorum", reason)]
        }
        guard voters.contains(node), !stoppedLostNodes.contains(node) else { return [] }
        let majority = voters.count / 2 + 1
        let others = voters.filter { $0 != node && !lostNodes.contains($0) }
        let behind = others.filter { !caughtUpVoters.contains($0) }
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
                        + "\(brokerIDList(behind))."))
        }
        return obstacles
    }

    /// Returns the replicas that can serve the partition while `node` is stopped, whether or not they are in sync.
    private func replicas(of partition: PartitionHealthData, without node: BrokerID) -> [BrokerID] {
        partition.replicas.filter { $0 != node && !lostNodes.contains($0) }
    }

    private func isInSync(_ replica: BrokerID, in partition: PartitionHealthData) -> Bool {
        runningBrokers.contains(replica) && partition.inSyncReplicas.contains(replica)
    }

    /// Returns true if stopping `node` would leave too few running in-sync replicas of a partition. At least two
    /// in-sync replicas must remain if the replication factor allows that, even if `min.insync.replicas` is 1.
    private func lacksInSyncReplicas(_ partition: PartitionHealthData, without node: BrokerID)
        -> Bool
    {
        let others = replicas(of: partition, without: node)
        let needed = min(max(partition.requiredInSync, 2), others.count)
        return others.count { isInSync($0, in: partition) } < needed
    }

    private func partitionObstacles(_ node: BrokerID) -> [StopObstacle] {
        if let failure = cluster.topicsFailure { return [Self.unknown("the topics", failure)] }
        guard !stoppedLostNodes.contains(node) else { return [] }
        let hosted = cluster.partitions.filter { $0.replicas.contains(node) }
        // Consider only the partitions whose ISR contains the node, because an out-of-sync replica does not contribute
        // to availability. A failed node that has left every ISR can therefore be stopped, for example for a rollback.
        let served = hosted.filter { $0.inSyncReplicas.contains(node) }
        let known = served.filter { $0.minInSync != nil }
        let tooFewReplicas = known.filter {
            replicas(of: $0, without: node).count < $0.requiredInSync
        }
        let tooFewInSync = known.filter { lacksInSyncReplicas($0, without: node) }
        let awaited = tooFewInSync.flatMap { partition in
            replicas(of: partition, without: node).filter { !isInSync($0, in: partition) }
        }
        // Do not wait for a reassignment to a node that the operator has declared lost, because such a reassignment
        // never finishes.
        let moving = hosted.filter {
            !$0.addingReplicas.isEmpty && lostNodes.isDisjoint(with: $0.addingReplicas)
        }
        return [
            Self.obstacle(
                "replication-factor", "cannot accept acks=all writes without this node",
                tooFewReplicas, isPermanent: true),
            Self.obstacle(
                "isr",
                "would have too few running in-sync replicas until broker \(brokerIDList(Set(awaited))) is in sync",
                tooFewInSync),
            Self.obstacle(
                "unknown", "cannot be judged without the DescribeConfigs permission",
                served.filter { $0.minInSync == nil }),
            Self.obstacle("reassignment", "must finish a reassignment first", moving),
        ].compactMap(\.self)
    }

    private static func unknown(_ subject: String, _ reason: String) -> StopObstacle {
        let period = reason.hasSuffix(".") ? "" : "."
        return StopObstacle(
            check: "unknown",
            reason: "The state of \(subject) could not be read: \(reason)\(period)")
    }

    private static func obstacle(
        _ check: String, _ predicate: String, _ partitions: [PartitionHealthData],
        isPermanent: Bool = false
    ) -> StopObstacle? {
        guard !partitions.isEmpty else { return nil }
        let names = abbreviatedList(partitions.map(\.name).sorted())
        return StopObstacle(
            check: check,
            reason: "\(counted(partitions.count, "partition")) \(predicate): \(names).",
            isPermanent: isPermanent)
    }
}
