internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// One read-only transaction that reads the remaining rows of a snapshot, or one chunk of an incremental snapshot.
///
/// The reader reads one row ahead, to mark a table's last row and to report the key at which a restart resumes.
final class SnapshotReader: SnapshotPart {
    /// The state of the COPY statement that reads one table.
    private final class TableScan {
        let table: CapturedTable
        /// The tuple indexes of the columns by which the query sorts the rows.
        let keyIndexes: [Int]
        /// The number of rows after which the chunk ends.
        var limit: Int?
        /// The names and types of the key's columns, for `SnapshotRequest.Cursor`.
        var keyColumns: [String] = []
        /// Verifies that converting a row to a change event does not alter any date, time or number. This property is
        /// set only if the table is being read in order to compare it with its Kafka topic.
        var conversionCheck: ConversionCheck?
        var count = 0
        /// The cached `source` field of the events, which is the same for most rows.
        var block: (marker: SnapshotMarker, value: Value)?

        init(table: CapturedTable, keyIndexes: [Int]) {
            self.table = table
            self.keyIndexes = keyIndexes
        }
    }

    /// How many rows the reader reads from a table. The reader sorts the rows by key only if the limit is `.chunk`.
    enum Limit {
        /// Read at most one chunk of rows, of the configured chunk size. This limit is the default. It applies only to
        /// an incremental snapshot of a table that has a key. In all other snapshots, the whole table is read.
        case chunk
        case rows(Int)
        /// The reader reads all rows, so that the table can be compared with its topic. The reader also checks that the
        /// connector converts the column values correctly (`ConversionCheck`).
        case wholeTable
    }

    private struct CopyLine {
        var bytes: [UInt8] = []
        var tuple = Tuple()
        var scan: TableScan?
        var isFirstInTable = false

        mutating func splitColumns() { tuple.parse(copyLine: &bytes) }
    }

    let visibility: SnapshotVisibility
    /// The LSN that the replication stream must reach to have delivered all transactions in this snapshot.
    let watermark: LSN
    let request: SnapshotRequest
    var limit = Limit.chunk
    /// The process ID of the backend that holds the locks of `lockTables`.
    private(set) var backendID: Int64 = 0

    private let catalog: PostgresCatalog
    private let settings: PostgresSettings
    private let writer: PostgresEventWriter
    private let firstTable: TableName?
    private var source: EventSource
    private var remaining: ArraySlice<PostgresCatalog.Table>
    private var scan: TableScan?
    private var (held, incoming) = (CopyLine(), CopyLine())
    private var rows: Int64

    /// Begins the transaction.
    ///
    /// - Parameter exported: the snapshot of a new slot, and the position at which the slot's stream starts.
    /// - Parameter tables: the tables of the request, in the order of their names.
    init(
        _ request: SnapshotRequest, tables: [PostgresCatalog.Table],
        exported: (name: String, lsn: LSN)?, catalog: PostgresCatalog, writer: PostgresEventWriter
    ) throws {
        self.request = request
        self.catalog = catalog
        (self.writer, settings) = (writer, writer.settings)
        rows = request.rows
        firstTable = tables.first?.name
        remaining = tables.drop { table in request.cursor.map { table.name < $0.table } ?? false }
        let connection = catalog.connection
        let adoption =
            exported.map { "; SET TRANSACTION SNAPSHOT \(SQLProduct.postgres.literal($0.name))" }
            ?? ""
        try connection.executeScript("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY" + adoption)
        try connection.executeScript(connection.sessionSettingsSQL(isLocal: true))
        visibility = try connection.currentVisibility()
        watermark = try exported?.lsn ?? catalog.walPosition()
        source = EventSource(
            time: writer.events.now &* 1_000, transactionID: visibility.next, lsn: watermark)
    }

    /// Locks the tables that the snapshot will read.
    ///
    /// The lock request has a timeout to break a deadlock that PostgreSQL cannot detect. In that deadlock, the request
    /// waits for a DDL statement, and the DDL statement waits for another connection of this task. The timeout causes a
    /// transient error, which makes the task close all its connections.
    ///
    /// - Returns: The first table that DDL has changed since the snapshot's transaction began, or nil if no table has
    ///   changed. If a table has changed, do not use the transaction, because the table may appear empty in it.
    func lockTables() throws -> TableName? {
        let query: SQLStatement = "SELECT pg_backend_pid(), set_config('lock_timeout', '10s', true)"
        backendID = try catalog.connection.row(query, count: 2)[0].integer ?? 0
        return try remaining.prefix(request.kind == .incremental ? 1 : .max).first {
            try !catalog.lockIfUnchanged($0)
        }?.name
    }

    /// The snapshot request with its cursor after the last written event, or nil if no rows remain.
    var progress: SnapshotRequest? {
        var progress = request
        progress.rows = rows
        if let scan = held.scan {
            let key = scan.keyIndexes.map { held.tuple.cells[$0].text(in: held.bytes) ?? "" }
            progress.cursor = SnapshotRequest.Cursor(
                table: scan.table.name, key: key, keyColumns: scan.keyColumns)
        } else if let name = scan?.table.name ?? remaining.first?.name {
            if name != request.cursor?.table {
                progress.cursor = SnapshotRequest.Cursor(table: name)
            }
        } else {
            return nil
        }
        return progress
    }

