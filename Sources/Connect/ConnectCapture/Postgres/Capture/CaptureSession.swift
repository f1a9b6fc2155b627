internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// A task's database connections, and the logic that merges snapshots into the replication stream.
///
/// The session writes a snapshot's rows after the transactions that the snapshot contains and before all others
/// (decision 0111). The task may discard the session after any step, and a new session resumes at the same position.
final class CaptureSession {
    enum Step {
        /// The session has processed a replication message or a snapshot row of this size.
        case handled(bytes: Int)
        /// The server sent no data before the timeout.
        case idle
    }

    /// The number of recently streamed transactions that must be visible in a new snapshot. Older transactions need
    /// no check, because a transaction in the WAL is invisible only while its connection is still committing.
    private static let recentTransactionsMax = 8_192
    private static let snapshotRetryDelay = Duration.milliseconds(100)
    /// The SQLSTATE with which pgoutput reports a missing publication.
    private static let undefinedObjectState = "42704"

    let catalog: PostgresCatalog
    /// The replication stream, or nil with `snapshot.mode=initial_only`.
    private(set) var stream: PostgresReplicationStream?
    /// True if the server has requested a status update, as it does while its shutdown waits for a confirmation.
    var isServerWaiting = false

    private let settings: PostgresSettings
    private let writer: EventWriter
    private let context: any TaskContext
    private let warnings: TaskWarnings
    private let cancellation: SQLCancellation
    private let decoder: ChangeDecoder
    private var message: [UInt8] = []
    private var recentTransactions: [UInt32] = []

    private var snapshotCatalog: PostgresCatalog?
    private var snapshotTables: (request: SnapshotRequest, tables: [PostgresCatalog.Table])?
    private var reader: SnapshotReader?
    /// True once the stream has delivered all transactions that the snapshot contains, so its rows can be written.
    private var isSnapshotDue = false
    private var nextSnapshotAttempt = Duration.zero

    init(
        writer: EventWriter, warnings: TaskWarnings, context: any TaskContext,
        cancellation: SQLCancellation, position: inout CapturePosition
    ) throws {
        (self.writer, self.warnings, settings) = (writer, warnings, writer.settings)
        self.context = context
        self.cancellation = cancellation
        let catalog = try PostgresCatalog(settings, warnings: warnings, cancellation: cancellation)
        self.catalog = catalog
        decoder = ChangeDecoder(
            writer: writer, warnings: warnings,
            previousCommit: position.commit == .zero ? nil : position.commit,
            reselector: ColumnReselector(catalog.connection, context: context)
        ) { try catalog.capturedTable($0, definition: catalog.definition(ofTable: $0.id)) }
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }

