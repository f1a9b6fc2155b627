internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// The settings of the PostgreSQL connector, with Debezium's names and defaults.
enum PostgresKeys {
    static let host = ConfigKey.string("database.hostname", "The database server's host.")
        .nonEmpty()
    static let port = ConfigKey.int(
        "database.port", default: 5432, in: 1...65_535, "The database server's port.")
    static let user = ConfigKey.string("database.user", "A user with the REPLICATION attribute.")
        .nonEmpty()
    static let password = ConfigKey.password("database.password", "The user's password.").optional()
    static let database = ConfigKey.string("database.dbname", "The database to capture.").nonEmpty()
    static let tlsMode = ConfigKey<SQLAddress.TLSMode>.choice(
        "database.sslmode", default: .prefer, "Whether to use TLS, and how to verify the server.")
    static let trustedCertificates = ConfigKey.string(
        "database.sslrootcert", "The PEM file with the trusted certificates."
    ).optional()
    static let clientCertificate = ConfigKey.string(
        "database.sslcert", "The PEM file with the client's certificate."
    ).optional()
    static let clientKey = ConfigKey.string("database.sslkey", "The file with the client's key.")
        .optional()
    static let clientKeyPassword = ConfigKey.password(
        "database.sslpassword", "The password of the client's key."
    ).optional()
    static let initialStatements = ConfigKey.string(
        "database.initial.statements", default: "",
        "SQL to run on each new connection that reads tables.")
    static let queryTimeout = ConfigKey.milliseconds(
        "database.query.timeout.ms", default: 600_000,
        "The limit for a query of the catalog. 0 means one day.")

    static let topicPrefix = ConfigKey.string(
        "topic.prefix", default: "",
        "The prefix of all topics, and the key of the offsets. Without it, database.server.name is required."
    )
    .require("The value may contain only letters, digits, dots, hyphens and underscores.") {
        $0.utf8.allSatisfy(\.isValidInTopic)
    }
    static let topicDelimiter = ConfigKey.string(
        "topic.delimiter", default: ".", "The separator between prefix, schema and table.")
    static let heartbeatPrefix = ConfigKey.string(
        "topic.heartbeat.prefix", default: "__debezium-heartbeat",
        "The prefix of the heartbeat topic.")
    static let heartbeatTopic = ConfigKey.string(
        "topic.heartbeat.name", default: "",
        "The whole name of the heartbeat topic, instead of a prefix.")
    static let transactionTopic = ConfigKey.string(
        "topic.transaction", default: "transaction",
        "The suffix of the topic for transaction metadata.")

    static let plugin = ConfigKey.string(
        "plugin.name", default: "pgoutput", "The logical decoding plug-in."
    )
    .require("Only pgoutput is supported. Convert the slot with martlet connect convert-slot.") {
        $0.lowercased() == "pgoutput"
    }
    static let slot = ConfigKey.string("slot.name", default: "debezium", "The replication slot.")
        .require("The value must have 1 to 63 lowercase letters, digits and underscores.") { name in
            (1...63).contains(name.count)
                && name.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789_".contains)
        }
    static let dropsSlot = ConfigKey.boolean(
        "slot.drop.on.stop", default: false,
        "Whether to drop the slot when the task stops, which loses changes.")
    static let isFailoverSlot = ConfigKey.boolean(
        "slot.failover", default: false,
        "Whether standbys synchronize the slot. It needs PostgreSQL 17.")
    static let streamParameters = ConfigKey.string(
        "slot.stream.params", default: "",
        "Further options of pgoutput, such as origin=none, separated by semicolons.")
    static let publication = ConfigKey.string(
        "publication.name", default: "dbz_publication", "The publication."
    )
    .nonEmpty()
    static let publicationMode = ConfigKey<PublicationMode>.choice(
        "publication.autocreate.mode", default: .allTables,
        "The tables of a publication that the connector creates.")
    static let publishesViaRoot = ConfigKey.boolean(
        "publish.via.partition.root", default: false,
        "Whether a new publication reports partitions as their root.")
    static let replicaIdentities = ConfigKey.string(
        "replica.identity.autoset.values", default: "",
        "Replica identities to set, such as public.a:FULL.")
    static let mismatchStrategy = ConfigKey<MismatchStrategy>.choice(
        "offset.mismatch.strategy",
        "The reaction to a slot that is ahead of the offset. By default the task fails."
    )
    .optional()
    static let flushMode = ConfigKey<FlushMode>.choice(
        "lsn.flush.mode", default: .connector, "With manual, the connector never advances the slot."
    )
    static let flushesLSN = ConfigKey.boolean(
        "flush.lsn.source", default: true, "False means lsn.flush.mode=manual.")
    static let idleInterval = ConfigKey.milliseconds(
        "status.update.interval.ms", default: 10_000,
        "How often to store the WAL position while no table changes.")
    static let retriesMax = ConfigKey.int(
        "errors.max.retries", default: -1,
        "The consecutive connection failures to retry. -1 means no limit.")
    static let batchSize = ConfigKey.int(
        "max.batch.size", default: 2_048, in: 1...1_000_000, "The events per poll.")

