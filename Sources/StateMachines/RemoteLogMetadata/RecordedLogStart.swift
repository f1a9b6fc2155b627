public import Model

/// A log start offset that a leader has written to `RemoteLogMetadataTopic`. It keeps deleted records from becoming
/// readable again after all replicas have lost their logs (decision 0280).
public struct RecordedLogStart: Hashable, Comparable, Sendable {
    public let offset: Offset
    /// The epoch of the leader that wrote the offset.
    public let leaderEpoch: LeaderEpoch

    public init(_ offset: Offset, in leaderEpoch: LeaderEpoch) {
        (self.offset, self.leaderEpoch) = (offset, leaderEpoch)
    }

    /// Orders by leader epoch first, so that the record of a replaced leader has no effect if it arrives late.
    public static func < (left: Self, right: Self) -> Bool {
        (left.leaderEpoch, left.offset) < (right.leaderEpoch, right.offset)
    }
}

extension RemoteLog {
    /// Returns the log start offset that a replica must have before it leads in `leaderEpoch`. The result may exceed
    /// the log end offset.
    ///
    /// The recorded offset does not apply if a later leader has written records below it, because those records were
    /// never deleted.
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

    /// Returns `durableStart` if the leader in `leaderEpoch` has yet to record that offset, and nil otherwise.
    public func unrecordedStart(_ durableStart: Offset, in leaderEpoch: LeaderEpoch)
        -> RecordedLogStart?
    {
        let own = RecordedLogStart(durableStart, in: leaderEpoch)
        guard durableStart > .zero else { return nil }
        guard let recorded = list.logStart else { return own }
        return recorded < own && recorded.offset != durableStart ? own : nil
    }
}
