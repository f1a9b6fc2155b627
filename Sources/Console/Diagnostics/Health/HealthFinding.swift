/// The result of a health check: a problem, its evidence and its remedy.
public struct HealthFinding: Hashable, Sendable {
    public enum Severity: String, Hashable, Sendable, Comparable, CaseIterable {
        /// The finding is informational and requires no action.
        case note
        /// The cluster works, but will fail soon or after one more failure.
        case warning
        /// Part of the cluster or node is not working.
        case error

        public static func < (a: Severity, b: Severity) -> Bool {
            allCases.prefix { $0 != b }.contains(a)
        }
    }

    public let severity: Severity
    /// The identifier of the check, for use in scripts.
    public let check: String
    public let problem: String
    public let evidence: String
    public let remedy: String

    public init(
        _ severity: Severity, _ check: String, _ problem: String, evidence: String, remedy: String
    ) {
        self.severity = severity
        self.check = check
        self.problem = problem
        self.evidence = evidence
        self.remedy = remedy
    }

    func withSeverity(_ severity: Severity) -> HealthFinding {
        HealthFinding(severity, check, problem, evidence: evidence, remedy: remedy)
    }

    public var lines: [String] {
        [
            "\(severity.rawValue): \(problem) [\(check)]", "    evidence: \(evidence)",
            "    remedy:   \(remedy)",
        ]
    }

}
