internal import Model
internal import Telemetry
internal import Transactions

/// The transaction metrics of one loop. Only that loop updates them.
final class TransactionMetrics {
    private let loadTime: Gauge
    private let failures: Counter
    private let lostMarkers: Gauge
    private let states: [(state: Transaction.State, gauge: Gauge)]
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        loadTime = registry.gauge(Catalogue.transactionLoadTime)
        failures = registry.counter(Catalogue.verificationFailures)
        lostMarkers = registry.gauge(Catalogue.lostMarkers)
        states = Transaction.State.stored.map {
            ($0, registry.gauge(Catalogue.transactions, $0.name))
        }
    }

    func loaded(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    func notVerified() { failures.add() }

    /// Recomputes the gauges. Called once a second.
    func count(_ coordinators: [TransactionCoordinator], lostMarkers: Int) {
        self.lostMarkers.set(Int64(lostMarkers))
        var counts: [Transaction.State: Int64] = [:]
        for coordinator in coordinators {
            for (state, count) in coordinator.mind.counts {
                counts[state, default: 0] += Int64(count)
            }
        }
        for (state, gauge) in states { gauge.set(counts[state] ?? 0) }
    }
}
