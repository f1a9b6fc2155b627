internal import Broker
internal import Health
internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// Verifies the health checks by comparing their reports with the actual state of the simulated cluster
/// (docs/design/health.md). This class assumes that the clients can reach every running broker.
///
/// `Invariant.outagesAreReported` requires the health checks to report the cause of each of these situations:
///
/// - Clients have been unable to write or read for `outageMax`.
/// - Acknowledged records are missing.
/// - The quorum has at least three voters, but one more failure would stop it.
///
/// `Invariant.findingsEnd` requires the reported problems to disappear within `recoveryMax` after the last fault. Only
/// problems that an operator has to fix may remain.
final class HealthOracle {
    static let outageMax = Duration.seconds(30)
    static let recoveryMax = Duration.seconds(60)
    /// The longest time that clients are expected to need to notice that the cluster has recovered. During this time,
    /// the clients still see an outage, but the health checks are allowed to report no problem.
    private static let clientDelay = Duration.seconds(10)
    private static let interval = Duration.seconds(1)

    /// A kind of outage that the health checks must report if it persists.
    private enum Outage: Hashable {
        case writes(Identifier)
        case reads(Identifier)
        case missingRecords(TopicPartition)
        case fragileQuorum
    }

    private let cluster: SimulatedCluster
    private let watched: [Workload]
    /// For each current outage, its start time and the latest time at which the health checks reported its cause.
    private var outages: [Outage: (since: Instant, explained: Instant?)] = [:]
    /// The end offset of the acknowledged records (`written`) and of the consumed records (`read`) of each partition,
    /// with the time at which that offset last changed.
    private var written: [TopicPartition: (end: Offset, at: Instant)] = [:]
    private var read: [TopicPartition: (end: Offset, at: Instant)] = [:]
    private var partitionsWithLostRecords: [TopicPartition] = []
    /// The number of times that the health checks have correctly reported a long outage. An outage is long if it has
    /// lasted for at least `outageMax`.
    private(set) var confirmedCount = 0

    /// Starts to watch the cluster.
    ///
    /// - Parameter workloads: The workloads to watch. Each workload must have a producer with `acks=all`, and a
    ///   consumer that was started with `startReading`.
    init(watching workloads: [Workload], on cluster: SimulatedCluster) {
        (self.cluster, watched) = (cluster, workloads)
        scheduleCheck()
    }

    /// Notes that a partition's log has lost acknowledged records.
    func recordsLost(in partition: TopicPartition) { partitionsWithLostRecords.append(partition) }

    private func scheduleCheck() {
        cluster.time.schedule(after: Self.interval) { [weak self] in
            self?.check()
            self?.scheduleCheck()
        }
    }

    // MARK: Outages are reported

    private func check() {
        let now = cluster.time.now
        let current = currentOutages(at: now)
        outages = outages.filter { outage, _ in current.contains { $0.outage == outage } }
        for (outage, since, partitions) in current {
            var state = outages[outage] ?? (now, nil)
            defer { outages[outage] = state }
            state.since = since ?? state.since
            guard now - state.since >= Self.outageMax - Self.clientDelay else { continue }
            // Check that the health report informs the operator about the outage. If no broker responds, `report` is
            // nil. This case passes the check too, because the operator sees that the cluster is unreachable.
            let report = cluster.observeHealth().map(HealthReport.init)
            if report.map({ explains($0, outage, partitions) }) ?? true { state.explained = now }
            guard now - state.since >= Self.outageMax else { continue }
            if state.explained.map({ now - $0 <= Self.clientDelay }) == true {
                confirmedCount += 1
            } else {
                cluster.checker.report(
                    .outagesAreReported,
                    "\(outage) \(partitions) has lasted for \(Self.outageMax), but the verdict is "
                        + "\(report?.verdict ?? .unavailable) with \(Self.list(report?.problems ?? []))"
                )
            }
        }
    }

