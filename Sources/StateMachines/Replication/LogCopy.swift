internal import Model

/// The progress of a follower that copies the leader's whole log, within one leader epoch (decision 0350). The leader
/// and the follower each track this progress.
///
/// The leader's compaction can remove a tombstone or a transaction marker before a follower has fetched it. If the
/// follower already has the older records, it never learns that these records were deleted or aborted.
///
/// To avoid this, a follower fetches compacted records only as part of a full copy into an empty log. The follower
/// either fills its current log, if that is empty, or builds a new log (`LogReplacement`). As long as the copy makes
/// progress, the leader retains its tombstones and markers.
struct LogCopy: Equatable, Sendable {
    /// The minimum time that a leader waits for a follower that has stopped making progress in copying the whole log.
    /// While the leader waits, its compaction removes no tombstones.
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

    /// Returns true if the follower can assume that the leader has removed no tombstones or transaction markers while
    /// the follower was copying the log.
    ///
    /// The leader keeps the tombstones and markers until the follower has made no progress for a timeout (see
    /// `isAwaited`). The follower measures the same timeout, but its timer starts slightly later than the leader's
    /// timer. As a safety margin, this method allows only half of the timeout.
    func isUninterrupted(deleteRetention: Duration, now: Instant) -> Bool {
        now - advancedAt <= max(Self.pauseMin, deleteRetention) / 2
    }
}
