internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// The settings of the PostgreSQL connector, with Debezium's names and defaults.
enum PostgresKeys {
    static let host = ConfigKey.string("database.hostname", "The database server's host.")
        .nonEmpty()
    static let port = ConfigKey.int(
        "database.port", default: 5432, in: 1...65_535, "The database server's port.")
    static let user = ConfigKey.string(
        "database.user", "The database user, who must have the REPLICATION attribute."
    )
    .nonEmpty()
    static let password = ConfigKey.password("database.password", "The user's password.").optional()
    static let database = ConfigKey.string("database.dbname", "The database to capture.").nonEmpty()
    static let tlsMode = ConfigKey<SQLAddress.TLSMode>.choice(
        "database.sslmode", default: .prefer, "Whether to use TLS, and how to verify the server.")
    static let trustedCertificates = ConfigKey.string(
        "database.sslrootcert",
        "The path of the PEM file that contains the trusted CA certificates."
    ).optional()
    static let clientCertificate = ConfigKey.string(
        "database.sslcert", "The path of the PEM file that contains the client's TLS certificate."
    ).optional()
    static let clientKey = ConfigKey.string("database.sslkey", "The file with the client's key.")
        .optional()
    static let clientKeyPassword = ConfigKey.password(
        "database.sslpassword", "The password of the private key in database.sslkey."
    ).optional()
    static let initialStatements = ConfigKey.string(
        "database.initial.statements", default: "",
        "The SQL statements that the connector runs on each new connection that reads tables.")
    static let queryTimeout = ConfigKey.milliseconds(
        "database.query.timeout.ms", default: 600_000,
        "The timeout for a database query. The value 0 selects the maximum, which is one day.")

    static let topicPrefix = ConfigKey.string(
        "topic.prefix", default: "",
        "The prefix of all topic names, which also identifies the offsets. If empty, database.server.name is required."
    )
    .require("The value may contain only letters, digits, dots, hyphens and underscores.") {
        $0.utf8.allSatisfy(\.isValidInTopic)
    }
    static let topicDelimiter = ConfigKey.string(
        "topic.delimiter", default: ".",
        "The separator between the prefix, the schema and the table in a topic name.")
    static let heartbeatPrefix = ConfigKey.string(
        "topic.heartbeat.prefix", default: "__debezium-heartbeat",
        "The prefix of the heartbeat topic's name. The name ends with topic.prefix.")
    static let heartbeatTopic = ConfigKey.string(
        "topic.heartbeat.name", default: "",
        "The full name of the heartbeat topic. If set, it overrides topic.heartbeat.prefix.")
    static let transactionTopic = ConfigKey.string(
        "topic.transaction", default: "transaction",
        "The last part of the name of the topic that receives transaction metadata events.")