    private func explains(_ report: HealthReport, _ outage: Outage, _ partitions: [TopicPartition])
        -> Bool
    {
        switch outage {
        case .fragileQuorum:
            return report.quorumTolerance ?? 0 == 0
                && report.problems.contains {
                    $0.isOf(.quorumMajority, .voterReplaced, .voterBehind)
                }
        case .missingRecords(let partition):
            // The health checks cannot detect lost records while the broker that had the records is down. The report
            // therefore does not have to mention the loss. It only has to list some problem for this partition other
            // than `writesFailing` and `readsFailing`.
            return report.problems.contains {
                $0.partitions.contains(partition) && !$0.isOf(.writesFailing, .readsFailing)
            }
        case .writes, .reads:
            var hosts = Set(partitions.flatMap { cluster.checker.inSync($0) })
            // If consumers fetch from followers, a reported problem on any broker can explain why reads fail. For
            // example, a consumer may still fetch from an isolated follower that has not learned of its removal from
            // the ISR.
            if case .reads = outage, cluster.plan.fetchesFromFollowers {
                hosts.formUnion(cluster.brokers.map(\.id))
            }
            return report.problems.contains {
                $0.severity == .error && $0.narrowed(to: Set(partitions), on: hosts) != nil
            }
        }
    }

    /// Returns the current outages. If reads or writes have stalled, `since` is the time at which the clients stopped
    /// making progress. For all other outages, `since` is nil.
    private func currentOutages(at now: Instant)
        -> [(outage: Outage, since: Instant?, partitions: [TopicPartition])]
    {
        var found: [(outage: Outage, since: Instant?, partitions: [TopicPartition])] = []
        for workload in watched {
            for partition in workload.partitions {
                let (end, consumed) = (
                    workload.history.end(of: partition), workload.history.readEnd(of: partition)
                )
                if written[partition]?.end != end || workload.isIdle {
                    written[partition] = (end, now)
                }
                if read[partition]?.end != consumed || consumed >= end {
                    read[partition] = (consumed, now)
                }
            }
            // Treat every stalled partition as a possible cause of the outage. One blocked partition can fill the
            // producer's buffer, which stalls the other partitions too.
            for (outage, progress) in [
                (Outage.writes(workload.topic), written), (.reads(workload.topic), read),
            ] {
                let stalled = workload.partitions.filter {
                    now - (progress[$0]?.at ?? now) >= Self.clientDelay
                }
                let since = stalled.compactMap { progress[$0]?.at }.min()
                if since != nil { found.append((outage, since, stalled)) }
            }
        }
        found += partitionsWithLostRecords.map { (.missingRecords($0), nil, [$0]) }
        if isQuorumFragile { found.append((.fragileQuorum, nil, [])) }
        return found
    }

    /// The simulated node for each voter in the quorum leader's current voter set. An element is nil if that voter's
    /// disk was replaced.
    private var voters: [SimulatedNode?] {
        var keys: [ReplicaKey] = []
        cluster.controller?.runOnQuorumLoop { keys = $0.quorumVoters }
        return keys.map { key in
            cluster.nodes.first {
                $0.id == key.id && [.zero, $0.directoryID].contains(key.directoryID)
            }
        }
    }

    /// True if the quorum has at least three voters, but would stop if one more of them failed.
    private var isQuorumFragile: Bool {
        guard let leader = cluster.controller else { return false }
        let (voters, network) = (voters, cluster.network)
        func areConnected(_ one: SimulatedNode, _ other: SimulatedNode) -> Bool {
            !network.isCut(from: one.host, to: other.host)
                && !network.isCut(from: other.host, to: one.host)
        }
        let majority = voters.count / 2 + 1
        let working = voters.compactMap { $0 }.filter {
            $0.isRunning && !$0.isPaused && !$0.disk.isHanging && areConnected($0, leader)
        }
        let followers = working.filter { $0 !== leader }
        let hasSuccessor = followers.contains { candidate in
            followers.count { areConnected($0, candidate) } >= majority
        }
        return voters.count >= 3 && (working.count <= majority || !hasSuccessor)
    }

    // MARK: Findings end

    /// Advances time until the health checks report no unexpected problem. Call this method after all faults have been
    /// healed.
    ///
    /// - Parameter mayHaveLostRecords: Returns true for a partition whose committed records may have been lost.
    @discardableResult
    func checkRecovery(mayHaveLostRecords: (TopicPartition) -> Bool = { _ in false }) -> Bool {
        let deadline = cluster.time.now + Self.recoveryMax
        while !cluster.time.isHalted {
            let hasReplacedVoter = voters.contains { $0 == nil }
            let hasSkewedClock = cluster.nodes.contains { $0.clock.skew != .zero }
            let problems = cluster.observeHealth().map { HealthReport($0).problems }
            let unexpected = problems?.filter { finding in
                if finding.isOf(.voterReplaced) { return !hasReplacedVoter }
                if finding.isOf(.quorumSize) { return voters.count != 2 }
                if finding.isOf(.clockSkew) { return !hasSkewedClock }
                guard finding.isOf(.setAside, .lostRecords) else { return true }
                return !partitionsWithIntactJournal(in: finding).allSatisfy {
                    partitionsWithLostRecords.contains($0) || mayHaveLostRecords($0)
                        || isConfirmed(finding, in: $0)
                }
            }
            if unexpected?.isEmpty == true { return true }
            guard cluster.time.now < deadline else {
                cluster.checker.report(
                    .findingsEnd,
                    "\(Self.recoveryMax) after the last fault: "
                        + (unexpected.map(Self.list) ?? "no broker responds"))
                return false
            }
            cluster.time.advance(Self.interval / 4)
        }
        return false
    }

