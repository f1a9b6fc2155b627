package import ConnectAPI
package import ConnectDatabase
internal import ConnectVerification
internal import ConnectorKit
package import SQLClient

/// The parsed settings that all connectors have, including settings with variable names, such as
/// `column.mask.with.N.chars`.
package final class CaptureSettings {
    private typealias Keys = CaptureKeys

    package let config: Config
    package let schemas: NameFilter
    package let columns: NameFilter
    package let signalTable: String
    private let tables: NameFilter
    package private(set) var keyColumns: [(tables: NamePatterns, columns: NamePatterns)] = []
    package private(set) var redactions: [(columns: NamePatterns, redaction: Redaction)] = []
    /// The columns of the tables that stay excluded after a rename. With `verification.mode=copy`, these are the tables
    /// that `table.exclude.list` names without `.*`. A wildcard usually selects temporary names, which a rename ends.
    private var columnsOfExcludedTables: NamePatterns?
    /// The widened columns, which the task or the reader restores from the offset.
    package var widenedColumns = WidenedColumns()
    /// The problems that validation found in the settings. A task starts only if this list is empty.
    package private(set) var problems: [ConfigProblem] = []

    /// - Parameter rejected: The Debezium settings that the connector does not support. Each entry lists the values
    ///   that the connector still accepts.
    package init(
        _ original: Config, definition: ConfigDefinition, earlier: Debezium1Settings,
        rejected: KeyValuePairs<String, [String]>,
        schemaLists: (include: ConfigKey<NamePatterns>, exclude: ConfigKey<NamePatterns>)
    ) {
        var config = original
        let translated = earlier.translate(original.properties)
        do { config = try definition.parse(translated) } catch {
            problems = definition.validate(translated)
        }
        self.config = config
        schemas = NameFilter(
            include: config[schemaLists.include], exclude: config[schemaLists.exclude])
        tables = NameFilter(
            include: config[Keys.tablesIncluded], exclude: config[Keys.tablesExcluded])
        columns = NameFilter(
            include: config[Keys.columnsIncluded], exclude: config[Keys.columnsExcluded])
        signalTable = config[Keys.signalTable]
        problems += config.problems(unsupported: rejected)
        if problems.isEmpty, config[Keys.topicPrefix].isEmpty {
            problems.append(
                ConfigProblem(Keys.topicPrefix.name, "The setting topic.prefix is required."))
        }
        parseEachSetting(with: parseColumnSetting)
    }

    package subscript<Parsed>(key: ConfigKey<Parsed>) -> Parsed { config[key] }

    /// Passes each setting that has a value to `parse`, and adds the errors to `problems`.
    package func parseEachSetting(
        with parse: (_ name: String, _ value: String) throws(InvalidValue) -> Void
    ) {
        // The sort order puts `column.mask` before `column.truncate`, so a mask takes precedence.
        for (name, value) in config.properties.sorted(by: { $0.key < $1.key }) where !value.isEmpty
        {
            do { try parse(name, value) } catch {
                problems.append(
                    ConfigProblem(name, "The setting \(name) is invalid. \(error.reason)"))
            }
        }
    }

    /// Returns the server's address with the credentials, the certificates and the query timeout.
    package func address(_ product: SQLProduct, port: Int, user: String, database: String)
        -> SQLAddress
    {
        let host = SQLAddress.Host(name: self[Keys.host], port: UInt16(port))
        var address = SQLAddress(product: product, hosts: [host], database: database)
        address.user = user
        address.password = self[Keys.password]?.value
        address.trustedCertificates = self[Keys.trustedCertificates]
        address.clientCertificate = self[Keys.clientCertificate]
        address.clientKey = self[Keys.clientKey]
        address.clientKeyPassword = self[Keys.clientKeyPassword]?.value
        let day = Duration.seconds(86_400)
        address.timeout = self[Keys.queryTimeout] == .zero ? day : min(self[Keys.queryTimeout], day)
        return address
    }

    /// Returns the columns that `message.key.columns` selects for a table, or nil if the setting selects no column.
    package func configuredKey(of table: TableName, among names: [String]) throws -> [String]? {
        let rule = try keyColumns.first { try $0.tables.matches(table.description) }
        let configured = try rule.map { try names.filter($0.columns.matches) } ?? []
        return configured.isEmpty ? nil : configured
    }

    /// True for `verification.mode=copy`.
    package var copiesTables: Bool { self[Keys.verificationMode] == .copy }

    /// Returns the topic of a table's events. Unless the task copies tables, characters that are invalid in a topic
    /// name become underscores.
    package func topic(of table: TableName) -> String {
        guard !copiesTables else {
            return SourceTopicName.topic(
                prefix: self[Keys.topicPrefix], schema: table.schema, table: table.table)
        }
        let parts = [self[Keys.topicPrefix], table.schema, table.table]
        let units = parts.joined(separator: self[Keys.topicDelimiter]).utf16
        return String(
            decoding: units.map { $0 < 128 && UInt8($0).isValidInTopic ? UInt8($0) : 95 },
            as: UTF8.self)
    }

    package func captures(_ table: TableName) throws -> Bool {
        try schemas.accepts(table.schema) && tables.accepts(table.description)
    }

    /// True if a table stops when an event would not be exact. Otherwise the events are the same as Debezium's.
    package var stopsTables: Bool { self[Keys.conversionFailures] == nil }

    /// True if the settings omit, mask or truncate any columns by name.
    package var hidesColumns: Bool {
        !redactions.isEmpty || !self[Keys.columnsExcluded].isEmpty
            || !self[Keys.columnsIncluded].isEmpty || columnsOfExcludedTables != nil
    }

    /// Returns true if the settings omit, mask or truncate the column at `path`, which is `schema.table.column`. A
    /// connector must remember such a path, so that the column stays hidden after a rename.
    package func hidesColumn(_ path: String) throws(ConnectError) -> Bool {
        if try excludesOrRedactsColumn(path) { return true }
        return try isColumnOfExcludedTable(path) ? true : !columns.accepts(path)
    }

    func isColumnOfExcludedTable(_ path: String) throws(ConnectError) -> Bool {
        try columnsOfExcludedTables?.matches(path) ?? false
    }

    package func excludesOrRedactsColumn(_ path: String) throws(ConnectError) -> Bool {
        for rule in redactions where try rule.columns.matches(path) { return true }
        return try self[Keys.columnsExcluded].matches(path)
    }

    /// Returns true if events have a column, which had the `formerPaths` before it or its table was renamed.
    package func includesColumn(_ name: String, of table: TableName, formerPaths: [String]) throws
        -> Bool
    {
        try columns.accepts("\(table).\(name)")
            && !formerPaths.contains { try self[Keys.columnsExcluded].matches($0) }
            && !wasRenamedIntoIncludeList(name, of: table, formerPaths: formerPaths)
    }

    /// Returns true if `column.include.list` has a column's name, but lacks a former name. A former name also counts as
    /// listed under the table's current name, so that a table keeps its columns when it replaces a listed table.
    package func wasRenamedIntoIncludeList(
        _ name: String, of table: TableName, formerPaths: [String]
    ) throws -> Bool {
        let list = self[Keys.columnsIncluded]
        guard !formerPaths.isEmpty, try list.matches("\(table).\(name)") else { return false }
        return try formerPaths.contains { path in
            let formerName = path.split(separator: ".").last ?? ""
            return try !path.hasSuffix("." + name) && !list.matches(path)
                && !list.matches("\(table).\(formerName)")
        }
    }

    package func snapshotQuery(for table: TableName) -> String? {
        guard self[Keys.snapshotOverrides].contains(table.description) else { return nil }
        return config.properties["\(Keys.snapshotOverrides.name).\(table)"]
    }

    private func parseColumnSetting(_ name: String, _ value: String) throws(InvalidValue) {
        let words = name.split(separator: ".")
        if name.hasPrefix(ColumnHash.prefix) {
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
        } else if name == Keys.tablesExcluded.name, copiesTables {
            let names = self[Keys.tablesExcluded].texts.filter { !$0.contains(".*") }
            guard !names.isEmpty else { return }
            columnsOfExcludedTables = try NamePatterns(names.map { #"(?:\#($0))\.[^.]*"# })
        }
    }

    package static func parsePatternValuePairs(in text: String, separator: Character)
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
}

extension CaptureSettings {
    var checkSettings: TableChecks.Settings {
        var result = TableChecks.Settings()
        result.mode = self[Keys.verificationMode]
        // The limit of 35 years prevents an overflow when the interval is converted back to milliseconds.
        result.interval = min(self[Keys.verificationInterval], .milliseconds(1 << 40))
        result.rowsPerSecond = self[Keys.verificationRate]
        return result
    }
}
