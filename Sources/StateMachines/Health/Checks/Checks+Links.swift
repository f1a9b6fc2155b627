internal import Model

/// A failure of one node to open connections to another node that is running.
struct BrokenLink {
    let source: BrokerID
    let target: UnreachablePeer

    var evidence: String {
        "node \(source.rawValue) cannot connect to node \(target.id.rawValue) at \(target.address) (\(target.cause))"
    }
}

/// The checks of the connections between the nodes (docs/design/health.md).
extension ClusterHealthData {
    /// The grace period after a node has started. During this period, the health checks ignore the periodic reports
    /// that the node is unreachable, because these reports may date from before the start.
    private static let probedUptimeMin = Duration.seconds(10)

    /// Returns the links whose periodic probes keep failing, and the links whose link probe has failed.
    private func brokenLinks(to listener: UnreachablePeer.Listener) -> [BrokenLink] {
        let nodes = observedNodes
        let starting = Set(nodes.filter { $0.uptime < Self.probedUptimeMin }.map(\.id))
        return nodes.flatMap { node in
            let periodic = node.unreachablePeers.filter {
                $0.listener == listener && !starting.contains($0.id)
            }
            let probed = (node.linkProbes ?? []).compactMap { probe -> UnreachablePeer? in
                let target = probe.target
                guard target.listener == listener, case .failed(let cause) = probe.outcome,
                    hasResponded(target.id), !periodic.contains(where: { $0.id == target.id })
                else { return nil }
                return UnreachablePeer(
                    id: target.id, listener: listener, address: target.address, cause: cause)
            }
            return (periodic + probed).map { BrokenLink(source: node.id, target: $0) }
        }
    }

    /// Returns true if the node has responded to the request for its health data. A link probe to any other node is
    /// ignored, because another check reports that node.
    private func hasResponded(_ id: BrokerID) -> Bool {
        switch nodes[id] {
        case .observed, .unsupported: true
        case .failed, nil: false
        }
    }

    // MARK: Unverified links

    /// The links that a failover can need, and that are known neither to work nor to be broken. Every serving broker
    /// needs a link to every other serving broker. Every serving broker and every active voter needs a link to every
    /// other active voter.
    private var unverifiedLinks: [String] {
        let serving = brokers.map(\.id).filter { isServing($0) && hasResponded($0) }
        let voters = activeVoters.filter(hasResponded).sorted()
        return UnreachablePeer.Listener.allCases.flatMap { listener in
            let broken = Dictionary(grouping: brokenLinks(to: listener), by: \.source)
            let targets = listener == .broker ? serving : voters
            return observedNodes.flatMap { node -> [String] in
                guard let probes = node.linkProbes,
                    serving.contains(node.id) || targets.contains(node.id)
                else { return [] }
                let connected = probes.filter {
                    $0.target.listener == listener && $0.outcome == .connected
                }
                let known = Set(connected.map(\.target.id) + [node.id])
                    .union(broken[node.id]?.map(\.target.id) ?? [])
                return targets.filter { !known.contains($0) }.map {
                    "from node \(node.id.rawValue) to \(listener.rawValue) \($0.rawValue)"
                }
            }
        }
    }

    /// True if a link that a failover can need has no result yet.
    package var hasUnverifiedLinks: Bool { !unverifiedLinks.isEmpty }

    var unverifiedLinkFindings: [HealthFinding] {
        let links = unverifiedLinks
        guard !links.isEmpty else { return [] }
        return [
            HealthFinding(
                unverified: .brokerUnknown,
                "Some nodes have not confirmed that they can open new connections to the other nodes.",
                reason: "no connection was established in time \(abbreviatedList(links))",
                remedies: [.repeatWithLongerTimeout, .checkLinks])
        ]
    }

    // MARK: Brokers

    /// Reports the brokers that cannot connect to another broker, unless another finding already reports the
    /// unreachable broker.
    var brokerLinkFindings: [HealthFinding] {
        let links = brokenLinks(to: .broker).filter { isServing($0.target.id) }
        return Dictionary(grouping: links, by: \.target.id).sorted { $0.key < $1.key }.map {
            id, links in
            HealthFinding(
                .warning, .peerUnreachable,
                "Broker \(brokerIDList(links.map(\.source))) cannot connect to broker \(id.rawValue), so replication "
                    + "and transactions that need these connections fail.",
                evidence: abbreviatedList(links.map(\.evidence)),
                remedies: [.checkAdvertisedListener]
            ).about(broker: id)
        }
    }

