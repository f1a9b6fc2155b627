internal import Model

/// The progress of a follower that copies the leader's log from the start, in one leader epoch (decision 0350).
///
/// A follower that fetches a compacted range cannot know whether compaction has removed tombstones or transaction
/// markers. The follower could therefore keep older records that are in fact deleted or aborted.
///
/// Fetching such a range is safe only in a copy that began with an empty log, because the leader retains its tombstones
/// and markers while that copy advances. The empty log is either the follower's own log or a `LogReplacement`. The
/// leader and the follower each track the copy.
struct LogCopy: Equatable, Sendable {
    /// The minimum time for which a leader keeps retaining tombstones for a follower whose copy of the log makes no
    /// progress.
    private static let pauseMin = Duration.seconds(600)

    private var end: Offset
    private var advancedAt: Instant

    /// Starts to track the copy of a follower whose empty log ends at `end`.
    init(from end: Offset, now: Instant) {
        self.end = end
        advancedAt = now
    }

    /// Records that the follower's log ends at `offset`.
    mutating func advanced(to offset: Offset, now: Instant) {
        guard offset != end else { return }
        (end, advancedAt) = (offset, now)
    }

    /// Returns true if the leader must still retain its tombstones and transaction markers, because the follower's copy
    /// of the log has advanced recently.
    ///
    /// - Parameter deleteRetention: The topic's `delete.retention.ms`.
    func isAwaited(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention)
    }

    /// Returns true if the copy has advanced so recently that the follower can assume that the leader still retains
    /// tombstones and transaction markers. The follower tolerates only half as long a pause as the leader, because the
    /// follower records each advance later than the leader does.
    func isUninterrupted(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention) / 2
    }
}
