package import Model

/// The prediction of a cluster's health data after a node has stopped (docs/design/health.md).
///
/// The prediction never requires more voters or replicas than remain. `StopObstacle` reports such a shortage
/// separately, because the operator can accept it.
extension ClusterHealthData {
    /// Returns the health data that is expected after `node` has stopped and its leaderships have moved.
    ///
    /// - Parameter lostNodes: The nodes that will not return. They count as stopped even if they are running.
    func without(_ node: BrokerID, lostNodes: Set<BrokerID>) -> ClusterHealthData {
        let stopped = lostNodes.union([node])
        let unusable = unusableNodes.union(stopped)
        var remaining = self
        for id in stopped { remaining.nodes[id] = nil }
        for var other in remaining.observedNodes {
            // Only its coordinator describes a mirror, and the next coordinator is not known yet.
            other.mirrors.removeAll { stopped.contains($0.coordinator) }
            remaining.nodes[other.id] = .observed(other)
        }
        remaining.brokers = brokers.map { broker in
            guard stopped.contains(broker.id) else { return broker }
            var absent = BrokerHealthData(id: broker.id, address: broker.address, isFenced: true)
            absent.reachability = .down(reason: "the node has stopped")
            return absent
        }
        remaining.topics = topics.map { topic in
            var topic = topic
            topic.partitions = topic.partitions.compactMap {
                $0.without(node, stopped: stopped, unusable: unusable)
            }
            return topic
        }
        if let active = activeQuorum {
            remaining.quorum = active.without(stopped, unusable: unusableVoters)
        }
        return remaining
    }

    /// The nodes that cannot acknowledge new records. An idle ISR or quorum can still list such a node.
    var unusableNodes: Set<BrokerID> {
        let full = observedNodes.filter { $0.directories.contains(where: \.isFull) }
        return unresponsiveBrokers.union(shutDownBrokers).union(full.map(\.id))
            .union(brokers.filter(\.isFenced).map(\.id))
    }

    /// The voters that cannot be relied on to elect a leader and to commit metadata records.
    var unusableVoters: Set<BrokerID> {
        let voters = Set(activeQuorum?.voters.map(\.id) ?? [])
        let behind = caughtUpVoters.map { voters.subtracting($0) } ?? []
        let failing = observedNodes.filter {
            $0.stall != nil || $0.directories.contains(where: \.isFull)
        }
        return inactiveVoters.union(behind).union(failing.map(\.id)).union(shutDownBrokers)
            .intersection(voters)
    }

    /// Returns the partitions in which `broker` must rejoin the ISR before another broker is safe to stop.
    ///
    /// The result omits a partition in these cases:
    ///
    /// - The partition has no leader, or the replica's log directory has failed. The replica cannot catch up then.
    /// - A reassignment is still adding `broker` to the partition.
    package func partitions(awaiting broker: BrokerID) -> [TopicPartition] {
        let unusable = unusableNodes
        return partitions.filter { partition in
            partition.leader != .none && partition.replicas.contains(broker)
                && !partition.inSyncReplicas.contains(broker)
                && !partition.offlineReplicas.contains(broker)
                && !partition.addingReplicas.contains(broker)
                && partition.inSyncReplicas.contains { other in
                    partition.without(other, stopped: [other], unusable: unusable.union([other]))
                        .map { $0.inSyncReplicas.count < $0.requiredInSync } == true
                }
        }.map(\.name)
    }
}

extension PartitionHealthData {
    /// The number of in-sync replicas that a planned stop must leave if the replication factor allows that, even if
    /// `min.insync.replicas` is 1.
    private static let copiesMin = 2

    /// Returns the partition after `node` has stopped, or nil if no replica remains.
    fileprivate func without(_ node: BrokerID, stopped: Set<BrokerID>, unusable: Set<BrokerID>)
        -> PartitionHealthData?
    {
        let others = replicas.filter { !stopped.contains($0) }
        guard !others.isEmpty else { return nil }
        var remaining = self
        remaining.inSyncReplicas.removeAll { unusable.contains($0) || offlineReplicas.contains($0) }
        if stopped.contains(leader) { remaining.leader = remaining.inSyncReplicas.first ?? .none }
        let established = others.count { !addingReplicas.contains($0) }
        let copies = inSyncReplicas.contains(node) ? min(Self.copiesMin, established) : 0
        if minInSync != nil { remaining.minInSync = min(max(requiredInSync, copies), others.count) }
        return remaining
    }
}

extension QuorumHealthData {
    /// Returns the quorum after the `stopped` nodes have stopped.
    fileprivate func without(_ stopped: Set<BrokerID>, unusable: Set<BrokerID>) -> QuorumState {
        let others = voters.map(\.id).filter { !stopped.contains($0) }
        let usable = others.filter { !unusable.contains($0) }
        guard usable.count >= min(majority, others.count) else { return .noLeader }
        // The copy keeps `leaderTime`, because all timestamps still come from the clock of the current leader.
        var remaining = self
        remaining.leader = usable.contains(leader) ? leader : usable.first ?? leader
        remaining.voters = voters.map { voter in
            usable.contains(voter.id)
                ? voter
                : Replica(
                    id: voter.id, directoryID: voter.directoryID, logEnd: voter.logEnd,
                    lastFetch: .none, lastCaughtUp: .none)
        }
        return .described(remaining)
    }
}

extension DirectoryHealthData {
    fileprivate var isFull: Bool { state != .offline && isExhausted }
}
