internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification

/// The task of the MySQL and MariaDB connectors. The task collects change events into batches, reports source offsets,
/// and reconnects after failures.
final class MySQLSourceTask: VerifiableSourceTask {
    /// How often the task returns its position while no captured table changes. The stored position must keep up with
    /// the binlog, because the server purges old files whether or not the connector has read them.
    private static let idleInterval = Duration.seconds(2)

    private let context: any SourceTaskContext
    private let writer: BinlogEventWriter
    private let history: SchemaHistory
    private let warnings: TaskWarnings
    private let requester: CheckRequester
    private let collector: BatchCollector

    private var session: BinlogSession?
    private var position: BinlogPosition
    /// True once the worker has stored an offset with binlog coordinates. The task writes no row before that, because
    /// after a crash it would start at a later position, and miss the deletes of the rows that it has written.
    private var hasStoredCoordinates: Bool
    private var cuts: CutPlanner<BinlogCoordinates>
    /// The position in the latest offset that `poll` has returned, and the time of that call.
    private var reported: (position: BinlogPosition?, time: Duration) = (nil, .zero)

    init(_ settings: MySQLSettings, context: any SourceTaskContext) throws(ConnectError) {
        self.context = context
        writer = BinlogEventWriter(settings)
        history = try SchemaHistory(settings, context: context)
        warnings = TaskWarnings(context)
        collector = BatchCollector(writer: writer.events, context: context)
        cuts = CutPlanner(writer.events.checks.cuts)
        let offset = try context.offset(for: writer.events.partition)
        position = try offset.map(BinlogPosition.init) ?? BinlogPosition()
        hasStoredCoordinates = position.coordinates != nil
        position.lossWarnings.restore(to: warnings)
        requester = try CheckRequester(writer.events, warnings: warnings, offset: offset)
        let mode = settings[MySQLKeys.snapshotMode]
        requester.copies.readsExistingRows = mode.readsRows || mode.recoversHistory
        let isUnfinished = position.snapshots.contains { $0.kind == .initial }
        if !mode.readsRows, !mode.recoversHistory {
            position.snapshots.removeAll { $0.kind == .initial }
        } else if mode.readsRows, mode == .always || position.coordinates == nil, !isUnfinished {
            position.snapshots.insert(SnapshotRequest(.initial), at: 0)
        }
    }

    var checks: TableChecks { writer.events.checks }

    func poll() throws(ConnectError) -> [SourceRecord] {
        try collector.collect(fillBatch) {
            // Discard the session. The position matches the collected events, so a new session can resume from it.
            session?.snapshots.recordProgress(in: &position)
            session = nil
        }
        position.lossWarnings = LossWarnings(in: warnings)
        let isOffsetRequested = requester.finishBatch(snapshots: position.snapshots)
        if isOffsetRequested { context.requestCommit() }
        cuts.finishBatch(at: boundary) {
            requester.cut(
                at: $0, time: position.time &* 1_000, snapshots: position.snapshots,
                writer: writer.events)
        }
        position.verifiedTables = requester.stored
        let isDue =
            isOffsetRequested || position.snapshots != reported.position?.snapshots
            || context.uptime - reported.time >= Self.idleInterval
        guard !writer.events.records.isEmpty || (isDue && position != reported.position) else {
            return []
        }
        if reported.position == nil { context.requestCommit() }
        reported = (position, context.uptime)
        var offset = position.offset
        if writer.settings.common.copiesTables { history.storeProtectedTables(in: &offset) }
        return collector.takeBatch(endingWith: offset)
    }

    func commit(_ offsets: [SourcePartition: SourceOffset]) throws(ConnectError) {
        guard !hasStoredCoordinates, let offset = offsets[writer.events.partition] else { return }
        hasStoredCoordinates = try BinlogPosition(offset).coordinates != nil
    }

    private func fillBatch() throws {
        let session = try session ?? connect()
        guard hasStoredCoordinates || position.coordinates == nil else {
            context.requestCommit()
            return try collector.waitWhileHeld()
        }
        try requester.confirmVisibility { try session.isStreamVisible(at: position) }
        try collector.sendHeartbeatIfDue(execute: session.catalog.connection.executeScript)
        try session.checkServerIfDue(position: &position)
        let copy = try requester.copies.nextRequest(after: position.snapshots, now: context.uptime)
        if let copy { position.snapshots.append(copy) }
        try readUntilFullOrCut(session)
        session.snapshots.recordProgress(in: &position)
    }

    private func readUntilFullOrCut(_ session: BinlogSession) throws {
        // The coordinates stay at the start of an open transaction.
        let written = position.coordinates.map {
            boundary ?? BinlogCoordinates($0, position: $0.position &+ 1)
        }
        cuts.beginBatch(written: written, now: context.uptime)
        guard !cuts.endsBatch(at: boundary, isSettled: false) else {
            return try collector.waitWhileHeld()
        }
        let hadSnapshot = position.snapshots.isRunning
        try collector.repeatUntilFull(
            step: { try session.step(position: &position, waiting: $0) },
            isUrgent: { cuts.endsBatch(at: boundary, isSettled: !hadSnapshot) })
    }

    /// The position if the task has written only whole transactions, and nil otherwise.
    private var boundary: BinlogCoordinates? {
        session?.snapshots.source.isInTransaction == false && position.partial == nil
            ? position.coordinates : nil
    }

    private func connect() throws -> BinlogSession {
        let session = try BinlogSession(
            writer: writer, history: history, checks: requester, context: context,
            cancellation: collector.cancellation)
        let end = try session.start(position: &position)
        if writer.settings[MySQLKeys.snapshotMode] != .initialOnly { cuts.setHorizon(end) }
        context.log.info("captureStarted", ["position": position.debeziumOffset])
        self.session = session
        requester.copies.describe = { [unowned self] name in
            try self.session?.snapshots.source.describe(name, at: reported.position?.coordinates)
        }
        return session
    }

    func stop() { session = nil }
}

extension BinlogCoordinates: LogMark {
    init?(text: String) {
        guard let colon = text.lastIndex(of: ":"), let position = Int64(text[colon...].dropFirst())
        else { return nil }
        self.init(file: String(text[..<colon]), position: position)
    }
}
