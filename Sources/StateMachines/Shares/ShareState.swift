public import Model

/// The persisted state of a share partition, from which a new leader starts.
public struct ShareState: Equatable, Sendable {
    public let stateEpoch: Int32
    public let startOffset: Offset
    public let batches: [StateBatch]

    public init(stateEpoch: Int32, startOffset: Offset, batches: [StateBatch]) {
        self.stateEpoch = stateEpoch
        self.startOffset = startOffset
        self.batches = batches
    }

    /// Returns the state truncated to a log that ends at `end`, or nil if no truncation is needed.
    ///
    /// The state can extend beyond the log after an unclean leader election, or if the start offset was set past the
    /// log end. Records later appended at those offsets are new and have never been delivered.
    public func truncated(at end: Offset) -> ShareState? {
        guard startOffset > end || batches.contains(where: { $0.end > end }) else { return nil }
        var retained = batches.filter { $0.first < end }
        if let last = retained.last, last.end > end { retained[retained.count - 1].end = end }
        return ShareState(
            stateEpoch: stateEpoch, startOffset: min(startOffset, end), batches: retained)
    }

    /// The complete state as one update for the share coordinator, used when nothing else is persisted for the share
    /// partition.
    public var asFullWrite: SharePartitionStateUpdate {
        let finished = batches.filter(\.outcome.isFinished)
        return SharePartitionStateUpdate(
            startOffset: startOffset,
            finishedCount: finished.reduce(0) { $0 + ($1.end - $1.first) }, batches: batches)
    }
}

/// A range of records that have the same persisted delivery state and delivery count.
public struct StateBatch: Equatable, Sendable {
    public let first: Offset
    /// The offset after the last record.
    public internal(set) var end: Offset
    public let outcome: PersistedRecordState
    public let deliveryCount: Int16

    public init(_ range: Range<Offset>, _ outcome: PersistedRecordState, deliveryCount: Int16) {
        first = range.lowerBound
        end = range.upperBound
        self.outcome = outcome
        self.deliveryCount = deliveryCount
    }
}

/// An error for corrupt persisted state: a batch is empty, overlaps another, or begins before the start offset.
public struct CorruptShareStateError: Error, Equatable {
    public let batch: StateBatch

    init(_ batch: StateBatch) { self.batch = batch }
}

/// An update of a share partition's state, to be sent to the share coordinator.
public struct SharePartitionStateUpdate: Equatable, Sendable {
    public let startOffset: Offset
    /// The number of acknowledged or archived records at or after the start offset. They do not count as lag.
    public let finishedCount: Int64
    public let batches: [StateBatch]

    public init(startOffset: Offset, finishedCount: Int64, batches: [StateBatch]) {
        self.startOffset = startOffset
        self.finishedCount = finishedCount
        self.batches = batches
    }
}
