internal import Model
internal import Telemetry
internal import Transactions

/// The transaction metrics of one loop. Only that loop updates them.
final class TransactionMetrics {
    private let loadTime: Gauge
    private let failures: Counter
    private let markersAwaitingRetry: Gauge
    private let states: [(state: TransactionMetadata.State, gauge: Gauge)]
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        loadTime = registry.gauge(MetricCatalog.transactionLoadTime)
        failures = registry.counter(MetricCatalog.verificationFailures)
        markersAwaitingRetry = registry.gauge(MetricCatalog.markersAwaitingRetry)
        states = TransactionMetadata.State.persisted.map {
            ($0, registry.gauge(MetricCatalog.transactions, $0.name))
        }
    }

    func recordLoadTime(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    func recordVerificationFailure() { failures.add() }

    /// Recomputes the gauges. Called once a second.
    func updateGauges(_ coordinators: [TransactionCoordinator], markersAwaitingRetry: Int) {
        self.markersAwaitingRetry.set(Int64(markersAwaitingRetry))
        var counts: [TransactionMetadata.State: Int64] = [:]
        for coordinator in coordinators {
            for (state, count) in coordinator.stateMachine.counts {
                counts[state, default: 0] += Int64(count)
            }
        }
        for (state, gauge) in states { gauge.set(counts[state] ?? 0) }
    }
}
