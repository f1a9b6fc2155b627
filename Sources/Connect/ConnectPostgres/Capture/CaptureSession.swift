internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// A task's database connections, and the state that depends on these connections. The task may discard the session
/// between any two reads from the database. A new session then resumes at the task's current position.
final class CaptureSession {
    /// The SQLSTATE with which a standby rejects logical decoding before PostgreSQL 16.
    private static let featureNotSupportedState = "0A000"

    /// The limit on the wait until queries see the streamed transactions. A commit may be waiting for a standby.
    private static let visibilityTimeout = Duration.seconds(1)

    let catalog: PostgresCatalog
    let publications: PublicationManager
    let snapshots: SnapshotCoordinator<PostgresSnapshots>
    let reselector: ColumnReselector
    /// The replication stream, or nil with `snapshot.mode=initial_only`.
    var stream: PostgresReplicationStream? { reader?.stream }
    /// True if the server has requested a status update, for example because the server is waiting to shut down.
    var isServerWaiting = false
    /// The latest boundary for which `confirm` has looked for all earlier DDL.
    private(set) var confirmedBoundary: LSN?

    private let settings: PostgresSettings
    private let context: any TaskContext
    private let warnings: TaskWarnings
    private let cancellation: SQLCancellation
    private let decoder: ChangeDecoder
    private let checks: CheckRequester
    private let tableChecks: TableChecks
    private var reader: ReplicationReader?
    private var message: [UInt8] = []
    /// The check that the server's WAL is unchanged. The value is nil once the stream has reached the offset.
    private var replay: WALReplayCheck?
    /// True if the server was a standby at the last check. Only a standby can change its timeline while streaming.
    private var isStandby = false
    private var watch = CatalogWatch()
    /// The tables of which the publications omit some changes (`SourceCut.unobservedReason`).
    private var unobservedTables: [String] = []

    init(
        writer: PostgresEventWriter, checks: CheckRequester, context: any TaskContext,
        cancellation: SQLCancellation, hiddenColumns: HiddenColumns
    ) throws {
        tableChecks = writer.events.checks
        (self.checks, warnings, settings) = (checks, checks.warnings, writer.settings)
        self.context = context
        self.cancellation = cancellation
        let catalog = try PostgresCatalog(
            settings, warnings: warnings, cancellation: cancellation, hiddenColumns: hiddenColumns)
        self.catalog = catalog
        publications = PublicationManager(catalog, writer: writer.events)
        try catalog.identifyConnector(named: context.connectorName, to: writer.events)
        reselector = ColumnReselector(catalog, context: context)
        decoder = ChangeDecoder(
            writer: writer, warnings: warnings, previousCommit: nil,
            reselector: reselector
        ) { relation in
            guard try catalog.descendantsOfExcludedTables(among: [relation.id]).isEmpty else {
                return nil
            }
            var relation = relation
            if try !hiddenColumns.annotate(&relation, catalog: catalog) {
                writer.events.stop(
                    relation.name,
                    because:
                        "The table \(relation.name) was dropped after a rename, so its excluded "
                        + "and masked columns cannot be identified.",
                    remedy: "Check the consumers that keep a copy of the table.")
            }
            let definition = try catalog.definition(ofTable: relation.id)
            var generated = relation
            generated.columns = definition.columns.filter(\.isUnpublished).map(\.column)
                .filter { column in !relation.columns.contains { $0.name == column.name } }
            if !generated.columns.isEmpty {
                try hiddenColumns.annotate(&generated, catalog: catalog)
                relation.columns += generated.columns
                relation.unpublishedCount = generated.columns.count
            }
            return try catalog.capturedTable(relation, definition: definition)
        }
        snapshots = SnapshotCoordinator(
            PostgresSnapshots(
                catalog: catalog, decoder: decoder, writer: writer, cancellation: cancellation),
            checks: checks, context: context)
    }

