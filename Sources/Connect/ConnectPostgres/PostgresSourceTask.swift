internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// The task of `PostgresConnector`. It forms batches, stores offsets, confirms them to the server, and reconnects.
///
/// The replication slot is never ahead of the stored offset, because only `commit` advances the slot.
final class PostgresSourceTask: VerifiableSourceTask {
    private typealias Keys = PostgresKeys

    /// The maximum interval between two checks of PostgreSQL's system catalogs, as a multiple of
    /// `status.update.interval.ms`. With the default of that setting, the interval is one minute.
    private static let idleIntervalsPerCheck = 6
    /// Limits the time that the task spends on checks of PostgreSQL's system catalogs. The pause between two checks is
    /// the duration of the last check multiplied by this factor, within the bounds in `checkInterval`.
    private static let checkPauseFactor = 100
    /// The factor that replaces `checkPauseFactor` for the confirmation of a cut that a sink waits for.
    private static let confirmationPauseFactor = 5
    private static let serverProbeInterval = Duration.seconds(1)
    /// The minimum time between two updates of the publication's tables.
    private static let publicationInterval = Duration.seconds(1)
    /// The time for which TOAST values may delay a cut before the task reads them in a `HorizonSnapshot`.
    private static let cutDelayMax = Duration.seconds(2)
    /// The time without a poll after which the task releases a `HorizonSnapshot`, because a snapshot delays VACUUM.
    private static let snapshotIdleMax = Duration.seconds(30)

    private let settings: PostgresSettings
    private let context: any SourceTaskContext
    private let writer: PostgresEventWriter
    private let warnings: TaskWarnings
    private let requester: CheckRequester
    private let collector: BatchCollector
    private let idleInterval: Duration
    private let hiddenColumns: HiddenColumns

    private var session: CaptureSession?
    private var position: CapturePosition
    private var cuts: CutPlanner<LSN>
    /// The position in the latest offset that `poll` has returned, and the time of that call.
    private var reported: (position: CapturePosition?, time: Duration) = (nil, .zero)
    /// The position in the latest offset that the worker has stored.
    private var stored: (lsn: LSN?, generation: Int64, stage: PublicationStage?)
    private var lastRead = Duration.zero
    /// The time from which the task may export a `HorizonSnapshot`, or nil if no sink waits for a cut.
    private var nextSnapshotExport: Duration?
    private var nextServerProbe = Duration.zero
    private var nextLockProbe = Duration.zero
    private var nextCheck = Duration.zero
    private var nextPublicationUpdate = Duration.zero
    /// The end and the duration of the latest attempt to confirm a boundary.
    private var lastConfirmation = (end: Duration.zero, duration: Duration.zero)

    init(_ settings: PostgresSettings, context: any SourceTaskContext) throws(ConnectError) {
        self.settings = settings
        self.context = context
        writer = PostgresEventWriter(settings)
        warnings = TaskWarnings(context)
        collector = BatchCollector(writer: writer.events, context: context)
        cuts = CutPlanner(writer.events.checks.cuts)
        idleInterval = settings[Keys.idleInterval]
        let offset = try context.offset(for: writer.events.partition)
        position = try offset.map(CapturePosition.init) ?? CapturePosition()
        position.lossWarnings.restore(to: warnings)
        requester = try CheckRequester(writer.events, warnings: warnings, offset: offset)
        hiddenColumns = HiddenColumns(settings.common)
        try hiddenColumns.restore(from: offset)
        stored = (position.commit, position.generation, position.publication.stage)
        requester.copies.chunksOmitChangedRows = false
        requester.copies.readsExistingRows = ![.noData, .never].contains(
            settings[Keys.snapshotMode])
        let isUnfinished = position.snapshots.contains { $0.kind == .initial }
        switch settings[Keys.snapshotMode] {
        case .noData, .never: position.snapshots.removeAll { $0.kind == .initial }
        case .initialOnly: if offset == nil { position.snapshots = [SnapshotRequest(.initial)] }
        case let mode where (mode == .always || position.commit == nil) && !isUnfinished:
            position.snapshots.insert(SnapshotRequest(.initial), at: 0)
        case .initial, .always, .whenNeeded, .exported: break
        }
    }

