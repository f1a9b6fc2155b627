internal import Model
internal import Shares
internal import Telemetry

/// The share group delivery metrics of one loop. Only that loop updates them.
final class ShareMetrics {
    private let words: [AcknowledgeType: Counter]
    private let timeouts: Counter
    private let lostSessions: Counter
    private let loadTime: Gauge
    private let partitions: Gauge
    private let inFlight: Gauge
    private let sessions: Gauge
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        var words: [AcknowledgeType: Counter] = [:]
        for type in AcknowledgeType.allCases {
            words[type] = registry.counter(Catalogue.shareAcknowledgements, "\(type)")
        }
        self.words = words
        timeouts = registry.counter(Catalogue.shareLockTimeouts)
        lostSessions = registry.counter(Catalogue.shareSessionEvictions)
        loadTime = registry.gauge(Catalogue.shareLoadTime)
        partitions = registry.gauge(Catalogue.sharePartitions)
        inFlight = registry.gauge(Catalogue.shareRecordsInFlight)
        sessions = registry.gauge(Catalogue.shareSessions)
    }

    func acknowledged(_ some: ShareAcknowledgement) {
        some.forEachCount { type, count in words[type]?.add(count) }
    }

    func lockTimedOut() { timeouts.add() }

    func sessionLost() { lostSessions.add() }

    func loaded(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    /// - Parameter sessions: The broker's total number of share sessions. All loops but one pass 0.
    func count(partitions: Int, inFlight: Int64, sessions: Int) {
        self.sessions.set(Int64(sessions))
        self.partitions.set(Int64(partitions))
        self.inFlight.set(inFlight)
    }
}
