internal import InternalRecords
public import Model

/// The persisted state of a share partition: its start offset and the delivery state of records after it. Kafka's
/// equivalent is `ShareGroupOffset`.
public struct StoredShareState: Equatable, Sendable {
    /// The state epoch. The group coordinator or an administrator increases it when setting a new start offset.
    public var stateEpoch: Int32 = 0
    /// The epoch of the partition leader that last read the state. Writes from earlier leaders are fenced.
    public var leaderEpoch = LeaderEpoch.zero
    /// The offset below which all records are acknowledged or archived, or -1 if consumption has not started.
    public var startOffset = Offset.none
    /// The number of acknowledged or archived records at or after the start offset, used to compute lag; -1 if unknown
    /// (KIP-1226).
    public var deliveryCompleteCount: Int32 = -1
    public var batches = PersisterStateBatches()
    /// A counter that increases with each snapshot.
    var snapshotEpoch: Int32 = 0
    var createdAt = Timestamp(0)
    /// The time of the latest snapshot.
    var snapshotAt = Timestamp(0)

    public init() {}

    init(_ stored: ShareSnapshotValue) {
        stateEpoch = stored.stateEpoch
        leaderEpoch = LeaderEpoch(stored.leaderEpoch)
        startOffset = Offset(stored.startOffset)
        deliveryCompleteCount = stored.deliveryCompleteCount
        snapshotEpoch = stored.snapshotEpoch
        createdAt = Timestamp(stored.createTimestamp)
        snapshotAt = Timestamp(stored.writeTimestamp)
        batches = PersisterStateBatches(
            stored.stateBatches.compactMap {
                PersisterStateBatch(
                    first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                    deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
            })
    }

    /// Applies an update record.
    mutating func apply(_ update: ShareUpdateValue) {
        let batches = update.stateBatches.compactMap {
            PersisterStateBatch(
                first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
        }
        apply(
            ShareStateWrite(
                leaderEpoch: LeaderEpoch(update.leaderEpoch),
                startOffset: Offset(update.startOffset),
                deliveryCompleteCount: update.deliveryCompleteCount, batches: batches))
    }

    /// Applies a partition leader's write. A field of -1 leaves the stored value unchanged.
    mutating func apply(_ write: ShareStateWrite) {
        leaderEpoch = max(leaderEpoch, write.leaderEpoch)
        // The start offset never decreases within a state epoch. A write with a lower one is a stale retry.
        if write.startOffset >= startOffset || write.startOffset == .none {
            if write.startOffset != .none { startOffset = write.startOffset }
            if write.deliveryCompleteCount >= 0 {
                deliveryCompleteCount = write.deliveryCompleteCount
            }
        }
        for batch in write.batches { batches.add(batch) }
        batches.removeAll(below: startOffset)
    }

    /// Returns the state with the next snapshot epoch and a snapshot time of `time`.
    func snapshot(at time: Timestamp) -> StoredShareState {
        var next = self
        next.snapshotEpoch = snapshotEpoch &+ 1
        next.snapshotAt = time
        return next
    }

    var stored: ShareSnapshotValue {
        ShareSnapshotValue(
            snapshotEpoch: snapshotEpoch, stateEpoch: stateEpoch,
            leaderEpoch: leaderEpoch.rawValue, startOffset: startOffset.rawValue,
            deliveryCompleteCount: deliveryCompleteCount, createTimestamp: createdAt.rawValue,
            writeTimestamp: snapshotAt.rawValue,
            stateBatches: batches.list.map {
                .init(
                    firstOffset: $0.first.rawValue, lastOffset: $0.last.rawValue,
                    deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
            })
    }
}

/// A partition leader's update to the state of a share partition (WriteShareGroupState).
public struct ShareStateWrite: Equatable, Sendable {
    /// The state epoch that the leader read. A value of -1 skips the check.
    public var stateEpoch: Int32 = -1
    public var leaderEpoch = LeaderEpoch.none
    /// The new start offset, or -1 to leave it unchanged.
    public var startOffset = Offset.none
    /// The new number of acknowledged or archived records at or after the start offset, or -1 to leave it unchanged.
    public var deliveryCompleteCount: Int32 = -1
    public var batches: [PersisterStateBatch] = []

    public init(
        stateEpoch: Int32 = -1, leaderEpoch: LeaderEpoch = .none, startOffset: Offset = .none,
        deliveryCompleteCount: Int32 = -1, batches: [PersisterStateBatch] = []
    ) {
        self.stateEpoch = stateEpoch
        self.leaderEpoch = leaderEpoch
        self.startOffset = startOffset
        self.deliveryCompleteCount = deliveryCompleteCount
        self.batches = batches
    }

    /// Encodes the write as an update record that follows the snapshot with the given epoch.
    func stored(since epoch: Int32) -> ShareUpdateValue {
        ShareUpdateValue(
            snapshotEpoch: epoch, leaderEpoch: leaderEpoch.rawValue,
            startOffset: startOffset.rawValue, deliveryCompleteCount: deliveryCompleteCount,
            stateBatches: batches.map {
                .init(
                    firstOffset: $0.first.rawValue, lastOffset: $0.last.rawValue,
                    deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
            })
    }
}
