internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient
internal import TextFormats

/// The record of the columns that the settings exclude or mask. The settings select columns by name, but this record
/// identifies a column by its table's OID and its number, so that the column stays hidden after a rename. A column is
/// also hidden in the table's partitions and child tables, even after they are detached. The offset stores the record.
final class HiddenColumns {
    /// A row of the catalog `pg_attribute`.
    struct Attribute {
        var table: UInt32 = 0
        var number: Int64
        /// The column's current name, which is a placeholder if the column was dropped.
        var name: String
        /// The column's current name as `schema.table.column`, or an empty string if the column was dropped.
        var path = ""
        /// True for a dropped or generated column, which a Relation message may or may not contain.
        var mayBeAbsent = false
        /// The same column in each table that this column's table inherits from.
        var inherited: [Attribute] = []
        /// The paths under which the settings have hidden the column.
        var formerPaths: [String] = []

        func hadName(_ name: String) -> Bool { formerPaths.contains { $0.hasSuffix("." + name) } }
    }

    private static let offsetKey = "hidden_columns"

    /// The record as JSON text, or nil if it is empty.
    private(set) var stored: String?

    private let settings: CaptureSettings
    /// The paths under which the settings have hidden each column, by table OID and column number.
    private var paths: [UInt32: [Int64: [String]]] = [:] { didSet { stored = serialized } }
    /// The dropped tables, and an LSN after which the stream has no changes of these tables.
    private var dropped: (tables: Set<UInt32>, lsn: LSN)?

    init(_ settings: CaptureSettings) { self.settings = settings }

    /// Reads the record from an offset, and omits the paths that the settings no longer hide.
    func restore(from offset: SourceOffset?) throws(ConnectError) {
        var restored: [UInt32: [Int64: [String]]] = [:]
        for table in try offset?.json(of: Self.offsetKey, named: Self.offsetKey)?.members ?? [] {
            for column in table.value.members ?? [] {
                guard let id = UInt32(table.name), let number = Int64(column.name) else { continue }
                for path in Optional(column.value).strings where try settings.hidesColumn(path) {
                    restored[id, default: [:]][number, default: []].append(path)
                }
            }
        }
        paths = restored
    }

    static func store(_ text: String?, in offset: inout SourceOffset) {
        offset[offsetKey] = text.map(Value.string)
    }

    private var serialized: String? {
        let tables = paths.sorted { $0.key < $1.key }.map { table, columns in
            let members = columns.sorted { $0.key < $1.key }.map {
                JSONValue.Member(
                    name: String($0.key), value: .array($0.value.map(JSONValue.string)))
            }
            return JSONValue.Member(name: String(table), value: .object(members))
        }
        return tables.isEmpty ? nil : JSONValue.object(tables).text()
    }

    /// Records the hidden columns of the captured tables, and warns about the renamed ones.
    ///
    /// - Parameter streamed: The LSN up to which the task has read the stream.
    /// - Returns: The columns that the settings hide only under a former name.
    func update(_ coverage: PublicationCoverage, catalog: PostgresCatalog, streamed: LSN) throws
        -> [NameSettingsCheck.RenamedColumn]
    {
        guard settings.hidesColumns else { return [] }
        let names = Dictionary(coverage.captured.map { ($0.id, $0.name) }) { $1 }
        let recorded = settings.copiesTables ? coverage.tables : coverage.captured
        let attributes = try Self.attributes(of: recorded.map(\.id), catalog: catalog)
        try record(attributes)
        let renamed = try attributes.filter {
            try names[$0.table] != nil && !$0.mayBeAbsent && !formerPaths(of: $0).isEmpty
                && !settings.hidesColumn($0.path)
        }
        let excluded = try renamed.filter { column in
            try formerPaths(of: column).contains { try settings.excludesOrRedactsColumn($0) }
                && !column.inherited.contains { try settings.excludesOrRedactsColumn($0.path) }
        }
        let warning =
            "These columns stay excluded or masked, because the settings match their former names: "
            + "\(excluded.map(\.path).abbreviatedList). Put the new names into the settings, because a "
            + "reset of the offsets discards the former names."
        catalog.warnings.set("hiddenColumnsRenamed", excluded.isEmpty ? nil : warning)
        if let dropped, streamed >= dropped.lsn {
            paths = paths.filter { !dropped.tables.contains($0.key) }
            self.dropped = nil
        }
        let missing = Set(paths.keys).subtracting(coverage.tables.map(\.id))
        if dropped == nil, !missing.isEmpty { dropped = (missing, try catalog.walPosition()) }
        return renamed.compactMap { column in
            names[column.table].map { ($0, column.name, formerPaths(of: column)) }
        }
    }

