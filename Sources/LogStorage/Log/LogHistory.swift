public import Model

/// What the checkpoints of a log directory say about one log when it is opened.
public struct LogHistory: Hashable, Sendable {
    /// Whether the directory carries the mark of an orderly stop: the log is taken as it is.
    public var wasCleanShutdown: Bool
    /// Below it nothing needs to be checked.
    public var recoveryPoint: Offset
    /// First offset that is kept, if that is above the first segment.
    public var logStartOffset: Offset
    /// Up to where the log was compacted: below it offsets may be missing between segments.
    public var cleanedUpTo: Offset
    /// Missing offsets between segments are no sign of lost records. The recovery points were lost to damage, and
    /// nobody knows up to where the log was compacted below them; or the log was moved by hand, away from its rows; or
    /// Kafka has written it, whose followers begin a segment at the first batch that compaction has left.
    public var areGapsBelieved = false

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

/// What opening a log found and mended, for one line in the server's log.
public struct LogOpening: Hashable, Sendable {
    /// Whether batches were checked.
    public var wasRecovered = false
    /// Bytes that were cut off because they were no batch.
    public var bytesCutOff = 0
    /// Why the first of them was none.
    public var fault: String?
    /// The first damaged batch that had been synced, and so was not taken for the end of the log.
    public var damageKept: Offset?
    /// Segments that were removed because they came after a cut, or did not follow.
    public var segmentsRemoved = 0
    /// Offsets are missing between segments that were checked, and that was believed.
    public var hasGaps = false
    /// The log ends below its recovery point: what was synced is gone, which no power cut takes.
    public var hasLostSynced = false
    /// Files that were damaged or left over and were removed or rebuilt.
    public var filesMended: [String] = []

    public init() {}
}
