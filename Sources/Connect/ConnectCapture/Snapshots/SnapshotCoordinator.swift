package import ConnectAPI
internal import ConnectDatabase

/// The result of one read from the database by a change data capture (CDC) task.
package enum CaptureStep {
    /// The session has processed a message of the database's log or a snapshot row. `bytes` is its size.
    case handled(bytes: Int)
    /// The server sent no data before the timeout.
    case idle
}

/// A task's position in the database's change log (the binlog or the WAL), together with the progress of the task's
/// table snapshots.
package protocol SnapshotPosition {
    /// The snapshots that are running or waiting, in order.
    var snapshots: [SnapshotRequest] { get set }
}

/// One part of a snapshot, which consists of rows that are read from one consistent view of the database. The part
/// contains either all remaining rows of the snapshot, or one chunk of an incremental snapshot.
package protocol SnapshotPart: AnyObject {
    /// The request for the snapshot that is being read. The request's cursor is the position at which this
    /// `SnapshotPart` starts.
    var request: SnapshotRequest { get }
    /// A copy of `request` that resumes the snapshot after the last row that has been written. The value is nil if the
    /// snapshot has no more rows.
    var progress: SnapshotRequest? { get }

    /// Reads the next rows of the snapshot, and writes their change events. Waits at most `limit` for the database
    /// server. Returns nil if this `SnapshotPart` has no more rows.
    func writeNextRows(waiting limit: Duration) throws -> CaptureStep?
}

/// The result of an attempt to begin reading the next group of rows (`SnapshotPart`) of a snapshot.
package enum SnapshotAttempt {
    case began(any SnapshotPart)
    /// The snapshot must try again later, for one of two reasons:
    ///
    /// - A database lock was not available.
    /// - The task has read a transaction from the database's change log, but queries cannot see that transaction yet.
    case postponed
    /// DDL has changed a table, so the tables must be listed again.
    case tablesChanged
    case noRowsRemain
}

/// Whether the task can already write a snapshot query's rows to Kafka. The task must first read the database's change
/// stream until the stream has caught up with the query.
package enum SnapshotReadiness {
    /// The snapshot query may have seen transactions that the change stream has not delivered yet.
    case waiting
    /// The snapshot rows can be written now. The change stream has caught up: it has delivered every transaction that
    /// was visible to the snapshot query.
    case due
    /// A statement in the change stream has changed the table, so the snapshot rows must be read again.
    case obsolete
}

/// The database-specific operations with which a `SnapshotCoordinator` reads snapshots.
package protocol SnapshotSource: AnyObject {
    associatedtype Position: SnapshotPosition

    /// True while the change stream is in the middle of a transaction. `SnapshotCoordinator` starts no snapshot query
    /// during that time.
    var isInTransaction: Bool { get }

    /// Determines the tables that the snapshot will read, and returns the estimated row count of each table.
    func listTables(for request: SnapshotRequest) throws -> [Int64]
    func beginPart(of request: SnapshotRequest, at position: Position) throws -> SnapshotAttempt
    /// Returns whether the task may now write the rows of the latest snapshot query. The rows must wait until the
    /// change stream has delivered all transactions that the query has seen. `position` is the current position of the
    /// change stream.
    func readiness(at position: inout Position) -> SnapshotReadiness
    /// Closes the connections of the current snapshot, which ends their transactions.
    func closeConnections()
}

