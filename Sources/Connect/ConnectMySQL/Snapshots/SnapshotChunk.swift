internal import ConnectAPI
internal import ConnectCapture

/// The rows of one chunk of an incremental snapshot. The chunk holds the rows until the stream has reached the binlog
/// position at which the rows were read.
///
/// If the stream delivers a change of a row in the meantime, the chunk omits that row. The remaining rows have not
/// changed since before the query, so a snapshot event never has an older value than a preceding event of the same row
/// (decision 0278).
final class SnapshotChunk {
    /// The limits of a chunk, which apply regardless of `incremental.snapshot.chunk.size`, because a chunk is held in
    /// memory.
    static let rowsMax = 20_000
    private static let bytesMax = 8 << 20

    let table: CapturedTable
    let request: SnapshotRequest
    /// The first row of the next chunk, or nil if this chunk ends the table.
    private(set) var next: SnapshotRequest.Cursor?
    private(set) var bytes = 0
    /// The position that the stream must reach before the rows are written.
    var watermark = BinlogCoordinates(file: "")
    /// True if a statement has changed the table, so that the chunk must be read again.
    private(set) var isObsolete = false

    private var rows: [(identity: [Value], cells: [Value])] = []
    private var unchanged: Set<[Value]> = []

    /// Reads at most `rowsMax` rows. The scan's query should select one additional row, which becomes `next`.
    init(reading scan: TableScan, rowsMax: Int, request: SnapshotRequest) throws {
        (table, self.request) = (scan.table, request)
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
        let names = effects.tables.flatMap { [$0.name, $0.previousName] } + [effects.truncated]
        if names.contains(table.name) || effects.silentlyChanged.contains(table.name)
            || effects.database?.name == table.name.schema
        {
            isObsolete = true
        }
    }

    /// Writes the events of the unchanged rows. Returns the number of rows in the chunk, including the omitted rows.
    func write(to writer: BinlogEventWriter) throws -> Int {
        let source = EventSource(
            marker: .incremental, time: writer.events.now &* 1_000, file: watermark.file,
            position: watermark.position)
        let block = writer.sourceField(source, database: table.name.schema, table: table.name.table)
        for row in try rows.filter({ unchanged.contains($0.identity) }).map({
            try table.row(of: $0.cells)
        }) {
            writer.events.write(.read, to: table.events, rows: (nil, row), blocks: (block, .null))
        }
        return rows.count
    }
}
