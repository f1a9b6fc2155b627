internal import ConnectAPI
internal import ConnectCapture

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

    static let debezium1 = Debezium1Settings(renamed: [
        "schema.whitelist": schemasIncluded.name, "schema.blacklist": schemasExcluded.name,
        "toasted.value.placeholder": placeholder.name,
    ])

    static let usage: SettingUsage = {
        var usage = SettingUsage(
            captureSettings: rejected.map(\.key) + [ReselectSettings.name],
            earlier: debezium1, rules: missingFeatures + tuning)
        usage.derivedNames = { ReselectSettings.processorSettingNames(in: $0) }
        return usage
    }()

    /// The warnings for Debezium features that this connector lacks. Ignoring these features changes no captured row.
    private static let missingFeatures: [SettingUsage.Rule] = [
        .unsupported(
            "event.processing.failure.handling.mode", unless: "fail",
            reason: "The connector never skips an event."),
        .unsupported(
            "xmin.fetch.interval.ms", unless: "0", reason: "The field source.xmin is always null."),
    ]

    /// The rules for settings that only tune Debezium's implementation, and that do not affect events.
    private static let tuning: [SettingUsage.Rule] = [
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
            "slot.max.retries", "slot.retry.delay.ms", "retriable.restart.connector.wait.ms",
            "lsn.flush.timeout.", "connection.validation.timeout.ms",
            "executor.shutdown.timeout.ms",
            reason:
                "The connector retries with the worker's backoff, up to errors.max.retries times."),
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
