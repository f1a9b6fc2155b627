internal import ConnectAPI
internal import ConnectCapture

/// The settings of Debezium that the MySQL and MariaDB connectors reject or report as having no effect.
extension MySQLKeys {
    /// The prefixes of the Kafka client settings with which the schema history is read and written.
    static let historyClientPrefixes = (
        reader: "schema.history.internal.consumer.", writer: "schema.history.internal.producer."
    )

    /// The Debezium settings that validation rejects, because ignoring them would change events or expose data.
    static let rejected: KeyValuePairs<String, [String]> = [
        "converters": [], "post.processors": [], "driver.ssl*": [], "database.ssl.keystore*": [],
        "database.ssl.truststore*": [], "database.useSSL": ["false"],
        "database.requireSSL": ["false"],
        "database.sslMode": ["disabled", "preferred"], "snapshot.query.mode": ["select_all"],
        "source.struct.version": ["v2"],
        "schema.history.internal": ["io.debezium.storage.kafka.history.KafkaSchemaHistory"],
        "database.history": ["io.debezium.relational.history.KafkaDatabaseHistory"],
        "sourceinfo.struct.maker": [
            "io.debezium.connector.mysql.MySqlSourceInfoStructMaker",
            "io.debezium.connector.mariadb.MariaDbSourceInfoStructMaker",
        ],
        "topic.naming.strategy": [
            "io.debezium.schema.DefaultTopicNamingStrategy",
            "io.debezium.schema.SchemaTopicNamingStrategy",
        ],
        "transaction.metadata.factory": [
            "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory"
        ],
    ]

    static let debezium1 = Debezium1Settings(renamed: [
        "database.whitelist": databasesIncluded.name, "database.blacklist": databasesExcluded.name,
        "database.history.kafka.topic": historyTopic.name,
        "database.history.kafka.bootstrap.servers": historyServers.name,
        "database.history.store.only.captured.tables.ddl": tracksOnlyCapturedTables.name,
        "database.history.store.only.monitored.tables.ddl": tracksOnlyCapturedTables.name,
    ])

    static let usage = SettingUsage(
        captureSettings: rejected.map(\.key)
            + [historyClientPrefixes.reader, historyClientPrefixes.writer].flatMap { prefix in
                ["security.protocol", "ssl.", "sasl."].map { prefix + $0 }
            },
        earlier: debezium1, rules: rules)

    private static let rules: [SettingUsage.Rule] = [
        .unsupported(
            "binlog.buffer.size", unless: "0",
            reason:
                "The task's status shows a warning if the binlog contains rows that were rolled back."
        ),
        .unsupported(
            "gtid.ignore.on.recovery", unless: "false",
            reason: "The connector always resumes by GTID if it has GTIDs."),
        .unsupported(
            "schema.history.internal.store.only.captured.databases.ddl", unless: "true",
            reason: "The schema history has only the captured databases."),
        .unsupported(
            "schema.history.internal.skip.unparseable.ddl", "ddl.parser.type",
            reason:
                "After a statement that it does not understand, the connector reads the table from the catalog."
        ),
        .unsupported(
            "schema.history.internal.", "database.history.",
            reason:
                "The schema history uses the connector's producer settings, apart from addresses and security."
        ),
        .unsupported(
            "snapshot.max.threads", "snapshot.max.threads.multiplier",
            "legacy.snapshot.max.threads",
            "snapshot.tables.order.by.row.count", "min.row.count.to.stream.results",
            "snapshot.new.tables",
            "snapshot.mode.", "snapshot.locking.mode.", "snapshot.query.mode.",
            "database.server.id.offset",
            reason:
                "A snapshot streams the tables in name order, in one repeatable-read transaction."),
        .unsupported(
            "incremental.snapshot.allow.schema.changes", unless: "true",
            reason: "An incremental snapshot always follows schema changes."),
        .unsupported(
            "connect.keep.alive", unless: "true",
            reason: "The connector always detects a silent server."),
        .unsupported(
            "retriable.restart.connector.wait.ms", "connection.validation.timeout.ms",
            "executor.shutdown.timeout.ms",
            "use.nongraceful.disconnect", "binlog.net.",
            reason:
                "The connector retries with the worker's backoff, up to errors.max.retries times."),
        .unsupported(
            "database.allowPublicKeyRetrieval", unless: "true",
            reason:
                "The client library always requests the server's public key if the login needs the key."
        ),
        .unsupported(
            "database.connectionTimeZone", "database.serverTimezone", unless: "UTC",
            reason:
                "The connector's sessions use UTC, so TIMESTAMP values do not depend on a time zone."
        ),
        .unsupported(
            "driver.", "database.jdbc.driver", "database.protocol", "database.characterEncoding",
            reason: "The connector does not use the JDBC driver."),
    ]
}
