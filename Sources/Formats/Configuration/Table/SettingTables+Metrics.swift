extension SettingTables {
    /// The broker settings for metrics and client telemetry.
    @_optimize(none) static var metrics: [Setting] {
        [
            .boolean(
                "client.telemetry.enable", false,
                "Martlet only. Whether clients may push metrics (KIP-714). The metrics endpoint "
                    + "exports them as kafka_client_…."),
            .int(
                "client.telemetry.max.series", 20_000, valid: .within(1...200_000),
                "Martlet only. Maximum number of metric series that a broker keeps for all clients."
            ),
            .int(
                "kafka.metrics.polling.interval.secs", 10, valid: .atLeast(1),
                "Polling interval of legacy metrics reporters."),
            .list(
                "kafka.metrics.reporters", "", valid: .listOfNonEmpty,
                "Legacy (Yammer) metrics reporter classes."),
            .list(
                "metric.reporters", "org.apache.kafka.common.metrics.JmxReporter",
                valid: .listOfNonEmpty,
                update: .clusterWide,
                "Java classes that report metrics. Accepted, but has no effect."),
            .int(
                "metrics.consumer.lag.max.series", 50_000, valid: .within(0...1_000_000),
                update: .clusterWide,
                "Martlet only. Maximum number of consumer lag series that a broker exports. A "
                    + "committed offset needs three. 0 turns them off."),
            .int(
                "metrics.partition.max.series", 100_000, valid: .within(0...1_000_000),
                update: .clusterWide,
                "Martlet only. Maximum number of series about the offsets and replicas of single "
                    + "partitions that a broker exports. 0 turns them off."),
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