    var checks: TableChecks { writer.events.checks }

    func poll() throws(ConnectError) -> [SourceRecord] {
        try collector.collect(fillBatch) {
            // Discard the session. The position matches the collected events, so a new session can resume from it.
            session?.snapshots.recordProgress(in: &position)
            session = nil
        }
        return finishBatch()
    }

    private func fillBatch() throws {
        let session = try session ?? connect()
        try session.stream?.keepAlive()
        try requester.confirmVisibility(if: session.snapshots.source.isStreamVisible)
        try collector.sendHeartbeatIfDue { try session.catalog.connection.executeScript($0) }
        guard try !yieldToDDLIfDue(), try updatePublicationIfDue(session) else { return }
        try checkForMissingChangesIfDue(session)
        let copy = try requester.copies.nextRequest(after: position.snapshots, now: context.uptime)
        {
            try session.checkForMissingChangesUnlessLocked(position: &position)
        }
        if let copy { position.snapshots.append(copy) }
        cuts.beginBatch(written: position.endOfEvents, now: context.uptime)
        if try !(cuts.isWanted && confirmBoundaryIfDue(session)) {
            try readUntilFullOrCut(session)
            try confirmBoundaryIfDue(session)
        }
        session.snapshots.recordProgress(in: &position)
        try session.checkForPromotion(position: &position)
        try confirmStoredPosition()
        if session.isServerWaiting, !advancesSlot { try probeServer() }
    }

    private func readUntilFullOrCut(_ session: CaptureSession) throws {
        lastRead = context.uptime
        nextSnapshotExport = cuts.isWanted ? nextSnapshotExport ?? lastRead + Self.cutDelayMax : nil
        let isSnapshotAhead =
            session.reselector.horizonSnapshot?.position ?? .zero > position.commit ?? .zero
        if cuts.isHolding || !(cuts.isWanted || isSnapshotAhead) {
            session.reselector.horizonSnapshot = nil
        }
        guard !cuts.endsBatch(at: boundary, isSettled: false) else {
            try probeServer()
            return try collector.waitWhileHeld()
        }
        let reselector = session.reselector
        let mayCut = !position.snapshots.isRunning && isConfirmationDue
        reselector.snapshot = cuts.requestedSnapshot
        if boundary.map(cuts.awaitsStream) == true {
            try session.stream?.sendStatus(requestsReply: true)
        }
        try collector.repeatUntilFull(
            step: { try session.processNextRowOrMessage(position: &position, waiting: $0) },
            isUrgent: {
                let isSettled =
                    mayCut && (cuts.isOverdue || reselector.tablesWithLaterValues.isEmpty)
                return cuts.endsBatch(at: boundary, isSettled: isSettled) || session.isServerWaiting
            })
        let tables = exchange(&reselector.tablesWithLaterValues, with: [])
        guard !tables.isEmpty else { return }
        reselector.horizonSnapshot = nil
        reselector.horizonSnapshot = try exportSnapshotIfDue()
        cuts.setHorizon(
            try reselector.horizonSnapshot?.position ?? session.catalog.walPosition(),
            of: tables.map(\.description))
    }

    private var isConfirmationDue: Bool {
        let factor = cuts.isWanted ? Self.confirmationPauseFactor : Self.checkPauseFactor
        return cuts.isHolding
            || context.uptime - lastConfirmation.end
                >= min(lastConfirmation.duration * factor, idleInterval)
    }

    /// Looks for the DDL before the current boundary, without which the boundary cannot be a cut. The task does so when
    /// a sink waits for a cut, and when the stream is idle. Returns true if it has confirmed the boundary.
    @discardableResult
    private func confirmBoundaryIfDue(_ session: CaptureSession) throws -> Bool {
        guard cuts.isWanted || cuts.isHolding || writer.events.records.isEmpty, let boundary,
            boundary != session.confirmedBoundary, !cuts.awaitsStream(at: boundary),
            isConfirmationDue
        else { return false }
        let start = context.uptime
        // The catalog check may have found a table that needs a replica identity before its first copy.
        if try session.confirm(boundary, position: &position) { nextPublicationUpdate = .zero }
        lastConfirmation = (context.uptime, context.uptime - start)
        return boundary == session.confirmedBoundary
    }