    /// Reports the brokers that cannot connect to an active voter. `voterLinkFindings` covers the brokers that are
    /// active voters themselves.
    var controllerLinkFindings: [HealthFinding] {
        let voters = activeVoters
        let links = brokenLinks(to: .controller).filter {
            voters.contains($0.target.id) && !voters.contains($0.source) && isServing($0.source)
                && broker($0.source)?.isIsolated == false
        }
        guard !links.isEmpty else { return [] }
        return [
            HealthFinding(
                .warning, .peerUnreachable,
                "Broker \(brokerIDList(Set(links.map(\.source)))) cannot connect to controller "
                    + "\(brokerIDList(Set(links.map(\.target.id)))). A broker is fenced if it cannot reach the "
                    + "active controller.",
                evidence: abbreviatedList(links.map(\.evidence)), remedies: [.checkLinks])
        ]
    }

    private func isServing(_ id: BrokerID) -> Bool {
        guard let broker = broker(id), !broker.isFenced, broker.problem == nil else { return false }
        return [.reachable, .notProbed].contains(broker.reachability)
    }

    // MARK: Voters

    private var activeVoters: Set<BrokerID> {
        Set(activeQuorum?.voters.map(\.id) ?? []).subtracting(inactiveVoters)
    }

    /// The voters. If the quorum could not be described, the value is derived from the nodes' own health data.
    var knownVoters: Set<BrokerID> {
        if let described = quorum.described { return Set(described.voters.map(\.id)) }
        let reported = observedNodes.flatMap { node -> [BrokerID] in
            let unreachable = node.unreachablePeers.filter { $0.listener == .controller }.map(\.id)
            let probed = (node.linkProbes ?? []).map(\.target).filter { $0.listener == .controller }
            // Only a voter probes the other voters periodically.
            let isVoter = node.isController || !unreachable.isEmpty
            return unreachable + probed.map(\.id) + (isVoter ? [node.id] : [])
        }
        return Set(reported + failedControllers.map(\.id))
    }

    /// The failed connections between voters. The list omits the connections from or to a voter that is already known
    /// to be inactive.
    var voterLinks: [BrokenLink] {
        let (inactive, voters) = (inactiveVoters, knownVoters)
        return brokenLinks(to: .controller).filter { link in
            [link.source, link.target.id].allSatisfy {
                voters.contains($0) && !inactive.contains($0)
            }
        }
    }

    /// The voters that the quorum cannot rely on in an election.
    ///
    /// The set starts with `inactiveVoters`, such as the voters that are down or lagging. Voters with broken
    /// connections are then added until all remaining voters can connect to each other.
    ///
    /// A connection counts as broken even if only one direction fails. An election needs both directions: the candidate
    /// connects to the other voters, and these voters then connect to the elected leader.
    var unreliableVoters: Set<BrokerID> {
        var excluded = inactiveVoters
        var pairs = voterLinks.map { [$0.source, $0.target.id] }
        while let pair = pairs.first {
            let counts = pair.map { id in pairs.count { $0.contains(id) } }
            let voter = counts[0] > counts[1] ? pair[0] : pair[1]
            excluded.insert(voter)
            pairs.removeAll { $0.contains(voter) }
        }
        return excluded
    }

    /// The number of further voter failures that the quorum survives, or nil if the quorum is lost or unknown.
    var quorumTolerance: Int? {
        activeQuorum.map { max(0, $0.voters.count - unreliableVoters.count - $0.majority) }
    }

    /// Reports voters that cannot connect to each other while the quorum has a leader.
    var voterLinkFindings: [HealthFinding] {
        let links = voterLinks
        guard !quorum.isLost, !links.isEmpty else { return [] }
        let risk = quorumTolerance == 0 ? " One more failure can stop the quorum." : ""
        return [
            HealthFinding(
                .warning, .quorumMajority,
                "Some controllers cannot connect to each other, which an election requires.\(risk)",
                evidence: abbreviatedList(links.map(\.evidence)), remedies: [.connectVoters])
        ]
    }
}
