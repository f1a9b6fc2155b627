public import Model
package import TextFormats

/// A problem that a health check has found, with its evidence and its remedies.
public struct HealthFinding: Hashable, Sendable {
    public enum Severity: String, Hashable, Sendable, Comparable, CaseIterable {
        /// The finding is informational, or describes a risky setting that the operator may have chosen deliberately.
        case note
        /// Client requests succeed, but redundancy is reduced, a failure is expected, or a part of the cluster could
        /// not be observed.
        case warning
        /// Client requests fail, or acknowledged records are missing.
        case error

        public static func < (a: Severity, b: Severity) -> Bool {
            allCases.prefix { $0 != b }.contains(a)
        }
    }

    public internal(set) var severity: Severity
    /// The identifier of the check, for use in scripts.
    public let check: String
    public internal(set) var problem: String
    public let evidence: String
    /// The alternative actions that resolve the problem. The actions that keep all data come first.
    package let remedies: [Remedy]
    /// The broker that the finding is about, or nil if the finding is not about a single broker. If the value is set,
    /// the problem may affect any replica on that broker.
    public private(set) var broker: BrokerID?
    /// The affected partitions, as far as they are known.
    public private(set) var partitions: [TopicPartition] = []
    /// The time at which the reported risk is expected to become a failure, such as the expiry of a certificate.
    public private(set) var deadline: Timestamp?
    /// True if the finding reports that the state of a part of the cluster is unknown.
    package private(set) var reportsMissingHealthData = false

    private init(
        _ severity: Severity, id: String, _ problem: String, evidence: String, remedies: [Remedy]
    ) {
        (self.severity, check, self.problem, self.evidence) = (severity, id, problem, evidence)
        self.remedies = remedies.safestFirst
    }

    init(
        _ severity: Severity, _ check: HealthCheck, _ problem: String, evidence: String,
        remedies: [Remedy]
    ) {
        self.init(severity, id: check.rawValue, problem, evidence: evidence, remedies: remedies)
    }

    package init(
        _ severity: Severity, progress check: ProgressCheck, _ problem: String, evidence: String,
        remedies: [Remedy]
    ) {
        self.init(severity, id: check.rawValue, problem, evidence: evidence, remedies: remedies)
    }

    package init(
        _ severity: Severity, configuration check: ConfigurationCheck, _ problem: String,
        evidence: String, remedies: [Remedy]
    ) {
        self.init(severity, id: check.rawValue, problem, evidence: evidence, remedies: remedies)
    }

    /// Creates a finding about a part of the cluster whose state is unknown, for example because a request timed out.
    ///
    /// An unknown state does not prove that anything has failed (docs/design/health.md). The finding is therefore only
    /// a warning, and cannot make the overall health verdict worse than `unverified`. For the same reason, this
    /// initializer drops the `remedies` that discard data.
    init(unverified check: HealthCheck, _ problem: String, reason: String, remedies: [Remedy]) {
        self.init(unverifiedID: check.rawValue, problem, reason: reason, remedies: remedies)
    }

    /// Creates a finding which reports that `martlet explain` could not determine whether a partition or a consumer
    /// group is making progress.
    package init(
        unverifiedProgress check: ProgressCheck, _ problem: String, reason: String,
        remedies: [Remedy]
    ) {
        self.init(unverifiedID: check.rawValue, problem, reason: reason, remedies: remedies)
    }

    private init(unverifiedID id: String, _ problem: String, reason: String, remedies: [Remedy]) {
        let harmless = remedies.filter { !$0.discardsData }
        self.init(.warning, id: id, problem, evidence: reason, remedies: harmless)
        reportsMissingHealthData = true
    }

    /// Creates a finding about a planned migration from Apache Kafka or Kafka Connect.
    package init(
        _ severity: Severity, _ check: String, _ problem: String, evidence: String,
        remedies: [Remedy]
    ) {
        self.init(severity, id: check, problem, evidence: evidence, remedies: remedies)
    }

    /// Creates a finding about a planned migration from Apache Kafka or Kafka Connect, with a single remedy.
    package init(
        _ severity: Severity, _ check: String, _ problem: String, evidence: String, remedy: Remedy
    ) {
        self.init(severity, id: check, problem, evidence: evidence, remedies: [remedy])
    }

    /// Returns a copy of the finding that names the affected broker and the affected partitions.
    func about(broker: BrokerID? = nil, partitions: [TopicPartition] = []) -> HealthFinding {
        var finding = self
        (finding.broker, finding.partitions) = (broker, partitions)
        return finding
    }

