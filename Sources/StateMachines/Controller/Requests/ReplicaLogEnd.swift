public import Model

/// The controller's request for the end of a broker's log of a leaderless partition.
public struct LogEndRequest: Hashable, Sendable {
    /// The maximum number of requests in a heartbeat response, and of reports in a heartbeat.
    public static let countMax = 5_000

    public let key: PartitionKey
    /// The leader epoch in which the partition has no leader. A replica's log does not change during that epoch.
    public let leaderEpoch: LeaderEpoch

    public init(key: PartitionKey, leaderEpoch: LeaderEpoch) {
        self.key = key
        self.leaderEpoch = leaderEpoch
    }
}

/// The end of one replica's log, which its broker reports so that the controller can elect the longest log.
public struct ReplicaLogEnd: Hashable, Sendable {
    /// The maximum number of entries in `epochEnds`.
    public static let epochsMax = 8

    /// The request to which this report responds.
    public let request: LogEndRequest
    /// The first offset of the whole log, whether that offset is in remote storage or on the local disk.
    public let startOffset: Offset
    public let endOffset: Offset
    /// The highest high watermark that the replica knows. After a crash, this is the last checkpointed value.
    public let highWatermark: Offset
    /// The latest leader epochs that have records in the log, each with its end offset, in ascending order.
    public let epochEnds: [OffsetAndEpoch]

    public init(
        request: LogEndRequest, startOffset: Offset = .zero, endOffset: Offset,
        highWatermark: Offset, epochEnds: [OffsetAndEpoch]
    ) {
        self.request = request
        self.startOffset = startOffset
        self.endOffset = endOffset
        self.highWatermark = highWatermark
        self.epochEnds = epochEnds
    }

    /// Compares two logs by the leader epoch of their last records, and then by their end offsets. A log that retention
    /// has emptied has no last record, so only the end offsets are compared in that case.
    func isLonger(than other: ReplicaLogEnd) -> Bool {
        if let own = epochEnds.last?.epoch, let others = other.epochEnds.last?.epoch, own != others
        {
            return own > others
        }
        return endOffset > other.endOffset
    }

    /// Returns true if this replica should be elected leader instead of `other`. This replica does not have to be an
    /// eligible leader replica (ELR).
    ///
    /// This replica must have the longer log, and must also meet one of these conditions:
    ///
    /// - It has committed records that `other` lacks.
    /// - It has all records of `other`, and appears to have applied the same DeleteRecords requests.
    ///
    /// A longer log alone is not enough. Its extra records may be uncommitted, and may conflict with committed records
    /// (see figure 8 of the Raft paper).
    func supersedes(_ other: ReplicaLogEnd) -> Bool {
        guard isLonger(than: other) else { return false }
        let common = commonEnd(with: other)
        if highWatermark > common ?? other.endOffset { return true }
        // Check whether this replica has all records of `other`.
        //
        // A direct comparison is impossible if the two logs no longer overlap because old records were deleted. In that
        // case, it is enough that this replica has records from the partition's most recent leader. This replica's log
        // then matches that leader's log, so it cannot conflict with committed records.
        let hasNoOverlap = max(startOffset, other.startOffset) >= other.endOffset
        let containsOther =
            other.endOffset == .zero || common == other.endOffset
            || (hasNoOverlap && hasRecordsOfLastLeader)
        return containsOther && !mayHaveMissedDeletion(appliedBy: other)
    }

    /// Returns true if this replica may have missed a DeleteRecords request that `other` has applied. A replica can
    /// miss the request while it is not eligible for leadership, because DeleteRecords does not wait for such replicas.
    ///
    /// The result is true if both of these conditions hold:
    ///
    /// - This log starts at a lower offset than the log of `other`. This is only a hint, because retention also moves
    ///   the start offset.
    /// - This log has no records from the partition's most recent leader. Such records might be committed, and the
    ///   controller must not risk losing them because of a hint.
    private func mayHaveMissedDeletion(appliedBy other: ReplicaLogEnd) -> Bool {
        startOffset < other.startOffset && !hasRecordsOfLastLeader
    }

    /// True if the log has records from the partition's most recent leader.
    ///
    /// The partition is leaderless in its current epoch, `request.leaderEpoch`. This property therefore checks whether
    /// the log ends with records of the epoch just before the current epoch.
    private var hasRecordsOfLastLeader: Bool { epochEnds.last?.epoch.next == request.leaderEpoch }

    /// Returns the offset up to which both logs are identical, or nil if the reports share no leader epoch (KIP-279).
    private func commonEnd(with other: ReplicaLogEnd) -> Offset? {
        for own in epochEnds.reversed() {
            if let match = other.epochEnds.first(where: { $0.epoch == own.epoch }) {
                return min(own.offset, match.offset)
            }
        }
        return nil
    }
}
