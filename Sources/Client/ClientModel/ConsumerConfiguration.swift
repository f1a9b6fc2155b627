public import Model

/// The policy for choosing the start offset in a partition that has no valid position.
public enum OffsetReset: Hashable, Sendable {
    case earliest
    case latest
    /// The first record at or after this timestamp, or the end of the log if there is none.
    case timestamp(Timestamp)
    /// The first record at or after the current time minus this duration, or the end of the log if there is none
    /// (KIP-1106).
    case byDuration(Duration)
    /// No reset. A missing or out-of-range position is an error.
    case none
}

/// The visibility of transactional records: all records, or only those of committed transactions.
public enum IsolationLevel: Int8, Hashable, Sendable {
    case readUncommitted = 0
    case readCommitted = 1
}

/// The settings of a consumer. Names in brackets are the corresponding Kafka consumer properties.
public struct ConsumerConfiguration: Hashable, Sendable {
    /// Where to start reading a partition that has no valid position [`auto.offset.reset`].
    public var offsetReset: OffsetReset = .latest
    /// Whether the consumer reads all transactional records or only committed ones [`isolation.level`].
    public var isolationLevel: IsolationLevel = .readUncommitted
    /// The number of bytes a broker accumulates before it responds to a fetch [`fetch.min.bytes`].
    public var minBytes: Int = 1
    /// The maximum time a broker waits for `minBytes` to accumulate [`fetch.max.wait.ms`].
    public var maxWait: Duration = .milliseconds(500)
    /// The maximum number of bytes in a fetch response [`fetch.max.bytes`].
    public var maxBytes: Int = 50 << 20
    /// The maximum number of bytes per partition in a fetch response [`max.partition.fetch.bytes`].
    public var partitionMaxBytes: Int = 1 << 20
    /// Whether batches are checked against their checksum [`check.crcs`].
    public var checksCRC: Bool = true
    /// Whether a metadata request for an unknown topic may create the topic [`allow.auto.create.topics`].
    public var allowsAutoTopicCreation: Bool = true
    /// The client's rack, used to fetch from the closest replica (KIP-392) [`client.rack`].
    public var rack: Identifier = ""
    /// The consumer group that this consumer joins or commits offsets for.
    public var group: GroupConfiguration?

    public init() {}
}
