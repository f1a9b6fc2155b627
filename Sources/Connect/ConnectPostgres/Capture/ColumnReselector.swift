internal import ConnectAPI
internal import ConnectCapture
internal import SQLClient

/// A reader that queries a table for unchanged TOAST values, which the WAL of an update omits (docs/design/capture.md).
///
/// With `verification.mode=copy`, the reader also reads the generated values that the stream omits.
/// The table may already have newer values. In that case, a later event in the stream has those newer values too.
/// If further updates of the table have arrived, one query also reads their rows.
final class ColumnReselector {
    typealias Key = [(column: String, value: String)]

    enum Outcome {
        case values([SQLValue])
        /// A later transaction has deleted the row or changed its key, so the stream has a delete event for the row.
        case rowDeleted
        case tableDropped
        /// The update's transaction is not visible to queries yet.
        case invisible
        /// The query has failed. The associated text explains the cause to the user.
        case unavailable(String)
    }

    private typealias Update = (lsn: LSN, transactionID: UInt32, key: Key)

    /// The identity of a change. The inserts of one COPY statement can share an LSN.
    private struct ChangeID: Hashable {
        let lsn: LSN
        let key: [[UInt8]]

        init(_ lsn: LSN, _ key: Key) {
            (self.lsn, self.key) = (lsn, key.map { Array($0.value.utf8) })
        }
    }

    private struct Source {
        let name: String
        let isPartitioned: Bool
        /// False if the user may read only single columns, and therefore not `xmin`.
        let showsWriter: Bool

        /// Returns a query that finds no row if the name now belongs to another table than `id`. Its last column is the
        /// ID of the transaction that has written the row.
        func select(_ columns: [String], id: UInt32) -> SQLStatement {
            let list = (columns.map(\.quoted) + [showsWriter ? "xmin::text" : "NULL::text"]).joined(
                separator: ", ")
            let table = (isPartitioned ? "" : "ONLY ") + name
            return
                "SELECT \(sql: list) FROM \(sql: table) WHERE to_regclass(\(name)) = \(Int64(id))::oid"
        }
    }

    /// The maximum wait for a streamed transaction to become visible. A commit may be waiting for a standby.
    private static let visibilityTimeout = Duration.seconds(5)
    private static let visibilityInterval = Duration.milliseconds(10)
    /// The maximum stored size of a value that is read together with other rows. The limit bounds the result's size.
    private static let batchedValueBytesMax = 32_768
    private static let rejections: [SQLError.Kind] = [.statement, .data, .permission]

    var reader: ReplicationReader?
    /// An exported snapshot in which the values are read, so that no value is newer than a requested cut.
    var snapshot: String?
    /// The task's own snapshot, which applies if `snapshot` is nil.
    var horizonSnapshot: HorizonSnapshot?
    /// The tables in which a query outside these snapshots has found a row that a later transaction may have changed or
    /// deleted.
    var tablesWithLaterValues: Set<TableName> = []

    private let catalog: PostgresCatalog
    private let context: any TaskContext
    /// The result of the last visibility check, which avoids another wait for each row of the same transaction.
    private var checked: (transactionID: UInt32, isVisible: Bool)?

    /// The transactions that were visible at the last query. A lagging stream needs no query for these transactions.
    private var visibility: SnapshotVisibility?
    /// The last known name of each table, by OID.
    private var relations: [UInt32: Source] = [:]
    /// The values for the updates that the last batches have covered, by update. The array is empty if the update
    /// needs its own query.
    private var batched: [ChangeID: [SQLValue]] = [:]

    private var connection: PostgresConnection { catalog.connection }

    init(_ catalog: PostgresCatalog, context: any TaskContext) {
        self.catalog = catalog
        self.context = context
    }

