internal import ConnectAPI

/// The settings of Debezium that the PostgreSQL connector rejects or reports as having no effect.
extension PostgresKeys {
    /// The Debezium settings that validation rejects, because ignoring them would change events or expose data.
    static let rejected: KeyValuePairs<String, [String]> = [
        "converters": [], "driver.ssl*": [],
        "database.sslfactory": ["org.postgresql.ssl.NonValidatingFactory"],
        "snapshot.query.mode": ["select_all"], "source.struct.version": ["v2"],
        "transaction.topic": ["${database.server.name}.transaction"],
        "sourceinfo.struct.maker": [
            "io.debezium.connector.postgresql.PostgresSourceInfoStructMaker"
        ],
        "topic.naming.strategy": ["io.debezium.schema.SchemaTopicNamingStrategy"],
        "transaction.metadata.factory": [
            "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory"
        ],
    ]

    static let usage: SettingUsage = {
        var usage = SettingUsage(
            unlisted: rejected.map(\.key) + Debezium1Settings.names + [
                ColumnHash.prefix, "column.mask.with.", "column.truncate.to.",
                snapshotOverrides.name + ".", ReselectSettings.name,
            ],
            rules: Debezium1Settings.rules + missingFeatures + tuning)
        usage.derivedNames = { ReselectSettings.processorSettingNames(in: $0) }
        return usage
    }()

    /// The warnings for Debezium features that this connector lacks. Ignoring these features changes no captured row.
    private static let missingFeatures: [SettingUsage.Rule] = [
        .unsupported(
            "signal.enabled.channels", unless: "source",
            reason: "The connector reads signals only from signal.data.collection."),
        .unsupported(
            "notification.enabled.channels", unless: "",
            reason: "The task's status shows the progress of snapshots instead."),
        .unsupported(
            "event.processing.failure.handling.mode", unless: "fail",
            reason: "The connector never skips an event."),
        .unsupported(
            "include.schema.comments", unless: "false", reason: "Schemas have no column comments."),
        .unsupported(
            "xmin.fetch.interval.ms", unless: "0", reason: "The field source.xmin is always null."),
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
    ]

    /// The rules for settings that only tune Debezium's implementation, and that do not affect events.
    private static let tuning: [SettingUsage.Rule] = [
        .unsupported(
            "max.queue.size", "max.queue.size.in.bytes", "poll.interval.ms", "query.fetch.size",
            "snapshot.fetch.size", "topic.cache.size", "memory.management.",
            "signal.poll.interval.ms",
            reason: "The connector has no queue, and max.batch.size limits its memory."),
        .unsupported(
            "snapshot.max.threads", "snapshot.max.threads.multiplier",
            "legacy.snapshot.max.threads",
            "snapshot.isolation.mode", "snapshot.locking.mode", "snapshot.lock.timeout.ms",
            "snapshot.tables.order.by.row.count", "snapshot.mode.", "snapshot.locking.mode.",
            "snapshot.query.mode.",
            reason:
                "A snapshot reads the tables in name order, in one repeatable-read transaction with shared locks."
        ),
        .unsupported(
            "incremental.snapshot.watermarking.strategy", "read.only",
            reason: "A snapshot never writes to the signal table."),
        .unsupported(
            "slot.max.retries", "slot.retry.delay.ms", "retriable.restart.connector.wait.ms",
            "lsn.flush.timeout.", "connection.validation.timeout.ms",
            "executor.shutdown.timeout.ms",
            reason:
                "The connector retries with the worker's backoff, up to errors.max.retries times."),
        .unsupported("custom.metric.tags", reason: "The connector has no JMX metrics."),
        .unsupported(
            "statistics.metrics.enabled", unless: "false",
            reason: "The connector has no JMX metrics."),
        .unsupported(
            "schema.refresh.mode", "schema.history.", "database.history", "database.history.",
            "include.schema.changes",
            reason:
                "The connector reads a table's schema whenever the server reports a change of the table."
        ),
        .unsupported(
            "driver.", "database.tcpKeepAlive",
            reason: "The connector does not use the JDBC driver."),
    ]
}