    func due(at deadline: Timestamp?) -> HealthFinding {
        var finding = self
        finding.deadline = deadline
        return finding
    }

    /// Returns a copy of this finding with a note that errors in the cluster may be the real cause of the problem. In
    /// the copy, the suggested remedies are replaced with the advice to fix the cluster first.
    ///
    /// Use this method only for a finding that reports a stalled client application.
    package func attributedToCluster() -> HealthFinding {
        HealthFinding(
            severity, id: check,
            problem + " The errors of the cluster can cause this, even if the application works.",
            evidence: evidence, remedies: [.fixClusterFirst])
    }

    package var isAttributedToCluster: Bool { remedies == [.fixClusterFirst] }

    package func isOf(_ checks: HealthCheck...) -> Bool {
        checks.contains { $0.rawValue == check }
    }

    /// A copy of the finding with the severity `warning`. A command uses the copy to report the problem when the
    /// command continues anyway.
    package var asWarning: HealthFinding {
        var finding = self
        finding.severity = .warning
        return finding
    }

    /// Restricts the finding to the `examined` partitions. Returns a copy that omits all other partitions, or nil if
    /// the finding cannot affect any examined partition. A finding about the whole cluster is returned only if its
    /// severity is `error`.
    ///
    /// - Parameter hosts: The brokers that have replicas of the `examined` partitions.
    package func narrowed(to examined: Set<TopicPartition>, on hosts: Set<BrokerID>)
        -> HealthFinding?
    {
        if broker == nil, partitions.isEmpty { return severity == .error ? self : nil }
        let affected = partitions.filter(examined.contains)
        guard !affected.isEmpty || broker.map(hosts.contains) == true else { return nil }
        return about(broker: broker, partitions: affected)
    }

    /// All remedies as one text.
    public var remedy: String { remedies.text }

    public var lines: [String] {
        ["\(severity.rawValue): \(problem) [\(check)]", "    evidence: \(evidence)"]
            + remedies.map { "    remedy:   \($0)" }
    }

    /// The finding as the tools print it with `--json`.
    package var json: JSONValue {
        [
            "severity": severity.rawValue, "check": check, "what": problem, "evidence": evidence,
            "remedy": remedy, "remedies": remedies.map(\.json), "deadline": deadline,
        ]
    }
}

extension [HealthFinding] {
    /// Maps a severe problem to the less severe problems that can cause it. Each problem is identified by its health
    /// check. For example, a leaderless partition (an error) can be caused by a fenced broker (a warning).
    private static let milderCauses: [HealthCheck: [HealthCheck]] = [
        .belowMinISR: [.fencedBroker, .underReplicated], .leaderless: [.fencedBroker],
    ]

    /// The findings, sorted by descending severity. Findings of equal severity keep their order.
    ///
    /// As an exception, a cause in `milderCauses` comes before its consequence. For example, a fenced broker (a
    /// warning) comes before a leaderless partition (an error).
    package var mostSevereFirst: [HealthFinding] {
        var rest = HealthFinding.Severity.allCases.reversed().flatMap { severity in
            filter { $0.severity == severity }
        }
        var ordered: [HealthFinding] = []
        while let next = rest.first {
            let causes = HealthCheck(rawValue: next.check).flatMap { Self.milderCauses[$0] } ?? []
            let cause = rest.firstIndex { finding in causes.contains { finding.isOf($0) } }
            ordered.append(rest.remove(at: cause ?? 0))
        }
        return ordered
    }
}

/// The overall state of a cluster, which follows from its findings alone.
package enum HealthVerdict: String, Sendable {
    case healthy
    /// No problem was found, but a part of the cluster could not be observed.
    case unverified
    /// Client requests succeed, but redundancy is reduced or a failure is expected.
    case degraded
    /// Client requests fail, or acknowledged records are missing.
    case unavailable

    package init(_ findings: [HealthFinding]) {
        let problems = findings.filter { $0.severity > .note }
        self =
            if problems.contains(where: { $0.severity == .error }) {
                .unavailable
            } else if problems.isEmpty {
                .healthy
            } else {
                problems.allSatisfy(\.reportsMissingHealthData) ? .unverified : .degraded
            }
    }

    /// The exit code of `martlet status` and `martlet doctor` for this verdict. The exit code 1 is not used for any
    /// verdict, because 1 means that the tool could not run its checks.
    package var exitCode: Int32 {
        switch self {
        case .healthy: 0
        case .unverified, .degraded: 2
        case .unavailable: 3
        }
    }
}
