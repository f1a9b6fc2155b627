internal import Model
internal import Shares
internal import Telemetry

/// The share group delivery metrics of one loop. Only that loop updates them.
final class ShareMetrics {
    private let acknowledgements: [AcknowledgeType: Counter]
    private let timeouts: Counter
    private let lostSessions: Counter
    private let loadTime: Gauge
    private let partitions: Gauge
    private let inFlight: Gauge
    private let sessions: Gauge
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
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