    /// Reads one row and writes the event of the previous row. Waits at most `timeout` for the server.
    func writeNextRows(waiting timeout: Duration) throws -> CaptureStep? {
        guard let scan else { return try startNextTable() }
        switch try catalog.connection.readCopyData(into: &incoming.bytes, waiting: timeout) {
        case .pending: return .idle
        case .ended:
            self.scan = nil
            return request.kind == .incremental
                ? try commitSnapshot(writesHeldRow: scan.count <= scan.limit ?? .max)
                : .handled(bytes: 0)
        case .message:
            incoming.splitColumns()
            // Remove the query's dummy last column. Without that column, COPY would write the same line for a row
            // without columns as for a row with one empty string.
            guard incoming.tuple.cells.popLast() != nil,
                scan.keyIndexes.allSatisfy({ $0 < incoming.tuple.cells.count })
            else { throw PostgresConnection.unexpectedResult }
            incoming.scan = scan
            incoming.isFirstInTable = scan.count == 0
            scan.count += 1
            try writeHeldRow(ending: incoming.isFirstInTable ? .lastInTable : nil)
            swap(&held, &incoming)
            return .handled(bytes: held.bytes.count)
        }
    }

    private func writeHeldRow(ending: SnapshotMarker?) throws {
        guard let scan = held.scan else { return }
        // The marker `first` would hide from a sink that the only row of a table is also its last.
        let isFirst = rows == 0 && scan.table.name == firstTable && !settings.copiesTables
        let marker: SnapshotMarker =
            request.kind == .incremental
            ? .incremental
            : SnapshotMarker(isFirst: isFirst, isFirstInTable: held.isFirstInTable, ending: ending)
        if scan.block?.marker != marker {
            source.marker = marker
            scan.block = (marker, writer.sourceField(source, table: scan.table.name))
        }
        // The snapshot query can return extra cells after the table's columns. Each extra cell repeats a column's value
        // as a plain number, such as the days since 1970 for a date. `ConversionCheck` uses these numbers to verify
        // that the connector has converted the columns correctly.
        let columnCount = scan.table.relation.columns.count
        let references = held.tuple.cells.dropFirst(columnCount).map { $0.text(in: held.bytes) }
        if scan.conversionCheck != nil { held.tuple.cells.removeLast(references.count) }
        let row = try scan.table.row(held.tuple, in: held.bytes)
        scan.conversionCheck?.compare(row, with: references)
        writer.events.write(
            .read, to: scan.table.events, rows: (nil, row),
            blocks: (scan.block?.value ?? .null, .null))
        rows += 1
        held.scan = nil
    }

    /// Commits the transaction. If `writesHeldRow` is false, the row that was read ahead is left for the next chunk.
    private func commitSnapshot(writesHeldRow: Bool) throws -> CaptureStep? {
        if writesHeldRow { try writeHeldRow(ending: .last) }
        try catalog.connection.executeScript("COMMIT")
        return nil
    }

    private func startNextTable() throws -> CaptureStep? {
        guard let table = remaining.first else { return try commitSnapshot(writesHeldRow: true) }
        guard !writer.events.isStopped(table.name) else {
            remaining.removeFirst()
            return .handled(bytes: 0)
        }
        let definition = try catalog.definition(ofTable: table.id)
        var relation = Relation(
            id: table.id, name: table.name, columns: definition.columns.map(\.column))
        try catalog.hiddenColumns.annotate(&relation, catalog: catalog)
        let order = definition.orderingKey
        let needed =
            try CapturedTable.keyColumnNames(
                of: relation, definition: definition, settings: settings) + order
        relation.columns = try relation.columns.filter {
            try needed.contains($0.name) || $0.isIncluded(in: table.name, settings.common)
        }
        let names = relation.columns.map(\.name)
        let query = try SnapshotQuery(
            table: table, request: request, settings: settings, connection: catalog.connection)
        let isOrdered =
            if case .chunk = limit { order.allSatisfy(query.returnsColumn) } else { false }
        let scan = TableScan(
            table: try catalog.capturedTable(relation, definition: definition),
            keyIndexes: isOrdered ? order.compactMap(names.firstIndex) : [])
        switch limit {
        case .chunk where request.kind == .incremental && !scan.keyIndexes.isEmpty:
            scan.limit = settings[CaptureKeys.chunkSize]
        case .rows(let count): scan.limit = count
        case .wholeTable: scan.conversionCheck = scan.table.makeConversionCheck()
        case .chunk: break
        }
        scan.keyColumns = scan.keyIndexes.map { "\(names[$0]):\(relation.columns[$0].typeID)" }
        // If the key has changed since the cursor was stored, the row order differs, so the table is read again.
        let start =
            request.cursor.flatMap {
                $0.table == table.name && $0.keyColumns == scan.keyColumns ? $0.key : nil
            } ?? []
        // The extended query protocol runs only one statement, so a user's filter cannot inject a COMMIT.
        let copy = query.copyStatement(
            columns: names, expressions: scan.conversionCheck?.expressions ?? [],
            order: isOrdered ? order : [], from: start,
            limit: scan.limit.map { $0 + 1 })
        try catalog.explainingReadPermissionErrors(table) {
            _ = try catalog.connection.start(SQLStatement(sql: copy))
        }
        self.scan = scan
        remaining.removeFirst()
        return .handled(bytes: 0)
    }
}
