internal import Model
internal import Shares
internal import Telemetry

/// The metrics of one loop's share coordinators. Only that loop updates them.
final class ShareStateMetrics {
    private let loadTime: Gauge
    private let writes: Counter
    private let writeTime: Histogram
    private let loading: Gauge
    private let active: Gauge
    private let states: Gauge
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        loadTime = registry.gauge(MetricCatalog.shareStateLoadTime)
        writes = registry.counter(MetricCatalog.shareStateWrites)
        writeTime = registry.histogram(MetricCatalog.shareStateWriteTime)
        loading = registry.gauge(MetricCatalog.shareStatePartitions, "loading")
        active = registry.gauge(MetricCatalog.shareStatePartitions, "active")
        states = registry.gauge(MetricCatalog.shareStates)
    }

    func recordLoadTime(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    func recordWrite(_ count: Int) { writes.add(Int64(count)) }

    func recordCommitLatency(after time: Duration, at now: Instant) {
        writeTime.record(time, at: now)
    }

    /// Recomputes the gauges. Called once a second.
    func updateGauges(_ coordinators: [ShareCoordinator]) {
        let waiting = coordinators.count { $0.isLoading }
        loading.set(Int64(waiting))
        active.set(Int64(coordinators.count - waiting))
        states.set(Int64(coordinators.reduce(0) { $0 + $1.stateMachine.count }))
    }
}
