public import Model

/// The checkpointed state of one log, which is used to open it.
public struct LogCheckpointState: Hashable, Sendable {
    /// True if the directory has a clean shutdown marker, in which case log recovery is skipped.
    public var wasCleanShutdown: Bool
    /// The checkpointed recovery point. Log recovery does not verify the batches below it.
    public var recoveryPoint: Offset
    /// The checkpointed log start offset. It applies if it is above the first segment's base offset.
    public var logStartOffset: Offset
    /// The offset up to which the log was compacted.
    public var cleanedUpTo: Offset
    /// The offset below which all records were durable before the log was opened, according to the log directory's
    /// journal.
    public var durableEnd = Offset.zero
    /// The extent of a suspected loss of records in this log:
    ///
    /// - Nil: no loss is suspected.
    /// - Zero: records may be lost, but their offsets are unknown.
    /// - Any other offset: records below that offset may be lost.
    ///
    /// A loss is suspected if records are missing from the journal, or if the journal replay could not write records to
    /// the log.
    public var lostEnd: Offset?
    /// The log directories whose journals were replayed during this startup. The value is nil if the log is opened
    /// after startup.
    public var replayedJournals: Set<DirectoryID>?
    /// True if the log should have a manifest file, because the last process that used the log directory was Martlet.
    /// Martlet writes a manifest file for each log, whereas Apache Kafka does not.
    public var expectsManifest = false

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