    /// Reads the columns at `indexes` from the row that an update has changed.
    func read(
        _ indexes: [Int], of table: CapturedTable, key identity: Key,
        change: (transactionID: UInt32, lsn: LSN)
    ) throws -> Outcome {
        guard try waitUntilVisible(change.transactionID) else { return .invisible }
        let (id, columns) = (table.relation.id, indexes.map { table.relation.columns[$0].name })
        let changeID = ChangeID(change.lsn, identity)
        if batched[changeID] == nil, let source = relations[id], !identity.isEmpty,
            snapshot == nil
        {
            let later = try laterUpdates(of: table, lacking: indexes, after: change.transactionID)
            let updates: [Update] = [(change.lsn, change.transactionID, identity)] + later
            if let own = horizonSnapshot {
                let contained = updates.prefix { own.visibility.contains($0.transactionID) }
                if contained.count > 1 {
                    try importing(own.name) {
                        _ = try readBatch(columns, from: source, id: id, for: Array(contained))
                    }
                }
            } else if !later.isEmpty, try readBatch(columns, from: source, id: id, for: updates) {
                tablesWithLaterValues.insert(table.name)
            }
        }
        if let values = batched.removeValue(forKey: changeID), values.count == columns.count {
            return .values(values)
        }
        func read(from source: Source) throws -> Outcome {
            try inSnapshot(containing: change.transactionID, reading: table.name) {
                try query(columns, from: source, id: id, identity: identity)
            }
        }
        if let source = relations[id], case .values(let values) = try read(from: source) {
            return .values(values)
        }
        // Look up the table's current name, because the table may have been renamed since the change.
        let lookup: SQLStatement = """
            SELECT oid::regclass::text, relkind = 'p', row_security_active(oid), has_table_privilege(oid, 'SELECT')
            FROM pg_class WHERE oid = \(Int64(id))
            """
        guard let row = try connection.rows(lookup, count: 4).first, let name = row[0].text else {
            relations[id] = nil
            return .tableDropped
        }
        guard !row[2].isTrue else { return .unavailable("Row-level security may hide the row.") }
        let source = Source(name: name, isPartitioned: row[1].isTrue, showsWriter: row[3].isTrue)
        relations[id] = source
        return try read(from: source)
    }

    /// Runs a query in the exported snapshot if that snapshot still exists and has the transaction, and otherwise
    /// outside it. Removes the writer's ID from the values.
    private func inSnapshot(
        containing transactionID: UInt32, reading table: TableName, _ query: () throws -> Outcome
    ) throws -> Outcome {
        var earlier: Outcome?
        if let name = snapshot ?? horizonSnapshot?.name {
            try importing(name) {
                if try connection.currentVisibility().contains(transactionID) {
                    earlier = try query()
                }
            }
            if case .values(let row) = earlier { return .values(row.dropLast()) }
            if let earlier, snapshot != nil { return earlier }
        }
        // A table that DDL has rewritten is empty in an older snapshot, so a second query confirms a deletion.
        let outcome = try query()
        if case .rowDeleted = earlier, case .rowDeleted = outcome { return outcome }
        guard case .values(let row) = outcome else {
            tablesWithLaterValues.insert(table)
            return outcome
        }
        if Self.mayBeNewer(row, than: transactionID) { tablesWithLaterValues.insert(table) }
        return .values(row.dropLast())
    }

    /// Runs `body` in an exported snapshot, unless the server rejects the import.
    private func importing(_ name: String, _ body: () throws -> Void) throws {
        do {
            try connection.executeScript(
                "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT "
                    + SQLProduct.postgres.literal(name))
            try body()
        } catch let error as SQLError where Self.rejections.contains(error.kind) {
            context.log.warn("snapshotNotImported", ["error": error])
        }
        try connection.executeScript("ROLLBACK")
    }

    /// Returns false if the row's last column shows that the transaction has written the row outside any savepoint.
    private static func mayBeNewer(_ row: [SQLValue], than transactionID: UInt32) -> Bool {
        row.last?.text != String(transactionID)
    }

