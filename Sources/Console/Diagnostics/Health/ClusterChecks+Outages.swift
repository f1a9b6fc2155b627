package import ClientRuntime
package import Model

/// The health checks for outages that block clients. Every tool reports these outages through the `HealthMonitor`.
extension ClusterChecks {
    /// Reports a metadata quorum that has no leader, and lists the nodes that are unavailable.
    static func checkQuorumLoss(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        guard snapshot.isQuorumLost else { return [] }
        var evidence: [String] = []
        var absent: Set<BrokerID> = []
        for node in snapshot.cluster.nodes {
            guard let state = unavailableReason(of: node, snapshot) else { continue }
            evidence.append("node \(node.id.rawValue) (\(node.address)) \(state)")
            absent.insert(node.id)
        }
        switch snapshot.quorum {
        case .failure: evidence.append("no active controller responded to DescribeQuorum")
        case .success(let quorum):
            let voters = quorum.absentVoters
            absent.formUnion(voters)
            evidence.append("\(voters.count) of \(quorum.voters.count) voters do not fetch")
        }
        let action =
            absent.isEmpty
            ? "start the controllers that are down, or restore the network to them"
            : "start or resume node \(brokerIDList(absent)) and any other controller that is down"
        return [
            HealthFinding(
                .error, "quorum-majority",
                "The metadata quorum has no leader: topics cannot be created or changed, and "
                    + "failed partition leaders are not replaced.",
                evidence: evidence.joined(separator: "; "),
                remedy: "\(action); a majority of the controllers must run and reach each other; "
                    + "if a majority is lost for good, stop a surviving node and run "
                    + "martlet storage recover-quorum -c FILE --dry-run")
        ]
    }

    private static func unavailableReason(of node: NodeDescription, _ snapshot: ClusterSnapshot)
        -> String?
    {
        if node.isFenced { return "is fenced" }
        switch snapshot.reachability[node.id] ?? .notProbed {
        case .down: return "is down or unreachable"
        case .unresponsive: return "accepts connections but does not respond"
        case .reachable, .notProbed, .advertisedAddressUnreachable, .otherCluster, .otherNode:
            return nil
        }
    }

    /// Reports brokers that serve clients but are disconnected from a working quorum.
    static func checkIsolatedBrokers(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        snapshot.isolatedBrokers.map { id in
            HealthFinding(
                .error, "isolated-broker",
                "Broker \(id.rawValue) cannot reach the active controller: its metadata may be stale.",
                evidence: "DescribeQuorum fails through this broker and succeeds through others",
                remedy: "check the network from broker \(id.rawValue) to the controller listeners, "
                    + "and read its log")
        }
    }

    /// Returns a message fragment that lists the partitions that an unavailable broker still leads, or "" if it leads
    /// none.
    static func staleLeadershipText(of broker: BrokerID, _ snapshot: ClusterSnapshot) -> String {
        let led = snapshot.partitions.filter { $0.partition.leader == broker }.map {
            TopicPartition($0.topic.description.name, $0.partition.partition)
        }
        return led.isEmpty
            ? "" : "; the metadata still lists the broker as the leader of \(abbreviatedList(led))"
    }

    /// Reports that no server responded.
    package static func noResponseFinding(_ failures: [ProbeRound.Failure]) -> HealthFinding {
        let isFrozen = failures.allSatisfy(\.error.isTimeout)
        return HealthFinding(
            .error, "no-broker",
            isFrozen
                ? "No broker responds, although connections are accepted: the server is frozen, "
                    + "overloaded or not a Kafka broker."
                : "No broker is reachable.",
            evidence: failures.map { "\($0.address): \($0.error.probeReason)" }
                .joined(separator: "; "),
            remedy: remedyForUnreachableServers(after: failures.map(\.error)))
    }

    /// The remedy for a tool that cannot connect to any bootstrap server.
    package static func remedyForUnreachableServers(after errors: [ClientError]) -> String {
        let quorumHint =
            "a broker serves only after it has registered with a controller, so if its process is running, read "
            + "the quorumUnavailable events in its log"
        guard !errors.allSatisfy(\.isTimeout) else {
            return
                "resume or restart the broker's process, or list more brokers in --bootstrap-server; \(quorumHint)"
        }
        // The remedy mentions security settings only if a server has accepted the connection.
        let isRefused = errors.allSatisfy { $0.probeReason.hasSuffix("Connection refused") }
        return "check the host and port, list the other brokers in --bootstrap-server or "
            + "MARTLET_BOOTSTRAP_SERVER, or start the brokers (`martlet up` starts a local cluster); \(quorumHint)"
            + (isRefused
                ? ""
                : "; a SASL or TLS listener also requires security.protocol in the client configuration")
    }
}

extension ClusterSnapshot {
    /// True if no controller is active, or if the active controller has lost its majority and is about to resign.
    package var isQuorumLost: Bool {
        switch quorum {
        case .failure(let error): error.indicatesNoController
        case .success(let quorum):
            quorum.leaderID == .none || quorum.absentVoters.count * 2 >= max(quorum.voters.count, 1)
        }
    }
}

extension QuorumDescription {
    /// The time without a fetch after which a quorum replica is considered absent. A running replica fetches at least
    /// every 500 ms.
    static let fetchTimeout = Duration.milliseconds(1_500)

    /// The time since a voter or observer last fetched, by the leader's clock, or nil if that time is unknown.
    func timeSinceFetch(of id: BrokerID) -> Duration? {
        let replicas = voters + observers
        // Ignore negative timestamps, because such a value from the server could overflow the subtraction.
        let times = replicas.filter { $0.lastFetch.rawValue >= 0 }
        guard let now = times.map(\.lastFetch).max(),
            let last = times.filter({ $0.id == id }).map(\.lastFetch).max()
        else { return nil }
        return now - last
    }

    /// The followers that have not fetched recently. Empty if the response has no timestamps (version 0).
    package var absentVoters: [BrokerID] {
        guard timeSinceFetch(of: leaderID) != nil else { return [] }
        return voters.map(\.id).filter { id in
            id != leaderID && timeSinceFetch(of: id).map { $0 > Self.fetchTimeout } ?? true
        }
    }
}

extension ClientError {
    /// True if the server accepted the connection but did not respond in time.
    package var isTimeout: Bool {
        switch self {
        case .unresponsive, .timedOut: true
        default: false
        }
    }

    /// True if a DescribeQuorum request that failed with this error found no active controller. Other errors,
    /// such as a missing ACL or an old server, leave the quorum's state unknown.
    var indicatesNoController: Bool {
        switch self {
        case .unresponsive, .timedOut, .disconnected: true
        case .rejected(let code, _):
            [.notLeaderOrFollower, .notController, .leaderNotAvailable, .requestTimedOut]
                .contains(code)
        default: false
        }
    }

    /// The cause of a failed probe request, without the server's address.
    package var probeReason: String {
        switch self {
        case .disconnected(_, let cause): cause
        case .unresponsive(_, let limit):
            "no response within \((Double(limit.inMilliseconds) / 100).rounded() / 10) s"
        default: description
        }
    }
}