    static let plugin = ConfigKey.string(
        "plugin.name", default: "pgoutput", "The name of PostgreSQL's logical decoding plug-in."
    )
    .require("Only pgoutput is supported. Convert the slot with martlet connect convert-slot.") {
        $0.lowercased() == "pgoutput"
    }
    static let slot = ConfigKey.string(
        "slot.name", default: "debezium",
        "The name of the logical replication slot from which the connector streams changes."
    )
    .require("The value must have 1 to 63 lowercase letters, digits and underscores.") { name in
        (1...63).contains(name.count)
            && name.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789_".contains)
    }
    static let dropsSlot = ConfigKey.boolean(
        "slot.drop.on.stop", default: false,
        "Whether to drop the replication slot when the task stops. Dropping it can lose changes.")
    static let isFailoverSlot = ConfigKey.boolean(
        "slot.failover", default: false,
        "Whether the replication slot is synchronized to standbys. This needs PostgreSQL 17.")
    static let streamParameters = ConfigKey.string(
        "slot.stream.params", default: "",
        "Additional options for the pgoutput plug-in, such as origin=none, separated by semicolons."
    )
    static let publication = ConfigKey.string(
        "publication.name", default: "dbz_publication",
        "The name of the PostgreSQL publication that determines which tables are streamed."
    )
    .nonEmpty()
    static let publicationMode = ConfigKey<PublicationMode>.choice(
        "publication.autocreate.mode", default: .allTables,
        "Whether the connector creates the publication, and which tables the publication contains.")
    static let publishesViaRoot = ConfigKey.boolean(
        "publish.via.partition.root", default: false,
        "Whether a new publication reports a partition's changes under its root table's name.")
    static let replicaIdentities = ConfigKey.string(
        "replica.identity.autoset.values", default: "",
        "The replica identities that the connector sets on tables, such as public.orders:FULL.")
    static let mismatchStrategy = ConfigKey<OffsetMismatchStrategy>.choice(
        "offset.mismatch.strategy",
        "What the task does if the replication slot is ahead of the stored offset. By default, the task fails."
    )
    .optional()
    static let flushMode = ConfigKey<LSNFlushMode>.choice(
        "lsn.flush.mode", default: .connector,
        "Whether the connector advances the replication slot. With manual, it never does."
    )
    static let flushesLSN = ConfigKey.boolean(
        "flush.lsn.source", default: true,
        "Whether the connector advances the replication slot. False equals lsn.flush.mode=manual.")
    static let idleInterval = ConfigKey.milliseconds(
        "status.update.interval.ms", default: 10_000,
        "How often the connector stores its WAL position while no captured table changes.")
    static let retriesMax = ConfigKey.int(
        "errors.max.retries", default: -1,
        "The maximum number of retries after consecutive connection failures. -1 means no limit.")
    static let batchSize = ConfigKey.int(
        "max.batch.size", default: 2_048, in: 1...1_000_000,
        "The maximum number of change events that the task returns from one poll.")

    static let schemasIncluded = ConfigKey.patternListSetting(
        "schema.include.list", "The schemas to capture.")
    static let schemasExcluded = ConfigKey.patternListSetting(
        "schema.exclude.list", "The schemas to ignore.")
    static let tablesIncluded = ConfigKey.patternListSetting(
        "table.include.list", "The tables to capture, as schema.table.")
    static let tablesExcluded = ConfigKey.patternListSetting(
        "table.exclude.list", "The tables to ignore, as schema.table.")
    static let columnsIncluded = ConfigKey.patternListSetting(
        "column.include.list", "The columns to capture, as schema.table.column.")
    static let columnsExcluded = ConfigKey.patternListSetting(
        "column.exclude.list", "The columns to ignore, as schema.table.column.")
    static let prefixesIncluded = ConfigKey.patternListSetting(
        "message.prefix.include.list", "The prefixes of the logical decoding messages to capture.")
    static let prefixesExcluded = ConfigKey.patternListSetting(
        "message.prefix.exclude.list", "The prefixes of the logical decoding messages to ignore.")
    static let keyColumns = ConfigKey.string(
        "message.key.columns", default: "",
        "The columns that form each table's record key, such as public.a:x,y;public.b:z.")
    static let columnsWithType = ConfigKey.patternListSetting(
        "column.propagate.source.type",
        "The columns whose field schemas include the original SQL type as a parameter.")
    static let typesWithType = ConfigKey.patternListSetting(
        "datatype.propagate.source.type",
        "The SQL types, as schema.table.type, that field schemas include as a parameter.")

    static let snapshotMode = ConfigKey<SnapshotMode>.choice(
        "snapshot.mode", default: .initial,
        "When the connector takes a snapshot of the existing rows in the captured tables.")
    static let snapshotTables = ConfigKey.patternListSetting(
        "snapshot.include.collection.list", "The captured tables that the initial snapshot reads.")
    static let snapshotOverrides = ConfigKey.list(
        "snapshot.select.statement.overrides", default: [],
        "The tables with a custom snapshot query. Put each query in snapshot.select.statement.overrides.SCHEMA.TABLE."
    )
    static let signalTable = ConfigKey.string(
        "signal.data.collection", default: "",
        "The table, as schema.table, into which users insert signals such as snapshot requests.")
    static let chunkSize = ConfigKey.int(
        "incremental.snapshot.chunk.size", default: 1_024, in: 1...100_000_000,
        "The number of rows that an incremental snapshot reads before streaming continues.")

