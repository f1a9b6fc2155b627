internal import Telemetry

/// The metrics of one event loop's log scrubber.
struct ScrubMetrics {
    private let bytes: Counter
    private let repairs: Counter
    private let segments: Gauge

    init(registry: Metrics) {
        bytes = registry.counter(MetricCatalog.scrubbedBytes)
        repairs = registry.counter(MetricCatalog.repairedSegments)
        segments = registry.gauge(MetricCatalog.corruptSegments)
    }

    func read(_ count: Int) { bytes.add(Int64(count)) }
    func recordRepair() { repairs.add(1) }
    func setCorruptSegments(_ count: Int) { segments.set(Int64(count)) }
}
