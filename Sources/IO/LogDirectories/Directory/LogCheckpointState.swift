public import Model

/// The checkpointed state of one log, which is used to open it.
public struct LogCheckpointState: Hashable, Sendable {
    /// True if the directory has a clean shutdown marker, in which case log recovery is skipped.
    public var wasCleanShutdown: Bool
    /// The checkpointed recovery point. Log recovery does not verify the batches below it.
    public var recoveryPoint: Offset
    /// The checkpointed log start offset. It applies if it is above the first segment's base offset.
    public var logStartOffset: Offset
    /// The offset up to which the log was compacted. Offset gaps between segments are expected below it.
    public var cleanedUpTo: Offset
    /// True if offset gaps between segments do not indicate data loss. This applies in three cases:
    ///
    /// - The recovery point checkpoint is corrupt, so the compacted range is unknown.
    /// - The log was moved manually, away from its checkpoint entries.
    /// - Kafka wrote the log. A Kafka follower starts a segment at the first batch that survived compaction.
    public var allowsOffsetGaps = false
    /// True if Apache Kafka may have changed the log since Martlet last opened it.
    public var wasUsedByKafka = false

    public init(
        wasCleanShutdown: Bool = false, recoveryPoint: Offset = .zero,
        logStartOffset: Offset = .zero, cleanedUpTo: Offset = .zero
    ) {
        self.wasCleanShutdown = wasCleanShutdown
        self.recoveryPoint = recoveryPoint
        self.logStartOffset = logStartOffset
        self.cleanedUpTo = cleanedUpTo
    }
}