    static let writesTombstones = ConfigKey.boolean(
        "tombstones.on.delete", default: true, "Whether a tombstone follows each delete event.")
    static let skippedOperations = ConfigKey.list(
        "skipped.operations", default: ["t"],
        "The operations to skip: c (insert), u (update), d (delete), t (truncate) or none."
    )
    .require("The operations are c, u, d, t and none.") {
        $0.allSatisfy(["c", "u", "d", "t", "none"].contains)
    }
    static let skipsUnchanged = ConfigKey.boolean(
        "skip.messages.without.change", default: false,
        "Whether to ignore updates that change no captured column.")
    static let describesTransactions = ConfigKey.boolean(
        "provide.transaction.metadata", default: false,
        "Whether the connector writes BEGIN and END events for each transaction.")
    static let writesContextHeaders = ConfigKey.boolean(
        "extended.headers.enabled", default: true,
        "Whether events have the __debezium.context headers.")
    static let heartbeatInterval = ConfigKey.milliseconds(
        "heartbeat.interval.ms", default: 0, "The time between heartbeat records. 0 disables them.")
    static let heartbeatQuery = ConfigKey.string(
        "heartbeat.action.query", default: "",
        "The SQL statement that the connector runs with each heartbeat.")

    static let decimalMode = ConfigKey<DecimalMode>.choice(
        "decimal.handling.mode", default: .precise,
        "How change events represent the values of numeric and money columns.")
    static let timeMode = ConfigKey<TimePrecisionMode>.choice(
        "time.precision.mode", default: .adaptive,
        "How change events represent the values of date, time and timestamp columns."
    )
    static let binaryMode = ConfigKey<BinaryMode>.choice(
        "binary.handling.mode", default: .bytes, "How events represent bytea columns.")
    static let hstoreMode = ConfigKey<HStoreMode>.choice(
        "hstore.handling.mode", default: .json, "How events represent hstore columns.")
    static let intervalMode = ConfigKey<IntervalMode>.choice(
        "interval.handling.mode", default: .numeric, "How events represent interval columns.")
    static let moneyDigits = ConfigKey.int(
        "money.fraction.digits", default: 2, in: 0...18,
        "The number of digits after the decimal point in the values of money columns.")
    static let includesUnknownTypes = ConfigKey.boolean(
        "include.unknown.datatypes", default: false,
        "Whether columns of unsupported types are included as binary data instead of omitted.")
    static let placeholder = ConfigKey.string(
        "unavailable.value.placeholder", default: "__debezium_unavailable_value",
        "The replacement for an unchanged TOAST value. The prefix hex: marks hexadecimal bytes.")
    static let conversionFailures = ConfigKey<FailureHandlingMode>.choice(
        "event.converting.failure.handling.mode", default: .warn,
        "What the task does if a column's schema cannot represent a value. With warn or skip, the value becomes null."
    )
    static let schemaNames = ConfigKey<NameAdjustment>.choice(
        "schema.name.adjustment.mode", default: .unchanged,
        "How to make schema names valid for Avro.")
    static let fieldNames = ConfigKey<NameAdjustment>.choice(
        "field.name.adjustment.mode", default: .unchanged, "How to make field names valid for Avro."
    )

    static let definition: ConfigDefinition = [
        host, port, user, password, database, tlsMode, trustedCertificates, clientCertificate,
        clientKey, clientKeyPassword, initialStatements, queryTimeout, topicPrefix, topicDelimiter,
        heartbeatPrefix, heartbeatTopic, transactionTopic, plugin, slot, dropsSlot, isFailoverSlot,
        streamParameters, publication, publicationMode, publishesViaRoot, replicaIdentities,
        mismatchStrategy, flushMode, flushesLSN, idleInterval, retriesMax, batchSize,
        schemasIncluded, schemasExcluded, tablesIncluded, tablesExcluded, columnsIncluded,
        columnsExcluded, prefixesIncluded, prefixesExcluded, keyColumns, columnsWithType,
        typesWithType, snapshotMode, snapshotTables, snapshotOverrides, signalTable, chunkSize,
        writesTombstones, skippedOperations, skipsUnchanged, describesTransactions,
        writesContextHeaders, heartbeatInterval, heartbeatQuery, decimalMode, timeMode, binaryMode,
        hstoreMode, intervalMode, moneyDigits, includesUnknownTypes, placeholder,
        conversionFailures, schemaNames, fieldNames,
    ]
}
