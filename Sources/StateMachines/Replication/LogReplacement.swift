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
    /// The follower has copied all of the leader's batches below this offset into the new log, which will replace the
    /// follower's current log.
    private var copiedEnd = Offset.zero
    /// The offset that the follower's current log must reach before the follower may copy the remaining records from
    /// the current log to the new log. The value is the maximum of the high watermarks that the leader has reported
    /// during the copy.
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

    /// Records that the follower's current log has not diverged from the leader's log.
    ///
    /// This method also sets `leaderSectionEnd`, the offset that determines where the replacement log gets its records.
    /// The records below that offset come from the leader, and the later records come from the current log.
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
        // Do not update `progress` if copying has paused for a long time. During the pause, the leader may have removed
        // tombstones that the new log needs, so `nextStep` must abandon the new log. `nextStep` detects the pause from
        // `progress`, and an update would hide it.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read from the leader has failed. The next step is to check again with the leader whether the
    /// follower's current log has diverged. The response to that check provides the leader's current log start offset.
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
