package import ConnectAPI
internal import ConnectDatabase

/// The outcome of one step of a connector's session.
package enum CaptureStep {
    /// The session has processed a message of the database's log or a snapshot row. `bytes` is its size.
    case handled(bytes: Int)
    /// The server sent no data before the timeout.
    case idle
}

/// A task's position in the database's log, together with the progress of the task's snapshots.
package protocol SnapshotPosition {
    /// The snapshots that are running or waiting, in order.
    var snapshots: [SnapshotRequest] { get set }
}

/// The rows that a snapshot reads from one consistent view of the database. A part consists of either all remaining
/// rows or one chunk of an incremental snapshot.
package protocol SnapshotPart: AnyObject {
    /// The request as it was when the part began.
    var request: SnapshotRequest { get }
    /// The request with its cursor after the last written event, or nil if no rows of the snapshot remain.
    var progress: SnapshotRequest? { get }

    /// Writes the events of one or more rows, and waits at most `limit` for the server. Returns nil if no rows of this
    /// part remain.
    func writeNextRows(waiting limit: Duration) throws -> CaptureStep?
}

/// The result of an attempt to begin the next part of a snapshot.
package enum SnapshotAttempt {
    case began(any SnapshotPart)
    /// The part must begin later, because its view of the database would lack a transaction that the task has already
    /// streamed, or because a lock was not available.
    case postponed
    /// DDL has changed a table, so the tables must be listed again.
    case tablesChanged
    case noRowsRemain
}

/// The progress of the stream relative to a snapshot part, which determines whether the part's rows can be written.
package enum SnapshotReadiness {
    /// The view may contain transactions that the stream has not delivered yet.
    case waiting
    /// The stream has delivered all transactions that the view contains, so the part's rows can be written now.
    case due
    /// A statement in the stream has changed the table, so the part must be read again.
    case obsolete
}

/// The database-specific operations with which a `SnapshotCoordinator` reads snapshots.
package protocol SnapshotSource: AnyObject {
    associatedtype Position: SnapshotPosition

    /// True while the stream is within a transaction. The coordinator begins no snapshot part during that time.
    var isInTransaction: Bool { get }

    /// Determines the tables that the following parts read, and returns the estimated row count of each table.
    func listTables(for request: SnapshotRequest) throws -> [Int64]
    func beginPart(of request: SnapshotRequest, at position: Position) throws -> SnapshotAttempt
    /// Compares the view of the latest part with the stream, which has reached `position`.
    func readiness(at position: inout Position) -> SnapshotReadiness
    /// Closes the connections of the current snapshot, which ends their transactions.
    func closeConnections()
}

/// The component that merges snapshots into the stream of changes, for all databases (docs/design/capture.md). It
/// corresponds to Debezium's `ChangeEventSourceCoordinator`.
///
/// The coordinator writes the rows of a part after the transactions that the part's view contains, and before all later
/// transactions.
package final class SnapshotCoordinator<Source: SnapshotSource> {
    /// A part goes from `waiting` to `writing`. Both states return to `idle` when the part ends or is abandoned.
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
    /// The request for which the source has listed the tables. All chunks of an incremental snapshot share the list.
    private var listing: (request: SnapshotRequest, estimatedRows: Int64)?
    private var nextAttempt = Duration.zero

    package init(_ source: Source, checks: CheckRequester, context: any TaskContext) {
        (self.source, self.checks, self.context) = (source, checks, context)
    }

    /// Begins a snapshot in a view that the caller provides, such as the view at which a new stream starts.
    package func begin(_ request: SnapshotRequest, with attempt: (Source) throws -> SnapshotAttempt)
        throws
    {
        try listTablesIfNeeded(for: request)
        handle(try attempt(source))
    }

    /// Performs the next step of the first pending snapshot. Returns nil if the stream must continue instead.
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
            try position.snapshots.discardFirstIfInvalid(after: error, warnings: checks.warnings)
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

    /// Discards the state that a signal or a statement has made obsolete, and begins the next part if no part is open.
    private func prepare(position: inout Source.Position) throws {
        if case .writing = state { return }
        guard let request = position.snapshots.first else { return reset() }
        if case .waiting(let part) = state, part.request != request { reset() }
        if case .idle = state {
            guard !request.isPaused, !source.isInTransaction, context.uptime >= nextAttempt else {
                return
            }
            try listTablesIfNeeded(for: request)
            let attempt = try source.beginPart(of: request, at: position)
            if case .noRowsRemain = attempt { return complete(position: &position) }
            handle(attempt)
        }
        guard case .waiting(let part) = state else { return }
        switch source.readiness(at: &position) {
        case .waiting: break
        case .due: state = .writing(part)
        case .obsolete: state = .idle
        }
    }

    private func listTablesIfNeeded(for request: SnapshotRequest) throws {
        if let listed = listing?.request, listed.signal == request.signal,
            listed.stopped == request.stopped
        {
            return
        }
        let estimates = try source.listTables(for: request)
        listing = (request, estimates.reduce(0, &+))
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
