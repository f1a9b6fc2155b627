public import Model

/// The state machine of one attempt to build a new log (the *replacement*) for a follower, within one leader epoch
/// (decision 0350). Meanwhile, the follower keeps replicating into its current log.
///
/// The replacement is built in two sections:
///
/// 1. The *leader section* has the records below `leaderSectionEnd`, and is copied from the leader.
/// 2. The *local section* has the remaining records, and is copied from the follower's current log. Compaction has
/// removed none of these records on any replica, so the replacement reflects only the leader's compaction.
///
/// The leader section can lack a record because the leader's compaction has found a newer record with the same key. The
/// replacement must contain that newer record. To ensure this, step 2 waits until the follower's current log has
/// reached the highest high watermark that the leader reported during step 1.
public struct LogReplacement: Equatable, Sendable {
    /// The next operation that the caller must perform while a follower builds a new log to replace its current log.
    public enum Step: Equatable, Sendable {
        /// Check with the leader whether the follower's current log has diverged. Call `matchedLeader` if the log has
        /// not diverged.
        case compareWithLeader
        /// The caller must read the leader's batches from this offset. Afterwards, the caller must call `copied` if the
        /// read has succeeded, or `readFailed` otherwise.
        case read(from: Offset)
        /// Wait until the follower has replicated more records from the leader into the log that is being replaced.
        case waitForLog
        /// Notify the leader that the follower has finished copying the leader's batches into the new log. During the
        /// copy, the leader's compaction has kept expired tombstones. The notification allows it to remove them.
        case releaseLeader
        /// Copy the remaining records from the follower's current log to the new log, sync the new log, and swap the
        /// two logs.
        case finish
        /// Discard the new log. Reading from the leader has paused for so long that the leader may have removed
        /// tombstones that the new log needs.
        case abandon
    }

    /// The phases in which a follower builds a new log to replace its current log:
    ///
    ///     comparing ◀─▶ reading ─▶ released
    ///
    /// - `comparing`: The follower checks whether its current log has diverged from the leader's log.
    /// - `reading`: The follower copies the leader's batches into the new log.
    /// - `released`: The follower has notified the leader that the copy has finished.
    private enum Phase: Equatable {
        case comparing
        case reading
        case released
    }

    public private(set) var leaderSectionEnd = Offset.zero
    private var phase = Phase.comparing
    /// The follower has copied all of the leader's batches below this offset into the new log, which will replace the
    /// follower's current log.
    private var copiedEnd = Offset.zero
    /// The offset that the follower's existing log must reach before the follower copies from that log into its new
    /// log.
    ///
    /// The follower first copies the older records from the leader. This offset is the maximum high watermark that the
    /// leader has reported during that copy.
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

    /// Records that the follower's current log has not diverged from the leader's log, so the follower can start to
    /// copy records into its new log.
    ///
    /// This method also sets `leaderSectionEnd`. The follower copies the records below that offset from the leader, and
    /// the remaining records from its current log.
    ///
    /// - Parameter isCompactedAboveHighWatermark: True if the follower may have compacted records at or above
    ///   `highWatermark`. This can happen after a restart of the leader, because the leader may then report a lower
    ///   high watermark than before.
    public mutating func matchedLeader(
        highWatermark: Offset, logEnd: Offset, isCompactedAboveHighWatermark: Bool
    ) {
        precondition(phase == .comparing, "the comparison must have been requested")
        let end = isCompactedAboveHighWatermark ? logEnd : min(logEnd, highWatermark)
        leaderSectionEnd = max(leaderSectionEnd, end)
        phase = .reading
    }

    /// Records that the follower has copied all of the leader's batches below `end` into the log that will replace its
    /// current log.
    ///
    /// - Parameter highWatermark: The leader's high watermark in the Fetch response that returned the latest batches.
    public mutating func copied(upTo end: Offset, highWatermark: Offset, now: Instant) {
        copiedEnd = max(copiedEnd, min(end, leaderSectionEnd))
        requiredLogEnd = max(requiredLogEnd, highWatermark)
        // If copying has paused for a long time, the leader may have removed tombstones that the new log needs, so the
        // new log must be abandoned. In that case, return without recording the progress. `nextStep` then sees that the
        // last recorded progress is too old, and abandons the new log.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read from the leader has failed. Before the follower reads again, it must ask the leader again
    /// whether the follower's current log has diverged.
    public mutating func readFailed() {
        if phase == .reading { phase = .comparing }
    }

    /// Extends the offset range that a log rebuild copies from the leader, so that the range reaches at least `end`.
    /// The follower does not reuse its own records in that range.
    ///
    /// - Returns: False if it is too late to extend the range, because the follower has finished copying from the
    ///   leader. The caller must then discard the partly rebuilt log.
    public mutating func extendLeaderSection(to end: Offset) -> Bool {
        guard end > leaderSectionEnd else { return true }
        guard phase != .released else { return false }
        leaderSectionEnd = end
        return true
    }
}
