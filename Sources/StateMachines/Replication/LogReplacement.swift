public import Model

/// The state machine of one attempt to build a replacement beside a follower's log, in one leader epoch
/// (decision 0350). The follower's log stays in service and keeps following the leader.
///
/// The replacement has two sections. The *leader section* is a copy of the leader's log below `leaderSectionEnd`. The
/// *local section* is a copy of the follower's own records from that offset on. No replica has removed a record of the
/// local section, so the replacement never combines the compactions of two replicas.
///
/// Invariant: the local section begins only after the follower's log has reached every high watermark at which the
/// leader returned records for the leader section. The replacement therefore contains each record that has caused the
/// leader's compaction to remove an earlier record.
public struct LogReplacement: Equatable, Sendable {
    /// The next operation of the caller.
    public enum Step: Equatable, Sendable {
        /// Let the leader check whether the follower's log has diverged, and call `matchedLeader` if it has not.
        case compareWithLeader
        /// Read the leader's batches from this offset, and call `copied` or `readFailed`.
        case read(from: Offset)
        /// Wait for the follower's log to fetch more records.
        case waitForLog
        /// Inform the leader that the leader section is complete, so that it can remove expired tombstones again.
        case releaseLeader
        /// Copy the local section, sync the replacement, and swap the logs.
        case finish
        /// Discard the replacement, because the leader may no longer retain its tombstones for this attempt.
        case abandon
    }

    ///     comparing ◀─▶ reading ─▶ released
    private enum Phase: Equatable {
        case comparing
        case reading
        case released
    }

    public private(set) var leaderSectionEnd = Offset.zero
    private var phase = Phase.comparing
    /// The offset below which the replacement has all of the leader's batches.
    private var copiedEnd = Offset.zero
    /// The highest high watermark at which the leader returned records for the leader section.
    private var requiredLogEnd = Offset.zero
    private var progress: LogCopy

    public init(now: Instant) { progress = LogCopy(from: .none, now: now) }

    /// Returns the next operation, and assumes that the caller performs it.
    ///
    /// - Parameters:
    ///   - replacementEnd: The log end offset of the replacement.
    ///   - logEnd: The log end offset of the follower's log.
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

    /// Records that the leader has found no divergence in the follower's log.
    ///
    /// - Parameter isCompactedAboveHighWatermark: True if the follower's log may have offset gaps at or above the
    ///   leader's high watermark. The high watermark of a leader that has just restarted can be that low.
    public mutating func matchedLeader(
        highWatermark: Offset, logEnd: Offset, isCompactedAboveHighWatermark: Bool
    ) {
        precondition(phase == .comparing, "the comparison must have been requested")
        let end = isCompactedAboveHighWatermark ? logEnd : min(logEnd, highWatermark)
        leaderSectionEnd = max(leaderSectionEnd, end)
        phase = .reading
    }

    /// Records that the replacement has all of the leader's batches below `end`.
    ///
    /// - Parameter highWatermark: The high watermark of the response that contained the batches.
    public mutating func copied(upTo end: Offset, highWatermark: Offset, now: Instant) {
        copiedEnd = max(copiedEnd, min(end, leaderSectionEnd))
        requiredLogEnd = max(requiredLogEnd, highWatermark)
        // A response that arrives after a long pause must not make the attempt valid again.
        guard progress.isUninterrupted(deleteRetention: .zero, now: now) else { return }
        progress.advanced(to: copiedEnd, now: now)
    }

    /// Records that a read has failed. The next comparison provides the leader's current log start offset.
    public mutating func readFailed() {
        if phase == .reading { phase = .comparing }
    }

    /// Extends the leader section to `end`, because the follower's own records below `end` must be replaced too.
    /// Returns false if the leader has already been informed that the leader section is complete. The caller must then
    /// discard the replacement.
    public mutating func extendLeaderSection(to end: Offset) -> Bool {
        guard end > leaderSectionEnd else { return true }
        guard phase != .released else { return false }
        leaderSectionEnd = end
        return true
    }
}
