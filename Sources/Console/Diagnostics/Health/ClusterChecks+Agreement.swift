package import ClientRuntime
package import Model
internal import WireMessages

/// The responses that one server returned during one round of a `ClusterProbe`.
struct ServerResponses: Sendable {
    let address: ServerAddress
    let cluster: ClusterDescription
    /// The quorum as described through this server, or nil if the request failed.
    var quorum: QuorumDescription?
}

/// The checks that compare the responses of several servers (decision 0151). One server's response cannot show that
/// another server belongs to a different cluster, follows a different controller, or has a different metadata log.
extension ClusterChecks {
    /// Reports servers that disagree about the cluster, and brokers that report a problem of their own.
    static func checkAgreement(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let members = snapshot.views.filter { $0.cluster.clusterID == snapshot.cluster.clusterID }
        return checkClusterIDs(snapshot) + checkQuorumAgreement(members)
            + checkMetadataAgreement(members)
            + checkBrokerHealthReports(snapshot)
    }

    /// Reports bootstrap servers that belong to another cluster. Advertised addresses are left to `checkListeners`.
    private static func checkClusterIDs(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let advertised = snapshot.unfencedBrokers.map(\.address)
        let foreign = snapshot.views.filter {
            $0.cluster.clusterID != snapshot.cluster.clusterID && !advertised.contains($0.address)
        }
        guard !foreign.isEmpty else { return [] }
        return [
            HealthFinding(
                .error, "cluster-id-mismatch",
                "The bootstrap servers belong to different clusters.",
                evidence: "this report describes cluster \(snapshot.cluster.clusterID); "
                    + foreign.map { "\($0.address) belongs to cluster \($0.cluster.clusterID)" }
                    .joined(separator: "; "),
                remedy:
                    "correct the list of bootstrap servers, or find out which node was formatted with a "
                    + "new cluster ID")
        ]
    }

    private static func checkQuorumAgreement(_ views: [ServerResponses]) -> [HealthFinding] {
        let quorums = views.compactMap { view -> (address: ServerAddress, summary: String)? in
            guard let quorum = view.quorum, quorum.leaderID != .none else { return nil }
            let summary =
                "leader \(quorum.leaderID.rawValue), epoch \(quorum.leaderEpoch.rawValue), "
                + "voters \(brokerIDList(Set(quorum.voters.map(\.id))))"
            return (view.address, summary)
        }
        guard Set(quorums.map(\.summary)).count > 1 else { return [] }
        return [
            HealthFinding(
                .error, "quorum-disagreement",
                "The servers disagree about the metadata quorum: its leader keeps changing, or two quorums use "
                    + "the same cluster ID.",
                evidence: quorums.map { "\($0.address): \($0.summary)" }.joined(separator: "; "),
                remedy:
                    "read the controllers' logs and compare their quorum settings; if there are two "
                    + "quorums, stop the quorum that lacks your topics, and do not delete any directory"
            )
        ]
    }

    private static func checkMetadataAgreement(_ views: [ServerResponses]) -> [HealthFinding] {
        let reports = views.compactMap(\.cluster.healthReport)
        for first in reports where first.metadataOffset >= .zero {
            let other = reports.first {
                $0.metadataOffset == first.metadataOffset
                    && $0.metadataDigest != first.metadataDigest
            }
            guard let other else { continue }
            return [
                HealthFinding(
                    .error, "metadata-divergence",
                    "Nodes \(first.brokerID.rawValue) and \(other.brokerID.rawValue) have different metadata logs.",
                    evidence:
                        "the nodes' topics or broker registrations differ at offset \(first.metadataOffset.rawValue)"
                        + ", possibly because most controllers were reformatted or restored from a backup",
                    remedy:
                        "list the topics on each node, and stop the nodes on which topics are missing; "
                        + "do not delete any data directory")
            ]
        }
        return []
    }

    /// Reports the unfenced brokers whose own health report shows that they cannot serve requests.
    private static func checkBrokerHealthReports(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        snapshot.examinedNodes.filter { !$0.isFenced }.compactMap { broker in
            guard let problem = snapshot.reportedProblem(of: broker.id) else { return nil }
            return HealthFinding(
                .error, "broker-not-ready",
                "Broker \(broker.id.rawValue) reports that it cannot serve requests.",
                evidence: problem, remedy: "read the log of broker \(broker.id.rawValue)")
        }
    }

    /// Reports voters that fetch from the quorum leader but do not catch up with its log.
    package static func checkLaggingVoters(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        guard !snapshot.isQuorumLost, case .success(let quorum) = snapshot.quorum else { return [] }
        return quorum.laggingVoters.map { voter in
            HealthFinding(
                .warning, "voter-behind",
                "Controller \(voter.id.rawValue) fetches from the quorum leader, but does not catch up with its log.",
                evidence:
                    "the controller's log ends at offset \(voter.logEndOffset.rawValue), and the high watermark is "
                    + "\(quorum.highWatermark.rawValue)",
                remedy: "read the log of controller \(voter.id.rawValue), and check its disk")
        }
    }
}

extension ClusterSnapshot {
    /// The number of partitions whose leader reports that it has no usable log.
    package var unusableLogCount: Int {
        unfencedBrokers.reduce(0) { $0 + (healthReport(of: $1.id)?.unusableLogCount ?? 0) }
    }

    private func healthReport(of broker: BrokerID) -> BrokerHealthReport? {
        views.filter { $0.cluster.clusterID == cluster.clusterID }.compactMap(
            \.cluster.healthReport
        )
        .first { $0.brokerID == broker }
    }

    /// Returns the problem in a broker's own health report, or nil if the report has no problem.
    ///
    /// Stale metadata counts as a problem only if no other finding explains it.
    package func reportedProblem(of broker: BrokerID) -> String? {
        guard let report = healthReport(of: broker) else { return nil }
        if let problem = report.problem { return problem }
        guard report.isMetadataStale, let age = report.metadataAge, !isQuorumLost,
            !isolatedBrokers.contains(broker)
        else { return nil }
        return "it has not confirmed its metadata with a controller for \(age.tenthsOfSeconds) s"
    }
}

extension QuorumDescription {
    /// How long a fetching voter may stay behind the high watermark before it is reported, in milliseconds.
    private static let lagTimeoutMs: Int64 = 5_000

    /// The voters that are still fetching, but have been behind the leader for longer than `lagTimeoutMs`.
    package var laggingVoters: [QuorumReplica] {
        let absent = absentVoters
        return voters.filter { voter in
            // Clamp the timestamps to zero, because a negative value from the server could overflow the subtraction.
            voter.id != leaderID && !absent.contains(voter.id) && voter.logEndOffset < highWatermark
                && max(voter.lastFetch.rawValue, 0) - max(voter.lastCaughtUp.rawValue, 0)
                    > Self.lagTimeoutMs
        }
    }
}

extension Duration {
    /// The duration in seconds with one decimal place, such as `0.2`.
    var tenthsOfSeconds: String { "\(inMilliseconds / 1_000).\(inMilliseconds % 1_000 / 100)" }
}
