internal import Telemetry

/// The node's metrics about its child process, and the metrics that the child process reports.
struct ChildMetrics {
    /// The definitions of all metrics by their names.
    private static let definitions = Dictionary(
        MetricCatalog.all.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })

    private let metrics: Metrics
    private let restarts: [ChildLifecycle.RestartCause: Counter]
    private let running: Gauge
    private let memory: Gauge

    init(_ metrics: Metrics, memoryBytesMax: Int) {
        self.metrics = metrics
        restarts = Dictionary(
            uniqueKeysWithValues: ChildLifecycle.RestartCause.allCases.map {
                ($0, metrics.counter(MetricCatalog.childProcessRestarts, $0.rawValue))
            })
        running = metrics.gauge(MetricCatalog.childProcessRunning)
        memory = metrics.gauge(MetricCatalog.childProcessMemory)
        metrics.gauge(MetricCatalog.childProcessMemoryMax).set(Int64(memoryBytesMax))
    }

    func heartbeatReceived(_ samples: [RelayedSample]) {
        running.set(1)
        metrics.setRelayedSamples(
            samples.compactMap { sample in
                guard let metric = Self.definitions[sample.metric],
                    sample.labels.count <= metric.labels.count
                else { return nil }
                return MetricSample(metric, sample.labels, sample.value)
            })
    }

    /// Removes the values that the child process has reported, because they may no longer be true.
    func heartbeatsStopped() {
        running.set(0)
        metrics.setRelayedSamples([])
    }

    func setMemory(bytes: Int) { memory.set(Int64(bytes)) }

    func countRestart(_ cause: ChildLifecycle.RestartCause) { restarts[cause]?.add() }
}
