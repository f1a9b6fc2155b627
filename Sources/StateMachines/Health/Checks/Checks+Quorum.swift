package import Model

/// The checks of the metadata quorum.
extension ClusterHealthData {
    /// The quorum, or nil if it has no working leader or could not be described.
    package var activeQuorum: QuorumHealthData? { quorum.isLost ? nil : quorum.described }

    /// The voters that appear to be down. A voter is included if it has not fetched recently, or if the broker on the
    /// same node accepts no connections. The second condition detects a killed node early, while its last fetch is
    /// still recent.
    package var absentVoters: [BrokerID] {
        guard let active = activeQuorum else { return [] }
        let silent = active.absentVoters
        return active.voters.map(\.id).filter { id in
            if case .down? = broker(id)?.reachability, id != active.leader { return true }
            return silent.contains(id)
        }
    }

    /// The voters that cannot help to commit a metadata record:
    ///
    /// - The voters that have stopped fetching or are unreachable (`absentVoters`).
    /// - The voters that stay behind the high watermark.
    /// - The quorum leader, if it reports that its disk or event loop is stalled.
    ///
    /// The quorum's offsets do not reveal a stalled disk on the leader, because the other voters can commit records
    /// that the leader has not synced. Only the leader's own report reveals the stall.
    package var inactiveVoters: Set<BrokerID> {
        guard let active = activeQuorum else { return [] }
        let isLeaderStalled =
            active.voters.count > 1
            && observedNodes.contains { $0.id == active.leader && $0.stall != nil }
        return Set(absentVoters).union(active.laggingVoters.map(\.id))
            .union(isLeaderStalled ? [active.leader] : [])
    }

    /// The IDs of the dedicated controllers, which are the quorum voters that are not registered as brokers.
    ///
    /// The list is used to request health data from these controllers. It includes a controller that has stopped
    /// fetching from the quorum leader, because that controller's health data can show why it has stopped.
    package var dedicatedControllers: [BrokerID] {
        (activeQuorum?.voters ?? []).map(\.id).filter { broker($0) == nil }
    }

    /// Returns the remedies for voters that have stopped fetching from the quorum leader.
    private func remedies(toRestoreVoters ids: Set<BrokerID>) -> [Remedy] {
        let responding = Set(observedNodes.map(\.id))
        let running = ids.filter {
            broker($0)?.reachability == .reachable || responding.contains($0)
        }
        let others = ids.subtracting(running).sorted()
        let start: [Remedy] = [.startControllers(others), .checkControllerDisks]
        return (others.isEmpty && !running.isEmpty ? [] : start)
            + (running.isEmpty ? [] : [.examineRunningNodes(running.sorted())])
    }

    /// Reports a quorum that has no leader, and lists the nodes that are unavailable.
    var quorumLossFindings: [HealthFinding] {
        guard quorum.isLost else { return [] }
        var evidence: [String] = []
        var absent: Set<BrokerID> = []
        for broker in brokers {
            guard let state = broker.unavailableReason else { continue }
            evidence.append("node \(broker.id.rawValue) (\(broker.address)) \(state)")
            absent.insert(broker.id)
        }
        for (id, reason) in failedControllers {
            evidence.append("a broker cannot query controller \(id.rawValue) (\(reason))")
            absent.insert(id)
        }
        if let described = quorum.described {
            let voters = described.absentVoters
            absent.formUnion(voters)
            evidence.append("\(voters.count) of \(described.voters.count) voters do not fetch")
        } else {
            evidence.append("no responding node is in contact with an active controller")
        }
        let stalled = observedNodes.filter { $0.isController && $0.stall != nil }
        evidence += stalled.map { "node \($0.id.rawValue) is running, but \($0.stall ?? "")" }
        let links = voterLinks.filter { !absent.contains($0.target.id) }
        if !links.isEmpty { evidence.append(abbreviatedList(links.map(\.evidence))) }
        let remedies = remedies(
            forQuorumLoss: absent, stalled: Set(stalled.map(\.id)), brokenLinks: links)
        return [
            HealthFinding(
                .error, .quorumMajority,
                "The metadata quorum has no leader: topics cannot be created or changed, and "
                    + "failed partition leaders are not replaced.",
                evidence: evidence.joined(separator: "; "), remedies: remedies)
        ]
    }

