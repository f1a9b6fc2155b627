/// The destinations of a client's log events and metrics. By default, a client reports neither.
package struct Instrumentation: Sendable {
    package var logger: (any KafkaLogger)?
    package var metrics: (any KafkaMetricsRecorder)?
    /// The time between two reports to `metrics`.
    package var metricsInterval = Duration.seconds(5)

    package init() {}
}
