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
    /// The offset up to which the log is known to have been durable, for example according to the journal. This value
    /// does not take the checkpoint files or the log's manifest file into account.
    public var durableEnd = Offset.zero
    /// The end offset of the records that this log may lack because the journal has lost them, or because the journal
    /// replay could not write them to the log. The value is zero if that offset is unknown, and nil if there are no
    /// such records.
    public var lostEnd: Offset?
    /// The log directories whose journals were replayed during this startup. The value is nil if the log is opened
    /// after startup.
    public var replayedJournals: Set<DirectoryID>?
    /// True if the previous process in the log directory wrote a manifest file for each of its logs.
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
