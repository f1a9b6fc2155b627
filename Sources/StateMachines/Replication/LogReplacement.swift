public import Model

/// The state machine of one attempt to build a new log (the *replacement*) beside a follower's current log, in one
/// leader epoch (decision 0350). The follower's log stays in service and keeps following the leader.
///
/// The replacement has two sections. The *leader section* is a copy of the leader's log below `leaderSectionEnd`. The
/// *local section* is a copy of the follower's own records from that offset on. No replica has removed a record of the
/// local section, so the replacement never combines the compactions of two replicas.
///
/// Invariant: the local section begins only after the follower's log has reached every high watermark at which the
/// leader returned records for the leader section. The replacement therefore contains each record that has caused the
/// leader's compaction to remove an earlier record.
public struct LogReplacement: Equatable, Sendable {
    /// The next operation that the caller must perform to build the follower's new log.
    public enum Step: Equatable, Sendable {
        /// Check with the leader whether the follower's current log has diverged. Call `matchedLeader` if the log has
        /// not diverged.
        case compareWithLeader
        /// Read the leader's batches from this offset, and call `copied` or `readFailed`.
        case read(from: Offset)
        /// Wait until the follower's current log has fetched more records from the leader.
        case waitForLog
        /// Inform the leader that the new log has all the batches that it needs from the leader. The leader can then
        /// remove expired tombstones again.
        case releaseLeader
        /// Copy the remaining records from the follower's current log to the new log, sync the new log, and swap the
        /// two logs.
        case finish
        /// Discard the new log. Reading from the leader has paused for so long that the leader may have removed
        /// tombstones that the new log needs.
        case abandon
    }

    /// The phases of building the new log, and their transitions:
    ///
    ///     comparing ◀─▶ reading ─▶ released
    private enum Phase: Equatable {
        case comparing
        case reading
        case released
    }

    public private(set) var leaderSectionEnd = Offset.zero
    private var phase = Phase.comparing
    /// The offset below which the new log has all of the leader's batches.
    private var copiedEnd = Offset.zero
    /// The offset that the follower's current log must reach before its records are copied to the new log. The value is
    /// the maximum of the high watermarks that the leader has returned together with batches for the new log.
    private var requiredLogEnd = Offset.zero
    private var progress: LogCopy

    public init(now: Instant) { progress = LogCopy(from: .none, now: now) }

    /// Returns the next operation for building the new log. The caller must perform that operation.
    ///
    /// - Parameter replacementEnd: The log end offset of the new log.
    /// - Parameter logEnd: The log end offset of the follower's current log.
    public mutating func nextStep(replacementEnd: Offset, logEnd: Offset, now: Instant) -> Step {
        guard phase != .released else { return .finish }
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return .abandon }
        guard phase == .reading else { return .compareWithLeader }
        guard max(copiedEnd, replacementEnd) >= leaderSectionEnd else {
            return .read(from: replacementEnd)
        }
        guard logEnd >= max(requiredLogEnd, leaderSectionEnd) else { return .waitForLog }
        phase = .released
        return .releaseLeader
    }

    /// Records that the leader has found no divergence in the follower's current log. Also sets `leaderSectionEnd`, the
    /// offset below which the new log receives its records from the leader instead of from the current log.
    ///
    /// - Parameter isCompactedAboveHighWatermark: True if compaction may have left offset gaps in the follower's log at
    ///   or above the leader's high watermark. That can happen because a leader that has just restarted can have a low
    ///   high watermark.
    public mutating func matchedLeader(
        highWatermark: Offset, logEnd: Offset, isCompactedAboveHighWatermark: Bool
    ) {
        precondition(phase == .comparing, "the comparison must have been requested")
        let end = isCompactedAboveHighWatermark ? logEnd : min(logEnd, highWatermark)
        leaderSectionEnd = max(leaderSectionEnd, end)
        phase = .reading
    }

    /// Records that the new log has all of the leader's batches below `end`.
    ///
    /// - Parameter highWatermark: The high watermark of the response that contained the batches.
    public mutating func copied(upTo end: Offset, highWatermark: Offset, now: Instant) {
        copiedEnd = max(copiedEnd, min(end, leaderSectionEnd))
        requiredLogEnd = max(requiredLogEnd, highWatermark)
        // If reading from the leader has paused for too long, the leader may have removed tombstones in the meantime.
        // Do not update `progress` in that case, so that `nextStep` still abandons the new log.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read from the leader has failed. The next step is to check again with the leader whether the
    /// follower's current log has diverged. The response to that check provides the leader's current log start offset.
    public mutating func readFailed() {
        if phase == .reading { phase = .comparing }
    }

    /// Extends the range that is copied from the leader up to `end`, because the follower's own records below `end`
    /// must be replaced too. Returns false if the follower has already informed the leader that it needs no further
    /// batches for the new log. The caller must then discard the new log.
    public mutating func extendLeaderSection(to end: Offset) -> Bool {
        guard end > leaderSectionEnd else { return true }
        guard phase != .released else { return false }
        leaderSectionEnd = end
        return true
    }
}
