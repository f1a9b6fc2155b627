/// A destination for the metrics of clients and Streams applications, such as an adapter for swift-metrics.
///
/// The libraries count internally and call the recorder periodically, so the recorder adds no cost to a record. They
/// call it concurrently from their own threads, so the recorder must not block.
public protocol KafkaMetricsRecorder: Sendable {
    /// Adds `amount`, which is not negative, to a counter.
    func incrementCounter(_ metric: KafkaMetric, by amount: Double)

    /// Sets the current value of a gauge.
    func setGauge(_ metric: KafkaMetric, to value: Double)

    /// Removes a gauge that no longer has a value, such as the lag of a partition that was revoked.
    func removeGauge(_ metric: KafkaMetric)
}

/// The identity of one time series: a name and its labels.
public struct KafkaMetric: Hashable, Sendable {
    /// The name in Prometheus's style, such as `martlet_client_sent_bytes_total`. The name of a counter ends in
    /// `_total`.
    public var name: String
    /// The label values by label name.
    public var labels: [String: String]

    /// Creates the identity of a time series.
    public init(_ name: String, labels: [String: String] = [:]) {
        self.name = name
        self.labels = labels
    }

    /// The labels sorted by name, in the form that swift-metrics takes.
    public var dimensions: [(String, String)] {
        labels.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}