    /// True if at least one node is known to be down, and no request to any node has timed out.
    ///
    /// The health check suggests a quorum recovery only if this value is true. A node whose request has timed out may
    /// still be running with intact metadata, and a recovery may then be unnecessary.
    private var hasOnlyAbsentNodes: Bool {
        let brokerFailures = brokers.compactMap { broker -> FailureEvidence? in
            switch broker.reachability {
            case .down(let reason): FailureEvidence(reason)
            case .unresponsive: .timeout
            case .reachable, .notProbed, .advertisedAddressUnreachable, .otherCluster, .otherNode:
                nil
            }
        }
        let reasons = failedControllers.map(\.reason) + voterLinks.map(\.target.cause)
        let failures = brokerFailures + reasons.map { FailureEvidence($0) }
        return failures.contains(.serverAbsent) && !failures.contains(.timeout)
    }

    /// True if a majority of the voters has returned its health data. The metadata is then intact.
    private var isMajorityRunning: Bool {
        let voters = knownVoters
        return observedNodes.count { voters.contains($0.id) } * 2 > voters.count
    }

    /// Returns the remedies for a lost metadata quorum.
    ///
    /// The remedies include `martlet storage recover-quorum` only if at least one node is known to be down. They omit
    /// that command if a majority of the voters is running, or if the cause is an invalid certificate, because the
    /// metadata is then still intact.
    private func remedies(
        forQuorumLoss absent: Set<BrokerID>, stalled: Set<BrokerID>, brokenLinks: [BrokenLink]
    ) -> [Remedy] {
        guard !certificateFindings.contains(where: { $0.severity == .error }) else {
            return [.restartWithRenewedCertificate]
        }
        // A connection between voters can fail because of the network, or because the target voter is down. Advise
        // repairing the network only if the target has returned its health data, which proves that the target is
        // running.
        let responding = Set(observedNodes.map(\.id))
        let isSeparated = brokenLinks.contains { responding.contains($0.target.id) }
        let network: [Remedy] = isSeparated ? [.connectVoters] : []
        let unexplained = absent.subtracting(stalled).union(brokenLinks.map(\.target.id))
        guard isSeparated || !stalled.isEmpty, unexplained.isSubset(of: responding) else {
            return remedies(toRestoreVoters: absent.union(stalled)) + network
                + (hasOnlyAbsentNodes && !isMajorityRunning ? [.recoverQuorum] : [])
        }
        return (stalled.isEmpty ? [] : [.examineRunningNodes(stalled.sorted())]) + network
    }

    /// For a quorum that has a working leader, reports the inactive voters, which cannot help to form a majority. Also
    /// reports a quorum with a single voter or with an even number of voters.
    var voterFindings: [HealthFinding] {
        guard let active = activeQuorum else { return [] }
        let (count, replaced) = (active.voters.count, active.replacedVoters)
        let activeCount = count - inactiveVoters.count
        let risk =
            switch activeCount - active.majority {
            case 1...: ""
            case 0: " One more failure will stop the quorum."
            default: " The quorum will stop unless a majority of the voters becomes active again."
            }
        let tally =
            "\(activeCount) of \(count) voters are active, and \(active.majority) are needed"
        var findings = replaced.map { voter in
            HealthFinding(
                .warning, .voterReplaced,
                "Node \(voter.id.rawValue) has a new disk, so it is an observer and no longer votes.\(risk)",
                evidence: "the voter has the former directory ID \(voter.directoryID); \(tally)",
                remedies: [.replaceVoter(voter.id, oldDirectory: voter.directoryID)])
        }
        let absent = Set(absentVoters).subtracting(replaced.map(\.id))
        if !absent.isEmpty {
            findings.append(
                HealthFinding(
                    .warning, .quorumMajority,
                    "Controller \(brokerIDList(absent)) is not fetching from the quorum leader.\(risk)",
                    evidence: tally, remedies: remedies(toRestoreVoters: absent)))
        }
        if inactiveVoters.contains(active.leader) {
            findings.append(
                HealthFinding(
                    .warning, .quorumMajority,
                    "Controller \(active.leader.rawValue) leads the quorum, but reports a stall.\(risk)",
                    evidence: tally, remedies: [.readLog(of: active.leader)]))
        }
        findings += active.laggingVoters.map { voter in
            HealthFinding(
                .warning, .voterBehind,
                "Controller \(voter.id.rawValue) fetches from the quorum leader, but does not catch up with its log."
                    + risk,
                evidence:
                    "the controller's log ends at offset \(voter.logEnd.rawValue), and the high watermark is "
                    + "\(active.highWatermark.rawValue); \(tally)",
                remedies: [.readLog(of: voter.id)])
        }
        return findings + sizeFindings(of: active, tally: tally)
    }