    private func exportSnapshotIfDue() throws -> HorizonSnapshot? {
        guard let due = nextSnapshotExport, context.uptime >= due else { return nil }
        do { return try HorizonSnapshot(settings, cancellation: collector.cancellation) } catch let
            error as SQLError
        {
            // The stream continues, for example if the server has no free connection.
            context.log.warn("snapshotNotExported", ["error": error])
            nextSnapshotExport = context.uptime + Self.cutDelayMax
            return nil
        }
    }

    /// The position if the task has written only whole transactions, and nil otherwise.
    private var boundary: LSN? {
        guard session?.isReplaying == false else { return nil }
        guard let partial = position.partial else { return position.commit ?? position.snapshotLSN }
        // After BEGIN, all transactions that committed before the new transaction have been written.
        return partial.count == 0 ? position.lastTransaction?.lsn : nil
    }

    private func connect() throws -> CaptureSession {
        let session = try CaptureSession(
            writer: writer, checks: requester, context: context,
            cancellation: collector.cancellation, hiddenColumns: hiddenColumns)
        if settings[Keys.snapshotMode] != .initialOnly {
            cuts.setHorizon(try session.catalog.walPosition())
        }
        try session.start(position: &position, storedStage: stored.stage)
        context.log.info("captureStarted", ["lsn": position.commit ?? .zero])
        self.session = session
        requester.copies.describe = { [unowned self] name in try describe(name) }
        nextCheck = session.stream == nil ? .zero : context.uptime + checkInterval(after: .zero)
        return session
    }

    /// Returns a table and the field `source` for an event after the latest batch, or nil if the table is gone.
    private func describe(_ name: TableName) throws -> (EventTable, Value)? {
        guard let catalog = session?.catalog,
            let table = try catalog.tables().first(where: { $0.name == name })
        else { return nil }
        let definition = try catalog.definition(ofTable: table.id)
        var relation = Relation(id: table.id, name: name, columns: definition.columns.map(\.column))
        try catalog.hiddenColumns.annotate(&relation, catalog: catalog)
        let source = EventSource(
            time: writer.events.now &* 1_000, lsn: reported.position?.commit ?? .zero)
        return (
            try catalog.capturedTable(relation, definition: definition).events,
            writer.sourceField(source, table: name)
        )
    }

    private func checkInterval(after duration: Duration) -> Duration {
        let longest = idleInterval * Self.idleIntervalsPerCheck
        return max(min(duration * Self.checkPauseFactor, longest), idleInterval, .seconds(1))
    }

    /// Adapts the publications to the tables. Returns false if the task has discarded the session, because its stream
    /// must name the insert publication from now on.
    private func updatePublicationIfDue(_ session: CaptureSession) throws -> Bool {
        let (start, publications) = (context.uptime, session.publications)
        guard start >= nextPublicationUpdate, session.stream != nil else { return true }
        if try publications.maintain(&position) { nextCheck = .zero }
        let pause = min((context.uptime - start) * Self.checkPauseFactor, idleInterval)
        nextPublicationUpdate = context.uptime + max(pause, Self.publicationInterval)
        let isSwitchStored = stored.stage == .switching && position.publication.stage == .switching
        guard !publications.streamsInserts, isSwitchStored || publications.isManaged else {
            return true
        }
        session.snapshots.recordProgress(in: &position)
        self.session = nil
        return false
    }

    /// Discards the session if DDL waits for an incremental snapshot, because all queries of that table wait behind the
    /// DDL. Returns true if the task has discarded the session. The next session resumes the snapshot.
    @discardableResult
    private func yieldToDDLIfDue() throws -> Bool {
        guard let session, context.uptime >= nextLockProbe else { return false }
        nextLockProbe = context.uptime + Self.serverProbeInterval
        guard try session.snapshots.source.cancelIfBlockingDDL() else { return false }
        context.log.info("snapshotInterruptedForDDL")
        self.session = nil
        return true
    }

    /// Checks the catalog periodically, because the stream does not report DDL.
    private func checkForMissingChangesIfDue(_ session: CaptureSession) throws {
        let start = context.uptime
        guard start >= nextCheck else { return }
        try session.checkForMissingChangesUnlessLocked(position: &position)
        nextCheck = context.uptime + checkInterval(after: context.uptime - start)
    }

