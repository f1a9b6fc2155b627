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

    /// The include and exclude lists of databases and of tables, or an empty array if the lists are unknown.
    private var lists: [[String]] = []
    private(set) var added = AddedTableList()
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
        lists = json?["lists"]?.array?.map { Optional($0).strings } ?? []
        added = AddedTableList(stored: json?["added"])
        formerTables = (json?["former"]).strings
        formerLists = json?["former_lists"]?.array?.map { Optional($0).strings } ?? []
        cascadingTables = (json?["cascading"]).strings
        grants = json?["grants"]?.string
        hasCompleteHistory = json?["complete_history"]?.bool ?? false
    }

    /// The added tables that are captured now.
    var addedTables: [String] { added.captured.map(\.name) }
    /// The added tables that are known to have rows without events.
    var confirmedTables: [String] { added.captured.filter(\.isConfirmed).map(\.name) }

    var stored: String {
        JSONValue(fields: [
            "lists": lists.jsonValue, "added": added.stored,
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
            guard known.tables[name] == nil, added[name.description]?.presence != .captured else {
                return false
            }
            return try filter.accepts(name.description)
        }
    }

    /// Records tables that have become visible through a new privilege. Their existing rows have no change events until
    /// a snapshot has read the tables. The task has already requested that snapshot, so this method omits the tables
    /// beyond `AddedTableList.entriesMax` without a warning.
    mutating func add(revealed names: [TableName]) {
        for name in names.prefix(AddedTableList.entriesMax - added.captured.count) {
            added[name.description] = .init(name: name.description)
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
        let names = Set(captured.map(\.description))
        for entry in added.entries where entry.presence == .captured && !names.contains(entry.name)
        {
            added[entry.name]?.presence = .uncaptured
        }
        for entry in added.entries where entry.presence == .uncaptured && names.contains(entry.name)
        {
            added[entry.name]?.presence = .captured
        }
        if lists.count == current.count, lists != current {
            let known = try Set(Self.tables(in: captured, selectedBy: lists))
            for name in captured where !known.contains(name) {
                var entry = try added[name.description] ?? newEntry(for: name)
                entry.presence = .captured
                added[name.description] = entry
            }
            formerLists = lists
        }
        lists = current
    }

    /// Returns the entry for a table about which the task has no evidence. If the former filters select the table, any
    /// of its rows may have an event, so the task cannot confirm a loss.
    private func newEntry(for name: TableName) throws -> AddedTableList.Entry {
        let wasSelected = try !Self.tables(in: [name], selectedBy: formerLists).isEmpty
        return .init(
            name: name.description, insertedRows: wasSelected ? AddedTableList.countedRowsMax : 0)
    }

    /// Returns the tables that the four include and exclude lists select, or no table if the lists are unknown.
    private static func tables(in names: [TableName], selectedBy lists: [[String]]) throws
        -> [TableName]
    {
        guard lists.count == 4 else { return [] }
        let patterns = try lists.map { try NamePatterns($0) }
        let databases = NameFilter(include: patterns[0], exclude: patterns[1])
        let tables = NameFilter(include: patterns[2], exclude: patterns[3])
        return try names.filter {
            try databases.accepts($0.schema) && tables.accepts($0.description)
        }
    }

    /// Records that `count` more rows of a table may have events. This method has no effect unless the table is in
    /// `added`.
    mutating func recordInserts(_ count: Int64, into name: String) {
        guard let earlier = added[name]?.insertedRows else { return }
        added[name]?.insertedRows = min(earlier + count, AddedTableList.countedRowsMax)
    }

    /// Removes the added tables that have no rows, because such a table lacks no events.
    mutating func removeEmptyTables(rowCounts: [String: Int64]) {
        for name in addedTables where rowCounts[name] == 0 { added[name] = nil }
    }

    /// Confirms the loss of rows in each added table that has more rows than the stream has delivered inserts for it.
    /// The stream must have passed the binlog position at which the rows were counted.
    mutating func confirmLosses(rowCounts: [String: Int64]) {
        for entry in added.captured where rowCounts[entry.name, default: 0] > entry.insertedRows {
            added[entry.name]?.isConfirmed = true
        }
    }

    /// Forgets the added tables, because the user has repaired or accepted their missing rows.
    mutating func acceptLosses() { added.acceptLosses() }

    /// Records the effects of a DDL statement that can leave rows without change events. The statement may rename
    /// a table so that the connector starts to capture the table, or may add a cascading foreign key.
    mutating func record(_ effects: StatementEffects, settings: MySQLSettings) throws {
        var vacated: Set<TableName> = []
        // The uncaptured names that this statement has given to complete tables. No row can change during the
        // statement, so such a table is still complete if the statement renames the table again.
        var temporaryNames: Set<TableName> = []
        for change in effects.tables {
            let (name, isCaptured) = (change.name.description, try settings.captures(change.name))
            if isCaptured, effects.addsCascadingKey, !cascadingTables.contains(name) {
                cascadingTables.append(name)
            }
            if change.kind == .create, added[name]?.presence == .vacated { added[name] = nil }
            guard let previous = change.kind == .drop ? change.name : change.previousName else {
                continue
            }
            let (source, wasCaptured) = (
                added[previous.description], try settings.captures(previous)
            )
            let isComplete =
                temporaryNames.remove(previous) != nil || (wasCaptured && source == nil)
            if wasCaptured {
                vacated.insert(previous)
                vacate(previous.description)
            } else {
                added[previous.description] = nil
            }
            guard change.kind != .drop else { continue }
            // A tool for online schema changes replaces a table with a copy, whose rows already have events.
            let replacesTable = formerTables.contains(name) || vacated.contains(change.name)
            if !isCaptured {
                if isComplete { temporaryNames.insert(change.name) }
                let complete = AddedTableList.Entry(
                    name: name, insertedRows: AddedTableList.countedRowsMax)
                var entry = isComplete ? complete : source
                entry?.presence = .uncaptured
                added[name] = entry
            } else if replacesTable || isComplete {
                // If the name has an entry, the rows that the name's topic lacked are still missing.
                added[name]?.presence = .captured
                let inserted = source?.insertedRows ?? AddedTableList.countedRowsMax
                recordInserts(max(inserted - (added[name]?.insertedRows ?? 0), 0), into: name)
            } else {
                var entry = try source ?? newEntry(for: previous)
                entry.presence = .captured
                added[name] = entry
            }
        }
        guard case .drop(let database) = effects.database else { return }
        for entry in added.entries where entry.name.hasPrefix(database + ".") {
            added[entry.name] = nil
        }
    }

    /// Records that a captured table was dropped or renamed.
    private mutating func vacate(_ name: String) {
        formerTables = formerTables.filter { $0 != name }.suffix(Self.formerTablesMax - 1) + [name]
        added[name]?.presence = .vacated
    }

    /// Removes from `addedTables` the tables that a completed snapshot has read without a filter.
    mutating func snapshotCompleted(_ request: SnapshotRequest, settings: MySQLSettings) throws {
        let tables = try request.tables(settings.common)
        for name in addedTables {
            let schema = name.prefix { $0 != "." }
            let table = TableName(
                schema: String(schema), table: String(name.dropFirst(schema.count + 1)))
            if try tables.accepts(name), try request.filter(for: table) == nil { added[name] = nil }
        }
    }

    /// Sets the warnings about the added tables, or removes the warnings that no longer apply.
    func updateWarning(in warnings: TaskWarnings) {
        let text =
            "These tables were added to the captured tables after the snapshot, so their earlier rows have no events: "
            + "\(confirmedTables.abbreviatedList). Request a snapshot of the tables."
        warnings.set(Self.warningKind, confirmedTables.isEmpty ? nil : text)
        let uncertain = added.captured.filter { !$0.isConfirmed }.map(\.name)
        let uncertainText =
            "These tables were added to the captured tables after the snapshot, and may have rows without events: "
            + "\(uncertain.abbreviatedList). Run martlet connect verify, or request a snapshot of the tables."
        warnings.set("tablesMayLackRows", uncertain.isEmpty ? nil : uncertainText)
        let overflowText =
            "More than \(AddedTableList.entriesMax) tables were added to the captured tables after the snapshot, and "
            + "the task has not checked the further tables for rows without events. Request a snapshot of all "
            + "added tables, and then send the signal clear-warnings."
        warnings.set("addedTablesUnchecked", added.hasOverflowed ? overflowText : nil)
    }
}
