internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// The task of `PostgresConnector`. It forms batches, stores offsets, confirms them to the server, and reconnects.
///
/// The replication slot is never ahead of the stored offset, because only `commit` advances the slot.
final class PostgresSourceTask: SourceTask {
    private typealias Keys = PostgresKeys

    private static let pollTimeout = Duration.milliseconds(500)
    /// How long the task waits for more messages once a batch has events. The wait lets each socket read return more
    /// data.
    private static let linger = Duration.milliseconds(3)
    private static let lingersMax = 4
    /// The maximum number of bytes that one poll reads from the database, including changes that the filters exclude.
    private static let batchBytesMax = 1 << 20
    /// The interval between publication checks, as a multiple of `status.update.interval.ms`. The default is one
    /// minute.
    private static let idleIntervalsPerCheck = 6
    private static let serverProbeInterval = Duration.seconds(1)

    private let settings: PostgresSettings
    private let context: any SourceTaskContext
    private let writer: EventWriter
    private let warnings: TaskWarnings
    private let cancellation = SQLCancellation()
    private let batchSize: Int
    private let idleInterval: Duration
    private let heartbeatInterval: Duration

    private var session: CaptureSession?
    private var position: CapturePosition
    /// The position in the latest offset that `poll` has returned, and the time of that call.
    private var reported: (position: CapturePosition?, time: Duration) = (nil, .zero)
    /// The position in the latest offset that the worker has stored.
    private var stored: (lsn: LSN?, generation: Int64)
    private var nextServerProbe = Duration.zero
    private var nextHeartbeat = Duration.zero
    private var nextCheck = Duration.zero
    private var consecutiveFailures = 0

    init(_ settings: PostgresSettings, context: any SourceTaskContext) throws(ConnectError) {
        self.settings = settings
        self.context = context
        writer = EventWriter(settings)
        warnings = TaskWarnings(context)
        batchSize = settings[Keys.batchSize]
        idleInterval = settings[Keys.idleInterval]
        heartbeatInterval = settings[Keys.heartbeatInterval]
        let offset = try context.offset(for: writer.partition)
        position = try offset.map(CapturePosition.init) ?? CapturePosition()
        stored = (position.commit, position.generation)
        let isUnfinished = position.snapshots.contains { $0.kind == .initial }
        switch settings[Keys.snapshotMode] {
        case .noData, .never: position.snapshots.removeAll { $0.kind == .initial }
        case .initialOnly: if offset == nil { position.snapshots = [SnapshotRequest(.initial)] }
        case let mode where (mode == .always || position.commit == nil) && !isUnfinished:
            position.snapshots.insert(SnapshotRequest(.initial), at: 0)
        case .initial, .always, .whenNeeded, .exported: break
        }
    }

    func poll() throws(ConnectError) -> [SourceRecord] {
        do throws(ConnectError) {
            try context.interruption.runCancellable(cancellation) { try fillBatch() }
            consecutiveFailures = 0
        } catch {
            // Discard the session. The position matches the collected events, so a new session can resume from it.
            session?.recordProgress(in: &position)
            session = nil
            guard error.isRetriable else { throw error }
            consecutiveFailures += 1
            let limit = settings[Keys.retriesMax]
            guard limit < 0 || consecutiveFailures <= limit else {
                throw ConnectError(.failed, error.message, remedy: error.remedy)
            }
            if writer.records.isEmpty { throw error }
            context.log.warn("databaseConnectionLost", ["error": error])
        }
        return finishBatch()
    }

    private func fillBatch() throws {
        writer.now = context.currentTimeMillis
        let session = try session ?? connect()
        try session.stream?.keepAlive()
        try sendHeartbeatIfDue(session)
        try checkForMissingChangesIfDue(session)
        let deadline = context.uptime + Self.pollTimeout
        var (bytes, lingers, wait) = (0, 0, Duration.zero)
        while writer.records.count < batchSize, bytes < Self.batchBytesMax {
            if case .handled(let size) = try session.processNextRowOrMessage(
                position: &position, waiting: wait)
            {
                if wait > .zero { writer.now = context.currentTimeMillis }
                // A step that returns no data may have run slow catalog queries, so check the poll's deadline after
                // such a step.
                if session.isServerWaiting || (size == 0 && context.uptime >= deadline) { break }
                (bytes, wait) = (bytes + size, .zero)
            } else if writer.records.isEmpty {
                wait = deadline - context.uptime
                guard wait > .zero else { break }
            } else {
                guard lingers < Self.lingersMax else { break }
                lingers += 1
                try context.sleep(for: Self.linger)
            }
        }
        session.recordProgress(in: &position)
        try confirmStoredPosition()
        if session.isServerWaiting, !advancesSlot { try probeServer() }
    }

    private func connect() throws -> CaptureSession {
        let session = try CaptureSession(
            writer: writer, warnings: warnings, context: context, cancellation: cancellation,
            position: &position)
        context.log.info("captureStarted", ["lsn": position.commit ?? .zero])
        self.session = session
        nextCheck = session.stream == nil ? .zero : context.uptime + checkInterval
        return session
    }

    private var checkInterval: Duration {
        max(idleInterval * Self.idleIntervalsPerCheck, .seconds(1))
    }

    /// Checks the catalog periodically, because the stream does not report DDL.
    private func checkForMissingChangesIfDue(_ session: CaptureSession) throws {
        guard context.uptime >= nextCheck else { return }
        try session.checkForMissingChangesUnlessLocked(position: &position)
        nextCheck = context.uptime + checkInterval
    }

    private func sendHeartbeatIfDue(_ session: CaptureSession) throws {
        guard heartbeatInterval > .zero, context.uptime >= nextHeartbeat else { return }
        let query = settings[Keys.heartbeatQuery]
        if !query.isEmpty { try session.catalog.connection.executeScript(query) }
        writer.writeHeartbeat()
        nextHeartbeat = context.uptime + heartbeatInterval
    }

    /// Returns the batch's events, followed by the current offset. If there are no events, this method periodically
    /// returns only the offset, so that the slot advances even while the captured tables are idle.
    private func finishBatch() -> [SourceRecord] {
        let isUrgent = session?.isServerWaiting == true
        session?.isServerWaiting = false
        let isDue =
            isUrgent || position.snapshots != reported.position?.snapshots
            || position.tables != reported.position?.tables
            || context.uptime - reported.time >= idleInterval
        guard !writer.records.isEmpty || (isDue && position != reported.position) else { return [] }
        if isUrgent || reported.position == nil { context.requestCommit() }
        reported = (position, context.uptime)
        var records: [SourceRecord] = []
        records.reserveCapacity(writer.records.count + 1)
        swap(&records, &writer.records)
        records.append(
            SourceRecord(
                sourcePartition: writer.partition, sourceOffset: position.offset, record: nil))
        return records
    }

    func keepAlive() throws(ConnectError) {
        try sendStatusUpdate {
            try session?.stream?.keepAlive()
            try probeServer()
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
        guard let offset = offsets[writer.partition] else { return }
        stored = (LSN(offset["lsn_commit"]), offset[CapturePosition.generationKey]?.integer ?? 0)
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
        do { try context.interruption.runCancellable(cancellation, during: send) } catch {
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