    /// Returns the batch's events, followed by the current offset. If there are no events, this method periodically
    /// returns only the offset, so that the slot advances even while the captured tables are idle.
    private func finishBatch() -> [SourceRecord] {
        let isOffsetRequested = requester.finishBatch(snapshots: position.snapshots)
        if isOffsetRequested { context.requestCommit() }
        cuts.finishBatch(at: boundary) { [boundary] text in
            guard let session, boundary == session.confirmedBoundary else { return nil }
            return requester.cut(
                at: text, time: position.time / 1_000, snapshots: position.snapshots,
                writer: writer.events
            ).map(session.addingDoubtfulTables)
        }
        position.hiddenColumns = hiddenColumns.stored
        let isUrgent =
            session?.isServerWaiting == true
            || position.publication != reported.position?.publication
            || position.hiddenColumns != reported.position?.hiddenColumns
        session?.isServerWaiting = false
        position.lossWarnings = LossWarnings(in: warnings)
        position.verifiedTables = requester.stored
        let isDue =
            isUrgent || isOffsetRequested || position.snapshots != reported.position?.snapshots
            || position.verifiedTables != reported.position?.verifiedTables
            || position.lossWarnings != reported.position?.lossWarnings
            || context.uptime - reported.time >= idleInterval
        guard !writer.events.records.isEmpty || (isDue && position != reported.position) else {
            return []
        }
        if isUrgent || reported.position == nil { context.requestCommit() }
        reported = (position, context.uptime)
        return collector.takeBatch(endingWith: position.offset)
    }

    func keepAlive() throws(ConnectError) {
        if context.uptime - lastRead >= Self.snapshotIdleMax {
            session?.reselector.horizonSnapshot = nil
        }
        try sendStatusUpdate {
            try session?.stream?.keepAlive()
            try probeServer()
            try yieldToDDLIfDue()
        }
    }

    /// Throws if the server is shutting down, so that the task closes its replication connection.
    ///
    /// A fast shutdown ends ordinary connections at once, but waits until each replication client has confirmed all
    /// WAL or has disconnected. A task that is paused, or that never advances its slot, cannot confirm the WAL.
    private func probeServer() throws {
        guard context.uptime >= nextServerProbe else { return }
        try session?.catalog.connection.executeScript("SELECT")
        nextServerProbe = context.uptime + Self.serverProbeInterval
    }

    func commit(_ offsets: [SourcePartition: SourceOffset]) throws(ConnectError) {
        guard let offset = offsets[writer.events.partition] else { return }
        stored = (
            LSN(offset["lsn_commit"]), offset[CapturePosition.generationKey]?.integer ?? 0,
            try PublicationProgress(offset).stage
        )
        try sendStatusUpdate(confirmStoredPosition)
    }

    private var advancesSlot: Bool {
        settings[Keys.flushMode] != .manual && settings[Keys.flushesLSN]
    }

    private func confirmStoredPosition() throws {
        // An offset from an earlier generation refers to a different WAL history, so it must not advance the slot.
        guard advancesSlot, let lsn = stored.lsn, stored.generation == position.generation,
            session?.isReplaying == false
        else { return }
        try session?.stream?.confirm(lsn)
    }

    /// Sends a status update. After a connection failure, the next poll reconnects and resends the update.
    private func sendStatusUpdate(_ send: () throws -> Void) throws(ConnectError) {
        do { try context.interruption.runCancellable(collector.cancellation, during: send) } catch {
            session = nil
            guard error.isRetriable || error.kind == .interrupted else { throw error }
            if error.isRetriable { context.log.warn("databaseConnectionLost", ["error": error]) }
        }
    }

    func stop() {
        session = nil
        guard settings[Keys.dropsSlot] else { return }
        do {
            var address = settings.replicationAddress
            address.timeout = address.connectTimeout
            try PostgresConnection(address, cancellation: SQLCancellation())
                .executeScript("DROP_REPLICATION_SLOT \"\(settings[Keys.slot])\" WAIT")
        } catch {
            context.log.error(
                "replicationSlotNotDropped", ["slot": settings[Keys.slot], "error": error])
        }
    }
}

extension LSN: LogMark {}
