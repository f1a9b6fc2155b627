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

    /// Returns true if this replica should be elected leader instead of `other`, even though this replica may not be an
    /// eligible leader replica (ELR).
    ///
    /// This replica's log must be longer than the log of `other`. Length alone is not enough, because the extra records
    /// may be uncommitted and conflict with committed records (Raft, figure 8). So one of these conditions must also
    /// hold:
    ///
    /// - This replica has committed records that `other` lacks.
    /// - This replica has all records of `other`, and appears to have applied the same DeleteRecords requests.
    func supersedes(_ other: ReplicaLogEnd) -> Bool {
        guard isLonger(than: other) else { return false }
        let common = commonEnd(with: other)
        if highWatermark > common ?? other.endOffset { return true }
        // Check whether this replica has all records of `other`. The logs cannot be compared if they have no offset in
        // common, which can happen after old records were deleted. In that case, it is enough that this replica has
        // records from the partition's most recent leader. A log with such records matches that leader's log, so it
        // cannot conflict with committed records.
        let hasNoOverlap = max(startOffset, other.startOffset) >= other.endOffset
        let containsOther =
            other.endOffset == .zero || common == other.endOffset
            || (hasNoOverlap && hasRecordsOfLastLeader)
        return containsOther && !mayHaveMissedDeletion(appliedBy: other)
    }

    /// Returns true if this replica may have missed a DeleteRecords request that `other` has applied. A replica can
    /// miss a request because DeleteRecords waits only for the replicas that are eligible to become the leader.
    ///
    /// The sign of a missed request is that this log starts at a lower offset than the log of `other`. The sign is not
    /// reliable, because retention also moves each replica's start offset independently.
    ///
    /// The result is always false if this log has records from the partition's most recent leader, because these
    /// records might be committed. A result of true could make the controller elect `other`, which would lose these
    /// records.
    private func mayHaveMissedDeletion(appliedBy other: ReplicaLogEnd) -> Bool {
        startOffset < other.startOffset && !hasRecordsOfLastLeader
    }

    /// True if the log has records from the partition's most recent leader. The partition has no leader in
    /// `request.leaderEpoch`, so the check looks for records of the previous epoch.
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
