public import Model

/// The state machine of a follower replica. It tracks the leader, the fetch offset and the high watermark, and decides
/// where to truncate the log.
///
/// The fetch offset acknowledges that all records below it are on the follower's disk. It therefore advances when the
/// sync completes, not when the write does.
///
/// Divergence is resolved with leader epochs (KIP-595). The leader compares the last fetched epoch and the fetch offset
/// with its own log, and responds with the offset up to which the logs may match. The follower truncates to that offset
/// and fetches again.
///
/// Invariant: the high watermark never exceeds the log end offset. It decreases only if the log is truncated below it,
/// which only an unclean leader election can cause.
public struct FollowerReplica: Sendable {
    public let leader: BrokerID
    public let leaderEpoch: LeaderEpoch
    public private(set) var partitionEpoch: PartitionEpoch
    public private(set) var highWatermark: Offset
    /// The local log end offset, including records that are not synced yet.
    public private(set) var logEnd: Offset
    /// The offset below which records may be acknowledged to the leader. It is the next fetch offset.
    public private(set) var acknowledgedEnd: Offset
    /// The progress of this follower in fetching the leader's whole log, if the follower started with an empty log in
    /// this leader epoch. The value is nil if no such copy is in progress.
    private var copy: LogCopy?

    public init(
        state: ReplicaAssignmentState, logEnd: Offset, acknowledgedEnd: Offset,
        highWatermark: Offset
    ) {
        precondition(
            acknowledgedEnd <= logEnd, "the acknowledged end must not exceed the log end offset")
        leader = state.leader
        leaderEpoch = state.leaderEpoch
        partitionEpoch = state.partitionEpoch
        self.logEnd = logEnd
        self.acknowledgedEnd = acknowledgedEnd
        self.highWatermark = min(highWatermark, logEnd)
    }

    /// Advances the follower's log end offset to `end` after fetched batches were appended.
    public mutating func appended(upTo end: Offset) {
        precondition(end >= logEnd, "an append must not shorten the log")
        logEnd = end
    }

    /// Updates the follower's progress after a fetch, and returns whether the follower can safely append compacted
    /// batches.
    ///
    /// Compaction on the leader can remove tombstones and transaction markers that the follower still needs. The
    /// follower is safe from this risk if it started with an empty log and has fetched without a long pause ever since.
    ///
    /// - Parameter deleteRetention: The topic's `delete.retention.ms`, which determines how long a pause can safely
    ///   last.
    /// - Returns: True if compacted batches are safe. If the result is false and compacted batches arrive, the follower
    ///   must copy the leader's whole log again (`LogRebuild`, decision 0350).
    public mutating func continueCopy(isLogEmpty: Bool, deleteRetention: Duration, now: Instant)
        -> Bool
    {
        if isLogEmpty {
            copy = LogCopy(from: logEnd, now: now)
        } else if copy?.isUninterrupted(deleteRetention: deleteRetention, now: now) == true {
            copy?.advanced(to: logEnd, now: now)
        } else {
            copy = nil
        }
        return copy != nil
    }

    /// Ends the initial copy, in which a follower with an empty log catches up with the leader. The copy ends only if
    /// both of these conditions hold:
    ///
    /// - The follower has reached the leader's high watermark.
    /// - The follower has a record of the current leader epoch.
    ///
    /// The copy must cover everything that the leader has compacted. The first condition does not ensure this, because
    /// a restarted leader's high watermark can be below the end of the compacted range. The second condition proves
    /// that the follower has copied all records from before the restart.
    ///
    /// The leader checks the same conditions at the next fetch.
    public mutating func endCopyIfComplete(leaderHighWatermark: Offset, lastEpoch: LeaderEpoch?) {
        if logEnd >= leaderHighWatermark, lastEpoch == leaderEpoch { copy = nil }
    }

    /// Advances the follower's fetch offset to `end`, which acknowledges the records below it to the leader.
    public mutating func acknowledged(upTo end: Offset) {
        precondition(end <= logEnd, "only written records can be acknowledged")
        acknowledgedEnd = max(acknowledgedEnd, end)
    }

    /// Applies the leader's high watermark, capped at the local log end offset. Returns true if the local one advanced.
    public mutating func applyLeaderHighWatermark(_ reported: Offset) -> Bool {
        let next = min(reported, logEnd)
        guard next > highWatermark else { return false }
        highWatermark = next
        return true
    }

    /// Returns the truncation offset after the leader has reported divergence at `divergingEpoch` and `leaderEnd`.
    ///
    /// `ownEpoch` is the largest local epoch at or below `divergingEpoch`, and `ownEnd` is its end offset. Each round
    /// either removes at least one epoch or finds the common offset, so the exchange terminates (KIP-279).
    public func truncationPoint(
        divergingEpoch: LeaderEpoch, leaderEnd: Offset, ownEpoch: LeaderEpoch, ownEnd: Offset
    ) -> Offset {
        // The local log has no matching epoch, so only the leader's end offset is available.
        guard ownEnd != .none else { return min(leaderEnd, logEnd) }
        // If the local log has the same epoch, the logs match up to the lower of its two end offsets. If it has only an
        // older epoch, everything after that epoch has diverged.
        return ownEpoch == divergingEpoch
            ? min(leaderEnd, ownEnd, logEnd) : min(ownEnd, logEnd)
    }

    /// Updates the follower's offsets after its log was truncated to `end`.
    public mutating func truncated(to end: Offset) {
        precondition(end <= logEnd, "truncation must not extend the log")
        logEnd = end
        acknowledgedEnd = min(acknowledgedEnd, end)
        highWatermark = min(highWatermark, end)
    }

    /// Updates the follower's offsets after its log was fully truncated to start at `offset`, because the leader has
    /// deleted the earlier records. `acknowledgedEnd` is lower than `offset` if the new start has not been synced yet.
    public mutating func restarted(at offset: Offset, acknowledgedEnd: Offset) {
        precondition(
            acknowledgedEnd <= offset, "the acknowledged end must not exceed the log end offset")
        logEnd = offset
        self.acknowledgedEnd = acknowledgedEnd
        highWatermark = offset
    }

    /// Applies a new log start offset. All records below it were committed. Returns true if the high watermark
    /// advanced.
    public mutating func logStartAdvanced(to offset: Offset) -> Bool {
        precondition(offset <= logEnd, "the log start offset must not exceed the log end offset")
        acknowledgedEnd = max(acknowledgedEnd, offset)
        return applyLeaderHighWatermark(offset)
    }

    /// Applies a newer partition state within the same leader epoch.
    public mutating func stateChanged(_ state: ReplicaAssignmentState) {
        precondition(
            state.leaderEpoch == leaderEpoch, "a new leader epoch requires a new FollowerReplica")
        partitionEpoch = max(partitionEpoch, state.partitionEpoch)
    }
}
