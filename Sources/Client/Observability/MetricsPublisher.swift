/// The adapter between periodic snapshots of metrics and a `KafkaMetricsRecorder`. It converts the totals of counters
/// to increments, and removes the gauges that are missing from a snapshot.
package struct MetricsPublisher {
    /// The current value of a gauge, or the total of a counter.
    package typealias Sample = (metric: KafkaMetric, value: Double)

    private let recorder: any KafkaMetricsRecorder
    private var previous: [Sample] = []

    package init(_ recorder: any KafkaMetricsRecorder) { self.recorder = recorder }

    /// Reports a snapshot, in which each metric appears once. A total that has decreased belongs to a counter that has
    /// restarted from zero.
    package mutating func publish(_ samples: [Sample]) {
        var earlier = Dictionary(previous.map { ($0.metric, $0.value) }) { _, later in later }
        for (metric, value) in samples {
            let before = earlier.removeValue(forKey: metric)
            if !metric.isCounter {
                recorder.setGauge(metric, to: value)
            } else if let before, value >= before {
                if value > before { recorder.incrementCounter(metric, by: value - before) }
            } else {
                recorder.incrementCounter(metric, by: value)
            }
        }
        for (metric, _) in previous where !metric.isCounter && earlier[metric] != nil {
            recorder.removeGauge(metric)
        }
        previous = samples
    }

    /// Reports the final totals of the counters, and removes all gauges.
    package mutating func finish(_ samples: [Sample]) {
        publish(samples.filter(\.metric.isCounter))
    }
}

extension KafkaMetric {
    fileprivate var isCounter: Bool { name.hasSuffix("_total") }
}
