internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// The schema-qualified name of a table.
struct TableName: Hashable, Comparable, CustomStringConvertible {
    var schema: String
    var table: String

    /// The name in the form `schema.table`, which the include and exclude lists match.
    var description: String { "\(schema).\(table)" }
    var sql: String { SQLProduct.postgres.quoted(schema) + "." + SQLProduct.postgres.quoted(table) }

    static func < (a: Self, b: Self) -> Bool { (a.schema, a.table) < (b.schema, b.table) }
}

/// The connector's parsed configuration, including settings with variable names, such as `column.mask.with.N.chars`.
final class PostgresSettings {
    typealias Keys = PostgresKeys

    /// A rule that hashes, masks or truncates the values of a column.
    enum Redaction {
        case hash(ColumnHash)
        case mask(length: Int)
        case truncate(length: Int)
    }

    /// The settings of Debezium that change events or protect data, and that this connector cannot honour.
    private static let unsupported: KeyValuePairs<String, [String]> = [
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
    /// Debezium's settings for unimplemented features that do not affect rows. A value other than `off` is a warning.
    private static let ignored: KeyValuePairs<String, (off: String, effect: String)> = [
        "signal.enabled.channels": (
            "source", "The connector reads signals only from signal.data.collection."
        ),
        "notification.enabled.channels": (
            "", "The task's status shows the progress of snapshots instead."
        ),
        "event.processing.failure.handling.mode": ("fail", "The connector never skips an event."),
        "include.schema.comments": ("false", "Schemas have no column comments."),
        "xmin.fetch.interval.ms": ("0", "The field source.xmin is always null."),
        "openlineage.integration.enabled": ("false", "The connector emits no OpenLineage events."),
        "guardrail.collections.max": ("0", "The connector does not limit the number of tables."),
        "snapshot.delay.ms": ("0", "A snapshot starts immediately."),
        "streaming.delay.ms": ("0", "Streaming starts immediately after a snapshot."),
        "table.ignore.builtin": ("true", "The connector never captures system tables."),
    ]
    /// Debezium's settings that do not affect events, grouped by the reason why this connector ignores them.
    /// Only validation reports these settings. A name that ends with a dot is a prefix.
    private static let tuning: KeyValuePairs<String, [String]> = [
        "The connector has no queue, and max.batch.size limits its memory.": [
            "max.queue.size", "max.queue.size.in.bytes", "poll.interval.ms", "query.fetch.size",
            "snapshot.fetch.size", "topic.cache.size", "memory.management.",
            "signal.poll.interval.ms",
        ],
        "A snapshot reads the tables in name order, in one repeatable-read transaction with shared locks.":
            [
                "snapshot.max.threads", "snapshot.max.threads.multiplier",
                "legacy.snapshot.max.threads",
                "snapshot.isolation.mode", "snapshot.locking.mode", "snapshot.lock.timeout.ms",
                "snapshot.tables.order.by.row.count", "snapshot.mode.", "snapshot.locking.mode.",
                "snapshot.query.mode.",
            ],
        "The connector never writes to the signal table.": [
            "incremental.snapshot.watermarking.strategy", "read.only",
        ],
        "The connector retries with the worker's backoff, up to errors.max.retries times.": [
            "slot.max.retries", "slot.retry.delay.ms", "retriable.restart.connector.wait.ms",
            "lsn.flush.timeout.", "connection.validation.timeout.ms",
            "executor.shutdown.timeout.ms",
        ],
        "The connector has no JMX metrics.": ["custom.metric.tags", "statistics.metrics.enabled"],
        "The connector reads a table's schema whenever the server reports a change of the table.": [
            "schema.refresh.mode", "schema.history.", "include.schema.changes",
        ],
        "The connector does not use the JDBC driver.": ["driver.", "database."],
        "The connector lacks this feature of Debezium.": [
            "internal.", "signal.kafka.", "signal.consumer.", "notification.sink.",
            "openlineage.integration.",
            "guardrail.", "custom.sanitize.pattern",
        ],
    ]

    let config: Config
    let columns: NameFilter
    let messagePrefixes: NameFilter
    let signalTable: String
    private let schemas: NameFilter
    private let tables: NameFilter
    private(set) var keyColumns: [(tables: NamePatterns, columns: NamePatterns)] = []
    private(set) var redactions: [(columns: NamePatterns, redaction: Redaction)] = []
    private(set) var replicaIdentities: [(tables: NamePatterns, identity: String)] = []
    private(set) var reselection: ReselectSettings?
    /// A warning for each setting that requests a feature that the connector lacks.
    let warnings: [ConfigProblem]
    /// The invalid settings. A task starts only if this list is empty.
    private(set) var problems: [ConfigProblem] = []

    init(_ original: Config) {
        var config = original
        let translated = Debezium1Settings.translate(original.properties)
        do { config = try Keys.definition.parse(translated) } catch {
            problems = Keys.definition.validate(translated)
        }
        self.config = config
        warnings =
            Debezium1Settings.warnings(for: original.properties)
            + Self.ignored.compactMap { name, rule in
                let value = original.properties[name]?.trimmedAsInJava.lowercased() ?? rule.off
                return value == rule.off
                    ? nil : ConfigProblem(name, "The setting \(name) is ignored. \(rule.effect)")
            }
        schemas = NameFilter(
            include: config[Keys.schemasIncluded], exclude: config[Keys.schemasExcluded])
        tables = NameFilter(
            include: config[Keys.tablesIncluded], exclude: config[Keys.tablesExcluded])
        columns = NameFilter(
            include: config[Keys.columnsIncluded], exclude: config[Keys.columnsExcluded])
        messagePrefixes = NameFilter(
            include: config[Keys.prefixesIncluded], exclude: config[Keys.prefixesExcluded])
        signalTable = config[Keys.signalTable]
        problems += config.problems(unsupported: Self.unsupported)
        if problems.isEmpty, config[Keys.topicPrefix].isEmpty {
            problems.append(
                ConfigProblem(Keys.topicPrefix.name, "The setting topic.prefix is required."))
        }
        // The sort order puts `column.mask` before `column.truncate`, so a mask takes precedence.
        for (name, value) in config.properties.sorted(by: { $0.key < $1.key }) where !value.isEmpty
        {
            do { try parseColumnSetting(name, value) } catch {
                problems.append(
                    ConfigProblem(name, "The setting \(name) is invalid. \(error.reason)"))
            }
        }
    }

    /// A warning for each setting that has no effect, including the settings that only tune Debezium.
    var ignoredSettings: [ConfigProblem] {
        let handled =
            Keys.definition.entries.map(\.name) + Self.ignored.map(\.key)
            + Self.unsupported.map(\.key) + [Debezium1Settings.serverName]
        return warnings
            + Set(config.properties.keys).subtracting(handled).sorted().compactMap { name in
                let rule = Self.tuning.first { _, names in
                    names.contains { $0.hasSuffix(".") ? name.hasPrefix($0) : name == $0 }
                }
                return rule.map { ConfigProblem(name, "The setting \(name) is ignored. \($0.key)") }
            }
    }

    subscript<Parsed>(key: ConfigKey<Parsed>) -> Parsed { config[key] }

    var address: SQLAddress {
        let host = SQLAddress.Host(name: self[Keys.host], port: UInt16(self[Keys.port]))
        var address = SQLAddress(product: .postgres, hosts: [host], database: self[Keys.database])
        address.user = self[Keys.user]
        address.password = self[Keys.password]?.value
        address.tlsMode = self[Keys.tlsMode]
        address.trustedCertificates = self[Keys.trustedCertificates]
        address.clientCertificate = self[Keys.clientCertificate]
        address.clientKey = self[Keys.clientKey]
        address.clientKeyPassword = self[Keys.clientKeyPassword]?.value
        let day = Duration.seconds(86_400)
        address.timeout = self[Keys.queryTimeout] == .zero ? day : min(self[Keys.queryTimeout], day)
        return address
    }

    var replicationAddress: SQLAddress {
        var address = address
        address.postgresOptions["replication"] = "database"
        return address
    }

    func captures(_ table: TableName) throws -> Bool {
        try schemas.accepts(table.schema) && tables.accepts(table.description)
    }

    /// Returns the configured query for the table's snapshot, or nil if no query is configured.
    func snapshotQuery(for table: TableName) -> String? {
        guard self[Keys.snapshotOverrides].contains(table.description) else { return nil }
        return config.properties["\(Keys.snapshotOverrides.name).\(table)"]
    }

    private func parseColumnSetting(_ name: String, _ value: String) throws(InvalidValue) {
        let words = name.split(separator: ".")
        if name == ReselectSettings.name {
            reselection = try ReselectSettings(
                alias: value.trimmedAsInJava, properties: config.properties)
        } else if name.hasPrefix(ColumnHash.prefix) {
            redactions.append(
                (try NamePatterns(list: value), .hash(try ColumnHash(settingName: name))))
        } else if name.hasPrefix("column.mask.with.") || name.hasPrefix("column.truncate.to.") {
            guard words.count == 5, words[4] == "chars", let length = Int(words[3]),
                (0...1 << 20).contains(length)
            else {
                throw InvalidValue(
                    "The setting's name must end with LENGTH.chars, as in column.mask.with.12.chars."
                )
            }
            let redaction: Redaction =
                words[1] == "mask" ? .mask(length: length) : .truncate(length: length)
            redactions.append((try NamePatterns(list: value), redaction))
        } else if name == Keys.keyColumns.name {
            for (tables, columns) in try Self.parsePatternValuePairs(in: value, separator: ";") {
                keyColumns.append((tables, try NamePatterns(list: columns)))
            }
        } else if name == Keys.replicaIdentities.name {
            for (tables, identity) in try Self.parsePatternValuePairs(in: value, separator: ",") {
                replicaIdentities.append((tables, try Self.replicaIdentitySQL(identity)))
            }
        }
    }

    private static func parsePatternValuePairs(in text: String, separator: Character)
        throws(InvalidValue) -> [(
            NamePatterns, String
        )]
    {
        try text.split(separator: separator).map { entry throws(InvalidValue) in
            guard let colon = entry.lastIndex(of: ":") else {
                throw InvalidValue("Each entry must have the form TABLE:VALUE.")
            }
            return (
                try NamePatterns([entry[..<colon].trimmedAsInJava]),
                entry[colon...].dropFirst().trimmedAsInJava
            )
        }
    }

    /// Returns the SQL that follows `REPLICA IDENTITY`.
    private static func replicaIdentitySQL(_ text: String) throws(InvalidValue) -> String {
        if ["DEFAULT", "FULL", "NOTHING"].contains(text.uppercased()) { return text.uppercased() }
        guard text.uppercased().hasPrefix("INDEX ") else {
            throw InvalidValue(
                "A replica identity is DEFAULT, FULL, NOTHING or INDEX followed by a name.")
        }
        return "USING INDEX " + SQLProduct.postgres.quoted(text.dropFirst(6).trimmedAsInJava)
    }
}