        let setup = ReplicationSetup(settings: settings, catalog: catalog, warnings: warnings)
        try setup.checkSlotIsUsable()
        let replication = try setup.connectForReplication(cancellation: cancellation)
        try setup.preparePublication(
            isResuming: position.commit != nil && position.snapshots.first?.kind != .initial)
        let exported = try setup.prepareSlot(on: replication, position: &position)
        let start = position.commit ?? .zero
        if let exported, let request = position.snapshots.first {
            try beginSnapshot(request, exported: (exported, start))
        }
        stream = try setup.startStream(on: replication, from: start)
        recentTransactions = position.partial.map { [$0.transactionID] } ?? []
    }

    /// Processes one snapshot row or one replication message, and waits at most `limit` for the server.
    func step(position: inout CapturePosition, waiting limit: Duration) throws -> Step {
        if reader == nil, !decoder.isInTransaction, let request = position.snapshots.first,
            !request.isPaused, context.uptime >= nextSnapshotAttempt
        {
            do { try beginSnapshot(request, exported: nil) } catch {
                try dropSnapshot(after: error, position: &position)
            }
        }
        if let reader,
            isSnapshotDue || stream == nil
                || (!decoder.isInTransaction && position.commit ?? .zero >= reader.watermark)
        {
            isSnapshotDue = true
            return try readSnapshot(reader, position: &position, waiting: limit)
        }
        guard let stream else {
            try context.sleep(for: limit)
            return .idle
        }
        switch try readReplicationMessage(stream, waiting: limit) {
        case nil: return .idle
        case .keepAlive(let sent, let requestsReply):
            if !decoder.isInTransaction { position.commit = max(position.commit ?? .zero, sent) }
            if requestsReply { isServerWaiting = true }
        case .data(let lsn):
            var fields = PgOutputReader(message, from: PostgresReplicationStream.payloadStart)
            if let id = try decoder.decode(&fields, at: lsn, position: &position) {
                recordStreamedTransaction(id)
            }
            // A signal has changed the snapshot request, so the open snapshot transaction is obsolete.
            if let reader, reader.request != position.snapshots.first { try abandonSnapshot() }
        }
        return .handled(bytes: message.count)
    }

    /// Copies the progress of the running snapshot into `position`, and shows it in the task's status.
    func recordProgress(in position: inout CapturePosition) {
        guard let reader, isSnapshotDue else { return }
        guard let progress = reader.progress else {
            context.log.info("snapshotCompleted", ["kind": reader.request.kind.rawValue])
            context.reportProgress(nil)
            context.requestCommit()
            position.snapshots.removeFirst()
            (self.reader, snapshotTables) = (nil, nil)
            if position.snapshots.isEmpty { snapshotCatalog = nil }
            return
        }
        position.snapshots[0] = progress
        let activity =
            "\(progress.kind.rawValue) snapshot" + (progress.cursor.map { " of \($0.table)" } ?? "")
        let total = reader.estimatedRows > 0 ? max(reader.estimatedRows, progress.rows) : nil
        context.reportProgress(
            TaskProgress(activity: activity, completed: progress.rows, total: total))
    }

    private func readReplicationMessage(
        _ stream: PostgresReplicationStream, waiting limit: Duration
    ) throws
        -> PostgresReplicationStream.Event?
    {
        do {
            return try stream.read(into: &message, waiting: limit)
        } catch {
            guard error.sqlState == Self.undefinedObjectState else { throw error }
            throw ConnectError(
                .fatal,
                "The replication slot has a change from before the publication existed, and the server cannot decode "
                    + "that change: \(error)",
                remedy:
                    "If publication.name has changed, restore its old value. "
                    + "Otherwise, run SELECT pg_drop_replication_slot("
                    + "'\(settings[PostgresKeys.slot])'), and reset the connector's offsets for a new snapshot."
            )
        }
    }

    private func recordStreamedTransaction(_ id: UInt32) {
        if reader?.visibility.contains(id) == false { isSnapshotDue = true }
        if recentTransactions.count == 2 * Self.recentTransactionsMax {
            recentTransactions.removeFirst(Self.recentTransactionsMax)
        }
        recentTransactions.append(id)
    }

    private func readSnapshot(
        _ reader: SnapshotReader, position: inout CapturePosition, waiting limit: Duration
    ) throws -> Step {
        do {
            switch try reader.step(waiting: limit) {
            case .row(let bytes): return .handled(bytes: bytes)
            case .waiting: return .idle
            case .finished:
                recordProgress(in: &position)
                self.reader = nil
            }
        } catch {
            try dropSnapshot(after: error, position: &position)
        }
        return .handled(bytes: 0)
    }

    /// Discards a signal's snapshot if its query is invalid, because every retry would fail. Rethrows other errors.
    private func dropSnapshot(after error: any Error, position: inout CapturePosition) throws {
        let kind = error is MissingPrivilege ? .permission : (error as? SQLError)?.kind
        guard position.snapshots.first?.kind != .initial, let kind,
            [.statement, .data, .permission].contains(kind)
        else { throw error }
        warnings.set(
            "snapshotFailed",
            "A requested snapshot has failed: \(error) Correct the cause, and send the signal again."
        )
        position.snapshots.removeFirst()
        snapshotTables = nil
        try abandonSnapshot()
    }

    private func beginSnapshot(_ request: SnapshotRequest, exported: (name: String, lsn: LSN)?)
        throws
    {
        let connection =
            try snapshotCatalog
            ?? PostgresCatalog(settings, warnings: warnings, cancellation: cancellation)
        snapshotCatalog = connection
        let reader = try SnapshotReader(
            request, tables: snapshotTables(of: request), exported: exported, catalog: connection,
            writer: writer)
        // The snapshot's rows must not be older than a change event that the task has already written.
        guard recentTransactions.allSatisfy(reader.visibility.contains) else {
            nextSnapshotAttempt = context.uptime + Self.snapshotRetryDelay
            return try abandonSnapshot()
        }
        if let changed = try reader.lockTables() {
            context.log.info("snapshotRepeatedAfterDDL", ["table": changed])
            (snapshotTables, nextSnapshotAttempt) = (nil, context.uptime + Self.snapshotRetryDelay)
            return try abandonSnapshot()
        }
        recentTransactions.removeAll(keepingCapacity: true)
        (self.reader, isSnapshotDue) = (reader, false)
        try stream?.sendStatus(requestsReply: true)
    }

    private func abandonSnapshot() throws {
        reader = nil
        context.reportProgress(nil)
        try snapshotCatalog?.connection.executeScript("ROLLBACK")
    }

    /// Returns the tables that a snapshot reads. The chunks of an incremental snapshot share the list.
    private func snapshotTables(of request: SnapshotRequest) throws -> [PostgresCatalog.Table] {
        if let (cached, tables) = snapshotTables, cached.signal == request.signal,
            cached.stopped == request.stopped
        {
            return tables
        }
        // The snapshot uses the same names for partitioned tables as the stream.
        let query: SQLStatement = """
            SELECT to_jsonb(p) ->> 'pubviaroot' = 'true' FROM pg_publication p
            WHERE pubname = \(settings[PostgresKeys.publication])
            """
        let usesRoots =
            try catalog.connection.rows(query, count: 1).first?[0].isTrue
            ?? settings[PostgresKeys.publishesViaRoot]
        let filter = try request.tables(settings)
        // A partition keeps its own name if the publication does not contain its root.
        let published =
            usesRoots ? try catalog.publishedTables(settings[PostgresKeys.publication]) : []
        let tables = try catalog.tables().filter {
            try !(usesRoots ? $0.isPartition && !published.contains($0.name) : $0.isPartitioned)
                && settings.captures($0.name) && filter.accepts($0.name.description)
        }
        context.log.info(
            "snapshotStarted",
            ["kind": request.kind.rawValue, "tables": tables.count, "rowsDone": request.rows])
        snapshotTables = (request, tables)
        return tables
    }
}
