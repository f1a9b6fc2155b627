internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The component that merges snapshots into the binlog stream. The runner writes a snapshot's rows after the
/// transactions whose changes the snapshot contains, and before all later transactions (decision 0278).
final class SnapshotRunner {
    private static let retryDelay = Duration.milliseconds(100)

    /// The snapshots that have completed since the session last cleared this list.
    var completedRequests: [SnapshotRequest] = []

    private let tables: SnapshotTables
    private let decoder: BinlogDecoder
    private let writer: BinlogEventWriter
    private let warnings: TaskWarnings
    private let context: any TaskContext
    private let streams: Bool

    private var reader: SnapshotReader?
    /// True once the stream has reached the position of `reader`, so that the reader's rows can be written.
    private var isReading = false
    /// The tables of the current incremental snapshot, and the connection that reads its chunks.
    private var incremental:
        (request: SnapshotRequest, list: [MySQLCatalog.Table], connection: MariaDBConnection)?
    private var nextAttempt = Duration.zero

    private var catalog: MySQLCatalog { tables.catalog }

    init(
        tables: SnapshotTables, decoder: BinlogDecoder, writer: BinlogEventWriter,
        warnings: TaskWarnings, context: any TaskContext
    ) {
        (self.tables, self.decoder, self.writer, self.warnings, self.context) = (
            tables, decoder, writer, warnings, context
        )
        streams = writer.settings[MySQLKeys.snapshotMode] != .initialOnly
    }

    /// Begins a snapshot that reads all its tables within `transaction`.
    func begin(_ request: SnapshotRequest, in transaction: SnapshotTransaction) throws {
        let list = try tables.list(for: request)
        logStart(of: request, tableCount: list.count)
        reader = try SnapshotReader(
            request, list: list, transaction: transaction, tables: tables, writer: writer)
    }

    /// Performs the next step of the first pending snapshot. Returns nil if the binlog stream must continue instead.
    func step(position: inout BinlogPosition) throws -> CaptureStep? {
        guard isReading || !position.snapshots.isEmpty || reader != nil || incremental != nil,
            !decoder.isInTransaction
        else { return nil }
        do {
            if !isReading { try prepare(position: &position) }
            if isReading, let reader {
                if let size = try reader.writeNextRow() { return .handled(bytes: size) }
                record(reader.progress, estimatedRows: reader.estimatedRows, in: &position)
                (self.reader, isReading) = (nil, false)
                return .handled(bytes: 0)
            }
            guard let chunk = decoder.pendingChunk, hasReached(chunk.watermark, position) else {
                return nil
            }
            var progress = chunk.request
            progress.rows += Int64(try chunk.write(to: writer))
            decoder.pendingChunk = nil
            advance(progress, to: chunk.next ?? cursor(after: chunk.table.name), in: &position)
            return .handled(bytes: chunk.bytes)
        } catch {
            try position.snapshots.discardFirstIfInvalid(after: error, warnings: warnings)
            abandon()
            return .handled(bytes: 0)
        }
    }

    /// Copies the progress of the running snapshot into `position`, and shows the progress in the task's status.
    func recordProgress(in position: inout BinlogPosition) {
        guard isReading, let reader else { return }
        record(reader.progress, estimatedRows: reader.estimatedRows, in: &position)
        if reader.progress == nil { (self.reader, isReading) = (nil, false) }
    }

    /// Discards the state that a signal or a statement has made obsolete, and starts the next query if none is open.
    private func prepare(position: inout BinlogPosition) throws {
        let request = position.snapshots.first
        if let open = reader?.request ?? decoder.pendingChunk?.request, open != request {
            abandon()
        }
        if decoder.pendingChunk?.isObsolete == true { decoder.pendingChunk = nil }
        guard let request else { return abandon() }
        if reader == nil, decoder.pendingChunk == nil, !request.isPaused,
            context.uptime >= nextAttempt
        {
            if request.kind == .incremental {
                try readChunk(of: request, position: &position)
            } else if let transaction = try beginTransaction() {
                try begin(request, in: transaction)
            }
        }
        if let reader { isReading = hasReached(reader.transaction.coordinates, position) }
    }

    private func hasReached(_ watermark: BinlogCoordinates, _ position: BinlogPosition) -> Bool {
        !streams || position.coordinates ?? watermark >= watermark
    }

    /// Begins a snapshot transaction. Returns nil if the snapshot would miss a transaction that was already streamed,
    /// because the server has not finished that commit yet.
    private func beginTransaction() throws -> SnapshotTransaction? {
        let transaction = try SnapshotTransaction(
            catalog: catalog, context: context, warnings: warnings)
        guard decoder.lastCommit ?? transaction.coordinates > transaction.coordinates else {
            return transaction
        }
        nextAttempt = context.uptime + Self.retryDelay
        return nil
    }

