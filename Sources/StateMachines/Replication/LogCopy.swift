internal import Model

/// The progress of a follower that copies the leader's log from the start, in one leader epoch (decision 0350). The
/// leader and the follower each track this progress.
///
/// A follower that fetches a compacted range cannot know whether compaction has removed tombstones or transaction
/// markers. The follower could therefore keep older records that are in fact deleted or aborted.
///
/// Fetching a compacted range is safe only if the follower started with an empty log. That log can be the follower's
/// current log, or a new log that will replace the current log (`LogReplacement`). During such a copy, the leader
/// retains its tombstones and markers for as long as the follower makes progress.
struct LogCopy: Equatable, Sendable {
    /// A leader keeps its tombstones while a follower copies the whole log. If the follower stops making progress, the
    /// leader keeps the tombstones for at least this much longer.
    private static let pauseMin = Duration.seconds(600)

    private var end: Offset
    private var advancedAt: Instant

    /// Starts to track the progress of a follower that copies the leader's whole log. `end` is the log end offset of
    /// the follower's log, which is still empty.
    init(from end: Offset, now: Instant) {
        self.end = end
        advancedAt = now
    }

    /// Records that the follower's log ends at `offset`.
    mutating func advanced(to offset: Offset, now: Instant) {
        guard offset != end else { return }
        (end, advancedAt) = (offset, now)
    }

    /// Returns true if the leader must keep its tombstones and transaction markers for a follower that is fetching the
    /// whole log from the start. The leader must keep them as long as that follower has made progress recently.
    ///
    /// - Parameter deleteRetention: The topic's `delete.retention.ms`.
    func isAwaited(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention)
    }

    /// Returns true if the follower has recently made progress in copying the leader's log. The follower can then
    /// assume that the leader has not removed any tombstones or transaction markers during the copying.
    ///
    /// Whenever the follower makes progress, the leader keeps its tombstones and markers for a limited time (see
    /// `isAwaited`). "Recently" means within half of that time. The margin is needed because the follower starts to
    /// measure the time later than the leader does.
    func isUninterrupted(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention) / 2
    }
}