    /// Prepares the publication and the slot, and starts the replication stream.
    ///
    /// - Parameter storedStage: The stage of the publication in the latest offset that the worker has stored.
    func start(position: inout CapturePosition, storedStage: PublicationStage?) throws {
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }
        decoder.previousCommit = position.commit == .zero ? nil : position.commit
        let setup = ReplicationSetup(catalog: catalog)
        try setup.checkSlotIsUsable()
        let replication = try setup.connectForReplication(cancellation: cancellation)
        try setup.setReplicaIdentities()
        try publications.prepare(&position, storedStage: storedStage)
        isStandby = try catalog.isStandby()
        do {
            try startStreaming(with: setup, on: replication, position: &position)
        } catch let error as SQLError
            where isStandby && error.sqlState == Self.featureNotSupportedState
        {
            // During a failover, the new primary accepts connections before its promotion.
            throw ConnectError(
                .retriable, "The server is a standby, and rejects the stream: \(error)",
                remedy: "Promote the server, or set database.hostname to the primary.")
        }
    }

    /// Prepares the slot, begins the snapshot that a new slot exports, and starts the replication stream.
    private func startStreaming(
        with setup: ReplicationSetup, on replication: PostgresConnection,
        position: inout CapturePosition
    ) throws {
        let start = try setup.prepareSlot(on: replication, position: &position)
        let commit = position.commit ?? .zero
        replay = start.replay
        try checkForMissingChanges(position: &position)
        if let name = start.exportedSnapshot, let request = position.snapshots.first {
            try snapshots.begin(request) { try $0.beginPart(of: request, exported: (name, commit)) }
        }
        let stream = try setup.startStream(
            on: replication, from: replay?.start ?? commit, withInserts: publications.streamsInserts
        )
        let replacesSlot =
            settings.copiesTables && settings[PostgresKeys.snapshotMode] == .whenNeeded
        reader = ReplicationReader(
            stream, slot: settings[PostgresKeys.slot],
            dropSlot: replacesSlot ? catalog.dropSlot : nil)
        (snapshots.source.stream, reselector.reader) = (stream, reader)
        if let partial = position.partial {
            snapshots.source.assumeStreamed(transaction: partial.transactionID)
        }
    }

    /// True until the session has verified the WAL before the offset. The slot must not advance during that time.
    var isReplaying: Bool { replay != nil }

    /// Checks for conditions under which the stream silently omits changes, and updates the task's warnings.
    func checkForMissingChanges(position: inout CapturePosition) throws {
        let versions = try CatalogWatch.readVersions(on: catalog.connection)
        let coverage = try PublicationCoverage(catalog)
        let stopped = tableChecks.withState { $0.tracker.stoppedTables }
        try PublicationCheck(catalog: catalog, coverage: coverage, stoppedTables: stopped)
            .updateWarnings()
        let renamed = try catalog.hiddenColumns.update(
            coverage, catalog: catalog, streamed: position.commit ?? .zero)
        try NameSettingsCheck.updateWarnings(
            catalog: catalog, coverage: coverage, renamedColumns: renamed)
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }
        let tables = try TableFingerprints(
            catalog: catalog, coverage: coverage, isManaged: publications.isManaged
        ).read()
        decoder.capturedNames = Dictionary(tables.map { ($0.table.id, $0.table.name) }) { $1 }
        try updateChecks(to: tables, existing: coverage.tables.map(\.name), position: &position)
        noteUnobservedTables(among: tables.map(\.table), coverage: coverage)
        watch.didCheck(versions)
        try ReplicationSetup(catalog: catalog).checkActiveSlot()
        if isStandby, stream != nil { try updateTimeline(of: &position) }
    }

    private func noteUnobservedTables(
        among tables: [PostgresCatalog.Table], coverage: PublicationCoverage
    ) {
        let unlogged = Set(coverage.tables.filter(\.isUnlogged).map(\.rootID))
        let unobserved = tables.filter {
            coverage.insertOnly.contains($0.name) || !coverage.isStreamed($0)
                || unlogged.contains($0.id)
        }
        unobservedTables = unobserved.map(\.name.description).filter { $0 != settings.signalTable }
        guard settings.copiesTables else { return }
        decoder.unobservedIDs = Set(unobserved.map(\.id))
        let names = Set(tables.filter { unlogged.contains($0.id) }.map(\.name.description))
        // The statistics prove nothing about the time before this task.
        for name in names.subtracting(checks.copies.unloggedTables).sorted() {
            tableChecks.withState { $0.tracker.requestCopy(of: name) }
        }
        checks.copies.unloggedTables = names
    }

    /// Makes the tracker account for all DDL before a boundary, and then sets `confirmedBoundary`. Returns true if that
    /// has needed a check of the catalog.
    func confirm(_ boundary: LSN, position: inout CapturePosition) throws -> Bool {
        guard stream != nil else {
            confirmedBoundary = boundary
            return false
        }
        // A streamed transaction may also have run DDL.
        let deadline = context.uptime + Self.visibilityTimeout
        while try !snapshots.source.isStreamVisible() {
            guard context.uptime < deadline else { return false }
            try context.sleep(for: .milliseconds(5))
        }
        let needsCheck = watch.observe(try CatalogWatch.readVersions(on: catalog.connection))
        if needsCheck { try checkForMissingChangesUnlessLocked(position: &position) }
        confirmedBoundary = boundary
        return needsCheck
    }

    /// Returns a cut that also names the tables for which the tracker may be outdated.
    func addingDoubtfulTables(to cut: SourceCut) -> SourceCut {
        var cut = cut
        cut.withhold(
            watch.uncheckedTables.filter { name in
                tableChecks.withState { $0.tracker.contains(name) }
            },
            because: "DDL has changed the table, and a lock delays the check of the catalog.")
        for name in unobservedTables where !cut.stoppedTables.contains(name) {
            cut.staleTables[name] = SourceCut.unobservedReason
        }
        return cut
    }

    /// Passes the fingerprints to the tracker, and requests the repair of the tables whose rows DDL may have changed.
    private func updateChecks(
        to tables: [(table: PostgresCatalog.Table, fingerprint: TableCheckTracker.Fingerprint)],
        existing: [TableName], position: inout CapturePosition
    ) throws {
        let stage = position.publication.stage
        var repairs: [(table: String, cause: RepairCause)] = []
        for (table, fingerprint) in tables {
            let name = table.name.description
            let cause = tableChecks.withState {
                // A conversion of the publication loses no change.
                if stage == .preparing || stage == .switching {
                    $0.tracker.acceptLogging(of: name, in: fingerprint)
                }
                return $0.tracker.changeWithoutEvents(of: name, in: fingerprint)
            }
            guard let cause, name != settings.signalTable, tableChecks.settings.mode.runsRepairs,
                try catalog.mayHaveRows(table)
            else { continue }
            repairs.append((name, cause))
        }
        checks.update(to: tables.map { ($0.table.name, $0.fingerprint) }, existing: existing)
        for (name, cause) in repairs {
            tableChecks.requestRepair(of: name, for: cause, because: "DDL has changed the table")
        }
        if stage == .switching, publications.isManaged, publications.streamsInserts {
            position.publication.stage = .managed
        }
    }

    /// Updates `position` with PostgreSQL's new timeline if the standby server has been promoted.
    ///
    /// The connector task calls this method before it returns records to Kafka Connect. Without this call, their source
    /// offsets could combine the old timeline with an LSN of the new timeline. If the task later resumed from such an
    /// offset, it would wrongly conclude that the failover had lost transactions.
    func checkForPromotion(position: inout CapturePosition) throws {
        if isStandby, try !catalog.isStandby() { try updateTimeline(of: &position) }
    }

    /// Updates `position` with the server's current PostgreSQL timeline. A standby server can switch to a new timeline
    /// without interrupting the replication stream.
    private func updateTimeline(of position: inout CapturePosition) throws {
        isStandby = try catalog.isStandby()
        let current = try TimelineHistory(
            on: ReplicationSetup(catalog: catalog).connectForReplication(cancellation: cancellation)
        )
        if current.identity.systemID == position.wal?.systemID { position.wal = current.identity }
    }

    /// Runs `checkForMissingChanges`, but skips the check if a table is locked. Since PostgreSQL 16, the query for
    /// published tables waits for exclusive locks, and that wait would stall the stream during any long DDL statement.
    func checkForMissingChangesUnlessLocked(position: inout CapturePosition) throws {
        try catalog.limitLockWaits(true)
        do {
            try checkForMissingChanges(position: &position)
        } catch let error as SQLError
            where error.sqlState == PostgresCatalog.lockNotAvailableState
        {
            context.log.info("completenessCheckPostponed", ["error": error])
            watch.checkWasPostponed()
        }
        try catalog.limitLockWaits(snapshots.source.mayHoldLocks)
    }

    /// Processes one snapshot row or one replication message, and waits at most `limit` for the server.
    func processNextRowOrMessage(position: inout CapturePosition, waiting limit: Duration) throws
        -> CaptureStep
    {
        if replay != nil, let reader {
            return try processReplayedMessage(reader, position: &position, waiting: limit)
        }
        if let step = try snapshots.step(position: &position, waiting: limit) { return step }
        try catalog.limitLockWaits(snapshots.source.mayHoldLocks)
        guard let reader else {
            try context.sleep(for: limit)
            return .idle
        }
        switch try reader.read(into: &message, waiting: limit) {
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
            snapshots.source.transactionBegan(id)
        }
    }

    /// Processes a replication message that precedes the stored offset. Such a message produces no event.
    private func processReplayedMessage(
        _ reader: ReplicationReader, position: inout CapturePosition,
        waiting limit: Duration
    ) throws -> CaptureStep {
        var verdict: WALReplayCheck.Verdict?
        switch try reader.read(into: &message, waiting: limit) {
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
}