    private func readChunk(of request: SnapshotRequest, position: inout BinlogPosition) throws {
        if incremental?.request.signal != request.signal
            || incremental?.request.stopped != request.stopped
        {
            let (list, connection) = (try tables.list(for: request), try catalog.connect())
            try connection.execute("SET innodb_lock_wait_timeout = 1")
            try connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
            logStart(of: request, tableCount: list.count)
            incremental = (request, list, connection)
        }
        guard let (_, list, connection) = incremental,
            let entry = list.first(where: { $0.name >= request.cursor?.table ?? $0.name })
        else { return advance(request, to: nil, in: &position) }
        guard let table = try tables.table(named: entry.name) else {
            return advance(request, to: cursor(after: entry.name), in: &position)
        }
        guard !table.orderingIndexes.isEmpty else {
            // A table without a key cannot be divided into chunks, so one transaction reads the whole table.
            guard let transaction = try beginTransaction() else { return }
            reader = try SnapshotReader(
                request, list: [entry], transaction: transaction, tables: tables, writer: writer)
            reader?.followingTable = cursor(after: entry.name)?.table
            return
        }
        do {
            decoder.pendingChunk = try queryChunk(
                of: table, request: request, on: connection, position: position)
        } catch let error as SQLError where error.kind == .transient {
            context.log.info("snapshotChunkPostponed", ["error": error])
        }
        try connection.execute("COMMIT")
        decoder.pendingChunk?.watermark = try catalog.binlogStatus().end
        if decoder.pendingChunk == nil { nextAttempt = context.uptime + Self.retryDelay }
    }

    /// Reads a chunk that reflects all transactions that have been streamed. Returns nil if a streamed transaction is
    /// not visible to queries yet. That can happen because a server sends a transaction shortly before the transaction
    /// becomes visible.
    private func queryChunk(
        of table: CapturedTable, request: SnapshotRequest, on connection: MariaDBConnection,
        position: BinlogPosition
    ) throws -> SnapshotChunk? {
        let rowsMax = min(writer.settings[CaptureKeys.chunkSize], SnapshotChunk.rowsMax)
        var suffix = " LIMIT \(rowsMax + 1)"
        if catalog.isMariaDB {
            let visible = try SnapshotTransaction.beginInMariaDB(on: connection)
            guard decoder.lastCommit ?? visible <= visible else { return nil }
        } else if let streamed = position.gtids, let committed = try catalog.binlogStatus().gtids {
            guard try committed.contains(streamed.filter(writer.settings.gtidSources.accepts))
            else { return nil }
        } else {
            // Without GTIDs, only a locking read waits for a transaction that is streamed but not visible yet. The
            // caller's COMMIT releases the locks.
            suffix += " LOCK IN SHARE MODE"
        }
        let scan = try TableScan(
            table, request: request, suffix: suffix, on: connection, catalog: catalog)
        return try SnapshotChunk(reading: scan, rowsMax: rowsMax, request: request)
    }

    private func cursor(after table: TableName) -> SnapshotRequest.Cursor? {
        incremental?.list.first { $0.name > table }.map { SnapshotRequest.Cursor(table: $0.name) }
    }

    /// Moves an incremental snapshot to `cursor`, or completes the snapshot if `cursor` is nil.
    private func advance(
        _ request: SnapshotRequest, to cursor: SnapshotRequest.Cursor?,
        in position: inout BinlogPosition
    ) {
        var progress = request
        progress.cursor = cursor
        let estimate = incremental?.list.reduce(0) { $0 &+ $1.estimatedRows } ?? 0
        record(cursor == nil ? nil : progress, estimatedRows: estimate, in: &position)
    }

    private func record(
        _ progress: SnapshotRequest?, estimatedRows: Int64, in position: inout BinlogPosition
    ) {
        context.reportProgress(progress?.progress(estimatedRows: estimatedRows))
        if let progress { return position.snapshots[0] = progress }
        let completed = position.snapshots.removeFirst()
        context.log.info("snapshotCompleted", ["kind": completed.kind.rawValue])
        context.requestCommit()
        completedRequests.append(completed)
        incremental = nil
    }

    private func abandon() {
        (reader, isReading, incremental, decoder.pendingChunk) = (nil, false, nil, nil)
        context.reportProgress(nil)
    }

    private func logStart(of request: SnapshotRequest, tableCount: Int) {
        context.log.info(
            "snapshotStarted",
            ["kind": request.kind.rawValue, "tables": tableCount, "rowsDone": request.rows])
    }
}
