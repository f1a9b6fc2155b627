internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// A task's database connections, and the logic that merges snapshots into the replication stream.
///
/// The session writes a snapshot's rows after the transactions that the snapshot contains and before all others
/// (decision 0111). The task may discard the session after any step, and a new session resumes at the same position.
final class CaptureSession {
    /// The number of recently streamed transactions that the session checks for visibility in a new snapshot. Older
    /// transactions are certainly visible, because a streamed transaction is invisible only until its commit finishes.
    private static let recentTransactionsMax = 8_192
    private static let snapshotRetryDelay = Duration.milliseconds(100)
    /// The SQLSTATE with which pgoutput reports a missing publication.
    static let undefinedObjectState = "42704"

    let catalog: PostgresCatalog
    /// The replication stream, or nil with `snapshot.mode=initial_only`.
    private(set) var stream: PostgresReplicationStream?
    /// True if the server has requested a status update, for example because the server is waiting to shut down.
    var isServerWaiting = false

    private let settings: PostgresSettings
    private let writer: PostgresEventWriter
    private let context: any TaskContext
    private let warnings: TaskWarnings
    private let cancellation: SQLCancellation
    private let decoder: ChangeDecoder
    private var message: [UInt8] = []
    private var recentTransactions: [UInt32] = []
    /// The check that the server's WAL is unchanged. The value is nil once the stream has reached the offset.
    private var replay: WALReplayCheck?
    /// True if the server was a standby at the last check. Only a standby can change its timeline while streaming.
    private var isStandby = false
    /// The tables that the current snapshot reads in full, and whose missing events the snapshot therefore repairs.
    private var repairedTables: [String] = []
    private var missingRows: MissingRowsCheck<LSN>
    /// The horizon of the last complete check, and the WAL position at which the ledger can adopt that horizon.
    private var pendingHorizon: (transactionID: UInt32, lsn: LSN)?

    private var snapshotCatalog: PostgresCatalog?
    private var snapshotTables: (request: SnapshotRequest, tables: [PostgresCatalog.Table])?
    private var reader: SnapshotReader?
    /// True once the stream has delivered every transaction in the snapshot, so the snapshot's rows can be written.
    private var isSnapshotDue = false
    private var nextSnapshotAttempt = Duration.zero

    init(
        writer: PostgresEventWriter, warnings: TaskWarnings, context: any TaskContext,
        cancellation: SQLCancellation, position: inout CapturePosition
    ) throws {
        (self.writer, self.warnings, settings) = (writer, warnings, writer.settings)
        self.context = context
        self.cancellation = cancellation
        missingRows = MissingRowsCheck(
            warningKinds: SilentRowChangeCheck.kindsOfMissingRows(settings),
            settings: settings.common)
        let catalog = try PostgresCatalog(settings, warnings: warnings, cancellation: cancellation)
        self.catalog = catalog
        decoder = ChangeDecoder(
            writer: writer, warnings: warnings,
            previousCommit: position.commit == .zero ? nil : position.commit,
            reselector: ColumnReselector(catalog, context: context)
        ) { try catalog.capturedTable($0, definition: catalog.definition(ofTable: $0.id)) }
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }

        let setup = ReplicationSetup(catalog: catalog)
        try setup.checkSlotIsUsable()
        let replication = try setup.connectForReplication(cancellation: cancellation)
        try setup.preparePublication(
            isResuming: position.commit != nil && position.snapshots.first?.kind != .initial)
        isStandby = try catalog.isStandby()
        let start = try setup.prepareSlot(on: replication, position: &position)
        let commit = position.commit ?? .zero
        replay = start.replay
        try checkForMissingChanges(position: &position)
        if let name = start.exportedSnapshot, !position.snapshots.isEmpty {
            try beginSnapshot(position: &position, exported: (name, commit))
        }
        stream = try setup.startStream(on: replication, from: replay?.start ?? commit)
        recentTransactions = position.partial.map { [$0.transactionID] } ?? []
    }

    /// True until the session has verified the WAL before the offset. The slot must not advance during that time.
    var isReplaying: Bool { replay != nil }

    /// Checks for conditions under which the stream silently omits changes, and updates the task's warnings.
    func checkForMissingChanges(position: inout CapturePosition) throws {
        let horizon = try catalog.oldestRunningTransactionID()
        let coverage = try PublicationCoverage(catalog)
        try PublicationCheck(catalog: catalog, coverage: coverage).updateWarnings()
        try NameSettingsCheck.updateWarnings(catalog: catalog, coverage: coverage)
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }
        try SilentRowChangeCheck(catalog: catalog, coverage: coverage, horizon: horizon)
            .run(ledger: &position.tables)
        if position.tables.isComplete { pendingHorizon = (horizon, try catalog.walPosition()) }
        let setup = ReplicationSetup(catalog: catalog)
        try setup.checkActiveSlot()
        guard isStandby, stream != nil else { return }
        // A standby can change its timeline without interrupting the stream. The position then moves to the new
        // timeline.
        isStandby = try catalog.isStandby()
        let current = try TimelineHistory(
            on: setup.connectForReplication(cancellation: cancellation))
        if current.identity.systemID == position.wal?.systemID { position.wal = current.identity }
    }

    /// Runs `checkForMissingChanges`, but skips the check if a table is locked. Since PostgreSQL 16, the query for
    /// published tables waits for exclusive locks, and that wait would stall the stream during any long DDL statement.
    func checkForMissingChangesUnlessLocked(position: inout CapturePosition) throws {
        try catalog.connection.executeScript("SET lock_timeout = '1s'")
        do {
            try checkForMissingChanges(position: &position)
        } catch let error as SQLError
            where error.sqlState == SilentRowChangeCheck.lockNotAvailableState
        {
            context.log.info("completenessCheckPostponed", ["error": error])
        }
        try catalog.connection.executeScript("RESET lock_timeout")
    }

    /// Throws if the topics are known to lack rows. Call this method only while the batch is empty.
    func failIfRowsAreMissing(position: CapturePosition) throws {
        try missingRows.run(warnings, snapshots: position.snapshots, position: position.commit) {
            let end = try catalog.walPosition()
            try stream?.sendStatus(requestsReply: true)
            return end
        }
    }

    /// Processes one snapshot row or one replication message, and waits at most `limit` for the server.
    func processNextRowOrMessage(position: inout CapturePosition, waiting limit: Duration) throws
        -> CaptureStep
    {
        if replay != nil, let stream {
            return try processReplayedMessage(stream, position: &position, waiting: limit)
        }
        if reader == nil, !decoder.isInTransaction, position.snapshots.first?.isPaused == false,
            context.uptime >= nextSnapshotAttempt
        {
            do { try beginSnapshot(position: &position, exported: nil) } catch {
                try discardSnapshotIfInvalid(after: error, position: &position)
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
            try decodeMessage(at: lsn, position: &position)
        }
        return .handled(bytes: message.count)
    }

    private func decodeMessage(at lsn: LSN, position: inout CapturePosition) throws {
        var fields = PgOutputReader(message, from: PostgresReplicationStream.payloadStart)
        if let id = try decoder.decode(&fields, at: lsn, position: &position) {
            recordStreamedTransaction(id)
        }
        // A signal has changed the snapshot request, so the open snapshot transaction is obsolete.
        if let reader, reader.request != position.snapshots.first { try abandonSnapshot() }
        if position.snapshots.isEmpty { snapshotTables = nil }
    }

    /// Processes a replication message that precedes the stored offset. Such a message produces no event.
    private func processReplayedMessage(
        _ stream: PostgresReplicationStream, position: inout CapturePosition,
        waiting limit: Duration
    ) throws -> CaptureStep {
        var verdict: WALReplayCheck.Verdict?
        switch try readReplicationMessage(stream, waiting: limit) {
        case nil: return .idle
        case .keepAlive(let sent, _):
            verdict = replay?.keepAliveReceived(sent)
            // Advance the position now, because the server does not report the same LSN in a second keep-alive message.
            if verdict == .passed { position.commit = max(position.commit ?? .zero, sent) }
        case .data(let lsn):
            var fields = PgOutputReader(message, from: PostgresReplicationStream.payloadStart)
            switch try fields.readByte() {
            case "B":
                verdict = replay?.transactionBegan(
                    try LastSentTransaction(lsn: fields.readLSN(), time: fields.readTimestamp()))
                if verdict == .passed { try decodeMessage(at: lsn, position: &position) }
            case "M" where lsn > position.commit ?? .zero:
                // This message is non-transactional, so its LSN shows the server's progress as a keep-alive does.
                verdict = replay?.keepAliveReceived(lsn)
                if verdict == .passed { try decodeMessage(at: lsn, position: &position) }
            // Decode Relation messages even during the replay, because the server describes each table only once.
            case "R": try decodeMessage(at: lsn, position: &position)
            default: break
            }
        }
        if verdict == .passed { replay = nil }
        guard verdict == .failed else { return .handled(bytes: message.count) }
        let cause =
            "The server's WAL before the offset \(position.commit ?? .zero) differs from the WAL that the "
            + "connector has read, as after a restore from a disk snapshot"
        try ReplicationSetup(catalog: catalog).handleLostChanges(cause, &position)
        throw ConnectError(.retriable, "\(cause). The connector starts again.")
    }

    /// Copies the ledger's horizon and the progress of the running snapshot into `position`, and shows the progress in
    /// the task's status.
    func recordProgress(in position: inout CapturePosition) {
        if let (horizon, lsn) = pendingHorizon, position.commit ?? .zero >= lsn {
            position.tables.advanceHorizon(to: horizon)
            pendingHorizon = nil
        }
        guard let reader, isSnapshotDue else { return }
        position.snapshotLSN = reader.watermark
        guard let progress = reader.progress else {
            context.log.info("snapshotCompleted", ["kind": reader.request.kind.rawValue])
            context.reportProgress(nil)
            context.requestCommit()
            position.tables.snapshotCompleted(ofTables: repairedTables)
            SilentRowChangeCheck.updateWarnings(position.tables, to: warnings)
            position.snapshots.removeFirst()
            (self.reader, snapshotTables) = (nil, nil)
            if position.snapshots.isEmpty { snapshotCatalog = nil }
            return
        }
        position.snapshots[0] = progress
        context.reportProgress(progress.progress(estimatedRows: reader.estimatedRows))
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
                    "If publication.name has changed, restore its old value. Otherwise, run "
                    + "SELECT pg_drop_replication_slot("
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
    ) throws -> CaptureStep {
        do {
            switch try reader.readNextRow(timeout: limit) {
            case .row(let bytes): return .handled(bytes: bytes)
            case .waiting: return .idle
            case .finished:
                recordProgress(in: &position)
                self.reader = nil
            }
        } catch {
            try discardSnapshotIfInvalid(after: error, position: &position)
        }
        return .handled(bytes: 0)
    }

    /// Discards a snapshot that a signal requested if its query is invalid. This method rethrows other errors.
    private func discardSnapshotIfInvalid(after error: any Error, position: inout CapturePosition)
        throws
    {
        try position.snapshots.discardFirstIfInvalid(after: error, warnings: warnings)
        snapshotTables = nil
        try abandonSnapshot()
    }

    private func beginSnapshot(position: inout CapturePosition, exported: (name: String, lsn: LSN)?)
        throws
    {
        let request = position.snapshots[0]
        let connection =
            try snapshotCatalog
            ?? PostgresCatalog(settings, warnings: warnings, cancellation: cancellation)
        snapshotCatalog = connection
        let reader = try SnapshotReader(
            request, tables: snapshotTables(of: request, position: &position), exported: exported,
            catalog: connection,
            writer: writer)
        // Retry a snapshot that misses a streamed transaction, because its rows would be older than the task's events.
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

    /// Returns the tables that a snapshot reads. The list is computed once for all chunks of an incremental snapshot.
    private func snapshotTables(of request: SnapshotRequest, position: inout CapturePosition) throws
        -> [PostgresCatalog.Table]
    {
        if let (cached, tables) = snapshotTables, cached.signal == request.signal,
            cached.stopped == request.stopped
        {
            return tables
        }
        let (all, filter) = (try catalog.tables(), try request.tables(settings.common))
        let tables = try catalog.tablesWithEvents(among: all).filter {
            try filter.accepts($0.name.description)
        }
        context.log.info(
            "snapshotStarted",
            ["kind": request.kind.rawValue, "tables": tables.count, "rowsDone": request.rows])
        snapshotTables = (request, tables)
        func namesWithPartitions(of selected: [PostgresCatalog.Table]) -> [String] {
            let ids = Set(selected.map(\.id))
            return all.filter { ids.contains($0.id) || ids.contains($0.rootID) }
                .map(\.name.description)
        }
        let unfiltered = try tables.filter { try request.filter(for: $0.name) == nil }
        repairedTables = namesWithPartitions(of: unfiltered)
        // Detect tables with missing events first, so that this snapshot is recorded as their repair.
        if request.cursor == nil, stream != nil { try checkForMissingChanges(position: &position) }
        let unread = unfiltered.filter { table in
            request.cursor.map { $0.table < table.name } ?? true
        }
        position.tables.snapshotStarted(ofTables: namesWithPartitions(of: unread))
        return tables
    }
}
