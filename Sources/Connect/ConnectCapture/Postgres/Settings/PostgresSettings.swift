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
    /// The problems that validation found in the settings. A task starts only if this list is empty.
    private(set) var problems: [ConfigProblem] = []

    init(_ original: Config) {
        var config = original
        let translated = Debezium1Settings.translate(original.properties)
        do { config = try Keys.definition.parse(translated) } catch {
            problems = Keys.definition.validate(translated)
        }
        self.config = config
        schemas = NameFilter(
            include: config[Keys.schemasIncluded], exclude: config[Keys.schemasExcluded])
        tables = NameFilter(
            include: config[Keys.tablesIncluded], exclude: config[Keys.tablesExcluded])
        columns = NameFilter(
            include: config[Keys.columnsIncluded], exclude: config[Keys.columnsExcluded])
        messagePrefixes = NameFilter(
            include: config[Keys.prefixesIncluded], exclude: config[Keys.prefixesExcluded])
        signalTable = config[Keys.signalTable]
        problems += config.problems(unsupported: Keys.rejected)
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

    var placeholderBytes: [UInt8] { ToastPlaceholder.bytes(ofSetting: self[Keys.placeholder]) }

    /// Returns the topic of a table's events. Characters that are invalid in a topic name become underscores.
    func topic(of table: TableName) -> String {
        let parts = [self[Keys.topicPrefix], table.schema, table.table]
        let units = parts.joined(separator: self[Keys.topicDelimiter]).utf16
        return String(
            decoding: units.map { $0 < 128 && UInt8($0).isValidInTopic ? UInt8($0) : 95 },
            as: UTF8.self)
    }

    func captures(_ table: TableName) throws -> Bool {
        try schemas.accepts(table.schema) && tables.accepts(table.description)
    }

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
