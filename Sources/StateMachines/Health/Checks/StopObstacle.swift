package import Model

/// A reason why a node must not be stopped.
package struct StopObstacle: Hashable, Sendable {
    /// The identifier of the health check, for use in scripts.
    package let check: String
    package let reason: String
    /// True if the reason follows from the cluster's layout, such as too few replicas, so that waiting does not help.
    package let isPermanent: Bool

    fileprivate init(_ check: String, _ reason: String, isPermanent: Bool = false) {
        (self.check, self.reason, self.isPermanent) = (check, reason, isPermanent)
    }

    fileprivate init(_ check: HealthCheck, _ reason: String, isPermanent: Bool = false) {
        self.init(check.rawValue, reason, isPermanent: isPermanent)
    }
}

extension ClusterHealthData {
    /// Returns the reasons not to stop `node`, which are the findings of the health model for this cluster without that
    /// node (docs/design/health.md). The result is empty if stopping the node is safe.
    ///
    /// - Parameter lostNodes: The nodes that the operator has declared permanently lost.
    package func obstacles(toStopping node: BrokerID, lostNodes: Set<BrokerID> = [])
        -> [StopObstacle]
    {
        let unread = "The state of the controller quorum could not be read: "
        switch quorum {
        case .noLeader: return [StopObstacle(.quorumMajority, unread + "it has no leader.")]
        case .unknown(let reason): return [StopObstacle(.quorumUnknown, sentence(unread + reason))]
        case .described: break
        }
        let stopped = lostNodes.union([node])
        let remaining = without(node, lostNodes: lostNodes)
        let brokenLinks = remaining.voterLinkFindings
        var findings = HealthReport(remaining).problems.filter { finding in
            finding.broker.map(stopped.contains) != true
                && (finding.forbidsStop || brokenLinks.contains(finding))
        }
        // The remaining nodes can agree on a wrong time, which only the clock of the node to stop reveals.
        if remaining.nodeClockFindings.isEmpty,
            remaining.observedNodes.contains(where: { !Self.clocksAgree($0.now, now) }),
            case .observed(let own)? = nodes[node], Self.clocksAgree(own.now, now)
        {
            findings += nodeClockFindings
        }
        // The node to stop can be the only broker that reports a topic count.
        if remaining.hiddenTopicCount == 0 { findings += hiddenTopicFindings }
        return layoutObstacles(toStopping: node, lostNodes: lostNodes)
            + findings.map { StopObstacle($0.check, reason(for: $0, remaining, stopped)) }
    }

    /// Reports the quorum and the partitions that have too few members without `node` and the lost nodes, even if all
    /// other nodes are healthy.
    private func layoutObstacles(toStopping node: BrokerID, lostNodes: Set<BrokerID>)
        -> [StopObstacle]
    {
        let stopped = lostNodes.union([node])
        let others = lostNodes.subtracting([node])
        let absent =
            others.isEmpty ? "this node" : "this node and the lost node \(brokerIDList(others))"
        var obstacles: [StopObstacle] = []
        if let quorum = quorum.described,
            quorum.voters.count(where: { !stopped.contains($0.id) }) < quorum.majority
        {
            let reason = "A quorum of \(quorum.voters.count) has no majority without \(absent)."
            obstacles.append(StopObstacle(.quorumSize, reason, isPermanent: true))
        }
        let names = partitions.filter { partition in
            partition.replicas.count { !stopped.contains($0) } < partition.requiredInSync
        }.map(\.name).sorted()
        guard !names.isEmpty else { return obstacles }
        let reason =
            "\(counted(names.count, "partition")) cannot accept acks=all writes without \(absent): "
            + "\(abbreviatedList(names))."
        return obstacles + [StopObstacle(.replicationFactor, reason, isPermanent: true)]
    }

    /// Returns the text of an obstacle. A predicted outage is worded as a prediction, and names the nodes to wait for.
    private func reason(
        for finding: HealthFinding, _ remaining: ClusterHealthData, _ stopped: Set<BrokerID>
    ) -> String {
        if finding.isOf(.quorumMajority), finding.severity == .error, !quorum.isLost {
            return
                "The quorum would lose its majority. Voters that are down, behind or unable to write: "
                + "\(brokerIDList(unusableVoters.subtracting(stopped)))."
        }
        guard finding.isOf(.belowMinISR, .leaderless) else {
            return sentence("\(finding.problem) Evidence: \(finding.evidence)")
        }
        let names = Set(finding.partitions)
        let awaited = remaining.partitions.filter { names.contains($0.name) }.flatMap {
            Set($0.replicas).subtracting($0.inSyncReplicas).subtracting(stopped)
        }
        let until = awaited.isEmpty ? "" : " until broker \(brokerIDList(Set(awaited))) is in sync"
        return
            "\(counted(names.count, "partition")) would have too few running in-sync replicas\(until): "
            + "\(abbreviatedList(names.sorted()))."
    }

    private func sentence(_ text: String) -> String { text.hasSuffix(".") ? text : text + "." }
}

extension HealthFinding {
    /// The checks whose warnings do not show that the remaining nodes could fail to take over. A new check forbids a
    /// stop until it is listed here.
    private static let toleratedWarnings: Set<HealthCheck> = [
        // Redundancy is reduced. The model reports an error if too little redundancy remains.
        .fencedBroker, .underReplicated, .quorumMajority, .voterReplaced, .voterBehind, .quorumSize,
        .failedDirectory, .slowReplica,
        // A failure is expected later.
        .certificateExpiry, .diskSpace, .diskInodes,
        // The problem is the same whichever nodes run.
        .setAside, .recoveryUnconfirmed, .remoteUpload, .remoteDelete,
        .mirrorSource, .mirrorFailed, .mirrorStalled, .mirrorDiverged, .mirrorFence, .mirrorPaused,
    ]

    /// True if a node must not stop when the cluster without that node has this problem.
    fileprivate var forbidsStop: Bool {
        severity == .error || reportsMissingHealthData
            || !Self.toleratedWarnings.contains { isOf($0) }
    }
}
