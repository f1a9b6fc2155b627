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

/// A summary of what was found and repaired while a log was opened, for the server log.
public struct LogRecoveryReport: Hashable, Sendable {
    /// True if log recovery ran.
    public var wasRecovered = false
    /// The number of bytes that were truncated because they were not valid batches.
    public var truncatedBytes = 0
    /// A description of the first invalid data that log recovery found, or nil if it found none.
    public var firstCorruption: String?
    /// The offset of the first corrupt batch that log recovery kept. Recovery does not truncate a batch that had been
    /// synced.
    public var firstRetainedCorruptOffset: Offset?
    /// The number of segments that were removed because they followed a truncation point or an offset gap.
    public var segmentsRemoved = 0
    /// True if recovery found and accepted offset gaps between segments.
    public var hasGaps = false
    /// True if the log ends below its recovery point. Synced data was lost, which a power failure cannot explain.
    public var hasLostSyncedData = false
    /// Corrupt or leftover files that were removed or rebuilt.
    public var repairedFiles: [String] = []

    public init() {}
}
