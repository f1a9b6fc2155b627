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
    /// The minimum time for which a leader keeps its tombstones after a follower has stopped making progress in copying
    /// the whole log.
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

    /// Returns true if the leader must still retain its tombstones and transaction markers, because the follower's copy
    /// of the log has advanced recently.
    ///
    /// - Parameter deleteRetention: The topic's `delete.retention.ms`.
    func isAwaited(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention)
    }

    /// Returns true if the follower, which is copying the leader's whole log, has made progress recently. The follower
    /// can then assume that the leader still retains its tombstones and transaction markers.
    ///
    /// The leader retains them only for a limited time after the last progress. The follower applies half of that time
    /// limit, because the follower notices each advance later than the leader.
    func isUninterrupted(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention) / 2
    }
}
