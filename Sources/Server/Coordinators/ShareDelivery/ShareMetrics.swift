internal import Model
internal import Shares
internal import Telemetry

/// The share group delivery metrics of one loop. Only that loop updates them.
final class ShareMetrics {
    /// The dead-letter counters of one share group.
    struct DeadLetterCounters {
        let records: Counter
        let requests: Counter
        let failedRequests: Counter
        let dropped: Counter
    }

    /// The maximum number of groups with their own dead-letter series. Further groups share an empty label.
    private static let deadLetterGroupsMax = 1_000

    private let registry: Metrics
    private var deadLettersByGroup: [Identifier: DeadLetterCounters] = [:]
    private let acknowledgements: [AcknowledgeType: Counter]
    private let timeouts: Counter
    private let lostSessions: Counter
    private let loadTime: Gauge
    private let partitions: Gauge
    private let inFlight: Gauge
    private let sessions: Gauge
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        self.registry = registry
        var acknowledgements: [AcknowledgeType: Counter] = [:]
        for type in AcknowledgeType.allCases {
            acknowledgements[type] = registry.counter(
                MetricCatalog.shareAcknowledgements, "\(type)")
        }
        self.acknowledgements = acknowledgements
        timeouts = registry.counter(MetricCatalog.shareLockTimeouts)
        lostSessions = registry.counter(MetricCatalog.shareSessionEvictions)
        loadTime = registry.gauge(MetricCatalog.shareLoadTime)
        partitions = registry.gauge(MetricCatalog.sharePartitions)
        inFlight = registry.gauge(MetricCatalog.shareRecordsInFlight)
        sessions = registry.gauge(MetricCatalog.shareSessions)
    }

    func recordAcknowledgement(_ acknowledgement: ShareAcknowledgement) {
        acknowledgement.forEachCount { type, count in
            acknowledgements[type]?.add(count)
        }
    }

    func deadLetters(of group: Identifier) -> DeadLetterCounters {
        if let known = deadLettersByGroup[group] { return known }
        guard deadLettersByGroup.count < Self.deadLetterGroupsMax || group.isEmpty else {
            return deadLetters(of: "")
        }
        let counters = DeadLetterCounters(
            records: registry.counter(MetricCatalog.deadLetterRecords, group.text),
            requests: registry.counter(MetricCatalog.deadLetterRequests, group.text),
            failedRequests: registry.counter(MetricCatalog.deadLetterFailedRequests, group.text),
            dropped: registry.counter(MetricCatalog.deadLettersDropped, group.text))
        deadLettersByGroup[group] = counters
        return counters
    }

    func lockTimedOut() { timeouts.add() }

    func sessionLost() { lostSessions.add() }

    func recordLoadTime(latency: Duration) {
        longestLoad = max(longestLoad, latency.inMilliseconds)
        loadTime.set(longestLoad)
    }

    /// - Parameter sessions: The broker's total number of share sessions. All loops but one pass 0.
    func updateGauges(partitions: Int, inFlight: Int64, sessions: Int) {
        self.sessions.set(Int64(sessions))
        self.partitions.set(Int64(partitions))
        self.inFlight.set(inFlight)
    }
}
