public import Model

/// The state machine of one attempt to build a new log (the *replacement*) for a follower, within one leader epoch
/// (decision 0350). Meanwhile, the follower's current log stays in service and keeps following the leader.
///
/// The replacement has two sections. The *leader section* is copied from the leader's log, and ends at
/// `leaderSectionEnd`. The *local section* continues from that offset, and is copied from the follower's current log.
/// No replica has compacted away any record in the local section, so the replacement never mixes the compaction results
/// of two replicas.
///
/// Invariant: copying the local section begins only after the follower's current log has reached every high watermark
/// that the leader reported while the leader section was copied. Therefore, if the leader's compaction has removed a
/// record because of a newer record, the replacement contains that newer record.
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
        /// Notify the leader that the follower has finished copying the leader's batches into the new log. The leader
        /// keeps expired tombstones during the copy, and can now remove them again.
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
    /// The offset below which the new log has all of the leader's batches.
    private var copiedEnd = Offset.zero
    /// The highest high watermark that the leader has reported while the follower copied the leader's batches into the
    /// new log. The follower's current log must reach this offset first. Only then may the follower copy the remaining
    /// records from its current log to the new log.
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

    /// Records that the follower's current log has not diverged from the leader's log, and sets `leaderSectionEnd`. The
    /// new log copies the records below `leaderSectionEnd` from the leader, and the later records from the current log.
    ///
    /// - Parameter isCompactedAboveHighWatermark: True if the follower may have compacted its log at or above the
    ///   leader's high watermark. This is possible because a leader's high watermark can be low just after a restart.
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
        // After a long pause in the copying, the leader may have removed tombstones that the new log needs, so
        // `nextStep` must abandon the new log. Do not update `progress` after such a pause, because the update would
        // hide the pause from `nextStep`.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read from the leader has failed. The next step is to check again with the leader whether the
    /// follower's current log has diverged. The response to that check provides the leader's current log start offset.
    public mutating func readFailed() {
        if phase == .reading { phase = .comparing }
    }

    /// Makes the follower copy all records below `end` from the leader, instead of reusing its own records, while it
    /// rebuilds its log.
    ///
    /// - Returns: False if the follower has already told the leader that it has finished copying. The caller must then
    ///   discard the partly rebuilt log.
    public mutating func extendLeaderSection(to end: Offset) -> Bool {
        guard end > leaderSectionEnd else { return true }
        guard phase != .released else { return false }
        leaderSectionEnd = end
        return true
    }
}
