public import Model

/// The state machine of a running replica's log (decision 0507). The state machine decides when a truncation, a move
/// between log directories or a rebuild may start. It also decides whether the log accepts appends during these
/// operations, and it holds all state of a rebuild.
///
/// A move between log directories and a rebuild (`LogRebuild`) work in the same way. The replica builds a new log
/// beside its current log, and swaps the two logs when the new log is complete. The two operations differ only in where
/// the new log's records come from (`Source`).
///
/// Invariant: the log is never truncated and swapped at the same time. A truncation takes priority until the swap has
/// begun.
public struct ReplicaLifecycle: Sendable {
    /// Where a replica gets the records when it builds a replacement for its current log.
    public enum Source: Hashable, Sendable {
        /// The new log is a copy of the replica's current log. A move between log directories uses this source.
        case ownLog
        /// The replacement log gets its older records from the leader, and its newer records from the replica's current
        /// log. A follower uses this case if its current log has outdated or damaged records.
        case leader
    }

    /// The states of a replica's log, and their transitions:
    ///
    ///     serving ◀─▶ building ◀─▶ swapping ─▶ serving
    ///     serving, building ◀─▶ truncating
    public enum State: Equatable, Sendable {
        case serving
        /// The replica is building a replacement for its current log. In the meantime, reads, appends and leader
        /// elections still use the current log.
        case building(Source)
        /// The replica has built a replacement for its current log, and is about to switch to it. Appends wait until
        /// the replacement log has been synced.
        case swapping(Source)
        /// A truncation is in progress. The broker first sets aside the records to be truncated. During that time, the
        /// log is unchanged and the follower does not fetch.
        case truncating(whileBuilding: Source?)
    }

    public private(set) var state = State.serving
    /// The rebuild that this follower needs in the current leader epoch, or nil if it needs none. The rebuild has a
    /// running attempt exactly while `source` is `.leader`.
    public var rebuild: LogRebuild?
    /// The time until which an outdated leader rejects reads, because it expects to hand its leadership over.
    public var handOverDeadline: Instant?
    /// The number of finished moves whose last rename is not durable yet.
    public var unsyncedMoveCount = 0

    public init() {}

    /// While the replica builds a new log to replace its current log, this value specifies where the new log's records
    /// come from. At other times, the value is nil.
    public var source: Source? {
        switch state {
        case .serving: nil
        case .building(let source), .swapping(let source): source
        case .truncating(let source): source
        }
    }

    public var isSwapping: Bool { if case .swapping = state { true } else { false } }
    public var isTruncating: Bool { if case .truncating = state { true } else { false } }

    /// True while the log is being truncated, or is being replaced by a newly built log. During that time, no further
    /// truncation may start, and a follower must not fetch.
    public var isPaused: Bool { isSwapping || isTruncating }

    // MARK: Replacements

    /// Returns true if a rebuild can start now.
    ///
    /// If the log is being moved to another log directory, the result depends on `isLogDamaged`:
    ///
    /// - For an intact log, the rebuild must wait until the move has finished.
    /// - For a damaged log, the move can never finish, so the rebuild can start now. The caller must discard the
    ///   partial copy that the move has made, and rebuild the log in the move's target directory.
    public func mayStartRebuild(isLogDamaged: Bool) -> Bool {
        state == .serving || state == .building(.ownLog) && isLogDamaged
    }

    public mutating func buildStarted(from source: Source) {
        precondition(self.source == nil, "a log has at most one replacement")
        state = isTruncating ? .truncating(whileBuilding: source) : .building(source)
    }

    /// Blocks appends, so that the newly built log can replace the current log. Returns false, and changes nothing, if
    /// the log cannot be replaced now, for example because a truncation is in progress.
    public mutating func beginSwap() -> Bool {
        guard case .building(let source) = state else { return false }
        state = .swapping(source)
        return true
    }

    /// Undoes `beginSwap`, and so unblocks appends. Call this method if a new copy of the log was about to replace the
    /// current log, but the replacement has failed. The new copy is kept. Does nothing if no replacement is in
    /// progress.
    public mutating func swapInterrupted() {
        if case .swapping(let source) = state { state = .building(source) }
    }

    /// Records that the replica is no longer building a replacement for its log. Either the replacement has become the
    /// current log, or it was discarded.
    public mutating func replacementEnded() {
        rebuild?.replacement = nil
        state = isTruncating ? .truncating(whileBuilding: nil) : .serving
    }

    // MARK: Truncations

    /// Records that a truncation has started. The truncation may first have to sync the log, or to set the removed
    /// records aside.
    ///
    /// Do not call this method during another truncation, or while a new log is being swapped in for this log.
    public mutating func truncationStarted() {
        precondition(!isPaused, "a truncation must wait for a swap and for another truncation")
        state = .truncating(whileBuilding: source)
    }

    /// Records that the log was truncated, or that the truncation was cancelled.
    public mutating func truncationEnded() {
        precondition(isTruncating, "the truncation must have been started")
        state = source.map(State.building) ?? .serving
    }
}