    /// Reports a quorum of one voter or of an even number of voters.
    private func sizeFindings(of quorum: QuorumHealthData, tally: String) -> [HealthFinding] {
        let count = quorum.voters.count
        let observers = quorum.fetchingObservers
        // Two voters plus observers usually mean that an operator has removed a voter and has not added it again.
        if count == 2, !observers.isEmpty {
            return [
                HealthFinding(
                    .warning, .quorumSize,
                    "The quorum has only two voters, so the failure of either voter stops it.",
                    evidence: "\(tally); these nodes are observers: \(brokerIDList(observers))",
                    remedies: [.addVoter, .resizeQuorum(from: count)])
            ]
        }
        guard count == 1 || count.isMultiple(of: 2) else { return [] }
        return [
            HealthFinding(
                .note, .quorumSize,
                count == 1
                    ? "The quorum is a single controller."
                    : "An even number of voters tolerates no more failures than one voter fewer.",
                evidence: tally, remedies: [.resizeQuorum(from: count)])
        ]
    }

    // MARK: Agreement

    /// Reports servers that disagree about the cluster (docs/design/health.md). Only a comparison of several servers'
    /// responses can show that a server belongs to a different cluster, follows a different controller, or has a
    /// different metadata log.
    var agreementFindings: [HealthFinding] {
        let members = servers.filter { $0.clusterID == clusterID }
        return [
            foreignServerFinding, Self.quorumDisagreement(among: members),
            Self.metadataDivergence(among: members),
        ].compactMap { $0 }
    }

    /// Reports the bootstrap servers that belong to another cluster. This finding omits a server whose address is also
    /// the advertised address of an unfenced broker, because `listenerFindings` already reports that server.
    private var foreignServerFinding: HealthFinding? {
        let advertised = brokers.filter { !$0.isFenced }.map(\.address)
        let foreign = servers.filter {
            $0.clusterID != clusterID && !advertised.contains($0.address)
        }
        guard !foreign.isEmpty else { return nil }
        return HealthFinding(
            .error, .clusterIDMismatch, "The bootstrap servers belong to different clusters.",
            evidence: "this report describes cluster \(clusterID); "
                + foreign.map { "\($0.address) belongs to cluster \($0.clusterID)" }
                .joined(separator: "; "), remedies: [.correctBootstrapServers])
    }

    private static func quorumDisagreement(among servers: [ServerHealthData]) -> HealthFinding? {
        let quorums = servers.compactMap { server -> (address: String, summary: String)? in
            guard let quorum = server.quorum, quorum.leader != .none else { return nil }
            let summary =
                "leader \(quorum.leader.rawValue), epoch \(quorum.epoch.rawValue), "
                + "voters \(brokerIDList(Set(quorum.voters.map(\.id))))"
            return (server.address, summary)
        }
        guard Set(quorums.map(\.summary)).count > 1 else { return nil }
        return HealthFinding(
            .error, .quorumDisagreement,
            "The servers disagree about the metadata quorum: its leader keeps changing, or two quorums use "
                + "the same cluster ID.",
            evidence: quorums.map { "\($0.address): \($0.summary)" }.joined(separator: "; "),
            remedies: [.compareQuorums])
    }

    /// Reports two servers whose metadata differs at the same offset.
    package static func metadataDivergence(among servers: [ServerHealthData]) -> HealthFinding? {
        let reports = servers.compactMap(\.metadata)
        for first in reports where first.offset >= .zero {
            let other = reports.first { $0.offset == first.offset && $0.digest != first.digest }
            guard let other else { continue }
            return HealthFinding(
                .error, .metadataDivergence,
                "Nodes \(first.node.rawValue) and \(other.node.rawValue) have different metadata logs.",
                evidence:
                    "the nodes' topics or broker registrations differ at offset \(first.offset.rawValue), "
                    + "possibly because most controllers were reformatted or restored from a backup",
                remedies: [.compareMetadata])
        }
        return nil
    }
}

extension BrokerHealthData {
    fileprivate var unavailableReason: String? {
        if isFenced { return "is fenced" }
        switch reachability {
        case .down: return "is down or unreachable"
        case .unresponsive: return "has not responded in time"
        case .reachable, .notProbed, .advertisedAddressUnreachable, .otherCluster, .otherNode:
            return nil
        }
    }
}
