/// A topic's effective configuration: its overrides merged with the broker defaults. Kafka's equivalent is `LogConfig`.
public struct TopicConfiguration: Hashable, Sendable {
    /// The compression codec in which batches are stored.
    public enum Compression: String, Sendable {
        /// Keep the codec that the producer used.
        case producer
        case uncompressed
        case gzip
        case snappy
        case lz4
        case zstd
    }

    /// The source of a record's timestamp.
    public enum TimestampType: String, Sendable {
        case createTime = "CreateTime"
        case logAppendTime = "LogAppendTime"
    }

    /// Whether `cleanup.policy` includes `compact`.
    public var isCompacted: Bool
    /// Whether `cleanup.policy` includes `delete`. With neither policy, records are retained forever (KIP-1161).
    public var hasDeletePolicy: Bool
    public var compression: Compression
    public var gzipLevel: Int
    public var lz4Level: Int
    public var zstdLevel: Int
    /// How long a compacted log keeps its tombstones.
    public var deleteRetention: Duration
    /// The delay between renaming a file for deletion and deleting it.
    public var fileDeleteDelay: Duration
    /// Whether acks=all requests are acknowledged only after the records are synced to disk. Specific to Martlet.
    public var flushBeforeAck: Bool
    /// The number of appended records after which the log is flushed to disk (`flush.messages`).
    public var flushMessages: Int64
    /// The time after which the log is flushed to disk (`flush.ms`), or nil to disable time-based flushes.
    public var flushInterval: Duration?
    /// The number of log bytes between two offset index entries (`index.interval.bytes`).
    public var indexIntervalBytes: Int
    /// The maximum size of a record batch in bytes.
    public var maxMessageBytes: Int
    public var timestampType: TimestampType
    /// How far a record's `CreateTime` timestamp may be ahead of the broker's clock.
    public var timestampAfterMax: Duration
    /// How far a record's `CreateTime` timestamp may be behind the broker's clock.
    public var timestampBeforeMax: Duration
    public var minCleanableRatio: Double
    public var minCompactionLag: Duration
    public var maxCompactionLag: Duration
    /// The minimum ISR size for acks=all requests.
    public var minInSyncReplicas: Int
    public var preallocates: Bool
    /// The replicas that are throttled as leaders when they send to out-of-sync followers.
    public var throttledLeaders: ThrottledReplicas
    /// The replicas that are throttled as followers while they are out of sync.
    public var throttledFollowers: ThrottledReplicas
    /// The only producer ID that may write to the topic while the topic is being restored from a backup, or nil if no
    /// restore is in progress. Specific to Martlet.
    public var restoringProducerID: Int64?
    /// The retention limit per partition in bytes, or nil for no limit.
    public var retentionBytes: Int?
    /// The retention time, or nil for no limit.
    public var retention: Duration?
    /// The parts of a record that must have a registered schema ID.
    public var schemaValidation: SchemaValidation
    public var segmentBytes: Int
    /// The maximum batch size that fits in a segment (`segment.bytes`). The test-only setting `internal.segment.bytes`
    /// does not lower this limit.
    public var segmentBatchMax: Int
    public var indexBytes: Int
    /// The maximum random jitter in the segment roll time, so that partitions do not all roll at once.
    public var segmentJitter: Duration
    /// The age at which a segment rolls.
    public var segmentAge: Duration
    /// The tiered storage settings, or nil unless `remote.storage.enable` is true.
    public var tiering: TieringConfiguration?
    /// Whether a replica outside the ISR may become leader when no other replica is available.
    public var allowsUncleanElection: Bool
}
