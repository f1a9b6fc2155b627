public import Model

/// The changes that recovery must make to a log, and the loss that it has found.
public struct RecoveryPlan: Hashable, Sendable {
    /// The point at which the log must end. Recovery sets the later bytes and segments aside.
    public var cut: LogPoint?
    /// The points after which sealed segments have invalid bytes. Recovery removes these bytes, and the log continues.
    public var trims: [LogPoint] = []
    /// The offset ranges whose segment files were lost, in ascending order.
    public var missing: [Range<Offset>] = []
    /// The corrupt ranges that stay in the log until they are repaired, in ascending order.
    public var damage: [SegmentDamage] = []
    /// The offset range that contains the gaps which no manifest describes. Only a comparison with another replica can
    /// show whether compaction has left these gaps, or whether segments were lost.
    public var unconfirmedOffsets: Range<Offset>?
    /// The loss at the end of the log, or nil if the log has every record that it may have acknowledged.
    public var loss: ReplicaHealth.Loss?
    /// The decisions that led to this plan.
    public var branches: Set<RecoveryBranch> = []

    public init() {}

    /// True if the plan has found neither a loss nor damage.
    public var isWhole: Bool { loss == nil && missing.isEmpty && damage.isEmpty }

    /// Extends `unconfirmedOffsets` to the end of `gap`. The gaps must be added in ascending order.
    mutating func addUnconfirmed(_ gap: Range<Offset>) {
        unconfirmedOffsets = (unconfirmedOffsets ?? gap).lowerBound..<gap.upperBound
        branches.insert(.gapUnconfirmed)
    }
}

/// The reason why a log without another copy must not be opened.
public enum RecoveryRejection: Hashable, Sendable {
    /// No file has the records at these offsets.
    case missingRecords(Range<Offset>)
    /// The valid batches end at this point, and further bytes or segments follow.
    case corruption(at: LogPoint)
}

/// One decision of the `RecoveryPlanner`. Tests count these values to find the decisions that they never reach.
public enum RecoveryBranch: String, Hashable, Sendable, CaseIterable {
    /// The log has segments but no valid manifest.
    case logAdopted
    /// A compaction or a repair was interrupted.
    case swapAdopted
    /// The removal of old segments was interrupted.
    case leftoverAdopted
    /// A truncation may have happened after the recovery point was checkpointed.
    case recoveryPointIgnored
    case cleanShutdownTrusted
    /// The log has batches that the manifest does not claim yet.
    case unclaimedBatchesKept
    case segmentGapAccepted
    case tornWriteCut
    /// A power failure has lost the end of a segment but kept a later segment.
    case holeCut
    case corruptionCut
    case corruptionKept
    case sealedSegmentTrimmed
    case missingRangeKept
    case missingRangeCut
    /// The log ends below an offset that was durable.
    case endLost
    /// All remaining records lie below the log start offset.
    case endsBelowStart
    /// No manifest describes a gap between two segments, or before the first segment.
    case gapUnconfirmed
    /// The log has lost its manifest, and may therefore lack segments or have an outdated log start offset.
    case manifestLost
    /// The journal that may have had the log's newest batches is missing or corrupt, or the log was moved away from it.
    case journalNotReplayed
}
