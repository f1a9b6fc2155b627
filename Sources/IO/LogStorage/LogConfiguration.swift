internal import Model

/// The settings of one log, derived from the topic configuration (Kafka's `LogConfig`).
public struct LogConfiguration: Hashable, Sendable {
    /// `segment.bytes`: the log rolls before a segment would exceed this size.
    public var segmentBytes: Int = 1 << 30
    /// `segment.ms`: the log rolls once the active segment's first record is this old.
    public var segmentAge: Duration = .hours(168)
    /// `segment.jitter.ms`: the maximum amount subtracted from `segmentAge`. It varies per segment, so that partitions
    /// created together do not roll together.
    public var segmentJitter: Duration = .zero
    /// `index.interval.bytes`: bytes of log between two index entries.
    public var indexIntervalBytes: Int = 4096
    /// `segment.index.bytes`: the maximum size of an offset or time index. The log rolls when either is full.
    public var segmentIndexBytes: Int = 10 << 20
    /// `retention.ms`: the age after which a segment is deleted. Nil means no time limit.
    public var retentionAge: Duration? = .hours(168)
    /// `retention.bytes`: the log size above which the oldest segments are deleted. Nil means no size limit.
    public var retentionBytes: Int64?
    /// `max.compaction.lag.ms`: the maximum time for which a record stays uncompacted. It is set only for a compacted
    /// log.
    public var compactionLagMax: Duration?
    /// `preallocate`: reserves disk blocks for the full segment size when a segment is started.
    public var preallocates = false
    /// Whether producers' sequences and transactions are tracked. Off for the metadata log.
    public var tracksProducers = true
    /// `producer.id.expiration.ms`: how long the state of an inactive producer is retained.
    public var producerExpiration: Duration = .hours(24)
    /// True if the log must be treated as the only copy of its records. If such a log has lost records that were
    /// already synced, opening the log throws `midLogCorruption` or `missingRecords` instead of truncating the log.
    ///
    /// Set this value to true only for a log that has no offset gaps.
    public var isOnlyCopy = false
    /// Whether disk blocks are preallocated ahead of appends. This uses extra disk space but halves the sync time.
    public var reservesAhead = true
    /// True if the node uses tiered storage. The value matters only when a log is opened without a manifest file, for
    /// example a log that Apache Kafka has written.
    ///
    /// The manifest normally records whether the log has remote segments. If the manifest is missing and this value is
    /// true, the log assumes that the records below its first local segment may be in tiered storage.
    public var adoptsRemoteSegments = false

    public init() {}
}

/// The limits on this module's memory use and read sizes.
enum LogLimits {
    /// The number of index entries that are buffered in memory before they are written to their file.
    static let pendingIndexEntries = 128
    /// The read size in bytes for scanning batch headers.
    static let headerWindow = 4 << 10
    /// The read size in bytes for finding a batch from an index entry. With small batches, this size also covers the
    /// headers that a small fetch reads next.
    static let lookupWindow = 12 << 10
    /// The read size in bytes for long header scans: producer state replay and lookup by timestamp.
    static let replayWindow = 64 << 10
    /// The maximum decompressed size of a batch during a lookup by timestamp.
    static let maxDecompressedBatchBytes = 256 << 20
    /// The read size in bytes for verifying complete batches.
    static let scanWindow = 1 << 20
    /// The number of recent batch positions that are cached, so that reads at the log end need no index lookup.
    static let recentBoundaries = 128
    /// The number of read end positions that each segment caches, so that sequential reads need no index lookup.
    static let readHints = 16
    /// The maximum number of bytes preallocated ahead of appends.
    static let reserveStepMax = 16 << 20
    /// The segment size at which preallocation starts, so that idle partitions stay small.
    static let reserveFrom = 1 << 20
    /// The number of bytes scanned below a producer snapshot to restore duplicate detection. It covers five batches
    /// each for a few producers at typical batch sizes.
    static let duplicateScanBytes = 256 << 10
    /// The number of appended bytes after which a checkpoint also writes a producer snapshot. It is small because a
    /// restart replays everything above the snapshot in each of thousands of logs.
    static let snapshotInterval = 1 << 20
}
