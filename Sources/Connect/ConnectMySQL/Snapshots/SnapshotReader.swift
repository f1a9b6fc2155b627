internal import ConnectAPI
internal import ConnectCapture
internal import SQLClient

/// A reader of the remaining rows of a snapshot, within one transaction.
///
/// The reader reads one row ahead, so that it can mark the last row of a table, and can report the key at which the
/// snapshot would resume after a restart.
final class SnapshotReader: SnapshotPart {
    /// The error number for a table that DDL has rebuilt since the transaction began.
    private static let definitionChangedError = 1412

    let request: SnapshotRequest
    let transaction: SnapshotTransaction
    /// The table with which an incremental snapshot continues after this reader's tables.
    var followingTable: TableName?

    private let tables: SnapshotTables
    private let writer: BinlogEventWriter
    private let firstTable: TableName?
    private var remaining: ArraySlice<TableName>
    /// The scan whose current row is the next row to write.
    private var scan: TableScan?
    private var hasStarted = false
    private var rows: Int64
    private var source: EventSource
    /// The cached `source` field of the events, which is the same for most rows.
    private var block: (marker: SnapshotMarker, value: Value)?

    /// Creates a reader, and acquires the metadata locks of the tables, so that DDL cannot change a table before the
    /// reader reaches it.
    ///
    /// - Parameter list: The tables to read, in the order of their names.
    init(
        _ request: SnapshotRequest, list: [MySQLCatalog.Table], transaction: SnapshotTransaction,
        tables: SnapshotTables,
        writer: BinlogEventWriter
    ) throws {
        (self.request, self.transaction, self.tables, self.writer, rows) = (
            request, transaction, tables, writer, request.rows
        )
        firstTable = list.first?.name
        remaining = list.map(\.name).drop { name in request.cursor.map { name < $0.table } ?? false
        }
        source = EventSource(
            time: writer.events.now &* 1_000, file: transaction.coordinates.file,
            position: transaction.coordinates.position)
        for name in remaining {
            try Self.retryingAfterDDL(on: name) {
                try tables.catalog.requiringSelect(on: name) {
                    try transaction.connection.execute("SELECT 1 FROM \(sql: name.sql) LIMIT 1")
                }
            }
        }
    }

    /// The snapshot request with its cursor after the last written event, or nil if no rows remain.
    var progress: SnapshotRequest? {
        guard hasStarted else { return request }
        var progress = request
        (progress.rows, progress.cursor) = (
            rows, scan?.cursor ?? followingTable.map { SnapshotRequest.Cursor(table: $0) }
        )
        return progress.cursor == nil ? nil : progress
    }

    /// Reads the next row of the snapshot, and writes its change event. `SnapshotPart` allows several rows per call,
    /// but this implementation always handles one. Returns nil if no rows remain.
    func writeNextRows(waiting limit: Duration) throws -> CaptureStep? {
        if !hasStarted { (scan, hasStarted) = (try startNextTable(), true) }
        guard let current = scan else { return nil }
        let (cells, size, isFirstInTable) = (
            try current.cells(), current.rowSize, current.count == 1
        )
        let row = try current.table.row(of: cells)
        var ending: SnapshotMarker?
        if try !current.advance() {
            scan = try startNextTable()
            ending = scan == nil ? .last : .lastInTable
        }
        // The marker `first` would hide from a sink that the only row of a table is also its last.
        source.marker =
            request.kind == .incremental
            ? .incremental
            : SnapshotMarker(
                isFirst: rows == 0 && current.table.name == firstTable
                    && !writer.settings.common.copiesTables,
                isFirstInTable: isFirstInTable, ending: ending)
        if isFirstInTable || block?.marker != source.marker {
            let name = current.table.name
            block = (
                source.marker, writer.sourceField(source, database: name.schema, table: name.table)
            )
        }
        writer.events.write(
            .read, to: current.table.events, rows: (nil, row),
            blocks: (block?.value ?? .null, .null))
        rows += 1
        return .handled(bytes: size)
    }

    /// Returns the scan of the next table that has rows, with its first row loaded.
    private func startNextTable() throws -> TableScan? {
        while let name = remaining.popFirst() {
            guard let table = try tables.table(named: name) else { continue }
            let scan = try TableScan(
                table, request: request, on: transaction.connection, catalog: tables.catalog)
            if try scan.advance() { return scan }
        }
        return nil
    }

    private static func retryingAfterDDL(on table: TableName, _ body: () throws -> Void) throws {
        do { try body() } catch let error as SQLError
            where error.number == definitionChangedError
            || MySQLCatalog.missingTableErrors.contains(error.number)
        {
            throw ConnectError(
                .retriable,
                "DDL has changed the table \(table) as the snapshot began, so the snapshot begins again."
            )
        }
    }
}