/// Merges table snapshots into a connector's stream of change events, like Debezium's `ChangeEventSourceCoordinator`.
/// The connectors for all databases share this class (docs/design/capture.md).
///
/// The class keeps the output in this order:
///
/// 1. The change events of the transactions that were visible to the snapshot query.
/// 2. The rows that the snapshot query has returned.
/// 3. The change events of later transactions.
package final class SnapshotCoordinator<Source: SnapshotSource> {
    /// The progress of the table rows that the snapshot is currently processing (a `SnapshotPart`). All these rows come
    /// from one consistent view of the database.
    ///
    /// The transitions are `idle` → `waiting` → `writing`. The state returns to `idle` when the rows have been written
    /// or discarded.
    private enum State {
        case idle
        case waiting(any SnapshotPart)
        case writing(any SnapshotPart)
    }

    private static var retryDelay: Duration { .milliseconds(100) }

    package let source: Source
    private let checks: CheckRequester
    private let context: any TaskContext
    private var state = State.idle
    /// The latest snapshot request for which the tables have been listed, and the estimated total number of rows in
    /// these tables. An incremental snapshot reads the tables in many chunks, and this value avoids listing the tables
    /// again for each chunk.
    private var listing: (request: SnapshotRequest, estimatedRows: Int64, isEmpty: Bool)?
    private var nextAttempt = Duration.zero

    package init(_ source: Source, checks: CheckRequester, context: any TaskContext) {
        (self.source, self.checks, self.context) = (source, checks, context)
    }

    /// Begins a snapshot of tables.
    ///
    /// - Parameter attempt: Starts to read the rows. This closure lets the caller choose the database transaction in
    ///   which the rows are read. For example, the caller can use a transaction that sees the database exactly as it
    ///   was when a new change stream started.
    package func begin(_ request: SnapshotRequest, with attempt: (Source) throws -> SnapshotAttempt)
        throws
    {
        try listTablesIfNeeded(for: request)
        handle(try attempt(source))
    }

    /// Performs the next step of the first pending snapshot. Returns nil if no snapshot rows can be written now, so
    /// that the caller must read from the change stream instead.
    package func step(position: inout Source.Position, waiting limit: Duration) throws
        -> CaptureStep?
    {
        guard listing != nil || !position.snapshots.isEmpty else { return nil }
        do {
            try prepare(position: &position)
            guard case .writing(let part) = state else { return nil }
            if let step = try part.writeNextRows(waiting: limit) { return step }
            recordProgress(in: &position)
            state = .idle
        } catch {
            try position.snapshots.discardFirstIfInvalid(
                after: error, warnings: checks.warnings,
                stopsCopiedTable: checks.settings.copiesTables)
            reset()
        }
        return .handled(bytes: 0)
    }

    /// Copies the progress of the running snapshot into `position`, and shows the progress in the task's status.
    package func recordProgress(in position: inout Source.Position) {
        guard case .writing(let part) = state else { return }
        guard let progress = part.progress else { return complete(position: &position) }
        position.snapshots[0] = progress
        context.reportProgress(progress.progress(estimatedRows: listing?.estimatedRows ?? 0))
    }

    /// Prepares the next part of the snapshot. A part is a set of table rows that are read and written together.
    ///
    /// If no part is in progress, this method starts to read the next part. The method also discards a part that has
    /// become obsolete while waiting to be written, for example because of a DDL statement or because a user has
    /// stopped the snapshot.
    private func prepare(position: inout Source.Position) throws {
        if case .writing = state { return }
        guard let request = position.snapshots.first else { return reset() }
        if case .waiting(let part) = state, part.request != request { reset() }
        if case .idle = state {
            guard !request.isPaused, !source.isInTransaction, context.uptime >= nextAttempt else {
                return
            }
            try listTablesIfNeeded(for: request)
            try checks.copies.willRead(request, isListed: listing?.isEmpty == false)
            let attempt = try source.beginPart(of: request, at: position)
            if case .noRowsRemain = attempt {
                checks.copies.abandon()
                return complete(position: &position)
            }
            handle(attempt)
        }
        guard case .waiting(let part) = state else { return }
        switch source.readiness(at: &position) {
        case .waiting: break
        case .due:
            checks.copies.willWrite(part.request)
            state = .writing(part)
        case .obsolete: state = .idle
        }
    }

    private func listTablesIfNeeded(for request: SnapshotRequest) throws {
        if let listed = listing?.request, listed.signal == request.signal,
            listed.stopped == request.stopped
        {
            return
        }
        try checks.resumeTables(of: request)
        let estimates = try source.listTables(for: request)
        listing = (request, estimates.reduce(0, &+), estimates.isEmpty)
        context.log.info(
            "snapshotStarted",
            ["kind": request.kind.rawValue, "tables": estimates.count, "rowsDone": request.rows])
    }

    private func handle(_ attempt: SnapshotAttempt) {
        switch attempt {
        case .began(let part): return state = .waiting(part)
        case .tablesChanged: reset()
        case .postponed, .noRowsRemain: break
        }
        nextAttempt = context.uptime + Self.retryDelay
    }

    private func complete(position: inout Source.Position) {
        guard checks.copies.finish(position.snapshots[0]) else {
            position.snapshots[0].cursor = nil
            return reset()
        }
        let completed = position.snapshots.removeFirst()
        context.log.info("snapshotCompleted", ["kind": completed.kind.rawValue])
        context.requestCommit()
        checks.snapshotCompleted()
        reset()
    }

    private func reset() {
        (state, listing) = (.idle, nil)
        source.closeConnections()
        context.reportProgress(nil)
    }
}
