extension Settings {
    /// The broker settings for metrics and client telemetry.
    @_optimize(none) static var metrics: [Setting] {
        [
            .int(
                "kafka.metrics.polling.interval.secs", 10, valid: .atLeast(1),
                "Polling interval of legacy metrics reporters."),
            .list(
                "kafka.metrics.reporters", "",
                "Legacy (Yammer) metrics reporter classes."),
            .list(
                "metric.reporters", "org.apache.kafka.common.metrics.JmxReporter",
                update: .clusterWide,
                "Java classes that report metrics. Accepted, but has no effect."),
            .int(
                "metrics.num.samples", 2, valid: .atLeast(1),
                "Number of samples retained to compute a metric."
            ),
            .string(
                "metrics.recording.level", "INFO",
                "Metrics recording level: INFO, DEBUG or TRACE."),
            .long(
                "metrics.sample.window.ms", 30_000, valid: .atLeast(1),
                "Time window of one metrics sample."),
            .int(
                "telemetry.max.bytes", 1_048_576, valid: .atLeast(1),
                "Maximum size of the metrics payload that a client may push."),
        ]
    }
}
