internal import Client
internal import ClientAdmin
internal import Model

/// The findings of one probe round, classified by how soon a tool reports them.
package struct HealthAssessment: Sendable {
    /// Failures that the probe inferred from connection errors and timeouts. A normal failover causes these
    /// briefly, so they are reported only if they persist.
    package var suspected: [HealthFinding] = []
    /// The health findings about brokers that the controller has fenced. Clients are not necessarily affected.
    var fenced: [HealthFinding] = []
    /// The health findings about partitions that are unavailable according to the controller.
    package var unavailable: [HealthFinding] = []
    var isQuorumLost = false

    /// All health findings, with root causes before their consequences.
    package var all: [HealthFinding] { suspected + fenced + unavailable }
}

extension HealthAssessment {
    package init(_ outcome: ClusterProbe.Outcome) {
        self.init()
        switch outcome {
        case .rejected: break
        case .unreachable(let failures): suspected = [ClusterChecks.noResponseFinding(failures)]
        case .snapshot(let snapshot) where snapshot.isQuorumLost:
            // This finding names the unavailable nodes. The partition metadata is stale.
            suspected = ClusterChecks.quorumLoss(snapshot)
            isQuorumLost = true
        case .snapshot(let snapshot):
            let brokers = ClusterChecks.checkListeners(snapshot)
            suspected =
                brokers.filter { $0.check != "fenced-broker" }
                + ClusterChecks.checkIsolatedBrokers(snapshot)
                + ClusterChecks.excessiveReplicationConfigs(snapshot, snapshot.cluster.nodes.count)
            fenced = brokers.filter { $0.check == "fenced-broker" }
            unavailable =
                ClusterChecks.checkOfflinePartitions(snapshot)
                + ClusterChecks.checkUnderReplicatedPartitions(snapshot).filter {
                    $0.check == "below-min-isr"
                }
        }
    }
}

/// The state machine that decides what the `HealthMonitor` prints, and when. It performs no I/O.
struct HealthTracker: Sendable {
    /// The maximum number of findings that are printed after one probe round.
    static let findingsMax = 5
    /// The maximum number of findings that are remembered as printed. Further ones are not printed until the
    /// cluster has recovered.
    static let reportedMax = 50

    private let started: Instant
    /// The time since which every probe round has found a suspected failure.
    private var suspectedSince: Instant?
    private var reported: Set<String> = []

    /// True while a suspected failure is too recent to be reported.
    private(set) var isConfirming = false

    init(started: Instant) { self.started = started }

    /// Processes the health findings of a probe round and returns the lines to print. Each finding is printed once per
    /// outage.
    mutating func record(
        _ assessment: HealthAssessment, from start: Instant, to end: Instant
    ) -> [String] {
        suspectedSince = assessment.suspected.isEmpty ? nil : suspectedSince ?? start
        isConfirming = suspectedSince.map { end - $0 < ClusterProbe.confirmationTime } ?? false
        guard !isConfirming else { return [] }
        let findings = assessment.all
        guard !findings.isEmpty else {
            defer { reported = [] }
            return reported.isEmpty ? [] : ["info: The cluster has recovered."]
        }
        // A fenced broker alone does not concern a command that finishes promptly.
        let isOnlyFenced = findings.count == assessment.fenced.count
        if isOnlyFenced, end - started < ClusterProbe.confirmationTime { return [] }
        var lines: [String] = []
        let fresh = findings.filter { !reported.contains($0.problem) }
        for finding in fresh.prefix(Self.findingsMax) where reported.count < Self.reportedMax {
            reported.insert(finding.problem)
            // The command continues, so the finding is a warning here.
            lines +=
                HealthFinding(
                    .warning, finding.check, finding.problem, evidence: finding.evidence,
                    remedy: finding.remedy
                ).lines
        }
        return lines
    }
}
