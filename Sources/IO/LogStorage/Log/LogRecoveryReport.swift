public import Model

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
    /// The offsets of the batches whose header was repaired.
    public var repairedHeaders: [Offset] = []
    /// The offset ranges whose corrupt batches were replaced with empty batches.
    public var skippedOffsets: [Range<Offset>] = []
    /// The set-aside entries that recovery created.
    public var setAside: [SetAsideEntry] = []
    /// True if recovery removed records because of damage that a power failure cannot explain.
    var hasRemovedCorruptRecords = false
    /// The number of segments that were removed because they followed a truncation point or an offset gap.
    public var segmentsRemoved = 0
    /// True if the log ends below its synced records, or has lost corrupt records. A power failure cannot explain
    /// either loss.
    public var hasLostSyncedData = false
    /// Corrupt or leftover files that were removed or rebuilt.
    public var repairedFiles: [String] = []

    public init() {}
}
