internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import TextFormats

/// The table filters with which an offset was written, and the tables that a change of these filters, a grant or a
/// rename has added. The earlier rows of an added table have no events until a snapshot reads the table.
struct CaptureScope: Equatable {
    /// The kind of the warning about the added tables.
    static let warningKind = "tablesAdded"
    /// The maximum number of tables in each list of an offset.
    private static let listedTablesMax = 100

    /// The include and exclude lists of databases and of tables, or an empty array if the lists are unknown.
    private var lists: [[String]] = []
    var addedTables: [String] = [] {
        didSet { addedTables = Array(addedTables.prefix(Self.listedTablesMax)) }
    }
    /// The tables that have had a cascading foreign key at or since the last check of the catalog.
    var cascadingTables: [String] = [] {
        didSet { cascadingTables = Array(cascadingTables.prefix(Self.listedTablesMax)) }
    }
    /// A digest of the user's privileges, which determine the tables that a snapshot can see, or nil if it is unknown.
    var grants: String?
    /// True if the schema history began with all tables that the first snapshot could see.
    var hasCompleteHistory = false

    init() {}

    init(stored json: JSONValue?) {
        (lists, addedTables) = (
            json?["lists"]?.array?.map { Optional($0).strings } ?? [], (json?["added"]).strings
        )
        cascadingTables = (json?["cascading"]).strings
        grants = json?["grants"]?.string
        hasCompleteHistory = json?["complete_history"]?.bool ?? false
    }

    var stored: String {
        JSONValue(fields: [
            "lists": lists.jsonValue, "added": addedTables.jsonValue,
            "cascading": cascadingTables.isEmpty ? nil : cascadingTables.jsonValue,
            "grants": grants.map(JSONValue.string), "complete_history": .bool(hasCompleteHistory),
        ]).text()
    }

    /// Returns the tables that the first snapshot would have read if the user had been allowed to see them.
    func revealedTables(among captured: [TableName], known: DatabaseSchema, settings: MySQLSettings)
        throws -> [TableName]
    {
        let filter = try SnapshotRequest(.initial).tables(settings.common)
        return try captured.filter { name in
            guard known.tables[name] == nil, !addedTables.contains(name.description) else {
                return false
            }
            return try filter.accepts(name.description)
        }
    }

    /// Returns a request for a snapshot of `tables`. If there are too many tables to list in an offset, the snapshot
    /// reads all tables.
    static func snapshot(of tables: [TableName]) -> SnapshotRequest {
        let patterns: [String] =
            tables.count > listedTablesMax ? [".*"] : tables.map { "\\Q\($0)\\E" }
        return SnapshotRequest(
            .blocking, signal: JSONValue(fields: ["data-collections": patterns.jsonValue]))
    }

    /// Adopts the current filters, which select the tables `captured`.
    mutating func update(to settings: MySQLSettings, captured: [TableName]) throws {
        let keys = [
            MySQLKeys.databasesIncluded, MySQLKeys.databasesExcluded, CaptureKeys.tablesIncluded,
            CaptureKeys.tablesExcluded,
        ]
        let current = keys.map { settings[$0].texts }
        if lists.count == current.count, lists != current {
            let earlier = try lists.map { try NamePatterns($0) }
            let databases = NameFilter(include: earlier[0], exclude: earlier[1])
            let tables = NameFilter(include: earlier[2], exclude: earlier[3])
            let added = try captured.filter {
                try addedTables.contains($0.description) || !databases.accepts($0.schema)
                    || !tables.accepts($0.description)
            }
            addedTables = added.map(\.description)
        }
        lists = current
    }

    /// Records the tables that a statement has renamed into the captured tables, or has given a cascading foreign key.
    mutating func record(_ effects: StatementEffects, settings: MySQLSettings) throws {
        for (index, change) in effects.tables.enumerated() where try settings.captures(change.name)
        {
            let name = change.name.description
            if effects.addsCascadingKey, !cascadingTables.contains(name) {
                cascadingTables.append(name)
            }
            // A tool for online schema changes replaces a table with a copy, whose rows already have events.
            let replacesTable = effects.tables[..<index].contains { $0.previousName == change.name }
            guard let previous = change.previousName, !replacesTable, !addedTables.contains(name),
                try !settings.captures(previous) || addedTables.contains(previous.description)
            else { continue }
            addedTables.append(name)
        }
    }

    /// Removes from `addedTables` the tables that a completed snapshot has read without a filter.
    mutating func snapshotCompleted(_ request: SnapshotRequest, settings: MySQLSettings) throws {
        let tables = try request.tables(settings.common)
        addedTables = try addedTables.filter { name in
            let schema = name.prefix { $0 != "." }
            let table = TableName(
                schema: String(schema), table: String(name.dropFirst(schema.count + 1)))
            return try !tables.accepts(name) || request.filter(for: table) != nil
        }
    }

    /// Sets the warning about the added tables, or removes the warning if there are none.
    func updateWarning(in warnings: TaskWarnings) {
        let text =
            "These tables were added to the captured tables after the snapshot, so their earlier rows have no events: "
            + "\(addedTables.abbreviatedList). Request a snapshot of the tables."
        warnings.set(Self.warningKind, addedTables.isEmpty ? nil : text)
    }
}
