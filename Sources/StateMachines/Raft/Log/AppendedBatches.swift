public import Model

/// A summary of consecutive batches that were appended to the metadata log, as reported to the Raft state machine.
public struct AppendedBatches: Equatable, Sendable {
    public let base: Offset
    /// The offset after the last appended record.
    public let end: Offset
    /// The first offset of each leader epoch in the appended batches, in log order.
    public let epochs: [OffsetAndEpoch]
    /// The voter set control records in the appended batches, in log order.
    public let voterSets: [VoterHistory.Entry<VoterSet>]
    public let kraftVersions: [VoterHistory.Entry<Int16>]

    public init(
        base: Offset, end: Offset, epochs: [OffsetAndEpoch],
        voterSets: [VoterHistory.Entry<VoterSet>] = [],
        kraftVersions: [VoterHistory.Entry<Int16>] = []
    ) {
        self.base = base
        self.end = end
        self.epochs = epochs
        self.voterSets = voterSets
        self.kraftVersions = kraftVersions
    }
}

/// The log position up to which an fsync makes records durable. The caller gets this value from the Raft state machine
/// when the fsync starts and passes it back when the fsync completes.
public struct SyncMark: Hashable, Sendable {
    public let end: Offset
    public let generation: UInt64
}
