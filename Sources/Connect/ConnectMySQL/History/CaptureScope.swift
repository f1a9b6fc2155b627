internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import TextFormats

/// The state with which the task detects captured tables that may have rows without change events. The state is stored
/// in the source offset.
///
/// A table is *added* if it becomes captured after the initial snapshot, because the table filters have changed, the
/// user has received a privilege, or the table was renamed. The existing rows of an added table have no events until a
/// snapshot reads the table.
///
/// An added table may have been empty when it was added. The loss of rows is therefore *confirmed* only if the table
/// has more rows than the stream has delivered inserts for it since the table was added.
struct CaptureScope: Equatable {
    /// The kind of the warning about the added tables whose loss is confirmed.
    static let warningKind = "tablesAdded"
    /// The maximum number of tables in each list of an offset.
    private static let listedTablesMax = 100
    private static let formerTablesMax = 16
    /// The maximum number of rows that the task counts in an added table.
    static let countedRowsMax: Int64 = 10_000

    /// The include and exclude lists of databases and of tables, or an empty array if the lists are unknown.
    private var lists: [[String]] = []
    var addedTables: [String] = [] {
        didSet {
            let names = Array(addedTables.prefix(Self.listedTablesMax))
            addedTables = names
            confirmedTables = confirmedTables.filter { names.contains($0) }
            insertedRows = insertedRows.filter { names.contains($0.key) }
        }
    }
    /// The added tables that are known to have rows without events.
    private(set) var confirmedTables: [String] = []
    /// For each added table, an upper bound on the number of rows that have events, up to `countedRowsMax`.
    private var insertedRows: [String: Int64] = [:]
    /// The include and exclude lists before their last change. The tables that these lists select may already have
    /// events.
    private var formerLists: [[String]] = []
    /// The most recent captured tables that were dropped or renamed. A copy of such a table may later take the table's
    /// name.
    private var formerTables: [String] = []
    /// The tables that had a cascading foreign key at the last check of the catalog, or have received such a key since.
    var cascadingTables: [String] = [] {
        didSet { cascadingTables = Array(cascadingTables.prefix(Self.listedTablesMax)) }
    }
    /// A digest of the user's privileges, which determine the tables that a snapshot can see, or nil if the privileges
    /// are unknown.
    var grants: String?
    /// True if the schema history began with all tables that the first snapshot could see.
    var hasCompleteHistory = false

    init() {}

    init(stored json: JSONValue?) {
        (lists, addedTables) = (
            json?["lists"]?.array?.map { Optional($0).strings } ?? [], (json?["added"]).strings
        )
        (confirmedTables, formerTables) = (
            (json?["confirmed"]).strings, (json?["former"]).strings
        )
        formerLists = json?["former_lists"]?.array?.map { Optional($0).strings } ?? []
        for member in json?["inserted"]?.members ?? [] {
            let count = member.value.number?.int64 ?? Self.countedRowsMax
            insertedRows[member.name] = min(max(count, 0), Self.countedRowsMax)
        }
        cascadingTables = (json?["cascading"]).strings
        grants = json?["grants"]?.string
        hasCompleteHistory = json?["complete_history"]?.bool ?? false
    }

