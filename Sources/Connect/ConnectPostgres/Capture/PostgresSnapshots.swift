internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// Reads the existing rows of PostgreSQL tables for a snapshot (docs/design/capture.md).
///
/// Each group of rows (`SnapshotPart`) is read in one database transaction. The connector's task merges these rows with
/// the change events in Kafka, in this order:
///
/// 1. The events of the transactions that were visible when the rows were read.
/// 2. The rows.
/// 3. The events of all other transactions.
///
/// The transaction locks its tables against DDL, and ends only when the task reads on. If a query of the task waited
/// behind such DDL, PostgreSQL could not detect the deadlock, so the task's waits for locks are limited meanwhile.
final class PostgresSnapshots: SnapshotSource {
    /// The number of recently streamed transactions that the task remembers, in order to check that each new snapshot
    /// can see them. PostgreSQL can stream a transaction before queries can see it, but only while the commit is still
    /// finishing. Older transactions therefore need no check.
    private static let recentTransactionsMax = 8_192

    /// The replication stream, or nil with `snapshot.mode=initial_only`.
    var stream: PostgresReplicationStream?

    private let catalog: PostgresCatalog
    private let decoder: ChangeDecoder
    private let writer: PostgresEventWriter
    private let cancellation: SQLCancellation
    private var connection: PostgresCatalog?
    private var tables: [PostgresCatalog.Table] = []
    private var recentTransactions: [UInt32] = []
    private weak var reader: SnapshotReader?
    /// True if the replication stream has reached a transaction that is newer than the table snapshot in `reader`. The
    /// task must then pause the stream until it has written the snapshot's rows to Kafka. Otherwise, the old rows would
    /// follow the transaction's newer change events in the topic.
    private var isOvertaken = false

    init(
        catalog: PostgresCatalog, decoder: ChangeDecoder, writer: PostgresEventWriter,
        cancellation: SQLCancellation
    ) {
        (self.catalog, self.decoder) = (catalog, decoder)
        (self.writer, self.cancellation) = (writer, cancellation)
    }

    var isInTransaction: Bool { decoder.isInTransaction }
    var mayHoldLocks: Bool { connection != nil }

    /// Cancels the query of an incremental snapshot, and returns true, if another session waits for its lock.
    /// Closing the connection is not enough, because the server does not notice that while it sorts rows.
    func cancelIfBlockingDDL() throws -> Bool {
        guard let reader, reader.request.kind == .incremental else { return false }
        let query: SQLStatement = """
            SELECT pg_cancel_backend(\(reader.backendID)::int) WHERE EXISTS (SELECT FROM pg_locks
                WHERE locktype = 'relation' AND NOT granted AND \(reader.backendID)::int = ANY (pg_blocking_pids(pid)))
            """
        return try !catalog.connection.rows(query).isEmpty
    }

    /// Records that the replication stream has reached the start of the transaction `id`.
    func transactionBegan(_ id: UInt32) {
        if reader?.visibility.contains(id) == false { isOvertaken = true }
        assumeStreamed(transaction: id)
    }

    /// Records that the task has received the transaction `id` from the replication stream. Any table snapshot that
    /// starts later must include the changes of this transaction.
    ///
    /// The task also calls this method if a reconnect has interrupted a transaction, because the task may already have
    /// emitted some of that transaction's events.
    func assumeStreamed(transaction id: UInt32) {
        if recentTransactions.count == 2 * Self.recentTransactionsMax {
            recentTransactions.removeFirst(Self.recentTransactionsMax)
        }
        recentTransactions.append(id)
    }

    /// Returns true if new queries can see all transactions that the task has received from the replication stream.
    func isStreamVisible() throws -> Bool {
        try containsStream(catalog.connection.currentVisibility())
    }

    private func containsStream(_ visibility: SnapshotVisibility) -> Bool {
        guard recentTransactions.allSatisfy(visibility.contains) else { return false }
        recentTransactions.removeAll(keepingCapacity: true)
        return true
    }

    func listTables(for request: SnapshotRequest) throws -> [Int64] {
        let filter = try request.tables(catalog.settings.common)
        tables = try catalog.tablesWithEvents(among: catalog.tables()).filter {
            try filter.accepts($0.name.description)
        }
        return tables.map(\.estimatedRows)
    }

    func beginPart(of request: SnapshotRequest, at position: CapturePosition) throws
        -> SnapshotAttempt
    {
        try beginPart(of: request, exported: nil)
    }

    /// Begins a new transaction, and starts to read the next part of a table snapshot in it. A part is either all
    /// remaining rows, or one chunk of an incremental snapshot.
    ///
    /// - Parameter exported: The snapshot that PostgreSQL exported for a new replication slot, and the LSN at which the
    ///   slot's stream starts.
    func beginPart(of request: SnapshotRequest, exported: (name: String, lsn: LSN)?) throws
        -> SnapshotAttempt
    {
        let connection =
            try connection
            ?? PostgresCatalog(
                catalog.settings, warnings: catalog.warnings, cancellation: cancellation,
                hiddenColumns: catalog.hiddenColumns)
        self.connection = connection
        try catalog.limitLockWaits(true)
        let reader = try SnapshotReader(
            request, tables: tables, exported: exported, catalog: connection, writer: writer)
        // Retry a snapshot that misses a streamed transaction, because its rows would be older than the task's events.
        guard containsStream(reader.visibility) else {
            try connection.connection.executeScript("ROLLBACK")
            return .postponed
        }
        if let changed = try reader.lockTables() {
            catalog.warnings.log.info("snapshotRepeatedAfterDDL", ["table": changed])
            return .tablesChanged
        }
        (self.reader, isOvertaken) = (reader, false)
        try stream?.sendStatus(requestsReply: true)
        return .began(reader)
    }

    func readiness(at position: inout CapturePosition) -> SnapshotReadiness {
        guard let watermark = reader?.watermark else { return .obsolete }
        let hasReached = !decoder.isInTransaction && position.commit ?? .zero >= watermark
        guard isOvertaken || hasReached || stream == nil else { return .waiting }
        position.snapshotLSN = watermark
        return .due
    }

    func closeConnections() { connection = nil }
}
