internal import ClientRuntime
internal import Model

/// The health checks of a running cluster. Each check is a pure function from `ClusterSnapshot` to findings.
package enum ClusterChecks {
    /// Runs all checks and returns their findings, with causes before their consequences.
    package static func findings(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let checks = [
            checkQuorumLoss, checkListeners, checkIsolatedBrokers, checkAgreement,
            checkLogDirectories,
            checkQuorum, checkLaggingVoters, checkDuplicateIDs, checkTopicListingFailure,
            checkOfflinePartitions,
            checkUnderReplicatedPartitions, checkReplicationSettings, checkClockSkew,
            checkSetAsideRecords, checkTieredStorage,
        ]
        return checks.flatMap { $0(snapshot) }
    }

    /// Reports that the topics could not be examined, so that missing data is not mistaken for a healthy cluster.
    package static func checkTopicListingFailure(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        guard let failure = snapshot.topicsFailure else { return [] }
        return [
            HealthFinding(
                .error, "topics-unknown",
                "The topics could not be listed, so their partitions were not checked.",
                evidence: failure.description,
                remedy: "fix the other findings, then run the check again")
        ]
    }

    // MARK: Listeners

    /// Reports brokers that are fenced or that do not respond at their advertised address.
    static func checkListeners(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        snapshot.examinedNodes.compactMap { node in
            let id = node.id.rawValue
            let address = node.address.description
            if node.isFenced {
                let evidence =
                    snapshot.isQuorumLost
                    ? "the broker was fenced before the quorum lost its leader"
                    : "the controller receives no heartbeats from the broker"
                return HealthFinding(
                    .error, "fenced-broker",
                    "Broker \(id) is fenced: it is down, frozen, disconnected or still starting.",
                    evidence: "\(evidence) (\(address))",
                    remedy:
                        "start broker \(id), or read its log; if the broker will not return, run martlet cluster "
                        + "decommission --id \(id)")
            }
            switch snapshot.reachability[node.id] ?? .notProbed {
            case .reachable, .notProbed: return nil
            case .down(let reason):
                return HealthFinding(
                    .error, "broker-down", "Broker \(id) is down or unreachable.",
                    evidence: "\(address): \(reason)" + staleLeadershipText(of: node.id, snapshot),
                    remedy:
                        "start broker \(id); if the broker is running, read its log and check the "
                        + "network path to \(address)")
            case .advertisedAddressUnreachable(let reason):
                return HealthFinding(
                    .error, "advertised-listener",
                    "Broker \(id) is running, but its advertised address is unreachable from here.",
                    evidence: "\(address): \(reason)",
                    remedy:
                        "set advertised.listeners of broker \(id) to an address that this machine "
                        + "reaches, or publish or open the broker's port")
            case .unresponsive(let reason):
                return HealthFinding(
                    .error, "silent-broker",
                    "Broker \(id) accepts connections but does not respond: it is frozen or overloaded.",
                    evidence: "\(address): \(reason)" + staleLeadershipText(of: node.id, snapshot),
                    remedy: "check the process of broker \(id), its log and its disks, and restart "
                        + "the broker if it does not recover")
            case .otherCluster(let cluster):
                return HealthFinding(
                    .error, "advertised-listener",
                    "The address that broker \(id) advertises leads to another cluster.",
                    evidence: "\(address) belongs to cluster \(cluster), broker \(id) to "
                        + snapshot.cluster.clusterID,
                    remedy: "correct advertised.listeners of broker \(id)")
            case .otherNode:
                return HealthFinding(
                    .error, "advertised-listener",
                    "The address that broker \(id) advertises leads to another broker.",
                    evidence: "the server at \(address) is not broker \(id)",
                    remedy:
                        "give each broker its own advertised.listeners; brokers that share a host "
                        + "need different ports")
            }
        }
    }

    // MARK: Quorum

    /// The time without a fetch, in milliseconds, after which a voter is considered unavailable.
    private static let voterFetchTimeoutMs: Int64 = 10_000

    /// Checks the voters of a quorum that has a leader. `checkQuorumLoss` reports a quorum without a leader.
    static func checkQuorum(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        guard !snapshot.isQuorumLost else { return [] }
        let quorum: QuorumDescription
        switch snapshot.quorum {
        case .failure(let error):
            return [
                HealthFinding(
                    .note, "quorum-unknown", "The metadata quorum was not examined.",
                    evidence: error.description,
                    remedy: "use a principal that has the Describe permission on the cluster")
            ]
        case .success(let described): quorum = described
        }
        // Fetch times come from the leader's clock, so compare them with each other and not with the local clock.
        let now = quorum.voters.map(\.lastFetch.rawValue).max() ?? -1
        let absent = quorum.voters.filter { voter in
            voter.id != quorum.leaderID && now - voter.lastFetch.rawValue > voterFetchTimeoutMs
        }
        return voterFindings(quorum, absent)
    }

    private static func voterFindings(
        _ quorum: QuorumDescription, _ absent: [QuorumReplica]
    ) -> [HealthFinding] {
        var findings: [HealthFinding] = []
        let count = quorum.voters.count
        let majority = count / 2 + 1
        let present = count - absent.count
        if !absent.isEmpty {
            let ids = absent.map { String($0.id.rawValue) }.joined(separator: ", ")
            findings.append(
                HealthFinding(
                    present > majority ? .warning : .error, "quorum-majority",
                    present > majority
                        ? "Controller \(ids) is not fetching from the quorum leader."
                        : "Controller \(ids) is not fetching. One more failure will stop the quorum.",
                    evidence: "\(present) of \(count) voters are active, \(majority) are needed; "
                        + "last fetches: "
                        + absent.map { "\($0.id.rawValue) at \($0.lastFetch.rawValue)" }
                        .joined(separator: ", "),
                    remedy: "start controller \(ids), or read its log"))
        }
        if count == 1 {
            findings.append(
                HealthFinding(
                    .warning, "quorum-size", "The quorum is a single controller.",
                    evidence: "voters: \(quorum.leaderID.rawValue)",
                    remedy: "run three controllers to tolerate one failure"))
        } else if count % 2 == 0 {
            findings.append(
                HealthFinding(
                    .warning, "quorum-size",
                    "An even number of voters tolerates no more failures than one voter fewer.",
                    evidence: "\(count) voters, \(majority) are needed",
                    remedy: "run \(count - 1) or \(count + 1) controllers"))
        }
        return findings
    }

    // MARK: Clocks

    /// The largest clock skew that is not reported.
    private static let skewMax = Duration.seconds(5)
    /// How far in the future a record timestamp may be before it is reported.
    private static let maxFutureTimestampSkew = Duration.minutes(1)

    static func checkClockSkew(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        var findings: [HealthFinding] = []
        if case .success(let quorum) = snapshot.quorum,
            let leader = quorum.voters.first(where: { $0.id == quorum.leaderID }),
            leader.lastFetch.rawValue > 0
        {
            let skew = leader.lastFetch - snapshot.now
            if skew > skewMax || skew < .zero - skewMax {
                findings.append(
                    HealthFinding(
                        .warning, "clock-skew",
                        "The clocks of controller \(quorum.leaderID.rawValue) and this machine differ.",
                        evidence: "controller time \(leader.lastFetch.rawValue), local time "
                            + "\(snapshot.now.rawValue): \(skew.inMilliseconds) ms",
                        remedy: "synchronize both clocks with NTP"))
            }
        }
        let ahead = snapshot.maxTimestamps.filter {
            $0.time - snapshot.now > maxFutureTimestampSkew
        }
        if let worst = ahead.max(by: { $0.time < $1.time }) {
            let seconds = (worst.time - snapshot.now).inMilliseconds / 1000
            findings.append(
                HealthFinding(
                    .warning, "clock-skew",
                    "\(ahead.count == 1 ? "A partition has" : "\(ahead.count) partitions have") records "
                        + "with future timestamps: time-based retention will keep them too long.",
                    evidence:
                        "\(worst.partition) has a timestamp \(seconds) s ahead of this machine",
                    remedy: "correct the clock of the producer, or limit "
                        + "message.timestamp.after.max.ms"))
        }
        return findings
    }
}
