public import Model

/// The state machine of one attempt to build a new log (the *replacement*) for a follower, within one leader epoch
/// (decision 0350). Meanwhile, the follower keeps replicating into its current log.
///
/// The follower builds the replacement in two steps:
///
/// 1. It copies the records below `leaderSectionEnd` from the leader. These records form the *leader section*.
/// 2. It copies the remaining records from its own current log. These records form the *local section*. No replica's
/// compaction has removed any record in this section.
///
/// The leader's compaction may have removed a record from the leader section because a newer record has the same key.
/// The replacement must contain that newer record, which can be in the local section. Step 2 therefore waits until the
/// follower's current log has reached the highest high watermark that the leader reported during step 1.
public struct LogReplacement: Equatable, Sendable {
    /// The next operation that the caller must perform while a follower builds its replacement.
    public enum Step: Equatable, Sendable {
        /// Check with the leader whether the follower's current log has diverged. Call `matchedLeader` if the log has
        /// not diverged.
        case compareWithLeader
        /// The caller must read the leader's batches from this offset. Afterwards, the caller must call `copied` if the
        /// read has succeeded, or `readFailed` otherwise.
        case read(from: Offset)
        /// Wait until normal replication has appended more records to the follower's current log.
        case waitForLog
        /// Notify the leader that the follower has finished copying the leader's log. The leader retains expired
        /// tombstones while the copy is in progress. After this notification, the leader's compaction can remove these
        /// tombstones.
        case releaseLeader
        /// Finish building the follower's replacement log. The caller must copy the remaining records from the current
        /// log to the replacement log, sync the replacement log, and swap the two logs.
        case finish
        /// Discard the replacement. The copy from the leader has been paused for too long. During the pause, the
        /// leader's compaction may have removed tombstones that the follower had not copied yet.
        case abandon
    }

    /// The phases in which a follower builds its replacement:
    ///
    ///     comparing ◀─▶ reading ─▶ released
    ///
    /// - `comparing`: The follower checks whether its current log has diverged from the leader's log.
    /// - `reading`: The follower copies the leader's batches into the replacement.
    /// - `released`: The follower has notified the leader that the copy has finished.
    private enum Phase: Equatable {
        case comparing
        case reading
        case released
    }

    /// True if the leader section takes the intact records from the current log, and only the damaged records from
    /// other replicas. Replicas that are damaged at different offsets can then rebuild each other.
    ///
    /// The value must be false for a compacted log. Each replica compacts by itself, so a mixture of two logs could
    /// have a value without its tombstone, or an aborted record without its marker.
    public let keepsIntactRecords: Bool
    public private(set) var leaderSectionEnd = Offset.zero
    private var phase = Phase.comparing
    /// The follower has copied all of the leader's batches below this offset into the replacement.
    private var copiedEnd = Offset.zero
    /// The offset that the follower's current log must reach before the replacement log can be completed.
    ///
    /// This value is the highest high watermark that the leader has reported while the follower was copying the leader
    /// section.
    private var requiredLogEnd = Offset.zero
    private var progress: LogCopy

    public init(keepsIntactRecords: Bool = false, now: Instant) {
        self.keepsIntactRecords = keepsIntactRecords
        progress = LogCopy(from: .none, now: now)
    }

    /// Returns the next operation for a follower that is building its replacement.
    ///
    /// - Parameter replacementEnd: The log end offset of the replacement.
    /// - Parameter logEnd: The log end offset of the follower's current log.
    public mutating func nextStep(replacementEnd: Offset, logEnd: Offset, now: Instant) -> Step {
        guard phase != .released else { return .finish }
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return .abandon }
        guard phase == .reading else { return .compareWithLeader }
        let position = max(copiedEnd, replacementEnd)
        guard position >= leaderSectionEnd else { return .read(from: position) }
        guard logEnd >= max(requiredLogEnd, leaderSectionEnd) else { return .waitForLog }
        phase = .released
        return .releaseLeader
    }

    /// Starts the copy into the replacement. Call this method after checking that the current log has not diverged from
    /// the leader's log.
    ///
    /// This method also sets `leaderSectionEnd`.
    ///
    /// - Parameter isCompactedAboveHighWatermark: True if the follower might have compacted its log at or above
    ///   `highWatermark`. This is possible because a restarted leader can report a lower high watermark than it did
    ///   before the restart.
    public mutating func matchedLeader(
        highWatermark: Offset, logEnd: Offset, isCompactedAboveHighWatermark: Bool
    ) {
        precondition(phase == .comparing, "the comparison must have been requested")
        let end = isCompactedAboveHighWatermark ? logEnd : min(logEnd, highWatermark)
        leaderSectionEnd = max(leaderSectionEnd, end)
        phase = .reading
    }

    /// Records that the follower has copied all of the leader's batches below `end` into the replacement.
    ///
    /// - Parameter highWatermark: The leader's high watermark in the Fetch response that returned the latest batches.
    public mutating func copied(upTo end: Offset, highWatermark: Offset, now: Instant) {
        copiedEnd = max(copiedEnd, min(end, leaderSectionEnd))
        requiredLogEnd = max(requiredLogEnd, highWatermark)
        // Do not update `progress` if the copying was paused for too long. `nextStep` then detects the same pause and
        // abandons the copy. Continuing would be unsafe, because the leader may have removed tombstones during the
        // pause, before the follower could copy them.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read from the leader has failed. Before the next read, the follower must repeat the check that
    /// its log has not diverged from the leader's log.
    public mutating func readFailed() {
        if phase == .reading { phase = .comparing }
    }

    /// Makes the follower copy at least the records below `end` from the leader. This method extends the leader
    /// section.
    ///
    /// - Returns: False if the leader section can no longer grow, because the follower has finished copying from the
    ///   leader. In that case, the caller must discard the replacement.
    public mutating func extendLeaderSection(to end: Offset) -> Bool {
        guard end > leaderSectionEnd else { return true }
        guard phase != .released else { return false }
        leaderSectionEnd = end
        return true
    }
}
