internal import Diagnostics
internal import Health
internal import Model

/// The state machine that decides what the `HealthMonitor` prints, and when. It performs no I/O.
struct HealthTracker: Sendable {
    /// The maximum number of findings that are printed after one probe round.
    static let findingsMax = 5
    /// The maximum number of findings that are remembered as printed. Further ones are not printed until the
    /// cluster has recovered.
    static let reportedMax = 50
    /// How long requests must keep timing out before the health monitor reports the timeouts. The delay gives the
    /// monitor time to probe the cluster again with longer timeouts. It also gives a broker time to notice that it has
    /// lost contact with the controller.
    static let timeoutReportDelay = Duration.seconds(6)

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
        let delay = assessment.hasTimeouts ? Self.timeoutReportDelay : ClusterProbe.confirmationTime
        isConfirming = suspectedSince.map { end - $0 < delay } ?? false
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
            lines += finding.asWarning.lines
        }
        return lines
    }
}
