internal import ConnectAPI
internal import ConnectCapture

/// The rows that one query of an incremental snapshot has read from a table.
///
/// The connector streams the binlog at the same time. The chunk holds back its rows until the connector has reached the
/// binlog position at which the query ran. If the connector reads a change to one of these rows in the meantime, the
/// chunk drops that row. Otherwise the row's snapshot event could follow the change event with an older value
/// (docs/design/capture.md).
final class SnapshotChunk: SnapshotPart {
    /// The limits of a chunk, which apply regardless of `incremental.snapshot.chunk.size`, because a chunk is held in
    /// memory.
    static let rowsMax = 20_000
    private static let bytesMax = 8 << 20

    let table: CapturedTable
    let request: SnapshotRequest
    /// The first row of the next chunk, or nil if no rows of the snapshot remain after this chunk.
    var next: SnapshotRequest.Cursor?
    /// The position that the stream must reach before the rows are written.
    var watermark = BinlogCoordinates(file: "")
    /// True if a statement has changed the table, so that the chunk must be read again.
    private(set) var isObsolete = false

    private let writer: BinlogEventWriter
    private var bytes = 0
    private var isWritten = false
    private var rows: [(identity: [Value], cells: [Value])] = []
    private var unchanged: Set<[Value]> = []

    /// Reads at most `rowsMax` rows. The scan's query should select one additional row, which becomes `next`.
    init(reading scan: TableScan, rowsMax: Int, request: SnapshotRequest, writer: BinlogEventWriter)
        throws
    {
        (table, self.request, self.writer) = (scan.table, request, writer)
        while try scan.advance() {
            guard rows.count < rowsMax, bytes < Self.bytesMax else {
                next = scan.cursor
                break
            }
            let cells = try scan.cells()
            rows.append((table.identity(of: cells), cells))
            bytes += scan.rowSize
        }
        unchanged = Set(rows.map(\.identity))
    }

    func removeRow(_ identity: [Value]) { unchanged.remove(identity) }

    func invalidate(after effects: StatementEffects) {
        if effects.affectedTables.contains(table.name) || effects.truncated == table.name
            || effects.database?.name == table.name.schema
        {
            isObsolete = true
        }
    }

    var progress: SnapshotRequest? {
        guard isWritten else { return request }
        var progress = request
        (progress.rows, progress.cursor) = (request.rows + Int64(rows.count), next)
        return next == nil ? nil : progress
    }

    /// Writes a snapshot event for each row of the chunk. Skips a row if the binlog shows that the row has changed
    /// since the chunk was read.
    func writeNextRows(waiting limit: Duration) throws -> CaptureStep? {
        guard !isWritten else { return nil }
        let source = EventSource(
            marker: .incremental, time: writer.events.now &* 1_000, file: watermark.file,
            position: watermark.position)
        let block = writer.sourceField(source, database: table.name.schema, table: table.name.table)
        for row in try rows.filter({ unchanged.contains($0.identity) }).map({
            try table.row(of: $0.cells)
        }) {
            writer.events.write(.read, to: table.events, rows: (nil, row), blocks: (block, .null))
        }
        isWritten = true
        return .handled(bytes: bytes)
    }
}
