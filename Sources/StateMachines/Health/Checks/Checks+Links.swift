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
    /// The grace period after a node has started. During this period, the health checks ignore reports that the node is
    /// unreachable, because these reports may date from before the start.
    private static let probedUptimeMin = Duration.seconds(10)

    private func brokenLinks(to listener: UnreachablePeer.Listener) -> [BrokenLink] {
        let nodes = observedNodes
        let starting = Set(nodes.filter { $0.uptime < Self.probedUptimeMin }.map(\.id))
        return nodes.flatMap { node in
            node.unreachablePeers.filter { $0.listener == listener && !starting.contains($0.id) }
                .map { BrokenLink(source: node.id, target: $0) }
        }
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

    private func isServing(_ id: BrokerID) -> Bool {
        guard let broker = broker(id), !broker.isFenced, broker.problem == nil else { return false }
        return [.reachable, .notProbed].contains(broker.reachability)
    }

    // MARK: Voters

    /// The failed connections between voters. The list omits the connections from or to a voter that is already known
    /// to be inactive.
    var voterLinks: [BrokenLink] {
        let inactive = inactiveVoters
        return brokenLinks(to: .controller).filter {
            !inactive.contains($0.source) && !inactive.contains($0.target.id)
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
