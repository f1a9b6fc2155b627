/// The state machine of a running replica's log (decision 0507). It decides which of the operations that take longer
/// than one turn of the event loop may start, and whether the log accepts appends in the meantime.
///
/// A replica replaces its records in one way: it builds a replacement beside its log, and swaps the logs when the
/// replacement is complete. A move between log directories and a `LogRebuild` differ only in their `Source`.
///
/// Invariant: the log is never truncated and swapped at the same time. A truncation takes priority until the swap has
/// begun.
public struct ReplicaLifecycle: Equatable, Sendable {
    /// The origin of a replacement's records.
    public enum Source: Hashable, Sendable {
        /// The replacement is a copy of the replica's own log.
        case ownLog
        /// The replacement begins with the leader's batches, and continues with the batches of the replica's own log.
        case leader
    }

    ///     serving ◀─▶ building ◀─▶ swapping ─▶ serving
    ///     serving, building ◀─▶ truncating
    public enum State: Equatable, Sendable {
        case serving
        /// A replacement is being written. The log serves reads, accepts appends and counts in every election.
        case building(Source)
        /// Appends wait for the last sync of the replacement.
        case swapping(Source)
        /// The follower does not fetch while the records that it must remove are set aside. The log is still unchanged.
        case truncating(whileBuilding: Source?)
    }

    public private(set) var state = State.serving

    public init() {}

    /// The source of the replacement, or nil if the log has no replacement.
    public var source: Source? {
        switch state {
        case .serving: nil
        case .building(let source), .swapping(let source): source
        case .truncating(let source): source
        }
    }

    public var isSwapping: Bool { if case .swapping = state { true } else { false } }
    public var isTruncating: Bool { if case .truncating = state { true } else { false } }

    /// True while no truncation may start, and a follower must not fetch.
    public var isPaused: Bool { isSwapping || isTruncating }

    // MARK: Replacements

    /// Returns true if a rebuild may start now. A rebuild waits for a move to end, unless the move cannot end because
    /// the log is damaged. The caller must then discard the move's copy, and build in the move's directory.
    public func mayStartRebuild(isLogDamaged: Bool) -> Bool {
        state == .serving || state == .building(.ownLog) && isLogDamaged
    }

    public mutating func buildStarted(from source: Source) {
        precondition(self.source == nil, "a log has at most one replacement")
        state = isTruncating ? .truncating(whileBuilding: source) : .building(source)
    }

    /// Blocks appends for the swap. Returns false, and changes nothing, if the swap must wait for a truncation.
    public mutating func beginSwap() -> Bool {
        guard case .building(let source) = state else { return false }
        state = .swapping(source)
        return true
    }

    /// Unblocks appends after a swap has failed. The replacement is kept. Does nothing if no swap has begun.
    public mutating func swapInterrupted() {
        if case .swapping(let source) = state { state = .building(source) }
    }

    /// Records that the replacement has become the log, or was discarded.
    public mutating func replacementEnded() {
        state = isTruncating ? .truncating(whileBuilding: nil) : .serving
    }

    // MARK: Truncations

    /// Marks the start of a truncation, during which the broker sets the truncated records aside. No swap and no other
    /// truncation may be in progress.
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
