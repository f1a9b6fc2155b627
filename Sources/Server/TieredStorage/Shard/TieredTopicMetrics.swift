internal import Model
internal import Telemetry

/// The tiered storage metrics of one topic on one event loop. The metrics are unregistered when this object is
/// deinitialized.
final class TieredTopicMetrics {
    private let registry: Metrics
    private let topic: String
    private var counters: [String: (metric: MetricDefinition, cell: Counter)] = [:]
    private var gauges: [String: (metric: MetricDefinition, cell: Gauge)] = [:]

    init(_ topic: Identifier, registry: Metrics) {
        (self.topic, self.registry) = (topic.text, registry)
        for metric in MetricCatalog.tieredStorageTable where !metric.labels.isEmpty {
            if metric.name.hasSuffix("_total") {
                counters[metric.name] = (metric, registry.counter(metric, topic.text))
            } else {
                gauges[metric.name] = (metric, registry.gauge(metric, topic.text))
            }
        }
    }

    deinit {
        for (metric, cell) in counters.values { registry.remove(cell, of: metric, topic) }
        for (metric, cell) in gauges.values { registry.unregister(cell, of: metric, topic) }
    }

    func count(_ metric: MetricDefinition, _ amount: Int = 1) {
        counters[metric.name]?.cell.add(Int64(amount))
    }

    /// Sets each gauge to the sum of its values in `samples`. A gauge without samples becomes zero, so that a former
    /// leader reports no stale lag (KAFKA-16948).
    func setGauges(_ samples: [(metric: MetricDefinition, value: Int64)]) {
        var sums: [String: Int64] = [:]
        for (metric, value) in samples { sums[metric.name, default: 0] += value }
        for (name, gauge) in gauges { gauge.cell.set(sums[name] ?? 0) }
    }
}