    static let schemasIncluded = ConfigKey.patterns(
        "schema.include.list", "The schemas to capture.")
    static let schemasExcluded = ConfigKey.patterns("schema.exclude.list", "The schemas to ignore.")
    static let tablesIncluded = ConfigKey.patterns(
        "table.include.list", "The tables to capture, as schema.table.")
    static let tablesExcluded = ConfigKey.patterns(
        "table.exclude.list", "The tables to ignore, as schema.table.")
    static let columnsIncluded = ConfigKey.patterns(
        "column.include.list", "The columns to capture, as schema.table.column.")
    static let columnsExcluded = ConfigKey.patterns(
        "column.exclude.list", "The columns to ignore, as schema.table.column.")
    static let prefixesIncluded = ConfigKey.patterns(
        "message.prefix.include.list", "The prefixes of the logical decoding messages to capture.")
    static let prefixesExcluded = ConfigKey.patterns(
        "message.prefix.exclude.list", "The prefixes of the logical decoding messages to ignore.")
    static let keyColumns = ConfigKey.string(
        "message.key.columns", default: "",
        "The key columns of tables, such as public.a:x,y;public.b:z.")
    static let columnsWithType = ConfigKey.patterns(
        "column.propagate.source.type", "The columns whose schemas name their SQL type.")
    static let typesWithType = ConfigKey.patterns(
        "datatype.propagate.source.type",
        "The types, as schema.table.type, whose schemas name their SQL type.")

    static let snapshotMode = ConfigKey<SnapshotMode>.choice(
        "snapshot.mode", default: .initial, "When to read the existing rows.")
    static let snapshotTables = ConfigKey.patterns(
        "snapshot.include.collection.list", "The captured tables that the initial snapshot reads.")
    static let snapshotOverrides = ConfigKey.list(
        "snapshot.select.statement.overrides", default: [],
        "The tables whose snapshot query is in the setting with this name followed by .schema.table."
    )
    static let signalTable = ConfigKey.string(
        "signal.data.collection", default: "",
        "The table, as schema.table, whose new rows are signals.")
    static let chunkSize = ConfigKey.int(
        "incremental.snapshot.chunk.size", default: 1_024, in: 1...100_000_000,
        "The rows that an incremental snapshot reads before the stream continues.")

    static let writesTombstones = ConfigKey.boolean(
        "tombstones.on.delete", default: true, "Whether a tombstone follows each delete event.")
    static let skippedOperations = ConfigKey.list(
        "skipped.operations", default: ["t"], "The operations to ignore: c, u, d, t or none."
    )
    .require("The operations are c, u, d, t and none.") {
        $0.allSatisfy(["c", "u", "d", "t", "none"].contains)
    }
    static let skipsUnchanged = ConfigKey.boolean(
        "skip.messages.without.change", default: false,
        "Whether to ignore updates that change no captured column.")
    static let describesTransactions = ConfigKey.boolean(
        "provide.transaction.metadata", default: false,
        "Whether to report the boundaries of transactions.")
    static let writesContextHeaders = ConfigKey.boolean(
        "extended.headers.enabled", default: true,
        "Whether events have the __debezium.context headers.")
    static let heartbeatInterval = ConfigKey.milliseconds(
        "heartbeat.interval.ms", default: 0, "The time between heartbeat records. 0 disables them.")
    static let heartbeatQuery = ConfigKey.string(
        "heartbeat.action.query", default: "", "SQL to run with each heartbeat.")

    static let decimalMode = ConfigKey<DecimalMode>.choice(
        "decimal.handling.mode", default: .precise, "The representation of numeric and money.")
    static let timeMode = ConfigKey<TimeMode>.choice(
        "time.precision.mode", default: .adaptive, "The representation of date, time and timestamp."
    )
    static let binaryMode = ConfigKey<BinaryMode>.choice(
        "binary.handling.mode", default: .bytes, "The representation of bytea.")
    static let hstoreMode = ConfigKey<HStoreMode>.choice(
        "hstore.handling.mode", default: .json, "The representation of hstore.")
    static let intervalMode = ConfigKey<IntervalMode>.choice(
        "interval.handling.mode", default: .numeric, "The representation of interval.")
    static let moneyDigits = ConfigKey.int(
        "money.fraction.digits", default: 2, in: 0...18, "The scale of money.")
    static let includesUnknownTypes = ConfigKey.boolean(
        "include.unknown.datatypes", default: false,
        "Whether columns of other types appear as their text's bytes.")
    static let placeholder = ConfigKey.string(
        "unavailable.value.placeholder", default: "__debezium_unavailable_value",
        "The replacement for an unchanged TOAST value. The prefix hex: marks hexadecimal bytes.")
    static let conversionFailures = ConfigKey<FailureMode>.choice(
        "event.converting.failure.handling.mode", default: .warn,
        "The reaction to a value that its schema cannot represent. With warn and skip it becomes null."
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
