public import Model

/// A log start offset that a leader has written to `RemoteLogMetadataTopic`. The recorded offset prevents deleted
/// records from becoming readable again if all replicas lose their local logs (docs/design/tiered-storage.md).
public struct RecordedLogStart: Hashable, Comparable, Sendable {
    public let offset: Offset
    /// The epoch of the leader that wrote the offset.
    public let leaderEpoch: LeaderEpoch

    public init(_ offset: Offset, in leaderEpoch: LeaderEpoch) {
        (self.offset, self.leaderEpoch) = (offset, leaderEpoch)
    }

    /// Orders by leader epoch first, so that a metadata record from a former leader has no effect if the record arrives
    /// late.
    public static func < (left: Self, right: Self) -> Bool {
        (left.leaderEpoch, left.offset) < (right.leaderEpoch, right.offset)
    }
}

extension RemoteLog {
    /// Returns the log start offset that a replica must have before it becomes the leader in `leaderEpoch`. The result
    /// may exceed the log end offset.
    ///
    /// The recorded log start offset does not apply if a later leader has written new records below that offset. Such
    /// records reuse the offsets of deleted records, and must stay readable.
    public func leaderStartOffset(in leaderEpoch: LeaderEpoch) -> Offset {
        guard let recorded = list.logStart, recorded.offset > startOffset,
            recorded.leaderEpoch <= leaderEpoch
        else { return startOffset }
        let uploaded = list.segments.prefix { $0.startOffset < recorded.offset }
            .filter { $0.state == .copyFinished }.flatMap(\.leaderEpochs)
        let local = epochs.filter { $0.startOffset < localOffsets.upperBound }
        let areOffsetsReused = (uploaded + local).contains {
            $0.epoch > recorded.leaderEpoch && $0.startOffset < recorded.offset
        }
        return areOffsetsReused ? startOffset : recorded.offset
    }

    /// Returns the log start offset that the leader in `leaderEpoch` must write to the metadata topic. Returns nil if
    /// `durableStart` is zero or is already recorded, or if a later log start offset is recorded.
    public func unrecordedStart(_ durableStart: Offset, in leaderEpoch: LeaderEpoch)
        -> RecordedLogStart?
    {
        let own = RecordedLogStart(durableStart, in: leaderEpoch)
        guard durableStart > .zero else { return nil }
        guard let recorded = list.logStart else { return own }
        return recorded < own && recorded.offset != durableStart ? own : nil
    }
}
