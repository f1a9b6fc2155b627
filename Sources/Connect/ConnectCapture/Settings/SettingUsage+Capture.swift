package import ConnectAPI

extension SettingUsage {
    /// Creates the usage of a change data capture connector, including the settings and rules that all connectors have.
    ///
    /// - Parameter names: The settings that the connector reads although its definition does not list them.
    package init(captureSettings names: [String], earlier: Debezium1Settings, rules: [Rule]) {
        self.init(
            unlisted: names + earlier.names + [
                ColumnHash.prefix, "column.mask.with.", "column.truncate.to.",
                CaptureKeys.snapshotOverrides.name + ".",
            ],
            rules: earlier.rules + Self.captureRules + rules)
    }

    /// The warnings for Debezium features and tuning settings that none of these connectors implements. Ignoring these
    /// settings does not change any captured row.
    private static let captureRules: [Rule] = [
        .unsupported(
            "signal.enabled.channels", unless: "source",
            reason: "The connector reads signals only from signal.data.collection."),
        .unsupported(
            "notification.enabled.channels", unless: "",
            reason: "The task's status shows the progress of snapshots instead."),
        .unsupported(
            "include.schema.comments", unless: "false", reason: "Schemas have no column comments."),
        .unsupported(
            "openlineage.integration.enabled", unless: "false",
            reason: "The connector emits no OpenLineage events."),
        .unsupported(
            "guardrail.collections.max", unless: "0",
            reason: "The connector does not limit the number of tables."),
        .unsupported("snapshot.delay.ms", unless: "0", reason: "A snapshot starts immediately."),
        .unsupported(
            "streaming.delay.ms", unless: "0",
            reason: "Streaming starts immediately after a snapshot."),
        .unsupported(
            "table.ignore.builtin", unless: "true",
            reason: "The connector never captures system tables."),
        .unsupported(
            "internal.", "signal.kafka.", "signal.consumer.", "notification.sink.",
            "openlineage.integration.",
            "guardrail.", "custom.sanitize.pattern",
            reason: "The connector lacks this feature of Debezium."),
        .unsupported(
            "max.queue.size", "max.queue.size.in.bytes", "poll.interval.ms", "query.fetch.size",
            "snapshot.fetch.size", "topic.cache.size", "memory.management.",
            "signal.poll.interval.ms",
            reason: "The connector has no queue, and max.batch.size limits its memory."),
        .unsupported(
            "incremental.snapshot.watermarking.strategy", "read.only",
            reason: "A snapshot never writes to the signal table."),
        .unsupported("custom.metric.tags", reason: "The connector has no JMX metrics."),
        .unsupported(
            "statistics.metrics.enabled", unless: "false",
            reason: "The connector has no JMX metrics."),
    ]
}