    /// Returns true if a health check had a valid reason to report `finding` for this partition. The finding is of one
    /// of two kinds:
    ///
    /// - A leader has lost records. This report is valid if a replica lost the end of its log, and became the leader
    ///   before it had fetched these records again.
    /// - A broker has removed records from its log, but has kept them on disk. `mayHaveSetRecordsAside` checks this
    ///   report.
    private func isConfirmed(_ finding: HealthFinding, in partition: TopicPartition) -> Bool {
        finding.isOf(.lostRecords)
            ? cluster.checker.hadLeaderWithLostEnd(in: partition)
            : mayHaveSetRecordsAside(partition, finding)
    }

    /// Returns true if a broker may have had a valid reason to set records aside, that is, to remove them from its log
    /// but keep them on disk. A broker does this as a precaution in two cases:
    ///
    /// - After an unclean election, a follower cannot determine whether the records that it truncates were committed.
    /// - After a reassignment, a broker that loads a metadata snapshot cannot determine whether its replica was moved
    ///   away or whether the assignment was lost.
    ///
    /// This method does not check whether records were really lost. The simulation's replication invariants check that.
    private func mayHaveSetRecordsAside(_ partition: TopicPartition, _ finding: HealthFinding)
        -> Bool
    {
        cluster.checker.hadUncleanElection(in: partition)
            || cluster.checker.hasRemovedReplicas(partition)
                && finding.evidence.contains("stray-log")
    }

    /// Returns the partitions for which the caller must verify the data loss warning `finding`.
    ///
    /// The result omits a partition if its leader has reported a missing journal. Such a leader cannot rule out a data
    /// loss, so its warning is justified even if no record was lost.
    private func partitionsWithIntactJournal(in finding: HealthFinding) -> [TopicPartition] {
        finding.partitions.filter { !finding.evidence.contains("\($0) (missing-journal)") }
    }

    private static func list(_ findings: [HealthFinding]) -> String {
        let texts = findings.map { "[\($0.check)] \($0.problem) (\($0.evidence))" }
        return texts.isEmpty ? "no finding" : texts.joined(separator: " ")
    }
}

/// Adds `HealthOracle`, which verifies the results of the health checks, to the randomized (swarm) simulations.
///
/// Random faults normally end within seconds, which is too short for the health checks to report them. The oracle
/// therefore prolongs some faults until the health checks are required to report them.
extension HealthOracle: SwarmPart {
    /// If a client has made no progress for this long, `HealthOracle` assumes that an outage may have started.
    private static let stallMin = Duration.seconds(2)

    /// Injects the fault `lastingOutage`: advances the simulated time while the current faults stay active. Returns
    /// true if `HealthOracle` confirms an outage during that time.
    ///
    /// The method stops advancing the time in any of these cases:
    ///
    /// - An outage is confirmed.
    /// - About `outageMax` has passed.
    /// - An outage is unlikely, because the clients are making progress and the quorum is not close to losing its
    ///   majority.
    func inject(_ fault: Fault) -> Bool {
        guard fault == .lastingOutage, confirmedCount == 0 else { return false }
        cluster.time.advance(Self.stallMin + Self.interval)
        let deadline = cluster.time.now + Self.outageMax + Self.interval
        while isOutageLikely, confirmedCount == 0, cluster.time.now < deadline,
            !cluster.time.isHalted
        {
            cluster.time.advance(Self.interval)
        }
        return confirmedCount > 0
    }

    private var isOutageLikely: Bool {
        let oldest = (Array(written.values) + read.values).map(\.at).min() ?? cluster.time.now
        return cluster.time.now - oldest >= Self.stallMin || isQuorumFragile
    }
}