    /// Sets the former paths of a relation's columns. Returns false if the table has been dropped, so that a hidden
    /// column can no longer be identified.
    @discardableResult
    func annotate(_ relation: inout Relation, catalog: PostgresCatalog) throws -> Bool {
        guard settings.hidesColumns else { return true }
        var attributes = try Self.attributes(of: [relation.id], catalog: catalog)
        let names = relation.columns.map(\.name)
        guard !attributes.isEmpty else {
            let present = Set(names.map { "\(relation.name).\($0)" })
            return (paths[relation.id] ?? [:]).values.allSatisfy {
                $0.contains(where: present.contains)
            }
        }
        try record(attributes)
        for index in attributes.indices {
            attributes[index].formerPaths = formerPaths(of: attributes[index])
        }
        for (index, candidates) in Self.candidates(for: names, among: attributes).enumerated() {
            relation.columns[index].formerPaths = candidates.flatMap(\.formerPaths)
            // The stream can show a name that no query of the catalog has seen.
            guard candidates.count == 1, var attribute = candidates.first else { continue }
            attribute.path = "\(relation.name).\(names[index])"
            try record([attribute])
        }
        return true
    }

    /// Returns the attributes that each column of a Relation message can be. The message has the columns of an earlier
    /// time in the order of their numbers, but it has no numbers.
    static func candidates(for names: [String], among attributes: [Attribute]) -> [[Attribute]] {
        let indexes = Dictionary(zip(attributes.map(\.name), attributes.indices)) { $1 }
        let named = names.compactMap { indexes[$0] }
        if named.count == names.count, named == named.sorted() {
            return named.map { [attributes[$0]] }
        }
        var result = names.map { _ in [Attribute]() }
        var first = 0
        for (last, attribute) in attributes.enumerated() {
            for index in first...last where index < names.count { result[index].append(attribute) }
            if !attribute.mayBeAbsent { first += 1 }
        }
        return zip(names, result).map { name, possible -> [Attribute] in
            if let current = possible.first(where: { $0.name == name }) { return [current] }
            if let renamed = possible.first(where: { $0.hadName(name) }) { return [renamed] }
            return possible
        }
    }

    private func formerPaths(of attribute: Attribute) -> [String] {
        paths[attribute.table]?[attribute.number] ?? []
    }

    private func record(_ attributes: [Attribute]) throws {
        var updated = paths
        for attribute in attributes {
            let known =
                ([attribute] + attribute.inherited).map(\.path)
                + attribute.inherited.flatMap(formerPaths)
            for path in known
            where try updated[attribute.table]?[attribute.number]?.contains(path) != true
                && !path.isEmpty && settings.hidesColumn(path)
            {
                updated[attribute.table, default: [:]][attribute.number, default: []].append(path)
            }
        }
        if updated != paths { paths = updated }
    }

    private static func attributes(of tables: [UInt32], catalog: PostgresCatalog) throws
        -> [Attribute]
    {
        let ancestors = try catalog.ancestors(of: tables)
        let ids = tables + Set(ancestors.values.joined().map(\.id))
        let query: SQLStatement = """
            SELECT attrelid, attnum, attname,
                CASE WHEN NOT attisdropped THEN concat_ws('.', nspname, relname, attname) END,
                attisdropped OR attgenerated <> ''
            FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
            WHERE attrelid = ANY (\(ids.arrayLiteral)::oid[]) AND attnum > 0 ORDER BY 1, 2
            """
        let rows = try catalog.connection.rows(query, count: 5).map { row in
            Attribute(
                table: row[0].objectID, number: row[1].integer ?? 0, name: row[2].text ?? "",
                path: row[3].text ?? "", mayBeAbsent: row[4].isTrue)
        }
        let columns = Dictionary(grouping: rows, by: \.table)
        return tables.flatMap { columns[$0] ?? [] }.map { attribute in
            var attribute = attribute
            attribute.inherited = ancestors[attribute.table, default: []].compactMap { ancestor in
                columns[ancestor.id]?.first { $0.name == attribute.name && !$0.path.isEmpty }
            }
            return attribute
        }
    }
}