    var stored: String {
        let inserted = insertedRows.sorted { $0.key < $1.key }.map {
            JSONValue.Member(name: $0.key, value: .integer($0.value))
        }
        return JSONValue(fields: [
            "lists": lists.jsonValue, "added": addedTables.jsonValue,
            "confirmed": confirmedTables.isEmpty ? nil : confirmedTables.jsonValue,
            "inserted": inserted.isEmpty ? nil : JSONValue.object(inserted),
            "former": formerTables.isEmpty ? nil : formerTables.jsonValue,
            "former_lists": formerLists.isEmpty ? nil : formerLists.jsonValue,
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

    /// Records the current table filters, and marks the tables that only the new filters select as added.
    ///
    /// - Parameter captured: The tables that the current filters select.
    mutating func update(to settings: MySQLSettings, captured: [TableName]) throws {
        let keys = [
            MySQLKeys.databasesIncluded, MySQLKeys.databasesExcluded, CaptureKeys.tablesIncluded,
            CaptureKeys.tablesExcluded,
        ]
        let current = keys.map { settings[$0].texts }
        if lists.count == current.count, lists != current {
            let added = try Set(captured).subtracting(Self.tables(in: captured, selectedBy: lists))
            addedTables = captured.filter {
                addedTables.contains($0.description) || added.contains($0)
            }.map(\.description)
            if formerLists.count == current.count {
                for name in try Self.tables(in: Array(added), selectedBy: formerLists) {
                    recordInserts(Self.countedRowsMax, into: name.description)
                }
            }
            formerLists = lists
        }
        lists = current
    }

    private static func tables(in names: [TableName], selectedBy lists: [[String]]) throws
        -> [TableName]
    {
        let patterns = try lists.map { try NamePatterns($0) }
        let databases = NameFilter(include: patterns[0], exclude: patterns[1])
        let tables = NameFilter(include: patterns[2], exclude: patterns[3])
        return try names.filter {
            try databases.accepts($0.schema) && tables.accepts($0.description)
        }
    }

    /// Records that `count` more rows of a table may have events. This method has no effect unless the table is in
    /// `addedTables`.
    mutating func recordInserts(_ count: Int64, into name: String) {
        guard addedTables.contains(name) else { return }
        insertedRows[name] = min(insertedRows[name, default: 0] + count, Self.countedRowsMax)
    }

    /// Confirms the loss of rows in each added table that has more rows than the stream has delivered inserts for it.
    /// The stream must have passed the binlog position at which the rows were counted.
    mutating func confirmLosses(rowCounts: [String: Int64]) {
        confirmedTables = addedTables.filter {
            confirmedTables.contains($0) || rowCounts[$0, default: 0] > insertedRows[$0, default: 0]
        }
    }

    /// Records the effects of a DDL statement that can leave rows without change events. The statement may rename
    /// a table so that the connector starts to capture the table, or may add a cascading foreign key.
    mutating func record(_ effects: StatementEffects, settings: MySQLSettings) throws {
        var vacated: Set<TableName> = []
        for change in effects.tables {
            let removed = change.kind == .drop ? change.name : change.previousName
            if let removed, try settings.captures(removed) {
                vacated.insert(removed)
                let others = formerTables.filter { $0 != removed.description }
                formerTables = others.suffix(Self.formerTablesMax - 1) + [removed.description]
            }
            guard try settings.captures(change.name) else { continue }
            let name = change.name.description
            if effects.addsCascadingKey, !cascadingTables.contains(name) {
                cascadingTables.append(name)
            }
            guard let previous = change.previousName else { continue }
            // A tool for online schema changes replaces a table with a copy, whose rows already have events.
            let replacesTable = formerTables.contains(name) || vacated.contains(change.name)
            let hadEvents =
                try settings.captures(previous) && !addedTables.contains(previous.description)
            if replacesTable || hadEvents {
                recordInserts(Self.countedRowsMax, into: name)
            } else {
                if !addedTables.contains(name) { addedTables.append(name) }
                recordInserts(insertedRows[previous.description, default: 0], into: name)
            }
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

    /// Sets the warnings about the added tables, or removes the warnings that no longer apply.
    func updateWarning(in warnings: TaskWarnings) {
        let text =
            "These tables were added to the captured tables after the snapshot, so their earlier rows have no events: "
            + "\(confirmedTables.abbreviatedList). Request a snapshot of the tables."
        warnings.set(Self.warningKind, confirmedTables.isEmpty ? nil : text)
        let uncertain = addedTables.filter { !confirmedTables.contains($0) }
        let uncertainText =
            "These tables were added to the captured tables after the snapshot, and may have rows without events: "
            + "\(uncertain.abbreviatedList). Run martlet connect verify, or request a snapshot of the tables."
        warnings.set("tablesMayLackRows", uncertain.isEmpty ? nil : uncertainText)
    }
}