    /// Returns the received inserts and updates of a table that lack the same columns, and are visible to queries.
    private func laterUpdates(of table: CapturedTable, lacking indexes: [Int], after first: UInt32)
        throws -> [Update]
    {
        var (updates, tuple, transactionID) = ([Update](), Tuple(), first)
        for case (.data(let lsn), let bytes) in try reader?.peek() ?? [] {
            var message = PgOutputReader(bytes, from: PostgresReplicationStream.payloadStart)
            switch try message.readByte() {
            case "R": return updates
            case "B":
                _ = try (message.readLSN(), message.readTimestamp())
                transactionID = try message.readUInt32()
                guard try isVisible(transactionID) else { return updates }
            case "I", "U":
                guard try message.readUInt32() == table.relation.id else { continue }
                if try message.readByte() != "N" {
                    // The decoder takes unchanged values from the old row, so only generated values need a query.
                    try message.read(into: &tuple)
                    guard table.relation.unpublishedCount > 0, try message.readByte() == "N"
                    else { continue }
                }
                try message.read(into: &tuple)
                table.appendUnpublishedCells(to: &tuple, isOld: false)
                if table.unchangedToastIndexes(in: tuple, changesKey: false) == indexes {
                    updates.append((lsn, transactionID, table.lookupKey(of: tuple, in: bytes)))
                }
            default: continue
            }
        }
        return updates
    }

    /// Reads the rows of several updates into `batched`. An update needs its own query unless exactly one row has the
    /// bytes of its key. That query then also reports any error. Returns true if a row may be newer than its update.
    private func readBatch(
        _ columns: [String], from source: Source, id: UInt32, for updates: [Update]
    ) throws -> Bool {
        let names = updates[0].key.map(\.column)
        var query = source.select(names + columns, id: id)
        for column in columns {
            query.append(
                sql:
                    " AND coalesce(pg_column_size(\(column.quoted)), 0) <= \(Self.batchedValueBytesMax)"
            )
        }
        query.append(sql: " AND (\(names.map(\.quoted).joined(separator: ", "))) IN ")
        let complete = updates.filter { $0.key.count == names.count }
        for (row, update) in complete.enumerated() {
            for (index, part) in update.key.enumerated() {
                query.append(sql: index > 0 ? ", " : row > 0 ? "), (" : "((")
                query.append(.text(part.value))
            }
        }
        query.append(sql: ")) LIMIT \(complete.count + 1)")
        for update in updates { batched[ChangeID(update.lsn, update.key)] = [] }
        let rows: [[SQLValue]]
        do { rows = try connection.rows(query, count: names.count + columns.count + 1) } catch let
            error
            as SQLError where Self.rejections.contains(error.kind)
        {
            return false
        }
        guard rows.count <= complete.count else { return false }
        var hasNewerRows = false
        let byKey = Dictionary(grouping: rows) {
            $0.prefix(names.count).map { Array(($0.text ?? "").utf8) }
        }
        for update in complete {
            let changeID = ChangeID(update.lsn, update.key)
            guard let found = byKey[changeID.key], found.count == 1 else { continue }
            batched[changeID] = Array(found[0].dropFirst(names.count).dropLast())
            if Self.mayBeNewer(found[0], than: update.transactionID) { hasNewerRows = true }
        }
        return hasNewerRows
    }

    private func query(_ columns: [String], from source: Source, id: UInt32, identity: Key) throws
        -> Outcome
    {
        var query = source.select(columns, id: id)
        for (column, value) in identity {
            query.append(sql: " AND \(column.quoted) = ")
            query.append(.text(value))
        }
        query.append(sql: " LIMIT 2")
        do {
            let rows = try connection.rows(query, count: columns.count + 1)
            guard rows.count < 2 else { return .unavailable("The row's key is no longer unique.") }
            return rows.first.map(Outcome.values) ?? .rowDeleted
        } catch let error as SQLError where Self.rejections.contains(error.kind) {
            return .unavailable(error.description)
        }
    }

    private func isVisible(_ transactionID: UInt32) throws -> Bool {
        if visibility?.contains(transactionID) != true {
            visibility = try connection.currentVisibility()
        }
        return visibility?.contains(transactionID) == true
    }

    private func waitUntilVisible(_ transactionID: UInt32) throws -> Bool {
        if let checked, checked.transactionID == transactionID { return checked.isVisible }
        let deadline = context.uptime + Self.visibilityTimeout
        var isVisible = try self.isVisible(transactionID)
        while !isVisible, context.uptime < deadline {
            try context.sleep(for: Self.visibilityInterval)
            isVisible = try self.isVisible(transactionID)
        }
        checked = (transactionID, isVisible)
        return isVisible
    }
}
