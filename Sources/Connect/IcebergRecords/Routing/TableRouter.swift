package import ConnectAPI
internal import ConnectFormats
internal import ConnectorKit
package import IcebergFormat
package import Patterns

/// The rules that select the tables of each change.
package struct TableRouter {
    package enum Routing {
        /// Each topic has a table with the topic's name.
        case byTopic
        /// Each topic with a `SourceTopicName` has the table of its source. Other topics have no table.
        case bySourceTable(topicPrefix: String)
        /// Every record goes to all of these tables.
        case all([String])
        /// A record goes to each table whose `route-regex` matches the whole value of the route field.
        case byRegex(field: String, tables: [(name: String, regex: CapturingPattern)])
        /// The value of the route field, in lower case, is the table's name.
        case dynamic(field: String)
    }

    /// A change and the table that receives it.
    package struct Route: Hashable, Sendable {
        package let table: TableIdentifier
        package let change: RecordChange
    }

    private static let cachedNamesMax = 10_000
    /// The longest name of a directory, in bytes.
    private static let nameLengthMax = 255
    /// The longest name with all its levels, in bytes. It is a part of each file's key, for which S3 allows 1,024.
    private static let fullNameLengthMax = 512

    private let routing: Routing
    private let defaultNamespace: [String]
    private let routeField: FieldPath?
    /// The tables for recent topics, or for recent values of the route field.
    private var cache: [ExactName: [TableIdentifier]] = [:]
    private var latest: (name: ExactName, tables: [TableIdentifier])?

    /// - Parameter defaultNamespace: The namespace of a name that has none, or nil for the path catalog. With a
    ///   namespace, the dots in a topic's name become underscores.
    /// - Throws: An error of the kind `config` if a listed table has an invalid name.
    package init(_ routing: Routing, defaultNamespace: String?) throws(ConnectError) {
        self.routing = routing
        self.defaultNamespace = defaultNamespace.map { FieldPath($0).names } ?? []
        routeField =
            switch routing {
            case .byTopic, .bySourceTable, .all: nil
            case .byRegex(let field, _), .dynamic(let field): FieldPath(field)
            }
        do { _ = try listedTables() } catch {
            throw ConnectError(.config, error.message, remedy: error.remedy)
        }
    }

    /// Returns the tables of a topic if the settings alone determine them, or nil if the records do. The caller must
    /// also consider transforms that rename the topic.
    package func fixedTables(ofTopic topic: String) throws(ConnectError) -> [TableIdentifier]? {
        routeField == nil ? try findTables(for: topic) : nil
    }

    /// Returns the tables that the settings name, in the order of the settings.
    package func listedTables() throws(ConnectError) -> [TableIdentifier] {
        switch routing {
        case .byTopic, .bySourceTable, .dynamic: []
        case .all(let names): try names.map(table(named:))
        case .byRegex(_, let tables): try tables.map(\.name).map(table(named:))
        }
    }

    /// Returns the table that a dotted name in a setting or in a record refers to.
    package func table(named name: String) throws(ConnectError) -> TableIdentifier {
        try table(levels: FieldPath(name).names)
    }

    /// Returns the routes of a change, with at most one route for each table. The result is empty if a new row has no
    /// route value or if no regular expression matches.
    ///
    /// An update that changes the route value also deletes the row from its previous tables, if the record has the
    /// previous row.
    ///
    /// - Throws: An error of the kind `data` for an invalid name, and for a delete or a truncate without a route value.
    ///   Sending such a change to all tables could delete unrelated rows that have the same key.
    package mutating func routes(for change: RecordChange, topic: String) throws(ConnectError)
        -> [Route]
    {
        guard let routeField else {
            return try tables(for: topic).map { Route(table: $0, change: change) }
        }
        let value = Self.routeValue(at: routeField, in: change)
        // PostgreSQL's delete events have an empty string for a required column that the replica identity lacks.
        if change.action == .delete || change.action == .truncate, value?.isEmpty ?? true {
            throw ConnectError(
                .data,
                "The record deletes rows, but has no value in the route field '\(routeField.text)'.",
                remedy: change.action == .delete && change.row.value.isNull
                    && change.envelope.isNull
                    ? "Route by a field of the record's key, or skip tombstones with the predicate "
                        + "RecordIsTombstone if delete events precede them."
                    : "Route by a field of the record's key or by source.table, or set REPLICA IDENTITY FULL on the "
                        + "source table.")
        }
        let current = try tables(for: value)
        let routes = current.map { Route(table: $0, change: change) }
        guard !change.previousRow.value.isNull else { return routes }
        var removal = RecordChange(.delete, row: change.previousRow, key: change.key)
        removal.envelope = change.envelope
        let previous = try tables(for: Self.routeValue(at: routeField, in: removal))
        return routes
            + previous.filter { !current.contains($0) }.map { Route(table: $0, change: removal) }
    }

    /// Looks for the route field in the envelope and in the row, and outside append mode also in the record's key.
    private static func routeValue(at path: FieldPath, in change: RecordChange) -> String? {
        // `after.x` refers to the row of any change event, although a delete event has its row in `before`.
        let namesRow = !change.envelope.isNull && path.names.first == "after"
        let names = path.names.dropFirst(namesRow ? 1 : 0)
        let candidates = [
            namesRow ? .null : change.envelope, change.row.value,
            change.action == .append ? .null : change.key.value,
        ]
        return candidates.lazy.compactMap { $0.field(at: names) }.first?.javaText
    }

    private mutating func tables(for text: String?) throws(ConnectError) -> [TableIdentifier] {
        guard let text else { return [] }
        if let latest, latest.name == ExactName(text) { return latest.tables }
        if let known = cache[ExactName(text)] {
            latest = (ExactName(text), known)
            return known
        }
        let tables = try findTables(for: text)
        if cache.count >= Self.cachedNamesMax { cache.removeAll() }
        if text.utf8.count <= Self.nameLengthMax { cache[ExactName(text)] = tables }
        return tables
    }

    /// Returns the tables for a topic, or for a route value if there is a route field.
    private func findTables(for text: String) throws(ConnectError) -> [TableIdentifier] {
        var tables: [TableIdentifier] = []
        switch routing {
        case .byTopic:
            let name =
                defaultNamespace.isEmpty ? text : FieldPath(text).names.joined(separator: "_")
            tables = [try table(levels: [name])]
        case .bySourceTable(let prefix):
            let source = SourceTopicName.table(ofTopic: text, prefix: prefix)
            tables =
                source.map { [SourceTableNaming.table(schema: $0.schema, table: $0.table)] } ?? []
        case .all: tables = try listedTables()
        case .dynamic: tables = [try table(named: text.lowercased())]
        case .byRegex(_, let candidates):
            for (name, regex) in candidates where try Self.matches(regex, text) {
                tables.append(try table(named: name))
            }
        }
        var seen: Set<TableIdentifier> = []
        return tables.filter { seen.insert($0).inserted }
    }

    private static func matches(_ regex: CapturingPattern, _ text: String) throws(ConnectError)
        -> Bool
    {
        do { return try regex.matches(text) } catch {
            throw ConnectError(
                .data, "A route-regex cannot be applied to the record: \(error)",
                remedy: "Simplify the regular expression.")
        }
    }

    private func table(levels: [String]) throws(ConnectError) -> TableIdentifier {
        guard let last = levels.last, levels.allSatisfy(Self.isSafe),
            levels.joined(separator: ".").utf8.count <= Self.fullNameLengthMax
        else {
            let name = String(levels.joined(separator: ".").unicodeScalars.prefix(100))
            throw ConnectError(
                .data, "\(name.debugDescription) is not a valid name of a table.",
                remedy:
                    "Use 1 to 255 letters, digits and the characters _ - $ between the dots, and at most "
                    + "\(Self.fullNameLengthMax) bytes in all.")
        }
        return TableIdentifier(
            namespace: levels.count == 1 ? defaultNamespace : levels.dropLast(), name: last)
    }

    /// Returns true for a safe name of a directory. The path catalog makes each level a directory in the warehouse.
    private static func isSafe(_ level: String) -> Bool {
        (1...nameLengthMax).contains(level.utf8.count) && level != "." && level != ".."
            && level.unicodeScalars.allSatisfy {
                $0.properties.isAlphabetic || "0123456789_-.$".unicodeScalars.contains($0)
            }
    }
}
